/* Overlay records: the newest generation on top of the snapshot. */
#include "view/view_unfinished.h"

#include "metadata/entry.h"
#include "replica/error.h"
#include "view/view_intent.h"
#include "view/view_seen.h"
#include "view/view_times.h"
#include "view/view_trace.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void view_record_init(struct view_record *record)
{
    memset(record, 0, sizeof *record);
    replica_buffer_init(&record->bytes);
}

void view_record_close(struct view_record *record)
{
    replica_buffer_close(&record->bytes);
}

int view_record_decode(const uint8_t *data, size_t n, struct view_record *record)
{
    replica_buffer_clear(&record->bytes);
    if (replica_buffer_append(&record->bytes, data, n) != 0)
        return REPLICA_E_NOMEM;
    record->kept = record->derived = false;
    record->write_since = 0;
    record->wait = VIEW_WAIT_NONE;
    record->is_torn = record->is_passed = false;
    record->removal_round = 0;
    record->origin = (struct view_origin){0};
    return REPLICA_RECORD_DECODE(record->bytes.data, n, view_record_code, record);
}

/* Earlier releases call a store damaged if a record has further items. So a mark is stored at the end of its file's
 * entry, and the round of a removal as the hlc of an origin, which a tombstone does not have. */
static void code_optional_items(struct replica_codec *c, struct view_record *record)
{
    const bool has_origin = record->removal_round != 0 || view_origin_is_set(&record->origin);
    uint64_t *hlc = record->tombstone ? &record->removal_round : &record->origin.hlc;

    if (replica_codec_has_more(c, record->kept || record->write_since != 0 || has_origin))
        replica_codec_bool(c, &record->kept);
    if (replica_codec_has_more(c, record->write_since != 0 || has_origin))
        replica_codec_uint(c, &record->write_since, UINT64_MAX);
    if (!replica_codec_has_more(c, has_origin))
        return;

    replica_codec_str(c, &record->origin.path.text, &record->origin.path.size, REPLICA_PATH_MAX);
    replica_codec_uint(c, hlc, UINT64_MAX);
}

/* A trace is stored at the end of the entry too. A tombstone without an entry gets an empty one of this kind, which no
 * release reads from a tombstone. */
#define CARRIER_KIND REPLICA_KIND_FIFO

static void encode_entry(struct replica_codec *c, struct view_record *record)
{
    struct entry_mark mark = {.is_unfinished = record->wait == VIEW_WAIT_UNFINISHED,
                              .is_abandoned = record->wait == VIEW_WAIT_ABANDONED,
                              .is_torn_or_passed = record->is_torn || record->is_passed,
                              .trace = record->trace};
    struct replica_entry carrier = {.kind = CARRIER_KIND};

    /* The record of a plain new file thus needs no trace. */
    if (mark.trace.since == view_trace_draft(record))
        mark.trace.since = 0;

    const bool needs_carrier = record->entry.kind == 0 && entry_trace_is_set(&mark.trace);
    entry_code_with_mark(c, needs_carrier ? &carrier : &record->entry, &mark);
}

static void decode_entry(struct replica_codec *c, struct view_record *record)
{
    struct entry_mark mark = {0};

    entry_code_with_mark(c, &record->entry, &mark);
    if (record->tombstone && record->entry.kind == CARRIER_KIND)
        record->entry = (struct replica_entry){0};
    if (mark.is_unfinished)
        record->wait = mark.is_abandoned ? VIEW_WAIT_ABANDONED : VIEW_WAIT_UNFINISHED;
    record->is_torn = record->wait == VIEW_WAIT_ABANDONED && mark.is_torn_or_passed;
    record->is_passed = record->wait == VIEW_WAIT_UNFINISHED && mark.is_torn_or_passed;

    record->trace = mark.trace;
    if (record->trace.since == 0)
        record->trace.since = view_trace_draft(record);
}

void view_record_code(struct replica_codec *c, struct view_record *record)
{
    replica_codec_begin(c);
    replica_codec_bool(c, &record->tombstone);
    replica_codec_uint(c, &record->base_generation, UINT64_MAX);
    replica_codec_stamp(c, &record->base);
    if (replica_codec_is_decoding(c))
        decode_entry(c, record);
    else
        encode_entry(c, record);

    code_optional_items(c, record);
    replica_codec_end_exact(c);
}

