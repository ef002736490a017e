"""volume.watch and `remora watch`: every change arrives, also for slow clients, across restarts, and where the log has gone."""
import json
import os
import signal
import subprocess
import unittest

from file_calls import read
from follow_case import Following
from remora import REMORA, ApiError, full, scale, wait_for


class Watching(Following):
    def begin(self, *cache_options, alone=False):
        super().begin(*cache_options, alone=alone)
        self.watcher = self.stack.enter_context(self.cache.api())

    def watch(self, **params):
        self.params = {"name": self.v, **params}
        self.cursor = self.watcher.call("volume.watch", **self.params)["cursor"]

    def take(self, n):
        """The next n changes, as (change, path). A gap is one."""
        changes = []
        while len(changes) < n:
            reply = self.watcher.call("volume.watch", cursor=self.cursor, **self.params)
            self.assertTrue(reply["gap"] or reply["changes"], f"only {changes[-5:]} came")
            self.cursor = reply["cursor"]
            changes += [("gap", "")] * reply["gap"] + [(one["change"], one["path"]) for one in reply["changes"]]
        return changes

    def expect_nothing(self):
        reply = self.watcher.call("volume.watch", cursor=self.cursor, wait_ms=50, **self.params)
        self.assertEqual((reply["changes"], reply["gap"]), ([], False))

    def remove(self, path):
        self.api.call("fs.remove", view=self.view, path=path)
        self.api.commit(self.view)

    def test_a_waiting_call_gets_the_commit_and_a_slow_client_all_of_them(self):
        self.begin()
        self.publish("d/before", b"")
        self.watch(path="/d")
        self.expect_nothing()
        waiting = self.watcher.send("volume.watch", cursor=self.cursor, **self.params)
        self.publish("dx", b"outside")
        self.publish("d/f", b"one")
        commit = json.loads(self.voter.cli("log", self.v, "--json").stdout)["commits"][0]["commit"]
        self.assertEqual(self.watcher.wait(waiting)["changes"], [{"path": "d/f", "change": "added", "kind": "file", "size": 3, "commit": commit}])
        for i in range(120):
            self.publish("d/f", b"%d" % i)
        self.remove("d/f")
        self.api.reload(self.view)
        self.publish("d/f", b"again")
        self.assertEqual(self.take(123), [("added", "d/f")] + [("modified", "d/f")] * 120 + [("deleted", "d/f"), ("added", "d/f")])
        self.expect_nothing()

    def test_a_large_commit_and_a_moved_tag_come_in_pages(self):
        self.begin()
        self.publish("old", b"old")
        self.voter.cli("tag", self.v, "production")
        with self.cache.api() as api:
            view = api.view(f"{self.v}@production")
            self.watch(name=f"{self.v}@production")
            of_tag = self.cursor
            self.watch()
            names = [f"{i:05}" for i in range(scale(10500, 50000))]
            for at in range(0, len(names), 500):
                self.api.call("fs.put", view=self.view, entries=[{"path": name, "kind": "file", "data": b""} for name in names[at:at + 500]])
            self.remove("old")
            expected = [("added", name) for name in names] + [("deleted", "old")]
            self.assertEqual(self.take(len(expected)), expected)
            self.assertEqual(self.watcher.call("volume.watch", name=f"{self.v}@production", cursor=of_tag, wait_ms=0)["changes"], [])
            self.voter.cli("tag", self.v, "production", "--force")
            reloaded = api.reload(view)
            self.assertEqual((reloaded["changed"], reloaded["more"]), (names[:1000], True))
        self.expect_nothing()  # The commit of a tag changes no path.
        self.params, self.cursor = {"name": f"{self.v}@production"}, of_tag
        self.assertEqual(self.take(len(expected)), expected)
        self.expect_nothing()

    def test_a_write_to_a_hard_link_changes_all_its_names(self):
        self.begin()
        self.publish("a", b"one")
        self.api.call("fs.link", view=self.view, **{"from": "a", "to": "b"})
        self.api.commit(self.view)
        self.watch()
        self.api.call("fs.write", view=self.view, path="a", offset=0, data=b"two")
        self.api.commit(self.view)
        self.assertEqual(self.take(2), [("modified", "a"), ("modified", "b")])

    def test_after_an_image_the_net_changes_come(self):
        self.begin(alone=True)
        self.publish("gone", b"")
        self.publish("same", b"")
        self.watch()
        self.cache.stop()
        self.remove("gone")
        for i in range(250):
            self.publish("step", b"%d" % i)

        # The voter's link would still deliver the commits of the last seconds one by one.
        self.voter.stop()
        self.voter.start().wait_cluster()
        self.api = self.stack.enter_context(self.voter.api())
        self.view = self.api.view(self.v)

        self.cache.start().wait_cluster()
        self.watcher = self.stack.enter_context(self.cache.api())
        self.assertEqual(self.take(2), [("deleted", "gone"), ("added", "step")])
        self.publish("step", b"next")
        self.assertEqual(self.take(1), [("modified", "step")])

    @full("the sweep of history runs once a minute")
    def test_a_tag_that_moved_before_the_history_is_a_gap(self):
        self.begin("--history", "0")
        self.publish("f", b"one")
        self.voter.cli("tag", self.v, "production")
        self.watch(name=f"{self.v}@production")
        self.publish("f", b"two")
        self.voter.cli("tag", self.v, "production", "--force")

        def poll():
            return self.watcher.call("volume.watch", cursor=self.cursor, **self.params)

        self.cursor = wait_for("the old tree is gone", lambda: (reply := poll())["gap"] and reply["cursor"])
        self.expect_nothing()

    def test_a_cursor_of_another_node_is_a_gap(self):
        self.begin()
        self.watch()
        self.watcher = self.api
        self.assertEqual(self.take(1), [("gap", "")])
        self.publish("f", b"")
        self.assertEqual(self.take(1), [("added", "f")])

    def test_bad_input_and_a_deleted_volume_end_it(self):
        self.begin()
        self.watch()
        for params, said in (
            ({"cursor": "nonsense"}, "`cursor` must be"),
            ({"cursor": self.cursor[:-3]}, "`cursor` must be"),
            ({"name": f"{self.v}@nothing"}, "no tag"),
            ({"name": f"{self.v}@abcdef12"}, "fixed version"),
            ({"name": "w"}, "NOTFOUND"),
            ({"path": "../x"}, "INVALID"),
        ):
            with self.assertRaisesRegex(ApiError, said):
                self.watcher.call("volume.watch", **{"name": self.v, **params})
        waiting = self.watcher.send("volume.watch", name=self.v, cursor=self.cursor)
        self.voter.cli("volume", "delete", self.v, "-y")
        with self.assertRaisesRegex(ApiError, "DELETED|NOTFOUND"):
            self.watcher.wait(waiting)

    def test_the_command_tells_how_to_resume_after_a_rename(self):
        self.begin(alone=True)
        watch = self.stack.enter_context(subprocess.Popen([REMORA, "watch", self.v, "--socket", self.cache.socket], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE))
        self.stack.callback(watch.kill)
        self.assertIn(b"watching", watch.stderr.readline())
        self.voter.cli("volume", "rename", self.v, f"{self.v}-new", "-y")
        self.publish("first", b"")  # It ends a call that was already waiting.
        said = watch.stderr.read().decode()
        self.assertEqual(watch.wait(), 1)
        self.assertIn("renamed or deleted", said)
        self.publish("second", b"")
        reply = self.watcher.call("volume.watch", name=f"{self.v}-new", cursor=said.split()[-1])
        self.assertEqual((reply["gap"], reply["changes"][-1]["path"]), (False, "second"))

    def test_the_command_prints_changes_across_a_restart(self):
        self.begin(alone=True)
        outputs = [os.path.join(self.cache.directory, name) for name in ("text", "json")]
        watches = []
        for output, options in zip(outputs, ([], ["--json"])):
            with open(output, "wb") as file:
                watches.append(subprocess.Popen([REMORA, "watch", self.v, "--socket", self.cache.socket, *options], stdout=file, stderr=file if not options else subprocess.DEVNULL))
            self.stack.callback(watches[-1].wait)
            self.stack.callback(watches[-1].kill)
            wait_for("the watch has begun", lambda: read(output))

        def printed():
            return [line for line in read(outputs[0]).decode().splitlines() if line[1:2] == " "]

        def replies():
            return [json.loads(line) for line in read(outputs[1]).splitlines(keepends=True) if line.endswith(b"\n")]

        self.publish("d/a\x1b[2J", b"")
        wait_for("the change is printed", lambda: len(printed()) == 2)
        self.cache.kill()
        self.remove("d/a\x1b[2J")
        self.cache.start()
        wait_for(lambda: f"{printed()}", lambda: printed() == ["A d/", "A d/a?[2J", "D d/a?[2J"])
        wait_for(lambda: f"{replies()}", lambda: [one["change"] for reply in replies() for one in reply["changes"]] == ["added", "added", "deleted"])
        self.remove("d")
        wait_for(lambda: f"{printed()}", lambda: printed()[-1] == "D d/")
        for watch in watches:
            watch.send_signal(signal.SIGINT)
            self.assertEqual(watch.wait(), 130)


if __name__ == "__main__":
    unittest.main()
