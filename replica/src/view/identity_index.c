/* The map is keyed by path, so a trace indexes each commit that it has to search. The index lives as long as the trace.
 * The view has another one for the *gap*: the commits between its snapshot and the start of the log. */
#include "view/identity.h"

#include "metadata/volume/volume.h"
#include "replica/view_snapshot.h"

#include <stdlib.h>

/* Versions that a scan of the map reads, which takes a second or two. An object that has moved beyond them is gone. */
#define SCAN_MAX 2000000
/* Files of one commit whose earlier versions are read. Larger commits move directories, which are all read. */
#define SOURCES_MAX 1024

struct indexing {
    struct replica_identity_trace *trace;
    uint64_t seq;
    size_t sources_n, versions_n;
};

struct identity_gap {
    struct replica_identity_trace trace; /* It only holds the index. */
    struct indexing indexing;
    struct replica_buffer position;
};

const struct replica_table *identity_index_of(const struct replica_identity_trace *trace, uint64_t seq)
{
    const struct replica_identity_trace *gap = trace->view->gap == NULL ? trace : &trace->view->gap->trace;
    return gap->has_scanned && !trace->is_blind && seq > gap->from && seq <= gap->to ? &gap->index
                                                                                     : &trace->index;
}

uint64_t identity_index_key(uint64_t seq, uint64_t id)
{
    const uint64_t words[] = {seq, id};
    return replica_table_hash(0, words, sizeof words);
}

static uint64_t source_key(uint64_t seq, const struct replica_entry *entry)
{
    struct replica_buffer bytes = {0};
    replica_entry_pack(&bytes, entry);
    const uint64_t key = identity_index_key(~seq, replica_table_hash(0, bytes.data, bytes.size));
    replica_buffer_close(&bytes);
    return key;
}

bool identity_index_has_source(const struct replica_identity_trace *trace, uint64_t seq,
                               const struct replica_entry *entry, const char *path, const char *other_path)
{
    REPLICA_TABLE_MATCHES (struct identity_item, item, identity_index_of(trace, seq), slot,
                           source_key(seq, entry))
        if (strcmp(item->path, path) != 0 && strcmp(item->path, other_path) != 0)
            return true;
    return false;
}

static int index_item(struct replica_identity_trace *trace, uint64_t key, const char *path,
                      const struct replica_id *link)
{
    struct identity_item *item = calloc(1, sizeof *item + strlen(path) + 1);
    if (item == NULL || replica_table_add(&trace->index, &item->slot, key) != 0) {
        free(item);
        return REPLICA_E_NOMEM;
    }
    if (link != NULL)
        item->link = *link;
    memcpy(item->path, path, strlen(path));
    return 0;
}

static int index_op(void *context, const struct replica_op *op)
{
    struct indexing *indexing = context;
    struct replica_identity_trace *trace = indexing->trace;
    const struct replica_id *link = op->target == REPLICA_TARGET_OBJECT ? &op->object : NULL;
    const uint64_t id = op->tombstone ? 0 : replica_identity_of(&op->entry);
    char path[REPLICA_PATH_MAX + 1];
    path[0] = '\0';
    if (link == NULL && !identity_copy_relative(trace->view, op->path, path))
        return 0;
    int rv = id == 0 ? 0 : index_item(trace, identity_index_key(indexing->seq, id), path, link);
    if (rv != 0 || link != NULL || trace->is_blind ||
        (op->entry.kind != REPLICA_KIND_DIRECTORY && indexing->sources_n++ >= SOURCES_MAX))
        return rv;
    struct replica_version before = {0};
    rv = identity_read(trace, path, NULL, indexing->seq - 1, &before);
    if (rv == 0 && !before.tombstone)
        rv = index_item(trace, source_key(indexing->seq, &before.entry), path, NULL);
    replica_version_close(&before);
    return rv;
}

/* The id 0 marks a commit that is in the index. */
static bool is_indexed(const struct replica_identity_trace *trace, uint64_t seq)
{
    return identity_index_of(trace, seq) != &trace->index ||
           replica_table_match(&trace->index, NULL, identity_index_key(seq, 0)) != NULL;
}

