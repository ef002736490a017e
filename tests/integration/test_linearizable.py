"""Porcupine judges what the clients of five real nodes see, while one node at a time is paused, killed or cut off.

Each case uses one mechanism as a register. Every written value is unique, so a read names the write that it has seen."""
# Labels: gate judge
import contextlib
import functools
import itertools
import json
import os
import random
import subprocess
import sys
import time
import unittest

import judges
import networks
import remora
from mounting import mounts

FIRST = "first"  # porcupine/main.go begins with this value.
NEVER_NS = 1 << 62
FAULTS = 9
FAULT_S = 2
CALL_TIMEOUT_S = 10
OPERATIONS_PER_STEP = 15  # They must succeed before each fault, so that a busy machine has a full history too.

# It replaces the value under a lock. It prints the value that it has found before it writes, and syncs before it unlocks.
SWAP = """
import fcntl, os, sys
file = os.open(sys.argv[1], os.O_RDWR)
fcntl.flock(file, fcntl.LOCK_EX)
print(os.read(file, 64).decode().strip(), flush=True)
os.pwrite(file, sys.argv[2].ljust(64).encode(), 0)
os.fsync(file)
os.close(file)
"""


class History:
    def __init__(self):
        self.certain, self.uncertain = [], []

    @contextlib.contextmanager
    def operation(self):
        """The block notes what it has seen, and what it is about to write. A failed write may take effect at any later time."""
        operation = {"Seen": "", "Written": "", "BeganNs": time.monotonic_ns()}
        try:
            yield operation
        except (OSError, remora.ApiError, subprocess.SubprocessError):
            self.uncertain.append({**operation, "EndedNs": NEVER_NS})
            time.sleep(0.2)  # A node that is down fails each call at once.
        else:
            self.certain.append({**operation, "EndedNs": time.monotonic_ns()})

    def is_linearizable(self):
        """A failed write that nobody has seen can always be placed last. Leaving it out keeps the search short."""
        seen = {one["Seen"] for one in self.certain}
        operations, open_writes = list(self.certain), [one for one in self.uncertain if one["Written"]]
        while effective := [one for one in open_writes if one["Written"] in seen]:
            operations += effective
            open_writes = [one for one in open_writes if one not in effective]
            seen |= {one["Seen"] for one in effective}

        verdict = subprocess.run([judges.program("porcupine")], input=json.dumps(operations), text=True, check=False)
        assert verdict.returncode in (0, 1), "Porcupine has no verdict"
        return verdict.returncode == 0


def read_file(node, operation, _value, local=False):
    with node.api(timeout=CALL_TIMEOUT_S) as api:
        operation["Seen"] = api.read(api.view("v", read_only=True, local=local), "register").decode().strip() or "empty"


def write_file(node, operation, value):
    with node.api(timeout=CALL_TIMEOUT_S) as api:
        view = api.view("v")
        api.write(view, "register", value.encode(), force=True)
        operation["Written"] = value
        api.commit(view)


def swap_file(node, operation, value):
    with node.api(timeout=CALL_TIMEOUT_S) as api:
        view = api.view("v")
        operation["Seen"] = api.read(view, "register").decode()
        api.write(view, "register", value.encode(), force=True)
        operation["Written"] = value
        try:
            api.call("view.commit_if", view=view, unchanged=True)
        except remora.ApiError as problem:
            if problem.symbol != "CONFLICT":
                raise
            operation["Written"] = ""  # It was only a read, and nobody may ever see its value.


def read_tag(node, operation, _value):
    with node.api(timeout=CALL_TIMEOUT_S) as api:
        operation["Seen"] = api.read(api.view("v@moving"), "register").decode()


