/* The table of views and their records. */
#include "view/view.h"
#include "view/view_unfinished.h"

#include "replica/array.h"
#include "replica/error.h"
#include "replica/identity.h"
#include "replica/mutant.h"
#include "replica/view_aside.h"
#include "replica/view_shown.h"
#include "view/view_times.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define PARTS_UNKNOWN UINT64_MAX /* until all of such a view is loaded */

static void code_sub_path(struct replica_codec *c, char text[REPLICA_PATH_MAX], size_t *n)
{
    const char *found = text;
    replica_codec_str(c, &found, n, REPLICA_PATH_MAX);
    if (replica_codec_is_decoding(c) && replica_codec_require(c, replica_path_is_canonical(found, *n)))
        memcpy(text, found, *n);
}

/* The fields that a store of format 2 lacks. */
static void code_later_fields(struct replica_codec *c, struct replica_view *view)
{
    struct replica_view_version *version = &view->info.options.version;
    const bool is_version = version->kind != REPLICA_VIEW_LATEST;
    const bool is_purged = view->info.has_purged_commit && !REPLICA_MUTANT(RESTART_PASSES_PURGE);
    const bool has_loss = view->is_snapshot_lost || view->blind_generation != 0;
    const bool has_tail = is_purged || has_loss || !replica_id_is_zero(&view->info.options.partial);
    const bool is_tentative = view->tentative.low != 0;
    replica_codec_bool(c, &view->info.parted);
    replica_codec_uint(c, &view->parts_low, UINT64_MAX);
    if (replica_codec_has_more(c, view->requested_sub_n > 0 || is_version || is_tentative || has_tail))
        code_sub_path(c, view->requested_sub, &view->requested_sub_n);
    if (replica_codec_has_more(c, is_version || is_tentative || has_tail)) {
        replica_codec_uint(c, &version->kind, REPLICA_VIEW_TIME);
        replica_codec_text(c, version->text, sizeof version->text);
        replica_codec_stamp(c, &version->stamp);
    }
    if (replica_codec_has_more(c, is_tentative || has_tail)) {
        replica_codec_uint(c, &view->tentative.low, UINT64_MAX);
        replica_codec_uint(c, &view->tentative.high, UINT64_MAX);
    }
    if (replica_codec_has_more(c, has_tail))
        replica_codec_id(c, &view->info.options.partial);
    if (replica_codec_has_more(c, is_purged || has_loss))
        replica_codec_bool(c, &view->info.has_purged_commit);
    if (replica_codec_has_more(c, has_loss)) {
        replica_codec_bool(c, &view->is_snapshot_lost);
        replica_codec_uint(c, &view->blind_generation, UINT64_MAX);
    }
}

static void code_view(struct replica_codec *c, struct replica_view *view)
{
    struct replica_view_options *options = &view->info.options;
    size_t *own_n =
        replica_codec_is_decoding(c) ? &view->own_n : &(size_t){0}; /* Only format 2 has them here. */
    assert(options->sub.text == view->sub);
    replica_codec_begin(c);
    replica_codec_id(c, &options->volume);
    code_sub_path(c, view->sub, &options->sub.size);
    replica_codec_uint(c, &options->flags, UINT32_MAX);
    replica_codec_uint(c, &options->uid, UINT32_MAX);
    replica_codec_uint(c, &options->snapshot, UINT64_MAX);
    replica_codec_vector(c, &options->vector);
    replica_codec_text(c, options->label, sizeof options->label);
    replica_codec_uint(c, &view->generations.newest, UINT64_MAX);
    replica_codec_uint(c, &view->generations.dirty_low, UINT64_MAX);
    replica_codec_uint(c, &view->generations.floor, UINT64_MAX);
    replica_codec_bool(c, &view->sweeping);
    replica_codec_uint(c, &view->info.commit, REPLICA_COMMIT_JOINED);
    view_own_code(c, &view->frozen);
    view_own_code(c, &view->last);
    REPLICA_CODEC_EACH_OF (c, i, own_n, VIEW_OWN_MAX, VIEW_COMMIT_ITEMS)
        view_own_code(c, &view->own[i]);
    replica_codec_uint(c, &view->generations.stage, UINT64_MAX);
    if (replica_codec_has_more(c, true))
        code_later_fields(c, view);
    replica_codec_end_exact(c);
}

