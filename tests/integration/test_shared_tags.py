"""Shared tags (docs/guides/versions.md), and the tests of other features again with copied tags."""
import concurrent.futures
import pathlib
import unittest
import unittest.mock
from typing import Any

import purges
import remora
from mounting import needs_fuse
from tag_volume import answer, change, fill, put, tree


def enable(node: remora.Node) -> None:
    node.cli("volume", "set", "v", "--shared-tags")


def shared(node: remora.Node) -> dict[str, bool]:
    return {tag["tag"]: tag["shared"] for tag in answer(node, "tag", "v")["tags"]}


def inodes(node: remora.Node) -> int:
    return int(answer(node, "volume", "info", "v")["inodes"])


class OneNode(remora.AloneTest):
    def test_an_existing_volume_keeps_its_tags_and_writes_only_differences(self) -> None:
        node = self.node
        fill(node, "--shared-tags=off")
        first = tree(node, "v")
        node.cli("tag", "v", "copied")
        enable(node)
        self.assertIn(b"cannot be turned off", node.cli("volume", "set", "v", "--shared-tags=off", check=2).stderr)
        node.cli("tag", "v", "one")
        put(node, "/config", b"other")
        node.cli("tag", "v", "two")
        node.cli("tag", "v@one", "production")
        node.cli("tag", "v@two", "production", "--force", "--if-at", "one")
        node.cli("tag", "v@one", "production", "--force", "--if-at", "one", check=6)
        self.assertEqual([commit["paths"] for commit in answer(node, "log", "v")["commits"][:3]], [2, 2, 6])
        self.assertEqual(shared(node), {"copied": False, "one": True, "production": True, "two": True})
        self.assertEqual(node.cli("diff", "v@copied", "v@production").stdout, b"M config\n")
        node.cli("tag", "v@copied", "copied", "--force")
        for name in ("one", "two"):
            node.cli("tag", "v", "--delete", name)
        node.kill()
        node.start().wait_cluster()
        self.assertEqual((tree(node, "v@copied"), tree(node, "v@production")), (first, tree(node, "v")))
        self.assertEqual(answer(node, "volume", "info", "v")["directories"], 2)
        change(node)
        node.cli("volume", "clone", "v@copied", "clone")
        node.cli("restore", "v@copied")
        self.assertEqual((tree(node, "clone"), tree(node, "v")), (first, first))
        self.assertTrue(answer(node, "volume", "info", "clone")["shared_tags"])
        self.assertTrue(answer(node, "volume", "fsck", "v")["fits"])

    def test_a_path_that_is_too_long_for_the_store_makes_a_copy(self) -> None:
        self.node.cli("volume", "create", "v", "--shared-tags")
        for size in (3985, 3986, 4036):
            put(self.node, ("x" * 249 + "/") * (size // 250) + "y" * (size % 250), b"data")
            self.node.cli("tag", "v", f"size{size}")
            self.assertEqual(tree(self.node, f"v@size{size}"), tree(self.node, "v"))
        self.assertEqual(shared(self.node), {"size3985": True, "size3986": False, "size4036": False})

    def test_a_purge_uncovers_no_earlier_version(self) -> None:
        node = self.node
        node.cli("volume", "create", "v", "--shared-tags")
        put(node, "/copy", b"harmless")
        node.cli("tag", "v", "before")
        secret = purges.put(node, "/secret", 100)
        node.cli("rm", "v", "/copy")
        node.cli("cp", "v", "/secret", "/copy")
        for name in ("one", "two"):
            node.cli("tag", "v", name)
        with node.api() as api:
            view = api.view("v@two")
            purged = answer(node, "purge", "v", "/secret", "--force", "--equal")
            self.assertEqual(sorted(one["tag"] for one in purged["shared"] if one["path"] == "copy"), ["", "one", "two"])
            self.assertRaisesRegex(remora.ApiError, "NOTFOUND", api.read, view, "copy")
        self.assertEqual(answer(node, "tag", "v", "after")["files"], 0)
        self.assertEqual([list(tree(node, f"v@{name}")) for name in ("before", "one", "two", "after")], [["/copy"], [], [], []])
        self.assertEqual(purges.found(node, secret), [])
        node.cli("mkdir", "v", "/d")
        self.assertEqual(answer(node, "volume", "info", "v")["directories"], 1)

    @needs_fuse
    def test_a_mount_follows_its_tag_back_to_an_earlier_tree(self) -> None:
        node, at = self.node, pathlib.Path(self.at, "mount")
        fill(node)
        enable(node)
        for name in ("one", "two"):
            put(node, "/config", name.encode())
            node.cli("tag", "v", name)
        node.cli("tag", "v@two", "production")
        node.cli("mount", "v@production", str(at), "--follow")
        resolved = {}
        for name in ("one", "two", "two", "one", "two"):
            node.cli("tag", f"v@{name}", "production", "--force", "--wait")
            self.assertEqual((at / "config").read_text(), name)
            resolved[name] = (at / "@current").resolve()
        node.cli("tag", "v", "--delete", "one")
        for name, path in resolved.items():
            self.assertEqual(((path / "config").read_text(), (path / "linked").stat().st_nlink), (name, 2))
            self.assertTrue((path / "linked").samefile(path / "model/weights"))
        node.cli("umount", str(at))


class ManyNodes(unittest.TestCase):
    def test_concurrent_edits_all_succeed_and_leave_nothing_behind(self) -> None:
        cluster = remora.Cluster(3)
        key = f"{cluster.directory}/scoped.key"
        remora.run("keygen", key, "--from", cluster.key, "--role", "cache", "--volume", "v", check=True)
        cluster.add("cache", key=key)

        def work(node: remora.Node) -> None:
            for _ in range(remora.scale(4, 50)):
                data = purges.put(node, f"/{node.name}", 5000)
                node.cli("tag", "v", node.name, "--force")
                node.cli("tag", f"v@{node.name}", "production", "--force")
                self.assertEqual(node.cli("cat", f"v@{node.name}", f"/{node.name}").stdout, data)

        with cluster, concurrent.futures.ThreadPoolExecutor(4) as pool:
            cluster[1].cli("volume", "create", "v", "--shared-tags")
            list(pool.map(work, cluster.nodes))
            codes = pool.map(lambda node: node.cli("tag", "v", "once", check=None).returncode, cluster.nodes)
            self.assertEqual(sorted(codes), [0, 2, 2, 2])
            list(pool.map(lambda name: cluster[2].cli("tag", "v", "--delete", name), shared(cluster[1])))
            self.assertEqual(inodes(cluster[1]), len(cluster.nodes) + 2)  # The store keeps two entries.


class WithCopiedTags(unittest.TestSuite):
    """Runs tests as if `volume create` always had --shared-tags=off."""

    def run(self, result: unittest.TestResult, debug: bool = False) -> unittest.TestResult:
        plain = remora.run

        def run(*words: str, **options: Any) -> Any:
            return plain(*words, *(["--shared-tags=off"] if words[:2] == ("volume", "create") else []), **options)

        with unittest.mock.patch.object(remora, "run", run):
            return super().run(result, debug)


REPEATED = [
    "test_bucket_damage.Damage.test_put_repairs_a_lost_file",
    "test_bucket_purge.Purge.test_a_volume_and_its_clone_lose_the_file_and_keep_their_history",
    "test_bucket_recover.Recovery.test_everything_comes_back_twice",
    "test_bucket_recover.Recovery.test_a_script_extracts_the_files",
    "test_commit_versions.Caches.test_a_node_without_history_serves_an_old_commit",
    "test_conditional.Conditional.test_one_rival_creates_a_tag_and_one_moves_it",
    "test_deploy.Deploys.test_a_resolved_path_keeps_its_version_through_deploys_freed_history_and_a_crash",
    "test_deploy.Deploys.test_loads_during_deploys_never_mix_versions",
    "test_differences.Differences.test_the_base_is_only_in_the_tag_that_a_mount_shows",
    "test_export.Export.test_the_commands_of_the_guide",
    "test_follow.Mounts.test_a_deploy_waits_for_its_followers_and_names_those_that_cannot_switch",
    "test_follow.Mounts.test_the_list_shows_a_moved_tag_and_no_own_commits_and_discard_skips_versions",
    "test_follow.Mounts.test_a_mount_follows_its_tag",
    "test_open_files.Leases.test_a_mapped_model_survives_a_deployment",
    "test_purge.InCluster.test_the_guide",
    "test_retention.Alone.test_tagged_data_is_freed_only_after_its_tag",
    "test_tags.OneNode.test_every_reading_command_takes_a_tag",
    "test_tags.OneNode.test_a_tag_records_its_source",
    "test_tags.OneNode.test_tags_do_not_count_as_files_or_history",
    "test_tags.OneNode.test_the_reserved_name_cannot_be_reached",
    "test_tags.OneNode.test_a_reload_follows_the_tag_and_survives_its_deletion",
    "test_tags.OneNode.test_a_mount_follows_its_tag_and_survives_a_restart",
    "test_tags.ManyNodes.test_pins_keep_the_data_of_their_versions_on_a_cache",
    "test_tags.ManyNodes.test_a_tag_outlives_the_history_the_log_and_all_voters",
    "test_tree_copies.OneNode.test_diff_names_each_change_and_restore_undoes_all_in_one_commit",
    "test_tree_copies.OneNode.test_a_clone_has_the_files_and_links_but_no_tags_and_outlives_its_source",
    "test_volume_space.Space.test_each_byte_has_a_reason_and_a_holder",
    "test_watch.Watching.test_a_large_commit_and_a_moved_tag_come_in_pages",
]


def load_tests(loader: unittest.TestLoader, tests: unittest.TestSuite, _: object) -> unittest.TestSuite:
    if remora.LONG:
        tests.addTest(WithCopiedTags(loader.loadTestsFromNames(REPEATED)))
    return tests


if __name__ == "__main__":
    unittest.main()
