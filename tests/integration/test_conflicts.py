"""Real programs in two mounts never replace each other's later work. The simulations test_world_conflict*.c have the details of the rules."""
import contextlib
import glob
import json
import os
import random
import re
import shutil
import sqlite3
import subprocess
import sys
import time
import unittest

import remora
from mounting import mounted, mounts
from releases import PREVIOUS, needs_previous
from shared_mounts import read, write

TIMER = "--background-commit", "3600"


def append(path, data):
    with open(path, "ab") as file:
        file.write(data)


def kill_during_saves(directory, names):
    program = """if True:
        import os, signal, sys
        for path in sys.argv[1:]:
            os.write(os.open(path, os.O_WRONLY | os.O_TRUNC), b"\\0step ")
        os.kill(os.getpid(), signal.SIGKILL)"""
    assert subprocess.run([sys.executable, "-c", program, *names], cwd=directory).returncode < 0


def insert(path, name):
    with contextlib.closing(sqlite3.connect(path)) as database, database:
        database.execute("create table if not exists trials (name)")
        database.execute("insert into trials values (?)", (name,))


def rows(path):
    with contextlib.closing(sqlite3.connect(path)) as database:
        return [name for (name,) in database.execute("select name from trials")]


class TwoMounts(unittest.TestCase):
    """Each of two caches has a mount, which is never reloaded unless a test does that."""

    program = None

    @classmethod
    def setUpClass(cls):
        cluster = remora.Cluster(1)
        cls.addClassCleanup(cluster.close)
        cls.voter = cluster[1]
        cls.voter.program = cls.program or cls.voter.program
        cluster.start()
        cls.first, cls.second = (cluster.add(name, *TIMER).start() for name in ("first", "second"))
        cls.first.wait_cluster()
        cls.second.wait_cluster()

    def begin(self, prepare):
        """Both mounts show what `prepare` has made in the directory `d`."""
        self.volume = self.id().rsplit(".", 1)[1][:60]
        self.first.cli("volume", "create", self.volume)
        self.a = self.enterContext(mounted(self.first, self.volume, name=f"{self.volume}-a")) + "/d"
        os.mkdir(self.a)
        prepare(self.a)
        self.first.cli("commit", self.a)
        self.b = self.enterContext(mounted(self.second, self.volume, name=f"{self.volume}-b")) + "/d"

    def commit(self, *nodes):
        """As the timer does. Both nodes have all commits before and after, because a prompt save can win against one that its node lacks."""
        for node in nodes:
            node.cli("ls", self.volume)
            with node.api() as api:
                api.call("node.commit_now")
            (self.second if node is self.first else self.first).cli("ls", self.volume)

    def published(self):
        """Returns a directory with all files of the volume."""
        directory = os.path.join(self.enterContext(remora.scratch()), "got")
        self.voter.cli("get", self.volume, "/", directory)
        return directory

    def published_mtimes(self, *names):
        """A new mount is exact, whereas a reload may add a microsecond."""
        with mounted(self.voter, self.volume, name=f"{self.volume}-new") as top:
            return [os.stat(f"{top}/d/{name}").st_mtime_ns for name in names]