void view_save(const struct replica_view *view, struct replica_kv_batch *log)
{
    uint8_t key[1 + REPLICA_ID_SIZE] = {'w'};
    assert(view->now == NULL);
    memcpy(key + 1, view->info.options.id.bytes, REPLICA_ID_SIZE);
    REPLICA_RECORD_PUT(log, key, sizeof key, code_view, view);
}

void view_refresh_own(struct replica_view *view)
{
    view->info.own.n = 0;
    for (size_t i = 0; i < view->own_n; i++)
        (void)replica_vector_raise(&view->info.own, &view->own[i].dot.actor, view->own[i].dot.seq);
    view->info.commit_id = view->frozen.commit;
    view->info.stamp = view->frozen.stamp;
    if (view->info.commit == REPLICA_COMMIT_NONE)
        view->info.has_purged_commit = false;
}

static void attach_layer(struct replica_view *view)
{
    if (view->info.options.flags & REPLICA_VIEW_LAYERED)
        replica_layer_init(&view->layer, view->views->log, view->views->map, &view->info.options.id);
}

int view_read(struct replica_view *view, const uint8_t *data, size_t n)
{
    view->info.options.sub.text = view->sub;
    view->parts_low = PARTS_UNKNOWN;
    view->requested_sub_n = 0;
    if (REPLICA_DECODE(data, n, code_view, view) != 0)
        return REPLICA_E_CORRUPT;
    view->info.generation = view->generations.newest;
    attach_layer(view);
    view_refresh_own(view);
    return 0;
}

/* How many records are dirty, and how many would be again if the commit in flight were thawed: counted at
 * load, kept up afterwards. */
