#include "backends/credential/revoked.h"

#include "backends/credential/credential_internal.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#define PURPOSE          "remora revocation 1"
#define RECORD_FIELDS    3 /* cluster public key, statement, signature */
#define STATEMENT_FIELDS 3 /* id, name, time; later versions may append */
#define STATEMENT_MAX    160

struct record {
    struct node_revocation revocation;
    uint8_t root[NODE_PUBLIC_SIZE], signature[NODE_SIGNATURE_SIZE], statement[STATEMENT_MAX];
    size_t statement_size;
};
_Static_assert((NODE_PUBLIC_SIZE + STATEMENT_MAX + NODE_SIGNATURE_SIZE + 8) * NODE_REVOKED_MAX <
                   GOSSIP_MESSAGE_SIZE_MAX,
               "the list of one cluster key fits a message");

struct node_revoked {
    pthread_mutex_t
        lock; /* The owner takes it to write, and other threads to read. It holds no other lock. */
    struct record *records; /* ordered by id, then by cluster key */
    _Atomic size_t n;
    size_t capacity;
};

int node_revoked_new(struct node_revoked **ret_revoked)
{
    struct node_revoked *revoked = calloc(1, sizeof *revoked);
    if (revoked == NULL)
        return REPLICA_E_NOMEM;
    pthread_mutex_init(&revoked->lock, NULL);
    *ret_revoked = revoked;
    return 0;
}

void node_revoked_destroy(struct node_revoked **revoked)
{
    if (*revoked == NULL)
        return;
    pthread_mutex_destroy(&(*revoked)->lock);
    free((*revoked)->records);
    free(*revoked);
    *revoked = NULL;
}

/* Lookups */

static bool record_matches(const struct record *record, const struct replica_id *cluster_key,
                           const struct replica_id *id)
{
    return (cluster_key == NULL || replica_id_equal(&record->revocation.cluster_key, cluster_key)) &&
           (id == NULL || replica_id_equal(&record->revocation.id, id));
}

static size_t count_records(const struct node_revoked *revoked, const struct replica_id *cluster_key,
                            const struct replica_id *id)
{
    size_t n = 0;
    for (size_t i = 0; i < revoked->n; i++)
        n += record_matches(&revoked->records[i], cluster_key, id);
    return n;
}

/* *ret_at is the record's index, or the index at which it belongs. cluster_key may be NULL. */
static bool search_record(const struct node_revoked *revoked, const struct replica_id *cluster_key,
                          const struct replica_id *id, size_t *ret_at)
{
    size_t low = 0, high = revoked->n;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        const struct node_revocation *other = &revoked->records[middle].revocation;
        int order = replica_id_compare(&other->id, id);
        if (order == 0 && cluster_key != NULL)
            order = replica_id_compare(&other->cluster_key, cluster_key);
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *ret_at = low;
    return low < revoked->n && record_matches(&revoked->records[low], cluster_key, id);
}

size_t node_revoked_count(const struct node_revoked *revoked)
{
    return revoked == NULL ? 0 : revoked->n;
}

bool node_revoked_covers(struct node_revoked *revoked, const struct node_lineage *lineage)
{
    bool covers = false;
    if (node_revoked_count(revoked) == 0)
        return false;
    pthread_mutex_lock(&revoked->lock);
    for (size_t i = 1, at; i < lineage->n && !covers; i++)
        covers = search_record(revoked, &lineage->keys[0].id, &lineage->keys[i].id, &at);
    pthread_mutex_unlock(&revoked->lock);
    return covers;
}

const struct node_revocation *node_revoked_at(const struct node_revoked *revoked, size_t index)
{
    assert(index < node_revoked_count(revoked));
    return &revoked->records[index].revocation;
}

const struct node_revocation *node_revoked_find(const struct node_revoked *revoked,
                                                const struct replica_id *id)
{
    size_t at;
    return search_record(revoked, NULL, id, &at) ? node_revoked_at(revoked, at) : NULL;
}

struct replica_id node_revoked_digest(const struct node_revoked *revoked,
                                      const struct replica_id *cluster_key)
{
    crypto_generichash_state state;
    struct replica_id digest;
    crypto_generichash_init(&state, NULL, 0, sizeof digest.bytes);
    for (size_t i = 0; i < revoked->n; i++)
        if (record_matches(&revoked->records[i], cluster_key, NULL))
            crypto_generichash_update(&state, revoked->records[i].revocation.id.bytes, REPLICA_ID_SIZE);
    crypto_generichash_final(&state, digest.bytes, sizeof digest.bytes);
    return digest;
}

/* Writing lists */

