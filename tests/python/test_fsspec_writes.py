"""A write through fsspec is published completely, or the program learns that it was not."""
import gc
import gzip
import os
import pickle
import subprocess
import sys

import nodes
import pytest

import remora

fsspec = pytest.importorskip("fsspec")


def committed(volume):
    return {entry.path: volume.open(entry.path, "rb").read() for entry in volume.iterdir() if entry.type == remora.FileEntryType.FILE}


@pytest.fixture
def v(volume):
    return volume.name


@pytest.mark.parametrize("source, target", [("d", "d/"), ("d/", "d"), ("d", "./d"), ("d/*", "d"), ("d/f", "d")])
def test_a_move_to_the_same_place_changes_nothing(fs, volume, v, source, target):
    fs.pipe({f"{v}/d/f": b"f", f"{v}/d/s/g": b"g"})
    fs.mv(f"{v}/{source}", f"{v}/{target}", recursive=True)
    assert committed(volume) == {"d/f": b"f", "d/s/g": b"g"}


def test_a_move_is_one_commit_and_removes_only_what_has_arrived(fs, volume, v):
    fs.pipe({f"{v}/d/f": b"f", f"{v}/d/s/f": b"g", f"{v}/e/h": b"h"})
    for source, target in [(f"{v}/d", f"{v}/d/s"), ([f"{v}/d/f", f"{v}/d/s/f"], [f"{v}/x", f"{v}/x"])]:
        with pytest.raises(remora.Invalid):
            fs.mv(source, target, recursive=True)
    fs.mv(f"{v}/d/*", f"{v}/e/")
    assert committed(volume) == {"e/f": b"f", "d/s/f": b"g", "e/h": b"h"}
    assert len(volume.log()) == 1 + 1


def test_entries_move_up_into_a_directory_that_moves_too(fs, volume, v):
    fs.pipe({f"{v}/top/b/b/c/inner": b"inner", f"{v}/top/b/c/outer": b"outer"})
    fs.mv(f"{v}/top/b/", f"{v}/top/", recursive=True)
    assert committed(volume) == {"top/b/c/inner": b"inner", "top/c/outer": b"outer"}


@pytest.mark.parametrize("crosses", [False, True], ids=["one-volume", "two-volumes"])
def test_a_move_belongs_to_its_transaction(fs, volume, v, crosses):
    other = remora.Volume.from_name(f"{v}-2", create_if_missing=True)
    backup = f"{other.name if crosses else v}/k.old"
    fs.pipe(f"{v}/k", b"old")

    def replace():
        fs.mv(f"{v}/k", backup)
        fs.pipe_file(f"{v}/k", b"new", mode="create")

    with pytest.raises(ZeroDivisionError), fs.transaction:
        replace()
        raise ZeroDivisionError
    assert (committed(volume), committed(other)) == ({"k": b"old"}, {})

    with fs.transaction:
        replace()
    assert (fs.cat_file(f"{v}/k"), fs.cat_file(backup)) == (b"new", b"old")


def test_a_move_between_volumes_keeps_the_original_if_the_target_cannot_commit(fs, volume, v):
    other = remora.Volume.from_name(f"{v}-2", create_if_missing=True)
    fs.pipe({f"{v}/removed": b"1", f"{v}/moved": b"2"})
    with pytest.raises(FileExistsError), fs.transaction:
        fs.rm(f"{v}/removed")
        fs.mv(f"{v}/moved", f"{other.name}/moved")
        fs.pipe_file(f"{other.name}/lock", b"ours", mode="create")
        other.open("lock", "w").close()
        other.commit()
    assert committed(volume) == {"removed": b"1", "moved": b"2"}


def test_sources_in_several_volumes_arrive_inside_the_target(fs, v, tmp_path):
    remora.Volume.from_name("second-source", create_if_missing=True)
    sources = {f"{v}/f": b"f", "second-source/g": b"g"}
    fs.pipe(sources)
    for name in (v, "second-source"):  # Debian's fsspec keeps the volumes' names, but creates no parent directories.
        (tmp_path / "d" / name).mkdir(parents=True)
    fs.get(list(sources), f"{tmp_path}/d/")
    fs.mv(list(sources), f"{v}/d/")
    assert sorted(fs.cat(fs.find(f"{v}/d")).values()) == [b"f", b"g"]
    assert sorted(path.read_bytes() for path in (tmp_path / "d").rglob("*") if path.is_file()) == [b"f", b"g"]


def test_a_pattern_empties_a_volume(fs, v):
    fs.pipe(f"{v}/d/f", b"f")
    fs.rm(f"{v}/**", recursive=True)
    assert fs.ls(v) == []


def test_rmdir_keeps_a_file(fs, v):
    fs.pipe(f"{v}/f", b"f")
    with pytest.raises(NotADirectoryError):
        fs.rmdir(f"{v}/f")


