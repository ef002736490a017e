"""A process that makes file system calls on request, and keeps its working directory, descriptors and locks in between.

usage: remote_program.py TOP   reads pickled calls from its standard input, and writes their results

A *slot* names a descriptor, and a *place* is a pair of a slot and a path that is relative to it. The slot TOP stands for the
directory on the command line, and CWD for the working directory.
"""
import ctypes
import errno
import fcntl
import os
import pickle
import random
import stat
import struct
import subprocess
import sys
import zlib

TOP, CWD = "top", "cwd"
AT_FDCWD = -100
libc = ctypes.CDLL(None, use_errno=True)


class Calls:
    def __init__(self, top):
        self.top = top
        self.fds = {TOP: AT_FDCWD, CWD: AT_FDCWD}
        os.chdir(top)

    def resolve(self, place):
        slot, path = place
        return self.fds[slot], os.fsencode(f"{self.top}/{path}" if slot == TOP else path)

    def at(self, function, place, *arguments):
        fd, path = self.resolve(place)
        return function(path, *arguments, dir_fd=fd)

    def between(self, function, source, target, flags):
        if function(*self.resolve(source), *self.resolve(target), flags) != 0:
            raise OSError(ctypes.get_errno(), "")

    def rename(self, source, target, flags):
        self.between(libc.renameat2, source, target, flags)

    def link(self, source, target):
        self.between(libc.linkat, source, target, 0)

    def mkdir(self, place):
        self.at(os.mkdir, place)

    def rmdir(self, place):
        self.at(os.rmdir, place)

    def unlink(self, place):
        self.at(os.unlink, place)

    def chdir(self, place):
        fd = self.at(os.open, place, os.O_PATH | os.O_DIRECTORY)
        try:
            os.fchdir(fd)
        finally:
            os.close(fd)

    def open(self, slot, place, flags):
        self.fds[slot] = self.at(os.open, place, flags, 0o644)

    def close(self, slot):
        os.close(self.fds.pop(slot))

    def load(self, place):
        self.open("loaded", place, os.O_RDONLY)
        try:
            return self.read("loaded")
        finally:
            self.close("loaded")

    def read(self, slot):
        fd = self.fds[slot]
        status = os.fstat(fd)
        if stat.S_ISDIR(status.st_mode):
            return status.st_mode, sorted(os.listdir(fd))
        return status.st_mode, status.st_nlink, status.st_size, zlib.crc32(os.pread(fd, status.st_size + 1, 0))

    def identify(self, slot):
        """The inode number, or None if the object has no name any more."""
        status = self.at(os.stat, (slot, ".")) if slot in (TOP, CWD) else os.fstat(self.fds[slot])
        return status.st_ino if status.st_nlink > 0 else None

    def write(self, slot, size, seed, offset):
        data = random.Random(seed).randbytes(size)
        return os.write(self.fds[slot], data) if offset is None else os.pwrite(self.fds[slot], data, offset)

    def truncate(self, slot, size):
        os.ftruncate(self.fds[slot], size)

    def allocate(self, slot, size):
        os.posix_fallocate(self.fds[slot], 0, size)

    def chmod(self, slot, mode):
        os.fchmod(self.fds[slot], mode)

    def sync(self, slot):
        os.fsync(self.fds[slot])

    def flock(self, slot, operation):
        fcntl.flock(self.fds[slot], operation | fcntl.LOCK_NB)

    def lock(self, slot, command, kind, start, length):
        fcntl.fcntl(self.fds[slot], command, struct.pack("hhqqi4x", kind, os.SEEK_SET, start, length, 0))


class Program:
    """The test's end of such a process. A call returns its result, or the name of its error."""

    def __init__(self, top):
        self.process = subprocess.Popen([sys.executable, "-S", __file__, top], stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def call(self, *call):
        pickle.dump(call, self.process.stdin)
        self.process.stdin.flush()
        return pickle.load(self.process.stdout)

    def close(self):
        self.process.communicate()


def serve(calls):
    while sys.stdin.buffer.peek(1):
        name, *arguments = pickle.load(sys.stdin.buffer)
        try:
            result = getattr(calls, name)(*arguments)
        except OSError as error:
            result = errno.errorcode[error.errno]
        os.write(1, pickle.dumps(result))


if __name__ == "__main__":
    serve(Calls(sys.argv[1]))
