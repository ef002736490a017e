"""See cold_start.sh, which runs this in namespaces of its own.

T is the model's size over the rate of a link; packet headers make 1.05 T the lower bound. The bucket has such a link too. Every run has new
daemons. The exit status is 1 if the simulator's prediction of a run is off by more than 20 %."""
import argparse
import concurrent.futures
import contextlib
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time

import cold_start_loader
from cold_start_systems import SYSTEMS, Remora, System
from remora import Largest
from fanout_links import PAYLOAD, Host, make_switch, private_directory
from fanout_predict import FIGURES, ROUND_TRIP_MS, SIMULATOR, TOLERANCE
from warm_memory import WarmMemory

MODES = {"in-turn": "--sequential", "mapped": "--mapped --headers --same-order", "own-order": "--mapped --headers", "warm": ""}  # as simulated
STAGGER_S = 0.02  # between the starts of two readers
READ_MB_S = 500  # of a simulated loader


class Loader:
    def __init__(self, stack: contextlib.ExitStack, python: str, mode: str, number: int, model: str) -> None:
        environment = {**os.environ, "HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_TELEMETRY": "1", "HF_HUB_DISABLE_PROGRESS_BARS": "1"}
        self.process = stack.enter_context(subprocess.Popen([python, cold_start_loader.__file__, mode, str(number), model], env=environment,
                                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        assert self.process.stdout.readline()

    def load(self, directory: str) -> float:
        print(directory, file=self.process.stdin, flush=True)
        return float(self.process.stdout.readline())


def memory_mib(host: Host) -> int:
    """The anonymous memory of the host's daemons."""
    total = 0
    for pid in subprocess.check_output(["ip", "netns", "pids", host.name], text=True).split():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/status") as file:
            total += sum(int(line.split()[1]) for line in file if line.startswith("RssAnon:"))
    return total >> 10


def predict_s(options: argparse.Namespace, mode: str) -> float:
    words = (f"--bucket --mounted --nodes {options.readers} --files {options.shards} --size {options.shards * options.shard_size} --read-rate {READ_MB_S} "
             f"--rate {round(options.rate * PAYLOAD)} --latency {ROUND_TRIP_MS} --one-machine --cores {len(os.sched_getaffinity(0))} "
             f"--tensor {max(2, options.shard_size // cold_start_loader.TENSORS)} {MODES[mode]}")
    return float(re.findall(FIGURES["seconds"], subprocess.check_output([SIMULATOR, "fanout", *words.split()], text=True), re.MULTILINE)[0])


def race(system: System, loaders: list[Loader], mode: str, shows_rates: bool) -> tuple[list[float], int]:
    """Returns each reader's seconds, and the most memory that the first one had."""
    expected, hosts = loaders[0].load(system.model), system.readers
    began, memory, before = time.monotonic(), 0, None

    def read(i: int) -> float:
        time.sleep(i * STAGGER_S)
        system.prepare(hosts[i], mode == "warm")
        assert loaders[i].load(f"{system.top(hosts[i])}/model") == expected
        return time.monotonic() - began

    with concurrent.futures.ThreadPoolExecutor(len(hosts)) as pool:
        readers = [pool.submit(read, i) for i in range(len(hosts))]
        while concurrent.futures.wait(readers, 1 if before else 0).not_done:
            now = [time.monotonic(), system.server.host.sent(), *(host.received() for host in hosts)]
            if shows_rates and before:
                print(f"{now[0] - began:5.1f} s", *(f"{(b - a) * 8e-6 / (now[0] - before[0]):4.0f}" for a, b in zip(before[1:], now[1:])), flush=True)
            memory, before = max(memory, memory_mib(hosts[0])), now
        return [reader.result() for reader in readers], memory


def load_locally_s(loaders: list[Loader], model: str) -> float:
    """All at once, as in the race. The first round imports the modules."""
    with concurrent.futures.ThreadPoolExecutor(len(loaders)) as pool:
        for _ in range(2):
            began = time.monotonic()
            list(pool.map(lambda loader: loader.load(model), loaders))
    return time.monotonic() - began


def run_row(options: argparse.Namespace, hosts: list[Host], model: str, name: str, mode: str) -> bool:
    size = sum(entry.stat().st_size for entry in os.scandir(model))
    link_s = size * 8 / (options.rate * 1e6)
    with contextlib.ExitStack() as stack:
        system = SYSTEMS[name](stack, hosts, model, options.disk_rate, options.memory)
        loaders = [Loader(stack, options.python, mode, i + 1, model) for i in range(options.readers)]
        note = f"; from a local directory {load_locally_s(loaders, model):.1f} s" if mode not in MODES else ""
        for host in hosts[1:] if options.fast_bucket else hosts:
            host.shape(options.rate)
            stack.callback(host.shape, 0)
        stack.enter_context(contextlib.closing(WarmMemory(options.readers * size, tempfile.gettempdir())))
        before = hosts[0].sent()
        if options.commits and isinstance(system, Remora):
            idle_s = max(system.time_commit() for _ in range(3))
            with Largest(system.time_commit, 0.5) as slowest:
                seconds, memory = race(system, loaders, mode, options.rates)
            note += f"; the slowest commit took {slowest.value:.2f} s, and {idle_s:.2f} s before"
        else:
            seconds, memory = race(system, loaders, mode, options.rates)
        sent = (hosts[0].sent() - before) / size
    ratio = 1.0
    if name == "remora" and mode in MODES and not (options.fast_bucket or options.disk_rate or options.commits or options.no_prediction):
        ratio = predict_s(options, mode) / max(seconds)
        note = f"; simulated {ratio:.2f} of that time"
    print(f"{name:9} {mode:10} last {max(seconds):.1f} s = {max(seconds) / link_s:.2f} T, median {statistics.median(seconds) / link_s:.2f} T; "
          f"the bucket sent {sent:.2f}; {memory} MiB of memory{note}", flush=True)
    return abs(ratio - 1) <= TOLERANCE


def prepare_model(options: argparse.Namespace) -> tuple[str, list[str]]:
    """Returns the model's directory, and the modes in which it is loaded."""
    if options.model:
        return options.model, ["pretrained"]

    model = tempfile.mkdtemp()
    if options.llama:
        maker = f"{cold_start_loader.ECOSYSTEM}/llama_model.py"
        subprocess.check_call([options.python, maker, f"{model}/model.gguf", str(options.llama), "2"])
        return model, ["llama"]
    cold_start_loader.generate(model, options.shards, options.shard_size)
    return model, options.modes


def main() -> int:
    parser = argparse.ArgumentParser(prog="cold_start.sh", description="New nodes load a model that is only in a bucket.")
    systems = [name for name, system in SYSTEMS.items() if system.is_installed()]
    parser.add_argument("readers", type=int, metavar="READERS")
    parser.add_argument("rate", type=int, metavar="RATE", help="of each link, in Mbit/s, each way")
    parser.add_argument("--shards", type=int, default=8)
    parser.add_argument("--shard-size", type=int, default=64, metavar="MIB")
    parser.add_argument("--fast-bucket", action="store_true", help="do not limit the bucket's link")
    parser.add_argument("--disk-rate", type=float, default=0, metavar="MB/S", help="put each reader's cache on ext4, on a disk that writes at this rate")
    parser.add_argument("--memory", type=int, default=0, metavar="MIB", help="limit each reader's daemons to this much, with their page cache")
    parser.add_argument("--commits", action="store_true", help="time small commits on the first reader's node meanwhile")
    parser.add_argument("--no-prediction", action="store_true", help="do not compare with the simulator")
    parser.add_argument("--systems", nargs="+", choices=systems, default=[name for name in systems if name not in ("in-place", "rclone")])
    parser.add_argument("--modes", nargs="+", choices=list(MODES), default=list(MODES), help="how the generated shards are read")
    parser.add_argument("--model", metavar="DIRECTORY", help="load this result of save_pretrained with from_pretrained instead")
    parser.add_argument("--llama", type=int, metavar="WIDTH",
                        help="wait for llama-server's first answer instead; a width of 1024 makes 130 MiB")
    parser.add_argument("--python", default=sys.executable,
                        help="the loaders' interpreter; --model and --llama need build/ecosystem/bin/python")
    parser.add_argument("--rates", action="store_true", help="print each second the Mbit/s from the bucket, and to each reader")
    options = parser.parse_args()
    tempfile.tempdir = private_directory()
    make_switch()
    hosts = [Host(i + 1, 0) for i in range(3 + options.readers)]
    for host in hosts:
        host.prefix = ["nsenter", f"--net=/run/netns/{host.name}"]  # This process has to see their mounts.
    model, modes = prepare_model(options)
    rows = [run_row(options, hosts, model, name, mode) for name in options.systems for mode in modes]
    return int(not all(rows))


if __name__ == "__main__":
    sys.exit(main())
