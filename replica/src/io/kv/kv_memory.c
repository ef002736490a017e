/* A skip list with an undo log of the batches that are not synced. */
#include "io/kv/kv_memory_list.h"

#include "replica/array.h"
#include "replica/error.h"
#include "replica/ids.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static uint8_t *copy(const uint8_t *data, size_t n)
{
    uint8_t *bytes = malloc(n > 0 ? n : 1);
    if (bytes != NULL && n > 0)
        memcpy(bytes, data, n);
    return bytes;
}

/* Keys are short, so comparing words in place is faster than a call of memcmp. */
static inline int compare_key(const struct node *node, const uint8_t *key, size_t n)
{
    const size_t common = node->key_n < n ? node->key_n : n;
    size_t at = 0;
    for (; at + sizeof(uint64_t) <= common; at += sizeof(uint64_t)) {
        const uint64_t a = replica_u64_decode(node->key + at), b = replica_u64_decode(key + at);
        if (a != b)
            return a < b ? -1 : 1;
    }
    for (; at < common; at++)
        if (node->key[at] != key[at])
            return node->key[at] < key[at] ? -1 : 1;
    return (node->key_n > n) - (node->key_n < n);
}

/* The node before the first one at or after key, on each level that is in use. */
static struct node *find_place(const struct memory *memory, const uint8_t *key, size_t n,
                               struct node **ret_before)
{
    struct node *node = memory->head;
    const struct node *bound = NULL; /* It ended the level above, so it needs no second comparison. */
    for (int level = memory->height - 1; level >= 0; level--) {
        while (node->next[level] != bound && compare_key(node->next[level], key, n) < 0)
            node = node->next[level];
        bound = node->next[level];
        if (ret_before != NULL)
            ret_before[level] = node;
    }
    return node->next[0];
}

/* Changing. A place is where a key is in the list, or would be. */

struct place {
    struct node *before[LEVELS];
    struct node *node; /* NULL: it is not there */
};

static void look_up(const struct memory *memory, const uint8_t *key, size_t n, struct place *ret_place)
{
    struct node *node = find_place(memory, key, n, ret_place->before);
    ret_place->node = node != NULL && compare_key(node, key, n) == 0 ? node : NULL;
}

static int draw_height(struct memory *memory)
{
    int height = 1;
    memory->random ^=
        memory->random << 13; /* xorshift64: levels only, the order of keys never depends on it */
    memory->random ^= memory->random >> 7;
    memory->random ^= memory->random << 17;
    for (uint64_t bits = memory->random; height < LEVELS && (bits & 3) == 0; bits >>= 2)
        height++;
    return height;
}

/* The key lies behind the pointers. value is taken, also without memory. */
static int add_node(struct memory *memory, struct place *place, const uint8_t *key, size_t key_n,
                    uint8_t *value, size_t n)
{
    int height = draw_height(memory);
    struct node *node = malloc(sizeof *node + (size_t)height * sizeof(struct node *) + key_n);
    assert(place->node == NULL); /* a key is there once */
    if (node == NULL) {
        free(value);
        return REPLICA_E_NOMEM;
    }
    *node =
        (struct node){.key = (uint8_t *)&node->next[height], .key_n = key_n, .value = value, .value_n = n};
    if (key_n > 0)
        memcpy(node->key, key, key_n);
    for (; memory->height < height; memory->height++)
        place->before[memory->height] = memory->head;
    for (int level = 0; level < height; level++) {
        node->next[level] = place->before[level]->next[level];
        place->before[level]->next[level] = node;
    }
    return 0;
}

/* Its value is the caller's. */
static void take_out(const struct memory *memory, const struct place *place)
{
    assert(place->node != NULL);
    for (int level = 0; level < memory->height && place->before[level]->next[level] == place->node; level++)
        place->before[level]->next[level] = place->node->next[level];
    free(place->node);
}

/* value is taken; NULL removes the key. The former value is the caller's. */
static int change(struct memory *memory, struct place *place, const uint8_t *key, size_t key_n,
                  uint8_t *value, size_t n)
{
    if (value != NULL && place->node == NULL)
        return add_node(memory, place, key, key_n, value, n);
    if (value == NULL && place->node != NULL)
        take_out(memory, place);
    else if (value != NULL) {
        place->node->value = value;
        place->node->value_n = n;
        place->node->damaged = false;
    }
    return 0;
}

