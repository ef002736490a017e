"""Whatever reads data follows symbolic links within the volume, and names the link if it cannot."""

import ctypes
import errno
import itertools
import json
import os
import pathlib
import random
import subprocess
import tempfile
import unittest

import remora
from disks import REFUSED

MIB = 1 << 20
FUSE = os.environ.get("REMORA_FUSE", "1") == "1" and not REFUSED and os.access("/dev/fuse", os.R_OK | os.W_OK)


def content(name, size=MIB):
    return random.Random(name).randbytes(size)


def publish(node, files=(), **links):
    """One commit in volume v. files: path -> bytes, or path -> str for a symbolic link."""
    entries = [{"path": path, "kind": "symlink", "mode": 0o777, "target": value} if isinstance(value, str) else
               {"path": path, "kind": "file", "mode": 0o644, "mtime_ns": 10**18, "data": value} for path, value in {**dict(files), **links}.items()]
    with node.api() as api:
        api.call("volume.create", name="v", if_missing=True)
        view = api.view("v")
        for entry in entries:
            api.call("fs.put", view=view, entries=[entry], parents=True)
        return api.commit(view)


TREE = {"checkpoint-10/model": b"ten", "checkpoint-11/model": b"eleven", "latest": "checkpoint-10",
        "hub/blobs/aa": b"weights", "hub/blobs/bb": b"{}", "hub/snapshots/s/model": "../../blobs/aa",
        "hub/snapshots/s/d/config": "../../../blobs/bb",
        "bad/dangling": "nothing", "bad/up": "../../x", "bad/absolute": "/checkpoint-10", "bad/loop": "loop"}
BROKEN = {"bad/dangling": ("NOTFOUND", "/bad/dangling -> nothing is dangling: /bad/nothing does not exist"),
          "bad/up": ("INVALID", "/bad/up -> ../../x leads out of the volume"),
          "bad/absolute": ("INVALID", "/bad/absolute -> /checkpoint-10 leads out of the volume"),
          "bad/loop": ("INVALID", "/bad/loop -> loop cannot be followed: too many levels")}
UP_IN_SUB = "/bad/up -> ../../x leads out of its own directory"


