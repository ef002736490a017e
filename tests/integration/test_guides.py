"""The commands of the guides run as printed, and have the effect that the text describes.

Commands that need a bucket or a disaster run in the tests of those features, which also import guides.py."""
import concurrent.futures
import os
import re
import unittest

import guides
import remora
from guide_case import OneNode, tree, write_tree
from mounting import mounts
from queries import ask


def put(node, volume, files):
    """Commits {path: text}, and deletes the paths whose text is None."""
    with node.api() as api:
        view = api.view(volume)
        for path, text in files.items():
            if text is None:
                api.call("fs.remove", view=view, path=path)
            else:
                api.write(view, path, text.encode())
        api.commit(view)


def create(node, volume, files=None):
    node.cli("volume", "create", volume)
    put(node, volume, files or {})


class Versions(OneNode):
    page = "guides/versions.md"

    @mounts
    def test_a_commit_is_shown_and_mounted(self):
        def without_values(text):
            return re.sub(r"(?m)^(commit|time|stamp|node|user|size) .*", r"\1", text)

        create(self.node, "models", {"llama/model.safetensors": "base"})
        write_tree(self.home / "llama", {"model.safetensors": "tuned", "eval.json": "{}"})
        commit = self.shell(self.commands("Commits and times")[0]).split()[-1]
        put(self.node, "models", {"llama/model.safetensors": "later"})
        _, (show, shown), (mount, _) = guides.session(self.page, "Commits and times", {"3f9a12c4": commit[:8], "/models": f"{self.home}/models"})
        self.assertEqual(without_values(self.shell(show)), without_values(shown))
        self.shell(mount)
        self.assertEqual((self.home / "models/llama/model.safetensors").read_text(), "tuned")

    def test_tags_deploy_and_roll_back(self):
        create(self.node, "models", {"model": "six"})
        for name in "v5", "v6":
            self.node.cli("tag", "models", name)
        put(self.node, "models", {"model": "seven"})
        tag, deploy, roll_back, list_tags, delete = self.commands("Tags")
        self.shell(tag, deploy)
        self.assertEqual(tree(self.node, "models@production"), {"model": "seven"})
        self.shell(roll_back)
        self.assertEqual(tree(self.node, "models@production"), {"model": "six"})
        self.shell(delete)
        self.assertCountEqual(self.shell(list_tags).split(), ["production", "v6", "v7"])

    def test_a_diff_prints_what_the_page_shows(self):
        create(self.node, "models", {"config.json": "old", "old.bin": "old", "run.sh": "same"})
        self.node.cli("tag", "models", "v1")
        put(self.node, "models", {"config.json": "new", "old.bin": None, "run.sh": "same", "llama/weights.gguf": "new"})
        [(diff, shown)] = guides.session(self.page, "Comparing versions")
        self.assertEqual(self.shell(diff), shown)

    def test_a_version_is_cloned_and_restored(self):
        tagged = {"llama/model": "old", "notes": "old"}
        create(self.node, "models", tagged)
        self.node.cli("tag", "models", "v1")
        put(self.node, "models", {"llama/model": "new", "llama/added": "new", "notes": "new"})
        self.shell(*self.commands("Cloning a volume"))
        self.assertEqual(tree(self.node, "experiment"), tagged)
        whole, directory, undo = self.commands("Restoring a version")
        self.shell(directory)
        self.assertEqual(tree(self.node, "models"), {"llama/model": "old", "notes": "new"})
        self.shell(whole)
        self.assertEqual(tree(self.node, "models"), tagged)
        self.node.cli("rm", "-r", "models", "/llama")
        self.shell(undo)
        self.assertEqual(tree(self.node, "models"), tagged)

    def test_a_copy_deletes_only_on_request(self):
        create(self.node, "runs", {"model/weights": "final", "step-4/weights": "early"})
        create(self.node, "release", {"model/notes": "kept"})
        self.node.cli("tag", "runs", "best")
        copy, mirror = self.commands("Copying between volumes")
        self.shell(copy)
        self.assertEqual(tree(self.node, "release"), {"model/weights": "final", "model/notes": "kept"})
        self.shell(mirror)
        self.assertEqual(tree(self.node, "release"), {"model/weights": "early"})