static void pack_signed(const uint8_t root[NODE_PUBLIC_SIZE], const uint8_t *statement, size_t size,
                        const uint8_t signature[NODE_SIGNATURE_SIZE], struct replica_buffer *out)
{
    replica_pack_array(out, RECORD_FIELDS);
    replica_pack_bin(out, root, NODE_PUBLIC_SIZE);
    replica_pack_bin(out, statement, size);
    replica_pack_bin(out, signature, NODE_SIGNATURE_SIZE);
}

size_t node_revoked_sign(const struct node_keyring *keyring, const struct replica_id *id, const char *name,
                         uint64_t time_ms, struct replica_buffer *out)
{
    struct replica_buffer statement;
    size_t n = 0;
    replica_buffer_init(&statement);
    replica_pack_array(&statement, STATEMENT_FIELDS);
    replica_pack_id(&statement, id);
    replica_pack_cstr(&statement, name);
    replica_pack_uint(&statement, time_ms);
    out->failed = out->failed || statement.failed;
    for (size_t i = 0; i < keyring->n; i++)
        n += keyring->keys[i].chain_n == 0;
    replica_pack_array(out, n);
    for (const struct node_key *key = keyring->keys; key < keyring->keys + keyring->n; key++) {
        uint8_t signature[NODE_SIGNATURE_SIZE];
        if (key->chain_n > 0)
            continue;
        node_chain_sign(key, PURPOSE, statement.data, statement.size, signature);
        pack_signed(key->root, statement.data, statement.size, signature, out);
    }
    replica_buffer_close(&statement);
    return n;
}

size_t node_revoked_pack(const struct node_revoked *revoked, const struct replica_id *cluster_key,
                         const struct replica_id *id, struct replica_buffer *out)
{
    const size_t n = count_records(revoked, cluster_key, id);
    replica_pack_array(out, n);
    for (size_t i = 0; i < revoked->n; i++) {
        const struct record *record = &revoked->records[i];
        if (record_matches(record, cluster_key, id))
            pack_signed(record->root, record->statement, record->statement_size, record->signature, out);
    }
    return n;
}

/* Reading lists */

static int read_signed(struct replica_pack_reader *reader, struct record *record)
{
    struct replica_pack_reader inner;
    const uint8_t *statement;
    size_t fields;
    if (replica_pack_read_array(reader, RECORD_FIELDS, &fields) != 0 || fields != RECORD_FIELDS ||
        node_chain_read_exactly(reader, record->root, sizeof record->root) != 0 ||
        replica_pack_read_bin(reader, STATEMENT_MAX, &statement, &record->statement_size) != 0 ||
        node_chain_read_exactly(reader, record->signature, sizeof record->signature) != 0)
        return REPLICA_E_MALFORMED;
    memcpy(record->statement, statement, record->statement_size);
    record->revocation.cluster_key = node_chain_id(record->root);
    replica_pack_reader_init(&inner, statement, record->statement_size);
    replica_pack_read_array(&inner, STATEMENT_MAX, &fields);
    replica_pack_read_id(&inner, &record->revocation.id);
    node_chain_read_name(&inner, record->revocation.name);
    replica_pack_read_uint(&inner, INT64_MAX, &record->revocation.time_ms);
    return inner.failed || fields < STATEMENT_FIELDS ? REPLICA_E_MALFORMED : 0;
}

static int insert_record(struct node_revoked *revoked, const struct record *record)
{
    size_t at;
    int rv;
    if (search_record(revoked, &record->revocation.cluster_key, &record->revocation.id, &at))
        return 0;
    if (!node_chain_verify(record->root, PURPOSE, record->statement, record->statement_size,
                           record->signature))
        return REPLICA_E_DENIED;
    if (count_records(revoked, &record->revocation.cluster_key, NULL) == NODE_REVOKED_MAX)
        return REPLICA_E_LIMIT;
    pthread_mutex_lock(&revoked->lock);
    rv = replica_grow(&revoked->records, revoked->n, &revoked->capacity, sizeof *record);
    if (rv == 0) {
        memmove(&revoked->records[at + 1], &revoked->records[at], (revoked->n - at) * sizeof *record);
        revoked->records[at] = *record;
        revoked->records[at].revocation.arrival = revoked->n++;
    }
    pthread_mutex_unlock(&revoked->lock);
    return rv;
}

int node_revoked_merge(struct node_revoked *revoked, const struct node_keyring *keyring,
                       struct replica_pack_reader *reader)
{
    size_t n = 0;
    int rv = replica_pack_read_array(reader, SIZE_MAX, &n);
    for (; rv == 0 && n > 0; n--) {
        struct record record;
        rv = read_signed(reader, &record);
        if (rv == 0 && (keyring == NULL || node_keyring_accepts(keyring, &record.revocation.cluster_key)))
            rv = insert_record(revoked, &record);
    }
    return rv;
}
