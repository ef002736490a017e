"""The dashboard of a cluster with more nodes and receivers than it lists by name."""
# Labels: gate long
import os
import unittest

import browser
from browser import Browser, link, remora, serve_page
from links import Door, sends_through_doors

NODES = 62  # The overview draws dots for more than 60.
RECEIVERS = 13  # A transfer gets a chart for more than 12.
SIZE = 4 << 20


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER, "there is no chromium, or no chromium-driver")
class Crowd(unittest.TestCase):
    def test_many_receivers_and_nodes(self):
        cluster = remora.Cluster(1)
        node = serve_page(cluster[1])
        sends_through_doors(node)
        self.enterContext(cluster)
        page = self.enterContext(Browser())
        node.cli("volume", "create", "weights")
        node.cli("put", "weights", "-", "/model", input=os.urandom(SIZE))

        failed = cluster.add("failed").start()
        failed.wait_cluster()
        failed.kill()
        with node.api() as api:
            remora.wait_for(node.tail, lambda: any(member["state"] == "dead" for member in api.call("cluster.members")["members"]))

        caches = [cluster.add(f"gpu-{i}") for i in range(1, NODES - 1)]
        doors = [self.enterContext(Door(cache.port)) for cache in caches[:RECEIVERS]]
        for cache, door in zip(caches, doors):
            cache.arguments += ["--advertise", door.endpoint]
            sends_through_doors(cache)
            cache.start().wait_cluster()
            door.let(SIZE // 2)
            cache.cli("pin", "weights")

        page.open(link(node)[0])
        page.see(f"{RECEIVERS} nodes", ".moving")
        page.click("Transfers", "nav a")
        page.see(f"in transit to {RECEIVERS} nodes")
        self.assertEqual(sorted(row[0] for row in page.rows("main")), sorted(cache.name for cache in caches[:RECEIVERS]))
        self.assertTrue(page.is_in_view("canvas.tide"))
        painted = "const tide = document.querySelector('.tide'); return tide.getContext('2d').getImageData(20 * arguments[0] + 5, 5, 1, 1).data[3] > 0"
        self.assertEqual([page.run(painted, column) for column in (0, RECEIVERS - 1, RECEIVERS)], [True, True, False])
        page.forgive("willReadFrequently")
        page.save_picture("receivers")
        for door in doors:
            door.let(1 << 40)
        page.see("No active transfers")

        for cache in caches[RECEIVERS:]:
            cache.start()
        page.click("Overview", "nav a")
        page.see(f"{NODES - 1} alive", ".nodes")
        page.save_picture("crowd")
        readable = "return [...document.querySelectorAll('.field .name')].filter((name) => name.offsetWidth > 1).map((name) => name.innerText)"
        remora.wait_for(page.text, lambda: page.run(readable) == [failed.name])
        self.assertTrue(page.is_in_view(".field"))

        page.click("Nodes", "nav a")
        remora.wait_for(page.text, lambda: len(page.rows("[aria-label=Nodes]")) == NODES)
        self.assertEqual(page.rows("[aria-label=Nodes]")[0][0], failed.name)


if __name__ == "__main__":
    unittest.main(verbosity=2)
