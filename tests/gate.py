#!/usr/bin/env python3
"""Chooses the parts and seeds of the gate and the long run, and remembers their results. tests/run.sh calls it, and shows the commands.

A *case* is a part with a seed. A part passes on a commit if these cases pass:

- its own, whose seed derives from the commit, so that a second try cannot draw an easier one;
- its fixed cases in cases.txt;
- the case of each earlier failure that is still open.

A failure closes when its case passes on code that has changed since. On the same code, a pass only shows that the fault is rare.
The one exception is a failure that somebody has blamed on the machine, in writing.
"""

import dataclasses
import datetime
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

GROUPS = {
    "ci": ["ci"],
    "safety": "seeds tsan slow differential slow-disk older fuzz power-cuts linearizable exercisers soak".split(),
    "platforms": "headers clouds profiles arm64 kernel systems portable reproducible jobs ecosystem".split(),
}
PARTS = {
    "gate": [part for group in GROUPS.values() for part in group],
    "full": ("lint release asan integration-1 integration-2 integration-3 timed asan-1 asan-2 asan-3 fuzz "
             "kernel-1 kernel-2 kernel-3 systems").split(),
}
EXPLORED_PARTS = ["seeds", "differential", "fuzz", "linearizable"]  # by default; they gain most from new seeds
CI_SEED = 1000  # FIXED_SEED of part.sh
SEEDS_OF_A_CASE = 1000  # A case runs at most about this many consecutive seeds.

ROOT = pathlib.Path(__file__).resolve().parent.parent
CASES = ROOT / "tests/cases.txt"
RECORDS = pathlib.Path(os.environ.get("XDG_STATE_HOME") or pathlib.Path.home() / ".local/state") / "remora"
CTEST_RESULT = re.compile(r"Test +#\d+: (\S+) \.*(.*)")


@dataclasses.dataclass
class Case:
    run: str
    part: str
    seed: int
    tests: list[str]  # Without any, the case is the whole part.

    def __str__(self) -> str:
        return " ".join([self.part, str(self.seed), *self.tests])


@dataclasses.dataclass
class Failure:
    number: int
    case: Case
    commit: str
    reason: str = ""  # why the machine was at fault
    closed_on: str = ""  # the commit on which its case has passed

    @property
    def log(self) -> pathlib.Path:
        return RECORDS / f"failures/{self.number}.log"

    def save(self) -> None:
        self.log.with_suffix(".json").write_text(json.dumps(dataclasses.asdict(self)))

    def is_open(self) -> bool:
        """A fix counts only for the commits that contain it."""
        return not self.closed_on or git("merge-base", "--is-ancestor", self.closed_on, "HEAD").returncode != 0

    def may_close(self) -> bool:
        """A change of the manual alone fixes nothing, and neither does an older commit. After an error of git, no change is known."""
        if self.reason:
            return True
        if git("merge-base", "--is-ancestor", "HEAD", self.commit).returncode == 0:
            return False
        return git("diff", "--quiet", self.commit, "HEAD", "--", ".", ":!*.md", ":!tests/cases.txt").returncode == 1


