/* The op list of a commit in which directories were moved or removed whole (view_graft.c).
 *
 * An op list is sorted by directory, then by name. Directories are taken in that order: those in which the
 * view has records of its own, and those below the ends of its grafts. In the latter what is shown after the
 * commit is compared with what was shown before: all that is there is written, and what was there and is not
 * any more is removed. */
#include "view/view.h"
#include "view/writes/writes.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Where a list is parted that becomes too long: far enough from its end for what one call adds. */
#define PARTING_SIZE_MAX (REPLICA_OPS_SIZE_MAX / 8 * 7)

/* Directories to come: a heap, the first on top. */
struct paths {
    char **items;
    size_t n, capacity;
};

enum part {
    PART_OBJECTS, /* records of link objects come first */
    PART_NEXT,    /* to the next directory */
    PART_PASSED,  /* a directory that is another commit's: only those in it are looked for */
    PART_RECORDS, /* a directory that no graft decides: its records */
    PART_SHOWN,   /* … else what is shown there now */
    PART_GONE,    /* … and what was shown there before */
};

struct view_ops {
    enum part part;
    struct paths paths;
    char dir[REPLICA_PATH_MAX + 1]; /* in hand, or done last */
    struct replica_path at;         /* the same; text NULL: there was none */
    struct replica_buffer position; /* in the records */
    struct map_place place;         /* in what is shown */
    struct view_graft *graft;       /* the first of this commit that decides what is in the directory */
    struct replica_view before, after;
    char parting[REPLICA_PATH_MAX + 1]; /* the last one that begins well within what a list can hold */
    size_t parting_n;
    bool passes;               /* the directory is another commit's, but some below it are this one's */
    bool had_any, has_records; /* of the directory: before; records of the view, of any generation */
    bool has_any, mixed;       /* ops for what is shown; ops may not be in order */
    size_t start;              /* of the directory's ops */
};

/* What one call adds to. */
struct adding {
    struct replica_view *view;
    struct view_ops *state;
    struct replica_buffer *ops;
    uint64_t *op_count, *byte_count;
    size_t added;
};

static void swap(struct paths *paths, size_t i, size_t j)
{
    char *item = paths->items[i];
    paths->items[i] = paths->items[j];
    paths->items[j] = item;
}

static int push(struct paths *paths, struct replica_path dir, struct replica_path name)
{
    char text[REPLICA_PATH_MAX + 1], *item;
    struct replica_path path;
    if (replica_path_join(dir, name, text, &path) != 0)
        return 0; /* nobody can be there */
    if (replica_grow(&paths->items, paths->n, &paths->capacity, sizeof(char *)) != 0 ||
        (item = view_graft_copy_path(path)) == NULL)
        return REPLICA_E_NOMEM;
    paths->items[paths->n] = item;
    for (size_t i = paths->n++; i > 0 && strcmp(paths->items[i], paths->items[(i - 1) / 2]) < 0;
         i = (i - 1) / 2)
        swap(paths, i, (i - 1) / 2);
    return 0;
}

static void pop(struct paths *paths)
{
    size_t i = 0, least = 0;
    assert(paths->n > 0);
    free(paths->items[0]);
    paths->items[0] = paths->items[--paths->n];
    do {
        i = least;
        for (size_t child = 2 * i + 1; child <= 2 * i + 2 && child < paths->n; child++)
            if (strcmp(paths->items[child], paths->items[least]) < 0)
                least = child;
        swap(paths, i, least);
    } while (least != i);
}

void view_ops_free(struct replica_view *view)
{
    struct view_ops *state = view->ops;
    if (state == NULL)
        return;
    while (state->paths.n > 0)
        free(state->paths.items[--state->paths.n]);
    free(state->paths.items);
    replica_buffer_close(&state->position);
    free(state);
    view->ops = NULL;
}

struct replica_path view_ops_at(const struct replica_view *view)
{
    const struct view_ops *state = view->ops;
    return state == NULL ? (struct replica_path){"", 0}
                         : (struct replica_path){state->parting, state->parting_n};
}

