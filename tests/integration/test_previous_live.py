"""A cluster of the previous release is upgraded node by node, while programs write, lock and load models in its mounts. None sees an error."""
import collections
import functools
import itertools
import random
import subprocess
import sys
import unittest

import bucket_cluster
import remora
import restart_workloads
from mounting import mounted, needs_fuse
from releases import PREVIOUS, needs_previous, restart
from shared_mounts import read, write

WORKLOADS = "random_io", "sqlite", "names", "commits"
INCREMENT = """
import fcntl, os, sys
with open(sys.argv[1], "r+b", buffering=0) as counter:
    fcntl.flock(counter, fcntl.LOCK_EX)
    os.pwrite(counter.fileno(), b"%10d" % (int(counter.read()) + 1), 0)
"""


@functools.cache
def weights(version):
    """The file is large enough for passthrough."""
    return random.Random(version).randbytes(17 << 20)


class Machine:
    """A cache with a private, a shared and a following mount.

    Only child processes open files there. The fork that starts the next node would inherit a file of this
    process, and its close would wait for that very node."""

    def __init__(self, test, node):
        self.node, self.rounds = node, collections.Counter()
        self.private = test.enterContext(mounted(node, node.name, name=f"{node.name}-private"))
        self.shared = test.enterContext(mounted(node, "jobs", "--shared", name=f"{node.name}-shared"))
        self.model = test.enterContext(mounted(node, "models@production", "--follow=warm", name=f"{node.name}-model"))
        self.programs = [self.start_program(test, name) for name in WORKLOADS]

    def start_program(self, test, name):
        program = test.enterContext(subprocess.Popen([sys.executable, restart_workloads.__file__, name, self.private],
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        test.addCleanup(program.kill)
        test.assertEqual(program.stdout.readline(), b"ready\n", name)
        return program

    def count(self, stop):
        while not stop.wait(0.05):
            subprocess.check_call([sys.executable, "-Sc", INCREMENT, f"{self.shared}/counter"])
            self.rounds["count"] += 1

    def load(self, stop):
        while not stop.wait(0.2):
            output = subprocess.check_output(["sh", "-ec", 'cd -P "$0/@current"; cat version weights', self.model])
            assert output[1:] == weights(output[0]), f"{self.node.name} mixed two releases"
            self.rounds["load", output[0]] += 1


@needs_fuse
@needs_previous
class LiveUpgrade(unittest.TestCase):
    def setUp(self):
        self.cluster, self.versions = bucket_cluster.BucketCluster(), itertools.count()
        self.voters = list(self.cluster.nodes)
        self.caches = [self.cluster.add(name, "--keep-mounts") for name in ("a", "b")]
        for node in self.cluster.nodes:
            node.program = PREVIOUS
        self.enterContext(self.cluster)
        for volume in "a", "b", "jobs", "models":
            self.cluster.create(volume)
        self.deploy()
        self.machines = [Machine(self, node) for node in self.caches]
        write(f"{self.machines[0].shared}/counter", b"0")

    def deploy(self):
        version = next(self.versions)
        node = self.caches[version % 2]
        node.cli("put", "-f", "models", "-", "/weights", input=weights(version))
        node.cli("put", "-f", "models", "-", "/version", input=bytes([version]))
        node.cli("tag", "models", "production", "--force", "--wait")
        return version

    def wait_for_progress(self, threads):
        version = self.deploy()
        for machine in self.machines:
            rounds, counted = machine.rounds, machine.rounds["count"]
            remora.wait_for("the programs continue", lambda: threads.problems or rounds["count"] > counted and rounds["load", version])
        self.assertEqual(threads.problems, [])

    def upgrade(self, node):
        restart(node, remora.REMORA)
        if node in self.voters:
            node.cli("wait", "--redundant")

    def test_one_cache_is_upgraded_before_the_voters_and_one_after_them(self):
        with remora.Threads(*(work for machine in self.machines for work in (machine.count, machine.load))) as threads:
            self.wait_for_progress(threads)
            for node in self.caches[0], *self.voters, self.caches[1]:
                self.upgrade(node)
                self.wait_for_progress(threads)
        for machine in self.machines:
            for program in machine.programs:
                program.communicate(timeout=remora.READY_S)
                self.assertEqual(program.returncode, 0, f"{program.args}\n{machine.node.tail()}")
            machine.node.cli("commit", machine.private)
            for name in "named", "log":
                self.assertTrue(self.voters[0].cli("cat", machine.node.name, name).stdout == read(f"{machine.private}/{name}.expected"), name)
        self.assertEqual(int(self.voters[0].cli("cat", "jobs", "/counter").stdout), sum(machine.rounds["count"] for machine in self.machines))
        self.voters[0].cli("volume", "bucket", "jobs", "--wait")


if __name__ == "__main__":
    unittest.main()
