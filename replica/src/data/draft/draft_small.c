/* Small drafts: a new file starts in a slot of a slab (draft_slab.h).
 *
 * A slot supports what most small files need until their commit: reads, writes that leave no hole, shrinking, and setting the mtime.
 * Before anything else, fsync included, the draft is *promoted*: it is copied into its own file, and is an ordinary draft
 * from then on. A small draft has no base and is no base.
 *
 * The node may be killed at any point. Data is therefore written before the header that includes it, and the file of a
 * promoted draft gets its name when it is complete. If both exist, the file counts. */
#include "data/draft/draft.h"

#include "replica/error.h"

#include <stdio.h>

bool draft_small_lock(struct replica_draft *draft)
{
    if (!atomic_load(&draft->is_small))
        return false;
    pthread_mutex_lock(&draft->small.lock);
    if (atomic_load(&draft->is_small))
        return true;
    draft_small_unlock(draft);
    return false;
}

void draft_small_unlock(struct replica_draft *draft)
{
    pthread_mutex_unlock(&draft->small.lock);
}

int draft_small_update(struct replica_draft *draft, uint64_t size, int64_t mtime_ns)
{
    const struct draft_slab_header header = {.number = draft->number, .size = size, .mtime_ns = mtime_ns};
    const int rv = draft_slab_write_header(draft->small.slot, &header);
    if (rv == 0) {
        atomic_store(&draft->small.size, size);
        atomic_store(&draft->small.mtime_ns, mtime_ns);
    }
    return rv;
}

int draft_small_read(struct replica_draft *draft, void *data, size_t n, uint64_t offset, size_t *ret_n)
{
    const uint64_t size = atomic_load(&draft->small.size), left = offset < size ? size - offset : 0;
    *ret_n = n < left ? n : (size_t)left;
    return *ret_n == 0 ? 0 : draft_slab_read(draft->small.slot, data, *ret_n, offset);
}

/* Records the size, and the time that the disk gave the last change. */
static int note_change(struct replica_draft *draft, uint64_t size)
{
    int64_t mtime_ns;
    const int rv = draft_slab_mtime(draft->small.slot, &mtime_ns);
    return rv != 0 ? rv : draft_small_update(draft, size, mtime_ns);
}

int draft_small_write(struct replica_draft *draft, const void *data, size_t n, uint64_t offset)
{
    const uint64_t size = atomic_load(&draft->small.size);
    const int rv = draft_slab_write(draft->small.slot, data, n, offset);
    return rv != 0 ? rv : note_change(draft, offset + n > size ? offset + n : size);
}

/* The first update makes the kernel date the change, and the second one records that time. */
int draft_small_shrink(struct replica_draft *draft, uint64_t size)
{
    const uint64_t before = atomic_load(&draft->small.size);
    const int rv = draft_small_update(draft, size, atomic_load(&draft->small.mtime_ns));
    if (rv != 0)
        return rv;
    if (size < before)
        draft_slab_discard(draft->small.slot, size);
    return note_change(draft, size);
}

void draft_small_check_writeback(struct replica_draft *draft)
{
    if (atomic_load(&draft->small.size) > 0 && draft_slab_has_failed(draft->small.slot))
        draft_sync_set_failed(draft, true);
}

/* Promotion */

static int copy_to(struct replica_draft *draft, int fd)
{
    uint8_t bytes[DRAFT_SLOT_DATA];
    size_t n;
    int rv = draft_small_read(draft, bytes, sizeof bytes, 0, &n);
    draft_small_check_writeback(draft);
    if (rv == 0)
        rv = files_write(draft->files, fd, bytes, n, 0);
    if (rv == 0 && atomic_load(&draft->sealed))
        rv = files_disk(draft->files)->ops->protect(files_disk(draft->files), fd);
    return rv == 0 ? files_set_mtime(draft->files, fd, atomic_load(&draft->small.mtime_ns)) : rv;
}

/* The start has made the drafts of earlier runs durable, and they must remain so. */
static int publish(const struct replica_draft *draft, int fd, const char *temporary)
{
    const struct files *files = draft->files;
    const bool is_durable = draft->number <= files->kept_draft;
    char path[FILES_NAME_MAX];
    int rv = is_durable ? files_sync(files, fd) : 0;
    draft_files_path(draft->number, path);
    if (rv == 0)
        rv = files_rename(files, temporary, path);
    return rv == 0 && is_durable ? files_sync(files, files->draft) : rv;
}

static int promote(struct replica_draft *draft)
{
    char temporary[FILES_NAME_MAX];
    int fd, rv;
    snprintf(temporary, sizeof temporary, DRAFT_DIRECTORY "%llu.new", (unsigned long long)draft->number);
    rv = files_create(draft->files, temporary, &fd);
    if (rv != 0)
        return rv;
    rv = copy_to(draft, fd);
    if (rv == 0 && !draft->small.is_removed)
        rv = publish(draft, fd, temporary);
    if (rv != 0 || draft->small.is_removed)
        (void)files_remove(draft->files, temporary);
    if (rv != 0) {
        files_close(draft->files, fd);
        return rv;
    }
    draft_hashes_note_change(draft, 0, atomic_load(&draft->small.size), true);
    draft_set_promoted(draft, fd);
    draft_slab_release(draft->small.slot, true);
    return 0;
}

int draft_small_promote(struct replica_draft *draft)
{
    int rv;
    if (!draft_small_lock(draft))
        return 0;
    rv = promote(draft);
    draft_small_unlock(draft);
    return rv;
}

/* Beginning and end */

int draft_small_begin(struct replica_draft *draft, int64_t mtime_ns)
{
    int rv = draft_slab_take(draft->files, draft->number, &draft->small.slot);
    if (rv != 0)
        return rv;
    rv = draft_small_update(draft, 0, mtime_ns);
    if (rv != 0)
        draft_slab_release(draft->small.slot, true);
    atomic_store(&draft->is_small, rv == 0);
    return rv;
}

bool draft_small_remove(struct files *files, uint64_t number)
{
    struct replica_draft *draft = draft_open_known(files, number);
    const bool is_small = draft != NULL && draft_small_lock(draft);
    if (is_small) {
        draft->small.is_removed = true;
        draft_small_unlock(draft);
        draft_forget(files, number);
    }
    replica_draft_close(&draft);
    return is_small;
}

static int load_draft(struct files *files, struct draft_slab_slot slot,
                      const struct draft_slab_header *header)
{
    struct replica_draft *draft;
    uint64_t size;
    int64_t mtime_ns;
    const int rv = replica_draft_glance(&files->store.base, header->number, &size, &mtime_ns);
    if (rv != REPLICA_E_NOTFOUND) { /* 0: it was promoted. */
        draft_slab_release(slot, rv == 0);
        return rv;
    }
    draft = draft_allocate(files, true);
    if (draft == NULL) {
        draft_slab_release(slot, false);
        return REPLICA_E_NOMEM;
    }
    draft->number = header->number;
    draft->small.slot = slot;
    atomic_store(&draft->small.size, header->size);
    atomic_store(&draft->small.mtime_ns, header->mtime_ns);
    atomic_store(&draft->is_small, true);
    draft_register(draft);
    replica_draft_close(&draft);
    return 0;
}

static int load_slab(void *files, const char *name)
{
    return draft_slab_is_name(name) ? draft_slab_load(files, name, load_draft) : 0;
}

int draft_small_load_all(struct files *files)
{
    return files->store.disk->ops->list(files->store.disk, "draft", load_slab, files);
}
