"""Random long-lived programs run in shared mounts on three nodes, and in one local directory. They keep descriptors, working
directories and locks, while others rename and remove files and nodes restart. Each call must give the local result, or an error
that docs/reference/shared-mounts.md lists for its situation.

A step is a few calls of one program. It ends with a barrier, which syncs the descriptors that they have written.
REMORA_SEED=S is the first seed, and REMORA_SEEDS=N their number. A failure prints its seed and its calls.
"""
# Labels: differential hours
import collections
import contextlib
import fcntl
import os
import random
import signal
import sys
import unittest

from mounting import FUSE, mounted
from remora import Cluster, scale
from remote_program import CWD, TOP, Program
from restarts import Service
from shared_mounts import RENAME_EXCHANGE, RENAME_NOREPLACE
from tree_survey import survey

STEPS = 500  # per seed; one of them includes a restart
HOSTS = 0, 1, 2, 2  # the node of each program
NAMES = "abc"  # They are few, so that calls collide.
FILES, DIRECTORY = ("f0", "f1", "f2"), "dir"  # slots
SIZES = 0, 1, 100, 300, 4096, 5000, 70000
FLAG_CHANCES = {os.O_CREAT: 0.6, os.O_EXCL: 0.1, os.O_TRUNC: 0.25, os.O_APPEND: 0.25, os.O_SYNC: 0.05, os.O_DSYNC: 0.05,
                os.O_NONBLOCK: 0.05, os.O_NOFOLLOW: 0.05, os.O_NOATIME: 0.05, os.O_PATH: 0.02}
WRITES = "write", "truncate", "allocate"


class Twins:
    """One program in a mount, and the same in the local directory."""

    def __init__(self, name, top, local):
        self.name = name
        self.mounted, self.local = Program(top), Program(local)
        self.slots = []  # that are open
        self.unsynced = []

    def inode(self, slot):
        return self.local.call("identify", slot)

    def close(self):
        self.mounted.close()
        self.local.close()


class Comparison:
    """Makes each call in both worlds, and compares the results."""

    def __init__(self, programs, local, counts):
        self.programs, self.local, self.counts = programs, local, counts
        self.log = []

    def paths(self, directory=""):
        """Yields each path in the local directory, with its entry."""
        for entry in sorted(os.scandir(f"{self.local}/{directory}"), key=lambda entry: entry.name):
            yield directory + entry.name, entry
            if entry.is_dir():
                yield from self.paths(f"{directory}{entry.name}/")

    def is_listed_error(self, program, call, result):
        """The only such error is ESTALE for an object that has been removed."""
        places = [argument[0] for argument in call[1:] if isinstance(argument, tuple)]
        return result == "ESTALE" and any(program.inode(slot) is None for slot in places or call[1:2])

    def call(self, program, *call):
        """Returns whether the call has succeeded."""
        result = program.mounted.call(*call)
        self.log.append(f"{program.name}: {call} = {result}")
        is_listed = self.is_listed_error(program, call, result)
        expected = program.local.call(*call) if not is_listed or call[0] == "close" else None
        assert is_listed or result == expected, f"the local result is {expected}"
        has_failed = isinstance(result, str)
        self.counts[f"listed {result}" if is_listed else "equal errors" if has_failed else call[0]] += 1
        return not has_failed


