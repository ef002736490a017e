"""Nodes older than 0.7 are refused."""
import os
import unittest

import remora
from purges import put
from releases import assert_files, restart

PATH = "upgrade that node to Remora 0.7 first"


def doctor(node):
    return node.cli("doctor", check=None).stdout.decode()


class Refusal(unittest.TestCase):
    """The old nodes are this program, but announce only the features of 0.6."""

    def make_old(self, node):
        node.program, node.environment = os.environ["REMORA_NEXT"], {"REMORA_FEATURES": str(0xFFFFF)}

    def expect_refused(self, node, old):
        problem = rf"node {old.name} runs Remora [\d.]+, which is too old"
        remora.wait_for(node.tail, lambda: f"peer_outdated name={old.name} " in node.tail(1 << 20))
        self.assertRegex(node.tail(1 << 20), f"{problem}.*{PATH}")
        self.assertRegex(doctor(node), rf"WRONG +version +{problem}(.|\n)*{PATH}")
        remora.wait_for(old.tail, lambda: "refuses this node: its release is too old; upgrade it to Remora 0.7 first" in old.tail(1 << 20))

    def test_an_old_cache_is_named_and_gets_nothing_until_its_upgrade(self):
        with remora.Cluster(1) as cluster:
            voter, old = cluster[1], cluster.add("old")
            voter.cli("volume", "create", "v")
            data = put(voter, "/f", 5000)
            self.make_old(old)
            self.expect_refused(voter, old.start())
            self.assertNotEqual(old.cli("cat", "v", "/f", "--timeout", "1", check=None).returncode, 0)
            self.assertNotIn(b"old", voter.cli("cluster", "members").stdout)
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


if __name__ == "__main__":
    unittest.main()
