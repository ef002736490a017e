"""Mixed work over five nodes that are killed, paused and replaced: nothing acknowledged is lost, and what they take does not grow.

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

import remora
import soak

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
    it was replaced. In a plain build a founder and the cache are spared: who lives on shows what grows. Of the others, each is for a while."""

    def __init__(self, cluster, writers):
        self.rng = random.Random(1)
        self.nodes = cluster.nodes
        self.mortal = cluster.nodes if remora.SLOW > 1 else cluster.nodes[1:4]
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


@unittest.skipUnless(remora.LONG or "REMORA_SOAK_SECONDS" in os.environ, "minutes of luck: sh tests/run.sh full")
class Soak(unittest.TestCase):
    def test_nothing_is_lost_and_nothing_grows(self):
        options = ["--history", "0", "--replace-after", str(REPLACE_S)]
        founders = remora.Cluster(3, arguments=options)
        for node in founders.nodes:
            soak.observed(node)
        with founders as cluster:
            try:
                soak.observed(cluster.add("n4", "--vote", *options)).start().wait_cluster()
                soak.observed(cluster.add("cache", "--cache-size", "32M", *options)).start().wait_cluster()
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
        began = reported = time.monotonic()
        with remora.Threads(*writers, *readers, hand, figures) as threads:
            while time.monotonic() < began + SECONDS and not threads.problems:
                time.sleep(0.5)
                if time.monotonic() > reported + REPORT_EVERY_S:
                    reported = time.monotonic()
                    self.report(reported - began, writers, readers, hand)
        self.report(time.monotonic() - began, writers, readers, hand)
        problems = figures.grown()
        self.everywhere(cluster, writers)
        self.assertGreater(min(writer.acknowledged for writer in writers), SECONDS / 20 / remora.SLOW)
        if SECONDS >= FLAT_FROM_S:
            self.assertEqual(problems, [])

    def report(self, seconds, writers, readers, hand):
        done = {"commits": sum(writer.acknowledged for writer in writers), "cut off": sum(writer.cuts for writer in writers),
                "looks": sum(reader.looks for reader in readers), "in vain": sum(reader.failures for reader in readers), **hand.counts}
        print(f"{seconds / 60:.1f} minutes: {', '.join(f'{n} {what}' for what, n in done.items())}", flush=True)

    def everywhere(self, cluster, writers):
        """Each node shows exactly what was acknowledged, and has nothing to complain of."""
        for node in cluster.nodes:
            for writer in writers:
                with node.api() as api:
                    found = soak.tree_of(api, api.view(writer.volume, read_only=True), writer.name)
                self.assertEqual(soak.differences(writer.tree, found), [], f"{node.name}: {writer.name}")
            self.assertEqual(soak.alarms(node), [], node.name)
        for volume in VOLUMES:
            cluster[1].cli("volume", "fsck", volume)


class Control(unittest.TestCase):
    def test_growth_is_reported(self):
        """The test itself makes a node use more descriptors and disk space in the second half."""
        cluster = remora.Cluster(1)
        node = soak.observed(cluster[1])
        self.enterContext(cluster)
        node.cli("volume", "create", "v")
        figures = soak.Figures([node], GROWTH_MAX)
        figures.sample(0, node)
        first_half_s = time.monotonic() - figures.began

        for _ in range(50):
            self.enterContext(node.api()).call("node.info")
        node.cli("put", "v", "-", "/large", input=os.urandom(64 * soak.MIB))
        time.sleep(first_half_s)  # The first sample must lie before the middle.
        figures.sample(0, node)

        self.assertLessEqual({"descriptors", "disk"}, {problem.split()[1] for problem in figures.grown()})


if __name__ == "__main__":
    unittest.main(verbosity=2)
