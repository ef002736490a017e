/* Importing contents of one chunk. Such files are packed into objects, and are often read together with their neighbours.
 * So the unit of a lease is a *block*: the files that start within the same SWARM_IMPORT_BYTES of an object. A fetch tries,
 * in this order:
 *
 *   1. the writer, if its location is still a claim
 *   2. the node that has leased the block, which answers BUSY while the download is in progress
 *   3. the block, if the tracker has seen enough interest in it
 *   4. the file alone, with a lease of its own
 *
 * Taking a lease over costs the bucket another copy of the block. So a fetch that no reader waits for keeps waiting for a
 * tracker or a lessee that is slow but alive.
 *
 * A node that replays a trace (traces.h) knows which files of a block it needs. It downloads only those, in
 * *runs* of neighbours, one after the other under the block's lease.
 *
 * The index of an object says which files a block has. The index is untrusted: a file is stored only if the volume
 * references it and its bytes match its id, and a fetch that its block has not completed uses its own location. */
#include "transfer/swarm_import_job.h"

#include "transfer/swarm_buffer.h"
#include "transfer/swarm_slow.h"
#include "transfer/traces.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define REFERRALS_MAX 3 /* After so many peers have failed, a fetch takes any lease over. */
/* A node that has imported a block of an object so recently needs no further interest for the next one. */
#define SCAN_MS 10000
/* Neither does a node that fetches so many whole files at once, as `get` and `warm` do for a tree. */
#define BULK_FETCHES 64
/* A writer whose answers take longer is slower than one connection to a bucket. */
#define SLOW_WRITER_MS 1000
/* A run includes gaps up to this size. For PyTorch's start, that adds a fifth to the bytes, and saves five of
 * six requests. */
#define RUN_GAP_BYTES (64 << 10)

static uint32_t block_of(const struct replica_extent *extent)
{
    return (uint32_t)(extent->offset / SWARM_IMPORT_BYTES);
}

static uint64_t hash_block(const struct replica_location *location)
{
    return gossip_mix(replica_u64_decode(location->object.bytes) + block_of(&location->extent));
}

static struct swarm_fetch *first_fetch(const struct replica_list *list)
{
    return REPLICA_ITEM(list->first, struct swarm_fetch, timer);
}

void swarm_import_small_queue(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    swarm_fetch_awake(swarm, fetch);
    SWARM_MOVE(fetch, timer, &swarm->imports->small);
}

bool swarm_import_bypasses(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_peer *peer = holder->peer;
    const struct swarm_fetch *fetch = holder->fetch;
    const uint64_t timeout_ms = swarm->options.request_ms_min;
    if (fetch->large != NULL || !swarm_import_is_active(fetch) || holder->is_member)
        return false;
    if (swarm_slow_is(swarm, peer))
        return true;
    if (holder->is_lessee) /* It still answers BUSY, and a reader has waited long enough. */
        return fetch->is_awaited && swarm->now_ms < peer->paused_until_ms + timeout_ms &&
               swarm->now_ms >= fetch->import->followed_ms + SWARM_PATIENCE * timeout_ms;
    return peer->measured && peer->srtt_ms > SLOW_WRITER_MS &&
           swarm->now_ms < peer->progress_ms + swarm->options.stalled_ms;
}

/* Jobs */

static struct swarm_job *find_block(const struct gossip_swarm *swarm, const struct replica_location *location)
{
    REPLICA_TABLE_MATCHES (struct swarm_job, job, &swarm->imports->blocks, node, hash_block(location))
        if (!job->is_abandoned && job->block == block_of(&location->extent) &&
            replica_id_equal(&job->download.object, &location->object))
            return job;
    return NULL;
}

static void move_to_front(struct swarm_job *job)
{
    replica_list_remove(job->link_list, &job->link);
    replica_list_prepend(job->link_list, &job->link);
}

