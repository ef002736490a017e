"""The system calls of a program, and the process that makes them.

Each process is confined to its tree by chroot, so absolute paths, symbolic links and getcwd mean the same on both sides. Descriptors and
mappings are named by slot numbers that the caller chooses. A parameter `at` is the slot of a directory, or None for the working directory.
"""
import ctypes
import errno
import fcntl
import mmap
import multiprocessing
import os
import stat
import struct
from dataclasses import dataclass
from multiprocessing.connection import Connection
from typing import Any

from remora import READY_S

AT_FDCWD, AT_EMPTY_PATH = -100, 0x1000
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 1, 2, 16
MS_SYNC = 4
FLOCK = struct.Struct("hhqqi4x")  # struct flock
GENERATIONS = "generations"  # A directory in the root that programs do not see: remote.Generations owns it.

libc = ctypes.CDLL(None, use_errno=True)
libc.fallocate.argtypes = ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64
libc.mmap.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_int64
libc.mmap.restype = ctypes.c_ssize_t
libc.munmap.argtypes = ctypes.c_void_p, ctypes.c_size_t
libc.msync.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int

Call = tuple[Any, ...]  # The name of a method of Calls, and its arguments.
Target = int | tuple[int | None, str]  # A descriptor's slot, or `at` and a path.


@dataclass(frozen=True)
class Failed:
    """The result of a call that failed."""

    errno: str


def checked(result: int) -> int:
    """Raises OSError if a function of libc has failed."""
    if result == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


