/* What a disk does to the memory kv: a crash, a failure, damage; and a copy of what it holds. */
#include "io/kv/kv_memory_list.h"

#include <assert.h>

size_t replica_kv_memory_pending(const struct replica_kv *kv)
{
    return kv_memory_of(kv)->pending.n;
}

size_t replica_kv_memory_synced(const struct replica_kv *kv)
{
    return kv_memory_of(kv)->synced_n;
}

void replica_kv_memory_sync_first(struct replica_kv *kv, size_t n)
{
    struct memory *memory = kv_memory_of(kv);
    assert(n <= memory->pending.n);
    for (size_t i = 0; i < n; i++)
        kv_memory_free_pending(memory,
                               REPLICA_ITEM(replica_list_last(&memory->pending), struct pending, link));
    memory->synced_n += n;
}

void replica_kv_memory_crash(struct replica_kv *kv, size_t keep)
{
    struct memory *memory = kv_memory_of(kv);
    assert(keep <= memory->pending.n);
    assert(memory->cursors.n == 0); /* nobody reads across a loss of power */
    while (memory->pending.n > keep)
        kv_memory_undo_newest(memory);
    replica_kv_memory_sync_first(kv, memory->pending.n);
    memory->failed = false;
    memory->fail_code = 0;
}

void replica_kv_memory_fail_after(struct replica_kv *kv, size_t countdown, int code)
{
    struct memory *memory = kv_memory_of(kv);
    assert(code != 0);
    memory->fail_countdown = countdown;
    memory->fail_code = code;
}

bool replica_kv_memory_damage(struct replica_kv *kv, uint64_t draw)
{
    struct memory *memory = kv_memory_of(kv);
    struct node *node = memory->head->next[0];
    size_t n = 0;
    for (const struct node *at = node; at != NULL; at = at->next[0])
        n++;
    if (n == 0)
        return false;
    for (uint64_t before = draw % n; before > 0; before--)
        node = node->next[0];
    node->damaged = true;
    return true;
}

bool replica_kv_memory_is_damaged(const struct replica_kv *kv)
{
    return kv_memory_of(kv)->damaged;
}

int replica_kv_memory_copy(const struct replica_kv *kv, struct replica_kv **ret_copy)
{
    const struct memory *memory = kv_memory_of(kv);
    int rv = kv_memory_duplicate(memory, ret_copy);
    if (rv != 0)
        return rv;
    REPLICA_LIST_EACH (const struct pending, pending, &memory->pending, link)
        REPLICA_LIST_EACH (const struct undo, undo, &pending->undos, link)
            kv_memory_restore((struct memory *)*ret_copy, undo);
    return 0;
}

void replica_kv_memory_set_space(struct replica_kv *kv, struct replica_kv_memory_space space)
{
    kv_memory_of(kv)->space = space;
}
