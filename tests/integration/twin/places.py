"""A place is a directory with a launcher, which starts puppets in it."""
import contextlib
import marshal
import os
import pathlib
import select
import signal
import socket
import struct
import subprocess
import sys

import remora

from .history import Fault
from .timer import poll

PUPPET = os.path.join(os.path.dirname(os.path.abspath(__file__)), "puppet.py")
CONNECTIONS = "/sys/fs/fuse/connections"


class Process:
    """A process that is not a child of the test."""

    def __init__(self, pid):
        self.pidfd = os.pidfd_open(pid)

    def signal(self, number):
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.pidfd, number)

    def wait(self):
        has_ended = select.select([self.pidfd], [], [], remora.READY_S)[0]
        assert has_ended, "a program does not end"


class Puppet:
    def __init__(self, place):
        with place.listener.accept()[0] as connection:
            connection.settimeout(remora.READY_S)
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
            self.channel = connection.makefile("rwb")
        self.place = place
        self.pid = struct.unpack("3i", credentials)[0]
        self.process = place.watch(self.pid)

    def send(self, message):
        marshal.dump(message, self.channel)
        self.channel.flush()

    def call(self, *message):
        self.send(message)
        error, result = marshal.load(self.channel)
        if error is not None:
            raise Fault("a call fails", f"{error} in {self.place.directory}")
        return result


class Place:
    def __init__(self, directory, prefix=(), environment=None):
        """`prefix` is a command that runs the launcher."""
        self.directory, self.processes, self.puppets = directory, [], []
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.settimeout(remora.READY_S)
        self.listener.bind(f"{directory}.socket")
        self.listener.listen()

        with open(f"{directory}.out", "wb") as output:
            self.command = subprocess.Popen([*prefix, sys.executable, "-S", PUPPET, f"{directory}.socket", directory],
                                            env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        self.launcher = Puppet(self)

        # The mount of a `remora run` exists only in the namespace of its program.
        self.top = f"/proc/{self.launcher.pid}/root{directory}"
        self.device = os.stat(self.top).st_dev

    def wait_until_idle(self):
        """The kernel tells a mount of a file's last close only after the program has gone on."""
        if not os.path.ismount(CONNECTIONS):
            subprocess.run(["mount", "-t", "fusectl", "fusectl", CONNECTIONS], check=True)

        waiting = pathlib.Path(CONNECTIONS, str(os.minor(self.device)), "waiting")
        if self.command.returncode is None:
            poll("the mount does not answer a request", lambda: waiting.read_text() == "0\n")

    def watch(self, pid):
        self.processes.append(Process(pid))
        return self.processes[-1]

    def start_puppet(self):
        self.launcher.send(None)
        self.puppets.append(Puppet(self))
        return self.puppets[-1]

    def end(self, code):
        """Lets the launcher exit with this code. Returns the exit code and the output that the user sees."""
        self._kill(self.processes[1:])
        self.launcher.send(code)
        seen = self.command.wait(remora.READY_S)
        with open(f"{self.directory}.out", errors="replace") as output:
            return seen, output.read()

    @staticmethod
    def _kill(processes):
        for process in processes:
            process.signal(signal.SIGKILL)
        for process in processes:
            process.wait()

    def kill(self):
        self.command.kill()
        self._kill(self.processes)
        self.command.wait()

    def close(self):
        self.kill()
        for process in self.processes:
            os.close(process.pidfd)
        for puppet in (self.launcher, *self.puppets):
            puppet.channel.close()
        self.listener.close()
