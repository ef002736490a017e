/* Erases purged versions in the map and in layers.
 *
 * The numbers of names in directories stay as they are, so those of earlier states may be too high. They only say where
 * live names may be (map_below.c). */
#include "versions/purge/purge.h"

#include "metadata/cut/layer.h"
#include "replica/mutant.h"

struct erasing {
    struct replica_purge_pass *pass;
    struct replica_kv_batch *log, *map;
    struct replica_id view; /* of a layer */
};

/* The tombstone of a link object has the entry that was written at its base. */
static bool is_purged(const struct replica_purge_pass *pass, const struct purge_item *item)
{
    const struct replica_version *version = item->version;
    return purge_digest_matches(&pass->digests, &item->name, &version->entry,
                                version->tombstone ? version->base.hlc : version->stamp.hlc);
}

static void put_tombstone(const struct purge_item *item, struct replica_kv_batch *batch)
{
    const struct replica_version *version = item->version;
    const struct replica_apply apply = {
        .stamp = version->stamp, .node = version->node, .time_ms = version->time_ms};
    struct replica_buffer value;
    struct replica_op op = {.base = version->base, .tombstone = true};
    if (replica_tag_store_has_path(item->name.path)) /* A tombstone would uncover an older record. */
        op = (struct replica_op){.base = version->base, .entry = replica_tag_store_whiteout()};
    replica_buffer_init(&value);
    map_version_pack(&value, &apply, &op);
    replica_record_put(batch, item->key, item->key_n, &value);
}

