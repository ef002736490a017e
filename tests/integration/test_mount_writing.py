"""Writing through a mount: programs find what POSIX promises them, and other nodes find what was committed."""
# Labels: slice
import ctypes
import errno
import fcntl
import mmap
import os
import re
import shlex
import shutil
import signal
import stat
import struct
import subprocess
import sys
import threading
import unittest

from file_calls import RENAME_EXCHANGE, RENAME_NOREPLACE, libc, read, renameat2, write
from mounting import FUSE, alone, mounted
from remora import Alone, ApiError, Cluster, Node, Threads, free_ports, run, scratch, wait_for


def describe(top):
    """All that a tree shows, but for what differs by nature: inode numbers and change times."""
    found = {}
    for directory, names, files in os.walk(top):
        for name in names + files:
            path = os.path.join(directory, name)
            status = os.lstat(path)
            kind = stat.S_IFMT(status.st_mode)
            what = [oct(status.st_mode), status.st_uid, status.st_gid]
            if not stat.S_ISDIR(status.st_mode):
                what += [status.st_nlink, status.st_size]
            if stat.S_ISREG(kind):
                what += [read(path), sorted((key, os.getxattr(path, key)) for key in os.listxattr(path))]
            if stat.S_ISLNK(kind):
                what.append(os.readlink(path))
            if stat.S_ISCHR(kind):
                what.append(status.st_rdev)
            found[os.path.relpath(path, top)] = what
    return found


def work(top):
    """What programs do to a directory, in an order that one step builds on the other."""
    def at(name):
        return os.path.join(top, name)

    os.makedirs(at("d/deep/er"))
    write(at("a"), b"first")
    write(at("empty"), b"")
    write(at("d/large"), os.urandom(1) * 3_000_000)
    with open(at("d/large"), "r+b") as file:  # in the middle, beyond the end, and cut
        file.seek(1_000_000)
        file.write(b"middle")
        file.seek(3_500_000)
        file.write(b"end")
        file.truncate(3_400_000)
    with open(at("log"), "ab") as one, open(at("log"), "ab") as two:
        for i in range(20):
            (one if i % 2 else two).write(b"%d\n" % i)
            (one if i % 2 else two).flush()
    write(at("new"), b"replaces")
    os.replace(at("new"), at("a"))
    os.rename(at("d/deep"), at("d/moved"))
    os.mkdir(at("target"))
    os.rename(at("d/moved"), at("target"))
    os.link(at("a"), at("target/link"))
    os.symlink("../a", at("target/symlink"))
    os.mkfifo(at("fifo"), 0o640)
    os.mknod(at("null"), stat.S_IFCHR | 0o666, os.makedev(1, 3))
    os.chmod(at("a"), 0o4711)
    os.chown(at("target"), 1234, 77)
    os.setxattr(at("a"), "user.one", b"1")
    os.setxattr(at("a"), "user.two", b"\0\1\2" * 100)
    os.removexattr(at("a"), "user.one")
    os.utime(at("a"), ns=(1, 1234567890123456789))
    write(at("gone"), b"x")
    os.unlink(at("gone"))
    os.mkdir(at("gone"))
    os.rmdir(at("gone"))


ACCESS, DEFAULT = "system.posix_acl_access", "system.posix_acl_default"


def access_list(owner, user_1234, group, mask, other):
    """As the kernel takes it; None: that entry is missing."""
    entries = (1, owner, -1), (2, user_1234, 1234), (4, group, -1), (16, mask, -1), (32, other, -1)
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", tag, bits, number) for tag, bits, number in entries if bits is not None)


