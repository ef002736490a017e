"""datasets: the main process maps a data set first, and the others find the result in the cache."""
import json
import os

import accelerate
import datasets
import torch

state = accelerate.PartialState(cpu=True, backend="gloo")


def square(row):
    return {"square": row["n"] ** 2, "mapped_by": os.environ["RANK"]}


if state.is_main_process:
    with open("rows.json", "w", encoding="utf-8") as file:
        file.writelines(json.dumps({"n": n}) + "\n" for n in range(1000))
    os.utime("rows.json", (1_700_000_000, 1_700_000_000))  # The time is part of the cache's names.
state.wait_for_everyone()
rows = datasets.Dataset.from_json("rows.json", cache_dir="cache")  # All processes do this at once, under a file lock.
with state.main_process_first():
    mapped = rows.map(square)
result = {"sum": sum(mapped["square"]), "mapped_by": sorted(set(mapped["mapped_by"]))}
torch.distributed.destroy_process_group()
