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
COMMON_FACTOR = 2
OWN_FACTORS = [3, 4, 5, 6]  # one for each writer


def start_job(node: nodes.Node, top: pathlib.Path, factors: list[int]) -> subprocess.Popen[str]:
    recipe = "".join(re.findall(r"^    (.*kernels.*\n)", (HERE / "../../docs/guides/environments.md").read_text(), re.M))
    program = f"{sys.executable} {HERE}/jobs/compile_kernels.py {' '.join(map(str, factors))}"
    script = recipe.replace("/kernels", f"{top}/kernels").replace("python train.py", program)

    # The machines share nothing but the volume.
    (top / node.name).mkdir()
    variables = {"REMORA_SOCKET": node.socket, "PATH": f"{os.path.dirname(nodes.REMORA)}:{os.environ['PATH']}", "TMPDIR": str(top / node.name)}
    return subprocess.Popen(["sh", "-ec", script], env={**os.environ, **variables}, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)


def run_at_once(jobs: list[subprocess.Popen[str]]) -> list[dict[str, int]]:
    """Returns the cache hits of each job."""
    for job in jobs:
        assert "ready\n" in job.stdout
    for job in jobs:
        job.stdin.close()

    outputs = [job.stdout.read() for job in jobs]
    assert [job.wait() for job in jobs] == [0] * len(jobs)
    return [json.loads(output.splitlines()[-1]) for output in outputs]


@pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
def test_kernels_that_four_machines_compile_at_once_outlive_them(tmp_path):
    with nodes.Cluster(1) as cluster:
        *writers, reader = [cluster.add(f"cache{i}").start() for i in range(len(OWN_FACTORS) + 1)]
        for node in *writers, reader:
            node.wait_cluster()

        hits = run_at_once([start_job(node, tmp_path, [COMMON_FACTOR, own]) for node, own in zip(writers, OWN_FACTORS)])
        assert hits.count({"triton": 0, "inductor": 0}) >= 2, "the writers have not raced for the common kernels"
        for node in writers:
            node.kill()

        factors = [COMMON_FACTOR, *OWN_FACTORS]
        assert run_at_once([start_job(reader, tmp_path, factors)]) == [{"triton": len(factors), "inductor": len(factors)}]
