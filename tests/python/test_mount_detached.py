"""A mount that outlives its path is resumed after a restart of the node, beside the later mount at that path."""
import os
import signal
import subprocess
import sys

import nodes
import pytest

import remora

pytestmark = pytest.mark.skipif(
    not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root"
)

WEIGHTS = bytes(range(256)) * 16384

# The test itself must have no file open in a mount, because closing it in the next node's process would wait for that node.
INTERPRETER = """if True:
    import mmap, os, sys, remora

    top = sys.argv[2]
    mounted = remora.mount({top: sys.argv[1]}, shared=sys.argv[3] == "True")
    for statement in sys.stdin:
        exec(statement)
        print("done", flush=True)
"""


@pytest.fixture(scope="module")
def shared_node():
    """No background commit can stand in for a final one."""
    with nodes.Alone("--background-commit", "3600", "--keep-mounts", "--mount-timeout", "120") as node:
        yield node


@pytest.fixture
def top(tmp_path):
    return tmp_path / "data"


@pytest.fixture
def shared():
    return False


@pytest.fixture
def run(node, volume, top, shared):
    """Runs a statement in a program that has kept `log` and `weights` from a block that has ended."""
    node.cli("put", volume.name, "-", "/weights", input=WEIGHTS)
    command = [sys.executable, "-c", INTERPRETER, volume.name, top, str(shared)]
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}

    with subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as program:

        def run(statement):
            print(statement, file=program.stdin, flush=True)
            assert program.stdout.readline() == "done\n", f"{statement}\n{node.tail()}"

        run("mounted.start()")
        run("log = open(f'{top}/log', 'ab', buffering=0)")
        run("with open(f'{top}/weights', 'rb') as file: weights = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)")
        run("mounted.stop()")
        run("log.write(b'before '); os.fsync(log.fileno())")
        yield run


def restart(node, number, program=nodes.REMORA):
    node.process.send_signal(number)
    assert node.process.wait() in (0, -signal.SIGKILL), node.tail()
    node.program = program
    node.start()


def committed(node, volume, name):
    return node.cli("cat", volume.name, name, check=None).stdout


def count_views(node, volume):
    with node.api() as api:
        return sum(view["label"].startswith("mount:") for view in api.call("view.list", volume=volume.name)["views"])


@pytest.mark.parametrize("shared", [False, True])
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_kept_files_survive_restarts_with_and_without_a_later_mount(node, volume, top, run, number):
    restart(node, number)
    run("log.write(b'alone ')")
    assert not os.path.ismount(top)

    run("mounted.start()")
    run("later = open(f'{top}/later', 'wb', buffering=0)")
    restart(node, number)
    run("log.write(b'beside ')")
    run("assert weights[:] == bytes(range(256)) * 16384")
    run("later.write(b'attached'); later.close()")
    run("mounted.stop()")
    assert not os.path.ismount(top)
    assert committed(node, volume, "later") == b"attached"
    assert committed(node, volume, "log") == b"before alone beside "

    run("log.write(b'last'); log.close(); weights.close()")
    nodes.wait_for("a view stays", lambda: count_views(node, volume) == 0)
    assert committed(node, volume, "log") == b"before alone beside last"


def test_the_end_of_a_resumed_mount_leaves_the_later_one_at_the_path(node, volume, top, run):
    run("mounted.start()")
    restart(node, signal.SIGKILL)

    run("log.close(); weights.close()")
    nodes.wait_for("the detached mount stays", lambda: count_views(node, volume) == 1)
    assert (top / "weights").read_bytes() == WEIGHTS
    run("mounted.stop()")


@pytest.mark.skipif("REMORA_PREVIOUS" not in os.environ, reason="needs the previous release: sh tests/run.sh release")
@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM])
def test_a_rollback_resumes_the_later_mount_and_keeps_the_writes_of_both(node, volume, top, run, number):
    run("mounted.start()")
    run("later = open(f'{top}/later', 'wb', buffering=0)")

    restart(node, number, os.environ["REMORA_PREVIOUS"])
    run("later.write(b'attached'); later.close()")
    node.cli("commit", volume.name)
    assert committed(node, volume, "later") == b"attached"
    assert committed(node, volume, "log") == b"before "

    restart(node, signal.SIGTERM)
    run("mounted.stop()")
    assert not os.path.ismount(top)
