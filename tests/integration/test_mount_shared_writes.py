"""Truncations, ranges and appends in shared mounts give a local file's result, or their program gets an error."""
import contextlib
import errno
import fcntl
import glob
import itertools
import mmap
import os
import shutil
import signal
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor, wait

from mounting import FUSE, mounted
from remora import READY_S, Api, Cluster, full, wait_for
from restarts import Service
from shared_mounts import SharedMounts, at_once, errno_of, libc, read, scatter, write

REWRITE = os.O_RDWR | os.O_CREAT | os.O_TRUNC
APPEND = os.O_WRONLY | os.O_APPEND
PUNCH_HOLE, ZERO_RANGE = 3, 16


class Writes(SharedMounts):
    VOTERS = 1  # The caches must fetch what they merge with.

    def test_a_rewrite_costs_one_commit_and_truncate_is_committed_at_once(self):
        write(f"{self.a}/f", b"good")
        before = self.commits()
        write(f"{self.b}/f", b"new")
        self.assertEqual(self.commits(), before + 1)
        self.open(f"{self.b}/f", os.O_WRONLY)
        os.truncate(f"{self.b}/f", 0)
        self.assertEqual(read(f"{self.c}/f"), b"")
        write(f"{self.a}/f", b"again")
        os.close(os.open(f"{self.c}/f", os.O_RDONLY | os.O_TRUNC))
        self.assertEqual(read(f"{self.a}/f"), b"")

    def test_a_merge_keeps_an_extended_attribute(self):
        write(f"{self.a}/f", b"....")
        with open(f"{self.b}/f", "r+b", buffering=0) as file:
            file.write(b"B")
            os.setxattr(file.fileno(), "user.step", b"7")
            write(f"{self.c}/f", b"C", "ab")
        self.assertEqual((read(f"{self.a}/f"), os.getxattr(f"{self.a}/f", "user.step")), (b"B...C", b"7"))

    def test_a_restored_file_does_not_take_the_writes_of_its_original(self):
        os.mkdir(f"{self.a}/run")
        write(f"{self.a}/run/log", b"0")
        self.cluster[1].cli("tag", self.volume, "before")
        os.rename(f"{self.a}/run", f"{self.a}/old")
        self.cluster[1].cli("restore", f"{self.volume}@before", "/run")
        old, new = (self.open(f"{self.b}/{name}/log", APPEND) for name in ("old", "run"))
        for fd in old, new:
            os.write(fd, b"B")
        os.fsync(old)
        write(f"{self.c}/run/log", b"C", "ab")
        os.fsync(new)
        self.assertEqual((read(f"{self.a}/old/log"), sorted(read(f"{self.a}/run/log"))), (b"0B", list(b"0BC")))

    def test_a_file_that_is_restored_by_its_path_has_its_own_locks(self):
        write(f"{self.a}/f", b"0")
        os.rename(f"{self.a}/f", f"{self.a}/old")
        self.cluster[1].cli("restore", self.volume, "/f")
        fds = [self.open(f"{self.b}/{name}", APPEND) for name in ("old", "f")]
        self.assertEqual([errno_of(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) for fd in fds], [0, 0])

    def test_a_restored_tree_has_its_own_locks_and_equals_its_tag(self):
        os.mkdir(f"{self.a}/run")
        write(f"{self.a}/run/f", b"0")
        self.cluster[1].cli("tag", self.volume, "before")
        for name, source in enumerate((self.volume, f"{self.volume}@before", f"{self.volume}@before")):
            os.rename(f"{self.a}/run", f"{self.a}/{name}")
            self.cluster[1].cli("restore", source, "/run")
        fds = [self.open(f"{self.b}/{name}/f", APPEND) for name in (0, 1, 2, "run")]
        self.assertEqual([errno_of(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) for fd in fds], [0] * 4)
        self.assertNotIn(b"run", self.cluster[1].cli("diff", f"{self.volume}@before", self.volume).stdout)
        self.cluster[1].cli("restore", f"{self.volume}@before", "/run")
        self.assertEqual(errno_of(fcntl.flock, self.open(f"{self.c}/run/f", APPEND), fcntl.LOCK_EX | fcntl.LOCK_NB), errno.EAGAIN)

    def test_a_lock_stays_with_a_file_that_was_put(self):
        write(local := f"{self.cluster.directory}/local", b"0")
        for name, flags, kind in ("f", os.O_RDONLY, fcntl.LOCK_EX), ("g", os.O_RDWR, fcntl.LOCK_SH):
            self.cluster[1].cli("put", self.volume, local, f"/{name}")
            log = self.open(f"{self.c}/{name}", APPEND)
            os.write(log, b"C")
            fcntl.flock(self.open(f"{self.b}/{name}", flags), kind)
            os.rename(f"{self.a}/{name}", f"{self.a}/{name}.old")
            rivals = [self.open(f"{self.a}/{name}{end}", os.O_RDWR | os.O_CREAT) for end in (".old", "")]
            self.assertEqual([errno_of(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB) for fd in rivals], [errno.EAGAIN, 0])
            os.fsync(log)
            self.assertEqual(read(f"{self.a}/{name}.old"), b"0C")

    def test_a_truncation_merges_with_writes_around_a_rename_or_link(self):
        moves = [(os.rename, "d/f", "new", "new"), (os.rename, "d/f", "empty", "empty"), (os.rename, "d", "e", "e/f"), (os.link, "d/f", "new", "new")]
        for case, (move, source, target, moved) in enumerate(moves):
            top = f"{self.a}/{case}"
            os.makedirs(f"{top}/d")
            write(f"{top}/empty", b"")
            write(f"{top}/d/f", b"old bytes")
            theirs, ours = self.open(f"{top}/d/f", os.O_WRONLY), self.open(f"{self.b}/{case}/d/f", REWRITE)
            os.pwrite(theirs, b"A", 1)
            move(f"{top}/{source}", f"{top}/{target}")
            os.pwrite(theirs, b"A", 3)
            os.fsync(theirs)
            os.write(ours, b"B")
            os.fsync(ours)
            self.assertEqual(read(f"{self.c}/{case}/{moved}"), b"BA\0A")

    def test_slices_outlive_a_truncation_that_has_not_seen_them(self):
        """A job that runs again writes the bytes that the file already has."""
        for size, exists, all_truncate in itertools.product((5, 1200001), (False, True), (False, True)):
            name, slices = f"{size}-{exists}-{all_truncate}", [os.urandom(size) for _ in self.tops]
            if exists:
                write(f"{self.a}/{name}", b"old".join(slices) + b"old tail")
            fds = [self.open(f"{top}/{name}", REWRITE if all_truncate or top == self.c else os.O_WRONLY | os.O_CREAT) for top in self.tops]
            os.ftruncate(fds[2], 3 * (size + 3))
            for rank, fd in enumerate(fds):
                os.pwrite(fd, slices[rank], rank * (size + 3))
            for fd in fds:
                os.fsync(fd)
            self.assertTrue(read(f"{self.a}/{name}") == bytes(3).join([*slices, b""]), name)
        self.assertNotRegex(self.logs(), rf"(version_lost|write_overlap) volume={self.volume} ")

    def test_a_mapping_of_a_truncated_file_keeps_the_bytes_of_others(self):
        write(f"{self.a}/f", b"old bytes")
        fd = self.open(f"{self.b}/f", REWRITE)
        os.ftruncate(fd, 4)
        with mmap.mmap(fd, 0) as mapping:
            mapping[3:] = b"B"
            write(f"{self.a}/f", b"oA", "r+b")
            mapping.flush()
        self.assertEqual(read(f"{self.c}/f"), b"oA\0B")

    def test_concurrent_rewrites_leave_no_old_byte_and_no_hole(self):
        data = {self.a: b"aaa", self.b: b"bb", self.c: b"c"}
        for _ in range(10):
            write(f"{self.a}/f", b"abaaaa")
            at_once(lambda top: write(f"{top}/f", data[top]), self.tops)
            self.assertIn(read(f"{self.a}/f"), (b"aaa", b"bb", b"c", b"bba", b"caa", b"cb", b"cba"))

    def test_appends_follow_a_truncation_that_has_not_seen_them(self):
        write(f"{self.a}/log", b"old\n" * 1000)
        fd = self.open(f"{self.b}/log", REWRITE)
        write(f"{self.a}/log", b"new\n", "ab")
        os.fsync(fd)
        self.assertEqual(read(f"{self.c}/log"), b"new\n")

    def test_an_old_descriptor_changes_the_current_file(self):
        changes = [(lambda fd, log: os.ftruncate(fd, 5), b"ABCDE"),
                   (lambda fd, log: os.pwrite(fd, b"a", 0), b"aBCDEFG"),
                   (lambda fd, log: libc.fallocate(fd, PUNCH_HOLE, 4, 2), b"ABCD\0\0G"),
                   (lambda fd, log: libc.fallocate(fd, ZERO_RANGE, 6, 2), b"ABCDEF\0\0"),
                   (lambda fd, log: (os.write(log, b"xy"), os.ftruncate(fd, 8)), b"ABCDEFGx"),
                   (lambda fd, log: (os.write(log, b"xy"), os.pwrite(fd, b"z", 0)), b"zBCDEFGxy"),
                   (lambda fd, log: (os.write(log, b"xy"), os.pwrite(fd, b"z", 3)), b"ABCzEFGxy")]
        if not os.environ.get("REMORA_TEST_CACHE_TIME"):  # Otherwise fstat may show the cached size.
            changes.append((lambda fd, log: (os.write(log, b"xy"), self.assertEqual(os.fstat(fd).st_size, 9)), b"ABCDEFGxy"))
        for name, (change, expected) in enumerate(changes):
            write(f"{self.a}/{name}", b"abc")
            fd, log = self.open(f"{self.b}/{name}", os.O_RDWR), self.open(f"{self.b}/{name}", APPEND)
            write(f"{self.a}/{name}", b"ABCDEFG")
            change(fd, log)
            os.fsync(fd)
            self.assertEqual(read(f"{self.c}/{name}"), expected)

    def test_a_new_file_is_committed_while_it_grows(self):
        fd = self.open(f"{self.b}/log", REWRITE)
        wait_for("the first line", lambda: os.write(fd, b"line\n") and os.path.exists(f"{self.c}/log") and read(f"{self.c}/log"))

    @full("it makes 65,537 writes")
    def test_more_ranges_than_a_record_holds_are_merged(self):
        write(f"{self.a}/f", b"...")
        fd = os.open(f"{self.b}/f", os.O_WRONLY)
        write(f"{self.a}/f", b"AAA", "r+b")
        for i in range(65537):
            os.pwrite(fd, b"B", i % 2 * 2)
        self.assertEqual((errno_of(os.close, fd), read(f"{self.b}/f")), (0, b"BAB"))


