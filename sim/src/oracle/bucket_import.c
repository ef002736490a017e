/* Recovers a point into a volume of its own, with the shipped importer but without any node. */
#include "oracle/bucket.h"

#include "replica/archive_import.h"

#include <stdio.h>
#include <stdlib.h>

#define TIMES_MS 1000

void oracle_bucket_import_close(struct imported *imported)
{
    if (imported->log == NULL)
        return;
    replica_volume_destroy(&imported->volume);
    replica_contents_destroy(&imported->contents);
    imported->files->ops->destroy(imported->files);
    replica_kv_destroy(&imported->log);
    replica_kv_destroy(&imported->map);
    bucket_record_close_point(&imported->point);
    *imported = (struct imported){.log = NULL};
}

static const struct replica_id STORE = {{1}};

static void open_volume(struct imported *imported)
{
    if (replica_kv_memory_new(&imported->log) != 0 || replica_kv_memory_new(&imported->map) != 0 ||
        replica_disk_memory_new(&imported->files) != 0 ||
        replica_contents_open(imported->files, &(struct replica_contents_options){.log = imported->log},
                              &imported->contents) != 0)
        abort();
    replica_transaction_init(&imported->transaction, imported->log);
    const struct replica_volume_options options = {.log = &imported->transaction.kv,
                                                   .map = imported->map,
                                                   .contents = imported->contents,
                                                   .volume = {{2}},
                                                   .store = STORE};
    if (replica_volume_new(&options, &imported->volume) != 0)
        abort();
}

struct importing {
    struct imported *imported;
    struct replica_archive_import *import;
    struct replica_kv_batch log, map;
    size_t reads;
};

/* Passes the code on. */
static int write_out(struct importing *importing, int code)
{
    if (replica_kv_write(importing->imported->log, &importing->log) != 0 ||
        replica_kv_write(importing->imported->map, &importing->map) != 0)
        abort();
    replica_kv_batch_clear(&importing->log);
    replica_kv_batch_clear(&importing->map);
    return code;
}

static int apply_all(struct importing *importing)
{
    struct replica_volume *volume = importing->imported->volume;
    const struct replica_volume_state *state = replica_volume_state(volume);
    struct replica_content_id wanted;
    size_t n;
    int rv = write_out(importing, replica_volume_order(volume, SIZE_MAX, &importing->log, &n));
    replica_volume_order_synced(volume, state->ordered_seq);
    if (rv != 0)
        return rv;
    do {
        importing->reads = 0;
        rv = write_out(importing, replica_volume_apply(volume, &importing->reads, &importing->log,
                                                       &importing->map, &wanted));
    } while (rv == REPLICA_E_AGAIN);
    return rv;
}

/* part is NULL after the last one. */
static int import_part(struct importing *importing, const struct replica_buffer *part)
{
    struct replica_volume *volume = importing->imported->volume;
    int rv = REPLICA_E_AGAIN, applied = 0;
    while (rv == REPLICA_E_AGAIN && applied == 0) {
        importing->reads = 0;
        rv = part == NULL ? replica_archive_import_end_parts(importing->import, volume, &importing->log,
                                                             &importing->map)
                          : replica_archive_import_part(importing->import, volume, part->data, part->size,
                                                        &importing->reads, &importing->log, &importing->map);
        (void)write_out(importing, rv);
        applied = apply_all(importing);
    }
    return applied != 0 ? applied : rv;
}

static const char *import_parts(const struct world_bucket *bucket, const char *address,
                                struct importing *importing)
{
    const struct bucket_point *point = &importing->imported->point;
    for (uint64_t i = 0; i < point->archive.parts_n; i++) {
        const struct bucket_point_part *part =
            &point->parts[replica_archive_import_part_at(&point->archive, i)];
        char path[WORLD_BUCKET_PATH_SIZE];
        snprintf(path, sizeof path, "%s/%s", address, bucket_record_part_key(point, part).text);
        const struct object *object = objects_find(bucket, path);
        if (object == NULL)
            return "a part is missing";
        if (!bucket_record_part_is_intact(part, object->body->bytes.data, object->body->bytes.size))
            return "a part has other bytes";
        const int rv = import_part(importing, &object->body->bytes);
        if (rv != 0)
            return replica_error_text(rv);
    }
    const int rv = import_part(importing, NULL);
    return rv == 0 ? NULL : replica_error_text(rv);
}

const char *oracle_bucket_import(struct world_bucket *bucket, const char *address,
                                 const struct object *object, struct imported *imported)
{
    struct importing importing = {.imported = imported};
    if (strcmp(imported->path, object->public.path) == 0)
        return NULL;
    oracle_bucket_import_close(imported);
    open_volume(imported);
    if (bucket_record_read_point(object->body->bytes.data, object->body->bytes.size, &imported->point) != 0)
        return "it cannot be decoded";
    replica_transaction_begin(&imported->transaction, &importing.log);
    const struct replica_archive_import_options options = {.archive = imported->point.archive,
                                                           .until_ms = REPLICA_ARCHIVE_NEWEST,
                                                           .actor = {.store = STORE, .epoch = 1},
                                                           .times_ms = TIMES_MS};
    if (replica_archive_import_new(&options, &importing.import) != 0)
        abort();
    replica_kv_batch_init(&importing.log);
    replica_kv_batch_init(&importing.map);
    const char *failure = import_parts(bucket, address, &importing);
    replica_transaction_end(&imported->transaction);
    replica_kv_batch_close(&importing.log);
    replica_kv_batch_close(&importing.map);
    replica_archive_import_destroy(&importing.import);
    if (failure == NULL)
        snprintf(imported->path, sizeof imported->path, "%s", object->public.path);
    return failure;
}
