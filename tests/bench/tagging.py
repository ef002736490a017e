"""What a shared tag costs after one change."""
import contextlib
import statistics
from collections.abc import Callable
from typing import Any

import remora
from measure import Latency
from one_node import fill, settle

FILES, TAGS, MOVES = 1_000_000, 100, 20
MIB = 1 << 20


def written(node: remora.Node) -> int:
    """The bytes that the node has written so far, with those of compactions."""
    with open(f"/proc/{node.process.pid}/io") as io:
        return next(int(line.split()[1]) for line in io if line.startswith("wchar"))


def measure_edits(bench: Any, nodes: list[remora.Node], name: str, pairs: int, edit: Callable[[int], object]) -> None:
    with contextlib.ExitStack() as stack, bench.work(name, Latency(20), pairs=pairs) as work:
        apis = [stack.enter_context(node.api()) for node in nodes]
        views, sizes = [api.view("v") for api in apis], []

        def count_applied() -> list[int]:
            for api, view in zip(apis, views):
                api.reload(view)
            return [written(node) for node in nodes]

        for i in work.pairs():
            apis[0].write(views[0], f"d0/f{i + 1}", f"{name} {i}".encode())
            with work.yardstick("a commit of one small file", *nodes):
                apis[0].commit(views[0])
            before = count_applied()
            with work.ours(*nodes):
                edit(i)
            sizes.append(max(now - then for now, then in zip(count_applied(), before)))
    bench.add({"work": "  written by each voter", "measured": f"{statistics.median(sizes) / 1024:.1f} KiB, at most {max(sizes) / 1024:.1f}",
               "goal": "≤ 1 MiB", "met": max(sizes) <= MIB})


def measure_tags(bench: Any, nodes: list[remora.Node]) -> None:
    """Leaves the volume v with the tags t0 to t99."""
    files = bench.scaled(FILES)
    fill(nodes[0], "v", files)
    with nodes[0].api(timeout=1800) as api:
        api.call("volume.set", name="v", shared_tags=True)
        with bench.work(f"the first tag of {files:,} files", count=files, pairs=1) as work, work.ours(*nodes):
            api.call("tag.create", name="v", tag="t0")
        for node in nodes:
            settle(node)
        measure_edits(bench, nodes, "a further tag after one change", TAGS - 1,
                      lambda i: api.call("tag.create", name="v", tag=f"t{i + 1}"))
        measure_edits(bench, nodes, "moving a tag to another tag", MOVES,
                      lambda i: api.call("tag.create", name=f"v@t{i}", tag="moved", force=True))
        measure_edits(bench, nodes, "moving a tag to the latest commit", MOVES,
                      lambda _: api.call("tag.create", name="v", tag="moved", force=True))
        api.call("tag.delete", name="v", tag="moved")


def further_tag(bench: Any) -> None:
    """100 shared tags of 1,000,000 files on three voters, each after one change; and moves of a tag; beside a small commit"""
    with remora.Cluster(3) as cluster:
        measure_tags(bench, cluster.nodes)


ROWS = {"further-tag": further_tag}
