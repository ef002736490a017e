"""What is known about each file, and what a reload does to the local tree.

The local file system is the model for everything that local programs do. This module adds what it lacks: commits from another node. The
other node's changes are made on a copy of the local tree. `Reload` then changes the local tree to match that copy, by these rules:

- A name that still has the same type and bytes is the same file, whatever its attributes are now. A directory is identified by its path.
- Any other version is a new file, which inherits the locks of the file that had its name.
- A file that loses its last name is stale: it can be read through its descriptors, and every change fails.
- A path with uncommitted local changes stays as it is, and so do the directories above it.
- Once a local overwrite is committed, the file has the mode, owner and extended attributes of the other node's file, as on a local disk.
"""
import os
import stat
import time
from dataclasses import dataclass, field

from .survey import Entry, Inode, Tree, ancestors, inode_of, read_xattrs, survey, walk


@dataclass(eq=False)
class File:
    """One inode of the local tree, of any type."""

    pin: int  # An O_PATH descriptor, which keeps the inode number from being reused.
    kind: int
    # The local side takes its locks on a separate file with this name, so that two versions of a file can share them. None: it is
    # unspecified which files share locks with this one, so programs do not lock it.
    locks: str | None
    unchanged_at_ns: int  # The next change happens after this time.
    names: list[str] = field(default_factory=list)
    all_names: set[str] = field(default_factory=set)  # Every name that it has had.
    was_linked: bool = False  # It has had several names.
    is_stale: bool = False
    has_exact_times: bool = True  # False where POSIX or docs/reference/mount.md leave open when the times change, as after a store to a mapping.
    ctimes_ns: tuple[int, int] | None = None  # The actual and the expected ctime when they were last compared.

    def status(self) -> os.stat_result:
        return os.fstat(self.pin)


class Model:
    """The files of the local tree. `root` shows the tree without the file systems that programs mount inside it."""

    def __init__(self, root: str) -> None:
        self.root = root
        self.files: dict[Inode, File] = {}
        self.paths: dict[str, File] = {}
        self.scanned_at_ns = 0
        self.scan()

    def close(self) -> None:
        for file in self.files.values():
            os.close(file.pin)

    def file_of(self, status: os.stat_result) -> File | None:
        """None for a file on a tmpfs inside the tree."""
        return self.files.get(inode_of(status))

    def scan(self) -> None:
        """Call this after names have changed."""
        for file in self.paths.values():
            file.names = []
        self.paths = {}
        for path, status in walk(self.root):
            if inode_of(status) not in self.files:
                pin = os.open(self.root + path, os.O_PATH | os.O_NOFOLLOW)
                self.files[inode_of(status)] = File(pin, stat.S_IFMT(status.st_mode), str(len(self.files)), self.scanned_at_ns)
            file = self.paths[path] = self.files[inode_of(status)]
            file.names.append(path)
            file.all_names.add(path)
            file.was_linked |= len(file.names) > 1
        self.scanned_at_ns = time.time_ns()


