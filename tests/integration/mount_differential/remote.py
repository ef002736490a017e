"""The other node's commits, and the commits and reloads in the background."""
import contextlib
import itertools
import os
import random
import stat
import threading
from collections.abc import Iterator

from remora import Threads

from .calls import GENERATIONS, RENAME_EXCHANGE, Call
from .model import File, Model, Reload
from .oracle import SET_TIMES_END_NS, Pair, require_equal
from .program import ENTRIES_MAX, MODES, NAMES, XATTRS, Program, Step
from .stage import Stage
from .survey import ancestors, survey, walk

PAUSE_S = 0.03  # Between two actions in the background.
SLOT = 0  # The other node's process has one descriptor at a time.


class Generations:
    """Files that each commit replaces together. A reader that has seen one generation must never see an earlier one."""

    PATHS = [f"{GENERATIONS}/{directory}/{name}" for directory in "xyz" for name in "12"]

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.view = stage.other_api.view(stage.volume)
        self.number = 0
        self.publish()
        stage.mount.reload()

    def publish(self) -> None:
        """The generation is in the data and the size of each file, so that both reads and stat reveal it."""
        self.number += 1
        entries = [{"path": path, "kind": "file", "data": b"x" * self.number} for path in self.PATHS]
        self.stage.other_api.call("fs.put", view=self.view, entries=entries, parents=True, replace=True)
        self.stage.other_api.commit(self.view)

    def observe(self, path: str, reads: bool) -> int:
        if not reads:
            return os.stat(f"{self.stage.mount.path}/{path}").st_size
        with open(f"{self.stage.mount.path}/{path}", "rb") as file:
            return len(file.read())

    def watch(self, stop: threading.Event) -> None:
        newest = self.number - 1
        for path, reads in itertools.cycle(itertools.product(self.PATHS, (False, False, True))):
            is_reloaded = stop.is_set()
            seen = self.observe(path, reads)
            assert seen >= (self.number if is_reloaded else newest), f"{path} has generation {seen} during the reload to {self.number}"
            newest = seen
            if is_reloaded:
                return

    def reload(self) -> None:
        """Reloads the mount to a new generation while a reader watches."""
        self.publish()
        with Threads(self.watch):
            self.stage.mount.reload()


