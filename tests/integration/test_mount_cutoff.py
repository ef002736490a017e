"""A node that stops or crashes while a program saves a numbered checkpoint leaves the last complete one in place."""
import os
import pathlib
import subprocess
import sys
import unittest

from mounting import FUSE, mounted
from preemptions import crash
from remora import Cluster, unmount_below, wait_for

GOOD, HALF = b"\0good", b"\0half"

# It removes the old checkpoints, begins the next save, and stalls until its input ends.
ROTATION = r"""
import pathlib, shutil, sys
top = pathlib.Path(sys.argv[1])
(top / "closed").write_bytes(b"\0good")
log = open(top / "log", "wb", buffering=0)
log.write(b"step 3\n")
shutil.rmtree(top / "ck-1")
(top / "ck-2").unlink()
save = open(top / "ck-3", "wb", buffering=0)
save.write(b"\0half")
print("saving", flush=True)
sys.stdin.read()
"""

# It removes both checkpoints, and saves one of them again under its old name.
REPLACEMENT = rf"""
import os, shutil, sys
top = sys.argv[1]
shutil.rmtree(top + "/ck-1")
os.unlink(top + "/ck-2")
os.mkdir(top + "/ck-1")
os.write(os.open(top + "/ck-1/shard", os.O_WRONLY | os.O_CREAT), {HALF!r})
print("saving", flush=True)
sys.stdin.read()
"""

# It removes a checkpoint while two binary files are open, of which neither is a save.
RECORDER = rf"""
import os, sys
top = sys.argv[1]
events = os.open(top + "/events.tfevents", os.O_WRONLY | os.O_CREAT)
os.write(events, {GOOD!r})
os.write(events, {GOOD!r})
os.write(os.open(top + "/synced", os.O_WRONLY | os.O_CREAT | os.O_DSYNC), {GOOD!r})
os.unlink(top + "/ck-2")
print("saving", flush=True)
sys.stdin.read()
"""


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Cutoff(unittest.TestCase):
    """A cache has the mount, and the voter is the other node."""

    def start(self, *options: str, timer_s: int = 3600) -> None:
        cluster = self.enterContext(Cluster(1))
        self.voter = cluster[1]
        self.node = cluster.add("cache", "--background-commit", str(timer_s), *options).start()
        self.node.wait_cluster()

        self.node.cli("volume", "create", "v")
        for path in "/ck-1/shard", "/ck-2":
            self.node.cli("put", "v", "-", path, input=GOOD)

    def begin_save(self, top: str, *runner: str, program: str = ROTATION) -> None:
        command = [*runner, sys.executable, "-c", program, top]
        job = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.assertEqual(job.stdout.readline(), b"saving\n")

    def mount_and_begin_save(self, *options: str) -> None:
        self.begin_save(self.enterContext(mounted(self.node, "v", *options)))

    def names(self) -> list[str]:
        return self.voter.cli("ls", "v").stdout.decode().split()

    def published(self, *paths: str) -> bytes:
        return self.voter.cli("cat", "v", *paths, check=None).stdout

    def assert_old_checkpoints_stay(self) -> None:
        self.assertEqual(self.published("ck-1/shard", "ck-2"), 2 * GOOD)

    def assert_save_is_set_aside(self) -> None:
        self.assertNotIn("ck-3", self.names())
        (aside,) = (name for name in self.names() if name.startswith("lost+found"))
        self.assertEqual(self.published(f"{aside}/ck-3"), HALF)
        self.assertEqual(self.published("closed", "log"), GOOD + b"step 3\n")

    def test_the_save_is_set_aside_and_its_removals_are_undone(self) -> None:
        self.start()
        self.mount_and_begin_save()

        self.assertEqual(self.node.stop(), 0)
        self.assert_save_is_set_aside()
        self.assert_old_checkpoints_stay()
        self.assertRegex(self.node.tail(20000), "removals_undone.*paths=3")

    def test_the_same_holds_under_remora_run(self) -> None:
        self.start()
        top = f"{self.node.directory}/place"
        run = self.node.program, "--socket", self.node.socket, "run", "-v", f"v:{top}", "--"
        self.begin_save(top, *run)

        self.assertEqual(self.node.stop(), 0)
        self.assert_save_is_set_aside()
        self.assert_old_checkpoints_stay()

    def test_the_removals_beside_a_rewrite_are_undone(self) -> None:
        self.start()
        self.node.cli("put", "v", "-", "/ck-1/sibling", input=GOOD)
        self.begin_save(self.enterContext(mounted(self.node, "v")), program=REPLACEMENT)

        self.assertEqual(self.node.stop(), 0)
        self.assert_old_checkpoints_stay()
        self.assertEqual(self.published("ck-1/sibling"), GOOD)

    def test_a_binary_log_and_a_synced_file_are_committed_with_the_removals(self) -> None:
        self.start()
        self.begin_save(self.enterContext(mounted(self.node, "v")), program=RECORDER)

        self.assertEqual(self.node.stop(), 0)
        self.assertEqual(self.names(), ["ck-1", "events.tfevents", "synced"])
        self.assertEqual(self.published("events.tfevents", "synced"), 3 * GOOD)

    def test_a_shared_mount_sets_the_save_aside(self) -> None:
        self.start()
        self.mount_and_begin_save("--shared")

        self.assertEqual(self.node.stop(), 0)
        self.assert_save_is_set_aside()

    def test_the_same_holds_after_a_crash(self) -> None:
        self.start()
        self.mount_and_begin_save()

        # A write returns before the node has stored that removals wait for it. This request comes after that.
        self.node.cli("mounts")
        crash(self.node)
        unmount_below(self.node.directory)
        self.node.start().wait_cluster()
        self.assertEqual(self.node.stop(), 0)
        self.assert_save_is_set_aside()
        self.assert_old_checkpoints_stay()

    def test_the_removals_of_a_kept_mount_go_on_waiting(self) -> None:
        self.start("--keep-mounts", timer_s=1)
        top = self.enterContext(mounted(self.node, "v"))
        self.node.cli("hold", top)  # No timer may come between the removals and the save.
        self.begin_save(top)
        self.node.cli("hold", "--release", top)
        wait_for("the closed file is not published", lambda: self.published("closed") == GOOD)

        self.assertEqual(self.node.stop(), 0)
        self.addCleanup(self.node.start)  # The job cannot end while its mount waits.
        self.assert_old_checkpoints_stay()

    def test_the_removal_of_a_journal_does_not_wait_for_a_save(self) -> None:
        """SQLite would roll the newer database back with that journal."""
        self.start(timer_s=1)
        self.node.cli("put", "v", "-", "/db-journal", input=GOOD)
        top = self.enterContext(mounted(self.node, "v"))
        self.begin_save(top)

        os.unlink(f"{top}/db-journal")
        pathlib.Path(top, "db").write_bytes(GOOD)
        wait_for("the database is not published", lambda: self.published("db") == GOOD)
        self.assertNotIn("db-journal", self.names())

    def test_a_manual_mount_keeps_its_changes_as_they_are(self) -> None:
        self.start()
        self.mount_and_begin_save("--commit", "manual")

        self.assertEqual(self.node.stop(), 0)
        self.node.start().wait_cluster()
        top = self.enterContext(mounted(self.node, "v", "--commit", "manual"))
        self.node.cli("commit", top)
        self.assertEqual(self.names(), ["ck-3", "closed", "log"])


if __name__ == "__main__":
    unittest.main()
