"""A launch on a pool of eight nodes behind one link to the bucket, for test_pool_launch.py and the benchmark `pool-launch`.

One node joins late, one is killed, and one is too small, so six become ready."""
import concurrent.futures
import contextlib
import dataclasses
import json
import os
import time
from collections.abc import Iterator

import buckets
import remora
from bucket_cluster import BucketCluster
from http_servers import Proxy
from origin_types import Meter

MIB = 1 << 20
SHARDS, NODES, READY = 4, 8, 6


@dataclasses.dataclass
class Launch:
    cluster: BucketCluster
    meter: Meter
    files: dict[str, bytes]
    ready: list[remora.Node]
    states: dict[str, str]  # by the names of the nodes
    seconds: float          # of `pin --pool --min-nodes`
    copies: float           # that the bucket has sent meanwhile


def publish(cluster: BucketCluster, files: dict[str, bytes]) -> None:
    """Tags the files as models@next, after an empty models@production. Only the bucket has them afterwards."""
    cluster.create("models")
    cluster[1].cli("put", "models", "-", "/README", input=b"no model yet")
    cluster[1].cli("tag", "models", "production")

    writer = cluster.add_cache("writer")
    for name, data in files.items():
        writer.cli("put", "models", "-", f"/{name}", input=data)
    writer.cli("tag", "models", "next")
    assert writer.stop() == 0


@contextlib.contextmanager
def launch(size: int, rate: int) -> Iterator[Launch]:
    """The model has `size` bytes, and the bucket sends `rate` bytes a second."""
    files = {f"{i}.safetensors": os.urandom(size // SHARDS) for i in range(SHARDS)}
    meter = Meter()

    with buckets.Minio() as server, Proxy(server.url) as proxy, BucketCluster(1, server=server, endpoint=proxy.url) as cluster:
        proxy.total = meter
        publish(cluster, files)

        ready = [cluster.add_cache(f"gpu{i}", "--pool", "gpu") for i in range(READY - 1)]
        killed = cluster.add_cache("killed", "--pool", "gpu")
        cluster.add_cache("small", "--pool", "gpu", "--cache-size", str(size // 2))

        def await_share(share: float) -> None:
            remora.wait_for("the bucket sends nothing", lambda: meter.bytes - before >= share * size, seconds=60 + size / rate)

        def pin() -> tuple[bytes, float]:
            began = time.perf_counter()
            result = cluster[1].cli("pin", "models@next", "--pool", "gpu", "--min-nodes", str(READY), "--json")
            return result.stdout, time.perf_counter() - began

        before, meter.rate = meter.bytes, rate
        with concurrent.futures.ThreadPoolExecutor() as threads:
            pinning = threads.submit(pin)
            await_share(0.25)
            killed.kill()
            await_share(0.5)
            ready.append(cluster.add_cache("late", "--pool", "gpu"))
            output, seconds = pinning.result()

        states = {node["name"]: node["state"] for node in json.loads(output)["nodes"]}
        yield Launch(cluster, meter, files, ready, states, seconds, (meter.bytes - before) / size)
