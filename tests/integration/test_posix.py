"""Runs pjdfstest, a POSIX suite that others have written, in each kind of writable mount.

The cases that do not pass must be exactly the listed ones, so a limit that has gone fails the test too.
`sh tests/pjdfstest.sh` builds the suite."""
# Labels: gate
import os
import pathlib
import re
import subprocess
import unittest

import remora
from mounting import mounted, mounts

CACHE = os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache"))
SUITE = pathlib.Path(os.environ.get("REMORA_PJDFSTEST", f"{CACHE}/remora/pjdfstest"), "bin/pjdfstest")
MANUAL = pathlib.Path(__file__).resolve().parents[2] / "docs/reference/mount.md"
CASES = 398

# These are all the optional features that Linux has. The nap must outlast a tick of the kernel's clock.
SETTINGS = """
[features]
posix_fallocate = {}
rename_ctime = {}
utime_now = {}
utimensat = {}

[settings]
naptime = 0.02

[dummy_auth]
entries = [["nobody", "nogroup"], ["daemon", "daemon"]]
"""

# The suite skips the cases that remount the file system read-only, which test only the kernel. It also skips
# the limit of hard links, which glibc knows neither for FUSE nor for tmpfs.
SKIPPED = re.compile(r".*::erofs_(named|new_file)|link::link_count_max")

# Each case that fails in a mount, with the words of the manual that state the limit.
LIMITS = {"rename::updates_link_parent": "The link count of a directory is always 1"}


@mounts
@unittest.skipUnless(SUITE.exists(), "needs pjdfstest: sh tests/pjdfstest.sh")
class Posix(unittest.TestCase):
    def setUp(self):
        self.directory = pathlib.Path(self.enterContext(remora.scratch()))
        self.directory.chmod(0o755)  # Some cases run as other users.

    def assert_failures(self, top, expected):
        settings = self.directory / "pjdfstest.toml"
        settings.write_text(SETTINGS)

        command = [SUITE, "--configuration-file", settings, "--path", top, "--secondary-fs", self.directory]
        done = subprocess.run(command, env={"NO_COLOR": "1"}, capture_output=True, text=True, check=False,
                              timeout=5 * remora.READY_S)
        results = re.findall(r"^(\S+) +(ok|skipped|FAILED)$", done.stdout, re.MULTILINE)
        report = re.sub(r"(?m)^\S+ +ok\n", "", done.stdout) + done.stderr

        self.assertEqual(len(results), CASES, report)
        self.assertEqual({case for case, result in results if result == "FAILED"}, set(expected), report)
        for case, result in results:
            self.assertEqual(result == "skipped", SKIPPED.fullmatch(case) is not None, f"{case}\n{report}")
        print(done.stdout.splitlines()[-1])

    def assert_only_limits_fail(self, *options):
        """The mount is on a cache, so each commit crosses the network."""
        cluster = self.enterContext(remora.Cluster(1))
        node = cluster.add("cache").start()
        node.wait_cluster()
        os.chmod(node.directory, 0o755)
        node.cli("volume", "create", "v")

        top = self.enterContext(mounted(node, "v", *options))
        self.assert_failures(top, LIMITS)
        node.cli("commit", top)

    def test_a_local_file_system_passes_every_case(self):
        """This control shows that a failure in a mount is not due to the suite or its settings."""
        top = self.directory / "tmpfs"
        top.mkdir()
        subprocess.run(["mount", "-t", "tmpfs", "none", top], check=True)
        self.addCleanup(subprocess.run, ["umount", top], check=True)

        self.assert_failures(top, [])

    def test_an_ordinary_mount(self):
        self.assert_only_limits_fail()

    def test_a_shared_mount(self):
        self.assert_only_limits_fail("--shared")

    def test_a_shared_mount_with_a_cache_time(self):
        self.assert_only_limits_fail("--shared", "--cache-time", "1s")

    def test_the_manual_states_each_limit(self):
        manual = " ".join(MANUAL.read_text(encoding="utf-8").split())
        for case, words in LIMITS.items():
            self.assertTrue(words in manual, f"{MANUAL} does not explain why {case} fails")


if __name__ == "__main__":
    unittest.main()
