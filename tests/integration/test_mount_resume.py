"""The next node resumes a mount: what programs have open, locked and half read stays as it was."""
import concurrent.futures
import contextlib
import errno
import fcntl
import glob
import mmap
import os
import re
import signal
import struct
import subprocess
import sys
import threading
import unittest

from file_calls import RENAME_EXCHANGE, read, renameat2, write
from mountd import descriptors_of, unmount_below
from mounting import FUSE, mounted
from releases import PREVIOUS, needs_previous
from remora import READY_S, REMORA, Alone, ApiError, Cluster, Node, free_ports, scratch, wait_for
from restarts import CRASHING, Service, ServiceTest, needs_resend

STOPS = signal.SIGKILL, signal.SIGTERM
SIZES = {"inline": 100, "packed": 5000, "large": (2 << 20) + 5}


def uncached(file):
    """The file's bytes as the node has them."""
    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return os.pread(file.fileno(), 4 << 20, 0)


def lock_range(file, start):
    fcntl.fcntl(file, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, start, 10, 0))


def wait_for_lock(file):
    """Returns the future of a flock whose request the node has read."""
    pool = concurrent.futures.ThreadPoolExecutor(1)
    thread = pool.submit(threading.get_native_id).result()
    future = pool.submit(fcntl.flock, file, fcntl.LOCK_EX)
    pool.shutdown(wait=False)
    wait_for("the call waits", lambda: read(f"/proc/self/task/{thread}/syscall").split()[1:3] == [b"%#x" % file.fileno(), b"0x2"])
    os.fstatvfs(file.fileno())  # The kernel delivers requests in order.
    return future


def journals(pid):
    found = []
    for path in glob.glob(f"/proc/{pid}/fd/*"):
        with contextlib.suppress(FileNotFoundError):
            found += [path] if os.readlink(path).startswith("/memfd:remora-mount") else []
    return found


