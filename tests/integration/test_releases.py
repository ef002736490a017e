"""A release has one name on all nodes, and a pipeline can wait for its servers."""
import contextlib
import json
import os
import unittest

from file_calls import read
from follow_case import Following
from mounting import FUSE, mounted
from remora import wait_for

SIZE = 100_000


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Releases(Following):
    def deploy(self, version, tag="production"):
        self.publish("model/w", bytes([version]) * SIZE)
        self.voter.cli("tag", self.v, tag, "--force")
        return "@" + self.api.call("tag.followers", name=self.v, tag=tag)["tree"]

    def serve(self, node, name, *options, sub=""):
        return self.stack.enter_context(mounted(node, f"{self.v}@production{sub}", *options, name=f"{name}-{self.v}"))

    def assert_version(self, path, version):
        self.assertEqual(read(path), bytes([version]) * SIZE)

    def test_a_release_opens_in_later_mounts_and_in_those_that_have_not_switched(self):
        self.begin(alone=True)
        first = self.deploy(1)
        head = self.serve(self.cache, "head")
        self.assertEqual(os.readlink(f"{head}/@current"), first)
        skipped, staged, third = self.deploy(2), self.deploy(4, "staging"), self.deploy(3)
        self.assert_version(f"{head}/{third}/model/w", 3)
        self.assert_version(f"{head}/model/w", 1)
        late = self.cluster.add("late").start()
        late.wait_cluster()
        worker = self.serve(late, "worker", "--follow=warm")
        self.assertEqual(os.listdir(f"{worker}/{first}"), ["model"])
        for name in skipped, staged:
            self.assertRaises(FileNotFoundError, os.stat, f"{worker}/{name}")
        self.cache.cli("umount", head)
        self.voter.cli("volume", "gc", "--history", self.v)
        self.assert_version(f"{worker}/{first}/model/w", 1)
        self.assert_version(f"{self.serve(self.voter, 'part', sub=':/model')}/{first}/w", 1)

    def test_a_release_ends_with_its_last_use(self):
        self.begin("--deploy-grace", "0")
        first = self.deploy(1)
        head = self.serve(self.cache, "head", "--follow")
        with contextlib.ExitStack() as server:
            server.callback(os.close, os.open(f"{head}/@current", os.O_RDONLY))
            self.deploy(2)
            worker = self.serve(self.cache, "worker")
            self.assert_version(f"{worker}/{first}/model/w", 1)
        wait_for("the release stays", lambda: self.voter.cli("show", self.v + first, check=None).returncode == 1)
        self.assertRaises(FileNotFoundError, read, f"{worker}/{first}/model/w")

    def test_a_link_in_another_release_does_not_lead_out_of_the_sub_path(self):
        self.begin()
        self.deploy(1)
        part = self.serve(self.cache, "part", sub=":/model")
        writer = self.mount()
        os.rename(f"{writer}/model", f"{writer}/private")
        os.symlink("private", f"{writer}/model")
        self.cache.cli("commit", writer)
        tagged = json.loads(self.voter.cli("tag", self.v, "production", "--force", "--wait", "--json").stdout)
        self.assertRaises(FileNotFoundError, os.lstat, f"{part}/@{tagged['release']}")

    def test_commands_accept_the_name(self):
        self.begin()
        self.deploy(1, "v1")
        self.voter.cli("tag", f"{self.v}@v1", "production")
        name = self.v + os.readlink(f"{self.serve(self.voter, 'head')}/@current")
        self.deploy(2)
        self.voter.cli("tag", self.v, "v1", "--delete")
        shown = json.loads(self.cache.cli("show", name, "--json").stdout)
        self.assertEqual((f"{self.v}@{shown['release']}", shown["tag"], shown["source"]), (name, "production", "v1"))
        self.assertIn(b"tag     production\nsource  v1\n", self.voter.cli("show", name).stdout)
        self.assertEqual(json.loads(self.cache.cli("warm", name, "--wait", "--json").stdout)["fetched"], SIZE)
        self.cache.cli("pin", name, "/model", "--wait")
        self.cache.cli("evict", self.v)
        self.assertEqual(json.loads(self.cache.cli("warm", name, "--wait", "--json").stdout)["fetched"], 0)
        self.assertIn(b"model/w", self.cache.cli("diff", name, self.v).stdout)
        fixed = self.mount(volume=name)
        self.cache.cli("reload", fixed)
        self.assert_version(f"{fixed}/model/w", 1)
        self.voter.cli("tag", name, "production", "--force")
        self.voter.cli("restore", name)
        for version in name, f"{self.v}@production", self.v:
            self.assertEqual(self.voter.cli("cat", version, "/model/w").stdout, b"\1" * SIZE)
        self.assertIn(b"no tag or mount keeps a release", self.cache.cli("ls", f"{self.v}@{'1' * 32}", check=1).stderr)

    def test_a_deploy_requires_its_mounts_and_names_those_that_do_not_follow(self):
        self.begin()
        self.deploy(1)
        self.serve(self.cache, "server", "--follow")
        fixed = self.serve(self.cache, "fixed")
        result = self.voter.cli("tag", self.v, "production", "--force", "--min-mounts", "1", "--json")
        self.assertIn(f"cache:{fixed} does not follow".encode(), result.stderr)
        self.assertEqual(json.loads(result.stdout)["not_following"], [{"node": "cache", "path": fixed, "mounts": 1}])
        result = self.voter.cli("tag", self.v, "prodcution", "--min-mounts", "1", "--timeout", "3", check=3)
        self.assertIn(b"--min-mounts is 1, and 0 mounts follow it", result.stderr)
        self.assertIn(b"--min-mounts is for", self.voter.cli("tag", self.v, "--list", "--min-mounts", "2", check=2).stderr)

    def test_a_commit_waits_for_the_mounts_that_follow_the_volume(self):
        self.begin()
        server = self.mount("--follow=warm", "--read-only")
        trainer = self.stack.enter_context(mounted(self.voter, self.v, "--commit", "manual", name=f"trainer-{self.v}"))
        os.mkdir(f"{trainer}/step-1")
        self.assertIn(b"1 following mount has switched", self.voter.cli("commit", trainer, "--min-mounts", "1").stderr)
        self.assertEqual(os.listdir(server), ["step-1"])
        self.mount("--shared", "--read-only", name="shared")
        self.assertEqual(self.api.call("volume.followers", name=self.v)["not_following"], [])
        commits = self.api.call("volume.followers", name=self.v)["commits"]
        self.cache.cli("hold", server)
        self.publish("step-2", b"")
        self.assertEqual(self.api.call("volume.followers", name=self.v, commits=commits)["switched"], 1)
        self.assertEqual([node["state"] for node in self.api.call("volume.followers", name=self.v)["nodes"]], ["held"])
        self.cache.cli("hold", server, "--release")
        result = json.loads(self.voter.cli("commit", trainer, "--wait", "--json").stdout)
        self.assertEqual([result[key] for key in ("commit", "switched", "pending", "nodes")], [None, 1, 0, []])
        self.assertTrue(os.path.exists(f"{server}/step-2"))


if __name__ == "__main__":
    unittest.main()
