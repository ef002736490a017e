"""fsspec's calls for many files or ranges: one commit, one snapshot, and many requests in flight."""
import collections
import os
import random
import resource

import pytest

import nodes
import remora
from remora.connection import Connection
from remora.downloads import WINDOW
from remora.streams import CHUNK
from remora.view import View, connection_to

fsspec = pytest.importorskip("fsspec")
callbacks = pytest.importorskip("fsspec.callbacks")

SIZES = [0, 1, 256, 257, 70_000, CHUNK, CHUNK + 1, 3 * CHUNK + 5]


def draw_files(small=50):
    return {f"d{i % 3}/f{i}": os.urandom(size) for i, size in enumerate(SIZES + [500] * small)}


def below(top, files):
    return {f"{top}/{path}": data for path, data in files.items()}


def write_tree(top, files):
    for path, data in files.items():
        (top / path).parent.mkdir(parents=True, exist_ok=True)
        (top / path).write_bytes(data)


def read_tree(top):
    return {str(path.relative_to(top)): path.read_bytes() for path in top.rglob("*") if path.is_file()}


class Requests:
    """Counts the requests by their methods, and notes how many have been in flight at once."""

    def __init__(self, monkeypatch):
        self.counts, self.in_flight_max = collections.Counter(), 0
        begin = Connection.begin

        def counting(connection, method, *arguments):
            self.counts[method] += 1
            self.in_flight_max = max(self.in_flight_max, len(connection._calls) + 1)
            return begin(connection, method, *arguments)

        monkeypatch.setattr(Connection, "begin", counting)


def test_pipe_and_put_make_one_commit_each(fs, volume, tmp_path):
    files = draw_files()
    fs.pipe(below(f"{volume.name}/piped", files))
    assert len(volume.log()) == 1

    write_tree(tmp_path, files)
    (tmp_path / "empty").mkdir()
    fs.put(str(tmp_path), f"{volume.name}/put", recursive=True)
    assert len(volume.log()) == 2

    assert fs.isdir(f"{volume.name}/put/empty")
    for top in "piped", "put":
        assert {path: b"".join(volume.read_file(f"{top}/{path}")) for path in files} == files


def test_a_bulk_write_that_fails_changes_nothing(fs, volume, tmp_path):
    name, many = volume.name, below(volume.name, draw_files())
    fs.pipe({f"{name}/file": b"old", f"{name}/directory/a": b"a"})
    (tmp_path / "present").write_bytes(b"new")

    for error, path in (IsADirectoryError, "directory"), (NotADirectoryError, "file/a"), (IsADirectoryError, ""):
        with pytest.raises(error):
            fs.pipe({**many, f"{name}/{path}": b"new"})
    with pytest.raises(FileExistsError):
        fs.pipe({**many, f"{name}/file": b"new"}, mode="create")
    with pytest.raises(TypeError):
        fs.pipe({**many, f"{name}/text": "not bytes"})
    with pytest.raises(FileNotFoundError):
        fs.put([str(tmp_path / "present"), str(tmp_path / "missing")], [f"{name}/a", f"{name}/b"])

    assert fs.cat(fs.find(name)) == {f"{name}/file": b"old", f"{name}/directory/a": b"a"}
    assert not connection_to(fs._socket)._calls


def test_put_creates_a_volume_as_makedirs_would(fs, volume, tmp_path):
    (tmp_path / "file").write_bytes(b"data")
    fs.put(str(tmp_path / "file"), f"{volume.name}-1/file")
    fs.put(str(tmp_path), f"{volume.name}-2", recursive=True)
    assert set(fs.cat([f"{volume.name}-1/file", f"{volume.name}-2/file"]).values()) == {b"data"}

    for target in f"{volume.name}-3", f"{volume.name}-3/deep/file":
        with pytest.raises(FileNotFoundError):
            fs.put_file(str(tmp_path / "file"), target)
    assert not fs.exists(f"{volume.name}-3")


def test_put_takes_a_file_that_keeps_growing(fs, volume, tmp_path, monkeypatch):
    data, call = os.urandom(2 * CHUNK), View.call
    (tmp_path / "log").write_bytes(data)

    def refusing(view, method, descriptors=(), **params):
        if method == "fs.put" and os.path.samestat(os.fstat(descriptors[0]), os.stat(tmp_path / "log")):
            raise remora.errors.exception_of("BUSY", "/log: changed while it was read")
        return call(view, method, descriptors, **params)

    monkeypatch.setattr(View, "call", refusing)
    fs.put(str(tmp_path / "log"), f"{volume.name}/log")
    assert fs.cat(f"{volume.name}/log") == data


