"""A cluster of the previous release is upgraded node by node, while programs write, lock, save and load models
in its mounts. None sees an error, and other nodes keep the checkpoints that unfinished saves were about to replace.
Runs keep their commit mode, and a quota holds at every step. A rollback causes no error either."""
# Labels: gate
import collections
import functools
import hashlib
import itertools
import os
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
# It overwrites a checkpoint until its input ends, and then prints the hash of all that it has written.
SAVE = """
import hashlib, os, select, sys
digest = hashlib.sha256()
with open(sys.argv[1], "wb", buffering=0) as checkpoint:
    print("ready", flush=True)
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        block = os.urandom(4096)
        assert checkpoint.write(block) == len(block)
        digest.update(block)
print(digest.hexdigest())
"""
LOG = """
import sys
with open(sys.argv[1], "ab", buffering=0) as log:
    log.write(b"step 1\\n")
    sys.stdin.read()
"""
RUN = 'echo begun >"$0"; echo ready; read _; echo ended >>"$0"; exit $1'
PREVIOUS_CHECKPOINT = b"the previous checkpoint"
QUOTA = 1 << 20


@functools.cache
def weights(version):
    """The file is large enough for passthrough."""
    return random.Random(version).randbytes(17 << 20)


def shard(version):
    return weights(version)[:2 << 20]


