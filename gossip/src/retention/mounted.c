#include "retention/mounted.h"

#include "replica/array.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_replaced.h"
#include "replica/view_unseen.h"
#include "retention/retention.h"
#include "volume/replication/trim.h"

#include <stdlib.h>

#define REVIEW_MS 1000
#define STEP_MS   20 /* between the pieces of a search, so that commits are applied in between */

/* The search itself takes time, and this node may apply a commit later than the voters. */
#define SEARCHES_PER_RETENTION 4

/* Of one mount, and of all together. The other half of the node's leases is left to open files. */
#define FILES_MAX (OPENED_LEASES_MAX * LEASE_FILES_MAX / 2)

struct replaced_files {
    struct replica_content_id *items;
    size_t n, capacity;
    size_t excess; /* that did not fit */
};

struct mounted_view {
    struct replica_link link;
    struct replica_slot slot;
    struct replica_id id, volume;
    uint64_t snapshot, purges_n; /* as of the last review */
    uint32_t patience_s;
    bool is_live; /* The last review has found it. */

    uint64_t search_ms;    /* when the next search is due */
    uint64_t searched_seq; /* the volume's place when the last one began */
    bool is_searching;
    struct replica_view_replaced_walk walk;
    struct replaced_files known, found; /* by the last complete search, and by the one under way */
};

static void clear_files(struct replaced_files *files)
{
    free(files->items);
    *files = (struct replaced_files){0};
}

static void forget_files(struct mounted_view *entry)
{
    entry->is_searching = false;
    entry->searched_seq = 0;
    replica_view_replaced_close(&entry->walk);
    clear_files(&entry->known);
    clear_files(&entry->found);
}

static void remove_entry(struct retention_mounted *mounted, struct mounted_view *entry)
{
    forget_files(entry);
    replica_list_remove(&mounted->views, &entry->link);
    replica_table_remove(&mounted->by_id, &entry->slot);
    free(entry);
}

/* The voters may have other options than this node. Unless the volume has a retention of its own, though, none of them lets
 * a version expire before `history_min_ms`. */
static uint64_t search_period_ms(const struct gossip_retention *retention,
                                 const struct attached_volume *attached)
{
    const uint64_t own_ms = trim_retention(retention->replication, attached).min_ms;
    const uint64_t shortest_ms =
        replica_min(own_ms > 0 ? own_ms : TRIM_NO_HISTORY_MS, retention->replication->options.history_min_ms);

    return shortest_ms / SEARCHES_PER_RETENTION;
}

/* Following the mounts */

/* A new entry is due at once: after a restart, the leases of the node's last life are about to run out. NULL: no memory. */
static struct mounted_view *find_or_add_entry(struct retention_mounted *mounted,
                                              const struct replica_view_options *options)
{
    const uint64_t hash = replica_table_hash(0, &options->id, sizeof options->id);

    REPLICA_TABLE_MATCHES (struct mounted_view, entry, &mounted->by_id, slot, hash)
        if (replica_id_equal(&entry->id, &options->id))
            return entry;

    struct mounted_view *entry = malloc(sizeof *entry);
    if (entry == NULL)
        return NULL;
    *entry =
        (struct mounted_view){.id = options->id, .volume = options->volume, .snapshot = options->snapshot};
    if (replica_table_add(&mounted->by_id, &entry->slot, hash) != 0) {
        free(entry);
        return NULL;
    }
    replica_list_append(&mounted->views, &entry->link);
    return entry;
}

/* Commits never change a cut, so its files may have been replaced before it was opened. */
static bool may_show_replaced(const struct replica_view *view, const struct attached_volume *attached)
{
    return replica_view_is_cut(&replica_view_info(view)->options) ||
           replica_view_unseen_commits(view, attached->volume) > 0;
}

static void review_entry(const struct gossip_retention *retention, struct mounted_view *entry,
                         const struct replica_view *view, const struct attached_volume *attached,
                         uint64_t now_ms)
{
    const uint64_t applied_seq = replica_volume_state(attached->volume)->applied_seq;
    const uint64_t snapshot = replica_view_info(view)->options.snapshot;
    const uint64_t period_ms = search_period_ms(retention, attached);

    /* After a reload, the view shows only files that were current a moment ago. */
    if (snapshot != entry->snapshot && !REPLICA_MUTANT(MOUNT_LEASES_OUTLAST_RELOAD)) {
        forget_files(entry);
        entry->snapshot = snapshot;
        entry->search_ms = now_ms + period_ms;
    }

    /* A purge has removed files from the view, and this node must not go on fetching or leasing them. */
    const uint64_t purges_n = replica_purge_state(attached->volume)->records_n;
    if (purges_n != entry->purges_n) {
        entry->purges_n = purges_n;
        entry->searched_seq = 0;
        entry->search_ms = now_ms;
    }

    /* The retention may have been shortened since the last search. */
    entry->search_ms = replica_min(entry->search_ms, now_ms + period_ms);
    if (entry->is_searching || now_ms < entry->search_ms || applied_seq == entry->searched_seq ||
        !may_show_replaced(view, attached))
        return;

    entry->is_searching = true;
    entry->searched_seq = applied_seq;
    entry->search_ms = now_ms + period_ms;
}

