"""Nodes of the previous release and of this one work in one cluster, at every step of a rolling upgrade."""
import errno
import fcntl
import itertools
import os
import unittest

import bucket_cluster
import buckets
import origins
import remora
from committing import increment
from lease_calls import ask
from mounting import mounted, needs_fuse
from purges import MIB, answer, found, put
from releases import PREVIOUS, assert_files, needs_previous, restart, work_as_client
from shared_mounts import at_once, errno_of, read, write


def upgrade_in_steps(cluster, volume):
    """Yields before, between and after the upgrades of the voters. The first one decides the volume's conditional commits."""
    voters = {node.name: node for node in cluster.nodes}
    yield "none"
    for name in answer(cluster[1], "volume", "voters", volume)["voters"]:
        restart(voters[name], remora.REMORA)
        voters[name].cli("wait", "--redundant")
        yield name


@needs_previous
class MixedCluster(unittest.TestCase):
    def begin(self, cluster):
        """All voters run the earlier release, and so does one of the two caches."""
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

    def commit_automatically(self, volume, step):
        files = {f"/{step}-background": os.urandom(100_000)}
        with self.new.api() as api:
            view = api.view(volume)
            for path, data in files.items():
                api.write(view, path, data)
            api.call("view.commit", view=view, automatic=True)
        return files

    def race(self, volume, step):
        self.new.cli("put", "-f", volume, "-", "/counter", input=b"0")
        at_once(lambda node: [increment(node, volume) for _ in range(3)], self.caches)
        assert_files(self.caches, volume, {"/counter": b"6"})
        self.assertEqual(sorted(at_once(lambda node: node.cli("tag", volume, step, check=None).returncode, self.caches)), [0, 2])

    def work(self, cluster, volume, step, purger):
        """Returns the files that remain."""
        files = self.commit_as_group(volume, step) | self.commit_automatically(volume, step)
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

    def test_a_volume_with_an_origin(self):
        cluster = self.begin(origins.OriginCluster(3))
        files = {"/first": os.urandom(2 * MIB)}
        cluster.put({"v/first": files["/first"]})
        cluster[1].cli("volume", "create", "v", "--origin", "s3://bucket/v")
        for step in upgrade_in_steps(cluster, "v"):
            files[f"/{step}"] = os.urandom(2 * MIB)
            cluster.put({f"v/{step}": files[f"/{step}"]})
            cluster.refresh("v")
            assert_files(self.caches, "v", files)

    def test_the_commands_of_each_release_work_with_the_node_of_the_other(self):
        for client, server in (PREVIOUS, remora.REMORA), (remora.REMORA, PREVIOUS):
            cluster = remora.Cluster(1)
            cluster[1].program = server
            with cluster:
                work_as_client(client, cluster[1])


if __name__ == "__main__":
    unittest.main()