int kv_memory_insert(struct memory *memory, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    struct place place;
    uint8_t *bytes = copy(value, n);
    if (bytes == NULL)
        return REPLICA_E_NOMEM;
    look_up(memory, key, key_n, &place);
    if (place.node != NULL)
        free(place.node->value);
    return change(memory, &place, key, key_n, bytes, n);
}

static void erase(struct memory *memory, const uint8_t *key, size_t n)
{
    struct place place;
    look_up(memory, key, n, &place);
    if (place.node != NULL)
        free(place.node->value);
    (void)change(memory, &place, key, n, NULL, 0);
}

void kv_memory_free_pending(struct memory *memory, struct pending *pending)
{
    REPLICA_LIST_EACH (struct undo, undo, &pending->undos, link) {
        free(undo->value);
        free(undo);
    }
    replica_list_remove(&memory->pending, &pending->link);
    free(pending);
}

/* The former value moves into the undo log. */
static int apply(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    struct memory *memory = context;
    struct undo *undo = malloc(sizeof *undo + key_n);
    uint8_t *bytes = value == NULL ? NULL : copy(value, n);
    struct place place;
    struct pending *pending = REPLICA_ITEM(memory->pending.first, struct pending, link);
    assert(pending != NULL); /* that of this batch */
    if (undo == NULL || (value != NULL && bytes == NULL)) {
        free(undo);
        free(bytes);
        return REPLICA_E_NOMEM;
    }
    look_up(memory, key, key_n, &place);
    *undo = (struct undo){.key_n = key_n};
    if (key_n > 0)
        memcpy(undo->key, key, key_n);
    if (place.node != NULL) {
        undo->value = place.node->value;
        undo->value_n = place.node->value_n;
    }
    replica_list_prepend(&pending->undos, &undo->link);
    return change(memory, &place, key, key_n, bytes, n);
}

static int planned_failure(struct memory *memory)
{
    if (memory->failed)
        return memory->fail_code;
    if (memory->fail_code == 0)
        return 0;
    if (memory->fail_countdown > 0) {
        memory->fail_countdown--;
        return 0;
    }
    memory->failed = true;
    return memory->fail_code;
}

static int come_upon_damage(struct memory *memory)
{
    memory->damaged = true;
    return REPLICA_E_CORRUPT;
}

static int memory_get(struct replica_kv *kv, const void *key, size_t key_n, struct replica_buffer *ret_value)
{
    const struct node *node = find_place((struct memory *)kv, key, key_n, NULL);
    if (node == NULL || compare_key(node, key, key_n) != 0)
        return REPLICA_E_NOTFOUND;
    if (node->damaged)
        return come_upon_damage((struct memory *)kv);
    return replica_buffer_append(ret_value, node->value, node->value_n);
}

void kv_memory_restore(struct memory *memory, const struct undo *undo)
{
    if (undo->value == NULL)
        erase(memory, undo->key, undo->key_n);
    else if (kv_memory_insert(memory, undo->key, undo->key_n, undo->value, undo->value_n) != 0)
        /* Only tests use this back end, and without memory they prove nothing. */
        abort();
}

void kv_memory_undo_newest(struct memory *memory)
{
    struct pending *pending = REPLICA_ITEM(memory->pending.first, struct pending, link);
    assert(pending != NULL);
    REPLICA_LIST_EACH (const struct undo, undo, &pending->undos, link)
        kv_memory_restore(memory, undo);
    kv_memory_free_pending(memory, pending);
}

static void free_copies(struct cursor *cursor)
{
    for (size_t i = 0; i < cursor->copies_n; i++) {
        free(cursor->copies[i].key);
        free(cursor->copies[i].value);
    }
    free(cursor->copies);
    cursor->copies = NULL;
    cursor->copies_n = 0;
}

/* Gives a cursor a copy of all as it is, since something is about to be written. */
static int detach(const struct memory *memory, struct cursor *cursor)
{
    size_t n = 0;
    assert(cursor->copies == NULL);
    for (const struct node *node = memory->head->next[0]; node != NULL; node = node->next[0])
        n++;
    cursor->copies = calloc(n + 1, sizeof *cursor->copies);
    if (cursor->copies == NULL)
        return REPLICA_E_NOMEM;
    cursor->copies_at = n;
    for (const struct node *node = memory->head->next[0]; node != NULL; node = node->next[0]) {
        struct copied *to = &cursor->copies[cursor->copies_n++];
        if (node == cursor->at)
            cursor->copies_at = cursor->copies_n - 1;
        to->key = copy(node->key, node->key_n);
        to->value = copy(node->value, node->value_n);
        to->key_n = node->key_n;
        to->value_n = node->value_n;
        to->damaged = node->damaged;
        if (to->key == NULL || to->value == NULL) {
            free_copies(cursor);
            return REPLICA_E_NOMEM;
        }
    }
    return 0;
}