def test_uploads_need_few_descriptors(volume, tmp_path):
    write_tree(tmp_path, {str(i): os.urandom(70_000) for i in range(100)})
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (len(os.listdir("/proc/self/fd")) + 20, limits[1]))
    try:
        with volume.batch_upload() as batch:
            batch.put_directory(tmp_path, "/")
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert len(volume.listdir()) == 100


@pytest.fixture(scope="module")
def cluster():
    """A storage node and a cache."""
    with nodes.Cluster(1) as started:
        started[1].cli("volume", "create", "v")
        started.add("cache").start().wait_cluster()
        yield started


def read_by_cat(fs, top, files, _local):
    assert fs.cat(list(below(top, files))) == below(top, files)


def read_by_get(fs, top, files, local):
    fs.get(top, str(local), recursive=True)
    assert read_tree(local) == files


def read_by_ranges(fs, top, files, _local):
    rng = random.Random(1)
    paths = rng.sample(3 * list(files), 3 * len(files))
    starts, ends = ([rng.choice([None, rng.randint(-len(files[path]) - 2, len(files[path]) + 2)]) for path in paths] for _ in range(2))

    expected = [files[path][start:end] for path, start, end in zip(paths, starts, ends)]
    assert fs.cat_ranges([f"{top}/{path}" for path in paths], starts, ends) == expected


@pytest.mark.parametrize("read", [read_by_cat, read_by_get, read_by_ranges])
def test_a_cold_node_gets_many_requests_at_once(fs, cluster, read, tmp_path, monkeypatch):
    top, files = f"v/{read.__name__}", draw_files()
    type(fs)(cluster[1].socket).pipe(below(top, files))

    requests = Requests(monkeypatch)
    read(type(fs)(cluster[2].socket), top, files, tmp_path / "cold")
    assert requests.counts["view.open"] == 1
    assert WINDOW // 2 < requests.in_flight_max <= WINDOW + 1  # The lookup of the next file comes on top.

    read(type(fs)(cluster[1].socket), top, files, tmp_path / "cached")


def test_each_error_belongs_to_its_path(fs, volume):
    a, b, missing, directory = (f"{volume.name}/{path}" for path in ("d/a", "d/b", "d/absent", "d"))
    fs.pipe({a: b"a", b: b"b"})

    results = fs.cat_ranges([a, missing, directory, b], 0, None)
    assert [type(result) for result in results] == [bytes, FileNotFoundError, IsADirectoryError, bytes]
    assert fs.cat([a, missing, b], on_error="omit") == {a: b"a", b: b"b"}
    assert isinstance(fs.cat([a, missing], on_error="return")[missing], FileNotFoundError)
    with pytest.raises(FileNotFoundError):
        fs.cat_ranges([missing, a, b], 0, 1, on_error="raise")
    with pytest.raises(ValueError, match="equal length"):
        fs.cat_ranges([a, b], [0], [1, 1])
    assert not connection_to(fs._socket)._calls


def test_get_reads_one_commit_and_reports_its_progress(fs, volume, tmp_path):
    files = draw_files(small=2 * WINDOW)
    sizes = {}

    class Overwriting(callbacks.Callback):
        def branch(self, source, _target, options):
            options["callback"] = sizes[os.path.basename(source)] = callbacks.Callback()

        def call(self, *_arguments, **_options):
            if self.value == 1:
                fs.pipe(dict.fromkeys(below(volume.name, files), b"newer"))

    fs.pipe(below(volume.name, files))
    fs.get(volume.name, f"{tmp_path}/copy", recursive=True, callback=(progress := Overwriting()))

    assert read_tree(tmp_path / "copy") == files
    assert progress.value == progress.size >= len(files)
    assert all(sizes[os.path.basename(path)].value == len(data) for path, data in files.items())
    assert fs.cat(f"{volume.name}/d0/f0") == b"newer"


def test_removing_the_matches_of_a_glob_needs_no_match(fs, volume):
    fs.pipe_file(f"{volume.name}/kept", b"1")
    fs.rm(fs.glob(f"{volume.name}/*.tmp"))
    assert fs.cat_file(f"{volume.name}/kept") == b"1"
