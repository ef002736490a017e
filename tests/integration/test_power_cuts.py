"""Machines lose power while programs commit, and sync files in a mount. Every node must start again, every acknowledged
write must read back, and fsck must find no damage. The kernel's file systems decide what survives: see power_cuts.py."""
# Labels: gate judge
import contextlib
import functools
import glob
import itertools
import json
import os
import pathlib
import random
import subprocess
import time
import unittest

import judges
import remora
from bucket_cluster import BucketCluster
from mounting import mounts
from power_cuts import Ledger, Loss, Machine, own_boot_id
from releases import PREVIOUS, needs_previous

CUTS = 4  # in each case
WRITES_PER_CUT = 3  # Each writer has at least so many acknowledgements between two cuts.
SIZES = [200, 4000, 60_000, 400_000, 5 << 20]
LARGE_SIZES = [40 << 20]
OPTIONS = ("--background-commit", "1")

# The file is durable once it is synced, and its name once the directory is.
SAVE = 'dd of="$0.tmp" bs=1M conv=fsync status=none && mv "$0.tmp" "$0" && sync "${0%/*}"'


def read_in_mount(top, path):
    """A descriptor of this process would be inherited by the next node."""
    done = subprocess.run(["cat", f"{top}/{path}"], capture_output=True, check=False)
    if done.returncode != 0:
        raise OSError(done.stderr.decode())
    return done.stdout


