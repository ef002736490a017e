#include "backends/credential/revoked.h"

#include "backends/credential/credential_internal.h"
#include "replica/array.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PURPOSE       "remora revocation 1"
#define STATEMENT_MAX 160

struct record {
    struct node_revocation revocation;
    uint8_t root[NODE_PUBLIC_SIZE];
    struct node_signed proof; /* A record in the set owns the statement. */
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
    for (size_t i = 0; i < (*revoked)->n; i++)
        free((void *)(*revoked)->records[i].proof.statement);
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

/* The key is an id and a cluster key, which may be NULL. */
static int compare_record(const void *key, const void *record)
{
    const struct replica_id *const *ids = key;
    const struct node_revocation *other = &((const struct record *)record)->revocation;
    const int order = replica_id_compare(ids[0], &other->id);
    return order != 0 || ids[1] == NULL ? order : replica_id_compare(ids[1], &other->cluster_key);
}

/* *ret_at is the record's index, or the index at which it belongs. cluster_key may be NULL. */
static bool search_record(const struct node_revoked *revoked, const struct replica_id *cluster_key,
                          const struct replica_id *id, size_t *ret_at)
{
    const struct replica_id *key[] = {id, cluster_key};
    return replica_array_find(revoked->records, revoked->n, sizeof(struct record), key, compare_record,
                              ret_at);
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

/* Lists */

static void code_revocation(struct replica_codec *c, struct node_revocation *revocation)
{
    replica_codec_begin_up_to(c, STATEMENT_MAX); /* Older nodes relay statements with so many fields. */
    replica_codec_id(c, &revocation->id);
    node_chain_code_name(c, revocation->name);
    replica_codec_uint(c, &revocation->time_ms, INT64_MAX);
    replica_codec_end(c);
}

static void code_signed_revocation(struct replica_codec *c, struct record *record)
{
    replica_codec_begin(c);
    replica_codec_bytes(c, record->root, sizeof record->root);
    node_chain_code_signed(c, &record->proof, STATEMENT_MAX);
    replica_codec_end_exact(c);
}

size_t node_revoked_sign(const struct node_keyring *keyring, const struct replica_id *id, const char *name,
                         uint64_t time_ms, struct replica_buffer *out)
{
    struct record record = {.revocation = {.id = *id, .time_ms = time_ms}};
    struct replica_buffer statement = {0};
    size_t n = 0;
    snprintf(record.revocation.name, sizeof record.revocation.name, "%s", name);
    REPLICA_ENCODE(&statement, code_revocation, &record.revocation);
    out->failed = out->failed || statement.failed;
    for (size_t i = 0; i < keyring->n; i++)
        n += keyring->keys[i].chain_n == 0;
    replica_pack_array(out, n);
    for (const struct node_key *key = keyring->keys; key < keyring->keys + keyring->n; key++) {
        if (key->chain_n > 0)
            continue;
        memcpy(record.root, key->root, sizeof record.root);
        record.proof = node_chain_sign(key, PURPOSE, statement.data, statement.size);
        REPLICA_ENCODE(out, code_signed_revocation, &record);
    }
    replica_buffer_close(&statement);
    return n;
}

size_t node_revoked_pack(const struct node_revoked *revoked, const struct replica_id *cluster_key,
                         const struct replica_id *id, struct replica_buffer *out)
{
    const size_t n = count_records(revoked, cluster_key, id);
    replica_pack_array(out, n);
    for (size_t i = 0; i < revoked->n; i++)
        if (record_matches(&revoked->records[i], cluster_key, id))
            REPLICA_ENCODE(out, code_signed_revocation, &revoked->records[i]);
    return n;
}

static int read_signed(struct replica_pack_reader *reader, struct record *record)
{
    struct replica_pack_reader statement;
    if (REPLICA_READ(reader, code_signed_revocation, record) != 0)
        return REPLICA_E_MALFORMED;
    record->revocation.cluster_key = node_chain_id(record->root);
    replica_pack_reader_init(&statement, record->proof.statement, record->proof.size);
    return REPLICA_READ(&statement, code_revocation, &record->revocation);
}

static int insert_record(struct node_revoked *revoked, struct record *record)
{
    size_t at, n = revoked->n;
    uint8_t *statement;
    int rv;
    if (search_record(revoked, &record->revocation.cluster_key, &record->revocation.id, &at))
        return 0;
    if (!node_chain_verify(record->root, PURPOSE, &record->proof))
        return REPLICA_E_DENIED;
    if (count_records(revoked, &record->revocation.cluster_key, NULL) == NODE_REVOKED_MAX)
        return REPLICA_E_LIMIT;
    if ((statement = malloc(record->proof.size)) == NULL)
        return REPLICA_E_NOMEM;
    record->proof.statement = memcpy(statement, record->proof.statement, record->proof.size);
    record->revocation.arrival = n;
    pthread_mutex_lock(&revoked->lock);
    rv = replica_array_insert(&revoked->records, &n, &revoked->capacity, sizeof *record, at, record);
    revoked->n = n;
    pthread_mutex_unlock(&revoked->lock);
    if (rv != 0)
        free(statement);
    return rv;
}

int node_revoked_merge(struct node_revoked *revoked, const struct node_keyring *keyring,
                       struct replica_pack_reader *reader)
{
    size_t n = 0;
    int rv = replica_pack_read_array(reader, SIZE_MAX, &n);
    for (; rv == 0 && n > 0; n--) {
        struct record record = {0};
        rv = read_signed(reader, &record);
        if (rv == 0 && (keyring == NULL || node_keyring_accepts(keyring, &record.revocation.cluster_key)))
            rv = insert_record(revoked, &record);
    }
    return rv;
}
