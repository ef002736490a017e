"""Volumes, with the same calls as Modal's client."""

from __future__ import annotations

import builtins
import contextlib
import errno
import functools
import io
import os
import secrets
import warnings
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta
from pathlib import PurePosixPath
from types import TracebackType
from typing import IO, Any, Callable, Union, cast

from . import buckets, changes, commits, detached, drafts, entries, groups, imports, merges, mounts, origins, pending, recovery, settings, streams, trees, writers
from .blocks import Mount, warn_of_unused
from .connection import default_socket
from .errors import Conflict, Error, Invalid
from .followers import wait_for_mounts
from .modal_names import MissingInVolume
from .mount_options import mount_parameters
from .pools import pin_pool, pool_pins, unpin_pool
from .purges import purge, purge_status
from .references import Reference, Use
from .show import CommitDetails, details, message_parameters
from .shutdown import committing_at_exit
from .tags import at, check_version, delete_tag, tag, tags, volume_of
from .twin import Call, iterator_method, method
from .upload import BatchUpload
from .view import LIST_MAX, View, call, list_volumes, publish_leftovers

Path = Union[str, PurePosixPath]


def _rename(old_name: str, new_name: str, *, socket: str | None = None) -> None:
    """Renames a volume. Existing handles keep the old name, so create them again with `from_name`.

        remora.Volume.rename("draft", "release")
    """
    call(socket or default_socket(), "volume.rename", name=old_name, new_name=new_name)


def _delete(name: str, *, allow_missing: bool = False, socket: str | None = None) -> None:
    """Deletes a volume. `remora volume undelete` can restore it for one day.

        remora.Volume.delete("draft", allow_missing=True)
    """
    try:
        call(socket or default_socket(), "volume.delete", name=name)
    except FileNotFoundError:
        if not allow_missing:
            raise


@contextlib.contextmanager
def _holding(socket: str, view: bytes) -> Iterator[None]:
    """After a failed commit the node refuses the release, which must not hide the commit's own exception."""
    try:
        call(socket, "view.hold", view=view, hold=True)
        yield
    except BaseException:
        with contextlib.suppress(Error):
            call(socket, "view.hold", view=view, hold=False)
        raise
    call(socket, "view.hold", view=view, hold=False)


