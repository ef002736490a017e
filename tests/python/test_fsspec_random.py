"""Differential test: the same random fsspec calls run on remora://, on LocalFileSystem and on MemoryFileSystem.

After each call, Remora's result or exception and its committed tree must equal those of one reference. The references
disagree on many calls, so either one is accepted. `deviation` lists where Remora may differ from both, and
`moves_badly` is checked regardless of the references. Before each call, both references are reset to Remora's tree.

`mv` removes only what has arrived at the destination. Moving a path to itself has no effect. Moving a directory into itself,
or moving or copying different files to one path, raises Invalid. fsspec 2022.11 merges a directory into an existing
destination directory, while current versions put it inside.

    REMORA_SEED=S               the first seed; each program has its own seed, and a failure prints it
    REMORA_FSSPEC_SECONDS=3600  run programs for this long, instead of a fixed number
"""
import collections
import contextlib
import glob
import gzip
import io
import itertools
import os
import pickle
import random
import shutil
import time
import warnings

import nodes
import pytest

import remora

fsspec = pytest.importorskip("fsspec")

CALLS = 60  # per program
NAMES = ["a", "b", "c.txt", "ä ö"]
LOCAL = {"d": None, "d/e": None, "d/f": b"local f", "d/s": None, "d/s/g": b"local g", "h": b"local h"}  # for get and put
Outcome = collections.namedtuple("Outcome", "result error tree local")


class Interrupted(Exception):
    """What a program raises inside a `with` block."""


def read_directory(top):
    """A tree maps each path to its data, or to None for a directory."""
    tree = {}
    for directory, directories, files in os.walk(top):
        tree.update({os.path.relpath(f"{directory}/{name}", top): None for name in directories})
        for name in files:
            with open(f"{directory}/{name}", "rb") as file:
                tree[os.path.relpath(file.name, top)] = file.read()
    return tree


def write_directory(top, tree):
    if read_directory(top) == tree:
        return
    shutil.rmtree(top, ignore_errors=True)
    os.makedirs(top)
    for path, data in sorted(tree.items()):
        if data is None:
            os.mkdir(f"{top}/{path}")
        else:
            with open(f"{top}/{path}", "wb") as file:
                file.write(data)


def parents(path):
    return [path[:at] for at, character in enumerate(path) if character == "/"]


class Subject:
    """A file system under test. Paths in a program start with "v/" or "w/", which are two volumes on Remora."""

    prefix = ""

    def path(self, path):
        return [self.path(one) for one in path] if isinstance(path, list) else self.prefix + path

    def plain(self, value):
        """Removes from a result what legitimately depends on the file system."""
        if isinstance(value, str):
            return value.removeprefix(self.prefix).rstrip("/")
        if isinstance(value, dict) and "type" in value:
            return self.plain(value["name"]), value["type"], value["size"] if value["type"] == "file" else 0
        if isinstance(value, dict):
            return {self.plain(key): self.plain(one) for key, one in value.items()}
        if isinstance(value, list):
            return sorted((self.plain(one) for one in value), key=repr)
        return tuple(self.plain(one) for one in value) if isinstance(value, tuple) else value

    def run(self, call, scratch):
        """`scratch` is the local directory for `get` and `put`."""
        write_directory(scratch, LOCAL)
        result = error = None
        try:
            result = self.plain(CALLS_BY_NAME[call[0]](self, scratch, *call[1:]))
        except Exception as problem:
            error = problem.with_traceback(None)
        return Outcome(result, error, self.tree(), read_directory(scratch))


class Local(Subject):
    def __init__(self, top):
        self.prefix = f"{top}/"

    def reset(self, tree):
        self.fs = fsspec.filesystem("file", auto_mkdir=True, skip_instance_cache=True)
        self.fs._open = self.open
        write_directory(self.prefix, tree)

    @staticmethod
    def open(path, mode, **_):
        """Python's own file. The wrapper in Debian's fsspec lacks truncate, r+ in text mode, and parents for a and x."""
        if mode[0] != "r":
            os.makedirs(os.path.dirname(path), exist_ok=True)
        file = open(path, mode)
        file.size = os.fstat(file.fileno()).st_size
        return file

    def tree(self):
        return read_directory(self.prefix)


