"""A commit reports a lost version if, and only if, there is one; also when the commit ran in the background."""
import json
import unittest

import remora
from metrics import get, parse


class LostVersions(unittest.TestCase):
    def setUp(self):
        self.port = remora.free_ports(1)[0]
        self.cluster = remora.Cluster(1).start()
        self.addCleanup(self.cluster.close)
        self.cache = self.cluster.add("cache", "--metrics", f"127.0.0.1:{self.port}").start()
        self.cache.wait_cluster()
        self.cluster[1].cli("volume", "create", "v")
        self.first, self.second = self.cluster[1].api(), self.cache.api()
        self.addCleanup(self.first.close)
        self.addCleanup(self.second.close)

    def lost(self):
        return [version["path"] for version in self.second.call("volume.history", name="v")["versions"]]

    def conflicts(self):
        return [finding for finding in self.second.call("node.doctor")["findings"] if finding["check"] == "conflicts"]

    def test_writers_that_lose_nothing_get_no_warning(self):
        self.cluster[1].cli("put", "v", "-", "/old", input=b"removed by both")
        writers = [(api, api.view("v")) for api in (self.first, self.second)]
        for i, (api, view) in enumerate(writers):
            api.write(view, f"new/deep/file{i}", b"%d" % i)
            api.write(view, "same", b"the same bytes" * 100)
            api.call("fs.remove", view=view, path="old")
        self.assertEqual([api.commit(view)["lost"] for api, view in writers], [[], []])
        self.assertEqual(self.lost(), [])
        # The directories did not conflict, whatever takes their name later.
        self.cache.cli("rm", "-r", "v", "/new")
        self.cache.cli("put", "v", "-", "/new", input=b"a file")
        self.assertEqual(self.lost(), [])
        self.assertNotIn("version_lost", self.cache.tail())

    def test_a_background_commit_reports_a_lost_version(self):
        view = self.second.view("v", label="job", auto=True)
        self.cluster[1].cli("put", "v", "-", "/d/result", input=b"of the first writer")
        self.second.write(view, "d/result", b"of the second writer")
        remora.wait_for("the loss is not logged", lambda: 'version_lost volume=v paths=1 path="d/result"' in self.cache.tail())
        self.assertEqual(self.lost(), ["d/result"])
        self.assertEqual(parse(get(self.port)[1])["remora_lost_versions_total"], 1)
        self.assertEqual([(finding["state"], "d/result" in finding["text"]) for finding in self.conflicts()], [("warning", True)])
        # The next explicit commit reports the loss once, although it has nothing to commit.
        result = self.cache.cli("commit", "v", "--json")
        self.assertEqual(json.loads(result.stdout)["lost"], ["d/result"])
        self.assertIn(b"remora cat v d/result --at", result.stderr)
        self.assertEqual(self.second.commit(view)["lost"], [])
        self.assertEqual(self.conflicts(), [])

    def test_a_conflict_keeps_its_time_after_a_crash(self):
        view = self.second.view("v")
        self.cluster[1].cli("put", "v", "-", "/result", input=b"of the first writer")
        self.second.write(view, "result", b"of the second writer")
        self.second.commit(view)
        (before,) = self.second.call("node.conflicts")["conflicts"]

        self.cache.kill()
        self.cache.start().wait_cluster()
        self.cache.cli("ls", "v")
        with self.cache.api() as api:
            self.assertIn([conflict["time_ms"] for conflict in api.call("node.conflicts")["conflicts"]], ([], [before["time_ms"]]))


if __name__ == "__main__":
    unittest.main()
