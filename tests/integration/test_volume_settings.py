"""Settings and features of volumes, and the rule that keeps older nodes away from features."""
import json
import os
import unittest

import remora

# The program of a release without features, such as commit 72f448f0.
OLDER = os.environ.get("REMORA_OLDER")
DAY_MS = 86_400_000


def volume(node, name):
    """The volume in this node's copy of the registry, or an empty dict."""
    return next((one for one in json.loads(node.cli("volume", "list", "--json").stdout)["volumes"] if one["name"] == name), {})


def settings(node, name):
    return tuple(volume(node, name).get(key) for key in ("features", "history_ms", "free_history"))


class Alone(remora.AloneTest):
    def test_settings_change_one_by_one_and_survive_a_restart(self):
        node = self.node
        node.cli("volume", "create", "v")
        self.assertEqual(settings(node, "v"), ([], None, True))
        self.assertRegex(node.cli("volume", "info", "v").stdout.decode(), "retention +default\nfree history +on\nencryption +optional\naudit +off\ntag sharing +off\nfeatures +none\n")
        self.assertIn(b"keeps history for 36 hours", node.cli("volume", "set", "v", "--history", "36h").stderr)
        self.assertEqual(settings(node, "v"), (["versions"], DAY_MS * 3 // 2, True))
        node.cli("volume", "set", "v", "--free-history", "off")
        node.kill()
        node.start().wait_cluster()
        self.assertRegex(node.cli("volume", "info", "v").stdout.decode(), "retention +1d12h\nfree history +off\nencryption +optional\naudit +off\ntag sharing +off\nfeatures +versions\n")
        for text, history_ms in (("0", 0), ("2", 2 * DAY_MS), ("36500d", 36500 * DAY_MS), ("default", None)):
            node.cli("volume", "set", "v", "--history", text)
            self.assertEqual(settings(node, "v"), (["versions"], history_ms, False))
        self.assertIn(b"features=versions", node.cli("cluster", "members").stdout)

    def test_settings_at_creation_apply_only_to_a_new_volume(self):
        self.node.cli("volume", "create", "v", "--history", "1d", "--free-history", "off")
        self.node.cli("volume", "create", "v", "--history", "2d", "--if-missing")
        self.assertEqual(settings(self.node, "v"), (["versions"], DAY_MS, False))
        self.node.cli("volume", "create", "plain", "--history", "default", "--free-history", "off")
        self.assertEqual(settings(self.node, "plain"), ([], None, False))

    def test_a_safeguard_changes_only_when_it_is_named(self):
        node = self.node
        node.cli("volume", "create", "v", "--audit")
        node.cli("volume", "set", "v", "--history", "1d", "--require-encryption=off")
        self.assertEqual([volume(node, "v")[key] for key in ("features", "audit", "require_encryption")], [["versions", "safeguards"], True, False])
        node.cli("volume", "set", "v", "--audit=off")
        self.assertRegex(node.cli("volume", "info", "v").stdout, rb"\naudit +off\n")
        self.assertIn(b"volume set", node.cli("volume", "create", "v", "--if-missing", "--audit", check=2).stderr)

    def test_bad_settings_change_nothing(self):
        self.node.cli("volume", "create", "v")
        for options in (("--history", "soon"), ("--history", "-1"), ("--history", "36501d"), ("--history", "1d", "--free-history", "yes")):
            for command in (("set", "v"), ("create", "w")):
                self.assertIn(options[-2].encode(), self.node.cli("volume", *command, *options, check=2).stderr)
        self.assertIn(b"no setting", self.node.cli("volume", "set", "v", check=2).stderr)
        self.assertIn(b"no volume", self.node.cli("volume", "set", "none", "--history", "1d", check=1).stderr)
        with self.node.api() as api:
            for params in ({}, {"history_ms": "never"}, {"history_ms": -1}, {"history_ms": 2**64 - 1}, {"history_ms": 1, "free_history": 1}):
                with self.assertRaises(remora.ApiError) as caught:
                    api.call("volume.set", name="v", **params)
                self.assertEqual(caught.exception.symbol, "INVALID")
        self.assertEqual(settings(self.node, "v"), ([], None, True))
        self.assertEqual(volume(self.node, "w"), {})


@unittest.skipIf(OLDER is None, "REMORA_OLDER names the program of a release without features")
class Older(unittest.TestCase):
    def upgrade(self, node):
        self.assertEqual(node.stop(), 0)
        node.program = remora.REMORA
        node.start().wait_cluster()

    def refused(self, node, older, *arguments):
        self.assertIn(f"upgrade {older}", node.cli(*arguments, check=2).stderr.decode())

    def test_features_wait_for_the_last_voter_and_then_exclude_older_nodes(self):
        cluster = remora.Cluster(3)
        cache, storage, current = cluster.add("cache"), cluster.add("storage", "--vote"), cluster.add("current")
        for node in (cluster[1], cluster[2], cluster[3], cache, storage):
            node.program = OLDER
        with cluster:
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("volume", "voters", "v", "--set", "n1,n2,n3")
            self.assertIn(b"upgrade it first", cache.cli("volume", "create", "w", "--history", "1d", check=2).stderr)
            self.assertIn(b"upgrade it first", cache.cli("volume", "create", "w", "--bucket", "s3://bucket/w", check=2).stderr)
            remora.wait_for("the change of voters ends", lambda: volume(current, "v")["phase"] == "final"
                            and "storage" not in str(volume(current, "v")["voters"]))
            self.refused(current, "n", "volume", "set", "v", "--history", "1d")  # The leader is older, too.
            self.upgrade(cluster[1])
            self.upgrade(cluster[2])
            remora.wait_for("the upgrades are known", lambda: all(
                node.cli("cluster", "members").stdout.count(b"features=") == 3 for node in (cluster[1], cluster[2], current)))
            for node in (cluster[1], cluster[2], current):
                self.refused(node, "n3", "volume", "set", "v", "--history", "1d")
                self.refused(node, "n3", "volume", "create", "w", "--history", "1d")
            self.assertEqual((settings(current, "v"), volume(current, "w")), (([], None, False), {}))
            self.upgrade(cluster[3])
            remora.wait_for("the feature is enabled", lambda: current.cli("volume", "set", "v", "--history", "1d", check=None).returncode == 0)

            self.refused(current, "storage", "volume", "voters", "v", "--set", "n1,n2,storage")
            storage.cli("volume", "voters", "v", "--set", "storage", check=2)
            current.cli("volume", "create", "plain")
            current.cli("volume", "voters", "plain", "--set", "storage")
            self.refused(current, "storage", "volume", "set", "plain", "--history", "1d")
            for name in ("v", "plain"):
                cache.cli("put", name, "-", "/file", input=b"from an older cache")
                self.assertEqual(current.cli("cat", name, "/file").stdout, b"from an older cache")

            self.upgrade(cache)
            remora.wait_for("the cache has the fields that it dropped", lambda: settings(cache, "v") == (["versions"], DAY_MS, False))
            self.assertEqual(settings(cache, "plain"), ([], None, True))
            for node in cluster.nodes:
                self.assertNotIn("MALFORMED", node.tail(1 << 20))


if __name__ == "__main__":
    unittest.main(verbosity=2)
