"""`remora key list` and `remora key revoke` on real nodes."""
import hashlib
import json
import os
import shutil
import unittest

import remora

REFUSED = "its credential has been revoked"


def derive(cluster, name, role="cache", issuer=None):
    """Returns the new credential's file and id."""
    path = os.path.join(cluster.directory, name + ".key")
    made = remora.run("keygen", path, "--from", issuer or cluster.key, "--role", role, "--name", name, "--json", check=True)
    return path, json.loads(made.stdout)["id"]


def listing(node):
    return json.loads(node.cli("key", "list", "--json").stdout)


def revoked_on(node):
    return {revocation["id"] for revocation in listing(node)["revocations"]}


def revoke(node, *arguments, check=0):
    return json.loads(node.cli("key", "revoke", *arguments, "--json", check=check).stdout)


def wait_listed(node, count):
    remora.wait_for("all nodes are listed", lambda: sum(len(key["nodes"]) for key in listing(node)["keys"]) == count)


def use_key(node, path):
    node.arguments[node.arguments.index("--key") + 1] = path


class Keys(unittest.TestCase):
    def wait_refused(self, node, by):
        remora.wait_for(f"{by.name} refuses {node.name}", lambda: f"{by.endpoint} refuses this node: {REFUSED}" in node.tail(1 << 20))

    def test_a_revocation_ends_a_credential_and_those_derived_from_it(self):
        cluster = remora.Cluster(1)
        team, team_id = derive(cluster, "team")
        job, job_id = derive(cluster, "job", issuer=team)
        other, _ = derive(cluster, "other")
        voter, worker, bystander = cluster[1], cluster.add("worker", key=job), cluster.add("bystander", key=other)
        with cluster:
            voter.cli("volume", "create", "v")
            worker.cli("put", "v", "-", "/before", input=b"1")
            wait_listed(voter, 3)
            keys = {key["name"]: key for key in listing(voter)["keys"]}
            self.assertEqual({name: key["nodes"] for name, key in keys.items()}, {"": ["n1"], "team": [], "job": ["worker"], "other": ["bystander"]})
            self.assertEqual((keys["job"]["id"], keys["job"]["issuer"], keys[""]["role"]), (job_id, team_id, "cluster"))
            self.assertEqual(remora.run("key", "list", job, check=True).stdout.decode().split()[:3], [job_id, "job", "cache"])

            result = revoke(voter, team_id[:8])
            self.assertEqual((sorted(result["confirmed"]), result["excluded"]), (["bystander", "n1"], ["worker"]))
            self.wait_refused(worker, by=voter)
            refusal = worker.cli_answered("put", "v", "-", "/after", "--timeout", "1", input=b"2", check=7)
            self.assertIn(b"has been revoked", refusal.stderr)
            findings = json.loads(remora.run("doctor", "--json", "--socket", worker.socket).stdout)["findings"]
            self.assertEqual({finding["check"] for finding in findings} & {"join", "cluster", "voters", "peers"}, {"join"})
            remora.wait_for("doctor gives the remedy", lambda: b"a new key file" in remora.run("doctor", "--json", "--socket", worker.socket).stdout)
            self.assertEqual(bystander.cli("ls", "v").stdout, b"before\n")
            self.assertRegex(bystander.cli("key", "list").stdout.decode(), f"{team_id} +team +revoked")

            worker.kill()  # The credential is revoked, and the node is not.
            use_key(worker, other)
            worker.start().cli("put", "v", "-", "/again", input=b"3")

    def test_an_expiry_is_a_problem_only_of_the_node_that_has_the_credential(self):
        cluster = remora.Cluster(1)
        expired = os.path.join(cluster.directory, "expired.key")
        remora.run("keygen", expired, "--from", cluster.key, "--role", "cache", "--expires", "500ms", check=True)
        guest, bystander = cluster.add("guest", key=derive(cluster, "guest")[0]), cluster.add("bystander")
        with cluster:
            cluster[1].cli("volume", "create", "v")
            wait_listed(bystander, 3)
            guest.kill()
            use_key(guest, expired)
            guest.start()

            refusal = f"refused the peer at {guest.endpoint}: its credential has expired"
            remora.wait_for("the bystander dials the guest", lambda: refusal in bystander.tail(1 << 20))
            self.assertNotIn(b"expired", remora.run("doctor", "--json", "--socket", bystander.socket).stdout)

            self.assertIn(b"credential has expired", guest.cli_answered("ls", "v", "--timeout", "1", check=7).stderr)
            self.assertRegex(guest.cli("status", check=1).stdout.decode(), "problems +this node's credential has expired")

    def test_it_survives_a_crash_and_reaches_nodes_that_were_away(self):
        cluster = remora.Cluster(1)
        stolen, stolen_id = derive(cluster, "stolen")
        _, lost_id = derive(cluster, "lost")
        voter, away = cluster[1], cluster.add("away")
        with cluster:
            wait_listed(voter, 2)
            away.stop()
            self.assertEqual(revoke(voter, stolen)["offline"], ["away"])
            voter.kill()
            self.assertEqual(revoke(away.start(), lost_id, "--force")["confirmed"], ["away"])  # A revocation needs no quorum.
            away.kill()
            self.wait_refused(cluster.add("thief", key=stolen).start(), by=voter.start())
            away.start()
            remora.wait_for("both nodes have both revocations", lambda: revoked_on(away) == revoked_on(voter) == {stolen_id, lost_id})

            away.kill()
            os.truncate(os.path.join(away.data, "REVOKED"), 100)
            self.assertIn(b"copy that file from another node", remora.run(*away.command()[1:]).stderr)
            shutil.copy(os.path.join(voter.data, "REVOKED"), away.data)
            away.start()

    def test_what_is_refused(self):
        cluster = remora.Cluster(3)
        files, ids = zip(*(derive(cluster, node.name, "voter") for node in cluster.nodes))
        for node, path in zip(cluster.nodes, files):
            use_key(node, path)
        signed = ("--from", cluster.key)
        with cluster:
            def refused(code, words, *arguments):
                self.assertIn(words, cluster[1].cli("key", "revoke", *arguments, check=code).stderr.decode())

            wait_listed(cluster[1], 3)
            refused(2, "not a credential's id", "n2")
            refused(2, "matches no credential", "01234567")
            refused(2, "rotate it", listing(cluster[1])["keys"][0]["id"], "--force", *signed)
            refused(2, "rotate it", cluster.key, *signed)
            foreign = os.path.join(cluster.directory, "foreign")
            remora.run("keygen", foreign, check=True)
            refused(2, "no node of this cluster uses", derive(cluster, "alien", issuer=foreign)[0], *signed)
            with open(foreign, "a") as both, open(files[1]) as second:
                both.write(second.read())
            refused(2, "has several keys", foreign, *signed)
            refused(2, "this node depends on", ids[0], *signed)
            refused(7, "this node does not have it", ids[1])
            refused(7, "a different one", ids[1], "--from", files[0])
            cluster[1].cli("volume", "create", "single", "--voters", "1")
            cluster[1].cli("volume", "voters", "single", "--set", "n2")
            refused(2, 'volume "single" may have no majority', ids[1], *signed)
            self.assertEqual(revoked_on(cluster[1]), set())

            self.assertEqual(revoke(cluster[1], ids[2], *signed)["excluded"], ["n3"])
            cluster[1].cli("put", "single", "-", "/f", input=b"1")
            refused(2, "the control log may have no majority", ids[1], *signed)
            self.assertEqual(revoke(cluster[1], ids[1], "--force", *signed)["confirmed"], ["n1"])

    def test_scopes_are_listed_and_a_scoped_voter_is_reported(self):
        cluster = remora.Cluster(1)
        nodes = {}
        for role, scope in ("cache", ["--volume", "v:ro", "--volume", "later"]), ("voter", ["--volume", "v"]):
            key = os.path.join(cluster.directory, role + ".key")
            remora.run("keygen", key, "--from", cluster.key, "--role", role, *scope, check=True)
            nodes[role] = cluster.add(role, key=key)
        with cluster:
            cluster[1].cli("volume", "create", "v")
            wait_listed(cluster[1], 3)
            self.assertIn(f" v:ro,#{hashlib.sha256(b'later').hexdigest()[:8]} ", cluster[1].cli("key", "list").stdout.decode())
            self.assertIn(b"node voter has a storage node's credential with --volume", remora.run("doctor", "--json", "--socket", cluster[1].socket).stdout)
            wait_listed(nodes["cache"], 3)
            self.assertRegex(nodes["cache"].cli("key", "list").stdout.decode(), " voter +hidden ")

    def test_a_scoped_cache_writes_large_files_that_another_volume_has_too(self):
        cluster = remora.Cluster(1)
        key, path = (os.path.join(cluster.directory, name) for name in ("scoped.key", "sparse"))
        remora.run("keygen", key, "--from", cluster.key, "--role", "cache", "--volume", "v", check=True)
        voter, cache = cluster[1], cluster.add("cache", key=key)
        with cluster, open(path, "wb", buffering=0) as file:
            for offset in 0, 1 << 30:  # two pages, each with more chunks than a voter requests at once
                os.pwrite(file.fileno(), os.urandom(10 << 20), offset)
            for volume in "v", "other":
                voter.cli("volume", "create", volume)
            voter.cli("put", "other", path, "/file")
            os.pwrite(file.fileno(), b"changed", 0)
            cache.cli("put", "v", path, "/file")
            voter.cli("volume", "verify", "v")


if __name__ == "__main__":
    unittest.main(verbosity=2)
