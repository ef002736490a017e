"""The inputs of the wide table. A seed draws their sizes, names and trees, so that nothing can be tuned to one input."""
import os
import random
import string

KIB, MIB = 1 << 10, 1 << 20
SPREAD = 0.1  # by which each size and count differs from its usual value
LETTERS = string.ascii_lowercase * 3 + string.digits + "_-é"
DEPTH_MAX = 6
FILES_PER_DIRECTORY = 12
FILE_SIZE_MAX = 4 * MIB

Files = dict[str, bytes]  # by their relative paths
Range = tuple[int, int]  # the offset and the size


class Inputs:
    """No two results share any data, so a node cannot deduplicate them."""

    def __init__(self, seed: int, scale: float) -> None:
        self.rng = random.Random(seed)
        self.scale = scale

    def about(self, usual: int) -> int:
        return max(1, int(usual * self.scale * self.rng.uniform(1 - SPREAD, 1 + SPREAD)))

    def name(self) -> str:
        """It has enough letters to be unique, and does not look like an option."""
        return self.rng.choice(string.ascii_lowercase) + "".join(self.rng.choices(LETTERS, k=self.rng.randint(7, 24)))

    def large(self, usual_size: int = 384 * MIB) -> bytes:
        """Random bytes are slow to draw, so the blocks differ only in their first bytes."""
        block = self.rng.randbytes(64 * KIB - 16)
        blocks = self.about(usual_size) // (64 * KIB)
        parts = [part for _ in range(blocks) for part in (self.rng.randbytes(16), block)]
        return b"".join([*parts, self.rng.randbytes(self.rng.randrange(64 * KIB))])

    def tree(self, usual_count: int = 2400) -> Files:
        """The sizes are those of a project with its data: their median is 6 KiB, and their mean 25 kB."""
        directories, files = [""], {}
        for _ in range(self.about(usual_count)):
            directory = self.rng.choice(directories)
            if self.rng.randrange(FILES_PER_DIRECTORY) == 0 and directory.count("/") < DEPTH_MAX:
                directory += f"{self.name()}/"
                directories.append(directory)

            size = min(int(self.rng.lognormvariate(8.7, 1.7)), FILE_SIZE_MAX)
            files[directory + self.name()] = self.rng.randbytes(size)
        return files

    def ranges(self, size: int, usual_count: int = 500) -> list[Range]:
        lengths = [min(size, self.rng.randint(4 * KIB, 128 * KIB)) for _ in range(self.about(usual_count))]
        return [(self.rng.randint(0, size - length), length) for length in lengths]


def describe(data: Files | bytes) -> str:
    if isinstance(data, bytes):
        return f"{len(data) / MIB:.0f} MiB"
    return f"{len(data):,} files"


def write_files(directory: str, files: Files) -> None:
    for path, data in files.items():
        os.makedirs(os.path.dirname(f"{directory}/{path}"), exist_ok=True)
        with open(f"{directory}/{path}", "wb") as file:
            file.write(data)


def read_files(directory: str) -> Files:
    files = {}
    for parent, _, names in os.walk(directory):
        for name in names:
            with open(f"{parent}/{name}", "rb") as file:
                files[os.path.relpath(file.name, directory)] = file.read()
    return files
