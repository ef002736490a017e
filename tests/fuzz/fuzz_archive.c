/* Archived metadata, which comes from a bucket. An input is the description of an archive, and then one part. The part is
 * refused, or yields a volume that is consistent, loads again, and can be exported. */
#include "memory_contents.h"
#include "replica/archive_import.h"
#include "replica/catalog.h"
#include "replica/error.h"
#include "replica/transaction.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static struct replica_volume_options store = {.volume = {{7}}, .store = {{1}}};
static struct replica_volume *volume;
static struct replica_kv_batch log_batch, map_batch;
static size_t reads;

static void flush(void)
{
    assert(replica_kv_write(store.log, &log_batch) == 0 && replica_kv_write(store.map, &map_batch) == 0);
    replica_kv_batch_clear(&log_batch);
    replica_kv_batch_clear(&map_batch);
}

/* Applies what a step has imported, and returns the step's result. */
static int settle(int result)
{
    struct replica_content_id wanted;
    size_t n;
    int rv;
    assert(result == 0 || result == REPLICA_E_AGAIN || result == REPLICA_E_MALFORMED ||
           result == REPLICA_E_VERSION);
    assert(replica_volume_order(volume, SIZE_MAX, &log_batch, &n) == 0);
    replica_volume_order_synced(volume, UINT64_MAX);
    do
        flush();
    while ((rv = replica_volume_apply(volume, &reads, &log_batch, &map_batch, &wanted)) == REPLICA_E_AGAIN);
    assert(rv == 0);
    flush();
    return result;
}

static int import_all(struct replica_archive_import *import, const uint8_t *part, size_t n)
{
    struct replica_op_list list = {.op_count = 0};
    int rv;
    do
        rv = settle(replica_archive_import_part(import, volume, part, n, &reads, &log_batch, &map_batch));
    while (rv == REPLICA_E_AGAIN);
    if (rv != 0)
        return rv;
    do
        rv = settle(replica_archive_import_end_parts(import, volume, &log_batch, &map_batch));
    while (rv == REPLICA_E_AGAIN);
    if (rv != 0)
        return rv;
    assert(replica_catalog_edit_mark(&list) == 0);
    assert(settle(replica_archive_import_seal(import, volume, &store.volume, &list, &log_batch)) == 0);
    replica_op_list_close(&list);
    replica_volume_checkpoint_take(volume);
    assert(replica_volume_checkpoint_write(volume, &log_batch) == 0);
    return settle(replica_archive_import_finish(import, volume, &log_batch));
}

static void check_volume(void)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    struct replica_archive_export *export;
    uint8_t hash[REPLICA_HASH_SIZE];
    int rv;
    assert(replica_map_state_hash(replica_volume_map(volume), state->applied_seq, hash) == 0);
    assert(memcmp(hash, state->totals.state_hash, sizeof hash) == 0);
    assert(replica_archive_export_new(&(struct replica_stamp){.hlc = UINT64_MAX}, NULL, &export) == 0);
    do {
        struct replica_buffer part = {.size = 0};
        rv = replica_archive_export_step(export, volume, NULL, NULL, &reads, &part);
        replica_buffer_close(&part);
    } while (rv == REPLICA_E_AGAIN);
    assert(rv == 0);
    replica_archive_export_destroy(&export);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_archive_import_options options = {.actor = {store.store, 1}, .times_ms = 1};
    struct replica_archive_import *import;
    struct replica_pack_reader reader;
    int rv;
    replica_pack_reader_init(&reader, data, n);
    if (replica_archive_read(&reader, &options.archive) != 0)
        return 0;
    options.until_ms = replica_archive_import_retains(&options.archive, options.archive.end_seq)
                           ? options.archive.end_seq
                           : REPLICA_ARCHIVE_NEWEST;
    assert(replica_kv_memory_new(&store.log) == 0 && replica_kv_memory_new(&store.map) == 0 &&
           memory_contents_new(&store.contents) == 0);
    struct replica_volume_options through = store;
    struct replica_transaction log;
    replica_transaction_init(&log, store.log);
    replica_transaction_begin(&log, &log_batch);
    through.log = &log.kv;
    assert(replica_volume_new(&through, &volume) == 0 && replica_archive_import_new(&options, &import) == 0);
    rv = import_all(import, data + reader.offset, n - reader.offset);
    replica_archive_import_destroy(&import);
    replica_volume_destroy(&volume);
    assert(replica_volume_new(&store, &volume) == 0);
    replica_volume_check_invariants(volume);
    if (rv == 0)
        check_volume();
    replica_volume_destroy(&volume);
    replica_contents_destroy(&store.contents);
    replica_kv_destroy(&store.log);
    replica_kv_destroy(&store.map);
    return 0;
}
