"""A volume among threads, forks, asyncio, and nodes that end."""
import asyncio
import io
import os
import pickle
import shutil
import signal
import subprocess
import sys
import threading

import nodes
import pytest

import remora
from remora import view


def test_a_hundred_threads(volume, node):
    problems = []

    def work(i):
        try:
            with volume.open(f"f{i}", "wb") as file:
                file.write(b"%d" % i * 1000)
        except Exception as problem:
            problems.append(problem)

    threads = [threading.Thread(target=work, args=(i,)) for i in range(100)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not problems
    assert volume.commit().paths == 100
    before = node.descriptors()
    assert all(b"".join(volume.read_file(f"f{i}")) == b"%d" % i * 1000 for i in range(100))
    node.wait_descriptors(before, "descriptors are left open")


def test_a_commit_has_all_that_was_written_before(volume):
    """Whichever thread commits, and whatever commit is under way."""
    problems = []

    def work(i):
        other = remora.Volume.from_name(volume.name)
        for round_ in range(5):
            name = f"{i}-{round_}"
            with volume.open(name, "wb") as file:
                file.write(b"x")
            volume.commit()
            try:
                other.open(name, "rb").close()
            except FileNotFoundError:
                problems.append(name)

    threads = [threading.Thread(target=work, args=(i,)) for i in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert not problems


def test_handles_that_nobody_has_leave_nothing(volume, node):
    def views():  # of this connection
        return len(view.call(node.socket, "view.list", volume=volume.name)["views"])

    volume.listdir()
    for _ in range(50):
        remora.Volume.from_name(volume.name).listdir()
    assert views() <= 2
    assert volume.listdir() == []


def test_a_handle_for_another_process(volume, node):
    with volume.open("f", "w") as file:
        file.write("x")
    volume.commit()
    program = "import pickle, sys; print(pickle.load(sys.stdin.buffer).open('f').read())"
    output = subprocess.run([sys.executable, "-c", program], env=environment(), input=pickle.dumps(volume), stdout=subprocess.PIPE, check=True)
    assert output.stdout == b"x\n"


def test_an_interrupted_call_loses_nothing(volume, node):
    def interrupt(*_):
        raise KeyboardInterrupt

    with volume.open("f", "w") as file:
        file.write("x")
    before = signal.signal(signal.SIGALRM, interrupt)
    node.pause()
    try:
        with pytest.raises(KeyboardInterrupt):
            signal.setitimer(signal.ITIMER_REAL, 0.1)
            volume.info()
    finally:
        signal.signal(signal.SIGALRM, before)
        node.resume()
    assert volume.commit().paths == 1


def test_asyncio(volume):
    async def work():
        async with volume.batch_upload() as batch:
            batch.put_file(io.BytesIO(b"data"), "/f")
        infos = await asyncio.gather(*(volume.info.aio() for _ in range(1000)))
        names = [entry.path async for entry in volume.iterdir.aio("/")]
        return {info.files for info in infos}, names, b"".join([data async for data in volume.read_file.aio("f")])

    assert asyncio.run(work()) == ({1}, ["f"], b"data")


def test_a_fork_goes_on_by_itself(volume):
    with volume.open("parent", "w") as file:
        file.write("parent")
    child = os.fork()
    if child == 0:
        code = 1
        try:
            with volume.open("child", "w") as file:
                file.write("child")
            volume.commit()
            code = 0
        finally:
            os._exit(code)
    assert os.waitpid(child, 0)[1] == 0
    assert [entry.path for entry in volume.listdir()] == ["child", "parent"]
    assert volume.commit().paths == 1


@pytest.mark.skipif(os.geteuid() != 0, reason="becomes another user")
def test_who_may_only_read():
    program = """
import io, sys, remora
volume = remora.Volume.from_name("v", socket=sys.argv[1])
print(volume.open("f").read())
def upload():
    with volume.batch_upload() as batch:
        batch.put_file(io.BytesIO(b"new"), "/g")
for write in (lambda: volume.open("g", "w"), lambda: volume.open("f", "r+"), lambda: volume.remove_file("f"), upload):
    try:
        write()
    except PermissionError as problem:
        print(problem)
"""
    user = ["setpriv", "--reuid=1234", "--regid=1234", "--clear-groups"]
    with nodes.scratch() as directory:
        os.chmod(directory, 0o755)
        package = shutil.copytree(os.path.dirname(remora.__file__), f"{directory}/package/remora")
        node = nodes.Node(directory, "n1", nodes.free_ports(1)[0], ["--allow", "uid:1234=v:ro"]).start()
        node.wait_cluster()
        node.cli("volume", "create", "v")
        node.cli("put", "v", "-", "/f", input=b"text")
        output = subprocess.run([*user, sys.executable, "-c", program, node.socket], stdout=subprocess.PIPE, text=True, check=True,
                                env={"PYTHONPATH": os.path.dirname(package)}, cwd=directory).stdout
    assert output.startswith("text\n")
    assert output.count("may not change") == 4


def test_a_node_that_is_restarted(tmp_path):
    with nodes.Alone() as node:
        volume = remora.Volume.from_name("v", create_if_missing=True, socket=node.socket)
        with volume.open("kept", "w") as file:
            file.write("kept")
        volume.commit()
        with volume.open("lost", "w") as file:
            file.write("lost")
        node.signal(signal.SIGKILL)
        node.process.wait()
        node.start()
        with pytest.raises(remora.Unavailable, match="uncommitted changes were lost"):
            volume.commit()
        assert volume.open("kept").read() == "kept"
        assert volume.commit().paths == 0


def environment():
    return {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}


def wait_until_deleted(name):
    nodes.wait_for(f"{name} is still there", lambda: name not in [one.name for one in remora.Volume.objects.list()])


def test_a_temporary_volume_goes_with_its_process(node):
    """Also if a child of it lives on."""
    program = """
import os, sys, remora
volume = remora.Volume.ephemeral().__enter__()
if os.fork() == 0:
    sys.stdin.read()
    os._exit(0)
volume.listdir()
print(volume.name, flush=True)
os.abort()
"""
    with subprocess.Popen([sys.executable, "-c", program], env=environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        name = process.stdout.readline().strip()
        assert process.wait() == -signal.SIGABRT
        assert name.startswith("ephemeral-")
        wait_until_deleted(name)


def test_a_temporary_volume(node):
    with remora.Volume.ephemeral() as volume:
        name = volume.name
        with volume.open("f", "w") as file:
            file.write("x")
        volume.commit()
    wait_until_deleted(name)
