"""`diff`, `restore VOL@X`, `volume clone` and `cp` between volumes."""
import json
import os
import re
import shlex
import unittest

import metrics
import remora
from committing import MIB, catch_up, fill, write
from queries import info
from remora import ApiError, Cluster, full, scale, wait_for

LARGE, SMALL = os.urandom(3 * MIB), os.urandom(1000)


def create(node, volume, files):
    node.cli("volume", "create", volume)
    write(node, volume, files)


def diff(node, *arguments):
    return node.cli("diff", *arguments).stdout.decode().splitlines()


def commits(node, volume):
    return len(json.loads(node.cli("log", volume, "--json").stdout)["commits"])


def names(node):
    with node.api() as api:
        return [volume["name"] for volume in api.call("volume.list")["volumes"]]


class OneNode(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(remora.Alone())

    def refused(self, code, text, *arguments):
        self.assertIn(text, self.node.cli(*arguments, check=code).stderr.decode())

    def test_diff_names_each_change_and_restore_undoes_all_in_one_commit(self):
        node = self.node
        create(node, "v", {"same": b"1", "changed": b"1", "mode": b"1", "gone/file": SMALL, "kind": b"1"})
        node.cli("tag", "v", "old")
        write(node, "v", {"changed": b"2", "gone": None, "kind": None, "kind/file": b"1", "new\x1b": b"1"})
        with node.api() as api:
            view = api.view("v")
            api.call("fs.set", view=view, path="mode", mode=0o600)
            api.commit(view)
        self.assertEqual(diff(node, "v@old", "v"), ["M changed", "D gone/", "D gone/file", "M kind/", "A kind/file", "U mode", "A new\x1b"])
        self.assertEqual(diff(node, "v", "v@old", "gone"), ["A gone/", "A gone/file"])
        (change,) = json.loads(node.cli("diff", "v@old", "v", "/gone/file", "--json").stdout)["changes"]
        self.assertEqual((change["path"], change["change"], change["before"]["size"], change["after"]), ("gone/file", "removed", 1000, None))

        node.cli("restore", "v@old", "gone/file")
        node.cli("restore", "v@old:/new\x1b")
        self.assertEqual(diff(node, "v@old", "v"), ["M changed", "M kind/", "A kind/file", "U mode"])
        before = commits(node, "v")
        node.cli("restore", "v@old", "-m", "roll back")
        newest, previous = json.loads(node.cli("log", "v", "--json").stdout)["commits"][:2]
        self.assertEqual(newest["message"], "roll back")
        self.assertEqual(diff(node, f"v@{newest['commit']}", f"v@{previous['commit'][:8]}", "kind"), ["M kind/", "A kind/file"])
        self.assertEqual(json.loads(node.cli("diff", "v@old", "v", "--json").stdout), {"changes": []})
        self.assertIsNone(json.loads(node.cli("restore", "v@old", "--json").stdout)["commit"])
        self.assertEqual(commits(node, "v"), before + 1)
        self.assertEqual(node.cli("cat", "v", "gone/file").stdout, SMALL)
        self.assertEqual(node.cli("log", "v", "--lost", "--json").stdout.count(b'"path"'), 0)

    def test_restoring_a_path_that_the_version_lacks_reports_the_deletion_and_how_to_undo_it(self):
        node = self.node
        create(node, "lacks", {"kind": b"1"})
        node.cli("tag", "lacks", "old")
        write(node, "lacks", {"a file": SMALL, "tree/sub/file": b"1", "kind": None, "kind/file": b"1"})
        node.cli("tag", "lacks", "new")
        for path in "/a file", "/tree", "/kind/file":
            said = node.cli("restore", "lacks@old", path).stderr.decode()
            self.assertIn(f"warning: {path} does not exist in lacks@old", said)
            self.assertIn("deleted: ", said)
            self.assertNotIn("restored", said)
            node.cli("stat", "lacks", path, check=1)
            node.cli(*shlex.split(re.search("`remora (.*)`", said)[1]))
            self.assertEqual(diff(node, "lacks@new", "lacks"), [])
        self.assertNotIn(b"delete", node.cli("restore", "lacks@old", "neither", check=1).stderr)
        self.assertRegex(node.cli("restore", "lacks@old", "kind").stderr, b"^restored: ")

    def test_cp_copies_contents_and_mirrors(self):
        node = self.node
        create(node, "runs", {"one/a": b"1", "two/b": b"2"})
        node.cli("volume", "create", "release")
        for volume in ("runs", "release"):
            for arguments, expected in ((["runs:/one/."], "a"), (["runs:/two/."], "ab"), (["--delete", "runs:/two"], "b")):
                before = commits(node, volume)
                node.cli("cp", "-r", *arguments, f"{volume}:/model")
                self.assertEqual(node.cli("ls", "-R", volume, "model").stdout.decode().split(), [f"model/{name}" for name in expected])
                self.assertEqual(commits(node, volume), before + 1)
        node.cli("tag", "runs", "t")
        self.refused(1, "No such file", "cp", "-r", "--delete", "runs:/missing", "release:/model")
        self.refused(1, "Not a directory", "cp", "-r", "runs:/one/a/.", "release:/model")
        self.refused(2, "several were given", "cp", "-r", "--delete", "runs:/one", "runs:/two", "release:/model")
        self.refused(1, "versions are read-only", "cp", "-r", "release:/model", "runs@t:/x")

    def test_a_diff_has_pages(self):
        node = self.node
        node.cli("volume", "create", "empty")
        node.cli("volume", "create", "many")
        fill(node, "many", 2500)
        lines = diff(node, "empty", "many")
        self.assertEqual((len(lines), len(set(lines))), (2525, 2525))
        self.assertEqual([change["path"] for change in json.loads(node.cli("diff", "empty", "many", "--json").stdout)["changes"]],
                         [line[2:].rstrip("/") for line in lines])

    def test_a_clone_has_the_files_and_links_but_no_tags_and_outlives_its_source(self):
        node = self.node
        create(node, "source", {"a/small": SMALL, "large": LARGE})
        with node.api() as api:
            view = api.view("source")
            api.call("fs.link", view=view, **{"from": "a/small", "to": "link"})
            api.commit(view)
        node.cli("tag", "source", "t")
        write(node, "source", {"later": b"1"})
        node.cli("volume", "clone", "source", "whole")
        node.cli("volume", "clone", "source@t", "tagged")
        self.assertEqual(diff(node, "source", "whole") + diff(node, "source@t", "tagged"), [])
        self.assertEqual(info(node, "whole")["files"], 3)
        node.cli("ls", "whole@t", check=1)
        node.cli("volume", "delete", "-y", "source")
        node.cli("volume", "gc")
        node.stop()
        node.start().wait_cluster()
        self.assertEqual(node.cli("cat", "tagged", "large", "link").stdout, LARGE + SMALL)
        with node.api() as api:
            self.assertEqual(api.call("fs.stat", view=api.view("tagged"), path="link")["links"], 2)

    def test_cp_merges_like_the_local_command(self):
        node = self.node
        create(node, "from", {"d/a": b"new", "d/e/b": SMALL, "f": b"f"})
        create(node, "to", {"d/a": b"old", "d/kept": b"kept"})
        node.cli("cp", "-r", "from:d", "from:f", "to:/")
        node.cli("cp", "remora://from/f", "remora://to/renamed")
        node.cli("tag", "to", "t")
        node.cli("cp", "-r", "to@t:/", "to:backup")
        self.assertEqual(node.cli("cat", "to", "d/a", "d/kept", "d/e/b", "f", "renamed", "backup/d/a").stdout, b"newkept" + SMALL + b"ffnew")
        with node.api() as api:  # The missing parents have a common ancestor.
            api.call("view.copy", view=api.view("to"), source=api.view("from"), paths=[["f", "new/a/x"], ["f", "new/b/y"]])
        self.assertEqual(node.cli("cat", "to", "new/a/x", "new/b/y").stdout, b"ff")

    def test_merged_directories_do_not_overwrite_each_other(self):
        node = self.node
        files = {"a/d/e/f": b"1", "b/d/e/f": b"2", "same/d/e/f": b"1", "same/d/g": b"3", "out/d/e/f": b"2"}
        create(node, "merge", files)
        create(node, "other", files)
        before = commits(node, "merge"), commits(node, "other")
        for sources in ("a/d", "b/d"), ("b/d/", "a/d"), ("a/.", "b/d"), ("a/.", "b/."):
            for target in "merge:out", "other:out":
                self.refused(2, "same path out/d/e/f", "cp", "-r", *(f"merge:{source}" for source in sources), target)
        self.assertEqual((commits(node, "merge"), commits(node, "other")), before)
        node.cli("cp", "-r", "merge", "a/d", "same/d", "out")
        self.assertEqual(node.cli("cat", "merge", "out/d/e/f", "out/d/g").stdout, b"13")

    def test_bad_input_changes_nothing(self):
        node = self.node
        create(node, "a", {"d/f": b"1", "e/f": b"2", "x": b"3"})
        create(node, "b", {"x/y": b"1", "d": b"2"})
        node.cli("tag", "a", "t")
        before = (commits(node, "a"), commits(node, "b"), names(node))
        self.refused(1, "nothing", "diff", "a", "a@t", "nothing")
        self.refused(1, "unknown", "diff", "a@unknown", "a")
        self.refused(1, "unknown", "restore", "a@unknown")
        self.refused(1, "nothing", "restore", "a@t", "nothing")
        self.refused(2, "one PATH", "restore", "a@t", "d", "e")
        self.refused(2, "--at", "restore", "a@t", "--at", "0" * 32)
        self.refused(2, "usage", "restore", "a")
        self.refused(2, "already exists", "volume", "clone", "a", "b")
        self.refused(2, "is not a valid volume name", "volume", "clone", "a", "c@t")
        self.refused(1, "nowhere", "volume", "clone", "nowhere", "c")
        self.refused(2, "missing", "cp", "a:x", "b:")
        self.refused(1, "-r", "cp", "a:d", "b:new")
        self.refused(1, "No such file", "cp", "a:nothing", "b:new")
        self.refused(1, "/x: a file cannot replace", "cp", "a:x", "b:/")
        self.refused(1, "/d: a directory is needed", "cp", "-r", "a:e", "a:d", "b:/")
        self.refused(2, "same path", "cp", "a:d/f", "a:e/f", "b:/")
        self.assertIn(b"read-only", node.cli("cp", "b:d", "a@t:new", check=None).stderr)
        with node.api() as api:
            source, target = api.view("a"), api.view("b")
            for paths in (None, [["x"]], [["x", ".."]], [[1, 2]], [["x", "x"]] * 1001):
                self.assertRaisesRegex(ApiError, "INVALID", api.call, "view.copy", view=target, source=source, paths=paths)
            api.write(target, "dirty", b"1")
            self.assertRaisesRegex(ApiError, "BUSY", api.call, "view.copy", view=target, source=source, paths=[["x", "new"]])
        with node.api() as api:  # The source belongs to another connection.
            self.assertRaisesRegex(ApiError, "NOTFOUND", api.call, "fs.diff", view=api.view("b"), source=source)
        self.assertEqual((commits(node, "a"), commits(node, "b"), names(node)), before)


class Limits(remora.AloneTest):
    @remora.full("a tree beyond one commit")
    def test_a_tree_beyond_one_commit_is_refused_before_anything_is_published(self):
        """Long paths reach the limit with few files. Two commits of nine copies each build the tree."""
        node = self.node
        create(node, "v", {"only": b"1"})
        node.cli("tag", "v", "small")
        fill(node, "v", *scale((1000, "/".join(["x" * 250] * 15)), (21000, "x" * 150)))
        with node.api() as api:
            source = api.view("v")
            copies = [["", f"copy{i}"] for i in range(18)]
            self.assertRaisesRegex(ApiError, "TOOBIG", api.call, "view.copy", view=api.view("v"), source=source, paths=copies)
            for half in copies[:9], copies[9:]:
                api.call("view.copy", view=api.view("v"), source=source, paths=half)
        before = commits(node, "v")
        for command in (("volume", "clone", "v", "clone"), ("restore", "v@small")):
            self.assertIn(b"limit of one commit", node.cli(*command, check=5).stderr)
        self.assertEqual(commits(node, "v"), before)
        with node.api() as api:
            self.assertEqual(len(api.call("volume.list", deleted=True)["volumes"]), 1)

    @full("400,000 files")
    def test_400_000_files_with_short_names_are_one_commit(self):
        node = self.node
        create(node, "v", {"only": b"1"})
        node.cli("tag", "v", "small")
        fill(node, "v", 400000)
        node.cli("volume", "clone", "v", "clone", "--timeout", "600")
        catch_up(node, "clone")
        self.assertEqual((commits(node, "clone"), diff(node, "v", "clone")), (1, []))
        before = commits(node, "v")
        node.cli("restore", "v@small", "--timeout", "600")
        catch_up(node, "v")
        self.assertEqual((commits(node, "v"), diff(node, "v@small", "v")), (before + 1, []))


class SeveralNodes(unittest.TestCase):
    """n1 is the only voter of "source". `free` may read every volume, and `scoped` only "relayed"."""

    @classmethod
    def add(cls, name, *arguments, scope=()):
        key = os.path.join(cls.cluster.directory, name + ".key")
        remora.run("keygen", key, "--from", cls.cluster.key, "--role", "voter", *(f"--volume={volume}" for volume in scope), check=True)
        port = remora.free_ports(1)[0]
        node = cls.cluster.add(name, "--metrics", f"127.0.0.1:{port}", *arguments, key=key).start()
        node.metrics_port = port
        node.wait_cluster()
        return node

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.files = {"d/large": LARGE, **{f"d/small{i}": SMALL + bytes([i]) for i in range(100)}}
        cls.size = sum(map(len, cls.files.values()))
        for volume in ("source", "direct", "relayed"):
            cls.cluster[1].cli("volume", "create", volume, "--voters", "1")
        write(cls.cluster[1], "source", {"d/first": b"1"})
        write(cls.cluster[1], "source", cls.files)
        cls.free = cls.add("free", "--vote")
        cls.scoped = cls.add("scoped", "--vote", scope=["relayed"])

    def received(self, node):
        return metrics.parse(metrics.get(node.metrics_port)[1])["remora_contents_received_bytes_total"]

    def copy_to(self, volume, voter):
        """Copies twice through a new cache. Returns the bytes that the cache received."""
        self.cluster[1].cli("volume", "voters", volume, "--set", voter.name)
        caller = self.add("caller-" + volume)
        caller.cli("cp", "-r", "source:d", f"{volume}:/")
        counts = (self.received(voter), self.received(caller))
        self.assertGreaterEqual(counts[0], self.size)
        for path, data in list(self.files.items())[:2]:
            self.assertEqual(voter.cli("cat", volume, path).stdout, data)
        caller.cli("evict", "source")
        caller.cli("cp", "-r", "source:d", f"{volume}:again")
        self.assertEqual((self.received(voter), self.received(caller)), counts)
        return counts[1]

    def test_voters_fetch_from_the_sources_voters(self):
        self.assertEqual(self.copy_to("direct", self.free), 0)

    def test_the_caller_relays_to_voters_that_may_not_read_the_source(self):
        self.assertGreaterEqual(self.copy_to("relayed", self.scoped), len(LARGE))
        for command in (("cp", "-r", "source:d", "relayed:stolen"), ("diff", "source", "relayed"), ("diff", "--local", "source", "relayed"),
                        ("volume", "clone", "source", "other"), ("volume", "clone", "relayed", "other")):
            self.scoped.cli(*command, check=7)

    def test_a_clone_gets_the_voters_of_its_source(self):
        caller = self.add("cloner")
        for i in range(4):
            caller.cli("volume", "clone", "source", f"clone{i}")
            self.assertEqual(info(caller, f"clone{i}")["voters"], ["n1"])
        self.assertEqual(self.received(caller), 0)


class Failures(unittest.TestCase):
    def test_a_clone_that_fails_or_loses_its_client_leaves_no_volume(self):
        """The only node with the data is gone."""
        with Cluster(3) as cluster:
            cluster[1].cli("volume", "create", "source", "--voters", "1")
            (voter,) = [node for node in cluster.nodes if node.name in info(cluster[1], "source")["voters"]]
            caller = next(node for node in cluster.nodes if node is not voter)
            write(voter, "source", {"large": LARGE})
            with caller.api() as api:
                source = api.view("source")
                voter.kill()
                wait_for("the control log has no leader", lambda: api.call("volume.create", name="probe", if_missing=True))
                wait_for("the clone was not deleted", lambda: self.fails(api, source))
                self.assertNotIn("clone", names(caller))
                api.send("volume.clone", source=source, name="clone", timeout_ms=4000)
                wait_for("the second clone does not start", lambda: "clone" in names(caller))
            wait_for("the second clone stays", lambda: "clone" not in names(caller))

    def fails(self, api, source):
        with self.assertRaises(ApiError) as caught:
            api.call("volume.clone", source=source, name="clone", timeout_ms=1000)
        return '"clone" was deleted' in caught.exception.message


if __name__ == "__main__":
    unittest.main()
