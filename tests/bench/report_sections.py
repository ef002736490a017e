"""What report.py measures. Each section runs existing benchmarks and returns a table. The text beside that table states the sizes that are set here."""
import dataclasses
import json
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator
from typing import Any

import loader_trace
from fanout_rows import SEEDS, SIMULATOR

HERE = pathlib.Path(__file__).resolve().parent
ECOSYSTEM = HERE.parents[1] / "build/ecosystem"
NAMES = {"remora": "Remora", "juicefs": "JuiceFS", "dragonfly": "Dragonfly", "in-place": "Remora", "rclone": "rclone", "zstd": "zstd --patch-from"}
LOOKUPS = {"stat": "200 × `stat` of `a/b/c/file`", "import": "import seven Python packages"}
LOADERS = {"safetensors": "transformers, one mapped safetensors file",
           "safetensors-shards": "transformers, five shards",
           "gguf": "llama.cpp, a GGUF file",
           "runai": "Run:ai Model Streamer, five shards",
           "runai-threads": "the same without `O_DIRECT`",
           "parquet-column": "PyArrow, a narrow Parquet column",
           "parquet-wide": "PyArrow, one of eight equal columns",
           "parquet-all": "PyArrow, all columns",
           "lance": "Lance, 30 random rows",
           "hdf5": "h5py, a slice",
           "epoch-file": "DataLoader, a shuffled epoch of one file",
           "epoch-mapped": "the same through `numpy.memmap`",
           "epoch-small-files": "DataLoader, a shuffled epoch of 800 files"}
STORES = {"with a bucket": "", "without a bucket": "--no-bucket"}
FLEETS = 8, 32, 128, 256, 512, 1000
NUMBER = r"(\d+\.?\d*)"
Cell = tuple[str, str, float]  # The row, the column and the value. Values are seconds, unless the column's name ends with a unit in parentheses.


class Missing(Exception):
    """The section needs something that this machine lacks."""


@dataclasses.dataclass
class Runner:
    scale: float
    disk: str
    weights: str | None
    environment: str | None
    model: str | None

    def scaled(self, size: int) -> int:
        return max(1, round(size * self.scale))

    def run(self, program: str, arguments: str, *paths: str) -> str:
        command = [*{".sh": ["sh"], ".py": [sys.executable]}.get(pathlib.Path(program).suffix, []), str(HERE / program), *paths, *arguments.split()]
        print("+", *command, file=sys.stderr, flush=True)
        return subprocess.check_output(command, text=True)

    def results(self, row: str, scale: float, on_disk: bool = False) -> list[dict[str, Any]]:
        """Runs a row of bench.py."""
        places = ["--disk", self.disk, *(["--directory", self.disk] if on_disk else [])]
        results = json.loads(self.run("bench.py", f"--json --pairs 3 --scale {scale * self.scale:g} {row}", *places))["results"]
        if not results:
            raise Missing(f"bench.py has skipped {row}")
        return list(results)

    def compare(self, row: str, scale: float, baseline: str, labels: dict[str, str], on_disk: bool = False) -> Iterator[Cell]:
        """`labels` maps a part of each result's name to the table's row."""
        results = self.results(row, scale, on_disk)
        for part, label in labels.items():
            [result] = [result for result in results if part in result["work"]]
            yield label, "Remora", result["seconds"]
            yield label, baseline, next(iter(result["yardsticks"].values()))


def find(pattern: str, output: str) -> list[tuple[str, ...]]:
    found = [match.groups() for match in re.finditer(pattern, output, re.MULTILINE)]
    if not found:
        raise ValueError(f"no line matches {pattern} in:\n{output}")
    return found


def figure(name: str, output: str) -> float:
    return float(find(rf"^{name} +{NUMBER}", output)[0][0])


def load_model(runner: Runner, label: str, case: str, shard_mib: int) -> Iterator[Cell]:
    output = runner.run("cold_start.sh", f"{case} --shard-size {runner.scaled(shard_mib)} --no-prediction")
    for system, seconds, sent in find(rf"^([\w-]+) .* last {NUMBER} s .* the bucket sent {NUMBER}", output):
        yield label, NAMES[system], float(seconds)
        yield label, f"{NAMES[system]}: from the bucket (copies)", float(sent)