class State(ServiceTest):
    def test_unlinked_files_keep_their_data_until_they_are_closed(self):
        self.begin("--commit", "manual")
        files = {}
        for is_committed in True, False:
            for name, size in SIZES.items():
                file = self.open(name, "w+b")
                files[file] = os.urandom(size)
                file.write(files[file])
                if is_committed:
                    self.node.cli("commit", self.top)
                os.unlink(file.name)
        for stop in *STOPS, *STOPS:
            self.service.restart(stop)
            for file in files:
                self.assertTrue(uncached(file) == files[file], file.name)
                self.assertEqual(os.fstat(file.fileno()).st_nlink, 0)
                file.write(b"more")
                files[file] += b"more"
        self.assertEqual(os.listdir(self.top), [])
        for file in files:
            file.close()
        wait_for("their drafts are deleted", lambda: not any(os.path.getsize(path) for path in glob.glob(f"{self.node.data}/contents/draft/*")))

    def test_an_open_file_keeps_the_version_that_a_reload_has_replaced(self):
        """In a read-only mount, which has passthrough: a second open must get the same backing file."""
        self.begin("--read-only")
        files = {}
        for _ in range(2):
            for name, size in SIZES.items():
                data = os.urandom(size)
                self.node.cli("put", "v", "-", name, "-f", input=data)
                self.node.cli("reload", self.top)
                files[self.open(name, "rb")] = data
        for stop in STOPS:
            self.service.restart(stop)
            for file, data in files.items():
                self.assertTrue(uncached(file) == data == read(f"/proc/self/fd/{file.fileno()}"), file.name)
        self.node.cli("put", "v", "-", "large", "-f", input=b"third")
        self.node.cli("reload", self.top)
        self.assertEqual(read(f"{self.top}/large"), b"third")

    @needs_resend
    def test_locks_are_still_held_and_awaited(self):
        self.begin()
        holder, other = self.open("lock", "w+b"), self.open("lock")
        fcntl.flock(holder, fcntl.LOCK_EX)
        lock_range(holder, 10)
        self.node.cli("commit", self.top)
        waiting = wait_for_lock(other)
        for stop in STOPS:
            self.service.restart(stop)
            self.assertRaises(BlockingIOError, lock_range, other, 19)
            lock_range(other, 20)
            self.node.cli("put", "v", "-", "lock", "-f", input=b"%d" % stop)
            self.node.cli("reload", self.top)
            with open(holder.name) as newer:
                self.assertRaises(BlockingIOError, fcntl.flock, newer, fcntl.LOCK_SH | fcntl.LOCK_NB)
        self.assertFalse(waiting.done())
        holder.close()
        waiting.result(READY_S)

    def test_a_directory_that_is_being_emptied_lists_every_name_once(self):
        self.begin("--commit", "manual")
        names = [f"{i:0200}" for i in range(700)]
        for name in names:
            os.symlink("x", f"{self.top}/{name}")
        listed = []
        for entry in os.scandir(self.top):
            listed.append(entry.name)
            os.unlink(entry.path)
            if len(listed) % 200 == 0:
                self.service.restart()
        self.assertTrue(listed == names)

    def test_inodes_keep_their_numbers_and_times_when_the_journal_is_rewritten(self):
        self.begin("--commit", "manual")
        os.mkdir(f"{self.top}/d")
        write(f"{self.top}/d/a", b"1")
        os.rename(f"{self.top}/d", f"{self.top}/e")
        os.link(f"{self.top}/e/a", f"{self.top}/b")
        os.utime(f"{self.top}/b", ns=(1, 2))
        file = self.open("b", "rb")

        def look():
            return [(s.st_ino, s.st_nlink, s.st_atime_ns, s.st_mtime_ns, s.st_ctime_ns) for s in (os.stat(f"{self.top}/{name}") for name in ("e", "e/a", "b"))]

        def journal_size():
            return sum(os.stat(path).st_blocks for path in journals(pid)) * 512

        def grow_until_rewritten():
            """A lock takes more records before Linux 6.9, so no fixed number of them ends just after a rewrite."""
            for _ in range(500):
                fcntl.flock(file, fcntl.LOCK_EX)
            sizes.append(journal_size())
            return sizes[-1] < 1 << 19 < max(sizes)

        before, pid, sizes = look(), self.service.pid(), []
        wait_for("the journal shrinks", grow_until_rewritten)
        self.service.restart()
        self.node.cli("reload", self.top)  # It returns once the kernel has dropped its attributes.
        self.assertEqual(look(), before)
        self.assertRaises(BlockingIOError, fcntl.flock, self.open("e/a"), fcntl.LOCK_SH | fcntl.LOCK_NB)

    def test_a_refused_store_into_a_mapping_is_still_reported(self):
        self.begin("--commit", "manual")
        write(f"{self.top}/f", b"old")
        self.node.cli("commit", self.top)
        with contextlib.suppress(OSError), open(f"{self.top}/f", "r+b") as file, mmap.mmap(file.fileno(), 3) as memory:
            self.node.cli("put", "v", "-", "f", "-f", input=b"new")
            self.node.cli("reload", self.top)
            memory[:] = b"own"
            memory.flush()
        self.service.restart()
        self.assertIn(b"were not stored", self.node.cli("commit", self.top, check=None).stderr)
        self.service.restart()
        self.node.cli("commit", self.top)

    def test_after_a_lost_map_no_mount_shows_another_snapshot(self):
        cluster = self.enterContext(Cluster(1))
        voter, self.top = cluster[1], cluster.directory
        voter.cli("volume", "create", "v")
        for name in "d/f", "purged":
            voter.cli("put", "v", "-", name, input=name.encode())
        voter.cli("tag", "v", "t")
        service = Service(cluster.add("cache"))
        cache = service.node
        cache.cli("ls", "v@t")
        voter.cli("purge", "v", "purged", "--force")  # It truncates the logs, so only an image can replace a map.
        for name, *words in ("plain", "v", "--commit", "manual"), ("follows", "v", "--follow"), ("shared", "v", "--shared"), ("tag", "v@t"):
            cache.cli("mount", words[0], f"{self.top}/{name}", *words[1:])
        write(f"{self.top}/plain/own", b"uncommitted")
        opened, pid = self.open("plain/d/f", "rb"), service.pid()
        with cache.api() as api, voter.api() as writer:
            view, other = api.view("v", label="job", auto=False), writer.view("v")
            os.kill(pid, signal.SIGSTOP)
            writer.write(other, "d/later", b"later")
            writer.commit(other)
        os.rename(f"{cache.data}/map", f"{cache.data}.map")
        os.kill(pid, signal.SIGKILL)
        for name in "follows", "shared":
            self.assertEqual(read(f"{self.top}/{name}/d/later"), b"later")
        self.assertEqual(os.listdir(f"{self.top}/tag/d"), ["f"])
        for call, path in (read, "d/later"), (os.listdir, "d"), (os.listdir, ""), (os.mkdir, "new"):
            self.assertRaisesRegex(OSError, "Input/output", call, f"{self.top}/plain/{path}")
        self.assertEqual(uncached(opened), b"d/f")
        with cache.api() as api:
            self.assertRaisesRegex(ApiError, "reload the view", api.read, view, "d/later")
        cache.cli("reload", f"{self.top}/plain")
        self.assertEqual([read(f"{self.top}/plain/{name}") for name in ("d/later", "own")], [b"later", b"uncommitted"])

    def test_a_cache_fetches_and_follows_as_soon_as_it_is_back(self):
        cluster = self.enterContext(Cluster(1))
        self.top = f"{cluster.directory}/mnt"
        cluster[1].cli("volume", "create", "v")
        data = {name: os.urandom(300_000) for name in ("log", "SIGKILL", "SIGTERM")}
        for name in data:
            cluster[1].cli("put", "v", "-", name, input=data[name])
        service = Service(cluster.add("cache", "--no-prefetch", "--mount", f"v:{self.top}:ro:follow"))
        service.node.cli("wait", "--mount", self.top)
        log = self.open("log", "rb")
        for stop in STOPS:
            service.restart(stop)
            self.assertTrue(read(f"{self.top}/{stop.name}") == data[stop.name])
            data["log"] += b"line"
            cluster[1].cli("put", "v", "-", "log", "-f", input=data["log"])
            wait_for("the open file grows", lambda: uncached(log) == data["log"])


