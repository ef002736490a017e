"""A writer that is killed during a save does not destroy the last checkpoint, and a save is never published in part."""
import contextlib
import itertools
import os
import pathlib
import re
import signal
import sqlite3
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Sequence

import remora
from mounting import FUSE
from preemptions import crash
from releases import PREVIOUS, needs_previous
from remora import wait_for
from saving import GOOD, HALF, REST, Mounted

# It saves half of each file, possibly in a thread that ends, and then executes its input.
WRITER = rf"""
import os, sys, threading
files = []
def save():
    for path in sys.argv[1:]:
        files.append(open(path, "wb", buffering=0))
        files[-1].write(b"step 1\n" if path.endswith(".txt") else {HALF!r})
if os.environ["IN_MAIN"]:
    save()
else:
    thread = threading.Thread(target=save)
    thread.start()
    thread.join()
threading.Thread(target=threading.Event().wait, daemon=True).start()
print(flush=True)
exec(sys.stdin.read())
"""


class Saving(Mounted):
    def begin_save(self, *names: str, in_main: bool = True) -> subprocess.Popen:
        command = [sys.executable, "-c", WRITER, *(f"{self.top}/{name}" for name in names)]
        environment = os.environ | {"IN_MAIN": "1" if in_main else ""}
        writer = self.enterContext(subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=environment))
        self.addCleanup(writer.kill)
        writer.stdout.readline()
        return writer

    def kill_in_save(self, *names: str, how: int = signal.SIGKILL, in_main: bool = True) -> None:
        writer = self.begin_save(*names, in_main=in_main)
        writer.send_signal(how)
        self.assertEqual(writer.wait(), -how)

    def tick(self) -> None:
        name = os.urandom(4).hex()
        self.write(name, REST)
        self.wait_published(name, REST)

    def local(self, name: str) -> bytes:
        return pathlib.Path(self.top, name).read_bytes()

    def wait_aside(self, name: str, data: bytes = HALF) -> None:
        def copies() -> list[bytes | None]:
            entries = self.voter.cli("ls", "v").stdout.decode().split()
            return [self.published(f"{entry}/{name}") for entry in entries if entry.startswith("lost+found")]
        wait_for(f"{name} is not set aside", lambda: data in copies())