@mounts
class Conflicts(TwoMounts):
    def test_attributes_links_and_renames_revert_no_data(self):
        names = "chmod", "touch", "ln", "mv", "sub/file"
        self.begin(lambda top: (os.mkdir(f"{top}/sub"), [write(f"{top}/{name}", b"step 100" * 99) for name in names]))
        for name in names:
            write(f"{self.a}/{name}", b"step 9000" * 99)
        self.commit(self.first)

        subprocess.run("chmod 600 chmod; touch touch; ln ln linked; mv mv moved; mv sub renamed", shell=True, cwd=self.b, check=True)
        self.second.cli("commit", self.b)

        top = self.published() + "/d"
        self.assertEqual({read(f"{top}/{name}") for name in names}, {b"step 9000" * 99})
        self.assertEqual({read(f"{top}/{name}") for name in ("linked", "moved", "renamed/file")}, {b"step 100" * 99})
        self.assertEqual(os.stat(f"{top}/chmod").st_mode & 0o777, 0o600)

    def run_in_both(self, first, second):
        """Each line of `second` gets a background commit, except the last one, whose commit is explicit."""
        subprocess.run(first, shell=True, cwd=self.a, check=True)
        self.commit(self.first)
        for line in second.splitlines():
            self.commit(self.second)
            subprocess.run(line, shell=True, cwd=self.b, check=True)
        self.assertEqual(self.second.cli("commit", "-q", self.b).stderr, b"")

        self.first.cli("reload", self.a)

    def test_a_stale_mount_opens_nothing_that_another_has_closed(self):
        names = "mv", "ln", "overwritten", "replaced", "script", "sub/file"
        self.begin(lambda top: (os.mkdir(f"{top}/sub"), [write(f"{top}/{name}", name.encode()) for name in names]))
        self.run_in_both("umask 022; chmod -R go= *; chown 7 mv; mkdir -m 700 both",
                         "umask 022; mv mv a; mv a moved; ln ln linked; echo new > overwritten;"
                         "sed -i s/r/R/ replaced; chmod u+x script; mv sub renamed; mkdir -p both")

        modes = {"moved": 0o600, "ln": 0o600, "linked": 0o600, "overwritten": 0o600, "replaced": 0o600, "script": 0o700,
                 "renamed": 0o700, "renamed/file": 0o600, "both": 0o700}
        self.assertEqual({name: os.stat(f"{self.a}/{name}").st_mode & 0o777 for name in modes}, modes)
        self.assertEqual(os.stat(f"{self.a}/moved").st_uid, 7)

    def test_a_split_directory_stays_closed(self):
        close, move = "chmod 700 {0}; echo secret > {0}/new", "mv {0} {0}.moved"
        self.begin(lambda top: [os.mkdir(f"{top}/{name}", 0o755) for name in ("early", "late")])
        for top, command in (self.a, close.format("early")), (self.a, move.format("late")), (self.b, move.format("early")), (self.b, close.format("late")):
            subprocess.run(command, shell=True, cwd=top, check=True)
        self.commit(self.first)
        warnings = self.second.cli("commit", self.b).stderr + self.first.cli("commit", self.a).stderr

        self.first.cli("reload", self.a)
        for name in "early", "late":
            self.assertEqual((os.listdir(f"{self.a}/{name}"), os.stat(f"{self.a}/{name}").st_mode & 0o777), (["new"], 0o700), name)
            self.assertIn(name.encode(), warnings)

    def test_a_chmod_reaches_what_another_writer_has_renamed(self):
        def prepare(top):
            subprocess.run("umask 022; mkdir run; echo secret | tee key run/a run/b; touch -r run/a run/b", shell=True, cwd=top, check=True)

        self.begin(prepare)
        mtimes = self.published_mtimes("run")
        self.run_in_both("mv key moved; mv run done", "chmod go= key run run/b; chown 7 key")

        modes = {"moved": 0o600, "done": 0o700, "done/a": 0o644, "done/b": 0o600}
        self.assertEqual({name: os.stat(f"{self.a}/{name}").st_mode & 0o777 for name in modes}, modes)
        self.assertEqual((os.stat(f"{self.a}/moved").st_uid, self.published_mtimes("done")), (7, mtimes))
        self.assertEqual(sorted(os.listdir(self.a)), ["done", "moved"])

    def test_a_chmod_finds_its_files_in_a_renamed_tree_whose_mtimes_are_equal(self):
        script = "umask 022; mkdir -p run/a run/b; echo same | tee run/a/f run/b/f run/log single; find run -exec touch -d @9 {} +"
        self.begin(lambda top: subprocess.run(script, shell=True, cwd=top, check=True))
        subprocess.run("mv single linked", shell=True, cwd=self.a, check=True)
        self.commit(self.first)
        self.run_in_both("echo more >> run/log; mv run done; ln linked other", "chmod go= run run/b run/b/f run/log single")

        modes = {"done": 0o700, "done/a": 0o755, "done/a/f": 0o644, "done/b": 0o700, "done/b/f": 0o600, "done/log": 0o600, "other": 0o600}
        self.assertEqual({name: os.stat(f"{self.a}/{name}").st_mode & 0o777 for name in modes}, modes)

    def test_a_chmod_or_chown_opens_no_file_that_it_has_not_meant(self):
        script = "umask 027; for name in secret replaced removed; do echo $name > $name; done; cp -p removed backup"
        self.begin(lambda top: subprocess.run(script, shell=True, cwd=top, check=True))
        subprocess.run("mv replaced taken", shell=True, cwd=self.a, check=True)
        self.commit(self.first)
        self.run_in_both("mv secret kept; echo other > taken; rm removed; chmod 440 backup",
                         "mv secret public; echo redacted > public; chmod 644 public; chgrp 7 replaced removed")

        found = {name: os.stat(f"{self.a}/{name}") for name in ("kept", "taken", "backup")}
        self.assertEqual({name: (status.st_mode & 0o007, status.st_gid) for name, status in found.items()}, dict.fromkeys(found, (0, os.getgid())))

    def test_both_names_get_a_chmod_if_both_writers_rename(self):
        self.begin(lambda top: subprocess.run("umask 022; echo 1 > first; echo 2 > second", shell=True, cwd=top, check=True))
        self.run_in_both("chmod 600 first; mv first a1; mv second a2", "chmod 600 second; mv first b1; mv second b2")

        self.assertEqual({name: os.stat(f"{self.a}/{name}").st_mode & 0o777 for name in os.listdir(self.a)}, dict.fromkeys(("a1", "a2", "b1", "b2"), 0o600))

    def test_a_chown_of_a_removed_tree_does_not_reach_its_renamed_copy(self):
        self.begin(lambda top: subprocess.run("mkdir alice; echo same > alice/f; cp -a alice bob", shell=True, cwd=top, check=True))
        self.run_in_both("rm -r alice; mv bob moved", "chown -R 7 alice")

        self.assertEqual([os.stat(f"{self.a}/{name}").st_uid for name in ("moved", "moved/f")], [os.getuid()] * 2)

    def test_a_directory_that_goes_away_and_back_keeps_the_mtime_of_its_last_change(self):
        self.begin(lambda top: subprocess.run("mkdir live idle dated; touch -d @9 live idle dated", shell=True, cwd=top, check=True))
        write(f"{self.a}/live/new", b"")
        self.commit(self.first)
        (changed,) = self.published_mtimes("live")

        self.run_in_both("true", "for name in live idle dated; do mv $name away; mv away $name; done; touch -d @5 dated")
        self.assertEqual(self.published_mtimes("live", "idle", "dated"), [changed, 9 * 10**9, 5 * 10**9])

    def split(self, *names):
        """Both mounts show only the remainder of each directory, with the file `new`."""
        self.begin(lambda top: [os.mkdir(f"{top}/{name}", 0o700) for name in names])
        for name in names:
            os.rmdir(f"{self.a}/{name}")
            write(f"{self.b}/{name}/new", b"new")
        self.second.cli("commit", self.b)
        self.first.cli("commit", self.a)
        self.first.cli("reload", self.a)
        self.second.cli("reload", self.b)

    def test_a_change_in_a_split_directory_moves_no_other_mtime(self):
        self.split("overwritten", "added", "closed", "touched")
        names = ".", "overwritten", "closed"
        before, shown = self.published_mtimes(*names), os.stat(self.b).st_mtime_ns

        self.run_in_both("echo again > overwritten/new; touch added/more; chmod 500 closed; touch touched", "true")
        self.second.cli("reload", self.b)
        self.assertEqual((self.published_mtimes(*names), os.stat(self.b).st_mtime_ns), (before, shown))

    def test_a_write_in_a_split_directory_undoes_no_chmod(self):
        self.split("early", "late")
        self.run_in_both("chmod 755 early; touch late/more", "touch early/more; chmod 755 late")

        self.assertEqual([os.stat(f"{self.a}/{name}").st_mode & 0o777 for name in ("early", "late")], [0o755, 0o755])

    def test_a_reload_does_not_let_a_write_in_a_split_directory_undo_a_stale_chmod(self):
        self.begin(lambda top: os.mkdir(f"{top}/run", 0o755))
        stale = self.enterContext(mounted(self.first, self.volume, name=f"{self.volume}-stale")) + "/d"
        os.rmdir(f"{self.a}/run")
        write(f"{self.b}/run/new", b"new")
        self.commit(self.second, self.first)
        self.second.cli("reload", self.b)

        write(f"{self.b}/run/more", b"more")
        os.chmod(f"{stale}/run", 0o700)
        self.commit(self.first)
        self.second.cli("reload", self.b)
        self.commit(self.second)

        for node, top in (self.first, self.a), (self.second, self.b):
            node.cli("reload", top)
            self.assertEqual((sorted(os.listdir(f"{top}/run")), os.stat(f"{top}/run").st_mode & 0o777), (["more", "new"], 0o700))

    def test_an_uncommitted_write_in_a_split_directory_hides_no_chmod(self):
        self.split("written", "closed")
        subprocess.run("touch written/more; chmod 500 closed", shell=True, cwd=self.b, check=True)
        subprocess.run("chmod 755 written; touch closed/more", shell=True, cwd=self.a, check=True)
        self.commit(self.first)

        self.second.cli("reload", self.b)
        self.assertEqual([os.stat(f"{self.b}/{name}").st_mode & 0o777 for name in ("written", "closed")], [0o755, 0o500])

    def test_a_reload_does_not_bring_back_a_split_directory_that_has_moved(self):
        self.begin(lambda top: (os.makedirs(f"{top}/run/logs"), write(f"{top}/run/logs/out", b"old")))
        shutil.rmtree(f"{self.a}/run")
        self.commit(self.first)
        write(f"{self.b}/run/logs/out", b"saved")
        self.second.cli("commit", self.b)
        self.second.cli("reload", self.b)

        append(f"{self.b}/run/logs/out", b"more")
        os.rename(f"{self.b}/run", f"{self.b}/done")
        self.first.cli("put", self.volume, "-", "/news", input=b"")
        self.second.cli("reload", self.b)
        self.assertEqual(os.listdir(self.b), ["done"])

    def test_a_directory_is_not_opened_by_another_at_its_path(self):
        self.begin(lambda top: os.mkdir(f"{top}/private", 0o700))
        self.run_in_both("mv private theirs; mkdir -m 755 private both", "mv private ours; mkdir -m 770 both")

        self.assertEqual([os.stat(f"{self.a}/{name}").st_mode & 0o777 for name in ("ours", "both")], [0o700, 0o750])

    def test_a_renamed_file_or_directory_takes_no_other_ones_owner(self):
        self.begin(lambda top: subprocess.run("umask 022; echo old > file; mkdir run", shell=True, cwd=top, check=True))
        self.run_in_both("rm file; echo new > file; mkdir -m 700 done; chown 7 file done", "mv file kept; mv run done")

        self.assertEqual([os.stat(f"{self.a}/{name}").st_uid for name in ("kept", "done")], [os.getuid()] * 2)

    def test_a_stale_replacement_restores_no_setuid(self):
        self.begin(lambda top: subprocess.run("echo old > tool; chmod 4755 tool", shell=True, cwd=top, check=True))
        self.run_in_both("chmod u-s tool", "sed -i s/old/new/ tool")

        self.assertEqual((read(f"{self.a}/tool"), os.stat(f"{self.a}/tool").st_mode & 0o7777), (b"new\n", 0o755))

    def test_appends_merge_in_a_file_that_was_renamed_away_and_back(self):
        names = "hops", "commit", "linked", "late", "touched"
        self.begin(lambda top: [write(f"{top}/{name}", b"head\n") for name in names])
        self.run_in_both("for name in *; do echo first >> $name; done",
                         "echo second >> commit; mv commit a; mv late b; mv touched c\ntouch c\n"
                         "mv a commit; mv b late; echo second >> late; mv c touched; echo second >> touched\n"
                         "echo second >> hops; mv hops a; mv a b; mv b hops; echo second >> linked; ln linked other; mv linked a; mv a b; mv b linked")

        self.assertEqual({name: read(f"{self.a}/{name}") for name in names}, dict.fromkeys(names, b"head\nfirst\nsecond\n"))

    def test_a_rotation_keeps_the_lines_that_it_has_not_seen(self):
        self.begin(lambda top: [write(f"{top}/{name}", b"head\n") for name in ("empty", "created", "opened", "alone")])
        self.run_in_both("for name in empty created opened; do echo first >> $name; done",
                         "for name in *; do mv $name $name.1; done; touch empty created; for name in created opened alone; do echo second >> $name; done\n"
                         "echo third >> opened")

        expected = {"empty": b"head\nfirst\n", "created": b"head\nfirst\nsecond\n", "opened": b"head\nfirst\nsecond\nthird\n", "alone": b"second\n"}
        expected |= {f"{name}.1": b"head\n" for name in expected}
        self.assertEqual({name: read(f"{self.a}/{name}") for name in os.listdir(self.a)}, expected)

    def test_an_explicit_commit_reports_no_version_whose_data_is_kept(self):
        self.begin(lambda top: [write(f"{top}/{name}", name.encode()) for name in ("removed", "equal")])
        self.run_in_both("ln removed kept; echo same > equal", "rm removed; echo same > equal")

        self.assertEqual({name: read(f"{self.a}/{name}") for name in os.listdir(self.a)}, {"kept": b"removed", "equal": b"same\n"})

    def test_a_save_counts_for_the_hard_link_through_which_it_was_opened(self):
        def link(top):
            for name in "early", "late":
                write(f"{top}/{name}", b"step 100")
                os.link(f"{top}/{name}", f"{top}/{name}-best")

        def save(name):
            """The kernel has both names, and has looked up the other one last."""
            os.stat(f"{self.b}/{name}")
            os.stat(f"{self.b}/{name}-best")
            write(f"{self.b}/{name}", b"saved")

        self.begin(link)
        save("early")
        self.first.cli("ls", self.volume)  # The clocks count milliseconds.
        for name in "early", "late":
            write(f"{self.a}/tmp", b"replaced")
            os.rename(f"{self.a}/tmp", f"{self.a}/{name}")
        self.commit(self.first)
        save("late")
        self.commit(self.second)

        top = self.published()
        self.assertEqual([read(f"{top}/d/{name}") for name in ("early", "late")], [b"replaced", b"saved"])
        self.assertEqual([read(path) for path in glob.glob(f"{top}/lost+found-*/d/*")], [b"saved"])

    def test_lines_outlive_the_only_hard_link_that_they_have_reached(self):
        head = b"head\n" * 9999
        self.begin(lambda top: (write(f"{top}/log", head), os.link(f"{top}/log", f"{top}/copy")))
        os.remove(f"{self.a}/log")
        self.commit(self.first)

        append(f"{self.b}/log", b"line\n")
        self.second.cli("commit", self.b)
        self.assertEqual(read(self.published() + "/d/copy"), head + b"line\n")

        os.remove(f"{self.b}/copy")
        result = self.second.cli("commit", self.b, check=6)
        self.assertIn(b"lost+found-", result.stderr)
        self.assertEqual([read(path) for path in glob.glob(f"{self.published()}/lost+found-*/d/log")], [head + b"line\n"])

    def test_a_database_conflicts_although_its_writer_has_linked_it(self):
        self.begin(lambda top: insert(f"{top}/study.db", "zero"))
        os.link(f"{self.b}/study.db", f"{self.b}/backup")
        self.commit(self.second)
        insert(f"{self.a}/study.db", "one")
        self.commit(self.first)

        insert(f"{self.b}/study.db", "two")
        self.second.cli("commit", self.b, check=6)
        top = self.published()
        self.assertEqual(rows(f"{top}/d/study.db"), ["zero", "one"])
        self.assertEqual([rows(path) for path in glob.glob(f"{top}/lost+found-*/d/study.db")], [["zero", "two"]])

    def test_all_lines_reach_a_log_that_both_writers_link_at_random(self):
        """Each writer makes and removes a link of its own, as a job does that keeps a snapshot with `cp -al`."""
        seeds = range(1500 if remora.LONG else 100)
        self.begin(lambda top: [write(f"{top}/log-{seed}", b"head\n") for seed in seeds])

        for seed in seeds:
            draws, steps, lines = random.Random(seed), [], [b"head"]
            for turn in range(12):
                name, node, top = draws.choice([("a", self.first, self.a), ("b", self.second, self.b)])
                step = draws.choice(["append", "append", "link", "link", "commit", "commit", "reload"])
                steps.append(f"{name} {step}")
                log = f"{top}/log-{seed}"
                if step == "append":
                    lines.append(b"%d" % turn)
                    append(log, lines[-1] + b"\n")
                elif step == "link" and os.path.exists(f"{log}-{name}"):
                    os.remove(f"{log}-{name}")
                elif step == "link":
                    os.link(log, f"{log}-{name}")
                else:
                    node.cli(step, top, check=None)

            for node, top in (self.first, self.a), (self.second, self.b):
                node.cli("commit", top, check=None)
            with self.subTest(seed=seed, steps=steps):
                self.assertCountEqual(self.voter.cli("cat", self.volume, f"/d/log-{seed}").stdout.split(), lines)
        self.assertEqual(glob.glob(f"{self.published()}/lost+found-*/d/*"), [])

    def begin_with_earlier_changes_of_linked_files(self):
        """Each file has another history in the second mount, and then gets a later version in the first. Returns their names."""
        def link(path):
            os.link(path, f"{path}.best")

        def save(path):
            write(path, b"\0step 200")

        def relink(path):
            os.unlink(path)
            os.link(f"{path}.best", path)

        committed_link = {"idle": [], "saved": [save], "saved-often": [save] * 100, "touched": [os.utime], "relinked": [relink]}
        new_link = {"linked": [link], "linked-touched": [link, os.utime], "linked-saved": [link, save], "saved-linked": [save, link]}
        histories = committed_link | new_link

        def prepare(top):
            for name in histories:
                write(f"{top}/{name}", b"\0step 100")
            for name in committed_link:
                link(f"{top}/{name}")

        self.begin(prepare)
        for name, history in histories.items():
            for change in history:
                change(f"{self.b}/{name}")
        self.save_by_rename(histories, b"\0step 9000")
        return list(histories)

    def save_by_rename(self, names, data):
        time.sleep(0.01)  # The times of writes are milliseconds.
        for name in names:
            write(f"{self.a}/tmp", data)
            os.rename(f"{self.a}/tmp", f"{self.a}/{name}")
        self.commit(self.first)

    def assert_published(self, names, data):
        top = self.published()
        self.assertEqual({name: read(f"{top}/d/{name}") for name in names}, dict.fromkeys(names, data))

    def test_an_unfinished_save_through_a_hard_link_brings_no_old_data_back(self):
        names = self.begin_with_earlier_changes_of_linked_files()

        with contextlib.ExitStack() as stack:
            files = [stack.enter_context(open(f"{self.b}/{name}", "wb", buffering=0)) for name in names]
            for file in files:
                file.write(b"\0step ")
            self.commit(self.second)
            self.assert_published(names, b"\0step 9000")
            for file in files:
                file.write(b"9100")

        self.commit(self.second)
        self.assert_published(names, b"\0step 9100")

    def test_a_killed_save_through_a_hard_link_brings_no_old_data_back(self):
        names = self.begin_with_earlier_changes_of_linked_files()
        kill_during_saves(self.b, names)

        self.commit(self.second)
        self.assert_published(names, b"\0step 9000")
        self.second.cli("umount", os.path.dirname(self.b), check=None)
        self.second.cli("ls", self.volume)
        self.assert_published(names, b"\0step 9000")

    def test_a_killed_save_through_a_hard_link_leaves_the_finished_one_before_it(self):
        self.begin(lambda top: (write(f"{top}/last", b"\0step 100"), os.link(f"{top}/last", f"{top}/best")))
        write(f"{self.b}/last", b"\0step 200")
        kill_during_saves(self.b, ["last"])

        self.second.cli("umount", os.path.dirname(self.b), check=None)
        self.assert_published(["last", "best"], b"\0step 200")

    def test_a_killed_save_of_a_renamed_file_gets_nothing_from_its_old_path(self):
        self.begin(lambda top: (os.mkdir(f"{top}/run"), write(f"{top}/run/last", b"\0step 100")))
        kill_during_saves(self.b, ["run/last"])
        os.rename(f"{self.b}/run", f"{self.b}/run.old")
        os.mkdir(f"{self.b}/run")
        write(f"{self.b}/run/last", b"\0step 1")
        self.commit(self.second)

        self.second.cli("umount", os.path.dirname(self.b), check=None)
        self.assert_published(["run.old/last"], b"\0step 100")
        self.assert_published(["run/last"], b"\0step 1")

    def test_a_save_of_a_renamed_file_stays_while_its_old_path_is_being_saved(self):
        self.begin(lambda top: write(f"{top}/last", b"\0step 100"))
        os.rename(f"{self.b}/last", f"{self.b}/best")
        write(f"{self.b}/best", b"\0step 200")

        with open(f"{self.b}/last", "wb", buffering=0) as last, open(f"{self.b}/best", "wb", buffering=0) as best:
            last.write(b"\0step ")
            best.write(b"\0step ")
            for number in range(3):
                write(f"{self.b}/notes-{number}", b"finished")
                self.commit(self.second)
                self.assert_published(["best"], b"\0step 200")

    def test_saves_through_hard_links_move_with_a_large_directory(self):
        def prepare(top):
            os.mkdir(f"{top}/new")
            os.mkdir(f"{top}/run")
            for name in "run/last", "new/last", "new/killed", *(f"new/{number}" for number in range(2500)):
                write(f"{top}/{name}", b"\0step 100")
            os.link(f"{top}/new/last", f"{top}/best")
            os.link(f"{top}/new/killed", f"{top}/other")

        self.begin(prepare)
        kill_during_saves(self.b, ["new/killed"])
        write(f"{self.b}/new/last", b"\0step 200")
        with open(f"{self.b}/new/last", "wb", buffering=0) as last, open(f"{self.b}/new/first", "wb", buffering=0) as first:
            last.write(b"\0step ")
            first.write(b"\0step ")
            subprocess.run("ln new/first new/second && rm -r run && mv new run", shell=True, cwd=self.b, check=True)
            self.commit(self.second)
            self.assert_published(["run/last", "best"], b"\0step 200")
            self.assertFalse({"first", "second"} & set(os.listdir(self.published() + "/d/run")))
            last.write(b"300")
            first.write(b"300")

        os.rename(f"{self.b}/run", f"{self.b}/new")
        self.second.cli("umount", os.path.dirname(self.b), check=None)
        self.assert_published(["new/last", "best", "new/first", "new/second"], b"\0step 300")
        self.assert_published(["new/killed", "other"], b"\0step 100")

    def test_a_first_hard_link_during_a_save_brings_no_old_data_back(self):
        names = "committed", "saved"
        self.begin(lambda top: [write(f"{top}/{name}", b"\0step 100") for name in names])
        write(f"{self.b}/saved", b"\0step 200")
        self.save_by_rename(names, b"\0step 9000")

        with contextlib.ExitStack() as stack:
            files = [stack.enter_context(open(f"{self.b}/{name}", "wb", buffering=0)) for name in names]
            for file in files:
                file.write(b"\0step ")
                subprocess.run(["ln", file.name, f"{file.name}.best"], check=True)
            self.commit(self.second)
            self.assert_published(names, b"\0step 9000")
            for file in files:
                file.write(b"9100")

        self.commit(self.second)
        self.assert_published(names, b"\0step 9100")

    def test_status_names_the_hard_link_through_which_a_lost_version_was_saved(self):
        self.begin(lambda top: (write(f"{top}/last", b"step 100"), os.link(f"{top}/last", f"{top}/best")))
        for node, top, data in (self.first, self.a, b"step 200"), (self.second, self.b, b"step 300"):
            os.stat(f"{top}/best")
            write(f"{top}/last", data)
            self.commit(node)

        remora.wait_for("status names the file", lambda: b"d/last" in self.second.cli("status", check=None).stdout)

    def test_a_rename_away_and_back_reverts_no_data(self):
        names = "small", "large", "sub/file"
        old = {name: b"step 100" * (1 if name == "small" else 999) for name in names}

        def prepare(top):
            for turn in "at-once", "in-steps":
                os.makedirs(f"{top}/{turn}/sub")
                for name in names:
                    write(f"{top}/{turn}/{name}", old[name])

        self.begin(prepare)
        paths = [f"{turn}/{name}" for turn in ("at-once", "in-steps") for name in names]
        for path in paths:
            write(f"{self.a}/{path}", b"step 9000")
        self.commit(self.first)

        for turn in "at-once", "in-steps":
            for before, after in ("", ".away"), (".away", ""):
                for name in "small", "large", "sub":
                    os.rename(f"{self.b}/{turn}/{name}{before}", f"{self.b}/{turn}/{name}{after}")
                if turn == "in-steps":
                    self.commit(self.second)

        top = self.published() + "/d"
        self.assertEqual([path for path in paths if read(f"{top}/{path}") != b"step 9000"], [])
        self.assertEqual(glob.glob(f"{top}/*/*.away"), [])

    def test_a_new_empty_file_erases_nothing_unless_it_was_truncated(self):
        self.begin(lambda top: None)
        for name in "touched", "locked", "appended", "truncated":
            write(f"{self.a}/{name}", b"result\n")
        insert(f"{self.a}/db", "first")
        self.commit(self.first)
        write(f"{self.a}/committed-later", b"result\n")

        subprocess.run("touch touched committed-later marker; flock locked true; : >>appended; : >truncated", shell=True, cwd=self.b, check=True)
        with contextlib.closing(sqlite3.connect(f"{self.b}/db")) as database:
            database.execute("select * from sqlite_master")
        self.commit(self.second, self.first)

        top = self.published()
        self.assertEqual(rows(f"{top}/d/db"), ["first"])
        self.assertEqual([read(f"{top}/d/{name}") for name in ("touched", "locked", "appended", "committed-later", "truncated", "marker")],
                         [b"result\n"] * 4 + [b""] * 2)
        self.assertEqual(os.listdir(top), ["d"])

    def test_lines_merge_in_a_log_that_was_created_before_it_was_opened(self):
        self.begin(lambda top: None)
        for node, top in (self.first, self.a), (self.second, self.b):
            subprocess.run(f"touch touched; echo {node.name} >>touched; flock locked sh -c 'echo {node.name} >>locked'", shell=True, cwd=top, check=True)
            self.commit(node)

        top = self.published()
        self.assertEqual([read(f"{top}/d/{name}") for name in ("touched", "locked")], [b"first\nsecond\n"] * 2)

    def test_the_second_creator_of_a_database_in_the_root_leaves_the_first_one_its_rows(self):
        self.begin(lambda top: None)
        insert(f"{self.a}/../db", "first")
        self.commit(self.first)
        insert(f"{self.b}/../db", "second")  # SQLite syncs the directory while the database is empty.
        self.commit(self.second)

        top = self.published()
        self.assertEqual([rows(path) for path in [f"{top}/db", *glob.glob(f"{top}/lost+found-*/db")]], [["first"], ["second"]])

    def test_the_time_of_a_save_is_that_of_its_last_write(self):
        names = "touched", "linked", "dated"
        self.begin(lambda top: [write(f"{top}/{name}", b"old") for name in names])
        write(f"{self.b}/touched", b"earlier")
        with open(f"{self.b}/linked", "wb", buffering=0) as linked, open(f"{self.b}/dated", "wb", buffering=0) as dated:
            for file in linked, dated:
                file.write(b"begun earlier, ")
            self.first.cli("ls", self.volume)  # The clocks count milliseconds.
            for name in names:
                write(f"{self.a}/{name}", b"between")
            self.commit(self.first)
            for file in linked, dated:
                file.write(b"ended later")
        os.link(f"{self.b}/linked", f"{self.b}/best")
        for data in b"first", b"second":  # After a rewrite, a change of times makes a new draft.
            write(f"{self.b}/other", data)
        os.utime(f"{self.b}/touched")
        os.utime(f"{self.b}/dated", (1, 1))
        self.second.cli("ls", self.volume)
        self.commit(self.second)

        top = self.published()
        self.assertEqual([read(f"{top}/d/{name}") for name in names], [b"between"] + [b"begun earlier, ended later"] * 2)
        self.assertEqual([read(path) for path in glob.glob(f"{top}/lost+found-*/d/*")], [b"earlier"])
        self.assertRegex(self.second.cli("status").stdout.decode(), r"conflict at d/touched.*lost\+found-.*/d/touched")

    def test_lines_of_a_large_log_merge_and_each_mount_keeps_its_own(self):
        head = b"".join(b"line %d\n" % i for i in range(300_000))
        self.begin(lambda top: write(f"{top}/log", head))
        merged = head
        for turn in range(3):
            for node, top in (self.first, self.a), (self.second, self.b):
                append(f"{top}/log", b"%s %d\n" % (node.name.encode(), turn))
                append(f"{top}/new", b"%s\n" % node.name.encode())
                merged += b"%s %d\n" % (node.name.encode(), turn)
                self.commit(node)

        top = self.published() + "/d"
        self.assertTrue(read(f"{top}/log") == merged)
        self.assertEqual(read(f"{top}/new"), b"first\nsecond\n" * 3)
        self.assertTrue(read(f"{self.b}/log") == head + b"second 0\nsecond 1\nsecond 2\n")

    def test_lines_merge_although_their_file_gets_links_or_is_renamed_away_and_back(self):
        """The kernel does not say through which name a linked file is written."""
        jobs = ["echo b >>$f; ln $f $f.l; rm $f.l", "ln $f $f.l; echo b >>$f", "ln $f $f.l; sync ..; echo b >>$f; rm $f.l",
                "exec 3>>$f; ln $f $f.l; sync ..; echo b >&3; rm $f.l", "echo b >>$f; mv $f away; mv away $f"]
        self.begin(lambda top: [write(f"{top}/log-{i}", b"head\n") for i in range(len(jobs))])
        for i, job in enumerate(jobs):
            append(f"{self.a}/log-{i}", b"a\n")
            self.commit(self.first)
            subprocess.run(f"set -e; f=log-{i}; {job}", shell=True, cwd=self.b, check=True)
            self.second.cli("commit", self.b)

        top = self.published()
        self.assertEqual([read(f"{top}/d/log-{i}") for i in range(len(jobs))], [b"head\na\nb\n"] * len(jobs))
        self.assertEqual(os.listdir(top), ["d"])

    def test_a_database_that_conflicts_stays_usable_and_fails_the_commit(self):
        self.begin(lambda top: insert(f"{top}/study.db", "zero"))
        insert(f"{self.a}/study.db", "one")
        self.commit(self.first)
        insert(f"{self.b}/study.db", "two")
        self.commit(self.second)
        insert(f"{self.b}/study.db", "three")
        write(f"{self.b}/result", b"done")

        self.assertRegex(self.second.cli("commit", self.b, check=6).stderr.decode(), r"/d/study.db.*lost\+found-")
        self.second.cli("commit", self.b)
        top = self.published()
        self.assertEqual((rows(f"{top}/d/study.db"), read(f"{top}/d/result")), (["zero", "one"], b"done"))
        self.assertEqual([rows(path) for path in glob.glob(f"{top}/lost+found-*/d/study.db")], [["zero", "two", "three"]])
        self.assertEqual(rows(f"{self.b}/study.db"), ["zero", "two", "three"])
        self.assertIn("d/study.db", [conflict["path"] for conflict in json.loads(self.second.cli("status", "--json").stdout)["conflicts"]])

        self.second.cli("reload", self.b)
        insert(f"{self.b}/study.db", "two")
        self.second.cli("commit", self.b)
        self.assertEqual(rows(f"{self.published()}/d/study.db"), ["zero", "one", "two"])

    def test_a_name_that_came_and_went_hides_no_file_after_a_reload(self):
        self.begin(lambda top: None)
        for name in "before", "across":
            write(f"{self.b}/{name}", b"ours")
            write(f"{self.a}/{name}", b"theirs")
        os.remove(f"{self.b}/before")
        self.commit(self.first)

        self.second.cli("reload", self.b)
        self.assertEqual([read(f"{self.b}/{name}") for name in ("before", "across")], [b"theirs", b"ours"])

        # The kernel remembers that the name is missing, and this reload brings no commit.
        os.remove(f"{self.b}/across")
        self.assertEqual((os.path.exists(f"{self.b}/across"), os.listdir(self.b)), (False, ["before"]))
        self.second.cli("reload", self.b)
        self.assertEqual((read(f"{self.b}/across"), sorted(os.listdir(self.b))), (b"theirs", ["across", "before"]))

    def test_a_reader_publishes_nothing_and_spares_the_writers_journal(self):
        def create(top):
            with contextlib.closing(sqlite3.connect(f"{top}/study.db")) as database:
                database.executescript("pragma journal_mode=wal; create table trials (name)")

        self.begin(create)
        writer = self.enterContext(contextlib.closing(sqlite3.connect(f"{self.a}/study.db", isolation_level=None)))
        writer.execute("insert into trials values ('one')")
        self.commit(self.first)

        with contextlib.closing(sqlite3.connect(f"{self.b}/study.db")) as reader:
            self.assertEqual(reader.execute("select name from trials").fetchall(), [])
            self.commit(self.second)
        self.commit(self.second)

        self.first.cli("commit", self.a)
        self.first.cli("reload", self.a)
        writer.execute("insert into trials values ('two')")
        self.commit(self.first)

        top = self.published()
        self.assertEqual((os.listdir(top), sorted(os.listdir(f"{top}/d"))), (["d"], ["study.db", "study.db-wal"]))
        self.assertEqual(rows(f"{top}/d/study.db"), ["one", "two"])


