/* A copy keeps its path below a directory lost+found-… in the view's root. It exists only in the commit, so the view shows it after a
 * reload. Each copy has a record, by which later changes of the file find the same place:
 *
 *   j view c kind path   kind is 0 for a file that was changed in place, and 1 for a save
 *
 * The record is written before its commit is decided, so it counts only if the volume has the copy. */
#include "replica/view_copies.h"

#include "replica/error.h"
#include "replica/table.h"
#include "view/view_reconcile.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define EXAMINED_MAX (10 * REPLICA_VIEW_COPIES_NAMED_MAX) /* records for one report */

struct copy_record {
    struct replica_view_aside_name directory;
    struct replica_id commit; /* the last one that has written the copy */
    uint64_t generation;      /* its highest */
};

static void code_copy(struct replica_codec *c, struct copy_record *record)
{
    replica_codec_begin(c);
    replica_codec_text(c, record->directory.text, sizeof record->directory.text);
    replica_codec_id(c, &record->commit);
    replica_codec_uint(c, &record->generation, UINT64_MAX);
    replica_codec_end(c);
}

static void start_key(const struct replica_view *view, struct map_key *ret_key)
{
    map_key_start(ret_key, 'j', &view->info.options.id);
    map_key_append(ret_key, "c", 1);
}

/* Paths */

/* A link object is copied under one of its names. Without any in this view, its id serves as one. */
static int name_file(struct replica_view *view, const struct replica_op *op, char text[REPLICA_PATH_MAX + 1],
                     struct replica_path *ret_path)
{
    char relative[REPLICA_PATH_MAX + 1];
    struct replica_path name;

    *ret_path = op->path;
    if (op->target == REPLICA_TARGET_PATH)
        return 0;

    int rv = replica_view_links_find(view, &op->object, relative, &name);
    if (rv == REPLICA_E_NOTFOUND) {
        const int n =
            snprintf(relative, sizeof relative, "~%016" PRIx64, replica_u64_decode(op->object.bytes));
        name = (struct replica_path){relative, (size_t)n};
        rv = 0;
    }
    return rv != 0 ? rv : replica_path_join(view->info.options.sub, name, text, ret_path);
}

/* A path that would be too long is replaced by its hash. *ret_top_size: the part that names the directory lost+found-…. Errors: TOOBIG
 * (the view's own sub-path is too long). */
static int name_copy(const struct replica_view *view, const char *directory, struct replica_path path,
                     char text[REPLICA_PATH_MAX + 1], struct replica_path *ret_copy, size_t *ret_top_size)
{
    const struct replica_path sub = view->info.options.sub;
    char top_text[REPLICA_PATH_MAX + 1], number[24];
    struct replica_path top;

    int rv = replica_path_join(sub, (struct replica_path){directory, strlen(directory)}, top_text, &top);
    if (rv != 0)
        return rv;
    *ret_top_size = top.size;

    const size_t skipped = sub.size + (sub.size > 0);
    if (replica_path_is_below(path, sub) &&
        replica_path_join(top, (struct replica_path){path.text + skipped, path.size - skipped}, text,
                          ret_copy) == 0)
        return 0;

    const int n =
        snprintf(number, sizeof number, "~%016" PRIx64, replica_table_hash(0, path.text, path.size));
    return replica_path_join(top, (struct replica_path){number, (size_t)n}, text, ret_copy);
}

/* Making copies */

/* The file's own directories may have kept other users out, so each owner gets a private directory. */
static struct replica_view_aside_name name_directory(const struct replica_view *view, uint64_t owner)
{
    struct replica_id salt = view->info.options.id;

    replica_u64_encode(replica_u64_decode(salt.bytes) ^ (owner + 1), salt.bytes);
    return replica_view_aside_name(&salt, view->frozen.time_ms);
}

