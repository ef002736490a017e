/* A scan has five stages, of which only a voter of the volume needs the first three:
 *
 *   ASKING    learns what the open views of all nodes show
 *   VIEWING   walks the volume's old versions, and notes the contents that one of these views shows
 *   LEASES    notes the contents of open files
 *   COUNTING  visits each page of each content in the store
 *   FETCHES   counts the large contents that are arriving, with the space that is reserved for them
 *
 * After a turn to the buckets, there is one more:
 *
 *   BUCKETS   walks the catalog of each volume, and finds the reasons as COUNTING does */
#include "retention/holdings.h"

#include "replica/array.h"
#include "replica/number.h"
#include "replica/set.h"
#include "replica/sharing.h"
#include "replica/tag.h"
#include "transfer/swarm_fetches.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Each set takes at most about 70 MB. Beyond that, old versions count as history, and a shared chunk counts for the
 * content in whose file it lies, or in a bucket for each of its contents. */
#define VIEWED_MAX (1u << 19)
#define SHARED_MAX (1u << 20)

#define PAGE_READS        4
#define ITEMS_PER_READ    8
#define TAG_READS         100
#define FETCHES_READS_MAX 16384 /* about 1,000 fetches, in one step; further ones get no reason */

/* In place of a viewer: a lease keeps the content, and does not say for which mount. */
#define OPEN_FILE    SIZE_MAX
#define MOUNTED_FILE (SIZE_MAX - 1)

struct viewed {
    struct replica_content_id content;
    struct replica_id node;
    size_t viewer; /* or OPEN_FILE */
};

/* Where bytes are counted. */
struct account {
    enum gossip_holding_reason reason;
    uint16_t holder; /* GOSSIP_HOLDERS_MAX: none */
    uint16_t volume; /* NO_VOLUME, or an index of `volumes` */
};

#define NO_VOLUME UINT16_MAX
_Static_assert(ATTACHED_MAX < NO_VOLUME, "an account can name every volume");

struct shared {
    struct shared_key {
        uint64_t file, chunk;
    } key;
    struct account account;
};

struct gossip_holdings {
    const struct gossip_retention *retention;
    struct replica_id volume; /* zero: all */
    enum {
        HOLDINGS_ASKING,
        HOLDINGS_VIEWING,
        HOLDINGS_LEASES,
        HOLDINGS_COUNTING,
        HOLDINGS_FETCHES,
        HOLDINGS_BUCKETS,
        HOLDINGS_DONE
    } stage;
    bool has_failed; /* for lack of memory */

    struct retention_viewers viewers;
    struct replica_reclaim versions;
    size_t lease; /* the next one */
    struct replica_set viewed, shared;

    struct retention_pass pass; /* It is at the content in hand. */
    uint32_t pages_left;
    struct account account;
    struct replica_sharing sharing;

    struct holdings_bucket walk;
    size_t walked_n;       /* volumes whose turn is over */
    uint64_t walked_bytes; /* that have a reason in those */

    uint64_t bytes[GOSSIP_HOLDING_REASONS], overhead;
    struct gossip_holding holders[GOSSIP_HOLDERS_MAX + 1];
    struct replica_id trees[GOSSIP_HOLDERS_MAX]; /* of those that are tags */
    uint16_t holders_n;

    /* In a scan for all volumes: those that were attached at its start, sorted by id. */
    size_t volumes_n;
    struct gossip_holdings_volume volumes[];
};

int retention_holdings_new(const struct gossip_retention *retention, const struct replica_id *volume,
                           struct gossip_holdings **ret_holdings)
{
    const size_t volumes_n = replica_id_is_zero(volume) ? retention->table->n : 0;
    struct gossip_holdings *holdings = calloc(1, sizeof *holdings + volumes_n * sizeof holdings->volumes[0]);
    const bool is_voter = gossip_control_has_seat(retention->control, volume, &retention->self);
    if (holdings == NULL)
        return REPLICA_E_NOMEM;
    holdings->retention = retention;
    holdings->volume = *volume;
    holdings->volumes_n = volumes_n;
    for (size_t i = 0; i < volumes_n; i++)
        holdings->volumes[i].id = retention->table->items[i]->id;
    holdings->stage = is_voter ? HOLDINGS_ASKING : HOLDINGS_COUNTING;
    const int rv = is_voter ? retention_viewers_ask(&holdings->viewers, retention, volume) : 0;
    if (rv != 0)
        gossip_holdings_destroy(&holdings);
    else
        *ret_holdings = holdings;
    return rv;
}

