"""Settings and features of volumes."""
import contextlib
import json
import os
import unittest

import remora

# The program of a release without features, such as commit 72f448f0.
DAY_MS = 86_400_000
FEATURES = ["versions", "shared-tags"]  # of a new volume


def volume(node, name):
    """The volume in this node's copy of the registry, or an empty dict."""
    return next((one for one in json.loads(node.cli("volume", "list", "--json").stdout)["volumes"] if one["name"] == name), {})


def settings(node, name):
    return tuple(volume(node, name).get(key) for key in ("features", "history_ms", "free_history"))


class Retention(unittest.TestCase):
    def test_info_on_a_cache_states_the_retention_of_the_voters(self):
        with remora.Cluster(1) as cluster:
            cache = cluster.add("cache", "--history", "3").start()
            cache.cli("volume", "create", "v")
            founding = cluster[1].arguments
            for flags, text in (((), "1d; 7d while the history is within 10% of the size"),
                                (("--history-share", "10"), "1h; 7d while the history is within 10% of the size"),
                                (("--history", "30"), "1h; 30d while the history is within 10% of the size"), (("--history", "0"), "0")):
                cluster[1].stop()
                cluster[1].arguments = [*founding, *flags]
                cluster[1].start()
                remora.wait_for(text, lambda: f"retention     default: {text}\n" in cache.cli("volume", "info", "v").stdout.decode())
            cache.cli("volume", "set", "v", "--history", "2d")
            self.assertEqual(json.loads(cache.cli("volume", "info", "v", "--json").stdout)["retention"],
                             {"min_ms": 2 * DAY_MS, "bounded_ms": None, "bounded_size": None, "max_ms": 2 * DAY_MS, "share": None})


class Alone(remora.AloneTest):
    def test_settings_change_one_by_one_and_survive_a_restart(self):
        node = self.node
        node.cli("volume", "create", "v")
        self.assertEqual(settings(node, "v"), (FEATURES, None, True))
        self.assertRegex(node.cli("volume", "info", "v").stdout.decode(), "retention +default: 1d; 7d while the history is within 10% of the size\nfree history +on\nencryption +optional\naudit +off\ntag sharing +on\nfeatures +versions,shared-tags\n")
        self.assertIn(b"keeps history for 36 hours", node.cli("volume", "set", "v", "--history", "36h").stderr)
        self.assertEqual(settings(node, "v"), (FEATURES, DAY_MS * 3 // 2, True))
        node.cli("volume", "set", "v", "--free-history", "off")
        node.kill()
        node.start().wait_cluster()
        self.assertRegex(node.cli("volume", "info", "v").stdout.decode(), "retention +1d12h\nfree history +off\nencryption +optional\naudit +off\ntag sharing +on\nfeatures +versions,shared-tags\n")
        for text, history_ms in (("0", 0), ("2", 2 * DAY_MS), ("36500d", 36500 * DAY_MS), ("default", None)):
            node.cli("volume", "set", "v", "--history", text)
            self.assertEqual(settings(node, "v"), (FEATURES, history_ms, False))
        self.assertIn(b"features=versions", node.cli("cluster", "members").stdout)

    @unittest.skipIf(remora.SLOW > 1, "libfaketime cannot be loaded before a sanitizer")
    def test_a_deleted_file_can_be_restored_for_a_day(self):
        node = self.node

        def await_expiry(name, *hours):
            """A version ages from when the node first notes it, which a short run may miss. Each restart is another chance."""
            for hour in hours:
                node.stop()
                node.environment = remora.faketime(hour * 3600)
                node.start().wait_cluster()
                with contextlib.suppress(AssertionError):
                    return remora.wait_for(name, lambda: not is_listed(name), 1.5 if hour < hours[-1] else remora.READY_S)
            self.fail(f"the history of {name} has not expired")

        def is_listed(name):
            return node.cli("cat", f"{name}@{commits[name]}", "/checkpoint", check=None).returncode == 0

        commits = {}
        for name, frees in (("safe", "on"), ("control", "off")):
            node.cli("volume", "create", name, "--free-history", frees)
            commits[name] = json.loads(node.cli("put", name, "-", "/checkpoint", "--json", input=os.urandom(100_000)).stdout)["commit"]
            node.cli("rm", name, "/checkpoint")
        await_expiry("control", 1, 17, 19, 21, 23)
        self.assertTrue(is_listed("safe"))
        await_expiry("safe", 26, 51, 76)

    def test_settings_at_creation_apply_only_to_a_new_volume(self):
        self.node.cli("volume", "create", "v", "--history", "1d", "--free-history", "off")
        self.node.cli("volume", "create", "v", "--history", "2d", "--if-missing")
        self.assertEqual(settings(self.node, "v"), (FEATURES, DAY_MS, False))
        self.node.cli("volume", "create", "plain", "--history", "default", "--free-history", "off")
        self.assertEqual(settings(self.node, "plain"), (FEATURES, None, False))

    def test_a_safeguard_changes_only_when_it_is_named(self):
        node = self.node
        node.cli("volume", "create", "v", "--audit")
        node.cli("volume", "set", "v", "--history", "1d", "--require-encryption=off")
        self.assertEqual([volume(node, "v")[key] for key in ("features", "audit", "require_encryption")], [["versions", "safeguards", "shared-tags"], True, False])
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
        self.assertEqual(settings(self.node, "v"), (FEATURES, None, True))
        self.assertEqual(volume(self.node, "w"), {})


if __name__ == "__main__":
    unittest.main(verbosity=2)
