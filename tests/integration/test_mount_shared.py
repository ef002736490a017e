"""Shared mounts as programs see them: what one has closed or renamed, all others see at once."""
import errno
import json
import mmap
import os
import sys
import unittest

from mounting import FUSE, mounted
from remora import wait_for
from shared_mounts import SharedMounts, errno_of, read, write

MIB = 1 << 20


class Visibility(SharedMounts):
    def test_a_closed_or_synced_file_is_seen_with_its_size_and_bytes(self):
        """The reader has the missing name, and then each earlier version, in its caches."""
        self.assertFalse(os.path.exists(f"{self.b}/f"))
        for data in b"one", b"two", os.urandom(70000), os.urandom(70000), b"short", b"":
            write(f"{self.a}/f", data)
            self.assertEqual(os.stat(f"{self.c}/f").st_size, len(data))
            self.assertTrue(read(f"{self.b}/f") == data)
        fd = self.open(f"{self.a}/f", os.O_WRONLY)
        for data in b"111", b"222":
            os.pwrite(fd, data, 0)
            os.fsync(fd)
            self.assertEqual(read(f"{self.b}/f"), data)

    def test_changes_of_names_and_attributes_are_seen(self):
        a, b = self.a, self.b
        os.mkdir(f"{a}/d")
        write(f"{b}/d/f", b"data")
        os.link(f"{a}/d/f", f"{a}/g")
        self.assertEqual(os.stat(f"{b}/d/f").st_nlink, 2)
        os.symlink("d/f", f"{a}/s")
        self.assertEqual(read(f"{b}/s"), b"data")
        os.chmod(f"{a}/g", 0o600)
        os.utime(f"{a}/g", ns=(5, 5))
        os.setxattr(f"{a}/g", "user.color", b"red")
        status = os.stat(f"{b}/d/f")
        self.assertEqual((status.st_mode & 0o777, status.st_mtime_ns, os.listxattr(f"{b}/g")), (0o600, 5, ["user.color"]))
        os.truncate(f"{a}/g", 2)
        self.assertEqual(read(f"{b}/d/f"), b"da")
        os.rename(f"{a}/d", f"{a}/e")
        self.assertEqual((os.path.exists(f"{b}/d"), os.listdir(f"{b}/e")), (False, ["f"]))
        os.unlink(f"{a}/e/f")
        os.rmdir(f"{b}/e")
        self.assertEqual(sorted(os.listdir(a)), ["g", "s"])

    def test_attributes_of_a_file_that_is_being_written_are_committed_with_its_data(self):
        fd = self.open(f"{self.a}/f", os.O_CREAT | os.O_WRONLY)
        before = self.commits()
        os.write(fd, b"data")
        os.fchmod(fd, 0o600)
        os.setxattr(fd, "user.note", b"set")
        os.utime(fd, (5, 5))
        os.fsync(fd)
        status = os.stat(f"{self.b}/f")
        self.assertEqual((status.st_mode & 0o777, status.st_mtime, os.getxattr(f"{self.b}/f", "user.note")), (0o600, 5, b"set"))
        self.assertLessEqual(self.commits(), before + 2)  # A pause of the writer commits the file too.

    def test_paths_relative_to_a_directory_are_current(self):
        os.makedirs(f"{self.a}/d/e")
        opened, referenced = self.open(f"{self.b}/d", os.O_RDONLY), self.open(f"{self.b}/d", os.O_PATH)
        self.addCleanup(os.chdir, "/")
        os.chdir(f"{self.b}/d")
        looks = [lambda name: os.stat(name), lambda name: os.stat(name, dir_fd=opened), lambda name: os.stat(name, dir_fd=referenced)]
        for look in looks:
            self.assertEqual(errno_of(look, "e/f"), errno.ENOENT)
            write(f"{self.a}/d/e/f", b"x")
            self.assertEqual(look("e/f").st_size, 1)
            os.unlink(f"{self.a}/d/e/f")
        with os.scandir(opened) as listing:  # It is opened before the change, and read after it.
            os.mkdir(f"{self.a}/d/new")
            self.assertEqual(sorted(entry.name for entry in listing), ["e", "new"])
        os.chmod(f"{self.a}/d", 0o700)
        self.assertEqual(os.stat(".").st_mode & 0o777, 0o700)

    def test_a_directory_gets_a_later_mtime_with_each_name(self):
        """Python's import system caches listings by it."""
        os.mkdir(f"{self.a}/d")
        for change in lambda: write(f"{self.a}/d/f", b""), lambda: os.unlink(f"{self.a}/d/f"), lambda: write(f"{self.a}/d/f", b"x"):
            before = os.stat(f"{self.b}/d").st_mtime_ns
            change()
            self.assertGreater(os.stat(f"{self.b}/d").st_mtime_ns, before)

    def test_stores_into_a_mapping_are_committed(self):
        write(f"{self.a}/f", bytes(3 * 4096))
        fd = os.open(f"{self.a}/f", os.O_RDWR)
        with mmap.mmap(fd, 0) as memory:
            memory[:4] = b"sync"
            memory.flush()
            self.assertEqual(read(f"{self.b}/f")[:4], b"sync")
            memory[8192:8197] = b"close"
            os.close(fd)
            self.assertEqual(read(f"{self.b}/f")[8192:8197], b"close")

    def test_a_subdirectory_and_a_read_only_mount_are_current(self):
        os.mkdir(f"{self.a}/d")
        reader = self.mount(self.cluster[2], f"{self.volume}-reader", "--read-only", sub=":d")
        for data in os.urandom(MIB), os.urandom(MIB):
            write(f"{self.a}/d/f", data)
            self.assertTrue(read(f"{reader}/f") == data)

    def test_a_small_file_costs_one_commit_and_a_clean_close_none(self):
        before = self.commits()
        write(f"{self.a}/f", b"data")
        for flags in os.O_RDONLY, os.O_RDWR, os.O_WRONLY | os.O_CREAT:
            os.close(os.open(f"{self.a}/f", flags))
        self.assertEqual(self.commits(), before + 1)


