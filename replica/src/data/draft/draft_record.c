/* What the next life of a node is to know of a draft that rests on another, or on a content: `draft/N.base`.
 *
 *   version u8, kind u8 (1 content, 2 draft), 6 zeros; content 40, or draft u64 and zeros; chunks u32, 4 zeros;
 *   twice: keep u64, a bit for each chunk that is the draft's own
 *
 * The first of these two is as the draft is, the second as it was when it was last synced: after a loss of
 * power a bit may have reached the disk before its chunk has. */
#include "data/draft/draft.h"

#include "replica/error.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define RECORD_VERSION 1
#define RECORD_HEAD    56
#define KIND_CONTENT   1
#define KIND_DRAFT     2
#define NEVER          UINT64_MAX /* for keep: it was not synced */

static size_t state_size(const struct draft_base *base)
{
    return 8 + (base->chunks + 7) / 8;
}

void draft_record_path(uint64_t number, const char *end, char ret_path[FILES_NAME_MAX])
{
    snprintf(ret_path, FILES_NAME_MAX, DRAFT_DIRECTORY "%llu.base%s", (unsigned long long)number, end);
}

void draft_record_encode(const struct draft_base *base, uint8_t *state)
{
    replica_u64_encode(base->keep, state);
    memcpy(state + 8, base->written, state_size(base) - 8);
}

static void encode_head(const struct draft_base *base, uint8_t head[RECORD_HEAD])
{
    assert(base->below != NULL || base->reader != NULL); /* it rests on something */
    memset(head, 0, RECORD_HEAD);
    head[0] = RECORD_VERSION;
    head[1] = base->below != NULL ? KIND_DRAFT : KIND_CONTENT;
    if (base->below != NULL)
        replica_u64_encode(base->below->number, head + 8);
    else
        replica_content_id_encode(replica_contents_reader_id(base->reader), head + 8);
    for (int i = 0; i < 4; i++)
        head[48 + i] = (uint8_t)(base->chunks >> (24 - 8 * i));
}

int draft_record_read_synced(const struct draft_base *base, uint8_t **ret_state)
{
    size_t n = state_size(base);
    uint8_t *state = malloc(n);
    int rv = state == NULL ? REPLICA_E_NOMEM
                           : files_read(files_of(base->contents), base->record, state, n, RECORD_HEAD + n);
    if (rv != 0 || replica_u64_decode(state) == NEVER) {
        free(state);
        state = NULL;
    }
    *ret_state = state;
    return rv;
}

/* Whoever opens the draft meanwhile looks whether its record is open. */
static void replace_record(struct replica_draft *draft, int fd)
{
    int former;
    pthread_mutex_lock(&draft->files->drafts_lock);
    former = draft->base->record;
    draft->base->record = fd;
    pthread_mutex_unlock(&draft->files->drafts_lock);
    if (former >= 0)
        files_close(draft->files, former);
}

/* The draft has all its chunks. */
static int remove_record(struct replica_draft *draft, bool durable)
{
    char name[FILES_NAME_MAX];
    replace_record(draft, -1);
    draft_record_path(draft->number, "", name);
    const int rv = files_remove(draft->files, name);
    return rv == 0 && durable ? files_sync(draft->files, draft->files->draft) : rv;
}

