"""A head and two workers on three nodes load a sharded model while its tag moves and the nodes restart."""
import concurrent.futures
import importlib.util
import itertools
import multiprocessing
import os
import random
import signal
import unittest

import remora
from mounting import FUSE
from restarts import Service, needs_resend

LOADS = 100
VERSIONS = 4


def save(directory, version):
    """Every weight is the version's number."""
    import transformers
    config = transformers.LlamaConfig(vocab_size=512, hidden_size=64, intermediate_size=256, num_hidden_layers=2, num_attention_heads=2)
    model = transformers.LlamaForCausalLM(config)
    for weights in model.parameters():
        weights.data.fill_(version)
    model.save_pretrained(f"{directory}/llama", max_shard_size="150KB")


def load(release):
    import transformers
    model = transformers.LlamaForCausalLM.from_pretrained(f"{release}/llama")
    return {value.item() for weights in model.parameters() for value in weights.data.aminmax()}


def resolve(mount):
    release = os.path.realpath(f"{mount}/@current", strict=True)
    return os.path.basename(release), os.open(release, os.O_RDONLY)


@unittest.skipUnless(FUSE and importlib.util.find_spec("transformers"), "needs /dev/fuse and transformers")
class Model(unittest.TestCase):
    def start_ranks(self):
        """The processes are forked after the slow import, and serve all loads."""
        ranks = [self.enterContext(concurrent.futures.ProcessPoolExecutor(1, multiprocessing.get_context("fork"))) for _ in range(3)]
        for rank in ranks:
            rank.submit(os.getpid).result()
        return ranks

    @needs_resend
    @remora.full("300 loads that race with deploys and restarts")
    def test_all_ranks_always_get_one_version(self):
        os.environ.update(HF_HUB_OFFLINE="1", HF_HUB_DISABLE_PROGRESS_BARS="1", OMP_NUM_THREADS="1")
        cluster = self.enterContext(remora.Cluster(3))
        cluster[1].cli("volume", "create", "v")
        for version in range(VERSIONS):
            save(f"{cluster.directory}/{version}", version)
        self.assertGreater(len(os.listdir(f"{cluster.directory}/0/llama")), 6)
        ranks = self.start_ranks()
        services = [Service(cluster.add(name, "--deploy-grace", "0")) for name in ("head", "worker1", "worker2")]
        mounts = [f"{cluster.directory}/{service.node.name}-model" for service in services]
        versions, named = itertools.cycle(range(VERSIONS)), {}

        def deploy(*_):
            version = next(versions)
            cluster[1].cli("put", "v", f"{cluster.directory}/{version}/.", "/", "--force")
            cluster[1].cli("tag", "v", "production", "--force")
            with cluster[1].api() as api:
                named["@" + api.call("tag.followers", name="v", tag="production")["tree"]] = version

        def restart(number):
            if number < len(services):
                services[number].restart(random.choice([signal.SIGKILL, signal.SIGTERM]))
            else:
                cluster[number - 2].kill()
                cluster[number - 2].start().wait_cluster()

        deploy()
        for service, mount, options in zip(services, mounts, (["--follow=warm"], ["--follow"], [])):  # The last worker never switches.
            service.node.cli("mount", "v@production", mount, *options)
        names = set()
        for i in range(LOADS):
            name, kept = ranks[0].submit(resolve, mounts[0]).result()
            if i % 2 == 0:
                deploy()
            loads = [rank.submit(load, f"{mount}/{name}") for rank, mount in zip(ranks, mounts)]
            (restart if i % 4 == 0 else deploy)(i // 4 % 6)
            self.assertEqual([one.result() for one in loads], [{named[name]}] * 3, f"load {i}")
            ranks[0].submit(os.close, kept).result()
            names.add(name)
        self.assertGreater(len(names), LOADS // 4)


if __name__ == "__main__":
    unittest.main()