int view_full_path(const struct replica_view *view, struct replica_path path,
                   char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full)
{
    if (view->info.options.sub.size == 0 && replica_tag_is_reserved(path))
        return REPLICA_E_NOTFOUND;
    if (path.size > 0 && replica_view_snapshot_check(view) != 0)
        return REPLICA_E_EXPIRED;
    return replica_path_join(view->info.options.sub, path, ret_text, ret_full);
}

void view_record_key(const struct replica_view *view, const struct replica_target_name *name,
                     struct map_key *ret_key)
{
    map_key_start(ret_key, 'x', &view->info.options.id);
    map_key_append_target(ret_key, name);
}

struct replica_map view_volume_map(const struct replica_view *view)
{
    return (struct replica_map){
        .kv = &view->views->tags.kv, .volume = view->info.options.volume, .omits_link_counts = true};
}

struct replica_map view_map(const struct replica_view *view)
{
    struct replica_map map = view_volume_map(view);
    if (replica_view_is_partial(&view->info.options))
        map.kv = replica_partial_kv_map((struct replica_partial_kv *)&view->partial, view->views->log,
                                        &view->info.options.partial, &map.volume)
                     .kv;
    else if (view->layer.kv.ops != NULL)
        map.kv = (struct replica_kv *)&view->layer.kv; /* Reads do not change it. */
    return map;
}

/* Generations that are asked for one by one. A get that finds nothing is cheap, while a seek that finds
 * nothing goes on over whatever was deleted behind, and that may be tens of thousands of records of a commit
 * that was reloaded or of a view that was closed. */
#define GETS_MAX 8

int view_record_get(const struct replica_view *view, const struct map_key *overlay, uint64_t generation,
                    struct view_record *ret_record)
{
    struct replica_buffer value;
    struct map_key key = *overlay;
    int rv;
    replica_buffer_init(&value);
    map_key_append_inverted(&key, generation);
    rv = replica_kv_get(view->views->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = view_record_decode(value.data, value.size, ret_record);
    ret_record->generation = generation;
    replica_buffer_close(&value);
    return rv;
}

int view_record_indexed(const struct replica_view *view, const struct map_key *overlay, uint64_t generation,
                        struct view_record *ret_record)
{
    int rv = view_record_get(view, overlay, generation, ret_record);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
}

static int get_by_generation(const struct replica_view *view, const struct map_key *overlay, uint64_t floor,
                             uint64_t high, struct view_record *ret_record)
{
    int rv = REPLICA_E_NOTFOUND;
    for (uint64_t generation = high; generation > floor && rv == REPLICA_E_NOTFOUND; generation--)
        if (generation != view->generations.stage)
            rv = view_record_get(view, overlay, generation, ret_record);
    return rv;
}

static int seek_newest(const struct replica_view *view, const struct map_key *overlay, uint64_t floor,
                       uint64_t high, struct view_record *ret_record)
{
    struct map_key key;
    int found = REPLICA_E_NOTFOUND;
    map_key_set(&key, overlay->bytes, overlay->size);
    map_key_append_inverted(&key, high);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, key, key.size - 8, 8);
    while (replica_scan_next(&scan) && scan.rest_n == 8) {
        ret_record->generation = ~map_key_number(&scan);
        if (ret_record->generation == view->generations.stage)
            continue;
        if (ret_record->generation > floor)
            found = view_record_decode(scan.value, scan.value_n, ret_record);
        break;
    }
    return replica_scan_end(&scan) != 0 ? scan.rv : found;
}

int view_record_newest(const struct replica_view *view, const struct map_key *overlay, uint64_t floor,
                       uint64_t high, struct view_record *ret_record)
{
    if (high <= floor)
        return REPLICA_E_NOTFOUND;
    return high - floor <= GETS_MAX ? get_by_generation(view, overlay, floor, high, ret_record)
                                    : seek_newest(view, overlay, floor, high, ret_record);
}

int view_record_find(struct replica_view *view, const struct replica_target_name *name,
                     struct view_record *ret_record)
{
    return view_record_find_at(view, name, view->generations.newest, ret_record);
}