int draft_record_write(struct replica_draft *draft, const uint8_t *synced)
{
    struct draft_base *base = draft->base;
    /* A draft of an earlier life is believed after a loss of power, whether it was synced in this one or
     * not. */
    const bool durable = synced != NULL || draft->number <= draft->files->kept_draft;
    size_t n = state_size(base), size = RECORD_HEAD + 2 * n;
    char name[FILES_NAME_MAX], temporary[FILES_NAME_MAX];
    uint8_t *bytes = calloc(1, size);
    int fd = -1, rv;
    if (bytes == NULL)
        return REPLICA_E_NOMEM;
    if (base->below == NULL && base->reader == NULL) {
        free(bytes);
        return remove_record(draft, durable);
    }
    encode_head(base, bytes);
    draft_record_encode(base, bytes + RECORD_HEAD);
    if (synced != NULL)
        memcpy(bytes + RECORD_HEAD + n, synced, n);
    else
        replica_u64_encode(NEVER, bytes + RECORD_HEAD + n);
    draft_record_path(draft->number, "", name);
    draft_record_path(draft->number, ".new", temporary);
    rv = files_create(draft->files, temporary, &fd);
    if (rv == 0)
        rv = files_write(draft->files, fd, bytes, size, 0);
    if (rv == 0 && durable)
        rv = files_sync(draft->files, fd);
    if (rv == 0)
        rv = files_rename(draft->files, temporary, name);
    if (rv == 0 && durable)
        rv = files_sync(draft->files, draft->files->draft);
    free(bytes);
    if (rv != 0) {
        if (fd >= 0)
            files_close(draft->files, fd);
        (void)files_remove(draft->files, temporary);
        return rv;
    }
    replace_record(draft, fd);
    return 0;
}

static uint32_t chunks_in(const uint8_t head[RECORD_HEAD])
{
    return (uint32_t)head[48] << 24 | (uint32_t)head[49] << 16 | (uint32_t)head[50] << 8 | head[51];
}

/* Drafts rest on older ones only, so that whoever goes down comes to an end. */
static bool is_possible(uint64_t number, const uint8_t head[RECORD_HEAD])
{
    return head[0] == RECORD_VERSION && chunks_in(head) <= replica_merkle_chunks(REPLICA_CONTENT_SIZE_MAX) &&
           (head[1] == KIND_CONTENT || (head[1] == KIND_DRAFT && replica_u64_decode(head + 8) < number));
}

static int read_head(struct files *files, uint64_t number, int *ret_fd, uint8_t head[RECORD_HEAD])
{
    char name[FILES_NAME_MAX];
    int fd, rv;
    draft_record_path(number, "", name);
    rv = files_open(files, name, REPLICA_DISK_UPDATE, &fd);
    if (rv != 0)
        return rv;
    rv = files_read(files, fd, head, RECORD_HEAD, 0);
    if (rv == 0 && !is_possible(number, head))
        rv = REPLICA_E_CORRUPT;
    if (rv != 0) {
        files_close(files, fd);
        return rv;
    }
    *ret_fd = fd;
    return 0;
}

uint64_t draft_record_below_aside(const struct files *files, uint64_t number, const char *path)
{
    uint8_t head[RECORD_HEAD];
    int fd = -1;
    const bool is_read = files_open(files, path, REPLICA_DISK_READ, &fd) == 0 &&
                         files_read(files, fd, head, RECORD_HEAD, 0) == 0;
    if (fd >= 0)
        files_close(files, fd);
    return is_read && is_possible(number, head) && head[1] == KIND_DRAFT ? replica_u64_decode(head + 8) : 0;
}

int replica_draft_record_below(struct replica_contents *contents, uint64_t number, uint64_t *ret_below)
{
    uint8_t head[RECORD_HEAD];
    int fd, rv = read_head(files_of(contents), number, &fd, head);
    *ret_below = 0;
    if (rv != 0)
        return rv;
    files_close(files_of(contents), fd);
    if (head[1] == KIND_DRAFT)
        *ret_below = replica_u64_decode(head + 8);
    return 0;
}

int replica_draft_record_revert(struct replica_contents *contents, uint64_t number)
{
    struct files *files = files_of(contents);
    struct draft_base base = {0};
    uint8_t head[RECORD_HEAD], *state;
    int fd, rv = read_head(files, number, &fd, head);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    base.chunks = chunks_in(head);
    state = malloc(state_size(&base));
    rv = state == NULL ? REPLICA_E_NOMEM
                       : files_read(files, fd, state, state_size(&base), RECORD_HEAD + state_size(&base));
    if (rv == 0 && replica_u64_decode(state) != NEVER)
        rv = files_write(files, fd, state, state_size(&base), RECORD_HEAD);
    free(state);
    files_close(files, fd);
    return rv;
}

