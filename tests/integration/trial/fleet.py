"""The machines of one cluster, which begins as the README says."""
import contextlib
import fcntl
import os
import pathlib
import re
import subprocess
import threading

import namespaces
import networks
import remora
from slow_disk import SlowDisk

from . import machine as machines
from .machine import DASHBOARD_PORT, Machine, User
from .story import Story

# The only options that the README lacks. They scale time down from 5 s and 25 s, and serve the dashboard.
SCALED = f"--background-commit 1 --shutdown-timeout {5 * remora.SLOW} --http 127.0.0.1:{DASHBOARD_PORT}"
SLOW_DISK_MIB = 512
SLOW_DISK_MB_PER_S = 10
FIFREEZE = 0xC0045877


def invitation(output: str) -> str:
    """Returns the line that `remora invite` has printed."""
    found = re.search(r"^echo \S+ \| remora up --join -$", output, re.MULTILINE)
    assert found is not None, "the invitation has no line to run"
    return found[0]


class Fleet:
    """`members` are the machines that are known to be in the cluster, whether they are on or off."""

    def __init__(self, stack: contextlib.ExitStack, owner: User, has_three_storage_nodes: bool = False, slow_number: int | None = None) -> None:
        """Boots three machines, which last as long as the stack. The one with `slow_number` has a slow disk."""
        self.story, self.stack = Story(), stack
        self.owner, self.has_three_storage_nodes = owner, has_three_storage_nodes
        self.machines: list[Machine] = []
        self.members: list[Machine] = []
        self.slow_machine: Machine | None = None

        # Hosts see only the file systems that were mounted before them.
        self.directory = pathlib.Path(stack.enter_context(remora.scratch()))
        if slow_number is not None:
            self.slow_disk = stack.enter_context(SlowDisk(self.directory, "slow", SLOW_DISK_MIB, SLOW_DISK_MB_PER_S))
        self.network = stack.enter_context(networks.Network())

        self.shared = self.directory / "shared"
        self.shared.mkdir()
        self.shared.chmod(0o1777)
        (self.shared / "program.py").write_text(pathlib.Path(__file__).with_name("program.py").read_text())

        for number in range(3):
            self.members.append(self.add_machine(is_slow=number == slow_number))

    def _plug_in(self, disk: pathlib.Path) -> Machine:
        host = self.network.host(f"m{len(self.machines) + 1}")
        machine = Machine(self.story, host, disk, self.shared, self.owner)
        self.machines.append(machine)
        self.stack.callback(machine.power_off)
        return machine

    def add_machine(self, is_slow: bool = False) -> Machine:
        disk = pathlib.Path(self.slow_disk.path if is_slow else self.directory, f"disk{len(self.machines) + 1}")
        machines.format_disk(disk)
        machine = self._plug_in(disk)

        if is_slow:
            self.story.tell(machine.name, f"has a disk of {SLOW_DISK_MB_PER_S} MB/s")
            self.network.janitor.watch("disk", self.slow_disk.path)
            self.slow_machine = machine
        machine.boot()
        return machine

    def copy_machine(self, original: Machine) -> Machine:
        """Returns a machine that is off, with a new host name and an image of the original's disk."""
        assert not original.is_on
        disk = self.directory / f"disk{len(self.machines) + 1}"
        subprocess.run(["cp", "-a", original.disk, disk], check=True)
        return self._plug_in(disk)

    def found(self) -> None:
        """The token for caches comes first, as in the README, so it knows only the first machine."""
        first, *others = self.members
        first.run(f"remora up {SCALED}")
        first.is_storage = True
        self.line_for_caches = invitation(first.run("remora invite"))

        line = self.line_for_caches
        if self.has_three_storage_nodes:
            line = invitation(first.run("remora invite --storage"))
        for machine in others:
            machine.run(f"{line} {SCALED}")
            machine.is_storage = self.has_three_storage_nodes

    def others(self, machine: Machine) -> list[Machine]:
        """Returns the other members that are on, storage nodes first."""
        others = [member for member in self.members if member is not machine and member.is_on]
        return sorted(others, key=lambda member: not member.is_storage)

    def is_only_storage_node(self, machine: Machine) -> bool:
        return machine.is_storage and not self.has_three_storage_nodes

    def wait_until_healthy(self, but: Machine | None = None) -> None:
        """One trouble is over before the next begins, so that a job has no reason to fail."""
        def is_healthy(machine: Machine) -> bool:
            with machine.api() as api:
                online = {member["name"] for member in api.call("cluster.members")["members"] if member["state"] == "alive"}
            return len(online) >= len(self.members) and " is working " in machine.status()

        for machine in (member for member in self.members if member is not but):
            remora.wait_for(lambda: f"{machine.name} does not recover:\n{machine.status()}", lambda: is_healthy(machine))

    def wait_until_redundant(self) -> None:
        """Three storage nodes can do without one of them only when `status` says so."""
        if not self.has_three_storage_nodes:
            return
        for machine in self.members:
            remora.wait_for(lambda: f"the fleet does not become redundant:\n{machine.status()}",
                            lambda: re.search(r"survives +1 ", machine.status()))

    def stall_slow_disk(self, seconds: float) -> threading.Timer:
        """All writes to the slow disk block for this time. Returns the thread that ends the stall."""
        assert self.slow_machine is not None
        self.story.tell(self.slow_machine.name, f"its disk stalls for {seconds} s")
        disk = os.open(self.slow_disk.path, os.O_RDONLY)
        fcntl.ioctl(disk, FIFREEZE, 0)

        def thaw() -> None:
            fcntl.ioctl(disk, namespaces.FITHAW, 0)
            os.close(disk)

        timer = threading.Timer(seconds, thaw)
        timer.start()
        return timer
