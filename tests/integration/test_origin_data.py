"""The data of origin volumes: who downloads it, which responses are accepted, and how a read fails."""
# Labels: gate
import concurrent.futures
import errno
import gzip
import json
import os
import random
import re
import subprocess
import unittest

import damage
import hub_server
import remora
from origin_case import MIB, Bucket, Case, Huge, etag_of, needs_fuse, noise, refusal
from origins import TOKEN, OriginCluster


class CacheSize(unittest.TestCase):
    def test_it_bounds_what_a_voter_caches_and_spares_what_it_keeps(self):
        size, shards = 16 * MIB, {f"shard{i}": noise(6 * MIB) for i in range(10)}
        own = noise(2 * size)
        bucket = self.enterContext(Bucket())
        for name, data in shards.items():
            bucket.put(f"train/{name}", data)
        cluster = self.enterContext(OriginCluster(1, ["--cache-size", str(size)], endpoint=bucket.url))
        node = cluster[1]
        cluster.create("train")
        node.cli("volume", "create", "own")
        node.cli("put", "own", "-", "/f", input=own)
        node.cli("pin", "train", "shard0", "--wait")
        kept = len(own) + len(shards["shard0"])

        for _ in ("without a capacity", "with one, after a restart"):
            for name, data in shards.items():
                self.assertTrue(node.cli("cat", "train", name).stdout == data)
            # Data may still wait in memory for the disk, and eviction may take a whole shard at once.
            remora.wait_for(lambda: f"{node.taken('contents') - kept} bytes are cached",
                            lambda: size / 2 < node.taken("contents") - kept <= size + MIB)
            node.stop()
            node.arguments += ["--capacity", "1G"]
            node.start().wait_cluster()

        bucket.fault = lambda *_: b""
        self.assertTrue(node.cli("cat", "own", "/f").stdout == own)
        self.assertTrue(node.cli("cat", "train", "shard0").stdout == shards["shard0"])

    def test_a_voter_refuses_to_warm_more_than_it_caches_but_pins_it(self):
        bucket = self.enterContext(Bucket())
        for i in range(3):
            bucket.put(f"train/shard{i}", noise(4 * MIB))
        cluster = self.enterContext(OriginCluster(1, ["--cache-size", "6M"], endpoint=bucket.url))
        node = cluster[1]
        cluster.create("train")

        refused = node.cli("warm", "train", "--wait", check=5)
        self.assertIn(b"take 12 MiB, and this node caches at most 6 MiB", refused.stderr)

        node.cli("warm", "train", "shard0", "--wait")
        refused = node.cli("warm", "train", "shard0", "shard1", "--wait", check=5)
        self.assertIn(b"take 8 MiB", refused.stderr, "the local file counts too")

        node.cli("pin", "train", "--wait")
        remora.wait_for("the status shows the download", lambda: re.search(
            rb"buckets and origins: sent .*, received \d\d\.\d MiB", node.cli("cluster", "status").stdout))

    def test_a_voter_warms_pinned_files_beyond_its_cache_size_while_they_are_missing(self):
        bucket = self.enterContext(Bucket())
        for i in range(3):
            bucket.put(f"train/shard{i}", noise(4 * MIB))
        cluster = self.enterContext(OriginCluster(1, ["--cache-size", "6M"], endpoint=bucket.url))
        node = cluster[1]
        cluster.create("train")
        bucket.fault = lambda request, response: refusal(403, "AccessDenied")

        node.cli("pin", "train", "shard0")
        self.assertIn(b"take 8 MiB", node.cli("warm", "train", check=5).stderr)

        node.cli("pin", "train", "shard1")
        node.cli("warm", "train")


