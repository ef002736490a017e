/* The checks are in the order of enum gossip_holding_reason. */
#include "retention/holdings.h"

#include "replica/layer.h"
#include "replica/tag.h"
#include "replica/view_shown.h"
#include "volume/replication/bundle.h"

#include <assert.h>
#include <stdio.h>

#define NAMES_MAX                                                                                            \
    256 /* in tags; a content with more counts for a tag, even if a later name is a current file's */
#define CONTENT_READS 12
#define VOLUMES_MAX   16 /* that are compared for one content */

/* This file attributes these reasons on its own, because a verdict does not say who holds the data. */
#define ATTRIBUTED                                                                                           \
    (RETENTION_VERSION | RETENTION_OVERLAY | RETENTION_COMMIT | RETENTION_IN_FLIGHT |                        \
     RETENTION_UNCOMMITTED | RETENTION_NEED | RETENTION_SEAT | RETENTION_UNCOVERED | RETENTION_RESCUE |      \
     RETENTION_BUNDLE | RETENTION_PIN | RETENTION_POOL | RETENTION_OPEN)
/* These only delay the deletion of cached or unreferenced data. */
#define TRANSIENT (RETENTION_FETCH | RETENTION_UNVERSIONED | RETENTION_ALONE | RETENTION_WANTED)
/* WANTED stays the last reason (reasons.c), so a new one fails this check. */
_Static_assert((ATTRIBUTED | TRANSIENT) == 2 * RETENTION_WANTED - 1,
               "judge() must know every reason to keep data");

struct names {
    size_t n;
    bool has_file;
    struct replica_id tree; /* of the first tag */
};

static int visit_name(void *context, struct replica_path path)
{
    struct names *names = context;
    struct replica_path below;
    names->has_file = !replica_tag_is_reserved(path);
    if (names->n++ == 0)
        (void)replica_tag_of_tree(path, &names->tree, &below);
    return names->has_file || names->n == NAMES_MAX;
}

/* What the stores say about a content and one volume. */
struct facts {
    bool is_kept; /* This node has to keep what the volume's versions reference. */
    bool is_in_map, is_in_layer, is_in_overlay;
    struct names names;
    struct replica_need need;
    struct replica_need_owner owner; /* NONE unless the need record counts */
    const struct replica_view *uncommitted;
};

static int find_kept(const struct gossip_retention *retention, const struct replica_id *volume,
                     const struct replica_content_id *content, bool *ret_is)
{
    bool is_in_bucket = false;
    int rv = retention_kept_is_by_seat(retention, volume, content, ret_is);
    if (rv != 0 || *ret_is)
        return rv;
    if (!gossip_control_has_seat(retention->control, volume, &retention->self)) {
        *ret_is = retention_kept_is_diverged(retention, volume);
        return 0;
    }
    rv = retention_kept_is_in_bucket(retention, volume, content, &is_in_bucket);
    *ret_is = !is_in_bucket;
    return rv;
}

