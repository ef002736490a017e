#include "data/store/store_trust.h"

#include "data/store/store.h"

#include <assert.h>
#include <stdlib.h>

#define QUEUE_BYTES_MAX ((size_t)4 << 20)    /* for 40,000 small contents, or for over 10 TiB of shards */
#define LARGE_MIN       ((uint64_t)16 << 20) /* A smaller content is checked again within milliseconds. */

struct store_trust {
    struct replica_slot slot; /* These two are used while no item has the trust. */
    struct replica_link link;
    struct replica_content_id id;
    uint64_t since_ms; /* No trusted chunk was checked earlier. */
    uint32_t trusted;  /* the number of set bits */
    uint32_t next;     /* Here store_trust_pick continues. */
    uint8_t bits[];
};

static size_t size_of(const struct replica_content_id *id)
{
    return sizeof(struct store_trust) + replica_merkle_chunks(id->length) / 8 + 1;
}

static bool has_bit(const struct store_trust *trust, uint32_t chunk)
{
    return trust->bits[chunk / 8] >> chunk % 8 & 1;
}

static void set_bit(struct store_trust *trust, uint32_t chunk)
{
    assert(chunk < replica_merkle_chunks(trust->id.length));

    if (has_bit(trust, chunk))
        return;
    trust->bits[chunk / 8] |= (uint8_t)(1u << chunk % 8);
    trust->trusted++;
}

/* Beginning and end */

uint64_t store_trust_now_ms(const struct store *store)
{
    return store->options.now_ms != NULL ? store->options.now_ms() : 0;
}

void store_trust_forget(struct store_item *item)
{
    free(item->trust);
    item->trust = NULL;
}

/* Without memory, the item has no trust afterwards. */
static void begin_trust(struct store_item *item, uint64_t since_ms)
{
    assert(item->trust == NULL);

    item->trust = calloc(1, size_of(&item->id));
    if (item->trust == NULL)
        return;
    item->trust->id = item->id;
    item->trust->since_ms = since_ms;
}

/* NULL: no chunk is trusted. */
static struct store_trust *find_current(struct store *store, struct store_item *item)
{
    if (item->trust == NULL)
        return NULL;

    /* If the clock was set back, the age of the checks is unknown. */
    const uint64_t now_ms = store_trust_now_ms(store);
    if (now_ms < item->trust->since_ms || now_ms - item->trust->since_ms >= REPLICA_CONTENTS_TRUST_MS)
        store_trust_forget(item);
    return item->trust;
}

/* NULL: there is no memory. */
static struct store_trust *find_or_begin(struct store *store, struct store_item *item)
{
    if (find_current(store, item) == NULL)
        begin_trust(item, store_trust_now_ms(store));
    return item->trust;
}

/* Chunks */

bool store_trust_has(struct store *store, struct store_item *item, uint32_t chunk)
{
    const struct store_trust *trust = find_current(store, item);
    return trust != NULL && has_bit(trust, chunk);
}

void store_trust_grant(struct store *store, struct store_item *item, uint32_t chunk)
{
    struct store_trust *trust = find_or_begin(store, item);
    if (trust != NULL)
        set_bit(trust, chunk);
}

void store_trust_revoke(struct store_item *item, uint32_t chunk)
{
    struct store_trust *trust = item->trust;

    if (trust == NULL || !has_bit(trust, chunk))
        return;
    trust->bits[chunk / 8] &= (uint8_t) ~(1u << chunk % 8);
    trust->trusted--;
}

void store_trust_renew(struct store_item *item, uint64_t since_ms)
{
    store_trust_forget(item);
    begin_trust(item, since_ms);
    if (item->trust == NULL)
        return;

    for (uint32_t chunk = 0; chunk < replica_merkle_chunks(item->id.length); chunk++)
        set_bit(item->trust, chunk);
}

uint32_t store_trust_lacking(struct store *store, struct store_item *item)
{
    const struct store_trust *trust = find_current(store, item);
    return replica_merkle_chunks(item->id.length) - (trust != NULL ? trust->trusted : 0);
}

uint64_t store_trust_expiry_ms(struct store *store, struct store_item *item)
{
    const struct store_trust *trust = find_current(store, item);
    return (trust != NULL ? trust->since_ms : store_trust_now_ms(store)) + REPLICA_CONTENTS_TRUST_MS;
}

int store_trust_pick(struct store *store, struct store_item *item, uint32_t *ret_chunk)
{
    const uint32_t chunks = replica_merkle_chunks(item->id.length);
    struct store_trust *trust = find_or_begin(store, item);

    if (trust == NULL)
        return REPLICA_E_NOMEM;
    if (trust->trusted == chunks)
        return REPLICA_E_NOTFOUND;

    uint32_t chunk = trust->next;
    while (has_bit(trust, chunk))
        chunk = (chunk + 1) % chunks;

    trust->next = (chunk + 1) % chunks;
    *ret_chunk = chunk;
    return 0;
}

/* Contents without an item */

static struct store_trust_queue *queue_of(struct store *store, const struct store_trust *trust)
{
    return trust->id.length >= LARGE_MIN ? &store->trusts.large : &store->trusts.small;
}

static void dequeue(struct store *store, struct store_trust *trust)
{
    struct store_trust_queue *queue = queue_of(store, trust);

    assert(replica_list_is_linked(&trust->link));

    replica_table_remove(&store->trusts.table, &trust->slot);
    replica_list_remove(&queue->list, &trust->link);
    queue->bytes -= size_of(&trust->id);
}

void store_trust_attach(struct store *store, struct store_item *item)
{
    assert(item->trust == NULL);

    REPLICA_TABLE_MATCHES (struct store_trust, trust, &store->trusts.table, slot,
                           replica_u64_decode(item->id.root))
        if (replica_content_id_equal(&trust->id, &item->id)) {
            dequeue(store, trust);
            item->trust = trust;
            return;
        }
}

/* Only a descriptor needs all chunks trusted at once. Packed and shared contents have none, so each of their readers checks the chunks
 * that it reads, and they take no memory in between. */
static bool is_worth_keeping(const struct store_item *item)
{
    return item->trust != NULL && item->head.own != 0 && item->head.foreign == 0;
}

void store_trust_detach(struct store *store, struct store_item *item)
{
    struct store_trust *trust = item->trust;

    if (!is_worth_keeping(item) ||
        replica_table_add(&store->trusts.table, &trust->slot, replica_u64_decode(item->id.root)) != 0) {
        store_trust_forget(item);
        return;
    }

    struct store_trust_queue *queue = queue_of(store, trust);
    replica_list_append(&queue->list, &trust->link);
    queue->bytes += size_of(&trust->id);
    item->trust = NULL;

    while (queue->bytes > QUEUE_BYTES_MAX) {
        struct store_trust *oldest = REPLICA_ITEM(queue->list.first, struct store_trust, link);
        dequeue(store, oldest);
        free(oldest);
    }
}

void store_trust_close(struct store *store)
{
    REPLICA_TABLE_EACH (struct store_trust, trust, &store->trusts.table, slot) {
        dequeue(store, trust);
        free(trust);
    }
    replica_table_close(&store->trusts.table);
}
