#!/usr/bin/python3
"""Runs each workload alternately with its baseline, and reports the ratio. Nothing is asserted; a missed goal is marked.

    python3 tests/bench/bench.py [--list] [ROW...]

measures build/release/node/remora, or the program that REMORA names. Each row prints the median times of the workload and its baselines,
the result and its goal, the CPU time per GiB or item, and the utilisation of each thread. CPU time hardly depends on the machine's load.
"starved" is the time that Remora's threads were runnable but had no CPU; above a few percent, the ratios are unreliable. To profile:

    perf record -g -o /tmp/perf.data python3 tests/bench/bench.py ROW && perf report -i /tmp/perf.data --no-children"""
import argparse
import contextlib
import importlib
import json
import os
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "integration"))
os.environ.setdefault("REMORA", os.path.join(HERE, "..", "..", "build", "release", "node", "remora"))
from measure import CORES, Work, seconds

# Each has ROWS: name → function(bench), whose documentation says what is measured.
MODULES = ["one_node", "mounted", "loading", "audited", "mount_pause", "previous", "source_tree", "encryption", "three_nodes", "following", "group_commits",
           "commit_versions", "trees", "checkpoints", "data_sets", "cache", "object_store", "importing", "in_place", "bucket", "recovery",
           "replacing", "volumes", "appending", "shared", "shared_lookups", "shared_upload", "tagging", "first_read", "serial_write",
           "slow_writer", "write_cost", "network_rows", "origin_fleet", "scattered", "unlimited", "prefetching", "s3_reads",
           "checked_load", "pools"]


class Bench:
    def __init__(self, options):
        self.options = options
        self.results = []

    def scaled(self, n):
        """Less of everything, for a quick look."""
        return max(1, int(n * self.options.scale))

    @contextlib.contextmanager
    def work(self, name, goal=None, size=0, count=1, pairs=None):
        """size: bytes of one run; else count: how many files, commits … one run is."""
        work = Work(self, name, goal, size, count, pairs or self.options.pairs)
        yield work
        self.add(work.result())

    def memory(self, name, node, limit_mb):
        """Anonymous memory of a node, as it is now."""
        with open(f"/proc/{node.process.pid}/status") as status:
            mb = next(int(line.split()[1]) for line in status if line.startswith("RssAnon")) / 1024
        self.add({"work": name, "measured": f"{mb:.0f} MB", "goal": f"≤ {limit_mb} MB", "met": mb <= limit_mb})

    def add(self, result):
        self.results.append(result)
        if not self.options.json:
            print_result(result)


def print_result(result):
    goal = f"{result['measured']} (goal {result['goal']}{'' if result['met'] else ': MISSED'})" if result["goal"] else ""
    if "seconds" not in result:
        print(f"{result['work']:48} {'':54} {goal}", flush=True)
        return
    yardsticks = ", ".join(f"{name} {seconds(s)}" for name, s in result["yardsticks"].items())
    cost = ", ".join(f"{who} {seconds(s)}" for who, s in result["cpu"].items() if s > 0)
    busy = sorted(((share, name) for name, share in result["threads"].items() if share >= 0.005), reverse=True)
    print(f"{result['work']:48} {seconds(result['seconds']):>9}  {yardsticks:44} {goal}\n"
          f"{'':48} CPU time for {result['cpu_per']}: {cost}; busy: {', '.join(f'{name} {share * 100:.0f} %' for share, name in busy)}",
          flush=True)


def main():
    rows = {}
    for module in MODULES:
        rows.update(importlib.import_module(module).ROWS)
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("rows", nargs="*", metavar="ROW", help="what to measure (all)")
    parser.add_argument("--list", action="store_true", help="say what the rows are")
    parser.add_argument("--pairs", type=int, default=5, help="how often each runs (5)")
    parser.add_argument("--scale", type=float, default=1, help="sizes and counts times this (1: those that the goals name)")
    parser.add_argument("--directory", default="/dev/shm", help="the directory for stores and files: a tmpfs (/dev/shm), or a disk to include disk I/O")
    parser.add_argument("--disk", default="/var/tmp", help="the same for rows that are about a disk (/var/tmp)")
    parser.add_argument("--json", action="store_true", help="one JSON document instead of the table")
    options = parser.parse_args()
    if unknown := [name for name in options.rows if name not in rows]:
        parser.error(f"no such row: {', '.join(unknown)}; --list names them")
    if options.list:
        for name, row in rows.items():
            print(f"{name:20} {row.__doc__}")
        return
    tempfile.tempdir = options.directory
    bench = Bench(options)
    if not options.json:
        print(f"data in {options.directory}, {options.pairs} pairs, {CORES} CPUs", flush=True)
    for name in options.rows or rows:
        rows[name](bench)
    if options.json:
        print(json.dumps({"directory": options.directory, "processors": CORES, "scale": options.scale, "results": bench.results}, indent=2))


if __name__ == "__main__":
    main()
