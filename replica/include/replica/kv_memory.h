/* The memory back end of kv, with the crash model of a disk: batches since the last sync are pending, and a
 * crash loses any suffix of them. Pure. */
#ifndef REPLICA_KV_MEMORY_H
#define REPLICA_KV_MEMORY_H

#include "replica/kv.h"
#include "replica/space_reserve.h"

/* Errors: NOMEM. */
int replica_kv_memory_new(struct replica_kv **ret_kv);

/* How many batches were written since the last sync. */
size_t replica_kv_memory_pending(const struct replica_kv *kv);
/* How many batches have become durable so far. */
size_t replica_kv_memory_synced(const struct replica_kv *kv);

/* The oldest n pending batches are durable, as by a sync that began when they were the only ones. n ≤
 * pending. */
void replica_kv_memory_sync_first(struct replica_kv *kv, size_t n);

/* Power is lost: the first `keep` pending batches survive, all later ones never happened (a torn batch is
 * detected by its checksum, so it is lost whole). keep ≤ pending. Also clears a failure. */
void replica_kv_memory_crash(struct replica_kv *kv, size_t keep);

/* The next write or sync, whichever comes first after `countdown` further successful ones, fails with
 * `code`. */
void replica_kv_memory_fail_after(struct replica_kv *kv, size_t countdown, int code);

/* Damages the record of one key, which `draw` (any number) picks: its checksum shows it to whoever reads it,
 * as CORRUPT, until it is written anew. False: there is no key. */
bool replica_kv_memory_damage(struct replica_kv *kv, uint64_t draw);
/* Whether somebody came upon damage. */
bool replica_kv_memory_is_damaged(const struct replica_kv *kv);

/* A copy of what is durable; damage is left behind. Errors: NOMEM. */
int replica_kv_memory_copy(const struct replica_kv *kv, struct replica_kv **ret_copy);

/* The disk below a memory kv, for tests of a full disk. */
struct replica_kv_memory_space {
    const struct replica_space_reserve *reserve;
    int (*take)(void *context, uint64_t bytes); /* before each batch; an error fails the write */
    void *context;
};
void replica_kv_memory_set_space(struct replica_kv *kv, struct replica_kv_memory_space space);

#endif
