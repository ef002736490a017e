"""Draws the steps of two local processes that share a tree."""
import fcntl
import itertools
import mmap
import os
import random
import stat
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from .calls import KEEP_SIZE, PUNCH_HOLE, RENAME_EXCHANGE, RENAME_NOREPLACE, ZERO_RANGE, Call, Failed, Target
from .model import File
from .oracle import SET_TIMES_END_NS, Oracle, Pair, Statuses, compare_contents, require_equal
from .stage import MS_BIND, Stage, mount, unmount
from .survey import survey

NAMES = "a", "b", "c", "log", "é x"  # Few names, so that steps collide.
XATTRS = "user.one", "user.two"
MODES = 0o644, 0o600, 0o755, 0o700, 0o444, 0o1777, 0o2775, 0o4755
ENTRIES_MAX, DESCRIPTORS_MAX, MAPPINGS_MAX, MOUNTS_MAX = 40, 12, 3, 2
SIZES = {100: 10, 9000: 10, 300_000: 4, 1_300_000: 0.3}  # Upper bounds and their weights: inline data, pages, and several chunks.
ACCESS = {os.O_RDWR: 6, os.O_RDONLY: 2, os.O_WRONLY: 1, os.O_WRONLY | os.O_APPEND: 2, os.O_RDWR | os.O_APPEND: 1}

Step = Callable[[], object]


@dataclass(eq=False)
class Descriptor:
    pair: Pair
    slot: int
    flags: int
    kind: int
    file: File | None  # None on a tmpfs.

    def __str__(self) -> str:
        names = "a file on a tmpfs" if self.file is None else "stale" if self.is_stale else self.file.names or "unlinked"
        return f"{self.pair.name}: {self.slot} has the flags {self.flags:#o}: {names}"

    @property
    def is_stale(self) -> bool:
        return self.file is not None and self.file.is_stale

    @property
    def is_open(self) -> bool:
        return not self.flags & os.O_PATH

    @property
    def is_writable(self) -> bool:
        return self.is_open and self.kind == stat.S_IFREG and self.flags & os.O_ACCMODE != os.O_RDONLY


@dataclass(eq=False)
class Mapping:
    pair: Pair
    slot: int
    size: int
    is_writable: bool
    file: File


@dataclass
class InnerMount:
    roots: list[int]  # An O_PATH descriptor of its root on each side, which finds it wherever it has been moved.
    files: list[File]  # The mount point, and the source of a bind mount.


class Draw(random.Random):
    """Random arguments."""

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def weighted(self, weights: dict[Any, Any]) -> Any:
        return self.choices(list(weights), list(weights.values()))[0]

    def size(self) -> int:
        return self.randrange(self.weighted(SIZES))

    def data(self) -> bytes:
        return self.randbytes(8 + self.size())

    def mtime_ns(self) -> int:
        return self.randrange(1, SET_TIMES_END_NS)

    def link_text(self) -> str:
        return self.choice(("", "", "/", "../")) + "/".join(self.choices(NAMES, k=self.randint(1, 2)))

    def attribute_change(self, target: Target) -> Call:
        """Of mode, owner or mtime."""
        return self.choice((("chmod", target, self.choice(MODES)), ("chown", target, self.randrange(3), self.randrange(-1, 3)),
                            ("utime", target, self.mtime_ns())))


