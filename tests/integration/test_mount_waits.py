"""What a program on a mount waits for: other readers, open writers, other nodes. Fatal signals end such a wait."""
import contextlib
import os
import shutil
import signal
import subprocess
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

from file_calls import read
from mountd import USER, Helper, as_user, install_programs, owned_directory
from mounting import DEVICES, FUSE, mounted
from processes import paused, status
from remora import READY_S, Cluster, Node, Threads, free_ports, scratch, wait_for

MIB = 1 << 20


def published(node, name):
    return node.cli("cat", "v", f"/{name}", check=None).stdout


class ColdFiles(unittest.TestCase):
    """The volume is mounted on a cache, and its data is on a voter that the tests pause."""

    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        cluster = stack.enter_context(Cluster(1))
        self.voter, self.cache = cluster[1], cluster.add("cache", "--background-commit", "3600").start()
        self.cache.wait_cluster()
        self.voter.cli("volume", "create", "v")
        self.stack = stack

    def mount(self, files, *options):
        source = os.path.join(self.voter.directory, "source")
        os.mkdir(source)
        for name, data in files.items():
            with open(os.path.join(source, name), "wb") as file:
                file.write(data)
        self.voter.cli("put", "v", ".", "/", cwd=source)
        self.path = self.stack.enter_context(mounted(self.cache, "v", *options))

    def start(self, name, statement, handle=None, is_held=False):
        """Starts a program that runs `statement` on the open file `fd`. It calls libc, because Python hides EINTR.
        is_held: it first waits until its standard input is closed."""
        program = f"""
import ctypes, mmap, os, signal, sys
libc = ctypes.CDLL(None, use_errno=True)
def check(result):
    if result < 0:
        sys.exit(ctypes.get_errno())
signal.signal(signal.SIGINT, signal.SIG_DFL)
if {handle and int(handle)}:
    signal.signal({handle and int(handle)}, lambda *_: None)
path = {os.path.join(self.path, name)!r}
fd = os.open(path, os.O_RDONLY if os.path.isdir(path) or not os.access(path, os.W_OK) else os.O_RDWR)
def direct():
    buffer = mmap.mmap(-1, 4096)
    check(libc.read(os.open(path, os.O_RDONLY | os.O_DIRECT), (ctypes.c_char * 4096).from_buffer(buffer), 4096))
    return buffer[:]
def fault():
    memory = mmap.mmap(fd, 0)
    memory.madvise(mmap.MADV_RANDOM)  # Without read-ahead the fault itself waits for the request.
    return memory[:4096]
print(flush=True)
sys.stdin.read()
{statement}
"""
        process = subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0)
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        if not is_held:
            process.stdin.close()
        self.assertEqual(process.stdout.readline(), b"\n")
        return process

    def signal_when_blocked(self, programs):
        """Sends each program its signal once the same system call or fault has kept all of them asleep over several scans."""
        seen = []

        def have_ended():
            return [process.returncode for process, _ in programs if process.poll() is not None]

        def are_blocked():
            seen.append([(status(process.pid, "State"), status(process.pid, "voluntary_ctxt_switches")) for process, _ in programs])
            return all(state in "SD" for state, _ in seen[-1]) and seen[-4:] == [seen[-1]] * 4
        wait_for("the programs wait", lambda: have_ended() or are_blocked())
        self.assertEqual(have_ended(), [])
        for process, number in programs:
            process.send_signal(number)

    def assert_did_not_time_out(self, clock):
        """A read that began first and then succeeded shows that the other requests did not end by their timeout."""
        self.assertEqual(clock.wait(), 0)

    def test_cold_readers_do_not_delay_a_cached_file(self):
        files = {f"cold-{i}": os.urandom(100000) for i in range(32)}
        self.mount({**files, "cached": (cached := os.urandom(MIB))})
        self.cache.cli("cat", "v", "/cached")  # It is now in the node's cache, but not in the kernel's.
        # The readers are threads, because a slow machine does not start so many processes before the first read times out.
        tasks = []
        with ThreadPoolExecutor(len(files), initializer=lambda: tasks.append(threading.get_native_id())) as pool, paused(self.voter):
            readers = [pool.submit(read, os.path.join(self.path, name)) for name in files]
            wait_for("all readers wait", lambda: any(reader.done() for reader in readers)
                     or [status(task, "State") for task in tasks] == ["D"] * len(files))
            self.assertEqual(read(os.path.join(self.path, "cached")), cached)
            self.assertFalse(any(reader.done() for reader in readers))
        self.assertEqual([reader.result() for reader in readers], list(files.values()))

    def test_a_read_only_mount_serves_a_direct_read_in_parallel_and_a_kill_ends_it(self):
        data = os.urandom(4 * MIB)
        self.mount({"killed": os.urandom(4 * MIB), "read": data}, "--read-only")
        connection = f"/sys/fs/fuse/connections/{os.minor(os.stat(self.path).st_dev)}"
        if not os.path.exists(connection):
            subprocess.run(["mount", "-t", "fusectl", "none", os.path.dirname(connection)], check=True)
            self.stack.callback(subprocess.run, ["umount", os.path.dirname(connection)])
        statement = f"""buffer = mmap.mmap(-1, {len(data)})
os.readv(os.open(path, os.O_RDONLY | os.O_DIRECT), [buffer])
sys.stdout.buffer.write(buffer)"""
        reader, killed = (self.start(name, statement, is_held=True) for name in ("read", "killed"))
        with paused(self.voter):
            for process in reader, killed:
                process.stdin.close()
            wait_for("a request for each MiB", lambda: int(read(f"{connection}/waiting")) >= 8)
            killed.kill()
            self.assertEqual(killed.wait(READY_S), -signal.SIGKILL)
        self.assertTrue(reader.stdout.readall() == data)

    def test_a_fatal_signal_ends_every_wait_and_changes_nothing(self):
        statements = {"append": "os.lseek(fd, 0, os.SEEK_END); os.write(fd, b'x')", "write": "os.pwrite(fd, b'x', 5)",
                      "truncate": "os.truncate(path, 100)", "punch": "libc.fallocate(fd, 3, ctypes.c_long(5), ctypes.c_long(5))",
                      "read": "os.read(fd, 1)", "direct": "direct()", "fault": "fault()"}
        signals = (signal.SIGKILL, signal.SIGINT)
        files = {f"{name}-{number}": os.urandom(MIB + 100) for name in statements for number in signals}
        self.mount({**files, "clock": os.urandom(MIB)})
        # All programs start before any of them waits, since a wait times out and a slow machine takes long to start them.
        clock = self.start("clock", "direct()", is_held=True)
        programs = [(self.start(f"{name}-{number}", statement, is_held=True), number)
                    for name, statement in statements.items() for number in signals]
        programs += [(self.start("", "os.fsync(fd)", is_held=True), number) for number in signals]
        with open(os.path.join(self.path, "new"), "wb"), paused(self.voter):
            for process in (clock, *(process for process, _ in programs)):
                process.stdin.close()
            self.signal_when_blocked(programs)
            for process, number in programs:
                self.assertEqual(process.wait(), -number)
        self.assert_did_not_time_out(clock)
        wait_for("the interrupted commit is logged", lambda: "sync_interrupted" in self.cache.tail())
        for name, data in files.items():
            self.assertEqual(read(os.path.join(self.path, name)), data, name)
        with self.cache.api() as api:
            self.assertEqual({view["dirty"] for view in api.call("view.list")["views"]}, {0})

    def check_handled_signals(self, kills_end_waits=True):
        """Programs handle a signal while their calls wait, and one of them is killed afterwards."""
        calls = {"direct": "os.write(1, direct())", "fault": "os.write(1, fault())", "read": "os.write(1, os.read(fd, 4096))",
                 "write": "check(libc.write(fd, b'x', 1))"}
        cases = {f"{name}-{number}": (call, number) for name, call in calls.items() for number in (signal.SIGUSR1, signal.SIGINT)}
        files = {name: os.urandom(100000) for name in (*cases, "killed")}
        self.mount(files)
        programs = {name: (self.start(name, call, number, is_held=True), number) for name, (call, number) in cases.items()}
        killed = self.start("killed", calls["write"], signal.SIGUSR1, is_held=True)

        with paused(self.voter):
            waiting = [*programs.values(), (killed, signal.SIGUSR1)]
            for process, _ in waiting:
                process.stdin.close()
            self.signal_when_blocked(waiting)
            killed.kill()  # The kernel sends no second interrupt for this signal.
            if kills_end_waits:
                killed.wait()  # The node polls all requests together, so it has now seen the earlier signals too.
            else:
                self.assertRaises(subprocess.TimeoutExpired, killed.wait, 2)

        self.assertEqual(killed.wait(), -signal.SIGKILL)
        if kills_end_waits:
            self.assertEqual(read(os.path.join(self.path, "killed")), files["killed"])
        for name, (process, _) in programs.items():
            output = process.stdout.readall()
            self.assertEqual(process.wait(), 0, name)
            if name.startswith("write"):
                self.assertEqual(read(os.path.join(self.path, name)), b"x" + files[name][1:])
            else:
                self.assertEqual(output, files[name][:4096], name)

    def restart_with_helper(self, *sandbox):
        """The cache becomes an unprivileged node in that sandbox."""
        outer = self.stack.enter_context(scratch())
        os.chmod(outer, 0o755)
        helper = self.stack.enter_context(Helper(outer))
        self.stack.callback(self.cache.kill)
        self.cache.stop()
        owned_directory(os.path.join(self.cache.directory, "mnt"))
        subprocess.run(["chown", "-R", f"{USER}:{USER}", self.cache.directory], check=True)
        self.cache.program = install_programs(outer)
        self.cache.arguments += ["--mountd", helper.socket]
        self.cache.start(prefix=[*sandbox, *as_user()]).wait_cluster()

    def test_a_handled_signal_fails_no_call(self):
        self.check_handled_signals()

    def test_the_helper_tells_signals_apart_for_the_service(self):
        """ProtectProc=invisible gives the node such a /proc."""
        self.restart_with_helper("unshare", "--mount", "--propagation", "unchanged", "sh", "-ec",
                                 'mount --make-private /proc; mount -t proc -o hidepid=invisible none /proc; exec "$@"', "sh")
        self.check_handled_signals()

    def test_the_helper_tells_signals_apart_for_a_pod(self):
        self.restart_with_helper("unshare", "--pid", "--fork", "--kill-child")
        self.check_handled_signals()

    def test_a_handled_signal_fails_no_call_of_a_program_that_nobody_sees(self):
        """The node mounts in a PID namespace of its own, as in a privileged sidecar."""
        self.cache.stop()
        self.cache.start(prefix=["unshare", "--pid", "--fork"]).wait_cluster()
        self.check_handled_signals(kills_end_waits=False)


