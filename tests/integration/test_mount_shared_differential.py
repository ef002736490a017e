"""Random calls run on three shared mounts, each on a random one, and on one local directory. All results must be equal.

REMORA_SEED=S is the first seed. A failure prints the seed that repeats its calls.
"""
# Labels: differential slow-disk
import errno
import os
import random
import sys
import unittest

from mounting import FUSE
from remora import scale
from shared_mounts import RENAME_EXCHANGE, RENAME_NOREPLACE, SharedMounts, at_once, rename2, write
from tree_survey import describe, survey

STEPS = 200  # per seed, in every mode
NAMES = "a", "b", "c"  # They are few, so that calls collide.
SIZES = 0, 5, 300, 5000, 70000, 1100000
# ESTALE: another node has removed the file between two calls on its descriptor.
RACE_ERRORS = {"ENOENT", "EEXIST", "EISDIR", "ENOTDIR", "ENOTEMPTY", "EINVAL", "EPERM", "ELOOP", "ESTALE"}


def overwrite(path, data, offset):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(data)


def replace(path, data, temporary):
    """Renames the file while it is open, and writes to it afterwards."""
    with open(temporary, "wb", buffering=0) as file:
        file.write(data)
        os.rename(temporary, path)
        file.write(b"after")


def draw(rng):
    """The description of a call, and a function that makes it under a root."""
    p, q = ("/".join(rng.choices(NAMES, k=rng.choice((1, 1, 2, 2, 3)))) for _ in range(2))
    data = rng.randbytes(rng.choices(SIZES, (2, 6, 4, 3, 2, 0.3))[0])
    offset, mode = rng.randrange(6000), rng.choice((0o755, 0o700, 0o750))
    calls = {"write": (6, lambda top: write(f"{top}/{p}", data)),
             "create": (2, lambda top: write(f"{top}/{p}", data, "xb")),
             "append": (3, lambda top: write(f"{top}/{p}", data, "ab")),
             "overwrite": (3, lambda top: overwrite(f"{top}/{p}", data, offset)),
             "replace": (2, lambda top: replace(f"{top}/{p}", data, f"{top}/temporary")),
             "truncate": (2, lambda top: os.truncate(f"{top}/{p}", offset)),
             "mkdir": (6, lambda top: os.mkdir(f"{top}/{p}")),
             "rmdir": (2, lambda top: os.rmdir(f"{top}/{p}")),
             "unlink": (5, lambda top: os.unlink(f"{top}/{p}")),
             "rename": (6, lambda top: os.rename(f"{top}/{p}", f"{top}/{q}")),
             "noreplace": (2, lambda top: rename2(f"{top}/{p}", f"{top}/{q}", RENAME_NOREPLACE)),
             "exchange": (2, lambda top: rename2(f"{top}/{p}", f"{top}/{q}", RENAME_EXCHANGE)),
             "link": (3, lambda top: os.link(f"{top}/{p}", f"{top}/{q}", follow_symlinks=False)),
             "symlink": (1, lambda top: os.symlink(q, f"{top}/{p}")),
             "chmod": (2, lambda top: os.chmod(f"{top}/{p}", mode)),
             "setxattr": (1, lambda top: os.setxattr(f"{top}/{p}", "user.x", data[:5])),
             "describe": (8, lambda top: describe(f"{top}/{p}"))}
    name = rng.choices(list(calls), [weight for weight, _ in calls.values()])[0]
    return f"{name} {p} {q} {len(data)}", calls[name][1]


def outcome(call, top):
    try:
        return call(top)
    except OSError as error:
        return error


class Differential(SharedMounts):
    VOTERS = 1

    def run_seed(self, seed):
        rng, steps = random.Random(seed), []
        local, tops = f"{self.cluster.directory}/local{seed}", [f"{top}/{seed}" for top in self.tops]
        os.mkdir(local)
        os.mkdir(tops[0])
        for step in range(STEPS):
            (name, call), node = draw(rng), rng.randrange(len(tops))
            steps.append(f"n{node + 1}: {name}")
            message = "\n".join(["", *steps[-40:], f"REMORA_SEED={seed}"])
            self.assertEqual(repr(outcome(call, tops[node])), repr(outcome(call, local)), message)
            if step % 25 == 24:
                self.assertEqual(survey(rng.choice(tops)), survey(local), message)

    def test_programs_cannot_tell_three_mounts_from_one_directory(self):
        self.maxDiff = None
        first = int(os.environ.get("REMORA_SEED", 1))
        for seed in range(first, first + int(os.environ.get("REMORA_SEEDS", scale(1, 60)))):
            self.run_seed(seed)

    def test_the_mounts_agree_after_concurrent_calls(self):
        """No order is known, so only the kinds of errors and the final states are compared."""
        def run(thread):
            rng, errors = random.Random(thread), set()
            for _ in range(scale(30, 1500)):
                name, call = draw(rng)
                if isinstance(result := outcome(call, self.tops[thread % 3]), OSError):
                    errors.add((name.split()[0], errno.errorcode[result.errno]))
            return errors

        errors = set().union(*at_once(run, range(9)))
        errors.discard(("describe", "ENODATA"))  # The file was replaced between listxattr and getxattr, as can happen locally.
        if "the uncommitted writes cannot be merged" in self.logs():  # A truncation has raced with a write and a rename (shared-mounts.md).
            errors -= {(name, "EIO") for name in ("write", "create", "append", "overwrite", "replace", "truncate")}
        self.assertEqual({error for error in errors if error[1] not in RACE_ERRORS}, set(), self.logs()[-4000:])
        for node, top in zip(self.cluster.nodes, self.tops):
            node.cli("commit", top)
        self.assertEqual([survey(top) for top in self.tops[1:]], [survey(self.a)] * 2)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
