"""What get and checkout make of the file system that they write to: rights that it adds, things that it cannot hold, calls that it does not
have, and what is on its disk when they are done."""
import json
import os
import re
import shutil
import stat
import struct
import subprocess
import unittest

import disks
import remora

NOBODY = 65534
OWNER, USER, GROUP, MASK, OTHER = 1, 2, 4, 16, 32  # tags of an ACL
NO_ID = 0xFFFFFFFF
ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"


def acl(*entries):
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


class Target(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "v")

    def path(self, *names):
        return os.path.join(self.at, *names)

    def make(self, name, text="text", mode=0o640):
        os.makedirs(os.path.dirname(self.path(name)), exist_ok=True)
        with open(self.path(name), "w", encoding="utf-8") as f:
            f.write(text)
        os.chmod(self.path(name), mode)

    def read(self, *names):
        with open(self.path(*names), encoding="utf-8") as f:
            return f.read()

    def traced(self, *options, arguments, check=0):
        """The calls that the command line made, in order."""
        trace = self.path("trace")
        made = subprocess.run(["strace", "-f", "-y", "-s", "100", "-o", trace, *options, remora.REMORA, *arguments], capture_output=True, check=False,
                              env={**os.environ, "REMORA_SOCKET": self.node.socket, "ASAN_OPTIONS": "detect_leaks=0"}, timeout=120 * remora.SLOW)
        self.assertEqual(made.returncode, check, made.stderr.decode())
        with open(trace, errors="replace", encoding="utf-8") as f:
            calls = f.read().splitlines()
        os.remove(trace)
        return calls


class Rights(Target):
    def test_the_volume_says_who_may_read_not_the_place_that_it_is_got_into(self):
        for name in ("tree/a", "tree/sub/b"):
            self.make(name)
        os.chmod(self.path("tree/sub"), 0o750)
        kept = acl((OWNER, 6, NO_ID), (USER, 4, 4321), (GROUP, 0, NO_ID), (MASK, 4, NO_ID), (OTHER, 0, NO_ID))
        try:
            os.setxattr(self.path("tree/sub/b"), ACCESS, kept)
        except OSError as e:
            self.skipTest(f"no ACLs here: {e}")
        self.node.cli("put", "v", self.path("tree"), "/tree")
        place = self.path("place")
        os.mkdir(place)
        os.setxattr(place, DEFAULT, acl((OWNER, 7, NO_ID), (USER, 7, 1234), (GROUP, 7, NO_ID), (MASK, 7, NO_ID), (OTHER, 7, NO_ID)))
        self.node.cli("get", "v", "tree", place)
        self.node.cli("get", "v", "tree/a", place)
        self.node.cli("checkout", "v:tree", os.path.join(place, "current"))
        self.node.cli("checkout", "v:tree", os.path.join(place, "linked"), "--hardlink")
        os.mkdir(os.path.join(place, "merged"))
        self.node.cli("get", "-f", "v", "tree", os.path.join(place, "merged"))
        self.node.cli("get", "-f", "v", "tree", os.path.join(place, "merged"))
        for root in ("tree", "current", "linked", "merged/tree"):
            for name, mode, attributes in (("", 0o755, []), ("a", 0o640, []), ("sub", 0o750, []), ("sub/b", 0o640, [ACCESS])):
                path = os.path.join(place, root, name)
                self.assertEqual(stat.S_IMODE(os.stat(path).st_mode), mode, path)
                self.assertEqual(os.listxattr(path), attributes, path)
            self.assertEqual(os.getxattr(os.path.join(place, root, "sub/b"), ACCESS), kept)
        self.assertEqual(os.listxattr(os.path.join(place, "a")), [])

    @unittest.skipIf(os.geteuid() != 0, "needs root, to be somebody else")
    def test_who_may_not_write_into_his_own_directories_can_refresh_them(self):
        os.chmod(self.at, 0o777)
        os.chmod(self.node.directory, 0o711)  # to its socket
        self.node.stop()
        self.node.arguments += ["--allow", f"uid:{NOBODY}=v:ro"]
        self.node.start().wait_cluster()
        for name in ("tree/sub/a", "tree/sub/b"):
            self.make(name, "old", 0o444)
        os.chmod(self.path("tree/sub"), 0o555)
        os.chmod(self.path("tree"), 0o555)
        self.node.cli("put", "v", self.path("tree"), "/tree")
        other = {"user": NOBODY, "group": NOBODY, "extra_groups": []}
        os.mkdir(self.path("place"))
        os.chown(self.path("place"), NOBODY, 0)
        self.node.cli("get", "v", "tree", self.path("place"), **other)
        with self.node.api() as api:
            view = api.view("v")
            api.write(view, "tree/sub/a", b"new")
            api.commit(view)
        self.node.cli("get", "-f", "v", "tree", self.path("place"), **other)
        self.assertEqual((self.read("place/tree/sub/a"), self.read("place/tree/sub/b")), ("new", "old"))
        for name in ("place/tree", "place/tree/sub"):
            self.assertEqual(stat.S_IMODE(os.stat(self.path(name)).st_mode), 0o555)
        # One that is refused leaves them as they were.
        with self.node.api() as api:
            view = api.view("v")
            api.call("fs.remove", view=view, path="tree/sub/b")
            api.call("fs.put", view=view, entries=[{"path": "tree/sub/b", "kind": "directory"}])
            api.commit(view)
        self.node.cli("get", "-f", "v", "tree", self.path("place"), check=2, **other)
        self.assertEqual(stat.S_IMODE(os.stat(self.path("place/tree/sub")).st_mode), 0o555)


