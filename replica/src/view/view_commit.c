/* A view's commit in flight. replica_view_commit_freeze begins it:
 *
 *   NONE ──freeze──▸ FROZEN ──stamp──▸ STAMPED ──done──▸ NONE, and its generations are committed
 *                      ├── pass: nothing had changed ──▸ NONE, likewise
 *                      └── thaw, also of a STAMPED one of which it is certain ──▸ NONE, and they are dirty again
 *
 * Up to the stamp nobody can have minted it. From then on only those who were asked to can say what became of
 * it. The part of a group commit is JOINED in place of STAMPED, and learns its stamp when it is done. */
#include "view/view.h"
#include "view/writes/writes.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

/* How many records are in the part, and how many are left, is estimated: half of them each. Only a restart
 * counts them. Neither number may be 0 while there are records, or the view would pass for one without
 * changes: so both are rounded up. */
static void freeze_part(struct replica_view *view, uint64_t high)
{
    assert(high >= view->generations.dirty_low); /* it takes something, or parts would never come to an end */
    view->info.dirty = view->info.committing = view->info.dirty / 2 + view->info.dirty % 2;
    if (view->move != NULL)
        view->move->stale = true;
}

/* Freezes the dirty generations up to `high`. */
static void freeze(struct replica_view *view, uint64_t high, const struct replica_id *commit,
                   uint64_t time_ms, struct replica_kv_batch *log)
{
    /* The second commit that passes it: what is staged would not be newer than all that is frozen, or has
     * bases in one that is not the last any more. */
    if (view->move != NULL && (view->generations.stage <= view->generations.newest || view->move->passed))
        view->move->stale = true;
    view_unseen_freeze(view);
    view->finished_generations = 0;
    memset(&view->frozen, 0, sizeof view->frozen);
    view->frozen.low = view->generations.dirty_low;
    view->frozen.high = high;
    view->frozen.commit = *commit;
    view->frozen.time_ms = time_ms;
    view->info.parted = high < view->generations.newest && view->generations.selected == 0;
    if (view->info.parted) {
        freeze_part(view, high);
    } else if (view->generations.selected == 0) {
        view_generation_begin(view, 1);
        view->info.committing = view->info.dirty;
        view->info.dirty = 0;
    }
    view_generation_set_dirty_low(view, high + 1);
    view->info.commit = REPLICA_COMMIT_FROZEN;
    view_refresh_own(view);
    view_save(view, log);
}

static int freeze_selected(struct replica_view *view, const struct replica_id *commit, uint64_t time_ms,
                           struct replica_kv_batch *log)
{
    uint64_t left;
    const int rv = view_index_count(view, view->generations.selected + 1, &left);
    assert(view->generations.selected < view->generations.newest);
    if (rv != 0 || view->generations.selected < view->generations.dirty_low || left >= view->info.dirty)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    view->info.committing = view->info.dirty - left;
    view->info.dirty = left;
    freeze(view, view->generations.selected, commit, time_ms, log);
    return 0;
}

int replica_view_commit_freeze(struct replica_view *view, const struct replica_id *commit, uint64_t time_ms,
                               struct replica_kv_batch *log)
{
    uint64_t high;
    int rv;
    if (view->info.commit != REPLICA_COMMIT_NONE)
        return REPLICA_E_BUSY;
    if (view->info.dirty == 0)
        return REPLICA_E_NOTFOUND;
    assert(!view->closing); /* then nothing is dirty */
    if (view->generations.selected != 0)
        return freeze_selected(view, commit, time_ms, log);
    rv = view_part_find_high(view, &high);
    if (rv == 0)
        freeze(view, high, commit, time_ms, log);
    return rv;
}

void replica_view_commit_freeze_empty(struct replica_view *view, const struct replica_id *commit,
                                      uint64_t time_ms, struct replica_kv_batch *log)
{
    assert(view->info.commit == REPLICA_COMMIT_NONE);
    assert(view->info.dirty == 0);
    freeze(view, view->generations.newest, commit, time_ms, log);
}

/* Op lists */

#define KEY_HEAD   (1 + REPLICA_ID_SIZE) /* of a record's key, before the target */
#define INDEX_HEAD (KEY_HEAD + 8)        /* the same in the index of generations */

/* What a change is based on, as others know it: by a stamp. A record that was written over one of the view's
 * own changes names the generation of that, which has a stamp once it is committed. AGAIN: it never was, so
 * that what it was based on itself counts. */
