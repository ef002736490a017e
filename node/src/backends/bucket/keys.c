#include "backends/bucket/keys.h"

#include "replica/catalog.h"

#include <string.h>

_Static_assert(NODE_KEY_FILE_KEY_SIZE == GOSSIP_BUCKET_SECRET_SIZE, "all keys have one size");

static bool starts_with(const char *key, const char *prefix)
{
    return strncmp(key, prefix, strlen(prefix)) == 0;
}

/* Claims and signs of life say everything with their names. */
bool node_bucket_keys_covers(const struct gossip_bucket_order *order, const char *key)
{
    return gossip_bucket_encryption_is_on(&order->encryption) && !starts_with(key, "owners/") &&
           !starts_with(key, "alive/");
}

const uint8_t *node_bucket_keys_by_id(const struct node_key_file *file, const struct replica_id *id)
{
    for (size_t i = 0; i < file->n; i++) {
        const struct replica_id found = node_key_file_id(file->keys[i]);
        if (replica_id_equal(&found, id))
            return file->keys[i];
    }
    return NULL;
}

/* A voter without the key still serves the caches. All its other orders fail, even a LIST, so that another voter takes
 * over as the archiver. */
static bool needs_key(const struct gossip_bucket_order *order)
{
    return gossip_bucket_encryption_is_on(&order->encryption) && order->operation != GOSSIP_BUCKET_HEAD &&
           order->operation != GOSSIP_BUCKET_PRESIGN_GET && order->operation != GOSSIP_BUCKET_PRESIGN_PUT;
}

static int fail_without_key(const struct node_key_file *file, const struct gossip_bucket_order *order,
                            struct s3_error *error)
{
    char id[2 * REPLICA_ID_SIZE + 1];
    replica_id_format(&order->encryption.key, id);
    return s3_error_set(
        error, S3_E_NO_KEY, "%s is encrypted with the bucket key %s, %s", order->bucket, id,
        file->n == 0 ? "but the storage node has no bucket key; start it with --bucket-key FILE"
                     : "which is not in the storage node's --bucket-key file; add it, and send SIGHUP");
}

/* A data object gets its name only after its ciphertext has been hashed, so its key cannot depend on the name. Content
 * ids, which are authenticated with the metadata, expose a data object under another name. */
static int find_volume_key(const struct node_key_file *file, const struct gossip_bucket_order *order,
                           struct node_bucket_secret *secret, struct s3_error *error)
{
    const struct replica_id *salt = &order->encryption.salt;
    const uint8_t *bucket_key = node_bucket_keys_by_id(file, &order->encryption.key);
    const bool is_data = order->operation == GOSSIP_BUCKET_DIGEST ||
                         order->operation == GOSSIP_BUCKET_DATA_KEY ||
                         starts_with(order->key, REPLICA_CATALOG_DATA);
    if (is_data && order->has_data_key)
        memcpy(secret->key, order->data_key, sizeof secret->key);
    else if (bucket_key != NULL)
        node_bucket_cipher_derive(bucket_key, salt, sizeof *salt, is_data ? "remora data" : "remora metadata",
                                  secret->key);
    else
        return fail_without_key(file, order, error);
    secret->encryption = order->encryption;
    secret->name = is_data ? "" : order->key;
    return 0;
}

int node_bucket_keys_find(const struct node_key_file *file, const struct gossip_bucket_order *order,
                          struct node_bucket_secret *ret_secret, struct s3_error *ret_error)
{
    if (order->operation != GOSSIP_BUCKET_KEY_ID)
        return needs_key(order) ? find_volume_key(file, order, ret_secret, ret_error) : 0;
    if (file->n == 0)
        return s3_error_set(ret_error, S3_E_NO_KEY,
                            "it has no key to encrypt %s; create one with `remora keygen --encryption FILE`, "
                            "and start all storage nodes with --bucket-key FILE",
                            order->bucket);
    ret_secret->encryption.key = node_key_file_id(file->keys[0]);
    return 0;
}