/* The caller has set is_kept. */
static int find_facts(const struct gossip_retention *retention, const struct attached_volume *attached,
                      const struct replica_content_id *content, struct facts *facts)
{
    const struct replica_id *volume = &attached->id;
    int rv = replica_map_refers(retention->map, volume, content, &facts->is_in_map);
    if (rv == 0 && facts->is_in_map && facts->is_kept)
        rv = replica_map_reference_current_names(replica_volume_map(attached->volume), content, visit_name,
                                                 &facts->names);
    if (rv < 0 || facts->names.n > 0)
        return rv < 0 ? rv : 0;
    rv = replica_layer_refers(retention->log, volume, content, &facts->is_in_layer);
    if (rv == 0)
        rv = replica_view_table_refers(retention->views, volume, content, &facts->is_in_overlay);
    if (rv == 0 && facts->is_in_overlay)
        rv = replica_view_table_find_uncommitted(retention->views, volume, content, &facts->uncommitted);
    if (rv == 0)
        rv = retention_needs_find(retention, volume, content, &facts->need, &facts->owner);
    if (rv == REPLICA_E_NOTFOUND)
        facts->owner.kind = REPLICA_NEED_NONE;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static struct gossip_holding of_view(const struct gossip_retention *retention,
                                     enum gossip_holding_reason reason, const struct replica_view *view)
{
    struct gossip_holding holding = {.reason = reason, .node = retention->self};
    if (view != NULL)
        snprintf(holding.name, sizeof holding.name, "%s", replica_view_info(view)->options.label);
    return holding;
}

/* The reason is CACHE if the volume references the content without needing it here, and UNREFERENCED if it does not. */
static struct gossip_holding judge(const struct gossip_retention *retention, const struct facts *facts,
                                   const struct gossip_holding *viewer, bool is_in_commit)
{
    const enum replica_need_kind need = facts->owner.kind;
    if (facts->names.n > 0)
        return (struct gossip_holding){.reason = facts->names.has_file ? GOSSIP_HOLDING_FILES
                                                                       : GOSSIP_HOLDING_TAGS};
    if (facts->is_kept && viewer != NULL)
        return *viewer;
    if (need == REPLICA_NEED_RESCUE || (facts->is_kept && facts->is_in_layer))
        return of_view(retention, GOSSIP_HOLDING_VIEWS,
                       replica_view_find(retention->views, &facts->need.owner));
    if (need != REPLICA_NEED_NONE && need != REPLICA_NEED_APPLIED)
        return (struct gossip_holding){.reason = GOSSIP_HOLDING_PENDING, .node = facts->owner.writer};
    if (facts->uncommitted != NULL)
        return of_view(retention, GOSSIP_HOLDING_DRAFTS, facts->uncommitted);
    if (need == REPLICA_NEED_APPLIED || (facts->is_kept && facts->is_in_map))
        return (struct gossip_holding){.reason = GOSSIP_HOLDING_HISTORY};
    if (facts->is_in_map || facts->is_in_layer || facts->is_in_overlay)
        return (struct gossip_holding){.reason = GOSSIP_HOLDING_CACHE};
    /* Offers outlast their commits, so they count only for data that no version has. */
    return (struct gossip_holding){.reason =
                                       is_in_commit ? GOSSIP_HOLDING_PENDING : GOSSIP_HOLDING_UNREFERENCED};
}

int retention_holdings_reason_find(const struct gossip_retention *retention, const struct replica_id *volume,
                                   const struct replica_content_id *content,
                                   const struct gossip_holding *viewer, size_t *reads,
                                   struct holdings_reason *ret_reason)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    struct facts facts = {.is_kept = false};
    bool holds = false;
    int rv = attached == NULL ? 0 : find_kept(retention, volume, content, &facts.is_kept);
    if (rv == 0 && attached != NULL)
        rv = find_facts(retention, attached, content, &facts);
    *reads += CONTENT_READS + 2 * facts.names.n;
    if (rv != 0)
        return rv;
    struct gossip_holding holding =
        judge(retention, &facts, viewer, gossip_quorum_refers(retention->quorum, volume, content));
    if (holding.reason == GOSSIP_HOLDING_CACHE)
        rv = retention_pins_keep(retention, PIN_ANY, content, &holds);
    else if (holding.reason == GOSSIP_HOLDING_UNREFERENCED &&
             bundle_find(retention->replication, NULL, content) != NULL)
        holding.reason = GOSSIP_HOLDING_CACHE;
    else if (holding.reason == GOSSIP_HOLDING_UNREFERENCED)
        rv = retention_reasons_refer(retention, NULL, content, &holds);
    if (holds)
        holding.reason =
            holding.reason == GOSSIP_HOLDING_CACHE ? GOSSIP_HOLDING_PINS : GOSSIP_HOLDING_OTHER_VOLUMES;
    holding.volume = *volume;
    *ret_reason = (struct holdings_reason){.holding = holding};
    if (holding.reason == GOSSIP_HOLDING_TAGS)
        ret_reason->tree = facts.names.tree;
    return rv;
}

