"""Pauses a node, and reads the state of processes from /proc."""
import contextlib
import glob

from file_calls import read


@contextlib.contextmanager
def paused(node):
    node.pause()
    try:
        yield
    finally:
        node.resume()


def status(task, key):
    with open(f"/proc/{task}/status") as file:
        return next(line.split()[1] for line in file if line.startswith(f"{key}:"))


def threads_of(pid):
    for task in glob.glob(f"/proc/{pid}/task/*"):
        with contextlib.suppress(OSError):  # The thread has ended.
            yield task, read(f"{task}/comm")
