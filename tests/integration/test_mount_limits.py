"""A program or a mount that takes all it can get does not hurt the others, and idle mounts cost almost nothing."""
import concurrent.futures
import contextlib
import errno
import os
import resource
import signal
import subprocess
import sys
import unittest

from file_calls import read, write
from memory_group import MemoryGroup
from mounting import FUSE
from processes import threads_of
from remora import SLOW, ApiError, Largest, Node, free_ports, scale, scratch, wait_for
from restarts import Service

MIB = 1 << 20
DESCRIPTORS = 256
LARGE = 100_000  # bytes of a file that the store keeps in a file of its own


def setUpModule():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Descriptors(unittest.TestCase):
    def setUp(self):
        self.node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], [])
        self.node.start(prefix=["prlimit", f"--nofile={DESCRIPTORS}"]).wait_cluster()
        self.top, self.other = (f"{self.node.directory}/{volume}" for volume in ("v", "other"))
        for top in self.top, self.other:
            self.node.cli("volume", "create", os.path.basename(top))
            self.node.cli("mount", os.path.basename(top), top, "--commit", "manual")

    def check_others(self):
        write(f"{self.other}/written", b"w" * LARGE)
        self.node.cli("commit", self.other)
        self.assertEqual(self.node.cli("cat", "other", "/written").stdout, b"w" * LARGE)
        self.assertNotRegex(self.node.tail(1 << 20), "store_failed|descriptors_out")

    def open_until_refused(self, stack, prefix, mode):
        """Returns the number of files that this thread could open."""
        for i in range(DESCRIPTORS):
            try:
                file = stack.enter_context(open(f"{self.top}/{prefix}{i}", mode, buffering=0))
            except OSError as error:
                self.assertEqual(error.errno, errno.EMFILE)
                return i
            if file.writable():
                file.write(b"%*d" % (LARGE, i))
        self.fail("no open was refused")

    def test_only_the_open_beyond_a_share_fails(self):
        with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(1) as second:
            n = self.open_until_refused(stack, "a", "wb")
            self.assertEqual(n, DESCRIPTORS // 4 * 3 // 4)
            self.assertFalse(os.path.exists(f"{self.top}/a{n}"))
            self.assertEqual(read(f"{self.top}/a0"), b"%*d" % (LARGE, 0))  # A file that is open already takes nothing more.
            self.assertEqual(second.submit(self.open_until_refused, stack, "b", "wb").result(), 0)  # Threads share one share.
            other = subprocess.run([sys.executable, "-c", "[open(f'b{i}', 'wb') for i in range(9999)]"], cwd=self.top, capture_output=True, check=False)
            self.assertIn(b"Too many open files: 'b%d'" % (DESCRIPTORS // 4 * 7 // 8 - n), other.stderr)
            self.check_others()
            self.assertIn(" open_files_limit ", self.node.tail())
            self.node.cli("commit", self.top)
        self.assertEqual(self.node.cli("cat", "v", f"/a{n - 1}").stdout, b"%*d" % (LARGE, n - 1))

        def open_again():
            with contextlib.ExitStack() as stack:
                return self.open_until_refused(stack, "a", "ab")
        wait_for("the closed files have returned their places", lambda: open_again() == n)

    def test_uncommitted_files_count_and_committed_ones_are_unlimited(self):
        for i in range(DESCRIPTORS):
            write(f"{self.top}/{i}", b"%*d" % (LARGE, i))
        with contextlib.ExitStack() as stack:
            self.open_until_refused(stack, "", "rb")
            self.check_others()
        self.node.cli("commit", self.top)
        readers = f"{self.node.directory}/readers"
        with self.node.api() as api:
            view = api.view("v")
            handles = [api.call("fs.hold", view=view, path=str(i))["handle"] for i in range(DESCRIPTORS)]
            self.node.cli("mount", "v", readers, "--read-only")
            with contextlib.ExitStack() as stack:
                for i, handle in enumerate(handles):
                    self.assertEqual(stack.enter_context(open(f"{readers}/{i}", "rb")).read(), b"%*d" % (LARGE, i))
                    self.assertEqual(api.call("fs.read", view=view, path=str(i), handle=handle, offset=0, length=9)["data"], b" " * 9)
                self.check_others()

    def test_shares_that_are_all_used_at_once_refuse_new_work_and_break_none(self):
        for i in range(DESCRIPTORS // 4):
            write(f"{self.other}/{i}", b"r" * LARGE)
        self.node.cli("commit", self.other)
        for i in range(3, DESCRIPTORS // 16):
            self.node.cli("mount", "v", f"{self.top}-{i}", "--read-only")

        with contextlib.ExitStack() as stack:
            # These files need their descriptors only later.
            logs = [stack.enter_context(open(f"{self.top}/log{i}", "ab", buffering=0)) for i in range(8)]
            n = self.open_until_refused(stack, "a", "wb")
            self.assertGreater(n, 0)
            refusal = self.node.cli("mount", "v", f"{self.top}-last", check=5).stderr
            self.assertIn(b"too many open files", refusal)

            for i in range(DESCRIPTORS // 4):
                self.assertEqual(stack.enter_context(open(f"{self.other}/{i}", "rb")).read(), b"r" * LARGE)
            for log in logs:
                log.write(b"l" * LARGE)
            self.node.cli("commit", self.top)

        self.assertEqual(self.node.cli("cat", "v", "/log7").stdout, b"l" * LARGE)
        self.assertEqual(self.node.cli("cat", "v", f"/a{n - 1}").stdout, b"%*d" % (LARGE, n - 1))
        self.check_others()

    def test_a_client_that_does_not_collect_its_descriptors(self):
        self.node.cli("put", "v", "-", "/f", input=b"f" * LARGE)
        with self.node.api() as api:
            view = api.view("v")
            for _ in range(1500):  # The socket holds a few hundred replies.
                api.send("fs.open", view=view, path="f")
            self.check_others()
            outcomes = []
            while len(outcomes) < 1500:  # They come in any order.
                api._receive()
                outcomes += [message[2] and message[2][0] for message in api.unpacker if message[0] == 1]
                while api.fds:
                    os.close(api.fds.pop())
            self.assertEqual(set(outcomes), {None, "BUSY"})

    def test_the_mount_beyond_the_limit_is_refused(self):
        with self.node.api() as api:
            for i in range(2, DESCRIPTORS // 16 + 1):
                os.mkdir(f"{self.top}-{i}")
                if i < DESCRIPTORS // 16:
                    api.call("mount.create", volume="v", path=f"{self.top}-{i}")
            with self.assertRaisesRegex(ApiError, "NOSPACE: .* has 16 mounts.*LimitNOFILE"):
                api.call("mount.create", volume="v", path=f"{self.top}-{i}")
        self.check_others()


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class IdleMounts(unittest.TestCase):
    def test_a_small_node_serves_many_mounts_and_restarts_with_them(self):
        group = MemoryGroup(512 * MIB)
        self.addCleanup(group.close)
        is_limited = group.path is not None and SLOW == 1  # A sanitizer takes much more memory.
        node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], [])
        service = Service(node, group.prefix if is_limited else ())
        tops = [f"{node.directory}/m{i}" for i in range(scale(80, 500))]

        def count_threads():
            return sum(name == b"mount\n" for _, name in threads_of(pid))

        def anonymous():
            return int(read(f"/proc/{pid}/status").split(b"RssAnon:")[1].split()[0]) << 10

        node.cli("volume", "create", "v")
        node.cli("put", "v", "-", "/f", input=b"data")
        pid = service.pid()
        before = anonymous()
        with node.api() as api:
            for top in tops:
                os.mkdir(top)
                api.call("mount.create", volume="v", path=top, read_only=True)
        for stop in None, signal.SIGKILL, signal.SIGTERM:
            if stop is not None:
                service.restart(stop)
                pid = service.pid()
            with Largest(count_threads) as threads, concurrent.futures.ThreadPoolExecutor(len(tops)) as pool:
                self.assertEqual(set(pool.map(lambda top: read(f"{top}/f"), tops)), {b"data"})
            if is_limited:  # The budget is 32, and a thread that is slow to end can exceed it.
                self.assertLess(threads.value, len(tops))
                self.assertIn(b"%d" % pid, read(f"{group.path}/cgroup.procs").split())
            wait_for("idle mounts have no threads", lambda: count_threads() == 0)
            if SLOW == 1:
                self.assertLess((anonymous() - before) / len(tops), 400 << 10)
        self.assertEqual(service.statuses(), [137, 0])
        if group.path is None:
            self.skipTest("the mounts worked, but without a memory limit: no control group could be made")
        for peak in filter(os.path.exists, (f"{group.path}/memory.{name}" for name in ("peak", "max_usage_in_bytes"))):
            print(f"peak with {len(tops)} mounts: {int(read(peak)) // MIB} of {group}")


if __name__ == "__main__":
    unittest.main()
