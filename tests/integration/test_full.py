"""A full disk is refused by name (exit 5), the node keeps serving what it has, and goes on by itself when there is room again. Real file
systems of a fixed size: needs root to mount them."""
# Labels: timed long
import json
import os
import random
import shutil
import subprocess
import tempfile
import time
import unittest

import metrics
import remora
from disks import MIB, REFUSED, Disk
from mounting import FUSE, mounted

SOON_S = 5 * remora.SLOW  # a refusal does not wait for anything


class Capacity(unittest.TestCase):
    """--capacity bounds what voters take in; nothing of it needs a disk of its own."""

    def setUp(self):
        self.directory = self.enterContext(remora.scratch())

    def file(self, name, size):
        path = os.path.join(self.directory, name)
        with open(path, "wb") as f:
            f.write(random.Random(name).randbytes(size))
        return path

    def refused(self, node, *arguments, **options):
        self.assertRegex(node.cli(*arguments, check=5, **options).stderr, b"no (space|room)|no majority .* has space")

    def stored(self, node):
        with node.api() as api:
            return api.call("cluster.status")["contents"]["bytes"]

    def room_findings(self, node):
        return [finding for finding in json.loads(node.cli("doctor", "--json", check=None).stdout)["findings"] if finding["check"] == "room"]

    def test_of_one_voter(self):
        node = remora.Node(self.directory, "n", remora.free_ports(1)[0], ["--capacity", "8M"]).start()
        node.cli("volume", "create", "v")
        node.cli("put", "v", self.file("first", 5 * MIB), "/first")
        for _ in range(2):
            self.refused(node, "put", "v", self.file("second", 5 * MIB), "/second")
            with open(self.directory + "/second", "rb") as f:
                self.refused(node, "put", "v", "-", "/second", stdin=f)
            node.cli("cp", "v", "/first", "/again")  # takes nothing
            node.cli("put", "v", self.file("small", 1000), "/small", "-f")
        with node.api() as api:  # drafts are beside it, until they are committed
            view = api.view("v", label="work")
            for i in range(5):
                api.call("fs.write", view=view, path="draft", offset=i * MIB, data=random.randbytes(MIB), create=True)
            with self.assertRaises(remora.ApiError) as refusal:
                api.commit(view)
            self.assertEqual(refusal.exception.symbol, "NOSPACE")
            self.assertEqual(len(api.read(view, "draft")), 5 * MIB)
            self.assertLessEqual(api.call("cluster.status")["contents"]["bytes"], 8 * MIB)
        self.assertEqual(sorted(node.cli("ls", "v").stdout.split()), [b"again", b"first", b"small"])
        self.assertEqual(node.stop(), 0)
        node.arguments = ["--capacity", "4M"]
        node.start()
        self.assertIn(b"has no space for more", node.cli("doctor", check=1).stdout)
        self.assertEqual(node.stop(), 0)
        node.arguments = ["--capacity", "24M"]
        node.start()
        self.assertNotIn(b"has no space for more", node.cli("doctor", check=None).stdout)
        node.cli("commit", "v", "--label", "work")
        node.cli("put", "v", self.directory + "/second", "/second")

    def test_a_restarted_node_frees_its_history_for_the_first_write(self):
        node = remora.Node(self.directory, "n", remora.free_ports(1)[0], ["--capacity", "8M"]).start()
        node.cli("volume", "create", "v")
        node.cli("put", "v", self.file("deleted", 5 * MIB), "/deleted")
        node.cli("rm", "v", "/deleted")
        self.assertEqual(node.stop(), 0)

        node.start().cli("put", "v", self.file("new", 5 * MIB), "/new")

        self.assertLessEqual(self.stored(node), 8 * MIB)

    def test_of_a_majority(self):
        cluster = remora.Cluster(3, arguments=["--capacity", "8M"])
        self.addCleanup(cluster.close)
        cluster.start()
        writer = cluster.add("writer").start()
        writer.wait_cluster()
        writer.cli("volume", "create", "v")
        self.refused(writer, "put", "v", self.file("large", 12 * MIB), "/large")
        writer.cli("put", "v", self.file("small", 3 * MIB), "/small")
        with open(self.directory + "/small", "rb") as f:
            self.assertEqual(cluster[2].cli("cat", "v", "/small").stdout, f.read())
        for node in cluster.nodes[:3]:
            with node.api() as api:
                self.assertLessEqual(api.call("cluster.status")["contents"]["bytes"], 8 * MIB)

    def test_voters_that_history_has_filled_say_so(self):
        """The volume has 6 MiB of files and 6 MiB of history, which leaves no space for 12 MiB more."""
        cluster = remora.Cluster(3, arguments=["--capacity", "20M"])
        self.addCleanup(cluster.close)
        voters, ports = cluster.nodes[:], remora.free_ports(3)
        for voter, port in zip(voters, ports):
            voter.arguments += ["--metrics", f"127.0.0.1:{port}"]
        cluster.start()
        cluster[1].cli("volume", "create", "v", "--free-history", "off")
        for name in ("old", "new"):
            cluster[1].cli("put", "v", self.file(name, 6 * MIB), "/f", "-f")
        for voter in voters:
            voter.cli("cat", "v", "/f")
            remora.wait_for("both versions arrive", lambda: self.stored(voter) >= 12 * MIB)
            self.assertEqual(self.room_findings(voter), [])
        large = self.file("large", 12 * MIB)

        def reports_refusal(voter, port):
            return ("warning voter_full" in voter.tail() and
                    metrics.parse(metrics.get(port)[1])["remora_space_refusals_total"] > 0 and
                    [f for f in self.room_findings(voter) if f["state"] == "wrong" and "history takes up to 6 MiB" in f["text"]])

        def reporting():
            return sum(bool(reports_refusal(voter, port)) for voter, port in zip(voters, ports))

        writer = cluster.add("writer").start()
        writer.wait_cluster()
        self.assertRegex(writer.cli("put", "v", large, "/large", check=5).stderr,
                         rb"raise --capacity .* history .* takes up to 6 MiB on a storage node; .*remora volume gc --history NAME")
        remora.wait_for("a majority of the voters reports its refusal", lambda: reporting() >= 2)
        self.assertNotIn("voter_full", writer.tail())
        remora.wait_for("the cache names them", lambda: writer.cli("cluster", "status").stdout.count(b" is full;") >= 2)
        self.assertRegex(writer.cli("doctor", check=None).stdout, rb"the store of storage node \S+ is full")
        remora.wait_for("a metric counts them", lambda: metrics.parse(metrics.get(ports[0])[1])['remora_voter_stores{state="full"}'] >= 2)

    def test_a_voter_that_refuses_its_own_writes_says_so(self):
        node = remora.Node(self.directory, "n", remora.free_ports(1)[0], ["--capacity", "8M"]).start()
        node.cli("volume", "create", "v", "--free-history", "off")
        node.cli("put", "v", self.file("deleted", 5 * MIB), "/deleted")
        node.cli("rm", "v", "/deleted")
        large = self.file("large", 5 * MIB)
        for source in (large, "-"):  # a file is refused by the put, a stream by its commit
            with self.subTest(source), open(large, "rb") as f:
                self.assertEqual(self.room_findings(node), [])
                self.assertRegex(node.cli("put", "v", source, "/large", input=f.read(), check=5).stderr,
                                 rb"history .* takes up to 5 MiB on this node; .*remora volume gc --history NAME")
                self.assertEqual([finding["state"] for finding in self.room_findings(node)], ["wrong"])
                self.assertIn("it stores 5 MiB of the 8 MiB that --capacity allows", node.tail())
                self.assertEqual(node.stop(), 0)
                node.start()


