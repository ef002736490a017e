"""While a node rebuilds a volume's map from its log, a call with a timeout waits for the map."""
import concurrent.futures
import pathlib
import shutil
import time
import unittest

from processes import paused
from remora import READY_S, Alone, wait_for

CATCH_UP_S = 5  # A starting node rebuilds for this long before it serves calls (CATCH_UP_MS).
COMMITS, FILES = 40, 1000  # The rebuild takes long enough for the calls to arrive during it.

CALLS = (("view.open", {"volume": "v", "local": True}),
         ("tag.list", {"name": "v", "local": True}),
         ("tag.collect", {"name": "v"}),
         ("volume.check", {"name": "v", "local": True}),
         ("volume.purge", {"name": "v", "path": "f", "force": True, "dry_run": True}))


class Rebuild(unittest.TestCase):
    def setUp(self) -> None:
        self.node = self.enterContext(Alone())
        self.node.cli("volume", "create", "v")
        self.node.cli("put", "v", "-", "/f", input=b"1")
        self.node.cli("tag", "v", "old")

        with self.node.api() as api:
            view = api.view("v")
            for commit in range(COMMITS):
                entries = [{"path": f"{commit}/{i}", "kind": "file", "data": b""} for i in range(FILES)]
                api.call("fs.put", view=view, parents=True, entries=entries)
                api.commit(view)

    def call(self, method: str, params: dict) -> None:
        with self.node.api() as api:
            api.call(method, timeout_ms=int(READY_S * 1000), **params)

    def test_each_call_waits(self) -> None:
        self.node.stop()
        shutil.rmtree(f"{self.node.data}/map")
        self.node.start(wait=False)
        wait_for("the rebuild has not begun", lambda: "map_behind" in pathlib.Path(self.node.log).read_text())

        with paused(self.node):
            time.sleep(CATCH_UP_S)
        self.node.wait_ready()

        with concurrent.futures.ThreadPoolExecutor(len(CALLS)) as pool:
            outcomes = {method: pool.submit(self.call, method, params) for method, params in CALLS}
        for method, outcome in outcomes.items():
            with self.subTest(method):
                outcome.result()


if __name__ == "__main__":
    unittest.main()
