/* Giving an image: the state of a volume as of one place in its order, part by part. */
#include "versions/image/image.h"

#include "metadata/map/lean.h"
#include "replica/error.h"

#include <assert.h>
#include <string.h>

/* Targets looked at for one part, with two reads each; most of them may be too new for the image. */
#define TARGETS_MAX 500

void replica_image_give_description(const struct replica_volume *volume, struct replica_image *ret_image)
{
    const struct replica_volume_state *state = &volume->state;
    ret_image->apply_seq = state->applied_seq;
    ret_image->applied = state->applied;
    ret_image->totals = state->totals;
    ret_image->hlc_high = state->hlc_high;
    ret_image->last_commit_ms = state->last_commit_ms;
    ret_image->floor = state->swept_floor;
    ret_image->ids_from = volume->forgotten_hlc == state->swept_floor ? 0 : volume->forgotten_hlc + 1;
    ret_image->is_lean = state->is_lean;
    ret_image->has_times = image_times_exist(volume);
}

void replica_image_give_lean_description(const struct replica_volume *volume, struct replica_image *ret_image)
{
    replica_image_give_description(volume, ret_image);
    ret_image->is_lean = ret_image->is_lean || replica_lean_finds_trees(&volume->map);
    ret_image->totals = replica_lean_totals(&ret_image->totals);
}

bool replica_image_give_checkpoint(const struct replica_volume *volume, struct replica_image *image)
{
    const struct replica_volume_state *state = &volume->state;
    assert(image->apply_seq == state->applied_seq);

    if (state->checkpoint_seq == 0 ||
        !replica_image_give_is_possible(volume, state->checkpoint_seq, image->floor))
        return false;

    image->apply_seq = state->checkpoint_seq;
    image->applied = volume->checkpoint;
    image->last_commit_ms = volume->checkpoint_commit_ms;
    image->totals = volume->checkpoint_totals;
    if (image->is_lean)
        image->totals = replica_lean_totals(&image->totals);
    return true;
}

bool replica_image_give_is_possible(const struct replica_volume *volume, uint64_t apply_seq, uint64_t floor)
{
    const struct replica_volume_state *state = &volume->state;
    return apply_seq <= state->applied_seq && apply_seq >= state->swept_seq && floor == state->swept_floor &&
           apply_seq >= volume->purge.state.erased_seq;
}

bool image_give_is_full(const struct image_part *part)
{
    return part->count >= REPLICA_IMAGE_PART_ITEMS || part->items.size >= REPLICA_IMAGE_PART_SIZE;
}

int image_give_go_on(struct image_part *part, enum position_kind kind, const uint8_t *suffix, size_t n)
{
    if (n + 1 > sizeof part->next)
        return REPLICA_E_CORRUPT;
    part->next[0] = (uint8_t)kind;
    if (n > 0)
        memcpy(part->next + 1, suffix, n);
    part->next_n = n + 1;
    return 0;
}

void image_give_add(struct image_part *part, const struct image_item *item)
{
    REPLICA_ENCODE(&part->items, image_code_item, item);
    part->count++;
}

static void part_add(struct image_part *part, const struct replica_scan *scan)
{
    const struct image_item item = {.kind = part->next[0],
                                    .suffix = part->next + 1,
                                    .suffix_n = part->next_n - 1,
                                    .value = scan->value,
                                    .value_n = scan->value_n};
    assert(part->next_n > 0); /* the next part goes on behind what is added */
    image_give_add(part, &item);
}

/* Whether a version's key is of the target that was dealt with last. */
static bool part_is_at(const struct image_part *part, const uint8_t *key, size_t n)
{
    const size_t head = 1 + REPLICA_ID_SIZE, target_n = n - head - MAP_VERSION_SIZE;
    return part->next_n == 1 + target_n && memcmp(part->next + 1, key + head, target_n) == 0;
}

/* From a version on which the scan stands, over all that are newer than apply_seq; past_all: over all of
 * its target. One seek, however many versions there are. */
static void skip_versions(struct replica_scan *scan, bool past_all, uint64_t apply_seq)
{
    struct map_key seek;
    map_key_set(&seek, scan->key,
                scan->key_n - MAP_VERSION_SIZE); /* versions go on with 00 and their place */
    if (past_all)
        map_key_append(&seek, "\x01", 1);
    else
        map_key_append_inverted(&seek, apply_seq);
    replica_scan_seek(scan, seek.bytes, seek.size);
}

/* The scan is at a target's newest version. Adds the newest one that is not newer than apply_seq, if there is one,
 * and moves on. Returns as replica_scan_next. */
static bool give_target(struct replica_scan *scan, uint64_t apply_seq, struct image_part *part)
{
    scan->rv = image_give_go_on(part, POSITION_MAP, scan->rest, scan->rest_n - MAP_VERSION_SIZE);
    if (scan->rv != 0)
        return false;
    if (~map_key_number(scan) > apply_seq) {
        skip_versions(scan, false, apply_seq);
        if (!replica_scan_next(scan))
            return false;
        if (!part_is_at(part, scan->key, scan->key_n))
            return true;
    }
    part_add(part, scan);
    return replica_scan_next(scan);
}

/* Adds the versions that were shown as of apply_seq. If all targets it looks at are newer, the part has no
 * items and only says where to go on. */
