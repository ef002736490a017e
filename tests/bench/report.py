#!/usr/bin/python3
"""Measures the figures of docs/reference/performance.md and of the README on the release build, and rewrites their tables and plots.

It needs root, an idle machine, python3-matplotlib, and the servers of `sh tests/s3_servers.sh full`. Rivals run if they are in PATH.
A section that is skipped or fails keeps its earlier results, with the description of their setup."""
import argparse
import importlib.util
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

from report_page import Result, Table, fill, plot, plot_curves
from report_sections import HERE, SECTIONS, Missing, Runner

ROOT = HERE.parents[1]
REMORA = os.environ.get("REMORA", str(ROOT / "build/release/node/remora"))
PAGES = ["README.md", "docs/reference/performance.md"]
RESULTS = "docs/reference/performance/results.json"
PLOTS = {"cold-start": "seconds until the last node has read the model", "weights": "seconds until the last server has the new weights",
         "juicefs": "seconds"}
CURVES = {"fleet-readers": "until the last machine has read the model", "fleet-writers": "until the last machine has committed"}
RIVALS = {"JuiceFS": "juicefs", "Dragonfly": "dfget", "aria2": "aria2c", "rclone": "rclone", "rsync": "rsync", "zstd": "zstd"}
TRIAL_SCALE = 0.06


def output(*command: str) -> str:
    return subprocess.check_output(command, text=True, cwd=ROOT).strip()


def version(*command: str) -> str:
    return str(re.findall(r"\d+(?:\.\d+)+", output(*command))[0])


def describe_setup(disk: str) -> str:
    cpu = re.findall(r"Model name: +(.*)", output("env", "LC_ALL=C", "lscpu"))[0].replace("Processor", "CPU")
    rivals = [f"{name} {version(program, '--version') if shutil.which(program) else 'not installed and not measured'}" for name, program in RIVALS.items()]
    return (f"Remora {version(REMORA, '--version')} (commit {output('git', 'rev-parse', '--short', 'HEAD')}) on {len(os.sched_getaffinity(0))} cores of {cpu}, "
            f"with Linux {version('uname', '-r')} and {output('findmnt', '-no', 'FSTYPE', '-T', disk)}. {'; '.join(rivals)}.")


def write(top: pathlib.Path, results: dict[str, Result]) -> None:
    (top / RESULTS).parent.mkdir(parents=True, exist_ok=True)
    (top / RESULTS).write_text(json.dumps(results, indent=1) + "\n")
    for page in PAGES:
        (top / page).write_text(fill((ROOT / page).read_text("utf-8"), results), "utf-8")
    for name in PLOTS.keys() & results.keys():
        plot((top / RESULTS).with_name(f"{name}.svg"), results[name]["table"], PLOTS[name])
    for name in CURVES.keys() & results.keys():
        plot_curves((top / RESULTS).with_name(f"{name}.svg"), results[name]["table"], CURVES[name])


def measure(names: list[str], runner: Runner, top: pathlib.Path, results: dict[str, Result]) -> list[str]:
    """Returns the failures. Each section is saved at once, so an interruption loses only the current one."""
    setup, failures = describe_setup(runner.disk), []
    for name in names:
        began = time.monotonic()
        table: Table = {}
        try:
            for row, column, value in SECTIONS[name](runner):
                table.setdefault(row, {})[column] = float(f"{value:.4g}")
        except Missing as reason:
            print(f"{name} is skipped: {reason}", flush=True)
        except (subprocess.CalledProcessError, OSError, ValueError) as error:
            failures.append(f"{name} has failed: {error}")
        else:
            results[name] = {"setup": setup, "table": table}
            write(top, results)
            print(f"{name} took {time.monotonic() - began:.0f} s", flush=True)
    return failures


def main() -> list[str]:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("sections", nargs="*", metavar="SECTION", help=f"{', '.join(SECTIONS)} (all)")
    parser.add_argument("--weights", metavar="DIRECTORY", help="the checkpoints that weights_train.py has written")
    parser.add_argument("--environment", metavar="DIRECTORY", help="for the section start: a conda environment with PyTorch and Transformers")
    parser.add_argument("--model", metavar="DIRECTORY", help="for the section start: SmolLM2-135M-Instruct")
    parser.add_argument("--disk", default="/var/tmp", metavar="DIRECTORY", help="for the section local (/var/tmp)")
    parser.add_argument("--trial", type=pathlib.Path, metavar="DIRECTORY", help="use tiny sizes, and write there instead of into the checkout")
    parser.add_argument("--render", action="store_true", help="only rewrite the pages and plots from the saved results")
    parser.add_argument("--check", action="store_true", help="only check that the pages show the saved results")
    options = parser.parse_args()
    if unknown := set(options.sections) - set(SECTIONS):
        parser.error(f"no such section: {', '.join(sorted(unknown))}; --help names them")
    top = options.trial or ROOT
    results = json.loads((top / RESULTS).read_text()) if (top / RESULTS).exists() else {}
    if options.check:
        texts = {page: (top / page).read_text("utf-8") for page in PAGES}
        return [f"{page} differs from {RESULTS}; run tests/bench/report.py --render" for page, text in texts.items() if fill(text, results) != text]
    if not importlib.util.find_spec("matplotlib"):
        parser.error("matplotlib is missing (Debian: python3-matplotlib)")
    if options.render:
        write(top, results)
        return []
    if os.geteuid() != 0 or not os.path.exists(REMORA):
        parser.error(f"the measurements need root, and the release build at {REMORA}")
    runner = Runner(TRIAL_SCALE if options.trial else 1, os.path.abspath(options.disk), options.weights, options.environment, options.model)
    return measure(options.sections or list(SECTIONS), runner, top, results)


if __name__ == "__main__":
    sys.exit("\n".join(main()) or 0)