/* A hard link has no owner of its own. Its object is in the view, unless the view has removed it. */
static int find_owner(struct replica_reconciliation *reconciliation, const struct replica_entry *entry,
                      struct view_copy_place *place)
{
    const struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = entry->object};
    struct replica_version object = {0};
    bool is_overlaid;
    int rv = 0;

    if (entry->kind == REPLICA_KIND_LINK) {
        rv = view_record_merged(reconciliation->step->view, &name, &object, &is_overlaid);
        if (rv == REPLICA_E_NOTFOUND)
            rv = view_sides_read_theirs(reconciliation, &name, &object);
        entry = &object.entry;
    }
    place->uid = entry->uid;
    place->gid = entry->gid;

    replica_version_close(&object);
    return rv;
}

static struct map_key key_of_copy(const struct replica_view *view, struct replica_path path, bool is_in_place)
{
    struct map_key key;

    start_key(view, &key);
    map_key_append(&key, &(uint8_t){!is_in_place}, 1);
    map_key_append(&key, path.text, path.size);
    return key;
}

static void remember(struct replica_reconciliation *reconciliation, const struct map_key *key,
                     const struct view_copy_place *place)
{
    struct replica_view *view = reconciliation->step->view;
    struct copy_record record = {
        .directory = place->directory, .commit = view->frozen.commit, .generation = view->frozen.high};

    REPLICA_RECORD_PUT(reconciliation->step->log, key->bytes, key->size, code_copy, &record);
    view->has_copies = true;
}

