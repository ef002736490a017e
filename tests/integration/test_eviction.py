"""A cache evicts by use: it keeps a hot set through scans and restarts, and a fixed subset through epochs. Files that it has handed out
stay intact. tests/bench/cache.py runs the same workloads at larger sizes."""
# Labels: gate
import json
import os
import unittest

import remora
from cache_workloads import MIB, Reader, epochs, file_data, hot_set, put_files
from mounting import FUSE

SIZE = 32 * MIB


class Eviction(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(remora.Cluster(1))
        cls.cluster[1].cli("volume", "create", "v")
        cls.hot = put_files(cls.cluster, "hot", 12 * MIB, 2 * MIB)
        cls.scans = [put_files(cls.cluster, f"scan{i}", 40 * MIB, 2 * MIB) for i in range(2)]
        cls.small = put_files(cls.cluster, "small", 2 * SIZE, MIB // 4)

    def reader(self, way="read", size=SIZE, arguments=()):
        reader = Reader(self.cluster, size, way, arguments)
        self.addCleanup(reader.stop)
        return reader

    def test_a_hot_set_survives_scans_larger_than_the_cache(self):
        for way in ["read", "descriptor"] + ["mount"] * bool(FUSE):
            with self.subTest(way):
                self.assertLessEqual(hot_set(self.reader(way), self.hot, self.scans), 2)

    @remora.full("many epochs")
    def test_epochs_keep_a_subset_until_the_data_set_changes(self):
        reader = self.reader(size=2 * SIZE)
        files = self.small | self.scans[0] | dict(list(self.scans[1].items())[:12])
        self.assertEqual(sum(files.values()), 4 * SIZE)
        self.assertLessEqual(max(epochs(reader, files, 3)[1:]), 60)
        self.assertLessEqual(epochs(reader, self.hot, 3)[2], 5)

    def test_a_hot_set_survives_a_restart_and_a_scan(self):
        reader = self.reader()
        hot_set(reader, self.hot, self.scans[:1])
        reader.stop()
        reader.start()
        reader.read_all(self.scans[1])
        self.assertLessEqual(reader.read_all(self.hot), 2)

    def test_warmed_files_survive_a_scan(self):
        reader = self.reader()
        reader.node.cli("warm", "v", "/hot", "--wait")
        reader.read_all(self.scans[0])
        self.assertLessEqual(reader.read_all(self.hot), 2)

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_opens_that_the_page_cache_serves_are_uses(self):
        # The other cases have left a trace of this program, whose scans would fill the cache before the second round of opens.
        reader = self.reader(arguments=["--no-prefetch"])
        place = os.path.join(self.cluster.directory, "writable")  # A writable mount has no passthrough.
        reader.node.cli("mount", "v", place)
        for path in [*self.hot, *self.hot]:
            with open(f"{place}/{path}", "rb") as file:
                file.read()
            reader.wait_for_disk()
        reader.node.cli("umount", place)
        reader.read_all(self.scans[0])
        self.assertLessEqual(reader.read_all(self.hot), 2)

    def commit_checkpoint(self, reader, size):
        """Writes a file through a draft, as a mount does, and waits until the cache is within its size again."""
        path = f"checkpoint-{reader.node.name}"
        data = file_data(path, size)
        for at in range(0, size, MIB):
            reader.api.call("fs.write", view=reader.view, path=path, offset=at, data=data[at : at + MIB], create=True)
        reader.api.commit(reader.view)
        remora.wait_for(reader.node.tail, lambda: reader.metric("contents_bytes") <= SIZE)

    def test_a_hot_set_survives_the_commit_of_a_checkpoint(self):
        for size in 24 * MIB, 40 * MIB:
            with self.subTest(size):
                reader = self.reader()
                epochs(reader, self.hot, 3)
                self.commit_checkpoint(reader, size)
                self.assertLessEqual(reader.read_all(self.hot), 2)

    def test_a_checkpoint_that_cannot_stay_displaces_nothing(self):
        reader = self.reader()
        reader.read_all(self.hot)  # They are used once, and older than the checkpoint.
        self.commit_checkpoint(reader, SIZE)
        self.assertLessEqual(reader.read_all(self.hot), 2)

    def test_files_that_were_handed_out_stay_intact(self):
        """The mounted file uses passthrough if the kernel and the node's privileges allow it."""
        reader = self.reader("mount" if FUSE else "read")
        links = os.path.join(self.cluster.directory, "links")
        reader.node.cli("checkout", "v:hot", links, "--hardlink")
        paths = list(self.hot)
        self.assertEqual(os.stat(f"{links}/f00000").st_nlink, 2)
        with reader.open(paths[0]) as descriptor, open(f"{reader.place}/{paths[1]}" if FUSE else f"{links}/f00001", "rb") as mounted:
            for scan in self.scans:
                epochs(reader, dict(list(scan.items())[:15]), 3)  # They displace even reused data.
            self.assertEqual(os.fstat(descriptor.fileno()).st_nlink, 1, "the node has not evicted the file")
            self.assertEqual(descriptor.read(), file_data(paths[0], 2 * MIB))
            self.assertEqual(mounted.read(), file_data(paths[1], 2 * MIB))
        for path in paths:
            with open(f"{links}/{os.path.basename(path)}", "rb") as file:
                self.assertEqual(file.read(), file_data(path, 2 * MIB))

    def test_hits_misses_and_evictions_are_counted(self):
        reader = self.reader()
        path = next(iter(self.small))
        for _ in range(3):
            reader.read(path)
        reader.open(next(iter(self.hot))).close()
        expected = {"hits": 2, "hit_bytes": MIB // 2, "misses": 2, "miss_bytes": MIB // 4 + 2 * MIB, "evictions": 0, "evicted_bytes": 0}
        self.assertEqual(json.loads(reader.node.cli("cluster", "status", "--json").stdout)["cache"], expected)
        self.assertRegex(reader.node.cli("cluster", "status").stdout.decode(), r"cache: hits 2 \(512.*\), misses 2 \(2\..*\), evictions 0")
        self.assertEqual({key: reader.metric(f"cache_{key}_total") for key in expected}, expected)
        reader.read_all(self.scans[0])
        self.assertGreater(reader.metric("cache_evictions_total"), 0)
        self.assertGreaterEqual(reader.metric("cache_evicted_bytes_total"), sum(self.scans[0].values()) - SIZE)


if __name__ == "__main__":
    unittest.main()
