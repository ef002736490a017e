/* What can never be committed, because its bytes are nowhere.
 *
 * After a loss of power. A record and the bytes that it names are synced together, but before that sync the
 * disk may keep the one and lose the other. A record without its bytes can never be read nor committed: no
 * majority would ever hold them, and the view would be stuck for good. It was not synced, so nobody was
 * promised it; it goes as if the crash had taken it too. */
#include "view/view_undo.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

/* A record that goes is not dirty any more, or would not be again if the commit in flight were thawed. While
 * changes are committed in parts the numbers are estimates, and the last one stays: it may stand for several
 * records. */
static bool uncount(struct replica_view *view, uint64_t generation)
{
    uint64_t *dirty = view_record_is_frozen(view, generation) ? &view->info.committing : &view->info.dirty;
    if (generation == view->generations.stage && view->move != NULL)
        view->move->stale = true; /* it counts what it staged */
    if (generation == view->generations.stage ||
        (dirty == &view->info.dirty && generation < view->generations.dirty_low) || *dirty == 0)
        return false;
    *dirty -= *dirty > 1 || view->units_max == 0;
    return true;
}

/* Only what was certainly never minted: later the bytes are the voters' to keep, and may rightly be absent
 * here. So may those of a file that was moved. */
bool view_lost_has_no_content(const struct replica_view *view, uint64_t generation,
                              const struct view_record *record, struct replica_contents *contents)
{
    const struct replica_blob *blob = &record->entry.blob;
    if (!view_record_is_uncommitted(view, generation) || record->tombstone || record->kept ||
        record->entry.kind != REPLICA_KIND_FILE || blob->kind != REPLICA_BLOB_CONTENT ||
        blob->content.length == 0)
        return false;
    return replica_contents_state(contents, &blob->content) < REPLICA_CONTENTS_FILLED &&
           !replica_contents_is_derived(contents, &blob->content);
}

/* What lies on top of a lost record took its base from it, so one that is covered stays: it harms nobody. */
struct top {
    uint8_t target[sizeof((struct map_key *)0)->bytes];
    size_t n;
    bool covered;
};

static bool is_covered(struct top *top, const uint8_t *target, size_t n)
{
    if (n != top->n || memcmp(target, top->target, n) != 0) {
        memcpy(top->target, target, n);
        top->n = n;
        top->covered = false;
    }
    return top->covered;
}

struct lost_record {
    const uint8_t *key;
    size_t key_size;
    uint64_t generation;
    const struct replica_entry *entry;
};

/* Visits the records whose content is missing. Records of the generation `stage` are skipped. */
static int each_lost(struct replica_view *view, struct replica_contents *contents, uint64_t stage,
                     int (*visit)(struct replica_view *view, const struct lost_record *lost, void *context),
                     void *context)
{
    struct top top = {.n = 0};
    struct view_record record;
    struct map_key prefix;
    view_record_init(&record);
    map_key_start(&prefix, 'x', &view->info.options.id);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        const uint64_t generation = ~map_key_number(&scan);
        if (scan.key_n > sizeof top.target) {
            scan.rv = REPLICA_E_CORRUPT;
            break;
        }
        if ((stage != 0 && generation == stage) || is_covered(&top, scan.key, scan.key_n - MAP_VERSION_SIZE))
            continue;
        scan.rv = view_record_decode(scan.value, scan.value_n, &record);
        if (scan.rv != 0)
            break;
        top.covered = !view_lost_has_no_content(view, generation, &record, contents);
        if (!top.covered)
            scan.rv =
                visit(view, &(struct lost_record){scan.key, scan.key_n, generation, &record.entry}, context);
    }
    view_record_close(&record);
    return replica_scan_end(&scan);
}

struct forgetting {
    struct replica_kv_batch *log;
    size_t n;
};

static int forget_lost(struct replica_view *view, const struct lost_record *lost, void *context)
{
    struct forgetting *forgetting = context;
    struct map_key overlay = {.size = 0};
    map_key_append(&overlay, lost->key, lost->key_size - MAP_VERSION_SIZE);
    view_index(view, &overlay, lost->generation, lost->entry, false, forgetting->log);
    replica_kv_batch_delete(forgetting->log, lost->key, lost->key_size);
    forgetting->n += uncount(view, lost->generation);
    return 0;
}

int replica_view_lost_forget(struct replica_view *view, struct replica_contents *contents,
                             struct replica_kv_batch *log, size_t *ret_n)
{
    struct forgetting forgetting = {.log = log};
    const uint64_t stage = view->generations.stage;
    assert(view->move == NULL); /* a restart has cut off whatever was on its way */

    /* Nothing of such a move was seen, and nothing will be. */
    int rv = view_undo_stage(view, log);
    if (rv == 0 && stage != 0)
        view_save(view, log);

