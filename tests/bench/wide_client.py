"""The C client, beside the system calls that do the same on the local disk. wide_client.c is the program."""
import os
import subprocess
from collections.abc import Callable

from three_nodes import PROGRAMS
from wide_inputs import Files, Inputs, describe, write_files
from wide_table import DISK, VOLUME, Site


def client(verb: str, files: Files, source: str, *target: str) -> Callable[[], int]:
    """The function returns the number of bytes that the program has handled."""
    command, paths = [f"{PROGRAMS}/bench_wide_client", verb, source, *target], "".join(f"{path}\n" for path in files).encode()
    return lambda: int(subprocess.run(command, input=paths, stdout=subprocess.PIPE, check=True).stdout)


def file_rows(site: Site, files: Files, what: str) -> None:
    source, plain = f"{site.directory}/source", f"{site.directory}/plain"
    write_files(source, files)
    for path in files:
        os.makedirs(os.path.dirname(f"{plain}/{path}"), exist_ok=True)

    def compare(name: str, verb: str) -> None:
        local = site.measure(DISK, client(verb, files, source, plain))
        site.compare(name, client(verb, files, source, site.node.socket, VOLUME), local)

    compare(f"put and commit of {what}; write and syncfs", "write")
    compare(f"read of {what}, cached", "read")
    if len(files) > 1:
        compare(f"stat of {what}", "stat")


def rows(site: Site, inputs: Inputs) -> None:
    tree, data = inputs.tree(), inputs.large()
    file_rows(site, tree, describe(tree))
    site.memory = len(data)
    file_rows(site, {inputs.name(): data}, describe(data))
