"""remora run: a program with volumes at the paths that it expects."""
import itertools
import os
import re
import shlex
import shutil
import signal
import subprocess
import unittest

from mountd import OPEN_FUSE
from mounting import FUSE
from releases import PREVIOUS, needs_previous
from remora import REMORA, SLOW, Alone, free_ports, Node, scratch, wait_for

USER = 1000  # an ordinary user; there need be no name for the number


def read(node, path, volume="v"):
    return node.cli("cat", volume, path).stdout


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Running(unittest.TestCase):
    def test_what_a_program_writes_is_published_when_it_succeeds(self):
        with Alone() as node:
            place = os.path.join(node.directory, "not/there/yet")
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/old", input=b"old")
            script = f"cat {place}/old; mkdir {place}/d; echo new > {place}/d/new; echo said >&2; grep -c ' {place} ' /proc/self/mounts"
            result = node.cli("run", "-v", f"v:{place}", "--", "sh", "-c", script)
            self.assertEqual((result.stdout, result.stderr.splitlines()[0]), (b"old1\n", b"said"))
            self.assertEqual(read(node, "/d/new"), b"new\n")
            self.assertFalse(os.path.exists(os.path.join(node.directory, "not")))  # nobody else ever saw it, and what was made has gone
            self.assertEqual([view["label"] for view in self.views(node)], [])

    def test_create_makes_a_missing_volume_and_keeps_an_existing_one(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            for is_first in True, False:
                said = node.cli("run", "-v", f"v:{place}:create", "--", "sh", "-c", f"echo run >>{place}/log").stderr
                self.assertEqual(b"volume v is created" in said, is_first)
            self.assertEqual(read(node, "/log"), b"run\nrun\n")

            for source in ("v@tag", f"file://{node.directory}"):
                refusal = node.cli("run", "-v", f"{source}:{place}:create", "--", "true", check=2)
                self.assertIn(b"makes an empty volume", refusal.stderr)

    def test_a_run_names_a_directory_whose_files_it_covers_and_its_advice_copies_them(self):
        with Alone() as node:
            place = os.path.join(node.directory, "my runs")
            os.mkdir(place)
            self.assertNotIn(b"not empty", node.cli("run", "-v", f"v:{place}:create", "--", "true").stderr)
            with open(f"{place}/last.pt", "w") as checkpoint:
                checkpoint.write("step 100")

            for options in "", ":sub=job 7":
                said = node.cli("run", "-v", f"v:{place}{options}", "--", "test", "!", "-e", f"{place}/last.pt").stderr.decode()
                self.assertIn(f"{place} is not empty", said)
                node.cli("put", *shlex.split(re.search("`remora put (.*)`", said)[1]))
                self.assertEqual(node.cli("run", "-v", f"v:{place}{options}", "--", "cat", f"{place}/last.pt").stdout, b"step 100")

            self.assertNotIn(b"remora put", node.cli("run", "-v", f"v:{place}:ro", "--", "true").stderr)
            self.assertEqual(node.cli("run", "-q", "-v", f"v:{place}", "--", "true").stderr, b"")

            node.cli("mount", "v", place)
            self.assertNotIn(b"not empty", node.cli("run", "-v", f"v:{place}", "--", "true").stderr)
            node.cli("umount", place)

    def test_a_home_that_the_shell_has_left(self):
        """It expands "~" at the beginning of a word only, and a program's output must not end up in a directory that is called so."""
        with Alone() as node:
            home = os.path.join(node.directory, "home")
            os.mkdir(home)
            node.cli("volume", "create", "v")
            node.cli("run", "-v", "v:~/models", "--", "sh", "-c", "echo new > ~/models/f", cwd=home, env={"HOME": home})
            self.assertEqual((read(node, "/f"), os.listdir(home)), (b"new\n", []))

    def views(self, node):
        with node.api() as api:
            return [view for view in api.call("view.list", volume="v")["views"] if view["label"].startswith("run-")]

    def test_a_run_mentions_leftovers_and_a_multi_node_job_and_lists_its_mode(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            node.cli("volume", "create", "v")
            job = {"WORLD_SIZE": "16", "LOCAL_WORLD_SIZE": "8"}
            self.assertIn(b"spans several machines", node.cli("run", "-v", f"v:{place}", "--", "true", env=job).stderr)
            result = node.cli("run", "-v", f"v:{place}:commit=success", "--", REMORA, "mounts", env=job)
            self.assertEqual((b"rw, success" in result.stdout, result.stderr), (True, b""))
            inner = f"{REMORA} run -v v:{place}-2 -- true"  # The outer run's changes are no leftovers while it runs.
            result = node.cli("run", "-v", f"v:{place}:commit=success", "--label", "job", "--", "sh", "-c", f"echo 1 >{place}/f; {inner}; exit 7", check=7)
            self.assertNotIn(b"earlier run", result.stderr)
            self.assertIn(b"1 earlier run, which this run does not see\n  `remora run --label job", node.cli("run", "-v", f"v:{place}", "--", "true").stderr)
            self.assertNotIn(b"earlier run", node.cli("run", "-v", f"v:{place}", "--label", "job", "--", "true").stderr)

    def test_in_the_mode_success_a_failed_program_publishes_nothing_and_can_be_resumed(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            os.mkdir(place)
            node.cli("volume", "create", "v")
            result = node.cli("run", "-v", f"v:{place}:commit=success", "--", "sh", "-c", f"echo half > {place}/f; exit 7", check=7)
            last = result.stderr.decode().splitlines()[-1]
            (view,) = self.views(node)
            self.assertIn(f"--label {view['label']}", last)
            node.cli("cat", "v", "/f", check=1)

            # The label keeps its mode, also without the option.
            resume = "run", "--label", view["label"], "-v", f"v:{place}", "--"
            self.assertIn(b"continues in that mode", node.cli(*resume, "false", check=1).stderr)
            node.cli("cat", "v", "/f", check=1)
            node.cli(*resume, "sh", "-c", f"echo whole >> {place}/f")
            self.assertEqual(read(node, "/f"), b"half\nwhole\n")
            self.assertEqual(self.views(node), [])

            node.cli("run", "-v", f"v:{place}:commit=success", "--", "sh", "-c", f"rm {place}/f; kill -9 $$", check=128 + signal.SIGKILL)
            (view,) = self.views(node)
            node.cli("discard", "v", "--label", view["label"], "-y")
            self.assertEqual((self.views(node), read(node, "/f")), ([], b"half\nwhole\n"))

    def test_a_preempted_job_leaves_its_checkpoints_to_the_retry(self):
        """The first arrives while the job runs, and the second is saved after the signal."""
        with Alone("--background-commit", "1") as node:
            place = os.path.join(node.directory, "place")
            script = f"trap 'echo 2 >{place}/last; exit 143' TERM; echo 1 >{place}/first; while :; do sleep 0.05; done"
            with subprocess.Popen([REMORA, "--socket", node.socket, "run", "-q", "-v", f"v:{place}:create", "--", "sh", "-c", script]) as run:
                try:
                    wait_for("the checkpoint is not published", lambda: node.cli("cat", "v", "/first", check=None).stdout == b"1\n")
                finally:
                    run.terminate()

            self.assertEqual((run.returncode, self.views(node)), (143, []))
            self.assertEqual(node.cli("run", "-v", f"v:{place}", "--", "cat", f"{place}/last").stdout, b"2\n")

    def test_a_program_that_fails_during_a_hold_publishes_none_of_its_files(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            for code, listed in (7, b""), (0, b"shard\n"):
                script = f"{REMORA} hold {place}; echo 1 >{place}/shard; exit {code}"
                said = node.cli("run", "-v", f"v:{place}:create", "--", "sh", "-c", script, check=code).stderr
                self.assertEqual((node.cli("ls", "v").stdout, b"are kept on this node" in said), (listed, code != 0))

    def test_a_run_fails_if_its_change_in_place_conflicts_and_only_warns_of_a_later_save(self):
        """The inner run writes and commits after the outer one has written."""
        with Alone("--background-commit", "3600") as node:
            outer, inner = (os.path.join(node.directory, name) for name in ("outer", "inner"))
            node.cli("volume", "create", "v")

            for mode, (flags, code) in itertools.product(("", ":commit=success"), (("conv=notrunc", 6), ("", 0))):
                node.cli("put", "--force", "v", "-", "/f", input=b"\0old")
                script = f"""printf '\\0one' | dd status=none {flags} of={outer}/f; echo 1 >>{outer}/log; sleep 0.01
                    {REMORA} run -q -v v:{inner} -- sh -c "printf '\\0two' | dd status=none {flags} of={inner}/f" """
                said = node.cli("run", "-v", f"v:{outer}{mode}", "--", "sh", "-c", script, check=code).stderr.decode()

                copy = re.search(r"/lost\+found-\S+/f", said)[0]
                self.assertEqual((read(node, "/f"), read(node, copy)), (b"\0two", b"\0one"))
            self.assertEqual(read(node, "/log"), 4 * b"1\n")

    def test_a_group_or_conditional_commit_names_the_mode_that_it_needs(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            for options in ("--if-unchanged",), ("--group", "g", "--size", "1", "--rank", "0"):
                commit = "--", REMORA, "commit", place, *options
                self.assertIn(b"`:commit=success`", node.cli("run", "-v", f"v:{place}:create", *commit, check=2).stderr)
                node.cli("run", "-v", f"v:{place}:commit=success", *commit)
            self.assertIn(b"commit=success needs", node.cli("node", "--mount", "v:/mnt:commit=success", check=2).stderr)

    @needs_previous
    def test_a_run_of_the_previous_release_keeps_its_mode_through_an_upgrade(self):
        with Alone("--background-commit", "3600") as node:
            place = os.path.join(node.directory, "place")
            node.kill()
            node.program = PREVIOUS
            node.start().wait_cluster()

            words = "run", "--label", "job", "-v", f"v:{place}:create", "--", "sh", "-c"
            with subprocess.Popen([PREVIOUS, "--socket", node.socket, *words, f"echo 1 >{place}/f; echo ready; read _; exit 7"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as run:
                self.assertEqual(run.stdout.readline(), b"ready\n")
                node.kill()
                node.program = REMORA
                node.start().wait_cluster()
                with node.api() as api:
                    api.call("node.commit_now")
            self.assertEqual((run.returncode, node.cli("ls", "v").stdout), (7, b""))

            node.cli(*words, "exit 7", check=7)
            self.assertEqual(node.cli("ls", "v").stdout, b"")
            node.cli(*words, f"echo 2 >>{place}/f")
            self.assertEqual(read(node, "/f"), b"1\n2\n")

    def test_who_commits_a_volume_learns_which_run_had_written_it(self):
        """The first line, standard output and the exit code are as scripts know them."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            place = os.path.join(node.directory, "place")
            fail = ("run", "-v", f"v:{place}:commit=success", "--", "sh", "-c", f"date +%N > {place}/f; exit 1")
            node.cli(*fail, check=1)
            (view,) = self.views(node)
            result = node.cli("commit", "v")
            first, second = result.stderr.decode().splitlines()
            self.assertRegex(first, "^committed: 1 path, commit [0-9a-f]{32}$")
            self.assertIn(f"under the label {view['label']}", second)
            self.assertEqual(result.stdout, b"")
            node.cli("discard", "v", "-y")
            for more in ("-q",), ("--json",), ("--label", "named"):
                node.cli(*fail[:3], *(("--label", "named") if more[0] == "--label" else ()), *fail[3:], check=1)
                self.assertNotIn(b"under the label", node.cli("commit", "v", *more).stderr)
                node.cli("discard", "v", "-y")

    def test_a_volume_may_be_renamed_meanwhile(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            node.cli("volume", "create", "v")
            script = f"echo new > {place}/f; {REMORA} volume rename v w -y; {REMORA} volume create v"
            node.cli("run", "-v", f"v:{place}", "--", "sh", "-ec", script)
            self.assertEqual(read(node, "/f", "w"), b"new\n")

    def test_views_are_found_however_many_there_are(self):
        """The node tells of them in the order of their ids, as many as fit into an answer."""
        with Alone() as node, node.api() as api:
            place, deep = os.path.join(node.directory, "place"), "/".join(["d" * 200] * 20)
            node.cli("volume", "create", "v")
            view = api.view("v")
            api.write(view, f"{deep}/f", b"")
            api.commit(view)
            (first, kept), (_, label) = sorted((api.view("v", label=label), label) for label in "abcdefghijklmnopqrst")[-2:]
            api.write(first, "kept", b"old")
            others = itertools.count()
            while any(view["view"] == first for view in api.call("view.list")["views"]):
                for _ in range(50):
                    api.view("v", label=str(next(others)), sub=deep, local=True)
            node.cli("run", "-v", f"v:{place}", "--label", label, "--", "sh", "-c", f"echo new > {place}/f")
            self.assertEqual(read(node, "/f"), b"new\n")
            self.assertRegex(node.cli("discard").stdout.decode(), rf" 1 path  +v --label {kept}\n$")
            node.cli("commit", "v", "--label", kept)
            self.assertEqual(read(node, "/kept"), b"old")

    def test_a_success_without_the_node_is_none(self):
        """Nobody has published what the program wrote: it is kept, and can be published later."""
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            node.cli("volume", "create", "v")
            process = subprocess.Popen([REMORA, "run", "-v", f"v:{place}:commit=success", "--", "sh", "-c", f"echo data > {place}/f; echo ready; read go; exit 0"],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                       env={**os.environ, "REMORA_SOCKET": node.socket})
            with process:
                self.assertEqual(process.stdout.readline(), b"ready\n")
                node.kill()
                _, said = process.communicate(b"go\n", timeout=60 * SLOW)
            self.assertEqual(process.returncode, 3, said)
            node.start()
            node.wait_cluster()
            node.cli("cat", "v", "/f", check=1)
            (view,) = self.views(node)
            self.assertIn(f"remora commit v --label {view['label']}", said.decode())
            node.cli("commit", "v", "--label", view["label"])
            self.assertEqual(read(node, "/f"), b"data\n")

    def test_a_program_has_its_volumes_again_after_its_node_was_killed(self):
        """Its open files go on working."""
        with Alone() as node:
            outer, inner = (os.path.join(node.directory, name) for name in ("outer", "outer/inner"))
            for volume in "v", "w":
                node.cli("volume", "create", volume)
            script = f"echo 1 > {outer}/f; echo 2 > {inner}/g; exec 3>> {inner}/g; echo ready; read go; cat {outer}/f {inner}/g; echo 3 >&3"
            process = subprocess.Popen([REMORA, "run", "-v", f"w:{inner}", "-v", f"v:{outer}", "--", "sh", "-c", script],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                       env={**os.environ, "REMORA_SOCKET": node.socket})
            with process:
                self.assertEqual(process.stdout.readline(), b"ready\n")
                node.kill()
                node.start()
                found, said = process.communicate(b"go\n", timeout=60 * SLOW)
            self.assertEqual((process.returncode, found), (0, b"1\n2\n"), said)
            self.assertEqual((read(node, "/f"), node.cli("cat", "w", "/g").stdout), (b"1\n", b"2\n3\n"))
            self.assertEqual(self.views(node), [])

    def test_what_a_program_writes_lands_in_its_volumes_or_nowhere(self):
        """It goes on writing while its node dies and its volumes come back: no directory below them is ever bare to it."""
        with Alone("--mount-timeout", "0") as node:
            outer, inner, rest = (os.path.join(node.directory, name) for name in ("outer", "outer/inner", "rest"))
            for volume in "v", "w", "x":
                node.cli("volume", "create", volume)
            script = f"""echo ready
                while echo 1 > {rest}/h && echo 1 > {inner}/g && echo 1 > {outer}/f; do :; done
                echo lost
                until echo 2 > {rest}/h && echo 2 > {inner}/g && echo 2 > {outer}/f; do :; done"""
            process = subprocess.Popen([REMORA, "run", "-v", f"w:{inner}", "-v", f"v:{outer}", "-v", f"x:{rest}", "--", "sh", "-c", f"exec 2> /dev/null; {script}"],
                                       stdout=subprocess.PIPE, stderr=subprocess.PIPE, env={**os.environ, "REMORA_SOCKET": node.socket})
            with process:
                try:
                    self.assertEqual(process.stdout.readline(), b"ready\n")
                    node.kill()
                    self.assertEqual(process.stdout.readline(), b"lost\n")
                    node.start()
                    _, said = process.communicate(timeout=60 * SLOW)
                finally:
                    process.kill()  # it would go on for ever
            self.assertEqual(process.returncode, 0, said)
            self.assertEqual([name for place in (outer, rest) if os.path.exists(place) for name in os.listdir(place)], [])
            self.assertEqual([read(node, "/f"), read(node, "/g", "w"), read(node, "/h", "x")], [b"2\n"] * 3)
            self.assertEqual(node.cli("ls", "v", "/inner").stdout, b"")

    def test_the_program_reaches_the_same_node(self):
        """Whichever node was named, and how, and wherever the program works."""
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            node.cli("volume", "create", "v")
            name = os.path.basename(node.socket)
            for words, variables in (["--socket", name], {}), ([], {"REMORA_SOCKET": name}):
                environment = {key: value for key, value in os.environ.items() if key != "REMORA_SOCKET"}
                script = f"cd {place} && echo {len(words)} > f && {os.path.abspath(REMORA)} commit . && exit 9"
                result = subprocess.run([os.path.abspath(REMORA), "run", *words, "-v", f"v:{place}:commit=success", "--", "sh", "-c", script],
                                        cwd=os.path.dirname(node.socket), env={**environment, **variables}, capture_output=True, timeout=60 * SLOW)
                self.assertEqual(result.returncode, 9, result.stderr)
                self.assertEqual(read(node, "/f"), b"%d\n" % len(words))
            result = node.cli("run", "-v", f"v:{os.path.dirname(node.socket)}", "--", "true")
            self.assertIn(b"hides the node's socket", result.stderr)

    def test_exit_codes_and_signals_are_those_of_the_program(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            node.cli("volume", "create", "v")
            node.cli("run", "-v", f"v:{place}", "--", "/no/such/program", check=127)
            node.cli("run", "-v", f"v:{place}", "--", node.directory, check=126)
            node.cli("run", "-v", f"v:{place}", "--", "sh", "-c", "kill -TERM $$", check=128 + signal.SIGTERM)
            script = f"trap 'echo caught > {place}/f; exit 0' USR1; echo ready; while :; do sleep 0.05; done"
            process = subprocess.Popen([REMORA, "run", "-v", f"v:{place}", "--", "sh", "-c", script], stdout=subprocess.PIPE,
                                       env={**os.environ, "REMORA_SOCKET": node.socket})
            with process:
                self.assertEqual(process.stdout.readline(), b"ready\n")
                process.send_signal(signal.SIGUSR1)
                self.assertEqual(process.wait(60 * SLOW), 0)
            self.assertEqual(read(node, "/f"), b"caught\n")

    def test_a_signal_to_the_whole_group_comes_once(self):
        program = "trap 'echo int' INT; trap 'echo term; exit' TERM; echo ready; while :; do sleep 0.05; done"
        with Alone() as node:
            node.cli("volume", "create", "v")
            command = [REMORA, "run", "-v", f"v:{node.directory}/place", "--", "sh", "-c", program]
            with subprocess.Popen(command, env={**os.environ, "REMORA_SOCKET": node.socket}, stdout=subprocess.PIPE, text=True,
                                  start_new_session=True) as run:
                self.assertEqual(run.stdout.readline(), "ready\n")
                for _ in range(2):
                    os.killpg(run.pid, signal.SIGINT)
                    self.assertEqual(run.stdout.readline(), "int\n")
                run.send_signal(signal.SIGTERM)
                self.assertEqual(run.stdout.read(), "term\n")

    def test_signals_arrive_once_from_the_moment_the_program_starts(self):
        """strace delays `run` after it releases its child and before it forks, as a busy machine can."""
        program = "trap 'echo usr1' USR1; trap 'echo term; exit 0' TERM; echo ready; while :; do sleep 0.05; done"
        with Alone() as node:
            node.cli("volume", "create", "v")
            for send, delay in (os.kill, "sendto:delay_exit"), (os.killpg, "clone:delay_enter"):
                command = ["strace", "-DD", "-o", "/dev/null", f"--inject={delay}=300000",
                           REMORA, "run", "-v", f"v:{node.directory}/place", "--", "sh", "-c", program]
                environment = {**os.environ, "REMORA_SOCKET": node.socket, "LSAN_OPTIONS": "detect_leaks=0"}  # the leak check needs ptrace
                with self.subTest(delay), subprocess.Popen(command, env=environment, stdout=subprocess.PIPE, text=True, start_new_session=True) as run:
                    self.assertEqual(run.stdout.readline(), "ready\n")
                    send(run.pid, signal.SIGUSR1)
                    self.assertEqual(run.stdout.readline(), "usr1\n")
                    run.send_signal(signal.SIGTERM)
                    self.assertEqual((run.stdout.read(), run.wait(60 * SLOW)), ("term\n", 0))

    def test_the_program_has_the_limits_of_who_started_it(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            words = f"ulimit -Sn 500; $0 run -v v:{node.directory}/place -- sh -c 'ulimit -Sn'"
            result = subprocess.run(["bash", "-c", words, REMORA], env={**os.environ, "REMORA_SOCKET": node.socket}, capture_output=True)
            self.assertEqual(result.stdout, b"500\n", result.stderr)

    def test_several_volumes_read_only_parts_and_places_in_places(self):
        with Alone() as node:
            outer = os.path.join(node.directory, "outer")
            node.cli("volume", "create", "v")
            node.cli("volume", "create", "w")
            node.cli("put", "w", "-", "/models/a", input=b"weights")
            script = f"cat {outer}/inner/a; echo no > {outer}/inner/b || echo refused; echo yes > {outer}/c"
            result = node.cli("run", "-v", f"w:{outer}/inner:ro:sub=/models", "-v", f"v:{outer}", "--", "sh", "-c", script)
            self.assertEqual(result.stdout, b"weightsrefused\n")
            self.assertEqual(read(node, "/c"), b"yes\n")

    def test_programs_with_one_place_leave_each_other_alone(self):
        with Alone() as node:
            place = os.path.join(node.directory, "place")
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=b"data")
            command = [REMORA, "run", "-v", f"v:{place}:ro", "--", "sh", "-c", f"echo ready; read go; cat {place}/f"]
            readers = []
            for _ in range(2):
                readers.append(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "REMORA_SOCKET": node.socket}))
                self.assertEqual(readers[-1].stdout.readline(), b"ready\n")
            node.cli("run", "-v", f"v:{place}:ro", "--", "true")
            for reader in readers:  # the first one has made the place, and does not take it from the second
                self.assertEqual(reader.communicate(b"go\n", timeout=60 * SLOW), (b"data", None))

    def test_who_leaves_last_removes_what_was_made(self):
        """The program that made the directories may end before others that use them."""
        with Alone() as node:
            try:
                os.setxattr(node.directory, "user.test", b"")
            except OSError:
                self.skipTest("needs a file system with extended attributes")
            node.cli("volume", "create", "v")
            made = os.path.join(node.directory, "made")
            running = []
            for place in "by/run", "by/run", "by/other":
                running.append(subprocess.Popen([REMORA, "run", "-v", f"v:{made}/{place}", "--", "sh", "-c", "echo ready; read go"],
                                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, env={**os.environ, "REMORA_SOCKET": node.socket}))
                self.assertEqual(running[-1].stdout.readline(), b"ready\n")
            for program in running:
                self.assertTrue(os.path.exists(made))
                program.communicate(b"go\n", timeout=60 * SLOW)
            self.assertFalse(os.path.exists(made))

    def test_what_is_refused_before_anything_runs(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/file", input=b"x")
            marker = os.path.join(node.directory, "ran")
            for words, code, message in (
                (["-v", "v"], 2, b"VOL:DIR"),
                (["-v", "v:/"], 2, b"root directory"),
                (["-v", f"v:{node.directory}/place:sub=file"], 1, b"v:file: Not a directory"),
                (["-v", f"v:{node.log}"], 2, b"is not a directory"),
                (["-v", f"none:{node.directory}"], 1, b"volume create none"),
                (["-v", f"v:{node.directory}", "-v", f"v:{node.directory}/."], 2, b"only one volume"),
                ([], 2, b"-v VOL:DIR"),
            ):
                result = node.cli("run", *words, "--", "touch", marker, check=code)
                self.assertIn(message, result.stderr)
            self.assertFalse(os.path.exists(marker))

    def test_a_sub_path_that_is_missing_is_said(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("mkdir", "v", "/models")
            for sub, said in ("models", False), ("modle", True):
                warned = node.cli("run", "-v", f"v:{node.directory}/place:ro:sub={sub}", "--", "true").stderr
                self.assertEqual(b'no "modle" yet' in warned, said, warned)

    def test_a_user_without_any_right_needs_none(self):
        """The same holds when the node dies and comes back: in time the first time, and too late the second time."""
        with scratch() as directory:
            for name in ("remora-node", "remora"):  # where this user can read them, whoever built them
                program = shutil.copy(os.path.join(os.path.dirname(shutil.which(REMORA)), name), directory)
            os.chown(directory, USER, USER)
            user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--inh-caps=-all"]
            node = Node(directory, "n1", free_ports(1)[0], [])
            node.program = program
            node.start(prefix=user)
            node.wait_cluster()
            node.cli("volume", "create", "v")

            def as_user(*words):
                return subprocess.Popen(["unshare", "-m", "sh", "-c", OPEN_FUSE, directory, *user, program, "run", *words], cwd=directory,
                                        env={**os.environ, "REMORA_SOCKET": node.socket}, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

            # Neither / nor /usr/local can be written by this user: the paths exist for the program alone.
            script = """id -u; exec 3> /models/open; echo ready
                until test -e resumed; do sleep 0.1; done
                echo kept >&3 && echo resumed; exec 3>&-
                while echo 1 2> /dev/null > /models/f; do :; done
                echo lost
                until echo 2 2> /dev/null > /models/f && echo 2 2> /dev/null > /usr/local/data/g; do :; done
                set -e; echo weights > /models/a; cp -p /models/a /usr/local/data/b; stat -c %u:%g /models/a; ls -d /etc/passwd"""
            with as_user("-v", "v:/models", "-v", "v:/usr/local/data", "--", "sh", "-c", script) as process:
                try:
                    self.assertEqual([process.stdout.readline() for _ in range(2)], [b"1000\n", b"ready\n"])
                    node.kill()
                    node.arguments += ["--mount-timeout", "0"]
                    node.start(prefix=user)
                    os.mkdir(f"{directory}/resumed")
                    self.assertEqual(process.stdout.readline(), b"resumed\n")
                    node.kill()
                    self.assertEqual(process.stdout.readline(), b"lost\n")
                    node.start(prefix=user)
                    found, said = process.communicate(timeout=120 * SLOW)
                finally:
                    process.kill()
            self.assertEqual((process.returncode, found), (0, b"1000:1000\n/etc/passwd\n"), said)
            self.assertEqual([read(node, path) for path in ("/open", "/f", "/a", "/b")], [b"kept\n", b"2\n", b"weights\n", b"weights\n"])
            self.assertFalse(os.path.exists("/models"))


if __name__ == "__main__":
    unittest.main()
