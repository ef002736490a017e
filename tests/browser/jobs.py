"""What the tests of a user's jobs share: one node and one browser for all cases of a class, and a new volume for each case."""
import unittest

import browser
from browser import Browser, link, remora, serve_page


@unittest.skipUnless(browser.CHROMIUM and browser.DRIVER, "there is no chromium, or no chromium-driver")
class JobTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = remora.Cluster(1)
        cls.node = serve_page(cls.cluster[1])
        cls.enterClassContext(cls.cluster)
        cls.page = cls.enterClassContext(Browser(height=800))

    def setUp(self) -> None:
        self.api = self.enterContext(self.node.api())
        self.node.cli("volume", "create", "v")
        self.addCleanup(self.node.cli, "volume", "delete", "-y", "v", check=None)

    def commit(self, files: dict[str, bytes], volume: str = "v") -> str:
        """Returns the commit's ID."""
        view = self.api.view(volume)
        self.api.call("fs.put", view=view, entries=[{"path": path, "kind": "file", "data": data} for path, data in files.items()], parents=True)
        commit = self.api.commit(view)["commit"]
        self.api.call("view.close", view=view)
        return commit

    def open(self, place: str) -> None:
        """Goes to a place such as "/volume/v", with a link that may write. Loading the dashboard costs more than most cases, so a tab that has such a link stays."""
        if not self.page.run("return window.mayWrite"):
            self.page.open(link(self.node, "--write")[0])
            self.page.see("Volumes", "main")
            self.page.run("window.mayWrite = true")
        self.page.go("/transfers")
        self.page.see("Transfers", "h1")
        self.page.go(place)
