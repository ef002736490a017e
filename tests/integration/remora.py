"""What the integration tests share: real nodes as processes, the command line, and a client of the local API that is written from
docs/reference/api.md alone (so it also proves that any language's client works)."""
import array
import atexit
import contextlib
import ctypes
import functools
import itertools
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
from typing import Any

import msgpack

REMORA = os.environ.get("REMORA", "remora")
FAULTY = os.environ.get("REMORA_FAULTY", os.path.join(os.path.dirname(REMORA), "../tests/remora-faulty"))  # faulty.c
# `sh tests/run.sh full`: the sizes that the project promises, else smaller ones of the same shape; and the machine has nothing else to do
LONG = os.environ.get("REMORA_TEST_LONG") == "1"
SLOW = int(os.environ.get("REMORA_TEST_SLOW", "1"))  # how much slower than a plain build the program is (sanitizers)
READY_S = 120 * SLOW  # that anything may take on a busy machine: only a test that fails lasts so long
# What a message says of a single thing, as if there were more.
MANY = re.compile(r"(?<![\w.,:/-])1 (bytes|commits|contents|copies|directories|entries|files|hours|inodes|keys|links|nodes|paths|pins|transfers|versions|volumes)\b")
REPORT = re.compile("(ERROR|WARNING|FATAL): [A-Za-z]+Sanitizer|runtime error: ")  # of a sanitizer
UNANSWERED = re.compile(rb"the node at \S+ (did not answer|made no progress)|no answer from the node at")
CRASHES = [-signal.SIGABRT, -signal.SIGSEGV, -signal.SIGBUS, -signal.SIGILL, -signal.SIGFPE]
for ignored in (signal.SIGINT, signal.SIGHUP):  # in the background of a shell, and under nohup: all that we start would ignore them too
    if signal.getsignal(ignored) == signal.SIG_IGN:
        signal.signal(ignored, signal.default_int_handler if ignored == signal.SIGINT else lambda *_: None)  # a handler is not inherited

# No process of a test may find the user's own cloud account, or ask a real metadata server. A test that needs
# such a server switches it on together with the address of a mock.
CLOUD_VARIABLES = ("GOOGLE_", "GCE_", "AZURE_", "IDENTITY_", "IMDS_", "MSI_", "STORAGE_EMULATOR_", "API_ENDPOINT_")
for inherited in [name for name in os.environ if name.startswith(CLOUD_VARIABLES)]:
    del os.environ[inherited]
NO_CLOUD_IDENTITY = {"AWS_EC2_METADATA_DISABLED": "true", "NO_GCE_CHECK": "true", "CLOUDSDK_CONFIG": "/nonexistent",
                     "AZURE_TOKEN_CREDENTIALS": "EnvironmentCredential"}
os.environ.update(NO_CLOUD_IDENTITY)


def scale(short, long):
    return long if LONG else short


def full(why):
    """For a test that lasts for minutes, loads the whole machine, or is about time itself."""
    return unittest.skipUnless(LONG, f"{why}: sh tests/run.sh full")


@contextlib.contextmanager
def within(seconds, what="it"):
    """The block takes no longer than this. That is asserted in the long runs only: elsewhere the machine may be busy with other things."""
    began = time.monotonic()
    yield
    took = time.monotonic() - began
    assert took <= seconds or not LONG, f"{what} took {took:.1f} s, more than {seconds} s"


class Defect(Exception):
    """A sanitizer's report, a crash or a wrong plural. No later attempt makes up for it, so it is no AssertionError, which `wait_for` would retry."""


def report_in(text):
    """What a sanitizer said first, or None."""
    found = REPORT.search(text)
    return None if found is None else text[text.rfind("\n", 0, found.start()) + 1 :][:10000]


def run(*arguments, socket_path=None, timeout=600 * SLOW, prefix=(), **options):
    """The program, to its end; its output is captured. prefix: a command that runs it."""
    if socket_path is not None:
        options["env"] = {**os.environ, **options.get("env", {}), "REMORA_SOCKET": socket_path}
    elif "env" not in options and arguments[:1] != ("node",):  # not the default one, where this machine may have a node of its own
        options["env"] = {"REMORA_SOCKET": "/nonexistent/remora.sock", **os.environ}
    result = subprocess.run([*prefix, REMORA, *arguments], capture_output=True, timeout=timeout, **options)
    if report := report_in(result.stderr.decode(errors="replace")):
        raise Defect(f"remora {' '.join(arguments)}:\n{report}")
    if result.returncode in CRASHES and arguments[:1] not in (("run",), ("node",)):  # The tests of these two expect some signals.
        raise Defect(f"remora {' '.join(arguments)} crashed: {result.stderr.decode(errors='replace')}")
    if arguments[:1] != ("run",) and MANY.search(result.stderr.decode(errors="replace")):
        raise Defect(f"remora {' '.join(arguments)}: {result.stderr.decode(errors='replace')}")
    return result


