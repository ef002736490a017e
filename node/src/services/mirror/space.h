/* space: keeps the volume within --hub-size by evicting the least recently used repositories.
 *
 * Everything in the volume counts, but only the endpoint's own entries are removed (layout.h), and none of another repository that
 * is in use (usage.h). Nothing is reserved, so concurrent writers can exceed the limit by one commit each. */
#ifndef MIRROR_SPACE_H
#define MIRROR_SPACE_H

#include "services/mirror/session.h"
#include "services/mirror/tree.h"

struct mirror_need {
    const struct hub_repo *repo;
    uint64_t bytes;
    /* Optional. As a last resort, the repository loses the files that this commit does not have. Running responses keep them. */
    const char *commit;
    const struct mirror_tree *tree;
};

/* Call it before writing in the session, which has a writable view. Evicts nothing unless that makes
 * enough space. The failure is 429 if repositories in use hold the space, and otherwise 507. */
bool mirror_space_make(struct mirror_session *session, const struct mirror_need *need,
                       struct mirror_failure *ret_failure);

#endif
