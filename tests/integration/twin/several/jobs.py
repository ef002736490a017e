"""What programs do. A scene is a folder with the jobs that all machines run in it, and a mount runs one at a time.

A job is a generator that yields wherever other machines, a commit or a reload may come in between."""
import contextlib
import itertools
import os
import pathlib
import random
import sqlite3
import tempfile
from collections.abc import Callable, Iterator

from . import databases
from .program import Program

Steps = Iterator[None]
SIZES = 300, 300, 70_000  # of half a file. The data is in the commit itself, or is uploaded before it.


class Scene:
    HAS_SAVES = True

    def __init__(self, draw: random.Random, folder: str, numbers: "itertools.count[int]") -> None:
        self.draw, self.folder, self.numbers = draw, folder, numbers

    def draw_first_files(self) -> dict[str, bytes]:
        raise NotImplementedError

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        raise NotImplementedError

    def draw_data(self) -> bytes:
        """The zero keeps the data from ever being text."""
        return b"\0" + self.draw.randbytes(self.draw.choice(SIZES))

    def new_name(self, stem: str) -> str:
        return f"{self.folder}/{stem}-{next(self.numbers)}"

    def save(self, program: Program, path: str) -> Steps:
        file = program.begin_save(path, self.draw_data())
        if self.draw.random() < 0.3:
            yield
        program.continue_save(file, self.draw_data(), "close")

    def chmod(self, program: Program) -> Steps:
        program.chmod_all(self.folder, self.draw.choice([0o600, 0o640, 0o664]))
        yield

    def touch(self, program: Program) -> Steps:
        """An mtime says nothing about the order of writes, however early or late it is."""
        program.touch_all(self.folder, self.draw.choice([None, (10**9, 10**9), (4 * 10**9, 4 * 10**9)]))
        yield


class Checkpoint(Scene):
    """Several machines save one file, in all the usual ways."""

    def draw_first_files(self) -> dict[str, bytes]:
        self.path = f"{self.folder}/last.pt"
        return {self.path: self.draw_data()}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.overwrite, self.overwrite, self.replace, self.replace, self.edit, self.remove, self.chmod, self.touch]

    def overwrite(self, program: Program) -> Steps:
        yield from self.save(program, self.path)

    def replace(self, program: Program) -> Steps:
        """The temporary file may be committed long before its rename."""
        temporary = self.new_name("tmp")
        yield from self.save(program, temporary)
        if self.draw.random() < 0.5:
            yield
        program.rename(temporary, self.path)

    def edit(self, program: Program) -> Steps:
        """`sed -i` saves what it has read, however old that is."""
        temporary = self.new_name("sed")
        file = program.begin_save(temporary, program.mount.read(self.path) or b"")
        program.continue_save(file, self.draw_data(), "close")
        program.rename(temporary, self.path)
        yield

    def remove(self, program: Program) -> Steps:
        """If a mount removes a new file before any commit, the volume never hears of that path."""
        if program.mount.read(self.path) is not None and not program.has_created(self.path):
            program.remove(self.path)
        yield


class Archive(Checkpoint):
    """Some machines save a checkpoint, and others put it away."""

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.overwrite, self.replace, self.replace, self.rotate, self.move, self.move_back, self.chmod]

    def rotate(self, program: Program) -> Steps:
        if program.mount.read(self.path) is not None:
            program.rename(self.path, f"{self.folder}/previous.pt")
        file = program.begin_save(self.path, self.draw_data())
        program.continue_save(file, self.draw_data(), "close")
        yield

    def move(self, program: Program) -> Steps:
        if program.mount.read(self.path) is not None and not program.has_saved(self.path):
            program.rename(self.path, self.new_name("kept"))
        yield

    def move_back(self, program: Program) -> Steps:
        if program.mount.read(self.path) is not None and not program.has_saved(self.path):
            with program.move_aside(self.path, self.new_name("aside")):
                if self.draw.random() < 0.5:
                    yield


class Marker(Checkpoint):
    """Some machines save a new file, and others touch or lock it before they have seen it."""

    def draw_first_files(self) -> dict[str, bytes]:
        self.path = f"{self.folder}/scores"
        return {f"{self.folder}/config": self.draw_data()}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.overwrite, self.replace, self.create, self.create, self.touch]

    def create(self, program: Program) -> Steps:
        program.create(self.path, self.draw.choice([os.O_RDONLY, os.O_WRONLY]))
        yield


class Best(Checkpoint):
    """Some machines save a checkpoint, and others give it a second name."""

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.overwrite, self.replace, self.link, self.link, self.chmod]

    def link(self, program: Program) -> Steps:
        program.link(self.path, self.new_name("best"))
        yield


