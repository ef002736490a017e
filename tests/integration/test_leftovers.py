"""The uncommitted changes of a mount that is gone never replace newer work. test_world_leftover.c has the rule's details."""
import errno
import glob
import os
import shlex
import signal
import subprocess
import unittest

import remora
from csi import MANY_WRITERS, NAMES, NEEDS
from fleet import Program, fleet
from mounting import FUSE, mounted, mounts
from remora import wait_for
from shared_mounts import errno_of, read, write

MODES = {"shared": "true"}, {"shared": "false"}, {"commit": "manual"}


@NEEDS
class Leftovers(unittest.TestCase):
    """One machine fails, and the successor works in a shared mount of the voter."""

    @classmethod
    def setUpClass(cls):
        (cls.machine,) = cls.enterClassContext(fleet(1, "--background-commit", "3600", "--shutdown-timeout", "0", voters=1))
        cls.voter, cls.node = cls.machine.cluster[1], cls.machine.node

    def new_volume(self):
        """Returns its name and the successor's mount."""
        volume = next(NAMES)
        self.node.cli("volume", "create", volume)
        top = self.enterContext(mounted(self.voter, volume, "--shared", name=volume))
        write(f"{top}/model", b"first")
        return volume, top

    def program(self, directory):
        program = Program()
        self.addCleanup(program.kill)
        program("enter", directory)
        return program

    def crash_while_writing(self, targets, name="model"):
        """The voter is paused, so that a slow test does not let an idle file be committed."""
        programs = [self.program(target) for target in targets]
        for program in programs:
            program("begin", name, 1, 0)
        self.voter.pause()
        try:
            for program in programs:
                program("write_held", 1, 25)
            self.machine.crash()
        finally:
            self.voter.resume()

    def assert_set_aside(self, top, name="model"):
        self.assertEqual(read(f"{top}/{name}"), b"complete")
        self.assertEqual([os.path.getsize(path) for path in glob.glob(f"{top}/lost+found-*/{name}")], [25 * 4096])

    def test_a_dead_pods_file_is_published_only_if_it_is_unchanged(self):
        """The file is new, because an unfinished rewrite is set aside in any case."""
        pods = [(*self.new_volume(), mode, is_replaced) for mode in MODES for is_replaced in (True, False)]
        targets = [self.machine.publish(volume=volume, mode=MANY_WRITERS, **mode) for volume, _, mode, _ in pods]
        self.crash_while_writing(targets, "new")
        for _, top, _, is_replaced in pods:
            write(f"{top}/{'new' if is_replaced else 'other'}", b"complete")
        self.machine.boot()
        for target, (volume, top, _, is_replaced) in zip(targets, pods):
            self.machine.unpublish(target)
            if is_replaced:
                self.assert_set_aside(top, "new")
                wait_for("no report", lambda volume=volume: f"leftovers_set_aside volume={volume} " in self.node.tail(1 << 20))
            else:
                self.assertEqual((sorted(os.listdir(top)), os.path.getsize(f"{top}/new")), (["model", "new", "other"], 25 * 4096))
        self.machine.wait_clean()

    def test_a_pod_that_restarts_in_place_sees_the_newer_file(self):
        pods = [(*self.new_volume(), mode) for mode in MODES[:2]]
        targets = [self.machine.publish(volume=volume, **mode) for volume, _, mode in pods]
        self.crash_while_writing(targets)
        for _, top, _ in pods:
            os.remove(f"{top}/model")
            write(f"{top}/model", b"complete")
        self.machine.boot()
        for target, (volume, top, mode) in zip(targets, pods):
            self.assert_set_aside(self.machine.publish(target, volume=volume, **mode))
            self.machine.unpublish(target)
            self.assert_set_aside(top)

    def test_a_failed_conditional_commit_does_not_block_the_removal_of_its_pod(self):
        volume, top = self.new_volume()
        target = self.machine.publish(volume=volume, commit="manual")
        write(f"{target}/model", bytes(25 * 4096))
        write(f"{top}/model", b"complete")
        self.node.cli("commit", target, "--if-unchanged", check=6)
        self.machine.unpublish(target)
        self.assert_set_aside(top)

    def test_a_rewrite_that_is_still_open_wins_over_leftovers(self):
        for name in "model", "new":
            pods = [(*self.new_volume(), mode) for mode in MODES[:2]]
            targets = [self.machine.publish(volume=volume, **mode) for volume, _, mode in pods]
            self.crash_while_writing(targets, name)
            self.machine.boot()
            for target, (_, top, _) in zip(targets, pods):
                successor = self.program(top)
                successor("begin", name, 2, 3)
                self.machine.unpublish(target)
                successor("close")
                self.assertEqual(successor("read", name), ((2, 3),))


