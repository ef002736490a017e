/* The changes of one reply of volume.watch, from the log or from a comparison. */
#include "services/api/watch.h"

#include "replica/purge.h"
#include "services/api/fs.h"

#define CHANGES_MAX                                                                                          \
    10000 /* of a reply. Each reply reads a large op list from its start, so they should be few. */
#define COMMITS_MAX      100        /* that the loop reads for a reply, … */
#define RECORDS_SIZE_MAX (1u << 20) /* … and their size */

static bool is_full(void *context)
{
    const struct watch_page *page = context;
    return api_pack_count(&page->changes) >= CHANGES_MAX || page->changes.bytes.size >= API_REPLY_MAX / 2;
}

/* entry NULL: the path was deleted, and was_directory says what it was. commit NULL: it is not known. */
static void add_change(struct watch_page *page, struct replica_path path, bool is_new, bool was_directory,
                       const struct replica_entry *entry, const struct replica_id *commit)
{
    char id[2 * REPLICA_ID_SIZE + 1] = "";
    if (commit != NULL)
        replica_id_format(commit, id);
    api_pack_map(&page->changes, NULL);
    api_pack_str(&page->changes, "path", path.text, path.size);
    api_pack_cstr(&page->changes, "change", entry == NULL ? "deleted" : is_new ? "added" : "modified");
    api_pack_cstr(&page->changes, "kind",
                  entry != NULL   ? api_entry_kind_name(entry->kind)
                  : was_directory ? "directory"
                                  : "");
    api_pack_uint(&page->changes, "size",
                  entry != NULL && entry->kind == REPLICA_KIND_FILE ? entry->size : 0);
    api_pack_cstr(&page->changes, "commit", id);
    api_pack_end(&page->changes);
}

/* From a comparison */

/* The root of a volume or tag always exists, and only has a time. */
static int add_difference(void *context, const struct replica_tree_change *change)
{
    struct watch_page *page = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    const int rv = replica_path_join(page->span.path.path, change->path, text, &path);
    if (rv == 0 && path.size > 0)
        add_change(page, path, change->before == NULL,
                   change->before != NULL && change->before->entry.kind == REPLICA_KIND_DIRECTORY,
                   change->after == NULL ? NULL : &change->after->entry, NULL);
    return rv;
}

