"""A mount that is never reloaded stays readable after its versions have expired. The shortest retention takes two minutes."""
# Labels: gate
import contextlib
import os
import time
import unittest

from file_calls import read
from mounting import FUSE, mounted
from releases import PREVIOUS, restart
from remora import SLOW, Cluster, wait_for

SIZE = 2 << 20


class Scene:
    """A cache has mounted a volume and a tag of it, and has read nothing. The voter has replaced all their files since."""

    def __init__(self, stack, voter_program):
        cluster = stack.enter_context(Cluster(1))
        self.voter, self.cache = cluster[1], cluster.add("cache").start()
        self.cache.wait_cluster()
        if voter_program is not None:
            restart(self.voter, voter_program)
        self.voter.cli("volume", "create", "v", "--history", "0")

        self.tagged = self.put()
        self.voter.cli("tag", "v", "production")
        self.tag_top = stack.enter_context(mounted(self.cache, "v@production", name="tag"))
        self.shown = self.put()
        self.top = stack.enter_context(mounted(self.cache, "v"))

        self.put()
        self.put()
        self.voter.cli("tag", "v", "production", "--force")

    def put(self):
        data = os.urandom(SIZE)
        self.voter.cli("put", "v", "-", "/d/model", "--force", input=data)
        return data

    def stored_files(self):
        """Deletes unreferenced data without waiting for the next scans, and counts the rest."""
        self.voter.cli("volume", "gc")
        return self.voter.taken("contents") // SIZE

    def has_expired(self):
        time.sleep(1)  # This is asked for minutes, and each answer costs a collection.
        return self.stored_files() <= 3


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class ExpiredSnapshot(unittest.TestCase):
    def test_the_voters_of_both_releases_keep_what_mounts_show(self):
        stack = self.enterContext(contextlib.ExitStack())
        scenes = [Scene(stack, None)]
        if PREVIOUS is not None:
            scenes.append(Scene(stack, PREVIOUS))

        # The version that no mount shows goes, and the two that they show stay with the current one.
        for scene in scenes:
            wait_for("the history expires", scene.has_expired, seconds=400 * SLOW)
            self.assertEqual(scene.voter.cli("log", "v", "d/model").stdout.count(b"\n"), 1)

        # A rollback keeps the stored leases.
        if PREVIOUS is not None:
            restart(scenes[0].voter, PREVIOUS)

        for scene in scenes:
            self.assertEqual(scene.stored_files(), 3)
            self.assertEqual(read(f"{scene.top}/d/model"), scene.shown)
            self.assertEqual(read(f"{scene.tag_top}/d/model"), scene.tagged)

            for top in scene.top, scene.tag_top:
                scene.cache.cli("reload", top)
            wait_for("the reload ends the lease", lambda scene=scene: scene.stored_files() <= 2)


if __name__ == "__main__":
    unittest.main()
