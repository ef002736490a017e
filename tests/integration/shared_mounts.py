"""Three nodes that each have a shared mount of one volume."""
import contextlib
import ctypes
import itertools
import json
import os
import subprocess
import textwrap
import unittest
from concurrent.futures import ThreadPoolExecutor

from mountd import OPEN_FUSE, USER, as_user, install_programs
from mounting import mounted
from remora import FAULTY, READY_S, Cluster, Node, free_ports, scratch

AT_FDCWD, RENAME_NOREPLACE, RENAME_EXCHANGE = -100, 1, 2
CACHE_TIME = os.environ.get("REMORA_TEST_CACHE_TIME")

libc = ctypes.CDLL(None, use_errno=True)
numbers = itertools.count()


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, data, mode="wb"):
    with open(path, mode) as file:
        file.write(data)


def scatter(fd, data, offset):
    """Writes three or more bytes in more pieces than a commit lists, so that another node's truncation cannot merge with them."""
    for i in itertools.islice(itertools.cycle(reversed(range(len(data)))), 1025):
        os.pwrite(fd, data[i:i + 1], offset + i)


def rename2(source, target, flags):
    if libc.renameat2(AT_FDCWD, os.fsencode(source), AT_FDCWD, os.fsencode(target), flags) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def errno_of(function, *arguments):
    """0 if the call succeeds."""
    try:
        function(*arguments)
    except OSError as error:
        return error.errno
    return 0


def at_once(function, arguments):
    """The results of one thread for each argument."""
    arguments = list(arguments)
    with ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(function, arguments))


class SharedMounts(unittest.TestCase):
    """The tests of a class share a cluster. Each has a new volume, mounted at self.a, self.b and self.c."""

    NODE_OPTIONS = ()
    MOUNT_OPTIONS = ()
    VOTERS = 3  # The other nodes are caches.
    CACHE_FAULT = None  # as faulty.c names it

    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(cls.VOTERS, arguments=cls.NODE_OPTIONS))
        caches = [cls.cluster.add(f"n{i + 1}", *cls.NODE_OPTIONS) for i in range(cls.VOTERS, 3)]
        for cache in caches:
            if cls.CACHE_FAULT:
                cache.program, cache.environment = FAULTY, {"REMORA_FAULT": cls.CACHE_FAULT}
            cache.start()
        for cache in caches:
            cache.wait_cluster()

    def setUp(self):
        self.volume = f"v{next(numbers)}"
        self.cluster[1].cli("volume", "create", self.volume)
        self.tops = [self.mount(node, f"{self.volume}-{node.name}") for node in self.cluster.nodes]
        self.a, self.b, self.c = self.tops

    def mount(self, node, name, *options, sub=""):
        caching = ("--cache-time", CACHE_TIME) if CACHE_TIME else ()
        return self.enterContext(mounted(node, self.volume + sub, "--shared", *caching, *self.MOUNT_OPTIONS, *options, name=name))

    def open(self, path, flags):
        fd = os.open(path, flags)
        self.addCleanup(errno_of, os.close, fd)
        return fd

    def commits(self):
        return len(json.loads(self.cluster[1].cli("log", self.volume, "--json", "-n", "10000").stdout)["commits"])

    def logs(self):
        return "".join(node.tail(1 << 24) for node in self.cluster.nodes)

    @contextlib.contextmanager
    def without_quorum(self):
        """Only the node of self.a runs."""
        for node in self.cluster.nodes[1:]:
            node.pause()
        try:
            yield
        finally:
            for node in self.cluster.nodes[1:]:
                node.resume()


class UnderRun(unittest.TestCase):
    """The mounts exist only in the program's user namespace."""

    def run_program(self, program: str, is_node_root: bool = False) -> list[bytes]:
        """Returns the words that it prints. It has two mounts of a volume, "ours" and "theirs"."""
        directory = self.enterContext(scratch())
        os.chown(directory, USER, USER)
        node = Node(directory, "n1", free_ports(1)[0], ["--allow", f"uid:{USER}=v"] if is_node_root else [])
        node.program = install_programs(directory)
        node.start(prefix=[] if is_node_root else as_user()).wait_cluster()
        self.addCleanup(node.stop)
        node.cli("volume", "create", "v")

        run = [node.program, "run", "-v", "v:ours:shared", "-v", "v:theirs:shared", "--", "/usr/bin/python3", "-c", textwrap.dedent(program)]
        return subprocess.check_output(["unshare", "-m", "sh", "-c", OPEN_FUSE, directory, *as_user(), *run], cwd=directory,
                                       env={**os.environ, "REMORA_SOCKET": node.socket}, timeout=READY_S).split()
