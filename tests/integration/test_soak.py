"""Mixed work over five nodes that are killed, paused and replaced: nothing acknowledged is lost, and what they take does not grow.
Programs use the API and the commands, and a trainer deploys from its mount to a server's, through a bucket and a moving tag.

REMORA_SOAK_SECONDS says how long, ten minutes in `sh tests/run.sh full`; what grows shows after half an hour. With REMORA_SOAK_KEEP=DIR
a soak that fails leaves the nodes' logs and data there."""
# Labels: hours
import collections
import contextlib
import os
import random
import shutil
import time
import unittest

import msgpack

import bucket_cluster
import remora
import soak
import soak_deploys
from mounting import mounted, needs_fuse

SECONDS = int(os.environ.get("REMORA_SOAK_SECONDS", 600))
KEEP = os.environ.get("REMORA_SOAK_KEEP")
VOLUMES = ("a", "b", "c")
REPORT_EVERY_S = 60
REPLACE_S = 15 * remora.SLOW
WIPE_EVERY_S = max(SECONDS / 12, 20)
SPARED_S = 150
FLAT_FROM_S = 1800  # each half that is compared has to see much come and go
GROWTH_MAX = {"memory": (1.2, 8), "descriptors": (1.1, 8), "threads": (1, 2), "disk": (1.3, 32)}  # times, and as much more (MiB, or how many)
os.environ.setdefault("ASAN_OPTIONS", "quarantine_size_mb=16")  # freed memory that a sanitizer holds back; by default it fills for hours