class Without(Target):
    """What the file system cannot hold is named and left out, and all else arrives."""

    def test_attributes(self):
        with self.node.api() as api:
            view = api.view("v")
            api.call("fs.put", view=view, parents=True, entries=[
                {"path": "d/large", "kind": "file", "data": b"bytes", "xattrs": {"user.large": b"x" * 16000, "user.small": b"y"}},
                {"path": "d/next", "kind": "file", "data": b"more"}])
            api.commit(view)
        try:
            os.setxattr(self.at, "user.large", b"x" * 16000)
            self.skipTest("this file system holds them")
        except OSError:
            pass
        for arguments, name in ((("get", "v", "d/large", self.path("one")), "one"), (("get", "v", "d", self.path("out")), "out/large"),
                                (("get", "-f", "v", "d", self.path("out")), "out/d/large"), (("checkout", "v:d", self.path("current")), "current/large"),
                                (("checkout", "v:d", self.path("current")), "current/large")):
            result = self.node.cli(*arguments, "--json", check=1)
            self.assertEqual(json.loads(result.stdout)["left_out"], 1)
            self.assertIn("the attribute user.large (16000 bytes) was skipped: it is too large for this file system", result.stderr.decode())
            self.assertEqual(self.read(name), "bytes")
            self.assertEqual(os.getxattr(self.path(name), "user.small"), b"y")
        self.assertEqual(self.read("current/next"), "more")

    @unittest.skipIf(shutil.which("strace") is None, "needs strace")
    def test_owners_modes_links_and_special_files(self):
        """As on FAT, where each of these calls is refused."""
        self.make("tree/a")
        os.link(self.path("tree/a"), self.path("tree/b"))
        os.symlink("a", self.path("tree/c"))
        os.mkfifo(self.path("tree/d"))
        self.node.cli("put", "v", self.path("tree"), "/tree")
        refused = [f"--inject={call}:error=EPERM" for call in ("fchownat,fchown", "fchmodat,fchmod", "linkat", "symlinkat", "mknodat,mknod")]
        self.traced("-e", "trace=fchownat,fchown,fchmodat,fchmod,linkat,symlinkat,mknodat,mknod", *refused,
                    arguments=["get", "v", "tree", self.path("out")], check=1)
        self.assertEqual(sorted(os.listdir(self.path("out"))), ["a", "b"])
        self.assertEqual((self.read("out/a"), self.read("out/b")), ("text", "text"))


