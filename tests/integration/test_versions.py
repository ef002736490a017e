"""Versions side by side: stores that earlier releases wrote, and nodes of which some speak a later protocol."""
import glob
import json
import os
import re
import sys
import tarfile
import tempfile
import unittest
import urllib.request

import msgpack

import remora

# This program, but for its protocol: it also speaks a version 2, and each of its records has a field more (tests/CMakeLists.txt).
NEXT = os.environ.get("REMORA_NEXT")
HERE = os.path.dirname(os.path.abspath(__file__))
STORE = os.path.join(HERE, "store-2.tar.xz")
STORE_3 = os.path.join(HERE, "store-3.tar.xz")
STORE_4 = os.path.join(HERE, "store-4.tar.xz")
MOUNT_3 = "/tmp/remora-store-3"  # the view's label in STORE_3 has this path
BASE_3 = 3 << 20  # several chunks, so that a draft stores only those that it changes
PROTOCOL = os.path.join(HERE, "protocol-1.json")
LISTS = (b"\4\4", b"\4\6", b"\4\x0a")  # ASK, CANCEL and BATCH are lists without fields
FILES = {"tiny": 100, "packed": 5000, "whole": 200_000}


def data(name, size):
    return (name * size).encode()[:size]


def fill(node):
    """A bit of everything that a store can hold."""
    node.cli("volume", "create", "v")
    with node.api() as api:
        view = api.view("v", label="work")
        for name, size in FILES.items():
            api.write(view, f"d/{name}", data(name, size))
        api.commit(view)
        api.call("fs.link", view=view, **{"from": "d/packed", "to": "linked"})
        api.call("fs.mkdir", view=view, path="empty")
        api.write(view, "d/tiny", b"second")
        api.write(view, "gone", b"x")
        api.commit(view)
        api.call("fs.remove", view=view, path="gone")
        api.commit(view)
        api.write(view, "draft", b"not committed")
    node.cli("volume", "create", "old", "--version", "1")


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
    """How PROTOCOL and STORE were made: python3 test_versions.py make, with the first release's program. Never again: it is what that release
    says and writes."""
    with remora.scratch() as directory:
        kinds = {}
        for name, messages in sorted(converse(directory).items()):
            n = min(len(fields) for fields in messages)
            kinds[name] = [sorted({kind(fields[i]) for fields in messages}) for i in range(n)]
    with open(PROTOCOL, "w", encoding="ascii") as f:
        f.write("{\n" + ",\n".join(f"{json.dumps(name)}: {json.dumps(fields)}" for name, fields in kinds.items()) + "\n}\n")
    with remora.Alone() as node:
        fill(node)
        assert node.stop() == 0
        with tarfile.open(STORE, "w:xz") as archive:
            archive.add(node.data, "store", filter=lambda entry: None if entry.name == "store/RESERVE" else entry)