void gossip_holdings_destroy(struct gossip_holdings **holdings)
{
    struct gossip_holdings *gone = *holdings;
    if (gone == NULL)
        return;
    replica_set_close(&gone->viewed);
    replica_set_close(&gone->shared);
    retention_holdings_bucket_close(&gone->walk);
    replica_reclaim_close(&gone->versions);
    retention_viewers_close(&gone->viewers);
    free(gone);
    *holdings = NULL;
}

/* Viewing */

static void note_viewed(struct gossip_holdings *holdings, struct viewed viewed)
{
    if (holdings->viewed.n == VIEWED_MAX || replica_set_find(&holdings->viewed, &viewed.content) != NULL)
        return;
    struct viewed *added = REPLICA_SET_ADD(&holdings->viewed, struct viewed, &viewed.content);
    if (added != NULL)
        *added = viewed;
    holdings->has_failed |= added == NULL;
}

static void note_shown(void *context, const struct replica_content_id *content, size_t viewer)
{
    struct gossip_holdings *holdings = context;
    note_viewed(holdings, (struct viewed){*content, holdings->viewers.shown[viewer].node, viewer});
}

static void note_leased(struct gossip_holdings *holdings, const struct lease *lease,
                        const struct leased_file *file)
{
    /* If the file is also open, that lease is the one to name, because it does not yield. */
    if (!lease->yields)
        note_viewed(holdings, (struct viewed){file->content, lease->key.holder, OPEN_FILE});
    else if (file->firm_n == 0 && file->is_expired)
        note_viewed(holdings, (struct viewed){file->content, lease->key.holder, MOUNTED_FILE});
}

static int note_leases(struct gossip_holdings *holdings)
{
    const struct retention_leased *leased = &holdings->retention->leased;
    for (size_t work = 0; holdings->lease < leased->n && work < GOSSIP_STEP_READS_MAX * ITEMS_PER_READ;
         work++) {
        const struct lease *lease = leased->leases[holdings->lease++];
        for (size_t i = 0; i < lease->n && replica_id_equal(&lease->key.volume, &holdings->volume);
             i++, work++)
            note_leased(holdings, lease, lease->files[i]);
    }
    return holdings->lease < leased->n ? REPLICA_E_AGAIN : 0;
}

static int view_some(struct gossip_holdings *holdings)
{
    const struct attached_volume *attached =
        attached_volume_find(holdings->retention->table, &holdings->volume);
    size_t reads = 0;
    if (attached == NULL || holdings->viewers.n == 0)
        return 0;
    const struct replica_reclaim_scope scope = {.shown = holdings->viewers.shown,
                                                .shown_n = holdings->viewers.n,
                                                .seq = UINT64_MAX,
                                                .held = &replica_volume_state(attached->volume)->applied};
    holdings->versions.note_shown = note_shown;
    holdings->versions.context = holdings;
    return replica_reclaim_scan(&holdings->versions, attached->volume, &scope, &reads);
}

/* Counting */

static uint16_t index_of_volume(const struct gossip_holdings *holdings, const struct replica_id *volume)
{
    size_t at;

    if (!replica_array_find(holdings->volumes, holdings->volumes_n, sizeof holdings->volumes[0], volume,
                            replica_array_by_id, &at))
        return NO_VOLUME;
    return (uint16_t)at;
}

