/* A refused file is a torn file whose draft is in the view's record of refusals. The draft follows renames and links. */
#include "replica/view_refused.h"

#include "replica/error.h"
#include "replica/view_shared.h"
#include "view/view_unfinished.h"

#include <assert.h>
#include <string.h>

/* Of each kind in the record. The latest refusals protect the removals as well as all of them would. */
#define REFUSALS_MAX REPLICA_VIEW_UNFINISHED_NAMED_MAX
#define DRAFT_SIZE   8

/* The record */

struct refusals {
    uint8_t drafts[REFUSALS_MAX][DRAFT_SIZE]; /* the oldest first; some may have been saved again since */
    size_t drafts_n;
    struct replica_path_set moved; /* the former paths of those that were set aside */
    struct replica_path_set names; /* the first refused names that have not been created since */
};

struct refusals_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

struct stored_refusals {
    const uint8_t *drafts, *moved, *names;
    size_t drafts_size, moved_size, names_size;
};

static void close_refusals(struct refusals *refusals)
{
    replica_path_set_close(&refusals->moved);
    replica_path_set_close(&refusals->names);
}

static struct refusals_key refusals_key_of(const struct replica_view *view)
{
    struct refusals_key key = {.kind = 'j', .suffix = 'q'};

    memcpy(key.view, view->info.options.id.bytes, sizeof key.view);
    return key;
}

static void code_refusals(struct replica_codec *c, struct stored_refusals *stored)
{
    replica_codec_begin(c);
    replica_codec_bin(c, &stored->drafts, &stored->drafts_size, (size_t)REFUSALS_MAX * DRAFT_SIZE);
    replica_codec_bin(c, &stored->moved, &stored->moved_size, (size_t)REFUSALS_MAX * 2 * REPLICA_PATH_MAX);
    if (replica_codec_has_more(c, stored->names_size > 0))
        replica_codec_bin(c, &stored->names, &stored->names_size,
                          (size_t)REFUSALS_MAX * 2 * REPLICA_PATH_MAX);
    replica_codec_end(c);
}

static int decode_refusals(const struct replica_buffer *value, struct refusals *refusals)
{
    struct stored_refusals stored = {0};

    int rv = REPLICA_RECORD_DECODE(value->data, value->size, code_refusals, &stored);
    if (rv == 0)
        rv = replica_path_set_read(stored.moved, stored.moved_size, &refusals->moved);
    if (rv == 0)
        rv = replica_path_set_read(stored.names, stored.names_size, &refusals->names);
    if (rv == REPLICA_E_NOMEM)
        return rv;
    if (rv != 0 || stored.drafts_size % DRAFT_SIZE != 0)
        return REPLICA_E_CORRUPT;

    refusals->drafts_n = stored.drafts_size / DRAFT_SIZE;
    if (refusals->drafts_n > 0)
        memcpy(refusals->drafts, stored.drafts, stored.drafts_size);
    return 0;
}

/* `refusals` starts zeroed, and the caller closes it in any case. */
static int read_refusals(const struct replica_view *view, struct refusals *refusals)
{
    const struct refusals_key key = refusals_key_of(view);
    struct replica_buffer value = {0};

    int rv = replica_kv_get(view->views->log, &key, sizeof key, &value);
    if (rv == 0)
        rv = decode_refusals(&value, refusals);

    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static void store_refusals(const struct replica_view *view, const struct refusals *refusals,
                           struct replica_kv_batch *log)
{
    const struct refusals_key key = refusals_key_of(view);
    struct replica_buffer moved = {0}, names = {0};
    assert(refusals->drafts_n <= REFUSALS_MAX);

    replica_path_set_pack(&moved, &refusals->moved);
    replica_path_set_pack(&names, &refusals->names);
    struct stored_refusals stored = {.drafts = (const uint8_t *)refusals->drafts,
                                     .drafts_size = refusals->drafts_n * DRAFT_SIZE,
                                     .moved = moved.data,
                                     .moved_size = moved.size,
                                     .names = names.data,
                                     .names_size = names.size};
    if (moved.failed || names.failed)
        log->failed = true;
    else
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_refusals, &stored);

    replica_buffer_close(&moved);
    replica_buffer_close(&names);
}

void view_refused_forget(const struct replica_view *view, struct replica_kv_batch *log)
{
    const struct refusals_key key = refusals_key_of(view);
    struct replica_buffer value = {0};

    /* Few views have the record, and a deletion would leave a tombstone in the store for each. */
    if (replica_kv_get(view->views->log, &key, sizeof key, &value) != REPLICA_E_NOTFOUND)
        replica_kv_batch_delete(log, &key, sizeof key);
    replica_buffer_close(&value);
}

static bool is_refused(const struct refusals *refusals, const struct view_record *record)
{
    if (!record->is_torn || !view_record_is_draft(record))
        return false;

    for (size_t i = 0; i < refusals->drafts_n; i++)
        if (replica_u64_decode(refusals->drafts[i]) == record->entry.blob.draft)
            return true;
    return false;
}

