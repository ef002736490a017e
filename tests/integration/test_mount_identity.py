"""An open file stays the same file, and a reload disturbs only what has changed."""
import contextlib
import errno
import fcntl
import glob
import mmap
import os
import re
import signal
import struct
import subprocess
import sys
import threading
import time
import unittest

from file_calls import read, write
from mounting import FUSE, mounted
from remora import REMORA, Alone, Cluster, Threads, scale, wait_for

MIB = 1 << 20
STAT_RACE = os.path.join(os.path.dirname(REMORA), "../tests/stat_race")  # stat_race.c
KERNEL = tuple(map(int, re.findall(r"\d+", os.uname().release)[:2]))
UNCACHED_REPLIES = 8  # as in mount/inodes/inodes_cached.c


def view_of(top):
    return bytes.fromhex(os.getxattr(top, "user.remora.view").decode())


def evict(top):
    """Makes the kernel forget the unused names and inodes of one mount."""
    subprocess.run(["mount", "-i", "-o", "remount", top], check=True, env={**os.environ, "LIBMOUNT_FORCE_MOUNT2": "always"})  # FUSE refuses the new API.


class TwoNodes(unittest.TestCase):
    """A cache has the volume mounted, and publishes only when asked to. The voter plays the other writer."""

    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(Cluster(1))
        cls.other, cls.node = cluster[1], cluster.add("cache").start()
        cls.node.wait_cluster()

    def setUp(self):
        self.volume = f"v{abs(hash(self.id()))}"
        self.other.cli("volume", "create", self.volume)
        self.top = self.enterContext(mounted(self.node, self.volume, "--commit", "manual", name=self.volume))

    def path(self, name):
        return os.path.join(self.top, name)

    def open(self, name, flags):
        fd = os.open(self.path(name), flags)
        self.addCleanup(os.close, fd)
        return fd

    def put(self, name, data):
        self.other.cli("put", self.volume, "-", f"/{name}", "-f", input=data)

    def published(self, name):
        return self.other.cli("cat", self.volume, f"/{name}").stdout

    def commit(self):
        self.node.cli("commit", self.top)

    def reload(self):
        self.node.cli("reload", self.top)

    def assertFails(self, number, call, *arguments):
        with self.assertRaises(OSError) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.errno, number)


