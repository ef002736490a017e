"""A file object that reads in parts keeps its version, and the voters keep its data."""
import os

import nodes
import pytest

import remora
from remora import streams


def free_history(node, volume):
    with node.api() as api:
        return api.call("volume.free_history", name=volume.name)["voters"][0]


def test_a_file_that_is_read_in_parts_survives_a_reload_and_the_end_of_its_history(node, volume):
    data = os.urandom(3 << 20)
    node.cli("put", volume.name, "-", "/model", input=data)
    volume.reload()
    with streams.open_reader(volume._view, "model", whole=False) as file:
        node.cli("put", "-f", volume.name, "-", "/model", input=b"new")
        volume.reload()
        assert free_history(node, volume)["leased"] == len(data)
        assert (file.size, file.read()) == (len(data), data)
    nodes.wait_for("the data is freed", lambda: free_history(node, volume)["bytes"] == len(data))


def test_a_mount_takes_a_timeout(node, volume, tmp_path):
    with pytest.raises(remora.Invalid), volume.mount(tmp_path, timeout=0):
        pass
    if os.geteuid() != 0 or not os.access("/dev/fuse", os.W_OK) or os.environ.get("REMORA_FUSE") == "0":
        pytest.skip("needs /dev/fuse and root")
    with volume.mount(tmp_path, timeout=600), node.api() as api:
        assert [mount["read_timeout_ms"] for mount in api.call("mount.list")["mounts"]] == [600000]
    with volume.with_mount_options(read_only=True).mount(tmp_path, preload=True), node.api() as api:
        assert [(mount["read_timeout_ms"], mount["preload"]) for mount in api.call("mount.list")["mounts"]] == [(600000, True)]
