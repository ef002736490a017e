"""A cache uses new URLs, within what the storage node allows. The Hub and the bucket record every request."""
import pathlib
import re
import shlex
import unittest

import remora
from mounting import mounts
from origins import TOKEN, MemoryBucket, OriginCluster
from queries import ask, origins_of
from releases import PREVIOUS, needs_previous, restart
from shared_mounts import at_once


class Case(unittest.TestCase):
    """The bucket answers without credentials, as a server that trusts its network does."""

    def setUp(self) -> None:
        self.bucket = self.enterContext(MemoryBucket())
        self.bucket.objects.update({"models/w": b"w", "models/x": b"x", "models2/w": b"2", "hr/pay": b"pay"})
        self.cluster = self.enterContext(OriginCluster(1, endpoint=self.bucket.url))
        self.voter, self.hub = self.cluster[1], self.cluster.hub
        self.hub.publish("lab/model", {"config.json": b"{}", "d/w.safetensors": b"w" * 100_000})

        # It has a token too, which it must not use either.
        self.cache = self.cluster.add_cache("cache", key=self.cluster.derive_cache_key("cache"), credentials=True)

    def allow(self, *arguments: str) -> None:
        self.voter.arguments = [*self.voter.arguments, *arguments]
        restart(self.voter, remora.REMORA)

    def assert_no_token_was_sent(self) -> None:
        self.assertEqual([request.target for request in self.hub.requests if "Authorization" in request.headers], [])


class Public(Case):
    def test_a_public_model_needs_no_permission_and_gets_no_credentials(self) -> None:
        result = self.cache.cli("cat", "hf://lab/model/config.json")
        self.assertEqual((result.stdout, result.stderr), (b"{}", b""))
        self.assertEqual(at_once(lambda _: self.cache.cli("ls", "hf://lab/model").stdout, range(4)), [b"config.json\nd\n"] * 4)
        self.assertEqual(len(self.voter.cli("cat", "hf://lab/model/d/w.safetensors").stdout), 100_000)
        origins = [volume["origin"] for volume in ask(self.voter, "volume", "list")["volumes"]]
        self.assertEqual([(origin["anonymous"], origin["expires"]) for origin in origins], [(True, True)] * 2)

        self.voter.cli("refresh", "hf://lab/model")
        self.assert_no_token_was_sent()

    @mounts
    def test_a_run_serves_a_new_model(self) -> None:
        top = f"{self.cluster.directory}/model"
        self.assertEqual(self.cache.cli("run", "-v", f"hf://lab/model:{top}", "cat", f"{top}/config.json").stdout, b"{}")

    def test_a_model_that_becomes_private_is_not_read_with_a_token(self) -> None:
        self.cache.cli("ls", "hf://lab/model")
        self.hub.publish("lab/model", {"secret": b"1"}, private=True, tokens=[TOKEN])

        for node in self.voter, self.cache:
            node.cli("refresh", "hf://lab/model", check=1)
        self.assert_no_token_was_sent()

    @needs_previous
    def test_a_voter_of_the_previous_release_sends_no_token_and_is_not_asked(self) -> None:
        self.cache.cli("ls", "hf://lab/model")
        restart(self.voter, PREVIOUS)

        self.hub.publish("lab/model", {"new": b"new"})
        self.assertEqual(self.cache.cli("cat", "hf://lab/model/new").stdout, b"new")
        self.assert_no_token_was_sent()
        self.assertIn(b"upgrade the storage nodes", self.cache.cli("ls", "hf://lab/other", check=1).stderr)