static int resolve_base(const struct replica_view *view, const struct view_record *record,
                        struct replica_stamp *ret_base)
{
    assert(view->info.commit != REPLICA_COMMIT_NONE);
    if (record->base_generation >= view->frozen.low && !view_record_follows_removal(record))
        return REPLICA_E_AGAIN; /* that commit was thawed, and is in this one */
    return view_own_base(view, record, ret_base);
}

/* Of what was dirty together, parts may have been committed since: the rest builds on them. */
static int build_on_parts(struct replica_view *view, const struct replica_target_name *name,
                          struct replica_stamp *base)
{
    struct replica_stamp stamp = {.hlc = 0};
    struct view_record part = {0};
    int rv = view_record_find_at(view, name, view->frozen.low - 1, &part);
    if (rv == 0 && !part.tombstone && part.generation >= view->parts_low)
        rv = view_own_stamp(view, part.generation, &stamp);
    view_record_close(&part);
    if (replica_stamp_compare(&stamp, base) > 0)
        *base = stamp;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

int view_commit_base(struct replica_view *view, const struct replica_target_name *name,
                     const struct view_record *record, struct replica_stamp *ret_base)
{
    struct view_record older;
    int rv = 0;
    view_record_init(&older);
    older.base = record->base;
    older.base_generation = record->base_generation;
    /* Down through changes that were thawed, to one that others know of */
    while (rv == 0 && (rv = resolve_base(view, &older, ret_base)) == REPLICA_E_AGAIN) {
        const uint64_t high = older.base_generation;
        rv = view_record_find_at(view, name, high, &older);
        if (rv == 0 && older.derived)
            rv = view_graft_derived_base(view, name, older.generation, &older);
        if (rv == 0 && older.base_generation >= high)
            rv = REPLICA_E_CORRUPT;
    }
    view_record_close(&older);
    if (rv == REPLICA_E_NOTFOUND)
        memset(ret_base, 0, sizeof *ret_base);
    if (rv == REPLICA_E_NOTFOUND || rv == 0)
        rv = view->parts_low == 0 ? 0 : build_on_parts(view, name, ret_base);
    return rv;
}

/* Records of one target lie together, the newest first. That one says what the op does; the first of them
 * whose base has a stamp, what it is based on. */
struct op_builder {
    struct replica_view *view;
    struct replica_buffer *ops;
    uint64_t *op_count, *byte_count;
    struct view_record record; /* the newest of the target in hand */
    bool pending;              /* it is not in the list yet … */
    bool resolved;             /* … and its base is known */
    struct replica_stamp base;
    uint8_t target[MAP_TARGET_MAX];
    size_t target_n;
};

/* What was made and removed again, and never was anybody else's to see, changes nothing: somebody else may
 * have made that name meanwhile. */
static bool is_nothing(const struct op_builder *builder)
{
    return builder->record.tombstone && builder->resolved && replica_stamp_is_zero(&builder->base);
}

static int flush_op(struct op_builder *builder)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_target_name name;
    struct replica_op op;
    int rv;
    if (!builder->pending)
        return 0;
    builder->pending = false;
    rv = map_key_parse_target(builder->target, builder->target_n, text, &name);
    if (rv == 0 && ((!builder->resolved && builder->view->grafts_n > 0) || builder->view->parts_low > 0)) {
        rv = view_commit_base(builder->view, &name, &builder->record, &builder->base);
        builder->resolved = rv == 0;
    }
    if (rv == 0)
        view_unseen_note(builder->view, &name, &builder->record, &builder->base);
    if (rv != 0 || (is_nothing(builder) && !REPLICA_MUTANT(REMOVE_UNSEEN_FILES)))
        return rv;
    memset(&op, 0, sizeof op);
    op.target = name.target;
    op.path = name.path;
    op.object = name.object;
    op.base = builder->base;
    op.tombstone = builder->record.tombstone;
    if (!op.tombstone || builder->record.entry.kind == REPLICA_KIND_DIRECTORY)
        op.entry = builder->record.entry;
    rv = writes_view_pack_op(builder->view, op, builder->ops);
    (*builder->op_count)++;
    if (!op.tombstone && op.entry.kind == REPLICA_KIND_FILE)
        *builder->byte_count += op.entry.size;
    return builder->ops->failed ? REPLICA_E_NOMEM : rv;
}

