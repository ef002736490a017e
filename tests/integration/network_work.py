"""A cluster in a network of networks.py, whose caches keep reading, committing and locking.

Each cache has one thread for each kind of work. A thread records its calls, and goes on after a failure, so
that network_faults.py can judge them by the faults that were in effect."""
import contextlib
import dataclasses
import functools
import itertools
import os
import pathlib
import random
import subprocess
import sys
import threading
import time
from collections.abc import Callable

import network_bucket
import network_counter
import networks
import remora

PAUSE_S = 1  # between the calls of a thread
SIZES = (100, 20_000, 1_200_000)  # A commit carries the first. The others have one chunk, and two.
VOLUMES = ("plain", "stored")  # The second has a bucket.
LISTEN = f"[::]:{networks.PORT}"


@dataclasses.dataclass
class Call:
    node: networks.Node
    kind: str
    began: float
    ended: float | None = None
    error: str | None = None


def make_data(name: str) -> bytes:
    """A file's name ends with its size."""
    return random.Random(name).randbytes(int(name.rpartition("-")[2]))


class Worker:
    """The work of one cache. Each method is one call, which raises an exception if it fails."""

    def __init__(self, cluster: "Cluster", node: networks.Node) -> None:
        self.cluster = cluster
        self.node = node
        self.names = (f"{node.name}-{number}-{size}" for number, size in enumerate(itertools.cycle(SIZES)))
        self.commit_volumes = itertools.cycle(VOLUMES)
        self.reads = itertools.count()
        self.renames = 0
        self.is_renaming = False
        self.unread: list[tuple[str, str]] = []  # what the other caches have committed

        node.cli("volume", "create", f"{node.name}-0")

        mountpoint = os.path.join(cluster.network.directory, f"{node.name}.mount")
        node.cli("mount", "--shared", "plain", mountpoint)
        self.top = pathlib.Path(node.host.path(mountpoint))

    def commit(self) -> None:
        volume, name = next(self.commit_volumes), next(self.names)
        self.node.cli("put", volume, "-", f"/{name}", input=make_data(name))

        for other in self.cluster.workers:
            if other is not self:
                other.unread.append((volume, name))

    def read(self) -> None:
        """The reload must show the latest commit of another cache, whose data is not here yet."""
        volume, name = self.unread.pop() if self.unread else ("plain", "first-100")
        self._expect(name, self.node.cli("cat", volume, f"/{name}").stdout)

    def read_origin(self) -> None:
        """All caches read the same new objects, so they share the downloads."""
        name = self.cluster.add_object(next(self.reads))
        self._expect(name, self.node.cli("cat", f"s3://bucket/origin/{name}").stdout)

    def _expect(self, name: str, data: bytes) -> None:
        if data != make_data(name):
            self.cluster.wrong.append(f"{self.node.name} has read wrong data from {name}")

    def rename(self) -> None:
        """This goes through the control log. A rename that has failed can take effect at any later time, so it is
        repeated until it succeeds, or the old name is gone. The next one then needs the new name."""
        old, new = (f"{self.node.name}-{number}" for number in (self.renames, self.renames + 1))
        is_repeated, self.is_renaming = self.is_renaming, True

        try:
            self.node.cli("volume", "rename", "-y", old, new)
        except AssertionError as problem:
            if not is_repeated or f'there is no volume "{old}"' not in str(problem):
                raise

        self.renames += 1
        self.is_renaming = False

    def increment(self, while_locked: Callable[[], None] = lambda: None) -> None:
        command = [sys.executable, "-I", "-S", network_counter.__file__, str(self.top)]

        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as program:
            assert program.stdout is not None
            if program.stdout.readline():
                while_locked()
            _, errors = program.communicate()

        if program.returncode == network_counter.FAILED_CALL:
            raise OSError(errors)
        if program.returncode != 0:  # No fault excuses this, such as a counter that is no number.
            raise RuntimeError(f"exit code {program.returncode}: {errors}")

    def is_mount_open_here(self) -> bool:
        """Whether the test's own process has a descriptor of a file at the top of this cache's mount."""
        for descriptor in pathlib.Path("/proc/self/fd").iterdir():
            with contextlib.suppress(FileNotFoundError):  # It was closed meanwhile.
                if descriptor.readlink().parent.name == self.top.name:
                    return True
        return False

    def kinds(self) -> dict[str, Callable[[], None]]:
        return {"commit": self.commit, "read": self.read, "origin": self.read_origin, "rename": self.rename,
                "lock": self.increment}


