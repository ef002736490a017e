/* The hashes of a draft's chunks, computed while the draft is being written. They exist only in memory.
 *
 *   FILLING ──1 MiB was written──▸ QUEUED ──▸ HASHING ──▸ HASHED
 *      ▴                                         └──────────┴──a change──▸ SKIPPED
 *      └──a truncation, from any state
 *
 * A chunk is also SKIPPED, instead of QUEUED, if its draft cannot be pinned (draft_sync.c).
 *
 * A chunk is hashed early at most once between truncations, so a file that is overwritten all the time, such as a
 * database, causes no repeated hashing or writeback.
 *
 * Invariant: while no change is in progress, a HASHED chunk has the hash of the bytes in the draft's file. The hash is
 * computed from the file, not from a writer's buffer. Every change, even a failed one, is noted here after it has
 * modified the file and before it leaves the draft. If the note comes before HASHING, the hash covers the change.
 * Otherwise the note discards the hash. */
#include "data/draft/draft.h"

#include "replica/array.h"
#include "replica/error.h"
#include "replica/leaf_memo.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum chunk_state { CHUNK_FILLING, CHUNK_QUEUED, CHUNK_HASHING, CHUNK_HASHED, CHUNK_SKIPPED };

struct draft_chunk {
    enum chunk_state state;
    union {
        uint32_t written; /* FILLING: bytes so far; a byte that is written twice counts twice */
        uint32_t crc;     /* HASHED */
    };
    union {
        uint64_t ticket;   /* HASHING: identifies the attempt, because a truncation allows a second one */
        uint64_t checksum; /* HASHED */
    };
    struct replica_hash id; /* HASHED */
};

/* The table. Its memory follows the chunks that were written, whatever their offsets. */

#define GROUP_CHUNKS 8u /* few, because most files are small */
/* A draft may have this many groups (100 KiB), and one more for each chunk that it has queued. That is enough for
 * parallel writers, and keeps scattered small writes from taking the budget of other drafts. */
#define GROUPS_UNFILLED_MAX 256u

struct draft_group {
    uint32_t first; /* a multiple of GROUP_CHUNKS */
    struct draft_chunk chunks[GROUP_CHUNKS];
};

/* The draft itself counts too, because its hashes keep it in memory after it is closed. */
static size_t memory_for(uint32_t groups)
{
    return groups == 0 ? 0
                       : sizeof(struct replica_draft) +
                             groups * (sizeof(struct draft_group) + sizeof(struct draft_group *));
}

static int is_after_group(const void *index, const void *item)
{
    return *(const uint64_t *)index >= (*(struct draft_group *const *)item)->first + GROUP_CHUNKS;
}

/* Lock held. Returns the position of the first group that contains the chunk or follows it. */
static uint32_t position_of(const struct draft_hashes *hashes, uint64_t index)
{
    return (uint32_t)replica_array_lower_bound(hashes->groups, hashes->n, sizeof(struct draft_group *),
                                               &index, is_after_group);
}

/* Lock held. NULL: the table has no group for the chunk. */
static struct draft_chunk *look_up(const struct draft_hashes *hashes, uint32_t index)
{
    const uint32_t at = position_of(hashes, index);
    return at < hashes->n && hashes->groups[at]->first <= index
               ? &hashes->groups[at]->chunks[index % GROUP_CHUNKS]
               : NULL;
}

/* Lock held. Adds the group of a chunk, unless the draft's share, the budget or the memory is exhausted. */
static void add_group(struct replica_draft *draft, uint32_t index)
{
    struct draft_hashes *hashes = &draft->hashes;
    const size_t more = memory_for(hashes->n + 1) - memory_for(hashes->n);
    const uint32_t at = position_of(hashes, index);
    struct draft_group *group, **groups;
    if (hashes->n >= GROUPS_UNFILLED_MAX + hashes->queued ||
        !draft_backlog_reserve(draft->files->backlog, more))
        return;
    group = calloc(1, sizeof *group);
    groups = group == NULL ? NULL : realloc(hashes->groups, (hashes->n + 1) * sizeof(struct draft_group *));
    if (groups == NULL) {
        free(group);
        draft_backlog_release(draft->files->backlog, more);
        return;
    }
    group->first = index - index % GROUP_CHUNKS;
    memmove(groups + at + 1, groups + at, (hashes->n - at) * sizeof(struct draft_group *));
    groups[at] = group;
    hashes->groups = groups;
    hashes->n++;
}

