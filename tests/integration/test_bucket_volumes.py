"""Giving volumes a bucket."""
import json
import unittest

import bucket_cluster


def info(node, name):
    return json.loads(node.cli("volume", "info", name, "--json").stdout)


class Creation(unittest.TestCase):
    def test_all_nodes_know_the_bucket(self):
        with bucket_cluster.BucketCluster() as cluster:
            cluster.create("v")
            self.assertEqual(info(cluster.add_cache("c1"), "v")["bucket"]["url"], "s3://bucket/v")


if __name__ == "__main__":
    unittest.main()
