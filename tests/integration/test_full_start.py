"""A node starts on a full disk, and another program frees the space at any moment of that start."""
import os
import unittest

import remora


class Start(unittest.TestCase):
    def test_the_node_makes_its_reserve_and_works(self) -> None:
        for samples in range(1, 5):
            with self.subTest(samples=samples), remora.scratch() as directory:
                environment = {"REMORA_FULL_SAMPLES": str(samples)}
                node = remora.Node(directory, "n", remora.free_ports(1)[0], [], environment)
                node.program = os.environ["REMORA_FAULTY"]
                node.start().wait_cluster()

                remora.wait_for("the reserve is made", lambda: os.path.exists(f"{node.data}/RESERVE"))
                self.assertIn("disk_full", node.tail())
                with node.api() as api:
                    api.call("volume.create", name="v")
                self.assertEqual(node.stop(), 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
