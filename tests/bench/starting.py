#!/usr/bin/python3
"""A program's start from a read-only mount of its environment, beside its start from the local disk.

    tests/bench/starting.py /opt/env bin/python -c 'import torch, transformers; transformers.LlamaForCausalLM'

The command runs in the environment's directory, or in the mount. The first node ever has no trace of the
start, and has stopped when the later node begins. The data is in a bucket that is 20 ms away, and then on a
voter that is 2 ms away. It measures build/release/node/remora, or the program that REMORA names, and needs
root and nftables."""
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

MIB = 1 << 20
BUCKET_LATENCY_S = 0.02
PEER_ROUND_TRIP_MS = 2
METRICS_PORT = 9410  # in a network namespace of the node's own
WARM_RUNS = 3
SETTLE_S = 2  # What is prefetched after the program's last read counts too.
ENVIRONMENT = {"PATH": os.environ["PATH"], "PYTHONDONTWRITEBYTECODE": "1", "HF_HUB_OFFLINE": "1",
               "HF_HUB_DISABLE_TELEMETRY": "1"}

Counters = dict[str, float]


class Program:
    def __init__(self, directory: str, command: list[str]) -> None:
        self.directory, self.command = directory, command
        self.run(directory)
        self.local_s = self.run_warm(directory)

    def run(self, directory: str, prefix: Sequence[str] = ()) -> float:
        began = time.monotonic()
        subprocess.run([*prefix, "env", "--chdir", directory, *self.command], env=ENVIRONMENT, check=True)
        return time.monotonic() - began

    def run_warm(self, directory: str, prefix: Sequence[str] = ()) -> float:
        return statistics.median(self.run(directory, prefix) for _ in range(WARM_RUNS))

    def report(self, name: str, seconds: float, details: str = "") -> None:
        print(f"{name:32} {seconds:6.2f} s {seconds / self.local_s:5.2f}×  {details}", flush=True)


def describe(counters: Counters) -> str:
    """A bucket sends whole ranges, so its bytes include the gaps between the files that the node keeps."""
    received = counters["remora_bulk_received_bytes_total"] + counters["remora_transport_received_bytes_total"]
    requests = sum(n for name, n in counters.items() if name.startswith("remora_bucket_requests_total"))

    return (f"{counters['remora_bucket_received_bytes_total'] / MIB:4.0f} MiB in {requests:4.0f} requests from "
            f"the bucket, {received / MIB:4.0f} MiB from peers; "
            f"{counters['remora_cache_misses_total']:4.0f} reads waited")


def measure(program: Program, name: str, node: remora.Node, count: Callable[[], Counters],
            prefix: Sequence[str] = ()) -> None:
    """Measures the first and the repeated start on a new node, which it stops."""
    top = os.path.join(node.directory, f"{node.name}.mount")
    node.cli("mount", "env:/files", top, "--read-only")

    try:
        seconds = program.run(top, prefix)
        time.sleep(SETTLE_S)
        program.report(name, seconds, describe(count()))
        program.report("  again", program.run_warm(top, prefix))
    finally:
        node.cli("umount", top)
        node.stop()


def read_counters(port: int) -> Counters:
    return metrics.parse(metrics.get(port)[1])


@contextlib.contextmanager
def distant_bucket(directory: str) -> Iterator[bucket_cluster.BucketCluster]:
    """Yields a cluster with the volume `env`. Only the bucket has its data, unless that is a few megabytes."""
    with (buckets.Minio() as server, http_servers.Proxy(server.url) as proxy,
          bucket_cluster.BucketCluster(1, server=server, endpoint=proxy.url) as cluster):
        cluster.create("env")
        writer = cluster.add_cache("writer")
        writer.cli("put", "env", directory, "/files", timeout=None)
        writer.stop()

        proxy.latency_s = BUCKET_LATENCY_S
        yield cluster


def measure_with_bucket(program: Program, cluster: bucket_cluster.BucketCluster, name: str) -> None:
    port = remora.free_ports(1)[0]
    node = cluster.add_cache(f"cache{len(cluster.nodes)}", "--metrics", f"127.0.0.1:{port}")

    measure(program, name, node, lambda: read_counters(port))


def measure_with_peer(program: Program, network: networks.Network, name: str) -> None:
    host = network.host(f"cache{len(network.hosts)}")
    node = network.node(host, "--metrics", f"127.0.0.1:{METRICS_PORT}")

    def count() -> Counters:
        with host.inside():
            return read_counters(METRICS_PORT)

    with network.delay(host, PEER_ROUND_TRIP_MS):
        networks.start([node])
        measure(program, name, node, count, host.prefix)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--source", choices=["bucket", "peer"], help="measure only this one")
    parser.add_argument("directory", help="the environment")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="the program and its arguments")
    options = parser.parse_args()
    if not options.command:
        parser.error("the command is missing")

    program = Program(options.directory, options.command)
    program.report("the local disk", program.local_s)

    if options.source != "peer":
        with distant_bucket(options.directory) as cluster:
            measure_with_bucket(program, cluster, "bucket: the first node ever")
            measure_with_bucket(program, cluster, "bucket: a later node")

    if options.source != "bucket":
        with networks.Network() as network:
            voter = network.voters(1)[0]
            voter.cli("volume", "create", "env")
            voter.cli("put", "env", options.directory, "/files", timeout=None)
            measure_with_peer(program, network, "peer: the first node ever")
            measure_with_peer(program, network, "peer: a later node")


if __name__ == "__main__":
    main()
