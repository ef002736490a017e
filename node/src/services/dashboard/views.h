/* views: what a browser sees of a volume. One view of each volume that is looked at serves all pages of a listing, so
 * that they fit each other; each new listing begins in a new one, of the newest commit. */
#ifndef NODE_DASHBOARD_VIEWS_H
#define NODE_DASHBOARD_VIEWS_H

#include "gossip/control.h"
#include "platform/config/version_word.h"
#include "services/dashboard/calls.h"

#define DASHBOARD_VIEWS_MAX                                                                                  \
    16 /* volumes at which one visitor looks at once; the one left alone longest goes */

struct dashboard_visitor;

struct dashboard_view {
    char volume[VERSION_WORD_MAX + 1]; /* "": this place is free */
    struct replica_id id;              /* zero: none is open */
    uint64_t used_ms;
    uint64_t alone_until_ms; /* no majority of its voters answered: what this node knows must do */
};

struct dashboard_views {
    struct dashboard_view all[DASHBOARD_VIEWS_MAX];
};

/* A view that is being opened. */
struct dashboard_opening;
/* error: NULL if view is open; it is the caller's, to be kept or closed. */
typedef void (*dashboard_opened_fn)(void *context, const struct dashboard_answer *error,
                                    const struct replica_id *view);

enum dashboard_view_kind {
    DASHBOARD_VIEW_NEWEST, /* to be read; asks the volume's voters for the newest commit, if they answer */
    DASHBOARD_VIEW_LOCAL,  /* to be read, as this node knows the volume */
    DASHBOARD_VIEW_CHANGES /* to be changed and committed */
};
/* opened is called later, once. NULL: the node cannot be asked. */
struct dashboard_opening *dashboard_views_open(struct dashboard_visitor *visitor, const char *volume,
                                               enum dashboard_view_kind kind, dashboard_opened_fn opened,
                                               void *context);
/* opened is not called any more; the view is closed as soon as it is open. */
void dashboard_views_cancel(struct dashboard_opening *opening);
void dashboard_views_close(struct dashboard_visitor *visitor, const struct replica_id *view);

/* The one that listings of this volume use, or NULL. */
const struct replica_id *dashboard_views_find(struct dashboard_visitor *visitor, const char *volume);
/* From now on that is this one; the one before is closed. */
void dashboard_views_keep(struct dashboard_visitor *visitor, const char *volume,
                          const struct replica_id *view);
/* Closes those that nobody has used for a while. Returns how many are left. */
size_t dashboard_views_end_old(struct dashboard_visitor *visitor);
/* What another visitor has found out: which volumes' voters do not answer. */
void dashboard_views_learn(struct dashboard_views *views, const struct dashboard_views *others);
void dashboard_views_forget(struct dashboard_views *views); /* the connection has ended, and they with it */

#endif