def wait_for(what, condition, seconds=READY_S):
    """Asks until the condition holds, and returns its value; what: the failure's text, or a function that tells it then. Who is away, or
    refuses, may have come by the next time."""
    deadline = time.monotonic() + seconds
    while True:
        problem = None
        try:
            if value := condition():
                return value
        except (OSError, ApiError, AssertionError) as caught:
            problem = caught
        if time.monotonic() > deadline:
            raise AssertionError(what() if callable(what) else what) from problem
        time.sleep(0.05)


def faketime(offset_s):
    """The environment of a node whose wall clock is moved; its monotonic clock is left alone."""
    library = subprocess.run(["sh", "-c", "ls /usr/lib/*/faketime/libfaketimeMT.so.1"], capture_output=True, text=True, check=True).stdout.strip()
    return {"LD_PRELOAD": library, "FAKETIME": f"{offset_s:+d}s", "FAKETIME_DONT_FAKE_MONOTONIC": "1", "DONT_FAKE_MONOTONIC": "1"}


class ApiError(Exception):
    def __init__(self, symbol, message):
        super().__init__(f"{symbol}: {message}")
        self.symbol = symbol
        self.message = message


class Api:
    """One connection; one call at a time."""

    def __init__(self, path, timeout=120 * SLOW):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.socket.settimeout(timeout)
        try:
            self.socket.connect(path)
        except OSError:
            self.socket.close()
            raise
        self.unpacker = msgpack.Unpacker(raw=False, strict_map_key=False, unicode_errors="surrogateescape")
        self.msgid = 0
        self.fds = []
        self.replies = {}  # by msgid: the node may answer concurrent calls in any order

    def close(self):
        self.socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def _receive(self):
        data, ancillary, _, _ = self.socket.recvmsg(1 << 20, socket.CMSG_LEN(64 * 4))
        for level, kind, payload in ancillary:
            if level == socket.SOL_SOCKET and kind == socket.SCM_RIGHTS:
                fds = array.array("i")
                fds.frombytes(payload[: len(payload) - len(payload) % fds.itemsize])
                self.fds += list(fds)
        if not data:
            raise ConnectionError("the node closed the connection")
        self.unpacker.feed(data)

    def send(self, method, fds=(), **params):
        self.msgid += 1
        message = msgpack.packb([0, self.msgid, method, [params]], use_bin_type=True, unicode_errors="surrogateescape")
        sent = socket.send_fds(self.socket, [message], list(fds)) if fds else 0
        self.socket.sendall(message[sent:])
        return self.msgid

    def wait(self, msgid):
        while msgid not in self.replies:
            message = next(self.unpacker, None)
            if message is None:
                self._receive()
            elif message[0] == 1:
                self.replies[message[1]] = message[2:]
        error, result = self.replies.pop(msgid)
        if error is not None:
            raise ApiError(*error)
        return result

    def call(self, method, fds=(), **params):
        return self.wait(self.send(method, fds, **params))

    # What tests do all the time
    def view(self, volume, **options):
        return self.call("view.open", volume=volume, **options)["view"]

    def write(self, view, path, data, **options):
        self.call("fs.put", view=view, entries=[{"path": path, "kind": "file", "data": data}], parents=True, **options)

    def read(self, view, path):
        out, offset = b"", 0
        while True:
            data = self.call("fs.read", view=view, path=path, offset=offset, length=1 << 20)["data"]
            out += data
            offset += len(data)
            if len(data) < 1 << 20:
                return out

    def commit(self, view, **options):
        return self.call("view.commit", view=view, **options)

    def reload(self, view, **options):
        return self.call("view.reload", view=view, **options)


@functools.cache
def claim_ports():
    """Ports that no other test takes while this process runs, each in turn: a node that is down for a while finds its own free."""
    for first in range(20000, 32000, 400):
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0remora-test-ports-{first}")  # abstract: it ends with this process, and leaves no file
            return itertools.cycle(range(first, first + 400, 2)), claim
        except OSError:
            claim.close()
    raise AssertionError("more than thirty tests run at once")


