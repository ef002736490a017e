"""hub_differential.py SEED...: random pushes, rollbacks, downloads, imports and outages with the real client.

Each request runs against a stand-in for the Hub, and through two endpoints whose upstream has the same repository. The results
must be equal: online, during an outage, and offline with the volume's files as the client's cache. A branch that has loaded from
the volume must load after every later step, and Remora must download no weights twice.
"""
import collections
import fnmatch
import os
import pathlib
import random
import sys
import tempfile
import unittest.mock

import huggingface_hub as client
import remora
from hub_endpoint import endpoints
from hub_server import Hub

STEPS = 50
NAME = "o/m"
BRANCHES = ["main", "staging"]
LAYOUTS = [["pytorch_model.bin"], ["model.safetensors"],
           *(["model.safetensors.index.json", *(f"model-{i + 1:05}-of-{n:05}.safetensors" for i in range(n))] for n in (2, 3))]
EVERYTHING, MODEL = ["*"], ["*.json", "*.bin", "*.safetensors"]


def load(revision, patterns, cache, endpoint=None):
    """The commit and its selected files. Without an endpoint, the client is offline."""
    with unittest.mock.patch("huggingface_hub.constants.HF_HUB_OFFLINE", endpoint is None):
        top = pathlib.Path(client.snapshot_download(NAME, revision=revision, allow_patterns=patterns, cache_dir=cache, endpoint=endpoint))
    return top.name, {path.name: path.read_bytes() for pattern in patterns for path in top.glob(pattern)}


class Run:
    def __init__(self, seed, direct, upstream, nodes, scratch):
        self.random, self.direct, self.upstream, self.nodes, self.scratch = random.Random(seed), direct, upstream, nodes, scratch
        self.own_cache, self.warm_cache = self.empty(), self.empty()
        self.served = []  # (commit, patterns)
        self.loaded = set()  # branches
        self.imported = {}  # branch: the commit at which an import has left its ref
        upstream.repositories = direct.repositories
        for branch in BRANCHES:
            direct.publish(NAME, self.generate("README.md", "config.json", "model.onnx", *LAYOUTS[0]), branch)
        self.repository = direct.repositories[NAME]
        nodes[0].node.cli("volume", "create", "hub")

    def empty(self):
        return tempfile.mkdtemp(dir=self.scratch)

    def generate(self, *paths):
        return {path: self.random.randbytes(2000) for path in paths}

    def files(self, commit, patterns):
        return {path: file.data for path, file in self.repository.commits[commit].items() if any(fnmatch.fnmatch(path, p) for p in patterns)}

    def volume(self):
        copy = f"{self.empty()}/hub"
        self.nodes[-1].node.cli("get", "hub", "/", copy)
        return copy

    def await_branch(self, branch):
        for node in self.nodes:
            remora.wait_for("the branch is refreshed",
                            lambda: client.HfApi(node.url).model_info(NAME, revision=branch).sha == self.repository.branches[branch])

    def choose_revision(self):
        revision = self.random.choice([*BRANCHES, "main", self.random.choice(list(self.repository.commits))])
        if revision in BRANCHES:
            self.await_branch(revision)
        return revision

    def has_other_export(self, branch, commit):
        """Whether the branch has cached an ONNX file that the commit changes. The branch then waits for a request of the new one."""
        top = pathlib.Path(self.volume(), "models--" + NAME.replace("/", "--"))
        if not (top / "refs" / branch).exists():
            return False
        export = top / "snapshots" / (top / "refs" / branch).read_text() / "model.onnx"
        return export.exists() and export.read_bytes() != self.repository.commits[commit]["model.onnx"].data

    def compare_offline(self, revision, patterns):
        expected = load(revision, patterns, self.own_cache)
        remora.wait_for(f"the volume has {revision} {patterns}", lambda: load(revision, patterns, self.volume()) == expected)
        self.loaded |= {revision} & set(BRANCHES)

    def push(self):
        branch = self.random.choice(BRANCHES)
        changed = self.random.choice([["README.md"], ["config.json"], *LAYOUTS])
        kept = ["README.md", "config.json", "*.onnx"] if changed in LAYOUTS else EVERYTHING
        self.direct.publish(NAME, self.files(self.repository.branches[branch], kept) | self.generate(*changed), branch)

    def roll_back(self):
        self.repository.branches[self.random.choice(BRANCHES)] = self.random.choice(list(self.repository.commits))

    def download(self):
        revision, patterns = self.choose_revision(), self.random.choice([EVERYTHING, MODEL, MODEL, ["config.json"], ["*.json", "*-00001-*"]])
        cache, node = self.random.choice([self.warm_cache, self.empty()]), self.random.choice(self.nodes)
        commit, _ = expected = load(revision, patterns, self.own_cache, self.direct.url)
        assert load(revision, patterns, cache, node.url) == expected
        self.served.append((commit, patterns))
        if patterns == EVERYTHING:
            self.compare_offline(commit, patterns)
        if patterns in (EVERYTHING, MODEL) and revision in BRANCHES and revision not in self.imported:
            if self.has_other_export(revision, commit):
                load(revision, ["model.onnx"], self.empty(), node.url)
            self.compare_offline(revision, patterns)

    def run_import(self):
        revision, patterns, node = self.choose_revision(), self.random.choice([EVERYTHING, MODEL]), self.random.choice(self.nodes)
        if revision == "main":  # Its ref stays with the endpoint.
            revision = self.repository.branches["main"]
        node.node.cli("import", "hub", f"hf://{NAME}@{revision}", "--hub-cache", *(f"--include={pattern}" for pattern in patterns),
                      env={**os.environ, "HF_ENDPOINT": self.random.choice([self.upstream, node]).url})
        self.imported[revision], _ = load(revision, patterns, self.own_cache, self.direct.url)
        self.compare_offline(revision, patterns)
        commit, files = load(revision, EVERYTHING, self.volume())  # A program need not repeat the patterns.
        assert commit == self.imported[revision] and files.items() >= self.files(commit, patterns).items()

    def outage(self):
        self.upstream.down = True
        for commit, patterns in self.random.sample(self.served, min(2, len(self.served))):
            assert load(commit, patterns, self.empty(), self.random.choice(self.nodes).url) == load(commit, patterns, self.own_cache)
        self.upstream.down = False

    def step(self):
        action, = self.random.choices([self.push, self.roll_back, self.download, self.run_import, self.outage], [3, 2, 7, 1, 1])
        print(action.__name__, end=" ", flush=True)
        action()
        volume = self.volume()
        for branch in self.loaded:
            commit, files = load(branch, MODEL, volume)
            assert files == self.files(commit, MODEL), f"{branch} has lost files: {sorted(files)}"
            assert commit == self.imported.get(branch, commit)
        downloads = collections.Counter(request.target.partition("?")[0] for request in self.upstream.cdn.requests)
        assert set(downloads.values()) <= {1}, downloads


def main():
    for seed in sys.argv[1:]:
        print(f"\nseed {seed}, huggingface_hub {client.__version__}")
        with Hub() as direct, Hub(page_size=3) as upstream, endpoints(upstream, "--hub-refresh", "0.2", caches=1) as nodes, remora.scratch() as scratch:
            run = Run(seed, direct, upstream, nodes, scratch)
            for _ in range(STEPS):
                run.step()


if __name__ == "__main__":
    main()
