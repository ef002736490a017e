"""A job logs its metrics to a volume, and the server of TensorBoard or MLflow shows them on another machine
while the job runs. The machines have no route to anything but each other.

usage: trackers.py tensorboard|mlflow"""
import contextlib
import json
import pathlib
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import remora
from trial.fleet import Fleet
from trial.machine import ADA, PYTHON, SHARED, Machine

RUNS = f"{ADA.home}/runs"
LOGS = f"{RUNS}/logs"  # In the mount's root, each transaction of MLflow's database would make a commit.
PORT = 6006
POLL_S = 0.5
# The trial's own directory for bytecode would make Python compile all those modules again.
ENVIRONMENT = "env -u PYTHONPYCACHEPREFIX MLFLOW_DISABLE_TELEMETRY=true DO_NOT_TRACK=true"

Curve = list[tuple[int, float]]  # the loss of each step


def wait_for(problem: str, condition: Callable[[], object]) -> None:
    """Each poll starts processes, which would otherwise take the CPU from the servers."""
    def pause_and_check() -> object:
        time.sleep(POLL_S)
        return condition()

    remora.wait_for(problem, pause_and_check)


def start(machine: Machine, command: str) -> "subprocess.Popen[bytes]":
    """The program ends with its machine, at the latest."""
    return machine.start(f"{ENVIRONMENT} {command}", ADA, sys.stderr.fileno())


def fetch(machine: Machine, path: str) -> str | None:
    """Returns None until the machine's server has an answer."""
    result = machine.attempt(f"curl --silent --fail 'http://127.0.0.1:{PORT}/{path}'", is_told=False)
    return result.output if result.code == 0 else None


def fetch_json(machine: Machine, path: str) -> Any:
    return json.loads(fetch(machine, path) or "{}")


class Job:
    def __init__(self, machine: Machine, options: str, tracker: str, name: str) -> None:
        self.stop_file = machine.shared / f"{name}.stop"
        program = f"{PYTHON} {SHARED}/track.py {tracker} {LOGS} {name} {SHARED}/{self.stop_file.name}"
        self.process = start(machine, f"remora run -v runs:{RUNS}{options} -- {program}")

    def wait_for_growth(self, read_curve: Callable[[], Curve]) -> None:
        """The second growth is of a file that the server has already read."""
        def has_grown() -> bool:
            assert self.process.poll() is None, "the job has ended early"
            return len(read_curve()) > shown

        for _ in range(2):
            shown = len(read_curve())
            wait_for(f"the server stays at {shown} steps while the job runs", has_grown)

    def finish(self) -> Curve:
        """Returns all that the job has logged."""
        # The job must never find a file that it may not write.
        draft = self.stop_file.with_suffix(".new")
        draft.touch()
        shutil.chown(draft, ADA.uid)
        draft.rename(self.stop_file)

        assert self.process.wait(remora.READY_S) == 0, "the job has failed"
        return [(step, 1000.0 - step) for step in range(int(self.stop_file.read_text()))]


def check_tensorboard(trainer: Machine, first: Machine, second: Machine) -> None:
    """TensorBoard has two readers of event files, in Rust and in Python. Each gets one way to follow."""
    def read_curve(machine: Machine) -> Curve:
        points = fetch_json(machine, "data/plugin/scalars/scalars?run=logs/live&tag=loss")
        return [(step, loss) for _, step, loss in points]

    server = f"{PYTHON} -m tensorboard.main --logdir {RUNS} --host 127.0.0.1 --port {PORT}"
    first.run("remora mount runs ./runs --read-only --follow")
    start(first, f"{server} --load_fast true")
    start(second, f"remora run -v runs:{RUNS}:ro:follow -- {server} --load_fast false")

    job = Job(trainer, "", "tensorboard", "live")
    for machine in first, second:
        job.wait_for_growth(lambda: read_curve(machine))

    logged = job.finish()
    for machine in first, second:
        wait_for(f"{machine.name} lacks some of {len(logged)} steps", lambda: read_curve(machine) == logged)


def check_mlflow(trainer: Machine, watcher: Machine, second_trainer: Machine) -> None:
    """The server keeps its SQLite database open, so only a shared mount shows it a run that began later."""
    def find_run(name: str) -> str | None:
        query = json.dumps({"experiment_ids": ["0"], "filter": f'run_name = "{name}"'})
        url = f"http://127.0.0.1:{PORT}/api/2.0/mlflow/runs/search"
        result = watcher.attempt(f"curl --silent --fail --json '{query}' {url}", is_told=False)
        runs = json.loads(result.output).get("runs", []) if result.code == 0 else []
        return runs[0]["info"]["run_id"] if runs else None

    def read_curve(name: str) -> Curve:
        run = find_run(name)
        if run is None:
            return []
        history = fetch_json(watcher, f"api/2.0/mlflow/metrics/get-history?run_id={run}&metric_key=loss")
        return sorted((int(point["step"]), point["value"]) for point in history.get("metrics", []))

    def assert_complete(name: str, logged: Curve) -> None:
        assert read_curve(name) == logged, f"{name} has {read_curve(name)} instead of {logged}"
        model = fetch(watcher, f"get-artifact?run_id={find_run(name)}&path=model.txt")
        assert model == f"the model of {name}", model

    logged = Job(trainer, "", "mlflow", "earlier").finish()

    # Without its background jobs and further workers, the server starts in a fraction of the time.
    server = f"{PYTHON} -m mlflow server --backend-store-uri sqlite:///{LOGS}/mlflow.db --port {PORT}"
    start(watcher, f"MLFLOW_SERVER_ENABLE_JOB_EXECUTION=false remora run -v runs:{RUNS}:shared -- "
                   f"{server} --workers 1")
    wait_for("the server does not start", lambda: fetch(watcher, "health"))
    assert_complete("earlier", logged)

    job = Job(second_trainer, ":shared", "mlflow", "live")
    job.wait_for_growth(lambda: read_curve("live"))
    assert_complete("live", job.finish())


def main() -> None:
    check = {"tensorboard": check_tensorboard, "mlflow": check_mlflow}[sys.argv[1]]

    with contextlib.ExitStack() as stack:
        fleet = Fleet(stack, ADA)
        fleet.found()
        shutil.copy(pathlib.Path(__file__).parent / "jobs/track.py", fleet.shared)

        storage, trainer, other = fleet.members
        storage.run("remora volume create runs")
        check(trainer, other, storage)


if __name__ == "__main__":
    main()