def cold_start(runner: Runner) -> Iterator[Cell]:
    cases = {"1 node": "1 160 --modes in-turn", "8 nodes": "8 160 --modes in-turn", "8 nodes, unlimited bucket": "8 160 --modes in-turn --fast-bucket",
             "8 nodes, unlimited bucket, mapped": "8 160 --modes mapped --fast-bucket"}
    for label, case in cases.items():
        yield from load_model(runner, label, case, 32)


def start(runner: Runner) -> Iterator[Cell]:
    if not runner.environment or not runner.model:
        raise Missing("it needs --environment and --model")

    output = runner.run("starting.py", "", "--source", "bucket", "--model", runner.model, runner.environment,
                        "bin/python", str(HERE / "first_token.py"))
    for label, seconds, from_bucket, from_peers in find(rf"^(\S.*?) +{NUMBER} s +\S+× +(?:(\d+) MiB .* (\d+) MiB)?", output):
        yield label, "first token", float(seconds)
        yield label, "fetched (MiB)", float(from_bucket or 0) + float(from_peers or 0)


def llama(runner: Runner) -> Iterator[Cell]:
    if not (ECOSYSTEM / "bin/llama-server").exists():
        raise Missing("it needs the environment that tests/ecosystem/run.sh makes")
    systems = ["remora", *filter(shutil.which, ["juicefs", "rclone"])]
    width = 1024 if runner.scale == 1 else 256

    output = runner.run("cold_start.sh", f"8 160 --llama {width} --systems {' '.join(systems)}",
                        "--python", str(ECOSYSTEM / "bin/python"))
    rows = find(rf"^([\w-]+) .* last {NUMBER} s .* sent {NUMBER}.* local directory {NUMBER}", output)
    for system, seconds, sent, _ in rows:
        yield NAMES[system], "first answer", float(seconds)
        yield NAMES[system], "from the bucket (copies)", float(sent)
    yield "a local directory", "first answer", min(float(row[-1]) for row in rows)
    yield "a local directory", "from the bucket (copies)", 0


def slow_disk(runner: Runner) -> Iterator[Cell]:
    case = "1 800 --shards 4 --disk-rate 10 --modes in-turn --systems remora"
    yield from load_model(runner, "512 MiB", case + " juicefs" * bool(shutil.which("juicefs")), 128)
    yield from load_model(runner, "1 GiB, with 256 MiB of memory", f"{case} --memory 256", 256)


def in_place(runner: Runner) -> Iterator[Cell]:
    yield from load_model(runner, "8 nodes", "8 120 --modes in-turn --systems in-place" + " rclone" * bool(shutil.which("rclone")), 12)


def loaders(runner: Runner) -> Iterator[Cell]:
    output = runner.run("compare_loaders.py", f"{' '.join(LOADERS)} --runs {runner.scaled(3)} --baseline")
    for name, seconds, fetched in find(rf"^([\w-]+) +{NUMBER} s +{NUMBER} MiB", output):
        yield LOADERS[name], "time", float(seconds)
        yield LOADERS[name], "read (MiB)", loader_trace.load(name).bytes_read() / (1 << 20)
        yield LOADERS[name], "fetched (MiB)", float(fetched)


def fan_out(runner: Runner) -> Iterator[Cell]:
    answer = json.loads(runner.run("fanout.sh", f"16 {runner.scaled(128)} 100 --json"))
    for result in answer["results"]:
        label = NAMES.get(result["program"], result["program"])
        if result["complete"] < 16:
            raise ValueError(f"only {result['complete']} readers of {label} have finished")
        yield label, "last node", result["last"] * answer["bound_s"]
        yield label, "lower bound", answer["bound_s"]
        yield label, "from the source (copies)", result["sent"]
        yield label, "CPU time per GiB delivered", result["processor_s_per_gib"]


