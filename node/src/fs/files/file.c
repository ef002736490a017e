/* Changing drafts, and their end at a commit.
 *
 * Files that are being written are kept in a group for each view, with the generation in which it names their
 * drafts. The step in which a commit takes that generation is followed by a look at the
 * groups, before anything that the step has ordered is carried out. */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/view_generation.h"

#include <assert.h>
#include <stdlib.h>

struct file_group {
    struct replica_link link;
    struct replica_id view;
    uint64_t generation;
    struct replica_list files;
};

/* Changes */

/* Bytes that the draft rests on have to be fetched before it can be written there: node_file_begin does. */
static int changed(struct file_version *version, int code)
{
    files_version_release(version);
    return code == REPLICA_E_ABSENT ? REPLICA_E_AGAIN : code;
}

static struct file_version *writable(struct node_file *file)
{
    struct file_version *version = atomic_load(&file->writing) ? files_version(file) : NULL;
    if (version == NULL || version->source == FILE_DRAFT)
        return version;
    files_version_release(version);
    return NULL;
}

static int write_draft(struct node_file *file, struct file_version *version, const void *data, size_t n,
                       uint64_t offset)
{
    struct file_quota_write admitted;

    int rv = file_quota_begin(file, version, n == 0 ? 0 : offset + n, &admitted);
    if (rv == 0)
        rv = replica_draft_write(version->draft, data, n, offset);
    file_quota_end(file, &admitted);
    return rv;
}

static int truncate_draft(struct node_file *file, struct file_version *version, uint64_t size)
{
    struct file_quota_write admitted;

    int rv = file_quota_begin(file, version, size, &admitted);
    if (rv == 0)
        rv = replica_draft_truncate(version->draft, size);
    file_quota_end(file, &admitted);
    file_quota_note_truncation(file);
    return rv;
}

static int allocate_draft(struct node_file *file, struct file_version *version, uint64_t offset, uint64_t n,
                          bool keep_size)
{
    struct file_quota_write admitted;

    int rv = file_quota_begin(file, version, keep_size ? 0 : offset + n, &admitted);
    if (rv == 0)
        rv = replica_draft_allocate(version->draft, offset, n, keep_size);
    file_quota_end(file, &admitted);
    return rv;
}

/* The same for a change of the data, whose time decides conflicts. */
static int written(const struct node_file *file, struct file_version *version, int rv)
{
    if (rv == 0)
        node_settle_note_write(file->files->node, replica_draft_number(version->draft));
    return changed(version, rv);
}

int node_file_write(struct node_file *file, const void *data, size_t n, uint64_t offset)
{
    struct file_version *version = writable(file);
    int rv = version == NULL ? REPLICA_E_AGAIN : write_draft(file, version, data, n, offset);
    return written(file, version, rv);
}

/* The size and the write must concern the same version. */
int node_file_append(struct node_file *file, const void *data, size_t n, uint64_t *ret_offset)
{
    struct file_version *version = writable(file);
    struct node_file_times times;
    int rv =
        version == NULL ? REPLICA_E_AGAIN : replica_draft_look(version->draft, ret_offset, &times.mtime_ns);
    if (version == NULL) {
        node_files_look(file, &times);
        *ret_offset = times.size;
    }
    return written(file, version, rv != 0 ? rv : write_draft(file, version, data, n, *ret_offset));
}

int node_file_truncate(struct node_file *file, uint64_t size)
{
    struct file_version *version = writable(file);
    int rv = version == NULL ? REPLICA_E_AGAIN : truncate_draft(file, version, size);
    return written(file, version, rv);
}

int node_file_punch(struct node_file *file, uint64_t offset, uint64_t n)
{
    struct file_version *version = writable(file);
    int rv = version == NULL ? REPLICA_E_AGAIN : replica_draft_punch(version->draft, offset, n);
    return written(file, version, rv);
}

int node_file_allocate(struct node_file *file, uint64_t offset, uint64_t n, bool keep_size)
{
    struct file_version *version = writable(file);
    int rv = version == NULL ? REPLICA_E_AGAIN : allocate_draft(file, version, offset, n, keep_size);
    return changed(version, rv);
}

int node_file_set_mtime(struct node_file *file, int64_t mtime_ns)
{
    struct file_version *version = writable(file);
    int rv = version == NULL ? REPLICA_E_AGAIN : replica_draft_set_mtime(version->draft, mtime_ns);
    return changed(version, rv);
}

