"""`log` and `restore` on what programs write through mounts: hard links, and changes that take several commits."""
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import unittest

from shared_mounts import SharedMounts, read, write
from test_mount import FUSE, mounted


class History(SharedMounts):
    def cli(self, verb, *words, **options):
        return self.cluster[1].cli(verb, self.volume, *words, **options)

    def versions(self, *words):
        return json.loads(self.cli("log", *words, "--json").stdout)["versions"]

    def test_an_overwritten_file_is_restored_and_not_its_truncation(self):
        for data in b"good", b"bad":
            write(f"{self.a}/f", data)
        self.assertNotIn(b"an empty version", self.cli("restore", "f").stderr)
        self.assertEqual(read(f"{self.b}/f"), b"good")
        for clear in os.unlink, lambda path: write(path, b""):
            clear(f"{self.a}/f")
            write(f"{self.a}/f", b"bad")
            message = self.cli("restore", "f").stderr
            self.assertEqual(read(f"{self.b}/f"), b"good")
        self.assertIn(b"an empty version was skipped", message)

    def test_a_file_that_another_node_had_emptied_is_restored_as_empty(self):
        write(f"{self.a}/f", b"good")
        os.truncate(f"{self.b}/f", 0)
        write(f"{self.a}/f", b"bad", "ab")
        self.cli("restore", "f")
        self.assertEqual(read(f"{self.b}/f"), b"")

    def test_a_version_from_the_middle_of_a_write_is_pointed_out(self):
        with open(f"{self.a}/f", "wb", 0) as file:
            file.write(b"half")
            os.fsync(file.fileno())
            file.write(b"rest")
        self.assertIn(b"may be from the middle of a write", self.cli("restore", "f").stderr)

    def test_a_restore_names_the_version_before_a_recursive_removal(self):
        os.makedirs(f"{self.a}/d/sub")
        for name in "1", "2", "sub/3":
            write(f"{self.a}/d/{name}", name.encode())
        write(f"{self.b}/dd", b"unrelated")
        os.unlink(f"{self.a}/dd")
        shutil.rmtree(f"{self.a}/d")
        warning = self.cli("restore", "d").stderr.decode()
        self.assertIn("earlier commits had already removed 4 of its entries", warning)
        self.cluster[1].cli(*shlex.split(re.search("`remora (.*)`", warning)[1]))
        self.assertEqual([read(f"{self.b}/d/{name}") for name in ("1", "2", "sub/3")], [b"1", b"2", b"sub/3"])

    def test_the_suggested_command_keeps_a_name_with_shell_syntax_as_one_word(self):
        name = "Bob's $HOME; runs"
        os.mkdir(f"{self.a}/{name}")
        write(f"{self.a}/{name}/f", b"data")
        shutil.rmtree(f"{self.a}/{name}")
        command = re.search("`remora (.*)`", self.cli("restore", name).stderr.decode())[1]
        self.cluster[1].cli(*subprocess.check_output(f"printf '%s\\n' {command}", shell=True, text=True).splitlines())
        self.assertEqual(read(f"{self.b}/{name}/f"), b"data")

    def test_a_directory_that_one_commit_removed_is_restored_without_a_warning(self):
        self.cli("put", "-", "d/f", input=b"data")
        self.cli("rm", "-r", "d")
        self.assertNotIn(b"warning", self.cli("restore", "d").stderr)

    def test_each_name_has_the_versions_of_a_linked_file(self):
        write(f"{self.a}/one", b"1")
        os.link(f"{self.a}/one", f"{self.a}/two")
        for name in "one", "two", "two":
            write(f"{self.a}/{name}", b"+", "ab")
        for name in "one", "two":
            self.assertEqual([version["size"] for version in self.versions(name)][:4], [4, 3, 2, 1])
        os.unlink(f"{self.a}/one")
        write(f"{self.a}/two", b"later", "ab")
        self.cli("restore", "one")
        self.assertEqual(read(f"{self.b}/one"), b"1+++")

    def test_a_conflict_on_a_linked_file_is_reported_once(self):
        tops = [self.enterContext(mounted(node, self.volume, "--commit", "manual", name=f"own-{node.name}")) for node in self.cluster.nodes[:2]]
        for count, names in enumerate((("a", "a.link"), ("b", "b")), 1):
            write(f"{self.a}/{names[0]}", b"base")
            os.link(f"{self.a}/{names[0]}", f"{self.a}/{names[0]}.link")
            for node, top, name in zip(self.cluster.nodes, tops, names):
                node.cli("reload", top)
                write(f"{top}/{name}", node.name.encode())
            first, second = (json.loads(node.cli("commit", top, "--json").stdout) for node, top in zip(self.cluster.nodes, tops))
            self.assertEqual((first["lost"], second["lost"]), ([], [names[1]]))
            self.assertEqual(len(self.versions("--lost")), count)
            self.assertEqual(self.cli("cat", names[1], "--at", first["commit"]).stdout, b"n1")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
