"""Who works in a soak: writers that know what was acknowledged to them, and readers that look on other nodes whether it is there.
Figures records the resources that the nodes use meanwhile."""
import collections
import contextlib
import http.client
import os
import random
import re
import shutil
import tempfile
import threading
import time

import metrics
import remora

SEED = int(os.environ.get("REMORA_SEED", "1"))
PATIENCE_S = 120 * remora.SLOW  # without any progress, whatever is killed meanwhile
COMMIT_EVERY_S = 1  # of each writer, on average: a moderate load, which leaves the machine to others
READ_EVERY_S = 2
STATES_KEPT = 1000  # after so many commits of its writer a reader has got what it asked for
PASSING = ("UNAVAILABLE", "INDETERMINATE", "BUSY", "STALE")  # while nodes are away, or a snapshot is older than the history
UNAVAILABLE = 3  # exit code
NUMBER = "number"  # the file that says which commit a directory shows
FILES, DIRECTORIES = 12, 4  # names in each directory, so that what is live, and what was removed, stays bounded
SPARE_NAME = "d0/spare"  # when all are taken
MIB = 1 << 20
SAMPLE_EVERY_S = 10
# What no node has a reason to say, beyond that others are gone
ALARMS = re.compile(r"^\S+ (error (?!volumes_stopped |control_stopped )|warning (misbehaves|messages_dropped|sends_dropped|disk_low|api_|clock) )")


def tree_of(api, view, top):
    """path → bytes of all files below a directory."""
    files, rest = {}, [top]
    while rest:
        directory, page = rest.pop(), {"more": True, "entries": []}
        while page["more"]:
            after = {"after": page["entries"][-1]["name"]} if page["entries"] else {}
            page = api.call("fs.list", view=view, path=directory, limit=20, **after)
            for entry in page["entries"]:
                path = f"{directory}/{entry['name']}"
                if entry["kind"] == "directory":
                    rest.append(path)
                else:
                    files[path[len(top) + 1 :]] = api.read(view, path)
    return files


def local_tree(top):
    files = {}
    for directory, _, names in os.walk(top):
        for name in names:
            path = os.path.join(directory, name)
            with open(path, "rb") as file:
                files[os.path.relpath(path, top)] = file.read()
    return files


def differences(expected, found):
    return sorted(path for path in expected.keys() | found.keys() if expected.get(path) != found.get(path))


