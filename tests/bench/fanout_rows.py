#!/usr/bin/python3
"""Runs the simulated fan-out cases of docs/internals/profiles.md, and prints them as rows of its tables. The exit status is 1 if a case misses its
goal. The cases with 1,000 nodes or more take minutes each."""
import argparse
import os
import re
import subprocess
import sys
from typing import NamedTuple

HERE = os.path.dirname(os.path.abspath(__file__))
SIMULATOR = os.environ.get("REMORA_SIM", os.path.join(HERE, "..", "..", "build", "release", "sim", "remora-sim"))
FIGURES = {"last": "last reader", "median": "median reader", "fetched": "all fetched", "seed": "the seed sent", "duplicates": "duplicates",
           "zone": "into a zone", "messages": "messages", "steady": "steady rate"}
SEEDS = range(1, 6)  # At 100 Gbit/s, the time of one simulation varies by a tenth with its seed.
DUPLICATES_MAX = 0.01  # For the cases that have a goal.


class Case(NamedTuple):
    text: str
    options: str
    last: float | None = None  # The goals: the last reader in T*, and the seed's upload and the data into a zone in F.
    seed: float | None = None
    zone: float | None = None
    fetched: float | None = None  # When the last reader has all data, in T*.
    steady: float = 0  # The lowest steady rate, in GB/s.


FAST = "--size 16G --rate 25000 "
DISTANT = "--size 16G --rate 100000 --nodes 1 --sequential --mounted --read-threads 8 --bucket --request-rate 90 "
CASES = [
    Case("1, 100 Gbit/s", "--size 16G --rate 100000 --nodes 1", 1.10),
    Case("31, 10 Gbit/s", "--size 16G --rate 10000", 1.10),
    Case("31", FAST, 1.15),
    Case("31, 100 Gbit/s", "--size 16G --rate 100000", 1.25),
    Case("31, sequential reads", FAST + "--sequential", 1.35),
    Case("31, as 30 files", FAST + "--files 30", 1.20),
    Case("31, as 30 files, 100 Gbit/s", "--size 16G --rate 100000 --files 30", 1.30),
    Case("64, 30 files of 136 MiB, 100 Gbit/s", "--size 4080 --rate 100000 --files 30 --nodes 64", 2.0),
    Case("31, of which 20 % crash", FAST + "--crash 20", 1.30),
    Case("1,000", FAST + "--nodes 1000", 1.30, seed=1.5),
    Case("31 in two zones, 50 ms and 10 Gbit/s between them", FAST + "--zones 2 --zone-rate 10000 --zone-latency 50", 1.25, zone=1.1),
    Case("31, 30 files, read one after the other", FAST + "--files 30 --sequential", fetched=1.25),
    Case("31, 30 mapped files, tensors in random order", FAST + "--files 30 --mapped", fetched=1.25),
    Case("31, 30 files, read one after the other during `warm`", FAST + "--files 30 --sequential --warm"),
    Case("31, 30 mapped files, tensors in random order during `warm`", FAST + "--files 30 --mapped --warm"),
    Case("1, 100 Gbit/s, a mount with one thread", "--size 16G --rate 100000 --nodes 1 --sequential --mounted"),
    Case("1, 100 Gbit/s, from a bucket at 30 ms", DISTANT + "--request-latency 30", steady=7),
    Case("1, 100 Gbit/s, from a bucket at 100 ms", DISTANT + "--request-latency 100", steady=7),
    Case("8, 160 Mbit/s, from an unlimited bucket", "--nodes 8 --files 8 --size 256 --rate 160 --bucket --fast-seed --sequential --mounted", 1.2, seed=1.1),
    Case("31", ""),
    Case("31, of which 20 % crash", "--crash 20"),
    Case("31; the seed stops after sending 1.01 F", "--kill-seed-at 101"),
    Case("31, of which 20 % have a tenth of the bandwidth (result for the others)", "--slow 20"),
    Case("127", "--nodes 127"),
    Case("1,000", "--nodes 1000"),
    Case("5,000", "--nodes 5000"),
    Case("31, arriving one by one within F/c", "--join-over 100"),
    Case("400, 64 MiB", "--nodes 400 --size 64"),
    Case("31 in four zones, with a tenth of the bandwidth between zones", "--zones 4"),
    Case("400 in four such zones, 256 MiB", "--zones 4 --nodes 400 --size 256"),
    Case("31 in four such zones, 256 MiB, sequential reads", "--zones 4 --size 256 --sequential"),
    Case("31 in four zones with fast links between them, 256 MiB", "--zones 4 --size 256 --between 100"),
    Case("the same, with half of the readers at a tenth of the bandwidth (result for the others)", "--zones 4 --size 256 --between 100 --slow 50"),
    Case("31, sequential reads", "--sequential"),
    Case("127, sequential reads", "--nodes 127 --sequential"),
    Case("1,000, sequential reads", "--nodes 1000 --sequential"),
    Case("5,000, sequential reads", "--nodes 5000 --sequential"),
    Case("31, sequential reads, arriving one by one within F/c", "--sequential --join-over 100"),
    Case("16, 128 MiB at 30 Mbit/s", "--nodes 16 --size 128 --rate 30"),
    Case("16, 128 MiB at 30 Mbit/s, sequential reads", "--nodes 16 --size 128 --rate 30 --sequential"),
]


def count_nodes(case: Case) -> int:
    found = re.search(r"--nodes (\d+)", case.options)
    return int(found[1]) if found else 31


def simulate(case: Case, seed: int) -> dict[str, float]:
    output = subprocess.run([SIMULATOR, "fanout", "--seed", str(seed), *case.options.split()], stdout=subprocess.PIPE, text=True, check=True).stdout
    return {name: float(found[1]) for name, label in FIGURES.items() if (found := re.search(rf"^{label} +([\d.]+)", output, re.M))}


def meets_goals(case: Case, figures: dict[str, float]) -> bool:
    goals = {"last": case.last, "seed": case.seed, "zone": case.zone, "fetched": case.fetched, "duplicates": DUPLICATES_MAX if case.last else None}
    return figures["steady"] >= case.steady and all(goal is None or figures[name] <= goal for name, goal in goals.items())


def format_row(case: Case, figures: dict[str, float]) -> str:
    last = f"{figures['last']:.2f}"
    if "--files" in case.options and "fetched" in figures:
        last += f"; has all data at {figures['fetched']:.2f}"
    if case.steady:
        last += f"; steady {figures['steady']:.1f} GB/s"
    if "zone" in figures:
        last += f"; {figures['zone']:.2f} F into each zone"
    return "| " + " | ".join([case.text, last, f"{figures['median']:.2f}", f"{figures['seed']:.2f}", f"{figures['messages']:.2f}"]) + " |"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes-max", type=int, default=5000, metavar="N", help="leave out the cases with more readers")
    parser.add_argument("--seed", type=int, default=1, help="the simulator's random seed")
    arguments = parser.parse_args()
    missed = 0
    for case in CASES:
        if count_nodes(case) <= arguments.nodes_max:
            figures = simulate(case, arguments.seed)
            is_met = meets_goals(case, figures)
            missed += not is_met
            print(format_row(case, figures) + ("" if is_met else " MISSED"), flush=True)
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
