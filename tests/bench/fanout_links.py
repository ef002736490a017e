"""Hosts on one switch, each behind a link of its own that is shaped in both directions. For a process in mount and network namespaces of its
own (fanout.sh): they end with it."""
import glob
import os
import subprocess

NETWORK = "10.77"
SWITCH = f"{NETWORK}.0.1"  # this process, on the switch itself: its link is not shaped
HEADER = 66  # bytes: Ethernet, IP, TCP with time stamps
PAYLOAD = 1448 / 1514  # of a full frame
DELAY_MS = 50  # that a link's queue holds: less than a home router's, more than a switch's
BURST_S = 0.004  # what the kernel's timer may let through at once
# Bytes that the kernel hands to a link as one packet, as it does to network cards, which cut it into frames. What is larger than a burst it
# would cut before the link: then ten times as many packets take half of the processors, and programs wait for these, not for the links.
PACKET_LEAST, PACKET_MOST = 16000, 65536
PACKET_SHARE = 0.8  # of a burst: the headers of its frames count as well


def command(*words):
    subprocess.run(list(map(str, words)), check=True)


def private_directory():
    """In memory, seen by this process and its children alone. In large pages, as ext4 and XFS cache large files: small ones cost twice as much
    to write, and all hosts share the processors."""
    pages = ",huge=within_size" if os.path.exists("/sys/kernel/mm/transparent_hugepage/shmem_enabled") else ""
    command("mount", "-t", "tmpfs", "-o", f"size=90%{pages}", "fanout", "/run")
    os.mkdir("/run/netns")
    os.mkdir("/run/fanout")
    return "/run/fanout"


def make_switch():
    command("ip", "link", "set", "lo", "up")
    command("ip", "link", "add", "switch", "type", "bridge")
    command("ip", "address", "add", f"{SWITCH}/16", "dev", "switch")
    command("ip", "link", "set", "switch", "up")
    for rules in glob.glob("/proc/sys/net/bridge/bridge-nf-call-*"):  # this machine's firewall has no part in it
        with open(rules, "w") as file:
            file.write("0")


class Host:
    """One network namespace; rate in Mbit/s, or 0 for a link that is not shaped."""

    def __init__(self, number, rate):
        self.name = f"host{number}"
        self.address = f"{NETWORK}.1.{number}"
        self.prefix = ["ip", "netns", "exec", self.name]
        port = f"port{number}"
        command("ip", "netns", "add", self.name)
        command("ip", "link", "add", port, "type", "veth", "peer", "name", "eth0", "netns", self.name)
        command("ip", "link", "set", port, "master", "switch", "up")
        command(*self.prefix, "ip", "address", "add", f"{self.address}/16", "dev", "eth0")
        command(*self.prefix, "ip", "link", "set", "eth0", "up")
        command(*self.prefix, "ip", "link", "set", "lo", "up")
        self.port, self.rate = port, 0
        self.shape(rate)

    def shape(self, rate):
        burst = int(max(PACKET_LEAST / PACKET_SHARE, rate * 1e6 / 8 * BURST_S))
        packet = min(PACKET_MOST, int(burst * PACKET_SHARE)) if rate else PACKET_MOST
        command(*self.prefix, "ip", "link", "set", "eth0", "gso_max_size", packet)
        for prefix, device in (([], self.port), (self.prefix, "eth0")):
            if rate:
                command(*prefix, "tc", "qdisc", "replace", "dev", device, "root", "tbf", "rate", f"{rate}mbit", "burst", burst, "latency", f"{DELAY_MS}ms")
            elif self.rate:
                command(*prefix, "tc", "qdisc", "delete", "dev", device, "root")
        self.rate = rate

    def sent(self):
        """Bytes of TCP's payload that have left this host."""
        return self._payload(0)

    def received(self):
        return self._payload(8)

    def _payload(self, column):
        """Of the switch's end of the link. A packet may be many frames that the kernel has not cut yet: it has one header all the same."""
        with open("/proc/self/net/dev") as file:
            counters = next(line.split(":")[1].split() for line in file if line.strip().startswith(self.port + ":"))
        return int(counters[column]) - HEADER * int(counters[column + 1])
