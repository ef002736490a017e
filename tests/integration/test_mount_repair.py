"""After a damaged copy has been replaced, a mount returns the right bytes, whatever the kernel had cached of that copy."""
# Labels: slow-disk
import mmap
import os
import sys
import unittest

import remora
from damage import MIB, content, holds, put_source, rot, wait_held
from file_calls import read
from mounting import FUSE, mounted

AT = 2 * MIB + 5


def reads_of(node):
    """The number of MiB that the node has read from any descriptor."""
    return int(read(f"/proc/{node.process.pid}/io").split()[1]) // MIB


class Repair(unittest.TestCase):
    def setUp(self):
        cluster = self.cluster = self.enterContext(remora.Cluster(1))
        self.source = put_source(cluster)
        self.data = content(self.source, "whole")
        self.voter, self.cache = cluster[1], cluster.add("cache").start()
        self.cache.cli("wait", "--volume", "v")

    def mount(self, *options):
        return self.enterContext(mounted(self.cache, "v", *options, name="mount" + "".join(options))) + "/t/whole"

    def damage(self, *paths):
        """Leaves damaged bytes in the kernel's cache of each path."""
        self.cache.cli("warm", "v", "--wait")
        wait_held(self.cache, self.source, "whole")
        rot(self.cache, self.data, AT)
        for path in paths:
            with open(path, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                self.assertNotEqual(file.read()[AT], self.data[AT])

    def evict(self):
        """The kernel reports a close after it has returned, and an open file keeps its copy."""
        def is_gone():
            self.cache.cli("evict", "v", check=None)
            return b"incomplete" in self.cache.cli("stat", "v", "t/whole").stdout
        remora.wait_for("the eviction", is_gone)

    def test_every_repair_reaches_every_mount(self):
        paths = [self.mount(*options) for options in ([], ["--read-only"], ["--shared"], ["--follow"])]
        repairs = {"verify": lambda: self.cache.cli("volume", "verify", "v"), "read": lambda: self.cache.cli("cat", "v", "t/whole"),
                   "evict": self.evict, "evict and warm": lambda: (self.evict(), self.cache.cli("warm", "v", "--wait"))}
        for name, repair in repairs.items():
            self.damage(*paths)
            repair()
            self.assertEqual([path for path in paths if read(path) != self.data], [], name)

    def test_an_eviction_is_not_forgotten_in_a_restart(self):
        path = self.mount()
        self.damage(path)
        self.evict()
        self.cache.kill()
        self.cache.start().cli("wait", "--volume", "v")
        with open(path, "rb") as file:
            self.assertTrue(file.read() == self.data == read(path))

            def keeps_pages():
                before = reads_of(self.cache)
                return read(path) and reads_of(self.cache) == before
            remora.wait_for("later opens use the page cache", keeps_pages)

    def test_the_eviction_of_a_part_drops_its_pages(self):
        data = os.urandom(96 * MIB)
        self.voter.cli("put", "v", "-", "/t/whole", "--force", input=data)
        self.cache = self.cluster.add("small", "--cache-size", "64M", "--no-prefetch").start()
        path, start = self.mount(), data[:4096]
        with open(path, "rb", buffering=0) as file:
            file.read(1)
            remora.wait_for("the chunk is written", lambda: rot(self.cache, start, 0))

            def read_damage():
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                return os.pread(file.fileno(), 1, 0) != start[:1]
            remora.wait_for("the damaged byte", read_damage)
        with self.cache.api() as api:
            view = api.view("v")

            def evict_start():
                for offset in range(16 * MIB, len(data), MIB):
                    api.call("fs.read", view=view, path="t/whole", offset=offset, length=MIB // 2)  # Tiny reads are not stored.
                return not holds(self.cache, start[1:])
            remora.wait_for("the eviction", evict_start)
        with open(path, "rb") as file:
            self.assertEqual(file.read(1), start[:1])

    def test_an_open_file_and_its_mapping_are_repaired(self):
        path = self.mount()
        self.damage(path)
        with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
            self.assertNotEqual(mapping[AT], self.data[AT])
            self.cache.cli("volume", "verify", "v")
            remora.wait_for("the right byte", lambda: os.pread(file.fileno(), 1, AT)[0] == self.data[AT])
            self.assertEqual(mapping[AT], self.data[AT])

    def test_the_unchanged_part_of_an_edited_file_is_repaired(self):
        path = self.mount("--commit", "manual")
        self.damage(path)
        with open(path, "r+b") as file:
            file.write(b"edit")
        self.cache.cli("volume", "verify", "v")
        self.assertTrue(read(path) == b"edit" + self.data[4:])

    def test_a_new_open_avoids_the_copy_that_an_old_descriptor_has_by_passthrough(self):
        paths = [self.mount("--read-only"), self.mount()]
        for restarts in False, True:
            self.damage(*paths)
            with open(paths[0], "rb"):
                self.cache.cli("volume", "verify", "v")
                if restarts:
                    self.cache.kill()
                    self.cache.start().cli("wait", "--volume", "v")
                self.assertEqual([path for path in paths if read(path) != self.data], [])


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
