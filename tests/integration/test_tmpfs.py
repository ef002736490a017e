"""A store on a tmpfs stays within the memory limit of its container, or of the pod around that."""
import errno
import os
import pathlib
import random
import unittest

import remora
from disks import MIB, REFUSED, Disk
from memory_group import MemoryGroup
from mounting import FUSE

LIMIT = 192 * MIB
PIECE = random.Random(1).randbytes(MIB)
PIECES = 256


def piece(i: int) -> bytes:
    return i.to_bytes(8, "big") + PIECE[8:]


@unittest.skipUnless(FUSE and not REFUSED, "needs FUSE and root")
@unittest.skipIf(remora.SLOW > 1, "a sanitizer's own memory would take up the limit")
class Tmpfs(unittest.TestCase):
    def test_reads_pass_through_and_writes_are_refused(self) -> None:
        """The limit is the pod's. Without a bound, either half of the test would have the node killed."""
        pod = MemoryGroup(LIMIT)
        self.addCleanup(pod.close)
        if pod.path is None:
            self.skipTest("no control group can be made")
        container = MemoryGroup(None, parent=pod)
        self.addCleanup(container.close)
        disk = Disk(self.enterContext(remora.scratch()), "disk", 4096)
        self.addCleanup(disk.close)
        cluster = self.enterContext(remora.Cluster(1))
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", "-", "/model", input=b"".join(map(piece, range(PIECES))))
        cache = cluster.add("cache")
        cache.data = f"{disk.path}/data"
        cache.start(prefix=container.prefix).wait_cluster()
        top = pathlib.Path(cluster.directory, "top")
        cache.cli("mount", "v", str(top), "--commit", "manual")

        with open(top / "model", "rb") as model:
            self.assertTrue(all(model.read(MIB) == piece(i) for i in range(PIECES)))
        remora.wait_for("too little is cached", lambda: cache.taken("contents") > LIMIT / 8)

        with self.assertRaises(OSError) as caught, open(top / "checkpoint", "wb") as checkpoint:
            for i in range(PIECES):
                checkpoint.write(piece(i))
        self.assertEqual(caught.exception.errno, errno.ENOSPC)
        refused = cache.cli("put", "v", "-", "/more", input=PIECE * 64, check=5)
        self.assertIn(b"memory limit", refused.stderr)

        os.unlink(top / "checkpoint")
        self.assertIsNone(cache.process.poll())


if __name__ == "__main__":
    unittest.main()