class OneNode(Case):
    def test_cached_files_outlast_the_origin_and_a_restart(self):
        files = self.create(empty=b"", byte=b"1", small=noise(100000), zeros=bytes(MIB), large=noise(5 * MIB + 1) + bytes(2 * MIB))
        self.check(self.voter, files)
        self.assertEqual(self.copies(files), 1)
        self.assertEqual(self.bucket.requests[-1].headers["If-Match"], etag_of(files["large"]))
        self.bucket.fault = lambda *_: b""
        self.voter.cli("warm", self.volume, "--wait")  # A stop drops the data that still waits for the disk.
        self.voter.stop()
        self.voter.start().wait_cluster()
        self.check(self.voter, files)

    def test_get_replaces_damaged_data(self):
        files = self.create(small=noise(1000), medium=noise(200000), large=noise(2 * MIB))
        self.voter.cli("warm", "--wait", self.volume)
        self.voter.stop()
        for data in files.values():
            damage.rot(self.voter, data)
        self.voter.start().wait_cluster()
        self.voter.cli("get", self.volume, "/", target := os.path.join(self.cluster.directory, self.volume))
        for name, data in files.items():
            with open(os.path.join(target, name), "rb") as file:
                self.assertTrue(file.read() == data, name)

    def test_another_version_is_never_stored(self):
        files = self.create(small=noise(1000), large=noise(3 * MIB), longer=noise(10), shorter=noise(3 * MIB), deleted=b"1")
        self.put({"small": noise(1000), "large": noise(3 * MIB), "longer": noise(11), "shorter": b"1"})
        del self.bucket.objects[f"{self.volume}/deleted"]
        for name, data in files.items():
            self.fails(self.voter, name, "CHANGED", "deleted" if name == "deleted" else "changed", offset=len(data) - 1)
        self.put(files)
        self.check(self.voter, files)

    def test_a_response_must_prove_its_version_and_range(self):
        files = self.create(a=noise(1000))
        etag, wrong = etag_of(files["a"]), noise(1000)
        for symbol, response in [("UNAVAILABLE", (206, {"Content-Range": "bytes 0-999/1000"}, wrong)),
                                 ("UNAVAILABLE", (206, {"ETag": "W/" + etag, "Content-Range": "bytes 0-999/1000"}, wrong)),
                                 ("UNAVAILABLE", (206, {"ETag": etag, "Content-Range": "bytes 0-999/*"}, wrong)),
                                 ("UNAVAILABLE", (206, {"ETag": etag, "Content-Range": "bytes 1-999/1000"}, wrong[1:])),
                                 ("UNAVAILABLE", (200, {"ETag": etag}, wrong * 2)),
                                 ("CHANGED", (206, {"ETag": etag, "Content-Range": "bytes 0-999/1001"}, wrong))]:
            self.bucket.fault = lambda *_, response=response: response
            self.fails(self.voter, "a", symbol, "requested range" if symbol == "UNAVAILABLE" else "changed")
        self.bucket.fault = None
        self.check(self.voter, files)

    def test_a_server_that_refuses_a_correct_etag(self):
        files = self.create(same=noise(2 * MIB), changed=b"old")
        self.put({"changed": b"new"})
        self.bucket.fault = lambda request, response: refusal(412, "PreconditionFailed") if "If-Match" in request.headers else response
        self.check(self.voter, {"same": files["same"]})
        self.fails(self.voter, "changed", "CHANGED", "changed")

    def test_a_resumed_download_checks_the_version_again(self):
        self.create(a=noise(1000))

        def cut_and_overwrite(_, response):
            self.bucket.fault = None
            self.put({"a": noise(1000)})
            headers = "".join(f"{name}: {value}\r\n" for name, value in response[1].items())
            return f"HTTP/1.1 206 OK\r\nContent-Length: 1000\r\n{headers}\r\n".encode() + response[2][:500]

        self.bucket.fault = cut_and_overwrite
        self.fails(self.voter, "a", "CHANGED", "changed")

    def test_an_encoded_object_has_its_stored_bytes(self):
        plain = noise(MIB).hex().encode()
        files = self.create(a=gzip.compress(plain, 1))
        self.bucket.fault = lambda request, response: ((206, {**response[1], "Content-Encoding": "gzip"}, response[2])
                                                       if "gzip" in request.headers["Accept-Encoding"] else (200, {"ETag": "W/" + response[1]["ETag"]}, plain))
        self.check(self.voter, files)

    @needs_fuse
    def test_a_copy_into_an_ordinary_mount_has_its_own_data(self):
        files = self.create(small=noise(100000), large=noise(3 * MIB))
        source = self.mount(self.voter)
        self.voter.cli("warm", "--wait", self.volume)
        self.volume += "-copy"
        self.voter.cli("volume", "create", self.volume)
        subprocess.run(["cp", "-r", f"{source}/.", target := self.mount(self.voter)], check=True)
        self.voter.cli("commit", target)
        self.check(self.voter, files)

    def test_warming_continues_after_archived_and_changed_objects(self):
        self.put({f"{kind}{i}": b"old" for kind in ("archived", "changed") for i in range(20)})
        files = self.create(**{f"f{i}": noise(10) for i in range(400)})
        self.put({f"changed{i}": b"new" for i in range(20)})
        self.bucket.fault = lambda request, response: refusal(403, "InvalidObjectState") if "archived" in request.target else response
        self.assertRegex(self.voter.cli("warm", "--wait", self.volume, check=1).stderr, b"is archived|was changed")
        self.bucket.fault = lambda *_: refusal(404, "NoSuchKey")
        self.check(self.voter, files)

    def begin_epoch(self, files: dict[str, bytes]) -> None:
        """Reads every second file in random order. The view stays open, because prefetching ends with its reader."""
        half = list(files)[::2]
        api = self.enterContext(self.voter.api())
        view = api.view(self.volume, read_only=True)
        for name in random.Random(1).sample(half, len(half)):
            self.assertTrue(api.read(view, name) == files[name], name)

    def test_small_files_are_prefetched(self):
        files = self.create(**{f"d/{i}": noise(5000) for i in range(150)})
        self.begin_epoch(files)
        remora.wait_for("the others are downloaded once", lambda: self.copies(files) == 1)

    def test_prefetching_continues_after_archived_and_changed_objects(self):
        files = self.create(**{f"d/{i}": noise(5000) for i in range(300)})
        faults = {"17": refusal(403, "InvalidObjectState"), "57": refusal(404, "NoSuchKey"), "77": refusal(404, "NoSuchKey")}
        self.bucket.fault = lambda request, response: faults.get(request.target[-2:], response)
        self.begin_epoch(files)
        remora.wait_for("the others are requested", lambda: self.copies(files) >= 1)

    @remora.full("it waits for retries")
    def test_a_dead_url_of_the_cdn_is_replaced(self):
        hub, files = self.cluster.hub, {"dead.bin": noise(10 * MIB)}
        hub.publish(f"owner/{self.volume}", files)
        self.cluster.create(self.volume, url=f"hf://owner/{self.volume}")
        self.check(self.voter, files)
        self.addCleanup(setattr, hub.cdn, "route", hub.serve_cdn)
        for failure in hub_server.Refusal(502, None, "Bad gateway"), ConnectionResetError():
            def route(handler, request, dead=tuple(hub.signed), failure=failure):
                if request.target.endswith(dead):
                    raise failure
                hub.serve_cdn(handler, request)

            hub.cdn.route, sent = route, hub.sent["dead.bin"]
            remora.wait_for("it is downloaded again", lambda sent=sent: (self.voter.cli("evict", self.volume), self.check(self.voter, files)) and hub.sent["dead.bin"] > sent)

    def test_the_hub_is_read_at_the_listed_commit(self):
        hub, name = self.cluster.hub, f"owner/{self.volume}"
        files = {"a b/config.json": b"{}", "model.bin": noise(10 * MIB)}
        hub.publish(name, {**files, "denied": b"1"}, gated=True, tokens=(TOKEN,))
        self.cluster.create(self.volume, url=f"hf://{name}")
        hub.publish(name, {"a b/config.json": b"[]"})
        hub.sent.clear()  # The first listing has read one byte.
        hub.requests.clear()
        self.check(self.voter, files)  # The CDN refuses a request that has the token.
        self.assertEqual({request.method for request in hub.requests if "model.bin" in request.target}, {"HEAD"})
        self.assertEqual(hub.sent["model.bin"], 10 * MIB)
        for signs in (hub.signs, lambda request: request.method, lambda request: (request.method, request.headers["Range"])):
            hub.signs, sent = signs, hub.sent["model.bin"]
            hub.expire_urls()
            remora.wait_for("it is downloaded again", lambda sent=sent: (self.voter.cli("evict", self.volume), self.check(self.voter, files)) and hub.sent["model.bin"] > sent)
        hub.repositories[name].tokens = ()
        self.fails(self.voter, "denied", "ORIGIN", "HF_TOKEN")


