/* Records of directories that were moved or removed whole (view_graft.c): made, parted, read after a restart,
 * forgotten. */
#include "view/view.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define GRAFT_PATHS 4 /* from, to, low, high */

static void graft_key(const struct replica_view *view, uint64_t generation, struct map_key *ret_key)
{
    uint8_t number[8];
    map_key_start(ret_key, 'm', &view->info.options.id);
    replica_u64_encode(generation, number);
    map_key_append(ret_key, number, sizeof number);
}

static void free_graft(struct view_graft *graft)
{
    free(graft->past);
    free(graft);
}

/* A copy of the paths; all else is the caller's to set. */
static struct view_graft *new_graft(const struct replica_path paths[GRAFT_PATHS])
{
    struct replica_path copies[GRAFT_PATHS];
    struct view_graft *graft;
    size_t size = 0;
    for (size_t i = 0; i < GRAFT_PATHS; i++)
        size += paths[i].size;
    graft = calloc(1, sizeof *graft + size + 1);
    if (graft == NULL)
        return NULL;
    size = 0;
    for (size_t i = 0; i < GRAFT_PATHS; i++) {
        copies[i] = (struct replica_path){graft->text + size, paths[i].size};
        if (paths[i].size > 0)
            memcpy(graft->text + size, paths[i].text, paths[i].size);
        size += paths[i].size;
    }
    graft->from = copies[0];
    graft->to = copies[1];
    graft->low = copies[2];
    graft->high = copies[3];
    return graft;
}

static void code_graft(struct replica_codec *c, struct view_graft *graft)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &graft->before, UINT64_MAX);
    replica_codec_uint(c, &graft->snapshot, UINT64_MAX);
    replica_codec_uint(c, &graft->floor, UINT64_MAX);
    replica_codec_str(c, &graft->from.text, &graft->from.size, REPLICA_PATH_MAX);
    replica_codec_str(c, &graft->to.text, &graft->to.size, REPLICA_PATH_MAX);
    replica_codec_str(c, &graft->low.text, &graft->low.size, REPLICA_PATH_MAX);
    replica_codec_str(c, &graft->high.text, &graft->high.size, REPLICA_PATH_MAX);
    replica_codec_end_exact(c);
}

static void write_graft(const struct replica_view *view, const struct view_graft *graft,
                        struct replica_kv_batch *log)
{
    struct map_key key;
    graft_key(view, graft->generation, &key);
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_graft, graft);
}

bool view_graft_record_has_place(const struct replica_view *view, size_t n)
{
    return view->grafts_n + n <= VIEW_GRAFTS_MAX;
}

int view_graft_record_add(struct replica_view *view, struct replica_path from, struct replica_path to,
                          struct replica_kv_batch *log)
{
    const struct replica_path paths[GRAFT_PATHS] = {from, to};
    struct view_graft *graft = new_graft(paths);
    assert(view_graft_record_has_place(view, 1));
    assert(from.size > 0);                    /* the root stays */
    assert(!replica_path_is_below(to, from)); /* or it would lie in itself, without an end */
    if (graft == NULL)
        return REPLICA_E_NOMEM;
    graft->before = view->generations.newest;
    graft->snapshot = view->info.options.snapshot;
    graft->floor = view->generations.floor;
    graft->generation = view_generation_begin(view, VIEW_GRAFT_PARTS);
    assert(view->grafts_n == 0 || view->grafts[view->grafts_n - 1]->generation < graft->generation);
    view->grafts[view->grafts_n++] = graft;
    write_graft(view, graft, log);
    view_save(view, log);
    view_lookup_forget_all(view);
    return log->failed ? REPLICA_E_NOMEM : 0;
}

int view_graft_record_remove(struct replica_view *view, struct replica_path dir, struct replica_kv_batch *log)
{
    const struct replica_path nowhere = {"", 0};
    return view_graft_record_add(view, dir, nowhere, log);
}

