"""`remora up` on a machine that has the commands of two releases. tests/systems/test_lifecycle.py has the service."""
import pathlib
import shutil
import unittest

import machines
import releases
import remora
from up_fleet import advice

NEWER = "/mnt/newer/remora"


class TwoReleases(machines.MachineTest):
    def setUp(self):
        super().setUp()
        self.old, self.new = releases.own_release(), releases.newer_release()

        (self.directory / "newer").mkdir()
        for name in "remora", "remora-node":
            shutil.copy(pathlib.Path(remora.REMORA).with_name(name), self.directory / "newer")
            releases.relabel(self.directory / "newer" / name)

    def running(self):
        return self.json("remora status")["version"]

    def test_an_upgrade_is_advised_and_announced(self):
        self.assertNotIn("this command is release", self.sh("remora up; remora status; remora doctor || true"))

        for command in "status", "doctor":
            said = self.sh(f"{NEWER} {command}", check=None)
            self.assertIn(f"the node still runs {self.old}", said)
            self.assertIn("`remora up` restarts it", said)

        self.assertIn(f"upgraded from release {self.old} to {self.new}", self.sh(f"{NEWER} up"))
        self.assertEqual(self.running(), self.new)

    def test_an_older_command_starts_the_node_only_on_request(self):
        pid = self.json(f"{NEWER} up")["pid"]

        for command in "status", "doctor":
            said = self.sh(f"remora {command}", check=None)
            self.assertIn(f"the node runs the newer {self.new}; upgrade the command", " ".join(said.split()).replace(" ->", ";"))

        # A script that only needs a node gets it.
        self.assertIn(f"keeps its release {self.new}", self.sh("remora up"))
        for command in "up --restart", "up --cache-size 1G", "up --data other", "invite":
            self.assertIn("--downgrade", self.sh(f"remora {command}", check=2))
        self.assertEqual(self.json("remora status")["pid"], pid)

        # A stopped node cannot be asked for its release.
        self.sh("remora down")
        self.assertIn("downgraded", self.sh(advice(self.sh("remora up", check=2), "rollback.md")))
        self.assertEqual(self.running(), self.old)
        self.sh("remora down; remora up")


if __name__ == "__main__":
    unittest.main()
