/* What lies below a draft.
 *
 * A draft over something larger than a chunk has only the chunks that were written. For the others it reads
 * its base: a content, which is held for as long as the draft is there, or a draft that never changes any
 * more. */
#include "data/draft/draft.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Making and unmaking */

void draft_base_free(struct replica_draft *draft)
{
    struct draft_base *base = draft->base;
    if (base == NULL)
        return;
    if (base->record >= 0)
        files_close(draft->files, base->record);
    replica_contents_reader_close(&base->reader);
    if (base->below != NULL)
        draft_let_go_below(&base->below);
    free(base->written);
    free(base);
    draft->base = NULL;
}

static int make_base(struct replica_draft *draft, uint32_t chunks)
{
    struct draft_base *base = calloc(1, sizeof *base);
    assert(draft->base == NULL);
    if (base == NULL)
        return REPLICA_E_NOMEM;
    base->contents = &draft->files->store.base;
    base->record = -1;
    base->chunks = chunks;
    base->written = calloc(1, (chunks + 7) / 8 + 1);
    draft->base = base;
    return base->written == NULL ? REPLICA_E_NOMEM : 0;
}

int draft_base_load(struct replica_draft *draft)
{
    struct files *files = draft->files;
    struct draft_record record;
    uint64_t size;
    int64_t mtime_ns;
    int rv = draft_record_open(files, draft->number, &record);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    rv = make_base(draft, record.chunks);
    if (rv != 0) {
        files_close(files, record.fd);
        return rv;
    }
    draft->base->record = record.fd;
    rv = draft_record_load(draft->base);
    if (rv == 0)
        rv = replica_draft_look(draft, &size, &mtime_ns);
    if (rv != 0)
        return rv;
    if (draft->base->keep > size) /* It was truncated, and the node was killed before it noted that. */
        draft->base->keep = size;
    rv = record.below != 0 ? draft_open_below(files, record.below, &draft->base->below)
                           : reader_open_base(&files->store.base, &record.content, &draft->base->reader);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
}

static bool is_committed(const struct replica_draft *draft)
{
    bool is;
    pthread_mutex_lock(&draft->files->drafts_lock);
    is = draft->is_committed;
    pthread_mutex_unlock(&draft->files->drafts_lock);
    return is;
}

/* What a draft became is as good as the draft, and its chunks have ids; if it is still here, or the voters have it. */
static int read_from_content(struct draft_base *base, const struct replica_draft *below)
{
    struct replica_content_id content;
    int rv;
    if (base->reader != NULL || !replica_draft_became(below, &content))
        return 0;
    rv = reader_open_base(base->contents, &content, &base->reader);
    if (rv != 0)
        return rv;
    base->is_committed = is_committed(below);
    if (!base->is_committed && replica_contents_state(base->contents, &content) < REPLICA_CONTENTS_FILLED)
        replica_contents_reader_close(&base->reader);
    return 0;
}

/* A loss of power could take it, and leave the draft. */
static bool is_durable(const struct draft_base *base)
{
    return base->reader != NULL &&
           (base->is_committed ||
            replica_contents_state(base->contents, replica_contents_reader_id(base->reader)) ==
                REPLICA_CONTENTS_COMPLETE);
}

int draft_base_know(struct replica_draft *draft)
{
    int rv = 0;
    pthread_rwlock_wrlock(&draft->lock);
    if (draft->base->below != NULL)
        rv = read_from_content(draft->base, draft->base->below);
    pthread_rwlock_unlock(&draft->lock);
    return rv;
}

void draft_base_follow(struct replica_draft *draft, const struct replica_content_id *content)
{
    struct replica_contents_reader *reader;
    if (draft->base == NULL || reader_open_base(&draft->files->store.base, content, &reader) != 0)
        return;
    pthread_rwlock_wrlock(&draft->lock);
    replica_contents_reader_close(&draft->base->reader);
    draft->base->reader = reader;
    draft->base->is_committed = true;
    pthread_rwlock_unlock(&draft->lock);
}

bool replica_draft_base_content(struct replica_draft *draft, struct replica_content_id *ret_content)
{
    bool rests = false;
    if (draft->base == NULL) /* without the lock, so that the caller does not wait for a write */
        return false;
    pthread_rwlock_rdlock(&draft->lock);
    if (draft->base->reader != NULL) {
        *ret_content = *replica_contents_reader_id(draft->base->reader);
        rests = true;
    } else if (draft->base->below != NULL) {
        rests = replica_draft_base_content(draft->base->below, ret_content);
    }
    pthread_rwlock_unlock(&draft->lock);
    return rests;
}

