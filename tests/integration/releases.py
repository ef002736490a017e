"""The program of the previous release, which `tests/run.sh` builds, and what the tests of upgrades share."""
import json
import os
import subprocess
import unittest

import remora

PREVIOUS = os.environ.get("REMORA_PREVIOUS")


def needs_previous(test):
    """Decorates the cases or classes that run that program."""
    test.runs_earlier_release = True
    return unittest.skipIf(PREVIOUS is None, "needs the previous release: sh tests/run.sh release")(test)


def name_older_cases(cases):
    names = unittest.TestLoader().getTestCaseNames(cases)
    if getattr(cases, "runs_earlier_release", False):
        return names
    return [name for name in names if getattr(getattr(cases, name), "runs_earlier_release", False)]


# The gate's part `older` leaves the other cases of a file to the other parts.
if "REMORA_ONLY_OLDER" in os.environ:
    unittest.defaultTestLoader.getTestCaseNames = name_older_cases


def restart(node, program):
    assert node.stop() == 0, node.tail()
    node.program = program
    node.start().wait_cluster()


def assert_files(nodes, version, files):
    for node in nodes:
        for path, data in files.items():
            assert node.cli("cat", version, path).stdout == data, f"{version} {path} on {node.name}"


def work_as_client(program, node):
    def run(*words, data=None):
        result = subprocess.run([program, "--socket", node.socket, *words], input=data, capture_output=True, check=False)
        assert result.returncode == 0, (words, result.stderr)
        return result.stdout

    data = os.urandom(2 << 20)
    run("volume", "create", "c")
    run("put", "c", "-", "/f", data=data)
    run("tag", "c", "t")
    run("mv", "c", "/f", "/g")
    assert (run("ls", "c"), run("cat", "c@t", "/f")) == (b"g\n", data)
    run("purge", "c", "/g", "--force")
    run("volume", "gc", "--history", "c")
    assert [one["name"] for one in json.loads(run("cluster", "members", "--json"))["members"]] == [node.name]


def own_release():
    return json.loads(subprocess.run([remora.REMORA, "version", "--json"], capture_output=True, check=True).stdout)["version"]


def newer_release():
    """It has as many characters as this release."""
    return f"9{own_release()[1:]}"


def relabel(program):
    """Makes a program of this release one of `newer_release`."""
    program.write_bytes(program.read_bytes().replace(own_release().encode(), newer_release().encode()))
