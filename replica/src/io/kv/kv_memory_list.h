/* The inside of the memory kv: kv_memory.c is the map, kv_memory_disk.c what a disk does to it.
 *
 * The list always shows all that was written. Of each batch that no sync has covered yet, `pending` keeps
 * what its keys were before: a crash puts them back, the newest batch first, and a sync forgets the oldest of
 * them. */
#ifndef REPLICA_SRC_KV_MEMORY_LIST_H
#define REPLICA_SRC_KV_MEMORY_LIST_H

#include "replica/kv_memory.h"
#include "replica/list.h"

#define LEVELS 16 /* good for 4^16 keys at p = 1/4 */

struct node {
    uint8_t *key, *value;
    size_t key_n, value_n;
    bool damaged; /* reading it fails */
    struct node *next[];
};

/* What a key was before a batch touched it. */
struct undo {
    struct replica_link link;
    uint8_t *value; /* NULL: it was absent */
    size_t key_n, value_n;
    uint8_t key[];
};

struct pending {
    struct replica_link link;
    struct replica_list undos; /* newest first */
};

struct memory {
    struct replica_kv base;
    struct node *head; /* LEVELS pointers, no key */
    int height;        /* levels in use */
    uint64_t random;
    struct replica_list pending; /* newest first */
    size_t synced_n;             /* batches that have become durable so far */
    struct replica_list cursors; /* those that are open */
    struct replica_kv_memory_space space;
    size_t fail_countdown;
    int fail_code; /* 0: no failure is planned */
    bool failed;
    bool damaged; /* something damaged was read */
};

/* A cursor walks the live list until something is written under it; then it is given a copy of all as it was.
 */
struct cursor {
    struct replica_kv_cursor base;
    struct node *at;
    struct replica_link link;
    struct copied *copies; /* in order; NULL while it walks the list */
    size_t copies_n, copies_at;
    bool damaged; /* it came upon something damaged, and ended there */
};

struct copied {
    uint8_t *key, *value;
    size_t key_n, value_n;
    bool damaged;
};

/* The kv must be of this back end. */
struct memory *kv_memory_of(const struct replica_kv *kv);
/* Errors: NOMEM. */
int kv_memory_insert(struct memory *memory, const uint8_t *key, size_t key_n, const uint8_t *value, size_t n);
/* Another kv with all that this one shows, damage aside. Errors: NOMEM. */
int kv_memory_duplicate(const struct memory *memory, struct replica_kv **ret_copy);
/* Puts a key back to what it was; aborts without memory. */
void kv_memory_restore(struct memory *memory, const struct undo *undo);
void kv_memory_undo_newest(struct memory *memory);
void kv_memory_free_pending(struct memory *memory, struct pending *pending);

#endif
