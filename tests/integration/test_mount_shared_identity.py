"""Working directories, directory descriptors and open files stay with their objects while other nodes change the tree."""
import contextlib
import errno
import os
import shutil
import signal
import sys
import unittest

from mountd import USER, owned_directory, unprivileged_node
from mounting import FUSE, KERNEL, mounted
from remora import Cluster, full
from restarts import Service
from shared_mounts import (CACHE_TIME, RENAME_EXCHANGE, RENAME_NOREPLACE, SharedMounts, errno_of, read,
                           rename2, write)

APPEND = os.O_CREAT | os.O_WRONLY | os.O_APPEND
# The flags of a rename after move_both, its error, and where the source's file is then.
RENAMES_OF_MOVED = ((0, 0, "right/target/f"), (RENAME_EXCHANGE, 0, "right/target/f"),
                    (RENAME_NOREPLACE, errno.EEXIST, "left/source/f"))


def files(top):
    return {os.path.relpath(f"{parent}/{name}", top): read(f"{parent}/{name}") for parent, _, names in os.walk(top) for name in names}


def move_both(test, theirs, ours):
    """Another node moves two directories that our kernel knows to left/source and right/target."""
    for path in "old/source", "old/target", "left", "right":
        os.makedirs(f"{theirs}/{path}")
    write(f"{theirs}/old/source/f", b"")

    for name, parent in ("source", "left"), ("target", "right"):
        test.addCleanup(os.close, os.open(f"{ours}/old/{name}", os.O_PATH))
        os.rename(f"{theirs}/old/{name}", f"{theirs}/{parent}/{name}")


