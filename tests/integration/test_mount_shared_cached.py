"""Shared mounts with a cache time. It is an hour here, so no test passes because a name has expired."""
# Labels: gate
import errno
import fcntl
import glob
import json
import os
import shutil
import signal
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import remora
from mountd import Helper
from mounting import FUSE
from remora import scale, wait_for
from shared_mounts import RENAME_EXCHANGE, RENAME_NOREPLACE, SharedMounts, at_once, errno_of, libc, read, rename2, write

NOBODY = 65534


class Cached(SharedMounts):
    """self.a makes the changes, and self.c has cached the old state."""

    MOUNT_OPTIONS = ("--cache-time", "1h")
    VOTERS = 1

    def cached(self, *names, data=b"old"):
        for name in names:
            os.makedirs(os.path.dirname(f"{self.a}/{name}"), exist_ok=True)
            write(f"{self.a}/{name}", data)
        for name in names:
            self.assertEqual(read(f"{self.c}/{name}"), data)
            os.stat(f"{self.c}/{name}")

    def after(self, change, call):
        change()
        return call()

    def replace_directory(self, name):
        os.rename(f"{self.a}/{name}", f"{self.a}/{name}.old")
        os.mkdir(f"{self.a}/{name}")
        write(f"{self.a}/{name}/f", b"new")
        write(f"{self.a}/{name}/added", b"new")


