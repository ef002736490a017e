#include "services/mirror/refs.h"

#include "platform/process/loop.h"
#include "services/mirror/snapshot.h"

struct advance {
    struct mirror_session *session;
    const struct hub_repo *repo;
    const char *commit; /* Only refs that wait for it can have become ready; NULL: any ref. */
};

static struct mirror_path ref_path(const struct hub_repo *repo, const char *revision)
{
    return mirror_layout_path("%s/refs/%s", repo->folder, revision);
}

static struct mirror_path head_path(const struct hub_repo *repo, const char *revision)
{
    return mirror_layout_path(MIRROR_REPOS "/%s/heads/%s", repo->folder, revision);
}

static bool read_own_commit(struct mirror_session *session, const char *path, char *ret_commit)
{
    struct mirror_stat stat;
    return mirror_session_stat(session, path, &stat) == 0 && stat.is_own &&
           mirror_session_read(session, path, 0, ret_commit, HUB_SHA1_HEX) == 0 &&
           hub_repo_is_hex(ret_commit, HUB_SHA1_HEX);
}

void mirror_refs_note(struct mirror_session *session, const struct hub_repo *repo, const char *revision,
                      const char *commit)
{
    const struct mirror_path ref = ref_path(repo, revision), head = head_path(repo, revision);
    char known[HUB_SHA1_HEX + 1] = "";
    if (!read_own_commit(session, head.text, known) || strcmp(known, commit) != 0)
        mirror_session_put(session, head.text, commit, HUB_SHA1_HEX, node_wall_ms());
    if (!mirror_session_has(session, ref.text))
        mirror_session_put(session, ref.text, commit, HUB_SHA1_HEX, node_wall_ms());
}

static int advance_ref(void *context, const struct remora_entry *head)
{
    const struct advance *advance = context;
    struct mirror_session *session = advance->session;
    const struct mirror_path ref = ref_path(advance->repo, head->path);
    char from[HUB_SHA1_HEX + 1] = "", to[HUB_SHA1_HEX + 1] = "";
    struct mirror_snapshot old, next;
    if (!read_own_commit(session, head_path(advance->repo, head->path).text, to) ||
        (advance->commit != NULL && strcmp(to, advance->commit) != 0) ||
        !read_own_commit(session, ref.text, from) || strcmp(from, to) == 0)
        return 0;
    old = mirror_snapshot_open(session, advance->repo, from);
    next = mirror_snapshot_open(session, advance->repo, to);
    if (mirror_snapshot_can_replace(&next, &old)) {
        mirror_snapshot_fill(&next);
        mirror_session_put(session, ref.text, to, HUB_SHA1_HEX, node_wall_ms());
    }
    mirror_snapshot_close(&old);
    mirror_snapshot_close(&next);
    return 0;
}

void mirror_refs_update(struct mirror *mirror, const struct hub_repo *repo, const char *commit)
{
    struct mirror_session session = {.mirror = mirror, .writes = true, .timeout_ms = MIRROR_SESSION_SHORT_MS};
    /* Of two fetches that end together, at least one must see the other's file. */
    if (mirror_session_reload(&session, REMORA_RELOAD_QUORUM) == 0) {
        if (commit != NULL) {
            struct mirror_snapshot snapshot = mirror_snapshot_open(&session, repo, commit);
            mirror_snapshot_fill(&snapshot);
            mirror_snapshot_close(&snapshot);
        }
        mirror_session_walk(&session, mirror_layout_path(MIRROR_REPOS "/%s/heads", repo->folder).text,
                            advance_ref, &(struct advance){&session, repo, commit});
        mirror_session_commit(&session);
    }
    mirror_session_close(&session);
}