@needs_resend
class ExactlyOnce(ServiceTest):
    def crash(self, point, call, *arguments):
        before = len(self.service.statuses())
        write(f"{self.node.data}-{point}", b"")
        result = call(*arguments)
        wait_for(f"the node dies at {point}", lambda: self.service.statuses()[before:] == [137])
        return result

    def test_a_change_takes_effect_once_wherever_the_node_dies(self):
        self.begin("--commit", "manual", program=CRASHING)
        for point in "declared", "written", "applied":
            a, b, c, d = (f"{self.top}/{point}/{name}" for name in "abcd")
            self.crash(point, os.mkdir, f"{self.top}/{point}")
            file = self.crash(point, self.open, a, "x+b")
            file.write(b"1")
            write(b, b"other")
            self.crash(point, renameat2, a, b, RENAME_EXCHANGE)
            self.crash(point, os.rename, b, c)
            self.crash(point, os.link, c, d)
            self.crash(point, os.setxattr, d, "user.x", b"y", os.XATTR_CREATE)
            self.crash(point, os.unlink, c)
            self.crash(point, file.write, b"2")  # The first write to a new node begins a draft.
            self.node.cli("commit", self.top)
            self.assertEqual(sorted(os.listdir(f"{self.top}/{point}")), ["a", "d"])
            self.assertEqual([self.node.cli("cat", "v", f"{point}/{name}").stdout for name in "ad"], [b"other", b"12"])
            self.assertEqual(os.stat(d).st_ino, os.fstat(file.fileno()).st_ino)

    def test_a_change_in_a_shared_mount_takes_effect_once(self):
        self.begin("--shared", program=CRASHING)
        for point in "proposed", "committed":
            a, b, c = (f"{self.top}/{point}/{name}" for name in "abc")
            self.crash(point, os.mkdir, f"{self.top}/{point}")
            file = self.crash(point, self.open, a, "x+b")
            file.write(b"1")
            write(b, b"other")
            self.crash(point, renameat2, a, b, RENAME_EXCHANGE)
            self.crash(point, os.rename, b, c)
            file.write(b"2")
            file.close()
            self.assertEqual(sorted(os.listdir(f"{self.top}/{point}")), ["a", "c"])
            self.assertEqual([self.node.cli("cat", "v", f"{point}/{name}").stdout for name in "ac"], [b"other", b"12"])

    def test_opens_and_releases_are_counted_once(self):
        self.begin("--commit", "manual", program=CRASHING)
        first = self.crash("opened", self.open, "f", "x+b")
        second = self.crash("opened", self.open, "f")
        self.crash("closed", first.close)
        second.write(b"still open")
        self.assertEqual(uncached(second), b"still open")
        self.service.restart()
        os.statvfs(self.top)
        self.assertEqual(re.findall(r"mount_resumed .* handles=(\d+)", self.node.tail())[-1], "1")

    def test_a_call_that_crashes_every_node_fails_and_other_calls_go_on(self):
        self.begin("--commit", "manual", program=CRASHING, REMORA_RESTART_ALWAYS="1", ASAN_OPTIONS="handle_segv=0")  # The fault is intended.
        self.node.cli("put", "v", "-", "fault", input=bytes(66666))
        self.node.cli("reload", self.top)
        holder, other = self.open("f", "w+b"), self.open("f")
        fcntl.flock(holder, fcntl.LOCK_EX)
        waiting = wait_for_lock(other)
        for crashes, call, name in (3, os.mkdir, "abort"), (6, read, "fault"):  # on the loop, and on a thread of the mount
            with self.assertRaises(OSError) as caught:
                call(f"{self.top}/{name}")
            self.assertEqual((caught.exception.errno, len(self.service.statuses())), (errno.EIO, crashes))
        self.assertIn("crashed repeatedly", self.node.tail())
        holder.write(b"still open")
        holder.close()
        waiting.result(READY_S)
        self.assertEqual((uncached(other), sorted(os.listdir(self.top))), (b"still open", ["f", "fault"]))


