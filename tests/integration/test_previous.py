"""Nodes of the previous release and of this one work in one cluster, at every step of a rolling upgrade."""
import errno
import fcntl
import itertools
import json
import os
import subprocess
import unittest

import bucket_cluster
import buckets
import origins
import remora
from shared_mounts import at_once, errno_of, read, write
from test_conditional import increment, needs_fuse
from test_leases import ask
from test_mount import mounted
from test_purge import MIB, answer, found, put

PREVIOUS = os.environ.get("REMORA_PREVIOUS")


def restart(node, program):
    assert node.stop() == 0, node.tail()
    node.program = program
    node.start().wait_cluster()


def assert_files(nodes, version, files):
    for node in nodes:
        for path, data in files.items():
            assert node.cli("cat", version, path).stdout == data, f"{version} {path} on {node.name}"


def work_as_client(program, node):
    def run(*words, data=None):
        result = subprocess.run([program, "--socket", node.socket, *words], input=data, capture_output=True, check=False)
        assert result.returncode == 0, (words, result.stderr)
        return result.stdout

    data = os.urandom(2 * MIB)
    run("volume", "create", "c")
    run("put", "c", "-", "/f", data=data)
    run("tag", "c", "t")
    run("mv", "c", "/f", "/g")
    assert (run("ls", "c"), run("cat", "c@t", "/f")) == (b"g\n", data)
    run("purge", "c", "/g", "--force")
    run("volume", "gc", "--history", "c")
    assert [one["name"] for one in json.loads(run("cluster", "members", "--json"))["members"]] == [node.name]


def upgrade_in_steps(cluster, volume):
    """Yields before, between and after the upgrades of the voters. The first one decides the volume's conditional commits."""
    voters = {node.name: node for node in cluster.nodes}
    yield "none"
    for name in answer(cluster[1], "volume", "voters", volume)["voters"]:
        restart(voters[name], remora.REMORA)
        voters[name].cli("wait", "--redundant")
        yield name


