"""Machines on which a user runs commands with all defaults.

Each has its own processes, host name, loopback, /tmp, /run and /var, so no default leads to the real machine,
and no process outlives it. Machines with one `disk` share a home directory. As in many containers, the first
process reaps no zombies."""
import contextlib
import json
import os
import pathlib
import subprocess
import unittest
from collections.abc import Iterator
from typing import Any

import namespaces
import remora

USER = 1000
HOME = "/mnt/home"
RUNTIME = f"/run/user/{USER}"
BOOT = f"""
mount --bind "$1" /mnt
mount --bind "$2" /mnt/bin
for path in /tmp /run /var/tmp; do mount -t tmpfs none $path; done
mount --bind /mnt/lib /var/lib
mount --bind /mnt/passwd /etc/passwd
if [ -e /dev/fuse ]; then mknod -m 666 /run/fuse c 10 229; mount --bind /run/fuse /dev/fuse; fi
install -d -o {USER} -m 700 {RUNTIME}
hostname "$3"
ip link set lo up
echo booted
exec cat
"""


@contextlib.contextmanager
def disk(user: int) -> Iterator[pathlib.Path]:
    """The directory for one or more machines. In the end, their logs must have no sanitizer's report."""
    with remora.scratch() as scratch:
        directory = pathlib.Path(scratch)
        directory.chmod(0o755)
        for name in "bin", "lib", "home":
            (directory / name).mkdir()
        os.chown(directory / "home", user, user)
        (directory / "passwd").write_text(f"root:x:0:0::/:/bin/sh\nu:x:{USER}:{USER}::{HOME}:/bin/sh\n")

        yield directory
        for log in directory.glob("home/.local/state/remora/*/node.log"):
            report = remora.report_in(log.read_text(errors="replace"))
            assert report is None, report


class Machine:
    def __init__(self, directory: str, name: str, user: int, network: int | None = None) -> None:
        """The machine has the network of the process `network`, or else only loopback."""
        self.directory, self.name, self.user, self.network = directory, name, user, network
        self.boot()

    def boot(self) -> None:
        programs = os.path.dirname(os.path.abspath(remora.REMORA))
        network = ["unshare", "--net"]
        if self.network is not None:
            network = ["nsenter", f"--target={self.network}", "--net"]

        self.init = subprocess.Popen(
            [*namespaces.WITHOUT_MOUNTS, *network, "unshare", "--mount", "--uts", "--pid", "--fork", "--mount-proc",
             "sh", "-ec", BOOT, "sh", self.directory, programs, self.name],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={"PATH": namespaces.PATH})
        assert self.init.stdout.readline() == b"booted\n"

    def power_off(self) -> None:
        if self.init.returncode is None:
            self.init.communicate()

    def _enter(self) -> list[str]:
        return ["nsenter", f"--target={self.init.pid}", "--mount", "--net", "--uts",
                f"--pid=/proc/{self.init.pid}/ns/pid_for_children"]

    def sh(self, script: str, check: int | None = 0, cron: bool = False) -> str:
        """Runs a script in the user's home directory until a command fails. Returns all of its output."""
        environment = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
        environment |= {"PATH": f"/mnt/bin:{namespaces.PATH}", "HOME": HOME, **remora.NO_CLOUD_IDENTITY}
        if not cron:
            environment["XDG_RUNTIME_DIR"] = RUNTIME

        user = ["setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups"]
        done = subprocess.run([*self._enter(), *user, "sh", "-ec", f"cd; {script}"], env=environment,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              text=True, timeout=2 * remora.READY_S, check=False)
        assert check in (None, done.returncode), f"{script}: exit {done.returncode}\n{done.stdout}"
        return done.stdout

    def json(self, command: str, **options: Any) -> dict[str, Any]:
        return json.loads(self.sh(f"{command} --json", **options).splitlines()[-1])

    def wait_for(self, script: str) -> None:
        remora.wait_for(script, lambda: self.sh(script) is not None)

    def set_id(self, digit: str) -> None:
        """Until the next boot. Otherwise, all machines have the id of the real one."""
        if not os.path.exists("/etc/machine-id"):
            return
        script = f"echo {digit * 32} >/run/machine-id; mount --bind /run/machine-id /etc/machine-id"
        subprocess.run([*self._enter(), "sh", "-ec", script], check=True)

    def rename(self, name: str) -> None:
        """At once, and for later boots."""
        self.name = name
        subprocess.run([*self._enter(), "hostname", name], check=True)

    def hide_processes(self) -> None:
        """Until the next boot, users see only their own processes."""
        subprocess.run([*self._enter(), "mount", "-o", "remount,hidepid=2", "/proc"], check=True)

    def log_out(self) -> None:
        subprocess.run([*self._enter(), "mv", RUNTIME, "/run/removed"], check=True)

    def log_in(self) -> None:
        subprocess.run([*self._enter(), "install", "-d", "-o", str(USER), "-m", "700", RUNTIME], check=True)


class MachineTest(unittest.TestCase):
    """Tests that begin with one machine, on which the user is logged in."""
    user = USER

    def setUp(self) -> None:
        if obstacle := namespaces.obstacle():
            self.skipTest(obstacle)

        self.directory = self.enterContext(disk(self.user))
        self.machine = self.add_machine("first")
        self.sh, self.json = self.machine.sh, self.machine.json

    def add_machine(self, name: str) -> Machine:
        machine = Machine(str(self.directory), name, self.user)
        self.addCleanup(machine.power_off)
        return machine