class OpenFiles(TwoNodes):
    def test_appends_follow_their_file_through_renames(self):
        for i in range(scale(60, 3000)):
            a, b, old = (self.path(f"{name}{i}") for name in ("a", "b", "old"))
            for directory in (a, b):
                os.mkdir(directory)
                write(f"{directory}/log", b"same\n")
            fd = os.open(f"{a}/log", os.O_WRONLY | os.O_APPEND)
            self.commit()  # The next write needs a new draft.
            start = threading.Barrier(3)

            def rename(_):
                start.wait()
                os.rename(a, old)
                os.rename(b, a)

            def look(stop):
                start.wait()
                while not stop.is_set():
                    with contextlib.suppress(FileNotFoundError):
                        os.listdir(a)

            with Threads(rename, look):
                start.wait()
                for _ in range(3):
                    os.write(fd, b"more\n")
            os.write(fd, b"last\n")
            os.fsync(fd)
            os.close(fd)
            self.assertEqual((read(f"{old}/log"), read(f"{a}/log")), (b"same\n" + b"more\n" * 3 + b"last\n", b"same\n"), i)

    def test_a_file_is_written_under_a_hard_link_that_was_never_looked_up(self):
        write(self.path("first"), b"old")
        os.link(self.path("first"), self.path("second"))
        self.commit()
        evict(self.top)
        fd = self.open("first", os.O_WRONLY)
        os.unlink(self.path("first"))
        os.write(fd, b"new")
        os.fchmod(fd, 0o600)
        self.commit()
        self.assertEqual(self.published("second"), b"new")
        self.assertEqual(os.stat(self.path("second")).st_mode & 0o777, 0o600)

    def test_a_rename_to_a_name_that_a_reload_has_freed_leaves_its_former_file_linked(self):
        write(self.path("log"), b"1")
        os.link(self.path("log"), self.path("freed"))
        fd = self.open("log", os.O_WRONLY | os.O_APPEND)
        self.commit()
        self.other.cli("rm", self.volume, "/freed")
        self.reload()
        write(self.path("new"), b"new")
        os.rename(self.path("new"), self.path("freed"))
        os.write(fd, b"2")
        os.fsync(fd)
        self.commit()
        self.assertEqual((self.published("log"), self.published("freed")), (b"12", b"new"))

    def test_changes_to_a_replaced_file_fail_and_leave_the_new_one_alone(self):
        self.put("f", b"old")
        self.reload()
        fd = self.open("f", os.O_RDWR)
        self.assertEqual(os.pread(fd, 10, 0), b"old")
        self.put("f", b"newer")
        self.reload()
        changes = [(os.fchmod, 0o600), (os.fchown, 1, 1), (os.utime, (1, 1)), (os.setxattr, "user.a", b"b"), (os.write, b"x"),
                   (os.ftruncate, 1), (os.posix_fallocate, 0, 100)]
        for is_looked_up in (False, True):
            for call, *arguments in changes:
                with self.subTest(call.__name__, is_looked_up=is_looked_up):
                    self.assertFails(errno.ESTALE, call, fd, *arguments)
            status = os.stat(self.path("f"))
            self.assertEqual((status.st_mode & 0o777, status.st_uid, status.st_size), (0o644, 0, 5))
        wait_for("the kernel drops the bytes of the refused write", lambda: os.pread(fd, 10, 0) == b"old")
        with self.node.api() as api:
            self.assertEqual(api.commit(view_of(self.top))["paths"], 0)
        self.assertIn("write_stale", self.node.tail())

    def test_a_log_whose_directory_another_node_has_renamed_refuses_writes(self):
        self.put("run/log", b"one\n")
        self.reload()
        fd = self.open("run/log", os.O_WRONLY | os.O_APPEND)
        self.other.cli("mv", self.volume, "/run", "/renamed")
        self.reload()
        self.assertFails(errno.ESTALE, os.write, fd, b"two\n")

    def test_a_log_with_uncommitted_lines_keeps_its_directory_and_is_published(self):
        self.put("run/deep/log", b"one\n")
        self.put("run/other", b"")
        self.reload()
        fd, directory = self.open("run/deep/log", os.O_WRONLY | os.O_APPEND), os.stat(self.path("run")).st_ino
        os.write(fd, b"two\n")
        self.other.cli("mv", self.volume, "/run", "/renamed")
        self.reload()
        self.assertEqual((sorted(os.listdir(self.top)), os.listdir(self.path("run"))), (["renamed", "run"], ["deep"]))
        self.assertEqual(os.stat(self.path("run")).st_ino, directory)
        self.commit()
        os.write(fd, b"three\n")
        self.commit()
        self.assertEqual((self.published("renamed/deep/log"), self.published("run/deep/log")), (b"one\n", b"two\nthree\n"))

    def test_stores_into_a_mapping_before_a_reload_are_kept_beside_the_newer_version(self):
        self.put("f", b"a" * 4096)
        self.reload()
        with mmap.mmap(self.open("f", os.O_RDWR), 4096) as memory:
            self.put("f", b"b" * 4096)
            memory[:4] = b"mine"
            self.reload()
        copy = re.search(r"lost\+found-\S+/f", self.node.cli("commit", self.top, check=6).stderr.decode())[0]
        self.assertEqual((self.published("f")[:5], self.published(copy)[:5]), (b"bbbbb", b"minea"))

    def test_stores_into_a_mapping_after_a_reload_fail_the_next_commit(self):
        self.put("f", b"a" * 4096)
        self.reload()
        with open(self.path("f"), "r+b") as file:
            memory = mmap.mmap(file.fileno(), 4096)
        self.put("f", b"b" * 4096)
        self.reload()
        memory[:4] = b"mine"
        memory.close()  # It ignores errors, as NumPy does.
        write(self.path("other"), b"saved")
        self.assertIn(b"through a memory mapping were not stored", self.node.cli("commit", self.top, check=1).stderr)
        self.assertEqual((self.published("f")[:4], self.published("other")), (b"bbbb", b"saved"))
        self.commit()

    def test_run_fails_if_stores_into_a_mapping_were_refused(self):
        self.put("f", b"a" * 4096)
        place = os.path.join(self.node.directory, "mapped")
        script = f'''import mmap, subprocess
with open("{place}/f", "r+b") as file:
    memory = mmap.mmap(file.fileno(), 4096)
subprocess.run(["{REMORA}", "rm", "{self.volume}", "/f"], check=True)
subprocess.run(["{REMORA}", "reload", "{place}"], check=True)
memory[:4] = b"mine"'''
        result = self.node.cli("run", "-v", f"{self.volume}:{place}", "--", sys.executable, "-c", script, check=1)
        self.assertIn(b"through a memory mapping were not stored", result.stderr)

    def test_a_replaced_file_cannot_be_opened_for_writing_again(self):
        self.put("f", b"old")
        self.reload()
        fd = self.open("f", os.O_RDONLY)
        self.put("f", b"new")
        self.reload()
        self.assertFails(errno.ESTALE, os.open, f"/proc/self/fd/{fd}", os.O_WRONLY)


