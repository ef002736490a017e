"""Volumes from Python, as Modal's users write it."""
import datetime
import io
import mmap
import os
import tempfile

import pytest

import remora


def put(volume, **files):
    with volume.batch_upload(force=True) as batch:
        for name, data in files.items():
            batch.put_file(io.BytesIO(data), f"/{name}")


def test_messages_are_recorded_and_show_lists_the_changes(volume):
    with volume.batch_upload(message="größer") as batch:
        batch.put_file(io.BytesIO(b"1"), "/a")
    for name in "ab":
        with volume.open(name, "wb") as file:
            file.write(b"22")
    with pytest.raises(remora.Invalid, match="at most 1024 bytes"):
        volume.commit(message="x" * 1025)
    second = volume.commit(message="second").id
    assert [entry.message for entry in volume.log()] == ["second", "größer"]
    newest = volume.log()[0]
    assert (newest.uid, newest.user) == (os.geteuid(), volume.show(newest.id).user) and newest.user
    shown = volume.show(second[:8])
    assert (shown.id, shown.message) == (second, "second")
    assert shown.changes == [remora.CommitChange("a", "changed", "file", 2), remora.CommitChange("b", "added", "file", 2)]
    with pytest.raises(FileNotFoundError, match="is not a commit"):
        volume.show("0" * 32)


def test_a_volume_is_found_or_created(node):
    with pytest.raises(FileNotFoundError):
        remora.Volume.from_name("absent")
    remora.Volume.from_name("made", create_if_missing=True, version=1)
    assert remora.Volume.from_name("made").info().version == 1
    with pytest.raises(remora.Conflict, match="version is not 2"):
        remora.Volume.from_name("made", create_if_missing=True, version=2)
    with pytest.raises(remora.Invalid):
        remora.Volume.from_name("a/b", create_if_missing=True)
    assert "made" in [one.name for one in remora.Volume.objects.list()]
    remora.Volume.rename("made", "renamed")
    remora.Volume.delete("renamed")
    remora.Volume.delete("renamed", allow_missing=True)
    with pytest.raises(FileNotFoundError):
        remora.Volume.objects.delete("renamed")


def test_space_names_the_tag_that_holds_a_file(node):
    volume = remora.Volume.from_name("spacious", create_if_missing=True)
    with volume.batch_upload() as batch:
        batch.put_file(io.BytesIO(b"a" * 100000), "/f")
    volume.tag("best")
    volume.remove_file("/f")
    space = volume.space()
    assert space.holders == [remora.SpaceHolder("tags", 100000, tag="best", node=None, mount=None, view=None, file=None)]
    assert space.total == sum(space.reasons.values())
    remora.Volume.delete("spacious")


def test_settings_are_given_at_creation_and_changed_later(node):
    day = datetime.timedelta(days=1)
    remora.Volume.objects.create("configured", history=day)
    volume = remora.Volume.from_name("configured")
    assert (volume.info().history, volume.info().free_history, volume.info().features) == (day, True, ["versions", "shared-tags"])
    for bad in ({}, {"history": 7}, {"history": -day}, {"history": "1d"}, {"free_history": "off"}):
        with pytest.raises(remora.Invalid):
            volume.configure(**bad)
    volume.configure(history="default", free_history=False)
    assert (volume.info().history, volume.info().free_history) == (None, False)
    remora.Volume.delete("configured")


def test_a_quota_refuses_a_commit_and_keeps_its_changes(node):
    remora.Volume.objects.create("bounded", quota=8192)
    volume = remora.Volume.from_name("bounded")
    for bad in 0, True, "8K", 1 << 61:
        with pytest.raises(remora.Invalid):
            volume.configure(quota=bad)
    with volume.batch_upload() as batch:
        batch.put_file(io.BytesIO(b"a" * 5000), "/first")
    assert (volume.info().quota, volume.info().quota_used) == (8192, 5000)

    with volume.open("/second", "wb") as file:
        file.write(b"b")
    with pytest.raises(OSError, match="over its quota"):
        volume.commit()
    volume.configure(quota="none")
    volume.commit()
    assert (volume.info().quota, volume.info().files) == (None, 2)
    remora.Volume.delete("bounded")


