"""A seeded trial of what a user of the README can rely on. test_trial.py runs it.

    story       what happened, for the report of a failure
    machine     a machine with a disk, which boots, loses power and can be copied
    fleet       the machines of one cluster
    program     the user's program, which runs on a machine
    job         that program under a launcher, with its volume
    ledger      every write and removal that has returned
    oracle      compares a ledger with what another node reads
    training    draws what jobs do, and how they end
    operations  draws what happens to machines
    team        draws how users and containers share a machine's mount from fstab
    storage     draws how a volume reaches its quota, and how storage nodes become full
    advice      runs the commands that Remora prints

The trial's user knows only the commands of the README, and those that Remora advises. The oracle may use the API.
After each fault that lasts, `status`, `doctor` and the dashboard must name the same problem, which its remedy must end."""
