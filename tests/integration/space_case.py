"""A test case with a cache whose space is limited."""
import os
import random
import shutil
import tempfile
import unittest

import remora
from disks import MIB, REFUSED, Disk
from mounting import FUSE

needs_fuse = unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
needs_disks = unittest.skipIf(REFUSED, REFUSED)


class SpaceTest(unittest.TestCase):
    """A voter with volume v, and a cache."""

    def start(self, sizes, *arguments, disk_mib=None, has_free_space=True):
        """sizes: of the volume's files, by name. On a disk of its own, the cache has a --free-space of 5 %, or none."""
        if disk_mib is not None:
            parent = tempfile.mkdtemp(prefix="remora-disk-")
            self.addCleanup(shutil.rmtree, parent)
            self.disk = Disk(parent, "disk", disk_mib)
            self.addCleanup(self.disk.close)
        cluster = self.enterContext(remora.Cluster(1))
        self.directory, self.voter = cluster.directory, cluster[1]
        self.files = {name: random.Random(name).randbytes(size) for name, size in sizes.items()}
        self.voter.cli("volume", "create", "v")
        self.voter.cli("put", "v", self.tree("source", self.files), "/t")
        self.cache = cluster.add("cache", *arguments)
        if disk_mib is not None:
            self.cache.data = os.path.join(self.disk.path, "data")
            self.cache.free_space = str(disk_mib * MIB // 20) if has_free_space else None
        self.cache.start().wait_cluster()

    def tree(self, name, files):
        top = os.path.join(self.directory, name)
        os.mkdir(top)
        for file_name, data in files.items():
            with open(os.path.join(top, file_name), "wb") as file:
                file.write(data)
        return top

    def assert_same(self, data, expected, what=None):
        self.assertTrue(data == expected, f"wrong bytes: {what}")  # assertEqual would print them

    def assert_committed(self, path, expected):
        self.assert_same(self.voter.cli("cat", "v", path).stdout, expected, path)

    def read_all(self):
        for name, data in self.files.items():
            self.assert_same(self.cache.cli("cat", "v", f"/t/{name}").stdout, data, name)

    def status(self):
        with self.cache.api() as api:
            return api.call("cluster.status")

    def wait_until_within(self, size):
        """The file system adds a little to each file."""
        remora.wait_for(lambda: f"the cache takes {self.cache.taken('contents')} bytes", lambda: self.cache.taken("contents") <= size + MIB)
