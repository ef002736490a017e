"""Runs one seed, and tells its story. The last line names the fault, if there is one.

usage: python3 -m trial SEED"""
import contextlib
import random
import sys
import traceback

import remora

from .fleet import Fleet
from .ledger import Ledger
from .machine import ADA, ROOT
from .operations import Operation
from .oracle import Oracle
from .storage import Storage
from .team import Team
from .training import Training

ROUNDS = 2
LOG_LINES = 25


def play(fleet: Fleet, seed: int) -> None:
    """Each episode has a volume and a generator of its own, so a change to one leaves the others' draws alone."""
    ledgers = []
    fleet.found()

    # Full storage nodes free history, which the oracle reads, so no other volume exists yet.
    for episode in Storage, Team:
        fleet.wait_until_healthy()
        ledgers.append(Ledger(episode.__name__.lower()))
        episode(fleet, random.Random(f"{seed} {ledgers[-1].volume}"), ledgers[-1]).run()

    for number in range(1, ROUNDS + 1):
        fleet.wait_until_healthy()
        ledgers.append(Ledger(f"runs{number}"))
        Training(fleet, random.Random(f"{seed} training {number}"), ledgers[-1]).run()

        ledgers.append(Ledger(f"checks{number}"))
        Operation(fleet, random.Random(f"{seed} operation {number}"), ledgers[-1]).run(is_last=number == ROUNDS)

    # Nothing that happened later has lost a write.
    for ledger in ledgers:
        Oracle(fleet).check_all(ledger)

    for machine in fleet.machines:
        assert remora.report_in(machine.logs()) is None, f"a sanitizer has reported the node of {machine.name}"


def show_machines(fleet: Fleet) -> None:
    for machine in fleet.machines:
        fleet.story.tell(machine.name, "has this status and log")
        fleet.story.quote(machine.status() if machine.is_on else "(off)")
        logs = machine.logs()
        fleet.story.quote(remora.report_in(logs) or "\n".join(logs.splitlines()[-LOG_LINES:]))


def main(seed: int) -> int:
    draw = random.Random(f"{seed} fleet")
    owner, has_three_storage_nodes = draw.choice([ROOT, ADA]), draw.random() < 0.5
    slow_number = draw.randrange(3) if draw.random() < 0.25 else None

    fault = None
    with contextlib.ExitStack() as stack:
        fleet = Fleet(stack, owner, has_three_storage_nodes, slow_number)
        try:
            play(fleet, seed)
        except Exception as problem:  # A timeout or an error of the API is a fault too.
            fault = problem
            traceback.print_exc(file=sys.stdout)
            show_machines(fleet)

    print(f"seed {seed}: " + ("passed" if fault is None else str(fault).partition("\n")[0]))
    return 0 if fault is None else 1


if __name__ == "__main__":
    sys.exit(main(int(sys.argv[1])))