class Drafts(ServiceTest):
    def test_renaming_directories_does_not_copy_an_open_file(self):
        self.begin("--commit", "manual")
        os.mkdir(f"{self.top}/0")
        data = os.urandom(SIZES["large"])
        files = [self.open(name, "w+b") for name in ("outside", "0/inside")]
        for i in range(20):
            for file in files:
                file.write(b"x" if i else data)
            os.rename(f"{self.top}/{i}", f"{self.top}/{i + 1}")
        self.assertEqual(sum(os.path.getsize(path) >= len(data) for path in glob.glob(f"{self.node.data}/contents/draft/*")), 2)
        for n in 19, 20:
            self.node.cli("commit", self.top)
            for file in files:
                file.write(b"x")
            self.service.restart()
            for name in "outside", "20/inside":
                self.assertTrue(self.node.cli("cat", "v", name).stdout == data + b"x" * n)


class OwnMount(ServiceTest):
    def test_a_node_ends_while_it_reads_a_file_of_its_own_mount(self):
        self.begin("--commit", "manual")
        file = self.open("large", "w+b")
        for _ in range(48):
            file.write(b"x" * (1 << 20))
        for number in STOPS:
            with concurrent.futures.ThreadPoolExecutor(1) as pool, self.node.api() as api:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                pool.submit(api.call, "fs.put", fds=[file.fileno()], view=api.view("v"), entries=[{"path": f"f{i}", "fd": 0} for i in range(1000)])
                wait_for("the node has the file", lambda: file.name in descriptors_of(self.service.pid()))
                self.service.restart(number)
            self.assertTrue(uncached(file) == b"x" * (4 << 20))