bool draft_base_source(struct replica_draft *draft, uint32_t chunk, struct replica_content_id *ret_content,
                       uint64_t *ret_keep)
{
    const struct draft_base *base = draft->base;
    bool found;
    if (base == NULL)
        return false;
    pthread_rwlock_rdlock(&draft->lock);
    found = draft_base_has(base, chunk);
    if (found && base->reader != NULL) {
        *ret_content = *replica_contents_reader_id(base->reader);
        *ret_keep = base->keep;
    } else if (found) {
        found = draft_base_source(base->below, chunk, ret_content, ret_keep);
    }
    if (found && base->keep < *ret_keep)
        *ret_keep = base->keep;
    pthread_rwlock_unlock(&draft->lock);
    return found;
}

bool replica_draft_needs_base(struct replica_draft *draft, uint32_t chunk)
{
    struct replica_content_id content;
    uint64_t keep;
    return draft_base_source(draft, chunk, &content, &keep);
}

unsigned replica_draft_depth(struct replica_draft *draft)
{
    unsigned depth = 0;
    pthread_rwlock_rdlock(&draft->lock);
    if (draft->base != NULL && draft->base->reader == NULL && draft->base->below != NULL)
        depth = 1 + replica_draft_depth(draft->base->below);
    pthread_rwlock_unlock(&draft->lock);
    return depth;
}

/* Lock held. */
static bool rests_on(const struct draft_base *base, const struct replica_draft_base *on)
{
    struct replica_content_id content = on->content;

    if (on->kind == REPLICA_DRAFT_DRAFT && base->below == on->draft)
        return true;
    if (on->kind == REPLICA_DRAFT_DRAFT && !replica_draft_became(on->draft, &content))
        return false;
    return base->reader != NULL &&
           replica_content_id_equal(replica_contents_reader_id(base->reader), &content);
}

bool replica_draft_is_prefix(struct replica_draft *draft, const struct replica_draft_base *of)
{
    const struct draft_base *base = draft->base;
    uint64_t size;
    int64_t mtime_ns;
    assert(of->kind == REPLICA_DRAFT_CONTENT || of->kind == REPLICA_DRAFT_DRAFT);

    if (base == NULL || replica_draft_look(draft, &size, &mtime_ns) != 0)
        return false;

    pthread_rwlock_rdlock(&draft->lock);
    bool is_prefix = size == base->keep && rests_on(base, of);
    for (uint32_t chunk = 0; is_prefix && chunk < replica_merkle_chunks(size); chunk++)
        is_prefix = draft_base_has(base, chunk);
    pthread_rwlock_unlock(&draft->lock);
    return is_prefix;
}

static int begin_over_draft(struct replica_draft *draft, const struct replica_draft *below)
{
    const int rv = read_from_content(draft->base, below);
    return rv != 0 || is_durable(draft->base)
               ? rv
               : draft_open_below(draft->files, below->number, &draft->base->below);
}

/* The changes in a derived content exist only in its draft, so the new draft rests on that draft. */
static int begin_over_content(struct replica_draft *draft, const struct replica_content_id *content)
{
    struct replica_contents *contents = &draft->files->store.base;
    struct replica_derived derived;
    struct replica_draft *below;
    int rv = replica_derived_find(contents, content, &derived)
                 ? replica_draft_open(contents, derived.draft, &below)
                 : REPLICA_E_NOTFOUND;
    if (rv == 0) {
        rv = begin_over_draft(draft, below);
        replica_draft_close(&below);
    }
    return rv == REPLICA_E_NOTFOUND ? reader_open_base(contents, content, &draft->base->reader) : rv;
}

int draft_base_begin(struct replica_draft *draft, const struct replica_draft_base *from)
{
    int rv = make_base(draft, replica_merkle_chunks(from->keep));
    if (rv != 0)
        return rv;
    draft->base->keep = from->keep;
    rv = from->kind == REPLICA_DRAFT_CONTENT ? begin_over_content(draft, &from->content)
                                             : begin_over_draft(draft, from->draft);
    if (rv == 0)
        rv = files_resize(draft->files, draft->fd, from->keep);
    return rv == 0 ? draft_record_write(draft, NULL) : rv;
}

/* Whoever looks for those that rest on a draft reads it, too. */
static void set_below(struct replica_draft *draft, struct replica_draft *below)
{
    assert(draft_is_alone(draft)); /* who reads through it has the lock */
    pthread_mutex_lock(&draft->files->drafts_lock);
    draft->base->below = below;
    pthread_mutex_unlock(&draft->files->drafts_lock);
}

