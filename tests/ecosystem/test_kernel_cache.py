"""The recipe for a cache of compiled kernels, with the real compilers."""
import json
import os
import pathlib
import re
import subprocess
import sys

import nodes
import pytest

HERE = pathlib.Path(__file__).resolve().parent


@pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
def test_kernels_outlive_the_machine_that_compiled_them(tmp_path):
    recipe = "".join(re.findall(r"^    (.*kernels.*\n)", (HERE / "../../docs/guides/recipes.md").read_text(), re.M))
    script = recipe.replace("/kernels", f"{tmp_path}/kernels").replace("python train.py", f"{sys.executable} {HERE}/jobs/compile_kernels.py")
    with nodes.Cluster(1) as cluster:
        for name, is_cached in ("first", False), ("second", True):
            node = cluster.add(name).start()
            node.wait_cluster()
            (tmp_path / name).mkdir()
            variables = {"REMORA_SOCKET": node.socket, "PATH": f"{os.path.dirname(nodes.REMORA)}:{os.environ['PATH']}", "TMPDIR": str(tmp_path / name)}
            output = subprocess.check_output(["sh", "-ec", script], env={**os.environ, **variables}, text=True)
            assert json.loads(output.splitlines()[-1]) == {"triton": is_cached, "inductor": is_cached}
            node.kill()