int view_copies_choose(struct replica_reconciliation *reconciliation, const struct replica_op *file,
                       bool is_in_place, struct view_copy_place *ret_place)
{
    struct replica_view *view = reconciliation->step->view;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_buffer value = {0};
    struct copy_record earlier = {.generation = 0};
    struct view_copy_place place = {0};
    struct replica_path path;

    int rv = name_file(view, file, text, &path);
    if (rv == 0)
        rv = find_owner(reconciliation, &file->entry, &place);
    if (rv != 0)
        return rv;

    const struct map_key key = key_of_copy(view, path, is_in_place);
    rv = replica_kv_get(view->views->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = REPLICA_RECORD_DECODE(value.data, value.size, code_copy, &earlier);
    replica_buffer_close(&value);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;

    /* After a reload, the file no longer continues its former copy, which has to stay. */
    place.directory = earlier.directory;
    if (earlier.generation <= view->generations.floor)
        place.directory = name_directory(view, place.uid);

    remember(reconciliation, &key, &place);
    *ret_place = place;
    return 0;
}

/* The op builds on whatever the volume has at its path. A directory that exists, or a file that does not, needs none. */
static int add_op(struct replica_reconciliation *reconciliation, struct replica_op op)
{
    const struct replica_target_name name = view_name_of(op.path);
    struct replica_version there = {0};

    const int rv = view_sides_read_theirs(reconciliation, &name, &there);
    op.base = there.tombstone ? (struct replica_stamp){0} : there.stamp;

    const bool is_needless = op.tombstone ? there.tombstone
                                          : !there.tombstone && op.entry.kind == REPLICA_KIND_DIRECTORY &&
                                                there.entry.kind == REPLICA_KIND_DIRECTORY;
    if (rv == 0 && !is_needless)
        replica_op_pack(&reconciliation->copies, &op);

    replica_version_close(&there);
    return rv;
}

int view_copies_add(struct replica_reconciliation *reconciliation, const struct view_copy_place *place,
                    const struct replica_op *op)
{
    struct replica_view *view = reconciliation->step->view;
    char file_text[REPLICA_PATH_MAX + 1], text[REPLICA_PATH_MAX + 1];
    struct replica_op copy = {.tombstone = op->tombstone, .entry = op->entry};
    struct replica_op parent = {.entry = {.kind = REPLICA_KIND_DIRECTORY,
                                          .uid = place->uid,
                                          .gid = place->gid,
                                          .mtime_ns = (int64_t)view->frozen.time_ms * 1000000}};
    struct replica_path path;
    size_t top_size;

    int rv = name_file(view, op, file_text, &path);
    if (rv == 0)
        rv = name_copy(view, place->directory.text, path, text, &copy.path, &top_size);
    if (rv != 0)
        return rv;

    for (size_t end = top_size; end < copy.path.size && !op->tombstone && rv == 0; end++) {
        parent.path = (struct replica_path){text, end};
        parent.entry.mode = end == top_size ? 0700 : 0755;
        if (text[end] == '/')
            rv = add_op(reconciliation, parent);
    }

    if (!op->tombstone && op->entry.kind == REPLICA_KIND_FILE)
        reconciliation->byte_count += op->entry.size;
    return rv != 0 ? rv : add_op(reconciliation, copy);
}

int view_copies_link(struct replica_reconciliation *reconciliation, struct replica_path path,
                     const struct replica_id *object)
{
    const struct replica_view *view = reconciliation->step->view;
    const struct replica_op link = {.path = path, .entry = {.kind = REPLICA_KIND_LINK, .object = *object}};
    const struct map_key key = key_of_copy(view, path, true /* in place */);
    struct view_copy_place place = {.directory =
                                        name_directory(view, replica_table_hash(0, object, sizeof *object))};

    const int rv = find_owner(reconciliation, &link.entry, &place);
    if (rv != 0)
        return rv;

    remember(reconciliation, &key, &place);
    return view_copies_add(reconciliation, &place, &link);
}

/* Reports */

/* A commit can return before its own node has applied it. */
static int find_copy(const struct replica_view *view, const struct copy_record *record,
                     struct replica_path copy, bool *ret_exists)
{
    const struct replica_target_name name = view_name_of(copy);
    const struct replica_map map = view_volume_map(view);
    struct replica_version version = {0};

    const int rv = replica_map_get(&map, &name, MAP_NOW, &version);
    if (rv == 0)
        *ret_exists = !version.tombstone;
    else
        *ret_exists = replica_id_equal(&record->commit, &view->last.commit);

    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int replica_view_copies_each(const struct replica_view *view, uint64_t generation,
                             replica_view_copies_fn visit, void *context)
{
    size_t examined_n = 0, named_n = 0;
    struct map_key prefix;

    if (!view->has_copies)
        return 0;

    start_key(view, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, 2);
    while (examined_n++ < EXAMINED_MAX && named_n < REPLICA_VIEW_COPIES_NAMED_MAX &&
           replica_scan_next(&scan)) {
        struct replica_view_copy copy = {.path = {(const char *)scan.rest + 1, scan.rest_n - 1},
                                         .is_in_place = scan.rest[0] == 0};
        char text[REPLICA_PATH_MAX + 1];
        struct copy_record record;
        bool exists = false;
        size_t top_size;

        scan.rv = REPLICA_RECORD_DECODE(scan.value, scan.value_n, code_copy, &record);
        if (scan.rv != 0 || record.generation < generation ||
            name_copy(view, record.directory.text, copy.path, text, &copy.copy, &top_size) != 0)
            continue;

        scan.rv = find_copy(view, &record, copy.copy, &exists);
        if (scan.rv != 0 || !exists)
            continue;

        visit(context, &copy);
        named_n++;
    }
    return replica_scan_end(&scan);
}

uint64_t replica_view_copies_of_last_commit(const struct replica_view *view)
{
    return view->last.low;
}

uint64_t replica_view_copies_tell(struct replica_view *view)
{
    const uint64_t untold = view->told_generation + 1;

    view->told_generation = view->last.high;
    return untold;
}

/* The life of the records */

int view_copies_load(struct replica_view *view)
{
    struct map_key prefix;

    start_key(view, &prefix);
    return replica_kv_has_prefix(view->views->log, prefix.bytes, prefix.size, &view->has_copies);
}

int view_copies_forget(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    struct map_key prefix;

    if (!view->has_copies)
        return 0;

    start_key(view, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, 0, .left = &max);

    const int rv = replica_scan_delete(&scan, log);
    view->has_copies = rv != 0;
    return rv;
}