/* Stamps are compared, because a rewind can put a version into the map twice, with one reference. */
static int is_live(const struct replica_purge_pass *pass, const struct purge_item *item, bool *ret_is)
{
    struct replica_version winner;
    int rv;
    replica_version_init(&winner);
    rv = replica_map_get(&pass->volume->map, &item->name, pass->seq, &winner);
    *ret_is =
        rv == 0 && !winner.tombstone && replica_stamp_compare(&winner.stamp, &item->version->stamp) == 0;
    replica_version_close(&winner);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static void lower_history(struct replica_totals *totals, uint64_t bytes)
{
    totals->history_bytes -= bytes < totals->history_bytes ? bytes : totals->history_bytes;
}

/* The size of the history excludes a version whose successor begins with its bytes, or whose data was freed. */
static int subtract_history(struct replica_purge_pass *pass, const struct purge_item *item)
{
    const struct replica_entry *entry = &item->version->entry;
    const struct replica_id bytes = purge_digest_of_bytes(entry);
    bool counts = map_newest_is(&pass->newest, item->key, item->key_n, MAP_NOW) ||
                  !replica_id_equal(&bytes, &pass->last_erased);
    bool is_extended = false;
    int rv = map_extended_is(&pass->volume->map, item->key, item->key_n, &is_extended);
    pass->last_erased = bytes;
    if (rv != 0 || is_extended)
        return rv;
    if (counts && entry->blob.kind == REPLICA_BLOB_CONTENT)
        rv = map_reference_is_kept(&pass->volume->map, item->key, item->key_n, item->version, &counts);
    if (counts) {
        lower_history(&pass->volume->state.totals, entry->size);
        lower_history(&pass->volume->job.totals, entry->size);
    }
    return rv;
}

/* A version that was written during its purge matches only by its path. Once it is erased, nothing else identifies its
 * copies, so the digest of its data is stored. */
static int note_unrecorded(struct replica_purge_pass *pass, const struct replica_entry *entry,
                           struct replica_kv_batch *log)
{
    struct replica_volume *volume = pass->volume;
    const struct replica_id data = purge_digest_of_data(entry);
    const struct purge_digest *known = purge_digest_find(&pass->digests, data);
    const bool is_recorded = known != NULL && known->hlc > 0; /* The pass's own digests have no hlc. */

    if (replica_id_is_zero(&data) || is_recorded ||
        replica_set_find(&volume->purge.unrecorded, &data) != NULL ||
        REPLICA_MUTANT(PURGE_FORGETS_LATE_WRITE))
        return 0;

    pass->has_unrecorded = true;
    replica_purge_pass_note_found(pass, log); /* A further purge keeps the digests while a wipe is due. */
    const int rv = purge_add_unrecorded(volume, &data, log);
    if (rv != 0)
        return rv;
    return purge_digest_add(&pass->digests,
                            (struct purge_digest){.id = data, .seq = volume->purge.state.loaded_seq});
}

/* Counts a version that stays, if it has purged data. */
static int count_copy(const struct erasing *erasing, const struct purge_item *item, bool matches)
{
    struct replica_purge_pass *pass = erasing->pass;
    const struct replica_entry *entry = &item->version->entry;
    bool is_late_tag;

    if (matches || purge_pass_has_data(pass, entry)) {
        pass->next.copies_n++;
        return 0;
    }

    const int rv = purge_pass_check_late_tag(pass, &item->name, entry, &is_late_tag);
    if (rv != 0 || !is_late_tag)
        return rv;

    /* With the digest, later passes know this copy even if its path has been written again. */
    pass->next.copies_n++;
    return note_unrecorded(pass, entry, erasing->log);
}

static int erase_version(void *context, const struct purge_item *item)
{
    const struct erasing *erasing = context;
    struct replica_purge_pass *pass = erasing->pass;
    const struct replica_entry *entry = &item->version->entry;
    const bool matches = is_purged(pass, item);
    bool stays = item->number > pass->seq || !matches;
    int rv = stays ? 0 : is_live(pass, item, &stays);
    if (rv != 0)
        return rv;
    if (stays)
        return count_copy(erasing, item, matches);

    /* A power failure could keep the tombstone in the map, and lose the digest in the log. So the erasure is left to the
     * next scan, which follows a sync. */
    rv = note_unrecorded(pass, entry, erasing->log);
    if (rv != 0 || pass->has_unrecorded)
        return rv;

    if (!item->version->tombstone && !replica_tag_is_target(&item->name))
        rv = subtract_history(pass, item);
    map_reference_forget(&pass->volume->map, item->key, item->key_n, item->version, erasing->map);
    put_tombstone(item, erasing->map);

    /* A removed object may still have names, which now show nothing. */
    if (item->name.target == REPLICA_TARGET_OBJECT)
        quota_discard_usage(pass->volume, erasing->log);
    return rv != 0 ? rv : purge_pass_note_entry(pass, entry, erasing->log);
}

int replica_purge_pass_erase_map(struct replica_purge_pass *pass, struct replica_kv_batch *log,
                                 struct replica_kv_batch *map)
{
    struct erasing erasing = {.pass = pass, .log = log, .map = map};
    struct purge_scan scan = {.kv = pass->volume->map.kv, .visit = erase_version, .context = &erasing};
    int rv;
    map_key_start(&scan.prefix, pass->is_among_losers ? 'f' : 'e', &pass->volume->state.id);
    rv = purge_scan_some(&scan, &pass->position, PURGE_STEP_RECORDS);
    if (rv != 0)
        return rv;

    pass->is_among_losers = !pass->is_among_losers;
    if (pass->is_among_losers)
        return REPLICA_E_AGAIN;
    if (!pass->has_unrecorded)
        return 0;

    /* The scan has left versions to erase, and may have passed copies of their data, so it starts again. */
    pass->has_unrecorded = false;
    pass->next.copies_n = 0;
    return REPLICA_E_BUSY;
}

static int erase_in_layer(void *context, const struct purge_item *item)
{
    const struct erasing *erasing = context;
    struct map_key reference;
    if (!is_purged(erasing->pass, item))
        return 0;
    if (layer_reference_key(&erasing->view, item->key + PURGE_KEY_HEAD, item->key_n - PURGE_KEY_HEAD,
                            item->version, &reference))
        replica_kv_batch_delete(erasing->log, reference.bytes, reference.size);
    put_tombstone(item, erasing->log);
    return purge_pass_note_entry(erasing->pass, &item->version->entry, erasing->log);
}

int replica_purge_pass_erase_layers(struct replica_purge_pass *pass, struct replica_kv_batch *log)
{
    struct erasing erasing = {.pass = pass, .log = log};
    struct purge_scan scan = {.kv = pass->volume->log, .visit = erase_in_layer, .context = &erasing};
    struct map_key versions;
    int rv = replica_layer_next(scan.kv, &pass->layer, &erasing.view);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    map_key_start(&versions, 'e', &pass->volume->state.id);
    layer_key(&erasing.view, versions.bytes, versions.size, &scan.prefix);
    rv = purge_scan_some(&scan, &pass->position, PURGE_STEP_RECORDS);
    if (rv != 0)
        return rv;
    pass->layer = erasing.view;
    return REPLICA_E_AGAIN;
}
