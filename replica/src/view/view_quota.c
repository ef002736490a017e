/* What a view's changes add to the usage of its volume. */
#include "replica/view_quota.h"

#include "replica/error.h"
#include "replica/number.h"
#include "replica/quota.h"
#include "view/view_unfinished.h"

#include <assert.h>

void replica_view_quota_set_hook(struct replica_views *views, struct replica_view_quota_hook *hook)
{
    views->quota_hook = hook;
}

/* Returns the replica, or NULL if no quota applies. A read-only view commits nothing, even if it takes changes. */
static const struct replica_volume *find_quota(const struct replica_view *view, uint64_t *ret_quota)
{
    const struct replica_views *views = view->views;
    struct replica_limits limits;

    if (views->find_limits == NULL || (view->info.options.flags & REPLICA_VIEW_READ_ONLY) != 0)
        return NULL;

    const struct replica_volume *volume =
        views->find_limits(views->limits_context, &view->info.options.volume, &limits);
    if (volume == NULL || limits.quota == 0 || replica_volume_state(volume)->map_lost)
        return NULL;

    *ret_quota = limits.quota;
    return volume;
}

bool replica_view_quota_find(const struct replica_view *view, struct replica_view_quota *ret_quota)
{
    uint64_t quota;
    const struct replica_volume *volume = find_quota(view, &quota);
    if (volume == NULL)
        return false;

    *ret_quota =
        (struct replica_view_quota){.quota = quota,
                                    .usage = replica_quota_usage(volume),
                                    .changes = view->limit.changes + view->generations.newest + view->undone +
                                               replica_volume_state(volume)->applied_seq};
    return true;
}

static uint64_t measure(const struct replica_view *view, const struct replica_entry *entry)
{
    struct replica_view_quota_hook *hook = view->views->quota_hook;

    if (entry->kind != REPLICA_KIND_FILE)
        return 0;
    return entry->blob.kind == REPLICA_BLOB_DRAFT ? hook->measure(hook, entry->blob.draft) : entry->size;
}

int view_quota_admit(struct replica_view *view, const struct replica_entry *entry,
                     const struct replica_entry *replaced)
{
    struct replica_view_quota_hook *hook = view->views->quota_hook;
    uint64_t quota;

    if (hook == NULL || view->limit.is_waived || find_quota(view, &quota) == NULL)
        return 0;

    const uint64_t after = replica_quota_of_size(measure(view, entry));
    const uint64_t before = replaced == NULL ? 0 : replica_quota_of_size(measure(view, replaced));
    return after > before ? hook->admit(hook, view, after - before) : 0;
}

/* Counting */

struct counting {
    struct replica_view *view;
    const struct replica_volume *volume;
    bool has_base;    /* The records are compared with the applied state. Otherwise only their files count. */
    bool withholds;   /* The trailing removals and the unfinished files count as what lies beneath them. */
    uint64_t pending; /* the first generation that the replica has not applied */
    int64_t usage;

    /* If it withholds: */
    uint64_t largest_removed; /* the usage of the largest file whose removal is trailing */
    uint64_t generation;      /* of the last record */
    int64_t later_growth; /* from the generation of the first such removal on, except at the removed paths */
};

static uint64_t usage_of(const struct replica_view *view, const struct replica_target_name *name,
                         struct view_record *record)
{
    if (record->tombstone)
        return 0;
    record->entry.size = measure(view, &record->entry);

    /* What a program writes beside such files counts until it is committed. Otherwise its writes would have no limit. */
    if (record->generation > view->generations.last[VIEW_SET_ASIDE] && replica_quota_is_set_aside(name))
        return replica_quota_of_size(record->entry.size);
    return replica_quota_of_entry(name, &record->entry);
}

static bool is_withheld(const struct replica_view *view, const struct view_record *record)
{
    return view_removals_is_trailing(view, record) || view_unfinished_is_marked(view, record);
}

static int count_applied(const struct counting *counting, const struct replica_target_name *name,
                         uint64_t *ret_usage)
{
    size_t reads = 0;
    return replica_quota_of_target(replica_volume_map(counting->volume), name,
                                   replica_volume_state(counting->volume)->applied_seq, &reads, ret_usage);
}

