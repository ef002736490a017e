/* The import of an archive. `stage` is the kind of the items that it has come to (enum archive_kind), and only rises.
 *
 * A time within the snapshot selects a prefix of its places. That is a state which the volume really had, and it differs
 * from the cut at that time only by commits that were in flight then. The catalog is always imported completely, because it
 * describes the bucket as it is now. */
#include "replica/archive_import.h"

#include "metadata/map/map_filter.h"
#include "replica/error.h"
#include "replica/hlc.h"
#include "replica/merkle.h"
#include "replica/mutant.h"
#include "versions/archive/archive.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ITEMS_MAX    500 /* The work of one step, in versions or ops. */
#define COMMIT_COST  10  /* A commit, or a version that needs a read, counts as so many. */
#define CHUNKS_MAX   ((size_t)(REPLICA_OPS_SIZE_MAX / REPLICA_CHUNK_SIZE))
#define PART_TARGETS (REPLICA_ARCHIVE_PART_SIZE / 128) /* An op or a version takes about 128 bytes. */

struct replica_archive_import {
    struct replica_archive_import_options options;
    enum archive_kind stage;
    size_t offset; /* in the current part; 0: its header is next */
    struct archive_item item;
    struct archive_snapshot snapshot;
    uint64_t seq;         /* places that the volume has so far */
    uint64_t expired_seq; /* All commits up to this place are at or below archive.oldest. */
    uint64_t last_commit_ms;
    bool has_user_commit;
    /* The op list of the next commit */
    struct replica_buffer ops;
    uint64_t ops_n;
    size_t last_op_offset;
    struct replica_hash chunks[CHUNKS_MAX];
    uint32_t hashed, stored; /* chunks of a list that becomes a content */
};

struct step {
    struct replica_archive_import *import;
    struct replica_volume *volume;
    struct replica_kv_batch *log, *map;
    size_t items;
};

static struct replica_stamp last_stamp_of(uint64_t time_ms)
{
    const bool is_beyond_all = time_ms >= replica_hlc_to_ms(UINT64_MAX);
    return volume_places_last_stamp(is_beyond_all ? UINT64_MAX : replica_hlc_from_ms(time_ms + 1) - 1);
}

bool replica_archive_import_retains(const struct replica_archive *archive, uint64_t time_ms)
{
    return archive->oldest.hlc <= last_stamp_of(time_ms).hlc;
}

uint64_t replica_archive_import_part_at(const struct replica_archive *archive, uint64_t position)
{
    assert(position < archive->parts_n);
    if (position < archive->snapshot_n)
        return archive->snapshot_first + position;
    return position - archive->snapshot_n < archive->snapshot_first ? position - archive->snapshot_n
                                                                    : position;
}

int replica_archive_import_new(const struct replica_archive_import_options *options,
                               struct replica_archive_import **ret_import)
{
    struct replica_archive_import *import = calloc(1, sizeof *import);
    assert(replica_archive_import_retains(&options->archive, options->until_ms));
    if (import == NULL)
        return REPLICA_E_NOMEM;
    import->options = *options;
    *ret_import = import;
    return 0;
}

void replica_archive_import_destroy(struct replica_archive_import **import)
{
    if (*import == NULL)
        return;
    archive_snapshot_close(&(*import)->snapshot);
    replica_version_close(&(*import)->item.version.version);
    replica_buffer_close(&(*import)->ops);
    free(*import);
    *import = NULL;
}

static bool is_wanted(const struct replica_archive_import *import, const struct replica_delta *commit)
{
    return commit->tag.action == REPLICA_TAG_CATALOG ||
           (commit->stamp_hlc <= last_stamp_of(import->options.until_ms).hlc &&
            import->snapshot.kept_places == import->snapshot.places_n);
}

/* Gives a commit the next place. */
static void place_commit(struct replica_archive_import *import, const struct replica_stamp *stamp)
{
    if (import->expired_seq == import->seq &&
        replica_stamp_compare(stamp, &import->options.archive.oldest) <= 0)
        import->expired_seq++;
    import->seq++;
}

