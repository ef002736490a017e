/* Keeps each write at its file when the snapshot moves. All writes leave their paths before any arrives, so files can
 * exchange their names. A moved write keeps its base, and its origin says at which path the map has that version. */
#include "view/identity.h"

#include "replica/mutant.h"
#include "view/view_select.h"

#include <stdlib.h>

struct moved_write {
    struct replica_link link;
    struct view_change change;
    struct replica_identity_place place;
    bool is_gone;
    struct replica_target_name to;
    char from[REPLICA_PATH_MAX + 1];                                /* relative; empty for a link object */
    char text[REPLICA_PATH_MAX + 1], to_text[REPLICA_PATH_MAX + 1]; /* of the two whole paths */
};

static void free_write(struct moved_write *write)
{
    view_change_close(&write->change);
    free(write);
}

void identity_writes_close(struct replica_identity_trace *trace)
{
    REPLICA_LIST_EACH (struct moved_write, write, &trace->moves, link)
        free_write(write);
}

/* Planning. Each function returns NOTFOUND if the write stays, and STALE if its file is gone. */

/* A write through a hard link also repeats its name. That record is dropped when the file loses the name. */
static int follow_linked(struct replica_identity_trace *trace, struct moved_write *write)
{
    const struct view_change *change = &write->change;
    const struct replica_map map = view_volume_map(trace->view);
    const bool is_name = change->name.target == REPLICA_TARGET_PATH;
    const struct replica_target_name object = {.target = REPLICA_TARGET_OBJECT,
                                               .object = is_name ? change->newest.entry.object
                                                                 : change->name.object};
    struct replica_version version = {0};
    bool has_name = true;
    write->place.link = object.object;
    int rv = identity_read(trace, write->from, is_name ? NULL : &object.object, trace->to, &version);
    if (rv == 0 && !trace->is_blind && version.apply_seq <= (is_name ? trace->from : 0))
        rv = REPLICA_E_NOTFOUND; /* The view's own commit may have made it after the snapshot. */
    if (rv == 0)
        rv = is_name ? replica_identity_follow(trace, &write->place)
                     : map_show_has_link(&map, &object.object, trace->to, &has_name);
    if (rv == 0 && has_name && strcmp(write->from, write->place.path) == 0)
        rv = REPLICA_E_NOTFOUND;
    if ((rv == REPLICA_E_STALE || (rv == 0 && !has_name)) &&
        (rv = view_record_show(trace->view, &object, &version)) == 0)
        rv = replica_identity_of(&version.entry) != 0 ? REPLICA_E_STALE : REPLICA_E_NOTFOUND;
    replica_version_close(&version);
    return rv;
}

/* Without a history, the write stays if its base is still at its path. */
static int check_blind(const struct replica_identity_trace *trace, const struct moved_write *write)
{
    const struct replica_stamp *base = &write->change.base;
    struct replica_version version = {0};
    int rv = identity_read(trace, write->from, NULL, trace->to, &version);
    if (rv == 0 && replica_stamp_compare(base, &version.stamp) == 0)
        rv = REPLICA_E_NOTFOUND;
    replica_version_close(&version);
    return rv;
}

static int follow_file(struct replica_identity_trace *trace, struct moved_write *write)
{
    struct replica_identity_place *place = &write->place;
    place->id = place->first_id = replica_identity_of(&write->change.newest.entry);
    place->was_created = replica_stamp_is_zero(&write->change.base);
    int rv = trace->is_blind && !place->was_created ? check_blind(trace, write) : 0;
    if (rv == 0)
        rv = replica_identity_follow(trace, place);
    if (rv != 0)
        return rv == REPLICA_E_STALE && place->first_id == 0 ? REPLICA_E_NOTFOUND : rv;
    const bool keeps_path = strcmp(write->from, place->path) == 0;
    if (place->first_id == 0 && (!keeps_path || place->is_new))
        return REPLICA_E_NOTFOUND;
    if (replica_id_is_zero(&place->link))
        return keeps_path ? REPLICA_E_NOTFOUND
                          : replica_path_join(trace->view->info.options.sub, identity_path(place->path),
                                              write->to_text, &write->to.path);
    write->to = (struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = place->link};
    return 0;
}

/* A dirty target is read when the scan comes to its oldest record. */
static int read_write(struct view_change *change, uint64_t generation)
{
    struct map_key overlay;
    if (generation >= change->view->generations.dirty_low) {
        const int rv = view_change_read(change);
        return rv != 0 || (change->oldest == generation && view_select_may_stay(change)) ? rv
                                                                                         : REPLICA_E_NOTFOUND;
    }
    view_record_key(change->view, &change->name, &overlay);
    const int rv = view_record_indexed(change->view, &overlay, generation, &change->newest);
    change->base = change->newest.base;
    return rv != 0 || change->newest.write_since != 0 ? rv : REPLICA_E_NOTFOUND;
}

