"""Only an operator decides what the nodes' credentials read. The bucket and the Hub record every request."""
import functools
import os
import re
import shutil
import subprocess
import unittest
from collections.abc import Callable

import buckets
import hub_server
import remora
from csi import MANY_WRITERS, NEEDS, Failure, Machine
from mounting import FUSE
from origins import TOKEN, OriginCluster
from queries import ask, origins_of
from shared_mounts import at_once, read

READER, WRITER = 54321, 54322
FORBIDDEN = "s3://bucket/secret", "s3://bucket/open-secret", "s3://bucket", "s3://secret", "hf://owner/secret"


def fill(cluster):
    cluster.put({"open/f": b"open", "open/inner/f": b"inner", "secret/f": b"secret", "open-secret/f": b"secret"})
    cluster.hub.publish("owner/secret", {"f": b"gated"}, gated=True, tokens=[TOKEN])


def derive(cluster, name, *options, issuer=None):
    path = f"{cluster.directory}/{name}.key"
    remora.run("keygen", path, "--from", issuer or cluster.key, "--role", "cache", *options, check=True)
    return path


class Access(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(OriginCluster(1, ["--allow", f"uid:{READER}=open:ro uid:{WRITER}=*"]))
        cls.voter, cls.top = cls.cluster[1], f"{cls.cluster.directory}/top"
        os.chmod(cls.cluster.directory, 0o755)
        cls.program = shutil.copy(remora.REMORA, cls.cluster.directory)
        fill(cls.cluster)
        cls.cluster.create("open")
        cls.cluster.create("hidden", url="s3://bucket/open/inner")
        cls.team = derive(cls.cluster, "team", "--volume", "open:ro", "--volume", "mine")
        cls.member = derive(cls.cluster, "member", "--volume", "open:ro", "--volume", "mine", issuer=cls.team)
        cls.scoped = cls.cluster.add_cache("scoped", key=cls.member)

    def tearDown(self):
        self.assertEqual(origins_of(self.voter), ["s3://bucket/open", "s3://bucket/open/inner"])
        self.assertEqual([request for request in self.cluster.hub.requests if "Authorization" in request.headers], [])
        for request in self.cluster.proxy.requests:
            self.assertRegex(request.target, "^/bucket/open/|prefix=open(/|%2F)")

    def as_user(self, user):
        def cli(*words, check=0):
            result = subprocess.run([self.program, "--socket", self.voter.socket, *words], cwd="/", user=user, group=user, extra_groups=[],
                                    capture_output=True, check=False)
            self.assertEqual(result.returncode, check, (words, result.stderr))
            return result
        return cli

    def check_confinement(self, cli, advice=b"volume create NAME --origin"):
        def attempt(url):
            cli("volume", "create", "mine", "--origin", url, check=7)
            self.assertIn(advice, cli("mount", url, self.top, check=7).stderr)

        at_once(attempt, FORBIDDEN)
        cli("cat", "s3://bucket/open/../secret/f", check=2)
        cli("cat", "s3://bucket/open/%2E%2E/secret/f", check=1)
        cli("volume", "set", "open", "--refresh", "1s", check=7)
        cli("volume", "set", "open", "--trust", "1" * 32, check=7)
        self.assertEqual(cli("cat", "s3://bucket/open/inner/f").stdout, b"inner")

    @unittest.skipUnless(os.geteuid() == 0, "only root can become another user")
    def test_users_whom_the_policy_restricts(self):
        for user in READER, WRITER:
            self.check_confinement(self.as_user(user))
        self.as_user(READER)("refresh", "open", check=7)
        self.assertNotIn(b"hidden", self.as_user(READER)("volume", "info", "s3://bucket/open/inner").stdout)

    def test_cache_credentials(self):
        self.check_confinement(self.scoped.cli)
        self.assertEqual(origins_of(self.scoped), ["s3://bucket/open"])
        self.check_confinement(self.cluster.add_cache("unscoped", key=derive(self.cluster, "unscoped")).cli, b"run `remora up --origin-prefixes ")

    def test_no_url_or_parameter_selects_an_endpoint(self):
        other = self.enterContext(hub_server.Hub())
        host = other.url.removeprefix("http://")
        for url in (other.url, f"s3://{host}/bucket", f"s3://id:password@{host}/x", f"s3://bucket?endpoint={other.url}", f"hf://{host}/o/n",
                    f"hf://o/n@{other.url}", "hf://o/n@..%2F..%2Fx", "hf://models/datasets/n", "s3://", "hf://", "s3://bucket//x", "s3://bucket/a\nb",
                    "s3://bucket" + "/x" * 300, "s3://bucket" + "/x" * 3000):
            self.assertNotIn(b"password", self.voter.cli("volume", "create", "mine", "--origin", url, check=2).stderr)
        with self.voter.api() as api:
            api.call("volume.create", name="api", origin="s3://bucket/open/api", endpoint=other.url)
        self.cluster.put({"open/api/f": b"1", "open/cli/f": b"1"})
        self.voter.cli("volume", "create", "cli", "--origin", "s3://bucket/open/cli", env=buckets.environment(other.url))
        for name in "api", "cli":
            self.cluster.refresh(name)
            self.assertEqual(ask(self.voter, "volume", "delete", "-y", name)["origin"]["endpoint"], self.cluster.endpoint)
        self.assertEqual(other.requests, [])

    def test_doctor_advises_the_trust_that_allows_fan_out(self):
        def advice():
            return re.search(r"(?s)volume open has no fan-out[^\n]*: scoped\n.*?`remora (.*?)`", self.voter.cli("doctor", check=None).stdout.decode())

        command = remora.wait_for("doctor gives no advice", advice)[1]
        self.assertIn(b"first scoped credential", self.voter.cli("volume", "set", "open", "--trust", self.member, check=2).stderr)
        self.voter.cli(*command.split())
        self.assertIsNone(advice())
        self.voter.cli("volume", "set", "open", "--distrust", self.team)
        remora.wait_for("the credential is still trusted", advice)

    def test_unauthenticated_transfers_are_refused(self):
        with OriginCluster(1, ["--data-plain"], endpoint=self.cluster.endpoint) as plain:
            self.assertIn(b"--data-plain", plain[1].cli("mount", "s3://bucket/open", self.top, check=2).stderr)


@unittest.skipUnless(os.geteuid() == 0, "only root can become another user")
class UrlGrants(unittest.TestCase):
    """Each grant names s3://bucket/open, and the cluster also has a volume for the whole bucket."""

    def setUp(self) -> None:
        self.cluster = self.enterContext(OriginCluster(1, ["--allow", f"uid:{READER}=s3://bucket/open/"]))
        fill(self.cluster)
        self.cluster.create("whole", url="s3://bucket")
        self.cluster.create("sibling", url="s3://bucket/open-secret")

    def check_confined(self, run: Callable[..., subprocess.CompletedProcess[bytes]]) -> None:
        self.assertEqual(run("cat", "s3://bucket/open/inner/f").stdout, b"inner")
        for words in ("s3://bucket/secret/f",), ("s3://bucket/open-secret/f",), ("whole", "open/f"), ("sibling", "f"):
            refused = run("cat", *words)
            self.assertEqual((refused.returncode != 0, refused.stdout), (True, b""), words)

    def test_an_invitation_gives_its_url_a_volume(self) -> None:
        home = {"HOME": self.cluster.directory, "XDG_STATE_HOME": self.cluster.directory, "REMORA_SOCKET": self.cluster[1].socket}
        line = remora.run("invite", "--volume", "s3://bucket/open", env={**os.environ, **home}, check=True).stdout
        with open(os.open(key := f"{self.cluster.directory}/token", os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            file.write(line.split()[1])

        cache = self.cluster.add_cache("invited", key=key)
        self.check_confined(functools.partial(cache.cli, check=None))
        self.assertIn(b"s3://bucket/open", self.cluster[1].cli("key", "list").stdout)
        if FUSE:
            top = f"{self.cluster.directory}/top"
            self.assertEqual(cache.cli("run", "-v", f"s3://bucket/open:{top}", "--", "cat", f"{top}/f").stdout, b"open")

    def test_a_credential_covers_a_new_volume_at_once(self) -> None:
        """The cache is asked before its next periodic copy of the registry."""
        cache = self.cluster.add_cache("granted", key=derive(self.cluster, "granted", "--volume", "s3://bucket/open"))
        with self.cluster[1].api() as voter, cache.api() as api:
            for name in "a", "b", "c":
                volume = voter.call("volume.create", name=name, origin=f"s3://bucket/open/{name}")
                self.assertEqual(api.call("volume.info", name=name, reload=False)["id"], volume["id"])

        for name in "sibling", "unused":
            self.assertIn(b"credential may not access", cache.cli("ls", name, check=7).stderr)

    def test_a_rule_covers_a_later_volume_of_any_name(self) -> None:
        os.chmod(self.cluster.directory, 0o755)
        program = shutil.copy(remora.REMORA, self.cluster.directory)
        self.cluster.create("later", url="s3://bucket/open/inner")

        def run(*words: str) -> subprocess.CompletedProcess[bytes]:
            return subprocess.run([program, "--socket", self.cluster[1].socket, *words], user=READER, group=READER, extra_groups=[], cwd="/",
                                  capture_output=True, check=False)

        self.check_confined(run)


@NEEDS
class Pods(unittest.TestCase):
    def test_a_grant_or_a_secret_names_the_url_of_an_inline_volume(self) -> None:
        machine = self.enterContext(Machine("--allow=team=s3://bucket/open", make_cluster=OriginCluster))
        fill(machine.cluster)
        machine.cluster.create("open")
        machine.cluster.create("sibling", url="s3://bucket/open-secret")
        secret = {"cluster.key": read(derive(machine.cluster, "pod", "--volume", "s3://bucket/open")).decode()}

        for options in {"inline": "team"}, {"inline": "other", "secret": secret}:
            target = machine.publish(volume="s3://bucket/open", read_only=True, **options)
            self.assertEqual(read(f"{target}/f"), b"open")
            machine.unpublish(target)
            for volume in "s3://bucket/open-secret", "sibling":
                self.assertRaisesRegex(Failure, "PERMISSION_DENIED", machine.publish, volume=volume, read_only=True, **options)
        self.assertRaisesRegex(Failure, "PERMISSION_DENIED", machine.publish, volume="s3://bucket/open", read_only=True, inline="other")

    def test_only_a_persistent_volume_adds_an_origin(self):
        machine = self.enterContext(Machine("--allow=team=*", make_cluster=OriginCluster))
        cluster = machine.cluster
        fill(cluster)
        secret = {"cluster.key": read(derive(cluster, "pod", "--volume", "inner:ro")).decode()}
        for url in FORBIDDEN:
            for options in {"inline": "team"}, {"inline": "team", "csi.storage.k8s.io/ephemeral": "false"}, {"inline": "team", "secret": secret}:
                self.assertRaisesRegex(Failure, "PERMISSION_DENIED: an inline volume", machine.publish, volume=url, **options)
            self.assertRaisesRegex(Failure, "NOT_FOUND", machine.publish, volume=url, secret=secret)
        for key in "endpoint", "profile", "origin":
            self.assertRaisesRegex(Failure, "is unknown", machine.publish, volume="s3://bucket/open", **{key: cluster.endpoint})
        self.assertEqual((origins_of(machine.voter), cluster.proxy.requests, cluster.hub.requests), ([], [], []))

        cluster.create("filtered", "--include", "f", url="s3://bucket/open")
        self.assertRaisesRegex(Failure, "FAILED_PRECONDITION: volume filtered has only", machine.publish, volume="s3://bucket/open", secret=secret)
        attributes = {"volume": "s3://bucket/open", "subPath": "inner", "mode": MANY_WRITERS}
        targets = [machine.publish(**attributes), machine.publish(volume="s3://bucket/open/inner"), machine.publish(volume="hf://owner/secret")]
        self.assertRaisesRegex(Failure, "PERMISSION_DENIED", machine.publish, **attributes, secret=secret)
        cluster.create("inner", url="s3://bucket/open/inner")
        targets += [machine.publish(volume="inner", inline="team") for _ in range(2)]
        self.assertEqual([read(f"{target}/f") for target in targets], [b"inner", b"inner", b"gated", b"inner", b"inner"])
        for target in targets:
            self.assertRaisesRegex(OSError, "Read-only", os.mkdir, f"{target}/d")
        machine.publish(targets[1], volume="s3://bucket/open/inner")  # A restarted kubelet repeats its calls.
        machine.publish(targets[3], volume="inner", inline="team")
        self.assertRaisesRegex(Failure, "ALREADY_EXISTS", machine.publish, targets[0], volume="s3://bucket/open")
        self.assertRaisesRegex(Failure, "contains no files", machine.publish, volume="s3://bucket/late")
        cluster.put({"late/f": b"1"})
        targets.append(machine.publish(volume="s3://bucket/late"))
        cluster.put({"late/f": b"2"})
        targets.append(machine.publish(volume="s3://bucket/late"))
        self.assertEqual(read(f"{targets[-1]}/f"), b"2")
        self.assertRaisesRegex(Failure, "contains no files", machine.publish, volume="s3://bucket/late", subPath="typo")
        for target in targets:
            machine.unpublish(target)
        machine.wait_clean()


if __name__ == "__main__":
    unittest.main()
