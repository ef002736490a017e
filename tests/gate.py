#!/usr/bin/env python3
"""Chooses the parts and seeds of the gate and the long run, and remembers their results. tests/run.sh calls it, and shows the commands.

A *case* is a part with a seed. A part passes on a commit if these cases pass:

- its own, whose seed derives from the commit, so that a second try cannot draw an easier one;
- its fixed cases in cases.txt;
- the case of each earlier failure that is still open.

A failure closes when somebody has explained it, and its case then passes. The explanation is the commit that has fixed the fault, or
a fault of the machine. Without one, a pass only shows that the fault is rare.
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
ADVICE = """A failure keeps its part due until it is explained, and its case then passes.
Name the commit that has fixed it:      sh tests/run.sh fixed N COMMIT
If the machine was at fault, say why:   sh tests/run.sh blame-machine N REASON"""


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
    fix: str = ""  # the commit that is said to have fixed it
    reason: str = ""  # or why the machine was at fault
    closed_on: str = ""  # the commit on which its case has passed since

    @property
    def log(self) -> pathlib.Path:
        return RECORDS / f"failures/{self.number}.log"

    def save(self) -> None:
        """A full disk must not leave an empty record."""
        draft = self.log.with_suffix(".tmp")
        draft.write_text(json.dumps(dataclasses.asdict(self)))
        draft.replace(self.log.with_suffix(".json"))

    def counts_here(self, commit: str) -> bool:
        """Whether a fix or a pass on that commit also holds for HEAD. If the failure was on another branch, it holds only until
        that branch is merged."""
        if not commit or not contains("HEAD", commit):
            return False
        return contains(commit, self.commit) or not contains("HEAD", self.commit)

    def is_open(self) -> bool:
        return not self.counts_here(self.closed_on)

    def is_explained(self) -> bool:
        return bool(self.reason) or self.counts_here(self.fix)


def git(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["git", "-C", str(ROOT), *arguments], capture_output=True, text=True, check=False)


def contains(commit: str, ancestor: str) -> bool:
    return git("merge-base", "--is-ancestor", ancestor, commit).returncode == 0


def head() -> str:
    return git("rev-parse", "--short=12", "HEAD").stdout.strip()


def clean_commit() -> str | None:
    """A pass describes a commit only while the tree has no other changes. CMake finds new sources by their names, so these count too."""
    if git("status", "--porcelain").stdout:
        return None
    return head() or None


def unedited_commit() -> str | None:
    """A failure counts unless the code is being edited. A stray file, an edit of the manual or a new fixed case must not hide it."""
    if git("status", "--porcelain", "--untracked-files=no", "--", ".", ":!*.md", ":!tests/cases.txt").stdout:
        return None
    return head() or None


def all_failures() -> list[Failure]:
    failures = []
    for path in RECORDS.glob("failures/*.json"):
        try:
            fields = json.loads(path.read_text())
        except ValueError as problem:
            raise ValueError(f"{path} is damaged: {problem}") from problem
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
    (RECORDS / case.run / case.part).unlink(missing_ok=True)  # An earlier pass was luck.

    # The log is the most likely not to fit on the disk.
    failure.log.parent.mkdir(parents=True, exist_ok=True)
    failure.save()
    shutil.copy(log, failure.log)


def record_pass(run: str, part: str, commit: str, seconds: float) -> None:
    (RECORDS / run).mkdir(parents=True, exist_ok=True)
    (RECORDS / run / part).write_text(f"{commit} on {datetime.date.today()}, in {seconds:.0f} s\n")


def last_pass(run: str, part: str) -> str:
    record = RECORDS / run / part
    return record.read_text().strip() if record.exists() else ""


def is_due(run: str, part: str) -> bool:
    return not last_pass(run, part).startswith(f"{clean_commit()} ") or bool(open_failures(run, part))


def fixed_cases() -> list[Case]:
    cases = []
    for number, line in enumerate(CASES.read_text().splitlines(), 1):
        match line.partition("#")[0].split():
            case []:
                pass
            case [part, seed, *tests] if part in PARTS["gate"] and seed.isdecimal():
                cases.append(Case("gate", part, int(seed), tests))
            case _:
                raise ValueError(f"line {number} of tests/cases.txt must begin with a part of the gate and a seed")
    return cases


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
    skipped: set[str] = set()
    try:
        with output.open("w") as copy, subprocess.Popen(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE,
                                                        stderr=subprocess.STDOUT, text=True, errors="replace") as part:
            assert part.stdout is not None
            for line in part.stdout:
                copy.write(line)
                if result := CTEST_RESULT.search(line):
                    if "***Skipped" in result[2]:
                        skipped.add(result[1])
                    elif "***" not in result[2]:
                        passed.add(result[1])
                    elif result[1] not in failed.tests:
                        failed.tests.append(result[1])

                # This comes last, because whoever sees a failure may interrupt the run at once.
                print(line, end="", flush=True)
        has_failed = part.returncode != 0
    finally:
        # A signal is no failure, but it does not undo one either.
        if commit and (has_failed or failed.tests):
            record_failure(failed, commit, output)

    if has_failed:
        return failed

    # A skip proves no fix.
    suspects = {test for failure in open_failures(case.run, case.part) if not failure.reason for test in failure.case.tests}
    if unproved := sorted((suspects & skipped) - passed):
        print(f"=== {', '.join(unproved)} has an open failure, but was skipped")
        return Case(case.run, case.part, case.seed, unproved)

    # Neither does a test that was renamed. Its successor is among the part's tests.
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
    for case in [*(failure.case for failure in earlier), *fixed_cases()]:
        if (case.run, case.part) == (run, part) and case.seed != own.seed and case not in cases:
            cases.append(case)
    failed_seeds = {case.seed for case in [*cases, own] if try_case(case)}

    seconds = time.monotonic() - began
    print(f"=== {part}: {seconds:.0f} s")
    if commit is None or commit != clean_commit():
        print("=== the tree has uncommitted changes, so no pass is recorded")
        return not failed_seeds and not open_failures(run, part)

    for failure in earlier:
        if failure.case.seed in failed_seeds:
            continue
        if failure.is_explained():
            failure.closed_on = commit
            failure.save()
        else:
            print(f"=== the case of failure {failure.number} has passed this time, but nobody has explained that failure")

    if failed_seeds or open_failures(run, part):
        return False
    record_pass(run, part, commit, seconds)
    return True


def print_failure(failure: Failure) -> None:
    case = failure.case
    print(f"      failure {failure.number}: {', '.join(case.tests) or 'the part'}, with seed {case.seed}, on {failure.commit}: {failure.log}")

    if failure.reason:
        print(f"        blamed on the machine: {failure.reason}")
    elif failure.fix:
        print(f"        fixed by {failure.fix} {git('log', '-1', '--format=%s', failure.fix).stdout.strip()}")

    if failure.is_open():
        print(f"        open. To repeat it: REMORA_SEED={case.seed} sh tests/part.sh {case.run} {case.part} again.log", *case.tests)


def print_parts(title: str, run: str, parts: list[str]) -> None:
    print(title)
    for part in parts:
        print(f"  {part:14} {'due' if is_due(run, part) else 'passed':7} {last_pass(run, part)}".rstrip())
        for failure in failures_of(run, part):
            print_failure(failure)


def status() -> int:
    if clean_commit() is None:
        print("The tree has uncommitted changes, so every part is due.")
    print_parts("continuous integration", "gate", GROUPS["ci"])
    print_parts("the gate: data safety", "gate", GROUPS["safety"])
    print_parts("the gate: platforms", "gate", GROUPS["platforms"])
    print_parts("the long run", "full", PARTS["full"])
    return 0


def choose_parts(run: str, words: list[str]) -> list[str]:
    """Without a word, these are the parts that are due. A group stands for its due parts."""
    if not words:
        # Such a run takes hours, and would record no pass.
        if changes := git("status", "--short").stdout.rstrip():
            raise ValueError(f"commit or remove these changes first, or name the parts to run:\n{changes}")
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
    print(ADVICE)
    return 1


def explore(parts: list[str]) -> int:
    seed = int(os.environ.get("REMORA_SEED", int(time.time()) * SEEDS_OF_A_CASE))
    failed = [case for part in parts if (case := try_case(Case("gate", part, seed, [])))]
    if not failed:
        print("=== passed")
        return 0

    known = fixed_cases()
    with CASES.open("a") as cases:
        cases.writelines(f"{case}\n" for case in failed if case not in known)

    print_parts("=== failed:", "gate", [case.part for case in failed])
    print(ADVICE)
    print("tests/cases.txt now has these seeds. Commit them with the fix, unless the machine was at fault.")
    return 1


def find_open_failure(number: str) -> Failure:
    for failure in all_failures():
        if str(failure.number) == number and failure.is_open():
            return failure
    raise ValueError(f"there is no open failure {number}; `status` shows their numbers")


def advise_rerun(case: Case) -> int:
    unexplained = [str(failure.number) for failure in open_failures(case.run, case.part) if not failure.is_explained()]
    if unexplained:
        print(f"These failures of {case.part} still need an explanation: {', '.join(unexplained)}")
    else:
        print(f"Now run its case again: sh tests/run.sh {case.run} {case.part}")
    return 0


def note_fix(words: list[str]) -> int:
    fix = git("rev-parse", "--verify", "--short=12", f"{words[1]}^{{commit}}").stdout.strip() if len(words) == 2 else ""
    if not fix:
        raise ValueError("`fixed` takes the number of a failure, and the commit that has fixed it")

    # Each failed try has its own record and log, and the fix covers them all.
    case = find_open_failure(words[0]).case
    tries = [failure for failure in open_failures(case.run, case.part) if failure.case == case]
    for failure in tries:
        if fix == failure.commit or not failure.counts_here(fix):
            raise ValueError(f"failure {failure.number} happened on {failure.commit}, so the fix must be a later commit of this branch")

    for failure in tries:
        failure.fix, failure.reason = fix, ""
        failure.save()
    return advise_rerun(case)


def blame_machine(words: list[str]) -> int:
    reason = " ".join(words[1:]).strip()
    if not reason:
        raise ValueError("`blame-machine` takes the number of a failure, and the reason")

    failure = find_open_failure(words[0])
    failure.reason = reason
    failure.save()
    return advise_rerun(failure.case)


def main(arguments: list[str]) -> int:
    # run.sh asks first, so that a mistyped part is refused before the installations.
    only_check = arguments[0] == "--check-arguments"
    command, *words = arguments[only_check:]
    if command == "status":
        return status()
    if command == "fixed":
        return note_fix(words)
    if command == "blame-machine":
        return blame_machine(words)

    fixed_cases()  # A mistake in that file must not wait for its part.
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
    except KeyboardInterrupt:
        sys.exit("tests/run.sh: interrupted; the failures so far are recorded")
