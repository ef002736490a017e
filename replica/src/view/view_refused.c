/* A refused file is a torn file whose draft is in the view's record of refusals. The draft follows renames and links. */
#include "replica/view_refused.h"

#include "replica/error.h"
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
    char name[REPLICA_PATH_MAX];   /* the first refused name */
    size_t name_size;              /* 0: there is none. */
};

struct refusals_key {
    uint8_t kind, view[REPLICA_ID_SIZE], suffix;
};

struct stored_refusals {
    const uint8_t *drafts, *moved;
    size_t drafts_size, moved_size;
    struct replica_path name;
};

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
    if (replica_codec_has_more(c, stored->name.size > 0))
        replica_codec_str(c, &stored->name.text, &stored->name.size, REPLICA_PATH_MAX);
    replica_codec_end(c);
}

static int decode_refusals(const struct replica_buffer *value, struct refusals *refusals)
{
    struct stored_refusals stored = {0};

    int rv = REPLICA_RECORD_DECODE(value->data, value->size, code_refusals, &stored);
    if (rv == 0)
        rv = replica_path_set_read(stored.moved, stored.moved_size, &refusals->moved);
    if (rv == REPLICA_E_NOMEM)
        return rv;
    if (rv != 0 || stored.drafts_size % DRAFT_SIZE != 0)
        return REPLICA_E_CORRUPT;

    refusals->drafts_n = stored.drafts_size / DRAFT_SIZE;
    if (refusals->drafts_n > 0)
        memcpy(refusals->drafts, stored.drafts, stored.drafts_size);

    refusals->name_size = stored.name.size;
    if (stored.name.size > 0)
        memcpy(refusals->name, stored.name.text, stored.name.size);
    return 0;
}

/* `refusals` starts zeroed, and the caller closes its paths in any case. */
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
    struct replica_buffer moved = {0};
    assert(refusals->drafts_n <= REFUSALS_MAX);

    replica_path_set_pack(&moved, &refusals->moved);
    struct stored_refusals stored = {.drafts = (const uint8_t *)refusals->drafts,
                                     .drafts_size = refusals->drafts_n * DRAFT_SIZE,
                                     .moved = moved.data,
                                     .moved_size = moved.size,
                                     .name = {refusals->name, refusals->name_size}};
    if (moved.failed)
        log->failed = true;
    else
        REPLICA_RECORD_PUT(log, &key, sizeof key, code_refusals, &stored);

    replica_buffer_close(&moved);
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

        /* The last checkpoint may be uncommitted, and its removal must not overwrite its record. */
        if (replica_view_unfinished_keeps_finished(view))
            view_unfinished_begin_generation(view, log);
    }

    view_record_close(&record);
    replica_path_set_close(&refusals.moved);
    return rv;
}

static bool has_quota(const struct replica_view *view)
{
    struct replica_view_quota quota;
    return replica_view_quota_find(view, &quota);
}

/* Refused names. After an error of the store, removals wait as they would without a refusal. */

void view_refused_note_name(struct replica_view *view, struct replica_path path, struct replica_kv_batch *log)
{
    struct refusals refusals = {0};
    assert(path.size > 0);
    assert(path.size <= REPLICA_PATH_MAX);

    /* Only such a view withholds removals. */
    if (!replica_view_unfinished_keeps_finished(view))
        return;

    if (read_refusals(view, &refusals) == 0 && refusals.name_size == 0) {
        memcpy(refusals.name, path.text, path.size);
        refusals.name_size = path.size;
        store_refusals(view, &refusals, log);

        /* As for a refused file, the last checkpoint may be uncommitted. */
        view_unfinished_begin_generation(view, log);
    }
    replica_path_set_close(&refusals.moved);
}

void view_refused_forget_name(const struct replica_view *view, struct replica_kv_batch *log)
{
    if (!has_quota(view))
        return;

    struct refusals refusals = {0};
    if (read_refusals(view, &refusals) == 0 && refusals.name_size > 0) {
        refusals.name_size = 0;
        store_refusals(view, &refusals, log);
    }
    replica_path_set_close(&refusals.moved);
}

int replica_view_refused_list_name(struct replica_view *view, struct replica_path_set *paths)
{
    struct refusals refusals = {0};
    if (!view->removals.are_trailing || !has_quota(view))
        return 0;

    int rv = read_refusals(view, &refusals);
    if (rv == 0 && refusals.name_size > 0)
        rv = replica_path_set_add(paths, (struct replica_path){refusals.name, refusals.name_size});

    replica_path_set_close(&refusals.moved);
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

    replica_path_set_close(&refusals.moved);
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
    replica_path_set_close(&refusals.moved);
    return rv;
}

/* Removals. After an error of the store, they wait as they would without a refusal. */

bool view_refused_is_recent(const struct replica_view *view)
{
    struct refusals refusals = {0};
    if (!has_quota(view) || (view->info.options.flags & REPLICA_VIEW_SHARED))
        return false;

    const int rv = read_refusals(view, &refusals);
    replica_path_set_close(&refusals.moved);
    return rv == 0 && (refusals.name_size > 0 || (view->may_have_abandoned && refusals.drafts_n > 0));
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
    if (refusals.name_size > 0)
        do_wait = true;
    for (size_t i = 0; i < refused.n; i++)
        if (replica_path_set_covers(unfinished, unfinished->n, replica_path_set_at(&refused, i)))
            do_wait = true;

    /* Finished changes may have passed the removals, and have taken their space. */
    const bool has_refusal = refusals.drafts_n > 0 || refusals.name_size > 0;
    if (do_wait && has_refusal && view_quota_needs_removals(view))
        do_wait = false;

    replica_path_set_close(&refused);
    replica_path_set_close(&refusals.moved);
    return do_wait;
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
    replica_path_set_close(&refusals.moved);
}
