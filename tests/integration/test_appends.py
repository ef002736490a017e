"""An append costs about what was appended, in the bucket, on the voters and between nodes."""
import json
import os
import pathlib
import statistics
import unittest

import buckets
import extract_bucket
import metrics
import remora
from bucket_cluster import BucketCluster
from mounting import FUSE

MIB = 1 << 20
STEP, APPENDS = 1000, 12
# The voters upload the first two from their backlog, and the writer uploads the last one.
SIZES = {"small": 100_000, "medium": MIB + 500_000, "large": 2 * MIB + 500_000}


class Appends(unittest.TestCase):
    def begin(self, *options: str, voters: int = 1) -> None:
        self.at = pathlib.Path(self.enterContext(remora.scratch()))
        self.key = self.at / "key"
        remora.run("keygen", "--encryption", str(self.key), check=True)
        self.server = self.enterContext(buckets.Minio())
        self.cluster = self.enterContext(BucketCluster(voters, ["--bucket-key", str(self.key)], self.server))
        self.cluster.create("v", *options)
        self.writer = self.cluster.add_cache("writer", "--bucket-direct-size", "2M")
        self.files = {name: os.urandom(size) for name, size in SIZES.items()}
        self.append(self.writer, 2)
        remora.wait_for("the feature is enabled", lambda: "appends" in self.info(self.writer)["features"])

    def info(self, node: remora.Node) -> dict:
        return json.loads(node.cli("volume", "info", "v", "--json").stdout)

    def append(self, node: remora.Node, times: int) -> None:
        for _ in range(times):
            for name in self.files:
                self.files[name] += os.urandom(STEP)
                node.cli("put", "-f", "v", "-", name, input=self.files[name])
            node.cli("volume", "bucket", "v", "--wait")

    def assert_files(self, node: remora.Node, version: str = "v", without: int = 0) -> None:
        for name, data in self.files.items():
            self.assertTrue(node.cli("cat", version, name).stdout == data[:len(data) - without], f"{name} on {node.name}")

    def data_bytes(self) -> int:
        return sum(self.cluster.objects("v/data/").values())

    def new_node(self, name: str) -> remora.Node:
        return remora.Node(str(self.at), name, remora.free_ports(1)[0], ["--bucket-key", str(self.key)], self.server.environment())

    @remora.full("many commits")
    def test_encrypted_logs_cost_little_and_can_be_recovered(self) -> None:
        self.begin("--encrypt")
        voter, before = self.cluster[1], self.data_bytes()
        self.append(self.writer, APPENDS - 1)
        self.writer.cli("tag", "v", "earlier")
        self.append(self.writer, 1)
        self.assertLess(self.data_bytes() - before, 3 * APPENDS * STEP * len(SIZES))
        self.assertEqual(self.info(voter)["history_size"], 0)
        # The first, the tagged and the current version have their own last chunks, and the others share one.
        remora.wait_for("the versions are folded", lambda: voter.taken("contents") < 4 * MIB)
        self.assert_files(voter, "v@earlier", STEP)
        self.writer.stop()
        self.assert_files(self.cluster.add_cache("reader"))
        voter.cli("volume", "verify", "v")
        voter.stop()

        for key, body in self.cluster.bodies("v/"):
            (self.at / key).parent.mkdir(parents=True, exist_ok=True)
            (self.at / key).write_bytes(body)
        extract_bucket.extract(extract_bucket.EncryptedPrefix(self.at / "v", self.key), self.at / "out")
        self.assertTrue({path.name: path.read_bytes() for path in (self.at / "out").iterdir()} == self.files)
        heir = self.new_node("heir").start()
        heir.wait_cluster()
        heir.cli("volume", "recover", "v", "--from", "s3://bucket/v", "--force")
        self.assert_files(heir)
        self.assert_files(heir, "v@earlier", STEP)

    @remora.full("it needs another cluster")
    def test_clone_needs_no_object_of_its_origin(self) -> None:
        self.begin()
        self.append(self.writer, 2)
        self.writer.cli("volume", "clone", "v", "copy", "--bucket", "s3://bucket/copy")
        self.writer.cli("volume", "bucket", "copy", "--wait")
        self.writer.stop()
        for key in self.cluster.objects("v/data/"):
            self.server.s3.delete_object(Bucket="bucket", Key=key)
        self.cluster[1].cli("volume", "verify", "copy")
        self.assert_files(self.cluster.add_cache("reader"), "copy")


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Mounted(unittest.TestCase):
    """The writer appends through a mount to three logs, and another cache reads each version."""

    def check(self, cluster: remora.Cluster, *options: str, is_warm: bool = True) -> None:
        files = {str(size): os.urandom(size) for size in (20_000, 500_000, 5 * MIB + 500_000)}
        for name, data in files.items():
            cluster[1].cli("put", "v", "-", name, input=data)
        ports = remora.free_ports(2)
        writer, reader = (cluster.add(f"cache{port}", "--metrics", f"127.0.0.1:{port}") for port in ports)
        for node in writer, reader:
            node.environment = cluster[1].environment
            node.start().wait_cluster()
        if is_warm:
            writer.cli("warm", "v", "--wait")
        top = pathlib.Path(cluster.directory, "mount")
        writer.cli("mount", "v", str(top), *options)

        def append(times: int) -> None:
            for name in list(files) * times:
                files[name] += os.urandom(STEP)
                with open(top / name, "ab") as log:
                    log.write(files[name][-STEP:])
                writer.cli("commit", str(top))
                if isinstance(cluster, BucketCluster):
                    writer.cli("volume", "bucket", "v", "--wait")
                self.assertTrue(reader.cli("cat", "v", name).stdout == files[name], name)

        def traffic() -> list[float]:
            sent, received = (metrics.parse(metrics.get(port)[1]) for port in ports)
            return [sent["remora_contents_sent_bytes_total"] + sent.get("remora_bucket_sent_bytes_total", 0),
                    received["remora_bulk_received_bytes_total"] + received.get("remora_bucket_received_bytes_total", 0)]

        append(2)
        if not is_warm:  # A version is no base at the moment when its draft is released, so single appends may cost a chunk.
            sent = [traffic()[0]]
            for _ in range(9):
                append(1)
                sent.append(traffic()[0])
            self.assertLess(statistics.median(new - old for old, new in zip(sent, sent[1:])), 3 * STEP * len(files))
            return
        before = traffic()
        append(6)
        for old, new in zip(before, traffic()):
            self.assertLess(new - old, 3 * 6 * STEP * len(files))
        self.assertEqual(json.loads(writer.cli("volume", "info", "v", "--json").stdout)["history_size"], 0)
        remora.wait_for("the versions are folded", lambda: cluster[1].taken("contents") < 9 * MIB)

    def test_without_a_bucket(self) -> None:
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            self.check(cluster)

    @remora.full("it repeats the test above")
    def test_writer_that_has_never_read_the_logs(self) -> None:
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            self.check(cluster, is_warm=False)

    @remora.full("it repeats the test above")
    def test_shared_mount(self) -> None:
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            self.check(cluster, "--shared")

    @remora.full("it repeats the test above")
    def test_with_a_bucket(self) -> None:
        with BucketCluster(1) as cluster:
            cluster.create("v")
            self.check(cluster)


if __name__ == "__main__":
    unittest.main()
