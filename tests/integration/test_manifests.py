"""docs/examples/containers says only what the program takes: its settings, verbs and flags are there. tests/ecosystem runs it."""
import glob
import os
import re
import shlex
import unittest

import yaml
from checkout import CONTAINERS
from remora import run


def each_list(value):
    """All lists of words, however deep."""
    if isinstance(value, list) and value and all(isinstance(one, str) for one in value):
        yield value
    elif isinstance(value, (list, dict)):
        for one in value.values() if isinstance(value, dict) else value:
            yield from each_list(one)


def commands_of(words):
    """Those of Remora in a command line, which may be a shell's."""
    if words[0] in ("checkout", "node"):  # of the image, whose entry point is the program
        yield words
    elif words[0] == "remora":
        yield words[1:]
    elif words[0] == "CMD":  # a health check of Compose
        yield from commands_of(words[1:])
    elif words[:2] == ["sh", "-c"]:
        for part in re.split(r"&&|\|\||[;'\n]", words[2].replace("$$", "$")):
            part = shlex.split(part.strip().removeprefix("exec "))
            if part[:1] == ["remora"]:
                yield part[1:]


class Manifests(unittest.TestCase):
    def setUp(self):
        self.texts, self.commands = {}, []
        for path in glob.glob(f"{CONTAINERS}/**/*", recursive=True):
            if os.path.isfile(path):
                with open(path, encoding="utf-8") as file:
                    self.texts[path] = file.read()
                if path.endswith(".yaml"):
                    for words in each_list(list(yaml.safe_load_all(self.texts[path]))):
                        self.commands += commands_of(words)

    def test_settings(self):
        known = set(re.findall(r"REMORA_\w+", run("node", "--help").stdout.decode()))
        for path, text in self.texts.items():
            self.assertLessEqual(set(re.findall(r"REMORA_\w+", text)), known, path)

    def test_commands(self):
        self.assertGreater(len(self.commands), 5)
        for words in self.commands:
            with self.subTest(words=words):
                verb = words[:2] if words[0] in ("volume", "cluster") else words[:1]
                help_ = run(*verb, "--help")
                self.assertEqual(help_.returncode, 0)
                for flag in (word.partition("=")[0] for word in words if word.startswith("--")):
                    self.assertRegex(help_.stdout.decode(), rf"(?m)^ .*{flag}\b")

    def test_the_chart_has_the_version_of_the_programs(self):
        with open(os.path.join(CONTAINERS, "../../../node/helm/Chart.yaml"), encoding="utf-8") as file:
            self.assertEqual(run("--version").stdout.decode(), f"remora {yaml.safe_load(file)['version']}\n")

    def test_the_charts_endpoint_does_not_apply_to_sts(self):
        with open(os.path.join(CONTAINERS, "../../../node/helm/templates/voters.yaml"), encoding="utf-8") as file:
            self.assertEqual(re.findall(r"AWS_ENDPOINT\w+", file.read()), ["AWS_ENDPOINT_URL_S3"])

    def test_no_example_mounts_over_the_default_socket(self):
        with open(os.path.join(CONTAINERS, "../README.md"), encoding="utf-8") as file:
            places = re.findall(r"(?:-v \w+:|remora mount \w+ )(/[\w/]*)", file.read())
        self.assertGreater(len(places), 5)
        for place in places:
            for socket in ("/run/remora/", "/run/user/1000/remora/", "/tmp/remora-1000/"):
                self.assertFalse(socket.startswith(place.rstrip("/") + "/"), place)


if __name__ == "__main__":
    unittest.main()
