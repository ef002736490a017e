"""Writers that die in a commit and never return leave nothing behind on the voters."""
import concurrent.futures
import json
import os
import unittest

import remora

MIB = 1 << 20
FOREVER_MS = 600000


def status(node):
    return json.loads(node.cli("cluster", "status", "--json", check=None).stdout)["volumes"][0]


def add_writers(cluster, n):
    """Caches that know the volume, whose commits then stay in flight: only the first voter is left."""
    cluster[1].cli("volume", "create", "v")
    writers = [cluster.add(f"w{i}").start() for i in range(n)]
    for node in cluster.nodes:
        node.cli("wait", "--volume", "v")
        node.cli("ls", "v")
    cluster[2].kill()
    cluster[3].kill()
    return writers


def begin_commits(writer, files):
    """Each file is a commit of a view of its own. The commits last while the returned connections are open."""
    connections = []
    for first in range(0, len(files), 30):  # A connection has at most 32 calls at a time.
        api = writer.api()
        connections.append(api)
        for data in files[first:first + 30]:
            view = api.view("v", local=True)
            api.write(view, os.urandom(8).hex(), data)
            api.send("view.commit", view=view, timeout_ms=FOREVER_MS)
    return connections


class DeadWriters(unittest.TestCase):
    def lose(self, cluster, writers, connections, proposals):
        remora.wait_for("the voter keeps the proposals", lambda: status(cluster[1])["proposals"] == proposals, 300 * remora.SLOW)
        for writer in writers:
            writer.kill()
        for api in connections:
            api.close()
        cluster[2].start()

    def wait_orphans(self, node, n):
        remora.wait_for("the writers are declared dead", lambda: status(node)["orphaned_proposals"] == n, 120 * remora.SLOW)

    def test_a_commit_gets_the_space_of_a_dead_writer(self):
        with remora.Cluster(3, arguments=["--capacity", "20M"]) as cluster:
            writers = add_writers(cluster, 1)
            connections = begin_commits(writers[0], [os.urandom(MIB) for _ in range(14)])
            with cluster[1].api() as api:
                remora.wait_for("the data arrives", lambda: api.call("cluster.status")["contents"]["bytes"] >= 14 * MIB)
            self.lose(cluster, writers, connections, 14)
            self.wait_orphans(cluster[1], 14)
            self.assertIn(b"0 pending, 14 proposed (14 by dead writers);", cluster[1].cli("cluster", "status", check=None).stdout)
            data = os.urandom(14 * MIB)
            remora.wait_for("the commit fits", lambda: cluster[2].cli("put", "v", "-", "/f", input=data, check=None).returncode == 0,
                            60 * remora.SLOW)
            self.assertEqual(cluster[1].cli("cat", "v", "/f").stdout, data)
            self.assertEqual(status(cluster[1])["orphaned_proposals"], 0)

    def test_a_half_finished_upload_counts_for_its_dead_writer(self):
        cluster = remora.Cluster(1)
        writer = cluster.add("writer", "--upload-limit", "256K")
        with cluster, concurrent.futures.ThreadPoolExecutor(1) as pool:
            voter = cluster[1]
            voter.cli("volume", "create", "v")
            writer.cli("wait", "--volume", "v")
            pool.submit(writer.cli, "put", "v", "-", "/f", input=os.urandom(7 * MIB), check=None)
            with voter.api() as api:
                remora.wait_for("the space is reserved", lambda: api.call("cluster.status")["contents"]["bytes"] >= 7 * MIB)
            remora.wait_for("the voter keeps the proposal", lambda: status(voter)["proposals"] == 1)
            writer.kill()
            space = json.loads(voter.cli("volume", "info", "v", "--space", "--json").stdout)
            self.assertEqual((space["reasons"]["pending"], space["reasons"]["overhead"]), (7 * MIB, 0))
            self.assertEqual([(holder["reason"], holder["node"]) for holder in space["holders"]], [("pending", "writer")])

    @remora.full("six nodes begin thousands of commits")
    def test_a_full_table_of_proposals_heals_after_a_restart(self):
        with remora.Cluster(3) as cluster:
            writers = add_writers(cluster, 6)  # One program gets only a share of a node's 1,024 commits.
            connections = [api for writer in writers for api in begin_commits(writer, [b"x"] * 700)]
            self.lose(cluster, writers, connections, 4096)
            cluster[1].stop()
            cluster[1].start()
            self.wait_orphans(cluster[1], 4096)
            cluster[2].cli("put", "v", "-", "/f", "--timeout", str(60 * remora.SLOW), input=b"hello")
            remora.wait_for("the table is empty", lambda: status(cluster[1])["proposals"] == 0)
            self.assertEqual(cluster[1].cli("cat", "v", "/f").stdout, b"hello")


if __name__ == "__main__":
    unittest.main(verbosity=2)
