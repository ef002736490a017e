"""An earlier write never replaces a later one: seeded programs share files from several machines, and the volume must
have what one plain directory has. See twin/several/. REMORA_TWIN_SEEDS chooses the seeds, as for test_twin.py."""
# Labels: differential
import os
import subprocess
import unittest

import namespaces
import releases
import remora
from mounting import mounts
from twin import seeds

MODULE = "twin.several"
SEEDS_FOR_EACH = 4  # of REMORA_SEEDS, because these seeds are short


@mounts
@unittest.skipIf(namespaces.obstacle(), namespaces.obstacle())
class SeveralMachines(unittest.TestCase):
    def test_the_volume_has_what_one_directory_would_have(self) -> None:
        count = SEEDS_FOR_EACH * int(os.environ.get("REMORA_SEEDS", remora.scale(2, 75)))
        self.assertTrue(seeds.run(MODULE, seeds.choose(count)), seeds.ADVICE)

    @releases.needs_previous
    def test_the_control_fails_because_its_last_commit_wins(self) -> None:
        """0.7 is the last release that can serve as the control."""
        control = seeds.start_worker(MODULE, ["1", "6"], releases.PREVIOUS, stdout=subprocess.PIPE)
        self.assertRegex(control.communicate()[0], rb"\nseed .*: (the volume differs|a log lacks a line|a database has lost rows)")


if __name__ == "__main__":
    unittest.main()
