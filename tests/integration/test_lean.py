"""What a new cache receives: nothing of tags that it does not open, and large metadata through the swarm."""
import unittest

import metrics
import remora


def write_files(node: remora.Node, n: int) -> None:
    node.cli("volume", "create", "v", "--shared-tags=off")
    with node.api() as api:
        view = api.view("v")
        for first in range(0, n, 500):
            api.call("fs.put", view=view, entries=[{"path": f"link-{i:040}", "kind": "symlink", "target": "config"} for i in range(first, first + 500)])
        api.write(view, "config", b"text")
        api.commit(view)


def info(node: remora.Node) -> dict:
    with node.api() as api:
        return api.call("volume.info", name="v")


class Cache:
    """A new node that has read one file, and has the volume's map."""

    def __init__(self, cluster: remora.Cluster, name: str) -> None:
        self.port = remora.free_ports(1)[0]
        self.node = cluster.add(name, "--metrics", f"127.0.0.1:{self.port}")
        self.node.start().wait_cluster()
        self.node.cli("wait", "--volume", "v")
        assert self.node.cli("cat", "v", "/config").stdout == b"text"
        self.log()

    def log(self) -> list[str]:
        with self.node.api() as api:
            return [one["commit"] for one in api.call("volume.log", name="v")["commits"]]

    def received(self, channel: str = "transport") -> float:
        return metrics.parse(metrics.get(self.port)[1])[f"remora_{channel}_received_bytes_total"]


class Lean(unittest.TestCase):
    def test_tags_do_not_multiply_what_a_cache_receives(self) -> None:
        with remora.Cluster(1) as cluster:
            voter = cluster[1]
            write_files(voter, 3000)
            early = Cache(cluster, "early")
            before = early.received("contents")
            for i in range(4):
                voter.cli("tag", "v", f"v{i}")
            voter.cli("tag", "v", "v0", "--delete")
            for cache in early, Cache(cluster, "late"):
                self.assertEqual(cache.node.cli("tag", "v", "--list").stdout.split(), [b"v1", b"v2", b"v3"])
                self.assertEqual(cache.received("contents"), before)
                self.assertLess(cache.received(), 2 * before)
                self.assertTrue(info(cache.node)["lean"])
                self.assertEqual(info(cache.node)["directories"], info(voter)["directories"])
            self.assertEqual(cache.node.cli("cat", "v@v1", "/config").stdout, b"text")
            commits = early.log()
            early.node.cli("tag", "v", "mine")
            self.assertEqual(early.log()[-len(commits):], commits)
            self.assertEqual(info(early.node)["state_hash"], info(voter)["state_hash"])

    def test_the_second_new_node_gets_a_bundle(self) -> None:
        with remora.Cluster(1) as cluster:
            write_files(cluster[1], 9000)
            first, second = Cache(cluster, "first"), Cache(cluster, "second")
            self.assertEqual([info(cache.node)["log_commits"] for cache in (first, second)], [1, 0])
            self.assertGreater(second.received("contents"), 1 << 20)
            self.assertEqual(info(second.node)["state_hash"], info(cluster[1])["state_hash"])
            for words, status in (("log", "v", "/config"), 0), (("log", "v", "--lost"), 0), (("restore", "v", "/config"), 1):
                warned = [b"only a part of the history" in node.cli(*words, check=status).stderr for node in (cluster[1], first.node, second.node)]
                self.assertEqual(warned, [False, False, True], words)


if __name__ == "__main__":
    unittest.main()
