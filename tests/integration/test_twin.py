"""A mount is never worse than a local disk: seeded programs run in both, and another node must see the same. See twin/.

    REMORA_TWIN_SEEDS=1..300 test_twin.py     these seeds, several at once
    REMORA_TWIN_SEEDS=17 test_twin.py         one seed, which prints its steps

A seed decides every step, but not the moments of the background commits."""
# Labels: differential
import os
import subprocess
import sys
import unittest

import namespaces
import remora
from loop_disks import can_cut_power
from mounting import mounts

AT_ONCE = 4 * len(os.sched_getaffinity(0))  # A seed mostly waits.
SEEDS_PER_CLUSTER_MIN = 2


def choose_seeds() -> range:
    if chosen := os.environ.get("REMORA_TWIN_SEEDS"):
        first, _, last = chosen.partition("..")
        return range(int(first), int(last or first) + 1)

    first = int(os.environ.get("REMORA_SEED", "1"))
    return range(first, first + int(os.environ.get("REMORA_SEEDS", remora.scale(2, 300))))


def start_worker(seeds: range, options: list[str]) -> subprocess.Popen:
    """Each worker has a cluster, and a mount namespace for its disk and its boot id."""
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.abspath(__file__)), "PATH": namespaces.PATH}
    return subprocess.Popen([*namespaces.WITHOUT_MOUNTS, sys.executable, "-m", "twin", *options, *map(str, seeds)], env=environment)


@mounts
@unittest.skipUnless(can_cut_power(), "needs mount namespaces, loop devices and mkfs.ext4")
class Twin(unittest.TestCase):
    def test_another_node_sees_what_a_local_disk_would_have(self) -> None:
        seeds = choose_seeds()
        n = max(1, min(AT_ONCE, len(seeds) // SEEDS_PER_CLUSTER_MIN))
        workers = [start_worker(seeds[i::n], ["--steps"] if len(seeds) == 1 else []) for i in range(n)]

        codes = [worker.wait() for worker in workers]
        self.assertEqual(codes, [0] * n, "repeat a seed that has failed with REMORA_TWIN_SEEDS=SEED")


if __name__ == "__main__":
    unittest.main()
