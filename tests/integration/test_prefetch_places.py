"""Prefetching brings the neighbours that a program sees: those in its view, beside the name that it reads."""
import os
import pathlib
import unittest

import metrics
from mounting import FUSE, mounted
from remora import Cluster, free_ports, wait_for

IMAGE, SHARD = 70_000, 5 << 20  # A commit carries smaller files to the caches by itself.
IMAGES = [f"{i}.jpg" for i in range(6)]
SHARDS = [f"shard-{i}" for i in range(3)]


class Places(unittest.TestCase):
    """Two versions of a directory share the files that are read, and differ in those that follow."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.voter = cls.cluster[1]
        cls.port = free_ports(1)[0]
        cls.cache = cls.cluster.add("cache", "--metrics", f"127.0.0.1:{cls.port}").start()
        cls.cache.wait_cluster()
        cls.api = cls.enterClassContext(cls.cache.api())

    def setUp(self):
        self.volume = self.id().rpartition(".")[2].replace("_", "-")[:40].strip("-")
        self.voter.cli("volume", "create", self.volume)
        self.source = pathlib.Path(self.cluster.directory, self.volume)
        self.source.mkdir()
        self.renew(IMAGES, IMAGE)
        self.renew(SHARDS, SHARD)
        self.received_before = self.metric("remora_contents_received_bytes_total")

    def renew(self, names, size):
        for name in names:
            (self.source / name).write_bytes(os.urandom(size))

    def publish(self, directory):
        """Puts the source there, and then changes the files of the source that follow those that are read."""
        self.voter.cli("put", self.volume, str(self.source), directory)
        self.renew(IMAGES[4:], IMAGE)
        self.renew(SHARDS[2:], SHARD)

    def metric(self, name):
        return metrics.parse(metrics.get(self.port)[1])[name]

    def check(self, read, view, directory):
        for name in IMAGES[:4] + SHARDS[:2]:
            read(f"{directory}/{name}")

        for name in IMAGES[4:] + SHARDS[2:]:
            wait_for(f"{name} arrives", lambda name=name: self.api.call("fs.stat", view=view, path=f"{directory}/{name}")["complete"])
        wait_for("the fetches end", lambda: self.metric('remora_fetches{state="active"}') == 0)
        received = self.metric("remora_contents_received_bytes_total") - self.received_before
        self.assertLess(received, len(IMAGES) * IMAGE + len(SHARDS) * SHARD + IMAGE)

    def check_api(self, view, directory):
        self.check(lambda path: self.api.read(view, path), view, directory)

    def test_a_view_that_has_not_reloaded(self):
        self.publish("/d")
        old = self.api.view(self.volume, read_only=True)
        self.voter.cli("rm", "-r", self.volume, "/d")
        self.publish("/d")
        self.api.view(self.volume, read_only=True)  # The cache now knows the newer state.
        self.check_api(old, "d")

    def test_the_second_name_of_equal_files(self):
        self.publish("/a")
        self.publish("/b")
        self.check_api(self.api.view(self.volume, read_only=True), "b")

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_a_tag_in_a_mount(self):
        self.publish("/d")
        self.voter.cli("tag", self.volume, "stable")
        self.voter.cli("rm", "-r", self.volume, "/d")
        self.publish("/d")
        self.api.view(self.volume, read_only=True)
        tag = self.api.view(f"{self.volume}@stable", read_only=True)
        with mounted(self.cache, f"{self.volume}@stable") as top:
            self.check(lambda path: pathlib.Path(top, "@current", path).read_bytes(), tag, "d")


if __name__ == "__main__":
    unittest.main()
