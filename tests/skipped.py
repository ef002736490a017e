#!/usr/bin/env python3
"""Prints which tests a run skipped, and why.

usage: skipped.py [--need-tools] LOG
  LOG           CTest's LastTest.log, or several of them concatenated
  --need-tools  fails if a test was skipped for the lack of a tool or a permission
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
# A reason that says that something is lacking fails the gate, unless it is one of the excuses. So a new one fails too.
LACK = re.compile("|".join([
    r"\bneeds?\b|not installed|^there is no|could not import|^no (network|FUSE)",
    r"^may not|^only root|^this user cannot|^mounts a file system|^becomes another user|^no control group",
]))
EXCUSES = re.compile("|".join([
    r"sh tests/run\.sh (gate|full)",  # Another part runs the test.
    r"^(weed|seaweedfs|garage|s5cmd) is not installed",  # The long run has these servers.
    r"Linux \d|dm-crypt|^needs a (file system|CPU)|I/O accounting|/proc/PID/syscall",  # No package provides these.
]), re.IGNORECASE)
# Only these parts install the Python package's optional libraries.
OPTIONAL_LIBRARY = re.compile(r"could not import|and transformers$|^needs PyTorch")
PARTS_WITH_LIBRARIES = {"jobs", "ecosystem"}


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


def is_lack(reason: str, programs: set[str]) -> bool:
    if OPTIONAL_LIBRARY.search(reason):
        return not programs.isdisjoint(PARTS_WITH_LIBRARIES)
    return bool(LACK.search(reason)) and not EXCUSES.search(reason)


def main() -> None:
    with open(sys.argv[-1], encoding="utf-8", errors="replace") as log:
        skipped = collect(log)
    for reason, programs in sorted(skipped.items()):
        print(f"=== skipped: {reason}")
        print(textwrap.fill(", ".join(sorted(programs)), 120, initial_indent="    in ", subsequent_indent="       "))

    lacks = [reason for reason in sorted(skipped) if is_lack(reason, skipped[reason])]
    if lacks and "--need-tools" in sys.argv:
        sys.exit("\n".join(f"=== this machine lacks something that the part needs: {reason}" for reason in lacks))


if __name__ == "__main__":
    main()
