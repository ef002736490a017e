"""Conditional commits, moves of tags, and fsspec's mode x."""
import threading
from concurrent.futures import ThreadPoolExecutor

import nodes
import pytest

import remora
from remora.view import View


def test_a_loser_repeats_its_work(volume, node):
    node.cli("put", volume.name, "-", "/counter", input=b"0")
    for attempt in range(2):
        with volume.hold():
            count = int(b"".join(volume.read_file("counter")))
            if attempt == 0:
                node.cli("put", "-f", volume.name, "-", "/counter", input=b"10")
            with volume.open("counter", "w") as file:
                file.write(str(count + 1))
        if attempt == 0:
            with pytest.raises(remora.Conflict, match="has changed /counter"):
                volume.commit(if_unchanged=True)
    assert volume.commit(if_unchanged=True).paths == 1
    assert node.cli("cat", volume.name, "counter").stdout == b"11"
    with pytest.raises(ValueError):
        volume.commit(if_unchanged=True, group="g", size=1, rank=0)


def test_a_tag_moves_only_from_where_it_is(volume):
    volume.tag("v1")
    volume.tag("v2")
    volume.at("v1").tag("live")
    volume.at("v2").tag("live", force=True, if_at="v1")
    with pytest.raises(remora.Conflict, match="is at v2"):
        volume.at("v1").tag("live", force=True, if_at="v1")
    with pytest.raises(ValueError):
        volume.tag("live", if_at="v2")


def test_mode_x_has_one_winner_across_nodes(monkeypatch):
    """All rivals have put their files before any of them commits."""
    fsspec = pytest.importorskip("remora.fsspec")
    barrier, commit = threading.Barrier(3), View.commit

    def commit_together(*arguments, **params):
        barrier.wait(60)
        return commit(*arguments, **params)

    def create(node):
        try:
            fsspec.RemoraFileSystem(socket=node.socket, skip_instance_cache=True).pipe_file("v/dir/lock", node.name.encode(), mode="create")
        except FileExistsError:
            assert node.cli("ls", "v", "dir/lock", "--local").stdout
            return None
        return node.name

    with nodes.Cluster(3) as cluster, ThreadPoolExecutor(3) as pool:
        cluster[1].cli("volume", "create", "v")
        monkeypatch.setattr(View, "commit", commit_together)
        winners = [name for name in pool.map(create, cluster.nodes) if name]
        assert winners == [cluster[1].cli("cat", "v", "dir/lock").stdout.decode()]


@pytest.mark.parametrize("others", [0, 250])  # The paths of 250 files exceed the limit for conditions.
def test_a_transaction_that_loses_publishes_nothing(fs, volume, node, others):
    with pytest.raises(FileExistsError), fs.transaction:
        for name in ["lock", *(f"{i:0200}" for i in range(others))]:
            fs.pipe_file(f"{volume.name}/{name}", b"mine", mode="create")
        node.cli("put", volume.name, "-", "/lock", input=b"theirs")
        fs.pipe_file(f"{volume.name}/data", b"mine")
    assert fs.ls(volume.name, detail=False) == [f"{volume.name}/lock"]


def test_a_transaction_creates_a_path_that_it_has_vacated(fs, volume):
    fs.pipe_file(f"{volume.name}/file", b"old")
    with fs.transaction:
        fs.pipe_file(f"{volume.name}/file", b"first")
        fs.mv(f"{volume.name}/file", f"{volume.name}/moved")
        fs.pipe_file(f"{volume.name}/file", b"second", mode="create")
    assert fs.cat_file(f"{volume.name}/file") == b"second"
