"""remora://VOLUME/PATH for pandas, Dask, zarr and every other library that opens URLs through fsspec. pyarrow needs
fsspec+remora://VOLUME/PATH.

    pandas.read_parquet("remora://tables/2026/part-0.parquet")

remora://s3://BUCKET/KEY and remora://hf://OWNER/NAME/PATH read through the volume that has this origin.

fsspec has no commit call. Each written file is therefore committed when it is closed, and pipe, put, mkdir, rm, mv
and cp commit before they return. The files that a `with fs.transaction:` block writes, moves or removes are committed
at its end, with one commit per volume, and not at all if the block raises.

A removal or move *joins* its volume to the transaction. A program that replaces a directory goes on to test, list and create it,
so all later calls in that volume use the transaction's view.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import inspect
import itertools
import logging
import os
import posixpath
import re
from collections.abc import Collection, Iterable, Iterator
from contextvars import ContextVar
from datetime import datetime, timezone
from fnmatch import fnmatchcase
from glob import has_magic
from typing import Any, Callable

from fsspec import __version__ as _fsspec_version  # type: ignore
from fsspec.callbacks import NoOpCallback  # type: ignore
from fsspec.compression import compr  # type: ignore
from fsspec.core import get_compression  # type: ignore
from fsspec.implementations.local import LocalFileSystem  # type: ignore
from fsspec.spec import AbstractBufferedFile, AbstractFileSystem  # type: ignore
from fsspec.utils import isfilelike, other_paths, stringify_path  # type: ignore

from . import caches, origins
from .connection import default_socket
from .downloads import Download, Found, in_turn
from .edits import Edits, NewFiles, Place, error_at
from .errors import Error, Invalid
from .publishing import Publication, RemoraTransaction
from .streams import Held, Reader, open_complete, open_local
from .transfers import Transfer, load, report_each, save
from .view import View, call, list_volumes
from .wrappers import callers
from .writers import CompressingWriter, Mode, TextWriter, abandoning

_log = logging.getLogger("remora")
_SORTS_SOURCES = [int(number) for number in re.findall(r"\d+", _fsspec_version)] < [2023, 9]
_FLATTENS_LISTS = "flatten" in inspect.signature(other_paths).parameters
_TYPES = {"file": "file", "directory": "directory", "symlink": "link"}

# The views that the running call has opened, by socket and volume. None: each lookup opens its own.
_shared_views: ContextVar[dict[tuple[str, str], View] | None] = ContextVar("remora_views", default=None)


@contextlib.contextmanager
def _one_snapshot() -> Iterator[None]:
    """Lets a call that reads many paths see one commit of each volume, and ask the voters only once."""
    views = _shared_views.get()
    token = _shared_views.set({} if views is None else views)
    try:
        yield
    finally:
        _shared_views.reset(token)


def _is_outage(problem: OSError) -> bool:
    """Whether an error says nothing about the path. fsspec would report such a path as missing or empty."""
    return isinstance(problem, Error) and not isinstance(problem, Invalid)


def _is_for_pyarrow() -> bool:
    """pyarrow selects the files of a dataset by their type, and silently ignores the type "link"."""
    return any(frame.f_globals.get("__name__") == "pyarrow.fs" for frame in callers())


def _is_for_block_cache() -> bool:
    """`blockcache::` replaces the cache of a file, which must therefore be one of fsspec's own class."""
    names = ((frame.f_globals.get("__name__"), frame.f_code.co_name) for frame in callers())
    return ("fsspec.implementations.cached", "_open") in names


class _PicklableReader(Reader):
    """Dask and xarray send open files to their workers. A copy opens the path again, at the same position."""

    def __init__(self, fs: RemoraFileSystem, path: str, version: str | None = None) -> None:
        view, found, entry = fs._find_file(path)
        current = entry.get("content") or entry["stamp"]  # An inline file has no content id.
        if version not in (None, current):  # The workers of one job must not read different versions.
            raise Error(errno.ESTALE, f"{path} was changed after it was opened; open it again")
        # A program that reads a few columns of a large table does not need the rest of it on this node.
        # But the view of a transaction is not held, and may end before the file is closed.
        if not view.held:
            super().__init__(open_local(view, found))
        else:
            super().__init__(open_complete(view, found) if entry["complete"] else Held(view, found))
        self._origin = (fs, path, current)

    def __reduce_ex__(self, _protocol: object) -> tuple[Any, ...]:
        return type(self), self._origin, self.tell()

    def __setstate__(self, position: int) -> None:
        self.seek(position)


