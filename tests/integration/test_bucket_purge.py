"""`remora purge` on volumes with a bucket: afterwards no object has the data, and recovery still works."""
# Labels: slow-disk profiles clouds
import contextlib
import os
import unittest

import bucket_cluster
import buckets
import remora
from committing import time_after
from http_servers import Proxy
from purges import MIB, answer, found, put, wait_complete
from queries import cat

SIZES = (100, 5000, remora.scale(5 * MIB, 100 * MIB))  # in the metadata, uploaded by a voter, and by the writer


class DeletionGate(Proxy):
    is_open = False

    def serve(self, handler):
        if self.is_open or handler.command not in ("POST", "DELETE"):
            super().serve(handler)
        else:
            handler.send_head(403, [("Content-Length", 0)])
            handler.close_connection = True


class Purge(unittest.TestCase):
    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.server = self.stack.enter_context(buckets.server())

    def holders(self, cluster, *files):
        """The keys of the objects that have a part of these files."""
        parts = [data[at:at + 32] for data in files for at in (*range(0, len(data) - 32, 4 * MIB), len(data) - 32)]
        return [key for key, body in cluster.bodies() if any(part in body for part in parts)]

    def test_a_volume_and_its_clone_lose_the_file_and_keep_their_history(self):
        with bucket_cluster.BucketCluster(server=self.server) as cluster:
            cluster.create("v")
            voter, cache, secrets, history = cluster[1], cluster.add_cache("cache"), [], {}
            tree = os.path.join(cluster.directory, "tree")
            os.mkdir(tree)
            for size in SIZES:
                secrets.append(os.urandom(size))
                other = os.urandom(3000)
                # So many tiny files make the op list a content of its own.
                fillers = {f"f{i}": os.urandom(250) for i in range(800 if size == SIZES[0] else 0)}
                for name, data in {"secret": secrets[-1], "other": other, **fillers}.items():
                    with open(os.path.join(tree, name), "wb") as file:
                        file.write(data)
                cache.cli("put", "v", tree + "/.", "/", "-f")
                history[time_after()] = other
                voter.cli("volume", "bucket", "v", "--wait")
                self.assertTrue(self.holders(cluster, secrets[-1]))
            voter.cli("tag", "v", "first")
            voter.cli("volume", "clone", "v", "clone", "--bucket", f"{buckets.ROOT}/clone")
            self.assertTrue([key for key in self.holders(cluster, *secrets) if key.startswith("clone/")])

            voter.cli("purge", "v", "/secret", "--force")
            self.assertEqual(self.holders(cluster, *secrets), [])
            for node in (cluster[1], cluster[2], cluster[3], cache):
                self.assertEqual(found(node, *secrets), [])
            voter.cli("volume", "verify", "v")

        with bucket_cluster.BucketCluster(1, server=self.server) as cluster:
            node = cluster[1]
            for name in ("v", "clone"):
                self.assertNotIn(b"lacks the data", node.cli("volume", "recover", name, "--from", f"{buckets.ROOT}/{name}", "--force").stderr)
            for version, data in {"v": other, "clone": other, "v@first": other, **{f"v@{time}": data for time, data in history.items()}}.items():
                self.assertEqual(cat(node, version, "/other"), data)
                node.cli("cat", version, "/secret", check=1)
            self.assertTrue(answer(node, "volume", "fsck", "v")["fits"])
            wait_complete(node)
            time, data = next(iter(history.items()))
        with bucket_cluster.BucketCluster(1, server=self.server) as cluster:
            cluster[1].cli("volume", "recover", "v", "--from", f"{buckets.ROOT}/v", "--force", "--at", time)
            self.assertEqual(cat(cluster[1], "v", "/other"), data)
            cluster[1].cli("cat", "v", "/secret", check=1)

    def test_a_recovered_volume_finishes_the_purge_of_a_lost_cluster(self):
        gate = self.stack.enter_context(DeletionGate(self.server.url))
        gate.is_open = True
        with bucket_cluster.BucketCluster(1, server=self.server, endpoint=gate.url) as cluster:
            cluster.create("v")
            node = cluster[1]
            other, secrets = put(node, "/other", 5000), [put(node, "/secret", size) for size in SIZES[:2]]
            node.cli("volume", "bucket", "v", "--wait")
            gate.is_open = False
            node.cli("purge", "v", "/secret", "--no-wait", check=None)
            remora.wait_for("the refusal is reported", lambda: b"403" in node.cli("purge", "v", "--status", check=4).stdout)
            self.assertTrue(all(self.holders(cluster, data) for data in secrets))
            node.kill()
        with bucket_cluster.BucketCluster(1, server=self.server) as cluster:
            node = cluster[1]
            node.cli("volume", "recover", "v", "--from", f"{buckets.ROOT}/v", "--force")
            wait_complete(node)
            self.assertEqual(self.holders(cluster, *secrets) + found(node, *secrets), [])
            self.assertEqual(cat(node, "v", "/other"), other)


if __name__ == "__main__":
    unittest.main()