static int give_map(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *after,
                    size_t after_n, struct image_part *part, size_t *reads)
{
    struct map_key seek;
    size_t left = TARGETS_MAX;
    map_key_start(&seek, 'e', &volume->state.id);
    map_key_append(&seek, after, after_n);
    if (after_n > 0)
        /* A seek behind all versions of that target, whose keys go on with 00. */
        map_key_append(&seek, "\x01", 1);
    struct replica_scan scan = MAP_SCAN_FROM(volume->map.kv, seek, 1 + REPLICA_ID_SIZE, MAP_VERSION_SIZE);
    for (bool has_record = replica_scan_next(&scan); has_record && scan.rv == 0; ++*reads) {
        if (part_is_at(part, scan.key, scan.key_n)) {
            skip_versions(&scan, true, 0);
            has_record = replica_scan_next(&scan);
        } else if (part->is_lean && lean_skip_trees(&scan)) {
            has_record = replica_scan_next(&scan);
        } else if (image_give_is_full(part) || left-- == 0) {
            scan.rv = REPLICA_E_AGAIN;
        } else {
            has_record = give_target(&scan, apply_seq, part);
        }
    }
    return replica_scan_end(&scan);
}

static int give_commits(const struct replica_volume *volume, const uint8_t *after, size_t after_n,
                        struct image_part *part, size_t *reads)
{
    struct replica_id id = {{0}};
    if (after_n != 0 && after_n != REPLICA_ID_SIZE)
        return REPLICA_E_MALFORMED;
    memcpy(id.bytes, after, after_n);
    const struct replica_log_key seek = replica_log_key_commit(&volume->state.id, &id);
    struct replica_scan scan =
        MAP_SCAN_FROM(volume->log, seek, seek.size - REPLICA_ID_SIZE, REPLICA_ID_SIZE, .reads = reads);
    while (replica_scan_next(&scan) && scan.key_n == seek.size) {
        if (after_n > 0 && memcmp(scan.rest, after, after_n) == 0)
            continue;
        scan.rv = image_give_is_full(part)
                      ? REPLICA_E_AGAIN
                      : image_give_go_on(part, POSITION_COMMITS, scan.rest, REPLICA_ID_SIZE);
        if (scan.rv == 0)
            part_add(part, &scan);
    }
    return replica_scan_end(&scan);
}

static int give_part(const struct replica_volume *volume, uint64_t apply_seq, bool is_lean,
                     const uint8_t *position, size_t n, struct replica_buffer *out, size_t *reads)
{
    struct image_part part = {.is_lean = is_lean};
    int rv;
    if (n > REPLICA_IMAGE_POSITION_MAX || (n > 0 && position[0] != POSITION_MAP &&
                                           position[0] != POSITION_COMMITS && position[0] != POSITION_TIMES))
        return REPLICA_E_MALFORMED;
    replica_buffer_init(&part.items);
    if (n == 0 || position[0] == POSITION_MAP) {
        rv = give_map(volume, apply_seq, n == 0 ? NULL : position + 1, n == 0 ? 0 : n - 1, &part, reads);
        if (rv == 0)
            rv =
                image_give_go_on(&part, POSITION_COMMITS, NULL, 0) != 0 ? REPLICA_E_CORRUPT : REPLICA_E_AGAIN;
    } else if (position[0] == POSITION_COMMITS) {
        rv = give_commits(volume, position + 1, n - 1, &part, reads);
    } else {
        rv = image_times_give(volume, apply_seq, position + 1, n - 1, &part, reads);
    }
    if (rv == 0 || rv == REPLICA_E_AGAIN) {
        replica_pack_array(out, 2);
        replica_pack_bin(out, part.next, rv == 0 ? 0 : part.next_n);
        replica_pack_array(out, part.count);
        replica_buffer_append(out, part.items.data, part.items.size);
        rv = part.items.failed || out->failed ? REPLICA_E_NOMEM : 0;
    }
    replica_buffer_close(&part.items);
    return rv;
}

int replica_image_give_part(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *position,
                            size_t n, struct replica_buffer *out, size_t *reads)
{
    return give_part(volume, apply_seq, false, position, n, out, reads);
}

int replica_image_give_lean_part(const struct replica_volume *volume, uint64_t apply_seq,
                                 const uint8_t *position, size_t n, struct replica_buffer *out, size_t *reads)
{
    return give_part(volume, apply_seq, true, position, n, out, reads);
}

size_t replica_image_give_advance(const struct replica_image *image, const struct replica_buffer *part,
                                  uint8_t position[REPLICA_IMAGE_POSITION_MAX], size_t n)
{
    struct replica_pack_reader reader = {.data = part->data, .size = part->size};
    const bool is_at_times = n > 0 && position[0] == POSITION_TIMES;
    const uint8_t *next;
    size_t fields, next_n;

    replica_pack_read_array(&reader, 2, &fields);
    replica_pack_read_bin(&reader, REPLICA_IMAGE_POSITION_MAX, &next, &next_n);
    assert(!reader.failed);

    if (next_n == 0 && image->has_times && !is_at_times) {
        position[0] = POSITION_TIMES;
        return 1;
    }
    memcpy(position, next, next_n);
    return next_n;
}
