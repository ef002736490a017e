/* snapshot: the cached files of one commit, as programs see them in a mount. The functions need a writable view, in which they
 * link files whose blobs the volume already has. They do not commit. */
#ifndef MIRROR_SNAPSHOT_H
#define MIRROR_SNAPSHOT_H

#include "services/mirror/cache.h"
#include "services/mirror/session.h"

struct mirror_snapshot {
    struct mirror_session *session;
    const struct hub_repo *repo;
    const char *commit;
    struct mirror_document *listing; /* NULL if the cluster does not have all of it */
};

/* The arguments are borrowed. */
struct mirror_snapshot mirror_snapshot_open(struct mirror_session *session, const struct hub_repo *repo,
                                            const char *commit);
void mirror_snapshot_close(struct mirror_snapshot *snapshot);

/* Links what other commits have brought, and writes the manifest once all files are there. */
void mirror_snapshot_fill(const struct mirror_snapshot *snapshot);
/* Whether programs that load from `old` can switch to `next`. For each file of `old`, it needs the new version or, if
 * weights were renamed, converted or resharded, all files of their successor. */
bool mirror_snapshot_can_replace(const struct mirror_snapshot *next, const struct mirror_snapshot *old);

#endif
