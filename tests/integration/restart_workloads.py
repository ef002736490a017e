"""Programs for test_mount_restarts.py. Each works in a directory, checks all that it reads, and fails at the first error.

usage: restart_workloads.py NAME DIRECTORY     prints a line when it is ready, and runs until its input ends"""
import hashlib
import itertools
import mmap
import os
import random
import select
import sqlite3
import subprocess
import sys

from file_calls import RENAME_EXCHANGE, read, renameat2, write
from file_model import File

SAMPLES = 64


def sample(i):
    return random.Random(i).randbytes(20_000)


def rounds(pause_s=0.005):
    """Counts from 1 until the input ends, and then prints the count."""
    for i in itertools.count(1):
        yield i
        if i == 1:
            print("ready", flush=True)
        elif select.select([sys.stdin], [], [], pause_s)[0]:
            print(i)
            return


def random_io():
    """The operations of fsx, on a named and on an unlinked file."""
    files = [File(name, random.Random(f"{os.environ.get('REMORA_SEED')} {name}")) for name in ("named", "unlinked")]
    files[1].path = f"/proc/self/fd/{os.dup(files[1].fd)}"
    os.unlink("unlinked")
    for i in rounds():
        for file in files:
            file.step()
            if i % 5 == 0:
                os.posix_fadvise(file.fd, 0, 0, os.POSIX_FADV_DONTNEED)
    write("named.expected", files[0].model)


def fsx():
    for i in rounds():
        subprocess.run(["fsx", "-q", "-N", "1000", "-S", str(i), "-l", "1500000", "fsx"], check=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)


def sqlite(name="db/journal", mode="delete"):
    """Two of these share a database, so lost locks would lose increments."""
    os.makedirs("db", exist_ok=True)
    database = sqlite3.connect(name, timeout=600, isolation_level=None)
    database.execute(f"pragma journal_mode={mode}")
    database.execute("create table if not exists rows(n integer primary key, writer, data)")
    for i in rounds():
        database.execute("begin immediate")
        (n,) = database.execute("select coalesce(max(n), 0) from rows").fetchone()
        database.execute("insert into rows values(?, ?, ?)", (n + 1, os.getpid(), os.urandom(500)))
        database.execute("commit")
    assert database.execute("select count(*) from rows where writer = ?", (os.getpid(),)).fetchone() == (i,)
    assert database.execute("pragma integrity_check").fetchone() == ("ok",)
    database.close()


def sqlite_wal():
    sqlite("db/wal", "wal")


def names():
    """Calls that fail, or undo themselves, if they are applied twice."""
    with open("log", "ab", buffering=0) as log:
        for i in rounds(0.2):  # Each rename of a directory gives all open files new drafts.
            os.mkdir("d")
            for name in "ab":
                with open(f"d/{name}", "xb") as file:
                    file.write(f"{name}{i}".encode())
            renameat2("d/a", "d/b", RENAME_EXCHANGE)
            os.link("d/a", "d/c")
            os.rename("d", "e")
            assert {name: read(f"e/{name}") for name in os.listdir("e")} == {"a": b"b%d" % i, "b": b"a%d" % i, "c": b"b%d" % i}
            for name in "abc":
                os.unlink(f"e/{name}")
            os.rmdir("e")
            log.write(b"%d\n" % i)
    write("log.expected", b"".join(b"%d\n" % n for n in range(1, i + 1)))


def commits():
    """Few nodes live long enough for a background commit."""
    root = os.open(".", os.O_RDONLY)
    for _ in rounds(1):
        os.fsync(root)


def mapped_model():
    with open("model", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as model:
        expected = hashlib.md5(b"".join(map(sample, range(SAMPLES)))).digest()
        for _ in rounds(0.05):
            model.madvise(mmap.MADV_DONTNEED)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            assert hashlib.md5(model).digest() == expected


def training():
    """A DataLoader with worker processes, and a checkpoint after each epoch."""
    import torch

    class Samples(torch.utils.data.Dataset):
        def __len__(self):
            return SAMPLES

        def __getitem__(self, i):
            with open(f"samples/{i}", "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                data = file.read()
            assert data == sample(i)
            return torch.tensor(list(data[:100])) / 255

    torch.set_num_threads(1)
    model = torch.nn.Linear(100, 100)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01)
    loader = torch.utils.data.DataLoader(Samples(), batch_size=8, shuffle=True, num_workers=2, persistent_workers=True, multiprocessing_context="fork")
    for _ in rounds(0.05):
        for batch in loader:
            optimizer.zero_grad()
            torch.nn.functional.mse_loss(model(batch), batch).backward()
            optimizer.step()
        torch.save(model.state_dict(), "checkpoint.new")
        os.replace("checkpoint.new", "checkpoint")
        assert torch.equal(torch.load("checkpoint")["weight"], model.weight)


if __name__ == "__main__":
    os.nice(5)  # The restarts set the pace of the test.
    os.chdir(sys.argv[2])
    globals()[sys.argv[1]]()
