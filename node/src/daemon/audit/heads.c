#include "daemon/audit/heads.h"

#include "gossip/member.h"
#include "replica/error.h"
#include "replica/pack.h"
#include "replica/scan.h"

#include <stdio.h>

#define PREFIX_HEAD       'H' /* store, seq u64 → hash, time u64 */
#define PREFIX_CHAIN      'h' /* store → highest seq u64, its time u64, highest expired seq u64, the node's name */
#define CHAIN_KEY_SIZE    (1 + REPLICA_ID_SIZE)
#define CHAIN_SIZE        24
#define HEAD_VALUE_SIZE   (REPLICA_HASH_SIZE + 8)
#define CHAINS_PER_EXPIRY 64

struct key {
    uint8_t bytes[CHAIN_KEY_SIZE + 8];
};

struct chain {
    uint64_t seq, time_ms;
    uint64_t expired_seq; /* A scan starts after it, and so need not skip LevelDB's tombstones. */
    char node[GOSSIP_NAME_MAX + 1];
};

static struct key make_key(uint8_t prefix, const struct replica_id *store, uint64_t seq)
{
    struct key key = {{prefix}};
    memcpy(key.bytes + 1, store->bytes, REPLICA_ID_SIZE);
    replica_u64_encode(seq, key.bytes + CHAIN_KEY_SIZE);
    return key;
}

