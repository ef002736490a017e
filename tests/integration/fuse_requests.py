"""Counts the requests that the kernel sends to a node's mounts."""
import collections
import contextlib
import os
import re
import shutil
import subprocess
import unittest

from file_calls import read
from mounting import FUSE
from processes import threads_of
from remora import wait_for

OPCODES = {1: "lookup", 3: "getattr", 4: "setattr", 14: "open", 15: "read", 16: "write", 22: "getxattr", 25: "flush", 27: "opendir",
           28: "readdir", 35: "create", 44: "readdir", 47: "copy"}
ASYNCHRONOUS = {2, 18, 29, 42}  # FORGET, RELEASE, RELEASEDIR, BATCH_FORGET

counts_requests = unittest.skipUnless(FUSE and os.geteuid() == 0 and shutil.which("strace"), "needs FUSE, root and strace")


@contextlib.contextmanager
def count_requests(node):
    """Yields a counter, which afterwards holds the requests that programs have waited for."""
    counts, trace = collections.Counter(), os.path.join(node.directory, "trace")
    command = ["strace", "-f", "-qq", "-xx", "-s8", "-e", "trace=read,readv", "-P", "/dev/fuse", "-o", trace]

    def is_traced():
        """The watcher is traced, and so are the threads that it starts. None is left from before."""
        tasks = {name: task for task, name in threads_of(node.process.pid)}
        return b"mount\n" not in tasks and b"TracerPid:\t0\n" not in read(tasks[b"mount-watcher\n"] + "/status")

    with subprocess.Popen([*command, f"-p{node.process.pid}"]) as strace:
        try:
            wait_for("strace to attach", is_traced)
            yield counts
        finally:
            strace.terminate()
    opcodes = [int(byte, 16) for byte in re.findall(rb'(?m)^[^"]*"(?:\\x..){4}\\x(..)', read(trace))]
    os.unlink(trace)
    counts.update(OPCODES.get(opcode, opcode) for opcode in opcodes if opcode not in ASYNCHRONOUS)