static int begin_ops(struct replica_view *view)
{
    const struct replica_path none = {"", 0};
    struct view_ops *state = calloc(1, sizeof *state);
    int rv = 0;
    assert(view->ops == NULL);
    if (state == NULL)
        return REPLICA_E_NOMEM;
    view->ops = state;
    replica_buffer_init(&state->position);
    state->after = (struct replica_view){.views = view->views,
                                         .now = view,
                                         .info.options = view->info.options,
                                         .info.dirty = 1,
                                         .generations = {.floor = view->generations.floor,
                                                         .newest = view->frozen.high,
                                                         .stage = view->generations.stage}};
    for (size_t i = 0; i < view->grafts_n && rv == 0; i++) {
        const struct view_graft *graft = view->grafts[i];
        if (!view_record_is_frozen(view, graft->generation))
            continue;
        rv = push(&state->paths, view_graft_root(graft), none);
    }
    return rv;
}

/* Ops */

static bool is_alias(struct replica_path key, struct replica_path name)
{
    return replica_bytes_compare(key.text, key.size, name.text, name.size) != 0;
}

static int add_op(struct adding *adding, struct replica_path path, bool tombstone,
                  const struct replica_entry *entry, const struct replica_stamp *base)
{
    struct replica_op op = {
        .target = REPLICA_TARGET_PATH, .path = path, .base = *base, .tombstone = tombstone};
    if (!tombstone || entry->kind == REPLICA_KIND_DIRECTORY)
        op.entry = *entry;
    if (view_snapshot_is_blind(adding->view, adding->state->graft) && !REPLICA_MUTANT(BLIND_GRAFT_HAS_BASES))
        op.base = (struct replica_stamp){0}; /* What it replaces is reported as a lost version. */
    const int rv = writes_view_pack_op(adding->view, op, adding->ops);
    ++*adding->op_count;
    if (!tombstone && entry->kind == REPLICA_KIND_FILE)
        *adding->byte_count += entry->size;
    return adding->ops->failed ? REPLICA_E_NOMEM : rv;
}

/* The stamp of what this commit changes there. */
static int find_base(struct adding *adding, struct replica_path path, struct replica_stamp *ret_base)
{
    const struct replica_target_name name = view_name_of(path);
    struct replica_view *view = adding->view;
    struct view_record record;
    struct map_key overlay;
    int rv;
    assert(adding->state->graft != NULL);
    view_record_init(&record);
    view_record_key(view, &name, &overlay);
    rv = view_record_newest(view, &overlay, view->frozen.low - 1, view->frozen.high, &record);
    if (rv == REPLICA_E_NOTFOUND)
        rv = view_graft_base(view, adding->state->graft, &name, &record);
    if (rv == 0)
        rv = view_commit_base(view, &name, &record, ret_base);
    view_record_close(&record);
    return rv;
}

static int add_shown(void *context, struct replica_path key, struct replica_path name,
                     const struct replica_version *version)
{
    struct adding *adding = context;
    struct view_ops *state = adding->state;
    struct replica_entry entry = view_rename_entry(version);
    struct replica_stamp base = {.hlc = 0};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    int rv = replica_path_join(state->at, name, text, &path);
    assert(state->part == PART_SHOWN);
    if (rv == 0 && (state->had_any || state->has_records))
        rv = find_base(adding, path, &base);
    if (rv == 0)
        rv = add_op(adding, path, false, &entry, &base);
    if (rv == 0 && entry.kind == REPLICA_KIND_DIRECTORY)
        rv = push(&state->paths, state->at, name);
    state->mixed = state->mixed || is_alias(key, name); /* which comes behind another name */
    state->has_any = true;
    adding->added++;
    return rv;
}

static int add_directory(void *context, struct replica_path key, struct replica_path name,
                         const struct replica_version *version)
{
    struct adding *adding = context;
    assert(adding->state->part == PART_PASSED);
    (void)key;
    adding->added++;
    return version->entry.kind == REPLICA_KIND_DIRECTORY
               ? push(&adding->state->paths, adding->state->at, name)
               : 0;
}

