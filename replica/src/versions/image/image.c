/* Taking an image: it is merged with what is here, in the order of their keys, as if it were one commit at
 * the next place whose ops carry stamps of their own.
 *
 *   none ──begin──▸ unfinished ──take, for each part──▸ unfinished ──adopt──▸ none, and the volume stands with it
 *                       └── clear, until all is out of the map; then drop (image_clear.c) ──▸ none, as before
 *
 * While it is unfinished, volume->image_seq is the place at which its parts are written: nothing gets a place
 * in the order, and nothing else is applied. A restart finds the mark in the log, and clears.
 *
 * What lives on one side only was removed by the other if it is not above that side's floor: tombstones are
 * forgotten only up to the floor, and whatever a side had not seen then is above it. So a tombstone that is
 * not above the floor says no more than that nothing is there: another, later one may have been forgotten. */
#include "versions/image/image.h"

#include "replica/error.h"
#include "replica/lean.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

#define TARGETS_MAX 200 /* looked at in one step; each costs a few reads */
#define FORGET_MAX  200 /* deltas, likewise */

struct taking {
    struct replica_volume *volume;
    const struct replica_image *image;
    struct replica_image_progress *progress;
    struct replica_kv_batch *log, *map;
    size_t *reads;
    /* Over this store's map, behind the last target that was dealt with. */
    struct replica_scan versions; /* Its key is NULL after the last one. */
    size_t left;                  /* targets in this step */
};

void replica_image_code(struct replica_codec *c, struct replica_image *image)
{
    if (replica_codec_is_decoding(c))
        *image = (struct replica_image){0};
    replica_codec_begin_up_to(c, 16);
    replica_codec_uint(c, &image->apply_seq, UINT64_MAX);
    replica_codec_require(c, image->apply_seq > 0);
    replica_codec_vector(c, &image->applied);
    replica_totals_code(c, &image->totals);
    replica_codec_uint(c, &image->hlc_high, UINT64_MAX);
    replica_codec_uint(c, &image->last_commit_ms, UINT64_MAX);
    replica_codec_uint(c, &image->floor, UINT64_MAX);
    if (replica_codec_has_more(c, image->ids_from != 0 || image->is_lean || image->has_times))
        replica_codec_uint(c, &image->ids_from, UINT64_MAX);
    if (replica_codec_has_more(c, image->is_lean || image->has_times))
        replica_codec_bool(c, &image->is_lean);
    if (replica_codec_has_more(c, image->has_times))
        replica_codec_bool(c, &image->has_times);
    replica_codec_end(c);
}

void image_code_item(struct replica_codec *c, struct image_item *item)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &item->kind, UINT8_MAX);
    replica_codec_require(c, item->kind == POSITION_MAP || item->kind == POSITION_COMMITS ||
                                 item->kind == POSITION_TIMES);
    replica_codec_bin(c, &item->suffix, &item->suffix_n, REPLICA_IMAGE_POSITION_MAX);
    replica_codec_bin(c, &item->value, &item->value_n, REPLICA_KV_VALUE_MAX);
    replica_codec_end_exact(c);
}

void replica_image_pack(struct replica_buffer *out, const struct replica_image *image)
{
    REPLICA_ENCODE(out, replica_image_code, image);
}

int replica_image_read(struct replica_pack_reader *reader, struct replica_image *ret_image)
{
    return REPLICA_READ(reader, replica_image_code, ret_image);
}

static bool fills(const struct replica_volume *volume, const struct replica_image *image)
{
    return volume->state.is_lean && !image->is_lean;
}

/* Any stored delta that is committed may be stripped. */
static bool covers_stripped(const struct replica_volume_state *state, const struct replica_image *image)
{
    for (size_t i = 0; i < state->stored.n; i++) {
        const struct replica_actor *actor = &state->stored.entries[i].actor;
        const uint64_t seq = replica_vector_get(&image->applied, actor);
        if (seq < state->stored.entries[i].seq && seq < replica_vector_get(&state->committed, actor))
            return false;
    }
    return replica_vector_covers(&image->applied, &state->ordered);
}

