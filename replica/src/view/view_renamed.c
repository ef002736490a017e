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

static struct replica_path path_of(const struct arrival *arrival)
{
    return (struct replica_path){arrival->path, arrival->size};
}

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

static struct arrival *find_arrival(const struct replica_reconciliation *reconciliation, uint64_t key)
{
    return REPLICA_ITEM(replica_table_match(&reconciliation->arrivals, NULL, key), struct arrival, slot);
}

static int add_arrival(struct replica_reconciliation *reconciliation, uint64_t key, struct replica_path path)
{
    struct arrival *arrival = find_arrival(reconciliation, key);
    if (arrival != NULL) {
        /* An archive can give all directories of a tree one mtime. The top comes first, and the others are found through it. */
        arrival->is_ambiguous |= !replica_path_is_below(path, path_of(arrival));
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

    ++*indexing->reconciliation->step->reads;
    if (op->tombstone || op->target != REPLICA_TARGET_PATH)
        return 0;

    /* A view must not change what it cannot show. */
    if (!replica_path_is_below(op->path, view->info.options.sub) || replica_tag_is_reserved(op->path))
        return 0;
    return add_arrival(indexing->reconciliation, key_of(indexing->seq, &op->entry), op->path);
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

/* The key that the path's entry has had before that commit. Errors: NOTFOUND. */
static int read_key_before(const struct replica_reconciliation *reconciliation, uint64_t seq,
                           struct replica_path path, uint64_t *ret_key)
{
    const struct replica_target_name name = view_name_of(path);
    struct replica_version before = {0};

    int rv = view_sides_read_earlier(reconciliation, &name, seq - 1, &before);
    if (rv == 0 && before.tombstone)
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        *ret_key = key_of(seq, &before.entry);

    replica_version_close(&before);
    return rv;
}

/* Where an indexed commit has put the entry that the path had. Errors: NOTFOUND. */
static int find_destination(const struct replica_reconciliation *reconciliation, uint64_t seq,
                            struct replica_path path, struct replica_path *ret_path)
{
    uint64_t key, replaced_key;

    int rv = read_key_before(reconciliation, seq, path, &key);
    if (rv != 0)
        return rv;

    const struct arrival *arrival = find_arrival(reconciliation, key);
    if (arrival == NULL || arrival->is_ambiguous)
        return REPLICA_E_NOTFOUND;
    *ret_path = path_of(arrival);

    /* The commit may only have changed the attributes of an equal entry that was there already. */
    rv = read_key_before(reconciliation, seq, *ret_path, &replaced_key);
    if (rv == 0 && replaced_key == key)
        return REPLICA_E_NOTFOUND;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Replaces the first n bytes of the place by their destination, if the commit has written that path. Errors: NOTFOUND. */
static int move_prefix(const struct replica_reconciliation *reconciliation, uint64_t seq, size_t n,
                       struct view_renamed_place *place)
{
    const size_t rest_n = place->size - n;
    struct view_renamed_place moved = {.size = 0};
    struct replica_path destination;

    int rv = find_destination(reconciliation, seq, (struct replica_path){place->text, n}, &destination);
    if (rv != 0)
        return rv;

    moved.size = destination.size + rest_n;
    if (moved.size > REPLICA_PATH_MAX)
        return REPLICA_E_NOTFOUND;
    memcpy(moved.text, destination.text, destination.size);
    memcpy(moved.text + destination.size, place->text + n, rest_n);

    const struct replica_target_name name = view_renamed_name(&moved);
    struct replica_version version = {0};

    rv = view_sides_read_earlier(reconciliation, &name, seq, &version);
    if (rv == 0 && (version.tombstone || version.apply_seq != seq))
        rv = REPLICA_E_NOTFOUND;
    if (rv == 0)
        *place = moved;

    replica_version_close(&version);
    return rv;
}

/* A file that has moved with a directory may equal others, or may have been written too. So its directories are tried first, from
 * the top. Errors: NOTFOUND. */
static int follow_removal(struct replica_reconciliation *reconciliation, uint64_t seq,
                          struct view_renamed_place *place)
{
    int rv = index_commit(reconciliation, seq);
    if (rv != 0)
        return rv;

    rv = REPLICA_E_NOTFOUND;
    for (size_t n = 1; rv == REPLICA_E_NOTFOUND && n <= place->size; n++)
        if (n == place->size || place->text[n] == '/')
            rv = move_prefix(reconciliation, seq, n, place);
    return rv;
}

int view_renamed_find(struct replica_reconciliation *reconciliation, struct replica_path path,
                      struct view_renamed_place *ret_place, struct replica_version *ret_version)
{
    uint64_t followed_seq = 0;

    *ret_place = (struct view_renamed_place){.size = path.size};
    memcpy(ret_place->text, path.text, path.size);

    for (size_t i = 0; i < VIEW_VERSIONS_MAX; i++) {
        const struct replica_target_name name = view_renamed_name(ret_place);

        int rv = view_sides_read_theirs(reconciliation, &name, ret_version);
        if (rv != 0)
            return rv;
        if (!ret_version->tombstone && ret_version->entry.kind != REPLICA_KIND_LINK)
            return 0;
        if (!ret_version->tombstone) {
            ret_place->object = ret_version->entry.object;
            continue;
        }

        /* An object is never renamed. An earlier removal means that the history has expired. */
        if (name.target == REPLICA_TARGET_OBJECT || ret_version->apply_seq <= followed_seq)
            break;

        followed_seq = ret_version->apply_seq;
        rv = follow_removal(reconciliation, followed_seq, ret_place);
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
