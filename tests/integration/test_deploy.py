"""The link @current in the mount of a tag leads to a path that keeps its version when the tag moves."""
import mmap
import os
import re
import time
import unittest

from file_calls import read
from mounting import FUSE
from remora import REMORA, Threads, scale, wait_for
from restarts import ServiceTest

SHARDS = ["model/a", "model/b"]


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Deploys(ServiceTest):
    def begin_with(self, *arguments):
        """Mounts the tag production, which has version 1, at self.served."""
        self.begin("--commit", "manual", arguments=arguments)
        self.served = f"{self.node.directory}/served"
        os.mkdir(f"{self.top}/model")
        self.deploy(1)
        self.node.cli("mount", "v@production", self.served, "--follow=warm")

    def deploy(self, version):
        """Each shard is longer than its predecessor and starts with it, so that an open file could grow."""
        for shard in SHARDS:
            with open(f"{self.top}/{shard}", "wb") as file:
                file.write(b"w" * 100_000 * version)
        if version == 1:
            os.link(f"{self.top}/model/a", f"{self.top}/alias")
        self.node.cli("commit", self.top)
        self.node.cli("tag", "v", "production", "--force", "--wait")

    def resolve(self):
        return os.path.realpath(f"{self.served}/@current", strict=True)

    def load(self, directory):
        return [len(read(f"{directory}/{shard}")) // 100_000 for shard in SHARDS]

    def released(self):
        return re.findall(r"version_released .* name=(@\w+)", self.node.tail(1 << 20))

    def test_a_resolved_path_keeps_its_version_through_deploys_freed_history_and_a_crash(self):
        self.begin_with()
        first = self.resolve()
        self.assertEqual(sorted(os.listdir(self.served)), ["alias", "model"])
        with open(f"{self.served}/model/a", "rb"), open(f"{first}/alias", "rb") as shard:
            self.deploy(2)
            self.assertEqual(len(shard.read()), 100_000)
        second = self.resolve()
        self.deploy(3)
        self.node.cli("reload", self.top)
        self.node.cli("volume", "gc", "--history", "v")
        self.assertEqual(sorted(os.listdir(f"{first}/model")), ["a", "b"])
        self.assertTrue(os.path.samefile(f"{first}/alias", f"{first}/model/a"))
        self.assertEqual(self.load(first), [1, 1])
        self.service.restart()
        self.assertEqual([self.load(path) for path in (first, second, self.resolve(), self.served)], [[1, 1], [2, 2], [3, 3], [3, 3]])
        self.assertFalse(os.path.exists(f"{self.served}/@{'0' * 32}"))
        self.assertFalse(os.path.lexists(f"{self.top}/@current"))
        self.node.cli("reload", "v@production")  # The earlier versions are not views to choose from.

    def test_a_restart_after_a_rollback_keeps_its_change_times(self):
        """The open file keeps the first version's inode, which the rollback brings below @current again."""
        self.begin_with()
        with open(f"{self.top}/same", "wb") as file:
            file.write(b"s" * 100_000)
        self.deploy(2)
        self.node.cli("tag", "v", "earlier")

        def ctimes():
            return [os.stat(f"{self.served}/@current/{name}").st_ctime_ns for name in ("model/b", "same")]

        with open(f"{self.served}/@current/model/b", "rb"), open(f"{self.served}/@current/same", "rb"):
            self.deploy(3)
            changed, same = ctimes()
            self.node.cli("tag", "v@earlier", "production", "--force", "--wait")
            for _ in range(2):
                self.service.restart()
            self.assertGreater(ctimes()[0], changed)
            self.assertEqual(ctimes()[1], same)

    def test_a_version_expires_after_its_last_use(self):
        self.begin_with("--deploy-grace", "0")
        used = self.resolve()
        with open(f"{used}/model/a", "rb") as file:
            weights = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ)
        self.deploy(2)
        unused = self.resolve()
        self.assertEqual(self.load(unused), [2, 2])
        self.deploy(3)
        wait_for("the unused version stays", lambda: not os.path.exists(unused))
        self.assertEqual(self.load(used), [1, 1])
        weights.close()
        wait_for("the version stays after its last use", lambda: not os.path.exists(f"{used}/model/a"))

    def test_restarts_do_not_extend_the_grace_period(self):
        """No life of the node is as long as that period. A version with an open file stays nevertheless."""
        self.begin_with("--deploy-grace", "4")
        used = self.resolve()
        self.enterContext(open(f"{used}/model/a", "rb"))
        self.deploy(2)
        unused = self.resolve()
        self.deploy(3)

        def is_gone_after_a_short_life():
            time.sleep(3.5)
            self.service.restart()
            return os.path.basename(unused) in self.released()

        wait_for("the unused version stays", is_gone_after_a_short_life)
        self.assertEqual(self.load(used), [1, 1])

    def test_an_unchanged_file_keeps_only_the_version_in_which_it_was_opened(self):
        self.begin_with("--deploy-grace", "0")
        with open(f"{self.top}/same", "wb") as file:
            file.write(b"s" * 100_000)
        self.deploy(2)
        first = self.resolve()
        with open(f"{first}/same", "rb") as old:
            self.deploy(3)
            unused = self.resolve()
            os.stat(f"{unused}/same")
            self.deploy(4)
            self.assertTrue(os.path.samestat(os.fstat(old.fileno()), os.stat(f"{self.resolve()}/same")))
            since = time.monotonic()
            wait_for("the unused version stays", lambda: os.path.basename(unused) in self.released())
            wait_for("the first lookup is recent", lambda: time.monotonic() > since + 2)
            self.assertEqual(self.load(first), [2, 2])
            new = open(f"{self.resolve()}/same", "rb")
        with new:
            wait_for("the first version stays", lambda: not os.path.exists(first))
            self.assertEqual((os.fstat(new.fileno()).st_nlink, len(new.read())), (1, 100_000))
            self.assertTrue(os.path.samestat(os.fstat(new.fileno()), os.stat(f"{self.resolve()}/same")))

    def test_versions_are_kept_only_for_a_mount_whose_link_was_used(self):
        self.begin_with()
        self.deploy(2)
        wait_for("a version is kept for nobody", self.released)
        name = os.path.basename(self.resolve())
        self.deploy(3)
        self.node.cli("umount", self.served)
        wait_for("a version outlives its mount", lambda: name in self.released())

    def test_loads_during_deploys_never_mix_versions(self):
        self.begin_with()
        loads = []

        def serve(stop):
            while not stop.is_set():
                directory = self.resolve()
                first = self.load(directory)
                time.sleep(0.02)
                loads.append({*first, *self.load(directory)})

        with Threads(serve, serve):
            for version in range(2, scale(8, 80)):
                self.deploy(version)
                wait_for("the new version is not loaded", lambda: {version} in loads)
        self.assertEqual([versions for versions in loads if len(versions) > 1], [])

    def test_a_working_directory_in_a_run_keeps_its_version(self):
        self.begin_with()
        self.node.cli("tag", "v", "v1")
        self.deploy(2)
        place = f"{self.node.directory}/place"
        script = 'cd "$0/@current" && "$1" tag -q v@v1 production --force --wait && stat -c %s a "$0/@current/a"'
        output = self.node.cli("run", "-v", f"v@production:{place}:sub=model:follow", "--", "sh", "-c", script, place, REMORA).stdout
        self.assertEqual(output.split(), [b"200000", b"100000"])


if __name__ == "__main__":
    unittest.main()
