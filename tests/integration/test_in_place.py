"""s3:// and hf:// URLs in commands, and origin volumes together with the other features."""
import errno
import os
import pathlib
import re
import unittest

import buckets
import guides
import remora
from guide_case import write_tree
from mounting import mounted, mounts
from origins import OriginCluster
from queries import ask, origins_of
from shared_mounts import at_once, errno_of, read, write

MIB = 1 << 20
PAGE = "guides/in-place.md"


def resolve(node, url, **options):
    with node.api() as api:
        found = api.call("volume.resolve", url=url, **options)
    return found["name"], found["path"]


class OneNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(OriginCluster(1))
        cls.node, cls.home = cls.cluster[1], pathlib.Path(cls.cluster.directory)

    def out(self, *words):
        return self.node.cli(*words).stdout.decode()

    def refused(self, pattern, *words, code=2):
        self.assertRegex(self.node.cli(*words, check=code, input=b"").stderr.decode(), pattern)

    @mounts
    def test_the_guide(self):
        self.cluster.put({"llama/config.json": b"{}\n", "train/a.parquet": b"a", "train/notes": b"n"})
        self.cluster.hub.publish("distilbert/distilgpt2", {"vocab": b"words"})
        write_tree(self.home, {"serve.sh": 'cat "$1/config.json"'})
        replace = {"s3://models": "s3://bucket", "/model": f"{self.home}/model", "python serve.py": "sh serve.sh"}
        _, *commands = guides.commands(PAGE, "The first mount", replace)
        self.assertRegex(guides.run(self.node, *commands), r"(?s)^the nodes of this cluster can now read s3://bucket/llama;[^\n]*\n{}\n.*mounted.*\nconfig.json\n{}\n")
        self.assertEqual(read(self.home / "gpt2/vocab"), b"words")
        self.assertRegex(self.out("mounts"), r"origin: hf://distilbert/distilgpt2@main, listed \w+ ago")
        guides.run(self.node, *guides.commands(PAGE, "Choosing a name and options", {"datasets": "bucket"}))
        self.cluster.put({"train/b.parquet": b"b", "train/more": b"m"})
        self.assertRegex(guides.run(self.node, *guides.commands(PAGE, "When the origin changes")), r"removed\nA b.parquet\n$")
        guides.run(self.node, "remora keygen cache.key --from key --role cache --volume train:ro", *guides.commands(PAGE, "Access and trust"))
        self.assertRegex(self.out("volume", "info", "train"),
                         r"(?s)origin +s3://bucket/train\n.*include +\*.parquet\ntrusted +\w{32}\nlisted +\w+ ago\n.*every 10m")
        guides.run(self.node, guides.inline(PAGE, "Choosing a name and options", "remora volume set"))
        self.assertIn("on request", self.out("volume", "info", "train"))

    def test_commands_take_a_url_and_those_that_manage_a_volume_create_none(self):
        url = "s3://bucket/read"
        self.cluster.put({"read/a.txt": b"1", "read/d/b c:@%41": b"22"})
        for words in ("ls", url, "--local"), ("log", url), ("evict", url), ("unpin", f"{url}/"), ("refresh", url):
            self.refused(f"`remora volume create NAME --origin {url}`", *words, code=1)
        self.assertNotIn(url, origins_of(self.node))
        self.cluster.create("other-name", url=f"{url}/")
        for words in ("ls", "-r"), ("du",), ("log",):
            self.assertEqual(self.out(*words, url), self.out(*words, "other-name"))
        self.assertEqual(self.out("cat", f"{url}/a.txt", f"{url}/d/b c:@%41"), "122")
        self.assertEqual(ask(self.node, "stat", f"{url}/a.txt")["size"], 1)
        self.out("get", url, str(self.home))
        self.out("checkout", f"{url}/d", f"{self.home}/out")
        self.assertEqual((read(self.home / "read/a.txt"), read(self.home / "out/b c:@%41")), (b"1", b"22"))
        self.assertEqual(ask(self.node, "warm", url, "--wait")["files"], 2)
        self.out("pin", f"{url}/d", "--wait")
        self.assertIn("other-name:/d", self.out("pin"))
        for words in ("unpin",), ("evict",), ("refresh",), ("volume", "info"), ("volume", "verify"):
            self.out(*words, f"{url}/d")
        self.out("tag", url, "t")
        self.assertEqual(self.out("diff", "other-name@t", url), "")
        self.refused("takes a whole volume", "volume", "delete", "-y", f"{url}/d")

    def test_the_longest_prefix_wins_and_names_do_not_count(self):
        self.cluster.put({"p/a/x": b"1"})
        for name, prefix, *options in ("some", "p/a", "--include", "x"), ("long", "p/a"), ("short", "p"):
            self.cluster.create(name, *options, url=f"s3://bucket/{prefix}")
        self.assertEqual([resolve(self.node, f"s3://bucket/{key}", create=True) for key in ("p", "p/a/", "p/a/f", "p/ab")],
                         [("short", ""), ("long", ""), ("long", "f"), ("short", "ab")])
        self.out("volume", "rename", "-y", "short", "moved")
        self.out("volume", "create", "short")
        self.assertEqual(resolve(self.node, "s3://bucket/p/f"), ("moved", "f"))
        for options in (), ("--if-missing",):
            self.refused("volume moved already", "volume", "create", "again", "--origin", "s3://bucket/p", *options)
            self.refused("does not have this origin", "volume", "create", "short", "--origin", "s3://bucket/q", *options)
        self.cluster.create("moved", "--if-missing", url="s3://bucket/p")
        self.out("volume", "delete", "-y", "moved")
        self.refused("no volume", "log", "s3://bucket/p", code=1)

    def test_a_volume_without_a_listing_does_not_capture_longer_urls(self):
        self.cluster.create("huge", "--no-list")
        self.assertIn("not yet", self.out("volume", "info", "huge"))
        self.refused("remora refresh", "ls", "s3://bucket/huge", code=3)
        self.assertRegex(resolve(self.node, "s3://bucket/huge/part", create=True)[0], "^s3-part-")

    def test_a_creator_gets_a_volume_without_patterns(self):
        url = "s3://bucket/filtered"
        self.cluster.put({"filtered/x": b"1"})
        self.cluster.create("filtered", "--include", "x")
        self.assertEqual(resolve(self.node, url), ("filtered", ""))
        self.assertRegex(resolve(self.node, f"{url}/part", create=True)[0], "^s3-part-")
        self.assertRegex(resolve(self.node, url, create=True)[0], "^s3-filtered-")

    def test_an_empty_first_listing_is_an_error(self):
        self.cluster.put({"single/f": b"1"})
        create = "volume", "create", "empty", "--origin"
        self.refused("not a single object", "mount", "s3://bucket/single/f", f"{self.home}/x", code=1)
        self.cluster.create("single")
        self.refused("not a single object", *create, "s3://bucket/single/f", code=1)
        self.refused("no file matches", *create, "s3://bucket/single", "--include", "x", code=1)
        self.assertEqual(self.out("cat", "s3://bucket/single/f"), "1")
        self.out(*create, "s3://bucket/empty", "--refresh", "1h")
        self.cluster.put({"single/f": None})
        self.assertEqual(self.cluster.refresh("single")["removed"], 1)

    def test_doctor_reports_missing_and_failed_listings(self):
        def findings():
            return self.node.cli("doctor", check=None).stdout.decode()

        self.cluster.create("ill", "--no-list")
        remora.wait_for("doctor says nothing", lambda: "volume ill has no listing" in findings())
        self.refused("no files", "refresh", "ill", code=1)
        self.assertIn("listing of volume ill failed: it contains no files", findings())
        self.cluster.put({"ill/f": b"1"})
        self.cluster.refresh("ill")
        self.assertNotIn("volume ill", findings())

    def test_mistaken_urls_get_usable_advice(self):
        self.cluster.put({"advice/f": b"1"})
        self.cluster.create("advice")
        self.refused("write advice@v1 instead", "ls", "s3://bucket/advice@v1", code=1)
        self.refused("--origin 's3://bucket/a b'`", "log", "s3://bucket/a b", code=1)
        for url in "s3:/bucket/a", "S3://bucket/a", "s3a://bucket/a", "s3://bucket/t10:30":
            self.refused("begins with s3://.*`remora mount`", "run", "-v", f"{url}:{self.home}/x", "true")

    def test_revisions_and_types_are_different_origins(self):
        for i, (name, branch) in enumerate([("o", "main"), ("o/n", "main"), ("o/n", "refs/pr/1"), ("datasets/o/n", "main")]):
            self.cluster.hub.publish(name, {"d/f": b"%d" % i}, branch)
            self.refused("no volume", "log", f"hf://{name}@{branch}", code=1)
            self.cluster.create(f"hub{i}", url=f"hf://{name}@{branch}")
        spellings = "o@main", "o/n", "models/o/n@main", "o/n@refs/pr/1", "o/n@refs%2fpr%2F1", "datasets/o/n"
        self.assertEqual("".join(self.out("cat", f"hf://{one}/d/f") for one in spellings), "011223")

    def test_a_failed_creation_leaves_no_volume(self):
        before, create = origins_of(self.node), ("volume", "create", "bad", "--origin")
        self.refused("missing", "mount", "s3://missing/x", f"{self.home}/x", code=1)
        self.refused("s3://bucket/bad", *create, "s3://bucket/bad", "--anonymous", code=7)
        self.refused("whole repository", *create, "hf://o/n/d")
        self.refused("needs --origin", *create[:3], "--refresh", "1m")
        for pattern, *options in (("nobody", "--profile=nobody"), ("not anonymous", "--profile=p", "--anonymous"), ("from 1s", "--refresh=1ms"),
                                  ("version 2", "--version=1"), ("omitted", "--bucket=s3://bucket/b"), ("511", "--include", "x" * 512)):
            self.refused(pattern, *create, "s3://bucket/bad", *options)
        self.refused("read-only", "run", "-v", f"s3://bucket/bad:{self.home}/x:rw", "true")
        self.assertEqual(origins_of(self.node), before)

    def test_writes_and_copies_are_refused_with_advice(self):
        self.cluster.put({"ro/f": b"1"})
        self.cluster.create("ro")
        self.out("tag", "ro", "t")
        for words in (("put", "ro", "-", "/g"), ("rm", "s3://bucket/ro/f"), ("mkdir", "ro", "d"), ("mv", "ro", "f", "g"), ("cp", "ro", "f", "g"),
                      ("restore", "ro@t")):
            with self.subTest(words):
                self.refused("read-only, because it shows s3://bucket/ro", *words, code=1)
        self.out("volume", "create", "plain")
        self.refused("remora import", "cp", "s3://bucket/ro/f", "plain:/f")
        self.refused("`remora import plain s3://bucket/ro /model`", "cp", "-r", "s3://bucket/ro", "plain:/model")
        self.refused("remora import", "volume", "clone", "ro@t", "clone")
        self.refused("has no origin", "volume", "set", "plain", "--refresh", "1m")
        self.assertEqual({request.method for request in self.cluster.proxy.requests} - {"HEAD"}, {"GET"})

    @mounts
    def test_mounts_are_read_only_and_show_subdirectories(self):
        self.cluster.put({"sub/a/b/f": b"1"})
        self.cluster.create("sub")
        top = f"{self.home}/top"
        self.assertEqual(self.out("run", "-v", f"s3://bucket/sub/a:{top}:sub=b", "cat", f"{top}/f"), "1")
        self.assertEqual(self.out("run", "-v", f"sub:{top}", "cat", f"{top}/a/b/f"), "1")
        self.refused("Read-only", "run", "-v", f"sub:{top}", "touch", f"{top}/g", code=1)
        self.refused("cannot be shared", "mount", "sub", top, "--shared")
        with mounted(self.node, "s3://bucket/sub/a/b") as path:
            self.assertEqual((os.listdir(path), errno_of(write, f"{path}/f", b"2")), (["f"], errno.EROFS))

    @mounts
    def test_a_prefix_that_is_newer_than_the_listing_is_explained(self):
        self.cluster.put({"late/a/f": b"1"})
        self.cluster.create("late")
        self.cluster.put({"late/b/f": b"2"})
        words = "run", "-v", f"s3://bucket/late/b:{self.home}/top", "cat", f"{self.home}/top/f"
        self.refused("s3://bucket/late/b contains no files.*`remora refresh late`", *words, code=1)
        self.cluster.refresh("late")
        self.assertEqual(self.out(*words), "2")

    def test_a_refresh_restores_a_purged_object(self):
        self.cluster.put({"purged/f": b"secret"})
        self.cluster.create("purged")
        self.assertEqual(self.out("cat", "purged", "f"), "secret")
        self.refused("missing", "volume", "create", "typo", "--origin", "s3://missing", code=1)  # A deleted volume that cannot have a copy.
        self.assertIn(b"the next refresh restores it", self.node.cli("purge", "s3://bucket/purged/f").stderr)
        self.assertEqual(self.out("ls", "purged"), "")
        self.cluster.refresh("purged")
        self.assertEqual(self.out("cat", "purged", "f"), "secret")
        self.cluster.create("twin", "--include", "f", url="s3://bucket/purged")
        self.refused("twin was not fully searched.*same object", "purge", "purged", "f", code=4)


