"""A launch on a pool takes about one copy from the bucket, and the deploy that follows fetches no file data."""
# Labels: gate long
import pathlib
import unittest

import pool_launch
from mounting import mounts
from pool_launch import MIB
from queries import ask


def received(node) -> int:
    """The bytes that the node has got from other nodes, including their messages."""
    return int(ask(node, "cluster", "status")["received_bytes"])


class Launch(unittest.TestCase):
    @mounts
    def test_six_of_eight_nodes_become_ready_and_their_deploy_fetches_nothing(self) -> None:
        # The killed node takes its unfinished downloads with it, which are up to about 10 MiB for a model of any size.
        launch = self.enterContext(pool_launch.launch(size=128 * MIB, rate=8 * MIB))
        voter = launch.cluster[1]

        self.assertIn(launch.states.pop("killed"), ("silent", "offline"))
        self.assertEqual(launch.states, {"small": "full", **{node.name: "ready" for node in launch.ready}})
        self.assertGreaterEqual(launch.copies, 1)
        self.assertLessEqual(launch.copies, 1.1)

        for node in launch.ready:
            node.cli("mount", "models@production", f"{node.data}.m", "--follow=warm")
            self.addCleanup(node.cli, "umount", f"{node.data}.m")
        before = [received(node) for node in launch.ready]
        self.assertGreater(sum(before), 128 * MIB)
        bucket_before = launch.meter.bytes

        voter.cli("tag", "models@next", "production", "--force", "--min-mounts", str(pool_launch.READY))
        for node in launch.ready:
            for name, data in launch.files.items():
                self.assertTrue(pathlib.Path(f"{node.data}.m", name).read_bytes() == data)

        # Weights travel in chunks of 1 MiB. Anything less is messages, and the voter's own requests to the bucket.
        for node, earlier in zip(launch.ready, before):
            self.assertLess(received(node) - earlier, MIB // 4)
        self.assertLess(launch.meter.bytes - bucket_before, MIB // 4)


if __name__ == "__main__":
    unittest.main()
