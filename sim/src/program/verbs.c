#include "program/verbs.h"

const struct verb VERBS[] = {
    {"check", "run many seeds, and list those that violate an invariant", verb_check},
    {"run", "run one seed, optionally with a trace", verb_run},
    {"shrink", "find the smallest plan that still fails as a seed does", verb_shrink},
    {"replay", "run a plan file", verb_replay},
    {"mutants", "disable each safeguard in turn, and report which check detects it", verb_mutants},
    {"age", "simulate a fleet of sidecars that come and go, and check that nothing is left", verb_age},
    {"fanout", "simulate many nodes fetching one file, and compare with the lower bound", verb_fanout},
    {"writers", "simulate many nodes saving a checkpoint, and others resuming from it", verb_writers},
    {"speed", "measure events and seeds per second, and memory", verb_speed},
    {"table", "compare the simulation with published results of other systems", verb_table},
    {0},
};
