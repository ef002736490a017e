#include "retention/retention.h"

#include "replica/contents_deferred.h"
#include "replica/contents_wipe.h"
#include "replica/layer.h"
#include "replica/mutant.h"
#include "replica/origin.h"
#include "volume/replication/bundle.h"
#include "volume/replication/rescue.h"

#include <assert.h>

struct search {
    const struct gossip_retention *retention;
    const struct replica_id *volume;
    const struct replica_content_id *content;
    enum retention_reason reason; /* the one that is being looked for */
    bool has_asked_volumes;
    unsigned of_volumes; /* SEAT, UNCOVERED, RESCUE and ALONE, which one walk finds together */
};

static int find_fetch(struct search *search, bool *ret_holds)
{
    *ret_holds = gossip_swarm_is_fetching(search->retention->swarm, search->content);
    return 0;
}

/* Committed versions are in the map, and in the layers of views that show a commit or a time. */
static int find_version(struct search *search, bool *ret_holds)
{
    const int rv = replica_map_refers(search->retention->map, search->volume, search->content, ret_holds);
    return rv != 0 || *ret_holds
               ? rv
               : replica_layer_refers(search->retention->log, search->volume, search->content, ret_holds);
}

static int find_overlay(struct search *search, bool *ret_holds)
{
    return replica_view_table_refers(search->retention->views, search->volume, search->content, ret_holds);
}

static int find_commit(struct search *search, bool *ret_holds)
{
    *ret_holds = gossip_quorum_refers(search->retention->quorum, search->volume, search->content);
    return 0;
}

/* Offers outlast their commits. If a volume with a bucket references the content, its backlog decides instead. */
static int find_in_flight(struct search *search, bool *ret_holds)
{
    const struct gossip_retention *retention = search->retention;
    *ret_holds = gossip_quorum_refers(retention->quorum, NULL, search->content);
    if (!*ret_holds || retention->usage.buckets_n == 0)
        return 0;
    *ret_holds = false;
    for (size_t i = 0; i < retention->table->n && !*ret_holds; i++) {
        const struct replica_id *volume = &retention->table->items[i]->id;
        *ret_holds = gossip_quorum_refers(retention->quorum, volume, search->content) &&
                     (retention_kept_with_bucket(retention, volume) == NULL ||
                      !quorum_offer_refers(retention->quorum, volume, search->content));
    }
    return 0;
}

static int find_open(struct search *search, bool *ret_holds)
{
    *ret_holds = retention_leased_files_find(search->retention, search->volume, search->content) != NULL &&
                 !REPLICA_MUTANT(DELETE_OPEN_FILES);
    return 0;
}

/* A view that is not reloaded goes on naming the files that it has committed, so nothing collects them when their versions expire. They
 * are copies like any other, unless this node is a voter of their volume: it may have yet to apply their commit. */
static int is_written_copy(const struct search *search, bool *ret_is)
{
    const struct gossip_retention *retention = search->retention;

    int rv = replica_view_table_refers(retention->views, NULL, search->content, ret_is);
    for (size_t i = 0; i < retention->table->n && rv == 0 && *ret_is; i++) {
        const struct replica_id *volume = &retention->table->items[i]->id;
        bool is_of_volume = false;

        if (gossip_control_has_seat(retention->control, volume, &retention->self))
            rv = replica_view_table_refers(retention->views, volume, search->content, &is_of_volume);
        *ret_is = !is_of_volume;
    }
    return rv;
}

static int find_unversioned(struct search *search, bool *ret_holds)
{
    const struct gossip_retention *retention = search->retention;
    bool is_versioned = false, is_copy = false;

    int rv = find_version(search, &is_versioned);
    *ret_holds = !is_versioned && !replica_contents_origin_is(search->content);
    if (rv != 0 || !*ret_holds || retention_leased_files_find(retention, NULL, search->content) != NULL)
        return rv;

    /* An open file may be larger than the cache, but it is a copy only while a voter keeps its data. For a view's file that is not
     * committed yet, UNCOMMITTED holds. */
    if (retention_opened_is_copy(retention, search->content))
        is_copy = true;
    else if (!retention_opened_has(retention, search->content))
        rv = is_written_copy(search, &is_copy);

    *ret_holds = !is_copy;
    return rv;
}

static int find_uncommitted(struct search *search, bool *ret_holds)
{
    return replica_view_table_needs(search->retention->views, search->content, ret_holds);
}