/* Lock held. NULL: the chunk is not in that state. */
static struct draft_chunk *find(const struct draft_hashes *hashes, uint32_t index, enum chunk_state state)
{
    struct draft_chunk *chunk = look_up(hashes, index);
    return chunk != NULL && chunk->state == state ? chunk : NULL;
}

void draft_hashes_end(struct replica_draft *draft)
{
    struct draft_hashes *hashes = &draft->hashes;
    pthread_mutex_lock(&hashes->lock);
    if (hashes->n > 0)
        draft_backlog_release(draft->files->backlog, memory_for(hashes->n));
    for (uint32_t i = 0; i < hashes->n; i++)
        free(hashes->groups[i]);
    free(hashes->groups);
    hashes->groups = NULL;
    free(hashes->sketcher);
    hashes->sketcher = NULL;
    hashes->n = 0;
    hashes->has_ended = true;
    draft_sync_unpin(draft);
    pthread_mutex_unlock(&hashes->lock);
}

bool draft_hashes_are_in_use(struct replica_draft *draft)
{
    bool in_use;
    pthread_mutex_lock(&draft->hashes.lock);
    in_use = draft->hashes.queued > 0 && !draft->hashes.has_ended;
    pthread_mutex_unlock(&draft->hashes.lock);
    return in_use;
}

uint64_t draft_hashes_stream(struct replica_draft *draft)
{
    pthread_mutex_lock(&draft->hashes.lock);
    const uint64_t stream = draft->hashes.stream;
    pthread_mutex_unlock(&draft->hashes.lock);
    return stream;
}

/* Changes */

/* Lock held. */
static void note_chunk(struct replica_draft *draft, uint32_t index, uint32_t written)
{
    struct draft_chunk *chunk;
    if (written > 0 && !draft->hashes.has_ended && look_up(&draft->hashes, index) == NULL)
        add_group(draft, index);
    chunk = look_up(&draft->hashes, index);
    if (chunk == NULL)
        return;
    if (chunk->state == CHUNK_HASHED)
        stream_source_note_change(draft->files, draft->hashes.stream, index);
    if (chunk->state != CHUNK_FILLING) {
        /* The hash of a queued chunk will cover this change, which an earlier sync did not. */
        if (chunk->state != CHUNK_QUEUED || !draft_sync_pin(draft))
            chunk->state = CHUNK_SKIPPED;
        return;
    }
    chunk->written += written;
    if (chunk->written < REPLICA_CHUNK_SIZE)
        return;
    chunk->state = draft_sync_pin(draft) ? CHUNK_QUEUED : CHUNK_SKIPPED;
    if (chunk->state == CHUNK_QUEUED) {
        draft->hashes.queued++;
        draft_backlog_add(draft, index);
    }
}

void draft_hashes_note_change(struct replica_draft *draft, uint64_t offset, uint64_t n, bool was_written)
{
    const uint64_t end = offset + n;
    if (draft->files->backlog == NULL || n == 0)
        return;
    pthread_mutex_lock(&draft->hashes.lock);
    while (offset < end) {
        const uint64_t rest = REPLICA_CHUNK_SIZE - offset % REPLICA_CHUNK_SIZE,
                       part = end - offset < rest ? end - offset : rest;
        note_chunk(draft, (uint32_t)(offset / REPLICA_CHUNK_SIZE), was_written ? (uint32_t)part : 0);
        offset += part;
    }
    pthread_mutex_unlock(&draft->hashes.lock);
}

static void truncate_group(struct replica_draft *draft, struct draft_group *group, uint64_t size)
{
    for (uint32_t i = 0; i < GROUP_CHUNKS; i++) {
        struct draft_chunk *chunk = &group->chunks[i];
        const uint64_t start = (uint64_t)(group->first + i) * REPLICA_CHUNK_SIZE,
                       kept = size > start ? size - start : 0;
        if (kept >= REPLICA_CHUNK_SIZE)
            continue;
        if (chunk->state == CHUNK_HASHED)
            stream_source_note_change(draft->files, draft->hashes.stream, group->first + i);
        if (chunk->state != CHUNK_FILLING || chunk->written > kept)
            chunk->written = (uint32_t)kept;
        chunk->state = CHUNK_FILLING;
    }
}

