/* The merge: per path, the highest stamp wins. */
#include "metadata/map/map.h"

#include "metadata/map/map_filter.h"
#include "metadata/map/map_usage.h"
#include "replica/error.h"
#include "replica/lean.h"
#include "replica/merkle.h"
#include "replica/mutant.h"
#include "replica/quota.h"
#include "replica/tag_store.h"

#include <assert.h>
#include <string.h>

void replica_totals_code(struct replica_codec *c, struct replica_totals *totals)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &totals->inodes, UINT64_MAX);
    replica_codec_uint(c, &totals->files, UINT64_MAX);
    replica_codec_uint(c, &totals->bytes, UINT64_MAX);
    replica_codec_uint(c, &totals->history_bytes, UINT64_MAX);
    replica_codec_bytes(c, totals->state_hash, sizeof totals->state_hash);
    replica_codec_end_exact(c);
}

/* What one live winner adds to the state hash: addition mod 2^256 makes the sum independent of order. */
static void winner_hash(const struct replica_target_name *name, const struct replica_stamp *stamp,
                        const struct replica_entry *entry, struct replica_hash *ret_hash)
{
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    replica_pack_uint(&bytes, name->target);
    if (name->target == REPLICA_TARGET_OBJECT)
        replica_pack_id(&bytes, &name->object);
    else
        replica_pack_str(&bytes, name->path.text, name->path.size);
    replica_pack_stamp(&bytes, stamp);
    replica_entry_pack(&bytes, entry);
    replica_merkle_hash_bytes(bytes.data, bytes.size, ret_hash);
    replica_buffer_close(&bytes);
}

static void hash_add(uint8_t sum[REPLICA_HASH_SIZE], const struct replica_hash *hash)
{
    unsigned carry = 0;
    for (int i = REPLICA_HASH_SIZE - 1; i >= 0; i--) {
        carry += sum[i] + hash->bytes[i];
        sum[i] = (uint8_t)carry;
        carry >>= 8;
    }
}

static void hash_subtract(uint8_t sum[REPLICA_HASH_SIZE], const struct replica_hash *hash)
{
    int borrow = 0;
    for (int i = REPLICA_HASH_SIZE - 1; i >= 0; i--) {
        int difference = sum[i] - hash->bytes[i] - borrow;
        borrow = difference < 0;
        sum[i] = (uint8_t)(difference & 0xff);
    }
}

void map_apply_count(struct replica_totals *totals, const struct replica_target_name *name,
                     const struct replica_stamp *stamp, const struct replica_entry *entry, bool add)
{
    uint64_t one = add ? 1 : UINT64_MAX; /* wraps to a subtraction */
    struct replica_hash hash;
    winner_hash(name, stamp, entry, &hash);
    if (add)
        hash_add(totals->state_hash, &hash);
    else
        hash_subtract(totals->state_hash, &hash);
    if (replica_lean_omits(name)) {
        (add ? hash_add : hash_subtract)(totals->trees.state_hash, &hash);
        totals->trees.inodes += entry->kind == REPLICA_KIND_LINK ? 0 : one;
    }
    totals->usage += one * replica_quota_of_entry(name, entry);
    if (entry->kind == REPLICA_KIND_LINK)
        return; /* its object counts */
    totals->inodes += one;
    if (entry->kind == REPLICA_KIND_DIRECTORY || replica_tag_is_target(name))
        return;
    totals->files += one;
    if (entry->kind == REPLICA_KIND_FILE)
        totals->bytes += add ? entry->size : 0 - entry->size;
}

void map_apply_subtract_trees(struct replica_totals *totals)
{
    struct replica_hash hash;
    memcpy(hash.bytes, totals->trees.state_hash, sizeof hash.bytes);
    hash_subtract(totals->state_hash, &hash);
    totals->inodes -= totals->trees.inodes;
    totals->trees = (struct replica_totals_trees){0};
}

