"""What a commit reports, and group commits."""
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import nodes
import pytest

import remora

needs_fuse = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")


def test_unseen_files_are_logged(volume, node, caplog):
    """The handle's view removes a directory to which another writer has added a file."""
    node.cli("put", volume.name, "-", "/step/0", input=b"seen")
    volume._view.call("fs.remove", writes=True, path="step", recursive=True)
    node.cli("put", volume.name, "-", "/step/1", input=b"not seen")
    assert volume.commit().unseen == ["step"]
    assert [f"remora://{volume.name}/step was renamed or removed" in message for message in caplog.messages] == [True]


def write(volume, path):
    with volume.open(path, "w") as file:
        file.write(path)


def names(volume):
    return [entry.path for entry in volume.listdir()]


def test_handles_publish_one_commit(volume, monkeypatch):
    """The third rank has written nothing. A held handle does not reload by itself, so the commit has reloaded it."""
    monkeypatch.setenv("WORLD_SIZE", "3")
    monkeypatch.setenv("RANK", "0")
    second, idle = (remora.Volume.from_name(volume.name) for _ in range(2))
    write(second, "1")
    with ThreadPoolExecutor() as pool, volume.hold():
        write(volume, "0")
        others = [pool.submit(handle.commit, group="g", rank=rank) for rank, handle in ((1, second), (2, idle))]
        commit = volume.commit(group="g")
        assert names(volume) == ["0", "1"]
    assert [other.result() for other in others] == [commit] * 2
    assert [(entry.id, entry.paths) for entry in volume.log()] == [(commit.id, 2)]


def test_a_group_commit_refuses_an_open_file(volume):
    with volume.open("shard", "wb") as file:
        file.write(b"data")
        with pytest.raises(remora.Error, match="/shard is still open for writing"):
            volume.commit(group="g", size=1, rank=0)
    assert volume.commit(group="g", size=1, rank=0).size == 4


def test_a_failed_group_commit_keeps_the_files_unpublished(volume):
    write(volume, "shard")
    with pytest.raises(remora.Unavailable, match="of 2"):
        volume.commit(group="g", size=2, rank=0, timeout=0.2)
    with volume.batch_upload() as batch:  # It commits a view of its own.
        batch.put_file(__file__, "/other")
    assert names(remora.Volume.from_name(volume.name)) == ["other"]
    assert volume.commit(group="g", size=1, rank=0).paths == 1


@pytest.mark.parametrize("arguments, text", [
    ({"rank": 0}, "need `group`"), ({"group": "g", "rank": 0}, "WORLD_SIZE"), ({"group": "g", "size": 1, "rank": -1}, "whole number"),
    ({"group": "g", "size": 1, "rank": 1}, "ranks 0 to 0"), ({"group": "", "size": 1, "rank": 0}, "printable"),
    ({"group": "g", "size": 1, "rank": 0, "timeout": 0}, "timeout")])
def test_bad_arguments(volume, monkeypatch, arguments, text):
    monkeypatch.delenv("WORLD_SIZE", raising=False)
    write(volume, "shard")
    with pytest.raises(remora.Invalid, match=text):
        volume.commit(**arguments)
    assert volume.log() == []


def test_an_interrupted_rank_leaves_although_its_connection_stays_open(volume, node):
    def wait_arrived(count):
        while not any(message[2][1].get("arrived") == count for message in api.unpacker):
            api._receive()

    def interrupt(_):
        wait_arrived(2)
        signal.pthread_kill(threading.main_thread().ident, signal.SIGINT)

    with node.api() as api:
        api.send("view.group_commit", view=api.view(volume.name), group="g", size=3, rank=1)
        with nodes.Threads(interrupt), pytest.raises(KeyboardInterrupt):
            volume.commit(group="g", size=3, rank=0)
        wait_arrived(1)


@needs_fuse
def test_a_rank_commits_its_mount(volume, tmp_path):
    with volume.with_mount_options(commit="manual").mount(tmp_path / "mount"):
        (tmp_path / "mount" / "shard").write_text("mounted")
        other = remora.Volume.from_name(volume.name)
        write(other, "opened")
        with pytest.raises(remora.Invalid, match="changes in several"):
            other.commit(group="g", size=1, rank=0)
        assert volume.commit(group="g", size=1, rank=0).paths == 1
        assert other.commit(group="g", size=1, rank=0).paths == 1
    assert names(volume) == ["opened", "shard"]