bool replica_image_can_begin(const struct replica_volume *volume, const struct replica_image *image)
{
    const struct replica_volume_state *state = &volume->state;
    if (volume->image_seq != 0 || volume->job.active)
        return false;
    if (fills(volume, image))
        return covers_stripped(state, image);
    return state->map_lost ? replica_vector_covers(&image->applied, &state->base) /* the log has the rest */
                           : !replica_vector_covers(&state->applied, &image->applied);
}

/* Forgets stored deltas of ended actors that were never applied: they may never have been committed. If they
 * were, the image has them. Those that are known to be committed stay, because the image may never be completed. */
static int forget_ended(struct replica_volume *volume, uint64_t since, size_t *reads,
                        struct replica_kv_batch *log)
{
    const struct replica_volume_state *state = &volume->state;
    for (size_t i = state->stored.n; i > 0; i--) {
        const struct replica_actor actor = state->stored.entries[i - 1].actor;
        /* Counts as applied, even if the map that showed it was lost. */
        uint64_t ordered = replica_vector_get(&state->ordered, &actor);
        const uint64_t committed = replica_vector_get(&state->committed, &actor);
        const uint64_t kept = committed > ordered ? committed : ordered;
        while (actor.epoch < since && replica_vector_get(&state->stored, &actor) > kept) {
            int rv = replica_volume_forget(volume, &actor, log);
            if (rv != 0)
                return rv;
            if (++*reads >= FORGET_MAX)
                return REPLICA_E_AGAIN;
        }
    }
    return 0;
}

int replica_image_begin(struct replica_volume *volume, const struct replica_image *image,
                        struct replica_image_progress *progress, size_t *reads, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_image(&volume->state.id);
    uint8_t value[8];
    int rv;
    assert(volume->image_seq == 0); /* the parts of a former one are still in the map */
    assert(!volume->job.active);
    /* The order stays until the adoption: views may be at its unapplied places, and the image may be given up. */
    rv = forget_ended(volume, image->applied.since, reads, log);
    replica_volume_write_head(volume, log);
    if (rv != 0)
        return rv;
    if (image->is_lean)
        replica_lean_begin(volume, log);
    memset(progress, 0, sizeof *progress);
    progress->merged = volume->state.totals;
    volume->image_seq = volume->state.applied_seq + 1;
    replica_u64_encode(volume->image_seq, value);
    replica_kv_batch_put(log, key.bytes, key.size, value, sizeof value);
    return 0;
}

void replica_image_discard_unapplied(struct replica_volume *volume)
{
    assert(!replica_volume_is_applying(volume) && !volume->state.map_lost);
    volume->image_seq = volume->state.applied_seq + 1;
}

bool replica_image_is_unfinished(const struct replica_volume *volume)
{
    return volume->image_seq != 0;
}

static bool replaces(const struct replica_image_progress *progress)
{
    return !replica_id_is_zero(&progress->rescue);
}

static int merge(struct taking *taking, const struct replica_version *version, const struct replica_op *op)
{
    struct replica_apply apply = {.apply_seq = taking->volume->image_seq,
                                  .stamp = version->stamp,
                                  .node = version->node,
                                  .time_ms = version->time_ms,
                                  .image = true,
                                  .floor = taking->volume->state.swept_floor,
                                  .replaces = replaces(taking->progress)};
    assert(taking->volume->image_seq != 0); /* so that a restart takes out what is written now */
    if (taking->volume->state.is_lean &&
        replica_lean_omits(&(struct replica_target_name){op->target, op->path, op->object})) {
        if (taking->image->is_lean)
            return REPLICA_E_MALFORMED;
        apply.floor = 0; /* This replica has never had the target, so it has not forgotten a removal. */
        taking->progress->has_removed_trees |= op->tombstone;
    }
    if (apply.replaces) {
        const int rv =
            rewind_keep_content(taking->volume, &taking->progress->rescue, op, apply.apply_seq, taking->log);
        if (rv != 0)
            return rv;
    }
    return replica_map_apply(&taking->volume->map, &apply, op, taking->map, &taking->progress->merged,
                             &taking->progress->run, taking->reads);
}

