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

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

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

int draft_small_write(struct replica_draft *draft, const void *data, size_t n, uint64_t offset)
{
    const uint64_t size = atomic_load(&draft->small.size);
    const int rv = draft_slab_write(draft->small.slot, data, n, offset);
    return rv != 0 ? rv
                   : draft_small_update(draft, offset + n > size ? offset + n : size,
                                        draft_slab_mtime_ns(draft->small.slot));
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
    return draft_small_update(draft, size, draft_slab_mtime_ns(draft->small.slot));
}

void draft_small_check_writeback(struct replica_draft *draft)
{
    if (atomic_load(&draft->small.size) > 0 && draft_slab_has_failed(draft->small.slot))
        atomic_store(&draft->sync.has_failed, true);
}

/* Promotion */

static int copy_to(struct replica_draft *draft, int fd)
{
    uint8_t bytes[DRAFT_SLOT_DATA];
    size_t n;
    int rv = draft_small_read(draft, bytes, sizeof bytes, 0, &n);
    draft_small_check_writeback(draft);
    if (rv == 0)
        rv = replica_file_write_all(fd, bytes, n, 0);
    return rv == 0 ? draft_bytes_date(fd, atomic_load(&draft->small.mtime_ns)) : rv;
}

/* The start has made the drafts of earlier runs durable, and they must remain so. */
static int publish(const struct replica_draft *draft, int fd, const char *temporary)
{
    const int directory = draft->files->draft;
    const bool is_durable = draft->number <= draft->files->kept_draft;
    char name[FILES_NAME_MAX];
    draft_files_name(draft->number, name);
    if ((is_durable && fsync(fd) != 0) || renameat(directory, temporary, directory, name) != 0)
        return files_errno();
    return is_durable && fsync(directory) != 0 ? files_errno() : 0;
}

static int promote(struct replica_draft *draft)
{
    char temporary[FILES_NAME_MAX];
    int fd, rv;
    snprintf(temporary, sizeof temporary, "%llu.new", (unsigned long long)draft->number);
    fd = openat(draft->files->draft, temporary, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW,
                atomic_load(&draft->sealed) ? 0400 : 0600);
    if (fd < 0)
        return files_errno();
    rv = copy_to(draft, fd);
    if (rv == 0 && !draft->small.is_removed)
        rv = publish(draft, fd, temporary);
    if (rv != 0 || draft->small.is_removed)
        unlinkat(draft->files->draft, temporary, 0);
    if (rv != 0) {
        close(fd);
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
