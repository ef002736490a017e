/* The phase LISTING: the versions of a cut's tree, or those that its newest commit wrote.
 *
 * A target's version in the cut is the one that it had at last_seq, unless that one is stamped above the cut. Only then are
 * the versions examined that came between prefix_seq and last_seq, the winners (`e`) and the losers (`f`). */
#include "metadata/cut/cut.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <string.h>

/* The work of one step, in targets. A seek costs about as much as SEEK_COST targets that follow each other. */
#define TARGETS_MAX 2000
#define SEEK_COST   4
#define NAMES_MAX   16 /* Names under which a change to a file with hard links is listed. */

struct listing {
    const struct replica_map *map;
    const struct replica_cut *cut;
    struct replica_buffer *part;
    struct cut_scan scan;
    size_t names_n;
};

/* The tree */

/* The versions of one target that matter for the cut. */
struct choice {
    struct replica_version winner;  /* The highest stamp; a zero stamp: there is none. */
    struct replica_version written; /* The newest entry, which the removal of an object keeps. */
    uint64_t above_seq;             /* The first place at which a winner above the cut came. */
};

static const struct replica_stamp *written_at(const struct replica_version *version)
{
    return version->tombstone ? &version->base : &version->stamp;
}

static int consider(const struct replica_cut *cut, const struct replica_version *version,
                    struct choice *choice)
{
    int rv = 0;
    if (replica_stamp_compare(&version->stamp, &cut->stamp) > 0)
        return 0;
    if (replica_stamp_compare(&version->stamp, &choice->winner.stamp) > 0)
        rv = map_version_decode(version->bytes.data, version->bytes.size, &choice->winner);
    if (rv == 0 && version->entry.kind != 0 &&
        replica_stamp_compare(written_at(version), written_at(&choice->written)) > 0)
        rv = map_version_decode(version->bytes.data, version->bytes.size, &choice->written);
    return rv;
}

/* Considers the records from last_seq back to the first one at or before oldest_seq. */
static int consider_records(struct listing *listing, char prefix, uint64_t oldest_seq, struct choice *choice)
{
    const struct map_key *target = &listing->scan.item.target;
    struct replica_version version = {0};
    uint64_t seq = UINT64_MAX;
    struct map_key first;
    map_key_start(&first, prefix, &listing->map->volume);
    map_key_append(&first, target->bytes, target->size);
    map_key_append_inverted(&first, listing->cut->last_seq);
    struct replica_scan scan =
        MAP_SCAN_FROM(listing->map->kv, first, first.size - 8, 8, .reads = &listing->scan.seeks);
    while (seq > oldest_seq && replica_scan_next(&scan)) {
        seq = ~map_key_number(&scan);
        scan.rv = map_version_decode(scan.value, scan.value_n, &version);
        if (scan.rv == 0 && prefix == 'e' && replica_stamp_compare(&version.stamp, &listing->cut->stamp) > 0)
            choice->above_seq = seq;
        if (scan.rv == 0 && (prefix == 'e' || seq > oldest_seq))
            scan.rv = consider(listing->cut, &version, choice);
    }
    replica_version_close(&version);
    return replica_scan_end(&scan);
}

/* Gives the removal of an object the newest entry within the cut, as the merge does (map_apply.c). */
static int keep_newest_entry(struct choice *choice)
{
    struct replica_version *removal = &choice->winner;
    const struct replica_apply apply = {
        .stamp = removal->stamp, .node = removal->node, .time_ms = removal->time_ms};
    const struct replica_op op = {
        .tombstone = true, .base = *written_at(&choice->written), .entry = choice->written.entry};
    struct replica_buffer record;
    int rv;
    replica_buffer_init(&record);
    map_version_pack(&record, &apply, &op);
    rv = record.failed ? REPLICA_E_NOMEM : map_version_decode(record.data, record.size, removal);
    replica_buffer_close(&record);
    return rv;
}

/* A loser counts only if it lost to a version above the cut. Any other lost to a version within the cut, which may be a
 * removal that the map has forgotten since. */
