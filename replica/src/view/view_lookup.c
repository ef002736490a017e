/* Reading: the overlay over the snapshot. */
#include "view/view.h"

#include "replica/error.h"
#include "view/view_times.h"

#include <assert.h>
#include <string.h>

bool view_has_overlay(const struct replica_view *view)
{
    return view->info.dirty > 0 || view->own_n > 0 || view->info.commit != REPLICA_COMMIT_NONE;
}

void view_lookup_past(struct replica_view *view, uint64_t high, struct replica_view *ret_past)
{
    assert(view->now == NULL);
    assert(high <= view->generations.newest);

    *ret_past = *view;
    ret_past->now = view;
    view_generation_set_past(ret_past, view->generations.floor, high);
    view_lookup_forget_all(ret_past);
}

bool view_lookup_is_fresh(struct replica_view *view, struct replica_path full)
{
    struct replica_map map = view_map(view);
    struct replica_path dir, name;
    bool knows = true;
    replica_path_split(full, &dir, &name);
    if (!view->fresh.any || view->fresh.size != dir.size ||
        memcmp(view->fresh.text, dir.text, dir.size) != 0) {
        view_lookup_remember(&view->fresh, dir);
        view->freshness = VIEW_FRESHNESS_UNKNOWN;
        return false;
    }
    if (view->freshness == VIEW_FRESHNESS_UNKNOWN)
        view->freshness = map_below_knows(&map, dir, &knows) == 0 && !knows ? VIEW_FRESH : VIEW_NOT_FRESH;
    return view->freshness == VIEW_FRESH;
}

/* The entry of an object that a name leads to. Where the view removed the object, others may have made that
 * name since: then it shows what the snapshot has, as it will once the removal is committed. Errors:
 * NOTFOUND. */
static int get_object(struct replica_view *view, const struct replica_target_name *name,
                      struct replica_version *version, bool *ret_overlaid)
{
    struct replica_map map = view_map(view);
    int rv = view_record_merged(view, name, version, ret_overlaid);
    if (rv == REPLICA_E_NOTFOUND) {
        *ret_overlaid = false;
        rv = replica_map_get(&map, name, view->info.options.snapshot, version);
    }
    if (rv != 0 || version->entry.kind == 0)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    if (version->tombstone)
        version->stamp = version->base; /* as the map shows it */
    version->tombstone = false;
    return 0;
}

/* A name of an object is shown with the object's entry. Errors: NOTFOUND: it has no entry. */
static int show_object(struct replica_view *view, const struct replica_id *object,
                       struct replica_version *version)
{
    struct replica_target_name name = {.target = REPLICA_TARGET_OBJECT, .object = *object};
    struct replica_stamp stamp = version->stamp;
    uint64_t apply_seq = version->apply_seq;
    const uint64_t name_seq = version->entry.kind == REPLICA_KIND_LINK ? apply_seq : version->name_seq;
    bool overlaid;
    const int rv = get_object(view, &name, version, &overlaid);
    if (rv != 0)
        return rv;
    if (!overlaid &&
        replica_stamp_compare(&stamp, &version->stamp) > 0) { /* as the map shows it: the later of the two */
        version->stamp = stamp;
        version->apply_seq = apply_seq;
    }
    version->object = name.object;
    version->name_seq = name_seq;
    return 0;
}

/* Whether the overlay leaves alone what lives in the snapshot. */
static int is_left(void *context, const struct replica_target_name *name)
{
    struct view_record record;
    int rv;
    view_record_init(&record);
    rv = view_record_find(context, name, &record);
    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 1 : rv;
}

/* A non-directory went in the overlay while paths live below it in the snapshot: the directory comes to
 * light. */
static int show_uncovered(struct replica_view *view, struct replica_path full,
                          struct replica_version *version)
{
    struct replica_map map = view_map(view);
    const int rv = map_below_each(&map, full, view->info.options.snapshot, is_left, view);
    if (rv <= 0)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    map_show_default_directory(version);
    return 0;
}

