"""remora:// URLs for whatever reads by fsspec."""
import concurrent.futures
import multiprocessing
import operator
import os
import pickle

import pytest

import remora

fsspec = pytest.importorskip("fsspec")


def test_urls(fs, volume):
    url = f"remora://{volume.name}"
    with fsspec.open(f"{url}/d/table.csv", "w") as file:
        file.write("a,b\n1,2\n")
    assert volume.open("d/table.csv").read() == "a,b\n1,2\n"
    assert fs.ls(url, detail=False) == [f"{volume.name}/d"]
    assert fs.glob(f"{url}/**/*.csv") == [f"{volume.name}/d/table.csv"]
    assert fs.cat(f"{url}/d/table.csv") == b"a,b\n1,2\n"
    assert fs.info(f"{url}/d/table.csv")["size"] == 8
    fs.mv(f"{url}/d/table.csv", f"{url}/moved.csv")
    fs.cp_file(f"{url}/moved.csv", f"{url}/new/copy.csv")
    fs.rm(f"{url}/moved.csv")
    assert sorted(fs.find(url)) == [f"{volume.name}/new/copy.csv"]
    assert volume.name in fs.ls("remora://", detail=False)


def test_a_transaction_is_committed_at_its_end(fs, volume):
    with fs.transaction:
        with fs.open(f"{volume.name}/a", "wb") as file:
            file.write(b"a")
        with fs.open(f"{volume.name}/d/b", "wb") as file:
            file.write(b"b")
        with pytest.raises(ZeroDivisionError), fs.open(f"{volume.name}/c", "wb") as file:
            raise ZeroDivisionError  # which concerns nobody else
        assert volume.listdir() == []
    assert sorted(entry.path for entry in volume.listdir(recursive=True)) == ["a", "d", "d/b"]
    assert len(volume.log()) == 1
    with pytest.raises(ZeroDivisionError), fs.transaction:
        with fs.open(f"{volume.name}/b", "wb") as file:
            file.write(b"b")
        raise ZeroDivisionError
    assert len(volume.log()) == 1


def test_a_failed_transaction_leaves_nothing_to_the_next_one(fs, volume):
    other = remora.Volume.from_name(f"{volume.name}-2", create_if_missing=True)
    with fs.open(f"{volume.name}/log", "wb") as file:
        file.write(b"1")
    with pytest.raises(OSError, match="halfway"), fs.transaction:
        with pytest.raises(ZeroDivisionError), fs.open(f"{volume.name}/log", "ab") as file:
            file.write(b"2")
            raise ZeroDivisionError
        with fs.open(f"{other.name}/lost", "wb") as file:
            file.write(b"x")
    with fs.transaction, fs.open(f"{other.name}/new", "wb") as file:
        file.write(b"x")
    assert volume.open("log").read() == "1"
    assert [entry.path for entry in other.listdir()] == ["new"]


def test_files_without_a_transaction_stand_alone(fs, volume):
    files = [fs.open(f"{volume.name}/{name}", "wb", autocommit=False) for name in "ab"]
    for file in files:
        file.write(b"x")
        file.close()
    files[0].discard()
    files[1].commit()
    assert [entry.path for entry in volume.listdir()] == ["b"]


def test_open_files_have_a_size(fs, volume):
    path = f"{volume.name}/f"
    fs.pipe(path, b"0123456789")
    for mode in ("rb", "r+b", "ab"):
        with fs.open(path, mode) as file:
            assert file.size == 10
    assert [fs.cat_file(path, start=-4), fs.cat_file(path, end=-8), fs.cat_file(path, 5, 4), fs.tail(path, 2)] == [b"6789", b"01", b"", b"89"]


def test_a_sharded_zarr_array(fs, volume):
    """zarr reads the index of a shard from the shard's end."""
    zarr, numpy = pytest.importorskip("zarr", minversion="3"), pytest.importorskip("numpy")
    url, values = f"remora://{volume.name}/array", numpy.arange(64 * 64).reshape(64, 64)
    zarr.create_array(url, shape=values.shape, dtype=values.dtype, chunks=(8, 8), shards=(32, 32))[:] = values
    zarr.open_array(url, mode="r+")[3, 5] = values[3, 5] = -1
    array = zarr.open_array(url, mode="r")
    assert (array[:10, 4:12] == values[:10, 4:12]).all()
    assert (array[:] == values).all()


def test_tables_of_pandas(fs, volume):
    pandas = pytest.importorskip("pandas")
    table = pandas.DataFrame({"x": range(1000)})
    table.to_csv(f"remora://{volume.name}/t.csv", index=False)
    assert pandas.read_csv(f"remora://{volume.name}/t.csv").equals(table)


try:  # fsspec's own suite of what every file system does; Debian 12's version has none yet
    from fsspec.tests import abstract
except ImportError:
    pass
else:

    class Fixtures(abstract.AbstractFixtures):
        @pytest.fixture
        def fs(self, shared_node):
            fsspec.register_implementation("remora", "remora.fsspec.RemoraFileSystem", clobber=True)
            remora.Volume.from_name("abstract", create_if_missing=True, socket=shared_node.socket)
            return fsspec.filesystem("remora", socket=shared_node.socket, skip_instance_cache=True)

        @pytest.fixture
        def fs_path(self):
            return "abstract"

    # Every class of the suite runs, including those that later versions add.
    globals().update({f"Test{name}": type(f"Test{name}", (suite, Fixtures), {})
                      for name, suite in vars(abstract).items() if name.startswith("Abstract") and name.endswith("Tests")})


@pytest.mark.parametrize("size", [10, 3 << 20])
def test_an_open_file_can_be_sent_to_another_process(fs, volume, size):
    path, data = f"{volume.name}/f", os.urandom(size)
    fs.pipe(path, data)
    with fs.open(path) as file, concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as workers:
        file.read(3)
        assert workers.submit(operator.methodcaller("read"), file).result() == data[3:]
        pickled = pickle.dumps(file)
        assert file.read() == data[3:]
    fs.pipe(f"{volume.name}/other", b"1")
    with pickle.loads(pickled) as copy:
        assert (copy.size, copy.read()) == (size, data[3:])
    fs.pipe(path, data[::-1])
    with pytest.raises(remora.Error, match="was changed"):
        pickle.loads(pickled)


def test_other_handles_can_be_pickled_unless_they_write(fs, volume):
    fs.pipe(f"{volume.name}/f", b"text")
    assert pickle.loads(pickle.dumps(fs.get_mapper(volume.name)))["f"] == b"text"
    with pickle.loads(pickle.dumps(fsspec.open(f"remora://{volume.name}/f", "r"))) as file:
        assert file.read() == "text"
        file.seek(0)
        assert pickle.loads(pickle.dumps(file)).read() == "text"
    with fs.open(f"{volume.name}/new", "wb") as file, pytest.raises(TypeError):
        pickle.dumps(file)
