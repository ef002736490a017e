"""Every verb with --json prints one object whose keys docs/reference/cli.md tells, and numbers are numbers."""
# Labels: slice
import json
import os
import tempfile
import unittest

import overview
import remora

DOCS = os.path.join(os.path.dirname(__file__), "..", "..", "docs/reference/cli.md")
VOLUME = {"name", "id", "version", "created_ms", "creator", "voters", "voters_wanted", "epoch", "phase", "next_voters", "deleted", "deleted_ms",
          "features", "history_ms", "free_history", "quota", "require_encryption", "shared_tags", "audit", "bucket", "origin"}
COMMIT = {"token", "commit", "paths", "bytes", "saved_bytes", "whole_files", "whole_reason", "lost", "unseen"}
COUNT = {"files", "directories", "bytes"}


class Json(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.alone = remora.Alone()
        cls.node = cls.alone.__enter__()
        cls.scratch = tempfile.TemporaryDirectory(prefix="remora-test-")
        cls.at = cls.scratch.name

    @classmethod
    def tearDownClass(cls):
        cls.scratch.cleanup()
        cls.alone.__exit__()

    def json(self, *arguments, **options):
        result = self.node.cli(*arguments, "--json", **options)
        self.assertEqual(result.stdout.count(b"\n"), 1, result.stdout)
        self.assertEqual(result.stderr, b"")
        return json.loads(result.stdout)

    def expect(self, keys, *arguments, **options):
        value = self.json(*arguments, **options)
        self.assertEqual(set(value), set(keys), arguments)
        return value

    def test_every_verb_prints_what_the_documentation_says(self):
        local = os.path.join(self.at, "local")
        os.makedirs(os.path.join(local, "sub"))
        with open(os.path.join(local, "a"), "wb") as f:
            f.write(b"x" * 1000)
        os.link(os.path.join(local, "a"), os.path.join(local, "sub", "b"))
        os.symlink("a", os.path.join(local, "link"))
        self.expect(["version"], "version")
        self.expect(["file", "kind", "id"], "keygen", os.path.join(self.at, "key"))
        self.assertIsInstance(self.expect(["store", "name", "version", "cluster", "waiting", "endpoint", "data", "data_device", "data_inode", "mount_namespace", "mounting", "key_file", "revoked", "exclusion", "pid", "generation",
                                           "grace_period", "features"], "wait")["pid"], int)
        self.expect(VOLUME, "volume", "create", "v")
        self.expect(VOLUME, "volume", "create", "v", "--if-missing")
        self.expect(["volumes", "more"], "volume", "list")
        put = self.expect(COMMIT | COUNT | {"excluded"}, "put", "v", local, "/d")
        self.assertEqual((put["files"], put["directories"], put["bytes"], put["paths"], put["lost"]), (2, 2, 1000, 6, []))
        info = self.expect(VOLUME | {"size", "files", "directories", "inodes", "quota_used", "history_size", "retention", "log_size", "log_commits", "last_commit_ms", "state_hash", "lean", "kept", "damage", "voters_damage", "warnings", "bucket_status", "listing"}, "volume", "info", "v")
        self.assertEqual((info["files"], info["inodes"], info["size"]), (2, 4, 1000))
        got = self.expect({"path", "local", "excluded", "left_out"} | COUNT, "get", "v", "d", os.path.join(self.at, "got"))
        self.assertEqual((got["path"], got["files"], got["directories"], got["bytes"]), ("d", 2, 2, 1000))
        out = self.expect({"dir", "generation", "left_out"} | COUNT, "checkout", "v", os.path.join(self.at, "out"))
        self.assertEqual((out["generation"], out["files"], out["directories"], out["bytes"]), (1, 2, 2, 1000))
        du = self.expect(["directories"], "du", "v")["directories"]
        self.assertEqual(du[-1], {"path": "", "bytes": 1000, "files": 2})
        self.expect(["entries"], "ls", "v", "-r")
        entry = self.json("stat", "v", "d/a")
        self.assertEqual((entry["size"], entry["links"], entry["kind"]), (1000, 2, "file"))
        self.expect(COMMIT | COUNT | {"excluded"}, "put", "v", "-", "/stdin", input=b"12345")
        for verb in (("mkdir", "v", "m"), ("mv", "v", "m", "n"), ("cp", "v", "stdin", "n"), ("rm", "v", "-r", "n")):
            self.assertIsInstance(self.expect(COMMIT, *verb)["paths"], int)
        self.assertEqual(set(self.json("log", "v")["commits"][0]), {"seq", "token", "commit", "time_ms", "node", "uid", "user", "message", "background", "paths", "bytes", "state", "tag", "tag_action"})
        self.assertEqual(self.json("log", "v", "--lost"), {"versions": [], "more": False})
        with self.node.api() as api:
            view = api.view("v", label="work")
            api.write(view, "drafted", b"1")
            self.assertEqual(self.expect(["volume", "label", "held"], "hold", "v")["held"], True)
            self.assertEqual(self.expect(["volume", "label", "held"], "hold", "v", "--release"), {"volume": "v", "label": "work", "held": False})
            self.expect(COMMIT, "commit", "v")
            self.expect(["before", "after", "changed", "more"], "reload", "v")
            api.call("fs.write", view=view, path="left", offset=0, data=b"12345", create=True)
            left = self.expect(["drafts"], "discard")["drafts"]
            self.assertGreater(left[0].pop("written_ms"), 0)
            self.assertEqual(left, [{"volume": "v", "label": "work", "paths": 1, "bytes": 5}])
            self.assertEqual(self.json("discard", "v", "-y"), {"volume": "v", "label": "work"})
            self.assertEqual(self.json("discard"), {"drafts": []})
        self.expect(["files", "bytes", "missing", "fetched", "broken_links", "warning"], "warm", "v", "/d")
        self.assertEqual(self.expect(["files", "bytes", "missing", "fetched", "broken_links", "warning"], "pin", "v", "/d", "--wait")["missing"], 0)
        self.assertEqual([set(pin) for pin in self.expect(["pins", "pool_pins", "more"], "pin")["pins"]], [{"volume", "at", "path", "files", "bytes", "present"}])
        self.expect(["contents", "bytes", "voted", "pinned", "used", "alone"], "evict", "v")
        self.assertEqual(self.expect(["count"], "unpin", "v")["count"], 1)
        self.assertEqual(self.expect(["tag", "source", "log_entry", "files", "size"], "tag", "v", "t")["tag"], "t")
        self.assertEqual([tag["tag"] for tag in self.expect(["tags"], "tag", "v", "--list")["tags"]], ["t"])
        self.expect(["tag", "source", "log_entry", "files", "size"], "tag", "v", "--delete", "t")
        if os.path.exists("/dev/fuse") and os.geteuid() == 0:
            path = os.path.join(os.path.realpath(self.at), "mounted")
            self.assertEqual(self.expect(["volume", "sub", "path"], "mount", "v:d", path), {"volume": "v", "sub": "d", "path": path})
            self.assertEqual(self.expect(["path"], "umount", path), {"path": path})
        self.expect(COMMIT, "volume", "clone", "v", "clone")
        self.expect(["changes"], "diff", "v", "clone")
        self.expect(VOLUME, "volume", "rename", "v", "w", "-y")
        self.assertTrue(self.expect(VOLUME, "volume", "delete", "w", "-y")["deleted"])
        self.expect(VOLUME, "volume", "undelete", "w")
        self.assertEqual(self.json("volume", "delete", "none", "-y", "--allow-missing"), {"name": "none", "missing": True})
        self.expect(["members", "more"], "cluster", "members")
        self.assertIn("volumes", self.json("cluster", "status"))
        self.expect(["nodes", "transfers", "contents", "more", "sampled"], "cluster", "transfers")
        self.expect(["time_ms", "status", "transfers", "health"], "top", "--once")
        self.expect(["working", "counts", "problems", "releases", "read_bytes", "bucket_bytes", "nodes", "more"], "status", "--cluster")
        self.expect(["volume", "at", "release", "files", "bytes", "estimated", "counts", "cached", "nodes", "more"], "volume", "nodes", "w")
        self.expect(VOLUME, "volume", "voters", "w")
        self.expect(VOLUME, "volume", "set", "w", "--history", "1d")

    def test_nothing_to_commit_is_no_commit(self):
        self.node.cli("volume", "create", "empty")
        value = self.json("mkdir", "-p", "empty", "/")
        self.assertEqual((value["commit"], value["paths"]), (None, 0))
        self.assertNotIn(b"0000", self.node.cli("mkdir", "-p", "empty", "/").stderr)
        self.assertEqual(self.json("log", "empty")["commits"], [])

    def test_what_fails_prints_nothing_that_could_be_taken_for_an_answer(self):
        self.node.cli("volume", "create", "f")
        for arguments, code in ((("ls", "f", "none"), 1), (("du", "f", "none"), 1), (("stat", "f", "none"), 1), (("log", "none"), 1),
                                (("get", "f", "none"), 1), (("rm", "f", "none"), 1), (("volume", "create", "f"), 2), (("cat", "f", "x"), 2),
                                (("get", "f", "x", "-"), 2), (("hold", "f"), 1)):
            result = self.node.cli(*arguments, "--json", check=code)
            self.assertEqual(result.stdout, b"", arguments)
            self.assertTrue(result.stderr.startswith(b"remora: "), arguments)

    def test_every_verb_is_in_the_documentation(self):
        verbs = overview.commands()
        self.assertGreater(len(verbs), 25)
        with open(DOCS, encoding="utf-8") as f:
            table = [line.split("|")[1] for line in f if line.startswith("| `")]
        names = " ".join(table)
        for verb in verbs:
            if verb not in ("node", "help", "cat", "run"):  # which take no --json
                self.assertIn(verb.split()[-1], names, verb)


if __name__ == "__main__":
    unittest.main(verbosity=2)
