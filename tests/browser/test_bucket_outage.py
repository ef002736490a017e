"""The line about a volume's bucket, while its server stalls and afterwards."""
# Labels: gate
import os
import signal
import unittest

import browser
from browser import Browser, link, serve_page

import bucket_cluster


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER, "there is no chromium, or no chromium-driver")
class Outage(unittest.TestCase):
    def test_the_line_follows_the_bucket(self):
        cluster = bucket_cluster.BucketCluster(1)
        node = serve_page(cluster[1])
        with cluster, Browser() as page:
            cluster.create("weights")
            node.cli("put", "weights", "-", "/model", input=os.urandom(100_000))
            node.cli("volume", "bucket", "weights", "--wait")
            page.open(link(node, "weights")[0])
            page.see("in 1 object, no lag", ".bucket")

            # A small file lies in the commit itself, which therefore succeeds without the bucket.
            cluster.server.process.send_signal(signal.SIGSTOP)
            try:
                node.cli("put", "weights", "-", "/notes", input=b"small")
                page.see("lags by", ".bucket")
                page.save_picture("bucket")
            finally:
                cluster.server.process.send_signal(signal.SIGCONT)
            page.see("no lag", ".bucket")


if __name__ == "__main__":
    unittest.main(verbosity=2)
