"""Lines that a program appends merge with those of another writer, as they do in a mount."""
import contextlib

import nodes
import pytest

import remora


@contextlib.contextmanager
def with_commit(volume, request):
    with volume.open("log", "a") as file:
        yield file
    volume.commit()


@contextlib.contextmanager
def with_dropped_handle(volume, request):
    with remora.Volume.from_name(volume.name).open("log", "a") as file:
        yield file


@contextlib.contextmanager
def with_fsspec(volume, request):
    with request.getfixturevalue("fs").open(f"{volume.name}/log", "a") as file:
        yield file


@pytest.mark.parametrize("before", [None, "", "first\n"], ids=["new", "empty", "text"])
@pytest.mark.parametrize("appending", [with_commit, with_dropped_handle, with_fsspec])
def test_two_writers_keep_their_lines(volume, request, caplog, appending, before):
    rival = remora.Volume.from_name(volume.name)
    if before is not None:
        with rival.open("log", "w") as file:
            file.write(before)
        rival.commit()

    with appending(volume, request) as file:
        file.write("ours\n")
        with rival.open("log", "a") as other:
            other.write("theirs\n")
        rival.commit()
    del file

    assert rival.open("log").read() == f"{before or ''}theirs\nours\n"
    assert [entry.path for entry in rival.listdir()] == ["log"]
    assert caplog.text == ""


def test_the_other_writer_is_on_another_node():
    with nodes.Cluster(1) as cluster:
        second = cluster.add("n2").start()
        second.wait_cluster()
        handles = [remora.Volume.from_name("v", create_if_missing=True, socket=node.socket) for node in (cluster[1], second)]

        for expected in ("0\n1\n", "0\n1\n0\n1\n"):
            for number, handle in enumerate(handles):
                with handle.open("log", "a") as file:
                    file.write(f"{number}\n")
            for handle in handles:
                handle.commit()
            assert handles[0].open("log").read() == expected
