"""The connection to the node's socket, which all threads of a process share.

The protocol is MessagePack-RPC (docs/reference/api.md). Requests of several threads overlap. One of the waiting threads reads
the socket and delivers the replies to all of them. The connection therefore needs no thread of its own, and the
process can fork at any time. The child opens its own connection.

Ctrl-C ends only the request that it interrupts (wire.py). All locks are built-in ones in `with` statements,
because an interrupt can leave a threading.Condition locked.
"""

from __future__ import annotations

import contextlib
import errno
import glob
import itertools
import os
import re
import select
import socket
import struct
import threading
import time
from collections import deque
from collections.abc import Sequence
from queue import Empty, SimpleQueue
from typing import Any

from .errors import Gone, Reopening, Unavailable, exception_of
from .wire import Incoming, Outgoing

START_S = 10.0  # how long to wait for a node that is starting, as the command line does
_RECHECK_S = 1.0  # An interrupt, or a request from a signal handler, can cost a thread its wakeup.

_SYSTEM_SOCKET = "/run/remora/remora.sock"
_SERVICE_FILE = "/etc/systemd/system/remora.service.d/10-up.conf"  # of `remora up --system`


def _own_default() -> str:
    if os.geteuid() == 0:
        return _SYSTEM_SOCKET
    runtime = os.environ.get("XDG_RUNTIME_DIR", "")
    if runtime.startswith("/") and os.access(runtime, os.X_OK):  # A batch job inherits it from another machine.
        return f"{runtime}/remora/remora.sock"
    return f"/tmp/remora-{os.geteuid()}/remora.sock"


def _default_paths() -> list[str]:
    """The node may have been started in another login, or without one. socket_path.h has the same list."""
    user = os.geteuid()
    if user == 0:
        return [_own_default()]

    runtime = os.environ.get("XDG_RUNTIME_DIR", "")
    if not runtime.startswith("/"):  # A cron job lacks the variable.
        runtime = f"/run/user/{user}"
    return [f"{runtime}/remora/remora.sock", f"/tmp/remora-{user}/remora.sock"]


def _may_use_system_node() -> bool:
    """The rule of socket_path_find. The user's own node may be in another cluster, so the programs of a user
    who has one must not move while it is stopped."""
    if os.geteuid() == 0 or not (os.path.exists(_SYSTEM_SOCKET) or os.path.exists(_SERVICE_FILE)):
        return False

    home = glob.escape(os.environ.get("HOME", ""))
    host = re.sub("[^A-Za-z0-9.]", "-", socket.gethostname())
    return not glob.glob(f"{home}/.local/state/remora/{host}-????????/options")


def default_socket() -> str:
    """Returns REMORA_SOCKET, or else the default socket of this user's node."""
    return os.environ.get("REMORA_SOCKET") or _own_default()


def _is_strangers(connection: socket.socket) -> bool:
    credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
    return struct.unpack("3i", credentials)[1] not in (0, os.geteuid())


def _dial(path: str) -> socket.socket:
    connection = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        connection.settimeout(None)  # The program may have set a default.
        connection.connect(path)
    except BaseException:
        connection.close()
        raise
    return connection


def _explain(path: str, number: int | None, reason: str | None) -> Unavailable:
    if number == errno.EACCES and path != _SYSTEM_SOCKET:
        advice = f"run as the node's user, or ask that user to add `--allow 'uid:{os.geteuid()}=*'` to `remora up`"
        advice += ". A rule opens all files whatever their modes, so name the volumes instead of *, and repeat any earlier rules"
    elif os.geteuid() == 0 or path != _SYSTEM_SOCKET:
        advice = "start one with `remora up` or remora.up(), or name its socket in REMORA_SOCKET"
    else:
        advice = "it is this machine's node, and `remora status` shows how root starts it or admits this user"
    return Unavailable(number, f"no node answers at {path} ({reason}); {advice}")