class Full(unittest.TestCase):
    def setUp(self):
        if REFUSED is not None:
            print("skipped:", REFUSED)
            self.skipTest(REFUSED)
        self.disks, self.mounts = [], tempfile.mkdtemp(prefix="remora-disk-")
        self.addCleanup(self.close_disks)  # after the nodes on them
        self.directory = self.enterContext(remora.scratch())
        self.rng = random.Random(1)

    def close_disks(self):
        for disk in self.disks:
            disk.close()
        shutil.rmtree(self.mounts)

    def disk(self, name, mib):
        disk = Disk(self.mounts, name, mib)
        self.disks.append(disk)
        return disk

    def node(self, disk, floor=None):
        """A node of its own cluster, its data on that disk; floor None: the default."""
        node = remora.Node(self.directory, "n", remora.free_ports(1)[0], [] if floor is None else ["--free-space", floor])
        node.data = os.path.join(disk.path, "data")
        return node

    def file(self, name, size):
        path = os.path.join(self.directory, name)
        with open(path, "wb") as f:
            for _ in range(0, size, MIB):
                f.write(self.rng.randbytes(min(size, MIB)))
        return path

    def soon(self, node, code, *arguments, **options):
        with remora.within(SOON_S, arguments):
            result = node.cli(*arguments, check=code, **options)
        if code == 5:
            self.assertRegex(result.stderr.lower(), b"no (space|room)")
        return result

    def until(self, node, *arguments, code=0, **options):
        """Some verb that works soon."""
        return remora.wait_for(f"{arguments} works", lambda: node.cli(*arguments, check=code, **options))

    def prepare(self, node):
        node.start()
        node.cli("volume", "create", "v")
        node.cli("put", "v", self.file("small", 1000), "/small")
        node.cli("put", "v", self.file("big", 8 * MIB), "/big")
        with node.api() as api:
            api.write(api.view("v", label="work"), "draft", b"not committed yet")

    def writes(self, code, node, suffix):
        """Every verb that writes, each with that exit code."""
        self.soon(node, code, "put", "v", self.directory + "/small", "/a" + suffix)
        self.soon(node, code, "put", "v", self.directory + "/big", "/b" + suffix)
        self.soon(node, code, "put", "v", "-", "/c" + suffix, input=b"hello" * 1000)
        self.soon(node, code, "mkdir", "v", "/d" + suffix)
        self.soon(node, code, "cp", "v", "/big", "/e" + suffix)
        self.soon(node, code, "volume", "create", "w" + suffix)
        self.soon(node, code, "commit", "v", "--label", "work")
        with node.api() as api:
            try:
                api.call("fs.write", view=api.view("v", local=True), path="f", offset=0, data=b"x" * 1000, create=True)
                self.assertEqual(code, 0)
            except remora.ApiError as error:
                self.assertEqual((code, error.symbol), (5, "NOSPACE"))

    def reads(self, node, *options):
        self.assertEqual({b"big", b"small"} - set(self.soon(node, 0, "ls", "v", *options).stdout.split()), set())
        with open(self.directory + "/big", "rb") as f:
            self.assertEqual(self.soon(node, 0, "cat", "v", "/big", *options).stdout, f.read())
        node.cli("get", "v", "/big", os.path.join(self.directory, "copy"), "--force", *options)
        node.cli("cluster", "status")

    def test_somebody_else_fills_the_disk(self):
        disk = self.disk("disk", 96)
        node = self.node(disk)
        self.prepare(node)
        pid = node.process.pid
        for turn in range(2):
            remora.wait_for("it has a reserve", lambda: os.path.getsize(os.path.join(node.data, "RESERVE")) > 0)
            disk.fill_between_writes(node)
            self.writes(5, node, f"x{turn}")
            self.reads(node)
            self.assertIn("disk_full", node.tail())
            self.assertEqual(node.cli("ls", "v").stdout, node.cli("ls", "v", "--local").stdout)
            disk.empty()
            self.until(node, "mkdir", "v", f"/again{turn}")
            self.writes(0, node, f"y{turn}")
        self.assertEqual(node.process.pid, pid)
        self.assertIsNone(node.process.poll())
        self.assertEqual(node.stop(), 0)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_what_a_mount_refuses_to_write_is_not_written(self):
        """Also where the file would have to lose its set-user-id with it, which is an edit of its own."""
        disk = self.disk("disk", 96)
        node = self.node(disk).start()
        node.cli("volume", "create", "v")
        os.chmod(self.directory, 0o755)
        with mounted(node, "v") as top:
            path = os.path.join(top, "f")
            node.cli("hold", top)  # its draft stays, and has room for other bytes
            with open(path, "wb") as file:
                file.write(b"before")
            os.chmod(path, 0o4777)
            remora.wait_for("it has a reserve", lambda: os.path.getsize(os.path.join(node.data, "RESERVE")) > 0)
            disk.fill_between_writes(node)

            def change(command):
                return subprocess.run(["sh", "-c", command, path], user=1000, group=1000, extra_groups=[], capture_output=True)

            for command in ("printf after | dd of=$0 conv=notrunc", "truncate -s 1 $0"):
                self.assertIn(b"No space left", change(command).stderr)
                with open(path, "rb") as file:
                    self.assertEqual(file.read(), b"before")
                self.assertEqual(oct(os.stat(path).st_mode & 0o7777), oct(0o4777))
            disk.empty()
            remora.wait_for("it can be written", lambda: change("printf after | dd of=$0 conv=notrunc").returncode == 0)
            with open(path, "rb") as file:
                self.assertEqual(file.read(), b"aftere")
            self.assertEqual(oct(os.stat(path).st_mode & 0o7777), oct(0o777))

    def test_a_log_that_could_not_be_written_is_opened_again(self):
        disk = self.disk("disk", 96)
        node = self.node(disk, "0")
        self.prepare(node)
        pid = node.process.pid
        disk.fill_until_fails(node)
        self.writes(5, node, "x")
        self.soon(node, 5, "ls", "v")
        for _ in range(50):  # private views that end leave nothing behind
            self.reads(node, "--local")
        with node.api() as api:
            self.assertEqual(api.call("node.info")["pid"], pid)
        time.sleep(2)
        self.assertEqual(node.tail().count("store_reopens"), 0)
        codes = set()

        def ask(stop):
            while not stop.is_set():
                codes.add(node.cli("ls", "v", check=None).returncode)

        with remora.Threads(ask, ask):
            disk.empty()
            self.until(node, "ls", "v")
        self.assertLessEqual(codes, {0, 5})  # whoever comes while the store is opened waits, or is told that there was no room
        self.assertEqual(node.tail().count("store_reopens"), 1)
        self.assertEqual(node.tail().count("remora node ready"), 1)
        self.reads(node)
        self.writes(0, node, "y")
        self.assertEqual(node.cli("cat", "v", "/draft").stdout, b"not committed yet")
        self.assertIsNone(node.process.poll())
        self.assertEqual(node.stop(), 0)
        node.start()
        self.assertEqual(node.cli("cat", "v", "/draft").stdout, b"not committed yet")

    def test_its_own_logs_leave_room_to_open_them(self):
        """What a store writes out when it is opened again fits into what is free, also on a small disk."""
        disk = self.disk("disk", 128)
        node = self.node(disk, "0")
        self.prepare(node)
        small = os.path.join(self.directory, "many")
        os.makedirs(small)
        for i in range(3000):
            with open(os.path.join(small, f"{i:0200}"), "wb") as f:
                f.write(self.rng.randbytes(250))
        for i in range(8):
            node.cli("put", "v", small, f"/{i}")
        disk.fill_until_fails(node)
        disk.leave(24)
        self.until(node, "mkdir", "v", "/again")

    def test_a_put_that_does_not_fit(self):
        disk = self.disk("disk", 96)
        node = self.node(disk)
        node.start()
        node.cli("volume", "create", "v")
        node.cli("put", "v", self.file("small", 1000), "/small")
        large = self.file("large", 150 * MIB)
        used = disk.used()
        for source in ("file", "-"):
            def list_all(stop):
                self.soon(node, 0, "ls", "v")
                while not stop.is_set():
                    self.soon(node, 0, "ls", "v")

            with remora.Threads(list_all), open(large, "rb") as f:
                self.soon(node, 5, "put", "v", large if source == "file" else "-", "/large", stdin=f)
        self.soon(node, 0, "ls", "v")
        disk.resize(512)
        node.cli("put", "v", large, "/large")
        with open(large, "rb") as f:
            self.assertEqual(node.cli("cat", "v", "/large").stdout, f.read())
        self.assertGreater(disk.used(), used + 150 * MIB)
        self.assertNotIn("store_failed", node.tail())

    def test_a_start_without_room(self):
        disk = self.disk("disk", 96)
        disk.fill()
        first = self.node(disk)
        first.start(wait=False)
        self.assertEqual(first.process.wait(remora.READY_S), 5)
        self.assertIn(first.data, first.tail())
        self.assertIn("no space left", first.tail().lower())
        disk.empty()
        self.prepare(first)
        self.assertEqual(first.stop(), 0)
        disk.fill()
        first.start()  # the reserve makes room for so much
        self.reads(first)
        self.writes(5, first, "x")
        disk.empty()
        self.until(first, "mkdir", "v", "/again")
        self.writes(0, first, "y")

    def test_a_target_without_room(self):
        disk, target = self.disk("disk", 96), self.disk("target", 4)
        node = self.node(disk)
        self.prepare(node)
        before = target.used()
        self.soon(node, 5, "get", "v", "/big", os.path.join(target.path, "big"))
        self.assertEqual(os.listdir(target.path), [])
        self.soon(node, 5, "get", "v", "/", os.path.join(target.path, "tree"))
        self.assertFalse(os.path.exists(os.path.join(target.path, "tree")))
        self.soon(node, 5, "checkout", "v", os.path.join(target.path, "checkout"))
        self.assertEqual(os.listdir(target.path), [])
        self.assertEqual(target.used(), before)
        target.resize(64)
        node.cli("checkout", "v", os.path.join(target.path, "checkout"))
        node.cli("get", "v", "/big", os.path.join(target.path, "big"))

    def test_a_follower_catches_up_once_there_is_room(self):
        disk, target = self.disk("disk", 96), self.disk("target", 4)
        node, current = self.node(disk), os.path.join(target.path, "current")
        self.prepare(node)
        node.cli("mkdir", "v", "/models")
        with open(os.path.join(self.directory, "follow.log"), "w+b") as log:
            follower = subprocess.Popen([remora.REMORA, "checkout", "v:models", current, "--follow"], stderr=log,
                                        env={**os.environ, "REMORA_SOCKET": node.socket})
            self.addCleanup(follower.wait)
            self.addCleanup(follower.kill)
            remora.wait_for("the first generation", lambda: os.path.isdir(current))
            node.cli("cp", "v", "/big", "/models/big")
            remora.wait_for("the second one finds no room", lambda: b"no space" in os.pread(log.fileno(), 1 << 16, 0).lower())
            self.assertEqual(os.listdir(current), [])
            target.resize(64)
            remora.wait_for("the second one", lambda: os.listdir(current) == ["big"])
            node.cli("rm", "-r", "v", "/models")
            remora.wait_for("it is away", lambda: b"/models was removed" in os.pread(log.fileno(), 1 << 16, 0))
            node.cli("mkdir", "v", "/models")
            remora.wait_for("the third one", lambda: os.listdir(current) == [])

    def cluster(self, disk):
        """Three voters, the third on that disk."""
        cluster = remora.Cluster(3)
        self.addCleanup(cluster.close)
        cluster[3].data = os.path.join(disk.path, "data")
        cluster.start()
        return cluster

    def test_one_voter_is_full(self):
        disk = self.disk("disk", 128)
        cluster = self.cluster(disk)
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", self.file("first", 3 * MIB), "/first")
        self.until(cluster[3], "cat", "v", "/first")
        disk.fill_until_fails(cluster[3])
        failed = f"the store of storage node {cluster[3].name} has failed".encode()
        remora.wait_for("another voter shows the failure", lambda: failed in cluster[1].cli("cluster", "status").stdout)
        self.assertIn(failed, cluster[1].cli("doctor", check=1).stdout)
        for i in range(5):
            cluster[1 + i % 2].cli("put", "v", self.file(f"f{i}", MIB * i + 1000), f"/f{i}")
            self.soon(cluster[3], 5, "put", "v", self.directory + "/f0", "/never")
        self.assertEqual(cluster[3].cli("ls", "v", "--local").stdout.split(), [b"first"])
        self.soon(cluster[3], 5, "ls", "v")
        cluster[3].cli("get", "v", "/first", os.path.join(self.directory, "copy"), "--local")
        disk.empty()
        expected = sorted([b"first"] + [f"f{i}".encode() for i in range(5)])
        self.assertEqual(sorted(self.until(cluster[3], "ls", "v").stdout.split()), expected)
        remora.wait_for("the failure is over", lambda: b"the store of" not in cluster[1].cli("cluster", "status").stdout)
        # It votes again: with another one gone it is needed.
        cluster[1].kill()
        self.until(cluster[3], "put", "v", self.directory + "/f4", "/again")
        cluster[2].cli("cat", "v", "/again")
        self.assertIsNone(cluster[3].process.poll())

    def test_a_majority_of_voters_is_full(self):
        """Their logs cannot be written; the writer, who has room, hears of it from them at once."""
        cluster = remora.Cluster(3)
        self.addCleanup(cluster.close)
        disks = [self.disk(f"disk{i}", 64) for i in range(2)]
        for node, disk in zip(cluster.nodes[1:], disks):
            node.data = os.path.join(disk.path, "data")
        cluster.start()
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", self.file("first", MIB), "/first")
        for node, disk in zip(cluster.nodes[1:], disks):
            disk.fill_until_fails(node)
        for _ in range(2):
            self.soon(cluster[1], 5, "put", "v", self.directory + "/first", "/second")
        for disk in disks:
            disk.empty()
        self.until(cluster[1], "put", "v", self.directory + "/first", "/second")

    def test_a_majority_has_room_for_what_the_writer_has_not(self):
        disk = self.disk("disk", 64)
        cluster = self.cluster(disk)
        cache_disk = self.disk("cache", 48)
        cache = cluster.add("cache")
        cache.data = os.path.join(cache_disk.path, "data")
        cache.start()
        cache.wait_cluster()
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", self.file("small", 5 * MIB), "/small")
        cluster[1].cli("put", "v", self.file("large", 80 * MIB), "/large")  # two of three have the room
        self.until(cluster[3], "cat", "v", "/small")
        with open(self.directory + "/small", "rb") as small, open(self.directory + "/large", "rb") as large:
            small, large = small.read(), large.read()
        # a cache reads it through the room that it has; a voter would have to keep all of it
        self.assertEqual(self.until(cache, "cat", "v", "/large").stdout, large)
        self.assertIn(b"not local yet take 80 MiB", cache.cli("warm", "v", "/large", "--wait", check=5).stderr)
        self.soon(cluster[3], 5, "cat", "v", "/large")
        self.soon(cluster[3], 5, "get", "v", "/large", os.path.join(self.directory, "large-copy"))
        self.assertFalse(os.path.exists(os.path.join(self.directory, "large-copy")))
        for node in (cache, cluster[3]):
            self.assertEqual(node.cli("cat", "v", "/small").stdout, small)
            self.assertIn(b"large", node.cli("ls", "v").stdout)

    def test_a_cache_does_not_keep_its_own_node_from_writing(self):
        """What it holds is all that keeps the disk full."""
        disk = self.disk("disk", 64)
        cluster = remora.Cluster(1)
        self.addCleanup(cluster.close)
        cluster.start()
        cache = cluster.add("cache")  # no floor
        cache.data = os.path.join(disk.path, "data")
        cache.start().wait_cluster()
        cluster[1].cli("volume", "create", "v")
        for i in range(14):
            cluster[1].cli("put", "v", self.file(f"f{i}", 4 * MIB), f"/f{i}")
            self.until(cache, "cat", "v", f"/f{i}")
        self.assertLess(disk.free(), 12 * MIB)
        disk.fill()
        self.until(cache, "mkdir", "v", "/again")

    def test_a_failed_cache_evicts_only_copies_and_recovers(self):
        """The other program also takes the whole reserve, and never frees anything."""
        disk = self.disk("disk", 64)
        cluster = remora.Cluster(1)
        self.addCleanup(cluster.close)
        cluster.start()
        cache = cluster.add("cache")
        cache.data = os.path.join(disk.path, "data")
        cache.start().wait_cluster()
        cluster[1].cli("volume", "create", "v")
        files = {name: self.rng.randbytes(3 * MIB) for name in ("pinned", "moved", *"abcdef")}
        for name, data in files.items():  # The oldest files are evicted first.
            cluster[1].cli("put", "v", "-", name, input=data)
            self.until(cache, "cat", "v", name)
        cache.cli("pin", "v", "/pinned")
        with cache.api() as api:
            view = api.view("v", label="work")
            api.call("fs.rename", view=view, **{"from": "moved", "to": "uncommitted"})
            api.call("fs.write", view=view, path="draft", offset=0, data=b"draft", create=True)
        disk.fill_with_next_write_failing(cache)
        self.until(cache, "mkdir", "v", "/again")
        self.assertIn("store_evicts", cache.tail())
        cluster[1].pause()
        self.assertEqual(cache.cli("cat", "v", "/pinned", "--local").stdout, files["pinned"])
        with cache.api() as api:
            view = api.view("v", label="work", local=True)
            self.assertEqual(api.read(view, "uncommitted"), files["moved"])
            self.assertEqual(api.read(view, "draft"), b"draft")
        cluster[1].resume()
        self.assertEqual(self.until(cache, "cat", "v", "/a").stdout, files["a"])
        self.assertNotIn("content_damaged", cache.tail())

    def test_a_failed_cache_is_not_ready_for_its_pool(self):
        """Its store may evict the pool's data in order to reopen."""
        disk = self.disk("disk", 64)
        cluster = self.enterContext(remora.Cluster(1))
        cache = cluster.add("cache", "--pool", "gpu")
        cache.data = os.path.join(disk.path, "data")
        cache.start().wait_cluster()
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", "-", "weights", input=self.rng.randbytes(MIB))  # too little to make room
        cluster[1].cli("pin", "v", "--pool", "gpu", "--wait")

        disk.fill_with_next_write_failing(cache)
        self.assertIn(b"its store has failed", cache.cli("pin", "--json").stdout, cache.tail())

    @remora.full("a large transfer")
    def test_a_cache_makes_room_for_what_is_read(self):
        disk = self.disk("disk", 96)
        cluster = remora.Cluster(3)
        self.addCleanup(cluster.close)
        cluster.start()
        cache = cluster.add("cache", "--free-space", "8M")
        cache.data = os.path.join(disk.path, "data")
        cache.start()
        cache.wait_cluster()
        names = [f"f{i}" for i in range(24)]
        cluster[1].cli("volume", "create", "v")
        for name in names:
            cluster[1].cli("put", "v", self.file(name, 5 * MIB), "/" + name)
        for turn in range(2):
            for name in names:
                with open(os.path.join(self.directory, name), "rb") as f:
                    # Refused for a moment, if all that is here came in a moment ago: that is spared.
                    self.assertEqual(self.until(cache, "cat", "v", "/" + name).stdout, f.read())
                remora.wait_for(cache.tail, lambda: disk.free() > 7 * MIB)
            if turn == 0:  # somebody else takes a third of the disk, so that less than the floor is left
                self.assertLess(disk.free(), 50 * MIB)
                with open(os.path.join(disk.path, "other"), "wb") as f:
                    f.write(b"y" * (disk.free() - 4 * MIB))
                remora.wait_for(cache.tail, lambda: disk.free() >= 8 * MIB)
        self.assertNotIn("store_failed", cache.tail())


if __name__ == "__main__":
    unittest.main(verbosity=2)