static void put_link(const struct replica_map *map, const struct replica_id *object,
                     const struct replica_target_name *name, uint64_t seq, bool linked,
                     struct replica_kv_batch *pending)
{
    struct map_key key;
    map_key_start(&key, 'n', &map->volume);
    map_key_append(&key, object->bytes, sizeof object->bytes);
    map_key_append_target(&key, name);
    map_key_append_inverted(&key, seq);
    replica_kv_batch_put(pending, key.bytes, key.size, linked ? "\x01" : "", 1);
}

static void put_links(const struct replica_map *map, const struct replica_apply *apply,
                      const struct replica_op *op, const struct replica_target_name *name,
                      const struct replica_version *before, struct replica_kv_batch *pending)
{
    bool was = before != NULL && !before->tombstone && before->entry.kind == REPLICA_KIND_LINK;
    bool is = !op->tombstone && op->entry.kind == REPLICA_KIND_LINK;
    if (was && !(is && replica_id_equal(&before->entry.object, &op->entry.object)))
        put_link(map, &before->entry.object, name, apply->apply_seq, false, pending);
    if (is)
        put_link(map, &op->entry.object, name, apply->apply_seq, true, pending);
}

/* Notes that two commits wrote this path without having seen each other's version. Both get a mark: whichever
 * of them was applied first, its writer may ask only now */
static void put_conflict(const struct replica_map *map, const struct replica_id *commit,
                         const struct replica_id *other, const struct replica_target_name *name,
                         struct replica_kv_batch *pending)
{
    const struct replica_id *const commits[2] = {commit, other};
    struct map_key key;
    map_key_start(&key, 'x', &map->volume);
    map_key_append_target(&key, name);
    replica_kv_batch_put(pending, key.bytes, key.size, "", 0);
    for (size_t i = 0; i < 2; i++) {
        map_key_start(&key, 'j', &map->volume);
        map_key_append(&key, commits[i]->bytes, REPLICA_ID_SIZE);
        map_key_append_target(&key, name);
        replica_kv_batch_put(pending, key.bytes, key.size, "", 0);
    }
}

static void put_version(const struct replica_map *map, const struct replica_apply *apply,
                        const struct replica_op *op, const struct replica_target_name *name, bool wins,
                        struct replica_kv_batch *pending)
{
    struct replica_buffer value;
    struct map_key key;
    map_key_start(&key, wins ? 'e' : 'f', &map->volume);
    map_key_append_target(&key, name);
    map_key_append_inverted(&key, apply->apply_seq);
    replica_buffer_init(&value);
    map_version_pack(&value, apply, op);
    replica_record_put(pending, key.bytes, key.size, &value);
}

/* Children */

static void children_key(const struct replica_map *map, struct replica_path dir, uint64_t seq,
                         struct map_key *ret_key)
{
    map_key_start(ret_key, 'd', &map->volume);
    map_key_append(ret_key, dir.text, dir.size);
    map_key_append_inverted(ret_key, seq);
}

int map_apply_children_at(const struct replica_map *map, struct replica_kv_cursor *cursor,
                          struct replica_path dir, uint64_t seq, uint64_t *ret_n)
{
    const uint8_t *at, *value;
    struct map_key key;
    size_t n, value_n;
    *ret_n = 0;
    children_key(map, dir, seq, &key);
    replica_kv_cursor_seek(cursor, key.bytes, key.size);
    if (!replica_kv_cursor_within(cursor, key.bytes, key.size - 8, 8, &at, &n) || n != key.size)
        return 0;
    replica_kv_cursor_value(cursor, &value, &value_n);
    if (value_n != 8)
        return REPLICA_E_CORRUPT;
    *ret_n = replica_u64_decode(value);
    return 0;
}

int replica_map_children(const struct replica_map *map, struct replica_path dir, uint64_t apply_seq,
                         uint64_t *ret_n)
{
    struct replica_kv_cursor *cursor;
    int rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    rv = map_apply_children_at(map, cursor, dir, apply_seq, ret_n);
    return replica_kv_cursor_end(&cursor, rv);
}