int retention_holdings_reason_find_in_bucket(const struct gossip_retention *retention,
                                             const struct replica_id *volume,
                                             const struct replica_content_id *content,
                                             const struct gossip_holding *viewer, size_t *reads,
                                             struct holdings_reason *ret_reason)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    struct facts facts = {.is_kept = true};

    assert(attached != NULL);

    const int rv = find_facts(retention, attached, content, &facts);
    *reads += CONTENT_READS + 2 * facts.names.n;
    if (rv != 0)
        return rv;

    struct gossip_holding holding =
        judge(retention, &facts, viewer, gossip_quorum_refers(retention->quorum, volume, content));

    /* Only a view's overlay references such data. A disk may evict it, but the bucket has to keep it. */
    if (holding.reason == GOSSIP_HOLDING_CACHE)
        holding = of_view(retention, GOSSIP_HOLDING_VIEWS, NULL);

    holding.volume = *volume;
    *ret_reason = (struct holdings_reason){.holding = holding};
    if (holding.reason == GOSSIP_HOLDING_TAGS)
        ret_reason->tree = facts.names.tree;
    return 0;
}

/* For all volumes */

struct candidates {
    struct replica_id volumes[VOLUMES_MAX];
    size_t n;
};

static int add_candidate(void *context, const struct replica_id *volume)
{
    struct candidates *candidates = context;

    candidates->volumes[candidates->n++] = *volume;
    return candidates->n == VOLUMES_MAX;
}

/* The volumes whose versions reference the content, or else the one to which it is being committed. */
static int find_candidates(const struct gossip_retention *retention, const struct replica_content_id *content,
                           struct candidates *candidates)
{
    struct replica_need need;
    struct replica_need_owner owner;
    const struct replica_view *view = NULL;

    int rv = replica_map_reference_volumes(retention->map, content, add_candidate, candidates);
    if (rv < 0 || candidates->n > 0)
        return rv < 0 ? rv : 0;

    rv = retention_needs_find(retention, NULL, content, &need, &owner);
    if (rv == 0)
        (void)add_candidate(candidates, &need.volume);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;

    rv = replica_view_table_find_uncommitted(retention->views, NULL, content, &view);
    if (rv == 0 && view != NULL)
        (void)add_candidate(candidates, &replica_view_info(view)->options.volume);
    return rv;
}

/* Lower is stronger. Freeing a deleted volume returns nothing that another volume has, so the deleted one comes last. */
static unsigned rank(const struct gossip_retention *retention, const struct gossip_holding *holding)
{
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &holding->volume);
    const bool is_deleted = volume == NULL || volume->deleted;

    return is_deleted ? GOSSIP_HOLDING_REASONS + holding->reason : holding->reason;
}

int retention_holdings_reason_find_any(const struct gossip_retention *retention,
                                       const struct replica_content_id *content, size_t *reads,
                                       struct holdings_reason *ret_reason)
{
    struct candidates candidates = {.n = 0};
    struct holdings_reason best = {0}, reason;

    int rv = find_candidates(retention, content, &candidates);
    if (rv != 0)
        return rv;
    if (candidates.n == 0)
        (void)add_candidate(&candidates, &(struct replica_id){{0}});

    for (size_t i = 0; i < candidates.n; i++) {
        rv = retention_holdings_reason_find(retention, &candidates.volumes[i], content, NULL, reads, &reason);
        if (rv != 0)
            return rv;
        if (i == 0 || rank(retention, &reason.holding) < rank(retention, &best.holding))
            best = reason;
    }

    /* No version has such data, so it is mostly an offer for a commit. */
    if (best.holding.reason == GOSSIP_HOLDING_OTHER_VOLUMES)
        best.holding.reason = GOSSIP_HOLDING_PENDING;
    *ret_reason = best;
    return 0;
}
