"""`remora invite` and `remora up --join TOKEN`, as an ordinary user on machines of a network."""
# Labels: gate long
import os
import re
import unittest

import hub_server
import remora
from up_fleet import PATIENT, Fleet

FUSE = os.environ.get("REMORA_FUSE") == "1" and os.path.exists("/dev/fuse")
JOB = """n=0
until [ -e stop ]; do
    n=$((n + 1)); echo $n >m/new; mv m/new m/step; echo $n >steps; sleep 0.2
done"""


class Growth(Fleet):
    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_trial_becomes_a_cluster_that_outlives_its_first_machine(self):
        first, second, third = self.first, self.add("second"), self.add("third")
        cache = self.add("cache", self.network.site())
        first.sh(f"""remora up; remora volume create runs; head -c 3M /dev/urandom >weights
            remora put runs weights /; mkdir m
            (set +e; remora run -v runs:$PWD/m -- sh -ec '{JOB}'; echo $? >status) >job 2>&1 &""")
        first.wait_for("test -s steps")
        self.assertEqual(set(re.findall(r"(\S+):\d+ ", first.sh("ss -Hltn"))), {"127.0.0.1"})

        said = first.sh("remora invite --storage")
        self.assertIn("now on the network", said)
        backup = first.sh("cat " + re.search(r"Back up the cluster key.*\n *(\S+)", said)[1])
        for machine in second, third:
            machine.sh(f"{said.splitlines()[-1]} {PATIENT}")
        first.wait_for("remora status | grep -E 'copying data|1 node failure'")
        for_caches = self.invite(first)
        cache.sh(for_caches)
        for machine in first, second, third:
            remora.wait_for("three voters", lambda: machine.json("remora status")["survives"] == 1)

        first.sh("test ! -e status; touch stop")
        first.wait_for("test -s status")
        self.assertEqual(first.sh("cat status"), "0\n", first.sh("cat job"))
        expected = first.sh("cat steps; sha256sum <weights")
        first.power_off()

        for machine in second, third, cache:
            read = machine.sh(f"remora cat runs step {PATIENT}; remora cat runs weights | sha256sum")
            self.assertEqual(read, expected)
            machine.sh(f"hostname | remora put runs - /{machine.name} {PATIENT}")
        late = self.add("late")
        late.sh(self.invite(third))
        self.assertEqual(late.sh("remora cat runs cache"), "cache\n")

        # The only address in the cache's token is that of the lost machine.
        cache.power_off()
        cache.boot()
        self.assertIn("third", cache.sh(f"remora up; remora ls runs {PATIENT}"))

        revoke = "remora key revoke " + for_caches.split()[1]
        self.assertIn("--from", second.sh(revoke, check=7))
        second.sh(f"umask 077; echo '{backup}' >saved.key")
        second.wait_for(f"{revoke} --from saved.key")
        remora.wait_for("the exclusion", lambda: "revoked" in cache.sh("remora status", check=1))

    def test_caches_share_a_public_model_without_a_command_on_the_storage_node(self):
        host = self.network.host("hub")
        with host.inside():
            hub = self.enterContext(hub_server.Hub(address=host.address, cdn_address=host.address))
        hub.publish("lab/model", {"weights": b"w" * 100000})
        environment = f"export HF_ENDPOINT={hub.url}"

        # The invitation comes from a shell without the variable, which the node must keep.
        self.first.sh(f"{environment}; remora up")
        line = self.invite(self.first)
        one, other = self.add("one"), self.add("other")
        for cache in one, other:
            cache.sh(f"{environment}; {line}")

        one.sh("remora warm hf://lab/model --wait")

        hub.down = True
        self.assertIn("w" * 100000, other.sh(f"remora cat hf://lab/model/weights {PATIENT}"))