static int load_chain(struct replica_kv *kv, const struct replica_id *store, struct chain *ret_chain)
{
    const struct key key = make_key(PREFIX_CHAIN, store, 0);
    struct replica_buffer value = {0};
    int rv = replica_kv_get(kv, key.bytes, CHAIN_KEY_SIZE, &value);
    *ret_chain = (struct chain){0};
    if (rv == 0 && (value.size < CHAIN_SIZE || value.size > CHAIN_SIZE + GOSSIP_NAME_MAX))
        rv = REPLICA_E_CORRUPT;
    if (rv == 0) {
        ret_chain->seq = replica_u64_decode(value.data);
        ret_chain->time_ms = replica_u64_decode(value.data + 8);
        ret_chain->expired_seq = replica_u64_decode(value.data + 16);
        memcpy(ret_chain->node, value.data + CHAIN_SIZE, value.size - CHAIN_SIZE);
    }
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static void store_chain(const struct replica_id *store, const struct chain *chain,
                        struct replica_kv_batch *batch)
{
    const struct key key = make_key(PREFIX_CHAIN, store, 0);
    uint8_t value[CHAIN_SIZE + GOSSIP_NAME_MAX];
    const size_t name_size = strlen(chain->node);
    replica_u64_encode(chain->seq, value);
    replica_u64_encode(chain->time_ms, value + 8);
    replica_u64_encode(chain->expired_seq, value + 16);
    memcpy(value + CHAIN_SIZE, chain->node, name_size);
    replica_kv_batch_put(batch, key.bytes, CHAIN_KEY_SIZE, value, CHAIN_SIZE + name_size);
}

/* The heads of one store, or all chains, from that key on. */
static struct replica_scan scan_from(struct replica_kv *kv, const struct key *from)
{
    const bool is_head = from->bytes[0] == PREFIX_HEAD;
    return (struct replica_scan)REPLICA_SCAN(kv, from->bytes, is_head ? CHAIN_KEY_SIZE : 1,
                                             .rest_min = is_head ? 8 : REPLICA_ID_SIZE, .from = from->bytes,
                                             .from_n = sizeof *from);
}

static int expire_chain(struct replica_kv *kv, const struct replica_id *store, uint64_t before_ms,
                        struct replica_kv_batch *batch)
{
    const struct key chain_key = make_key(PREFIX_CHAIN, store, 0);
    const size_t count = batch->count;
    struct chain chain;
    const int rv = load_chain(kv, store, &chain);
    const struct key from = make_key(PREFIX_HEAD, store, chain.expired_seq + 1);
    struct replica_scan scan = scan_from(kv, &from);
    if (rv != 0)
        return rv;
    while (batch->count < AUDIT_HEADS_PAGE && replica_scan_next(&scan) && scan.value_n >= HEAD_VALUE_SIZE &&
           replica_u64_decode(scan.value + REPLICA_HASH_SIZE) < before_ms) {
        chain.expired_seq = replica_u64_decode(scan.rest);
        replica_kv_batch_delete(batch, scan.key, sizeof from);
    }
    if (chain.expired_seq == chain.seq)
        replica_kv_batch_delete(batch, chain_key.bytes, CHAIN_KEY_SIZE);
    else if (batch->count > count)
        store_chain(store, &chain, batch);
    return replica_scan_end(&scan);
}

int audit_heads_expire(struct replica_kv *kv, uint64_t before_ms, struct replica_id *position,
                       struct replica_kv_batch *batch)
{
    const struct key from = make_key(PREFIX_CHAIN, position, 0);
    struct replica_scan scan = scan_from(kv, &from);
    for (int i = 0; i < CHAINS_PER_EXPIRY && batch->count < AUDIT_HEADS_PAGE && scan.rv == 0; i++) {
        *position = (struct replica_id){{0}};
        if (!replica_scan_next(&scan))
            break;
        memcpy(position->bytes, scan.rest, REPLICA_ID_SIZE);
        scan.rv = expire_chain(kv, position, before_ms, batch);
    }
    return replica_scan_end(&scan);
}

int audit_heads_add(struct replica_kv *kv, const struct audit_heads_entry *entry,
                    struct replica_kv_batch *batch)
{
    const struct key key = make_key(PREFIX_HEAD, &entry->store, entry->head.seq);
    uint8_t value[HEAD_VALUE_SIZE];
    struct chain chain;
    bool exists = false;
    int rv = load_chain(kv, &entry->store, &chain);
    if (rv == 0 && entry->head.seq <= chain.seq)
        rv = replica_kv_has_prefix(kv, key.bytes, sizeof key, &exists);
    if (rv != 0 || exists)
        return rv;
    if (entry->head.seq > chain.seq) {
        chain.seq = entry->head.seq;
        chain.time_ms = entry->time_ms;
    }
    if (entry->head.seq <= chain.expired_seq)
        chain.expired_seq = entry->head.seq - 1;
    snprintf(chain.node, sizeof chain.node, "%s", entry->node);
    memcpy(value, entry->head.hash, REPLICA_HASH_SIZE);
    replica_u64_encode(entry->time_ms, value + REPLICA_HASH_SIZE);
    replica_kv_batch_put(batch, key.bytes, sizeof key, value, sizeof value);
    store_chain(&entry->store, &chain, batch);
    return 0;
}

static void pack_number(struct replica_buffer *out, const char *key, uint64_t value)
{
    replica_pack_cstr(out, key);
    replica_pack_uint(out, value);
}

int audit_heads_pack_page(struct replica_kv *kv, const struct replica_id *store, uint64_t after,
                          uint32_t keep_days, struct replica_buffer *out)
{
    const struct key from = make_key(PREFIX_HEAD, store, after + 1);
    uint8_t page[AUDIT_HEADS_PAGE][AUDIT_HEAD_SIZE];
    struct replica_scan scan = scan_from(kv, &from);
    struct chain chain;
    size_t n = 0;
    int rv = load_chain(kv, store, &chain);
    if (rv != 0)
        return rv;
    for (; n < AUDIT_HEADS_PAGE && replica_scan_next(&scan) && scan.value_n >= HEAD_VALUE_SIZE; n++) {
        memcpy(page[n], scan.rest, 8);
        memcpy(page[n] + 8, scan.value, HEAD_VALUE_SIZE);
    }
    replica_pack_map(out, 3);
    pack_number(out, "seq", chain.seq);
    pack_number(out, "keep_days", keep_days);
    replica_pack_cstr(out, "heads");
    replica_pack_bin(out, page, n * AUDIT_HEAD_SIZE);
    return replica_scan_end(&scan);
}

static int pack_chain(const uint8_t *key, const uint8_t *value, size_t n, struct replica_buffer *out)
{
    if (n < CHAIN_SIZE)
        return REPLICA_E_CORRUPT;
    replica_pack_map(out, 4);
    replica_pack_cstr(out, "store");
    replica_pack_bin(out, key + 1, REPLICA_ID_SIZE);
    replica_pack_cstr(out, "node");
    replica_pack_str(out, (const char *)value + CHAIN_SIZE, n - CHAIN_SIZE);
    pack_number(out, "seq", replica_u64_decode(value));
    pack_number(out, "time_ms", replica_u64_decode(value + 8));
    return out->failed ? REPLICA_E_NOMEM : 0;
}

int audit_heads_pack_nodes(struct replica_kv *kv, const struct replica_id *after, struct replica_buffer *out)
{
    const struct key from =
        make_key(PREFIX_CHAIN, after, 0); /* It is longer than the key of `after`, and so follows it. */
    struct replica_buffer items = {0};
    struct replica_scan scan = scan_from(kv, &from);
    size_t n = 0;
    for (; n < AUDIT_HEADS_PAGE && replica_scan_next(&scan); n++)
        scan.rv = pack_chain(scan.key, scan.value, scan.value_n, &items);
    replica_pack_map(out, 1);
    replica_pack_cstr(out, "nodes");
    replica_pack_array(out, n);
    replica_buffer_append(out, items.data, items.size);
    replica_buffer_close(&items);
    return replica_scan_end(&scan);
}