class Program:
    def __init__(self, stage: Stage, oracle: Oracle, pairs: list[Pair], draw: Draw) -> None:
        self.stage, self.oracle, self.model, self.pairs, self.draw = stage, oracle, oracle.model, pairs, draw
        self.call = oracle.call
        self.slots = itertools.count()
        self.descriptors: list[Descriptor] = []
        self.mappings: list[Mapping] = []
        self.mounts: list[InnerMount] = []

    def steps(self) -> dict[Step, float]:
        """With their weights."""
        return {self.open_file: 10, self.open_other: 4, self.close_any: 5, self.change_directory: 2, self.getcwd: 2,
                self.write: 14, self.read: 9, self.resize: 5, self.fsync: 1, self.map: 2, self.use_mapping: 5,
                self.stat: 10, self.change_attributes: 6, self.use_xattrs: 4, self.lock: 9,
                self.create: 6, self.link: 3, self.remove: 5, self.rename: 8, self.read_names: 3,
                self.mount_inside: 0.5, self.unmount_inside: 0.2, self.drop_dentries: 1, self.compare_everything: 0.7}

    # Choosing what a step works on

    def descriptor(self, accepts: Callable[[Descriptor], bool] = lambda _: True) -> Descriptor | None:
        candidates = [descriptor for descriptor in self.descriptors if accepts(descriptor)]
        return self.draw.choice(candidates) if candidates else None

    def regular(self) -> Descriptor | None:
        return self.descriptor(lambda descriptor: descriptor.kind == stat.S_IFREG and descriptor.is_open)

    def place(self, pair: Pair, kind: int | None = None, new: float = 0.05, use_at: bool = True) -> tuple[int | None, str]:
        """`at` and a path: with probability `new` a name that may not exist, else an existing entry, of type `kind` if there is one."""
        directory = self.descriptor(lambda descriptor: descriptor.pair is pair and descriptor.kind == stat.S_IFDIR)
        at = directory.slot if directory is not None and use_at and self.draw.chance(0.3) else None
        prefix = "/" if at is None and self.draw.chance(0.6) else ""
        entries = pair.expected.call("walk", at, prefix or ".")
        entries = {} if isinstance(entries, Failed) else entries
        existing = [path for path in entries if kind in (None, entries[path])] or list(entries)
        if existing and (len(self.model.paths) > ENTRIES_MAX or not self.draw.chance(new)):
            return at, prefix + self.draw.choice(existing)
        parents = [f"{path}/" for path in entries if entries[path] == stat.S_IFDIR or self.draw.chance(0.05)]
        return at, prefix + self.draw.choice(["", *parents]) + self.draw.choice(NAMES)

    def unique_name(self) -> str:
        return f"n{next(self.slots)}"

    def file_at(self, pair: Pair, target: Target, follow: bool = True) -> File | None:
        status = pair.expected.call("stat", target, follow)
        return None if isinstance(status, Failed) else self.model.file_of(status)

    # Descriptors and working directories

    def open(self, pair: Pair, at: int | None, path: str, flags: int, mode: int = 0o644) -> Descriptor | None:
        slot = next(self.slots)
        if isinstance(self.call(pair, "open", slot, at, path, flags, mode), Failed):
            return None
        status = pair.expected.call("stat", slot)
        descriptor = Descriptor(pair, slot, flags, stat.S_IFMT(status.st_mode), self.model.file_of(status))
        if descriptor.kind == stat.S_IFREG and descriptor.is_open and descriptor.file is not None and descriptor.file.locks is not None:
            pair.expected.call("redirect_locks", slot, descriptor.file.locks)
        self.descriptors.append(descriptor)
        return descriptor

    def close(self, descriptor: Descriptor) -> None:
        self.descriptors.remove(descriptor)
        self.call(descriptor.pair, "close", descriptor.slot)

    def open_file(self) -> None:
        pair, flags = self.draw.choice(self.pairs), self.draw.weighted(ACCESS)
        flags |= self.draw.weighted({0: 5, os.O_CREAT: 5, os.O_CREAT | os.O_EXCL: 1, os.O_NOFOLLOW: 1})
        if flags & os.O_ACCMODE != os.O_RDONLY and self.draw.chance(0.15):
            flags |= os.O_TRUNC
        self.open(pair, *self.place(pair, stat.S_IFREG, new=0.6 if flags & os.O_CREAT else 0.05), flags, self.draw.choice(MODES))

    def open_other(self) -> None:
        pair = self.draw.choice(self.pairs)
        flags, kind = self.draw.choice(((os.O_DIRECTORY, stat.S_IFDIR), (os.O_PATH, None), (os.O_PATH | os.O_NOFOLLOW, None)))
        self.open(pair, *self.place(pair, kind), flags)

    def close_any(self) -> None:
        for _ in range(max(len(self.descriptors) > DESCRIPTORS_MAX // 2, len(self.descriptors) - DESCRIPTORS_MAX)):
            self.close(self.draw.choice(self.descriptors))

    def change_directory(self) -> None:
        pair = self.draw.choice(self.pairs)
        at, path = self.place(pair, stat.S_IFDIR)
        self.call(pair, "chdir", path if at is None else at)

    def getcwd(self) -> None:
        self.call(self.draw.choice(self.pairs), "getcwd")

    def release(self, files: set[File]) -> None:
        """Ends every use of these files."""
        for descriptor in [descriptor for descriptor in self.descriptors if descriptor.file in files]:
            self.close(descriptor)
        for mapping in [mapping for mapping in self.mappings if mapping.file in files]:
            self.unmap(mapping)
        for pair in self.pairs:
            if self.file_at(pair, (None, ".")) in files:
                self.call(pair, "chdir", "/")

    # File data

    def change(self, descriptor: Descriptor, *call: Any) -> Any:
        """Makes a call that changes a file through a descriptor."""
        if not descriptor.is_stale:
            return self.call(descriptor.pair, *call)
        if descriptor.is_writable or descriptor.is_open and call[0] in ("chmod", "chown", "utime", "setxattr"):
            self.oracle.refused(descriptor.pair, ("ESTALE",), *call)
            if call[0] in ("write", "pwrite"):
                self.await_old_data(descriptor.file)
        return Failed("ESTALE")

    def await_old_data(self, file: File | None) -> None:
        """The bytes of a refused write can stay readable for a moment (docs/reference/mount.md)."""
        assert file is not None
        size = file.status().st_size
        for descriptor in self.descriptors:
            if descriptor.file is file:
                self.oracle.eventually(descriptor.pair, "pread", descriptor.slot, size, 0)
        for mapping in self.mappings:
            if mapping.file is file:
                self.oracle.eventually(mapping.pair, "load", mapping.slot, min(size, mapping.size), 0)

    def write(self) -> None:
        if descriptor := self.regular():
            data = self.draw.data()
            self.change(descriptor, *self.draw.choice((("write", descriptor.slot, data), ("pwrite", descriptor.slot, data, self.draw.size()))))

    def read(self) -> None:
        if descriptor := self.regular():
            slot, size, offset = descriptor.slot, self.draw.size(), self.draw.size()
            self.call(descriptor.pair, *self.draw.choice((("read", slot, size), ("pread", slot, size, offset), ("pread", slot, 1 << 21, 0),
                                                         ("lseek", slot, offset, self.draw.choice((os.SEEK_SET, os.SEEK_END))))))

    def resize(self) -> None:
        descriptor, size = self.regular(), self.draw.size() * self.draw.chance(0.8)
        if descriptor is None or self.draw.chance(0.2):
            pair = self.draw.choice(self.pairs)
            _, path = self.place(pair, stat.S_IFREG, use_at=False)
            file = self.file_at(pair, (None, path))
            if file is None or file.status().st_size != size:  # File systems differ in whether that would change the times.
                self.call(pair, "truncate", path, size)
        elif self.draw.chance(0.5):
            self.change(descriptor, "truncate", descriptor.slot, size)
        else:
            self.allocate(descriptor, size, 1 + self.draw.size())

    def allocate(self, descriptor: Descriptor, offset: int, size: int) -> None:
        mode = self.draw.choice((0, KEEP_SIZE, PUNCH_HOLE | KEEP_SIZE, ZERO_RANGE, ZERO_RANGE | KEEP_SIZE))
        if descriptor.file is None:
            return
        end = descriptor.file.status().st_size
        changes_data = mode & (PUNCH_HOLE | ZERO_RANGE) and offset < end or not mode & KEEP_SIZE and offset + size > end
        if self.change(descriptor, "fallocate", descriptor.slot, mode, offset, size) is None and not changes_data:
            descriptor.file.has_exact_times = False

    def fsync(self) -> None:
        if descriptor := self.descriptor(lambda descriptor: not descriptor.is_stale):
            self.call(descriptor.pair, "fsync", descriptor.slot)

    def map(self) -> None:
        if len(self.mappings) >= MAPPINGS_MAX:
            self.unmap(self.draw.choice(self.mappings))
        descriptor = self.regular()
        if descriptor is None or descriptor.file is None:
            return
        mapping = Mapping(descriptor.pair, next(self.slots), 4096 + descriptor.file.status().st_size, self.draw.chance(0.7), descriptor.file)
        protection = mmap.PROT_READ | mmap.PROT_WRITE * mapping.is_writable
        if self.call(mapping.pair, "mmap", mapping.slot, descriptor.slot, mapping.size, protection) is None:
            self.mappings.append(mapping)

    def unmap(self, mapping: Mapping) -> None:
        self.mappings.remove(mapping)
        self.call(mapping.pair, "munmap", mapping.slot)

    def use_mapping(self) -> None:
        mapping = self.draw.choice(self.mappings) if self.mappings else None
        if mapping is None or (end := min(mapping.size, mapping.file.status().st_size)) == 0:
            return
        offset = self.draw.randrange(end)
        size = min(end - offset, 1 + self.draw.size())
        if not mapping.is_writable or mapping.file.is_stale or self.draw.chance(0.4):
            self.call(mapping.pair, "load", mapping.slot, size, offset)
            return
        mapping.file.has_exact_times = False
        self.call(mapping.pair, "store", mapping.slot, self.draw.randbytes(size), offset)
        if self.draw.chance(0.2):
            self.call(mapping.pair, "msync", mapping.slot)

    # Attributes

    def stat(self) -> None:
        pair = self.draw.choice(self.pairs)
        if self.draw.chance(0.5) and (descriptor := self.descriptor()):
            self.call(descriptor.pair, "stat", descriptor.slot)
        else:
            self.call(pair, "stat", self.place(pair, new=0.2), self.draw.chance(0.5))

    def change_attributes(self) -> None:
        if self.draw.chance(0.6) and (descriptor := self.descriptor()):
            call, file = self.draw.attribute_change(descriptor.slot), descriptor.file
            result = self.change(descriptor, *call)
        else:
            pair, follow = self.draw.choice(self.pairs), self.draw.chance(0.5)
            call = self.draw.attribute_change(self.place(pair))
            file = self.file_at(pair, call[1], follow)
            result = self.call(pair, *call, *(() if call[0] == "chmod" else (follow,)))
        if call[0] == "utime" and result is None and file is not None and all(mapping.file is not file for mapping in self.mappings):
            file.has_exact_times = True

    def use_xattrs(self) -> None:
        """A mount does not keep the extended attributes of an unlinked file (docs/reference/mount.md)."""
        self.unmount_removed_sources()
        descriptor = self.descriptor(lambda descriptor: descriptor.file is None or descriptor.is_stale or bool(descriptor.file.names))
        name, value = self.draw.choice(XATTRS), self.draw.randbytes(self.draw.randrange(200))
        if descriptor is not None and descriptor.is_stale:
            if descriptor.kind == stat.S_IFREG:  # The kernel itself refuses user attributes on a FIFO.
                self.change(descriptor, "setxattr", descriptor.slot, name, value)
            return
        target: int | str
        if descriptor is not None and self.draw.chance(0.6):
            pair, target = descriptor.pair, descriptor.slot
        else:
            pair = self.draw.choice(self.pairs)
            target = self.place(pair, use_at=False)[1]
        flags = self.draw.choice((0, 0, os.XATTR_CREATE, os.XATTR_REPLACE))
        self.call(pair, *self.draw.choice((("setxattr", target, name, value, flags), ("removexattr", target, name), ("xattrs", target))))

    def lock(self, descriptor: Descriptor | None = None) -> None:
        descriptor = descriptor or self.regular()
        if descriptor is None or descriptor.file is not None and descriptor.file.locks is None:
            return
        if self.draw.chance(0.4):
            self.call(descriptor.pair, "flock", descriptor.slot, self.draw.choice((fcntl.LOCK_EX, fcntl.LOCK_EX, fcntl.LOCK_SH, fcntl.LOCK_UN)))
            return
        command = self.draw.weighted({fcntl.F_SETLK: 3, fcntl.F_OFD_SETLK: 3, fcntl.F_GETLK: 1, fcntl.F_OFD_GETLK: 1})
        kinds = [fcntl.F_WRLCK, fcntl.F_RDLCK] + [fcntl.F_UNLCK] * (command in (fcntl.F_SETLK, fcntl.F_OFD_SETLK))
        self.call(descriptor.pair, "lock_range", descriptor.slot, command, self.draw.choice(kinds), self.draw.randrange(6), self.draw.randrange(5))

    # Names

    def create(self) -> None:
        pair = self.draw.choice(self.pairs)
        at, path = self.place(pair, new=0.95)
        calls = {("mkdir", at, path, self.draw.choice(MODES)): 6, ("symlink", self.draw.link_text(), at, path): 3, ("mkfifo", at, path): 0.5}
        self.call(pair, *self.draw.weighted(calls))

    def link(self) -> None:
        descriptor = self.descriptor(lambda descriptor: descriptor.kind != stat.S_IFDIR)
        if descriptor is None or self.draw.chance(0.6):
            pair = self.draw.choice(self.pairs)
            self.call(pair, "link", *self.place(pair, self.draw.choice((stat.S_IFREG, None))), *self.place(pair, new=0.95))
        elif descriptor.is_stale:  # EXDEV comes first if the file was opened through a bind mount.
            call = "link", descriptor.slot, "", None, f"/{self.unique_name()}"
            self.oracle.refused(descriptor.pair, ("ESTALE", descriptor.pair.expected.call(*call).errno), *call)
        else:
            self.call(descriptor.pair, "link", descriptor.slot, "", *self.place(descriptor.pair, new=0.95))

    def remove(self) -> None:
        pair = self.draw.choice(self.pairs)
        for _ in range(1 + len(self.model.paths) // ENTRIES_MAX * 3):
            name, kind = self.draw.choice((("unlink", stat.S_IFREG), ("unlink", None), ("rmdir", stat.S_IFDIR)))
            self.call(pair, name, *self.place(pair, kind))

    def rename(self) -> None:
        pair, flags = self.draw.choice(self.pairs), self.draw.weighted({0: 4, RENAME_NOREPLACE: 1, RENAME_EXCHANGE: 2})
        kind = self.draw.choice((stat.S_IFREG, stat.S_IFDIR, None))
        self.call(pair, "rename", *self.place(pair, kind), *self.place(pair, kind, new=0.1 if flags == RENAME_EXCHANGE else 0.6), flags)

    def read_names(self) -> None:
        pair = self.draw.choice(self.pairs)
        if self.draw.chance(0.7) and (descriptor := self.descriptor(lambda descriptor: descriptor.kind == stat.S_IFDIR)):
            self.call(descriptor.pair, "listdir", descriptor.slot)
        else:
            self.call(pair, "readlink", *self.place(pair, stat.S_IFLNK))

    # Mounts and caches

    def visible_directories(self) -> list[str]:
        """The directories that no mount covers."""
        covered = {inner.files[0] for inner in self.mounts}
        hidden = tuple(f"{path}/" for path, file in self.model.paths.items() if file in covered)
        return [path for path, file in self.model.paths.items() if path and file.kind == stat.S_IFDIR and not f"{path}/".startswith(hidden)]

    def mount_inside(self) -> None:
        directories = self.visible_directories()
        if not directories or len(self.mounts) >= MOUNTS_MAX:
            return
        point, source = self.draw.choice(directories), self.draw.choice(directories) if self.draw.chance(0.5) else None
        self.oracle.note(f"mount {source or 'a tmpfs'} at {point}")
        inner = InnerMount([], [self.model.paths[path] for path in (point, source) if path is not None])
        self.mounts.append(inner)
        for root in (self.stage.mount.path, self.stage.local):
            if source is None:
                mount("none", root + point, "tmpfs")
            else:
                mount(root + source, root + point, flags=MS_BIND)
            inner.roots.append(os.open(root + point, os.O_PATH))

    def unmount_inside(self, inner: InnerMount | None = None) -> None:
        if not self.mounts:
            return
        inner = inner or self.draw.choice(self.mounts)
        self.oracle.note(f"unmount {inner.files[0].names[0]}")
        for root in inner.roots:
            unmount(f"/proc/self/fd/{root}")
        self.mounts.remove(inner)
        for root in inner.roots:
            os.close(root)

    def unmount_removed_sources(self) -> None:
        """A bind mount can show a removed directory, whose extended attributes a mount does not keep (docs/reference/mount.md)."""
        for inner in [inner for inner in self.mounts if not inner.files[-1].names]:
            self.unmount_inside(inner)

    def close_mount_roots(self) -> None:
        for inner in self.mounts:
            for root in inner.roots:
                os.close(root)

    def drop_dentries(self) -> None:
        self.oracle.note("drop the mount's dentries")
        self.stage.mount.drop_dentries()

    def compare_everything(self) -> None:
        """Compares all names, descriptors and working directories. This is rare, because it makes the kernel look up every name."""
        self.unmount_removed_sources()
        self.oracle.note("compare everything")
        statuses: Statuses = {}
        held: list[tuple[Pair, Target]] = [(descriptor.pair, descriptor.slot) for descriptor in self.descriptors]
        for pair, target in held + [(pair, (None, ".")) for pair in self.pairs]:
            what = f"{pair.name}: stat({target})"
            statuses[what] = pair.actual.call("stat", target), pair.expected.call("stat", target)
            assert not isinstance(statuses[what][0], Failed), f"{what}: the mount has {statuses[what][0]}"
        for pair in self.pairs:
            require_equal(f"{pair.name}: getcwd()", pair.actual.call("getcwd"), pair.expected.call("getcwd"))
        statuses |= compare_contents("on this node", survey(self.stage.mount.path), survey(self.stage.local))
        self.oracle.compare_statuses(statuses)
