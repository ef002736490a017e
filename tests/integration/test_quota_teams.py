"""Two teams share three storage nodes and a cache."""
# Labels: gate
import errno
import itertools
import json
import os
import unittest

import remora
from file_calls import write
from mounting import FUSE, mounted
from quotas import DENIED, KIB, MIB, info, write_until_refused


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class TwoTeams(unittest.TestCase):
    def test_a_job_without_end_never_fails_the_commits_of_another_team(self):
        """Both volumes have the default retention, and the job's checkpoints are four times what a storage node holds."""
        with remora.Cluster(3, arguments=["--capacity", "48M"]) as cluster:
            key = f"{cluster.directory}/teams.key"
            remora.run("keygen", key, "--from", cluster.key, "--role", "cache", "--volume=greedy", "--volume=calm", check=True)
            cluster[1].cli("volume", "create", "greedy", "--quota", "12M")
            cluster[1].cli("volume", "create", "calm")
            cache = cluster.add("cache", "--background-commit", "1", key=key).start()
            cache.wait_cluster()
            self.assertIn(b"run the command on a storage node", cache.cli("volume", "set", "greedy", "--quota", "1T", check=DENIED).stderr)

            first = os.urandom(MIB)
            cache.cli("put", "--force", "calm", "-", "/report", input=first)
            version = json.loads(cache.cli("log", "calm", "--json").stdout)["commits"][0]["commit"]
            cache.cli("put", "--force", "calm", "-", "/report", input=os.urandom(MIB))

            def commit_calmly(stop):
                for i in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                    cache.cli("put", "--force", "calm", "-", f"/result{i % 4}", input=os.urandom(100 * KIB))
                    stop.wait(0.2)

            with mounted(cache, "greedy") as top, remora.Threads(commit_calmly):
                write(f"{top}/checkpoint", os.urandom(4 * MIB))
                for step in range(48):
                    if step % 8 == 0:
                        self.assertEqual(write_until_refused(f"{top}/output")[0], errno.EDQUOT)
                    write(f"{top}/checkpoint", os.urandom(4 * MIB))
                    cache.cli("commit", top)

            self.assertLessEqual(info(cluster[1], "greedy")["quota_used"], 12 * MIB)
            self.assertEqual(cluster[1].cli("cat", f"calm@{version}", "/report").stdout, first)


if __name__ == "__main__":
    unittest.main()
