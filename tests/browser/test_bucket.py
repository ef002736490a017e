"""The dashboard of a volume with a bucket."""
import os
import unittest

import browser
from browser import Browser, link, serve_page

import bucket_cluster


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER, "there is no chromium, or no chromium-driver")
class Bucket(unittest.TestCase):
    def test_the_status_is_shown(self):
        cluster = bucket_cluster.BucketCluster(1)
        node = serve_page(cluster[1])
        with cluster, Browser() as page:
            cluster.create("weights")
            node.cli("put", "weights", "-", "/model", input=os.urandom(100_000))
            node.cli("volume", "bucket", "weights", "--wait")
            page.open(link(node, "weights")[0])
            page.see("Bucket s3://bucket/weights", ".bucket")
            page.see("in 1 object, no lag, recovery point", ".bucket")
            page.see("requests from this node, 0 failed", ".bucket")

    def test_the_status_line_names_a_storage_node_without_access(self):
        cluster = bucket_cluster.BucketCluster(3)
        node = serve_page(cluster[1])
        with cluster, Browser() as page:
            cluster.create("weights")
            node.cli("put", "weights", "-", "/model", input=os.urandom(100_000))
            node.cli("volume", "bucket", "weights", "--wait")
            cluster[3].stop()
            cluster[3].environment = cluster.server.cache_environment(None)
            cluster[3].start().wait_cluster()

            page.open(link(node, "weights")[0])
            page.see("storage node n3 cannot", "#state")
            page.see("s3://bucket/weights", "#state")


if __name__ == "__main__":
    unittest.main()
