/* Loading, the head record, and the deltas in the log: stored, held, committed. */
#include "metadata/volume/volume.h"
#include "metadata/map/map.h"

#include "metadata/map/map_filter.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/quota.h"
#include "replica/volume_mark.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define HEAD_VERSION 1

struct head {
    uint64_t version;
    struct replica_volume *volume;
};

static void code_head(struct replica_codec *c, struct head *head)
{
    struct replica_volume_state *state = &head->volume->state;
    replica_codec_begin(c);
    replica_codec_uint(c, &head->version, UINT32_MAX);
    replica_codec_vector(c, &state->stored);
    replica_codec_vector(c, &head->volume->durable);
    replica_codec_vector(c, &state->committed);
    replica_codec_vector(c, &state->ordered);
    replica_codec_uint(c, &state->ordered_seq, UINT64_MAX);
    replica_codec_uint(c, &state->hlc_high, UINT64_MAX);
    replica_codec_vector(c, &state->base);
    replica_codec_uint(c, &state->base_seq, UINT64_MAX);
    replica_codec_uint(c, &state->log_bytes, UINT64_MAX);
    replica_codec_end_exact(c);
}

void replica_volume_write_head(const struct replica_volume *volume, struct replica_kv_batch *log)
{
    const struct replica_log_key key = replica_log_key_head(&volume->state.id);
    const struct head head = {HEAD_VERSION, (struct replica_volume *)volume};
    REPLICA_RECORD_PUT(log, key.bytes, key.size, code_head, &head);
}

static int read_head(struct replica_volume *volume, const struct replica_buffer *value)
{
    struct replica_volume_state *state = &volume->state;
    struct head head = {.volume = volume};
    const int rv = REPLICA_RECORD_DECODE(value->data, value->size, code_head, &head);
    if (head.version > HEAD_VERSION)
        return REPLICA_E_VERSION;
    if (rv != 0)
        return rv;
    state->held = volume->durable;
    volume->cleaning = state->base_seq > 0; /* a cut before the restart may not have been finished */
    return 0;
}

static int read_image_mark(struct replica_volume *volume, const struct replica_buffer *value)
{
    if (value->size != 8)
        return REPLICA_E_CORRUPT;
    volume->image_seq = replica_u64_decode(value->data);
    return 0;
}

static int read_rewound(struct replica_volume *volume, const struct replica_buffer *value)
{
    (void)value;
    volume->state.rewound = true;
    return 0;
}

static int load_record(struct replica_volume *volume, struct replica_log_key key,
                       int (*read)(struct replica_volume *volume, const struct replica_buffer *value))
{
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0)
        rv = read(volume, &value);
    else if (rv == REPLICA_E_NOTFOUND)
        rv = 0;
    replica_buffer_close(&value);
    return rv;
}

static struct map_key mark_key(const struct replica_volume *volume)
{
    struct map_key key;
    map_key_start(&key, 'm', &volume->state.id);
    return key;
}

void replica_volume_mark_map(const struct replica_volume *volume, uint64_t applied_seq,
                             struct replica_kv_batch *map)
{
    struct map_key key = mark_key(volume);
    uint8_t value[8];
    replica_u64_encode(applied_seq, value);
    replica_kv_batch_put(map, key.bytes, key.size, value, sizeof value);
}

/* 0 if the map says nothing. */
static int read_mark(const struct replica_volume *volume, uint64_t *ret_applied_seq)
{
    struct map_key key = mark_key(volume);
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->map.kv, key.bytes, key.size, &value);
    *ret_applied_seq = rv == 0 && value.size == 8 ? replica_u64_decode(value.data) : 0;
    if (rv == 0 && value.size != 8)
        rv = REPLICA_E_CORRUPT;
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

bool replica_volume_mark_covers(const struct replica_volume *volume, uint64_t apply_seq)
{
    uint64_t mark;
    return read_mark(volume, &mark) == 0 && mark >= apply_seq;
}

