"""The dashboard lists the node's mounts."""
import unittest

import browser
from browser import Browser, link, serve_page

from mounting import FUSE, mounted
from remora import Cluster


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER and FUSE, "needs chromium, chromium-driver and FUSE")
class Mounts(unittest.TestCase):
    def test_the_modes_are_shown(self):
        cluster = Cluster(1)
        node = serve_page(cluster[1])
        with cluster, Browser() as page:
            node.cli("volume", "create", "runs")
            with mounted(node, "runs", "--shared", name="shared"), mounted(node, "runs", "--commit", "manual", name="manual"):
                page.open(link(node)[0])
                page.see("runs")
                page.click("Nodes")
                page.see("rw, shared", ".mounts")
                page.see("rw, manual", ".mounts")


if __name__ == "__main__":
    unittest.main()