def simulated(runner: Runner) -> Iterator[Cell]:
    cases = {"31 nodes, 10 Gbit/s": "--rate 10000", "31 nodes, 25 Gbit/s": "--rate 25000", "31 nodes, 100 Gbit/s": "--rate 100000",
             "127 nodes, 25 Gbit/s": "--rate 25000 --nodes 127", "31 nodes, 25 Gbit/s, a fifth of them crash": "--rate 25000 --crash 20",
             "31 nodes, 25 Gbit/s, one thread": "--rate 25000 --read-threads 1", "31 nodes, 25 Gbit/s, mapped": "--rate 25000 --mapped",
             "31 nodes, 10 Gbit/s, disks of 250 MB/s": "--rate 10000 --disk 250",
             "1 node, 100 Gbit/s, from S3": "--rate 100000 --nodes 1 --bucket --request-rate 90 --request-latency 30"}
    for label, case in cases.items():
        reader = "--mounted --read-threads 8" + ("" if "--mapped" in case else " --sequential")
        seeds = SEEDS if "100 Gbit/s" in label else SEEDS[:1]
        outputs = [runner.run(SIMULATOR, f"fanout --files 30 --size {runner.scaled(16384)} {reader} {case} --seed {seed}")
                   for seed in seeds]
        for line, column in {"elapsed": "simulated time", "last reader": "over the lower bound (ratio)",
                             "all fetched": "until the data has arrived (ratio)", "the seed sent": "from the source (copies)"}.items():
            yield label, column, statistics.median(figure(line, output) for output in outputs)


def writers(runner: Runner) -> Iterator[Cell]:
    for store, option in STORES.items():
        alone, together = (runner.run(SIMULATOR, f"writers --writers {n} --size {runner.scaled(9537)} {option}")
                           for n in (1, 64))
        for label, output in (f"1 machine, {store}", alone), (f"64 machines, {store}", together):
            yield label, "committed", figure("committed", output)
            yield label, "resumed", figure("resumed", output)
            yield label, "committed, over one machine (ratio)", figure("committed", output) / figure("committed", alone)


def fleet_readers(runner: Runner) -> Iterator[Cell]:
    case = "--files 4 --rate 25000 --mounted --read-threads 4 --sequential --bucket --request-rate 90 --request-latency 30"
    for n in map(runner.scaled, FLEETS):
        output = runner.run(SIMULATOR, f"fanout --nodes {n} --size {runner.scaled(2048)} {case}")
        yield f"{n:,} machines", "a model of 2 GiB", figure("elapsed", output)
        yield f"{n:,} machines", "from the bucket (copies)", figure("the seed sent", output)


def fleet_writers(runner: Runner) -> Iterator[Cell]:
    for n in map(runner.scaled, FLEETS):
        for column, mib in ("shards of 512 MiB", 512), ("shards of 10 GB", 9537):
            output = runner.run(SIMULATOR, f"writers --writers {n} --size {runner.scaled(mib)} --no-resume")
            yield f"{n:,} machines", column, figure("committed", output)


def real_writers(runner: Runner) -> Iterator[Cell]:
    for (store, option), case in zip(STORES.items(), (f"8 {runner.scaled(64)} 40", f"8 {runner.scaled(32)} 100")):
        output = runner.run("shards.sh", f"{case} {option}")
        for phase, real, simulated in find(rf"^(committed|resumed) +{NUMBER} +{NUMBER}", output):
            yield f"8 machines, {store}", phase, float(real)
            yield f"8 machines, {store}", f"{phase}, simulated", float(simulated)


def weights(runner: Runner) -> Iterator[Cell]:
    if not (runner.weights and shutil.which("rsync") and shutil.which("zstd")):
        raise Missing("it needs --weights, rsync and zstd")
    for rivals in "", "--programs zstd rsync":
        output = runner.run("weights.sh", f"safetensors --rate {round(200 / runner.scale)} {rivals}", runner.weights)
        for program, seconds, received in find(rf"^safetensors, (.+): {NUMBER} s .* at most {NUMBER}%", output):
            label = NAMES.get(program, program) if rivals else "Remora"
            yield label, "last server", float(seconds)
            yield label, "traffic to one machine (% of the model)", float(received)


