"""What the event loop of a real node costs on fast links. fast_loop.sh runs this in namespaces of its own.

New nodes read a model through mounts: from a seed and from each other, or one node from a bucket that
behaves like S3. The links are slow, but the nodes' clocks and event loops are slower by the same factor as
a faster link would need. The nodes thus choose the runs, windows and timers of that link, and a loop that
could not keep up with it lowers the rate. All rates and times below are those on the slow clock.

For each rate it prints the loop's CPU time beside the simulator's, and in the end the --costs that make the
two agree on the fastest link. The exit status is 1 if a reader's loop misses the goal there.
docs/internals/profiles.md says what this method cannot show."""
import argparse
import concurrent.futures
import contextlib
import dataclasses
import os
import re
import statistics
import struct
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "integration"))
os.environ.setdefault("REMORA", os.path.join(HERE, "..", "..", "build", "release", "node", "remora"))
import buckets
import remora
from fanout_costs import Usage
from fanout_links import PAYLOAD, SWITCH, Host, make_switch, private_directory
from fanout_predict import FIGURES, SIMULATOR
from fanout_rows import SEEDS
from far_bucket import NOISE, REQUEST_RATE, FarBucket
from measure import GIB
from slow_clock import SlowClock
from warm_memory import WarmMemory

MIB = 1 << 20
PORT, METRICS_PORT = 7410, 7419
GOAL_GBIT, GOAL_S_PER_GIB = 100, 0.06  # At that rate, a GiB arrives in 0.086 s.
FILE_MIB = 512  # The README's model has files of 546 MiB.
REQUEST_LATENCY_MS = 30
TRIAL_LOOP_US = 50


@dataclasses.dataclass
class Run:
    """The CPU times are in seconds per GiB of the model."""

    gbit: int
    seconds: float
    reader_loop: float  # of the busiest reader
    mean_loop: float  # of all nodes, divided by the number of readers, as the simulator reports it
    messages_per_mib: float
    transport_us: float  # for each message, at each end


class Fleet:
    """A voter that has the model or its bucket, and cold readers that have mounted it."""

    def __init__(self, stack: contextlib.ExitStack, hosts: list[Host], factor: int, has_bucket: bool) -> None:
        self.stack, self.hosts, self.factor = stack, hosts, factor
        self.directory = stack.enter_context(remora.scratch())
        self.clock = SlowClock(self.directory, factor, slows_loop=True)
        self.environment = dict(self.clock.environment)

        self.bucket = None
        if has_bucket:
            server = stack.enter_context(buckets.Minio())
            self.bucket = stack.enter_context(FarBucket(server.url, 0, float("inf"), SWITCH))
            self.environment |= server.environment(self.bucket.url)

        remora.run("keygen", f"{self.directory}/key", check=True)
        self.voter = self.start_node(hosts[0], "--vote", "--expect", "1")
        self.readers = [self.start_node(host) for host in hosts[1:]]

    def start_node(self, host: Host, *role: str) -> remora.Node:
        node = remora.Node(self.directory, host.name, PORT, [
            "--key", f"{self.directory}/key", "--join", f"tcp://{self.hosts[0].address}:{PORT}",
            "--metrics", f"{host.address}:{METRICS_PORT}", *role])
        node.environment, node.endpoint = self.environment, f"tcp://{host.address}:{PORT}"

        # Unlike `ip netns exec`, this leaves the node's mounts visible here.
        self.stack.callback(node.start(prefix=["nsenter", f"--net=/run/netns/{host.name}"]).kill)
        node.wait_cluster()
        return node

    def publish(self, files: int) -> None:
        self.voter.cli("volume", "create", "v", *(["--bucket", "s3://bucket/v"] if self.bucket else []))
        source = f"{self.directory}/source"
        for number in range(files):
            # Peers would send similar files as differences. The bucket needs no memory for its own noise.
            noise = NOISE if self.bucket else os.urandom(len(NOISE))
            with open(source, "wb") as file:
                file.writelines(struct.pack("ii", number, chunk) + noise for chunk in range(FILE_MIB))
            self.voter.cli("put", "v", source, f"/model/shard{number:03}.safetensors")
            os.unlink(source)

            if self.bucket:
                self.voter.cli("volume", "bucket", "v", "--wait")
                self.voter.cli("evict", "v")

        for node in self.readers:
            node.cli("mount", "v", f"{node.data}.top", "--read-only")
            self.stack.callback(subprocess.run, ["umount", "-l", f"{node.data}.top"], check=False)

    def slow_down(self, mbit: int) -> None:
        for host in self.hosts:
            host.shape(mbit)
            self.stack.callback(host.shape, 0)

        if self.bucket:
            self.bucket.first_byte_s = REQUEST_LATENCY_MS / 1000 * self.factor
            self.bucket.rate = REQUEST_RATE / self.factor
        self.clock.begin()

    def usage(self) -> list[Usage]:
        return [Usage.of(node.process.pid, f"http://{host.address}:{METRICS_PORT}/metrics")
                for host, node in zip(self.hosts, [self.voter, *self.readers])]


