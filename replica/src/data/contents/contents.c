/* The calls that pass through to a back end, with the checks that all share. */
#include "replica/contents.h"

#include "data/contents/contents_tree.h"
#include "replica/contents_origin.h"
#include "replica/contents_wipe.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/span.h"

#include <assert.h>

static const struct replica_contents_ops *piece_ops(const struct replica_contents *contents,
                                                    const struct replica_content_id *id)
{
    return contents->ops->streams != NULL && replica_span_is(id) ? contents->ops->streams->spans
                                                                 : contents->ops;
}

enum replica_contents_state replica_contents_transfer_state(struct replica_contents *contents,
                                                            const struct replica_content_id *id)
{
    return id->length == 0 ? REPLICA_CONTENTS_COMPLETE : piece_ops(contents, id)->state(contents, id);
}

enum replica_contents_state replica_contents_state(struct replica_contents *contents,
                                                   const struct replica_content_id *id)
{
    return id->length == 0 ? REPLICA_CONTENTS_COMPLETE : contents->ops->state(contents, id);
}

void replica_contents_states(struct replica_contents *contents, const struct replica_content_id *const *ids,
                             size_t n, enum replica_contents_state *ret_states)
{
    if (contents->ops->states != NULL)
        contents->ops->states(contents, ids, n, ret_states);
    for (size_t i = 0; i < n; i++)
        if (contents->ops->states == NULL || ids[i]->length == 0)
            ret_states[i] = replica_contents_state(contents, ids[i]);
}

bool replica_contents_is_derived(struct replica_contents *contents, const struct replica_content_id *id)
{
    return contents->ops->is_derived != NULL && contents->ops->is_derived(contents, id);
}

bool replica_contents_derived_base(struct replica_contents *contents, const struct replica_content_id *id,
                                   struct replica_content_id *ret_base)
{
    return replica_contents_is_derived(contents, id) && contents->ops->derived_base(contents, id, ret_base);
}

int replica_contents_read_ids(struct replica_contents *contents, const struct replica_content_id *id,
                              uint32_t page, struct replica_buffer *ret_ids)
{
    replica_buffer_clear(ret_ids);
    if (id->length <= REPLICA_CHUNK_SIZE)
        return replica_buffer_append(ret_ids, id->root, sizeof id->root);
    if (replica_contents_is_derived(contents, id))
        return contents->ops->derived_piece(contents, id, (struct replica_piece){REPLICA_PIECE_PAGE, page},
                                            ret_ids);
    return replica_contents_read_piece(contents, id, (struct replica_piece){REPLICA_PIECE_PAGE, page},
                                       ret_ids);
}

struct replica_contents_part replica_contents_part(struct replica_contents *contents,
                                                   const struct replica_content_id *id)
{
    return contents->ops->part(contents, id);
}

uint64_t replica_contents_stored(struct replica_contents *contents, const struct replica_content_id *id,
                                 struct replica_range range)
{
    return contents->ops->stored(contents, id, range);
}

int replica_contents_begin(struct replica_contents *contents, const struct replica_content_id *id)
{
    if (id->length > REPLICA_CONTENT_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    return id->length == 0 ? 0 : piece_ops(contents, id)->begin(contents, id);
}

void replica_contents_end(struct replica_contents *contents, const struct replica_content_id *id)
{
    contents->ops->end(contents, id);
}

int replica_contents_reserve(struct replica_contents *contents, const struct replica_content_id *id,
                             uint64_t bytes, uint64_t *ret_lacking)
{
    return id->length == 0 ? 0 : piece_ops(contents, id)->reserve(contents, id, bytes, ret_lacking);
}

int replica_contents_share(struct replica_contents *contents, const struct replica_content_id *id,
                           struct replica_content_id *ret_source)
{
    return contents->ops->share(contents, id, ret_source);
}

int replica_contents_write(struct replica_contents *contents, const struct replica_content_id *id,
                           struct replica_piece piece, const void *data, size_t n)
{
    size_t size;
    if (!contents_tree_shape(id, piece, &size))
        return REPLICA_E_INVALID;
    if (replica_contents_origin_is(id))
        return REPLICA_E_DENIED;
    if (n != size)
        return REPLICA_E_MISMATCH;
    return piece_ops(contents, id)->write(contents, id, piece, data, n);
}

int replica_contents_ingest(struct replica_contents *contents, const void *data, size_t n,
                            struct replica_content_id *ret_id)
{
    int rv;
    if (n == 0) {
        replica_merkle_content("", 0, ret_id);
        return 0;
    }
    if (n > REPLICA_CONTENTS_INGEST_MAX)
        return REPLICA_E_TOOBIG;
    rv = contents->ops->ingest(contents, data, n, ret_id);
    assert(rv != 0 || ret_id->length == n);
    return rv;
}

int replica_contents_sync(struct replica_contents *contents)
{
    return contents->ops->sync(contents);
}

bool replica_contents_has(struct replica_contents *contents, const struct replica_content_id *id,
                          struct replica_piece piece)
{
    return piece_ops(contents, id)->has(contents, id, piece);
}

int replica_contents_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                                struct replica_piece piece, struct replica_buffer *ret_data)
{
    replica_buffer_clear(ret_data);
    if (piece.kind != REPLICA_PIECE_CHUNK && replica_contents_origin_is(id))
        return REPLICA_E_ABSENT;
    return piece_ops(contents, id)->read_piece(contents, id, piece, ret_data);
}

int replica_contents_read(struct replica_contents *contents, const struct replica_content_id *id,
                          uint64_t offset, void *data, size_t n, size_t *ret_n)
{
    int rv;
    if (offset >= id->length || n == 0) {
        *ret_n = 0;
        return 0;
    }
    if (n > id->length - offset)
        n = (size_t)(id->length - offset);
    rv = piece_ops(contents, id)->read(contents, id, offset, data, n, ret_n);
    assert(rv != 0 || *ret_n <= n);
    return rv;
}

int replica_contents_remove(struct replica_contents *contents, const struct replica_content_id *id)
{
    return contents->ops->remove(contents, id);
}

int replica_contents_erase(struct replica_contents *contents, const struct replica_content_id *id)
{
    return contents->ops->erase(contents, id);
}

int replica_contents_evict(struct replica_contents *contents, const struct replica_content_id *id,
                           struct replica_range range, bool is_forced, struct replica_evicted *ret_evicted)
{
    return contents->ops->evict(contents, id, range, is_forced, ret_evicted);
}

int replica_contents_next(struct replica_contents *contents, const struct replica_content_id *after,
                          struct replica_content_id *ret_id, enum replica_contents_state *ret_state)
{
    return contents->ops->next(contents, after, ret_id, ret_state);
}

int replica_contents_damaged_next(struct replica_contents *contents, const struct replica_content_id *after,
                                  struct replica_content_id *ret_id)
{
    return contents->ops->damaged_next(contents, after, ret_id);
}

void replica_contents_totals(struct replica_contents *contents, struct replica_contents_totals *ret_totals)
{
    contents->ops->totals(contents, ret_totals);
}

void replica_contents_destroy(struct replica_contents **contents)
{
    if (*contents != NULL)
        (*contents)->ops->destroy(*contents);
    *contents = NULL;
}
