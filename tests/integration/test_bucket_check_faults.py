"""A passed `remora bucket check` is a promise: with any fault in any kind of request, it fails, or a volume works."""
# Labels: gate long mounts-nothing
import concurrent.futures
import os
import time
import unittest

import bucket_faults
import buckets
import cloud_buckets
import remora
from bucket_cluster import BucketCluster
from bucket_faults import FaultyBucket
from metrics import metric

DATA = os.urandom(200_000)
DIRECT = ("--bucket-direct-size", "64K")
# Only for the collection: on a busy machine, such a URL may expire before a cache's request arrives.
SHORT_GRACE = ("--bucket-gc-grace", "3", "--bucket-url-lifetime", "2")
AT_ONCE = 8  # Most cases wait for retries or for the grace period.

# The probes that may report a fault in each kind of request.
PROBES = {"list": {"list"}, "list_from": {"paged_list"}, "list_next": {"paged_list"}, "put": {"put"},
          "empty_put": {"empty_put"}, "large_put": {"large_put"},
          "start_session": {"presigned_put"}, "presigned_put": {"presigned_put"},
          "presigned_get": {"presigned_get"}, "ranged_get": {"ranged_get", "missing_object"}, "whole_get": {"whole_get"},
          "head": {"head", "missing_object"}, "copy": {"copy"}, "delete": {"delete", "missing_object"},
          "delete_batch": {"delete"}}
# Only a later request reveals that one was ignored.
LATER_PROBES = {"ranged_get", "presigned_get", "paged_list", "missing_object"}


def shape_of(request):
    """Its kind, with all parameters but the size of a page, and with its conditions."""
    names = bucket_faults.query_of(request.target).keys() - {"max-keys"}
    conditions = {name.lower() for name in request.headers if "if-" in name.lower()}
    return bucket_faults.kind_of(*request[:3]), *sorted(names | conditions)


def metrics_option():
    return "--metrics", f"127.0.0.1:{remora.free_ports(1)[0]}"


class AnyCloud:
    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(cls.SERVER())

    def failed_probes(self, proxy):
        url = f"{self.server.root}/checked-{os.urandom(4).hex()}"
        code, report, errors = buckets.check(url, self.server.environment(proxy.url), "--bucket-object-size", "1M")
        failed = [probe for probe in report["probes"] if probe["status"] == "failed"]

        self.assertEqual(code != 0, bool(failed), errors)
        for probe in failed:
            self.assertIn(probe["message"], errors)
        return {probe["name"] for probe in failed}

    def use_volume(self, proxy):
        """Caches write and read the bucket themselves. The volume is cloned, collected and recovered."""
        name = f"v{os.urandom(4).hex()}"
        with BucketCluster(1, DIRECT, self.server, proxy.url) as cluster:
            voter = cluster[1]
            cluster.create(name)
            writer = cluster.add_cache("writer", *DIRECT, *metrics_option())
            writer.cli("put", name, "-", "kept", input=DATA)
            self.assertGreater(metric(writer, "remora_bucket_sent_bytes_total"), len(DATA))
            writer.stop()

            reader = cluster.add_cache("reader", *DIRECT, *metrics_option())
            self.assertTrue(reader.cli("cat", name, "kept").stdout == DATA)
            self.assertGreaterEqual(metric(reader, "remora_bucket_received_bytes_total"), len(DATA))
            reader.stop()

            voter.cli("volume", "clone", name, "clone", "--bucket", f"{self.server.root}/clone-{name}")
            voter.cli("volume", "bucket", "clone", "--wait")
            self.collect_garbage(cluster, name)

        with BucketCluster(1, DIRECT, self.server, proxy.url) as heir:
            for prefix in name, f"clone-{name}":
                heir[1].cli("volume", "recover", prefix, "--from", f"{self.server.root}/{prefix}", "--force")
                self.assertTrue(heir[1].cli("cat", prefix, "kept").stdout == DATA)

    def collect_garbage(self, cluster, name):
        voter = cluster[1]
        voter.stop()
        voter.arguments += SHORT_GRACE
        voter.start().wait_cluster()

        voter.cli("put", name, "-", "gone", input=DATA[::-1])
        voter.cli("volume", "bucket", name, "--wait")
        voter.cli("rm", name, "gone")
        voter.cli("volume", "gc", "--history", name)

        def has_shrunk():
            time.sleep(1)  # Each round costs many requests.
            voter.cli("volume", "gc", name)
            return sum(cluster.objects(f"{name}/data/").values()) < 2 * len(DATA)

        remora.wait_for("the collection", has_shrunk)

    def create_volume(self, proxy):
        """The creation is refused, or the volume gets a recovery point."""
        name = f"v{os.urandom(4).hex()}"
        with BucketCluster(1, DIRECT, self.server, proxy.url) as cluster:
            voter = cluster[1]
            creation = voter.cli("volume", "create", name, "--bucket", f"{self.server.root}/{name}", check=None)
            if creation.returncode != 0:
                self.assertIn(b"cannot use the bucket", creation.stderr)
                self.assertEqual(voter.cli("volume", "list").stdout, b"")
                return

            voter.cli("put", name, "-", "small", input=b"small")
            voter.cli("volume", "bucket", name, "--wait")

    def try_fault(self, kind, fault):
        """Returns the outcome."""
        with FaultyBucket(self.server.url, kind, fault) as proxy:
            failed = self.failed_probes(proxy)
            if not proxy.has_struck:
                self.assertEqual(failed, set())
                return "no effect"
            if not failed:
                self.use_volume(proxy)
                return "works"

            self.assertLessEqual(failed, PROBES[kind] | (LATER_PROBES if fault == "ignored" else set()))
            if fault in ("400", "ignored"):  # Other faults would only add retries.
                self.create_volume(proxy)
            return "fails"

    def test_the_check_makes_every_kind_of_request_that_a_volume_makes(self):
        with FaultyBucket(self.server.url) as of_check, FaultyBucket(self.server.url) as of_volume:
            self.assertEqual(self.failed_probes(of_check), set())
            self.use_volume(of_volume)

        self.assertLessEqual(set(map(shape_of, of_volume.requests)), set(map(shape_of, of_check.requests)))
        self.assertEqual({shape_of(request)[0] for request in of_check.requests}, PROBES.keys() - self.LACKS)

    def test_with_any_fault_the_check_fails_or_the_volume_works(self):
        cases = [(kind, fault) for kind in PROBES if kind not in self.LACKS for fault in bucket_faults.FAULTS]
        with concurrent.futures.ThreadPoolExecutor(AT_ONCE) as pool:
            attempts = {case: pool.submit(self.try_fault, *case) for case in cases}

        outcomes = {}
        for case, attempt in attempts.items():
            with self.subTest(case):
                outcomes[case] = attempt.result()
        print({outcome: list(outcomes.values()).count(outcome) for outcome in set(outcomes.values())})

        # A check that failed for everything would keep its promise too.
        self.assertEqual({outcomes.get(case) for case in (("list", "empty_page"), ("copy", "501"))}, {"works"})


class S3(AnyCloud, unittest.TestCase):
    SERVER = buckets.Minio
    LACKS = {"start_session", "list_next"}  # A token follows only an empty page.


class Google(AnyCloud, unittest.TestCase):
    SERVER = cloud_buckets.Google
    LACKS = {"presigned_get", "delete_batch"}


class Azure(AnyCloud, unittest.TestCase):
    SERVER = cloud_buckets.Azure
    LACKS = {"start_session", "delete_batch"}


if __name__ == "__main__":
    unittest.main()