/* Each small object of an origin has a job of its own, so thousands of prefetched ones may be queued before this one. */
void swarm_import_await(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    fetch->is_awaited = true;
    if (fetch->origin != NULL && fetch->import != NULL)
        REPLICA_LIST_EACH (struct swarm_job, job, &swarm->imports->queued, link)
            if (fetch->timer_list == &job->fetches) {
                move_to_front(job);
                return;
            }
}

static void join_job(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    const struct swarm_import *import = fetch->import;
    struct swarm_job *job = import->is_alone ? NULL : find_block(swarm, &import->location);
    if (job == NULL) {
        job = swarm_import_new_job(swarm, fetch, SWARM_JOB_QUEUED);
        if (job == NULL)
            return;
        job->download.object = import->location.object;
        job->block = block_of(&import->location.extent);
        job->is_block = !import->is_alone;
        job->is_listed =
            job->is_block && swarm_import_check(swarm, replica_table_add(&swarm->imports->blocks, &job->node,
                                                                         hash_block(&import->location)));
    }
    SWARM_MOVE(fetch, timer, &job->fetches);
    /* A file that is alone in its job is small, and may start while blocks wait for the window. */
    if (job->state == SWARM_JOB_QUEUED && (fetch->is_awaited || (!job->is_block && fetch->origin == NULL)))
        move_to_front(job);
}

/* Lets the job's fetches choose again. */
static void end_job(struct swarm_job *job)
{
    struct swarm_fetch *fetch;
    while ((fetch = first_fetch(&job->fetches)) != NULL)
        swarm_import_small_queue(job->swarm, fetch);
    swarm_import_free_job(job);
}

/* A block's MISMATCH may be that of another file, or the fault of the index. */
void swarm_import_small_release(struct swarm_job *job, const struct bucket_answer *answer)
{
    struct gossip_swarm *swarm = job->swarm;
    struct swarm_fetch *fetch;
    while ((fetch = first_fetch(&job->fetches)) != NULL) {
        swarm_import_small_queue(swarm, fetch);
        if (job->is_block && (answer->code == 0 || answer->code == REPLICA_E_MISMATCH))
            fetch->import->is_alone = true;
        else if (answer->code == 0)
            swarm_import_futile(swarm, fetch);
        else
            (void)swarm_import_fail(swarm, fetch, &job->download.object, answer);
    }
}

static bool continues_run(const struct replica_extent *extent)
{
    const struct replica_extent *before = extent - 1;

    return extent->offset <= before->offset + before->content.length + RUN_GAP_BYTES;
}

/* The listed file that a reader waits for, or else the first that is being fetched, or else the first. */
static size_t find_most_urgent(const struct swarm_job *job)
{
    size_t found = 0;

    for (size_t i = job->listed_n; i > 0; i--) {
        const struct swarm_fetch *fetch = swarm_fetch_find(job->swarm, &job->listed[i - 1].content);
        if (fetch != NULL && fetch->is_awaited)
            return i - 1;
        if (fetch != NULL)
            found = i - 1;
    }
    return found;
}

/* Moves the most urgent run from the listed files to the job's extents, which have had space for all. */
static void take_run(struct swarm_job *job)
{
    size_t first = find_most_urgent(job), end = first + 1;

    assert(job->listed_n > 0);
    assert(job->listed_n <= job->extents_capacity);

    while (first > 0 && continues_run(&job->listed[first]))
        first--;
    while (end < job->listed_n && continues_run(&job->listed[end]))
        end++;

    job->extents_n = end - first;
    memcpy(job->extents, &job->listed[first], job->extents_n * sizeof *job->extents);
    memmove(&job->listed[first], &job->listed[end], (job->listed_n - end) * sizeof *job->listed);
    job->listed_n -= job->extents_n;
}

/* A purge may have come since the files were chosen. */
static void drop_purged(struct swarm_job *job)
{
    const struct gossip_swarm_directory *directory = &job->swarm->directory;
    size_t kept = 0;

    for (size_t i = 0; i < job->listed_n; i++)
        if (directory->may_prefetch(directory->context, &job->download.volume, &job->listed[i].content))
            job->listed[kept++] = job->listed[i];
    job->listed_n = kept;
}

