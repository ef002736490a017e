"""Mounts for all users of a machine, containers that bind them, and what commands say of dead and covered mounts.

tests/systems has the same under systemd."""
import os
import shutil
import unittest

import guides
import machines
import remora
from machines import USER

ROOT = 0
OTHER = 2001

# mount(8) looks for helpers only in /sbin, so the machine gets its own, and its own /etc.
INSTALL_HELPER = """
for directory in /etc /sbin; do
    mkdir -p /run/upper$directory /run/work$directory
    mount -t overlay -o lowerdir=$directory,upperdir=/run/upper$directory,workdir=/run/work$directory none $directory
done
cp /mnt/passwd /etc/passwd
ln -sf /mnt/bin/remora /sbin/mount.remora
mkdir -p /var/lib/srv/work
mount --bind /var/lib/srv /srv
mount --make-shared /srv
: >/etc/fstab
"""
LINE = "work /srv/work remora _netdev,x-systemd.mount-timeout=60 0 0"

GUIDE = "guides/teams.md"

# The machine is a container itself, so Podman gets no cgroups or network of its own, and cannot raise limits.
PODMAN = ("podman --log-level error --storage-driver vfs --cgroup-manager cgroupfs --events-backend none "
          "run --cgroups disabled --network none --ulimit nofile=1024 --ulimit nproc=1024")

# It saves a file for each word that it reads, and has none open in between.
JOB = "while read -r name; do echo saved >$0/$name; echo $? >/tmp/$name; done <>/tmp/orders"

needs_fuse = unittest.skipUnless(os.environ.get("REMORA_FUSE", "1") == "1" and os.path.exists("/dev/fuse"), "needs FUSE")
needs_fusermount = unittest.skipUnless(shutil.which("fusermount3"), "needs fusermount3")


def as_user(user, script):
    return f"setpriv --reuid={user} --regid={user} --clear-groups env HOME={machines.HOME} sh -ec '{script}'"


@needs_fuse
class Host(machines.MachineTest):
    user = ROOT

    def setUp(self):
        super().setUp()
        self.sh(INSTALL_HELPER)

    def start_node(self):
        self.sh("remora up --allow 'all=*'; remora volume create work")

    def mount_line(self):
        self.sh(f"echo '{LINE}' >/etc/fstab; mount /srv/work; chmod 1777 /srv/work")

    def check_owners(self, path):
        self.sh(as_user(USER, f"umask 077; mkdir {path}/mine; echo secret >{path}/mine/file; cat {path}/mine/file"))
        self.sh(as_user(OTHER, f"touch {path}/theirs"))

        self.assertEqual(self.sh(f"stat -c %u:%g {path}/mine/file {path}/theirs").split(), [f"{USER}:{USER}", f"{OTHER}:{OTHER}"])
        self.assertIn("Permission denied", self.sh(as_user(OTHER, f"cat {path}/mine/file"), check=1))

    def start_container(self, binding, path):
        """Does what `docker run --user` does with a volume. Returns the id of the process."""
        script = f"{binding}; exec setpriv --reuid={OTHER} --regid={OTHER} --clear-groups sh -c \"$0\" {path}"
        process = self.sh("mkdir -p /tmp/inside; mkfifo -m 666 /tmp/orders\n"
                          f"unshare --mount --propagation unchanged sh -ec '{script}' '{JOB}' >/tmp/log 2>&1 & echo $!")
        self.check_save("first")
        return int(process)

    def check_save(self, name):
        self.sh(f"timeout {remora.READY_S} sh -c 'echo {name} >/tmp/orders' || {{ cat /tmp/log; exit 1; }}")
        self.machine.wait_for(f"[ -s /tmp/{name} ]")
        self.assertEqual(self.sh(f"cat /tmp/log /tmp/{name}; sync /srv/work; remora cat work {name}"), "0\nsaved\n")


