"""See random_pages.sh, which runs this in namespaces of its own.

One thread reads 4 KiB at a time through a mount. The systems take turns, and every run has new daemons. The
bytes are those that the bucket has sent, including whatever the reads caused to be prefetched."""
import argparse
import contextlib
import os
import random
import statistics
import tempfile
import time
from typing import NamedTuple

from cold_start_systems import InPlace, JuiceFS, Remora, System  # It sets the path of the next import.
import remora
from fanout_links import Host, make_switch, private_directory

MIB, PAGE = 1 << 20, 4096
SETTLE_S = 0.5  # for downloads that outlast the last read


class Encrypted(Remora):
    def start_node(self, host: Host, *role: str) -> remora.Node:
        if host is not self.control:
            return super().start_node(host, *role)
        remora.run("keygen", "--encryption", f"{self.directory}/bucket.key", check=True)
        return super().start_node(host, *role, "--bucket-key", f"{self.directory}/bucket.key")

    def create(self, voter: remora.Node) -> None:
        voter.cli("volume", "create", "v", "--bucket", "s3://bucket/v", "--encrypt")
        voter.cli("put", "v", self.model, "/model")
        voter.cli("volume", "bucket", "v", "--wait")
        voter.cli("evict", "v")


SYSTEMS: dict[str, type[System]] = {"remora": Remora, "encrypted": Encrypted, "in-place": InPlace,
                                    "juicefs": JuiceFS}


class Run(NamedTuple):
    mean_ms: float
    median_ms: float
    mib: float


def time_reads(path: str, original: str, offsets: list[int]) -> list[float]:
    seconds = []
    with open(path, "rb", buffering=0) as file, open(original, "rb", buffering=0) as expected:
        for offset in offsets:
            began = time.perf_counter()
            page = os.pread(file.fileno(), PAGE, offset)
            seconds.append(time.perf_counter() - began)
            assert page == os.pread(expected.fileno(), PAGE, offset), f"wrong bytes at {offset}"
    return seconds


def run_once(name: str, hosts: list[Host], directory: str, rate: int, offsets: list[int]) -> Run:
    bucket, reader = hosts[0], hosts[-1]

    with contextlib.ExitStack() as stack:
        system = SYSTEMS[name](stack, hosts, directory)
        for host in hosts:
            host.shape(rate)
            stack.callback(host.shape, 0)

        before = bucket.sent()
        seconds = time_reads(f"{system.top(reader)}/model/f", f"{directory}/f", offsets)
        time.sleep(SETTLE_S)
        sent = bucket.sent() - before

    assert sent >= len(offsets) * PAGE, "the pages did not come from the bucket"
    return Run(statistics.mean(seconds) * 1e3, statistics.median(seconds) * 1e3, sent / MIB)


def main() -> None:
    installed = [name for name, system in SYSTEMS.items() if system.is_installed()]
    parser = argparse.ArgumentParser(prog="random_pages.sh",
                                     description="A new node reads random pages of a file in a bucket.")
    parser.add_argument("rate", type=int, metavar="RATE", help="of each link, in Mbit/s, each way")
    parser.add_argument("--size", type=int, default=600, metavar="MIB", help="of the file")
    parser.add_argument("--pages", type=int, default=50)
    parser.add_argument("--runs", type=int, default=3)
    parser.add_argument("--systems", nargs="+", choices=installed, default=installed)
    options = parser.parse_args()

    tempfile.tempdir = private_directory()
    make_switch()
    hosts = [Host(i + 1, 0) for i in range(4)]
    for host in hosts:
        host.prefix = ["nsenter", f"--net=/run/netns/{host.name}"]  # This process has to see their mounts.

    directory = tempfile.mkdtemp()
    with open(f"{directory}/f", "wb") as file:
        for _ in range(options.size):
            file.write(os.urandom(MIB))

    runs: dict[str, list[Run]] = {name: [] for name in options.systems}
    for seed in range(options.runs):
        offsets = random.Random(seed).sample(range(0, options.size * MIB, PAGE), options.pages)
        for name in options.systems:
            runs[name].append(run_once(name, hosts, directory, options.rate, offsets))

    for name, results in runs.items():
        run = Run(*map(statistics.median, zip(*results)))
        print(f"{name:9} mean {run.mean_ms:5.1f} ms, median {run.median_ms:5.1f} ms; "
              f"the bucket sent {run.mib:.1f} MiB for {options.pages} pages")


if __name__ == "__main__":
    main()