static bucket_done_fn on_downloaded;

/* False: no run is left, or the call could not be made. */
static bool download_run(struct swarm_job *job)
{
    drop_purged(job);
    if (job->listed_n == 0)
        return false;

    take_run(job);
    return swarm_import_download(job, on_downloaded);
}

static int on_downloaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct swarm_job *job = context;
    struct gossip_swarm *swarm = swarm_import_enter(bucket, job, answer);

    if (job->is_traced && !job->is_abandoned && answer->code == 0 && download_run(job))
        return swarm_import_leave(swarm);

    swarm_import_small_release(job, answer);
    swarm_import_free_job(job);
    return swarm_import_leave(swarm);
}

static int on_reloaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct gossip_swarm *swarm = swarm_import_enter(bucket, context, answer);
    end_job(context);
    return swarm_import_leave(swarm);
}

/* Blocks */

static struct swarm_index *find_index(const struct gossip_swarm *swarm, const struct replica_id *object)
{
    for (size_t i = 0; i < SWARM_INDEXES_MAX; i++)
        if (replica_id_equal(&swarm->imports->indexes[i].object, object))
            return &swarm->imports->indexes[i];
    return NULL;
}

static void list_block(struct swarm_job *job, struct swarm_index *index)
{
    job->state = SWARM_JOB_CHOOSING;
    job->swarm->imports->may_choose = true;
    index->used_ms = job->swarm->now_ms;
    job->listed = index->n == 0 ? NULL : malloc(index->n * sizeof *job->listed);
    for (size_t i = 0; job->listed != NULL && i < index->n; i++) {
        const struct replica_extent *extent = &index->extents[i];
        if (!extent->is_hole && extent->prefix.n == 0 && extent->content.length <= REPLICA_CHUNK_SIZE &&
            block_of(extent) == job->block)
            job->listed[job->listed_n++] = *extent;
    }
}

static struct swarm_index *add_index(const struct swarm_job *job, const struct bucket_answer *answer)
{
    struct swarm_index *indexes = job->swarm->imports->indexes, *index = &indexes[0];
    for (size_t i = 1; i < SWARM_INDEXES_MAX; i++)
        if (indexes[i].used_ms < index->used_ms)
            index = &indexes[i];
    free(index->extents);
    *index = (struct swarm_index){.object = job->download.object};
    if (answer->code == 0)
        (void)replica_extent_index_read(answer->data, answer->size, &index->extents, &index->n);
    return index;
}

/* Further blocks of an object wait for the job that downloads its index. */
static bool awaits_index(const struct swarm_job *job, const struct replica_id *object)
{
    return job->state == SWARM_JOB_INDEXING && replica_id_equal(&job->download.object, object);
}

static int on_index(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    const struct swarm_job *loader = context;
    struct gossip_swarm *swarm = swarm_import_enter(bucket, loader, answer);
    const struct replica_id object = loader->download.object;
    struct swarm_index *index = answer->code == 0 ? add_index(loader, answer) : NULL;
    REPLICA_LIST_EACH (struct swarm_job, job, &swarm->imports->jobs, link) {
        if (!awaits_index(job, &object) || (job != loader && job->download.done != NULL))
            continue;
        if (index != NULL && !job->is_abandoned) {
            list_block(job, index);
            continue;
        }
        swarm_import_small_release(job, answer);
        swarm_import_free_job(job);
    }
    return swarm_import_leave(swarm);
}

static bool is_index_coming(const struct swarm_job *job)
{
    const struct replica_list *jobs = &job->swarm->imports->jobs;
    REPLICA_LIST_EACH (const struct swarm_job, other, jobs, link)
        if (awaits_index(other, &job->download.object) && other->download.done != NULL &&
            !other->is_abandoned)
            return true;
    return false;
}

