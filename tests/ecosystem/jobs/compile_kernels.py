"""Compiles two kernels for each factor in the arguments: one with Inductor for the CPU, and one with Triton for a GPU, which need not exist.

It prints "ready", and begins at the end of its input. Then it prints how many kernels came from each cache."""
import json
import sys

import torch
import torch._inductor.compile_fx  # The slow imports come before "ready".
import triton
import triton.language as tl
from triton.backends.compiler import GPUTarget


@triton.jit
def multiply(values, factor: tl.constexpr):
    tl.store(values, factor * tl.load(values))


def compile_both(factor: int) -> None:
    source = triton.compiler.ASTSource(multiply, {"values": "*fp32", "factor": "constexpr"}, {"factor": factor})
    assert triton.compile(source, GPUTarget("cuda", 80, 32)).asm["cubin"].startswith(b"\x7fELF")

    kernel = torch.compile(lambda x: factor * x + 1, dynamic=False)
    assert kernel(torch.arange(3)).tolist() == [1, factor + 1, 2 * factor + 1]


if __name__ == "__main__":
    hits = []
    triton.knobs.compilation.listener = lambda cache_hit, **_: hits.append(cache_hit)
    print("ready", flush=True)
    sys.stdin.read()

    for argument in sys.argv[1:]:
        compile_both(int(argument))
    print(json.dumps({"triton": sum(hits), "inductor": torch._dynamo.utils.counters["inductor"]["fxgraph_cache_hit"]}))