class StaleNames(Cached):
    def test_an_open_gets_the_current_file_whatever_its_flags(self):
        def append(path, flags):
            with os.fdopen(os.open(path, os.O_WRONLY | flags), "wb") as file:
                file.write(b"+")

        def rotate(path):
            os.rename(path, f"{path}.1")
            write(path, b"new")

        for flags, expected in (0, b"+ew"), (os.O_CREAT, b"+ew"), (os.O_TRUNC, b"+"), (os.O_APPEND, b"new+"):
            self.cached(f"f{flags}")
            self.after(lambda: rotate(f"{self.a}/f{flags}"), lambda: append(f"{self.c}/f{flags}", flags))
            self.assertEqual((read(f"{self.a}/f{flags}"), read(f"{self.a}/f{flags}.1")), (expected, b"old"))

    def test_a_removed_name_is_missing_and_free(self):
        self.cached("gone", "source", "moved")
        self.assertEqual(self.after(lambda: os.unlink(f"{self.a}/gone"), lambda: errno_of(read, f"{self.c}/gone")), errno.ENOENT)
        calls = [lambda path: write(path, b""), lambda path: write(path, b"", "xb"), os.mkdir, lambda path: os.symlink("x", path),
                 lambda path: os.link(f"{self.c}/source", path), lambda path: rename2(f"{self.c}/moved", path, RENAME_NOREPLACE)]
        for i, call in enumerate(calls):
            self.cached(f"f{i}")
            self.after(lambda: os.unlink(f"{self.a}/f{i}"), lambda: call(f"{self.c}/f{i}"))
            self.assertIn(f"f{i}", os.listdir(self.a))

    def test_a_new_name_is_found(self):
        self.assertFalse(os.path.exists(f"{self.c}/f"))
        self.assertTrue(self.after(lambda: write(f"{self.a}/f", b""), lambda: os.path.exists(f"{self.c}/f")))
        self.assertEqual(self.after(lambda: os.mkdir(f"{self.a}/g"), lambda: sorted(os.listdir(self.c))), ["f", "g"])

    def test_cached_files_replace_each_other(self):
        self.cached("f", "g")
        self.cached("f.new", "g.new", data=b"new")
        self.assertEqual(self.after(lambda: os.rename(f"{self.a}/f.new", f"{self.a}/f"), lambda: read(f"{self.c}/f")), b"new")
        self.assertEqual(self.after(lambda: rename2(f"{self.a}/g.new", f"{self.a}/g", RENAME_EXCHANGE), lambda: read(f"{self.c}/g")), b"new")

    def test_a_name_that_this_node_has_renamed_or_linked_is_checked_too(self):
        self.cached("f", "g")
        os.rename(f"{self.c}/f", f"{self.c}/renamed")
        os.link(f"{self.c}/g", f"{self.c}/linked")
        for name in "renamed", "linked":
            self.assertEqual(self.after(lambda: os.rename(f"{self.a}/{name}", f"{self.a}/{name}.1"), lambda: errno_of(read, f"{self.c}/{name}")),
                             errno.ENOENT)

    def test_a_path_leads_into_the_new_directory(self):
        calls = [lambda top: self.assertEqual(read(f"{top}/f"), b"new"), lambda top: self.assertEqual(read(f"{top}/added"), b"new"),
                 lambda top: self.assertIn("added", os.listdir(top)), lambda top: write(f"{top}/created", b""),
                 lambda top: write(f"{top}/g", b"", "xb"), lambda top: os.unlink(f"{top}/f"), lambda top: os.rename(f"{top}/f", f"{top}/g"),
                 lambda top: os.truncate(f"{top}/f", 1), lambda top: os.chmod(f"{top}/f", 0o700), lambda top: os.setxattr(f"{top}/f", "user.a", b"1"),
                 lambda top: self.assertIn(errno_of(os.mkdir, f"{top}/d"), (0, errno.ESTALE))]
        for i, call in enumerate(calls):
            with self.subTest(i):
                self.cached(f"run{i}/f", f"run{i}/g")
                self.after(lambda: self.replace_directory(f"run{i}"), lambda: call(f"{self.c}/run{i}"))
                old = f"{self.a}/run{i}.old"
                self.assertEqual((sorted(os.listdir(old)), read(f"{old}/f"), os.stat(f"{old}/f").st_mode & 0o100, os.listxattr(f"{old}/f")),
                                 (["f", "g"], b"old", 0, []))

    def test_a_directory_descriptor_stays_with_the_old_directory(self):
        self.cached("run/f")
        fd = self.open(f"{self.c}/run", os.O_RDONLY)
        paths = [f"/proc/self/fd/{fd}/f", f"{self.c}/run/f", f"{self.c}/run.old/f"]
        self.assertEqual(self.after(lambda: self.replace_directory("run"), lambda: at_once(read, paths)), [b"old", b"new", b"old"])

    def test_a_path_leads_past_a_removed_directory(self):
        def recreate():
            shutil.rmtree(f"{self.a}/run")
            os.makedirs(f"{self.a}/run/d")

        self.cached("run/d/f")
        self.after(recreate, lambda: write(f"{self.c}/run/d/f", b"new"))
        self.assertEqual(read(f"{self.a}/run/d/f"), b"new")

    def test_a_symbolic_link_leads_to_its_new_target(self):
        self.cached("one/f")
        self.cached("two/f", data=b"new")
        os.symlink("one", f"{self.a}/latest")
        os.symlink("two", f"{self.a}/next")
        self.assertEqual(read(f"{self.c}/latest/f"), b"old")
        self.assertEqual(self.after(lambda: os.rename(f"{self.a}/next", f"{self.a}/latest"), lambda: read(f"{self.c}/latest/f")), b"new")

    def test_an_open_and_a_lock_show_the_size_and_the_bytes(self):
        self.cached("closed", "open", "locked")
        self.open(f"{self.c}/open", os.O_RDONLY)
        locked = self.open(f"{self.c}/locked", os.O_RDONLY)
        for name in "closed", "open":
            fd = self.after(lambda: write(f"{self.a}/{name}", b"longer", "r+b"), lambda: self.open(f"{self.c}/{name}", os.O_RDONLY))
            self.assertEqual((os.pread(fd, 3, 0), os.fstat(fd).st_size), (b"lon", 6))
        self.after(lambda: write(f"{self.a}/locked", b"longer", "r+b"), lambda: fcntl.flock(locked, fcntl.LOCK_SH))
        self.assertEqual((os.pread(locked, 3, 0), os.fstat(locked).st_size), (b"lon", 6))

    def test_an_open_shows_the_appends_of_both_nodes(self):
        self.cached("log")
        os.write(self.open(f"{self.c}/log", os.O_WRONLY | os.O_APPEND), b" ours")
        words = self.after(lambda: write(f"{self.a}/log", b" theirs", "ab"), lambda: read(f"{self.c}/log")).split()
        self.assertEqual(sorted(words), [b"old", b"ours", b"theirs"])

    def test_a_lock_shows_that_its_file_was_removed(self):
        self.cached("lock")
        fd = self.open(f"{self.c}/lock", os.O_RDWR)
        self.after(lambda: os.unlink(f"{self.a}/lock"), lambda: fcntl.flock(fd, fcntl.LOCK_EX))
        self.assertEqual((os.path.exists(f"{self.c}/lock"), os.fstat(fd).st_nlink), (False, 0))

    def test_an_open_obeys_changed_permissions(self):
        def open_as_nobody(name):
            libc.setfsuid(NOBODY)
            try:
                return errno_of(lambda: os.close(os.open(name, os.O_RDONLY, dir_fd=top)))
            finally:
                libc.setfsuid(0)

        top = self.open(self.c, os.O_RDONLY)
        self.cached("revoked", "d/f")
        write(f"{self.a}/granted", b"")
        os.chmod(f"{self.a}/granted", 0o600)
        for changed, mode, name, expected in ("revoked", 0o600, "revoked", errno.EACCES), ("d", 0o700, "d/f", errno.EACCES), ("granted", 0o644, "granted", 0):
            self.assertNotEqual(open_as_nobody(name), expected)
            self.assertEqual(self.after(lambda: os.chmod(f"{self.a}/{changed}", mode), lambda: open_as_nobody(name)), expected)


