"""A launcher that forks programs. Each program makes the calls that the test sends it, and answers with their results.

usage: puppet.py CHANNEL DIRECTORY"""
import contextlib
import fcntl
import marshal
import os
import signal
import socket
import sqlite3
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor


def connect(channel):
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(channel)
        return connection.makefile("rwb")


class Puppet:
    def __init__(self, directory):
        os.chdir(directory)
        self.thread = ThreadPoolExecutor(1)
        self.tee = None
        self.database = None

    def serve(self, channel):
        while True:
            name, *arguments = marshal.load(channel)
            try:
                answer = (None, getattr(self, name)(*arguments))
            except (OSError, sqlite3.Error) as error:
                answer = (repr(error), None)
            marshal.dump(answer, channel)
            channel.flush()

    def in_thread(self, name, *arguments):
        return self.thread.submit(getattr(self, name), *arguments).result()

    def open(self, path, flags):
        return os.open(path, flags, 0o644)

    def write(self, fd, data):
        while data:
            data = data[os.write(fd, data):]

    def close_duplicate(self, fd):
        os.close(os.dup(fd))

    def remove(self, path):
        """A shared mount has already moved a killed writer's file away."""
        with contextlib.suppress(FileNotFoundError):
            os.remove(path)

    close, fsync, pwrite = os.close, os.fsync, os.pwrite
    mkdir, rmdir, rename, link = os.mkdir, os.rmdir, os.rename, os.link
    flock, exit = fcntl.flock, os._exit
    chmod, utime = os.chmod, os.utime

    def fork(self):
        """The child keeps its copies of the files, as a data loader's worker does. It must not keep tee running."""
        ready, announce = os.pipe()
        pid = os.fork()
        if pid == 0:
            if self.tee is not None:
                self.tee.stdin.close()
            os.close(announce)
            while True:
                signal.pause()

        os.close(announce)
        os.read(ready, 1)
        os.close(ready)
        return pid

    def start_tee(self, path):
        self.tee = subprocess.Popen(["tee", path, "/dev/stderr"], bufsize=0, stdin=subprocess.PIPE,
                                    stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        return self.tee.pid

    def write_to_tee(self, line):
        """tee writes to its files in order, so the log has the line when the echo arrives."""
        self.tee.stdin.write(line)
        echo = self.tee.stderr.readline()
        if echo != line:
            raise OSError(f"tee says {echo}")

    def transact(self, path, journal_mode, value):
        if self.database is None:
            self.database = sqlite3.connect(path, isolation_level=None)
            self.database.execute(f"pragma journal_mode={journal_mode}")
        self.database.executescript(f"begin; create table if not exists trials (value); insert into trials values ({value}); commit")

    def select(self, path):
        self.database = sqlite3.connect(path, isolation_level=None)
        self.database.execute("select * from sqlite_master").fetchall()

    def disconnect(self):
        self.database.close()
        self.database = None


def launch(channel, directory):
    """Forks a program for each None that arrives, and exits with the first number."""
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    orders = connect(channel)

    while (code := marshal.load(orders)) is None:
        if os.fork() == 0:
            orders.close()
            Puppet(directory).serve(connect(channel))
    return code


if __name__ == "__main__":
    with contextlib.suppress(EOFError):
        sys.exit(launch(*sys.argv[1:]))
