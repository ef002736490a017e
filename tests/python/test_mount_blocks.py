"""remora.mount: files reach the volume however a function runs or ends, and the last worker unmounts."""
import asyncio
import concurrent.futures
import contextlib
import inspect
import multiprocessing
import os
import pickle
import signal
import subprocess
import sys
import textwrap

import nodes
import pytest

import remora

pytestmark = pytest.mark.skipif(
    not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root"
)

NOBODY = 65534


@pytest.fixture(scope="module")
def shared_node():
    """No background commit can stand in for a final one."""
    with nodes.Alone("--background-commit", "3600") as node:
        yield node


@pytest.fixture
def top(tmp_path):
    return tmp_path / "data"


def committed(volume):
    return {entry.path: b"".join(volume.read_file(entry.path)).decode() for entry in volume.listdir()}


def is_mounted(path):
    with open("/proc/self/mountinfo") as table:
        return f" {path} " in table.read()


@contextlib.contextmanager
def program(volume, top, text, prefix=()):
    """Runs the text with the variables `top` and `mount`, and yields the process after its first line."""
    head = f"import os, pathlib, signal, sys, time, remora\ntop = pathlib.Path({str(top)!r})\n"
    head += f"mount = remora.mount({{top: {volume.name!r}}})\n"
    command = [*prefix, sys.executable, "-uc", head + textwrap.dedent(text)]
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}

    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout.readline()
            yield process
        finally:
            process.kill()


WRITE_AND_WAIT = """
with mount:
    (top / "f").write_text("saved")
    print()
    while True:
        time.sleep(0.05)
"""


# Functions


def plain(body):
    return body()


def generator(body):
    yield None
    yield body()


async def coroutine(body):
    await asyncio.sleep(0)
    return body()


async def async_generator(body):
    yield None
    yield body()


def finish(result):
    async def collect():
        return [item async for item in result]

    if inspect.isgenerator(result):
        return list(result)[-1]
    if inspect.isasyncgen(result):
        return asyncio.run(collect())[-1]
    return asyncio.run(result) if inspect.iscoroutine(result) else result


@pytest.mark.parametrize("is_hidden", [False, True])
@pytest.mark.parametrize("function", [plain, generator, coroutine, async_generator])
def test_each_kind_of_function_commits_when_it_returns_or_raises(volume, top, function, is_hidden):
    decorated = remora.mount(volumes={top: volume})((lambda body: function(body)) if is_hidden else function)

    assert finish(decorated(lambda: (top / "returned").write_text("1"))) == 1
    with pytest.raises(ZeroDivisionError):
        finish(decorated(lambda: (top / "raised").write_text("2") / 0))

    assert committed(volume) == {"returned": "1", "raised": "2"}
    assert os.listdir(top) == []


def test_an_async_generator_gets_what_is_thrown_into_it(volume, top):
    @contextlib.asynccontextmanager
    @volume.mount(top)
    async def lifespan():
        with contextlib.suppress(KeyError):
            yield
        (top / "f").write_text("handled")

    async def main():
        async with lifespan():
            raise KeyError

    asyncio.run(main())
    assert committed(volume) == {"f": "handled"}


def test_a_task_that_is_cancelled_while_it_mounts_leaves_no_mount(volume, top):
    async def main():
        task = asyncio.create_task(volume.mount(top)(asyncio.Event().wait)())
        await asyncio.sleep(0)
        task.cancel()
        await asyncio.wait([task])

    asyncio.run(main())
    assert not is_mounted(top)


def test_names_tags_and_inner_directories(volume, top):
    with volume.mount(top):
        (top / "f").write_text("tagged")
    volume.tag("v1")

    sources = {top / "inner": f"{volume.name}@v1", top: f"{volume.name}-new"}
    with remora.mount(sources, create_if_missing=True) as volumes, remora.mount(sources):
        (top / "copy").write_text((top / "inner/f").read_text())

    assert volumes[top].open("copy").read() == "tagged"
    assert not is_mounted(top)


# Workers


def work(mount, top, number):
    with mount:
        (top / str(number)).write_text("done")


