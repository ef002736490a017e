#!/usr/bin/python3
"""What the voter sends while four nodes, each with a cache of a third of the data set, read five shuffled epochs.

    python3 tests/bench/group_epochs.py [--mib 1024] [--through api|mount|descriptor] [--everyone] [--no-group] [SHAPE...]

Each sample is read by one node in each epoch, or with --everyone by all of them. The results are multiples of the data set's size."""
import argparse
import os
import sys
import time
import zlib

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "integration"))
os.environ.setdefault("REMORA", os.path.join(HERE, "..", "..", "build", "release", "node", "remora"))
import remora
from cache_group import MIB, Group

SHAPES = {"small": 100_000, "medium": 16 * MIB, "single": None}  # the size of a file; the single file is read in random MiB
Samples = list[list[tuple[str, int]]]


def check(group: Group, fd: int, sample: list[tuple[str, int]]) -> None:
    try:
        for key in sample:
            assert zlib.crc32(os.pread(fd, MIB, key[1])) == group.sums[key], key
    finally:
        os.close(fd)


def measure(shape: str, options: argparse.Namespace) -> None:
    def read_mounted(node: remora.Node, samples: Samples) -> None:
        for sample in samples:
            fd = os.open(f"{node.data}.mount/data/{sample[0][0]}", os.O_RDONLY)
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)  # A real data set does not fit into the page cache either.
            check(group, fd, sample)

    def read_descriptors(node: remora.Node, samples: Samples) -> None:
        with node.api() as api:
            view = api.view("v", read_only=True)
            for sample in samples:
                api.call("fs.open", view=view, path="data/" + sample[0][0])
                check(group, api.fds.pop(), sample)

    size = SHAPES[shape] or options.mib * MIB
    cluster = remora.Cluster(1)
    try:
        group = Group(cluster, {str(i): size for i in range(options.mib * MIB // size)})
        group.add("a", "b", "c", "d", group=None if options.no_group else "train")
        for node in group.members if options.through == "mount" else []:
            os.mkdir(node.data + ".mount")
            node.cli("mount", "v", node.data + ".mount", "--read-only")
        read = {"api": None, "mount": read_mounted, "descriptor": read_descriptors}[options.through]
        began = time.monotonic()
        sent = [group.epoch(by_file=shape != "single", sharded=not options.everyone, read=read) for _ in range(5)]
        fallbacks = sum(group.metric(node, "group_fallbacks_total") for node in group.members)
        print(f"{shape:7} {sum(sent):5.2f} = {' + '.join(f'{part:.2f}' for part in sent)}  ({time.monotonic() - began:.1f} s, "
              f"{fallbacks:.0f} fallbacks, {group.timeouts():.0f} timeouts)", flush=True)
    finally:
        cluster.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("shapes", nargs="*", metavar="SHAPE", help=", ".join(SHAPES))
    parser.add_argument("--mib", type=int, default=1024)
    parser.add_argument("--through", choices=["api", "mount", "descriptor"], default="api")
    parser.add_argument("--everyone", action="store_true")
    parser.add_argument("--no-group", action="store_true")
    options = parser.parse_args()
    for shape in options.shapes or SHAPES:
        measure(shape, options)


if __name__ == "__main__":
    main()
