"""from_pretrained and Parquet scans give the same results in place, from a bucket and from the Hub, as from a local copy."""
import importlib
import os
import pathlib
import subprocess
import sys

import nodes
import pytest

HERE = pathlib.Path(__file__).resolve().parent
JOB = [sys.executable, str(HERE / "jobs/in_place.py")]
VARIABLES = {"HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_TELEMETRY": "1", "OMP_NUM_THREADS": "1", "PYTHONPATH": str(HERE / "../../node/python/src")}


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
def test_a_model_and_a_table_on_a_cache_without_credentials(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(os.path.dirname(nodes.__file__))
    monkeypatch.setitem(sys.modules, "remora", nodes)
    for name in [name for name in os.environ if name.startswith("HF_")]:  # Later tests get them back.
        monkeypatch.delenv(name)
    local = tmp_path / "local"
    subprocess.run([*JOB, "make", local], env={**os.environ, **VARIABLES}, check=True)
    files = {str(path.relative_to(local)): path.read_bytes() for path in local.rglob("*") if path.is_file()}
    with importlib.import_module("origins").OriginCluster(1) as cluster:
        cluster.put({f"all/{path}": data for path, data in files.items()})
        cluster.hub.publish("lab/all", files)
        cluster.add_cache("cache").cli("run", "-v", f"s3://bucket/all:{tmp_path}/s3", "-v", f"hf://lab/all:{tmp_path}/hf", "--", *JOB, "compare", str(local),
                                       f"{tmp_path}/s3", "remora://s3://bucket/all", "remora://hf://lab/all", f"{tmp_path}/hf", env=VARIABLES)
