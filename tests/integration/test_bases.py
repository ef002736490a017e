"""A base is found by its contents, whatever the trainer's layout, and a file that travels whole is explained."""
import json
import os
import pathlib
import random
import unittest
from releases import PREVIOUS, needs_previous
from typing import Any

import metrics
import remora
from bucket_cluster import BucketCluster
from mounting import FUSE, mounted

MIB = 1 << 20
LINK = ("--upload-limit", "25M")  # 200 Mbit/s
HIGH_BYTES = bytes(byte & 0x81 | 0x3C for byte in range(256))
DEEP = "policy/weights/model/rank"


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Bases(unittest.TestCase):
    def begin(self, *trainer: str, server: tuple[str, ...] = (), cluster: remora.Cluster | None = None, seed: int = 1) -> None:
        self.cluster = self.enterContext(cluster or remora.Cluster(1, arguments=LINK))
        self.cluster[1].cli("volume", "create", "v", *(["--bucket", "s3://bucket/v"] if isinstance(cluster, BucketCluster) else []))
        self.random, self.step = random.Random(seed), 0
        self.ports: dict[remora.Node, int] = {}
        self.trainer, self.server = self.add("trainer", *LINK, *trainer), self.add("server", *server)
        self.top = pathlib.Path(self.enterContext(mounted(self.trainer, "v", "--commit", "manual")))

    def add(self, name: str, *arguments: str, program: str | None = None) -> remora.Node:
        port = remora.free_ports(1)[0]
        node = self.cluster.add(name, "--metrics", f"127.0.0.1:{port}", *arguments)
        node.program, node.environment = program or node.program, self.cluster[1].environment
        node.start().wait_cluster()
        self.ports[node] = port
        return node

    def count(self, node: remora.Node, *names: str) -> int:
        page = metrics.parse(metrics.get(self.ports[node])[1])
        return int(sum(page.get(f"remora_{name}", 0) for name in names))

    def weights(self, size: int) -> bytearray:
        data = bytearray(self.random.randbytes(size // 2 * 2))
        data[1::2] = data[1::2].translate(HIGH_BYTES)
        return data

    def train(self, tensors: list[bytearray]) -> None:
        """Moves 2.5 % of the bf16 weights to a neighbouring value."""
        for tensor in tensors:
            words, draw = memoryview(tensor).cast("H"), self.random.random
            for i in range(len(words) // 40):
                words[int(draw() * len(words))] += i % 2 * 2 - 1

    def name(self) -> str:
        return self.random.randbytes(4).hex()

    def save(self, shards: list[Any], below: str = DEEP) -> dict[str, Any]:
        """Writes a step under temporary names, in a random order, and returns the result of its commit."""
        self.step += 1
        self.files = {}
        temporary = self.top / self.name()
        (temporary / below).mkdir(parents=True)
        for shard in self.random.sample(shards, len(shards)):
            path, written = pathlib.Path(below, self.name()), self.random.choice([self.top, temporary, temporary / below]) / self.name()
            self.files[f"step-{self.step}/{path}"] = data = self.random.randbytes(self.random.randrange(1, 500)) + shard
            written.write_bytes(data)
            written.rename(temporary / path)
        temporary.rename(self.top / f"step-{self.step}")
        return self.commit()

    def commit(self) -> dict[str, Any]:
        return dict(json.loads(self.trainer.cli("commit", str(self.top), "--json").stdout))

    def load(self) -> None:
        self.server.cli("warm", "v", f"/step-{self.step}", "--wait")
        with self.server.api() as api:
            view = api.view("v")
            for path, data in self.files.items():
                self.assertTrue(api.read(view, path) == data, path)

    def send(self, shards: list[Any], below: str = DEEP, layer: str = "contents") -> list[float]:
        """Returns the percentages of a step that the trainer has sent and the server has received."""
        def totals() -> list[int]:
            return [self.count(self.trainer, f"{layer}_sent_bytes_total"), self.count(self.server, f"{layer}_received_bytes_total")]

        before = totals()
        self.result = self.save(shards, below)
        self.load()
        shares = [100 * (now - then) / sum(map(len, shards)) for now, then in zip(totals(), before)]
        print(f"step {self.step}: {shares[0]:.2f} % sent, {shares[1]:.2f} % received")
        return shares

    def expect_steps(self, shards: list[bytearray], steps: int, layer: str = "contents") -> None:
        for _ in range(steps):
            self.train(shards)
            self.assertLessEqual(max(self.send(shards, "/".join(self.name() for _ in range(self.random.randrange(7))), layer)), 2)
            self.assertEqual(self.result["whole_files"], 0)

    def test_other_names_and_depths(self) -> None:
        self.begin()
        shards = [self.weights(size) for size in (1100000, 9 * MIB)]
        self.send(shards)
        self.train(shards)
        self.assertLess(self.send(shards, "other")[1], 8)  # A slow machine may repeat requests.
        self.assertGreater(self.result["saved_bytes"], 9 * MIB)

    @remora.full("several clusters")
    def test_random_layouts(self) -> None:
        first = int(os.environ.get("REMORA_SEED", 1))
        for seed in range(first, first + 3):
            with self.subTest(seed=seed):
                self.begin(seed=seed)
                shards = [self.weights(int(MIB * 24 ** self.random.random())) for _ in range(self.random.randrange(2, 9))]
                self.send(shards)
                self.expect_steps(shards, 2, "transport")
                for node in self.server, self.cluster[1]:
                    node.stop()
                    node.start().wait_cluster()
                self.expect_steps(shards, 1)
                self.doCleanups()

    @remora.full("it writes 800 MiB")
    def test_200_shards(self) -> None:
        self.begin()
        shards = [self.weights(9 * MIB if i % 50 == 0 else 1200000) for i in range(200)]
        self.send(shards)
        self.expect_steps(shards, 2, "transport")

    @remora.full("it writes 250 MiB")
    def test_moved_boundaries_and_reordered_tensors(self) -> None:
        def split(n: int) -> list[bytes]:
            return [b"".join(tensors[len(tensors) * i // n:len(tensors) * (i + 1) // n]) for i in range(n)]

        self.begin()
        tensors = [self.weights(int(8192 * 512 ** self.random.random())) for _ in range(80)]
        self.send(split(4))
        for n, reorders in (5, False), (3, False), (3, True), (5, True):
            self.train(tensors)
            if reorders:
                self.random.shuffle(tensors)
            self.assertLessEqual(max(self.send(split(n))), 10)

    @remora.full("eviction runs in the background")
    def test_caches_for_two_steps_keep_the_base(self) -> None:
        self.begin("--cache-size", "25M", server=("--cache-size", "25M"))
        shards = [self.weights(4 * MIB) for _ in range(3)]
        self.send(shards)
        for _ in range(5):
            for path in self.files:
                (self.top / path).read_bytes()
            self.expect_steps(shards, 1)

    @remora.full("it needs an S3 server")
    def test_the_second_step_with_a_bucket(self) -> None:
        for voters, zone in (1, ()), (3, ("--zone", "far")):
            self.begin(server=zone, cluster=BucketCluster(voters))
            shards = [self.weights(size * MIB) for size in (5, 6, 12)]
            self.send(shards)
            for reason in "receiver_lacks_base", "":
                self.train(shards)
                self.assertLessEqual(self.send(shards)[1], 2)
                self.assertEqual(self.result["whole_reason"], reason)
            remora.wait_for("the bucket has all steps", lambda: sum(self.cluster.objects("v/data/").values()) >= 3 * 23 * MIB)
            self.doCleanups()

    @needs_previous
    def test_the_previous_release_gets_only_what_it_can_decode(self) -> None:
        self.begin()
        self.server = self.add("older", program=PREVIOUS)
        data = self.weights(3 * MIB)
        self.send([data[:3 * MIB // 2], data[3 * MIB // 2:]], "")
        self.train([data])
        self.send([data[MIB // 4:7 * MIB // 4]], "")
        self.assertEqual(self.count(self.server, "differences_failed_total", "bad_pieces_total"), 0)

    def expect_reason(self, result: dict[str, Any], reason: str) -> None:
        self.assertEqual((result["whole_files"], result["whole_reason"]), (1, reason))
        self.assertGreater(self.count(self.trainer, f'differences_whole_bytes_total{{reason="{reason}"}}'), MIB)

    def test_a_file_that_has_changed_all_over_is_explained(self) -> None:
        self.begin()
        for name in "model", "unrelated":
            (self.top / name).write_bytes(self.weights(4 * MIB))
            self.assertEqual(self.commit()["whole_files"], 0)
        (self.top / "model").write_bytes(self.weights(4 * MIB))
        self.expect_reason(self.commit(), "too_different")
        said = self.trainer.cli("put", "v", "-", "/model", "--force", input=bytes(self.weights(4 * MIB))).stderr
        self.assertIn(b"1 file was sent whole, not as differences: too much", said)

    @remora.full("it waits until a committed file can be evicted")
    def test_an_evicted_base_is_explained(self) -> None:
        self.begin("--cache-size", "10M")
        shards = [self.weights(12 * MIB)]
        self.save(shards)
        remora.wait_for("the step is evicted", lambda: self.count(self.trainer, "cache_evicted_bytes_total") >= 12 * MIB)
        self.train(shards)
        self.expect_reason(self.save(shards), "sender_lacks_base")


if __name__ == "__main__":
    unittest.main()
