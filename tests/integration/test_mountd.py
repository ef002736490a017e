"""remora-mountd: what it does for an unprivileged node, and what it refuses. The requests are built from mountd/message.h."""
import array
import collections
import concurrent.futures
import contextlib
import errno
import os
import pathlib
import select
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import time
import unittest

from mountd import MOUNTD, OTHER, UNLISTED, USER, Helper, as_user, descriptors_of, mounts_below, owned_directory, unmount_below, unprivileged_node
from mounting import FUSE, KERNEL, mounted
from remora import READY_S, AloneTest, Threads, scratch, wait_for

REPLY, HELLO, MOUNT, UNMOUNT, TUNE, NOTIFIER, HOLD, GET, DROP, CLEAR, REGISTER, UNREGISTER, BIND, LOOKUP = range(1, 15)
PACKET = struct.Struct("=4sIi16s100s4096s")
Reply = collections.namedtuple("Reply", "value text fds")
FUSE_LOOKUP, FUSE_FORGET, FUSE_GETATTR, FUSE_OPEN, FUSE_INIT = 1, 2, 3, 14, 26

needs_6_9 = unittest.skipIf(KERNEL < (6, 9), "needs Linux 6.9")


def packet(kind, value=0, text="", volume="v"):
    return PACKET.pack(b"RMD1", kind, value, b"id", volume.encode(), text.encode())


def serve_one(fuse, backing=0):
    """Answers a request as a file system in which each name is a writable file that is opened by passthrough."""
    opcode, unique, inode = struct.unpack_from("=4xIQQ", os.read(fuse, 1 << 21))

    def attributes(number):
        return struct.pack("=QQ44xII20x", number, 6, 0o40777 if number == 1 else 0o100666, 1)

    body = {FUSE_INIT: struct.pack("=IIII4xI8xII24x", 7, 40, 0, 1 << 30, 4096, 1 << 5, 1),
            FUSE_LOOKUP: struct.pack("=Q32x", 2) + attributes(2),
            FUSE_GETATTR: bytes(16) + attributes(inode),
            FUSE_OPEN: struct.pack("=QIi", 0, 1 << 7, backing)}.get(opcode, b"")
    if opcode != FUSE_FORGET:
        os.write(fuse, struct.pack("=IiQ", 16 + len(body), 0 if body else -errno.ENOSYS, unique) + body)


