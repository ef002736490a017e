"""`status`, `mounts` and `reload` say when a mount or an open file is old, and when a commit has replaced an unseen version."""
import contextlib
import os
import pathlib
import sqlite3
import unittest

from follow_case import Following
from mounting import FUSE, mounted
from remora import wait_for


def output(node, *words):
    result = node.cli(*words)
    return (result.stdout + result.stderr).decode()


def transact(path):
    with contextlib.closing(sqlite3.connect(path, isolation_level=None)) as database:
        for statement in "create table runs(name)", "insert into runs values(0)":
            database.execute(statement)


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class OldViews(Following):
    def assert_both_say(self, node, text):
        for command in "status", "mounts":
            self.assertIn(text, output(node, command))

    def assert_neither_says(self, node, text):
        for command in "status", "mounts":
            self.assertNotIn(text, output(node, command))

    def conflicts(self, node):
        with node.api() as api:
            return [(one["path"], one["loser"], one["winner"]) for one in api.call("node.conflicts")["conflicts"] if one["volume"] == self.v]

    def test_a_mount_is_behind_until_it_reloads(self):
        self.begin()
        self.publish("w", b"1")
        self.voter.cli("tag", self.v, "production")
        latest, tagged = self.mount(), self.mount(volume=f"{self.v}@production", name="tagged")
        self.assert_neither_says(self.cache, "behind")

        self.publish("w", b"2")
        wait_for("status says so", lambda: f"{latest}: 1 commit behind" in output(self.cache, "status"))
        self.assertNotIn(f"{tagged}:", output(self.cache, "status"))

        self.voter.cli("tag", self.v, "production", "--force")
        wait_for("status says so", lambda: f"{tagged}: the tag production has moved" in output(self.cache, "status"))

        for top in latest, tagged:
            self.cache.cli("reload", top)
            self.assertNotIn(f"{top}:", output(self.cache, "status"))

    def test_a_following_mount_names_an_open_file_that_was_replaced(self):
        self.begin()
        self.publish("runs.db", b"one run")
        self.publish("log", b"first line\n" * 100)
        self.publish("untouched", b"the same")
        top = self.mount("--follow")

        with open(f"{top}/runs.db", "r+b", buffering=0) as old, open(f"{top}/log", "rb"), open(f"{top}/untouched", "rb"):
            # A log that grows stays current for its reader.
            self.publish("log", b"first line\n" * 200)
            self.publish("runs.db", b"two runs")
            self.expect(top, "runs.db", b"two runs")
            self.await_state(top, "current")

            self.assertEqual(old.read(), b"one run")
            self.assert_both_say(self.cache, "runs.db is open in a version that has been replaced")
        wait_for("the close clears the note", lambda: self.listed(top)["outdated_files"] == 0)

    def test_a_reload_names_the_open_files_that_it_cannot_update(self):
        self.begin()
        for name in "d/removed", "d/replaced", "unlinked here":
            self.publish(name, b"old")
        self.voter.cli("tag", self.v, "production")
        latest, tagged = self.mount(), self.mount(volume=f"{self.v}@production", name="tagged")

        for top in latest, tagged:
            self.stack.enter_context(open(f"{top}/d/removed", "rb"))
            self.stack.enter_context(open(f"{top}/d/replaced", "rb"))
        self.stack.enter_context(open(f"{latest}/unlinked here", "rb"))
        os.unlink(f"{latest}/unlinked here")

        self.publish("d/replaced", b"new")
        self.voter.cli("rm", self.v, "d/removed")
        self.voter.cli("tag", self.v, "production", "--force")
        for top in latest, tagged, latest:
            self.assertIn("2 files, such as d/removed, are open in versions that have been replaced", output(self.cache, "reload", top))

    def test_both_nodes_report_a_version_that_was_replaced_unseen(self):
        self.begin(alone=True)
        self.publish("index", b"first")
        author = self.stack.enter_context(mounted(self.voter, self.v))
        bystander = self.mount()
        pathlib.Path(author, "index").write_bytes(b"with the fix")
        self.voter.cli("commit", author)
        self.assert_neither_says(self.voter, "conflict")

        pathlib.Path(bystander, "index").write_bytes(b"without it")
        self.cache.cli("commit", bystander)

        for node, top in (self.voter, author), (self.cache, bystander):
            said = output(node, "reload", top)
            self.assertRegex(said, f"conflict at index, .*: cache replaced a version by {self.voter.name} without seeing it")
            self.assertNotIn("conflict", output(node, "reload", top))
            self.assert_both_say(node, "conflict at index")
            self.assertEqual(self.conflicts(node), [("index", self.voter.name, "cache")])
        self.assertIn(f'version_replaced volume={self.v} path="index" node=cache', self.voter.tail())

    def test_a_writer_that_has_ended_is_reported_and_only_real_losses_are(self):
        self.begin()
        with self.cache.api() as api:
            late = api.view(self.v)
            self.voter.cli("put", self.v, "-", "/d/result", input=b"of the first writer")
            self.publish("d/same", b"the same bytes")

            api.write(late, "d/same", b"the same bytes")
            api.write(late, "d/result", b"of the second writer")
            api.write(late, "d/own", b"of the second writer")
            api.commit(late)

        self.api.reload(self.view)
        self.assertEqual(self.conflicts(self.voter), [("d/result", self.voter.name, "cache")])
        self.assertIn(f"{self.v}: conflict at d/result", output(self.voter, "status"))

    def test_a_database_is_named_only_if_its_transactions_make_commits(self):
        self.begin()
        top, manual = self.mount(), self.mount("--commit", "manual", name="manual")
        os.mkdir(f"{top}/sub")
        transact(f"{top}/sub/quick.db")
        transact(f"{manual}/quick.db")
        # The switch to a write-ahead log is itself a transaction with a journal.
        with contextlib.closing(sqlite3.connect(f"{top}/logged.db")) as database:
            database.execute("pragma journal_mode=WAL")
        transact(f"{top}/logged.db")
        self.assert_neither_says(self.cache, "SQLite")

        transact(f"{top}/slow.db")
        self.assert_both_say(self.cache, "each transaction of the SQLite database slow.db makes a commit")
        self.assertEqual(self.cache.tail(1 << 20).count(f'database_commits path="{top}" file="slow.db"'), 1)

    def test_the_default_of_run_is_shown_by_its_name(self):
        self.begin()
        place = os.path.join(self.cache.directory, "place")
        mounts = self.cache.program, "--socket", self.cache.socket, "mounts"

        self.assertIn("rw, success", output(self.cache, "run", "-v", f"{self.v}:{place}:commit=success", "--", *mounts))
        self.assertIn("rw, auto", output(self.cache, "run", "-v", f"{self.v}:{place}", "--", *mounts))
        self.assertRegex(output(self.cache, "run", "-v", f"{self.v}:{place}:commit=success", "--", *mounts, "--json"), '"commit": ?"manual"')


if __name__ == "__main__":
    unittest.main()
