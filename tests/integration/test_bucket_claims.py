"""The buckets of Kubernetes claims on a real server: their encryption, idleness and erasure."""
# Labels: profiles clouds
import os
import subprocess
import threading
import unittest
import unittest.mock

import buckets
import remora
from bucket_cluster import BucketCluster
from http_servers import Proxy
from releases import restart

DEFAULT = ("--default-bucket", f"{buckets.ROOT}/team")
PERMISSION_TO_WRITE = {None: "s3:PutObject", "google": "storage.objects.create", "azure": "to write blobs"}[buckets.CLOUD]


def call(node, method, **params):
    with node.api() as api:
        return api.call(method, **params)


def fill(node, name, **params):
    """Creates a volume with a file, and returns its prefix."""
    volume = call(node, "volume.create", name=name, **params)
    node.cli("put", name, __file__, "/f")
    node.cli("volume", "bucket", name, "--wait")
    return volume["bucket"]["url"].removeprefix(f"{buckets.ROOT}/") + "/"


class MarkProxy(Proxy):
    """Holds the first request of an erasure that writes, until it is released. It then refuses it, if told to."""
    refuses = False

    def __init__(self, upstream):
        super().__init__(upstream)
        self.is_reached, self.is_released = threading.Event(), threading.Event()

    def serve(self, handler):
        if handler.command == "PUT" and handler.path.endswith(".erased"):
            self.is_reached.set()
            self.is_released.wait(remora.READY_S)
            if self.refuses:
                return handler.refuse(403, "AccessDenied", "Access Denied")
        return super().serve(handler)


class Doctor(unittest.TestCase):
    def test_it_warns_only_of_an_erasure_that_is_stuck(self):
        with buckets.server() as server, MarkProxy(server.url) as proxy, BucketCluster(3, DEFAULT, server, proxy.url) as cluster:
            def says(node, state, words):
                findings = [one for one in call(node, "node.doctor")["findings"] if one["check"] == "buckets"]
                return [(one["state"], words in one["text"]) for one in findings] == [(state, True)]

            def expect(nodes, state, words):
                remora.wait_for(f"doctor does not say {words}", lambda: all(says(node, state, words) for node in nodes))

            fill(cluster[1], "old")
            cluster[1].cli("volume", "delete", "-y", "old", "--erase")
            cluster[1].cli("volume", "gc", "--deleted", "old", "-y")
            self.assertTrue(proxy.is_reached.wait(remora.READY_S))
            expect(cluster.nodes, "well", "is being erased")

            proxy.refuses = True
            proxy.is_released.set()
            expect(cluster.nodes, "warning", PERMISSION_TO_WRITE)

            cluster[3].kill()
            expect([cluster[1]], "warning", "waits for a storage node")


class Claims(unittest.TestCase):
    def with_key(self):
        path = os.path.join(self.enterContext(remora.scratch()), "bucket.key")
        subprocess.run([remora.REMORA, "keygen", "--encryption", path], check=True, capture_output=True)
        return {"REMORA_BUCKET_KEY": path}

    @buckets.moves_clock
    def test_only_what_was_asked_for_is_erased(self):
        """The volumes are deleted at a time that lies two days back. The server would refuse requests with that time."""
        with BucketCluster(1, DEFAULT, environments={1: self.with_key()}) as cluster:
            node, environment = cluster[1], cluster[1].environment
            erased = [fill(node, "pvc-new", claim=True), fill(node, "asked")]
            kept = [fill(node, "pvc-old"), fill(node, "pvc-by-hand", claim=True)]
            self.assertEqual({one["name"] for one in call(node, "volume.list")["volumes"] if one["bucket"]["encrypted"]}, {"pvc-new", "pvc-by-hand"})
            for prefix in erased:
                cluster.server.s3.put_object(Bucket="bucket", Key=prefix + "data/notes", Body=b"x")
            node.environment = {**environment, **remora.faketime(-2 * 86400)}
            restart(node, remora.REMORA)
            self.assertEqual(call(node, "volume.delete", name="pvc-new", claim=True)["bucket"]["erasure"], "scheduled")
            call(node, "volume.delete", name="pvc-old", claim=True)
            node.cli("volume", "delete", "-y", "asked", "--erase")
            node.cli("volume", "delete", "-y", "pvc-by-hand")
            node.kill()
            node.environment = environment
            node.start().wait_cluster()
            remora.wait_for("the volumes do not expire", lambda: not call(node, "volume.list", deleted=True)["volumes"])
            for prefix in erased:
                self.assertEqual(list(cluster.objects(prefix)), [prefix + "data/notes"])
            for prefix in kept:
                node.cli("volume", "recover", "again", "--from", f"{buckets.ROOT}/{prefix}", "--dry-run", "--allow-unencrypted")

    def test_a_voter_without_the_key_causes_no_plaintext(self):
        with BucketCluster(1, DEFAULT) as cluster:
            self.assertFalse(call(cluster[1], "volume.create", name="pvc-1", claim=True)["bucket"]["encrypted"])
            node = cluster.add_voter("keyed", *DEFAULT, "--bucket-key", self.with_key()["REMORA_BUCKET_KEY"])
            remora.wait_for("the nodes do not meet", lambda: [one["state"] for one in call(node, "cluster.members")["members"]] == ["alive"] * 2)
            with self.assertRaisesRegex(Exception, "no key to encrypt"):
                call(node, "volume.create", name="pvc-2", claim=True)

    @remora.full("a claim is idle only after a minute")
    def test_an_idle_claim_notices_a_recovery_at_its_next_commit(self):
        with unittest.mock.patch("bucket_cluster.SHORT_PERIODS", ()), BucketCluster(3, DEFAULT) as cluster:
            fill(cluster[1], "pvc-kept", claim=True)
            prefix = fill(cluster[1], "pvc-taken", claim=True)
            remora.wait_for("no heartbeat lasts 31 minutes", lambda: any(f"-{31 * 60000:016x}-" in key for key in cluster.objects(prefix)), 200)
            cluster.server.s3.put_object(Bucket="bucket", Key=f"{prefix}owners/{2:016x}-{7:032x}.claim", Body=b"x")
            cluster[2].cli("put", "pvc-kept", __file__, "/g")
            with self.assertRaisesRegex(AssertionError, "read-only"):
                cluster[2].cli("put", "pvc-taken", __file__, "/g")


if __name__ == "__main__":
    unittest.main(verbosity=2)
