/* The migration makes one pass over each kind of old record. A content's old record is deleted in the batch that writes its
 * new ones, so the old records that are left say what remains to be done.
 *
 * Each batch takes four steps: the new names of its files are synced, its records are written, the log is synced, and the old
 * names are removed. At any time, the durable record of a content therefore refers to durable names. After a crash, the new
 * names of a lost batch have numbers that are not recorded, so they are replaced, or deleted when the store recovers. */
#include "data/migrate/migrate.h"

#include <stdlib.h>

/* The limits of a batch. They bound the memory, and the space that second names take. */
#define BATCH_RECORDS_MAX 4096
#define BATCH_BYTES_MAX   ((size_t)1 << 20)
#define TOTALS_SIZE       32 /* of the old record: count, bytes, the newest pack, the newest draft */

enum { BATCH_IS_FULL = 1 };

static void report(struct migration *migration)
{
    migration->progress.done = migration->store.totals.count;
    if (migration->progress.total < migration->progress.done)
        migration->progress.total = migration->progress.done;
    if (migration->observer != NULL)
        migration->observer(migration->context, &migration->progress);
}

static int commit(struct migration *migration)
{
    struct store *store = &migration->store;
    int rv;
    if (store->batch.count == 0 && !store->batch.failed)
        return 0;
    rv = migrate_file_sync_names(migration);
    if (rv == 0)
        rv = store_record_commit(store, 0);
    if (rv == 0)
        rv = replica_kv_sync(store->options.log);
    if (rv != 0)
        return rv;
    migrate_file_unlink(migration);
    report(migration);
    return 0;
}

/* What happens to each old record before it is deleted */

/* A content may have both records, and then the complete one counts. */
static int convert_filled(struct migration *migration, const struct replica_content_id *id)
{
    struct migrate_place complete;
    const int rv = migrate_content_place(migration, MIGRATE_TAG_COMPLETE, id, &complete);
    return rv == REPLICA_E_NOTFOUND ? migrate_content(migration, MIGRATE_TAG_FILLED, id) : rv;
}

static int convert_complete(struct migration *migration, const struct replica_content_id *id)
{
    return migrate_content(migration, MIGRATE_TAG_COMPLETE, id);
}

