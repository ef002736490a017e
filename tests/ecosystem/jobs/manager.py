"""Orbax: a CheckpointManager saves an array that is sharded over the processes, keeps two steps, and restores all of it everywhere."""
import os

import jax
import numpy
import orbax.checkpoint as ocp

address = f"{os.environ['MASTER_ADDR']}:{os.environ['MASTER_PORT']}"
jax.distributed.initialize(address, int(os.environ["WORLD_SIZE"]), int(os.environ["RANK"]), coordinator_bind_address=address,
                           cluster_detection_method="deactivate")
mesh = jax.sharding.Mesh(jax.devices(), "x")
sharded, replicated = (jax.sharding.NamedSharding(mesh, jax.sharding.PartitionSpec(*axes)) for axes in (["x"], []))
values = numpy.arange(3000, dtype=numpy.float32)
with ocp.CheckpointManager(os.path.abspath("output"), options=ocp.CheckpointManagerOptions(max_to_keep=2)) as manager:
    for step in range(4):
        weights = jax.make_array_from_callback(values.shape, sharded, lambda index, step=step: values[index] + step)
        manager.save(step, args=ocp.args.StandardSave({"weights": weights}))
    manager.wait_until_finished()
    wanted = {"weights": jax.ShapeDtypeStruct(values.shape, values.dtype, sharding=replicated)}
    restored = manager.restore(manager.latest_step(), args=ocp.args.StandardRestore(wanted))
    result = {"steps": list(manager.all_steps()), "sum": float(numpy.asarray(restored["weights"].addressable_data(0)).sum())}
jax.distributed.shutdown()