class Remote:
    def __init__(self, program: Program, pair: Pair) -> None:
        self.program, self.pair = program, pair
        self.stage, self.oracle, self.model, self.draw = program.stage, program.oracle, program.model, program.draw
        self.generations = Generations(self.stage)
        self.turn = threading.Lock()  # The thread that commits or reloads holds it.

    def steps(self) -> dict[Step, float]:
        """With their weights."""
        return {self.commit: 1, self.reload: 0.4, self.checkpoint: 0.3, self.change_and_reload: 1.5}

    def background(self, stop: threading.Event) -> None:
        """Commits and reloads at arbitrary moments, which programs must not notice."""
        draw = random.Random(0)
        while not stop.wait(PAUSE_S):
            with self.turn:
                draw.choice((self.stage.mount.commit, self.stage.mount.commit, self.generations.reload))()

    def commit(self) -> None:
        self.oracle.note("commit")
        with self.turn:
            self.stage.mount.commit()

    def reload(self) -> None:
        self.oracle.note(f"reload, with changes in /{GENERATIONS} only")
        with self.turn:
            self.generations.reload()

    def checkpoint(self) -> None:
        """The committed volume, as the other node reads it, equals the local tree."""
        self.commit()
        self.oracle.note("compare the other node's tree")
        with self.turn:
            self.stage.other.reload()
        self.oracle.compare_published(survey(self.stage.other.path), survey(self.stage.bare), self.stage.other.published_mtime_ns)

    # Changes on the other node

    def change_and_reload(self, calls: list[Call] | None = None) -> None:
        """The other node commits these calls, or random ones, and the mount reloads. Some files have uncommitted local changes by then."""
        self.checkpoint()
        self.stage.copy_local_tree()
        with self.turn, contextlib.closing(Model(self.stage.copy)) as copy:
            self.pair.model = copy
            reload = Reload(self.model, copy)
            for _ in range(1 if calls else self.draw.randint(1, 4)):
                for call in calls or self.random_change():
                    self.oracle.call(self.pair, *call)
            self.stage.other.commit()
            self.stage.mount.hold(True)
            uncommitted = self.change_locally(reload) if self.draw.chance(0.3) else []
            reload.plan(uncommitted)
            self.reload_with(reload)
            self.stage.mount.hold(False)
            self.publish_overwrites(reload, uncommitted)
        self.leave_removed_directories()
        if self.draw.chance(0.5):
            self.program.compare_everything()

    def victim(self, *kinds: int) -> str | None:
        """A path on the other node, preferably one that local programs are using."""
        paths = [path for path, file in self.pair.model.paths.items() if path and (not kinds or file.kind in kinds)]
        names = [name for descriptor in self.program.descriptors if descriptor.file is not None for name in descriptor.file.names]
        used = [path for path in paths if any(path == name or path in ancestors(name) for name in names)]
        return self.draw.choice(used if used and self.draw.chance(0.7) else paths) if paths else None

    def new_path(self) -> str:
        """A name that was never used, because it is unspecified whether a stale file revives when its name and bytes return."""
        return f"{self.draw.choice(('', self.victim(stat.S_IFDIR) or ''))}/{self.program.unique_name()}"

    def random_change(self) -> list[Call]:
        file, directory, entry = self.victim(stat.S_IFREG), self.victim(stat.S_IFDIR), self.victim()
        new, data = self.new_path(), self.draw.data()
        changes: list[list[Call]] = []
        if len(self.pair.model.paths) < ENTRIES_MAX:
            changes += [write_file(new, data), [("symlink", self.draw.link_text(), None, new)],
                        [("mkdir", None, new), *write_file(f"{new}/{self.draw.choice(NAMES)}", data)]]
        if file is not None:
            changes += self.file_changes(file, new, data)
        if directory is not None:
            changes += [[("chmod", (None, directory), self.draw.choice(MODES))], [("rename", None, directory, None, new)]]
        if entry is not None:
            changes += [self.removal(entry), [("rename", None, entry, None, new)],
                        [("rename", None, entry, None, self.victim(), self.draw.choice((0, RENAME_EXCHANGE)))]]
        return self.draw.choice(changes)

    def file_changes(self, path: str, new: str, data: bytes) -> list[list[Call]]:
        with open(self.stage.copy + path, "rb") as file:
            same, mtime_ns = file.read(), os.fstat(file.fileno()).st_mtime_ns
        rewrite = write_file(path, data)
        changes: list[list[Call]] = [
            rewrite,
            write_file(path, data, os.O_APPEND),
            [*write_file(new, data), ("rename", None, new, None, path)],
            [*write_file(new, same), ("rename", None, new, None, path)],
            [("link", None, path, None, new)],
            [self.draw.attribute_change((None, path))],
            [("setxattr", path, self.draw.choice(XATTRS), data[:50])],
        ]
        if mtime_ns < SET_TIMES_END_NS:
            changes += [[*rewrite, ("utime", (None, path), mtime_ns)]] * 3
        return changes

    def removal(self, top: str) -> list[Call]:
        return [("rmdir" if file.kind == stat.S_IFDIR else "unlink", None, path)
                for path, file in reversed(self.pair.model.paths.items()) if path == top or top in ancestors(path)]

    # The reload

    def change_locally(self, reload: Reload) -> list[str]:
        """Saves files that are open for writing, and returns their paths. Only a save replaces the other node's version."""
        paths = []
        for descriptor in list(self.program.descriptors):
            names = descriptor.file.names if descriptor.file is not None and descriptor.is_writable else []
            if names and reload.can_keep_local(names[0]) and self.draw.chance(0.6):
                paths.append(names[0])
                self.oracle.call(descriptor.pair, "truncate", descriptor.slot, 0)
                self.oracle.call(descriptor.pair, *self.draw.choice((("write", descriptor.slot, self.draw.data()),
                                                                     ("utime", descriptor.slot, self.draw.mtime_ns()))))
        return paths

    def reload_with(self, reload: Reload) -> None:
        """Reloads the mount and applies the model, after ending the uses of files for which the result is unspecified."""
        self.program.release(reload.unspecified())
        for inner in list(self.program.mounts):
            if reload.lost().intersection(inner.files):
                self.program.unmount_inside(inner)
        looks = self.draw.chance(0.3)
        if looks:
            self.program.compare_everything()  # Nothing is visible before the reload.
        with self.same_inode_numbers(set(reload.kept.values()) - reload.unspecified() if looks else set()):
            self.oracle.note("the other node commits; reload")
            self.model.scan()  # Files that appear after this scan must have a later ctime.
            self.generations.reload()
            reload.apply()

    def publish_overwrites(self, reload: Reload, paths: list[str]) -> None:
        """Otherwise the background would choose the moment at which these files get the other node's attributes."""
        overwritten = reload.find_overwritten(paths)
        if not overwritten:
            return

        self.oracle.note(f"commit; reload, which brings the attributes of {list(overwritten)}")
        self.stage.mount.commit()
        self.generations.reload()
        for path, entry in overwritten.items():
            reload.change_all_but_times(path, entry)

    @contextlib.contextmanager
    def same_inode_numbers(self, files: set[File]) -> Iterator[None]:
        """These files keep their inode numbers. They are held meanwhile, because eviction from the inode cache may change a number."""
        with contextlib.ExitStack() as stack:
            held = {}
            for path, status in walk(self.stage.local):
                if self.model.file_of(status) in files:
                    fd = held[path, status.st_ino] = os.open(self.stage.mount.path + path, os.O_PATH | os.O_NOFOLLOW)
                    stack.callback(os.close, fd)
            before = {key: os.fstat(fd).st_ino for key, fd in held.items()}
            yield
            for path, status in walk(self.stage.local):
                if (number := before.get((path, status.st_ino))) is not None:
                    require_equal(f"inode number of '{path}' after the reload", os.lstat(self.stage.mount.path + path).st_ino, number)

    def leave_removed_directories(self) -> None:
        """Nothing can be created in a directory that a reload has removed."""
        removed = {file for file in self.model.files.values() if file.is_stale and file.kind == stat.S_IFDIR}
        places = [(descriptor.pair, descriptor.slot) for descriptor in self.program.descriptors if descriptor.file in removed]
        for pair, at in places + [(pair, None) for pair in self.program.pairs if self.program.file_at(pair, (None, ".")) in removed]:
            self.oracle.refused(pair, ("ENOENT", "ESTALE"), "mkdir", at, self.program.unique_name())
        self.program.release(removed)


def write_file(path: str, data: bytes, flags: int = 0) -> list[Call]:
    return [("open", SLOT, None, path, os.O_WRONLY | os.O_CREAT | flags), ("write", SLOT, data), ("close", SLOT)]
