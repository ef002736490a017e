/* The store that the peer sees in a world with hollow files. A hollow content is one bit for each of its
 * slots (replica/extent.h). Other contents, such as lists of changes, are in the shipped store.
 *
 * Listings and totals leave the hollow contents out, so the peer never tries to collect or evict one. */
#include "world/hollow.h"

#include "replica/error.h"
#include "replica/extent.h"
#include "replica/merkle.h"

#include <stdlib.h>

struct hollow_content {
    struct replica_content_id id; /* the key */
    enum replica_contents_state state;
    uint32_t slots_present;
    uint64_t bytes_present; /* of chunks */
    uint64_t *bits;
};

struct hollow_store {
    struct replica_contents contents; /* first */
    struct replica_contents *real;
    struct replica_set hollow;
};

static struct hollow_store *store_of(struct replica_contents *contents)
{
    return (struct hollow_store *)contents;
}

static struct replica_contents *real(struct replica_contents *contents)
{
    return store_of(contents)->real;
}

static struct hollow_content *find(struct replica_contents *contents, const struct replica_content_id *id)
{
    assert(hollow_is(id));
    return replica_set_find(&store_of(contents)->hollow, id);
}

/* What differs for a hollow content */

static enum replica_contents_state state(struct replica_contents *contents,
                                         const struct replica_content_id *id)
{
    if (!hollow_is(id))
        return replica_contents_state(real(contents), id);

    const struct hollow_content *content = find(contents, id);
    return content == NULL ? REPLICA_CONTENTS_ABSENT : content->state;
}

static struct replica_contents_part part(struct replica_contents *contents,
                                         const struct replica_content_id *id)
{
    if (!hollow_is(id))
        return replica_contents_part(real(contents), id);

    if (state(contents, id) != REPLICA_CONTENTS_PARTIAL)
        return (struct replica_contents_part){0};
    return (struct replica_contents_part){.present = find(contents, id)->bytes_present,
                                          .claimed = id->length};
}

static int begin(struct replica_contents *contents, const struct replica_content_id *id)
{
    if (!hollow_is(id))
        return replica_contents_begin(real(contents), id);
    if (find(contents, id) != NULL)
        return 0;

    struct hollow_content *content = REPLICA_SET_ADD(&store_of(contents)->hollow, struct hollow_content, id);
    if (content == NULL)
        abort();
    content->state = REPLICA_CONTENTS_PARTIAL;
    content->bits = calloc(replica_extent_slots(id->length) / 64 + 1, sizeof *content->bits);
    if (content->bits == NULL)
        abort();
    return 0;
}

static int reserve(struct replica_contents *contents, const struct replica_content_id *id, uint64_t bytes,
                   uint64_t *ret_lacking)
{
    return hollow_is(id) ? 0 : replica_contents_reserve(real(contents), id, bytes, ret_lacking);
}

static int share(struct replica_contents *contents, const struct replica_content_id *id,
                 struct replica_content_id *ret_source)
{
    return hollow_is(id) ? 0 : replica_contents_share(real(contents), id, ret_source);
}

static bool has(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_piece piece)
{
    if (!hollow_is(id))
        return replica_contents_has(real(contents), id, piece);

    /* A content of one page has no ROOT. */
    const struct hollow_content *content = find(contents, id);
    if (content == NULL || (piece.kind == REPLICA_PIECE_ROOT && replica_merkle_pages(id->length) == 1))
        return false;

    const uint32_t slot = replica_extent_slot(id->length, piece);
    return (content->bits[slot / 64] >> slot % 64 & 1) != 0;
}

/* The peer reads the ids of chunks to find holes and equal chunks. These ids show neither. */
static int read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                      struct replica_piece piece, struct replica_buffer *ret_data)
{
    if (!hollow_is(id))
        return replica_contents_read_piece(real(contents), id, piece, ret_data);

    assert(piece.kind == REPLICA_PIECE_PAGE);
    if (!has(contents, id, piece))
        return REPLICA_E_ABSENT;

    for (uint32_t i = 0; i < replica_merkle_page_chunks(id->length, piece.index); i++) {
        uint8_t chunk_id[REPLICA_HASH_SIZE];
        memcpy(chunk_id, id->root, sizeof chunk_id);
        replica_u64_encode((uint64_t)piece.index * REPLICA_PAGE_CHUNKS + i, chunk_id + sizeof(uint64_t));
        replica_buffer_append(ret_data, chunk_id, sizeof chunk_id);
    }
    return ret_data->failed ? REPLICA_E_NOMEM : 0;
}