def move_tag(node, operation, value):
    """The value is in the tree of another tag, which only this operation uses."""
    with node.api(timeout=CALL_TIMEOUT_S) as api:
        view = api.view("v")
        api.write(view, "register", value.encode(), force=True)
        api.commit(view)
        api.call("tag.create", name="v", tag=value)

        # Another client may have replaced the file before the tag was made. That value would not be unique.
        if api.read(api.view(f"v@{value}"), "register").decode() == value:
            operation["Written"] = value
            api.call("tag.create", name=f"v@{value}", tag="moving", force=True)


def mount_point(node):
    return f"{node.directory}/{node.name}-mount"


def swap_under_lock(node, operation, value):
    command = [*node.host.prefix, sys.executable, "-Sc", SWAP, f"{mount_point(node)}/register", value]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.stdout:
        operation.update(Seen=done.stdout.strip() or "empty", Written=value)
    done.check_returncode()


class Linearizable(unittest.TestCase):
    def setUp(self):
        judges.program("porcupine")
        self.network = self.enterContext(networks.Network())
        voters = self.network.voters(3)
        self.nodes = [*voters, *networks.start([self.network.node(self.network.host(name)) for name in ("a", "b")])]
        self.draw = random.Random(judges.SEED)
        self.history, self.numbers = History(), itertools.count()

        voters[0].cli("volume", "create", "v")
        voters[0].cli("put", "v", "-", "/register", input=FIRST.encode())
        voters[0].cli("tag", "v", "moving")
        for node in self.nodes:
            node.cli("cat", "v", "/register")

    def run_client(self, node, actions, stop):
        draw = random.Random(f"{judges.SEED} {node.name}")
        while not stop.wait(0.02):
            with self.history.operation() as operation:
                draw.choice(actions)(node, operation, f"value-{next(self.numbers)}")

    def pause(self, node):
        node.pause()
        time.sleep(FAULT_S)
        node.resume()

    def kill(self, node):
        node.kill()
        node.start().wait_cluster()

    def isolate(self, node):
        with self.network.isolate(node.host):
            time.sleep(FAULT_S)

    def wait_for_progress(self, clients):
        wanted = len(self.history.certain) + OPERATIONS_PER_STEP
        remora.wait_for("the clients make no progress", lambda: clients.problems or len(self.history.certain) >= wanted)

    def record(self, *actions):
        faults = itertools.cycle([self.isolate, self.pause, self.kill])
        with remora.Threads(*(functools.partial(self.run_client, node, actions) for node in self.nodes)) as clients:
            for fault in itertools.islice(faults, judges.effort(FAULTS)):
                self.wait_for_progress(clients)
                fault(self.draw.choice(self.nodes))
            self.wait_for_progress(clients)

    def check(self, *actions):
        self.record(*actions)
        writes = sum(bool(one["Written"]) for one in self.history.certain)
        print(f"{len(self.history.certain)} operations with {writes} writes, and {len(self.history.uncertain)} failures")

        self.assertGreater(writes, 0)
        self.assertTrue(self.history.is_linearizable(), f"REMORA_SEED={judges.SEED}: {json.dumps(vars(self.history))}")

    def test_commits_and_reloads(self):
        self.check(read_file, write_file)

    def test_conditional_commits(self):
        self.check(read_file, swap_file)

    def test_tags(self):
        self.check(read_tag, move_tag)

    @mounts
    def test_locks_in_shared_mounts(self):
        for node in self.nodes:
            os.mkdir(mount_point(node))
            node.cli("mount", "v", mount_point(node), "--shared")
        self.check(read_file, swap_under_lock)

    def test_the_judge_rejects_local_reads(self):
        """This is the control. A local read asks no voter, so it misses what was committed while its node was cut off."""
        writer, reader = self.nodes[0], self.nodes[-1]
        with self.network.isolate(reader.host):
            with self.history.operation() as operation:
                write_file(writer, operation, "second")
            self.assertTrue(self.history.is_linearizable())

            with self.history.operation() as operation:
                read_file(reader, operation, "", local=True)
        self.assertEqual(len(self.history.certain), 2)
        self.assertFalse(self.history.is_linearizable())


if __name__ == "__main__":
    unittest.main()
