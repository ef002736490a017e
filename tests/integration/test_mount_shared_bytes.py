"""Bytes that several shared mounts write into one file are merged, or their loss is reported."""
import ctypes
import errno
import fcntl
import glob
import itertools
import mmap
import os
import signal
import sys
import threading
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from file_calls import lock_range
from mounting import FUSE, KERNEL, mounted
from remora import Cluster, Threads, full, scale, wait_for
from restarts import CRASHING, Service, needs_resend
from shared_mounts import RENAME_EXCHANGE, SharedMounts, at_once, errno_of, libc, read, rename2, scatter, write


class Bytes(SharedMounts):
    VOTERS = 1  # The caches must fetch the versions that they compare.

    def open_all(self, name: str, data: bytes) -> list[int]:
        write(f"{self.a}/{name}", data)
        return [self.open(f"{top}/{name}", os.O_RDWR) for top in self.tops]

    def commit(self) -> list[str]:
        """Commits self.b, and returns the paths with a loss. A child process would close, and thus commit, the open files."""
        with self.cluster[2].api() as api:
            [view] = [mount["view"] for mount in api.call("mount.list")["mounts"] if mount["path"] == self.b]
            return api.call("view.commit", view=view)["lost"]

    def assert_no_loss(self) -> None:
        self.assertNotRegex(self.logs(), rf"(version_lost|write_overlap) volume={self.volume} ")

    def test_overlapping_writes_are_reported_unless_they_agree(self) -> None:
        for offset, (written, is_lost) in itertools.product((0, (3 << 20) - 2), ((b"BB", True), (b"..", True), (b"AB", False))):
            name, start = f"{offset}-{written.hex()}", os.urandom(offset)
            theirs, ours, _ = self.open_all(name, start + b"....")
            os.pwrite(ours, written, offset + 1)
            os.pwrite(theirs, b"AA", offset)
            os.fsync(theirs)
            self.assertEqual(self.commit(), [name] * is_lost)
            self.assertTrue(read(f"{self.c}/{name}") == start + b"A" + written + b".")
            self.assertEqual(f'write_overlap volume={self.volume} path="{name}"' in self.logs(), is_lost)

    def test_mapped_slices_that_share_pages_are_merged(self) -> None:
        """A listing lets the mount see the other version before the kernel writes its pages back."""
        for size, lists in itertools.product((5, 1200001), (False, True)):
            name, slices = f"{size}-{lists}", [os.urandom(size) for _ in self.tops]
            mappings = [self.enterContext(mmap.mmap(fd, 0)) for fd in self.open_all(name, os.urandom(3 * size))]
            for rank, mapping in enumerate(mappings):
                mapping[rank * size:(rank + 1) * size] = slices[rank]
            for top, mapping in zip(self.tops, mappings):
                if lists:
                    os.listdir(top)
                mapping.flush()
            self.assertTrue(read(f"{self.a}/{name}") == b"".join(slices), name)
        self.assert_no_loss()

    def test_stores_into_one_byte_are_reported(self) -> None:
        for name in "unseen", "seen":
            theirs, ours, _ = (self.enterContext(mmap.mmap(fd, 0)) for fd in self.open_all(name, b"..."))
            theirs[:2], ours[1:] = b"AA", b"BB"
            theirs.flush()
            if name == "seen":
                os.listdir(self.b)
            ours.flush()
            self.assertEqual((self.commit(), read(f"{self.c}/{name}")), ([name], b"ABB"))

    def test_mapped_counters_in_one_page_lose_no_increment(self) -> None:
        """Each node has a counter without a lock, and all take turns at three locked bytes, whose values recur."""
        rounds, fds = scale(15, 255), self.open_all("f", bytes(6))

        def count(rank: int) -> None:
            with mmap.mmap(fds[rank], 0) as mapping:
                for i in range(rounds):
                    mapping[3 + rank] += 1
                    lock_range(fds[rank], fcntl.F_WRLCK, (rank + i) % 3, 1, fcntl.F_OFD_SETLKW)
                    mapping[(rank + i) % 3] ^= 1
                    lock_range(fds[rank], fcntl.F_UNLCK, 0, 3)

        at_once(count, range(3))
        self.assertEqual(list(read(f"{self.a}/f")), [1] * 3 + [rounds] * 3)

    def write_beside(self, name: str, change: Callable[[int], object]) -> int:
        """self.b makes the change under a lock on one half of a file, and self.a then commits the other half."""
        theirs, ours, _ = self.open_all(name, b"........")
        lock_range(ours, fcntl.F_WRLCK, 0, 4)
        lock_range(theirs, fcntl.F_WRLCK, 4, 4)
        scatter(theirs, b"AAAA", 4)
        change(ours)
        lock_range(theirs, fcntl.F_UNLCK, 4, 4)
        return ours

    def test_a_commit_of_a_stale_page_keeps_the_locked_range_of_another_node(self) -> None:
        ours = self.write_beside("f", lambda fd: self.enterContext(mmap.mmap(fd, 0)).write(b"BBBB"))
        os.listdir(self.b)
        self.commit()
        self.assertEqual(read(f"{self.c}/f"), b"BBBBAAAA")
        lock_range(ours, fcntl.F_UNLCK, 0, 4)
        self.assert_no_loss()

    def test_no_change_of_a_name_publishes_a_locked_range_that_cannot_be_merged(self) -> None:
        os.mkdir(f"{self.b}/d")
        write(f"{self.b}/other", b"")
        ours = self.write_beside("d/f", lambda fd: os.ftruncate(fd, 3))
        for call, source, target, *flags in ((os.rename, "d/f", "g"), (os.rename, "d", "g"), (os.link, "d/f", "g"),
                                             (rename2, "other", "d/f", RENAME_EXCHANGE)):
            self.assertEqual(errno_of(call, f"{self.b}/{source}", f"{self.b}/{target}", *flags), errno.EIO)
            self.assertEqual(read(f"{self.c}/d/f"), b"....AAAA")
        self.assertEqual(errno_of(lock_range, ours, fcntl.F_UNLCK, 0, 4), errno.EIO)
        wait_for("the kept file", lambda: [read(path) for path in glob.glob(f"{self.c}/lost+found-*/d/f")] == [b"..."])

    @full("it needs many rounds to meet the race")
    def test_renames_during_writes_lose_no_locked_byte(self) -> None:
        """self.b keeps writing, so its file has changed again when the commit before a rename ends."""
        half, counts, rounds = 1 << 17, [0, 0], 100
        fds = self.open_all("0", b"")
        for rank in 0, 1:
            lock_range(fds[rank], fcntl.F_WRLCK, rank * half, half)

        def keep_writing(stop: threading.Event) -> None:
            while not stop.wait(0.001) and counts[1] < half:
                counts[1] += os.pwrite(fds[1], b"x", half + counts[1])

        def commit_thrice() -> None:
            for _ in range(3):
                counts[0] += os.pwrite(fds[0], b"x", counts[0])
                os.fsync(fds[0])

        with Threads(keep_writing):
            for i in range(rounds):
                at_once(lambda call: call(), [commit_thrice, lambda: os.rename(f"{self.b}/{i}", f"{self.b}/{i + 1}")])
        os.fsync(fds[1])
        found = read(f"{self.c}/{rounds}")
        self.assertEqual([found[:half].count(b"x"), found[half:].count(b"x")], counts)