@unittest.skipIf(shutil.which("strace") is None, "needs strace")
class Calls(Target):
    def setUp(self):
        super().setUp()
        for name in ("tree/a", "tree/sub/b"):
            self.make(name, "x" * 1000)
        self.node.cli("put", "v", self.path("tree"), "/tree")

    def test_a_file_system_that_cannot_rename_without_replacing(self):
        for error in ("EINVAL", "ENOSYS"):
            lacking = ["-e", "trace=renameat2", f"--inject=renameat2:error={error}"]
            for remote, name in (("tree", "tree-out"), ("tree/a", "file-out")):
                self.traced(*lacking, arguments=["get", "v", remote, self.path(error + name)])
            self.assertEqual(self.read(error + "tree-out", "sub/b"), "x" * 1000)
            self.assertEqual(self.read(error + "file-out"), "x" * 1000)
        self.assertFalse([name for name in os.listdir(self.at) if name.startswith(".remora")])

    def test_what_is_shown_is_on_the_disk(self):
        """Each name that appears was synced, and its directory afterwards."""
        watched = ["-e", "trace=fsync,syncfs,renameat,renameat2"]
        out = self.path("out")
        for arguments in (["get", "v", "tree/a", out], ["get", "-f", "v", "tree/a", out], ["get", "v", "tree", self.path("new")],
                          ["get", "-f", "v", "tree", self.path("new")], ["checkout", "v:tree", self.path("current")]):
            calls = self.traced(*watched, arguments=arguments)
            synced = [i for i, call in enumerate(calls) if re.search(r"(fsync|syncfs)\(.* = 0", call)]
            renamed = [i for i, call in enumerate(calls) if re.search(r"renameat2?\(.* = 0", call)]
            self.assertTrue(renamed, calls)
            self.assertLess(min(synced), min(renamed), calls)
            self.assertGreater(max(synced), max(renamed), calls)

    def test_an_interrupt_leaves_all_as_it_was(self):
        """At the last moment before the new takes the place of the old."""
        self.node.cli("checkout", "v:tree", self.path("current"))
        self.node.cli("get", "v", "tree", self.path("old"))
        names, first = sorted(os.listdir(self.at)), os.stat(self.path("old/a")).st_ino
        interrupt = ["-e", "trace=fsync", "--inject=fsync:signal=SIGINT:when=1"]
        os.makedirs(self.path("place"))
        os.rename(self.path("old"), self.path("place/tree"))
        for arguments in (["get", "v", "tree/a", self.path("new")], ["get", "-f", "v", "tree/a", self.path("place/tree/a")], ["get", "v", "tree", self.path("new")],
                          ["get", "-f", "v", "tree", self.path("place")], ["checkout", "v:tree", self.path("current")]):
            self.traced(*interrupt, arguments=arguments, check=130)
        os.rename(self.path("place/tree"), self.path("old"))
        os.rmdir(self.path("place"))
        self.assertEqual(sorted(os.listdir(self.at)), names)
        self.assertEqual(sorted(os.listdir(self.path("old"))), ["a", "sub"])
        self.assertEqual(os.stat(self.path("old/a")).st_ino, first)
        self.assertTrue(os.readlink(self.path("current")).endswith("gen-1"))

    def test_many_files_take_few_syncs(self):
        for i in range(300):
            self.make(f"tree/many/{i % 7}/{i}", str(i))
        self.node.cli("put", "-f", "v", self.path("tree"), "/tree")
        for arguments in (["get", "v", "tree", self.path("out")], ["get", "-f", "v", "tree", self.at]):
            calls = self.traced("-e", "trace=fsync,syncfs", arguments=arguments)
            self.assertLess(len([call for call in calls if "sync" in call]), 30)
        for name in ("out", "tree"):
            self.assertEqual([self.read(name, f"many/{i % 7}/{i}") for i in range(300)], [str(i) for i in range(300)])

    def test_a_generation_that_may_not_have_reached_the_disk_is_not_built_upon(self):
        self.node.cli("checkout", "v:tree", self.path("current"))
        first = os.stat(self.path("current/a"))
        self.node.cli("checkout", "v:tree", self.path("current"))
        self.assertEqual(os.stat(self.path("current/a")).st_ino, first.st_ino)
        home = self.path(".current.remora")
        keys = next(os.path.join(home, name) for name in os.listdir(home) if name.endswith(".keys") and "gen-2" in name)
        with open(keys, "rb") as f:
            unsynced = f.read()[16:]  # as earlier versions wrote it
        with open(keys, "wb") as f:
            f.write(unsynced)
        with open(self.path("current/a"), "r+b") as f:  # what a loss of power leaves: the size and the time are right
            f.write(bytes(1000))
        os.utime(self.path("current/a"), ns=(first.st_mtime_ns, first.st_mtime_ns))
        self.node.cli("checkout", "v:tree", self.path("current"))
        self.assertEqual(self.read("current/a"), "x" * 1000)