/* The history goes on expiring as it would have in the former volume. */
static void note_time(struct step *step, uint64_t hlc)
{
    volume_history_note_time_at(step->volume, step->import->seq, replica_hlc_to_ms(hlc),
                                step->import->options.times_ms, step->log);
}

/* The snapshot */

static int take_start(struct step *step, const struct replica_stamp *stamp)
{
    struct replica_archive_import *import = step->import;
    if (import->seq > 0)
        return REPLICA_E_MALFORMED;
    import->snapshot.places_n = import->snapshot.kept_places = 1;
    import->has_user_commit = !replica_stamp_is_zero(stamp);
    place_commit(import, stamp);
    volume_places_begin_with(step->volume, stamp, step->log);
    return 0;
}

/* The commit gets the dot that it would have had in this volume's log. */
static int take_place(struct step *step, struct replica_delta *commit)
{
    struct replica_archive_import *import = step->import;
    const struct replica_stamp stamp = replica_delta_stamp(commit);
    const bool is_kept =
        is_wanted(import, commit) && import->snapshot.kept_places == import->snapshot.places_n;
    import->snapshot.places_n++;
    step->items += COMMIT_COST;
    if (!is_kept)
        return 0;
    import->snapshot.kept_places++;
    import->last_commit_ms = commit->time_ms;
    import->has_user_commit = import->has_user_commit || commit->tag.action != REPLICA_TAG_CATALOG;
    place_commit(import, &stamp);
    note_time(step, stamp.hlc);
    commit->volume = step->volume->state.id;
    commit->dot = (struct replica_dot){.actor = import->options.actor, .seq = import->seq};
    volume_places_keep_summary(step->volume, import->seq, commit, step->log);
    return volume_ids_add(step->volume, &commit->commit, commit->stamp_hlc, &commit->dot, step->log);
}

static int take_version(struct step *step, const struct archive_item *item)
{
    struct archive_snapshot *snapshot = &step->import->snapshot;
    struct replica_volume_state *state = &step->volume->state;
    if (item->place > snapshot->places_n)
        return REPLICA_E_MALFORMED;
    if (item->place > snapshot->kept_places)
        return 0;
    if (item->version.version.stamp.hlc > state->hlc_high)
        state->hlc_high = item->version.version.stamp.hlc;
    if (!REPLICA_MUTANT(IMPORT_IGNORE_SNAPSHOT))
        (void)map_filter_add(step->volume->imported, &item->version.name);
    if (item->kind == ARCHIVE_WINNER)
        return archive_snapshot_add_winner(snapshot, &step->volume->map, item, step->map);
    step->items += COMMIT_COST;
    return archive_snapshot_add_loser(snapshot, &step->volume->map, item, step->map);
}

/* The checkpoint is written before the map is durable. The map gets its mark only with the next delta, so after a crash
 * the map counts as lost. */
static int adopt_snapshot(struct step *step)
{
    const struct replica_archive_import *import = step->import;
    struct replica_volume *volume = step->volume;
    struct replica_volume_state *state = &volume->state;
    (void)replica_vector_set(&state->base, &import->options.actor, import->seq);
    state->stored = state->committed = state->ordered = state->applied = state->base;
    state->base_seq = state->ordered_seq = state->applied_seq = volume->order_synced = import->seq;
    volume_adopt_totals(volume, &import->snapshot.totals);
    state->last_commit_ms = import->last_commit_ms;
    purge_note_image(volume, false, step->log);
    replica_volume_write_head(volume, step->log);
    replica_volume_checkpoint_take(volume);
    return replica_volume_checkpoint_write(volume, step->log);
}

