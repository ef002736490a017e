"""torch.distributed: the processes find each other through a file."""
import os

import torch
import torch.distributed as dist

dist.init_process_group("gloo", init_method=f"file://{os.path.abspath('store')}", rank=int(os.environ["RANK"]),
                        world_size=int(os.environ["WORLD_SIZE"]))
total = torch.tensor(dist.get_rank() + 1)
dist.all_reduce(total)
result = total.item()
dist.destroy_process_group()
