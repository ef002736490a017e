"""The S3 endpoint beside MinIO itself, and the Hub endpoint beside a stand-in for the Hub.

curl is the client, because Python's own cost would hide the difference between the servers."""
import functools
import urllib.parse
from collections.abc import Callable
from typing import Any

import hub_endpoint
import s3_endpoint
from http_servers import Pace
from s3_reads import curl_script, download
from wide_inputs import MIB, Files, Inputs, Range, describe, write_files
from wide_table import Site

MINIO, HUB = "MinIO", "the Hub"
HUB_LATENCY_S, HUB_RATE = 0.03, 125e6  # Unlike MinIO, the Hub is never nearby.
CONNECTIONS = 8


def get_objects(client: Any, reads: dict[str, list[Range]], connections: int) -> Callable[[], None]:
    """Signs the requests now, so that this is not measured."""
    script = b"next\n".join(curl_script(client, f"/bucket/{key}", ranges) for key, ranges in reads.items())
    return functools.partial(download, script, connections, sum(n for ranges in reads.values() for _, n in ranges))


def s3_rows(site: Site, inputs: Inputs) -> None:
    large, sampled, tree = inputs.large(768 * MIB), inputs.large(128 * MIB), inputs.tree(500)
    ranges = inputs.ranges(len(sampled))

    # The two large files lie in different directories, so that reading one prefetches nothing of the other.
    write_files(f"{site.directory}/p", {"large": large, "sampled/table": sampled})
    write_files(f"{site.directory}/p/tree", tree)
    site.s5cmd("cp", f"{site.directory}/p/", "s3://bucket/p/")

    def compare(name: str, reads: dict[str, list[Range]], connections: int, cold_goal: float | None = None) -> None:
        direct = site.measure(MINIO, get_objects(minio, reads, connections))
        site.compare(f"{name}, cold", get_objects(ours, reads, connections), direct, cold_goal)
        site.compare(f"{name}, cached", get_objects(ours, reads, connections), direct, goal=1)

    minio, listing = s3_endpoint.Client(site.minio.url), {"list-type": "2", "prefix": "p/"}
    with s3_endpoint.serve(site.node, "s3://bucket/p") as ours:
        site.our_pids.append(s3_endpoint.endpoint_pid(ours))
        site.compare(f"list of {describe(tree)}", lambda: ours.items("bucket", listing),
                     site.measure(MINIO, lambda: minio.items("bucket", listing)))

        compare(f"GET of {describe(tree)}", {f"p/tree/{path}": [(0, len(data))] for path, data in tree.items() if data}, CONNECTIONS)
        compare(f"GET of {len(ranges)} ranges", {"p/sampled/table": ranges}, CONNECTIONS)

        site.memory = len(large)
        compare(f"GET of {describe(large)}", {"p/large": [(0, len(large))]}, 1, cold_goal=2)


def get_files(url: str, repository: str, revision: str, files: Files) -> Callable[[], None]:
    """Like the real clients, curl follows redirects, and tries again after 429."""
    common = 'output = /dev/null\nfail\nlocation\nretry = 5\nheader = "Accept-Encoding: identity"\n'
    common += 'write-out = "%{size_download}\\n"\n'
    targets = [urllib.parse.urljoin(url, hub_endpoint.resolve(repository, path, revision)) for path in files]
    script = "next\n".join(f'url = "{target}"\n{common}' for target in targets).encode()
    return functools.partial(download, script, CONNECTIONS, sum(map(len, files.values())))


def hub_rows(site: Site, inputs: Inputs) -> None:
    hub, node = site.cluster.hub, site.cluster.add("mirror")
    hub.latency_s, hub.total = HUB_LATENCY_S, Pace(HUB_RATE)
    endpoint = hub_endpoint.Endpoint(node, hub)
    site.node.cli("volume", "create", "hub", "--history", "0")
    node.start().wait_cluster()
    site.our_pids.append(node.process.pid)

    weights, tree = inputs.large(128 * MIB), inputs.tree(100)
    for repository, files, what in ("lab/model", {"model.safetensors": weights}, describe(weights)), ("lab/code", tree, describe(tree)):
        revision = hub.publish(repository, files)
        site.memory = sum(map(len, files.values()))

        direct = site.measure(HUB, get_files(hub.url, repository, revision, files))
        for state in "cold", "cached":
            site.compare(f"download of {what}, {state}", get_files(endpoint.url, repository, revision, files), direct)