static int fill_by_comparison(const struct api_call *call, struct watch_page *page)
{
    struct watch_cursor *cursor = &page->cursor;
    int rv;
    if (!page->can_compare) {
        page->is_gap = true;
        return 0;
    }
    page->span.before = cursor->at;
    page->span.after = cursor->to;
    api_fs_path_set(&page->span.position, cursor->position.text, cursor->position.path.size);
    rv = api_span_compare(call, &page->span, add_difference, is_full, page);
    api_fs_path_set(&cursor->position, page->span.position.text, page->span.position.path.size);
    cursor->ops = 0;
    if (rv == 0) {
        cursor->at = cursor->to;
        cursor->to = (struct api_span_end){0};
    }
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* From the log */

struct walk {
    struct watch_page *page;
    const struct replica_id *commit;
    uint64_t seen;
};

static bool is_watched(const struct watch_page *page, struct replica_path path)
{
    const struct replica_path watched = page->span.path.path;
    return path.size > 0 && !replica_tag_is_reserved(path) &&
           (replica_path_is_below(path, watched) ||
            replica_bytes_compare(path.text, path.size, watched.text, watched.size) == 0);
}

/* The op of a link object has no path. Such ops come first in a list, so nothing of the commit has been added then. */
static int add_op(void *context, const struct replica_op *op)
{
    struct walk *walk = context;
    struct watch_page *page = walk->page;
    if (op->target == REPLICA_TARGET_OBJECT)
        return replica_tag_is_object(&op->object) ? 0 : REPLICA_E_ABSENT;
    if (walk->seen++ < page->cursor.ops)
        return 0;
    if (is_full(page))
        return REPLICA_E_AGAIN;
    if (is_watched(page, op->path))
        add_change(page, op->path, op->base.hlc == 0, op->entry.kind == REPLICA_KIND_DIRECTORY,
                   op->tombstone ? NULL : &op->entry, walk->commit);
    page->cursor.ops = walk->seen;
    return 0;
}

/* Errors: AGAIN (the page is full), ABSENT (the op list cannot tell the changes), CORRUPT, IO, NOMEM. */
static int add_commit(struct watch_page *page, const uint8_t *record, size_t size)
{
    struct replica_delta delta;
    struct walk walk = {.page = page, .commit = &delta.commit};
    struct replica_buffer fetched;
    const uint8_t *ops;
    size_t n;
    int rv = replica_delta_decode(record, size, &delta);
    replica_buffer_init(&fetched);
    if (rv == 0)
        rv = replica_delta_ops(&delta, page->contents, &fetched, &ops, &n);
    if (rv == 0)
        rv = replica_ops_each(ops, n, add_op, &walk);
    replica_buffer_close(&fetched);
    if (rv != 0 &&
        rv != REPLICA_E_MALFORMED) /* The ops before a fault were applied, and the others were not. */
        return rv;
    page->cursor.at.apply_seq++;
    page->cursor.ops = 0;
    return 0;
}

static int fill_from_log(const struct api_call *call, struct watch_page *page)
{
    struct replica_pack_reader reader;
    const uint8_t *record;
    size_t size;
    int rv = 0;
    replica_pack_reader_init(&reader, page->records.data, page->records.size);
    while (rv == 0 && replica_pack_read_bin(&reader, REPLICA_DELTA_SIZE_MAX, &record, &size) == 0)
        rv = add_commit(page, record, size);
    if (rv != REPLICA_E_ABSENT)
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    if (api_pack_count(&page->changes) > 0) /* The next call compares that commit. */
        return 0;
    page->cursor.to.apply_seq = page->cursor.at.apply_seq + 1;
    return fill_by_comparison(call, page);
}

int watch_page_fill(const struct api_call *call, struct watch_page *page)
{
    const int rv =
        page->cursor.to.apply_seq != 0 ? fill_by_comparison(call, page) : fill_from_log(call, page);
    return rv == 0 && page->changes.bytes.failed ? REPLICA_E_NOMEM : rv;
}

/* Preparing */

static int read_records(struct watch_page *page, const struct replica_volume *volume, uint64_t last)
{
    const uint64_t first = page->cursor.at.apply_seq + 1;
    struct replica_buffer record;
    struct replica_dot dot;
    int rv = 0;
    replica_buffer_init(&record);
    for (uint64_t seq = first;
         rv == 0 && seq <= last && seq - first < COMMITS_MAX && page->records.size < RECORDS_SIZE_MAX;
         seq++) {
        rv = replica_volume_at(volume, seq, &dot);
        if (rv == 0)
            rv = replica_volume_read(volume, &dot, &record);
        if (rv == 0)
            replica_pack_bin(&page->records, record.data, record.size);
    }
    replica_buffer_close(&record);
    return page->records.failed ? REPLICA_E_NOMEM : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int watch_page_prepare(const struct api_call *call, struct watch_page *page,
                       const struct replica_volume *volume, const struct api_span_end *newest)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    struct watch_cursor *cursor = &page->cursor;
    int rv = 0;
    page->contents = api_contents(call);
    /* A comparison would miss the removal of a purged file. */
    page->can_compare = cursor->at.apply_seq >= state->swept_seq &&
                        cursor->at.apply_seq >= replica_purge_state(volume)->erased_seq;
    replica_buffer_clear(&page->records);
    if (cursor->to.apply_seq == 0 && !page->span.is_tag && cursor->at.apply_seq >= state->base_seq)
        rv = read_records(page, volume, newest->apply_seq);
    if (cursor->to.apply_seq == 0 && page->records.size == 0)
        cursor->to = *newest;
    return rv != 0 ? rv : api_span_open(call, &state->id, &page->span);
}

void watch_page_close(struct watch_page *page)
{
    api_span_close(&page->span);
    replica_buffer_close(&page->records);
    replica_buffer_close(&page->changes.bytes);
}