void draft_hashes_note_truncation(struct replica_draft *draft, uint64_t size)
{
    struct draft_hashes *hashes = &draft->hashes;
    pthread_mutex_lock(&hashes->lock);
    for (uint32_t i = position_of(hashes, size / REPLICA_CHUNK_SIZE); i < hashes->n; i++)
        truncate_group(draft, hashes->groups[i], size);
    if (size == 0) { /* The file is written again, with a new stream. */
        stream_source_end(draft->files, hashes->stream);
        hashes->stream = 0;
        free(hashes->sketcher);
        hashes->sketcher = NULL;
    }
    pthread_mutex_unlock(&hashes->lock);
}

/* Hashing in the background */

/* Returns the ticket, or 0 if the chunk is no longer queued. */
static uint64_t begin_hashing(struct draft_hashes *hashes, uint32_t index)
{
    struct draft_chunk *chunk;
    uint64_t ticket = 0;
    pthread_mutex_lock(&hashes->lock);
    chunk = find(hashes, index, CHUNK_QUEUED);
    if (chunk != NULL) {
        chunk->state = CHUNK_HASHING;
        chunk->ticket = ticket = ++hashes->tickets;
    }
    pthread_mutex_unlock(&hashes->lock);
    return ticket;
}

static void end_hashing(struct draft_hashes *hashes, uint32_t index, uint64_t ticket,
                        const struct draft_chunk *result, const struct replica_anchors *anchors)
{
    struct draft_chunk *chunk;
    pthread_mutex_lock(&hashes->lock);
    chunk = find(hashes, index, CHUNK_HASHING);
    if (chunk != NULL && chunk->ticket == ticket) {
        *chunk = *result;
        if (hashes->sketcher != NULL || (hashes->sketcher = calloc(1, sizeof *hashes->sketcher)) != NULL)
            replica_sketch_add(hashes->sketcher, index, anchors);
    }
    pthread_mutex_unlock(&hashes->lock);
}

/* Adds the chunk's span to the draft's stream if all its chunks are hashed. */
static void complete_span(struct replica_draft *draft, uint32_t index)
{
    const struct replica_range range = stream_source_range(draft->files, index);
    struct replica_stream_notice notice = {
        .draft = draft->number, .first = range.first, .count = range.count};
    struct stream_chunk chunks[REPLICA_SPAN_CHUNKS_MAX];
    const struct draft_chunk *chunk;
    char path[FILES_NAME_MAX];
    uint32_t n = 0;
    draft_files_path(draft->number, path);
    pthread_mutex_lock(&draft->hashes.lock);
    while (n < range.count && (chunk = find(&draft->hashes, range.first + n, CHUNK_HASHED)) != NULL)
        chunks[n++] = (struct stream_chunk){chunk->id, chunk->checksum, chunk->crc};
    if (n > 0 && n == range.count &&
        stream_source_add(draft->files, &draft->hashes.stream, path, range, chunks))
        notice.stream = draft->hashes.stream;
    if (notice.stream != 0 && draft->hashes.sketcher != NULL)
        replica_sketch_make(draft->hashes.sketcher, range.first + range.count, &notice.sketch);
    pthread_mutex_unlock(&draft->hashes.lock);
    if (notice.stream != 0)
        draft->files->streams->notify(draft->files->streams->context, &notice);
}

/* The read fails if the file ends inside the chunk. Any other error is left for the commit to report. */
void draft_hashes_compute(struct replica_draft *draft, uint32_t index, uint8_t *buffer)
{
    const uint64_t ticket = begin_hashing(&draft->hashes, index);
    struct draft_chunk result = {.state = CHUNK_SKIPPED};
    struct replica_anchors anchors = {0};
    if (ticket == 0)
        return;
    if (files_read(draft->files, draft->fd, buffer, REPLICA_CHUNK_SIZE, index * REPLICA_CHUNK_SIZE) == 0) {
        result.state = CHUNK_HASHED;
        result.checksum = replica_chunk_checksum(index, buffer, REPLICA_CHUNK_SIZE);
        result.crc = stream_source_compute_crc(draft->files, buffer);
        if (replica_is_zero(buffer, REPLICA_CHUNK_SIZE))
            replica_merkle_zero_chunk(REPLICA_CHUNK_SIZE, &result.id);
        else
            replica_leaf_memo_hash(draft->files->leaf_memo, buffer, REPLICA_CHUNK_SIZE, &result.id, NULL);
        replica_sketch_find_anchors(buffer, REPLICA_CHUNK_SIZE, &anchors);
    }
    end_hashing(&draft->hashes, index, ticket, &result, &anchors);
    complete_span(draft, index);
}

/* The commit */