class Displaced(ServiceTest):
    def test_a_moved_mount_and_a_bind_mount_are_resumed(self):
        self.begin()
        at = self.node.directory
        self.addCleanup(unmount_below, at)
        for name in "before", "bound":
            os.mkdir(f"{at}/{name}")
        self.node.cli("mount", "v", f"{at}/before/mnt")
        os.rename(f"{at}/before", f"{at}/after")
        subprocess.run(["mount", "--bind", self.top, f"{at}/bound"], check=True)
        subprocess.run(["umount", self.top], check=True)
        with open(f"{at}/after/mnt/a", "wb", 0) as moved, open(f"{at}/bound/b", "wb", 0) as bound:
            for stop in STOPS:
                self.service.restart(stop)
                moved.write(b"a")
                bound.write(b"b")
        self.assertFalse(os.path.ismount(self.top))
        self.node.cli("commit", f"{at}/after/mnt")
        self.node.cli("mount", "v", self.top)
        self.assertEqual([read(f"{self.top}/{name}") for name in "ab"], [b"aa", b"bb"])


@needs_previous
class Upgrade(ServiceTest):
    def test_files_and_locks_survive_an_upgrade_and_later_restarts(self):
        for stop in STOPS:
            installed = f"{self.enterContext(scratch())}/remora"
            os.symlink(PREVIOUS, installed)
            self.begin("--commit", "manual", program=installed)
            holder, other = self.open("f", "w+b"), self.open("f")
            fcntl.flock(holder, fcntl.LOCK_EX)
            os.unlink(installed)
            os.symlink(REMORA, installed)
            for restarts in 1, 2:
                holder.write(b"x")
                self.service.restart(stop)
                self.assertTrue(os.path.samefile(f"/proc/{self.service.pid()}/exe", f"{REMORA}-node"))
                self.assertEqual(uncached(other), b"x" * restarts)
                self.assertRaises(BlockingIOError, fcntl.flock, other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            holder.close()
            wait_for("the lock is free", lambda other=other: fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB) is None)
            other.close()
            self.node.cli("commit", self.top)
            self.assertEqual(self.node.cli("cat", "v", "f").stdout, b"xx")

    def test_a_mount_with_a_removal_and_an_unfinished_rewrite_survives_a_rollback(self):
        for stop in STOPS:
            installed = f"{self.enterContext(scratch())}/remora"
            os.symlink(REMORA, installed)
            self.begin(program=installed)
            for name in "removed", "saved":
                write(f"{self.top}/{name}", b"old" * 5000)
            self.node.cli("commit", self.top)

            os.unlink(f"{self.top}/removed")
            saved = self.open("saved", "wb")
            saved.write(b"\0new")
            os.unlink(installed)
            os.symlink(PREVIOUS, installed)
            self.service.restart(stop)
            self.assertTrue(os.path.samefile(f"/proc/{self.service.pid()}/exe", f"{PREVIOUS}-node"))

            saved.write(b" weights")
            saved.close()
            self.node.cli("commit", self.top)
            self.assertEqual(self.node.cli("ls", "v").stdout, b"saved\n")
            self.assertEqual(self.node.cli("cat", "v", "saved").stdout, b"\0new weights")

    def test_a_shared_lock_does_not_fence_an_upgraded_shared_mount(self):
        installed = f"{self.enterContext(scratch())}/remora"
        os.symlink(PREVIOUS, installed)
        self.begin("--shared", program=installed)
        fcntl.flock(self.open("shard", "w+b"), fcntl.LOCK_SH)
        os.unlink(installed)
        os.symlink(REMORA, installed)
        for name in "first", "second":
            self.service.restart(signal.SIGTERM)
            with self.open(name, "wb") as file:
                file.write(b"weights")
            self.assertEqual(self.node.cli("cat", "v", name).stdout, b"weights")