/* False: the size of the index is not known. */
static bool start_block(struct swarm_job *job)
{
    struct gossip_swarm *swarm = job->swarm;
    struct swarm_index *index = find_index(job->swarm, &job->download.object);
    struct replica_object object;
    if (index != NULL) {
        list_block(job, index);
        return true;
    }
    if (is_index_coming(job)) {
        job->state = SWARM_JOB_INDEXING;
        return true;
    }
    swarm->update->reads++;
    if (!swarm_import_check(swarm, swarm->bucket_ops->find_object(swarm->bucket, &job->download.volume,
                                                                  &job->download.object, &object)) ||
        object.index_size == 0)
        return false;
    job->download.size = object.index_size;
    return swarm_import_download(job, on_index);
}

/* The shell skips files for which there is no space, and only a fetch evicts. Neighbours count as prefetched data. */
static int find_space(const struct swarm_job *job)
{
    struct gossip_swarm *swarm = job->swarm;
    struct replica_contents_totals totals;
    uint64_t needed = 0;
    if (swarm_buffer_is_crowded(swarm) && replica_contents_buffer_status(swarm->contents).is_bottleneck)
        return REPLICA_E_BUSY;
    if (swarm->store_bytes == 0)
        return 0;
    REPLICA_LIST_EACH (const struct swarm_job, other, &swarm->imports->jobs, link)
        if (other->is_block && other->extents_n > 0 && (other == job || other->state == SWARM_JOB_LOADING))
            needed += other->extents[other->extents_n - 1].offset - other->extents[0].offset;
    replica_contents_totals(swarm->contents, &totals);
    return totals.bytes + needed <= swarm->store_bytes
               ? 0
               : swarm->directory.make_space(swarm->directory.context,
                                             totals.bytes + needed - swarm->store_bytes, true, swarm->update);
}

static void keep_wanted(struct swarm_job *job)
{
    size_t kept = 0;
    for (size_t i = 0; i < job->extents_n; i++)
        if (swarm_fetch_find(job->swarm, &job->extents[i].content) != NULL)
            job->extents[kept++] = job->extents[i];
    job->extents_n = kept;
}

static bool wants_neighbour(const struct swarm_job *job, const struct replica_content_id *content)
{
    struct gossip_swarm *swarm = job->swarm;
    bool refers = false;

    if (replica_contents_state(swarm->contents, content) >= REPLICA_CONTENTS_FILLED)
        return false;

    /* A voter has checked the trace. A new cache could not, because it lacks most names. */
    if (job->is_traced)
        return traces_replay_expects(swarm->traces, &job->download.volume, content);

    (void)swarm_import_check(
        swarm, swarm->bucket_ops->refers(swarm->bucket, &job->download.volume, content, &refers));
    return refers;
}

/* False: no file was chosen, or the call could not be made. */
static bool download_chosen(struct swarm_job *job)
{
    if (job->extents_n == 0)
        return false;
    if (!job->is_traced)
        return swarm_import_download(job, on_downloaded);

    memcpy(job->listed, job->extents, job->extents_n * sizeof *job->listed);
    job->listed_n = job->extents_n;
    return download_run(job);
}

/* Looks up as many files as the step allows. The job may be gone afterwards. */
static void choose_files(struct swarm_job *job)
{
    struct gossip_swarm *swarm = job->swarm;
    for (; job->listed_at < job->listed_n; job->listed_at++) {
        const struct replica_extent *extent = &job->listed[job->listed_at];
        if (swarm->update->reads >= GOSSIP_STEP_READS_MAX) {
            swarm->update->again = true;
            return;
        }
        swarm->update->reads += 2;
        const bool is_wanted =
            swarm_fetch_find(swarm, &extent->content) != NULL || wants_neighbour(job, &extent->content);
        if (is_wanted &&
            replica_contents_buffer_bytes(swarm->contents, &extent->content, REPLICA_RANGE_ALL) == 0)
            (void)swarm_import_add_extent(job, extent);
    }
    const int rv = find_space(job);
    if (rv == REPLICA_E_AGAIN) /* The next step follows the eviction at once. */
        return;
    if (rv != 0)
        keep_wanted(job);
    if (!download_chosen(job)) {
        swarm_import_small_release(job, &(struct bucket_answer){.code = 0});
        swarm_import_free_job(job);
    }
}