def _connect(path: str) -> socket.socket:
    is_default = path in _default_paths()
    candidates = [path]
    if is_default and path != os.environ.get("REMORA_SOCKET"):
        candidates += [other for other in _default_paths() if other != path]
        if _may_use_system_node():
            candidates.append(_SYSTEM_SOCKET)
    deadline = time.monotonic() + START_S

    while True:
        failures = {}
        for candidate in candidates:
            try:
                connection = _dial(candidate)
            except OSError as problem:
                failures[candidate] = (problem.errno, problem.strerror)
                continue

            # In /tmp, another user can have taken the default name, and would be handed our files.
            if not (is_default and candidate.startswith("/tmp/") and _is_strangers(connection)):
                return connection
            connection.close()
            if candidate == path:
                raise PermissionError(
                    errno.EACCES,
                    f"the process at {path} belongs to another user; set your node's socket in REMORA_SOCKET",
                )

        meant = _SYSTEM_SOCKET if _SYSTEM_SOCKET in failures else path
        number, reason = failures[meant]
        if number in (errno.EACCES, errno.EPERM) or time.monotonic() > deadline:
            raise _explain(meant, number, reason)
        time.sleep(0.05)


class Call:
    """A request that is waiting for its reply."""

    def __init__(self, number: int) -> None:
        self.number = number
        self.answered = False
        self.error: tuple[str, str] | None = None  # The symbol and the message.
        self.result: Any = None
        self.descriptor = -1
        self.wakeups: SimpleQueue[None] = SimpleQueue()


