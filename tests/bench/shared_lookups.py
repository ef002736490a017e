"""The quorum rounds of lookups in a shared mount with a cache time, and the speed of small files beside REMORA_PREVIOUS."""
import contextlib
import os
import pathlib
import random
import re
import shutil
import subprocess
import sys
import urllib.request
from collections.abc import Callable
from typing import Any

import remora
from measure import Latency, process_s
from previous import cluster_of, command, mount_point
from yardsticks import make_files

VOTERS, CLASSES = 3, 100
LIST_MODULES = """
import sys, torch
print(torch.__path__[0])
for module in list(sys.modules.values()):
    for key in "__file__", "__cached__":
        print(getattr(module, "__dict__", {}).get(key))
"""


def count_rounds(bench: Any, name: str, source: str, act: Callable[[str], object], goal: int) -> None:
    """A round is one message to each voter. The count includes the background traffic, about one round a second."""
    def messages() -> int:
        with urllib.request.urlopen(f"http://{address}/metrics") as page:
            return int(re.findall(rb"^remora_control_messages_sent_total (\d+)", page.read(), re.M)[0])

    address = f"127.0.0.1:{remora.free_ports(1)[0]}"
    with remora.Cluster(VOTERS) as cluster:
        cache = cluster.add("cache", "--metrics", address).start()
        cache.wait_cluster()
        cache.cli("volume", "create", "v")
        cache.cli("put", "v", source, "/data")
        cache.cli("warm", "v", "--wait")
        cache.cli("mount", "v", mount_point(cache), "--shared", "--cache-time", "1s")
        before = messages()
        act(f"{mount_point(cache)}/data")
        rounds = (messages() - before) // VOTERS
    bench.add({"work": name, "measured": f"{rounds:,} rounds", "goal": f"≤ {goal:,}", "met": rounds <= goal})


def epoch(bench: Any) -> None:
    """quorum rounds of a shuffled epoch over 5,000 files at data/train/CLASS/FILE, with a cache time of 1 s"""
    names = [f"train/{i % CLASSES}/{i}" for i in range(bench.scaled(5000))]
    random.Random(0).shuffle(names)
    with remora.scratch() as source:
        for name in names:
            pathlib.Path(source, name).parent.mkdir(parents=True, exist_ok=True)
            pathlib.Path(source, name).write_bytes(os.urandom(4096))
        count_rounds(bench, f"shared: an epoch over {len(names):,} files", source,
                     lambda top: [pathlib.Path(top, name).read_bytes() for name in names], bench.scaled(5500))


def copy_modules(directory: pathlib.Path, target: pathlib.Path, used: set[pathlib.Path]) -> None:
    """Native libraries and unused files stay on the local disk, behind symbolic links."""
    target.mkdir(exist_ok=True)
    for path in directory.iterdir():
        if path not in used or path.suffix == ".so":
            (target / path.name).symlink_to(path)
        elif path.is_dir():
            copy_modules(path, target / path.name, used)
        else:
            shutil.copy2(path, target)


def import_torch(bench: Any) -> None:
    """quorum rounds of `import torch` with a cache time of 1 s; REMORA_TORCH_PYTHON names a Python that has it"""
    python = os.environ.get("REMORA_TORCH_PYTHON")
    if not python:
        print("import torch: skipped, because REMORA_TORCH_PYTHON is not set", file=sys.stderr)
        return
    package, *files = map(pathlib.Path, subprocess.check_output([python, "-c", LIST_MODULES], text=True).splitlines())
    program = "import sys; sys.path.append(sys.argv[1]); import torch; assert torch.__file__.startswith(sys.argv[1])"
    with remora.scratch() as source:
        copy_modules(package.parent, pathlib.Path(source), {path for file in files for path in (file, *file.parents)})
        count_rounds(bench, "shared: import torch", source,
                     lambda top: subprocess.run([python, "-I", "-S", "-B", "-c", program, top], check=True), 8000)


def create_small(bench: Any) -> None:
    """200 files of 4 KiB in a shared mount, without and with a cache time, beside REMORA_PREVIOUS"""
    previous, count = os.environ.get("REMORA_PREVIOUS"), bench.scaled(200)
    if not previous:
        print("shared small files: skipped, because REMORA_PREVIOUS is not set", file=sys.stderr)
        return
    for cache_time in "0", "1s":
        with contextlib.ExitStack() as stack:
            ours, theirs = (stack.enter_context(cluster_of(program, VOTERS, mounts=False, caches=1)) for program in (remora.REMORA, previous))
            command(ours[-1], "mount", "v", mount_point(ours[-1]), "--shared", "--cache-time", cache_time)
            command(theirs[-1], "mount", "v", mount_point(theirs[-1]), "--shared")
            work = stack.enter_context(bench.work(f"shared: {count} files of 4 KiB, cache time {cache_time}", Latency(1.1), count=count))
            for i in work.pairs():
                turns = [(ours, work.ours(*ours)), (theirs, work.yardstick("previous release", *theirs, servers_s=lambda: sum(map(process_s, theirs))))]
                for nodes, measured in reversed(turns) if i % 2 else turns:
                    with measured:
                        make_files(f"{mount_point(nodes[-1])}/run{i}", count, 4096)


ROWS = {"shared-epoch": epoch, "shared-torch": import_torch, "shared-create": create_small}