def free_ports(n):
    """n ports whose successor is free too (control and data)."""
    ports, held = [], []
    while len(ports) < n:
        port = next(claim_ports()[0])
        pair = []
        try:
            for p in (port, port + 1):
                s = socket.socket()
                pair.append(s)
                s.bind(("127.0.0.1", p))
        except OSError:
            for s in pair:
                s.close()
            continue
        held += pair
        ports.append(port)
    for s in held:
        s.close()
    return ports


directories = {}  # of this process that still are there → their nodes


def unmount_below(directory):
    """The mount of a killed node would make every call wait for the next node. Forcing it also releases the callers that wait already."""
    with open("/proc/self/mounts", errors="surrogateescape") as table:
        paths = [re.sub(r"\\([0-7]{3})", lambda digits: chr(int(digits[1], 8)), line.split()[1]) for line in table if " fuse.remora " in line]
    for path in sorted(paths):  # An outer mount takes the inner ones along.
        if path.startswith(directory + "/"):
            ctypes.CDLL(None).umount2(os.fsencode(path), 1 | 2)  # MNT_FORCE | MNT_DETACH


def clear(directory):
    """Ends the nodes of a directory and removes it with all that is in it; a node with a problem fails the test."""
    nodes = directories.pop(directory, [])
    running = [node for node in nodes if node.process is not None and node.process.poll() is None]
    for number in (signal.SIGCONT, signal.SIGTERM):
        for node in running:
            node.signal(number)
    for node in running:
        node.end()
    problems = {node.name: problem for node in nodes if (problem := node.problem()) is not None}
    unmount_below(directory)
    shutil.rmtree(directory, ignore_errors=True)
    for name, problem in problems.items():
        print(f"--- {name}\n{problem}", file=sys.stderr)
    assert not problems, f"{', '.join(problems)}: crashed, or reported by a sanitizer (above)"


@contextlib.contextmanager
def scratch():
    """A directory for a test and its nodes; both are gone afterwards."""
    directory = tempfile.mkdtemp(prefix="remora-")
    directories[directory] = []
    try:
        yield directory
    finally:
        clear(directory)


def clear_all():
    for directory in list(directories):
        with contextlib.suppress(AssertionError):
            clear(directory)


atexit.register(clear_all)  # a test that was interrupted
signal.signal(signal.SIGTERM, lambda *_: sys.exit(128 + signal.SIGTERM))


class Threads:
    """Functions that run beside a test, each in a thread of its own, until the block ends; `stop` tells them. They are joined whatever
    happens, and an exception of theirs fails the test."""

    def __init__(self, *functions):
        self.stop = threading.Event()
        self.problems = []
        self.threads = [threading.Thread(target=self._run, args=(function,)) for function in functions]

    def _run(self, function):
        try:
            function(self.stop)
        except Exception as problem:  # of any kind: it is raised in the test's own thread
            self.problems.append(problem)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, kind, *_):
        self.stop.set()
        for thread in self.threads:
            thread.join()
        if self.problems and kind is None:
            raise self.problems[0]


class Writer:
    """Commits one small file after another until it is told to stop; remembers what was acknowledged."""

    def __init__(self, node, volume="v"):
        self.node = node
        self.volume = volume
        self.acknowledged = []

    def __call__(self, stop):
        i = 0
        while not stop.is_set():
            i += 1
            name = f"{self.node.name}-{i}"
            result = self.node.cli("put", self.volume, "-", f"/{name}", input=name.encode() * 100, check=None)
            if result.returncode == 0:
                self.acknowledged.append(name)

    def check(self, test, node, least=6):
        test.assertGreaterEqual(len(self.acknowledged), least)
        with node.api() as api:
            view = api.view(self.volume, read_only=True)
            for name in self.acknowledged:
                test.assertEqual(api.read(view, name), name.encode() * 100)


class Largest:
    """The largest value that a function had while the block ran."""

    def __init__(self, function, every_s=0.01):
        self.value = 0
        self.threads = Threads(lambda stop: self._watch(stop, function, every_s))

    def _watch(self, stop, function, every_s):
        while not stop.wait(every_s):
            self.value = max(self.value, function())

    def __enter__(self):
        self.threads.__enter__()
        return self

    def __exit__(self, *problem):
        self.threads.__exit__(*problem)