def read_model(node: remora.Node) -> None:
    top, chunk = f"{node.data}.top/model", bytearray(MIB)
    for number in range(len(os.listdir(top))):
        with open(f"{top}/shard{number:03}.safetensors", "rb", buffering=0) as file:
            for i in range(FILE_MIB):
                assert file.readinto(chunk) == MIB and chunk.startswith(struct.pack("ii", number, i))
                if i % 32 == 31:  # The mount's page cache would be a second copy in memory.
                    os.posix_fadvise(file.fileno(), 0, i * MIB, os.POSIX_FADV_DONTNEED)


def measure(options: argparse.Namespace, hosts: list[Host], gbit: int) -> Run:
    factor, gib = gbit * 1000 // options.link, options.files * FILE_MIB * MIB / GIB
    with contextlib.ExitStack() as stack:
        fleet = Fleet(stack, hosts, factor, options.bucket)
        fleet.publish(options.files)
        stack.callback(WarmMemory(int(options.readers * gib * GIB), fleet.directory).close)
        fleet.slow_down(round(options.link / PAYLOAD))

        before, began = fleet.usage(), time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(options.readers) as pool:
            list(pool.map(read_model, fleet.readers))
        seconds, after = (time.monotonic() - began) / factor, fleet.usage()
        loops = [(now.seconds_since(then)["loop"] - fleet.clock.own_cpu_s(now.pid)) / gib
                 for then, now in zip(before, after)]

    messages = sum((now.messages or 0) - (then.messages or 0) for then, now in zip(before, after))
    transport_s = sum(now.seconds_since(then)["transport"] for then, now in zip(before, after))
    return Run(gbit, seconds, max(loops[1:]), sum(loops) / options.readers,
               messages / (options.readers * options.files * FILE_MIB), transport_s * 1e6 / (2 * messages))


def simulate(options: argparse.Namespace, gbit: int) -> dict[str, float]:
    """The medians. Only the loop takes time, as on the slow clock."""
    words = (f"fanout --mounted --sequential --nodes {options.readers} --files {options.files} "
             f"--size {options.files * FILE_MIB} --rate {gbit * 1000} --latency 0.05 "
             f"--costs send=0,receive=0,locked=0,mount=0,read=0,local=0,transport=0,loop={TRIAL_LOOP_US}")
    if options.bucket:
        words += f" --bucket --request-rate {REQUEST_RATE / 1e6:.0f} --request-latency {REQUEST_LATENCY_MS}"

    outputs = [subprocess.check_output([SIMULATOR, *words.split(), "--seed", str(seed)], text=True)
               for seed in SEEDS]
    return {name: statistics.median(float(re.findall(pattern, text, re.MULTILINE)[0]) for text in outputs)
            for name, pattern in FIGURES.items()}


def compare(options: argparse.Namespace, hosts: list[Host], gbit: int) -> tuple[Run, float]:
    """Prints one row. Returns the real run, and the loop's cost in microseconds for each simulated event."""
    run, simulated = measure(options, hosts, gbit), simulate(options, gbit)
    event_us = TRIAL_LOOP_US * run.mean_loop / simulated["loop"]
    print(f"{gbit:6} {run.seconds:9.3f} {simulated['seconds']:9.3f} {run.messages_per_mib:9.2f} "
          f"{simulated['messages']:9.2f} {run.reader_loop:12.3f} {event_us:9.0f} {run.transport_us:11.0f}", flush=True)
    return run, event_us


def print_fit(runs: list[Run], gib: float) -> None:
    """A node limits its runs and its rounds of news per second, so much of the loop's work follows the time."""
    per_second, per_gib = statistics.linear_regression([run.seconds / gib for run in runs],
                                                       [run.reader_loop for run in runs])
    print(f"fit: a reader's loop takes {per_gib:.3f} s per GiB, and {per_second:.3f} s per second")


def main() -> int:
    parser = argparse.ArgumentParser(prog="fast_loop.sh", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rates", type=int, nargs="+", default=[10, 25, 100], metavar="GBIT")
    parser.add_argument("--link", type=int, default=500, metavar="MBIT",
                        help="the real rate, which the CPUs must be able to fill (500)")
    parser.add_argument("--files", type=int, default=4, help=f"of {FILE_MIB} MiB each (4)")
    parser.add_argument("--readers", type=int, default=3)
    parser.add_argument("--bucket", action="store_true", help="the model is only in a bucket")
    options = parser.parse_args()
    if any(gbit < 1 or gbit * 1000 % options.link != 0 for gbit in options.rates):
        parser.error("each of the --rates must be a multiple of --link")

    tempfile.tempdir = private_directory()
    make_switch()
    hosts = [Host(i + 1, 0) for i in range(1 + options.readers)]

    print(f"{'':6} {'seconds':>19} {'messages per MiB':>19} {'loop: s/GiB':>12} {'µs for':>9} {'transport:':>11}")
    print(f"{'Gbit/s':6} {'real':>9} {'simulated':>9} {'real':>9} {'simulated':>9} {'of a reader':>12} "
          f"{'an event':>9} {'µs/message':>11}", flush=True)
    rows = [compare(options, hosts, gbit) for gbit in sorted(set(options.rates))]
    if len(rows) > 1:
        print_fit([run for run, _ in rows], options.files * FILE_MIB * MIB / GIB)

    fastest, event_us = rows[-1]
    print(f"--costs loop={event_us:.0f},transport={fastest.transport_us:.0f}")
    return int(fastest.gbit >= GOAL_GBIT and fastest.reader_loop > GOAL_S_PER_GIB)


if __name__ == "__main__":
    sys.exit(main())