/* Refusals */

static void add_draft(struct refusals *refusals, uint64_t draft)
{
    if (refusals->drafts_n == REFUSALS_MAX) {
        refusals->drafts_n--;
        memmove(refusals->drafts[0], refusals->drafts[1], refusals->drafts_n * DRAFT_SIZE);
    }
    replica_u64_encode(draft, refusals->drafts[refusals->drafts_n++]);
}

static bool has_quota(const struct replica_view *view)
{
    struct replica_view_quota quota;
    return replica_view_quota_find(view, &quota);
}

int replica_view_refused_note(struct replica_view *view, struct replica_path path,
                              struct replica_kv_batch *log)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct view_record record = {0};
    struct refusals refusals = {0};

    int rv = view_unfinished_find_target(view, path, text, &name);
    if (rv == 0)
        rv = view_record_find(view, &name, &record);
    if (rv == 0)
        rv = read_refusals(view, &refusals);

    if (rv == 0 && view_record_is_draft(&record) && !is_refused(&refusals, &record)) {
        add_draft(&refusals, record.entry.blob.draft);
        store_refusals(view, &refusals, log);

        /* The last checkpoint may be uncommitted, and its removal must not overwrite its record. Without a quota, the
         * disk is full, and a removal has to free its space at once. */
        if (has_quota(view) && !replica_view_shared_is_enabled(view))
            view_unfinished_begin_generation(view, log);
    }

    view_record_close(&record);
    close_refusals(&refusals);
    return rv;
}

/* Refused names. After an error of the store, removals wait as they would without a refusal. */

void view_refused_note_name(struct replica_view *view, struct replica_path path, struct replica_kv_batch *log)
{
    struct refusals refusals = {0};
    assert(path.size > 0);

    /* It commits each removal at once. */
    if (replica_view_shared_is_enabled(view))
        return;

    const bool is_read = read_refusals(view, &refusals) == 0;
    const size_t known_n = refusals.names.n;
    if (is_read && known_n < REFUSALS_MAX && replica_path_set_add(&refusals.names, path) == 0 &&
        refusals.names.n > known_n) {
        store_refusals(view, &refusals, log);

        /* As for a refused file, the last checkpoint may be uncommitted. */
        view_unfinished_begin_generation(view, log);
    }
    close_refusals(&refusals);
}

/* Returns false if there is no memory. */
static bool copy_other_names(const struct replica_view *view, const struct replica_path_set *names,
                             struct replica_path full, struct replica_path_set *others)
{
    for (size_t i = 0; i < names->n; i++) {
        const struct replica_path name = replica_path_set_at(names, i);
        char text[REPLICA_PATH_MAX + 1];
        struct replica_path whole;

        const bool is_same = replica_path_join(view->info.options.sub, name, text, &whole) == 0 &&
                             replica_bytes_compare(whole.text, whole.size, full.text, full.size) == 0;
        if (!is_same && replica_path_set_add(others, name) != 0)
            return false;
    }
    return true;
}

void view_refused_note_creation(const struct replica_view *view, struct replica_path full,
                                struct replica_kv_batch *log)
{
    struct refusals refusals = {0};
    struct replica_path_set others = {0};
    if (!has_quota(view))
        return;

    if (read_refusals(view, &refusals) == 0 && copy_other_names(view, &refusals.names, full, &others) &&
        others.n < refusals.names.n) {
        replica_path_set_close(&refusals.names);
        refusals.names = others;
        others = (struct replica_path_set){0};
        store_refusals(view, &refusals, log);
    }

    replica_path_set_close(&others);
    close_refusals(&refusals);
}

void view_refused_forget_names(const struct replica_view *view, struct replica_kv_batch *log)
{
    struct refusals refusals = {0};
    if (!has_quota(view))
        return;

    if (read_refusals(view, &refusals) == 0 && refusals.names.n > 0) {
        replica_path_set_close(&refusals.names);
        store_refusals(view, &refusals, log);
    }
    close_refusals(&refusals);
}

int replica_view_refused_list_name(struct replica_view *view, struct replica_path_set *paths)
{
    struct refusals refusals = {0};
    if (!view->removals.are_trailing || !has_quota(view))
        return 0;

    int rv = read_refusals(view, &refusals);
    if (rv == 0 && refusals.names.n > 0 && !view_quota_weigh_removals(view).are_replaced)
        rv = replica_path_set_add(paths, replica_path_set_at(&refusals.names, 0));

    close_refusals(&refusals);
    return rv;
}

/* The search */

struct search {
    const struct refusals *refusals;
    struct replica_path_set *paths;
};

static int add_if_refused(const struct view_change *change, struct replica_path path, void *context)
{
    const struct search *search = context;

    if (!is_refused(search->refusals, &change->newest))
        return 0;
    return replica_path_set_add(search->paths, path);
}

