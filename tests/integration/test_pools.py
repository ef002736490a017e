"""The pin of a pool reaches all of its nodes, and a wait counts only those that have the data."""
# Labels: gate long
import json
import os
import random
import subprocess
import unittest
from typing import Any

import guides
import releases
import remora
from mounting import mounts
from origins import MemoryBucket, OriginCluster
from queries import ask

MIB = 1 << 20


def content(name: str, size: int = 4 * MIB) -> bytes:
    return random.Random(name).randbytes(size)


def is_local(node: remora.Node, version: str, path: str) -> bool:
    return bool(ask(node, "stat", version, path)["complete"])


def state_of(node: remora.Node) -> str | None:
    """That of the only pin of a pool, as the node itself lists it."""
    pins = ask(node, "pin")["pool_pins"]
    return pins[0]["here"]["state"] if pins else None


class PoolCase(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(remora.Cluster(1))
        self.voter = self.cluster[1]
        self.voter.cli("volume", "create", "models")
        self.put("llama/weights", content("first"))
        self.put("other/weights", content("other"))
        self.voter.cli("tag", "models", "next")

    def put(self, path: str, data: bytes) -> None:
        self.voter.cli("put", "models", "-f", "-", f"/{path}", input=data)

    def add(self, name: str, *arguments: str, scope: tuple[str, ...] = ()) -> remora.Node:
        key = f"{self.cluster.directory}/{name}.key"
        remora.run("keygen", key, "--from", self.cluster.key, "--role", "cache", *scope, check=True)
        node = self.cluster.add(name, *arguments, key=key).start()
        node.wait_cluster()
        remora.wait_for("the voter does not know the node", lambda: self.member(name) is not None)
        return node

    def member(self, name: str) -> dict[str, Any] | None:
        return next((one for one in ask(self.voter, "cluster", "members")["members"] if one["name"] == name), None)

    def wait(self, *words: str, check: int = 0) -> dict[str, str]:
        """Pins models@next:/llama for the pool gpu, and returns the state of each node."""
        result = self.voter.cli("pin", "models@next", "llama", "--pool", "gpu", "--wait", "--json", *words, check=check)
        self.errors = result.stderr.decode()
        return {node["name"]: node["state"] for node in json.loads(result.stdout)["nodes"]}


class Pools(PoolCase):
    def test_a_pin_reaches_its_pool_and_follows_its_tag(self) -> None:
        gpu, cpu = self.add("gpu1", "--pool", "big", "--pool", "gpu"), self.add("cpu1", "--pool", "cpu")
        self.assertEqual(self.wait(), {"gpu1": "ready"})
        self.assertTrue(is_local(gpu, "models@next", "llama/weights"))
        self.assertFalse(is_local(gpu, "models@next", "other/weights"))
        self.assertEqual(ask(gpu, "evict", "models")["pinned"], 4 * MIB)

        # The command has waited only for the pool's nodes.
        remora.wait_for("the other node does not hear of the pin", lambda: cpu.cli("pin").stdout)
        self.assertEqual(cpu.cli("pin").stdout, b"pool gpu  models@next:/llama\n")
        self.assertFalse(is_local(cpu, "models@next", "llama/weights"))

        # A wait right after a move must not take the earlier version's state.
        self.put("llama/weights", content("second", 5 * MIB))
        self.voter.cli("tag", "models", "next", "--force")
        self.wait()
        self.assertEqual(ask(gpu, "pin")["pool_pins"][0]["here"], {"state": "ready", "bytes": 5 * MIB, "present": 5 * MIB, "problem": ""})

        self.put("llama/weights", content("third"))
        self.voter.cli("tag", "models", "next", "--force")
        remora.wait_for("the pin does not follow", lambda: is_local(gpu, "models@next", "llama/weights"))

        self.assertIn(b"needs --pool", gpu.cli("unpin", "models", check=1).stderr)
        self.assertEqual(ask(self.voter, "unpin", "models", "--pool", "gpu"), {"count": 1})
        remora.wait_for("the node keeps the pin", lambda: state_of(gpu) is None)
        self.assertEqual(ask(gpu, "evict", "models")["pinned"], 0)

    def test_late_and_returning_nodes_wait_for_pins_that_they_have_not_heard_of(self) -> None:
        returning = self.add("returning", "--pool", "gpu", scope=("--volume", "models:ro"))
        returning.cli("wait", "--pins")
        self.assertEqual(returning.stop(), 0)
        self.assertIn(b"no live node", self.voter.cli("pin", "models@next", "llama", "--pool", "gpu").stderr)

        late = self.cluster.add("late", "--pool", "gpu")
        for node in returning, late:
            node.start().cli("wait", "--pins")
            self.assertTrue(is_local(node, "models@next", "llama/weights"))

    def test_a_returning_node_waits_for_the_first_volume_that_it_may_read(self) -> None:
        node = self.add("gpu1", "--pool", "gpu", scope=("--volume", "later:ro"))
        node.cli("wait", "--pins")
        self.assertEqual(node.stop(), 0)
        self.voter.cli("volume", "create", "later")
        self.voter.cli("put", "later", "-", "/weights", input=content("later"))
        self.voter.cli("pin", "later", "--pool", "gpu")

        node.start().cli("wait", "--pins")
        self.assertEqual(state_of(node), "ready")

    def test_a_pin_whose_path_is_gone_is_not_ready(self) -> None:
        node = self.add("gpu1", "--pool", "gpu")
        self.wait()
        self.voter.cli("mv", "models", "/llama", "/renamed")
        self.voter.cli("tag", "models", "next", "--force")
        self.assertRegex(node.cli("wait", "--pins", "--timeout", "1", check=3).stderr, b"is stalled: .*llama")

        self.voter.cli("mv", "models", "/renamed", "/llama")
        self.voter.cli("tag", "models", "next", "--force")
        node.cli("wait", "--pins")

    def test_a_wait_names_the_nodes_that_are_not_ready(self) -> None:
        self.add("good", "--pool", "gpu")
        small = self.add("small", "--pool", "gpu", "--cache-size", "3M")
        self.add("stranger", "--pool", "gpu", scope=("--volume", "logs"))
        self.assertEqual(self.add("gone", "--pool", "gpu").stop(), 0)
        remora.wait_for("the node is still a member", lambda: self.member("gone")["state"] == "left")
        expected = {"good": "ready", "small": "full", "stranger": "refused", "gone": "offline"}

        self.assertEqual(self.wait(check=1), expected)
        for text in "small is full: the files take 4 MiB", "stranger is refused", "gone is offline", "2 of 3 nodes of pool gpu are not ready":
            self.assertIn(text, self.errors)
        self.assertEqual(self.wait("--min-nodes", "1"), expected)
        self.wait("--min-nodes", "2", "--timeout", "1", check=1)

        # The node itself stays ready, and its own pin is not held up.
        self.assertIn(b"do not fit", small.cli("wait", "--pins", check=5).stderr)
        self.put("tokenizer", content("tokenizer", MIB))
        small.cli("wait")
        with small.api() as api:
            self.assertIn(("pool_pin_fails", "warning"), [(one["code"], one["severity"]) for one in api.call("node.health")["problems"]])
        self.assertIn(b"`remora unpin models --pool gpu`", small.cli("doctor", check=None).stdout)
        small.cli("pin", "models", "tokenizer")
        remora.wait_for("the node's own pin is not fetched", lambda: is_local(small, "models", "tokenizer"))

    def test_a_pin_whose_tag_is_deleted_is_not_ready(self) -> None:
        node = self.add("gpu1", "--pool", "gpu")
        self.wait()
        self.voter.cli("tag", "models", "next", "--delete")
        self.assertIn(b"is stalled", node.cli("wait", "--pins", "--timeout", "3", check=3).stderr)

        self.voter.cli("tag", "models", "next")
        node.cli("wait", "--pins")

    def test_mistakes_are_refused(self) -> None:
        cache = self.add("cache", "--pool", "gpu")
        commit = ask(self.voter, "log", "models")["commits"][0]["commit"]
        for node, code, text, *words in (
            (cache, 7, "full credential", "pin", "models", "--pool", "gpu"),
            (cache, 7, "full credential", "unpin", "models", "--pool", "gpu"),
            (self.voter, 1, "lama", "pin", "models@next", "lama", "--pool", "gpu"),
            (self.voter, 1, "nxt", "pin", "models@nxt", "--pool", "gpu"),
            (self.voter, 2, "remora tag", "pin", f"models@{commit}", "--pool", "gpu"),
            (self.voter, 2, "one pool", "pin", "models", "--pool", "gpu,cpu"),
            (self.voter, 2, "needs --pool", "pin", "models", "--min-nodes", "2"),
            (self.voter, 2, "needs a volume", "pin", "--pool", "gpu"),
            (self.voter, 1, "has no pin", "unpin", "models", "--pool", "gpu"),
        ):
            with self.subTest(words=words):
                self.assertIn(text, node.cli(*words, check=code).stderr.decode())
        self.assertEqual(ask(self.voter, "pin")["pool_pins"], [])

        self.assertIn(b"no live node was started with --pool gpus",
                      self.voter.cli("pin", "models", "--pool", "gpus", "--wait", "--timeout", "1", check=3).stderr)
        self.assertIn(b"is not a name", remora.run("node", "--data", f"{self.cluster.directory}/never", "--pool", "a/b").stderr)


class Yielding(PoolCase):
    @mounts
    def test_a_pin_displaces_no_open_file_and_is_fetched_once_that_is_closed(self) -> None:
        node = self.add("gpu1", "--pool", "gpu", "--cache-size", "7M")
        node.cli("mount", "models", f"{node.data}.m", "--ro")
        self.addCleanup(node.cli, "umount", f"{node.data}.m")

        with open(f"{node.data}.m/other/weights", "rb") as served:
            self.assertTrue(served.read() == content("other"))
            self.voter.cli("volume", "gc", "--history", "models")  # The node then lists its open files at once, instead of within a second.
            self.assertEqual(self.wait(check=1), {"gpu1": "full"})
            self.assertTrue(is_local(node, "models", "other/weights"))

        remora.wait_for("the pin is not fetched", lambda: state_of(node) == "ready", seconds=120)

    def test_a_pin_yields_to_a_read_and_the_node_reports_that_it_is_full(self) -> None:
        node = self.add("gpu1", "--pool", "gpu", "--cache-size", str(4 * MIB + MIB // 2))
        self.assertEqual(self.wait(), {"gpu1": "ready"})

        self.assertTrue(node.cli("cat", "models", "other/weights").stdout == content("other"))
        self.assertNotEqual(state_of(node), "ready")
        remora.wait_for("the node is not full", lambda: state_of(node) == "full")
        self.assertEqual(self.wait(), {"gpu1": "ready"})


class Urls(unittest.TestCase):
    def test_a_pool_fetches_a_prefix_of_a_bucket(self) -> None:
        bucket = self.enterContext(MemoryBucket())
        bucket.objects = {"llama/weights": content("llama"), "other/weights": content("other")}
        cluster = self.enterContext(OriginCluster(1, endpoint=bucket.url))
        node = cluster.add_cache("gpu1", "--pool", "gpu")

        status = ask(cluster[1], "pin", "s3://bucket/llama", "--pool", "gpu", "--wait")
        self.assertEqual((status["counts"]["ready"], status["bytes"]), (1, 4 * MIB))
        bucket.status = 503
        self.assertTrue(node.cli("cat", "s3://bucket/llama/weights", "--local").stdout == content("llama"))
        self.assertEqual(ask(cluster[1], "unpin", "s3://bucket/llama", "--pool", "gpu"), {"count": 1})


class Guide(PoolCase):
    @mounts
    def test_the_launch_runs_as_printed(self) -> None:
        node = self.add("gpu1", "--pool", "gpu")
        place = f"{self.cluster.directory}/model"
        self.voter.cli("tag", "models", "production")
        self.put("llama/weights", content("second"))
        _, wait, mount, *launch = guides.commands("guides/deploying.md", "A launch on a pool", {"/model ": f"{place} ", " 64": " 1"})

        for where, command in (node, wait), (node, mount), *((self.voter, command) for command in launch):
            subprocess.run(guides.shell(command), env=guides.environment(where), check=True)
        self.addCleanup(node.cli, "umount", place)
        with open(os.path.join(place, "llama/weights"), "rb") as file:
            self.assertTrue(file.read() == content("second"))


@releases.needs_previous
class PreviousRelease(PoolCase):
    def test_a_cache_of_it_keeps_working_and_gets_the_pins_with_its_upgrade(self) -> None:
        old = self.cluster.add("old")
        old.program = releases.PREVIOUS
        old.start().wait_cluster()
        self.add("new", "--pool", "gpu")

        self.assertEqual(self.wait(), {"new": "ready", "old": "too_old"})
        old.cli("volume", "create", "later")  # Its copy of the registry then has the record with the pin.
        old.cli("put", "models", "-", "/note", input=b"written by 0.7")
        self.assertTrue(old.cli("cat", "models@next", "other/weights").stdout == content("other"))

        old.arguments += ["--pool", "gpu"]
        releases.restart(old, remora.REMORA)
        old.cli("wait", "--pins")
        self.assertTrue(is_local(old, "models@next", "llama/weights"))

    def test_a_storage_node_rolls_back_and_is_then_named(self) -> None:
        self.voter.cli("pin", "models", "--pool", "gpu")
        self.voter.cli("unpin", "models", "--pool", "gpu")
        releases.restart(self.voter, releases.PREVIOUS)
        self.put("note", b"written by 0.7")

        operator = self.cluster.add("operator", "--pool", "gpu").start()
        operator.wait_cluster()
        self.assertIn(b"n1 runs a release that has no pools", operator.cli("wait", "--pins", check=3).stderr)
        self.assertIn(b"upgrade n1 first", operator.cli("pin", "models", "--pool", "gpu", check=2).stderr)


if __name__ == "__main__":
    unittest.main()
