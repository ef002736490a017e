"""Tags, and VOL@TAG wherever a volume is read (docs/guides/versions.md)."""
# Labels: timed
import concurrent.futures
import contextlib
import errno
import os
import subprocess
import time
import unittest

import msgpack

import remora
from mounting import needs_fuse
from tag_volume import LARGE, answer, change, data_of, fill, put, tree

RESERVED = ".remora~5f0c9ae1b7d3"


def tags(node):
    return node.cli("tag", "v", "--list").stdout.decode().split()


class OneNode(remora.AloneTest):
    # These count the entries and commits of copied trees.
    WITH_COPIES = ("test_a_tag_is_moved_copied_listed_and_deleted", "test_a_tag_that_fails_after_its_first_commit_leaves_nothing_behind")

    def setUp(self):
        super().setUp()
        fill(self.node, *(["--shared-tags=off"] if self.id().endswith(self.WITH_COPIES) else []))
        self.first = tree(self.node, "v")
        self.node.cli("tag", "v", "stable")
        change(self.node)

    def refused(self, text, *arguments, code=2, **options):
        self.assertIn(text, self.node.cli(*arguments, check=code, **options).stderr.decode())

    @contextlib.contextmanager
    def mounted(self, version):
        path = os.path.join(self.at, "mount")
        self.node.cli("mount", version, path)
        try:
            yield path
        finally:
            self.node.cli("umount", path)

    def test_every_reading_command_takes_a_tag(self):
        node = self.node
        self.assertEqual(tree(node, "v@stable"), self.first)
        self.assertEqual(node.cli("ls", "v@stable").stdout.split(), [b"config", b"empty", b"latest", b"linked", b"model"])
        for words in (["v@stable", "/config"], ["v@stable:/config"], ["remora://v@stable/config"]):
            self.assertEqual(node.cli("cat", *words).stdout, b"first")
        self.assertEqual(node.cli("cat", "v@stable", "/latest/weights").stdout, data_of("one"))
        self.assertIn(b"config", node.cli("stat", "v@stable", "/config").stdout)
        self.assertEqual(int(node.cli("du", "-s", "v@stable").stdout.split()[0]), 2 * LARGE + len("first"))
        node.cli("get", "v@stable", "/", f"{self.at}/got")
        self.assertTrue(os.path.samefile(f"{self.at}/got/linked", f"{self.at}/got/model/weights"))
        node.cli("checkout", "v@stable:model", f"{self.at}/out")
        with open(f"{self.at}/out/weights", "rb") as file:
            self.assertEqual(file.read(), data_of("one"))

    def test_a_tag_is_moved_copied_listed_and_deleted(self):
        node = self.node
        inodes = answer(node, "volume", "info", "v")["inodes"]
        node.cli("tag", "v@stable", "previous")
        self.refused("v@stable already exists", "tag", "v", "stable")
        node.cli("tag", "v", "stable", "--force")
        self.assertEqual(tree(node, "v@stable"), tree(node, "v"))
        self.assertEqual(tree(node, "v@previous"), self.first)
        listed = answer(node, "tag", "v")["tags"]
        self.assertEqual([(tag["tag"], tag["files"]) for tag in listed], [("previous", 5), ("stable", 5)])
        node.cli("tag", "v", "--delete", "previous")
        self.assertEqual(tags(node), ["stable"])
        self.assertEqual(answer(node, "volume", "info", "v")["inodes"], inodes, "a tree was left behind")
        log = answer(node, "log", "v")["commits"]
        self.assertEqual([(commit["tag_action"], commit["tag"]) for commit in log[:4]],
                         [("delete", "previous"), ("move", "stable"), ("create", "previous"), ("", "")])
        self.assertIn(b"set tag stable", node.cli("log", "v").stdout)

    def test_a_tag_records_its_source(self):
        node = self.node
        newest, _, first = (commit["commit"] for commit in answer(node, "log", "v")["commits"])
        self.assertEqual(answer(node, "tag", "v", "head")["source"], newest)
        node.cli("tag", f"v@{first[:6]}", "old")
        self.assertIn(b"tagged v@production (from @stable)", node.cli("tag", "v@stable", "production").stderr)
        listed = {tag["tag"]: tag for tag in answer(node, "tag", "v")["tags"]}
        self.assertEqual({name: tag["source"] for name, tag in listed.items()},
                         {"head": newest, "old": first, "production": "stable", "stable": first})
        for name, tag in listed.items():
            self.assertEqual(tree(node, f"v@{tag['source']}"), tree(node, f"v@{name}"))
        logged = answer(node, "log", "v")["commits"][0]
        self.assertEqual((logged["commit"], logged["message"]), (listed["production"]["log_entry"], "from @stable"))

    def test_a_misplaced_version_gets_a_hint(self):
        self.refused("write v@other", "diff", "v@stable", "other", code=1)
        self.refused("write v@stable", "restore", "v", "stable", code=1)
        self.refused("write only @stable", "tag", "v@stable:/model", "best")

    def test_tags_do_not_count_as_files_or_history(self):
        def figures():
            info = answer(self.node, "volume", "info", "v")
            return info["size"], info["files"], info["directories"], info["history_size"], answer(self.node, "warm", "v")["files"]

        before = figures()
        self.assertIn(b"\ndirectories   2\n", self.node.cli("volume", "info", "v").stdout)
        for arguments in (["second"], ["stable", "--force"], ["second", "--delete"]):
            self.node.cli("tag", "v", *arguments)
            self.assertEqual(figures(), before)
        self.node.cli("volume", "fsck", "v")

    def test_bad_input_changes_nothing(self):
        before = answer(self.node, "log", "v")
        for name in ("3f9a", "3F9A12C4", "a" * 40):
            self.refused("looks like a commit id", "tag", "v", name)
        for name in ("20270131T120000Z", "20270131T12", "2027-01-31"):
            self.refused("looks like a time", "tag", "v", name)
        for name in ("a/b", ".x", "a@b", "a:b", "x" * 129, "\x1b[2J", "ü"):
            self.refused("not a valid tag name", "tag", "v", name)
        self.refused('no tag "absent"', "tag", "v@absent", "other", code=1)
        self.refused('no tag "absent"', "tag", "v", "--delete", "absent", code=1)
        self.refused('no tag "absent"', "ls", "v@absent", code=1)
        self.refused('no volume "w"', "ls", "w@stable", code=1)
        self.refused("is not a version", "ls", "v@")
        self.refused("not a valid time", "ls", "v@20270230T120000Z")
        self.refused("name of the tag is missing", "tag", "v@stable")
        self.refused("cannot be combined", "tag", "v", "stable", "--delete", "--force")
        self.refused("whole volume", "volume", "info", "v@stable")
        self.refused("read-only", "run", "-v", f"v@stable:{self.at}:rw", "true")
        for words in (["put", "v@stable", "-", "/x"], ["rm", "v@stable", "/config"], ["mkdir", "v@stable:/d"],
                      ["mv", "v@stable", "/config", "/c"], ["cp", "v@stable", "/config", "/c"]):
            result = self.node.cli(*words, check=None, input=b"x")
            self.assertNotEqual(result.returncode, 0)
            self.assertIn(b"versions are read-only", result.stderr, words)
        self.assertEqual(answer(self.node, "log", "v"), before)

    def test_the_reserved_name_cannot_be_reached(self):
        node = self.node
        self.refused("No such file", "ls", "v", f"/{RESERVED}/tags", code=1)
        self.refused("reserved", "mkdir", "v", f"/{RESERVED}")
        self.refused("reserved", "mv", "v", "/empty", f"/model/{RESERVED}")
        self.refused("reserved", "warm", "v", f"/{RESERVED}", code=1)
        with node.api() as api:
            view = api.view("v")
            links = {"in": f"{RESERVED}/tags/stable", "out": "../..", "up": "model/../.."}
            api.call("fs.put", view=view, entries=[{"path": k, "kind": "symlink", "target": v} for k, v in links.items()])
            api.commit(view)
            node.cli("tag", "v", "links")
            for volume, sub in (("v", RESERVED), ("v", "in"), ("v@links", "in"), ("v@links", "out"), ("v@links", "up")):
                with self.assertRaises(remora.ApiError, msg=(volume, sub)):
                    api.view(volume, sub=sub)
        self.refused("dangling", "cat", "v", "/in/config", code=1)
        self.refused("leads out", "cat", "v@links", "/out/tags/stable/config")
        for version in ("v", "v@links"):
            self.assertEqual(answer(node, "warm", version)["broken_links"], 3)

    def test_a_reload_follows_the_tag_and_survives_its_deletion(self):
        node = self.node
        with node.api() as api:
            view = api.view("v@stable", sub="latest", label="server")
            put(node, "/model/other", b"x")
            self.assertEqual([api.reload(view)[key] for key in ("changed", "more")], [[], False])
            node.cli("tag", "v", "stable", "--force")
            self.assertEqual(api.read(view, "weights"), data_of("one"))
            api.reload(view)
            node.cli("tag", "v", "stable", "--delete")
        node.kill()
        node.start().wait_cluster()
        with node.api() as api:
            with self.assertRaisesRegex(remora.ApiError, "NOTFOUND.*was deleted"):
                api.reload(view)
            self.assertEqual(api.read(view, "weights"), data_of("two"))
            listed = [one for one in api.call("view.list")["views"] if one["label"] == "server"]
            self.assertEqual([(one["at"], one["sub"]) for one in listed], [("stable", "model")])

    @remora.full("a tag of several commits")
    def test_a_tag_that_fails_after_its_first_commit_leaves_nothing_behind(self):
        """Large attributes make 3,000 files exceed one commit. The last path is too long for a tag."""
        node, attributes = self.node, {"user.a": bytes(12_000), "user.b": bytes(12_000)}
        too_long = "/".join(["z" * 202] * 20)
        with node.api() as api:
            view = api.view("v")
            for first in range(0, 3000, 100):
                entries = [{"path": f"f{i}", "kind": "file", "data": b"", "xattrs": attributes} for i in range(first, first + 100)]
                api.call("fs.put", view=view, entries=entries)
            api.write(view, too_long, b"x")
            api.commit(view)
        inodes = answer(node, "volume", "info", "v")["inodes"]
        self.refused("shorten that path", "tag", "v", "large", code=5)
        log = answer(node, "log", "v")["commits"]
        self.assertEqual([(commit["tag_action"], commit["tag"]) for commit in log[:2]], [("part", ""), ("part", "large")])
        self.assertEqual((tags(node), answer(node, "volume", "info", "v")["inodes"]), (["stable"], inodes))
        node.cli("rm", "v", too_long)
        node.cli("tag", "v", "large")
        self.assertEqual(answer(node, "du", "-s", "v@large"), answer(node, "du", "-s", "v"))

    @needs_fuse
    def test_a_mount_follows_its_tag_and_survives_a_restart(self):
        node = self.node
        with self.mounted("v@stable") as path:
            with self.assertRaises(OSError) as caught:
                os.mkdir(f"{path}/d")
            self.assertEqual(caught.exception.errno, errno.EROFS)
            with open(f"{path}/model/same", "rb") as same, open(f"{path}/model/weights", "rb") as old:
                same.read()
                node.cli("tag", "v", "stable", "--force")
                self.assertTrue(os.path.exists(f"{path}/config"))
                node.cli("reload", path)
                self.assertEqual(sorted(os.listdir(path)), ["empty", "latest", "linked", "model", "new"])
                self.assertEqual(old.read(), data_of("one"))
                with open(f"{path}/model/same", "rb") as again:
                    self.assertTrue(os.path.sameopenfile(same.fileno(), again.fileno()))
                    cached = subprocess.run(["fincore", "-nbo", "RES", again.name], capture_output=True, check=True)
                    self.assertGreaterEqual(int(cached.stdout), LARGE)
            put(node, "/new", b"third")
            for end in (node.kill, node.stop):
                end()
                node.start().wait_cluster()
                node.cli("wait", "--mount", path)
                with open(f"{path}/new", "rb") as file:
                    self.assertEqual(file.read(), b"second")

    @needs_fuse
    def test_run_and_the_mount_setting_take_a_tag_and_mounts_hide_the_reserved_name(self):
        node = self.node
        place = os.path.join(self.at, "place")
        os.mkdir(place)
        self.assertEqual(node.cli("run", "-v", f"v@stable:{place}", "cat", f"{place}/config").stdout, b"first")
        with self.mounted("v") as path:
            self.assertFalse(os.path.lexists(f"{path}/{RESERVED}"))
            for create in (os.mkdir, os.mknod, lambda to: os.rename(f"{path}/new", to), lambda to: os.link(f"{path}/new", to)):
                self.assertRaises(OSError, create, f"{path}/{RESERVED}")
        node.stop()
        node.arguments = ["--mount", f"remora://v@stable/model:{place}"]
        node.start().cli("wait", "--mount", place)
        with open(f"{place}/weights", "rb") as file:
            self.assertEqual(file.read(), data_of("one"))
        node.cli("umount", place)


