"""docs/examples/slurm under Debian's Slurm, as an ordinary user who has only the archive."""
import hashlib
import os
import shutil
import unittest

import roots
from roots import WITH_FILES

RANK = """#!/bin/sh
echo "rank $SLURM_PROCID on $(hostname): $(cat "$MODEL/config.json") $(sha256sum <"$MODEL/weights")"
[ ! -w "$MODEL/weights" ]
"""


@roots.needs_root
class Slurm(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.root = cls.enterClassContext(roots.fresh(12))
        cls.root.install("slurmctld", "slurmd", "slurm-client", "munge", "iproute2")
        cls.weights = os.urandom(64 << 20)
        model = cls.root.path / "shared/models/llama"
        model.mkdir(parents=True)
        (model / "weights").write_bytes(cls.weights)
        (model.parent / "blob").write_text("{}")
        (model / "config.json").symlink_to("../blob")  # It leaves the directory, so the script copies this model.
        shutil.copytree(model, model.with_name("plain"))
        cls.home = cls.root.path / "home" / roots.USER
        (cls.home / "rank.sh").write_text(RANK)
        shutil.copy(roots.TOP / "docs/examples/slurm/with_model.sbatch", cls.home)
        shutil.copy(roots.TOP / "tests/systems/slurm_cluster.sh", cls.root.path)
        cls.root.run("tar xf /files/*.tar.gz", WITH_FILES, as_user=True)

    def submit(self, script, check=0):
        """Runs the user's script, in which `job` submits the example. Returns the job's output; nothing may stay on the machines."""
        (self.home / "submit.sh").write_text(f"""cd; export PATH=$(echo $PWD/remora-*/bin):$PATH LOCAL_DISK=/local; rm -f out
            job() {{ sbatch --output out --nodes 3 --ntasks-per-node 2 "$@"; }}
            {script}""")
        try:
            self.root.run(f"sh /slurm_cluster.sh timeout 600 setpriv --reuid={roots.USER} --regid={roots.USER} --clear-groups --reset-env "
                          f"sh -e /home/{roots.USER}/submit.sh", "--private-network", "--capability=CAP_NET_ADMIN", check=check)
        except AssertionError as problem:
            raise AssertionError((self.home / "out").read_text() if (self.home / "out").exists() else "the job has no output") from problem
        self.assertEqual(list(self.root.path.glob("disks/*/remora-*")), [])
        return (self.home / "out").read_text()

    def test_all_ranks_get_the_model_that_one_machine_has_read(self):
        digest = hashlib.sha256(self.weights).hexdigest()
        for model in "plain", "llama":
            output = self.submit(f"job --wait --export=PATH,LOCAL_DISK with_model.sbatch /shared/models/{model} sh rank.sh")
            self.assertEqual(sorted(line for line in output.splitlines() if line.startswith("rank ")),
                             [f"rank {rank} on gpu{rank // 2 + 1}.test: {{}} {digest}  -" for rank in range(6)], output)
            self.assertNotIn("error", output)

    def test_the_job_has_the_exit_code_of_its_ranks(self):
        self.submit("job --wait with_model.sbatch /shared/models/llama sh -c 'exit 3'", check=3)

    def test_a_cancelled_job_leaves_nothing_behind(self):
        self.submit("""id=$(job --parsable with_model.sbatch /shared/models/llama sh -c 'echo started; exec sleep 600')
                       until grep -qs started out; do sleep 0.2; done
                       scancel $id
                       while squeue --noheader | grep -q . || ls /disks/* | grep -q remora; do sleep 0.2; done""")


if __name__ == "__main__":
    unittest.main()
