"""Real training jobs keep their checkpoints, although they take no precautions."""
import os
import pathlib
import subprocess
import sys

import pytest

pytestmark = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
HERE = pathlib.Path(__file__).parent


def run(script: str, *arguments: str) -> None:
    """The script needs a process of its own, in which `remora` is the integration tests' module and not the package."""
    environment = {**os.environ, "PYTHONPATH": f"{HERE.parent}/integration"}
    subprocess.run([sys.executable, HERE / script, *arguments], env=environment, check=True)


def test_a_job_that_overwrites_its_checkpoint_survives_200_kills() -> None:
    run("killed_saves.py")


def test_libraries_load_on_another_node_what_they_would_load_from_a_local_disk() -> None:
    run("library_twins.py")


def test_checkpoints_do_not_wait_for_tensorboard() -> None:
    run("beside_tensorboard.py")


def test_ray_tune_runs_on_two_machines() -> None:
    run("ray_tune.py")


def test_tensorboard_shows_a_live_run_on_other_machines() -> None:
    run("trackers.py", "tensorboard")


def test_mlflow_shows_finished_and_live_runs_on_another_machine() -> None:
    run("trackers.py", "mlflow")