class Reloads(TwoNodes):
    def test_mounts_and_working_directories_inside_stay(self):
        os.makedirs(self.path("d/inner"))
        os.mkdir(self.path("d/cwd"))
        self.commit()
        subprocess.run(["mount", "-t", "tmpfs", "none", self.path("d/inner")], check=True)
        write(self.path("d/inner/mark"), b"")
        cwd = self.open("d/cwd", os.O_RDONLY)
        for i in range(3):
            self.put("d/news", b"%d" % i)
            self.reload()
            self.assertEqual(read(self.path("d/news")), b"%d" % i)
            self.assertEqual(os.listdir(self.path("d/inner")), ["mark"])
            self.assertEqual(os.readlink(f"/proc/self/fd/{cwd}"), self.path("d/cwd"))
        with self.node.api() as api:  # The same holds for a change through the API.
            api.write(view_of(self.top), "d/news", b"edited")
        self.assertEqual((read(self.path("d/news")), os.listdir(self.path("d/inner"))), (b"edited", ["mark"]))

    def test_run_publishes_each_file_in_the_volume_that_is_mounted_there(self):
        self.other.cli("volume", "create", "inner")
        place = os.path.join(self.node.directory, "place")
        os.mkdir(place)
        script = f"echo a >{place}/a && remora commit {place} && remora reload {place} && echo b >{place}/out/b"
        self.node.cli("run", "-v", f"{self.volume}:{place}", "-v", f"inner:{place}/out", "--", "sh", "-c", script,
                      env={"PATH": f"{os.path.dirname(REMORA)}:{os.environ['PATH']}"})
        self.assertEqual(self.other.cli("cat", "inner", "/b").stdout, b"b\n")
        self.assertEqual(self.other.cli("ls", self.volume, "/out").stdout, b"")

    def test_a_volume_stays_mounted_when_another_node_removes_its_directory(self):
        self.other.cli("volume", "create", "nested")
        place = os.path.join(self.node.directory, "outer")
        script = (f"remora commit {place} && remora rm -r {self.volume} /deep && remora reload {place} && "
                  f"mkdir -p {place}/deep/out && echo b >{place}/deep/out/b")
        self.node.cli("run", "-v", f"{self.volume}:{place}", "-v", f"nested:{place}/deep/out", "--", "sh", "-c", script,
                      env={"PATH": f"{os.path.dirname(REMORA)}:{os.environ['PATH']}"})
        self.assertEqual((self.other.cli("cat", "nested", "/b").stdout, self.other.cli("ls", self.volume).stdout), (b"b\n", b""))

    def test_a_removed_directory_returns_with_the_attributes_of_the_last_one_at_its_path(self):
        for name, mode in (("d", 0o700), ("last", 0o750)):
            os.mkdir(self.path(name))
            os.chmod(self.path(name), mode)
            os.setxattr(self.path(name), "user.name", name.encode())
        self.commit()
        with mounted(self.other, self.volume, "--commit", "manual", name=self.volume + "-other") as far:
            for source, target in (("d", "x"), ("last", "d"), ("d", "y")):
                os.rename(os.path.join(far, source), os.path.join(far, target))
            self.other.cli("commit", far)
            write(self.path("d/f"), b"uncommitted")
            self.reload()
            self.commit()
            self.other.cli("reload", far)
            for path in (self.path("d"), os.path.join(far, "d")):
                self.assertEqual((os.stat(path).st_mode & 0o7777, os.getxattr(path, "user.name"), os.listdir(path)), (0o750, b"last", ["f"]))

    def test_readers_never_see_the_old_state_after_the_new_one(self):
        """Each generation replaces the bytes of some files, and changes only the modification time of others."""
        replaced, dated = [f"d{i % 3}/r{i}" for i in range(12)], [f"d{i % 3}/t{i}" for i in range(12)]
        with self.other.api() as api:
            view = api.view(self.volume)

            def publish(generation):
                entries = [{"path": name, "kind": "file", "data": b"x" * generation} for name in replaced]
                entries += [{"path": name, "kind": "file", "data": b"same", "mtime_ns": generation} for name in dated]
                api.call("fs.put", view=view, entries=entries, parents=True)
                api.commit(view)
                self.reload()

            def watch(stop):
                newest = 0
                while not stop.is_set():
                    for pair in zip(replaced, dated):
                        for name, field in zip(pair, ("st_size", "st_mtime_ns")):
                            seen = getattr(os.stat(self.path(name)), field)
                            self.assertGreaterEqual(seen, newest, name)
                            newest = seen

            publish(1)
            with Threads(watch, watch):
                for generation in range(2, scale(40, 1000)):
                    publish(generation)
                    self.assertEqual({os.stat(self.path(name)).st_size for name in replaced}, {generation})
                    self.assertEqual({os.stat(self.path(name)).st_mtime_ns for name in dated}, {generation})

    def reload_with_mtime(self, names, mtime_ns):
        with self.other.api() as api:
            view = api.view(self.volume)
            api.call("fs.put", view=view, entries=[{"path": name, "kind": "file", "data": b"same", "mtime_ns": mtime_ns} for name in names])
            api.commit(view)
        self.reload()

    def test_simultaneous_stat_calls_after_a_reload_both_see_the_new_attributes(self):
        names = [str(i) for i in range(1000)]
        for generation in range(1, scale(10, 60)):
            self.reload_with_mtime(names, generation)
            self.assertEqual(int(subprocess.check_output([STAT_RACE, str(len(names)), str(generation)], cwd=self.top)), 0)
            for name in names * UNCACHED_REPLIES:  # The next reload finds the attributes cached.
                os.stat(self.path(name))

    @unittest.skipIf(KERNEL < (6, 5), "the kernel cannot expire names")
    def test_a_path_never_leads_to_the_attributes_from_before_a_reload(self):
        """--cached=always shows what a stat call gets if another thread has just marked the attributes as valid."""
        for seconds in (1, 2, 3):
            self.reload_with_mtime(["f"], seconds * 10**9)
            self.assertEqual(int(subprocess.check_output(["stat", "--cached=always", "-c%Y", self.path("f")])), seconds)

    def test_changed_attributes_are_cached_only_after_the_kernel_has_stored_them(self):
        def is_cached(timeout):
            call = threading.Thread(target=os.fstat, args=(fd,))
            self.node.process.send_signal(signal.SIGSTOP)
            try:
                os.waitid(os.P_PID, self.node.process.pid, os.WSTOPPED)
                call.start()
                call.join(timeout)
                return not call.is_alive()
            finally:
                self.node.process.send_signal(signal.SIGCONT)
                call.join()

        self.reload_with_mtime(["f"], 1)
        fd = self.open("f", os.O_PATH)
        self.reload_with_mtime(["f"], 2)
        for _ in range(UNCACHED_REPLIES):
            self.assertEqual(os.fstat(fd).st_mtime_ns, 2)
        self.assertFalse(is_cached(timeout=0.2))
        self.assertTrue(is_cached(timeout=10))

    def test_a_directory_gets_the_mtime_that_was_set_also_if_it_is_read_during_the_reload(self):
        other = self.enterContext(mounted(self.other, self.volume, "--commit", "manual", name=f"other-{self.volume}"))
        os.mkdir(os.path.join(other, "d"))

        def look(stop):
            while not stop.is_set():
                os.path.exists(self.path("d"))
        with Threads(look):
            for seconds in range(1, scale(40, 1000)):
                os.utime(os.path.join(other, "d"), (seconds, seconds))
                os.utime(other, (seconds, seconds))
                self.other.cli("commit", other)
                self.reload()
                self.assertEqual([os.stat(path).st_mtime for path in (self.top, self.path("d"))], [seconds] * 2)

    def test_a_reload_of_more_commits_than_are_read_checks_every_name(self):
        self.put("d/changed", b"old")
        self.put("d/inner/f", b"")
        self.reload()
        subprocess.run(["mount", "-t", "tmpfs", "none", self.path("d/inner")], check=True)
        self.assertEqual(read(self.path("d/changed")), b"old")
        with self.other.api() as api:
            view = api.view(self.volume)
            for batch in range(21):  # over OPS_MAX of mount/snapshot/reload.c
                api.call("fs.put", view=view, parents=True,
                         entries=[{"path": f"many/{batch}/{i}", "kind": "file", "data": b""} for i in range(1000)])
            api.write(view, "d/changed", b"new")
            api.commit(view)
        self.reload()
        self.assertEqual((read(self.path("d/changed")), os.listdir(self.path("d/inner"))), (b"new", []))


