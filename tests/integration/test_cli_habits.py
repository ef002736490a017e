"""What people type out of habit from other tools: URLs, and -h for readable sizes."""
import json
import os
import pathlib
import subprocess
import unittest

import remora
from disks import REFUSED

FUSE = os.environ.get("REMORA_FUSE", "1") == "1" and not REFUSED and os.access("/dev/fuse", os.R_OK | os.W_OK)


class Habits(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "v")
        self.node.cli("put", "v", "-", "d/f", input=b"text")

    def out(self, *words, **options):
        return self.node.cli(*words, cwd=self.at, **options).stdout.decode()

    def test_a_url_names_a_volume_and_a_path_to_read(self):
        for command in ["ls", "stat", "du", "cat", "log", "warm", "pin"]:
            self.assertEqual(self.out(command, "remora://v/d/f"), self.out(command, "v", "d/f"), command)
        for url in ["remora://v", "remora://v/"]:
            for command in [["ls"], ["log"], ["volume", "voters"]]:
                self.assertEqual(self.out(*command, url), self.out(*command, "v"), command)
        self.out("get", "remora://v/d/f", "file")
        self.out("get", "remora://v", "all")
        self.out("checkout", "remora://v/d", "tree")
        for path in ["file", "all/d/f", "tree/f"]:
            self.assertEqual(pathlib.Path(self.at, path).read_text(), "text")

    def test_a_url_names_a_volume_and_a_path_to_write(self):
        pathlib.Path(self.at, "local").write_text("text")
        self.out("put", "local", "remora://v/new/")
        self.out("put", "remora://v/new/a", "local")
        self.out("put", "v", "local", "remora://v/new/b")
        self.out("put", "remora://v/new/c", "--from-command", "--", "echo", "remora://w/x")
        self.out("cp", "remora://v/d/f", "remora://v/new/d")
        self.out("mv", "v", "remora://v/d/f", "remora://v/new/e")
        self.out("rm", "-r", "remora://v/d")
        self.assertEqual(self.out("ls", "-r", "v").split(), ["new", *(f"new/{name}" for name in [*"abcde", "local"])])
        self.assertEqual(self.out("cat", "v", "new/c"), "remora://w/x\n")

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_url_can_be_mounted(self):
        self.assertEqual(self.node.cli("run", "-v", f"remora://v/d:{self.at}:ro", "--", "cat", f"{self.at}/f").stdout, b"text")
        self.node.cli("mount", "remora://v/d", self.at)
        self.addCleanup(self.node.cli, "umount", self.at)
        self.assertEqual(os.listdir(self.at), ["f"])

    def test_a_url_that_cannot_be_meant_is_refused(self):
        for said, *words in [("no valid volume name", "ls", "remora:///d"), ("is not in", "mv", "remora://v/d/f", "remora://w/f"),
                             ("is not in volume v", "put", "v", "-", "remora://w/f"), ("remora get", "cp", "remora://v/d/f", "local"),
                             ("remora put v local /f", "cp", "local", "remora://v/f")]:
            self.assertIn(said, self.node.cli(*words, check=2).stderr.decode())

    def test_h_prints_sizes_as_coreutils_does(self):
        sizes = [0, 1023, 1024, 1025, 10137, 10138, 10241, 1023 * 1024, 1023 * 1024 + 1, 5 << 20]
        with self.node.api() as api:
            view = api.view("v")
            for size in sizes:
                api.write(view, f"sizes/{size}", b"")
                api.call("fs.set", view=view, path=f"sizes/{size}", size=size)
            api.commit(view)
        expected = subprocess.run(["numfmt", "--to=iec", *map(str, sizes)], capture_output=True, text=True, check=True, env={**os.environ, "LC_ALL": "C"})
        listed = {int(line.split("/")[-1]): line.split()[4] for line in self.out("ls", "-lh", "v", "sizes").splitlines()}
        self.assertEqual([listed[size] for size in sizes], expected.stdout.split())
        self.assertEqual(self.out("du", "-sh", "v", "sizes"), "7.1M\tsizes\n")
        self.assertEqual(self.out("du", "--help").count("-h, "), 1)

    def test_log_prints_the_id_that_at_takes(self):
        commit = json.loads(self.out("log", "v", "--json"))["commits"][0]
        self.assertEqual(self.out("log", "v").split()[-2:], [commit["commit"], commit["user"]])
        self.assertEqual(self.out("cat", "v", "d/f", "--at", commit["commit"]), "text")


if __name__ == "__main__":
    unittest.main(verbosity=2)
