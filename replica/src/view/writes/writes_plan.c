/* Plans a merge. The first steps remove from their version what our truncations saw, and the others repeat our writes. */
#include "view/writes/writes.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <stdlib.h>

static bool overlap(const struct replica_write *a, const struct replica_write *b)
{
    return a->offset < b->end && b->offset < a->end;
}

static void cover(struct replica_write *range, uint64_t offset, uint64_t end)
{
    range->offset = range->end == 0 || offset < range->offset ? offset : range->offset;
    range->end = end > range->end ? end : range->end;
}

static bool has_bytes(const struct replica_write *write)
{
    return write->kind == REPLICA_WRITE_DATA || write->kind == REPLICA_WRITE_MAPPED ||
           write->kind == REPLICA_WRITE_APPEND;
}

/* Applies a write to a file of plan->size bytes, and gives it its offsets there. Errors: MISMATCH (the write is unknown, or
 * has replaced bytes that an append needs elsewhere). */
static int place(struct replica_writes_plan *plan, struct replica_write *write)
{
    const bool appends = write->kind == REPLICA_WRITE_APPEND;
    const bool overwrites = (has_bytes(write) && !appends) || write->kind == REPLICA_WRITE_ZERO;
    if (write->kind == REPLICA_WRITE_UNKNOWN || (overwrites && overlap(write, &plan->moved)))
        return REPLICA_MUTANT(WRITES_GUESS) ? 0 : REPLICA_E_MISMATCH;
    write->source = write->offset;
    if (appends && write->offset != plan->size) {
        cover(&plan->moved, write->offset, write->end);
        write->end = plan->size + (write->end - write->offset);
        write->offset = plan->size;
    }
    if (write->kind == REPLICA_WRITE_TRUNCATE)
        plan->size = write->offset;
    else if (write->kind != REPLICA_WRITE_ZERO && write->end > plan->size)
        plan->size = write->end;
    return 0;
}

/* Truncations */

/* Their moved appends are copied last, so no later write may change a part of them. */
static int replay_write(struct replica_writes_plan *plan, struct replica_write write,
                        struct replica_writes *replayed)
{
    if (write.kind == REPLICA_WRITE_TRUNCATE && write.offset <= plan->moved.offset)
        plan->moved = (struct replica_write){0};
    const int rv = write.kind == REPLICA_WRITE_TRUNCATE && plan->moved.end > 0 ? REPLICA_E_MISMATCH
                                                                               : place(plan, &write);
    if (rv == 0 && write.source != write.offset) {
        write.kind = REPLICA_WRITE_THEIRS;
        cover(&plan->moved, write.offset, UINT64_MAX);
    }
    return rv != 0 ? rv : writes_push(replayed, write);
}

static uint64_t last_cut(const struct replica_writes_plan *plan)
{
    return plan->merged.items[plan->merged.n - 1].offset;
}

/* Their truncation has spared earlier commits, so it only limits the size. Errors: MISMATCH (the size depends on whether it
 * preceded ours). */
static int resolve_merged(const struct replica_writes_plan *plan, struct replica_write *truncation)
{
    truncation->offset = plan->size < truncation->end ? plan->size : truncation->end;
    return truncation->end < last_cut(plan) ? REPLICA_E_MISMATCH : 0;
}

/* `left` gets the parts of their version that outlive our truncations. */
static int replay(struct replica_writes_plan *plan, const struct replica_writes *cuts,
                  const struct replica_writes *theirs, struct replica_writes *left)
{
    struct replica_writes replayed = {0};
    int rv = 0;
    for (size_t i = 0, j = 0; rv == 0 && (i < cuts->n || j < theirs->n);) {
        const bool is_cut = j == theirs->n || (i < cuts->n && cuts->items[i].seq < theirs->items[j].seq &&
                                               !REPLICA_MUTANT(WRITES_TRUNCATE_UNSEEN));
        struct replica_write write = is_cut ? cuts->items[i++] : theirs->items[j++];
        if (!is_cut && write.kind == REPLICA_WRITE_TRUNCATE && write.end > write.offset)
            rv = resolve_merged(plan, &write);
        if (rv == 0)
            rv = replay_write(plan, write, &replayed);
    }
    if (rv == 0)
        rv = writes_reduce(&replayed, replayed.n, left);
    free(replayed.items);
    return rv;
}

static int compare_offsets(const void *a, const void *b)
{
    const struct replica_write *x = a, *y = b;
    return (x->offset > y->offset) - (x->offset < y->offset);
}

static int add_step(struct replica_writes_plan *plan, enum replica_write_kind kind, uint64_t offset,
                    uint64_t end)
{
    return writes_push(&plan->steps, (struct replica_write){.kind = kind, .offset = offset, .end = end});
}

/* Bytes that stay in place are not copied, so their data is not fetched. */
static int keep_only(struct replica_writes_plan *plan, struct replica_writes *left)
{
    uint64_t end = 0;
    int rv = 0;
    if (left->n > 1)
        qsort(left->items, left->n, sizeof *left->items, compare_offsets);
    for (size_t i = 0; rv == 0 && i < left->n; i++) {
        const struct replica_write *kept = &left->items[i];
        if (!has_bytes(kept) || kept->end <= end)
            continue;
        if (kept->offset > end)
            rv = add_step(plan, REPLICA_WRITE_ZERO, end, kept->offset);
        end = kept->end;
    }
    if (rv == 0)
        rv = add_step(plan, REPLICA_WRITE_TRUNCATE, end, end);
    for (size_t i = 0; rv == 0 && i < left->n; i++)
        if (left->items[i].kind == REPLICA_WRITE_THEIRS)
            rv = writes_push(&plan->steps, left->items[i]);
    return rv != 0 ? rv : add_step(plan, REPLICA_WRITE_EXTEND, 0, plan->size);
}

