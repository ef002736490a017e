"""Tags and versions from Python."""
import asyncio
import datetime
import errno
import os
import pickle

import fsspec
import pytest

import remora


def publish(volume, text):
    with volume.open("config", "w") as file:
        file.write(text)
    return volume.commit()


def read(volume):
    return b"".join(volume.read_file("config")).decode()


def test_a_handle_follows_its_tag_except_while_it_is_held(volume):
    first = publish(volume, "first")
    volume.tag("production")
    publish(volume, "second")
    server = pickle.loads(pickle.dumps(remora.Volume.from_name(f"{volume.name}@production")))
    with pytest.raises(FileExistsError, match="already exists"):
        volume.tag("production")
    with server.hold():
        volume.tag("production", force=True)
        assert read(server) == "first"
    assert read(server) == "second"
    asyncio.run(volume.at(first.id[:8]).tag.aio("production", force=True))
    server.reload()
    assert read(server) == "first"
    assert [(tag.name, tag.files, tag.size) for tag in server.tags()] == [("production", 1, len("first"))]
    server.pin(wait=True)
    assert (len(server.pins()), volume.pins()) == (1, [])
    server.unpin()
    volume.delete_tag("production")
    for missing in (lambda: read(server), lambda: volume.at("production"), lambda: volume.delete_tag("production")):
        with pytest.raises(FileNotFoundError, match="production"):
            missing()
    with pytest.raises(remora.Invalid, match="commit id"):
        volume.tag("1000")


def test_tags_and_the_log_name_their_source(volume):
    first = publish(volume, "first")
    volume.tag("v1")
    (tag,), entry = volume.tags(), volume.log()[0]
    assert (tag.source, tag.log_entry) == (first.id, entry.id)
    assert (entry.tag, entry.tag_action) == ("v1", "create")
    with pytest.raises(remora.Invalid, match="whole volume"):
        volume.at("v1").info()
    with pytest.raises(remora.Invalid, match=f"{volume.name}@v1"):
        remora.Volume.from_name(volume.name, version="v1")


def test_a_datetime_names_a_version_only_with_a_time_zone(volume):
    publish(volume, "first")
    time = datetime.datetime.now(datetime.timezone(datetime.timedelta(hours=-8)))
    assert volume.at(time).name.startswith(f"{volume.name}@{time + datetime.timedelta(hours=8):%Y%m%dT%H%M%S}.")
    with pytest.raises(remora.Invalid, match="no time zone"):
        volume.at(time.replace(tzinfo=None))


def test_a_version_is_read_through_urls_and_never_written(volume, fs):
    publish(volume, "first")
    volume.tag("v1")
    publish(volume, "second")
    version, name = volume.at("v1"), f"{volume.name}@v1"
    with fsspec.open(f"remora://{name}/config") as file:
        assert file.read() == b"first"
    assert fs.glob(f"remora://{name}/*") == [f"{name}/config"]
    for write in (lambda: version.open("new", "w"), lambda: version.remove_file("config"), lambda: fs.pipe(f"{name}/new", b"x"),
                  lambda: fs.rm(f"{name}/config"), lambda: fs.mkdir(f"{name}/d")):
        with pytest.raises(OSError, match="versions are read-only") as caught:
            write()
        assert caught.value.errno == errno.EROFS
    fs.copy(f"{name}/config", f"{volume.name}/config")
    assert read(volume) == "first"


@pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
@pytest.mark.parametrize("version", ["", "@production"])
def test_a_pipeline_waits_for_its_servers(node, volume, tmp_path, version):
    publish(volume, "first")
    volume.tag("production")
    followed = remora.Volume.from_name(volume.name + version)
    with pytest.raises(TimeoutError, match="0 of 1 mounts"):
        followed.wait_for_mounts(timeout=0)
    node.cli("mount", followed.name, str(tmp_path), "--follow=warm", "--read-only")
    try:
        node.cli("hold", str(tmp_path))
        publish(volume, "second")
        volume.tag("production", force=True)
        with pytest.raises(TimeoutError, match="is held"):
            followed.wait_for_mounts(timeout=0)
        node.cli("hold", str(tmp_path), "--release")
        assert followed.wait_for_mounts() == 1
        assert (tmp_path / "config").read_text() == "second"
    finally:
        node.cli("umount", str(tmp_path))


def test_a_wait_checks_its_arguments(volume):
    for name, value in ("min_mounts", -1), ("min_mounts", "2"), ("timeout", -1), ("timeout", None), ("timeout", float("nan")):
        with pytest.raises(remora.Invalid, match=name):
            volume.wait_for_mounts(**{"min_mounts": 0, name: value})
