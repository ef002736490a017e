/* access: who may read a repository.
 *
 * A repository is public only if the Hub (see MIRROR_DOCUMENT_PUBLIC) says that it is neither private nor gated. In every other
 * case the Hub must accept the caller's own token. Each node remembers that verdict in memory, under a keyed hash. */
#ifndef MIRROR_ACCESS_H
#define MIRROR_ACCESS_H

#include "services/mirror/document.h"

struct mirror_access {
    const char *public_commit;    /* for queries (document.h); it points into `main` */
    struct mirror_document *main; /* the information about "main", or NULL */
};

/* Blocks. authorization is borrowed. The caller releases ret_access->main, also after a failure. */
bool mirror_access_check(struct mirror *mirror, const struct hub_repo *repo, const char *authorization,
                         struct mirror_access *ret_access, struct mirror_failure *ret_failure);

#endif