class Fleet(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.caches = [cls.cluster.add_cache(f"c{i}", credentials=True) for i in range(2)]
        cls.keyless = cls.cluster.add_cache("keyless")

    def create(self, **files):
        return super().create(**files or {"small": noise(100000), "large": noise(6 * MIB)})

    def add_cache(self, name, *arguments, **options):
        node = self.cluster.add_cache(name, *arguments, **options)
        self.addCleanup(node.stop)
        return node

    def test_peers_supply_an_overwritten_version(self):
        files = self.create()
        self.check(self.caches[0], files)
        self.put(dict.fromkeys(files, b"new"))
        for node in (self.caches[1], self.keyless, self.voter):
            self.check(node, files)

    @remora.full("a busy machine makes nodes take leases over")
    def test_concurrent_readers_download_once(self):
        files = self.create(large=noise(48 * MIB), **{f"d/{i}": noise(100000) for i in range(300)})
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda node: self.check(node, files), (*self.caches, self.keyless, self.voter)))
        self.assertLessEqual(self.copies(files), 1.1)

    def test_a_node_with_another_endpoint_uses_the_relay(self):
        files = self.create()
        with Bucket() as other:
            node = self.cluster.add("elsewhere")
            node.environment = {**self.cluster.environment(), "AWS_ENDPOINT_URL": other.url}
            self.addCleanup(node.stop)
            node.start().wait_cluster()
            self.check(node, files)
            url = f"s3://bucket/{self.volume}"
            for words in ("ls", url), ("volume", "create", self.volume, "--origin", url, "--if-missing"):
                self.assertIn(f"at {self.bucket.url}, but this node uses {other.url}", node.cli(*words, check=2).stderr.decode())
            node.stop()
            node.environment["AWS_PROFILE"] = "missing"  # The node now has no usable endpoint.
            node.start().wait_cluster()
            self.assertEqual(node.cli("ls", url).stdout, b"large\nsmall\n")
            self.assertEqual(other.requests, [])

    def test_a_cache_without_credentials_points_to_the_voters_clock(self):
        files = self.create()
        self.bucket.fault = lambda *_: refusal(403, "RequestTimeTooSkewed")
        for name in files:
            self.fails(self.keyless, name, "UNAVAILABLE", "clock")

    def test_failures_name_their_cause_also_through_the_relay(self):
        files = self.create()
        for status, code, symbol, cause in [(412, "PreconditionFailed", "CHANGED", "changed"), (403, "InvalidObjectState", "ORIGIN", "archived"),
                                            (403, "AccessDenied", "ORIGIN", "permission"), (400, "ExpiredToken", "UNAVAILABLE", "expired")]:
            self.bucket.fault = lambda *_, response=refusal(status, code): response
            for node in (self.keyless, self.voter):
                for name in files:
                    with self.subTest(code=code, node=node.name, name=name):
                        self.fails(node, name, symbol, cause)
        self.bucket.fault = None
        self.check(self.keyless, files)

    @remora.full("it waits for retries and timeouts")
    def test_throttling_and_silence_name_their_cause(self):
        files = self.create()
        for response in (refusal(503, "SlowDown"), None):
            self.bucket.fault = lambda *_, response=response: response
            self.fails(self.voter, "small", "UNAVAILABLE", "(SlowDown|throttles|no data|timed out)")
            self.fails(self.keyless, "large", "UNAVAILABLE", "throttles")
        self.bucket.fault = None
        self.check(self.keyless, files)

    def test_damage_does_not_spread(self):
        files = self.create()
        self.caches[0].cli("warm", "--wait", self.volume)
        for data in files.values():
            damage.rot(self.caches[0], data)
        self.check(self.caches[1], files)

    def test_a_scoped_cache_supplies_only_while_it_is_trusted(self):
        first, second, third = ({f"{i}/small": noise(100000), f"{i}/large": noise(2 * MIB)} for i in range(3))
        self.create(**first, **second, **third)
        key = os.path.join(self.cluster.directory, "scoped.key")
        remora.run("keygen", key, "--from", self.cluster.key, "--role", "cache", "--volume", self.volume + ":ro", check=True)
        scoped = self.add_cache("scoped", key=key, credentials=True)
        credential = json.loads(remora.run("key", "list", key, "--json", check=True).stdout)["keys"][-1]["id"]

        def set_trust(option):
            self.voter.cli("volume", "set", self.volume, option, credential)
            for node in (scoped, self.caches[0]):
                remora.wait_for("the node knows", lambda node=node: (credential.encode() in node.cli("volume", "info", self.volume, "--json").stdout) == (option == "--trust"))

        self.check(scoped, first)
        damage.find(self.voter, first["0/small"])  # The voter has relayed it.
        set_trust("--trust")
        self.check(scoped, second | third)
        self.put(dict.fromkeys(second | third, b"new"))
        self.check(self.caches[0], second)
        set_trust("--distrust")
        for name in third:
            self.fails(self.caches[0], name, "CHANGED", "changed")

    @remora.full("a busy machine makes nodes take leases over")
    def test_each_zone_downloads_once(self):
        files = self.create()
        for node in (*self.caches, *[self.add_cache(f"z{i}", "--zone", "other", credentials=True) for i in range(2)]):
            self.check(node, files)
        self.assertEqual(self.copies(files), 2)

    @remora.full("a busy machine makes members fall back to the origin")
    def test_a_cache_group_keeps_one_copy(self):
        files = self.create(large=noise(32 * MIB), **{f"{i}/small": noise(50000) for i in range(20)})
        members = [self.add_cache(f"m{i}", "--cache-group", "g", credentials=True) for i in range(3)]
        for node in members:
            remora.wait_for("the members meet", lambda node=node: node.cli("cluster", "members").stdout.count(b"cache-group=g") == 3)
            node.cli("log", self.volume)
        self.check(members[0], files)
        members[0].cli("evict", self.volume)
        self.check(members[1], files)
        self.assertLess(self.copies(files), 1.9)


