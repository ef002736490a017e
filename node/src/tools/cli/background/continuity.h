/* continuity: a machine that finds the node of an *earlier machine* on its disk, at its first `up`.
 *
 * It is a copy of that machine's image, or that machine under a new host name or machine id. Only the operator
 * knows which, and a store is a node's identity, which two machines must never share. So the store stays
 * untouched: a cache's successor joins with a new one, and that of a storage node stops (founding.h).
 * None of this applies to a restart within one boot (boot.h). */
#ifndef CLI_BACKGROUND_CONTINUITY_H
#define CLI_BACKGROUND_CONTINUITY_H

#include "tools/cli/background/state.h"
#include "tools/cli/background/summary.h"

enum background_earlier_kind {
    BACKGROUND_EARLIER_NONE,      /* No other machine in this home directory is in a cluster. */
    BACKGROUND_EARLIER_NEIGHBOUR, /* One is, but it shares the home directory, and was not copied. */
    BACKGROUND_EARLIER_CACHE,
    BACKGROUND_EARLIER_STORAGE,
};

struct background_earlier {
    enum background_earlier_kind kind;
    char machine[BACKGROUND_MACHINE_SIZE];
    struct background_path directory; /* of its state */
    struct background_path data;      /* its store; only background_continuity_find sets it */
};

struct background_way_back {
    char text[CLI_MESSAGE_MAX / 2];
};

/* Of several machines, this finds the one that has changed its options last. */
struct background_earlier background_continuity_find(const struct background_state *state);

/* Finds the stopped private node that this machine has had under another host name. */
bool background_continuity_find_renamed(const struct background_state *state,
                                        struct background_earlier *ret_earlier);

/* The command that makes the earlier machine's node this machine's own again. */
struct background_way_back background_continuity_way_back(const struct background_state *state,
                                                          const struct background_earlier *earlier);

/* For a bare `up`: adds the options of an earlier cache to `options`, without those that are its identity. */
int background_continuity_inherit(const struct background_state *state, struct background_options *options);

/* Replaces "data" by a new directory if it is the store of an earlier machine. The store of a storage node
 * stays if the caller has named it. */
int background_continuity_avoid_store(const struct background_state *state,
                                      const struct background_options *given,
                                      struct background_options *options);

/* For `status`: says if the next boot will leave this node's store, or an earlier boot has left another one. */
void background_continuity_add_notes(const struct background_state *state, struct background_topic *notes);

#endif
