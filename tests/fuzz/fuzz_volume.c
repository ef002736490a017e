/* Records of a volume as a damaged disk may give them back, all but checksummed: loading it, applying and
 * looking at it end in an error or in order. The input is a list of [which record, length, bytes]. */
#include "memory_contents.h"
#include "metadata/volume/volume.h"
#include "replica/error.h"
#include "replica/kv_memory.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static const struct replica_id VOLUME = {{7}}, COMMIT = {{8}};

static struct replica_log_key key_of(uint8_t which, uint64_t seq)
{
    struct replica_dot dot = {.actor = {.store = {{1}}, .epoch = 1}, .seq = seq};
    switch (which % 8) {
    case 0:
        return replica_log_key_head(&VOLUME);
    case 1:
        return replica_log_key_checkpoint(&VOLUME);
    case 2:
        return replica_log_key_delta(&VOLUME, &dot);
    case 3:
        return replica_log_key_commit(&VOLUME, &COMMIT);
    case 4:
        return replica_log_key_order(&VOLUME, seq);
    case 5:
        return replica_log_key_proposal(&VOLUME, &COMMIT);
    case 6:
        return replica_log_key_image(&VOLUME);
    default:
        return replica_log_key_history(&VOLUME);
    }
}

static void write_records(struct replica_kv *log, const uint8_t *data, size_t n)
{
    struct replica_kv_batch batch;
    replica_kv_batch_init(&batch);
    while (n >= 3) {
        struct replica_log_key key = key_of(data[0], 1 + data[1] % 4);
        size_t size = data[2] < n - 3 ? data[2] : n - 3;
        replica_kv_batch_put(&batch, key.bytes, key.size, data + 3, size);
        data += 3 + size;
        n -= 3 + size;
    }
    if (replica_kv_write(log, &batch) != 0)
        abort();
    replica_kv_batch_close(&batch);
}

static int visit(void *context, uint64_t apply_seq, bool committed, const struct replica_delta *delta)
{
    (void)context;
    (void)committed;
    (void)apply_seq;
    return delta->volume.bytes[0] == 0xff;
}

static void use(struct replica_volume *volume, struct replica_kv *log, struct replica_kv *map)
{
    struct replica_kv_batch log_batch, map_batch;
    struct replica_content_id wanted;
    size_t reads = 0, ordered;
    int rv = 0;
    replica_kv_batch_init(&log_batch);
    replica_kv_batch_init(&map_batch);
    (void)replica_volume_commits(volume, 0, 10, visit, NULL);
    if (replica_volume_order(volume, 100, &log_batch, &ordered) == 0)
        rv = replica_kv_write(log, &log_batch);
    replica_volume_order_synced(volume, replica_volume_state(volume)->ordered_seq);
    replica_kv_batch_clear(&log_batch);
    for (size_t i = 0; i < 10 && rv == 0; i++) {
        rv = replica_volume_apply(volume, &reads, &log_batch, &map_batch, &wanted);
        if (rv != 0 && rv != REPLICA_E_AGAIN)
            break;
        rv = replica_kv_write(log, &log_batch) != 0 || replica_kv_write(map, &map_batch) != 0;
        replica_kv_batch_clear(&log_batch);
        replica_kv_batch_clear(&map_batch);
    }
    replica_kv_batch_close(&log_batch);
    replica_kv_batch_close(&map_batch);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_volume_options options = {.volume = VOLUME, .store = {{1}}};
    struct replica_volume *volume = NULL;
    int rv;
    if (replica_kv_memory_new(&options.log) != 0 || replica_kv_memory_new(&options.map) != 0 ||
        memory_contents_new(&options.contents) != 0)
        abort();
    write_records(options.log, data, n);
    rv = replica_volume_new(&options, &volume);
    assert((rv == 0) == (volume != NULL));
    if (rv == 0)
        use(volume, options.log, options.map);
    replica_volume_destroy(&volume);
    replica_contents_destroy(&options.contents);
    replica_kv_destroy(&options.log);
    replica_kv_destroy(&options.map);
    return 0;
}