class Machine:
    """A cache with three ordinary mounts, a shared one, following mounts of a tag and of an origin, and two runs.

    Only child processes open files there. The fork that starts the next node would inherit a file of this
    process, and its close would wait for that very node."""

    def __init__(self, test, node):
        self.node, self.rounds = node, collections.Counter()
        self.private = test.enterContext(mounted(node, node.name, name=f"{node.name}-private"))
        self.shared = test.enterContext(mounted(node, "jobs", "--shared", name=f"{node.name}-shared"))
        self.model = test.enterContext(mounted(node, "models@production", "--follow=warm", name=f"{node.name}-model"))
        self.origin = test.enterContext(mounted(node, "data", "--follow", name=f"{node.name}-origin"))
        self.programs = [self.start_program(test, restart_workloads.__file__, name, self.private)
                         for name in WORKLOADS]

        # The saves have a volume of their own, because the workloads' commits would take them along.
        self.runs = test.enterContext(mounted(node, "runs", name=f"{node.name}-runs"))
        self.saves = {"runs": self.rotate_checkpoint(test, self.runs),
                      "jobs": self.start_program(test, "-c", SAVE, f"{self.shared}/{node.name}.pt")}

        self.killed = test.enterContext(mounted(node, "killed", name=f"{node.name}-killed"))
        writer = self.rotate_checkpoint(test, self.killed)
        remora.wait_for("the save has data", lambda: os.path.getsize(f"{self.killed}/{node.name}.pt") > 0)
        writer.kill()
        writer.wait()

        self.runs_by_code = {code: self.start_run(test, code) for code in (0, 7)}

    def start_run(self, test, code):
        """The run publishes its file only if it exits with 0. That is the default of the previous release."""
        place = os.path.join(self.node.directory, f"{self.node.name}-batch-{code}")
        mode = "" if self.node.program == PREVIOUS else ":commit=success"
        return self.start_command(test, self.node.program, "--socket", self.node.socket, "run", "-q", "-v", f"batch:{place}{mode}",
                                  "--", "sh", "-c", RUN, f"{place}/{self.node.name}-{code}", str(code))

    def rotate_checkpoint(self, test, top):
        """Removes one checkpoint, and begins to overwrite another. The hold keeps a commit from coming between the two."""
        self.node.cli("hold", top)
        os.unlink(f"{top}/{self.node.name}.old")
        writer = self.start_program(test, "-c", SAVE, f"{top}/{self.node.name}.pt")
        self.node.cli("hold", "--release", top)
        return writer

    def start_program(self, test, *arguments):
        return self.start_command(test, sys.executable, *arguments)

    def start_command(self, test, *arguments):
        program = test.enterContext(subprocess.Popen(arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        test.addCleanup(program.kill)
        test.assertEqual(program.stdout.readline(), b"ready\n", arguments)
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

    def read_origin(self, stop):
        """Each version adds an object, which no node has yet."""
        while not stop.wait(0.2):
            version = max(map(int, subprocess.check_output(["ls", self.origin]).split()))
            output = subprocess.check_output(["cat", f"{self.origin}/{version}"])
            assert output == shard(version), f"{self.node.name} read a wrong object"
            self.rounds["read", version] += 1


@needs_fuse
class LiveUpgrade(unittest.TestCase):
    def start_cluster(self, release):
        self.cluster, self.versions = bucket_cluster.BucketCluster(), itertools.count()
        self.voters = list(self.cluster.nodes)
        self.caches = [self.cluster.add(name, "--keep-mounts") for name in ("a", "b")]
        for node in self.cluster.nodes:
            node.program = release
        self.enterContext(self.cluster)
        for volume in "a", "b", "jobs", "killed", "models", "runs":
            self.cluster.create(volume)
        self.cluster.create("batch", "--quota", str(QUOTA))
        self.put_shard(0)
        self.voters[0].cli("volume", "create", "data", "--origin", f"{self.cluster.server.root}/data")
        for node in self.caches:
            for volume, suffix in itertools.product(("runs", "jobs", "killed"), ("pt", "old")):
                node.cli("put", volume, "-", f"/{node.name}.{suffix}", input=PREVIOUS_CHECKPOINT)
        self.deploy()
        self.voters[0].cli("tag", "models", "first")
        self.machines = [Machine(self, node) for node in self.caches]
        write(f"{self.machines[0].shared}/counter", b"0")

    def put_shard(self, version):
        self.cluster.server.s3.put_object(Bucket="bucket", Key=f"data/{version}", Body=shard(version))

    def deploy(self):
        version = next(self.versions)
        self.put_shard(version)
        self.voters[0].cli("refresh", "data")

        node = self.caches[version % 2]
        node.cli("put", "-f", "models", "-", "/weights", input=weights(version))
        node.cli("put", "-f", "models", "-", "/version", input=bytes([version]))
        node.cli("tag", "models", "production", "--force", "--wait")
        return version

    def wait_for_progress(self, threads):
        version = self.deploy()
        for machine in self.machines:
            rounds, counted = machine.rounds, machine.rounds["count"]
            remora.wait_for("the programs continue", lambda: threads.problems or (
                rounds["count"] > counted and rounds["load", version] and rounds["read", version]))
        self.assertEqual(threads.problems, [])

    def switch_release(self, program):
        """One cache gets the release before the voters, and one after them."""
        works = [work for one in self.machines for work in (one.count, one.load, one.read_origin)]
        with remora.Threads(*works) as threads:
            self.wait_for_progress(threads)
            for node in self.caches[0], *self.voters, self.caches[1]:
                restart(node, program)
                if node in self.voters:
                    node.cli("wait", "--redundant")
                self.wait_for_progress(threads)
                self.check_quota()

    def check_quota(self):
        for node in self.caches:
            node.cli("put", "-f", "batch", "-", "/fits", input=os.urandom(QUOTA // 4))
            node.cli("put", "batch", "-", "/exceeds", input=os.urandom(QUOTA * 7 // 8), check=5)

    def published(self, volume, name):
        """Returns None for a missing file."""
        result = self.voters[0].cli("cat", volume, name, check=None)
        self.assertIn(result.returncode, (0, 1), result.stderr)
        return result.stdout if result.returncode == 0 else None

    def check_unfinished_saves(self):
        """An open log shows that a background commit has happened. Unlike a finished file, it does not end the wait of a removal."""
        for machine in self.machines:
            for volume, top in ("runs", machine.runs), ("killed", machine.killed):
                log = f"{machine.node.name}.log"
                with subprocess.Popen([sys.executable, "-c", LOG, f"{top}/{log}"], stdin=subprocess.PIPE):
                    remora.wait_for("the log is not published", lambda: self.published(volume, log))
                    found = [self.published(volume, f"{machine.node.name}.{suffix}") for suffix in ("pt", "old")]
                    self.assertTrue(found == [PREVIOUS_CHECKPOINT] * 2, f"{machine.node.name} in {volume}: {found!r:.200}")

    def finish_saves(self):
        for machine in self.machines:
            for volume, save in machine.saves.items():
                digest = save.communicate(timeout=remora.READY_S)[0].decode().strip()
                self.assertEqual(save.returncode, 0, f"the save in {volume}\n{machine.node.tail()}")
                machine.node.cli("commit", machine.runs)
                published = self.voters[0].cli("cat", volume, f"/{machine.node.name}.pt").stdout
                self.assertEqual(hashlib.sha256(published).hexdigest(), digest, volume)
            self.assertIsNone(self.published("runs", f"{machine.node.name}.old"))

    def unmount_abandoned_files(self):
        for machine in self.machines:
            name = f"{machine.node.name}.pt"
            half = read(f"{machine.killed}/{name}")
            machine.node.cli("umount", machine.killed)

            def copies():
                entries = self.voters[0].cli("ls", "killed").stdout.decode().split()
                return [self.published("killed", f"{entry}/{name}") for entry in entries if entry.startswith("lost+found")]
            remora.wait_for("the abandoned file is not in lost+found", lambda: half in copies())
            self.assertTrue(self.published("killed", name) == PREVIOUS_CHECKPOINT)

    def finish_runs(self):
        for machine in self.machines:
            for code, run in machine.runs_by_code.items():
                name = f"{machine.node.name}-{code}"
                self.assertIsNone(self.published("batch", name))
                run.communicate(b"\n", timeout=remora.READY_S)
                self.assertEqual(run.returncode, code, machine.node.tail())
                self.assertEqual(self.published("batch", name), b"begun\nended\n" if code == 0 else None)

    def finish_programs(self):
        self.finish_runs()
        self.finish_saves()
        self.unmount_abandoned_files()
        for machine in self.machines:
            for program in machine.programs:
                program.communicate(timeout=remora.READY_S)
                self.assertEqual(program.returncode, 0, f"{program.args}\n{machine.node.tail()}")
            machine.node.cli("commit", machine.private)
            for name in "named", "log":
                self.assertTrue(self.voters[0].cli("cat", machine.node.name, name).stdout == read(f"{machine.private}/{name}.expected"), name)
        self.assertEqual(int(self.voters[0].cli("cat", "jobs", "/counter").stdout), sum(machine.rounds["count"] for machine in self.machines))
        self.voters[0].cli("volume", "bucket", "jobs", "--wait")
        self.assertTrue(self.voters[0].cli("cat", "models@first", "/weights").stdout == weights(0))

    @needs_previous
    def test_an_upgrade(self):
        self.start_cluster(PREVIOUS)
        self.switch_release(remora.REMORA)
        self.check_unfinished_saves()
        self.finish_programs()

    @needs_previous
    def test_a_rollback(self):
        """The newer release has created the stores, the volumes and the mounts."""
        self.start_cluster(remora.REMORA)
        self.switch_release(PREVIOUS)
        self.check_unfinished_saves()
        self.finish_programs()


if __name__ == "__main__":
    unittest.main()