/* What the record knows of its base may be for an older one of the same target to tell. */
static int resolve(struct op_builder *builder, const struct view_record *record)
{
    int rv = resolve_base(builder->view, record, &builder->base);
    builder->resolved = rv == 0;
    return rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* builder->record is the newest of that target. */
static int begin_op(struct op_builder *builder, const uint8_t *target, size_t n)
{
    if (n > sizeof builder->target)
        return REPLICA_E_CORRUPT;
    memcpy(builder->target, target, n);
    builder->target_n = n;
    builder->pending = true;
    memset(&builder->base, 0, sizeof builder->base);
    return resolve(builder, &builder->record);
}

static bool is_in_hand(const struct op_builder *builder, const uint8_t *target, size_t n)
{
    return builder->pending && n == builder->target_n && memcmp(target, builder->target, n) == 0;
}

/* A record of the frozen range; those of one target come newest first. */
static int add_record(struct op_builder *builder, const uint8_t *target, size_t n, const uint8_t *value,
                      size_t value_n)
{
    struct view_record older;
    int rv = 0;
    if (is_in_hand(builder, target, n)) {
        if (builder->resolved)
            return 0;
        view_record_init(&older);
        rv = view_record_decode(value, value_n, &older);
        if (rv == 0)
            rv = resolve(builder, &older);
        view_record_close(&older);
        return rv;
    }
    rv = flush_op(builder);
    if (rv == 0)
        rv = view_record_decode(value, value_n, &builder->record);
    return rv == 0 ? begin_op(builder, target, n) : rv;
}

/* A commit mostly has one generation, and one more for each directory that was moved. */
#define MERGED_MAX 8

/* The index of one generation, whose keys are in the order of targets. */
struct generation_scan {
    uint64_t generation;
    struct map_key from;
    struct replica_scan scan;
};

/* Finds the commit's generations that have records, the oldest first. *ret_n is above MERGED_MAX if they do not fit. */
static int find_generations(const struct replica_view *view, struct generation_scan scans[MERGED_MAX],
                            size_t *ret_n)
{
    uint64_t generation = view->frozen.low - 1;

    for (*ret_n = 0; *ret_n <= MERGED_MAX && generation < view->frozen.high;) {
        const int rv = view_index_next_generation(view, generation + 1, &generation);
        if (rv != 0)
            return rv;
        if (!view_settle_includes(view, generation))
            continue;

        if (*ret_n < MERGED_MAX)
            scans[*ret_n].generation = generation;
        ++*ret_n;
    }
    return 0;
}

/* The prefix and the position are keys of records. */
static void begin_scan(const struct replica_view *view, const struct map_key *prefix,
                       const struct replica_buffer *position, struct generation_scan *index)
{
    view_index_generation_key(view, index->generation, &index->from);
    const size_t prefix_n = index->from.size + prefix->size - KEY_HEAD;

    if (position->size > 0)
        map_key_append(&index->from, position->data + KEY_HEAD, position->size - KEY_HEAD - MAP_VERSION_SIZE);
    else
        map_key_append(&index->from, prefix->bytes + KEY_HEAD, prefix->size - KEY_HEAD);

    index->scan = (struct replica_scan)MAP_SCAN_FROM(view->views->log, index->from, prefix_n, 0);
    (void)replica_scan_next(&index->scan);
}

/* The scan with the lowest target, and of these the one of the newest generation. NULL: all have ended. */
static struct generation_scan *find_next(struct generation_scan *scans, size_t n)
{
    struct generation_scan *next = NULL;

    for (struct generation_scan *index = scans; index < scans + n; index++) {
        const struct replica_scan *scan = &index->scan;
        if (scan->key == NULL)
            continue;
        if (next == NULL ||
            replica_bytes_compare(scan->key + INDEX_HEAD, scan->key_n - INDEX_HEAD,
                                  next->scan.key + INDEX_HEAD, next->scan.key_n - INDEX_HEAD) <= 0)
            next = index;
    }
    return next;
}

/* Adds the record at which the scan is. If its target is new and *left is used up, it sets the position there instead: AGAIN. */
static int add_indexed(struct op_builder *builder, const struct generation_scan *index, size_t *left,
                       struct replica_buffer *position)
{
    const uint8_t *target = index->scan.key + INDEX_HEAD;
    const size_t n = index->scan.key_n - INDEX_HEAD;
    const bool is_new = !is_in_hand(builder, target, n);
    struct replica_buffer value = {0};
    struct map_key key;

    if (n > MAP_TARGET_MAX)
        return REPLICA_E_CORRUPT;
    map_key_start(&key, 'x', &builder->view->info.options.id);
    map_key_append(&key, target, n);
    map_key_append_inverted(&key, index->generation);

    if (is_new && *left == 0) {
        replica_buffer_clear(position);
        return replica_buffer_append(position, key.bytes, key.size) != 0 ? REPLICA_E_NOMEM : REPLICA_E_AGAIN;
    }
    if (is_new)
        --*left;

    int rv = replica_kv_get(builder->view->views->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = add_record(builder, target, n, value.data, value.size);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
}

/* The records of a few generations, by their indexes: whatever else the view holds costs nothing. */
static int merge_generations(struct op_builder *builder, struct generation_scan *scans, size_t n,
                             const struct map_key *prefix, struct replica_buffer *position, size_t max)
{
    struct generation_scan *next;
    int rv = 0;

    for (size_t i = 0; i < n; i++)
        begin_scan(builder->view, prefix, position, &scans[i]);

    while (rv == 0 && (next = find_next(scans, n)) != NULL) {
        rv = add_indexed(builder, next, &max, position);
        if (rv == 0)
            (void)replica_scan_next(&next->scan);
    }

    /* A scan that has failed looks like one that has ended, so its error comes first. */
    for (size_t i = 0; i < n; i++)
        if (replica_scan_end(&scans[i].scan) != 0)
            rv = scans[i].scan.rv;
    return rv;
}

#define LOOKS_PER_OP 16 /* records that are not the commit's are passed over this much faster */

/* Those of many generations: in the order of targets, out of all that the view has. */
static int add_generations(struct op_builder *builder, const struct map_key *prefix,
                           struct replica_buffer *position, size_t max)
{
    const struct replica_view *view = builder->view;
    struct replica_scan scan = MAP_SCAN(view->views->log, *prefix, MAP_VERSION_SIZE, .position = position);
    for (size_t looks = 0; replica_scan_next(&scan); looks++) {
        const uint8_t *target = scan.key + KEY_HEAD;
        const size_t target_n = scan.key_n - KEY_HEAD - MAP_VERSION_SIZE;
        const bool same = is_in_hand(builder, target, target_n);
        if (looks >= max * LOOKS_PER_OP && !same) {
            scan.rv = REPLICA_E_AGAIN;
        } else if (view_settle_includes(view, ~map_key_number(&scan))) {
            looks += same ? 0 : LOOKS_PER_OP - 1;
            scan.rv = add_record(builder, target, target_n, scan.value, scan.value_n);
        }
    }
    return replica_scan_end(&scan);
}

int replica_view_commit_ops(struct replica_view *view, struct replica_buffer *position, size_t max,
                            struct replica_buffer *ops, uint64_t *op_count, uint64_t *byte_count)
{
    struct map_key all;
    assert(view->info.commit != REPLICA_COMMIT_NONE);
    if (view_graft_first(view, view->frozen.low, view->frozen.high, NULL) != NULL)
        return view_ops_grafted(view, position, max, ops, op_count, byte_count);
    map_key_start(&all, 'x', &view->info.options.id);
    return view_commit_ops_of_records(view, &all, position, max, ops, op_count, byte_count);
}

int view_commit_ops_of_records(struct replica_view *view, const struct map_key *prefix,
                               struct replica_buffer *position, size_t max, struct replica_buffer *ops,
                               uint64_t *op_count, uint64_t *byte_count)
{
    struct op_builder builder = {.view = view, .ops = ops, .op_count = op_count, .byte_count = byte_count};
    struct generation_scan scans[MERGED_MAX];
    size_t n;
    int flushed = 0;
    view_record_init(&builder.record);

    int rv = find_generations(view, scans, &n);
    if (rv == 0 && n <= MERGED_MAX)
        rv = merge_generations(&builder, scans, n, prefix, position, max);
    else if (rv == 0)
        rv = add_generations(&builder, prefix, position, max);

    if (rv == 0 || rv == REPLICA_E_AGAIN)
        flushed = flush_op(&builder);
    view_record_close(&builder.record);
    return flushed != 0 ? flushed : rv;
}

/* The journal and the outcome */

static void journal_key(const struct replica_view *view, uint8_t ret_key[1 + REPLICA_ID_SIZE])
{
    ret_key[0] = 'J';
    memcpy(ret_key + 1, view->info.options.id.bytes, REPLICA_ID_SIZE);
}

int replica_view_commit_journal(struct replica_view *view, const void *data, size_t n,
                                struct replica_kv_batch *log)
{
    uint8_t key[1 + REPLICA_ID_SIZE];
    assert(view->info.commit == REPLICA_COMMIT_FROZEN); /* a restart needs it from the stamp on */
    journal_key(view, key);
    replica_kv_batch_put(log, key, sizeof key, data, n);
    return log->failed ? REPLICA_E_NOMEM : 0;
}

int replica_view_commit_journal_read(struct replica_view *view, struct replica_buffer *ret_data)
{
    uint8_t key[1 + REPLICA_ID_SIZE];
    journal_key(view, key);
    return replica_kv_get(view->views->log, key, sizeof key, ret_data);
}

static void forget_journal(const struct replica_view *view, struct replica_kv_batch *log)
{
    uint8_t key[1 + REPLICA_ID_SIZE];
    journal_key(view, key);
    replica_kv_batch_delete(log, key, sizeof key);
}

int replica_view_commit_stamp(struct replica_view *view, const struct replica_stamp *stamp,
                              struct replica_kv_batch *log)
{
    assert(view->info.commit == REPLICA_COMMIT_FROZEN || view->info.commit == REPLICA_COMMIT_STAMPED);
    assert(stamp->hlc > view->frozen.stamp.hlc); /* Only a conditional commit is stamped again. */
    view->frozen.stamp = *stamp;
    view->info.commit = REPLICA_COMMIT_STAMPED;
    view_refresh_own(view);
    view_save(view, log);
    return 0;
}

int replica_view_commit_join(struct replica_view *view, const void *data, size_t n,
                             struct replica_kv_batch *log)
{
    const int rv = replica_view_commit_journal(view, data, n, log);
    view->info.commit = REPLICA_COMMIT_JOINED;
    view_save(view, log);
    return rv;
}

void replica_view_commit_note_purge(struct replica_view *view, struct replica_kv_batch *log)
{
    assert(view->info.commit == REPLICA_COMMIT_STAMPED || view->info.commit == REPLICA_COMMIT_JOINED);
    view->info.has_purged_commit = true;
    view_save(view, log);
}

int replica_view_commit_thaw(struct replica_view *view, struct replica_kv_batch *log)
{
    assert(view->info.commit != REPLICA_COMMIT_NONE);
    view_ops_free(view);
    view_unseen_thaw(view);
    view_generation_set_dirty_low(view, view->frozen.low);
    view->info.dirty += view->info.committing;
    view->info.commit = REPLICA_COMMIT_NONE;
    memset(&view->frozen, 0, sizeof view->frozen);
    view_refresh_own(view);
    view_save(view, log);
    forget_journal(view, log);
    return 0;
}

int replica_view_commit_pass(struct replica_view *view, struct replica_kv_batch *log)
{
    assert(view->info.commit == REPLICA_COMMIT_FROZEN);
    view_ops_free(view);
    view_shared_end_tentative(view, true);
    if (view->own_n > 0) {
        view_own_extend(view, view->frozen.high, log);
    } else {
        view_generation_set_floor(view, view->frozen.high);
        view->sweeping = true;
    }
    memset(&view->frozen, 0, sizeof view->frozen);
    view->info.commit = REPLICA_COMMIT_NONE;
    view_refresh_own(view);
    view_save(view, log);
    return 0;
}

int replica_view_commit_done(struct replica_view *view, const struct replica_stamp *stamp,
                             const struct replica_dot *dot, struct replica_kv_batch *log)
{
    if (view->info.commit == REPLICA_COMMIT_NONE)
        return 0;
    view_ops_free(view);
    view_shared_end_tentative(view, true);
    view->frozen.stamp = *stamp;
    view->frozen.dot = *dot;
    view->last = view->frozen;
    view->info.options.flags &= ~(uint32_t)REPLICA_VIEW_FRAGMENT;
    if (!view->info.parted)
        view->units_max = view->parts_low = 0;
    else if (view->parts_low == 0)
        view->parts_low = view->frozen.low;
    view_own_add(view, &view->frozen, log);
    memset(&view->frozen, 0, sizeof view->frozen);
    view->info.commit = REPLICA_COMMIT_NONE;
    view_refresh_own(view);
    view_save(view, log);
    forget_journal(view, log);
    return 0;
}