def git(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", "-C", str(ROOT), *arguments], capture_output=True, text=True, check=False)


def head() -> str:
    return git("rev-parse", "--short=12", "HEAD").stdout.strip()


def clean_commit() -> str | None:
    """A pass describes a commit only while the tree has no other changes. CMake finds new sources by their names, so these count too."""
    if git("status", "--porcelain").stdout:
        return None
    return head() or None


def unedited_commit() -> str | None:
    """A failure counts unless the code is being edited. A stray file, or a new fixed case, must not hide it."""
    if git("status", "--porcelain", "--untracked-files=no", "--", ".", ":!*.md", ":!tests/cases.txt").stdout:
        return None
    return head() or None


def all_failures() -> list[Failure]:
    failures = []
    for path in RECORDS.glob("failures/*.json"):
        fields = json.loads(path.read_text())
        fields["case"] = Case(**fields["case"])
        failures.append(Failure(**fields))
    return sorted(failures, key=lambda failure: failure.number)


def failures_of(run: str, part: str) -> list[Failure]:
    return [failure for failure in all_failures() if (failure.case.run, failure.case.part) == (run, part)]


def open_failures(run: str, part: str) -> list[Failure]:
    return [failure for failure in failures_of(run, part) if failure.is_open()]


def record_failure(case: Case, commit: str, log: pathlib.Path) -> None:
    number = 1 + max((failure.number for failure in all_failures()), default=0)
    failure = Failure(number, case, commit)
    failure.log.parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(log, failure.log)
    failure.save()

    (RECORDS / case.run / case.part).unlink(missing_ok=True)  # An earlier pass was luck.


def record_pass(run: str, part: str, commit: str, seconds: float) -> None:
    (RECORDS / run).mkdir(parents=True, exist_ok=True)
    (RECORDS / run / part).write_text(f"{commit} on {datetime.date.today()}, in {seconds:.0f} s\n")


def last_pass(run: str, part: str) -> str:
    record = RECORDS / run / part
    return record.read_text().strip() if record.exists() else ""


def is_due(run: str, part: str) -> bool:
    return not last_pass(run, part).startswith(f"{clean_commit()} ") or bool(open_failures(run, part))


def fixed_cases(run: str, part: str) -> list[Case]:
    rows = [line.split() for line in CASES.read_text().splitlines() if not line.startswith("#")]
    return [Case(run, part, int(row[1]), row[2:]) for row in rows if run == "gate" and row[:1] == [part]]


def own_case(run: str, part: str) -> Case:
    if part == "ci":
        return Case(run, part, CI_SEED, [])
    return Case(run, part, int(head()[:7] or "0", 16) * SEEDS_OF_A_CASE, [])


def try_case(case: Case) -> Case | None:
    """Runs a case, and records a failure. Returns what has failed of it: the same part and seed, with the failed tests."""
    commit = unedited_commit()
    name = f"{case.run}-{case.part}"
    (ROOT / f"build/logs/{name}.log").write_text("")
    output = ROOT / f"build/logs/{name}.out"
    print(f"=== {case}", flush=True)

    failed = Case(case.run, case.part, case.seed, [])
    command = ["sh", "tests/part.sh", case.run, case.part, f"{name}.log", *case.tests]
    environment = {**os.environ, "REMORA_SEED": str(case.seed)}
    has_failed = False
    passed: set[str] = set()
    try:
        with output.open("w") as copy, subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE,
                                                        stderr=subprocess.STDOUT, text=True, errors="replace") as part:
            assert part.stdout is not None
            for line in part.stdout:
                copy.write(line)
                result = CTEST_RESULT.search(line)
                if result and "***" in result[2] and "***Skipped" not in result[2] and result[1] not in failed.tests:
                    failed.tests.append(result[1])
                elif result and "***" not in result[2]:
                    passed.add(result[1])
                print(line, end="", flush=True)
        has_failed = part.returncode != 0
    finally:
        # A signal is no failure, but it does not undo one either.
        if commit and (has_failed or failed.tests):
            record_failure(failed, commit, output)

    if has_failed:
        return failed

    # A test that was renamed, moved to another part or skipped has proved nothing. Its successor is among the part's tests.
    if missing := [test for test in case.tests if test not in passed]:
        print(f"=== {', '.join(missing)} did not run, so the whole part runs with this seed")
        return try_case(Case(case.run, case.part, case.seed, []))
    return None


def try_part(run: str, part: str) -> bool:
    commit = clean_commit()
    began = time.monotonic()

    # The cases that have failed before go first, because they are the most likely to fail. Each runs only once.
    earlier = open_failures(run, part)
    own = own_case(run, part)
    cases: list[Case] = []
    for case in [*(failure.case for failure in earlier), *fixed_cases(run, part)]:
        if case.seed != own.seed and case not in cases:
            cases.append(case)
    failed_seeds = {case.seed for case in [*cases, own] if try_case(case)}

    seconds = time.monotonic() - began
    print(f"=== {part}: {seconds:.0f} s")
    if commit is None or commit != clean_commit():
        print("=== the tree has uncommitted changes, so no pass is recorded")
        return not failed_seeds and not open_failures(run, part)

    for failure in earlier:
        if failure.case.seed not in failed_seeds and failure.may_close():
            failure.closed_on = commit
            failure.save()

    if failed_seeds or open_failures(run, part):
        return False
    record_pass(run, part, commit, seconds)
    return True