/* Whether the map goes with the log. If it has less than the checkpoint says, or an image was to take its
 * place, it is lost: everything is applied again from the log, writing the same records; where the log does
 * not begin at the beginning, an image has to bring it. If the map has more than the log ever ordered, the
 * map is well, and the log is the one that has lost something */
static int check_map(struct replica_volume *volume)
{
    struct replica_volume_state *state = &volume->state;
    uint64_t mark;
    int rv;
    rv = read_mark(volume, &mark);
    if (rv != 0)
        return rv;
    if (mark > state->ordered_seq + (volume->image_seq != 0))
        return REPLICA_E_STALE;
    if (mark >= state->applied_seq && (volume->image_seq == 0 || volume->image_seq > state->applied_seq))
        return 0;
    state->map_lost = state->base_seq > 0;
    volume->image_seq = state->map_lost || mark > 0 ? 1 : 0; /* whatever it has is taken out first */
    state->swept_floor = 0;
    state->applied_seq = state->checkpoint_seq = 0;
    replica_vector_clear(&volume->checkpoint);
    memset(&state->applied, 0, sizeof state->applied);
    memset(&state->totals, 0, sizeof state->totals);
    state->last_commit_ms = 0;
    return 0;
}

int replica_volume_new(const struct replica_volume_options *options, struct replica_volume **ret_volume)
{
    struct replica_volume *volume = calloc(1, sizeof *volume);
    int rv;
    if (volume == NULL)
        return REPLICA_E_NOMEM;
    volume->state.id = options->volume;
    volume->log = options->log;
    volume->contents = options->contents;
    volume->map.kv = replica_tag_kv_init(&volume->tags, options->map);
    volume->map.volume = options->volume;
    volume->store = options->store;
    volume->secret = options->secret;
    replica_buffer_init(&volume->job.record);
    replica_buffer_init(&volume->job.ops);
    rv = load_record(volume, replica_log_key_head(&options->volume), read_head);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_checkpoint(&options->volume), volume_checkpoint_read);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_history(&options->volume), volume_history_read);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_horizon(&options->volume), volume_horizon_read);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_image(&options->volume), read_image_mark);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_rewound(&options->volume), read_rewound);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_purge(&options->volume), purge_load);
    if (rv == 0)
        rv = load_record(volume, replica_log_key_lean(&options->volume), lean_load);
    if (rv == 0 && volume->state.applied_seq > volume->state.ordered_seq)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0)
        rv = volume_places_load(volume);
    if (rv == 0)
        rv = check_map(volume);
    if (rv == 0 && volume->state.applied_seq > 0)
        rv = lean_load_totals(volume);
    if (rv == 0 && volume->state.applied_seq > 0)
        rv = quota_load_usage(volume);
    if (rv != 0) {
        replica_volume_destroy(&volume);
        return rv;
    }
    volume->checkpoint_totals = volume->state.totals;
    volume->checkpoint_commit_ms = volume->state.last_commit_ms;
    if (volume->state.applied_seq == volume->state.ordered_seq)
        volume->state.applied = volume->state.ordered; /* which may name fewer ended actors by now */
    *ret_volume = volume;
    return 0;
}

void replica_volume_destroy(struct replica_volume **volume)
{
    if (*volume == NULL)
        return;
    replica_buffer_close(&(*volume)->job.record);
    replica_buffer_close(&(*volume)->job.ops);
    replica_buffer_close(&(*volume)->clearing);
    replica_set_close(&(*volume)->purge.unrecorded);
    map_filter_destroy(&(*volume)->imported);
    volume_free_work(*volume);
    free((*volume)->sweep);
    replica_quota_forget(*volume);
    nameless_end_search(*volume);
    free((*volume)->kept_seqs);
    free(*volume);
    *volume = NULL;
}

const struct replica_volume_state *replica_volume_state(const struct replica_volume *volume)
{
    return &volume->state;
}

const struct replica_map *replica_volume_map(const struct replica_volume *volume)
{
    return &volume->map;
}

