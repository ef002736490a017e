"""Programs on several nodes race for one name or one file in shared mounts."""
import errno
import os
import sys
import threading
import unittest

from mounting import FUSE
from remora import Threads, scale
from shared_mounts import RENAME_NOREPLACE, SharedMounts, at_once, errno_of, read, rename2, write

ROUNDS = scale(3, 200)


class Races(SharedMounts):
    def race(self, call):
        """Calls call(top) on all nodes at the same time, and returns their errnos."""
        barrier = threading.Barrier(len(self.tops))

        def run(top):
            barrier.wait()
            return errno_of(call, top)

        return at_once(run, self.tops)

    def winner(self, call, lost=errno.EEXIST):
        errors = self.race(call)
        self.assertEqual(sorted(errors), [0, lost, lost], self.logs()[-3000:])
        return self.tops[errors.index(0)]

    def test_an_exclusive_creation_has_one_winner(self):
        for top in self.tops:
            write(f"{top}/{os.path.basename(top)}", top.encode())
        for i in range(ROUNDS):
            self.winner(lambda top: os.mkdir(f"{top}/d{i}"))
            won = self.winner(lambda top: write(f"{top}/x{i}", top.encode(), "xb"))
            self.assertEqual(read(f"{self.a}/x{i}"), won.encode())
            won = self.winner(lambda top: os.symlink(top, f"{top}/s{i}"))
            self.assertEqual(os.readlink(f"{self.b}/s{i}"), won)
            won = self.winner(lambda top: os.link(f"{top}/{os.path.basename(top)}", f"{top}/l{i}"))
            self.assertEqual(read(f"{self.c}/l{i}"), won.encode())

    def test_a_loser_of_noreplace_keeps_its_file(self):
        for i in range(ROUNDS):
            held = {top: os.open(f"{top}/{os.path.basename(top)}", os.O_CREAT | os.O_WRONLY) for top in self.tops}
            for top, fd in held.items():
                os.pwrite(fd, top.encode(), 0)
            won = self.winner(lambda top: rename2(f"{top}/{os.path.basename(top)}", f"{top}/r{i}", RENAME_NOREPLACE))
            for top, fd in held.items():
                os.pwrite(fd, b"!", 0)
                os.close(fd)
                self.assertEqual(read(f"{self.a}/{f'r{i}' if top == won else os.path.basename(top)}"), b"!" + top.encode()[1:])

    def test_a_file_is_renamed_or_removed_once(self):
        for i in range(ROUNDS):
            write(f"{self.a}/f", b"data")
            won = self.winner(lambda top: os.rename(f"{top}/f", f"{top}/{os.path.basename(top)}"), errno.ENOENT)
            self.assertEqual(os.listdir(self.b), [os.path.basename(won)])
            self.winner(lambda top: os.unlink(f"{top}/{os.path.basename(won)}"), errno.ENOENT)

    def test_a_chmod_or_a_creation_does_not_erase_closed_data(self):
        for i in range(ROUNDS):
            creator = os.open(f"{self.b}/f{i}", os.O_CREAT | os.O_RDWR)
            write(f"{self.a}/f{i}", b"first")
            os.close(creator)
            self.assertEqual([read(f"{top}/f{i}") for top in self.tops], [b"first"] * 3)
            calls = {self.a: lambda path: write(path, b"second"), self.b: lambda path: os.chmod(path, 0o600),
                     self.c: lambda path: os.close(os.open(path, os.O_CREAT | os.O_WRONLY))}
            self.assertEqual(self.race(lambda top: calls[top](f"{top}/f{i}")), [0, 0, 0])
            self.assertEqual((read(f"{self.c}/f{i}"), os.stat(f"{self.c}/f{i}").st_mode & 0o777), (b"second", 0o600))

    def test_a_chmod_during_the_last_close_is_committed(self):
        for i in range(3 * ROUNDS):
            fd = os.open(f"{self.a}/{i}", os.O_CREAT | os.O_WRONLY)
            os.write(fd, b"data")
            at_once(lambda call: call(), [lambda: os.close(fd), lambda: os.chmod(f"{self.a}/{i}", 0o600)])
            self.assertEqual(os.stat(f"{self.b}/{i}").st_mode & 0o777, 0o600)

    def test_an_open_creation_does_not_hide_closed_data(self):
        held = self.open(f"{self.b}/log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        os.write(held, b"b\n")
        write(f"{self.a}/log", b"a\n", "ab")
        self.assertEqual(read(f"{self.b}/log"), b"a\nb\n")
        os.write(held, b"B\n")
        os.close(held)
        self.assertEqual(read(f"{self.c}/log"), b"a\nb\nB\n")

    def test_readers_of_a_file_that_is_replaced_get_whole_versions(self):
        def reader(stop):
            last = 0
            while not stop.is_set():
                data = read(f"{self.b}/latest")
                self.assertEqual(data, data[:1] * (1 + data[0] * 37))
                self.assertGreaterEqual(data[0], last)
                last = data[0]

        write(f"{self.a}/latest", b"\0")
        with Threads(*[reader] * 4):
            for i in range(1, scale(15, 256)):
                write(f"{self.a}/new", bytes([i]) * (1 + i * 37))
                os.rename(f"{self.a}/new", f"{self.a}/latest")

    def test_appends_to_one_log_merge(self):
        """One node opens the log for each line, one syncs each line, and one only closes it at the end."""
        def lines(top):
            return [f"{top} {i} {'x' * (i * 997 % 5000)}\n".encode() for i in range(4 * ROUNDS)]

        def log(top):
            with open(f"{top}/log", "ab", buffering=0) as file:
                for line in lines(top):
                    if top == self.a:
                        write(f"{top}/log", line, "ab")
                    else:
                        file.write(line)
                    if top == self.b:
                        os.fsync(file.fileno())

        self.assertEqual(self.race(log), [0, 0, 0])
        for reader in self.tops:
            found = read(f"{reader}/log").splitlines(keepends=True)
            self.assertEqual(len(found), 3 * 4 * ROUNDS)
            for top in self.tops:
                self.assertTrue([line for line in found if line.startswith(top.encode())] == lines(top))

    def view_of(self, api):
        return next(mount["view"] for mount in api.call("mount.list")["mounts"] if mount["path"] == self.a)

    def test_a_commit_of_the_whole_mount_merges_open_logs(self):
        """Other files that both nodes have written go to the last writer."""
        for name in "log", "config":
            write(f"{self.b}/{name}", b"1")
        log, config = self.open(f"{self.a}/log", os.O_WRONLY | os.O_APPEND), self.open(f"{self.a}/config", os.O_WRONLY)
        for fd in log, config:
            os.write(fd, b"a")
        for name in "log", "config":
            write(f"{self.b}/{name}", b"b", "ab")
        with self.cluster[1].api() as api:  # A child process would close, and thus commit, the files.
            api.call("view.commit", view=self.view_of(api))
        self.assertIn(read(f"{self.c}/log"), (b"1ba", b"1ab"))
        self.assertIn(read(f"{self.c}/config"), (b"a", b"ab"))

    def test_commits_of_the_whole_mount_lose_no_line_of_busy_logs(self):
        write(f"{self.a}/log", b"")
        counts = {b"a": 0, b"b": 0}

        def logger(top, letter, pause):
            def run(stop):
                with open(f"{top}/log", "ab", buffering=0) as file:
                    while not stop.is_set():
                        counts[letter] += file.write(letter)
                        pause(file, stop)
            return run

        with self.cluster[1].api() as api, Threads(logger(self.a, b"a", lambda file, stop: stop.wait(0.001)),
                                                   logger(self.b, b"b", lambda file, stop: (os.fsync(file), stop.wait(0.02)))):
            for _ in range(scale(12, 100)):
                api.call("view.commit", view=self.view_of(api))
        found = read(f"{self.c}/log")
        self.assertEqual({letter: found.count(letter) for letter in counts}, counts)

    def test_a_commit_of_the_whole_mount_takes_what_the_api_has_written(self):
        write(f"{self.a}/f", b"1")
        with self.cluster[1].api() as api:
            view = self.view_of(api)
            held = self.open(f"{self.a}/open", os.O_CREAT | os.O_WRONLY)
            os.write(held, b"x")
            api.call("fs.copy", view=view, **{"from": "open", "to": "f"})
            write(f"{self.b}/f", b"b", "ab")
            api.call("view.commit", view=view)
        self.assertIn(read(f"{self.c}/f"), (b"x", b"xb"))

    def test_an_unmount_merges_open_logs(self):
        top = f"{self.cluster.directory}/{self.volume}-leaving"
        self.cluster[1].cli("mount", self.volume, top, "--shared")
        write(f"{self.b}/log", b"1")
        os.write(self.open(f"{top}/log", os.O_WRONLY | os.O_APPEND), b"a")
        write(f"{self.b}/log", b"b", "ab")
        with self.cluster[1].api() as api:
            api.call("mount.remove", path=top)
        self.assertIn(read(f"{self.c}/log"), (b"1ba", b"1ab"))

    def test_a_rename_merges_the_open_logs_that_it_moves(self):
        for directory, source, target, moved in ("d", "d/log", "d/old", "d/old"), ("run.tmp", "run.tmp", "run", "run/log"):
            os.mkdir(f"{self.a}/{directory}")
            write(f"{self.a}/{directory}/log", b"0")
            with open(f"{self.a}/{directory}/log", "ab", buffering=0) as log:
                log.write(b"a")
                write(f"{self.b}/{directory}/log", b"b", "ab")
                os.rename(f"{self.a}/{source}", f"{self.a}/{target}")
            self.assertIn(read(f"{self.c}/{moved}"), (b"0ba", b"0ab"))

    def test_a_rotation_does_not_copy_the_old_log_into_the_new_one(self):
        for i in range(4 * ROUNDS):
            write(f"{self.a}/{i}", b"old\n")
            with open(f"{self.a}/{i}", "ab", buffering=0) as log:
                os.rename(f"{self.b}/{i}", f"{self.b}/{i}.1")
                write(f"{self.b}/{i}", b"fresh\n")
                log.write(b"new\n")
            self.assertEqual((read(f"{self.c}/{i}"), read(f"{self.c}/{i}.1")), (b"fresh\n", b"old\nnew\n"))

    def test_writes_follow_their_files_to_the_names_of_other_written_files(self):
        """Each pair of letters is a rename: a rotation of logs, an exchange, and a cycle of three. The other node appends too."""
        for renames, moved in ("ht gh fg", "ght"), ("ft gf tg", "gfh"), ("ht gh fg tf", "ghf"):
            for number, each in enumerate((map, at_once)):
                ours, theirs = (f"{top}/{moved}{number}" for top in (self.a, self.b))
                os.mkdir(ours)
                for name in "fgh":
                    write(f"{ours}/{name}", name.encode())
                fds = [os.open(f"{ours}/{name}", os.O_WRONLY | os.O_APPEND) for name in "fgh"]
                for fd, data in zip(fds, (b"F", b"G", b"H")):
                    os.write(fd, data)
                write(f"{theirs}/g", b"G", "ab")
                for source, target in renames.split():
                    os.rename(f"{theirs}/{source}", f"{theirs}/{target}")
                self.assertEqual(list(each(lambda fd: errno_of(os.close, fd), fds)), [0, 0, 0], renames)
                for top in theirs, ours:
                    self.assertEqual([read(f"{top}/{name}") for name in moved], [b"fF", b"gGG", b"hH"], renames)

    def test_a_large_append_merges_into_a_large_file(self):
        base, first, second = (os.urandom(n) for n in (2500000, 1000, 3000000))
        write(f"{self.a}/f", base)
        held = self.open(f"{self.b}/f", os.O_RDWR | os.O_APPEND)
        os.write(held, second)
        write(f"{self.a}/f", first, "ab")
        os.fsync(held)
        self.assertTrue(read(f"{self.c}/f") == os.pread(held, 1 << 23, 0) == base + first + second)

    def test_ranks_write_their_slices_of_one_file_without_locks(self):
        size = 1200001
        slices, rest = [os.urandom(size) for _ in self.tops], 5
        for name, prepare, tail in (("existing", lambda fd: None, rest), ("new", lambda fd: None, 0),
                                    ("extended", lambda fd: os.ftruncate(fd, 3 * size + rest), rest),
                                    ("allocated", lambda fd: os.posix_fallocate(fd, 0, 3 * size + rest), rest)):
            with self.subTest(name):
                if name == "existing":
                    write(f"{self.a}/{name}", os.urandom(3 * size) + bytes(rest))
                fds = [os.open(f"{top}/{name}", os.O_CREAT | os.O_WRONLY) for top in self.tops]
                for rank, fd in enumerate(fds):
                    prepare(fd)
                    os.pwrite(fd, slices[rank], rank * size)
                at_once(os.close, fds)
                for top in self.tops:
                    self.assertTrue(read(f"{top}/{name}") == b"".join(slices) + bytes(tail))
        self.assertNotRegex(self.logs(), rf"(version_lost|write_overlap) volume={self.volume} ")

    def test_an_extension_is_merged_with_a_write(self):
        write(f"{self.a}/f", b"....")
        extended, written = (self.open(f"{top}/f", os.O_RDWR) for top in (self.a, self.b))
        os.pwrite(extended, b"A", 0)
        os.ftruncate(extended, 6)
        os.pwrite(written, b"B", 2)
        os.fsync(written)
        os.fsync(extended)
        self.assertEqual(read(f"{self.c}/f"), b"A.B.\0\0")

    def test_writes_that_go_on_during_a_merge_are_kept(self):
        records = 150
        write(f"{self.a}/f", b"")
        fds = [self.open(f"{top}/f", os.O_RDWR) for top in self.tops]

        def fill(number):
            for i in range(records):
                os.pwrite(fds[number % 3], bytes([number + 1]) * 100, (i * 6 + number) * 100)
                if i % 15 == 14:
                    os.fsync(fds[number % 3])

        at_once(fill, range(6))
        self.assertTrue(read(f"{self.c}/f") == b"".join(bytes([number + 1]) * 100 for number in range(6)) * records)

    def test_a_write_is_not_merged_into_a_file_that_has_replaced_its_own(self):
        write(f"{self.a}/f", b"old")
        fd = os.open(f"{self.a}/f", os.O_WRONLY)
        os.write(fd, b"A")
        write(f"{self.b}/new", b"NEW")
        os.rename(f"{self.b}/new", f"{self.b}/f")
        self.assertEqual((errno_of(os.close, fd), read(f"{self.c}/f")), (errno.ESTALE, b"NEW"))

    def test_two_open_rewrites_overlay_as_in_a_local_file_and_that_is_reported(self):
        first, last = (self.open(f"{top}/config", os.O_CREAT | os.O_WRONLY | os.O_TRUNC) for top in (self.a, self.b))
        for fd, data in (first, b"first"), (last, b"last"):
            os.write(fd, data)
            os.fsync(fd)
        self.assertEqual(read(f"{self.a}/config"), b"lastt")
        self.assertRegex(self.cluster[2].tail(), rf'write_overlap volume={self.volume} .*path="config"')
        os.pwrite(first, b"L", 0)
        os.close(first)
        self.assertEqual(read(f"{self.c}/config"), b"Lastt")

    def test_a_close_commits_no_file_that_is_still_being_written(self):
        large = self.open(f"{self.a}/large", os.O_CREAT | os.O_WRONLY)
        os.write(large, bytes(1 << 20))
        os.close(os.open(f"{self.a}/large", os.O_RDONLY))
        write(f"{self.a}/small", b"x")
        os.mkdir(f"{self.a}/d")
        self.assertEqual(sorted(os.listdir(self.b)), ["d", "small"])

    def test_threads_in_different_directories_share_commits(self):
        for i in range(16):
            os.mkdir(f"{self.a}/{i}")
        before = self.commits()
        at_once(lambda i: [write(f"{self.a}/{i}/{k}", b"x") for k in range(5)], range(16))
        self.assertEqual([len(os.listdir(f"{self.b}/{i}")) for i in range(16)], [5] * 16)
        self.assertLess(self.commits() - before, 16 * 5 // 2)


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