class _BlockReader(AbstractBufferedFile):  # type: ignore[misc]  # fsspec has no types
    def __init__(self, fs: RemoraFileSystem, path: str, reader: Reader, block_size: int | None) -> None:
        self._reader = reader
        super().__init__(fs, path, block_size=block_size or "default", cache_type="none", size=reader.size)

    def _fetch_range(self, start: int, end: int) -> bytes:
        self._reader.seek(start)
        return self._reader.read(max(0, end - start))

    def close(self) -> None:
        self._reader.close()
        super().close()


class _WalkFailed(Exception):
    """Carries an outage through fsspec's `walk`, which ignores every OSError."""


class _Pairing:
    """Stands in for the file system in fsspec's `copy`, `get` or `put`, to learn which target it assigns to each
    source. The rules for patterns, lists and trailing slashes depend on the version of fsspec."""

    def __init__(self, fs: RemoraFileSystem, source: Any = None) -> None:
        self.pairs: list[tuple[Any, Any]] = []
        self._fs, self._source = fs, source
        is_literal = isinstance(source, str) and _is_literal(fs, source)
        # fsspec gets this source, because it would choose the targets of a pattern for the real one.
        self.source = source.translate(str.maketrans("[?", "__")) if is_literal else source

    def __getattr__(self, name: str) -> Any:
        return getattr(self._fs, name)

    def expand_path(self, _source: Any, *arguments: Any, **options: Any) -> list[str]:
        """If the sources have no common prefix, fsspec 2022.11 appends each to the target without a separator. So
        sources in several volumes get a leading slash."""
        paths = self._fs.expand_path(self._source, *arguments, **options)
        root = "/" if len({self._fs._place(path).volume for path in paths}) > 1 else ""
        return [root + path for path in paths]

    def cp_file(self, path1: Any, path2: Any, **_options: Any) -> None:
        self.pairs.append((path1, path2))

    get_file = put_file = cp_file


def _as_text(paths: Any) -> Any:
    return [stringify_path(path) for path in paths] if isinstance(paths, (list, tuple)) else stringify_path(paths)


def _as_list(paths: Any) -> list[str]:
    text = _as_text(paths)
    return text if isinstance(text, list) else [text]


def _align(sources: Any, targets: Any, normalize: Callable[[str], str]) -> tuple[Any, Any]:
    """Older versions of fsspec sort a list of sources, but not their targets. This sorts the pairs for them."""
    if _SORTS_SOURCES and isinstance(sources, list) and isinstance(targets, list) and len(sources) == len(targets):
        order = sorted(range(len(sources)), key=lambda i: normalize(sources[i]))
        return [sources[i] for i in order], [targets[i] for i in order]
    return sources, targets


def _is_literal(fs: AbstractFileSystem, path: str) -> bool:
    return has_magic(path) and "*" not in path and fs.exists(path)


def _expand(fs: AbstractFileSystem, paths: list[str], recursive: bool, maxdepth: int | None, **options: Any) -> list[str]:
    """As fsspec's `expand_path`, but an existing name with brackets or a question mark is not a pattern."""
    found = {path for path in paths if _is_literal(fs, path)}
    others = [path for path in paths if path not in found]
    for path in list(found) if recursive else ():
        found.update(fs.find(path, maxdepth=maxdepth, withdirs=True))
    try:
        found.update(AbstractFileSystem.expand_path(fs, others, recursive, maxdepth, **options))
    except FileNotFoundError:
        if not found:
            raise
    return sorted(found)


def _resolve(edits: Edits, place: Place) -> Place:
    """Follows the symbolic links in a path, up to its first pattern."""
    names = place.path.split("/")
    fixed = list(itertools.takewhile(lambda name: not has_magic(name), names))
    try:
        found, _ = edits.locate(Place(place.volume, "/".join(fixed)), follow=True)
    except OSError:  # The edit reports it.
        return place
    return Place(place.volume, posixpath.join(found.path, *names[len(fixed) :]))


