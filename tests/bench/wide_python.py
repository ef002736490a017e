"""The Python package: its class Volume, and its file system for fsspec. The alternative to both is s3fs on MinIO."""
import functools
import importlib
import importlib.util
import io
import os
import sys
from collections.abc import Callable
from types import ModuleType
from typing import Any

import buckets
from wide_inputs import MIB, Files, Inputs, Range, describe, read_files, write_files
from wide_table import VOLUME, Site

S3FS = "s3fs"
PACKAGE = "remora_package"  # The support module of the tests has the name "remora".
SOURCE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "node", "python", "src", "remora")

Work = Callable[[Any, str], Any]  # It gets a file system, and the volume or the bucket.


@functools.cache
def import_package() -> ModuleType:
    spec = importlib.util.spec_from_file_location(PACKAGE, f"{SOURCE}/__init__.py")
    package = sys.modules[PACKAGE] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(package)
    return package


def open_s3fs(site: Site) -> Any:
    import s3fs  # wide.sh installs it

    fs = s3fs.S3FileSystem(key=buckets.KEY_ID, secret=buckets.SECRET, endpoint_url=site.minio.url, use_listings_cache=False,
                           client_kwargs={"region_name": site.minio.region}, skip_instance_cache=True)
    fs.ls("bucket")  # The first call creates its client.
    return fs


def below(directory: str, files: Files) -> Files:
    return {f"{directory}/{path}": data for path, data in files.items()}


# Work for any file system


def pipe_each(fs: Any, files: Files) -> None:
    for path, data in files.items():
        fs.pipe_file(path, data)


def write_each(open_file: Callable[..., Any], files: Files) -> None:
    for path, data in files.items():
        with open_file(path, "wb") as file:
            file.write(data)


def cat_all(fs: Any, paths: list[str]) -> list[bytes]:
    found = fs.cat(paths)
    return [found[path] for path in paths]


def cat_ranges(fs: Any, path: str, ranges: list[Range]) -> list[bytes]:
    return fs.cat_ranges([path] * len(ranges), [at for at, _ in ranges], [at + n for at, n in ranges])


def seek_and_read(file: Any, ranges: list[Range]) -> list[bytes]:
    parts = []
    with file:
        for at, n in ranges:
            file.seek(at)
            parts.append(file.read(n))
    return parts


class FileSystems:
    """The same files in the volume, through each of the two nodes, and in the bucket."""

    def __init__(self, site: Site) -> None:
        import_package()
        ours = importlib.import_module(f"{PACKAGE}.fsspec").RemoraFileSystem
        self.site, self.theirs = site, open_s3fs(site)
        self.cached, self.cold = ours(site.node.socket), ours(site.cache.socket)

    def compare(self, name: str, work: Work, is_cold: bool = False) -> None:
        theirs = self.site.measure(S3FS, lambda: work(self.theirs, "bucket"))
        self.site.compare(name, lambda: work(self.cold if is_cold else self.cached, VOLUME), theirs, goal=1)

    def change(self, name: str, work: Work, is_cold: bool = False) -> None:
        """For calls that write, from which each file system returns something else."""
        def change_only(fs: Any, top: str) -> None:
            work(fs, top)

        self.compare(name, change_only, is_cold)

    def read_cached_and_cold(self, name: str, work: Work) -> None:
        theirs = self.site.measure(S3FS, lambda: work(self.theirs, "bucket"))
        self.site.compare(f"{name}, cached", lambda: work(self.cached, VOLUME), theirs, goal=1)
        self.site.compare(f"{name}, cold", lambda: work(self.cold, VOLUME), theirs, goal=1)
        self.site.cache.cli("evict", VOLUME)


def fsspec_small_rows(systems: FileSystems, inputs: Inputs) -> None:
    files = inputs.tree(700)
    what = describe(files)
    systems.change(f"pipe of {what}", lambda fs, top: fs.pipe(below(f"{top}/piped", files)))
    systems.read_cached_and_cold(f"cat of {what}", lambda fs, top: cat_all(fs, list(below(f"{top}/piped", files))))
    systems.compare(f"find of {what}", lambda fs, top: len(fs.find(f"{top}/piped")))

    files, local = inputs.tree(300), f"{systems.site.directory}/local"
    what = describe(files)
    write_files(local, files)
    systems.change(f"put of {what}", lambda fs, top: fs.put(local, f"{top}/put", recursive=True))
    systems.change(f"get of {what}, cold", lambda fs, top: fs.get(f"{top}/put", f"{local}-{top}", recursive=True), is_cold=True)
    assert read_files(f"{local}-{VOLUME}") == files
    systems.change(f"copy of {what}", lambda fs, top: fs.copy(f"{top}/put", f"{top}/copied", recursive=True))
    systems.change(f"rm of {what}", lambda fs, top: fs.rm(f"{top}/copied", recursive=True))