/* Whether the commit leaves something under that name. */
static int is_left(struct adding *adding, struct replica_path path, bool *ret_left)
{
    struct replica_version version;
    int rv;
    *ret_left = false;
    if (view_graft_loses(adding->view, adding->state->graft, path)) {
        *ret_left = true; /* it stays: where it went its path would be too long */
        return 0;
    }
    if (!adding->state->has_any)
        return 0;
    replica_version_init(&version);
    rv = view_lookup_nofollow(&adding->state->after, path, &version);
    replica_version_close(&version);
    *ret_left = rv == 0;
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR ? 0 : rv;
}

static int add_gone(void *context, struct replica_path key, struct replica_path name,
                    const struct replica_version *version)
{
    struct adding *adding = context;
    struct view_ops *state = adding->state;
    struct replica_stamp base = version->stamp;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    bool left;
    int rv = 0;
    assert(state->part == PART_GONE);
    adding->added++;
    if (is_alias(key, name)) /* it goes with the name that it stands for */
        return 0;
    if (version->entry.kind == REPLICA_KIND_DIRECTORY)
        rv = push(&state->paths, state->at, name);
    if (rv == 0)
        rv = replica_path_join(state->at, name, text, &path);
    if (rv == 0)
        rv = is_left(adding, path, &left);
    if (rv != 0 || left)
        return rv;
    if (state->has_records || replica_stamp_is_zero(&base) || !replica_id_is_zero(&version->object))
        rv = find_base(adding, path, &base);
    if (rv != 0 || replica_stamp_is_zero(&base)) /* nobody else has seen it */
        return rv;
    state->mixed = state->mixed || state->has_any;
    return add_op(adding, path, true, &version->entry, &base);
}

struct span {
    struct replica_path path;
    size_t at, n;
};

static int compare_spans(const void *a, const void *b)
{
    const struct replica_path *one = &((const struct span *)a)->path,
                              *other = &((const struct span *)b)->path;
    return replica_bytes_compare(one->text, one->size, other->text, other->size);
}

/* Brings a directory's ops in order. */
static int sort_ops(struct replica_buffer *ops, size_t start)
{
    struct replica_buffer sorted;
    struct replica_pack_reader reader;
    struct span *spans = NULL;
    size_t n = 0, capacity = 0;
    int rv = 0;
    assert(start <= ops->size);
    replica_buffer_init(&sorted);
    replica_pack_reader_init(&reader, ops->data, ops->size);
    reader.offset = start;
    while (rv == 0 && reader.offset < reader.size) {
        struct span span = {.at = reader.offset};
        struct replica_op op;
        rv = replica_grow(&spans, n, &capacity, sizeof *spans) != 0 ? REPLICA_E_NOMEM
                                                                    : replica_op_read(&reader, &op);
        if (rv != 0)
            break;
        span.path = op.path;
        span.n = reader.offset - span.at;
        spans[n++] = span;
    }
    if (rv == 0 && n > 1) {
        qsort(spans, n, sizeof *spans, compare_spans);
        for (size_t i = 0; i < n; i++)
            replica_buffer_append(&sorted, ops->data + spans[i].at, spans[i].n);
        if (sorted.failed)
            rv = REPLICA_E_NOMEM;
        else
            memcpy(ops->data + start, sorted.data, sorted.size);
    }
    free(spans);
    replica_buffer_close(&sorted);
    return rv;
}

/* Directories */

