"""Runs seeded programs in the mounts of several machines, and in the same order in one plain directory. The mounts
commit and reload at drawn moments. Machines sleep, are cut off, upload slowly, and return.

    machines    the cluster, its clock, and the mounts
    databases   reads the rows of a database
    plain       the plain directory, and the few steps that a mount with an old snapshot may do differently
    program     makes each step in a mount and in the plain directory
    jobs        what programs do
    judge       compares the volume with the plain directory after each commit
    play        draws the jobs of a seed, their order, and what happens to the machines

The volume must have the data of the plain directory. Whatever has lost against another machine's work must still be in
the volume, and its job or `remora status` must have said so."""
