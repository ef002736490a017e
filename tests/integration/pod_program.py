"""The program of a pod. It evaluates one call for each line of its input, and prints the result or the error.

A file consists of blocks that each repeat the number of their write and their index, so `read` can describe it as runs (number, blocks).
The program is a process of its own, because a child of the test would close, and thereby commit, any file that the test had open."""
import fcntl
import os
import sys

BLOCK = 4096
BLOCKS_PER_WRITE = 16  # The kernel does not split such a write.
SEPARATOR = b"\0" if "--binary" in sys.argv else b" "  # A mount publishes new text even if its writer is killed.
held = []


def block(number, index):
    return b"%8d%7d%s" % (number, index, SEPARATOR) * (BLOCK // 16)


def write_blocks(fd, number, first, end):
    for at in range(first, end, BLOCKS_PER_WRITE):
        data = b"".join(block(number, index) for index in range(at, min(end, at + BLOCKS_PER_WRITE)))
        assert os.write(fd, data) == len(data)


def enter(path):
    os.chdir(path)


def descend(name):
    os.makedirs(name, exist_ok=True)
    os.chdir(name)


def begin(name, number, blocks, locks=False, flag=os.O_TRUNC):
    held.append(os.open(name, os.O_WRONLY | os.O_CREAT | flag))
    if locks:
        fcntl.flock(held[-1], fcntl.LOCK_EX)
    write_blocks(held[-1], number, 0, blocks)


def write_held(number, blocks):
    write_blocks(held[-1], number, 0, blocks)


def extend(number, first, end):
    write_blocks(held[-1], number, first, end)
    os.fsync(held[-1])


def close():
    os.close(held.pop())


def rewrite(name, number, blocks):
    begin(name, number, blocks)
    close()


def append(name, number):
    begin(name, number, 1, flag=os.O_APPEND)
    close()


def replace(name, number, blocks):
    rewrite(f"tmp-{number}", number, blocks)
    os.rename(f"tmp-{number}", name)


def remove(name):
    try:
        os.remove(name)
    except FileNotFoundError:
        pass


def sync():
    held.append(os.open(".", os.O_RDONLY))
    os.fsync(held[-1])
    close()


def read(name):
    try:
        with open(name, "rb") as file:
            data = file.read()
    except FileNotFoundError:
        return None
    runs = []
    for at in range(0, len(data), BLOCK):
        number = int(data[at:at + 8])
        index = runs.pop()[1] if runs and runs[-1][0] == number else 0
        assert data[at:at + BLOCK] == block(number, index), f"{data[at:at + 16]} at {at} follows {runs}"
        runs.append((number, index + 1))
    return tuple(runs)


if __name__ == "__main__":
    for line in sys.stdin:
        try:
            print((True, eval(line)), flush=True)
        except (OSError, AssertionError, ValueError) as error:
            print((False, repr(error)), flush=True)
