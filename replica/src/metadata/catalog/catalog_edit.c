/* The ops that change the catalog. Every entry is a small file with its value inline. */
#include "metadata/catalog/catalog.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <stdio.h>

/* Of the hash of a location's value, in its name. To replace a location, a writer would have to find a second preimage. */
#define VALUE_HASH_BYTES 12

/* value is borrowed; NULL removes the entry. */
static int add_op(struct replica_op_list *list, const char *path, const struct replica_buffer *value)
{
    struct replica_op op = {
        .target = REPLICA_TARGET_PATH, .path = {path, strlen(path)}, .tombstone = value == NULL};
    if (value != NULL && value->failed)
        return REPLICA_E_NOMEM;
    if (value != NULL)
        op.entry = (struct replica_entry){
            .kind = REPLICA_KIND_FILE,
            .size = value->size,
            .blob = {.kind = REPLICA_BLOB_INLINE, .data = value->data, .size = value->size}};
    list->tag.action = REPLICA_TAG_CATALOG;
    return replica_op_list_add(list, &op);
}

static int add_op_by_id(struct replica_op_list *list, const char *directory, const struct replica_id *id,
                        const struct replica_buffer *value)
{
    char path[CATALOG_PATH_SIZE];
    replica_id_format(id, path + snprintf(path, sizeof path, "%s/", directory));
    return add_op(list, path, value);
}

int replica_catalog_edit_add_object(struct replica_op_list *list, const struct replica_object *object)
{
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    REPLICA_ENCODE(&value, catalog_code_object, object);
    rv = add_op_by_id(list, CATALOG_OBJECTS, &object->id, &value);
    replica_buffer_close(&value);
    return rv;
}

int replica_catalog_edit_remove_object(struct replica_op_list *list, const struct replica_id *id)
{
    return add_op_by_id(list, CATALOG_OBJECTS, id, NULL);
}

void replica_catalog_edit_pack_location(struct replica_buffer *out, const struct replica_location *location)
{
    REPLICA_ENCODE(out, replica_catalog_code_location, location);
}

int catalog_location_entry(const struct replica_location *location, struct replica_buffer *value,
                           char ret_path[CATALOG_PATH_SIZE])
{
    char root[2 * CATALOG_ROOT_BYTES + 1], digest[2 * VALUE_HASH_BYTES + 1];
    struct replica_hash hash;
    replica_catalog_edit_pack_location(value, location);
    if (value->failed)
        return REPLICA_E_NOMEM;
    replica_merkle_hash_bytes(value->data, value->size, &hash);
    replica_hex_format(location->extent.content.root, CATALOG_ROOT_BYTES, root);
    replica_hex_format(hash.bytes, VALUE_HASH_BYTES, digest);
    snprintf(ret_path, CATALOG_PATH_SIZE, CATALOG_LOCATIONS "/%s%06x%s", root,
             (unsigned)location->extent.first, digest);
    return 0;
}

static int add_location_op(struct replica_op_list *list, const struct replica_location *location,
                           bool removes)
{
    char path[CATALOG_PATH_SIZE];
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = catalog_location_entry(location, &value, path);
    if (rv == 0)
        rv = add_op(list, path, removes ? NULL : &value);
    replica_buffer_close(&value);
    return rv;
}

int replica_catalog_edit_add_location(struct replica_op_list *list, const struct replica_location *location)
{
    return add_location_op(list, location, false);
}

int replica_catalog_edit_remove_location(struct replica_op_list *list,
                                         const struct replica_location *location)
{
    return add_location_op(list, location, true);
}

int replica_catalog_edit_retire(struct replica_op_list *list, const struct replica_id *id)
{
    return add_op_by_id(list, CATALOG_RETIRED, id, &(struct replica_buffer){.size = 0});
}

int replica_catalog_edit_forget_retired(struct replica_op_list *list, const struct replica_id *id)
{
    return add_op_by_id(list, CATALOG_RETIRED, id, NULL);
}

int replica_catalog_edit_set_lost(struct replica_op_list *list, const struct replica_content_id *content,
                                  bool is_lost)
{
    const struct replica_id id = replica_catalog_content_id(content);
    struct replica_buffer value = {.size = 0};
    replica_pack_content_id(&value, content);
    const int rv = add_op_by_id(list, CATALOG_LOST, &id, is_lost ? &value : NULL);
    replica_buffer_close(&value);
    return rv;
}

int replica_catalog_edit_mark(struct replica_op_list *list)
{
    return add_op(list, CATALOG_MARK, NULL);
}

enum catalog_change catalog_change_of(const struct replica_op *op)
{
    static const struct replica_path OBJECTS = {CATALOG_OBJECTS, sizeof CATALOG_OBJECTS - 1},
                                     LOCATIONS = {CATALOG_LOCATIONS, sizeof CATALOG_LOCATIONS - 1};
    if (op->target != REPLICA_TARGET_PATH)
        return CATALOG_CHANGE_OTHER;
    if (replica_bytes_compare(op->path.text, op->path.size, CATALOG_MARK, sizeof CATALOG_MARK - 1) == 0)
        return CATALOG_CHANGE_MARK;
    return !op->tombstone &&
                   (replica_path_is_below(op->path, OBJECTS) || replica_path_is_below(op->path, LOCATIONS))
               ? CATALOG_CHANGE_ADDITION
               : CATALOG_CHANGE_OTHER;
}