/* Leases */

/* Makes a lessee that has missed a deadline usable again. False: it is not worth waiting for. */
static bool revive_lessee(struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    const struct swarm_import *import = holder->fetch->import;
    struct swarm_peer *peer = holder->peer;
    const uint64_t heard_ms = peer->progress_ms > import->told_ms ? peer->progress_ms : import->told_ms;
    if (holder->fetch->is_awaited || holder->state == SWARM_LACKS || holder->state == SWARM_BAD ||
        swarm->now_ms >= heard_ms + swarm->options.stalled_ms || !swarm_holder_is_alive(swarm, &peer->store))
        return false;
    holder->state = SWARM_UNKNOWN;
    swarm_peer_revive(swarm, peer);
    return swarm_holder_usable(swarm, holder);
}

/* Makes that store the fetch's source. False: the fetch has tried it already. */
static bool follow_referral(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                            const struct replica_id *store, uint64_t told_ms)
{
    struct swarm_holder *holder = swarm_holder_find(fetch, store);
    fetch->import->told_ms = told_ms;
    if ((holder != NULL && holder->is_lessee) || !swarm_holder_is_alive(swarm, store))
        return false;
    holder = replica_id_equal(store, &swarm->self)
                 ? NULL
                 : swarm_holder_add(swarm, fetch, store, fetch->volume, SWARM_UNKNOWN);
    if (holder == NULL)
        return false;
    fetch->import->followed_ms = swarm->now_ms;
    holder->is_lessee = true;
    holder->is_member = holder->reads_through = false;
    if (holder->state == SWARM_LACKS)
        holder->state = SWARM_UNKNOWN;
    if (!swarm_holder_usable(swarm, holder) && !revive_lessee(swarm, holder))
        return false;
    swarm_holder_begin_asking(swarm, fetch, swarm->update);
    return true;
}

static bool ask_lessee_again(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->is_lessee && revive_lessee(swarm, holder)) {
            swarm_holder_begin_asking(swarm, fetch, swarm->update);
            return true;
        }
    return false;
}

static void refer_fetches(struct swarm_job *job, const struct replica_id *store)
{
    struct gossip_swarm *swarm = job->swarm;
    struct swarm_fetch *fetch = first_fetch(&job->fetches);
    if (job->is_block && fetch != NULL)
        swarm->imports->referrals[hash_block(&fetch->import->location) % SWARM_REFERRALS_MAX] =
            (struct swarm_referral){job->download.object, *store, job->block, swarm->now_ms};
    while ((fetch = first_fetch(&job->fetches)) != NULL) {
        fetch->import->referrals++;
        swarm_import_small_queue(swarm, fetch);
        (void)follow_referral(swarm, fetch, store, swarm->now_ms);
    }
}

static bool start_alone(struct swarm_job *job)
{
    const struct swarm_fetch *fetch = first_fetch(&job->fetches);
    return fetch != NULL && swarm_import_add_extent(job, &fetch->import->location.extent) &&
           swarm_import_download(job, on_downloaded);
}

static int on_leased(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct swarm_job *job = context;
    struct gossip_swarm *swarm = swarm_import_enter(bucket, job, answer);
    struct bucket_lease_answer verdicts;
    bool is_granted;
    swarm->bucket_ops->lease_read_answer(answer, 1, 1, &verdicts);
    /* Without a tracker, only the node's own interest can justify a block. */
    is_granted = verdicts.verdicts[0] == BUCKET_LEASE_GRANTED && (answer->code == 0 || job->fetches.n > 1);
    if (verdicts.verdicts[0] >= BUCKET_LEASE_REFERRED)
        refer_fetches(job, &verdicts.stores[verdicts.verdicts[0] - BUCKET_LEASE_REFERRED]);
    else if (job->is_block ? is_granted && start_block(job) : start_alone(job))
        return swarm_import_leave(swarm);
    else if (job->is_block &&
             (is_granted || job->fetches.n <= job->asked_n)) /* Otherwise the interest has grown. */
        swarm_import_small_release(job, &(struct bucket_answer){.code = 0});
    end_job(job);
    return swarm_import_leave(swarm);
}

