"""A whole cluster on the page: a file that reaches many nodes, nodes that die, a directory of many files; for everybody to use, and cheap."""
# Labels: gate timed long
import json
import os
import random
import statistics
import subprocess
import time
import unittest

import browser
from browser import Browser, Visitor, link, remora, serve_page
from links import Door, sends_through_doors

MIB = 1 << 20
SIZE = remora.scale(32, 128) * MIB
HERE = os.path.dirname(os.path.abspath(__file__))
PICTURES = os.environ.get("REMORA_PICTURES")  # where the docs' pictures go; else none are taken


def picture(page, name):
    """Of the whole page, and no more."""
    if PICTURES is None:
        return
    height = page.driver.execute_script("return Math.ceil(Math.max(...[...document.querySelectorAll('main *')].map((element) => element.getBoundingClientRect().bottom)))")
    page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": 1280, "height": height + 60, "deviceScaleFactor": 1, "mobile": False})
    page.driver.execute_cdp_cmd("Input.dispatchMouseEvent", {"type": "mouseMoved", "x": 1279, "y": height + 50})
    time.sleep(1.5)  # until the next look at the cluster
    page.driver.save_screenshot(os.path.join(PICTURES, f"dashboard-{name}.png"))


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER, "there is no chromium, or no chromium-driver")
class Clusters(unittest.TestCase):
    def cluster(self, n, prepare=lambda node: None):
        cluster = remora.Cluster(n)
        self.addCleanup(cluster.close)
        for node in cluster.nodes:
            prepare(node)
        serve_page(cluster[1])
        for node, zone in zip(cluster.nodes, "abc"):
            node.arguments += ["--zone", zone]
        return cluster.start()

    def page(self, node, *arguments, **options):
        page = self.enterContext(Browser(**options))
        page.open(link(node, *arguments)[0])
        return page

    def test_a_file_reaches_many_nodes(self):
        cluster = self.cluster(3, sends_through_doors)
        source = os.path.join(cluster.directory, "source")
        with open(source, "wb") as f:
            f.write(random.Random(1).randbytes(SIZE))
        cluster[1].cli("volume", "create", "weights")
        cluster[1].cli("put", "weights", source, "/llama/model-00001.safetensors")
        if PICTURES is not None:
            for volume, size in (("checkpoints", 5_000_000), ("datasets", 900_000), ("logs", 70_000)):
                cluster[2].cli("volume", "create", volume)
                cluster[2].cli("put", volume, "-", "/file", input=os.urandom(size))
        doors, caches = [], []
        for i in range(remora.scale(2, 7)):
            cache = cluster.add(f"gpu-{i + 1}", "--zone", "abc"[i % 3])
            doors.append(self.enterContext(Door(cache.port)))
            cache.arguments += ["--advertise", doors[-1].endpoint]
            sends_through_doors(cache)
            caches.append(cache.start())
        for cache in caches:
            cache.wait_cluster()
        page = self.page(cluster[1])
        page.see("gpu-1", ".field")
        page.click("Transfers", "nav a")
        page.see("No active transfers")

        def fetch(cache):
            def until_it_is_there(stop):
                with cache.api() as api:
                    view = api.view("weights", read_only=True)
                    while not stop.is_set():
                        try:
                            api.call("fs.fetch", view=view, path="llama/model-00001.safetensors")
                            return
                        except remora.ApiError as error:
                            assert error.symbol in ("UNAVAILABLE", "ABSENT"), error
            return until_it_is_there

        def shares():
            return {row[0]: int(row[1].strip().rstrip(" %")) for row in page.rows("main")}

        with remora.Threads(*[fetch(cache) for cache in caches]):
            for i, door in enumerate(doors):
                door.let((4 + 3 * i) * SIZE // 32)
            page.see("llama/model-00001.safetensors")
            remora.wait_for(page.text, lambda: len(shares()) == len(caches) and all(0 < share < 100 for share in shares().values()))
            before = shares()
            for door in doors:
                door.let(SIZE // 4)  # not enough for the rest: the page shows it for as long as it takes
            remora.wait_for(page.text, lambda: any(share > before[name] for name, share in shares().items()))  # without anybody's doing
            if PICTURES is not None:
                self.take_pictures(page, doors)
            page.click("Overview", "nav a")
            page.see("llama/model-00001.safetensors", ".moving")
            for door in doors:
                door.let(1 << 40)
        page.see("No active transfers", ".moving")

    def take_pictures(self, page, doors):
        """While all of them receive."""
        def trickle(stop):
            while not stop.wait(0.3):
                for door in doors:
                    door.let(SIZE // 256)
        with remora.Threads(trickle):
            time.sleep(20)  # a curve needs time
            picture(page, "transfers")
            page.click("Overview", "nav a")
            picture(page, "overview")

    def test_nodes_that_die(self):
        cluster = self.cluster(3)
        cluster[1].cli("volume", "create", "weights")
        page = self.page(cluster[1])
        page.see("Healthy", "#state")
        cluster[3].kill()
        page.see("n3 is offline, so one more failure stops all commits and reloads of volume weights; start n3", "#state")
        page.see("2 of 3, without n3", ".volumes")
        cluster[2].kill()
        page.see("a majority of the storage nodes is offline for weights", "#state")
        page.see("the cluster has no quorum (1 of 3 storage nodes online)", "#state")
        cluster[2].start()
        cluster[3].start()
        page.see("Healthy", "#state")
        cluster[1].kill()
        page.see("The node is not responding", "#state")
        cluster[1].start()
        page.see("Your link has expired")
        page.driver.get_log("browser")  # it has said that the node was gone, which is so

    def test_a_directory_of_many_files(self):
        n = remora.scale(1200, 100_000)
        node = serve_page(remora.Node(self.enterContext(remora.scratch()), "n1", remora.free_ports(1)[0], [])).start()
        node.wait_cluster()
        source = os.path.join(node.directory, "many")
        os.mkdir(source)
        for i in range(n):
            os.close(os.open(os.path.join(source, f"{i:06}"), os.O_CREAT | os.O_WRONLY))
        node.cli("volume", "create", "v")
        node.cli("put", "v", source, "/many")
        page = self.page(node, "v")
        page.see("many", "main table")
        with remora.within(1, "the first page of a large directory"):
            page.click("many", "main a")
            page.see("000499", "main table")
        page.driver.execute_script("window.scrollTo(0, document.body.scrollHeight)")
        page.see("000999", "main table")
        page.driver.execute_script("const from = document.querySelector('input'); from.value = arguments[0]; from.dispatchEvent(new Event('change'))", f"{n - 3:06}")
        remora.wait_for(page.text, lambda: [row[0] for row in page.rows("main")] == [f"{i:06}" for i in range(n - 3, n)])

    @unittest.skipUnless(browser.NPM, "there is no npm to fetch axe-core with")
    def test_everybody_can_use_it(self):
        """What axe-core finds, on every view, light and dark, and on a phone."""
        tools = subprocess.run(["sh", os.path.join(HERE, "tools.sh"), browser.TOOLS], check=True, capture_output=True, text=True).stdout.strip()
        with open(os.path.join(tools, "axe-core", "axe.min.js")) as f:
            axe = f.read()
        cluster = self.cluster(1)
        cluster[1].cli("volume", "create", "weights")
        for text in (b"one", b"two"):
            cluster[1].cli("put", "--force", "weights", "-", "/notes/today.txt", input=text)
            cluster[1].cli("tag", "weights", text.decode())
        page = self.page(cluster[1], "--write")
        page.see("weights", ".volumes")
        page.driver.execute_script(axe)
        for place, text in (("/", "weights"), ("/nodes", "storage"), ("/pins", "No pool has a pin"), ("/transfers", "No active transfers"), ("/volume/weights/notes", "today.txt"), ("/volume/weights/notes/today.txt", "replaced"), ("/commits/weights", "path"),
                            ("/compare/weights/weights%40one", "modified")):
            page.driver.execute_script("location.hash = arguments[0]", place)
            page.see(text, "main")
            for scheme, width in (("light", 1280), ("dark", 1280), ("light", 390)):
                page.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [{"name": "prefers-color-scheme", "value": scheme}]})
                page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": False})
                found = page.driver.execute_async_script("axe.run({resultTypes: ['violations']}).then((result) => arguments[0](result.violations))")
                serious = [(rule["id"], node["html"], node["failureSummary"]) for rule in found if rule["impact"] in ("serious", "critical") for node in rule["nodes"]]
                self.assertEqual(serious, [], f"{place} {scheme} {width}")

    @staticmethod
    def watch(node):
        """Ten browsers, of which each has a link of its own. They poll during a `with` block."""
        def poll(stop):
            visitor, cursor = Visitor(node), 0
            visitor.enter(link(node)[1])
            while not stop.is_set():
                cursor = json.loads(visitor.ask(f"/events?since={cursor}").body)["result"]["cursor"]
                stop.wait(1)

        return remora.Threads(*[poll] * 10)

    @remora.full("it measures time")
    def test_ten_browsers_cost_little(self):
        """Less than a hundredth of a core, beside what the node takes without them."""
        cluster = self.cluster(3)
        for i in range(20):
            cluster[1].cli("volume", "create", f"v{i}")

        def spent():
            with open(f"/proc/{cluster[1].process.pid}/stat") as f:
                fields = f.read().rsplit(")", 1)[1].split()
            return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

        def share(seconds):
            began, before = time.monotonic(), spent()
            time.sleep(seconds)
            return (spent() - before) / (time.monotonic() - began)

        alone = share(20)
        with self.watch(cluster[1]):
            watched = share(20)
        print(f"the node takes {100 * alone:.2f} % of a core alone, {100 * watched:.2f} % with ten browsers")
        self.assertLess(watched - alone, 0.01)

    @remora.full("it measures time")
    def test_ten_browsers_slow_no_fan_out(self):
        """Three readers want a file at once, from a node that may send 50 MB a second; with ten browsers open they have it as soon."""
        cluster = self.cluster(1, lambda node: node.arguments.extend(("--upload-limit", "50M")))
        cluster[1].cli("volume", "create", "v")
        readers = [cluster.add("cache", "--upload-limit", "50M").start() for _ in range(3)]
        for reader in readers:
            reader.wait_cluster()

        def fan_out(name):
            cluster[1].cli("put", "v", "-", name, input=os.urandom(100 << 20))
            began = time.monotonic()
            waiting = [subprocess.Popen([remora.REMORA, "warm", "v", name, "--wait"], env={**os.environ, "REMORA_SOCKET": reader.socket},
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for reader in readers]
            self.assertEqual([process.wait() for process in waiting], [0, 0, 0])
            return time.monotonic() - began

        alone, watched = [], []
        for i in range(5):
            alone.append(fan_out(f"alone-{i}"))
            with self.watch(cluster[1]):
                watched.append(fan_out(f"watched-{i}"))
        print("a fan-out takes", *(f"{statistics.median(times):.2f} s ({min(times):.2f} to {max(times):.2f}) {how}"
                                   for times, how in ((alone, "alone,"), (watched, "with ten browsers"))))
        self.assertLess(statistics.median(watched), 1.05 * statistics.median(alone))


if __name__ == "__main__":
    unittest.main(verbosity=2)