class Writer:
    """Works in a directory of its own, through a view that outlives its node. Each commit has a number, which is in the directory, and is
    insisted on until it is acknowledged."""

    def __init__(self, name, volume, node):
        self.name = name
        self.volume = volume
        self.node = node
        self.rng = random.Random(f"{SEED} {name}")
        self.api = self.view = None
        self.tree = {}  # path → bytes, as its view must show them
        self.states = {0: {}}  # number → tree
        self.begun = self.acknowledged = 0
        self.cuts = 0  # calls that a killed node did not answer
        self.between = threading.Lock()  # free between two commits: then nothing is only here

    def __call__(self, stop):
        while not stop.is_set():
            with self.between:
                self.work()
            stop.wait(self.rng.expovariate(1 / COMMIT_EVERY_S))
        self.detach()

    def work(self):
        for _ in range(self.rng.randrange(1, 5)):
            self.edit(*self.rng.choices([self.put, self.put_large, self.write, self.truncate, self.copy, self.rename, self.remove,
                                         self.rename_directory, self.remove_directory], [30, 1, 8, 3, 4, 8, 8, 2, 1])[0]())
        self.begun += 1
        number = b"%d" % self.begun
        while self.tree.get(NUMBER) != number:
            self.edit("fs.put", {"entries": [self.file(NUMBER, data=number)], "parents": True}, {NUMBER: number})
        self.states[self.begun] = dict(self.tree)
        self.states.pop(self.begun - STATES_KEPT, None)
        self.insist(lambda: self.api.commit(self.view))
        self.acknowledged = self.begun
        if self.rng.random() < 0.2:
            self.insist(lambda: self.api.reload(self.view))

    # Its view

    def attach(self):
        self.api = self.node.api(timeout=PATIENCE_S)
        self.view = self.api.view(self.volume, label=self.name)

    def detach(self):
        if self.api is not None:
            self.api.close()
        self.api = None

    def insist(self, call):
        """Until it succeeds: nodes come back."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                if self.api is None:
                    self.attach()
                return call()
            except OSError as e:
                self.detach()
                problem = e
            except remora.ApiError as e:
                if e.symbol not in PASSING:
                    raise
                problem = e
            if time.monotonic() > deadline:
                raise AssertionError(f"{self.name} on {self.node.name} gets nowhere, at commit {self.begun}: {problem}")
            time.sleep(0.1)

    def look(self):
        self.insist(lambda: self.api.reload(self.view))
        return self.insist(lambda: tree_of(self.api, self.view, self.name))

    def move(self, node):
        """To another node, which must show all that it did."""
        self.insist(lambda: self.api.call("view.close", view=self.view))
        self.detach()
        self.node = node
        if self.begun > 0:
            wrong = differences(self.tree, self.look())
            assert not wrong, f"{node.name} does not show what {self.name} committed: {wrong}"

    # What it does: each is (method, parameters, path → what it has afterwards, None: nothing)

    def edit(self, method, params, changes):
        """Once. If the node is killed meanwhile each path is, afterwards, as it was or as it was to become."""
        try:
            if self.api is None:
                self.insist(lambda: None)
            self.api.call(method, view=self.view, **params)
            after = {**self.tree, **changes}
        except (OSError, remora.ApiError) as e:
            if isinstance(e, remora.ApiError) and e.symbol not in PASSING:
                raise
            self.cuts += 1
            if isinstance(e, OSError):
                self.detach()
            after = self.look()
            wrong = [path for path in differences(self.tree, after) if path not in changes or after.get(path) != changes[path]]
            assert not wrong, f"{self.name} on {self.node.name}: after {method} was cut off ({e}) its drafts are others: {wrong}"
        finally:
            for fd in params.get("fds", ()):
                os.close(fd)
        self.tree = {path: data for path, data in after.items() if data is not None}

    def file(self, path, **content):
        return {"path": f"{self.name}/{path}", "kind": "file", **content}

    def any_name(self):
        return f"d{self.rng.randrange(DIRECTORIES)}/f{self.rng.randrange(FILES)}"

    def any_file(self):
        return self.rng.choice([path for path in self.tree if path != NUMBER] or [None])

    def free_name(self):
        names = [f"d{d}/f{f}" for d in range(DIRECTORIES) for f in range(FILES)]
        return self.rng.choice([name for name in names if name not in self.tree] or [SPARE_NAME])

    def put(self):
        """In the entry, carried with the commit, in a pack."""
        files = {self.any_name(): self.rng.randbytes(self.rng.choice([0, 100, 256, 257, 3000, 3000, 30_000]))
                 for _ in range(self.rng.randrange(1, 4))}
        return "fs.put", {"entries": [self.file(path, data=data) for path, data in files.items()], "parents": True}, files

    def put_large(self):
        """A file of its own, from a descriptor; always under one of two names."""
        data = self.rng.randbytes(self.rng.randrange(1 << 17, 3 << 20))
        path = f"d0/large{self.rng.randrange(2)}"
        with tempfile.TemporaryFile() as source:
            source.write(data)
            source.flush()
            fd = os.dup(source.fileno())
        return "fs.put", {"entries": [self.file(path, fd=0)], "parents": True, "fds": [fd]}, {path: data}

    def write(self):
        if (path := self.any_file()) is None:
            return self.put()
        old = self.tree[path]
        at, data = self.rng.randrange(len(old) + 1), self.rng.randbytes(self.rng.randrange(1, 2000))
        new = old[:at] + data + old[at + len(data) :]
        return "fs.write", {"path": f"{self.name}/{path}", "offset": at, "data": data}, {path: new}

    def truncate(self):
        if (path := self.any_file()) is None:
            return self.put()
        size = self.rng.randrange(len(self.tree[path]) + 1)
        return "fs.set", {"path": f"{self.name}/{path}", "size": size}, {path: self.tree[path][:size]}

    def copy(self):
        if (path := self.any_file()) is None:
            return self.put()
        to = self.free_name()
        return self.between_names("fs.copy", path, to, {to: self.tree[path]})

    def rename(self):
        if (path := self.any_file()) is None:
            return self.put()
        to = self.free_name()
        return self.between_names("fs.rename", path, to, {to: self.tree[path], path: None})

    def between_names(self, method, path, to, changes):
        if not any(other.startswith(os.path.dirname(to) + "/") for other in self.tree):
            return self.put()  # its directory may not be there
        return method, {"from": f"{self.name}/{path}", "to": f"{self.name}/{to}"}, changes

    def remove(self):
        if (path := self.any_file()) is None:
            return self.put()
        return "fs.remove", {"path": f"{self.name}/{path}"}, {path: None}

    def below(self, directory):
        return [path for path in self.tree if path.startswith(directory + "/")]

    def rename_directory(self):
        """With all that is in it; next time it is removed, so that the names stay few."""
        moved = {"moved" + path[len("d1") :]: self.tree[path] for path in self.below("d1")}
        if self.below("moved") or not moved:
            return self.remove_directory("moved")
        return "fs.rename", {"from": f"{self.name}/d1", "to": f"{self.name}/moved"}, {**dict.fromkeys(self.below("d1")), **moved}

    def remove_directory(self, directory="d2"):
        if not self.below(directory):
            return self.put()
        return "fs.remove", {"path": f"{self.name}/{directory}", "recursive": True}, dict.fromkeys(self.below(directory))


class Reader:
    """Looks at what a writer does from any node, in every way that there is: what was acknowledged before is there, and each commit is
    seen whole."""

    def __init__(self, name, nodes, writers, directory):
        self.rng = random.Random(f"{SEED} {name}")
        self.nodes = nodes
        self.writers = writers
        self.target = os.path.join(directory, name)
        self.looks = self.failures = 0

    def __call__(self, stop):
        while not stop.wait(self.rng.expovariate(1 / READ_EVERY_S)):
            node, writer = self.rng.choice(self.nodes), self.rng.choice(self.writers)
            way = self.rng.choices([self.by_reading, self.by_get, self.by_checkout, self.by_log], [6, 1, 1, 1])[0]
            least = writer.acknowledged
            if least == 0:
                continue
            try:
                found = way(node, writer)
            except (OSError, remora.ApiError) as e:
                if isinstance(e, remora.ApiError) and e.symbol not in PASSING:
                    raise
                found = None
            self.looks += found is not None
            self.failures += found is None
            if found:
                self.check(node, writer, way, found, least)

    def check(self, node, writer, way, found, least):
        number = int(found.get(NUMBER, b"0"))
        where = f"{node.name}, {way.__name__}: {writer.name}"
        assert least <= number <= writer.begun, f"{where} shows commit {number}, {least} was acknowledged, {writer.begun} begun"
        wrong = differences(writer.states[number], found)
        assert not wrong, f"{where} at commit {number} differs in {wrong}"

    @staticmethod
    def by_reading(node, writer):
        with node.api(timeout=PATIENCE_S) as api:
            return tree_of(api, api.view(writer.volume, read_only=True), writer.name)

    def by_get(self, node, writer):
        return self.by_verb(node, "get", writer.volume, f"/{writer.name}", self.target)

    def by_checkout(self, node, writer):
        return self.by_verb(node, "checkout", f"{writer.volume}:{writer.name}", self.target)

    def by_verb(self, node, *arguments):
        try:
            result = node.cli(*arguments, check=None)
            if result.returncode == UNAVAILABLE:
                return None
            assert result.returncode == 0, f"{node.name}: {' '.join(arguments)}: exit {result.returncode}: {result.stderr.decode()}"
            return local_tree(os.path.realpath(self.target))
        finally:
            self.clean()

    def clean(self):
        directory, name = os.path.split(self.target)
        if os.path.islink(self.target):
            os.unlink(self.target)
        for path in (self.target, os.path.join(directory, f".{name}.remora")):
            with contextlib.suppress(FileNotFoundError):
                shutil.rmtree(path)

    @staticmethod
    def by_log(node, writer):
        """It has commits, unless its beginning was cut."""
        with node.api(timeout=PATIENCE_S) as api:
            log = api.call("volume.log", name=writer.volume, limit=100)
            assert log["commits"] or log["cut"], f"{node.name}: the log of {writer.volume} is empty"
            api.call("volume.history", name=writer.volume, path=f"{writer.name}/{NUMBER}")
        return {}


class Figures:
    """What each node takes, over time."""

    def __init__(self, nodes, growth_max):
        self.nodes = nodes
        self.growth_max = growth_max  # what → (factor, as much more)
        self.began = time.monotonic()
        self.samples = collections.defaultdict(list)  # (node, what) → [(time, value)]

    def __call__(self, stop):
        while not stop.wait(SAMPLE_EVERY_S):
            for i, node in enumerate(self.nodes):
                with contextlib.suppress(OSError, http.client.HTTPException):  # it was killed just now
                    self.sample(i, node)

    def sample(self, i, node):
        said = metrics.parse(metrics.get(node.metrics)[1])
        values = {
            # What the databases take fills up for hours, and has a limit
            "memory": (said["remora_memory_anonymous_bytes"] - said["remora_memory_databases_bytes"]) / MIB,
            "descriptors": node.descriptors(),
            "threads": len(os.listdir(f"/proc/{node.process.pid}/task")),
            "disk": sum(node.taken(part) for part in ("contents", "log", "map")) / MIB,
        }
        for what, value in values.items():
            self.samples[i, what].append((time.monotonic() - self.began, value))

    def highest(self, i, what, half):
        """Leaving out a twentieth: what was there for a moment."""
        middle = (time.monotonic() - self.began) / 2
        values = sorted(value for at, value in self.samples[i, what] if (at >= middle) == (half == 2))
        return values[-1 - len(values) // 20] if values else 0

    def grown(self):
        """Prints what each node took at most in the first half and in the second; what is more than it may be."""
        problems = []
        for i, node in enumerate(self.nodes):
            line = []
            for what, (times, more) in self.growth_max.items():
                before, after = self.highest(i, what, 1), self.highest(i, what, 2)
                line.append(f"{what} {before:.0f} → {after:.0f}")
                judged = "." not in node.name  # else it began anew with an empty store
                if judged and after > before * times + more:
                    problems.append(f"{node.name}: {line[-1]}")
            print(f"{node.name}: {', '.join(line)}", flush=True)
        return problems


def observed(node):
    node.metrics, = remora.free_ports(1)
    node.arguments += ["--metrics", f"127.0.0.1:{node.metrics}"]
    return node


def alarms(node):
    with open(node.log, errors="replace") as log:
        return [line for line in log if ALARMS.search(line)][:10]
