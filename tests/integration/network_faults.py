"""The half failures of real networks, applied to the cluster of network_work.py.

test_network_faults.py draws them at random, and the benchmark `network-stalls` measures each alone. While a
cache reaches a majority of the voters and one source of the data, none of its calls may fail."""
import dataclasses
import functools
import threading
import time
from collections.abc import Callable, Sequence

import doctors
import network_work
import networks
import remora

HOLD_S = 20  # A fault outlasts the transport's timeouts of 15 s.
CALLS_MIN = 2  # that each thread begins and ends during a fault, and after it
ROOMY_S = 300 * remora.SLOW
CONTROL, DATA, BULK = networks.PORTS
SLOW_RATE, CRAWLING_RATE = "2mbit", "400kbit"

Nodes = Sequence[networks.Node]


@dataclasses.dataclass
class Trouble:
    name: str
    apply: Callable[[], networks.Fault]
    voters: Nodes = ()  # Some cache cannot rely on these.
    holder: networks.Node | None = None  # This cache is hit, and holds the lock at that moment.
    stopped: Nodes = ()  # The calls of these caches may fail.
    slowed: Nodes = ()  # The calls of these caches must succeed, but may take long.
    drops_lock: bool = False  # All connections of the holder break, so it may be taken for dead.
    uses: str = ""  # Two faults that use the same thing do not go together.
    diagnosis: tuple[networks.Node, str] | None = None  # A node, and what its doctor must find.

    def goes_with(self, other: "Trouble") -> bool:
        """Together they must leave a majority."""
        if self is other or (self.uses and self.uses == other.uses):
            return False
        return not self.voters or not other.voters or len({*self.voters, *other.voters}) == 1


def list_troubles(cluster: network_work.Cluster, voter: networks.Node, cache: networks.Node) -> list[Trouble]:
    """Returns all kinds of faults, aimed at that voter and that public cache."""
    network, bucket = cluster.network, cluster.server.host
    other_voter = next(node for node in cluster.voters if node is not voter)
    other_cache = next(node for node in cluster.public if node is not cache)
    private = cluster.private
    v, c = voter.host, cache.host

    def of_voter(name: str, apply: Callable[[], networks.Fault], **fields: object) -> Trouble:
        return dataclasses.replace(Trouble(name, apply, voters=[voter]), **fields)

    def of_cache(name: str, apply: Callable[[], networks.Fault], **fields: object) -> Trouble:
        return dataclasses.replace(Trouble(name, apply, holder=cache), **fields)

    return [
        of_cache("a cache is cut from a voter", lambda: network.cut(c, v), voters=[voter]),
        of_cache("a voter's packets miss a cache", lambda: network.cut_one_way(v, c), voters=[voter]),
        of_cache("two caches are cut apart", lambda: network.cut(c, other_cache.host)),
        of_cache("a cache is cut from the bucket", lambda: network.cut(c, bucket)),
        of_cache("a cache is isolated", lambda: network.isolate(c), stopped=[cache],
                 diagnosis=(cache, "warning peers: .* all ports .* firewall of this machine")),
        of_cache("a cache cannot be dialled", lambda: network.block_dials(c)),
        of_cache("a cache's data ports are closed", lambda: network.close_port(c, DATA, BULK)),
        of_cache("a cache has an MTU hole", lambda: network.mtu_hole(c), stopped=[cache],
                 diagnosis=(cache, "wrong links: there is an MTU hole .* of this machine")),
        of_cache("a cache's uplink is slow", lambda: network.limit(c, up=SLOW_RATE), slowed=[cache],
                 uses="uplink"),
        of_cache("a cache's uplink crawls", lambda: network.limit(c, up=CRAWLING_RATE), slowed=[cache],
                 uses="uplink"),
        of_cache("a cache loses 1 % of its packets", lambda: network.lose(c, 1)),
        of_cache("a cache is 80 ms away", lambda: network.delay(c, 80), uses="names"),
        of_cache("a firewall forgets idle connections", lambda: network.forget_idle(c, 18)),
        of_cache("a firewall forgets them after 3 s", lambda: network.forget_idle(c, 3)),
        of_cache("a cache gets a new address", lambda: network.renumber(c), uses="names", drops_lock=True),

        of_cache("a cache behind NAT is cut from a voter", lambda: network.cut(private.host, v),
                 holder=private, voters=[voter]),
        of_cache("a NAT gets a new address", lambda: network.renumber(cluster.site), holder=private,
                 uses="names", drops_lock=True),

        of_voter("two voters are cut apart", lambda: network.cut(v, other_voter.host)),
        of_voter("a voter is isolated", lambda: network.isolate(v),
                 diagnosis=(other_voter, rf"\w+ peers: this node cannot connect to {voter.name}")),
        of_voter("a voter's data port is dropped", lambda: network.drop_port(v, DATA)),
        of_voter("a voter's bulk port is dropped", lambda: network.drop_port(v, BULK)),
        of_voter("a voter's control port is closed", lambda: network.close_port(v, CONTROL),
                 diagnosis=(voter, rf"wrong address: peers cannot connect to this node: port {CONTROL}")),
        of_voter("a voter has an MTU hole", lambda: network.mtu_hole(v),
                 diagnosis=(voter, "wrong links: there is an MTU hole .* of this machine")),
        of_voter("a voter's uplink is slow", lambda: network.limit(v, up=CRAWLING_RATE)),
        of_voter("a voter's disk hangs", lambda: network.freeze(v, cluster.disks[voter]),
                 diagnosis=(voter, "wrong disk: .* hangs")),
        of_voter("a voter gets a new address", lambda: network.renumber(v), uses="names"),
        of_voter("two voters swap addresses", lambda: network.swap(v, other_voter.host), uses="names",
                 voters=[voter, other_voter]),

        Trouble("the name server hangs", network.hang_names, uses="names"),
        Trouble("one address of the bucket is dead", lambda: network.drop_address(bucket, bucket.address)),
        Trouble("only IPv6 is routed", network.only_ipv6, stopped=[private], voters=cluster.voters,
                uses="names"),
    ]


