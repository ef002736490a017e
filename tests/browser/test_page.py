"""The page in a real browser, as people use it."""
# Labels: gate
import os
import re
import unittest

import browser
from browser import Browser, Visitor, link, remora, serve_page

HOSTILE = ["<img src=x onerror=alert(1)>.txt", "\"'><script>document.title='taken'", "line\nbreak\ttab", "\u202egnp.exe", "javascript:alert(1)", "%2e%2e%2f", " ", "#?&=+%"]


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER, "there is no chromium, or no chromium-driver")
class Page(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = serve_page(remora.Node(cls.enterClassContext(remora.scratch()), "n1", remora.free_ports(1)[0], [])).start()
        cls.node.wait_cluster()
        cls.node.cli("volume", "create", "weights")
        cls.node.cli("put", "weights", "-", "/model/config.json", input=b'{"layers": 12}')
        cls.page = cls.enterClassContext(Browser())

    def put(self, path, data, volume="weights"):
        self.node.cli("put", "--force", volume, "-", b"/" + path.encode("utf-8", "surrogateescape"), input=data)

    def test_volumes_and_what_is_in_them(self):
        page = self.page
        page.open(link(self.node)[0])
        page.see("Healthy", "#state")
        page.see("n1", ".field")
        self.assertNotIn("link=", page.driver.current_url)
        page.click("weights")
        page.click("model")
        page.click("config.json")
        page.see('{"layers": 12}', "pre")
        page.see("current", ".file table")
        self.put("model/config.json", b"another")
        remora.wait_for(page.text, lambda: len(page.rows(".file")) == 2)

    def test_symbolic_links_lead_to_their_targets(self):
        self.node.cli("volume", "create", "linked")
        self.addCleanup(self.node.cli, "volume", "delete", "-y", "linked")
        self.put("blobs/aa", b"the weights", "linked")
        with self.node.api() as api:
            view = api.view("linked")
            api.call("fs.put", view=view, entries=[{"path": path, "kind": "symlink", "mode": 0o777, "target": target}
                                                   for path, target in {"latest": "blobs", "model": "latest/aa", "broken": "nothing"}.items()])
            api.commit(view)
        page = self.page
        for name, text in [("model", "the weights"), ("broken", "is dangling"), ("latest", "Open /blobs")]:
            page.open(link(self.node, "linked")[0])
            page.click(name)
            page.see(text, ".looked")
        page.click("Open /blobs")
        page.see("aa", "main table")
        visitor = Visitor(self.node)
        visitor.enter(link(self.node)[1])
        for path in ["model", "latest/aa"]:
            self.assertEqual(visitor.ask(f"/file?volume=linked&path={path}").body, b"the weights")

    def test_a_tag_is_listed_browsed_and_downloaded(self):
        self.node.cli("volume", "create", "tagged")
        self.addCleanup(self.node.cli, "volume", "delete", "-y", "tagged")
        self.put("model/config", b"as tagged", "tagged")
        self.node.cli("tag", "tagged", "v1.0+a")
        self.put("model/config", b"later", "tagged")
        page = self.page
        page.open(link(self.node, "tagged")[0])
        for name in ["Tags", "v1.0+a", "model", "config"]:
            page.click(name)
        page.see("as tagged", "pre")
        page.click("Commits")
        page.see("created tag v1.0+a", ".commits")
        visitor = Visitor(self.node)
        visitor.enter(link(self.node)[1])
        self.assertEqual(visitor.ask("/file?volume=tagged%40v1.0%2Ba&path=model/config").body, b"as tagged")

    def test_a_quota_is_shown_beside_the_size(self):
        self.node.cli("volume", "create", "bounded", "--quota", "16K")
        self.addCleanup(self.node.cli, "volume", "delete", "-y", "bounded")
        self.put("small", b"w", "bounded")
        for place, text in ((), "4.00 KiB of 16.0 KiB"), (("bounded",), "1 B (4.00 KiB used, 25% of its quota of 16.0 KiB)"):
            self.page.open(link(self.node, *place)[0])
            self.page.see(text, "main")

    def test_the_space_of_a_tag_is_named(self):
        self.node.cli("volume", "create", "spacious")
        self.addCleanup(self.node.cli, "volume", "delete", "-y", "spacious")
        self.put("model", b"w" * 100000, "spacious")
        self.node.cli("tag", "spacious", "best")
        self.node.cli("rm", "spacious", "model")
        self.page.open(link(self.node, "spacious")[0])
        self.page.click("Space")
        self.page.see("tag best", "main table")

    def test_it_follows_what_happens(self):
        self.node.cli("volume", "create", "live")
        self.page.open(link(self.node)[0])
        self.page.see("live", ".volumes")
        self.put("one", b"1", "live")
        remora.wait_for(self.page.text, lambda: any(row[:2] == ["live", "1"] for row in self.page.rows(".volumes")))
        self.page.click("live")
        self.page.see("one", "main table")
        self.put("two", b"2", "live")
        self.page.see("two", "main table")  # without anybody's doing
        self.node.cli("volume", "delete", "-y", "live")

    def test_what_a_commit_changed_and_the_way_back(self):
        page = self.page
        self.put("notes", b"first")
        self.put("notes", b"second")
        page.open(link(self.node, "weights", "--write")[0])
        page.click("Commits")
        remora.wait_for(page.text, lambda: page.driver.execute_script("document.querySelector('.commits summary')?.click(); return document.querySelector('.commits details[open]') !== null"))
        page.click("notes")
        page.see("second", "pre")
        page.click("Restore")
        page.see("The version was restored")
        page.see("first", "pre")
        self.assertEqual(self.node.cli("cat", "weights", "/notes").stdout, b"first")
        self.assertIn(b"restore /notes\n", self.node.cli("log", "weights").stdout)
        self.node.cli("rm", "weights", "/notes")
        page.driver.refresh()
        page.see("This path was deleted")
        page.click("Preview")
        page.see("first", "pre")

    def test_a_directory_comes_back(self):
        self.put("gone/deep/file", b"found")
        self.node.cli("rm", "-r", "weights", "/gone", "-m", "<b>by mistake</b>")
        self.page.open(link(self.node, "weights", "--write")[0])
        self.page.click("Commits")
        remora.wait_for(self.page.text, lambda: self.page.driver.execute_script("document.querySelector('.commits summary')?.click(); return document.querySelector('.commits details[open]') !== null"))
        self.page.see("<b>by mistake</b>", "summary")
        self.page.see(f"@{self.node.name}", "summary")
        self.page.click("Restore gone")
        self.page.see("restored")
        self.assertEqual(self.node.cli("cat", "weights", "/gone/deep/file").stdout, b"found")

    def test_what_lost_to_another_writer(self):
        self.node.cli("volume", "create", "both")
        with self.node.api() as one, self.node.api() as other:
            views = [(api, api.view("both")) for api in (one, other)]
            for i, (api, view) in enumerate(views):
                api.write(view, "file", f"of writer {i}".encode())
            for api, view in views:
                api.commit(view)
        self.page.open(link(self.node, "both")[0])
        self.page.click("Commits")
        self.page.see("Versions that lost a conflict")
        self.page.click("file")
        self.page.see("of writer 1", "pre")
        self.page.see("lost a conflict", "table")

    def test_names_are_text(self):
        page = self.page
        self.node.cli("volume", "create", "names")
        names = [*HOSTILE, "\udcff\udcfe"]
        for name in names:
            self.put(name, f"in {name!r}".encode(), "names")
        page.open(link(self.node, "names")[0])
        page.see("javascript:alert(1)")
        page.see("\\u202egnp.exe")
        self.assertEqual(len(page.rows()), len(names))
        for i, name in enumerate(sorted(names, key=lambda name: name.encode("utf-8", "surrogateescape"))):
            page.driver.execute_script("document.querySelectorAll('tbody a')[arguments[0]].click()", i)
            page.see(f"in {name!r}", "pre")
            self.assertEqual(page.driver.execute_script("return [document.querySelectorAll('main script, main img').length, document.title.includes('Remora')]"), [0, True])
            page.driver.back()
            page.see("javascript:alert(1)", "table")

    def test_without_a_link(self):
        with Browser() as stranger:
            stranger.open(f"http://127.0.0.1:{self.node.page_port}/")
            stranger.see("This is the public summary")
            stranger.see("remora dashboard")
            stranger.see("weights", "table")
            self.assertFalse(stranger.driver.execute_script("return document.getElementById('nav').checkVisibility()"))
            stranger.paste(link(self.node, "weights")[0])
            stranger.see("model", "main table")
            self.assertNotIn("link=", stranger.driver.current_url)

    def test_a_link_that_ends(self):
        url, secret = link(self.node)
        with Browser() as page:
            page.open(url)
            page.see("Healthy", "#state")
            visitor = Visitor(self.node)
            visitor.enter(secret)
            visitor.ask("/session", "DELETE", Origin=f"http://{visitor.host}")
            page.see("Your link has expired")
            page.driver.get_log("browser")  # the browser says that the stream was ended, which is so
            page.paste(link(self.node)[0])
            page.see("Healthy", "#state")
            page.see("weights", ".volumes")
            page.paste(link(self.node, "weights")[0])  # another one, though this one is good
            page.see("model", "main table")

    def test_the_version_that_was_asked_for_last_is_shown(self):
        """Whichever comes first."""
        page = self.page
        for text in ("first", "second"):
            self.put("raced", text.encode())
        page.open(link(self.node, "weights")[0])
        page.click("raced")
        page.see("second", "pre")
        remora.wait_for(page.text, lambda: len(page.rows(".file")) == 2)
        page.driver.execute_script("""
            const ask = window.fetch;
            window.fetch = async (url, options) => {
              const answer = await ask(url, options);
              if (!url.startsWith("file?") || window.letCome !== undefined) return answer;
              const data = await answer.arrayBuffer();
              return { ok: true, arrayBuffer: () => new Promise((come) => { window.letCome = () => come(data); }) };
            };
            document.querySelectorAll(".file table button")[1].click()""")
        remora.wait_for("the first version is on its way", lambda: page.driver.execute_script("return window.letCome !== undefined"))
        page.driver.execute_script("document.querySelectorAll('.file table button')[0].click()")
        page.see("second", "pre")
        page.driver.execute_async_script("window.letCome(); setTimeout(arguments[0])")
        self.assertEqual(page.text("pre"), "second")

    def test_why_nodes_get_nothing(self):
        """In the words of the terminal; and though all of them have one name."""
        with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../node/src/tools/cli/overview/model.c")) as f:
            table = re.search(r"STALLS\[\] = {\n(.*?)\n};", f.read(), re.DOTALL)[1]
        stalls = [re.findall(r'"([^"]*)"', re.sub(r'"\s*\n\s*"', "", row)) for row in re.split(r"(?<=}),\n", table)]
        self.assertIn("hash", [name for name, _, _ in stalls])
        transfers = [{"content": "00", "size": 100, "volume": "weights", "path": "f", "to": "gpu", "to_store": str(i), "present": i, "rate": 0, "stall": name, "from": []}
                     for i, (name, _, _) in enumerate(stalls)]
        page = self.page
        page.open(link(self.node)[0])
        page.see("Healthy", "#state")
        for shown in (transfers, transfers, transfers[1:]):
            page.driver.execute_async_script("""
                const [transfers, done] = arguments;
                import("/transfers.js").then((module) => {
                  window.store ??= {};
                  window.view ??= module.transfers(window.store);
                  document.getElementById("main").replaceChildren(window.view.element);
                  window.store.transfers = { transfers, contents: [], nodes: [], more: false, sampled: 1 };
                  window.view.update();
                  done();
                })""", shown)
            self.assertEqual([row[4] for row in page.rows("main")], [text for _, text, _ in stalls[-len(shown):]])
            for _, _, remedy in stalls[-len(shown):]:
                self.assertIn(remedy.replace("`", "")[1:], page.text("main"))  # its first letter begins a sentence

    def test_by_keyboard(self):
        from selenium.webdriver.common.keys import Keys

        page = self.page
        for name in ("a", "b", "c"):
            self.put(f"keys/{name}", name.encode())
        page.open(link(self.node, "weights")[0])
        page.click("keys")
        page.see("b", "main table")
        page.driver.execute_script("document.querySelector('tbody a').focus()")
        for key in (Keys.ARROW_DOWN, Keys.ARROW_DOWN, Keys.ARROW_UP, Keys.ENTER):
            page.driver.switch_to.active_element.send_keys(key)
        page.see("b", "pre")


if __name__ == "__main__":
    unittest.main(verbosity=2)
