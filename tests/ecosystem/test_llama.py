"""A llama.cpp server on a second node maps weights that were put on the first, and answers as it does from a
local copy."""
import os
import pathlib
import threading

import llama_server
import nodes
import pytest
from llama_model import make_model

EXAMPLE = pathlib.Path(__file__).resolve().parents[2] / "docs/examples/serve_llama.sh"

pytestmark = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0,
                                reason="needs /dev/fuse and root")


@pytest.fixture(scope="module")
def model(tmp_path_factory):
    path = tmp_path_factory.mktemp("local") / "tiny.gguf"
    make_model(path)
    return str(path)


@pytest.fixture(scope="module")
def local_answer(model):
    with llama_server.serve(["llama-server", "--model", model], nodes.free_ports(1)[0]) as server:
        return server.answer()


@pytest.fixture
def cold_node(model):
    with nodes.Cluster(1) as cluster:
        second = cluster.add("n2").start()
        second.wait_cluster()
        cluster[1].cli("volume", "create", "models")
        cluster[1].cli("put", "models", model, "/")
        yield second


def is_mapped(server, path):
    return path in pathlib.Path(f"/proc/{server.process.pid}/maps").read_text()


def test_a_server_answers_from_a_cold_mount(cold_node, local_answer):
    place = os.path.realpath(f"{cold_node.directory}/models")
    cold_node.cli("mount", "models", place, "--read-only")

    command = ["llama-server", "--model", f"{place}/tiny.gguf"]
    with llama_server.serve(command, nodes.free_ports(1)[0]) as server:
        assert server.answer() == local_answer
        assert is_mapped(server, f"{place}/tiny.gguf")


def test_the_example_waits_for_its_mount(cold_node, local_answer):
    place = os.path.realpath(f"{cold_node.directory}/models")
    environment = os.environ | {"REMORA_SOCKET": cold_node.socket,
                                "PATH": f"{os.path.dirname(nodes.REMORA)}:{os.environ['PATH']}"}
    threading.Timer(1, cold_node.cli, ["mount", "models", place, "--read-only"]).start()

    command = [str(EXAMPLE), "models", place, "tiny.gguf"]
    with llama_server.serve(command, nodes.free_ports(1)[0], environment) as server:
        assert server.answer() == local_answer
        assert is_mapped(server, f"{place}/tiny.gguf")
