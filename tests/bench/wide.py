"""One table of Remora's features through each of its interfaces, beside what users would use instead. See wide.sh, which runs this.

A ratio is Remora's time divided by the alternative's, and the worst comes first. The CPU time is that of the client, the nodes and
MinIO together. It hardly depends on the machine's load, so sort by it on a busy machine.

Remora's writes include their commit on one storage node. A cached read runs on that node, and a cold read on an empty cache
beside it. MinIO has the same disk, and all traffic is on loopback. Only the Hub is 30 ms away, at 1 Gbit/s.
A seed draws the sizes, names and trees."""
import argparse
import os
import random
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "integration"))
os.environ.setdefault("REMORA", os.path.join(HERE, "..", "..", "build", "release", "node", "remora"))
import wide_client
import wide_command
import wide_endpoints
import wide_mount
import wide_python
from measure import CORES
from wide_inputs import Inputs
from wide_table import Table, open_site

# Each is a function(site, inputs) that adds its rows to the table.
INTERFACES = {"mount": wide_mount.rows, "command": wide_command.rows, "python": wide_python.volume_rows,
              "fsspec": wide_python.fsspec_rows, "c": wide_client.rows, "s3": wide_endpoints.s3_rows,
              "hub": wide_endpoints.hub_rows}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("interfaces", nargs="*", metavar="INTERFACE", help=f"{', '.join(INTERFACES)} (all)")
    parser.add_argument("--seed", type=int, default=random.randrange(10 ** 6), help="of the inputs (random)")
    parser.add_argument("--scale", type=float, default=1, help="a factor for all sizes and counts (1)")
    parser.add_argument("--runs", type=int, default=1, help="each with new nodes; the table has the medians (1)")
    parser.add_argument("--sort", choices=("time", "cpu"), default="time", help="the ratio that orders the rows (time)")
    parser.add_argument("--directory", default="/var/tmp", help="for the stores, the bucket and local files (/var/tmp)")
    options = parser.parse_args()
    if unknown := [name for name in options.interfaces if name not in INTERFACES]:
        parser.error(f"no such interface: {', '.join(unknown)}")

    tempfile.tempdir = options.directory
    print(f"seed {options.seed}, data in {options.directory}, {CORES} CPUs, load {os.getloadavg()[0]:.1f}", flush=True)

    table = Table()
    began = time.monotonic()
    try:
        for name in options.runs * (options.interfaces or list(INTERFACES)):
            print(f"{time.monotonic() - began:4.0f} s: {name}", file=sys.stderr, flush=True)
            with open_site(table, name) as site:
                INTERFACES[name](site, Inputs(options.seed, options.scale))
    finally:  # A row that fails must not cost the others.
        table.print(by_cpu=options.sort == "cpu")


if __name__ == "__main__":
    main()
