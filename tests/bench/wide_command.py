"""The command line, beside s5cmd on MinIO."""
from collections.abc import Callable

import remora
from wide_inputs import MIB, Files, Inputs, describe, read_files, write_files
from wide_table import S5CMD, VOLUME, Outcome, Site


def command(site: Site, *words: str, node: remora.Node | None = None) -> Callable[[], None]:
    def run() -> None:
        (node or site.node).cli(*words, env=site.minio.environment())

    return run


def s5cmd(site: Site, *words: str) -> Outcome:
    return site.measure(S5CMD, lambda: site.s5cmd(*words))._replace(result=None)


def transfer_rows(site: Site, name: str, files: Files, what: str) -> None:
    """No copy is removed, because ext4 without a journal is slow to create files for some time after that."""
    local, url = f"{site.directory}/{name}", f"s3://bucket/{name}"
    write_files(local, files)

    upload = s5cmd(site, "cp", f"{local}/", f"{url}/")
    site.compare(f"put of {what}", command(site, "put", VOLUME, local, f"/{name}"), upload)

    download = s5cmd(site, "cp", f"{url}/*", f"{local}-downloaded/")
    for state, node in ("cached", site.node), ("cold", site.cache):
        site.compare(f"get of {what}, {state}", command(site, "get", VOLUME, name, f"{local}-{state}", node=node), download)
        assert read_files(f"{local}-{state}") == files

    # The nodes of the site already have this data, and would not store it again.
    with remora.Alone() as empty:
        empty.cli("volume", "create", VOLUME)
        site.our_pids.append(empty.process.pid)
        imported = site.compare(f"import of {what}", command(site, "import", VOLUME, f"{url}/", node=empty), download)
        site.our_pids.remove(empty.process.pid)

    exported = site.compare(f"export of {what}", command(site, "export", f"{VOLUME}:/{name}", f"{url}-exported"), upload, goal=1)
    if len(files) > 1:
        site.add(exported, imported._replace(name="our import"), goal=1)


def metadata_rows(site: Site, inputs: Inputs) -> None:
    """The volume must be empty."""
    files, local, url = inputs.tree(500), f"{site.directory}/small", "s3://bucket/small"
    what, export = describe(files), command(site, "export", f"{VOLUME}:/small", url)
    write_files(local, files)
    site.node.cli("put", VOLUME, local, "/small")
    export()

    site.compare(f"ls -R of {what}", command(site, "ls", "-R", VOLUME, "small"), s5cmd(site, "ls", f"{url}/*"))
    site.compare(f"export of {what} that are unchanged", export, s5cmd(site, "sync", "--size-only", f"{local}/", f"{url}/"))

    # A bucket can keep a version, or give it to another team, only as a copy.
    copy = s5cmd(site, "cp", f"{url}/*", "s3://bucket/copy/")
    site.compare(f"tag of {what}", command(site, "tag", VOLUME, "first"), copy)
    site.compare(f"volume clone of {what}", command(site, "volume", "clone", VOLUME, "clone"), copy)
    site.compare(f"cp -r of {what}", command(site, "cp", "-r", VOLUME, "small", "copy"), copy)

    site.compare(f"rm -r of {what}", command(site, "rm", "-r", VOLUME, "copy"), s5cmd(site, "rm", "s3://bucket/copy/*"))
    site.compare(f"restore of {what}", command(site, "restore", VOLUME, "copy"), copy)


def single_rows(site: Site, inputs: Inputs) -> None:
    files, local = inputs.tree(30), f"{site.directory}/single"
    write_files(local, files)

    def put() -> None:
        for path in files:
            site.node.cli("put", VOLUME, f"{local}/{path}", f"/single/{path}")

    def upload() -> None:
        for path in files:
            site.s5cmd("cp", f"{local}/{path}", f"s3://bucket/single/{path}")

    site.compare(f"put of {describe(files)}, one by one", put, site.measure(S5CMD, upload))
    site.compare(f"cat of {describe(files)}, one by one",
                 lambda: [site.node.cli("cat", VOLUME, f"single/{path}").stdout for path in files],
                 site.measure(S5CMD, lambda: [site.s5cmd("cat", f"s3://bucket/single/{path}") for path in files]))


def rows(site: Site, inputs: Inputs) -> None:
    metadata_rows(site, inputs)

    files, data = inputs.tree(), inputs.large(256 * MIB)
    transfer_rows(site, "tree", files, describe(files))
    single_rows(site, inputs)

    site.memory = len(data)
    transfer_rows(site, "large", {inputs.name(): data}, describe(data))
