"""Versions side by side: nodes of which some speak a later protocol."""
import json
import os
import re
import sys
import unittest
import urllib.request

import msgpack

import remora
from old_formats import fill

# This program, but for its protocol: it also speaks a version 2, and each of its records has a field more (tests/CMakeLists.txt).
NEXT = os.environ.get("REMORA_NEXT")
HERE = os.path.dirname(os.path.abspath(__file__))
PROTOCOL = os.path.join(HERE, "protocol-1.json")
LISTS = (b"\4\4", b"\4\6", b"\4\x0a")  # ASK, CANCEL and BATCH are lists without fields


def kind(field):
    """What a reader of the first version tells apart."""
    if isinstance(field, bytes):
        return f"bin {len(field)}" if len(field) in (16, 24, 32, 40) else "bin"
    return type(field).__name__


def converse(directory):
    """Three nodes and a cache at work; "room/type" → the messages of that type, as lists of fields."""
    frames = os.path.join(directory, "frames")
    cluster = remora.Cluster(3)
    cache = cluster.add("cache")
    for node in cluster.nodes:
        node.program = NEXT
        node.environment = {"REMORA_FRAMES": frames}
    with cluster:
        fill(cluster[1])
        cache.cli("cat", "v", "/d/whole")
        for node in (cluster[2], cluster[3]):
            node.cli("put", "v", "-", f"/{node.name}", input=b"x" * 3_000_000)
        cluster[1].cli("volume", "voters", "v", "--set", "n2")
        cluster[1].kill()
        cluster[1].start().wait_cluster()
        cluster[1].cli("put", "v", "-", "/last", input=b"x" * 100_000)
    messages = {}
    with open(frames, encoding="ascii") as f:
        for line in f:
            frame = bytes.fromhex(line)
            if frame[:2] not in LISTS:
                fields = msgpack.unpackb(frame[2:], strict_map_key=False)
                messages.setdefault(f"{frame[0]}/{frame[1]}", []).append(fields)
    return messages


def make():
    """How PROTOCOL was made: python3 test_versions.py make, with the first release's program. Never again: it is what that release
    says."""
    with remora.scratch() as directory:
        kinds = {}
        for name, messages in sorted(converse(directory).items()):
            n = min(len(fields) for fields in messages)
            kinds[name] = [sorted({kind(fields[i]) for fields in messages}) for i in range(n)]
    with open(PROTOCOL, "w", encoding="ascii") as f:
        f.write("{\n" + ",\n".join(f"{json.dumps(name)}: {json.dumps(fields)}" for name, fields in kinds.items()) + "\n}\n")


@unittest.skipIf(NEXT is None, "REMORA_NEXT names a program that speaks a later protocol")
class Protocol(unittest.TestCase):
    def work(self, cluster, turn):
        """Everybody writes, and sees what all others wrote."""
        content = f"{turn}".encode() * 80_000
        for node in cluster.nodes:
            node.cli("put", "-f", "v", "-", f"/{node.name}", input=content)
        for node in cluster.nodes:
            for other in cluster.nodes:
                self.assertEqual(node.cli("cat", "v", f"/{other.name}").stdout, content)

    def malformed(self, node):
        """Messages that it did not understand."""
        address = node.arguments[node.arguments.index("--metrics") + 1]
        with urllib.request.urlopen(f"http://{address}/metrics") as page:
            return int(re.search(rb"^remora_malformed_messages_total (\d+)$", page.read(), re.MULTILINE)[1])

    def test_the_first_version_finds_its_fields(self):
        """Each message begins with the fields that it had then, of the same kinds, whatever came behind them."""
        with open(PROTOCOL, encoding="ascii") as f:
            first = json.load(f)
        with remora.scratch() as directory:
            messages = converse(directory)
        self.assertGreater(len(first.keys() & messages.keys()), 20)
        for name in first.keys() & messages.keys():
            for fields in messages[name]:
                self.assertGreaterEqual(len(fields), len(first[name]), name)
                for i, (field, kinds) in enumerate(zip(fields, first[name])):
                    self.assertTrue(field is None or kind(field) in kinds, f"{name}, field {i}: {kind(field)}, not {kinds}")

    def test_a_cluster_is_updated_node_by_node(self):
        cluster = remora.Cluster(3)
        cache = cluster.add("cache")
        for node, port in zip(cluster.nodes, remora.free_ports(4)):
            node.arguments = [*node.arguments, "--metrics", f"127.0.0.1:{port}"]
        with cluster:
            cache.wait_cluster()
            cluster[1].cli("volume", "create", "v")
            for turn, node in enumerate((cluster[2], cluster[1], cache, cluster[3])):
                self.assertEqual(node.stop(), 0)
                node.program = NEXT
                node.start()
                node.wait_cluster()
                self.work(cluster, turn)
                cluster[turn % 3 + 1].cli("volume", "create", f"v{turn}")
            newcomer = cluster.add("newcomer").start()  # of this version
            newcomer.wait_cluster()
            self.work(cluster, "n")
            self.assertEqual(len(newcomer.cli("volume", "list").stdout.split()), 5)
            self.assertEqual([self.malformed(node) for node in cluster.nodes[:4]], [0, 0, 0, 0])
            for node in cluster.nodes:
                self.assertNotIn("refuse", node.tail(1 << 20).replace("without the cluster's key was refused", ""))

    def test_voters_change_between_them(self):
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            later = cluster.add("later", "--vote")
            later.program = NEXT
            later.start().wait_cluster()
            for turn, voter in enumerate(("later", "n1")):
                self.work(cluster, turn)
                cluster[1].cli("volume", "voters", "v", "--set", voter)
            self.work(cluster, "n")


if __name__ == "__main__":
    if sys.argv[1:] == ["make"]:
        make()
    else:
        unittest.main(verbosity=2)
