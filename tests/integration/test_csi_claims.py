"""A claim behaves like a disk or an NFS export: its default mode, the pods of one machine, subPath, fsGroup and user namespaces."""
import concurrent.futures
import contextlib
import ctypes
import fcntl
import os
import re
import sqlite3
import struct
import subprocess
import unittest

from releases import PREVIOUS, needs_previous
from csi import (MANY_READERS, MANY_WRITERS, NAMES, NEEDS, ONE_WRITER, Failure, Machine, capability, decode,
                 encode, pairs, read, write)
from fleet import Program
from mountd import mounts_below
from remora import READY_S, full, wait_for

MIB = 1 << 20
DEFAULT = {"shared": "true", "cacheTime": "1s"}
OPEN_TREE, MOUNT_SETATTR, AT_EMPTY_PATH, MOUNT_ATTR_IDMAP = 428, 442, 0x1000, 0x100000


def as_member(user, target, script, group=2000):
    """Returns the errors of a script that has failed."""
    done = subprocess.run(["setpriv", f"--reuid={user}", f"--regid={user}", f"--groups={group}", "sh", "-ec", script], cwd=target,
                          capture_output=True, text=True, check=False)
    return f"{done.returncode}: {done.stderr}" if done.returncode else ""


@contextlib.contextmanager
def idmapped(target, first):
    """Yields the path of a mount for a pod whose root is the machine's user `first`, as a container runtime makes it."""
    def call(*arguments):
        result = ctypes.CDLL(None, use_errno=True).syscall(*(ctypes.c_long(one) if isinstance(one, int) else one for one in arguments))
        if result < 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
        return result

    os.listdir(target)  # It waits for INIT.
    with contextlib.ExitStack() as stack:
        pod = stack.enter_context(subprocess.Popen(["unshare", "--user", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        pod.stdout.readline()
        for name in "uid_map", "gid_map":
            write(f"/proc/{pod.pid}", name, b"0 %d 65536" % first)
        users = stack.enter_context(open(f"/proc/{pod.pid}/ns/user", "rb"))
        tree = call(OPEN_TREE, -1, target.encode(), 1 | os.O_CLOEXEC)
        stack.callback(os.close, tree)
        call(MOUNT_SETATTR, tree, b"", AT_EMPTY_PATH, struct.pack("4Q", MOUNT_ATTR_IDMAP, 0, 0, users.fileno()), 32)
        yield f"/proc/{os.getpid()}/fd/{tree}"


@NEEDS
class Claims(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.machine = cls.enterClassContext(Machine())
        cls.voter, cls.node = cls.machine.voter, cls.machine.node

    def setUp(self):
        self.volume = f"pvc-{next(NAMES)}"
        self.create()

    def tearDown(self):
        for target in mounts_below(self.machine.pods):
            self.machine.unpublish(target)
        self.machine.wait_clean()

    def create(self, mode=ONE_WRITER, **parameters):
        created = decode(self.machine.call("Controller/CreateVolume", {1: self.volume, 3: capability(mode), 4: pairs(parameters)})[1][0])
        return {pair[1][0].decode(): pair[2][0].decode() for pair in map(decode, created[3]) if pair[1] != [b"volume"]}

    def publish(self, *target, **options):
        return self.machine.publish(*target, volume=self.volume, **options)

    def committed(self, name):
        return self.voter.cli("cat", self.volume, name).stdout

    def crash(self, reboots):
        self.machine.helper.stop()
        self.node.kill()
        for target in mounts_below(self.machine.pods) if reboots else ():
            subprocess.run(["umount", "--lazy", "--no-canonicalize", target], check=True)
        self.machine.helper.start()
        self.machine.start_node()

    def test_a_new_writable_claim_is_shared_unless_its_class_chooses(self):
        self.assertEqual([self.create(mode) for mode in (ONE_WRITER, MANY_WRITERS, MANY_READERS)], [DEFAULT, DEFAULT, {}])
        for chosen in {"shared": "false"}, {"shared": "true"}, {"commit": "manual"}, {"follow": "warm"}:
            self.assertEqual(self.create(**chosen), chosen)
        for other in {"cacheTime": "0"}, {"uid": "7"}:
            self.assertEqual(self.create(**other), {**DEFAULT, **other})
        with open(f"{self.publish(**self.create())}/log", "wb", buffering=0) as log:
            log.write(b"synced")
            os.fsync(log)
            self.assertEqual(self.committed("/log"), b"synced")

    def test_a_class_makes_the_size_of_a_claim_its_quota(self):
        def expand(volume, size):
            return self.machine.call("Controller/ControllerExpandVolume", {1: volume, 2: {1: size}})[1][0]

        def create(size, quota="true"):
            request = {1: self.volume, 2: {1: size}, 3: capability(), 4: pairs({"quota": quota})}
            return decode(self.machine.call("Controller/CreateVolume", request)[1][0])

        plugin, controller = (self.machine.call(method)[1] for method in ("Identity/GetPluginCapabilities", "Controller/ControllerGetCapabilities"))
        self.assertIn(encode({2: {1: 1}}), plugin)  # VolumeExpansion: ONLINE
        self.assertIn(encode({1: {1: 9}}), controller)  # EXPAND_VOLUME
        self.assertEqual(expand(self.volume, MIB), MIB)
        self.assertNotIn(b"quota ", self.voter.cli("volume", "info", self.volume).stdout)

        self.volume = f"pvc-{next(NAMES)}"
        self.assertRaisesRegex(Failure, "OUT_OF_RANGE", create, 0)
        self.assertRaisesRegex(Failure, "INVALID_ARGUMENT", create, MIB, "1Gi")
        created = create(MIB)
        self.assertEqual(created[1], [MIB])
        target = self.publish(**{pair[1][0].decode(): pair[2][0].decode() for pair in map(decode, created[3]) if pair[1] != [b"volume"]})
        write(target, "first", bytes(MIB))
        self.assertRaisesRegex(OSError, "quota", write, target, "second", bytes(MIB))

        self.assertEqual([expand(self.volume, size) for size in (3 * MIB, 2 * MIB)], [3 * MIB, 3 * MIB])
        write(target, "second", bytes(MIB))
        usage = decode(self.machine.call("Node/NodeGetVolumeStats", {1: self.volume, 2: target})[1][0])
        self.assertEqual([usage[field] for field in (1, 2, 3)], [[MIB], [3 * MIB], [2 * MIB]])  # available, total, used

        self.voter.cli("volume", "create", "by-operator", "--quota", "1M")
        self.assertRaisesRegex(Failure, "NOT_FOUND", expand, "by-operator", 2 * MIB)

    def test_overlapping_pods_share_a_database_and_locks(self):
        def connect(target):
            return contextlib.closing(sqlite3.connect(f"{target}/db{i}", isolation_level=None))

        for i, attributes in enumerate(({}, DEFAULT, {"commit": "manual"})):
            old, new = self.publish(**attributes), self.publish(**attributes)
            with open(f"{old}/lock", "wb") as held, open(f"{new}/lock", "wb") as wanted:
                fcntl.flock(held, fcntl.LOCK_EX)
                self.assertRaises(BlockingIOError, fcntl.flock, wanted, fcntl.LOCK_EX | fcntl.LOCK_NB)
            with connect(new) as second:
                with connect(old) as first:
                    first.executescript("pragma journal_mode=wal; create table t(n)")
                    for pod in first, second, first:
                        pod.execute("insert into t values(1)")
                self.machine.unpublish(old)
                second.execute("insert into t values(1)")
            self.machine.unpublish(new)
            with connect(later := self.publish(**attributes)) as third:
                self.assertEqual(third.execute("select count(*) from t").fetchall(), [(4,)])
            self.machine.unpublish(later)

    def test_a_manual_mount_publishes_nothing_before_its_last_pod_ends(self):
        first, second = self.publish(commit="manual"), self.publish(commit="manual")
        write(second, "shard")
        self.machine.unpublish(first)
        self.assertEqual(os.listdir(self.publish(read_only=True)), [])
        self.machine.unpublish(second)
        self.assertEqual(self.committed("/shard"), b"data")

    def begin_rewrite(self, target, name):
        program = Program()
        self.addCleanup(program.kill)
        program("enter", target)
        program("begin", name, 1, 3)
        return program

    def test_the_end_of_a_pod_leaves_out_what_another_is_rewriting(self):
        self.voter.cli("put", self.volume, "-", "/model", input=b"whole")
        first, second = self.publish(), self.publish()
        self.begin_rewrite(second, "model")
        write(first, "result")

        self.machine.unpublish(first)

        self.assertEqual((self.committed("/model"), self.committed("/result")), (b"whole", b"data"))

    def test_a_pod_does_not_wait_for_the_rewrite_of_a_renamed_file(self):
        self.voter.cli("put", self.volume, "-", "/model", input=b"whole")
        first, second = self.publish(), self.publish()
        self.begin_rewrite(second, "model")
        os.rename(f"{second}/model", f"{second}/renamed")
        write(first, "result")

        self.machine.unpublish(first)

        self.assertEqual((self.committed("/renamed"), self.committed("/result")), (b"whole", b"data"))

    def test_a_mount_outlives_its_first_pod_and_restarts(self):
        first, second = self.publish(), self.publish()
        write(first, "first")
        self.machine.unpublish(first)
        self.assertEqual(self.committed("/first"), b"data")
        self.node.kill()
        self.machine.start_node()
        self.machine.stop_driver()
        self.machine.start_driver()
        write(second, "second")
        self.machine.unpublish(first)
        self.publish(second)
        self.machine.call("Node/NodeGetVolumeStats", {1: "handle", 2: second})
        write(second, "uncommitted")
        self.voter.cli("put", self.volume, "-", "/remote", input=b"")
        for target in self.publish(), self.publish(first):
            self.assertCountEqual(os.listdir(target), ["first", "second", "uncommitted", "remote"])

    def test_only_equal_and_granted_pods_join(self):
        choices = {}, {"uid": "0"}, {"gid": "0"}, {"subPath": "d"}, {"verify": "true"}, {"timeout": "1m"}, DEFAULT, {**DEFAULT, "read_only": True}
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            targets = list(pool.map(lambda one: self.publish(**one), [one for one in choices for _ in range(2)]))
            devices = [os.stat(target).st_dev for target in targets]
            self.assertEqual((devices[::2], len(set(devices))), (devices[1::2], len(choices)))
            self.assertRaisesRegex(OSError, "Read-only", write, targets[-1], "f")
            self.assertRaisesRegex(Failure, "PERMISSION_DENIED", self.publish, inline="other")
            list(pool.map(self.machine.unpublish, targets))

    def test_a_private_claim_has_one_view_whatever_the_fs_groups(self):
        first = self.publish(group="2000")
        write(first, "f")
        self.assertRaisesRegex(Failure, "FAILED_PRECONDITION.*without the fsGroup 3000", self.publish, group="3000")
        plain = self.publish()
        self.assertEqual(os.stat(plain).st_dev, os.stat(first).st_dev)
        self.publish(plain)  # as a restarted kubelet does

        for target in first, plain:
            self.machine.unpublish(target)
        plain = self.publish()
        self.assertRaisesRegex(Failure, "FAILED_PRECONDITION", self.publish, group="3000")
        self.machine.unpublish(plain)
        self.assertEqual(as_member(1000, self.publish(group="3000"), "echo >> f", group=3000), "")

    def test_of_two_pods_with_different_fs_groups_that_start_together_one_waits(self):
        with concurrent.futures.ThreadPoolExecutor(2) as pool:
            calls = [pool.submit(self.publish, group=group) for group in ("2000", "3000")]
        self.assertCountEqual([type(call.exception()) for call in calls], [type(None), Failure])

    def test_the_pods_of_a_shared_claim_may_have_different_fs_groups(self):
        for group in 2000, 3000:
            self.assertEqual(as_member(1000, self.publish(group=str(group), **DEFAULT), "echo >> f", group=group), "")
        self.assertEqual(self.committed("/f"), b"\n\n")

    def test_pods_share_a_view_if_their_sub_path_passes_through_a_link(self):
        os.makedirs(f"{(whole := self.publish())}/runs-1/out")
        os.symlink("runs-1", f"{whole}/latest")
        self.machine.unpublish(whole)

        first, second = self.publish(subPath="latest/out"), self.publish(subPath="latest/out")
        self.assertEqual(os.stat(first).st_dev, os.stat(second).st_dev)
        self.publish(first, subPath="latest/out")  # as a restarted kubelet does

    def test_each_pod_has_its_own_scratch_files_and_publishes_none(self):
        self.voter.cli("put", self.volume, "-", "/data", input=b"")
        first, second = (self.publish(mode=MANY_READERS, scratch="true") for _ in range(2))
        write(first, "own")
        self.publish(first, mode=MANY_READERS, scratch="true")  # as a restarted kubelet does
        self.assertEqual((read(first, "own"), os.listdir(second)), (b"data", ["data"]))
        self.assertRaisesRegex(OSError, "Read-only", write, self.publish(read_only=True, scratch="true"), "f")

        self.machine.unpublish(first)
        self.assertEqual(os.listdir(self.publish()), ["data"])

    def test_a_new_reader_does_not_change_the_snapshot_of_another(self):
        old = self.publish(mode=MANY_READERS)
        self.voter.cli("put", self.volume, "-", "/f", input=b"")
        self.assertEqual((os.listdir(self.publish(mode=MANY_READERS)), os.listdir(old)), (["f"], []))

    def test_no_pod_joins_a_deleted_volume_of_the_same_name(self):
        self.publish()
        self.node.cli("volume", "delete", self.volume, "--yes")
        self.create()
        write(new := self.publish(), "f")
        self.machine.unpublish(new)
        self.assertEqual(self.committed("/f"), b"data")

    def test_without_a_quorum_no_pod_ends_and_the_next_one_gets_their_changes(self):
        targets = self.publish(), self.publish()
        write(targets[0], "f")
        with self.machine.impatient():
            self.voter.pause()
            try:
                for target in targets * 2:
                    self.assertRaises(Failure, self.machine.unpublish, target)
            finally:
                self.voter.resume()
        self.assertEqual(read(self.publish(), "f"), b"data")
        for target in targets:
            wait_for("the pod does not end", lambda: self.machine.unpublish(target))

    def test_the_changes_of_a_joined_pod_are_found_after_a_reboot(self):
        first, second = self.publish(commit="manual"), self.publish(commit="manual")
        self.machine.unpublish(first)
        write(second, "f")
        self.crash(reboots=True)
        self.machine.unpublish(second)
        self.assertEqual(self.committed("/f"), b"data")

    def test_the_pods_of_a_dead_mount_share_its_replacement(self):
        first, second = self.publish(), self.publish()
        write(first, "before")
        self.crash(reboots=False)
        write(self.publish(second), "after")
        for target in self.publish(), self.publish(first):
            self.assertCountEqual(os.listdir(target), ["before", "after"])

    @full("the node waits 3 s for its helper")
    def test_the_node_commits_if_it_stops_with_the_helper_before_the_pod_is_unpublished(self):
        self.node.stop()
        self.node.arguments += ["--shutdown-timeout", str(int(READY_S))]
        self.machine.start_node()
        write(self.publish(), "f")
        self.machine.helper.stop()
        self.node.stop()
        self.assertEqual(self.committed("/f"), b"data")
        del self.node.arguments[-2:]
        self.machine.helper.start()
        self.machine.start_node()

    @needs_previous
    def test_pods_share_a_mount_with_the_previous_helper(self):
        def replace_helper(program):
            helper.stop()
            helper.command[0] = program
            helper.start()

        helper = self.machine.helper
        self.addCleanup(replace_helper, helper.command[0])
        replace_helper(os.path.join(os.path.dirname(PREVIOUS), "remora-mountd"))
        first, second = self.publish(), self.publish()
        write(first, "f")
        self.machine.unpublish(first)
        self.assertEqual(read(second, "f"), b"data")

    def test_sync_commits_under_a_sub_path(self):
        os.makedirs(directory := f"{self.publish()}/a/b")
        write(directory, "f")
        subprocess.run(["sync", directory], check=True)
        self.assertEqual(self.committed("/a/b/f"), b"data")

    def test_the_members_of_an_fs_group_can_write_also_after_a_restart(self):
        self.voter.cli("put", self.volume, "-", "/old/f", input=b"")
        target = self.publish(group="2000", **DEFAULT)
        os.listdir(target)  # A mount can be resumed only after INIT.
        self.node.kill()
        self.machine.start_node()
        self.assertEqual(as_member(1000, target, "umask 077; mkdir new; touch new/f key; chmod 600 key"), "")
        self.assertEqual(as_member(1001, target, "for d in old new; do echo >> $d/f; mv $d/f $d/g; done"), "")
        self.assertIn("denied", as_member(1001, target, "cat key"))
        self.assertIn("denied", as_member(1001, target, "echo >> old/g", group=2001))
        self.assertIn("denied", as_member(1001, self.publish(gid="2000"), "echo >> old/g"))

    @unittest.skipIf(tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 12), "needs Linux 6.12")
    def test_pods_with_user_namespaces_see_the_same_owners(self):
        for first, attributes in (100_000, DEFAULT), (200_000, {}):
            with idmapped(target := self.publish(**attributes), first) as path:
                self.assertEqual(as_member(first + 1000, path, "umask 077; mkdir -p d; echo x >> d/f; mv d/f d/g; cp d/g d/f; sync d"), "")
            self.assertEqual(os.stat(f"{target}/d/f").st_uid, 1000)
        self.assertEqual(self.committed("/d/f"), b"x\nx\n")

    def test_an_audited_volume_cannot_be_idmapped(self):
        self.node.cli("volume", "create", "audited", "--audit")
        with self.assertRaises(OSError), idmapped(self.machine.publish(volume="audited"), 100_000):
            pass


if __name__ == "__main__":
    unittest.main()