class Following(OneNode):
    page = "guides/deploying.md"

    @mounts
    def test_mounts_follow_commits_and_tags(self):
        create(self.node, "runs", {"events": "first\n"})
        create(self.node, "models", {"model": "old"})
        self.node.cli("tag", "models", "production")
        mount_runs, mount_models, tensorboard = self.commands("Following", "/runs", "/models")
        self.stand_in("tensorboard", 'while sleep 0.1; do cat "$2/events"; done')
        output = self.background(tensorboard)
        self.wait_text(output, "first\n")
        self.shell(mount_runs, mount_models)
        put(self.node, "runs", {"events": "first\nsecond\n"})
        put(self.node, "models", {"model": "new"})
        self.node.cli("tag", "models", "production", "--force")
        self.wait_text(output, "second\n")
        self.wait_text(self.home / "runs/events", "second\n")
        self.wait_text(self.home / "models/model", "new")

    @mounts
    def test_the_head_of_a_model_keeps_its_release_open(self):
        create(self.node, "runs", {"llama": "weights\n"})
        self.node.cli("tag", "runs", "production")
        mount, serve = self.commands("A model that spans machines", "/model")
        self.stand_in("vllm", 'cat "$2" /dev/fd/9/llama')
        self.shell(mount, f"({serve}) >{self.home}/served")
        self.assertEqual((self.home / "served").read_text(), "weights\n" * 2)

    def test_a_watch_prints_what_the_page_shows(self):
        create(self.node, "models", {"llama/model.safetensors": "old", "llama/old.bin": "old"})
        [(watch, shown)] = guides.session(self.page, "Watching")
        output = self.background(watch)
        self.wait_text(output, "watching models\n")
        put(self.node, "models", {"llama/config.json": "{}", "llama/model.safetensors": "new", "llama/old.bin": None, "other": "new"})
        self.wait_text(output, shown)


@mounts
class Mount(OneNode):
    page = "reference/mount.md"

    def test_a_mount_commits_and_reloads(self):
        create(self.node, "weights")
        self.stand_in("python", 'echo trained >"$3"')
        mount, train, commit, reload, umount, columns, *_ = self.commands("Mounting volumes", "/models")
        self.shell(mount, train, commit)
        self.assertEqual(tree(self.node, "weights"), {"run1": "trained\n"})
        put(self.node, "weights", {"run2": "from another writer"})
        self.shell(reload)
        self.assertCountEqual(os.listdir(self.home / "models"), ["run1", "run2"])
        self.assertEqual(self.shell("remora mounts").splitlines()[0].split(), columns.split())
        self.shell(umount)
        self.assertFalse(os.path.ismount(self.home / "models"))


@mounts
class Training(OneNode):
    """tests/python/test_training.py runs the guide's PyTorch programs."""
    page = "guides/training.md"

    def test_the_first_command_publishes_a_file_when_it_is_closed(self):
        self.stand_in("torchrun", 'shift $(($# - 1)); echo first >"$1/checkpoint"; remora cat runs /checkpoint')
        self.shell(guides.inline(self.page, "Multi-node training", "remora volume create"),
                   *guides.commands(self.page, "Multi-node training", {"/runs": f"{self.home}/runs", "trainer-0": "127.0.0.1"}))

    def test_eight_ranks_make_one_commit(self):
        create(self.node, "runs")
        self.node.cli("mount", "runs", f"{self.home}/runs", "--commit", "manual")
        [commit] = self.commands("Group commits", "/runs")

        def run_rank(rank):
            self.shell("LAUNCH=a1", f"echo >runs/shard-{rank}", guides.substitute(commit, {"--rank 3": f"--rank {rank}"}))

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            list(pool.map(run_rank, range(8)))
        self.assertEqual([entry["paths"] for entry in ask(self.node, "log", "runs")["commits"]], [8])

    def test_a_checkpoint_is_served_and_rolled_back(self):
        self.stand_in("torchrun", 'shift $(($# - 1)); echo first >"$1/checkpoint"')
        self.stand_in("python3", 'while sleep 0.1; do cat "$2/checkpoint"; done')
        self.shell(*guides.commands(self.page, "torch.distributed.checkpoint", {"/runs": f"{self.home}/runs", "trainer-0": "127.0.0.1"}))
        *release, serve, tag, deploy, roll_back = guides.commands("guides/deploying.md", "Deploying to running servers", {"/model": f"{self.home}/model"})
        self.shell(*release)
        served = self.background(serve)
        self.wait_text(served, "first\n")
        put(self.node, "runs", {"checkpoint": "second\n"})
        self.shell(tag, deploy)
        self.wait_text(served, "second\n")
        self.shell(roll_back)
        self.wait_text(served, "first\n")


