"""Tabs and links, and the overview."""
# Labels: gate
import unittest

from browser import link, remora, serve_page
from jobs import JobTest


class Tabs(JobTest):
    def open_window(self, url: str) -> str:
        """Another window, which is visible beside the first. Returns its handle."""
        driver = self.page.driver
        first = driver.current_window_handle
        driver.switch_to.new_window("window")
        handle = driver.current_window_handle
        self.addCleanup(lambda: (driver.switch_to.window(handle), driver.close(), driver.switch_to.window(first)))
        driver.get(url)
        return handle

    def test_more_tabs_than_connections(self):
        """A browser opens six connections to a host."""
        self.commit({"first": b""})
        url = link(self.node, "v")[0]
        windows = []
        for _ in range(8):
            windows.append(self.open_window(url))
            self.page.see("first", "main table")

        self.commit({"second": b""})
        for window in windows:
            self.page.driver.switch_to.window(window)
            self.assertFalse(self.page.run("return document.hidden"))
            self.page.see("second", "main table")

    def test_each_tab_keeps_the_permissions_of_its_link(self):
        for data in b"first", b"second":
            self.commit({"notes": data})
        self.open("/volume/v/notes")
        self.addCleanup(self.page.open, "about:blank")
        writer = self.page.driver.current_window_handle
        reader = self.open_window(link(self.node, "v")[0])
        self.page.click("notes")
        self.page.driver.refresh()
        self.page.see("replaced", ".versions")
        self.assertNotIn("Restore", self.page.text())

        self.page.driver.switch_to.window(writer)
        self.page.click("Restore")
        self.page.see("The version was restored")

        # When its own link ends, the tab is left with the read-only one.
        self.page.run("fetch('session', {method: 'DELETE'})")
        remora.wait_for(self.page.text, lambda: "replaced" in self.page.text() and "Restore" not in self.page.text())
        self.page.driver.switch_to.window(reader)
        self.page.see("An earlier version")

    def test_skipping_to_the_content_keeps_the_view(self):
        self.commit({"notes": b""})
        self.open("/volume/v")
        self.page.see("notes", "main table")
        self.page.run("return document.querySelector('.skip')").send_keys("\n")
        self.assertEqual(self.page.run("return [location.hash, document.activeElement.id]"), ["#/volume/v", "main"])

    def test_a_new_link_after_a_restart_keeps_the_view(self):
        self.commit({"d/notes": b""})
        self.open("/volume/v/d")
        self.page.see("notes", "main table")
        self.node.stop()
        self.node.start().wait_cluster()
        self.page.see("Your link has expired")
        self.page.paste(link(self.node, "--write")[0])
        self.page.see("notes", "main table")
        self.page.forgive("Failed to load resource")

    def test_full_volumes_stand_out(self):
        long_name = "a-volume-with-a-very-long-name-" + 32 * "x"
        for name, used_kib in ("empty", 0), (long_name, 96), ("full", 100), ("over", 250):
            self.node.cli("volume", "create", name)
            self.addCleanup(self.node.cli, "volume", "delete", "-y", name)
            if used_kib > 0:
                self.commit({"file": bytes(4 * used_kib << 10)}, name)
            self.node.cli("volume", "set", name, "--quota", "400K")
        self.open("/")
        self.page.see_rows([["96 %\n384 KiB of 400 KiB"], ["0 %\n0 B of 400 KiB"], ["100 %, full\n400 KiB of 400 KiB"],
                            ["250 %, full\n1000 KiB of 400 KiB"], [""]], ".volumes", slice(3, 4))
        nearly, empty, full, over, _ = self.page.run("return [...document.querySelectorAll('.quota')].map((cell) => getComputedStyle(cell).backgroundColor)")
        self.assertEqual((len({nearly, empty, full}), over), (3, full))

        self.addCleanup(self.page.driver.execute_cdp_cmd, "Emulation.clearDeviceMetricsOverride", {})
        for width in 1280, 1100, 920:
            self.page.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {"width": width, "height": 800, "deviceScaleFactor": 1, "mobile": False})
            self.page.save_picture(f"overview-{width}")
            table, nodes = self.page.run("return ['.volumes table', '.nodes'].map((part) => document.querySelector(part).getBoundingClientRect())")
            self.assertTrue(table["right"] <= nodes["left"] or table["bottom"] <= nodes["top"], (width, table, nodes))
            self.assertEqual(self.page.run("return new Set([...document.querySelector('.volumes tbody a').getClientRects()].map((line) => line.top)).size"), 1)

    def test_a_cache_asks_for_all_figures_at_once(self):
        names = [f"w{i:02}" for i in range(20)]
        for name in names:
            self.api.call("volume.create", name=name)
            self.addCleanup(self.api.call, "volume.delete", name=name)
        cache = serve_page(self.cluster.add("cache")).start()
        self.addCleanup(cache.end)
        cache.wait_cluster()
        self.page.open(link(cache)[0])
        self.addCleanup(self.page.open, "about:blank")
        self.page.click("Transfers", "nav a")
        self.page.see("No active transfers")

        # The view is updated only once, so the figures cannot depend on later polls.
        asked = self.page.driver.execute_async_script("""
            const [wanted, done] = arguments;
            const ask = fetch, asked = new Set();
            window.fetch = (url, options) => {
              if (url.startsWith("api/volume.info") && asked.add(url).size === wanted) done(wanted);
              return ask(url, options);
            };
            Promise.all([import("/overview.js"), ask("api/cluster.status").then((response) => response.json())]).then(([{ overview }, { result }]) => {
              const volumes = result.volumes.map((volume) => ({ ...volume, files: null }));
              overview({ status: { ...result, volumes }, members: [], traffic: [], now: Date.now }).update();
            })""", len(names) + 1)
        self.assertEqual(asked, len(names) + 1)
        self.page.click("Overview")
        self.page.see_rows([[name, "0"] for name in ["v", *names]], ".volumes", slice(2))


if __name__ == "__main__":
    unittest.main(verbosity=2)