def test_a_draft_is_of_its_volume_object(volume):
    """A commit takes the files that are closed by then, and what nobody committed goes with the object."""
    other = remora.Volume.from_name(volume.name)
    with other.open("draft", "w") as file:
        file.write("text")
        assert other.commit().paths == 0
    del other
    assert volume.commit().paths == 0
    assert volume.listdir() == []


def test_a_handle_finds_the_other_default_socket_after_a_logout(node, volume, tmp_path, monkeypatch):
    removed = str(tmp_path / "login")
    monkeypatch.setattr("remora.connection._default_paths", lambda: [removed, node.socket])
    assert remora.Volume.from_name(volume.name, socket=removed).listdir() == []


def test_no_node(tmp_path, monkeypatch):
    monkeypatch.setattr("remora.connection.START_S", 0)
    with pytest.raises(remora.Unavailable, match="remora up"):
        remora.Volume.from_name("v", socket=str(tmp_path / "none"))


def test_a_batch_is_one_commit_or_nothing(volume, node, tmp_path):
    (tmp_path / "d/empty").mkdir(parents=True)
    (tmp_path / "d/large").write_bytes(bytes(range(256)) * 1000)
    (tmp_path / "d/script").write_text("#!/bin/sh\n")
    (tmp_path / "d/script").chmod(0o750)
    (tmp_path / "d/link").symlink_to("script")
    with volume.batch_upload() as batch:
        batch.put_directory(tmp_path / "d", "/tree")
        batch.put_file(tmp_path / "d/script", "/plain/", mode=0o600)
        batch.put_file(io.BytesIO(b"x" * 100_000), "/stream")
    (commit,) = volume.log()
    entries = {entry.path: entry for entry in volume.iterdir()}
    assert sorted(entries) == ["plain", "plain/script", "stream", "tree", "tree/empty", "tree/large", "tree/link", "tree/script"]
    assert entries["tree/script"].mode & 0o777 == 0o750
    assert entries["plain/script"].mode & 0o777 == 0o600
    assert entries["tree/link"].type == remora.FileEntryType.SYMLINK
    assert entries["tree/script"].mtime_ns == (tmp_path / "d/script").stat().st_mtime_ns
    assert b"".join(volume.read_file("tree/large")) == bytes(range(256)) * 1000

    with pytest.raises(FileExistsError), volume.batch_upload() as batch:
        batch.put_file(io.BytesIO(b"new"), "/new")
        batch.put_file(io.BytesIO(b"other"), "/stream")
    with pytest.raises(ZeroDivisionError), volume.batch_upload(force=True) as batch:
        batch.put_file(io.BytesIO(b"other"), "/stream")
        raise ZeroDivisionError
    assert volume.log() == [commit]


def test_links_bring_what_lies_elsewhere(volume, tmp_path):
    (tmp_path / "blobs").mkdir()
    (tmp_path / "blobs/1234").write_text("weights")
    (tmp_path / "snapshot/d").mkdir(parents=True)
    (tmp_path / "snapshot/model").symlink_to("../blobs/1234")
    (tmp_path / "snapshot/d/model").symlink_to(tmp_path / "blobs/1234")
    (tmp_path / "snapshot/d/same").symlink_to("../model")
    (tmp_path / "snapshot/inside").symlink_to("d")
    with volume.batch_upload() as batch:
        batch.put_directory(tmp_path / "snapshot", "/")
    assert {entry.path: entry.type.name for entry in volume.iterdir() if entry.path != "d"} == {
        "d/model": "FILE", "d/same": "FILE", "inside": "SYMLINK", "model": "FILE"}
    assert volume.open("d/same").read() == "weights"


def test_a_pipe_is_read_to_its_end(volume):
    reader, writer = os.pipe()
    with open(reader, "rb", buffering=0) as source, open(writer, "wb") as sink, volume.batch_upload() as batch:
        sink.write(b"x" * 1000)
        sink.flush()
        assert source.read(1) == b"x"
        batch.put_file(source, "/rest")
        sink.write(b"y" * 1000)
        sink.close()
    assert volume.open("rest").read() == "x" * 999 + "y" * 1000


