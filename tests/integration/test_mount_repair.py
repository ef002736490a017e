"""After a damaged copy has been replaced, a mount returns the right bytes, whatever the kernel had cached of that copy."""
import mmap
import os
import sys
import unittest

import remora
from damage import MIB, content, put_source, rot, wait_held
from test_mount import FUSE, mounted
from test_mount_writing import read

AT = 2 * MIB + 5


class Repair(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(remora.Cluster(1))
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