/* Returns AGAIN if the map has to show this step's records first. */
static int enter_stage(struct step *step, enum archive_kind kind)
{
    struct replica_archive_import *import = step->import;
    const enum archive_kind stage = kind < ARCHIVE_OPS ? kind : ARCHIVE_OPS;
    const bool has_snapshot = import->snapshot.places_n > 0;
    int rv;
    if (stage < import->stage || (stage > ARCHIVE_START && stage < ARCHIVE_OPS && !has_snapshot))
        return REPLICA_E_MALFORMED;
    if (import->stage == ARCHIVE_WINNER && stage > ARCHIVE_WINNER) {
        import->stage = ARCHIVE_LOSER;
        rv = archive_snapshot_end_winners(&import->snapshot, &step->volume->map, step->map);
        return rv != 0 ? rv : REPLICA_E_AGAIN;
    }
    rv = has_snapshot && import->stage < ARCHIVE_OPS && stage == ARCHIVE_OPS ? adopt_snapshot(step) : 0;
    import->stage = stage;
    return rv;
}

/* Commits */

static int take_ops(struct step *step, const uint8_t *ops, size_t size)
{
    struct replica_archive_import *import = step->import;
    struct replica_pack_reader reader;
    struct replica_op op, last;
    if (size > REPLICA_OPS_SIZE_MAX - import->ops.size)
        return REPLICA_E_MALFORMED;
    if (replica_buffer_append(&import->ops, ops, size) != 0)
        return REPLICA_E_NOMEM;
    replica_pack_reader_init(&reader, import->ops.data, import->ops.size);
    reader.offset = import->last_op_offset;
    if (import->ops_n > 0 && replica_op_read(&reader, &last) != 0)
        return REPLICA_E_MALFORMED;
    for (; reader.offset < reader.size; last = op, import->ops_n++, step->items++) {
        import->last_op_offset = reader.offset;
        if (replica_op_read(&reader, &op) != 0 || (import->ops_n > 0 && replica_op_compare(&last, &op) >= 0))
            return REPLICA_E_MALFORMED;
    }
    return 0;
}

static int write_chunk(struct replica_archive_import *import, struct replica_contents *contents,
                       const struct replica_buffer *ops, const struct replica_content_id *id)
{
    const uint32_t chunk = import->stored++;
    int rv = chunk == 0 ? replica_contents_begin(contents, id) : 0;
    if (rv == 0 && chunk == 0 && import->hashed > 1)
        rv = replica_contents_write(contents, id, (struct replica_piece){REPLICA_PIECE_PAGE, 0},
                                    import->chunks, import->hashed * sizeof *import->chunks);
    if (rv == 0)
        rv = replica_contents_write(contents, id, (struct replica_piece){REPLICA_PIECE_CHUNK, chunk},
                                    ops->data + chunk * REPLICA_CHUNK_SIZE,
                                    replica_merkle_chunk_size(id->length, chunk));
    if (rv != 0)
        replica_contents_end(contents, id);
    return rv;
}