class Calls:
    """The state of one process, and the calls that it can make."""

    def __init__(self, root: str, locks: str) -> None:
        self.fds: dict[int, int] = {}
        self.lock_fds: dict[int, int] = {}
        self.mappings: dict[int, tuple[list[int], int]] = {}
        self.locks = os.open(locks, os.O_PATH)
        os.chroot(root)
        os.chdir("/")
        os.umask(0o022)

    def _at(self, at: int | None) -> int:
        return AT_FDCWD if at is None else self.fds[at]

    def _target(self, target: Target) -> tuple[Any, dict[str, Any]]:
        """The first argument and the keyword arguments for a function of `os` that takes a descriptor or a path."""
        return (self.fds[target], {}) if isinstance(target, int) else (target[1], {"dir_fd": self._at(target[0])})

    def _fd_or_path(self, target: int | str) -> int | str:
        return self.fds[target] if isinstance(target, int) else target

    # Descriptors

    def open(self, slot: int, at: int | None, path: str, flags: int, mode: int = 0o644) -> None:
        self.fds[slot] = os.open(path, flags | os.O_NONBLOCK, mode, dir_fd=self._at(at))  # Opening a FIFO must not block.

    def close(self, slot: int) -> None:
        if slot in self.lock_fds:
            os.close(self.lock_fds.pop(slot))
        os.close(self.fds.pop(slot))

    def chdir(self, target: int | str) -> None:
        os.chdir(self._fd_or_path(target))

    def getcwd(self) -> str:
        return os.getcwd()

    # File data

    def read(self, slot: int, size: int) -> bytes:
        return os.read(self.fds[slot], size)

    def pread(self, slot: int, size: int, offset: int) -> bytes:
        return os.pread(self.fds[slot], size, offset)

    def write(self, slot: int, data: bytes) -> int:
        return os.write(self.fds[slot], data)

    def pwrite(self, slot: int, data: bytes, offset: int) -> int:
        return os.pwrite(self.fds[slot], data, offset)

    def lseek(self, slot: int, offset: int, whence: int) -> int:
        return os.lseek(self.fds[slot], offset, whence)

    def truncate(self, target: int | str, size: int) -> None:
        os.truncate(self._fd_or_path(target), size)

    def fallocate(self, slot: int, mode: int, offset: int, size: int) -> None:
        checked(libc.fallocate(self.fds[slot], mode, offset, size))

    def fsync(self, slot: int) -> None:
        os.fsync(self.fds[slot])

    # Mappings. Python's mmap is not used: it duplicates the descriptor, and closing the duplicate would release fcntl locks.

    def mmap(self, mapping: int, slot: int, size: int, protection: int) -> None:
        fds = [table[slot] for table in (self.fds, self.lock_fds) if slot in table]  # A mapping keeps flock and OFD locks alive.
        self.mappings[mapping] = [checked(libc.mmap(None, size, protection, mmap.MAP_SHARED, fd, 0)) for fd in fds], size

    def munmap(self, mapping: int) -> None:
        addresses, size = self.mappings.pop(mapping)
        for address in addresses:
            checked(libc.munmap(address, size))

    def load(self, mapping: int, size: int, offset: int) -> bytes:
        return ctypes.string_at(self.mappings[mapping][0][0] + offset, size)

    def store(self, mapping: int, data: bytes, offset: int) -> None:
        ctypes.memmove(self.mappings[mapping][0][0] + offset, data, len(data))

    def msync(self, mapping: int) -> None:
        addresses, size = self.mappings[mapping]
        checked(libc.msync(addresses[0], size, MS_SYNC))

    # Attributes

    def stat(self, target: Target, follow: bool = True) -> os.stat_result:
        subject, options = self._target(target)
        return os.stat(subject, **options, follow_symlinks=follow)

    def chmod(self, target: Target, mode: int) -> None:
        subject, options = self._target(target)
        os.chmod(subject, mode, **options)

    def chown(self, target: Target, uid: int, gid: int, follow: bool = True) -> None:
        subject, options = self._target(target)
        os.chown(subject, uid, gid, **options, follow_symlinks=follow)

    def utime(self, target: Target, mtime_ns: int, follow: bool = True) -> None:
        subject, options = self._target(target)
        os.utime(subject, ns=(mtime_ns, mtime_ns), **options, follow_symlinks=follow)

    def setxattr(self, target: int | str, name: str, value: bytes, flags: int = 0) -> None:
        os.setxattr(self._fd_or_path(target), name, value, flags)

    def removexattr(self, target: int | str, name: str) -> None:
        os.removexattr(self._fd_or_path(target), name)

    def xattrs(self, target: int | str) -> dict[str, bytes]:
        subject = self._fd_or_path(target)
        return {name: os.getxattr(subject, name) for name in os.listxattr(subject) if name.startswith("user.")}

    # Names

    def listdir(self, slot: int) -> list[tuple[str, bool, bool]]:
        with os.scandir(self.fds[slot]) as entries:
            return sorted((entry.name, entry.is_dir(follow_symlinks=False), entry.is_symlink()) for entry in entries)

    def readlink(self, at: int | None, path: str) -> str:
        return os.readlink(path, dir_fd=self._at(at))

    def mkdir(self, at: int | None, path: str, mode: int = 0o755) -> None:
        os.mkdir(path, mode, dir_fd=self._at(at))

    def mkfifo(self, at: int | None, path: str) -> None:
        os.mkfifo(path, dir_fd=self._at(at))

    def symlink(self, text: str, at: int | None, path: str) -> None:
        os.symlink(text, path, dir_fd=self._at(at))

    def link(self, at: int | None, path: str, new_at: int | None, new_path: str) -> None:
        """With an empty path, `at` is the file itself."""
        checked(libc.linkat(self._at(at), path.encode(), self._at(new_at), new_path.encode(), 0 if path else AT_EMPTY_PATH))

    def unlink(self, at: int | None, path: str) -> None:
        os.unlink(path, dir_fd=self._at(at))

    def rmdir(self, at: int | None, path: str) -> None:
        os.rmdir(path, dir_fd=self._at(at))

    def rename(self, at: int | None, path: str, new_at: int | None, new_path: str, flags: int = 0) -> None:
        checked(libc.renameat2(self._at(at), path.encode(), self._at(new_at), new_path.encode(), flags))

    def walk(self, at: int | None, path: str) -> dict[str, int]:
        """The type of everything below a directory, by relative path. Programs draw their paths from this."""
        found = {}
        fd = os.open(path, os.O_DIRECTORY, dir_fd=self._at(at))
        try:
            for name in sorted(set(os.listdir(fd)) - {GENERATIONS}):
                found[name] = stat.S_IFMT(os.lstat(name, dir_fd=fd).st_mode)
                if found[name] == stat.S_IFDIR:
                    found |= {f"{name}/{below}": kind for below, kind in self.walk(at, f"{path}/{name}").items()}
        finally:
            os.close(fd)
        return found

    # Locks

    def redirect_locks(self, slot: int, name: str) -> None:
        """Takes this descriptor's locks on a separate file from now on (see model.File.locks)."""
        access = fcntl.fcntl(self.fds[slot], fcntl.F_GETFL) & os.O_ACCMODE
        self.lock_fds[slot] = os.open(name, access | os.O_CREAT, dir_fd=self.locks)

    def flock(self, slot: int, operation: int) -> None:
        fcntl.flock(self.lock_fds.get(slot, self.fds[slot]), operation | fcntl.LOCK_NB)

    def lock_range(self, slot: int, command: int, kind: int, start: int, size: int) -> bool:
        """For the GETLK commands: whether the range is free. Which of several conflicting locks they report is unspecified."""
        answer = fcntl.fcntl(self.lock_fds.get(slot, self.fds[slot]), command, FLOCK.pack(kind, os.SEEK_SET, start, size, 0))
        return bool(FLOCK.unpack(answer)[0] == fcntl.F_UNLCK)


def attempt(calls: Calls, call: Call) -> Any:
    try:
        return getattr(calls, call[0])(*call[1:])
    except OSError as error:
        return Failed(errno.errorcode[error.errno])


def serve(connection: Connection, root: str, locks: str) -> None:
    calls = Calls(root, locks)
    while True:
        connection.send([attempt(calls, call) for call in connection.recv()])


class Process:
    """A child process that makes calls on request. It is forked, so create it before any thread starts."""

    def __init__(self, root: str, locks: str) -> None:
        self.root = root
        self.connection, theirs = multiprocessing.Pipe()
        self.child = multiprocessing.get_context("fork").Process(target=serve, args=(theirs, root, locks), daemon=True)
        self.child.start()
        theirs.close()

    def start(self, calls: list[Call]) -> None:
        self.connection.send(calls)

    def results(self) -> list[Any]:
        assert self.connection.poll(READY_S), f"a call in {self.root} does not return"
        try:
            return list(self.connection.recv())
        except EOFError:
            self.child.join()
            raise AssertionError(f"the process in {self.root} ended with status {self.child.exitcode}") from None

    def call(self, *call: Any) -> Any:
        self.start([call])
        return self.results()[0]

    def close(self) -> None:
        self.child.kill()
        self.child.join(READY_S)
        self.connection.close()
