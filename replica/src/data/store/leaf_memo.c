/*   hashed ──▸ waiting ──an upload finds it──▸ found
 *
 * Both lists drop their oldest entry when they are full. An entry takes about 600 bytes. */
#include "replica/leaf_memo.h"

#include "data/store/files.h"
#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>

/* A program may write 32 GiB ahead of the uploads. That takes 19 MiB. */
#define WAITING_MAX 32768
/* This limit holds until the first lookup, so that a node without a bucket spends next to no memory. */
#define WAITING_UNUSED_MAX 1024
/* An upload looks a chunk up again for its PUT, and after a failure. This covers the objects in flight. */
#define FOUND_MAX 4096

struct entry {
    struct replica_slot slot;
    struct replica_link link;
    struct replica_list *list;
    struct replica_hash id;
    struct replica_leaf_ids leaves;
};

struct replica_leaf_memo {
    pthread_mutex_t lock;
    struct replica_table entries;
    struct replica_list waiting, found; /* the oldest first */
    size_t waiting_max;
};

int replica_leaf_memo_new(struct replica_leaf_memo **ret_memo)
{
    struct replica_leaf_memo *memo = malloc(sizeof *memo);

    if (memo == NULL)
        return REPLICA_E_NOMEM;

    *memo = (struct replica_leaf_memo){.lock = PTHREAD_MUTEX_INITIALIZER, .waiting_max = WAITING_UNUSED_MAX};
    *ret_memo = memo;
    return 0;
}

static void trim_list(struct replica_leaf_memo *memo, struct replica_list *list, size_t max)
{
    while (list->n > max) {
        struct entry *oldest = REPLICA_ITEM(replica_list_pop(list), struct entry, link);
        assert(oldest->list == list);

        replica_table_remove(&memo->entries, &oldest->slot);
        free(oldest);
    }
}

void replica_leaf_memo_destroy(struct replica_leaf_memo **memo)
{
    struct replica_leaf_memo *gone = *memo;

    if (gone == NULL)
        return;

    trim_list(gone, &gone->waiting, 0);
    trim_list(gone, &gone->found, 0);
    replica_table_close(&gone->entries);
    pthread_mutex_destroy(&gone->lock);
    free(gone);
    *memo = NULL;
}

struct replica_leaf_memo *replica_leaf_memo_of(struct replica_contents *contents)
{
    return files_of(contents)->leaf_memo;
}

static struct entry *find_entry(const struct replica_leaf_memo *memo, const struct replica_hash *id)
{
    REPLICA_TABLE_MATCHES (struct entry, entry, &memo->entries, slot, replica_u64_decode(id->bytes))
        if (memcmp(&entry->id, id, sizeof *id) == 0)
            return entry;
    return NULL;
}

/* NULL: there is no memory, and the upload will hash the chunk again. */
static struct entry *add_entry(struct replica_leaf_memo *memo, const struct replica_hash *id,
                               const struct replica_leaf_ids *leaves)
{
    struct entry *entry = malloc(sizeof *entry);

    if (entry == NULL)
        return NULL;

    *entry = (struct entry){.list = &memo->waiting, .id = *id, .leaves = *leaves};
    if (replica_table_add(&memo->entries, &entry->slot, replica_u64_decode(id->bytes)) != 0) {
        free(entry);
        return NULL;
    }
    return entry;
}

static void move_entry(struct replica_leaf_memo *memo, struct entry *entry, struct replica_list *list)
{
    replica_list_remove(entry->list, &entry->link);
    replica_list_append(list, &entry->link);
    entry->list = list;

    trim_list(memo, &memo->waiting, memo->waiting_max);
    trim_list(memo, &memo->found, FOUND_MAX);
}

void replica_leaf_memo_hash(struct replica_leaf_memo *memo, const void *data, size_t n,
                            struct replica_hash *ret_id, struct replica_leaf_ids *ret_leaves)
{
    struct replica_leaf_ids leaves = {0};

    replica_merkle_fold(leaves.ids, replica_merkle_leaves(data, n, leaves.ids), ret_id);
    if (ret_leaves != NULL)
        *ret_leaves = leaves;

    pthread_mutex_lock(&memo->lock);
    struct entry *entry = find_entry(memo, ret_id);
    if (entry == NULL)
        entry = add_entry(memo, ret_id, &leaves);
    if (entry != NULL)
        move_entry(memo, entry, ret_leaves != NULL ? &memo->found : &memo->waiting);
    pthread_mutex_unlock(&memo->lock);
}

bool replica_leaf_memo_find(struct replica_leaf_memo *memo, const struct replica_hash *id,
                            struct replica_leaf_ids *ret_leaves)
{
    pthread_mutex_lock(&memo->lock);
    memo->waiting_max = WAITING_MAX;

    struct entry *entry = find_entry(memo, id);
    if (entry != NULL) {
        *ret_leaves = entry->leaves;
        move_entry(memo, entry, &memo->found);
    }
    pthread_mutex_unlock(&memo->lock);

    return entry != NULL;
}