class ChangeTimes(TwoNodes):
    """tar fails if the ctime of a file moves while it reads the file. Incremental backups miss a change that does not move it."""

    def setUp(self):
        super().setUp()
        self.theirs = self.enterContext(mounted(self.other, self.volume, "--shared", name=f"{self.volume}-theirs"))
        self.shared = self.enterContext(mounted(self.node, self.volume, "--shared", name=f"{self.volume}-shared"))
        write(f"{self.theirs}/file", b"data")
        for name in "seen", "unseen":
            os.link(f"{self.theirs}/file", f"{self.theirs}/{name}")
        self.reload()

    def ctimes(self, name):
        return [os.stat(f"{top}/{name}").st_ctime_ns for top in (self.top, self.shared)]

    def test_unrelated_changes_keep_the_ctime_of_a_linked_file(self):
        before = self.ctimes("file")
        self.put("log", b"line")
        self.reload()
        write(self.path("own"), b"data")
        self.assertEqual([self.ctimes(name) for name in ("unseen", "file")], [before] * 2)

    def test_the_commit_of_a_new_link_keeps_the_ctime_of_that_call(self):
        os.link(self.path("file"), self.path("new"))
        before = os.stat(self.path("file")).st_ctime_ns
        self.commit()
        self.reload()
        self.assertEqual(os.stat(self.path("file")).st_ctime_ns, before)

    def test_the_commit_of_a_renamed_link_keeps_the_ctime_of_that_call(self):
        for top, names in (self.top, ["unseen", "a", "b"]), (self.shared, ["seen", "c", "d"]):
            for old, new in zip(names, names[1:]):
                os.rename(f"{top}/{old}", f"{top}/{new}")
                before = os.stat(f"{top}/file").st_ctime_ns
                self.commit()
            self.reload()
            self.assertEqual(os.stat(f"{top}/file").st_ctime_ns, before)

    def test_their_rename_of_a_link_that_was_never_looked_up_advances_the_ctime_once(self):
        files = [self.enterContext(open(f"{top}/file")) for top in (self.top, self.shared)]
        before = self.ctimes("file")
        os.rename(f"{self.theirs}/unseen", f"{self.theirs}/moved")
        renamed_ns = time.time_ns()
        self.reload()
        self.ctimes("file")  # A shared mount catches up at a lookup.
        after = [os.fstat(file.fileno()).st_ctime_ns for file in files]
        self.assertEqual([new > old for new, old in zip(after, before)], [True, True])
        self.assertGreater(after[0], renamed_ns)
        self.reload()
        self.assertEqual(self.ctimes("moved"), after)

    def write_and_commit(self, name, data):
        """Returns a time between the last write and the commit. It calls no stat, which would show the mount the final mtime."""
        with open(self.path(name), "wb", buffering=0) as file:
            file.write(data)
            time.sleep(0.02)  # The two writes need different mtimes, and the kernel's clock ticks every 10 ms at most.
            file.write(data)
        written_ns = time.time_ns()
        self.commit()
        return written_ns

    def test_the_commit_of_a_write_keeps_its_ctime(self):
        for name, data in ("inline", b"data"), ("content", bytes(MIB)):
            with self.subTest(name):
                written_ns = self.write_and_commit(name, data)
                self.put("log", data)
                self.reload()
                self.assertLessEqual(os.stat(self.path(name)).st_ctime_ns, written_ns)

    def test_their_touch_advances_the_ctime_of_a_file_not_examined_since_its_commit(self):
        for name, data in ("inline", b"data"), ("content", bytes(MIB)):
            with self.subTest(name):
                self.write_and_commit(name, data)
                wait_for("the other node shows the file", lambda: os.path.exists(f"{self.theirs}/{name}"))
                os.utime(f"{self.theirs}/{name}", ns=(1, 1))
                touched_ns = time.time_ns()
                self.reload()
                status = os.stat(self.path(name))
                self.assertEqual(status.st_mtime_ns, 1)
                self.assertGreater(status.st_ctime_ns, touched_ns)

    def test_each_change_of_its_names_advances_the_ctime_once(self):
        def advances(change, names, name):
            before = self.ctimes("file")
            change(*(f"{self.theirs}/{one}" for one in names))
            self.reload()
            return [new > old for new, old in zip(self.ctimes(name), before)]

        self.ctimes("seen")
        self.assertEqual(advances(os.rename, ["unseen", "moved"], "moved"), [True, True])
        self.assertTrue(advances(os.rename, ["seen", "away"], "file")[0])
        self.assertTrue(advances(os.rename, ["away", "seen"], "file")[0])
        self.assertEqual(advances(os.unlink, ["seen"], "file"), [True, True])
        self.assertEqual(advances(os.mkdir, ["seen"], "file"), [False, False])


