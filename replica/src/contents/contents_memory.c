/* Contents in memory, for tests and the simulator. What was written since the last sync is what a crash may
 * take. */
#include "contents/contents_memory_items.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

size_t contents_memory_position(const struct memory *memory, const struct replica_content_id *id)
{
    size_t low = 0, high = memory->n;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (replica_content_id_compare(&memory->items[middle]->tree.id, id) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct item *contents_memory_find(const struct memory *memory, const struct replica_content_id *id)
{
    size_t at = contents_memory_position(memory, id);
    return at < memory->n && replica_content_id_equal(&memory->items[at]->tree.id, id) ? memory->items[at]
                                                                                       : NULL;
}

void contents_memory_free(struct item *item)
{
    for (uint32_t i = 0; item->chunks != NULL && i < item->tree.chunks; i++)
        free(item->chunks[i]);
    free(item->chunks);
    contents_tree_close(&item->tree);
    free(item);
}

void contents_memory_take_out(struct memory *memory, size_t at)
{
    assert(at < memory->n);
    memory->n--;
    memmove(memory->items + at, memory->items + at + 1, (memory->n - at) * sizeof(struct item *));
}

void contents_memory_drop(struct memory *memory, size_t at)
{
    contents_memory_free(memory->items[at]);
    contents_memory_take_out(memory, at);
}

void contents_memory_forget_removed(struct memory *memory)
{
    while (memory->removed_n > 0)
        contents_memory_free(memory->removed[--memory->removed_n]);
}

int contents_memory_add(struct memory *memory, const struct replica_content_id *id, struct item **ret_item)
{
    size_t at = contents_memory_position(memory, id);
    struct item *item;
    assert(contents_memory_find(memory, id) == NULL);
    if (replica_grow(&memory->items, memory->n, &memory->capacity, sizeof(struct item *)) != 0)
        return REPLICA_E_NOMEM;
    item = calloc(1, sizeof *item);
    if (item == NULL || contents_tree_init(&item->tree, id) != 0 ||
        (item->chunks = calloc(item->tree.chunks, sizeof(uint8_t *))) == NULL) {
        if (item != NULL)
            contents_memory_free(item);
        return REPLICA_E_NOMEM;
    }
    item->state = REPLICA_CONTENTS_PARTIAL;
    memmove(memory->items + at + 1, memory->items + at, (memory->n - at) * sizeof(struct item *));
    memory->items[at] = item;
    memory->n++;
    *ret_item = item;
    return 0;
}

static enum replica_contents_state memory_state(struct replica_contents *contents,
                                                const struct replica_content_id *id)
{
    const struct item *item = contents_memory_find((struct memory *)contents, id);
    return item == NULL ? REPLICA_CONTENTS_ABSENT : item->state;
}

/* As the files count. */
static uint64_t claimed_bytes(const struct item *item)
{
    if (item->room > 0)
        return item->room > item->taken ? item->room : item->taken;
    if (item->state != REPLICA_CONTENTS_COMPLETE || item->tree.id.length <= 64 * 1024)
        return item->tree.id.length;
    return contents_tree_stored(&item->tree);
}

static struct replica_contents_part memory_part(struct replica_contents *contents,
                                                const struct replica_content_id *id)
{
    const struct item *item = contents_memory_find((struct memory *)contents, id);
    if (item == NULL || item->state != REPLICA_CONTENTS_PARTIAL)
        return (struct replica_contents_part){0};
    return (struct replica_contents_part){contents_tree_present_bytes(&item->tree), claimed_bytes(item)};
}

static int memory_begin(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct memory *memory = (struct memory *)contents;
    struct item *item;
    if (contents_memory_find(memory, id) != NULL)
        return 0;
    return memory->fail_code != 0 ? memory->fail_code : contents_memory_add(memory, id, &item);
}

static int store_chunk(struct item *item, uint32_t chunk, const void *data, size_t n)
{
    assert(item->chunks[chunk] == NULL);
    if (!replica_is_zero(data, n)) {
        item->chunks[chunk] = malloc(n);
        if (item->chunks[chunk] == NULL)
            return REPLICA_E_NOMEM;
        memcpy(item->chunks[chunk], data, n);
        item->taken += item->room > 0 ? n : 0;
    }
    contents_tree_mark(&item->tree, chunk);
    return 0;
}

static int memory_write(struct replica_contents *contents, const struct replica_content_id *id,
                        struct replica_piece piece, const void *data, size_t n)
{
    struct memory *memory = (struct memory *)contents;
    struct item *item = contents_memory_find(memory, id);
    int rv;
    if (item == NULL)
        return REPLICA_E_ABSENT;
    if (memory->fail_code != 0)
        return memory->fail_code;
    if (item->state != REPLICA_CONTENTS_PARTIAL || contents_tree_has(&item->tree, piece))
        return 0;
    rv = contents_tree_verify(&item->tree, piece, data, n);
    if (rv == 0)
        rv = piece.kind == REPLICA_PIECE_CHUNK ? store_chunk(item, piece.index, data, n)
                                               : contents_tree_learn(&item->tree, piece, data);
    if (rv == 0 && contents_tree_is_filled(&item->tree)) {
        item->state = REPLICA_CONTENTS_FILLED;
        item->room = item->taken = 0;
    }
    return rv;
}

static int memory_ingest(struct replica_contents *contents, const void *data, size_t n,
                         struct replica_content_id *ret_id)
{
    struct memory *memory = (struct memory *)contents;
    struct replica_content_id id;
    struct replica_hash *ids;
    struct item *item;
    uint32_t chunks = replica_merkle_chunks(n);
    int rv = 0;
    if (memory->fail_code != 0)
        return memory->fail_code;
    ids = malloc(chunks * sizeof *ids);
    if (ids == NULL)
        return REPLICA_E_NOMEM;
    for (uint32_t i = 0; i < chunks; i++)
        replica_merkle_chunk((const uint8_t *)data + i * REPLICA_CHUNK_SIZE, replica_merkle_chunk_size(n, i),
                             &ids[i]);
    contents_tree_root(ids, chunks, n, &id);
    item = contents_memory_find(memory, &id);
    if (item == NULL)
        rv = contents_memory_add(memory, &id, &item);
    if (rv == 0 && item->state == REPLICA_CONTENTS_PARTIAL) {
        for (uint32_t i = 0; i < chunks && rv == 0; i++)
            if (item->chunks[i] == NULL)
                rv = store_chunk(item, i, (const uint8_t *)data + i * REPLICA_CHUNK_SIZE,
                                 replica_merkle_chunk_size(n, i));
        if (rv == 0)
            rv = contents_tree_fill(&item->tree, ids);
        if (rv == 0) {
            item->state = REPLICA_CONTENTS_FILLED;
            item->room = item->taken = 0;
        }
    }
    free(ids);
    if (rv == 0)
        *ret_id = id;
    return rv;
}

/* Until now all was read from memory. What was to be written here was written over another content; here
 * there is what was on the disk before. */
static void misdirect(struct memory *memory, struct item *item)
{
    struct item *victim = contents_memory_find(memory, &memory->misdirected);
    size_t n = replica_merkle_chunk_size(item->tree.id.length, 0);
    size_t over = victim == NULL ? 0 : replica_merkle_chunk_size(victim->tree.id.length, 0);
    if (item->chunks[0] == NULL)
        return; /* a hole is not written */
    if (over > 0 && victim->chunks[0] != NULL) {
        memcpy(victim->chunks[0], item->chunks[0], over < n ? over : n);
        victim->damaged = true;
    }
    memset(item->chunks[0], 0, n);
    item->damaged = true;
    memory->misdirected.length = 0;
}

static int memory_sync(struct replica_contents *contents)
{
    struct memory *memory = (struct memory *)contents;
    if (memory->fail_code != 0)
        return memory->fail_code;
    for (size_t i = 0; i < memory->n; i++) {
        if (memory->items[i]->state != REPLICA_CONTENTS_FILLED)
            continue;
        memory->items[i]->state = REPLICA_CONTENTS_COMPLETE;
        if (memory->misdirected.length > 0)
            misdirect(memory, memory->items[i]);
    }
    contents_memory_forget_removed(memory);
    return 0;
}

static bool memory_has(struct replica_contents *contents, const struct replica_content_id *id,
                       struct replica_piece piece)
{
    const struct item *item = contents_memory_find((struct memory *)contents, id);
    return item != NULL && contents_tree_has(&item->tree, piece);
}

static void append_zeros(struct replica_buffer *out, size_t n)
{
    uint8_t *end = replica_buffer_reserve(out, n);
    if (end != NULL) {
        memset(end, 0, n);
        out->size += n;
    }
}

/* Whether a chunk is what was written. If not, a complete content is let go of. */
static int check(struct memory *memory, struct item *item, uint32_t chunk)
{
    struct replica_piece piece = {REPLICA_PIECE_CHUNK, chunk};
    struct replica_content_id id = item->tree.id;
    if (!item->damaged || item->chunks[chunk] == NULL ||
        contents_tree_verify(&item->tree, piece, item->chunks[chunk],
                             replica_merkle_chunk_size(id.length, chunk)) == 0)
        return 0;
    if (item->state == REPLICA_CONTENTS_COMPLETE) {
        contents_memory_drop(memory, contents_memory_position(memory, &id));
        if (memory->on_damage != NULL)
            memory->on_damage(memory->context, &id);
    }
    return REPLICA_E_CORRUPT;
}

static int memory_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                             struct replica_piece piece, struct replica_buffer *ret_data)
{
    struct item *item = contents_memory_find((struct memory *)contents, id);
    size_t n;
    int rv;
    if (!contents_tree_shape(id, piece, &n))
        return REPLICA_E_INVALID;
    if (item == NULL || !contents_tree_has(&item->tree, piece))
        return REPLICA_E_ABSENT;
    if (piece.kind == REPLICA_PIECE_ROOT)
        return replica_buffer_append(ret_data, item->tree.page_ids, n);
    if (piece.kind == REPLICA_PIECE_PAGE)
        return replica_buffer_append(ret_data, item->tree.chunk_ids[piece.index], n);
    rv = check((struct memory *)contents, item, piece.index);
    if (rv != 0)
        return rv;
    if (item->chunks[piece.index] == NULL)
        append_zeros(ret_data, n);
    else
        replica_buffer_append(ret_data, item->chunks[piece.index], n);
    return ret_data->failed ? REPLICA_E_NOMEM : 0;
}

static int memory_read(struct replica_contents *contents, const struct replica_content_id *id,
                       uint64_t offset, void *data, size_t n, size_t *ret_n)
{
    struct item *item = contents_memory_find((struct memory *)contents, id);
    assert(offset + n <= id->length); /* replica_contents_read has seen to it */
    for (size_t done = 0; done < n;) {
        struct replica_piece piece = {REPLICA_PIECE_CHUNK, (uint32_t)((offset + done) / REPLICA_CHUNK_SIZE)};
        size_t inside = (size_t)((offset + done) % REPLICA_CHUNK_SIZE);
        size_t part = replica_merkle_chunk_size(id->length, piece.index) - inside;
        int rv;
        if (part > n - done)
            part = n - done;
        if (item == NULL || !contents_tree_has(&item->tree, piece))
            return REPLICA_E_ABSENT;
        rv = check((struct memory *)contents, item, piece.index);
        if (rv != 0)
            return rv;
        if (item->chunks[piece.index] == NULL)
            memset((uint8_t *)data + done, 0, part);
        else
            memcpy((uint8_t *)data + done, item->chunks[piece.index] + inside, part);
        done += part;
    }
    *ret_n = n;
    return 0;
}

static int memory_remove(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct memory *memory = (struct memory *)contents;
    struct item *item = contents_memory_find(memory, id);
    if (item == NULL)
        return REPLICA_E_ABSENT;
    if (item->state == REPLICA_CONTENTS_FILLED)
        return REPLICA_E_BUSY;
    if (replica_grow(&memory->removed, memory->removed_n, &memory->removed_capacity, sizeof(struct item *)) !=
        0)
        return REPLICA_E_NOMEM;
    memory->removed[memory->removed_n++] = item;
    contents_memory_take_out(memory, contents_memory_position(memory, id));
    return 0;
}

static int memory_narrow(struct replica_contents *contents, const struct replica_content_id *id,
                         uint64_t room)
{
    struct item *item = contents_memory_find((struct memory *)contents, id);
    if (item == NULL || item->state != REPLICA_CONTENTS_PARTIAL)
        return REPLICA_E_ABSENT;
    for (uint32_t i = 0; i < item->tree.chunks && item->room == 0; i++)
        item->taken += item->chunks[i] == NULL ? 0 : replica_merkle_chunk_size(id->length, i);
    item->room = room;
    return 0;
}

static int memory_widen(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct item *item = contents_memory_find((struct memory *)contents, id);
    if (item != NULL)
        item->room = item->taken = 0;
    return 0;
}

static int memory_let_go(struct replica_contents *contents, const struct replica_content_id *id,
                         uint32_t chunk)
{
    struct item *item = contents_memory_find((struct memory *)contents, id);
    if (item == NULL || item->room == 0 || item->state != REPLICA_CONTENTS_PARTIAL ||
        item->chunks[chunk] == NULL)
        return REPLICA_E_ABSENT;
    free(item->chunks[chunk]);
    item->chunks[chunk] = NULL;
    item->taken -= replica_merkle_chunk_size(id->length, chunk);
    contents_tree_unmark(&item->tree, chunk);
    return 0;
}

static void memory_room(struct replica_contents *contents, const struct replica_content_id *id,
                        uint64_t *ret_room, uint64_t *ret_taken)
{
    const struct item *item = contents_memory_find((struct memory *)contents, id);
    *ret_room = item == NULL ? 0 : item->room;
    *ret_taken = item == NULL ? 0 : item->taken;
}

/* There is always enough space. */
static uint64_t memory_lacking(struct replica_contents *contents, const struct replica_content_id *id)
{
    (void)contents;
    (void)id;
    return 0;
}

static int memory_next(struct replica_contents *contents, const struct replica_content_id *after,
                       struct replica_content_id *ret_id, enum replica_contents_state *ret_state)
{
    struct memory *memory = (struct memory *)contents;
    size_t at = after == NULL ? 0 : contents_memory_position(memory, after);
    if (after != NULL && at < memory->n && replica_content_id_equal(&memory->items[at]->tree.id, after))
        at++;
    while (at < memory->n && memory->items[at]->state == REPLICA_CONTENTS_FILLED)
        at++;
    if (at >= memory->n)
        return REPLICA_E_NOTFOUND;
    *ret_id = memory->items[at]->tree.id;
    *ret_state = memory->items[at]->state;
    return 0;
}

static void memory_totals(struct replica_contents *contents, struct replica_contents_totals *ret_totals)
{
    const struct memory *memory = (struct memory *)contents;
    *ret_totals = (struct replica_contents_totals){.count = memory->n};
    for (size_t i = 0; i < memory->n; i++)
        ret_totals->bytes += claimed_bytes(memory->items[i]);
}

static void memory_destroy(struct replica_contents *contents)
{
    struct memory *memory = (struct memory *)contents;
    while (memory->n > 0)
        contents_memory_drop(memory, memory->n - 1);
    contents_memory_forget_removed(memory);
    free(memory->removed);
    free(memory->items);
    free(memory);
}

static const struct replica_contents_ops memory_ops = {
    .state = memory_state,
    .part = memory_part,
    .begin = memory_begin,
    .write = memory_write,
    .ingest = memory_ingest,
    .sync = memory_sync,
    .has = memory_has,
    .read_piece = memory_read_piece,
    .read = memory_read,
    .remove = memory_remove,
    .narrow = memory_narrow,
    .widen = memory_widen,
    .let_go = memory_let_go,
    .room = memory_room,
    .lacking = memory_lacking,
    .next = memory_next,
    .totals = memory_totals,
    .destroy = memory_destroy,
};

struct memory *contents_memory_of(const struct replica_contents *contents)
{
    assert(contents->ops == &memory_ops);
    return (struct memory *)contents;
}

int replica_contents_memory_new(struct replica_contents **ret_contents)
{
    struct memory *memory = calloc(1, sizeof *memory);
    if (memory == NULL)
        return REPLICA_E_NOMEM;
    memory->base.ops = &memory_ops;
    *ret_contents = &memory->base;
    return 0;
}
