"""Opening VOL@COMMIT, and `remora show`."""
import remora
from one_node import fill, settle


def open_and_close(api, version):
    api.call("view.close", view=api.view(version, read_only=True))


def old_commit(bench):
    """100,000 files and 2,000 commits: opening an early commit on the voter and on a new cache, and showing one commit"""
    files, commits = bench.scaled(100_000), max(200, bench.scaled(2_000))  # From 200 commits on, a new cache takes an image.
    with remora.Cluster(1) as cluster, cluster[1].api() as api:
        voter = cluster[1]
        fill(voter, "v", files)
        writer, versions = api.view("v"), []
        for i in range(commits):
            api.write(writer, f"d0/f{i % 1000}", b"changed %d" % i)
            versions.append("v@" + api.commit(writer)["commit"])
        settle(voter)
        with bench.work(f"open the first of {commits:,} commits on the voter") as work:
            for _ in work.pairs():
                with work.ours(voter):
                    open_and_close(api, versions[0])
                with work.yardstick("log", voter):
                    voter.cli("log", "v")
        with bench.work(f"show one change among {files:,} files") as work:
            for _ in work.pairs():
                with work.ours(voter):
                    voter.cli("show", versions[-1])
                with work.yardstick("ls -r", voter):
                    voter.cli("ls", "-r", "v")
        with bench.work("open that commit on a new cache") as work:
            for i in work.pairs():
                cache = cluster.add(f"cache{i}").start()
                cache.wait_cluster()
                with cache.api() as reader:
                    with work.yardstick("its first view of the volume", voter, cache):
                        reader.call("volume.info", name="v")  # It waits for the whole map.
                    with work.ours(voter, cache):
                        open_and_close(reader, versions[0])
                cache.stop()


ROWS = {"old-commit": old_commit}
