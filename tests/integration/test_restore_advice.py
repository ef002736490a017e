"""After an interrupted save, the commands that Remora suggests lead to the last explicit commit, and never past it."""
import json
import os
import pathlib
import re
import shlex
import subprocess
import unittest

import remora
from mounting import FUSE, mounted
from releases import PREVIOUS, needs_previous, restart
from remora import Cluster, wait_for

OLD, GOOD, HALF = b"\0old" * 2000, b"\0good" * 2000, b"\0half"

# It begins to rewrite the file $0, says so, and fails when its input ends.
STALLED_SAVE = 'exec 3>"$0"; printf "\\0half" >&3; echo saving; read _; exit 1'


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Advice(unittest.TestCase):
    """A cache has the mounts, and the voter is the other node."""

    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(1))
        self.voter, self.node = self.cluster[1], self.cluster.add("cache", "--background-commit", "1").start()
        self.node.wait_cluster()
        self.node.cli("volume", "create", "v")
        self.place = os.path.join(self.node.directory, "place")

    def log(self) -> list[dict]:
        return json.loads(self.voter.cli("log", "v", "--json").stdout)["commits"]

    def published(self, name: str) -> bytes:
        return self.voter.cli("cat", "v", name, check=None).stdout

    def is_committing(self) -> bool:
        return bool(json.loads(self.node.cli("mounts", "--json").stdout)["mounts"][0]["committing"])

    def save_in_background(self, top: str, name: str, data: bytes) -> None:
        pathlib.Path(top, name).write_bytes(data)
        wait_for(f"{name} is not published", lambda: self.published(name) == data)
        wait_for("the commit has not ended", lambda: not self.is_committing())

    def suggested_version(self, said: bytes) -> str:
        (version,) = re.findall(r"`remora restore (v@[0-9a-f]{32}) PATH`", said.decode())
        return version

    def last_explicit_version(self) -> str:
        return next(f"v@{commit['commit']}" for commit in self.log() if not commit["background"])

    def run_script(self, mode: str, script: str) -> bytes:
        words = "run", "-v", f"v:{self.place}{mode}", "--", "sh", "-c", script, f"{self.place}/model"
        return self.node.cli(*words, check=None).stderr

    def begin_stalled_save(self, mode: str, *options: str) -> subprocess.Popen:
        self.node.cli("put", "v", "-", "/model", input=GOOD)
        words = "run", *options, "-v", f"v:{self.place}{mode}", "--", "sh", "-c", STALLED_SAVE, f"{self.place}/model"
        run = self.enterContext(subprocess.Popen([self.node.program, "--socket", self.node.socket, *words], stdin=subprocess.PIPE,
                                                 stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.assertEqual(run.stdout.readline(), b"saving\n")
        return run

    def test_a_commit_that_the_timer_has_anticipated_is_restored(self) -> None:
        top = self.enterContext(mounted(self.node, "v"))
        os.mkdir(f"{top}/run")
        pathlib.Path(top, "run/last.pt").write_bytes(OLD)
        self.node.cli("commit", top)
        self.save_in_background(top, "run/last.pt", GOOD)

        nothing = json.loads(self.node.cli("commit", top, "--json").stdout)
        self.assertEqual(nothing["paths"], 0)
        self.assertNotIn(nothing["commit"], [commit["commit"] for commit in self.log()])

        self.save_in_background(top, "run/last.pt", HALF)
        self.save_in_background(top, "run/ck-4.pt", HALF)
        version = self.last_explicit_version()
        self.assertEqual(self.voter.cli("log", "v").stderr, b"")
        self.assertEqual(self.suggested_version(self.voter.cli("restore", "v", "run/last.pt").stderr), version)

        for _ in range(2):
            self.voter.cli("restore", version, "run")
            self.assertEqual(self.published("run/last.pt"), GOOD)
            self.assertEqual(self.voter.cli("ls", "v", "run").stdout, b"run/last.pt\n")

    def test_only_a_background_commit_is_confirmed_and_only_once(self) -> None:
        top = self.enterContext(mounted(self.node, "v"))
        root = os.open(top, os.O_RDONLY)
        self.addCleanup(os.close, root)
        self.node.cli("commit", top)
        self.assertEqual(self.log(), [])

        for data, commit in (OLD, lambda: self.node.cli("commit", top)), (GOOD, lambda: os.fsync(root)):
            self.save_in_background(top, "model", data)
            commit()
            commit()
            self.assertEqual([(entry["background"], entry["paths"]) for entry in self.log()[:2]], [(False, 0), (True, 1)])

        self.voter.cli("show", "v", self.log()[0]["commit"])

    def test_a_commit_without_changes_needs_no_quorum(self) -> None:
        top = self.enterContext(mounted(self.node, "v"))
        self.save_in_background(top, "model", GOOD)

        self.voter.stop()
        self.assertIn(b"nothing to commit", self.node.cli_answered("commit", top, "--timeout", "1").stderr)
        self.voter.start().wait_cluster()
        self.save_in_background(top, "model", OLD)

    @needs_previous
    def test_the_previous_release_reads_a_confirmation(self) -> None:
        with mounted(self.node, "v") as top:
            self.save_in_background(top, "model", GOOD)
            self.node.cli("commit", top)
            self.save_in_background(top, "model", HALF)
        version = self.last_explicit_version()

        for node in self.node, self.voter:
            restart(node, PREVIOUS)
            self.assertEqual(node.cli("cat", version, "model").stdout, GOOD)
        self.node.cli("restore", version, "model")
        self.assertEqual(self.published("model"), GOOD)

    def test_a_failed_run_names_its_last_explicit_commit(self) -> None:
        commit = f"{self.node.program} commit {self.place}"
        said = self.run_script("", f'printf good >"$0"; {commit}; exec >"$0"; printf "\\0half"; exit 1')
        self.assertEqual(self.published("model"), HALF)
        self.assertNotIn(b"v@COMMIT", said)
        self.assertNotIn(b"were moved to", said)

        self.voter.cli("restore", self.suggested_version(said), "/")
        self.assertEqual(self.published("model"), b"good")

    def test_a_failed_run_never_names_the_commit_of_another_job(self) -> None:
        """The other job is on the same node, and commits last."""
        other = f"echo | {self.node.program} put -q --force v - /theirs"
        self.assertNotIn(b"explicit commit", self.run_script("", f'{other}; echo row >>"$0"; exit 1'))

        own = f"{self.node.program} commit {self.place}"
        said = self.run_script("", f'echo row >>"$0"; {own}; {other}; echo row >>"$0"; exit 1')
        _, ours, *_ = (commit["commit"] for commit in self.log() if not commit["background"])
        self.assertEqual(self.suggested_version(said), f"v@{ours}")

    def test_a_failed_run_prints_the_commands_that_restore_the_files_which_it_replaced_last(self) -> None:
        """Another job on this node commits too. Restoring the log would remove other jobs' lines, and restoring a file that is changed in place could damage a database."""
        for options, top in ("", ""), (":shared", ""), (":sub=job 7", "job 7/"):
            for name in "model", "log", "database", "theirs":
                self.node.cli("put", "--force", "v", "-", f"/{top}{name}", input=GOOD)
            program = self.node.program
            script = f"""printf "\\0half" >"$0"; echo | tee "$0-new{options}"
                until [ "$({program} cat v '{top}model' | wc -c)" = 5 ]; do sleep 0.1; done
                {'' if options == ':shared' else f"echo | {program} put -q --force v - '/{top}theirs'"}
                printf page 1<>"{self.place}/database"; echo line >>"{self.place}/log"; exit 1"""

            commands = [shlex.split(words) for words in re.findall(r"`remora (restore \S+ \S*/.*)`", self.run_script(options, script).decode())]
            self.assertEqual([words[2] for words in commands], [f"/{top}model"])
            for _ in range(2):
                self.voter.cli(*commands[0])
                self.assertEqual(self.published(f"{top}model"), GOOD)

    def test_a_failed_run_restores_each_name_of_a_file_with_hard_links(self) -> None:
        self.run_script("", f'printf good >"$0"; ln "$0" {self.place}/best')
        said = self.run_script("", 'printf half >"$0"; exit 1')

        for words in re.findall(r"`remora (restore \S+ \S*/.*)`", said.decode()):
            self.voter.cli(*shlex.split(words))
        self.assertEqual([self.published(name) for name in ("model", "best")], [b"good"] * 2)

    def test_a_run_that_has_replaced_nothing_suggests_no_restore(self) -> None:
        self.assertNotIn(b"remora restore", self.run_script("", 'printf new >"$0"; exit 1'))

    def test_a_run_says_where_a_stopped_node_has_put_the_unfinished_file(self) -> None:
        run = self.begin_stalled_save("")
        self.node.stop()
        self.node.start().wait_cluster()
        said = run.communicate()[1]

        (directory,) = re.findall(r"moved to (/lost\+found-[\w-]+)", said.decode())
        self.assertEqual((self.published("model"), self.published(f"{directory}/model")), (GOOD, HALF))
        self.assertIn(f"  {directory}/model\n", said.decode())

    def test_a_shared_run_that_outlives_its_node_suggests_no_commit(self) -> None:
        run = self.begin_stalled_save(":shared", "--timeout", "8")  # It also limits the start of the run.
        self.node.stop()
        said = run.communicate()[1]
        self.assertIn(b"lost+found-", said)
        self.assertNotIn(b"not published", said)

        self.node.start().wait_cluster()
        wait_for("nothing is set aside", lambda: b"lost+found-" in self.voter.cli("ls", "v").stdout)
        self.assertEqual(self.published("model"), GOOD)

    def test_changes_that_the_node_commits_are_not_offered_for_resuming(self) -> None:
        self.node = self.cluster.add("idle", "--background-commit", "3600").start()
        self.node.wait_cluster()
        with self.node.api() as api:
            view = api.call("view.open", volume="v", label="run-killed", auto=True)["view"]
            api.call("fs.mkdir", view=view, path="unpublished")

            said = self.run_script("", "true")
            self.assertIn(b"the node will publish them", said)
            self.assertNotIn(b"--label", said)

            api.call("view.hold", view=view, hold=True)
            self.assertIn(b"--label run-killed", self.run_script("", "true"))

    def test_kept_changes_may_be_half_written(self) -> None:
        self.assertIn(b"including any half-written file", self.run_script(":commit=success", 'printf half >"$0"; exit 1'))

    def test_a_mount_creates_its_parents_and_points_out_an_option(self) -> None:
        directory = f"{self.place}/p/d:shared"
        self.node.cli("mount", "missing", directory, check=1)
        self.assertFalse(os.path.exists(self.place))

        self.assertIn(b"`remora mount` takes --shared", self.node.cli("mount", "v", directory).stderr)
        self.assertTrue(os.path.ismount(directory))
        self.node.cli("umount", directory)


class Usage(unittest.TestCase):
    def test_the_flags_of_mount_point_to_the_words_of_run(self) -> None:
        for flags, word in (("--commit", "auto"), b"VOL:DIR:commit=MODE"), (("--shared",), b"VOL:DIR:shared"):
            refused = remora.run("run", *flags, "-v", "v:/d", "--", "true")
            self.assertEqual(refused.returncode, 2)
            self.assertIn(word, refused.stderr)


if __name__ == "__main__":
    unittest.main()
