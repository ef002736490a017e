"""Writes of write-only descriptors bypass the mount's page cache, and stay coherent with readers and mappings."""
import concurrent.futures
import contextlib
import mmap
import os
import signal
import struct
import subprocess
import unittest

from file_calls import read, write
from mounting import FUSE, KERNEL, mounted
from remora import Alone, Threads, scratch
from restarts import ServiceTest

MIB = 1 << 20
FAULTY = os.environ.get("REMORA_FAULTY")
STALLS_AFTER, STALLS_BEFORE = 1234, 1235  # sizes of writes (faulty.c)


def cached_bytes(path):
    return int(subprocess.check_output(["fincore", "--bytes", "--noheadings", "--output", "RES", path]))


@unittest.skipUnless(FUSE, "needs FUSE")
@unittest.skipIf(KERNEL < (6, 16), "older kernels keep the page cache")
class Direct(ServiceTest):
    def map(self, name):
        return self.enterContext(mmap.mmap(self.open(name).fileno(), 0))

    def test_new_and_replaced_files_are_not_cached_in_the_mount(self):
        self.begin()
        for _ in range(2):
            data = os.urandom(3 * MIB + 5)
            write(f"{self.top}/f", data)
            self.assertEqual(cached_bytes(f"{self.top}/f"), 0)
            self.assertTrue(read(f"{self.top}/f") == data)

    def test_readers_see_each_write_across_commits_and_restarts(self):
        self.begin()
        writer, data = self.open("f", "wb"), bytearray(os.urandom(2 * MIB + 5))
        writer.write(data)
        reader, mapping = self.open("f", "rb"), self.map("f")
        for event in lambda: None, lambda: self.node.cli("commit", self.top), lambda: self.service.restart(signal.SIGKILL):
            event()
            for at, n in (4090, 10), (len(data), 7), (1, MIB + 9):
                mapping[at - 1 if at < MIB else 0] = data[at - 1 if at < MIB else 0] = n % 256
                data[at:at + n] = os.urandom(n)
                os.pwrite(writer.fileno(), data[at:at + n], at)
                self.assertTrue(os.pread(reader.fileno(), 3 * MIB, 0) == data and mapping[:] == data[:len(mapping)])
        self.node.cli("commit", self.top)
        self.assertTrue(self.node.cli("cat", "v", "f").stdout == data)

    @contextlib.contextmanager
    def stalled_write(self, size, offset):
        """The file f has 1 MiB of zeros, and the write is in progress during the block."""
        if not FAULTY:
            self.skipTest("needs REMORA_FAULTY")
        os.mkfifo(fifo := f"{self.enterContext(scratch())}/stall")
        self.begin("--commit", "manual", program=FAULTY, REMORA_STALL=fifo)
        writer = self.open("f", "wb")
        writer.write(bytes(MIB))
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            written = pool.submit(os.pwrite, writer.fileno(), b"w" * size, offset)
            with open(fifo, "wb"):
                yield
            self.assertEqual(written.result(), size)

    def test_a_page_that_is_dirtied_during_a_write_does_not_undo_it(self):
        with self.stalled_write(STALLS_BEFORE, 1):
            mapping = self.map("f")
            mapping[0:1] = b"m"
        self.node.cli("commit", self.top)
        for found in mapping, self.node.cli("cat", "v", "f").stdout:
            self.assertEqual(found[:STALLS_BEFORE + 2], b"m" + b"w" * STALLS_BEFORE + b"\0")

    def test_the_kernel_takes_the_new_size_only_from_the_write(self):
        with self.stalled_write(STALLS_AFTER, MIB):
            reader = self.open("f", "rb")
            self.assertEqual(os.pread(reader.fileno(), MIB, MIB), b"")
        self.assertEqual(os.pread(reader.fileno(), MIB, MIB), b"w" * STALLS_AFTER)

    def test_a_busy_mapping_of_the_same_page_loses_no_write(self):
        self.begin("--commit", "manual")
        writer = self.open("f", "wb")
        writer.write(bytes(4096))
        mapping, zero = self.map("f"), self.open("/dev/zero", "rb")

        def dirty(stop):
            while not stop.is_set():
                zero.readinto(memoryview(mapping)[4000:])  # It releases the GIL.

        with Threads(dirty):
            for at in range(300):
                os.pwrite(writer.fileno(), b"x", at)
        self.assertEqual(mapping[:300], b"x" * 300)

    def test_readers_at_the_end_of_a_growing_file_never_see_zeros(self):
        self.begin("--commit", "manual")
        writer = self.open("f", "wb")

        def follow(stop):
            with open(writer.name, "rb", buffering=0) as file:
                while not stop.is_set():
                    self.assertNotIn(0, file.read(MIB))

        with Threads(follow, follow, follow):
            for _ in range(300):
                writer.write(b"x" * 1500)
        self.assertTrue(read(writer.name) == b"x" * 1500 * 300)

    def test_a_synchronous_write_syncs_the_file(self):
        self.begin("--commit", "manual")
        writer, drafts = self.open("f", "wb"), f"{self.node.data}/contents/draft"
        writer.write(b"small")  # A small draft gets a file of its own when it is synced.
        self.assertEqual(os.pwritev(writer.fileno(), [b" and synced"], 5, os.RWF_DSYNC), 11)
        self.assertIn(b"small and synced", [read(entry) for entry in os.scandir(drafts) if entry.is_file()])

    @unittest.skipUnless(os.geteuid() == 0, "needs root")
    def test_a_write_removes_file_capabilities(self):
        self.begin()
        writer = self.open("f", "wb")
        os.setxattr(writer.name, "user.kept", b"")
        os.setxattr(writer.name, "security.capability", struct.pack("<5I", 0x02000000, 1 << 10, 0, 0, 0))
        writer.write(b"x")
        self.assertEqual(os.listxattr(writer.name), ["user.kept"])


@unittest.skipUnless(FUSE, "needs FUSE")
class OlderKernel(unittest.TestCase):
    def test_writes_use_the_page_cache(self):
        with Alone() as node:
            node.stop()
            node.start(prefix=("setarch", "--uname-2.6")).wait_cluster()
            node.cli("volume", "create", "old")
            with mounted(node, "old", "--commit", "manual") as top, open(f"{top}/f", "wb") as file:
                file.write(bytes(3 * MIB))
                self.assertGreater(cached_bytes(f"{top}/f"), 0)


if __name__ == "__main__":
    unittest.main()