class StaleNamesOfALaggingNode(StaleNames):
    def after(self, change, call, stall_s=0):
        """The kernel walks the path before its node has heard of the change."""
        node = self.cluster[3]
        with ThreadPoolExecutor(1) as pool:
            thread = pool.submit(os.path.realpath, "/proc/thread-self").result()
            node.pause()
            try:
                change()
                result = pool.submit(call)
                wait_for("the call does not wait", lambda: result.done() or (result.running() and b"(running)" not in read(f"{thread}/status")))
                time.sleep(stall_s)
            finally:
                node.resume()
            return result.result()

    def test_a_request_is_checked_although_its_name_expires_in_the_queue(self):
        self.c = self.mount(self.cluster[3], f"{self.volume}-brief", "--cache-time", "500ms")
        self.cached("f")
        self.assertEqual(self.after(lambda: os.rename(f"{self.a}/f", f"{self.a}/g"), lambda: errno_of(read, f"{self.c}/f"), stall_s=1), errno.ENOENT)


class Caching(Cached):
    def test_stat_needs_no_voter(self):
        os.makedirs(f"{self.a}/a/b")
        for name in "known", "unknown":
            write(f"{self.a}/a/b/{name}", b"old")
        os.listdir(self.c)
        os.stat(f"{self.c}/a/b/known")
        self.cluster[1].pause()
        self.addCleanup(self.cluster[1].resume)
        self.assertEqual([os.stat(f"{self.c}/a/b/{name}").st_size for name in ("known", "unknown")], [3, 3])

    def test_an_open_that_waits_in_a_renamed_directory_gets_the_new_file(self):
        self.cached("first/f", "run/f")
        self.replace_directory("first")
        notifier, = wait_for("no notifier starts", lambda: b" ".join(map(read, glob.glob(f"/proc/{self.cluster[3].process.pid}/task/*/children"))).split())
        self.open(f"{self.c}/run", os.O_RDONLY)
        with ThreadPoolExecutor(2) as pool:
            os.kill(int(notifier), signal.SIGSTOP)
            try:
                self.replace_directory("run")
                os.listdir(self.c)
                result = pool.submit(read, f"{self.c}/run/f")
                time.sleep(0.1)
                pool.submit(self.open, f"{self.c}/run.old", os.O_PATH)
                for _ in range(5):  # That lookup ends the old name, and these refreshes let the node notice it.
                    time.sleep(0.1)
                    os.listdir(self.c)
            finally:
                os.kill(int(notifier), signal.SIGCONT)
            self.assertEqual(result.result(), b"new")

    def test_nothing_is_cached_for_longer(self):
        top = self.mount(self.cluster[3], f"{self.volume}-brief", "--cache-time", "200ms", "--timeout", "2")
        self.cached("f")
        wait_for("the file is missing", lambda: os.path.exists(f"{top}/f"))
        self.cluster[1].pause()
        self.addCleanup(self.cluster[1].resume)
        wait_for("stat still succeeds", lambda: errno_of(os.stat, f"{top}/f") == errno.ETIMEDOUT)

    def test_a_file_that_keeps_being_replaced_always_opens(self):
        committed = [0]

        def replace():
            for i in range(1, scale(40, 2000)):
                write(f"{self.a}/next", b"%d" % i)
                os.rename(f"{self.a}/next", f"{self.a}/f")
                committed.append(i)

        def watch(top):
            while not writer.done():
                self.assertLessEqual(committed[-1], int(read(f"{top}/f")))

        self.cached("f", data=b"0")
        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(replace)
            at_once(watch, [self.a, self.c, self.c])
            writer.result()


