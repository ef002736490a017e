"""Increments the counter of network_work.py under its lock.

    network_counter.py DIRECTORY

It prints a line once it has the lock, and goes on when its standard input ends.

This is a process of its own, because each command that the test starts closes its copies of the test's
descriptors. In a shared mount, that commits a file that was changed in place. A command that is to repair the
network would therefore wait for a commit that needs the network."""
import fcntl
import pathlib
import sys

FAILED_CALL = 3  # the exit code after an error of the file system; any other exception gives 1


def increment(top: pathlib.Path) -> None:
    with open(top / "lock", "r+b") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        value = int((top / "counter").read_text(encoding="ascii"))

        print("locked", flush=True)
        sys.stdin.read()

        with open(top / "counter", "r+", encoding="ascii") as counter:
            counter.write(f"{value + 1:8}")
        fcntl.flock(lock, fcntl.LOCK_UN)


if __name__ == "__main__":
    try:
        increment(pathlib.Path(sys.argv[1]))
    except OSError as problem:
        print(problem, file=sys.stderr)
        sys.exit(FAILED_CALL)
