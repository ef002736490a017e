"""The examples for PyTorch and Hugging Face, on volumes that are mounted and on volumes that are not."""
import functools
import http.server
import os
import subprocess
import sys
import threading

import nodes
import pytest

import remora

torch = pytest.importorskip("torch")
transformers = pytest.importorskip("transformers")
EXAMPLES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/examples")
needs_fuse = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
each_way = pytest.mark.parametrize("mounted", [pytest.param(True, marks=needs_fuse), False], ids=["mounted", "opened"])


def example(volume, place, name, *arguments):
    """What an example prints; place: where it has the volume mounted, or None."""
    command = [sys.executable, os.path.join(EXAMPLES, name), volume.name, *arguments]
    if place is not None:
        command = [nodes.REMORA, "run", "-v", f"{volume.name}:{place}", "--", *command, "--mounted", str(place)]
    environment = {**os.environ, "PYTHONPATH": os.path.dirname(os.path.dirname(remora.__file__)), "HF_HUB_OFFLINE": "1"}
    return subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout


@each_way
def test_training(volume, tmp_path, mounted):
    place = tmp_path / "run" if mounted else None
    assert example(volume, place, "train_torch.py", "--epochs=2").splitlines()[-1].startswith("epoch 2: loss ")
    lines = example(volume, place, "train_torch.py", "--epochs=20").splitlines()
    assert lines[0] == "going on after epoch 2"
    assert float(lines[-1].removeprefix("epoch 20: loss ")) < 0.01
    with volume.open("checkpoint.pt", "rb") as file:
        assert torch.load(file)["epoch"] == 20


def make_model(directory):
    config = transformers.GPT2Config(n_layer=2, n_head=2, n_embd=16, n_positions=32, vocab_size=100, bos_token_id=0, eos_token_id=0)
    model = transformers.GPT2LMHeadModel(config)
    model.save_pretrained(directory)
    return model


@each_way
def test_a_pretrained_model(volume, tmp_path, mounted):
    model = make_model(tmp_path / "tiny")
    with volume.batch_upload() as batch:
        batch.put_directory(tmp_path / "tiny", "/tiny")
    expected = f"{model.num_parameters()} parameters, sum {sum(one.sum().item() for one in model.parameters()):.3f}\n"
    assert example(volume, tmp_path / "models" if mounted else None, "load_pretrained.py", "tiny") == expected


class Hub(http.server.SimpleHTTPRequestHandler):
    """As Hugging Face's, of one model, whose files lie in a directory."""

    def translate_path(self, path):
        return os.path.join(self.directory, os.path.basename(path))

    def send_response(self, code, message=None):
        super().send_response(code, message)
        self.send_header("X-Repo-Commit", "1" * 40)
        self.send_header("ETag", f'"{os.path.basename(self.path)}"')
        if code == 404:
            self.send_header("X-Error-Code", "EntryNotFound")

    def log_message(self, *_):
        pass


@needs_fuse
def test_the_cache_of_hugging_face(volume, tmp_path):
    """What one program has downloaded into a volume, the next one finds there."""
    make_model(tmp_path / "tiny")
    load = "import transformers; print(transformers.AutoModelForCausalLM.from_pretrained('maker/tiny').num_parameters())"
    place = tmp_path / "hub"
    command = [nodes.REMORA, "run", "-v", f"{volume.name}:{place}", "--", sys.executable, "-c", load]

    def run(**settings):
        environment = {**os.environ, "HF_HOME": str(place), "HF_HUB_DISABLE_TELEMETRY": "1", **settings}
        return subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Hub, directory=tmp_path / "tiny")) as hub:
        threading.Thread(target=hub.serve_forever, daemon=True).start()
        downloaded = run(HF_ENDPOINT=f"http://127.0.0.1:{hub.server_port}", HF_HUB_OFFLINE="0")
        hub.shutdown()
    assert run(HF_HUB_OFFLINE="1") == downloaded
