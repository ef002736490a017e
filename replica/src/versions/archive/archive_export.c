/* The export of a base or an increment.
 *
 *   a base         PLANNING ──▶ COMMITS ──▶ PLACES ──▶ WINNERS ──▶ LOSERS ──▶ HORIZON ──▶ DONE
 *   an increment                COMMITS ─────────────────────────────────────▶ HORIZON ──▶ DONE
 *
 * The commits come first, because the log may be truncated while a large map is scanned. A sweep may also remove versions
 * meanwhile, so the beginning of the retained history is determined last. */
#include "versions/archive/archive.h"

#include "metadata/catalog/catalog.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

#define PLACES_MAX  100  /* Places walked in one step; each costs two reads. */
#define RECORDS_MAX 1000 /* Versions, or ops, examined in one step. */
#define RECORD_COST 4    /* So many records in a row cost about as much as one read. */
_Static_assert(RECORDS_MAX <= REPLICA_ARCHIVE_CONTENTS_MAX, "each record reports at most one content");

enum phase { NEW, PLANNING, COMMITS, PLACES, WINNERS, LOSERS, HORIZON, DONE };

/* Which ops of a commit are exported. */
enum selection { NOTHING, ALL, ADDITIONS, REMOVALS };

struct replica_archive_export {
    enum phase phase;
    bool is_base;
    struct replica_archive previous, archive;
    uint64_t seq; /* the last place that the current phase has dealt with */
    /* The snapshot has the places up to snapshot_seq. Those up to start_seq become its place 1. */
    uint64_t start_seq, snapshot_seq;
    struct replica_stamp start_stamp;
    struct replica_buffer part;
    bool part_has_ended;
    /* COMMITS: the commit at the next place, unless selection is NOTHING */
    enum selection selection;
    struct replica_buffer record, list;
    struct replica_delta commit;
    size_t offset;
    uint64_t ops_n;
    struct replica_op last_op; /* before offset */
    /* WINNERS, LOSERS */
    struct map_key position; /* the next key; empty at first */
    struct map_key finished; /* Older versions of this target are left out. */
};

struct step {
    struct replica_archive_export *export;
    const struct replica_volume *volume;
    replica_archive_content_fn *visit;
    void *context;
    size_t *reads;
    size_t places, records; /* examined in this step */
};

int replica_archive_export_new(const struct replica_stamp *cut, const struct replica_archive *previous,
                               struct replica_archive_export **ret_export)
{
    struct replica_archive_export *export = calloc(1, sizeof *export);
    if (export == NULL)
        return REPLICA_E_NOMEM;
    export->is_base = previous == NULL;
    if (previous != NULL)
        export->archive = export->previous = *previous;
    export->archive.stamp = *cut;
    *ret_export = export;
    return 0;
}

void replica_archive_export_destroy(struct replica_archive_export **export)
{
    if (*export == NULL)
        return;
    replica_buffer_close(&(*export)->part);
    replica_buffer_close(&(*export)->record);
    replica_buffer_close(&(*export)->list);
    free(*export);
    *export = NULL;
}

static struct replica_buffer *open_part(struct replica_archive_export *export)
{
    if (export->part.size == 0)
        archive_pack_header(&export->part);
    return &export->part;
}

static bool may_go_on(const struct step *step)
{
    return step->places < PLACES_MAX && step->records < RECORDS_MAX && !step->export->part_has_ended &&
           step->export->part.size < REPLICA_ARCHIVE_PART_SIZE;
}

static bool is_within(const struct replica_delta *commit, const struct replica_stamp *cut)
{
    const struct replica_stamp stamp = replica_delta_stamp(commit);
    return replica_stamp_compare(&stamp, cut) <= 0;
}

static int read_place(struct step *step, uint64_t seq)
{
    step->places++;
    *step->reads += 2;
    return volume_places_read(step->volume, seq, &step->export->record, &step->export->commit);
}

