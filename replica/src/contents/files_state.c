/* The states of a content, as replica/contents.h describes them: which one it is in, how it is begun and
 * removed, and what all of them take. Bytes arrive in files_arrive.c, and become complete in files_sync.c. */
#include "contents/files.h"

#include "replica/error.h"

#include <assert.h>
#include <fcntl.h>
#include <unistd.h>

/* Chunks of all that is not complete: 4 TiB, with 128 MiB of ids. One that would go beyond has to wait, as
 * whoever offers it may never send it; but not one of a GiB and less, of which there are a thousand at
 * most. */
#define OPEN_CHUNKS_MAX   (4u << 20)
#define OPEN_CHUNKS_SMALL 1024

enum replica_contents_state files_state_get(struct replica_contents *contents,
                                            const struct replica_content_id *id)
{
    struct files *files = files_of(contents);
    struct files_place place;
    struct files_item *item;
    enum replica_contents_state state = REPLICA_CONTENTS_ABSENT;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    if (item != NULL)
        state = item->state;
    pthread_mutex_unlock(&files->lock);
    if (item == NULL && files_index_get(files, id, &place) == 0)
        state = REPLICA_CONTENTS_COMPLETE;
    return state;
}

struct replica_contents_part files_state_part(struct replica_contents *contents,
                                              const struct replica_content_id *id)
{
    struct files *files = files_of(contents);
    struct replica_contents_part part = {0};
    const struct files_item *item;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    if (item != NULL && item->state == REPLICA_CONTENTS_PARTIAL)
        part = (struct replica_contents_part){contents_tree_present_bytes(&item->tree), item->claims};
    pthread_mutex_unlock(&files->lock);
    return part;
}

/* The file of a partial content, sparse from the start. */
static int make_partial(struct files *files, const struct replica_content_id *id)
{
    char name[FILES_NAME_MAX];
    int fd, rv = 0;
    assert(files_is_locked(files));
    files_name(id, name);
    unlinkat(files->partial, name,
             0); /* another name of one that was complete, perhaps: its readers keep it as it is */
    fd = openat(files->partial, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || ftruncate(fd, (off_t)id->length) != 0)
        rv = files_errno();
    if (fd >= 0)
        close(fd);
    if (rv != 0)
        unlinkat(files->partial, name, 0);
    return rv;
}

/* It is here already, at least in part. */
static int begin_again(struct files *files, struct files_item *item, uint64_t first_bytes)
{
    int rv;
    if (item->state != REPLICA_CONTENTS_PARTIAL)
        return 0;
    rv = files_space_check_disk(
        files, first_bytes); /* the capacity has space for it, but the disk may have filled since */
    if (rv == 0 && item->leftover) {
        item->leftover = false;
        item->has_old = true;
    }
    return rv;
}

static int begin_anew(struct files *files, const struct replica_content_id *id, uint64_t first_bytes)
{
    /* Of a larger one the first ids tell how much of it is no hole: then it claims that. */
    const uint64_t claims = id->length <= REPLICA_CHUNK_SIZE ? id->length : 0;
    const uint32_t chunks = replica_merkle_chunks(id->length);
    struct files_item *item = NULL;
    int rv = files_space_check(files, first_bytes);
    if (rv == 0 && chunks > OPEN_CHUNKS_SMALL && files->open_chunks + chunks > OPEN_CHUNKS_MAX)
        rv = REPLICA_E_BUSY;
    if (rv == 0)
        rv = files_add(files, id, claims, &item);
    if (rv == 0 && !item->packed)
        rv = make_partial(files, id);
    if (rv != 0 && item != NULL)
        files_drop(files, item);
    return rv;
}

int files_state_begin(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct files *files = files_of(contents);
    const uint64_t first_bytes = id->length < REPLICA_CHUNK_SIZE ? id->length : REPLICA_CHUNK_SIZE;
    struct files_place place;
    struct files_item *item;
    int rv = 0;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    if (item != NULL)
        rv = begin_again(files, item, first_bytes);
    else if (files_index_get(files, id, &place) != 0)
        rv = begin_anew(files, id, first_bytes);
    pthread_mutex_unlock(&files->lock);
    return rv;
}