@pytest.mark.parametrize("kind", ["thread", "fork", "spawn"])
def test_workers_come_and_go(volume, top, kind):
    mount = remora.mount({top: volume})
    if kind == "thread":
        pool = concurrent.futures.ThreadPoolExecutor(3)
    else:  # A spawned worker needs the module "nodes" to import this one.
        context = multiprocessing.get_context(kind)
        pool = concurrent.futures.ProcessPoolExecutor(3, context, exec, ("import conftest",))

    with pool:
        for future in [pool.submit(work, mount, top, number) for number in range(12)]:
            future.result()

    assert len(committed(volume)) == 12
    assert os.listdir(top) == []


def test_a_worker_starts_from_the_latest_commit_and_publishes_no_half_written_files(node, volume, top):
    node.cli("put", volume.name, "-", "/old", input=b"whole")
    mount = volume.mount(top)

    with mount, open(top / "old", "wb", buffering=0) as rewritten:
        rewritten.write(b"\0half")
        node.cli("put", volume.name, "-", "/input", input=b"later")
        with pickle.loads(pickle.dumps(mount)):
            (top / "output").write_text((top / "input").read_text())

        assert committed(volume) == {"old": "whole", "input": "later", "output": "later"}
        assert is_mounted(top)


def test_a_workers_commit_does_not_wait_for_a_rewrite(node, volume, top):
    node.cli("put", volume.name, "-", "/old", input=b"whole")

    with volume.mount(top), open(top / "old", "wb", buffering=0) as rewritten:
        rewritten.write(b"\0new")
        with volume.mount(top):
            subprocess.run(["mv", top / "old", top / "renamed"], check=True)
            (top / "output").write_text("result")

        assert committed(volume) == {"renamed": "whole", "output": "result"}

    assert committed(volume) == {"renamed": "\0new", "output": "result"}


def test_a_forked_child_neither_ends_nor_prolongs_its_parents_block(volume, top):
    text = """
    with mount:
        if os.fork() == 0:
            sys.exit()
        os.wait()
        with mount:
            pass
        assert os.path.ismount(top)

        reader, writer = os.pipe()
        if os.fork() == 0:
            os.close(writer)
            os._exit(len(os.read(reader, 1)))
    assert not os.path.ismount(top)
    assert signal.getsignal(signal.SIGTERM) == signal.SIG_DFL
    print()
    """
    with program(volume, top, text) as process:
        assert process.wait() == 0


def test_a_refusal_ends_the_other_mounts_of_the_block(volume, top, tmp_path):
    sources = {tmp_path / "a": volume, top: volume.with_mount_options(read_only=True)}
    with volume.mount(top):
        with pytest.raises(FileExistsError, match="cannot share"), remora.mount(sources):
            pass
        assert is_mounted(top) and not is_mounted(tmp_path / "a")


def test_a_block_uses_the_mount_of_remora_run(volume, top):
    run = [nodes.REMORA, "run", "-v", f"{volume.name}:{top}", "--"]
    with program(volume, top, WRITE_AND_WAIT, run) as process:
        assert not is_mounted(top)
        process.terminate()
        process.wait()
    assert committed(volume) == {"f": "saved"}


# Endings


def test_a_block_fails_if_its_change_in_place_conflicts(volume, node, top):
    node.cli("put", volume.name, "-", "/db", input=b"\0old")
    with pytest.raises(remora.Conflict, match=r"lost\+found-"), volume.mount(top):
        with open(top / "db", "r+b") as file:
            file.write(b"\0one")
        node.cli("put", "--force", volume.name, "-", "/db", input=b"\0two")

    assert not is_mounted(top)
    assert volume.open("db", "rb").read() == b"\0two"


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGINT])
def test_a_signal_ends_the_program_after_its_commit(volume, top, number):
    """This process keeps the mount, so no unmount can stand in for that commit."""
    text = "signal.signal(signal.SIGINT, signal.default_int_handler)" + WRITE_AND_WAIT
    with volume.mount(top), program(volume, top, text) as process:
        process.send_signal(number)
        assert process.wait() == -number
        assert committed(volume) == {"f": "saved"}


def test_a_framework_can_take_sigterm_over(volume, top):
    text = """
    mount.start()
    former = signal.signal(signal.SIGTERM, lambda *arguments: former(*arguments))
    signal.raise_signal(signal.SIGTERM)
    print((top / "f").write_text("saved"))
    """
    with volume.mount(top), program(volume, top, text) as process:
        assert process.wait() == 0
        assert committed(volume) == {"f": "saved"}


