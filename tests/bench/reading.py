"""See reading.sh, which runs this in namespaces of its own.

The systems take turns, and each run has new readers. The CPU time is that of the system's daemons, without
MinIO and the reading program. The floor is read_pipeline.c; build the target bench_read_pipeline for it.
JuiceFS needs `juicefs` and `redis-server` in PATH."""
import argparse
import concurrent.futures
import contextlib
import filecmp
import itertools
import mmap
import os
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from typing import NamedTuple

from shards import HERE, MIB  # It sets the path of the next imports.
import cold_start_systems
import remora
from fanout_links import Host, make_switch, private_directory
from measure import GIB, pid_s
from warm_memory import STEP, WarmMemory
from yardsticks import make_file

PIPELINE = f"{HERE}/../../build/release/tests/bench_read_pipeline"
PREFETCHED = 256 * MIB  # A cache can be this far ahead of its reader.
# What Remora, libcrypto and Go are told, so that they ignore a CPU's extensions.
HIDDEN = {"sha": ["REMORA_TEST_HIDE_CPU=sha", "OPENSSL_ia32cap=:~0x20000000", "GODEBUG=cpu.sha=off"],
          "sha,avx512": ["REMORA_TEST_HIDE_CPU=sha,avx512", "OPENSSL_ia32cap=:~0x20010000",
                         "GODEBUG=cpu.sha=off,cpu.avx512f=off"]}

host_numbers = itertools.count(1)


class Run(NamedTuple):
    seconds: float
    cpu_s: float  # for each GiB that a reader has read
    copies: float  # that the bucket has sent


def make_host(variables: list[str]) -> Host:
    host = Host(next(host_numbers), 0)
    # Unlike `ip netns exec`, this leaves the host's mounts visible to this process.
    host.prefix = ["nsenter", f"--net=/run/netns/{host.name}", "env", *variables]
    return host


class Remora(cold_start_systems.Remora):
    def add_reader(self, host: Host) -> None:
        node = self.start_node(host)
        node.cli("mount", "v", self.top(host))

        # A reader that is merely killed would be asked for the file in the next run.
        self.stack.callback(node.stop)
        self.stack.callback(node.cli, "evict", "v")


class JuiceFS(cold_start_systems.JuiceFS):
    def add_reader(self, host: Host) -> None:
        self.spawn(host, "juicefs", "mount", "--no-usage-report", "--no-agent", "--no-syslog",
                   "--backup-meta", "0", "--cache-dir", f"{self.directory}/{host.name}",
                   "--log", f"{self.directory}/juicefs.log",
                   f"redis://{self.control.address}:6379/1", self.top(host))
        remora.wait_for("juicefs mount", lambda: os.path.ismount(self.top(host)))


class Floor(cold_start_systems.System):
    programs = [PIPELINE]

    def start(self) -> None:
        self.upload()

    def add_reader(self, host: Host) -> None:
        url = self.server.s3.generate_presigned_url("get_object", {"Bucket": "bucket", "Key": "v/model/f"})
        mount_point, cache = f"{self.top(host)}/model", f"{self.directory}/{host.name}"
        os.makedirs(mount_point)
        os.mkdir(cache)

        self.spawn(host, PIPELINE, mount_point, f"{cache}/f", f"{self.model}/f", self.server.host.address,
                   str(self.server.ports[0]), url.removeprefix(self.server.url))
        remora.wait_for("the pipeline's mount", lambda: os.path.ismount(mount_point))
        self.stack.callback(self.run, "umount", "-l", mount_point)

        # Remora's mounts have the same readahead.
        device = os.stat(mount_point).st_dev
        with open(f"/sys/class/bdi/{os.major(device)}:{os.minor(device)}/read_ahead_kb", "w") as file:
            file.write("1024")


System = Remora | JuiceFS | Floor
SYSTEMS = {"remora": Remora, "floor": Floor, "juicefs": JuiceFS}


@contextlib.contextmanager
def new_readers(system: System, hosts: list[Host]) -> Iterator[None]:
    lasting = system.stack
    with contextlib.ExitStack() as system.stack:
        for host in hosts:
            system.stack.callback(shutil.rmtree, f"{system.directory}/{host.name}")
            system.add_reader(host)
            system.stack.callback(system.run, "umount", "-l", system.top(host), check=False)
        yield
    system.stack = lasting