def fsspec_single_rows(systems: FileSystems, inputs: Inputs) -> None:
    files = inputs.tree(200)
    what = f"{describe(files)}, one by one"
    systems.change(f"pipe_file of {what}", lambda fs, top: pipe_each(fs, below(f"{top}/each", files)))
    systems.compare(f"cat_file of {what}", lambda fs, top: [fs.cat_file(f"{top}/each/{path}") for path in files])
    systems.compare(f"info of {what}", lambda fs, top: [fs.info(f"{top}/each/{path}")["size"] for path in files])

    files = inputs.tree(100)
    systems.change(f"open and write of {describe(files)}, one by one",
                   lambda fs, top: write_each(fs.open, below(f"{top}/opened", files)))


def fsspec_large_rows(systems: FileSystems, inputs: Inputs) -> None:
    data = inputs.large()
    systems.site.memory = 2 * len(data)
    systems.change(f"pipe of {describe(data)}", lambda fs, top: fs.pipe(f"{top}/large", data))
    systems.read_cached_and_cold(f"cat of {describe(data)}", lambda fs, top: fs.cat(f"{top}/large"))

    ranges = inputs.ranges(len(data))
    what = f"{len(ranges)} ranges"
    systems.site.memory = 0
    systems.read_cached_and_cold(f"cat_ranges of {what}", lambda fs, top: cat_ranges(fs, f"{top}/large", ranges))
    systems.compare(f"cat_file of {what}, one by one",
                    lambda fs, top: [fs.cat_file(f"{top}/large", start=at, end=at + n) for at, n in ranges])
    systems.compare(f"seek and read of {what}", lambda fs, top: seek_and_read(fs.open(f"{top}/large", cache_type="none"), ranges))


def fsspec_rows(site: Site, inputs: Inputs) -> None:
    systems = FileSystems(site)
    fsspec_small_rows(systems, inputs)
    fsspec_single_rows(systems, inputs)
    fsspec_large_rows(systems, inputs)


def volume_rows(site: Site, inputs: Inputs) -> None:
    s3, package = open_s3fs(site), import_package()
    volumes = {state: package.Volume.from_name(VOLUME, socket=node.socket)
               for state, node in (("cached", site.node), ("cold", site.cache))}
    volume = volumes["cached"]

    def upload(files: Files) -> None:
        with volume.batch_upload() as batch:
            for path, data in files.items():
                batch.put_file(io.BytesIO(data), path)

    def pipe(files: Files) -> None:
        s3.pipe(below("bucket", files))

    def transfer(files: Files, what: str) -> None:
        site.compare(f"batch_upload of {what}", lambda: upload(files), site.measure(S3FS, lambda: pipe(files)))

        download = site.measure(S3FS, lambda: [s3.cat_file(f"bucket/{path}") for path in files])
        for state, reader in volumes.items():
            site.compare(f"read_file of {what}, {state}", lambda: [b"".join(reader.read_file(path)) for path in files], download)

    def write_and_commit(files: Files) -> None:
        for path, data in files.items():
            write_each(volume.open, {path: data})
            volume.commit()

    tree = below("tree", inputs.tree(300))
    transfer(tree, describe(tree))
    site.compare(f"listdir of {describe(tree)}",
                 lambda: sum(entry.type == package.FileEntryType.FILE for entry in volume.listdir("tree", recursive=True)),
                 site.measure(S3FS, lambda: len(s3.find("bucket/tree"))))

    single = below("single", inputs.tree(100))
    site.compare(f"open, write and commit of {describe(single)}, one by one", lambda: write_and_commit(single),
                 site.measure(S3FS, lambda: write_each(s3.open, below("bucket", single))))

    data = inputs.large(128 * MIB)
    site.memory = 2 * len(data)
    transfer({"large": data}, describe(data))
