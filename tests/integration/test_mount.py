"""Volumes as directories: what a mount shows, to programs that know nothing of Remora."""
import contextlib
import errno
import hashlib
import importlib.machinery
import mmap
import os
import shutil
import signal
import subprocess
import sys
import unittest

from mounting import DEVICES, FUSE, KERNEL, mounted
from remora import REMORA, Alone, ApiError, Cluster, Node, Threads, free_ports, run, scale, scratch, wait_for


def put_tree(node, volume):
    """A volume with something of every kind, made by the command line."""
    source = os.path.join(node.directory, "source")
    os.makedirs(os.path.join(source, "d/empty"))
    files = {"small": b"hello", "d/middle": os.urandom(50000), "d/large": os.urandom(scale(3 << 20, 300 << 20) + 17), "nothing": b""}
    for name, data in files.items():
        with open(os.path.join(source, name), "wb") as file:
            file.write(data)
    os.chmod(os.path.join(source, "small"), 0o640)
    os.utime(os.path.join(source, "small"), ns=(5, 1234567890123456789))
    os.link(os.path.join(source, "small"), os.path.join(source, "d/link"))
    os.symlink("d/middle", os.path.join(source, "symlink"))
    os.mkfifo(os.path.join(source, "fifo"))
    os.setxattr(os.path.join(source, "small"), "user.color", b"blue")
    node.cli("put", volume, ".", "/", cwd=source)
    return files