class Backup(OneNode):
    def test_both_kinds_of_backup_are_restored(self):
        for kind in "get", "checkout":
            back_up, restore = (guides.inline("guides/backup.md", "Backup and recovery", f"remora {name}", {"VOL": kind, "DIR": f"{kind}-backup"})
                                for name in (kind, "put"))
            create(self.node, kind, {"d/changed": "saved", "deleted": "saved"})
            self.shell(back_up)
            put(self.node, kind, {"d/changed": "new", "deleted": None, "added": "new"})
            self.shell(restore)
            self.assertEqual(tree(self.node, kind), {"d/changed": "saved", "deleted": "saved", "added": "new"})

    def test_tags_are_restored_in_a_new_cluster(self):
        """Between the versions, a file changes without its size or time, a directory becomes a file, and everything is ignored."""
        versions = {"weights@empty": {},
                    "weights@v1.0+a": {"model": "first", "d/f": "only here", ".remoraignore": "*"},
                    "weights@v2": {"model": "other", "d": "a file"},
                    "weights": {"model": "draft", "log": "latest"}}
        self.node.cli("volume", "create", "weights")
        for number, (version, files) in enumerate(versions.items()):
            source = self.home / f"source{number}"
            source.mkdir()
            write_tree(source, files)
            for name in files:
                os.utime(source / name, (1, 1))
            self.shell(f"remora put --delete --exclude '!*' weights {source}/. /")
            if "@" in version:
                self.node.cli("tag", *version.split("@"))

        self.shell(*guides.commands("guides/backup.md", "Backing up tags without a bucket"))
        with remora.Alone() as new:
            guides.run(new, f"cd {self.home}", *guides.commands("guides/backup.md", "Restoring tags without a bucket"))

            self.assertEqual({version: tree(new, version) for version in versions}, versions)
            self.assertEqual(new.cli("tag", "weights", "--list").stdout, self.node.cli("tag", "weights", "--list").stdout)
            self.assertEqual(new.cli("volume", "list").stdout, b"weights\n")


class Settings(OneNode):
    def test_history_is_configured(self):
        create(self.node, "v")
        self.node.cli("volume", "set", "v", "--free-history", "off")
        for page, heading in ("reference/old-releases.md", "Upgrading from 0.6 or earlier"), ("guides/space.md", "History"):
            self.shell(guides.inline(page, heading, "remora volume set", {"NAME": "v"}))
        info = ask(self.node, "volume", "info", "v")
        self.assertEqual((info["free_history"], info["history_ms"]), (True, 30 * 86400 * 1000))


class Machine(remora.Node):
    """A node that is started by a guide's command. Variables replace the defaults that it would have on a machine of its own."""

    def __init__(self, directory, name):
        super().__init__(directory, name, remora.free_ports(1)[0], [])
        self.environment = {**guides.environment(self), "REMORA_DATA": self.data, "REMORA_NAME": name, "REMORA_FREE_SPACE": "0"}
        self.line = None

    def command(self):
        return guides.shell(f"cd {self.directory}; exec {self.line}")

    def launch(self, line, replace):
        self.line = guides.substitute(line, replace).removesuffix("&")
        self.start()