/* A fetch whose referral has failed takes over that lease, which is older than the referral, but no newer one. */
static uint32_t tolerated_ms(const struct gossip_swarm *swarm, const struct swarm_import *import)
{
    const uint64_t age_ms = swarm->now_ms - import->told_ms;
    if (import->referrals >= REFERRALS_MAX)
        return 0;
    return import->told_ms == 0 || age_ms >= BUCKET_LEASE_NEVER ? BUCKET_LEASE_NEVER : (uint32_t)age_ms;
}

static bool request_lease(struct swarm_job *job)
{
    const struct gossip_swarm *swarm = job->swarm;
    const struct swarm_index *index = find_index(swarm, &job->download.object);
    struct bucket_lease_request request = {.units_n = 1, .most = 1, .age_ms = BUCKET_LEASE_NEVER};
    uint32_t silence_ms = swarm->options.stalled_ms;
    job->is_traced = job->is_block;
    REPLICA_LIST_EACH (const struct swarm_fetch, fetch, &job->fetches, timer) {
        const uint32_t age_ms = tolerated_ms(swarm, fetch->import);
        if (!traces_replay_expects(swarm->traces, &job->download.volume, &fetch->content))
            job->is_traced = false;
        if (fetch->is_awaited)
            silence_ms = swarm->options.request_ms_min;
        request.content = fetch->content;
        /* Some callers fetch in the order of the ids, whose first bytes then hardly differ. */
        request.interest |= (uint64_t)1 << fetch->content.root[REPLICA_HASH_SIZE - 1] % 64;
        request.age_ms = age_ms < request.age_ms ? age_ms : request.age_ms;
    }
    job->asked_n = job->fetches.n;
    if (!job->is_block || job->is_traced ||
        (swarm->fetches.n >= BULK_FETCHES && !first_fetch(&job->fetches)->is_awaited) ||
        (index != NULL && swarm->now_ms < index->used_ms + SCAN_MS))
        request.interest = BUCKET_LEASE_DEMANDED;
    if (job->is_block) {
        request.object = job->download.object;
        request.units[0] = job->block;
    }
    return swarm_import_lease(job, &request, silence_ms, on_leased);
}

/* Choosing a source */

static bool join_reload(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_job *job = NULL;
    REPLICA_LIST_EACH (struct swarm_job, other, &swarm->imports->jobs, link)
        if (other->is_small && other->state == SWARM_JOB_RELOADING &&
            replica_id_equal(&other->download.volume, swarm_import_volume(swarm, fetch)))
            job = other;
    if (job == NULL) {
        job = swarm_import_new_job(swarm, fetch, SWARM_JOB_RELOADING);
        if (job == NULL)
            return false;
        if (!swarm_import_reload(job, on_reloaded)) {
            swarm_import_free_job(job);
            return false;
        }
    }
    SWARM_MOVE(fetch, timer, &job->fetches);
    return true;
}

static bool follow_known_referral(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    const struct replica_location *location = &fetch->import->location;
    const struct swarm_referral *referral =
        &swarm->imports->referrals[hash_block(location) % SWARM_REFERRALS_MAX];
    return !fetch->import->is_alone && referral->block == block_of(&location->extent) &&
           replica_id_equal(&referral->object, &location->object) &&
           follow_referral(swarm, fetch, &referral->store, referral->told_ms);
}

