"""Nodes older than 0.6 are refused. Their stores and buckets still open, and their programs still work as clients."""
import os
import unittest

import bucket_cluster
import buckets
import remora
from purges import MIB, found, put, wait_complete
from releases import REFUSED, assert_files, needs_refused, restart, work_as_client

PATH = "upgrade that node to Remora 0.6 first"


def doctor(node):
    return node.cli("doctor", check=None).stdout.decode()


class Refusal(unittest.TestCase):
    """The old nodes are this program, but announce only the features of 0.5."""

    def make_old(self, node):
        node.program, node.environment = os.environ["REMORA_NEXT"], {"REMORA_FEATURES": str(0x3FFFF)}

    def expect_refused(self, node, old):
        problem = rf"node {old.name} runs Remora [\d.]+, which is too old"
        remora.wait_for(node.tail, lambda: f"peer_outdated name={old.name} " in node.tail(1 << 20))
        self.assertRegex(node.tail(1 << 20), f"{problem}.*{PATH}")
        self.assertRegex(doctor(node), rf"WRONG +version +{problem}(.|\n)*{PATH}")
        remora.wait_for(old.tail, lambda: "refuses this node: its release is too old; upgrade it to Remora 0.6 first" in old.tail(1 << 20))

    def test_an_old_cache_is_named_and_gets_nothing_until_its_upgrade(self):
        with remora.Cluster(1) as cluster:
            voter, old = cluster[1], cluster.add("old")
            voter.cli("volume", "create", "v")
            data = put(voter, "/f", 5000)
            self.make_old(old)
            self.expect_refused(voter, old.start())
            self.assertNotEqual(old.cli("cat", "v", "/f", "--timeout", "1", check=None).returncode, 0)
            self.assertNotIn(b"old", voter.cli("cluster", "members").stdout)
            voter.cli("volume", "create", "w")
            self.assertRegex(voter.cli("volume", "info", "w").stdout, rb"tag sharing +off")
            restart(old, remora.REMORA)
            self.assertEqual(old.cli("cat", "v", "/f").stdout, data)
            self.assertNotIn("too old", doctor(voter))

    def test_a_node_that_joins_an_old_cluster_says_why_it_waits(self):
        cluster = remora.Cluster(1)
        self.make_old(cluster[1])
        with cluster:
            new = cluster.add("new").start()
            self.expect_refused(new, cluster[1])
            remora.wait_for(new.tail, lambda: b"node n1 runs Remora" in new.cli("wait", "--timeout", "1", check=3).stderr)

    def test_voters_that_skip_a_release_work_again_when_most_have(self):
        cluster = remora.Cluster(3)
        for node in cluster.nodes:
            self.make_old(node)
        with cluster:
            cluster[1].cli("volume", "create", "v")
            files = {"/before": put(cluster[1], "/before", 5000)}
            self.assertEqual(cluster[1].stop(), 0)
            cluster[1].program = remora.REMORA
            self.expect_refused(cluster[1].start(), cluster[2])
            cluster[1].cli("put", "v", "-", "/alone", "--timeout", "1", input=b"", check=3)
            files["/beside"] = put(cluster[2], "/beside", 5000)
            restart(cluster[2], remora.REMORA)
            files["/after"] = put(cluster[1], "/after", 5000)
            restart(cluster[3], remora.REMORA)
            assert_files(cluster.nodes, "v", files)


@needs_refused
class RefusalOfTheRelease(Refusal):
    def make_old(self, node):
        node.program = REFUSED["0.5"]


@needs_refused
class Leftovers(unittest.TestCase):
    def test_the_stores_and_the_bucket_of_0_2_open(self):
        self.check_stores_and_bucket(REFUSED["0.2"])

    def test_the_stores_and_the_bucket_of_0_3_open(self):
        self.check_stores_and_bucket(REFUSED["0.3"])

    def test_the_stores_and_the_bucket_of_0_4_open(self):
        self.check_stores_and_bucket(REFUSED["0.4"])

    def test_the_stores_and_the_bucket_of_0_5_open(self):
        self.check_stores_and_bucket(REFUSED["0.5"])

    def check_stores_and_bucket(self, release):
        server = self.enterContext(buckets.Minio())
        cluster = bucket_cluster.BucketCluster(server=server)
        cache = cluster.add("cache")
        cache.environment = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
        for node in cluster.nodes:
            node.program = release
        with cluster:
            cluster.create("v")
            cluster.create("abandoned")
            files = {f"/{size}": put(cache, f"/{size}", size) for size in (100, 5000, 5 * MIB)}
            for path, data in files.items():
                cache.cli("put", "abandoned", "-", path, input=data)
            secret = put(cache, "/secret", MIB)
            for volume in "v", "abandoned":
                cache.cli("tag", volume, "t")
                cluster[1].cli("volume", "bucket", volume, "--wait")
            cluster[1].cli("volume", "delete", "abandoned", "--yes")
            with cache.api() as api:
                api.write(api.view("v", label="work"), "draft", b"not committed")
            for node in reversed(cluster.nodes):
                self.assertEqual(node.stop(), 0)
                node.program = remora.REMORA
            cluster.start()
            assert_files(cluster.nodes, "v@t", files)
            cache.cli("commit", "v", "--label", "work")
            assert_files(cluster.nodes, "v", {"/draft": b"not committed"})
            cache.cli("tag", "v", "t", check=2)
            purge = cluster[1].cli("purge", "v", "/secret", "--force", check=4)
            self.assertIn(b"volume abandoned was not fully searched", purge.stderr)
            self.assertEqual(b"unrecorded-readers: offline" in purge.stdout, release == REFUSED["0.2"])
            if release == REFUSED["0.2"]:
                cluster[1].cli("cluster", "forget", "unrecorded-readers")
            wait_complete(cluster[1])
            self.assertEqual([path for node in cluster.nodes for path in found(node, secret)], [])
            cluster[1].cli("volume", "verify", "v")
        with bucket_cluster.BucketCluster(1, server=server) as successor:
            successor[1].cli("volume", "recover", "w", "--from", "s3://bucket/abandoned", "--force")
            assert_files(successor.nodes, "w@t", files)

    def test_a_purge_notices_a_rollback(self):
        with remora.Cluster(1) as cluster:
            voter = cluster[1]
            voter.cli("volume", "create", "v")
            for path in "/first", "/second":
                put(voter, path, 1000)
            for _ in range(2):
                restart(voter, remora.REMORA)
            voter.cli("purge", "v", "/first")
            # A store in which no file has been appended to has nothing that format 6 lacks.
            with open(os.path.join(voter.data, "FORMAT"), "w", encoding="ascii") as file:
                file.write("remora store 6\n")
            restart(voter, REFUSED["0.2"])
            restart(voter, remora.REMORA)
            self.assertIn(b"unrecorded-readers: offline", voter.cli("purge", "v", "/second", check=4).stdout)

    def test_their_commands_work_with_this_node(self):
        for release in REFUSED.values():
            with remora.Alone() as node:
                work_as_client(release, node)


if __name__ == "__main__":
    unittest.main()
