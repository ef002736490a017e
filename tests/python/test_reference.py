"""docs/reference/python.md says what the package does: its reference is that of the docstrings, and its examples run."""
import importlib.util
import os
import re
import subprocess
import sys

import pytest

import remora

HERE = os.path.dirname(os.path.abspath(__file__))
PACKAGE = os.path.join(HERE, "../../node/python")


def read(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def test_the_reference_is_that_of_the_docstrings():
    spec = importlib.util.spec_from_file_location("reference", os.path.join(PACKAGE, "reference.py"))
    reference = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(reference)
    assert read(reference.PAGE) == reference.page(), "run node/python/reference.py"


def test_the_version_is_that_of_the_node(node):
    with node.api() as api:
        assert api.call("node.info")["version"] == remora.__version__


@pytest.mark.parametrize("page", ["node/python/README.md", "docs/reference/python.md"])
def test_the_first_example_runs_as_printed(node, page):
    example = re.search(r"```python\n(.*?)```", read(os.path.join(HERE, "../..", page)), re.DOTALL)[1]
    environment = {**os.environ, "PYTHONPATH": os.path.join(PACKAGE, "src")}
    subprocess.run([sys.executable, "-c", example], env=environment, check=True, timeout=60)
    assert node.cli("cat", "notes", "today.txt").stdout == b"seen by everybody after the commit"
