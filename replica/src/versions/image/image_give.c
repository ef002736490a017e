/* Giving an image: the state of a volume as of one place in its order, part by part. */
#include "versions/image/image.h"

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
}

struct part {
    struct replica_buffer items;
    size_t count;
    /* Where the next part begins: a kind, then the end of a key; empty: there is no next part. */
    uint8_t next[REPLICA_IMAGE_POSITION_MAX];
    size_t next_n;
};

static bool part_is_full(const struct part *part)
{
    return part->count >= REPLICA_IMAGE_PART_ITEMS || part->items.size >= REPLICA_IMAGE_PART_SIZE;
}

/* The next part will go on behind this key, whether this one got an item for it or not. */
static int part_go_on(struct part *part, enum position_kind kind, const uint8_t *suffix, size_t n)
{
    if (n + 1 > sizeof part->next)
        return REPLICA_E_CORRUPT;
    part->next[0] = (uint8_t)kind;
    if (n > 0)
        memcpy(part->next + 1, suffix, n);
    part->next_n = n + 1;
    return 0;
}

static void part_add(struct part *part, const struct replica_kv_cursor *cursor)
{
    struct image_item item = {.kind = part->next[0], .suffix = part->next + 1, .suffix_n = part->next_n - 1};
    assert(part->next_n > 0); /* the next part goes on behind what is added */
    replica_kv_cursor_value(cursor, &item.value, &item.value_n);
    REPLICA_ENCODE(&part->items, image_code_item, &item);
    part->count++;
}

/* Whether a version's key is of the target that was dealt with last. */
static bool part_is_at(const struct part *part, const uint8_t *key, size_t n)
{
    const size_t head = 1 + REPLICA_ID_SIZE, target_n = n - head - MAP_VERSION_SIZE;
    return part->next_n == 1 + target_n && memcmp(part->next + 1, key + head, target_n) == 0;
}

/* From a version on which the cursor stands, over all that are newer than apply_seq; past_all: over all of
 * its target. One seek, however many versions there are. */
static void skip_versions(struct replica_kv_cursor *cursor, const uint8_t *key, size_t n, bool past_all,
                          uint64_t apply_seq)
{
    struct map_key seek = {.size = 0};
    map_key_append(&seek, key, n - MAP_VERSION_SIZE); /* the target; versions go on with 00 and their place */
    if (past_all)
        map_key_append(&seek, "\x01", 1);
    else
        map_key_append_inverted(&seek, apply_seq);
    replica_kv_cursor_seek(cursor, seek.bytes, seek.size);
}

/* The cursor stands on a target's newest version: adds the newest that is not newer than apply_seq, if there
 * is one. */
static int give_target(struct replica_kv_cursor *cursor, const struct map_key *prefix, const uint8_t *key,
                       size_t n, uint64_t apply_seq, struct part *part)
{
    int rv = part_go_on(part, POSITION_MAP, key + prefix->size, n - prefix->size - MAP_VERSION_SIZE);
    if (rv != 0)
        return rv;
    if (~replica_u64_decode(key + n - 8) > apply_seq)
        skip_versions(cursor, key, n, false, apply_seq);
    if (replica_kv_cursor_within(cursor, prefix->bytes, prefix->size, MAP_VERSION_SIZE, &key, &n) &&
        part_is_at(part, key, n)) {
        part_add(part, cursor);
        replica_kv_cursor_next(cursor);
    }
    return 0;
}

/* Adds the versions that were shown as of apply_seq. If all targets it looks at are newer, the part has no
 * items and only says where to go on. */
static int give_map(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *after,
                    size_t after_n, struct part *part, size_t *reads)
{
    struct replica_kv_cursor *cursor;
    struct map_key prefix, seek;
    const uint8_t *key;
    size_t n, left = TARGETS_MAX;
    int rv = replica_kv_cursor_open(volume->map.kv, &cursor);
    if (rv != 0)
        return rv;
    map_key_start(&prefix, 'e', &volume->state.id);
    seek = prefix;
    map_key_append(&seek, after, after_n);
    if (after_n > 0)
        /* A seek behind all versions of that target, whose keys go on with 00. */
        map_key_append(&seek, "\x01", 1);
    replica_kv_cursor_seek(cursor, seek.bytes, seek.size);
    while (rv == 0 &&
           replica_kv_cursor_within(cursor, prefix.bytes, prefix.size, MAP_VERSION_SIZE, &key, &n)) {
        (*reads)++;
        if (part_is_at(part, key, n))
            skip_versions(cursor, key, n, true, 0);
        else if (part_is_full(part) || left-- == 0)
            rv = REPLICA_E_AGAIN;
        else
            rv = give_target(cursor, &prefix, key, n, apply_seq, part);
    }
    return replica_kv_cursor_end(&cursor, rv);
}

static int give_commits(const struct replica_volume *volume, const uint8_t *after, size_t after_n,
                        struct part *part, size_t *reads)
{
    struct replica_kv_cursor *cursor;
    struct replica_id id = {{0}};
    struct replica_log_key seek;
    size_t prefix;
    int rv;
    if (after_n != 0 && after_n != REPLICA_ID_SIZE)
        return REPLICA_E_MALFORMED;
    rv = replica_kv_cursor_open(volume->log, &cursor);
    if (rv != 0)
        return rv;
    memcpy(id.bytes, after, after_n);
    seek = replica_log_key_commit(&volume->state.id, &id);
    prefix = seek.size - REPLICA_ID_SIZE;
    for (replica_kv_cursor_seek(cursor, seek.bytes, seek.size); rv == 0 && replica_kv_cursor_valid(cursor);
         replica_kv_cursor_next(cursor)) {
        const uint8_t *key;
        size_t n;
        (*reads)++;
        replica_kv_cursor_key(cursor, &key, &n);
        if (n != seek.size || memcmp(key, seek.bytes, prefix) != 0)
            break;
        if (after_n > 0 && memcmp(key + prefix, after, after_n) == 0)
            continue;
        if (part_is_full(part))
            return replica_kv_cursor_end(&cursor, REPLICA_E_AGAIN);
        rv = part_go_on(part, POSITION_COMMITS, key + prefix, REPLICA_ID_SIZE);
        if (rv == 0)
            part_add(part, cursor);
    }
    return replica_kv_cursor_end(&cursor, rv);
}

int replica_image_give_part(const struct replica_volume *volume, uint64_t apply_seq, const uint8_t *position,
                            size_t n, struct replica_buffer *out, size_t *reads)
{
    struct part part = {.count = 0};
    int rv;
    if (n > REPLICA_IMAGE_POSITION_MAX ||
        (n > 0 && position[0] != POSITION_MAP && position[0] != POSITION_COMMITS))
        return REPLICA_E_MALFORMED;
    replica_buffer_init(&part.items);
    if (n == 0 || position[0] == POSITION_MAP) {
        rv = give_map(volume, apply_seq, n == 0 ? NULL : position + 1, n == 0 ? 0 : n - 1, &part, reads);
        if (rv == 0)
            rv = part_go_on(&part, POSITION_COMMITS, NULL, 0) != 0 ? REPLICA_E_CORRUPT : REPLICA_E_AGAIN;
    } else {
        rv = give_commits(volume, position + 1, n - 1, &part, reads);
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
