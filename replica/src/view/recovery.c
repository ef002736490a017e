#include "replica/recovery.h"

#include "replica/array.h"
#include "replica/contents_derived.h"
#include "replica/contents_draft.h"
#include "replica/contents_draft_note.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/scan.h"
#include "replica/view_salvage.h"
#include "view/view_trace.h"

#include <stdlib.h>
#include <string.h>

#define BOOT_KEY  "B"
#define BOOT_SIZE (REPLICA_BOOT_ID_SIZE + 1 + 8) /* boot id, 1: stopped gracefully, first draft u64 */

struct named {
    uint64_t draft;
    struct replica_view *view;
    char *path;
    enum replica_loss loss;
};

struct drafts {
    const struct replica_recovery *recovery;
    struct replica_view *view; /* being listed */
    struct named *items;
    size_t n, capacity;
};

/* The boot record */

static int delete_notes(struct replica_kv *log, enum replica_draft_note note, struct replica_kv_batch *batch)
{
    const uint8_t prefix = (uint8_t)note;
    struct replica_scan scan = REPLICA_SCAN(log, &prefix, 1);
    while (replica_scan_next(&scan))
        if (scan.rest_n > 0) /* The boot record has the prefix of FAILED. */
            replica_kv_batch_delete(batch, scan.key, scan.key_n);
    return replica_scan_end(&scan);
}

/* All drafts are durable by now, so their SYNCED notes are obsolete. A start has also dealt with the failed ones. */
static int write_boot(const struct replica_recovery *recovery, bool is_stopping, uint64_t first)
{
    struct replica_kv_batch batch = {0};
    uint8_t value[BOOT_SIZE];
    int rv = delete_notes(recovery->log, REPLICA_DRAFT_SYNCED, &batch);
    if (rv == 0 && !is_stopping)
        rv = delete_notes(recovery->log, REPLICA_DRAFT_FAILED, &batch);
    memcpy(value, recovery->boot_id, REPLICA_BOOT_ID_SIZE);
    value[REPLICA_BOOT_ID_SIZE] = is_stopping;
    replica_u64_encode(first, value + REPLICA_BOOT_ID_SIZE + 1);
    replica_kv_batch_put(&batch, BOOT_KEY, 1, value, sizeof value);
    if (rv == 0)
        rv = replica_kv_write(recovery->log, &batch);
    replica_kv_batch_close(&batch);
    return rv == 0 ? replica_kv_sync(recovery->log) : rv;
}

/* Drafts with numbers from *ret_first on may lack bytes; UINT64_MAX: none. */
static int first_doubtful(const struct replica_recovery *recovery, uint64_t *ret_first)
{
    struct replica_buffer value = {0};
    int rv = replica_kv_get(recovery->log, BOOT_KEY, 1, &value);
    *ret_first = UINT64_MAX;
    if (rv == 0 && value.size != BOOT_SIZE)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0 && value.data[REPLICA_BOOT_ID_SIZE] == 0 &&
        memcmp(value.data, recovery->boot_id, REPLICA_BOOT_ID_SIZE) != 0)
        *ret_first = replica_u64_decode(value.data + REPLICA_BOOT_ID_SIZE + 1);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Synced drafts */

/* The drafts below a synced draft were synced with it. */
static int revert_chain(struct replica_contents *contents, uint64_t draft, struct replica_kv_batch *batch)
{
    int rv = 0;
    while (rv == 0 && draft != 0) {
        replica_draft_note_put(REPLICA_DRAFT_SYNCED, draft, batch);
        rv = REPLICA_MUTANT(BELIEVE_UNSYNCED_CHUNKS) ? 0 : replica_draft_record_revert(contents, draft);
        if (rv == 0)
            rv = replica_draft_record_below(contents, draft, &draft);
    }
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CORRUPT ? 0 : rv; /* find_loss detects the damage. */
}

static int revert_to_syncs(const struct replica_recovery *recovery)
{
    const uint8_t prefix = REPLICA_DRAFT_SYNCED;
    struct replica_scan scan = REPLICA_SCAN(recovery->log, &prefix, 1, .rest_min = 8);
    struct replica_kv_batch batch = {0};
    int rv;
    while (replica_scan_next(&scan))
        scan.rv = revert_chain(recovery->contents, replica_u64_decode(scan.rest), &batch);
    rv = replica_scan_end(&scan);
    if (rv == 0)
        rv = replica_kv_write(recovery->log, &batch);
    replica_kv_batch_close(&batch);
    return rv;
}

/* Lost drafts */

static bool is_newest_at(struct replica_view *view, uint64_t draft, struct replica_path path)
{
    const struct replica_target_name name = view_name_of(path);
    struct view_record record = {0};
    struct map_key key;

    view_record_key(view, &name, &key);
    const bool is_newest =
        view_record_newest(view, &key, view->generations.floor, view->generations.newest, &record) == 0 &&
        view_trace_draft(&record) == draft;
    view_record_close(&record);
    return is_newest;
}

