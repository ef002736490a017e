"""Verbs of files after `volume`, as Modal's users type them: the same verbs, with the same output and exit codes."""
import json
import os
import unittest

import remora


class Volume(remora.AloneTest):
    def setUp(self):
        super().setUp()
        os.makedirs(self.at + "/model/sub")
        for name in "model/config.json", "model/sub/weights":
            with open(os.path.join(self.at, name), "w") as f:
                f.write(name)

    def volume(self, *arguments, check=0):
        return self.node.cli("volume", *arguments, check=check)

    def names(self, *arguments):
        return [entry["path"] for entry in json.loads(self.volume("ls", *arguments, "--json").stdout)["entries"]]

    def test_a_session(self):
        self.volume("create", "my-volume", "--version=2")
        self.volume("put", "my-volume", self.at + "/model", "/")
        self.volume("put", "my-volume", self.at + "/model/config.json", "/model/", check=2)
        self.volume("put", "my-volume", self.at + "/model/config.json", "/model/", "--force")
        self.assertEqual(self.names("my-volume"), ["model"])
        self.assertEqual(self.names("my-volume", "/model", "-R"), ["model/config.json", "model/sub", "model/sub/weights"])
        self.volume("cp", "my-volume", "/model", "/copy", check=1)
        self.volume("cp", "my-volume", "/model", "/copy", "--recursive")
        self.volume("get", "my-volume", "/copy/sub/weights", self.at)
        self.volume("get", "my-volume", "/copy/sub/weights", self.at, check=2)
        self.volume("get", "my-volume", "/copy/sub/weights", self.at, "--force")
        self.assertEqual(self.volume("get", "my-volume", "/copy/sub/weights", "-").stdout, b"model/sub/weights")
        self.volume("rm", "my-volume", "/copy", check=1)
        self.volume("rm", "my-volume", "/copy", "-r")
        self.volume("rename", "my-volume", "other", "-y")
        self.assertEqual([volume["name"] for volume in json.loads(self.volume("list", "--json").stdout)["volumes"]], ["other"])
        self.volume("delete", "other", "--yes")

    def test_both_names_say_the_same(self):
        self.volume("create", "v")
        self.volume("put", "v", self.at + "/model", "/model")
        for arguments in (("ls", "v", "-r", "-l"), ("ls", "v", "-R"), ("ls", "v", "--json"), ("stat", "v", "model"), ("cat", "v", "model/config.json"), ("du", "v"), ("log", "v", "--json"),
                          ("get", "--help"), ("rm", "--help")):
            short, long = self.node.cli(*arguments), self.volume(*arguments)
            self.assertEqual((short.stdout, short.stderr), (long.stdout, long.stderr))
            self.assertNotEqual(short.stdout, b"")
        for arguments, code in ((("ls", "v", "none"), 1), (("rm", "v", "model"), 1), (("put", "v", self.at + "/model", "/model"), 2), (("get", "v"), 2)):
            self.assertEqual(self.node.cli(*arguments, check=code).stderr, self.volume(*arguments, check=code).stderr)
        overview = self.volume("--help").stdout.decode()
        for verb in ("volume create NAME", "volume put VOL LOCAL", "volume ls VOL [PATH]", "volume rm VOL PATH..."):
            self.assertIn(f"  {verb} ", overview)

    def test_a_single_thing_is_told_as_one(self):
        """On standard output; what is said on the other stream each test looks at (MANY)."""
        self.volume("create", "v")
        self.node.cli("put", "v", "-", "/a", input=b"1")
        for verb in ("info",), ("fsck",), ("verify",), ("voters",):
            self.assertNotRegex(self.volume(*verb, "v").stdout.decode(), remora.MANY)
        for arguments in ("stat", "v", "a"), ("log", "v"), ("pin", "v"), ("pin",), ("cluster", "status"), ("doctor",), ("volume", "gc", "--dry-run"), ("top", "--once"):
            self.assertNotRegex(self.node.cli(*arguments, check=None).stdout.decode(), remora.MANY)

    def test_a_new_volume_is_not_taken_for_an_old_one(self):
        self.assertEqual(self.volume("create", "v").stderr, b"volume v is created\n")
        self.assertEqual(self.volume("create", "v", "--if-missing").stderr, b"volume v exists\n")

    def test_a_list_tells_which_are_deleted(self):
        for name in "gone", "here", "twice":
            self.volume("create", name)
        for name in "gone", "twice":
            self.volume("delete", name, "-y")
        self.volume("create", "twice")
        self.assertEqual(self.volume("list").stdout, b"here\ntwice\n")
        self.assertEqual(sorted(self.volume("list", "--deleted").stdout.splitlines()), [b"gone\tdeleted", b"here", b"twice", b"twice\tdeleted"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
