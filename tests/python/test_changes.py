"""What `reload` returns, `watch`, and mounts that follow."""
import asyncio
import os
import time

import pytest

import remora
from remora import ChangeType

needs_fuse = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")


def put(node, volume, path, data=b"data"):
    node.cli("put", volume.name, "-", path, "--force", input=data)


def test_reload_returns_what_changed_since_the_last_one(volume, node):
    """A read in between reloads the handle too, and must not swallow a path."""
    assert volume.reload() == []
    put(node, volume, "/b")
    volume.listdir()
    put(node, volume, "/a")
    changed = volume.reload()
    assert (changed, changed.truncated) == (["a", "b"], False)
    assert not volume.reload()


def test_reload_says_when_the_list_is_cut(volume):
    volume.reload()
    other = remora.Volume.from_name(volume.name)
    other._view.call("fs.put", writes=True, entries=[{"path": f"{i}", "kind": "file", "data": b""} for i in range(1000)])
    other._view.call("fs.mkdir", writes=True, path="more")
    other.commit()
    changed = volume.reload()
    assert (len(changed), changed.truncated) == (1000, True)


def test_a_watch_starts_at_its_call_and_resumes_at_its_cursor(volume, node):
    put(node, volume, "/d/before")
    watch = volume.watch("/d")
    put(node, volume, "/outside")
    put(node, volume, "/d/f")
    assert next(watch) == remora.Change("d/f", ChangeType.ADDED, False, 4, volume.log()[0].id)
    watch.close()
    volume.remove_file("/d/f")
    assert list(watch) == []
    assert [(one.path, one.type) for one in volume.watch("/d", cursor=watch.cursor, timeout=0)] == [("d/f", ChangeType.DELETED)]
    assert list(volume.watch("/other", cursor=watch.cursor, timeout=0)) == [remora.Change("other", ChangeType.GAP)]
    with pytest.raises(remora.Invalid):
        volume.watch(cursor="nonsense")


def test_a_cancelled_wait_loses_nothing(volume, node):
    async def main():
        watch = await volume.watch.aio()
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(watch.__anext__(), 0.05)
        put(node, volume, "/f")
        async for change in watch:
            return change.path

    assert asyncio.run(main()) == "f"


@needs_fuse
def test_a_mount_follows(volume, node, tmp_path):
    with pytest.raises(remora.Invalid), volume.mount(tmp_path / "bad", follow="hot"):
        pass
    with volume.mount(tmp_path / "top", follow="warm") as top:
        put(node, volume, "/f")
        deadline = time.monotonic() + 60
        while not os.path.exists(f"{top}/f"):
            assert time.monotonic() < deadline
            time.sleep(0.01)