int view_record_find_at(struct replica_view *view, const struct replica_target_name *name, uint64_t high,
                        struct view_record *ret_record)
{
    struct view_graft *graft = NULL;
    struct replica_path dir, last;
    struct map_key overlay;
    int rv;
    if (name->target == REPLICA_TARGET_PATH && name->path.size > 0) {
        replica_path_split(name->path, &dir, &last);
        graft = view_graft_over_at(view, dir, high);
    }
    view_record_key(view, name, &overlay);
    rv = view_record_newest(view, &overlay, graft != NULL ? graft->generation - 1 : view->generations.floor,
                            high, ret_record);
    return rv == REPLICA_E_NOTFOUND && graft != NULL ? view_graft_get(view, graft, name->path, ret_record)
                                                     : rv;
}

int view_record_show(struct replica_view *view, const struct replica_target_name *name,
                     struct replica_version *ret_version)
{
    struct view_record record;
    int rv;
    view_record_init(&record);
    rv = view_record_find(view, name, &record);
    if (rv == 0) {
        replica_version_close(ret_version);
        ret_version->tombstone = record.tombstone;
        ret_version->is_kept = record.kept || !view_record_is_uncommitted(
                                                  view->now != NULL ? view->now : view, record.generation);
        ret_version->links = 1;
        ret_version->base = record.base;
        ret_version->bytes = record.bytes; /* the entry points into it */
        ret_version->entry = record.entry;
        replica_buffer_init(&record.bytes);
    }
    view_record_close(&record);
    return rv;
}

int view_record_merged(struct replica_view *view, const struct replica_target_name *name,
                       struct replica_version *ret_version, bool *ret_overlaid)
{
    struct replica_map map = view_map(view);
    int rv = view_record_show(view, name, ret_version);
    *ret_overlaid = rv == 0;
    if (rv == REPLICA_E_NOTFOUND)
        rv = replica_map_get(&map, name, view->info.options.snapshot, ret_version);
    return rv == 0 && ret_version->tombstone ? REPLICA_E_NOTFOUND : rv;
}

bool view_record_is_frozen(const struct replica_view *view, uint64_t generation)
{
    return view->info.commit != REPLICA_COMMIT_NONE && generation >= view->frozen.low &&
           generation <= view->frozen.high;
}

bool view_record_is_uncommitted(const struct replica_view *view, uint64_t generation)
{
    return generation > view->generations.floor &&
           (generation >= view->generations.dirty_low ||
            (view->info.commit == REPLICA_COMMIT_FROZEN && view_record_is_frozen(view, generation)));
}

/* A removal in flight may remove only what was made in the same commit: then what that was made over
 * counts. */
