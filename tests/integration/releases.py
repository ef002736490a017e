"""The programs of earlier releases, and what the tests of upgrades share. `tests/run.sh` builds those programs."""
import json
import os
import subprocess
import unittest

PREVIOUS = os.environ.get("REMORA_PREVIOUS")
needs_previous = unittest.skipIf(PREVIOUS is None, "needs the previous release: sh tests/run.sh gate older")

RELEASE_0_5 = os.environ.get("REMORA_0_5")
needs_0_5 = unittest.skipIf(RELEASE_0_5 is None, "needs the release 0.5: sh tests/run.sh release")

# The nodes of these releases are refused.
RELEASE_0_2, RELEASE_0_3 = os.environ.get("REMORA_0_2"), os.environ.get("REMORA_0_3")
needs_refused = unittest.skipIf(None in (RELEASE_0_2, RELEASE_0_3), "needs the releases 0.2 and 0.3: sh tests/run.sh full older")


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