class Clusters(unittest.TestCase):
    def machines(self, *names):
        directory = self.enterContext(remora.scratch())
        return [Machine(directory, name) for name in names]

    def wait_members(self, *nodes):
        def alive(node):
            return {member["name"] for member in ask(node, "cluster", "members")["members"] if member["state"] == "alive"}

        for node in nodes:
            node.wait_cluster()
        remora.wait_for("the nodes do not find each other", lambda: all(alive(node) == {other.name for other in nodes} for node in nodes))

    def test_a_cluster_with_a_scoped_cache_serves_a_model_and_restarts_a_voter(self):
        a, b, c, cache = self.machines("a", "b", "c", "cache")
        guides.run(a, *guides.commands("guides/access.md", "Keys"))
        founders = ",".join(node.endpoint for node in (a, b, c))
        for node in a, b, c:
            node.launch(f"remora node --key voter.key --listen {node.endpoint} --expect 3 --join {founders}", {})
        cache.launch(f"remora node --key cache.key --listen {cache.endpoint} --join {a.endpoint}", {})
        self.wait_members(a, b, c, cache)
        model = {"llama/model": "weights" * 1000}
        create(a, "weights", model)
        guides.run(cache, guides.inline("guides/everyday.md", "Everyday commands", "remora warm"))
        cache.cli("put", "weights", "-", "/forbidden", input=b"", check=7)

        self.assertEqual(c.stop(), 0)
        put(a, "weights", {"missed": "by c"})
        guides.run(c.start(), guides.inline("guides/upgrades.md", "Upgrades", "remora wait"))
        for node in a, b:
            node.kill()
        self.assertEqual(c.cli("cat", "weights", "/missed", "--local").stdout, b"by c")
        c.kill()
        self.assertEqual(cache.cli("cat", "weights", "/llama/model", "--local").stdout.decode(), model["llama/model"])

    def test_three_founders_are_joined_by_a_cache(self):
        *founders, cache = self.machines("1", "2", "3", "9")

        def addresses(*nodes):
            return {f"tcp://10.0.0.{node.name}:7410": node.endpoint for node in nodes}

        guides.run(cache, "remora keygen cluster.key")
        [start] = guides.commands("guides/operations.md", "Three storage nodes at once")
        for node in founders:
            node.launch(start, {"--listen tcp://10.0.0.1:7410": f"--listen {node.endpoint}", **addresses(*founders)})
        self.wait_members(*founders)
        create(founders[0], "weights", {"model": "weights"})
        join, *checks = guides.commands("guides/operations.md", "Joining")
        cache.launch(join, addresses(*founders[:2], cache))
        self.assertIn(cache.endpoint, guides.run(cache, *checks))
        self.assertEqual(tree(cache, "weights"), {"model": "weights"})

    def bootstrap(self, founder):
        start, init = guides.commands("guides/operations.md", "One storage node, others later")
        founder.launch(start, {"tcp://10.0.0.1:7410": founder.endpoint})
        guides.run(founder, init)
        guides.run(founder, init, check=2)

    def test_a_credential_is_issued_and_revoked(self):
        [founder] = self.machines("founder")
        guides.run(founder, *guides.commands("guides/access.md", "Keys"))
        self.bootstrap(founder)
        list_all, list_file, revoke = guides.commands("guides/access.md", "Revoking a credential")
        key_id = guides.run(founder, list_file).split()[0]
        guides.run(founder, guides.substitute(revoke, {"3f9a61c2": key_id}))
        self.assertRegex(guides.run(founder, list_all), f"{key_id} .*revoked")

    @mounts
    def test_a_member_of_a_cache_group_mounts_its_volume(self):
        store, cache = self.machines("store1", "cache")
        guides.run(store, "remora keygen cluster.key", "remora keygen cache.key --from cluster.key --role cache")
        self.bootstrap(store)
        create(store, "data", {"shard": "rows" * 1000})
        [start] = guides.commands("guides/cache.md", "Cache groups")
        cache.launch(start, {"tcp://0.0.0.0:7410": cache.endpoint, "tcp://store1:7410": store.endpoint, "/data": f"{cache.directory}/data"})
        cache.cli("wait", "--mount", f"{cache.directory}/data")
        self.assertEqual(guides.run(cache, "cat data/shard"), "rows" * 1000)
        self.assertCountEqual([member["cache_group"] for member in ask(cache, "cluster", "members")["members"]], ["", "train"])


class Safety(unittest.TestCase):
    def test_example_addresses_and_administration_are_refused(self):
        for heading in "Three storage nodes at once", "systemd":
            self.assertRaisesRegex(AssertionError, "must not run", guides.shell, guides.commands("guides/operations.md", heading)[0])


if __name__ == "__main__":
    unittest.main()
