"""The gate remembers failures. Its scripts run in a repository whose only test is a planted fault, under the real CTest."""
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest

TESTS = pathlib.Path(__file__).resolve().parent.parent
PRESETS = """{"version": 6, "configurePresets": [{"name": "release", "generator": "Ninja", "binaryDir": "build/release"}],
              "buildPresets": [{"name": "release", "configurePreset": "release"}]}"""
PROJECT = """cmake_minimum_required(VERSION 3.25)
project(planted NONE)
enable_testing()
foreach(name first second)
  add_test(NAME ${name} COMMAND sh ${PROJECT_SOURCE_DIR}/test.sh ${name})
  set_tests_properties(${name} PROPERTIES LABELS "gate;profiles" SKIP_RETURN_CODE 77)
endforeach()
"""
NOTE = 'echo "$1 $REMORA_SEED ${REMORA_S3_PROFILE:-}" >>"$RUNS"\n'
ONE_SEED_IN_TWENTY = '[ $1 = second ] || [ $((REMORA_SEED / 1000 % 20)) != 7 ] || { echo "the planted fault"; exit 1; }\n'
BY_CHANCE = '[ $1 = second ] || [ -z "${UNLUCKY:-}" ]\n'


class Gate(unittest.TestCase):
    def setUp(self):
        scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root, self.runs = scratch / "clone", scratch / "runs"
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(scratch), "RUNS": str(self.runs), "REMORA_PREVIOUS": "unused"}

        for name in "tests/gate.py", "tests/part.sh", "tests/build.sh", "tests/skipped.py", "tests/cases.txt", "node/packages.sh":
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(TESTS.parent / name, self.root / name)
        (self.root / "build/logs").mkdir(parents=True)
        self.git("init", "-q")
        self.commit({".gitignore": "build\n", "CMakePresets.json": PRESETS, "CMakeLists.txt": PROJECT, "tests/cases.txt": ""})

    def git(self, *words):
        command = ["git", "-c", "user.name=t", "-c", "user.email=t@example.org", *words]
        return subprocess.run(command, cwd=self.root, env=self.environment, capture_output=True, text=True, check=True).stdout

    def commit(self, files):
        for name, text in files.items():
            (self.root / name).write_text(text)
        self.git("add", "-A")
        self.git("commit", "-q", "--allow-empty", "-m", "change")

    def commit_until(self, is_hit):
        """Makes commits that differ in their code, until one has a seed that hits the planted fault, or one that misses it."""
        while True:
            self.commit({"unrelated.c": self.git("rev-parse", "HEAD")})
            if (int(self.git("rev-parse", "HEAD")[:7], 16) % 20 == 7) == is_hit:
                return

    def gate(self, *words, code, **variables):
        self.runs.write_text("")
        done = subprocess.run([sys.executable, "tests/gate.py", *words], cwd=self.root, env={**self.environment, **variables},
                              capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stdout + done.stderr)
        return done.stdout

    def ran(self):
        return [line.split() for line in self.runs.read_text().splitlines()]

    def test_a_fault_of_one_seed_in_twenty_keeps_the_gate_red_until_it_is_fixed(self):
        self.commit({"test.sh": NOTE + ONE_SEED_IN_TWENTY})
        self.commit_until(is_hit=True)
        self.gate("gate", "slow", code=1)
        seed = self.ran()[0][1]
        self.gate("gate", "slow", code=1)

        # The next commit's own seed misses the fault. Of the old seed, only the failed test runs again.
        self.commit_until(is_hit=False)
        self.gate("gate", "slow", code=1)
        self.assertEqual([name for name, used in self.ran() if used == seed], ["first"])
        status = self.gate("status", code=0)
        self.assertRegex(status, "slow +due")
        log = re.search(rf"failure 1: first, with seed {seed}, on \w+: (.*)", status)[1]
        self.assertIn("the planted fault", pathlib.Path(log).read_text())

        self.commit({"test.sh": NOTE})
        self.gate("fixed", "1", "HEAD", code=0)
        self.gate("gate", "slow", code=0)
        self.assertRegex(self.gate("status", code=0), "(?s)slow +passed.*failure 3: first.*fixed by")

        self.git("checkout", "-q", "HEAD~")
        self.assertIn("open. To repeat it", self.gate("status", code=0))

    def test_a_lucky_pass_needs_a_reason_also_after_an_unrelated_commit(self):
        self.commit({"test.sh": NOTE + BY_CHANCE})
        self.gate("gate", "slow", code=0)
        self.gate("gate", "slow", code=1, UNLUCKY="1")
        self.gate("gate", "slow", code=1)
        self.gate("fixed", "1", "HEAD", code=2)
        self.commit({"unrelated.c": ""})
        self.assertIn("nobody has explained", self.gate("gate", "slow", code=1))

        self.gate("fixed", "1", "HEAD~2", code=2)
        self.gate("blame-machine", "1", code=2)
        self.gate("blame-machine", "1", "the disk was full", code=0)
        self.assertRegex(self.gate("status", code=0), "slow +due")
        self.gate("gate", "slow", code=0)
        self.assertRegex(self.gate("status", code=0), "(?s)slow +passed.*blamed on the machine: the disk was full")
        self.commit({})
        self.assertIn("the disk was full", self.gate("status", code=0))

    def test_a_commit_of_the_manual_can_be_a_fix(self):
        self.commit({"test.sh": f"! grep broken {self.root}/README.md\n", "README.md": "broken"})
        self.gate("gate", "slow", code=1)
        self.commit({"README.md": "repaired"})
        self.gate("fixed", "1", "HEAD", code=0)
        self.gate("gate", "slow", code=0)

    def test_a_branch_without_the_fault_closes_no_failure_of_its_merge(self):
        self.commit({"test.sh": NOTE})
        self.git("branch", "other")
        self.commit({"test.sh": NOTE + BY_CHANCE})
        self.gate("gate", "slow", code=1, UNLUCKY="1")

        self.git("checkout", "-q", "other")
        self.commit({"unrelated.c": ""})
        self.gate("fixed", "1", "HEAD", code=0)
        self.gate("gate", "slow", code=0)
        self.git("merge", "-q", "--no-edit", "-")
        self.gate("gate", "slow", code=1)

    def test_a_skip_closes_no_failure(self):
        self.commit({"test.sh": NOTE + BY_CHANCE})
        self.gate("gate", "slow", code=1, UNLUCKY="1")
        self.commit({"test.sh": "[ $1 = second ] || exit 77\n"})
        self.gate("fixed", "1", "HEAD", code=0)
        self.assertIn("was skipped", self.gate("gate", "slow", code=1))

    def test_a_mistake_in_the_fixed_cases_is_refused(self):
        for line in "slwo 7000", "slow", "slow first":
            self.commit({"test.sh": NOTE, "tests/cases.txt": f"slow 1000  # a comment\n{line}\n"})
            self.gate("gate", "slow", code=2)
            self.assertEqual(self.ran(), [])

    def test_a_failure_does_not_hide_the_tests_after_it(self):
        self.commit({"test.sh": NOTE + "exit 1\n"})
        self.assertRegex(self.gate("gate", "profiles", code=1), "failure 1: (first, second|second, first)")
        self.assertEqual(len({(name, profile) for name, _, profile in self.ran()}), 2 * 3)

    def test_a_fresh_seed_that_fails_becomes_a_fixed_case(self):
        self.commit({"test.sh": NOTE + ONE_SEED_IN_TWENTY})
        self.gate("explore", "slow", code=0, REMORA_SEED="6000")
        for _ in range(2):
            self.gate("explore", "slow", code=1, REMORA_SEED="7000")
        self.assertEqual((self.root / "tests/cases.txt").read_text(), "slow 7000 first\n")

        # Another machine has no records.
        self.commit_until(is_hit=False)
        self.gate("gate", "slow", code=1, XDG_STATE_HOME=str(self.root / "build/elsewhere"))

    def test_a_pass_on_an_older_commit_closes_no_failure(self):
        self.commit({"test.sh": NOTE})
        self.commit({"test.sh": NOTE + BY_CHANCE})
        self.gate("gate", "slow", code=1, UNLUCKY="1")
        self.git("checkout", "-q", "HEAD~")
        self.gate("gate", "slow", code=1)

        self.git("checkout", "-q", "-")
        self.assertIn("open. To repeat it", self.gate("status", code=0))

    def test_a_failure_outlives_the_name_of_its_test(self):
        self.commit({"test.sh": NOTE + ONE_SEED_IN_TWENTY})
        self.gate("explore", "slow", code=1, REMORA_SEED="7000")
        self.commit({"CMakeLists.txt": PROJECT.replace("first", "renamed")})
        self.commit_until(is_hit=False)
        self.assertIn("renamed, with seed 7000", self.gate("gate", "slow", code=1))

        self.commit({"test.sh": NOTE})
        for number in "1", "2":
            self.gate("fixed", number, "HEAD", code=0)
        self.gate("gate", "slow", code=0)

    def test_a_stray_file_hides_no_failure(self):
        self.commit({"test.sh": NOTE + BY_CHANCE})
        (self.root / "output.txt").write_text("")
        self.gate("gate", "slow", code=1, UNLUCKY="1")
        self.gate("gate", "slow", code=1)

    def test_a_terminated_run_keeps_its_failures(self):
        self.commit({"test.sh": "[ $1 = second ] || exit 1\nexec sleep 600\n"})
        # Each write of the gate returns late, so the signal arrives before its next statement.
        lagging = ["strace", "-DD", "-o", os.devnull, "-e", "inject=write:delay_exit=100ms"]
        with subprocess.Popen([*lagging, sys.executable, "tests/gate.py", "gate", "slow"], cwd=self.root, env=self.environment, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, start_new_session=True) as gate:
            next(line for line in gate.stdout if "***Failed" in line)
            os.killpg(gate.pid, signal.SIGTERM)
            gate.communicate()
        self.assertIn("failure 1: first", self.gate("status", code=0))

    def test_a_changed_tree_passes_no_part(self):
        (self.root / "test.sh").write_text(NOTE)
        self.gate("gate", code=2)
        self.gate("gate", "slow", code=0)
        self.commit({})
        self.assertRegex(self.gate("status", code=0), "slow +due")


if __name__ == "__main__":
    unittest.main(verbosity=2)
