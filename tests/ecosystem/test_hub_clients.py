"""Unmodified clients load through the Hub endpoint on one node, and again on another node while the Hub is down."""
import json
import os
import pathlib
import re
import subprocess
import sys
import urllib.request

import nodes
import pytest
from llama_model import make_model

HERE = pathlib.Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "integration"))
sys.modules.setdefault("remora", nodes)
from hub_endpoint import endpoints
from hub_server import Hub

MODEL = "distilbert/distilgpt2"
GENERATE = f"""
import transformers
tokenizer = transformers.AutoTokenizer.from_pretrained("{MODEL}")
model = transformers.AutoModelForCausalLM.from_pretrained("{MODEL}")
text = tokenizer.decode(model.generate(**tokenizer("The United States of", return_tensors="pt"), max_new_tokens=1)[0])
assert text == "The United States of America", text
"""
LOAD_DATASET = """
import datasets
datasets.config.USE_PARQUET_EXPORT = False  # That service has another host.
for streaming in (True, False):
    assert [row["n"] for row in datasets.load_dataset("owner/rows", split="train", streaming=streaming)] == list(range(1000))
"""
SNAPSHOT = f"""
import huggingface_hub as client, pytest
client.snapshot_download("{MODEL}", local_dir="model")
assert "{MODEL}/config.json" in client.HfFileSystem().ls("{MODEL}", detail=False)
with pytest.raises(client.errors.EntryNotFoundError):
    client.hf_hub_download("{MODEL}", "absent")
"""


def files_in(directory):
    return {path.name: path.read_bytes() for path in pathlib.Path(directory).iterdir() if path.is_file()}


@pytest.fixture(scope="module")
def model():
    """The only request that leaves this machine: the standard client downloads the real model."""
    client = pytest.importorskip("huggingface_hub")
    return files_in(client.snapshot_download(MODEL, allow_patterns=["*.json", "*.txt", "model.safetensors"], ignore_patterns=["*/*"]))


@pytest.fixture
def hub():
    with Hub(page_size=3) as server:
        server.xet = True
        yield server


@pytest.fixture
def machines(hub, tmp_path):
    """Yields subprocess options for a client with an empty cache on one node, then stops the Hub, and does so for another node."""
    def each(caches):
        for endpoint in caches:
            home = tmp_path / endpoint.node.name
            home.mkdir()
            yield {"cwd": home, "env": {"HOME": home, "HF_ENDPOINT": endpoint.url, "REMORA_SOCKET": endpoint.node.socket,
                                        "PATH": f"{os.path.dirname(nodes.REMORA)}:{os.path.dirname(sys.executable)}:{os.environ['PATH']}",
                                        "HF_HUB_DISABLE_TELEMETRY": "1", "HF_HUB_DISABLE_UPDATE_CHECK": "1", "HF_UPDATE_DOWNLOAD_COUNTS": "0"}}
            hub.down = True

    with endpoints(hub, "--hub-refresh", "1") as (_, *caches):
        yield each(caches)


def guide(pattern):
    return re.search(pattern, (HERE / "../../docs/guides/hub.md").read_text(), re.MULTILINE)[0]


@pytest.mark.parametrize("requirement", ["huggingface_hub<2", "huggingface_hub"])
def test_huggingface_hub(requirement, hub, machines, model, tmp_path):
    subprocess.run([sys.executable, "-m", "pip", "install", "-q", "--no-compile", "--target", tmp_path / "client", requirement], check=True)
    hub.publish(MODEL, model)
    for machine in machines:
        machine["env"]["PYTHONPATH"] = tmp_path / "client"
        subprocess.run([sys.executable, "-c", SNAPSHOT], check=True, **machine)
        assert files_in(machine["cwd"] / "model") == model


def test_hf_download(hub, machines, model):
    hub.publish(MODEL, model)
    for machine in machines:
        subprocess.run([*guide("^hf download .*").split(), "--local-dir", "model"], check=True, **machine)
        assert files_in(machine["cwd"] / "model") == model


def test_the_clients_own_retries_do_not_complete_a_wrong_file(hub, machines):
    hub.publish("o/m", {"model.bin": os.urandom(40 << 20)})
    hub.connection_rate = 10 << 20
    hub.filter = lambda path, offset, piece: piece if hub.sent else bytes(len(piece))
    result = subprocess.run(["hf", "download", "o/m", "model.bin"], capture_output=True, check=False, **next(machines))
    assert result.returncode != 0 and b"cannot be resumed" in result.stderr, result.stderr


def test_transformers_also_from_a_mount(hub, machines, model, tmp_path):
    hub.publish(MODEL, model)
    for machine in machines:
        subprocess.run([sys.executable, "-c", GENERATE], check=True, **machine)
    mount = guide("^remora mount .*\n.*").replace("/mnt", str(tmp_path))
    subprocess.run(["sh", "-ec", f'{mount}\npython -c "$0"', GENERATE], check=True, timeout=600, **machine)


def test_datasets(hub, machines):
    rows = pytest.importorskip("pandas").DataFrame({"n": range(1000)}).to_parquet()
    hub.publish("datasets/owner/rows", {"README.md": b"# Rows\n", "data/train-00000-of-00001.parquet": rows})
    for machine in machines:
        subprocess.run([sys.executable, "-c", LOAD_DATASET], check=True, **machine)


def test_llama_server(hub, machines, tmp_path):
    make_model(tmp_path / "tiny.gguf")
    hub.publish("owner/tiny-GGUF", {"tiny-Q4_K_M.gguf": (tmp_path / "tiny.gguf").read_bytes()})
    for machine in machines:
        port = nodes.free_ports(1)[0]
        command = ["llama-server", "-hf", "owner/tiny-GGUF", "--host", "127.0.0.1", "--port", str(port), "--threads", "1", "--no-warmup"]
        with subprocess.Popen(command, **machine) as server:
            try:
                health = nodes.wait_for("the model loads", lambda: json.load(urllib.request.urlopen(f"http://127.0.0.1:{port}/health")))
                assert health == {"status": "ok"}
            finally:
                server.kill()