static int report_content(const struct step *step, const struct replica_entry *entry)
{
    const bool has_content = entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT &&
                             entry->blob.content.length > 0;
    return has_content && step->visit != NULL ? step->visit(step->context, &entry->blob.content) : 0;
}

/* The beginning */

static int begin_increment(struct replica_archive_export *export, const struct replica_volume *volume)
{
    const struct replica_archive *previous = &export->previous;
    if (!replica_id_equal(&previous->store, &volume->store) ||
        !replica_id_equal(&previous->volume, &volume->state.id) ||
        replica_stamp_compare(&previous->stamp, &export->archive.stamp) > 0 ||
        previous->end_seq > volume->state.ordered_seq)
        return REPLICA_E_EXPIRED;
    if (previous->end_seq > volume->state.applied_seq)
        return REPLICA_E_BUSY;
    export->seq = previous->prefix_seq;
    export->phase = COMMITS;
    return 0;
}

static int begin_base(struct replica_archive_export *export, const struct replica_volume *volume)
{
    const struct volume_places *places = &volume->places;
    if (places->start_seq > volume->state.applied_seq || places->start_seq < volume->fill_seq)
        return REPLICA_E_BUSY;
    if (replica_stamp_compare(&places->start_stamp, &export->archive.stamp) > 0)
        return REPLICA_E_EXPIRED;
    export->archive.volume = volume->state.id;
    export->archive.store = volume->store;
    export->seq = export->snapshot_seq = export->start_seq = places->start_seq;
    export->start_stamp = places->start_stamp;
    export->phase = PLANNING;
    return 0;
}

static int begin(struct step *step)
{
    step->export->archive.end_seq = step->volume->state.applied_seq;
    return step->export->is_base ? begin_base(step->export, step->volume)
                                 : begin_increment(step->export, step->volume);
}

/* The snapshot reaches up to the last place whose op list is not here. */
static int plan(struct step *step)
{
    struct replica_archive_export *export = step->export;
    const struct replica_delta *commit = &export->commit;
    int rv;
    if (export->seq == export->archive.end_seq) {
        if (export->snapshot_seq < step->volume->state.base_seq)
            export->snapshot_seq = step->volume->state.base_seq;
        export->seq = export->archive.prefix_seq = export->snapshot_seq;
        export->phase = COMMITS;
        return export->snapshot_seq > export->archive.end_seq ? REPLICA_E_EXPIRED : 0;
    }
    if (++export->seq <= step->volume->state.base_seq) {
        export->seq = step->volume->state.base_seq < export->archive.end_seq ? step->volume->state.base_seq
                                                                             : export->archive.end_seq;
        return 0;
    }
    rv = read_place(step, export->seq);
    if (rv == 0 && commit->ops == NULL &&
        replica_contents_state(step->volume->contents, &commit->ops_content) < REPLICA_CONTENTS_FILLED)
        export->snapshot_seq = export->seq;
    return rv;
}

/* Commits */

/* A catalog commit beyond the cut is exported in two halves: its additions at once, and the rest when a cut reaches it. */
static enum selection select_ops(const struct replica_archive_export *export, uint64_t seq)
{
    const bool is_catalog = export->commit.tag.action == REPLICA_TAG_CATALOG;
    const bool was_examined = seq <= export->previous.end_seq;
    if (was_examined && is_within(&export->commit, &export->previous.stamp))
        return NOTHING;
    if (is_within(&export->commit, &export->archive.stamp))
        return is_catalog && was_examined ? REMOVALS : ALL;
    return is_catalog && !was_examined ? ADDITIONS : NOTHING;
}

/* An op may have lost against a removal that came before the retained history, and that the map has forgotten since.
 * Without that removal in the archive, the op would win. */