static int detach_all(struct memory *memory)
{
    REPLICA_LIST_EACH (struct cursor, cursor, &memory->cursors, link) {
        int rv = cursor->copies != NULL ? 0 : detach(memory, cursor);
        if (rv != 0)
            return rv;
    }
    return 0;
}

static int memory_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    struct memory *memory = (struct memory *)kv;
    struct pending *pending;
    int rv = planned_failure(memory);
    replica_space_reserve_claim(memory->space.reserve, batch->bytes.size);
    if (rv == 0 && memory->space.take != NULL)
        rv = memory->space.take(memory->space.context, batch->bytes.size);
    if (rv == 0)
        rv = detach_all(memory);
    if (rv != 0)
        return rv;
    pending = calloc(1, sizeof *pending);
    if (pending == NULL)
        return REPLICA_E_NOMEM;
    replica_list_prepend(&memory->pending, &pending->link);
    rv = replica_kv_batch_each(batch, apply, memory);
    if (rv != 0)
        kv_memory_undo_newest(memory);
    return rv;
}

static int memory_sync(struct replica_kv *kv)
{
    struct memory *memory = (struct memory *)kv;
    int rv = planned_failure(memory);
    if (rv == 0)
        replica_kv_memory_sync_first(kv, memory->pending.n);
    return rv;
}

static int memory_cursor_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    struct memory *memory = (struct memory *)kv;
    struct cursor *cursor = calloc(1, sizeof *cursor);
    if (cursor == NULL)
        return REPLICA_E_NOMEM;
    cursor->base.kv = kv;
    replica_list_append(&memory->cursors, &cursor->link);
    *ret_cursor = &cursor->base;
    return 0;
}

/* Called after each move of the cursor. It ends where it meets damage, and a later seek does not clear the error. */
static void look_for_damage(struct cursor *cursor)
{
    if (cursor->copies != NULL)
        cursor->damaged |= cursor->copies_at < cursor->copies_n && cursor->copies[cursor->copies_at].damaged;
    else
        cursor->damaged |= cursor->at != NULL && cursor->at->damaged;
}

static int compare_copied(const void *key, const void *item)
{
    const struct copied *a = key, *b = item;
    return replica_bytes_compare(a->key, a->key_n, b->key, b->key_n);
}

static void memory_cursor_seek(struct replica_kv_cursor *base, const void *key, size_t key_n)
{
    struct cursor *cursor = (struct cursor *)base;
    const struct copied wanted = {.key = (uint8_t *)key, .key_n = key_n};
    if (cursor->copies == NULL)
        cursor->at = find_place((struct memory *)base->kv, key, key_n, NULL);
    else
        cursor->copies_at = replica_array_lower_bound(cursor->copies, cursor->copies_n, sizeof wanted,
                                                      &wanted, compare_copied);
    look_for_damage(cursor);
}

static bool memory_cursor_valid(const struct replica_kv_cursor *base)
{
    const struct cursor *cursor = (const struct cursor *)base;
    if (cursor->damaged)
        return false;
    return cursor->copies != NULL ? cursor->copies_at < cursor->copies_n : cursor->at != NULL;
}

static void memory_cursor_next(struct replica_kv_cursor *base)
{
    struct cursor *cursor = (struct cursor *)base;
    if (cursor->copies != NULL)
        cursor->copies_at++;
    else
        cursor->at = cursor->at->next[0];
    look_for_damage(cursor);
}

static void memory_cursor_key(const struct replica_kv_cursor *base, const uint8_t **ret_key, size_t *ret_n)
{
    const struct cursor *cursor = (const struct cursor *)base;
    *ret_key = cursor->copies != NULL ? cursor->copies[cursor->copies_at].key : cursor->at->key;
    *ret_n = cursor->copies != NULL ? cursor->copies[cursor->copies_at].key_n : cursor->at->key_n;
}

