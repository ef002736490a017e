/* Pictures of a view, and readers of them: a reader is loaded from the view's record as after a restart, but
 * through snapshots. */
#include "replica/view_reader.h"

#include "replica/error.h"
#include "replica/view_sub.h"
#include "view/view.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct replica_view_picture {
    struct replica_kv *log, *map; /* snapshots */
    struct replica_id view;
    struct replica_id volume; /* zero, unless there is no view */
    uint64_t dirty;           /* records: counted in memory only */
    uint64_t snapshot, floor;
    size_t grafts_n;
    /* What the view has found out about the directory of its last edit, where the next lookup is likely to be. */
    struct view_known parent, fresh;
    enum view_freshness freshness;
    struct view_link_counts link_counts;
    size_t own_n; /* its commits that no snapshot covers, as they are held in memory */
    struct view_commit own[];
};

/* A view, and the table of views that it finds its kvs in. */
struct reader {
    struct replica_view view;
    struct replica_views views;
};

static void copy_known(struct view_known *to, const struct view_known *from)
{
    if (from->any)
        view_lookup_remember(to, (struct replica_path){from->text, from->size});
}

/* picture: taken. */
static int take_snapshots(const struct replica_views *views, struct replica_view_picture *picture,
                          struct replica_view_picture **ret_picture)
{
    int rv = replica_kv_snapshot(views->log, &picture->log);
    if (rv == 0)
        rv = replica_kv_snapshot(views->map, &picture->map);
    if (rv != 0) {
        replica_view_picture_destroy(&picture);
        return rv;
    }
    *ret_picture = picture;
    return 0;
}

int replica_view_picture_new(const struct replica_view *view, struct replica_view_picture **ret_picture)
{
    const size_t own_size = view->own_n * sizeof view->own[0];
    struct replica_view_picture *picture = malloc(sizeof *picture + own_size);
    assert(view->now == NULL); /* one of the past has no record to be read from */
    if (picture == NULL)
        return REPLICA_E_NOMEM;
    memset(picture, 0, sizeof *picture);
    picture->own_n = view->own_n;
    memcpy(picture->own, view->own, own_size);
    picture->view = view->info.options.id;
    picture->dirty = view->info.dirty;
    picture->snapshot = view->info.options.snapshot;
    picture->floor = view->generations.floor;
    picture->grafts_n = view->grafts_n;
    copy_known(&picture->parent, &view->parent);
    copy_known(&picture->fresh, &view->fresh);
    picture->freshness = view->freshness;
    picture->link_counts = view_link_counts_share(&view->link_counts);
    return take_snapshots(view->views, picture, ret_picture);
}

int replica_view_picture_of_volume(const struct replica_views *views, const struct replica_id *volume,
                                   struct replica_view_picture **ret_picture)
{
    struct replica_view_picture *picture = calloc(1, sizeof *picture);
    if (picture == NULL)
        return REPLICA_E_NOMEM;
    picture->volume = *volume;
    return take_snapshots(views, picture, ret_picture);
}

void replica_view_picture_advance(struct replica_view_picture *picture, uint64_t snapshot,
                                  bool (*covers)(void *context, const struct replica_id *commit,
                                                 const struct replica_dot *dot),
                                  void *context)
{
    view_own_cover(picture->own, &picture->own_n, &picture->floor, covers, context);
    picture->snapshot = snapshot;
    picture->parent.any = picture->fresh.any = false;
    view_link_counts_close(&picture->link_counts);
}

void replica_view_picture_destroy(struct replica_view_picture **picture)
{
    struct replica_view_picture *gone = *picture;
    if (gone == NULL)
        return;
    if (gone->log != NULL)
        replica_kv_destroy(&gone->log);
    if (gone->map != NULL)
        replica_kv_destroy(&gone->map);
    view_link_counts_close(&gone->link_counts);
    free(gone);
    *picture = NULL;
}

/* An advanced picture of a tag shows the tree that the tag names by then. If the view cannot follow, the reload is going to fail,
 * so the picture shows the view as it is. */
static int set_snapshot(struct replica_view *view, uint64_t snapshot)
{
    bool moved;
    int rv;
    if (snapshot == view->info.options.snapshot || replica_view_is_cut(&view->info.options))
        return 0;
    rv = replica_view_sub_follow_tag(view, snapshot, &moved);
    if (rv == 0)
        view->info.options.snapshot = snapshot;
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CONFLICT ? 0 : rv;
}

