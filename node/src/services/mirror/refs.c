#include "services/mirror/refs.h"

#include "platform/process/loop.h"
#include "services/mirror/fetch.h"

struct advance {
    struct mirror_session *session;
    const struct mirror_file *file;
    const struct mirror_tree *tree;
    const char *prefix; /* of the revisions in the directory that is being listed: "" or "refs/pr/" */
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
           mirror_session_read(session, path, 0, ret_commit, HUB_SHA1_HEX) == 0;
}

void mirror_refs_note(struct mirror_session *session, const struct hub_repo *repo, const char *revision,
                      const char *commit)
{
    const struct mirror_path ref = ref_path(repo, revision),
                             path = mirror_session_has(session, ref.text) ? head_path(repo, revision) : ref;
    mirror_session_put(session, path.text, commit, HUB_SHA1_HEX, node_wall_ms());
}

/* Links the unchanged files. Clients download in order, so a search from the end soon finds a missing file. */
static bool complete_snapshot(const struct advance *advance, struct mirror_file *old)
{
    struct mirror_session *session = advance->session;
    struct mirror_file file = *advance->file;
    for (size_t i = advance->tree->n; i-- > 0;) {
        const struct hub_entry *entry = &advance->tree->entries[i];
        strcpy(old->path, entry->path);
        strcpy(file.path, entry->path);
        strcpy(file.checksum, entry->checksum);
        file.size = entry->size;
        if (entry->is_directory || !mirror_session_has(session, mirror_layout_link(old).text) ||
            mirror_session_has(session, mirror_layout_link(&file).text))
            continue;
        if (!mirror_fetch_has_blob(session, &file) ||
            mirror_session_put_link(session, mirror_layout_link(&file).text,
                                    mirror_layout_link_target(&file).text) != 0)
            return false;
    }
    return true;
}

static int advance_ref(void *context, const struct remora_entry *entry)
{
    const struct advance *advance = context;
    struct mirror_session *session = advance->session;
    const bool is_directory = entry->kind == REMORA_DIRECTORY;
    const struct mirror_path revision =
        mirror_layout_path("%s%s%s", advance->prefix, entry->path, is_directory ? "/" : "");
    const struct mirror_path head = head_path(&advance->file->repo, revision.text),
                             ref = ref_path(&advance->file->repo, revision.text);
    struct mirror_file old = {.repo = advance->file->repo};
    char commit[HUB_SHA1_HEX + 1] = "";
    if (strlen(revision.text) > HUB_REVISION_MAX)
        return 0;
    if (is_directory)
        return mirror_session_list(session, head.text, "", advance_ref,
                                   &(struct advance){session, advance->file, advance->tree, revision.text});
    if (!read_own_commit(session, head.text, commit) || strcmp(commit, advance->file->commit) != 0 ||
        !read_own_commit(session, ref.text, old.commit) || strcmp(commit, old.commit) == 0)
        return 0;
    /* Of two fetches that end together, at least one must see the other's file. */
    if (mirror_session_reload(session, REMORA_RELOAD_QUORUM) != 0)
        return REPLICA_E_UNAVAILABLE;
    if (complete_snapshot(advance, &old))
        mirror_session_put(session, ref.text, commit, HUB_SHA1_HEX, node_wall_ms());
    return mirror_session_commit(session);
}

void mirror_refs_advance(struct mirror_session *session, const struct mirror_file *file,
                         const struct mirror_tree *tree)
{
    mirror_session_list(session, head_path(&file->repo, "").text, "", advance_ref,
                        &(struct advance){session, file, tree, ""});
}