class Stalls(Cached):
    def append_after_a_stall(self, name, change):
        """The kernel walks the cached path after the change, and a lease then holds the open back until the node has ended the old name."""
        self.addCleanup(signal.signal, signal.SIGIO, signal.signal(signal.SIGIO, signal.SIG_IGN))
        leased = self.open(f"{self.c}/{name}", os.O_RDONLY)
        os.stat(f"{self.c}/{name}")
        fcntl.fcntl(leased, fcntl.F_SETLEASE, fcntl.F_RDLCK)

        with ThreadPoolExecutor(1) as pool:
            self.cluster[3].pause()
            try:
                change()
                result = pool.submit(write, f"{self.c}/{name}", b"+", "ab")
                wait_for("the open does not reach the lease", lambda: fcntl.fcntl(leased, fcntl.F_GETLEASE) == fcntl.F_UNLCK)
            finally:
                self.cluster[3].resume()

            for _ in range(8):  # These refreshes let the node notice that the name has expired.
                time.sleep(0.1)
                os.listdir(self.c)
            fcntl.fcntl(leased, fcntl.F_SETLEASE, fcntl.F_UNLCK)
            result.result()

    def test_an_open_that_stalls_in_the_kernel_gets_the_new_file(self):
        def rotate():
            os.rename(f"{self.a}/log", f"{self.a}/log.1")
            write(f"{self.a}/log", b"new")

        self.cached("log")
        self.append_after_a_stall("log", rotate)
        self.assertEqual((read(f"{self.a}/log"), read(f"{self.a}/log.1")), (b"new+", b"old"))

    def test_an_open_that_stalls_in_the_kernel_gets_into_the_new_directory(self):
        self.cached("run/f")
        self.append_after_a_stall("run/f", lambda: self.replace_directory("run"))
        self.assertEqual((read(f"{self.a}/run/f"), read(f"{self.a}/run.old/f")), (b"new+", b"old"))

    def test_new_processes_work_in_a_directory_that_has_had_another_name(self):
        """Each is suspected of a stall, and must not notice that its call is repeated."""
        self.cached("old/f")
        os.rename(f"{self.a}/old", f"{self.a}/new")
        script = "cat f; mkdir d; touch d/g; ln f h; ln -s f s; mv h d; chmod 700 f; truncate -s 1 f; rm d/g d/h; rmdir d; ls"
        self.assertEqual(subprocess.check_output(["sh", "-ec", script], cwd=f"{self.c}/new"), b"oldf\ns\n")

    def test_a_cached_file_that_has_replaced_another_opens_after_one_repetition(self):
        self.cached("f")
        self.cached("f.new", data=b"new")
        os.rename(f"{self.a}/f.new", f"{self.a}/f")
        self.assertEqual(at_once(read, [f"{self.c}/f"] * 8), [b"new"] * 8)


