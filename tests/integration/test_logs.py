"""What an operator would be woken for is in the log, under the name and level that docs/reference/monitoring.md gives it."""
import glob
import os
import re
import shutil
import signal
import time
import unittest

import remora

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
LINE = re.compile(r"^\S+Z (debug|info|warning|error) ([a-z_]+)\b", re.MULTILINE)


def documented():
    """event → its levels"""
    with open(os.path.join(ROOT, "docs/reference/monitoring.md"), encoding="utf-8") as f:
        section = f.read().split("\n## Logs\n")[1].split("\n## ")[0]
    rows = [line.split("|") for line in section.splitlines() if line.startswith("| `")]
    events = {}
    for row in rows:
        for event in re.findall(r"`([a-z_]+)`", row[1]):
            events.setdefault(event, set()).update(level.strip() for level in row[2].split(","))
    return events


class Logs(unittest.TestCase):
    def logged(self, node, event, level):
        remora.wait_for(f"{node.name} logs {event}", lambda: (level, event) in LINE.findall(node.tail(1 << 20)))
        self.assertIn(level, documented()[event])

    def test_the_table_has_every_event_and_no_other(self):
        said = set()
        for path in glob.glob(os.path.join(ROOT, "node", "src", "**", "*.c"), recursive=True):
            with open(path, encoding="utf-8") as f:
                for call in re.findall(r"node_log\(([^;]*?);", f.read(), re.DOTALL):
                    before_format = call.split('="')[0].split("=%")[0]
                    said.update(re.findall(r'"([a-z_]+)"', before_format)[:2])
        self.assertEqual(said - set(documented()), set())
        self.assertEqual(set(documented()) - said, set())

    def test_little_room(self):
        with remora.scratch() as directory:
            node = remora.Node(directory, "n1", remora.free_ports(1)[0], ["--free-space", "1000T"]).start()
            self.logged(node, "disk_low", "warning")

    def test_a_graceful_stop_logs_no_error(self):
        """The only voter is paused while it leaves, so that its check of every second falls into that time."""
        with remora.Cluster(1) as cluster:
            voter, cache = cluster[1], cluster.add("cache").start()
            cache.cli("volume", "create", "v")
            voter.process.terminate()
            self.logged(voter, "stopping", "info")
            voter.process.send_signal(signal.SIGSTOP)
            self.logged(cache, "control_stopped", "error")
            time.sleep(1)
            voter.process.send_signal(signal.SIGCONT)
            self.assertEqual(voter.process.wait(), 0)
            self.assertNotIn(" error ", voter.tail())

    def test_commits_that_nobody_asked_for_fail(self):
        with remora.Cluster(3, arguments=["--background-commit", "1", "--shutdown-timeout", "2", "--capacity", "1M"]) as cluster:
            with cluster[1].api() as api:
                for name in ("v", "full"):
                    api.call("volume.create", name=name)
                view = api.view("full", label="work", auto=True)
                for offset in (0, 1 << 20):
                    api.call("fs.write", view=view, path="f", offset=offset, data=os.urandom(1 << 20), create=True)
                self.logged(cluster[1], "background_commit", "warning")
                view = api.view("v", label="work", auto=True)
                cluster[2].kill()
                cluster[3].kill()
                api.write(view, "f", b"1")
                self.logged(cluster[1], "volumes_stopped", "error")
                self.logged(cluster[1], "control_stopped", "error")
            self.assertEqual(cluster[1].stop(), 1)
            self.logged(cluster[1], "shutdown_unfinished", "warning")

    @unittest.skipIf(remora.SLOW > 1, "a sanitizer does not bear the library that moves clocks")
    def test_a_clock_and_a_credential(self):
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            key = os.path.join(cluster.directory, "ends")
            remora.run("keygen", key, "--from", cluster.key, "--role", "cache", "--expires", "3d", check=True)
            node = cluster.add("later", key=key)
            node.environment = remora.faketime(3600)
            node.start().wait_cluster()
            self.logged(node, "key_expires", "warning")
            self.assertIn("hours=70", node.tail(1 << 20))
            node.cli("put", "v", "-", "/f", input=b"x")
            self.logged(node, "clock", "warning")

    def test_a_copy_of_a_store_beside_it(self):
        with remora.Cluster(3) as cluster:
            cluster[1].cli("volume", "create", "v")
            self.assertEqual(cluster[3].stop(), 0)
            self.logged(cluster[1], "member_dead", "warning")
            copy = cluster.add("copy", "--vote")
            shutil.copytree(cluster[3].data, copy.data)
            cluster[3].start(wait=False)
            copy.start(wait=False)
            remora.wait_for("one of them becomes another store", lambda: any("error identity_renewed" in node.tail(1 << 20) for node in (cluster[3], copy)))

    def test_somebody_of_another_cluster(self):
        with remora.Cluster(1) as cluster:
            other = remora.Node(cluster.directory, "other", remora.free_ports(1)[0], ["--key", cluster.key]).start()
            other.cli("cluster", "init")
            other.stop()
            other.arguments += ["--join", cluster[1].endpoint]
            other.start()
            self.logged(other, "transport", "warning")
            remora.wait_for("it says why", lambda: "it belongs to cluster" in cluster[1].tail(1 << 20))


if __name__ == "__main__":
    unittest.main(verbosity=2)