/* The fetch is in no list, and may be gone afterwards. */
static void choose_source(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct replica_location location;
    const bool is_located = swarm_import_locate(swarm, fetch, 0, &location);
    if (fetch->import == NULL && (!is_located || !swarm_import_open(swarm, fetch, &location))) {
        swarm_holder_ask_directory(swarm, fetch, swarm->update);
        return;
    }
    if (!is_located && fetch->import->is_active) {
        if (!swarm_import_may_reload(fetch->import) || !join_reload(swarm, fetch))
            swarm_import_give_up(swarm, fetch);
        return;
    }
    if (is_located)
        fetch->import->location = location;
    if (is_located && (location.extent.is_hole || location.extent.prefix.n > 0 || fetch->origin != NULL))
        fetch->import->is_alone = true; /* It lies in no block. */
    if (!fetch->import->is_active || !fetch->begun || swarm_import_add_writer(swarm, fetch, &location))
        swarm_holder_begin_asking(swarm, fetch, swarm->update);
    else if (!swarm_arrival_finish_if_filled(swarm, fetch, swarm->update) &&
             !ask_lessee_again(swarm, fetch) && !follow_known_referral(swarm, fetch))
        join_job(swarm, fetch);
}

static void start_queued(struct gossip_swarm *swarm)
{
    struct swarm_imports *imports = swarm->imports;
    for (size_t n = 0; n < SWARM_WORK_MAX && imports->queued.n > 0; n++) {
        struct swarm_job *job = REPLICA_ITEM(imports->queued.first, struct swarm_job, link);
        const struct swarm_fetch *fetch = first_fetch(&job->fetches);
        const bool is_bulk = job->is_block && fetch != NULL && !fetch->is_awaited;
        if (swarm_import_pace_free(swarm, is_bulk ? swarm_import_pace_window(swarm)
                                                  : swarm_import_pace_small_window(swarm)) == 0)
            return;
        SWARM_MOVE(job, link, &imports->jobs);
        swarm_import_set_places(job, 1);
        if (fetch == NULL || !request_lease(job))
            end_job(job);
    }
}

static void continue_choosing(struct swarm_imports *imports)
{
    imports->may_choose = false;
    REPLICA_LIST_EACH (struct swarm_job, job, &imports->jobs, link)
        if (job->state == SWARM_JOB_CHOOSING) {
            imports->may_choose = true;
            choose_files(job);
        }
}

void swarm_import_small_pump(struct gossip_swarm *swarm, bool is_timer)
{
    struct swarm_imports *imports = swarm->imports;
    struct swarm_fetch *fetch;
    if (imports->may_choose)
        continue_choosing(imports);
    for (size_t n = 0; is_timer && n < SWARM_WORK_MAX && swarm->update->reads < GOSSIP_STEP_READS_MAX &&
                       (fetch = first_fetch(&imports->small)) != NULL;
         n++) {
        SWARM_MOVE(fetch, timer, NULL);
        choose_source(swarm, fetch);
    }
    start_queued(swarm);
}

/* After a download has stalled or has taken too long, the asker takes the lease over. */
static bool is_in_progress(const struct gossip_swarm *swarm, const struct swarm_job *job)
{
    return job->is_small && !job->is_abandoned && job->state != SWARM_JOB_QUEUED &&
           job->state != SWARM_JOB_RELOADING &&
           swarm->now_ms < job->began_ms + 2 * (uint64_t)swarm->options.stalled_ms;
}

bool swarm_import_is_coming(struct gossip_swarm *swarm, const struct replica_id *volume,
                            const struct replica_content_id *content)
{
    struct swarm_imports *imports = swarm->imports;
    const struct swarm_job *block;
    struct replica_location location;
    if (imports == NULL || imports->jobs.n == 0 || content->length > REPLICA_CHUNK_SIZE)
        return false;
    REPLICA_LIST_EACH (const struct swarm_job, job, &imports->jobs, link)
        if (!job->is_block && is_in_progress(swarm, job) && replica_content_id_equal(&job->content, content))
            return true;
    if (imports->blocks.n == 0 ||
        !swarm_import_check(swarm, swarm->bucket_ops->locate(swarm->bucket, &imports->locator, volume,
                                                             content, 0, NULL, &location)))
        return false;
    block = find_block(swarm, &location);
    return block != NULL && is_in_progress(swarm, block);
}