@pytest.mark.parametrize("restart", [None, signal.SIGKILL, signal.SIGTERM])
def test_a_killed_program_leaves_its_files_and_no_mount(node, volume, top, restart):
    with program(volume, top, WRITE_AND_WAIT):
        if restart is not None:
            node.process.send_signal(restart)
            node.process.wait()
            node.start().cli("wait", "--mount", str(top))
        with volume.mount(top):
            pass
        (top / "later").write_text("too")

    nodes.wait_for("the mount stays", lambda: not is_mounted(top))
    nodes.wait_for("nothing is committed", lambda: committed(volume) == {"f": "saved", "later": "too"})


def test_the_directory_of_a_killed_program_is_free_at_once(volume, top):
    with program(volume, top, "print(mount.start()); signal.pause()"):
        pass
    with volume.mount(top, scratch=True):
        pass


def test_the_node_commits_in_the_background(top):
    with nodes.Alone("--background-commit", "1") as node:
        with remora.mount({top: "v"}, create_if_missing=True, socket=node.socket) as volumes:
            (top / "f").write_text("saved")
            nodes.wait_for("nothing is committed", lambda: committed(volumes[top]) == {"f": "saved"})


# Mistakes


def test_a_mount_that_is_never_entered_says_so(volume, top, caplog):
    volume.mount(top)
    assert caplog.text.count(f"nothing is mounted at {top}") == 1

    result_of_cell = volume.mount(top)
    volume.commit()
    assert caplog.text.count(f"nothing is mounted at {top}") == 2
    assert "NOT mounted" in repr(result_of_cell)


def test_a_decorator_above_staticmethod_is_refused(volume, top):
    with pytest.raises(TypeError, match="directly above"):
        volume.mount(top)(staticmethod(print))


def test_a_name_of_modal_is_answered_with_its_replacement():
    with pytest.raises(AttributeError, match="s3://BUCKET/PREFIX"):
        remora.CloudBucketMount("bucket")
    with pytest.raises(ImportError, match="@remora.mount"):
        exec("from remora import App")
    assert not hasattr(remora, "Image") and not hasattr(remora, "no_such_name")


def test_every_public_name_of_modal_exists_or_has_a_replacement():
    names = """App Client CloudBucketMount Cls Cluster Cron Dict Environment Error FilePatternMatcher Function
        FunctionCall Image OutboundPolicy OutboundRoute Period Probe Proxy Queue Retries Sandbox SandboxSnapshot
        SchedulerPlacement Secret Server Tunnel Volume Workspace asgi_app batched billing clustered concurrent
        current_function_call_id current_input_id enable_output enter exit experimental fastapi_endpoint forward
        interact is_local method parameter sessioned types web_endpoint web_server wsgi_app"""  # of 1.7.1

    for name in set(names.split()) - {"Error", "Volume"}:
        with pytest.raises(AttributeError, match=f"In place of modal.{name}: "):
            getattr(remora, name)


def test_a_missing_method_of_modals_volume_names_its_replacement(volume):
    with pytest.raises(AttributeError, match="Volume.from_name"):
        remora.Volume.from_id("vo-123")
    with pytest.raises(AttributeError, match="with_mount_options"):
        volume.read_only()
    assert not hasattr(volume, "object_id")


def test_a_hidden_working_directory_is_reported(volume, tmp_path, monkeypatch, caplog):
    monkeypatch.chdir(tmp_path)
    with volume.mount("."):
        assert "os.chdir()" in caplog.text


def test_a_mount_in_another_namespace_is_an_error(volume, top):
    text = """
    try:
        mount.start()
    except remora.Error as problem:
        print(str(problem).index("remora run -v"))
    """
    with program(volume, top, text, ["unshare", "--mount"]):
        assert not is_mounted(top)


def test_a_forbidden_directory_gets_a_remedy(volume, top):
    os.chown(top.parent, NOBODY, NOBODY)
    text = """
    try:
        mount.start()
    except PermissionError as problem:
        print(str(problem).index(f"sudo install -d -o 0 {top}"))
    """
    with program(volume, top, text, ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-all"]):
        assert not top.exists()
