"""A commit warns when it renames or removes a directory in which other writers have files that its view has not seen."""
import json
import os
import time
import unittest

import remora


class UnseenFiles(unittest.TestCase):
    def setUp(self):
        self.node = self.enterContext(remora.Cluster(1, arguments=["--background-commit", "1"]))[1]
        self.node.cli("volume", "create", "v")
        self.api = self.node.api()
        self.addCleanup(self.api.close)

    def rename_over_a_shard(self, view):
        self.node.cli("put", "v", "-", "/step.tmp/shard1", input=b"of another rank")
        self.api.write(view, "step.tmp/shard0", b"of this rank")
        self.api.call("fs.rename", view=view, **{"from": "step.tmp", "to": "step"})

    def test_the_command_names_the_directory(self):
        view = self.api.view("v", label="job")
        self.rename_over_a_shard(view)
        result = self.node.cli("commit", "v", "--json")
        self.assertEqual(json.loads(result.stdout)["unseen"], ["step.tmp"])
        self.assertRegex(result.stderr.decode(), "warning: step.tmp was renamed or removed.*reload.*group commit")
        # After a reload the view has seen the shard, and removes it with the directory.
        self.api.reload(view)
        self.api.call("fs.remove", view=view, path="step.tmp", recursive=True)
        self.assertEqual(self.api.commit(view)["unseen"], [])

    def test_a_shard_that_is_committed_after_the_rename_of_an_uncommitted_directory_is_reported(self):
        first, second = self.api.view("v"), self.api.view("v")
        self.api.write(second, "step.tmp/shard1", b"of another rank")
        self.api.write(first, "step.tmp/shard0", b"of this rank")
        self.api.write(first, "scratch/file", b"of this rank")
        time.sleep(0.01)  # Times are compared in milliseconds.
        self.api.call("fs.rename", view=first, **{"from": "step.tmp", "to": "step"})
        self.api.call("fs.remove", view=first, path="scratch", recursive=True)
        self.assertEqual(self.api.commit(first)["unseen"], [])
        self.api.write(second, "scratch/file", b"in a later directory of the same name")
        self.api.commit(second)
        remora.wait_for("nothing is logged", lambda: 'unseen_files volume=v path="step.tmp"' in self.node.tail())
        self.assertEqual(self.api.commit(first)["unseen"], ["step.tmp"])

    def test_a_split_is_reported_after_a_crash(self):
        first = self.api.view("v", label="first", auto=False)
        self.api.write(self.api.view("v", label="second", auto=False), "step.tmp/shard1", b"of another rank")
        self.api.write(first, "step.tmp/shard0", b"of this rank")
        time.sleep(0.01)  # Times are compared in milliseconds.
        self.api.call("fs.rename", view=first, **{"from": "step.tmp", "to": "step"})
        self.assertEqual(self.api.commit(first)["unseen"], [])
        self.node.kill()
        with self.node.start().api() as api:
            api.commit(api.view("v", label="second", auto=False))
            remora.wait_for("nothing is logged", lambda: 'unseen_files volume=v path="step.tmp"' in self.node.tail())
            self.assertEqual(api.commit(api.view("v", label="first", auto=False))["unseen"], ["step.tmp"])

    def test_the_late_writer_is_warned(self):
        self.node.cli("put", "v", "-", "/step.tmp/shard0", input=b"of another rank")
        self.api.write(self.api.view("v", label="job"), "step.tmp/shard1", b"of this rank")
        self.node.cli("mv", "v", "/step.tmp", "/step")
        self.assertEqual(json.loads(self.node.cli("commit", "v", "--json").stdout)["unseen"], ["step.tmp"])

    def test_a_tree_that_is_removed_and_put_again_is_not_split(self):
        os.makedirs(f"{self.node.directory}/model/deep")
        for _ in range(2):
            self.assertNotIn(b"warning", self.node.cli("put", "v", f"{self.node.directory}/model", "/model").stderr)
            self.assertNotIn(b"warning", self.node.cli("rm", "-r", "v", "/model").stderr)

    def test_a_group_commit_is_not_advised_after_one(self):
        self.rename_over_a_shard(self.api.view("v", label="job"))
        errors = self.node.cli("commit", "v", "--group", "g", "--size", "1", "--rank", "0").stderr.decode()
        self.assertRegex(errors, "warning: step.tmp was renamed or removed.*after the commit, not before it")

    def test_a_background_commit_logs_it_and_the_next_commit_reports_it_once(self):
        view = self.api.view("v", label="job", auto=True)
        self.api.call("view.hold", view=view, hold=True)
        self.rename_over_a_shard(view)
        self.api.call("view.hold", view=view, hold=False)
        remora.wait_for("nothing is logged", lambda: 'unseen_files volume=v path="step.tmp"' in self.node.tail())
        self.assertEqual([self.api.commit(view)["unseen"] for _ in range(2)], [["step.tmp"], []])


if __name__ == "__main__":
    unittest.main()
