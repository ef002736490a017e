"""`volume info --space` says why a node keeps its bytes, and who holds them."""
import contextlib
import json
import os
import re
import unittest

import remora

MIB = 1 << 20
FUSE = os.environ.get("REMORA_FUSE") == "1"


def put(node, path, data, volume="v"):
    node.cli("put", volume, "-", path, "-f", input=data)


def space(node):
    return json.loads(node.cli("volume", "info", "v", "--space", "--json").stdout)


def wait_for_reasons(node, **expected):
    """All other reasons must be zero, so the scan has found every byte of the store."""
    remora.wait_for(f"the reasons are {expected}", lambda: {k: n for k, n in space(node)["reasons"].items() if n} == expected)
    report = space(node)
    assert report["total"] == sum(expected.values()), report
    return report


def holder(reason, size, **names):
    return {"reason": reason, "bytes": size, "tag": None, "node": None, "mount": None, "view": None, "file": None, **names}


class Space(unittest.TestCase):
    def test_each_byte_has_a_reason_and_a_holder(self):
        cluster = remora.Cluster(1)
        cache = cluster.add("cache")
        with cluster, cache.api() as reader, cluster[1].api() as writer:
            voter = cluster[1]
            voter.cli("volume", "create", "v")
            voter.cli("volume", "create", "other")
            put(voter, "/f", os.urandom(MIB), volume="other")
            put(voter, "/f", os.urandom(2 * MIB))
            voter.cli("tag", "v", "best")
            put(voter, "/f", os.urandom(3 * MIB))
            view = reader.view("v", label="server")
            put(voter, "/f", os.urandom(4 * MIB))
            put(voter, "/f", os.urandom(5 * MIB))
            draft = writer.view("v", label="trainer")
            writer.write(draft, "new", os.urandom(MIB // 2))

            report = wait_for_reasons(voter, other_volumes=MIB, tags=2 * MIB, views=3 * MIB, history=4 * MIB, files=5 * MIB, drafts=MIB // 2)
            self.assertEqual(report["holders"], [holder("tags", 2 * MIB, tag="best"), holder("views", 3 * MIB, node="cache", view="server"),
                                                 holder("drafts", MIB // 2, node="n1", view="trainer")])
            self.assertEqual((report["node"], report["warnings"]), ("n1", []))
            self.assertRegex(voter.cli("volume", "info", "v", "--space").stdout,
                             rb"(?s)current files +5.0 MiB\n.*2.0 MiB  tag best\n.*3.0 MiB  view server on node cache\n.*total +15.5 MiB  on node n1\n")

            cache.cli("cat", "v", "/f")
            wait_for_reasons(cache, cache=5 * MIB)
            cache.cli("pin", "v", "/f")
            wait_for_reasons(cache, pins=5 * MIB)
            reader.reload(view)
            self.assertEqual(space(voter)["reasons"]["history"], 7 * MIB)
            self.assertIn(b"no volume", voter.cli("volume", "info", "none", "--space", check=1).stderr)

    def test_one_scan_shows_all_volumes_and_the_commands_that_free_them(self):
        def summary():
            volumes = json.loads(node.cli("volume", "info", "--space", "--json").stdout)["volumes"]
            return [(one["name"], one["deleted"], {k: n for k, n in one["reasons"].items() if n}, one["holders"]) for one in volumes]

        with remora.Alone() as node, node.api() as writer:
            shared = os.urandom(2 * MIB)
            for volume in "v", "small", "old", "unused":
                node.cli("volume", "create", volume)
            put(node, "/f", os.urandom(3 * MIB))
            node.cli("tag", "v", "best")
            put(node, "/f", os.urandom(4 * MIB))
            put(node, "/f", os.urandom(MIB))
            put(node, "/f", shared, volume="small")
            put(node, "/f", shared, volume="old")
            put(node, "/g", os.urandom(5 * MIB), volume="old")
            node.cli("volume", "delete", "-y", "old")
            writer.write(writer.view("small", label="trainer"), "new", os.urandom(MIB // 2))

            # What the deleted volume shares is not its own, because freeing that volume would not return it.
            self.assertEqual(summary(), [
                ("v", False, {"files": MIB, "tags": 3 * MIB, "history": 4 * MIB}, [holder("tags", 3 * MIB, tag="best")]),
                ("old", True, {"files": 5 * MIB}, []),
                ("small", False, {"files": 2 * MIB, "drafts": MIB // 2}, [holder("drafts", MIB // 2, node="n1", view="trainer")])])

            screen = node.cli("volume", "info", "--space").stdout.decode()
            self.assertRegex(screen, r"(?s)^v +8.0 MiB\n.*3.0 MiB  tag best\n.*\nold +5.0 MiB  deleted.*\ntotal +15.5 MiB  on node n1\n")
            for command in re.findall("`remora (.*?)`", screen):
                node.cli(*command.replace("TAG", "best").split(), *(["-y"] if "--deleted" in command else []))
            remora.wait_for(lambda: f"space is still held: {summary()}",
                            lambda: [(name, list(reasons)) for name, _, reasons, _ in summary()] == [("small", ["files", "drafts"]), ("v", ["files"])])
            self.assertEqual(node.cli("cat", "small", "/f").stdout, shared)
            node.cli("volume", "info", check=2)

    def test_shared_chunks_count_once_for_the_current_file(self):
        cluster = remora.Cluster(1)
        cache = cluster.add("cache")
        with cluster:
            node = cluster[1]
            node.cli("volume", "create", "v")
            data = os.urandom(15 * MIB)
            for _ in range(4):
                put(cache, "/f", data + os.urandom(MIB))
            self.assertEqual(wait_for_reasons(node, files=16 * MIB, history=3 * MIB)["stored"], 19 * MIB)

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_mount_on_another_node_is_named_and_so_is_its_open_file(self):
        cluster = remora.Cluster(1)
        cache = cluster.add("cache")
        with cluster:
            path = os.path.join(cluster.directory, "mounted")
            os.mkdir(path)
            cluster[1].cli("volume", "create", "v")
            put(cluster[1], "/f", os.urandom(MIB))
            cache.cli("mount", "v", path)
            try:
                cluster[1].cli("rm", "v", "/f")
                self.assertEqual(wait_for_reasons(cluster[1], views=MIB)["holders"], [holder("views", MIB, node="cache", mount=path)])
                with open(os.path.join(path, "f"), "rb"):
                    cache.cli("reload", path)
                    cluster[1].cli("volume", "gc", "--history", "v")  # The voter asks for the leases.
                    [kept] = wait_for_reasons(cluster[1], views=MIB)["holders"]
                    self.assertEqual((kept["node"], kept["mount"], kept["file"] is None), ("cache", None, False))
                    self.assertRegex(cluster[1].cli("volume", "info", "v", "--space").stdout, rb"1.0 MiB  open file.* on node cache")
            finally:
                cache.cli("umount", path)

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_the_views_of_mounts_end_with_them(self):
        """Each view is gone before the next mount ends, so none waits for the node's periodic cleanup."""
        with remora.Alone() as node, remora.scratch() as top:
            node.cli("volume", "create", "v")
            put(node, "/f", os.urandom(MIB))
            node.cli("tag", "v", "best")
            paths = [os.path.join(top, str(i)) for i in range(6)]
            with contextlib.ExitStack() as stack:
                for path in paths:
                    os.mkdir(path)
                    node.cli("mount", "v@best", path)
                    stack.callback(node.cli, "umount", path)
            with node.api() as api:
                self.assertLessEqual({view["label"].rpartition(":")[2] for view in api.call("view.list")["views"]}, {paths[0]})


if __name__ == "__main__":
    unittest.main()
