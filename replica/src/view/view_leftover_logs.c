/* Logs among leftovers (replica/view_leftover.h). Jobs often share a log, and nothing depends on its last lines, so a
 * conflict there need not keep a checkpoint from its path. Only text counts: a database's write-ahead log is appended
 * to as well, and its other files are useless without it. */
#include "replica/view_leftover.h"

#include "replica/error.h"
#include "replica/lines.h"
#include "replica/mutant.h"
#include "view/view_change.h"
#include "view/view_leftover.h"
#include "view/view_reconcile.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Whether the file `longer` is the file `shorter`, followed by text or by nothing. */
static bool adds_text(struct replica_contents *contents, const struct replica_entry *longer,
                      const struct replica_entry *shorter)
{
    size_t reads = 0;

    if (shorter->kind != REPLICA_KIND_FILE)
        return false;

    const struct replica_content_id before = view_sides_data_id(shorter);
    return replica_lines_classify(contents, longer, &before, &reads) == REPLICA_LINES_TEXT;
}

/* Finding the conflicts */

struct search {
    struct replica_view *view;
    struct replica_contents *contents;
    uint64_t high;
    const char *refused;
    struct replica_path_set logs; /* relative to the view */
};

/* The sequencer has compared the same stamps, and this node has applied the rival since. */
static int has_conflict(const struct view_change *change, bool *ret_has)
{
    const struct replica_map map = view_volume_map(change->view);
    struct replica_version version = {0};
    struct replica_stamp live = {0};

    const int rv = replica_map_get(&map, &change->name, MAP_NOW, &version);
    if (rv == 0 && !version.tombstone)
        live = version.stamp;

    const bool is_new = replica_stamp_is_zero(&change->base);
    const bool is_shared = rv == 0 && is_new && view_leftover_is_same_directory(&change->newest, &version);
    replica_version_close(&version);

    /* A name that was created and removed again is in no commit. */
    const bool is_nothing = change->newest.tombstone && is_new;
    *ret_has = !is_nothing && !is_shared && replica_stamp_compare(&live, &change->base) != 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Returns 0 if the change has only added text to its file. Errors: NOTFOUND (it has not, or its base has expired). */
static int check_appended_text(const struct search *search, const struct view_change *change)
{
    const struct replica_map map = view_volume_map(change->view);
    struct replica_version base = {0};
    int rv = 0;

    if (REPLICA_MUTANT(LEFTOVER_ANY_FILE_IS_LOG))
        return 0;

    /* The bytes of a new file cannot tell a log from a table or a configuration file. */
    if (!replica_stamp_is_zero(&change->base))
        rv = replica_map_history_version_by(&map, change->name.path, &change->base.commit, &base);
    else if (change->newest.trace.is_appended)
        base.entry = (struct replica_entry){.kind = REPLICA_KIND_FILE, .blob.kind = REPLICA_BLOB_INLINE};

    if (rv == 0 && !adds_text(search->contents, &change->newest.entry, &base.entry))
        rv = REPLICA_E_NOTFOUND;
    replica_version_close(&base);
    return rv;
}

/* Errors: NOTFOUND (the change is not that of a log, or cannot be taken back by itself). */
static int add_log(struct search *search, const struct view_change *change)
{
    const struct replica_path sub = search->view->info.options.sub, full = change->name.path;
    const size_t skipped = sub.size + (sub.size > 0);
    const struct view_record *record = &change->newest;

    if (change->name.target != REPLICA_TARGET_PATH || record->tombstone || !replica_path_is_below(full, sub))
        return REPLICA_E_NOTFOUND;

    /* A rename has another end, and a new writer may have the file open. */
    if (record->origin.path.size > 0 || !change->has_base || record->generation > search->high)
        return REPLICA_E_NOTFOUND;

    const int rv = check_appended_text(search, change);
    if (rv != 0)
        return rv;

    /* The sequencer names only the first conflict. If this append cannot be merged either, it is named next time. */
    if (search->refused != NULL && record->trace.intent.kind == ENTRY_APPEND &&
        replica_bytes_compare(full.text, full.size, search->refused, strlen(search->refused)) != 0)
        return 0;

    return replica_path_set_add(&search->logs,
                                (struct replica_path){full.text + skipped, full.size - skipped});
}

/* Errors: NOTFOUND (something else conflicts), LIMIT. */
static int add_if_conflicting(struct view_change *change, void *search)
{
    bool conflicts = false;

    const int rv = has_conflict(change, &conflicts);
    return rv != 0 || !conflicts ? rv : add_log(search, change);
}

/* Setting them aside */

static int move_logs(struct replica_view *view, const struct replica_path_set *logs, uint64_t wall_ms,
                     struct replica_kv_batch *log)
{
    const struct replica_view_aside_name name = replica_view_aside_name(&view->info.options.id, wall_ms);
    struct replica_view_leftover *leftover = &view->leftover;
    size_t files_n = 0;

    struct replica_path *paths = calloc(logs->n, sizeof *paths);
    if (paths == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < logs->n; i++)
        paths[i] = replica_path_set_at(logs, i);

    const int rv = replica_view_aside_move_files(
        view, paths, logs->n, (struct replica_path){name.text, strlen(name.text)}, log, &files_n);
    free(paths);
    if (rv != 0)
        return rv;

    /* The same commit would lose again and again. */
    if (files_n == 0)
        return REPLICA_E_NOTFOUND;

    leftover->directory = name;
    leftover->parent_size = view->info.options.sub.size;
    leftover->files_n = files_n;
    leftover->dropped_n = 0;
    leftover->has_only_logs = true;
    leftover->is_unreported = view->views->has_leftover_report = true;
    return 0;
}

int replica_view_leftover_set_logs_aside(struct replica_view *view, struct replica_contents *contents,
                                         uint64_t high, const char *refused, uint64_t wall_ms,
                                         struct replica_kv_batch *log)
{
    struct search search = {.view = view, .contents = contents, .high = high, .refused = refused};

    if (!replica_view_aside_is_possible(view) || replica_view_leftover_is_incomplete(view) ||
        REPLICA_MUTANT(LEFTOVER_LOG_TAKES_ALL))
        return REPLICA_E_NOTFOUND;

    int rv = view_change_each(view, high, NULL, add_if_conflicting, &search);
    if (rv == 0)
        rv = search.logs.n > 0 ? move_logs(view, &search.logs, wall_ms, log) : REPLICA_E_NOTFOUND;
    replica_path_set_close(&search.logs);

    /* Whatever the view refuses here, it can still set all changes aside. */
    const bool is_store_failure = rv == REPLICA_E_CORRUPT || rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM;
    return rv == 0 || is_store_failure ? rv : REPLICA_E_NOTFOUND;
}
