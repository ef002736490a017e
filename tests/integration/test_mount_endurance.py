"""What programs rely on when a mount is used for days: thousands of commits, generations and files, and nothing is left out, torn or leaked."""
# Labels: timed hours
import contextlib
import hashlib
import itertools
import os
import random
import shutil
import sys
import threading
import time
import unittest

from file_calls import read
from metrics import get, parse
from mounting import FUSE, alone, mounted
from remora import LONG, SLOW, Cluster, Threads, free_ports, full, scale, wait_for, within

MIB = 1 << 20


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)


def view_of(api, path):
    """The view that a mount shows."""
    return next(mount["view"] for mount in api.call("mount.list")["mounts"] if mount["path"] == path)


SCATTERED = 8 * MIB  # the databases' caches exchange their blocks during a walk, and the new ones may keep more pages
DROP_CACHES = "/proc/sys/vm/drop_caches"


def drop_caches():
    """The kernel forgets names and inodes, and tells the mounts."""
    with open(DROP_CACHES, "w") as file:
        file.write("2")


class Commits(unittest.TestCase):
    def test_every_round_of_write_close_and_commit_is_published(self):
        """A close reaches the node after it has returned: a commit right behind it has the file all the same, and finds nothing busy."""
        with alone() as (node, top), node.api() as writer, node.api() as other:
            node.cli("umount", top)
            node.cli("mount", "v", top, "--commit", "manual")
            view, reader = view_of(writer, top), other.view("v", read_only=True)
            for number in range(scale(300, 20_000)):
                name, data = f"{number % 50}", b"%08d" % number * (1 + number % 700)
                write(os.path.join(top, name), data)
                self.assertGreater(writer.commit(view)["paths"], 0)
                other.reload(reader)
                self.assertEqual(other.read(reader, name), data, f"round {number}")

    def test_generations_appear_whole(self):
        """A set of files is prepared under `hold`; who reloads all the time never sees two generations at once, nor a file that is half there."""
        files, generations = 20, scale(40, 1000)
        with Cluster(1) as cluster:
            node, far = cluster[1], cluster.add("far").start()
            far.wait_cluster()
            node.cli("volume", "create", "v")
            with mounted(node, "v") as top, mounted(far, "v", "--read-only", name="far-mnt") as seen, node.api() as api, far.api() as other:
                view, shown = view_of(api, top), view_of(other, seen)
                done, met = threading.Event(), set()

                def read_all(stop):
                    while not stop.is_set():
                        last = done.is_set()
                        other.reload(shown)
                        names = os.listdir(seen)
                        assert len(names) in (0, files), names
                        found = {read(os.path.join(seen, name)) for name in names}
                        assert len(found) <= 1, sorted(data[:8] for data in found)
                        for data in found:
                            assert data == data[:8] * (len(data) // 8) and len(data) == 8 * length(int(data[:8])), (data[:8], len(data))
                            met.add(data[:8])
                        if last:
                            return

                def length(number):
                    return 1 + number * 7919 % 20_000

                with Threads(read_all) as threads:
                    for number in range(1, generations + 1):
                        api.call("view.hold", view=view, hold=True)
                        for i in range(files):
                            path = os.path.join(top, str(i))
                            if (number + i) % 3 == 0 and number > 1:  # in place, or as a new file
                                with open(path, "r+b") as file:
                                    file.write(b"%08d" % number * length(number))
                                    file.truncate()
                            else:
                                write(path + ".new", b"%08d" % number * length(number))
                                os.replace(path + ".new", path)
                        api.call("view.hold", view=view, hold=False)
                        api.commit(view)
                    done.set()
                    for thread in threads.threads:
                        thread.join()
                self.assertIn(b"%08d" % generations, met)
                self.assertGreater(len(met), generations // 20)


class Large(unittest.TestCase):
    def test_a_change_of_a_large_file_costs_a_chunk_on_every_node(self):
        size, changes, draw = scale(64 * MIB, 10 << 30), scale(4, 20), random.Random(7)
        self.ports = free_ports(3)
        with Cluster(3, {i + 1: {"REMORA_METRICS": f"127.0.0.1:{port}"} for i, port in enumerate(self.ports)}) as cluster:
            node = cluster[1]
            node.cli("volume", "create", "v")
            with mounted(node, "v", "--commit", "manual") as top, node.api() as api:
                path, view, block = os.path.join(top, "large"), view_of(api, top), os.urandom(MIB)
                with open(path, "wb") as file:
                    for i in range(size // MIB):
                        file.write(i.to_bytes(8) + block[8:])
                api.commit(view)
                for other in cluster.nodes:
                    wait_for("all voters have it", lambda other=other: other.taken("contents") >= size)
                before = self.measure(cluster)
                for i in range(changes):
                    offset, data = draw.randrange(size // 4096) * 4096, draw.randbytes(4096)
                    began = time.monotonic()
                    with within(5, "a change of 4 KiB"):
                        with open(path, "r+b") as file:
                            file.seek(offset)
                            file.write(data)
                        wrote = time.monotonic()
                        api.commit(view)
                    if LONG:
                        print(f"  change {i}: written in {wrote - began:.3f} s, committed in {time.monotonic() - wrote:.3f} s", flush=True)
                    with open(path, "rb") as file:
                        file.seek(offset)
                        self.assertEqual(file.read(4096), data)
                for name, figures in self.measure(cluster).items():
                    for what, bytes_now in figures.items():
                        each = (bytes_now - before[name][what]) / changes
                        if LONG:
                            print(f"  {name}, {what} for a change: {each / MIB:.2f} MiB", flush=True)
                        self.assertLess(each, 8 * MIB, f"{name}: {what}")

    def measure(self, cluster):
        """Bytes of each node, from its beginning."""
        figures = {}
        for node, port in zip(cluster.nodes, self.ports):
            with open(f"/proc/{node.process.pid}/io") as file:
                written = next(int(line.split()[1]) for line in file if line.startswith("write_bytes:"))
            sent = parse(get(port)[1])["remora_transport_sent_bytes_total"]
            figures[node.name] = {"on the disk": node.taken(""), "written to the disk": written, "sent": sent}
        return figures


class Memory(unittest.TestCase):
    @full("it makes the whole machine forget its caches")
    @unittest.skipUnless(os.access(DROP_CACHES, os.W_OK), f"{DROP_CACHES} cannot be written here")
    def test_a_walk_over_many_files_leaves_nothing_in_memory(self):
        files = 1_000_000
        with alone() as (node, top), node.api() as api:
            view = api.view("v")
            for first in range(0, files, 1000):
                api.call("fs.put", view=view, parents=True,
                         entries=[{"path": f"{i // 1000}/{i}", "kind": "file", "data": b"x"} for i in range(first, min(first + 1000, files))])
                if first % 100_000 == 0:
                    api.commit(view)
            api.commit(view)
            api.call("view.close", view=view)
            node.cli("reload", top)

            def walk():
                """As `find -ls` does."""
                found = 0
                for directory in os.scandir(top):
                    for entry in os.scandir(directory.path):
                        entry.stat()
                        found += 1
                self.assertEqual(found, files)
                return node.anonymous()

            def drop():
                drop_caches()
                return node.anonymous()

            for _ in range(2):
                node.cli("ls", "-r", "v")  # the databases' caches fill, up to their limits
            before = drop()
            for _ in range(4):  # what a walk leaves would add up
                during = walk()
                try:
                    wait_for("the memory is given back", lambda: drop() <= before * 1.1 + SCATTERED, 60)
                finally:
                    print(f"  anonymous memory: {before / MIB:.1f} MiB before, {during / MIB:.1f} after the walk, {drop() / MIB:.1f} in the end")

    def test_mounts_leave_nothing(self):
        with alone() as (node, top):
            # The node starts its notifier on first use and keeps one socket to it. An unmount needs the notifier only if it overtakes
            # a close, so a reload starts it before the descriptors are counted.
            write(os.path.join(top, "f"), b"old")
            node.cli("commit", top)
            node.cli("put", "v", "-", "/f", "--force", input=b"new")
            node.cli("reload", top)
            wait_for("the reload starts the notifier", lambda: any(b"notifier" in read(f"/proc/{child}/comm") for child in node.children()))
            node.cli("umount", top)

            def taken():
                """Descriptors that are of no database, and threads."""
                directory, n = f"/proc/{node.process.pid}/fd", 0
                for name in os.listdir(directory):
                    with contextlib.suppress(FileNotFoundError):
                        n += not os.readlink(os.path.join(directory, name)).startswith(node.data)
                return n, len(os.listdir(f"/proc/{node.process.pid}/task"))

            def mount_and_unmount(times):
                with node.api() as api:
                    for i in range(times):
                        api.call("mount.create", volume="v", path=top)
                        write(os.path.join(top, "f"), b"%d" % i)
                        api.call("mount.remove", path=top)

            mount_and_unmount(scale(10, 400))  # the databases' buffers fill
            before, memory = taken(), node.anonymous()
            mount_and_unmount(scale(40, 1000))
            wait_for("all are closed", lambda: taken() <= before)
            if LONG:
                print(f"  anonymous memory: {memory / MIB:.1f} MiB before, {node.anonymous() / MIB:.1f} MiB afterwards")
            if SLOW == 1:  # a sanitizer holds back what was freed
                self.assertLess(node.anonymous(), memory * 1.1 + 8 * MIB)


class Writers(unittest.TestCase):
    def test_many_writers_beside_commits_and_reloads(self):
        """Each works in a directory of its own, and finds it as it left it."""
        writers, seconds = 24, float(os.environ.get("REMORA_WRITERS_SECONDS", "600"))
        with alone() as (node, top), node.api() as api:
            view, end, done = view_of(api, top), time.monotonic() + seconds, []

            def work(i):
                draw, model, at = random.Random(i), {}, os.path.join(top, str(i))
                os.mkdir(at)
                for step in itertools.count():
                    if time.monotonic() >= end if LONG else step == 15:
                        break
                    name = str(draw.randrange(6))
                    path, known = os.path.join(at, name), model.get(name)
                    data = draw.randbytes(8) * draw.randrange(1, 30_000)
                    action = draw.randrange(6)
                    if action == 0:
                        write(path, data)
                        model[name] = data
                    elif action == 1:
                        write(path + "~", data)
                        os.replace(path + "~", path)
                        model[name] = data
                    elif action == 2 and known is not None:
                        offset = draw.randrange(len(known))
                        with open(path, "r+b") as file:
                            file.seek(offset)
                            file.write(data)
                        model[name] = known[:offset] + data + known[offset + len(data):]
                    elif action == 3 and known is not None:
                        with open(path, "ab") as file:
                            file.write(data[:1000])
                        model[name] = known + data[:1000]
                    elif action == 4 and known is not None:
                        os.unlink(path)
                        del model[name]
                    assert sorted(os.listdir(at)) == sorted(model), (sorted(os.listdir(at)), sorted(model))
                    for other, expected in model.items():
                        found = read(os.path.join(at, other))
                        assert found == expected, f"{i}/{other}: {len(found)} bytes, {hashlib.sha256(found).hexdigest()}, not {len(expected)}"
                shutil.rmtree(at)

            def run(i):
                try:
                    work(i)
                finally:
                    done.append(i)

            def publish(_):
                with node.api() as own:
                    while len(done) < writers:
                        own.commit(view)
                        own.reload(view)

            with Threads(publish, *[lambda _, i=i: run(i) for i in range(writers)]) as threads:
                for thread in threads.threads:
                    thread.join()
            self.assertEqual(os.listdir(top), [])


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