class Experiment(Scene):
    """Some machines save into a directory, and others rename it."""

    def draw_first_files(self) -> dict[str, bytes]:
        self.directory = f"{self.folder}/run"
        return {f"{self.directory}/{name}": self.draw_data() for name in ("model", "optimizer")}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.overwrite, self.overwrite, self.move, self.move_back, self.touch]

    def overwrite(self, program: Program) -> Steps:
        yield from self.save(program, f"{self.directory}/{self.draw.choice(['model', 'optimizer', 'scores'])}")

    def move(self, program: Program) -> Steps:
        paths = program.list_files(self.directory)
        if paths and not any(map(program.has_saved, paths)):
            program.rename_directory(self.directory, self.new_name("done"))
        yield

    def move_back(self, program: Program) -> Steps:
        paths = program.list_files(self.directory)
        if paths and not any(map(program.has_saved, paths)):
            program.rename_directory_back_and_forth(self.directory, self.new_name("aside"))
        yield


class Download(Scene):
    """Several machines resume one download, as `curl -C -` does."""

    def draw_first_files(self) -> dict[str, bytes]:
        self.path = f"{self.folder}/weights.part"
        return {self.path: self.draw_data()}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.resume, self.resume, self.chmod]

    def resume(self, program: Program) -> Steps:
        program.append_binary(self.path, self.draw_data())
        yield


class Ranks(Scene):
    """Each rank opens the same log with "w", and goes on writing."""

    def draw_first_files(self) -> dict[str, bytes]:
        return {f"{self.folder}/config": self.draw_data()}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.report]

    def report(self, program: Program) -> Steps:
        file = program.begin_save(f"{self.folder}/train.out", f"{next(self.numbers):04} begins\n".encode())
        for then in "fsync", *[None] * self.draw.randint(0, 2):
            program.continue_save(file, f"step {next(self.numbers)}\n".encode(), then)
            yield
        program.continue_save(file, b"done\n", "close")


class Results(Scene):
    """Each job of a sweep appends lines to one file, which may not exist yet."""

    HAS_SAVES = False

    def draw_first_files(self) -> dict[str, bytes]:
        name = self.draw.choice(["results.csv", "other.csv"])
        return {f"{self.folder}/{name}": b"first line\n" * self.draw.choice([1, 8000])}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.append, self.append, self.append, self.chmod]

    def append(self, program: Program) -> Steps:
        path = f"{self.folder}/results.csv"
        if self.draw.random() < 0.3:
            program.create(path, self.draw.choice([os.O_RDONLY, os.O_WRONLY]))
        file = program.open_log(path)
        program.append(file, f"result {next(self.numbers)}")
        for _ in range(self.draw.randint(0, 2)):
            yield
            program.append(file, f"result {next(self.numbers)}")
        program.close(file)


class Study(Scene):
    """Each job of a sweep records trials in SQLite, as Optuna does, and a dashboard reads them."""

    HAS_SAVES = False

    def draw_first_files(self) -> dict[str, bytes]:
        self.path = f"{self.folder}/study.db"
        self.journal_mode = self.draw.choice(["delete", "wal", "wal"])
        if self.draw.random() < 0.2:
            return {f"{self.folder}/config": self.draw_data()}

        with tempfile.NamedTemporaryFile() as file:
            with contextlib.closing(sqlite3.connect(file.name)) as database:
                database.executescript(f"pragma synchronous=off; pragma journal_mode={self.journal_mode}; create table trials (value)")
            return {self.path: pathlib.Path(file.name).read_bytes()}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.record, self.record, self.record, self.select, self.select, self.chmod]

    def record(self, program: Program) -> Steps:
        with program.connect(self.path):
            for _ in range(self.draw.randint(1, 3)):
                program.insert(self.path, self.journal_mode, next(self.numbers))
                yield

    def select(self, program: Program) -> Steps:
        """This creates an empty file if there is no database yet."""
        with program.connect(self.path):
            program.select(self.path)
            yield


class Warehouse(Scene):
    """A database whose new rows are only in its write-ahead log."""

    HAS_SAVES = False

    def draw_first_files(self) -> dict[str, bytes]:
        self.path = f"{self.folder}/store.duckdb"
        return {self.path: bytes(databases.SLOTS * databases.SLOT.size)}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.insert, self.insert, self.checkpoint]

    def insert(self, program: Program) -> Steps:
        program.log_row(self.path, next(self.numbers))
        yield

    def checkpoint(self, program: Program) -> Steps:
        if program.mount.read(self.path + ".wal") is not None:
            program.checkpoint(self.path)
        yield


class Table(Scene):
    """Each job writes its own rows of an array, as with HDF5."""

    HAS_SAVES = False

    def draw_first_files(self) -> dict[str, bytes]:
        self.path = f"{self.folder}/scores.table"
        return {self.path: bytes(databases.SLOTS * databases.SLOT.size * self.draw.choice([1, 10]))}

    def list_jobs(self) -> list[Callable[[Program], Steps]]:
        return [self.insert, self.insert, self.touch]

    def insert(self, program: Program) -> Steps:
        program.fill_slot(self.path, next(self.numbers))
        yield


SCENES = Checkpoint, Checkpoint, Archive, Archive, Marker, Best, Experiment, Download, Ranks, Results, Results, Study, Study, Warehouse, Table
