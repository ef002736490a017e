"""docs/examples/slurm on one machine, with stand-ins for Slurm's commands.
tests/systems/test_slurm.py has the real ones."""

# Labels: gate
import os
import pathlib
import subprocess
import unittest

import guides
import remora
from mounting import mounts
from origin_types import Directory

STAND_INS = {"srun": 'while [ "${1#--}" != "$1" ]; do shift; done; exec "$@"', "sbcast": 'exec cp "$@"',
             "hostname": "echo 127.0.0.1", "scancel": "true"}
RANK = """cat "$MODEL/config.json" "$MODEL/d/weights"
if mountpoint -q "$MODEL"; then echo " mounted"; else echo " copied"; fi"""
WITHOUT_FUSE = "unshare", "--mount", "sh", "-c", 'mount --bind /dev/null /dev/fuse && exec "$@"', "sh"


@mounts
class Example(unittest.TestCase):
    def setUp(self) -> None:
        self.origin = self.enterContext(Directory())
        self.origin.put({"model/config.json": b"{}", "model/d/weights": b"123", "blob": b"[]"})
        (self.origin.root / "model/d/weights").chmod(0o600)
        self.disk = pathlib.Path(self.enterContext(remora.scratch()))

        self.programs = self.origin.home / "bin"
        self.programs.mkdir()
        for name, script in STAND_INS.items():
            (self.programs / name).write_text(f"#!/bin/bash\n{script}\n")
            (self.programs / name).chmod(0o755)

    def run_job(self, *prefix: str) -> str:
        script = self.origin.home / "job"  # Its node must listen only on loopback.
        script.write_text(
            guides.substitute(
                (guides.DOCS / "examples/slurm/with_model.sbatch").read_text(), {"0.0.0.0": "127.0.0.1"}
            )
        )
        variables = {
            **guides.environment(None),
            "LOCAL_DISK": str(self.disk),
            "FIRST_PORT": str(remora.free_ports(2)[0]),
            "SLURM_JOB_ID": "1",
            "SLURM_JOB_NUM_NODES": "1",
            "REMORA_FREE_SPACE": "0",
        }
        variables["PATH"] = f"{self.programs}:{variables['PATH']}"

        result = subprocess.run(
            [*prefix, "bash", script, "model", "sh", "-c", RANK],
            cwd=self.origin.root,
            env=variables,
            capture_output=True,
            text=True,
            timeout=5 * remora.READY_S,
            check=False,
        )
        self.assertEqual((result.returncode, os.listdir(self.disk)), (0, []), result.stderr)
        return result.stdout.splitlines()[-1]

    def test_the_ranks_read_in_place(self) -> None:
        self.assertEqual(self.run_job(), "{}123 mounted")

    def test_they_get_a_copy_where_mounts_are_not_allowed(self) -> None:
        self.assertEqual(self.run_job(*WITHOUT_FUSE), "{}123 copied")

    def test_a_link_to_another_directory_is_not_lost(self) -> None:
        link = self.origin.root / "model/config.json"
        link.unlink()
        link.symlink_to("../blob")
        self.assertEqual(self.run_job(), "[]123 mounted")


if __name__ == "__main__":
    unittest.main()
