"""A test case for mounts that follow the commits of another node."""
import contextlib
import itertools
import json
import os
import unittest

import metrics
from disks import MIB
from file_calls import read
from mounting import mounted
from remora import Cluster, free_ports, wait_for

NUMBERS = itertools.count()


def read_or_none(path):
    with contextlib.suppress(FileNotFoundError):
        return read(path)
    return None


class Following(unittest.TestCase):
    """A voter that commits, and a cache that follows."""

    shared = None

    @staticmethod
    def start(stack, *cache_options):
        cluster, port = stack.enter_context(Cluster(1)), free_ports(1)[0]
        cluster.add("cache", "--metrics", f"127.0.0.1:{port}", *cache_options).start().wait_cluster()
        return cluster, port

    def begin(self, *cache_options, alone=False):
        """Tests share a cluster, unless they have options or stop a node. Each has a volume of its own."""
        self.stack = self.enterContext(contextlib.ExitStack())
        if not (alone or cache_options or Following.shared):
            Following.shared = self.start(unittest.enterModuleContext(contextlib.ExitStack()))
            unittest.addModuleCleanup(setattr, Following, "shared", None)
        self.cluster, self.port = self.start(self.stack, *cache_options) if alone or cache_options else Following.shared
        self.voter, self.cache, self.v = self.cluster[1], self.cluster[2], f"v{next(NUMBERS)}"
        self.voter.cli("volume", "create", self.v)
        self.api = self.stack.enter_context(self.voter.api())
        self.view = self.api.view(self.v)

    def mount(self, *options, volume=None, name="mnt"):
        return self.stack.enter_context(mounted(self.cache, volume or self.v, *options, name=f"{name}-{self.v}"))

    def publish(self, path, data):
        if len(data) > MIB:
            self.voter.cli("put", self.v, "-", f"/{path}", "--force", input=data)
            self.api.reload(self.view)
        else:
            self.api.write(self.view, path, data, overwrite=True)
            self.api.commit(self.view)

    def expect(self, top, path, data):
        wait_for(f"{path} shows its new data", lambda: read_or_none(os.path.join(top, path)) == data)

    def listed(self, top):
        return next(one for one in json.loads(self.cache.cli("mounts", "--json").stdout)["mounts"] if one["path"] == top)

    def await_state(self, top, state):
        wait_for(lambda: f"{self.listed(top)} is not {state}", lambda: self.listed(top)["follow_state"] == state)

    def received(self):
        return int(metrics.parse(metrics.get(self.port)[1])["remora_contents_received_bytes_total"])