def writing(runner: Runner) -> Iterator[Cell]:
    labels = {"bucket": "Remora, to a bucket", "voters": "Remora, to three voters", "juicefs": "JuiceFS, to a bucket"}
    size, rate = runner.scaled(512), 600
    output = runner.run("writing.sh", f"{size} {rate}")
    for system, pace, ratio, cpu in find(rf"^(bucket|voters|juicefs) +(at once|paced) +{NUMBER} T; CPU {NUMBER}", output):
        yield labels[system], f"written {'at once' if pace == 'at once' else 'at the rate of the link'}", float(ratio) * (size << 23) / (rate * 1e6)
        if pace == "paced":
            yield labels[system], "CPU time per GiB", float(cpu)


def juicefs(runner: Runner) -> Iterator[Cell]:
    for row, scale, what in ("juicefs-large", 0.25, "256 MiB"), ("juicefs-small", 0.05, "500 files of 16 KiB"):
        yield from runner.compare(row, scale, "JuiceFS", {"written": f"write {what}", "1 cold": f"read {what} on 1 new node", "4 cold": f"read {what} on 4 new nodes"})


def shared(runner: Runner) -> Iterator[Cell]:
    yield from runner.compare("juicefs-shared", 1, "JuiceFS", {
        "elsewhere, 4 KiB": "close 4 KiB, and read it on another node", "elsewhere, 1 MiB": "close 1 MiB, and read it on another node",
        "one thread": "create 200 files of 4 KiB", "directories": "create 640 files in 16 directories at once",
        **LOOKUPS})


def shared_cached(runner: Runner) -> Iterator[Cell]:
    yield from runner.compare("juicefs-cached", 1, "JuiceFS", LOOKUPS)


def upload(runner: Runner) -> Iterator[Cell]:
    for result in runner.results("juicefs-upload", 1):
        label = "presigned URLs" if "presigned" in result["work"] else "the bucket's access key"
        yield f"Remora, with {label}", "time", result["seconds"]
        yield f"Remora, with {label}", "CPU time per GiB", result["cpu"]["node"]
    yield "JuiceFS", "time", result["yardsticks"]["JuiceFS"]
    yield "JuiceFS", "CPU time per GiB", result["cpu"]["yardstick"]


def s3(runner: Runner) -> Iterator[Cell]:
    yield from runner.compare("bucket-write", 0.25, "s5cmd", {"put": "upload 256 MiB"})
    yield from runner.compare("bucket-read", 0.25, "s5cmd", {"get": "download 256 MiB"})


def local(runner: Runner) -> Iterator[Cell]:
    for row, scale, labels in (
            ("read-mounted", 1, {"read-only": "read 1 GiB, read-only mount", "warm": "read 1 GiB, writable mount"}),
            ("commit-mounted", 0.25, {"commit": "write 512 MiB durably"}),
            ("create-mounted", 0.3, {"made": "create 3,000 files of 4 KiB"}),
            ("walk-mounted", 0.3, {"read": "read 3,000 files of 4 KiB", "ls -lR": "`ls -lR` of 3,000 files"}),
            ("commit-small", 1, {"commit": "make a small change durable, on three voters"})):
        yield from runner.compare(row, scale, "local disk", labels, on_disk=True)


SECTIONS: dict[str, Callable[[Runner], Iterator[Cell]]] = {
    "cold-start": cold_start, "weights": weights, "shared": shared, "writing": writing, "juicefs": juicefs, "local": local, "s3": s3,
    "slow-disk": slow_disk, "in-place": in_place, "fan-out": fan_out, "simulated": simulated,
    "writers": writers, "real-writers": real_writers, "fleet-readers": fleet_readers, "fleet-writers": fleet_writers,
    "shared-cached": shared_cached, "upload": upload, "llama": llama, "start": start, "loaders": loaders}
