#!/usr/bin/python3
"""How well `remora-sim fanout` predicts real nodes. Each case runs on real nodes (fanout.sh, which needs root) and in the simulator, with all
nodes on this machine's cores. The exit status is 1 if a predicted time differs from the real one by more than 20 %.

The simulator's CPU costs (sim/src/fanout/costs.c) were measured on one machine. On another machine, use --calibrate."""
import argparse
import json
import os
import re
import statistics
import subprocess
import sys
from typing import NamedTuple

from fanout_links import PAYLOAD

HERE = os.path.dirname(os.path.abspath(__file__))
SIMULATOR = os.environ.get("REMORA_SIM", os.path.join(HERE, "..", "..", "build", "release", "sim", "remora-sim"))
TOLERANCE = 0.2
UNSHAPED_MBIT = 100000  # A link that never limits a few cores.
ROUND_TRIP_MS = 0.05  # Between two network namespaces.
FIGURES = {"seconds": r"^elapsed +([\d.]+)", "messages": r"^messages +([\d.]+)", "cpu": r"^all threads +([\d.]+)",
           "loop": r"\(loop ([\d.]+)", "transport": r"transport ([\d.]+)\)"}


class Case(NamedTuple):
    readers: int
    mib: int
    mbit: int  # 0: not shaped

    @classmethod
    def parse(cls, text: str) -> "Case":
        return cls(*map(int, text.split(",")))

    def __str__(self) -> str:
        return f"{self.readers} × {self.mib} MiB, " + (f"{self.mbit} Mbit/s" if self.mbit else "not shaped")


CASES = [Case(1, 1024, 0), Case(2, 512, 0), Case(4, 256, 0), Case(4, 256, 2000), Case(4, 256, 1000), Case(8, 64, 300), Case(16, 64, 100)]
# The costs come from other cases than those that are predicted. A byte is measured on busy cores. A message is measured on cores that are
# partly idle, as those of a large machine are: there it costs more, because each thread that handles it has to be woken up.
BYTES_CASE, MESSAGES_CASE = Case(3, 384, 0), Case(3, 256, 1000)


def measure(case: Case, runs: int) -> dict[str, float]:
    """The medians. CPU times are in seconds per GiB delivered, and messages per MiB delivered."""
    samples = []
    for _ in range(runs):
        output = subprocess.run([os.path.join(HERE, "fanout.sh"), *map(str, case), "--alone", "--json"], stdout=subprocess.PIPE, check=True).stdout
        result = json.loads(output)["results"][0]
        if result["complete"] < case.readers:
            sys.exit(f"{case}: only {result['complete']} readers got the file; run fanout.sh to see why")
        nodes = list(result["nodes_s_per_gib"].values())
        samples.append({"seconds": result["seconds"], "messages": result["messages_per_mib"], "cpu": result["processor_s_per_gib"],
                        **{kind: sum(node[kind] for node in nodes) / case.readers for kind in nodes[0]}})
    return {name: statistics.median(sample[name] for sample in samples) for name in samples[0]}


def simulate(case: Case, costs: str | None) -> dict[str, float]:
    words = ["--nodes", case.readers, "--size", case.mib, "--rate", round(case.mbit * PAYLOAD) or UNSHAPED_MBIT, "--latency", ROUND_TRIP_MS,
             "--one-machine", "--cores", len(os.sched_getaffinity(0)), *(["--costs", costs] if costs else [])]
    output = subprocess.run([SIMULATOR, "fanout", *map(str, words)], stdout=subprocess.PIPE, text=True, check=True).stdout
    return {name: float(re.findall(pattern, output, re.MULTILINE)[0]) for name, pattern in FIGURES.items()}


def calibrate(runs: int) -> str:
    """The value for --costs. The simulator counts the events over which the measured time of the single threads is divided."""
    busy, idle = measure(BYTES_CASE, runs), measure(MESSAGES_CASE, runs)
    costs = f"send={busy['send'] * 1000:.0f},receive={busy['receive'] * 1000:.0f}"
    trial_us = 20
    trial = simulate(MESSAGES_CASE, f"{costs},loop={trial_us},transport={trial_us}")
    return costs + "".join(f",{kind}={trial_us * idle[kind] / trial[kind]:.0f}" for kind in ("loop", "transport"))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("cases", nargs="*", type=Case.parse, default=CASES, metavar="READERS,MIB,MBIT", help="MBIT is 0 for links that are not shaped")
    parser.add_argument("--runs", type=int, default=1, help="real runs of each case, of which the median counts")
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--calibrate", action="store_true", help="measure the CPU costs on this machine first, print them and use them")
    source.add_argument("--costs", help="the costs that an earlier --calibrate printed")
    options = parser.parse_args()
    if options.calibrate:
        options.costs = calibrate(options.runs)
        print(f"--costs {options.costs}")
    print(f"{'real, simulated':28} {'seconds':>13} {'ratio':>6} {'messages/MiB':>14} {'CPU s/GiB':>12}", flush=True)
    missed = False
    for case in options.cases:
        real, simulated = measure(case, options.runs), simulate(case, options.costs)
        ratio = simulated["seconds"] / real["seconds"]
        missed |= abs(ratio - 1) > TOLERANCE
        print(f"{str(case):28} {real['seconds']:6.2f} {simulated['seconds']:6.2f} {ratio:6.2f} {real['messages']:7.2f} {simulated['messages']:6.2f} "
              f"{real['cpu']:6.2f} {simulated['cpu']:5.2f}", flush=True)
    return int(missed)


if __name__ == "__main__":
    sys.exit(main())