/* Reads the record as read_refusals does, and adds the paths of the refused files. */
static int find_refused(struct replica_view *view, struct refusals *refusals, struct replica_path_set *paths)
{
    struct search search = {.refusals = refusals, .paths = paths};

    const int rv = read_refusals(view, refusals);
    if (rv != 0 || refusals->drafts_n == 0)
        return rv;
    return view_abandoned_each(view, add_if_refused, &search);
}

int replica_view_refused_list(struct replica_view *view, struct replica_path_set *paths)
{
    struct refusals refusals = {0};

    int rv = find_refused(view, &refusals, paths);
    for (size_t i = 0; i < refusals.moved.n && rv == 0; i++) {
        const struct replica_path path = replica_path_set_at(&refusals.moved, i);
        enum replica_view_file_state state;

        /* A file that is abandoned at this path now has a reason of its own. */
        rv = replica_view_unfinished_state(view, path, &state);
        if (rv == 0 && state != REPLICA_VIEW_FILE_ABANDONED)
            rv = replica_path_set_add(paths, path);
    }

    close_refusals(&refusals);
    return rv;
}

int view_refused_note_aside(struct replica_view *view, const struct replica_path_set *leaving,
                            struct replica_kv_batch *log)
{
    struct refusals refusals = {0};
    struct replica_path_set refused = {0};

    int rv = find_refused(view, &refusals, &refused);

    /* Only the last files are reported, so that a later kill at the same path is not taken for a refusal. */
    const bool had_moved = refusals.moved.n > 0;
    replica_path_set_close(&refusals.moved);
    for (size_t i = 0; i < refused.n && refusals.moved.n < REFUSALS_MAX && rv == 0; i++) {
        const struct replica_path path = replica_path_set_at(&refused, i);
        if (replica_path_set_covers(leaving, leaving->n, path))
            rv = replica_path_set_add(&refusals.moved, path);
    }
    if (rv == 0 && (had_moved || refusals.moved.n > 0))
        store_refusals(view, &refusals, log);

    replica_path_set_close(&refused);
    close_refusals(&refusals);
    return rv;
}

/* Removals. After an error of the store, they wait as they would without a refusal. */

bool view_refused_is_recent(const struct replica_view *view)
{
    struct refusals refusals = {0};
    if (!has_quota(view) || (view->info.options.flags & REPLICA_VIEW_SHARED))
        return false;

    const int rv = read_refusals(view, &refusals);
    const bool has_refusal = refusals.names.n > 0 || (view->may_have_abandoned && refusals.drafts_n > 0);
    close_refusals(&refusals);
    return rv == 0 && has_refusal;
}

bool view_refused_holds_removals(struct replica_view *view, const struct replica_path_set *unfinished,
                                 bool is_save_awaited)
{
    struct refusals refusals = {0};
    struct replica_path_set refused = {0};
    bool do_wait = is_save_awaited;
    if (!has_quota(view))
        return do_wait;

    (void)find_refused(view, &refusals, &refused);
    for (size_t i = 0; i < refused.n; i++)
        if (replica_path_set_covers(unfinished, unfinished->n, replica_path_set_at(&refused, i)))
            do_wait = true;

    if (refusals.names.n > 0 || (do_wait && refusals.drafts_n > 0)) {
        const struct view_quota_removals removals = view_quota_weigh_removals(view);

        /* A note of the step must not cost the last checkpoint, even if the quota then refuses the whole commit. And a save that
         * fits beside the removed files need not end the wait for another one, which can still be completed. */
        if (!removals.are_replaced)
            do_wait = true;
        else if (removals.are_needed)
            do_wait = false;
    }

    replica_path_set_close(&refused);
    close_refusals(&refusals);
    return do_wait;
}

static int add_removal(struct replica_view *view, const struct replica_target_name *name, void *context)
{
    struct replica_path_set *paths = context;
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;

    if (paths->n >= REPLICA_VIEW_UNFINISHED_NAMED_MAX)
        return REPLICA_E_LIMIT; /* This ends the walk. */

    const int rv = view_unfinished_find_path(view, name, text, &path);
    return rv != 0 ? rv : replica_path_set_add(paths, path);
}

int replica_view_refused_list_removals(struct replica_view *view, struct replica_path_set *paths)
{
    struct replica_path_set refused = {0};
    if (!view->removals.are_trailing || !view_refused_is_recent(view))
        return 0;

    int rv = replica_view_refused_list(view, &refused);
    if (rv == 0 && view_refused_holds_removals(view, &refused, false))
        rv = view_removals_each(view, view->generations.newest, add_removal, paths);

    replica_path_set_close(&refused);
    return rv == REPLICA_E_LIMIT ? 0 : rv;
}

void view_refused_expire(struct replica_view *view, struct replica_kv_batch *log)
{
    struct refusals refusals = {0};
    struct replica_path_set refused = {0};

    if (find_refused(view, &refusals, &refused) == 0 && refusals.drafts_n > 0 && refused.n == 0) {
        refusals.drafts_n = 0;
        store_refusals(view, &refusals, log);
    }

    replica_path_set_close(&refused);
    close_refusals(&refusals);
}
