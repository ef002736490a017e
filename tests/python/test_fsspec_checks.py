"""A read of a cached file's footer does not wait until the node has checked the whole file."""
import os
import pathlib

import pytest

MIB = 1 << 20


def damage_first_byte(node, size):
    """The file keeps its times, as when a disk does the damage."""
    path, = (path for path in pathlib.Path(node.data, "contents", "data").glob("*/*") if path.stat().st_size == size)
    status = path.stat()
    path.chmod(0o600)
    with open(path, "r+b") as file:
        file.write(b"?")
    os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))


def test_a_short_read_after_a_start_checks_only_its_own_chunk(node, fs, volume):
    data, path = b"!" + os.urandom(12 * MIB), f"{volume.name}/table"
    fs.pipe_file(path, data)
    node.stop()
    damage_first_byte(node, len(data))
    node.arguments += ["--scrub", "0"]  # It would find the damage before the read.
    node.start().wait_cluster()

    with fs.open(path, "rb") as file:
        file.seek(-8, os.SEEK_END)
        assert file.read() == data[-8:]
        file.seek(0)
        with pytest.raises(OSError):
            file.read(8)
