"""Which view a verb is about if it is given a volume, where it is mounted, and what becomes of a path that two writers have changed."""
import os
import unittest

import remora
from mounting import FUSE


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Views(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "weights")
        self.at = os.path.realpath(self.at)

    def mount(self, name):
        path = os.path.join(self.at, name)
        self.node.cli("mount", "weights", path)
        self.addCleanup(self.node.cli, "umount", path, check=None)
        return path

    def write(self, *names, text="text"):
        with open(os.path.join(*names), "w", encoding="utf-8") as f:
            f.write(text)

    def fail_run(self, text):
        """A program that writes f, or removes it if there is no text, and fails; the label of what it leaves."""
        does = f"echo {text} > {self.at}/run/f" if text else f"rm {self.at}/run/f"
        self.node.cli("run", "-v", f"weights:{self.at}/run:commit=success", "--", "sh", "-c", f"{does}; exit 1", check=1)
        return next(line.split("--label ")[1] for line in self.node.cli("discard").stdout.decode().splitlines() if "--label run-" in line)

    def test_only_views_in_which_somebody_works_count(self):
        first = self.mount("first")
        self.node.cli("umount", first)
        second = self.mount("second")
        self.node.cli("mount", "weights", self.node.log, check=1)
        with self.node.api() as api:
            api.view("weights", label="idle")
        self.write(second, "f")
        self.node.cli("commit", "weights")
        self.node.cli("hold", "weights")
        self.node.cli("hold", "weights", "--release")
        self.node.cli("reload", "weights")
        self.assertEqual(self.node.cli("cat", "weights", "f").stdout, b"text")

    def test_if_several_fit_each_is_said_with_the_command_that_chooses_it(self):
        places = [self.mount(name) for name in ("first", "second")]
        label = self.fail_run("half")
        commands = [f"remora reload {place}" for place in places] + [f'remora reload weights --label "{label}"']
        said = self.node.cli("reload", "weights", check=2).stderr.decode()
        for command in commands:
            self.assertIn(f"`{command}`", said)
            self.node.cli(*command.replace('"', "").split()[1:])

    def test_a_part_of_a_volume_is_none(self):
        for verb in "commit", "reload", "hold":
            self.assertIn(f"remora {verb} weights\n", self.node.cli(verb, "weights:/llama", check=1).stderr.decode())

    def test_who_has_replaced_newer_work_learns_whose_it_was_and_how_it_comes_back(self):
        label = self.fail_run("old")
        self.node.cli("put", "weights", "-", "/f", input=b"newer")
        said = self.node.cli("commit", "weights", "--label", label).stderr.decode()
        self.assertRegex(said, r"warning: f was also written elsewhere: the version of this commit has replaced the version of n1 from \d{4}-\d\d-\d\d ")
        self.assertEqual(self.node.cli("cat", "weights", "f").stdout, b"old\n")
        advised = said.split("`remora cat ")[1].split("`")[0].split()
        self.assertEqual(self.node.cli("cat", *advised).stdout, b"newer")
        self.assertIn("`restore` instead of `cat` replaces the current one", said)
        self.node.cli("restore", *advised)
        self.assertEqual(self.node.cli("cat", "weights", "f").stdout, b"newer")
        label = self.fail_run("")
        self.node.cli("put", "-f", "weights", "-", "/f", input=b"newest")
        said = self.node.cli("commit", "weights", "--label", label).stderr.decode()
        self.assertIn("the removal by this commit has replaced the version of n1 from ", said)
        self.node.cli("restore", *said.split("`remora cat ")[1].split("`")[0].split())
        self.assertEqual(self.node.cli("cat", "weights", "f").stdout, b"newest")

    def test_a_mount_that_fails_leaves_no_directory(self):
        os.mkdir(os.path.join(self.at, "models"))
        for said, *words in (
                ('did you mean "weights"?', "weihgts", "new"), ("write a path in a volume as weights:/models", "weights/models", "new"),
                ("the volume comes first, `remora mount weights ./models`", "./models", "weights"),
                ("the volume comes first: `remora mount weights models`", "models", "weights")):
            self.assertIn(said, self.node.cli("mount", *words, check=1, cwd=self.at).stderr.decode())
            self.assertEqual(os.listdir(self.at), ["models"])
        self.node.cli("mount", "weights", "new", "--socket", os.path.join(self.at, "none"), "--timeout", "0.1", check=3, cwd=self.at)
        self.node.cli("put", "weights", "-", "/file", input=b"x")
        self.node.cli("mount", "weights:file", "new", check=1, cwd=self.at)
        self.assertEqual(os.listdir(self.at), ["models"])


if __name__ == "__main__":
    unittest.main()