@pytest.mark.parametrize("size", [10, 100_000])
def test_a_file_object_at_its_end_is_uploaded_from_the_start(volume, size):
    data = os.urandom(size)
    with tempfile.TemporaryFile() as file, tempfile.SpooledTemporaryFile() as spooled, volume.batch_upload() as batch:
        sources = {"buffer": io.BytesIO(), "file": file, "spooled": spooled, "middle": io.BytesIO()}
        for name, source in sources.items():
            source.write(data)
            batch.put_file(source, name)
        sources["middle"].seek(4)
        batch.put_file(sources["buffer"], "again", mode=0o100600)  # Modal's client also accepts an st_mode.
        batch.put_file(io.BytesIO(), "empty")
    assert {entry.path: volume.open(entry.path, "rb").read() for entry in volume.listdir()} == {
        "buffer": data, "file": data, "spooled": data, "again": data, "middle": data[4:], "empty": b""}


def test_a_batch_drops_nothing(volume, tmp_path):
    with volume.batch_upload() as batch:
        batch.put_directory(tmp_path, "/empty")
    with pytest.raises(remora.Invalid, match="has ended"):
        batch.put_file(io.BytesIO(b"late"), "/late")
    assert [entry.path for entry in volume.listdir()] == ["empty"]


def test_a_file_object_that_accepts_little_at_a_time(volume):
    class Slow(io.BytesIO):
        def write(self, data):
            return super().write(data[:4])

    put(volume, f=b"0123456789")
    copy, progress = Slow(), []
    assert volume.read_file_into_fileobj("f", copy, progress_cb=lambda advance: progress.append(advance)) == 10
    assert (copy.getvalue(), progress) == (b"0123456789", [4, 4, 2])


def test_files_are_pythons_own(volume):
    with volume.open("notes.txt", "w") as notes:
        notes.write("ä line\n")
    other = remora.Volume.from_name(volume.name)
    with pytest.raises(FileNotFoundError):
        other.open("notes.txt")
    assert volume.commit().paths == 1
    assert other.open("notes.txt").read() == "ä line\n"
    with volume.open("notes.txt", "a") as notes:
        notes.write("more\n")
    with volume.open("notes.txt", "r+b") as notes:
        notes.seek(3)
        notes.write(b"LINE")
    with pytest.raises(FileExistsError):
        volume.open("notes.txt", "x")
    with pytest.raises(ZeroDivisionError), volume.open("half", "wb") as half:
        half.write(b"half")
        raise ZeroDivisionError
    volume.commit()
    assert other.open("notes.txt", "rb").read() == "ä LINE\nmore\n".encode()
    assert [entry.path for entry in other.listdir()] == ["notes.txt"]


@pytest.mark.parametrize("size", [100, 5_000_000])
def test_a_file_can_be_mapped(volume, size):
    data = os.urandom(size)
    put(volume, data=data)
    with volume.open("data", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        assert mapped[:] == data
        with open(file.name, "rb") as again:  # for whoever takes only a path
            assert again.read() == data


def test_everything_else_that_is_done_to_files(volume):
    put(volume, a=b"1", b=b"2")
    volume.copy_files(["/a"], "/c")
    with pytest.raises(IsADirectoryError):
        volume.open("/", "rb")
    volume.remove_file("/a")
    with pytest.raises(FileNotFoundError):
        volume.remove_file("/a")
    assert [(entry.path, entry.size) for entry in volume.listdir("/")] == [("b", 1), ("c", 1)]
    assert [entry.path for entry in volume.listdir("/b")] == ["b"]
    copy = io.BytesIO()
    assert volume.read_file_into_fileobj("c", copy) == 1


def test_a_held_volume_stands_still(volume):
    put(volume, a=b"old", b=b"old")
    other = remora.Volume.from_name(volume.name)
    with volume.hold():
        assert volume.open("a").read() == "old"
        put(other, a=b"new", b=b"new")
        assert volume.open("b").read() == "old"
    assert volume.open("b").read() == "new"


def test_a_directory_of_many_files(volume):
    with volume.batch_upload() as batch:
        for i in range(2500):
            batch.put_file(io.BytesIO(b"%d" % i), f"/many/{i}")
    assert len(volume.listdir("/many")) == 2500
    assert volume.open("many/2499").read() == "2499"


def test_an_upload_from_after_2262_gets_the_last_time_that_fits(volume, tmp_path):
    (tmp_path / "f").write_bytes(b"1")
    os.utime(tmp_path / "f", (0, 10_413_792_000))  # 2300
    with volume.batch_upload() as batch:
        batch.put_file(tmp_path / "f", "f")
    assert volume.listdir()[0].mtime_ns == min((tmp_path / "f").stat().st_mtime_ns, 2**63 - 1)
