"""A program that works in mounted directories, and publishes them by the volume's calls."""
import concurrent.futures
import contextlib
import ctypes
import os
import subprocess
import sys

import nodes
import pytest

import remora

pytestmark = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")


def put(node, volume, path, text):
    """As somebody else."""
    node.cli("put", "-f", volume.name, "-", path, input=text.encode())


def test_a_mounted_volume(volume, node, tmp_path):
    with volume.mount(tmp_path / "data") as data:
        with open(f"{data}/mine", "w") as file:
            file.write("mine")
        volume.commit()
        assert node.cli("cat", volume.name, "mine").stdout == b"mine"
        put(node, volume, "/theirs", "theirs")
        assert os.listdir(data) == ["mine"]
        volume.reload()
        assert sorted(os.listdir(data)) == ["mine", "theirs"]
    assert not os.path.ismount(data)


def test_a_rank_in_a_mount_survives_a_restart_of_its_node(monkeypatch):
    with nodes.Alone() as node, concurrent.futures.ThreadPoolExecutor() as pool:
        monkeypatch.setenv("REMORA_SOCKET", node.socket)
        volume, top = remora.Volume.from_name("v", create_if_missing=True), os.path.join(node.directory, "mount")
        node.cli("mount", "v", top, "--commit", "manual")
        with open(f"{top}/shard", "w") as file:
            file.write("0")
        rank = pool.submit(volume.commit, group="g", size=2, rank=0)
        with node.api() as api:
            view = api.call("mount.list")["mounts"][0]["view"]
            nodes.wait_for("the rank does not arrive", lambda: api.call("view.group_state", view=view)["fragment"])
        node.stop()
        node.start().wait_cluster()
        with node.api() as api:
            api.call("view.group_commit", view=api.view("v"), group="g", size=2, rank=1)
        assert rank.result().paths == 1
        assert node.cli("cat", "v", "shard").stdout == b"0"


def test_a_mount_verifies(volume, node, tmp_path):
    with volume.mount(tmp_path, verify=True), node.api() as api:
        assert [mount["verify"] for mount in api.call("mount.list")["mounts"] if mount["volume"] == volume.name] == [True]


def test_a_shared_mount_needs_no_commit(volume, tmp_path):
    with volume.mount(tmp_path, shared=True):
        (tmp_path / "closed").write_bytes(b"data")
        assert b"".join(volume.read_file("closed")) == b"data"
        (tmp_path / "closed").unlink()


def test_only_a_shared_mount_has_a_cache_time(volume, node, tmp_path):
    with volume.mount(tmp_path, shared=True, cache_time=0.5), node.api() as api:
        assert [mount["cache_time_ms"] for mount in api.call("mount.list")["mounts"] if mount["volume"] == volume.name] == [500]
    for shared, seconds in (False, 1), (True, -1):
        with pytest.raises(remora.Invalid, match="cache.time"), volume.mount(tmp_path, shared=shared, cache_time=seconds):
            pass


def test_a_scratch_mount_publishes_nothing(volume, tmp_path):
    with volume.mount(tmp_path, scratch=True):
        (tmp_path / "temporary").write_bytes(b"data")
        volume.commit()
    assert "temporary" not in [entry.path for entry in volume.listdir("/")]


def test_a_mounted_volume_is_held(volume, node, tmp_path):
    def held():
        with node.api() as api:
            return [mount["held"] for mount in api.call("mount.list")["mounts"] if mount["volume"] == volume.name]

    with volume.mount(tmp_path):
        with volume.hold(), volume.hold():
            assert held() == [True]
        assert held() == [False]


def test_options_are_for_mounts(volume, node, tmp_path):
    put(node, volume, "/models/m", "weights")
    part = volume.with_mount_options(read_only=True, sub_path="/models")
    assert [entry.path for entry in part.listdir()] == ["models"]
    with part.mount(tmp_path) as place:
        assert os.listdir(place) == ["m"]
        with pytest.raises(OSError, match="Read-only"):
            open(f"{place}/new", "w")
        put(node, volume, "/models/n", "more")
        part.reload()
        assert sorted(os.listdir(place)) == ["m", "n"]