static int add_older_version(struct listing *listing)
{
    struct choice choice = {.above_seq = UINT64_MAX};
    int rv;
    replica_version_init(&choice.winner);
    replica_version_init(&choice.written);
    rv = consider_records(listing, 'e', listing->cut->prefix_seq, &choice);
    if (rv == 0)
        rv = consider_records(listing, 'f', choice.above_seq, &choice);
    if (rv == 0 && listing->scan.item.name.target == REPLICA_TARGET_OBJECT && choice.winner.tombstone)
        rv = keep_newest_entry(&choice);
    if (rv == 0 && !replica_stamp_is_zero(&choice.winner.stamp))
        cut_part_add(listing->part, &listing->scan.item.name, &choice.winner);
    replica_version_close(&choice.winner);
    replica_version_close(&choice.written);
    return rv;
}

static int add_to_tree(struct listing *listing)
{
    const struct cut_item *item = &listing->scan.item;
    if (item->name.target == REPLICA_TARGET_PATH && replica_tag_is_reserved(item->name.path))
        return 0;
    if (replica_stamp_compare(&item->version.stamp, &listing->cut->stamp) > 0)
        return add_older_version(listing);
    cut_part_add(listing->part, &item->name, &item->version);
    return 0;
}

/* The changes of a commit */

/* Lists a change to an object under one of its names, unless the commit wrote that name too. */
static int add_link(void *context, const struct replica_target_name *name)
{
    struct listing *listing = context;
    struct replica_version link;
    int rv;
    replica_version_init(&link);
    rv = replica_map_get(listing->map, name, listing->cut->newest_seq, &link);
    if (rv == 0 && link.apply_seq != listing->cut->newest_seq)
        cut_part_add(listing->part, name, &listing->scan.item.version);
    replica_version_close(&link);
    listing->scan.seeks++;
    return rv != 0 ? rv : ++listing->names_n == NAMES_MAX;
}

/* Replaces the current version by the one that the commit wrote, if that lost. Errors: NOTFOUND. */
static int find_loser(struct listing *listing)
{
    struct cut_item *item = &listing->scan.item;
    struct replica_buffer record;
    struct map_key key;
    int rv;
    map_key_start(&key, 'f', &listing->map->volume);
    map_key_append(&key, item->target.bytes, item->target.size);
    map_key_append_inverted(&key, listing->cut->newest_seq);
    replica_buffer_init(&record);
    rv = replica_kv_get(listing->map->kv, key.bytes, key.size, &record);
    if (rv == 0)
        rv = map_version_decode(record.data, record.size, &item->version);
    replica_buffer_close(&record);
    listing->scan.seeks++;
    return rv;
}

static int add_to_changes(struct listing *listing)
{
    const struct cut_item *item = &listing->scan.item;
    const int order = replica_stamp_compare(&item->version.stamp, &listing->cut->newest.stamp);
    int rv = order < 0 ? REPLICA_E_NOTFOUND : order > 0 ? find_loser(listing) : 0;
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    listing->names_n = 0;
    if (item->name.target == REPLICA_TARGET_PATH)
        cut_part_add(listing->part, &item->name, &item->version);
    else if (!item->version.tombstone)
        rv =
            map_show_each_link(listing->map, &item->name.object, listing->cut->newest_seq, add_link, listing);
    return rv > 0 ? 0 : rv;
}

int cut_list_step(const struct replica_volume *volume, struct replica_cut *cut, struct replica_buffer *part,
                  size_t *reads)
{
    const bool is_tree = cut->goal == REPLICA_CUT_TREE;
    const size_t size_max = part->size + REPLICA_CUT_PART_SIZE;
    struct listing listing = {.map = &volume->map, .cut = cut, .part = part};
    struct cut_scan *scan = &listing.scan;
    size_t n = 0;
    int rv = cut_scan_open(scan, &volume->map, is_tree ? cut->last_seq : cut->newest_seq, cut->position,
                           cut->position_n);
    if (rv != 0)
        return rv;
    while (rv == 0 && n++ + SEEK_COST * scan->seeks < TARGETS_MAX && part->size < size_max) {
        rv = cut_scan_next(scan);
        if (rv == 0 && scan->has_version)
            rv = is_tree ? add_to_tree(&listing) : add_to_changes(&listing);
    }
    *reads += n / SEEK_COST + scan->seeks;
    rv = cut_scan_close(scan, rv);
    if (rv == REPLICA_E_NOTFOUND) {
        cut->phase = REPLICA_CUT_DONE;
    } else if (rv == 0) {
        cut->position_n = scan->item.target.size;
        memcpy(cut->position, scan->item.target.bytes, cut->position_n);
    }
    return rv != 0 && rv != REPLICA_E_NOTFOUND ? rv : part->failed ? REPLICA_E_NOMEM : 0;
}
