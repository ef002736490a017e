"""Programs that use locks, for test_mount_shared_locks.py.

usage: lock_programs.py NAME DIRECTORY ROUNDS

Each adds 1 to a counter ROUNDS times, and prints every value that was acknowledged.
"""
import errno
import fcntl
import os
import sqlite3
import sys
import time


def add_one(fd):
    value = int(os.pread(fd, 32, 0) or b"0") + 1
    os.pwrite(fd, b"%d" % value, 0)
    return value


def add_to_other_file(top):
    fd = os.open(f"{top}/counter", os.O_RDWR | os.O_CREAT)
    try:
        return add_one(fd)
    finally:
        os.close(fd)


def in_place(top):
    """The descriptor stays open, so only the lock refreshes and commits the file."""
    with open(f"{top}/counter", "r+b", buffering=0) as file:
        while True:
            fcntl.flock(file, fcntl.LOCK_EX)
            value = add_one(file.fileno())
            fcntl.flock(file, fcntl.LOCK_UN)
            yield value


def lock_file(top, name="lock"):
    """The counter is written through a descriptor of its own."""
    with open(f"{top}/{name}", "ab") as lock:
        while True:
            fcntl.flock(lock, fcntl.LOCK_EX)
            value = add_to_other_file(top)
            fcntl.flock(lock, fcntl.LOCK_UN)
            yield value


def polling(top, unlinks):
    """As the versions of the package filelock do it: all truncate the lock file, and some remove it."""
    while True:
        fd = os.open(f"{top}/lock", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if os.fstat(fd).st_nlink == 0:
                continue
            value = add_to_other_file(top)
            if unlinks:
                os.unlink(f"{top}/lock")
            fcntl.flock(fd, fcntl.LOCK_UN)
        except BlockingIOError:
            time.sleep(0.05)
            continue
        finally:
            os.close(fd)
        yield value


def file_store(top):
    """As torch's FileStore: a new descriptor for each operation, which appends a record or reads those of the others."""
    while True:
        fd = os.open(f"{top}/store", os.O_RDWR | os.O_CREAT)
        fcntl.flock(fd, fcntl.LOCK_EX)
        value = os.lseek(fd, 0, os.SEEK_END) // 8 + 1
        os.write(fd, b"%8d" % value)
        fcntl.flock(fd, fcntl.LOCK_UN)
        os.close(fd)
        with open(f"{top}/store", "rb", buffering=0) as file:
            fcntl.flock(file, fcntl.LOCK_SH)
            records = [int(record) for record in file.read().split()]
        assert records == list(range(1, len(records) + 1)) and len(records) >= value, records
        yield value


def database(top):
    """With a rollback journal."""
    connection = sqlite3.connect(f"{top}/db", timeout=600, isolation_level=None)
    while True:
        connection.execute("BEGIN IMMEDIATE")
        connection.execute("CREATE TABLE IF NOT EXISTS t (n INTEGER PRIMARY KEY, padding)")
        (value,) = connection.execute("SELECT count(*) + 1 FROM t").fetchone()
        connection.execute("INSERT INTO t VALUES (?, randomblob(3000))", (value,))
        connection.execute("COMMIT")
        yield value


def through_failures(program, top):
    """Starts again after the errors that the death of a node may cause."""
    while True:
        try:
            yield from program(top)
        except OSError as error:
            if error.errno not in (errno.EIO, errno.ENOLCK, errno.ESTALE):
                raise
            print(errno.errorcode[error.errno], file=sys.stderr)


PROGRAMS = {
    "in_place": in_place,
    "lock_file": lock_file,
    "truncating": lambda top: polling(top, unlinks=False),
    "unlinking": lambda top: polling(top, unlinks=True),
    "file_store": file_store,
    "database": database,
    "in_place_through_failures": lambda top: through_failures(in_place, top),
    "lock_file_through_failures": lambda top: through_failures(lambda top: lock_file(top, "counter"), top),
}

if __name__ == "__main__":
    values = PROGRAMS[sys.argv[1]](sys.argv[2])
    for _ in range(int(sys.argv[3])):
        os.write(1, b"%d\n" % next(values))  # An unbuffered print makes two writes, which other programs can separate.
    os._exit(0)  # A close would fail if another program's write to the file has been set aside meanwhile.
