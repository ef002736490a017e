"""A file that is open while something else happens: an exit, a fork, a reload, or the end of a transaction."""
import errno
import gc
import gzip
import io
import os
import subprocess
import sys
import tarfile
import zipfile

import pytest

import remora

fsspec = pytest.importorskip("fsspec")


@pytest.fixture
def v(volume):
    return volume.name


def committed(fs, v):
    return {path[len(v) + 1:]: fs.cat_file(path) for path in fs.find(v)}


def run(v, program):
    """Runs a program in which `fs` is the file system and `path` a file, and returns its standard error."""
    start = f"""
import atexit, ctypes, gzip, io, multiprocessing, sys, tarfile, threading, zipfile
atexit.register(lambda: globals().get("at_exit", int)())
import fsspec, remora.fsspec
fsspec.register_implementation("remora", remora.fsspec.RemoraFileSystem, clobber=True)
fs, path, fork = fsspec.filesystem("remora"), "remora://{v}/f", multiprocessing.get_context("fork")
"""
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__))}
    return subprocess.run([sys.executable, "-c", start + program], env=environment, stderr=subprocess.PIPE, text=True, timeout=120).stderr


WRAPPERS = {
    "buffered": ("w = io.BufferedWriter(fs.open(path, 'wb')); w.write(b'data')", bytes),
    "gzip": ("w = gzip.open(fs.open(path, 'wb'), 'wb'); w.write(b'data')", gzip.decompress),
    "stack": ("w = gzip.open(io.BufferedWriter(fs.open(path, 'wb')), 'wt'); w.write('data')", gzip.decompress),
    "fsspec": ("w = fsspec.open(path, 'w', compression='gzip').open(); w.write('data')", gzip.decompress),
    "zip": ("w = zipfile.ZipFile(fs.open(path, 'wb'), 'w'); m = w.open('a', 'w'); m.write(b'data')",
            lambda data: zipfile.ZipFile(io.BytesIO(data)).read("a")),
    "tar": ("w = tarfile.open(fileobj=fs.open(path, 'wb'), mode='w:gz'); w.addfile(tarfile.TarInfo('data'))",
            lambda data: tarfile.open(fileobj=io.BytesIO(gzip.decompress(data))).getnames()[0].encode()),
}


@pytest.mark.parametrize("start", ["", "with fs.transaction: "], ids=["exit", "transaction"])
@pytest.mark.parametrize("wrapper", WRAPPERS)
def test_wrappers_finish_before_a_forced_close(fs, v, wrapper, start):
    program, decode = WRAPPERS[wrapper]
    assert run(v, start + program) == ""
    assert decode(fs.cat(f"{v}/f")) == b"data"


def test_wrappers_finish_before_the_collector_closes_a_file(fs, v):
    cycle = [zipfile.ZipFile(fs.open(f"{v}/f", "wb"), "w")]
    cycle[0].writestr("a", b"data")
    cycle.append(cycle)
    del cycle
    gc.collect()
    assert zipfile.ZipFile(io.BytesIO(fs.cat(f"{v}/f"))).read("a") == b"data"


OWN_WRAPPER = """
class Own:
    def __init__(self): self.file = fs.open(path, 'wb'); self.file.write(b'half')
    def close(self): self.file.write(b' and half'); self.file.close()
"""
EXTENSION = "f = fs.open(path, 'wb'); f.write(b'half'); ctypes.pythonapi.Py_IncRef(ctypes.py_object(f))"


@pytest.mark.parametrize("program, message", [
    ("w = Own()", "a Own object may still be writing"),
    ("with fs.transaction: w = Own()", "nothing is published"),
    (EXTENSION, "an extension module"),
    ("with fs.transaction: " + EXTENSION, "an extension module"),
    ("class Failing(io.BufferedWriter):\n def flush(self): 1 / 0\nw = Failing(fs.open(path, 'wb'))", "ZeroDivisionError"),
], ids=["own-exit", "own-transaction", "extension-exit", "extension-transaction", "failing"])
def test_a_wrapper_that_cannot_be_finished_keeps_the_old_file(fs, v, program, message):
    fs.pipe(f"{v}/f", b"good")
    assert message in run(v, OWN_WRAPPER + program)
    assert fs.cat(f"{v}/f") == b"good"


