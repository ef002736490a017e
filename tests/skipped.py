#!/usr/bin/env python3
"""Prints which tests a run skipped, and why.

usage: skipped.py LOG   LOG is CTest's LastTest.log, or several of them concatenated
"""

import collections
import re
import sys
import textwrap
from collections.abc import Iterable

TEST = re.compile(r"\d+/\d+ Test: (\S+)")
REASONS = [re.compile(r"(?:^|\.\.\. )skipped ['\"](.*)['\"]$"),  # unittest -v
           re.compile(r"^SKIPPED \[\d+\] \S+ (.*)"),  # pytest -rs
           re.compile(r"^skipped: (.*)")]  # tests/skip.h, and scripts that skip all of their tests
LONG_RUN = "sh tests/run.sh full"


def collect(lines: Iterable[str]) -> dict[str, set[str]]:
    """The names of the test programs that gave each reason."""
    programs = collections.defaultdict(set)
    program = ""
    for line in lines:
        if started := TEST.match(line):
            program = started[1]
        for found in filter(None, (pattern.search(line) for pattern in REASONS)):
            programs[f"too slow for this run; {LONG_RUN} has them" if LONG_RUN in found[1] else found[1]].add(program)
    return programs


def main() -> None:
    with open(sys.argv[1], encoding="utf-8", errors="replace") as log:
        for reason, programs in sorted(collect(log).items()):
            print(f"=== skipped: {reason}")
            print(textwrap.fill(", ".join(sorted(programs)), 120, initial_indent="    in ", subsequent_indent="       "))


if __name__ == "__main__":
    main()