class OldKernel(ServiceTest):
    def test_a_node_ends_after_it_has_read_its_own_request(self):
        self.begin("--commit", "manual", program=CRASHING, REMORA_OLD_KERNEL="1")
        file = self.open("f", "w+b")
        file.write(b"x" * (1 << 20))
        with concurrent.futures.ThreadPoolExecutor(1) as pool, self.node.api() as api:
            view = api.view("v")
            open(f"{self.node.data}-own", "w").close()
            pool.submit(api.call, "fs.put", fds=[file.fileno()], view=view, entries=[{"path": "copy", "fd": 0}])
            try:
                wait_for("the node does not end", self.service.statuses)
            except AssertionError:
                subprocess.run(["umount", "-f", self.top])
                raise
        self.node.wait_ready()
        self.assertTrue(uncached(file) == b"x" * (1 << 20))

    def test_a_graceful_restart_completes_a_waiting_call_and_a_crash_fails_it(self):
        self.begin(program=CRASHING, REMORA_OLD_KERNEL="1")
        holder, other = self.open("f", "w+b"), self.open("f")
        fcntl.flock(holder, fcntl.LOCK_EX)
        waiting = wait_for_lock(other)
        for _ in range(2):
            self.service.restart(signal.SIGTERM)
        fcntl.flock(holder, fcntl.LOCK_UN)
        waiting.result(READY_S)
        waiting = wait_for_lock(holder)
        self.service.restart()
        self.assertEqual(waiting.exception(READY_S).errno, errno.EIO)
        holder.write(b"still open")
        self.assertEqual(uncached(other), b"still open")

    def test_a_crash_during_a_release_closes_the_file_once(self):
        self.begin("--commit", "manual", program=CRASHING, REMORA_OLD_KERNEL="1")
        other = self.open("f", "w+b")
        for crashes, point in enumerate(("received", "closing", "closed"), 1):
            holder = self.open("f")
            fcntl.flock(holder, fcntl.LOCK_EX)
            write(f"{self.node.data}-{point}", b"")
            holder.close()
            wait_for(f"the node dies at {point}", lambda n=crashes: self.service.statuses() == [137] * n)
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fcntl.flock(other, fcntl.LOCK_UN)
            other.write(b"x")
        self.assertEqual(uncached(other), b"xxx")
        other.close()
        self.node.cli("commit", self.top)
        wait_for("the drafts are deleted", lambda: not os.listdir(f"{self.node.data}/contents/draft"))