class Tokens(Fleet):
    def setUp(self):
        super().setUp()
        self.first.sh("remora up; remora volume create v; echo hello | remora put v - /f")
        self.other = self.add("other")

    def test_a_token_comes_from_any_source_and_stays_secret(self):
        token = self.first.json("remora invite")["token"]
        self.other.sh(f"""echo remora up --join {token} >line
            (printf '\\357\\273\\277'; echo '"{token}"' | fold -w 70 | sed 's/$/\\r/') >wrapped""")

        self.assertEqual(self.other.json(f"REMORA_JOIN={token} remora up {PATIENT}")["action"], "started")
        for source in token, "line", "./wrapped", "- <line":
            result = self.other.json(f"remora up {PATIENT} --join {source}")
            self.assertEqual(result["action"], "none")

        seen = self.other.sh(f"cd /proc/{result['pid']}; cat cmdline environ {result['log']}")
        seen += self.other.sh(f"remora node --join {token}", check=2)
        self.assertIn("remora up --join", seen)
        self.assertNotIn(token[20:60], seen)

    def test_no_process_shows_the_token_while_a_join_waits(self) -> None:
        line = self.invite(self.first)
        token = line.split()[1]
        self.first.sh("remora down")

        for command in line, f"remora up --join {token} {PATIENT}", f"remora up --join={token} {PATIENT}":
            self.other.sh(f"cat >join <<'END'\n{command} &\necho $! >pid\nEND\nsh join >log 2>&1")
            self.other.wait_for("cat /proc/$(cat pid)/task/*/children | grep -q .")  # It has started the node.
            seen = self.other.sh("cat /proc/$(cat pid)/cmdline; kill $(cat pid)")
            self.assertIn("--join", seen)
            self.assertNotIn(token[20:60], seen)
            self.other.sh("remora down", check=None)

    def test_a_volume_that_does_not_exist_is_named(self) -> None:
        said = self.first.sh("remora invite --volume v --volume wieghts:ro")
        self.assertEqual(re.findall(r'there is no volume "(\w+)"', said), ["wieghts"])

    def test_a_damaged_token_is_named_but_not_printed(self):
        token = self.first.json("remora invite")["token"]

        for damaged in token[:-1], token[:40], token[3:], token[:99] + token[100:]:
            said = self.other.sh(f"remora up --join {damaged}", check=2)
            self.assertIn("damaged", said)
            self.assertNotIn(token[20:40], said)
        self.assertIn("has no token", self.other.sh("echo text | remora up --join -", check=2))
        self.assertIn("cannot open", self.other.sh("remora up --join ./missing", check=2))

    def test_a_misplaced_token_is_not_printed(self):
        issued = self.first.json("remora invite")
        self.assertRegex(issued["name"], r"^cache-\d{8}-\d{6}$")

        for command in "remora up", "remora":
            said = self.other.sh(f"{command} {issued['token']}", check=2)
            self.assertIn("--join", said)
            self.assertNotIn(issued["token"][:20], said)

    def test_only_files_that_are_left_out_get_a_warning(self):
        said = self.first.sh("remora up --origin-roots $HOME; remora invite")
        self.assertIn("`remora up --origin-private`", said)

        self.assertNotIn("had before", self.other.sh(f"remora up; {self.invite(self.first)}"))

    def test_a_mistaken_invitation_leaves_the_node_on_loopback(self):
        for options in ("--storage --volume v", "--storage --expires 1d", "--volume a/b", "--expires soon",
                        "--advertise 'a b'"):
            self.first.sh(f"remora invite {options}", check=2)
        self.assertEqual(self.first.json("remora up")["endpoint"], "tcp://127.0.0.1:7410")

    def test_a_limited_cache_can_neither_do_nor_pass_on_more(self):
        self.other.sh(self.invite(self.first, "--volume v:ro"))

        self.other.wait_for("remora cat v f | grep hello")
        for command in "put v - /g </dev/null", "invite --storage", "invite --volume v":
            self.other.sh(f"remora {command}", check=7)

    def test_a_revocation_ends_the_machines_that_a_token_has_admitted(self):
        issued = self.first.json("remora invite --name gpus")
        self.assertRegex(self.first.sh("remora up --restart; remora key list"), f"{issued['id']} +gpus +cache")
        join = f"remora up --join {issued['token']} {PATIENT}"
        data = self.other.json(join)["data"]
        self.add("guest").sh(self.invite(self.other))

        revoke = f"remora key revoke {issued['id'][:8]}"
        remora.wait_for("both", lambda: self.first.json(f"{revoke} --dry-run")["excluded"] == ["other", "guest"])
        self.other.sh("remora cat v f")
        self.assertIn("other,guest", self.first.sh(revoke).splitlines()[0])
        self.assertIn("revoked", self.add("late").sh(join, check=7))

        self.assertEqual(self.other.json(self.invite(self.first))["data"], data)
        self.assertEqual(self.other.sh("remora cat v f"), "hello\n")

    def test_a_trial_store_survives_a_failed_join_and_can_be_copied_after_a_good_one(self):
        self.other.sh("remora up; remora volume create own; echo mine | remora put own - /d/f")
        revoked = self.first.json("remora invite")
        self.first.sh(f"remora key revoke {revoked['id']}")

        self.other.sh(f"remora up --join {revoked['token']} {PATIENT}", check=7)
        self.assertEqual(self.other.sh("remora cat own d/f"), "mine\n")

        said = self.other.sh(self.invite(self.first))
        self.other.sh(said.partition("To copy the volume VOL:")[2].replace("VOL", "own"))
        self.assertEqual(self.first.sh("remora cat own d/f"), "mine\n")

    def test_a_pasted_line_does_not_take_a_storage_node_away(self):
        self.assertEqual(self.first.json(self.invite(self.first))["action"], "none")

        self.other.sh("remora up")
        self.assertIn("another cluster", self.first.sh(self.invite(self.other), check=2))

    def test_a_wrong_address_is_named_and_can_be_corrected(self):
        token = self.first.json("remora invite --advertise 10.9.99.2")["token"]

        said = self.other.sh(f"remora up --join {token}", check=3)
        self.assertIn("--advertise", said)

        address = self.network.hosts["first"].add_address()
        self.other.sh(self.invite(self.first, f"--advertise {address}"))
        self.assertEqual(self.other.sh("remora cat v f"), "hello\n")

    def test_the_address_can_change_to_ipv6(self):
        self.invite(self.first)

        self.other.sh(self.invite(self.first, f"--advertise '[{self.network.hosts['first'].address6}]'"))
        self.assertEqual(self.other.sh("remora cat v f"), "hello\n")

    def test_a_lost_store_does_not_become_a_new_cluster_with_the_old_key(self):
        old = self.first.json("remora invite")

        said = self.first.sh("remora down; rm -r .local/share/remora; remora up", check=2)
        self.first.sh(re.search("new cluster with `(.*)`", said)[1])
        self.assertNotEqual(self.first.json("remora invite")["key_file"], old["key_file"])

    def test_a_renamed_machine_gets_its_node_back(self):
        line = self.invite(self.first)
        self.first.power_off()
        self.first.name = "renamed"
        self.first.boot()

        self.first.sh(re.search("back with: (.*)", self.first.sh("remora up", check=2))[1])
        self.assertIn("hello", self.other.sh(f"{line}; remora cat v f"))

        said = self.first.sh("remora down; rm -r .local/share/remora; remora up", check=2)
        self.assertIn("is its disk mounted?", said)


if __name__ == "__main__":
    unittest.main()