int map_apply_run_end(struct replica_map_run *run, map_run_fn end, void *context)
{
    struct replica_path dir = {.text = run->parent, .size = run->parent_size};
    int rv = run->any && run->change != 0 ? end(context, dir, run->change) : 0;
    if (rv == 0)
        run->any = false;
    return rv;
}

int map_apply_run_add(struct replica_map_run *run, struct replica_path path, int change, map_run_fn end,
                      void *context)
{
    struct replica_path parent, name;
    assert(path.size > 0); /* the root is in no directory */
    assert(path.size <= REPLICA_PATH_MAX);
    replica_path_split(path, &parent, &name);
    if (run->any && (run->parent_size != parent.size || memcmp(run->parent, parent.text, parent.size) != 0)) {
        int rv = map_apply_run_end(run, end, context);
        if (rv != 0)
            return rv;
    }
    if (!run->any) {
        run->any = true;
        run->change = 0;
        run->time = (struct replica_directory_time){0};
        run->parent_size = parent.size;
        if (parent.size > 0)
            memcpy(run->parent, parent.text, parent.size);
    }
    run->change += change;
    return 0;
}

struct counting {
    const struct replica_map *map;
    const struct replica_apply *apply;
    struct replica_kv_batch *pending;
    size_t *reads;
};

void map_apply_put_children(const struct replica_map *map, struct replica_path dir, uint64_t seq, uint64_t n,
                            struct replica_kv_batch *pending)
{
    struct map_key key;
    uint8_t value[8];
    children_key(map, dir, seq, &key);
    replica_u64_encode(n, value);
    replica_kv_batch_put(pending, key.bytes, key.size, value, sizeof value);
}

/* What one delta changed in a directory becomes its new count. */
static int write_children(void *context, struct replica_path dir, int64_t change)
{
    const struct counting *counting = context;
    uint64_t n;
    int rv = replica_map_children(counting->map, dir, counting->apply->apply_seq - 1, &n);
    *counting->reads += 1;
    if (rv != 0)
        return rv;
    map_apply_put_children(counting->map, dir, counting->apply->apply_seq, n + (uint64_t)change,
                           counting->pending);
    return counting->pending->failed ? REPLICA_E_NOMEM : 0;
}

int replica_map_apply_end(const struct replica_map *map, const struct replica_apply *apply,
                          struct replica_map_run *run, struct replica_kv_batch *pending, size_t *reads)
{
    struct counting counting = {map, apply, pending, reads};
    return map_apply_run_end(run, write_children, &counting);
}

/* A version with the same bytes is written all the same, as its stamp decides against versions that may still
 * come. */
static bool is_same(const struct replica_version *before, const struct replica_op *op)
{
    const struct replica_blob *a = &before->entry.blob, *b = &op->entry.blob;
    return !before->tombstone && !op->tombstone && before->entry.kind == op->entry.kind &&
           a->kind == REPLICA_BLOB_INLINE && b->kind == REPLICA_BLOB_INLINE && a->size == b->size &&
           memcmp(a->data, b->data, a->size) == 0;
}

bool map_apply_keeps_bytes(const struct replica_entry *one, const struct replica_entry *other)
{
    const struct replica_blob *a = &one->blob, *b = &other->blob;
    if (one->kind != REPLICA_KIND_FILE || other->kind != REPLICA_KIND_FILE || a->kind != b->kind)
        return false;
    return a->kind == REPLICA_BLOB_CONTENT ? replica_content_id_equal(&a->content, &b->content)
                                           : a->kind == REPLICA_BLOB_INLINE && a->size == b->size &&
                                                 (a->size == 0 || memcmp(a->data, b->data, a->size) == 0);
}

/* Which of two changes under one stamp wins. No honest writer makes such, but all replicas must choose the
 * same one: the longer entry, or the one whose bytes sort later */