class Lines(Host):
    def test_all_users_share_a_mount_that_returns_after_a_reboot(self):
        self.start_node()
        self.mount_line()
        self.check_owners("/srv/work")
        self.sh(as_user(USER, "remora commit /srv/work; remora reload /srv/work"))

        self.sh("mount -a; remora status")
        [options] = self.sh("findmnt -no OPTIONS /srv/work").splitlines()
        self.assertLessEqual({"nosuid", "nodev", "default_permissions"}, set(options.split(",")))

        self.machine.power_off()
        self.machine.boot()
        self.sh(f"{INSTALL_HELPER} echo '{LINE}' >/etc/fstab")

        # The mount comes before the node, and a job before both are ready.
        self.assertIn("calls wait", self.sh("mount -a"))
        self.sh(f"{as_user(USER, 'cat /srv/work/mine/file')} >/tmp/read 2>&1 &")
        self.sh("remora up")
        self.machine.wait_for("[ -s /tmp/read ]")
        self.assertEqual(self.sh("cat /tmp/read; stat -c %a /srv/work"), "secret\n1777\n")

        self.sh("echo last >/srv/work/last; umount /srv/work")
        self.machine.wait_for("remora stat work last")
        self.machine.wait_for("! ps -C mount.remora -o stat= | grep -qv Z")
        self.assertIn("run `mount /srv/work`", self.sh("remora status", check=1))

    def test_calls_wait_for_the_cluster(self):
        cache = ("remora node --key key --listen tcp://127.0.0.1:7410 --join tcp://127.0.0.1:7510 "
                 "--mount work:/srv/all:all-users >/tmp/cache.log 2>&1 &")
        self.sh(f"remora keygen key; {cache}")
        self.machine.wait_for("grep /srv/all /proc/mounts")
        self.assertIn("calls wait", self.sh(f"echo '{LINE}' >/etc/fstab; mount /srv/work"))
        self.sh("(echo early >/srv/work/file; echo $? >/tmp/saved) >/dev/null 2>&1 &")

        # The line's calls outlast a stop, whereas the node removes its own mount.
        self.sh(f"remora down --force; [ $(grep -c /srv/all /proc/mounts) = 0 ]; {cache}")
        self.machine.wait_for("grep /srv/all /proc/mounts")
        self.sh("(echo early >/srv/all/other; echo $? >/tmp/other) >/dev/null 2>&1 &")
        self.assertIn("calls in /srv/work wait", self.sh("remora status", check=1))

        self.sh("export REMORA_SOCKET=/run/first.sock\n"
                "remora node --key key --listen tcp://127.0.0.1:7510 --data first --name storage >/tmp/first.log 2>&1 &\n"
                "remora cluster init; remora wait; remora volume create work")
        self.machine.wait_for("[ -s /tmp/saved ] && [ -s /tmp/other ]")
        self.assertEqual(self.sh("sync /srv/work /srv/all; remora cat work file; remora cat work other"), "early\nearly\n")

    def test_a_restart_keeps_the_mount_and_a_start_replaces_a_dead_one(self):
        self.start_node()
        self.mount_line()
        self.sh("exec 3>/srv/work/log; remora up --restart 3>&-; echo kept >&3")

        self.assertIn("/srv/work is disconnected until `remora up`", self.sh("remora down"))
        self.assertIn("not connected", self.sh("touch /srv/work/lost", check=1))

        self.assertEqual(self.sh("remora up -q; cat /srv/work/log; grep -c /srv/work /proc/mounts"), "kept\n1\n")
        self.sh("remora umount /srv/work; ! mountpoint -q /srv/work")

    def test_only_a_sync_of_the_root_commits(self):
        self.sh("remora up --background-commit 3600; remora volume create work")
        self.mount_line()

        self.sh("mkdir /srv/work/db; touch /srv/work/db/file; sync /srv/work/db; ! remora stat work db")
        self.sh("sync /srv/work; remora stat work db/file")

    def test_sources_and_options(self):
        self.start_node()
        self.sh("echo text | remora put work - sub/file; remora tag work v1")

        # In /srv, mount(8) takes the source for the directory of that name.
        for source, options, file in (("work", "ro,follow,uid=7,noexec", "sub/file"), ("work:sub", "read-only,uid=7", "file"),
                                      ("remora://work@v1/sub", "defaults,uid=7", "file")):
            self.sh(f"cd /srv; mount -t remora -o {options} {source} work")
            self.assertEqual(self.sh(f"stat -c %u /srv/work/{file}"), "7\n")
            self.assertIn("Read-only", self.sh("touch /srv/work/new", check=1))
            self.assertIn("mounted there already", self.sh("mount -t remora work /srv/work", check=32))
            self.sh("umount /srv/work")

        # mount(8) keeps this option to itself.
        for command in "mount -t remora -o noatime,shared work /srv/work", "echo work /srv/work remora shared >/etc/fstab; mount -a":
            self.sh(command)
            self.assertTrue(self.json("remora mounts")["mounts"][0]["shared"])
            self.sh("umount /srv/work; : >/etc/fstab")

        self.assertIn("nosuid", self.sh("mount.remora work /srv/work -o suid,dev; findmnt -no OPTIONS /srv/work | grep nosuid,nodev"))
        self.sh("umount /srv/work")

        for words, code, text in (("wrok", 32, 'did you mean "work"'), ("work -o folow", 1, "is none of"), ("work -o create", 1, "only"),
                                  ("work -o shared,follow", 1, "omit follow"), ("/dev/null", 1, "not a volume")):
            self.assertIn(text, self.sh(f"mount -t remora {words} /srv/work", check=code))
            self.sh("! grep /srv/work /proc/mounts")
        self.assertIn("only root", self.sh(as_user(USER, "mount.remora work /srv/work"), check=1))

    def test_the_helper_gets_what_mount_was_told(self):
        self.start_node()
        self.sh("remora volume create cur; cd /srv; mkdir other tables; ln -s other cur\n"
                "echo 'work /srv/work remora _netdev,shared' | tee tables/a.fstab >table; echo 'work /work remora shared' >short")

        # In /srv, mount(8) takes each source for the file of that name.
        for command, volume, is_shared in (("mount -T table -a", "work", True),
                                           ("mount -aT tables", "work", True),
                                           ("mount -T /etc/fstab --fstab=table /srv/work", "work", True),
                                           ("LIBMOUNT_FSTAB=table mount /srv/work", "work", True),
                                           ("mount -T short --target-prefix /srv -a", "work", True),
                                           ("mount -T table -t remora work work", "work", False),
                                           ("mount -t remora cur work", "cur", False),
                                           ("mount -vt remora --target work --source cur --options ro,shared", "cur", True)):
            self.sh(f"cd /srv; {command}")
            [mount] = self.json("remora mounts")["mounts"]
            self.assertEqual((mount["volume"], mount["shared"]), (volume, is_shared), command)
            self.sh("remora umount /srv/work")

        self.assertEqual(self.sh("cd /srv; mount -aT table; mount -aT table; grep -c /srv/work /proc/mounts"), "1\n")

    def test_the_options_of_all_file_systems(self):
        self.start_node()
        self.sh("mount -ft remora -o user,users,owner,group,strictatime,nolazytime,iversion,mand,silent work /srv/work")

        for words, flags in (("-o sync,dirsync,user", {"sync", "dirsync", "noexec"}), ("-o user,exec", set()),
                             ("-s -o intr,ro,nosymfollow", {"ro", "nosymfollow"})):
            shown = self.sh(f"mount -t remora {words} work /srv/work; findmnt -no OPTIONS /srv/work; umount /srv/work")
            self.assertEqual(set(shown.strip().split(",")) & {"ro", "sync", "dirsync", "noexec", "nosymfollow"}, flags)

        # A label has commas, and -s excuses no wrong value.
        self.sh("""mount.remora -f work /srv/work -o 'context="u:r:t:s0:c1,c2",ro'""")
        self.assertIn("uid must be", self.sh("mount -st remora -o uid=me work /srv/work", check=1))

        self.assertIn("wrok", self.sh("mount -t remora -o nofail wrok /srv/work; ! grep /srv/work /proc/mounts"))
        self.sh("mount -t remora -o nofail,folow work /srv/work", check=1)
        self.sh("touch /srv/file; mount.remora work /srv/file", check=32)

    def test_a_node_without_privileges_serves_all_users(self):
        self.sh(f"install -d -o {USER} /run/node /srv/all /srv/own; chown {USER} .\n"
                f"remora-mountd --user {USER} --socket /run/mountd.sock >/dev/null 2>&1 &")
        self.machine.wait_for("[ -S /run/mountd.sock ]")
        node = "export REMORA_SOCKET=/run/node/socket; "
        self.sh(as_user(USER, node + "remora up --mountd /run/mountd.sock; remora volume create work; remora volume create other\n"
                                     "remora up --mount other:/srv/all:all-users,other:/srv/own"))

        self.sh("mount -t remora -o socket=/run/node/socket work /srv/work; chmod 1777 /srv/work /srv/all")
        self.check_owners("/srv/work")
        self.check_owners("/srv/all")

        for command in "remora up --restart", "remora down; remora up":
            self.sh(as_user(USER, node + command))
            self.machine.wait_for(f'[ "$(stat -c %u /srv/work/theirs /srv/all/theirs /srv/own | xargs)" = "{OTHER} {OTHER} {USER}" ]')

    def test_the_generator_orders_the_lines_that_may_be_late(self):
        lines = [LINE, r"work /srv/my\040data-1/ remora nofail", "work /srv/early remora defaults", "none /srv/tmp tmpfs _netdev"]
        (self.directory / "fstab").write_text("\n".join(lines) + "\n")
        self.sh("cp /mnt/fstab /etc; mkdir /run/units; ln -s /mnt/bin/remora /run/remora-generator; /run/remora-generator /run/units")

        self.assertEqual(self.sh("cd /run/units; grep -lx After=remora.service */*").splitlines(),
                         [r"srv-my\x20data\x2d1.mount.d/remora.conf", "srv-work.mount.d/remora.conf"])


