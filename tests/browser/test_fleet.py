"""The problems, mounts and pins of all nodes, as one node's dashboard shows them."""
# Labels: gate
import os
import unittest

from browser import remora
from jobs import JobTest
from links import Door, sends_through_doors
from mounting import FUSE, mounted


class Fleet(JobTest):
    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.node.stop()
        sends_through_doors(cls.node)
        cls.node.start().wait_cluster()
        cls.caches = [cls.cluster.add(f"gpu-{i}", "--pool", "gpu").start() for i in range(1, 5)]
        cls.small = cls.cluster.add("small", "--pool", "gpu", "--cache-size", "1M").start()
        for node in *cls.caches, cls.small:
            node.wait_cluster()

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_stale_mounts_stand_out_on_all_nodes(self):
        self.commit({"model": b"one"})
        self.node.cli("tag", "v", "live")
        paths = {(node, name): self.enterContext(mounted(node, volume, "--read-only", name=f"{node.name}-{name}"))
                 for node in (self.node, self.caches[0]) for name, volume in (("tag", "v@live"), ("all", "v"))}

        def see(*expected: tuple[remora.Node, str, str]) -> None:
            self.page.see_rows([[node.name, "v", version, paths[node, name]] for node, name, version in expected], ".mounts", slice(4))

        here, there = self.node, self.caches[0]
        self.open("/nodes")
        see((there, "tag", "@live"), (here, "tag", "@live"), (there, "all", "latest"), (here, "all", "latest"))
        self.commit({"model": b"two"})
        self.node.cli("tag", "v", "live", "--force")
        here.cli("reload", paths[here, "all"])
        there.cli("ls", "v")  # The node has now applied all commits, also those of the tag.
        with there.api() as api:
            (behind,) = [mount["behind"] for mount in api.call("mount.list")["mounts"] if mount["at"] == ""]
        see((there, "tag", "@live (moved)"), (here, "tag", "@live (moved)"), (there, "all", f"{behind} behind"), (here, "all", "latest"))
        self.assertEqual(self.page.run("return document.querySelectorAll('.mounts [data-level=warn]').length"), 3)
        self.page.save_picture("mounts")

    def test_the_problem_of_another_node_is_shown(self):
        full = self.cluster.add("no-space")
        full.free_space = "1000T"
        full.start().wait_cluster()
        self.addCleanup(full.end)
        with full.api() as api:
            problem = remora.wait_for("the node has no problem", lambda: api.call("node.health")["problems"])[0]

        self.open("/nodes")
        self.page.see(f"no-space: {problem['text']}; {problem['remedy']}".replace("`", ""), ".problems")
        self.page.save_picture("problems")
        full.kill()
        self.page.see("No answer from no-space", ".survey")

    def test_the_progress_of_a_pool_and_the_pins_of_nodes(self):
        self.node.cli("put", "v", "-", "/model/weights", input=os.urandom(4 << 20))
        self.node.cli("tag", "v", "next")
        self.open("/pins")
        self.page.see("No pool has a pin")

        self.caches[0].cli("pin", "v", "model")
        self.node.cli("pin", "v@next", "--pool", "gpu")
        self.page.see("v@next on the pool gpu")
        self.page.see("4 of 5 nodes ready, 1 full", ".progress")
        self.page.see_rows([["small", "full"], ["gpu-1, gpu-2, gpu-3 and 1 more", "ready"]], ".pool", slice(2))
        self.page.see_rows([["gpu-1", "v", "/model"], ["gpu-1, gpu-2, gpu-3 and 2 more", "v@next", "/"]], ".pins")
        self.page.save_picture("pins")

        self.node.cli("unpin", "v@next", "--pool", "gpu")
        self.page.see("No pool has a pin")
        self.assertEqual(self.page.rows(".pool"), [])

    def test_a_node_that_is_fetching_has_a_bar(self):
        size = 8 << 20
        self.node.cli("put", "v", "-", "/weights", input=os.urandom(size))
        slow = self.cluster.add("slow", "--pool", "far")
        door = self.enterContext(Door(slow.port))
        slow.arguments += ["--advertise", door.endpoint]
        sends_through_doors(slow)
        slow.start().wait_cluster()
        self.addCleanup(slow.end)

        door.let(size // 2)
        self.node.cli("pin", "v", "--pool", "far")
        self.open("/pins")
        remora.wait_for(self.page.text, lambda: any(row[:2] == ["slow", "fetching"] and 0 < int(row[2].strip(" %")) < 100 for row in self.page.rows(".pool")))
        self.page.save_picture("fetching")
        door.let(1 << 40)
        self.page.see("1 of 1 node ready", ".progress")

    def test_only_a_view_that_is_shown_asks_the_fleet(self):
        def asked(part: str) -> int:
            return self.page.run("return urls.filter((url) => url.startsWith(arguments[0])).length", part)

        self.open("/pins")
        self.page.see("No pool has a pin")
        self.page.go("/")
        self.page.see("Volumes", "main")
        self.page.run("const ask = fetch; window.urls = []; window.fetch = (url, options) => { urls.push(url); return ask(url, options) }")
        remora.wait_for("the tab has stopped polling", lambda: asked("events") > 11)  # longer than the pause between two surveys
        self.assertEqual([asked("api/cluster.health"), asked("api/pool.status")], [0, 0])
        self.page.go("/nodes")
        remora.wait_for("the fleet is not asked", lambda: asked("api/cluster.health") > 0)


if __name__ == "__main__":
    unittest.main(verbosity=2)
