"""Checkpoint rotation, for test_retention.py and the benchmark: write a checkpoint, keep the last three."""
import os
import shutil

KEEP = 3
SHARDS = 3
MIB = 1 << 20
FILLER = os.urandom(MIB - 16)


def write_shards(directory, size):
    """Each MiB begins with random bytes of its own, so that checkpoints share no chunks. Returns the shards."""
    os.mkdir(directory)
    shards = [b"".join(os.urandom(16) + FILLER for _ in range(size // SHARDS // MIB)) for _ in range(SHARDS)]
    for rank, data in enumerate(shards):
        with open(os.path.join(directory, f"shard{rank}"), "wb") as file:
            file.write(data)
    return shards


class ByPut:
    """Each checkpoint is a `put` of a directory, and an `rm` of the oldest one."""

    def __init__(self, node, directory):
        self.node = node
        self.source = os.path.join(directory, "checkpoint")

    def prepare(self, size):
        shutil.rmtree(self.source, ignore_errors=True)
        return write_shards(self.source, size)

    def save(self, step):
        self.node.cli("put", "v", self.source, f"/step{step}")
        if step >= KEEP:
            self.node.cli("rm", "-r", "v", f"/step{step - KEEP}")


class ByMount(ByPut):
    """Each checkpoint is written under a temporary name, renamed and committed. The mount is never reloaded."""

    def __init__(self, node, directory):
        super().__init__(node, directory)
        self.mount = os.path.join(directory, "writer")
        os.mkdir(self.mount)
        node.cli("mount", "v", self.mount)

    def save(self, step):
        shutil.copytree(self.source, f"{self.mount}/step{step}.tmp", copy_function=shutil.copyfile)
        os.rename(f"{self.mount}/step{step}.tmp", f"{self.mount}/step{step}")
        if step >= KEEP:
            shutil.rmtree(f"{self.mount}/step{step - KEEP}")
        self.node.cli("commit", self.mount)
