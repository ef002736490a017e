/* A commit does not say that it renames a file. It removes one name, and writes an *arrival* at another: an entry with the same data
 * and mtime. The map is keyed by path, so each commit that has to be searched is indexed once. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <stdlib.h>
#include <string.h>

struct arrival {
    struct replica_slot slot;
    bool is_ambiguous; /* The commit has written several such entries. */
    size_t size;
    char path[];
};

/* With a NULL entry, the key marks the commit as indexed. */
static uint64_t key_of(uint64_t seq, const struct replica_entry *entry)
{
    if (entry == NULL)
        return replica_table_hash(0, &seq, sizeof seq);

    const uint64_t words[] = {seq, entry->kind, (uint64_t)entry->mtime_ns};
    const uint64_t key = replica_table_hash(0, words, sizeof words);
    if (entry->kind != REPLICA_KIND_FILE)
        return key;

    const struct replica_content_id data = view_sides_data_id(entry);
    return replica_table_hash(key, data.root, sizeof data.root);
}

/* The files of a renamed directory keep their names, which tells equal ones apart. */
static uint64_t key_with_name(uint64_t key, struct replica_path path)
{
    struct replica_path parent, name;

    replica_path_split(path, &parent, &name);
    return replica_table_hash(key, name.text, name.size);
}

static struct arrival *find_arrival(const struct replica_reconciliation *reconciliation, uint64_t key)
{
    return REPLICA_ITEM(replica_table_match(&reconciliation->arrivals, NULL, key), struct arrival, slot);
}

static int add_arrival(struct replica_reconciliation *reconciliation, uint64_t key, struct replica_path path)
{
    struct arrival *arrival = find_arrival(reconciliation, key);
    if (arrival != NULL) {
        arrival->is_ambiguous = true;
        return 0;
    }

    arrival = calloc(1, sizeof *arrival + path.size);
    if (arrival == NULL || replica_table_add(&reconciliation->arrivals, &arrival->slot, key) != 0) {
        free(arrival);
        return REPLICA_E_NOMEM;
    }

    arrival->size = path.size;
    memcpy(arrival->path, path.text, path.size);
    return 0;
}

struct indexing {
    struct replica_reconciliation *reconciliation;
    uint64_t seq;
};

static int index_op(void *context, const struct replica_op *op)
{
    const struct indexing *indexing = context;
    const struct replica_view *view = indexing->reconciliation->step->view;

    if (op->tombstone || op->target != REPLICA_TARGET_PATH)
        return 0;

    /* A view must not change what it cannot show. */
    if (!replica_path_is_below(op->path, view->info.options.sub) || replica_tag_is_reserved(op->path))
        return 0;

    const uint64_t key = key_of(indexing->seq, &op->entry);
    const int rv = add_arrival(indexing->reconciliation, key, op->path);
    return rv != 0 ? rv : add_arrival(indexing->reconciliation, key_with_name(key, op->path), op->path);
}

static int index_commit(struct replica_reconciliation *reconciliation, uint64_t seq)
{
    struct indexing indexing = {.reconciliation = reconciliation, .seq = seq};

    if (find_arrival(reconciliation, key_of(seq, NULL)) != NULL)
        return 0;

    const int rv = replica_volume_each_op(reconciliation->step->volume, seq, index_op, &indexing);
    if (rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM)
        return rv;

    /* After any other error, the log no longer has the commit or its ops. */
    return add_arrival(reconciliation, key_of(seq, NULL), (struct replica_path){"", 0});
}

/* Replaces the path by the one to which the commit at that place has moved its entry. Errors: NOTFOUND. */
static int follow_removal(struct replica_reconciliation *reconciliation, uint64_t seq,
                          struct replica_path *path)
{
    const struct replica_target_name name = view_name_of(*path);
    const struct arrival *arrival = NULL;
    struct replica_version removed = {0};

    int rv = view_sides_read_earlier(reconciliation, &name, seq - 1, &removed);
    if (rv == 0 && !removed.tombstone) {
        rv = index_commit(reconciliation, seq);

        const uint64_t key = key_of(seq, &removed.entry);
        arrival = find_arrival(reconciliation, key_with_name(key, *path));
        if (arrival == NULL)
            arrival = find_arrival(reconciliation, key);
    }

    replica_version_close(&removed);
    if (rv != 0)
        return rv;
    if (arrival == NULL || arrival->is_ambiguous)
        return REPLICA_E_NOTFOUND;

    *path = (struct replica_path){arrival->path, arrival->size};
    return 0;
}

int view_renamed_find(struct replica_reconciliation *reconciliation, struct replica_path path,
                      struct replica_path *ret_path, struct replica_version *ret_version)
{
    uint64_t followed_seq = 0;

    for (size_t i = 0; i < VIEW_VERSIONS_MAX; i++) {
        const struct replica_target_name name = view_name_of(path);

        int rv = view_sides_read_theirs(reconciliation, &name, ret_version);
        if (rv != 0 || !ret_version->tombstone) {
            *ret_path = path;
            return rv;
        }

        /* The arrival has lost against a removal that was applied before it, or the history has expired. */
        if (ret_version->apply_seq <= followed_seq)
            break;

        followed_seq = ret_version->apply_seq;
        rv = follow_removal(reconciliation, followed_seq, &path);
        if (rv != 0)
            return rv;
    }
    return REPLICA_E_NOTFOUND;
}

void view_renamed_forget(struct replica_reconciliation *reconciliation)
{
    REPLICA_TABLE_EACH (struct arrival, arrival, &reconciliation->arrivals, slot)
        free(arrival);
    replica_table_close(&reconciliation->arrivals);
}
