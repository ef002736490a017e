"""Draws how a team shares a machine: root mounts a volume from fstab, and users and containers train in that mount.

Each of them must own its files, and the fleet must have every checkpoint, across restarts of the node and reboots."""
import errno
import os
import random
import shlex

from .fleet import Fleet
from .job import IN_MOUNT, SAVE_FLAGS, Job
from .ledger import Ledger, Save
from .machine import ADA, BOB, ROOT, Machine
from .oracle import Oracle

CONTAINER_UID = 2001  # The machine has no such user.
CONTAINER_DIRECTORY = "/var/tmp/work"
BUSY = 6


class ContainerJob(Job):
    """Runs as `docker run --user UID -v DIRECTORY:…` would: with a private bind mount, and without the machine's own."""

    def __init__(self, draw: random.Random, ledger: Ledger, machine: Machine, directory: str) -> None:
        super().__init__(draw, ledger, machine, IN_MOUNT, user=ROOT)
        self.source = directory
        self.writer.directory = CONTAINER_DIRECTORY

    def _command(self) -> str:
        script = (f"mkdir -p {CONTAINER_DIRECTORY}; mount --bind {self.source} {CONTAINER_DIRECTORY}; umount --lazy {self.source}; "
                  f"exec setpriv --reuid {CONTAINER_UID} --regid {CONTAINER_UID} --clear-groups {super()._command()}")
        return f"unshare --mount --propagation private sh -ec {shlex.quote(script)}"


class Team:
    def __init__(self, fleet: Fleet, draw: random.Random, ledger: Ledger) -> None:
        self.fleet, self.draw, self.ledger = fleet, draw, ledger
        self.oracle = Oracle(fleet)
        self.machine = draw.choice(fleet.members)
        self.directory = f"/var/lib/{ledger.volume}"
        self.owners: dict[str, int] = {}  # of the checkpoints, by path

    def run(self) -> None:
        self.add_mount()

        for scene in self.draw.sample([self.share_between_users, self.run_container], self.draw.randint(1, 2)):
            if self.draw.random() < 0.4:
                self.reboot()
            self.fleet.story.tell("trial", scene.__name__.replace("_", " "))
            scene()
            self.check_owners()

        self.machine.run(f"umount {self.directory} && rm /etc/fstab", ROOT)
        self.oracle.check_all(self.ledger)

    def add_mount(self) -> None:
        """The machine has no systemd, so the trial makes the link that `remora up --system` would make."""
        line = f"{self.ledger.volume} {self.directory} remora _netdev,socket={self.machine.owner.socket} 0 0"

        self.machine.run(f"remora volume create {self.ledger.volume}")
        self.machine.run(f"ln -sf /mnt/bin/remora /sbin/mount.remora && mkdir {self.directory} && echo '{line}' >/etc/fstab", ROOT)
        self.machine.run(f"mount {self.directory} && chmod 1777 {self.directory}", ROOT)

    def reboot(self) -> None:
        """The boot mounts the volume before the node runs, and must not wait for it."""
        self.machine.run(f"sync {self.directory}", ROOT)
        self.fleet.wait_until_redundant()
        self.machine.power_off()

        self.machine.boot()
        self.machine.run("mount --all --types remora", ROOT)
        self.machine.run("remora up")
        self.fleet.wait_until_healthy()
        self.check_owners()

    def check_owners(self) -> None:
        for path, uid in self.owners.items():
            found = self.machine.run(f"stat --format %u {self.directory}/{path}", ROOT)
            assert int(found) == uid, f"{path} was saved by the user {uid}, but belongs to {found}"

    def train(self, job: Job, uid: int) -> Save:
        """Saves a checkpoint, during which the node may restart, and loads it."""
        assert job.start(), f"the job of the user {uid} does not start"
        save = job.begin_save(f"{job.name}.pt{self.draw.choice(['', '.tmp'])}")
        if self.draw.random() < 0.5:
            self.restart_node()
        job.finish_save(save)

        assert job.call("read", save.path) == save.data, f"the user {uid} does not read their own checkpoint"
        self.owners[save.path] = uid
        self.oracle.check_arrival(self.ledger, save)
        return save

    def restart_node(self) -> None:
        if self.draw.random() < 0.5:
            self.machine.wait_for_exit(self.machine.signal_node("KILL"))
        self.machine.run("remora up --restart")

    # Scenes

    def share_between_users(self) -> None:
        first, second = (Job(self.draw, self.ledger, self.machine, IN_MOUNT, user=user) for user in (ADA, BOB))
        first.writer.directory = second.writer.directory = self.directory

        theirs = self.train(first, ADA.uid)
        self.train(second, BOB.uid)
        assert second.call("read", theirs.path) == theirs.data, "the second user does not read the first one's checkpoint"
        assert second.attempt("open", theirs.path, SAVE_FLAGS)[0] == errno.EACCES, "the second user may overwrite the first one's checkpoint"
        assert second.attempt("remove", theirs.path)[0] == errno.EPERM, "the second user may remove the first one's checkpoint"

        first.succeed()
        second.succeed()

    def run_container(self) -> None:
        job = ContainerJob(self.draw, self.ledger, self.machine, self.directory)
        self.train(job, CONTAINER_UID)
        log = job.open_log(f"{job.name}.txt", os.O_WRONLY | os.O_CREAT | os.O_APPEND)

        if self.machine.owner is ROOT:  # Only root sees the processes of other users.
            assert self.machine.attempt("remora down").code == BUSY, "`remora down` does not refuse while a container uses a mount"
        job.append(log)
        job.succeed()
        self.oracle.check_published(self.ledger, self.machine)
