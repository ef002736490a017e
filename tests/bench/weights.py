"""See weights.sh, which runs this in namespaces of its own.

All hosts have step 9. The time runs from the start of step 10's commit until the last server shows it. The trainer is a cache that
writes through a mount. Bytes are TCP's payload, with all control messages, and include what is sent while the step is written.
The rivals send from the trainer to each server, and have no voter in between.
"""
import argparse
import concurrent.futures
import contextlib
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))
os.environ.setdefault("REMORA", str(HERE.parents[1] / "build/release/node/remora"))
import remora
from fanout_links import Host, command, make_switch, private_directory
from measure import GIB, process_s, threads_of

PORT = 7410
SYNTHETIC_SIZE = 256 << 20
POLL_S = 0.02
Step = Callable[[], float]  # It sends step 10, and returns the CPU seconds of the nodes.


class Fleet:
    def __init__(self, options: argparse.Namespace) -> None:
        self.options = options
        self.top = pathlib.Path(private_directory())
        self.work = self.top / "work"
        self.steps = self.make_steps() if options.case in ("header", "unrelated") else options.directory / options.case
        self.size = sum(path.stat().st_size for path in (self.steps / "step-10").iterdir())
        make_switch()
        self.hosts = [Host(i + 1, 0) for i in range(1 + options.voters + options.servers)]
        self.trainer, self.servers = self.hosts[0], self.hosts[-options.servers:]
        self.counters: list[tuple[int, int]] = []

    def make_steps(self) -> pathlib.Path:
        old = os.urandom(SYNTHETIC_SIZE)
        for step, data in (("step-9", old), ("step-10", b"8 bytes." + old if self.options.case == "header" else os.urandom(len(old)))):
            (self.top / step).mkdir()
            (self.top / step / "model").write_bytes(data)
        return self.top

    def shape(self) -> None:
        """Step 9 is in place. From now on the links are slow, and their bytes count."""
        for host in self.hosts:
            host.shape(self.options.rate)
        self.counters = [(host.sent(), host.received()) for host in self.hosts]

    def start_nodes(self, program: str, stack: contextlib.ExitStack) -> list[remora.Node]:
        key, voters = str(self.work / "key"), self.hosts[1:1 + self.options.voters]
        remora.run("keygen", key, check=True)
        common = ["--key", key, "--join", ",".join(f"tcp://{host.address}:{PORT}" for host in voters), *self.options.node]
        nodes = []
        for host in self.hosts:
            node = remora.Node(str(self.work), host.name, PORT, common + (["--vote", "--expect", str(len(voters))] if host in voters else []))
            node.program, node.endpoint = program, f"tcp://{host.address}:{PORT}"
            nodes.append(node.start(wait=False, prefix=["nsenter", f"--net=/run/netns/{host.name}"]))
            stack.callback(node.kill)
        for node in nodes:
            node.wait_ready()
            node.wait_cluster()
        return nodes

    @contextlib.contextmanager
    def with_remora(self, program: str) -> Iterator[Step]:
        def publish(step: str) -> float:
            nodes[0].cli("commit", str(self.place(self.trainer)))
            while not all(step in os.listdir(self.place(host)) for host in self.servers):
                time.sleep(POLL_S)
            return float(sum(map(process_s, nodes)))

        with contextlib.ExitStack() as stack:
            stack.callback(remora.unmount_below, str(self.work))
            nodes = self.start_nodes(program, stack)
            nodes[1].cli("volume", "create", "v")
            nodes[0].cli("mount", "v", str(self.place(self.trainer)), "--commit", "manual")
            for host, node in zip(self.servers, nodes[-len(self.servers):]):
                node.cli("mount", "v", str(self.place(host)), "--follow=warm")
            shutil.copytree(self.steps / "step-9", self.place(self.trainer) / "step-9")
            before_s = publish("step-9")
            self.shape()
            shutil.copytree(self.steps / "step-10", self.place(self.trainer) / "step-10")
            threads = [threads_of(node.process.pid) for node in nodes]
            yield lambda: publish("step-10") - before_s
            for node, before in zip(nodes, threads if self.options.threads else []):
                spent: dict[str, float] = {}
                for key, seconds in threads_of(node.process.pid).items():
                    spent[key[1]] = spent.get(key[1], 0) + (seconds - before.get(key, 0)) * 1000 * GIB / self.size
                print(node.name, ", ".join(f"{name} {ms:.0f}" for name, ms in spent.items() if ms >= 10))

    def place(self, host: Host) -> pathlib.Path:
        return self.work / f"files-{host.name}"

    @contextlib.contextmanager
    def with_rival(self, name: str) -> Iterator[Step]:
        def pull(host: Host) -> None:
            target, url = self.place(host) / "step-10", f"rsync://{self.trainer.address}"
            command(*host.prefix, "rsync", "-rI", f"{url}/{name}/", target)
            for file in patched:
                command("zstd", "-qdf", "--long=31", f"--patch-from={self.steps}/step-9/{file}", target / f"{file}.zst")

        def send() -> float:
            for file in patched:
                command("zstd", "-qq", f"--patch-from={self.steps}/step-9/{file}", self.steps / "step-10" / file, "-o", patches / f"{file}.zst")
            with concurrent.futures.ThreadPoolExecutor(len(self.servers)) as pool:
                list(pool.map(pull, self.servers))
            return 0

        patches, config = self.work / "patches", self.work / "rsyncd.conf"
        patched = os.listdir(self.steps / "step-10") if name == "zstd" else []
        patches.mkdir()
        config.write_text(f"uid = 0\nreverse lookup = no\nlog file = /dev/null\n[rsync]\npath = {self.steps}/step-10\n[zstd]\npath = {patches}\n")
        with subprocess.Popen([*self.trainer.prefix, "rsync", "--daemon", "--no-detach", f"--config={config}"], stdin=subprocess.DEVNULL) as daemon:
            try:
                for host in self.servers:
                    shutil.copytree(self.steps / "step-9", self.place(host) / "step-10")
                self.shape()
                yield send
            finally:
                daemon.terminate()

    def measure(self, program: str) -> tuple[float, float, float, float]:
        self.work.mkdir()
        with self.with_rival(program) if program in ("rsync", "zstd") else self.with_remora(program) as send:
            began = time.monotonic()
            cpu_s = send()
            seconds = time.monotonic() - began
            sent = self.trainer.sent() - self.counters[0][0]
            received = max(host.received() - before for host, (_, before) in zip(self.hosts, self.counters))
            for host in self.servers:
                for path in (self.steps / "step-10").iterdir():
                    command("cmp", path, self.place(host) / "step-10" / path.name)
        remora.clear(str(self.work))
        for host in self.hosts:
            host.shape(0)
        return seconds, cpu_s, sent / self.size, received / self.size


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=lambda text: pathlib.Path(text).resolve(), help="written by weights_train.py")
    parser.add_argument("case", choices=["safetensors", "torch.save", "DCP", "optimizer", "header", "unrelated"])
    parser.add_argument("--programs", nargs="+", default=[remora.REMORA], help="rsync, zstd, or the path of a remora, such as an earlier release")
    parser.add_argument("--rate", type=int, default=50, help="of each link in Mbit/s; 0: not shaped")
    parser.add_argument("--voters", type=int, default=1)
    parser.add_argument("--servers", type=int, default=4)
    parser.add_argument("--runs", type=int, default=1, help="the programs alternate, and medians are printed")
    parser.add_argument("--node", action="append", default=[], help="an argument for all nodes")
    parser.add_argument("--threads", action="store_true", help="print the CPU time of each node's threads, in ms per GiB")
    options = parser.parse_args()
    fleet = Fleet(options)
    runs = [[fleet.measure(program) for program in options.programs] for _ in range(options.runs)]
    for program, results in zip(options.programs, zip(*runs)):
        seconds, cpu_s, sent, received = map(statistics.median, zip(*results))
        print(f"{options.case}, {program}: {seconds:.2f} s ({min(results)[0]:.2f} to {max(results)[0]:.2f}), the trainer sent {sent:.2%}, "
              f"a host received at most {received:.2%}" + (f", {cpu_s:.2f} CPU seconds" if cpu_s else ""))


if __name__ == "__main__":
    main()
