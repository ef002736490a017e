"""How long programs in a mount wait while its node restarts."""
import os
import re
import signal
import statistics
import subprocess
import time

import remora
from recovery import fill
from restarts import Service

FILES = 1_000_000
STOPS = signal.SIGKILL, signal.SIGTERM
GOAL_S = 1


def pause(service, top, stop):
    """The time from the signal until the next node has answered a lookup, which needs the inode table."""
    began = time.perf_counter()
    service.restart(stop)
    assert not os.path.exists(f"{top}/missing-{began}")
    os.statvfs(top)  # This raises if the mount is disconnected.
    return time.perf_counter() - began


def pauses(bench, service, top):
    return {stop: [pause(service, top, stop) for _ in range(bench.options.pairs)] for stop in STOPS}


def mount_pause(bench):
    """restarts under a mount of 1,000,000 files, with and without their inodes in the kernel's cache"""
    with remora.scratch() as at:
        node, top = remora.Node(at, "n", remora.free_ports(1)[0], [], {}), f"{at}/mnt"
        service = Service(node)
        node.cli("volume", "create", "v")
        fill(node, bench.scaled(FILES), 1)
        node.cli("mount", "v", top)
        subprocess.run(["find", top, "-type", "f", "-empty"], check=True)
        many = pauses(bench, service, top)
        # The kernel may have evicted inodes, so the row states how many the last node restored.
        inodes = int(re.findall(r"mount_resumed .* inodes=(\d+)", node.tail())[-1])
        # The baseline comes last, because the first starts after the fill are slower.
        node.cli("umount", top)
        node.cli("mount", "v", top)
        few = pauses(bench, service, top)
        for stop in STOPS:
            start, whole = statistics.median(few[stop]), statistics.median(many[stop])
            bench.add({"work": f"pause after {stop.name} with {inodes:,} inodes", "goal": f"≤ {GOAL_S} s more", "met": whole - start <= GOAL_S,
                       "measured": f"{whole:.2f} s ({min(many[stop]):.2f} to {max(many[stop]):.2f}), {start:.2f} s without them"})


ROWS = {"mount-pause": mount_pause}