class Node:
    def __init__(self, directory, name, port, arguments, environment=None):
        self.directory = directory
        self.name = name
        self.port = port
        self.endpoint = f"tcp://127.0.0.1:{port}"
        self.arguments = arguments
        self.environment = environment or {}
        self.program = REMORA
        self.free_space = "0"  # None: the node's default
        self.socket = os.path.join(directory, name + ".sock")
        self.data = os.path.join(directory, name)
        self.log = os.path.join(directory, name + ".log")
        self.process = None
        directories.setdefault(directory, []).append(self)

    def command(self):
        free_space = [] if self.free_space is None else ["--free-space", self.free_space]
        return [self.program, "node", "--data", self.data, "--socket", self.socket, "--listen", self.endpoint, "--name", self.name,
                *free_space, *self.arguments]

    def start(self, wait=True, prefix=()):
        if self.process is not None and self.process.poll() in CRASHES:
            raise Defect(f"{self.name} {self.problem()}")
        with open(self.log, "ab") as log:  # a session of its own: what runs it (strace) ends with it
            self.process = subprocess.Popen([*prefix, *self.command()], stdout=log, stderr=log, start_new_session=True,
                                            env={**os.environ, **self.environment})
        if wait:
            self.wait_ready()
        return self

    def wait_ready(self):
        """The socket answers."""
        deadline = time.monotonic() + READY_S
        while True:
            try:
                with Api(self.socket, timeout=5 * SLOW) as api:
                    return api.call("node.info")
            except (OSError, ApiError):
                if self.process.poll() is not None:
                    raise AssertionError(f"{self.name} ended with {self.process.returncode}:\n{self.tail()}") from None
                if time.monotonic() > deadline:
                    raise AssertionError(f"{self.name} is not ready:\n{self.tail()}") from None
                time.sleep(0.02)

    def wait_cluster(self):
        """The cluster has begun, as this node knows."""
        deadline = time.monotonic() + READY_S
        while time.monotonic() < deadline:
            with Api(self.socket) as api:
                info = api.call("node.info")
            if info["cluster"] is not None and not info["waiting"]:
                return info
            time.sleep(0.05)
        raise AssertionError(f"{self.name} still waits: {info['waiting']}\n{self.tail()}")

    def tail(self, n=4000):
        with open(self.log, errors="replace") as log:
            return log.read()[-n:]

    def problem(self):
        """What must not happen to a node, whatever its test does: a sanitizer's report, a crash."""
        if self.process is None:
            return None
        if self.process.returncode in CRASHES:
            return f"crashed ({signal.Signals(-self.process.returncode).name}):\n{self.tail()}"
        return report_in(self.tail(1 << 30))

    def anonymous(self):
        """Bytes of memory that are its own: not pages of files."""
        with open(f"/proc/{self.process.pid}/status") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("RssAnon:")) << 10

    def children(self):
        """The ids of its child processes."""
        found = []
        for thread in os.listdir(f"/proc/{self.process.pid}/task"):
            with contextlib.suppress(OSError), open(f"/proc/{self.process.pid}/task/{thread}/children") as file:  # Threads come and go.
                found += map(int, file.read().split())
        return found

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def wait_descriptors(self, most, what):
        """Until no more than these are open. A count that was taken earlier may include a connection that was just ending."""
        def listing():
            return subprocess.run(["ls", "-l", f"/proc/{self.process.pid}/fd"], capture_output=True, text=True, check=False).stdout
        wait_for(lambda: f"{what}; there were {most}:\n{listing()}", lambda: self.descriptors() <= most)

    def free_descriptor(self):
        """The number that the next one gets."""
        taken = set(map(int, os.listdir(f"/proc/{self.process.pid}/fd")))
        return next(number for number in range(len(taken) + 1) if number not in taken)

    def taken(self, part):
        """Bytes that a part of its data directory takes on the disk."""
        files = {}
        for directory, _, names in os.walk(os.path.join(self.data, part)):
            for name in names:
                with contextlib.suppress(FileNotFoundError):
                    status = os.stat(os.path.join(directory, name))
                    files[status.st_ino] = status.st_blocks * 512  # one may have two names for a moment
        return sum(files.values())

    def signal(self, number):
        """To all of its session; False if none is left."""
        try:
            os.killpg(self.process.pid, number)
        except ProcessLookupError:
            return False
        return True

    def kill(self):
        if self.process is not None and self.process.returncode is None:
            self.signal(signal.SIGKILL)
            self.process.wait()

    def end(self, timeout=30 * SLOW):
        """By asking, then by force."""
        if self.process is None or self.process.returncode is not None:
            return
        deadline = time.monotonic() + timeout
        try:
            self.process.wait(timeout)
            while self.signal(0) and time.monotonic() < deadline:  # what runs it went first
                time.sleep(0.02)
        except subprocess.TimeoutExpired:
            pass
        self.signal(signal.SIGKILL)
        self.process.wait()

    def pause(self):
        """Returns when the node has stopped. Its threads go on serving until one of them has handled the signal."""
        self.process.send_signal(signal.SIGSTOP)
        wait_for(f"{self.name} stops", lambda: self.process.poll() is not None or not self._thread_states() & set("RS"))

    def _thread_states(self):
        return {path.read_text().rpartition(") ")[2][0] for path in pathlib.Path(f"/proc/{self.process.pid}/task").glob("*/stat")}

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def stop(self, timeout=READY_S):
        self.process.terminate()
        return self.process.wait(timeout)

    def api(self, **options):
        return Api(self.socket, **options)

    def cli(self, *arguments, check=0, **options):
        """Runs the command line against this node; check: the exit code it must have, None: any."""
        result = run(*arguments, socket_path=self.socket, **options)
        if check is not None and result.returncode != check:
            raise AssertionError(f"remora {' '.join(arguments)}: exit {result.returncode}, not {check}\n"
                                 f"{result.stdout.decode(errors='replace')[-2000:]}{result.stderr.decode(errors='replace')[-2000:]}"
                                 f"\n--- {self.name}\n{self.tail()}")
        return result

    def cli_answered(self, *arguments: str, check: int = 0, **options: Any) -> subprocess.CompletedProcess:
        """Runs a repeatable command with a short --timeout until the node answers it. Such a command gives
        up if the node stalls for half a second, and then cannot report the node's reason."""
        def attempt() -> subprocess.CompletedProcess:
            return self.cli(*arguments, check=None, **options)

        deadline = time.monotonic() + READY_S
        result = attempt()
        while UNANSWERED.search(result.stderr) and time.monotonic() < deadline:
            result = attempt()

        assert result.returncode == check, f"{arguments}: exit {result.returncode}: {result.stderr}"
        return result


