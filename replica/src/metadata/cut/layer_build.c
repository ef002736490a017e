/* Builds a layer. The parts of a cut and the snapshot are both sorted by target, so one pass compares them. Where they
 * differ, the layer gets the records that the merge would write (map_apply.c): the version, the names of link objects, and
 * the number of names in the directory. */
#include "metadata/cut/layer.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <string.h>

/* The work of one step, in targets that are equal. A seek or a changed target costs about CHANGE_COST of them. */
#define TARGETS_MAX 2000
#define CHANGE_COST 4

struct building {
    struct replica_layer_build *build;
    struct replica_map map;
    struct replica_kv_batch *log;
    struct cut_scan scan; /* Over the snapshot. */
    struct cut_item item; /* Of the part. */
    bool has_scanned, has_item;
    size_t cost;
};

static void put_record(struct building *building, struct map_key *key, const void *value, size_t n)
{
    struct map_key upper;
    map_key_append_inverted(key, building->build->snapshot);
    layer_key(&building->build->view, key->bytes, key->size, &upper);
    replica_kv_batch_put(building->log, upper.bytes, upper.size, value, n);
}

static int put_children(void *context, struct replica_path dir, int64_t change)
{
    struct building *building = context;
    struct map_key key;
    uint8_t value[8];
    uint64_t n;
    const int rv = replica_map_children(&building->map, dir, building->build->snapshot, &n);
    if (rv != 0)
        return rv;
    map_key_start(&key, 'd', &building->map.volume);
    map_key_append(&key, dir.text, dir.size);
    replica_u64_encode(n + (uint64_t)change, value);
    put_record(building, &key, value, sizeof value);
    return 0;
}

static bool is_live(const struct replica_version *version)
{
    return version != NULL && !version->tombstone;
}

static void put_link(struct building *building, const struct cut_item *item,
                     const struct replica_version *version, bool is_linked)
{
    struct map_key key;
    if (!is_live(version) || version->entry.kind != REPLICA_KIND_LINK)
        return;
    map_key_start(&key, 'n', &building->map.volume);
    map_key_append(&key, version->entry.object.bytes, REPLICA_ID_SIZE);
    map_key_append(&key, item->target.bytes, item->target.size);
    put_record(building, &key, is_linked ? "\x01" : "", 1);
}

/* Replaces `before` (NULL: nothing) by `after` at the item's target. */
static int put_version(struct building *building, const struct cut_item *item,
                       const struct replica_version *before, const struct replica_version *after)
{
    struct map_key key, reference;
    map_key_start(&key, 'e', &building->map.volume);
    map_key_append(&key, item->target.bytes, item->target.size);
    put_record(building, &key, after->bytes.data, after->bytes.size);
    if (layer_reference_key(&building->build->view, key.bytes, key.size, after, &reference))
        replica_kv_batch_put(building->log, reference.bytes, reference.size, "", 0);
    put_link(building, item, before, false);
    put_link(building, item, after, true);
    building->cost += CHANGE_COST;
    if (item->name.target != REPLICA_TARGET_PATH || item->name.path.size == 0)
        return 0;
    return map_apply_run_add(&building->build->run, item->name.path, is_live(after) - is_live(before),
                             put_children, building);
}

/* The snapshot has a target that the cut lacks. */
static int hide_scanned(struct building *building)
{
    const struct cut_item *item = &building->scan.item;
    const struct replica_apply apply = {.stamp = item->version.stamp};
    struct replica_version removal = {.tombstone = true};
    int rv;
    if (!building->scan.has_version || item->version.entry.kind == 0 ||
        (item->name.target == REPLICA_TARGET_PATH && replica_tag_is_reserved(item->name.path)))
        return 0;
    replica_buffer_init(&removal.bytes);
    map_version_pack(&removal.bytes, &apply, &(struct replica_op){.tombstone = true});
    rv = removal.bytes.failed ? REPLICA_E_NOMEM : put_version(building, item, &item->version, &removal);
    replica_version_close(&removal);
    return rv;
}

