"""remora-csi, called as the kubelet and the provisioner call it. tests/ecosystem runs it under the real ones, and under csi-sanity."""
# Labels: timed
import concurrent.futures
import contextlib
import hashlib
import os
import pathlib
import re
import shlex
import statistics
import subprocess
import time
import unittest

import metrics
import remora
from csi import (MANY_READERS, MANY_WRITERS, NAMES, NEEDS, Failure, Machine, capability, decode, pairs, read,
                 write)
from mountd import OTHER, as_user, mounts_below
from remora import wait_for


def in_pod(target, script):
    """As an arbitrary user, which could not reach the target by its path."""
    return subprocess.run([*as_user(OTHER), "sh", "-ec", script], cwd=target, capture_output=True, check=False)


@NEEDS
class Driver(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.machine = cls.enterClassContext(Machine("--allow=team=open,shown:ro", "--allow=*=public:ro"))
        cls.voter, cls.node = cls.machine.voter, cls.machine.node

    def setUp(self):
        self.volume = next(NAMES)
        self.node.cli("volume", "create", self.volume)

    def tearDown(self):
        for target in mounts_below(self.machine.pods):
            self.machine.unpublish(target)
        self.machine.wait_clean()

    def publish(self, *target, **options):
        return self.machine.publish(*target, **{"volume": self.volume, **options})

    def committed(self, name):
        return self.voter.cli("cat", self.volume, name).stdout

    def refused(self, pattern, **options):
        with self.assertRaisesRegex(Failure, pattern):
            self.publish(**options)

    def described(self, target):
        with self.node.api() as api:
            return next(mount for mount in api.call("mount.list")["mounts"] if mount["path"] == target)

    def stranded(self):
        return metrics.parse(metrics.get(self.machine.metrics)[1])["remora_unmounted_uncommitted_views"]

    @contextlib.contextmanager
    def stalled(self, node):
        node.pause()
        try:
            yield
        finally:
            node.resume()

    def fail_to_unpublish(self, target, pattern):
        """Returns the message."""
        def attempt():
            try:
                self.machine.unpublish(target)
            except Failure as failure:
                messages.append(str(failure))
                return re.search(pattern, str(failure))
            raise RuntimeError("it was unpublished")

        messages = []
        wait_for(lambda: messages[-1], attempt)
        return messages[-1]

    def test_it_describes_itself_and_survives_bad_requests(self):
        call = self.machine.call
        self.assertEqual(call("/pluginregistration.Registration/GetInfo"), {1: [b"CSIPlugin"], 2: [b"remora.csi"], 4: [b"1.0.0"]})
        self.assertEqual(call("Node/NodeGetInfo")[1], [b"here"])
        self.assertEqual(decode(call("Identity/Probe")[1][0]), {1: [1]})
        for method, request, status in (("Node/NodeStageVolume", b"", "UNIMPLEMENTED"), ("Node/NodePublishVolume", b"\x0a\x7f", "INVALID_ARGUMENT"),
                                        ("Node/NodePublishVolume", bytes(2 << 20), "RESOURCE_EXHAUSTED")):
            with self.assertRaisesRegex(Failure, status):
                call(method, request)
        self.assertEqual(os.stat(self.machine.socket).st_mode & 0o777, 0o600)

    def test_a_claim_gets_a_volume_that_any_user_can_write(self):
        def create(size, **parameters):
            return decode(self.machine.call("Controller/CreateVolume", {1: "pvc-1", 2: {1: size}, 3: capability(), 4: pairs(parameters)})[1][0])

        created = create(1000, commit="manual")
        attributes = {decode(pair)[1][0].decode(): decode(pair)[2][0].decode() for pair in created[3]}
        self.assertEqual((created[1], created[2], attributes), ([1000], [b"pvc-1"], {"volume": "pvc-1", "commit": "manual"}))
        self.assertEqual(create(1000, commit="manual"), created)
        self.assertRaisesRegex(Failure, "ALREADY_EXISTS", create, 1001)
        self.assertRaisesRegex(Failure, "cannot have the parameter volume", create, 1000, volume=self.volume)
        writer = self.machine.publish(**attributes)
        self.assertEqual(in_pod(writer, "mkdir d; seq 3 > d/f; sync .").returncode, 0)
        self.voter.cli("stat", "pvc-1", "/d/f", check=1)
        self.machine.unpublish(writer)  # It commits also with commit: manual, because the path never recurs.
        reader = self.machine.publish(mode=MANY_READERS, **attributes)
        self.assertEqual(read(reader, "d/f"), b"1\n2\n3\n")
        self.assertRaisesRegex(OSError, "Read-only", write, reader, "g")
        usage = decode(self.machine.call("Node/NodeGetVolumeStats", {1: "pvc-1", 2: reader})[1][0])
        self.assertEqual((usage[3], usage[4], usage[2][0] - usage[1][0]), ([6], [1], 6))
        self.machine.unpublish(reader)
        for name in "pvc-1", "pvc-1", self.volume:
            self.machine.call("Controller/DeleteVolume", {1: name})
        listed = self.node.cli("volume", "list").stdout.decode().split()
        self.assertEqual(("pvc-1" in listed, self.volume in listed), (False, True))

    def test_an_existing_volume_has_private_views_unless_it_is_for_many_writers(self):
        first, second = self.publish(), self.publish(uid="7")
        write(first, "private")
        self.assertEqual(os.listdir(second), [])
        first, second = self.publish(mode=MANY_WRITERS), self.publish(mode=MANY_WRITERS, uid="7")
        write(first, "shared")
        self.assertEqual(read(second, "shared"), b"data")
        self.assertFalse(self.described(self.publish(mode=MANY_WRITERS, shared="false", uid="8"))["shared"])
        self.assertTrue(self.described(self.publish(shared="true", uid="8"))["shared"])
        self.assertEqual(self.described(self.publish(mode=MANY_WRITERS, cacheTime="1s"))["cache_time_ms"], 1000)

    def test_a_mount_that_cannot_preload_says_so(self):
        target = self.publish(preload="true")
        self.assertFalse(self.described(target)["preload"])
        wait_for("the warning", lambda: b"preload_skipped" in read(self.machine.directory, "csi.log"))

    def test_attributes_choose_the_version_the_directory_and_the_owner(self):
        self.voter.cli("put", self.volume, "-", "/a:ro/f", input=b"one")
        self.voter.cli("tag", self.volume, "stable")
        fixed = self.publish(tag="stable", subPath="a:ro", uid="12", group="34", verify="true", timeout="10m")
        following = self.publish(tag="stable", follow="warm", preload="true", mode=MANY_WRITERS)
        self.assertEqual([self.described(following)[key] for key in ("preload", "read_timeout_ms")], [True, 600_000])
        self.voter.cli("put", "-f", self.volume, "-", "/a:ro/f", input=b"two")
        self.voter.cli("tag", self.volume, "stable", "--force")
        wait_for("the mount does not follow", lambda: read(following, "a:ro/f") == b"two")
        status, mount = os.stat(f"{fixed}/f"), self.described(fixed)
        self.assertEqual((read(fixed, "f"), status.st_uid, status.st_gid), (b"one", 12, 34))
        self.assertEqual((mount["read_only"], mount["verify"], mount["read_timeout_ms"], mount["dirty"]), (True, True, 600_000, 0))

    def test_a_read_only_pod_has_passthrough_and_the_cache_outlives_it(self):
        data = os.urandom(4 << 20)
        self.voter.cli("put", self.volume, "-", "/model", input=data)
        first = self.publish(mode=MANY_READERS)
        self.assertEqual(read(first, "model"), data)
        self.machine.unpublish(first)
        with self.node.api() as api:
            view = api.view(self.volume)
            remora.wait_for("the file is cached", lambda: api.call("fs.stat", view=view, path="model")["complete"])
        if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (6, 9):
            return
        with open(f"{self.publish(mode=MANY_READERS)}/model", "rb", buffering=0) as file, self.stalled(self.node):
            self.assertEqual(os.pread(file.fileno(), len(data), 0), data)

    def test_bad_attributes_are_named_and_leave_nothing_behind(self):
        self.voter.cli("put", self.volume, "-", "/file", input=b"")
        for key, value in (("volume", "a@b"), ("volume", "a:/b"), ("volume", ""), ("tag", "a:rw"), ("subPath", "../x"), ("uid", "-1"), ("uid", "4294967295"),
                           ("gid", "1,allow_other"), ("follow", "é%\n"), ("commit", "never"), ("shared", "yes"), ("timeout", "13h"), ("verify", "1")):
            self.refused(f"INVALID_ARGUMENT: the attribute {key} must be .*, not \"{re.escape(value.strip())}", **{key: value})
        self.refused('"path" is unknown; the attributes are volume,', path="/etc")
        self.refused("its commits cannot be manual", shared="true", commit="manual")
        self.refused("at most 1h", shared="true", cacheTime="2h")
        self.refused("needs a shared mount", cacheTime="1s")
        self.refused("NOT_FOUND.*nowhere", volume="nowhere")
        self.refused("NOT_FOUND.*never", tag="never")
        self.refused("Not a directory", subPath="file")
        self.assertRaisesRegex(Failure, "volume is missing", self.machine.publish)
        self.assertEqual(mounts_below(self.machine.pods), [])

    def test_only_a_pods_target_can_be_mounted(self):
        target = self.machine.target()
        os.symlink(self.machine.pods, target)
        outside = f"{self.machine.directory}/volumes/kubernetes.io~csi/data"
        os.makedirs(outside)
        for path in target, f"{target}s", f"{outside}/mount":
            self.refused("must be a pod's CSI target", target=path)
        self.refused("canonical", target=f"{self.machine.pods}/../volumes/kubernetes.io~csi/data/mount")
        os.remove(target)

    def test_an_inline_volume_needs_a_grant_for_its_namespace(self):
        for name in "open", "shown", "public":
            self.node.cli("volume", "create", name)
        self.publish(inline="team", volume="open")
        self.publish(inline="team", volume="shown", read_only=True)
        self.publish(inline="other", volume="public", read_only=True)
        self.refused("PERMISSION_DENIED: the namespace team may only read", inline="team", volume="shown")
        for namespace, volume in ("team", self.volume), ("team", "ope"), ("team", "opened"), ("tea", "open"), ("teams", "open"):
            self.refused(f"PERMISSION_DENIED: the namespace {namespace} may not mount", inline=namespace, volume=volume)
        self.refused("PERMISSION_DENIED", inline="other", **{"csi.storage.k8s.io/ephemeral": "false"})
        self.refused("occurs twice", inline="other", volume="open", **{"csi.storage.k8s.io/pod.namespace\0": "team"})

    def test_or_a_credential_in_its_secret(self):
        def secret(*options):
            path = f"{self.machine.directory}/{next(NAMES)}.key"
            made = remora.run("keygen", path, *options, check=True)
            return {"cluster.key": pathlib.Path(path).read_text(encoding="utf-8")}, re.search(r"\b[0-9a-f]{32}\b", str(made))[0]

        derived = ["--from", self.machine.cluster.key, "--role=cache", "--volume"]
        (writer, writer_id), (reader, _) = secret(*derived, self.volume), secret(*derived, f"{self.volume}:ro")
        expiring, _ = secret(*derived, self.volume, "--expires=200ms")
        running = self.publish(inline="other", secret=writer)
        self.publish(inline="other", secret=reader, read_only=True)
        self.refused("may only read it", inline="other", secret=reader)
        self.refused("does not cover it", inline="team", secret=writer, volume="open")
        self.refused("another cluster", inline="other", secret=secret()[0])
        self.refused("truncated or modified", inline="other", secret={"cluster.key": writer["cluster.key"][:-9]})
        self.refused("no entry cluster.key", inline="other", secret={"key": writer["cluster.key"]})
        with self.machine.impatient(), self.stalled(self.voter):
            self.refused("UNAVAILABLE", inline="other", secret=writer)
        self.node.stop()  # It misses the revocation, as a new machine has.
        self.voter.cli("key", "revoke", writer_id)
        self.machine.start_node()
        self.refused("was revoked", inline="other", secret=writer)
        wait_for("the mount is not resumed", lambda: os.listdir(running) == [])
        self.publish(running, inline="other", secret=writer)  # as a kubelet does after its restart
        wait_for("it does not expire", lambda: self.refused("has expired", inline="other", secret=expiring) is None)

    def test_the_key_that_helm_makes_has_a_checksum(self):
        seed = "ab" * 32
        line = f"remora-cluster-key-2 {seed}{hashlib.sha256(seed.encode()).hexdigest()[:8]}"
        self.refused("another cluster", secret={"cluster.key": line})
        for damaged in line[:-1], line + "0", line.replace("abab", "abac", 1):
            self.refused("truncated or modified", secret={"cluster.key": damaged})

    def test_calls_can_be_repeated_also_by_a_new_driver(self):
        target = self.publish()
        with open(f"{target}/log", "wb", buffering=0) as log:
            self.machine.driver.kill()
            self.machine.driver.wait()
            self.machine.start_driver()
            self.publish(target)
            log.write(b"still open")
        for other in {"read_only": True}, {"subPath": "d"}, {"shared": "true"}, {"follow": "true"}:
            self.refused("ALREADY_EXISTS", target=target, **other)
        self.assertEqual(mounts_below(self.machine.pods), [target])
        self.machine.unpublish(target)
        self.machine.unpublish(target)
        self.assertEqual(self.committed("/log"), b"still open")

    def test_unpublishing_fails_until_the_changes_are_committed_or_discarded(self):
        kept, dropped, unchanged = self.publish(), self.publish(uid="7"), self.publish(uid="8")
        write(kept, "kept")
        write(dropped, "dropped")
        with self.machine.impatient(), self.stalled(self.voter), self.node.api() as api:
            wait_for("a pod without changes needs no quorum", lambda: self.machine.unpublish(unchanged))
            for target in kept, kept, dropped:  # The second call finds nothing in the mount table.
                message = self.fail_to_unpublish(target, "UNAVAILABLE: the pod's changes .* exist only on here: .*majority")
            self.assertEqual((self.stranded(), mounts_below(self.machine.pods)), (2, []))
            view = next(one["view"] for one in api.call("view.list")["views"] if one["label"].endswith(dropped))
            api.send("view.commit", view=view, timeout_ms=3_600_000)  # as the background commit does
            wait_for("no commit begins", lambda: any(one["pending"] and one["view"] == view for one in api.call("view.list")["views"]))
            self.node.cli(*shlex.split(re.search("`remora (.*)`", message)[1]), "--yes")
            wait_for("the pod does not end", lambda: self.machine.unpublish(dropped))
        self.machine.unpublish(kept)
        self.assertEqual((self.voter.cli("ls", self.volume).stdout.split(), self.stranded()), ([b"kept"], 0))

    def test_the_changes_to_a_deleted_volume_can_be_discarded(self):
        targets = self.publish(), self.publish(uid="7")
        for target in targets:
            write(target, "f")
        for verb, target in zip(("delete", "create"), targets):  # The second time, another volume has its name.
            self.node.cli("volume", verb, self.volume, *["--yes"] * (verb == "delete"))
            message = self.fail_to_unpublish(target, "the volume was deleted")
            self.node.cli(*shlex.split(re.search("`remora (discard .*)`", message)[1]), "--yes")
            self.machine.unpublish(target)
        self.assertIn(b'there is no volume "nowhere"', self.node.cli("discard", "nowhere", "--yes", check=1).stderr)

    def test_without_its_node_only_a_read_only_pod_ends(self):
        writer, reader = self.publish(), self.publish(read_only=True)
        write(writer, "f")
        self.node.kill()
        self.machine.unpublish(reader)
        self.machine.unpublish(reader)
        self.fail_to_unpublish(writer, "UNAVAILABLE: the pod may have uncommitted changes, because the cache node of here is not reachable")
        self.refused("UNAVAILABLE: the cache node of here")
        self.machine.start_node()
        self.machine.unpublish(writer)
        self.assertEqual(self.committed("/f"), b"data")

    @remora.full("it restarts four times")
    def test_a_mount_outlives_the_node_and_the_helper_one_at_a_time(self):
        def append(letter):
            print(letter, file=pod.stdin, flush=True)
            self.assertEqual(pod.stdout.readline(), f"{letter}\n")

        target = self.publish()
        with subprocess.Popen(["sh", "-ec", "exec 3> log; while read line; do printf $line >&3; echo $line; done"], cwd=target,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as pod:
            append("a")
            for end in self.node.kill, self.node.stop:
                end()
                self.machine.start_node()
                append("b")
                self.machine.helper.stop()
                self.machine.helper.start().wait_holding(1)
                append("c")
        self.machine.unpublish(target)
        self.assertEqual(self.committed("/log"), b"abcbc")

    def test_a_dead_mount_is_replaced_or_removed_and_its_changes_are_committed(self):
        again, ended = self.publish(), self.publish(uid="7")
        write(again, "again")
        write(ended, "ended")
        self.machine.helper.stop()
        self.node.kill()
        self.machine.helper.start()
        self.machine.start_node()
        self.assertRaisesRegex(OSError, "not connected", os.listdir, ended)
        self.machine.unpublish(ended)
        self.assertEqual(sorted(os.listdir(self.publish(again))), ["again", "ended"])

    def test_a_stuck_call_delays_no_other_and_keeps_its_target_to_itself(self):
        stuck, other = self.publish(), self.publish(uid="7")
        write(stuck, "f")
        with concurrent.futures.ThreadPoolExecutor() as pool, self.stalled(self.voter):
            call = pool.submit(self.machine.unpublish, stuck)
            wait_for("the call does not begin", self.stranded)
            self.refused("ABORTED", target=stuck)
            self.machine.call("Node/NodeGetVolumeStats", {1: "handle", 2: other})
            self.machine.unpublish(other)
            with self.stalled(self.node):
                self.machine.call("/pluginregistration.Registration/GetInfo")
            self.assertFalse(call.done())
        call.result()

    def test_a_call_to_a_node_that_hangs_ends_and_releases_its_target(self):
        target = self.publish()
        with self.machine.impatient(), self.stalled(self.node):
            self.assertRaisesRegex(Failure, "UNAVAILABLE: .*did not answer", self.machine.unpublish, target)
        self.machine.unpublish(target)

    def test_a_publish_without_a_quorum_leaves_nothing_behind(self):
        with self.machine.impatient(), self.stalled(self.voter):
            self.refused("UNAVAILABLE")
            self.assertEqual(mounts_below(self.machine.pods), [])


@NEEDS
class Crowd(unittest.TestCase):
    @remora.full("it makes 100 mounts")
    def test_pods_come_and_go_and_leave_nothing_behind(self):
        """Half of them end while there is no quorum."""
        def start_pod(i):
            target = machine.publish(volume="v", uid=str(i), read_only=i % 5 == 0, commit="manual" if i % 3 == 0 else "auto")
            if i % 5 != 0:
                write(target, str(i))
            return target

        def try_to_end(target):
            with contextlib.suppress(Failure):
                return machine.unpublish(target)
            return False

        n = 100
        with Machine(voters=3) as machine, concurrent.futures.ThreadPoolExecutor(16) as pool:
            machine.node.cli("volume", "create", "v")
            machine.unpublish(start_pod(0))
            processes, descriptors = len(machine.node.children() + machine.helper.children()), machine.node.descriptors()
            targets = list(pool.map(start_pod, range(n)))
            list(pool.map(machine.unpublish, targets[: n // 2]))
            majority = machine.cluster.nodes[:2]
            with machine.impatient():
                for voter in majority:
                    voter.pause()
                ended = list(pool.map(try_to_end, targets))
                for voter in majority:
                    voter.resume()
            self.assertEqual([i for i in range(n // 2, n) if ended[i] and i % 5 != 0], [])
            list(pool.map(lambda target: wait_for(target, lambda: machine.unpublish(target)), targets))
            machine.wait_clean()
            self.assertEqual(sorted(map(int, machine.voter.cli("ls", "v").stdout.split())), [i for i in range(n) if i % 5 != 0])
            wait_for("a process is left", lambda: len(machine.node.children() + machine.helper.children()) <= processes)
            wait_for("a thread is left", lambda: len(os.listdir(f"/proc/{machine.driver.pid}/task")) == 1)
            machine.node.wait_descriptors(descriptors + 8, "descriptors are left")  # Connections to the voters vary.

    @remora.full("it compares times")
    def test_publishing_takes_at_most_twice_as_long_as_mounting(self):
        def timed(function, *arguments, **options):
            began = time.monotonic()
            function(*arguments, **options)
            return time.monotonic() - began

        with Machine() as machine:
            plain = machine.cluster.add("plain").start()
            plain.wait_cluster()
            plain.cli("volume", "create", "v")
            directory, publishing, mounting = f"{machine.directory}/mount", [], []
            for _ in range(31):
                target = machine.target()
                publishing.append(timed(machine.publish, target, volume="v"))
                machine.unpublish(target)
                mounting.append(timed(plain.cli, "mount", "v", directory))
                plain.cli("umount", directory)
            print(f"publishing: {statistics.median(publishing) * 1000:.1f} ms, mounting: {statistics.median(mounting) * 1000:.1f} ms")
            self.assertLessEqual(statistics.median(publishing), 2 * statistics.median(mounting))


if __name__ == "__main__":
    unittest.main()
