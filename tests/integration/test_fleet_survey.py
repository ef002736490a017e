"""`remora volume nodes` and `remora status --cluster` show all nodes from any of them."""
import json
import os
import pathlib
import unittest
from typing import Any

import crowds
import remora
from disks import MIB
from mounting import mounted, mounts
from origins import OriginCluster
from releases import PREVIOUS, needs_previous, own_release
from remora import Node, full


def survey(node: Node, *words: str) -> dict[str, Any]:
    """Returns the JSON, with its nodes by name. A busy machine may keep a node from answering in time."""
    answers = []

    def is_complete() -> bool:
        answers.append(json.loads(node.cli(*words, "--json", check=None).stdout))
        return bool(answers[-1]["counts"]["silent"] == 0)

    remora.wait_for("all live nodes answer", is_complete)
    return {**answers[-1], "nodes": {one["name"]: one for one in answers[-1]["nodes"]}}


def shares(node: Node, *words: str) -> dict[str, int | None]:
    return {name: one["cached_bytes"] for name, one in survey(node, "volume", "nodes", *words)["nodes"].items()}


def wait_for_text(node: Node, words: str, *lines: str) -> None:
    def output() -> str:
        return str(node.cli(*words.split(), check=None).stdout.decode())

    remora.wait_for(lambda: f"{lines} in:\n{output()}", lambda: all(line in text for text in [output()] for line in lines))