@mounts
class SharedLog(unittest.TestCase):
    """A job saves its checkpoint and appends to a log, to which another node has appended meanwhile."""

    @classmethod
    def setUpClass(cls):
        cluster = cls.enterClassContext(remora.Cluster(1))
        cls.voter, cls.node = cluster[1], cluster.add("cache", "--background-commit", "3600").start()
        cls.node.wait_cluster()

    def run_failing_job(self, log, script):
        """`log` is the committed log, or None. Returns the volume's checkpoint and log afterwards."""
        volume, top = next(NAMES), f"{self.node.directory}/job"
        self.voter.cli("volume", "create", volume)
        self.voter.cli("put", volume, "-", "/last.pt", input=b"old")
        if log is not None:
            self.voter.cli("put", volume, "-", "/log", input=log)

        def published(path):
            return self.voter.cli("cat", volume, path).stdout

        rival = shlex.join([remora.REMORA, "--socket", self.voter.socket, "put", "--force", volume, "-", "/log"])
        job = f"cd {top} && printf new >last.pt && {script} && echo rival | {rival} && exit 143"
        self.node.cli("run", "-v", f"{volume}:{top}", "--", "sh", "-c", job, check=143)

        wait_for("nothing is committed", lambda: b"lost+found" in self.voter.cli("ls", volume).stdout or published("/log") != b"rival\n")
        return published("/last.pt"), published("/log")

    def test_a_conflict_in_the_log_spares_the_checkpoint(self):
        for name, log in ("new", None), ("of several chunks, and not cached", b"a line of the log\n" * 150_000):
            with self.subTest(name):
                self.assertEqual(self.run_failing_job(log, "echo preempted >>log"), (b"new", b"rival\npreempted\n"))

    def test_a_log_that_the_job_has_committed_itself_counts_too(self):
        script = "seq 1000 >log && sync . && printf newer >last.pt && echo end >>log"
        self.assertEqual(self.run_failing_job(None, script), (b"newer", b"rival\nend\n"))

    def test_a_log_without_o_append_is_set_aside_alone(self):
        script = "exec 3>log && seq 1000 >&3 && sync . && printf newer >last.pt && echo end >&3 && exec 3>&-"
        self.assertEqual(self.run_failing_job(None, script), (b"newer", b"rival\n"))

    def test_jobs_that_create_the_same_directory_share_their_log(self):
        volume, jobs_n = next(NAMES), 4
        self.voter.cli("volume", "create", volume)

        jobs = []
        for i in range(jobs_n):
            top = f"{self.node.directory}/job-{i}"
            script = f"cd {top} && mkdir -p d/e && echo {i} >>d/e/r.csv && echo; read end; exit 1"
            command = remora.REMORA, "--socket", self.node.socket, "run", "-v", f"{volume}:{top}", "--", "sh", "-c", script
            jobs.append(self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)))
        for job in jobs:
            job.stdout.readline()
        for job in jobs:
            job.stdin.close()
        self.assertEqual([job.wait() for job in jobs], [1] * jobs_n)

        def rows():
            return sorted(int(row) for row in self.voter.cli("cat", volume, "/d/e/r.csv", check=None).stdout.split())

        wait_for("rows are missing", lambda: len(rows()) == jobs_n or b"lost+found" in self.voter.cli("ls", volume).stdout)
        self.assertEqual(rows(), list(range(jobs_n)))

    def test_binary_records_keep_all_changes_together(self):
        self.assertEqual(self.run_failing_job(b"header", r"printf '\001\002' >>log"), (b"old", b"rival\n"))


