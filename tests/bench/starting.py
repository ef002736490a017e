#!/usr/bin/python3
"""A program's start from a read-only mount of its environment, beside its start from the local disk.

    tests/bench/starting.py /opt/env bin/python -c 'import torch, transformers; transformers.LlamaForCausalLM'
    tests/bench/starting.py --model /opt/model /opt/env bin/python "$PWD/tests/bench/first_token.py"

The command runs in the environment's directory, or in the mount, and must always print the same. The first node
ever has no trace of the start, and has stopped when the later node begins. The data is in a bucket that is 20 ms
away, and then on a voter that is 2 ms away. It measures build/release/node/remora, or the program that REMORA
names, and needs root and nftables."""
import argparse
import contextlib
import os
import pathlib
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))
os.environ.setdefault("REMORA", str(HERE.parent.parent / "build/release/node/remora"))
import bucket_cluster
import buckets
import http_servers
import metrics
import networks
import remora
from measure import process_s

MIB = 1 << 20
BUCKET_LATENCY_S = 0.02
PEER_ROUND_TRIP_MS = 2
METRICS_PORT = 9410  # in a network namespace of the node's own
WARM_RUNS = 3
SETTLE_S = 2  # What is prefetched after the program's last read counts too.
ENVIRONMENT = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1", "HF_HUB_OFFLINE": "1",
               "HF_HUB_DISABLE_TELEMETRY": "1", "HF_HUB_DISABLE_PROGRESS_BARS": "1"}

Counters = dict[str, float]
Directories = dict[str, str]  # by volume: `env`, and perhaps `model`


class Program:
    def __init__(self, directories: Directories, command: list[str]) -> None:
        self.directories, self.command = directories, command
        self.output = self.run(directories)
        self.local_s = self.time_warm(directories)

    def run(self, directories: Directories, prefix: Sequence[str] = ()) -> bytes:
        command = [*prefix, "env", "--chdir", directories["env"], *self.command]
        if "model" in directories:
            command.append(directories["model"])
        return subprocess.check_output(command, env=ENVIRONMENT)

    def time(self, directories: Directories, prefix: Sequence[str] = ()) -> float:
        began = time.monotonic()
        output = self.run(directories, prefix)
        if output != self.output:
            sys.exit(f"the program has printed {output!r}, but {self.output!r} from the local disk")
        return time.monotonic() - began

    def time_warm(self, directories: Directories, prefix: Sequence[str] = ()) -> float:
        return statistics.median(self.time(directories, prefix) for _ in range(WARM_RUNS))

    def upload(self, node: remora.Node) -> None:
        for volume, directory in self.directories.items():
            node.cli("put", volume, directory, "/files", timeout=None)

    def report(self, name: str, seconds: float, details: str = "") -> None:
        print(f"{name:32} {seconds:6.2f} s {seconds / self.local_s:5.2f}×  {details}", flush=True)


def describe(counters: Counters) -> str:
    """A bucket sends whole ranges, so its bytes include the gaps between the files that the node keeps."""
    received = counters["remora_transport_received_bytes_total"]
    requests = sum(n for name, n in counters.items() if name.startswith("remora_bucket_requests_total"))

    return (f"{counters['remora_bucket_received_bytes_total'] / MIB:4.0f} MiB in {requests:4.0f} requests from "
            f"the bucket, {received / MIB:4.0f} MiB from peers; "
            f"{counters['remora_cache_misses_total']:4.0f} reads waited")


def measure(program: Program, source: str, is_first: bool, node: remora.Node, count: Callable[[], Counters],
            prefix: Sequence[str] = ()) -> None:
    """Measures the start on a new node, which it stops. A later node also repeats the start."""
    mounts = {volume: os.path.join(node.directory, f"{node.name}.{volume}") for volume in program.directories}

    with contextlib.ExitStack() as stack:
        stack.callback(node.stop)
        for volume, top in mounts.items():
            node.cli("mount", f"{volume}:/files", top, "--read-only")
            stack.callback(node.cli, "umount", top)

        seconds = program.time(mounts, prefix)
        time.sleep(SETTLE_S)
        details = f"{describe(count())}; the node's CPU time {process_s(node):.1f} s"
        program.report(f"{source}: {'the first node ever' if is_first else 'a later node'}", seconds, details)

        if not is_first:
            program.report(f"{source}: again on that node", program.time_warm(mounts, prefix))


def read_counters(port: int) -> Counters:
    return metrics.parse(metrics.get(port)[1])


@contextlib.contextmanager
def distant_bucket(program: Program) -> Iterator[bucket_cluster.BucketCluster]:
    """Yields a cluster with the program's volumes. Only the bucket has their data, unless that is a few megabytes."""
    with (buckets.Minio() as server, http_servers.Proxy(server.url) as proxy,
          bucket_cluster.BucketCluster(1, server=server, endpoint=proxy.url) as cluster):
        for volume in program.directories:
            cluster.create(volume)
        writer = cluster.add_cache("writer")
        program.upload(writer)
        writer.stop()

        proxy.latency_s = BUCKET_LATENCY_S
        yield cluster


def measure_with_bucket(program: Program, cluster: bucket_cluster.BucketCluster, is_first: bool) -> None:
    port = remora.free_ports(1)[0]
    node = cluster.add_cache(f"cache{len(cluster.nodes)}", "--metrics", f"127.0.0.1:{port}")

    measure(program, "bucket", is_first, node, lambda: read_counters(port))


def measure_with_peer(program: Program, network: networks.Network, is_first: bool) -> None:
    host = network.host(f"cache{len(network.hosts)}")
    node = network.node(host, "--metrics", f"127.0.0.1:{METRICS_PORT}")

    def count() -> Counters:
        with host.inside():
            return read_counters(METRICS_PORT)

    with network.delay(host, PEER_ROUND_TRIP_MS):
        networks.start([node])
        measure(program, "peer", is_first, node, count, host.prefix)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", choices=["bucket", "peer"], help="measure only this one")
    parser.add_argument("--model", metavar="DIRECTORY", help="a second volume, whose path is the last argument")
    parser.add_argument("directory", help="the environment")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="the program and its arguments")
    options = parser.parse_args()
    if not options.command:
        parser.error("the command is missing")

    directories = {"env": os.path.abspath(options.directory)}
    if options.model:
        directories["model"] = os.path.abspath(options.model)
    for directory in directories.values():
        if not os.path.isdir(directory):
            parser.error(f"{directory} is no directory")

    program = Program(directories, options.command)
    program.report("the local disk", program.local_s)

    if options.source != "peer":
        with distant_bucket(program) as cluster:
            measure_with_bucket(program, cluster, is_first=True)
            measure_with_bucket(program, cluster, is_first=False)

    if options.source != "bucket":
        with networks.Network() as network:
            voter = network.voters(1)[0]
            for volume in directories:
                voter.cli("volume", "create", volume)
            program.upload(voter)
            measure_with_peer(program, network, is_first=True)
            measure_with_peer(program, network, is_first=False)


if __name__ == "__main__":
    main()