static struct account find_account(struct gossip_holdings *holdings, const struct holdings_reason *reason,
                                   size_t *reads)
{
    const struct gossip_holding *holding = &reason->holding;
    const bool is_tag = !replica_id_is_zero(&reason->tree);
    struct account account = {holding->reason, GOSSIP_HOLDERS_MAX,
                              index_of_volume(holdings, &holding->volume)};
    if (!is_tag && replica_id_is_zero(&holding->node))
        return account;
    for (account.holder = 0; account.holder < holdings->holders_n; account.holder++) {
        const struct gossip_holding *known = &holdings->holders[account.holder];
        if (!replica_id_equal(&known->volume, &holding->volume))
            continue;
        if (is_tag
                ? replica_id_equal(&holdings->trees[account.holder], &reason->tree)
                : known->reason == holding->reason && replica_id_equal(&known->node, &holding->node) &&
                      known->is_open_file == holding->is_open_file && strcmp(known->name, holding->name) == 0)
            return account;
    }
    if (account.holder == GOSSIP_HOLDERS_MAX)
        return account;
    struct gossip_holding *added = &holdings->holders[holdings->holders_n++];
    *added = *holding;
    added->bytes = 0;
    holdings->trees[account.holder] = reason->tree;
    if (is_tag) { /* A tree that is being written or removed has no name. */
        const struct replica_volume *replica =
            attached_volume_replica(holdings->retention->table, &holding->volume);
        (void)replica_tag_find_name(replica_volume_map(replica), &reason->tree, added->name);
        *reads += TAG_READS;
    }
    return account;
}

static void credit(struct gossip_holdings *holdings, struct account account, uint64_t bytes)
{
    holdings->bytes[account.reason] += bytes;
    holdings->holders[account.holder].bytes += bytes;
    if (account.volume != NO_VOLUME)
        holdings->volumes[account.volume].bytes[account.reason] += bytes;
}

/* A chunk that is met again moves to the earlier of its reasons. */
static void count_shared(struct gossip_holdings *holdings, const struct replica_shared_chunk *chunk)
{
    const struct shared_key key = {chunk->file, chunk->chunk};
    struct shared *shared = replica_set_find(&holdings->shared, &key);
    if (shared == NULL && holdings->shared.n == SHARED_MAX) {
        credit(holdings, holdings->account, chunk->is_own ? chunk->bytes : 0);
        return;
    }
    if (shared != NULL && shared->account.reason <= holdings->account.reason)
        return;
    if (shared != NULL)
        credit(holdings, shared->account, 0 - (uint64_t)chunk->bytes); /* wraps to a subtraction */
    else if ((shared = REPLICA_SET_ADD(&holdings->shared, struct shared, &key)) == NULL) {
        holdings->has_failed = true;
        return;
    }
    shared->account = holdings->account;
    credit(holdings, holdings->account, chunk->bytes);
}

static int count_page(struct gossip_holdings *holdings, size_t *reads)
{
    const struct replica_sharing *sharing = &holdings->sharing;
    const int rv = replica_sharing_read(holdings->retention->contents, &holdings->pass.after,
                                        --holdings->pages_left, &holdings->sharing);
    if (rv != 0)
        return rv;
    credit(holdings, holdings->account, sharing->private_bytes);
    for (size_t i = 0; i < sharing->n; i++)
        count_shared(holdings, &sharing->chunks[i]);
    *reads += PAGE_READS + (sharing->n + sharing->private_bytes / REPLICA_CHUNK_SIZE) / ITEMS_PER_READ;
    return 0;
}

static struct gossip_holding describe(const struct gossip_holdings *holdings, const struct viewed *viewed)
{
    struct gossip_holding holding = {
        .reason = GOSSIP_HOLDING_VIEWS, .node = viewed->node, .is_open_file = viewed->viewer == OPEN_FILE};
    const struct leased_file *file =
        retention_leased_files_find(holdings->retention, &holdings->volume, &viewed->content);
    const char *name = "";

    if (viewed->viewer < MOUNTED_FILE)
        name = holdings->viewers.labels[viewed->viewer].text;
    else if (holding.is_open_file && file != NULL && file->path != NULL)
        name = file->path;
    snprintf(holding.name, sizeof holding.name, "%s", name);
    return holding;
}

/* The volume whose bucket is being counted, or NULL after the last one. */
static const struct replica_id *walked_volume(const struct gossip_holdings *holdings)
{
    if (holdings->walked_n < holdings->volumes_n)
        return &holdings->volumes[holdings->walked_n].id;
    if (holdings->walked_n == 0 && !replica_id_is_zero(&holdings->volume))
        return &holdings->volume;
    return NULL;
}