class Hand:
    """Kills nodes every few seconds and starts them again, pauses some, and now and then takes one its disk, as soon as the last that lost
    it was replaced. A founder and the cache are spared: they have the mounts, and show what grows. Of the others, each is for a while."""

    def __init__(self, cluster, writers):
        self.rng = random.Random(soak.SEED)
        self.nodes = cluster.nodes
        self.mortal = cluster.nodes[1:4]
        self.writers = writers
        self.counts = collections.Counter()
        self.wiped_at = time.monotonic()

    def __call__(self, stop):
        while not stop.wait(self.rng.uniform(0.5, 5)):
            if time.monotonic() > self.wiped_at + WIPE_EVERY_S and self.is_settled():
                self.wipe(self.rng.choice(self.due()))
            else:
                self.rng.choices([self.kill, self.pause, self.kill_all], [12, 3, 1])[0]()

    def due(self):
        spared = self.mortal[int(time.monotonic() / SPARED_S) % len(self.mortal)]
        return [node for node in self.mortal if node is not spared]

    def kill(self, victims=None):
        victims = victims or [self.rng.choice(self.due())]
        for node in victims:
            node.kill()
        time.sleep(self.rng.uniform(0, 3))
        for node in victims:
            node.start(wait=False)
        for node in victims:
            node.wait_ready()
        self.counts["kills"] += len(victims)

    def kill_all(self):
        self.kill(self.due())

    def pause(self):
        node = self.rng.choice(self.due())
        node.pause()
        time.sleep(self.rng.uniform(1, 6))
        node.resume()
        self.counts["pauses"] += 1

    def is_settled(self):
        """With one store less nothing is lost: all voters are alive, and more than a majority of the log's members."""
        try:
            with self.nodes[0].api() as api:
                status = api.call("cluster.status")
                alive = {member["name"] for member in api.call("cluster.members")["members"] if member["state"] == "alive"}
        except (OSError, remora.ApiError):
            return False
        voters = {voter["name"] for volume in status["volumes"] for voter in volume["voters"]}
        return (all(volume["phase"] == "final" for volume in status["volumes"]) and voters <= alive
                and len(alive & set(status["control"])) > len(status["control"]) // 2 + 1)

    def wipe(self, node):
        """Its store is gone, and it comes back as another. Only what was acknowledged may be looked for afterwards."""
        with contextlib.ExitStack() as stack:
            for writer in self.writers:
                stack.enter_context(writer.between)
            for writer in self.writers:
                if writer.node is node:
                    writer.move(self.rng.choice([other for other in self.nodes if other is not node]))
            node.kill()
            shutil.rmtree(node.data)
        self.counts["wipes"] += 1
        node.name = f"{node.name.split('.')[0]}.{self.counts['wipes']}"
        node.start().wait_cluster()
        self.wiped_at = time.monotonic()


def describe(writers, readers, server, hand):
    done = {"commits": sum(writer.acknowledged for writer in writers), "cut off": sum(writer.cuts for writer in writers),
            "looks": sum(reader.looks for reader in readers), "in vain": sum(reader.failures for reader in readers),
            "deploys served": len(server.loaded), **hand.counts}
    return ", ".join(f"{n} {what}" for what, n in done.items())


@unittest.skipUnless(remora.LONG or "REMORA_SOAK_SECONDS" in os.environ, "minutes of luck: sh tests/run.sh full")
class Soak(unittest.TestCase):
    def test_nothing_is_lost_and_nothing_grows(self):
        options = ["--history", "0", "--replace-after", str(REPLACE_S), *soak_deploys.SETTINGS]
        founders = bucket_cluster.BucketCluster(3, arguments=options)
        for node in founders.nodes:
            soak.observed(node)
        with founders as cluster:
            try:
                for node, environment in ((cluster.add("n4", "--vote", *options), cluster.server.environment()),
                                          (cluster.add("cache", "--cache-size", "32M", *options), cluster.server.cache_environment())):
                    node.environment = environment
                    soak.observed(node).start().wait_cluster()
                self.soak(cluster)
            except BaseException:
                if KEEP:
                    shutil.copytree(cluster.directory, KEEP, ignore=lambda top, names: [n for n in names if n.endswith(".sock")])
                raise

    def soak(self, cluster):
        for volume in VOLUMES:
            cluster[1].cli("volume", "create", volume)
        writers = [soak.Writer(f"w{i}", VOLUMES[i % len(VOLUMES)], node) for i, node in enumerate(cluster.nodes)]
        readers = [soak.Reader(f"r{i}", cluster.nodes, writers, cluster.directory) for i in range(2)]
        hand, figures = Hand(cluster, writers), soak.Figures(cluster.nodes, GROWTH_MAX)

        cluster.create("runs")
        cluster[1].cli("tag", "runs", soak_deploys.TAG)
        with (mounted(cluster[5], "runs", name="trainer") as runs,
              mounted(cluster[1], f"runs@{soak_deploys.TAG}", "--follow=warm", name="server") as model):
            trainer = soak_deploys.Trainer(cluster[5], "runs", runs)
            server = soak_deploys.Server(model, trainer)
            self.work([*writers, *readers, trainer, server, hand, figures], lambda: describe(writers, readers, server, hand))
            problems = figures.grown()
            remora.wait_for("the server has the last deploy", lambda: server.load() >= trainer.deployed)

        self.everywhere(cluster, writers)
        self.assertGreater(min(writer.acknowledged for writer in writers), SECONDS / 20 / remora.SLOW)
        self.assertGreater(len(server.loaded), SECONDS / 60 / remora.SLOW)
        if SECONDS >= FLAT_FROM_S:
            self.assertEqual(problems, [])

    @staticmethod
    def work(workers, describe_work):
        began = reported = time.monotonic()
        with remora.Threads(*workers) as threads:
            while time.monotonic() < began + SECONDS and not threads.problems:
                time.sleep(0.5)
                if time.monotonic() > reported + REPORT_EVERY_S:
                    reported = time.monotonic()
                    print(f"{(reported - began) / 60:.1f} minutes: {describe_work()}", flush=True)
        print(f"in all: {describe_work()}", flush=True)

    def everywhere(self, cluster, writers):
        """Each node shows exactly what was acknowledged, and has nothing to complain of."""
        for node in cluster.nodes:
            for writer in writers:
                with node.api() as api:
                    found = soak.tree_of(api, api.view(writer.volume, read_only=True), writer.name)
                self.assertEqual(soak.differences(writer.tree, found), [], f"{node.name}: {writer.name}")
            self.assertEqual(soak.alarms(node), [], node.name)
        for volume in *VOLUMES, "runs":
            cluster[1].cli("volume", "fsck", volume)


@needs_fuse
class Control(unittest.TestCase):
    def test_growth_is_reported(self):
        """The test itself makes a node use more of each resource in the second half."""
        cluster = remora.Cluster(1)
        node = soak.observed(cluster[1])
        self.enterContext(cluster)
        node.cli("volume", "create", "v")
        figures = soak.Figures([node], GROWTH_MAX)
        figures.sample(0, node)
        first_half_s = time.monotonic() - figures.began

        for _ in range(50):  # Each connection takes a descriptor, and memory for the request that it never finishes.
            self.enterContext(node.api()).socket.sendall(msgpack.packb([0, 1, "node.info", [{"": bytes(soak.MIB // 2)}]])[:-1])
        tops = [self.enterContext(mounted(node, "v", name=f"m{i}")) for i in range(8)]
        node.cli("put", "v", "-", "/large", input=os.urandom(64 * soak.MIB))
        time.sleep(first_half_s)  # The first sample must lie before the middle.
        for top in tops:  # A mount has threads while it is in use.
            os.listdir(top)
        figures.sample(0, node)

        self.assertEqual({problem.split()[1] for problem in figures.grown()}, set(GROWTH_MAX))


if __name__ == "__main__":
    unittest.main(verbosity=2)
