"""Plays seeds one after the other on one cluster. It prints a line for each seed, after the steps of one that fails.

usage: python3 -m twin [--steps] SEED ..."""
import contextlib
import shutil
import sys
import traceback

import remora

from .history import Fault
from .machine import Machine
from .play import Play

LOG_BYTES = 2000


def play(seed, voter, machine, shows_steps):
    """Returns whether the seed has passed."""
    story = []
    game = Play(seed, voter, machine, (lambda line: print(line, flush=True)) if shows_steps else story.append)
    try:
        game.run()
        assert machine.node.problem() is None, machine.node.problem()
    except Exception as problem:  # A timeout or an error of the API is a fault too.
        details = machine.node.tail(LOG_BYTES) if isinstance(problem, Fault) else traceback.format_exc() + machine.node.tail(LOG_BYTES)
        summary = str(problem).partition("\n")[0]
        print("\n".join([*story, details, f"seed {seed} ({game.mode}): {summary}\n"]), end="", flush=True)
        return False

    counts = {"steps": game.history.now, "commits": game.reader.seen, **game.events}
    print(f"seed {seed} ({game.mode}): passed, with {', '.join(f'{name}={n}' for name, n in counts.items())}\n", end="", flush=True)
    shutil.rmtree(game.twin)
    return True


def main(arguments):
    shows_steps = "--steps" in arguments
    seeds = [int(word) for word in arguments if word != "--steps"]
    failures = 0

    # A failed seed may leave anything behind, so the next one gets a new cluster.
    while seeds:
        with contextlib.ExitStack() as stack:
            cluster = stack.enter_context(remora.Cluster(1))
            machine = stack.enter_context(Machine(cluster))
            while seeds:
                if not play(seeds.pop(0), cluster[1], machine, shows_steps):
                    failures += 1
                    break
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