static void memory_cursor_value(const struct replica_kv_cursor *base, const uint8_t **ret_value,
                                size_t *ret_n)
{
    const struct cursor *cursor = (const struct cursor *)base;
    *ret_value = cursor->copies != NULL ? cursor->copies[cursor->copies_at].value : cursor->at->value;
    *ret_n = cursor->copies != NULL ? cursor->copies[cursor->copies_at].value_n : cursor->at->value_n;
}

static int memory_cursor_close(struct replica_kv_cursor *base)
{
    struct cursor *cursor = (struct cursor *)base;
    int rv = cursor->damaged ? come_upon_damage((struct memory *)base->kv) : 0;
    replica_list_remove(&((struct memory *)base->kv)->cursors, &cursor->link);
    free_copies(cursor);
    free(cursor);
    return rv;
}

static int refuse_write(struct replica_kv *kv, const struct replica_kv_batch *batch)
{
    (void)kv;
    (void)batch;
    return REPLICA_E_READONLY;
}

static int refuse_sync(struct replica_kv *kv)
{
    (void)kv;
    return REPLICA_E_READONLY;
}

static int memory_snapshot(struct replica_kv *kv, struct replica_kv **ret_snapshot);

static void memory_destroy(struct replica_kv *kv)
{
    struct memory *memory = (struct memory *)kv;
    assert(memory->cursors.n == 0); /* they point into the list */
    replica_kv_memory_sync_first(kv, memory->pending.n);
    while (memory->head->next[0] != NULL) {
        struct node *node = memory->head->next[0];
        memory->head->next[0] = node->next[0];
        free(node->value);
        free(node);
    }
    free(memory->head);
    free(memory);
}

static const struct replica_kv_ops memory_ops = {
    .get = memory_get,
    .write = memory_write,
    .sync = memory_sync,
    .cursor_open = memory_cursor_open,
    .cursor_seek = memory_cursor_seek,
    .cursor_next = memory_cursor_next,
    .cursor_valid = memory_cursor_valid,
    .cursor_key = memory_cursor_key,
    .cursor_value = memory_cursor_value,
    .cursor_close = memory_cursor_close,
    .snapshot = memory_snapshot,
    .destroy = memory_destroy,
};

static const struct replica_kv_ops snapshot_ops = {
    .get = memory_get,
    .write = refuse_write,
    .sync = refuse_sync,
    .cursor_open = memory_cursor_open,
    .cursor_seek = memory_cursor_seek,
    .cursor_next = memory_cursor_next,
    .cursor_valid = memory_cursor_valid,
    .cursor_key = memory_cursor_key,
    .cursor_value = memory_cursor_value,
    .cursor_close = memory_cursor_close,
    .destroy = memory_destroy,
};

struct memory *kv_memory_of(const struct replica_kv *kv)
{
    assert(kv->ops->destroy == memory_destroy); /* tests put other functions in place of the rest */
    return (struct memory *)kv;
}

int replica_kv_memory_new(struct replica_kv **ret_kv)
{
    struct memory *memory = calloc(1, sizeof *memory);
    if (memory == NULL)
        return REPLICA_E_NOMEM;
    memory->head = calloc(1, sizeof *memory->head + LEVELS * sizeof(struct node *));
    if (memory->head == NULL) {
        free(memory);
        return REPLICA_E_NOMEM;
    }
    memory->base.ops = &memory_ops;
    memory->height = 1;
    memory->random = 0x9e3779b97f4a7c15u;
    *ret_kv = &memory->base;
    return 0;
}

int kv_memory_duplicate(const struct memory *memory, struct replica_kv **ret_copy)
{
    struct replica_kv *made;
    int rv = replica_kv_memory_new(&made);
    if (rv != 0)
        return rv;
    for (const struct node *node = memory->head->next[0]; node != NULL && rv == 0; node = node->next[0])
        rv = kv_memory_insert((struct memory *)made, node->key, node->key_n, node->value, node->value_n);
    if (rv != 0)
        replica_kv_destroy(&made);
    else
        *ret_copy = made;
    return rv;
}

/* A copy: this back end is for tests, where that is cheap enough. */
static int memory_snapshot(struct replica_kv *kv, struct replica_kv **ret_snapshot)
{
    int rv = kv_memory_duplicate((struct memory *)kv, ret_snapshot);
    if (rv == 0)
        (*ret_snapshot)->ops = &snapshot_ops;
    return rv;
}