class AnyMount:
    def test_other_nodes_keep_the_previous_files(self) -> None:
        self.commit_good("killed", "terminated", "threaded")

        self.kill_in_save("killed", "new", "new.txt")
        self.kill_in_save("terminated", how=signal.SIGTERM)
        self.kill_in_save("threaded", in_main=False)
        self.tick()

        self.assertEqual([self.published(name) for name in ("killed", "terminated", "threaded")], 3 * [GOOD])
        self.assertIsNone(self.published("new"))
        self.assertEqual(self.published("new.txt"), b"step 1\n")

        self.node.cli("umount", self.top)
        for name in "killed", "terminated", "threaded", "new":
            self.wait_aside(name)
        self.assertEqual(self.published("killed"), GOOD)

    def test_a_retry_finds_the_data_of_all_notes(self) -> None:
        ways = ["pathlib.Path(note).write_text('done')", "pathlib.Path(note).touch()", "os.mkdir(note)", "os.remove(todo)",
                "os.rename(todo, note)", "os.pwrite(os.open(todo, os.O_WRONLY), b'done', 0)"]
        for i, way in enumerate(ways):
            with self.subTest(way):
                self.write(f"todo-{i}", GOOD)
                writer = self.begin_save(f"download-{i}")
                names = f"import pathlib; note, todo = '{self.top}/note-{i}', '{self.top}/todo-{i}'"
                writer.communicate(f"{names}; {way}; os.kill(os.getpid(), 9)".encode())
                self.wait_published(f"download-{i}", HALF)

    def test_notes_find_the_data_of_a_file_that_was_committed_empty_before_a_restart(self) -> None:
        for order in "restart, note", "note, restart":
            with self.subTest(order):
                self.write(order, b"")
                self.node.cli("commit", self.top)
                writer = self.begin_save(order)

                for step in order.split(", "):
                    if step == "note":
                        self.write(f"note of {order}", REST)
                        self.wait_published(f"note of {order}", REST)
                    else:
                        self.node.kill()
                        self.node.start().wait_cluster()

                writer.kill()
                writer.wait()
                self.wait_published(order, HALF)

    def test_a_log_is_no_note(self) -> None:
        writer = self.begin_save("new")
        writer.communicate(f"open('{self.top}/log', 'ab', buffering=0).write(b'saving'); os.kill(os.getpid(), 9)".encode())
        self.tick()
        self.assertIsNone(self.published("new"))

    def test_the_last_complete_save_is_kept_although_no_timer_has_committed_it(self) -> None:
        self.commit_good("model")
        script = f"""
for data in b"first", b"second", {REST!r}:
    files[0].write(data)
    files[0].close()
    files[0] = open(sys.argv[1], "wb", buffering=0)
files[0].write({HALF!r})
os.kill(os.getpid(), 9)
"""
        self.begin_save("model").communicate(script.encode())
        self.wait_published("model", REST)

    def test_an_exit_code_is_no_signal(self) -> None:
        for code in 0, 1:
            self.commit_good("model")
            self.begin_save("model").communicate(f"os._exit({code})".encode())
            self.wait_published("model", HALF)

    def test_the_kill_of_a_child_changes_nothing(self) -> None:
        self.commit_good("model")
        script = """
if (child := os.fork()) == 0:
    os.kill(os.getpid(), 9)
os.waitpid(child, 0)
for file in files:
    file.close()
"""
        self.begin_save("model", "new").communicate(script.encode())
        self.wait_published("model", HALF)
        self.wait_published("new", HALF)

    def test_a_retry_on_the_same_node_replaces_the_file(self) -> None:
        self.commit_good("model")
        self.kill_in_save("model")
        self.write("model", REST)
        self.wait_published("model", REST)

    def test_a_leaked_descriptor_does_not_prolong_a_save(self) -> None:
        leaked, path = tempfile.mkstemp(dir=self.top)
        self.addCleanup(os.close, leaked)
        name = os.path.basename(path)

        for data in HALF, REST:  # The second save is a replacement, and a child has a copy of it.
            with self.open(name) as file, subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[file.fileno()]):
                file.write(data)
                file.close()
                self.wait_published(name, data)

    def test_the_writer_s_own_rename_ends_its_save(self) -> None:
        os.mkdir(f"{self.top}/staging")
        self.begin_rewrite("temporary")
        self.begin_rewrite("staging/shard")

        os.rename(f"{self.top}/temporary", f"{self.top}/model")
        os.rename(f"{self.top}/staging", f"{self.top}/ck-1")
        self.wait_published("model", HALF)
        self.wait_published("ck-1/shard", HALF)

    def test_another_program_s_rename_or_link_shows_the_previous_version(self) -> None:
        os.mkdir(f"{self.top}/run")
        self.commit_good("renamed", "linked", "run/model")
        writer = self.begin_save("renamed", "linked", "run/model", "run/new")

        os.rename(f"{self.top}/renamed", f"{self.top}/best")
        os.link(f"{self.top}/linked", f"{self.top}/second")
        os.rename(f"{self.top}/run", f"{self.top}/done")
        self.tick()

        names = "best", "linked", "second", "done/model"
        self.assertEqual([self.published(name) for name in names], 4 * [GOOD])
        self.assertEqual([self.published(name) for name in ("renamed", "run/model", "done/new")], 3 * [None])

        writer.communicate(f"for file in files: file.write({REST!r})".encode())
        for name in *names, "done/new":
            self.wait_published(name, HALF + REST)

    def test_a_new_file_does_not_appear_in_part_and_delays_no_other(self) -> None:
        save, events = self.open("ck-2"), self.open("events.out.tfevents.1")
        exclusive = self.open("ck-3", "xb")
        for file in save, events, exclusive:
            file.write(HALF)
        os.close(os.dup(save.fileno()))

        self.tick()
        self.wait_published("events.out.tfevents.1", HALF)
        self.wait_for_timer()
        self.assertIsNone(self.published("ck-2"))
        self.assertIn(self.published("ck-3"), (None, b""))

        save.close()
        self.wait_published("ck-2", HALF)