def print_failures(run: str, part: str) -> None:
    for failure in failures_of(run, part):
        # A reason stays in sight on the commits that rely on it.
        if failure.is_open() or (failure.reason and head() in (failure.commit, failure.closed_on)):
            tests = ", ".join(failure.case.tests) or "the part"
            print(f"      failure {failure.number}: {tests}, with seed {failure.case.seed}, on {failure.commit}: {failure.log}")
            if failure.reason:
                print(f"        blamed on the machine: {failure.reason}")


def print_parts(title: str, run: str, parts: list[str]) -> None:
    print(title)
    for part in parts:
        print(f"  {part:14} {'due' if is_due(run, part) else 'passed':7} {last_pass(run, part)}".rstrip())
        print_failures(run, part)


def status() -> int:
    print_parts("continuous integration", "gate", GROUPS["ci"])
    print_parts("the gate: data safety", "gate", GROUPS["safety"])
    print_parts("the gate: platforms", "gate", GROUPS["platforms"])
    print_parts("the long run", "full", PARTS["full"])
    return 0


def choose_parts(run: str, words: list[str]) -> list[str]:
    """Without a word, these are the parts that are due. A group stands for its due parts."""
    if not words:
        return [part for part in PARTS[run] if is_due(run, part)]

    parts = []
    for word in words:
        if word in PARTS[run]:
            parts.append(word)
        elif run == "gate" and word in GROUPS:
            parts += [part for part in GROUPS[word] if is_due(run, part)]
        else:
            raise ValueError(f"there is no part \"{word}\"; choose from: {' '.join(PARTS[run])}")
    return parts


def judge(run: str, parts: list[str]) -> int:
    """The parts run one after the other, because a test that shares the CPU with another part can miss its deadlines."""
    failed = [part for part in parts if not try_part(run, part)]

    print("=== due on this commit:", " ".join(part for part in PARTS[run] if is_due(run, part)) or "nothing")
    if not failed:
        print("=== passed")
        return 0

    print_parts("=== failed:", run, failed)
    print("A failure keeps its part due until its case passes on a commit that has fixed it.\n"
          "If the machine was at fault, say why: sh tests/run.sh blame-machine N REASON")
    return 1


def explore(parts: list[str]) -> int:
    seed = int(os.environ.get("REMORA_SEED", int(time.time()) * SEEDS_OF_A_CASE))
    code = 0
    for part in parts:
        if failed := try_case(Case("gate", part, seed, [])):
            with CASES.open("a") as cases:
                print(failed, file=cases)
            print(f"=== failed: {failed}; commit this new line of tests/cases.txt with the fix")
            code = 1
    return code


def blame_machine(words: list[str]) -> int:
    reason = " ".join(words[1:]).strip()
    for failure in all_failures():
        if reason and str(failure.number) == words[0]:
            failure.reason = reason
            failure.save()
            print(f"Now run its case again: sh tests/run.sh {failure.case.run} {failure.case.part}")
            return 0
    raise ValueError("blame-machine takes the number of a failure, which `status` shows, and the reason")


def main(arguments: list[str]) -> int:
    # run.sh asks first, so that a mistyped part is refused before the installations.
    only_check = arguments[0] == "--check-arguments"
    command, *words = arguments[only_check:]
    if command == "status":
        return status()
    if command == "blame-machine":
        return blame_machine(words)

    if command == "explore":
        # A group stands for all its parts here, because a part that has passed can still fail with another seed.
        parts = choose_parts("gate", [part for word in words for part in GROUPS.get(word, [word])] or EXPLORED_PARTS)
        return 0 if only_check else explore(parts)

    parts = choose_parts(command, words)
    return 0 if only_check else judge(command, parts)


if __name__ == "__main__":
    # A timeout or a lost terminal must leave time to record the failures so far.
    for number in signal.SIGTERM, signal.SIGHUP:
        signal.signal(number, signal.default_int_handler)

    try:
        sys.exit(main(sys.argv[1:]))
    except ValueError as problem:
        print(f"tests/run.sh: {problem}", file=sys.stderr)
        sys.exit(2)
