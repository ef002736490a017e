"""The command line, beside s5cmd on MinIO."""
from collections.abc import Callable

import remora
from wide_inputs import Files, Inputs, describe, read_files, write_files
from wide_table import VOLUME, Site

S5CMD = "s5cmd"


def command(site: Site, *words: str, node: remora.Node | None = None) -> Callable[[], None]:
    def run() -> None:
        (node or site.node).cli(*words, env=site.minio.environment())

    return run


def s5cmd(site: Site, *words: str) -> Callable[[], None]:
    def run() -> None:
        site.s5cmd(*words)

    return run


def transfer_rows(site: Site, name: str, files: Files, what: str) -> None:
    """Afterwards, the volume and the bucket have the files in the directory `name`."""
    local, url = f"{site.directory}/{name}", f"s3://bucket/{name}"
    write_files(local, files)
    _, upload = site.compare(f"put of {what}", command(site, "put", VOLUME, local, f"/{name}"),
                             S5CMD, s5cmd(site, "cp", f"{local}/", f"{url}/"))

    # No copy is removed, because ext4 without a journal is slow to create files for some time after that.
    download, _ = site.measure(s5cmd(site, "cp", f"{url}/*", f"{local}-downloaded/"), is_ours=False)
    for state, node in ("cached", site.node), ("cold", site.cache):
        cost, _ = site.measure(command(site, "get", VOLUME, name, f"{local}-{state}", node=node), is_ours=True)
        assert read_files(f"{local}-{state}") == files
        site.add(f"get of {what}, {state}", cost, S5CMD, download)

    # The nodes of the site already have this data, and would not store it again.
    with remora.Alone() as empty:
        empty.cli("volume", "create", VOLUME)
        site.our_pids.append(empty.process.pid)
        imported, _ = site.measure(command(site, "import", VOLUME, f"{url}/", node=empty), is_ours=True)
        site.our_pids.remove(empty.process.pid)
    site.add(f"import of {what}", imported, S5CMD, download)

    exported, _ = site.measure(command(site, "export", f"{VOLUME}:/{name}", f"{url}-exported"), is_ours=True)
    site.add(f"export of {what}", exported, S5CMD, upload, goal=1)
    if len(files) > 1:
        site.add(f"export of {what}", exported, "our import", imported, goal=1)


def tree_rows(site: Site, inputs: Inputs) -> None:
    files = inputs.tree()
    what = describe(files)
    transfer_rows(site, "tree", files, what)

    site.compare(f"ls -R of {what}", command(site, "ls", "-R", VOLUME, "tree"),
                 S5CMD, s5cmd(site, "ls", "s3://bucket/tree/*"))
    site.compare(f"export of {what} that are unchanged", command(site, "export", f"{VOLUME}:/tree", "s3://bucket/tree-exported"),
                 S5CMD, s5cmd(site, "sync", "--size-only", "s3://bucket/tree/*", "s3://bucket/tree-exported/"))

    # A bucket can keep a version, or give it to another team, only as a copy.
    _, copy = site.compare(f"cp -r of {what}", command(site, "cp", "-r", VOLUME, "tree", "copy"),
                           S5CMD, s5cmd(site, "cp", "s3://bucket/tree/*", "s3://bucket/copy/"))
    site.compare(f"rm -r of {what}", command(site, "rm", "-r", VOLUME, "copy"), S5CMD, s5cmd(site, "rm", "s3://bucket/copy/*"))
    for name, words in ("tag", ["tag", VOLUME, "first"]), ("volume clone", ["volume", "clone", VOLUME, "clone"]):
        cost, _ = site.measure(command(site, *words), is_ours=True)
        site.add(f"{name} of {what}", cost, S5CMD, copy)


def single_rows(site: Site, inputs: Inputs) -> None:
    files, local = inputs.tree(30), f"{site.directory}/single"
    write_files(local, files)

    def put() -> None:
        for path in files:
            site.node.cli("put", VOLUME, f"{local}/{path}", f"/single/{path}")

    def upload() -> None:
        for path in files:
            site.s5cmd("cp", f"{local}/{path}", f"s3://bucket/single/{path}")

    site.compare(f"put of {describe(files)}, one by one", put, S5CMD, upload)
    site.compare(f"cat of {describe(files)}, one by one",
                 lambda: [site.node.cli("cat", VOLUME, f"single/{path}").stdout for path in files],
                 S5CMD, lambda: [site.s5cmd("cat", f"s3://bucket/single/{path}") for path in files])


def rows(site: Site, inputs: Inputs) -> None:
    tree_rows(site, inputs)
    single_rows(site, inputs)

    data = inputs.large()
    site.memory = len(data)
    transfer_rows(site, "large", {inputs.name(): data}, describe(data))
