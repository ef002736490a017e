"""Which parts of a local tree are put, and what becomes of those that the volume has already."""
import json
import os
import subprocess
import tempfile
import unittest

import remora


class Trees(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(remora.Alone())

    def setUp(self):
        self.at = self.enterContext(tempfile.TemporaryDirectory(prefix="remora-test-"))
        self.volume = self._testMethodName[:64]
        self.node.cli("volume", "create", self.volume)

    def make(self, *paths, root="tree"):
        """A tree of files that hold their own path, directories (with a slash at the end) and links ("name -> target")."""
        for path in paths:
            name, _, target = path.partition(" -> ")
            whole = os.path.join(self.at, root, name)
            os.makedirs(whole if name.endswith("/") else os.path.dirname(whole), exist_ok=True)
            if target:
                os.symlink(target, whole)
            elif not name.endswith("/"):
                with open(whole, "w", encoding="utf-8") as f:
                    f.write(path)
                os.utime(whole, (1e9, 1e9))
        return os.path.join(self.at, root)

    def put(self, *arguments, **options):
        """What it says."""
        return self.node.cli("put", self.volume, *arguments, **options).stderr.decode()

    def names(self, path="/"):
        return self.node.cli("ls", "-r", self.volume, path).stdout.decode().splitlines()

    def entry(self, path):
        return json.loads(self.node.cli("stat", self.volume, path, "--json").stdout)

    def commits(self):
        return len(json.loads(self.node.cli("log", self.volume, "--json").stdout)["commits"])


class Links(Trees):
    def test_a_cache_of_models(self):
        """As Hugging Face lays it out: a snapshot is links to blobs beside it, of which several lead to one."""
        tree = self.make("blobs/1", "blobs/2", "snapshots/main/model -> ../../blobs/1", "snapshots/main/vae/model -> ../../../blobs/1",
                         "snapshots/main/config -> ../../blobs/2", "snapshots/main/here", "snapshots/main/same -> here")
        snapshot = os.path.join(tree, "snapshots", "main")
        said = self.put(snapshot, "/links")
        self.assertIn("3 symbolic links lead out of the uploaded directory (config -> ../../blobs/2); -L uploads what they lead to instead", said)
        self.assertEqual(self.entry("links/model")["target"], "../../blobs/1")
        self.assertNotIn("warning", self.put("-L", snapshot, "/model"))
        self.assertEqual(self.node.cli("cat", self.volume, "/model/model").stdout, b"blobs/1")
        for a, b in ("model", "vae/model"), ("here", "same"):  # stored once
            self.assertEqual(self.entry(f"model/{a}")["object"], self.entry(f"model/{b}")["object"])
            self.assertEqual(self.entry(f"model/{a}")["links"], 2)
        self.assertNotIn("warning", self.put(tree, "/whole"))

    def test_directories_and_what_cannot_be_followed(self):
        tree = self.make("out/deep/f", "in/directory -> ../out", "in/nowhere -> nothing", "in/up -> ..", "in/self -> .", "in/sub/zero -> /dev/zero",
                         "out/deep/back -> ../../in")
        said = self.put("-L", os.path.join(tree, "in"), "/d")
        self.assertIn("5 symbolic links could not be followed (nowhere -> nothing)", said)
        self.assertEqual(self.names("d"), ["d/directory", "d/directory/deep", "d/directory/deep/back", "d/directory/deep/f", "d/nowhere", "d/self", "d/sub",
                                           "d/sub/zero", "d/up"])
        self.assertEqual(self.entry("d/directory/deep/back")["kind"], "symlink")


class LeftOut(Trees):
    @unittest.skipUnless(os.path.exists("/dev/fuse") and os.geteuid() == 0, "needs the right to mount")
    def test_a_mounted_volume(self):
        """It is in its volume already; but it is put when it is asked for by name."""
        self.put(os.path.join(self.make("f"), "f"), "/d/f")
        mounted = os.path.join(self.at, "tree", "mounted")
        self.node.cli("mount", self.volume, mounted)
        self.addCleanup(subprocess.run, ["umount", "-l", mounted])
        self.assertIn(f"{mounted} was skipped: it is a mounted volume", self.put(os.path.join(self.at, "tree"), "/tree"))
        self.assertEqual(self.names("tree"), ["tree/f"])
        self.put(os.path.join(self.make("f"), "f"), "/tree/mounted/kept")
        self.put(os.path.join(self.at, "tree"), "/tree", "--delete")
        self.assertEqual(self.names("tree"), ["tree/f", "tree/mounted", "tree/mounted/kept"])
        self.put(mounted, "/copy")
        self.assertEqual(self.names("copy"), ["copy/d", "copy/d/f"])

    def test_patterns(self):
        tree = self.make("a.log", "a.txt", "build/x", "keep/a.log", "keep/.remoraignore", "src/build", "src/x.tmp", "patterns")
        for path, text in ("keep/.remoraignore", "!*.log\n"), ("patterns", "# logs\n*.log\n/patterns"):
            with open(os.path.join(tree, path), "w", encoding="utf-8") as f:
                f.write(text)
        said = self.put("--exclude", "build/", "--exclude=*.tmp", "--exclude-from", os.path.join(tree, "patterns"), tree, "/d")
        self.assertIn("; 4 excluded\n", said)
        self.assertEqual(self.names("d"), ["d/a.txt", "d/keep", "d/keep/.remoraignore", "d/keep/a.log", "d/src", "d/src/build"])

    def test_what_is_remoras_own(self):
        """The node's store lies in the directory that is put, and so do a checkout and what is left of a get that was killed."""
        self.put(os.path.join(self.make("f"), "f"), "/")
        home = self.node.directory
        checkout = os.path.join(home, "checkout")
        self.node.cli("checkout", self.volume, checkout)
        unfinished = os.path.join(home, ".remora-0123456789abcdef")
        with open(unfinished, "wb"):
            pass
        for options in [], ["-f", "-L"]:
            said = self.put(*options, "--exclude", "*.log", home, "/home")
            self.assertIn(f"{self.node.data} was skipped: it is this node's own store", said)
            self.assertIn(f"{checkout} was skipped: it is a checkout of a volume", said)
            self.assertIn(f"{unfinished} was skipped: it is a temporary file of an unfinished get", said)
            self.assertEqual(self.names("home"), ["home/n1.sock"])
        self.assertIn("is inside this node's own store", self.put(os.path.join(self.node.data, "contents"), "/x", check=2))
        self.put(checkout, "/copy")  # asked for by name
        self.assertEqual(self.names("copy"), ["copy/f"])


class Delete(Trees):
    def test_the_directory_becomes_the_local_one(self):
        tree = self.make("same", "changed", "now_file", "now_directory/x")
        os.utime(os.path.join(tree, "changed"))
        self.put(self.make("same", "changed", "now_file/old", "now_directory", "gone", "old/a", "old/b.log", "old/c/d", "logs/x.log", root="before"), "/d")
        self.put(os.path.join(tree, "same"), "/beside")
        before = self.commits()
        dry = self.node.cli("put", self.volume, "--delete", "--dry-run", "--exclude", "*.log", tree, "/d").stdout.decode().splitlines()
        self.assertEqual(self.commits(), before)
        self.put("--delete", "--exclude", "*.log", tree, "/d")
        self.assertEqual(self.commits(), before + 1)
        self.assertEqual(self.names(), ["beside", "d", "d/changed", "d/logs", "d/logs/x.log", "d/now_directory", "d/now_directory/x", "d/now_file", "d/old",
                                        "d/old/b.log", "d/same"])
        self.assertEqual(dry, ["removed d/gone", "removed d/now_directory", "removed d/now_file", "removed d/old/a", "removed d/old/c", "replaced d/changed",
                               "replaced d/now_directory", "replaced d/now_file", "new d/now_directory/x"])
        self.put("--delete", tree, "/d")
        self.assertEqual(self.names("d"), ["d/changed", "d/now_directory", "d/now_directory/x", "d/now_file", "d/same"])
        again = json.loads(self.node.cli("put", self.volume, "--delete", "-n", "--json", tree, "/d").stdout)
        self.assertEqual(again, {"removed": [], "replaced": [], "new": [], "files": 4, "directories": 2, "bytes": 34})

    def test_what_is_left_out_is_in_the_way(self):
        self.put(self.make("d/a.log"), "/t")
        tree = self.make("d", root="other")
        self.assertIn("t/d/a.log is excluded, so it cannot be removed and replaced by a file", self.put("--delete", "--exclude", "*.log", tree, "/t", check=2))
        self.assertEqual(self.names(), ["t", "t/d", "t/d/a.log"])

    def test_it_is_for_directories(self):
        file = os.path.join(self.make("f"), "f")
        self.assertIn("is not a directory, so --delete does not apply", self.put("--delete", file, "/f", check=2))
        for option in "--delete", "--dry-run":
            self.assertIn("not for a stream", self.put(option, "-", "/f", input=b"", check=2))
        self.assertEqual(self.names(), [])


class Limits(Trees):
    def test_more_than_one_commit_holds(self):
        """64 MiB of changes: each of these links takes 8000 bytes, half of them for its place, half for its target."""
        links, deep = 8500, "/".join(["d" * 249] * 16)
        tree = self.make("0 -> 0")
        for i in range(1, links):
            os.symlink("x/" * 2000, os.path.join(tree, str(i)))
        self.assertIn("one commit holds 64 MiB; --in-parts makes several", self.put(tree, deep, check=5))
        self.assertEqual(self.names(), [])
        self.assertIn(f"put in 2 commits: {links} files and 1 directory", self.put("--in-parts", tree, deep))
        self.assertEqual(self.commits(), 2)
        self.assertEqual(len(self.node.cli("ls", self.volume, deep).stdout.splitlines()), links)
        self.assertIn("the upload has at least", self.put("-f", tree, deep, check=5))  # what is there is written again


if __name__ == "__main__":
    unittest.main(verbosity=2)