static int count_grafted(const struct counting *counting, struct view_graft *graft,
                         const struct replica_target_name *name, uint64_t *ret_usage)
{
    struct view_record derived = {0};

    const int rv = view_graft_get(counting->view, graft, name->path, &derived);
    if (rv == 0)
        *ret_usage = usage_of(counting->view, name, &derived);

    view_record_close(&derived);
    return rv;
}

/* The generations in which a path's records replace each other. A graft over the path begins a new span, because it has taken
 * the earlier file elsewhere, where that still counts. */
struct span {
    uint64_t low, high;       /* both inclusive, unlike the floor of view_record_newest */
    struct view_graft *graft; /* It lies beneath the span. NULL: the applied state does. */
};

static struct span find_span(const struct counting *counting, const struct replica_target_name *name,
                             uint64_t generation)
{
    struct span span = {.low = counting->pending, .high = counting->view->generations.newest};
    struct replica_path dir, last;

    if (!counting->has_base || name->target != REPLICA_TARGET_PATH || name->path.size == 0)
        return span;
    replica_path_split(name->path, &dir, &last);

    const struct view_graft *next = view_graft_first(counting->view, generation + 1, UINT64_MAX, &dir);
    if (next != NULL)
        span.high = next->generation - 1;

    struct view_graft *previous = view_graft_over_at(counting->view, dir, generation);
    if (previous != NULL && previous->generation >= counting->pending) {
        span.low = previous->generation;
        span.graft = previous;
    }
    return span;
}

static int count_beneath(const struct counting *counting, const struct span *span,
                         const struct replica_target_name *name, uint64_t *ret_usage)
{
    if (span->graft != NULL)
        return count_grafted(counting, span->graft, name, ret_usage);
    return count_applied(counting, name, ret_usage);
}

/* A target counts where the walk meets the newest record of a span. */
static int count_record(const struct replica_target_name *name, uint64_t generation, void *context)
{
    struct counting *counting = context;
    const struct replica_view *view = counting->view;
    const struct span span = find_span(counting, name, generation);
    struct view_record record = {0};
    struct map_key overlay;
    uint64_t before = 0;

    view_record_key(view, name, &overlay);
    int rv = view_record_newest(view, &overlay, generation - 1, span.high, &record);
    const bool is_newest = rv == 0 && record.generation == generation;

    while (is_newest && rv == 0 && counting->withholds && is_withheld(view, &record))
        rv = view_record_newest(view, &overlay, span.low - 1, record.generation - 1, &record);

    if (is_newest && rv == 0 && counting->has_base)
        rv = count_beneath(counting, &span, name, &before);

    /* Without a base, a directory may be an old one, or only hold files while they are written. */
    const bool is_counted = counting->has_base || record.entry.kind != REPLICA_KIND_DIRECTORY;
    if (is_newest && rv == 0 && is_counted)
        counting->usage += (int64_t)usage_of(view, name, &record) - (int64_t)before;

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv; /* The record is staged or withheld, so it changes nothing. */
}

