"""A commit that nobody has asked for never replaces a complete file with a partial one."""
import contextlib
import fcntl
import json
import os
import pathlib
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest

import remora
from mounting import FUSE, mounted
from preemptions import crash
from remora import wait_for
from saving import GOOD, HALF, REST, Mounted



class Ordinary(Mounted):
    def test_a_rewrite_is_withheld_until_its_writer_releases_it(self) -> None:
        names = "closed", "synced", "committed", "unlinked", "renamed", "log", "appended"
        self.commit_good(*names)
        files = {name: self.begin_rewrite(name) for name in names[:3]}
        os.unlink(f"{self.top}/unlinked")
        os.rename(f"{self.top}/renamed", f"{self.top}/backup")
        files |= {name: self.begin_rewrite(name) for name in names[3:5]}
        before = {name: self.published(name) for name in files}  # A shared mount commits a removal at once.
        self.open("log").write(b"step 1\n")
        os.write(fd := os.open(f"{self.top}/appended", os.O_WRONLY | os.O_TRUNC | os.O_APPEND), HALF)
        self.addCleanup(os.close, fd)

        subprocess.run(["true"], pass_fds=[file.fileno() for file in files.values()], check=True)
        os.close(os.dup(files["closed"].fileno()))
        self.write("temporary", REST)
        os.rename(f"{self.top}/temporary", f"{self.top}/other")

        self.wait_for_timer()
        self.assertEqual({name: self.published(name) for name in files}, before)
        self.assertEqual(before["closed"], GOOD)
        self.assertEqual(before["unlinked"], None if self.OPTIONS else GOOD)
        self.assertEqual((self.published("other"), self.published("backup")), (REST, GOOD))
        self.wait_published("log", b"step 1\n")
        self.wait_published("appended", HALF)

        (mount,) = json.loads(self.node.cli("mounts", "--json").stdout)["mounts"]
        self.assertIn(mount["rewrite_path"], files)
        self.assertGreater(mount["rewrite_ms"], 0)

        # The child still has the file open when its writer closes it.
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[files["closed"].fileno()]):
            files["closed"].write(REST)
            files["closed"].close()
            self.wait_published("closed", HALF + REST)
        os.fsync(files["synced"].fileno())
        self.wait_published("synced", HALF)
        self.assertEqual(self.published("committed"), GOOD)
        self.node.cli("commit", self.top)
        self.assertEqual(self.published("committed"), HALF)

    def test_a_rewrite_continues_in_the_program_that_its_process_executes(self) -> None:
        self.commit_good("model")
        script = 'import os, sys; os.dup2(fd := os.open(sys.argv[1], os.O_WRONLY | os.O_TRUNC), 1); os.write(fd, b"\\0"); os.execlp("cat", "cat")'
        with subprocess.Popen([sys.executable, "-c", script, f"{self.top}/model"], stdin=subprocess.PIPE, bufsize=0) as writer:
            writer.stdin.write(HALF)
            wait_for("nothing is written", lambda: os.path.getsize(f"{self.top}/model") == 1 + len(HALF))
            self.assertIn(b'"rewrite_path": "model"', self.node.cli("mounts", "--json").stdout)
        self.wait_published("model", b"\0" + HALF)

    def test_an_unmount_leaves_a_rewrite_to_its_writer(self) -> None:
        self.commit_good("model")
        file = self.begin_rewrite("model")
        self.node.cli("umount", self.top)
        self.assertEqual(self.published("model"), GOOD)
        file.write(REST)
        file.close()
        self.wait_published("model", HALF + REST)

    def test_a_stopping_node_sets_only_the_rewrite_aside(self) -> None:
        self.commit_good("model", "closed")
        self.begin_rewrite("model")
        self.write("closed", REST)
        self.assertEqual(self.node.stop(), 0)
        self.assert_set_aside("model")

    def test_a_rewrite_stays_unfinished_through_a_restart_and_a_crash(self) -> None:
        self.commit_good("model", "closed")

        # A process that has a file open in a waiting mount cannot start the next node.
        script = 'import sys; file = open(sys.argv[1], "wb", buffering=0); file.write(sys.stdin.buffer.read(5000)); print(flush=True); input()'
        writer = self.enterContext(subprocess.Popen([sys.executable, "-c", script, f"{self.top}/model"], stdin=subprocess.PIPE,
                                                    stdout=subprocess.PIPE, bufsize=0))
        self.addCleanup(writer.kill)
        writer.stdin.write(HALF)
        writer.stdout.readline()

        self.node.kill()
        self.node.start()
        self.wait_for_timer()
        self.assertEqual(self.published("model"), GOOD)

        self.write("closed", REST)
        crash(self.node)
        remora.unmount_below(self.node.directory)
        self.node.start()
        wait_for("nothing is set aside", lambda: b"lost+found" in self.voter.cli("ls", "v").stdout)
        self.assert_set_aside("model")

    def crash_node_under(self, script: str, name: str) -> subprocess.Popen:
        """Kills the node when the script has printed a line, and waits for a background commit of the next node."""
        writer = self.enterContext(subprocess.Popen([sys.executable, "-c", script, f"{self.top}/{name}"], stdin=subprocess.PIPE,
                                                    stdout=subprocess.PIPE, bufsize=0))
        self.addCleanup(writer.kill)
        writer.stdout.readline()

        self.node.kill()
        self.node.start()
        self.wait_for_timer()
        return writer

    def test_an_appended_log_stays_a_log_through_a_crash(self) -> None:
        """The text has no line end, so the next node cannot take it for a log by its age."""
        script = 'import sys; file = open(sys.argv[1], "ab", buffering=0); file.write(b"step 1"); print(flush=True); input()'
        self.crash_node_under(script, "log")
        self.assertEqual(self.published("log"), b"step 1")

    def test_new_text_that_is_finished_but_still_open_stays_finished_through_a_crash(self) -> None:
        """The text has no line end, so it never becomes a log."""
        scripts = {"synced": 'file = open(sys.argv[1], "wb", buffering=0); file.write(b"{}"); os.fsync(file.fileno())',
                   "reopened": 'pathlib.Path(sys.argv[1]).write_bytes(b"{}"); file = open(sys.argv[1], "r+b")'}
        for name, script in scripts.items():
            with self.subTest(name):
                self.crash_node_under(f"import os, pathlib, sys; {script}; print(flush=True); input()", name)
                self.assertEqual(self.published(name), b"{}")

    def test_an_idle_appender_does_not_make_a_save_a_log_after_a_crash(self) -> None:
        """A shell opens a file in this way to lock it: `exec 9>>file`."""
        script = ('import sys; file = open(sys.argv[1], "wb", buffering=0); file.write(b"{"); idle = open(sys.argv[1], "ab");'
                  'print(flush=True); input(); file.write(b"}"); file.close(); idle.close()')
        writer = self.crash_node_under(script, "config")
        self.assertIn(self.published("config"), (None, b""))  # A shared mount has committed the creation.

        writer.stdin.write(b"\n")
        self.wait_published("config", b"{}")