@contextlib.contextmanager
def fuse_mount(path, kind="fuse", source="none"):
    """Yields the descriptor of a FUSE mount that has no server yet. By default it is listed as gVisor lists mounts."""
    libc = ctypes.CDLL(None, use_errno=True)
    path.mkdir()
    fd = os.open("/dev/fuse", os.O_RDWR)
    options = f"fd={fd},rootmode=40000,user_id=0,group_id=0,default_permissions,allow_other"
    assert libc.mount(source.encode(), bytes(path), kind.encode(), 0, options.encode()) == 0, os.strerror(ctypes.get_errno())
    try:
        yield fd
    finally:
        os.close(fd)
        libc.umount2(bytes(path), 2)  # MNT_DETACH


@pytest.fixture
def own_mounts_only(tmp_path, monkeypatch):
    """Hides the mounts of other tests that run on this machine."""
    candidates = remora.mounts._candidates
    monkeypatch.setattr("remora.mounts._candidates", lambda: [one for one in candidates() if one.path.startswith(str(tmp_path))])


def test_a_mount_without_a_subtype(volume, node, tmp_path, own_mounts_only, caplog):
    """It is found by its attribute, although a foreign mount does not answer."""
    place = tmp_path / "data"
    with node.api() as api, fuse_mount(tmp_path / "stalled"), fuse_mount(place) as fd:
        view = api.call("view.open", volume=volume.name, label="plain")["view"]
        api.call("mount.create", fds=[fd], view=view, path=str(place), fd=0)
        (place / "mine").write_text("mine")
        assert volume.commit().paths == 1
        put(node, volume, "/theirs", "theirs")
        volume.reload()
        assert sorted(os.listdir(place)) == ["mine", "theirs"]
        api.call("mount.remove", view=view)
    assert caplog.text == ""


def test_unrelated_mounts_do_not_block_a_commit(volume, node, tmp_path, own_mounts_only, monkeypatch, caplog):
    monkeypatch.setattr("remora.mounts.PROBE_S", 0.2)
    with fuse_mount(tmp_path / "plain"), fuse_mount(tmp_path / "other-node", "fuse.remora", "remora:other"), \
            fuse_mount(tmp_path / "sshfs", "fuse.sshfs"), node.api() as api:
        volume.commit()
        assert caplog.text == ""  # The node has no view that could be mounted, so nothing was probed.
        api.call("view.open", volume=volume.name, label="mounted elsewhere")
        volume.commit()
        assert sorted(os.path.basename(record.args[0]) for record in caplog.records) == ["other-node", "plain"]


def test_a_stalled_mount_without_a_subtype_is_unmounted(node, tmp_path):
    with fuse_mount(tmp_path / "data"):
        assert b"does not answer" in node.cli("umount", "--timeout", "1", str(tmp_path / "data")).stderr
        assert not os.path.ismount(tmp_path / "data")


PROGRAM = """
import os, sys, remora
place, name = sys.argv[1:]
volume = remora.Volume.from_name(name)
with open(f"{place}/mine", "w") as file:
    file.write("mine")
assert volume.commit().paths == 1
other = remora.Volume.from_name(name)
assert other.open("mine").read() == "mine"
with other.batch_upload() as batch:
    batch.put_file(sys.stdin.buffer, "/theirs")
assert not os.path.exists(f"{place}/theirs")
volume.reload()
assert open(f"{place}/theirs").read() == "theirs"
"""


def test_within_remora_run(volume, node, tmp_path):
    """Where the mounts are this program's own, and the node has never heard of their paths."""
    place = tmp_path / "data"
    package = os.path.dirname(os.path.dirname(remora.__file__))
    command = [nodes.REMORA, "run", "-v", f"{volume.name}:{place}:commit=success", "--", sys.executable, "-c", PROGRAM, str(place), volume.name]
    subprocess.run(command, env={**os.environ, "PYTHONPATH": package}, input=b"theirs", check=True)
    assert node.cli("cat", volume.name, "mine").stdout == b"mine"


def test_the_end_of_a_hold_does_not_publish_a_loser(volume, node, tmp_path):
    node.cli("mount", volume.name, str(tmp_path))
    try:
        with pytest.raises(remora.Conflict), volume.hold():
            (tmp_path / "n").write_bytes(b"loser")
            put(node, volume, "/n", "winner")
            volume.commit(if_unchanged=True)
    finally:
        node.cli("umount", str(tmp_path))
    assert node.cli("cat", volume.name, "n").stdout == b"winner"
    node.cli("discard", volume.name, "-y")
