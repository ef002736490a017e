"""The Grafana dashboard and the alert rules of docs/examples ask for what a real node exports, by its name and labels."""
import json
import os
import re
import shutil
import subprocess
import unittest

import yaml

import remora
from metrics import get

EXAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "examples")
ALERTS = os.path.join(EXAMPLES, "alerts")
SELECTOR = re.compile(r"\b((?:remora|process)_[a-z0-9_]+)\b(?:\{([^}]*)\})?")
ADDED = {"job", "instance"}  # by Prometheus, to each series


def load(path):
    with open(path, encoding="utf-8") as f:
        return json.load(f) if path.endswith(".json") else yaml.safe_load(f)


def rules():
    return [rule for group in load(os.path.join(ALERTS, "remora.yml"))["groups"] for rule in group["rules"]]


def panels():
    return [panel for panel in load(os.path.join(EXAMPLES, "grafana", "remora.json"))["panels"] if panel["type"] != "row"]


class Dashboards(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        directory = cls.enterClassContext(remora.scratch())
        port = remora.free_ports(1)[0]
        node = remora.Node(directory, "n1", remora.free_ports(1)[0], ["--metrics", f"127.0.0.1:{port}"]).start()
        node.wait_cluster()
        node.cli("volume", "create", "v")
        text = get(port)[1]
        # name → label → values. The gauges of buckets have no series here, since the volume has no bucket.
        cls.exported = {name: {"volume": set()} for name in re.findall(r"^# TYPE (remora_volume_bucket_\w+)", text, re.MULTILINE)}
        for name, labels in re.findall(r"^([a-z_][a-z0-9_]*)(?:\{(.*)\})? ", text, re.MULTILINE):
            known = cls.exported.setdefault(name, {})
            for label, value in re.findall(r'([a-z]+)="([^"]*)"', labels):
                known.setdefault(label, set()).add(value)

    def check(self, expression, where):
        """Every series and every label in it exists; so does a value that is asked for by name."""
        found = SELECTOR.findall(expression)
        self.assertTrue(found or "up{" in expression, where)
        labels = set()
        for name, selected in found:
            self.assertIn(name, self.exported, where)
            labels |= set(self.exported[name]) | ADDED
            for label, operator, value in re.findall(r'([a-z]+)(=~?)"([^"]*)"', selected):
                self.assertIn(label, set(self.exported[name]) | ADDED, where)
                if operator == "=" and not value.startswith("$") and label not in ADDED:
                    self.assertIn(value, self.exported[name][label], where)
        for grouped in re.findall(r"\b(?:by|on|group_right) \(([^)]*)\)", expression):
            self.assertLessEqual({label for label in re.split(", *", grouped) if label}, labels, where)
        return labels

    def test_alerts(self):
        names = [rule["alert"] for rule in rules()]
        self.assertLessEqual({"RemoraError", "RemoraWarning", "RemoraNodeDown"}, set(names))
        self.assertEqual(len(names), len(set(names)))
        for rule in rules():
            labels = self.check(rule["expr"], rule["alert"])
            self.assertIn(rule["labels"]["severity"], ("critical", "warning"))
            for text in (rule["annotations"]["summary"], rule["annotations"]["description"]):
                self.assertLessEqual(set(re.findall(r"\$labels\.([a-z]+)", text)), labels | ADDED, rule["alert"])
            self.assertTrue(rule["annotations"]["description"].endswith("."), rule["alert"])

    def test_dashboard(self):
        self.assertGreater(len(panels()), 15)
        for panel in panels():
            self.assertTrue(panel["description"].endswith("."), panel["title"])
            for target in panel["targets"]:
                labels = self.check(target["expr"], panel["title"])
                self.assertLessEqual(set(re.findall(r"\{\{([a-z]+)\}\}", target["legendFormat"])), labels, panel["title"])
        board = load(os.path.join(EXAMPLES, "grafana", "remora.json"))
        variables = {variable["name"] for variable in board["templating"]["list"]}
        self.assertLessEqual(set(re.findall(r"\$\{?([a-z]+)", json.dumps(board))), variables)
        for variable in board["templating"]["list"]:
            if variable["type"] == "query":
                self.check(variable["query"]["query"], variable["name"])

    def test_verbs_that_they_name_exist(self):
        texts = [text for rule in rules() for text in rule["annotations"].values()] + [panel["description"] for panel in panels()]
        verbs = {verb for text in texts for verb in re.findall(r"`remora ([a-z ]+?)(?: --[a-z]+)?`", text)}
        self.assertGreater(len(verbs), 4)
        for verb in verbs:
            self.assertIn("usage: remora " + verb, remora.run("help", *verb.split()).stdout.decode(), verb)

    @unittest.skipUnless(shutil.which("promtool"), "there is no promtool; `sh tests/run.sh gate ecosystem` has one")
    def test_prometheus_takes_the_rules(self):
        for arguments in (["check", "rules", "--lint=all", "remora.yml"], ["test", "rules", "test.yml"]):
            result = subprocess.run(["promtool", *arguments], cwd=ALERTS, capture_output=True, text=True)
            self.assertEqual(result.returncode, 0, result.stdout + result.stderr)


if __name__ == "__main__":
    unittest.main(verbosity=2)
