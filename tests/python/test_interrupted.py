"""The closed files of a program that ends before its commit are published, unless they are only valid together."""
import gc
import gzip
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
KILL = "os.kill(os.getpid(), signal.SIGKILL)"
OPEN_FILES = "log, model = result.open('log', 'a'), result.open('model', 'w'); log.write('line'); model.write('new')"
IN_HOLD = "with volume.hold(): volume.open('g', 'w').close(); "


def run_program(program):
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}
    return subprocess.run([sys.executable, "-c", program], env=environment, stderr=subprocess.PIPE, text=True, check=False).stderr


def run(volume, ending, after=""):
    """Writes /f in a function, and returns what the program logs."""
    return run_program(f"""
import os, signal, sys, remora
def main():
    volume = remora.Volume.from_name({volume.name!r})
    with volume.open("f", "w") as file:
        file.write("checkpoint")
    {ending}
result = main()
{after}
""")


def kept(node, volume):
    with node.api() as api:
        return [view["label"] for view in api.call("view.list", volume=volume.name)["views"] if view["kept"]]


def await_kept(node, volume):
    nodes.wait_for("the node keeps the view", lambda: kept(node, volume))
    [label] = kept(node, volume)
    return label


def committed(node, volume):
    """Unlike a new handle, the command does not publish any leftovers itself."""
    return node.cli("ls", volume.name).stdout.decode().split()


@pytest.mark.parametrize("ending", [TERMINATE, KILL, IN_HOLD + "volume.remove_file('g')\n    " + KILL], ids=["sigterm", "sigkill", "after-hold"])
def test_the_node_publishes_the_files_of_a_killed_program(node, volume, ending):
    run(volume, ending)
    nodes.wait_for("the file is published", lambda: committed(node, volume) == ["f"])
    assert volume.open("f").read() == "checkpoint"
    nodes.wait_for("the view is closed", lambda: not kept(node, volume))


def test_a_retry_finds_them_at_once(volume):
    run(volume, KILL)
    assert volume.open("f").read() == "checkpoint"


def test_they_replace_no_later_save(volume):
    later = "import time; time.sleep(0.01); other = remora.Volume.from_name(result.name); other.open('f', 'w').write('later'); other.commit()"
    run(volume, "return volume", f"{later}; {KILL}")
    texts = {entry.path.partition("-")[0]: volume.open(entry.path).read() for entry in volume.iterdir() if entry.path.split("/")[-1] == "f"}
    assert texts == {"f": "later", "lost+found": "checkpoint"}


def test_a_commit_after_a_pool_publishes_the_files_of_its_workers(node, volume):
    assert run_program(f"""
import multiprocessing, remora
volume = remora.Volume.from_name({volume.name!r})
def work(name):
    with volume.open(f"parts/{{name}}", "w") as file:
        file.write(name)
volume.listdir()
for count in range(1, 6):
    with multiprocessing.get_context("fork").Pool(2) as pool:
        pool.map(work, [f"a{{count}}", f"b{{count}}"])
    volume.commit()
    assert len(volume.listdir("parts")) == 2 * count
""") == ""
    assert committed(node, volume) == ["parts"]


def test_an_uncaught_exception_publishes_them_but_no_unfinished_save(node, volume):
    logged = run(volume, "return volume", f"{OPEN_FILES}; raise RuntimeError")
    assert "/model is not published" in logged and "keeps" not in logged
    assert committed(node, volume) == ["f", "log"]
    assert volume.open("log").read() == "line"


@pytest.mark.parametrize("block", ["contextlib.nullcontext()", "volume.hold()"])
def test_a_refused_file_is_not_said_to_be_kept(volume, block):
    volume.configure(quota=100_000)
    logged = run_program(f"""
import contextlib, remora
volume = remora.Volume.from_name({volume.name!r})
with {block}, volume.open("big", "wb") as file:
    file.write(b"x" * 500_000)
""")
    assert "quota" in logged.splitlines()[-1] and "since the last commit" not in logged
    assert volume.listdir() == []


def test_a_rank_that_is_killed_publishes_no_part_of_its_next_group_commit(node, volume):
    run(volume, f"volume.commit(group='g', size=1, rank=0); volume.open('shard', 'w').close(); {KILL}")
    label = await_kept(node, volume)
    volume.commit()
    assert committed(node, volume) == ["f"]
    node.cli("discard", volume.name, "--label", label, "--yes")


@pytest.mark.parametrize("ending, after, warns", [
    (IN_HOLD + TERMINATE, "", False),
    (IN_HOLD + KILL, "", False),
    (IN_HOLD + "raise RuntimeError", "", True),
    ("import contextlib\n    with contextlib.suppress(OSError): volume.commit(group='g', size=2, rank=0, timeout=0.1)", "", True),
], ids=["sigterm", "sigkill", "exception", "failed-group"])
def test_a_set_of_files_waits_for_an_explicit_commit(node, volume, ending, after, warns):
    logged = run(volume, ending, after)
    label = await_kept(node, volume)
    assert (f"`remora commit {volume.name} --label {label}`" in logged) == warns
    assert f"label={label}" in node.tail()
    assert volume.listdir() == []
    assert b"stay unpublished" in node.cli("commit", volume.name, check=1).stderr  # It must be named.
    node.cli("commit", volume.name, "--label", label)
    assert volume.open("f").read() == "checkpoint"
    nodes.wait_for("the view is closed", lambda: not kept(node, volume))


