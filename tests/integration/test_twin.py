"""A mount is never worse than a local disk: seeded programs run in both, and another node must see the same. See twin/.

    REMORA_TWIN_SEEDS=1..300 test_twin.py     these seeds, several at once
    REMORA_TWIN_SEEDS=17 test_twin.py         one seed, which prints its steps

A seed decides every step, and the moments of the background commits."""
# Labels: differential
import os
import unittest

import remora
from loop_disks import can_cut_power
from mounting import mounts
from twin import seeds


@mounts
@unittest.skipUnless(can_cut_power(), "needs mount namespaces, loop devices and mkfs.ext4")
class Twin(unittest.TestCase):
    def test_another_node_sees_what_a_local_disk_would_have(self) -> None:
        count = int(os.environ.get("REMORA_SEEDS", remora.scale(2, 300)))
        self.assertTrue(seeds.run("twin", seeds.choose(count)), seeds.ADVICE)


if __name__ == "__main__":
    unittest.main()
