"""Everyday work in a default mount, beside the local disk."""
import os
import subprocess
from collections.abc import Callable
from typing import Any

from mounted import read_blocks
from mounting import mounted
from source_tree import GIT
from wide_inputs import KIB, Inputs, describe, write_files
from wide_table import DISK, S5CMD, VOLUME, Site

PAGE = 4 * KIB

Work = Callable[[str], Any]  # It gets the mount or the local directory.


def shell(command: str) -> Work:
    return lambda top: subprocess.run(command, shell=True, cwd=top, check=True, stdout=subprocess.PIPE).stdout


def look_up_missing(top: str, names: list[str]) -> int:
    return sum(os.path.exists(f"{top}/tree/{name}") for name in names)


def open_repeatedly(path: str, count: int) -> None:
    for _ in range(count):
        os.close(os.open(path, os.O_RDONLY))


def write_pages(path: str, pages: dict[int, bytes]) -> None:
    with open(path, "r+b", buffering=0) as file:
        for offset, page in pages.items():
            os.pwrite(file.fileno(), page, offset)


class Directories:
    """The same files in a mount of the storage node, in one of the cache, and on the local disk."""

    def __init__(self, site: Site, top: str, cold: str) -> None:
        self.site, self.top, self.cold = site, top, cold
        self.plain = f"{site.directory}/plain"
        os.mkdir(self.plain)

    def write(self, name: str, work: Work, goal: float | None = None) -> None:
        def work_and_commit() -> Any:
            result = work(self.top)
            self.site.node.cli("commit", self.top)
            return result

        self.site.compare(name, work_and_commit, self.site.measure(DISK, lambda: work(self.plain)), goal)

    def read(self, name: str, work: Work) -> None:
        self.site.compare(name, lambda: work(self.top), self.site.measure(DISK, lambda: work(self.plain)))

    def read_cold_and_cached(self, name: str, directory: str, work: Work) -> None:
        """Without Remora, a cold machine would first download the directory."""
        site, url, downloaded = self.site, f"s3://bucket/{directory}", f"{self.site.directory}/downloaded"

        def download_and_work() -> Any:
            site.s5cmd("cp", f"{url}/*", f"{downloaded}/{directory}/")
            return work(downloaded)

        site.s5cmd("cp", f"{self.plain}/{directory}/", f"{url}/")
        site.cache.cli("reload", self.cold)
        site.compare(f"{name}, cold", lambda: work(self.cold), site.measure(S5CMD, download_and_work))
        self.read(f"{name}, cached", work)


def tree_rows(directories: Directories, inputs: Inputs) -> None:
    files, at = inputs.tree(), directories.site.directory
    write_files(f"{at}/source/tree", files)
    shell("tar cf ../tree.tar tree")(f"{at}/source")

    directories.write(f"tar x of {describe(files)}", shell("tar xf ../tree.tar"), goal=5)
    directories.read(f"find -ls of {describe(files)}", shell("find tree -ls | wc -l"))

    names = inputs.rng.choices([inputs.name() for _ in range(200)], k=inputs.about(20000))
    directories.read(f"{len(names):,} lookups of 200 missing names", lambda top: look_up_missing(top, names))

    path, count = inputs.rng.choice(list(files)), inputs.about(20000)
    directories.read(f"{count:,} opens of one cached file", lambda top: open_repeatedly(f"{top}/tree/{path}", count))

    # The objects stay uncompressed, or zlib would hide the file system.
    directories.write(f"git add and commit of {describe(files)}",
                      shell(f"{GIT} init -q && {GIT} -c core.compression=0 add . && {GIT} commit -qm all"))
    directories.write("mv of that tree with its repository", shell("mv tree moved"))
    directories.write("rm -rf of that tree with its repository", shell("rm -rf moved"))


def small_rows(directories: Directories, inputs: Inputs) -> None:
    files = inputs.tree(500)

    directories.write(f"write of {describe(files)}", lambda top: write_files(f"{top}/small", files))
    directories.read_cold_and_cached(f"cat of {describe(files)}", "small", shell("find small -type f -exec cat {} + | wc -c"))


def large_rows(directories: Directories, inputs: Inputs) -> None:
    data = inputs.large()
    directories.site.memory = len(data)

    directories.write(f"write of {describe(data)}", lambda top: write_files(top, {"large/file": data}))
    directories.read_cold_and_cached(f"read of {describe(data)}", "large", lambda top: read_blocks(f"{top}/large/file"))
    directories.write(f"cp of {describe(data)}", shell("cp large/file copy"))

    offsets = inputs.rng.sample(range(0, len(data) - PAGE, PAGE), inputs.about(3000))
    pages = {offset: inputs.rng.randbytes(PAGE) for offset in offsets}
    directories.write(f"{len(pages):,} scattered writes of 4 KiB", lambda top: write_pages(f"{top}/large/file", pages))


def rows(site: Site, inputs: Inputs) -> None:
    with mounted(site.node, VOLUME) as top, mounted(site.cache, VOLUME, name="cold") as cold:
        directories = Directories(site, top, cold)
        small_rows(directories, inputs)
        tree_rows(directories, inputs)
        large_rows(directories, inputs)
