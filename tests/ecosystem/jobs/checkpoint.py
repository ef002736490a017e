"""torch.distributed.checkpoint: each rank saves a shard, and then loads all of them. With --rename, rank 0 renames the directory first."""
import os
import sys

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp

dist.init_process_group("gloo")
rank, ranks = dist.get_rank(), range(dist.get_world_size())
result = []
for step in range(3):
    path = f"step-{step}"
    dcp.save({f"shard{rank}": torch.full((100_000,), 10.0 * step + rank)}, checkpoint_id="incomplete" if "--rename" in sys.argv else path)
    if "--rename" in sys.argv and rank == 0:
        os.rename("incomplete", path)
    dist.barrier()
    state = {f"shard{other}": torch.empty(100_000) for other in ranks}
    dcp.load(state, checkpoint_id=path)
    result.append([shard.mean().item() for shard in state.values()])
dist.destroy_process_group()