class Identity(SharedMounts):
    VOTERS = 1

    def enter(self, path):
        self.addCleanup(os.chdir, os.path.dirname(self.a))
        os.chdir(path)

    def cli(self, command, *words, **options):
        self.cluster[1].cli(command, self.volume, *words, **options)

    def assert_working_directory_is_stale(self):
        calls = (write, "f", b"late"), (read, "f"), (os.mkdir, "d"), (os.unlink, "f"), (os.listdir, ".")
        self.assertEqual([errno_of(*call) for call in calls], [errno.ESTALE] * len(calls))

    def test_a_working_directory_follows_renames_and_exchanges(self):
        os.makedirs(f"{self.a}/jobs/run")
        self.enter(f"{self.b}/jobs/run")
        os.rename(f"{self.a}/jobs/run", f"{self.a}/jobs/old")
        os.mkdir(f"{self.a}/jobs/run")
        write("1", b"")
        os.rename(f"{self.a}/jobs", f"{self.a}/done")
        write("2", b"", "xb")
        rename2(f"{self.a}/done/old", f"{self.a}/done/run", RENAME_EXCHANGE)
        os.rename("2", "3")
        self.assertEqual(sorted(files(self.c)), ["done/run/1", "done/run/3"])
        self.assertEqual({os.stat(f"{top}/done/run").st_ino for top in self.tops}, {os.stat(".").st_ino})
        self.assertEqual(os.listxattr("."), [])

    @unittest.skipIf(CACHE_TIME, "the parent is cached too")
    def test_a_moved_working_directory_has_its_new_parent(self):
        os.makedirs(f"{self.a}/running/job/step")
        os.mkdir(f"{self.a}/done")
        self.enter(f"{self.b}/running/job/step")
        os.rename(f"{self.a}/running/job", f"{self.a}/done/job")
        write("../../result", b"1")
        self.assertEqual((files(self.c), os.getcwd()), ({"done/result": b"1"}, f"{self.b}/done/job/step"))

    @unittest.skipIf(CACHE_TIME, "the parent is cached too")
    def test_a_program_in_its_own_namespace_gets_the_new_parent_too(self):
        place = f"{self.cluster.directory}/{self.volume}-run"
        script = f"cd {place} && mkdir job done && cd job && mv {self.a}/job {self.a}/done && echo 1 >../result"
        self.cluster[2].cli("run", "-v", f"{self.volume}:{place}:shared", "--", "sh", "-c", script)
        self.assertEqual(files(self.c), {"done/result": b"1\n"})

    @unittest.skipIf(CACHE_TIME or KERNEL < (5, 15), "the parent is cached too, or the kernel cannot mount a connection twice")
    def test_a_mount_whose_own_path_has_changed_gets_the_new_parent_too(self):
        os.mkdir(base := f"{self.cluster.directory}/{self.volume}-base")
        self.mount(self.cluster[3], f"{self.volume}-base/top")
        os.rename(base, f"{base}-moved")
        self.addCleanup(os.rename, f"{base}-moved", base)
        for name in "job", "done":
            os.mkdir(f"{self.a}/{name}")
        self.enter(f"{base}-moved/top/job")
        os.rename(f"{self.a}/job", f"{self.a}/done/job")
        write("../result", b"1")
        self.assertEqual(files(self.b), {"done/result": b"1"})

    def test_nodes_take_turns_at_moving_a_directory(self):
        """The kernel still has it in its old parent."""
        os.mkdir(base := f"{self.cluster.directory}/{self.volume}-base")
        self.mount(self.cluster[3], f"{self.volume}-base/top")
        os.rename(base, f"{base}-moved")
        self.addCleanup(os.rename, f"{base}-moved", base)
        for state in "todo", "running", "done":
            os.mkdir(f"{self.a}/{state}")
        for job, top in ("idle", self.b), ("held", self.b), ("unreachable", f"{base}-moved/top"):
            os.mkdir(f"{top}/todo/{job}")
            if job == "held":
                self.open(f"{top}/todo/{job}", os.O_RDONLY)
            os.rename(f"{self.a}/todo/{job}", f"{self.a}/running/{job}")
            os.rename(f"{top}/running/{job}", f"{top}/done/{job}")
        self.assertEqual(sorted(os.listdir(f"{self.c}/done")), ["held", "idle", "unreachable"])

    @unittest.skipIf(CACHE_TIME, "the first call may fail with ESTALE")
    def test_a_directory_is_renamed_onto_another_after_other_nodes_have_moved_both(self):
        """The kernel learns of one move in each attempt, and repeats the call only once."""
        for flags, error, left in RENAMES_OF_MOVED:
            for is_relative in False, True:
                with self.subTest(flags=flags, is_relative=is_relative):
                    job = f"{flags}-{is_relative}"
                    move_both(self, f"{self.a}/{job}", f"{self.b}/{job}")

                    self.enter(f"{self.b}/{job}/left")
                    source = "source" if is_relative else f"{self.b}/{job}/left/source"
                    self.assertEqual(errno_of(rename2, source, f"{self.b}/{job}/right/target", flags), error)
                    self.assertEqual(list(files(f"{self.c}/{job}")), [left])

    def test_a_directory_that_is_made_again_is_another_one(self):
        makers = {"mkdir": lambda: os.mkdir(f"{self.a}/run"), "put": lambda: self.cli("put", "-", "/run/f", input=b"")}
        for first in makers:
            for second in makers:
                with self.subTest(first=first, second=second):
                    makers[first]()
                    self.enter(f"{self.b}/run")
                    shutil.rmtree(f"{self.a}/run")
                    makers[second]()
                    write(f"{self.a}/run/f", b"new")
                    self.assert_working_directory_is_stale()
                    self.assertEqual(files(self.b), {"run/f": b"new"})
                    shutil.rmtree(f"{self.a}/run")

    def test_a_directory_without_an_id_outlasts_new_attributes_and_the_rename_of_its_parent(self):
        os.mkdir(f"{self.a}/top")
        self.cli("put", "-", "/top/data/f", input=b"put")
        self.enter(f"{self.b}/top/data")
        os.chmod(f"{self.a}/top/data", 0o700)
        os.utime(f"{self.a}/top/data", (5, 5))
        os.rename(f"{self.a}/top", f"{self.a}/moved")
        os.rename(f"{self.b}/moved/data", f"{self.b}/own")
        self.assertEqual(read("f"), b"put")

    def test_a_restored_directory_is_not_the_original(self):
        os.mkdir(f"{self.a}/run")
        write(f"{self.a}/run/f", b"1")
        self.cli("tag", "before")
        self.enter(f"{self.b}/run")
        os.rename(f"{self.a}/run", f"{self.a}/old")
        self.cluster[1].cli("restore", f"{self.volume}@before", "/run")
        write("f", b"2", "ab")
        self.assertEqual(files(self.b), {"run/f": b"1", "old/f": b"12"})
        shutil.rmtree(f"{self.a}/old")
        self.assert_working_directory_is_stale()

    def test_a_new_file_does_not_reach_the_successor_of_its_directory(self):
        os.mkdir(f"{self.a}/run")
        held = self.open(f"{self.b}/run/log", APPEND)
        shutil.rmtree(f"{self.a}/run")
        os.mkdir(f"{self.a}/run")
        self.assertIn(errno.ESTALE, (errno_of(os.write, held, b"old"), errno_of(os.fsync, held)))
        self.assertEqual((files(self.b), files(self.c)), ({}, {}))

    def test_a_new_file_stays_open_when_it_takes_the_id_of_another_creation(self):
        for name in "d", "moved":
            os.makedirs(f"{self.a}/d", exist_ok=True)
            held = self.open(f"{self.b}/d/{name}", APPEND)
            os.write(held, b"1")
            write(f"{self.a}/d/{name}", b"", "ab")
            os.rename(f"{self.a}/d", f"{self.a}/{name}")
            os.fsync(held)
            os.write(held, b"2")
            os.fsync(held)
            self.assertEqual(read(f"{self.c}/{name}/{name}"), b"12")

    def test_a_file_with_hard_links_lives_as_long_as_its_last_name(self):
        write(f"{self.a}/f", b"0")
        held = self.open(f"{self.b}/f", APPEND)
        os.write(held, b"1")
        os.link(f"{self.a}/f", f"{self.a}/g")
        os.unlink(f"{self.a}/f")
        write(f"{self.a}/g", b"1", "ab")
        os.fsync(held)
        os.write(held, b"2")
        os.rename(f"{self.a}/g", f"{self.a}/h")
        os.fsync(held)
        self.assertEqual(files(self.c), {"h": b"0112"})
        os.unlink(f"{self.a}/h")
        self.assertIn(errno.ESTALE, (errno_of(os.write, held, b"3"), errno_of(os.fsync, held)))
        self.assertEqual((files(self.b), files(self.c)), ({}, {}))

    @unittest.skipIf(CACHE_TIME, "fstat may be as old as the cache time")
    def test_fstat_is_current_after_a_call_that_has_ended_at_its_lookup(self):
        write(f"{self.a}/f", b"old")
        fd = self.open(f"{self.b}/f", os.O_RDONLY)
        self.assertEqual(errno_of(os.mkdir, f"{self.b}/f"), errno.EEXIST)
        write(f"{self.a}/f", b"er", "ab")
        self.assertEqual(os.fstat(fd).st_size, 5)

    @full("a thousand commits")
    def test_an_idle_mount_follows_more_commits_than_it_reads(self):
        os.mkdir(f"{self.a}/run")
        write(f"{self.a}/log", b"1")
        self.enter(f"{self.b}/run")
        log, root = self.open(f"{self.b}/log", APPEND), self.open(self.a, os.O_RDONLY)
        for name in "run", "log":
            os.rename(f"{self.a}/{name}", f"{self.a}/{name}.1")
        for i in range(1001):
            os.utime(root, (i, i))
        write("f", b"")
        os.write(log, b"2")
        os.fsync(log)
        self.assertEqual(files(self.c), {"run.1/f": b"", "log.1": b"12"})

    def test_an_object_that_leaves_a_mounted_subdirectory_is_stale(self):
        os.makedirs(f"{self.a}/sub/run")
        self.enter(self.mount(self.cluster[2], f"{self.volume}-sub", sub=":sub") + "/run")
        os.rename(f"{self.a}/sub/run", f"{self.a}/sub/old")
        write("f", b"1")
        os.rename(f"{self.a}/sub/old", f"{self.a}/out")
        self.assert_working_directory_is_stale()
        self.assertEqual(files(self.c), {"out/f": b"1"})