/* Counts the record, and weighs it against the trailing removals. The walk visits the generations in ascending order. */
static int weigh_record(const struct replica_target_name *name, uint64_t generation, void *context)
{
    struct counting *counting = context;
    const int64_t before = counting->usage;
    struct view_record record = {0};
    uint64_t beneath = 0;

    /* A refusal begins a generation, so the saves that came before it do not count. */
    if (counting->largest_removed == 0 && generation != counting->generation)
        counting->later_growth = 0;
    counting->generation = generation;

    int rv = count_record(name, generation, counting);
    const int64_t growth = counting->usage - before;
    if (rv == 0)
        rv = view_record_find(counting->view, name, &record);

    if (rv == 0 && record.generation == generation && view_removals_is_trailing(counting->view, &record)) {
        const struct span span = find_span(counting, name, generation);

        /* The removal is withheld, so the growth is that of the file which it removes, over what lies beneath the span. */
        rv = count_beneath(counting, &span, name, &beneath);
        const int64_t removed = (int64_t)beneath + growth;
        if (removed > (int64_t)counting->largest_removed)
            counting->largest_removed = (uint64_t)removed;
    } else {
        counting->later_growth += growth;
    }

    view_record_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Whether the pending grafts leave the usage as it is. A rename is a graft that moves, and one that removes its source. */
static bool are_grafts_renames(const struct replica_view *view, uint64_t pending)
{
    const struct view_graft *previous = NULL;

    for (size_t i = 0; i < view->grafts_n; i++) {
        const struct view_graft *graft = view->grafts[i];
        if (graft->generation < pending)
            continue;

        /* It is committed in parts, so the applied state may have some of its files twice. */
        if (graft->low.size > 0 || graft->high.size > 0)
            return false;

        const bool ends_move = previous != NULL && view_graft_moves(previous) &&
                               replica_bytes_compare(previous->from.text, previous->from.size,
                                                     graft->from.text, graft->from.size) == 0;
        if (!view_graft_moves(graft) && !ends_move)
            return false;
        previous = graft;
    }
    return true;
}

enum counted { COUNT_OWN_FILES, COUNT_ALL_CHANGES, COUNT_FINISHED_CHANGES };

static int count_changes(struct replica_view *view, const struct replica_volume *volume, enum counted counted,
                         struct counting *ret_counting)
{
    const uint64_t pending = view_limit_first_pending(view, volume);
    struct counting counting = {
        .view = view, .volume = volume, .withholds = counted == COUNT_FINISHED_CHANGES, .pending = pending};
    assert(view->views->quota_hook != NULL);

    /* Only the commit finds out what the removal of a whole directory frees. The view's own files are then all that is certain
     * to count. */
    counting.has_base = counted != COUNT_OWN_FILES && are_grafts_renames(view, pending);
    if (counting.has_base)
        counting.usage = (int64_t)replica_quota_usage(volume);

    const view_index_visit_fn visit = counting.withholds ? weigh_record : count_record;
    const int rv = view_index_each(view, pending, view->generations.newest, visit, &counting);
    if (rv != 0)
        return rv;

    /* The usage of uncounted totals may be too low, so removals can exceed it. */
    if (counting.usage < 0)
        counting.usage = 0;
    *ret_counting = counting;
    return 0;
}

static int count_usage(struct replica_view *view, const struct replica_volume *volume, enum counted counted,
                       uint64_t *ret_usage)
{
    struct counting counting;

    const int rv = count_changes(view, volume, counted, &counting);
    if (rv == 0)
        *ret_usage = (uint64_t)counting.usage;
    return rv;
}

int replica_view_quota_count(struct replica_view *view, uint64_t *ret_usage)
{
    uint64_t quota;
    const struct replica_volume *volume = find_quota(view, &quota);
    assert(volume != NULL);

    /* A program that decides when its view commits may add files before it removes others, as an import does. A mount
     * imitates a disk instead. */
    const struct replica_view_options *options = &view->info.options;
    if (options->mount.options_n == 0 && (options->flags & REPLICA_VIEW_AUTO) == 0)
        return count_usage(view, volume, COUNT_OWN_FILES, ret_usage);
    return count_usage(view, volume, COUNT_ALL_CHANGES, ret_usage);
}

struct view_quota_removals view_quota_weigh_removals(struct replica_view *view)
{
    struct counting counting;
    uint64_t quota;

    /* After an error, the voters decide, and their refusal destroys nothing. */
    const struct replica_volume *volume = find_quota(view, &quota);
    if (volume == NULL || view->views->quota_hook == NULL ||
        count_changes(view, volume, COUNT_FINISHED_CHANGES, &counting) != 0)
        return (struct view_quota_removals){0};

    /* Successive checkpoints differ little in size, and the notes that a job writes beside them are far smaller. */
    return (struct view_quota_removals){
        .are_needed = (uint64_t)counting.usage > replica_max(quota, replica_quota_usage(volume)),
        .are_replaced = 2 * counting.later_growth >= (int64_t)counting.largest_removed};
}

int replica_view_quota_foresee(struct replica_view *view, uint64_t growth)
{
    uint64_t quota, usage;
    const struct replica_volume *volume = find_quota(view, &quota);
    if (volume == NULL || view->views->quota_hook == NULL)
        return 0;

    const int rv = count_usage(view, volume, COUNT_ALL_CHANGES, &usage);
    if (rv != 0)
        return rv;

    /* Over its quota, a volume still takes changes that do not grow it. */
    return usage + growth > replica_max(quota, replica_quota_usage(volume)) ? REPLICA_E_QUOTA : 0;
}
