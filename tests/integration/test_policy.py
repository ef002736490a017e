"""Other users of the machine at a node's socket: what a rule lets them do, and that nothing else is."""
# Labels: slice
import json
import os
import shutil
import subprocess
import unittest

from mountd import in_group
from mounting import FUSE, mounted
from remora import REMORA, Api, ApiError, Cluster, free_ports, wait_for

STRANGER = 54321
GROUP = 54322


@unittest.skipUnless(os.geteuid() == 0, "only root can become another user")
class Policy(unittest.TestCase):
    def setUp(self):
        self.cluster = Cluster(1, arguments=["--allow", f"uid:{STRANGER}=logs,weights:ro,ephemeral-1:ro gid:{GROUP}=weights:ro"])
        self.addCleanup(self.cluster.close)
        # If a bucket were wrongly accepted, its requests would stay on loopback.
        self.cluster[1].environment = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{free_ports(1)[0]}", "AWS_EC2_METADATA_DISABLED": "true"}
        self.cluster.start()
        self.node = self.cluster[1]
        os.chmod(self.cluster.directory, 0o755)
        self.program = shutil.copy(REMORA, self.cluster.directory)  # where the build lies may be closed to others
        for volume in "weights", "logs", "secret":
            self.node.cli("volume", "create", volume)
            self.node.cli("put", volume, "-", "/file", input=volume.encode())

    def cli(self, *arguments, user=STRANGER, group=STRANGER, check=0, **options):
        result = subprocess.run([self.program, *arguments], env={**os.environ, "REMORA_SOCKET": self.node.socket}, cwd="/",
                                user=user, group=group, extra_groups=[], capture_output=True, check=False, **options)
        self.assertEqual(result.returncode, check, (arguments, result.stderr))
        return result

    def connect_as_stranger(self):
        """The kernel tells the node who connected, whoever that is later."""
        groups = os.getgroups()
        os.setgroups([])
        os.setegid(STRANGER)
        os.seteuid(STRANGER)
        try:
            return Api(self.node.socket)
        finally:
            os.seteuid(0)
            os.setegid(0)
            os.setgroups(groups)

    def users(self):
        return [(commit["uid"], commit["user"]) for commit in json.loads(self.node.cli("log", "logs", "--json").stdout)["commits"]]

    def last_writer(self) -> int:
        """If a background commit was faster, a sync adds a commit without changes."""
        commits = json.loads(self.node.cli("log", "logs", "--json").stdout)["commits"]
        return next(commit["uid"] for commit in commits if commit["paths"] > 0)

    def test_a_commit_names_its_caller(self):
        self.cli("put", "logs", "-", "/mine", input=b"mine")
        self.cli("tag", "logs", "first")
        self.cli("rm", "logs", "/mine")
        self.cli("restore", "logs@first")
        with self.connect_as_stranger() as api:
            api.write(api.view("logs", label="work"), "rank", b"0")
        self.cli("commit", "logs", "--label", "work", "--group", "g", "--size", "1", "--rank", "0")
        self.assertEqual(self.users(), [(STRANGER, str(STRANGER))] * 5 + [(0, "root")])
        self.assertRegex(self.node.cli("log", "logs").stdout.decode(), f"(?s)[0-9a-f]{{32}}  {STRANGER} .*[0-9a-f]{{32}}  root ")

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_only_a_writer_can_have_the_changes_of_mounts_committed(self):
        self.node.stop()
        self.node.arguments += ["--background-commit", "3600"]
        self.node.start().wait_cluster()

        for volume, causes in ("weights", ["denied"]), ("secret", []), ("logs", []):
            with mounted(self.node, volume) as top, self.connect_as_stranger() as api:
                os.unlink(f"{top}/file")
                self.assertEqual([mount["cause"] for mount in api.call("mount.publish", volume=volume)["mounts"]], causes)
                self.assertEqual(self.node.cli("ls", volume).stdout, b"" if volume == "logs" else b"file\n")
                self.node.cli("umount", top)

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_commit_of_a_mount_names_its_only_writer(self):
        place = os.path.join(self.cluster.directory, "place")

        def run(user, script):
            subprocess.run(["sh", "-c", script], cwd=place, user=user, group=user, check=True, timeout=60)

        self.node.cli("mount", "logs", place)
        self.addCleanup(self.node.cli, "umount", place)
        run(0, "mkdir -m 777 shared; sync .")
        run(STRANGER, "echo 1 > shared/a; sync .")
        self.assertEqual(self.last_writer(), STRANGER)
        run(STRANGER + 1, "rm -f shared/a")
        wait_for("the background commit", lambda: self.last_writer() == STRANGER + 1)
        self.node.cli("hold", place)
        run(STRANGER, "echo 1 > shared/b")
        run(STRANGER + 1, "echo 1 > shared/c")
        self.node.cli("hold", place, "--release")
        run(STRANGER, "sync .")
        self.assertEqual(self.last_writer(), 0)

    def test_each_may_what_a_rule_says(self):
        self.assertEqual(self.cli("cat", "weights", "/file").stdout, b"weights")
        self.assertEqual(self.cli("cat", "logs", "/file").stdout, b"logs")
        self.cli("put", "logs", "-", "/mine", input=b"mine")
        self.assertEqual(self.node.cli("cat", "logs", "/mine").stdout, b"mine")
        self.assertEqual(self.cli("cat", "weights", "/file", user=STRANGER + 9, group=GROUP).stdout, b"weights")
        names = self.cli("volume", "list").stdout.decode()
        self.assertIn("weights", names)
        self.assertNotIn("secret", names)
        self.assertNotIn("secret", self.cli("cluster", "status").stdout.decode())

    @unittest.skipUnless(FUSE, "needs /dev/fuse")
    def test_the_mount_of_another_volume_is_in_no_list(self):
        with mounted(self.node, "secret", "--commit", "manual", name="place") as top, self.connect_as_stranger() as api:
            with open(f"{top}/uncommitted", "wb") as file:
                file.write(b"1")

            for method in "view.list", "mount.list", "volume.pins", "node.conflicts", "cluster.status":
                self.assertNotIn("secret", repr(api.call(method)), method)
            self.node.cli("commit", top)

    def test_nothing_else(self):
        for arguments in (("cat", "secret", "/file"), ("ls", "secret"), ("log", "secret"), ("volume", "info", "secret"),
                          ("cat", "nowhere", "/file"), ("put", "weights", "-", "/new"), ("rm", "weights", "/file"),
                          ("volume", "create", "another"), ("volume", "rename", "-y", "logs", "mine"),
                          ("volume", "delete", "-y", "logs"), ("cluster", "init"), ("bench",)):
            said = self.cli(*arguments, check=7, input=b"x").stderr.decode()
            self.assertTrue(said.strip(), arguments)
        self.assertIn("54321", self.cli("cat", "secret", "/file", check=7).stderr.decode())
        self.cli("put", "logs", "-", "/new", user=STRANGER + 9, group=GROUP, check=7, input=b"x")
        self.cli("volume", "list", user=STRANGER + 9, group=STRANGER + 9, check=7)
        self.assertEqual(self.node.cli("cat", "weights", "/file").stdout, b"weights")

    def test_only_own_users_choose_a_bucket(self):
        self.assertIn(b"may not choose a bucket", self.cli("volume", "bucket", "logs", "s3://bucket/logs", check=7).stderr)
        self.node.cli("volume", "delete", "-y", "logs")
        for arguments in (("create", "logs"), ("clone", "weights", "logs")):
            self.assertIn(b"may not choose a bucket", self.cli("volume", *arguments, "--bucket", "s3://bucket/logs", check=7).stderr)

    def test_who_only_reads_deletes_nothing(self):
        """Neither a volume that is to end with somebody's view, nor a mount whose view everybody can name."""
        self.node.cli("volume", "create", "ephemeral-1")
        with self.connect_as_stranger() as api:
            with self.assertRaises(ApiError) as refused:
                api.call("view.open", volume="ephemeral-1", read_only=True, owns_volume=True)
            self.assertEqual(refused.exception.symbol, "DENIED")
            if not FUSE:
                return
            place = os.path.join(self.cluster.directory, "place")
            self.node.cli("mount", "weights", place)
            try:
                with self.assertRaises(ApiError):
                    api.call("mount.remove", view=bytes.fromhex(os.getxattr(place, "user.remora.view").decode()))
                self.assertEqual(os.listdir(place), ["file"])
            finally:
                self.node.cli("umount", place)

    def test_views_are_their_makers(self):
        """A labelled view of another user is neither seen nor touched, though its volume is allowed."""
        with self.node.api() as own:
            view = own.view("logs", label="shared")
            own.write(view, "/draft", b"not yet")
            own.view("logs", label="reading", read_only=True)
            ids = [view["view"] for view in own.call("view.list")["views"]]
            self.assertGreater(len(ids), 1)
            for i, last in enumerate(ids):
                self.assertEqual([view["view"] for view in own.call("view.list", after=last)["views"]], ids[i + 1 :])
            with self.connect_as_stranger() as api:
                self.assertEqual(api.call("view.list")["views"], [])
                for method, wanted, params in (("fs.read", "NOTFOUND", {"view": view, "path": "/draft", "offset": 0, "length": 9}),
                                               ("view.commit", "NOTFOUND", {"view": view}),
                                               ("view.open", "DENIED", {"volume": "logs", "label": "shared"}),
                                               ("view.open", "DENIED", {"volume": "weights", "label": "mine"})):
                    with self.assertRaises(ApiError) as said:
                        api.call(method, **params)
                    self.assertEqual(said.exception.symbol, wanted, method)
            own.commit(view)
            own.call("view.close", view=view)

    def restart_in_group(self, name: str, rules: str = "") -> None:
        self.node.stop()
        self.node.arguments[self.node.arguments.index("--allow") + 1] = rules
        self.node.start(prefix=in_group(self.cluster.directory, name, GROUP)).wait_cluster()

    def test_a_group_that_users_share_gets_nothing(self) -> None:
        self.restart_in_group("users")
        self.assertEqual(os.stat(self.node.socket).st_mode & 0o777, 0o600)
        said = self.cli("cat", "secret", "/file", group=GROUP, check=7).stderr.decode()
        self.assertIn(f"--allow 'uid:{STRANGER}=*'", said)

        # A rule for somebody else opens the socket to all users.
        self.restart_in_group("users", f"uid:{STRANGER + 1}=logs")
        self.cli("cat", "secret", "/file", group=GROUP, check=7)

        self.restart_in_group("users", f"uid:{STRANGER}=*")
        self.assertEqual(self.cli("cat", "secret", "/file", group=GROUP).stdout, b"secret")
        self.cli("volume", "delete", "-y", "secret", group=GROUP, check=7)

    def test_the_group_of_the_service_has_full_access(self) -> None:
        self.restart_in_group("remora")
        self.cli("volume", "list", check=7)
        self.cli("volume", "delete", "-y", "secret", group=GROUP)

    def test_without_rules_nobody_else_connects(self):
        with Cluster(1) as plain:
            os.chmod(plain.directory, 0o755)
            os.chmod(plain[1].socket, 0o666)  # even then
            self.node = plain[1]
            self.cli("volume", "list", check=7)


if __name__ == "__main__":
    unittest.main(verbosity=2)
