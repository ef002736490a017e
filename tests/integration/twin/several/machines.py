"""A voter, and machines that mount its volumes. Each has a host of its own, and all have one clock."""
import contextlib
import dataclasses
import os
import pathlib
import struct
from collections.abc import Iterator

import networks
import remora

from .. import timer
from ..places import Place

NAMES = "abc"
DATA_PORTS = ", ".join(map(str, networks.PORTS[1:]))


class Clock:
    """See clock_jump.c."""

    def __init__(self, directory: str) -> None:
        self.file = pathlib.Path(directory, "clock")
        self.jumped_s = 0
        self.file.write_bytes(struct.pack("q", 0))

        sanitizer = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        self.environment = {"LD_PRELOAD": os.environ["REMORA_CLOCK_JUMP"], "REMORA_CLOCK_FILE": str(self.file), "ASAN_OPTIONS": sanitizer}

    def jump(self, seconds: int) -> None:
        self.jumped_s += seconds
        with self.file.open("r+b") as file:
            file.write(struct.pack("q", self.jumped_s))


class Machine:
    def __init__(self, network: networks.Network, node: networks.Node, api: remora.Api) -> None:
        self.network, self.node, self.api, self.name = network, node, api, node.name
        self.absence: contextlib.ExitStack | None = None
        self.is_asleep = False

        # The control is a release whose timer the test cannot take over. Its mounts commit by `sync DIR`.
        try:
            api.call("node.commit_now")
            self.has_timer = True
        except remora.ApiError:
            self.has_timer = False

    def _leave(self) -> contextlib.ExitStack:
        assert self.absence is None
        self.absence = contextlib.ExitStack()
        return self.absence

    def sleep(self) -> None:
        self._leave().callback(self.node.resume)
        self.node.pause()
        self.is_asleep = True

    def cut_off(self) -> None:
        self._leave().enter_context(self.network.isolate(self.node.host))

    def stall_uploads(self) -> None:
        host = self.node.host
        rules = [f"iifname {host.link} tcp {end} {{ {DATA_PORTS} }} drop" for end in ("sport", "dport")]
        self._leave().enter_context(self.network.filter(host.gateway, rules))

    def come_back(self) -> None:
        if self.absence is not None:
            self.absence.close()
        self.absence, self.is_asleep = None, False

    def catch_up(self, volume: str) -> None:
        """The node applies all commits. Its mounts keep their snapshots."""
        self.api.call("view.close", view=self.api.view(volume, read_only=True))

    def read_status(self) -> str:
        return self.node.cli("status", "--json", check=None).stdout.decode()


class Mount:
    """A `remora mount`, or the mount of a `remora run`."""

    def __init__(self, machine: Machine, name: str, volume: str, is_run: bool) -> None:
        self.machine, self.name, self.is_run = machine, name, is_run
        self.open_files = 0
        self.held_paths: set[str] = set()  # of the files that are being saved

        node = machine.node
        self.directory = f"{node.directory}/{volume}-{name}"
        if is_run:
            option = "" if machine.has_timer else ":commit=auto"  # That was not the control's default.
            command = [remora.REMORA, "run", "-v", f"{volume}:{self.directory}{option}", "--"]
        else:
            command = []
            node.cli("mount", volume, self.directory)
        self.place = Place(self.directory, [*node.host.prefix, *command], {**os.environ, "REMORA_SOCKET": node.socket})

        (self.view,) = (mount["view"] for mount in machine.api.call("mount.list")["mounts"] if mount["path"] == self.directory)

    def read(self, path: str) -> bytes | None:
        try:
            return pathlib.Path(self.place.top, path).read_bytes()
        except FileNotFoundError:
            return None

    def sync(self) -> None:
        """As `sync DIR` does."""
        fd = os.open(self.place.top, os.O_RDONLY)
        try:
            os.fsync(fd)
        finally:
            os.close(fd)

    def commit(self) -> tuple[bool, str]:
        """As `remora commit` does. Returns whether it has failed with a conflict, and what it has said."""
        try:
            return False, str(self.machine.api.commit(self.view))
        except remora.ApiError as error:
            if error.symbol != "CONFLICT":
                raise
            return True, error.message

    def end(self) -> tuple[int, str]:
        """Returns the exit code and the output of `remora run` or `remora umount`."""
        code, said = self.place.end(0)
        if self.is_run:
            return code, said

        result = self.machine.node.cli("umount", self.directory, check=None)
        return result.returncode, (result.stdout + result.stderr).decode()


@dataclasses.dataclass
class Fleet:
    voter: networks.Node
    machines: list[Machine]
    clock: Clock


@contextlib.contextmanager
def start_fleet() -> Iterator[Fleet]:
    with networks.Network() as network, contextlib.ExitStack() as stack:
        clock = Clock(network.directory)
        (voter,) = network.founders(1)
        nodes = [network.node(network.host(name), *timer.STOPPED, "--shutdown-timeout", "0") for name in NAMES]
        for node in voter, *nodes:
            node.environment = clock.environment
        networks.start([voter])
        networks.start(nodes)

        yield Fleet(voter, [Machine(network, node, stack.enter_context(node.api())) for node in nodes], clock)