@unittest.skipIf(PREVIOUS is None, "needs the previous release: sh tests/run.sh older")
class Previous(unittest.TestCase):
    def begin(self, cluster):
        """All voters run the previous release, and so does one of the two caches."""
        self.old, self.new = cluster.add("old"), cluster.add("new")
        for node in cluster.nodes[:-1]:
            node.program = PREVIOUS
        self.old.environment = self.new.environment = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
        self.caches = [self.old, self.new]
        return self.enterContext(cluster)

    def commit_as_group(self, volume, step):
        shards = {f"/{step}-shard-{rank}": os.urandom(100_000) for rank in range(2)}

        def commit(rank):
            with self.caches[rank].api() as api:
                view, path = api.view(volume), f"/{step}-shard-{rank}"
                api.write(view, path, shards[path])
                return api.call("view.group_commit", view=view, group=step, size=2, rank=rank)["commit"]

        self.assertEqual(len(set(at_once(commit, range(2)))), 1)
        return shards

    def race(self, volume, step):
        self.new.cli("put", "-f", volume, "-", "/counter", input=b"0")
        at_once(lambda node: [increment(node, volume) for _ in range(3)], self.caches)
        assert_files(self.caches, volume, {"/counter": b"6"})
        self.assertEqual(sorted(at_once(lambda node: node.cli("tag", volume, step, check=None).returncode, self.caches)), [0, 2])

    def work(self, cluster, volume, step, purger):
        """Returns the files that remain."""
        files = self.commit_as_group(volume, step)
        for node, size in itertools.product(self.caches, (100, 5000, 5 * MIB)):
            path = f"/{step}-{node.name}-{size}"
            files[path] = put(node, path, size, volume)
        secrets = [put(node, "/secret", 2 * MIB, volume) for node in self.caches]
        self.race(volume, step)
        assert_files(self.caches, f"{volume}@{step}", {**files, "/secret": secrets[-1]})
        purger.cli("purge", volume, "/secret", "--force")
        self.assertEqual([path for node in cluster.nodes for path in found(node, *secrets)], [])
        return files

    def check_upgrade(self, cluster, volume):
        files = {}
        for i, step in enumerate(upgrade_in_steps(cluster, volume)):
            files |= self.work(cluster, volume, step, purger=cluster[1 + i % 3])
            owner, other = self.caches[i % 2], self.caches[1 - i % 2]
            self.assertEqual(ask(owner, "acquire", lease=step, note=b"half")[0], "granted")
            self.assertEqual(ask(other, "acquire", lease=step), ("held", owner.name, b"half"))
        restart(self.old, remora.REMORA)
        assert_files([self.old], volume, files)
        for node in cluster.nodes:
            self.assertNotRegex(node.tail(1 << 20), "peer_outdated|error=MALFORMED")
        return files

    def test_a_volume_with_shared_tags(self):
        cluster = self.begin(remora.Cluster(3))
        cluster[1].cli("volume", "create", "v", "--shared-tags")
        self.check_upgrade(cluster, "v")

    def test_a_volume_in_a_bucket_which_either_release_recovers(self):
        server = self.enterContext(buckets.Minio())
        cluster = self.begin(bucket_cluster.BucketCluster(server=server))
        cluster.create("v")
        files = self.check_upgrade(cluster, "v")
        cluster[1].cli("volume", "bucket", "v", "--wait")
        cluster[1].cli("volume", "verify", "v")
        for node in cluster.nodes:
            node.kill()
        for program in PREVIOUS, remora.REMORA:
            successor = bucket_cluster.BucketCluster(1, server=server)
            successor[1].program = program
            with successor:
                successor[1].cli("volume", "recover", "v", "--from", "s3://bucket/v", "--force")
                assert_files(successor.nodes, "v", files)

    @needs_fuse
    def test_shared_mounts_and_their_locks(self):
        cluster = self.begin(remora.Cluster(3))
        cluster[1].cli("volume", "create", "v")
        tops = [self.enterContext(mounted(node, "v", "--shared", name=f"top-{node.name}")) for node in self.caches]
        write(f"{tops[0]}/log", b"")
        expected = b""
        for step in upgrade_in_steps(cluster, "v"):
            self.assertEqual(sorted(at_once(lambda top, step=step: errno_of(os.mkdir, f"{top}/{step}"), tops)), [0, errno.EEXIST])
            for mine, theirs in tops, reversed(tops):
                with open(f"{mine}/log", "ab") as holder, open(f"{theirs}/log", "rb") as rival:
                    fcntl.flock(holder, fcntl.LOCK_EX)
                    self.assertEqual(errno_of(fcntl.flock, rival, fcntl.LOCK_EX | fcntl.LOCK_NB), errno.EAGAIN)
                    holder.write(step.encode())
                expected += step.encode()
                self.assertEqual(read(f"{theirs}/log"), expected)

    def test_origins_need_upgraded_voters_and_exclude_older_caches(self):
        cluster = self.begin(origins.OriginCluster(3))
        cluster.put({"v/f": b"in place"})
        create = "volume", "create", "v", "--origin", "s3://bucket/v"
        for words in create, ("ls", "s3://bucket/v"):
            self.assertIn(b"upgrade it first", self.old.cli(*words, check=2).stderr)
        for voter in cluster.nodes[:3]:
            self.assertRegex(self.new.cli(*create, check=2).stderr, rb"\bn[123]\b.*upgrade")
            restart(voter, remora.REMORA)
            voter.cli("wait", "--redundant")
        self.assertEqual(cluster.proxy.requests, [])
        remora.wait_for("the upgrades are not known", lambda: self.new.cli(*create))
        assert_files([self.new], "v", {"/f": b"in place"})
        self.assertEqual(self.old.cli("cat", "v", "/f", check=7).stdout, b"")
        remora.wait_for("doctor does not name the cache",
                        lambda: b"1 node is too old to read volumes with an origin: old" in cluster[1].cli("doctor", check=None).stdout)
        restart(self.old, remora.REMORA)
        remora.wait_for("the upgraded cache cannot read", lambda: self.old.cli("cat", "s3://bucket/v/f").stdout == b"in place")

    def test_the_commands_of_each_release_work_with_the_node_of_the_other(self):
        for client, server in (PREVIOUS, remora.REMORA), (remora.REMORA, PREVIOUS):
            cluster = remora.Cluster(1)
            cluster[1].program = server
            with cluster:
                work_as_client(client, cluster[1])


if __name__ == "__main__":
    unittest.main()