class Memory(Subject):
    prefix = "/top/"

    def reset(self, tree):
        self.fs = fsspec.filesystem("memory", skip_instance_cache=True)
        self.fs.store.clear()
        self.fs.pseudo_dirs[:] = ["", "/top", *(self.path(path) for path, data in tree.items() if data is None)]
        for path, data in tree.items():
            if data is not None:
                self.fs.pipe_file(self.path(path), data)

    def tree(self):
        """None if the call has made one path both a file and a directory, which this file system permits."""
        files = {self.plain(path): file.getvalue() for path, file in self.fs.store.items()}
        directories = {self.plain(path) for path in self.fs.pseudo_dirs if path.startswith(self.prefix)}
        directories.update("vw")  # A pattern never removes a volume.
        directories.update(parent for path in [*files, *directories] for parent in parents(path))
        return None if directories & set(files) else {**dict.fromkeys(directories), **files}


class Remora(Subject):
    def __init__(self, socket):
        self.fs = fsspec.filesystem("remora", socket=socket, skip_instance_cache=True)
        self.views = {name: remora.view.View(socket, volume=name) for name in "vw"}
        self.versions = {}
        for name in self.views:
            volume = remora.Volume.from_name(name, create_if_missing=True, socket=socket)
            for entry in volume.listdir():
                volume.remove_file(entry.path, recursive=True)

    def tree(self):
        """Reads through other views, which see only what was committed."""
        tree = {}
        for name, view in self.views.items():
            view.refresh()
            tree.update(self.read(name, view, ""))
        return tree

    def read(self, volume, view, directory):
        yield volume + directory, None
        for entry in view.entries(directory):
            path = f"{directory}/{entry['name']}"
            if entry["kind"] == "directory":
                yield from self.read(volume, view, path)
                continue
            version = volume, path, entry["stamp"], entry["size"], entry["mtime_ns"]
            if version not in self.versions:
                with remora.streams.open_local(view, path) as file:
                    self.versions[version] = file.read()
            yield volume + path, self.versions[version]


# The calls. Each takes the subject, the scratch directory, and the arguments that `draw` has chosen.


