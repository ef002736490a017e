"""The programs of scattered.py: `scattered_readers.py NAME DIRECTORY` reads, and prints the seconds that it took."""
import mmap
import os
import random
import sys
import time

PAGE, PAGES, RECORD = 4096, 100, 32 << 10


def make_tokens(top: str, mib: int) -> None:
    with open(f"{top}/tokens.bin", "wb") as file:
        file.writelines(os.urandom(1 << 20) for _ in range(mib))


def read_records(top: str, size: int, count: int | None, is_mapped: bool) -> None:
    with open(f"{top}/tokens.bin", "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
        offsets = range(0, len(mapping), size)
        for offset in random.Random(1).sample(offsets, count or len(offsets)):
            assert len(mapping[offset:offset + size] if is_mapped else os.pread(file.fileno(), size, offset)) == size


READERS = {
    "pages": lambda top: read_records(top, PAGE, PAGES, False),
    "mapped pages": lambda top: read_records(top, PAGE, PAGES, True),
    "epoch": lambda top: read_records(top, RECORD, None, False),
    "mapped epoch": lambda top: read_records(top, RECORD, None, True),
}

if __name__ == "__main__":
    began = time.monotonic()
    READERS[sys.argv[1]](sys.argv[2])
    print(time.monotonic() - began)
