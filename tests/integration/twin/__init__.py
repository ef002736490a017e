"""Runs the same seeded programs in a mount and in a plain directory, the twin, and compares another node's tree with
the twin's. test_twin.py runs it.

    puppet      a process that makes the calls which it is sent
    machine     the node with the mount, on a disk that can lose power
    timer       makes the background commits, at the moments that a seed draws
    places      the plain directory, and the ways to get a mount
    trees       reads a directory or a commit
    history     the twin's state after each step, and what the programs have declared
    program     a pair of puppets, one in each place
    jobs        what programs do
    oracle      compares commits with the history
    power_cut   compares the volume with the history after a power cut
    play        draws the jobs of a seed, their order, and what happens to them
    seeds       plays many seeds at once
    several/    the twin of several machines that change the same files

The expected data always comes from the plain directory. Nothing here guesses what a program means: the jobs declare
which of their files are logs, and when a save is complete."""
