"""What programs do. A job is a generator that yields after each step, so that other jobs can take their turn.

It yields DELICATE where a commit, a kill or a power cut could do the most damage. A job works only on paths with its
own prefix, and starts from whatever a killed predecessor has left there."""
import itertools

from .program import APPEND, CREATE, MKSTEMP

DELICATE = True
SIZES = [600] * 6 + [70_000] * 3 + [1_100_000]  # The data is inline, in one chunk, or in two.


class Job:
    FIRST_FILES = ()

    def __init__(self, draw, prefix, history, start_program):
        self.draw, self.prefix, self.history, self.start_program = draw, prefix, history, start_program
        self.numbers = itertools.count(1)
        self.program = self.log = self.lock = None

    def run(self):
        """Each call starts a new program."""
        self.program, self.log, self.lock = self.start_program(), None, None
        yield from self.open_log()
        if self.draw.random() < 0.3:
            self.lock = self.program.begin_save(self.new_name("lock"))
            yield

        for _ in range(self.draw.randint(1, 3)):
            is_locked = self.lock is not None and self.draw.random() < 0.7
            if is_locked:
                self.program.lock(self.lock)
                yield
            yield from self.work()
            if is_locked:
                self.program.unlock(self.lock)
            yield from self.report()
            yield DELICATE
        self.program.exit()

    def work(self):
        raise NotImplementedError

    # Names and data

    def new_name(self, stem):
        return f"{self.prefix}{stem}-{next(self.numbers):02}"

    def find(self, stem):
        """Returns the paths that begin with this stem, each directory after its files."""
        return sorted((path for path in self.history.entries if path.startswith(self.prefix + stem)), reverse=True)

    def draw_data(self):
        """The zero keeps the data from ever being text."""
        return b"\0" + self.draw.randbytes(self.draw.choice(SIZES) // 2 + self.draw.randrange(100))

    def draw_line(self):
        return f"loss {self.draw.random()}\n".encode()

    # Logs

    def open_log(self):
        kind = self.draw.choice([None, ">>", ">", ">", "tee"])
        if kind == "tee":
            self.program.start_tee(self.new_name("log"), self.draw_line())
        elif kind is not None:
            self.log = self.program.open_log(self.new_name("log"), APPEND if kind == ">>" else CREATE)
        yield

    def report(self):
        """A buffered log stays empty for long."""
        if self.program.tees:
            self.program.write_to_tee(self.draw_line())
        elif self.log is not None and self.draw.random() < 0.6:
            self.program.write(self.log, self.draw_line())
            if self.draw.random() < 0.4:
                self.program.fsync(self.log)
        yield

    # Saves

    def write_all(self, path, meanwhile=()):
        """Writes a whole file, and returns it open."""
        program = self.program
        file = program.begin_save(path, in_thread=self.draw.random() < 0.2)
        yield
        program.write(file, self.draw_data())

        quirk = self.draw.random()
        if quirk < 0.2:
            program.fork()
        elif quirk < 0.3:
            program.close_duplicate(file)
        if program.children and self.draw.random() < 0.3:
            program.kill_children()
        yield from meanwhile
        yield DELICATE

        program.write(file, self.draw_data())
        yield
        return file

    def close(self, file):
        if self.draw.random() < 0.25:
            self.program.fsync(file)
            yield
        self.program.close(file)
        yield

    def save(self, path, meanwhile=()):
        file = yield from self.write_all(path, meanwhile)
        yield from self.close(file)

    def remove(self, paths):
        for path in paths:
            self.program.remove(path)
            yield


class Overwrite(Job):
    """torch.save(state, "last.pt"), or what tar and git do: they remove the file first."""

    FIRST_FILES = ("last.pt",)

    def work(self):
        if self.draw.random() < 0.3:
            yield from self.remove(self.find("last.pt"))
        yield from self.save(self.prefix + "last.pt")


class Rename(Job):
    """Saves under a temporary name. It may leak the descriptor of mkstemp, or rename before it closes."""

    FIRST_FILES = ("model.pt",)

    def work(self):
        temporary, final = self.new_name("tmp"), self.prefix + "model.pt"
        if self.draw.random() < 0.5:
            self.program.begin_save(temporary, MKSTEMP)
            yield
        file = yield from self.write_all(temporary)

        way = self.draw.choice(["close first", "close first", "rename first", "link"])
        if way == "close first":
            yield from self.close(file)
            self.program.rename(temporary, final)
            return

        if way == "link":
            self.program.rename(temporary, self.new_name("linked"), completes=file, call="link")
            yield
            self.program.remove(temporary)
        else:
            self.program.rename(temporary, final, completes=file)
        yield DELICATE
        yield from self.close(file)


class RenameDirectory(Job):
    """Fills a temporary directory, renames it, and removes the older checkpoints, as Orbax does."""

    FIRST_FILES = "step-00/model", "step-00/optimizer"

    def work(self):
        old, temporary, final = self.find("step") + self.find("tmp"), self.new_name("tmp"), self.new_name("step")
        self.program.mkdir(temporary)
        yield from self.save(f"{temporary}/model")
        file = yield from self.write_all(f"{temporary}/optimizer")

        if self.draw.random() < 0.7:
            yield from self.close(file)
            self.program.rename(temporary, final)
        else:
            self.program.rename(temporary, final, completes=file)
            yield DELICATE
            yield from self.close(file)
        yield from self.remove(old)


class Rotate(Job):
    """Keeps one checkpoint. It removes the old one before, during or after the next save."""

    FIRST_FILES = ("ck-00/model",)

    def work(self):
        removal = self.remove(self.find("ck"))
        moment = self.draw.choice(["before", "before", "during", "after", "after"])
        if moment == "before":
            yield from removal

        path = self.new_name("ck")
        if self.draw.random() < 0.5:
            self.program.mkdir(path)
            path += "/model"
        yield from self.save(path, removal if moment == "during" else ())
        yield from removal


class ReplaceDataSet(Job):
    """Removes all parts, and writes new ones under new names or the same."""

    FIRST_FILES = "data/part-0", "data/part-1", "data/part-2"

    def work(self):
        directory = self.prefix + "data"
        yield from self.remove(self.find("data" if self.draw.random() < 0.5 else "data/"))
        if directory not in self.history.entries:
            self.program.mkdir(directory)

        stem = self.draw.choice([f"{directory}/part", self.new_name("data/part")])
        for number in range(2):
            yield from self.save(f"{stem}-{number}")


class WriteParts(Job):
    """Writes the parts of a data set side by side, and closes them one after the other, as PyArrow does."""

    FIRST_FILES = ("table/schema",)

    def work(self):
        files = []
        for _ in range(3):
            files.append((yield from self.write_all(self.new_name("table/part"))))

        for file in files:
            self.program.close(file)
            yield DELICATE


class Download(Job):
    """Notes its progress in another file, as Ollama does. A retry would skip what the notes call complete."""

    FIRST_FILES = ("manifest",)

    def work(self):
        path = self.new_name("blob")
        yield from self.save(path, self.save(f"{path}.progress"))
        yield from self.remove([f"{path}.progress"])


class WriteInPlace(Job):
    FIRST_FILES = ("table.bin",)

    def work(self):
        file = self.program.open_in_place(self.prefix + "table.bin")
        for _ in range(2):
            self.program.overwrite(file, b"\0" + self.draw.randbytes(200), self.draw.randrange(300))
            yield DELICATE
        yield from self.close(file)


class Study(Job):
    """Records trials in SQLite, as Optuna does, also while another of its threads saves a checkpoint."""

    FIRST_FILES = ("best.pt",)

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.journal_mode = self.draw.choice(["delete", "delete", "wal"])

    def record_trial(self):
        self.program.transact(self.prefix + "study.db", self.journal_mode, next(self.numbers))
        yield

    def work(self):
        yield from self.record_trial()
        if self.draw.random() < 0.5:
            file = self.program.begin_save(self.prefix + "best.pt", in_thread=True)
            self.program.write(file, self.draw_data())
            yield from self.record_trial()
            yield DELICATE
            self.program.write(file, self.draw_data())
            yield from self.close(file)
        yield from self.record_trial()


class GetMoved(Job):
    """Another process renames the file or its directory in the middle of a save, as a tidying user does."""

    FIRST_FILES = ("out-00/result",)

    def work(self):
        directory = self.find("out")[-1]
        existing = [path for path in self.find("out") if path != directory]
        path = self.draw.choice([*existing, f"{directory}/new-{next(self.numbers)}"])
        yield from self.save(path, self.move(directory, path))

    def move(self, directory, path):
        yield
        mover = self.start_program()
        if self.draw.random() < 0.5:
            mover.rename(directory, self.new_name("out"))
        else:
            mover.rename(path, f"{directory}/moved-{next(self.numbers)}")
        mover.exit()


JOBS = (Overwrite, Overwrite, Rename, Rename, RenameDirectory, Rotate, Rotate, ReplaceDataSet, ReplaceDataSet, WriteParts, Download,
        WriteInPlace, Study, Study, GetMoved)