static int has_lost_to_forgotten_removal(struct step *step, const struct replica_op *op, bool *ret_has_lost)
{
    const struct replica_archive_export *export = step->export;
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct replica_version current;
    int rv;
    *ret_has_lost = false;
    if (op->tombstone || export->commit.stamp_hlc > step->volume->state.swept_floor ||
        !is_within(&export->commit, &export->start_stamp))
        return 0;
    replica_version_init(&current);
    rv = replica_map_get(&step->volume->map, &name, MAP_NOW, &current);
    *ret_has_lost = rv == REPLICA_E_NOTFOUND;
    replica_version_close(&current);
    step->records += RECORD_COST;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int is_selected(struct step *step, const struct replica_op *op, bool *ret_is_selected)
{
    const enum catalog_change change = catalog_change_of(op);
    const enum selection selection = step->export->selection;
    bool has_lost;
    const int rv = has_lost_to_forgotten_removal(step, op, &has_lost);
    *ret_is_selected = !has_lost && change != CATALOG_CHANGE_MARK &&
                       (selection == ALL || (selection == ADDITIONS) == (change == CATALOG_CHANGE_ADDITION));
    return rv;
}

/* Exports one item of OPS. Like every replica, it takes an op list that is not sound to end at its fault. */
static int add_ops(struct step *step, struct replica_pack_reader *reader)
{
    struct replica_archive_export *export = step->export;
    struct replica_buffer ops = {.size = 0};
    int rv = 0;
    for (size_t n = 0; rv == 0 && reader->offset < reader->size && n < ARCHIVE_OPS_COUNT &&
                       ops.size < ARCHIVE_OPS_SIZE && step->records < RECORDS_MAX;
         n++, step->records++) {
        const size_t offset = reader->offset;
        struct replica_op op;
        bool is_wanted = false;
        if (replica_op_read(reader, &op) != 0 ||
            (offset > 0 && replica_op_compare(&export->last_op, &op) >= 0)) {
            reader->offset = reader->size;
            break;
        }
        export->last_op = op;
        rv = is_selected(step, &op, &is_wanted);
        if (rv != 0 || !is_wanted)
            continue;
        replica_buffer_append(&ops, reader->data + offset, reader->offset - offset);
        export->ops_n++;
        rv = report_content(step, &op.entry);
    }
    if (ops.size > 0 || ops.failed)
        archive_pack_ops(open_part(export), &ops);
    replica_buffer_close(&ops);
    return rv;
}

static int continue_commit(struct step *step)
{
    struct replica_archive_export *export = step->export;
    const bool is_inline = export->commit.ops != NULL;
    struct replica_pack_reader reader;
    int rv;
    if (!is_inline && export->list.size < export->commit.ops_content.length) {
        rv = replica_delta_ops_some(&export->commit, step->volume->contents, &export->list, &reader.data,
                                    &reader.size);
        step->records = RECORDS_MAX;
        return rv == REPLICA_E_AGAIN ? 0 : rv == REPLICA_E_ABSENT ? REPLICA_E_EXPIRED : rv;
    }
    replica_pack_reader_init(&reader, is_inline ? export->commit.ops : export->list.data,
                             is_inline ? export->commit.ops_size : export->list.size);
    reader.offset = export->offset;
    rv = add_ops(step, &reader);
    export->offset = reader.offset;
    if (rv != 0 || reader.offset < reader.size)
        return rv;
    export->commit.op_count = export->ops_n;
    if (export->ops_n > 0)
        archive_pack_commit(open_part(export), ARCHIVE_COMMIT, &export->commit);
    replica_buffer_close(&export->list);
    export->selection = NOTHING;
    return 0;
}

/* The snapshot begins with a part of its own, because it is imported first. */
static void end_commits(struct replica_archive_export *export)
{
    if (export->snapshot_seq == 0) {
        export->phase = HORIZON;
    } else if (export->part.size > 0) {
        export->part_has_ended = true;
    } else {
        export->archive.snapshot_first = export->archive.parts_n;
        archive_pack_start(open_part(export), &export->start_stamp);
        export->seq = export->start_seq;
        export->phase = PLACES;
    }
}

static int add_commits(struct step *step)
{
    struct replica_archive_export *export = step->export;
    int rv;
    if (export->selection != NOTHING)
        return continue_commit(step);
    if (export->seq == export->archive.end_seq) {
        end_commits(export);
        return 0;
    }
    rv = export->seq < step->volume->state.base_seq ? REPLICA_E_EXPIRED : read_place(step, export->seq + 1);
    if (rv != 0)
        return rv;
    if (export->archive.prefix_seq == export->seq && is_within(&export->commit, &export->archive.stamp))
        export->archive.prefix_seq++;
    export->selection = select_ops(export, ++export->seq);
    export->offset = export->ops_n = 0;
    return 0;
}

/* The snapshot */

static int add_place(struct step *step)
{
    struct replica_archive_export *export = step->export;
    int rv;
    if (export->seq == export->snapshot_seq) {
        export->phase = WINNERS;
        return 0;
    }
    rv = read_place(step, ++export->seq);
    if (rv == 0 && !is_within(&export->commit, &export->archive.stamp))
        rv = REPLICA_E_EXPIRED;
    if (rv == 0)
        archive_pack_commit(open_part(export), ARCHIVE_PLACE, &export->commit);
    return rv;
}

/* The catalog has no history: its current entries lie at place 1. */
static int add_version(struct step *step, const struct replica_scan *scan, uint64_t seq,
                       struct cut_item *item)
{
    struct replica_archive_export *export = step->export;
    bool is_catalog, is_oldest;
    int rv = map_key_parse_target(item->target.bytes, item->target.size, item->text, &item->name);
    if (rv == 0)
        rv = map_version_decode(scan->value, scan->value_n, &item->version);
    if (rv != 0)
        return rv;
    is_catalog = item->name.target == REPLICA_TARGET_PATH && replica_catalog_has_path(item->name.path);
    is_oldest = is_catalog || seq <= export->start_seq;
    export->finished.size = 0;
    if (is_oldest)
        map_key_append(&export->finished, item->target.bytes, item->target.size);
    if ((is_oldest && export->phase == LOSERS) || (is_catalog && item->version.tombstone))
        return 0;
    archive_pack_version(open_part(export), export->phase == WINNERS ? ARCHIVE_WINNER : ARCHIVE_LOSER,
                         is_oldest ? 1 : seq - export->start_seq + 1, &item->name, &item->version);
    return report_content(step, &item->version.entry);
}

/* Returns AGAIN if the step ends before the last record. */
static int scan_versions(struct step *step, struct cut_item *item)
{
    struct replica_archive_export *export = step->export;
    struct map_key prefix;
    map_key_start(&prefix, export->phase == WINNERS ? 'e' : 'f', &step->volume->state.id);
    struct replica_scan scan = MAP_SCAN(step->volume->map.kv, prefix, MAP_VERSION_SIZE,
                                        .from = export->position.bytes, .from_n = export->position.size);
    for (; replica_scan_next(&scan); step->records++) {
        const uint64_t seq = ~map_key_number(&scan);
        scan.rv = scan.key_n > sizeof prefix.bytes ? REPLICA_E_CORRUPT
                  : may_go_on(step)                ? 0
                                                   : REPLICA_E_AGAIN;
        if (scan.rv == REPLICA_E_AGAIN)
            map_key_set(&export->position, scan.key, scan.key_n);
        if (scan.rv != 0)
            break;
        map_key_set(&item->target, scan.rest, scan.rest_n - MAP_VERSION_SIZE);
        if (seq <= export->snapshot_seq &&
            replica_bytes_compare(item->target.bytes, item->target.size, export->finished.bytes,
                                  export->finished.size) != 0)
            scan.rv = add_version(step, &scan, seq, item);
    }
    return replica_scan_end(&scan);
}

static int add_versions(struct step *step)
{
    struct replica_archive_export *export = step->export;
    struct cut_item item;
    replica_version_init(&item.version);
    const int rv = scan_versions(step, &item);
    replica_version_close(&item.version);
    if (rv == 0) {
        export->position.size = export->finished.size = 0;
        export->phase = export->phase == WINNERS ? LOSERS : HORIZON;
    }
    return rv == REPLICA_E_AGAIN && !may_go_on(step) ? 0 : rv;
}

/* The end */

static void raise_oldest(struct replica_archive *archive, uint64_t seq, const struct replica_stamp *stamp)
{
    archive->oldest_seq = seq;
    if (replica_stamp_compare(stamp, &archive->oldest) > 0)
        archive->oldest = replica_stamp_compare(stamp, &archive->stamp) < 0 ? *stamp : archive->stamp;
}

/* Finds the highest stamp among the places whose states are no longer whole. */
static int find_horizon(struct step *step)
{
    struct replica_archive_export *export = step->export;
    struct replica_archive *archive = &export->archive;
    const struct replica_volume *volume = step->volume;
    struct replica_stamp stamp;
    int rv;
    if (export->snapshot_seq > 0 && volume_sweep_reach(volume) > archive->prefix_seq)
        return REPLICA_E_EXPIRED;
    if (archive->oldest_seq < volume->places.start_seq)
        raise_oldest(archive, volume->places.start_seq, &volume->places.start_stamp);
    if (archive->oldest_seq >= replica_volume_whole_from(volume) || archive->oldest_seq >= archive->end_seq) {
        export->phase = DONE;
        return 0;
    }
    rv = read_place(step, archive->oldest_seq + 1);
    stamp = replica_delta_stamp(&export->commit);
    if (rv == 0)
        raise_oldest(archive, archive->oldest_seq + 1, &stamp);
    return rv;
}

static void end_part(struct replica_archive_export *export, struct replica_buffer *ret_part)
{
    assert(export->part.size <= REPLICA_ARCHIVE_PART_MAX);
    assert(ret_part->size == 0);
    replica_buffer_close(ret_part);
    *ret_part = export->part;
    replica_buffer_init(&export->part);
    export->part_has_ended = false;
    export->archive.parts_n++;
    export->archive.snapshot_n += export->snapshot_seq > 0 && export->phase > COMMITS;
}

int replica_archive_export_step(struct replica_archive_export *export, const struct replica_volume *volume,
                                replica_archive_content_fn *visit, void *context, size_t *reads,
                                struct replica_buffer *ret_part)
{
    static int (*const PHASES[])(struct step * step) = {
        [NEW] = begin,           [PLANNING] = plan,        [COMMITS] = add_commits,
        [PLACES] = add_place,    [WINNERS] = add_versions, [LOSERS] = add_versions,
        [HORIZON] = find_horizon};
    struct step step = {
        .export = export, .volume = volume, .visit = visit, .context = context, .reads = reads};
    int rv = 0;
    if (export->phase != NEW &&
        (volume->state.map_lost || volume->state.applied_seq < export->archive.end_seq))
        return REPLICA_E_EXPIRED;
    if (!volume_places_are_known(volume) || volume->image_seq != 0 || volume->state.map_lost)
        return REPLICA_E_BUSY;
    while (rv == 0 && export->phase != DONE && may_go_on(&step))
        rv = PHASES[export->phase](&step);
    *reads += step.records / RECORD_COST;
    if (rv != 0 || export->part.failed)
        return rv != 0 ? rv : REPLICA_E_NOMEM;
    if (export->part_has_ended || export->part.size >= REPLICA_ARCHIVE_PART_SIZE ||
        (export->phase == DONE && export->part.size > 0))
        end_part(export, ret_part);
    return export->phase == DONE ? 0 : REPLICA_E_AGAIN;
}

struct replica_archive replica_archive_export_result(const struct replica_archive_export *export)
{
    assert(export->phase == DONE);
    return export->archive;
}
