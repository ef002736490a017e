/* fetch: brings one file from the Hub into the volume, under a claim and independently of the request that started it.
 *
 *   absent ──▸ pieces, a commit for each ──the checksum matches──▸ blob, and no pieces
 *                 └──it does not──▸ a mark in MIRROR_WRONG, and no pieces
 *
 * Any node continues from the pieces that it finds. A file that arrives as a single piece becomes a blob at once.
 * Invariant: a commit that removes pieces has verified them, or marks the file as suspect. */
#ifndef MIRROR_FETCH_H
#define MIRROR_FETCH_H

#include "services/mirror/session.h"

enum mirror_fetch_role { MIRROR_FETCH_NEW, MIRROR_FETCH_WAITER, MIRROR_FETCH_STARTER };

/* Starts the fetch, unless it runs somewhere in the cluster or this node has MIRROR_FETCHES_MAX. A caller repeats this while
 * it waits for the file; *role starts as NEW. False: the fetch has failed, or cannot start. */
bool mirror_fetch_ensure(struct mirror_session *session, const struct mirror_file *file,
                         const char *authorization, enum mirror_fetch_role *role,
                         struct mirror_failure *ret_failure);

/* Whether the session's view has the blob. */
bool mirror_fetch_has_blob(struct mirror_session *session, const struct mirror_file *file);
/* Counts wrong bytes, and describes them. Returns false. */
bool mirror_fetch_mismatch(struct mirror *mirror, const struct mirror_file *file,
                           struct mirror_failure *ret_failure);

#endif
