"""The node keeps the closed files of a program that ends abnormally before its commit."""
import json
import os
import signal
import subprocess
import sys

import nodes
import pytest

import remora

HANDLER = "signal.signal(signal.SIGTERM, lambda *_: sys.exit(143)); "
TERMINATE = "os.kill(os.getpid(), signal.SIGTERM); signal.pause()"


def run(volume, ending, after=""):
    """Writes /f in a function, and returns what the program logs."""
    program = f"""
import os, signal, sys, remora
def main():
    volume = remora.Volume.from_name({volume.name!r})
    with volume.open("f", "w") as file:
        file.write("checkpoint")
    {ending}
result = main()
{after}
"""
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}
    return subprocess.run([sys.executable, "-c", program], env=environment, stderr=subprocess.PIPE, text=True, check=False).stderr


def kept(node, volume):
    with node.api() as api:
        return [view["label"] for view in api.call("view.list", volume=volume.name)["views"] if view["kept"]]


def await_kept(node, volume):
    nodes.wait_for("the node keeps the view", lambda: kept(node, volume))
    [label] = kept(node, volume)
    return label


@pytest.mark.parametrize("ending, after, warns", [
    (TERMINATE, "", False),
    ("os.kill(os.getpid(), signal.SIGKILL)", "", False),
    (HANDLER + TERMINATE, "", True),
    (HANDLER + "return volume", TERMINATE, True),
    ("raise RuntimeError", "", True),
], ids=["sigterm", "sigkill", "handler", "handler-global", "exception"])
def test_the_files_can_be_published_later(node, volume, ending, after, warns):
    logged = run(volume, ending, after)
    label = await_kept(node, volume)
    assert (f"`remora commit {volume.name} --label {label}`" in logged) == warns
    assert f"label={label}" in node.tail()
    assert volume.listdir() == []
    node.cli("commit", volume.name, check=1)  # It must be named.
    node.cli("commit", volume.name, "--label", label)
    assert volume.open("f").read() == "checkpoint"
    nodes.wait_for("the view is closed", lambda: not kept(node, volume))


def test_they_are_reported_until_they_are_discarded(node, volume):
    assert "earlier programs" not in run(volume, TERMINATE)
    label = await_kept(node, volume)
    assert label in [one["label"] for one in json.loads(node.cli("discard", "--json").stdout)["drafts"]]
    assert f"--label {label}" in node.cli("doctor").stdout.decode()
    assert "earlier programs" in run(volume, "volume.commit()")
    node.cli("discard", volume.name, "--label", label, "--yes")
    assert "earlier programs" not in run(volume, "volume.commit()")


@pytest.mark.parametrize("ending", ["pass", "return volume", "sys.exit(0)", "volume.commit(); " + TERMINATE], ids=["dropped", "global", "exit", "committed"])
def test_nothing_is_left_of_other_programs(node, volume, ending):
    run(volume, ending)
    other = remora.Volume.from_name(volume.name + "-killed", create_if_missing=True)
    run(other, TERMINATE)
    node.cli("discard", other.name, "--label", await_kept(node, other), "--yes")  # By now the node has seen both end.
    assert kept(node, volume) == []


def test_they_outlive_a_node_that_dies_with_the_program(monkeypatch):
    with nodes.Alone() as node:
        monkeypatch.setenv("REMORA_SOCKET", node.socket)
        volume = remora.Volume.from_name("v", create_if_missing=True)
        run(volume, f"os.kill({node.process.pid}, {signal.SIGKILL:d}); {TERMINATE}")
        node.process.wait()
        node.start().cli("commit", "v", "--label", await_kept(node, volume))
        assert volume.open("f").read() == "checkpoint"