/* Groups */

/* Lock held. NULL: no memory. */
static struct file_group *find_group(struct node_files *files, const struct replica_id *view,
                                     uint64_t generation)
{
    struct file_group *group;
    REPLICA_LIST_EACH (struct file_group, known, &files->groups, link)
        if (known->generation == generation && replica_id_equal(&known->view, view))
            return known;
    group = malloc(sizeof *group);
    if (group == NULL)
        return NULL;
    *group = (struct file_group){.view = *view, .generation = generation};
    replica_list_prepend(&files->groups, &group->link);
    return group;
}

void file_groups_close(struct node_files *files)
{
    REPLICA_LIST_EACH (struct file_group, group, &files->groups, link)
        free(group);
}

/* Lock held. */
static void remove_from_group(struct node_file *file)
{
    if (file->group == NULL)
        return;
    replica_list_remove(&file->group->files, &file->link);
    file->group = NULL;
}

int file_join(struct node_file *file, uint64_t generation)
{
    struct node_files *files = file->files;
    struct file_group *group;
    assert(file->version->source == FILE_DRAFT);
    pthread_mutex_lock(&files->lock);
    remove_from_group(file);
    group = find_group(files, &file->origin.view, generation);
    if (group != NULL) {
        file->group = group;
        replica_list_prepend(&group->files, &file->link);
    }
    pthread_mutex_unlock(&files->lock);
    if (group == NULL)
        return REPLICA_E_NOMEM;
    file_quota_watch(files, &file->origin.view);
    atomic_store(&file->writing, true);
    return 0;
}

void file_unjoin(struct node_file *file)
{
    pthread_mutex_lock(&file->files->lock);
    remove_from_group(file);
    pthread_mutex_unlock(&file->files->lock);
}

/* Lock held. Nobody waits here for writes that are under way: the hashing of the drafts does. */
static void freeze(struct file_group *group)
{
    while (group->files.n > 0) {
        struct node_file *file = REPLICA_ITEM(group->files.first, struct node_file, link);
        assert(file->group == group && file->version->source == FILE_DRAFT);
        replica_draft_freeze(file->version->draft);
        atomic_store(&file->writing, false);
        remove_from_group(file);
    }
}

static bool is_frozen(struct replica_views *views, const struct file_group *group)
{
    const struct replica_view *view = replica_view_find(views, &group->view);
    return view == NULL || !replica_view_generation_is_dirty(view, group->generation);
}

void node_files_stepped(struct node_files *files)
{
    struct replica_views *views = gossip_peer_views(node_get_peer(files->node));
    file_quota_follow(files);
    if (files->groups.n == 0) /* only the loop makes them */
        return;

    /* A volume may get its quota while a file is open. */
    REPLICA_LIST_EACH (const struct file_group, group, &files->groups, link)
        file_quota_watch(files, &group->view);

    pthread_mutex_lock(&files->lock);
    REPLICA_LIST_EACH (struct file_group, group, &files->groups, link) {
        if (group->files.n > 0 && !is_frozen(views, group))
            continue;
        freeze(group);
        replica_list_remove(&files->groups, &group->link);
        free(group);
    }
    pthread_mutex_unlock(&files->lock);
}

void node_file_pause(struct node_file *file, bool waits)
{
    if (file->version->source != FILE_DRAFT)
        return;
    replica_draft_freeze(file->version->draft);
    if (waits)
        replica_draft_rest(file->version->draft);
}

/* What somebody else is to have as it is now. */
int node_file_seal(struct node_files *files, const struct replica_entry *entry)
{
    struct replica_draft *draft;
    int rv = entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_DRAFT
                 ? replica_draft_open(files->contents, entry->blob.draft, &draft)
                 : REPLICA_E_INVALID;
    if (rv == REPLICA_E_INVALID)
        return 0; /* it never changes */
    if (rv != 0)
        return rv;
    rv = replica_draft_seal(draft);
    replica_draft_close(&draft);
    return rv;
}

void node_file_named(struct node_file *file, const struct replica_view *view)
{
    atomic_store(&file->version->unnamed, false);
    if (file_join(file, replica_view_info(view)->generation) != 0)
        atomic_store(&file->writing, false); /* the next write begins a draft */
}
