"""A file in a mount against its model in memory: whatever a program does to it, in any order, it reads what a local disk would give it."""
# Labels: differential
import os
import random
import sys
import time
import unittest

from file_model import File
from mounting import FUSE, alone
from remora import Threads, scale


class Random(unittest.TestCase):
    def test_a_file_is_what_was_made_of_it_while_others_commit_and_reload(self):
        seed, steps = int(os.environ.get("REMORA_SEED", time.time_ns())), scale(3000, 100_000)
        with alone() as (node, top):
            def publish(stop):
                while not stop.is_set():
                    node.cli("commit", top)
                    node.cli("put", "v", "-", "/other", "-f", input=os.urandom(100))
                    node.cli("reload", top)

            file = File(os.path.join(top, "f"), random.Random(seed))
            with self.subTest(seed=seed), Threads(publish):
                for _ in range(steps):
                    file.step()
            node.cli("commit", top)
            self.assertEqual(node.cli("cat", "v", "/f").stdout, file.model)
            os.close(file.fd)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
