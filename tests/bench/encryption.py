"""What --encrypt-key costs a node, beside what fscrypt costs ext4 for the same files. All four directories are in one ext4 image."""
import contextlib
import os
import statistics
import subprocess
from pathlib import Path

import remora
from disks import MIB, Image
from measure import GIB
from three_nodes import on_disk

SMALL_FILES, SMALL_SIZE = 10000, 8192


class Overhead:
    """Encryption slows the node by at most five percentage points more than it slows ext4 (medians over the rounds)."""

    def __str__(self):
        return "≤ ext4 + 5 %"

    def judge(self, work):
        def cost(encrypted, plain):
            return statistics.median(a / b for a, b in zip(encrypted, plain)) - 1

        ours, theirs = cost(work.times, work.yardsticks["plain node"]), cost(work.yardsticks["fscrypt"], work.yardsticks["ext4"])
        return f"{ours:+.0%}, ext4 {theirs:+.0%}", ours <= theirs + 0.05


def drop_cached_pages(directory):
    subprocess.run(["sync", "--file-system", directory], check=True)
    for path in Path(directory).rglob("*"):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def run_node(data, key, source, target, timers):
    with remora.scratch() as directory:
        node = remora.Node(directory, "n1", remora.free_ports(1)[0], ["--scrub", "0", *(["--encrypt-key", key] if key else [])])
        node.data = data
        node.start().wait_cluster()
        node.cli("volume", "create", "v")
        writing, reading = timers(node)
        with writing:
            node.cli("put", "v", source, "/tree")
        drop_cached_pages(data)
        with reading:
            node.cli("get", "v", "/tree", target)


def run_ext4(data, key, source, target, timers):
    if key:
        remora.run("store", "unlock", "--create", data, key, check=True)
        data += "/encrypted"
    os.makedirs(data, exist_ok=True)
    writing, reading = timers(None)
    with writing:
        subprocess.run(["cp", "-r", source, f"{data}/tree"], check=True)
        subprocess.run(["sync", "--file-system", data], check=True)
    drop_cached_pages(data)
    with reading:
        subprocess.run(["cp", "-r", f"{data}/tree", target], check=True)


def compare(bench, disk, name, count, size):
    with remora.scratch() as memory, bench.work(f"encrypted: cold get of {name}", Overhead(), size=count * size) as reads, \
            bench.work(f"encrypted: put of {name}", Overhead(), size=count * size) as writes:
        key, source, target, data = f"{memory}/key", f"{memory}/source", f"{memory}/target", f"{disk.path}/data"
        remora.run("keygen", "--encryption", key, check=True)
        os.mkdir(source)
        for i in range(count):
            Path(source, str(i)).write_bytes(os.urandom(size))

        def yardstick(label):
            return lambda _: (writes.yardstick(label), reads.yardstick(label))

        sides = [(run_node, key, lambda node: (writes.ours(node), reads.ours(node))), (run_node, None, yardstick("plain node")),
                 (run_ext4, key, yardstick("fscrypt")), (run_ext4, None, yardstick("ext4"))]
        for _ in writes.pairs():
            sides.reverse()
            for run, used_key, timers in sides:
                run(data, used_key, source, target, timers)
                subprocess.run(["rm", "-rf", data, target], check=True)
                subprocess.run(["sync", "--file-system", disk.path], check=True)


def encryption(bench):
    """put and cold get with and without --encrypt-key, beside cp with and without fscrypt, in an ext4 image on the disk; needs root"""
    with contextlib.ExitStack() as stack:
        with on_disk(bench):
            disk = stack.enter_context(Image(stack.enter_context(remora.scratch()), "disk", 2 * bench.scaled(GIB) // MIB + 512))
        subprocess.run(["losetup", "--direct-io=on", disk.device()], check=True)  # Otherwise cold reads would come from memory.
        compare(bench, disk, "a large file", 1, bench.scaled(GIB))
        compare(bench, disk, "small files", bench.scaled(SMALL_FILES), SMALL_SIZE)


ROWS = {"encryption": encryption}
