"""VOL@COMMIT and VOL@TIME, commit messages, and `remora show`."""
# Labels: slow-disk
import datetime
import errno
import json
import os
import unittest

import remora
from mounting import FUSE

# The program of a release without features, such as commit 72f448f0.


def put(node, path, data, *options):
    return json.loads(node.cli("put", "v", "-", path, "-f", "--json", *options, input=data).stdout)["commit"]


def show(node, *words):
    return json.loads(node.cli("show", *words, "--json").stdout)


def changes(node, commit):
    return {one["path"]: "removed" if one["deleted"] else "changed" if one["replaced"] else "added" for one in show(node, "v", commit)["changes"]}


def messages(node):
    return [commit["message"] for commit in json.loads(node.cli("log", "v", "--json").stdout)["commits"]]


def as_version(time_ms):
    return datetime.datetime.fromtimestamp(time_ms // 1000, datetime.timezone.utc).strftime("v@%Y%m%dT%H%M%S") + f".{time_ms % 1000:03}Z"


def commit_many_times(node, n):
    """So many commits that a new node takes an image instead of the log."""
    with node.api() as api:
        view = api.view("v")
        for i in range(n):
            api.write(view, "counter", b"%d" % i)
            api.commit(view)


class Alone(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "v")

    def test_every_command_that_commits_records_its_message(self):
        node = self.node
        put(node, "a", b"1", "-m", "put")
        node.cli("mkdir", "v", "d", "-m", "mkdir")
        node.cli("cp", "v", "a", "b", "-m", "cp")
        node.cli("mv", "v", "b", "c", "--message", "mv")
        node.cli("rm", "v", "c", "-m", "rm")
        node.cli("restore", "v", "c", "-m", "restore")
        with node.api() as api:
            view = api.view("v", label="work")
            for words in (("-m", "commit"), ("-m", "group", "--group", "g", "--size", "1", "--rank", "0"), ()):
                api.write(view, "e", " ".join(words).encode())
                node.cli("commit", "v", "--label", "work", *words)
        self.assertEqual(messages(node), ["", "group", "commit", "restore", "rm", "mv", "cp", "mkdir", "put"])
        self.assertIn(b"message was not recorded", node.cli("commit", "v", "--label", "work", "-m", "late").stderr)

    def test_restore_describes_itself_and_enables_no_feature(self):
        node, odd = self.node, os.fsdecode(b"odd\xff")
        first = put(node, "a", b"1")
        put(node, odd, b"1")
        node.cli("rm", "v", "a", odd)
        node.cli("restore", "v", odd)
        node.cli("rm", "v", odd)
        node.cli("restore", "v", "a", odd)
        node.cli("restore", f"v@{first}")
        self.assertEqual(messages(node)[:4], [f"restore / from @{first}", "restore /a and 1 more", "", "restore /odd"])
        self.assertEqual(json.loads(node.cli("volume", "info", "v", "--json").stdout)["features"], ["versions", "shared-tags"])

    def test_a_message_stays_text_and_a_bad_one_changes_nothing(self):
        message = "größer \x1b[2J\n\nsecond\rline"
        commit = put(self.node, "a", b"1", "-m", message)
        self.assertEqual(show(self.node, "v", commit)["message"], message)
        self.assertRegex(self.node.cli("log", "v").stdout.decode(), rf"  {commit}  \S+ +größer \?\[2J\n\Z")
        self.assertIn("\n    größer ?[2J\n    \n    second?line\n\nadded    a\n", self.node.cli("show", f"v@{commit[:6]}").stdout.decode())
        for bad in ("x" * 1025, os.fsdecode(b"\xff")):
            self.assertIn(b"at most 1024 bytes", self.node.cli("rm", "v", "a", "-m", bad, check=2).stderr)
        with self.node.api() as api:
            view = api.view("v")
            api.write(view, "b", b"2")
            for bad in ("x" * 1025, "a\0b", 7):
                with self.assertRaises(remora.ApiError) as caught:
                    api.commit(view, message=bad)
                self.assertEqual(caught.exception.symbol, "INVALID")
            api.commit(view, message="x" * 1024)
        self.assertEqual(messages(self.node), ["x" * 1024, message])

    def test_show_lists_added_changed_and_removed_paths_in_pages(self):
        names = [f"many/{'n' * 100}{i}" for i in range(1500)]
        with self.node.api() as api:
            view = api.view("v")
            api.call("fs.mkdir", view=view, path="many")
            api.call("fs.put", view=view, entries=[{"path": name, "kind": "file", "data": b""} for name in names[:750]])
            api.call("fs.put", view=view, entries=[{"path": name, "kind": "file", "data": b""} for name in names[750:]])
            api.write(view, "a", b"1")
            api.call("fs.link", view=view, **{"from": "a", "to": "b"})
            first = api.commit(view)["commit"]
            api.call("fs.write", view=view, path="a", offset=0, data=b"2")
            api.call("fs.remove", view=view, path=names[0])
            api.write(view, "c", b"3")
            second = api.commit(view)["commit"]
            self.assertIsNotNone(api.call("volume.show", name=f"v@{first}")["next"])
        self.assertEqual(changes(self.node, first), dict.fromkeys([*names, "many", "a", "b"], "added"))
        self.assertEqual(changes(self.node, second[:8]), {"a": "changed", "b": "changed", "c": "added", names[0]: "removed"})

    def test_a_time_includes_the_commits_stamped_up_to_it(self):
        first = show(self.node, "v", put(self.node, "a", b"1"))
        remora.wait_for("a commit in a later millisecond", lambda: show(self.node, "v", put(self.node, "a", b"2"))["stamp_ms"] > first["stamp_ms"])
        self.assertEqual(self.node.cli("cat", as_version(first["stamp_ms"]), "a").stdout, b"1")
        self.assertEqual(show(self.node, as_version(first["stamp_ms"])), first)
        self.assertEqual(self.node.cli("ls", as_version(first["stamp_ms"] - 1)).stdout, b"")

    def test_show_prints_the_zone_and_a_time_that_contains_the_commit(self):
        commit = put(self.node, "a", b"1")
        text = self.node.cli("show", "v", commit).stdout.decode()
        self.assertRegex(text, r"\ntime    \S+ \S+ [+-]\d{4}\n")
        self.assertIn(f"\nstamp   {as_version(show(self.node, 'v', commit)['stamp_ms'])}\n", text)

    def test_unpin_accepts_any_abbreviation_of_the_commit(self):
        commit = put(self.node, "a", b"1")
        for pinned, given in ((commit[:6], commit), (commit, commit[:6])):
            self.node.cli("pin", f"v@{pinned}")
            self.node.cli("unpin", f"v@{commit[:-1]}{'1' if commit[-1] == '0' else '0'}", check=1)
            self.node.cli("unpin", f"v@{given}")
            self.assertEqual(json.loads(self.node.cli("pin", "--json").stdout)["pins"], [])

    def test_versions_that_do_not_exist_are_refused(self):
        commit = put(self.node, "a", b"1")
        for command in ("ls", "show"):
            for version, code, words in ((f"v@{int(commit, 16) ^ 1:032x}", 1, b"is not a commit of this volume"),
                                         ("v@29990101T000000Z", 2, b"in the future"), ("v@20010101T000000Z", 2, b"before the volume was created")):
                self.assertIn(words, self.node.cli(command, version, check=code).stderr)
        for words in (("v",), (f"v@{commit}", commit), ("v", "production")):
            self.assertIn(b"remora log", self.node.cli("show", *words, check=2).stderr)
        self.assertIn(b"read-only", self.node.cli("rm", f"v@{commit}", "a", check=1).stderr)


class Caches(unittest.TestCase):
    def test_a_node_without_history_serves_an_old_commit(self):
        old = os.urandom(300_000)
        with remora.Cluster(1) as cluster:
            voter, at = cluster[1], os.path.join(cluster.directory, "at")
            voter.cli("volume", "create", "v")
            commit = put(voter, "models/1/weights", old, "-m", "the first model")
            voter.cli("rm", "v", "-r", "models")
            put(voter, "models/2/weights", b"new")
            commit_many_times(voter, 200)
            cache, version = cluster.add("cache").start(), f"v@{commit[:8]}"
            cache.wait_cluster()
            self.assertEqual(cache.cli("cat", version, "models/1/weights").stdout, old)
            self.assertIn(b"older than the history on this node", cache.cli("ls", version, "--local", check=1).stderr)
            self.assertEqual(show(cache, version), show(voter, version))
            self.assertEqual(show(cache, version)["uid"], os.geteuid())
            cache.cli("checkout", f"{version}:models", at)
            self.assertEqual(os.listdir(at), ["1"])
            self.assertRegex(cache.cli("diff", version, "v").stdout.decode(), "(?s)counter.*models/1/weights.*models/2/weights")
            self.check_pin_and_tag(cache, voter, version, old)
            if FUSE:
                self.check_mount(cache, voter, f"{version}:models/1", f"{at}-mounted", old)

    def check_pin_and_tag(self, cache, voter, version, old):
        def evicted():
            return json.loads(cache.cli("volume", "gc", "--json").stdout)["bytes"]
        cache.cli("pin", version, "models/1", "--wait")
        self.assertLess(evicted(), len(old))
        cache.cli("unpin", version)
        remora.wait_for("the old file is evicted", lambda: evicted() >= len(old))
        cache.cli("tag", version, "first")
        self.assertEqual(voter.cli("cat", "v@first", "models/1/weights").stdout, old)
        self.assertIn("added    tag first\n", voter.cli("show", "v", json.loads(voter.cli("log", "v", "-n1", "--json").stdout)["commits"][0]["commit"]).stdout.decode())

    def check_mount(self, cache, voter, version, at, old):
        cache.cli("mount", version, at)
        put(voter, "models/1/weights", b"again")
        with cache.api() as api:
            views = [view["view"] for view in api.call("view.list", volume="v")["views"] if view["label"]]
        cache.kill()
        cache.start().wait_cluster()
        cache.cli("mount", version, at)
        with cache.api() as api:
            self.assertEqual([view["view"] for view in api.call("view.list", volume="v")["views"] if view["label"]], views)
        self.assertEqual(cache.cli("reload", at).stdout, b"")
        with open(f"{at}/weights", "rb") as file:
            self.assertEqual(file.read(), old)
        with self.assertRaises(OSError) as caught:
            os.unlink(f"{at}/weights")
        self.assertEqual(caught.exception.errno, errno.EROFS)
        cache.cli("umount", at)

    def test_a_version_whose_data_the_voters_have_freed_is_refused(self):
        """The cache still has the records of the version, and has not heard that its data is gone."""
        commands = [("tag", "{}", "late"), ("volume", "clone", "{}", "copy"), ("pin", "{}")] + [("mount", "{}", "{at}")] * FUSE
        with remora.Cluster(1) as cluster:
            voter, cache = cluster[1], cluster.add("cache").start()
            voter.cli("volume", "create", "v")
            cache.wait_cluster()
            for command in commands:
                version = "v@" + put(voter, "f", os.urandom(300_000))
                put(voter, "f", b"new")
                cache.cli("ls", "v")
                remora.wait_for("the data is freed", lambda: b"KiB" in voter.cli("volume", "gc", "--history", "v").stdout)
                words = [word.format(version, at=os.path.join(cluster.directory, "at")) for word in command]
                self.assertIn(b"older than the history", cache.cli(*words, check=1).stderr)


if __name__ == "__main__":
    unittest.main()
