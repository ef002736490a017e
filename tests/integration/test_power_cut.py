"""A power cut publishes no removal without the data before it. test_view_salvage.c has the rule's details."""
import json
import os
import shutil
import subprocess
import sys
import unittest

import namespaces
import remora
from loop_disks import can_cut_power
from mounting import mounts
from shared_mounts import write
from twin.machine import Machine

MODEL = bytes(range(256)) * 8192  # two chunks


def write_synced(path, data):
    with open(path, "wb") as file:
        file.write(data)
        file.flush()
        os.fsync(file.fileno())


@mounts
@unittest.skipUnless(can_cut_power(), "needs mount namespaces, loop devices and mkfs.ext4")
class PowerCut(unittest.TestCase):
    def test_each_job_keeps_a_whole_checkpoint(self):
        cluster = self.enterContext(remora.Cluster(1))
        voter, machine = cluster[1], Machine(cluster)
        self.enterContext(machine)

        top = f"{machine.node.directory}/top"
        machine.node.cli("volume", "create", "v")
        machine.node.cli("mount", "v", top)
        for job in "plain", "renaming", "syncing":
            os.makedirs(f"{top}/{job}/1")
            write(f"{top}/{job}/1/model", MODEL)
        machine.node.cli("commit", top)

        # This job has finished before anything is written that the cut destroys.
        os.mkdir(f"{top}/syncing/2")
        write_synced(f"{top}/syncing/2/model", MODEL)
        shutil.rmtree(f"{top}/syncing/1")

        os.mkdir(f"{top}/plain/2")
        write(f"{top}/plain/2/model", MODEL)
        shutil.rmtree(f"{top}/plain/1")

        os.mkdir(f"{top}/renaming/tmp")
        write_synced(f"{top}/renaming/tmp/config", b"{}")
        write(f"{top}/renaming/tmp/model", MODEL)
        os.rename(f"{top}/renaming/tmp", f"{top}/renaming/2")
        shutil.rmtree(f"{top}/renaming/1")

        write(f"{top}/linked.tmp", MODEL)
        os.link(f"{top}/linked.tmp", f"{top}/linked")
        os.unlink(f"{top}/linked.tmp")

        # This makes the records of all earlier changes durable, but not their data.
        write_synced(f"{top}/log.tmp", b"saved\n")
        os.rename(f"{top}/log.tmp", f"{top}/log")
        write_synced(f"{top}/done", b"yes")

        machine.cut_power()
        machine.release_disk()
        machine.node.arguments += ["--background-commit", "1"]
        machine.boot()
        remora.wait_for("the survivors are not published", lambda: voter.cli("stat", "v", "/done", check=None).returncode == 0)

        copy = f"{cluster.directory}/copy"
        voter.cli("get", "v", "/", copy)
        found = {os.path.relpath(f"{parent}/{name}", copy) for parent, _, names in os.walk(copy) for name in names}
        self.assertEqual(found, {"done", "log", "plain/1/model", "renaming/1/model", "renaming/tmp/config", "syncing/2/model"})
        self.assertFalse(os.path.exists(f"{copy}/renaming/2"))

        status = machine.node.cli("status", check=None).stdout.decode()
        self.assertRegex(status, r"destroyed +v: .* 3 files: plain/2/model, renaming/2/model, linked\n")
        (loss,) = json.loads(machine.node.cli("status", "--json", check=None).stdout)["losses"]
        self.assertEqual(loss["paths"], ["plain/2/model", "renaming/2/model", "linked"])


if __name__ == "__main__":
    # The disk and the boot id need a mount namespace that no other test uses.
    if can_cut_power() and "REMORA_OWN_MOUNTS" not in os.environ:
        environment = {**os.environ, "REMORA_OWN_MOUNTS": "1", "PATH": namespaces.PATH}
        sys.exit(subprocess.call([*namespaces.WITHOUT_MOUNTS, sys.executable, *sys.argv], env=environment))
    unittest.main()