class WithHelper(unittest.TestCase):
    """As in a sidecar, the node has no privileges, and its notifier has no access to the mount."""

    def setUp(self):
        node, self.helper = self.enterContext(unprivileged_node())
        base = owned_directory(f"{node.directory}/private")
        os.chmod(base, 0o700)
        self.theirs, self.ours = (owned_directory(f"{base}/{name}") for name in ("theirs", "ours"))
        for top in self.theirs, self.ours:
            node.cli("mount", "v", top, "--shared", "--uid", str(USER))

        os.makedirs(f"{self.theirs}/running/job")
        os.mkdir(f"{self.theirs}/done", 0o700)
        self.job = os.open(f"{self.ours}/running/job", os.O_PATH)
        self.addCleanup(os.close, self.job)

    def create(self, path):
        os.close(os.open(path, APPEND, dir_fd=self.job))

    @unittest.skipIf(KERNEL < (5, 15), "needs Linux 5.15")
    def test_a_moved_directory_has_its_new_parent(self):
        os.rename(f"{self.theirs}/running/job", f"{self.theirs}/done/job")
        self.create("../result")
        self.assertEqual(files(self.theirs), {"done/result": b""})

    def test_without_a_lookup_only_the_way_to_the_old_parent_fails(self):
        self.helper.stop()
        self.addCleanup(self.helper.start)
        os.chmod(os.path.dirname(self.ours), 0)
        self.addCleanup(os.chmod, os.path.dirname(self.ours), 0o700)
        os.rename(f"{self.theirs}/running/job", f"{self.theirs}/done/job")
        self.create("log")
        self.assertEqual(errno_of(self.create, "../result"), errno.ESTALE)
        self.assertEqual(os.listdir(f"{self.ours}/running"), [])

        os.stat(f"{self.ours}/done/job")
        self.create("../result")
        self.assertEqual(files(self.theirs), {"done/result": b"", "done/job/log": b""})


