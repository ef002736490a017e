"""A command that opens a URL sees the origin as it is now. test_origin_differential.py tries that at random."""
import os
import unittest

import remora
from mounting import mounted
from origin_urls import UrlCase
from queries import ask
from shared_mounts import at_once, read


class Open(UrlCase):
    def test_an_unchanged_model_costs_one_request_and_no_commit(self) -> None:
        self.put({"w": b"1"})
        self.cluster.hub.publish("o/same", {"w": b"1"})
        for url, server in (self.url, self.bucket), ("hf://o/same", self.cluster.hub):
            self.job("cat w", url)
            before = len(server.requests)
            result = self.job("cat w", url)

            # The follower of another test can cause a last listing after its unmount.
            own = [one for one in server.requests[before:] if os.path.basename(url) in one.target]
            self.assertEqual((result.stdout, result.stderr, len(own)), (b"1", b"", 1))
            self.assertEqual(len(ask(self.voter, "log", url)["commits"]), 1)

    def test_a_running_mount_keeps_its_snapshot_and_a_follower_moves(self) -> None:
        self.put({"d/old": b"1"})
        with mounted(self.voter, self.url) as fixed, mounted(self.voter, f"{self.url}/d", "--follow", name="follower") as follower:
            self.put({"d/new": b"2"})
            remora.wait_for("the mount does not follow", lambda: sorted(os.listdir(follower)) == ["new", "old"])
            self.assertEqual(os.listdir(f"{fixed}/d"), ["old"])

    def test_a_reload_that_finds_nothing_names_the_refresh(self) -> None:
        self.put({"old": b"1"})
        self.voter.cli("volume", "create", self.prefix)
        top = self.enterContext(mounted(self.voter, self.url))
        plain = self.enterContext(mounted(self.voter, self.prefix, name="plain"))
        self.put({"new": b"2"})

        self.assertIn(f"`remora refresh {self.name()}`", self.voter.cli("reload", top).stderr.decode())
        self.assertEqual(self.voter.cli("reload", plain).stderr, b"nothing changed\n")

        self.voter.cli("refresh", self.name())
        self.assertEqual(self.voter.cli("reload", top).stderr, b"")
        self.assertEqual(sorted(os.listdir(top)), ["new", "old"])

    def test_a_missing_prefix_is_an_error(self) -> None:
        self.put({"a/f": b"1"})
        self.job("true")
        self.assertIn(b"typo contains no files", self.job("true", f"{self.url}/typo", check=1).stderr)
        del self.bucket.objects[f"{self.prefix}/a/f"]
        self.assertIn(b"contains no files", self.job("true", check=1).stderr)

    def test_the_last_listing_serves_while_the_origin_is_down(self) -> None:
        self.put({"w": b"1"})
        self.job("cat w")
        self.addCleanup(setattr, self.bucket, "status", None)
        for self.bucket.status in 503, 403:
            result = self.job("cat w")
            self.assertEqual(result.stdout, b"1")
            self.assertRegex(result.stderr, rb"as it was listed \d+[sm] ago, because a new listing has failed")
        self.bucket.status = None
        self.put({"w": b"2"})
        self.assertEqual(self.job("cat w").stdout, b"2")

    def test_a_named_volume_changes_only_by_its_refreshes(self) -> None:
        self.put({"w": b"1"})
        self.job("cat w")
        self.voter.cli("volume", "rename", "-y", self.name(), self.prefix)
        self.put({"w": b"2"})
        for result in self.job("cat w"), self.voter.cli("cat", f"{self.url}/w"):
            self.assertEqual(result.stdout, b"1")
            self.assertRegex(result.stderr.decode(), rf"listed \w+ ago; `remora refresh {self.prefix}`")

    def test_only_a_refresh_brings_back_what_was_purged(self) -> None:
        self.put({"kept": b"1", "secret": b"1", "d/secret": b"1", "d/empty": b""})
        self.job("true")
        for path in "secret", "d":
            self.voter.cli("purge", f"{self.url}/{path}", "--force", "-r")
        self.assertEqual(self.job("ls").stdout, b"kept\n")
        self.voter.cli("cat", f"{self.url}/d/secret", check=1)

        self.put({"secret": b"2"})
        self.assertEqual(self.job("cat secret").stdout, b"2")
        self.put({"secret": b"1"})
        self.assertEqual(self.job("ls").stdout, b"kept\n")

        self.voter.cli("refresh", self.url)
        self.assertEqual(self.job("cat secret d/secret").stdout, b"11")

    def test_a_reserved_path_removes_no_tag(self) -> None:
        self.put({"f": b"1"})
        self.job("true")
        self.voter.cli("tag", self.url, "t")
        self.voter.cli("ls", f"{self.url}/.remora~5f0c9ae1b7d3", check=None)
        self.assertEqual(self.voter.cli("cat", f"{self.name()}@t", "f").stdout, b"1")

    def test_a_large_prefix_reuses_its_listing_until_a_read_contradicts_it(self) -> None:
        self.put({f"many/{i}": b"1" for i in range(15_000)} | {"w": b"1"})
        self.job("true")
        self.put({"w": b"2", "new/f": b"3"})
        self.assertIn(b"more than 10000 keys", self.job("true").stderr)

        before = len(self.bucket.requests)
        self.assertEqual(self.job("ls", f"{self.url}/new").stdout, b"f\n")
        self.assertEqual(len(self.bucket.requests) - before, 1)

        self.job("cat w", check=1)
        self.assertEqual(self.job("cat w").stdout, b"2")

    def test_a_node_with_a_read_only_credential_gets_a_new_listing(self) -> None:
        self.put({"w": b"1"})
        self.job("true")
        key = f"{self.cluster.directory}/reader.key"
        remora.run("keygen", key, "--from", self.cluster.key, "--role", "cache", "--volume", f"{self.name()}:ro", check=True)
        reader = self.cluster.add_cache("reader", key=key)
        self.addCleanup(reader.stop)
        self.put({"w": b"2"})
        self.assertEqual(self.job("cat w", node=reader).stdout, b"2")
        reader.cli("refresh", self.url, check=7)

    def test_the_mount_setting_of_a_node_takes_a_url(self) -> None:
        top = f"{self.cluster.directory}/setting"
        self.put({"d/w": b"1"})
        node = self.cluster.add_cache("setting-node", "--mount", f"{self.url}:{top}:sub=d")
        self.addCleanup(node.stop)
        node.cli("wait", "--mount", top)
        self.assertEqual(read(f"{top}/w"), b"1")

        node.cli("umount", top)
        node.stop()
        self.put({"d/w": b"2"})
        node.start().cli("wait", "--mount", top)
        self.assertEqual(read(f"{top}/w"), b"2")
        node.cli("umount", top)

    @remora.full("it starts eight nodes")
    def test_nodes_that_start_together_share_listings(self) -> None:
        nodes = [self.cluster.add_cache(f"fleet{i}") for i in range(8)]
        for node in nodes:
            self.addCleanup(node.stop)
        self.put({"old": b"1"})
        self.job("true")
        self.put({"new": b"2"})
        before = len(self.bucket.requests)
        self.assertEqual(set(at_once(lambda node: self.job("ls", node=node).stdout, nodes)), {b"new\nold\n"})
        self.assertLessEqual(len(self.bucket.requests) - before, 5)


if __name__ == "__main__":
    unittest.main()