static int compare_entries(const struct replica_entry *one, const struct replica_entry *other)
{
    struct replica_buffer a, b;
    int order;
    replica_buffer_init(&a);
    replica_buffer_init(&b);
    replica_entry_pack(&a, one);
    replica_entry_pack(&b, other);
    order = a.size != b.size ? (a.size > b.size ? 1 : -1) : memcmp(a.data, b.data, a.size);
    replica_buffer_close(&a);
    replica_buffer_close(&b);
    return order;
}

static int compare_twins(const struct replica_op *op, const struct replica_version *before)
{
    if (op->tombstone || before->tombstone)
        return (int)before->tombstone - (int)op->tombstone;
    return compare_entries(&op->entry, &before->entry);
}

static int compare_versions(const struct replica_apply *apply, const struct replica_op *op,
                            const struct replica_version *before)
{
    int order = replica_stamp_compare(&apply->stamp, &before->stamp);
    if (apply->replaces)
        return order != 0 || compare_twins(op, before) != 0;
    return order != 0 || REPLICA_MUTANT(TRUST_IDS) ? order : compare_twins(op, before);
}

/* Removals */

/* The removal of a directory or of an object keeps the last entry. Others may have made something below the
 * directory, or have given the object another name, without having seen the removal: that is shown with this
 * entry */
static struct replica_op with_last_entry(const struct replica_op *op)
{
    const bool directory = op->entry.kind == REPLICA_KIND_DIRECTORY;
    struct replica_op kept = *op;
    if (op->tombstone && directory == (op->target == REPLICA_TARGET_OBJECT))
        memset(&kept.entry, 0, sizeof kept.entry);
    return kept;
}

/* When the entry was written: a removal's base says so of the one that it keeps. */
static struct replica_stamp written(const struct replica_entry *entry, bool tombstone,
                                    const struct replica_stamp *stamp, const struct replica_stamp *base)
{
    static const struct replica_stamp never;
    return entry->kind == 0 ? never : tombstone ? *base : *stamp;
}

/* An object's removal keeps the newest entry that anybody wrote, in whatever order the two arrive. So either
 * the removal that comes takes over the entry that is here, or the removal that is here takes over the one
 * that comes */
static void keep_newest(const struct replica_map *map, const struct replica_apply *apply, bool wins,
                        const struct replica_version *here, struct replica_op *op,
                        struct replica_kv_batch *pending)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = op->object};
    const struct replica_stamp old = written(&here->entry, here->tombstone, &here->stamp, &here->base),
                               new = written(&op->entry, op->tombstone, &apply->stamp, &op->base);
    int order = replica_stamp_compare(&new, &old);
    assert(op->target == REPLICA_TARGET_OBJECT);
    if (order == 0 && op->entry.kind != 0 && here->entry.kind != 0)
        order = compare_entries(&op->entry, &here->entry);
    if (wins && op->tombstone && order < 0) {
        op->entry = here->entry;
        op->base = old;
    } else if (!wins && here->tombstone && order > 0) {
        struct replica_apply removal = *apply;
        struct replica_op kept = *op;
        removal.stamp = here->stamp;
        removal.node = here->node;
        removal.time_ms = here->time_ms;
        kept.tombstone = true;
        kept.base = new;
        put_version(map, &removal, &kept, &name, true, pending);
        map_reference_put(map, &removal, &kept, &name, pending);
    }
}

/* The version that an op replaces. The ops for a new tree all lie in one gap between the map's keys, so only the first of
 * them needs a seek. Errors: NOTFOUND. */
