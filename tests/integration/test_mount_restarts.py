"""Programs work in a mount while its node is killed, restarted and upgraded, and notice only pauses."""
# Labels: timed hours
import importlib.util
import os
import random
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
import unittest

import restart_workloads
from file_calls import read, write
from mounting import FUSE
from remora import LONG, READY_S, REMORA, scale, scratch
from restarts import CRASHING, ServiceTest, needs_resend

WORKLOADS = ["random_io", "sqlite", "sqlite", "sqlite_wal", "names", "commits", "mapped_model"] + ["fsx"] * bool(shutil.which("fsx"))
TRAINING = ["training"] * bool(importlib.util.find_spec("torch"))


class Restarts(ServiceTest):
    def start_programs(self, names):
        samples = [restart_workloads.sample(i) for i in range(restart_workloads.SAMPLES)]
        os.mkdir(f"{self.top}/samples")
        for i, data in enumerate(samples):
            write(f"{self.top}/samples/{i}", data)
        write(f"{self.top}/model", b"".join(samples))
        self.node.cli("commit", self.top)
        self.node.cli("mount", "v", f"{self.top}-ro", "--read-only")
        self.programs = []
        for name, directory in [(name, self.top) for name in names] + [("mapped_model", f"{self.top}-ro")]:
            program = subprocess.Popen([sys.executable, restart_workloads.__file__, name, directory], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            self.addCleanup(program.kill)
            self.assertEqual(program.stdout.readline(), b"ready\n", name)
            self.programs.append((name, program))

    def restart_often(self, stops):
        for i, stop in enumerate(random.sample(stops, len(stops))):
            if i % 10 == 0:
                self.node.cli("reload", self.top)
            time.sleep(random.choice((0, 0.05, 0.1, 0.3)) * random.random())  # Some nodes die while they resume.
            self.service.restart(stop)
            self.assertEqual([name for name, program in self.programs if program.poll() is not None], [], f"restart {i}\n{self.node.tail()}")

    def end_programs(self):
        for name, program in self.programs:
            rounds, _ = program.communicate(timeout=READY_S)
            self.assertEqual(program.returncode, 0, f"{name}\n{self.node.tail()}")
            if LONG:
                print(f"  {name}: {int(rounds)} rounds")
        self.node.cli("commit", self.top)
        self.assertEqual(re.findall(".*(?:draft_lost|write_lost|write_stale|cannot be resumed).*", self.node.tail(1 << 30)), [])

    def check_published(self):
        for name in "named", "log":
            self.assertTrue(self.node.cli("cat", "v", name).stdout == read(f"{self.top}/{name}.expected"), name)
        for name in "db/journal", "db/wal":
            copy = f"{self.node.directory}/{os.path.basename(name)}"
            write(copy, self.node.cli("cat", "v", name).stdout)
            self.assertTrue(read(copy) == read(f"{self.top}/{name}"), name)
            self.assertEqual(sqlite3.connect(copy).execute("pragma integrity_check").fetchone(), ("ok",))

    @needs_resend
    def test_kills_and_graceful_restarts(self):
        self.begin()
        self.start_programs(WORKLOADS + scale([], TRAINING))
        self.restart_often([signal.SIGKILL] * scale(20, 1000) + [signal.SIGTERM] * scale(4, 100))
        self.end_programs()
        self.check_published()

    def test_graceful_restarts_before_linux_6_9(self):
        self.begin(program=CRASHING, REMORA_OLD_KERNEL="1")
        self.start_programs(WORKLOADS)
        self.restart_often([signal.SIGTERM] * scale(5, 100))
        self.end_programs()
        self.check_published()

    @unittest.skipUnless(TRAINING, "needs PyTorch")
    def test_an_upgrade_replaces_the_binary_under_a_training_job(self):
        installed = shutil.copy(CRASHING, f"{self.enterContext(scratch())}/remora-node")  # another build of the node
        self.begin(program=installed)
        self.start_programs(TRAINING)
        os.replace(shutil.copy(f"{REMORA}-node", f"{installed}.new"), installed)
        self.service.restart(signal.SIGTERM)
        self.assertTrue(os.path.samefile(f"/proc/{self.service.pid()}/exe", installed))
        self.end_programs()


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