/* The op reports no times, and asks for no estimate. */
static struct replica_op op_on(const struct replica_target_name *name, const struct replica_version *version)
{
    return (struct replica_op){.target = name->target,
                               .path = name->path,
                               .object = name->object,
                               .base = version->base,
                               .tombstone = version->tombstone,
                               .times.are_given = true,
                               .age_ms =
                                   version->time_ms - replica_min(version->written_ms, version->time_ms),
                               .entry = version->entry};
}

/* A stamp above all that may have been removed and forgotten (up to the floor), and below everything
 * newer. */
static struct replica_stamp removed_by(const struct replica_image *image)
{
    struct replica_stamp stamp = {.hlc = image->floor};
    memset(&stamp.commit, 0xff, sizeof stamp.commit);
    return stamp;
}

/* This store has a target that the image lacks: the giver has removed it, if it is so old that the removal
 * may be forgotten; else the giver never had it, and it stays unless the image replaces the state. */
static int remove_lacking(struct taking *taking, const uint8_t *target, size_t n, const uint8_t *value,
                          size_t value_n)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version version;
    struct replica_op op;
    int rv;
    replica_version_init(&version);
    rv = map_key_parse_target(target, n, text, &name);
    if (rv == 0)
        rv = map_version_decode(value, value_n, &version);
    if (rv == 0 &&
        (replaces(taking->progress) || (!version.tombstone && version.stamp.hlc <= taking->image->floor))) {
        version.base = version.stamp;
        version.tombstone = true;
        version.stamp = replaces(taking->progress) ? REWIND_STAMP : removed_by(taking->image);
        op = op_on(&name, &version);
        rv = merge(taking, &version, &op);
    }
    replica_version_close(&version);
    return rv;
}

static void set_last(struct replica_image_progress *progress, const uint8_t *target, size_t n)
{
    assert(n <= sizeof progress->last);
    memmove(progress->last, target, n);
    progress->last_n = n;
}

static void seek_behind_last(struct taking *taking)
{
    struct map_key seek;
    map_key_start(&seek, 'e', &taking->volume->state.id);
    map_key_append(&seek, taking->progress->last, taking->progress->last_n);
    if (taking->progress->last_n > 0)
        /* A seek behind all versions of this target, whose keys go on with 00. */
        map_key_append(&seek, "\x01", 1);
    replica_scan_seek(&taking->versions, seek.bytes, seek.size);
    replica_scan_next(&taking->versions);
    ++*taking->reads;
}

/* Looks through what is here before a target of the image (NULL: all that is left): the image lacks it.
 * AGAIN: not all of it in this step. */
static int look_before(struct taking *taking, const uint8_t *upto, size_t upto_n)
{
    struct replica_image_progress *progress = taking->progress;
    const struct replica_scan *scan = &taking->versions;
    int rv = scan->rv;
    if ((taking->image->floor == 0 && !replaces(progress)) || REPLICA_MUTANT(KEEP_WHAT_AN_IMAGE_LACKS))
        /* The giver still knows of every removal, so the image has them all. */
        return 0;
    while (rv == 0 && scan->key != NULL) {
        const size_t n = scan->rest_n - MAP_VERSION_SIZE;
        if (n > sizeof progress->last ||
            (upto != NULL && replica_bytes_compare(scan->rest, n, upto, upto_n) >= 0))
            break;
        if (taking->left == 0)
            return REPLICA_E_AGAIN;
        taking->left--;
        if (replica_bytes_compare(scan->rest, n, progress->last, progress->last_n) > 0) {
            rv = remove_lacking(taking, scan->rest, n, scan->value, scan->value_n);
            set_last(progress, scan->rest, n);
        }
        seek_behind_last(taking);
    }
    return rv;
}