class Cluster:
    """n founding nodes with a fresh key on loopback; more can be added."""

    def __init__(self, n=3, environments=None, arguments=()):
        self.directory = tempfile.mkdtemp(prefix="remora-")
        directories[self.directory] = []
        self.key = os.path.join(self.directory, "key")
        run("keygen", self.key, check=True)
        self.nodes = []
        ports = free_ports(n)
        join = ",".join(f"tcp://127.0.0.1:{p}" for p in ports)
        self.join = join
        founding = ["--key", self.key, "--expect", str(n), "--join", join, "--vote"]
        for i, port in enumerate(ports):
            environment = (environments or {}).get(i + 1)
            self.nodes.append(Node(self.directory, f"n{i + 1}", port, [*founding, *arguments], environment))

    def start(self):
        for node in self.nodes:
            node.start(wait=False)
        for node in self.nodes:
            node.wait_ready()
        for node in self.nodes:
            node.wait_cluster()
        return self

    def add(self, name, *arguments, key=None):
        node = Node(self.directory, name, free_ports(1)[0], ["--key", key or self.key, "--join", self.join, *arguments])
        self.nodes.append(node)
        return node

    def __getitem__(self, i):
        return self.nodes[i - 1]

    def close(self):
        clear(self.directory)

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.close()
            raise

    def __exit__(self, _kind, error, _traceback):
        """The logs are deleted with the cluster, and a rare failure may not occur again, so a failed test shows their ends."""
        if isinstance(error, Exception) and not isinstance(error, unittest.SkipTest):
            for node in self.nodes:
                with contextlib.suppress(OSError):  # It has never started.
                    print(f"--- {node.name}\n{node.tail()}", file=sys.stderr)
        self.close()


class Alone:
    """One node without configuration, a cluster of its own."""

    def __init__(self, *arguments):
        self.arguments = list(arguments)

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            node = Node(stack.enter_context(scratch()), "n1", free_ports(1)[0], self.arguments).start()
            node.wait_cluster()
            self.stack = stack.pop_all()
        return node

    def __exit__(self, *_):
        self.stack.close()


class AloneTest(unittest.TestCase):
    """Tests that have a node each, and an empty directory beside it: `at`."""

    def setUp(self):
        alone = Alone()
        self.node = alone.__enter__()
        self.addCleanup(alone.__exit__)
        scratch_beside = tempfile.TemporaryDirectory(prefix="remora-test-")
        self.addCleanup(scratch_beside.cleanup)
        self.at = scratch_beside.name