void volume_adopt_totals(struct replica_volume *volume, const struct replica_totals *totals)
{
    volume->state.totals = *totals;

    /* No review has seen how that state came about (map/map_usage.h). */
    replica_quota_forget(volume);
    volume->nameless.is_searched = false;
}

/* Deltas in the log */

uint64_t replica_volume_bytes_of(const struct replica_delta *delta, size_t n)
{
    return n + (delta->ops == NULL ? delta->ops_content.length : 0);
}

void volume_count_out(struct replica_volume *volume, uint64_t bytes)
{
    volume->state.log_bytes -= bytes < volume->state.log_bytes ? bytes : volume->state.log_bytes;
}

static int store_delta(struct replica_volume *volume, const struct replica_delta *delta,
                       const uint8_t *record, size_t n, struct replica_kv_batch *log)
{
    struct replica_log_key key = replica_log_key_delta(&volume->state.id, &delta->dot);
    int rv = replica_vector_set(&volume->state.stored, &delta->dot.actor, delta->dot.seq);
    assert(delta->stamp_hlc > 0);
    assert(replica_id_equal(&delta->volume, &volume->state.id));
    if (rv != 0)
        return rv;
    rv = volume_ids_add(volume, &delta->commit, delta->stamp_hlc, &delta->dot, log);
    if (rv != 0)
        return rv;
    replica_kv_batch_put(log, key.bytes, key.size, record, n);
    volume_minted_keep(volume, delta, log);
    volume->state.log_bytes += replica_volume_bytes_of(delta, n);
    if (delta->stamp_hlc > volume->state.hlc_high)
        volume->state.hlc_high = delta->stamp_hlc;
    replica_volume_write_head(volume, log);
    return 0;
}

int replica_volume_store(struct replica_volume *volume, const uint8_t *record, size_t n,
                         struct replica_kv_batch *log)
{
    struct replica_delta delta;
    uint64_t have;
    int rv = replica_delta_decode(record, n, &delta);
    if (rv != 0)
        return REPLICA_E_MALFORMED;
    if (!replica_id_equal(&delta.volume, &volume->state.id) || delta.dot.seq == 0 || delta.stamp_hlc == 0)
        return REPLICA_E_MALFORMED;
    have = replica_vector_get(&volume->state.stored, &delta.dot.actor);
    if (delta.dot.seq <= have)
        return REPLICA_E_EXISTS;
    if (delta.dot.seq != have + 1 && !REPLICA_MUTANT(STORE_OVER_A_GAP))
        return REPLICA_E_STALE;
    return store_delta(volume, &delta, record, n, log);
}

int replica_volume_forget(struct replica_volume *volume, const struct replica_actor *actor,
                          struct replica_kv_batch *log)
{
    struct replica_volume_state *state = &volume->state;
    struct replica_dot dot = {.actor = *actor, .seq = replica_vector_get(&state->stored, actor)};
    struct replica_log_key key = replica_log_key_delta(&state->id, &dot);
    struct replica_buffer record;
    struct replica_delta delta;
    int rv;
    assert(!replica_vector_covers_dot(&state->ordered, &dot));
    replica_buffer_init(&record);
    rv = replica_volume_read(volume, &dot, &record);
    if (rv == REPLICA_E_NOTFOUND || (rv == 0 && replica_delta_decode(record.data, record.size, &delta) != 0))
        rv = REPLICA_E_CORRUPT;
    if (rv == 0)
        rv = volume_ids_remove(volume, &delta.commit, &dot, log);
    if (rv == 0) {
        replica_kv_batch_delete(log, key.bytes, key.size);
        volume_count_out(volume, replica_volume_bytes_of(&delta, record.size));
        (void)replica_vector_set(&state->stored, actor, dot.seq - 1);
        if (replica_vector_covers_dot(&state->held, &dot))
            (void)replica_vector_set(&state->held, actor, dot.seq - 1);
        if (replica_vector_covers_dot(&volume->durable, &dot))
            (void)replica_vector_set(&volume->durable, actor, dot.seq - 1);
        replica_volume_write_head(volume, log);
    }
    replica_buffer_close(&record);
    return rv;
}