static int plan_write(struct replica_identity_trace *trace, const struct replica_scan *scan,
                      struct moved_write *write)
{
    struct view_change *change = &write->change;
    int rv = map_key_parse_target(scan->rest + 8, scan->rest_n - 8, write->text, &change->name);
    if (rv == 0)
        rv = read_write(change, replica_u64_decode(scan->rest));
    if (rv != 0)
        return rv;
    if (change->name.target == REPLICA_TARGET_OBJECT)
        return follow_linked(trace, write);
    if (!identity_copy_relative(trace->view, change->name.path, write->from))
        return REPLICA_E_NOTFOUND;
    memcpy(write->place.path, write->from, strlen(write->from) + 1);
    write->place.kind = REPLICA_KIND_FILE;
    return change->newest.entry.kind == REPLICA_KIND_LINK ? follow_linked(trace, write)
                                                          : follow_file(trace, write);
}

/* The conditions of a commit that has taken the write fail, unless it came before the rename. Either way it ends soon. */
static int add_write(struct replica_identity_trace *trace, const struct replica_scan *scan,
                     struct replica_kv_batch *log)
{
    struct moved_write *write = calloc(1, sizeof *write);
    if (write == NULL)
        return REPLICA_E_NOMEM;
    write->change = (struct view_change){.view = trace->view, .log = log};
    const int rv = plan_write(trace, scan, write);
    const bool is_busy =
        trace->view->info.commit != REPLICA_COMMIT_NONE || trace->view->generations.selected != 0;
    if ((rv != 0 && rv != REPLICA_E_STALE) || (is_busy && REPLICA_MUTANT(IDENTITY_PASS_FROZEN))) {
        free_write(write);
        return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_STALE ? 0 : rv;
    }
    write->is_gone = rv == REPLICA_E_STALE;
    replica_list_append(&trace->moves, &write->link);
    return is_busy ? REPLICA_E_BUSY : 0;
}

/* Moving */

/* The write must not replace another uncommitted change. */
static int put_write(const struct replica_identity_trace *trace, struct moved_write *write)
{
    struct view_change *change = &write->change;
    struct view_origin *origin = &change->newest.origin;
    struct view_record other = {0};
    const int rv = view_record_find(trace->view, &write->to, &other);
    write->is_gone = rv == 0 && other.generation >= trace->view->generations.dirty_low;
    view_record_close(&other);
    if (write->is_gone || (rv != 0 && rv != REPLICA_E_NOTFOUND))
        return rv;
    if (!replica_stamp_is_zero(&change->base) && origin->hlc != change->base.hlc)
        *origin = (struct view_origin){change->name.path, change->base.hlc};
    change->name = write->to;
    return view_change_move(change, trace->view->generations.newest);
}

int replica_identity_writes_move(struct replica_identity_trace *trace, struct replica_kv_batch *log)
{
    struct replica_view *view = trace->view;
    const bool has_commit = view->info.commit != REPLICA_COMMIT_NONE;
    struct map_key first;
    if ((view->info.dirty == 0 && !has_commit) || (trace->from == trace->to && !trace->is_blind) ||
        REPLICA_MUTANT(IDENTITY_LEAVE_WRITES))
        return 0;
    view_index_generation_key(view, has_commit ? view->frozen.low : view->generations.dirty_low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (replica_scan_next(&scan))
        scan.rv = add_write(trace, &scan, log);
    int rv = replica_scan_end(&scan);
    REPLICA_LIST_EACH (struct moved_write, write, &trace->moves, link)
        if (rv == 0)
            rv = view_record_forget_dirty(view, &write->change.name, log);
    REPLICA_LIST_EACH (struct moved_write, write, &trace->moves, link)
        if (rv == 0 && !write->is_gone && write->change.newest.entry.kind != REPLICA_KIND_LINK)
            rv = put_write(trace, write);
    if (trace->moves.n > 0)
        view_limit_forget(view);
    return rv;
}

/* The write of a link object need not have a record at any of its names. */
static int find_linked(struct replica_identity_trace *trace, struct replica_identity_place *place)
{
    struct replica_version version = {0};
    int rv = identity_read(trace, place->path, NULL, trace->from, &version);
    if (rv == 0 && (version.tombstone || version.entry.kind != REPLICA_KIND_LINK || trace->is_blind))
        rv = REPLICA_E_NOTFOUND;
    replica_version_close(&version);
    if (rv == 0)
        rv = replica_identity_follow(trace, place);
    REPLICA_LIST_EACH (struct moved_write, write, &trace->moves, link)
        if (write->is_gone && replica_id_equal(&write->place.link, &place->link))
            return rv;
    return rv == REPLICA_E_STALE ? REPLICA_E_NOTFOUND : rv;
}

int replica_identity_writes_find(struct replica_identity_trace *trace, struct replica_path path,
                                 struct replica_identity_place *ret_place)
{
    if (path.size == 0)
        return REPLICA_E_NOTFOUND;
    REPLICA_LIST_EACH (struct moved_write, write, &trace->moves, link)
        if (identity_is_path(write->from, path)) {
            *ret_place = write->place;
            return write->is_gone ? REPLICA_E_STALE : 0;
        }
    *ret_place = (struct replica_identity_place){.kind = REPLICA_KIND_FILE};
    memcpy(ret_place->path, path.text, path.size);
    return find_linked(trace, ret_place);
}
