"""Programs that know nothing of Remora, in a mount: what they leave is whole, here and on the next node."""
import contextlib
import logging
import os
import sqlite3
import subprocess
import sys
import tempfile
import threading
import unittest

from file_calls import read, write
from mounting import FUSE, alone, mounted
from remora import Cluster, scale


@contextlib.contextmanager
def pair():
    """A volume mounted on two nodes; what the first commits, the second sees after a reload."""
    with Cluster(1) as cluster:
        first, second = cluster[1], cluster.add("second").start()
        second.wait_cluster()
        first.cli("volume", "create", "v")
        with mounted(first, "v", "--commit", "manual") as one, mounted(second, "v", "--commit", "manual", name="other") as two:
            yield first, one, second, two


def run(directory, *command, **options):
    return subprocess.run(command, cwd=directory, check=True, capture_output=True, text=True, **options).stdout


class Programs(unittest.TestCase):
    def test_git(self):
        identity = {**os.environ, "GIT_AUTHOR_NAME": "a", "GIT_AUTHOR_EMAIL": "a@b", "GIT_COMMITTER_NAME": "a", "GIT_COMMITTER_EMAIL": "a@b",
                    "GIT_CONFIG_GLOBAL": "/dev/null"}
        with pair() as (first, one, second, two):
            run(one, "git", "init", "-q", "tree", env=identity)
            tree = os.path.join(one, "tree")
            for i in range(40):
                os.makedirs(os.path.join(tree, f"d{i % 7}"), exist_ok=True)
                write(os.path.join(tree, f"d{i % 7}/f{i}"), b"line\n" * i)
            run(tree, "git", "add", "-A", env=identity)
            run(tree, "git", "commit", "-q", "-m", "one", env=identity)
            first.cli("commit", one)  # git knows files by their inode numbers, too
            self.assertEqual(run(tree, "git", "status", "--porcelain", env=identity), "")
            run(tree, "git", "gc", "-q", env=identity)
            run(tree, "git", "fsck", "--full", "--strict", env=identity)
            first.cli("commit", one)
            second.cli("reload", two)
            tree = os.path.join(two, "tree")
            run(tree, "git", "fsck", "--full", "--strict", env=identity)
            self.assertEqual(run(tree, "git", "status", "--porcelain", env=identity), "")
            run(two, "git", "clone", "-q", "tree", "copy", env=identity)

    def test_sqlite(self):
        with pair() as (first, one, second, two):
            for mode in "delete", "wal":
                path = os.path.join(one, mode + ".db")
                database = sqlite3.connect(path)
                self.assertEqual(database.execute(f"pragma journal_mode={mode}").fetchone(), (mode,))
                database.execute("create table t (x integer, y text)")
                for i in range(50):
                    with database:
                        database.execute("insert into t values (?, ?)", (i, "y" * i * 10))
                other = sqlite3.connect(path)  # shares the index of the log by a mapped file
                self.assertEqual(other.execute("select count(*) from t").fetchone(), (50,))
                other.close()
                first.cli("commit", one)  # the database is open, and goes on
                with database:
                    database.execute("insert into t values (50, '')")
                self.assertEqual(database.execute("pragma integrity_check").fetchone(), ("ok",))
                database.close()
            second.cli("reload", two)
            for mode, rows in ("delete", 51), ("wal", 50):  # the last row of the second was not committed
                with contextlib.closing(sqlite3.connect(os.path.join(two, mode + ".db"))) as database:
                    self.assertEqual(database.execute("pragma integrity_check").fetchone(), ("ok",))
                    self.assertEqual(database.execute("select count(*) from t").fetchone(), (rows,))

    def test_tar_and_copies_keep_all(self):
        with pair() as (first, one, second, two), tempfile.TemporaryDirectory() as source:
            run(source, "sh", "-c", "mkdir -p a/b && echo x > a/f && ln a/f a/b/g && ln -s ../f a/b/s && mkfifo a/p && chmod 2751 a/b && "
                                    "truncate -s 3M a/hole && touch -d 2001-02-03T04:05:06.789 a/f a/b a")
            run(source, "cp", "-a", "a", one)
            run(one, "tar", "--format=posix", "-cf", "t.tar", "a")
            first.cli("commit", one)
            second.cli("reload", two)
            run(two, "tar", "-xf", "t.tar", "--transform", "s/^a/again/")
            listing = ["find", ".", "-printf", "%P %M %U:%G %n %s %T@ %l\n"]
            expected = sorted(run(os.path.join(source, "a"), *listing).splitlines())
            for tree in "a", "again":
                listed = sorted(run(os.path.join(two, tree), *listing).splitlines())
                for before, after in zip(expected, listed):
                    if before.split()[0][0] != "d" and " d" not in before[:20]:  # directories have sizes of their own
                        self.assertEqual(after, before)
                self.assertEqual(len(listed), len(expected))
            self.assertEqual(run(two, "diff", "-r", "--no-dereference", "-x", "p", os.path.join(source, "a"), "a"), "")

    def test_reloads_beside_open_files(self):
        """What keeps other systems from reloading: a log that is open, a working directory inside."""
        with pair() as (first, one, second, two):
            write(os.path.join(one, "data"), b"1" * 100_000)
            os.mkdir(os.path.join(one, "d"))
            first.cli("commit", one)
            second.cli("reload", two)
            handler = logging.FileHandler(os.path.join(two, "d", "log"))
            shell = subprocess.Popen(["cat"], cwd=os.path.join(two, "d"), stdin=subprocess.PIPE)
            with open(os.path.join(two, "data"), "rb", buffering=0) as data:
                handler.emit(logging.makeLogRecord({"msg": "before"}))
                write(os.path.join(one, "data"), b"2" * 100_000)
                write(os.path.join(one, "d/new"), b"")
                first.cli("commit", one)
                second.cli("reload", two)
                handler.emit(logging.makeLogRecord({"msg": "after"}))
                self.assertEqual(data.read(), b"1" * 100_000)
                self.assertEqual(read(os.path.join(two, "data")), b"2" * 100_000)
            self.assertEqual(sorted(os.listdir(f"/proc/{shell.pid}/cwd")), ["log", "new"])
            shell.communicate()
            handler.close()
            self.assertEqual(read(os.path.join(two, "d/log")), b"before\nafter\n")
            second.cli("commit", two)
            first.cli("reload", one)
            self.assertEqual(read(os.path.join(one, "d/log")), b"before\nafter\n")

    def test_files_that_are_replaced_while_others_commit_are_never_torn(self):
        with pair() as (first, one, second, two):
            stop, rounds = threading.Event(), scale(12, 200)

            def change():
                number = 0
                while not stop.is_set():
                    number += 1
                    fd, name = tempfile.mkstemp(dir=one)
                    with os.fdopen(fd, "wb") as file:
                        file.write(b"%08d" % number * 5000)
                    os.replace(name, os.path.join(one, "state"))

            write(os.path.join(one, "state"), b"%08d" % 0 * 5000)
            writer = threading.Thread(target=change)
            writer.start()
            try:
                for _ in range(rounds):
                    first.cli("commit", one)
                    second.cli("reload", two)
                    data = read(os.path.join(two, "state"))
                    self.assertEqual((len(data), data), (40_000, data[:8] * 5000))
            finally:
                stop.set()
                writer.join()

    def test_syncs_return_while_all_are_busy(self):
        with alone() as (_, top):
            def work(i):
                for n in range(20):
                    path = os.path.join(top, f"{i}-{n}")
                    fd = os.open(path, os.O_CREAT | os.O_WRONLY)
                    os.write(fd, b"x" * 10_000)
                    os.fsync(fd)
                    os.close(fd)
                    fd = os.open(top, os.O_RDONLY)
                    os.fsync(fd)
                    os.close(fd)

            threads = [threading.Thread(target=work, args=(i,)) for i in range(4)]
            for thread in threads:
                thread.start()
            for thread in threads:
                thread.join()
            self.assertEqual(len(os.listdir(top)), 80)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
