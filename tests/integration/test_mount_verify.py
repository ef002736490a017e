"""A mount with the option verify never returns bytes that have rotted on the node's disk."""
import os
import sys
import unittest

from damage import MIB, content, put_source, rot, wait_held
from file_calls import read
from mounting import FUSE, mounted
from remora import Cluster


class Verifying(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(Cluster(1))
        self.source = put_source(self.cluster)
        self.data = content(self.source, "whole")
        self.top = f"{self.cluster.directory}/top"

    def start_cache(self, *arguments):
        self.cache = self.cluster.add("cache", *arguments).start()
        self.cache.cli("wait", "--volume", "v")

    def damage(self):
        self.cache.cli("cat", "v", "t/whole")
        wait_held(self.cache, self.source, "whole")
        rot(self.cache, self.data, 2 * MIB + 5)

    def assert_repairs(self, top, expected=None):
        self.damage()
        with open(f"{top}/t/whole", "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            self.assertTrue(file.read() == (expected or self.data))

    def test_the_option_outlasts_restarts(self):
        self.start_cache()
        top = self.enterContext(mounted(self.cache, "v", "--read-only", "--verify"))
        self.assert_repairs(top)
        for end in self.cache.kill, self.cache.stop:
            end()
            self.cache.start().cli("wait", "--volume", "v")
            self.assert_repairs(top)
        self.assertIn(b"ro, verify", self.cache.cli("mounts").stdout)

    def test_the_nodes_setting_and_run(self):
        self.start_cache("--mount", f"v:{self.top}:commit=manual:verify")
        self.addCleanup(self.cache.stop)
        self.cache.cli("wait", "--mount", self.top)
        self.damage()
        self.assertTrue(self.cache.cli("run", "-v", f"v:{self.source}:ro:verify", "--", "cat", f"{self.source}/t/whole").stdout == self.data)
        with open(f"{self.top}/t/whole", "r+b") as file:
            file.write(b"edit")
        self.assert_repairs(self.top, b"edit" + self.data[4:])

    def test_a_read_fails_if_no_peer_has_the_data(self):
        node = self.cluster[1]
        wait_held(node, self.source, "whole")
        rot(node, self.data)
        with mounted(node, "v") as top:
            self.assertFalse(read(f"{top}/t/whole") == self.data)
        with mounted(node, "v", "--verify") as top:
            self.assertRaises(OSError, read, f"{top}/t/whole")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
