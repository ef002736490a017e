"""What a billed origin sends for programs that read a part of a data set, or all of it."""
import random
import threading
import unittest

import metrics
import origins
from remora import SLOW, Threads, free_ports, wait_for

IMAGES = [f"{i:04}.jpg" for i in range(1200)]
IMAGE_BYTES = 1000
FIRST_CREDIT = 16  # files
IDLE_S = 5  # after the last miss


class Budget(unittest.TestCase):
    def setUp(self) -> None:
        self.bucket = self.enterContext(origins.MemoryBucket())
        self.port = free_ports(1)[0]
        arguments = ["--metrics", f"127.0.0.1:{self.port}"]
        self.cluster = self.enterContext(origins.OriginCluster(1, arguments, endpoint=self.bucket.url))
        self.api = self.enterContext(self.cluster[1].api())

    def publish(self, names: list[str]) -> None:
        self.bucket.objects = {f"v/{name}": name.encode().ljust(IMAGE_BYTES) for name in names}
        self.cluster.create("v")
        self.view = self.api.view("v", read_only=True)

    def read(self, names: list[str]) -> None:
        for name in names:
            self.assertEqual(self.api.read(self.view, name), self.bucket.objects[f"v/{name}"])

    def metric(self, name: str) -> float:
        return metrics.parse(metrics.get(self.port)[1])[name]

    def fetched(self) -> set[str]:
        return {one.target.rpartition("/")[2] for one in self.bucket.requests if ".jpg" in one.target}

    def count_fetched(self) -> int:
        wait_for("the fetches end", lambda: self.metric('remora_fetches{state="active"}') == 0)
        return len(self.fetched())

    def test_a_sample_brings_few_other_files(self) -> None:
        self.publish(IMAGES)
        self.read(random.Random(1).sample(IMAGES, 30))
        self.assertLessEqual(self.count_fetched(), 3 * 30)

    def test_every_eighth_file_brings_few_of_the_others(self) -> None:
        self.publish(IMAGES)
        self.read(IMAGES[::8])
        self.assertLessEqual(self.count_fetched(), 1.5 * len(IMAGES[::8]) + FIRST_CREDIT)

    def test_four_workers_that_each_read_every_eighth_file_bring_few_of_the_others(self) -> None:
        self.publish(IMAGES)
        share = len(IMAGES) // 4
        workers = [IMAGES[first:first + share:8] for first in range(0, len(IMAGES), share)]
        names = [name for turn in zip(*workers) for name in turn]
        self.read(names)
        self.assertLessEqual(self.count_fetched(), 1.5 * len(names) + FIRST_CREDIT)

    def test_a_long_shuffled_read_brings_the_rest(self) -> None:
        names = IMAGES[:200]
        self.publish(names)
        self.read(random.Random(1).sample(names, 80))

        # The tree's prefetching pauses without a miss, so a slow machine needs a reader that continues.
        def continue_slowly(stop: threading.Event) -> None:
            while not stop.wait(IDLE_S * SLOW):
                self.read(sorted(set(names) - self.fetched())[:1])

        with Threads(continue_slowly):
            wait_for("all files arrive", lambda: self.count_fetched() == len(names))

    def test_unread_data_is_shown_until_it_is_read(self) -> None:
        self.publish(IMAGES[:10])
        self.read(IMAGES[:4])
        wait_for("the rest arrives", lambda: self.metric("remora_prefetch_unread_bytes") == 6 * IMAGE_BYTES)
        self.assertRegex(self.cluster[1].cli("top", "--once").stdout, rb"prefetched (.*), of which \1 was never read")

        self.read(IMAGES[4:10])
        wait_for("the reads are counted", lambda: self.metric("remora_prefetch_unread_bytes") == 0)
        self.assertEqual(self.metric("remora_prefetch_bytes_total"), 6 * IMAGE_BYTES)


if __name__ == "__main__":
    unittest.main()