@unittest.skipIf(disks.REFUSED, disks.REFUSED)
class Room(Target):
    def test_a_refresh_needs_little_of_it_beside_what_is_there(self):
        self.node.cli("put", "v", "-", "large/0", input=bytes(range(1, 17)) * disks.MIB)
        for i in range(1, 4):
            self.node.cli("cp", "v", "large/0", f"large/{i}")
        disk = disks.Disk(self.at, "disk", 4 * 16 + 3 * 16)  # all of it once, not twice
        self.addCleanup(disk.close)
        for _ in range(2):
            self.node.cli("get", "-f", "v", "large", disk.path)


def mounted(image, path):
    os.makedirs(path, exist_ok=True)
    return subprocess.run(["mount", "-o", "loop", image, path], capture_output=True, check=False)


@unittest.skipIf(disks.REFUSED, disks.REFUSED)
@unittest.skipIf(shutil.which("mkfs.ext4") is None, "needs mkfs.ext4")
class Power(Target):
    """Its loss: what a disk has by now, mounted anew, without what only the memory knew."""

    def setUp(self):
        super().setUp()
        self.image, self.disk = self.path("image"), self.path("disk")
        with open(self.image, "wb") as f:
            f.truncate(64 << 20)
        subprocess.run(["mkfs.ext4", "-q", "-F", self.image], check=True)
        done = mounted(self.image, self.disk)
        if done.returncode != 0:
            self.skipTest("may not mount an image: " + done.stderr.decode())
        self.addCleanup(subprocess.run, ["umount", self.disk], check=True)

    def after_a_loss(self, name):
        """The bytes of all files below."""
        left, found = self.path("left"), {}
        subprocess.run(["cp", "--sparse=always", self.image, self.path("left.image")], check=True)
        self.assertEqual(mounted(self.path("left.image"), left).returncode, 0)
        try:
            root = os.path.realpath(os.path.join(left, name))
            for at, _, names in os.walk(root):
                for file in names:
                    with open(os.path.join(at, file), "rb") as f:
                        found[os.path.relpath(os.path.join(at, file), root)] = f.read()
        finally:
            subprocess.run(["umount", left], check=True)
        return found

    def test_what_is_done_stays_done(self):
        for n in (3, 40):  # synced one by one, and all at once
            for generation in "first", "second":
                files = {f"{i % 3}/{i}": (generation if i % 2 else "same").encode() * 3000 for i in range(n)}
                for name, data in files.items():
                    self.make(f"tree{n}/{name}", data.decode())
                self.node.cli("put", "-f", "v", self.path(f"tree{n}"), "/")
                self.node.cli("get", "-f", "v", f"tree{n}", self.disk)
                self.assertEqual(self.after_a_loss(f"tree{n}"), files)
                self.node.cli("checkout", f"v:tree{n}", os.path.join(self.disk, f"current{n}"))
                self.assertEqual(self.after_a_loss(f"current{n}"), files)


if __name__ == "__main__":
    unittest.main(verbosity=2)