def data_of(seed, size):
    return random.Random(seed).randbytes(size // 2).hex().replace("0", "\n").encode()


def keep_order(fs):
    """Debian's fsspec sorts a list of sources, but not the list of their targets."""
    def expand(sources, *arguments, original=fs.expand_path, **options):
        found = original(sources, *arguments, **options)
        return sources if sorted(sources) == found else found

    fs.expand_path = expand


def keep_occupied_directories(fs):
    """With `maxdepth`, Debian's fsspec fails at a directory that has deeper entries. Current versions keep it."""
    def rmdir(path, original=fs.rmdir):
        if not fs.ls(path):
            original(path)

    fs.rmdir = rmdir


def method(subject, _, name, paths, options):
    if name == "rm" and "maxdepth" in options and isinstance(subject, Memory):
        keep_occupied_directories(subject.fs)
    if name == "copy" and isinstance(paths[1], list) and not isinstance(subject, Remora):
        keep_order(subject.fs)
    result = getattr(subject.fs, name)(*map(subject.path, paths), **options)
    if options.get("detail") is False:  # Debian's MemoryFileSystem ignores this option for a file.
        return [one["name"] if isinstance(one, dict) else one for one in result]
    if name == "walk":
        return [(top, list(directories), list(files)) for top, directories, files in result]
    return None if name in ("mv", "copy", "cp_file", "touch") else result


def pipe(subject, _, path, data):
    subject.fs.pipe(subject.path(path), data_of(*data))


def get(subject, scratch, path, local, options):
    subject.fs.get(subject.path(path), f"{scratch}/{local}", **options)


def put(subject, scratch, local, path, options):
    subject.fs.put(f"{scratch}/{local}", subject.path(path), **options)


def use_file(subject, _, path, mode, steps, ending):
    """Opens a file, runs steps on it, and ends it in one of the ways that programs use."""
    def work(file):
        results = []
        for name, *arguments in steps:
            if name == "write":
                data = data_of(*arguments)
                results.append(file.write(data if "b" in mode else data.decode()))
            elif name == "seek":
                file.seek(min(arguments[0], file.seek(0, os.SEEK_END)))
            else:
                results.append(file.size if name == "size" else getattr(file, name)(*arguments))
        if ending.endswith("raise"):
            raise Interrupted
        return tuple(results)

    if ending == "drop":
        return work(subject.fs.open(subject.path(path), mode))
    opened = fsspec.core.OpenFile(subject.fs, subject.path(path), mode) if "url" in ending else subject.fs.open(subject.path(path), mode)
    with opened as file:
        return work(file)


def dump(subject, _, path, data):
    pickle.dump(data_of(*data), subject.fs.open(subject.path(path), "wb"))


def compressed(subject, _, path, mode, data):
    """The gzip header contains a time and a name, so the call replaces the file with its decompressed data."""
    with subject.fs.open(subject.path(path), mode, compression="gzip") as file:
        file.write(data_of(*data) if "b" in mode else data_of(*data).decode())
    del file  # Only now does LocalFileSystem close the file below the compressor.
    subject.fs.pipe_file(subject.path(path), gzip.GzipFile(fileobj=io.BytesIO(subject.fs.cat_file(subject.path(path)))).read())


def transaction(subject, scratch, files, fails):
    # LocalFileSystem's transactions support only mode w, so it shows what the same writes do without a transaction.
    with contextlib.nullcontext() if isinstance(subject, Local) else subject.fs.transaction:
        for file in files:
            use_file(subject, scratch, *file)
        if fails:
            raise Interrupted


def mapper(subject, _, path, key, data):
    mapping = subject.fs.get_mapper(subject.path(path))
    if data is None:
        return mapping.pop(key, None), list(mapping)
    mapping[key] = data_of(*data)
    return mapping[key], len(mapping)


CALLS_BY_NAME = {call.__name__: call for call in (method, pipe, get, put, use_file, dump, compressed, transaction, mapper)}


class Chooser(random.Random):
    """Draws calls that mostly refer to what exists in `tree`."""

    tree = {}

    def path(self, kind=None):
        known = sorted(path for path, data in self.tree.items() if "/" in path and kind in (None, "directory" if data is None else "file"))
        if known and kind != "new" and self.random() < 0.8:
            return self.choice(known)
        below = sorted(path for path, data in self.tree.items() if (data is None or self.random() < 0.1) and path.count("/") < 3)
        return "/".join([self.choice(below), *self.choices(NAMES, k=self.choice([1, 1, 1, 2]))])

    def target(self):
        return self.path(self.choice([None, "directory", "new"])) + self.choice(["", "", "/"])

    def pattern(self):
        # With a single match, fsspec's rules treat the root of a file system differently from other directories.
        top = "v" if self.random() < 0.5 and any(path.startswith("v/") for path in self.tree) else self.path("directory")
        return top + self.choice(["/*", "/*.txt", "/**", "/?", "/*/*", "/**/a", "/[ab]"])

    def sources(self):
        path = self.path()
        slash = "/" if self.tree.get(path) is None else ""
        return self.choice([path, path, path, path + slash, self.pattern(), [self.path("file"), self.path("file")]])

    def data(self):
        """The sizes cover inline data, a draft, and more than one chunk."""
        return self.getrandbits(32), self.choices([0, 20, 600, 70_000, 1_100_000], [2, 20, 6, 1, 0.2])[0]

    def depth(self):
        return self.choice([{}, {}, {}, {"maxdepth": 1}, {"maxdepth": 2}])

    def recursion(self):
        return self.choice([{}, {"recursive": True}, {"recursive": True, **self.depth()}])

    def file(self, modes, endings):
        mode = self.choice(modes)
        steps = []
        for _ in range(self.randrange(5)):
            choices = [("write", *self.data())] * 2 if mode[0] != "r" or "+" in mode else []
            if mode[0] == "r" or "+" in mode:
                choices += [("read", self.choice([-1, 0, 3, 100])), ("readline",)] if "b" in mode or mode == "r" else []
            if "b" in mode and mode[0] != "a":
                choices += [("seek", self.randrange(30)), ("tell",), ("size",) if mode == "rb" else ("truncate", self.randrange(30))]
            steps.append(self.choice(choices))
        if mode == "a+b":  # With a buffered file, the position after an append is only defined by a seek.
            steps = [one for step in steps for one in (("seek", self.randrange(30)), step)]
        return self.path("file" if mode[0] == "r" else self.choice(["file", "new"])), mode, steps, self.choice(endings)

    def transfer(self):
        source, target = self.sources(), self.target()
        if isinstance(source, list) and self.random() < 0.5:
            target = [self.path("new"), self.path()]
        elif isinstance(source, str) and source in self.tree and self.random() < 0.2:  # Source and target overlap.
            target = self.choice([source, f"{source}/", f"{source}/a", os.path.dirname(source), f"{os.path.dirname(source)}/"])
        return "method", self.choice(["mv", "mv", "copy"]), [source, target], self.recursion()

    def query(self):
        offset = [None, 0, 3, -4, 25, -1000, 1000]
        return "method", *self.choice([
            (self.choice(["info", "exists", "isfile", "isdir"]), [self.path()], {}),
            (self.choice(["size", "head", "tail", "read_text"]), [self.path("file")], {}),
            ("ls", [self.path()], {"detail": self.random() < 0.5}),
            ("find", [self.path()], {"withdirs": self.random() < 0.5, **self.depth()}),
            (self.choice(["walk", "du"]), [self.path("directory")], self.depth()),
            ("glob", [self.pattern()], {}),
            ("cat", [self.sources()], {}),
            ("cat_file", [self.path("file")], {"start": self.choice(offset), "end": self.choice(offset)}),
            ("read_block", [self.path("file")], {"offset": 0, "length": self.randrange(30), "delimiter": b"\n"}),
        ])

    def change(self):
        return "method", *self.choice([
            ("mkdir", [self.path("new")], {"create_parents": self.random() < 0.5}),
            ("makedirs", [self.path("new")], {"exist_ok": self.random() < 0.5}),
            (self.choice(["rmdir", "rm_file", "touch"]), [self.path()], {}),
            ("rm", [self.sources()], self.recursion()),
            ("cp_file", [self.path(), self.path("new")], {}),
        ])

    def draw(self):
        modes = ["rb", "rb", "r", "wb", "w", "w+b", "xb", "x", "ab", "a", "a+b", "r+b", "rb+", "r+"]
        endings = ["with", "with", "url", "drop", "raise", "url raise"]
        together = [self.file(["wb", "w", "r+b", "ab"], ["with", "url", "drop"]) for _ in range(self.randint(1, 3))]
        return self.choice([
            self.query(), self.query(), self.change(), self.change(), self.transfer(), self.transfer(), self.transfer(),
            ("pipe", self.path("new"), self.data()),
            ("use_file", *self.file(modes, endings)), ("use_file", *self.file(modes, endings)),
            self.choice([("dump", self.path("new"), self.data()), ("compressed", self.path("new"), self.choice(["wb", "w"]), self.data())]),
            ("transaction", list({file[0]: file for file in together}.values()), self.random() < 0.3),
            ("get", self.sources(), self.choice(["new", "new/", "d", "d/"]), self.recursion()),
            ("put", self.choice(["h", "d", "d/", "d/*", "missing"]), self.target(), self.recursion()),
            ("mapper", self.path("directory"), self.choice(NAMES), self.choice([None, self.data()])),
        ])


def kind_of(error):
    return error and (type(error), error.errno if type(error) is OSError else None)


def agrees(ours, theirs):
    return (ours.result, kind_of(ours.error), ours.tree, ours.local) == (theirs.result, kind_of(theirs.error), theirs.tree, theirs.local)


def moves_badly(before, ours):
    """A move duplicates no file, and loses only files that a moved file has replaced."""
    def files(tree):
        return collections.Counter(data for data in tree.values() if data is not None)

    removed = [path for path, data in before.items() if data is not None and ours.tree.get(path) is None]
    arrived = collections.Counter(data for path, data in ours.tree.items() if data is not None)
    return bool(files(ours.tree) - files(before)) or any(before[path] not in arrived for path in removed)


def pairs_of_move(before, source, target, options):
    """Asks fsspec's `copy` where each entry goes. Returns None if the sources are refused."""
    memory, pairs = Memory(), []
    memory.reset(before)
    memory.fs.cp_file = lambda one, other, **_: pairs.append((memory.plain(one), memory.plain(other)))
    named = [path.rstrip("/") for path in (source if isinstance(source, list) else [source]) if not glob.has_magic(path)]
    if any(path not in before for path in named):
        return None
    if isinstance(target, list):
        for one, other in zip(source, target):
            deepest = one.count("/") + options.get("maxdepth", 1000)
            pairs += [(path, other + path[len(one):]) for path in before if one in [path, *parents(path)] and path.count("/") <= deepest]
    elif isinstance(source, list) and not options and any(before[path] is None for path in source):
        return None
    elif isinstance(source, str) and named and (named[0] == target.rstrip("/") or before[named[0]] is not None):
        into = named[0] != target.rstrip("/") and (target.endswith("/") or before.get(target, b"") is None)
        pairs.append((named[0], os.path.normpath(f"{target}/{os.path.basename(source) if into else ''}")))
    elif isinstance(source, str) and named and before.get(target.rstrip("/"), b"") is not None and "maxdepth" not in options:
        pairs += [(path, target.rstrip("/") + path[len(named[0]):]) for path in before if named[0] in [path, *parents(path)]]
    else:
        with contextlib.suppress(FileNotFoundError):
            memory.fs.copy(memory.path(source), memory.path(target), **{**options, **({"recursive": True} if named else {})})
            return pairs
        return None
    return pairs


def model_move(before, source, target, options):
    """Both references lose data in many moves, so this model says what a move does: the tree, or None for a refusal."""
    pairs = pairs_of_move(before, source, target, options)
    if pairs is None:
        return None
    # fsspec flattens the directories of a list, but a directory that is moved to itself keeps its entries.
    if isinstance(source, list) and isinstance(target, str):
        origins = {one: max(path for path in source if path in [one, *parents(one)]) for one, _ in pairs}
        pairs = [(one, other) for one, other in pairs if (origins[one], origins[one]) not in pairs]
    pairs = [(one, other) for one, other in pairs if one != other]
    if len(dict(pairs)) < len(pairs):
        return None
    files = [(one, other) for one, other in pairs if before[one] is not None]
    if len({path for pair in files for path in pair}) < 2 * len(files) or any(one in parents(other) for one, other in pairs):
        return None
    tree = dict(before)
    for one, other in pairs:
        if any(tree.setdefault(parent) is not None for parent in parents(other)) or (tree.get(other, before[one]) is None) != (before[one] is None):
            return None
        tree[other] = before[one]
    for one in sorted({one for one, _ in pairs} - {other for _, other in pairs}, reverse=True):
        if "/" in one and not any(one in parents(path) for path in tree):
            del tree[one]
    return tree


def copy_collides(before: dict[str, bytes | None], paths: list, options: dict) -> bool:
    """Whether fsspec's `copy` would write different data to one path. Both references keep only the last."""
    memory, arrivals = Memory(), collections.defaultdict(set)

    def record(source: str, target: str, **_: object) -> None:
        if memory.plain(source) in before:
            arrivals[memory.plain(target)].add(before[memory.plain(source)])

    memory.reset(before)
    memory.fs.cp_file = record
    with contextlib.suppress(FileNotFoundError):
        method(memory, None, "copy", paths, options)

    return any(len(data) > 1 for data in arrivals.values())


def paths_of(call):
    for part in call:
        if isinstance(part, (list, tuple)):
            yield from paths_of(part)
        elif isinstance(part, str) and part.split("/")[0] in ("v", "w"):
            yield part


def deviation(call, before, ours, local, memory):
    """Returns the reason why Remora may differ from both references, or None."""
    name = call[1] if call[0] == "method" else call[0]
    is_unchanged = ours.tree == before
    if name == "mv":
        expected = model_move(before, *call[2], call[3])
        if isinstance(ours.error, OSError) and is_unchanged if expected is None else not ours.error and ours.tree == expected:
            return "a move loses no data"
    if ours.error and is_unchanged:
        if any(kind_of(ours.error) == kind_of(one.error) and ours.local == one.local for one in (local, memory)):
            return "a call that fails changes nothing"
        if name == "rm" and isinstance(ours.error, FileNotFoundError) and isinstance(call[2][0], list) and set(call[2][0]) - set(before):
            return "a missing path is reported first"
        known = local.tree if name == "transaction" else before  # The transaction itself may have written the file.
        if isinstance(ours.error, NotADirectoryError) and any(known.get(one) is not None for path in paths_of(call) for one in parents(f"{path}/")):
            return "a file is used as a directory"
        # The file is at a target that the call does not name. Both references fail when they make a directory there.
        if isinstance(ours.error, NotADirectoryError) and kind_of(local.error) == kind_of(memory.error) == kind_of(FileExistsError()):
            return "a file is used as a directory"
        if isinstance(ours.error, (IsADirectoryError, NotADirectoryError, FileExistsError)) and memory.tree is None:
            return "a path cannot be both a file and a directory"
        # The local file system copies a list in order, so an earlier pair may fail before it reaches the pair that Remora rejects.
        is_self_copy = isinstance(local.error, shutil.SameFileError) or local.error and "copied to itself" in str(ours.error)
        if name in ("copy", "cp_file") and isinstance(ours.error, remora.Invalid) and is_self_copy:
            return "a file is copied to itself"
        if name == "copy" and isinstance(ours.error, remora.Invalid) and copy_collides(before, *call[2:]):
            return "different files are copied to one path"
    return None


def summary(outcome, before):
    tree = outcome.tree and {path: outcome.tree.get(path, "removed") for path in {*before, *outcome.tree} if before.get(path, 0) != outcome.tree.get(path, 0)}
    changes = tree and {path: data and data[:8] for path, data in sorted(tree.items())}
    return f"{outcome.result!r:.300} {outcome.error!r} {changes} {sorted(set(outcome.local) - set(LOCAL))}"


def run_program(seed, socket, directory, counts):
    chooser = Chooser(seed)
    subject, references = Remora(socket), [Local(f"{directory}/top"), Memory()]
    before = subject.tree()
    for step in range(CALLS):
        chooser.tree = before
        call = chooser.draw()
        for reference in references:
            reference.reset(before)
        ours, local, memory = (one.run(call, f"{directory}/scratch") for one in (subject, *references))
        reason = "equal" if agrees(ours, local) or agrees(ours, memory) else deviation(call, before, ours, local, memory)
        report = (f"REMORA_SEED={seed}, call {step}: {call}\ntree:   {[path + '/' * (before[path] is None) for path in sorted(before)]}\n"
                  f"remora: {summary(ours, before)}\nlocal:  {summary(local, before)}\nmemory: {summary(memory, before)}")
        assert reason, report
        if call[1] == "mv":
            assert not moves_badly(before, ours), report
        counts[reason] += 1
        before = ours.tree


def test_random_calls(tmp_path):
    fsspec.register_implementation("remora", "remora.fsspec.RemoraFileSystem", clobber=True)
    first, seconds = int(os.environ.get("REMORA_SEED", "1")), float(os.environ.get("REMORA_FSSPEC_SECONDS", "0"))
    deadline, counts = time.monotonic() + seconds, collections.Counter()
    seeds = itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.count(first))
    with nodes.Alone() as node, warnings.catch_warnings():
        warnings.simplefilter("ignore", ResourceWarning)  # The programs drop open files on purpose.
        for seed in seeds if seconds else range(first, first + nodes.scale(5, 200)):
            run_program(seed, node.socket, tmp_path, counts)
    print(f"fsspec {fsspec.__version__}, seeds {first} to {seed}: {dict(counts)}")
    assert counts["equal"] > 0.7 * sum(counts.values()), "the deviations must remain exceptions"
