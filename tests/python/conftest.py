"""Real nodes for the tests of the Python package; run by tests/CMakeLists.txt, or with REMORA set to the program:

    REMORA=build/release/node/remora python3 -m pytest tests/python
"""
import importlib
import importlib.util
import itertools
import os
import re
import sys

import pytest

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "../../node/python/src"))
package = importlib.import_module("remora")

# The integration tests' module has the same name: here it is "nodes".
_spec = importlib.util.spec_from_file_location("nodes", os.path.join(HERE, "../integration/remora.py"))
nodes = importlib.util.module_from_spec(_spec)
sys.modules["nodes"] = nodes
_spec.loader.exec_module(nodes)

_numbers = itertools.count()


@pytest.fixture(scope="module")
def shared_node():
    with nodes.Alone() as node:
        yield node


@pytest.fixture
def node(shared_node, monkeypatch):
    """A node of a cluster of its own, which this program speaks to by default."""
    monkeypatch.setenv("REMORA_SOCKET", shared_node.socket)
    return shared_node


@pytest.fixture
def volume(node, request):
    """An empty volume."""
    name = re.sub(r"[^\w-]", "-", request.node.name)[:50] + f"-{next(_numbers)}"
    return package.Volume.from_name(name, create_if_missing=True)


@pytest.fixture
def fs(volume):
    """An fsspec file system for remora:// URLs."""
    fsspec = pytest.importorskip("fsspec")
    fsspec.register_implementation("remora", "remora.fsspec.RemoraFileSystem", clobber=True)  # An installed package registers itself.
    fsspec.get_filesystem_class("remora").clear_instance_cache()  # A cached instance has the socket of an earlier node.
    return fsspec.filesystem("remora", skip_instance_cache=True)