class Connection:
    """The constructor raises Unavailable if no node answers. `lost` tells whether the node has stopped since then."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.lost = False
        self.is_reopening = False  # That is why it was lost.
        self._socket = _connect(path)
        self._numbers = itertools.count(1)
        self._calls: dict[int, Call] = {}
        self._unused: deque[tuple[str, dict[str, Any]]] = deque()

        self._sending = threading.Lock()
        self._outgoing: Outgoing | None = None

        self._receiving = threading.RLock()  # It guards all that follows, and is never held while waiting.
        self._incoming = Incoming()
        self._replies: list[tuple[Call, Any, int]] = []  # parsed, and perhaps not delivered yet
        self._poller: int | None = None  # the thread that waits for the socket

    def is_shared(self) -> bool:
        """Whether this is the machine's node, and the process belongs to one of its ordinary users."""
        return os.geteuid() != 0 and self._socket.getpeername() == _SYSTEM_SOCKET

    def close(self) -> None:
        """A forked child closes only its own copy, so that the connection ends with the parent."""
        self.lost = True
        self._socket.close()

    def is_lost(self) -> bool:
        """Checks without blocking whether the node has closed the connection."""
        with self._receiving:
            while not self.lost and self._poller is None and self._is_readable(0):
                self._receive()
            return self.lost

    def forget_view(self, view: bytes) -> None:
        """Closes a view with the next request. The garbage collector can call this at any time, so it takes no lock."""
        self._unused.append(("view.close", {"view": view}))

    def forget_file(self, handle: int) -> None:
        """The same for a handle of fs.hold."""
        self._unused.append(("fs.release", {"handle": handle}))

    def send_forgotten(self) -> None:
        """Sends those requests now, unless a request is being sent: the garbage collector may have interrupted it."""
        if not self.lost and not self._sending.locked():
            self._send_unused()

    def _send_unused(self) -> None:
        while True:
            try:
                method, params = self._unused.popleft()
            except IndexError:
                return
            self._send([0, next(self._numbers), method, [params]], ())  # Nobody waits for the reply.

    def begin(self, method: str, params: dict[str, Any], descriptors: Sequence[int] = ()) -> Call:
        """Sends a request. The caller must call `end` for it, and may close the descriptors at once."""
        if self._unused:
            self._send_unused()
        call = Call(next(self._numbers))
        self._calls[call.number] = call
        self._send([0, call.number, method, [params]], descriptors)
        return call

    def end(self, call: Call) -> tuple[Any, int]:
        """Waits for the reply, and returns its result and its descriptor, or -1 if it has none."""
        try:
            self._wait(call)
        finally:
            self._calls.pop(call.number, None)
            self._stop_polling()  # again, because an interrupt may have hit the first attempt
        if call.error is not None:
            # An exception that one of these frames referenced would form a cycle through its traceback. The cycle
            # would keep the callers' variables alive, and delay the closing of files that they drop.
            raise exception_of(*call.error)
        return call.result, call.descriptor

    def ignore(self, call: Call) -> None:
        """Takes the place of `end` for a request without a descriptor, whose reply is no longer wanted."""
        self._calls.pop(call.number, None)

    def _send(self, message: list[Any], descriptors: Sequence[int]) -> None:
        outgoing = Outgoing(message)

        # If the node has gone, the reader finds the end of the connection, and before that the node's reason.
        with self._sending, contextlib.suppress(ConnectionError):
            if self.lost:
                return
            if self._outgoing is not None:  # Its sender was interrupted.
                self._outgoing.finish(self._socket)

            self._outgoing = outgoing
            try:
                outgoing.begin(self._socket, descriptors)
                outgoing.finish(self._socket)
            except KeyboardInterrupt:
                outgoing.finish(self._socket)  # A busy node disconnects a client that pauses in a message.
                raise
            self._outgoing = None

    def _wait(self, call: Call) -> None:
        thread = threading.get_ident()
        try:
            while True:
                with self._receiving:
                    if self._poller is None:
                        self._poller = thread
                    is_poller = self._poller == thread
                    if call.answered:
                        return
                    self._check_lost()

                if is_poller:
                    self._is_readable(_RECHECK_S)
                    with self._receiving:
                        self._receive()
                else:
                    with contextlib.suppress(Empty):
                        call.wakeups.get(timeout=_RECHECK_S)
        finally:
            self._stop_polling()

    def _check_lost(self) -> None:
        if self.lost and self.is_reopening:
            raise Reopening(
                f"the node at {self.path} is reopening its store, because its disk was full; try again"
            )
        if self.lost:
            raise Gone(f"the node at {self.path} has stopped")

    def _is_readable(self, timeout_s: float) -> bool:
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        return bool(poll.poll(timeout_s * 1000))

    def _stop_polling(self) -> None:
        """Lets another waiting thread take over."""
        with self._receiving:
            if self._poller == threading.get_ident():
                for call in self._calls.copy().values():
                    if call.wakeups.empty():
                        call.wakeups.put(None)
                self._poller = None

    # With _receiving held

    def _receive(self) -> None:
        """Delivers what has arrived, including what an interrupted call has left. It does not block."""
        self._deliver()
        if self.lost:
            return

        incoming = self._incoming
        is_open = incoming.receive(self._socket)
        messages, rest = incoming.parse()

        replies, orphans = [], []
        for message, descriptor in messages:
            if message[0] == 1 and (call := self._calls.get(message[1])):
                replies.append((call, message, descriptor))
            elif descriptor >= 0:  # Its caller was interrupted, or never waited.
                orphans.append(descriptor)
            elif message[1] == "refused" and message[2][0] == "NOSPACE":
                self.is_reopening = True

        if self._incoming is not incoming:  # A signal handler has made a request, and has done all this.
            return
        self._replies, self._incoming = replies, rest
        self._deliver()

        if not is_open or self.is_reopening:
            self.lost = True
            orphans += rest.descriptors()
        for descriptor in orphans:
            os.close(descriptor)

    def _deliver(self) -> None:
        for call, (_, _, error, result), descriptor in self._replies:
            if error is not None:
                call.error = (error[0], error[1])
            call.result, call.descriptor, call.answered = result, descriptor, True
            call.wakeups.put(None)
        self._replies = []