/* Spelt as keys are, each target once, in their order: so that a directory's names are one run. */
static bool is_next(const struct replica_image_progress *progress, const struct replica_target_name *name,
                    const uint8_t *suffix, size_t n)
{
    struct map_key key = {.size = 0};
    map_key_append_target(&key, name);
    return key.size == n && memcmp(key.bytes, suffix, n) == 0 &&
           replica_bytes_compare(progress->last, progress->last_n, suffix, n) < 0;
}

/* Errors: MALFORMED. */
static int read_item(const struct replica_image_progress *progress, const uint8_t *suffix, size_t suffix_n,
                     const uint8_t *value, size_t n, char text[REPLICA_PATH_MAX + 1],
                     struct replica_target_name *ret_name, struct replica_version *ret_version)
{
    struct replica_op op;
    int rv = map_key_parse_target(suffix, suffix_n, text, ret_name);
    if (rv == 0)
        rv = map_version_decode(value, n, ret_version);
    if (rv == REPLICA_E_NOMEM)
        return rv;
    if (rv != 0 || replica_stamp_is_zero(&ret_version->stamp) ||
        !is_next(progress, ret_name, suffix, suffix_n))
        return REPLICA_E_MALFORMED;
    op = op_on(ret_name, ret_version);
    if (op.target == REPLICA_TARGET_OBJECT && op.entry.kind != 0)
        /* The removal of an object still has an entry, which must be sound like any other. */
        op.tombstone = false;
    return replica_op_is_sound(&op) ? 0 : REPLICA_E_MALFORMED;
}

/* The giver's winner at one target. */
static int take_version(struct taking *taking, const uint8_t *suffix, size_t suffix_n, const uint8_t *value,
                        size_t n)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version version;
    struct replica_op op;
    int rv;
    replica_version_init(&version);
    rv = read_item(taking->progress, suffix, suffix_n, value, n, text, &name, &version);
    if (rv == 0)
        rv = look_before(taking, suffix, suffix_n);
    if (rv == 0 && version.tombstone && version.stamp.hlc <= taking->image->floor)
        /* The giver may have forgotten a removal that came later than this one. */
        version.stamp = removed_by(taking->image);
    if (rv == 0) {
        op = op_on(&name, &version);
        /* A giver of release 0.7 has no times, but its versions tell when most names came or went. */
        op.times.are_given = taking->image->has_times;
        rv = merge(taking, &version, &op);
    }
    if (rv == 0) {
        if (!version.tombstone)
            map_apply_count(&taking->progress->totals, &name, &version.stamp, &version.entry, true);
        set_last(taking->progress, suffix, suffix_n);
    }
    replica_version_close(&version);
    return rv;
}

/* A commit id, with those of its dots that the image covers: others may never come to be. */
static int take_commit(struct taking *taking, const uint8_t *suffix, size_t suffix_n, const uint8_t *value,
                       size_t n)
{
    struct volume_known known;
    struct replica_id id;
    int rv = 0;
    if (suffix_n != REPLICA_ID_SIZE || volume_ids_decode(value, n, &known) != 0)
        return REPLICA_E_MALFORMED;
    if (REPLICA_MUTANT(IMAGE_WITHOUT_IDS))
        return 0;
    memcpy(id.bytes, suffix, suffix_n);
    ++*taking->reads;
    for (size_t i = 0; i < known.n && rv == 0; i++)
        if (replica_vector_covers_dot(&taking->image->applied, &known.dots[i]))
            rv = volume_ids_add(taking->volume, &id, known.hlc, &known.dots[i], taking->log);
    return rv;
}