/* The first directory behind the last one in which the view has records. Errors: NOTFOUND. */
static int find_records(const struct replica_view *view, const struct view_ops *state,
                        char text[REPLICA_PATH_MAX + 1], struct replica_path *ret_dir)
{
    struct map_key key;
    const uint8_t *end;
    map_key_start(&key, 'x', &view->info.options.id);
    map_key_append(&key, "\x01", 1);
    if (state->at.text != NULL) {
        map_key_append(&key, state->at.text, state->at.size);
        map_key_append(&key, "\x01", 1);
    }
    struct replica_scan scan =
        MAP_SCAN_FROM(view->views->log, key, 1 + REPLICA_ID_SIZE + 1, MAP_VERSION_SIZE);
    if (!replica_scan_next(&scan) || (end = memchr(scan.rest, 0, scan.rest_n)) == NULL ||
        end - scan.rest > REPLICA_PATH_MAX)
        return replica_scan_end(&scan) != 0 ? scan.rv : REPLICA_E_NOTFOUND;
    *ret_dir = (struct replica_path){text, (size_t)(end - scan.rest)};
    memcpy(text, scan.rest, ret_dir->size);
    return replica_scan_end(&scan);
}

/* The view as it was at that generation, before the graft in hand. It is kept from one directory to the next, with what it
 * has found out. */
static int set_before(struct replica_view *view, struct view_ops *state, uint64_t generation)
{
    const struct replica_view *before = &state->before;

    if (before->now != NULL && before->generations.newest == generation &&
        before->generations.floor == state->graft->floor &&
        before->info.options.snapshot == state->graft->snapshot)
        return 0;
    return view_graft_set_past(view, state->graft, generation, &state->before);
}

/* A directory that a graft decides: what was there? */
static int begin_grafted(struct replica_view *view, struct view_ops *state)
{
    struct map_place place = {.n = 0};
    struct map_key records;
    bool any = false, more = false;
    int rv = set_before(view, state, view->frozen.low - 1);
    map_key_start(&records, 'x', &view->info.options.id);
    map_key_append_path(&records, state->at, (struct replica_path){"", 0});
    if (rv == 0)
        rv = replica_kv_has_prefix(view->views->log, records.bytes, records.size, &state->has_records);
    if (rv == 0)
        rv = view_list_find_any(&state->before, state->at, &place, &any, &more);
    state->had_any = rv == 0 && (any || more);
    return rv == REPLICA_E_NOTDIR ? 0 : rv;
}

/* A graft of this commit that changes something further down only. */
static struct view_graft *find_reaching(const struct replica_view *view, struct replica_path dir)
{
    for (size_t i = 0; i < view->grafts_n; i++)
        if (view_record_is_frozen(view, view->grafts[i]->generation) &&
            view_graft_reaches(view->grafts[i], dir))
            return view->grafts[i];
    return NULL;
}

/* Errors: NOTFOUND: there is none any more. */
static int next_directory(struct replica_view *view, struct view_ops *state, size_t start)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path dir = {text, 0}, top;
    int found = find_records(view, state, text, &dir), order = 1;
    assert(state->part == PART_NEXT);
    if (found != 0 && found != REPLICA_E_NOTFOUND)
        return found;
    if (state->paths.n > 0) {
        top = (struct replica_path){state->paths.items[0], strlen(state->paths.items[0])};
        order = found != 0 ? -1 : replica_bytes_compare(top.text, top.size, dir.text, dir.size);
        if (order <= 0) {
            memcpy(text, top.text, top.size);
            dir = (struct replica_path){text, top.size};
            found = 0;
            while (state->paths.n > 0 && strncmp(state->paths.items[0], text, dir.size) == 0 &&
                   state->paths.items[0][dir.size] == '\0') /* it may be named more than once */
                pop(&state->paths);
        }
    }
    if (found != 0)
        return found;
    /* Who reads the list refuses one that is not in order */
    assert(state->at.text == NULL ||
           replica_bytes_compare(dir.text, dir.size, state->at.text, state->at.size) > 0);
    memcpy(state->dir, text, dir.size);
    state->at = (struct replica_path){state->dir, dir.size};
    state->graft = view_graft_first(view, view->frozen.low, view->frozen.high, &state->at);
    state->start = start;
    state->has_any = state->mixed = false;
    memset(&state->place, 0, sizeof state->place);
    replica_buffer_clear(&state->position);
    if (state->graft == NULL) {
        state->graft = find_reaching(view, state->at);
        state->passes = state->graft != NULL && order <= 0;
        state->part = PART_RECORDS;
        return 0;
    }
    if (order > 0) /* records of what was neither there before nor is there now */
        return 0;
    state->part = PART_SHOWN;
    if (start <= PARTING_SIZE_MAX) {
        memcpy(state->parting, text, dir.size);
        state->parting_n = dir.size;
    }
    return begin_grafted(view, state);
}