int draft_base_rest_on(struct replica_draft *draft)
{
    struct draft_base *base = draft->base;
    struct replica_draft *below;
    uint8_t *synced = NULL;
    int rv;
    assert(base != NULL);
    pthread_rwlock_wrlock(&draft->lock);
    below = base->below;
    if (below == NULL) { /* somebody was faster */
        pthread_rwlock_unlock(&draft->lock);
        return 0;
    }
    rv = read_from_content(base, below);
    if (rv == 0 && !is_durable(base))
        rv = REPLICA_E_BUSY;
    if (rv == 0)
        rv = draft_record_read_synced(base, &synced);
    if (rv == 0) {
        set_below(draft, NULL);
        rv = draft_record_write(draft, synced);
        if (rv != 0)
            set_below(draft, below);
    }
    pthread_rwlock_unlock(&draft->lock);
    free(synced);
    if (rv == 0)
        draft_let_go_below(&below);
    return rv;
}

/* Chunks. The draft's lock is held, for writing by whoever changes something. */

bool draft_base_has(const struct draft_base *base, uint64_t chunk)
{
    return chunk * REPLICA_CHUNK_SIZE < base->keep && !(base->written[chunk / 8] & 1u << chunk % 8);
}

bool draft_base_touches(const struct draft_base *base, uint64_t offset, uint64_t n)
{
    uint64_t last = n == 0 ? 0 : (offset + n - 1) / REPLICA_CHUNK_SIZE;
    for (uint64_t chunk = offset / REPLICA_CHUNK_SIZE;
         n > 0 && chunk <= last && chunk * REPLICA_CHUNK_SIZE < base->keep; chunk++)
        if (draft_base_has(base, chunk))
            return true;
    return false;
}

bool draft_base_is_needed(struct replica_draft *draft, uint64_t size)
{
    bool needed;
    if (draft->base == NULL)
        return false;
    pthread_rwlock_rdlock(&draft->lock);
    needed = draft_base_touches(draft->base, 0, size);
    pthread_rwlock_unlock(&draft->lock);
    return needed;
}

