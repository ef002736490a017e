"""Compiles one kernel with Inductor for the CPU, and one with Triton for a GPU, which need not exist. Prints which came from a cache."""
import json

import torch
import triton
import triton.language as tl
from triton.backends.compiler import GPUTarget


@triton.jit
def double(values):
    tl.store(values, 2 * tl.load(values))


if __name__ == "__main__":
    hits = {}
    triton.knobs.compilation.listener = lambda cache_hit, **_: hits.update(triton=cache_hit)
    assert triton.compile(triton.compiler.ASTSource(double, {"values": "*fp32"}), GPUTarget("cuda", 80, 32)).asm["cubin"]
    assert torch.compile(lambda x: 2 * x + 1)(torch.arange(3)).tolist() == [1, 3, 5]
    print(json.dumps({**hits, "inductor": torch._dynamo.utils.counters["inductor"]["fxgraph_cache_hit"] == 1}))