/* Removed files, and packs that no content uses, go with the old directories. Other packs are punched. */
static int release_removed(struct migration *migration, const struct replica_content_id *id)
{
    struct migrate_place place;
    struct migrate_file pack;
    int rv = migrate_content_place(migration, MIGRATE_TAG_REMOVED, id, &place);
    if (rv != 0 || place.kind != MIGRATE_PACKED)
        return rv;
    rv =
        migrate_file_find(migration, &(struct migrate_name){MIGRATE_IN_PACKS, {.length = place.pack}}, &pack);
    if (rv == 0) {
        migration->store.totals.bytes += id->length; /* The release subtracts it. */
        store_file_release(&migration->store, pack.record.number, place.offset, id->length);
    }
    migrate_file_close(migration, &pack);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The passes */

static const struct pass {
    enum migrate_tag tag;
    int (*visit)(struct migration *migration, const struct replica_content_id *id); /* may be NULL */
} PASSES[] = {
    {MIGRATE_TAG_FILLED, convert_filled},
    /* Borrowers come before the other contents, so that each lender is listed when its turn comes. */
    {MIGRATE_TAG_LENDERS, convert_complete},
    {MIGRATE_TAG_COMPLETE, convert_complete},
    {MIGRATE_TAG_REMOVED, release_removed},
    {MIGRATE_TAG_RENAMED, NULL},
    {MIGRATE_TAG_KEPT, NULL},
    {MIGRATE_TAG_PACK, NULL},
    {MIGRATE_TAG_CHECKSUM, NULL},
    {MIGRATE_TAG_BORROWER, NULL},
};

static int take_record(struct migration *migration, const struct pass *pass, const struct replica_scan *scan)
{
    struct replica_content_id id;
    int rv = 0;
    if (pass->tag == MIGRATE_TAG_RENAMED) /* A listed file is empty if all its users were lost. */
        rv = scan->value_n < 8
                 ? REPLICA_E_CORRUPT
                 : store_file_delete_if_empty(&migration->store, replica_u64_decode(scan->value));
    if (pass->visit != NULL && scan->rest_n == REPLICA_CONTENT_ID_SIZE) {
        replica_content_id_decode(scan->rest, &id);
        rv = pass->visit(migration, &id);
    }
    replica_kv_batch_delete(&migration->store.batch, scan->key, scan->key_n);
    return rv;
}

/* Fills a batch with the records from *from on, and advances *from. A cursor that lived longer would keep the space of the
 * deleted records, and one that began at the prefix each time would step over all of them. */
static int fill_batch(struct migration *migration, const struct pass *pass, struct store_key *from)
{
    const struct store_key prefix = migrate_key(pass->tag, NULL);
    struct replica_scan scan = REPLICA_SCAN(migration->store.options.log, prefix.bytes, prefix.n,
                                            .from = from->bytes, .from_n = from->n);
    for (size_t taken = 0; replica_scan_next(&scan); taken++) {
        if (taken == BATCH_RECORDS_MAX || migration->store.batch.bytes.size >= BATCH_BYTES_MAX) {
            from->n = 0;
            store_key_bytes(from, scan.key, scan.key_n < STORE_KEY_MAX ? scan.key_n : STORE_KEY_MAX);
            scan.rv = BATCH_IS_FULL;
        } else {
            scan.rv = take_record(migration, pass, &scan);
        }
    }
    return replica_scan_end(&scan);
}

static int run_pass(struct migration *migration, const struct pass *pass)
{
    struct store_key from = migrate_key(pass->tag, NULL);
    for (;;) {
        const int filled = fill_batch(migration, pass, &from);
        const int rv = filled < 0 ? filled : commit(migration);
        if (rv != 0 || filled != BATCH_IS_FULL)
            return rv;
    }
}

/* The beginning and the end */

/* A store that was never synced has old directories, but no totals. One that has lost its files has only the totals. */
static int begin_migration(struct migration *migration, bool *ret_is_needed)
{
    struct store *store = &migration->store;
    const struct store_key totals = migrate_key(MIGRATE_TAG_TOTALS, NULL),
                           samples = store_key(STORE_TAG_SAMPLE, NULL);
    uint64_t last_draft = 0;
    int rv = store_record_get(store, &totals);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    *ret_is_needed = rv == 0 || migrate_file_has_directories(migration);
    if (!*ret_is_needed)
        return 0;
    if (rv == 0 && store->value.size == TOTALS_SIZE) {
        migration->progress.total = replica_u64_decode(store->value.data);
        last_draft = replica_u64_decode(store->value.data + TOTALS_SIZE - 8);
    }
    if (store->totals.last_draft < last_draft)
        store->totals.last_draft = last_draft;
    rv = store_record_get(store, &samples);
    migration->has_samples = rv == 0;
    if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = store->disk->ops->make_directory(store->disk, "data");
    return rv == REPLICA_E_EXISTS ? 0 : rv;
}

/* This commit also syncs the batches that a killed migration has written. */
static int end_migration(struct migration *migration)
{
    struct store *store = &migration->store;
    const struct store_key totals = migrate_key(MIGRATE_TAG_TOTALS, NULL),
                           samples = store_key(STORE_TAG_SAMPLE, NULL);
    int rv;
    store_record_set(store, &totals, false);
    store_record_set(store, &samples, false);
    rv = commit(migration);
    if (rv != 0)
        return rv;
    migrate_file_remove_directories(migration);
    migration->progress.is_finished = true;
    report(migration);
    return 0;
}

static int migrate_all(struct migration *migration)
{
    bool is_needed = false;
    int rv = begin_migration(migration, &is_needed);
    if (rv != 0 || !is_needed)
        return rv;
    report(migration);
    for (size_t i = 0; rv == 0 && i < sizeof PASSES / sizeof PASSES[0]; i++)
        rv = run_pass(migration, &PASSES[i]);
    return rv != 0 ? rv : end_migration(migration);
}

int replica_contents_migrate(struct replica_disk *disk, struct replica_kv *log,
                             replica_migration_observer *observer, void *context)
{
    struct migration migration = {.observer = observer, .context = context};
    int rv = store_init(&migration.store, disk, &(struct replica_contents_options){.log = log});
    if (rv == 0)
        rv = migrate_all(&migration);
    store_close(&migration.store);
    free(migration.linked);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_IO : rv;
}
