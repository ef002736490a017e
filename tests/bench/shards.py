"""See shards.sh, which runs this in namespaces of its own.

The shards are committed when the last `remora put` has returned, and resumed when the last `remora warm` has.
MinIO runs on the switch, whose link is not shaped. `remora-sim writers` simulates the same."""
import argparse
import concurrent.futures
import contextlib
import filecmp
import os
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "integration"))
os.environ.setdefault("REMORA", os.path.join(HERE, "..", "..", "build", "release", "node", "remora"))
import buckets
import remora
from fanout_links import PAYLOAD, SWITCH, Host, make_switch, private_directory
from fanout_predict import SIMULATOR
from measure import threads_of
from warm_memory import WarmMemory

MIB = 1 << 20
PORT = 7410
VOTERS = 3
REST_S = 5  # between the phases, as in the simulator
MINIO_LATENCY_MS = 4


class SwitchMinio(buckets.Minio):
    """It listens on all addresses of this network namespace."""

    def command(self):
        command, variables = super().command()
        return [word.replace("127.0.0.1:", ":") for word in command], variables


def start_nodes(directory, hosts, server, voters=VOTERS, all_have_credentials=False, settings=()):
    key = os.path.join(directory, "key")
    remora.run("keygen", key, check=True)
    join = ",".join(f"tcp://{host.address}:{PORT}" for host in hosts[:voters])
    endpoint = server and f"http://{SWITCH}:{server.ports[0]}"
    nodes = []
    for i, host in enumerate(hosts):
        role = ["--vote", "--expect", str(voters)] if i < voters else []
        node = remora.Node(directory, host.name, PORT, ["--key", key, "--join", join, *role, *settings])
        if server:
            node.environment = server.environment(endpoint) if role or all_have_credentials else {"AWS_ENDPOINT_URL": endpoint}
        node.endpoint = f"tcp://{host.address}:{PORT}"
        nodes.append(node.start(wait=False, prefix=host.prefix))
    for node in nodes:
        node.wait_ready()
        node.wait_cluster()
    return nodes


def at_once(work: Callable[[remora.Node], object], nodes: list[remora.Node]) -> float:
    """The seconds until all nodes have done the work."""
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(nodes)) as pool:
        list(pool.map(work, nodes))
    return time.monotonic() - began


def loop_s(node: remora.Node) -> float:
    return float(threads_of(node.process.pid)[str(node.process.pid), "remora-node"])


def measure(options: argparse.Namespace, directory: str, server: SwitchMinio | None) -> dict[str, float]:
    hosts = [Host(i + 1, options.rate) for i in range(VOTERS + 2 * options.n)]
    settings = ["--bucket-object-size", f"{options.object_size}M"] if options.object_size else []
    nodes = start_nodes(directory, hosts, server, settings=settings)
    voters, writers, readers = nodes[:VOTERS], nodes[VOTERS:VOTERS + options.n], nodes[VOTERS + options.n:]
    total = options.n * options.size * MIB

    voters[0].cli("volume", "create", "v", *(["--bucket", "s3://bucket/v"] if server else []))
    for node in writers:
        node.cli("ls", "v", "/")
        with open(f"{node.data}.shard", "wb") as file:
            file.write(os.urandom(options.size * MIB))

    # The writers' and the readers' stores take one copy each, and the bucket or each voter another.
    with contextlib.closing(WarmMemory((2 + (1 if server else VOTERS)) * total, directory)):
        received, loops = sum(host.received() for host in hosts[:VOTERS]), list(map(loop_s, voters))
        committed_s = at_once(lambda node: node.cli("put", "v", f"{node.data}.shard", f"/{node.name}"), writers)
        received = sum(host.received() for host in hosts[:VOTERS]) - received
        busiest_s = max(loop_s(node) - before for node, before in zip(voters, loops))

        at_once(remora.Node.stop, writers)
        time.sleep(REST_S)
        shards = {reader.name: writer.name for reader, writer in zip(readers, writers)}
        resumed_s = at_once(lambda node: node.cli("warm", "v", f"/{shards[node.name]}", "--wait"), readers)

    for reader, writer in zip(readers, writers):
        reader.cli("get", "v", f"/{writer.name}", f"{reader.data}.shard")
        assert filecmp.cmp(f"{writer.data}.shard", f"{reader.data}.shard", shallow=False)
        os.unlink(f"{reader.data}.shard")
    for node in voters + readers:
        node.kill()
    return {"committed": committed_s, "resumed": resumed_s, "voter's loop": busiest_s,
            "to the voters": received / total}


def simulate(options: argparse.Namespace) -> dict[str, float]:
    words = (f"writers --writers {options.n} --size {options.size} --rate {round(options.rate * PAYLOAD)} "
             f"--request-rate 0 --request-latency {MINIO_LATENCY_MS} --object-size {options.object_size}")
    output = subprocess.check_output([SIMULATOR, *words.split(), *["--no-bucket"] * options.no_bucket], text=True)
    return {name.strip(): float(value) for name, value in re.findall(r"^(\D+)([\d.]+)", output, re.MULTILINE)}


def main() -> None:
    parser = argparse.ArgumentParser(prog="shards.sh", description="N caches commit a shard each at once, and stop. "
                                     "N other caches then fetch one each.")
    parser.add_argument("n", type=int, metavar="N", help="writers; as many readers and three voters come on top")
    parser.add_argument("size", type=int, metavar="SIZE", help="of a shard, in MiB")
    parser.add_argument("rate", type=int, metavar="RATE", help="of each node's link, in Mbit/s, each way")
    parser.add_argument("--no-bucket", action="store_true", help="the data goes to the voters")
    parser.add_argument("--object-size", type=int, default=0, metavar="MIB",
                        help="smaller objects than the default show what each costs the voters")
    options = parser.parse_args()
    if not 1 <= options.n <= 120 or options.size < 2 or options.rate < 2:
        parser.error("N is 1 to 120, and SIZE and RATE are 2 or more")

    directory = tempfile.tempdir = private_directory()
    make_switch()
    with contextlib.nullcontext() if options.no_bucket else SwitchMinio() as server:
        real = measure(options, directory, server)

    simulated = simulate(options)
    print(f"{'':16} {'real':>8} {'simulated':>10}   (one shard takes {simulated['one shard']:.2f} s on a link)")
    for name, value in real.items():
        print(f"{name:16} {value:8.3f} {simulated[name]:10.3f} {'copies' if name == 'to the voters' else 's'}")


if __name__ == "__main__":
    main()
