/* The state of a cut, which any reader can send to a voter, and parts, which a voter sends back. An input is a packed cut
 * and then a part. A store takes steps of that cut, builds a layer of that part, shows it, and erases all of it again.
 * The same is done with a snapshot that is followed by a slice. */
#include "memory_contents.h"
#include "replica/error.h"
#include "replica/kv_memory.h"
#include "replica/layer.h"
#include "replica/patch.h"
#include "replica/transaction.h"

#include <assert.h>
#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static const struct replica_id VOLUME = {{7}}, VIEW = {{3}};

static struct replica_kv *log_kv, *map_kv;
static struct replica_contents *contents;
static struct replica_volume *volume;
static struct replica_kv_batch log_batch, map_batch;
static struct replica_transaction transaction; /* of the log */

static void flush(void)
{
    assert(replica_kv_write(log_kv, &log_batch) == 0 && replica_kv_write(map_kv, &map_batch) == 0);
    replica_kv_batch_clear(&log_batch);
    replica_kv_batch_clear(&map_batch);
}

/* Writes or removes a file with a hard link. */
static void store_commit(uint64_t seq, uint8_t hlc)
{
    static struct replica_delta delta;
    const struct replica_id object = {{5}};
    const struct replica_op ops[] = {
        {.target = REPLICA_TARGET_OBJECT,
         .object = object,
         .tombstone = hlc == 2,
         .entry = {.kind = REPLICA_KIND_FIFO}},
        {.path = {"d", 1}, .tombstone = hlc == 3, .entry = {.kind = REPLICA_KIND_DIRECTORY}},
        {.path = {"d/f", 3}, .entry = {.kind = REPLICA_KIND_LINK, .object = object}}};
    struct replica_buffer list = {.size = 0}, record = {.size = 0};
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++)
        replica_op_pack(&list, &ops[i]);
    delta = (struct replica_delta){.volume = VOLUME,
                                   .commit = {{hlc}},
                                   .stamp_hlc = hlc,
                                   .dot = {{VOLUME, 1}, seq},
                                   .ops = list.data,
                                   .ops_size = list.size};
    replica_delta_pack(&record, &delta);
    assert(replica_volume_store(volume, record.data, record.size, &log_batch) == 0);
    flush();
    replica_buffer_close(&list);
    replica_buffer_close(&record);
}

/* Four commits, which are applied in another order than that of their stamps. */
static void open_store(void)
{
    static const uint8_t HLCS[] = {1, 4, 2, 3};
    struct replica_content_id wanted;
    size_t n, reads = 0;
    bool rose;
    assert(replica_kv_memory_new(&log_kv) == 0 && replica_kv_memory_new(&map_kv) == 0 &&
           memory_contents_new(&contents) == 0);
    replica_kv_batch_init(&log_batch);
    replica_kv_batch_init(&map_batch);
    replica_transaction_init(&transaction, log_kv);
    replica_transaction_begin(&transaction, &log_batch);
    assert(replica_volume_new(
               &(struct replica_volume_options){
                   .log = &transaction.kv, .map = map_kv, .contents = contents, .volume = VOLUME},
               &volume) == 0);
    for (size_t i = 0; i < sizeof HLCS; i++)
        store_commit(i + 1, HLCS[i]);
    assert(replica_volume_commit(volume, &replica_volume_state(volume)->stored, &log_batch, &rose) == 0);
    assert(replica_volume_order(volume, sizeof HLCS, &log_batch, &n) == 0);
    replica_volume_order_synced(volume, n);
    do
        flush();
    while (replica_volume_apply(volume, &reads, &log_batch, &map_batch, &wanted) == REPLICA_E_AGAIN);
    flush();
}

static int visit_version(void *context, const struct replica_target_name *name,
                         const struct replica_version *version)
{
    (void)context;
    (void)name;
    assert(version->tombstone || version->entry.blob.kind != REPLICA_BLOB_DRAFT);
    return 0;
}

/* No state makes the store report damage, which would stop a voter. */
static void take_steps(struct replica_cut *cut)
{
    struct replica_buffer parts = {.size = 0};
    size_t reads = 0;
    int rv = 0;
    for (int i = 0; i < 3 && rv == 0; i++)
        rv = replica_cut_step(volume, cut, &parts, &reads);
    assert(rv == 0 ? cut->phase == REPLICA_CUT_DONE : rv != REPLICA_E_CORRUPT);
    assert(replica_cut_part_each(parts.data, parts.size, visit_version, NULL) == 0);
    replica_buffer_close(&parts);
}