int draft_base_read(struct draft_base *base, void *data, size_t n, uint64_t offset, bool verified)
{
    size_t known = offset >= base->keep      ? 0
                   : n < base->keep - offset ? n
                                             : (size_t)(base->keep - offset),
           got = 0;
    int rv = 0;
    assert(base->reader != NULL || base->below != NULL); /* else all chunks are the draft's own */
    if (known > 0 && base->reader == NULL)
        rv = draft_bytes_read(base->below, data, known, offset, verified, &got);
    else if (known > 0 && verified)
        rv = replica_contents_read(base->contents, replica_contents_reader_id(base->reader), offset, data,
                                   known, &got);
    else if (known > 0)
        rv = replica_contents_reader_read(base->reader, data, known, offset, &got);
    if (rv == 0 && got < known)
        rv = REPLICA_E_IO;
    memset((uint8_t *)data + known, 0, n - known);
    return rv == REPLICA_E_STALE || rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

/* A whole chunk, so that nothing is left of what a failed write may have put there. It becomes part of a
 * content whose id fits whatever it has: so it is verified. */
static int take_over(struct replica_draft *draft, uint64_t chunk, uint64_t size)
{
    uint64_t at = chunk * REPLICA_CHUNK_SIZE;
    size_t n = size - at < REPLICA_CHUNK_SIZE ? (size_t)(size - at) : (size_t)REPLICA_CHUNK_SIZE;
    uint8_t *bytes = malloc(n);
    int rv = bytes == NULL ? REPLICA_E_NOMEM
                           : store_space_check_disk(&draft->files->store, REPLICA_SPACE_DRAFT, n);
    assert(draft_is_alone(draft));
    if (rv == 0)
        rv = draft_base_read(draft->base, bytes, n, at, true);
    if (rv == 0)
        rv = files_write(draft->files, draft->fd, bytes, n, at);
    free(bytes);
    return rv == 0 ? draft_record_note_chunk(draft->base, chunk) : rv;
}

/* Taking over chunks is no change that anybody made: the time of the draft stays, whatever became of them. */
static int keep_date(struct replica_draft *draft, int64_t mtime_ns, int rv)
{
    int dated = files_set_mtime(draft->files, draft->fd, mtime_ns);
    return rv == 0 ? dated : rv;
}

/* What the draft below has of its own; a chunk that it has from further below stays there. */
static int absorb_chunks(struct replica_draft *draft, const struct draft_base *further)
{
    uint64_t size;
    int64_t mtime_ns;
    int rv = replica_draft_look(draft, &size, &mtime_ns);
    if (rv != 0)
        return rv;
    for (uint64_t chunk = 0; rv == 0 && chunk * REPLICA_CHUNK_SIZE < draft->base->keep; chunk++)
        if (draft_base_has(draft->base, chunk) && (further == NULL || !draft_base_has(further, chunk) ||
                                                   (chunk + 1) * REPLICA_CHUNK_SIZE > further->keep))
            rv = take_over(draft, chunk, size);
    return keep_date(draft, mtime_ns, rv);
}

/* What the draft below rests on: a draft, or a content, whose reader becomes the draft's own. The one below
 * takes no writes, but may just be moved from a draft to the content that this became. */
static int open_further_below(const struct replica_draft *draft, struct replica_draft **ret_next)
{
    struct draft_base *base = draft->base;
    struct replica_draft *below = base->below;
    const struct draft_base *further = below->base;
    int rv = 0;
    assert(base->reader == NULL);
    *ret_next = NULL;
    if (further == NULL)
        return 0;
    pthread_rwlock_rdlock(&below->lock);
    if (further->below != NULL)
        rv = draft_open_below(draft->files, further->below->number, ret_next);
    else if (further->reader != NULL)
        rv = reader_open_base(base->contents, replica_contents_reader_id(further->reader), &base->reader);
    pthread_rwlock_unlock(&below->lock);
    return rv;
}

/* synced: NULL, or it was. */
static int rest_further_below(struct replica_draft *draft, uint8_t *synced)
{
    struct draft_base *base = draft->base;
    struct replica_draft *below = base->below, *next = NULL;
    int rv = synced != NULL ? draft_sync_file(draft) : 0;
    if (synced != NULL)
        draft_record_encode(base, synced);
    if (rv == 0)
        rv = open_further_below(draft, &next);
    if (rv != 0)
        return rv;
    set_below(draft, next);
    rv = draft_record_write(draft, synced);
    if (rv == 0) {
        base->lowered++;
        draft_let_go_below(&below);
        return 0;
    }
    set_below(draft, below);
    if (next != NULL)
        draft_let_go_below(&next);
    replica_contents_reader_close(&base->reader);
    return rv;
}

/* Lock held. *ret_goes: what it rests on now is to go, too. */
static int absorb(struct replica_draft *draft, bool *ret_goes)
{
    uint8_t *synced = NULL;
    int rv = draft_record_read_synced(draft->base, &synced);
    if (rv == 0)
        rv = absorb_chunks(draft, draft->base->below->base); /* its chunks lie still */
    if (rv == 0)
        rv = rest_further_below(draft, synced);
    free(synced);
    pthread_mutex_lock(&draft->files->drafts_lock);
    *ret_goes = draft->base->below != NULL && draft->base->below->removed;
    pthread_mutex_unlock(&draft->files->drafts_lock);
    return rv;
}

int draft_base_absorb(struct replica_draft *draft)
{
    bool goes = true;
    int rv = draft_enter(draft, true);
    assert(draft->base != NULL);
    if (rv != 0)
        return rv;
    if (draft->base->reader != NULL) /* what the draft below became is not durable yet */
        rv = REPLICA_E_BUSY;
    while (rv == 0 && goes && draft->base->below != NULL)
        rv = absorb(draft, &goes);
    draft_leave(draft);
    return rv;
}

int draft_base_prepare(struct replica_draft *draft, uint64_t offset, uint64_t n)
{
    uint64_t size, first = offset / REPLICA_CHUNK_SIZE, last;
    int64_t mtime_ns;
    int rv;
    assert(draft_is_alone(draft));
    if (draft->base == NULL || n == 0)
        return 0;
    rv = replica_draft_look(draft, &size, &mtime_ns);
    if (rv != 0)
        return rv;
    last = (offset + n - 1) / REPLICA_CHUNK_SIZE;
    if (offset % REPLICA_CHUNK_SIZE != 0 && draft_base_has(draft->base, first))
        rv = take_over(draft, first, size);
    if (rv == 0 && offset + n < size && (offset + n) % REPLICA_CHUNK_SIZE != 0 &&
        draft_base_has(draft->base, last))
        rv = take_over(draft, last, size);
    return rv == 0 ? 0 : keep_date(draft, mtime_ns, rv); /* nothing is written then */
}

int draft_base_written(struct replica_draft *draft, uint64_t offset, uint64_t n)
{
    int rv = 0;
    assert(draft_is_alone(draft));
    if (draft->base == NULL || n == 0)
        return 0;
    for (uint64_t chunk = offset / REPLICA_CHUNK_SIZE;
         rv == 0 && chunk <= (offset + n - 1) / REPLICA_CHUNK_SIZE &&
         chunk * REPLICA_CHUNK_SIZE < draft->base->keep;
         chunk++)
        if (draft_base_has(draft->base, chunk))
            rv = draft_record_note_chunk(draft->base, chunk);
    return rv;
}

int draft_base_cut(struct replica_draft *draft, uint64_t size)
{
    assert(draft_is_alone(draft));
    if (draft->base == NULL || size >= draft->base->keep)
        return 0;
    draft->base->keep = size;
    return draft_record_note_keep(draft->base);
}