@pytest.mark.parametrize("program", ["w = Own(); at_exit = w.close", "Own.__del__ = Own.close; w = Own()"], ids=["handler", "finalizer"])
def test_the_program_closes_its_file_while_it_exits(fs, v, program):
    run(v, OWN_WRAPPER + program)
    assert fs.cat(f"{v}/f") == b"half and half"


@pytest.mark.parametrize("mode", ["wb", "ab"])
@pytest.mark.parametrize("closes", [False, True])
@pytest.mark.parametrize("first", [False, True])
def test_discarding_one_file_keeps_the_transaction(fs, v, first, closes, mode):
    fs.pipe(f"{v}/f", b"old")
    with fs.transaction:
        if not first:
            fs.pipe(f"{v}/d/before", b"1")
        file = fs.open(f"{v}/f", mode)
        file.write(b"discarded")
        file.flush()
        if closes:
            file.close()
        file.discard()
        fs.pipe(f"{v}/after", b"2")
    assert committed(fs, v) == {"f": b"old", "after": b"2", **({} if first else {"d/before": b"1"})}


@pytest.mark.parametrize("first", [False, True])
def test_committing_one_file_keeps_the_transaction(fs, v, first):
    with fs.transaction:
        if not first:
            fs.pipe(f"{v}/before", b"1")
        with fs.open(f"{v}/f", "wb", autocommit=False) as file:
            file.write(b"f")
        file.commit()
        fs.pipe(f"{v}/after", b"2")
        assert committed(fs, v) == {"f": b"f"}
    assert committed(fs, v) == {"f": b"f", "after": b"2", **({} if first else {"before": b"1"})}


def test_a_discarded_file_that_replaced_another_fails_the_transaction(fs, v):
    with pytest.raises(OSError, match="cannot be separated"), fs.transaction:
        fs.pipe(f"{v}/f", b"first")
        with fs.open(f"{v}/f", "wb") as file:
            file.write(b"second")
        file.discard()
    assert committed(fs, v) == {}


def test_an_append_stays_with_its_file_through_a_rotation(fs, volume, v):
    fs.pipe(f"{v}/log", b"old;")
    with volume.open("log", "ab") as log:
        fs.mv(f"{v}/log", f"{v}/log.1")
        fs.pipe(f"{v}/log", b"unrelated;")
        volume.listdir()
        log.write(b"mine")
    assert volume.commit().lost == ["log"]
    assert fs.cat(f"{v}/log") in (b"old;mine", b"unrelated;")


def test_a_committed_log_follows_appends_but_no_replacement(fs, volume, v):
    log = volume.open("log", "ab")
    for _ in range(2):
        log.write(b"mine;")
        log.flush()
        volume.commit()
        with fs.open(f"{v}/log", "ab") as other:
            other.write(b"other;")
        volume.reload()
    assert fs.cat(f"{v}/log") == b"mine;other;" * 2
    fs.pipe(f"{v}/log", b"unrelated;" * 3)
    assert [entry.size for entry in volume.listdir()] == [30]
    with pytest.raises(OSError, match="open it again"), log:
        log.write(b"mine;")
    assert volume.commit().paths == 0


@pytest.mark.parametrize("writer", ["other", "same"])
def test_an_update_does_not_overwrite_a_version_that_it_has_not_read(fs, volume, v, writer):
    fs.pipe(f"{v}/f", b"count=1")
    file = volume.open("f", "r+b")
    file.read()
    with fs.open(f"{v}/f", "wb") if writer == "other" else volume.open("f", "wb") as replacement:
        replacement.write(b"count=7")
    volume.listdir()
    with pytest.raises(OSError) as failure, file:
        file.seek(0)
        file.write(b"count=2")
    volume.commit()
    assert (failure.value.errno, fs.cat(f"{v}/f")) == (errno.ESTALE, b"count=7")


def test_an_update_survives_its_own_commits_and_unrelated_ones(fs, volume, v):
    fs.pipe(f"{v}/f", b"...")
    with volume.open("f", "r+b") as file:
        for count in range(3):
            fs.pipe(f"{v}/{count}", b"")
            assert len(volume.listdir()) == count + 2
            file.write(b"x")
            file.flush()
            volume.commit()
    assert fs.cat(f"{v}/f") == b"xxx"


