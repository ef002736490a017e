"""A node that is restarted as a service manager does it, for the tests of mounts that outlive their node."""
import os
import signal
import socket
import struct
import unittest

from mounting import KERNEL
from remora import REMORA, Node, free_ports, scratch, wait_for

CRASHING = os.path.join(os.path.dirname(REMORA), "../tests/remora-crashing")  # crashing.c
needs_resend = unittest.skipIf(KERNEL < (6, 9), "before Linux 6.9, a crash fails the calls in progress")

# The test cannot start the next node itself: its child process would close the test's files in the mount, which waits for that node.
SUPERVISE = 'ulimit -c 0; while :; do "$@"; status=$?; echo $status >> "$0"; [ $status = 0 ] || [ $status = 137 ] || [ -n "$REMORA_RESTART_ALWAYS" ] || exit $status; done'


class Service:
    def __init__(self, node, prefix=()):
        self.node = node
        self.exits = f"{node.data}.exits"
        open(self.exits, "w").close()
        node.arguments += ["--keep-mounts", "--mount-timeout", "120"]
        node.environment["REMORA_CRASH"] = node.data
        node.start(prefix=["sh", "-c", SUPERVISE, self.exits, *prefix]).wait_cluster()

    def pid(self):
        with self.node.api() as api:
            return struct.unpack("3i", api.socket.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))[0]

    def statuses(self):
        with open(self.exits) as file:
            return [int(line) for line in file]

    def restart(self, number=signal.SIGKILL):
        before = len(self.statuses())
        os.kill(self.pid(), number)
        (status,) = wait_for(lambda: f"the node does not end:\n{self.node.tail()}", lambda: self.statuses()[before:])
        assert status == (137 if number == signal.SIGKILL else 0), f"exit code {status}:\n{self.node.tail()}"
        self.node.wait_ready()


class ServiceTest(unittest.TestCase):
    def begin(self, *options, program=REMORA, arguments=(), **environment):
        """Mounts the volume v at self.top."""
        self.node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], list(arguments), environment)
        self.node.program = program
        self.service = Service(self.node)
        self.top = f"{self.node.directory}/mnt"
        self.node.cli("volume", "create", "v")
        self.node.cli("mount", "v", self.top, *options)

    def open(self, name, mode="r+b"):
        return self.enterContext(open(os.path.join(self.top, name), mode, buffering=0))