def touch_memory(size: int) -> mmap.mmap:
    memory = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
    with contextlib.suppress(OSError):  # a kernel without large pages
        memory.madvise(mmap.MADV_HUGEPAGE)
    for at in range(0, size, mmap.PAGESIZE):
        memory[at] = 1
    return memory


def read_file(path: str, memory: mmap.mmap) -> None:
    """WarmMemory follows only the cache. The mount's pages would take what it frees, so the reader
    frees as much again."""
    block = bytearray(MIB)
    with open(path, "rb", buffering=0) as file:
        for at in range(0, len(memory), MIB):
            if at % STEP == 0:
                memory.madvise(mmap.MADV_DONTNEED, at, STEP)
            assert file.readinto(block) == MIB


def measure(system: System, hosts: list[Host], size: int) -> Run:
    paths = [f"{system.top(host)}/model/f" for host in hosts]
    memories = [touch_memory(size) for _ in hosts]
    pids = [int(pid) for host in [system.control, *hosts]
            for pid in subprocess.check_output(["ip", "netns", "pids", host.name]).split()]

    def counters() -> tuple[float, float, float]:
        cpu_s = sum(map(pid_s, pids)) * GIB / size / len(hosts)
        return time.monotonic(), cpu_s, system.server.host.sent() / size

    with contextlib.closing(WarmMemory(len(hosts) * size, system.directory, PREFETCHED)), \
            concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
        before = counters()
        list(pool.map(read_file, paths, memories))
        run = Run(*(after - first for first, after in zip(before, counters())))

    assert run.copies >= 0.99, "the read was not cold"
    assert all(filecmp.cmp(path, f"{system.model}/f", shallow=False) for path in paths)
    return run


def compare(options: argparse.Namespace, systems: dict[str, System], rate: int) -> None:
    runs: dict[str, list[Run]] = {name: [] for name in systems}
    for _ in range(options.runs):
        for name, system in systems.items():
            hosts = [make_host(HIDDEN.get(options.hide, [])) for _ in range(options.readers)]
            with new_readers(system, hosts):
                for host in hosts:
                    host.shape(rate)
                runs[name].append(measure(system, hosts, options.size * MIB))

    link = f"{rate} Mbit/s" if rate else "no limit"
    for name, its_runs in runs.items():
        median, costs = Run(*map(statistics.median, zip(*its_runs))), [run.cpu_s for run in its_runs]
        print(f"{name:8} {link:11} {median.seconds:.2f} s; CPU {median.cpu_s:.2f} s/GiB "
              f"({min(costs):.2f} to {max(costs):.2f}); the bucket sent {median.copies:.2f}", flush=True)


def main() -> None:
    installed = [name for name, system in SYSTEMS.items() if system.is_installed()]
    parser = argparse.ArgumentParser(prog="reading.sh",
                                     description="New nodes read a large file that is only in a bucket.")
    parser.add_argument("size", type=int, metavar="SIZE", help="of the file, in MiB")
    parser.add_argument("--rates", type=int, nargs="+", default=[600, 0], metavar="MBIT/S",
                        help="of each reader's link; 0 is no limit (600 0)")
    parser.add_argument("--readers", type=int, default=1, help="how many nodes read at once (1)")
    parser.add_argument("--systems", nargs="+", choices=installed, default=installed)
    parser.add_argument("--runs", type=int, default=3, help="of which the median is shown (3)")
    parser.add_argument("--hide", choices=HIDDEN, help="extensions of the CPU that the readers ignore")
    parser.add_argument("--directory", help="for the caches and the buckets, instead of a tmpfs")
    options = parser.parse_args()

    tempfile.tempdir = private_directory()
    tempfile.tempdir = options.directory or tempfile.tempdir
    make_switch()

    with contextlib.ExitStack() as stack:
        model = stack.enter_context(remora.scratch())
        make_file(f"{model}/f", options.size * MIB)
        systems = {name: SYSTEMS[name](stack, [make_host([]) for _ in range(3)], model)
                   for name in options.systems}
        for rate in options.rates:
            compare(options, systems, rate)


if __name__ == "__main__":
    main()
