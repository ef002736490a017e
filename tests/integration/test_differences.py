"""Changed weights travel as differences between real nodes, and every server gets the right bytes."""
import contextlib
import concurrent.futures
import json
import pathlib
import random
import unittest

import damage
import guides
import metrics
import remora
from bucket_cluster import BucketCluster
from mounting import FUSE, mounted
from releases import PREVIOUS, needs_previous

MIB = 1 << 20
CHUNKS = 4
SIZE = CHUNKS * MIB
SMALL = SIZE // 50
GUIDE = "guides/weights.md"


class Differences(unittest.TestCase):
    def begin(self, *arguments: str, cluster: remora.Cluster | None = None) -> None:
        self.arguments = arguments
        self.cluster = self.enterContext(cluster or remora.Cluster(1, arguments=arguments))
        self.cluster[1].cli("volume", "create", "policy", *(["--bucket", "s3://bucket/policy"] if cluster else []))
        self.random = random.Random(1)
        self.weights = bytearray(self.random.randbytes(SIZE))
        self.ports: dict[remora.Node, int] = {}
        self.step = 0
        self.trainer = self.add("trainer")

    def add(self, name: str, *arguments: str, program: str | None = None) -> remora.Node:
        port = remora.free_ports(1)[0]
        node = self.cluster.add(name, "--metrics", f"127.0.0.1:{port}", *self.arguments, *arguments)
        node.program, node.environment = program or node.program, self.cluster[1].environment
        node.start().wait_cluster()
        self.ports[node] = port
        return node

    def count(self, node: remora.Node, name: str) -> int:
        return int(metrics.parse(metrics.get(self.ports[node])[1])[f"remora_{name}_total"])

    def train(self) -> bytes:
        for _ in range(len(self.weights) // 500):
            self.weights[2 * self.random.randrange(len(self.weights) // 2)] ^= 1
        return bytes(self.weights)

    def publish(self) -> int:
        """Returns the bytes that the commit has saved."""
        self.step += 1
        result = self.trainer.cli("put", "policy", "-", f"/step-{self.step}/model", "--json", input=self.train())
        return int(json.loads(result.stdout)["saved_bytes"])

    def load(self, server: remora.Node) -> int:
        """Returns the bytes that the server has received."""
        before = self.count(server, "contents_received_bytes")
        server.cli("warm", "policy", f"/step-{self.step}")
        self.assertTrue(server.cli("cat", "policy", f"/step-{self.step}/model").stdout == self.weights)
        server.cli("warm", "policy", f"/step-{self.step}", "--wait")  # The next step needs a stored base.
        return self.count(server, "contents_received_bytes") - before

    def expect_differences(self, *servers: remora.Node) -> None:
        self.publish()
        for server in servers:
            self.load(server)
        self.assertGreater(self.publish(), SIZE - SMALL)
        for server in servers:
            self.assertLess(self.load(server), SMALL)

    def test_current_late_and_new_servers(self) -> None:
        self.begin()
        current, late = self.add("current"), self.add("late", "--zone", "far")
        self.expect_differences(current, late)
        self.assertEqual(self.count(current, "differences_encoded"), 0)
        self.assertGreaterEqual(self.count(self.trainer, "differences_encoded"), CHUNKS)
        self.assertGreater(self.count(self.trainer, "differences_sent_saved_bytes"), SIZE - SMALL)
        remora.wait_for("the overview shows the saving", lambda: any(
            node["name"] == "late" and node["saved_bytes"] > SIZE - SMALL
            for node in json.loads(current.cli("cluster", "transfers", "--json").stdout)["nodes"]))
        self.weights[:0] = b"8 bytes."
        for _ in range(11):
            self.publish()
        self.assertLess(self.load(late), 2 * SMALL)
        self.assertGreater(self.load(self.add("new")), SIZE // 2)

    def test_a_damaged_base_on_a_plain_channel(self) -> None:
        self.begin("--data-plain")
        server = self.add("server")
        self.expect_differences(server)
        damage.rot(server, bytes(self.weights))
        self.publish()
        self.assertGreaterEqual(self.load(server), MIB)
        self.assertGreater(self.count(server, "differences_failed"), 0)
        self.assertEqual(self.count(server, "bad_pieces"), 0)
        self.publish()
        self.assertLess(self.load(server), SMALL)

    @remora.full("it waits for a slow link")
    def test_the_base_is_evicted_during_the_transfer(self) -> None:
        self.begin()
        self.weights = bytearray(self.random.randbytes(32 * MIB))
        server = self.add("server", "--download-limit", "2M")
        self.publish()
        self.load(server)
        for _ in range(40):
            self.train()
        self.publish()
        with remora.Threads(lambda _: self.load(server)):
            remora.wait_for("a difference has arrived", lambda: self.count(server, "differences_received_saved_bytes"))
            server.cli("evict", "policy", "/step-1")

    @remora.full("one more cluster")
    def test_a_cache_group(self) -> None:
        self.begin()
        servers = [self.add(f"server{i}", "--cache-group", "g") for i in range(3)]
        self.expect_differences(*servers)

    @remora.full("it needs an S3 server")
    def test_a_volume_with_a_bucket(self) -> None:
        self.begin(cluster=BucketCluster(1))
        self.weights = bytearray(self.random.randbytes(24 * MIB))
        server = self.add("server", "--zone", "far")
        for _ in range(3):
            self.publish()
            self.load(server)
        self.assertGreater(self.publish(), 23 * MIB)
        remora.wait_for("the bucket has all steps", lambda: sum(self.cluster.objects("policy/data/").values()) >= 4 * 24 * MIB)
        self.assertLess(self.load(server), MIB)

    @needs_previous
    def test_both_releases_fetch_many_shards_together(self) -> None:
        self.begin("--upload-limit", "40M")
        servers = [self.add(f"server{i}", program=PREVIOUS if i % 2 else None) for i in range(4)]
        shards = {f"/model/shard-{i}": self.random.randbytes(12 * MIB) for i in range(5)}
        for path, data in shards.items():
            self.trainer.cli("put", "policy", "-", path, input=data)
        with concurrent.futures.ThreadPoolExecutor(len(servers)) as pool:
            self.assertTrue(all(pool.map(lambda server: all(server.cli("cat", "policy", path).stdout == data for path, data in shards.items()), servers)))

    @unittest.skipUnless(FUSE, "needs /dev/fuse")
    def test_the_guide(self) -> None:
        def shows(data: bytes) -> bool:
            with contextlib.suppress(FileNotFoundError):
                return (served / "latest/model").read_bytes() == data
            return False

        self.begin()
        server = self.add("server")
        written, served = pathlib.Path(self.cluster.directory, "out"), pathlib.Path(self.cluster.directory, "served")
        guides.run(self.trainer, *guides.commands(GUIDE, "The trainer", {"/mnt/policy": str(written)}))
        guides.run(server, *guides.commands(GUIDE, "The servers", {"/mnt/policy": str(served)}))
        for step in (9, 10):
            before, data = self.count(server, "contents_received_bytes"), self.train()
            (written / f"step-{step}").mkdir()
            (written / f"step-{step}/.tmp").write_bytes(data)
            (written / f"step-{step}/.tmp").rename(written / f"step-{step}/model")
            said = guides.run(self.trainer, *guides.commands(GUIDE, "Publishing a step", {"/mnt/policy": str(written), "step-10": f"step-{step}"}))
            remora.wait_for("the server has switched", lambda: shows(data))
        self.assertIn("differences saved", said)
        self.assertLess(self.count(server, "contents_received_bytes") - before, SMALL)

    @unittest.skipUnless(FUSE, "needs /dev/fuse")
    def test_the_base_is_only_in_the_tag_that_a_mount_shows(self) -> None:
        self.begin()
        server = self.add("server")
        self.publish()
        self.trainer.cli("tag", "policy", "live")
        with mounted(server, "policy@live", "--follow=warm") as top:
            model = pathlib.Path(top, "step-1/model")
            model.read_bytes()
            with self.trainer.api() as api:
                view = api.view("policy")
                for i in range(70):  # more versions than a search reads
                    api.write(view, "step-1/model", b"%d" % i, overwrite=True)
                    api.commit(view)
            self.trainer.cli("put", "policy", "-", "/step-1/model", "--force", input=self.train())
            self.trainer.cli("tag", "policy", "live", "--force", "--wait")
            remora.wait_for("the server has switched", lambda: model.read_bytes() == self.weights)
        self.assertGreater(self.count(server, "differences_received_saved_bytes"), SIZE - SMALL)


if __name__ == "__main__":
    unittest.main()
