"""h5py: each rank keeps a data set open for reading and its results open for writing. The ranks also extend one file in turns.
HDF5 locks each open file, and does not wait for a lock."""
import os

import h5py
import numpy
import torch.distributed as dist

dist.init_process_group("gloo")
rank, ranks = dist.get_rank(), range(dist.get_world_size())
if rank == 0:
    with h5py.File("data.h5", "w") as data:
        data["samples"] = numpy.arange(400_000).reshape(4, -1)
dist.barrier()
with h5py.File("data.h5") as data, h5py.File(f"results-{rank}.h5", "w") as results:
    for step, samples in enumerate(data["samples"]):
        results[f"step-{step}"] = samples * rank
        if step == 1:
            with open(os.environ["PAUSE"] + str(rank), "rb") as pause:
                pause.read()
        results.flush()
        for turn in ranks:
            if turn == rank:
                with h5py.File("summary.h5", "a") as summary:
                    summary[f"{step}-{rank}"] = samples[rank]
            dist.barrier()
dist.barrier()
with h5py.File("summary.h5") as summary, h5py.File(f"results-{(rank + 1) % len(ranks)}.h5") as results:
    result = {"entries": len(summary), "neighbour": [int(values[1]) for values in results.values()]}
dist.destroy_process_group()