class Volume(MissingInVolume):
    """A handle to a volume, which is accessed through the node on this machine.

    Every read sees the latest commit, except inside `hold()`. Other programs see the files that `open` writes after
    `commit()`, or when the handle or its program has ended. `batch_upload` commits by itself. So do `remove_file` and `copy_files`,
    unless their paths contain uncommitted files: they then act on those, and are committed with them.

        volume = remora.Volume.from_name("weights", create_if_missing=True)
        with volume.batch_upload() as batch:
            batch.put_file("model.safetensors", "/model.safetensors")
        for entry in volume.listdir("/"):
            print(entry.path, entry.size)

    Every blocking call has an asyncio variant: `await volume.commit.aio()`. A handle is thread-safe, remains usable
    after a fork, and can be pickled, which gives another process its own handle.
    """

    objects: VolumeObjects
    rename = Call(_rename)
    delete = Call(_delete)
    recover = Call(recovery.recover)
    recover_drill = Call(recovery.recover_drill)

    def __init__(self, name: str, socket: str, mount_options: dict[str, Any] | None = None, root: str = "",
                 is_url: bool = False) -> None:
        """Use `from_name`."""
        self.name = name
        self._socket = socket
        self._mount_options = mount_options or {}
        self._root = root  # the directory that a URL has named; the handle's paths are relative to it
        self._is_url = is_url
        self._view = self._open_view()
        self._view.watch_drafts()
        self._owner: View | None = None  # of a volume that goes when nobody has it any more

    def __reduce__(self) -> tuple[Any, ...]:
        return Volume, (self.name, self._socket, self._mount_options, self._root, self._is_url)

    def __repr__(self) -> str:
        return f"<remora.Volume {self.name}:/{self._root}>" if self._root else f"remora.Volume.from_name({self.name!r})"

    def _in_volume(self, path: Path) -> str:
        return f"{self._root}/{path}" if self._root else str(path)

    @staticmethod
    def from_name(
        name: str, *, create_if_missing: bool = False, version: int | None = None, bucket: buckets.Choice = None,
        encrypt: bool = False, socket: str | None = None,
    ) -> Volume:
        """Returns the volume with this name. Raises FileNotFoundError if the volume does not exist and
        `create_if_missing` is false, and Conflict if it has a different `version`. `socket=PATH` selects the node's
        socket, here and in every call that needs no volume object. The default is REMORA_SOCKET, or else the default
        socket. `bucket` and `encrypt` apply with `create_if_missing`, as in `objects.create`.

        `name` can be a directory's URL, such as `s3://BUCKET/PREFIX`, which is [read in place](../guides/in-place.md). Paths are
        then relative to the URL, except in the results of `watch`, `pins`, `show` and `purge`. The handle and each of its
        mounts show the origin as it is when they are opened.

            volume = remora.Volume.from_name("data", create_if_missing=True)
        """
        if isinstance(version, str):
            raise Invalid(f'`version` is the volume format, 1 or 2; for a tag, commit or time, use "{name}@{version}"')
        path = socket or default_socket()
        if origins.is_url(name):
            if version == 1 or bucket or encrypt:
                raise Invalid("a volume with an origin has version 2, and no bucket of its own")
            name, root = origins.resolve(path, name, create_if_missing)
            origins.open_path(path, name, root, required=True)
            return Volume(name, path, root=root, is_url=True)
        if create_if_missing and "@" not in name:
            wanted = {} if version is None else {"version": version}
            known = call(path, "volume.create", name=name, if_missing=True, **wanted, **buckets.parameters(bucket, encrypt))
            if known.get("warning"):  # The volume is new, and a deleted one of this name can be restored.
                warnings.warn(known["warning"], stacklevel=2)
        elif bucket is not None or encrypt:
            raise Invalid("`bucket` and `encrypt` need create_if_missing=True; to give a volume a bucket, call volume.bucket(url)")
        else:
            known = call(path, "volume.info", name=volume_of(name), local=True)
            check_version(path, name)
        if version is not None and known["version"] != version:
            raise Conflict(f"the volume {name} has version {known['version']}, not {version}")
        return Volume(name, path)

    @staticmethod
    def ephemeral(*, version: int | None = None, socket: str | None = None) -> EphemeralVolume:
        """Creates a volume that exists for the duration of a `with` block. The node deletes the volume even if this
        process is killed.

            with remora.Volume.ephemeral() as volume:
                ...
        """
        return EphemeralVolume(version, socket or default_socket())

    @method
    def hydrate(self) -> Volume:
        """Checks that the volume still exists, and returns it. Only scripts written for Modal need this call.

            volume = remora.Volume.from_name("data").hydrate()
        """
        call(self._socket, "volume.info", name=volume_of(self.name))
        return self

    # Publishing

    @method
    def commit(
        self, *, message: str = "", group: str | None = None, size: int | None = None, rank: int | None = None,
        timeout: float | None = None, if_unchanged: bool = False,
    ) -> entries.Commit:
        """Publishes the changes in the mounts of the volume that this process sees, and the files that were written
        with `open` and have been closed. Each mount is one atomic commit, and the files from `open` are another. The
        data is durable when the call returns. `log` and `show` report the `message` (at most 1,024 bytes).

        With `if_unchanged`, each commit is [conditional](merging.md#conditional-commits), and raises Conflict if another
        writer has changed one of its paths. A mount then keeps its changes. The files from `open` are discarded, so
        the program can repeat its work. Read and write them within `hold`, so that both use the same commit.

        With `group`, the call is one rank of a [group commit](../guides/training.md): it waits up to `timeout` seconds (default
        600) for the other ranks, publishes the changes of all as one commit, and reloads. `size` and `rank` default
        to WORLD_SIZE and RANK. A rank's changes must be either in one mount or in files from `open`, all closed.

            volume.commit()
            volume.commit(group=f"step-{step}")
        """
        writers.wait_for_dropped_files()
        described = message_parameters(message)
        if params := groups.parameters(group, size, rank, timeout):
            if if_unchanged:
                raise Invalid(errno.EINVAL, "a group commit cannot be conditional; omit `if_unchanged`")
            return commits.combine([groups.commit(self._view, self.name, {**params, **described})])
        name = "view.commit_if" if if_unchanged else "view.commit"
        conditions = {"unchanged": True} if if_unchanged else {}
        mounted = self._mounted(writable=True)
        if not mounted:
            warn_of_unused()

        # A pool terminates its workers at its end, and this program's own files may refer to theirs.
        publish_leftovers(self._socket, self.name)

        # The open files of earlier blocks are no part of the work that a condition protects.
        earlier = set() if if_unchanged else set(detached.find(self._socket, self.name)) - set(mounted)
        answers = []
        for view in earlier:
            with contextlib.suppress(FileNotFoundError):  # Its last file has just been closed.
                answers.append(call(self._socket, name, view=view, **described))
        answers += [call(self._socket, name, view=view, **described, **conditions) for view in mounted]
        for answer in answers:
            commits.warn_of_commit(self.name, answer)
        try:
            if own := self._view.commit_if_used(name, **described, **conditions):
                answers.append(own)
        except Conflict as problem:
            if problem.symbol == "CONFLICT":
                self._view.discard()
            raise
        return commits.combine(answers)

    @method
    def discard(self) -> None:
        """Drops the files that were written with `open` since the last commit. Mounts keep their changes.

            volume.discard()
        """
        writers.wait_for_dropped_files()
        self._view.discard()

    def _mounted(self, writable: bool = False) -> list[bytes]:
        return mounts.views_seen(self._socket, self.name, writable)

    @method
    def reload(self) -> changes.ChangedPaths:
        """Updates this handle, and the mounts of the volume that this process sees, to the latest commit. Open files
        keep their data. Returns the paths that others have changed since the last call, or since the handle's first
        read or write. The list has at most 1,000 paths, and its attribute `truncated` says whether any are missing.

            changed = volume.reload()
        """
        replies = [call(self._socket, "view.reload", view=view) for view in self._mounted()]
        with self._view.excluding_reloads():
            for reply in replies:
                self._view.changed.add(reply)
            self._view.reload()
            return self._view.changed.take()

    @method
    def watch(self, path: Path = "/", *, cursor: str | None = None, timeout: float | None = None) -> changes.Watch:
        """Returns an iterator, also for `async for`, of the changes that are committed at or below `path` after this
        call, or after the `cursor` of an earlier watch. It ends after `timeout` seconds without a change. A `Change`
        has a `path` and a `type`: ADDED, MODIFIED, DELETED, or GAP if changes can no longer be listed.

            for change in volume.watch("/models", timeout=0.1):
                print(change.type.name, change.path)
        """
        request = functools.partial(call, self._socket, "volume.watch", name=self.name)
        return changes.Watch(request, self._in_volume(path), cursor, timeout)

    @contextlib.contextmanager
    def hold(self) -> Iterator[Volume]:
        """Keeps a set of files consistent. Inside the block, background commits are suspended and all calls read the
        same commit. If the program fails in the block, the files that it has written with `open` wait for an explicit commit.

            with volume.hold():
                index = volume.open("index.json").read()
                shard = volume.open("shard-0").read()
        """
        if self._view.held:  # by an outer block
            yield self
            return
        with contextlib.ExitStack() as held:
            for view in self._mounted(writable=True):
                held.enter_context(_holding(self._socket, view))
            self._view.refresh()
            self._view.held = True
            held.callback(setattr, self._view, "held", False)
            yield self

        # After an exception the set of files may be incomplete, so it stays withheld until the next write.
        self._view.update_withholding()

    # Reading

    @iterator_method
    def iterdir(self, path: Path = "/", *, recursive: bool = True) -> Iterator[entries.FileEntry]:
        """Yields the entries of a directory and, with `recursive`, of its subdirectories. For a file or a symbolic
        link it yields that entry.

            for entry in volume.iterdir("/"):
                print(entry.path)
        """
        self._view.refresh()
        start = str(path).strip("/")
        first = self._view.call("fs.stat", path=start)[0]
        if first["kind"] != "directory":
            yield entries.FileEntry.of(start, {**first, "name": ""})
            return
        waiting = [start]
        while waiting:
            directory = waiting.pop()
            for found in self._view.entries(directory):
                entry = entries.FileEntry.of(directory, found)
                yield entry
                if recursive and entry.type == entries.FileEntryType.DIRECTORY:
                    waiting.append(entry.path)

    @method
    def listdir(self, path: Path = "/", *, recursive: bool = False) -> list[entries.FileEntry]:
        """Returns the entries of a directory as a list.

            sizes = {entry.path: entry.size for entry in volume.listdir("/models")}
        """
        return list(self.iterdir(path, recursive=recursive))

    @iterator_method
    def read_file(self, path: Path) -> Iterator[bytes]:
        """Yields the data of a file in chunks, as they arrive. Symbolic links are followed.

            data = b"".join(volume.read_file("config.json"))
        """
        self._view.refresh()
        text = str(path)
        whole = self._view.call("fs.stat", path=text, follow=True)[0]["complete"]
        with streams.open_reader(self._view if whole else self._view_that_stands(), text, whole) as file:
            while data := file.read(streams.CHUNK):
                yield data

    def _view_that_stands(self) -> View:
        """Returns a view in which a file does not change during a read, whatever other writers commit."""
        if self._view.held or self._view.has_drafts:
            return self._view
        view = self._open_view()
        view.refresh()
        view.held = True  # a restart of the node is an error then, not another version in the middle of the file
        view.serves_one_file = True
        return view

    @method
    def read_file_into_fileobj(
        self, path: Path, fileobj: IO[bytes], progress_cb: Callable[..., Any] | None = None
    ) -> int:
        """Writes the data of a file to a file object, and returns the number of bytes. `progress_cb` is called with
        `advance=BYTES` after each write.

            with open("copy", "wb") as copy:
                volume.read_file_into_fileobj("model.bin", copy)
        """
        total = 0
        for data in self.read_file(path):
            while data:  # An unbuffered file can accept less than it is given.
                count = fileobj.write(data)
                if not count:
                    raise OSError(errno.EIO, f"cannot copy {path}: the file object accepted no data")
                data, total = data[count:], total + count
                if progress_cb is not None:
                    progress_cb(advance=count)
        return total

    @method
    def open(
        self,
        path: Path,
        mode: str = "r",
        *,
        encoding: str | None = None,
        errors: str | None = None,
        newline: str | None = None,
    ) -> IO[Any]:
        """Opens a file like Python's `open`. The default encoding is UTF-8.

        A file that is opened for reading is fetched completely and is a real file. numpy.memmap and mmap use it
        without a copy. While it is open, its `name` is a local path for libraries that need one, such as
        safetensors, torch.load(mmap=True) and numpy.load(mmap_mode="r"). A file that is larger than the node's cache
        is read in chunks instead, and has no local path.

        A written file becomes an uncommitted file of this handle when it is closed. Other programs see it after `commit()`,
        which is also made when the handle is dropped or the program exits. In modes `w` and `x`, a `with` block that raises
        creates no file. Modes `a` and `r+` modify that file directly, so their writes remain. If the handle moves to a
        commit in which another writer has changed such a file, a file with uncommitted changes keeps its data, and
        `commit()` [resolves the conflict](merging.md). A file without them fails with ESTALE from then on, except in mode
        `a` if the other writer has only appended.

            with volume.open("model.safetensors", "rb") as file:
                weights = safetensors.torch.load_file(file.name)
        """
        parsed = writers.Mode.parse(mode)
        text: dict[str, Any] = {"encoding": encoding or "utf-8", "errors": errors, "newline": newline}
        if parsed.letter != "w":
            self._view.refresh()
        if not parsed.writes:
            reader = self._open_reader(str(path))
            return cast("IO[Any]", reader if parsed.binary else io.TextIOWrapper(reader, **text))
        writer = writers.open_writer(writers.Destination(self._view, str(path), parsed))
        with writers.abandoning(writer):
            if parsed.letter == "a":  # The draft keeps this version of the file in the view through reloads.
                self._view.call("fs.write", writes=True, path=writer.destination.path, offset=0, data=b"", append=True)
            file = writer if parsed.binary else writers.TextWriter(writer, **text)
        drafts.watch(self._view, file)
        return cast("IO[Any]", file)

    def _open_reader(self, path: str) -> streams.Reader:
        try:
            return streams.open_reader(self._view, path, whole=True)
        except OSError as problem:
            if problem.errno != errno.ENOSPC:
                raise
        return streams.open_reader(self._view_that_stands(), path, whole=False)

    # Writing, one commit each

    def _open_view(self) -> View:
        return View(self._socket, volume=self.name, sub=self._root)

    def batch_upload(self, force: bool = False, *, message: str = "") -> BatchUpload:
        """Uploads files and directories as one commit at the end of the block. Without `force`, an existing file
        raises FileExistsError and nothing is uploaded. `message` is recorded with the commit.

        `put_file(local_file, remote_path, mode=None)` takes a path or a binary file object. A file object is read at
        the end of the block, from its current position. A seekable object that is positioned at its end is read from
        the start. `put_directory(local_path, remote_path, recursive=True)` uploads the entries of a directory.

            with volume.batch_upload() as batch:
                batch.put_directory("checkpoints", "/run-7")
                batch.put_file(io.BytesIO(b"done"), "/run-7/STATE")
        """
        return BatchUpload(self._open_view, force, **message_parameters(message))

    @method
    def remove_file(self, path: Path, recursive: bool = False) -> None:
        """Removes a file or, with `recursive`, a directory with all its entries.

            volume.remove_file("/run-6", recursive=True)
        """
        with self._changing([path]) as view:
            view.call("fs.remove", writes=True, path=str(path), recursive=recursive)

    @method
    def copy_files(self, src_paths: Sequence[Path], dst_path: Path, recursive: bool = False) -> None:
        """Copies files inside the volume without transferring data. With several sources, the destination must be a
        directory.

            volume.copy_files(["/best.pt"], "/release.pt")
        """
        if isinstance(src_paths, str):
            raise TypeError(f"src_paths must be a list of paths, as in [{src_paths!r}]")
        if not self._view.held:
            pending.publish_paths(self._socket, self.name, "the copy", self._root, map(str, src_paths))

        with self._changing([*src_paths, dst_path]) as view:
            target = str(dst_path).rstrip("/") or "/"
            is_directory = len(src_paths) > 1 or str(dst_path).endswith("/") or self._is_directory(view, target)
            pairs = [(str(path), f"{target}/{PurePosixPath(str(path)).name}" if is_directory else target) for path in src_paths]
            merges.check_pairs(view, pairs, recursive)
            for source, to in pairs:
                names: dict[str, Any] = {"from": source, "to": to}
                view.call("fs.copy", writes=True, recursive=recursive, **names)

    @staticmethod
    def _is_directory(view: View, path: str) -> bool:
        try:
            return bool(view.call("fs.stat", path=path)[0]["kind"] == "directory")
        except FileNotFoundError:
            return False

    @contextlib.contextmanager
    def _changing(self, paths: Sequence[Path]) -> Iterator[View]:
        """Yields the view for a call that copies or removes these paths."""
        writers.wait_for_dropped_files()

        # Another view would have older data, and the drafts would undo its change. A commit of this view would publish
        # files that the program may still discard, so the change becomes a draft too.
        if self._view.find_drafts(map(str, paths)):
            self._view.refresh()
            yield self._view
            return

        with contextlib.closing(self._open_view()) as view:
            yield view
            view.commit()

    diff = iterator_method(trees.diff)
    restore = method(trees.restore)
    clone = method(trees.clone)
    copy_from = method(trees.copy_from)
    import_from = method(imports.import_from)

    # What lies on this machine

    @method
    def warm(self, *paths: Path, wait: bool = True) -> entries.Warmth:
        """Prefetches the files at and below the paths to this machine, or the whole volume if no path is given. If
        the node has no space for all of them, the call raises OSError with ENOSPC before it fetches anything.
        Without `wait`, the node continues in the background.

            volume.warm("/llama")
            model = llama_cpp.Llama("/models/llama/weights.gguf")
        """
        return self._bring("volume.warm", paths, wait)

    @method
    def pin(self, *paths: Path, wait: bool = False) -> entries.Warmth:
        """Prefetches like `warm`, and protects the files at the paths from eviction, also after later commits and
        restarts. `pin`, `unpin` and `evict` are restricted to the node's own users.

            volume.pin("/tokenizers", wait=True)
        """
        return self._bring("volume.pin", paths, wait)

    def _bring(self, verb: str, paths: Sequence[Path], wait: bool) -> entries.Warmth:
        answer = call(self._socket, verb, name=self.name, wait=wait, **self._at(paths))
        return entries.Warmth(files=answer["files"], size=answer["bytes"], missing=answer["missing"])

    def _at(self, paths: Sequence[Path]) -> dict[str, Any]:
        return {"paths": [self._in_volume(path) for path in paths or [""]]} if paths or self._root else {}

    @method
    def pins(self) -> list[entries.Pin]:
        """Returns the pins of this volume.

            missing = sum(pin.size - pin.present for pin in volume.pins())
        """
        return [
            entries.Pin(path=pin["path"], files=pin["files"], size=pin["bytes"], present=pin["present"])
            for pin in call(self._socket, "volume.pins")["pins"]
            if (pin["volume"], pin.get("at", "")) == self.name.partition("@")[::2]
        ]

    @method
    def unpin(self, *paths: Path) -> None:
        """Removes the pins at and below the paths, or all pins of the volume if no path is given. Raises
        FileNotFoundError if there are none.

            volume.unpin("/tokenizers")
        """
        call(self._socket, "volume.unpin", name=self.name, **self._at(paths))

    @method
    def evict(self, *paths: Path) -> int:
        """Evicts cached data from this node, and returns the number of bytes freed. The node keeps data that it
        stores as a storage node, and data that is pinned, in use or not committed.

            volume.evict("/run-6")
        """
        return int(call(self._socket, "volume.evict", name=self.name, **self._at(paths))["bytes"])

    at = method(at)
    tag = method(tag)
    tags = method(tags)
    delete_tag = method(delete_tag)
    wait_for_mounts = method(wait_for_mounts)
    pin_pool = method(pin_pool)
    pool_pins = method(pool_pins)
    unpin_pool = method(unpin_pool)

    # The volume itself

    @method
    def info(self) -> entries.VolumeInfo:
        """Returns the volume's name, version, size, number of files, storage nodes and settings. Raises Invalid on a handle
        from `at()`; `tags()` has the size of each tag.

            print(volume.info().size)
        """
        return entries.VolumeInfo.of(call(self._socket, "volume.info", name=self.name))

    @method
    def space(self) -> entries.Space:
        """Returns why this machine's node keeps its bytes, and who holds them, like `remora volume info --space`.

            print(volume.space().reasons["history"])
        """
        return entries.Space.of(call(self._socket, "volume.space", name=self.name))

    @method
    def configure(
        self, *, history: settings.History = None, free_history: bool | None = None,
        require_encryption: bool | None = None, audit: bool | None = None, shared_tags: bool | None = None,
        refresh: timedelta | None = None, quota: settings.Quota = None,
    ) -> None:
        """Changes the volume's settings on all nodes, like `remora volume set`. `history` is the retention of earlier
        versions: a timedelta, or "default" for each node's own setting. With `free_history`, full storage nodes free the oldest
        history before they refuse a commit. `require_encryption` restricts the volume to nodes with
        [encrypted storage](../guides/encryption.md), and `audit` records accesses. `shared_tags` enables
        [shared tags](../guides/versions.md#shared-tags) for good. `refresh` is the interval at which an origin is listed;
        a timedelta of 0 turns that off. `quota` is the volume's [quota](../guides/quotas.md) in bytes, or "none".

            volume.configure(history=datetime.timedelta(days=1))
        """
        wanted = settings.parameters(history, free_history, quota, require_encryption=require_encryption,
                                     audit=audit, shared_tags=shared_tags)
        call(self._socket, "volume.set", name=self.name, **wanted, **origins.parameters(refresh))

    bucket = method(buckets.bucket)
    refresh = method(origins.refresh)
    purge = method(purge)
    purge_status = method(purge_status)

    @method
    def free_history(self) -> int:
        """Frees the history on all storage nodes now, like `remora volume gc --history`, and returns the bytes freed per storage node.
        The node needs a full credential.

            print(volume.free_history(), "bytes freed")
        """
        return int(call(self._socket, "volume.free_history", name=self.name)["bytes"])

    @method
    def log(self, limit: int = 100) -> list[entries.LogEntry]:
        """Returns the latest commits, newest first.

            for commit in volume.log(limit=10):
                print(commit.time, commit.node, commit.user, commit.paths)
        """
        answer = call(self._socket, "volume.log", name=volume_of(self.name), limit=min(limit, LIST_MAX))
        return [entries.LogEntry.of(commit) for commit in answer["commits"]]

    @method
    def show(self, commit: str) -> CommitDetails:
        """Returns a commit's id, time, node, user and message, and the paths that it added, changed and removed. `commit` is
        an id, which may be abbreviated, or a time such as "20270131T120000Z" for the last commit up to then.

            for change in volume.show(volume.log()[0].id).changes:
                print(change.change, change.path)
        """
        return details(self._socket, volume_of(self.name), commit)

    def with_mount_options(
        self, *, read_only: bool | None = None, sub_path: Path | None = None, commit: str | None = None
    ) -> Volume:
        """Returns a handle to the same volume whose `mount` is read-only or shows only a subdirectory. With
        `commit="manual"`, only `commit()` publishes the mount's changes. The options do not affect other calls.

            with volume.with_mount_options(read_only=True, sub_path="/models").mount("/models"):
                ...
        """
        options = dict(self._mount_options)
        if read_only is not None:
            options["read_only"] = read_only
        if commit is not None:
            options["commit"] = commit
        if sub_path is not None:
            options["sub"] = str(sub_path).strip("/")
        return Volume(self.name, self._socket, options, self._root, self._is_url)

    def mount(
        self,
        path: Path,
        *,
        shared: bool = False,
        cache_time: float = 0,
        follow: bool | str = False,
        preload: bool = False,
        verify: bool = False,
        scratch: bool = False,
        timeout: float | None = None,
    ) -> Mount[str]:
        """[Mounts](#mounts) the volume during a block or a decorated function, like `remora.mount`.
        `as` gives the directory's absolute path.
        With `shared=True` each closed file is committed, and is visible at once in all shared mounts.
        Such a mount caches attributes and existing names for `cache_time` seconds.
        With `follow=True` the mount reloads after each commit, and with `follow="warm"` once the new files
        are local. With `verify=True` every read is checked against the file's hash. A read whose data is unreachable
        waits for `timeout` seconds (default 30, or 600 if read-only). With `preload=True`, a read-only mount fetches a
        large file when it is opened. With `scratch=True`, writes stay on this machine and end with the mount, which
        suits a loader that writes beside the data of a tag or a URL.

            with volume.mount("/data") as data:
                table = pandas.read_csv(f"{data}/table.csv")
        """
        options = dict(shared=shared, cache_time=cache_time, follow=follow, preload=preload, verify=verify,
                       scratch=scratch, timeout=timeout)
        return Mount(os.fspath(path), functools.partial(self._attach, path, options))

    def _attach(self, path: Path, options: dict[str, Any], use: Use) -> str:
        """Mounts the volume until `use` is closed, and returns the directory."""
        chosen = mount_parameters(**options)
        sub = self._in_volume(self._mount_options.get("sub", ""))
        if self._is_url:
            origins.open_path(self._socket, self.name, sub, required=True)

        parameters: dict[str, Any] = {**self._mount_options, **chosen, "sub": sub}
        reference = Reference(self._socket, self.name, os.fspath(path), parameters)
        use.enter_context(committing_at_exit(reference.commit))
        use.callback(reference.release)
        reference.acquire()
        use.references.append(reference)
        return reference.path


