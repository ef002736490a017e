/* Entries are few and sorted by actor, so they are searched from the first on. */
#include "replica/vector.h"

#include "replica/error.h"

#include <assert.h>
#include <string.h>

static size_t position(const struct replica_vector *vector, const struct replica_actor *actor,
                       bool *ret_found)
{
    size_t i = 0;
    int order = 1;
    while (i < vector->n && (order = replica_actor_compare(&vector->entries[i].actor, actor)) < 0)
        i++;
    *ret_found = i < vector->n && order == 0;
    return i;
}

static bool is_same_actor(const struct replica_actor *a, const struct replica_actor *b)
{
    return a->epoch == b->epoch && replica_id_equal(&a->store, &b->store);
}

void replica_vector_clear(struct replica_vector *vector)
{
    vector->since = 0;
    vector->n = 0;
}

uint64_t replica_vector_get(const struct replica_vector *vector, const struct replica_actor *actor)
{
    if (actor->epoch < vector->since)
        return REPLICA_SEQ_ALL;
    for (size_t i = 0; i < vector->n; i++)
        if (is_same_actor(&vector->entries[i].actor, actor))
            return vector->entries[i].seq;
    return 0;
}

int replica_vector_set(struct replica_vector *vector, const struct replica_actor *actor, uint64_t seq)
{
    bool found;
    size_t at = position(vector, actor, &found);
    size_t tail = (vector->n - at) * sizeof vector->entries[0];
    assert(vector->n <= REPLICA_VECTOR_MAX);
    if (actor->epoch < vector->since)
        return 0;
    if (found && seq == 0) {
        memmove(&vector->entries[at], &vector->entries[at + 1], tail - sizeof vector->entries[0]);
        vector->n--;
    } else if (found) {
        vector->entries[at].seq = seq;
    } else if (seq > 0) {
        if (vector->n == REPLICA_VECTOR_MAX)
            return REPLICA_E_TOOBIG;
        memmove(&vector->entries[at + 1], &vector->entries[at], tail);
        vector->entries[at].actor = *actor;
        vector->entries[at].seq = seq;
        vector->n++;
    }
    return 0;
}

int replica_vector_raise(struct replica_vector *vector, const struct replica_actor *actor, uint64_t seq)
{
    return seq > replica_vector_get(vector, actor) ? replica_vector_set(vector, actor, seq) : 0;
}

/* From now on the vector only has actors of epochs from `since` on: older entries are removed. */
static void begin_at(struct replica_vector *vector, uint64_t since)
{
    size_t kept = 0;
    assert(since > vector->since);
    for (size_t i = 0; i < vector->n; i++)
        if (vector->entries[i].actor.epoch >= since)
            vector->entries[kept++] = vector->entries[i];
    vector->n = kept;
    vector->since = since;
}

int replica_vector_join(struct replica_vector *into, const struct replica_vector *from)
{
    if (replica_vector_covers(into, from))
        return 0;
    struct replica_vector joined = *into;
    if (from->since > joined.since)
        begin_at(&joined, from->since);
    for (size_t i = 0; i < from->n; i++) {
        int rv = replica_vector_raise(&joined, &from->entries[i].actor, from->entries[i].seq);
        if (rv != 0)
            return rv;
    }
    *into = joined;
    return 0;
}

bool replica_vector_covers(const struct replica_vector *a, const struct replica_vector *b)
{
    if (a->since < b->since)
        return false;
    for (size_t i = 0; i < b->n; i++) {
        const struct replica_actor *actor = &b->entries[i].actor;
        if (i < a->n && a->entries[i].seq >= b->entries[i].seq && is_same_actor(&a->entries[i].actor, actor))
            continue; /* Most vectors have the same actors, which saves the search. */
        if (replica_vector_get(a, actor) < b->entries[i].seq)
            return false;
    }
    return true;
}

bool replica_vector_covers_dot(const struct replica_vector *a, const struct replica_dot *dot)
{
    return replica_vector_get(a, &dot->actor) >= dot->seq;
}

