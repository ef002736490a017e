"""Each kind of fault, in each kind of mount, leaves a checkpoint to resume from. tests/ecosystem has the full trial, with PyTorch."""
import sys
import unittest

import preemptions
from mounting import FUSE


class Preemptions(unittest.TestCase):
    def test_a_retry_finds_the_last_checkpoint(self) -> None:
        pace = preemptions.Pace(save_s=(1.2, 1.8), pause_s=(0.5, 1), pause_share=0.2, life_s=(0.1, 1.5), awaited_commits=1)
        figures = preemptions.run_trial(preemptions.PlainModel, [None], list(preemptions.FAULTS), pace)
        print(figures)
        self.assertGreater(figures["reads"], 0)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