class OnOneNode(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.commit = publish(self.node, TREE)["commit"]
        self.api = self.enterContext(self.node.api())

    def assert_fails(self, symbol, text, method, **params):
        with self.assertRaises(remora.ApiError) as caught:
            self.api.call(method, **params)
        self.assertEqual(caught.exception.symbol, symbol, caught.exception)
        self.assertIn(text, str(caught.exception))

    def assert_refused(self, text, *words):
        result = self.node.cli(*words, check=None)
        self.assertNotEqual(result.returncode, 0)
        self.assertIn(text, result.stderr.decode())


class Api(OnOneNode):
    def test_reads_follow_links_and_stat_does_so_on_request(self):
        view = self.api.view("v")
        self.assertEqual(self.api.read(view, "latest/model"), b"ten")
        self.assertEqual(self.api.call("fs.read", view=view, path="hub/snapshots/s/model", offset=1, length=3)["data"], b"eig")
        self.assertEqual(self.api.call("fs.verify", view=view, path="latest/model"), {"damaged": False})
        self.assertEqual(self.api.call("fs.stat", view=view, path="latest")["kind"], "symlink")
        self.assert_fails("NOTDIR", "symbolic link; use /checkpoint-10/model", "fs.stat", view=view, path="latest/model")
        self.assert_fails("NOTDIR", "symbolic link", "fs.list", view=view, path="latest")
        entry = self.api.call("fs.stat", view=view, path="latest/model", follow=True)
        self.assertEqual((entry["path"], entry["size"]), ("checkpoint-10/model", 3))
        self.assertEqual([e["name"] for e in self.api.call("fs.list", view=view, path="latest", follow=True)["entries"]], ["model"])
        self.assert_fails("NOTFOUND", "leads to /checkpoint-10/other", "fs.open", view=view, path="latest/other")
        self.assert_fails("INVALID", "is a symbolic link to checkpoint-10", "fs.open", view=view, path="latest", at=self.commit)

    def test_fetch_follows_the_links_in_a_tree_on_request(self):
        view = self.api.view("v")
        self.assertEqual(self.api.call("fs.fetch", view=view, path="latest", recursive=True)["bytes"], 3)
        for path, plain, followed in [("hub/snapshots", 0, 2), ("hub", 2, 2), ("", 4, 4)]:
            for follow, files in [(False, plain), (True, followed)]:
                self.assertEqual(self.api.call("fs.fetch", view=view, path=path, recursive=True, follow=follow)["files"], files)

    def test_a_link_that_cannot_be_followed_is_named(self):
        view = self.api.view("v")
        for path, (symbol, text) in BROKEN.items():
            with self.subTest(path):
                self.assert_fails(symbol, text, "fs.open", view=view, path=path)
                self.assert_fails(symbol, text, "fs.fetch", view=view, path=path + "/below")
                self.assert_fails(symbol, UP_IN_SUB if path == "bad/up" else text, "view.open", volume="v", sub=path)
                self.assert_fails(symbol, text, "volume.warm", name="v", paths=[path])
                self.assert_fails(symbol, text, "volume.pin", name="v", paths=[path])
                self.assert_refused(text, "cat", "v", path)

    def test_forty_links_are_followed_and_no_more(self):
        publish(self.node, {f"chain/{i}": str(i - 1) if i > 0 else b"end" for i in range(42)})
        view = self.api.view("v")
        self.assertEqual(self.api.read(view, "chain/40"), b"end")
        self.assert_fails("INVALID", "too many levels", "fs.open", view=view, path="chain/41")

    def test_a_view_keeps_the_sub_path_that_its_link_led_to(self):
        view = self.api.view("v", sub="latest", label="serving")
        self.assertEqual(self.api.view("v", sub="latest", label="serving"), view)
        publish(self.node, latest="checkpoint-11")
        self.api.reload(view)
        self.assertEqual(self.api.read(view, "model"), b"ten")
        new = self.api.view("v", sub="latest/logs")
        self.api.write(new, "log", b"line")
        self.api.commit(new)
        self.assertEqual(self.node.cli("cat", "v", "checkpoint-11/logs/log").stdout, b"line")

    def test_a_confined_writer_cannot_redirect_a_sub_path(self):
        publish(self.node, {"team/a/d/file": b"a", "team/b/file": b"b"})
        view = self.api.view("v", sub="team/a")
        links = {"out": "../b", "back": "../a/d", "far": "d/../../b", "d/up": "..", "chain": "d/up/../b", "alias": "out", "in": "d/../d"}
        self.api.call("fs.put", view=view, entries=[{"path": path, "kind": "symlink", "mode": 0o777, "target": target}
                                                    for path, target in links.items()])
        with self.assertRaises(remora.ApiError):
            self.api.call("fs.put", view=view, entries=[{"path": "", "kind": "symlink", "mode": 0o777, "target": "b"}])
        self.api.commit(view)
        for path, link in {"out": "out", "out/new": "out", "back": "back", "far": "far", "chain": "d/up", "alias": "out"}.items():
            self.assert_fails("INVALID", f"/team/a/{link} -> {links[link]} leads out of its own directory",
                              "view.open", volume="v", sub=f"team/a/{path}")
        self.assertEqual(self.api.read(self.api.view("v", sub="team/a/in"), "file"), b"a")
        self.assertEqual(self.node.cli("cat", "v", "team/a/out/file").stdout, b"b")

    def test_a_view_is_attached_again_after_its_link_has_moved(self):
        view = self.api.view("v", sub="latest", label="serving")
        publish(self.node, latest="checkpoint-11")
        self.api.reload(view)
        self.node.stop()
        self.node.start().wait_cluster()
        self.api = self.enterContext(self.node.api())
        for sub in ["latest", "checkpoint-10"]:
            self.assertEqual(self.api.view("v", sub=sub, label="serving"), view)
        self.assertEqual(self.api.read(view, "model"), b"ten")
        for sub in ["checkpoint-11", ""]:
            self.assert_fails("REFUSED", "with another `sub`", "view.open", volume="v", sub=sub, label="serving")

    def test_no_link_leads_out_of_a_sub_path(self):
        view = self.api.view("v", sub="hub/snapshots/s")
        self.api.call("fs.put", view=view, entries=[{"path": path, "kind": "symlink", "mode": 0o777, "target": target} for path, target in
                                                    {"d/root": "..", "parent": "d/root/..", "back": "../s/d"}.items()])
        self.assertEqual(self.api.call("fs.stat", view=view, path="d/root", follow=True)["path"], "")
        for path in ["model", "d/config", "parent", "back", "d/root/model"]:
            for method in ["fs.open", "fs.stat", "fs.list", "fs.fetch"]:
                self.assert_fails("INVALID", "leads out of the sub-path", method, view=view, path=path, follow=True)
        self.assertEqual(self.api.call("fs.fetch", view=view, path="", recursive=True, follow=True)["files"], 0)

    def test_a_sub_path_that_becomes_a_link_shows_nothing(self):
        view = self.api.view("v", sub="checkpoint-10", read_only=True)
        self.node.cli("rm", "-r", "v", "checkpoint-10")
        publish(self.node, {"checkpoint-10": "checkpoint-11"})
        self.api.reload(view)
        for path in ["", "model"]:
            self.assert_fails("NOTDIR", "", "fs.stat", view=view, path=path, follow=True)

    def test_random_links_resolve_as_in_the_kernel(self):
        """The same tree in a view, before and after its commit, and on the local file system."""
        dice = random.Random(14)
        names = ["a", "b", "f", "k", "l", "m"]
        entries = []
        for directory in ["", "a", "b", "a/a", "a/b", "b/a"]:
            os.makedirs(os.path.join(self.at, directory), exist_ok=True)
            entries.append({"path": os.path.join(directory, "f"), "kind": "file", "mode": 0o644, "data": b""})
            open(os.path.join(self.at, directory, "f"), "x").close()
            for name in "klm":
                target = "/".join(dice.choices(names + ["a", "..", "..", "."], k=dice.randint(1, 3))) + dice.choice(["", "", "/"])
                entries.append({"path": os.path.join(directory, name), "kind": "symlink", "mode": 0o777, "target": target})
                os.symlink(target, os.path.join(self.at, directory, name))
        view = self.api.view("v", sub="random")
        self.api.call("fs.put", view=view, entries=entries, parents=True)
        paths = ["/".join(path) for n in (1, 2, 3) for path in itertools.product(names, repeat=n)]
        expected = {path: resolve_beneath(self.at, path) for path in paths}
        self.assertLessEqual({"NOTFOUND", "NOTDIR", "INVALID"}, set(expected.values()))
        for _ in range(2):
            for path in paths:
                try:
                    found = "/" + self.api.call("fs.stat", view=view, path=path, follow=True)["path"]
                except remora.ApiError as error:
                    found = error.symbol
                self.assertEqual(found, expected[path], path)
            self.api.commit(view)
            self.api.reload(view)


def resolve_beneath(root, path):
    """Where openat2(2) with RESOLVE_BENEATH arrives, or the API's symbol for its error."""
    libc = ctypes.CDLL(None, use_errno=True)
    how = (ctypes.c_uint64 * 3)(os.O_PATH, 0, 0x08)  # flags, mode, RESOLVE_BENEATH
    directory = os.open(root, os.O_PATH)
    while (fd := libc.syscall(437, directory, path.encode(), how, ctypes.c_size_t(24))) < 0 and ctypes.get_errno() == errno.EAGAIN:
        pass  # A rename or mount anywhere on the machine makes the kernel distrust "..".
    error = ctypes.get_errno()
    os.close(directory)
    if fd < 0 and error in (errno.ENOSYS, errno.EPERM):
        raise unittest.SkipTest("openat2 is not available")
    if fd < 0:
        return {errno.ENOENT: "NOTFOUND", errno.ENOTDIR: "NOTDIR", errno.ELOOP: "INVALID", errno.EXDEV: "INVALID"}[error]
    real = os.readlink(f"/proc/self/fd/{fd}")
    os.close(fd)
    return real.removeprefix(os.path.realpath(root)) or "/"


def tree_of(root):
    """In the form of TREE."""
    return {str(path.relative_to(root)): os.readlink(path) if path.is_symlink() else path.read_bytes()
            for path in pathlib.Path(root).rglob("*") if path.is_symlink() or path.is_file()}


class Commands(OnOneNode):
    def get(self, *words):
        """What `get` writes into an empty directory."""
        directory = tempfile.mkdtemp(dir=self.at)
        self.said = self.node.cli("get", "v", *words, directory).stderr
        return tree_of(directory)

    def test_get_keeps_links_unless_the_path_goes_through_them(self):
        self.assertEqual(self.get("latest"), {"latest": "checkpoint-10"})
        self.assertIn(b"latest -> checkpoint-10 was copied without its target; -L", self.said)
        self.assertEqual(self.get("latest/"), {"latest/model": b"ten"})
        self.assertEqual(self.get("latest/model"), {"model": b"ten"})
        self.assertNotIn(b"warning", self.said)
        self.assertEqual(self.node.cli("get", "v", "hub/snapshots/s/model", "-").stdout, b"weights")
        self.assertEqual(self.get("hub")["hub/snapshots/s/model"], "../../blobs/aa")
        self.assertNotIn(b"warning", self.said)
        self.assertEqual(self.get("hub/snapshots/s"), {"s/model": "../../blobs/aa", "s/d/config": "../../../blobs/bb"})
        self.assertEqual(self.said.count(b"leads out of the copied directory; -L"), 1)

    def test_get_copies_the_targets_on_request(self):
        publish(self.node, {"all/one": "../latest", "all/two": "../hub/snapshots/s", "all/loop/up": "..", "all/gone": "nothing"})
        self.assertEqual(self.get("-L", "latest"), {"latest/model": b"ten"})
        self.assertEqual(self.get("-L", "all", "--exclude", "loop", "--exclude", "gone"),
                         {"all/one/model": b"ten", "all/two/model": b"weights", "all/two/d/config": b"{}"})
        self.assert_refused("/all/gone -> nothing is dangling", "get", "v", "-L", "all", f"{self.at}/new")
        self.assert_refused("all/loop/up: this symbolic link leads to all", "get", "v", "-L", "all", f"{self.at}/new", "--exclude", "gone")
        self.assertFalse(os.path.exists(f"{self.at}/new"))
        os.makedirs(f"{self.at}/merged/s")
        self.node.cli("get", "v", "-Lf", "hub/snapshots/s", f"{self.at}/merged")
        self.assertEqual(tree_of(f"{self.at}/merged"), {"s/model": b"weights", "s/d/config": b"{}"})

    def test_ls_keeps_links_and_verify_follows_them(self):
        self.assertEqual(self.node.cli("ls", "v", "latest").stdout, b"latest\n")
        self.assert_refused("it is a symbolic link to checkpoint-10", "ls", "v", "latest/")
        self.assertEqual(*(self.node.cli("volume", "verify", "v", path, "--json").stdout for path in ["latest", "checkpoint-10"]))

    def test_checkout_copies_the_targets_on_request(self):
        self.node.cli("checkout", "-L", "v:hub/snapshots/s", f"{self.at}/s")
        self.assertEqual(tree_of(f"{self.at}/s"), {"model": b"weights", "d/config": b"{}"})
        self.assert_refused(BROKEN["bad/dangling"][1], "checkout", "v:bad/dangling", f"{self.at}/none")

    def test_checkout_tells_apart_targets_that_differ_only_in_their_bytes(self):
        publish(self.node, {"one": b"1", "two": b"2", "d/link": "../one"})
        self.node.cli("checkout", "-L", "v:d", f"{self.at}/d")
        publish(self.node, {"d/link": "../two"})
        self.node.cli("checkout", "-L", "v:d", f"{self.at}/d")
        self.assertEqual(tree_of(f"{self.at}/d"), {"link": b"2"})

    def test_checkout_follows_a_link_that_moves(self):
        publish(self.node, serving="latest")
        model, log = pathlib.Path(self.at, "tree/model"), pathlib.Path(self.at, "log")
        command = [remora.REMORA, "checkout", "v:serving", f"{self.at}/tree", "--follow", "--socket", self.node.socket]
        with log.open("wb") as errors, subprocess.Popen(command, stderr=errors) as follower:
            try:
                remora.wait_for("the first target", lambda: model.exists() and model.read_bytes() == b"ten")
                publish(self.node, latest="checkpoint-12")
                remora.wait_for("the warning", lambda: b"/checkpoint-12 does not exist" in log.read_bytes())
                self.assertEqual(model.read_bytes(), b"ten")
                publish(self.node, {"checkpoint-12/model": b"twelve"})
                remora.wait_for("the new target", lambda: model.read_bytes() == b"twelve")
                publish(self.node, {"checkpoint-12/model": b"tuned"})
                remora.wait_for("a change in the target", lambda: model.read_bytes() == b"tuned")
            finally:
                follower.terminate()

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_mount_and_run_take_a_link_as_their_sub_path(self):
        self.node.cli("mount", "v:latest", self.at)
        try:
            with open(os.path.join(self.at, "model"), "rb") as file:
                self.assertEqual(file.read(), b"ten")
        finally:
            self.node.cli("umount", self.at)
        self.assertEqual(self.node.cli("run", "-v", f"v:{self.at}:sub=latest", "--", "cat", f"{self.at}/model").stdout, b"ten")
        self.assert_refused(BROKEN["bad/dangling"][1], "mount", "v:bad/dangling", self.at)
        self.assert_refused(UP_IN_SUB, "run", "-v", f"v:{self.at}:sub=bad/up", "--", "true")

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_mount_gets_its_changes_back_after_its_link_has_moved(self):
        mount = ["mount", "v:latest", self.at, "--commit", "manual"]
        self.node.cli(*mount)
        self.addCleanup(subprocess.run, ["fusermount3", "-uzq", self.at])
        publish(self.node, latest="checkpoint-11")
        self.node.cli("reload", self.at)
        with open(os.path.join(self.at, "log"), "wb", buffering=0) as file:
            file.write(b"line")
            os.fsync(file.fileno())
        self.node.kill()
        self.node.start().wait_cluster()
        self.node.cli(*mount)
        self.assertEqual(tree_of(self.at), {"model": b"ten", "log": b"line"})
        self.node.cli("commit", self.at)
        self.node.cli("umount", self.at)


class OnACache(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(remora.Cluster(1))
        self.voter = cluster[1]
        publish(self.voter, {path: value if isinstance(value, str) else content(path) for path, value in TREE.items()})
        self.cache = cluster.add("cache").start()
        self.cache.wait_cluster()

    def json(self, *words):
        return json.loads(self.cache.cli(*words, "--json").stdout)

    def here(self):
        return {path for path, value in TREE.items() if isinstance(value, bytes) and self.json("stat", "v", path)["complete"]}

    def test_warm_and_evict_reach_the_targets(self):
        self.assertEqual(self.json("warm", "v", "latest", "--wait")["files"], 1)
        self.assertEqual(self.here(), {"checkpoint-10/model"})
        self.assertEqual(self.json("warm", "v", "hub/snapshots/s", "--wait")["bytes"], 2 * MIB)
        self.assertEqual(self.here(), {"checkpoint-10/model", "hub/blobs/aa", "hub/blobs/bb"})
        self.cache.cli("evict", "v", "latest/model", "hub/snapshots/s/d")
        self.assertEqual(self.here(), {"hub/blobs/aa"})

    def test_a_sub_path_is_resolved_in_the_commit_that_the_view_waited_for(self):
        with self.cache.api() as api:
            for i in range(10):
                publish(self.voter, {f"{i}/name": b"%d" % i, "newest": str(i)})
                self.assertEqual(api.read(api.view("v", sub="newest"), "name"), b"%d" % i)

    def test_each_file_counts_once_whatever_leads_to_it(self):
        publish(self.voter, {"web/1": "../hub/blobs/aa", "web/2": "../hub", "web/3": "..", "web/4": "."})
        self.assertEqual(self.json("warm", "v", "web", "--wait")["files"], 4)

    def test_many_targets_take_several_pages(self):
        publish(self.voter, {f"blobs/{i}": b"x" for i in range(130)} | {f"set/{i}": f"../blobs/{i}" for i in range(120)})
        self.assertEqual(self.json("pin", "v", "set", "--wait")["files"], 120)
        self.assertEqual(self.json("pin")["pins"][0]["files"], 120)

    def test_a_pin_with_megabytes_of_targets_survives_a_restart(self):
        """The target paths take more than the 1 MiB that one value of the store holds."""
        deep = "/".join(letter * 250 for letter in "abcdefghijklmno")
        with self.voter.api() as api:
            view = api.view("v")
            for i in range(300):
                api.call("fs.put", view=view, parents=True, entries=[
                    {"path": f"{deep}/{i:03}", "kind": "file", "mode": 0o644, "data": content("last") if i == 299 else b"x"},
                    {"path": f"set/{i}", "kind": "symlink", "mode": 0o777, "target": f"../{deep}/{i:03}"}])
            api.commit(view)

        def pins_after_restart():
            self.cache.kill()
            self.cache.start().wait_cluster()
            return len(self.json("pin")["pins"])

        self.assertEqual(self.json("pin", "v", "set", "--wait")["files"], 300)
        self.assertEqual(pins_after_restart(), 1)
        remora.wait_for("eviction", lambda: self.cache.cli("evict", "v", check=None).returncode == 0)
        self.assertTrue(self.json("stat", "v", f"{deep}/299")["complete"])
        self.cache.cli("unpin", "v", "set")
        self.assertEqual(pins_after_restart(), 0)

    def test_broken_links_in_a_tree_are_reported(self):
        self.assertIn(b"4 links were skipped; the first: the symbolic link /bad/absolute", self.cache.cli("warm", "v", "--wait").stderr)
        self.assertIn(b"no files to fetch: the symbolic link", self.cache.cli("warm", "v", "bad", "--wait", check=1).stderr)

    def test_a_pin_keeps_its_targets_and_follows_a_link_that_moves(self):
        self.cache.cli("pin", "v", "latest", "hub/snapshots", "--wait")
        pinned = {"checkpoint-10/model", "hub/blobs/aa", "hub/blobs/bb"}
        self.cache.stop()
        self.cache.start().wait_cluster()
        remora.wait_for("eviction", lambda: self.cache.cli("evict", "v", check=None).returncode == 0)
        self.assertEqual(self.here(), pinned)
        publish(self.voter, latest="checkpoint-11")
        remora.wait_for("the new target", lambda: "checkpoint-11/model" in self.here())
        self.cache.cli("evict", "v")
        self.assertEqual(self.here(), {"checkpoint-11/model", "hub/blobs/aa", "hub/blobs/bb"})
        self.cache.cli("unpin", "v", "hub/snapshots")
        self.cache.cli("evict", "v")
        self.assertEqual(self.here(), {"checkpoint-11/model"})


if __name__ == "__main__":
    unittest.main(verbosity=2)
