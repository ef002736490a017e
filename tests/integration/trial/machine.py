"""A machine of the trial.

It has its own processes, network, host name and machine id. Its disk has all that Remora may write to: /etc,
/usr/sbin, /var/lib and the homes. So no default leads to the real machine, and no process outlives it. The directory that all
machines share is the trial's own channel, which Remora never sees."""
import contextlib
import dataclasses
import json
import os
import pathlib
import shlex
import subprocess
import sys
import tempfile
import uuid
from collections.abc import Iterator

import namespaces
import networks
import remora
from diagnosis import Examiner

from .story import Story

SHARED = "/mnt/shared"
DASHBOARD_PORT = 7413
PYTHON = "/mnt/python/bin/python3"  # the one that runs the test, with its packages
TESTS = pathlib.Path(__file__).resolve().parents[2]
BOOT = """
mount -t tmpfs none /run
mkdir /run/mnt
cd /run/mnt
mkdir bin disk package python shared
mount --bind "$DISK" disk
mount --bind "$PROGRAMS" bin
mount --bind "$PACKAGE" package
mount --bind "$PYTHON" python
mount --bind "$SHARED" shared
cd /
mount --rbind /run/mnt /mnt

mount -t overlay -o lowerdir=/etc,upperdir=/mnt/disk/etc,workdir=/mnt/disk/work none /etc
mount -t overlay -o lowerdir=/usr/sbin,upperdir=/mnt/disk/sbin,workdir=/mnt/disk/sbin-work none /usr/sbin
for path in /root /home /var/lib; do mount --bind /mnt/disk$path $path; done
for path in /tmp /var/tmp /dev/shm; do mount -t tmpfs none $path; done
mknod -m 666 /run/fuse c 10 229
mount --bind /run/fuse /dev/fuse
install -d -o 1000 -m 700 /run/user/1000
hostname "$NAME"

echo booted
read -r _ || true
"""


@dataclasses.dataclass(frozen=True)
class User:
    name: str
    uid: int
    home: str
    socket: str
    stores: str  # the directory that contains the default data directory


ROOT = User("root", 0, "/root", "/run/remora/remora.sock", "/var/lib")
ADA = User("ada", 1000, "/home/ada", "/tmp/remora-1000/remora.sock", "/home/ada/.local/share")
BOB = User("bob", 1001, "/home/bob", "/tmp/remora-1001/remora.sock", "/home/bob/.local/share")


@dataclasses.dataclass(frozen=True)
class Result:
    code: int
    output: str


def format_disk(disk: pathlib.Path) -> None:
    for path in "etc", "work", "sbin", "sbin-work", "root", "home/ada", "home/bob", "var/lib":
        (disk / path).mkdir(parents=True)
    for user in ADA, BOB:
        os.chown(disk / "home" / user.name, user.uid, user.uid)

    users = [f"{user.name}:x:{user.uid}:{user.uid}::{user.home}:/bin/sh\n" for user in (ROOT, ADA, BOB)]
    (disk / "etc/passwd").write_text("".join(users))
    (disk / "etc/hosts").write_text("127.0.0.1 localhost\n")
    (disk / "etc/resolv.conf").write_text(f"nameserver {networks.ROUTER}\n")
    renew_machine_id(disk)


