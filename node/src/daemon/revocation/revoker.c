#include "daemon/revocation/revoker.h"

#include "backends/store/record.h"
#include "daemon/audit/audit.h"
#include "daemon/audit/life.h"
#include "daemon/shell/node_service.h"
#include "platform/process/complain.h"
#include "platform/process/log.h"

#include <stdlib.h>

#define FILE_NAME     "REVOKED"
#define FILE_SIZE_MAX ((size_t)64 << 20) /* the full lists of more than 200 cluster keys */

struct node_revoker {
    struct node *node;
    struct node_revoked *set;
    int directory;
    size_t stored_n;
};

int node_revoker_new(struct node *node, struct node_revoker **ret_revoker)
{
    struct node_revoker *revoker = calloc(1, sizeof *revoker);
    if (revoker == NULL || node_revoked_new(&revoker->set) != 0) {
        free(revoker);
        return REPLICA_E_NOMEM;
    }
    revoker->node = node;
    *ret_revoker = revoker;
    return 0;
}

void node_revoker_destroy(struct node_revoker **revoker)
{
    if (*revoker != NULL)
        node_revoked_destroy(&(*revoker)->set);
    free(*revoker);
    *revoker = NULL;
}

struct node_revoked *node_revoker_set(const struct node_revoker *revoker)
{
    return revoker->set;
}

/* On disk */

/* The revocations of other cluster keys stay, because the key file may get those keys back. */
int node_revoker_load(struct node_revoker *revoker, int directory, char **ret_message)
{
    struct replica_pack_reader reader;
    struct replica_buffer file = {.size = 0};
    int rv = store_record_read_large(directory, FILE_NAME, FILE_SIZE_MAX, &file);
    replica_pack_reader_init(&reader, file.data, file.size);
    if (rv == 0 &&
        (node_revoked_merge(revoker->set, NULL, &reader) != 0 || replica_pack_reader_finish(&reader) != 0))
        rv = REPLICA_E_CORRUPT;
    replica_buffer_close(&file);
    revoker->directory = directory;
    revoker->stored_n = node_revoked_count(revoker->set);
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        return 0;
    return node_complain(rv, ret_message,
                         "data: cannot read the revoked credentials in %s/" FILE_NAME
                         ": %s; copy that file from another node of the cluster",
                         node_get_config(revoker->node)->data, replica_error_text(rv));
}

bool node_revoker_is_stored(const struct node_revoker *revoker)
{
    return revoker->stored_n == node_revoked_count(revoker->set);
}

/* This syncs on the loop. Only a holder of the cluster key can cause that, once for each revocation. */
static int store_set(struct node_revoker *revoker)
{
    struct replica_buffer file = {.size = 0};
    const size_t n = node_revoked_pack(revoker->set, NULL, NULL, &file);
    const int rv = file.failed ? REPLICA_E_NOMEM
                               : store_record_write(revoker->directory, FILE_NAME, file.data, file.size);
    replica_buffer_close(&file);
    if (rv == 0)
        revoker->stored_n = n;
    return rv;
}

static void audit_added(const struct node_revoker *revoker, size_t added)
{
    const size_t n = node_revoked_count(revoker->set);
    for (size_t i = 0; i < n; i++)
        if (node_revoked_at(revoker->set, i)->arrival >= n - added)
            audit_events_revoked(node_get_audit(revoker->node), node_revoked_at(revoker->set, i));
}

static void enforce_and_store(struct node_revoker *revoker, size_t added)
{
    int rv;
    node_transport_drop_revoked(node_get_transport(revoker->node));
    audit_added(revoker, added);
    node_log(NODE_LOG_INFO, "revoked", "added=%zu total=%zu", added, node_revoked_count(revoker->set));
    rv = store_set(revoker);
    if (rv != 0)
        node_log(NODE_LOG_ERROR, "revoked",
                 "text=\"the revocations are enforced, but cannot be stored yet: %s\"",
                 replica_error_text(rv));
}

int node_revoker_add(struct node_revoker *revoker, struct replica_pack_reader *list)
{
    const size_t before = node_revoked_count(revoker->set);
    const int rv = node_revoked_merge(revoker->set, node_get_keyring(revoker->node), list);
    if (node_revoked_count(revoker->set) > before)
        enforce_and_store(revoker, node_revoked_count(revoker->set) - before);
    return rv;
}

/* The set, for the peer */

static const struct node_keyring *keyring_of(const struct node_revoker *revoker)
{
    return node_get_keyring(revoker->node);
}

static const struct replica_id *cluster_key_at(void *revoker, size_t index)
{
    const struct node_keyring *keyring = keyring_of(revoker);
    return index < node_keyring_count(keyring) ? &node_keyring_lineage(keyring, index)->keys[0].id : NULL;
}

static bool accepts_key(void *revoker, const struct replica_id *cluster_key)
{
    return node_keyring_accepts(keyring_of(revoker), cluster_key);
}

static size_t count_revoked(void *revoker)
{
    return node_revoked_count(node_revoker_set(revoker));
}

static struct replica_id digest_revoked(void *revoker, const struct replica_id *cluster_key)
{
    return node_revoked_digest(node_revoker_set(revoker), cluster_key);
}

static size_t pack_revoked(void *revoker, const struct replica_id *cluster_key,
                           const struct replica_id *credential, struct replica_buffer *out)
{
    return node_revoked_pack(node_revoker_set(revoker), cluster_key, credential, out);
}

static int merge_revoked(void *revoker, struct replica_pack_reader *list)
{
    return node_revoker_add(revoker, list);
}

static bool has_stored(void *revoker, const struct replica_id *credential)
{
    return node_revoked_find(node_revoker_set(revoker), credential) != NULL &&
           node_revoker_is_stored(revoker);
}

const struct gossip_revocation_set NODE_REVOKER_SET = {.key_at = cluster_key_at,
                                                       .accepts = accepts_key,
                                                       .count = count_revoked,
                                                       .digest = digest_revoked,
                                                       .pack = pack_revoked,
                                                       .merge = merge_revoked,
                                                       .is_stored = has_stored};

static void on_tick(void *revoker)
{
    if (!node_revoker_is_stored(revoker))
        (void)store_set(revoker);
}

const struct node_service NODE_REVOKER_SERVICE = {.tick = on_tick};

struct node_revoker *node_get_revoker(struct node *node)
{
    return node_service_find(node, &NODE_REVOKER_SERVICE);
}