int draft_record_open(struct files *files, uint64_t number, struct draft_record *ret_record)
{
    uint8_t head[RECORD_HEAD];
    int fd, rv = read_head(files, number, &fd, head);
    if (rv != 0)
        return rv;
    *ret_record = (struct draft_record){.fd = fd, .chunks = chunks_in(head)};
    if (head[1] == KIND_DRAFT)
        ret_record->below = replica_u64_decode(head + 8);
    else
        replica_content_id_decode(head + 8, &ret_record->content);
    return 0;
}

/* None is needed by a draft that has all its chunks. */
int draft_record_reopen(struct replica_draft *draft)
{
    uint8_t head[RECORD_HEAD];
    int rv = read_head(draft->files, draft->number, &draft->base->record, head);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int draft_record_load(struct draft_base *base)
{
    uint8_t *state = malloc(state_size(base));
    int rv = state == NULL
                 ? REPLICA_E_NOMEM
                 : files_read(files_of(base->contents), base->record, state, state_size(base), RECORD_HEAD);
    if (rv == 0) {
        base->keep = replica_u64_decode(state);
        memcpy(base->written, state + 8, state_size(base) - 8);
        if (base->keep > base->chunks * REPLICA_CHUNK_SIZE)
            rv = REPLICA_E_CORRUPT;
    }
    free(state);
    return rv;
}

int draft_record_note_chunk(struct draft_base *base, uint64_t chunk)
{
    uint8_t *byte = &base->written[chunk / 8], before = *byte;
    int rv;
    assert(chunk < base->chunks);
    *byte = (uint8_t)(before | 1u << chunk % 8);
    if (base->record < 0)
        return 0;
    rv = files_write(files_of(base->contents), base->record, byte, 1, RECORD_HEAD + 8 + chunk / 8);
    if (rv != 0)
        *byte = before;
    return rv;
}

int draft_record_note_keep(const struct draft_base *base)
{
    uint8_t keep[8];
    assert(base->keep <= base->chunks * REPLICA_CHUNK_SIZE);
    replica_u64_encode(base->keep, keep);
    return base->record < 0
               ? 0
               : files_write(files_of(base->contents), base->record, keep, sizeof keep, RECORD_HEAD);
}

int draft_record_remember(struct replica_draft *draft, struct draft_moment *ret_moment)
{
    *ret_moment = (struct draft_moment){.state = NULL};
    if (draft->base == NULL)
        return 0;
    pthread_rwlock_rdlock(&draft->lock);
    ret_moment->state = malloc(state_size(draft->base));
    ret_moment->lowered = draft->base->lowered;
    if (ret_moment->state != NULL)
        draft_record_encode(draft->base, ret_moment->state);
    pthread_rwlock_unlock(&draft->lock);
    return ret_moment->state == NULL ? REPLICA_E_NOMEM : 0;
}

int draft_record_synced(struct replica_draft *draft, const struct draft_moment *moment)
{
    size_t n;
    int rv;
    if (draft->base == NULL)
        return 0;
    assert(moment->state != NULL);
    pthread_rwlock_wrlock(&draft->lock); /* nobody puts another record in its place */
    n = state_size(draft->base);
    rv = draft->base->lowered != moment->lowered ? REPLICA_E_AGAIN
         : draft->base->record < 0
             ? 0
             : files_write(draft->files, draft->base->record, moment->state, n, RECORD_HEAD + n);
    if (rv == 0 && draft->base->record >= 0)
        rv = files_sync(draft->files, draft->base->record);
    pthread_rwlock_unlock(&draft->lock);
    return rv;
}
