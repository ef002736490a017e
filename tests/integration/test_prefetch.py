"""What a cache fetches beyond the bytes that a program reads: the rest of a data set, the next shards, and little else."""
# Labels: gate
import os
import random
import unittest

import metrics
from mounting import FUSE, mounted
from remora import Cluster, free_ports, wait_for

MIB = 1 << 20
IMAGE, CLASSES, PER_CLASS = 70_000, 20, 20  # A commit carries smaller files to the caches by itself.
IMAGES = [f"train/class{i // PER_CLASS}/{i}.jpg" for i in range(CLASSES * PER_CLASS)]
SHARD = 5 * MIB
SHARDS = [f"model/shard{i}" for i in range(7)]
NOTES = ["model/README", "model/config.json", "model/index.json", "model/tokenizer.json", "model/vocabulary"]
WEIGHT = 8 * MIB
WEIGHTS = [*(f"weights/model-{i}.safetensors" for i in range(8, 12)), "weights/pytorch_model.bin"]
TABLE_MIB = 96


def shuffled(paths):
    return random.Random(1).sample(paths, len(paths))


class Prefetching(unittest.TestCase):
    """One voter has the data, and each test reads it on a new cache."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = Cluster(1)
        cls.addClassCleanup(cls.cluster.close)
        voter = cls.cluster.start()[1]
        source = os.path.join(cls.cluster.directory, "source")
        for paths, size in (IMAGES, IMAGE), (NOTES, IMAGE), (SHARDS, SHARD), (WEIGHTS, WEIGHT), (["table"], TABLE_MIB * MIB):
            for path in paths:
                os.makedirs(os.path.dirname(os.path.join(source, path)), exist_ok=True)
                with open(os.path.join(source, path), "wb") as file:
                    file.write(os.urandom(size))
        voter.cli("volume", "create", "v")
        for name in os.listdir(source):
            voter.cli("put", "v", os.path.join(source, name), f"/{name}")
        voter.cli("put", "v", os.path.join(source, "weights"), "/best")  # These shards have two names.
        cls.source = source

    def start_cache(self, *arguments):
        self.port = free_ports(1)[0]
        self.cache = self.cluster.add(f"cache{len(self.cluster.nodes)}", "--metrics", f"127.0.0.1:{self.port}", *arguments).start()
        self.addCleanup(self.cache.stop)
        self.cache.wait_cluster()
        self.api = self.cache.api()
        self.addCleanup(self.api.close)
        self.view = self.api.view("v", read_only=True)
        self.received_before = self.metric("remora_contents_received_bytes_total")

    def metric(self, name):
        return metrics.parse(metrics.get(self.port)[1])[name]

    def expected(self, path, offset=0, n=-1):
        with open(os.path.join(self.source, path), "rb") as file:
            file.seek(offset)
            return file.read(n)

    def read(self, paths):
        for path in paths:
            self.assertTrue(self.api.read(self.view, path) == self.expected(path), path)

    def read_range(self, path, offset, n):
        for at in range(offset, offset + n, MIB):
            self.api.call("fs.read", view=self.view, path=path, offset=at, length=min(MIB, offset + n - at))

    def fetched(self):
        """The bytes of file data that the cache has received, once nothing is on its way."""
        wait_for("the fetches end", lambda: self.metric('remora_fetches{state="active"}') == 0)
        return self.metric("remora_contents_received_bytes_total") - self.received_before

    def is_cached(self, path):
        return self.api.call("fs.stat", view=self.view, path=path)["complete"]

    def count_misses(self, paths, read):
        """Reads the files with pauses in which the prefetching catches up, so that the result does not depend on speeds."""
        misses = 0
        for path in paths:
            if not self.is_cached(path):
                before = self.fetched()
                read([path])
                misses += self.fetched() > before
        return misses

    def test_class_directories_in_random_order_take_few_misses(self):
        self.start_cache()
        messages = self.metric("remora_control_messages_sent_total")
        self.assertLess(self.count_misses(shuffled(IMAGES), self.read), len(IMAGES) // 10)
        self.read(IMAGES)
        self.assertEqual(self.fetched(), len(IMAGES) * IMAGE)  # Each file came once, and nothing outside of the tree came.
        self.assertLess(self.metric("remora_control_messages_sent_total") - messages, len(IMAGES))

    def test_a_reader_that_stops_leaves_most_of_the_data_set_alone(self):
        self.start_cache()
        self.read(IMAGES[:3])
        self.assertEqual(self.fetched(), 3 * IMAGE)
        self.read([IMAGES[i * PER_CLASS] for i in range(1, 4)])
        wait_for("the fourth directory starts the prefetching", lambda: self.fetched() > 6 * IMAGE)
        self.assertLess(self.fetched(), 200 * IMAGE)

    def test_listings_and_stat_fetch_nothing(self):
        self.start_cache()
        self.cache.cli("ls", "-lr", "v")
        self.assertFalse(any(map(self.is_cached, IMAGES)))
        self.assertEqual(self.fetched(), 0)

    def test_a_data_set_that_does_not_fit_is_not_prefetched(self):
        self.start_cache("--cache-size", str(len(IMAGES) * IMAGE // 2))
        self.read(shuffled(IMAGES)[:100])
        self.assertEqual(self.fetched(), 100 * IMAGE)

    def test_a_data_set_that_fits_is_prefetched_although_its_volume_does_not_fit(self):
        self.start_cache("--cache-size", str(len(IMAGES) * IMAGE * 2))
        self.read(shuffled(IMAGES)[:10])
        wait_for("other files arrive", lambda: self.fetched() > 100 * IMAGE)

    def test_prefetching_can_be_switched_off(self):
        self.start_cache("--no-prefetch")
        self.read(shuffled(IMAGES)[:20])
        self.assertEqual(self.fetched(), 20 * IMAGE)

    def test_small_files_do_not_bring_the_shards_beside_them(self):
        self.start_cache()
        self.read(NOTES[:4])
        wait_for("the last small file arrives", lambda: self.is_cached(NOTES[4]))
        self.assertEqual(self.fetched(), len(NOTES) * IMAGE)

    def open_whole(self, path):
        self.api.call("fs.open", view=self.view, path=path)
        os.close(self.api.fds.pop())

    def test_shards_that_are_read_in_order_bring_the_next_ones(self):
        self.start_cache()
        self.open_whole(SHARDS[0])
        self.assertLess(self.fetched(), 1.1 * SHARD)
        self.open_whole(SHARDS[1])
        wait_for("the third shard arrives", lambda: self.is_cached(SHARDS[2]))
        self.assertLess(self.fetched(), 3.1 * SHARD)
        self.open_whole(SHARDS[3])
        wait_for("three more arrive", lambda: all(map(self.is_cached, SHARDS)))

    def test_reads_of_prefetched_shards_move_the_prefetching_on(self):
        self.start_cache()
        for path in SHARDS[:2]:
            self.open_whole(path)
        wait_for("the third shard arrives", lambda: self.is_cached(SHARDS[2]))
        self.read(SHARDS[2:3])
        wait_for("two more arrive", lambda: all(map(self.is_cached, SHARDS[:5])))
        self.assertLess(self.fetched(), 5.1 * SHARD)

    def test_scattered_tensors_bring_the_shards_with_similar_names(self):
        self.start_cache()
        for shard in 2, 0, 3:
            self.read_range(WEIGHTS[shard], 2 * MIB, 3 * MIB)
        wait_for("the model arrives", lambda: all(map(self.is_cached, WEIGHTS[:4])))
        self.assertLess(self.fetched(), 4.1 * WEIGHT)

    def test_every_other_shard_brings_no_further_ones(self):
        self.start_cache()
        for path in SHARDS[:6:2]:
            self.open_whole(path)
        self.assertLess(self.fetched(), 3.1 * SHARD)

    def test_the_footers_of_shards_bring_no_further_shards(self):
        self.start_cache()
        for path in SHARDS[:4]:
            self.read_range(path, SHARD - 100, 100)
        self.assertLess(self.fetched(), 4.1 * MIB)

    def check_column(self, read):
        """Reads as from a Parquet file: the footer, then the first column of three row groups, the last one early."""
        column = 9 * MIB
        read(TABLE_MIB * MIB - 1000, 1000)
        for group in 2, 0, 1:
            read(group * TABLE_MIB // 3 * MIB, column)
        self.assertLess(self.fetched(), 2.2 * 3 * column)

    def test_a_column_brings_little_of_the_rest_of_its_table(self):
        self.start_cache()
        self.check_column(lambda offset, n: self.read_range("table", offset, n))

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_so_does_a_column_that_is_read_through_a_mount(self):
        self.start_cache()
        with mounted(self.cache, "v") as top, open(os.path.join(top, "table"), "rb") as file:
            self.check_column(lambda offset, n: self.assertTrue(os.pread(file.fileno(), n, offset) == self.expected("table", offset, n)))

    def test_a_small_cached_file_comes_as_a_descriptor_and_can_be_linked(self):
        self.start_cache()
        self.assertEqual(self.api.call("fs.open", view=self.view, path=NOTES[0])["size"], IMAGE)
        with open(self.api.fds.pop(), "rb") as file:
            self.assertTrue(file.read() == self.expected(NOTES[0]))
            self.assertRaises(OSError, os.pwrite, file.fileno(), b"x", 0)
        target = os.path.join(self.cluster.directory, "checkout")
        self.cache.cli("checkout", "v:/train/class0", target, "--hardlink")
        self.assertEqual({entry.stat().st_nlink for entry in os.scandir(target)}, {2})

    def test_warm_requests_many_files_with_one_message(self):
        self.start_cache()
        messages = self.metric("remora_control_messages_sent_total")
        self.assertEqual(self.api.call("volume.warm", name="v", paths=["train"])["fetched"], len(IMAGES) * IMAGE)
        self.assertLess(self.metric("remora_control_messages_sent_total") - messages, len(IMAGES) // 2)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_reads_through_a_mount_prefetch_too(self):
        self.start_cache()
        with mounted(self.cache, "v") as top:
            def read(paths):
                for path in paths:
                    with open(os.path.join(top, path), "rb") as file:
                        self.assertTrue(file.read() == self.expected(path), path)
            self.assertLess(self.count_misses(shuffled(IMAGES), read), len(IMAGES) // 10)


if __name__ == "__main__":
    unittest.main()