class Workload:
    def __init__(self, comparison, seed):
        self.comparison, self.call = comparison, comparison.call
        self.random = random.Random(seed)

    def place(self, program, is_directory=None):
        """Half of the places are relative. The others exist, or are in a directory that does."""
        choice = self.random.choice
        slot = choice([TOP, TOP, CWD, DIRECTORY if DIRECTORY in program.slots else CWD])
        if slot != TOP:
            return slot, "/".join(self.random.choices(NAMES, k=choice([1, 1, 1, 2])))
        kinds = {path: entry.is_dir() for path, entry in self.comparison.paths()}
        existing = [path for path in kinds if is_directory in (None, kinds[path])]
        if existing and self.random.random() < 0.6:
            return TOP, choice(existing)
        return TOP, choice(["", *(f"{path}/" for path in kinds if kinds[path] and path.count("/") < 2)]) + choice(NAMES)

    def close(self, program, slot):
        if slot in program.slots:
            self.call(program, "close", slot)
            program.slots.remove(slot)
            program.unsynced = [other for other in program.unsynced if other != slot]

    def open(self, program):
        slot = self.random.choice([*FILES, DIRECTORY])
        self.close(program, slot)
        flags = self.random.choice([os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR])
        for flag, chance in FLAG_CHANCES.items():
            flags |= flag if self.random.random() < chance else 0
        if self.call(program, "open", slot, self.place(program, slot == DIRECTORY), os.O_DIRECTORY if slot == DIRECTORY else flags):
            program.slots.append(slot)
            program.unsynced += [slot] if flags & (os.O_CREAT | os.O_TRUNC) else []

    def change_name(self, program):
        name = self.random.choice(["rename"] * 4 + ["mkdir"] * 3 + ["link", "rmdir", "unlink", "unlink", "chdir", "chdir"])
        arguments = [self.place(program, None if name in ("rename", "mkdir") else "dir" in name)]
        if name in ("rename", "link"):
            arguments.append(self.place(program))
        if name == "rename":
            arguments.append(self.random.choice([0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE]))
        self.call(program, name, *arguments)

    def load(self, program):
        self.call(program, "load", (CWD, ".") if self.random.random() < 0.2 else self.place(program))

    def write(self, program, slot):
        size, offset = self.random.choice(SIZES), self.random.choice([None] * 4 + [*SIZES, 1 << 20])
        name = self.random.choices(WRITES, [8, 2, 1])[0]
        if self.call(program, name, slot, size, *((self.random.getrandbits(16), offset) if name == "write" else ())):
            program.unsynced.append(slot)

    def read(self, program, slot):
        if program.inode(slot) is not None:  # Close-to-open consistency says nothing about a file that cannot be opened again.
            self.call(program, "read", slot)

    def chmod(self, program, slot):
        if self.call(program, "chmod", slot, self.random.choice([0o700, 0o750, 0o755])):
            program.unsynced.append(slot)

    def lock(self, program, slot):
        inode, choice = program.inode(slot), self.random.choice
        if not any(entry.inode() == inode and entry.is_file() for _, entry in self.comparison.paths()):  # Linux keeps the locks of directories.
            return
        if self.random.random() < 0.4:
            self.call(program, "flock", slot, fcntl.LOCK_UN)
            call = "flock", slot, choice([fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN])
        else:
            call = ("lock", slot, choice([fcntl.F_SETLK, fcntl.F_OFD_SETLK]), choice([fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK]),
                    choice([0, 0, 10, 20]), choice([0, 0, 10, 20]))
        self.call(program, *call)

    def act(self, program):
        if program.slots and self.random.random() < 0.5:
            action = self.random.choices([self.write, self.read, self.lock, self.chmod, self.close], [10, 4, 7, 1, 1])[0]
            action(program, self.random.choice(program.slots))
        else:
            self.random.choices([self.open, self.change_name, self.load], [3, 5, 2])[0](program)

    def step(self, restart):
        """Another program may also change a name while writes are still unsynced."""
        program, other = self.random.sample(self.comparison.programs, 2)
        if program.slots and (restart or self.random.random() < 0.1):
            self.write(program, self.random.choice(program.slots))
            self.change_name(other)
        else:
            for _ in range(self.random.choice([1, 1, 1, 3])):
                self.act(program)
        if restart:
            host = HOSTS[self.comparison.programs.index(self.random.choice([program, program, other]))]
            stop = self.random.choice([signal.SIGTERM, signal.SIGKILL])
            self.comparison.log.append(f"node {host} restarts after {stop.name}")
            restart(host, stop)
        while program.unsynced:
            self.call(program, "sync", program.unsynced.pop())

    def run(self, restart):
        restart_step = self.random.randrange(STEPS // 4, STEPS)
        for step in range(STEPS):
            self.step(restart if step == restart_step else None)
        for program in self.comparison.programs:
            for slot in list(program.slots):
                self.close(program, slot)


class Programs(unittest.TestCase):
    maxDiff = None

    def setUp(self):
        self.cluster = self.enterContext(contextlib.closing(Cluster(1)))
        self.services = [Service(node) for node in (self.cluster[1], self.cluster.add("n2"), self.cluster.add("n3"))]
        self.cluster[1].cli("volume", "create", "v")
        self.mounts = [self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}")) for node in self.cluster.nodes]

    def run_seed(self, seed, counts):
        local, *tops = (f"{parent}/{seed}" for parent in (self.cluster.directory, *self.mounts))
        os.mkdir(local)
        os.mkdir(tops[0])
        with contextlib.ExitStack() as stack:
            programs = [stack.enter_context(contextlib.closing(Twins(f"p{i} on node {host}", tops[host], local))) for i, host in enumerate(HOSTS)]
            comparison = Comparison(programs, local, counts)
            try:
                Workload(comparison, seed).run(lambda host, stop: self.services[host].restart(stop))
                for top in tops:
                    self.assertEqual(survey(top), survey(local))
            except AssertionError as error:
                raise AssertionError("\n".join([*(node.tail(1000) for node in self.cluster.nodes), *comparison.log, f"REMORA_SEED={seed}: {error}"])) from None

    def test_each_call_gives_the_local_result_or_a_listed_error(self):
        first, seeds = int(os.environ.get("REMORA_SEED", "1000")), int(os.environ.get("REMORA_SEEDS", scale(2, 200)))
        counts = collections.Counter()
        for seed in range(first, first + seeds):
            with self.subTest(seed=seed):
                self.run_seed(seed, counts)
        print(f"{seeds * STEPS} steps:", dict(counts.most_common()))
        self.assertLess(counts["listed ESTALE"], counts.total() / 5)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