static int find_removed(const struct replica_view *view, const struct replica_target_name *name,
                        const struct view_record *removal, struct view_record *record)
{
    struct view_record removed;
    struct map_key overlay;
    int rv = 0;
    record->base = removal->base;
    record->base_generation = removal->base_generation;
    view_record_key(view, name, &overlay);
    view_record_init(&removed);
    while (rv == 0 && record->base_generation != 0 && view_record_is_frozen(view, record->base_generation)) {
        rv = view_record_get(view, &overlay, record->base_generation, &removed);
        if (rv == 0) {
            record->base = removed.base;
            record->base_generation = removed.base_generation;
        }
    }
    view_record_close(&removed);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The removal may still be thawed, so the record keeps the removed version as its base until then. */
static int follow_removal(struct replica_view *view, const struct replica_target_name *name,
                          const struct view_record *removal, struct view_record *record)
{
    struct replica_stamp removed;
    assert(view_record_is_frozen(view, removal->generation));

    int rv = removal->derived ? view_graft_derived_base(view, name, removal->generation, record)
                              : find_removed(view, name, removal, record);

    /* A graft can leave the question to another record of its commit. */
    if (rv != 0 || record->base_generation >= view->frozen.low)
        return rv;

    rv = view_own_base(view, record, &removed);
    if (rv != 0)
        return rv;

    record->base = removed;
    record->base_generation = replica_stamp_is_zero(&removed) ? 0 : removal->generation;
    return 0;
}

/* What lives beneath a new record is its base; a removal does not. The op list finds its base whether what is
 * staged is committed before what is dirty, or together with it. */
int view_record_set_base(struct replica_view *view, const struct replica_target_name *name,
                         uint64_t generation, const struct view_record *beneath, struct view_record *record)
{
    const bool frozen = view_record_is_frozen(view, beneath->generation),
               dirty = beneath->generation >= view->generations.dirty_low;
    if (frozen && beneath->tombstone)
        return follow_removal(view, name, beneath, record);
    if (frozen || (dirty && generation == view->generations.stage && !beneath->tombstone)) {
        record->base_generation = beneath->generation;
    } else if (dirty && beneath->derived) {
        return view_graft_derived_base(view, name, beneath->generation, record);
    } else if (dirty) {
        record->base = beneath->base;
        record->base_generation = beneath->base_generation;
    } else if (!beneath->tombstone) {
        return view_own_stamp(view, beneath->generation, &record->base);
    }
    return 0;
}

/* The object that such an entry is a name of, or zero. */
static struct replica_id object_of(bool tombstone, const struct replica_entry *entry)
{
    if (tombstone || entry->kind != REPLICA_KIND_LINK)
        return (struct replica_id){{0}};
    return entry->object;
}

/* beneath: what the overlay has there, if found is 0. Otherwise *version gets what the snapshot has, and the caller closes it.
 * *unlinked gets the object that loses this name, if there is one. */
static int find_base(struct replica_view *view, const struct replica_target_name *name, int found,
                     const struct view_record *beneath, struct replica_version *version,
                     struct view_record *record, struct replica_id *unlinked)
{
    struct replica_map map = view_map(view);
    int rv;
    if (found == 0) {
        *unlinked = object_of(beneath->tombstone, &beneath->entry);
        return view_record_set_base(view, name, record->generation, beneath, record);
    }
    if (found != REPLICA_E_NOTFOUND)
        return found;
    rv = name->target == REPLICA_TARGET_PATH && view_lookup_is_fresh(view, name->path)
             ? REPLICA_E_NOTFOUND
             : replica_map_get(&map, name, view->info.options.snapshot, version);
    if (rv == 0)
        *unlinked = object_of(version->tombstone, &version->entry);
    if (rv == 0 && !version->tombstone)
        record->base = version->stamp;
    else if (!record->tombstone && record->entry.kind == REPLICA_KIND_DIRECTORY)
        view_unseen_create(view, name->path, rv == 0 ? &version->stamp : &(struct replica_stamp){0});
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Whether the commit in flight names it, and may have been minted: from then on its bytes are the voters'. */
static int is_handed_over(const struct replica_view *view, const struct replica_content_id *content,
                          bool *ret_is)
{
    struct map_key named;
    if (view->info.commit != REPLICA_COMMIT_STAMPED)
        return 0;
    view_index_content_key(view, content, &named);
    struct replica_scan scan = MAP_SCAN(view->views->log, named, MAP_VERSION_SIZE);
    while (!*ret_is && replica_scan_next(&scan))
        *ret_is = view_record_is_frozen(view, map_key_number(&scan));
    return replica_scan_end(&scan);
}

static int set_entry(const struct replica_view *view, const struct replica_entry *entry,
                     struct view_record *record)
{
    bool is_content =
        entry != NULL && entry->kind == REPLICA_KIND_FILE && entry->blob.kind == REPLICA_BLOB_CONTENT;
    int rv = 0;
    if (entry == NULL)
        return 0;
    if (is_content && !record->kept)
        rv = replica_map_refers(view->views->map, &view->info.options.volume, &entry->blob.content,
                                &record->kept);
    if (rv == 0 && is_content && !record->kept && !replica_id_is_zero(&view->info.options.partial))
        rv = replica_layer_refers(view->views->log, &view->info.options.volume, &entry->blob.content,
                                  &record->kept);
    if (rv == 0 && is_content && !record->kept)
        rv = is_handed_over(view, &entry->blob.content, &record->kept);
    record->kept = record->kept && is_content;
    if (!record->tombstone || entry->kind == REPLICA_KIND_DIRECTORY || record->kept)
        record->entry = *entry;
    return rv;
}

/* Returns the bytes that the record and its index take. */
static size_t write_record(const struct replica_view *view, const struct map_key *overlay,
                           const struct view_record *record, struct replica_kv_batch *log)
{
    struct map_key key = *overlay;
    map_key_append_inverted(&key, record->generation);
    const size_t size = REPLICA_RECORD_PUT(log, key.bytes, key.size, view_record_code, record);
    view_index_counted(view, overlay, record->generation, &record->entry, true, log);
    return size + 2 * key.size;
}

int view_record_write(const struct replica_view *view, const struct replica_target_name *name,
                      const struct view_record *record, struct replica_kv_batch *log)
{
    struct map_key overlay;
    assert(record->generation >= view->generations.dirty_low);
    view_record_key(view, name, &overlay);
    view_links_forget(view);
    (void)write_record(view, &overlay, record, log);
    return log->failed ? REPLICA_E_NOMEM : 0;
}

void view_record_delete(const struct replica_view *view, const struct replica_target_name *name,
                        const struct view_record *record, struct replica_kv_batch *log)
{
    struct map_key key;

    view_record_key(view, name, &key);
    view_index(view, &key, record->generation, &record->entry, false, log);
    map_key_append_inverted(&key, record->generation);
    replica_kv_batch_delete(log, key.bytes, key.size);
}

int view_record_forget_dirty(struct replica_view *view, const struct replica_target_name *name,
                             struct replica_kv_batch *log)
{
    struct view_record record = {.generation = view->generations.newest + 1};
    struct map_key overlay;
    int rv;
    view_record_key(view, name, &overlay);
    while ((rv = view_record_newest(view, &overlay, view->generations.dirty_low - 1, record.generation - 1,
                                    &record)) == 0) {
        view_record_delete(view, name, &record, log);
        view->info.dirty -= view->info.dirty > 0;
    }
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A write over a dirty record that is no write, such as the end of a rename, must not be left out of a commit either. */
static uint64_t find_write_since(const struct replica_view *view, const struct view_record *beneath)
{
    if (!view->is_writing)
        return 0;
    return beneath != NULL && beneath->generation >= view->generations.dirty_low
               ? beneath->write_since
               : view->info.options.snapshot + 1;
}

struct record_change {
    const struct replica_target_name *name;
    const struct replica_entry *entry;
    bool tombstone, kept;
    struct replica_path from;             /* not empty: the file moves here from that path */
    const struct replica_version *source; /* what was shown there */
    bool continues;                       /* The entry is the same file as the one at the target. */
    bool revives;                         /* The directory is shown already, although it has no entry. */
    bool may_trail;                       /* The tombstone is a plain removal (replica/view_removals.h). */
};

static void copy_mark(const struct view_record *from, struct view_record *to)
{
    to->wait = from->wait;
    to->is_torn = from->is_torn;
    to->is_passed = from->is_passed;
}

static bool has_data_of(const struct view_record *record, const struct replica_entry *entry)
{
    const struct replica_blob *blob = &record->entry.blob;
    return blob->kind == entry->blob.kind &&
           (blob->kind != REPLICA_BLOB_DRAFT || blob->draft == entry->blob.draft);
}

/* An unfinished file keeps its mark when it is changed or moved. beneath: what the overlay has at the target, or NULL. */
static int inherit_mark(struct replica_view *view, const struct record_change *change,
                        const struct view_record *beneath, struct view_record *record)
{
    if (change->tombstone || change->entry->kind != REPLICA_KIND_FILE)
        return 0;

    if (change->continues && beneath != NULL && view_unfinished_is_marked(view, beneath))
        copy_mark(beneath, record);
    if (change->from.size == 0)
        return 0;

    const struct replica_target_name from = view_name_of(change->from);
    struct view_record source = {0};
    int rv = view_record_find(view, &from, &source);

    /* The second half of an exchange finds the first one's file at its source, and its own beneath that. */
    if (rv == 0 && !source.derived && !has_data_of(&source, change->entry)) {
        struct map_key overlay;
        view_record_key(view, &from, &overlay);
        rv = view_record_newest(view, &overlay, view->generations.dirty_low - 1, source.generation - 1,
                                &source);
    }

    if (rv == 0 && view_unfinished_is_marked(view, &source) && has_data_of(&source, change->entry)) {
        copy_mark(&source, record);
        rv = view_previous_note_move(view, &from, &source, change->name, record->generation);
    }

    view_record_close(&source);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static enum view_removals_event event_of(const struct record_change *change)
{
    if (change->may_trail)
        return VIEW_REMOVALS_REMOVE;
    return change->tombstone || change->from.size > 0 ? VIEW_REMOVALS_OTHER : VIEW_REMOVALS_WRITE;
}

/* beneath: what the overlay has at the target, or NULL. */
static int find_origin(struct replica_view *view, const struct record_change *change,
                       const struct view_record *beneath, struct view_origin_copy *ret_copy)
{
    ret_copy->origin = (struct view_origin){0};
    if (change->tombstone ||
        (change->entry->kind != REPLICA_KIND_FILE && change->entry->kind != REPLICA_KIND_DIRECTORY))
        return 0;
    if (change->from.size > 0)
        return view_origin_of_move(view, change->from, ret_copy);
    return beneath != NULL ? view_origin_of_edit(view, change->name->path, beneath, ret_copy) : 0;
}

/* beneath: what the overlay has at the target, or NULL. The record's trace points into the copy. */
static int set_trace(struct replica_view *view, const struct record_change *change,
                     const struct view_record *beneath, struct view_trace_copy *copy,
                     struct view_record *record)
{
    const struct view_trace_change traced = {.name = change->name,
                                             .record = record,
                                             .beneath = beneath,
                                             .from = change->from,
                                             .continues = change->continues};

    const int rv = view_trace_find(view, &traced, copy);
    record->trace = copy->trace;
    return rv;
}

static void set_intent(struct replica_view *view, const struct record_change *change,
                       const struct view_record *beneath, bool has_existed, struct view_record *record)
{
    const struct view_intent_change intended = {.name = change->name,
                                                .beneath = beneath,
                                                .entry = change->entry,
                                                .has_existed = has_existed,
                                                .from = change->from,
                                                .continues = change->continues};

    view_intent_set(view, &intended, record);
}

/* A staged record is not shown yet. The end of its move forgets all counts. */
static void count_links(struct replica_view *view, const struct replica_id *unlinked,
                        const struct view_record *record)
{
    const struct replica_id linked = object_of(record->tombstone, &record->entry);

    if (record->generation == view->generations.stage || replica_id_equal(&linked, unlinked))
        return;

    if (!replica_id_is_zero(unlinked))
        view_link_counts_adjust(&view->link_counts, unlinked, -1);
    if (!replica_id_is_zero(&linked))
        view_link_counts_adjust(&view->link_counts, &linked, 1);
}

static int put_record(struct replica_view *view, uint64_t generation, const struct record_change *change,
                      struct replica_kv_batch *log, bool *ret_added, size_t *ret_size)
{
    struct view_record record = {
        .generation = generation, .tombstone = change->tombstone, .kept = change->kept};
    struct view_record beneath = {0};
    struct replica_version in_snapshot = {0};
    struct view_origin_copy origin;
    struct view_trace_copy trace;
    struct replica_id unlinked = {{0}};
    struct map_key overlay;
    assert(view->now == NULL); /* the past is for reading */
    assert(!view->closing);    /* nobody would forget it */
    assert(change->tombstone || change->entry != NULL);
    view_record_key(view, change->name, &overlay);
    const int found = view_record_find(view, change->name, &beneath);
    int rv = find_origin(view, change, found == 0 ? &beneath : NULL, &origin);
    record.write_since = find_write_since(view, found == 0 ? &beneath : NULL);
    if (rv == 0)
        rv = inherit_mark(view, change, found == 0 ? &beneath : NULL, &record);
    if (rv == 0)
        rv = set_entry(view, change->entry, &record);
    if (rv == 0)
        rv = set_trace(view, change, found == 0 ? &beneath : NULL, &trace, &record);
    if (rv == 0)
        rv = find_base(view, change->name, found, &beneath, &in_snapshot, &record, &unlinked);
    if (rv == 0)
        view_seen_set(view, found == 0 ? &beneath : NULL, &in_snapshot.entry, &record);
    if (change->revives)
        record.trace.seen = (struct entry_seen){.file = *change->entry};
    if (origin.origin.path.size > 0 || record.base_generation > 0 || !replica_stamp_is_zero(&record.base))
        record.origin = origin.origin; /* Without a base, a file is new anyway. */
    *ret_added = found != 0 || beneath.derived || beneath.generation != generation;
    if (rv == 0 && !*ret_added) /* what this generation already says about the target goes: its indexes too */
        view_index_counted(view, &overlay, generation, &beneath.entry, false, log);
    if (rv == 0)
        view_removals_note(view, event_of(change), change->name, found == 0 ? &beneath : NULL, &record, log);
    const bool existed = found == 0 ? !beneath.tombstone : !replica_stamp_is_zero(&record.base);
    const bool was_shown = existed || change->revives;
    set_intent(view, change, found == 0 ? &beneath : NULL, was_shown, &record);

    /* The staged record has taken its base and intent from a dirty one. They are wrong once that is committed without it. */
    if (generation == view->generations.stage && found == 0 &&
        beneath.generation >= view->generations.dirty_low)
        view->move->passed = true;
    if (rv != 0)
        goto close;
    if (change->name->target == REPLICA_TARGET_PATH)
        view_limit_note(view, change->name->path, !change->tombstone - existed,
                        generation != view->generations.stage);
    if ((record.tombstone || change->revives) && replica_stamp_is_zero(&record.base))
        view_void_note(view);
    if (change->name->target == REPLICA_TARGET_PATH && !existed && !record.tombstone)
        view_refused_note_creation(view, change->name->path, log);
    count_links(view, &unlinked, &record);
    *ret_size = write_record(view, &overlay, &record, log);

    const struct view_times_change timed = {change->name, &record,   change->source,
                                            change->from, was_shown, change->continues};
    rv = view_times_note(view, &timed, log);
    if (log->failed)
        rv = REPLICA_E_NOMEM;

close:
    replica_version_close(&in_snapshot);
    view_record_close(&beneath);
    return rv;
}

static int put_newest(struct replica_view *view, const struct record_change *change,
                      struct replica_kv_batch *log)
{
    size_t size = 0;
    bool added;
    int rv;
    view_part_limit_generation(view, log);
    rv = put_record(view, view->generations.newest, change, log, &added, &size);
    if (rv == 0 && added)
        view->info.dirty++;
    view->written += size;
    view_generation_set_last(view, VIEW_EDITED, view->generations.newest);
    if (view->move != NULL)
        view->move->stale = true;
    free(view->scan);
    view->scan = NULL;
    return rv;
}

/* A target is staged once. */
static int put_staged(struct replica_view *view, const struct record_change *change,
                      struct replica_kv_batch *log)
{
    size_t size;
    bool added;
    int rv;
    assert(view->generations.stage != 0);
    assert(view->move != NULL);
    rv = put_record(view, view->generations.stage, change, log, &added, &size);
    if (rv == 0)
        view->move->records++;
    return rv;
}

int view_record_put(struct replica_view *view, const struct replica_target_name *name, bool tombstone,
                    const struct replica_entry *entry, struct replica_kv_batch *log)
{
    return view_record_move(view, name, tombstone, entry, false, log);
}

int view_record_move(struct replica_view *view, const struct replica_target_name *name, bool tombstone,
                     const struct replica_entry *entry, bool kept, struct replica_kv_batch *log)
{
    return put_newest(view, &(struct record_change){name, entry, .tombstone = tombstone, .kept = kept}, log);
}

int view_record_continue(struct replica_view *view, const struct replica_target_name *name,
                         const struct replica_entry *entry, bool kept, struct replica_kv_batch *log)
{
    return put_newest(view, &(struct record_change){name, entry, .kept = kept, .continues = true}, log);
}

int view_record_revive(struct replica_view *view, const struct replica_target_name *name,
                       const struct replica_entry *directory, struct replica_kv_batch *log)
{
    assert(directory->kind == REPLICA_KIND_DIRECTORY);
    return put_newest(view, &(struct record_change){name, directory, .continues = true, .revives = true},
                      log);
}

int view_record_remove(struct replica_view *view, const struct replica_target_name *name,
                       const struct replica_entry *directory, struct replica_kv_batch *log)
{
    return put_newest(view, &(struct record_change){name, directory, .tombstone = true, .may_trail = true},
                      log);
}

int view_record_stage(struct replica_view *view, const struct replica_target_name *name, bool tombstone,
                      const struct replica_entry *entry, bool kept, struct replica_kv_batch *log)
{
    return put_staged(view, &(struct record_change){name, entry, .tombstone = tombstone, .kept = kept}, log);
}

int view_record_arrive(struct replica_view *view, const struct replica_target_name *name,
                       struct replica_path from, const struct replica_version *shown,
                       struct replica_kv_batch *log)
{
    const struct replica_entry entry = view_rename_entry(shown);
    return put_newest(view,
                      &(struct record_change){name, &entry, .kept = view_rename_is_kept(shown), .from = from,
                                              .source = shown},
                      log);
}

int view_record_stage_arrival(struct replica_view *view, const struct replica_target_name *name,
                              struct replica_path from, const struct replica_version *shown,
                              struct replica_kv_batch *log)
{
    const struct replica_entry entry = view_rename_entry(shown);
    return put_staged(view,
                      &(struct record_change){name, &entry, .kept = view_rename_is_kept(shown), .from = from,
                                              .source = shown},
                      log);
}