class Containers(Host):
    def test_a_bind_mount_survives_a_restart_and_is_in_use_even_while_idle(self):
        self.start_node()
        self.mount_line()
        job = self.start_container("mount --make-rprivate /; mount --bind /srv/work /tmp/inside", "/tmp/inside")

        self.sh("remora up --restart")
        self.check_save("second")

        for command in "remora down", "remora umount /srv/work":
            self.assertIn(f"(process {job}) in a container", self.sh(command, check=6))

        # The kernel lets the host unmount, and the container keeps the volume.
        self.sh("umount /srv/work; remora down", check=6)
        self.sh(f"kill {job}")
        self.machine.wait_for("remora down")

    @unittest.skipUnless(shutil.which("podman") and shutil.which("crun"), "needs Podman")
    def test_the_guide_with_podman(self):
        self.sh("remora up")
        for command in guides.commands(GUIDE, "A mount from /etc/fstab")[:6]:
            if not command.startswith("systemctl"):
                self.sh(command)

        # The image borrows this machine's programs, and the job keeps its log open.
        [docker] = guides.commands(GUIDE, "Docker or Podman on a host")
        image = "-v /usr:/usr:ro -v /tmp:/tmp --rootfs /var/lib/image"
        job = "exec 3>/work/log; " + JOB.replace("echo saved", "echo >&3 && echo saved")
        podman = docker.replace("docker run", PODMAN).split("IMAGE")[0] + f"{image} sh -c '{job}' /work"

        self.sh("mount -t tmpfs none /dev/shm; mount -t cgroup2 -o ro none /sys/fs/cgroup")  # crun refuses the hybrid layout.
        self.sh("mkdir -p /var/lib/image/usr; cp -P /bin /lib* /var/lib/image; mkfifo -m 666 /tmp/orders")
        self.sh(f"{podman} >/tmp/log 2>&1 &")
        self.check_save("first")

        self.sh("remora up --restart")
        self.check_save("second")
        self.assertEqual(self.sh("stat -c %u /srv/work/second"), f"{OTHER}\n")
        self.assertIn("in a container", self.sh("remora down", check=6))

    def test_a_parent_that_is_bound_as_a_slave_gets_the_mount_back(self):
        self.start_node()
        self.mount_line()
        self.start_container("mount --make-rslave /; mount --rbind /srv /tmp/inside", "/tmp/inside/work")

        self.sh("remora down; remora up")
        self.check_save("second")

    def test_a_job_with_a_private_copy_keeps_the_node_running(self):
        """Slurm's job_container/tmpfs makes such a copy of all mounts."""
        self.start_node()
        self.mount_line()
        job = self.start_container("mount --make-rprivate /", "/srv/work")

        for command in "remora down", "remora umount /srv/work":
            self.assertIn(f"(process {job}), which has a private copy", self.sh(command, check=6))

        self.assertIn(f"(process {job}) has a disconnected copy of /srv/work", self.sh("remora down --force; remora up; remora status", check=1))
        self.sh(f"kill {job}")
        self.machine.wait_for("remora status")

        # A command within a job does not take the host for another job.
        self.machine.wait_for("unshare --mount remora down")

    def test_a_line_is_mounted_again_while_a_job_keeps_its_previous_mount(self):
        self.sh("remora up --background-commit 3600; remora volume create work")
        self.mount_line()
        job = self.start_container("mount --make-rprivate /", "/srv/work")

        status = self.sh("echo kept >/srv/work/file; umount /srv/work; remora status", check=1)
        self.assertIn("run `mount /srv/work`", status)
        self.assertIn("only in another mount namespace", status)

        self.assertEqual(self.sh("mount /srv/work; cat /srv/work/file; remora status >/dev/null"), "kept\n")
        in_job = f"nsenter --target {job} --mount"
        for name in "before", "after":
            self.sh(f"{in_job} sh -ec 'echo job >/srv/work/{name}; sync /srv/work'; echo host >/srv/work/{name}2; sync /srv/work")
            self.assertEqual(self.sh(f"remora cat work {name}; remora cat work {name}2; remora up -q --restart"), "job\nhost\n")

        # Each command means the mount that its caller sees.
        self.sh(f"remora umount /srv/work; ! grep /srv/work /proc/mounts; {in_job} cat /srv/work/file")
        self.assertIn(f"(process {job})", self.sh("remora down", check=6))

    def test_a_mount_in_another_namespace_leaves_the_hosts_alone(self):
        self.start_node()
        job = int(self.sh("unshare --mount sleep 600 >/dev/null 2>&1 & echo $!"))
        self.machine.wait_for(f"grep -qx sleep /proc/{job}/comm")

        self.sh(f"mount -t remora -N {job} work /srv/work; grep /srv/work /proc/{job}/mounts; ! grep /srv/work /proc/mounts")
        self.mount_line()
        self.sh(f"remora umount /srv/work; nsenter --target {job} --mount touch /srv/work/file")

    def test_open_files_and_mappings_count_under_any_path(self):
        self.start_node()
        self.sh("remora mount work /srv/work; cp /bin/sleep /srv/work; mkdir /tmp/inside")

        for use in "cd /tmp/inside/work; exec sleep 600", "exec sleep 600 </tmp/inside/work/sleep", "exec /tmp/inside/work/sleep 600":
            job = int(self.sh(f"unshare --mount sh -ec 'mount --rbind /srv /tmp/inside; {use}' >/dev/null 2>&1 & echo $!"))
            self.machine.wait_for(f"grep -qx sleep /proc/{job}/comm")
            self.assertIn(f"sleep (process {job})", self.sh("remora down", check=6))
            self.sh(f"kill {job}")

        # Another directory of the same name is not the mount.
        self.sh("unshare --mount sh -ec 'mount -t tmpfs none /srv/work; cd /srv/work; touch /tmp/ready; exec sleep 600' >/dev/null 2>&1 &")
        self.machine.wait_for("[ -e /tmp/ready ]")
        self.sh("remora down")