@pytest.mark.parametrize("ending, after", [
    ("pass", TERMINATE),
    ("return volume", ""),
    ("sys.exit(0)", ""),
    ("return volume", "os.fork() and os.wait()"),
    (HANDLER + TERMINATE, ""),
    (HANDLER + "return volume", TERMINATE),
], ids=["dropped", "global", "exit", "fork", "handler", "handler-global"])
def test_an_exit_or_a_dropped_handle_commits_the_closed_files(volume, ending, after):
    assert run(volume, ending, after) == ""
    assert volume.open("f").read() == "checkpoint"
    assert len(volume.log()) == 1


def test_a_worker_of_multiprocessing_commits_them_too(volume):
    assert run_program(f"""
import multiprocessing, remora
volume = remora.Volume.from_name({volume.name!r})
def work():
    with volume.open("f", "w") as file:
        file.write("checkpoint")
multiprocessing.get_context("fork").Process(target=work).start()
""") == ""
    assert volume.open("f").read() == "checkpoint"


def test_an_exit_handler_can_still_write_or_discard(volume):
    run(volume, "return volume", "import atexit; atexit.register(result.discard)")
    assert volume.listdir() == []

    run(volume, "return volume", "import atexit; atexit.register(lambda: result.open('g', 'w').write('late'))")
    assert (volume.open("f").read(), volume.open("g").read()) == ("checkpoint", "late")


def test_an_exit_closes_the_open_files_and_their_wrappers(volume):
    wrapped = "import gzip; packed = gzip.open(result.open('packed', 'wb'), 'wt'); packed.write('text')"
    assert run(volume, "return volume", f"{OPEN_FILES}; {wrapped}") == ""
    assert [volume.open(name).read() for name in ("f", "log", "model")] == ["checkpoint", "line", "new"]
    assert gzip.decompress(volume.open("packed", "rb").read()) == b"text"


def test_an_exit_does_not_publish_a_file_that_another_thread_is_saving(volume):
    logged = run(volume, "return volume", """
import threading
begun = threading.Event()
def save():
    with result.open("model", "w") as file:
        file.write("half")
        begun.set()
        threading.Event().wait()
threading.Thread(target=save, daemon=True).start()
begun.wait()
""")
    assert "/model is not published" in logged
    assert [entry.path for entry in volume.listdir()] == ["f"]


def test_an_exit_replaces_no_later_save(volume):
    later = "import time; time.sleep(0.01); other = remora.Volume.from_name(result.name); other.open('f', 'w').write('later'); other.commit()"
    assert "/f keeps another writer's version" in run(volume, "return volume", later)
    assert volume.open("f").read() == "later"


def test_the_collector_drops_a_handle_during_a_request(volume, monkeypatch):
    receive = remora.connection.Connection._receive
    gc.disable()
    try:
        cycle = [remora.Volume.from_name(volume.name)]
        cycle[0].open("f", "w").write("checkpoint")
        cycle.append(cycle)
        del cycle
        with monkeypatch.context() as patch:
            patch.setattr(remora.connection.Connection, "_receive", lambda self: (gc.collect(), receive(self))[1])
            volume.info()
    finally:
        gc.enable()
    nodes.wait_for("the file is not published", volume.listdir)


def test_a_resumed_view_outlives_its_commit(node, volume):
    run(volume, IN_HOLD + TERMINATE)
    label = await_kept(node, volume)
    with node.api() as api:
        for _ in range(2):
            view = api.call("view.open", volume=volume.name, label=label)["view"]
        api.call("view.commit", view=view)
        for _ in range(2):
            node.cli("ls", volume.name)  # The end of a connection starts a sweep.
        api.call("fs.stat", view=view, path="f")
    nodes.wait_for("the view is closed", lambda: not kept(node, volume))


def test_one_volume_gets_only_its_share_and_its_programs_are_told(monkeypatch):
    with nodes.Alone() as node, node.api() as api:
        monkeypatch.setenv("REMORA_SOCKET", node.socket)
        full, other = (remora.Volume.from_name(name, create_if_missing=True) for name in ("full", "other"))
        views = [api.call("view.open", volume="full", local=True)["view"] for _ in range(769)]
        labels = [api.call("view.keep", view=view)["label"] for view in views]
        assert labels.index("") == 768
        assert api.call("view.keep", view=views[0])["label"] == labels[0]
        logged = run(full, KILL)
        assert "will not keep" in logged and "keep_limit" in node.tail()
        run(other, IN_HOLD + TERMINATE)
        await_kept(node, other)


def test_they_are_reported_until_they_are_discarded(node, volume):
    assert "earlier programs" not in run(volume, IN_HOLD + TERMINATE)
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
    run(other, IN_HOLD + TERMINATE)
    node.cli("discard", other.name, "--label", await_kept(node, other), "--yes")  # By now the node has seen both end.
    assert kept(node, volume) == []


def test_they_outlive_a_node_that_dies_with_the_program(monkeypatch):
    with nodes.Alone() as node:
        monkeypatch.setenv("REMORA_SOCKET", node.socket)
        volume = remora.Volume.from_name("v", create_if_missing=True)
        run(volume, f"os.kill({node.process.pid}, {signal.SIGKILL:d}); {TERMINATE}")
        node.process.wait()
        node.start()
        nodes.wait_for("the file is published", lambda: committed(node, volume) == ["f"])
        assert volume.open("f").read() == "checkpoint"
