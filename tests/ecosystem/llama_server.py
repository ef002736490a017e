"""Runs llama.cpp's server, and asks it for an answer that can be compared with another server's."""
import contextlib
import json
import subprocess
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from typing import Any

TOKENS = 8
START_S = 600
# The grammar keeps random weights to valid text.
QUESTION = {"prompt": "Once upon a time", "n_predict": TOKENS, "ignore_eos": True, "temperature": 0,
            "grammar": "root ::= [a-z]+", "n_probs": 1}


class Server:
    def __init__(self, process: subprocess.Popen[bytes], port: int) -> None:
        self.process, self.port = process, port

    def request(self, path: str, data: bytes | None = None) -> Any:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://127.0.0.1:{self.port}{path}", data, timeout=START_S) as response:
            return json.load(response)

    def wait_ready(self) -> bool:
        """Returns False if the server ends, or takes too long."""
        deadline = time.monotonic() + START_S
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError):  # It responds with 503 while it loads the model.
                return bool(self.request("/health")["status"] == "ok")
            time.sleep(0.05)
        return False

    def answer(self) -> list[tuple[str, float]]:
        """The tokens with their probabilities, which show wrong weights that the text alone might hide."""
        reply = self.request("/completion", json.dumps(QUESTION).encode())
        tokens = [(token["token"], token["logprob"]) for token in reply["completion_probabilities"]]
        assert len(tokens) == TOKENS, reply
        return tokens


@contextlib.contextmanager
def serve(command: list[str], port: int, environment: dict[str, str] | None = None) -> Iterator[Server]:
    """The command lacks only the address and the number of threads. Yields once the model is loaded."""
    command = [*command, "--host", "127.0.0.1", "--port", str(port), "--threads", "1"]
    with (tempfile.TemporaryFile("w+", errors="replace") as log,
          subprocess.Popen(command, env=environment, stdout=log, stderr=log) as process):
        try:
            server = Server(process, port)
            if not server.wait_ready():
                log.seek(0)
                raise AssertionError(f"llama-server is not ready:\n{log.read()[-4000:]}")
            yield server
        finally:
            process.kill()