@mounts
class PowerCuts(unittest.TestCase):
    def begin(self, cluster, file_system="ext4", volume_options=(), mount_options=(), sizes=SIZES):
        """The writers work on the cluster's last node."""
        self.draw, self.sizes, self.names = random.Random(judges.SEED), sizes, itertools.count()
        self.commits, self.saves, self.mount_options = Ledger(), Ledger(), mount_options
        self.chores_done, self.purged = 0, []

        self.addCleanup(cluster.close)
        self.change_boot_id = self.enterContext(own_boot_id(cluster.directory))
        self.machines = [self.enterContext(Machine(node, file_system)) for node in cluster.nodes]
        self.home = self.machines[-1]
        cluster.start()

        cluster[1].cli("volume", "create", "v", *volume_options)
        self.mount()
        os.mkdir(f"{self.home.mount}/saved")
        self.home.node.cli("commit", self.home.mount)

    def mount(self):
        """A node makes most mounts again by itself."""
        node, top = self.home.node, self.home.mount
        node.cli("wait", "--volume", "v", "--timeout", str(remora.READY_S))
        if top.encode() not in node.cli("mounts", "--json").stdout:
            node.cli("mount", "v", top, *self.mount_options)
        node.cli("wait", "--mount", top, "--timeout", str(remora.READY_S))

    # The writers

    def commit(self, path, data):
        return self.home.node.cli("put", "--force", "v", "-", path, "--timeout", "5", input=data, check=None).returncode == 0

    def save(self, path, data):
        command = ["sh", "-c", SAVE, f"{self.home.mount}/{path}"]
        return subprocess.run(command, input=data, capture_output=True, check=False).returncode == 0

    def keep_writing(self, write, ledger, directory, stop):
        while not stop.is_set():
            path = f"{directory}/{self.draw.choice(['last.pt', next(self.names)])}"
            data = os.urandom(self.draw.randint(1, self.draw.choice(self.sizes)))
            ledger.attempt(path, data)
            if write(path, data):
                ledger.acknowledge(path, data)

    def collect(self, stop):
        while not stop.wait(0.1):
            self.chores_done += self.home.node.cli("volume", "gc", "--history", "v", "--timeout", "5", check=None).returncode == 0

    def purge(self, stop):
        while not stop.is_set():
            path = f"secret-{next(self.names)}"
            if not self.commit(path, os.urandom(100_000)):
                continue
            if self.home.node.cli("purge", "v", path, "--force", "--no-wait", "--timeout", "5", check=None).returncode == 0:
                self.purged.append(path)
                self.chores_done += 1

    # The cuts

    def draw_moment(self):
        time.sleep(self.draw.uniform(0, 1))

    def cut_during_writes(self, victims, chores, await_moment):
        writers = [functools.partial(self.keep_writing, self.commit, self.commits, "committed"),
                   functools.partial(self.keep_writing, self.save, self.saves, "saved")]
        wanted = [(ledger, ledger.acknowledgements + WRITES_PER_CUT) for ledger in (self.commits, self.saves)]
        chores_wanted = self.chores_done + len(chores)

        def has_worked():
            return self.chores_done >= chores_wanted and all(ledger.acknowledgements >= n for ledger, n in wanted)

        with remora.Threads(*writers, *chores) as threads:
            remora.wait_for(self.home.node.tail, lambda: threads.problems or has_worked())
            await_moment()
            threads.stop.set()

            # All disks stop before any process ends, so no node sees another one fail.
            for machine in victims:
                machine.shut_down_disk()
            for machine in victims:
                machine.end_processes()

    def boot(self, victims):
        for machine in victims:
            machine.detach()
            machine.attach()
        self.change_boot_id()

        for machine in victims:
            machine.node.start(wait=False)
        for machine in victims:
            try:
                machine.node.wait_ready()
            except AssertionError as problem:
                raise Loss(f"a store does not open: {problem}") from problem
        for machine in victims:
            machine.node.wait_cluster()

    def check_volume(self, machine, *ledgers):
        node = machine.node
        with node.api() as api:
            for ledger in ledgers:
                ledger.check(f"on {node.name}", lambda path: api.read(api.view("v", read_only=True), path))
        if damaged := json.loads(node.cli("volume", "fsck", "--json", "v").stdout)["damaged"]:
            raise Loss(f"fsck on {node.name} finds damage: {damaged}")

    def cut(self, victims, *chores, cuts=CUTS, await_moment=None):
        print(f"REMORA_SEED={judges.SEED}", end=" ", flush=True)
        for _ in range(judges.effort(cuts)):
            self.cut_during_writes(victims, chores, await_moment or self.draw_moment)
            self.boot(victims)
            for machine in victims:
                self.check_volume(machine, self.commits)
            self.mount()
            self.saves.check("in the mount", functools.partial(read_in_mount, self.home.mount))

        self.home.node.cli("commit", self.home.mount)
        for machine in self.machines:
            self.check_volume(machine, self.commits, self.saves)
        print(f"{self.commits.acknowledgements} commits and {self.saves.acknowledgements} synced files", end=" ", flush=True)

    # The cases

    @staticmethod
    def voters(n, *options):
        return remora.Cluster(n, arguments=(*OPTIONS, *options))

    def with_cache(self):
        cluster = self.voters(1)
        cluster.add("cache", *OPTIONS)
        return cluster

    def test_a_single_node_on_ext4(self):
        self.begin(self.voters(1))
        self.cut(self.machines)

    def test_a_single_node_on_xfs(self):
        self.begin(self.voters(1), "xfs")
        self.cut(self.machines)

    def test_one_of_three_voters(self):
        self.begin(self.voters(3))
        self.cut([self.home])

    def test_all_voters(self):
        self.begin(self.voters(3), "xfs")
        self.cut(self.machines)

    def test_a_cache(self):
        self.begin(self.with_cache())
        self.cut([self.home])

    def test_a_shared_mount(self):
        self.begin(self.with_cache(), mount_options=["--shared"])
        self.cut(self.machines)

    def test_large_files(self):
        self.begin(self.voters(1), sizes=LARGE_SIZES)
        self.cut(self.machines, cuts=2)

    def test_a_volume_in_a_bucket(self):
        self.begin(BucketCluster(1, OPTIONS), volume_options=["--bucket", "s3://bucket/v"])
        self.cut(self.machines)
        self.home.node.cli("volume", "bucket", "v", "--wait")
        self.home.node.cli("volume", "verify", "v")

    def test_an_encrypted_store(self):
        key = pathlib.Path(self.enterContext(remora.scratch()), "store.key")
        key.touch(0o600)
        key.write_text(os.urandom(32).hex())
        self.begin(self.voters(1, "--encrypt-key", str(key)))
        self.cut(self.machines)

    def test_during_collections(self):
        self.begin(self.voters(1))
        self.cut(self.machines, self.collect)

    def test_during_purges(self):
        self.begin(self.voters(1))
        self.cut(self.machines, self.purge)

        node = self.home.node
        remora.wait_for("the purges finish", lambda: node.cli("purge", "v", "--status", check=None).returncode == 0)
        self.assertEqual(set(self.purged) & set(node.cli("ls", "v").stdout.decode().split()), set())

    @needs_previous
    def test_this_release_recovers_what_the_previous_one_has_acknowledged(self):
        cluster = self.voters(1)
        cluster[1].program = PREVIOUS
        self.begin(cluster)
        cluster[1].program = remora.REMORA
        self.cut(self.machines)

    @needs_previous
    def test_during_a_rolling_upgrade(self):
        """The first cuts hit a node's first start with this release, and the later ones a mixed cluster."""
        cluster = self.voters(3)
        for node in cluster.nodes:
            node.program = PREVIOUS
        self.begin(cluster, "xfs")
        older = cluster.nodes[:-1]  # The last node has the mount.

        def upgrade_next():
            if not older:
                return self.draw_moment()
            node = older.pop()
            self.assertEqual(node.stop(), 0)
            node.program = remora.REMORA
            node.start(wait=False)
            return time.sleep(self.draw.uniform(0, 0.1))  # about the duration of a start

        self.cut(self.machines, await_moment=upgrade_next)

    def test_a_node_without_syncs_loses_data(self):
        """This is the control. The library turns the node's syncs into nothing, once its store is on the disk."""
        libraries = glob.glob("/usr/lib/*/libeatmydata.so")
        if not libraries:
            self.skipTest("eatmydata is not installed")

        self.begin(self.voters(1))
        node = self.home.node
        self.assertEqual(node.stop(), 0)
        node.environment = {"LD_PRELOAD": libraries[0]}
        node.start().wait_cluster()
        self.mount()

        with self.assertRaises(Loss), contextlib.redirect_stdout(None):
            self.cut(self.machines)


if __name__ == "__main__":
    unittest.main()