static int get_before(const struct replica_map *map, uint64_t apply_seq,
                      const struct replica_target_name *name, struct replica_map_run *run,
                      struct replica_version *ret_version)
{
    struct replica_kv_cursor *cursor;
    struct map_key key;
    const uint8_t *next = (const uint8_t *)"f"; /* after all versions that won */
    size_t next_n = 1;
    int rv;
    map_key_start(&key, 'e', &map->volume);
    map_key_append_target(&key, name);
    map_key_append(&key, "\x01", 1); /* after all versions of this target */
    if (run->gap_seq == apply_seq &&
        replica_bytes_compare(key.bytes, key.size, run->gap_low, run->gap_low_size) > 0 &&
        replica_bytes_compare(key.bytes, key.size, run->gap_high, run->gap_high_size) <= 0)
        return REPLICA_E_NOTFOUND;
    rv = replica_kv_cursor_open(map->kv, &cursor);
    if (rv != 0)
        return rv;
    rv = map_get_at(map, cursor, name, apply_seq - 1, ret_version);
    if (rv == REPLICA_E_NOTFOUND && key.size <= REPLICA_MAP_GAP_MAX) {
        if (replica_kv_cursor_valid(cursor))
            replica_kv_cursor_key(cursor, &next, &next_n);
        run->gap_seq = apply_seq;
        run->gap_low_size = key.size;
        run->gap_high_size = next_n < REPLICA_MAP_GAP_MAX ? next_n : REPLICA_MAP_GAP_MAX;
        memcpy(run->gap_low, key.bytes, key.size);
        memcpy(run->gap_high, next, run->gap_high_size);
    }
    rv = replica_kv_cursor_end(&cursor, rv);
    if (rv != REPLICA_E_NOTFOUND)
        run->gap_seq = 0; /* A cursor that has failed looks like one at the end. */
    return rv;
}

/* Whether an op leaves no trace in the map. */
static bool is_without_effect(const struct replica_apply *apply, const struct replica_op *op,
                              const struct replica_version *before, bool wins)
{
    const bool was_live = before != NULL && !before->tombstone;
    if (before != NULL && REPLICA_MUTANT(DROP_WHAT_IS_THE_SAME) && is_same(before, op))
        return true;
    if (REPLICA_MUTANT(DROP_WHAT_CHANGES_NOTHING) && was_live && !op->tombstone &&
        replica_entry_equal(&before->entry, &op->entry))
        return true;
    /* an image brings a version that was overwritten here, or was removed so long ago that the removal is
     * forgotten */
    return apply->image && !apply->replaces &&
           (!wins || (!was_live && !op->tombstone && apply->stamp.hlc <= apply->floor));
}

int map_apply_over(const struct replica_map *map, const struct replica_apply *apply,
                   const struct replica_op *op, const struct replica_version *before,
                   struct replica_kv_batch *pending, struct replica_totals *totals)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const bool was_live = before != NULL && !before->tombstone;
    const int order = before != NULL ? compare_versions(apply, op, before) : 1;
    const bool wins = REPLICA_MUTANT(LAST_TO_ARRIVE_WINS) || order > 0;
    struct replica_op kept = with_last_entry(op);
    if (before != NULL && op->target == REPLICA_TARGET_OBJECT && !apply->replaces &&
        !REPLICA_MUTANT(REMOVE_UNSEEN_NAMES))
        keep_newest(map, apply, order > 0, before, &kept, pending);
    if (order == 0 /* the same commit under another dot */ || is_without_effect(apply, op, before, wins))
        return 0;
    put_version(map, apply, &kept, &name, wins, pending);
    map_reference_put(map, apply, &kept, &name, pending);
    if (!apply->image && (!wins || (was_live && replica_stamp_compare(&op->base, &before->stamp) != 0)))
        put_conflict(map, &apply->stamp.commit, &before->stamp.commit, &name, pending);
    if (!wins) {
        totals->history_bytes += op->tombstone || replica_tag_is_target(&name) ? 0 : op->entry.size;
        return 0;
    }
    put_links(map, apply, op, &name, before, pending);
    if (was_live) {
        map_apply_count(totals, &name, &before->stamp, &before->entry, false);
        if ((op->tombstone || !map_apply_keeps_bytes(&before->entry, &op->entry)) &&
            !replica_tag_is_target(&name) && !map_extended_put(map, apply, op, before, pending))
            totals->history_bytes += before->entry.size;
    }
    if (!op->tombstone)
        map_apply_count(totals, &name, &apply->stamp, &op->entry, true);
    /* The store of tags has a directory for each file, and nothing reads their counts. */
    return op->target == REPLICA_TARGET_PATH && op->path.size > 0 && !replica_tag_store_has_path(op->path)
               ? !op->tombstone - was_live
               : 0;
}