static int take_item(struct taking *taking, const struct image_item *item)
{
    if (item->kind == POSITION_MAP)
        return take_version(taking, item->suffix, item->suffix_n, item->value, item->value_n);
    if (item->kind == POSITION_COMMITS)
        return take_commit(taking, item->suffix, item->suffix_n, item->value, item->value_n);

    ++*taking->reads;
    return image_times_take(taking->volume, item, replaces(taking->progress), taking->map);
}

/* Items from progress->offset on. */
static int take_items(struct taking *taking, struct replica_pack_reader *reader)
{
    struct replica_image_progress *progress = taking->progress;
    while (progress->items > 0) {
        struct image_item item;
        int rv;
        if (taking->left == 0)
            return REPLICA_E_AGAIN;
        if (REPLICA_READ(reader, image_code_item, &item) != 0)
            return REPLICA_E_MALFORMED;
        rv = take_item(taking, &item);
        if (rv != 0)
            return rv;
        taking->left--;
        progress->items--;
        progress->offset = reader->offset;
    }
    return replica_pack_reader_finish(reader);
}

/* Where the volume stands with the image. In place of a lost map it lies at the first place, so that views of
 * any snapshot show it, and nothing that comes later. */
static uint64_t place_behind(const struct replica_volume *volume)
{
    return volume->state.map_lost ? volume->state.ordered_seq + 1 : volume->image_seq;
}

/* Behind the last item: what is left here, and the last directory's count. */
static int take_end(struct taking *taking)
{
    struct replica_apply apply = {.apply_seq = taking->volume->image_seq};
    int rv = look_before(taking, NULL, 0);
    if (rv == 0)
        rv = replica_map_apply_end(&taking->volume->map, &apply, &taking->progress->run, taking->map,
                                   taking->reads);
    if (rv == 0)
        replica_volume_mark_map(taking->volume, place_behind(taking->volume), taking->map);
    return rv;
}

int replica_image_take(struct replica_volume *volume, const struct replica_image *image, const uint8_t *part,
                       size_t n, struct replica_image_progress *progress, struct replica_kv_batch *log,
                       struct replica_kv_batch *map, size_t *reads, const uint8_t **ret_next, size_t *ret_n)
{
    struct taking taking = {.volume = volume,
                            .image = image,
                            .progress = progress,
                            .log = log,
                            .map = map,
                            .reads = reads,
                            .left = TARGETS_MAX};
    struct replica_pack_reader reader;
    struct map_key prefix;
    size_t fields, count;
    int rv;
    assert(volume->image_seq != 0);
    replica_pack_reader_init(&reader, part, n);
    replica_pack_read_array(&reader, 2, &fields);
    replica_pack_read_bin(&reader, REPLICA_IMAGE_POSITION_MAX, ret_next, ret_n);
    replica_pack_read_array(&reader, REPLICA_IMAGE_PART_ITEMS, &count);
    if (reader.failed || fields != 2)
        return REPLICA_E_MALFORMED;
    if (progress->offset == 0)
        progress->items = count;
    else
        reader.offset = progress->offset;
    progress->offset = reader.offset;
    map_key_start(&prefix, 'e', &volume->state.id);
    taking.versions = (struct replica_scan)MAP_SCAN(volume->map.kv, prefix, MAP_VERSION_SIZE);
    seek_behind_last(&taking);
    rv = take_items(&taking, &reader);
    if (rv == 0 && *ret_n == 0 && image->has_times && !progress->is_at_times &&
        !REPLICA_MUTANT(IMAGE_WITHOUT_TIMES)) { /* image_times.c */
        static const uint8_t FIRST_TIME[] = {POSITION_TIMES};
        progress->is_at_times = true;
        *ret_next = FIRST_TIME;
        *ret_n = sizeof FIRST_TIME;
    }
    if (rv == 0 && *ret_n == 0)
        rv = take_end(&taking);
    if (rv == 0)
        progress->offset = 0; /* of the next part */
    return replica_scan_end(&taking.versions) != 0 ? taking.versions.rv : rv;
}

