"""All errors are subclasses of OSError.

If Python has a class for an error, the package raises that class: FileNotFoundError, FileExistsError,
IsADirectoryError, NotADirectoryError, PermissionError, or OSError with an errno (ENOSPC, EFBIG, EROFS, ENOTEMPTY).
The following classes cover the errors that are specific to a cluster.
"""

from __future__ import annotations

import errno
import os


class Error(OSError):
    """An error of the node that has no other class. `symbol` is its name in the local API."""

    symbol = ""


class Unavailable(Error):
    """The node, or a majority of the volume's storage nodes, does not answer. Nothing was changed, and the call can be
    retried. The exception is a node that stopped during the call: that call may have taken effect."""


class Gone(Unavailable):
    """The node stopped during a request, which may have taken effect."""


class Reopening(Gone):
    """The node has ended the connection to reopen its store after a full disk. A read can be repeated."""


class Indeterminate(Error):
    """The outcome of a commit is not known yet. The node continues the commit, and `Volume.log` shows the result."""


class Conflict(Error):
    """The call conflicts with another program's use or change. Examples are a conditional commit that has lost, a
    file that changes while it is read, and an existing volume that differs from the requested one."""


class Invalid(Error, ValueError):
    """An argument is invalid, such as a volume name with a slash, or a path or symbolic link that leads out of the
    volume. This class is also a ValueError."""


_ERRNOS = {
    "NOTFOUND": errno.ENOENT,
    "EXISTS": errno.EEXIST,
    "NOTDIR": errno.ENOTDIR,
    "ISDIR": errno.EISDIR,
    "NOTEMPTY": errno.ENOTEMPTY,
    "NOSPACE": errno.ENOSPC,
    "TOOBIG": errno.EFBIG,
    "READONLY": errno.EROFS,
    "PERM": errno.EPERM,
    "DENIED": errno.EACCES,
    "NOMEM": errno.ENOMEM,
    "IO": errno.EIO,
    "CORRUPT": errno.EIO,
    "ABSENT": errno.EIO,
    "ORIGIN": errno.EIO,
}
_CLASSES = {
    "UNAVAILABLE": (Unavailable, errno.EHOSTUNREACH),
    "INDETERMINATE": (Indeterminate, errno.EINPROGRESS),
    "BUSY": (Conflict, errno.EBUSY),
    "CONFLICT": (Conflict, errno.EBUSY),
    "REFUSED": (Conflict, errno.EBUSY),
    "INVALID": (Invalid, errno.EINVAL),
    "STALE": (Error, errno.ESTALE),
    "CHANGED": (Error, errno.ESTALE),
    "UNLISTED": (Unavailable, errno.EHOSTUNREACH),
    "EXPIRED": (Error, errno.ESTALE),
    "DELETED": (Error, errno.ESTALE),
}


def exception_of(symbol: str, message: str, path: str | None = None) -> OSError:
    """Returns the exception for an error of the local API. OSError selects its subclass by errno."""
    if symbol in _ERRNOS:
        number = _ERRNOS[symbol]
        return OSError(number, os.strerror(number), path) if path is not None else OSError(number, message)
    kind, number = _CLASSES.get(symbol, (Error, errno.EIO))
    error = kind(number, message)
    error.symbol = symbol
    return error