class Credentials(unittest.TestCase):
    @mounts
    @remora.full("another server and node")
    def test_a_starting_node_without_default_credentials_reads_by_profile_and_in_public(self):
        cluster = self.enterContext(OriginCluster(0))
        home = pathlib.Path(cluster.directory)
        cluster.put({"a/f": b"a", "b/f": b"b", "c/f": b"c"})
        cluster.hub.publish("o/n", {"f": b"hub"})
        write_tree(home, {"credentials": f"[lab]\naws_access_key_id={buckets.KEY_ID}\naws_secret_access_key={buckets.SECRET}\n"})
        variables = {**cluster.environment(credentials=False), "AWS_SHARED_CREDENTIALS_FILE": f"{home}/credentials"}
        node = remora.Node(cluster.directory, "alone", remora.free_ports(1)[0], [], variables).start(wait=False)

        def run(url, check=0):
            return node.cli("run", "--timeout", str(remora.READY_S), "-v", f"{url}:{home}/top", "cat", f"{home}/top/f", check=check).stdout

        self.assertEqual(run("hf://o/n"), b"hub")
        run("s3://bucket/a", check=7)
        node.cli("volume", "create", "a", "--origin", "s3://bucket/a", "--profile", "lab")
        self.assertEqual(run("s3://bucket/a"), b"a")
        cluster.make_public()
        node.cli("volume", "create", "b", "--origin", "s3://bucket/b", "--anonymous")
        self.assertEqual(run("s3://bucket/b") + run("s3://bucket/c"), b"bc")