class Unprivileged(unittest.TestCase):
    @unittest.skipUnless(shutil.which("fusermount3"), "needs fusermount3")
    def test_the_background_limits_are_raised_as_far_as_the_kernel_allows(self):
        with scratch() as directory:
            os.chown(directory, 1000, 1000)
            os.chmod(directory, 0o755)
            node = Node(directory, "n", free_ports(1)[0], [])
            node.start(prefix=["unshare", "--mount", "sh", "-c", f"{DEVICES} && mknod -m 666 /dev/fuse c 10 229 && "
                               'mount -t fusectl none /sys/fs/fuse; exec setpriv --reuid 1000 --regid 1000 --clear-groups "$0" "$@"'])
            node.wait_cluster()
            node.cli("volume", "create", "v")
            path = os.path.join(directory, "mnt")
            node.cli("mount", "v", path, user=1000, group=1000, extra_groups=[])
            mounts = [line.split() for line in read(f"/proc/{node.process.pid}/mountinfo").decode().splitlines()]
            connection = next(fields[2].split(":")[1] for fields in mounts if fields[4] == path)
            for limit, asked, cap in (("max_background", 2048, "max_user_bgreq"), ("congestion_threshold", 1536, "max_user_congthresh")):
                self.assertEqual(int(read(f"/proc/{node.process.pid}/root/sys/fs/fuse/{connection}/{limit}")),
                                 min(asked, int(read(f"/sys/module/fuse/parameters/{cap}"))))