@unittest.skipUnless(os.environ.get("REMORA_FAULTY"), "needs REMORA_FAULTY")
class SlowDisk(unittest.TestCase):
    def test_the_node_answers_while_a_merge_waits_for_a_write(self):
        cluster = self.enterContext(Cluster(1))
        cluster[1].cli("volume", "create", "v")
        os.mkfifo(fifo := f"{cluster.directory}/stall")
        slow = cluster.add("slow")
        slow.program, slow.environment = os.environ["REMORA_FAULTY"], {"REMORA_STALL": fifo}
        slow.start().wait_cluster()
        theirs, ours = (self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}")) + "/f" for node in cluster.nodes)
        write(theirs, b"." * 100_000)
        with open(ours, "r+b", buffering=0) as file, ThreadPoolExecutor(2) as pool:
            writing = pool.submit(os.pwrite, file.fileno(), b"B" * 1234, 1)
            with open(fifo, "wb"):
                os.unlink(fifo)
                write(theirs, b"A", "r+b")
                merging = pool.submit(os.stat, ours)
                for _ in range(20):
                    with Api(slow.socket, timeout=READY_S) as api:
                        api.call("node.info")
                    wait([merging], 0.02)
            writing.result(), merging.result()
        self.assertEqual(read(theirs).rstrip(b"."), b"A" + b"B" * 1234)