class ManyNodes(unittest.TestCase):
    def test_of_concurrent_creations_one_succeeds_and_moves_never_mix_trees(self):
        with remora.Cluster(3) as cluster, concurrent.futures.ThreadPoolExecutor(3) as pool:
            cluster[1].cli("volume", "create", "v", "--shared-tags=off")
            for node in cluster.nodes:
                put(node, f"/{node.name}", data_of(node.name))
                node.cli("tag", "v", node.name)
            sources = [tree(node, f"v@{node.name}") for node in cluster.nodes]

            def race(name, *options):
                return list(pool.map(lambda node: node.cli("tag", f"v@{node.name}", name, *options, check=None).returncode,
                                     cluster.nodes))

            for number in range(remora.scale(5, 100)):
                codes = race(f"race{number}")
                self.assertEqual(codes.count(0), 1, codes)
                self.assertEqual(tree(cluster[1], f"v@race{number}"), sources[codes.index(0)])
                cluster[2].cli("tag", "v", "--delete", f"race{number}")
                self.assertEqual(race("moved", "--force"), [0, 0, 0])
                seen = [tree(node, "v@moved") for node in cluster.nodes]
                self.assertIn(seen[0], sources)
                self.assertEqual(seen, [seen[0]] * 3)
            for name in tags(cluster[1]):
                cluster[1].cli("tag", "v", "--delete", name)
            self.assertEqual(answer(cluster[1], "volume", "info", "v")["inodes"], 3, "the trees of losers were left behind")

    def test_pins_keep_the_data_of_their_versions_on_a_cache(self):
        cluster = remora.Cluster(1)
        voter, cache = cluster[1], cluster.add("cache")

        def local(version):
            return answer(cache, "stat", version, "/model/weights")["complete"]

        with cluster:
            fill(voter)
            first = "v@" + answer(voter, "log", "v")["commits"][0]["commit"][:8]
            voter.cli("tag", "v", "stable")
            change(voter)
            self.assertEqual(answer(cache, "warm", "v", "--wait")["fetched"], 2 * LARGE)
            self.assertFalse(local("v@stable"))
            cache.cli("pin", "v@stable", "/latest", "--wait")
            cache.cli("evict", "v")
            self.assertEqual((local("v@stable"), local("v")), (True, False))
            voter.cli("tag", "v", "stable", "--force")
            remora.wait_for("the pin has followed the tag", lambda: local("v"))
            remora.wait_for("the old data is evictable", lambda: cache.cli("evict", "v") and not local(first))
            cache.cli("pin", first, "/model", "--wait")
            cache.stop()
            cache.start().wait_cluster()
            self.assertEqual([(pin["at"], pin["path"], pin["present"]) for pin in answer(cache, "pin")["pins"]],
                             [(first[2:], "model", 2 * LARGE), ("stable", "latest", 2 * LARGE)])
            self.assertIn(b"v@stable:/latest", cache.cli("pin").stdout)
            remora.wait_for("the cache has found the voter again", lambda: cache.cli("evict", "v", check=None).returncode == 0)
            self.assertTrue(local(first))
            cache.cli("unpin", first)
            cache.cli("evict", "v")
            self.assertEqual((local(first), local("v@stable")), (False, True))
            self.assertEqual(answer(cache, "warm", first, "--wait")["fetched"], LARGE)

    def test_a_tag_outlives_the_history_the_log_and_all_voters(self):
        cluster = remora.Cluster(3, arguments=["--history", "0"])
        old = cluster.nodes[:]
        new, cache = cluster.add("new", "--vote", "--history", "0"), cluster.add("cache")
        with cluster:
            fill(old[0])
            old[0].cli("volume", "voters", "v", "--set", "n1,n2,n3")
            put(old[0], "/untagged", data_of("untagged"))
            old[0].cli("rm", "v", "/untagged")
            with remora.Threads(*[remora.Writer(node) for node in old]):
                remora.wait_for("the writers have begun", lambda: len(tree(old[0], "v")) > 10)
                old[1].cli("tag", "v", "stable")
            tagged = tree(old[1], "v@stable")
            change(old[2])
            if remora.LONG:  # Versions expire a minute after they were replaced, even with --history 0.
                remora.wait_for("the history has expired", lambda: all(
                    answer(node, "volume", "info", "v")["history_size"] == 0 and answer(node, "log", "v")["cut"] for node in old), 600)
            old[0].cli("volume", "gc", "--history", "v")
            for node in old:
                self.assertEqual(tree(node, "v@stable"), tagged)
            old[0].cli("volume", "voters", "v", "--set", "new")
            # The old voters are also the control log, so the others must hear of the change before these are killed.
            remora.wait_for("all nodes know the new voter", lambda: all(
                answer(node, "volume", "voters", "v")["voters"] == ["new"] for node in (new, cache)))
            for node in old:
                node.cli("volume", "gc")
                node.kill()
            for node in (new, cache):
                self.assertEqual(tree(node, "v@stable"), tagged)

    def test_the_walk_of_a_large_tree_reports_progress(self):
        """The client would otherwise time out while the node compares millions of names."""
        cluster = self.enterContext(remora.Cluster(1))
        cache = cluster.add("cache").start()
        cache.wait_cluster()
        cache.cli("volume", "create", "v", "--shared-tags=off")

        api = self.enterContext(cache.api())
        view = api.view("v")
        for directory in range(10):
            entries = [{"path": f"{directory}/{i}", "kind": "file", "data": b""} for i in range(1000)]
            api.call("fs.put", view=view, parents=True, entries=entries)
        api.commit(view)

        # A call reports no steps in its first 0.1 s, so this one first waits for the voter.
        cluster[1].pause()
        api.send("tag.create", name="v", tag="all")
        api.call("node.info")
        time.sleep(0.2)
        cluster[1].resume()

        # After the walk, the node reports the number of all files.
        _, method, (_, progress) = next(msgpack.Unpacker(api.socket.makefile("rb", buffering=0)))
        self.assertEqual(method, "progress")
        self.assertLess(progress["steps"], 10_000)

    @remora.full("a million files")
    def test_a_tree_larger_than_one_commit_is_tagged_and_deleted(self):
        n = 1_000_000
        with remora.Alone() as node, node.api() as api:
            node.cli("volume", "create", "v", "--shared-tags=off")
            view = api.view("v")
            for first in range(0, n, 1000):
                entries = [{"path": f"d{first}/file{i}", "kind": "file", "data": b"%d" % i} for i in range(first, first + 1000)]
                api.call("fs.put", view=view, parents=True, entries=entries)
            api.commit(view)
            inodes = answer(node, "volume", "info", "v")["inodes"]
            self.assertEqual(answer(node, "tag", "v", "all")["files"], n)
            self.assertEqual([commit["tag_action"] for commit in answer(node, "log", "v")["commits"][:2]], ["create", "part"])
            self.assertEqual(answer(node, "du", "-s", "v@all"), answer(node, "du", "-s", "v"))
            node.cli("tag", "v", "--delete", "all")
            self.assertEqual(answer(node, "volume", "info", "v")["inodes"], inodes)


if __name__ == "__main__":
    unittest.main()
