"""A training job that is preempted again and again, and retried on another node.

In each step the job rewrites last.pt, writes step-N.pt, removes older steps and commits. A trial checks two things. While the
job lives, another node always reads a whole last.pt. After a fault, the retry finds the last checkpoint whose commit had
returned, or a later whole one; only if the kernel has closed the job's files may that need one `remora restore`."""
import collections
import contextlib
import dataclasses
import hashlib
import io
import multiprocessing
import os
import pathlib
import random
import signal
import subprocess
import threading
import time
import typing
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection

import remora

MODES = ("mount", "sidecar", "run", "shared")
FAULTS = ("kill", "preempt", "stop", "crash")
CLOSED_BY_KERNEL = ("kill", "preempt")
READ_EVERY_S = 0.4


class Model(typing.Protocol):
    """The constructor makes step 0."""

    step: int

    def train(self) -> None: ...

    def save(self, file: typing.Any) -> None: ...

    def load(self, data: bytes) -> None:
        """Raises ValueError unless the checkpoint is whole."""


class PlainModel:
    """Needs no framework."""

    def __init__(self) -> None:
        self.step = 0

    def train(self) -> None:
        self.step += 1

    def save(self, file: typing.Any) -> None:
        body = self.step.to_bytes(8, "big") + random.Random(self.step).randbytes(200_000)
        file.write(body + hashlib.sha256(body).digest())

    def load(self, data: bytes) -> None:
        if hashlib.sha256(data[:-32]).digest() != data[-32:]:
            raise ValueError(f"a torn checkpoint of {len(data)} bytes")
        self.step = int.from_bytes(data[:8], "big")


@dataclasses.dataclass(frozen=True)
class Pace:
    """Ranges of seconds."""

    save_s: tuple[float, float]
    pause_s: tuple[float, float]  # in the middle of a save
    pause_share: float  # of the saves
    life_s: tuple[float, float]  # from the job's start, or its last awaited commit, until the fault
    awaited_commits: int = 0


class PacedFile:
    """Spreads a save of about `size` bytes over a time."""

    PIECE = 32_768

    def __init__(self, file: typing.BinaryIO, size: int, seconds: float, pause_s: float):
        self.file, self.size, self.seconds, self.pause_s = file, size, seconds, pause_s

    def write(self, data: bytes) -> int:
        for start in range(0, len(data), self.PIECE):
            written = self.file.write(data[start:start + self.PIECE])
            time.sleep(self.seconds * written / self.size)
            if self.pause_s > 0 and self.file.tell() > self.size / 2:
                time.sleep(self.pause_s)
                self.pause_s = 0
        return len(data)

    def flush(self) -> None:
        self.file.flush()


def serialize(model: Model) -> bytes:
    buffer = io.BytesIO()
    model.save(buffer)
    return buffer.getvalue()


def run_job(model_type: Callable[[], Model], top: str, pace: Pace, seed: int, reports: Connection) -> None:
    """Reports the step from which it resumes, and then each step whose commit has returned."""
    os.chdir(top)  # After an unmount, an absolute path would lead to the directory beneath.
    draw, model, directory = random.Random(seed), model_type(), pathlib.Path()
    data = (directory / "last.pt").read_bytes()
    model.load(data)
    reports.send(model.step)

    def save(name: str, seconds: float) -> None:
        pause_s = draw.uniform(*pace.pause_s) if draw.random() < pace.pause_share else 0
        with open(directory / name, "wb", buffering=0) as file:
            model.save(PacedFile(file, len(data), seconds, pause_s))

    with contextlib.suppress(OSError, RuntimeError):  # The mount has gone, or a signal has interrupted the framework.
        while True:
            model.train()
            seconds = draw.uniform(*pace.save_s)
            save("last.pt", seconds)
            save(f"step-{model.step}.pt", seconds / 2)
            for path in directory.glob("step-*.pt"):
                if int(path.stem.removeprefix("step-")) < model.step - 1:
                    path.unlink()

            root = os.open(directory, os.O_RDONLY)
            os.fsync(root)
            os.close(root)
            reports.send(model.step)