static int add_draft(void *context, uint64_t draft, struct replica_path path)
{
    struct drafts *drafts = context;
    struct named *item = drafts->n > 0 ? &drafts->items[drafts->n - 1] : NULL;

    /* A draft has several records once its directory was renamed. It is listed once, under its last name. */
    if (item != NULL && item->view == drafts->view && item->draft == draft) {
        if (!is_newest_at(drafts->view, draft, path))
            return 0;
        free(item->path);
        drafts->n--;
    }

    if (replica_grow(&drafts->items, drafts->n, &drafts->capacity, sizeof *drafts->items) != 0)
        return REPLICA_E_NOMEM;
    item = &drafts->items[drafts->n];
    *item = (struct named){.draft = draft, .view = drafts->view, .path = strndup(path.text, path.size)};
    if (item->path == NULL)
        return REPLICA_E_NOMEM;
    drafts->n++;
    return 0;
}

static int list_drafts(struct drafts *drafts)
{
    struct replica_views *views = drafts->recovery->views;
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < replica_view_table_count(views); i++) {
        drafts->view = replica_view_table_at(views, i);
        rv = replica_view_each_draft(drafts->view, add_draft, drafts);
    }
    return rv;
}

/* Whether the draft, or one below it, has a FAILED note. */
static int find_failure(struct replica_contents *contents, uint64_t draft, bool *ret_has_failed)
{
    int rv = 0;
    *ret_has_failed = false;
    while (rv == 0 && draft != 0 && !*ret_has_failed) {
        rv = replica_draft_note_get(contents, REPLICA_DRAFT_FAILED, draft, ret_has_failed);
        if (rv != 0)
            return rv;
        rv = replica_draft_record_below(contents, draft, &draft);
    }
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CORRUPT ? 0 : rv;
}

static int find_loss(struct replica_contents *contents, uint64_t draft, uint64_t doubtful,
                     enum replica_loss *ret_loss)
{
    bool is_trusted = draft < doubtful || REPLICA_MUTANT(BELIEVE_UNSYNCED_DRAFTS), has_failed;
    struct replica_draft *opened;
    int rv = is_trusted ? 0 : replica_draft_note_get(contents, REPLICA_DRAFT_SYNCED, draft, &is_trusted);
    if (rv == 0)
        rv = find_failure(contents, draft, &has_failed);
    if (rv != 0)
        return rv;
    *ret_loss = has_failed ? REPLICA_LOSS_FAILED : REPLICA_LOSS_UNSYNCED;
    if (has_failed || !is_trusted)
        return 0;
    rv = replica_draft_open(contents, draft, &opened);
    if (rv == 0)
        replica_draft_close(&opened);
    *ret_loss = rv == REPLICA_E_NOTFOUND  ? REPLICA_LOSS_MISSING
                : rv == REPLICA_E_CORRUPT ? REPLICA_LOSS_DAMAGED
                                          : REPLICA_LOSS_NONE;
    return *ret_loss != REPLICA_LOSS_NONE ? 0 : rv;
}

static int find_losses(struct drafts *drafts)
{
    const struct replica_recovery *recovery = drafts->recovery;
    uint64_t doubtful;
    int rv = first_doubtful(recovery, &doubtful);
    if (rv == 0 && doubtful != UINT64_MAX)
        rv = revert_to_syncs(recovery);
    for (size_t i = 0; rv == 0 && i < drafts->n; i++)
        rv = find_loss(recovery->contents, drafts->items[i].draft, doubtful, &drafts->items[i].loss);
    return rv;
}

/* The losses of one view. A single batch reverts them, together with the changes that have relied on them. */
struct losses {
    const struct replica_recovery *recovery;
    struct replica_view *view;
    struct replica_kv_batch batch;
    uint64_t *drafts; /* ascending, as a view lists them */
    size_t drafts_n, drafts_capacity;
    bool has_content;
};

static int give_up_draft(struct losses *losses, const struct named *item)
{
    const struct replica_recovery *recovery = losses->recovery;
    const struct replica_lost_write lost = {.loss = item->loss,
                                            .view = item->view,
                                            .draft = item->draft,
                                            .path = {item->path, strlen(item->path)},
                                            .log = &losses->batch};

    if (item->loss != REPLICA_LOSS_MISSING) {
        const int rv = replica_draft_files_set_aside(recovery->contents, item->draft);
        if (rv != 0)
            return rv;
    }

    recovery->report(recovery->context, &lost);
    return replica_array_insert(&losses->drafts, &losses->drafts_n, &losses->drafts_capacity,
                                sizeof item->draft, losses->drafts_n, &item->draft);
}