class Ordinary(Saving, AnyMount):
    def test_the_file_stays_in_its_mount_until_a_retry_supersedes_it(self) -> None:
        self.commit_good("model")
        self.kill_in_save("model")
        subprocess.run(["sync", self.top, f"{self.top}/model"], check=True)
        self.tick()

        self.assertEqual((self.local("model"), self.published("model")), (HALF, GOOD))
        self.assertIn(b"model is not published, because its writer was killed", self.node.cli("status", check=None).stdout)

        self.voter.cli("put", "--force", "v", "-", "/model", input=REST)
        self.node.cli("commit", self.top)
        self.assertEqual(self.published("model"), REST)
        self.wait_aside("model")
        self.node.cli("reload", self.top)
        self.assertEqual(self.local("model"), REST)
        self.assertIn(b"has files that were not saved completely", self.node.cli("status", check=None).stdout)

    def test_an_explicit_commit_takes_the_file(self) -> None:
        self.kill_in_save("recording")
        self.assertIn(b"recording is published as far as it was written", self.node.cli("commit", self.top).stderr)
        self.assertEqual(self.published("recording"), HALF)

    def test_a_download_is_continued(self) -> None:
        self.kill_in_save("big.bin", how=signal.SIGTERM)

        with self.open("big.bin", "ab") as rest:
            rest.write(REST)
            self.tick()
            self.assertIsNone(self.published("big.bin"))
        self.wait_published("big.bin", HALF + REST)

    def kill_in_rotation(self, name: str) -> None:
        """No timer may come between the removal and the save."""
        self.node.cli("hold", self.top)
        os.unlink(f"{self.top}/{name}")
        self.kill_in_save("ck-2")
        self.node.cli("hold", "--release", self.top)

    def test_a_removal_is_undone_with_the_save_that_followed_it(self) -> None:
        self.commit_good("ck-1")
        self.kill_in_rotation("ck-1")

        self.node.kill()
        self.node.start()
        self.wait_for_timer()
        self.assertEqual((self.published("ck-1"), self.published("ck-2")), (GOOD, None))

        self.assertIn(b"ck-2 is not published", self.node.cli("umount", self.top).stderr)
        self.assertEqual(self.published("ck-1"), GOOD)
        self.wait_aside("ck-2")

    def test_a_finished_change_releases_that_removal(self) -> None:
        self.commit_good("ck-1")
        self.kill_in_rotation("ck-1")

        self.tick()
        self.assertEqual((self.published("ck-1"), self.published("ck-2")), (None, None))

    def test_the_directory_sync_of_a_database_takes_only_its_own_saves(self) -> None:
        self.commit_good("model")
        self.begin_save("model")
        own = self.begin_rewrite("own")

        with contextlib.closing(sqlite3.connect(f"{self.top}/study.db", isolation_level=None)) as database:
            database.execute("CREATE TABLE trials (loss)")
        self.assertEqual((self.published("model"), self.published("own")), (GOOD, HALF))

        subprocess.run(["sync", self.top], pass_fds=[own.fileno()], check=True)
        self.assertEqual(self.published("model"), HALF)

    def test_a_child_that_outlives_the_close_does_not_hold_a_new_file(self) -> None:
        file = self.open("ck-1")
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[file.fileno()]):
            file.write(HALF)
            file.close()
            self.wait_published("ck-1", HALF)

    def test_the_data_of_a_note_outlives_the_node(self) -> None:
        writer = self.begin_save("download")
        self.tick()
        self.assertIsNone(self.published("download"))

        crash(self.node)
        writer.kill()
        remora.unmount_below(self.node.directory)
        self.node.start()
        self.wait_published("download", HALF)

    def test_a_kill_while_the_node_is_down_is_noticed(self) -> None:
        self.commit_good("model")
        writer = self.begin_save("model", "new")
        self.node.kill()
        writer.kill()
        self.node.start()
        writer.wait()

        self.tick()
        self.assertEqual((self.published("model"), self.published("new")), (GOOD, None))


