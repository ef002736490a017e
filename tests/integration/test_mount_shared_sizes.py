"""The kernel's size of a file that is open in one shared mount, while another node changes that size."""
import errno
import fcntl
import os
import sys
import tempfile
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

from mounting import FUSE
from remora import scale
from shared_mounts import SharedMounts, UnderRun, at_once, errno_of, libc, read, write

NOBODY = 65534
SIZES = (5000, 5001, 300_000, 4096, 7, 0, 12)  # within a page, across pages, and to nothing


def send(fd: int) -> bytes:
    """What sendfile(2) copies. Unlike read(2), it never asks for the size."""
    with tempfile.TemporaryFile() as copy:
        while os.sendfile(copy.fileno(), fd, os.fstat(copy.fileno()).st_size, 1 << 20) > 0:
            pass
        copy.seek(0)
        return copy.read()


class Sizes(SharedMounts):
    """self.a changes the size, and self.b has the file open."""

    VOTERS = 1

    def setUp(self) -> None:
        super().setUp()
        self.theirs, self.ours = f"{self.a}/d/f", f"{self.b}/d/f"
        os.mkdir(f"{self.a}/d")
        write(self.theirs, b"first")
        self.held = self.open(self.ours, os.O_RDWR | os.O_APPEND)

    def by_lock(self) -> int:
        fcntl.flock(self.held, fcntl.LOCK_EX)
        fcntl.flock(self.held, fcntl.LOCK_UN)
        return self.held

    def by_record_lock(self) -> int:
        fcntl.lockf(self.held, fcntl.LOCK_SH, 1)
        fcntl.lockf(self.held, fcntl.LOCK_UN, 1)
        return self.held

    def by_open(self) -> int:
        return self.open(self.ours, os.O_RDWR | os.O_APPEND)

    def by_fstat(self) -> int:
        os.fstat(self.held)
        return self.held

    def ways(self) -> list[Callable[[], int]]:
        return [self.by_lock, self.by_record_lock, self.by_open, self.by_fstat]

    def test_sendfile_copies_the_whole_file(self) -> None:
        for way in self.ways():
            for size in SIZES:
                with self.subTest(way=way.__name__, size=size):
                    write(self.theirs, data := os.urandom(size))
                    self.assertTrue(send(way()) == data)

    def test_the_offset_after_an_append_is_the_end_of_the_file(self) -> None:
        for way in self.ways():
            for size in SIZES:
                with self.subTest(way=way.__name__, size=size):
                    write(self.theirs, bytes(size))
                    fd = way()
                    os.write(fd, b"+")
                    os.fsync(fd)
                    self.assertEqual(os.lseek(fd, 0, os.SEEK_CUR), size + 1)

    def test_a_lock_shows_the_size_after_a_merge(self) -> None:
        os.write(self.held, b" ours")
        write(self.theirs, b" theirs", "ab")
        os.fsync(self.held)
        os.write(self.held, b" more")
        self.assertEqual(send(self.by_lock()), b"first theirs ours more")

    def test_an_open_obeys_a_mode_that_has_changed_with_the_size(self) -> None:
        def open_as_nobody() -> int:
            libc.setfsuid(NOBODY)
            try:
                return errno_of(lambda: os.close(os.open("f", os.O_RDONLY, dir_fd=directory)))
            finally:
                libc.setfsuid(0)

        directory = self.open(f"{self.b}/d", os.O_RDONLY)
        for mode, expected in [(0o600, errno.EACCES), (0o644, 0)] * 3:
            write(self.theirs, b"+", "ab")
            os.chmod(self.theirs, mode)
            self.assertEqual(open_as_nobody(), expected)

    def test_concurrent_readers_never_get_the_padding_of_the_last_page(self) -> None:
        def follow(_: int) -> None:
            while not writer.done():
                os.fstat(self.held)
                self.assertNotIn(0, os.pread(self.held, 4096, 0))

        with ThreadPoolExecutor(1) as pool:
            writer = pool.submit(lambda: [write(self.theirs, b"x", "ab") for _ in range(scale(40, 2000))])
            at_once(follow, range(3))
            writer.result()
        self.assertEqual(send(self.by_lock()), read(self.theirs))


class SizesWithCacheTime(Sizes):
    MOUNT_OPTIONS = ("--cache-time", "1h")

    def ways(self) -> list[Callable[[], int]]:
        """fstat may be as old as the cache time."""
        return [self.by_lock, self.by_record_lock, self.by_open]


class SizesUnderRun(UnderRun):
    def test_the_offset_after_an_append_under_a_lock_is_the_end_of_the_file(self) -> None:
        offsets = self.run_program("""
            import fcntl, os, subprocess
            fd = os.open("ours/f", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
            os.fsync(fd)
            for size in 5000, 4096, 7, 0:
                subprocess.check_call(["truncate", "-s", str(size), "theirs/f"])
                fcntl.flock(fd, fcntl.LOCK_EX)
                os.write(fd, b"+")
                fcntl.flock(fd, fcntl.LOCK_UN)
                print(os.lseek(fd, 0, os.SEEK_CUR))""")
        self.assertEqual(offsets, [b"5001", b"4097", b"8", b"1"])


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
