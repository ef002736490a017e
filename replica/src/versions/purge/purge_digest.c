/* Digests: how they are computed, matched, and stored in records. */
#include "versions/purge/purge.h"

#include "replica/merkle.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define RECORD_XATTR   "user.digests"
#define RECORD_DIGESTS (REPLICA_XATTR_VALUE_MAX / REPLICA_ID_SIZE)

/* The set */

static void raise_digest(struct purge_digest *digest, const struct purge_digest *other)
{
    if (other != NULL && other->hlc > digest->hlc)
        digest->hlc = other->hlc;
    if (other != NULL && other->seq > digest->seq)
        digest->seq = other->seq;
}

int purge_digest_add(struct purge_digests *digests, struct purge_digest digest)
{
    struct purge_digest *slot;
    if (replica_id_is_zero(&digest.id))
        return 0;
    slot = REPLICA_SET_ADD(&digests->set, struct purge_digest, &digest.id);
    if (slot == NULL)
        return REPLICA_E_NOMEM;
    raise_digest(slot, &digest);
    return 0;
}

const struct purge_digest *purge_digest_find(const struct purge_digests *digests, struct replica_id id)
{
    return replica_set_find(&digests->set, &id);
}

/* Hashing */

static struct replica_id digest_of(char kind, uint64_t number, const void *data, size_t n)
{
    uint8_t input[1 + 8 + REPLICA_PATH_MAX];
    struct replica_hash hash;
    struct replica_id id;
    assert(n <= REPLICA_PATH_MAX);
    input[0] = (uint8_t)kind;
    replica_u64_encode(number, input + 1);
    memcpy(input + 1 + 8, data, n);
    replica_merkle_hash_bytes(input, 1 + 8 + n, &hash);
    memcpy(id.bytes, hash.bytes, sizeof id.bytes);
    return id;
}

struct replica_id purge_digest_of_path(struct replica_path path)
{
    return digest_of('p', 0, path.text, path.size);
}

struct replica_id purge_digest_of_object(const struct replica_id *object)
{
    return digest_of('o', 0, object->bytes, sizeof object->bytes);
}

struct replica_id purge_digest_of_content(const struct replica_content_id *content)
{
    return digest_of('c', content->length, content->root, sizeof content->root);
}

static struct replica_id digest_of_file(const struct replica_entry *entry, uint64_t salt)
{
    if (entry->kind != REPLICA_KIND_FILE || entry->size == 0 || entry->blob.kind == REPLICA_BLOB_DRAFT)
        return (struct replica_id){{0}};
    return entry->blob.kind == REPLICA_BLOB_CONTENT
               ? purge_digest_of_content(&entry->blob.content)
               : digest_of('i', salt, entry->blob.data, entry->blob.size);
}

struct replica_id purge_digest_of_bytes(const struct replica_entry *entry)
{
    return digest_of_file(entry, 0);
}

struct replica_id purge_digest_of_origin(const struct replica_entry *entry)
{
    const struct replica_id bytes = purge_digest_of_bytes(entry);
    return digest_of('t', (uint64_t)entry->mtime_ns, bytes.bytes, sizeof bytes.bytes);
}

struct replica_id purge_digest_of_data(const struct replica_entry *entry)
{
    return digest_of_file(entry, (uint64_t)entry->mtime_ns);
}

/* Matching */

struct purge_digest purge_digest_match_name(const struct purge_digests *digests,
                                            const struct replica_target_name *name)
{
    struct purge_digest newest = {.hlc = 0};
    struct replica_path path = name->path, last;
    char text[REPLICA_PATH_MAX + 1];
    if (name->target == REPLICA_TARGET_OBJECT)
        raise_digest(&newest, purge_digest_find(digests, purge_digest_of_object(&name->object)));
    else if (replica_tag_store_shown_path(name->path, text, &path))
        for (; path.size > 0; replica_path_split(path, &path, &last))
            raise_digest(&newest, purge_digest_find(digests, purge_digest_of_path(path)));
    return newest;
}

bool purge_digest_matches(const struct purge_digests *digests, const struct replica_target_name *name,
                          const struct replica_entry *entry, uint64_t hlc)
{
    struct purge_digest newest;
    if (entry->kind == 0 || entry->kind == REPLICA_KIND_DIRECTORY || entry->kind == REPLICA_KIND_LINK)
        return false;
    newest = purge_digest_match_name(digests, name);
    raise_digest(&newest, purge_digest_find(digests, purge_digest_of_data(entry)));
    return newest.hlc > 0 && hlc <= newest.hlc;
}

/* Records */

static int add_record(const struct replica_id *id, size_t number, const struct replica_id *digests, size_t n,
                      struct replica_op_list *ops)
{
    char hex[2 * REPLICA_ID_SIZE + 1],
        text[sizeof REPLICA_PURGE_RECORDS + sizeof hex + sizeof "18446744073709551615"];
    struct replica_op op = {.path = {text, 0}, .entry = {.kind = REPLICA_KIND_FILE}};
    struct replica_buffer xattrs;
    int rv;
    replica_id_format(id, hex);
    op.path.size = (size_t)snprintf(text, sizeof text, REPLICA_PURGE_RECORDS "/%s-%zu", hex, number);
    replica_buffer_init(&xattrs);
    replica_pack_array(&xattrs, 2);
    replica_pack_cstr(&xattrs, RECORD_XATTR);
    replica_pack_bin(&xattrs, digests, n * sizeof *digests);
    op.entry.xattrs = xattrs.data;
    op.entry.xattrs_size = xattrs.size;
    rv = xattrs.failed ? REPLICA_E_NOMEM : replica_op_list_add(ops, &op);
    replica_buffer_close(&xattrs);
    return rv;
}

int purge_digest_write(const struct purge_digests *digests, const struct replica_id *id,
                       struct replica_op_list *ops)
{
    struct replica_id batch[RECORD_DIGESTS];
    size_t n = 0, records_n = 0;
    REPLICA_SET_EACH (const struct purge_digest, digest, &digests->set) {
        batch[n++] = digest->id;
        if (n == RECORD_DIGESTS || records_n * RECORD_DIGESTS + n == digests->set.n) {
            const int rv = add_record(id, records_n++, batch, n, ops);
            if (rv != 0)
                return rv;
            n = 0;
        }
    }
    return 0;
}

struct record_reading {
    struct purge_digests *digests;
    struct purge_digest digest;
};

static int read_digests(void *context, const char *name, size_t name_n, const uint8_t *value, size_t n)
{
    struct record_reading *reading = context;
    int rv = 0;
    if (replica_bytes_compare(name, name_n, RECORD_XATTR, strlen(RECORD_XATTR)) != 0)
        return 0;
    for (size_t at = 0; rv == 0 && at + REPLICA_ID_SIZE <= n; at += REPLICA_ID_SIZE) {
        memcpy(reading->digest.id.bytes, value + at, REPLICA_ID_SIZE);
        rv = purge_digest_add(reading->digests, reading->digest);
    }
    return rv;
}

int purge_digest_read(struct purge_digests *digests, const struct replica_version *record, uint64_t seq)
{
    struct record_reading reading = {digests, {.hlc = record->stamp.hlc, .seq = seq}};
    const int rv = replica_entry_each_xattr(&record->entry, read_digests, &reading);
    return rv == REPLICA_E_MALFORMED ? 0 : rv;
}