class Shared(Saving, AnyMount):
    OPTIONS = ("--shared",)

    def test_the_mount_shows_what_other_nodes_see(self) -> None:
        self.commit_good("model")
        self.kill_in_save("model")

        self.assertEqual(self.local("model"), GOOD)
        self.assertIn(b"has files that were not saved completely", self.node.cli("status", check=None).stdout)

    def test_the_locks_of_a_killed_writer_do_not_publish_its_file(self) -> None:
        self.commit_good("model")
        script = f"""
import fcntl, os, sys
fcntl.lockf(os.open(sys.argv[1] + "/lock", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
os.write(os.open(sys.argv[1] + "/model", os.O_WRONLY | os.O_TRUNC), {HALF!r})
os.kill(os.getpid(), 9)
"""
        subprocess.run([sys.executable, "-c", script, self.top], check=False)
        self.wait_aside("model")
        self.assertEqual(self.published("model"), GOOD)


CONTAINER = "unshare", "--pid", "--fork", "--mount-proc"
TRANSLATES_PIDS = [int(part) for part in re.findall(r"\d+", os.uname().release)[:2]] >= [6, 11]
OPTIONS = {"plain": "", "success": ":commit=success", "shared": ":shared"}

# Scripts that begin to save a file in the directory $0. The first then gets a signal; the second stays in the background.
KILLED_SAVE = """sh -c 'exec >"$0/{}"; printf "\\0half"; kill -{} $$' "$0\""""
STALLED_SAVE = """(sh -c 'exec 3>"$0/{}" 2>&-; printf "\\0half" >&3; exec sleep 600 >&-' "$0" &) | cat"""


class Run(Saving):
    def run_script(self, mode: str, script: str, prefix: Sequence[str] = ()) -> subprocess.CompletedProcess:
        place = f"{self.top}-run"
        run = remora.REMORA, "run", "-v", f"v:{place}" + OPTIONS[mode], "--", "sh", "-c", script, place
        environment = os.environ | {"REMORA_SOCKET": self.node.socket, "LSAN_OPTIONS": "detect_leaks=0"}  # The leak check needs ptrace.
        return subprocess.run([*prefix, *run], env=environment, capture_output=True, timeout=120 * remora.SLOW, check=False)

    def test_a_killed_job_keeps_its_checkpoint_and_says_where_the_rest_is(self) -> None:
        for mode in "plain", "shared":
            self.commit_good(mode)
            failed = self.run_script(mode, f'exec >"$0/{mode}"; printf "\\0half"; kill -9 $$')

            self.assertEqual(self.published(mode), GOOD)
            self.assertIn(b"moved to /lost+found-", failed.stderr)
            self.wait_aside(mode, b"\0half")
            self.assertNotIn(b"were moved to", self.run_script(mode, "true").stderr)

    def test_a_job_that_succeeds_publishes_the_new_file_of_a_killed_program(self) -> None:
        for mode in "success", "plain":
            done = self.run_script(mode, KILLED_SAVE.format(mode, "TERM") + "; true")
            self.assertEqual((done.returncode, self.published(mode)), (0, b"\0half"))
            self.assertIn(f"{mode} is published as far as it was written".encode(), done.stderr)

    def test_no_background_commit_sets_it_aside_while_the_run_is_slow_to_commit(self) -> None:
        # Each request of the run comes late, so the node's timer fires between the program's end and the commit.
        slowly = "strace", "-o", os.devnull, "-e", "trace=sendmsg", "-e", "inject=sendmsg:delay_enter=600ms"
        without_proc = "unshare", "--mount", "sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "-"

        for name, prefix in ("seen", slowly), ("hidden", (*slowly, *without_proc)):
            done = self.run_script("plain", KILLED_SAVE.format(name, "KILL") + "; true", prefix)
            self.assertEqual((done.returncode, self.published(name)), (0, b"\0half"), done.stderr)

    def test_without_a_quorum_the_changes_are_left_to_the_node(self) -> None:
        place = f"{self.top}-run"
        script = f'kill -STOP {self.voter.process.pid}; printf whole >"$0/late"'
        self.addCleanup(self.voter.resume)

        done = self.node.cli("run", "--timeout", "3", "-v", f"v:{place}", "--", "sh", "-c", script, place, check=3)
        self.assertIn(b"the node commits them as soon as it can", done.stderr)
        self.voter.resume()
        self.wait_published("late", b"whole")

    def test_a_pipeline_does_not_hide_the_kill_of_a_replacement(self) -> None:
        for mode, how in itertools.product(("success", "plain", "shared"), ("KILL", "TERM", "HUP")):
            name = f"{mode}-{how}"
            self.commit_good(name)
            done = self.run_script(mode, KILLED_SAVE.format(name, how) + " | tee /dev/null")

            self.assertEqual((done.returncode, self.published(name)), (1, GOOD))
            self.assertIn(f"while it was replacing {name},".encode(), done.stderr)

    def test_a_killed_program_s_new_file_replaces_nothing_by_a_rename(self) -> None:
        self.commit_good("model")
        done = self.run_script("plain", KILLED_SAVE.format("new", "TERM") + '; mv "$0/new" "$0/model"')
        self.assertEqual((done.returncode, self.published("model")), (1, GOOD))

    def test_a_job_succeeds_if_it_repeats_its_save(self) -> None:
        for mode in "plain", "shared":
            self.commit_good(mode)
            self.assertEqual(self.run_script(mode, KILLED_SAVE.format(mode, "KILL") + f'; printf whole >"$0/{mode}"').returncode, 0)
            self.assertEqual(self.published(mode), b"whole")

    @unittest.skipUnless(TRANSLATES_PIDS, "needs Linux 6.11")
    def test_the_node_sees_a_kill_inside_a_container(self) -> None:
        self.commit_good("model")
        done = self.run_script("plain", KILLED_SAVE.format("model", "TERM") + " | tee /dev/null", CONTAINER)
        self.assertEqual((done.returncode, self.published("model")), (1, GOOD))

    def test_a_container_s_end_publishes_no_save_in_progress(self) -> None:
        """`remora run` is the container's first process, so the kernel kills the writer afterwards."""
        self.commit_good("model")

        for mode, (name, code) in itertools.product(("success", "plain"), (("model", 1), ("new", 0))):
            done = self.run_script(mode, f'printf whole >"$0/{mode}-{name}"; ' + STALLED_SAVE.format(name), CONTAINER)

            self.assertEqual(done.returncode, code, done.stderr)
            self.assertEqual((self.published("model"), self.published("new"), self.published(f"{mode}-{name}")), (GOOD, None, b"whole"))
            self.wait_aside(name, b"\0half")


