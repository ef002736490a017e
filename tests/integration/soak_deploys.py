"""The mounts of a soak: a trainer saves checkpoints and moves a tag to each, and a server follows that tag."""
import errno
import os
import pathlib
import random
import time

from soak import MIB, PATIENCE_S, UNAVAILABLE

TAG = "production"
DEPLOY_EVERY_S = 5
SHARDS = 3
# Checkpoints go through the bucket. Old versions end soon, so that their data must be freed during the soak.
SETTINGS = ["--bucket-direct-size", "100K", "--bucket-gc-interval", "60", "--bucket-gc-grace", "120", "--bucket-url-lifetime", "60",
            "--deploy-grace", "10"]


def shard(step, number):
    return random.Random(f"{step} {number}").randbytes(MIB // 2)


class Trainer:
    def __init__(self, node, volume, top):
        self.node, self.volume, self.top = node, volume, pathlib.Path(top)
        self.saved = self.deployed = 0

    def __call__(self, stop):
        while not stop.wait(DEPLOY_EVERY_S):
            self.saved += 1
            for number in range(SHARDS):
                self.save(f"shard-{number}", shard(self.saved, number))
            self.save("step", b"%d" % self.saved)

            self.insist("commit", str(self.top))
            self.insist("tag", self.volume, TAG, "--force")
            self.deployed = self.saved

    def save(self, name, data):
        temporary = self.top / f"{name}.tmp"
        temporary.write_bytes(data)
        temporary.rename(self.top / name)

    def insist(self, *command):
        """A command may fail only because most voters are away."""
        deadline = time.monotonic() + PATIENCE_S
        while (result := self.node.cli(*command, check=None)).returncode != 0:
            assert result.returncode == UNAVAILABLE and time.monotonic() < deadline, f"{command}: {result}"


class Server:
    """It loads as the guide for deploying says. Each load must find one whole checkpoint, and never an older one than before."""

    def __init__(self, top, trainer):
        self.top, self.trainer = top, trainer
        self.loaded = set()

    def __call__(self, stop):
        while not stop.wait(1):
            try:
                self.load()
            except OSError as error:
                if error.errno != errno.EIO:  # A read fails in this way while its sources are away.
                    raise

    def load(self):
        """Returns the step of the checkpoint, or 0 before the first deploy."""
        version = pathlib.Path(os.path.realpath(f"{self.top}/@current"))
        kept = os.open(version, os.O_RDONLY)
        try:
            if not self.loaded and not os.listdir(version):
                return 0

            step = int((version / "step").read_bytes())
            assert max(self.loaded, default=0) <= step <= self.trainer.saved, f"step {step} after {sorted(self.loaded)[-3:]}"
            for number in range(SHARDS):
                assert (version / f"shard-{number}").read_bytes() == shard(step, number), f"shard {number} is not of step {step}"
        finally:
            os.close(kept)

        self.loaded.add(step)
        return step