@contextlib.contextmanager
def appender(path):
    """Yields a function that writes a line through an open file. Another process has it, or starting a node would wait for its flush."""
    with subprocess.Popen(["sh", "-ec", 'exec 3>"$0"; while read x; do echo >&3; echo; done', path], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, bufsize=0) as process:
        def append():
            process.stdin.write(b"\n")
            assert process.stdout.read(1) == b"\n", "the write failed"

        append()
        yield append


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Protocol(unittest.TestCase):
    def setUp(self):
        self.at = self.enterContext(scratch())
        os.chmod(self.at, 0o755)
        self.addCleanup(unmount_below, self.at)
        self.helper = self.enterContext(Helper(self.at))
        self.store, self.point = owned_directory(f"{self.at}/store"), owned_directory(f"{self.at}/point")
        self.file(f"{self.store}/LOCK")
        self.lifeline = self.enterContext(socket.socket(socket.AF_UNIX))

    def file(self, path, user=USER):
        with open(path, "wb") as file:
            file.write(b"sealed")
        os.chown(path, user, user)
        return path

    def open(self, path, flags=os.O_RDONLY):
        fd = os.open(path, flags)
        self.addCleanup(os.close, fd)
        return fd

    def connect(self, user=USER):
        os.seteuid(user)
        try:
            return self.enterContext(self.helper.connect())
        finally:
            os.seteuid(0)

    def receive(self, connection):
        data, fds, _, _ = socket.recv_fds(connection, PACKET.size, 8)
        for fd in fds:
            self.addCleanup(os.close, fd)
        _, _, value, _, _, text = PACKET.unpack(data)
        return Reply(value, text.rstrip(b"\0").decode(), fds)

    def ask(self, connection, data, *fds):
        connection.sendmsg([data], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, array.array("i", fds))])
        return self.receive(connection)

    def about(self, kind, path, user=USER, parent=None, volume="v"):
        return self.ask(self.connect(user), packet(kind, text=path, volume=volume), self.open(parent or os.path.dirname(path), os.O_PATH))

    def hello(self, user=USER, store=None, timeout_s=3600, result=0):
        """Closing self.lifeline is the end of that node's process. The next call closes it."""
        connection = self.connect(user)
        self.lifeline.close()
        theirs, self.lifeline = map(self.enterContext, socket.socketpair())
        reply = self.ask(connection, packet(HELLO, timeout_s), self.open(store or self.store), self.open("/proc/self/ns/mnt"), theirs.fileno())
        self.assertEqual(reply.value, result, reply.text)
        return connection

    def mount(self, **options):
        reply = self.about(MOUNT, self.point, **options)
        self.assertEqual(reply.value, 0, reply.text)
        serve_one(reply.fds[0])
        return reply.fds[0]

    def test_only_root_binds_and_only_its_own_mounts(self):
        def bind(source, user=0):
            return self.ask(self.connect(user), packet(BIND, text=f"{target}\0{source}"), *[self.open(self.at)] * 2).text

        self.helper.stop()
        self.helper.command.append("--user=0")
        self.helper.start()
        self.mount()
        target = owned_directory(f"{self.at}/target")
        self.assertIn("only root", bind(self.point, USER))
        self.assertIn("must belong", bind(self.point))
        os.chown(target, 0, 0)
        for source in self.point, self.store:
            self.assertIn("no volume is mounted at the source", bind(source))
        self.assertIn("must lead to the same directory", bind(""))

    @unittest.skipIf(KERNEL < (5, 15), "needs Linux 5.15")
    def test_it_looks_up_only_within_the_mount_of_the_descriptor(self):
        def look_up(path, fd):
            return self.ask(self.connect(), packet(LOOKUP, text=path), fd).value

        self.assertEqual(look_up("f", self.open(self.at)), -errno.EBADF)
        self.assertEqual(look_up("f", self.open("/dev/fuse", os.O_RDWR)), -errno.EOPNOTSUPP)
        fuse = self.mount()
        self.assertEqual(look_up(f"{self.point}/f", fuse), 0)
        self.assertEqual(select.select([fuse], [], [], 0)[0], [])

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            reply = pool.submit(look_up, "f", fuse)
            self.assertEqual(select.select([fuse], [], [], READY_S)[0], [fuse])
            while not reply.done():
                if select.select([fuse], [], [], 0.01)[0]:
                    serve_one(fuse)
            self.assertEqual(reply.result(), 0)
        self.assertEqual(mounts_below(self.at), [self.point])

    @unittest.skipIf(KERNEL < (5, 15), "needs Linux 5.15")
    def test_lookups_that_get_no_answer_are_limited_for_each_user(self) -> None:
        fuse, unused = self.mount(), self.open("/dev/fuse", os.O_RDWR)
        connections = [self.connect() for _ in range(64 + 1)]
        for connection in connections:
            socket.send_fds(connection, [packet(LOOKUP, text="f")], [fuse])

        (refused,) = select.select(connections, [], [], READY_S)[0]
        self.assertEqual(self.receive(refused).value, -errno.EAGAIN)
        connections.remove(refused)
        self.assertEqual(self.ask(self.connect(OTHER), packet(LOOKUP, text="f"), unused).value, -errno.EOPNOTSUPP)

        while connections:
            ready = select.select([fuse, *connections], [], [], READY_S)[0]
            self.assertTrue(ready)
            if ready[0] == fuse:
                serve_one(fuse)
            else:
                self.assertEqual(self.receive(ready[0]).value, 0)
                connections.remove(ready[0])
        self.assertEqual(self.ask(self.connect(), packet(LOOKUP, text="f"), unused).value, -errno.EOPNOTSUPP)

    def test_only_the_same_user_and_store_get_a_mount_back(self):
        with self.hello() as first:
            self.assertEqual(self.ask(first, packet(HOLD), self.mount(), self.open(self.file(f"{self.at}/state"))).value, 0)
        self.assertRaises(PermissionError, self.connect, UNLISTED)
        os.removexattr(self.helper.socket, "system.posix_acl_access")
        os.chmod(self.helper.socket, 0o666)
        self.assertIn("--user", self.receive(self.connect(UNLISTED)).text)
        self.hello(OTHER, result=-errno.EACCES)
        os.chown(f"{self.store}/LOCK", OTHER, OTHER)
        self.assertEqual(self.ask(self.hello(OTHER), packet(GET)).value, -errno.ENOENT)
        os.chown(f"{self.store}/LOCK", USER, USER)
        self.file(f"{self.at}/LOCK")
        self.assertEqual(self.ask(self.hello(store=self.at), packet(GET)).value, -errno.ENOENT)
        second = self.hello()
        self.assertEqual(os.read(self.ask(second, packet(GET)).fds[1], 10), b"sealed")
        self.ask(second, packet(DROP))
        self.helper.wait_holding(0)

    @needs_6_9
    def test_a_request_that_the_node_had_read_fails_after_the_timeout(self):
        fuse = self.mount()
        with self.hello(timeout_s=0) as node:
            self.ask(node, packet(HOLD), fuse)
            program = subprocess.Popen(["stat", f"{self.point}/f"], stderr=subprocess.PIPE)
            os.read(fuse, 1 << 21)
        self.assertRaises(subprocess.TimeoutExpired, program.wait, 0.5)  # The node has only lost its connection.
        self.lifeline.close()
        self.assertIn(b"Input/output error", program.communicate(timeout=READY_S)[1])
        self.assertEqual(self.ask(self.hello(), packet(GET)).value, -errno.ENOENT)

    @needs_6_9
    def test_nodes_that_fail_to_start_do_not_extend_the_timeout(self):
        def has_expired():
            with self.hello(timeout_s=1) as node, self.lifeline:
                return self.ask(node, packet(GET)).value == -errno.ENOENT

        self.ask(self.hello(timeout_s=1), packet(HOLD), self.mount())
        self.lifeline.close()
        wait_for("the mount still waits", has_expired)

    def test_it_refuses_other_mount_points(self):
        os.symlink(self.point, f"{self.at}/link")
        os.symlink(self.at, f"{self.at}/above")
        os.chmod(owned_directory(f"{self.at}/theirs", OTHER), 0o777)
        subprocess.run(["mount", "-t", "ramfs", "none", owned_directory(f"{self.at}/virtual")], check=True)
        owned_directory(f"{self.at}/virtual/own")
        for name, reason in (("theirs", "must belong"), ("link", "symbolic"), ("above/point", "symbolic"), ("point/..", "same directory"),
                             ("point/", "same directory"), ("store/LOCK", "same directory"), ("virtual", "already"), ("virtual/own", "virtual")):
            self.assertIn(reason, self.about(MOUNT, f"{self.at}/{name}").text, name)
        self.assertIn("same directory", self.about(MOUNT, self.point, parent=self.store).text)
        self.assertEqual(self.about(UNMOUNT, f"{self.at}/virtual").value, -errno.EACCES)
        self.assertEqual(mounts_below(self.at), [f"{self.at}/virtual"])

    def test_only_its_user_can_unmount(self):
        self.mount(volume=f"v ,user_id={OTHER},")
        for kind in MOUNT, TUNE, UNMOUNT:
            self.assertEqual(self.about(kind, self.point, OTHER).value, -errno.EACCES)
        self.assertEqual(self.about(UNMOUNT, self.point).value, 0)
        self.assertEqual(mounts_below(self.at), [])

    @needs_6_9
    def test_it_registers_only_the_users_files_in_the_store(self):
        node, fuse = self.hello(), self.mount()
        inside, outside = self.file(f"{self.store}/f"), self.file(f"{self.at}/outside")
        os.symlink(outside, f"{self.store}/link")
        for name, fd in (("../outside", self.open(outside)), (outside, self.open(outside)), ("link", self.open(outside)),
                         ("f", self.open(outside)), ("f", self.open(inside, os.O_RDWR)), ("f", self.open(inside, os.O_PATH)),
                         ("theirs", self.open(self.file(f"{self.store}/theirs", OTHER))), (".", self.open(self.store))):
            self.assertEqual(self.ask(node, packet(REGISTER, text=name), fuse, fd).value, -errno.EACCES, name)
        self.assertEqual(self.ask(node, packet(REGISTER, text="f"), self.open(inside), self.open(inside)).value, -errno.EBADF)
        backing = self.ask(node, packet(REGISTER, text="f"), fuse, self.open(inside)).value
        self.assertEqual([self.ask(node, packet(UNREGISTER, backing), fuse).value for _ in range(2)], [0, -errno.ENOENT])

    @needs_6_9
    def test_a_registered_file_cannot_be_written_even_in_a_writable_mount(self):
        fuse, file = self.mount(), self.open(self.file(f"{self.store}/f"))
        backing = self.ask(self.hello(), packet(REGISTER, text="f"), fuse, file).value

        def serve(stop):
            while not stop.is_set():
                if select.select([fuse], [], [], 0.05)[0]:
                    serve_one(fuse, backing)

        with Threads(serve):
            done = subprocess.run(["sh", "-c", 'head "$0" && echo x 1<>"$0"', f"{self.point}/f"], capture_output=True, timeout=READY_S)
        self.assertEqual((done.stdout, os.read(file, 10)), (b"sealed", b"sealed"))
        self.assertNotEqual(done.returncode, 0)

    def test_malformed_requests_end_the_connection_and_leak_nothing(self):
        fd, good = self.open(self.at), packet(MOUNT, text=self.point)
        for data, fds_n in ((good[:-1], 1), (good + b"\0", 1), (b"X" + good[1:], 1), (good[:-1] + b"x", 1), (good, 0), (good, 2), (packet(HOLD), 6),
                            (packet(HOLD), 200), (packet(0), 0), (packet(REPLY), 1), (packet(99), 0), (packet(GET, -1), 0)):
            for connection in self.connect(), self.hello():
                self.assertEqual(self.ask(connection, data, *[fd] * fds_n).value, -errno.EPROTO)
                self.assertEqual(connection.recv(1), b"")
        self.lifeline.close()
        wait_for(self.helper.descriptors, lambda: len(self.helper.descriptors()) == 4)  # the standard streams and the listener

    def test_it_logs_refusals_up_to_a_limit(self):
        self.helper.stop()
        self.helper.start(stderr=subprocess.PIPE, text=True)
        self.hello().close()
        for _ in range(200):
            self.about(MOUNT, self.point, OTHER)
        self.helper.stop()
        _, *refusals = self.helper.process.communicate()[1].splitlines()
        self.assertTrue(60 <= len(refusals) < 200, len(refusals))
        for line in refusals[1:]:  # The first is for the probe in start().
            self.assertIn(f"refused a request of user {OTHER}: the directory must belong", line)

    def test_wrong_arguments(self):
        for words, code, text in (([], 2, "--user is required"), (["--user", "no such"], 2, "no user"), (["--user=1", "x"], 2, "not a flag"),
                                  (["--user=1", "--pods", f"{self.at}/none"], 2, "No such file"), (["--user=1"], 1, "another helper")):
            done = subprocess.run([MOUNTD, "--socket", self.helper.socket, *words], capture_output=True, text=True, timeout=READY_S)
            self.assertEqual(done.returncode, code)
            self.assertIn(text, done.stderr)


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class UnprivilegedNode(unittest.TestCase):
    def start(self, *arguments):
        self.node, self.helper = self.enterContext(unprivileged_node(*arguments))
        self.point = owned_directory(f"{self.node.directory}/point")

    def shell(self, script):
        return subprocess.run([*as_user(), "sh", "-c", script, self.point], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              timeout=READY_S).stdout

    def mount(self, *options):
        return self.shell(f'{self.node.program} --socket {self.node.socket} mount v "$0" {" ".join(options)}')

    def test_it_mounts_writes_and_unmounts(self):
        self.start()
        self.assertIn("is mounted", self.mount())
        self.assertEqual(self.shell('echo data > "$0/f"'), "")
        self.node.cli("umount", self.point)
        self.assertEqual(os.listdir(self.point), [])
        self.assertEqual(self.node.cli("cat", "v", "/f").stdout, b"data\n")
        self.helper.wait_holding(0)

    def test_its_user_frees_a_program_that_waits_for_the_crashed_node(self) -> None:
        fusectl = "/sys/fs/fuse/connections"
        if not os.path.ismount(fusectl):  # as on a machine without systemd
            if subprocess.run(["mount", "-t", "fusectl", "fusectl", fusectl], check=False).returncode != 0:
                self.skipTest("needs the file system fusectl")
            self.addCleanup(subprocess.run, ["umount", fusectl], check=True)

        self.start()
        self.mount()

        # The end of the block waits until the program has closed its file.
        with appender(f"{self.point}/f"):
            self.node.kill()
            output = self.shell(f'{self.node.program} --socket {self.node.socket} umount --force "$0"')
            self.assertIn("get errors", output)
            self.helper.wait_holding(0)

    def assert_kill_is_noticed(self) -> None:
        """The program is root's, so the node may not read its exit code."""
        self.mount()
        self.shell('printf good >"$0/model"; sync "$0"')
        subprocess.run(["sh", "-c", 'exec >"$0/model"; printf "\\0half"; kill -9 $$', self.point], check=False)

        self.node.cli("umount", self.point)
        self.assertEqual(self.node.cli("cat", "v", "/model").stdout, b"good")
        self.assertIn(b"lost+found-", self.node.cli("ls", "v").stdout)

    def test_it_sees_that_another_user_s_program_was_killed(self) -> None:
        self.start()
        self.assert_kill_is_noticed()

    def test_it_sees_that_for_a_node_in_a_container(self) -> None:
        self.start()
        self.node.stop()
        (pid,) = self.node.start(prefix=["unshare", "--pid", "--fork", "--mount-proc", "--propagation", "slave", *as_user()]).children()
        self.addCleanup(os.kill, pid, signal.SIGKILL)
        self.assert_kill_is_noticed()

    def test_errors_name_the_cause(self):
        self.start()
        os.chown(self.point, OTHER, OTHER)
        self.assertIn("must belong to the node's user", self.mount())
        self.helper.stop()
        self.assertIn(f"does not answer at {self.helper.socket}", self.mount())
        self.assertEqual(self.mount("2>/dev/null; echo $?"), "3\n")
        self.assertIn(b"not connected to remora-mountd", self.node.cli("doctor", check=1).stdout)
        self.node.cli("mount", "v", self.point)  # Root needs no helper.

    def test_mapped_pages_are_kept_if_the_node_stops_while_the_helper_is_down(self):
        self.start("--keep-mounts")
        self.node.cli("put", "v", "-", "f", input=b"old")
        self.mount()
        script = "import mmap, os, sys; m = mmap.mmap(os.open(sys.argv[1], os.O_RDWR), 3); m[:] = b'new'; print(flush=True); sys.stdin.read()"
        with subprocess.Popen([sys.executable, "-c", script, f"{self.point}/f"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
            self.assertEqual(program.stdout.read(1), b"\n")
            self.helper.stop()
            self.node.stop()
        self.assertIn("they are disconnected", self.node.tail())
        self.helper.start()
        self.node.start(prefix=as_user()).cli("wait")
        self.assertEqual(self.shell('cat "$0/f"'), "new")

    @needs_6_9
    def test_calls_fail_if_no_node_returns_and_the_next_node_mounts_again(self):
        self.start("--mount-timeout", "1")
        self.mount()
        self.assertEqual(self.shell('echo data > "$0/f"'), "")
        began = time.monotonic()
        self.node.kill()
        self.assertIn("Input/output error", self.shell('echo more > "$0/g"'))
        self.assertGreater(time.monotonic() - began, 0.99)
        self.node.start(prefix=as_user()).cli("wait", "--mount", self.point)
        self.assertEqual(self.shell('cat "$0"/*'), "data\n")
        self.assertEqual(mounts_below(self.node.directory), [self.point])

    @needs_6_9
    def test_a_container_that_is_killed_during_an_invalidation_ends_and_its_mount_resumes(self):
        """The notifier waits for a directory's lock, whose holder waits for the node. A PID namespace ends only with its last process."""
        def freeze_if_notifying():
            os.kill(pid, signal.SIGSTOP)
            with contextlib.suppress(OSError):  # Threads come and go.
                if any(b") D " in path.read_bytes() for path in notifier.glob("task/*/stat")):
                    return True
            os.kill(pid, signal.SIGCONT)
            return False

        def edit(stop):
            with contextlib.suppress(OSError), self.node.api() as api:
                view = api.call("mount.list")["mounts"][0]["view"]
                while not stop.is_set():
                    api.write(view, "f", os.urandom(8))
                    os.stat(f"{self.point}/f")

        def churn(stop):
            while not stop.is_set():
                os.rmdir(tempfile.mkdtemp(dir=self.point))

        self.start("--mount-timeout", str(2 * READY_S))
        self.node.stop()
        (pid,) = self.node.start(prefix=["unshare", "--pid", "--fork", *as_user()]).children()
        self.mount("--commit", "manual")
        with Threads(edit, churn, churn, churn):
            notifier = pathlib.Path(f"/proc/{wait_for('the helper runs no notifier', self.helper.children)[0]}")
            wait_for("it is privileged", lambda: "CapPrm:\t0000000000000000" in (notifier / "status").read_text())
            wait_for("the notifier never waits for a lock", freeze_if_notifying)
            os.kill(pid, signal.SIGKILL)
            self.node.process.wait(READY_S)
            self.node.start(prefix=as_user())
        wait_for("the old notifier stays", lambda: not notifier.exists())

    def test_an_open_file_survives_a_restart_of_the_helper_and_then_of_the_node(self):
        self.start("--keep-mounts")
        self.mount()
        with appender(f"{self.point}/f") as append:
            self.helper.stop()
            self.assertIn(b"remora-mountd does not answer", self.node.cli("umount", self.point, check=3).stderr)
            append()
            self.helper.start()
            self.node.stop()
            self.node.start(prefix=as_user())
            append()

    @needs_6_9
    def test_passthrough_works_again_after_a_restart_of_the_helper(self):
        self.start()
        data = os.urandom(3 << 20)
        for name in "before", "during", "after":
            self.node.cli("put", "v", "-", f"/{name}", input=data + name.encode())
        self.assertIn("is mounted", self.mount("--read-only"))
        before = self.enterContext(open(f"{self.point}/before", "rb"))
        self.helper.stop()
        self.assertEqual(self.shell('tail -c 6 "$0/during"'), "during")
        self.helper.start()
        wait_for(self.node.tail, lambda: "holds the mounts again" in self.node.tail())
        after = self.enterContext(open(f"{self.point}/after", "rb"))
        self.node.pause()  # Only passthrough can serve these reads.
        self.addCleanup(self.node.resume)
        for file in before, after:
            read = f"import os, sys; sys.stdout.buffer.write(os.pread({file.fileno()}, {len(data)}, 0))"
            self.assertEqual(subprocess.check_output([sys.executable, "-c", read], pass_fds=[file.fileno()], timeout=READY_S), data)


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Keeper(AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "v")
        self.point = self.enterContext(mounted(self.node, "v"))
        self.keeper = os.pidfd_open(self.find())
        self.addCleanup(os.close, self.keeper)

    def find(self):
        """The keeper that has this node's data directory and a mount open."""
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/comm", "rb") as name:
                if name.read() == b"remora-keeper\n" and {self.node.data, "/dev/fuse"} <= set(descriptors_of(pid)):
                    return int(pid)
        return None

    def assert_ends(self):
        self.assertTrue(select.select([self.keeper], [], [], READY_S)[0], "the keeper still runs")

    def test_it_ends_with_a_node_that_unmounts(self):
        self.node.stop()
        self.assert_ends()

    def test_a_node_logs_that_it_is_refused(self):
        self.node.stop()
        self.assert_ends()
        store = os.stat(self.node.data)
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as listener, concurrent.futures.ThreadPoolExecutor(1) as pool:
            listener.settimeout(READY_S)
            listener.bind(f"\0remora-keeper/{os.geteuid()}/{store.st_dev}/{store.st_ino}")
            listener.listen()

            def refuse():
                with listener.accept()[0] as connection:
                    listener.close()
                    connection.recv(PACKET.size)
                    connection.send(packet(REPLY, -errno.EPROTO, "another protocol"))

            refusal = pool.submit(refuse)
            self.node.start()
            refusal.result()
        self.node.cli("wait", "--mount", self.point)
        self.assertIn("remora-keeper did not accept this node: another protocol", self.node.tail())

    def test_it_ends_when_its_last_mount_is_unmounted(self):
        self.node.kill()
        unmount_below(self.node.directory)
        self.assert_ends()

    def test_it_ends_when_the_store_is_deleted(self):
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.assert_ends()

    @needs_6_9
    def test_it_is_replaced_after_a_kill_and_hands_over_to_a_helper(self):
        with appender(f"{self.point}/f") as append, Helper(self.at, "--user", "root") as helper:
            signal.pidfd_send_signal(self.keeper, signal.SIGKILL)
            self.assert_ends()
            wait_for("there is no new keeper", self.find)
            self.node.kill()
            self.node.arguments += ["--mountd", helper.socket]
            self.node.start()
            append()
            helper.wait_holding(1)
            self.assertIsNone(self.find())


if __name__ == "__main__":
    unittest.main()