def _selects(pattern: Place, file: Place) -> bool:
    """Whether a pattern matches the file or a directory above it."""

    def matches(patterns: list[str], names: list[str]) -> bool:
        if not patterns or not names:
            return not patterns
        if "**" in patterns[0] and (matches(patterns, names[1:]) or (patterns[0] == "**" and matches(patterns[1:], names))):
            return True
        return fnmatchcase(names[0], patterns[0]) and matches(patterns[1:], names[1:])

    return matches(str(pattern).split("/"), str(file).split("/"))


class RemoraFileSystem(AbstractFileSystem):  # type: ignore[misc]  # fsspec has no types
    """`socket` is the node's socket. The default is REMORA_SOCKET, or else the user's default socket."""

    protocol = "remora"
    root_marker = ""
    cachable = True

    def __init__(self, socket: str | None = None, **options: Any) -> None:
        super().__init__(**options)
        self._socket = socket or default_socket()
        self._transaction: RemoraTransaction | None = None

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(one) for one in path]
        text = stringify_path(path)
        for prefix in ("remora://", "remora::"):
            if text.startswith(prefix):
                text = text[len(prefix) :]
        return "/".join(name for name in text.split("/") if name not in ("", "."))

    def _is_url(self, path: Any) -> bool:
        scheme = self._strip_protocol(path).partition("/")[0]
        return origins.is_url(f"{scheme}//")  # One slash of the scheme has been stripped.

    def _place(self, path: Any) -> Place:
        volume, _, inside = self._strip_protocol(path).partition("/")
        if self._is_url(path):
            slashes = "///" if volume == "file:" else "//"  # They have been stripped.
            volume, inside = origins.resolve(self._socket, f"{volume}{slashes}{inside}")
        return Place(volume, inside)

    def _has_joined(self, places: Iterable[Place]) -> bool:
        """Whether the open transaction has joined the volume of one of these paths."""
        return bool(self._intrans) and any(place.volume in self.transaction.publication.joined for place in places)

    # Reading

    def _find(self, path: Any, follow: bool) -> Found:
        """Returns a view of the latest commit, the path without symbolic links, and its entry.

        A view does not outlast its call, because the name of a volume can pass to another volume at any time."""
        place = self._place(path)
        if not place.volume:
            raise IsADirectoryError(errno.EISDIR, "the URL names no volume; use remora://VOLUME/PATH")

        if self._has_joined([place]):
            view = self.transaction.publication.view(place.volume)
            found, entry = view.locate(place.path, follow)
            if entry is None:
                raise error_at(errno.ENOENT, place)
            return view, found, entry

        view, views, is_current = View(self._socket, volume=place.volume, read_only=True), _shared_views.get(), True
        if self._is_url(path):  # It may bring a new listing, which an earlier view would lack.
            is_current = origins.open_for_read(self._socket, place.volume, place.path)
        elif views is not None:
            view = views.setdefault((self._socket, place.volume), view)

        found, entry = view.locate(place.path, follow)
        if entry is None and not is_current:
            view.close()
            origins.open_path(self._socket, place.volume, place.path, required=False)
            view = View(self._socket, volume=place.volume, read_only=True)
            found, entry = view.locate(place.path, follow)
        if entry is None:
            raise error_at(errno.ENOENT, place)

        view.held = True  # A restart of the node is then an error, instead of another version in the middle of a read.
        return view, found, entry

    def _find_file(self, path: Any) -> Found:
        view, found, entry = self._find(path, follow=True)
        if entry["kind"] == "directory":
            raise error_at(errno.EISDIR, self._place(path))
        return view, found, entry

    @staticmethod
    def _described(name: str, entry: dict[str, Any]) -> dict[str, Any]:
        return {
            "name": name,
            "size": entry["size"] if entry["kind"] == "file" else 0,
            "type": _TYPES.get(entry["kind"], "other"),
            "mode": entry["mode"],
            "mtime": entry["mtime_ns"] / 1e9,
        }

    def info(self, path: str, **_options: Any) -> dict[str, Any]:
        """Describes a symbolic link itself."""
        return self._info(path, follow=_is_for_pyarrow())

    def _info(self, path: str, follow: bool) -> dict[str, Any]:
        name = self._strip_protocol(path)
        if not name:
            return {"name": "", "size": 0, "type": "directory"}
        return self._described(name, self._find(name, follow)[2])

    def _type(self, path: str, follow: bool) -> str | None:
        try:
            return str(self._info(path, follow)["type"])
        except OSError as problem:
            if _is_outage(problem):
                raise
            return None

    def exists(self, path: str, **_options: Any) -> bool:
        return self._type(path, follow=False) is not None

    def isfile(self, path: str) -> bool:
        return self._type(path, follow=True) == "file"

    def isdir(self, path: str) -> bool:
        return self._type(path, follow=True) == "directory"

    def size(self, path: str) -> int:
        return int(self._info(path, follow=True)["size"])

    def modified(self, path: str) -> datetime:
        return datetime.fromtimestamp(self._info(path, follow=True)["mtime"], timezone.utc)

    def created(self, path: str) -> datetime:
        """Returns the modification time, because a volume stores no creation time."""
        return self.modified(path)

    def ukey(self, path: str) -> str:
        return str(self._find(path, follow=True)[2]["stamp"])

    def ls(self, path: str, detail: bool = True, _walks: bool = False, **_options: Any) -> list[Any]:
        """Lists a symbolic link itself, unless the path ends with a slash."""
        try:
            found = self._list(self._strip_protocol(path), follow=_walks or stringify_path(path).endswith("/"))
        except OSError as problem:
            if _walks and _is_outage(problem):
                raise _WalkFailed from problem
            raise
        return found if detail else [entry["name"] for entry in found]

    def _list(self, name: str, follow: bool) -> list[dict[str, Any]]:
        if not name:
            return [{"name": one["name"], "size": 0, "type": "directory"} for one in list_volumes(self._socket)]
        view, path, entry = self._find(name, follow)
        if entry["kind"] != "directory":
            return [self._described(name, entry)]
        found = {entry["name"]: entry for entry in view.entries(path)}
        if _is_for_pyarrow():
            for link in [link for link, entry in found.items() if entry["kind"] == "symlink"]:
                with contextlib.suppress(FileNotFoundError, NotADirectoryError, Invalid):  # A broken link stays a link.
                    target = view.call("fs.stat", path=f"{path}/{link}", follow=True)[0]
                    if target["kind"] == "file":  # A link to a directory could make the walk endless.
                        found[link] = target
        return [self._described(f"{name}/{one}", entry) for one, entry in found.items()]

    def walk(self, path: str, *arguments: Any, **options: Any) -> Iterator[Any]:
        """Follows a symbolic link at `path`, but no links below it."""
        try:
            yield from super().walk(path, *arguments, **{**options, "_walks": True})
        except _WalkFailed as failure:
            handler = options.get("on_error")
            if callable(handler):
                handler(failure.__cause__)
            elif handler != "omit":
                raise failure.__cause__ or failure from None

    @_one_snapshot()
    def find(self, *arguments: Any, **options: Any) -> Any:
        return super().find(*arguments, **options)

    @_one_snapshot()
    def sizes(self, paths: Iterable[str]) -> list[int]:
        return [self.size(path) for path in paths]

    @_one_snapshot()
    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None, **options: Any) -> list[str]:
        paths = self._strip_protocol(_as_list(path) if isinstance(path, (str, os.PathLike)) else list(path))
        return _expand(self, paths, recursive, maxdepth, **options)

    # Reading whole files and ranges

    def _download(self, path: Any, start: int | None = None, end: int | None = None) -> Download:
        return Download(functools.partial(self._find_file, path), start, end)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
        """`start` and `end` have the same meaning as in a slice."""
        if options.get("compression"):
            return bytes(super().cat_file(path, start, end, **options))
        with contextlib.closing(self._download(path, start, end)) as download:
            return download.read()

    @_one_snapshot()
    def cat_ranges(
        self, paths: list[str], starts: Any, ends: Any, max_gap: None = None, on_error: str = "return", **options: Any
    ) -> list[bytes | OSError]:
        if options.get("compression") or max_gap is not None or not isinstance(paths, list):
            return list(super().cat_ranges(paths, starts, ends, max_gap, on_error=on_error, **options))

        starts, ends = (bound if isinstance(bound, list) else [bound] * len(paths) for bound in (starts, ends))
        if not len(paths) == len(starts) == len(ends):
            raise Invalid(f"{len(paths)} paths, {len(starts)} starts, {len(ends)} ends; pass lists of equal length")

        results: list[bytes | OSError] = []
        with in_turn(map(self._download, paths, starts, ends)) as downloads:
            for download in downloads:
                try:
                    results.append(download.read())
                except OSError as problem:
                    if on_error != "return":
                        raise
                    results.append(problem)
        return results

    @_one_snapshot()
    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **options: Any) -> Any:
        if options.get("compression"):
            return super().cat(path, recursive, on_error, **options)

        start, end = options.pop("start", None), options.pop("end", None)
        paths = self.expand_path(path, recursive, options.get("maxdepth"))
        if not isinstance(path, list) and paths == [self._strip_protocol(path)]:
            return self.cat_file(paths[0], start, end)

        results = self.cat_ranges(paths, start, end, on_error="raise" if on_error == "raise" else "return")
        return {path: data for path, data in zip(paths, results) if isinstance(data, bytes) or on_error == "return"}

    @_one_snapshot()
    def get(
        self, rpath: Any, lpath: Any, recursive: bool = False, callback: Any = None, *arguments: Any, **options: Any
    ) -> None:
        rpath, lpath = _align(rpath, lpath, self._strip_protocol)
        pairing = _Pairing(self, rpath)
        AbstractFileSystem.get(pairing, pairing.source, lpath, recursive, NoOpCallback(), *arguments, **options)
        transfers = report_each(pairing.pairs, callback)

        if options.get("compression") or any(isfilelike(target) for _, target in pairing.pairs):
            for source, target, progress in transfers:
                self.get_file(source, target, callback=progress, compression=options.get("compression"))
            return

        with in_turn(self._download(source) for source, _ in pairing.pairs) as downloads:
            for transfer, download in zip(transfers, downloads):
                save(download, transfer)

    # Writing whole files

    def _needs_open(self, options: dict[str, Any]) -> bool:
        """Only a file object can compress, or wait for a later commit."""
        return bool(self._intrans or options.get("compression") or not options.get("autocommit", True))

    def pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        self.pipe({path: value}, mode=mode, **options)

    def pipe(self, path: Any, value: Any = None, mode: str = "overwrite", **options: Any) -> None:
        values = path if isinstance(path, dict) else {path: value}
        if self._needs_open(options):
            for target, data in values.items():
                with self.open(target, "xb" if mode == "create" else "wb", **options) as file:
                    file.write(data)
            return

        # Requests may overtake each other, so only the last value of a path is sent.
        places = {self._place(target): memoryview(data) for target, data in values.items()}
        with Edits(self._socket) as edits, NewFiles(edits, exclusive=mode == "create") as files:
            for place, data in places.items():
                files.add_bytes(place, data)

    def put_file(self, lpath: Any, rpath: Any, callback: Any = None, **options: Any) -> None:
        self._upload([Transfer(lpath, rpath, callback or NoOpCallback())], options)

    def put(
        self, lpath: Any, rpath: Any, recursive: bool = False, callback: Any = None, *arguments: Any, **options: Any
    ) -> None:
        lpath, rpath = _align(lpath, rpath, os.path.abspath)
        pairing, local = _Pairing(self), LocalFileSystem()
        if any(_is_literal(local, local._strip_protocol(path)) for path in _as_list(lpath)):
            pairing.pairs = self._pair_literal(lpath, rpath, recursive, arguments[0] if arguments else options.get("maxdepth"))
        else:
            AbstractFileSystem.put(pairing, lpath, rpath, recursive, NoOpCallback(), *arguments, **options)
        options.pop("maxdepth", None)

        last_pairs = {target: (source, target) for source, target in pairing.pairs}  # as in `pipe`
        self._upload(report_each(list(last_pairs.values()), callback), options)

    def _pair_literal(self, lpath: Any, rpath: Any, recursive: bool, maxdepth: int | None) -> list[tuple[str, str]]:
        """Assigns the targets that fsspec's `put` gives to ordinary names. That method expands its sources in a file system of
        its own, so `_Pairing` cannot keep it from reading a name as a pattern."""
        local, target = LocalFileSystem(), self._strip_protocol(_as_text(rpath))
        named = [local._strip_protocol(path) for path in _as_list(lpath)]
        if isinstance(lpath, list) and isinstance(target, list):
            return list(zip(named, target))

        sources = _expand(local, named, recursive, maxdepth)
        is_into_directory = isinstance(target, str) and self.isdir(target)
        if not _FLATTENS_LISTS:  # These older versions also ignore trailing slashes.
            return list(zip(sources, other_paths(sources, target, exists=is_into_directory)))

        if not isinstance(lpath, str):
            return list(zip(sources, other_paths(sources, target, flatten=True)))

        if not recursive or maxdepth is not None:
            sources = [source for source in sources if not local.isdir(source)]
        keeps_name = (is_into_directory or str(rpath).endswith("/")) and not lpath.endswith("/")
        return list(zip(sources, other_paths(sources, target, exists=keeps_name))) if sources else []

    def _upload(self, transfers: Iterable[Transfer], options: dict[str, Any]) -> None:
        volumes: set[str] = set()  # that are known to exist
        with Edits(self._socket) as edits, NewFiles(edits, exclusive=options.get("mode") == "create") as files:
            for transfer in transfers:
                if caches.upload(self, os.fspath(transfer.source), transfer.target):
                    continue
                if self._needs_open(options):
                    super().put_file(transfer.source, transfer.target, callback=transfer.progress, **options)
                    continue

                # fsspec's own `put` calls `makedirs` for a directory or a file's parent, which creates a volume.
                place, is_directory = self._place(transfer.target), os.path.isdir(transfer.source)
                root = Place(place.volume, "")
                is_at_root = place == root if is_directory else place.parents() == [root]
                if is_at_root and place.volume not in volumes:
                    self._make(root, exist_ok=True, parents=True)
                    volumes.add(place.volume)

                if is_directory:
                    edits.make_directory(place)
                else:
                    load(files, place, transfer)

    # File objects

    def open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        cache_options: dict[str, Any] | None = None,
        compression: str | None = None,
        **options: Any,
    ) -> Any:
        """The layers that fsspec puts around a file for text and compression cannot abandon or commit it."""
        parsed = Mode.parse(mode)
        if not parsed.writes:
            return super().open(path, mode, block_size, cache_options, compression, **options)
        compression = get_compression(self._strip_protocol(path), compression)
        file = self._open(path, mode, autocommit=options.get("autocommit", not self._intrans))
        publication = file.destination.publication
        if compression is not None:
            with abandoning(file):
                file = CompressingWriter(file, compr[compression](file, mode=parsed.letter))
        if not parsed.binary:
            with abandoning(file):
                file = TextWriter(file, **{key: options.get(key) for key in ("encoding", "errors", "newline")})
        publication.files.add(file)
        if not publication.autocommit and not self._intrans:
            self.transaction.files.append(publication)
        return file

    def _open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        autocommit: bool = True,
        cache_options: dict[str, Any] | None = None,
        **options: Any,
    ) -> Any:
        parsed = Mode.parse(mode)
        if parsed.writes:
            joins = self._intrans and not autocommit
            publication = self.transaction.publication if joins else Publication(self._socket, autocommit)
            return publication.open(self._place(path), parsed)
        reader = _PicklableReader(self, path)
        if options.get("cache_type") == "none" and _is_for_block_cache():
            return _BlockReader(self, path, reader, block_size)
        return reader

    @property
    def transaction(self) -> RemoraTransaction:
        if self._transaction is None:
            self._transaction = RemoraTransaction(self, self._socket)
        return self._transaction

    def start_transaction(self) -> RemoraTransaction:
        self.transaction.start()
        return self.transaction

    def end_transaction(self) -> None:
        self.transaction.complete()

    # Directories, removal, copies and moves

    def _edits(self, places: Collection[Place], removes: bool = False) -> contextlib.AbstractContextManager[Edits]:
        """The edits of a call that names these paths. They are committed at its end, unless it joins the transaction."""
        if (removes and self._intrans) or self._has_joined(places):
            return self.transaction.publication.joining({place.volume for place in places})
        return Edits(self._socket)

    def mkdir(self, path: str, create_parents: bool = True, **_options: Any) -> None:
        self._make(self._place(path), False, create_parents)

    def makedirs(self, path: str, exist_ok: bool = False) -> None:
        self._make(self._place(path), exist_ok, True)

    def _make(self, place: Place, exist_ok: bool, parents: bool) -> None:
        if not place.path:
            call(self._socket, "volume.create", name=place.volume, if_missing=exist_ok)
            return
        with self._edits([place]) as edits:
            edits.make_directory(place, exist_ok, parents)

    def _remove_one(self, path: str, directory: bool) -> None:
        volume, inside = self._place(path)
        if not inside:
            raise PermissionError(errno.EPERM, "use `remora volume delete` to remove a volume", volume)
        with self._edits([Place(volume, inside)], removes=True) as edits:
            edits.remove([Place(volume, inside)], directory=directory)

    def rmdir(self, path: str) -> None:
        self._remove_one(path, directory=True)

    def rm_file(self, path: str) -> None:
        self._remove_one(path, directory=False)

    def rm(self, path: str | list[str], recursive: bool = False, maxdepth: int | None = None) -> None:
        named = {self._place(one) for one in _as_list(path)}
        if not named:  # as after a glob without a match
            return

        with self._edits(named, removes=True) as edits:
            paths = self.expand_path(_as_text(path), recursive=recursive and maxdepth is not None, maxdepth=maxdepth)
            places = [place for place in map(self._place, paths) if place.path or place in named]  # "v/**" matches v, too.
            if maxdepth is not None:  # The expansion has followed links to directories.
                links = {place for place in places if self._type(str(place), follow=False) == "link"}
                places = [place for place in places if links.isdisjoint(place.parents())]
            if recursive and maxdepth is not None:
                places = self._without_occupied(places)
            edits.remove(places, recursive=recursive and maxdepth is None)

    def _without_occupied(self, places: list[Place]) -> list[Place]:
        """A removal with `maxdepth` keeps each directory that has deeper entries."""
        directories = [place for place in places if self._type(str(place), follow=False) == "directory"]
        entries = {self._place(path) for place in directories for path in self.ls(str(place), detail=False)}
        occupied = {parent for entry in entries.difference(places) for parent in entry.parents()}
        return [place for place in places if place not in occupied]

    def _pair(self, path1: Any, path2: Any, recursive: bool, maxdepth: int | None) -> list[tuple[Place, Place]]:
        sources, targets = _align(path1, path2, self._strip_protocol)
        pairing = _Pairing(self, sources)
        with _one_snapshot():
            AbstractFileSystem.copy(pairing, pairing.source, targets, recursive=recursive, maxdepth=maxdepth)

        pairs = [(self._place(source), self._place(target)) for source, target in pairing.pairs]
        if targets != path2:  # The caller's order matters if one pair replaces the source of another.
            order = {self._place(target): i for i, target in enumerate(path2)}
            pairs.sort(key=lambda pair: order[pair[1]])
        return pairs

    @contextlib.contextmanager
    def _copying(self, named: Collection[Place], targets: Any, action: str) -> Iterator[Edits]:
        """The edits of a copy. Warns if its sources would have included a file of the open transaction."""
        places = [*named, *map(self._place, _as_list(targets))]
        files = self.transaction.publication.places() if self._intrans and not self._has_joined(places) else []
        with self._edits(places) as edits:
            patterns = [_resolve(edits, place) for place in named] if files else []
            try:
                yield edits
            finally:
                sources = {*edits.sources, *patterns}
                patterns = [pattern for pattern in patterns if has_magic(pattern.path)]
                for file in files:
                    if not sources.isdisjoint([file, *file.parents()]) or any(_selects(one, file) for one in patterns):
                        _log.warning("%s ignores what the open transaction has written to %s", action, file)
                        break

    def cp_file(self, path1: str, path2: str, **_options: Any) -> None:
        with self._copying([self._place(path1)], path2, "cp_file") as edits:
            edits.copy(self._place(path1), self._place(path2), follow=True)

    def copy(
        self,
        path1: Any,
        path2: Any,
        recursive: bool = False,
        maxdepth: int | None = None,
        on_error: str | None = None,
        **_options: Any,
    ) -> None:
        """Follows the symbolic links that the caller names. Links inside a copied tree stay links."""
        path1, path2 = _as_text(path1), _as_text(path2)
        named = {self._place(path) for path in _as_list(path1)}
        links: set[Place] = set()
        with self._copying(named, path2, "copy") as edits:
            for source, target in self._pair(path1, path2, recursive, maxdepth):
                follow = source in named or not recursive
                try:
                    if links.isdisjoint(source.parents()) and edits.copy(source, target, follow) == "symlink":
                        links.add(source)
                except FileNotFoundError:
                    # As in fsspec, a missing source can be ignored. A missing target volume cannot.
                    if (on_error or ("ignore" if recursive else "raise")) == "raise" or not self.exists(target.volume):
                        raise

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **_options: Any) -> None:
        """fsspec copies and then removes the source, including files that it has not copied. This method renames."""
        path1, path2 = _as_text(path1), _as_text(path2)
        if self._intrans and self._move_in_transaction(path1, path2, maxdepth):
            return

        listed = {self._place(path) for path in _as_list(path1)}
        with self._edits([*listed, *map(self._place, _as_list(path2))], removes=True) as edits:
            pairs, whole = self._pair_moves(path1, path2, recursive, maxdepth)
            for source, _ in pairs if self._intrans else ():
                if self.transaction.publication.files_at(source):
                    raise Invalid(f"the transaction has written {source}; move it alone, and within its volume")
            edits.move(pairs, listed, whole)

    def _pair_moves(self, path1: Any, path2: Any, recursive: bool, maxdepth: int | None) -> tuple[list[tuple[Place, Place]], bool]:
        """Returns the sources with their targets, and whether a directory can be renamed with all its entries."""
        if isinstance(path1, list) and isinstance(path2, list):
            if len(path1) != len(path2):
                raise Invalid(f"cannot move {len(path1)} sources to {len(path2)} targets; pass lists of equal length")
            pairs = [pair for one, to in zip(path1, path2) for pair in self._pair_move(one, to, maxdepth, listed=True)]
        elif isinstance(path1, list) or isinstance(path2, list) or (has_magic(path1) and not self.exists(path1)):
            for path in _as_list(path1):  # fsspec would skip a missing source, and the entries of a directory.
                if (not has_magic(path) or _is_literal(self, path)) and self._info(path, follow=False)["type"] == "directory" and not recursive:
                    raise IsADirectoryError(errno.EISDIR, "pass recursive=True to move a directory in a list", path)
            pairs = self._pair(path1, path2, recursive, maxdepth)
        else:
            pairs, recursive = self._pair_move(path1, path2, maxdepth, listed=False), True
        return pairs, isinstance(path1, str) and recursive and maxdepth is None

    def _move_in_transaction(self, path1: Any, path2: Any, maxdepth: int | None) -> bool:
        """Moves a path that the transaction has written. The latest commit has an older version of it, or none."""
        if isinstance(path1, list) or isinstance(path2, list) or maxdepth is not None:
            return False
        source, target, publication = self._place(path1), self._place(path2), self.transaction.publication
        if not source.path or source.volume != target.volume or not publication.files_at(source):
            return False
        publication.move(source, target, into=path2.endswith("/") and publication.files_at(source)[0].place == source)
        return True

    def _pair_move(self, path1: str, path2: str, maxdepth: int | None, listed: bool) -> list[tuple[Place, Place]]:
        """Pairs one source. If the paths come from two lists, `path2` is the new path, never the new parent."""
        source, target = self._place(path1), self._place(path2)
        if source == target:
            return [(source, target)]
        if not source.path:
            raise Invalid(f"cannot move the volume {source}; use `remora volume rename`, or move {source}/*")
        is_parent = not listed and self.isdir(path2)
        if self._info(path1, follow=False)["type"] != "directory":
            if is_parent or (not listed and path2.endswith("/")):
                target = self._place(f"{target}/{source.path.rpartition('/')[2]}")
            return [(source, target)]
        if is_parent or (not listed and maxdepth is not None):
            return self._pair(path1, path2, True, maxdepth)
        if source.volume == target.volume and not listed:
            return [(source, target)]
        below = {path[len(str(source)) :] for path in self.find(path1, maxdepth=maxdepth, withdirs=True)}
        return [(self._place(f"{source}{path}"), self._place(f"{target}{path}")) for path in sorted({"", *below})]