class Fleet(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(OriginCluster(1))
        cls.voter, cls.cache = cls.cluster[1], cls.cluster.add_cache("cache")

    def create(self, name, count, size):
        files = {f"{name}/{i}": os.urandom(size) for i in range(count)}
        self.cluster.put(files)
        self.cluster.create(name)
        return files

    def count_gets(self, node, files):
        before = len(self.cluster.gets())
        self.assertTrue(node.cli("cat", *(f"s3://bucket/{key}" for key in files)).stdout == b"".join(files.values()))
        return len(self.cluster.gets()) - before

    @mounts
    def test_concurrent_creators_share_one_volume_and_one_commit(self):
        self.cluster.put({"race/f": b"1"})

        def run(i):
            top = f"{self.cluster.directory}/race{i}"
            return self.cluster[1 + i % 2].cli("run", "-v", f"s3://bucket/race:{top}", "cat", f"{top}/f").stdout

        self.assertEqual(list(at_once(run, range(6))), [b"1"] * 6)
        self.assertEqual(origins_of(self.voter).count("s3://bucket/race"), 1)
        self.assertEqual(len(ask(self.voter, "log", "s3://bucket/race")["commits"]), 1)

    @mounts
    def test_followers_move_while_snapshots_and_tags_stay(self):
        self.cluster.put({"moves/cached": b"old", "moves/cold": b"old"})
        fixed = self.enterContext(mounted(self.cache, "s3://bucket/moves", name="fixed"))
        followers = [self.enterContext(mounted(self.cache, "s3://bucket/moves", option, name=option)) for option in ("--follow", "--follow=warm")]
        name, _ = resolve(self.cache, "s3://bucket/moves")
        self.voter.cli("tag", name, "old")
        self.assertEqual(read(f"{fixed}/cached"), b"old")
        self.cluster.put({"moves/cached": b"newer", "moves/cold": None, "moves/added": b"+"})
        self.voter.cli("volume", "set", name, "--refresh", "1s")
        for top in followers:
            remora.wait_for("the mount does not follow", lambda top=top: read(f"{top}/cached") == b"newer" and not os.path.exists(f"{top}/cold"))
        self.voter.cli("volume", "set", name, "--refresh", "off")
        times = {mount["path"]: mount["listing"]["time_ms"] for mount in ask(self.cache, "mounts")["mounts"]}
        self.assertLess(times[fixed], times[followers[0]])
        self.assertEqual(self.cache.cli("diff", f"{name}@old", name).stdout, b"A added\nM cached\nD cold\n")
        self.assertEqual((read(f"{fixed}/cached"), self.voter.cli("cat", f"{name}@old", "cached").stdout), (b"old", b"old"))
        self.cache.cli("reload", fixed)
        self.assertEqual(read(f"{fixed}/cached"), b"newer")

    @mounts
    @remora.full("the listing is large enough for a cache to mount it before it has the metadata")
    def test_a_new_cache_shows_the_age_of_a_large_listing(self):
        self.cluster.hub.publish("o/large", {f"d/{i}": b"%d" % i for i in range(30_000)})
        self.cluster.create("large", url="hf://o/large")
        listing = ask(self.voter, "volume", "info", "large")["listing"]
        with mounted(self.cache, "hf://o/large/d", name="large") as top:
            self.assertEqual(read(f"{top}/77"), b"77")
            remora.wait_for("the mount has no age", lambda: listing in [mount["listing"] for mount in ask(self.cache, "mounts")["mounts"]])

    def test_a_voter_evicts_all_but_pinned_data(self):
        pinned, other = ({key: data} for key, data in self.create("evict", 2, 2 * MIB).items())
        self.voter.cli("pin", "s3://bucket/evict/0", "--wait")
        self.voter.cli("warm", "s3://bucket/evict", "--wait")
        self.assertEqual(self.count_gets(self.voter, pinned | other), 0)
        remora.wait_for("nothing is evicted", lambda: ask(self.voter, "evict", "s3://bucket/evict")["bytes"])
        self.assertEqual(self.count_gets(self.voter, pinned), 0)
        self.assertGreater(self.count_gets(self.voter, other), 0)

    @mounts
    @unittest.skipIf(tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 9), "passthrough needs Linux 6.9")
    def test_cached_files_have_passthrough(self):
        data, = self.create("through", 1, 3 * MIB).values()
        self.cache.cli("warm", "through", "--wait")
        remora.wait_for("the file is not complete", lambda: ask(self.cache, "stat", "through", "0")["complete"])
        with mounted(self.cache, "s3://bucket/through") as top, open(f"{top}/0", "rb", buffering=0) as file:
            self.cache.pause()
            try:
                self.assertTrue(os.pread(file.fileno(), len(data), 0) == data)
            finally:
                self.cache.resume()

    @mounts
    @remora.full("two nodes are killed and rejoin")
    def test_mounts_listings_and_data_survive_restarts(self):
        files = self.create("restart", 2, 2 * MIB + 1)
        with mounted(self.cache, "s3://bucket/restart", name="restart") as top:
            self.cache.cli("warm", "restart", "0", "--wait")
            remora.wait_for("the file is not complete", lambda: ask(self.cache, "stat", "restart", "0")["complete"])
            before = len(self.cluster.proxy.requests)
            for node in self.voter, self.cache:
                node.kill()
                node.start().wait_cluster()
            self.cache.cli("wait", "--mount", top)
            self.assertTrue(read(f"{top}/0") == files["restart/0"])
            self.assertEqual([request for request in self.cluster.proxy.requests[before:] if "restart/1" not in request.target], [])
            self.assertTrue(read(f"{top}/1") == files["restart/1"])

    @remora.full("three more nodes read a data set that fits no single cache")
    def test_a_cache_group_downloads_a_data_set_once(self):
        files = self.create("group", 240, MIB // 4)
        members = [self.cluster.add_cache(f"g{i}", "--cache-group", "g", "--cache-size", "40M", credentials=True) for i in range(3)]
        for node in members:
            self.addCleanup(node.stop)
            node.cli("log", "group")
            remora.wait_for("the group is incomplete", lambda node=node: ask(node, "cluster", "status")["cache_group"]["members"] == 3)
        self.assertLessEqual(sum(self.count_gets(node, files) for node in members * 2), 1.2 * len(files))

    @remora.full("another node scans twice its cache")
    def test_a_small_cache_evicts_while_it_scans(self):
        files = self.create("scan", 32, 2 * MIB)
        node = self.cluster.add_cache("small", "--cache-size", "32M", credentials=True)
        self.addCleanup(node.stop)
        for _ in range(2):
            self.assertGreater(self.count_gets(node, files), 0)


if __name__ == "__main__":
    unittest.main()