class Reload:
    """One reload. Create it when `copy` is a copy of the local tree, change the copy, and then call `plan` and `apply`."""

    def __init__(self, model: Model, copy: Model) -> None:
        self.model, self.copy = model, copy
        self.origins = {file: model.paths[path] for path, file in copy.paths.items()}  # The local file that each copy was made from.
        self.copied_ctimes_ns = {file: file.status().st_ctime_ns for file in copy.paths.values()}
        self.copied_paths = set(copy.paths)
        self.before: Tree = {}
        self.after: Tree = {}
        self.kept: dict[Inode, File] = {}  # The local files that survive, by their inodes in `after`.

    def can_keep_local(self, path: str) -> bool:
        """Whether a local change to this path only conflicts with another version of a plain file, or with a removal."""
        ours, theirs = self.model.paths[path], self.copy.paths.get(path)
        files = [file for file in (ours, theirs, theirs and self.origins.get(theirs)) if file is not None]
        return (all(file.kind == stat.S_IFREG and not file.was_linked for file in files)
                and not any(file.was_linked for file, origin in self.origins.items() if origin is ours)
                and all(self._stays_directory(above) for above in ancestors(path)))

    def _stays_directory(self, path: str) -> bool:
        """A removed directory returns with its last attributes (docs/internals/merge-rule.md). The model knows them only if they have not changed,
        and no other file has had the directory's path in between."""
        if path in self.copy.paths:
            return self.copy.paths[path].kind == stat.S_IFDIR
        original = self.model.paths[path]
        return all(self.origins.get(file) is original and file.status().st_mode == original.status().st_mode
                   for file in self.copy.files.values() if path in file.all_names)

    def plan(self, uncommitted: list[str]) -> None:
        self.before, after = survey(self.model.root), survey(self.copy.root)
        for path in uncommitted:
            after.pop(path, None)
            if path in self.before:
                after |= {kept: self.before[kept] for kept in (*ancestors(path), path) if kept not in after}
        self.after = dict(sorted(after.items()))
        self.kept = {entry.inode: self.model.paths[path] for path, entry in self.after.items() if self._is_same_file(path)}

    def find_overwritten(self, uncommitted: list[str]) -> Tree:
        """The other node's files at these paths, if their attributes differ from ours in more than the mtime."""
        def kept(entry: Entry) -> tuple[object, ...]:
            return entry.status.st_mode, entry.status.st_uid, entry.status.st_gid, entry.xattrs

        theirs = survey(self.copy.root)
        return {path: theirs[path] for path in uncommitted if path in theirs and path in self.before and kept(theirs[path]) != kept(self.before[path])}

    def _origin(self, entry: Entry) -> File | None:
        theirs = self.copy.file_of(entry.status)
        return self.model.file_of(entry.status) if theirs is None else self.origins.get(theirs)

    def _has_same_data(self, path: str) -> bool:
        old, new = self.before.get(path), self.after.get(path)
        return old is not None and new is not None and (old.kind, old.data) == (new.kind, new.data)

    def _replaces_hard_link(self, path: str) -> bool:
        """Whether another file has taken this name, and one of the two has or had hard links."""
        if path not in self.before or path not in self.after or self._origin(self.after[path]) is self.model.paths[path]:
            return False
        files = self.model.paths[path], self.copy.file_of(self.after[path].status), self._origin(self.after[path])
        return any(file is not None and file.was_linked for file in files)

    def _is_same_file(self, path: str) -> bool:
        return self._has_same_data(path) and not self._replaces_hard_link(path)

    def lost(self) -> set[File]:
        """The files that lose their last name."""
        return set(self.model.paths.values()) - set(self.kept.values())

    def unspecified(self) -> set[File]:
        """The files that a mount may either keep or replace. A volume identifies a file with hard links independently of its names, so
        the mount may follow it to a new name, and may or may not tell it from another file with the same bytes."""
        moved = {self._origin(entry) for path, entry in self.after.items() if self._origin(entry) is not self.model.paths.get(path)}
        return ({file for file in self.lost() if file.was_linked and file in moved}
                | {file for path, file in self.model.paths.items() if self._has_same_data(path) and self._replaces_hard_link(path)})

    def apply(self) -> None:
        old = self.model.paths
        unshared = [path for path in self.after if self._replaces_hard_link(path)]
        unspecified = self.unspecified()
        followed = [path for path, entry in self.after.items() if self._origin(entry) in unspecified]
        for file in self.lost():
            file.is_stale = True
        self._change_names()
        for path, entry in self.after.items():
            self._change_attributes(path, entry)
        self.model.scan()
        for path, file in self.model.paths.items():
            self._inherit(file, self.after[path], old.get(path))
        for path, theirs in self.copy.paths.items():  # A directory shows the time at which a change to one of its entries was reloaded.
            parent = self.model.paths.get(os.path.dirname(path))
            if parent is not None and self.copied_ctimes_ns.get(theirs) != theirs.status().st_ctime_ns:
                parent.has_exact_times = False
        for path in self.copied_paths - self.copy.paths.keys():  # That includes the removal of an entry that an uncommitted change keeps.
            parent = self.model.paths.get(os.path.dirname(path))
            if parent is not None and path in self.model.paths:
                parent.has_exact_times = False
        self._stop_locking([*unspecified, *(old[path] for path in unshared), *(self.model.paths[path] for path in unshared + followed)])

    def _stop_locking(self, files: list[File]) -> None:
        """That includes their earlier versions, because closing any file releases the process's `fcntl` locks on all that share them."""
        names = {file.locks for file in files}
        for file in self.model.files.values():
            if file.locks in names:
                file.locks = None

    def _change_names(self) -> None:
        root = self.model.root
        made = {self.after[path].inode: path for path in self.after if self._is_same_file(path)}
        for path, entry in reversed(self.before.items()):
            if not self._is_same_file(path):
                (os.rmdir if entry.kind == stat.S_IFDIR else os.unlink)(root + path)
        for path, entry in self.after.items():
            if self._is_same_file(path):
                continue
            if entry.inode in made:
                os.link(root + made[entry.inode], root + path, follow_symlinks=False)
            else:
                create(root + path, entry)
                made[entry.inode] = path

    def _change_attributes(self, path: str, entry: Entry) -> None:
        place, mtime_ns = self.model.root + path, entry.status.st_mtime_ns
        self.change_all_but_times(path, entry)
        if entry.kind != stat.S_IFDIR and os.lstat(place).st_mtime_ns != mtime_ns:
            os.utime(place, ns=(mtime_ns, mtime_ns), follow_symlinks=False)

    def change_all_but_times(self, path: str, entry: Entry) -> None:
        """Changes only the attributes that differ, because each change moves the ctime."""
        place, wanted = self.model.root + path, entry.status
        status = os.lstat(place)
        if (status.st_uid, status.st_gid) != (wanted.st_uid, wanted.st_gid):
            os.lchown(place, wanted.st_uid, wanted.st_gid)
        if os.lstat(place).st_mode != wanted.st_mode:
            os.chmod(place, stat.S_IMODE(wanted.st_mode))
        xattrs = read_xattrs(place)
        for name in xattrs.keys() - entry.xattrs.keys():
            os.removexattr(place, name)
        for name, value in entry.xattrs.items() - xattrs.items():
            os.setxattr(place, name, value)

    def _inherit(self, file: File, entry: Entry, replaced: File | None) -> None:
        origin, theirs = self._origin(entry), self.copy.file_of(entry.status)
        file.was_linked |= any(other is not None and other.was_linked for other in (origin, theirs))
        if file.was_linked and theirs is not None and self.copied_ctimes_ns.get(theirs) == entry.status.st_ctime_ns:
            file.unchanged_at_ns = 0  # At most a directory above it was renamed, which does not change the file.
        if origin is not None and not origin.has_exact_times:
            file.has_exact_times = False
        # A reload may advance the mtime of a changed directory by a microsecond.
        if file.kind == stat.S_IFDIR and (origin is not file or self._was_changed(file, entry)):
            file.has_exact_times = False
        if replaced is not None and replaced.kind == file.kind and file is not replaced and entry.inode not in self.kept:
            file.locks = replaced.locks

    def _was_changed(self, directory: File, entry: Entry) -> bool:
        old = self.before[directory.names[0]]
        return attributes(old) != attributes(entry) or old.status.st_mtime_ns != directory.status().st_mtime_ns


def attributes(entry: Entry) -> tuple[object, ...]:
    return entry.status.st_mode, entry.status.st_uid, entry.status.st_gid, entry.status.st_mtime_ns, entry.xattrs


def create(path: str, entry: Entry) -> None:
    if entry.kind == stat.S_IFDIR:
        os.mkdir(path)
    elif entry.kind == stat.S_IFLNK:
        os.symlink(entry.data, path)
    elif entry.kind == stat.S_IFIFO:
        os.mkfifo(path)
    else:
        with open(path, "xb") as file:
            file.write(entry.data)