/* In a page that both sides have mapped, their stores cannot be told from the old bytes around them. */
static bool shares_old_page(const struct replica_writes *ours, const struct replica_writes *theirs,
                            uint64_t cut)
{
    struct replica_write mapped = {0};
    for (size_t i = 0; i < ours->n; i++)
        if (ours->items[i].kind == REPLICA_WRITE_MAPPED && ours->items[i].end > cut)
            cover(&mapped, ours->items[i].offset, ours->items[i].end);
    for (size_t i = 0; i < theirs->n; i++) {
        if (theirs->items[i].kind == REPLICA_WRITE_TRUNCATE && theirs->items[i].offset <= cut)
            break;
        if (theirs->items[i].kind == REPLICA_WRITE_MAPPED && overlap(&theirs->items[i], &mapped))
            return true;
    }
    return false;
}

static bool overwrites_all(const struct replica_writes *ours, uint64_t offset, uint64_t end)
{
    for (size_t i = 0; i < ours->n; i++)
        if (ours->items[i].kind == REPLICA_WRITE_DATA && ours->items[i].offset <= offset &&
            ours->items[i].end > offset)
            offset = ours->items[i].end;
    return offset >= end;
}

/* plan->merged has our truncations. Their writes need not be known if we have overwritten all that might be old. */
static int plan_truncations(struct replica_writes_plan *plan, const struct replica_writes *ours,
                            const struct replica_writes *theirs, uint64_t their_size)
{
    struct replica_writes left = {0};
    plan->cut = ours->items[0].offset;
    plan->size = 0;
    int rv = shares_old_page(ours, theirs, plan->cut) ? REPLICA_E_MISMATCH
                                                      : replay(plan, &plan->merged, theirs, &left);
    if (rv == 0) {
        rv = keep_only(plan, &left);
    } else if (rv == REPLICA_E_MISMATCH && their_size >= last_cut(plan) &&
               overwrites_all(ours, plan->cut, their_size)) {
        plan->size = their_size;
        rv = 0;
    }
    /* An op cannot say that bytes have moved, or at which version the file had the size of a truncation. */
    for (struct replica_write *cut = plan->merged.items; cut < plan->merged.items + plan->merged.n; cut++)
        cut->end = plan->moved.end > 0 || cut->offset > 0 ? UINT64_MAX : plan->size;
    plan->moved = (struct replica_write){0};
    free(left.items);
    return rv;
}

/* Their version is a leftover, which our writes replace. */
static int plan_replacement(struct replica_writes_plan *plan, uint64_t seq)
{
    const int rv =
        writes_push(&plan->merged, (struct replica_write){.kind = REPLICA_WRITE_TRUNCATE, .seq = seq});
    plan->cut = plan->size = 0;
    return rv != 0 ? rv : add_step(plan, REPLICA_WRITE_TRUNCATE, 0, 0);
}

/* Our other writes */

static int repeat_writes(struct replica_writes_plan *plan, const struct replica_writes *ours, size_t first)
{
    int rv = 0;
    for (size_t i = first; rv == 0 && i < ours->n; i++) {
        struct replica_write write = ours->items[i];
        rv = write.kind == REPLICA_WRITE_TRUNCATE ? REPLICA_E_AGAIN : place(plan, &write);
        if (rv == 0)
            rv = writes_push(&plan->merged, write);
        if (rv == 0 && write.kind != REPLICA_WRITE_CREATE)
            rv = writes_push(&plan->steps, write);
    }
    return rv;
}

int replica_writes_plan_begin(struct replica_writes_plan *plan, struct replica_writes *ours,
                              const struct replica_writes *theirs, uint64_t their_size)
{
    struct replica_writes left = {0};
    int rv = writes_reduce(ours, ours->n, &left);
    *plan = (struct replica_writes_plan){.cut = UINT64_MAX, .size = their_size};
    ours->sealed = ours->n;
    for (size_t i = 0; rv == 0 && i < left.n && left.items[i].kind == REPLICA_WRITE_TRUNCATE; i++)
        rv = writes_push(&plan->merged, left.items[i]);
    const size_t cuts_n = plan->merged.n;
    if (rv == 0 && cuts_n > 0)
        rv = plan_truncations(plan, &left, theirs, their_size);
    else if (rv == 0 && theirs->n > 0)
        rv = plan_replacement(plan, theirs->items[0].seq);
    if (rv == 0)
        rv = repeat_writes(plan, &left, cuts_n);
    free(left.items);
    return rv;
}

int replica_writes_plan_continue(struct replica_writes_plan *plan, struct replica_writes *ours)
{
    const int rv = repeat_writes(plan, ours, ours->sealed);
    ours->sealed = ours->n;
    return rv == REPLICA_E_MISMATCH ? REPLICA_E_AGAIN : rv;
}

void replica_writes_plan_finish(struct replica_writes_plan *plan, struct replica_writes *ours, uint64_t draft)
{
    for (size_t i = 0; i < plan->merged.n; i++)
        plan->merged.items[i].draft = draft;
    plan->merged.committed = ours->committed;
    free(ours->items);
    *ours = plan->merged;
    plan->merged = (struct replica_writes){0};
}

void replica_writes_plan_close(struct replica_writes_plan *plan)
{
    free(plan->steps.items);
    free(plan->merged.items);
}
