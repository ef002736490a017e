"""A link between nodes that a test holds in its hand: a node advertises the door's address, and what others send to it passes here."""
import contextlib
import ctypes
import errno
import os
import socket
import threading
import unittest

import remora

SYS_PIDFD_GETFD = 438  # on every architecture
IP_MINTTL = 21
TTL_MAX = 255  # Packets are sent with less, so a socket that demands it drops them all.


def sends_through_doors(node):
    """Contents that it sends go over the data channel: it has no bulk channel, and uses no connection that a peer has
    dialled. Both lead past every door."""
    node.program = os.environ["REMORA_FAULTY"]
    node.environment = {"REMORA_FAULT": "none"}


def tcp_sockets(node, stack):
    """Duplicates of the node's TCP sockets; the stack closes them."""
    libc = ctypes.CDLL(None, use_errno=True)
    process = os.pidfd_open(node.process.pid)
    stack.callback(os.close, process)
    for number in os.listdir(f"/proc/{node.process.pid}/fd"):
        fd = libc.syscall(SYS_PIDFD_GETFD, process, int(number), 0)
        if fd < 0:
            if ctypes.get_errno() == errno.EBADF:  # closed meanwhile
                continue
            raise unittest.SkipTest(f"pidfd_getfd: {os.strerror(ctypes.get_errno())}")
        try:
            duplicate = stack.enter_context(socket.socket(fileno=fd))
        except OSError:
            os.close(fd)
            continue
        if duplicate.family == socket.AF_INET:
            yield duplicate


def block_bulk_port(node):
    """Drops all packets to the node's bulk port from now on, as a new firewall rule would, but without privileges."""
    with contextlib.ExitStack() as stack:
        sockets = list(tcp_sockets(node, stack))
        listening = {s.getsockname()[1] for s in sockets if s.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN)}
        (port,) = listening - {node.port, node.port + 1}
        for s in sockets:
            if s.getsockname()[1] == port:
                s.setsockopt(socket.IPPROTO_IP, IP_MINTTL, TTL_MAX)


class Door:
    """Forwards to a node's control and data ports. Control passes freely; of contents, only as many bytes as were let through."""

    def __init__(self, port):
        self.inside = port
        self.port = remora.free_ports(1)[0]
        self.endpoint = f"tcp://127.0.0.1:{self.port}"
        self.condition = threading.Condition()
        self.room = 0
        self.closed = False
        self.sockets = []
        for offset in (0, 1):
            listener = socket.create_server(("127.0.0.1", self.port + offset))
            self.sockets.append(listener)
            threading.Thread(target=self._accept, args=(listener, offset), daemon=True).start()

    def let(self, n):
        """So many bytes of contents more, frames and keys included."""
        with self.condition:
            self.room += n
            self.condition.notify_all()

    def _take(self, n):
        """Waits until anything may pass; how much."""
        with self.condition:
            self.condition.wait_for(lambda: self.room > 0 or self.closed)
            n = min(n, self.room)
            self.room -= n
            return n

    def _accept(self, listener, offset):
        with contextlib.suppress(OSError):
            while True:
                outer, _ = listener.accept()
                inner = socket.create_connection(("127.0.0.1", self.inside + offset))
                self.sockets += [outer, inner]
                threading.Thread(target=self._copy, args=(outer, inner, offset == 1), daemon=True).start()
                threading.Thread(target=self._copy, args=(inner, outer, False), daemon=True).start()

    def _copy(self, source, target, counted):
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 16):
                while data and not self.closed:
                    n = self._take(len(data)) if counted else len(data)
                    target.sendall(data[:n])
                    data = data[n:]
        for end in (source, target):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self):
        with self.condition:
            self.closed = True
            self.condition.notify_all()
        for end in self.sockets:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
