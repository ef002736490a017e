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


if __name__ == "__main__":
    unittest.main()