def test_exclusive_creation_replaces_nothing(fs, volume, v):
    first, second = fs.open(f"{v}/f", "xb"), fs.open(f"{v}/f", "xb")
    with first:
        first.write(b"first")
    with pytest.raises(FileExistsError), second:
        second.write(b"second")
    with pytest.raises(FileExistsError):
        fs.open(f"{v}/f", "xb")
    assert committed(volume) == {"f": b"first"}


def test_a_dropped_file_is_published_at_once(fs, volume, v):
    gc.disable()
    try:
        pickle.dump([1], fs.open(f"{v}/pickle", "wb"))
        fs.open(f"{v}/text", "w").write("text")
        fs.open(f"{v}/text", "a").write(" and more")
        fs.open(f"{v}/packed", "wb", compression="gzip").write(b"packed")
        files = committed(volume)
    finally:
        gc.enable()
    assert (pickle.loads(files["pickle"]), files["text"], gzip.decompress(files["packed"])) == ([1], b"text and more", b"packed")


def test_the_collector_closes_a_file_during_a_request(fs, volume, v, monkeypatch):
    """The file is part of a reference cycle, and the collector runs while this thread reads the connection."""
    receive = remora.connection.Connection._receive
    gc.disable()
    try:
        cycle = [fs.open(f"{v}/f", "w")]
        cycle[0].write("buffered")
        cycle.append(cycle)
        del cycle
        with monkeypatch.context() as patch:
            patch.setattr(remora.connection.Connection, "_receive", lambda self: (gc.collect(), receive(self))[1])
            volume.info()
    finally:
        gc.enable()
    nodes.wait_for("the file is not published", lambda: committed(volume) == {"f": b"buffered"})


@pytest.mark.parametrize("ending, expected, message", [
    ("", {"f": b"text"}, ""),
    ("if os.fork() == 0: sys.exit()\nos.wait(); file.write('!')", {"f": b"text!"}, ""),
    ("1 / 0", {}, "/f is not published"),
], ids=["exit", "fork", "crash"])
def test_a_file_is_still_open_when_the_program_ends(volume, v, ending, expected, message):
    program = f"""
import os, sys, fsspec, remora.fsspec
fsspec.register_implementation("remora", remora.fsspec.RemoraFileSystem, clobber=True)
file = fsspec.open("remora://{v}/f", "w").open()
file.write("text")
{ending}
"""
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}
    errors = subprocess.run([sys.executable, "-c", program], env=environment, stderr=subprocess.PIPE, text=True).stderr
    assert message in errors if message else errors == ""
    assert committed(volume) == expected
    assert len(volume.log()) == len(expected)


@pytest.mark.parametrize("compression", [None, "gzip"])
@pytest.mark.parametrize("mode", ["w", "wb", "a"])
def test_a_block_that_raises_publishes_nothing(fs, volume, v, mode, compression):
    fs.pipe(f"{v}/f", b"old")
    for opener in (fs.open, fsspec.open):
        with pytest.raises(ZeroDivisionError), opener(f"remora://{v}/f", mode, compression=compression) as file:
            file.write(b"half" if "b" in mode else "half")
            raise ZeroDivisionError
        del file
        assert committed(volume) == {"f": b"old"}


def test_a_file_is_written_while_an_exception_is_handled(fs, volume, v):
    try:
        raise ZeroDivisionError
    except ZeroDivisionError:
        with fsspec.open(f"remora://{v}/report", "w") as file:
            file.write("report")
    assert committed(volume) == {"report": b"report"}


def test_an_unknown_encoding_leaves_no_empty_file(fs, volume, v):
    fs.pipe(f"{v}/f", b"old")
    for opener, path in ((fs.open, f"{v}/f"), (volume.open, "f")):
        with pytest.raises(LookupError):
            opener(path, "w", encoding="unknown")
    gc.collect()
    volume.commit()
    assert committed(volume) == {"f": b"old"}


def test_a_transaction_that_only_updates(fs, volume, v):
    fs.pipe(f"{v}/f", b"old")
    with fs.transaction:
        with fs.open(f"{v}/f", "r+b") as file:
            file.write(b"new")
        assert committed(volume) == {"f": b"old"}
    assert committed(volume) == {"f": b"new"}


def test_a_transaction_includes_nested_transactions_and_open_files(fs, volume, v):
    with fs.transaction:
        fs.pipe(f"{v}/outer", b"1")
        with fs.transaction:
            fs.pipe(f"{v}/inner", b"2")
        file = fsspec.core.OpenFile(fs, f"{v}/open", "w").open()
        file.write("3")
        assert committed(volume) == {}
    assert committed(volume) == {"outer": b"1", "inner": b"2", "open": b"3"}
    assert len(volume.log()) == 1


def replace_by_writing(fs, v):
    fs.rm(f"{v}/data", recursive=True)
    assert not fs.exists(f"{v}/data") and fs.ls(v, detail=False) == [f"{v}/staged"]
    fs.mkdir(f"{v}/data")
    fs.pipe_file(f"{v}/data/0", b"new", mode="create")
    fs.rm_file(f"{v}/staged/0")
    fs.rmdir(f"{v}/staged")


