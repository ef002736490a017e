"""Whatever looks like success is one: real programs on a real fleet, with the README's commands. See trial/.

    REMORA_TRIAL_SEEDS=1..100 test_trial.py     these seeds, several at once
    REMORA_TRIAL_SEEDS=17 test_trial.py         one seed, which tells its story while it runs

A seed decides every step, but not the timing of the nodes."""
# Labels: differential long
import os
import subprocess
import sys
import unittest
from concurrent.futures import ThreadPoolExecutor

import namespaces
import remora

AT_ONCE = 6 * len(os.sched_getaffinity(0))  # A seed mostly waits.


def choose_seeds() -> range:
    if chosen := os.environ.get("REMORA_TRIAL_SEEDS"):
        first, _, last = chosen.partition("..")
        return range(int(first), int(last or first) + 1)

    first = int(os.environ.get("REMORA_SEED", "1"))
    return range(first, first + remora.scale(2, 100))


def run_seed(seed: int, is_alone: bool) -> bool:
    """Returns whether the seed has passed. Of several seeds, only those that fail tell their story."""
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.abspath(__file__))}
    done = subprocess.run([*namespaces.WITHOUT_MOUNTS, sys.executable, "-m", "trial", str(seed)], env=environment, text=True,
                          stdout=None if is_alone else subprocess.PIPE, stderr=subprocess.STDOUT, check=False)

    if not is_alone:
        print(done.stdout if done.returncode != 0 else f"seed {seed}: passed\n", end="", flush=True)
    return done.returncode == 0


@unittest.skipIf(namespaces.obstacle(), namespaces.obstacle())
@unittest.skipUnless(os.environ.get("REMORA_FUSE") != "0" and os.path.exists("/dev/fuse"), "needs libfuse3 and /dev/fuse")
class Trial(unittest.TestCase):
    def test_every_write_is_published_or_the_user_is_told(self) -> None:
        seeds = choose_seeds()
        with ThreadPoolExecutor(AT_ONCE) as pool:
            passed = list(pool.map(lambda seed: run_seed(seed, len(seeds) == 1), seeds))

        failed = [seed for seed, has_passed in zip(seeds, passed) if not has_passed]
        self.assertEqual(failed, [], "repeat one of these with REMORA_TRIAL_SEEDS=SEED")


if __name__ == "__main__":
    unittest.main()