    view_lookup_forget_all(view);
    if (rv == 0)
        rv = each_lost(view, contents, stage, forget_lost, &forgetting);
    *ret_n = forgetting.n;
    return rv;
}

/* One of the names of a hard-linked file. It is empty if the view shows none. */
static int find_link(struct replica_view *view, const struct replica_id *object,
                     char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_path)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path below;

    const int rv = replica_view_links_find(view, object, text, &below);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    return replica_path_join(view->info.options.sub, below, ret_text, ret_path);
}

/* The path at which the view shows a record's target. */
static int shown_path(struct replica_view *view, const uint8_t *target, size_t n, uint64_t generation,
                      char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_path)
{
    struct replica_target_name name;
    const int rv = map_key_parse_target(target, n, ret_text, &name);
    *ret_path = (struct replica_path){"", 0};
    if (rv != 0)
        return rv;
    if (name.target == REPLICA_TARGET_OBJECT)
        return find_link(view, &name.object, ret_text, ret_path);

    for (size_t i = 0; i < view->grafts_n; i++)
        if (view->grafts[i]->generation > generation)
            (void)view_graft_follow(view->grafts[i], ret_text, &name.path);
    *ret_path = name.path;
    return 0;
}

static int report_lost(struct replica_view *view, const struct lost_record *lost, void *context)
{
    const struct replica_view_lost_visitor *visitor = context;
    const size_t head = 1 + REPLICA_ID_SIZE;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    const int rv = shown_path(view, lost->key + head, lost->key_size - head - MAP_VERSION_SIZE,
                              lost->generation, text, &path);
    if (rv == 0)
        visitor->visit(visitor->context, path);
    return rv;
}

int replica_view_lost_each(struct replica_view *view, struct replica_contents *contents,
                           struct replica_view_lost_visitor visitor)
{
    return each_lost(view, contents, view->generations.stage, report_lost, &visitor);
}

int replica_view_lost_forget_draft(struct replica_view *view, uint64_t draft, struct replica_kv_batch *log,
                                   size_t *ret_n)
{
    const struct replica_entry drafted = {.kind = REPLICA_KIND_FILE,
                                          .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = draft}};
    struct map_key prefix, overlay;
    *ret_n = 0;
    view_undo_end(view);
    view_index_draft_key(view, draft, &prefix);
    struct replica_scan scan = MAP_SCAN(view->views->log, prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        const uint64_t generation = map_key_number(&scan);
        map_key_start(&overlay, 'x', &view->info.options.id);
        map_key_append(&overlay, scan.rest, scan.rest_n - MAP_VERSION_SIZE);
        view_index(view, &overlay, generation, &drafted, false, log);
        map_key_append_inverted(&overlay, generation);
        replica_kv_batch_delete(log, overlay.bytes, overlay.size);
        *ret_n += uncount(view, generation);
    }
    return replica_scan_end(&scan);
}

/* from: the number of the first draft. */
static int each_draft(struct replica_view *view, uint64_t from,
                      int (*visit)(void *context, uint64_t draft, struct replica_path path), void *context)
{
    char text[REPLICA_PATH_MAX + 1];
    struct map_key first;
    view_index_draft_key(view, from, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8 + MAP_VERSION_SIZE);
    while (replica_scan_next(&scan)) {
        struct replica_path path;
        scan.rv = shown_path(view, scan.rest + 8, scan.rest_n - 8 - MAP_VERSION_SIZE, map_key_number(&scan),
                             text, &path);
        if (scan.rv == 0)
            scan.rv = visit(context, replica_u64_decode(scan.rest), path);
    }
    return replica_scan_end(&scan);
}

int replica_view_each_draft(struct replica_view *view,
                            int (*visit)(void *context, uint64_t draft, struct replica_path path),
                            void *context)
{
    return each_draft(view, 0, visit, context);
}

struct draft_path {
    uint64_t draft;
    char *text;
    struct replica_path *path;
};

/* 1: it is found. */
static int take_path(void *context, uint64_t draft, struct replica_path path)
{
    const struct draft_path *found = context;
    if (draft != found->draft)
        return REPLICA_E_NOTFOUND;
    memcpy(found->text, path.text, path.size);
    found->text[path.size] = '\0';
    *found->path = (struct replica_path){found->text, path.size};
    return 1;
}

int replica_view_draft_path(struct replica_view *view, uint64_t draft, char *ret_text,
                            struct replica_path *ret_path)
{
    struct draft_path found = {.draft = draft, .text = ret_text, .path = ret_path};
    const int rv = each_draft(view, draft, take_path, &found);
    return rv == 1 ? 0 : rv == 0 ? REPLICA_E_NOTFOUND : rv;
}

/* What nobody has any more */

