"""Nodes of the previous release and of this one work in one cluster, with tags, group commits, a bucket and a purge."""
import concurrent.futures
import json
import os
import unittest

import bucket_cluster
import buckets
import remora
from test_leases import ask
from test_purge import MIB, found, put, wait_complete

PREVIOUS = os.environ.get("REMORA_PREVIOUS")


def allow_rollback(node):
    """A store in which no file has been appended to has nothing that format 6 lacks."""
    with open(os.path.join(node.data, "FORMAT"), "w", encoding="ascii") as file:
        file.write("remora store 6\n")


@unittest.skipIf(PREVIOUS is None, "needs the previous release: sh tests/run.sh full older")
class Previous(unittest.TestCase):
    def assert_files(self, nodes, version, files):
        for node in nodes:
            for path, data in files.items():
                self.assertTrue(node.cli("cat", version, path).stdout == data, f"{version} {path} on {node.name}")

    def commit_as_group(self, nodes, volume):
        shards = {f"/{nodes[0].name}-shard-{rank}": os.urandom(100_000) for rank in range(len(nodes))}

        def commit(rank, node, path):
            with node.api() as api:
                view = api.view(volume)
                api.write(view, path, shards[path])
                return api.call("view.group_commit", view=view, group=nodes[0].name, size=len(nodes), rank=rank)["commit"]

        with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
            self.assertEqual(len(set(pool.map(commit, range(len(nodes)), nodes, shards))), 1)
        return shards

    def work(self, cluster, volume, writer, other, purger):
        """Returns the files that remain."""
        files = {f"/{writer.name}-{size}": put(writer, f"/{writer.name}-{size}", size, volume) for size in (100, 5000, 5 * MIB)}
        files |= self.commit_as_group([writer, other], volume)
        secret = put(writer, "/secret", 2 * MIB, volume)
        writer.cli("tag", volume, writer.name)
        other.cli("tag", volume, writer.name, check=2)
        self.assert_files(cluster.nodes, f"{volume}@{writer.name}", {**files, "/secret": secret})
        status = json.loads(purger.cli("purge", volume, "/secret", "--force", "--json", check=4).stdout)["status"][volume]
        # An older voter records no readers. An older purger shows that entry by its store id.
        self.assertIn([one["node"] for one in status["nodes"] if one["state"] != "confirmed"], (["unrecorded-readers"], ["0" * 32]))
        self.assertFalse(status["running"])
        for node in cluster.nodes:
            if node.program == PREVIOUS:  # 0.2 can confirm before it has removed the file's draft.
                remora.wait_for("the draft is removed", lambda: not found(node, secret))
            self.assertEqual(found(node, secret), [])
        return files

    def ask_each_other(self, cluster):
        """Leases and the polls of history and views, in both directions."""
        for owner, other in (cluster[1], cluster[3]), (cluster[3], cluster[1]):
            self.assertEqual(ask(owner, "acquire", lease=owner.name, note=b"half")[0], "granted")
            self.assertEqual(ask(other, "acquire", lease=owner.name), ("held", owner.name, b"half"))
            put(owner, "/replaced", MIB, "plain")
            put(owner, "/replaced", MIB, "plain")
            with owner.api() as api:
                voters = api.call("volume.free_history", name="plain")["voters"]
            self.assertEqual([voter["bytes"] >= MIB for voter in voters], [True] * 3, voters)

    def check(self, majority, minority):
        server = self.enterContext(buckets.Minio())
        cluster = bucket_cluster.BucketCluster(server=server)
        first, second = cluster.add("first"), cluster.add("second")
        for node, program in zip(cluster.nodes, (majority, majority, minority, majority, minority)):
            node.program = program
        first.environment = second.environment = {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
        with cluster:
            cluster[3].cli("volume", "create", "plain")
            cluster.create("v")
            for volume in "plain", "v":
                files = self.work(cluster, volume, first, second, cluster[3]) | self.work(cluster, volume, second, first, cluster[1])
            self.ask_each_other(cluster)
            for node in cluster[1], cluster[3]:
                node.cli("volume", "bucket", "v", "--wait")
                node.cli("volume", "verify", "v")
            for node in cluster.nodes:
                if node.program == PREVIOUS:
                    self.assertEqual(node.stop(), 0)
                    node.program = remora.REMORA
                    node.start().wait_cluster()
            self.assert_files(cluster.nodes, "v@second", files)
            cluster[1].cli("purge", "v", "--status", check=4)
            remora.wait_for("no voter is older", lambda: cluster[1].cli("cluster", "forget", "unrecorded-readers", check=None).returncode == 0)
            wait_complete(cluster[1])
        successor = bucket_cluster.BucketCluster(1, server=server)
        successor[1].program = minority
        with successor:
            successor[1].cli("volume", "recover", "v", "--from", "s3://bucket/v", "--force")
            self.assert_files(successor.nodes, "v@second", files)

    def test_the_previous_release_works_beside_a_lost_file(self):
        def lost_files():
            return json.loads(voter.cli("volume", "bucket", "v", "--wait", "--json").stdout)["lost_files"]

        server = self.enterContext(buckets.Minio())
        cluster = bucket_cluster.BucketCluster(1, server=server)
        voter, cache = cluster[1], cluster.add("cache")
        cache.program, cache.environment = PREVIOUS, {"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": ""}
        with cluster:
            cluster.create("v")
            data = put(voter, "/lost", MIB, "v")
            lost_files()
            remora.wait_for("the data is evicted", lambda: voter.cli("evict", "v") and not found(voter, data))
            for key in cluster.objects("v/data/"):
                server.s3.delete_object(Bucket="bucket", Key=key)
            voter.cli("volume", "verify", "v", check=1)
            files = {"/sound": put(cache, "/sound", MIB, "v")}
            self.assertEqual((lost_files(), cache.cli("ls", "v").stdout.split()), (1, [b"lost", b"sound"]))
            self.assertEqual(voter.stop(), 0)
            allow_rollback(voter)
            voter.program = PREVIOUS  # It keeps the record through a collection and a recovery point.
            voter.start().wait_cluster()
            voter.cli("volume", "gc", "v")
            self.assert_files(cluster.nodes, "v", files)
            cache.cli("put", "-f", "v", "-", "/lost", input=data)
            voter.cli("volume", "bucket", "v", "--wait")
            self.assertEqual(voter.stop(), 0)
            voter.program = remora.REMORA
            voter.start().wait_cluster()
            remora.wait_for("the record is removed", lambda: lost_files() == 0)

    def test_a_purge_notices_a_rollback(self):
        def restart(program):
            self.assertEqual(voter.stop(), 0)
            allow_rollback(voter)
            voter.program = program
            voter.start().wait_cluster()

        with remora.Cluster(1) as cluster:
            voter = cluster[1]
            voter.cli("volume", "create", "v")
            for path in "/first", "/second":
                put(voter, path, 1000)
            for _ in range(2):
                restart(remora.REMORA)
            voter.cli("purge", "v", "/first")
            restart(PREVIOUS)
            restart(remora.REMORA)
            self.assertIn(b"unrecorded-readers: offline", voter.cli("purge", "v", "/second", check=4).stdout)

    def test_one_voter_is_upgraded(self):
        self.check(PREVIOUS, remora.REMORA)

    def test_one_voter_is_left_to_upgrade(self):
        self.check(remora.REMORA, PREVIOUS)


if __name__ == "__main__":
    unittest.main()
