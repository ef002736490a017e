"""The first example of docs/guides/models.md, with a real model that the standard client has downloaded and the stand-in serves."""
import importlib
import os
import pathlib
import re
import subprocess
import sys

import nodes
import pytest

GUIDE = pathlib.Path(__file__).parent / "../../docs/guides/models.md"
MODEL = "distilbert/distilgpt2"


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
def test_transformers_loads_by_name_from_a_mount_on_another_node(tmp_path, monkeypatch):
    snapshot = pytest.importorskip("huggingface_hub").snapshot_download(MODEL, allow_patterns=["*.json", "*.txt", "*.safetensors"], ignore_patterns="*/*")
    monkeypatch.syspath_prepend(os.path.dirname(nodes.__file__))
    importing, running = re.findall(r"(?:^    .*\n)+", GUIDE.read_text(), re.M)[:2]

    def run(node, script):
        path = os.pathsep.join([os.path.dirname(nodes.REMORA), os.path.dirname(sys.executable), os.environ["PATH"]])
        environment = {"PATH": path, "HOME": tmp_path, "REMORA_SOCKET": node.socket, "HF_ENDPOINT": hub.url, "HF_HUB_DISABLE_TELEMETRY": "1",
                       "OMP_NUM_THREADS": "1"}
        return subprocess.check_output(["sh", "-ec", script.replace("/models", f"{tmp_path}/models")], env=environment, text=True, timeout=900)

    with nodes.Cluster(1) as cluster:
        with importlib.import_module("hub_server").Hub() as hub:
            hub.publish(MODEL, {path.name: path.read_bytes() for path in pathlib.Path(snapshot).iterdir() if path.is_file()})
            run(cluster[1], importing)
        cluster.add("n2").start().wait_cluster()
        assert "'generated_text'" in run(cluster[2], running)
    assert sum(path.stat().st_size for path in tmp_path.rglob("*")) < 1 << 20, "the client has made no copy"