/* A removal that keeps an entry is copied even if the snapshot has the same one, because a sweep may forget it there. */
static int show_item(struct building *building, const struct replica_version *before)
{
    const struct replica_version *after = &building->item.version;
    if (before != NULL && (!before->tombstone || before->entry.kind == 0) &&
        replica_bytes_compare(before->bytes.data, before->bytes.size, after->bytes.data, after->bytes.size) ==
            0)
        return 0;
    return put_version(building, &building->item, before, after);
}

static int scan_next(struct building *building)
{
    const int rv = cut_scan_next(&building->scan);
    building->has_scanned = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Reads the item at the reader, which must come after all targets that are done. */
static int read_item(struct building *building, struct replica_pack_reader *reader)
{
    const struct replica_layer_build *build = building->build;
    const struct cut_item *item = &building->item;
    int rv;
    building->build->offset = reader->offset;
    building->has_item = reader->offset < reader->size;
    if (!building->has_item)
        return 0;
    rv = cut_part_read(reader, &building->item);
    if (rv == 0 &&
        (replica_bytes_compare(item->target.bytes, item->target.size, build->last, build->last_n) <= 0 ||
         (item->name.target == REPLICA_TARGET_PATH && replica_tag_is_reserved(item->name.path))))
        return REPLICA_E_MALFORMED;
    return rv;
}

/* Deals with the lower one of the two current targets. */
static int merge_one(struct building *building, struct replica_pack_reader *reader)
{
    const struct map_key *theirs = &building->item.target, *ours = &building->scan.item.target;
    const int order = !building->has_item ? 1
                      : !building->has_scanned
                          ? -1
                          : replica_bytes_compare(theirs->bytes, theirs->size, ours->bytes, ours->size);
    const struct map_key *done = order > 0 ? ours : theirs;
    int rv = order > 0
                 ? hide_scanned(building)
                 : show_item(building,
                             order == 0 && building->scan.has_version ? &building->scan.item.version : NULL);
    memcpy(building->build->last, done->bytes, done->size);
    building->build->last_n = done->size;
    building->cost++;
    if (rv == 0 && order >= 0)
        rv = scan_next(building);
    return rv == 0 && order <= 0 ? read_item(building, reader) : rv;
}

static int merge_part(struct building *building, struct replica_pack_reader *reader, bool is_last)
{
    int rv = scan_next(building);
    if (rv == 0)
        rv = read_item(building, reader);
    while (rv == 0 && (building->has_item || (is_last && building->has_scanned))) {
        if (building->cost + CHANGE_COST * building->scan.seeks >= TARGETS_MAX)
            return REPLICA_E_AGAIN;
        rv = merge_one(building, reader);
    }
    building->build->offset = 0;
    return rv == 0 && is_last ? map_apply_run_end(&building->build->run, put_children, building) : rv;
}

int replica_layer_build_add(struct replica_layer_build *build, struct replica_kv *map, const uint8_t *part,
                            size_t n, bool is_last, size_t *reads, struct replica_kv_batch *log)
{
    struct building building = {.build = build, .map = {.kv = map, .volume = build->volume}, .log = log};
    struct replica_pack_reader reader;
    struct map_key fence;
    int rv = cut_scan_open(&building.scan, &building.map, build->snapshot, build->last, build->last_n);
    if (rv != 0)
        return rv;
    if (build->last_n == 0) {
        layer_key(&build->view, LAYER_FENCE, 1, &fence);
        replica_kv_batch_put(log, fence.bytes, fence.size, "", 0);
    }
    replica_version_init(&building.item.version);
    replica_pack_reader_init(&reader, part, n);
    reader.offset = build->offset;
    rv = merge_part(&building, &reader, is_last);
    *reads += building.cost / CHANGE_COST + building.scan.seeks;
    replica_version_close(&building.item.version);
    return cut_scan_close(&building.scan, rv);
}
