/* Races of programs in shared views. In the step `race`, a rank on each of some nodes runs a script of calls in a directory
 * of the race's own. race.c runs the scripts, and race_check.c judges what the ranks are told and see. A rank ends at its
 * first unexpected error, as a program would. All races of a node share its view, and so its commits. */
#ifndef SIM_PLAN_RACE_H
#define SIM_PLAN_RACE_H

#include "plan/inside.h"
#include "sim/shared.h"

#define RACE_PATH_MAX 64
#define RACE_LINE     48 /* bytes that a rank appends, so that a log outgrows its entry */

struct rank {
    size_t node;
    uint64_t life; /* of the node, with which the rank ends */
    struct replica_id view;
    size_t at;               /* in its script */
    struct world_call *call; /* NULL: it has not made the call of that action yet */
    bool has_ended;
    int result;      /* of its contested call; WORLD_PENDING: it has not made that */
    size_t lost;     /* paths that the answer to that call has reported */
    bool is_late;    /* It wrote after its view had shown the rename of the directory. */
    bool has_closed; /* its own file, after the race */
    bool is_closing; /* the file that it keeps open during the race */
    int64_t due;     /* a bit for each rank whose file its refresh has to show */
    size_t attempts; /* calls so far, in a race of appends */
};

struct race {
    size_t step;
    enum plan_race kind;
    size_t bytes; /* of the files that ranks write */
    struct replica_id volume;
    struct rank ranks[PLAN_RANKS_MAX];
    size_t ranks_n, makers_n; /* makers: ranks whose mkdir has succeeded */
};

struct races {
    struct race *items;
    size_t n, capacity;
    struct race_view {
        struct replica_id id, volume;
        struct world_call *opening;
    } views[PLAN_NODES_MAX][PLAN_VOLUMES_MAX];
};

struct race_path {
    char text[RACE_PATH_MAX];
};
/* The race's directory, followed by `name`, in which a `#` stands for the rank. */
struct race_path race_path(const struct race *race, const char *name, size_t rank);
/* What the rank writes into its files; to be closed by the caller. */
struct replica_buffer race_data(const struct race *race, size_t rank);
void race_line(size_t rank, char ret_line[RACE_LINE + 1]);

/* Appends the data of a committed file. */
void race_check_read(const struct run *run, const struct replica_entry *entry,
                     struct replica_buffer *ret_bytes);
/* The rank's mkdir has ended with success or EXISTS. */
void race_check_directory(struct run *run, struct race *race, size_t rank, struct replica_view *view);
/* Its last refresh has returned. */
void race_check_visible(struct run *run, const struct race *race, size_t rank, struct replica_view *view);
/* All faults are over, and the cluster is at rest. */
void race_check_end(struct run *run, const struct race *race);

#endif