class Locks(TwoNodes):
    def try_lock(self, call):
        """Returns whether another process gets an exclusive lock."""
        script = f"import fcntl, sys\ntry: fcntl.{call}(open(sys.argv[1], 'r+'), fcntl.LOCK_EX | fcntl.LOCK_NB)\nexcept BlockingIOError: sys.exit(75)"
        code = subprocess.run([sys.executable, "-c", script, self.path("lock")], check=False).returncode
        self.assertIn(code, (0, 75))
        return code == 0

    def test_a_lock_holds_when_reloads_replace_its_file(self):
        for call in ("flock", "lockf"):
            with self.subTest(call):
                self.put("lock", call.encode())
                self.reload()
                with open(self.path("lock"), "r+") as holder:
                    getattr(fcntl, call)(holder, fcntl.LOCK_EX)
                    for version in (b"second", b"third"):
                        self.put("lock", version)
                        self.reload()
                        self.assertFalse(self.try_lock(call))
                        evict(self.top)
                        self.assertFalse(self.try_lock(call))
                self.assertTrue(self.try_lock(call))

    def test_a_lock_holds_when_the_new_version_is_opened_under_a_hard_link_first(self):
        self.put("lock", b"first")
        self.reload()
        fcntl.flock(self.open("lock", os.O_RDONLY), fcntl.LOCK_EX)
        with mounted(self.other, self.volume) as top:
            write(f"{top}/lock", b"second")
            os.link(f"{top}/lock", f"{top}/link")
            self.other.cli("commit", top)
        self.reload()
        self.open("link", os.O_RDONLY)
        self.assertFalse(self.try_lock("flock"))

    def test_a_lock_holds_under_a_hard_link_that_was_never_looked_up(self):
        with mounted(self.other, self.volume) as top:
            write(f"{top}/lock", b"first")
            os.link(f"{top}/lock", f"{top}/link")
            self.other.cli("commit", top)
            self.reload()
            with open(self.path("link")) as holder:
                fcntl.flock(holder, fcntl.LOCK_EX)
                os.unlink(f"{top}/link")
                write(f"{top}/lock", b"second")
                self.other.cli("commit", top)
                self.reload()
                self.assertFalse(self.try_lock("flock"))
        self.assertTrue(self.try_lock("flock"))

    def test_a_new_file_under_the_name_has_its_own_locks(self):
        with open(self.path("lock"), "w") as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            os.unlink(self.path("lock"))
            write(self.path("lock"), b"")
            self.assertTrue(self.try_lock("flock"))

    def test_a_lock_is_free_as_soon_as_its_file_is_closed(self):
        write(self.path("lock"), b"")
        whole = struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        for _ in range(scale(1000, 50_000)):
            with open(self.path("lock"), "r+b", buffering=0) as first, open(self.path("lock"), "r+b", buffering=0) as second:
                for file in (first, second):
                    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                    fcntl.fcntl(file, fcntl.F_OFD_SETLK, whole)
                    file.close()

    def start_waiter(self, script):
        """Starts a process that prints a line and then waits for a lock."""
        waiter = self.enterContext(subprocess.Popen([sys.executable, "-c", f"import fcntl, sys\nf = open(sys.argv[1], 'r+')\n{script}",
                                                     self.path("lock")], stdout=subprocess.PIPE))
        self.addCleanup(waiter.kill)
        waiter.stdout.readline()
        return waiter

    def test_a_waiter_gets_the_lock_or_ends_by_a_signal(self):
        with open(self.path("lock"), "w") as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            killed, patient = (self.start_waiter("print(flush=True); fcntl.flock(f, fcntl.LOCK_EX)") for _ in range(2))
            killed.terminate()
            self.assertEqual(killed.wait(60), -signal.SIGTERM)
            self.assertIsNone(patient.poll())
        self.assertEqual(patient.wait(60), 0)

    def test_a_deadlock_is_detected(self):
        with open(self.path("lock"), "w") as holder:
            fcntl.lockf(holder, fcntl.LOCK_EX, 1, 0)
            other = self.start_waiter("fcntl.lockf(f, fcntl.LOCK_EX, 1, 1); print(flush=True)\n"
                                      "try: fcntl.lockf(f, fcntl.LOCK_EX, 1, 0)\nexcept OSError as error: sys.exit(error.errno)")
            own = 0
            try:
                fcntl.lockf(holder, fcntl.LOCK_EX, 1, 1)
            except OSError as error:
                own = error.errno
        self.assertEqual(sorted([own, other.wait(60)]), [0, errno.EDEADLK])