/* The records of link objects, or of one directory. */
static int add_records(struct adding *adding, size_t max)
{
    struct replica_view *view = adding->view;
    struct map_key prefix;
    int rv;
    map_key_start(&prefix, 'x', &view->info.options.id);
    if (adding->state->part == PART_OBJECTS)
        map_key_append(&prefix, "", 1);
    else
        map_key_append_path(&prefix, adding->state->at, (struct replica_path){"", 0});
    rv = view_commit_ops_of_records(view, &prefix, &adding->state->position, max, adding->ops,
                                    adding->op_count, adding->byte_count);
    if (rv == REPLICA_E_AGAIN)
        adding->added = max;
    else if (rv == 0)
        adding->state->part = adding->state->passes ? PART_PASSED : PART_NEXT;
    if (rv == 0 && adding->state->passes)
        rv = set_before(view, adding->state, adding->state->graft->before);
    adding->added++;
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

static int add_page(struct adding *adding, size_t max)
{
    struct view_ops *state = adding->state;
    const bool shown = state->part == PART_SHOWN, passes = state->part == PART_PASSED;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path dir = state->at;
    size_t reads = 0;
    bool more = false;
    int rv = passes && view_graft_moves(state->graft) ? view_graft_origin(state->graft, dir, text, &dir) : 0;
    if (rv == 0)
        rv = view_list_page(shown ? &state->after : &state->before, dir, &state->place, max, VIEW_LOOKS_MAX,
                            &reads, &more,
                            passes  ? add_directory
                            : shown ? add_shown
                                    : add_gone,
                            adding);
    if (rv == REPLICA_E_NOTDIR) { /* a file was, or is, in its place */
        more = false;
        rv = 0;
    }
    adding->added++;
    if (rv != 0 || more)
        return rv;
    memset(&state->place, 0, sizeof state->place);
    if (shown && state->had_any) {
        state->part = PART_GONE;
        return 0;
    }
    state->part = PART_NEXT;
    state->passes = false;
    return state->mixed ? sort_ops(adding->ops, state->start) : 0;
}

static int add_more(struct adding *adding, size_t max)
{
    struct view_ops *state = adding->state;
    int rv = 0;
    while (rv == 0 && adding->added < max) {
        const size_t left = max - adding->added;
        if (state->part == PART_NEXT) {
            rv = next_directory(adding->view, state, adding->ops->size);
            adding->added++;
        } else {
            rv = state->part == PART_OBJECTS || state->part == PART_RECORDS ? add_records(adding, left)
                                                                            : add_page(adding, left);
        }
    }
    return rv == 0 ? REPLICA_E_AGAIN : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_ops_grafted(struct replica_view *view, struct replica_buffer *position, size_t max,
                     struct replica_buffer *ops, uint64_t *op_count, uint64_t *byte_count)
{
    struct adding adding = {.view = view, .ops = ops, .op_count = op_count, .byte_count = byte_count};
    int rv = 0;
    if (position->size == 0) {
        view_ops_free(view);
        rv = begin_ops(view);
        if (rv == 0 && replica_buffer_append(position, "", 1) != 0)
            rv = REPLICA_E_NOMEM;
    }
    adding.state = view->ops;
    assert(rv != 0 || adding.state != NULL); /* a position is worth nothing without it */
    if (rv == 0)
        rv = add_more(&adding, max);
    return rv; /* it stays until the commit has ended: it may have to be parted */
}