def make_store_3():
    """Writes STORE_3: python3 test_versions.py make-store-3, as root, with the last release of format 3 (72f448f0) in REMORA."""
    with remora.Alone() as node:
        fill(node)
        node.cli("pin", "v", "/d", "--wait")
        node.cli("volume", "create", "m")
        node.cli("put", "m", "-", "/base", input=data("base", BASE_3))
        node.cli("mount", "m", MOUNT_3, "--commit", "manual")
        with open(f"{MOUNT_3}/base", "r+b") as changed, open(f"{MOUNT_3}/new", "wb") as new:
            os.pwrite(changed.fileno(), b"changed", BASE_3 // 2)
            new.write(data("new", 5000))
        assert node.stop() == 0
        os.rmdir(MOUNT_3)
        omitted = ("RESERVE", "MOUNTS", "LOG")  # With MOUNTS, a test would mount at MOUNT_3. LOG has the store's path.
        with tarfile.open(STORE_3, "w:xz") as archive:
            archive.add(node.data, "store", filter=lambda entry: None if os.path.basename(entry.name) in omitted else entry)


def versions_4():
    """The versions of a file in STORE_4. Each differs from the former one in one chunk."""
    version = bytearray(b"".join(data(f"chunk{i}", 1 << 20) for i in range(4)))
    yield bytes(version)
    for chunk in (1, 2):
        version[chunk << 20:(chunk << 20) + 7] = b"changed"
        yield bytes(version)


def make_store_4():
    """Writes STORE_4: python3 test_versions.py make-store-4, with a program of format 4 in REMORA, on a file system without reflinks.
    The later versions of m:/file have chunks in the files of the earlier ones. The node is killed after an uncommitted put."""
    with remora.Alone() as node:
        fill(node)
        node.cli("volume", "create", "m")
        node.cli("put", "m", "-", "/file", input=next(versions_4()))
        with node.api() as api, tempfile.TemporaryFile() as source:
            view = api.view("m", label="work")
            for chunk in (1, 2):
                api.call("fs.write", view=view, path="file", offset=chunk << 20, data=b"changed")
                api.commit(view)
            source.write(data("put", 1_500_000))
            source.flush()
            api.call("fs.put", view=view, entries=[{"path": "put", "kind": "file", "fd": 0}], fds=[source.fileno()])
            node.kill()
        with tarfile.open(STORE_4, "w:xz") as archive:
            archive.add(node.data, "store", filter=lambda entry: None if os.path.basename(entry.name) in ("RESERVE", "LOG") else entry)


class Store(unittest.TestCase):
    def start(self, directory, store):
        with tarfile.open(store) as archive:
            archive.extractall(directory)
        inodes = {os.stat(path).st_ino for path in glob.glob(f"{directory}/store/contents/whole/*/*")}
        node = remora.Node(directory, "store", remora.free_ports(1)[0], ["--history", "36500"]).start()
        node.wait_cluster()
        with open(os.path.join(node.data, "FORMAT"), "rb") as file:
            self.assertEqual(file.readline(), b"remora store 9\n")
        self.assertRegex(node.tail(1 << 20), "(?s)store_migrating .* store_migrated ")
        self.assertNotIn("contents_lost", node.tail(1 << 20))
        self.assertEqual(sorted(os.listdir(f"{node.data}/contents")), ["data", "draft", "quarantine", "tmp"])
        self.assertLessEqual(inodes, {os.stat(path).st_ino for path in glob.glob(f"{node.data}/contents/data/*/*")})  # Nothing was copied.
        return node

    def check_filled(self, node):
        """The node has all that `fill` wrote, and accepts commits."""
        for name, size in FILES.items():
            self.assertEqual(node.cli("cat", "v", f"/d/{name}").stdout, b"second" if name == "tiny" else data(name, size))
        self.assertEqual(node.cli("ls", "-r", "v").stdout.split(), [b"d", b"d/packed", b"d/tiny", b"d/whole", b"empty", b"linked"])
        self.assertEqual(json.loads(node.cli("stat", "v", "/linked", "--json").stdout)["links"], 2)
        commits = json.loads(node.cli("log", "v", "--json").stdout)["commits"]
        self.assertEqual(len(commits), 3)
        self.assertEqual(node.cli("cat", "v", "/d/tiny", "--at", commits[-1]["commit"]).stdout, data("tiny", FILES["tiny"]))
        self.assertEqual(json.loads(node.cli("volume", "info", "old", "--json").stdout)["version"], 1)
        node.cli("commit", "v", "--label", "work")
        self.assertEqual(node.cli("cat", "v", "/draft").stdout, b"not committed")
        node.cli("volume", "fsck", "v")
        node.cli("put", "v", "-", "/new", input=b"by this version")

    def test_format_4_opens_with_shared_chunks_and_an_uncommitted_put(self):
        with remora.scratch() as directory:
            node = self.start(directory, STORE_4)
            self.check_filled(node)
            commits = json.loads(node.cli("log", "m", "--json").stdout)["commits"]
            for commit, expected in zip(reversed(commits), versions_4(), strict=True):
                self.assertTrue(node.cli("cat", "m", "/file", "--at", commit["commit"]).stdout == expected)
            node.cli("commit", "m", "--label", "work")
            node.kill()
            said = len(node.tail(1 << 20))
            node.start().wait_cluster()
            self.assertNotIn("store_migrat", node.tail(1 << 20)[said:])
            self.assertTrue(node.cli("cat", "m", "/put").stdout == data("put", 1_500_000))
            node.cli("volume", "fsck", "m")

    def test_format_3_opens_with_its_pin_and_the_drafts_of_a_mount(self):
        with remora.scratch() as directory:
            node = self.start(directory, STORE_3)
            self.assertEqual(len(glob.glob(os.path.join(node.data, "contents/draft/*.base"))), 1)
            self.check_filled(node)
            self.assertEqual([(pin["volume"], pin["path"]) for pin in json.loads(node.cli("pin", "--json").stdout)["pins"]], [("v", "d")])
            expected = bytearray(data("base", BASE_3))
            self.assertTrue(node.cli("cat", "m", "/base").stdout == expected)
            node.cli("commit", "m", "--label", f"mount:{MOUNT_3}")
            expected[BASE_3 // 2:BASE_3 // 2 + 7] = b"changed"
            self.assertTrue(node.cli("cat", "m", "/base").stdout == expected)
            self.assertEqual(node.cli("cat", "m", "/new").stdout, data("new", 5000))
            node.cli("volume", "fsck", "m")
            self.assertNotIn("draft_lost", node.tail(1 << 20))

    def test_one_that_the_first_release_wrote_is_taken_up(self):
        with remora.scratch() as directory:
            node = self.start(directory, STORE)
            self.check_filled(node)
            node.cli("pin", "v", "/d", "--wait")
            self.assertEqual(node.stop(), 0)
            with open(os.path.join(node.data, "FORMAT"), "w") as f:
                f.write("remora store 99\n")
            node.start(wait=False)  # and back: what a later version has written is refused, and left alone
            self.assertEqual(node.process.wait(remora.READY_S), 1)
            self.assertIn("was written by a newer version (format 99", node.tail())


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
    elif sys.argv[1:] == ["make-store-3"]:
        make_store_3()
    elif sys.argv[1:] == ["make-store-4"]:
        make_store_4()
    else:
        unittest.main(verbosity=2)
