"""The parts of test_mount_differential.py.

    calls      the system calls of a program, and the confined process that makes them
    survey     reads a directory tree into memory
    model      what is known about each file, and what a reload does to the local tree
    stage      the two nodes, their mounts, and the local directories
    oracle     makes each call on both sides and compares the results
    program    draws the steps of the local programs
    scenarios  sequences of steps that independent draws would rarely produce
    remote     the other node's commits, and the commits and reloads in the background

"Actual" is always the mount, and "expected" the local file system. Every random choice depends only on the seed and on the local file
system, so a seed always gives the same steps. Only the timing of concurrent work varies.
"""