bool files_state_has(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_piece piece)
{
    struct files *files = files_of(contents);
    struct files_place place;
    struct files_item *item;
    size_t n;
    bool has;
    if (!contents_tree_shape(id, piece, &n))
        return false;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    has = item != NULL && contents_tree_has(&item->tree, piece);
    pthread_mutex_unlock(&files->lock);
    return item != NULL ? has : files_index_get(files, id, &place) == 0;
}

int files_state_remove_complete(struct files *files, const struct replica_content_id *id, bool damaged)
{
    struct files_release release = {.id = *id, .complete = true};
    const struct replica_contents_totals before = files->totals;
    struct replica_kv_batch batch;
    uint64_t live;
    bool lends = false;
    int rv = files_index_get(files, id, &release.place);
    assert(files_is_locked(files));
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_ABSENT : rv;
    replica_kv_batch_init(&batch);
    if (!release.place.packed)
        rv = files_alike_delete(files, &batch, id);
    files_index_delete(&batch, id);
    if (rv == 0 && release.place.packed)
        rv = files_index_pack(files, &batch, &release.place, false, &live);
    if (rv == 0 && release.place.borrows)
        rv = files_lent_delete(files, &batch, id);
    if (rv == 0 && !release.place.packed)
        rv = files_lent_to_others(files, id, &lends);
    if (lends) /* its file is still the place of others' chunks, and counts */
        files_index_kept_put(&batch, id, &release.place);
    else
        files_index_going_put(&batch, id, &release.place);
    if (damaged)
        files_index_damaged_put(&batch, id);
    files->totals.count--;
    if (!lends)
        files->totals.bytes -=
            release.place.stored < files->totals.bytes ? release.place.stored : files->totals.bytes;
    files_index_totals_put(files, &batch);
    if (rv == 0)
        rv = replica_kv_write(files->log, &batch);
    replica_kv_batch_close(&batch);
    if (rv != 0) {
        files->totals = before;
        return rv;
    }
    files->damaged += damaged;
    if (!lends)
        (void)files_sync_release(files, &release); /* without memory when the store is opened next */
    return 0;
}

int files_state_remove(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct files *files = files_of(contents);
    struct files_item *item;
    char name[FILES_NAME_MAX];
    int rv = 0;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    if (item != NULL && item->room > 0 ? item->held_n > 0 : reader_holds(files, id))
        rv = REPLICA_E_BUSY; /* what is narrow may go while it is open, but not what is about to be read */
    else if (item == NULL)
        rv = files_state_remove_complete(files, id, false);
    else if (item->state != REPLICA_CONTENTS_PARTIAL || item->users > 0)
        rv = REPLICA_E_BUSY;
    else {
        files_name(id, name);
        unlinkat(files->partial, name, 0);
        files_drop(files, item);
    }
    pthread_mutex_unlock(&files->lock);
    return rv;
}

uint64_t files_state_lacking(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct files *files = (struct files *)contents;
    const struct files_item *item;
    uint64_t bytes;
    pthread_mutex_lock(&files->lock);
    item = files_find(files, id);
    bytes = item == NULL ? 0 : item->lacks;
    pthread_mutex_unlock(&files->lock);
    return bytes;
}

int files_state_next(struct replica_contents *contents, const struct replica_content_id *after,
                     struct replica_content_id *ret_id, enum replica_contents_state *ret_state)
{
    struct files *files = files_of(contents);
    const struct files_item *partial;
    struct replica_content_id complete;
    int rv;
    pthread_mutex_lock(&files->lock);
    rv = files_index_next(files, after, &complete);
    partial = files_partial_next(files, after, rv == 0 ? &complete : NULL);
    if (partial != NULL && (rv == 0 || rv == REPLICA_E_NOTFOUND)) {
        *ret_id = partial->tree.id;
        *ret_state = REPLICA_CONTENTS_PARTIAL;
        rv = 0;
    } else if (rv == 0) {
        *ret_id = complete;
        *ret_state = REPLICA_CONTENTS_COMPLETE;
    }
    pthread_mutex_unlock(&files->lock);
    return rv;
}

void files_state_totals(struct replica_contents *contents, struct replica_contents_totals *ret_totals)
{
    struct files *files = files_of(contents);
    pthread_mutex_lock(&files->lock);
    ret_totals->count = files->totals.count + files->open.count;
    ret_totals->bytes = files->totals.bytes + files->open.bytes;
    pthread_mutex_unlock(&files->lock);
}
