"""A Kubernetes machine without Kubernetes: the helper, an unprivileged cache node and remora-csi, and a client that calls the driver as
the kubelet does. The client uses Google's gRPC and the field numbers of the CSI specification, and nothing of the driver's source."""
import contextlib
import hashlib
import itertools
import os
import pathlib
import subprocess
import unittest

os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"

import grpc
from mountd import USER, Helper, as_user, install_programs, mounts_below
from mounting import FUSE
from remora import READY_S, REMORA, Cluster, free_ports, report_in, wait_for

DRIVER = os.path.join(os.path.dirname(REMORA), "remora-csi")
ONE_WRITER, MANY_READERS, MANY_WRITERS = 1, 3, 5
NEEDS = unittest.skipUnless(FUSE and os.path.exists(DRIVER), "needs /dev/fuse, root and remora-csi")
NAMES = (f"v{i}" for i in itertools.count())


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def encode(fields):
    """A message is a dict from field numbers to integers, texts, messages, or lists of these."""
    out = b""
    for number, values in fields.items():
        for value in values if isinstance(values, list) else [values]:
            if isinstance(value, int):
                out += varint(number << 3) + varint(value)
            else:
                data = encode(value) if isinstance(value, dict) else value.encode()
                out += varint(number << 3 | 2) + varint(len(data)) + data
    return out


def decode(data):
    """Field numbers → lists of integers or bytes."""
    def read_varint():
        number = 0
        for shift in itertools.count(0, 7):
            byte = rest.pop(0)
            number |= (byte & 127) << shift
            if byte < 128:
                return number

    fields, rest = {}, bytearray(data)
    while rest:
        key, value = read_varint(), read_varint()
        if key & 7 == 2:
            value, rest = bytes(rest[:value]), rest[value:]
        fields.setdefault(key >> 3, []).append(value)
    return fields


def pairs(values):
    return [{1: key, 2: value} for key, value in values.items()]


def capability(mode=ONE_WRITER, group=""):
    return {2: {3: group}, 3: {1: mode}}


class Failure(AssertionError):
    def __init__(self, status, text):
        super().__init__(f"{status.name}: {text}")


class Machine:
    def __init__(self, *flags, voters=1, is_confined=True, make_cluster=Cluster):
        """flags: of the driver. is_confined: the helper mounts only at the targets of pods."""
        self.flags, self.voters, self.is_confined = flags, voters, is_confined
        self.make_cluster = make_cluster
        self.numbers = itertools.count()
        self.driver = None

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            self.cluster = stack.enter_context(self.make_cluster(self.voters))
            self.voter, self.directory = self.cluster[1], self.cluster.directory
            self.pods, self.socket = f"{self.directory}/pods", f"{self.directory}/csi.sock"
            os.mkdir(self.pods, 0o750)  # The node cannot enter the kubelet's directory.
            os.chown(self.directory, USER, USER)
            os.chmod(self.directory, 0o775)
            os.chown(self.cluster.key, USER, USER)
            self.helper = stack.enter_context(Helper(self.directory, "--user=0", *[f"--pods={self.pods}"] * self.is_confined))
            self.metrics = free_ports(1)[0]
            self.node = self.cluster.add("cache", "--mountd", self.helper.socket, "--keep-mounts", "--metrics", f"127.0.0.1:{self.metrics}",
                                         "--background-commit", "3600", "--shutdown-timeout", "0")
            self.node.environment = dict(self.voter.environment)
            self.node.program = install_programs(self.directory)
            self.start_node()
            self.start_driver()
            stack.callback(self.stop_driver)
            self.stack = stack.pop_all()
        return self

    def __exit__(self, *_):
        self.stack.close()

    def start_node(self):
        self.node.start(prefix=as_user()).wait_cluster()

    def start_driver(self, *flags):
        """As in the chart, it is root without capabilities, in the node's group."""
        with open(f"{self.directory}/csi.log", "ab") as log:
            self.driver = subprocess.Popen(["setpriv", f"--groups={USER}", "--bounding-set=-all", DRIVER, "--listen", self.socket, "--machine=here",
                                            "--socket", self.node.socket, "--mountd", self.helper.socket, *self.flags, *flags], stderr=log)
        wait_for("the driver does not listen", lambda: self.call("Identity/GetPluginInfo"))

    def stop_driver(self):
        self.driver.terminate()
        status = self.driver.wait()
        with open(f"{self.directory}/csi.log", encoding="utf-8", errors="replace") as log:
            text = log.read()
        assert status == 0 and not report_in(text), text[-4000:]

    @contextlib.contextmanager
    def impatient(self):
        """The driver gives up soon. On a busy machine, even a call that should succeed may then need a retry."""
        self.stop_driver()
        self.start_driver("--timeout=200ms")
        try:
            yield
        finally:
            self.stop_driver()
            self.start_driver()

    def call(self, method, fields=None):
        path = method if method.startswith("/") else f"/csi.v1.{method}"
        request = fields if isinstance(fields, bytes) else encode(fields or {})
        with grpc.insecure_channel(f"unix://{self.socket}", [("grpc.use_local_subchannel_pool", 1)]) as channel:
            try:
                return decode(channel.unary_unary(path)(request, timeout=READY_S))
            except grpc.RpcError as error:
                raise Failure(error.code(), error.details()) from None

    def target(self):
        """The target of a new pod."""
        parent = f"{self.pods}/uid-{next(self.numbers)}/volumes/kubernetes.io~csi/data"
        os.makedirs(parent)
        return f"{parent}/mount"

    def publish(self, target=None, mode=ONE_WRITER, read_only=False, inline=None, secret=None, group="", **attributes):
        """inline: the namespace of a pod with an inline volume."""
        target = target or self.target()
        handle = "csi-" + hashlib.sha256(target.encode()).hexdigest() if inline else "handle"
        attributes = {"csi.storage.k8s.io/pod.namespace": inline or "default", "csi.storage.k8s.io/ephemeral": "true" if inline else "false", **attributes}
        self.call("Node/NodePublishVolume", {1: handle, 4: target, 5: capability(mode, group), 6: read_only, 7: pairs(secret or {}), 8: pairs(attributes)})
        return target

    def unpublish(self, target):
        self.call("Node/NodeUnpublishVolume", {1: "handle", 2: target})
        return True

    def leftovers(self):
        """Everything that a pod's volume consists of."""
        with self.node.api() as api:
            found = [mount["path"] for mount in api.call("mount.list")["mounts"]] + [view["label"] for view in api.call("view.list")["views"]]
        directories = [f"{self.pods}/{pod}" for pod in os.listdir(self.pods) if os.listdir(f"{self.pods}/{pod}/volumes/kubernetes.io~csi/data")]
        return found + mounts_below(self.pods) + directories + [one for one in self.helper.descriptors() if one == "/dev/fuse"]

    def wait_clean(self):
        wait_for(lambda: f"left behind: {self.leftovers()}", lambda: not self.leftovers())


def write(target, name, data=b"data"):
    pathlib.Path(target, name).write_bytes(data)


def read(target, name):
    return pathlib.Path(target, name).read_bytes()
