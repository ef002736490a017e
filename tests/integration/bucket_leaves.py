"""Scattered reads from a volume's own bucket, and the leaf ids in its objects."""
import hashlib
import itertools
import json
import random
from collections.abc import Callable

import msgpack

import remora
from bucket_cluster import BucketCluster
from metrics import metric

MIB, LEAF, PAGE = 1 << 20, 1 << 16, 4096
SIZE = 40 * MIB + 3 * LEAF + 123
# They have no pattern that a prefetcher could follow. The last one lies in the file's short last chunk.
OFFSETS = [chunk * MIB + 2 * LEAF + PAGE for chunk in (17, 5, 29, 11, 35, 2, 22, 40)]
ATTEMPTS = 5

numbers = itertools.count()


def file_data(seed: int) -> bytes:
    return random.Random(seed).randbytes(SIZE)


def leaf_ids(chunk: bytes) -> bytes:
    """As docs/internals/bucket-format.md describes them."""
    ids = b"".join(hashlib.sha256(b"\0" + chunk[at:at + LEAF]).digest() for at in range(0, len(chunk), LEAF))
    return ids.ljust(512, b"\0")


def index_of(body: bytes) -> list:
    unpacker = msgpack.Unpacker()
    unpacker.feed(body[:256 << 10])
    return next(unpacker)


def add_cache(cluster: BucketCluster, has_credentials: bool = False) -> remora.Node:
    address = f"127.0.0.1:{remora.free_ports(1)[0]}"
    return cluster.add_cache(f"cache{next(numbers)}", "--metrics", address, has_credentials=has_credentials)


def store_only_in_bucket(cluster: BucketCluster, writer: remora.Node, volume: str) -> None:
    cluster[1].cli("volume", "bucket", volume, "--wait")
    assert writer.stop() == 0

    def is_evicted() -> bool:
        """A voter keeps its copy until it has noticed that the bucket has the data."""
        report = json.loads(cluster[1].cli("evict", volume, "--json").stdout)
        return report["voted"] + report["used"] + report["alone"] < MIB

    remora.wait_for("the voter has evicted the data", is_evicted)


def upload(cluster: BucketCluster, volume: str, path: str, data: bytes) -> None:
    writer = add_cache(cluster)
    writer.cli("put", volume, "-", path, input=data)
    store_only_in_bucket(cluster, writer, volume)


def read_pages(node: remora.Node, volume: str, path: str, expected: Callable[[int], bytes],
               offsets: list[int]) -> None:
    with node.api() as api:
        view = api.view(volume, read_only=True)
        for offset in offsets:
            found = api.call("fs.read", view=view, path=path, offset=offset, length=PAGE)["data"]
            assert found == expected(offset), f"wrong bytes at {offset}"


def pages_of(data: bytes) -> Callable[[int], bytes]:
    return lambda offset: data[offset:offset + PAGE]


def download_leaves(cluster: BucketCluster, volume: str, path: str, expected: Callable[[int], bytes],
                    offsets: list[int] = OFFSETS, has_credentials: bool = False,
                    chunk_reads: int = 0) -> int:
    """Reads the pages on a new cache, all but `chunk_reads` from leaves. Returns the bytes from the bucket.

    A stalled machine makes reads fall back to chunks, so such an attempt is repeated."""
    for _ in range(ATTEMPTS):
        reader = add_cache(cluster, has_credentials)
        read_pages(reader, volume, path, expected, offsets)
        leaves, fallbacks, received = (metric(reader, f"remora_{name}_total") for name in
                                       ("scattered_bytes", "scattered_fallbacks", "bucket_received_bytes"))
        assert reader.stop() == 0
        if fallbacks == chunk_reads:
            assert received >= leaves == (len(offsets) - chunk_reads) * LEAF, (received, leaves)
            return received
    raise AssertionError(f"{fallbacks} reads fall back to chunks, instead of {chunk_reads}")