bool draft_hashes_get(struct replica_draft *draft, uint32_t index, struct replica_hash *ret_id,
                      uint64_t *ret_checksum)
{
    struct draft_chunk *chunk;
    pthread_mutex_lock(&draft->hashes.lock);
    chunk = find(&draft->hashes, index, CHUNK_QUEUED);
    if (chunk != NULL)
        chunk->state = CHUNK_SKIPPED;
    chunk = find(&draft->hashes, index, CHUNK_HASHED);
    if (chunk != NULL) {
        *ret_id = chunk->id;
        *ret_checksum = chunk->checksum;
    }
    pthread_mutex_unlock(&draft->hashes.lock);
    return chunk != NULL;
}

/* Of each chunk of the file. The CRC is known only if the commit has hashed the chunk. */
struct chunk_sums {
    uint64_t checksum;
    uint32_t crc;
};

struct completion {
    const struct files *files;
    struct chunk_sums *sums;
};

static void note_sums(void *context, uint32_t chunk, const struct replica_hash *id, uint64_t checksum,
                      const uint8_t *bytes)
{
    const struct completion *completion = context;

    (void)id;
    completion->sums[chunk] =
        (struct chunk_sums){checksum, stream_source_compute_crc(completion->files, bytes)};
}

/* A fast writer leaves many chunks to the commit. Their spans are not announced, but they let the upload verify
 * those chunks without hashing them again (replica_stream_checksum). Existing spans stay as they are. */
static void add_remaining_spans(struct replica_draft *draft, uint64_t length, const struct replica_hash *ids,
                                const struct chunk_sums *sums)
{
    uint64_t stream = draft_hashes_stream(draft);
    if (stream == 0)
        return;

    struct replica_range range = stream_source_range(draft->files, 0);
    assert(range.count > 0);

    while (range.first + range.count <= length / REPLICA_CHUNK_SIZE) {
        struct stream_chunk chunks[REPLICA_SPAN_CHUNKS_MAX];

        for (uint32_t i = range.first; i < range.first + range.count; i++)
            chunks[i - range.first] = (struct stream_chunk){ids[i], sums[i].checksum, sums[i].crc};
        (void)stream_source_add(draft->files, &stream, "" /* The stream has its path. */, range, chunks);
        range = stream_source_range(draft->files, range.first + range.count);
    }
}

int draft_hashes_complete(struct replica_draft *draft, const struct replica_file_reading *reading,
                          struct replica_hash *ids, uint64_t *ret_checksum)
{
    const uint32_t chunks = replica_merkle_chunks(reading->length);
    struct replica_file_reading rest = *reading;
    uint8_t *known = calloc(1, chunks / 8 + 1);
    struct chunk_sums *sums = calloc(chunks + 1, sizeof *sums);
    struct completion completion = {draft->files, sums};
    uint64_t sum = 0, checksum = 0;
    uint32_t unknown = 0;
    int rv = REPLICA_E_NOMEM;

    assert(!replica_draft_is_writable(draft));
    assert(reading->observe == NULL);
    assert(reading->checksums != NULL);

    if (known == NULL || sums == NULL)
        goto out;

    if (reading->known != NULL)
        memcpy(known, reading->known, (chunks + 7) / 8);
    for (uint32_t i = 0; i < chunks; i++) {
        if (known[i / 8] & 1u << i % 8)
            continue;
        if (draft_hashes_get(draft, i, &ids[i], &sums[i].checksum)) {
            known[i / 8] |= (uint8_t)(1u << i % 8);
            sum += sums[i].checksum;
            reading->checksums[i] = sums[i].checksum;
        } else
            unknown++;
    }

    rest.known = known;
    rest.leaf_memo = draft->files->leaf_memo;
    rest.observe = note_sums;
    rest.observer = &completion;
    rest.sketcher_lock = &draft->hashes.lock;
    pthread_mutex_lock(&draft->hashes.lock);
    if (rest.sketcher != NULL && draft->hashes.sketcher != NULL)
        *rest.sketcher = *draft->hashes.sketcher;
    pthread_mutex_unlock(&draft->hashes.lock);
    rv = replica_contents_files_hash(&rest, ids, &checksum);
    if (rv == 0)
        rv = draft_sync_check_writeback(draft);
    if (rv != 0)
        goto out;

    if (reading->known == NULL) /* Otherwise some checksums are missing. */
        add_remaining_spans(draft, reading->length, ids, sums);
    atomic_fetch_add(&draft->files->hashed, unknown);
    *ret_checksum = sum + checksum;

out:
    free(sums);
    free(known);
    return rv;
}
