#include "replica/catalog_lock.h"

#include "metadata/catalog/catalog.h"

#include <stdio.h>

static void code_lock_record(struct replica_codec *c, struct replica_lock_record *record)
{
    replica_codec_begin(c);
    replica_codec_id(c, &record->store);
    replica_codec_id(c, &record->origin);
    replica_codec_uint(c, &record->generation, INT64_MAX);
    replica_codec_end(c);
}

static struct replica_lock_record decode_version(const struct replica_version *version)
{
    const struct replica_blob *blob = &version->entry.blob;
    struct replica_lock_record record = {0};
    if (version->entry.kind != REPLICA_KIND_FILE || blob->kind != REPLICA_BLOB_INLINE ||
        REPLICA_DECODE(blob->data, blob->size, code_lock_record, &record) != 0)
        record = (struct replica_lock_record){0};
    record.stamp = version->stamp;
    return record;
}

struct replica_tag_path replica_catalog_lock_path(const struct replica_id *session)
{
    struct replica_tag_path path;
    char name[2 * REPLICA_ID_SIZE + 1] = "arbiter";
    if (session != NULL)
        replica_id_format(session, name);
    path.size = (size_t)snprintf(path.text, sizeof path.text, REPLICA_CATALOG_LOCKS "/%s", name);
    return path;
}

int replica_catalog_lock_read(const struct replica_map *map, uint64_t seq, const struct replica_id *session,
                              struct replica_lock_record *ret_record)
{
    const struct replica_tag_path path = replica_catalog_lock_path(session);
    const struct replica_target_name name = {.path = replica_tag_path_of(&path)};
    struct replica_version version;
    replica_version_init(&version);
    const int rv = replica_map_get(map, &name, seq, &version);
    *ret_record = rv == 0 && !version.tombstone ? decode_version(&version) : (struct replica_lock_record){0};
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

struct session_visitor {
    replica_catalog_lock_fn *visit;
    void *context;
};

static int visit_session(void *context, const struct replica_id *id, const struct replica_version *version)
{
    const struct session_visitor *visitor = context;
    const struct replica_lock_record record = decode_version(version);
    return visitor->visit(visitor->context, id, &record);
}

int replica_catalog_lock_each(const struct replica_map *map, uint64_t seq, size_t *reads,
                              replica_catalog_lock_fn *visit, void *context)
{
    return catalog_each_by_id(map, seq, REPLICA_CATALOG_LOCKS, reads, visit_session,
                              &(struct session_visitor){visit, context});
}

int replica_catalog_lock_write(struct replica_op_list *list, const struct replica_id *session,
                               const struct replica_stamp *base, const struct replica_lock_record *record)
{
    const struct replica_tag_path path = replica_catalog_lock_path(session);
    struct replica_op op = {.path = replica_tag_path_of(&path), .base = *base, .tombstone = record == NULL};
    struct replica_buffer value = {0};
    if (record != NULL) {
        REPLICA_ENCODE(&value, code_lock_record, record);
        op.entry = (struct replica_entry){
            .kind = REPLICA_KIND_FILE,
            .size = value.size,
            .blob = {.kind = REPLICA_BLOB_INLINE, .data = value.data, .size = value.size}};
    }
    list->tag.action = REPLICA_TAG_CATALOG;
    const int rv = value.failed ? REPLICA_E_NOMEM : replica_op_list_add(list, &op);
    replica_buffer_close(&value);
    return rv;
}
