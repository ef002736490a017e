"""What the fixtures in formats/ contain, and the script that has written them. test_old_formats.py opens them.

    REMORA=$(sh tests/older.sh COMMIT) /usr/bin/python3 tests/integration/old_formats.py STORE_FORMAT

A fixture is evidence of what an old program wrote, so never write it again with a newer one. A new format gets a new fixture."""
import dataclasses
import os
import pathlib
import sys
import tarfile
import tempfile

import buckets
import cloud_buckets
import remora
from bucket_cluster import BucketCluster
from mounting import mounted

MIB = 1 << 20
DIRECTORY = pathlib.Path(__file__).resolve().parent / "formats"
STORE_2 = DIRECTORY / "store-2.tar.xz"  # by the first release
STORE_3 = DIRECTORY / "store-3.tar.xz"  # by 72f448f0
STORE_4 = DIRECTORY / "store-4.tar.xz"  # by a version between 0.1 and 0.2
STORE_5 = DIRECTORY / "store-5.tar.xz"  # by c88d5828, which is also before 0.2
MOUNT_3 = "/tmp/remora-store-3"  # the view's label in STORE_3 has this path
BASE_3 = 3 * MIB  # several chunks, so that a draft stores only those that it changes
FILES = {"tiny": 100, "packed": 5000, "whole": 200_000}
KEEP_HISTORY = ("--history", "36500")  # days, because the fixtures age


@dataclasses.dataclass(frozen=True)
class Fixture:
    """The stores of a voter and a cache, their keys, and the objects of their bucket."""
    store: int
    bucket: int
    commit: str  # of the program that has written it
    server: type = buckets.Minio

    @property
    def path(self):
        return DIRECTORY / f"store-{self.store}-bucket-{self.bucket}.tar.xz"


CLUSTERS = {fixture.store: fixture for fixture in (
    Fixture(store=6, bucket=1, commit="d3faa193"),
    Fixture(store=7, bucket=2, commit="17988280"),
    Fixture(store=8, bucket=3, commit="b083bcbf", server=cloud_buckets.Google),
    Fixture(store=9, bucket=3, commit="4599d579"),
)}


def data(name, size):
    return (name * size).encode()[:size]


def fill(node):
    """A bit of everything that a store can hold."""
    node.cli("volume", "create", "v")
    with node.api() as api:
        view = api.view("v", label="work")
        for name, size in FILES.items():
            api.write(view, f"d/{name}", data(name, size))
        api.commit(view)
        api.call("fs.link", view=view, **{"from": "d/packed", "to": "linked"})
        api.call("fs.mkdir", view=view, path="empty")
        api.write(view, "d/tiny", b"second")
        api.write(view, "gone", b"x")
        api.commit(view)
        api.call("fs.remove", view=view, path="gone")
        api.commit(view)
        api.write(view, "draft", b"not committed")
    node.cli("volume", "create", "old", "--version", "1")


# Single nodes

def make_store_2():
    with remora.Alone() as node:
        fill(node)
        assert node.stop() == 0
        with tarfile.open(STORE_2, "w:xz") as archive:
            archive.add(node.data, "store", filter=lambda entry: None if entry.name == "store/RESERVE" else entry)