class Writing(unittest.TestCase):
    def assertFails(self, number, call, *arguments):
        with self.assertRaises(OSError) as raised:
            call(*arguments)
        self.assertEqual(errno.errorcode[raised.exception.errno], errno.errorcode[number])

    def test_programs_find_what_a_native_file_system_shows_and_so_do_other_nodes(self):
        with Cluster(1) as cluster:
            writer, reader = cluster[1], cluster.add("reader").start()
            reader.wait_cluster()
            writer.cli("volume", "create", "v")
            native = os.path.join(cluster.directory, "native")
            os.mkdir(native)
            work(native)
            with mounted(writer, "v", "--commit", "manual") as path, mounted(reader, "v", "--read-only", name="other") as other:
                work(path)
                with open(os.path.join(native, "d/large"), "rb") as file:  # its bytes are drawn
                    byte = file.read(1)
                with open(os.path.join(path, "d/large"), "r+b") as file:
                    file.write(byte * 1_000_000)
                    file.seek(1_000_006)
                    file.write(byte * 1_999_994)
                expected = describe(native)
                self.assertEqual(describe(path), expected)
                self.assertEqual(os.stat(os.path.join(path, "a")).st_mtime_ns, 1234567890123456789)
                self.assertEqual(os.listdir(other), [])
                numbers = {name: os.lstat(os.path.join(path, name)).st_ino for name in expected}
                writer.cli("commit", path)
                self.assertEqual(describe(path), expected)
                self.assertEqual({name: os.lstat(os.path.join(path, name)).st_ino for name in expected}, numbers)
                reader.cli("reload", other)
                self.assertEqual(describe(other), expected)
                self.assertEqual(os.stat(os.path.join(other, "a")).st_mtime_ns, 1234567890123456789)

    def test_what_is_copied_again_wins_over_what_others_committed_meanwhile(self):
        """A tree is copied into a mount that shows nearly all of it already. By then the volume has another release of it."""
        files = 20
        with Cluster(1) as cluster:
            writer, other = cluster[1], cluster.add("other").start()
            other.wait_cluster()
            writer.cli("volume", "create", "v")
            releases = [os.path.join(cluster.directory, name) for name in ("first", "second")]
            for release in releases:  # of which one file differs
                os.mkdir(release)
                for i in range(files):
                    path = os.path.join(release, str(i))
                    write(path, release.encode() if i == 0 else b"common" * 1000 * i)
                    os.utime(path, (1e9, 1e9))
            with mounted(writer, "v", "--commit", "manual") as top, other.api() as api:
                subprocess.run(["cp", "-pr", releases[0], os.path.join(top, "d")], check=True)
                writer.cli("commit", top)
                view = api.view("v")
                for i in range(files):
                    api.write(view, f"d/{i}", b"of another release")
                api.commit(view)
                subprocess.run(["cp", "-pr", os.path.join(releases[1], "."), os.path.join(top, "d")], check=True)
                writer.cli("commit", top)
                api.reload(view)
                for i in range(files):
                    self.assertEqual(api.read(view, f"d/{i}"), read(os.path.join(releases[1], str(i))), i)

    def test_renames_say_what_they_may_not_do(self):
        with alone() as (_, top):
            def at(name):
                return os.path.join(top, name)

            write(at("a"), b"a")
            write(at("b"), b"b")
            os.makedirs(at("d/e"))
            os.mkdir(at("f"))
            self.assertFails(errno.EEXIST, renameat2, at("a"), at("b"), RENAME_NOREPLACE)
            renameat2(at("a"), at("b"), RENAME_EXCHANGE)
            self.assertEqual((read(at("a")), read(at("b"))), (b"b", b"a"))
            self.assertFails(errno.ENOENT, renameat2, at("a"), at("c"), RENAME_EXCHANGE)
            renameat2(at("d"), at("f"), RENAME_EXCHANGE)
            self.assertEqual((os.listdir(at("f")), os.listdir(at("d"))), (["e"], []))
            renameat2(at("a"), at("f"), RENAME_EXCHANGE)
            self.assertEqual((os.listdir(at("a")), read(at("f"))), (["e"], b"b"))
            renameat2(at("f"), at("a"), RENAME_EXCHANGE)
            renameat2(at("d"), at("f"), RENAME_EXCHANGE)
            self.assertFails(errno.EINVAL, renameat2, at("d"), at("d/e"), RENAME_EXCHANGE)
            self.assertFails(errno.EISDIR, os.rename, at("a"), at("d"))
            self.assertFails(errno.ENOTDIR, os.rename, at("d"), at("a"))
            self.assertFails(errno.ENOTEMPTY, os.rename, at("f"), at("d"))
            self.assertFails(errno.EINVAL, os.rename, at("d"), at("d/e/g"))
            self.assertFails(errno.ENOTEMPTY, os.rmdir, at("d"))
            self.assertFails(errno.EISDIR, os.unlink, at("d"))
            self.assertFails(errno.ENOTDIR, os.rmdir, at("a"))
            self.assertFails(errno.ENAMETOOLONG, os.mkdir, at("n" * 256))
            os.mkdir(at("n" * 255))

    def test_a_directory_is_made_anew_while_somebody_stands_in_the_old_one(self):
        with alone() as (_, top):
            removed, replaced, other = (os.path.join(top, name) for name in ("removed", "replaced", "other"))
            for path in (removed, replaced, other):
                os.mkdir(path)
            fds = [os.open(path, os.O_RDONLY) for path in (removed, replaced)]
            os.rmdir(removed)
            os.rename(other, replaced)
            os.rename(replaced, other)
            for path in (removed, replaced):
                os.mkdir(path)
                write(os.path.join(path, "f"), b"new")
                self.assertEqual(os.listdir(path), ["f"])
            for fd in fds:
                os.close(fd)

    def test_a_file_without_a_name_lives_on(self):
        with alone() as (node, top):
            path = os.path.join(top, "f")
            write(path, b"before")
            node.cli("commit", top)
            with open(path, "r+b") as file:
                os.unlink(path)
                self.assertEqual(os.fstat(file.fileno()).st_nlink, 0)
                file.write(b"AFTER, and more")
                file.flush()
                file.seek(0)
                self.assertEqual(file.read(), b"AFTER, and more")
                write(path, b"another")
                file.seek(0)
                self.assertEqual(file.read(), b"AFTER, and more")
                self.assertEqual(os.fstat(file.fileno()).st_size, 15)
            self.assertEqual(read(path), b"another")

    def test_mapped_files_are_shared_and_committed(self):
        with alone() as (node, top):
            node.cli("hold", top)  # A background commit could publish the later store.
            path = os.path.join(top, "f")
            write(path, bytes(3 * mmap.PAGESIZE))
            with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as one, mmap.mmap(file.fileno(), 0) as two:
                one[5000:5005] = b"hello"
                self.assertEqual(two[5000:5005], b"hello")
                node.cli("commit", top)  # nobody has called msync
                self.assertEqual(node.cli("cat", "v", "/f").stdout[5000:5005], b"hello")
                one[0:5] = b"later"  # into what was committed
                self.assertEqual(node.cli("cat", "v", "/f").stdout[:5], bytes(5))
                node.cli("commit", top)
                self.assertEqual(node.cli("cat", "v", "/f").stdout[:5], b"later")

    def test_holes_and_room(self):
        with alone() as (_, top):
            path = os.path.join(top, "f")
            with open(path, "w+b") as file:
                os.posix_fallocate(file.fileno(), 0, 100_000)
                self.assertEqual(os.fstat(file.fileno()).st_size, 100_000)
                os.truncate(path, 0)
                os.truncate(path, 1 << 30)
                file.seek((1 << 30) - 1)
                file.write(b"x")
                file.flush()
                at = os.lseek(file.fileno(), 0, os.SEEK_DATA)
                self.assertGreater(at, (1 << 30) - (1 << 20))
                self.assertEqual(os.lseek(file.fileno(), 0, os.SEEK_HOLE), 0)
                self.assertFails(errno.ENXIO, os.lseek, file.fileno(), 1 << 30, os.SEEK_DATA)

    def test_locks_hold_among_the_programs_of_a_machine(self):
        with alone() as (_, top):
            path = os.path.join(top, "lock")
            with open(path, "w") as one, open(path, "w") as two:
                fcntl.flock(one, fcntl.LOCK_EX)
                self.assertFails(errno.EAGAIN, fcntl.flock, two, fcntl.LOCK_EX | fcntl.LOCK_NB)
                fcntl.flock(one, fcntl.LOCK_UN)
                fcntl.lockf(one, fcntl.LOCK_EX)
                child = f"import fcntl; fcntl.lockf(open({path!r}, 'w'), fcntl.LOCK_EX | fcntl.LOCK_NB)"
                self.assertNotEqual(subprocess.run([sys.executable, "-c", child], stderr=subprocess.DEVNULL).returncode, 0)

    @unittest.skipUnless(os.geteuid() == 0, "only root can act as somebody else")
    def test_a_new_group_takes_privileges_away(self):
        """From everything but directories, if an ordinary user gives it."""
        with alone() as (_, top):
            os.chmod(top, 0o777)
            os.mkdir(os.path.join(top, "directory"))
            os.mkfifo(os.path.join(top, "fifo"))
            write(os.path.join(top, "file"), b"x")
            for name, left in (("directory", 0o6555), ("fifo", 0o555), ("file", 0o555)):
                os.chown(os.path.join(top, name), 65534, 65533)
                os.chmod(os.path.join(top, name), 0o6555)
                subprocess.run(["chgrp", "65532", name], cwd=top, user=65534, group=65533, extra_groups=[65533, 65532], check=True)
                status = os.stat(os.path.join(top, name))
                self.assertEqual((status.st_gid, status.st_mode & 0o7777), (65532, left), name)

    def test_access_control_lists(self):
        with alone() as (node, top):
            path = os.path.join(top, "f")
            write(path, b"x")
            os.chmod(path, 0o640)
            os.setxattr(path, ACCESS, access_list(6, 6, 4, 6, 0))
            self.assertEqual(os.stat(path).st_mode & 0o777, 0o660)  # the mask
            os.chmod(path, 0o640)
            self.assertEqual(os.getxattr(path, ACCESS), access_list(6, 6, 4, 4, 0))
            node.cli("commit", top)
            self.assertEqual(os.getxattr(path, ACCESS), access_list(6, 6, 4, 4, 0))
            os.setxattr(path, ACCESS, access_list(6, None, 4, None, 0))
            self.assertEqual((os.listxattr(path), os.stat(path).st_mode & 0o777), ([], 0o640))
            os.setxattr(top, DEFAULT, access_list(7, 7, 5, 7, 0))
            os.mkdir(os.path.join(top, "d"))
            write(os.path.join(top, "d/g"), b"")
            self.assertEqual(os.getxattr(os.path.join(top, "d"), DEFAULT), access_list(7, 7, 5, 7, 0))
            self.assertEqual(os.getxattr(os.path.join(top, "d/g"), ACCESS), access_list(6, 7, 5, 6, 0))

    def test_a_listing_shows_what_has_changed_since_the_last_one(self):
        """What the kernel knows it is not told again; so it has to be told of all that it does not know, whoever changed it."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as top, mounted(node, "v", "--commit", "manual", name="other") as other:
                def seen(directory=top):
                    found = {}
                    for entry in sorted(os.scandir(directory), key=lambda entry: entry.name):
                        status = entry.stat(follow_symlinks=False)
                        rights = os.getxattr(entry.path, ACCESS) if ACCESS in os.listxattr(entry.path) else None
                        found[entry.name] = status.st_size, stat.S_IMODE(status.st_mode), status.st_mtime_ns, status.st_nlink, rights
                    return found

                def change(directory, byte):
                    def at(name):
                        return os.path.join(directory, name)

                    write(at("written"), byte * 5000 + byte)
                    with open(at("longer"), "ab") as file:
                        file.write(byte * 10)
                    os.chmod(at("mode"), 0o600 + byte[0] % 8)
                    os.utime(at("time"), ns=(0, byte[0]))
                    os.setxattr(at("rights"), ACCESS, access_list(6, byte[0] % 8, 4, 7, 0))
                    os.truncate(at("shorter"), byte[0])
                    write(at("new"), byte)
                    os.replace(at("new"), at("replaced"))
                    os.link(at("linked"), at(f"link {byte[0]}"))
                    return {"longer": (0, len(read(at("longer")))), "mode": (1, 0o600 + byte[0] % 8), "time": (2, byte[0]), "shorter": (0, byte[0]),
                            "rights": (4, access_list(6, byte[0] % 8, 4, 7, 0)), "linked": (3, len([name for name in os.listdir(directory) if "link" in name]))}

                for name in ("written", "longer", "mode", "time", "rights", "shorter", "replaced", "linked"):
                    write(os.path.join(top, name), b"x" * 1000)
                for byte in (b"a", b"b", b"c", b"d"):
                    writer = top if byte in b"ab" else other
                    expected = change(writer, byte)
                    if writer == other:
                        node.cli("commit", other)
                        node.cli("reload", top)
                    for _ in range(3):  # told, and then known
                        found = seen()
                        for name, (column, value) in expected.items():
                            self.assertEqual(found[name][column], value, f"{name}, after {byte}")
                    node.cli("commit", top)
                    node.cli("reload", other)
                    self.assertEqual(seen(other), seen())

    def test_a_volume_has_no_labels_of_a_security_policy(self):
        """`ls -l` then asks for none but the first."""
        with alone() as (_, top):
            path = os.path.join(top, "f")
            write(path, b"")
            for _ in range(2):  # without attributes, and with some
                self.assertFails(errno.EOPNOTSUPP, os.getxattr, path, "security.selinux")
                self.assertFails(errno.ENODATA, os.getxattr, path, "user.other")
                os.setxattr(path, "user.color", b"blue")

    def test_a_file_that_somebody_writes_runs_as_nobody_else_any_more(self):
        """As local file systems have it: a write, a shorter file or another owner takes away set-user-id, but not what root does."""
        with alone() as (node, top):
            os.chmod(node.directory, 0o755)
            path = os.path.join(top, "f")

            def mode_of():  # by a program that asks for nothing else
                return subprocess.run(["stat", "-c", "0o%a", path], check=True, capture_output=True, text=True).stdout.strip()

            changes = {
                "write": "printf x >> $0",
                "truncate": "truncate -s 1 $0",
                "fallocate": "fallocate -l 10000 $0",
            }
            for name, change in changes.items():
                for mode, left in (0o6777, 0o777), (0o6767, 0o2767):
                    with self.subTest(name, mode=oct(mode)):
                        write(path, b"program")
                        os.chmod(path, mode)
                        subprocess.run(["sh", "-c", change, path], check=True)
                        self.assertEqual(mode_of(), oct(mode))
                        subprocess.run(["sh", "-c", change, path], check=True, user=1000, group=1000, extra_groups=[])
                        self.assertEqual(mode_of(), oct(left))
            os.chmod(path, 0o6777)
            os.chown(path, 1000, 1000)
            node.cli("commit", top)
            self.assertEqual(oct(os.stat(path).st_mode & 0o7777), oct(0o777))

    def test_a_descriptor_to_a_file_that_is_written_is_as_long_as_it_was_said_to_be(self):
        with alone() as (node, top), node.api() as api, open(os.path.join(top, "f"), "wb", buffering=0) as file:
            file.write(bytes(2 << 20))  # more than goes into an answer
            view = bytes.fromhex(os.getxattr(top, "user.remora.view").decode())

            def append(stop):
                while not stop.is_set():
                    file.write(b"x" * 1000)

            with Threads(append):
                for _ in range(20):
                    size = api.call("fs.open", view=view, path="f")["size"]
                    fd = api.fds.pop()
                    self.assertEqual(os.fstat(fd).st_size, size)
                    os.close(fd)

    def test_times_before_1970(self):
        with alone() as (node, top):
            paths = [os.path.join(top, name) for name in ("f", "d")]
            write(paths[0], b"old")
            os.mkdir(paths[1])
            for path in paths:
                os.utime(path, ns=(-1, -5_500_000_000))
            for _ in range(2):
                self.assertEqual([os.stat(path).st_mtime_ns for path in paths], [-5_500_000_000] * 2)
                node.cli("umount", top)
                node.cli("mount", "v", top)

    def test_times_beyond_64_bits_become_the_nearest_that_fits(self):
        year_2300, year_1600 = 10_413_792_000, -11_676_096_000
        with alone() as (node, top):
            small, large, link, directory = paths = [os.path.join(top, name) for name in ("small", "large", "link", "directory")]
            write(small, b"1")
            write(large, os.urandom(2 << 20))
            os.symlink("small", link)
            os.mkdir(directory)
            for seconds, nearest in (year_2300, 2**63 - 1), (year_1600, -2**63):
                for path in paths:
                    os.utime(path, (seconds, seconds), follow_symlinks=False)
                    self.assertEqual((os.lstat(path).st_atime_ns, os.lstat(path).st_mtime_ns), (nearest, nearest), path)
                node.cli("umount", top)
                node.cli("mount", "v", top)
                self.assertEqual([os.lstat(path).st_mtime_ns for path in paths], [nearest] * len(paths))

    def test_the_name_of_the_view_is_the_mounts_to_say(self):
        with alone() as (_, top):
            name = "user.remora.view"
            view = os.getxattr(top, name)
            self.assertFails(errno.EPERM, os.setxattr, top, name, b"another")
            self.assertFails(errno.EPERM, os.removexattr, top, name)
            self.assertEqual(os.getxattr(top, name), view)

    def test_a_list_of_access_rights_gives_no_rights_of_another_group(self):
        with alone() as (node, top):
            os.chmod(node.directory, 0o755)
            path = os.path.join(top, "f")
            write(path, b"program")
            os.chown(path, 1000, 77)
            change = f"import os; os.setxattr({path!r}, {ACCESS!r}, {access_list(7, 5, 5, 5, 5)!r})"
            for groups, left in ([77], 0o2755), ([78], 0o755):
                os.chmod(path, 0o2755)
                subprocess.run([sys.executable, "-c", change], check=True, user=1000, group=1000, extra_groups=groups)
                self.assertEqual(oct(os.stat(path).st_mode & 0o7777), oct(left))

    def test_a_volume_of_version_1_has_no_hard_links(self):
        with Alone() as node:
            node.cli("volume", "create", "v", "--version", "1")
            with mounted(node, "v") as top:
                write(os.path.join(top, "a"), b"x")
                self.assertFails(errno.EPERM, os.link, os.path.join(top, "a"), os.path.join(top, "b"))
                self.assertLessEqual(os.statvfs(top).f_ffree, 500_000)

    def test_what_is_there_can_go_where_nothing_can_be_written(self):
        """Less is free than the node is to leave free."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/d/f", input=b"x" * 100000)
            self.assertEqual(node.stop(), 0)
            node.arguments += ["--free-space", "1P"]
            node.start()
            node.wait_cluster()
            with mounted(node, "v") as top:
                self.assertFails(errno.ENOSPC, write, os.path.join(top, "new"), b"x")
                self.assertFails(errno.ENOSPC, os.mkdir, os.path.join(top, "new"))
                os.rename(os.path.join(top, "d/f"), os.path.join(top, "g"))
                os.unlink(os.path.join(top, "g"))
                os.rmdir(os.path.join(top, "d"))
                self.assertEqual(os.listdir(top), [])


