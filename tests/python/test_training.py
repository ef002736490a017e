"""The examples of docs/guides/training.md: torch.distributed.checkpoint with one node per rank, and a server that follows a tag."""
import contextlib
import json
import os
import signal
import subprocess
import sys
import urllib.request

import nodes
import pytest

import remora

torch = pytest.importorskip("torch")
dcp = pytest.importorskip("torch.distributed.checkpoint")
EXAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/examples")
pytestmark = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")


@pytest.fixture
def cluster():
    """One voter, three nodes for ranks, and a spare one; the volume is called runs."""
    with nodes.Cluster(1) as started:
        for i in range(2, 6):
            started.add(f"n{i}").start().wait_cluster()
        started[1].cli("volume", "create", "runs")
        yield started


@contextlib.contextmanager
def example(node, volume, name, *arguments, label=None, **environment):
    """Runs an example under `remora run`. The mount's directory follows `arguments`."""
    source, _, options = volume.partition(":")
    place = f"{node.data}-mount"
    command = [nodes.REMORA, "run", "-v", ":".join(filter(None, [source, place, options])), *(["--label", label] if label else []), "--",
               sys.executable, os.path.join(EXAMPLES, name), *arguments, place]
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__)), "REMORA_SOCKET": node.socket,
                   "OMP_NUM_THREADS": "1", **environment}
    with subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def job(members, *arguments, volume="runs", label=None):
    """One rank on each node, with the variables that torchrun sets."""
    shared = {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": str(nodes.free_ports(1)[0]), "GLOO_SOCKET_IFNAME": "lo", "WORLD_SIZE": str(len(members))}
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(example(node, f"{volume}:commit=success", "train_distributed.py", *arguments, volume, label=label, RANK=str(rank), **shared))
               for rank, node in enumerate(members)]


def is_ours(line):
    return line.startswith(("published", "resuming"))


def train(members, *arguments, **options):
    """Returns the lines that rank 0 prints."""
    with job(members, *arguments, **options) as ranks:
        outputs = [rank.communicate(timeout=nodes.READY_S * 5)[0] for rank in ranks]
        assert [rank.returncode for rank in ranks] == [0] * len(ranks)
    return list(filter(is_ours, outputs[0].splitlines()))


def checkpoints(node):
    """Returns the steps in the volume, each of which must have all its files."""
    found = {}
    for entry in remora.Volume.from_name("runs", socket=node.socket).listdir(recursive=True):
        directory, _, name = entry.path.partition("/")
        found.setdefault(int(directory.removeprefix("step-")), set()).add(name)
    assert all(names == {"", ".metadata", "__0_0.distcp", "__1_0.distcp", "__2_0.distcp"} for names in found.values()), found
    return sorted(found)


def load(node, volume, step, directory):
    node.cli("get", volume, f"/step-{step:08}", str(directory))
    model = torch.nn.Linear(4, 1)
    dcp.load({"model": model.state_dict()}, checkpoint_id=directory, no_dist=True)
    return model


@pytest.mark.parametrize("mode", [[], ["--async-save"]], ids=["save", "async_save"])
def test_each_checkpoint_is_one_commit_with_its_rotation(cluster, tmp_path, mode):
    """Rank 0's view has a leftover of an interrupted checkpoint, from which the job must not resume."""
    with cluster[2].api() as api:
        api.write(api.view("runs", label="job"), "step-00000020/.metadata", b"interrupted")
    lines = train(cluster.nodes[1:4], "--steps=100", "--every=20", *mode, label="job")
    assert lines == [f"published step {step}" for step in range(20, 101, 20)]
    assert checkpoints(cluster[5]) == [60, 80, 100]
    assert len(remora.Volume.from_name("runs", socket=cluster[1].socket).log()) == 5
    assert torch.allclose(load(cluster[5], "runs", 100, tmp_path / "last").weight, torch.ones(1, 4), atol=0.01)


def test_a_job_resumes_after_losing_a_rank_with_its_node(cluster, tmp_path):
    with job(cluster.nodes[1:4], "--steps=1000000", "--every=1") as ranks:
        assert "published step 4\n" in ranks[0].stdout
        cluster[3].kill()
    # Leaving the block has killed all ranks, as a launcher does. Their leftovers are not published.
    assert checkpoints(cluster[1])[-1] >= 4
    steps = checkpoints(cluster[1])[-1] + 5
    lines = train([cluster[2], cluster[5], cluster[4]], f"--steps={steps}", "--every=1")
    assert lines[0].startswith("resuming after step ") and lines[-1] == f"published step {steps}"
    assert checkpoints(cluster[1]) == [steps - 2, steps - 1, steps]
    # The result is that of a job that was never interrupted.
    cluster[1].cli("volume", "create", "control")
    train([cluster[2], cluster[5], cluster[4]], f"--steps={steps}", f"--every={steps}", volume="control")
    resumed, control = (load(cluster[1], volume, steps, tmp_path / volume) for volume in ("runs", "control"))
    assert torch.allclose(resumed.weight, control.weight, atol=1e-6)


def test_a_server_follows_the_tag_production_and_is_rolled_back(cluster):
    def ask():
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with direct.open(f"http://127.0.0.1:{port}", b"[1, 2, 3, 4]", timeout=nodes.READY_S) as response:
            return json.load(response)

    def deploy(version, checkpoint):
        cluster[1].cli("tag", f"runs@{version}", "production", "--force")
        nodes.wait_for(f"the server does not switch to {version}", lambda: ask()["checkpoint"] == checkpoint)

    train(cluster.nodes[1:3], "--steps=10", "--keep=1")
    cluster[1].cli("tag", "runs", "v1")
    cluster[1].cli("tag", "runs@v1", "production")
    with example(cluster[5], "runs@production:follow=warm:preload", "serve_production.py", "--port=0") as server:
        port = int(server.stdout.readline().removeprefix("serving step-00000010 on port "))
        first = ask()
        train(cluster.nodes[1:3], "--steps=100", "--keep=1")  # It rotates step 10 away.
        assert ask() == first
        cluster[1].cli("tag", "runs", "v2")
        deploy("v2", "step-00000100")
        assert ask()["y"] == pytest.approx(10, abs=0.1) != first["y"]
        deploy("v1", "step-00000010")
        assert ask() == first