@dataclasses.dataclass
class Outcome:
    failures: list[str]
    stalls_s: dict[str, float]  # the longest call of each kind


def await_calls(cluster: network_work.Cluster, caches: Nodes, since: float) -> None:
    """Waits until each thread of these caches has made some calls that began after that time."""
    def find_waiting() -> list[str]:
        ended = [(call.node, call.kind) for call in cluster.calls if call.began > since and call.ended]
        return [f"{kind} on {worker.node.name}" for worker in cluster.workers if worker.node in caches
                for kind in worker.kinds() if ended.count((worker.node, kind)) < CALLS_MIN]

    deadline = time.monotonic() + ROOMY_S
    while waiting := find_waiting():
        assert time.monotonic() < deadline, f"no progress: {', '.join(waiting)}"
        time.sleep(0.5)


def apply_under_lock(cluster: network_work.Cluster, holder: networks.Node, apply: Callable[[], None]) -> None:
    """The holder increments the counter and releases the lock afterwards, if it still can."""
    locked, applied = threading.Event(), threading.Event()

    def hold() -> None:
        locked.set()
        applied.wait()

    (worker,) = [worker for worker in cluster.workers if worker.node is holder]
    cluster.spawn(lambda: cluster.record(holder, "lock", functools.partial(worker.increment, hold)))
    try:
        assert locked.wait(ROOMY_S), f"{holder.name} does not get the lock"
        assert not worker.is_mount_open_here(), "commands would inherit a file; see network_counter.py"
        apply()
    finally:
        applied.set()


def judge(calls: list[network_work.Call], troubles: Sequence[Trouble], applied: float,
          lifted: float) -> Outcome:
    stopped = [node for trouble in troubles for node in trouble.stopped]
    slowed = [node for trouble in troubles for node in trouble.slowed]
    unlocked = [trouble.holder for trouble in troubles if trouble.drops_lock]
    outcome = Outcome([], {})

    for call in calls:
        if call.node in stopped and call.began < lifted:
            continue
        may_fail = call.kind == "lock" and call.node in unlocked and call.began < applied
        if call.error is not None and not may_fail:
            outcome.failures.append(f"{call.kind} on {call.node.name}: {call.error}")
        if call.node not in stopped + slowed:
            took_s = (call.ended or time.monotonic()) - call.began
            outcome.stalls_s[call.kind] = max(outcome.stalls_s.get(call.kind, 0), took_s)
    return outcome


def endure(cluster: network_work.Cluster, troubles: Sequence[Trouble]) -> Outcome:
    """Applies the faults for a while, lifts them, and waits until all caches work again."""
    began = time.monotonic()
    holder = next((trouble.holder for trouble in troubles if trouble.holder), None)
    stopped = [node for trouble in troubles for node in trouble.stopped]

    def apply() -> None:
        for trouble in troubles:
            trouble.apply()

    if holder is None:
        apply()
    else:
        apply_under_lock(cluster, holder, apply)

    applied = time.monotonic()
    await_calls(cluster, [cache for cache in cluster.caches if cache not in stopped], applied)
    if len(troubles) == 1 and troubles[0].diagnosis is not None:
        doctors.wait_for(*troubles[0].diagnosis)
    time.sleep(max(0, applied + HOLD_S - time.monotonic()))

    cluster.network.heal()
    lifted = time.monotonic()
    await_calls(cluster, cluster.caches, lifted)

    calls = [call for call in cluster.calls if call.ended is None or call.ended > began]
    outcome = judge(calls, troubles, applied, lifted)
    outcome.failures += cluster.wrong
    return outcome