@mounts
class Reports(TwoMounts):
    """The second node's conflicts arise in a background commit, and nothing is left to commit afterwards."""

    def prepare(self, top):
        os.mkdir(f"{top}/sub")
        write(f"{top}/sub/old", b"old")

    def conflict(self, top):
        """`top` is the second node's directory. It gets a copy, a lost version, and a split directory."""
        write(f"{top}/early", b"second")
        self.first.cli("ls", self.volume)  # The clocks count milliseconds.
        for name in "early", "best", "sub/new":
            write(f"{self.a}/{name}", b"first")
        self.first.cli("commit", self.a)
        write(f"{top}/best", b"second")
        shutil.rmtree(f"{top}/sub")
        self.commit(self.second)
        for event in "version_lost", "unseen_files":
            remora.wait_for(f"no {event}", lambda event=event: f"{event} volume={self.volume} " in self.second.tail())

    def assert_reported_once(self, said):
        for warning in rb"d/best was also written elsewhere: ", rb"d/sub was renamed or removed", rb"lost\+found-\S*/d/early":
            self.assertEqual(len(re.findall(warning, said)), 1, said)

    def run_job(self, code):
        self.begin(self.prepare)
        top = f"{self.second.directory}/{self.volume}-job"
        script = f"echo $$; read -r line; exit {code}"
        command = self.second.program, "--socket", self.second.socket, "run", "-v", f"{self.volume}:{top}", "--", "sh", "-c", script
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as job:
            self.conflict(f"/proc/{int(job.stdout.readline())}/root{top}/d")
            said = job.communicate(b"\n")[1]
        self.assertEqual(job.returncode, code, said)
        return said

    def test_the_end_of_a_run_reports_them(self):
        self.assert_reported_once(self.run_job(0))

    def test_the_end_of_a_failed_run_reports_them(self):
        self.assert_reported_once(self.run_job(3))

    def test_an_unmount_reports_them(self):
        self.begin(self.prepare)
        self.conflict(self.b)
        self.assert_reported_once(self.second.cli("umount", os.path.dirname(self.b)).stderr)

    def test_an_unmount_reports_the_loss_in_its_own_commit(self):
        self.begin(self.prepare)
        write(f"{self.a}/best", b"first")
        self.first.cli("commit", self.a)
        write(f"{self.b}/best", b"second")
        self.assertIn(b"d/best was also written elsewhere: ", self.second.cli("umount", os.path.dirname(self.b)).stderr)

    def test_an_empty_commit_reports_them_and_the_unmount_does_not_repeat_that(self):
        self.begin(self.prepare)
        self.conflict(self.b)
        self.assert_reported_once(self.second.cli("commit", self.b).stderr)
        self.assertNotIn(b"warning", self.second.cli("umount", os.path.dirname(self.b)).stderr)

    def test_many_lost_versions_get_a_few_warnings_and_their_number(self):
        self.begin(lambda top: [write(f"{top}/{i}", b"old") for i in range(30)])
        for i in range(30):
            write(f"{self.a}/{i}", b"first")
        self.first.cli("commit", self.a)
        for i in range(30):
            os.remove(f"{self.b}/{i}")

        result = self.second.cli("commit", self.b, "--json")
        self.assertEqual(len(json.loads(result.stdout)["lost"]), 30)
        self.assertEqual(result.stderr.count(b"warning:"), 5 + 1, result.stderr)
        self.assertRegex(result.stderr.decode(), f"30 paths in all .*`remora log {self.volume} --lost`")


@mounts
@needs_previous
class WithAnOlderVoter(Conflicts):
    program = PREVIOUS


if __name__ == "__main__":
    unittest.main()