static void review_views(struct gossip_retention *retention, uint64_t now_ms)
{
    struct retention_mounted *mounted = &retention->mounted;

    REPLICA_LIST_EACH (struct mounted_view, entry, &mounted->views, link)
        entry->is_live = false;

    for (size_t i = 0; i < replica_view_table_count(retention->views); i++) {
        const struct replica_view *view = replica_view_table_at(retention->views, i);
        const struct replica_view_options *options = &replica_view_info(view)->options;
        const struct attached_volume *attached = attached_volume_find(retention->table, &options->volume);
        uint32_t patience_s;

        /* A shared mount catches up before each call, and so never reads its old snapshot. */
        if (attached == NULL || (options->flags & (REPLICA_VIEW_SHARED | REPLICA_VIEW_RESCUE)) != 0 ||
            !mounted->is_mounted(mounted->context, &options->id, &patience_s))
            continue;

        struct mounted_view *entry = find_or_add_entry(mounted, options);
        if (entry == NULL)
            continue;
        entry->is_live = true;
        entry->patience_s = patience_s;
        review_entry(retention, entry, view, attached, now_ms);
    }

    REPLICA_LIST_EACH (struct mounted_view, entry, &mounted->views, link)
        if (!entry->is_live)
            remove_entry(mounted, entry);
}

/* Searching */

static void add_found(void *context, const struct replica_content_id *content)
{
    struct replaced_files *found = context;

    if (found->n == FILES_MAX ||
        replica_grow(&found->items, found->n, &found->capacity, sizeof *content) != 0)
        found->excess++;
    else
        found->items[found->n++] = *content;
}

static int continue_search(struct gossip_retention *retention, struct mounted_view *entry,
                           struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(retention->views, &entry->id);
    const struct attached_volume *attached = attached_volume_find(retention->table, &entry->volume);

    if (view == NULL || attached == NULL) {
        remove_entry(&retention->mounted, entry);
        return 0;
    }

    const int rv =
        replica_view_replaced_walk(&entry->walk, view, replica_volume_map(attached->volume),
                                   GOSSIP_STEP_READS_MAX / 2, &update->reads, add_found, &entry->found);
    if (rv != 0)
        return rv == REPLICA_E_AGAIN ? 0 : rv;

    clear_files(&entry->known);
    entry->known = entry->found;
    entry->found = (struct replaced_files){0};
    entry->is_searching = false;
    replica_view_replaced_close(&entry->walk);
    return 0;
}

static struct mounted_view *first_searching(const struct retention_mounted *mounted)
{
    REPLICA_LIST_EACH (struct mounted_view, entry, &mounted->views, link)
        if (entry->is_searching)
            return entry;
    return NULL;
}

/* An idle node needs no timer of its own for the reviews, because membership has one. */
int retention_mounted_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update)
{
    struct retention_mounted *mounted = &retention->mounted;

    if (mounted->is_mounted == NULL)
        return 0;
    if (now_ms >= mounted->review_ms) {
        mounted->review_ms = now_ms + REVIEW_MS;
        review_views(retention, now_ms);
    }

    struct mounted_view *entry = first_searching(mounted);
    if (entry == NULL)
        return 0;
    if (now_ms < mounted->step_ms) {
        gossip_update_wake(update, mounted->step_ms);
        return 0;
    }
    mounted->step_ms = now_ms + STEP_MS;
    gossip_update_wake(update, mounted->step_ms);

    /* While a map is being rebuilt or fetched, it lacks current files, and all of them would seem replaced. */
    if (!retention_kept_is_known(retention))
        return 0;

    /* The searches take turns, so that a large mount does not delay a small one beyond its retention. */
    replica_list_remove(&mounted->views, &entry->link);
    replica_list_append(&mounted->views, &entry->link);
    return continue_search(retention, entry, update);
}

/* Listing */

struct listing {
    gossip_open_file_fn *visit;
    void *context;
    size_t n, excess;
};

static void list_files(struct listing *listing, const struct mounted_view *entry,
                       const struct replaced_files *files)
{
    const size_t n = replica_min(files->n, FILES_MAX - listing->n);
    struct gossip_open_file file = {.volume = entry->volume, .patience_s = entry->patience_s, .yields = true};

    for (size_t i = 0; i < n; i++) {
        file.content = files->items[i];
        listing->visit(listing->context, &file);
    }
    listing->n += n;
    listing->excess += files->excess + (files->n - n);
}

size_t retention_mounted_list(const struct retention_mounted *mounted, gossip_open_file_fn *visit,
                              void *context)
{
    struct listing listing = {.visit = visit, .context = context};

    REPLICA_LIST_EACH (const struct mounted_view, entry, &mounted->views, link)
        list_files(&listing, entry, &entry->known);
    return listing.excess;
}

void retention_mounted_close(struct retention_mounted *mounted)
{
    REPLICA_LIST_EACH (struct mounted_view, entry, &mounted->views, link)
        remove_entry(mounted, entry);
    replica_table_close(&mounted->by_id);
}