def test_a_transaction_does_not_mix_two_versions(fs, v, caplog):
    fs.pipe(f"{v}/f", b"AAAA")
    with fs.transaction, fs.open(f"{v}/f", "r+b") as file:
        type(fs)(skip_instance_cache=True).pipe(f"{v}/f", b"bbbb")
        fs.pipe(f"{v}/second", b"")
        file.write(b"X")
    assert fs.cat(f"{v}/f") in (b"XAAA", b"bbbb")
    assert "changed by another writer" in caplog.text


CHILD = "\nchild = fork.Process(target=work); child.start(); child.join()"
LEAVES_OPEN = "def work():\n global f; f = fs.open(path, 'wb'); f.write(b'da')\n "


@pytest.mark.parametrize("program, expected, message", [
    ("def work(): fs.pipe(path, b'data')\nfs.start_transaction()" + CHILD, b"data", ""),
    ("def work(): fs.pipe(path, b'data')\nwith fs.transaction: pool = fork.Pool(1)\npool.apply(work); pool.close(); pool.join()", b"data", ""),
    (LEAVES_OPEN + "f.write(b'ta')" + CHILD, b"data", ""),
    (LEAVES_OPEN + "threading.Thread(target=lambda: (threading.main_thread().join(), f.write(b'ta'))).start()" + CHILD, b"data", ""),
    (LEAVES_OPEN + "1 / 0" + CHILD, b"good", "/f is not published"),
], ids=["transaction", "pool", "open", "thread", "crash"])
def test_a_child_process_publishes_its_files(fs, v, program, expected, message):
    fs.pipe(f"{v}/f", b"good")
    errors = run(v, program)
    assert message in errors if message else errors == ""
    assert fs.cat(f"{v}/f") == expected


@pytest.mark.parametrize("stale", [False, True])
def test_a_transaction_moves_what_it_has_written(fs, v, stale):
    if stale:
        fs.pipe({f"{v}/f.tmp": b"stale", f"{v}/d.tmp/g": b"stale"})
    before = committed(fs, v)
    with fs.transaction:
        fs.pipe({f"{v}/f.tmp": b"f", f"{v}/d.tmp/g": b"g"})
        with pytest.raises((remora.Invalid, FileNotFoundError)):
            fs.mv([f"{v}/f.tmp"], [f"{v}/f"])
        fs.mv(f"{v}/f.tmp", f"{v}/f")
        fs.mv(f"{v}/d.tmp", f"{v}/d", recursive=True)
        with fs.open(f"{v}/open", "wb"), pytest.raises(remora.Conflict):
            fs.mv(f"{v}/open", f"{v}/moved")
        assert committed(fs, v) == before
    assert committed(fs, v) == {"f": b"f", "d/g": b"g", "open": b""}


@pytest.mark.parametrize("kind", [SystemExit, GeneratorExit])
def test_a_block_that_ends_without_a_traceback_warns(fs, volume, v, caplog, kind):
    for opener, path in ((fs.open, f"{v}/f"), (fsspec.open, f"remora://{v}/f"), (volume.open, "f")):
        caplog.clear()
        with pytest.raises(kind), opener(path, "w"):
            raise kind
        assert caplog.text.count(f"remora://{v}/f is discarded") == 1
    with pytest.raises(kind), fs.transaction:
        fs.pipe(f"{v}/f", b"")
        raise kind
    assert "a transaction is discarded" in caplog.text
    assert committed(fs, v) == {}


def exit_with_names(opened, kind, value, traceback):
    opened.close()


def exit_without_arguments(self, *args):
    del args
    self.close()


@pytest.mark.parametrize("method", [exit_with_names, exit_without_arguments])
def test_a_failed_block_is_recognized_with_another_version_of_fsspec(fs, v, monkeypatch, method):
    monkeypatch.setattr(fsspec.core.OpenFile, "__exit__", method)
    with fsspec.open(f"remora://{v}/f", "wb") as file:
        file.write(b"good")
    with pytest.raises(ZeroDivisionError), fsspec.open(f"remora://{v}/f", "wb") as file:
        file.write(b"half")
        raise ZeroDivisionError
    assert committed(fs, v) == {"f": b"good"}


def test_the_block_cache_reads_a_file(fs, v, tmp_path):
    data = os.urandom(100_000)
    fs.pipe(f"{v}/f", data)
    for _ in range(2):
        with fsspec.open(f"blockcache::remora://{v}/f", blockcache={"cache_storage": str(tmp_path)}) as file:
            file.seek(70_000)
            assert file.read() == data[70_000:]
