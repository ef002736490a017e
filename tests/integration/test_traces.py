"""A node that starts a program from a mount fetches what an earlier node has read, before the program asks for it."""
import os
import pathlib
import random
import unittest

import metrics
import releases
from mounting import mounted, mounts
from remora import Cluster, Node, free_ports, wait_for

MODULE_BYTES = 70_000  # A commit carries smaller files to the caches by itself.
MODULES = [f"lib/{i % 3}/{i}.pyc" for i in range(90)]
# The planner guesses nothing from three files.
FIRST_READS = 3
START = random.Random(1).sample(MODULES, 30)


@mounts
class Traces(unittest.TestCase):
    def begin(self, voters: int, previous: int = 0) -> None:
        self.cluster = Cluster(voters)
        self.addCleanup(self.cluster.close)
        for node in self.cluster.nodes[:previous]:
            node.program = releases.PREVIOUS
        self.cluster.start()

        self.source = pathlib.Path(self.cluster.directory, "source")
        for name in MODULES:
            (self.source / name).parent.mkdir(parents=True, exist_ok=True)
            (self.source / name).write_bytes(os.urandom(MODULE_BYTES))
        self.cluster[1].cli("volume", "create", "v")
        self.cluster[1].cli("put", "v", str(self.source / "lib"), "/lib")

    def add_cache(self, *arguments: str) -> Node:
        """In a zone of its own its traffic is billed, so it guesses little."""
        name = f"cache{len(self.cluster.nodes)}"
        address = f"127.0.0.1:{free_ports(1)[0]}"
        node = self.cluster.add(name, "--zone", name, "--metrics", address, *arguments).start()
        node.wait_cluster()
        return node

    def read(self, top: str, names: list[str]) -> None:
        for name in names:
            self.assertTrue(pathlib.Path(top, name).read_bytes() == (self.source / name).read_bytes(), name)

    def record(self, *arguments: str) -> None:
        """The trace outlives its node."""
        node = self.add_cache(*arguments)
        with mounted(node, "v", "--read-only", name=f"{node.name}.mount") as top:
            self.read(top, START)
        self.assertEqual(node.stop(), 0)

    def expect_replay(self) -> None:
        node = self.add_cache()
        with mounted(node, "v", "--read-only") as top, node.api() as api:
            view = api.view("v", read_only=True)
            self.read(top, START[:FIRST_READS])
            for name in START[FIRST_READS:]:
                wait_for(f"{name} arrives unasked", lambda: api.call("fs.stat", view=view, path=name)["complete"])
                self.read(top, [name])

        self.assertEqual(metrics.metric(node, "remora_contents_received_bytes_total"), len(START) * MODULE_BYTES)

    def expect_no_replay(self, *arguments: str) -> None:
        node = self.add_cache(*arguments)
        with mounted(node, "v", "--read-only") as top:
            self.read(top, START[:FIRST_READS])

        self.assertEqual(metrics.metric(node, "remora_cache_misses_total"), FIRST_READS)
        self.assertEqual(metrics.metric(node, "remora_prefetch_bytes_total"), 0)

    def test_a_later_node_fetches_exactly_what_the_first_has_read(self) -> None:
        self.begin(voters=1)
        self.record()
        self.expect_replay()
        self.expect_no_replay("--no-prefetch")

    def test_a_node_without_prefetching_records_nothing(self) -> None:
        self.begin(voters=1)
        self.record("--no-prefetch")
        self.expect_no_replay()

    @releases.needs_previous
    def test_one_upgraded_voter_is_enough(self) -> None:
        self.begin(voters=3, previous=2)
        self.record()
        self.expect_replay()


if __name__ == "__main__":
    unittest.main()
