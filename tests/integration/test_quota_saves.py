"""A save that the quota refuses is not published, and no removal overtakes it."""
import contextlib
import os
import pathlib
import subprocess
import sys
import unittest
from collections.abc import Iterator

import remora
from mounting import FUSE, mounted
from quotas import FULL, MIB, names
from releases import restart
from remora import wait_for

SIZE = 2_000_000  # The quota has space for one such checkpoint, and for half of another.
OLD, NEW = os.urandom(SIZE), os.urandom(SIZE)
REASON = b"is not published, because a write to it was refused"
UNDONE = b"the removal of ck1 was undone"


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class RefusedSaves(remora.AloneTest):
    def setUp(self) -> None:
        super().setUp()
        self.volumes_n = 0
        for name, data in ("new", NEW), ("text", b"line\n" * (SIZE // 5)):
            pathlib.Path(self.node.directory, name).write_bytes(data)

    def create(self, checkpoint: str = "ck1") -> None:
        self.volumes_n += 1
        self.volume = f"v{self.volumes_n}"
        self.node.cli("volume", "create", self.volume, "--quota", "3M")
        self.node.cli("put", self.volume, "-", checkpoint, input=OLD)

    def run_job(self, script: str, options: str = "") -> subprocess.CompletedProcess[bytes]:
        place = f"{self.node.directory}/job"
        command = remora.REMORA, "run", "-v", f"{self.volume}:{place}{options}", "--", "sh", "-c", f"cd {place}; {script}"
        environment = os.environ | {"REMORA_SOCKET": self.node.socket}
        return subprocess.run(command, env=environment, capture_output=True, timeout=120 * remora.SLOW, check=False)

    @contextlib.contextmanager
    def mount(self) -> Iterator[None]:
        with mounted(self.node, self.volume, name=self.volume) as self.top:
            yield

    def shell(self, script: str) -> None:
        subprocess.run(["sh", "-c", script], cwd=self.top, capture_output=True, check=True)

    def tick(self) -> None:
        """Returns once a background commit has followed all earlier calls."""
        name = f"witness-{os.urandom(4).hex()}"
        self.shell(f"echo finished >{name}")
        wait_for("the witness is committed", lambda: name in names(self.node, self.volume))

    def files(self) -> list[str]:
        return [name for name in names(self.node, self.volume) if not name.startswith(("lost+found-", "witness-"))]

    def assert_has(self, path: str, data: bytes) -> None:
        self.assertTrue(self.node.cli("cat", self.volume, path).stdout == data, f"{path} has other data")

    def assert_refused(self, done: subprocess.CompletedProcess[bytes]) -> None:
        self.assertEqual(done.returncode, 1, done.stderr)
        self.assertIn(REASON, done.stderr)
        self.assertNotIn(b"killed", done.stderr)

    def test_a_run_fails_and_keeps_the_last_checkpoint(self) -> None:
        jobs = {"cp ../new ck2; rm ck1": [],
                "cp ../new ck2; rm ck1; exit 1": [],
                "cp ../text ck2; rm ck1": [],
                "cp ck1 ck2; rm ck1": [],
                "fallocate -l 2M ck2; rm ck1": [],
                "cp ../new tmp; mv tmp ck2; rm ck1": [],
                "cp ../new ck2; rm ck1; echo 2 >step; ln -s ck2 last; mkdir a b; mv a c": ["b", "c", "last", "step"]}
        for job, others in jobs.items():
            with self.subTest(job):
                self.create()
                done = self.run_job(job)
                self.assert_refused(done)
                self.assertIn(UNDONE, done.stderr)
                self.assertEqual([name.rstrip("/") for name in self.files()], sorted(["ck1", *others]))
                self.assert_has("ck1", OLD)

    def test_a_checkpoint_may_be_a_directory(self) -> None:
        for job in "mkdir ck2; cp ../new ck2/model; echo >ck2/config; rm -r ck1", "mkdir tmp; cp ../new tmp/model; rm -r ck1; mv tmp ck2":
            with self.subTest(job):
                self.create("ck1/model")
                self.assert_refused(self.run_job(job))
                self.assert_has("ck1/model", OLD)
                self.assertNotIn(b"model", self.node.cli("ls", self.volume, "ck2").stdout)

    def test_the_last_checkpoint_may_be_uncommitted(self) -> None:
        for save, path in ("cp ../new ck2", "ck2"), ("mkdir ck2; cp ../new ck2/model", "ck2/model"):
            with self.subTest(path):
                self.create()
                self.assert_refused(self.run_job(f"rm ck1; {save}; cp ../new ck3; rm -r ck2"))
                self.assert_has(path, NEW)

    def test_a_refused_first_write_publishes_no_empty_file(self) -> None:
        save = f"{sys.executable} -c \"with open('ck2', 'wb') as file: file.write(bytes({MIB}))\""
        for job in save, f"{save}; true":
            with self.subTest(job):
                self.create()
                self.node.cli("volume", "set", self.volume, "--quota", "2M")
                self.assert_refused(self.run_job(job))
                self.assertEqual(self.files(), ["ck1"])

    def run_in_full_volume(self, job: str, options: str = "", checkpoint: str = "ck1") -> subprocess.CompletedProcess[bytes]:
        self.create(checkpoint)
        self.node.cli("volume", "set", self.volume, "--quota", str(SIZE))
        return self.run_job(job, options)

    def test_a_full_volume_refuses_even_the_name(self) -> None:
        jobs = {"cp ../new ck2; rm ck1": "ck1",
                "mkdir ck2; cp ../new ck2/model; rm ck1": "ck1",
                "ln ck1 ck2; rm ck1": "ck1",
                "cp ../new ck2; chmod 600 ck1; rm ck1": "ck1",
                "cp ../new ck2; rm ck1; echo 2 >step": "ck1",
                "cp ../new ck2; touch step; rm ck1; touch step": "ck1",
                "mv ck1 old; cp ../new ck2; rm old": "old",
                "cp ../new ck2; mv ck1 old; rm old": "old",
                "cp ../new ck2; mv ck1 old; cp ../new ck2; rm old": "old"}
        for job, kept in jobs.items():
            with self.subTest(job):
                done = self.run_in_full_volume(job)
                self.assertEqual((done.returncode, self.files()), (1, [kept]), done.stderr)
                self.assertIn(b"a write to ck2 was refused, because the volume is at its quota", done.stderr)
                self.assertIn(f"the removal of {kept} was undone".encode(), done.stderr)
                self.assert_has(kept, OLD)

    def test_a_job_goes_on_in_a_full_volume(self) -> None:
        jobs = {"cp ../new ck2; rm ck1; cp ../new ck3": ["ck3"],
                "echo >ck2; rm ck1; echo >ck2": ["ck2"],
                "echo >ck2; rm ck1; echo >tmp; mv tmp ck2": ["ck2"],
                "touch cache; true": ["ck1"],
                "rm ck1": []}
        for job, files in jobs.items():
            with self.subTest(job):
                done = self.run_in_full_volume(job)
                self.assertEqual((done.returncode, self.files()), (0, files), done.stderr)
                self.assertNotIn(b"undone", done.stderr)

    def test_a_full_volume_keeps_a_renamed_directory(self) -> None:
        # A large directory moves by one record. The quota refuses the whole commit of the last job, with its rename.
        for files_n, removal, kept in (0, "rm -r old", "old"), (2100, "rm -r old", "old"), (2100, "rm old/model; echo 2 >step", "ck1"):
            with self.subTest(files_n=files_n, removal=removal):
                self.create("ck1/model")
                self.node.cli("volume", "set", self.volume, "--quota", "100M")
                self.assertEqual(self.run_job(f"cd ck1; seq {files_n} | xargs -r touch").returncode, 0)
                self.node.cli("volume", "set", self.volume, "--quota", str(SIZE))

                done = self.run_job(f"mkdir ck2; mv ck1 old; {removal}")
                self.assertEqual((done.returncode, self.files()), (1, [kept]), done.stderr)
                self.assert_has(f"{kept}/model", OLD)
                self.assertEqual(len(self.node.cli("ls", self.volume, kept).stdout.split()), 1 + files_n)

    def test_a_run_that_commits_on_success_fails_too(self) -> None:
        """Until its commit, only the job's own files count."""
        done = self.run_in_full_volume("cp ../new ck2; cp ../new ck3; rm ck1 ck2", ":commit=success")
        self.assertEqual((done.returncode, self.files()), (1, ["ck1"]), done.stderr)
        self.assertIn(b"a write to ck3 was refused", done.stderr)
        self.assertNotIn(b"was undone", done.stderr)  # The node keeps the job's changes.

    def test_a_full_mount_keeps_the_last_checkpoint_to_its_end(self) -> None:
        for restarts in False, True:
            with self.subTest(restarts=restarts):
                self.create()
                self.node.cli("volume", "set", self.volume, "--quota", str(SIZE))
                with self.mount():
                    self.shell("cp ../new ck2; rm ck1")
                    self.assertIn(REASON, self.node.cli("status", check=None).stdout)
                    if restarts:
                        restart(self.node, remora.REMORA)
                        wait_for("the volume is served", lambda: self.node.cli("ls", self.volume, check=None).returncode == 0)

                    # The restart has already ended the first mount, and undone its removal.
                    self.assertEqual(UNDONE in self.node.cli("umount", self.top).stderr, not restarts)
                self.assertEqual(self.files(), ["ck1"])

    def test_down_says_what_it_has_undone(self) -> None:
        for refused, quota in ("the name", SIZE), ("a write", 3 * MIB):
            with self.subTest(refused):
                self.create()
                self.node.cli("volume", "set", self.volume, "--quota", str(quota))
                with self.mount():
                    self.shell("cp ../new ck2; rm ck1")
                    warnings = self.node.cli("down").stderr
                    self.node.start()
                    wait_for("the volume is served", lambda: self.node.cli("ls", self.volume, check=None).returncode == 0)

                    self.assertIn(REASON, warnings)
                    self.assertIn(UNDONE, warnings)
                self.assertEqual(self.files(), ["ck1"])

    def test_the_advice_for_waiting_removals_works(self) -> None:
        self.create()
        self.node.cli("volume", "set", self.volume, "--quota", str(SIZE))
        with self.mount():
            self.shell("! touch ck2 && rm ck1")
            for command in "status", "mounts":
                advice = self.node.cli(command, check=None).stdout.decode()
                self.assertIn("the removal of ck1 waits, because the quota has refused a save", advice)
                self.assertIn(f"`remora commit {self.top}` publishes", advice)

            self.node.cli("commit", self.top)
            self.assertEqual(self.files(), [])
            self.assertNotIn(b"removal", self.node.cli("mounts").stdout)
            self.assertEqual(self.node.cli("umount", self.top).stderr, b"")

    def test_a_commit_that_needs_the_waiting_removals_says_so(self) -> None:
        for ending in "commit", "umount":
            self.create()
            self.node.cli("volume", "set", self.volume, "--quota", str(SIZE))
            with self.subTest(ending), self.mount():
                self.shell("! touch ck2 && rm ck1 && echo 2 >step")
                wait_for("the commit fails", lambda: b"over its quota" in self.node.cli("status", check=None).stdout)
                self.assertRegex(self.node.cli("status", check=1).stdout, rb"over its\s+quota[^`]*`remora\s+commit\s+DIR`")

                if ending == "commit":
                    self.node.cli("commit", self.top)
                    self.assertEqual(self.files(), ["step"])
                else:
                    message = self.node.cli("umount", self.top, check=FULL).stderr
                    self.assertIn(UNDONE, message)
                    self.assertIn(b"`remora rm`", message)
                    self.assertNotIn(b"remora commit DIR", message)
                    self.assertEqual(self.files(), ["ck1"])

    def test_a_refused_overwrite_is_not_called_a_kill(self) -> None:
        for options in "", ":shared", ":commit=success":
            with self.subTest(options):
                self.create()
                self.assert_refused(self.run_job("cat ../new ../new >ck1; true", options))
                self.assert_has("ck1", OLD)

    def test_a_job_can_make_space_and_save_again(self) -> None:
        repeat = "import os; data = open('../new', 'rb').read(); file = open('ck2', 'wb', 0); n = file.write(data); " \
                 "os.remove('ck1'); file.write(data[n:])"
        for job in "cp ../new ck2; rm ck1; cp ../new ck2", "cp ../new tmp; rm tmp ck1; cp ../new ck2", f'{sys.executable} -c "{repeat}"':
            with self.subTest(job):
                self.create()
                done = self.run_job(job)
                self.assertEqual((done.returncode, self.files()), (0, ["ck2"]), done.stderr)
                self.assert_has("ck2", NEW)

    def test_a_removal_goes_with_the_save_that_needs_its_space(self) -> None:
        self.create()
        self.assert_refused(self.run_job("cp ../new ck2; rm ck1; cp ../new ck3"))
        self.assertEqual(self.files(), ["ck3"])

    def test_a_removal_goes_with_its_directory(self) -> None:
        for job, left in ("mv run moved", ["moved"]), ("rmdir run; echo >run", ["run"]):
            with self.subTest(job):
                self.create("run/ck1")
                self.assert_refused(self.run_job(f"cp ../new ck2; rm run/ck1; {job}"))
                self.assertEqual([name.rstrip("/") for name in self.files()], left)
                self.assertNotIn(b"ck1", self.node.cli("ls", self.volume, left[0]).stdout)

    def test_a_mount_keeps_the_last_checkpoint_to_its_end(self) -> None:
        self.create()
        with self.mount():
            self.shell("cp ../new ck2; rm ck1")
            self.tick()
            self.assertEqual(self.files(), ["ck1"])
            self.assertIn(REASON, self.node.cli("status", check=None).stdout)
            self.assertIn(b"together with the unfinished files", self.node.cli("mounts").stdout)
            warnings = self.node.cli("umount", self.top).stderr
            self.assertIn(REASON, warnings)
            self.assertIn(UNDONE, warnings)
        self.assertEqual(self.files(), ["ck1"])

    def test_the_refusal_outlives_the_node(self) -> None:
        self.create()
        with self.mount():
            self.shell("cp ../new ck2; rm ck1")
            self.tick()
            restart(self.node, remora.REMORA)
            wait_for("the volume is served", lambda: self.node.cli("ls", self.volume, check=None).returncode == 0)
            self.tick()
            self.node.cli("umount", self.top)
        self.assertEqual(self.files(), ["ck1"])

    def test_a_user_frees_space_in_a_full_mount(self) -> None:
        self.create()
        with self.mount():
            self.shell("cp ../new ck2; rm ck1")
            self.tick()
            self.shell("rm ck2")
            wait_for("the removal is committed", lambda: self.files() == [])

            # After a refusal that leaves no file, creating that name ends the wait.
            self.shell("cp ../new ck3")
            self.tick()
            self.node.cli("volume", "set", self.volume, "--quota", "1M")
            self.shell("! cp ../new ck4 && rm ck3")
            self.assertIn(REASON, self.node.cli("status", check=None).stdout)
            self.shell("touch ck4")
            wait_for("the removal is committed", lambda: self.files() == ["ck4"])

    def test_a_refused_name_is_forgotten_once_there_is_space(self) -> None:
        self.create()
        self.node.cli("volume", "set", self.volume, "--quota", str(SIZE))
        with self.mount():
            self.shell("! touch cache")
            self.node.cli("volume", "set", self.volume, "--quota", "3M")
            wait_for("a name fits", lambda: subprocess.run(["touch", f"{self.top}/notes"], capture_output=True, check=False).returncode == 0)
            self.shell("rm ck1")
            wait_for("the removal is committed", lambda: self.files() == ["notes"])


if __name__ == "__main__":
    unittest.main()
