"""The archive and the wheel that a test installs: those in REMORA_PORTABLE, or else stand-ins with the same layout,
which have the programs of the build and need Debian's libraries."""
import os
import pathlib
import shutil
import subprocess
import tarfile
import tempfile

import roots
import releases
import remora

ARE_REAL = "REMORA_PORTABLE" in os.environ
PACKAGES = [] if ARE_REAL else ["libczmq4", "libexpat1", "libjansson4", "libleveldb1d", "libmicrohttpd12", "libxxhash0"]
PROGRAMS = ["bin/remora", "bin/remora-mountd", "libexec/remora/remora-node"]


def _python(*words: object) -> None:
    subprocess.run(["/usr/bin/python3", "-m", *map(str, words)], check=True, stdout=subprocess.DEVNULL)


def _install_build(tree: pathlib.Path) -> None:
    build = pathlib.Path(remora.REMORA).parent
    for name in PROGRAMS:
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        subprocess.run(["strip", "-o", tree / name, build / os.path.basename(name)], check=True)

    (tree / "libexec/remora/lib").mkdir()
    shutil.copy(__file__, tree / "libexec/remora/lib/libexample.so.1")


def _pack_archive(tree: pathlib.Path, release: str, directory: pathlib.Path) -> None:
    name = f"remora-{release}-linux-{os.uname().machine}"
    with tarfile.open(directory / f"{name}.tar.gz", "w:gz", compresslevel=1) as archive:
        archive.add(tree, name)


def _unpack_wheel(wheel: pathlib.Path, work: pathlib.Path) -> pathlib.Path:
    _python("wheel", "unpack", "--dest", work, wheel)
    return work / f"remora-{releases.own_release()}"


def _replace_in(file: pathlib.Path, old: str, new: str) -> None:
    text = file.read_text(encoding="utf-8")
    assert old in text, f"{file} lacks {old}"
    file.write_text(text.replace(old, new), encoding="utf-8")


def provide_archive(directory: pathlib.Path) -> pathlib.Path:
    if ARE_REAL:
        [real] = roots.FILES.glob("*.tar.gz")
        shutil.copy(real, directory)
    else:
        with tempfile.TemporaryDirectory() as work:
            _install_build(pathlib.Path(work, "tree"))
            _pack_archive(pathlib.Path(work, "tree"), releases.own_release(), directory)

    [archive] = directory.glob("*.tar.gz")
    return archive


def _build_wheel(work: pathlib.Path, directory: pathlib.Path) -> None:
    shutil.copytree(roots.TOP / "node/python", work / "python")
    shutil.copy(roots.TOP / "LICENSE", work / "python")
    _python("pip", "wheel", "--no-index", "--no-deps", "--no-build-isolation", "--wheel-dir", work, work / "python")

    [pure] = work.glob("*.whl")
    tree = _unpack_wheel(pure, work)
    _install_build(tree / f"{tree.name}.data/data")
    _replace_in(tree / f"{tree.name}.dist-info/WHEEL", "py3-none-any", f"py3-none-manylinux_2_31_{os.uname().machine}")
    _python("wheel", "pack", "--dest-dir", directory, tree)


def provide_wheel(directory: pathlib.Path) -> pathlib.Path:
    if ARE_REAL:
        [real] = roots.FILES.glob("*manylinux*.whl")
        shutil.copy(real, directory)
    else:
        with tempfile.TemporaryDirectory() as work:
            _build_wheel(pathlib.Path(work), directory)

    [wheel] = directory.glob("*.whl")
    return wheel


def make_newer_archive(archive: pathlib.Path, directory: pathlib.Path) -> None:
    """The same programs, with the number of `releases.newer_release`."""
    with tempfile.TemporaryDirectory() as work:
        subprocess.run(["tar", "-x", "-f", archive, "-C", work], check=True)
        [tree] = pathlib.Path(work).iterdir()

        for name in PROGRAMS:
            releases.relabel(tree / name)
        _pack_archive(tree, releases.newer_release(), directory)


def make_newer_wheel(wheel: pathlib.Path, directory: pathlib.Path) -> None:
    """Likewise."""
    old, new = releases.own_release(), releases.newer_release()

    with tempfile.TemporaryDirectory() as work:
        tree = _unpack_wheel(wheel, pathlib.Path(work))
        data = (tree / f"remora-{old}.data").rename(tree / f"remora-{new}.data")
        info = (tree / f"remora-{old}.dist-info").rename(tree / f"remora-{new}.dist-info")
        _replace_in(info / "METADATA", f"\nVersion: {old}\n", f"\nVersion: {new}\n")

        for name in PROGRAMS:
            releases.relabel(data / "data" / name)
            (data / "data" / name).chmod(0o755)  # Older releases of `wheel unpack` drop the modes.
        _python("wheel", "pack", "--dest-dir", directory, tree)
