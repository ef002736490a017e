"""docs/examples run as their README says, on two nodes; so does the client with which docs/reference/api.md begins."""
import os
import pathlib
import re
import signal
import subprocess
import sys
import unittest

import guides
from guides import environment
from mounting import FUSE
from remora import REMORA, SLOW, Alone, Cluster

DOCS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs")
EXAMPLES = os.path.join(DOCS, "examples")


def example(node, place, name, *arguments, volume, **options):
    """The command line of an example, as the README has it."""
    words = [REMORA, "run", "-v", volume, "--", sys.executable, os.path.join(EXAMPLES, name), place, *arguments]
    return subprocess.Popen(words, env=environment(node), stdout=subprocess.PIPE, text=True, **options)


def output_of(process):
    text, _ = process.communicate(timeout=300 * SLOW)
    if process.returncode != 0:
        raise AssertionError(f"{process.args}: exit {process.returncode}\n{text}")
    return text


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Examples(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.cluster.add("n2").start().wait_cluster()

    def place(self, name):
        return os.path.join(self.cluster.directory, name)

    def test_the_first_session_prints_what_it_shows(self):
        def without_ids(text):
            return re.sub("[0-9a-f]{32}", "ID", text)

        with Alone() as node:
            session = guides.session("guides/everyday.md", "A first session", {"/models": self.place("mounted")})
            self.assertTrue(session)
            for command, expected in session:
                self.assertEqual(without_ids(guides.run(node, command)), without_ids(expected))

    def test_the_mounts_in_the_readme_are_those_of_the_guide(self):
        self.assertEqual(guides.commands("../README.md", "Mount your model"), guides.commands("guides/in-place.md", "The first mount")[:3])

    def test_weights(self):
        model = self.place("model")
        subprocess.run([sys.executable, os.path.join(EXAMPLES, "make_weights.py"), model], check=True)
        self.cluster[1].cli("volume", "create", "weights")
        self.cluster[1].cli("put", "weights", model, "/")
        place = self.place("models")
        readers = [example(node, f"{place}/model", "load_weights.py", volume=f"weights:{place}:ro") for node in self.cluster.nodes * 2]
        outputs = {output_of(reader) for reader in readers}
        self.assertEqual(len(outputs), 1, outputs)
        self.assertIn("4 layers", outputs.pop())

    def test_training_goes_on_elsewhere(self):
        first, second = self.cluster.nodes
        place = self.place("run")
        first.cli("volume", "create", "runs")
        training = example(first, place, "train.py", "--epochs", "1000000", volume=f"runs:{place}", start_new_session=True)
        with training:
            for line in training.stdout:
                if line.startswith("epoch 3:"):
                    break
            os.killpg(training.pid, signal.SIGKILL)
            last = sum(line.startswith("epoch ") for line in training.stdout) + 3  # printed once it was committed
        lines = output_of(example(second, place, "train.py", "--epochs", str(last + 5), volume=f"runs:{place}")).splitlines()
        self.assertIn(lines[0], (f"going on after epoch {last}", f"going on after epoch {last + 1}"))
        self.assertTrue(lines[-1].startswith(f"epoch {last + 5}: y = "))

    def test_a_producer_and_consumers(self):
        first, second = self.cluster.nodes
        place = self.place("tables")
        first.cli("volume", "create", "tables")
        consumers = [example(node, place, "consume_tables.py", "--parts", "20", volume=f"tables:{place}:ro") for node in (first, second)]
        output_of(example(first, place, "produce_tables.py", "--parts", "20", volume=f"tables:{place}:commit=success"))
        for consumer in consumers:
            self.assertEqual(output_of(consumer), f"20 parts, sum {20 * 499500}\n")


class Training(unittest.TestCase):
    def test_only_a_job_with_group_commits_chooses_how_its_run_commits(self):
        pages = [pathlib.Path(DOCS, "../README.md"), *pathlib.Path(DOCS).rglob("*.md")]
        commands = [command for page in pages for command in re.findall(r"remora run (-v .*?) -- .*\b(train\w*)\.py", page.read_text(encoding="utf-8"))]
        self.assertGreater(len(commands), 5)
        for command, program in commands:
            self.assertEqual(re.findall(r":commit=(\w+)", command), ["success"] if program == "train_distributed" else [])


class FirstClient(unittest.TestCase):
    def test_publishes_a_file(self):
        with open(os.path.join(DOCS, "reference/api.md"), encoding="utf-8") as page:
            program = re.search(r"```python\n(.*?)```", page.read(), re.S).group(1)
        with Cluster(1) as cluster:
            socket = "/run/remora/remora.sock"
            self.assertIn(socket, program)
            output = subprocess.run([sys.executable, "-c", program.replace(socket, cluster[1].socket)], capture_output=True, text=True, check=True)
            self.assertIn("'paths': 1", output.stdout)
            self.assertEqual(cluster[1].cli("cat", "notes", "today.txt").stdout, b"hello")


if __name__ == "__main__":
    unittest.main()
