"""Retention per volume, and history that voters free before it expires."""
import json
import os
import unittest

import metrics
import remora
import rotation

MIB = 1 << 20
FUSE = os.environ.get("REMORA_FUSE") == "1"


def put(node, path, size, volume="v"):
    data = os.urandom(size)
    node.cli("put", volume, "-", path, "-f", input=data)
    return data


def call(node, method, **params):
    with node.api() as api:
        return api.call(method, **params)


def versions(node, path=None, volume="v", **params):
    """The listed versions that have data, the newest first."""
    return [one for one in call(node, "volume.history", name=volume, path=path, **params)["versions"] if not one["deleted"]]


class Rotation(unittest.TestCase):
    SIZE, CAPACITY, STEPS = remora.scale((3 * MIB, "25M", 12), (30 * MIB, "250M", 100))

    def rotate(self, way, writer):
        """A view on a cache shows the first checkpoint all the time, and reads it only at the end."""
        cluster = remora.Cluster(3, arguments=["--capacity", self.CAPACITY])
        port = remora.free_ports(1)[0]
        cluster[1].arguments += ["--metrics", f"127.0.0.1:{port}"]
        server, trainer = cluster.add("server"), cluster.add("trainer")
        with cluster, server.api() as idle:
            cluster[1].cli("volume", "create", "v")
            saver = way(trainer if writer == "cache" else cluster[1], cluster.directory)
            first = saver.prepare(self.SIZE)
            saver.save(0)
            view = idle.view("v", read_only=True)
            for step in range(1, self.STEPS):
                last = saver.prepare(self.SIZE)
                saver.save(step)
            self.assertEqual(idle.read(view, "step0/shard1"), first[1])
            self.assertEqual(server.cli("cat", "v", f"/step{self.STEPS - 1}/shard2").stdout, last[2])
            remora.wait_for("the voter logs it", lambda: "history_freed volume=v" in cluster[1].tail(1 << 20))
            figures = metrics.parse(metrics.get(port)[1])
            self.assertGreater(figures["remora_history_freed_bytes_total"], 0)
            self.assertEqual(figures["remora_space_refusals_total"], 0)
            # Only the oldest history has gone, and what is listed can be read.
            for node in (cluster[2], server):
                self.assertEqual(versions(node, "step1/shard0"), [])
                path = f"step{self.STEPS - 1 - rotation.KEEP}/shard0"
                (kept,) = versions(node, path)
                self.assertEqual(len(node.cli("cat", "v", path, "--at", kept["commit"]).stdout), self.SIZE // rotation.SHARDS)

    def test_put_on_a_cache(self):
        self.rotate(rotation.ByPut, "cache")

    @unittest.skipUnless(FUSE, "REMORA_FUSE=1 says that FUSE is available")
    def test_a_mount_on_a_voter(self):
        self.rotate(rotation.ByMount, "voter")

    @remora.full("a further combination")
    def test_put_on_a_voter(self):
        self.rotate(rotation.ByPut, "voter")

    @remora.full("a further combination")
    @unittest.skipUnless(FUSE, "REMORA_FUSE=1 says that FUSE is available")
    def test_a_mount_on_a_cache(self):
        self.rotate(rotation.ByMount, "cache")


class Returning(unittest.TestCase):
    @remora.full("the voter waits ten seconds for data that has been freed")
    def test_a_full_voter_that_was_offline_catches_up(self):
        with remora.Cluster(3, arguments=["--capacity", "50M"]) as cluster:
            cluster[1].cli("volume", "create", "v")
            saver = rotation.ByPut(cluster[1], cluster.directory)
            for step in range(40):
                if step == 8:
                    self.assertEqual(cluster[3].stop(), 0)
                if step == 28:
                    cluster[3].start().wait_cluster()
                    cluster[1].cli("wait", "--redundant")
                    self.assertEqual(cluster[2].stop(), 0)
                last = saver.prepare(6 * MIB)
                saver.save(step)
            self.assertEqual(cluster[3].cli("cat", "v", "/step39/shard0").stdout, last[0])


class Requested(unittest.TestCase):
    def test_gc_frees_the_history_on_all_voters_except_what_must_stay(self):
        cluster = remora.Cluster(3)
        cache = cluster.add("cache")
        with cluster, cache.api() as api, cluster[2].api() as other:
            cache.cli("volume", "create", "v", "--free-history", "off")
            shown = put(cluster[1], "/shown", 2 * MIB)
            view = api.view("v")
            cache.cli("rm", "v", "/shown")
            put(cluster[1], "/f", 4 * MIB)
            put(cluster[1], "/f", MIB)
            rival = other.view("v")
            other.write(rival, "conflict", b"w")
            put(cluster[1], "/conflict", MIB)
            other.commit(rival)
            other.call("view.close", view=rival)
            self.assertEqual(len(versions(cache, "f")), 2)
            commits = [one["commit"] for one in call(cache, "volume.log", name="v")["commits"]]

            result = cache.cli("volume", "gc", "--history", "v")
            self.assertEqual(sorted(result.stdout.decode().splitlines()), [f"freed 4.0 MiB on n{i}" for i in (1, 2, 3)])
            self.assertRegex(result.stderr, rb"(?s)2.0 MiB that open views show, such as one on cache.*remora discard.*1.0 MiB of lost versions")
            for node in (cache, cluster[3]):
                self.assertIn(b"older than the history", node.cli("ls", f"v@{commits[3]}", check=1).stderr)
                self.assertEqual(len(node.cli("cat", f"v@{commits[2]}", "/f").stdout), MIB)
                self.assertEqual([one["size"] for one in versions(node, "f", local=True)], [MIB])
                self.assertEqual([one["path"] for one in versions(node)], ["conflict"])
                self.assertEqual(call(node, "volume.info", name="v")["history_size"], 3 * MIB)
                log = call(node, "volume.log", name="v")
                # The two newest commits are concurrent, so each node applies them in its own order.
                self.assertEqual((sorted(one["commit"] for one in log["commits"]), log["cut"]), (sorted(commits[:3]), True))
            self.assertEqual(len(cache.cli("cat", "v", "/conflict", "--at", versions(cache)[0]["commit"]).stdout), MIB)
            self.assertEqual(api.read(view, "shown"), shown)

            api.reload(view)
            self.assertEqual(json.loads(cluster[1].cli("volume", "gc", "--history", "v", "--json").stdout)["bytes"], 2 * MIB)
            self.assertIn(b"no volume", cache.cli("volume", "gc", "--history", "none", check=1).stderr)
            cache.cli("volume", "gc", "--history", "v", "--dry-run", check=2)


class Alone(unittest.TestCase):
    def setUp(self):
        scratch = remora.scratch()
        self.directory = scratch.__enter__()
        self.addCleanup(scratch.__exit__, None, None, None)

    def start(self, *arguments):
        node = remora.Node(self.directory, "n", remora.free_ports(1)[0], list(arguments)).start()
        node.cli("volume", "create", "v")
        return node

    def test_a_refusal_says_what_holds_the_space(self):
        node = self.start("--capacity", "8M")
        put(node, "/f", 5 * MIB)
        with node.api() as api:
            view = api.view("v")
            node.cli("rm", "v", "/f")
            self.assertIn(b"open views, such as one on node n, show 5 MiB of old versions",
                          node.cli("put", "v", "-", "/g", input=os.urandom(5 * MIB), check=5).stderr)
            api.reload(view)
        put(node, "/g", 5 * MIB)

    def test_no_history_is_freed_for_a_file_that_cannot_fit(self):
        node = self.start("--capacity", "8M")
        put(node, "/f", MIB)
        put(node, "/f", 5 * MIB)
        node.cli("put", "v", "-", "/g", input=os.urandom(5 * MIB), check=5)
        self.assertEqual(len(versions(node, "f")), 2)

    def test_tagged_data_is_freed_only_after_its_tag(self):
        node = self.start("--capacity", "8M")
        data = put(node, "/f", 5 * MIB)
        node.cli("tag", "v", "best")
        node.cli("rm", "v", "/f")
        node.cli("put", "v", "-", "/g", input=os.urandom(5 * MIB), check=5)
        self.assertEqual(node.cli("cat", "v@best", "/f").stdout, data)
        node.cli("tag", "v", "best", "--delete")
        put(node, "/g", 5 * MIB)

    def test_restore_does_not_skip_a_freed_version(self):
        node = self.start()
        tagged = put(node, "/f", MIB)
        node.cli("tag", "v", "keep")
        put(node, "/f", MIB)
        latest = put(node, "/f", MIB)
        call(node, "volume.free_history", name="v")
        self.assertIn(b"previous version has been freed", node.cli("restore", "v", "/f", check=1).stderr)
        self.assertEqual(node.cli("cat", "v", "/f").stdout, latest)
        put(node, "/f", MIB)
        node.cli("restore", "v", "/f")
        self.assertEqual(node.cli("cat", "v", "/f").stdout, latest)
        node.cli("restore", "v", "/f", "--at", versions(node, "f")[-1]["commit"])
        self.assertEqual(node.cli("cat", "v", "/f").stdout, tagged)

    def test_a_file_from_standard_input_rotates(self):
        node = self.start("--capacity", "20M")
        for _ in range(30):
            data = put(node, "/f", 4 * MIB)
        self.assertEqual(node.cli("cat", "v", "/f").stdout, data)

    def test_a_file_with_two_names_is_freed_after_both(self):
        node = self.start("--capacity", "8M")
        put(node, "/f", 5 * MIB)
        with node.api() as api:
            view = api.view("v")
            api.call("fs.link", view=view, **{"from": "f", "to": "g"})
            api.commit(view)
        node.cli("rm", "v", "/f")
        node.cli("put", "v", "-", "/h", input=os.urandom(5 * MIB), check=5)
        node.cli("rm", "v", "/g")
        put(node, "/h", 5 * MIB)

    def test_many_small_files_rotate(self):
        """Their list of changes is a content too, and needs space."""
        node = self.start("--capacity", "8M")
        with node.api() as api:
            view = api.view("v")
            for step in range(8):
                for batch in range(5):
                    entries = [{"path": f"file-{batch}-{i}", "kind": "file", "data": os.urandom(6000)} for i in range(80)]
                    api.call("fs.put", view=view, entries=entries)
                self.assertEqual(api.commit(view)["paths"], 400, step)


if __name__ == "__main__":
    unittest.main()