static int count_dirty(struct replica_view *view)
{
    const bool committing = view->info.commit != REPLICA_COMMIT_NONE;
    struct map_key first;
    assert(view->info.dirty == 0); /* once */
    view_index_generation_key(view, committing ? view->frozen.low : view->generations.dirty_low, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (replica_scan_next(&scan)) {
        const uint64_t generation = replica_u64_decode(scan.rest);
        if (generation == view->generations.stage)
            continue;
        view->info.committing += view_record_is_frozen(view, generation);
        view->info.dirty += generation >= view->generations.dirty_low;
    }
    return replica_scan_end(&scan);
}

static int compare_view(const void *id, const void *item)
{
    return replica_id_compare(id, &(*(struct replica_view *const *)item)->info.options.id);
}

static size_t position(const struct replica_views *views, const struct replica_id *id)
{
    return replica_array_lower_bound(views->items, views->n, sizeof(struct replica_view *), id, compare_view);
}

/* A new one, not yet among the others, for whom there is a place. NULL: no memory. */
static struct replica_view *new_view(struct replica_views *views)
{
    struct replica_view *view = NULL;
    if (replica_grow(&views->items, views->n, &views->capacity, sizeof(struct replica_view *)) == 0)
        view = calloc(1, sizeof *view);
    if (view == NULL)
        return NULL;
    view->views = views;
    view_removals_init(view);
    view_link_counts_init(&view->link_counts);
    return view;
}

static void insert(struct replica_views *views, struct replica_view *view)
{
    size_t at = position(views, &view->info.options.id);
    assert(views->n < views->capacity); /* new_view has seen to it */
    assert(at == views->n || !replica_id_equal(&views->items[at]->info.options.id, &view->info.options.id));
    (void)replica_array_insert(&views->items, &views->n, &views->capacity, sizeof(struct replica_view *), at,
                               &view);
}

static int load(struct replica_views *views)
{
    struct replica_scan scan = REPLICA_SCAN(views->log, "w", 1);
    while (replica_scan_next(&scan) && scan.rest_n == REPLICA_ID_SIZE) {
        struct replica_view *view = new_view(views);
        if (view == NULL) {
            scan.rv = REPLICA_E_NOMEM;
            break;
        }
        memcpy(view->info.options.id.bytes, scan.rest, REPLICA_ID_SIZE);
        scan.rv = view_read(view, scan.value, scan.value_n);
        insert(views, view);
    }
    int rv = replica_scan_end(&scan);
    for (size_t i = 0; i < views->n && rv == 0; i++) {
        rv = view_own_load(views->items[i]);
        if (rv == 0)
            rv = view_graft_record_load(views->items[i], SIZE_MAX);
        view_refresh_own(views->items[i]);
        if (rv == 0)
            rv = count_dirty(views->items[i]);
        if (rv == 0)
            rv = view_mount_load(views->items[i]);
        if (rv == 0)
            rv = view_leftover_load(views->items[i]);
        if (rv == 0)
            rv = view_abandoned_load(views->items[i]);
        if (rv == 0)
            rv = view_removals_load(views->items[i]);
        if (rv == 0)
            rv = view_forgotten_load(views->items[i]);
        if (rv == 0)
            rv = view_diverged_load(views->items[i]);
        if (rv == 0)
            rv = view_copies_load(views->items[i]);
        if (views->items[i]->info.dirty > 0 || views->items[i]->info.commit != REPLICA_COMMIT_NONE) {
            view_generation_set_last(views->items[i], VIEW_UNKNOWN_BASIS,
                                     views->items[i]->generations.newest);
            view_void_note(views->items[i]);
        }
        if (views->items[i]->parts_low == PARTS_UNKNOWN) /* what is dirty may build on any own commit */
            views->items[i]->parts_low = views->items[i]->own_n > 0 && views->items[i]->info.dirty > 0
                                             ? views->items[i]->own[0].low
                                             : 0;
    }
    return rv;
}

static void free_view(struct replica_view *view)
{
    view_graft_record_free(view);
    view_ops_free(view);
    replica_identity_index_free(view);
    replica_path_set_close(&view->replaced);
    replica_view_overwritten_clear(view);
    view_removals_close(view);
    view_abandoned_close(view);
    view_previous_forget_moves(view);
    view_unseen_close(view);
    view_link_counts_close(&view->link_counts);
    replica_buffer_close(&view->voids.position);
    free(view->bases.items);
    free(view->move);
    free(view->scan);
    free(view);
}

int replica_view_table_new(struct replica_kv *log, struct replica_kv *map, struct replica_views **ret_views)
{
    struct replica_views *views = calloc(1, sizeof *views);
    int rv;
    if (views == NULL)
        return REPLICA_E_NOMEM;
    views->log = log;
    views->map = map;
    replica_tag_kv_init(&views->tags, map);
    rv = load(views);
    if (rv != 0) {
        replica_view_table_destroy(&views);
        return rv;
    }
    *ret_views = views;
    return 0;
}

void replica_view_table_set_time(struct replica_views *views, uint64_t wall_ms, uint32_t fraction_ns)
{
    views->wall_ms = wall_ms;
    views->wall_ns = wall_ms * 1000000 + fraction_ns;
}

void replica_view_table_destroy(struct replica_views **views)
{
    if (*views == NULL)
        return;
    for (size_t i = 0; i < (*views)->n; i++)
        free_view((*views)->items[i]);
    free((*views)->items);
    free(*views);
    *views = NULL;
}

int replica_view_open(struct replica_views *views, const struct replica_view_options *options,
                      struct replica_kv_batch *log, struct replica_view **ret_view)
{
    struct replica_view *view;
    if (!replica_path_is_canonical(options->sub.text, options->sub.size) ||
        memchr(options->label, '\0', sizeof options->label) == NULL)
        return REPLICA_E_INVALID;
    if (replica_view_find_to_close(views, &options->id) != NULL ||
        (options->label[0] != '\0' &&
         replica_view_find_label(views, &options->volume, options->label) != NULL))
        return REPLICA_E_EXISTS;
    /* A rescue holds the only copy of a state, so other views must not crowd it out. Its caller has a limit. */
    if (views->n >= REPLICA_VIEWS_MAX && (options->flags & REPLICA_VIEW_RESCUE) == 0)
        return REPLICA_E_NOSPACE;
    view = new_view(views);
    if (view == NULL)
        return REPLICA_E_NOMEM;
    view->info.options = *options;
    if (options->sub.size > 0)
        memcpy(view->sub, options->sub.text, options->sub.size);
    view->info.options.sub.text = view->sub;
    view_generation_init(view);
    attach_layer(view);
    insert(views, view);
    view_save(view, log);
    replica_view_mount_save(view, &options->mount, log);
    view_index_fence(view, true, log);
    *ret_view = view;
    return 0;
}

/* Forgets what has been committed and is covered, from where the last call for it stopped. */
static int sweep(struct replica_view *view, uint64_t high, size_t max, struct replica_kv_batch *log,
                 bool *ret_left)
{
    int rv;
    if (view->swept.size == 0)
        view_index_generation_key(view, 0, &view->swept);
    rv = view_index_forget_records(view, &view->swept, high, max, log, ret_left);
    if (rv == 0 && !*ret_left)
        rv = view_own_forget(view, max, log, ret_left);
    return rv != 0 || *ret_left ? rv : view_times_forget(view, max, log, ret_left);
}

/* Hides all records of the overlay, and saves the view. A sweep then deletes them. */
static void drop_overlay(struct replica_view *view, struct replica_kv_batch *log)
{
    view_generation_drop_all(view);
    view->info.dirty = 0;
    view->own_n = 0;
    free(view->move);
    view->move = NULL;
    view_shared_end_tentative(view, false);
    view->swept.size = 0; /* what was staged may lie before it */
    view_graft_record_forget(view, UINT64_MAX, log);
    view_refresh_own(view);
    view_save(view, log);
}

int replica_view_close(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    struct replica_views *views = view->views;
    uint8_t key[1 + REPLICA_ID_SIZE] = {'w'};
    size_t at = position(views, &view->info.options.id);
    bool left;
    int rv;
    assert(at < views->n);
    assert(views->items[at] == view);
    if (view->info.commit != REPLICA_COMMIT_NONE)
        return REPLICA_E_BUSY;
    if (!view->closing) { /* after a restart half way it is empty, and can be closed again */
        view->closing = true;
        view_unseen_leave(view);
        drop_overlay(view, log);
    }
    rv = sweep(view, UINT64_MAX, max, log, &left);
    if (rv != 0 || left)
        return rv != 0 ? rv : REPLICA_E_AGAIN;
    rv = view_diverged_forget(view, max, log);
    if (rv == 0)
        rv = view_copies_forget(view, max, log);
    if (rv != 0)
        return rv;
    memcpy(key + 1, view->info.options.id.bytes, REPLICA_ID_SIZE);
    replica_kv_batch_delete(log, key, sizeof key);
    key[0] = 'J';
    replica_kv_batch_delete(log, key, sizeof key);
    view_mount_forget(view, log);
    view_group_forget(view, log);
    view_abandoned_clear(view, log);
    view_refused_forget(view, log);
    view_removals_forget(view, log);
    view_forgotten_clear(view, log);
    replica_view_leftover_clear(view, log);
    view_index_fence(view, false, log);
    replica_array_remove(views->items, &views->n, sizeof(struct replica_view *), at);
    free_view(view);
    return 0;
}

int replica_view_discard_scratch(struct replica_view *view, size_t max, struct replica_kv_batch *log)
{
    bool has_more;

    assert(view->info.options.mount.is_scratch);
    assert(view->info.commit == REPLICA_COMMIT_NONE);

    if (view->info.dirty > 0) {
        view->sweeping = true;
        drop_overlay(view, log);
        view_lookup_forget_all(view);
        replica_view_leftover_clear(view, log);
        return REPLICA_E_AGAIN;
    }

    const int rv = sweep(view, view->generations.floor, max, log, &has_more);
    if (rv != 0)
        return rv;
    if (has_more)
        return REPLICA_E_AGAIN;

    view->sweeping = false;
    view_save(view, log);
    return 0;
}

static void replace_flags(struct replica_view *view, uint32_t mask, uint32_t flags,
                          struct replica_kv_batch *log)
{
    view->info.options.flags = (view->info.options.flags & ~mask) | (flags & mask);
    view_save(view, log);
}

void replica_view_hold(struct replica_view *view, bool hold, struct replica_kv_batch *log)
{
    replace_flags(view, REPLICA_VIEW_HELD, hold ? REPLICA_VIEW_HELD : 0, log);
}

int replica_view_relabel(struct replica_view *view, const char *label, bool is_private,
                         struct replica_kv_batch *log)
{
    struct replica_view_options *options = &view->info.options;
    const struct replica_view *other =
        label[0] == '\0' ? NULL : replica_view_find_label(view->views, &options->volume, label);
    assert(strlen(label) <= REPLICA_VIEW_LABEL_MAX);
    if (other != NULL && other != view)
        return REPLICA_E_EXISTS;
    memcpy(options->label, label, strlen(label) + 1);
    replace_flags(view, REPLICA_VIEW_PRIVATE, is_private ? REPLICA_VIEW_PRIVATE : 0, log);
    return 0;
}

void replica_view_doubt(struct replica_view *view, bool doubt, struct replica_kv_batch *log)
{
    replace_flags(view, REPLICA_VIEW_IN_DOUBT, doubt ? REPLICA_VIEW_IN_DOUBT : 0, log);
}

void replica_view_follow(struct replica_view *view, uint32_t flags, struct replica_kv_batch *log)
{
    /* Only the commits of a shared view carry its fence. */
    if ((view->info.options.flags & REPLICA_VIEW_LOCKED) && !REPLICA_MUTANT(LOCK_IN_PLAIN_VIEW))
        flags |= REPLICA_VIEW_SHARED;
    replace_flags(view,
                  REPLICA_VIEW_FOLLOWS | REPLICA_VIEW_WARMS | REPLICA_VIEW_VERIFIES | REPLICA_VIEW_SHARED |
                      REPLICA_VIEW_TIMEOUT,
                  flags, log);
}

int replica_view_reload(struct replica_view *view, uint64_t snapshot, const struct replica_vector *vector,
                        size_t max,
                        bool (*covers)(void *context, const struct replica_id *commit,
                                       const struct replica_dot *dot),
                        void *context, struct replica_kv_batch *log)
{
    bool left = false;
    int rv = 0;
    uint64_t floor = view->generations.floor;
    if (view_own_cover(view->own, &view->own_n, &floor, covers, context)) {
        view_generation_set_floor(view, floor);
        view->sweeping = true;
        view_void_begin_search(view);
    }
    if (view->move != NULL && view->info.options.snapshot != snapshot)
        view->move->stale = true; /* what came into directories that were passed already moves, too */
    if (view->info.options.snapshot != snapshot) {
        view_shown_leave_snapshot(view);
        /* A mark after a restart would take the new snapshot for the writer's. */
        replica_view_leftover_save(view, log);
        view_void_begin_search(view);
    }

    /* A program has made the uncommitted changes without knowing the new snapshot. Their commit has to
     * judge them by the old one (view_stranded.c). */
    if (view->info.dirty == 0 && view->info.commit == REPLICA_COMMIT_NONE)
        view->dirty_snapshot = 0;
    else if (view->dirty_snapshot == 0)
        view->dirty_snapshot = view->info.options.snapshot;
    view->info.options.snapshot = snapshot;
    view->info.options.vector = *vector;
    view_lookup_forget_all(view);
    view_graft_record_forget(view, view_graft_record_floor(view), log);
    view_snapshot_reloaded(view);
    if (view->sweeping)
        rv = sweep(view, view_graft_record_floor(view), max, log, &left);
    view->sweeping = left || view_graft_record_floor(view) < view->generations.floor;
    view_refresh_own(view);
    view_save(view, log);
    if (rv == 0)
        rv = view_void_uncover(view, max, log);
    if (rv == 0 && view->own_n == 0 && view->info.dirty == 0 && view->info.commit == REPLICA_COMMIT_NONE)
        rv = view_diverged_forget(view, max, log); /* The view shows nothing but its snapshot. */
    return rv != 0 ? rv : left ? REPLICA_E_AGAIN : 0;
}

struct replica_view *replica_view_find_to_close(struct replica_views *views, const struct replica_id *id)
{
    size_t at = position(views, id);
    return at < views->n && replica_id_equal(&views->items[at]->info.options.id, id) ? views->items[at]
                                                                                     : NULL;
}

struct replica_view *replica_view_find(struct replica_views *views, const struct replica_id *id)
{
    struct replica_view *view = replica_view_find_to_close(views, id);
    return view == NULL || view->closing ? NULL : view;
}

struct replica_view *replica_view_find_label(struct replica_views *views, const struct replica_id *volume,
                                             const char *label)
{
    for (size_t i = 0; i < views->n; i++)
        if (!views->items[i]->closing && replica_id_equal(&views->items[i]->info.options.volume, volume) &&
            strcmp(views->items[i]->info.options.label, label) == 0)
            return views->items[i];
    return NULL;
}

size_t replica_view_table_count(const struct replica_views *views)
{
    return views->n;
}

struct replica_view *replica_view_table_at(struct replica_views *views, size_t index)
{
    assert(index < views->n);
    return views->items[index];
}

const struct replica_view_info *replica_view_info(const struct replica_view *view)
{
    return &view->info;
}

uint64_t replica_view_oldest_seq(const struct replica_view *view)
{
    uint64_t oldest = view->info.options.snapshot;
    for (size_t i = 0; i < view->grafts_n; i++)
        if (view->grafts[i]->snapshot < oldest)
            oldest = view->grafts[i]->snapshot;
    return oldest;
}

uint64_t replica_view_table_oldest_seq(const struct replica_views *views, const struct replica_id *volume)
{
    uint64_t floor = UINT64_MAX;
    for (size_t i = 0; i < views->n; i++) {
        const struct replica_view *view = views->items[i];
        if (replica_id_equal(&view->info.options.volume, volume) && replica_view_oldest_seq(view) < floor)
            floor = replica_view_oldest_seq(view);
    }
    return floor;
}

/* Whether the volume's voters have what was written in that generation. What is staged is not committed
 * before what is dirty. */
static bool is_committed(const struct replica_view *view, uint64_t generation)
{
    return generation < view->generations.dirty_low && generation != view->generations.stage &&
           !view_record_is_frozen(view, generation);
}

/* The scan is at a key of the index of contents. */
static bool is_only_here(const struct replica_view *view, const struct replica_scan *scan,
                         const struct replica_content_id *content)
{
    return !is_committed(view, map_key_number(scan)) ||
           view_diverged_keeps(view, scan->rest + REPLICA_ID_SIZE,
                               scan->rest_n - REPLICA_ID_SIZE - MAP_VERSION_SIZE, content);
}

/* Returns 1 with the first view that has not committed the content, or with NULL if there are too many names to look at. */
static int find_uncommitted(struct replica_views *views, const struct replica_id *volume,
                            const struct replica_content_id *content, const struct replica_view **ret_view)
{
    uint8_t prefix[1 + REPLICA_CONTENT_ID_SIZE] = {'X'};
    struct replica_scan scan =
        REPLICA_SCAN(views->log, prefix, sizeof prefix, .rest_min = REPLICA_ID_SIZE + MAP_VERSION_SIZE);
    replica_content_id_encode(content, prefix + 1);
    *ret_view = NULL;
    for (size_t looks = 1; replica_scan_next(&scan); looks++) {
        struct replica_id id;
        memcpy(id.bytes, scan.rest, REPLICA_ID_SIZE);
        const struct replica_view *view = replica_view_find_to_close(views, &id);
        if (view != NULL && is_only_here(view, &scan, content) &&
            (volume == NULL || replica_id_equal(volume, &view->info.options.volume)))
            *ret_view = view;
        scan.rv = *ret_view != NULL || looks > REPLICA_VIEWS_VISITED_MAX;
    }
    return replica_scan_end(&scan);
}

int replica_view_table_needs(struct replica_views *views, const struct replica_content_id *content,
                             bool *ret_needs)
{
    const struct replica_view *view;
    const int rv = find_uncommitted(views, NULL, content, &view);
    *ret_needs = rv > 0;
    return rv > 0 ? 0 : rv;
}

int replica_view_table_find_uncommitted(struct replica_views *views, const struct replica_id *volume,
                                        const struct replica_content_id *content,
                                        const struct replica_view **ret_view)
{
    const int rv = find_uncommitted(views, volume, content, ret_view);
    return rv > 0 ? 0 : rv;
}

struct referring {
    struct replica_views *views;
    const struct replica_id *volume; /* NULL: any */
    size_t visited;
    bool refers;
};

/* One that is being closed counts. */
static int look_at_view(void *context, const struct replica_id *id)
{
    struct referring *referring = context;
    const struct replica_view *view = replica_view_find_to_close(referring->views, id);
    referring->refers = referring->volume == NULL ||
                        (view != NULL && replica_id_equal(&view->info.options.volume, referring->volume));
    return referring->refers || ++referring->visited > REPLICA_VIEWS_VISITED_MAX;
}

int replica_view_table_refers(struct replica_views *views, const struct replica_id *volume,
                              const struct replica_content_id *content, bool *ret_refers)
{
    struct referring referring = {.views = views, .volume = volume};
    int rv = map_reference_owners(views->log, 'X', content, look_at_view, &referring);
    *ret_refers = referring.refers;
    return rv > 0 ? 0 : rv;
}