static int load(const struct replica_view_picture *picture, struct replica_view *view)
{
    uint8_t key[1 + REPLICA_ID_SIZE] = {'w'};
    struct replica_buffer value;
    int rv;
    memcpy(key + 1, picture->view.bytes, REPLICA_ID_SIZE);
    replica_buffer_init(&value);
    rv = replica_kv_get(picture->log, key, sizeof key, &value);
    if (rv == 0)
        rv = view_read(view, value.data, value.size);
    if (rv == 0)
        rv = set_snapshot(view, picture->snapshot);
    view_generation_set_floor(view, picture->floor);
    view->own_n = picture->own_n;
    memcpy(view->own, picture->own, picture->own_n * sizeof picture->own[0]);
    view_refresh_own(view);
    if (rv == 0)
        rv = view_graft_record_load(view, picture->grafts_n);
    copy_known(&view->parent, &picture->parent);
    copy_known(&view->fresh, &picture->fresh);
    view->freshness = picture->freshness;
    replica_buffer_close(&value);
    return rv;
}

static int load_empty(const struct replica_view_picture *picture, struct replica_view *view)
{
    view->info.options = (struct replica_view_options){
        .volume = picture->volume, .sub = {view->sub, 0}, .flags = REPLICA_VIEW_READ_ONLY};
    view_generation_init(view);
    return 0;
}

int replica_view_reader_new(const struct replica_view_picture *picture, struct replica_view **ret_reader)
{
    struct reader *reader = calloc(1, sizeof *reader);
    int rv;
    if (reader == NULL)
        return REPLICA_E_NOMEM;
    reader->views = (struct replica_views){.log = picture->log, .map = picture->map};
    replica_tag_kv_init(&reader->views.tags, picture->map);
    reader->view.views = &reader->views;
    reader->view.info.options.id = picture->view;
    reader->view.info.dirty = picture->dirty;
    rv = replica_id_is_zero(&picture->volume) ? load(picture, &reader->view)
                                              : load_empty(picture, &reader->view);
    if (rv != 0) {
        view_graft_record_free(&reader->view);
        free(reader);
        return rv;
    }
    reader->view.link_counts = view_link_counts_share(&picture->link_counts);
    *ret_reader = &reader->view;
    return 0;
}

void replica_view_reader_destroy(struct replica_view **reader)
{
    if (*reader == NULL)
        return;
    view_graft_record_free(*reader);
    view_link_counts_close(&(*reader)->link_counts);
    free(*reader); /* the first member of its struct; a listing leaves no scan behind */
    *reader = NULL;
}

static int concerns(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    const struct replica_id *view = context;
    (void)value;
    (void)n;
    return key_n > REPLICA_ID_SIZE && (key[0] == 'w' || key[0] == 'x') &&
           memcmp(key + 1, view->bytes, REPLICA_ID_SIZE) == 0;
}

bool replica_view_reader_is_stale(const struct replica_kv_batch *log, const struct replica_id *view)
{
    struct replica_id id = *view;
    return replica_kv_batch_each(log, concerns, &id) != 0;
}

uint64_t replica_view_reader_undone(const struct replica_view *view)
{
    return view->undone;
}

struct paths {
    const struct replica_view_info *view;
    int (*visit)(void *context, struct replica_path path);
    void *context;
};

static int visit_record(void *context, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n)
{
    const struct paths *paths = context;
    const struct replica_path sub = paths->view->options.sub;
    const size_t before = 1 + REPLICA_ID_SIZE, skipped = sub.size + (sub.size > 0);
    struct replica_target_name name;
    char text[REPLICA_PATH_MAX + 1];
    (void)value;
    (void)n;
    if (key_n <= before + MAP_VERSION_SIZE || key[0] != 'x' ||
        memcmp(key + 1, paths->view->options.id.bytes, REPLICA_ID_SIZE) != 0 ||
        map_key_parse_target(key + before, key_n - before - MAP_VERSION_SIZE, text, &name) != 0 ||
        name.target != REPLICA_TARGET_PATH)
        return 0;
    if (sub.size > 0 && !replica_path_is_below(name.path, sub)) /* the sub-path itself, or what leads there */
        return 0;
    return paths->visit(paths->context,
                        (struct replica_path){name.path.text + skipped, name.path.size - skipped});
}

int replica_view_reader_each_path(const struct replica_kv_batch *log, const struct replica_view_info *view,
                                  int (*visit)(void *context, struct replica_path path), void *context)
{
    struct paths paths = {.view = view, .visit = visit, .context = context};
    return replica_kv_batch_each(log, visit_record, &paths);
}