static void report_content(void *context, struct replica_path path)
{
    struct losses *losses = context;
    const struct replica_lost_write lost = {
        .loss = REPLICA_LOSS_CONTENT, .view = losses->view, .path = path, .log = &losses->batch};

    losses->has_content = true;
    losses->recovery->report(losses->recovery->context, &lost);
}

static int revert_losses(struct losses *losses)
{
    const struct replica_recovery *recovery = losses->recovery;
    const struct replica_view_damage damage = {
        .drafts = losses->drafts, .drafts_n = losses->drafts_n, .contents = recovery->contents};
    uint64_t undone_n = 0;
    size_t records_n;

    int rv = replica_view_salvage(losses->view, &damage, &losses->batch, &undone_n);
    if (rv == 0)
        rv = replica_kv_write(recovery->log, &losses->batch);
    if (rv != 0)
        return rv;
    if (undone_n > 0 && recovery->report_undone != NULL)
        recovery->report_undone(recovery->context, losses->view, undone_n);

    /* Records that are not dirty may name these drafts too, as those of a rename that the restart has cut off. */
    replica_kv_batch_clear(&losses->batch);
    for (size_t i = 0; rv == 0 && i < losses->drafts_n; i++)
        rv = replica_view_lost_forget_draft(losses->view, losses->drafts[i], &losses->batch, &records_n);
    return rv != 0 ? rv : replica_kv_write(recovery->log, &losses->batch);
}

/* The drafts are listed view by view. *at is the first one of this view, and moves on to that of the next. */
static int recover_view(const struct drafts *drafts, struct replica_view *view, size_t *at)
{
    const struct replica_recovery *recovery = drafts->recovery;
    struct losses losses = {.recovery = recovery, .view = view};
    const struct replica_view_lost_visitor visitor = {.visit = report_content, .context = &losses};
    int rv = 0;

    for (; rv == 0 && *at < drafts->n && drafts->items[*at].view == view; ++*at)
        if (drafts->items[*at].loss != REPLICA_LOSS_NONE)
            rv = give_up_draft(&losses, &drafts->items[*at]);
    if (rv == 0)
        rv = replica_view_lost_each(view, recovery->contents, visitor);
    if (rv == 0 && (losses.drafts_n > 0 || losses.has_content))
        rv = revert_losses(&losses);

    replica_kv_batch_close(&losses.batch);
    free(losses.drafts);
    return rv;
}

static int give_up_lost(struct drafts *drafts)
{
    struct replica_views *views = drafts->recovery->views;
    size_t at = 0;
    int rv = find_losses(drafts);

    /* A changed file whose commit has failed can exist only as a derived content, and must not count as lost. */
    if (rv == 0)
        rv = replica_derived_load_all(drafts->recovery->contents);
    for (size_t i = 0; rv == 0 && i < replica_view_table_count(views); i++)
        rv = recover_view(drafts, replica_view_table_at(views, i), &at);
    return rv;
}

/* The log is synced first: a killed process may have left records that release a draft, and a power loss must not undo
 * them after its file is gone. */
static int keep_needed(const struct drafts *drafts, uint64_t *ret_last)
{
    const struct replica_recovery *recovery = drafts->recovery;
    uint64_t *needed = calloc(drafts->n + recovery->open_n + 1, sizeof *needed);
    size_t n = 0;
    int rv;
    if (needed == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < drafts->n; i++)
        if (drafts->items[i].loss == REPLICA_LOSS_NONE)
            needed[n++] = drafts->items[i].draft;
    for (size_t i = 0; i < recovery->open_n; i++)
        needed[n++] = recovery->open[i];
    qsort(needed, n, sizeof *needed, replica_array_by_u64);
    rv = replica_kv_sync(recovery->log);
    if (rv == 0)
        rv = replica_draft_files_keep(recovery->contents, needed, n, ret_last);
    free(needed);
    return rv;
}

int replica_recovery_start(const struct replica_recovery *recovery, uint64_t *ret_first_draft)
{
    struct drafts drafts = {.recovery = recovery};
    uint64_t last = 0;
    int rv = list_drafts(&drafts);
    if (rv == 0)
        rv = give_up_lost(&drafts);
    if (rv == 0)
        rv = keep_needed(&drafts, &last);
    if (rv == 0)
        rv = write_boot(recovery, false, last + 1);
    if (rv == 0) {
        replica_view_salvage_resume(recovery->views, last);
        *ret_first_draft = last + 1;
    }
    for (size_t i = 0; i < drafts.n; i++)
        free(drafts.items[i].path);
    free(drafts.items);
    return rv;
}

int replica_recovery_end(const struct replica_recovery *recovery, uint64_t first_draft)
{
    const int rv = replica_draft_files_sync(recovery->contents);
    return rv == 0 ? write_boot(recovery, true, first_draft) : rv;
}