/* Makes a content of a long op list, one chunk in each step: AGAIN until 0. */
static int store_ops(struct step *step, const struct replica_buffer *ops, struct replica_delta *commit)
{
    struct replica_archive_import *import = step->import;
    struct replica_content_id *id = &commit->ops_content;
    const uint32_t chunks = replica_merkle_chunks(ops->size);
    struct replica_hash root;
    int rv;
    if (import->hashed < chunks) {
        replica_merkle_chunk(ops->data + import->hashed * REPLICA_CHUNK_SIZE,
                             replica_merkle_chunk_size(ops->size, import->hashed),
                             &import->chunks[import->hashed]);
        import->hashed++;
        return REPLICA_E_AGAIN;
    }
    replica_merkle_fold(import->chunks, chunks, &root);
    memcpy(id->root, root.bytes, sizeof id->root);
    id->length = ops->size;
    if (import->stored == 0)
        replica_volume_need(step->volume, &commit->commit, id, step->log);
    if (replica_contents_state(step->volume->contents, id) >= REPLICA_CONTENTS_FILLED) {
        import->hashed = import->stored = 0;
        return 0;
    }
    rv = import->stored < chunks ? write_chunk(import, step->volume->contents, ops, id) : REPLICA_E_IO;
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

static int mint(struct step *step, const struct replica_buffer *ops, struct replica_delta *commit)
{
    struct replica_volume *volume = step->volume;
    const struct replica_stamp stamp = replica_delta_stamp(commit);
    struct replica_buffer proposal = {.size = 0}, record = {.size = 0};
    const bool is_inline = ops->size <= REPLICA_DELTA_INLINE_MAX;
    struct replica_dot dot;
    bool has_risen;
    int rv = is_inline ? 0 : store_ops(step, ops, commit);
    if (rv != 0)
        return rv;
    commit->volume = volume->state.id;
    commit->ops = is_inline ? ops->data : NULL;
    commit->ops_size = ops->size;
    replica_delta_pack(&proposal, commit);
    rv = proposal.failed ? REPLICA_E_NOMEM
                         : replica_volume_mint(volume, &step->import->options.actor, proposal.data,
                                               proposal.size, stamp.hlc, step->log, &dot, &record);
    if (rv == 0)
        rv = replica_volume_commit(volume, &volume->state.stored, step->log, &has_risen);
    place_commit(step->import, &stamp);
    replica_buffer_close(&proposal);
    replica_buffer_close(&record);
    return rv;
}

static int take_commit(struct step *step, struct replica_delta *commit)
{
    struct replica_archive_import *import = step->import;
    if (import->ops_n == 0 || import->ops_n != commit->op_count)
        return REPLICA_E_MALFORMED;
    if (is_wanted(import, commit)) {
        const int rv = mint(step, &import->ops, commit);
        if (rv != 0)
            return rv;
        import->has_user_commit = import->has_user_commit || commit->tag.action != REPLICA_TAG_CATALOG;
        note_time(step, commit->stamp_hlc);
    }
    step->items += COMMIT_COST;
    replica_buffer_clear(&import->ops);
    import->ops_n = import->last_op_offset = 0;
    return 0;
}

/* After AGAIN the item is read once more. */
static int take_item(struct step *step, struct archive_item *item)
{
    const int rv = enter_stage(step, item->kind);
    if (rv != 0)
        return rv;
    switch (item->kind) {
    case ARCHIVE_START:
        return take_start(step, &item->start);
    case ARCHIVE_PLACE:
        return take_place(step, &item->commit);
    case ARCHIVE_WINNER:
    case ARCHIVE_LOSER:
        return take_version(step, item);
    case ARCHIVE_OPS:
        return take_ops(step, item->ops, item->ops_size);
    case ARCHIVE_COMMIT:
        return take_commit(step, &item->commit);
    }
    return 0;
}

int replica_archive_import_part(struct replica_archive_import *import, struct replica_volume *volume,
                                const uint8_t *part, size_t n, size_t *reads, struct replica_kv_batch *log,
                                struct replica_kv_batch *map)
{
    struct step step = {.import = import, .volume = volume, .log = log, .map = map};
    struct replica_pack_reader reader;
    int rv;
    assert(import->seq > 0 || volume->state.stored.n == 0); /* The volume was empty. */
    /* Locations have random names, so looking each one up would take longer the more the map grows. */
    if (volume->imported == NULL &&
        map_filter_new(import->options.archive.parts_n * PART_TARGETS, &volume->imported) != 0)
        return REPLICA_E_NOMEM;
    replica_pack_reader_init(&reader, part, n);
    reader.offset = import->offset;
    rv = import->offset == 0 ? archive_read_header(&reader) : 0;
    for (; rv == 0 && reader.offset < n; step.items++) {
        import->offset = reader.offset;
        rv = step.items < ITEMS_MAX ? archive_read_item(&reader, &import->item) : REPLICA_E_AGAIN;
        if (rv == 0)
            rv = take_item(&step, &import->item);
    }
    if (rv == 0)
        import->offset = 0;
    *reads += step.items / COMMIT_COST;
    return log->failed || map->failed ? REPLICA_E_NOMEM : rv;
}

void replica_archive_import_extend(struct replica_archive_import *import,
                                   const struct replica_archive *archive)
{
    assert(replica_archive_import_retains(archive, import->options.until_ms));
    import->options.archive = *archive;
}

bool replica_archive_import_is_too_early(const struct replica_archive_import *import)
{
    return import->options.until_ms != REPLICA_ARCHIVE_NEWEST && !import->has_user_commit;
}

int replica_archive_import_end_parts(struct replica_archive_import *import, struct replica_volume *volume,
                                     struct replica_kv_batch *log, struct replica_kv_batch *map)
{
    struct step step = {.import = import, .volume = volume, .log = log, .map = map};
    return import->ops_n > 0 ? REPLICA_E_MALFORMED : enter_stage(&step, ARCHIVE_OPS);
}

int replica_archive_import_seal(struct replica_archive_import *import, struct replica_volume *volume,
                                const struct replica_id *commit, const struct replica_op_list *list,
                                struct replica_kv_batch *log)
{
    const uint64_t cut_hlc = import->options.archive.stamp.hlc;
    const uint64_t hlc = (volume->state.hlc_high > cut_hlc ? volume->state.hlc_high : cut_hlc) + 1;
    struct step step = {.import = import, .volume = volume, .log = log};
    struct replica_delta delta = {.commit = *commit,
                                  .node = volume->store,
                                  .time_ms = replica_hlc_to_ms(hlc),
                                  .op_count = list->op_count,
                                  .tag = list->tag,
                                  .stamp_hlc = hlc};
    assert(import->stage == ARCHIVE_OPS);
    assert(list->op_count > 0);
    return mint(&step, &list->bytes, &delta);
}

static int stop_at_name(void *context, struct replica_path path)
{
    (void)context;
    (void)path;
    return 1;
}

/* A retained version was written after the history's beginning, or is part of its first or last state. */
int replica_archive_import_refers(const struct replica_archive_import *import,
                                  const struct replica_volume *volume,
                                  const struct replica_content_id *content, size_t *reads, bool *ret_retains)
{
    const struct replica_map *map = &volume->map;
    uint8_t prefix[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE] = {'r'};
    struct replica_scan scan = REPLICA_SCAN(map->kv, prefix, sizeof prefix, .rest_min = REPLICA_STAMP_SIZE);
    replica_content_id_encode(content, prefix + 1);
    memcpy(prefix + 1 + REPLICA_CONTENT_ID_SIZE, map->volume.bytes, REPLICA_ID_SIZE);
    while (replica_scan_next(&scan)) {
        struct replica_stamp stamp;
        replica_stamp_decode(scan.key + scan.key_n - REPLICA_STAMP_SIZE, &stamp);
        scan.rv = stamp.hlc > import->options.archive.oldest.hlc;
    }
    int rv = replica_scan_end(&scan);
    if (rv == 0)
        rv = map_reference_names_at(map->kv, 'r', map, import->expired_seq, content, stop_at_name, NULL);
    if (rv == 0)
        rv = replica_map_reference_current_names(map, content, stop_at_name, NULL);
    *reads += 3;
    if (rv >= 0)
        *ret_retains = rv > 0;
    return rv > 0 ? 0 : rv;
}

int replica_archive_import_finish(const struct replica_archive_import *import, struct replica_volume *volume,
                                  struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    int rv;
    assert(state->checkpoint_seq == import->seq);
    map_filter_destroy(&volume->imported);
    state->swept_seq = volume->swept_contents_seq = import->expired_seq;
    volume->sweep_unfinished = import->expired_seq > 0;
    volume->horizon.expired_hlc = import->options.archive.oldest.hlc;
    volume_history_write(volume, log);
    volume_horizon_write(volume, log);
    rv = replica_volume_hold_all(volume, &state->applied);
    /* Otherwise a restart would have to learn the volume, and would give up its history. */
    replica_volume_set_durable(volume, &state->held);
    replica_volume_write_head(volume, log);
    return rv;
}