class VolumeObjects:
    """Operations on the set of all volumes, available as `remora.Volume.objects`."""

    @method
    def create(
        self, name: str, *, version: int | None = None, allow_existing: bool = False,
        history: settings.History = None, free_history: bool | None = None, bucket: buckets.Choice = None,
        require_encryption: bool | None = None, audit: bool | None = None, shared_tags: bool | None = None,
        encrypt: bool = False, origin: str | None = None, profile: str | None = None, anonymous: bool = False,
        include: Sequence[str] = (), refresh: timedelta | None = None, quota: settings.Quota = None, socket: str | None = None,
    ) -> None:
        """Creates a volume, with the settings that `configure` describes. An existing volume keeps its settings.
        `bucket` is the URL of its [bucket](../guides/buckets.md), or False for none even if the node has a default. Raises Conflict
        if an existing volume does not have that URL. `encrypt` [encrypts](../guides/buckets.md#encryption) the bucket.
        `origin` is a URL to [read in place](../guides/in-place.md), with the options `profile`, `anonymous`, `include` and `refresh`.

        remora.Volume.objects.create("weights")
        """
        path = socket or default_socket()
        wanted = {**settings.parameters(history, free_history, quota, require_encryption=require_encryption, audit=audit,
                                        shared_tags=shared_tags),
                  **buckets.parameters(bucket, encrypt)}
        source = origins.parameters(refresh, include, origin=origin, profile=profile, anonymous=anonymous)
        if source and origin is None:
            raise Invalid("`profile`, `anonymous`, `include` and `refresh` need `origin`")
        call(path, "volume.create", name=name, if_missing=allow_existing, version=version, **wanted, **source)
        if source:
            origins.await_listing(path, name, is_new=not allow_existing)

    @method
    def list(
        self,
        *,
        max_objects: int | None = None,
        created_before: datetime | str | None = None,
        socket: str | None = None,
    ) -> builtins.list[Volume]:
        """Returns the volumes, newest first. A time without a time zone is local time.

            names = [volume.name for volume in remora.Volume.objects.list(created_before="2030-01-01")]
        """
        if max_objects is not None and max_objects < 0:
            raise Invalid("max_objects cannot be negative")
        path = socket or default_socket()
        volumes = list_volumes(path)
        if created_before is not None:
            if isinstance(created_before, str):
                created_before = datetime.fromisoformat(created_before)
            volumes = [one for one in volumes if one["created_ms"] < created_before.timestamp() * 1000]
        volumes.sort(key=lambda one: -int(one["created_ms"]))
        return [Volume(one["name"], path) for one in volumes[:max_objects]]

    @method
    def delete(self, name: str, *, allow_missing: bool = False, socket: str | None = None) -> None:
        """Deletes a volume.

        remora.Volume.objects.delete("draft")
        """
        _delete(name, allow_missing=allow_missing, socket=socket)


class EphemeralVolume:
    """The context manager that `Volume.ephemeral` returns."""

    def __init__(self, version: int | None, socket: str) -> None:
        self._version = version
        self._socket = socket
        self._name = f"ephemeral-{secrets.token_hex(8)}"

    def __enter__(self) -> Volume:
        wanted = {} if self._version is None else {"version": self._version}
        call(self._socket, "volume.create", name=self._name, **wanted)
        volume = Volume(self._name, self._socket)
        volume._view.watch_drafts(False)
        volume._owner = self._owner = View(self._socket, volume=self._name, owns_volume=True)
        self._owner.attach()  # from here on the volume goes with this process, however it ends
        return volume

    def __exit__(
        self, _kind: type[BaseException] | None, _problem: BaseException | None, _trace: TracebackType | None
    ) -> None:
        self._owner.close()

    async def __aenter__(self) -> Volume:
        return await Call(self.__enter__).aio()

    async def __aexit__(
        self, kind: type[BaseException] | None, problem: BaseException | None, trace: TracebackType | None
    ) -> None:
        await Call(self.__exit__).aio(kind, problem, trace)


Volume.objects = VolumeObjects()
