"""Sequences of steps that independent draws would rarely produce. They leave their files and descriptors to the steps that follow."""
import os

from .calls import RENAME_EXCHANGE, Call
from .program import ENTRIES_MAX, Descriptor, Program, Step
from .remote import Remote, write_file
from .survey import ancestors

MIB = 1 << 20
RACES = 6  # Per scenario. The first write after a commit is the one that has to find its file.


class Scenarios:
    def __init__(self, program: Program, remote: Remote) -> None:
        self.program, self.remote = program, remote
        self.oracle, self.model, self.draw, self.call = program.oracle, program.model, program.draw, program.call

    def steps(self) -> dict[Step, float]:
        """With their weights."""
        return {self.rotate_log_directories: 0.2, self.rename_while_writing: 1, self.write_under_unknown_name: 0.3,
                self.contend_for_lock: 0.4, self.use_replaced_file: 0.3, self.measure_sparse_file: 0.1}

    def new_file(self, path: str | None = None, flags: int = os.O_RDWR) -> tuple[Descriptor, str]:
        path = path or f"/{self.program.unique_name()}"
        descriptor = self.program.open(self.draw.choice(self.program.pairs), None, path, flags | os.O_CREAT)
        assert descriptor is not None
        return descriptor, path

    def named_writer(self) -> tuple[Descriptor, str]:
        """A writable descriptor of a file whose name no mount covers."""
        visible = ["", *self.program.visible_directories()]
        descriptor = self.program.descriptor(lambda descriptor: descriptor.is_writable and descriptor.file is not None and
                                             any(os.path.dirname(name).rstrip("/") in visible for name in descriptor.file.names[:1]))
        return self.new_file() if descriptor is None or descriptor.file is None else (descriptor, descriptor.file.names[0])

    def race(self, descriptor: Descriptor, name_changes: list[Call], unlinks: bool = False) -> None:
        """Changes a file through a descriptor while the other process changes names. The order cannot affect the result."""
        slot = descriptor.slot
        choices: list[Call] = [("write", slot, self.draw.randbytes(50)), ("write", slot, self.draw.randbytes(5000)), ("pread", slot, 9000, 0),
                               ("chmod", slot, self.draw.choice((0o600, 0o640)))]
        if not unlinks:  # A mount does not keep the extended attributes of an unlinked file.
            choices.append(("setxattr", slot, "user.race", self.draw.randbytes(4)))
        if descriptor.file is not None and any(call[0] == "link" for call in name_changes):
            descriptor.file.was_linked = True  # The model does not see the names in between.
        other = next(pair for pair in self.program.pairs if pair is not descriptor.pair)
        self.oracle.concurrently({other: name_changes, descriptor.pair: [*self.draw.choices(choices, k=4), ("fsync", slot)]})

    def rotate_log_directories(self) -> None:
        """One process appends to a/log while the other runs `mv a old; mv b a`, and b/log exists."""
        if len(self.model.paths) > ENTRIES_MAX:
            return
        a, b, old = (f"/{self.program.unique_name()}" for _ in range(3))
        logs = []
        for directory in (a, b):
            self.call(self.program.pairs[0], "mkdir", None, directory)
            logs.append(self.new_file(f"{directory}/log", os.O_RDWR | os.O_APPEND)[0])
        rotation: list[Call] = [("rename", None, source, None, target) for source, target in ((a, old), (b, a), (old, b))]
        for _ in range(RACES):
            self.remote.commit()
            self.race(self.draw.choice(logs), rotation * 2)
        self.remote.checkpoint()

    def rename_while_writing(self) -> None:
        descriptor, path = self.named_writer()
        moved, spare = self.draw.choice([*ancestors(path), path]), f"/{self.program.unique_name()}"
        other = self.draw.choice(list(self.model.paths)[1:])
        if self.draw.chance(0.5):
            self.remote.commit()
        if self.draw.chance(0.25):
            self.race(descriptor, [("rename", None, other, None, path)], unlinks=True)
            return
        changes: list[list[Call]] = [[("rename", None, moved, None, spare), ("rename", None, spare, None, moved)] * 2,
                                     [("rename", None, moved, None, other, RENAME_EXCHANGE)] * 3,
                                     [("link", None, path, None, spare), ("unlink", None, path), ("rename", None, spare, None, path)]]
        self.race(descriptor, self.draw.choice(changes))

    def write_under_unknown_name(self) -> None:
        """An open file loses the name that it was opened by, and the kernel has forgotten its other name."""
        descriptor, path = self.named_writer()
        other = f"/{self.program.unique_name()}"
        self.call(descriptor.pair, "link", None, path, None, other)
        if self.draw.chance(0.5):
            self.remote.commit()
        self.program.drop_dentries()
        self.call(descriptor.pair, "unlink", None, path)
        self.call(descriptor.pair, *self.draw.choice((("write", descriptor.slot, self.draw.data()), ("chmod", descriptor.slot, 0o604))))
        self.remote.checkpoint()

    def contend_for_lock(self) -> None:
        """Both processes lock one name, which may get a new version or a new file in between."""
        first, path = self.named_writer()
        for _ in range(3):
            self.program.lock(first)
        between = self.draw.weighted({"nothing": 1, "reload": 2, "unlink": 1})
        if between == "reload":
            self.remote.change_and_reload(write_file(path, self.draw.data()))
        elif between == "unlink":
            self.call(first.pair, "unlink", None, path)
        second, _ = self.new_file(path)
        for _ in range(6):
            self.program.lock(self.draw.choice([second, second, first] if first in self.program.descriptors else [second]))

    def use_replaced_file(self) -> None:
        """The other node appends to an open file or renames its directory, and the program goes on."""
        descriptor, path = self.named_writer()
        moved = self.draw.choice([*ancestors(path), path])
        if self.draw.chance(0.5):
            self.remote.change_and_reload(write_file(path, self.draw.data(), os.O_APPEND))
        else:
            self.remote.change_and_reload([("rename", None, moved, None, f"/{self.program.unique_name()}")])
        if descriptor in self.program.descriptors:
            slot = descriptor.slot
            for call in self.draw.sample([("write", slot, self.draw.data()), ("chmod", slot, 0o606), ("truncate", slot, 5)], 2):
                self.program.change(descriptor, *call)
            self.call(descriptor.pair, "pread", slot, 2 * MIB, 0)
            self.remote.checkpoint()

    def measure_sparse_file(self) -> None:
        """st_blocks counts the data of a file, and no hole that covers a whole, aligned MiB."""
        descriptor, path = self.new_file()
        written = self.draw.sample(range(6), self.draw.randint(1, 2))
        self.call(descriptor.pair, "truncate", descriptor.slot, 6 * MIB)
        for index in written:
            self.call(descriptor.pair, "pwrite", descriptor.slot, self.draw.randbytes(8192), index * MIB + self.draw.randrange(MIB - 8192))
        for step in (lambda: None, self.remote.commit, lambda: self.program.close(descriptor), self.program.drop_dentries):
            step()
            used = descriptor.pair.actual.call("stat", (None, path)).st_blocks * 512
            assert 8192 * len(written) <= used < MIB * (len(written) + 1), f"{path} has data in {len(written)} of 6 MiB, but uses {used} bytes"
        self.call(descriptor.pair, "truncate", path, self.draw.size())