def renew_machine_id(disk: pathlib.Path) -> None:
    (disk / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")


class Machine:
    """`owner` is the user who runs the machine's node."""

    def __init__(self, story: Story, host: networks.Host, disk: pathlib.Path, shared: pathlib.Path, owner: User) -> None:
        self.story, self.host, self.disk, self.shared, self.owner = story, host, disk, shared, owner
        self.name = host.name
        self.is_storage = False
        self.is_on = False

    # Power

    def boot(self) -> None:
        self.story.tell(self.name, f"boots at {self.host.address}")
        environment = {"PATH": namespaces.PATH, "NAME": self.name, "DISK": str(self.disk), "SHARED": str(self.shared),
                       "PROGRAMS": os.path.dirname(os.path.abspath(remora.REMORA)),
                       "PYTHON": sys.prefix, "PACKAGE": str(TESTS.parent / "node/python/src")}

        # The first process is a shell that waits for another, because such a shell also reaps orphans.
        self.init = subprocess.Popen(
            [*self.host.prefix, "unshare", "--mount", "--uts", "--pid", "--fork", "--mount-proc",
             "sh", "-c", 'sh -ec "$0"; exit', BOOT], stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment)
        assert self.init.stdout is not None
        assert self.init.stdout.readline() == b"booted\n", f"{self.name} does not boot"
        self.is_on = True

    def power_off(self) -> None:
        """The kernel kills all processes of a PID namespace when the first one ends."""
        if self.is_on:
            self.story.tell(self.name, "loses power")
            self.init.communicate(timeout=remora.READY_S)
            self.is_on = False

    @contextlib.contextmanager
    def without_data_disk(self) -> Iterator[None]:
        """Within the block, the directory of the stores is the empty mount point of a disk that comes late."""
        stores = self.owner.stores
        self.run(f"mount -t tmpfs -o uid={self.owner.uid},mode=755 none {stores}", ROOT)
        yield
        self.run(f"umount --lazy {stores}", ROOT)

    def path(self, path: str) -> str:
        """Returns the path by which the trial reaches a file of the running machine."""
        return f"/proc/{self.init.pid}/root{path}"

    # Commands

    def start(self, command: str, user: User, output: int) -> "subprocess.Popen[bytes]":
        """Starts a line of the shell in the user's home."""
        environment = {name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}
        environment |= {"PATH": f"/mnt/bin:{namespaces.PATH}", "HOME": user.home, "PYTHONPATH": "/mnt/package",
                        "PYTHONPYCACHEPREFIX": f"{SHARED}/compiled-{user.name}", **remora.NO_CLOUD_IDENTITY}

        enter = ["nsenter", f"--target={self.init.pid}", "--mount", "--net", "--uts",
                 f"--pid=/proc/{self.init.pid}/ns/pid_for_children", f"--setuid={user.uid}", f"--setgid={user.uid}"]
        return subprocess.Popen([*enter, "sh", "-c", f"cd; {command}"], env=environment, stdin=subprocess.DEVNULL,
                                stdout=output, stderr=output)

    def attempt(self, command: str, user: User | None = None, is_told: bool = True) -> Result:
        user = user or self.owner
        if is_told:
            self.story.tell(self.name, f"{user.name}$ {command}")

        # A pipe would stay open as long as any process that the command leaves behind.
        with tempfile.TemporaryFile("r+", errors="replace") as output:
            code = self.start(command, user, output.fileno()).wait(2 * remora.READY_S)
            output.seek(0)
            result = Result(code, output.read())

        if is_told:
            self.story.quote(result.output + (f"(exit {code})" if code != 0 else ""))
        assert remora.report_in(result.output) is None, result.output
        return result

    def run(self, command: str, user: User | None = None) -> str:
        result = self.attempt(command, user)
        assert result.code == 0, f"`{command}` has failed on {self.name}"
        return result.output

    def status(self) -> str:
        return self.attempt("remora status", is_told=False).output

    def examiner(self) -> Examiner:
        return Examiner(lambda words: self.attempt(f"remora {words} 2>/dev/null", is_told=False).output, DASHBOARD_PORT)

    def expect_problem(self, *codes: str) -> str:
        """Returns what `status`, `doctor` and the dashboard all say about that problem."""
        with self.host.inside():
            said = self.examiner().expect(*codes)
        self.story.tell(self.name, f"reports: {said}")
        return said

    def expect_remedied(self, *codes: str) -> None:
        with self.host.inside():
            self.examiner().expect_gone(*codes)

    # The node

    def signal_node(self, name: str) -> int:
        """Returns the node's process id on the machine."""
        pid = int(json.loads(self.attempt("remora status --json", is_told=False).output)["pid"])
        self.run(f"kill -s {shlex.quote(name)} {pid}")
        return pid

    def wait_for_exit(self, pid: int) -> None:
        remora.wait_for(f"the node of {self.name} does not exit", lambda: not os.path.exists(self.path(f"/proc/{pid}")))

    def api(self) -> remora.Api:
        return remora.Api(self.path(self.owner.socket))

    def logs(self) -> str:
        return "".join(log.read_text(errors="replace") for log in sorted(self.disk.glob("**/remora/*/node.log")))