class Private(Case):
    def test_other_sources_are_refused_and_leave_nothing(self) -> None:
        self.hub.publish("lab/private", {"f": b"1"}, private=True, tokens=[TOKEN])
        self.hub.publish("lab/gated", {"f": b"1"}, gated=True, tokens=[TOKEN])
        share = pathlib.Path(self.cluster.directory, "share")
        share.mkdir()
        (share / "f").write_bytes(b"1")
        self.allow("--origin-roots", str(share), "--origin-private")

        for url in "hf://lab/private", "hf://lab/gated", "hf://lab/gated/f", "s3://bucket/hr", "s3://bucket", f"file://{share}":
            self.assertIn(b"--origin-prefixes", self.cache.cli("ls", url, check=1).stderr, url)
            with self.cache.api() as api, self.assertRaises(remora.ApiError) as caught:
                api.call("volume.resolve", url=url, create=True)
            self.assertEqual(caught.exception.symbol, "DENIED", url)

        self.assertEqual((origins_of(self.voter), self.bucket.requests), ([], []))
        self.assert_no_token_was_sent()

    def test_the_printed_command_allows_the_prefix_and_no_more(self) -> None:
        self.hub.publish("lab/gated", {"f": b"1"}, gated=True, tokens=[TOKEN])
        self.allow("--origin-prefixes", "hf://lab/gated")
        refusal = self.cache.cli("ls", "s3://bucket/models", check=1).stderr.decode()
        self.allow(*shlex.split(re.search("`remora up (.*?)`", refusal)[1]))

        for url in "s3://bucket/models2", "s3://bucket/models@2", "s3://bucket", "hf://lab/gated2":
            self.assertIn(b"--origin-prefixes", self.cache.cli("ls", url, check=1).stderr, url)
        self.assertEqual(self.cache.cli("cat", "s3://bucket/models/x").stdout, b"x")
        result = self.cache.cli("ls", "s3://bucket/models")
        self.assertEqual((result.stdout, b"can now read s3://bucket/models;" in result.stderr), (b"w\nx\n", True))
        self.assertEqual(self.cache.cli("cat", "hf://lab/gated/f").stdout, b"1")

    def test_a_link_does_not_lead_out_of_a_prefix(self) -> None:
        share = pathlib.Path(self.cluster.directory, "share")
        for name in "open/v1", "secret":
            (share / name).mkdir(parents=True)
            (share / name / "f").write_text(name)
        (share / "open/latest").symlink_to("v1")
        (share / "open/out").symlink_to("../secret")
        self.allow("--origin-roots", str(share), "--origin-private", "--origin-prefixes", f"file://{share}/open")

        self.assertEqual(self.cache.cli("cat", f"file://{share}/open/latest/f").stdout, b"open/v1")
        for command, path in ("ls", "out"), ("cat", "out/f"):
            self.assertIn(b"leads out of the node's --origin-prefixes", self.cache.cli(command, f"file://{share}/open/{path}", check=7).stderr)

        # As an object, the prefix would get a volume whose directory is the whole share.
        with self.cache.api() as api, self.assertRaisesRegex(remora.ApiError, "DENIED"):
            api.call("volume.resolve", url=f"file://{share}/open", create=True, object=True)

    def test_the_setting_of_a_cache_allows_nothing(self) -> None:
        cache = self.cluster.add_cache("hopeful", "--origin-prefixes", "s3://", key=self.cluster.derive_cache_key("hopeful"), credentials=True)
        cache.cli("ls", "s3://bucket/hr", check=1)
        cache.cli("volume", "create", "v", "--origin", "hf://lab/model", "--anonymous", check=7)
        self.assertEqual(self.bucket.requests, [])

    def test_a_scoped_cache_gains_nothing(self) -> None:
        self.allow("--origin-prefixes", "s3://bucket")
        scoped = self.cluster.add_cache("scoped", key=self.cluster.derive_cache_key("scoped", "--volume", "mine"))

        for url in "hf://lab/model", "s3://bucket/models":
            scoped.cli("ls", url, check=1)
        self.assertEqual((origins_of(self.voter), self.bucket.requests, self.hub.requests), ([], [], []))

    def test_a_cache_does_not_choose_the_server(self) -> None:
        other = self.enterContext(MemoryBucket())
        self.cache.environment["HF_ENDPOINT"] = other.url
        restart(self.cache, remora.REMORA)

        self.assertIn(b"the same endpoint", self.cache.cli("ls", "hf://lab/model", check=2).stderr)
        self.assertEqual((other.requests, self.hub.requests), ([], []))

    def test_a_prefix_needs_a_scheme(self) -> None:
        result = remora.run("node", "--data", "/nonexistent/data", "--origin-prefixes", "bucket/models")
        self.assertIn(b"origin-prefixes: each prefix must begin with s3://", result.stderr)


if __name__ == "__main__":
    unittest.main()
