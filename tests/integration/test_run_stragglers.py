"""remora run: processes that outlive the program, or `remora run` itself, keep their mounts."""
import contextlib
import os
import shutil
import signal
import subprocess
import unittest

from mountd import OPEN_FUSE
from mounting import FUSE
from remora import REMORA, SLOW, Alone, Node, free_ports, scratch, wait_for

USER = 1000  # an ordinary user; there need be no name for the number

# It saves by path, as frameworks do, which would also succeed beneath a mount. $1 is the place, and $2 a plain directory.
JOB = """echo $$ >$2/pid
until [ -e $2/go ]; do [ -d $2 ] || exit; sleep 0.05; done
until mkdir -p $1/exp && echo weights >$1/exp/last.pt; do [ -d $2 ] || exit; sleep 0.05; done
touch $2/saved
until [ -e $2/end ]; do [ -d $2 ] || exit; sleep 0.05; done
"""
LAUNCHERS = {
    "nohup": "nohup {job} &",
    "setsid": "setsid -f {job}",
    "double fork": "( ( {job} & ) & )",
    "own namespace": "unshare -m {job} &",
    "other user": f"chmod 777 {{place}}; setpriv --reuid={USER} --regid={USER} --clear-groups {{job}} &",
}


class Job:
    """A process that saves a file when it is told to. It ends at the latest when its directory is removed."""

    def __init__(self, directory, name):
        self.place, self.signs = f"{directory}/{name}-place", f"{directory}/{name}-signs"
        os.mkdir(self.signs)
        os.chmod(self.signs, 0o777)
        with open(f"{self.signs}/job", "w") as file:
            file.write(JOB)
        self.words = f"sh {self.signs}/job {self.place} {self.signs} >/dev/null 2>&1 </dev/null"

    def script(self, launcher="nohup", then=""):
        launch = LAUNCHERS[launcher].format(job=self.words, place=self.place)
        return f"{launch}\nuntil [ -s {self.signs}/pid ]; do sleep 0.02; done\n{then}"

    def save(self):
        os.mkdir(f"{self.signs}/go")
        wait_for("the job cannot save", lambda: os.path.exists(f"{self.signs}/saved"))

    def end(self):
        """The mount point goes last."""
        os.mkdir(f"{self.signs}/end")
        wait_for("the mount point stays", lambda: not os.path.exists(self.place))


def read(node, volume, path):
    return node.cli("cat", volume, path, check=None).stdout