class Status(TwoNodes):
    def test_an_incremental_backup_takes_a_file_whose_mtime_was_preserved(self):
        def put_dated(name, data):
            with self.other.api() as api:
                view = api.view(self.volume)
                api.call("fs.put", view=view, entries=[{"path": name, "kind": "file", "data": data, "mtime_ns": 10**18}])
                api.commit(view)

        def back_up():
            state = os.path.join(self.node.directory, f"{self.volume}.state")
            listed = subprocess.run(["tar", "-g", state, "-cvf", "/dev/null", "."], cwd=self.top, check=True, capture_output=True, text=True)
            return listed.stdout.split()

        for name in ("changed", "same"):
            put_dated(name, b"old")
        self.reload()
        put_dated("changed", b"new")  # committed before the first backup, but not visible yet
        wait_for("a backup begins in a later clock tick than the reload", lambda: back_up() == ["./"])
        self.reload()
        evict(self.top)
        self.assertEqual(back_up(), ["./", "./changed"])

    def test_holes_take_no_blocks(self):
        def assert_about(megabytes):
            self.assertAlmostEqual(os.stat(self.path("sparse")).st_blocks * 512, megabytes * MIB, delta=MIB // 4)

        for megabytes, offset in ((1, 30 * MIB), (2, 10 * MIB)):
            with open(self.path("sparse"), "r+b" if megabytes > 1 else "wb", buffering=0) as file:
                file.truncate(100 * MIB)
                os.pwrite(file.fileno(), os.urandom(MIB), offset)
                assert_about(megabytes)
            for step in (lambda: None, self.commit, self.reload):
                step()
                evict(self.top)
                assert_about(megabytes)


class Killed(unittest.TestCase):
    def freeze_if_notifying(self, node):
        """Leaves the node stopped, and returns true, if a thread of its child process is in an uninterruptible wait."""
        node.pause()
        with contextlib.suppress(OSError):  # Threads come and go.
            if any(b") D " in read(path) for child in node.children() for path in glob.glob(f"/proc/{child}/task/*/stat")):
                return True
        node.resume()
        return False

    def test_a_node_that_is_killed_while_it_invalidates_names_leaves_nobody_waiting(self):
        """The kernel locks a directory to invalidate a name in it, and a program that holds the lock waits for the node."""
        churn = "import os, sys\nos.chdir(sys.argv[1])\nprint(flush=True)\ntry:\n  while True: os.mkdir(sys.argv[2]); os.rmdir(sys.argv[2])\nexcept OSError: pass"
        for _ in range(scale(2, 50)):
            with Alone("--mount-timeout", "0") as node:
                node.cli("volume", "create", "v")
                with mounted(node, "v", "--commit", "manual") as top:
                    view = view_of(top)
                    programs = [subprocess.Popen([sys.executable, "-c", churn, top, f"d{i}"], stdout=subprocess.PIPE) for i in range(3)]
                    edits = []

                    def edit(stop):
                        with contextlib.suppress(OSError), node.api() as api:
                            while not stop.is_set():
                                api.write(view, "f", b"%d" % len(edits))
                                edits.append(os.stat(os.path.join(top, "f")))

                    for program in programs:
                        program.stdout.readline()
                    with Threads(edit):
                        wait_for("names are invalidated", lambda: len(edits) > 1)
                        wait_for("the notifier waits for a lock", lambda: self.freeze_if_notifying(node))
                        node.signal(signal.SIGKILL)
                        node.process.wait(120)
                    for program in programs:
                        program.communicate(timeout=120)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
