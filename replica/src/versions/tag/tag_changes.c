/* The log is read through the base view's kv, and not through the volume, because an edit runs on a worker. */
#include "versions/tag/tag.h"

#include "metadata/volume/log_key.h"
#include "view/view.h"

/* Of the commits and their ops together. So many lookups take about as long as comparing a few million names. */
#define CHANGES_MAX 200000

static int read_log(const struct replica_view *view, struct replica_log_key key,
                    struct replica_buffer *ret_value)
{
    const int rv = replica_kv_get(view->views->log, key.bytes, key.size, ret_value);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_ABSENT : rv;
}

/* Takes the commit at a place out of the vector of that place. */
static int step_back(const struct replica_view *view, uint64_t seq, struct replica_buffer *scratch,
                     struct replica_vector *vector)
{
    struct replica_dot dot;
    const int rv = read_log(view, replica_log_key_order(&view->info.options.volume, seq), scratch);
    if (rv != 0 || scratch->size != REPLICA_LOG_DOT_SIZE)
        return rv != 0 ? rv : REPLICA_E_CORRUPT;
    replica_log_key_dot_decode(scratch->data, &dot);
    return replica_vector_get(vector, &dot.actor) == dot.seq
               ? replica_vector_set(vector, &dot.actor, dot.seq - 1)
               : REPLICA_E_ABSENT;
}

int tag_changes_find_vector(const struct replica_tag_edit_options *options, struct replica_vector *ret_vector)
{
    const struct replica_view_options *base = &options->base->info.options,
                                      *source = &options->source->info.options;
    struct replica_vector vector = base->vector;
    struct replica_buffer scratch = {0};
    int rv = 0;
    if (source->sub.size > 0 || (source->flags & REPLICA_VIEW_LAYERED) != 0 ||
        source->snapshot > base->snapshot || source->snapshot < options->log_base_seq ||
        base->snapshot - source->snapshot > CHANGES_MAX)
        return REPLICA_E_ABSENT;
    for (uint64_t seq = base->snapshot; rv == 0 && seq > source->snapshot; seq--)
        rv = step_back(options->base, seq, &scratch, &vector);
    replica_buffer_close(&scratch);
    if (rv == 0)
        *ret_vector = vector;
    return rv;
}

struct log_walk {
    const struct replica_tag_edit_options *options;
    int (*visit)(void *context, const struct replica_op *op);
    void *context;
    uint64_t left;
    struct replica_buffer record, ops;
};

static int walk_commit(struct log_walk *walk, const struct replica_dot *dot)
{
    const struct replica_view *view = walk->options->base;
    struct replica_delta delta;
    const uint8_t *ops;
    size_t n;
    const int rv = read_log(view, replica_log_key_delta(&view->info.options.volume, dot), &walk->record);
    if (rv != 0)
        return rv;
    if (walk->left-- == 0 || replica_delta_decode(walk->record.data, walk->record.size, &delta) != 0)
        return REPLICA_E_ABSENT;
    if (delta.tag.action != REPLICA_TAG_NONE)
        return 0;
    /* The node may have truncated the log since, and deleted the op list. */
    if (delta.op_count > walk->left ||
        replica_delta_ops(&delta, walk->options->contents, &walk->ops, &ops, &n) != 0)
        return REPLICA_E_ABSENT;
    walk->left -= delta.op_count;
    return replica_ops_each(ops, n, walk->visit, walk->context);
}

static int walk_beyond(struct log_walk *walk, const struct replica_vector *from,
                       const struct replica_vector *to)
{
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < to->n; i++) {
        struct replica_dot dot = {to->entries[i].actor, replica_vector_get(from, &to->entries[i].actor)};
        while (rv == 0 && dot.seq++ < to->entries[i].seq)
            rv = walk_commit(walk, &dot);
    }
    return rv;
}

int tag_changes_each(const struct replica_tag_edit_options *options, const struct replica_vector *a,
                     const struct replica_vector *b, int (*visit)(void *context, const struct replica_op *op),
                     void *context)
{
    struct log_walk walk = {.options = options, .visit = visit, .context = context, .left = CHANGES_MAX};
    int rv = a->since == b->since ? walk_beyond(&walk, a, b) : REPLICA_E_ABSENT;
    if (rv == 0)
        rv = walk_beyond(&walk, b, a);
    replica_buffer_close(&walk.record);
    replica_buffer_close(&walk.ops);
    return rv;
}