class Identity(SharedMounts):
    VOTERS = 1

    def test_a_file_has_one_inode_on_all_nodes(self):
        write(f"{self.a}/f", b"1")
        number = os.stat(f"{self.a}/f").st_ino
        held = self.open(f"{self.b}/f", os.O_RDONLY)
        write(f"{self.c}/f", b"22")
        os.rename(f"{self.c}/f", f"{self.c}/g")
        write(f"{self.c}/g", b"3", "ab")
        self.assertEqual([os.stat(f"{top}/g").st_ino for top in self.tops], [number] * 3)
        self.assertEqual((os.fstat(held).st_ino, os.pread(held, 9, 0)), (number, b"223"))
        self.assertEqual(os.listxattr(f"{self.b}/g"), [])
        self.assertNotIn(b"remora.inode", self.cluster[1].cli("stat", self.volume, "g", "--json").stdout)

    def test_chmod_succeeds_for_a_lock_file_that_another_node_has_removed(self):
        for name, data in ("lock", b""), ("data", b"x"):
            write(f"{self.a}/{name}", data)
            held = self.open(f"{self.a}/{name}", os.O_RDWR)
            os.unlink(f"{self.b}/{name}")
            os.fchmod(held, 0o600)
            self.assertEqual(os.fstat(held).st_mode & 0o777, 0o600)
        self.assertEqual(os.listdir(self.c), [])

    def test_a_copy_is_another_file(self):
        write(f"{self.a}/log", b"1")
        os.setxattr(f"{self.a}/log", "user.kept", b"yes")
        held = self.open(f"{self.a}/log", os.O_WRONLY | os.O_APPEND)
        number = os.fstat(held).st_ino
        self.cluster[1].cli("cp", self.volume, "/log", "/log.1")
        self.cluster[1].cli("rm", self.volume, "/log")
        self.assertNotEqual(os.stat(f"{self.b}/log.1").st_ino, number)
        self.assertEqual(os.listdir(self.a), ["log.1"])
        self.assertEqual(errno_of(os.write, held, b"2"), errno.ESTALE)
        self.assertEqual((read(f"{self.b}/log.1"), os.getxattr(f"{self.b}/log.1", "user.kept")), (b"1", b"yes"))

    def test_a_file_from_elsewhere_keeps_its_inode_when_it_is_written(self):
        self.cluster[1].cli("put", self.volume, "-", "/f", input=b"put")
        held = self.open(f"{self.b}/f", os.O_RDONLY)
        number = os.fstat(held).st_ino
        write(f"{self.a}/f", b"written")
        self.assertEqual((os.stat(f"{self.b}/f").st_ino, os.fstat(held).st_size, os.pread(held, 9, 0)), (number, 7, b"written"))

    def test_a_replaced_file_keeps_its_bytes_for_its_readers(self):
        old = os.urandom(2 * MIB)
        write(f"{self.a}/f", old)
        held = self.open(f"{self.b}/f", os.O_RDONLY)
        write(f"{self.a}/new", b"new")
        os.rename(f"{self.a}/new", f"{self.a}/f")
        self.assertEqual(read(f"{self.b}/f"), b"new")
        self.assertNotEqual(os.fstat(held).st_ino, os.stat(f"{self.b}/f").st_ino)
        self.assertEqual(os.fstat(held).st_nlink, 0)
        self.assertTrue(os.pread(held, 3 * MIB, 0) == old)

    def test_an_open_writer_continues_after_another_node_has_written(self):
        write(f"{self.a}/f", b"....")
        held = self.open(f"{self.b}/f", os.O_RDWR)
        self.assertEqual(os.pread(held, 4, 0), b"....")
        write(f"{self.a}/f", b"aa", "r+b")
        self.assertEqual(read(f"{self.b}/f"), b"aa..")
        write(f"{self.a}/f", b"AAA", "r+b")
        os.listdir(self.b)
        os.pwrite(held, b"b", 3)
        os.fsync(held)
        self.assertEqual(read(f"{self.c}/f"), b"AAAb")

    def test_an_open_writer_follows_a_rename_on_another_node(self):
        os.mkdir(f"{self.a}/d")
        held = self.open(f"{self.b}/d/log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        for old, new in ("d/log", "d/log.1"), ("d", "e"):
            os.write(held, b"x")
            os.fsync(held)
            os.rename(f"{self.a}/{old}", f"{self.a}/{new}")
            self.assertEqual(os.fstat(held).st_nlink, 1)
        os.write(held, b"y")
        os.fsync(held)
        self.assertEqual((os.listdir(self.c), read(f"{self.c}/e/log.1")), (["e"], b"xxy"))

    def test_a_write_never_reaches_the_file_that_has_replaced_its_own(self):
        write(f"{self.a}/f", b"old")
        held = self.open(f"{self.b}/f", os.O_WRONLY)
        write(f"{self.a}/new", b"new")
        os.rename(f"{self.a}/new", f"{self.a}/f")
        os.listdir(self.b)
        self.assertEqual(errno_of(os.write, held, b"x"), errno.ESTALE)
        self.assertEqual(read(f"{self.b}/f"), b"new")

    def test_new_and_old_files_follow_their_directory_with_their_writes(self):
        os.mkdir(f"{self.a}/d")
        write(f"{self.a}/d/old", b"old")
        held = {name: os.open(f"{self.b}/d/{name}", os.O_CREAT | os.O_WRONLY) for name in ("old", "new")}
        for fd in held.values():
            os.write(fd, b"kept")
        os.rename(f"{self.a}/d", f"{self.a}/e")
        self.assertEqual((read(f"{self.b}/e/old"), read(f"{self.b}/e/new")), (b"kept", b"kept"))
        for fd in held.values():
            os.close(fd)
        self.assertEqual((read(f"{self.c}/e/old"), read(f"{self.c}/e/new")), (b"kept", b"kept"))
        self.assertEqual(os.listdir(self.c), ["e"])

    def test_a_reader_at_the_end_of_a_log_gets_new_lines(self):
        write(f"{self.a}/log", b"1\n")
        held = self.open(f"{self.b}/log", os.O_RDONLY)
        self.assertEqual(os.read(held, 100), b"1\n")
        write(f"{self.a}/log", b"2\n", "ab")
        lines = []
        wait_for("the new line", lambda: lines.append(os.read(held, 100)) or lines[-1])
        self.assertEqual(lines[-1], b"2\n")

    def test_pages_of_an_unchanged_file_stay_cached(self):
        def reads():
            with open(f"/proc/{self.cluster[2].process.pid}/io") as file:
                return int(next(line for line in file if line.startswith("wchar")).split()[1])

        data = os.urandom(8 * MIB)
        write(f"{self.a}/large", data)
        self.assertTrue(read(f"{self.b}/large") == data)
        for node in self.cluster.nodes:  # Writes to the disk and to peers could count as replies.
            node.cli("warm", self.volume, "--wait")
        write(f"{self.a}/other", b"x")
        os.chmod(f"{self.a}/large", 0o600)
        before = reads()
        self.assertTrue(read(f"{self.b}/large") == data)
        self.assertLess(reads() - before, 4 * MIB)


class Options(SharedMounts):
    VOTERS = 1

    def test_mounts_shows_the_mode(self):
        node = self.cluster[1]
        self.assertRegex(node.cli("mounts").stdout.decode(), rf"{self.a} .* rw, shared\b")
        with mounted(node, self.volume, name="plain") as plain:
            modes = {mount["path"]: mount["shared"] for mount in json.loads(node.cli("mounts", "--json").stdout)["mounts"]}
            self.assertEqual((modes[self.a], modes[plain]), (True, False))

    def test_what_contradicts_the_mode_is_refused(self):
        node, place = self.cluster[1], f"{self.cluster.directory}/refused"
        node.cli("tag", self.volume, "t")
        for words in (("hold", self.a), ("commit", self.a, "--group", "g", "--size", "1", "--rank", "0"),
                      ("mount", self.volume, place, "--shared", "--commit", "manual"), ("mount", self.volume, place, "--shared", "--follow"),
                      ("mount", f"{self.volume}@t", place, "--shared"), ("run", "-v", f"{self.volume}:{place}:commit=manual:shared", "true")):
            self.assertIn(b"a shared mount", node.cli(*words, check=2).stderr, words)

    def test_run_shares_its_volume_while_the_program_runs(self):
        place = f"{self.cluster.directory}/run"
        script = f"echo 1 >{place}/f && cat {self.b}/f && echo 2 >{self.b}/f && cat {place}/f"
        job = {**os.environ, "WORLD_SIZE": "2", "LOCAL_WORLD_SIZE": "1"}
        result = self.cluster[1].cli("run", "-v", f"{self.volume}:{place}:shared", "--", "sh", "-c", script, env=job)
        self.assertEqual((result.stdout, b"several machines" in result.stderr), (b"1\n2\n", False))
        self.assertIn(b":shared", self.cluster[1].cli("run", "-v", f"{self.volume}:{place}", "--", "true", env=job).stderr)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
