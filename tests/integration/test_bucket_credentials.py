"""Scoped and revoked credentials in a volume with a bucket."""
import json
import os
import shutil
import unittest

import bucket_cluster
import buckets
import metrics
import remora
from mounting import FUSE, mounted

MIB = 1 << 20


def received_bytes(port: int) -> int:
    return int(metrics.parse(metrics.get(port)[1])["remora_contents_received_bytes_total"])


class Credentials(unittest.TestCase):
    def setUp(self) -> None:
        self.server = self.enterContext(buckets.Minio())
        self.port = remora.free_ports(1)[0]
        arguments = ["--metrics", f"127.0.0.1:{self.port}"]
        self.cluster = self.enterContext(bucket_cluster.BucketCluster(1, arguments, server=self.server))
        self.voter = self.cluster[1]
        self.cluster.create("v")

        self.key = os.path.join(self.cluster.directory, "scoped.key")
        made = remora.run("keygen", self.key, "--from", self.cluster.key, "--role", "cache", "--volume", "v", "--json", check=True)
        self.key_id = json.loads(made.stdout)["id"]

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_scoped_cache_proves_its_data_without_sending_it(self) -> None:
        """The second cache changes the file without downloading it, so it can prove only the chunk that it has written."""
        data = bytearray(os.urandom(40 * MIB + 100_000))
        self.cluster.add_cache("first", key=self.key).cli("put", "v", "-", "/big", input=data)

        with mounted(self.cluster.add_cache("second", key=self.key), "v") as path:
            with open(os.path.join(path, "big"), "r+b", buffering=0) as file:
                os.pwrite(file.fileno(), b"changed", 20 * MIB)
            self.cluster.nodes[-1].cli("commit", path)
        data[20 * MIB:20 * MIB + 7] = b"changed"

        self.assertLess(received_bytes(self.port), 2 * MIB)
        self.assertTrue(self.voter.cli("cat", "v", "/big").stdout == data)

    def test_a_recovery_restores_the_revocations(self) -> None:
        self.voter.cli("put", "v", "-", "/file", input=b"data")
        self.voter.cli("key", "revoke", self.key)
        self.assertEqual(self.voter.stop(), 0)

        successor = bucket_cluster.BucketCluster(1, server=self.server)
        shutil.copyfile(self.cluster.key, successor.key)
        with successor:
            successor[1].cli("volume", "recover", "v", "--from", "s3://bucket/v")
            revocations = json.loads(successor[1].cli("key", "list", "--json").stdout)["revocations"]
        self.assertEqual([revocation["id"] for revocation in revocations], [self.key_id])


if __name__ == "__main__":
    unittest.main(verbosity=2)