/* As view_lookup_alias_target, also where the view has drafted over what the alias stands for. */
int view_lookup_alias_base(struct replica_view *view, struct replica_path full,
                           char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full)
{
    struct replica_target_name target = view_name_of(full);
    struct replica_map map = view_map(view);
    struct replica_path parent, name;
    struct view_record record;
    char base[REPLICA_NAME_MAX + 1];
    size_t n;
    int rv;
    replica_path_split(full, &parent, &name);
    if (name.size > REPLICA_NAME_MAX || view_lookup_is_fresh(view, full))
        return REPLICA_E_NOTFOUND;
    rv = map_show_alias_base(&map, parent, name, view->info.options.snapshot, base, &n);
    if (rv != 0)
        return rv;
    view_record_init(&record);
    rv = view_record_find(view, &target, &record);
    if (rv == 0 && !record.tombstone)
        rv = REPLICA_E_NOTFOUND; /* a name of its own, made in this view */
    else if (rv == 0 || rv == REPLICA_E_NOTFOUND)
        rv = 0;
    view_record_close(&record);
    return rv != 0 ? rv : replica_path_join(parent, (struct replica_path){base, n}, ret_text, ret_full);
}

int view_lookup_alias_target(struct replica_view *view, struct replica_path full,
                             char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full)
{
    struct replica_target_name target = {.target = REPLICA_TARGET_PATH};
    struct view_record record;
    int rv = view_lookup_alias_base(view, full, ret_text, &target.path);
    if (rv != 0)
        return rv;
    view_record_init(&record);
    rv = view_record_find(view, &target, &record);
    view_record_close(&record);
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? REPLICA_E_NOTFOUND : rv;
    *ret_full = target.path;
    return 0;
}

/* An alias is gone once the view has drafted over what it stands for. */
static int check_alias(struct replica_view *view, struct replica_path full)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path target;
    int rv = view_lookup_alias_base(view, full, text, &target);
    if (rv == 0)
        return view_lookup_alias_target(view, full, text, &target);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv; /* not an alias */
}

/* What the overlay has at a path. */
static int show_overlaid(struct replica_view *view, struct replica_path full, struct replica_version *version)
{
    if (!version->tombstone)
        return 0;
    /* A directory was empty when it was removed, so there is nothing below. */
    return version->entry.kind == REPLICA_KIND_DIRECTORY ? REPLICA_E_NOTFOUND
                                                         : show_uncovered(view, full, version);
}

int view_lookup_nofollow(struct replica_view *view, struct replica_path full,
                         struct replica_version *ret_version)
{
    struct replica_target_name name = view_name_of(full);
    struct replica_map map = view_map(view);
    int rv;
    if (!view_has_overlay(view))
        return replica_map_lookup(&map, full, view->info.options.snapshot, ret_version);
    rv = view_record_show(view, &name, ret_version);
    if (rv != REPLICA_E_NOTFOUND)
        return rv == 0 ? show_overlaid(view, full, ret_version) : rv;
    if (view_lookup_is_fresh(view, full))
        return REPLICA_E_NOTFOUND;
    map = view_below_map(view);
    rv = map_show_find(&map, full, view->info.options.snapshot, ret_version);
    if (rv == 0) {
        view->freshness = VIEW_NOT_FRESH;
        rv = check_alias(view, full);
    }
    return rv;
}

int view_lookup_child(struct replica_view *view, struct replica_path full,
                      struct replica_version *ret_version)
{
    struct replica_id object;
    int rv = view_lookup_nofollow(view, full, ret_version);
    if (rv != 0 || !view_has_overlay(view))
        return rv;
    /* It may have been written, or named, in this view. */
    object = ret_version->entry.kind == REPLICA_KIND_LINK ? ret_version->entry.object : ret_version->object;
    return replica_id_is_zero(&object) ? 0 : show_object(view, &object, ret_version);
}

size_t view_lookup_known_prefix(const struct view_known *known, struct replica_path full)
{
    size_t n = 0, prefix = 0;
    if (!known->any)
        return 0;
    while (n < known->size && n < full.size && known->text[n] == full.text[n])
        if (full.text[n++] == '/')
            prefix = n - 1;
    if ((n == known->size && (n == full.size || full.text[n] == '/')) ||
        (n == full.size && known->text[n] == '/'))
        prefix = n;
    return prefix;
}

void view_lookup_remember(struct view_known *known, struct replica_path path)
{
    assert(path.size <= REPLICA_PATH_MAX);
    if (path.size > 0)
        memmove(known->text, path.text, path.size);
    known->size = path.size;
    known->any = true;
}

void view_lookup_forget_all(struct replica_view *view)
{
    view->parent.any = view->listed.any = view->fresh.any = view->absent.any = false;
    view_limit_forget(view);
    view_links_forget(view);
}