class StalePages(unittest.TestCase):
    """A dirty page of a mapping lacks the bytes of another node."""

    def setUp(self) -> None:
        cluster = self.enterContext(Cluster(1))
        cluster[1].cli("volume", "create", "v")
        self.node = cluster.add("cache")
        self.node.program = CRASHING
        self.service = Service(self.node)
        self.theirs, self.ours = (self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}")) + "/f" for node in cluster.nodes)
        write(self.theirs, b"....")
        self.file = self.enterContext(open(self.ours, "r+b", buffering=0))
        self.mapping = self.enterContext(mmap.mmap(self.file.fileno(), 0))

    def store_beside(self) -> None:
        write(self.theirs, b"A", "r+b")
        os.listdir(os.path.dirname(self.ours))
        self.mapping[3:] = b"B"

    @needs_resend
    def test_the_stores_are_merged_if_the_file_has_not_switched(self) -> None:
        self.store_beside()
        self.service.restart()
        self.mapping.flush()
        self.assertEqual(read(self.theirs), b"A..B")

    def is_page_cached(self) -> bool:
        cached = ctypes.c_ubyte()
        libc.mincore(ctypes.byref(ctypes.c_char.from_buffer(self.mapping)), ctypes.c_size_t(1), ctypes.byref(cached))
        return cached.value & 1 == 1

    @unittest.skipIf(KERNEL >= (6, 16), "this kernel's drops wait for writebacks: sh tests/kernel.sh")
    def test_a_writeback_that_arrives_after_the_drop_is_merged(self) -> None:
        write(f"{self.node.data}-holding", b"")
        self.store_beside()
        libc.sync_file_range(self.file.fileno(), ctypes.c_long(0), ctypes.c_long(0), 2)  # SYNC_FILE_RANGE_WRITE
        wait_for("the writeback", lambda: not os.path.exists(f"{self.node.data}-holding"))
        try:
            os.stat(self.ours)
            wait_for("the drop", lambda: not self.is_page_cached())
            os.mkdir(f"{self.ours}.d")  # The node learns of the drop's end during this commit.
        finally:
            write(f"{self.node.data}-releasing", b"")
        self.mapping.flush()
        self.assertEqual(read(self.theirs), b"A..B")

    @unittest.skipIf(KERNEL >= (6, 16), "this kernel's drops wait for writebacks: sh tests/kernel.sh")
    def test_a_writeback_that_arrives_too_late_to_be_merged_fails(self) -> None:
        write(f"{self.theirs}.busy", b"")
        busy = self.enterContext(open(f"{self.ours}.busy", "r+b", buffering=0))
        write(f"{self.node.data}-holding", b"")
        self.store_beside()
        libc.sync_file_range(self.file.fileno(), ctypes.c_long(0), ctypes.c_long(0), 2)  # SYNC_FILE_RANGE_WRITE
        wait_for("the writeback", lambda: not os.path.exists(f"{self.node.data}-holding"))

        try:
            os.stat(self.ours)
            for size in range(1, 66):  # more switches than a mount keeps
                write(f"{self.theirs}.busy", b"x", "ab")
                self.assertEqual(os.fstat(busy.fileno()).st_size, size)
        finally:
            write(f"{self.node.data}-releasing", b"")
        self.assertEqual((errno_of(self.mapping.flush), read(self.theirs)), (errno.EIO, b"A..."))

        self.mapping[3:] = b"B"
        self.mapping.flush()
        self.assertEqual(read(self.theirs), b"A..B")

    @unittest.skipIf(KERNEL >= (6, 16), "this kernel's drops wait for writebacks: sh tests/kernel.sh")
    def test_a_writeback_that_stays_queued_through_a_crash_fails(self) -> None:
        self.store_beside()
        pid, pool = self.service.pid(), self.enterContext(ThreadPoolExecutor(1))

        # The next node starts only once the kernel has queued the page.
        self.node.process.send_signal(signal.SIGSTOP)
        try:
            write(f"{self.node.data}-dropping", b"")
            pool.submit(errno_of, os.stat, self.ours)
            wait_for("the crash", lambda: b"zombie" in read(f"/proc/{pid}/status") and os.listdir(f"/proc/{pid}/task") == [str(pid)])
            libc.sync_file_range(self.file.fileno(), ctypes.c_long(0), ctypes.c_long(0), 2)  # SYNC_FILE_RANGE_WRITE
            write(f"{self.node.data}-holding", b"")
        finally:
            self.node.process.send_signal(signal.SIGCONT)

        try:
            wait_for("the writeback", lambda: not os.path.exists(f"{self.node.data}-holding"))
            wait_for("the drop", lambda: not self.is_page_cached())
            os.mkdir(f"{self.ours}.d")  # The node learns of the drop's end during this commit.
        finally:
            write(f"{self.node.data}-releasing", b"")
        self.assertEqual((errno_of(self.mapping.flush), read(self.theirs)), (errno.EIO, b"A..."))

        self.mapping[3:] = b"B"
        self.mapping.flush()
        self.assertEqual(read(self.theirs), b"A..B")

    def store_after_restart(self, number: signal.Signals) -> int:
        """The file switches and drops its page long before the restart. The next node's own drop comes after the store."""
        write(self.theirs, b"A", "r+b")
        os.stat(self.ours)
        wait_for("the new page", lambda: self.mapping[:1] == b"A")
        os.mkdir(f"{self.ours}.d")  # The node learns of the drop's end during this commit.

        write(f"{self.node.data}-delaying", b"")
        try:
            self.service.restart(number)
            self.mapping[3:] = b"B"
            return errno_of(self.mapping.flush)
        finally:
            write(f"{self.node.data}-releasing", b"")

    def test_an_old_switch_fails_no_store_after_a_graceful_restart(self) -> None:
        self.assertEqual((self.store_after_restart(signal.SIGTERM), read(self.theirs)), (0, b"A..B"))

    def test_an_old_switch_fails_stores_after_a_crash_only_if_a_writeback_can_be_late(self) -> None:
        expected = (errno.EIO, b"A...") if KERNEL < (6, 16) else (0, b"A..B")
        self.assertEqual((self.store_after_restart(signal.SIGKILL), read(self.theirs)), expected)

    def test_a_store_into_a_new_page_can_restore_the_old_byte(self) -> None:
        write(self.theirs, b"A", "r+b")
        fcntl.flock(self.file, fcntl.LOCK_EX)
        self.mapping[:1] = b"."
        self.mapping.flush()
        self.assertEqual(read(self.theirs), b"....")

    @needs_resend
    def test_the_stores_fail_if_the_file_has_switched(self) -> None:
        self.store_beside()
        write(f"{self.node.data}-dropping", b"")
        os.stat(self.ours)
        wait_for("the crash", self.service.statuses)
        outcome = errno_of(self.mapping.flush), read(self.theirs)
        self.assertIn(outcome, [(errno.EIO, b"A..."), (0, b"A..B")])  # The kernel may write the page back at any time.

        def store_again() -> bool:
            self.mapping[3:] = b"B"
            return errno_of(self.mapping.flush) == 0
        wait_for("the page is dropped", store_again)
        self.assertEqual(read(self.theirs), b"A..B")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
