"""What mounts of the Hub endpoint's volume see after pushes, and what the endpoint shares with imports."""
import hashlib
import json
import os
import unittest

import imports
import remora
from hub_endpoint import endpoints, resolve
from hub_server import Hub

OLD, NEW = os.urandom((1 << 20) + 1), os.urandom((1 << 20) + 1)


class Volume(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.hub = cls.enterClassContext(Hub())
        cls.endpoint, = cls.enterClassContext(endpoints(cls.hub, "--hub-refresh", "0.1", caches=0))
        cls.node = cls.endpoint.node
        cls.node.cli("volume", "create", "hub")

    def setUp(self):
        self.name = "m" + os.urandom(4).hex()
        self.hub.sent.clear()

    def cat(self, path):
        return self.node.cli("cat", "hub", f"models--{self.name}/{path}").stdout

    def push(self, files, branch="main"):
        commit = self.hub.publish(self.name, files, branch)
        remora.wait_for("the push is seen", lambda: commit.encode() in self.endpoint.get(f"/api/models/{self.name}/revision/{branch}"))
        return commit

    def fetch(self, commit, *paths):
        for path in paths:
            data = self.endpoint.get(resolve(self.name, path, commit))
            self.assertEqual(data, self.hub.repositories[self.name].commits[commit][path].data)
            remora.wait_for("the file is linked", lambda: self.cat(f"snapshots/{commit}/{path}") == data)

    def refreshed_ref(self):
        """The request that refreshes a branch also moves its ref, if that can move."""
        before = len(self.hub.api_requests)
        remora.wait_for("a refresh", lambda: self.endpoint.get(f"/api/models/{self.name}") and len(self.hub.api_requests) > before)
        return self.cat("refs/main").decode()

    def await_ref(self, commit):
        remora.wait_for("the ref moves", lambda: self.refreshed_ref() == commit)

    def imports(self, *words):
        result = self.node.cli("import", "hub", f"hf://{self.name}", *words, "--json", env=imports.environment(self.hub.url))
        return json.loads(result.stdout)["downloaded"]

    def test_a_ref_follows_a_promotion_and_a_rollback_to_cached_commits(self):
        old, new = self.push({"w.bin": OLD, "README.md": b"1"}), self.push({"w.bin": NEW, "README.md": b"2"}, "staging")
        self.fetch(old, "w.bin", "README.md")
        self.fetch(new, "w.bin")
        for commit in new, old:
            self.hub.repositories[self.name].branches["main"] = commit
            self.await_ref(commit)
        self.assertEqual(set(json.loads(self.cat(f"trees/{old}.json"))["files"]), {"w.bin", "README.md"})
        self.assertFalse(self.endpoint.has(f"models--{self.name}/trees/{new}.json"))

    def test_a_ref_waits_for_all_successors_of_the_weights_but_not_for_other_formats(self):
        ref = None
        for names in (["pytorch_model.bin"], ["model.safetensors"],
                      ["model-1-of-2.safetensors", "model-2-of-2.safetensors", "model.safetensors.index.json"],
                      ["model.safetensors.index.json", *(f"model-{i}-of-3.safetensors" for i in (3, 1, 2))]):
            small = {"config.json": os.urandom(9), "training_args.bin": os.urandom(9)}
            commit = self.push({**small, "tf_model.bin": OLD, f"onnx/{len(names)}.onnx": NEW, **{name: os.urandom(999) for name in names}})
            for path in [*small, *names]:
                self.assertEqual(self.refreshed_ref(), ref or commit, path)
                self.fetch(commit, path)
            self.await_ref(ref := commit)
        self.fetch(self.push(small), *small)
        self.assertEqual(self.refreshed_ref(), ref, "a commit without any weights")

    def test_a_ref_waits_only_for_the_safetensors_version_of_changed_weights(self):
        names = "config.json", "model.safetensors", "pytorch_model.bin", "head/pytorch_model.bin"
        old = self.push({name: os.urandom(999) for name in names})
        self.fetch(old, *names)
        self.await_ref(old)
        new = self.push({name: os.urandom(999) for name in names})
        for path in "config.json", "model.safetensors", "head/pytorch_model.bin":
            self.assertEqual(self.refreshed_ref(), old, path)
            self.fetch(new, path)
        self.await_ref(new)

    def test_the_endpoint_reuses_imported_files_under_any_name(self):
        self.push({"same.bin": OLD, "before.bin": NEW})
        self.imports("--hub-cache")
        self.hub.sent.clear()
        self.fetch(self.push({"same.bin": OLD, "a/after.bin": NEW}), "same.bin", "a/after.bin")
        self.assertEqual(self.hub.sent, {})

    def test_an_import_reuses_the_blobs_that_are_intact_and_owns_its_copies(self):
        files = {"good.bin": OLD, "edited.bin": NEW}
        commit = self.push(files)
        self.fetch(commit, *files)
        self.node.cli("put", "-f", "hub", "-", f"models--{self.name}/blobs/{hashlib.sha256(NEW).hexdigest()}", input=NEW[::-1])
        self.assertEqual([self.imports(word) for word in ("/plain", "--hub-cache", "--hub-cache")], [len(NEW), len(NEW), 0])
        self.assertEqual({path: self.cat(f"snapshots/{commit}/{path}") for path in files}, files)
        with self.node.api() as api:
            entries = api.call("fs.list", view=api.view("hub"), path=f"models--{self.name}/snapshots/{commit}")["entries"]
        self.assertEqual([list(entry["xattrs"]) for entry in entries], [["user.remora.import"]] * 2)


if __name__ == "__main__":
    unittest.main()
