"""The node copies a large file while Python is still writing it."""
import os

import pytest

import nodes
import remora

MIB = 1 << 20


def copies(node: nodes.Node) -> list[str]:
    return os.listdir(f"{node.data}/contents/tmp")


@pytest.mark.parametrize("size", [0, 3 * MIB + 1, 10 * MIB])
def test_changes_after_the_staging_are_published(node: nodes.Node, volume: remora.Volume, size: int) -> None:
    data = os.urandom(9 * MIB)
    with volume.open("f", "wb") as file:
        file.write(data)
        assert copies(node)
        file.seek(0)
        file.write(bytes(MIB + 1))
        file.truncate(size)
    nodes.wait_for("the copy is used or removed", lambda: not copies(node))
    with volume.open("f", "rb") as file:
        is_equal = file.read() == (bytes(MIB + 1) + data[MIB + 1:] + bytes(MIB))[:size]
    assert is_equal


def test_an_abandoned_file_frees_its_copy(node: nodes.Node, volume: remora.Volume) -> None:
    with pytest.raises(KeyError), volume.open("f", "wb") as file:
        file.write(os.urandom(9 * MIB))
        raise KeyError
    nodes.wait_for("the copy is removed", lambda: not copies(node))