int replica_volume_mint(struct replica_volume *volume, const struct replica_actor *actor,
                        const uint8_t *proposal, size_t n, uint64_t stamp_hlc, struct replica_kv_batch *log,
                        struct replica_dot *ret_dot, struct replica_buffer *ret_record)
{
    struct replica_delta delta;
    int rv = replica_delta_decode(proposal, n, &delta);
    if (rv != 0)
        return REPLICA_E_CORRUPT;
    assert(stamp_hlc > 0);
    delta.stamp_hlc = stamp_hlc;
    delta.dot.actor = *actor;
    delta.dot.seq = replica_vector_get(&volume->state.stored, actor) + 1;
    assert(delta.dot.seq > 0); /* an actor that has ended has no next dot */
    volume_minted_prove(volume, &delta);
    replica_buffer_clear(ret_record);
    replica_delta_pack(ret_record, &delta);
    if (ret_record->failed)
        return REPLICA_E_NOMEM;
    if (ret_record->size > REPLICA_DELTA_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    rv = store_delta(volume, &delta, ret_record->data, ret_record->size, log);
    if (rv == 0)
        *ret_dot = delta.dot;
    return rv;
}

void replica_volume_raise_hlc(struct replica_volume *volume, uint64_t hlc, struct replica_kv_batch *log)
{
    if (hlc <= volume->state.hlc_high)
        return;
    volume->state.hlc_high = hlc;
    replica_volume_write_head(volume, log);
}

int replica_volume_read(const struct replica_volume *volume, const struct replica_dot *dot,
                        struct replica_buffer *ret_record)
{
    struct replica_log_key key = replica_log_key_delta(&volume->state.id, dot);
    return replica_kv_get(volume->log, key.bytes, key.size, ret_record);
}

int replica_volume_hold(struct replica_volume *volume, const struct replica_dot *dot)
{
    assert(replica_vector_get(&volume->state.held, &dot->actor) + 1 == dot->seq);
    assert(replica_vector_covers_dot(&volume->state.stored, dot));
    if (replica_vector_set(&volume->state.held, &dot->actor, dot->seq) != 0)
        return REPLICA_E_TOOBIG;
    replica_volume_settle(volume);
    return 0;
}

int replica_volume_hold_all(struct replica_volume *volume, const struct replica_vector *applied)
{
    int rv;
    assert(replica_vector_covers(&volume->state.applied, applied));
    rv = replica_vector_join(&volume->state.held, applied);
    replica_volume_settle(volume);
    return rv;
}

void replica_volume_hold_nothing(struct replica_volume *volume, struct replica_kv_batch *log)
{
    replica_vector_clear(&volume->state.held);
    replica_vector_clear(&volume->durable);
    replica_volume_write_head(volume, log);
}

void replica_volume_set_durable(struct replica_volume *volume, const struct replica_vector *held)
{
    volume->durable = *held;
}

int replica_volume_commit(struct replica_volume *volume, const struct replica_vector *committed,
                          struct replica_kv_batch *log, bool *ret_rose)
{
    int rv;
    /* That actors have ended is learnt from the configuration alone, which says where. */
    *ret_rose = committed->since <= volume->state.committed.since &&
                !replica_vector_covers(&volume->state.committed, committed);
    if (!*ret_rose)
        return 0;
    rv = replica_vector_join(&volume->state.committed, committed);
    if (rv != 0) {
        *ret_rose = false;
        return rv;
    }
    replica_volume_write_head(volume, log);
    return 0;
}

int replica_volume_at(const struct replica_volume *volume, uint64_t apply_seq, struct replica_dot *ret_dot)
{
    struct replica_log_key key = replica_log_key_order(&volume->state.id, apply_seq);
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(volume->log, key.bytes, key.size, &value);
    if (rv == 0 && value.size != REPLICA_LOG_DOT_SIZE)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0)
        replica_log_key_dot_decode(value.data, ret_dot);
    replica_buffer_close(&value);
    return rv;
}

