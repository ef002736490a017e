"""Reading follows symbolic links inside the volume. Listing, moving and removing act on the link itself."""
import pytest

import remora


@pytest.fixture
def v(volume, node):
    """The name of a volume with checkpoints, and with a snapshot in the layout of Hugging Face's cache."""
    files = {"checkpoint-10/model": b"weights", "blobs/1234": b"config"}
    links = {"latest": "checkpoint-10", "snapshot/config": "../blobs/1234", "snapshot/run": "../latest",
             "out": "../elsewhere", "loop": "loop", "dangling": "missing"}
    entries = [{"path": path, "kind": "file", "data": data} for path, data in files.items()]
    entries += [{"path": path, "kind": "symlink", "target": target} for path, target in links.items()]
    with node.api() as api:
        view = api.view(volume.name)
        api.call("fs.put", view=view, entries=entries, parents=True)
        api.call("view.commit", view=view)
    return volume.name


def test_a_volume_reads_through_links(volume, v):
    for path, data in {"/latest/model": b"weights", "snapshot/config": b"config", "snapshot/run/model": b"weights"}.items():
        assert volume.open(path, "rb").read() == b"".join(volume.read_file(path)) == data
    assert [entry.type for entry in volume.listdir("latest")] == [remora.FileEntryType.SYMLINK]


def test_a_volume_writes_through_links(volume, v):
    with volume.open("snapshot/config", "a") as file:
        file.write("!")
    with volume.open("/latest/new/file", "w") as file:
        file.write("new")
    with volume.open("dangling", "w") as file:
        file.write("replaces the link")
    volume.commit()
    assert [volume.open(path).read() for path in ("blobs/1234", "checkpoint-10/new/file", "dangling")] == ["config!", "new", "replaces the link"]


@pytest.mark.parametrize("path, kind, message", [
    ("out", remora.Invalid, "leads out of the volume"), ("loop", remora.Invalid, "loop"), ("dangling", FileNotFoundError, "dangling"),
    ("dangling/f", FileNotFoundError, "dangling")])
def test_an_error_names_the_link(volume, fs, v, path, kind, message):
    for read in (volume.open, lambda path: next(volume.read_file(path)), lambda path: fs.open(f"{v}/{path}")):
        with pytest.raises(kind, match=f"symbolic link.*{message}"):
            read(path)


def test_urls_read_through_links(fs, v, tmp_path):
    assert fs.cat(f"{v}/latest/model") == b"weights"
    assert fs.cat_file(f"{v}/snapshot/config", start=-3) == b"fig"
    assert fs.isfile(f"{v}/snapshot/config") and fs.isdir(f"{v}/latest") and fs.size(f"{v}/snapshot/config") == 6
    assert fs.glob(f"{v}/latest/*") == fs.find(f"{v}/latest") == fs.ls(f"{v}/latest/", detail=False) == [f"{v}/latest/model"]
    assert [fs.info(f"{v}/latest")["type"], fs.ls(f"{v}/latest")[0]["type"], fs.info(f"{v}/latest/model")["type"]] == ["link", "link", "file"]
    fs.get(f"{v}/latest", str(tmp_path / "copy"), recursive=True)
    assert (tmp_path / "copy/model").read_text() == "weights"


def test_a_parquet_dataset_behind_links(fs, v):
    pandas, _ = pytest.importorskip("pandas"), pytest.importorskip("pyarrow")
    for path in ("checkpoint-10/model", "blobs/1234"):
        pandas.DataFrame({"path": [path]}).to_parquet(f"remora://{v}/{path}")
    for link, target in {"latest": "checkpoint-10/model", "snapshot/config": "blobs/1234", "snapshot": "blobs/1234"}.items():
        assert list(pandas.read_parquet(f"remora://{v}/{link}")["path"]) == [target]


def test_a_copy_follows_only_the_link_that_is_named(fs, v):
    fs.copy(f"{v}/latest", f"{v}/best", recursive=True)
    fs.copy(f"{v}/snapshot", f"{v}/tree", recursive=True)
    fs.copy(f"{v}/snapshot/*", f"{v}/matched", recursive=True)
    assert [fs.info(f"{v}/{path}")["type"] for path in ("best", "best/model", "tree/config", "tree/run", "matched/run")] == [
        "directory", "file", "link", "link", "link"]


def test_moving_or_removing_a_link_keeps_its_target(fs, v):
    remora.Volume.from_name("links-moved", create_if_missing=True)
    fs.mv(f"{v}/snapshot/*", "links-moved/", recursive=True)
    fs.mv(f"{v}/latest", f"{v}/previous", recursive=True)
    fs.rm(f"{v}/previous", recursive=True, maxdepth=3)
    assert [entry["type"] for entry in fs.ls("links-moved")] == ["link", "link"]
    assert not fs.exists(f"{v}/previous")
    assert fs.cat(f"{v}/checkpoint-10/model") == b"weights"
