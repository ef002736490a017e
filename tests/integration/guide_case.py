"""A test case that runs the commands of a guide on one node, and the text files on which they work."""
import pathlib
import subprocess
import unittest

import guides
import remora


def write_tree(directory, files):
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def tree(node, volume):
    """Returns {path: text}."""
    with remora.scratch() as directory:
        top = pathlib.Path(directory, "tree")
        node.cli("get", volume, "/", str(top))
        return {str(path.relative_to(top)): path.read_text() for path in top.rglob("*") if path.is_file()}


class OneNode(unittest.TestCase):
    page = None

    def setUp(self):
        self.node = self.enterContext(remora.Alone())
        self.home = pathlib.Path(self.node.directory)

    def commands(self, heading, *paths):
        """The section's commands, with these absolute paths moved into the scratch directory."""
        return guides.commands(self.page, heading, {path: f"{self.home}{path}" for path in paths})

    def shell(self, *commands):
        return guides.run(self.node, f"PATH={self.home}/bin:$PATH", *commands)

    def stand_in(self, program, script):
        """Provides a program that the guide expects its reader to have."""
        write_tree(self.home / "bin", {program: f"#!/bin/sh -e\n{script}\n"})
        (self.home / "bin" / program).chmod(0o755)

    def background(self, command):
        """Runs a command until the test ends. Returns the file that has its output."""
        process = self.enterContext(subprocess.Popen(guides.shell(f"PATH={self.home}/bin:$PATH; exec {command} >output 2>&1"),
                                                     cwd=self.home, env=guides.environment(self.node)))
        self.addCleanup(process.terminate)
        return self.home / "output"

    def wait_text(self, path, ending):
        remora.wait_for(lambda: f"{path} does not end with {ending!r}: {path.read_text()!r}", lambda: path.read_text().endswith(ending))
