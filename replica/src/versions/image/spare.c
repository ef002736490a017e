/* Record 0 describes the spare. It is written last and deleted first, so a spare is complete if it has one. */
#include "replica/spare.h"

#include "metadata/volume/volume.h"
#include "replica/error.h"

#include <assert.h>

#define ERASE_PARTS 16 /* in one step; each has up to 192 KiB */

int replica_spare_erase(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key first = replica_log_key_spare(&volume->state.id, 0);
    size_t left = ERASE_PARTS;
    struct replica_scan scan = MAP_SCAN_FROM(volume->log, first, first.size - 8, 8, .left = &left);
    return replica_scan_delete(&scan, log) == 0 && left == 0 ? REPLICA_E_AGAIN : scan.rv;
}

static void put_spare_record(const struct replica_volume *volume, uint64_t number,
                             const struct replica_buffer *value, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_spare(&volume->state.id, number);
    replica_kv_batch_put(log, key.bytes, key.size, value->data, value->size);
    log->failed = log->failed || value->failed;
}

int replica_spare_write(const struct replica_volume *volume, struct replica_spare_writer *writer,
                        size_t *reads, struct replica_kv_batch *log)
{
    struct replica_image *image = &writer->image;
    struct replica_buffer value;
    int rv;
    if (writer->parts_n == 0 || image->apply_seq < volume->state.swept_seq ||
        image->floor != volume->state.swept_floor) {
        writer->parts_n = writer->position_n = 0;
        replica_image_give_description(volume, image);
    }
    replica_buffer_init(&value);
    rv = replica_image_give_part(volume, image->apply_seq, writer->position, writer->position_n, &value,
                                 reads);
    if (rv == 0) {
        put_spare_record(volume, ++writer->parts_n, &value, log);
        writer->position_n = replica_image_give_advance(image, &value, writer->position, writer->position_n);
        rv = writer->position_n > 0 ? REPLICA_E_AGAIN : 0;
    }
    if (rv == 0) {
        replica_buffer_clear(&value);
        replica_image_pack(&value, image);
        put_spare_record(volume, 0, &value, log);
    }
    replica_buffer_close(&value);
    return rv;
}

int replica_spare_read(const struct replica_volume *volume, uint64_t number, struct replica_buffer *ret_part)
{
    const struct replica_log_key key = replica_log_key_spare(&volume->state.id, number);
    const int rv = replica_kv_get(volume->log, key.bytes, key.size, ret_part);
    return rv == REPLICA_E_NOTFOUND && number > 0 ? REPLICA_E_CORRUPT : rv;
}

int replica_spare_find(const struct replica_volume *volume, struct replica_image *ret_image)
{
    struct replica_pack_reader reader;
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_spare_read(volume, 0, &value);
    replica_pack_reader_init(&reader, value.data, value.size);
    if (rv == 0 &&
        (replica_image_read(&reader, ret_image) != 0 || ret_image->apply_seq > volume->state.ordered_seq))
        rv = REPLICA_E_CORRUPT;
    replica_buffer_close(&value);
    return rv == 0 && ret_image->apply_seq < volume->state.base_seq ? REPLICA_E_NOTFOUND : rv;
}

void replica_spare_end(const struct replica_volume *volume, const struct replica_image *image,
                       struct replica_kv_batch *map)
{
    replica_volume_mark_map(volume, image->apply_seq, map);
}

int replica_spare_adopt(struct replica_volume *volume, const struct replica_image *image,
                        const struct replica_image_progress *progress, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    assert(state->map_lost);
    if (memcmp(progress->merged.state_hash, image->totals.state_hash, REPLICA_HASH_SIZE) != 0)
        return REPLICA_E_CORRUPT;
    state->map_lost = false;
    state->applied_seq = image->apply_seq;
    state->applied = state->applied_seq == state->ordered_seq ? state->ordered : image->applied;
    volume_adopt_totals(volume, &progress->merged);
    state->last_commit_ms = image->last_commit_ms;
    state->swept_floor = image->floor;
    if (state->swept_seq < image->apply_seq)
        state->swept_seq = image->apply_seq;
    if (volume->swept_contents_seq < image->apply_seq)
        volume->swept_contents_seq = image->apply_seq;
    volume_history_write(volume, log);
    replica_image_drop(volume, log);
    replica_volume_checkpoint_take(volume);
    return replica_volume_checkpoint_write(volume, log);
}
