"""fsx, fio and stress-ng verify their own data in a mount, while commits and reloads run. Another node must then have the
same tree."""
# Labels: gate judge
import collections
import contextlib
import os
import pathlib
import signal
import subprocess
import unittest

import judges
import remora
from mounting import mounted, mounts

FSX_SETTINGS = """
flen = 6000000
[opsize]
max = 1200000
[weights]
close_open = 0.3
fsync = 0.1
punch_hole = 0.3
posix_fallocate = 0.2
sendfile = 0.2
copy_file_range = 0.3
"""
STRESSORS = """access chmod chown copy-file dentry dir dirdeep dirmany fallocate fcntl filename flock fpunch fsize hdd iomix link
    locka lockf lockofd mknod open readahead rename seek symlink sync-file touch utime xattr""".split()
STRESS_SIZES = """--hdd-bytes 32M --iomix-bytes 32M --fallocate-bytes 32M --readahead-bytes 16M --seek-size 32M
    --copy-file-bytes 128M --sync-file-bytes 32M""".split()
STRESS_PASSED = 0, 3, 4  # The last two say that the machine lacks a resource or a system call.


def fsx(top, scratch, operations):
    settings = pathlib.Path(scratch, "fsx.toml")
    settings.write_text(FSX_SETTINGS)
    return [judges.program("fsx"), "-f", settings, "-N", str(operations), "-S", str(judges.SEED), "-P", scratch, f"{top}/fsx"]


def fio(top, engine, *options):
    return [judges.program("fio"), f"--name={engine}", f"--directory={top}", f"--ioengine={engine}", "--iodepth=8",
            "--rw=randwrite", "--bsrange=4k-256k", f"--size={judges.effort(24)}M", "--numjobs=2", "--verify=crc32c",
            "--verify_state_save=0", f"--randseed={judges.SEED}", *options]


def stress(top, stressor, seconds):
    return [judges.program("stress-ng"), f"--{stressor}", "1", "--timeout", str(seconds), "--verify", "--temp-path", top, *STRESS_SIZES]


@mounts
class OrdinaryMount(unittest.TestCase):
    options = ()

    def setUp(self):
        cluster = self.enterContext(remora.Cluster(3))
        self.node, self.other, self.scratch = cluster[1], cluster[2], cluster.directory
        self.node.cli("volume", "create", "v")
        self.mount = self.enterContext(mounted(self.node, "v", *self.options))

        # An fsync of the mount's root would be a commit.
        self.top = f"{self.mount}/work"
        os.mkdir(self.top)

    def commit_and_reload(self, stop):
        """Either may be refused because of open files."""
        while not stop.wait(0.7):  # The wait comes first, so that the exerciser is running.
            for command in "commit", "reload":
                self.successes[command] += self.node.cli(command, self.mount, check=None).returncode == 0

    def exercise(self, *commands, passed=(0,)):
        self.successes = collections.Counter()
        with remora.Threads(self.commit_and_reload):
            for command in commands:
                done = subprocess.run(command, cwd=self.scratch, capture_output=True, text=True, errors="replace", check=False)
                self.assertIn(done.returncode, passed, f"{command}\n{done.stdout[-3000:]}{done.stderr[-3000:]}")

        self.assertGreater(min(self.successes["commit"], self.successes["reload"]), 0, self.successes)

        copy = f"{self.scratch}/copy"
        self.node.cli("commit", self.mount)
        self.other.cli("get", "v", "/work", copy)
        subprocess.run(["diff", "--recursive", "--brief", "--no-dereference", self.top, copy], check=True)

    def test_fsx(self):
        self.exercise(fsx(self.top, self.scratch, judges.effort(4000)))

    def test_fio(self):
        self.exercise(*(fio(self.top, engine) for engine in ("psync", "mmap", "libaio")))

    def test_stress_ng(self):
        self.exercise(*(stress(self.top, stressor, judges.effort(2)) for stressor in STRESSORS), passed=STRESS_PASSED)


class SharedMount(OrdinaryMount):
    options = ("--shared",)


def descendants(pid):
    yield pid
    for children in pathlib.Path(f"/proc/{pid}/task").glob("*/children"):
        for child in children.read_text().split():
            yield from descendants(child)


class Controls(unittest.TestCase):
    """Each program runs in a plain directory, whose files are damaged behind its back. It must report wrong data."""

    def setUp(self):
        self.scratch = self.enterContext(remora.scratch())
        self.top = f"{self.scratch}/work"
        os.mkdir(self.top)

    def damage_open_files(self, pid):
        """stress-ng unlinks its files, so only its descriptors lead to them."""
        for process in descendants(pid):
            for descriptor in pathlib.Path(f"/proc/{process}/fd").iterdir():
                if os.readlink(descriptor).startswith(f"{self.top}/"):
                    with open(descriptor, "r+b") as file:
                        file.write(b"\xa5" * min(os.fstat(file.fileno()).st_size, 1 << 20))

    def expect_complaint(self, command, complaint):
        output = pathlib.Path(self.scratch, "output")
        with open(output, "wb") as file:
            process = subprocess.Popen(command, cwd=self.scratch, stdout=file, stderr=file, start_new_session=True)

        def has_complained():
            with contextlib.suppress(OSError):
                self.damage_open_files(process.pid)
            return complaint in output.read_bytes()

        try:
            remora.wait_for(lambda: output.read_text(errors="replace")[-3000:], has_complained)
            if process.poll() is None:
                process.send_signal(signal.SIGINT)  # stress-ng continues after a failure.
            self.assertNotIn(process.wait(remora.READY_S), STRESS_PASSED)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def test_fsx(self):
        self.expect_complaint(fsx(self.top, self.scratch, 10**9), b"miscompare")

    def test_fio(self):
        self.expect_complaint(fio(self.top, "psync", "--loops=100000"), b"verify")

    def test_stress_ng(self):
        self.expect_complaint(stress(self.top, "readahead", remora.READY_S), b"fail:")


if __name__ == "__main__":
    unittest.main()