struct undoing {
    struct replica_view *view;
    const struct replica_content_id *content;
    struct replica_kv_batch *log;
    char *name;
    size_t *n;
};

static void tell_name(const struct undoing *undoing, struct replica_path path)
{
    const struct replica_path root = undoing->view->info.options.sub;
    /* A file that was set aside can lie outside of the view's root, and is then named by its whole path. */
    const size_t sub = root.size > 0 && replica_path_is_below(path, root) ? root.size + 1 : 0;
    if (++*undoing->n > 1)
        return;
    memcpy(undoing->name, path.text + sub, path.size - sub);
    undoing->name[path.size - sub] = '\0';
}

static int undo_named(struct undoing *undoing, const struct map_key *prefix);

/* One record, unless it is covered: as above. An object goes with the names that it was given. */
static int undo(struct undoing *undoing, const uint8_t *target, size_t n, uint64_t generation)
{
    struct replica_view *view = undoing->view;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct map_key overlay, links;
    struct view_record record;
    int rv = map_key_parse_target(target, n, text, &name);
    if (rv != 0 || !view_record_is_uncommitted(view, generation))
        return rv;
    view_record_init(&record);
    view_record_key(view, &name, &overlay);
    rv = view_record_newest(view, &overlay, view->generations.floor, view->generations.newest, &record);
    if (rv == 0 && record.generation == generation) {
        view_record_delete(view, &name, &record, undoing->log);
        (void)uncount(view, generation);
        if (name.target == REPLICA_TARGET_PATH && !record.tombstone)
            tell_name(undoing, name.path);
        if (name.target == REPLICA_TARGET_OBJECT) {
            map_key_start(&links, 'N', &view->info.options.id);
            map_key_append(&links, name.object.bytes, REPLICA_ID_SIZE);
            rv = undo_named(undoing, &links);
        }
    }
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Each record that an index names. */
static int undo_named(struct undoing *undoing, const struct map_key *prefix)
{
    struct replica_scan scan = MAP_SCAN(undoing->view->views->log, *prefix, MAP_VERSION_SIZE);
    while (replica_scan_next(&scan))
        scan.rv = undo(undoing, scan.rest, scan.rest_n - MAP_VERSION_SIZE, map_key_number(&scan));
    return replica_scan_end(&scan);
}

/* A file that came with a directory which was moved whole has no record: it gets one, by which it is gone. */
static int undo_derived(struct undoing *undoing, struct replica_path path)
{
    const struct replica_target_name name = view_name_of(path);
    struct view_record record;
    bool names;
    int rv;
    view_record_init(&record);
    rv = view_record_find(undoing->view, &name, &record);
    names = rv == 0 && record.derived && !record.tombstone && record.entry.kind == REPLICA_KIND_FILE &&
            record.entry.blob.kind == REPLICA_BLOB_CONTENT &&
            replica_content_id_equal(&record.entry.blob.content, undoing->content) &&
            view_record_is_uncommitted(undoing->view, record.generation);
    view_record_close(&record);
    if (!names)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    tell_name(undoing, path);
    return view_record_put(undoing->view, &name, true, NULL, undoing->log);
}

static int undo_moved(void *context, struct replica_path path)
{
    struct undoing *undoing = context;
    const struct replica_view *view = undoing->view;
    char text[REPLICA_PATH_MAX + 1];
    int rv = 0;
    for (size_t i = 0; i < view->grafts_n && rv == 0; i++)
        if (view_graft_follow(view->grafts[i], text, &path) == 0)
            rv = undo_derived(undoing, path);
    return rv;
}

int replica_view_lost_undo_content(struct replica_view *view, const struct replica_content_id *content,
                                   struct replica_kv_batch *log, char ret_name[REPLICA_PATH_MAX + 1],
                                   size_t *ret_n)
{
    struct undoing undoing = {.view = view, .content = content, .log = log, .name = ret_name, .n = ret_n};
    struct replica_map map = view_map(view);
    struct map_key named;
    int rv;
    view_index_content_key(view, content, &named);
    view_undo_end(view);
    rv = undo_named(&undoing, &named);
    return rv != 0 || view->grafts_n == 0 ? rv : map_reference_each(&map, content, undo_moved, &undoing);
}

/* A history that the voters have lost */

void replica_view_lost_history(struct replica_view *view, const struct replica_vector *vector,
                               struct replica_kv_batch *log)
{
    const size_t n = view->own_n;
    if (view->closing)
        return;
    view->info.options.vector = *vector;
    view->own_n = 0;
    for (size_t i = 0; i < n; i++) {
        struct view_commit commit = view->own[i];
        commit.dot.seq = 0; /* every vector covers this dot */
        view_own_add(view, &commit, log);
    }
    view_refresh_own(view);
    view_save(view, log);
}
