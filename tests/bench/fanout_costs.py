"""What a fan-out costs each node: CPU time by kind of thread, and control messages."""
import dataclasses
import re
import urllib.request

from measure import GIB, threads_of

MIB = 1 << 20
# The kinds of threads, by the beginning of their names. The loop is the main thread, and the transport's threads inherit its name.
KINDS = {"remora-node": "transport", "ZMQ": "transport", "bulk-out": "send", "bulk-in": "receive"}
MESSAGES = re.compile(r"^remora_control_messages_sent_total (\d+)$", re.MULTILINE)


@dataclasses.dataclass
class Usage:
    """What a node has used since it started."""

    pid: int
    threads_s: dict[tuple[str, str], float]
    messages: int | None  # None: an older version, which does not count them

    @classmethod
    def of(cls, pid: int, metrics_url: str) -> "Usage":
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(metrics_url, timeout=30) as response:
            found = MESSAGES.search(response.read().decode())
        return cls(pid, threads_of(pid), int(found[1]) if found else None)

    def seconds_since(self, before: "Usage") -> dict[str, float]:
        seconds = dict.fromkeys(["loop", *KINDS.values()], 0.0)
        for (task, name), s in self.threads_s.items():
            for prefix, kind in KINDS.items():
                if name.startswith(prefix):
                    seconds["loop" if int(task) == self.pid else kind] += s - before.threads_s.get((task, name), 0)
        return seconds


def summarize(before: dict[str, Usage], after: dict[str, Usage], size: int, readers: int) -> dict:
    """The CPU times are per GiB of the file, for each node. The messages are per MiB that was delivered."""
    counts = [(before[name].messages, usage.messages) for name, usage in after.items()]
    messages = [now - then for then, now in counts if then is not None and now is not None]
    return {"nodes_s_per_gib": {name: {kind: s * GIB / size for kind, s in usage.seconds_since(before[name]).items()}
                                for name, usage in after.items()},
            "messages_per_mib": sum(messages) * MIB / (size * readers) if messages else None}


def single_s_per_gib(result: dict) -> list[float]:
    return [node["loop"] + node["transport"] for node in result["nodes_s_per_gib"].values()]


def show(result: dict) -> None:
    singles, messages = single_s_per_gib(result), result["messages_per_mib"]
    print(f"  single threads (loop and transport), s/GiB: at most {max(singles):.3f}; by node {' '.join(f'{s:.3f}' for s in singles)}")
    print("  control messages per MiB delivered:", "not counted by this version" if messages is None else f"{messages:.2f}", flush=True)
