"""A program under the `remora run` of an ordinary user, and so in a user namespace, works as it does outside."""
import os
import shutil
import unittest

import machines
from machines import USER
from mounting import mounts

ROOT = 0
AS_USER = f"setpriv --reuid={USER} --regid={USER} --clear-groups"

# Each rank leaves its process id and the address of its data, and reads the data of all ranks as MPI does.
RANK = """
import ctypes, os, pathlib, sys, time

def wait_for(pattern):
    while len(found := sorted(pathlib.Path().glob(pattern))) < 4:
        time.sleep(0.02)
    return found

data = ctypes.create_string_buffer(pathlib.Path("/runs/name").read_bytes())
pathlib.Path(f"rank.{sys.argv[1]}.{os.getpid()}.{ctypes.addressof(data)}").touch()

seen = b""
for rank in wait_for("rank.*"):
    pid, address = map(int, rank.name.split(".")[2:])
    byte = ctypes.create_string_buffer(1)
    local, remote = ((ctypes.c_size_t * 2)(start, 1) for start in (ctypes.addressof(byte), address))
    one = ctypes.c_ulong(1)
    ctypes.CDLL(None).process_vm_readv(pid, local, one, remote, one, ctypes.c_ulong(0))
    seen += byte.value

pathlib.Path(f"seen.{sys.argv[1]}").write_bytes(seen + b"\\n")
wait_for("seen.*")
"""
ALLOW_TRACING = "import ctypes; ctypes.CDLL(None).prctl(0x59616D61, ctypes.c_long(-1))"  # PR_SET_PTRACER_ANY, for Yama


@mounts
class User(machines.MachineTest):
    user = ROOT

    def setUp(self) -> None:
        super().setUp()
        self.sh(f"mount -t tmpfs none /dev/shm; chown {USER} .; {AS_USER} sh -ec 'remora up; remora volume create runs'")

    def run_program(self, words: str, check: int = 0) -> str:
        return self.sh(f"{AS_USER} remora run -q -v runs:/runs -- {words}", check)

    def test_a_silent_or_dead_mount_beside_a_new_mount_point_is_left_alone(self) -> None:
        mount = "exec 8<>/dev/fuse; mount -it fuse -o fd=8,rootmode=40000,user_id=0,group_id=0,allow_other other /srv"

        self.sh(f"{mount}; {AS_USER} remora run -v runs:/runs -- grep -q '/srv .* fuse other' /proc/self/mountinfo 8<&-")
        self.assertIn("not connected", self.run_program("ls /runs /srv", check=2))

    @unittest.skipUnless(shutil.which("ssh") and os.path.isdir("/etc/ssh"), "needs ssh")
    def test_ssh_trusts_the_same_files_as_outside(self) -> None:
        self.sh("""mount -t tmpfs -o mode=755 none /etc/ssh; cd /etc/ssh; umask 022; mkdir ssh_config.d '/run/crypto policies'
                   echo 'Include ssh_config.d/*.conf # of the site' >ssh_config
                   echo '  include = /missing "/run/crypto policies/link"' >ssh_config.d/site.conf
                   echo 'Port 2222' >/run/policy; ln -s ../policy '/run/crypto policies/link'""")
        self.assertIn("port 2222\n", self.run_program("ssh -TG worker"))

        for change in "chmod 666", "chmod 644 /run/policy; chown 7":
            self.sh(f"{change} /run/policy")
            self.assertIn("Bad owner or permissions", self.run_program("ssh -TG worker", check=255))

    def test_ranks_that_start_together_read_each_others_memory_and_keep_their_own_mounts(self) -> None:
        (self.directory / "rank.py").write_text(ALLOW_TRACING + RANK)

        seen = self.sh(f"""for name in a b c d; do printf $name | {AS_USER} remora put -q runs - $name/name; done
                           for name in a b c d; do
                               {AS_USER} remora run -q -v runs:/runs:sub=$name -- /usr/bin/python3 /mnt/rank.py $name &
                           done
                           wait; cat seen.*""")
        self.assertEqual(seen, "abcd\n" * 4)

    def test_a_run_starts_if_another_user_has_the_name_at_which_runs_meet(self) -> None:
        self.sh(f"install -m 666 /dev/null /dev/shm/remora-run.{USER}.{USER}")
        self.run_program("remora run -q -v runs:/inner -- touch /inner/file")

    def test_the_device_of_cuda_is_created_outside_of_the_namespace(self) -> None:
        """The stand-in for the setuid program records whether it can see root."""
        self.sh("""mkdir /run/bin /run/dev /run/dev/shm
                   printf '#!/bin/sh\\necho $* $(/usr/bin/stat -c %%u /usr) >>/dev/nvidia-uvm' >/run/bin/nvidia-modprobe
                   chmod 755 /run/bin/*; mount -t overlay -o lowerdir=/run/bin:/usr/bin none /usr/bin
                   cp -a /dev/null /dev/fuse /dev/urandom /run/dev; chmod 777 /run/dev; mount --bind /run/dev /dev""")
        self.run_program("test ! -e /dev/nvidia-uvm")

        self.sh("touch /dev/nvidiactl")
        for _ in range(2):
            self.assertEqual(self.run_program("cat /dev/nvidia-uvm"), "-u -c=0 0\n")


if __name__ == "__main__":
    unittest.main()
