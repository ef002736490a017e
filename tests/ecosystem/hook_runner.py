"""Runs the chart's hook Jobs for an API server that has no machines, with the real script and the Job's own account."""
import base64
import contextlib
import json
import os
import pathlib
import subprocess
import threading
import urllib.parse
from collections.abc import Iterator
from typing import Any

import nodes

POLL_S = 0.3
TIME = "2026-01-01T00:00:00Z"  # The API server requires times in the status of a finished Job.


def kubectl(*words: str) -> str:
    return subprocess.run(["kubectl", *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def read_key(namespace: str, secret: str) -> bytes:
    """Is empty if the Secret is missing."""
    return base64.b64decode(kubectl("get", "secret", secret, "-n", namespace, "--ignore-not-found", "-o", r"jsonpath={.data.cluster\.key}"))


def run_pod(namespace: str, pod: dict[str, Any], server: str, certificate: str) -> bool:
    with nodes.scratch() as scratch:
        directory = pathlib.Path(scratch)
        (directory / "namespace").write_text(namespace)
        (directory / "token").write_text(kubectl("create", "token", pod["serviceAccountName"], "-n", namespace))
        (directory / "ca.crt").symlink_to(certificate)

        (secret,) = (volume["secret"]["secretName"] for volume in pod["volumes"] if "secret" in volume)
        if key := read_key(namespace, secret):
            (directory / "cluster.key").write_bytes(key)

        address = urllib.parse.urlsplit(server)
        environment = {"PATH": f"{os.path.dirname(nodes.REMORA)}:{os.defpath}", "ACCOUNT": scratch, "ISSUER": f"{scratch}/cluster.key",
                       "KUBERNETES_SERVICE_HOST": str(address.hostname), "KUBERNETES_SERVICE_PORT": str(address.port)}
        return subprocess.run(pod["containers"][0]["command"], cwd=scratch, env=environment, check=False).returncode == 0


def finish(job: dict[str, Any], has_succeeded: bool) -> None:
    kinds = ("SuccessCriteriaMet", "Complete") if has_succeeded else ("FailureTarget", "Failed")
    status = {"startTime": TIME, "conditions": [{"type": kind, "status": "True"} for kind in kinds]}
    if has_succeeded:
        status["completionTime"] = TIME
    kubectl("patch", "job", job["metadata"]["name"], "-n", job["metadata"]["namespace"], "--subresource=status", "--type=merge",
            "-p", json.dumps({"status": status}))


@contextlib.contextmanager
def running(server: str, certificate: str) -> Iterator[None]:
    stop = threading.Event()

    def serve() -> None:
        while not stop.wait(POLL_S):
            jobs = json.loads(kubectl("get", "jobs", "-A", "-l", "app.kubernetes.io/component=credentials", "-o", "json"))["items"]
            for job in jobs:
                if not job["status"]:
                    finish(job, run_pod(job["metadata"]["namespace"], job["spec"]["template"]["spec"], server, certificate))

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()
