"""A tree maps each path to a value: DIRECTORY, the data of a file, or the rows of a database.

Two runs of SQLite differ in their journals, and a commit can fall into a transaction. SQLite itself therefore says
what a database and its journals contain."""
import contextlib
import functools
import os
import pathlib
import sqlite3
import tempfile
import zlib

DIRECTORY = "a directory"
SET_ASIDE = "lost+found"
JOURNALS = "-journal", "-wal"


def describe(value):
    if isinstance(value, bytes):
        return f"{len(value)} bytes ({zlib.crc32(value):08x})"
    if isinstance(value, tuple):
        return f"{len(value)} rows"
    return value or "nothing"


@functools.lru_cache(maxsize=64)
def read_rows(*files):
    """Takes the data of a database and of its JOURNALS."""
    with tempfile.TemporaryDirectory() as directory:
        for suffix, data in zip(("", *JOURNALS), files):
            if data is not None:
                pathlib.Path(directory, "db" + suffix).write_bytes(data)

        with contextlib.closing(sqlite3.connect(f"{directory}/db")) as database:
            try:
                database.execute("pragma synchronous=off")
                if not database.execute("select * from sqlite_master").fetchall():
                    return ()
                return tuple(value for value, in database.execute("select value from trials"))
            except sqlite3.DatabaseError as error:
                return f"a damaged database ({error})"


def interpret_databases(files):
    """A database without rows counts as absent."""
    tree = {}
    for path, value in files.items():
        if path.endswith(".db"):
            if rows := read_rows(value, *(files.get(path + suffix) for suffix in JOURNALS)):
                tree[path] = rows
        elif ".db-" not in path:
            tree[path] = value
    return tree


def read_directory(top):
    return interpret_databases(read_files(top))


def read_files(top):
    files = {}
    for directory, _, names in os.walk(top):
        prefix = f"{directory}/"[len(top) + 1:]
        if prefix:
            files[prefix.rstrip("/")] = DIRECTORY
        for name in names:
            with open(f"{directory}/{name}", "rb") as file:
                files[prefix + name] = file.read()
    return files


class Reader:
    """Reads the commits of a volume on another node."""

    def __init__(self, api, volume):
        self.api, self.volume = api, volume
        self.seen = 0
        self.versions = {}

    def catch_up(self):
        """A voter hears only a moment after the writer that a commit has succeeded."""
        self.api.call("view.close", view=self.api.view(self.volume, read_only=True))

    def read_new_commits(self):
        """Yields the tree of each commit that no earlier call has yielded, oldest first, without lost+found."""
        log = self.api.call("volume.log", name=self.volume, limit=1000, local=True)
        assert not log["more"]

        for commit in reversed(log["commits"]):
            if commit["state"] != "committed":
                return
            if commit["seq"] > self.seen:
                self.seen = commit["seq"]
                files = self.read_files(f"{self.volume}@{commit['commit']}")
                yield interpret_databases({path: value for path, value in files.items() if not path.startswith(SET_ASIDE)})

    def read_files(self, version):
        view = self.api.view(version, read_only=True)
        files = self._read(view, "")
        self.api.call("view.close", view=view)
        return files

    def _read(self, view, directory):
        files = {}
        for entry in self.api.call("fs.list", view=view, path=directory)["entries"]:
            path = f"{directory}/{entry['name']}".lstrip("/")
            if entry["kind"] != "file":
                files |= {path: DIRECTORY, **self._read(view, path)}
            elif entry["content"] is None:
                files[path] = self.api.read(view, path)
            else:
                if entry["content"] not in self.versions:
                    self.versions[entry["content"]] = self.api.read(view, path)
                files[path] = self.versions[entry["content"]]
        return files