class StallsWithoutThreadIds(Stalls):
    """As in Kubernetes, the helper mounts in a PID namespace of its own."""

    @classmethod
    def setUpClass(cls):
        helper = Helper(cls.enterClassContext(remora.scratch()), "--user", "0")
        helper.command[:0] = ["unshare", "--pid", "--kill-child"]
        helper.start()
        cls.addClassCleanup(helper.process.wait)
        cls.addClassCleanup(helper.process.kill)
        cls.NODE_OPTIONS = ("--mountd", helper.socket)
        super().setUpClass()


class Option(unittest.TestCase):
    def cache_times(self, node):
        return [mount["cache_time_ms"] for mount in json.loads(node.cli("mounts", "--json").stdout)["mounts"]]

    def test_bad_values_and_other_mounts_are_refused(self):
        with remora.Alone() as node, node.api() as api:
            node.cli("volume", "create", "v")
            top = f"{node.directory}/mnt"
            for value, is_shared, text in ("soon", True, b"at most 1h"), ("61m", True, b"at most 1h"), ("1", False, b"needs a shared mount"):
                for command in (["mount", "v", top, "--cache-time", value, *["--shared"] * is_shared],
                                ["run", "-v", f"v:{top}:cache-time={value}{':shared' * is_shared}", "true"]):
                    self.assertIn(text, node.cli(*command, check=None).stderr)
            for options in {"cache_time_ms": 1}, {"cache_time_ms": 3_600_001, "shared": True}:
                with self.assertRaisesRegex(Exception, "cache.time"):
                    api.call("mount.create", volume="v", path=top, **options)
            self.assertIn(b"shared, cache-time=0.5s", node.cli("run", "-v", f"v:{top}:shared:cache-time=500ms", remora.REMORA, "mounts").stdout)

    def test_a_remembered_mount_and_a_setting_have_it(self):
        with remora.scratch() as directory, remora.Alone("--mount", f"v:{directory}/set:shared:cache-time=2") as node:
            node.cli("volume", "create", "v")
            node.cli("mount", "v", f"{directory}/made", "--shared", "--cache-time", "1.5s", "--uid", "7")
            node.stop()
            node.start()
            wait_for("the mounts do not return", lambda: sorted(self.cache_times(node)) == [1500, 2000])
            self.assertEqual(os.stat(f"{directory}/made").st_uid, 7)

    def test_a_resumed_mount_checks_the_names_that_the_last_node_gave_out(self):
        with remora.Alone("--keep-mounts") as node:
            node.cli("volume", "create", "v")
            tops = a, b = f"{node.directory}/a", f"{node.directory}/b"
            for top in tops:
                node.cli("mount", "v", top, "--shared", "--cache-time", "1h")
                self.addCleanup(subprocess.run, ["umount", "-lc", top], capture_output=True)
            write(f"{a}/f", b"old")
            self.assertEqual(read(f"{b}/f"), b"old")
            node.stop()
            node.start()
            os.rename(f"{a}/f", f"{a}/g")
            self.assertEqual((errno_of(read, f"{b}/f"), self.cache_times(node)), (errno.ENOENT, [3_600_000] * 2))
            self.assertIn("mount_resumed", node.tail(1 << 20))


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