int replica_volume_each_op(const struct replica_volume *volume, uint64_t apply_seq,
                           int (*visit)(void *context, const struct replica_op *op), void *context)
{
    struct replica_buffer record = {0}, ops = {0};
    struct replica_delta delta;
    struct replica_dot dot;
    const uint8_t *list = NULL;
    size_t n = 0;

    int rv = replica_volume_at(volume, apply_seq, &dot);
    if (rv == 0)
        rv = replica_volume_read(volume, &dot, &record);
    if (rv == 0)
        rv = replica_delta_decode(record.data, record.size, &delta);
    if (rv == 0)
        rv = replica_delta_ops(&delta, volume->contents, &ops, &list, &n);
    if (rv == 0)
        rv = replica_ops_each(list, n, visit, context);

    replica_buffer_close(&record);
    replica_buffer_close(&ops);
    return rv;
}

typedef int (*commit_visit_fn)(void *context, uint64_t apply_seq, bool committed,
                               const struct replica_delta *delta);

static int visit_dot(struct replica_volume *volume, const struct replica_dot *dot, uint64_t apply_seq,
                     bool committed, commit_visit_fn visit, void *context)
{
    struct replica_buffer record;
    struct replica_delta delta;
    int rv;
    replica_buffer_init(&record);
    rv = replica_volume_read(volume, dot, &record);
    if (rv == REPLICA_E_NOTFOUND)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0 && replica_delta_decode(record.data, record.size, &delta) != 0)
        rv = REPLICA_E_CORRUPT;
    if (rv == 0)
        rv = visit(context, apply_seq, committed, &delta);
    replica_buffer_close(&record);
    return rv;
}

int replica_volume_commits(struct replica_volume *volume, uint64_t before_seq, size_t max,
                           commit_visit_fn visit, void *context)
{
    const struct replica_volume_state *state = &volume->state;
    uint64_t seq =
        before_seq == 0 || before_seq > state->ordered_seq + 1 ? state->ordered_seq : before_seq - 1;
    int rv = 0;
    for (size_t i = 0; before_seq == 0 && i < state->stored.n && rv == 0; i++) {
        struct replica_dot dot = {.actor = state->stored.entries[i].actor};
        uint64_t last = replica_vector_get(&state->ordered, &dot.actor);
        for (dot.seq = state->stored.entries[i].seq; dot.seq > last && max > 0 && rv == 0; dot.seq--, max--)
            rv = visit_dot(volume, &dot, 0, replica_vector_covers_dot(&state->committed, &dot), visit,
                           context);
    }
    for (; seq > state->base_seq && max > 0 && rv == 0; seq--, max--) {
        struct replica_dot dot;
        rv = replica_volume_at(volume, seq, &dot);
        if (rv == 0)
            rv = visit_dot(volume, &dot, seq, true, visit, context);
    }
    return rv;
}

int replica_volume_summaries(const struct replica_volume *volume, uint64_t before_seq, size_t max,
                             commit_visit_fn visit, void *context)
{
    uint64_t seq =
        before_seq == 0 || before_seq > volume->state.base_seq ? volume->state.base_seq : before_seq - 1;
    struct replica_buffer record;
    struct replica_delta delta;
    int rv = 0;
    replica_buffer_init(&record);
    for (; seq > 0 && max > 0 && rv == 0; seq--, max--) {
        rv = volume_places_read(volume, seq, &record, &delta);
        if (rv == 0)
            rv = visit(context, seq, true, &delta);
    }
    replica_buffer_close(&record);
    return rv;
}

void replica_volume_check_invariants(const struct replica_volume *volume)
{
    const struct replica_volume_state *state = &volume->state;
    assert(state->checkpoint_seq <= state->applied_seq);
    assert(state->applied_seq <= state->ordered_seq);
    assert(!state->is_lean || state->totals.trees.inodes == 0);
    assert(state->base_seq <= state->applied_seq || state->map_lost);
    assert(replica_vector_covers(&state->ordered, &state->applied));
    assert(replica_vector_covers(&state->committed, &state->ordered));
}
