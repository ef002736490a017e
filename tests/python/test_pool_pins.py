"""Pins for a pool of nodes."""
import errno
import io
import os

import nodes
import pytest

import remora

SIZE = 6 << 20


@pytest.fixture(scope="module")
def cluster():
    """The pool "gpu" has a node with space for the model. The pool "all" has one without it, too."""
    with nodes.Cluster(1) as cluster:
        cluster.add("large", "--pool", "gpu,all").start().wait_cluster()
        cluster.add("small", "--pool", "all", "--cache-size", "4M").start().wait_cluster()
        volume = remora.Volume.from_name("models", create_if_missing=True, socket=cluster[1].socket)
        with volume.batch_upload() as batch:
            batch.put_file(io.BytesIO(os.urandom(SIZE)), "/llama/weights")
        volume.tag("next")
        yield cluster


def release(node):
    return remora.Volume.from_name("models", socket=node.socket).at("next")


def test_a_pin_is_awaited_listed_and_removed(cluster):
    version = release(cluster[1])
    assert version.pin_pool("gpu", "/llama", wait=True) == [remora.PoolNode("large", "ready", SIZE, SIZE, "")]
    assert version.pool_pins() == [remora.PoolPin("gpu", "llama")]
    assert version.pins() == []
    remora.wait_for_pins(socket=cluster[2].socket)

    version.unpin_pool("gpu")
    assert version.pool_pins() == []
    with pytest.raises(FileNotFoundError, match="pool gpu has no pin"):
        version.unpin_pool("gpu")


def test_a_full_node_fails_the_wait_unless_enough_others_are_ready(cluster):
    version = release(cluster[1])
    with pytest.raises(remora.Error, match="1 of 2 nodes of pool all are ready; small is full"):
        version.pin_pool("all", wait=True)
    with pytest.raises(OSError) as caught:
        remora.wait_for_pins(socket=cluster[3].socket)
    assert caught.value.errno == errno.ENOSPC

    assert {node.name: node.state for node in version.pin_pool("all", min_nodes=1)} == {"large": "ready", "small": "full"}
    with pytest.raises(remora.Error, match="1 of 2 nodes of pool all are ready, but min_nodes is 3"):
        version.pin_pool("all", min_nodes=3, timeout=1)
    version.unpin_pool("all")


def test_a_pool_without_nodes_is_never_ready(cluster):
    with pytest.raises(TimeoutError, match="no live node was started with --pool gpus"):
        release(cluster[1]).pin_pool("gpus", wait=True, timeout=0)
    with pytest.raises(remora.Invalid, match="min_nodes"):
        release(cluster[1]).pin_pool("gpus", min_nodes=-1)
    release(cluster[1]).unpin_pool("gpus")