def is_keeper_of(node: remora.Node, process: pathlib.Path) -> bool:
    try:
        return (process / "comm").read_text() == "remora-keeper\n" and any(os.readlink(fd) == node.data for fd in (process / "fd").iterdir())
    except OSError:  # The process has ended.
        return False


def crash(node: remora.Node) -> None:
    """The machine fails, so the process that would keep the node's mounts ends too."""
    node.pause()
    (keeper,) = (process for process in pathlib.Path("/proc").glob("[0-9]*") if is_keeper_of(node, process))
    os.kill(int(keeper.name), signal.SIGKILL)
    node.kill()


class Lane:
    """One volume, whose job alternates between two nodes."""

    def __init__(self, cluster: remora.Cluster, model_type: Callable[[], Model], mode: str, disk: str | None, seed: int):
        self.cluster, self.model_type, self.mode = cluster, model_type, mode
        self.volume = f"{mode}-{'fast' if disk is None else 'slow'}-{seed}"
        self.draw = random.Random(self.volume)
        self.figures: collections.Counter[str] = collections.Counter()
        self.committed = 0
        self.crashed: remora.Node | None = None  # It comes back while the retry runs.
        self.workers = [self.add_worker(f"{self.volume}-{i}", disk) for i in range(2)]

        cluster[1].cli("volume", "create", self.volume)
        for name in ("last.pt", "step-0.pt"):
            cluster[1].cli("put", self.volume, "-", name, input=serialize(model_type()))

    def place(self, node: remora.Node) -> str:
        return f"{node.directory}/{node.name}-place/runs"

    def add_worker(self, name: str, disk: str | None) -> remora.Node:
        node = self.cluster.add(name, "--background-commit", "1")
        os.makedirs(self.place(node))
        if self.mode == "sidecar":
            node.arguments += ["--mount", f"{self.volume}:{self.place(node)}"]
        if disk is not None:
            node.data = f"{disk}/{name}"
        return node

    # What other nodes see

    @contextlib.contextmanager
    def reader(self) -> Iterator[Callable[[str], int | None]]:
        """Yields a function that returns the step of a published checkpoint, or None if that is torn or missing."""
        model = self.model_type()

        def read_step(name: str) -> int | None:
            api.reload(view)
            try:
                model.load(api.read(view, name))
            except (ValueError, remora.ApiError):
                return None
            return model.step

        with self.cluster[1].api() as api:
            view = api.view(self.volume)
            yield read_step

    def watch(self, has_fault: threading.Event) -> None:
        with self.reader() as read_step:
            while not has_fault.wait(READ_EVERY_S):
                committed = self.committed
                step = read_step("last.pt")
                if has_fault.is_set():
                    return
                assert step is not None, f"{self.volume}: last.pt is torn while the job lives"
                assert step >= committed, f"{self.volume}: last.pt has step {step} after the commit of {committed}"
                self.figures["reads"] += 1

    def check_survivors(self, fault: str) -> None:
        with self.reader() as read_step:
            if read_step("last.pt") is None:
                assert fault in CLOSED_BY_KERNEL, f"{self.volume}: last.pt is torn after a {fault}"
                self.cluster[1].cli("restore", self.volume, "last.pt")
                self.figures[f"restores after {fault}"] += 1

            step = read_step("last.pt")
            assert step is not None and step >= self.committed, f"{self.volume}: last.pt has step {step}, not {self.committed}"

            names = self.cluster[1].cli("ls", self.volume).stdout.decode().split()
            steps = [read_step(name) for name in names if name.startswith("step-")]
            assert any(step is not None and step >= self.committed for step in steps), f"{self.volume}: {names} lack step {self.committed}"
            self.figures["set aside"] = sum(name.startswith("lost+found") for name in names)

    # One attempt of the job

    @contextlib.contextmanager
    def mounted(self, node: remora.Node) -> Iterator[tuple[str, Callable[[], None]]]:
        """Yields the job's directory, and a function that ends what `remora run` takes for the program."""
        place = self.place(node)
        node.start().wait_cluster()
        if self.mode != "run":
            node.cli("wait")
            if self.mode != "sidecar":
                # A restarted node shows its earlier mount as it was, but a retry makes its own.
                if os.path.ismount(place):
                    node.cli("umount", place)
                node.cli("mount", self.volume, place, *(["--shared"] if self.mode == "shared" else []))
            node.cli("wait", "--mount", place)
            yield place, lambda: None
            return

        # The job joins the run's mount through /proc, so that it can be forked with its framework loaded.
        command = [remora.REMORA, "run", "-v", f"{self.volume}:{place}", "--", "sh", "-c", "echo $$; read line"]
        with subprocess.Popen(command, env={**os.environ, "REMORA_SOCKET": node.socket}, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as run:
            def fail_program() -> None:
                run.communicate(timeout=remora.READY_S)

            try:
                assert run.stdout is not None
                yield f"/proc/{int(run.stdout.readline())}/root{place}", fail_program
            finally:
                run.kill()

    def inject(self, fault: str, node: remora.Node, job: multiprocessing.Process, fail_program: Callable[[], None]) -> None:
        if fault == "crash":
            crash(node)
            remora.unmount_below(os.path.dirname(self.place(node)))
        elif fault == "stop":
            assert node.stop() == 0, node.tail()
        elif fault == "preempt":
            job.terminate()
            assert node.stop() == 0, node.tail()

        job.kill()
        job.join(remora.READY_S)
        assert job.exitcode is not None, f"{self.volume}: the job hangs after a {fault}"
        if fault == "kill":
            fail_program()
            assert node.stop() == 0, node.tail()

    def bring_back(self) -> None:
        """The final commit of the crashed node deals with its leftovers."""
        if self.crashed is not None:
            self.crashed.start().wait_cluster()
            self.crashed.cli("wait")
            assert self.crashed.stop() == 0, self.crashed.tail()
        self.crashed = None

    def note_commit(self, reports: Connection) -> None:
        self.committed = max(self.committed, reports.recv())
        self.figures["commits"] += 1

    def follow(self, reports: Connection, pace: Pace) -> None:
        for _ in range(pace.awaited_commits):
            self.note_commit(reports)

        deadline = time.monotonic() + self.draw.uniform(*pace.life_s)
        while reports.poll(max(0.0, deadline - time.monotonic())):
            self.note_commit(reports)

    def attempt(self, node: remora.Node, fault: str, pace: Pace) -> None:
        context = multiprocessing.get_context("forkserver")
        reports, sender = context.Pipe(duplex=False)
        has_fault = threading.Event()

        with self.mounted(node) as (top, fail_program), ThreadPoolExecutor(1) as pool:
            job = context.Process(target=run_job, args=(self.model_type, top, pace, self.draw.getrandbits(32), sender))
            job.start()
            sender.close()
            try:
                resumed = reports.recv()
                assert resumed >= self.committed, f"{self.volume}: the retry has step {resumed}, not {self.committed}"
                watching = pool.submit(self.watch, has_fault)
                self.bring_back()
                self.follow(reports, pace)
                has_fault.set()
                self.inject(fault, node, job, fail_program)
            finally:
                has_fault.set()
                job.kill()
            watching.result()

        with reports, contextlib.suppress(EOFError):
            while True:
                self.note_commit(reports)

        if fault == "crash":
            self.crashed = node
        if self.draw.random() < 0.5:
            self.bring_back()
        self.figures[fault] += 1
        self.check_survivors(fault)

    def run(self, faults: list[str], pace: Pace) -> None:
        for i, fault in enumerate(self.draw.sample(faults, len(faults))):
            self.attempt(self.workers[i % 2], fault, pace)
        self.bring_back()
        self.check_survivors("crash")


def run_trial(model_type: Callable[[], Model], disks: list[str | None], faults: list[str], pace: Pace) -> dict[str, int]:
    """Runs all faults in each mode on each disk, in a random order, and returns the sums of what happened. None is the default disk."""
    seed = int(os.environ.get("REMORA_SEED", "1"))
    print(f"REMORA_SEED={seed}", flush=True)
    multiprocessing.set_forkserver_preload([model_type.__module__])

    with remora.Cluster(1) as cluster:
        lanes = [Lane(cluster, model_type, mode, disk, seed) for mode in MODES for disk in disks]
        with ThreadPoolExecutor(len(lanes)) as pool:
            list(pool.map(lambda lane: lane.run(faults, pace), lanes))
    return dict(sorted(sum((lane.figures for lane in lanes), collections.Counter()).items()))