@needs_previous
class Upgrade(Saving):
    def test_saves_that_began_on_the_previous_release_stay_protected(self) -> None:
        self.commit_good("model")
        self.use_release(PREVIOUS)
        writer = self.begin_save("model", "new")

        self.use_release(remora.REMORA)
        self.wait_for_timer()
        writer.kill()
        writer.wait()
        self.tick()
        self.assertEqual((self.published("model"), self.published("new")), (GOOD, None))

    def test_a_removal_goes_on_waiting_for_a_save_that_began_on_the_previous_release(self) -> None:
        self.commit_good("ck-1")
        self.use_release(PREVIOUS)
        self.node.cli("hold", self.top)
        os.unlink(f"{self.top}/ck-1")
        writer = self.begin_save("ck-2")
        self.node.cli("hold", "--release", self.top)

        self.use_release(remora.REMORA)
        self.wait_for_timer()
        self.assertEqual(self.published("ck-1"), GOOD)

        writer.communicate(b"files[0].close()")
        self.wait_published("ck-2", HALF)
        self.wait_published("ck-1", None)

    def test_the_previous_release_opens_a_view_with_abandoned_files_and_sets_them_aside(self) -> None:
        self.commit_good("model", "ck-1")
        writer = self.begin_save("model")
        os.unlink(f"{self.top}/ck-1")
        writer.kill()
        writer.wait()

        crash(self.node)
        remora.unmount_below(self.node.directory)
        self.node.program = PREVIOUS
        self.node.start()
        self.wait_aside("model")
        self.assertEqual(self.published("model"), GOOD)

    def use_release(self, program: str) -> None:
        self.node.kill()
        self.node.program = program
        self.node.start().wait_cluster()


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