static int visit_name(void *context, struct replica_path name, const struct replica_version *version)
{
    (void)name;
    return visit_version(context, NULL, version);
}

static void erase_layer(void)
{
    struct replica_buffer position = {.size = 0};
    size_t reads = 0;
    bool has;
    while (replica_layer_erase(log_kv, &VIEW, &position, &reads, &log_batch) == REPLICA_E_AGAIN)
        flush();
    flush();
    assert(replica_kv_has_prefix(log_kv, "z", 1, &has) == 0 && !has);
    assert(replica_kv_has_prefix(log_kv, "Z", 1, &has) == 0 && !has);
    replica_buffer_close(&position);
}

static void build_layer(const uint8_t *part, size_t n)
{
    static struct replica_layer_build build;
    struct replica_layer layer;
    size_t reads = 0;
    bool has;
    int rv;
    build = (struct replica_layer_build){.view = VIEW, .volume = VOLUME, .snapshot = 4};
    while ((rv = replica_layer_build_add(&build, map_kv, part, n, true, &reads, &log_batch)) ==
           REPLICA_E_AGAIN)
        flush();
    flush();
    assert(rv == 0 || rv == REPLICA_E_MALFORMED);
    replica_layer_init(&layer, log_kv, map_kv, &VIEW);
    assert(rv != 0 || replica_map_list(&(struct replica_map){.kv = &layer.kv, .volume = VOLUME},
                                       (struct replica_path){"", 0}, (struct replica_path){"", 0}, 4, 100,
                                       &reads, &has, visit_name, NULL) != REPLICA_E_CORRUPT);
    erase_layer();
}

/* The slice, as a part of a patch for the layer. */
static void try_patch(const struct replica_partial *base, struct replica_slice *slice)
{
    struct replica_patch patch = {0};
    struct replica_buffer part = {0}, records = {0};
    replica_pack_array(&part, 2);
    replica_pack_bin(&part, base->snapshot.tree.bytes, REPLICA_ID_SIZE);
    REPLICA_ENCODE(&part, replica_slice_code, slice);
    int rv = replica_patch_take(&patch, &base->snapshot.tree, part.data, part.size);
    while (rv == 0 && !replica_patch_needs_part(&patch)) {
        replica_buffer_clear(&records);
        rv = replica_patch_rebuild(&patch, log_kv, base, &VIEW, &records, &(size_t){0}, slice);
    }
    assert(rv == 0 || rv == REPLICA_E_MALFORMED);
    replica_patch_close(&patch);
    replica_buffer_close(&part);
    replica_buffer_close(&records);
}

static void try_slice(const uint8_t *data, size_t n)
{
    struct replica_pack_reader reader = {.data = data, .size = n};
    struct replica_partial layer = {.id = VIEW, .volume = VOLUME};
    struct replica_slice slice = {0};
    if (REPLICA_READ(&reader, replica_slice_code_snapshot, &layer.snapshot) != 0 ||
        REPLICA_READ(&reader, replica_slice_code, &slice) != 0)
        return;
    struct replica_slice received = slice;
    struct replica_partial_kv kv = {0};
    const struct replica_map map = replica_partial_kv_map(&kv, log_kv, &VIEW, &VOLUME);
    struct replica_buffer records = {0};
    size_t reads = 0;
    int rv = replica_partial_add(&transaction.kv, &layer, &slice, &log_batch);
    assert(rv == 0 || rv == REPLICA_E_MALFORMED);
    rv = replica_slice_give(volume, &layer.snapshot, n, &slice, &records, &reads);
    assert(rv == 0 ? replica_partial_add(&transaction.kv, &layer, &slice, &log_batch) == 0
                   : rv != REPLICA_E_CORRUPT);
    flush();
    assert(replica_map_list(&map, (struct replica_path){"", 0}, (struct replica_path){"", 0}, 0, 100, &reads,
                            &(bool){false}, visit_name, NULL) != REPLICA_E_CORRUPT);
    try_patch(&layer, &received);
    replica_buffer_close(&records);
    erase_layer();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static struct replica_cut cut;
    struct replica_pack_reader reader;
    if (volume == NULL)
        open_store();
    try_slice(data, n);
    replica_pack_reader_init(&reader, data, n);
    if (replica_cut_read(&reader, &cut) != 0)
        return 0;
    take_steps(&cut);
    build_layer(data + reader.offset, n - reader.offset);
    return 0;
}
