"""A file that is written through a mount is hashed before its commit, and its content id still matches its bytes."""
import glob
import mmap
import os
import unittest

from file_calls import read, write
from mounting import FUSE, alone
from remora import wait_for

MIB = 1 << 20
SIZE = 32 * MIB


def bytes_read(task):
    with open(f"{task}/io") as file:
        return int(file.readline().split()[1])


def write_and_wait_for_hashers(node, path):
    hashers = [task for task in glob.glob(f"/proc/{node.process.pid}/task/*") if read(f"{task}/comm") == b"hasher\n"]
    with open(path, "wb", buffering=0) as file:
        for _ in range(SIZE // 100_000 + 1):
            file.write(os.urandom(100_000))
    wait_for("the hashers to read the file", lambda: sum(map(bytes_read, hashers)) >= SIZE)


@unittest.skipUnless(FUSE and os.path.exists("/proc/self/io"), "needs FUSE and I/O accounting")
class Hashing(unittest.TestCase):
    def assert_same_content_as_a_put(self, node, top):
        copy = os.path.join(node.directory, "copy")
        write(copy, read(os.path.join(top, "f")))
        node.cli("put", "v", copy, "/copy")
        with node.api() as api:
            view = api.view("v")
            self.assertEqual(*(api.call("fs.stat", view=view, path=path)["content"] for path in ("f", "copy")))

    def test_a_commit_does_not_read_a_sequential_file_again(self):
        with alone() as (node, top):
            write_and_wait_for_hashers(node, os.path.join(top, "f"))
            before = bytes_read(f"/proc/{node.process.pid}")
            node.cli("commit", top)
            self.assertLess(bytes_read(f"/proc/{node.process.pid}") - before, SIZE // 4)
            self.assert_same_content_as_a_put(node, top)

    def test_changes_after_the_hashing_are_committed(self):
        with alone() as (node, top):
            write_and_wait_for_hashers(node, os.path.join(top, "f"))
            with open(os.path.join(top, "f"), "r+b", buffering=0) as file:
                os.pwrite(file.fileno(), b"overwritten", 3 * MIB - 5)
                file.truncate(SIZE - MIB - 1)
                file.truncate(SIZE)
                with mmap.mmap(file.fileno(), 0) as mapped:
                    mapped[10 * MIB : 10 * MIB + 6] = b"mapped"
                    node.cli("commit", top)
            self.assert_same_content_as_a_put(node, top)


if __name__ == "__main__":
    unittest.main()
