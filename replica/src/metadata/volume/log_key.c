/* Keys of the log's records. They begin with v and the volume, so that all of a volume lie together; but what
 * says that a commit needs a content begins with that content, which is what is asked for.
 * docs/internals/storage-format.md, "Log", has the list. */
#include "metadata/volume/log_key.h"

#include <assert.h>
#include <string.h>

static void key_append(struct replica_log_key *key, const void *data, size_t n)
{
    assert(key->size + n <= sizeof key->bytes);
    memcpy(key->bytes + key->size, data, n);
    key->size += n;
}

static void key_append_u64(struct replica_log_key *key, uint64_t value)
{
    uint8_t bytes[8];
    replica_u64_encode(value, bytes);
    key_append(key, bytes, sizeof bytes);
}

static struct replica_log_key key_start(const struct replica_id *volume, char tag)
{
    struct replica_log_key key = {.size = 0};
    key_append(&key, "v", 1);
    key_append(&key, volume->bytes, sizeof volume->bytes);
    key_append(&key, &tag, 1);
    return key;
}

struct replica_log_key replica_log_key_head(const struct replica_id *volume)
{
    return key_start(volume, 'h');
}

struct replica_log_key replica_log_key_checkpoint(const struct replica_id *volume)
{
    return key_start(volume, 'c');
}

struct replica_log_key replica_log_key_delta(const struct replica_id *volume, const struct replica_dot *dot)
{
    struct replica_log_key key = key_start(volume, 'd');
    uint8_t bytes[REPLICA_LOG_DOT_SIZE];
    replica_log_key_dot_encode(dot, bytes);
    key_append(&key, bytes, sizeof bytes);
    return key;
}

struct replica_log_key replica_log_key_commit(const struct replica_id *volume,
                                              const struct replica_id *commit)
{
    struct replica_log_key key = key_start(volume, 'k');
    key_append(&key, commit->bytes, sizeof commit->bytes);
    return key;
}

struct replica_log_key replica_log_key_seeded(const struct replica_id *volume)
{
    return key_start(volume, 'B');
}

struct replica_log_key replica_log_key_backlog(const struct replica_id *volume,
                                               const struct replica_content_id *content)
{
    struct replica_log_key key = key_start(volume, 'b');
    uint8_t bytes[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(content, bytes);
    key_append(&key, bytes, sizeof bytes);
    return key;
}

struct replica_log_key replica_log_key_order(const struct replica_id *volume, uint64_t apply_seq)
{
    struct replica_log_key key = key_start(volume, 'a');
    key_append_u64(&key, apply_seq);
    return key;
}

struct replica_log_key replica_log_key_summary(const struct replica_id *volume, uint64_t apply_seq)
{
    struct replica_log_key key = key_start(volume, 's');
    key_append_u64(&key, apply_seq);
    return key;
}

struct replica_log_key replica_log_key_start(const struct replica_id *volume)
{
    return key_start(volume, 't');
}

struct replica_log_key replica_log_key_proposal(const struct replica_id *volume,
                                                const struct replica_id *commit)
{
    struct replica_log_key key = key_start(volume, 'p');
    key_append(&key, commit->bytes, sizeof commit->bytes);
    return key;
}

struct replica_log_key replica_log_key_minted(const struct replica_id *volume, const struct replica_id *store)
{
    struct replica_log_key key = key_start(volume, 'm');
    key_append(&key, store->bytes, sizeof store->bytes);
    return key;
}

struct replica_log_key replica_log_key_history(const struct replica_id *volume)
{
    return key_start(volume, 'f');
}

struct replica_log_key replica_log_key_horizon(const struct replica_id *volume)
{
    return key_start(volume, 'z');
}

struct replica_log_key replica_log_key_purge(const struct replica_id *volume)
{
    return key_start(volume, 'P');
}

struct replica_log_key replica_log_key_unrecorded(const struct replica_id *volume,
                                                  const struct replica_id *digest)
{
    struct replica_log_key key = key_start(volume, 'u');
    key_append(&key, digest->bytes, REPLICA_ID_SIZE);
    return key;
}

struct replica_log_key replica_log_key_spare(const struct replica_id *volume, uint64_t number)
{
    struct replica_log_key key = key_start(volume, 'I');
    key_append_u64(&key, number);
    return key;
}

struct replica_log_key replica_log_key_image(const struct replica_id *volume)
{
    return key_start(volume, 'i');
}

struct replica_log_key replica_log_key_lean(const struct replica_id *volume)
{
    return key_start(volume, 'l');
}

struct replica_log_key replica_log_key_trees(const struct replica_id *volume)
{
    return key_start(volume, 'T');
}

struct replica_log_key replica_log_key_usage(const struct replica_id *volume)
{
    return key_start(volume, 'Q');
}

struct replica_log_key replica_log_key_rewound(const struct replica_id *volume)
{
    return key_start(volume, 'r');
}

struct replica_log_key replica_log_key_wiped(const struct replica_id *volume)
{
    return key_start(volume, 'W');
}

struct replica_log_key replica_log_key_erased(const struct replica_id *volume)
{
    return key_start(volume, 'E');
}

struct replica_log_key replica_log_key_need(const struct replica_content_id *content,
                                            const struct replica_id *volume, const struct replica_id *commit)
{
    struct replica_log_key key = {.size = 0};
    uint8_t id[REPLICA_CONTENT_ID_SIZE];
    replica_content_id_encode(content, id);
    key_append(&key, "q", 1);
    key_append(&key, id, sizeof id);
    key_append(&key, volume->bytes, sizeof volume->bytes);
    key_append(&key, commit->bytes, sizeof commit->bytes);
    return key;
}

void replica_log_key_dot_encode(const struct replica_dot *dot, uint8_t ret[REPLICA_LOG_DOT_SIZE])
{
    replica_actor_encode(&dot->actor, ret);
    replica_u64_encode(dot->seq, ret + REPLICA_ACTOR_SIZE);
}

void replica_log_key_dot_decode(const uint8_t bytes[REPLICA_LOG_DOT_SIZE], struct replica_dot *ret_dot)
{
    replica_actor_decode(bytes, &ret_dot->actor);
    ret_dot->seq = replica_u64_decode(bytes + REPLICA_ACTOR_SIZE);
}