class Beneath(Host):
    def check_status_follows(self, prefix):
        """A shell whose working directory is older than the mount writes beneath it."""
        run = lambda script, check=0: self.sh(prefix(f"cd; mkdir -p place; cd place; {script}"), check)

        said = run("remora mount work ~/place; remora status; remora up --restart; echo lost >last.pt; remora status", check=1)
        self.assertEqual(said.count("1 file is beneath the mount point /mnt/home/place, and not in the volume: last.pt"), 1, said)

        self.assertIn("last.pt", run("cd; remora umount place; cd place; remora mount work ~/place; rm last.pt; echo last.pt"))
        self.assertNotIn("beneath", run("remora status"))

    def test_root_sees_beneath_a_mount_at_each_call(self):
        self.start_node()
        self.check_status_follows(lambda script: script)

        self.sh(f"cd /srv/work; echo '{LINE}' >/etc/fstab; mount /srv/work; remora status; touch lost")
        self.assertIn("beneath the mount point /srv/work", self.sh("remora status", check=1))

    @needs_fusermount
    def test_a_user_sees_beneath_a_mount_at_each_call(self):
        self.sh(f"chown {USER} .; " + as_user(USER, "remora up; remora volume create work"))
        self.check_status_follows(lambda script: as_user(USER, script))

    def test_a_run_reports_what_was_written_outside_of_it(self):
        self.start_node()
        self.sh("mkdir runs; touch runs/old; mkfifo /tmp/begun /tmp/saved")
        self.assertNotIn("beneath", self.sh("remora run -v work:runs -- touch runs/inside"))

        # File times come from the kernel's coarse clock, so a file from the mount's first tick (at most 10 ms) looks older than the mount.
        self.sh("(cat /tmp/begun; sleep 0.05; mkdir runs/exp; touch -d 2001-01-01 runs/exp/last.pt;"
                " remora status >/tmp/status || true; : >/tmp/saved) >/dev/null 2>&1 &")
        said = self.sh("remora run -q -v work:runs -- sh -c ': >/tmp/begun; cat /tmp/saved'")

        finding = "1 file is beneath the mount point /mnt/home/runs, and not in the volume: exp/last.pt"
        self.assertIn(finding, said)
        self.assertRegex(self.sh("cat /tmp/status"), f"problems +{finding}")

    def test_empty_directories_hide_nothing(self):
        self.start_node()
        self.assertEqual(self.sh("mkdir -p place/a/b; remora mount -q work place"), "")
        self.assertIn("hides", self.sh("remora umount place; touch place/a/b/file; remora mount -q work place"))


class Dead(Host):
    @needs_fusermount
    def test_down_names_the_mounts_that_the_node_cannot_remove(self):
        self.start_node()
        self.sh(f"chown {USER} .; remora mount work /srv/work; " + as_user(USER, "remora mount work mine"))

        said = self.sh("remora down")
        self.assertIn("`remora umount /mnt/home/mine`", said)
        self.assertNotIn("/srv/work", said)
        self.sh("remora umount /mnt/home/mine; " + as_user(USER, "touch mine/plain"))

    def test_down_names_the_mounts_of_a_node_that_it_has_killed(self):
        self.start_node()
        self.sh(f"remora mount work /srv/work; kill -STOP {self.json('remora status')['pid']}")

        self.assertIn("`remora umount /srv/work`", self.sh("remora down --force --timeout 1"))


if __name__ == "__main__":
    unittest.main()
