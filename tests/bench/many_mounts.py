#!/usr/bin/env python3
"""What many mounts cost a node's event loop: the CPU time of its longest step, and of all steps, for each operation.
The mounts are in turn writable with uncommitted changes, read-only, and following. It needs root and cc.

    REMORA=build/release/node/remora tests/bench/many_mounts.py [--volumes] [--files 10000] 30 300

It exits with 1 if a step takes more than 100 ms."""
import argparse
import os
import pathlib
import struct
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "integration"))
import metrics
import remora

STEP_MS_MAX = 100
KINDS = "--commit=manual", "--read-only", "--follow"
CHANGES = 20  # in each writable mount
IDLE_S = 5
STEPS = struct.Struct("qq")  # of loop_steps.c

Operation = tuple[str, Callable[[], object]]


class Steps:
    """Measures the event loop of the nodes that start with `environment`."""

    def __init__(self, directory: str) -> None:
        library = f"{directory}/loop_steps.so"
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("loop_steps.c")], check=True)

        self.path = pathlib.Path(directory, "loop_steps")
        self.path.write_bytes(bytes(STEPS.size))
        self.environment = {"LD_PRELOAD": library, "LOOP_STEPS_FILE": str(self.path)}

    def measure_ms(self, operation: Callable[[], object]) -> tuple[float, float]:
        """Returns the longest step, and the sum of all."""
        # The node has mapped the file, so it must not be truncated.
        with self.path.open("r+b", buffering=0) as file:
            file.write(bytes(STEPS.size))

        operation()
        time.sleep(0.1)  # The step that has replied may not have ended yet.
        longest_ns, total_ns = STEPS.unpack(self.path.read_bytes())
        return longest_ns / 1e6, total_ns / 1e6


def commit_files(node: remora.Node, volume: str, directory: str, n: int) -> None:
    with node.api() as api:
        view = api.view(volume)
        for first in range(0, n, 1000):
            entries = [{"path": f"{directory}/{i // 100}/{i}", "kind": "file", "data": b"%d" % i} for i in range(first, min(n, first + 1000))]
            api.call("fs.put", view=view, entries=entries, parents=True)
        api.commit(view)


def list_operations(node: remora.Node, metrics_port: int, volumes: list[str], files: int) -> Iterator[Operation]:
    """volumes: that of each mount."""
    tops = [f"{node.directory}/mounts/{i}" for i in range(len(volumes))]
    kinds = [KINDS[i % len(KINDS)] for i in range(len(volumes))]

    def mount() -> None:
        for volume, top, kind in zip(volumes, tops, kinds):
            node.cli("mount", volume, top, kind)
            os.listdir(top)

    def write(writers: str) -> None:
        for top, kind in zip(tops, kinds):
            for i in range(CHANGES if kind == writers else 0):
                pathlib.Path(top, f"{os.path.basename(top)}-{i}").write_bytes(b"x" * 5000)

    def commit(directory: str, n: int) -> None:
        commit_files(node, "v0", directory, n)
        for volume, top, kind in zip(volumes, tops, kinds):
            if volume == "v0" and kind == "--follow":
                remora.wait_for(f"{top} follows", lambda path=f"{top}/{directory}": os.path.exists(path))

    def commit_in_background() -> None:
        write("--follow")
        with node.api() as api:
            api.call("node.commit_now")
        commit("last", 1)

    def commit_manually() -> None:
        for top, kind in zip(tops, kinds):
            if kind == "--commit=manual":
                node.cli("commit", top)

    def restart() -> None:
        node.stop()
        node.start()
        for top in tops:
            os.statvfs(top)

    yield "mounting", mount
    yield "writing", lambda: write("--commit=manual")
    yield f"idle for {IDLE_S} s", lambda: time.sleep(IDLE_S)
    for command in "status", "status --json", "mounts", "doctor", "volume gc", "volume info v0 --space":
        yield f"`{command}`", lambda words=command.split(): node.cli(*words)
    yield "/metrics", lambda: metrics.get(metrics_port)
    yield "a commit of one file", lambda: commit("small", 1)
    yield f"a commit of {files:,} files", lambda: commit("large", files)
    yield "a commit of each following mount", commit_in_background
    yield "a restart", restart
    yield "a commit of each manual mount", commit_manually
    yield "`down`", lambda: node.cli("down")


def measure_node(mounts: int, has_many_volumes: bool, files: int) -> dict[str, tuple[float, float]]:
    with remora.scratch() as directory:
        steps = Steps(directory)
        port, metrics_port = remora.free_ports(2)
        node = remora.Node(directory, "n", port, ["--keep-mounts", "--metrics", f"127.0.0.1:{metrics_port}"], steps.environment)
        node.start().wait_cluster()

        # Each volume has one mount of each kind.
        volumes = [f"v{i // len(KINDS) if has_many_volumes else 0}" for i in range(mounts)]
        for volume in set(volumes):
            node.cli("volume", "create", volume)
            commit_files(node, volume, "first", files if volume == "v0" else 100)

        return {name: steps.measure_ms(operation) for name, operation in list_operations(node, metrics_port, volumes, files)}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sizes", type=int, nargs="+", metavar="MOUNTS")
    parser.add_argument("--volumes", action="store_true", help="mount many volumes, instead of one many times")
    parser.add_argument("--files", type=int, default=10_000, help="files of the first volume")
    arguments = parser.parse_args()

    columns = [measure_node(size, arguments.volumes, arguments.files) for size in arguments.sizes]
    print("| longest step; all steps, in ms |", *(f"{size} mounts |" for size in arguments.sizes))
    print("|---" * (len(columns) + 1) + "|")
    for name in columns[0]:
        print(f"| {name} |", *("{:.1f}; {:.0f} |".format(*column[name]) for column in columns))
    return 0 if all(longest_ms <= STEP_MS_MAX for column in columns for longest_ms, _ in column.values()) else 1


if __name__ == "__main__":
    sys.exit(main())
