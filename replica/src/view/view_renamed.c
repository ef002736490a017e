/* A commit does not say that it renames a file. It has a *departure* at one path and an *arrival* at another, whose entries have the
 * same data and mtime. That counts as a rename if the commit has no other such departure or arrival. The map is keyed by path, so each
 * commit that has to be searched is indexed once. */
#include "view/view_reconcile.h"

#include "replica/error.h"
#include "replica/tag.h"

#include <stdlib.h>
#include <string.h>

enum event_kind { EVENT_INDEXED, EVENT_DEPARTURE, EVENT_ARRIVAL };

struct event {
    struct replica_slot slot;
    bool is_ambiguous; /* The commit has the same event at another path. */
    size_t size;
    char path[];
};

static struct replica_path event_path(const struct event *event)
{
    return (struct replica_path){event->path, event->size};
}

/* A hash of what a rename keeps and a chmod does not change. 0 stands for no entry. */
static uint64_t fingerprint_of(const struct replica_entry *entry)
{
    const uint64_t hash = replica_table_hash(entry->kind, &entry->mtime_ns, sizeof entry->mtime_ns);
    if (entry->kind != REPLICA_KIND_FILE)
        return hash;

    const struct replica_content_id data = view_sides_data_id(entry);
    return replica_table_hash(hash, data.root, sizeof data.root);
}

static int read_fingerprint(const struct replica_reconciliation *reconciliation, uint64_t seq,
                            struct replica_path path, uint64_t *ret_fingerprint)
{
    const struct replica_target_name name = view_name_of(path);
    struct replica_version version = {0};

    const int rv = view_sides_read_earlier(reconciliation, &name, seq, &version);
    *ret_fingerprint = rv != 0 || version.tombstone ? 0 : fingerprint_of(&version.entry);
    replica_version_close(&version);
    return rv;
}

/* The index */

static uint64_t event_key(enum event_kind kind, uint64_t seq, uint64_t fingerprint)
{
    const uint64_t words[] = {kind, seq, fingerprint};
    return replica_table_hash(0, words, sizeof words);
}

static struct event *find_event(const struct replica_reconciliation *reconciliation, uint64_t key)
{
    return REPLICA_ITEM(replica_table_match(&reconciliation->renames, NULL, key), struct event, slot);
}

static int add_event(struct replica_reconciliation *reconciliation, uint64_t key, struct replica_path path)
{
    struct event *event = find_event(reconciliation, key);
    if (event != NULL) {
        /* An archive can give all directories of a tree one mtime. The top comes first, and the others are found through it. */
        event->is_ambiguous |= !replica_path_is_below(path, event_path(event));
        return 0;
    }

    event = calloc(1, sizeof *event + path.size);
    if (event == NULL || replica_table_add(&reconciliation->renames, &event->slot, key) != 0) {
        free(event);
        return REPLICA_E_NOMEM;
    }

    event->size = path.size;
    memcpy(event->path, path.text, path.size);
    return 0;
}

struct indexing {
    struct replica_reconciliation *reconciliation;
    uint64_t seq;
};

static int index_op(void *context, const struct replica_op *op)
{
    const struct indexing *indexing = context;
    struct replica_reconciliation *reconciliation = indexing->reconciliation;
    uint64_t before = 0;

    if (op->target != REPLICA_TARGET_PATH || replica_tag_is_reserved(op->path))
        return 0;

    const uint64_t after = op->tombstone ? 0 : fingerprint_of(&op->entry);
    int rv = read_fingerprint(reconciliation, indexing->seq - 1, op->path, &before);
    if (rv != 0 || before == after)
        return rv;

    if (before != 0)
        rv = add_event(reconciliation, event_key(EVENT_DEPARTURE, indexing->seq, before), op->path);
    if (rv == 0 && after != 0)
        rv = add_event(reconciliation, event_key(EVENT_ARRIVAL, indexing->seq, after), op->path);
    return rv;
}

static int index_commit(struct replica_reconciliation *reconciliation, uint64_t seq)
{
    struct indexing indexing = {.reconciliation = reconciliation, .seq = seq};
    const uint64_t key = event_key(EVENT_INDEXED, seq, 0);

    if (find_event(reconciliation, key) != NULL)
        return 0;

    const int rv = replica_volume_each_op(reconciliation->step->volume, seq, index_op, &indexing);
    if (rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM)
        return rv;

    /* After any other error, the log no longer has the commit or its ops. */
    return add_event(reconciliation, key, (struct replica_path){"", 0});
}

/* Following a path */

/* Where an indexed commit has put the entry that the path had. Errors: NOTFOUND. */
static int find_destination(const struct replica_reconciliation *reconciliation, uint64_t seq,
                            struct replica_path path, struct replica_path *ret_path)
{
    uint64_t fingerprint;

    const int rv = read_fingerprint(reconciliation, seq - 1, path, &fingerprint);
    if (rv != 0)
        return rv;

    const struct event *departure = find_event(reconciliation, event_key(EVENT_DEPARTURE, seq, fingerprint));
    const struct event *arrival = find_event(reconciliation, event_key(EVENT_ARRIVAL, seq, fingerprint));
    if (departure == NULL || arrival == NULL || departure->is_ambiguous || arrival->is_ambiguous)
        return REPLICA_E_NOTFOUND;
    if (replica_bytes_compare(departure->path, departure->size, path.text, path.size) != 0)
        return REPLICA_E_NOTFOUND;

    *ret_path = event_path(arrival);
    return 0;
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

    /* A view must not change what it cannot show. */
    if (!replica_path_is_below(name.path, reconciliation->step->view->info.options.sub))
        return REPLICA_E_NOTFOUND;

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
    REPLICA_TABLE_EACH (struct event, event, &reconciliation->renames, slot)
        free(event);
    replica_table_close(&reconciliation->renames);
}