def replace_by_moving(fs, v):
    fs.rm(f"{v}/data", recursive=True)
    fs.mv(f"{v}/staged", f"{v}/data", recursive=True)


def replace_by_copying(fs, v):
    fs.pipe(f"{v}/data/2", b"superseded")
    fs.rm(f"{v}/data/*")
    for _ in range(2):
        fs.copy(f"{v}/staged/0", f"{v}/data/0")
    fs.rm(f"{v}/staged", recursive=True)
    assert fs.cat_file(f"{v}/data/0") == b"new"


@pytest.mark.parametrize("replace", [replace_by_writing, replace_by_moving, replace_by_copying])
def test_a_transaction_replaces_a_data_set_or_keeps_it(fs, volume, v, replace):
    before = {"data/0": b"old", "data/1": b"old", "staged/0": b"new"}
    fs.pipe({f"{v}/{path}": data for path, data in before.items()})

    with pytest.raises(ZeroDivisionError), fs.transaction:
        replace(fs, v)
        raise ZeroDivisionError
    assert committed(volume) == before

    with fs.transaction:
        replace(fs, v)
        assert committed(volume) == before
    assert committed(volume) == {"data/0": b"new"}
    assert len(volume.log()) == 1 + 1


def test_two_volumes_exchange_files_only_outside_a_transaction(fs, volume, v):
    other = remora.Volume.from_name(f"{v}-2", create_if_missing=True)
    fs.pipe({f"{v}/a": b"a", f"{other.name}/b": b"b"})
    sources, targets = [f"{v}/a", f"{other.name}/b"], [f"{other.name}/a", f"{v}/b"]

    with pytest.raises(remora.Invalid, match="both from and to"), fs.transaction:
        fs.mv(sources, targets)
    assert (committed(volume), committed(other)) == ({"a": b"a"}, {"b": b"b"})

    fs.mv(sources, targets)
    assert (committed(volume), committed(other)) == ({"b": b"b"}, {"a": b"a"})


def test_files_are_published_after_a_commit_has_failed(fs, volume, v):
    with pytest.raises(OSError, match="nested"), fs.transaction:
        fs.pipe(f"{v}/cancelled", b"1")
        with pytest.raises(ZeroDivisionError), fs.transaction:
            raise ZeroDivisionError
    fs.pipe(f"{v}/later", b"2")
    assert committed(volume) == {"later": b"2"}


def test_a_concurrent_append_of_binary_data_is_reported(fs, v, caplog):
    fs.pipe(f"{v}/log", b"\x000")
    with fs.open(f"{v}/log", "ab") as one, fs.open(f"{v}/log", "ab") as other:
        one.write(b"\x001")
        other.write(b"\x002")
    assert f"remora://{v}/log was changed by another writer" in caplog.text


def test_a_name_passes_to_another_volume(fs, v):
    fs.pipe(f"{v}/old", b"old")
    assert fs.exists(f"{v}/old")
    remora.Volume.rename(v, "former")
    fs.mkdir(v)
    fs.pipe(f"{v}/new", b"new")
    assert fs.find(v) == [f"{v}/new"]


def test_an_outage_is_not_a_missing_file(fs, tmp_path, monkeypatch):
    monkeypatch.setattr("remora.connection.START_S", 0)
    unreachable = fsspec.filesystem("remora", socket=str(tmp_path / "none"))
    for ask in (unreachable.exists, unreachable.isfile, unreachable.isdir, unreachable.find, lambda path: list(unreachable.walk(path))):
        with pytest.raises(remora.Unavailable):
            ask("v/f")


@pytest.mark.parametrize("source, expected", [("d/x", ["d/s/f", "y"]), ("d/s", ["d/x", "y/f"])])
def test_a_listed_source_leaves_a_directory_that_moves_to_itself(fs, volume, source, expected):
    v = volume.name
    fs.pipe({f"{v}/d/x": b"x", f"{v}/d/s/f": b"f"})
    fs.mv([f"{v}/d", f"{v}/{source}"], [f"{v}/d", f"{v}/y"])
    assert fs.find(v) == [f"{v}/{path}" for path in expected]


def test_a_listed_directory_that_moves_to_itself_keeps_its_entries(fs, volume):
    top = f"{volume.name}/top"
    files = [f"{top}/d/s/f", f"{top}/d/x", f"{top}/h"]
    fs.pipe(dict.fromkeys(files, b"data"))
    fs.mv([f"{top}/h", f"{top}/d"], top, recursive=True)
    assert fs.find(top) == files


def test_a_removal_with_a_depth_keeps_the_directories_of_deeper_files(fs, v):
    fs.pipe({f"{v}/top/near": b"1", f"{v}/top/below/far": b"2"})
    fs.mkdir(f"{v}/top/empty")
    fs.rm(f"{v}/top", recursive=True, maxdepth=1)
    assert [path.rsplit("/", 1)[1] for path in fs.ls(f"{v}/top", detail=False)] == ["below"]
    assert fs.cat_file(f"{v}/top/below/far") == b"2"
