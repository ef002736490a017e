"""Asynchronous reads with O_DIRECT, through Linux's io_submit(2).

Threads would be no substitute. A file system that cannot queue such reads completes each one inside the
submitting call, for io_uring as for this interface, so the program has only one read in flight."""
import ctypes
import mmap
import os
import platform
import struct
from typing import NamedTuple

IO_SETUP, IO_SUBMIT, IO_GETEVENTS = {"x86_64": (206, 209, 208), "aarch64": (0, 2, 4)}[platform.machine()]
IN_FLIGHT_MAX = 256
IOCB = struct.Struct("=Q12xIQQQ16x")  # aio_data, aio_fildes, aio_buf, aio_nbytes and aio_offset of a read
EVENT = struct.Struct("=Q8xq8x")  # data and res

libc = ctypes.CDLL(None, use_errno=True)


class Read(NamedTuple):
    tag: int
    data: memoryview


def call(*arguments: int) -> None:
    if libc.syscall(*map(ctypes.c_long, arguments)) < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def address_of(buffer: bytearray | mmap.mmap | memoryview) -> int:
    return ctypes.addressof(ctypes.c_char.from_buffer(buffer))


class Queue:
    def __init__(self) -> None:
        context = ctypes.c_long()
        call(IO_SETUP, IN_FLIGHT_MAX, ctypes.addressof(context))
        self.context = context.value
        self.buffers: dict[int, mmap.mmap] = {}  # by tag; a mapping is aligned as O_DIRECT requires

    def submit(self, tag: int, path: str, offset: int, length: int) -> None:
        buffer = self.buffers[tag] = mmap.mmap(-1, length)
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECT)
        request = bytearray(IOCB.pack(tag, descriptor, address_of(buffer), length, offset))
        requests = ctypes.c_void_p(address_of(request))

        call(IO_SUBMIT, self.context, 1, ctypes.addressof(requests))
        os.close(descriptor)  # The request keeps the file open.

    def next_completed(self) -> Read:
        event = bytearray(EVENT.size)
        call(IO_GETEVENTS, self.context, 1, 1, address_of(event), 0)

        tag, result = EVENT.unpack(event)
        if result < 0:
            raise OSError(-result, os.strerror(-result))
        return Read(tag, memoryview(self.buffers.pop(tag))[:result])
