"""Runs hub_differential.py with the current client, and with the release that needs a manifest for pinned snapshots."""
import os
import subprocess
import sys

import nodes
import pytest

HERE = os.path.dirname(os.path.abspath(__file__))


@pytest.mark.parametrize("requirement, seeds", [("huggingface_hub", ["1", "2", "3"]), ("huggingface_hub==1.32.0", ["4", "5"])])
def test_the_client_gets_the_same_directly_and_through_remora(requirement, seeds, tmp_path):
    subprocess.run([sys.executable, "-m", "pip", "install", "-q", "--no-compile", "--target", tmp_path / "client", requirement], check=True)
    environment = {"PYTHONPATH": f"{tmp_path}/client:{HERE}/../integration", "HOME": tmp_path, "PATH": os.environ["PATH"], "REMORA": nodes.REMORA,
                   "HF_ENDPOINT": "http://127.0.0.1:1", "HF_HUB_DISABLE_TELEMETRY": "1", "HF_HUB_DISABLE_PROGRESS_BARS": "1"}
    subprocess.run([sys.executable, f"{HERE}/hub_differential.py", *seeds], env=environment, check=True)