class Restarts(unittest.TestCase):
    def test_writes_still_merge_after_a_restart(self):
        cluster = self.enterContext(Cluster(1))
        cluster[1].cli("volume", "create", "v")
        service = Service(cluster.add("cache"))
        theirs, ours = (self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}")) + "/f" for node in cluster.nodes)
        for stop in signal.SIGKILL, signal.SIGTERM:
            write(theirs, b"old bytes")
            with contextlib.ExitStack() as stack:
                file, log = (stack.enter_context(open(ours, mode, buffering=0)) for mode in ("wb", "ab"))
                write(theirs, b"oA", "r+b")
                os.pwrite(file.fileno(), b"B", 3)
                log.write(b"C")
                service.restart(stop)
            self.assertEqual(read(theirs), b"oA\0BC")


class Conflicts(SharedMounts):
    """The writes in self.b cannot be merged."""

    VOTERS = 1
    CACHE_FAULT = "no-pause"  # A pause would commit the truncation before the writes that it is to conflict with.

    def rewrite_in_conflict(self, path: str, size: int) -> int:
        """Returns a descriptor in self.b whose truncation cannot be merged with what self.a has committed since."""
        theirs = self.open(f"{self.a}/{path}", os.O_WRONLY)
        scatter(theirs, b"AAA", 0)
        ours = os.open(f"{self.b}/{path}", REWRITE)
        os.ftruncate(ours, size)
        os.fsync(theirs)
        return ours

    def test_writes_that_cannot_be_merged_are_kept_and_fail_each_sync_and_close(self) -> None:
        os.mkdir(f"{self.a}/d")
        for path, data in ("small", b"B"), ("d/large", os.urandom(3 << 20)), ("linked", b"B"):
            write(f"{self.a}/{path}", b"....")
            if path == "linked":
                os.link(f"{self.a}/{path}", f"{self.a}/link")
            ours = self.rewrite_in_conflict(path, 0)
            os.pwrite(ours, data, 1)
            errors = [errno_of(os.fsync, ours), errno_of(os.pwrite, ours, b"C", 0), errno_of(os.fsync, ours), errno_of(os.close, ours)]

            self.assertEqual((errors, read(f"{self.b}/{path}")), ([errno.EIO] * 4, b"AAA."))
            (kept,) = glob.glob(f"{self.c}/lost+found-*/{path}")
            directory = os.path.relpath(kept, self.c).split("/")[0]
            self.assertTrue(read(kept) == read(f"{self.b}/{directory}/{path}") == b"\0" + data)
            self.assertIn(f"kept in {self.b}/{directory};", self.logs())

            write(f"{self.b}/{path}", b"again")
            self.assertEqual(read(f"{self.c}/{path}"), b"again")
        self.assertEqual(read(f"{self.b}/link"), b"again")

    def test_stores_that_cannot_be_merged_are_kept_and_fail_the_next_commit(self) -> None:
        write(f"{self.a}/f", b"....")
        ours = self.rewrite_in_conflict("f", 2)
        self.addCleanup(errno_of, os.close, ours)
        with mmap.mmap(ours, 2) as mapping:
            mapping[:] = b"BB"
            result = self.cluster[2].cli("commit", self.b, check=None)

        self.assertNotEqual(result.returncode, 0)
        self.assertEqual(self.kept("f"), [b"BB"])
        self.cluster[2].cli("commit", self.b)

    def kept(self, path: str) -> list[bytes]:
        return [read(copy) for copy in glob.glob(f"{self.c}/lost+found-*/{path}")]

    def test_stores_before_and_after_a_stat_finds_the_conflict_are_kept(self) -> None:
        for path, size in ("small", 3), ("large", 3 << 20):
            write(f"{self.a}/{path}", b"....")
            theirs = self.open(f"{self.a}/{path}", os.O_WRONLY)
            scatter(theirs, b"AAA", 0)
            ours = self.open(f"{self.b}/{path}", REWRITE)
            os.ftruncate(ours, size)
            with mmap.mmap(ours, size) as mapping:
                mapping[0:1] = b"B"
                os.fsync(theirs)
                errno_of(os.stat, f"{self.b}/{path}")

                for stored in b"BC", b"BCD":
                    mapping[1:len(stored)] = stored[1:]
                    self.assertEqual(errno_of(mapping.flush), errno.EIO)
                    self.assertTrue(self.kept(path) == [stored.ljust(size, b"\0")])
                    self.assertEqual(read(f"{self.c}/{path}"), b"AAA.")

    def test_stores_do_not_bring_a_deleted_copy_back(self) -> None:
        write(f"{self.a}/f", b"....")
        ours = self.rewrite_in_conflict("f", 2)
        self.addCleanup(errno_of, os.close, ours)
        errno_of(os.fsync, ours)
        (directory,) = glob.glob(f"{self.b}/lost+found-*")
        shutil.rmtree(directory)

        with mmap.mmap(ours, 2) as mapping:
            mapping[:] = b"BB"
            self.assertNotEqual(errno_of(mapping.flush), 0)
        self.assertEqual((os.listdir(self.c), read(f"{self.b}/f")), (["f"], b"AAA."))


class ConflictsWithCacheTime(Conflicts):
    MOUNT_OPTIONS = ("--cache-time", "1s")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