def make_store_3():
    """Needs root."""
    with remora.Alone() as node:
        fill(node)
        node.cli("pin", "v", "/d", "--wait")
        node.cli("volume", "create", "m")
        node.cli("put", "m", "-", "/base", input=data("base", BASE_3))
        node.cli("mount", "m", MOUNT_3, "--commit", "manual")
        with open(f"{MOUNT_3}/base", "r+b") as changed, open(f"{MOUNT_3}/new", "wb") as new:
            os.pwrite(changed.fileno(), b"changed", BASE_3 // 2)
            new.write(data("new", 5000))
        assert node.stop() == 0
        os.rmdir(MOUNT_3)
        omitted = ("RESERVE", "MOUNTS", "LOG")  # With MOUNTS, a test would mount at MOUNT_3. LOG has the store's path.
        with tarfile.open(STORE_3, "w:xz") as archive:
            archive.add(node.data, "store", filter=lambda entry: None if os.path.basename(entry.name) in omitted else entry)


def versions_4():
    """The versions of a file in STORE_4 and STORE_5. Each differs from the former one in one chunk."""
    version = bytearray(b"".join(data(f"chunk{i}", 1 << 20) for i in range(4)))
    yield bytes(version)
    for chunk in (1, 2):
        version[chunk << 20:(chunk << 20) + 7] = b"changed"
        yield bytes(version)


def make_store_with_versions(path):
    """Needs a file system without reflinks.
    The later versions of m:/file have chunks in the files of the earlier ones. The node is killed after an uncommitted put."""
    with remora.Alone() as node:
        fill(node)
        node.cli("volume", "create", "m")
        node.cli("put", "m", "-", "/file", input=next(versions_4()))
        with node.api() as api, tempfile.TemporaryFile() as source:
            view = api.view("m", label="work")
            for chunk in (1, 2):
                api.call("fs.write", view=view, path="file", offset=chunk << 20, data=b"changed")
                api.commit(view)
            source.write(data("put", 1_500_000))
            source.flush()
            api.call("fs.put", view=view, entries=[{"path": "put", "kind": "file", "fd": 0}], fds=[source.fileno()])
            node.kill()
        with tarfile.open(path, "w:xz") as archive:
            archive.add(node.data, "store", filter=lambda entry: None if os.path.basename(entry.name) in ("RESERVE", "LOG") else entry)


# Clusters with a bucket

BUCKET_VOLUMES = "plain", "encrypted"
LOG_SIZES = 100_000, 101_000, 102_000  # From format 2 on, a bucket stores only what was appended.
MTIME_NS = 1_700_000_000_123_456_789
QUOTA = 16 * MIB


def write_tree(top, volume, is_tagged):
    """Writes what the volume has at its tag, or at its latest commit. Ciphertext does not compress, so its files are small."""
    top.mkdir()
    (top / "d/empty").mkdir(parents=True)
    files = {"d/nothing": b"", "d/tiny": data("tiny", 100), "d/packed": data("packed", 3000), "\N{GREEK SMALL LETTER ALPHA} b": b"name"}
    if volume == "plain":
        files["large"] = b"".join(data(f"chunk{i}", MIB) for i in range(9)) + b"tail"  # From format 3 on, it has leaf ids.
        files["sparse"] = data("begin", MIB) + bytes(2 * MIB) + b"end"
        files["log"] = data("line", LOG_SIZES[0] if is_tagged else LOG_SIZES[-1])
    if not is_tagged:
        files["d/tiny"] = b"changed after the tag"

    for path, content in files.items():
        (top / path).write_bytes(content)
        (top / path).chmod(0o640)
        os.utime(top / path, ns=(MTIME_NS, MTIME_NS))
    (top / "d/packed").chmod(0o755)
    os.setxattr(top / "d/packed", "user.note", b"value")
    (top / "link").symlink_to("d/tiny")


def new_cluster(server):
    """Returns a voter and a cache that have not started. The caller provides the file `bucket-key` in their directory."""
    cluster = BucketCluster(1, KEEP_HISTORY, server)
    cluster[1].arguments += ["--bucket-key", f"{cluster.directory}/bucket-key"]
    cluster.add("cache")
    return cluster


def fill_bucket_volume(cluster, volume):
    voter, cache = cluster.nodes
    tagged, latest = (pathlib.Path(cluster.directory, f"{volume}-{name}") for name in ("tagged", "latest"))
    write_tree(tagged, volume, is_tagged=True)
    write_tree(latest, volume, is_tagged=False)

    cache.cli("put", volume, f"{tagged}/.", "/")
    cache.cli("tag", volume, "t")
    voter.cli("volume", "bucket", volume, "--wait")

    if volume == "plain":
        for size in LOG_SIZES[1:]:
            cache.cli("put", "-f", volume, "-", "/log", input=data("line", size))
            voter.cli("volume", "bucket", volume, "--wait")
    cache.cli("put", "-f", volume, f"{latest}/.", "/")
    voter.cli("volume", "bucket", volume, "--wait")


def write_false_hole(node):
    """Release 0.6 stores zeros for a committed file that is written to and then truncated to one chunk. Needs root."""
    node.cli("volume", "create", "hole")
    node.cli("put", "hole", "-", "/f", input=data("hole", MIB) + data("rest", 2 * MIB))
    with mounted(node, "hole") as top:
        with open(f"{top}/f", "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), b"changed", 2 * MIB)
            file.truncate(MIB)
        node.cli("commit", top)
        node.cli("umount", top)
    assert node.cli("cat", "hole", "/f").stdout == bytes(MIB)
    node.cli("tag", "hole", "t")


def use_quota_and_free_volume(node):
    node.cli("volume", "set", "plain", "--quota", str(QUOTA))
    node.cli("volume", "create", "freed")
    node.cli("put", "freed", "-", "/f", input=data("freed", 5000))
    node.cli("volume", "delete", "freed", "--yes")
    node.cli("volume", "gc", "--deleted", "--yes")


def pack(cluster, path):
    top = pathlib.Path(cluster.directory)
    for key, body in cluster.bodies():
        (top / "bucket" / key).parent.mkdir(parents=True, exist_ok=True)
        (top / "bucket" / key).write_bytes(body)

    omitted = "RESERVE", "LOG", "LOG.old"  # The first is only ballast, and the others have the store's path.
    with tarfile.open(path, "w:xz") as archive:
        for name in "n1", "cache", "key", "bucket-key", "bucket":
            archive.add(top / name, name, filter=lambda entry: None if os.path.basename(entry.name) in omitted else entry)


def make_cluster(fixture):
    with fixture.server() as server:
        cluster = new_cluster(server)
        remora.run("keygen", "--encryption", f"{cluster.directory}/bucket-key", check=True)
        with cluster:
            voter, cache = cluster.nodes
            fill(voter)
            cluster.create("plain")
            cluster.create("encrypted", "--encrypt")
            for volume in BUCKET_VOLUMES:
                fill_bucket_volume(cluster, volume)

            if fixture.store == 8:
                write_false_hole(voter)
            if fixture.store == 9:
                use_quota_and_free_volume(voter)

            cache.cli("pin", "v", "/d", "--wait")
            with cache.api() as api:
                api.write(api.view("plain", label="work"), "draft", data("draft", 5000))

            for node in cache, voter:
                assert node.stop() == 0, node.tail()
            pack(cluster, fixture.path)


if __name__ == "__main__":
    number = int(sys.argv[1])
    if number in CLUSTERS:
        make_cluster(CLUSTERS[number])
    elif number >= 4:
        make_store_with_versions({4: STORE_4, 5: STORE_5}[number])
    else:
        {2: make_store_2, 3: make_store_3}[number]()