class Restarts(unittest.TestCase):
    def test_descriptors_follow_renames_on_both_sides_of_a_restart(self):
        cluster = self.enterContext(contextlib.closing(Cluster(1)))
        cluster[1].start().wait_cluster()
        service = Service(cluster.add("n2"))
        cluster[1].cli("volume", "create", "v")
        theirs, ours = (self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}")) for node in cluster.nodes)
        for stop in signal.SIGKILL, signal.SIGTERM:
            os.makedirs(f"{theirs}/run", exist_ok=True)
            with contextlib.ExitStack() as stack:
                directory = os.open(f"{ours}/run", os.O_PATH)
                stack.callback(os.close, directory)
                log = stack.enter_context(open(f"{ours}/run/log", "ab", buffering=0))
                log.write(b"1")
                write(f"{theirs}/run/gone", b"")
                gone = os.open(f"{ours}/run/gone", APPEND)
                stack.callback(errno_of, os.close, gone)
                os.unlink(f"{theirs}/run/gone")
                write_error = errno_of(os.write, gone, b"1")
                os.rename(f"{theirs}/run", f"{theirs}/seen")
                os.listdir(ours)
                os.rename(f"{theirs}/seen", f"{theirs}/{stop.name}")
                os.mkdir(f"{theirs}/run")
                service.restart(stop)
                self.assertEqual(write_error or errno_of(os.fsync, gone), errno.ESTALE)
                log.write(b"2")
                os.close(os.open("done", APPEND, dir_fd=directory))
            self.assertEqual((files(f"{theirs}/{stop.name}"), files(f"{theirs}/run")), ({"log": b"12", "done": b""}, {}))

    def test_a_rename_finds_two_directories_that_were_moved_before_a_restart(self):
        cluster = self.enterContext(contextlib.closing(Cluster(1)))
        cluster[1].start().wait_cluster()
        service = Service(cluster.add("n2"))
        cluster[1].cli("volume", "create", "v")
        theirs, ours = (self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}"))
                        for node in cluster.nodes)
        move_both(self, theirs, ours)
        os.listdir(ours)  # The node learns of the moves, but its kernel does not.

        service.restart(signal.SIGKILL)
        os.rename(f"{ours}/left/source", f"{ours}/right/target")
        self.assertEqual(list(files(theirs)), ["right/target/f"])

    def test_a_new_file_follows_its_directory_after_the_loss_of_the_map(self) -> None:
        cluster = self.enterContext(contextlib.closing(Cluster(1)))
        cluster[1].start().wait_cluster()
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", "-", "purged", input=b"data")
        cluster[1].cli("purge", "v", "purged", "--force")  # It truncates the log, so only an image can replace a map.
        service = Service(cluster.add("n2"))
        theirs, ours = (self.enterContext(mounted(node, "v", "--shared", name=f"m-{node.name}")) for node in cluster.nodes)
        new = {}
        for name in "renamed", "removed", "unchanged":
            os.mkdir(f"{theirs}/{name}")
            new[name] = os.open(f"{ours}/{name}/f", os.O_CREAT | os.O_WRONLY)
            self.addCleanup(errno_of, os.close, new[name])
            os.write(new[name], b"1")

        supervisor = cluster[2].process.pid
        os.kill(supervisor, signal.SIGSTOP)
        try:
            os.kill(service.pid(), signal.SIGKILL)
            os.rename(f"{theirs}/renamed", f"{theirs}/moved")
            os.rmdir(f"{theirs}/removed")
            os.mkdir(f"{theirs}/renamed")
            os.mkdir(f"{theirs}/removed")
            shutil.rmtree(f"{cluster[2].data}/map")
        finally:
            os.kill(supervisor, signal.SIGCONT)
        cluster[2].wait_ready()

        self.assertEqual([errno_of(os.fsync, fd) for fd in new.values()], [0, errno.ESTALE, 0])
        os.write(new["renamed"], b"2")
        os.fsync(new["renamed"])
        self.assertEqual(files(theirs), {"moved/f": b"12", "unchanged/f": b"1"})


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