static int find_need(struct search *search, bool *ret_holds)
{
    struct replica_need need;
    struct replica_need_owner owner;
    const int rv = retention_needs_find(search->retention, search->volume, search->content, &need, &owner);
    *ret_holds = rv == 0;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A seat ends the walk, and stands for the other three reasons. */
static int ask_volume(void *context, const struct replica_id *volume)
{
    struct search *search = context;
    const struct gossip_retention *retention = search->retention;
    bool is_by_seat, is_in_bucket = false;
    int rv = retention_kept_is_by_seat(retention, volume, search->content, &is_by_seat);
    if (rv != 0 || is_by_seat) {
        search->of_volumes = RETENTION_SEAT;
        return rv != 0 ? rv : 1;
    }
    if (gossip_control_has_seat(retention->control, volume, &retention->self)) {
        rv = retention_kept_is_in_bucket(retention, volume, search->content, &is_in_bucket);
        search->of_volumes |= is_in_bucket ? 0 : RETENTION_UNCOVERED;
    }
    if (is_in_bucket || retention_kept_is_held_elsewhere(retention, volume))
        search->of_volumes &= ~(unsigned)RETENTION_ALONE;
    if (gossip_control_volume(retention->control, volume) == NULL
            ? rescue_find(retention->views, volume) != NULL
            : retention_kept_is_diverged(retention, volume))
        search->of_volumes |= RETENTION_RESCUE;
    return rv;
}

static int find_in_volumes(struct search *search, bool *ret_holds)
{
    int rv = 0;
    if (!search->has_asked_volumes) {
        search->has_asked_volumes = true;
        search->of_volumes = RETENTION_ALONE;
        rv = replica_map_reference_volumes(search->retention->map, search->content, ask_volume, search);
        if (rv == 0)
            rv = replica_layer_each_volume(search->retention->log, search->content, ask_volume, search);
    }
    *ret_holds = (search->of_volumes & search->reason) != 0;
    return rv > 0 ? 0 : rv;
}

static int find_pin(struct search *search, bool *ret_holds)
{
    return retention_pins_keep(search->retention, PIN_OWN | PIN_HELD, search->content, ret_holds);
}

static int find_pool(struct search *search, bool *ret_holds)
{
    return retention_pins_keep(search->retention, PIN_POOL, search->content, ret_holds);
}

static int find_bundle(struct search *search, bool *ret_holds)
{
    *ret_holds = bundle_find(search->retention->replication, NULL, search->content) != NULL;
    return 0;
}

static int find_wanted(struct search *search, bool *ret_holds)
{
    *ret_holds = gossip_swarm_is_wanted_whole(search->retention->swarm, search->content);
    return 0;
}

/* These callers delete copies of data that the voters have. */
#define OF_COPIES (RETENTION_BY_EVICTION | RETENTION_BY_RELEASE)
/* These delete data that nothing references at all. */
#define OF_GARBAGE (RETENTION_BY_COLLECTION | RETENTION_BY_PURGE | RETENTION_BY_BUCKET)
/* These yield to every version, and so need not ask why a version's data is kept on this node. */
#define OF_UNVERSIONED (OF_GARBAGE | RETENTION_BY_HISTORY)

#define REFERENCES                                                                                           \
    (RETENTION_VERSION | RETENTION_OVERLAY | RETENTION_COMMIT | RETENTION_NEED | RETENTION_OPEN)

static const struct {
    enum retention_reason reason;
    int (*find)(struct search *search, bool *ret_holds);
    unsigned overridden_by; /* bits of enum retention_caller */
} REASONS[] = {
    /* A file that exceeds the cache is evicted while it is read. */
    {RETENTION_FETCH, find_fetch, RETENTION_BY_EVICTION | RETENTION_BY_BUCKET},
    {RETENTION_VERSION, find_version, OF_COPIES},
    /* Overlays and offers outlast their commits, and a full voter cannot wait for them. */
    {RETENTION_OVERLAY, find_overlay, OF_COPIES | RETENTION_BY_HISTORY},
    {RETENTION_COMMIT, find_commit, OF_COPIES | RETENTION_BY_HISTORY},
    {RETENTION_IN_FLIGHT, find_in_flight, OF_UNVERSIONED}, /* a part of COMMIT */
    {RETENTION_UNVERSIONED, find_unversioned, OF_UNVERSIONED},
    {RETENTION_UNCOMMITTED, find_uncommitted, OF_GARBAGE}, /* a part of OVERLAY */
    {RETENTION_NEED, find_need, 0},
    {RETENTION_SEAT, find_in_volumes, OF_UNVERSIONED},
    {RETENTION_UNCOVERED, find_in_volumes, OF_UNVERSIONED},
    {RETENTION_RESCUE, find_in_volumes, OF_UNVERSIONED},
    {RETENTION_PIN, find_pin, OF_UNVERSIONED},
    /* Somebody else has made that pin, so it must not break the programs of this machine. */
    {RETENTION_POOL, find_pool, OF_UNVERSIONED | RETENTION_BY_DEMAND},
    /* The size limit holds even while the voters are offline. */
    {RETENTION_ALONE, find_in_volumes, OF_UNVERSIONED | RETENTION_BY_EVICTION},
    /* For copies, SEAT and UNVERSIONED decide. */
    {RETENTION_OPEN, find_open, OF_COPIES | RETENTION_BY_PURGE},
    {RETENTION_BUNDLE, find_bundle, RETENTION_BY_BUCKET},
    /* This part of FETCH stays last, because eviction takes it for a short delay. */
    {RETENTION_WANTED, find_wanted, OF_UNVERSIONED | RETENTION_BY_RELEASE},
};

static int find_among(const struct gossip_retention *retention, struct retention_verdict *verdict,
                      unsigned among)
{
    struct search search = {.retention = retention, .volume = verdict->volume, .content = &verdict->content};
    verdict->reasons = 0;
    for (size_t i = 0;
         i < sizeof REASONS / sizeof REASONS[0] && (verdict->reasons == 0 || verdict->is_complete); i++) {
        bool holds = false;
        int rv;
        search.reason = REASONS[i].reason;
        assert(search.reason == 1u << i);
        if ((among & search.reason) == 0 || (REASONS[i].overridden_by & verdict->caller) != 0)
            continue;
        rv = REASONS[i].find(&search, &holds);
        if (rv != 0) {
            verdict->reasons = UINT32_MAX;
            return rv;
        }
        verdict->reasons |= holds ? search.reason : 0;
    }
    return 0;
}

int retention_reasons_find(const struct gossip_retention *retention, struct retention_verdict *verdict)
{
    assert(verdict->caller != 0);
    assert((verdict->volume != NULL) == (verdict->caller == RETENTION_BY_BUCKET));
    return find_among(retention, verdict, UINT32_MAX);
}

int retention_reasons_refer(const struct gossip_retention *retention, const struct replica_id *volume,
                            const struct replica_content_id *content, bool *ret_refers)
{
    struct retention_verdict verdict = {.content = *content, .volume = volume};
    const int rv = find_among(retention, &verdict, REFERENCES);
    *ret_refers = verdict.reasons != 0;
    return rv;
}

/* Only a copy may go while it is deferred. This node's voter could be waiting for the flush of anything else. */
static int delete_content(struct replica_contents *contents, const struct retention_verdict *verdict)
{
    struct replica_evicted evicted;

    if (verdict->caller == RETENTION_BY_PURGE)
        return replica_contents_erase(contents, &verdict->content);
    if (verdict->caller == RETENTION_BY_RELEASE && replica_contents_deferred_is(contents, &verdict->content))
        return replica_contents_evict(contents, &verdict->content, REPLICA_RANGE_ALL, false, &evicted);
    return replica_contents_remove(contents, &verdict->content);
}

int retention_reasons_delete(struct gossip_retention *retention, struct retention_verdict *verdict)
{
    assert(retention->orders.are_running);
    assert(verdict->volume == NULL); /* All volumes share the store's copy. */
    if (!(verdict->caller == RETENTION_BY_HISTORY ? retention_kept_is_known_of_seats(retention)
                                                  : retention_kept_is_known(retention)))
        return REPLICA_E_BUSY; /* An image has begun since the order. */
    int rv = REPLICA_MUTANT(DELETE_WITHOUT_CHECK) ? 0 : retention_reasons_find(retention, verdict);
    if (rv != 0 || verdict->reasons != 0)
        return rv;
    rv = delete_content(retention->contents, verdict);
    retention_usage_forget(retention, &verdict->content, REPLICA_RANGE_ALL);
    return rv;
}

int retention_reasons_evict(struct gossip_retention *retention, const struct retention_verdict *verdict,
                            struct replica_range range, bool is_forced, struct replica_evicted *ret_evicted)
{
    int rv;
    assert(verdict->reasons == 0);
    assert(retention->orders.are_running);
    assert((verdict->caller & RETENTION_BY_EVICTION) != 0);
    rv = replica_contents_evict(retention->contents, &verdict->content, range, is_forced, ret_evicted);
    if (rv != 0)
        return rv;
    gossip_swarm_note_evicted(retention->swarm, &verdict->content, ret_evicted->range);
    retention_usage_forget(retention, &verdict->content, ret_evicted->range);
    return 0;
}
