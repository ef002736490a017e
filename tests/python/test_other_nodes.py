"""Files that lie on another node, read from one that has only heard of them."""
import io
import os

import nodes
import pytest

import remora

SIZE = 64 << 20


@pytest.fixture(scope="module")
def place():
    """A file of a volume on the first node, and the socket of the second one."""
    with nodes.Cluster(1) as cluster:
        second = cluster.add("n2").start()
        second.wait_cluster()
        data = os.urandom(SIZE)
        volume = remora.Volume.from_name("v", create_if_missing=True, socket=cluster[1].socket)
        with volume.batch_upload() as batch:
            for name in ("in-parts", "in-pieces", "at-once"):
                batch.put_file(io.BytesIO(data), f"/{name}")
        yield data, second


def test_a_node_that_may_only_read():
    """Its credential is the reason, and is named before anything is written."""
    with nodes.Cluster(1) as cluster:
        cluster[1].cli("volume", "create", "v")
        key = f"{cluster.directory}/lesser"
        nodes.run("keygen", key, "--from", cluster.key, "--role", "cache", "--volume", "v:ro", check=True)
        cache = cluster.add("cache", key=key).start()
        cache.wait_cluster()
        volume = remora.Volume.from_name("v", socket=cache.socket)
        for _ in range(2):  # before it has read anything, and after
            with pytest.raises(PermissionError, match="this node's credential may not"):
                volume.open("new", "w")
            assert volume.listdir() == []


def is_here(node, path):
    with node.api() as api:
        return api.call("fs.stat", view=api.view("v"), path=path)["complete"]


def test_a_part_is_read_without_the_rest(place):
    fsspec = pytest.importorskip("fsspec")
    data, second = place
    fsspec.register_implementation("remora", "remora.fsspec.RemoraFileSystem", clobber=True)
    with fsspec.open("remora://v/in-parts", "rb", socket=second.socket) as file:
        file.seek(SIZE // 2)
        assert file.read(1000) == data[SIZE // 2 :][:1000]
        assert file.size == SIZE
        assert not is_here(second, "in-parts")
        file.seek(-10, os.SEEK_END)
        assert file.read() == data[-10:]


def test_a_file_is_read_while_it_arrives(place):
    data, second = place
    volume = remora.Volume.from_name("v", socket=second.socket)
    pieces = volume.read_file("in-pieces")
    first = next(pieces)
    assert first + b"".join(pieces) == data


def test_a_file_is_opened_once_it_is_here(place):
    data, second = place
    with remora.Volume.from_name("v", socket=second.socket).open("at-once", "rb") as file:
        assert is_here(second, "at-once")
        assert file.read() == data


def test_what_lies_here_is_ours_to_say(place):
    data, second = place
    volume = remora.Volume.from_name("v", socket=second.socket)
    volume.evict()
    assert volume.warm("/in-parts", "/in-pieces") == remora.Warmth(files=2, size=2 * SIZE, missing=SIZE)  # the bytes of both are the same
    volume.pin("/in-parts")
    assert volume.pins() == [remora.Pin(path="in-parts", files=1, size=SIZE, present=SIZE)]
    assert volume.evict() == 0
    volume.unpin()
    with pytest.raises(FileNotFoundError):
        volume.unpin("/in-parts")
    assert volume.evict("/in-parts") == SIZE
    with pytest.raises(FileNotFoundError):
        volume.warm("/nowhere")


def test_a_file_larger_than_the_cache():
    data = os.urandom(24 << 20)
    with nodes.Cluster(1) as cluster:
        cache = cluster.add("cache", "--cache-size", str(16 << 20)).start()
        cache.wait_cluster()
        with remora.Volume.from_name("v", create_if_missing=True, socket=cluster[1].socket).batch_upload() as batch:
            batch.put_file(io.BytesIO(data), "/large")
        volume = remora.Volume.from_name("v", socket=cache.socket)
        with volume.open("large", "rb") as file:
            assert file.read(100) == data[:100]
            file.seek(-100, os.SEEK_END)
            assert file.read() == data[-100:]
        assert b"".join(volume.read_file("large")) == data