class Fleet(unittest.TestCase):
    def setUp(self) -> None:
        """The volume has two files, of 3 MiB and 1 MiB, and a tag of them."""
        self.cluster = self.enterContext(remora.Cluster(1))
        self.voter = self.cluster[1]
        self.voter.cli("volume", "create", "v")
        self.voter.cli("put", "v", "-", "/large", input=os.urandom(3 * MIB))
        self.voter.cli("put", "v", "-", "/small", input=os.urandom(MIB))
        self.voter.cli("tag", "v", "old")

    def add(self, name: str, *scope: str, program: str = remora.REMORA) -> Node:
        key = f"{self.cluster.directory}/{name}.key"
        remora.run("keygen", key, "--from", self.cluster.key, "--role", "cache", *scope, check=True)
        node = self.cluster.add(name, key=key)
        node.program = program
        node.start()
        crowds.wait_settled(self.cluster.nodes)
        return node

    def test_shares_and_pins_of_each_kind_of_version(self) -> None:
        whole, part, empty = self.add("whole"), self.add("part"), self.add("empty")
        whole.cli("warm", "v@old", "--wait")
        part.cli("pin", "v@old", "/small", "--wait")
        expected = {"n1": 4 * MIB, "whole": 4 * MIB, "part": MIB, "empty": 0}

        old = survey(empty, "volume", "nodes", "v@old")
        self.assertEqual((old["files"], old["bytes"], old["estimated"]), (2, 4 * MIB, False))
        self.assertEqual(old["cached"], {"all": 2, "part": 1, "none": 1})
        self.assertEqual(old["nodes"]["part"]["pins"], [{"volume": "v", "at": "old", "path": "small"}])
        commit = json.loads(self.voter.cli("log", "v", "--json").stdout)["commits"][0]["commit"]
        for version in "v", "v@old", f"v@{old['release']}", f"v@{commit}":
            self.assertEqual(shares(empty, version), expected, version)
        self.assertEqual(shares(empty, "v", "/large"), {"n1": 3 * MIB, "whole": 3 * MIB, "part": 0, "empty": 0})

        wait_for_text(empty, "volume nodes v@old", "part of it on 1 node: part\n", "v@old:/small on 1 node: part\n", "part     25 %  pin v@old:/small\n")
        wait_for_text(empty, "volume nodes v@old --metrics", 'remora_version_nodes{volume="v",at="old",state="answered"} 4\n',
                      f'remora_version_cached_bytes{{volume="v",at="old",node="part",store="{old["nodes"]["part"]["store"]}"}} {MIB}\n')

        # The other caches have never heard of this version, but they have one of its files.
        self.voter.cli("put", "v", "-", "/large", "--force", input=os.urandom(2 * MIB))
        self.voter.cli("tag", "v", "new")
        self.assertEqual(shares(self.voter, "v@new"), {"n1": 3 * MIB, "whole": MIB, "part": MIB, "empty": 0})

        for words, code in (("v@none",), 1), (("none",), 1), (("v", "/none"), 1), (("v", "--metrics", "--json"), 2):
            self.assertEqual(empty.cli("volume", "nodes", *words, check=code).stdout, b"")

    def test_many_files_give_an_estimate(self) -> None:
        cache = self.add("cache")
        for i in range(1200):
            path = pathlib.Path(self.cluster.directory, "tree", f"d{i % 2}", str(i))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(os.urandom(1000))
        self.voter.cli("put", "v", f"{self.cluster.directory}/tree", "/tree")
        self.voter.cli("tag", "v", "many")
        cache.cli("warm", "v@many", "/tree/d0", "--wait")

        answer = survey(self.voter, "volume", "nodes", "v@many", "/tree")
        self.assertEqual((answer["estimated"], answer["nodes"]["n1"]["cached_bytes"]), (True, 1200_000))
        self.assertAlmostEqual(answer["nodes"]["cache"]["cached_bytes"], 600_000, delta=150_000)  # seven standard deviations
        wait_for_text(self.voter, "volume nodes v@many /tree", "estimated from a sample", "n1     ~100 %\n")

    @mounts
    def test_mounts_name_their_versions(self) -> None:
        cache = self.add("cache")
        reader = self.add("reader", "--volume", "v:ro")
        tagged = self.enterContext(mounted(cache, "v@old", name="tagged"))
        latest = self.enterContext(mounted(cache, "v", "--read-only", name="latest"))
        commit = json.loads(self.voter.cli("log", "v", "--json").stdout)["commits"][0]["commit"]
        release = survey(self.voter, "volume", "nodes", "v@old")["release"]

        def shown(*words: str) -> dict[str, tuple[str, bool]]:
            listed = survey(self.voter, *words)["nodes"]["cache"]["mounts"]
            return {mount["path"]: (mount["release"] or mount["commit"], mount["current"]) for mount in listed}

        self.assertEqual(shown("volume", "nodes", "v@old"), {tagged: (release, True), latest: (commit, False)})
        self.assertEqual(shown("volume", "nodes", "v"), {tagged: (release, False), latest: (commit, True)})
        self.assertEqual(shown("status", "--cluster"), {tagged: (release, True), latest: (commit, True)})

        self.voter.cli("tag", "v", "apart")
        wait_for_text(self.voter, "volume nodes v@apart", f"v@old, release {release} on 1 node")

        self.voter.cli("put", "v", "-", "/new", input=b"new")
        self.voter.cli("tag", "v", "old", "--force")
        wait_for_text(self.voter, "volume nodes v@old", f"v@old, release {release} (another version) on 1 node")
        for version in "v", "v@old":
            self.assertEqual(shown("volume", "nodes", version), {tagged: (release, False), latest: (commit, False)})
        self.assertEqual([mount["path"] for mount in survey(reader, "volume", "nodes", "v")["nodes"]["cache"]["mounts"]], ["", ""])

    def test_scopes(self) -> None:
        self.voter.cli("volume", "create", "other")
        reader, stranger = self.add("reader", "--volume", "v:ro"), self.add("stranger", "--volume", "other")
        reader.cli("warm", "v@old", "--wait")

        for node in self.voter, reader:
            self.assertEqual(shares(node, "v@old"), {"n1": 4 * MIB, "reader": 4 * MIB, "stranger": None})
        self.assertEqual(stranger.cli("volume", "nodes", "v", check=7).stdout, b"")
        self.assertIn(b"covers only some volumes", reader.cli("status", "--cluster", check=7).stderr)
        self.assertEqual(survey(self.voter, "status", "--cluster")["counts"]["answered"], 3)

    def test_the_problems_of_another_node_are_shown_as_it_shows_them(self) -> None:
        self.add("guest", "--expires", "1h")
        self.add("other")
        with self.cluster[2].api() as api:
            own, = api.call("node.health")["problems"]

        health = survey(self.cluster[3], "status", "--cluster")
        self.assertEqual([(one["code"], one["remedy"], one["nodes"]) for one in health["problems"]], [("credential_expires", own["remedy"], ["guest"])])
        self.assertEqual((health["working"], health["nodes"]["guest"]["problems"]), (True, ["credential_expires"]))

        self.voter.stop()
        wait_for_text(self.cluster[3], "status --cluster", "has problems; 2 nodes answered\n", "error on guest, other: ")
        self.cluster[3].cli("status", "--cluster", check=1)

    def test_nodes_that_do_not_answer_are_named(self) -> None:
        stopped, hung = self.add("stopped"), self.add("hung")
        stopped.stop()
        wait_for_text(self.voter, "volume nodes v", "1 stopped: stopped\n")

        hung.pause()
        self.addCleanup(hung.resume)
        self.assertRegex(self.voter.cli("status", "--cluster", check=None).stdout, rb"no answer  1 (did not answer in time|offline): hung\n")
        wait_for_text(self.voter, "status --cluster", "1 offline: hung\n", f"releases   {own_release()} on n1\n")
        wait_for_text(self.voter, "status --cluster --metrics", 'remora_fleet_nodes{state="offline"} 1\n')

    @full("it starts 21 nodes")
    def test_a_larger_fleet_gets_a_summary(self) -> None:
        crowds.start_caches(self.cluster, 20)
        crowds.wait_settled(self.cluster.nodes)

        wait_for_text(self.voter, "volume nodes v", "none of it on 20 nodes: c2, c3, c4 and 17 more\n")
        self.assertNotIn(b"c21", self.voter.cli("volume", "nodes", "v").stdout)
        wait_for_text(self.voter, "volume nodes v --all", "c21      0 %\n")

    @needs_previous
    def test_the_previous_release_is_too_old_even_with_the_data(self) -> None:
        old = self.add("old", program=PREVIOUS)
        old.cli("warm", "v", "--wait")

        answer = survey(self.voter, "volume", "nodes", "v")
        self.assertEqual((answer["nodes"]["old"]["state"], answer["nodes"]["old"]["cached_bytes"]), ("too_old", None))
        self.assertEqual(answer["cached"], {"all": 1, "part": 0, "none": 0})
        wait_for_text(self.voter, "status --cluster", "1 too old to answer: old\n")


class Reads(unittest.TestCase):
    def test_what_two_nodes_read_comes_from_the_origin_once(self) -> None:
        with OriginCluster(1) as cluster:
            cluster.put({"v/weights": os.urandom(4 * MIB)})
            cluster.create("v")
            caches = cluster.add_cache("c1"), cluster.add_cache("c2")
            crowds.wait_settled([cluster[1], *caches])
            for cache in caches:
                cache.cli("cat", "v", "/weights")

            health = survey(caches[0], "status", "--cluster")
            self.assertEqual(health["read_bytes"], 8 * MIB)
            self.assertIn(health["bucket_bytes"], range(4 * MIB, 4 * MIB + 100_000))  # with the listing
            self.assertEqual(shares(cluster[1], "v")["c2"], 4 * MIB)
            wait_for_text(cluster[1], "status --cluster", "8.0 MiB since the nodes started; 4.0 MiB (50.")


if __name__ == "__main__":
    unittest.main()
