"""Random programs run on a mount and on the local file system, while commits and reloads go on. A model says what the commits of another
node may change. Everything else must be equal: bytes, names, errno and stat. mount_differential/__init__.py lists the parts.

    REMORA_SEED=S                     the first seed; a failure prints the seed that repeats its steps
    REMORA_DIFFERENTIAL_SECONDS=3600  runs programs for that long, with fresh seeds unless REMORA_SEED is set
"""
# Labels: differential slow-disk hours
import contextlib
import itertools
import os
import resource
import sys
import time
import unittest
from collections.abc import Iterable

from mount_differential.calls import Process
from mount_differential.model import Model
from mount_differential.oracle import Oracle, Pair
from mount_differential.program import Draw, Program
from mount_differential.remote import Remote
from mount_differential.scenarios import Scenarios
from mount_differential.stage import Stage
from mounting import FUSE
from remora import Cluster, Node, Threads, scale

STEPS = 1000  # Per program. It is the same in every mode, so that a seed means the same everywhere.


def seeds() -> Iterable[int]:
    seconds = float(os.environ.get("REMORA_DIFFERENTIAL_SECONDS", 0))
    first = int(os.environ.get("REMORA_SEED", int(time.time()) * 1000 if seconds else 1000))
    if not seconds:
        return range(first, first + scale(2, 100))
    deadline = time.monotonic() + seconds
    return itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count(first))


def run_program(node: Node, other_node: Node, seed: int) -> None:
    with contextlib.ExitStack() as stack:
        stage = Stage(stack, node, other_node, f"v{seed}")
        model = stack.enter_context(contextlib.closing(Model(stage.bare)))

        def pair(name: str, *roots: str) -> Pair:
            actual, expected = (stack.enter_context(contextlib.closing(Process(root, stage.locks))) for root in roots)
            return Pair(name, actual, expected, model)

        oracle, draw = Oracle(model), Draw(seed)
        program = Program(stage, oracle, [pair(name, stage.mount.path, stage.local) for name in ("first", "second")], draw)
        stack.callback(program.close_mount_roots)
        remote = Remote(program, pair("other node", stage.other.path, stage.copy))
        steps = program.steps() | remote.steps() | Scenarios(program, remote).steps()
        try:
            with Threads(remote.background) as background:
                for _ in range(STEPS):
                    if not background.problems:
                        draw.weighted(steps)()
            program.compare_everything()
            remote.checkpoint()
        except Exception as problem:  # Of any kind: the seed and the steps are needed to understand it.
            lines = ["open descriptors:", *map(str, program.descriptors), "last steps:", *oracle.steps, f"REMORA_SEED={seed}: {problem}"]
            raise AssertionError("\n".join(lines)) from problem


class Differential(unittest.TestCase):
    def test_programs_cannot_tell_a_mount_from_the_local_file_system(self):
        """The mount is on a voter for even seeds, and on a cache for odd seeds."""
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)  # The model holds every inode.
        with Cluster(1, arguments=("--background-commit", "1")) as cluster:
            cluster.add("cache", "--background-commit", "1").start().wait_cluster()
            passed = []
            for seed in seeds():
                run_program(cluster.nodes[seed % 2], cluster.nodes[1 - seed % 2], seed)
                passed.append(seed)
            print(f"  {len(passed)} programs of {STEPS} steps passed, with the seeds {passed[0]} to {passed[-1]}")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