static void forget_below(struct view_known *known, struct replica_path full)
{
    struct replica_path path = {known->text, known->size}, parent, name;
    if (!known->any || (!replica_path_is_below(path, full) &&
                        (path.size != full.size || memcmp(path.text, full.text, full.size) != 0)))
        return;
    replica_path_split(full, &parent, &name);
    known->size = parent.size;
}

void view_lookup_forget_directory(struct replica_view *view, struct replica_path full)
{
    forget_below(&view->parent, full);
    forget_below(&view->listed, full);
}

/* A path is only shown below directories: an overlay that removed or replaced a parent hides what the
 * snapshot has below. */
static int parents_shown(struct replica_view *view, struct replica_path full, size_t from)
{
    struct replica_version version;
    size_t known = view_lookup_known_prefix(&view->parent, full),
           listed = view_lookup_known_prefix(&view->listed, full);
    int rv = 0;
    if (known < listed)
        known = listed;
    if (!view_has_overlay(view))
        return 0; /* the snapshot checks its own */
    replica_version_init(&version);
    for (size_t i = from > known + 1 ? from : known + 1; i < full.size && rv == 0; i++) {
        if (full.text[i] != '/')
            continue;
        rv = view_lookup_child(view, (struct replica_path){full.text, i}, &version);
        if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
            rv = REPLICA_E_NOTDIR;
    }
    replica_version_close(&version);
    return rv;
}

int replica_view_lookup(struct replica_view *view, struct replica_path path,
                        struct replica_version *ret_version)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    int rv = view_full_path(view, path, text, &full);
    if (rv == 0)
        rv = parents_shown(view, full, view->info.options.sub.size + 1);
    if (rv == 0)
        rv = view_lookup_child(view, full, ret_version);
    if (rv == 0)
        rv = view_times_show(view, full, ret_version);
    if (rv == 0)
        rv = view_links_show(view, ret_version);
    if (rv == REPLICA_E_NOTFOUND &&
        path.size == 0) { /* a sub-path that does not exist yet is an empty directory */
        replica_version_close(ret_version);
        ret_version->entry.kind = REPLICA_KIND_DIRECTORY;
        ret_version->entry.mode = 0755;
        ret_version->links = 1;
        rv = 0;
    }
    return rv;
}

int replica_view_lookup_sub(struct replica_view *view)
{
    struct replica_path sub = view->info.options.sub;
    struct replica_version version;
    int rv;
    if (sub.size == 0)
        return 0;
    replica_version_init(&version);
    rv = parents_shown(view, sub, 1);
    if (rv == 0)
        rv = view_lookup_child(view, sub, &version);
    if (rv == 0 && version.entry.kind != REPLICA_KIND_DIRECTORY)
        rv = REPLICA_E_NOTDIR;
    replica_version_close(&version);
    return rv;
}

int replica_view_lookup_by_commit(struct replica_view *view, struct replica_path path,
                                  const struct replica_id *commit, struct replica_version *ret_version)
{
    struct replica_map map = view_volume_map(view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    int rv = view_full_path(view, path, text, &full);
    return rv != 0 ? rv : replica_map_history_version_by(&map, full, commit, ret_version);
}

static int is_live_at(const struct replica_map *map, struct replica_path full, uint64_t seq,
                      bool *ret_is_live)
{
    const struct replica_target_name name = view_name_of(full);
    struct replica_version version = {0};

    int rv = replica_map_get(map, &name, seq, &version);

    /* A removed directory is there as long as it has files. */
    if (rv == 0 && version.tombstone && version.entry.kind == REPLICA_KIND_DIRECTORY)
        rv = map_show_find(map, name.path, seq, &version);

    *ret_is_live = rv == 0 && !version.tombstone;
    replica_version_close(&version);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

bool replica_view_lookup_came_or_went(struct replica_view *view, struct replica_path path, uint64_t since)
{
    const struct replica_map map = view_volume_map(view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    bool was_live, is_live;

    return view_full_path(view, path, text, &full) != 0 || is_live_at(&map, full, since, &was_live) != 0 ||
           is_live_at(&map, full, view->info.options.snapshot, &is_live) != 0 || was_live != is_live;
}

int replica_view_lookup_history(struct replica_view *view, struct replica_path path,
                                int (*visit)(void *context, const struct replica_version *version),
                                void *context)
{
    struct replica_map map = view_volume_map(view);
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path full;
    int rv = view_full_path(view, path, text, &full);
    return rv != 0 ? rv : replica_map_history(&map, full, visit, context);
}