/* Whether the vector covers all deltas that the actors of epochs below `epoch` were left with. */
static bool covers_ended(const struct replica_vector *vector, uint64_t epoch,
                         const struct replica_vector *cut)
{
    if (epoch <= 1 || vector->since >= epoch) /* nobody came before the first */
        return true;
    for (size_t i = 0; i < cut->n; i++)
        if (cut->entries[i].actor.epoch < epoch &&
            replica_vector_get(vector, &cut->entries[i].actor) < cut->entries[i].seq)
            return false;
    return vector->since >= cut->since;
}

bool replica_vector_covers_causes(const struct replica_vector *vector, uint64_t epoch,
                                  const struct replica_vector *deps, const struct replica_vector *cut)
{
    for (size_t i = 0; i < deps->n; i++)
        if (replica_vector_get(vector, &deps->entries[i].actor) < deps->entries[i].seq)
            return false;
    return covers_ended(vector, deps->since > epoch ? deps->since : epoch, cut);
}

uint64_t replica_vector_count(const struct replica_vector *vector)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < vector->n; i++)
        sum += vector->entries[i].seq;
    return sum;
}

bool replica_vector_equal(const struct replica_vector *a, const struct replica_vector *b)
{
    if (a->since != b->since || a->n != b->n)
        return false;
    for (size_t i = 0; i < a->n; i++)
        if (a->entries[i].seq != b->entries[i].seq ||
            !is_same_actor(&a->entries[i].actor, &b->entries[i].actor))
            return false;
    return true;
}

void replica_vector_cut(struct replica_vector *vector, uint64_t since, const struct replica_vector *cut)
{
    size_t kept = 0;
    if (vector->since >= since)
        return;
    for (size_t i = 0; i < vector->n; i++) {
        uint64_t last = replica_vector_get(cut, &vector->entries[i].actor);
        if (vector->entries[i].actor.epoch < since && vector->entries[i].seq > last)
            vector->entries[i].seq = last;
        if (vector->entries[i].seq > 0)
            vector->entries[kept++] = vector->entries[i];
    }
    vector->n = kept;
    if (replica_vector_covers(vector, cut))
        begin_at(vector, since);
}

void replica_vector_pack(struct replica_buffer *out, const struct replica_vector *vector)
{
    assert(vector->n <= REPLICA_VECTOR_MAX);
    replica_pack_array(out, 1 + vector->n * 2);
    replica_pack_uint(out, vector->since);
    for (size_t i = 0; i < vector->n; i++) {
        struct replica_dot dot = {.actor = vector->entries[i].actor, .seq = vector->entries[i].seq};
        replica_pack_dot(out, &dot);
    }
}

int replica_vector_read(struct replica_pack_reader *reader, struct replica_vector *ret_vector)
{
    size_t n;
    replica_vector_clear(ret_vector);
    if (replica_pack_read_array(reader, 1 + REPLICA_VECTOR_MAX * 2, &n) != 0)
        return REPLICA_E_MALFORMED;
    if (n % 2 != 1)
        reader->failed = true;
    replica_pack_read_uint(reader, UINT64_MAX, &ret_vector->since);
    for (size_t i = 0; i < n / 2 && !reader->failed; i++) {
        struct replica_dot dot;
        if (replica_pack_read_dot(reader, &dot) != 0)
            break;
        if (dot.seq == 0 || dot.actor.epoch < ret_vector->since ||
            (i > 0 && replica_actor_compare(&ret_vector->entries[i - 1].actor, &dot.actor) >= 0)) {
            reader->failed = true;
            break;
        }
        ret_vector->entries[i].actor = dot.actor;
        ret_vector->entries[i].seq = dot.seq;
        ret_vector->n = i + 1;
    }
    if (reader->failed)
        replica_vector_clear(ret_vector);
    return reader->failed ? REPLICA_E_MALFORMED : 0;
}
