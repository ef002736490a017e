"""torch.distributed.checkpoint.async_save: each rank goes on printing while its checkpoint is saved. Its output is redirected as by
`> train-RANK.log`. In the end, each rank loads all shards, and follows the log that its neighbour still has open."""
import os
import pathlib
import time

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp

SHARD = 3_000_000  # 12 MB

dist.init_process_group("gloo")
rank, ranks = dist.get_rank(), range(dist.get_world_size())
with open(f"train-{rank}.log", "wb") as log:
    os.dup2(log.fileno(), 1)
for step in range(3):
    saving = dcp.async_save({f"shard{rank}": torch.arange(SHARD) + 10.0 * step + rank}, checkpoint_id=f"step-{step}")
    for batch in range(5):
        print(f"step {step}, batch {batch}", flush=True)
        if (step, batch) == (1, 2):
            while not os.path.exists(f"step-{step}/__{rank}_0.distcp"):
                time.sleep(0.01)
            with open(os.environ["PAUSE"] + str(rank), "rb") as pause:
                pause.read()
    saving.result()
print("done", flush=True)
dist.barrier()
result = {"shards": []}
for step in range(3):
    state = {f"shard{other}": torch.empty(SHARD) for other in ranks}
    dcp.load(state, checkpoint_id=f"step-{step}")
    result["shards"].append([shard[0].item() for shard in state.values()])
neighbour = pathlib.Path(f"train-{(rank + 1) % len(ranks)}.log")
while not (text := neighbour.read_text(encoding="utf-8")).endswith("done\n"):
    time.sleep(0.2)
result["lines"] = text.count("\n")
dist.barrier()
dist.destroy_process_group()
