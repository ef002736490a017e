/* founding: the one rule for beginning a new, empty cluster.
 *
 * A job cannot tell such a cluster from its fleet: it commits, is told "published", and loses its data with the
 * machine. So a bare `up` begins one only if nothing on the machine points to an existing cluster:
 *
 *   remembered options   whose store is missing, as when a disk is mounted late
 *   a joined machine     under another name in this home directory: an image, or a renaming (continuity.h)
 *   a token or a store   of a join that was never completed or is no longer remembered
 *   a system node        installed, running or stopped (system_node.h)
 *   another user's node  which the README's first steps have started (neighbours.h)
 *
 * A bare `up` does not bring back a node that has left its cluster either (backends/store/departure.h).
 *
 * An `up` is *bare* unless the caller says which store, socket or cluster is meant. */
#ifndef CLI_BACKGROUND_FOUNDING_H
#define CLI_BACKGROUND_FOUNDING_H

#include "tools/cli/background/state.h"

#define BACKGROUND_OBJECTION_LINES 4

/* What points to an existing cluster, and then the commands for the ways forward. */
struct background_objection {
    char lines[BACKGROUND_OBJECTION_LINES][CLI_MESSAGE_MAX];
    size_t n;
};

/* `options` are the remembered ones, as changed by this call. */
bool background_founding_is_bare(const struct background_state *state, const struct background_options *given,
                                 const struct background_options *options);

/* For a command that finds no node at `socket` (NULL: the default). Returns whether a bare `up` would stop,
 * and so is the wrong advice. It changes nothing. */
bool background_founding_explain_absence(const struct background_state *state, const char *socket,
                                         struct background_objection *ret_objection);

/* Prints it as an error, and returns the code. */
int background_founding_fail(int code, const struct background_objection *objection);

/* Refuses a start that breaks the rule. */
int background_founding_check(const struct background_state *state, const struct background_options *options,
                              bool is_bare);

#endif
