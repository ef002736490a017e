"""Two network namespaces, joined by a link that delays every packet. It needs root and /dev/net/tun, but no netem.

TCP sees the real round-trip time, so its slow start and its window apply. The link has no rate limit and loses nothing."""
import collections
import contextlib
import fcntl
import multiprocessing
import os
import select
import struct
import subprocess
import time

TUNSETIFF, IFF_TUN, IFF_NO_PI = 0x400454CA, 0x0001, 0x1000
MTU = 65000  # Large packets keep the forwarding process cheap.
QUEUE_PACKETS = 10000


class End:
    """One namespace. Commands run in it with `prefix`."""

    def __init__(self, stack, number):
        self.address = f"10.78.0.{number}"
        self.tun = stack.enter_context(open("/dev/net/tun", "r+b", buffering=0)).fileno()
        owner = stack.enter_context(subprocess.Popen(["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        owner.stdout.readline()
        self.prefix = ["nsenter", f"--net=/proc/{owner.pid}/ns/net"]
        name = f"long{owner.pid}"
        fcntl.ioctl(self.tun, TUNSETIFF, struct.pack("16sH", name.encode(), IFF_TUN | IFF_NO_PI))
        os.set_blocking(self.tun, False)
        subprocess.run(["ip", "link", "set", name, "netns", str(owner.pid)], check=True)
        for words in (f"address add {self.address}/24 dev {name}", f"link set {name} mtu {MTU} txqueuelen {QUEUE_PACKETS} up", "link set lo up"):
            subprocess.run([*self.prefix, "ip", *words.split()], check=True)


def forward(one, other, delay_s):
    opposite, under_way = {one: other, other: one}, collections.deque()
    while True:
        wait_s = max(0, under_way[0][0] - time.monotonic()) if under_way else None
        for tun in select.select(opposite, [], [], wait_s)[0]:
            with contextlib.suppress(BlockingIOError):
                while True:
                    under_way.append((time.monotonic() + delay_s, opposite[tun], os.read(tun, MTU)))
        while under_way and under_way[0][0] <= time.monotonic():
            os.write(*under_way.popleft()[1:])


@contextlib.contextmanager
def long_link(round_trip_s):
    """Yields both ends."""
    with contextlib.ExitStack() as stack:
        ends = End(stack, 1), End(stack, 2)
        forwarder = multiprocessing.get_context("fork").Process(target=forward, args=(ends[0].tun, ends[1].tun, round_trip_s / 2))
        forwarder.start()
        stack.callback(forwarder.join)
        stack.callback(forwarder.kill)
        yield ends