@NEEDS
class WithoutKubernetes(unittest.TestCase):
    def setUp(self):
        cluster = self.enterContext(remora.Cluster(1))
        self.voter, self.node = cluster[1], cluster.add("cache", "--background-commit", "3600", "--shutdown-timeout", "0").start()
        self.node.wait_cluster()
        self.node.cli("volume", "create", "v")
        self.top = f"{cluster.directory}/top"
        self.node.cli("mount", "v", self.top)
        os.mkdir(f"{self.top}/empty")
        os.symlink("model", f"{self.top}/latest")
        write(f"{self.top}/model", b"torn")
        self.voter.cli("put", "v", "-", "/model", input=b"complete")

    def assert_set_aside(self):
        self.assertEqual(self.voter.cli("cat", "v", "model").stdout, b"complete")
        with self.voter.api() as api:
            view = api.view("v")
            aside = min(entry["name"] for entry in api.call("fs.list", view=view, path="")["entries"])
            self.assertEqual([entry["name"] for entry in api.call("fs.list", view=view, path=aside)["entries"]], ["empty", "latest", "model"])
            self.assertEqual(api.read(view, f"{aside}/model"), b"torn")

    def test_the_background_commit_after_a_crash_is_conditional(self):
        self.node.kill()
        remora.unmount_below(self.node.directory)
        self.node.arguments[self.node.arguments.index("3600")] = "1"
        self.node.start()
        wait_for("nothing is set aside", lambda: self.assert_set_aside() is None)

    def test_status_names_the_directory_until_it_is_removed(self):
        self.test_the_background_commit_after_a_crash_is_conditional()
        aside = min(self.voter.cli("ls", "v").stdout.decode().split()).rstrip("/")
        self.assertIn(f"were moved to {aside}", self.node.cli("status", check=None).stdout.decode())

        self.node.cli("rm", "-r", "v", aside)
        wait_for("it is still named", lambda: b"conflict" not in self.node.cli("status", check=None).stdout)

    def test_a_new_mount_after_a_failed_unmount_shows_the_newer_file(self):
        self.voter.pause()
        with self.node.api() as api:
            self.assertRaisesRegex(remora.ApiError, "UNAVAILABLE", api.call, "mount.remove", path=self.top, timeout_ms=200)
        self.voter.resume()
        self.node.cli("mount", "v", self.top)
        self.assertEqual(read(f"{self.top}/model"), b"complete")
        self.assert_set_aside()

    @remora.full("it waits for a purge")
    def test_leftovers_do_not_keep_a_purged_file(self):
        self.node.cli("commit", self.top)
        write(f"{self.top}/model", b" and edited", "ab")
        self.node.kill()
        remora.unmount_below(self.node.directory)
        self.voter.cli("purge", "v", "/model", "--force", "--no-wait")
        self.node.start().wait_cluster()
        with self.node.api() as api:
            for view in api.call("view.list")["views"]:
                wait_for("no commit", lambda view=view: not api.call("view.list")["views"] or api.commit(view["view"], automatic=True))
        self.assertNotIn(b"lost+found", self.voter.cli("ls", "v").stdout)

    @remora.full("the new mount waits for a timeout")
    def test_a_mount_that_began_without_a_quorum_reports_the_conflict(self):
        self.voter.pause()
        self.node.stop()
        for _ in range(2):  # The second start resumes the new mount.
            self.node.kill()
            self.node.start()
            wait_for("no mount", lambda: read(f"{self.top}/model") == b"torn")
        write(f"{self.top}/new", b"")
        self.voter.resume()
        fd = os.open(self.top, os.O_RDONLY)
        self.addCleanup(os.close, fd)
        self.assertEqual([errno_of(os.fsync, fd) for _ in range(2)], [errno.ESTALE, 0])
        self.assert_set_aside()
        self.assertEqual(self.voter.cli("cat", "v", "new").stdout, b"")

    def test_the_last_commit_of_a_mount_that_shows_leftovers_publishes_its_own_files(self):
        self.node.cli("hold", self.top)
        self.node.kill()
        remora.unmount_below(self.node.directory)
        self.node.start().wait_cluster()
        self.node.cli("mount", "v", self.top)
        self.assertEqual(read(f"{self.top}/model"), b"torn")
        write(f"{self.top}/new", b"own")
        self.node.cli("umount", self.top)
        self.assert_set_aside()
        self.assertEqual(self.voter.cli("cat", "v", "new").stdout, b"own")

    def test_leftovers_do_not_revive_a_name_that_was_created_and_removed(self):
        self.voter.cli("rm", "v", "/model")
        self.node.kill()
        remora.unmount_below(self.node.directory)
        self.node.start().wait_cluster()
        self.node.cli("mount", "v", self.top)
        self.assertFalse(os.path.exists(f"{self.top}/model"))
        self.assertEqual([read(path) for path in glob.glob(f"{self.top}/lost+found-*/model")], [b"torn"])


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class KilledRun(unittest.TestCase):
    def test_a_job_that_was_killed_with_its_node_does_not_overwrite_its_retry(self):
        """The open log keeps the dead job's mount alive, so the next node resumes that mount."""
        cluster = self.enterContext(remora.Cluster(1))
        voter, node = cluster[1], cluster.add("cache", "--background-commit", "3600").start()
        node.wait_cluster()

        top = f"{cluster.directory}/top"
        script = f"cd {top}; exec 3>>log; echo 1 >&3; printf old >model; echo saved; read -r line"
        command = node.program, "--socket", node.socket, "run", "-v", f"v:{top}:create", "--", "sh", "-c", script
        job = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True))
        self.assertEqual(job.stdout.readline(), b"saved\n")

        node.kill()
        os.killpg(job.pid, signal.SIGKILL)
        voter.cli("put", "v", "-", "/model", input=b"new")

        node.start().wait_cluster()
        with node.api() as api:
            wait_for("the mount has not ended", lambda: not api.call("mount.list")["mounts"])
        self.assertEqual(node.stop(), 0)

        self.assertEqual(voter.cli("cat", "v", "model").stdout, b"new")
        aside = min(voter.cli("ls", "v").stdout.decode().split())
        self.assertEqual(voter.cli("cat", "v", f"{aside}/model").stdout, b"old")


if __name__ == "__main__":
    unittest.main()