int view_graft_record_part(struct replica_view *view, struct view_graft *graft, struct replica_path dir,
                           struct replica_kv_batch *log)
{
    const size_t root = view_graft_root(graft).size;
    const struct replica_path at = {dir.text + root, dir.size - root};
    const struct replica_path first[GRAFT_PATHS] = {graft->from, graft->to, graft->low, at},
                              second[GRAFT_PATHS] = {graft->from, graft->to, at, graft->high};
    struct view_graft *parts[2];
    size_t i = 0;
    while (view->grafts[i] != graft) {
        i++;
        assert(i < view->grafts_n); /* it is the view's own */
    }
    if (view_graft_first(view, graft->generation, graft->generation, &dir) != graft ||
        replica_bytes_compare(at.text, at.size, graft->low.text, graft->low.size) <= 0 ||
        !view_graft_record_has_place(view, 1) ||
        view_graft_first(view, graft->generation + 1, graft->generation + 1, NULL) != NULL)
        return REPLICA_E_TOOBIG;
    parts[0] = new_graft(first);
    parts[1] = new_graft(second);
    if (parts[0] == NULL || parts[1] == NULL) {
        free(parts[0]);
        free(parts[1]);
        return REPLICA_E_NOMEM;
    }
    for (size_t k = 0; k < 2; k++) {
        parts[k]->generation = graft->generation + k;
        parts[k]->before = graft->before;
        parts[k]->snapshot = graft->snapshot;
        parts[k]->floor = graft->floor;
        write_graft(view, parts[k], log);
    }
    memmove(view->grafts + i + 2, view->grafts + i + 1,
            (view->grafts_n - i - 1) * sizeof(struct view_graft *));
    view->grafts[i] = parts[0];
    view->grafts[i + 1] = parts[1];
    view->grafts_n++;
    free_graft(graft);
    return log->failed ? REPLICA_E_NOMEM : 0;
}

void view_graft_record_rebase(struct replica_view *view, struct view_graft *graft, uint64_t snapshot,
                              uint64_t floor, struct replica_kv_batch *log)
{
    free(graft->past);
    graft->past = NULL;
    view_links_forget(view);
    graft->snapshot = snapshot;
    graft->floor = floor;
    write_graft(view, graft, log);
}

static int read_graft(const uint8_t *data, size_t n, struct view_graft **ret_graft)
{
    struct view_graft read, *graft;
    if (REPLICA_DECODE(data, n, code_graft, &read) != 0 || read.from.size == 0 ||
        !replica_path_is_canonical(read.from.text, read.from.size) ||
        !replica_path_is_canonical(read.to.text, read.to.size))
        return REPLICA_E_CORRUPT;
    graft = new_graft((struct replica_path[]){read.from, read.to, read.low, read.high});
    if (graft == NULL)
        return REPLICA_E_NOMEM;
    graft->before = read.before;
    graft->snapshot = read.snapshot;
    graft->floor = read.floor;
    *ret_graft = graft;
    return 0;
}

int view_graft_record_load(struct replica_view *view, size_t max)
{
    struct map_key first;
    assert(view->grafts_n == 0); /* once */
    graft_key(view, 0, &first);
    struct replica_scan scan = MAP_SCAN_FROM(view->views->log, first, first.size - 8, 8);
    while (view->grafts_n < max && replica_scan_next(&scan)) {
        scan.rv = view->grafts_n == VIEW_GRAFTS_MAX
                      ? REPLICA_E_CORRUPT
                      : read_graft(scan.value, scan.value_n, &view->grafts[view->grafts_n]);
        if (scan.rv == 0)
            view->grafts[view->grafts_n++]->generation = map_key_number(&scan);
    }
    return replica_scan_end(&scan);
}

uint64_t view_graft_record_floor(const struct replica_view *view)
{
    uint64_t floor = view->generations.floor;
    for (size_t i = view->grafts_n; i > 0; i--)
        if (view->grafts[i - 1]->generation > floor && view->grafts[i - 1]->floor < floor)
            floor = view->grafts[i - 1]->floor;
    return floor;
}

void view_graft_record_forget_between(struct replica_view *view, uint64_t low, uint64_t high,
                                      struct replica_kv_batch *log)
{
    size_t kept = 0;
    for (size_t i = 0; i < view->grafts_n; i++) {
        struct view_graft *graft = view->grafts[i];
        struct map_key key;
        if (graft->generation < low || graft->generation > high) {
            view->grafts[kept++] = graft;
            continue;
        }
        graft_key(view, graft->generation, &key);
        replica_kv_batch_delete(log, key.bytes, key.size);
        free_graft(graft);
        view_links_forget(view);
    }
    view->grafts_n = kept;
}

void view_graft_record_forget(struct replica_view *view, uint64_t high, struct replica_kv_batch *log)
{
    view_graft_record_forget_between(view, 0, high, log);
}

void view_graft_record_free(struct replica_view *view)
{
    while (view->grafts_n > 0)
        free_graft(view->grafts[--view->grafts_n]);
}
