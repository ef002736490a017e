"""A SQLite database in WAL mode works in one shared mount at a time, and moves to another mount without losing a row."""
import errno
import fcntl
import os
import subprocess
import sys
import unittest

from mounting import FUSE
from remora import READY_S, full, scale, wait_for
from shared_mounts import SharedMounts, at_once, errno_of, write

SWITCH = 128  # the byte of the index that each user of the database locks

SHELL = """
import sqlite3, sys
connection = sqlite3.connect(sys.argv[1], timeout=60, isolation_level=None)
for statement in sys.stdin:
    try:
        print(*(value for row in connection.execute(statement) for value in row), flush=True)
    except sqlite3.Error as error:
        print(error.sqlite_errorname, flush=True)
connection.close()
"""


class Client:
    """A process with one connection."""

    def __init__(self, top: str) -> None:
        self.process = subprocess.Popen([sys.executable, "-c", SHELL, f"{top}/db"],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def send(self, statement: str) -> None:
        print(statement, file=self.process.stdin, flush=True)

    def receive(self) -> str:
        """The values of all rows, or the name of the error."""
        return self.process.stdout.readline().strip()

    def run(self, statement: str) -> str:
        self.send(statement)
        return self.receive()

    def close(self) -> None:
        self.process.stdin.close()
        self.process.wait(READY_S)
        self.process.stdout.close()

    def kill(self) -> None:
        self.process.kill()
        self.close()


class Databases(SharedMounts):
    VOTERS = 1

    def connect(self, top: str) -> Client:
        client = Client(top)
        self.addCleanup(client.kill)
        return client

    def create(self, top: str) -> Client:
        client = self.connect(top)
        self.assertEqual(client.run("PRAGMA journal_mode=WAL"), "wal")
        self.assertEqual(client.run("CREATE TABLE t (n, padding)"), "")
        return client

    def insert(self, client: Client, *numbers: int) -> None:
        for number in numbers:
            self.assertEqual(client.run(f"INSERT INTO t VALUES ({number}, randomblob(3000))"), "")

    def expect_rows(self, client: Client, count: int) -> None:
        self.assertEqual(client.run("SELECT n FROM t ORDER BY n").split(), [str(n) for n in range(count)])
        self.assertEqual(client.run("PRAGMA integrity_check"), "ok")

    def await_refusal(self, top: str) -> None:
        line = f'sqlite_wal_refused path="{top}" file="db"'
        wait_for("the refusal", lambda: line in self.logs())


class Wal(Databases):
    def test_processes_in_one_mount_share_a_database(self) -> None:
        rounds = scale(4, 100)

        def add_rows(number: int) -> None:
            client = self.connect(self.b)
            for i in range(rounds):
                self.insert(client, number * rounds + i)
                self.assertNotIn("SQLITE", client.run("PRAGMA wal_checkpoint"))
            client.close()

        self.create(self.b).close()
        at_once(add_rows, range(3))
        self.expect_rows(self.connect(self.c), 3 * rounds)
        self.assertNotIn(f'sqlite_wal_refused path="{self.b}"', self.logs())

    def test_a_second_mount_gets_an_error_and_the_log_names_the_remedy(self) -> None:
        first, second = self.create(self.a), self.connect(self.b)
        self.insert(first, 0)

        self.assertEqual(second.run("INSERT INTO t VALUES (99, 0)"), "SQLITE_PROTOCOL")
        self.assertRegex(self.logs(), f'sqlite_wal_refused path="{self.b}" file="db" .*WAL mode.*journal_mode=DELETE')
        second.close()

        self.insert(first, 1)
        self.assertEqual(first.run("PRAGMA journal_mode=DELETE"), "delete")
        self.insert(self.connect(self.b), 2)
        self.expect_rows(first, 3)

    def test_a_waiting_mount_takes_over_when_the_database_is_closed(self) -> None:
        first, second = self.create(self.a), self.connect(self.b)
        self.insert(first, 0)
        second.send("INSERT INTO t VALUES (3, 0)")
        self.await_refusal(self.b)

        self.insert(first, 1)
        self.assertEqual(first.run("PRAGMA wal_checkpoint(TRUNCATE)"), "0 0 0")
        self.insert(first, 2)
        first.close()

        if second.receive() == "SQLITE_PROTOCOL":  # A slow machine has used up its attempts.
            self.insert(second, 3)
        self.expect_rows(second, 4)

    def test_a_database_moves_after_its_program_was_killed(self) -> None:
        client = self.create(self.a)
        for number, top in enumerate([self.b, self.c, self.a]):
            self.insert(client, number)
            self.assertEqual([client.run("BEGIN"), client.run("INSERT INTO t VALUES (99, 0)")], ["", ""])
            client.kill()
            client = self.connect(top)
            self.expect_rows(client, number + 1)

    def test_the_first_lock_on_an_index_updates_the_database_and_its_log(self) -> None:
        """SQLite opens all three files before it takes that lock, and another mount may write to them in between."""
        for name in "db", "db-wal":
            write(f"{self.a}/{name}", b"old")
        files = [self.open(f"{self.b}/{name}", os.O_RDWR) for name in ("db", "db-wal")]
        index = self.open(f"{self.b}/db-shm", os.O_RDWR | os.O_CREAT)
        self.assertEqual([os.pread(fd, 3, 0) for fd in files], [b"old"] * 2)

        for name in "db", "db-wal":
            write(f"{self.a}/{name}", b"new", "r+b")
        fcntl.lockf(index, fcntl.LOCK_EX, 1, SWITCH)
        self.assertEqual([os.pread(fd, 3, 0) for fd in files], [b"new"] * 2)

    def test_only_the_index_of_a_database_is_kept_to_one_mount(self) -> None:
        for name, expected in ("db-shm", [0, errno.EAGAIN]), ("db-other", [0, 0]):
            holder = self.open(f"{self.a}/{name}", os.O_RDWR | os.O_CREAT)
            fcntl.lockf(holder, fcntl.LOCK_EX, 1, SWITCH)
            fcntl.lockf(holder, fcntl.LOCK_SH, 1, SWITCH)
            other = self.open(f"{self.b}/{name}", os.O_RDWR)
            attempts = [errno_of(fcntl.lockf, other, fcntl.LOCK_SH | fcntl.LOCK_NB, 1, byte) for byte in (SWITCH - 1, SWITCH)]
            self.assertEqual(attempts, expected)


class Crash(Databases):
    @full("it waits for a lease")
    def test_a_database_moves_after_its_node_has_crashed(self) -> None:
        first, second = self.create(self.b), self.connect(self.c)
        self.insert(first, 0, 1)
        self.assertNotIn("SQLITE", first.run("PRAGMA wal_checkpoint"))
        self.insert(first, 2)
        self.assertEqual([first.run("BEGIN"), first.run("INSERT INTO t VALUES (99, 0)")], ["", ""])

        self.cluster[2].kill()
        try:
            wait_for("the takeover", lambda: second.run("INSERT INTO t VALUES (3, 0)") == "")
        finally:
            self.cluster[2].start().wait_ready()
        self.expect_rows(second, 4)

        # The first program returns with lost locks, and cannot undo the work of its successor.
        self.assertEqual(first.run("PRAGMA busy_timeout=0"), "0")
        self.assertRegex(first.run("COMMIT"), "^SQLITE_")
        self.assertRegex(first.run("INSERT INTO t VALUES (98, 0)"), "^SQLITE_")
        first.close()
        second.close()
        self.expect_rows(self.connect(self.a), 4)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
