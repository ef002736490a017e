"""usage: python3 -m twin [--steps] SEED ..."""
import contextlib
import sys
from collections.abc import Iterator

import remora

from . import seeds
from .machine import Machine
from .play import Play


@contextlib.contextmanager
def start_cluster() -> Iterator[tuple[remora.Node, Machine]]:
    with remora.Cluster(1) as cluster, Machine(cluster) as machine:
        yield cluster[1], machine


if __name__ == "__main__":
    sys.exit(seeds.work(sys.argv[1:], start_cluster, Play))
