"""Spreads seeds over worker processes. Each worker plays its seeds one after the other, on one cluster."""
import os
import subprocess
import sys
import traceback
from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any

import namespaces
import remora

from .history import Fault

AT_ONCE = 4 * len(os.sched_getaffinity(0))  # A seed mostly waits.
SEEDS_PER_CLUSTER_MIN = 4
ADVICE = "repeat a seed that has failed with REMORA_TWIN_SEEDS=SEED"


def choose(default_count: int) -> range:
    if chosen := os.environ.get("REMORA_TWIN_SEEDS"):
        first, _, last = chosen.partition("..")
        return range(int(first), int(last or first) + 1)

    start = int(os.environ.get("REMORA_SEED", "1"))
    return range(start, start + default_count)


def start_worker(module: str, words: list[str], program: str = remora.REMORA, **options: Any) -> "subprocess.Popen[bytes]":
    """A worker has a mount namespace of its own."""
    tests = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
    environment = {**os.environ, "PYTHONPATH": tests, "PATH": namespaces.PATH, "REMORA": program}
    return subprocess.Popen([*namespaces.WITHOUT_MOUNTS, sys.executable, "-m", module, *words], env=environment, **options)


def run(module: str, seeds: range) -> bool:
    """Returns whether all seeds have passed."""
    n = max(1, min(AT_ONCE, len(seeds) // SEEDS_PER_CLUSTER_MIN))
    options = ["--steps"] if len(seeds) == 1 else []
    workers = [start_worker(module, [*options, *map(str, seeds[i::n])]) for i in range(n)]
    return [worker.wait() for worker in workers] == [0] * n


def play(seed: int, stage: Any, make_play: Callable[..., Any], shows_steps: bool) -> bool:
    """Prints a line for the seed, after its steps if it fails. Returns whether it has passed."""
    story: list[str] = []
    game = make_play(seed, stage, (lambda line: print(line, flush=True)) if shows_steps else story.append)
    try:
        counts = game.run()
    except Exception as problem:  # A timeout or an error of the API is a fault too.
        if not isinstance(problem, Fault):
            story.append(traceback.format_exc())
        summary = str(problem).partition("\n")[0]
        print("\n".join([*story, game.read_logs(), f"seed {seed} ({game.mode}): {summary}\n"]), end="", flush=True)
        return False

    print(f"seed {seed} ({game.mode}): passed, with {', '.join(f'{name}={n}' for name, n in counts.items())}\n", end="", flush=True)
    return True


def work(words: list[str], make_stage: Callable[[], AbstractContextManager[Any]], make_play: Callable[..., Any]) -> int:
    """The main function of a worker. Its words are [--steps] SEED ..."""
    seeds = [int(word) for word in words if word != "--steps"]
    failures = 0

    # A failed seed may leave anything behind, so the next one gets a new cluster.
    while seeds:
        with make_stage() as stage:
            while seeds:
                if not play(seeds.pop(0), stage, make_play, "--steps" in words):
                    failures += 1
                    break
    return 1 if failures else 0