/* Checks the result: at least as many entries as the image has, and no more unless this store knew more
 * before. */
static bool is_as_promised(const struct replica_volume *volume, const struct replica_image *image,
                           const struct replica_image_progress *progress)
{
    if (memcmp(progress->totals.state_hash, image->totals.state_hash, REPLICA_HASH_SIZE) != 0 ||
        progress->totals.inodes != image->totals.inodes)
        return false;
    return (!replaces(progress) && !replica_vector_covers(&image->applied, &volume->state.applied)) ||
           memcmp(progress->merged.state_hash, image->totals.state_hash, REPLICA_HASH_SIZE) == 0;
}

static bool is_only_fill(const struct replica_volume *volume, const struct replica_image *image)
{
    const struct replica_volume_state *state = &volume->state;
    return fills(volume, image) && !state->map_lost && state->base_seq == state->applied_seq &&
           volume_places_are_known(volume) && replica_vector_covers(&state->applied, &image->applied);
}

/* A fill that skips no commit keeps the history. Its place counts as a commit of the catalog, which users never see. */
static void summarize_fill(struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_volume_state *state = &volume->state;
    struct replica_delta summary = {
        .volume = state->id, .commit = state->id, .tag.action = REPLICA_TAG_CATALOG};
    volume_places_keep_summary(volume, state->applied_seq, &summary, log);
    volume_bookkeeping_note(volume, &summary);
}

int replica_image_adopt(struct replica_volume *volume, const struct replica_image *image,
                        const struct replica_image_progress *progress, struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_vector applied, stored, committed;
    assert(volume->image_seq != 0);
    assert(progress->items == 0);
    if (!is_as_promised(volume, image, progress))
        return REPLICA_E_MISMATCH;
    const bool skips_late = replica_purge_has_late_delta(volume);
    if (replaces(progress))
        rewind_adopt(volume, log);
    applied = state->applied;
    stored = state->stored;
    committed = state->committed;
    if (replica_vector_join(&applied, &image->applied) != 0 || replica_vector_join(&stored, &applied) != 0 ||
        replica_vector_join(&committed, &applied) != 0)
        return REPLICA_E_TOOBIG;
    const bool keeps_history = !replaces(progress) && is_only_fill(volume, image);
    state->ordered = state->applied = state->base = applied;
    state->stored = stored;
    state->committed = committed;
    state->base_seq = state->ordered_seq = state->applied_seq = volume->order_synced = place_behind(volume);
    if (state->map_lost)
        state->swept_seq = state->applied_seq;
    state->map_lost = false;
    volume_adopt_totals(volume, &progress->merged);
    if (keeps_history)
        summarize_fill(volume, log);
    if (fills(volume, image))
        lean_end(volume, progress->has_removed_trees, log);
    if (image->last_commit_ms > state->last_commit_ms)
        state->last_commit_ms = image->last_commit_ms;
    if (image->hlc_high > state->hlc_high)
        state->hlc_high = image->hlc_high;
    replica_volume_settle(volume);
    /* Removals that the giver has forgotten are not known here, either. */
    if (image->floor > state->swept_floor)
        state->swept_floor = image->floor;
    const uint64_t forgotten_hlc = image->ids_from == 0 ? image->floor : image->ids_from - 1;
    if (forgotten_hlc > volume->forgotten_hlc && !REPLICA_MUTANT(IMAGE_WITHOUT_FORGOTTEN))
        volume->forgotten_hlc = forgotten_hlc;
    volume->cleaning = true;
    purge_note_image(volume, skips_late, log);
    volume_history_write(volume, log);
    replica_volume_write_head(volume, log);
    replica_image_drop(volume, log);
    replica_volume_checkpoint_take(volume);
    return replica_volume_checkpoint_write(volume, log);
}