static int choose_account(struct gossip_holdings *holdings, const struct replica_content_id *content,
                          size_t *reads)
{
    struct holdings_reason reason;
    const struct viewed *viewed = replica_set_find(&holdings->viewed, content);
    const struct gossip_holding viewer =
        viewed != NULL ? describe(holdings, viewed) : (struct gossip_holding){0};
    const struct gossip_holding *shown_by = viewed != NULL ? &viewer : NULL;
    int rv;

    if (holdings->stage == HOLDINGS_BUCKETS)
        rv = retention_holdings_reason_find_in_bucket(holdings->retention, walked_volume(holdings), content,
                                                      shown_by, reads, &reason);
    else if (replica_id_is_zero(&holdings->volume))
        rv = retention_holdings_reason_find_any(holdings->retention, content, reads, &reason);
    else
        rv = retention_holdings_reason_find(holdings->retention, &holdings->volume, content, shown_by, reads,
                                            &reason);
    if (rv == 0)
        holdings->account = find_account(holdings, &reason, reads);
    return rv;
}

static bool is_arriving(const struct gossip_retention *retention, const struct replica_content_id *content)
{
    return content->length > REPLICA_CHUNK_SIZE && gossip_swarm_is_fetching(retention->swarm, content) &&
           replica_contents_state(retention->contents, content) == REPLICA_CONTENTS_PARTIAL;
}

/* Errors: NOTFOUND (that was all), and those of the stores. */
static int begin_content(struct gossip_holdings *holdings, size_t *reads)
{
    struct replica_content_id content;
    int rv = retention_kept_next(holdings->retention, &holdings->pass, &content);
    if (rv != 0 || is_arriving(holdings->retention, &content))
        return rv;
    rv = choose_account(holdings, &content, reads);
    if (rv == 0)
        holdings->pages_left = replica_merkle_pages(content.length);
    return rv;
}

