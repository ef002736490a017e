"""remora-csi under csi-sanity, the conformance tests of Kubernetes."""
import importlib
import os
import re
import shutil
import subprocess
import sys

import nodes
import pytest

CASES_MIN = 31  # Those of the capabilities that the driver declares. It skips the others.


@pytest.mark.skipif(os.geteuid() != 0 or not os.path.exists("/dev/fuse") or not shutil.which("csi-sanity"), reason="needs root, /dev/fuse and csi-sanity")
def test_csi_sanity(monkeypatch):
    monkeypatch.syspath_prepend(os.path.dirname(nodes.__file__))
    monkeypatch.setitem(sys.modules, "remora", nodes)
    with importlib.import_module("csi").Machine(is_confined=False) as machine:
        done = subprocess.run(["csi-sanity", f"--csi.endpoint={machine.socket}", f"--csi.mountdir={machine.pods}/mount", "--ginkgo.no-color",
                               f"--csi.stagingdir={machine.pods}/staging"], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert done.returncode == 0, done.stdout
        assert int(re.search(r"(\d+) Passed", done.stdout)[1]) >= CASES_MIN, done.stdout
        machine.wait_clean()
