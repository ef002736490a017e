"""A PyTorch job writes a log with tensorboardX. From its start until after its first minute, each of its checkpoints
must reach another node within two background intervals.

The node's own timer measures the intervals, so a busy machine does not fail the test: the job also appends to a file in
a second volume, where each interval makes one commit."""
import itertools
import time
from multiprocessing.connection import Connection

import remora
from forked_jobs import forked, read_step, under_run
from preemptions import serialize
from torch_model import TorchModel

DURATION_S = 70
STEP_S = 0.1
INTERVALS_MAX = 2


def train(test: Connection, runs: str, clock: str) -> None:
    """Saves a checkpoint whenever the test asks for one."""
    from tensorboardX import SummaryWriter

    model = TorchModel()
    with SummaryWriter(runs, flush_secs=1) as events, open(f"{clock}/ticks", "ab", buffering=0) as ticks:
        for step in itertools.count():
            events.add_scalar("loss", 1 / (step + 1), step)
            events.flush()
            ticks.write(b"tick\n")

            if not test.poll(STEP_S):
                continue
            if test.recv() == "stop":
                return
            model.train()
            model.save(f"{runs}/last.pt")
            test.send(model.step)


def count_ticks(voter: remora.Node) -> int:
    with voter.api() as api:
        return len(api.call("volume.history", name="clock", path="ticks", limit=1000)["versions"])


def wait_for_arrival(voter: remora.Node, model: TorchModel, step: int) -> None:
    first, deadline = count_ticks(voter), time.monotonic() + remora.READY_S
    while True:
        # The first tick only ends the interval in which the checkpoint was saved.
        whole_intervals = count_ticks(voter) - first - 1
        if read_step(voter, "runs", model) == step:
            return
        assert whole_intervals < INTERVALS_MAX, f"step {step} has not arrived after {whole_intervals} background intervals"
        assert time.monotonic() < deadline, "the node makes no background commits"
        time.sleep(STEP_S)


def main() -> None:
    with remora.Cluster(1) as cluster:
        voter, model = cluster[1], TorchModel()
        worker = cluster.add("worker", "--background-commit", "2").start()
        worker.wait_cluster()
        for volume in "runs", "clock":
            voter.cli("volume", "create", volume)
        voter.cli("put", "runs", "-", "last.pt", input=serialize(model))

        with (under_run(worker, "runs") as runs, under_run(worker, "clock") as clock,
              forked(train, runs, clock) as (process, job)):
            delays_s: list[float] = []
            while sum(delays_s) < DURATION_S:
                job.send("save")
                step, saved = job.recv(), time.monotonic()
                wait_for_arrival(voter, model, step)
                delays_s.append(time.monotonic() - saved)

            assert b"tfevents" in voter.cli("ls", "runs").stdout, "the log does not arrive while its job runs"
            job.send("stop")
            process.join(remora.READY_S)
        print(f"{len(delays_s)} checkpoints have arrived, the slowest after {max(delays_s):.1f} s")


if __name__ == "__main__":
    main()