int map_apply_reviewed(const struct replica_map *map, struct map_filter *filter,
                       struct map_usage_review *review, const struct replica_apply *apply,
                       const struct replica_op *op, struct replica_kv_batch *pending,
                       struct replica_totals *totals, struct replica_map_run *run, size_t *reads)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct counting counting = {map, apply, pending, reads};
    struct replica_version before;
    int rv;
    assert(apply->apply_seq > 0);
    replica_version_init(&before);
    rv = filter != NULL && map_filter_add(filter, &name)
             ? REPLICA_E_NOTFOUND
             : get_before(map, apply->apply_seq, &name, run, &before);
    *reads += 2;
    const struct replica_version *met = rv == 0 ? &before : NULL;
    if (rv == REPLICA_E_NOTFOUND)
        rv = 0;
    if (rv == 0 && review != NULL)
        rv = map_usage_review_note(review, op, met);
    if (rv == 0) {
        const int change = map_apply_over(map, apply, op, met, pending, totals);
        const bool is_in_run = change != 0 || (map_time_is_kept(op) && op->path.size > 0);
        rv = is_in_run ? map_apply_run_add(run, op->path, change, write_children, &counting) : 0;
    }
    if (rv == 0 && map_time_is_kept(op))
        rv = map_time_apply(map, apply, op, run, pending, reads);
    replica_version_close(&before);
    return rv == 0 && pending->failed ? REPLICA_E_NOMEM : rv;
}

int replica_map_apply(const struct replica_map *map, const struct replica_apply *apply,
                      const struct replica_op *op, struct replica_kv_batch *pending,
                      struct replica_totals *totals, struct replica_map_run *run, size_t *reads)
{
    return map_apply_reviewed(map, NULL, NULL, apply, op, pending, totals, run, reads);
}

int replica_map_state_hash(const struct replica_map *map, uint64_t apply_seq,
                           uint8_t ret_hash[REPLICA_HASH_SIZE])
{
    return replica_map_state_hash_with(map, apply_seq, NULL, NULL, ret_hash);
}

int replica_map_state_hash_with(const struct replica_map *map, uint64_t apply_seq,
                                void (*progress)(void *context, uint64_t bytes), void *context,
                                uint8_t ret_hash[REPLICA_HASH_SIZE])
{
    enum { REPORT_BYTES = 1 << 20 };
    uint64_t bytes = 0, reported = 0;
    struct replica_version version = {0};
    struct map_newest newest = {.found = {.size = 0}};
    struct map_key prefix;
    memset(ret_hash, 0, REPLICA_HASH_SIZE);
    map_key_start(&prefix, 'e', &map->volume);
    struct replica_scan scan = MAP_SCAN(map->kv, prefix, MAP_VERSION_SIZE);
    while (map_newest_next(&newest, &scan, apply_seq)) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_target_name name;
        struct replica_hash hash;
        scan.rv = map_key_parse_target(scan.rest, scan.rest_n - MAP_VERSION_SIZE, text, &name);
        if (scan.rv == 0)
            scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv == 0 && !version.tombstone) {
            winner_hash(&name, &version.stamp, &version.entry, &hash);
            hash_add(ret_hash, &hash);
        }
        bytes += scan.rest_n + scan.value_n;
        if (progress != NULL && bytes >= reported + REPORT_BYTES) {
            reported = bytes;
            progress(context, bytes);
        }
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}
