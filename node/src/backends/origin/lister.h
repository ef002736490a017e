/* lister: reads the keys of an origin into a plan, on a thread of its own, with this node's credentials. */
#ifndef NODE_ORIGIN_LISTER_H
#define NODE_ORIGIN_LISTER_H

#include "gossip/origin_record.h"
#include "platform/s3/error.h"
#include "replica/origin_plan.h"

#include <pthread.h>
#include <stdatomic.h>

#define NODE_ORIGIN_LISTER_ENOUGH 1

/* Caller-owned, and zeroed at first. Until is_done, the caller reads only the atomic fields. */
struct node_origin_lister {
    /* The caller sets it for a volume without a listing. That fails with DENIED if no object can be read, and
     * with NOTDIR if the URL names an object. */
    bool is_first;
    bool is_open;    /* The caller sets it if the URL was opened. Then `is_object` is determined too. */
    uint64_t medium; /* The caller sets that of the last listing, and gets the new one. */
    /* The caller may set it to get the keys instead of a plan. It runs on the lister's thread, and ends the
     * listing with an error, or with NODE_ORIGIN_LISTER_ENOUGH. */
    int (*take)(struct node_origin_lister *lister, const struct replica_origin_key *key);
    bool wants_top; /* The caller may set it with `take`; see struct origin_listing. */

    _Atomic uint64_t keys;           /* that the origin has sent */
    atomic_bool has_answered;        /* The origin has sent a key or a revision. */
    _Atomic uint64_t login_since_ms; /* since when it has been waiting for credentials; 0: it is not */
    atomic_bool is_done;
    int code;
    bool is_object;    /* The URL names an object, as `text` says. Without an error, the plan is empty. */
    bool is_public;    /* The files are known to need no credentials. */
    bool is_unchanged; /* The origin is at the known revision, so the plan is empty. */
    char text[S3_MESSAGE_MAX]; /* the reason for an error, or a line for each of the first skipped keys */
    struct replica_origin_plan plan;

    /* private */
    struct gossip_origin origin;
    char known_revision[REPLICA_ORIGIN_REVISION_MAX + 1];
    pthread_t thread;
    bool has_thread;
    atomic_bool is_cancelled;
};

/* Lists at least the scope (replica/origin_scope.h); the plan says what it covers. known_revision may be
 * empty. The arguments are copied. A failure to start shows in `code`. */
void node_origin_lister_start(struct node_origin_lister *lister, const struct replica_id *volume,
                              const struct gossip_origin *origin, const char *scope,
                              const char *known_revision);
/* Does not wait. A running listing ends with CANCELLED. */
void node_origin_lister_cancel(struct node_origin_lister *lister);
/* Cancels a running listing, which takes about a tenth of a second, and frees the plan. */
void node_origin_lister_close(struct node_origin_lister *lister);

#endif