class LargeObjects(Case):
    """These have their own cluster, because damage.py reads every data file of a node into memory."""

    @needs_fuse
    def test_a_mount_reads_only_the_tail_and_reports_a_change(self):
        self.create(huge=Huge(), changed=b"1")
        at = self.mount(self.voter)
        with open(f"{at}/huge", "rb") as file:
            file.seek(-65536, os.SEEK_END)
            self.assertEqual(file.read(), b"x" * 65536)
        self.put({"changed": b"2"})
        with self.assertRaises(OSError) as caught, open(f"{at}/changed", "rb") as file:
            file.read()
        self.assertEqual(caught.exception.errno, errno.ESTALE)
        self.assertIn(f"s3://bucket/{self.volume}/changed: the object was changed", self.voter.tail())
        self.assertLessEqual(sum(self.bucket.sizes), 8 * MIB)

    def test_a_file_passes_through_a_smaller_cache(self):
        files = self.create(large=noise(40 * MIB))
        self.check(self.cluster.add_cache("small", "--cache-size", "16M", credentials=True), files)


class SlowVoter(Case):
    arguments = ("--upload-limit", "16M")

    @remora.full("five nodes share a slow link")
    def test_caches_without_credentials_read_together(self):
        """The voter becomes a partial holder in their swarm, and must remain their relay."""
        files = self.create(large=noise(48 * MIB))
        caches = [self.cluster.add_cache(f"c{i}") for i in range(5)]
        with concurrent.futures.ThreadPoolExecutor(len(caches)) as pool:
            list(pool.map(lambda node: self.check(node, files), caches))
        self.assertLessEqual(self.copies(files), 1.1)


class Plain(Case):
    def test_unencrypted_connections_are_refused(self):
        self.create(a=b"1")
        self.voter.stop()
        self.voter.environment["REMORA_DATA_PLAIN"] = "1"
        self.voter.start().wait_cluster()
        self.assertIn(b"--data-plain", self.voter.cli("cat", self.volume, "a", check=None).stderr)
        self.assertEqual(self.bucket.sizes, [])


if __name__ == "__main__":
    unittest.main()