class Committing(unittest.TestCase):
    def test_a_commit_beside_writers_takes_each_file_whole(self):
        """Each write is one record of one letter; a commit that mixes two states of a file would show it."""
        size, files = 200_000, 4
        with alone() as (node, top):
            stop = threading.Event()

            def change(name):
                with open(os.path.join(top, name), "w+b", buffering=0) as file:
                    letter = 0
                    while not stop.is_set():
                        letter = (letter + 1) % 26
                        os.pwrite(file.fileno(), bytes([65 + letter]) * size, 0)

            threads = [threading.Thread(target=change, args=(f"f{i}",)) for i in range(files)]
            for thread in threads:
                thread.start()
            try:
                for i in range(files):
                    wait_for("written", lambda: os.path.exists(os.path.join(top, f"f{i}")) and os.stat(os.path.join(top, f"f{i}")).st_size == size)
                for _ in range(10):
                    node.cli("commit", top)
                    for i in range(files):
                        data = node.cli("cat", "v", f"/f{i}").stdout
                        self.assertEqual((len(data), len(set(data))), (size, 1))
            finally:
                stop.set()
                for thread in threads:
                    thread.join()

    def test_what_was_written_is_published_without_being_asked(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v") as top:
                write(os.path.join(top, "background"), b"1")
                wait_for("it is published", lambda: node.cli("cat", "v", "/background", check=None).stdout == b"1")
                node.cli("hold", top)
                write(os.path.join(top, "held"), b"2")
                node.cli("umount", top)
            self.assertEqual(node.cli("cat", "v", "/held").stdout, b"2")
            with mounted(node, "v") as top:
                write(os.path.join(top, "last"), b"3")
                self.assertEqual(node.stop(), 0)
                self.assertFalse(os.path.ismount(top))
                node.start()
                node.wait_cluster()
                self.assertEqual(node.cli("cat", "v", "/last").stdout, b"3")

    def test_a_node_ends_while_a_directory_is_open(self):
        with alone() as (node, top), os.scandir(top):
            self.assertEqual(node.stop(), 0)
            self.assertFalse(os.path.ismount(top))

    def test_syncing_the_root_commits_where_commits_need_not_be_asked_for(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v") as top:
                write(os.path.join(top, "f"), b"x")
                directory = os.open(top, os.O_RDONLY)
                os.fsync(directory)
                self.assertEqual(node.cli("cat", "v", "/f").stdout, b"x")
                node.cli("hold", top)
                write(os.path.join(top, "f"), b"y")
                os.fsync(directory)
                self.assertEqual(node.cli("cat", "v", "/f").stdout, b"x")
                os.close(directory)
                node.cli("umount", top)
                node.cli("mount", "v", top, "--commit", "manual")
                write(os.path.join(top, "f"), b"z")
                directory = os.open(top, os.O_RDONLY)
                os.fsync(directory)
                os.close(directory)
                self.assertEqual(node.cli("cat", "v", "/f").stdout, b"y")

    def test_a_mount_lives_on_when_its_node_begins_anew(self):
        """In the same process: here for a key with which it may not vote, then for one with which it may."""
        with scratch() as directory:
            key, full, lesser = (os.path.join(directory, name) for name in ("key", "full", "lesser"))
            run("keygen", full, check=True)
            run("keygen", lesser, "--from", full, "--role", "cache", check=True)
            shutil.copy(full, key)
            node = Node(directory, "n", free_ports(1)[0], ["--key", key]).start()
            node.cli("cluster", "init")
            node.wait_cluster()
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=b"x" * 100_000)
            with mounted(node, "v", "--commit", "manual") as top:
                log = os.open(os.path.join(top, "log"), os.O_CREAT | os.O_WRONLY | os.O_APPEND)
                file = os.open(os.path.join(top, "f"), os.O_RDONLY)
                for turn, source in enumerate((lesser, full), 1):
                    os.write(log, b"before ")
                    self.assertEqual(len(os.read(file, 10)), 10)
                    shutil.copy(source, key + ".new")
                    os.replace(key + ".new", key)
                    node.process.send_signal(signal.SIGHUP)
                    wait_for("it begins anew", lambda: node.tail(1 << 20).count("restarts with the new keys") == turn)
                    os.write(log, b"after ")
                    self.assertEqual(len(os.read(file, 10)), 10)
                    self.assertEqual(read(os.path.join(top, "log")), b"before after " * turn)
                os.close(log)
                os.close(file)
                wait_for("it commits", lambda: node.cli("commit", top))
            self.assertEqual(node.cli("cat", "v", "/log").stdout, b"before after " * 2)

    def test_calls_that_are_under_way_when_a_node_begins_anew_succeed(self):
        with scratch() as directory:
            key, full, lesser = (os.path.join(directory, name) for name in ("key", "full", "lesser"))
            run("keygen", full, check=True)
            run("keygen", lesser, "--from", full, "--role", "cache", check=True)
            shutil.copy(full, key)
            node = Node(directory, "n", free_ports(1)[0], ["--key", key]).start()
            node.cli("cluster", "init")
            node.wait_cluster()
            node.cli("volume", "create", "v")
            place = os.path.join(directory, "place")
            node.cli("mount", "v", place, "--commit", "manual")
            with open(os.path.join(place, "open"), "wb"):
                node.cli("commit", place)  # This starts the notifier, to which the node keeps a socket.
            node.cli("umount", place)
            before = node.descriptors()

            def work(i):
                def run(stop):
                    n = 0
                    while not stop.is_set():
                        n += 1
                        top = os.path.join(place, f"{i}-{n}")
                        os.mkdir(top)
                        write(os.path.join(top, "new"), b"1")
                        os.rename(os.path.join(top, "new"), os.path.join(top, "f"))
                        os.chmod(os.path.join(top, "f"), 0o600)
                        self.assertEqual(read(os.path.join(top, "f")), b"1")
                        os.remove(os.path.join(top, "f"))
                        os.rmdir(top)
                return run

            with mounted(node, "v", "--commit", "manual", name="place"):
                with Threads(*(work(i) for i in range(4))):
                    for turn, source in enumerate((lesser, full) * 2, 1):
                        shutil.copy(source, key + ".new")
                        os.replace(key + ".new", key)
                        node.process.send_signal(signal.SIGHUP)
                        wait_for("it begins anew", lambda: node.tail(1 << 20).count("restarts with the new keys") == turn)
                        node.cli("ls", "v", "--local")
                node.cli("umount", place)
            node.wait_descriptors(before, "descriptors are left of the mount")

    def test_what_was_not_committed_waits_for_the_next_mount(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as top:
                write(os.path.join(top, "f"), b"kept")
                node.cli("umount", top)
                node.cli("mount", "v", top, "--commit", "manual")
                self.assertEqual(read(os.path.join(top, "f")), b"kept")
                node.cli("umount", top)
                said = node.cli("mount", "v", top, check=2).stderr.decode()  # it would publish by itself
                command = re.search(r"`remora (.*)` commits them", said)[1]
                node.cli(*shlex.split(command))
                node.cli("mount", "v", top)
                self.assertEqual(read(os.path.join(top, "f")), b"kept")
            self.assertEqual(node.cli("cat", "v", "/f").stdout, b"kept")

    def test_drafts_survive_a_killed_node(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as top:
                os.mkdir(os.path.join(top, "d"))
                write(os.path.join(top, "d/f"), b"written")
                node.kill()
                node.start()
                node.cli("wait", "--mount", top)
                self.assertEqual(read(os.path.join(top, "d/f")), b"written")
                node.cli("commit", top)
                self.assertEqual(node.cli("cat", "v", "/d/f").stdout, b"written")


def mount_fuse(path):
    """What somebody does who mounts by himself, perhaps where the node cannot see it. Returns the descriptor."""
    fd = os.open("/dev/fuse", os.O_RDWR)
    options = f"fd={fd},rootmode=40000,user_id=0,group_id=0,default_permissions,allow_other"
    if libc.mount(b"v", os.fsencode(path), b"fuse.remora", 0, options.encode()) != 0:
        raise OSError(ctypes.get_errno(), "mount")
    return fd


class Links(unittest.TestCase):
    def test_all_names_of_a_file_show_what_is_written_under_one(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as top:
                one, other = os.path.join(top, "one"), os.path.join(top, "other")
                write(one, b"." * 100_000)
                os.link(one, other)
                node.cli("commit", top)
                node.cli("umount", top)
                node.cli("mount", "v", top, "--commit", "manual")
                with open(one, "r+b", buffering=0) as file:
                    file.write(b"first")
                    with open(other, "r+b", buffering=0) as again:  # a name that this mount has not seen before
                        again.seek(5)
                        again.write(b"second")
                    self.assertEqual(os.pread(file.fileno(), 12, 0), b"firstsecond.")
                self.assertTrue(os.path.samefile(one, other))

    def test_names_come_and_go_by_reloads(self):
        with Cluster(3) as cluster:
            here, there = cluster[1], cluster[2]
            here.cli("volume", "create", "v")
            wait_for("the volume is known", lambda: there.cli("ls", "v"))
            with mounted(here, "v", "--commit", "manual", name="a") as a, mounted(there, "v", "--commit", "manual", name="b") as b:
                write(os.path.join(a, "f"), b"." * 100_000)
                here.cli("commit", a)
                there.cli("reload", b)
                with open(os.path.join(b, "f"), "r+b", buffering=0) as file:
                    os.link(os.path.join(a, "f"), os.path.join(a, "g"))
                    here.cli("commit", a)
                    there.cli("reload", b)
                    self.assertTrue(os.path.samefile(os.path.join(b, "g"), os.path.join(b, "f")))
                    write(os.path.join(b, "g"), b"under the new name")
                    self.assertEqual(os.pread(file.fileno(), 100, 0), b"under the new name")
                    there.cli("commit", b)
                    here.cli("reload", a)
                    os.unlink(os.path.join(a, "f"))
                    here.cli("commit", a)
                    there.cli("reload", b)
                    self.assertEqual(read(os.path.join(b, "g")), b"under the new name")
                    file.write(b"UNDER")  # opened by a name that is gone
                there.cli("commit", b)
                self.assertEqual(here.cli("cat", "v", "/g").stdout, b"UNDER the new name")


class Lent(unittest.TestCase):
    def test_a_mount_ends_with_the_view_that_it_shows(self):
        """Whoever lent it is gone, and his private view with him: nothing could be written there, or become newer."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            top = os.path.join(node.directory, "mine")
            os.mkdir(top)
            fd = mount_fuse(top)
            try:
                with node.api() as api:
                    api.call("mount.create", fds=[fd], view=api.view("v"), path=top, fd=0)
                    os.close(fd)
                    write(os.path.join(top, "f"), b"x")

                def is_over():
                    try:
                        return os.statvfs(top) is None
                    except OSError as error:
                        return error.errno == errno.ENOTCONN

                wait_for("the mount ends", is_over)
            finally:
                subprocess.run(["umount", "-l", top], check=True)

    def test_a_view_is_served_on_a_descriptor_that_somebody_mounted(self):
        with Alone() as node, node.api() as api:
            node.cli("volume", "create", "v")
            top = os.path.join(node.directory, "mine")
            os.mkdir(top)
            view = api.call("view.open", volume="v", label="run-1")["view"]
            with self.assertRaises(ApiError):
                api.call("mount.create", view=view, path=top)  # without one
            fd = mount_fuse(top)
            try:
                api.call("mount.create", fds=[fd], view=view, path=top, fd=0, uid=7, gid=8)
                os.close(fd)
                path = os.path.join(top, "f")
                write(path, bytes(10000))
                self.assertEqual((os.stat(path).st_uid, os.stat(path).st_gid), (7, 8))
                with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
                    memory[5000:5005] = b"hello"
                    node.cli("commit", top)
                self.assertEqual(node.cli("cat", "v", "/f").stdout[5000:5005], b"hello")
                write(path, b"not committed")
                api.call("mount.remove", view=view)
                with self.assertRaises(OSError):
                    os.listdir(top)
            finally:
                subprocess.run(["umount", "-l", top], check=True)
            left = api.call("view.list", volume="v")["views"]
            self.assertEqual([(each["label"], each["dirty"]) for each in left], [("run-1", 1)])


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
