"""`log` and `restore` on what programs write through mounts: hard links, and changes that take several commits."""
import json
import os
import re
import shutil
import subprocess
import sys
import time
import unittest

import remora
from mounting import FUSE, mounted
from shared_mounts import SharedMounts, read, write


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

    def fill(self, top, names=("1", "2", "sub/3", "sub/deep/4")):
        for name in names:
            os.makedirs(os.path.dirname(f"{self.a}/{top}/{name}"), exist_ok=True)
            write(f"{self.a}/{top}/{name}", name.encode())
        return {name: name.encode() for name in names}

    def files(self, top):
        top = f"{self.b}/{top}"
        return {os.path.relpath(f"{at}/{name}", top): read(f"{at}/{name}") for at, _, names in os.walk(top) for name in names}

    def test_a_recursive_removal_is_restored_by_one_command(self):
        files = self.fill("tmp") | {"soft": b"1", "hard": b"2"}
        os.symlink("1", f"{self.a}/tmp/soft")
        os.link(f"{self.a}/tmp/2", f"{self.a}/tmp/hard")
        os.chmod(f"{self.a}/tmp/1", 0o750)
        os.rename(f"{self.a}/tmp", f"{self.a}/d")
        for _ in range(2):
            os.unlink(f"{self.a}/d/1")
            write(f"{self.b}/dd", b"unrelated")
            os.unlink(f"{self.a}/dd")
            shutil.rmtree(f"{self.a}/d")
            message = self.cli("restore", "d").stderr
            self.assertEqual((self.files("d"), os.listdir(self.b)), (files, ["d"]))
            self.assertEqual((os.readlink(f"{self.b}/d/soft"), os.stat(f"{self.b}/d/1").st_mode & 0o777), ("1", 0o750))
            self.assertIn(b"includes 8 entries", message)
            self.assertNotIn(b"warning", message)

    def test_a_subdirectory_is_restored_alone_and_newer_entries_are_kept(self):
        self.fill("d")
        shutil.rmtree(f"{self.a}/d")
        self.cli("restore", "d/sub")
        self.assertEqual(sorted(self.files("d")), ["sub/3", "sub/deep/4"])
        shutil.rmtree(f"{self.a}/d/sub")
        for name in "1", "sub":
            write(f"{self.a}/d/{name}", b"new")
        self.assertIn(b"existing entries were kept", self.cli("restore", "d").stderr)
        self.assertEqual(self.files("d"), {"1": b"new", "2": b"2", "sub": b"new"})

    def test_a_step_of_a_removal_can_be_a_whole_tree(self):
        files = self.fill("d", ["1", "other/2", "sub/3", "sub/deep/4"])
        self.cli("rm", "-r", "d/sub", "d/other")
        self.cli("rm", "-r", "d")
        self.assertNotIn(b"warning", self.cli("restore", "d").stderr)
        self.assertEqual(self.files("d"), files)

    def test_a_file_that_was_removed_before_a_write_stays_removed(self):
        self.fill("d", ["old"])
        os.unlink(f"{self.a}/d/old")
        files = self.fill("d")
        shutil.rmtree(f"{self.a}/d")
        self.assertIn(b"earlier commits had already removed 1 of its entries", self.cli("restore", "d").stderr)
        self.assertEqual(self.files("d"), files)

    def test_a_purged_file_stays_removed(self):
        self.fill("d", ["secret", "f"])
        self.cli("purge", "d/secret")
        shutil.rmtree(f"{self.a}/d")
        self.cli("restore", "d")
        self.assertEqual(self.files("d"), {"f": b"f"})

    @remora.full("waits for a minute")
    def test_a_file_that_was_removed_before_a_pause_stays_removed(self):
        self.fill("d", ["old", "f"])
        os.unlink(f"{self.a}/d/old")
        time.sleep(62)
        shutil.rmtree(f"{self.a}/d")
        self.cli("restore", "d")
        self.assertEqual(self.files("d"), {"f": b"f"})

    def test_the_suggested_command_keeps_a_name_with_shell_syntax_as_one_word(self):
        name = "Bob's $HOME; runs"
        os.mkdir(f"{self.a}/{name}")
        write(f"{self.a}/{name}/f", b"data")
        os.unlink(f"{self.b}/{name}/f")
        os.rmdir(f"{self.a}/{name}")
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