static int sync_contents(struct replica_contents *contents)
{
    REPLICA_SET_EACH (struct hollow_content, content, &store_of(contents)->hollow)
        if (content->state == REPLICA_CONTENTS_FILLED)
            content->state = REPLICA_CONTENTS_COMPLETE;
    return replica_contents_sync(real(contents));
}

static void destroy(struct replica_contents *contents)
{
    REPLICA_SET_EACH (struct hollow_content, content, &store_of(contents)->hollow)
        free(content->bits);
    replica_set_close(&store_of(contents)->hollow);
    free(contents);
}

/* What the shipped store answers alone. To it, a hollow content is absent. */

static uint64_t stored(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_range range)
{
    return replica_contents_stored(real(contents), id, range);
}

static void end(struct replica_contents *contents, const struct replica_content_id *id)
{
    replica_contents_end(real(contents), id);
}

static int write_piece(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_piece piece, const void *data, size_t n)
{
    return replica_contents_write(real(contents), id, piece, data, n);
}

static int ingest(struct replica_contents *contents, const void *data, size_t n,
                  struct replica_content_id *ret_id)
{
    return replica_contents_ingest(real(contents), data, n, ret_id);
}

static int read_bytes(struct replica_contents *contents, const struct replica_content_id *id, uint64_t offset,
                      void *data, size_t n, size_t *ret_n)
{
    return replica_contents_read(real(contents), id, offset, data, n, ret_n);
}

static int remove_content(struct replica_contents *contents, const struct replica_content_id *id)
{
    return replica_contents_remove(real(contents), id);
}

static int next(struct replica_contents *contents, const struct replica_content_id *after,
                struct replica_content_id *ret_id, enum replica_contents_state *ret_state)
{
    return replica_contents_next(real(contents), after, ret_id, ret_state);
}

static int damaged_next(struct replica_contents *contents, const struct replica_content_id *after,
                        struct replica_content_id *ret_id)
{
    return replica_contents_damaged_next(real(contents), after, ret_id);
}

static void totals(struct replica_contents *contents, struct replica_contents_totals *ret_totals)
{
    replica_contents_totals(real(contents), ret_totals);
}

/* The operations that are left out serve cache limits, purges, origins and scoped credentials. */
static const struct replica_contents_ops OPS = {.state = state,
                                                .part = part,
                                                .stored = stored,
                                                .begin = begin,
                                                .end = end,
                                                .reserve = reserve,
                                                .share = share,
                                                .write = write_piece,
                                                .ingest = ingest,
                                                .sync = sync_contents,
                                                .has = has,
                                                .read_piece = read_piece,
                                                .read = read_bytes,
                                                .remove = remove_content,
                                                .next = next,
                                                .damaged_next = damaged_next,
                                                .totals = totals,
                                                .destroy = destroy};

struct replica_contents *hollow_store_new(struct replica_contents *real_store)
{
    struct hollow_store *store = calloc(1, sizeof *store);
    if (store == NULL)
        abort();

    store->contents.ops = &OPS;
    store->real = real_store;
    return &store->contents;
}

static bool has_piece_above(struct replica_contents *contents, const struct replica_content_id *id,
                            struct replica_piece piece)
{
    if (piece.kind == REPLICA_PIECE_CHUNK)
        return has(contents, id,
                   (struct replica_piece){REPLICA_PIECE_PAGE, piece.index / REPLICA_PAGE_CHUNKS});
    if (piece.kind == REPLICA_PIECE_PAGE && replica_merkle_pages(id->length) > 1)
        return has(contents, id, (struct replica_piece){REPLICA_PIECE_ROOT, 0});
    return true;
}

int hollow_store_write(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_piece piece)
{
    assert(contents->ops == &OPS);

    struct hollow_content *content = find(contents, id);
    if (content == NULL || !has_piece_above(contents, id, piece))
        return REPLICA_E_ABSENT;
    if (has(contents, id, piece))
        return 0;

    const uint32_t slot = replica_extent_slot(id->length, piece);
    content->bits[slot / 64] |= (uint64_t)1 << slot % 64;
    if (piece.kind == REPLICA_PIECE_CHUNK)
        content->bytes_present += replica_merkle_chunk_size(id->length, piece.index);

    content->slots_present++;
    if (content->slots_present == replica_extent_slots(id->length))
        content->state = REPLICA_CONTENTS_FILLED;
    return 0;
}
