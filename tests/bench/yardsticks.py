"""What others take for the same work, and what rows put into volumes."""
import contextlib
import hashlib
import mmap
import os
import subprocess
import threading

from measure import CORES

BLOCK = 1 << 20


def copy(source, target):
    subprocess.run(["cp", "-r", source, target], check=True)


def remove(*paths):
    subprocess.run(["rm", "-rf", *paths], check=True)


def touch_memory(size):
    """The first use of memory costs several times as much in a virtual machine whose host takes back what is free."""
    if size > 0:
        mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE).close()


def cool(size):
    """The same start for us and for the yardstick. What was written is on the disk, and what is read comes from there (that only root can have). And
    memory for `size` bytes has just been in use."""
    os.sync()
    with contextlib.suppress(OSError), open("/proc/sys/vm/drop_caches", "w") as file:
        file.write("1")
    touch_memory(size)


def hash_on_all_cores(path):
    """SHA-256 by libcrypto, each core its share of the file."""
    with open(path, "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as mapped, memoryview(mapped) as view:
        share = -(-len(view) // CORES)
        parts = [view[i * share : (i + 1) * share] for i in range(CORES)]
        threads = [threading.Thread(target=hashlib.sha256, args=(part,)) for part in parts]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        for part in parts:
            part.release()


def hash_on_one_core(path):
    with open(path, "rb") as f, mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        hashlib.sha256(mapped)


def append_and_sync(path):
    """4 KiB behind the others, on the disk."""
    fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND)
    os.write(fd, b"x" * 4096)
    os.fdatasync(fd)
    os.close(fd)


def make_file(path, size):
    """Random bytes: nothing in them is a hole, or known already."""
    with open(path, "wb") as f:
        for left in range(size, 0, -BLOCK):
            f.write(os.urandom(min(left, BLOCK)))
    return path


def change_file(path, number):
    """Makes it another content."""
    with open(path, "r+b") as f:
        f.write(b"%016d" % number)


def make_files(path, count, size, per_directory=1000):
    for i in range(count):
        directory = os.path.join(path, f"d{i // per_directory}")
        if i % per_directory == 0:
            os.makedirs(directory)
        make_file(os.path.join(directory, f"f{i}"), size)
    return path
