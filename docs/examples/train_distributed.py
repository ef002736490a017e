"""Trains on several nodes, and publishes each checkpoint of torch.distributed.checkpoint as one commit (docs/guides/training.md)."""
from __future__ import annotations

import argparse
import secrets
import shutil
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import remora
import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict

parser = argparse.ArgumentParser()
parser.add_argument("volume")
parser.add_argument("directory", type=Path, help="where the volume is mounted")
parser.add_argument("--steps", type=int, default=100)
parser.add_argument("--every", type=int, default=10, help="steps between checkpoints")
parser.add_argument("--keep", type=int, default=3, help="checkpoints that stay in the volume")
parser.add_argument("--async-save", action="store_true", help="continue to train while a checkpoint is written and published")


class Checkpoints:
    def __init__(self, volume: remora.Volume, directory: Path, keep: int) -> None:
        self.volume, self.directory, self.keep = volume, directory, keep
        self.ranks = dist.new_group(backend="gloo")  # async_save must not interleave its collectives with those of training.
        self.publisher = ThreadPoolExecutor(max_workers=1)
        self.pending: Future[None] | None = None
        launch = [secrets.token_hex(8)]  # It keeps surviving ranks of an earlier launch out of this job's groups.
        dist.broadcast_object_list(launch, src=0)
        self.launch = launch[0]

    def path(self, step: int) -> Path:
        return self.directory / f"step-{step:08}"

    def load(self, state: dict[str, Any]) -> int:
        """Loads the latest checkpoint into `state`, and returns its step, or 0 if there is none."""
        # The handle lists what is committed, whereas the mount may also show leftovers of an interrupted checkpoint.
        published = [entry.path for entry in self.volume.listdir("/") if entry.path.startswith("step-")]
        latest = [max((int(name.removeprefix("step-")) for name in published), default=0)]
        dist.broadcast_object_list(latest, src=0)  # The ranks may see different commits.
        if latest[0] > 0:
            self.volume.reload()
            dcp.load(state, checkpoint_id=self.path(latest[0]), process_group=self.ranks)
        return latest[0]

    def publish(self, step: int) -> None:
        if dist.get_rank() == 0:  # The old checkpoints disappear in the commit in which the new one appears.
            for old in sorted(self.directory.glob("step-*"))[: -self.keep]:
                shutil.rmtree(old)
        self.volume.commit(group=f"{self.launch}-{step}")  # WORLD_SIZE and RANK give the size and the rank.
        print(f"published step {step}", flush=True)

    def save(self, state: dict[str, Any], step: int) -> None:
        dcp.save(state, checkpoint_id=self.path(step), process_group=self.ranks)
        self.publish(step)

    def async_save(self, state: dict[str, Any], step: int) -> None:
        self.wait()  # Otherwise the previous commit could include files of this checkpoint.
        written = dcp.async_save(state, checkpoint_id=self.path(step), process_group=self.ranks)

        def publish_when_written() -> None:
            written.result()
            self.publish(step)

        self.pending = self.publisher.submit(publish_when_written)

    def wait(self) -> None:
        if self.pending is not None:
            self.pending.result()


def main() -> None:
    arguments = parser.parse_args()
    dist.init_process_group("gloo")
    torch.manual_seed(1)
    model = torch.nn.parallel.DistributedDataParallel(torch.nn.Linear(4, 1))
    optimizer = torch.optim.SGD(model.parameters(), lr=0.02, momentum=0.5)
    checkpoints = Checkpoints(remora.Volume.from_name(arguments.volume), arguments.directory, arguments.keep)
    save = checkpoints.async_save if arguments.async_save else checkpoints.save

    def state() -> dict[str, Any]:
        return dict(zip(("model", "optimizer"), get_state_dict(model, optimizer)))

    saved = state()
    if done := checkpoints.load(saved):
        set_state_dict(model, optimizer, model_state_dict=saved["model"], optim_state_dict=saved["optimizer"])
        print(f"resuming after step {done}", flush=True)

    for step in range(done + 1, arguments.steps + 1):
        x = torch.randn(100, 4, generator=torch.Generator().manual_seed(step * dist.get_world_size() + dist.get_rank()))
        torch.nn.functional.mse_loss(model(x), x.sum(dim=1, keepdim=True)).backward()
        optimizer.step()
        optimizer.zero_grad()
        if step % arguments.every == 0:
            save(state(), step)
    checkpoints.wait()
    dist.destroy_process_group()


if __name__ == "__main__":
    main()
