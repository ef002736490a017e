"""The integration tests' module, under another name than the package has; and podman, with the image of docs/examples/containers."""
import importlib
import importlib.util
import os
import sys

import pytest

_spec = importlib.util.spec_from_file_location("nodes", os.path.join(os.path.dirname(__file__), "../integration/remora.py"))
nodes = importlib.util.module_from_spec(_spec)
sys.modules["nodes"] = nodes
_spec.loader.exec_module(nodes)


@pytest.fixture(scope="session")
def engine():
    """REMORA_CONTAINERS: a directory that keeps the images for the next time, where this is tried again and again."""
    podman = importlib.import_module("podman")
    with nodes.scratch() as scratch:
        directory = os.environ.get("REMORA_CONTAINERS", scratch)
        engine = podman.Podman(directory)
        if not engine("images", "--quiet", podman.BASE):
            engine.make_base()
        if directory == scratch or not engine("images", "--quiet", "remora:latest"):
            engine.build(os.path.join(podman.TOP, "docs/examples/containers/Dockerfile"), "remora")
        yield engine


collect_ignore = ["jobs"]  # The tests start these programs.
