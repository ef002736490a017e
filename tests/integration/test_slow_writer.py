"""A node writes a checkpoint that its disk needs minutes for. tests/bench/slow_writer.py measures the commit.

The kernel flushes the checkpoint by itself after 30 s, or when any program on the machine calls sync(2) or
writes much. So these tests need a quiet machine."""
# Labels: gate alone
import json
import os
import pathlib
import random
import unittest

import remora
from mounting import FUSE
from slow_disk import SlowDisk

MIB = 1 << 20
CHECKPOINT = random.Random(1).randbytes(64 * MIB)
RATE = 1  # MB/s


@unittest.skipUnless(FUSE, "needs FUSE")
class SlowWriter(unittest.TestCase):
    def begin(self, *arguments: str) -> None:
        self.disk = self.enterContext(SlowDisk(self.enterContext(remora.scratch()), "disk", 1024, float("inf")))
        cluster = self.enterContext(remora.Cluster(1))
        self.voter = cluster[1]
        self.voter.cli("volume", "create", "v")
        self.writer = cluster.add("writer", *arguments)
        self.writer.data = f"{self.disk.path}/data"
        self.writer.start().wait_cluster()
        self.top = pathlib.Path(cluster.directory, "top")
        self.writer.cli("mount", "v", str(self.top))

        self.disk.set_rate(RATE)
        self.addCleanup(self.disk.set_rate, float("inf"))
        self.written_before = self.disk.written()

    def assert_committed_before_flush(self) -> None:
        self.assertTrue(self.voter.cli("cat", "v", "/checkpoint").stdout == CHECKPOINT)
        self.assertLess(self.disk.written() - self.written_before, len(CHECKPOINT) / 2)

    def test_commits_and_reloads_pass_the_flush_and_an_fsync_waits_for_it(self) -> None:
        self.begin()
        (self.top / "checkpoint").write_bytes(CHECKPOINT)
        self.writer.cli("commit", str(self.top))
        self.writer.cli("put", "v", "-", "/log", input=CHECKPOINT[:100_000])
        self.assertEqual(self.writer.cli("ls", "v").stdout.split(), [b"checkpoint", b"log"])
        self.assert_committed_before_flush()

        self.disk.set_rate(40)
        with open(self.top / "checkpoint", "r+b") as file:
            os.fsync(file.fileno())
        self.assertGreaterEqual(self.disk.written() - self.written_before, len(CHECKPOINT))

    def test_a_rewritten_file_is_committed_before_its_flush(self) -> None:
        """ext4 writes a file back at the first close after a truncation to zero. The old version needs several chunks for that."""
        self.begin()
        (self.top / "checkpoint").write_bytes(CHECKPOINT[1 : 2 * MIB])
        self.writer.cli("commit", str(self.top))

        (self.top / "checkpoint").write_bytes(CHECKPOINT)
        self.writer.cli("commit", str(self.top))
        self.assert_committed_before_flush()

    def test_a_put_is_committed_and_evicted_before_its_flush(self) -> None:
        self.begin()
        self.writer.cli("put", "v", "-", "/checkpoint", input=CHECKPOINT)
        self.assert_committed_before_flush()

        # The offer of the file to the voters outlasts the commit by a few seconds.
        remora.wait_for("the copy is evicted", lambda: json.loads(self.writer.cli("evict", "v", "--json").stdout)["contents"] == 1)
        self.assert_committed_before_flush()

    def test_a_sidecar_commits_and_ends_without_its_flush(self) -> None:
        self.begin("--ephemeral")
        (self.top / "checkpoint").write_bytes(CHECKPOINT)
        self.assertEqual(self.writer.stop(), 0)
        self.assert_committed_before_flush()


if __name__ == "__main__":
    unittest.main()
