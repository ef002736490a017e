"""What the tests share that let others' programs judge Remora. `sh tests/run.sh gate PART` installs those programs."""
import os
import pathlib
import shutil
import time
import unittest

import namespaces

CACHE = os.environ.get("XDG_CACHE_HOME", os.path.expanduser("~/.cache"))
BUILT = pathlib.Path(os.environ.get("REMORA_JUDGES", f"{CACHE}/remora/judges"), "bin")
SEED = int(os.environ.get("REMORA_SEED", time.time()))
# It multiplies the cuts, the faults and the operations of each case.
EFFORT = float(os.environ.get("REMORA_JUDGE_EFFORT", "1"))


def program(name):
    """Returns the path of a judge, or skips the test."""
    path = shutil.which(name, path=f"{BUILT}:{namespaces.PATH}")
    if path is None:
        raise unittest.SkipTest(f"{name} is not installed")
    return path


def effort(n):
    return max(1, round(n * EFFORT))
