"""A launch on a pool. The bucket's rate is low, so that it limits the nodes, and not the CPU. It needs MinIO."""
import statistics
from typing import Any

MIB = 1 << 20
SIZE_MIB, RATE = 128, 4 * MIB
TIME_FACTOR, COPIES_MAX = 1.3, 1.1


def pool_launch(bench: Any) -> None:
    """`pin --pool` brings 128 MiB to 8 nodes behind a link of 4 MiB/s; one joins late, one is killed, one is too small"""
    from pool_launch import NODES, launch  # needs botocore
    size = bench.scaled(SIZE_MIB) * MIB

    runs = []
    for _ in range(bench.options.pairs):
        with launch(size, RATE) as run:
            runs.append((run.seconds, run.copies))

    seconds, copies = statistics.median(seconds for seconds, _ in runs), max(copies for _, copies in runs)
    factor = seconds / (size / RATE)
    bench.add(
        {
            "work": f"a pin for a pool of {NODES} nodes",
            "measured": f"{seconds:.1f} s, {factor:.2f}× one transfer, {copies:.2f} copies",
            "goal": f"≤ {TIME_FACTOR}×, ≤ {COPIES_MAX} copies",
            "met": factor <= TIME_FACTOR and copies <= COPIES_MAX,
        }
    )


ROWS = {"pool-launch": pool_launch}