def labels(node):
    with node.api() as api:
        return [view["label"] for view in api.call("view.list")["views"] if view["label"]]


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Stragglers(unittest.TestCase):
    def test_the_files_of_every_kind_of_daemon_are_published(self):
        """`cli` reads the pipes of `run` to their end, so its return shows that nobody holds them."""
        with Alone() as node:
            os.chmod(node.directory, 0o755)
            for i, launcher in enumerate(LAUNCHERS):
                with self.subTest(launcher):
                    job, mode = Job(node.directory, i), ("", ":shared")[i % 2]
                    script = job.script(launcher, f"echo early >{job.place}/early")
                    said = node.cli("run", "-v", f"v{i}:{job.place}:create{mode}", "--", "sh", "-c", script).stderr
                    self.assertRegex(said, rb"\(process \d+\).* still running")
                    self.assertEqual(read(node, f"v{i}", "/early"), b"early\n")

                    job.save()
                    self.assertEqual(os.listdir(job.place), [])
                    job.end()
                    self.assertEqual((read(node, f"v{i}", "/exp/last.pt"), labels(node)), (b"weights\n", []))

    def test_without_automatic_commits_their_files_are_kept_and_listed(self):
        with Alone() as node:
            for code, early in (0, b"early\n"), (7, b""):
                job, volume = Job(node.directory, code), f"v{code}"
                run = ("run", "--label", "job", "-v", f"{volume}:{job.place}:create:commit=success", "--")
                said = node.cli(*run, "sh", "-c", job.script(then=f"echo early >{job.place}/early; exit {code}"), check=code).stderr
                self.assertIn(f"remora commit {volume} --label job".encode(), said)
                self.assertEqual(read(node, volume, "/early"), early)

                refusal = node.cli(*run, "true", check=2).stderr
                self.assertIn(b"processes that such a run has left", refusal)

                job.save()
                job.end()
                self.assertRegex(node.cli("status").stdout.decode(), f"uncommitted changes to {volume}")
                self.assertEqual(read(node, volume, "/exp/last.pt"), b"")
                node.cli("commit", volume, "--label", "job")
                self.assertEqual(read(node, volume, "/exp/last.pt"), b"weights\n")

    def test_the_end_of_the_program_does_not_publish_half_of_their_save(self):
        with Alone() as node:
            for mode in "auto", "success":
                job = Job(node.directory, mode)
                node.cli("volume", "create", mode)
                node.cli("put", mode, "-", "/model", input=b"old")
                saver = f"""exec 3>{job.place}/model; printf '\\0half' >&3; touch {job.signs}/begun
                            until [ -e {job.signs}/end ] || [ ! -d {job.signs} ]; do sleep 0.05; done; printf ' whole' >&3"""
                recorder = f"exec >{job.place}/recording; printf '\\0so far'; kill $$"
                script = f'sh -c "$1"; sh -c "$0" >/dev/null 2>&1 & until [ -e {job.signs}/begun ]; do sleep 0.02; done'

                node.cli("run", "--label", "job", "-v", f"{mode}:{job.place}:commit={mode}", "--", "sh", "-c", script, saver, recorder)
                self.assertEqual((read(node, mode, "/model"), read(node, mode, "/recording")), (b"old", b"\0so far"))
                job.end()
                if mode == "success":
                    node.cli("commit", mode, "--label", "job")
                self.assertEqual(read(node, mode, "/model"), b"\0half whole")

    def test_a_program_that_survives_the_kill_of_run_keeps_its_mounts(self):
        """Another run at the same place would remove the mount point, and the mount with it, if nobody held that."""
        with Alone() as node:
            job = Job(node.directory, "job")
            script = f"trap '' TERM; kill -9 $PPID; exec {job.words}"
            node.cli("run", "-v", f"v:{job.place}:create", "--", "sh", "-c", script, check=-signal.SIGKILL)
            node.cli("run", "-v", f"v:{job.place}", "--", "true")

            job.save()
            job.end()
            self.assertEqual((read(node, "v", "/exp/last.pt"), labels(node)), (b"weights\n", []))

    def test_an_ordinary_user_s_daemon_has_its_mounts_again_after_a_crash_of_the_node(self):
        with scratch() as directory, contextlib.ExitStack() as stack:
            for name in ("remora-node", "remora"):  # where this user can read them, whoever built them
                program = shutil.copy(os.path.join(os.path.dirname(shutil.which(REMORA)), name), directory)
            os.chown(directory, USER, USER)
            user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--inh-caps=-all"]
            node = Node(directory, "n1", free_ports(1)[0], ["--mount-timeout", "0"])  # No mount is resumed.
            node.program = program
            node.start(prefix=user)
            stack.callback(node.kill)
            node.wait_cluster()

            job = Job(directory, "job")
            run = [program, "run", "-v", f"v:{job.place}:create", "--", "sh", "-c", job.script("setsid")]
            result = subprocess.run(["unshare", "-m", "sh", "-c", OPEN_FUSE, directory, *user, *run], cwd=directory,
                                    env={**os.environ, "REMORA_SOCKET": node.socket}, capture_output=True, timeout=60 * SLOW)
            self.assertEqual((result.returncode, b"still running" in result.stderr), (0, True), result.stderr)

            node.kill()
            node.start(prefix=user)
            job.save()
            job.end()
            self.assertEqual(read(node, "v", "/exp/last.pt"), b"weights\n")


if __name__ == "__main__":
    unittest.main()
