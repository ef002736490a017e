"""The recipes of docs/guides/slurm.md under Debian's Slurm with job_container/tmpfs. Jobs belong to an ordinary user, who has the archive."""
import hashlib
import os
import re
import shutil
import unittest

import roots
from roots import WITH_FILES, guides

RANK = """#!/bin/sh
echo "rank $SLURM_PROCID on $(hostname): $(cat "$MODEL/config.json") $(sha256sum <"$MODEL/weights")"
[ ! -w "$MODEL/weights" ]
"""

# Each rank saves a file. In its first life it then waits to be preempted, and in the second it looks for the files of both machines.
TRAINER = """#!/bin/sh -e
if [ -n "$SLURM_RESTART_COUNT" ]; then exec cat "$1/rank0" "$1/rank1"; fi
echo "checkpoint $SLURM_PROCID" >"$1/rank$SLURM_PROCID"
echo saved
exec sleep 600
"""

# Root's part. The controller is the storage node, and two machines have a cache for all users.
CACHES = f"""PATH=$(echo /home/{roots.USER}/remora-*/bin):$PATH
ln -sf "$(command -v remora)" /sbin/mount.remora
on() {{ machine=$1; shift; nsenter --target "$(cat /disks/$machine/slurmd.pid)" --mount --net --uts env HOME=/local/root "$@"; }}
user() {{ {' '.join(roots.AS_USER)} env -C /home/{roots.USER} PATH="$PATH" "$@"; }}
await() {{ timeout 300 sh -c "until $1; do sleep 0.2; done"; }}
export HOME=/disks/controller
remora up
remora invite --advertise 10.9.0.254 >/disks/token
for machine in gpu1 gpu2; do on $machine remora up --join /disks/token --data /local/data --allow 'all=*' --timeout 300; done
rm -f /home/{roots.USER}/out
"""


@roots.needs_root
class Slurm(unittest.TestCase):
    release = 12

    @classmethod
    def setUpClass(cls):
        cls.root = cls.enterClassContext(roots.fresh(cls.release))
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
        (cls.home / "train.sh").write_text(TRAINER)
        shutil.copy(roots.TOP / "docs/examples/slurm/with_model.sbatch", cls.home)
        shutil.copy(roots.TOP / "tests/systems/slurm_cluster.sh", cls.root.path)
        cls.root.run("tar xf /files/*.tar.gz", WITH_FILES, as_user=True)

    def run_in_cluster(self, command, check=0):
        """Returns what the command has printed, and the job's output."""
        out = self.home / "out"
        try:
            said = self.root.run(f"sh /slurm_cluster.sh timeout 600 {command}", "--private-network", "--capability=CAP_NET_ADMIN", check=check)
        except AssertionError as problem:
            raise AssertionError(out.read_text() if out.exists() else "the job has no output") from problem
        return said, out.read_text()

    def submit(self, script, check=0):
        """Runs the user's script, in which `job` submits the example. Returns the job's output; nothing may stay on the machines."""
        (self.home / "submit.sh").write_text(f"""cd; export PATH=$(echo $PWD/remora-*/bin):$PATH LOCAL_DISK=/local; rm -f out
            job() {{ sbatch --output out --nodes 3 --ntasks-per-node 2 "$@"; }}
            {script}""")
        _, output = self.run_in_cluster(f"{' '.join(roots.AS_USER)} sh -e /home/{roots.USER}/submit.sh", check)
        self.assertEqual(list(self.root.path.glob("disks/*/remora-*")), [])
        return output

    def administer(self, script):
        (self.root.path / "administer.sh").write_text(CACHES + script)
        return self.run_in_cluster("sh -e /administer.sh")

    def test_a_requeued_job_finds_its_checkpoints(self):
        """The guide's script runs without its container."""
        guide = (guides.DOCS / "guides/slurm.md").read_text().split("```sh\n")[1].split("```")[0]
        (self.home / "job.sh").write_text(guides.substitute(guide, {"apptainer exec --nv --bind /runs image.sif python train.py": "sh -e train.sh"}))

        _, output = self.administer(f"""id=$(user sbatch --parsable --output out --nodelist 'gpu[1-2]' job.sh)
            await '[ "$(grep -cs saved /home/{roots.USER}/out)" = 2 ]'
            scontrol requeue $id
            await "scontrol update JobId=$id StartTime=now"
            await '! squeue --noheader | grep -q .'""")
        self.assertEqual(sorted(output.splitlines()), ["checkpoint 0"] * 2 + ["checkpoint 1"] * 2)

    def test_a_job_keeps_its_copy_of_a_line_through_a_new_mount_and_a_restart(self):
        said, output = self.administer("""remora volume create work
            echo 'work /srv/work remora _netdev,shared' >/etc/fstab
            on gpu1 sh -ec 'mount /srv/work; chmod 1777 /srv/work'
            user sbatch --output out --nodelist gpu1 --wrap 'until [ -e /srv/work/go ]; do sleep 0.2; done; echo last >/srv/work/last; echo saved'
            await "[ -e /home/*/out ]"

            on gpu1 remora down || echo "down exits with $?"
            on gpu1 sh -ec 'umount -l /srv/work; mount /srv/work; remora up --restart; touch /srv/work/go'
            await '! squeue --noheader | grep -q .'
            on gpu1 sh -ec 'cat /srv/work/last; remora down'""")
        self.assertRegex(said, r"(?s)which has a private copy of it\n.*down exits with 6\n.*\nlast\n")
        self.assertEqual(output, "saved\n")

    def test_the_steps_of_the_example_take_no_gpus_from_the_ranks(self):
        for request in "--gpus-per-node 2 --cpus-per-gpu 1", "--gpus-per-task 1":
            output = self.submit(f"job --wait {request} with_model.sbatch /shared/models/plain sh -c 'echo gpus $SLURM_STEP_GPUS'")
            self.assertEqual(len(re.findall("^gpus [01]", output, re.M)), 6, output)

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


class CurrentSlurm(Slurm):
    """Slurm 24.11 is stricter about the requests that a step inherits."""
    release = 13


if __name__ == "__main__":
    unittest.main()
