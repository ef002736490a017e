"""Volume.diff, restore, clone and copy_from."""
import io
import time

import pytest

import remora


def upload(volume, files):
    with volume.batch_upload(force=True) as batch:
        for path, data in files.items():
            batch.put_file(io.BytesIO(data), path)


def changes(before, after, path="/"):
    return [(difference.change, difference.path) for difference in before.diff(after, path)]


def test_a_restore_undoes_what_a_diff_shows(node, volume, caplog):
    upload(volume, {"a": b"1", "d/b": b"1"})
    node.cli("tag", volume.name, "old")
    upload(volume, {"a": b"22", "d/c": b"1"})
    old = remora.Volume.from_name(f"{volume.name}@old")
    assert changes(old, volume) == [("modified", "a"), ("added", "d/c")]
    (difference,) = old.diff(volume.name, "a")
    assert (difference.before.path, difference.before.size, difference.after.size) == ("a", 1, 2)
    assert volume.restore("old", "d/c").paths == 1
    assert "d/c does not exist in @old" in caplog.text
    volume.restore("old")
    assert changes(old, volume) == []
    with pytest.raises(FileNotFoundError):
        volume.restore("unknown")


def test_the_time_of_a_write_is_no_difference(node, volume):
    with volume.open("d/old", "wb") as file:
        file.write(b"1")
    time.sleep(0.01)  # A version stores the time of its write if that is not the time of its commit.
    volume.commit()
    node.cli("tag", volume.name, "old")
    upload(volume, {"d/new": b"1"})
    assert changes(remora.Volume.from_name(f"{volume.name}@old"), volume) == [("added", "d/new")]


def test_a_clone_is_independent_and_files_can_be_copied_back(volume):
    upload(volume, {"d/a": b"1"})
    with volume.hold():
        upload(volume, {"later": b"1"})
        clone = volume.clone(volume.name + "-c")
    upload(clone, {"d/b": b"2"})
    assert changes(volume, clone) == [("added", "d/b"), ("removed", "later")]
    with pytest.raises(FileExistsError):
        volume.clone(clone.name)
    with pytest.raises(IsADirectoryError):
        volume.copy_from(clone, ["d"], "/")
    volume.copy_from(clone, ["d"], "/", recursive=True)
    volume.copy_from(clone.name, ["d/b"], "e")
    volume.copy_from(clone, ["d/a", "d/b"], "new")
    assert [path for _, path in changes(clone, volume)] == ["e", "later", "new", "new/a", "new/b"]


def test_copy_from_replaces_or_merges_a_directory_without_nesting(volume):
    upload(volume, {"one/a": b"1", "two/b": b"2"})
    for source, options, expected in (("/one", {"delete": True}, "a"), ("/two", {"delete": True}, "b"), ("/one/.", {}, "ab")):
        volume.copy_from(volume.name, source, "/model", recursive=True, **options)
        assert [entry.path for entry in volume.listdir("model")] == [f"model/{name}" for name in expected]
    with pytest.raises(FileNotFoundError):
        volume.copy_from(volume.name, "/missing", "/model", recursive=True, delete=True)