class Shared(Ordinary):
    OPTIONS = ("--shared",)

    def test_a_redirection_publishes_its_new_file_at_once(self) -> None:
        """Another rank may open the log before a timer has committed its first line."""
        with self.open("log") as log:
            self.addCleanup(os.close, os.dup(log.fileno()))
        self.assertEqual(self.published("log"), b"")

    def test_an_unlock_releases_a_rewrite(self) -> None:
        self.commit_good("model")
        lock = self.open("lock")
        fcntl.flock(lock, fcntl.LOCK_EX)
        self.begin_rewrite("model")
        fcntl.flock(lock, fcntl.LOCK_UN)
        self.assertEqual(self.published("model"), HALF)

    def test_an_unlock_does_not_release_a_save_that_began_without_the_lock(self) -> None:
        self.commit_good("model")
        self.begin_rewrite("model")
        self.open("config").write(b"{")

        lock = self.open("lock")
        fcntl.flock(lock, fcntl.LOCK_EX)
        self.open("guarded", "ab").write(REST)
        fcntl.flock(lock, fcntl.LOCK_UN)
        self.assertEqual([self.published(name) for name in ("model", "config", "guarded")], [GOOD, None, REST])

    def test_an_unlock_after_a_crash_releases_only_the_save_that_began_under_the_lock(self) -> None:
        self.commit_good("earlier", "guarded")
        script = f"""if True:
            import fcntl, os
            os.chdir({self.top!r})
            lock = open("lock", "wb")
            (earlier := open("earlier", "wb", buffering=0)).write({HALF!r})
            fcntl.flock(lock, fcntl.LOCK_EX)
            (guarded := open("guarded", "wb", buffering=0)).write({HALF!r})
            input("locked\\n")
            fcntl.flock(lock, fcntl.LOCK_UN)
            input("unlocked\\n")"""
        writer = self.enterContext(subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))
        self.addCleanup(writer.kill)
        self.assertEqual(writer.stdout.readline(), b"locked\n")

        self.node.kill()
        self.node.start()
        writer.stdin.write(b"\n")
        self.assertEqual(writer.stdout.readline(), b"unlocked\n")
        self.assertEqual([self.published("earlier"), self.published("guarded")], [GOOD, HALF])

    def test_the_close_of_the_writer_s_second_descriptor_does_not_release_a_rewrite(self) -> None:
        self.commit_good("model")
        file = self.begin_rewrite("model")

        self.open("model", "r+b").close()
        self.assertEqual(self.published("model"), GOOD)

        file.write(REST)
        file.close()
        self.assertEqual(self.published("model"), HALF + REST)

    def test_another_program_s_close_releases_a_rewrite_only_if_it_has_written(self) -> None:
        self.commit_good("model")
        self.begin_rewrite("model")
        script = 'import sys; file = open(sys.argv[1], "r+b"); file.write(sys.stdin.buffer.read()); file.close()'

        for data, expected in (b"", GOOD), (REST, REST):
            subprocess.run([sys.executable, "-c", script, f"{self.top}/model"], input=data, check=True)
            self.assertEqual(self.published("model"), expected)

    def test_taking_a_lock_does_not_release_a_rewrite(self) -> None:
        """HDF5 truncates a file, and then locks it. A file from `put` has no id yet."""
        self.commit_good("model")
        with tempfile.NamedTemporaryFile(buffering=0) as source:
            source.write(GOOD)
            self.voter.cli("put", "v", source.name, "/uploaded")
        other = self.enterContext(mounted(self.voter, "v", "--shared", name="other"))

        files = {name: self.open(name) for name in ("model", "uploaded")}
        for file in files.values():
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            file.write(HALF)
        subprocess.run(["true"], pass_fds=[file.fileno() for file in files.values()], check=True)
        self.wait_for_timer()

        for name in files:
            self.assertEqual(self.published(name), GOOD)
            with open(f"{other}/{name}", "rb") as reader, self.assertRaises(BlockingIOError):
                fcntl.flock(reader, fcntl.LOCK_SH | fcntl.LOCK_NB)
        for name, file in files.items():
            file.close()
            self.assertEqual(self.published(name), HALF)

    def test_a_rewrite_that_is_locked_later_follows_the_last_holder(self) -> None:
        """As on a local disk, the holder's writes come after the truncation."""
        self.commit_good("model")
        other = self.enterContext(mounted(self.voter, "v", "--shared", name="other"))
        with open(f"{other}/model", "r+b", buffering=0) as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            file = self.open("model")
            with self.assertRaises(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            self.assertEqual(self.published("model"), GOOD)
            holder.write(REST + REST)

        fcntl.flock(file, fcntl.LOCK_EX)
        file.write(HALF)
        file.close()
        self.assertEqual(self.published("model"), HALF + REST)


class Restarts(Mounted):
    def test_a_mount_that_is_made_again_shows_the_latest_commit(self) -> None:
        """The job has continued on another node, and is now retried on this one."""
        self.commit_good("model")
        other = self.enterContext(mounted(self.voter, "v", name="other"))

        for stop, data in (self.node.stop, HALF), (lambda: crash(self.node), REST):
            stop()
            pathlib.Path(other, "model").write_bytes(data)
            self.voter.cli("commit", other)
            self.node.start().cli("wait", "--mount", self.top)
            self.assertEqual(pathlib.Path(self.top, "model").read_bytes(), data)

    def test_a_mount_that_is_made_again_without_a_quorum_warns(self) -> None:
        self.write("model", b"small")
        self.node.stop()
        self.voter.stop()
        self.node.start().cli("wait", "--mount", self.top)
        self.assertEqual(pathlib.Path(self.top, "model").read_bytes(), b"small")
        self.assertIn("shows the commit from before the restart", self.node.tail(20000))


class BackgroundCommits(Mounted):
    def tick(self) -> None:
        name = os.urandom(4).hex()
        self.write(name, REST)
        self.wait_published(name, REST)

    def test_a_rotation_does_not_overtake_the_save_that_follows_it(self) -> None:
        self.commit_good("older")
        self.node.cli("hold", self.top)  # No timer may come between the removal and the save.
        os.unlink(f"{self.top}/older")
        file = self.begin_rewrite("model")
        self.node.cli("hold", "--release", self.top)

        os.close(os.dup(file.fileno()))
        self.wait_for_timer()
        self.assertEqual(self.published("older"), GOOD)
        file.close()
        self.wait_published("older", None)

    def test_an_earlier_transaction_does_not_release_a_removal(self) -> None:
        """SQLite maps its index, whose pages the kernel writes back only for the next commit."""
        self.commit_good("older")
        self.node.cli("hold", self.top)
        database = self.enterContext(contextlib.closing(sqlite3.connect(f"{self.top}/db", isolation_level=None)))
        database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE t (x)")
        os.unlink(f"{self.top}/older")
        self.begin_rewrite("model")

        self.node.cli("hold", "--release", self.top)
        self.wait_for_timer()
        self.assertEqual(self.published("older"), GOOD)

    def test_neither_an_earlier_save_nor_an_empty_file_delays_a_removal(self) -> None:
        self.commit_good("model", "older")
        self.begin_rewrite("model")
        self.node.cli("hold", self.top)
        os.unlink(f"{self.top}/older")
        self.open("lock")
        self.node.cli("hold", "--release", self.top)

        self.wait_for_timer()
        self.assertEqual((self.published("older"), self.published("model")), (None, GOOD))

    def test_a_file_that_is_saved_without_a_break_still_advances(self) -> None:
        self.commit_good("model")
        file = self.begin_rewrite("model")
        self.tick()
        file.write(REST)
        file.close()
        self.begin_rewrite("model")
        self.wait_published("model", HALF + REST)

    def test_a_database_is_published_with_its_truncated_journal(self) -> None:
        database = self.enterContext(contextlib.closing(sqlite3.connect(f"{self.top}/db", isolation_level=None)))
        database.executescript("PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL; CREATE TABLE t (x)")
        self.node.cli("commit", self.top)
        self.assertNotEqual(self.published("db-wal"), b"")
        database.execute("PRAGMA wal_checkpoint(TRUNCATE)")
        self.wait_published("db-wal", b"")

    def test_the_last_explicit_commit_is_easy_to_restore_after_a_failure(self) -> None:
        self.node.cli("hold", self.top)  # The timer would otherwise add a commit to the log.
        self.commit_good("model")
        script = 'exec >"$0"; printf "\\0half"; exit 1'
        failed = self.node.cli("run", "-v", f"v:{self.top}-run", "--", "sh", "-c", script, f"{self.top}-run/model", check=None)
        self.assertEqual(self.published("model"), b"\0half")

        torn, good = json.loads(self.voter.cli("log", "v", "--json").stdout)["commits"]
        self.assertEqual((torn["background"], good["background"]), (True, False))
        self.assertIn(b"`remora log v PATH`", failed.stderr)
        versions = self.voter.cli("log", "v", "model").stdout.splitlines()
        self.assertEqual([line.endswith(b"(background)") for line in versions], [True, False])

        self.voter.cli("restore", f"v@{good['commit']}", "model")
        self.assertEqual(self.published("model"), GOOD)

    @remora.full("it takes a minute")
    def test_a_long_wait_is_shown(self) -> None:
        self.commit_good("model")
        self.begin_rewrite("model")
        self.assertNotIn(b"waiting", self.node.cli("mounts").stdout)
        wait_for("mounts shows no wait", lambda: time.sleep(1) or b"waiting: model" in self.node.cli("mounts").stdout, seconds=120)
        self.assertIn(f"{self.top}/model has been open", self.node.cli("doctor", check=None).stdout.decode())
        self.assertEqual(self.published("model"), GOOD)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