class OpenWriters(unittest.TestCase):
    def setUp(self):
        stack = contextlib.ExitStack()
        self.addCleanup(stack.close)
        self.node = stack.enter_context(Cluster(1, arguments=("--background-commit", "1")))[1]
        self.node.cli("volume", "create", "v")
        self.path = stack.enter_context(mounted(self.node, "v"))
        self.other = stack.enter_context(mounted(self.node, "v", name="other"))

    def open(self, name, mode):
        return open(os.path.join(self.path, name), mode, buffering=0)

    @staticmethod
    def writing(file, data=b"line\n"):
        def write(stop):
            while not stop.wait(0.05):
                file.write(data)
        file.write(data)
        return Threads(write)

    def wait_two_rounds(self):
        """Another mount's commits show that background commits have had their turn."""
        for name in (os.urandom(4).hex() for _ in range(2)):
            with open(os.path.join(self.other, name), "wb") as file:
                file.write(b"1")
            wait_for("the other mount commits", lambda: published(self.node, name) == b"1")

    def assert_delays_nothing(self, log):
        with self.writing(log):
            with self.open("shard", "wb") as shard:
                shard.write(b"done")
            # Twenty rounds are far fewer than the limit of a hold.
            for _ in range(10):
                if published(self.node, "shard") == b"done":
                    break
                self.wait_two_rounds()
            self.assertEqual(published(self.node, "shard"), b"done")
            self.assertRegex(published(self.node, "log"), rb"\A(line\n)+\Z")

    def test_a_file_opened_for_appending_delays_nothing(self):
        with self.open("log", "ab") as log:
            self.assert_delays_nothing(log)

    def test_a_file_that_was_published_while_open_delays_nothing(self):
        with self.open("log", "wb") as log:
            log.write(b"line\n")
            wait_for("the log is published", lambda: published(self.node, "log") == b"line\n")
            self.assert_delays_nothing(log)

    def test_a_former_log_is_held_while_it_is_saved_beside_an_open_log(self):
        with self.open("log", "ab") as log, self.writing(log):
            with self.open("checkpoint", "ab") as file:
                file.write(b"old")
                wait_for("it is published while open", lambda: published(self.node, "checkpoint") == b"old")
            with self.open("checkpoint", "wb") as file, self.writing(file, b"\0weights"):
                self.wait_two_rounds()
                self.assertEqual(published(self.node, "checkpoint"), b"old")
            wait_for("it is published", lambda: published(self.node, "checkpoint") == read(os.path.join(self.path, "checkpoint")))


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
