/* The inside of the planner (gossip/planner.h). It is pure, and has the clock of its swarm.
 *
 * A program is taken to read either in order, and then gets what follows, or at random, and then gets
 * nothing more until its reads predict that it will need everything. The parts apply that to each scale:
 *
 *   planner_leaves.c   short reads of a large file: leaves or chunks, and reads at equal distances
 *   planner_window.c   the chunks that follow a reader in its file
 *   planner_series.c   the large files of a directory
 *   planner_tree.c     the small files of a directory tree
 *   planner_random.c   the one rule by which random reads fetch everything
 *
 * The budget (gossip/budget.h) limits all of them. Only speed depends on the planner, so it reports no
 * errors, and plans less when it lacks memory or names. */
#ifndef GOSSIP_SRC_PLANNER_H
#define GOSSIP_SRC_PLANNER_H

#include "gossip/retention.h"
#include "transfer/planner_random.h"
#include "transfer/swarm.h"

/* Of each kind. The scope that was used longest ago makes way for a new one. */
#define PLANNER_SCOPES_MAX 8
/* An unused scope is kept this long, because reads through a descriptor are not seen. */
#define PLANNER_KEPT_MS       30000
#define PLANNER_MISSES_MAX    32 /* of small files, that are remembered */
#define PLANNER_LIBRARIES_MAX 64 /* likewise */

/* What a file's name tells about its readers. */
enum planner_kind {
    PLANNER_DATA,
    PLANNER_MODULE,  /* of Python: source or bytecode */
    PLANNER_LIBRARY, /* a shared library */
};

/* A path in a snapshot. It starts as zeros. */
struct planner_location {
    struct replica_id volume, view;
    uint64_t snapshot;
    struct replica_buffer path;
};

/* The files that are planned together. A series and a tree each begin with it. */
struct planner_scope {
    struct replica_link link;
    struct planner_location directory;
    uint64_t used_ms;
    struct planner_sample sample;
};

struct planner {
    struct gossip_swarm *swarm;
    struct replica_list series, trees; /* scopes, by their latest miss */
    uint64_t displaces_at_ms;          /* No new listing displaces a series before this time. */

    struct replica_content_id libraries[PLANNER_LIBRARIES_MAX]; /* a ring */
    uint64_t libraries_n;

    struct planner_location misses[PLANNER_MISSES_MAX]; /* a ring */
    uint64_t misses_n;
    struct replica_table orders;   /* of trees, by their tokens */
    struct replica_list withdrawn; /* orders that have to be cancelled */
    uint64_t orders_n;
};

/* planner.c */

/* The swarm is borrowed. NULL: there is no memory. */
struct planner *planner_new(struct gossip_swarm *swarm);
void planner_destroy(struct planner **planner);
void planner_check_invariants(const struct planner *planner);

/* The swarm has just handled this WANT, WANT_RANGE or WAS_READ. */
void planner_note_want(struct planner *planner, const struct gossip_swarm_event *event);

enum planner_kind planner_kind_of(struct replica_path path);
/* A program has missed the content at that path. Call this before the swarm handles the miss. */
void planner_note_place(struct planner *planner, const struct replica_content_id *content,
                        struct replica_path path);
/* Whether a recent miss has shown a large content to be a shared library. A program faults in scattered parts of
 * it, which look like the tensors of a model, but never lead to the rest of the file or to its neighbours. */
bool planner_is_library(const struct planner *planner, const struct replica_content_id *content);

/* Whether files of that size fit into the cache together. */
bool planner_fits(const struct gossip_swarm *swarm, uint64_t bytes);

struct replica_path planner_path_in(const struct replica_buffer *buffer);
bool planner_path_equal(struct replica_path a, struct replica_path b);
/* Sets the location to `path` in the snapshot of a miss. A miss without a place gives it no view. Errors:
 * NOMEM. */
int planner_location_set(struct planner_location *location, const struct gossip_swarm_event *miss,
                         struct replica_path path);
/* Whether a miss that has a place is in the location's snapshot, or in a later one of the location's view. */
bool planner_location_is_visible(const struct planner_location *location,
                                 const struct gossip_swarm_event *miss);
/* Makes the scope the latest of its list. */
void planner_scope_use(struct planner *planner, struct replica_list *list, struct planner_scope *scope);

/* planner_window.c */

/* The end of the prefetch window, which begins at read_at; 0: nobody reads in order. */
uint32_t planner_window_end(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);
/* The whole window is here, so nothing is fetched until the reader goes on. */
bool planner_window_is_filled(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch);

/* planner_series.c */

void planner_series_note_miss(struct planner *planner, const struct gossip_swarm_event *miss);
/* This is called between steps. */
void planner_series_note_read(struct planner *planner, const struct gossip_cache_read *read, uint64_t now_ms);
/* Begins and ends the prefetches that are due. The swarm calls it in each of its steps. */
void planner_series_pump(struct planner *planner);
void planner_series_close(struct planner *planner);
void planner_series_check_invariants(const struct planner *planner);

/* planner_tree.c */

void planner_tree_note_miss(struct planner *planner, const struct gossip_swarm_event *miss);
/* Cancels the orders that no reader needs, and orders the next files. The peer calls it in its timer steps,
 * outside of a step of the swarm. Errors: those of the directory's `prefetch` and `cancel`. */
int planner_tree_advance(struct planner *planner, struct gossip_update *update);
/* Takes the answers to these orders out of an update, before the shell sees it. */
void planner_tree_take_answers(struct planner *planner, struct gossip_update *update);
void planner_tree_close(struct planner *planner);
void planner_tree_check_invariants(const struct planner *planner);

#endif
