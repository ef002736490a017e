"""A snapshot does not silently lack what was just written in a mount of the same node."""
import os
import subprocess
import sys
import unittest

import remora
from csi import NAMES
from mounting import mounted, mounts
from shared_mounts import write

PACKAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "node", "python", "src")


@mounts
class Pending(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        """No timer commits during these tests."""
        cls.node = cls.enterClassContext(remora.Alone("--background-commit", "3600"))

    def mount(self, *options):
        """Mounts a new volume, and overwrites its file `model` there."""
        self.volume = next(NAMES)
        self.node.cli("volume", "create", self.volume)
        self.node.cli("put", self.volume, "-", "/model", input=b"old")
        self.top = self.enterContext(mounted(self.node, self.volume, *options, name=self.volume))
        write(f"{self.top}/model", b"new")

    def warnings(self, *arguments, **options):
        return [line for line in self.node.cli(*arguments, **options).stderr.decode().splitlines() if " lacks " in line]

    def cat(self, volume, path="/model"):
        return self.node.cli("cat", volume, path).stdout

    def test_tags_and_clones_have_the_finished_changes(self):
        self.mount()
        self.assertEqual(self.warnings("tag", self.volume, "v1"), [])
        self.assertEqual(self.cat(f"{self.volume}@v1"), b"new")

        write(f"{self.top}/model", b"newer")
        self.assertEqual(self.warnings("volume", "clone", self.volume, f"{self.volume}-clone"), [])
        self.assertEqual(self.cat(f"{self.volume}-clone"), b"newer")

    def test_copies_have_the_finished_changes(self):
        self.mount()
        self.assertEqual(self.warnings("cp", self.volume, "/model", "/best"), [])
        self.assertEqual(self.cat(self.volume, "/best"), b"new")

        script = f"""if True:
            import pathlib, remora
            volume = remora.Volume.from_name("{self.volume}", socket="{self.node.socket}")
            pathlib.Path("{self.top}/model").write_bytes(b"second")
            volume.copy_files(["model"], "second")
            pathlib.Path("{self.top}/model").write_bytes(b"third")
            volume.copy_from("{self.volume}", "/model", "third")"""
        subprocess.run([sys.executable, "-P", "-c", script], env={**os.environ, "PYTHONPATH": PACKAGE}, check=True)
        self.assertEqual([self.cat(self.volume, path) for path in ("/second", "/third")], [b"second", b"third"])

        with open(f"{self.top}/model", "wb", buffering=0) as file:
            file.write(b"\0half")
            (warning,) = self.warnings("cp", self.volume, "/model", "/best")
        self.assertIn(f"the copy lacks 1 uncommitted change in {self.top} (model)", warning)
        self.assertEqual(self.cat(self.volume, "/best"), b"third")

    def test_a_restore_undoes_the_finished_changes(self):
        self.mount()
        self.node.cli("tag", self.volume, "good")
        script = f'import remora; remora.Volume.from_name("{self.volume}", socket="{self.node.socket}").restore("good")'
        restores = (lambda: self.node.cli("restore", f"{self.volume}@good"),
                    lambda: self.node.cli("restore", self.volume, "/model"),
                    lambda: subprocess.run([sys.executable, "-P", "-c", script], env={**os.environ, "PYTHONPATH": PACKAGE}, check=True))
        for restore in restores:
            write(f"{self.top}/model", b"bad")
            restore()
            self.node.cli("commit", self.top)
            self.assertEqual(self.cat(self.volume), b"new")
            self.node.cli("reload", self.top)

    def test_a_snapshot_of_a_version_commits_nothing(self):
        self.mount()
        self.node.cli("tag", self.volume, "v1")
        write(f"{self.top}/model", b"newer")

        self.assertEqual(self.warnings("tag", f"{self.volume}@v1", "v2"), [])
        self.node.cli("tag", "--delete", self.volume, "v2")
        self.assertEqual(self.cat(self.volume), b"new")

    def test_an_unfinished_file_is_left_out_and_named(self):
        for options in (), ("--shared",):
            self.mount(*options)
            write(f"{self.top}/notes", b"finished")
            with open(f"{self.top}/model", "wb", buffering=0) as file:
                file.write(b"\0half")
                (warning,) = self.warnings("tag", self.volume, "v1")

            self.assertIn(f"the tag lacks 1 uncommitted change in {self.top} (model)", warning)
            self.assertEqual((self.cat(f"{self.volume}@v1"), self.cat(f"{self.volume}@v1", "/notes")), (b"new", b"finished"))

    def test_manual_and_held_mounts_are_only_named(self):
        for options, cause in (("--commit", "manual"), "does not commit automatically"), ((), "is held"):
            self.mount(*options)
            if not options:
                self.node.cli("hold", self.top)

            (warning,) = self.warnings("tag", self.volume, "v1")
            self.assertRegex(warning, f"{self.top} .model.: that mount {cause}")
            self.assertEqual(self.cat(self.volume), b"old")

    def test_readers_only_mention_the_changes(self):
        self.mount()
        scratch = f"{self.node.directory}/{self.volume}-"
        self.addCleanup(remora.unmount_below, f"{scratch}mount")
        for command in (("get", self.volume, "/model", f"{scratch}get"), ("checkout", self.volume, f"{scratch}checkout"),
                        ("mount", self.volume, f"{scratch}mount"), ("run", "-v", f"{self.volume}:{scratch}run", "--", "true")):
            with self.subTest(command[0]):
                (warning,) = self.warnings(*command)
                self.assertIn(f"1 uncommitted change in {self.top} (model)", warning)
        self.assertEqual(self.cat(self.volume), b"old")

    def test_changes_elsewhere_in_the_volume_are_not_mentioned(self):
        self.mount()
        self.node.cli("put", self.volume, "-", "/other", input=b"other")
        self.assertEqual(self.warnings("get", self.volume, "/other", "-"), [])

    def test_python_behaves_the_same(self):
        self.mount()
        script = f"""if True:
            import remora
            volume = remora.Volume.from_name("{self.volume}", socket="{self.node.socket}")
            with volume.mount("{self.top}-second"):
                pass
            volume.tag("v1")
            with open("{self.top}/model", "wb") as file:
                file.write(b"newer")
            with open("{self.top}/half", "wb", buffering=0) as file:
                file.write(bytes(10))
                volume.clone("{self.volume}-clone")"""
        result = subprocess.run([sys.executable, "-P", "-c", script], env={**os.environ, "PYTHONPATH": PACKAGE}, capture_output=True, text=True)

        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual([line.partition(":")[0] for line in result.stderr.splitlines()],
                         [f"the latest commit of {self.volume} lacks 1 uncommitted change in {self.top} (model)",
                          f"the clone lacks 1 uncommitted change in {self.top} (half)"])
        self.assertEqual((self.cat(f"{self.volume}@v1"), self.cat(f"{self.volume}-clone")), (b"new", b"newer"))


if __name__ == "__main__":
    unittest.main()
