"""docs/examples/serve_llama.sh: a llama.cpp server on a second node waits for weights that were put on the first, and maps them from its mount."""
import json
import os
import subprocess
import urllib.request

import nodes
import pytest
from llama_model import make_model

EXAMPLE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/examples/serve_llama.sh")


@pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
def test_a_server_waits_for_its_weights_and_maps_them(tmp_path):
    make_model(tmp_path / "tiny.gguf")
    place = os.path.realpath(tmp_path / "models")
    with nodes.Cluster(1) as cluster:
        first, second = cluster[1], cluster.add("n2").start()
        second.wait_cluster()
        first.cli("volume", "create", "models")
        first.cli("put", "models", str(tmp_path / "tiny.gguf"), "/")
        port = nodes.free_ports(1)[0]
        environment = {**os.environ, "REMORA_SOCKET": second.socket, "PATH": f"{os.path.dirname(nodes.REMORA)}:{os.environ['PATH']}"}
        command = [EXAMPLE, "models", place, "tiny.gguf", "--host", "127.0.0.1", "--port", str(port), "--threads", "2", "--no-warmup"]
        with open(tmp_path / "log", "w+", encoding="utf-8") as log:
            server = subprocess.Popen(command, env=environment, stdout=log, stderr=log)
            try:
                second.cli("mount", "models", place, "--read-only")  # the server waits for this, too

                def answer(path, **request):
                    assert server.poll() is None, "it has ended"
                    data = json.dumps(request).encode() if request else None
                    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", data, timeout=60) as response:
                        return json.load(response)

                nodes.wait_for(lambda: (tmp_path / "log").read_text()[-4000:], lambda: answer("/health")["status"] == "ok")
                told = answer("/completion", prompt="Once upon a time", n_predict=8, ignore_eos=True, grammar="root ::= [a-z]+")
                assert len(told["content"]) == 8, told
                with open(f"/proc/{server.pid}/maps", encoding="utf-8") as maps:
                    assert f"{place}/tiny.gguf" in maps.read()
            finally:
                server.terminate()
                server.wait()
                second.cli("umount", place)