static int count_some(struct gossip_holdings *holdings)
{
    int rv = 0;
    for (size_t reads = 0; rv == 0 && reads < GOSSIP_STEP_READS_MAX;)
        rv = holdings->pages_left > 0 ? count_page(holdings, &reads) : begin_content(holdings, &reads);
    return rv == 0 ? REPLICA_E_AGAIN : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

struct fetch_count {
    struct gossip_holdings *holdings;
    uint64_t left; /* bytes of the store that have no reason yet; shared chunks must not count twice */
    size_t reads;
};

/* The store lists a content only after a sync, and a stalled transfer may never see one. */
static int count_fetch(void *context, const struct replica_content_id *content)
{
    struct fetch_count *count = context;
    const struct gossip_retention *retention = count->holdings->retention;
    if (count->reads >= FETCHES_READS_MAX || !is_arriving(retention, content))
        return 0;
    const uint64_t bytes =
        replica_min(count->left, replica_contents_part(retention->contents, content).claimed);
    const int rv = choose_account(count->holdings, content, &count->reads);
    if (rv == 0)
        credit(count->holdings, count->holdings->account, bytes);
    count->left -= bytes;
    return rv;
}

static int count_fetches(struct gossip_holdings *holdings)
{
    const uint64_t counted = gossip_holdings_report(holdings).total;
    struct replica_contents_totals totals;
    replica_contents_totals(holdings->retention->contents, &totals);
    struct fetch_count count = {.holdings = holdings,
                                .left = totals.bytes - replica_min(counted, totals.bytes)};
    return swarm_fetches_each(holdings->retention->swarm, count_fetch, &count);
}

/* Buckets */

static int begin_bucket_content(void *holdings, const struct replica_content_id *content, size_t *reads)
{
    return choose_account(holdings, content, reads);
}

static void count_bucket_piece(void *holdings, const struct replica_shared_chunk *piece)
{
    count_shared(holdings, piece);
}

static void begin_walk(struct gossip_holdings *holdings)
{
    retention_holdings_bucket_close(&holdings->walk);
    holdings->walk = (struct holdings_bucket){
        .begin_content = begin_bucket_content, .count_piece = count_bucket_piece, .context = holdings};
    holdings->walked_bytes = gossip_holdings_report(holdings).total;

    /* A disk stores equal chunks of all volumes once, but each bucket has its own. */
    replica_set_close(&holdings->shared);
}

/* The bytes of the objects that no location has claimed are garbage. */
static void end_walk(struct gossip_holdings *holdings, const struct replica_id *volume)
{
    const struct holdings_bucket *walk = &holdings->walk;
    const uint64_t counted = gossip_holdings_report(holdings).total - holdings->walked_bytes;
    const struct account garbage = {GOSSIP_HOLDING_UNREFERENCED, GOSSIP_HOLDERS_MAX,
                                    index_of_volume(holdings, volume)};

    credit(holdings, garbage, walk->data_bytes - replica_min(counted, walk->data_bytes));
    holdings->overhead += walk->index_bytes;
    if (garbage.volume != NO_VOLUME)
        holdings->volumes[garbage.volume].overhead = walk->index_bytes;
}

static int count_buckets(struct gossip_holdings *holdings)
{
    const struct gossip_retention *retention = holdings->retention;
    const struct replica_id *volume = walked_volume(holdings);
    if (volume == NULL)
        return 0;

    /* Only a voter has the history and the tags that the bucket has to keep. */
    const struct replica_volume *replica = attached_volume_replica(retention->table, volume);
    if (replica != NULL && gossip_control_has_seat(retention->control, volume, &retention->self)) {
        const int rv = retention_holdings_bucket_continue(&holdings->walk, replica);
        if (rv != 0)
            return rv;
        end_walk(holdings, volume);
    }

    holdings->walked_n++;
    begin_walk(holdings);
    return REPLICA_E_AGAIN;
}

void gossip_holdings_turn_to_buckets(struct gossip_holdings *holdings)
{
    assert(holdings->stage == HOLDINGS_DONE);
    assert(holdings->walked_n == 0);

    memset(holdings->bytes, 0, sizeof holdings->bytes);
    for (size_t i = 0; i < holdings->volumes_n; i++)
        memset(holdings->volumes[i].bytes, 0, sizeof holdings->volumes[i].bytes);
    holdings->holders_n = 0;

    holdings->stage = HOLDINGS_BUCKETS;
    begin_walk(holdings);
}

/* The scan */

int gossip_holdings_continue(struct gossip_holdings *holdings)
{
    int rv = 0;
    if (holdings->stage == HOLDINGS_ASKING)
        rv = gossip_rpc_is_running(&holdings->viewers.call) ? REPLICA_E_BUSY : 0;
    else if (holdings->stage == HOLDINGS_VIEWING)
        rv = view_some(holdings);
    else if (holdings->stage == HOLDINGS_LEASES)
        rv = note_leases(holdings);
    else if (holdings->stage == HOLDINGS_COUNTING)
        rv = count_some(holdings);
    else if (holdings->stage == HOLDINGS_FETCHES)
        rv = count_fetches(holdings);
    else if (holdings->stage == HOLDINGS_BUCKETS)
        rv = count_buckets(holdings);
    if (holdings->has_failed)
        return REPLICA_E_NOMEM;
    if (rv == 0 && holdings->stage >= HOLDINGS_FETCHES)
        holdings->stage = HOLDINGS_DONE;
    else if (rv == 0)
        holdings->stage++;
    return rv == 0 && holdings->stage != HOLDINGS_DONE ? REPLICA_E_AGAIN : rv;
}

void gossip_holdings_add(struct gossip_holdings *holdings, const struct gossip_holding *holding)
{
    size_t reads = 0;
    credit(holdings, find_account(holdings, &(struct holdings_reason){.holding = *holding}, &reads),
           holding->bytes);
}

struct gossip_holdings_report gossip_holdings_report(const struct gossip_holdings *holdings)
{
    struct gossip_holdings_report report = {.overhead = holdings->overhead,
                                            .holders = holdings->holders,
                                            .holders_n = holdings->holders_n,
                                            .volumes = holdings->volumes,
                                            .volumes_n = holdings->volumes_n,
                                            .silent_n = retention_viewers_count_silent(&holdings->viewers)};
    for (size_t i = 0; i < GOSSIP_HOLDING_REASONS; i++) {
        report.bytes[i] = holdings->bytes[i];
        report.total += holdings->bytes[i];
    }
    return report;
}