class Cluster:
    """Three voters on disks that can freeze, two public caches, one cache behind NAT, and a bucket with two
    addresses, within a `with` block."""

    def __enter__(self) -> "Cluster":
        self.calls: list[Call] = []
        self.wrong: list[str] = []  # No fault excuses these.
        self.workers: list[Worker] = []
        self.objects: list[str] = []
        self.objects_lock = threading.Lock()
        self.stopping = threading.Event()
        self.threads: list[threading.Thread] = []

        with contextlib.ExitStack() as stack:
            stack.callback(self._join)  # Calls that hang end with the nodes.
            self.network = stack.enter_context(networks.Network())
            self.server = stack.enter_context(network_bucket.Minio(self.network))
            stack.callback(self.stopping.set)

            self.network.names[self.server.host.name].append(self.server.host.add_address())
            self._start_nodes()
            self._start_work()
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self.stack.close()

    def _start_nodes(self) -> None:
        network = self.network
        self.voters = network.founders(3, listen=LISTEN)
        self.disks = {voter: voter.host.disk() for voter in self.voters}
        for voter, disk in self.disks.items():
            voter.data = f"{disk}/data"

        self.public = [network.node(network.host(name), listen=LISTEN) for name in ("a", "b")]
        self.site = network.site()
        self.private = network.node(self.site.host("c"))
        self.caches = [*self.public, self.private]

        for node in self.voters + self.caches:
            node.environment = self.server.environment()
        networks.start(self.voters + self.caches)

    def _start_work(self) -> None:
        first = self.voters[0]
        first.cli("volume", "create", "plain")
        first.cli("volume", "create", "stored", "--bucket", "s3://bucket/stored")
        for name, data in (("lock", b""), ("counter", b"0"), ("first-100", make_data("first-100"))):
            first.cli("put", "plain", "-", f"/{name}", input=data)

        self.add_object(0)
        first.cli("run", "-v", f"s3://bucket/origin:{self.network.directory}/origin", "--", "true")

        self.workers += [Worker(self, cache) for cache in self.caches]
        for worker in self.workers:
            for kind, function in worker.kinds().items():
                self.spawn(functools.partial(self._repeat, worker.node, kind, function))

    def add_object(self, number: int) -> str:
        """Returns the name of the origin's object with that number, and uploads the object the first time."""
        with self.objects_lock, self.server.host.inside():
            if number == len(self.objects):
                name = f"object-{number}-{SIZES[number % len(SIZES)]}"
                self.server.s3.put_object(Bucket="bucket", Key=f"origin/{name}", Body=make_data(name))
                self.objects.append(name)
            return self.objects[number]

    def leader(self) -> networks.Node:
        def find() -> networks.Node | None:
            with self.voters[0].api() as api:
                name = api.call("cluster.status")["leader"]
            return next((voter for voter in self.voters if voter.name == name), None)

        leader: networks.Node = remora.wait_for("the control log has a leader", find)
        return leader

    # Threads

    def spawn(self, function: Callable[[], None]) -> None:
        thread = threading.Thread(target=function, daemon=True)
        self.threads.append(thread)
        thread.start()

    def record(self, node: networks.Node, kind: str, function: Callable[[], None]) -> None:
        call = Call(node, kind, time.monotonic())
        self.calls.append(call)
        try:
            function()
        except (AssertionError, OSError, subprocess.TimeoutExpired) as problem:
            call.error = str(problem).partition("\n--- ")[0].strip()
        except Exception as problem:  # The thread must not end unnoticed.
            self.wrong.append(f"{kind} on {node.name}: {problem!r}")
        call.ended = time.monotonic()

    def _repeat(self, node: networks.Node, kind: str, function: Callable[[], None]) -> None:
        while not self.stopping.wait(PAUSE_S):
            self.record(node, kind, function)

    def _join(self) -> None:
        for thread in self.threads:
            thread.join(remora.READY_S)

    def check_counter(self) -> None:
        """Stops the work. An increment that has failed may have happened, but no other one may be lost."""
        self.stopping.set()
        self._join()

        increments = [call for call in self.calls if call.kind == "lock"]
        succeeded = sum(call.error is None for call in increments)
        value = int(self.voters[0].cli("cat", "plain", "/counter").stdout)
        assert succeeded <= value <= len(increments), \
            f"the counter is {value} after {succeeded} increments, and {len(increments) - succeeded} failures"