class Reading(unittest.TestCase):
    def test_a_name_that_was_missing_is_there_after_a_reload(self):
        """On a voter and on a cache; from the first moment of a mount on."""
        with Cluster(1) as cluster:
            cache = cluster.add("cache")
            cache.start().wait_cluster()
            cluster[1].cli("volume", "create", "v")
            look = 'for name; do ! [ -e $name ] && echo $name | remora put v - /$name && remora reload . && cat $name || exit 1; done'
            for i, node in enumerate((cluster[1], cache)):
                names = [f"{i}-{n}" for n in range(5)]
                for name in names:  # each in a mount of its own
                    place = os.path.join(node.directory, "place")
                    os.makedirs(place, exist_ok=True)
                    shown = node.cli("run", "-v", f"v:{place}", "--", "sh", "-c", f"cd {place} && {look}", "sh", name,
                                     env={"PATH": f"{os.path.dirname(REMORA)}:{os.environ['PATH']}"})
                    self.assertEqual(shown.stdout.decode().split()[-1], name)
                with mounted(node, "v") as path:
                    for name in (f"{name}-again" for name in names):
                        self.assertFalse(os.path.exists(os.path.join(path, name)))
                        cluster[1].cli("put", "v", "-", f"/{name}", input=b"new")
                        node.cli("reload", path)
                        with open(os.path.join(path, name), "rb") as file:
                            self.assertEqual(file.read(), b"new")

    def test_a_mount_shows_what_was_put_elsewhere(self):
        with Cluster(1) as cluster:
            writer, reader = cluster[1], cluster.add("reader").start()
            reader.wait_cluster()
            writer.cli("volume", "create", "v")
            files = put_tree(writer, "v")
            with mounted(reader, "v", "--read-only") as path:
                for name, data in files.items():
                    with open(os.path.join(path, name), "rb") as file:
                        self.assertEqual(hashlib.sha256(file.read()).digest(), hashlib.sha256(data).digest(), name)
                    self.assertEqual(os.stat(os.path.join(path, name)).st_size, len(data))
                self.assertEqual(sorted(os.listdir(path)), ["d", "fifo", "nothing", "small", "symlink"])
                self.assertEqual(sorted(os.listdir(os.path.join(path, "d"))), ["empty", "large", "link", "middle"])
                status = os.stat(os.path.join(path, "small"))
                self.assertEqual((status.st_mode & 0o7777, status.st_nlink, status.st_mtime_ns), (0o640, 2, 1234567890123456789))
                self.assertEqual(status.st_ino, os.stat(os.path.join(path, "d/link")).st_ino)
                self.assertEqual(os.readlink(os.path.join(path, "symlink")), "d/middle")
                self.assertEqual(os.listxattr(os.path.join(path, "small")), ["user.color"])
                self.assertEqual(os.getxattr(os.path.join(path, "small"), "user.color"), b"blue")
                with self.assertRaises(OSError):
                    open(os.path.join(path, "new"), "w")
                self.assertEqual(os.path.realpath(path), path)

                # What others commit is seen after a reload, all of it at once; who has a file open keeps its version.
                with open(os.path.join(path, "small"), "rb") as old:
                    number = os.stat(os.path.join(path, "small")).st_ino
                    middle = os.stat(os.path.join(path, "d/middle")).st_ino
                    writer.cli("put", "v", "-", "/small", "-f", input=b"changed")
                    writer.cli("rm", "v", "/nothing")
                    writer.cli("put", "v", "-", "/d/new", input=b"new")
                    self.assertEqual(os.listdir(os.path.join(path, "d/empty")), [])
                    with open(os.path.join(path, "small"), "rb") as file:
                        self.assertEqual(file.read(), b"hello")
                    self.assertFalse(os.path.exists(os.path.join(path, "d/new")))
                    reader.cli("reload", path)
                    with open(os.path.join(path, "small"), "rb") as file:
                        self.assertEqual(file.read(), b"changed")
                    self.assertEqual(old.read(), b"hello")
                    self.assertNotEqual(os.stat(os.path.join(path, "small")).st_ino, number)
                    self.assertEqual(os.stat(os.path.join(path, "d/middle")).st_ino, middle)
                self.assertFalse(os.path.exists(os.path.join(path, "nothing")))
                with open(os.path.join(path, "d/new"), "rb") as file:
                    self.assertEqual(file.read(), b"new")
                reader.cli("umount", path)
                self.assertFalse(os.path.ismount(path))

    def test_what_an_app_changes_in_the_view_is_seen_at_once(self):
        """Names, attributes and bytes, of files that programs have looked at before."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            for name in ("committed", "replaced", "removed", "old"):
                node.cli("put", "v", "-", f"/{name}", input=b"as it was")
            with mounted(node, "v") as path, node.api() as api:
                def read(name):
                    with open(os.path.join(path, name), "rb") as file:
                        return file.read()

                view = api.call("mount.list")["mounts"][0]["view"]
                with open(os.path.join(path, "written"), "wb") as file:
                    file.write(b"by a program")
                for name in ("committed", "replaced", "removed", "old", "written"):
                    read(name)
                for name in ("made", "new", "directory"):
                    self.assertFalse(os.path.exists(os.path.join(path, name)))

                api.call("fs.write", view=view, path="written", offset=0, data=b"BY AN APP")
                self.assertEqual(read("written"), b"BY AN APPram")
                api.call("fs.write", view=view, path="written", offset=12, data=b", longer")
                self.assertEqual(read("written"), b"BY AN APPram, longer")
                api.call("fs.set", view=view, path="written", size=5, mode=0o400)
                self.assertEqual(read("written"), b"BY AN")
                self.assertEqual(os.stat(os.path.join(path, "written")).st_mode & 0o7777, 0o400)
                api.call("fs.write", view=view, path="committed", offset=0, data=b"AS")
                self.assertEqual(read("committed"), b"AS it was")
                api.call("fs.put", view=view, entries=[{"path": "replaced", "data": b"as it is"}, {"path": "made", "data": b"new"}])
                self.assertEqual((read("replaced"), read("made")), (b"as it is", b"new"))
                before = os.stat(path).st_mtime_ns  # programs remember what is in a directory as long as this is the same
                api.call("fs.remove", view=view, path="removed")
                self.assertFalse(os.path.exists(os.path.join(path, "removed")))
                self.assertGreater(os.stat(path).st_mtime_ns, before)
                api.call("fs.rename", view=view, **{"from": "old", "to": "new"})
                self.assertEqual(read("new"), b"as it was")
                self.assertFalse(os.path.exists(os.path.join(path, "old")))
                api.call("fs.rename", view=view, **{"from": "new", "to": "new"})
                self.assertEqual(read("new"), b"as it was")
                api.call("fs.mkdir", view=view, path="directory")
                self.assertTrue(os.path.isdir(os.path.join(path, "directory")))

    def test_a_copy_over_a_hard_link_is_a_file_of_its_own(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as path, node.api() as api:
                view = api.call("mount.list")["mounts"][0]["view"]
                a, b = (os.path.join(path, name) for name in "ab")
                with open(b, "wb") as file:
                    file.write(b"kept")
                os.link(b, a)
                self.assertEqual(os.stat(a).st_ino, os.stat(b).st_ino)
                api.call("fs.copy", view=view, **{"from": "b", "to": "a"})
                self.assertNotEqual(os.stat(a).st_ino, os.stat(b).st_ino)
                os.truncate(a, 0)
                node.cli("commit", path)
                self.assertEqual([node.cli("cat", "v", name).stdout for name in ("/a", "/b")], [b"", b"kept"])

    def test_what_an_app_changes_is_seen_by_who_has_the_file_open(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v") as path, node.api() as api, open(os.path.join(path, "log"), "wb", 0) as writer:
                view = api.call("mount.list")["mounts"][0]["view"]
                writer.write(b"one\n")
                with open(os.path.join(path, "log"), "rb", 0) as reader:
                    self.assertEqual(reader.read(), b"one\n")
                    api.call("fs.write", view=view, path="log", offset=0, data=b"two\n")
                    wait_for("changed bytes", lambda: os.pread(reader.fileno(), 4, 0) == b"two\n")
                    api.call("fs.write", view=view, path="log", offset=4, data=b"three\n")
                    wait_for("a longer file", lambda: os.fstat(reader.fileno()).st_size == 10)
                    wait_for("appended bytes", lambda: os.pread(reader.fileno(), 20, 0) == b"two\nthree\n")
                    api.call("fs.set", view=view, path="log", mode=0o600)
                    wait_for("another mode", lambda: os.fstat(reader.fileno()).st_mode & 0o7777 == 0o600)

                # Who writes goes on under the name that the file has now, also after a commit.
                api.call("fs.rename", view=view, **{"from": "log", "to": "renamed"})
                writer.write(b"TWO\n")
                node.cli("commit", path)
                os.pwrite(writer.fileno(), b"3", 4)
                node.cli("commit", path)
                self.assertEqual(node.cli("cat", "v", "/renamed").stdout, b"two\n3WO\ne\n")
                self.assertEqual(node.cli("ls", "v").stdout.split(), [b"renamed"])

    def test_an_app_and_a_program_write_to_the_same_open_file(self):
        """Whatever the file was before: neither loses what it writes, and a mapping shows it, too."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/committed", input=b"as it was")
            with mounted(node, "v", "--commit", "manual") as path, node.api() as api:
                view = api.call("mount.list")["mounts"][0]["view"]
                api.write(view, "put", b"as it was")
                for name in ("committed", "put"):
                    with self.subTest(name), open(os.path.join(path, name), "rb+", 0) as file:
                        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
                            self.assertEqual(mapped[:], b"as it was")
                            api.call("fs.write", view=view, path=name, offset=0, data=b"AS")
                            wait_for("changed bytes", lambda f=file: os.pread(f.fileno(), 9, 0) == b"AS it was")
                            wait_for("changed bytes in memory", lambda m=mapped: m[:] == b"AS it was")
                        os.pwrite(file.fileno(), b"IT", 3)
                        node.cli("commit", path)
                        api.call("fs.write", view=view, path=name, offset=6, data=b"W")
                        os.pwrite(file.fileno(), b"S", 8)
                        node.cli("commit", path)
                        self.assertEqual(node.cli("cat", "v", f"/{name}").stdout, b"AS IT WaS")

                # What replaces a file as a whole is another one.
                with open(os.path.join(path, "put"), "rb+", 0) as file:
                    api.write(view, "put", b"new")
                    file.write(b"old")
                    self.assertEqual(os.pread(file.fileno(), 9, 0), b"oldIT WaS")
                with open(os.path.join(path, "put"), "rb") as file:
                    self.assertEqual(file.read(), b"new")

                # A file that an app removes takes writes like an unlinked one. One that a reload removes refuses them: it may
                # have been renamed, and the writes would be missing there.
                node.cli("commit", path)
                with open(os.path.join(path, "put"), "rb+", 0) as file, open(os.path.join(path, "committed"), "rb+", 0) as other:
                    api.call("fs.remove", view=view, path="put")
                    file.write(b"NEW")
                    self.assertEqual(os.pread(file.fileno(), 9, 0), b"NEW")
                    node.cli("commit", path)
                    node.cli("rm", "v", "/committed")
                    node.cli("reload", path)
                    with self.assertRaises(OSError) as refused:
                        other.write(b"as")
                    self.assertEqual((refused.exception.errno, os.pread(other.fileno(), 9, 0)), (errno.ESTALE, b"AS IT WaS"))
                self.assertEqual(os.listdir(path), [])

    def test_a_program_opens_what_an_app_makes_at_that_moment(self):
        """O_CREAT without O_EXCL never fails because the file is there."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as path, node.api() as api, node.api() as other:
                view = api.call("mount.list")["mounts"][0]["view"]
                made = [0]

                def make(stop):
                    while not stop.is_set():
                        other.write(view, f"f{made[0] + 1}", b"x")
                        made[0] += 1

                with Threads(make):
                    for _ in range(3000):
                        os.close(os.open(os.path.join(path, f"f{made[0] + 1}"), os.O_RDWR | os.O_CREAT, 0o644))

    def test_programs_notice_what_a_reload_brings_into_a_directory(self):
        """Python remembers the names in a directory as long as its time is the same. One that a program has set is what others see."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as top, mounted(node, "v", name="seen") as seen:
                def add(name):
                    for directory in ("", "package"):
                        with open(os.path.join(top, directory, name), "wb"):
                            pass
                    node.cli("commit", top)
                    node.cli("reload", seen)

                os.mkdir(os.path.join(top, "package"))
                add("first.py")
                loader = importlib.machinery.SourceFileLoader, [".py"]
                finders = [importlib.machinery.FileFinder(os.path.join(seen, directory), loader) for directory in ("", "package")]
                for finder in finders:
                    self.assertIsNone(finder.find_spec("second"))
                add("second.py")
                for finder in finders:
                    self.assertIsNotNone(finder.find_spec("second"), finder)
                for directory in (top, os.path.join(top, "package")):
                    os.utime(directory, ns=(5, 1234567890123456789))
                node.cli("commit", top)
                node.cli("reload", seen)
                for directory in (seen, os.path.join(seen, "package")):
                    self.assertEqual(os.stat(directory).st_mtime_ns, 1234567890123456789)

    def test_who_reads_a_file_goes_on_when_the_node_is_killed(self):
        """The kernel reads large files of read-only mounts itself, once all of them is here; until then they come through the node."""
        with Cluster(1) as cluster:
            writer, reader = cluster[1], cluster.add("reader").start()
            reader.wait_cluster()
            writer.cli("volume", "create", "v")
            data = os.urandom(3 << 20)
            writer.cli("put", "v", "-", "/f", input=data)
            with mounted(reader, "v", "--read-only") as path:
                name = os.path.join(path, "f")
                with open(name, "rb") as early:  # its bytes are elsewhere
                    self.assertEqual(early.read(10), data[:10])
                    with open(name, "rb") as second:
                        self.assertEqual(second.read(), data)
                    with open(name, "rb") as third:  # complete by now, but the first is open
                        self.assertEqual(third.read(), data)
                    self.assertEqual(early.read(), data[10:])
                wait_for("the kernel has closed it", lambda: self.is_read_by_the_kernel(name, reader))
                with open(name, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as memory:
                    with self.assertRaises(OSError):
                        open(name, "r+b")
                    reader.kill()
                    self.assertEqual(file.read(), data)
                    self.assertEqual(memory[-10:], data[-10:])

    def is_read_by_the_kernel(self, name, node):
        """A node that is stopped answers nobody."""
        if KERNEL < (6, 9):
            self.skipTest("needs Linux 6.9")
        if subprocess.run(["stat", "-f", "-c", "%T", node.directory], capture_output=True, check=True).stdout == b"overlayfs\n":
            self.skipTest("the kernel does not do that on overlayfs")
        with open(name, "rb", buffering=0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            node.pause()
            try:
                child = f"import os; os.pread({file.fileno()}, 10, 2 << 20)"
                return subprocess.run([sys.executable, "-c", child], pass_fds=[file.fileno()], timeout=1, check=True) is not None
            except subprocess.TimeoutExpired:
                return False
            finally:
                node.resume()

    def test_a_large_directory_lists_whole_and_once(self):
        n = scale(3000, 100000)
        with Alone() as node:
            node.cli("volume", "create", "v")
            source = os.path.join(node.directory, "many")
            os.mkdir(source)
            names = {f"{i * 7919 % n:06}" for i in range(n)}
            for name in names:
                open(os.path.join(source, name), "w").close()
            node.cli("put", "v", source, "/many")
            with mounted(node, "v", "--read-only") as path:
                listed = os.listdir(os.path.join(path, "many"))
                self.assertEqual(len(listed), n)
                self.assertEqual(set(listed), names)
                plain = subprocess.run(["ls", "-lU", os.path.join(path, "many")], capture_output=True, text=True, check=True).stdout
                self.assertEqual(len(plain.splitlines()), n + 1)


class Mounting(unittest.TestCase):
    def test_what_is_wrong_is_said(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            path = os.path.join(node.directory, "mnt")
            self.assertIn(b'no volume "w"', node.cli("mount", "w", path, check=1).stderr)
            os.mkdir(path)
            self.assertIn(b"nothing mounted", node.cli("umount", path, check=1).stderr)
            self.assertIn(b"not a Remora mount", node.cli("reload", path, check=1).stderr)
            self.assertIn(b"own data", node.cli("mount", "v", node.directory, check=2).stderr)
            self.assertRegex(node.cli("mount", "v", node.log, check=1).stderr, b"Not a directory$")
            self.assertIn(b"auto", node.cli("mount", "v", path, "--commit", "often", check=2).stderr)
            with mounted(node, "v"):
                self.assertIn(b"already", node.cli("mount", "v", path, check=2).stderr)
                asked = node.cli("discard", path, check=2, stdin=subprocess.DEVNULL).stderr
                self.assertIn(f"in {path}?".encode(), asked)
            with node.api() as api:
                with self.assertRaises(ApiError):
                    api.call("mount.create", volume="v", path="relative")
                missing = os.path.join(node.directory, "missing")
                with self.assertRaisesRegex(ApiError, f"{missing}: No such file or directory$"):
                    api.call("mount.create", volume="v", path=missing)

    def test_a_mount_that_answers_can_be_reloaded_and_unmounted(self):
        """strace delays the worker that has mounted the path, as a busy machine can."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            path = os.path.join(node.directory, "mnt")
            node.cli("mount", "v", path)
            node.stop()
            node.start(prefix=["strace", "-f", "-o", "/dev/null", "-P", path, "--trace=statx", "--inject=statx:delay_exit=1000000"])
            node.cli("wait", "--mount", path)
            self.assertFalse(os.path.exists(f"{path}/new"))
            node.cli("put", "v", "-", "/new", input=b"new")
            node.cli("reload", path)
            self.assertTrue(os.path.exists(f"{path}/new"))
            node.cli("umount", path)
            node.kill()

    def test_a_copy_has_the_holes_of_its_source(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            copy = os.path.join(node.directory, "copy")
            with mounted(node, "v") as path:
                source = os.path.join(path, "sparse")
                with open(source, "wb") as file:
                    file.truncate(64 << 20)
                    file.seek(32 << 20)
                    file.write(b"data")
                for kind in "draft", "content":
                    with self.subTest(kind):
                        subprocess.run(["cp", source, copy], check=True)
                        self.assertLess(os.stat(copy).st_blocks * 512, 4 << 20)
                        subprocess.run(["cmp", source, copy], check=True)
                    node.cli("commit", path)

    @unittest.skipUnless(shutil.which("fusermount3"), "needs fusermount3")
    def test_a_user_mounts_by_fusermount3(self):
        """In a mount namespace of the node's, where /dev/fuse is for everybody. The volume's root is root's, and so is
        what root has put there: the user, whom alone the kernel lets in, writes both."""
        with scratch() as directory:
            os.chown(directory, 1000, 1000)
            os.chmod(directory, 0o755)
            node = Node(directory, "n", free_ports(1)[0], [])
            become = "setpriv --reuid 1000 --regid 1000 --clear-groups"
            node.start(prefix=["unshare", "--mount", "sh", "-c", f'{DEVICES} && mknod -m 666 /dev/fuse c 10 229 && exec {become} "$0" "$@"'])
            node.wait_cluster()
            user = {"user": 1000, "group": 1000, "extra_groups": []}
            path = os.path.join(directory, "mnt")
            inside = f"/proc/{node.process.pid}/root{path}"
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/roots", input=b"well, ")
            self.assertIn(b"`remora run -v`", node.cli("mount", "v", "/not-his", check=1, **user).stderr)
            node.cli("mount", "v", path, **user)
            subprocess.run(["sh", "-c", 'cd "$0" && echo hello >> roots && cp roots f', inside], check=True, **user)
            node.cli("umount", path, **user)
            self.assertEqual(node.cli("cat", "v", "/f").stdout, b"well, hello\n")

    def test_root_mounts_where_the_node_may_not(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=b"x" * 100000)
            node.stop()
            node.start(prefix=["unshare", "--mount", "sh", "-c", DEVICES + ' && exec "$0" "$@"'])
            node.wait_cluster()
            path = os.path.join(node.directory, "mnt")
            os.mkdir(path)
            with node.api() as api, self.assertRaisesRegex(ApiError, "no /dev/fuse.*remora checkout"):
                api.call("mount.create", volume="v", path=path)
            with mounted(node, "v"):
                with open(os.path.join(path, "f"), "rb") as file:
                    self.assertEqual(len(file.read()), 100000)
                node.cli("umount", path)
                self.assertEqual(os.listdir(path), [])

    def test_a_sub_path_and_an_owner(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("mkdir", "v", "/a/b", "-p")
            node.cli("put", "v", "-", "/a/b/f", input=b"x")
            with mounted(node, "v:a/b", "--read-only", "--uid", "1234", "--gid", "77") as path:
                self.assertEqual(os.listdir(path), ["f"])
                status = os.stat(os.path.join(path, "f"))
                self.assertEqual((status.st_uid, status.st_gid), (1234, 77))

    def test_a_sub_path_that_is_made_is_of_today(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            before = os.stat(node.directory).st_mtime
            with mounted(node, "v:new/er") as path:
                os.mkdir(os.path.join(path, "d"))
                node.cli("umount", path)
            with mounted(node, "v") as path:
                for name in "new", "new/er":
                    self.assertGreater(os.stat(os.path.join(path, name)).st_mtime, before - 60)

    def test_a_sub_path_that_is_mistyped_is_said(self):
        """A directory that is missing may be meant: the first write makes it."""
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/d/file", input=b"x")
            path = os.path.join(node.directory, "mnt")
            for sub in "d/file", "d/file/below":
                self.assertRegex(node.cli("mount", f"v:{sub}", path, check=1).stderr, f"v:{sub}: Not a directory\n$".encode())
                self.assertFalse(os.path.ismount(path))
            for sub, options, said in (
                ("d", [], None),
                ("new", [], b'no "new" yet'),
                ("new/er", ["--read-only"], b'no "new/er" yet'),
                ("ro", ["--read-only"], b'no "ro" yet'),
                ("ro", [], b"remora mount --read-only v " + path.encode()),
            ):
                with self.subTest(sub):
                    warned = node.cli("mount", f"v:{sub}", path, *options).stderr
                    self.assertIn(said or b"", warned)
                    self.assertEqual(b"warning" in warned, said is not None, warned)
                    self.assertEqual(b"--read-only" in warned, sub == "ro" and not options, warned)
                    node.cli("umount", path)

    def test_who_may_only_read_learns_how(self):
        with Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            lesser = os.path.join(cluster.directory, "cache-key")
            run("keygen", lesser, "--from", cluster.key, "--role", "cache", "--volume", "v:ro", check=True)
            cache = cluster.add("cache", key=lesser).start()
            cache.wait_cluster()
            path = os.path.join(cache.directory, "mnt")
            self.assertRegex(cache.cli("mount", "v", path, check=7).stderr, b"may not write to .*add --read-only")
            self.assertFalse(os.path.ismount(path))
            self.assertRegex(cache.cli("run", "-v", f"v:{path}", "--", "true", check=7).stderr, b"may not write to .*:ro")
            cache.cli("run", "-v", f"v:{path}:ro", "--", "true")
            with mounted(cache, "v", "--read-only"):
                self.assertEqual(os.listdir(path), [])

    def test_a_path_that_another_node_has_mounted(self):
        with Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            other = cluster.add("other").start()
            other.wait_cluster()
            with mounted(cluster[1], "v") as path:
                for verb in "commit", "reload", "hold", "umount":
                    self.assertIn(b"this node has nothing mounted there", other.cli(verb, path, check=1).stderr)
                self.assertTrue(os.path.ismount(path))
                cluster[1].cli("commit", path)

    def test_a_killed_node_leaves_nothing_that_cannot_be_cleared(self):
        with Alone("--mount-timeout", "0") as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=b"x")
            with mounted(node, "v") as path:
                node.kill()
                with self.assertRaises(OSError):
                    os.listdir(path)
                node.start()
                node.wait_cluster()
                node.cli("wait", "--mount", path)  # in the dead one's place
                self.assertEqual(os.listdir(path), ["f"])
                node.kill()
                node.cli("umount", path)  # without any node
                self.assertEqual(os.listdir(path), [])

    def test_a_node_mounts_what_its_settings_name(self):
        cluster = Cluster(1)
        path = os.path.join(cluster.directory, "models")
        cluster[1].arguments += ["--mount", f"v:{path}:ro:sub=a", "--mount", f"v:{path}/b"]
        with cluster:
            node = cluster[1]
            wait_for("the node looks for the volume", lambda: "there is no volume v yet" in node.tail())
            wait_for("what lies in it waits", lambda: f"waiting for the enclosing mount at {path}" in node.tail())
            self.assertFalse(os.path.exists(path))  # its name may be mistyped
            node.cli("volume", "create", "v")
            node.cli("mkdir", "v", "/a/b", "-p")
            node.cli("wait", "--mount", path)
            node.cli("reload", path)
            self.assertEqual(os.listdir(path), ["b"])
            self.assertEqual(node.stop(), 0)
            self.assertFalse(os.path.ismount(path))

    def test_mounts_within_mounts_come_again(self):
        """Whether settings name them or not, and after a node that was killed as after one that ended."""
        for is_set in False, True:
            with Cluster(1) as cluster:
                node = cluster[1]
                for volume in "outer", "inner":
                    node.cli("volume", "create", volume)
                    node.cli("put", volume, "-", f"/in/{volume}", input=b"1")
                outer, inner = (os.path.join(cluster.directory, name) for name in ("mnt", "mnt/in"))
                if is_set:
                    node.stop()
                    node.arguments += ["--mount", f"inner:{inner}", "--mount", f"outer:{outer}/"]
                    node.start()
                else:
                    node.cli("mount", "outer", outer)
                    node.cli("mount", "inner", inner)
                for _ in range(2):
                    wait_for("both are there", lambda: os.path.exists(f"{inner}/in/inner") and os.path.exists(outer))
                    node.kill()
                    node.start()
                wait_for("both are there", lambda: os.path.exists(f"{inner}/in/inner"))
                self.assertEqual(node.stop(), 0)
                self.assertFalse(os.path.ismount(outer))
                self.assertNotIn(" unmount ", node.tail(1 << 20))

    def test_a_node_that_ended_in_order_mounts_again_what_was_mounted(self):
        with Cluster(1) as cluster:
            node, top, gone = cluster[1], *(os.path.join(cluster.directory, name) for name in ("top", "gone"))
            node.cli("volume", "create", "v")
            node.cli("mount", "v", top, "--commit", "manual")
            node.cli("mount", "v", gone)
            with open(os.path.join(top, "before"), "w") as file:
                file.write("1")
            self.assertEqual(node.stop(), 0)
            self.assertFalse(os.path.ismount(top))
            os.rmdir(gone)
            node.start()
            self.assertEqual(node.stop(), 0)  # perhaps before it has mounted anything
            node.start()
            wait_for("it is there", lambda: os.path.exists(os.path.join(top, "before")))
            self.assertFalse(os.path.exists(gone))
            node.cli("mount", "v", top, "--commit", "manual")  # as a script does that mounts after each start
            self.assertIn(b"has a volume mounted there already", node.cli("mount", "v", top, check=None).stderr)  # with other options
            self.assertIn(b"1 path was changed but not committed", node.cli("umount", top).stderr)
            self.assertEqual(node.stop(), 0)
            node.start()
            node.cli("mkdir", "v", "/x")
            wait_for("it has looked", lambda: os.path.getsize(os.path.join(node.data, "MOUNTS")) == 0)
            self.assertFalse(os.path.ismount(top))

    def test_settings_say_anew_what_a_killed_node_had_mounted(self):
        cluster = Cluster(1)
        path = os.path.join(cluster.directory, "models")
        cluster[1].arguments += ["--mount", f"v:{path}/"]
        with cluster:
            node = cluster[1]
            node.cli("volume", "create", "v")
            node.cli("wait", "--mount", path)
            node.kill()
            node.arguments[-1] += ":ro"
            node.start()
            node.cli("wait", "--mount", path)
            self.assertTrue(os.statvfs(path).f_flag & os.ST_RDONLY)
            self.assertEqual(node.stop(), 0)

    def test_a_setting_wins_if_the_dead_mount_is_cleared_while_its_path_is_resolved(self):
        cluster = Cluster(1)
        path = os.path.join(cluster.directory, "models")
        cluster[1].arguments += ["--mount", f"v:{path}"]
        with cluster:
            node = cluster[1]
            node.cli("volume", "create", "v")
            node.cli("wait", "--mount", path)
            node.kill()
            node.arguments[-1] += ":ro"
            # One worker unmounts between another one's open of the path and its readlink of the descriptor.
            node.start(prefix=["strace", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null", "--trace=/^(umount2|readlink(at)?)$",
                               "--inject=umount2:delay_enter=100ms", "--inject=/^readlink(at)?$:delay_enter=200ms"])
            node.cli("wait", "--mount", path)
            self.assertTrue(os.statvfs(path).f_flag & os.ST_RDONLY, node.tail())
            node.kill()

    def test_settings_are_found_again_through_links(self):
        cluster = Cluster(1)
        path, link = (os.path.join(cluster.directory, name) for name in ("models", "link"))
        os.mkdir(path)
        os.symlink(path, link)
        cluster[1].arguments += ["--mount", f"v:{link}"]
        with cluster:
            node = cluster[1]
            node.cli("volume", "create", "v")
            node.cli("wait", "--mount", path)
            node.kill()
            node.arguments[-1] += ":ro"
            node.start()
            node.cli("wait", "--mount", path)
            self.assertTrue(os.statvfs(path).f_flag & os.ST_RDONLY)
            self.assertEqual(node.stop(), 0)

    def test_a_view_is_not_discarded_under_its_mount(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as path:
                discard = ["discard", "v", "--label", f"mount:{path}", "-y"]
                with open(os.path.join(path, "f"), "w") as file:
                    file.write("written")
                self.assertIn(b"unmount that first", node.cli(*discard, check=None).stderr)
                with open(os.path.join(path, "f")) as file:
                    self.assertEqual(file.read(), "written")
                    node.cli("umount", path)
                    node.cli(*discard)  # though a file is open there still
                node.cli("mount", "v", path, "--commit", "manual")
                self.assertEqual(os.listdir(path), [])

    def test_a_path_is_mounted_again_while_its_former_view_is_closed(self):
        """That takes a while where much was written, and whoever mounts there need not wait for it."""
        with Alone() as node, node.api() as api:
            node.cli("volume", "create", "v")
            with mounted(node, "v") as path:
                for i in range(scale(700, 20000)):
                    os.mkdir(os.path.join(path, str(i)))
                view = bytes.fromhex(os.getxattr(path, "user.remora.view").decode())
                node.cli("umount", path)
                api.send("view.close", view=view)
                api.call("mount.create", volume="v", path=path)
                self.assertEqual(len(os.listdir(path)), scale(700, 20000))

    def test_mounts_leave_no_descriptors(self):
        with Alone() as node:
            node.cli("volume", "create", "v")

            def mount_and_unmount(times):
                for _ in range(times):
                    with mounted(node, "v") as path:
                        node.cli("umount", path)

            mount_and_unmount(5)
            before = node.descriptors()
            mount_and_unmount(scale(20, 1000))
            node.wait_descriptors(before, "descriptors are left open")

    def test_unmounting_works_while_files_are_open(self):
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=b"x" * 100000)
            with mounted(node, "v", "--read-only") as path:
                with open(os.path.join(path, "f"), "rb") as file:
                    node.cli("umount", path)
                    self.assertFalse(os.path.ismount(path))
                    self.assertEqual(len(file.read()), 100000)
            with node.api() as api:
                wait_for("the view is closed", lambda: api.call("view.list", volume="v")["views"] == [])

    def test_a_path_is_mounted_again_while_its_last_file_is_closed(self):
        """The former mount ends by itself, while the next one waits for the cluster."""
        with Cluster(3) as cluster:
            node = cluster[1]

            def serving():
                """The node's connections to the kernel."""
                targets = []
                for fd in os.listdir(f"/proc/{node.process.pid}/fd"):
                    with contextlib.suppress(FileNotFoundError):
                        targets.append(os.readlink(f"/proc/{node.process.pid}/fd/{fd}"))
                return targets.count("/dev/fuse")

            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=b"x" * 100000)
            with mounted(node, "v", "--read-only") as path, open(os.path.join(path, "f"), "rb") as last:
                node.cli("umount", path)
                for other in cluster.nodes[1:]:
                    other.signal(signal.SIGSTOP)
                with Threads(lambda _: node.cli("mount", "v", path)):
                    wait_for("it is being mounted", lambda: b"being mounted" in node.cli("umount", path, check=None).stderr)
                    self.assertGreater(serving(), 0)
                    last.close()
                    wait_for("the former mount ends", lambda: serving() == 0)
                    for other in cluster.nodes[1:]:
                        other.signal(signal.SIGCONT)
                self.assertEqual(os.listdir(path), ["f"])


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