/* Errors: NOTFOUND (the log lacks the commit or its ops). */
static int index_commit(struct replica_identity_trace *trace, uint64_t seq)
{
    const struct replica_volume *volume = trace->volume;
    struct replica_buffer record = {0}, bytes = {0};
    struct replica_delta delta;
    struct replica_dot dot;
    const uint8_t *ops;
    size_t n;
    int rv = REPLICA_E_NOTFOUND;
    if (seq > replica_volume_state(volume)->base_seq && replica_volume_at(volume, seq, &dot) == 0 &&
        replica_volume_read(volume, &dot, &record) == 0 &&
        replica_delta_decode(record.data, record.size, &delta) == 0 &&
        replica_delta_ops(&delta, volume->contents, &bytes, &ops, &n) == 0)
        rv = replica_ops_each(ops, n, index_op, &(struct indexing){.trace = trace, .seq = seq});
    replica_buffer_close(&record);
    replica_buffer_close(&bytes);
    /* Of an invalid list, the ops before the error are applied. */
    return rv == 0 || rv == REPLICA_E_MALFORMED ? index_item(trace, identity_index_key(seq, 0), "", NULL)
                                                : rv;
}

static int index_version(struct indexing *indexing, const struct replica_scan *scan)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_version version = {0};
    int rv = map_key_parse_target(scan->rest, scan->rest_n - MAP_VERSION_SIZE, text, &name);
    if (rv == 0)
        rv = map_version_decode(scan->value, scan->value_n, &version);
    if (rv == 0 && !replica_tag_is_target(&name))
        rv = index_op(indexing, &(struct replica_op){.target = name.target,
                                                     .path = name.path,
                                                     .object = name.object,
                                                     .tombstone = version.tombstone,
                                                     .entry = version.entry});
    replica_version_close(&version);
    return rv;
}

/* An image counts as one commit. For a blind trace, so does the whole snapshot. */
static int index_map(struct indexing *indexing, struct replica_buffer *position, size_t max)
{
    struct replica_identity_trace *trace = indexing->trace;
    struct map_newest newest = {0};
    struct map_key prefix;
    map_key_start(&prefix, 'e', &trace->view->info.options.volume);
    struct replica_scan scan = MAP_SCAN(trace->view->views->map, prefix, MAP_VERSION_SIZE);
    scan.position = position;
    scan.left = &max;
    while (indexing->versions_n++ < SCAN_MAX &&
           (trace->is_blind ? map_newest_next(&newest, &scan, trace->to) : replica_scan_next(&scan))) {
        const uint64_t seq = indexing->seq = trace->is_blind ? trace->to : ~map_key_number(&scan);
        if (trace->is_blind || (seq > trace->from && seq <= trace->to && !is_indexed(trace, seq)))
            scan.rv = index_version(indexing, &scan);
    }
    trace->has_scanned = scan.rv != REPLICA_E_AGAIN;
    return replica_scan_end(&scan);
}

void replica_identity_index_free(struct replica_view *view)
{
    if (view->gap == NULL)
        return;
    replica_identity_close(&view->gap->trace);
    replica_buffer_close(&view->gap->position);
    free(view->gap);
    view->gap = NULL;
}

int replica_identity_index_prepare(struct replica_view *view, const struct replica_volume *volume, size_t max)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    const struct replica_identity_trace trace = {
        .view = view, .from = view->info.options.snapshot, .to = state->base_seq};
    if (replica_view_snapshot_is_lost(view))
        replica_identity_index_free(view);
    if (trace.from >= trace.to || trace.to > state->applied_seq || replica_view_snapshot_is_lost(view))
        return 0;
    if (view->gap == NULL || view->gap->trace.from != trace.from) {
        replica_identity_index_free(view);
        if ((view->gap = malloc(sizeof *view->gap)) == NULL)
            return REPLICA_E_NOMEM;
        *view->gap = (struct identity_gap){.trace = trace, .indexing.trace = &view->gap->trace};
    }
    return view->gap->trace.has_scanned ? 0 : index_map(&view->gap->indexing, &view->gap->position, max);
}

int identity_index_load(struct replica_identity_trace *trace, uint64_t seq, bool may_scan)
{
    if (trace->has_scanned || is_indexed(trace, seq))
        return 0;
    const int rv = trace->is_blind ? REPLICA_E_NOTFOUND : index_commit(trace, seq);
    return rv != REPLICA_E_NOTFOUND ? rv
           : may_scan               ? index_map(&(struct indexing){.trace = trace}, NULL, SIZE_MAX)
                                    : 0;
}