class WithoutANode(unittest.TestCase):
    def begin(self, *arguments):
        node = self.enterContext(Alone(*arguments))
        node.cli("volume", "create", "v")
        top = self.enterContext(mounted(node, "v"))
        write(f"{top}/f", b"kept")
        return node, top

    def test_commands_end_with_their_timeout_or_a_signal(self):
        node, top = self.begin()
        node.kill()
        for command in ["commit", top], ["reload", top]:
            self.assertIn(b"waiting for its node", node.cli(*command, "--timeout", "1", check=3, timeout=READY_S).stderr)
        with subprocess.Popen([REMORA, "commit", top, "--timeout", "3600", "--socket", node.socket], stderr=subprocess.PIPE) as commit:
            wait_for("it waits", lambda: read(f"/proc/{commit.pid}/task/{commit.pid}/children"))
            commit.terminate()
            commit.communicate(timeout=READY_S)
        node.cli("umount", top, "--timeout", "3600", timeout=READY_S)
        node.start()
        self.assertEqual(os.listdir(top), [])

    def test_a_forced_umount_frees_a_killed_program_and_keeps_its_writes(self) -> None:
        node, top = self.begin()
        script = 'exec 3>>"$0"; echo " too" >&3; echo; read line'
        command = ["sh", "-c", script, f"{top}/f"]

        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
            program.stdout.readline()
            node.kill()
            program.kill()
            try:
                node.cli("umount", "--force", top)
                program.wait(READY_S)
            finally:
                node.start().cli("wait")

        self.assertFalse(os.path.ismount(top))
        node.cli("mount", "v", top)
        self.assertEqual(read(f"{top}/f"), b"kept too\n")

    def test_a_forced_umount_commits_if_the_node_answers(self) -> None:
        node, top = self.begin()
        node.cli("umount", "--force", top)
        self.assertEqual(node.cli("cat", "v", "f").stdout, b"kept")

    def test_doctor_names_a_waiting_mount_and_umount_removes_it_for_good(self):
        node, top = self.begin("--keep-mounts")

        def doctor():
            return node.cli("doctor", "--", "--data", node.data, check=None).stdout.decode()

        self.assertNotIn(top, doctor())
        for end in node.kill, lambda: node.start().stop():
            end()
            self.assertIn(f"no node serves the mount at {top}", doctor())
        node.cli("umount", top)
        self.assertNotIn(top, doctor())
        node.start().cli("wait")
        self.assertFalse(os.path.ismount(top))

    def test_a_kept_mount_is_mounted_again_after_a_reboot(self):
        node, top = self.begin("--keep-mounts")
        node.stop()
        unmount_below(node.directory)
        write(f"{node.data}/SERVED", b"another boot" + read(f"{node.data}/SERVED"))
        node.start().cli("wait")
        self.assertEqual(read(f"{top}/f"), b"kept")

    def test_a_start_does_not_apply_a_large_commit_again(self):
        def starts_at_once():
            before = node.tail(1 << 20).count("map_behind")
            node.stop()
            return node.start().tail(1 << 20).count("map_behind") == before

        node = self.enterContext(Alone())
        node.cli("volume", "create", "v")
        with node.api() as api:
            view = api.view("v")
            api.call("fs.put", view=view, entries=[{"path": f"{i}", "kind": "symlink", "target": "x" * 3000} for i in range(1000)])
            api.commit(view)
        wait_for("each start applies it again", starts_at_once)

    def test_wait_includes_the_mounts_that_can_be_made(self):
        node, top = self.begin()
        node.stop()
        node.arguments += ["--mount", f"v:{top}/inner:ro,missing:{top}2,v:{top}3/no/parent"]
        node.start().cli("wait")
        self.assertEqual(read(f"{top}/inner/f"), b"kept")
        node.stop()

    def test_sigint_unmounts_and_commits_despite_keep_mounts(self):
        node, top = self.begin("--keep-mounts")
        node.process.send_signal(signal.SIGINT)
        self.assertEqual(node.process.wait(READY_S), 0)
        self.assertFalse(os.path.ismount(top))
        self.assertEqual(node.start().cli("cat", "v", "f").stdout, b"kept")

    def test_a_stop_leaves_another_file_system_on_top_of_the_mount_alone(self):
        node, top = self.begin()
        subprocess.run(["mount", "-t", "tmpfs", "none", top], check=True)
        write(f"{top}/other", b"not ours")
        node.stop()
        self.assertEqual(read(f"{top}/other"), b"not ours")

    def test_a_stop_undoes_a_mount_that_completes_meanwhile(self):
        node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], [], {"REMORA_SLOW_MOUNT": "1"})
        node.program = CRASHING
        node.start().wait_cluster()
        node.cli("volume", "create", "v")
        top = f"{node.directory}/mnt"
        os.mkdir(top)
        node.cli("mount", "v", top, "--timeout", "1", check=3)
        self.assertEqual(node.stop(), 0)
        self.assertNotIn(top.encode(), read("/proc/self/mounts"))

    def test_a_kept_mount_whose_last_commit_fails_is_reported(self):
        """The store may be deleted next, as with a pod. The signal overtakes the release of the closed file."""
        cluster = self.enterContext(Cluster(1))
        cluster[1].cli("volume", "create", "v")
        cache = cluster.add("cache", "--keep-mounts", "--shutdown-timeout", "1")
        cache.program = CRASHING
        cache.environment["REMORA_SLOW_RELEASE"] = "1"
        cache.start().wait_cluster()
        top = self.enterContext(mounted(cache, "v"))
        cluster[1].kill()
        write(f"{top}/f", b"kept")
        self.assertEqual(cache.stop(), 1)
        self.assertIn("shutdown_unfinished", cache.tail())
        cache.start()
        self.assertEqual(read(f"{top}/f"), b"kept")

    def test_a_state_of_another_version_is_refused_and_the_volume_mounted_again(self):
        node, top = self.begin()
        files = [self.enterContext(open(path, "r+b")) for path in journals(node.process.pid)]
        node.kill()
        for file in files:
            os.pwrite(file.fileno(), struct.pack("I", 1000), 4)
        node.start().cli("wait", "--mount", top)
        self.assertIn("an incompatible version", node.tail())
        self.assertEqual(read(f"{top}/f"), b"kept")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
