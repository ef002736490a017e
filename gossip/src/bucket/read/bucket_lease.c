#include "bucket/read/bucket_lease.h"

#include "bucket/read/bucket_origin.h"
#include "bucket/read/bucket_read.h"
#include "gossip/rpc.h"
#include "replica/merkle.h"
#include "transfer/swarm_crowd.h"

#include <assert.h>
#include <stdlib.h>

/* A tracker remembers 65,536 leases of a volume in 2.5 MB. A new lease replaces the oldest one of its set. */
#define SETS 8192
#define WAYS 8
/* A block is granted once so many of its files were wanted within that time. */
#define INTEREST_FILES 3
#define INTEREST_MS    10000
/* So many nodes of a zone, the *regulars*, ask about large contents without turns (transfer/swarm_crowd.h). */
#define REGULARS 32
/* A regular that gets no lease for so long yields its place to the next node that asks. */
#define REGULAR_MS 1000
/* By this age of a lease, its chunks have usually spread through a crowd. */
#define SPREAD_MS 1000

struct bucket_lease {
    uint64_t key;             /* 0: the entry is free */
    struct replica_id lessee; /* zero: the unit has not been granted yet */
    uint64_t since_ms, interest;
};

static uint64_t hash_id(const struct replica_id *id)
{
    return gossip_mix(replica_u64_decode(id->bytes) ^ gossip_mix(replica_u64_decode(id->bytes + 8)));
}

static uint64_t hash_subject(const struct bucket_lease_request *request)
{
    return replica_id_is_zero(&request->object) ? replica_u64_decode(request->content.root)
                                                : hash_id(&request->object);
}

/* Asking */

static struct replica_id choose_tracker(const struct gossip_bucket *bucket, const struct gossip_volume *entry,
                                        uint64_t subject, const struct replica_id *skipped)
{
    const struct gossip_configuration *configuration = &entry->configuration;
    size_t best = 0;
    uint64_t best_rank = 0;
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct replica_id *voter = &configuration->voters[i];
        const uint64_t rank = (uint64_t)gossip_rpc_is_responsive(bucket->rpc, voter) << 63 |
                              (uint64_t)!replica_id_equal(voter, skipped) << 62 |
                              gossip_mix(subject ^ hash_id(voter)) >> 2;
        if (rank >= best_rank) {
            best = i;
            best_rank = rank;
        }
    }
    return configuration->voters[best];
}

static void code_request(struct replica_codec *c, struct bucket_lease_request *request)
{
    replica_codec_begin(c);
    replica_codec_content_id(c, &request->content);
    replica_codec_id(c, &request->object);
    REPLICA_CODEC_EACH (c, i, &request->units_n, BUCKET_LEASE_UNITS_MAX)
        replica_codec_uint(c, &request->units[i], UINT32_MAX);
    replica_codec_uint(c, &request->most, UINT32_MAX);
    replica_codec_uint(c, &request->interest, UINT64_MAX);
    REPLICA_CODEC_EACH (c, i, &request->known_n, BUCKET_LEASE_STORES_MAX) {
        replica_codec_begin(c);
        replica_codec_id(c, &request->known[i].store);
        replica_codec_uint(c, &request->known[i].age_ms, UINT32_MAX);
        replica_codec_end_exact(c);
    }
    replica_codec_uint(c, &request->age_ms, UINT32_MAX);
    replica_codec_require(c, request->units_n > 0 && request->most > 0);
    replica_codec_end(c);
}

static void code_answer(struct replica_codec *c, struct bucket_lease_answer *answer)
{
    replica_codec_begin(c);
    const uint8_t *verdicts = answer->verdicts;
    replica_codec_bin(c, &verdicts, &answer->n, BUCKET_LEASE_UNITS_MAX);
    REPLICA_CODEC_EACH (c, i, &answer->stores_n, BUCKET_LEASE_STORES_MAX)
        replica_codec_id(c, &answer->stores[i]);
    for (size_t i = 0; replica_codec_is_decoding(c) && i < answer->n; i++) {
        answer->verdicts[i] = verdicts[i];
        replica_codec_require(c, verdicts[i] < BUCKET_LEASE_REFERRED + answer->stores_n);
    }
    if (replica_codec_has_more(c, answer->pause_ms > 0))
        replica_codec_uint(c, &answer->pause_ms, UINT32_MAX);
    replica_codec_end(c);
}

int bucket_lease_ask(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                     const struct bucket_lease_request *request, const struct replica_id *skipped,
                     uint32_t silence_ms, bucket_done_fn *done, void *context)
{
    const struct bucket_question question = {
        .volume = entry->id,
        .to = choose_tracker(bucket, entry, hash_subject(request), skipped),
        .is_optional = true,
        .method = BUCKET_METHOD_LEASE,
        .silence_ms = silence_ms};
    assert(request->units_n > 0);
    assert(request->most > 0);
    return BUCKET_ASK(bucket, question, code_request, request, done, context);
}

void bucket_lease_read_answer(const struct bucket_answer *answer, size_t n, uint32_t most,
                              struct bucket_lease_answer *ret_answer)
{
    *ret_answer = (struct bucket_lease_answer){.n = 0};
    if (BUCKET_READ(answer, code_answer, ret_answer) != 0 || ret_answer->n == 0 || ret_answer->n > n)
        *ret_answer = (struct bucket_lease_answer){.n = n < most ? n : most};
}

/* Tracking */

static uint64_t hash_zone(const struct gossip_bucket *bucket, const struct replica_id *store)
{
    struct gossip_member_record record;
    if (!gossip_member_find(bucket->member, store, &record))
        return 0;
    return gossip_member_zone(&record);
}

static struct bucket_lease *take_lease(struct bucket_lease *leases, uint64_t hash, uint64_t now_ms)
{
    const uint64_t key = hash | (uint64_t)1 << 63;
    struct bucket_lease *set = &leases[hash % SETS * WAYS], *oldest = set;
    for (struct bucket_lease *lease = set; lease < set + WAYS; lease++) {
        if (lease->key == key)
            return lease;
        if (oldest->key != 0 && (lease->key == 0 || lease->since_ms < oldest->since_ms))
            oldest = lease;
    }
    *oldest = (struct bucket_lease){.key = key, .since_ms = now_ms};
    return oldest;
}

/* Whether the asker is referred to the lessee. */
static bool stands(const struct bucket_tracker *tracker, const struct bucket_lease *lease,
                   const struct bucket_lease_request *request, const struct replica_id *asker)
{
    uint32_t age_ms = request->age_ms;
    if (replica_id_is_zero(&lease->lessee) || replica_id_equal(&lease->lessee, asker) ||
        (tracker->member != NULL && !gossip_member_is_alive(tracker->member, &lease->lessee)))
        return false;
    for (size_t i = 0; i < request->known_n; i++)
        if (replica_id_equal(&request->known[i].store, &lease->lessee))
            age_ms = request->known[i].age_ms;
    return age_ms == BUCKET_LEASE_NEVER || tracker->now_ms - lease->since_ms < age_ms;
}

/* A lease that has ended leaves no interest behind, so that one file does not download its block again. */
static bool add_interest(struct bucket_lease *lease, uint64_t interest, uint64_t now_ms)
{
    if (!replica_id_is_zero(&lease->lessee) || now_ms >= lease->since_ms + INTEREST_MS)
        *lease = (struct bucket_lease){.key = lease->key, .since_ms = now_ms};
    lease->interest |= interest;
    return __builtin_popcountll(lease->interest) >= INTEREST_FILES;
}

/* False: the answer has no place for another store. */
static bool refer(struct bucket_lease_answer *answer, const struct replica_id *store)
{
    size_t at = 0;
    while (at < answer->stores_n && !replica_id_equal(&answer->stores[at], store))
        at++;
    if (at == BUCKET_LEASE_STORES_MAX)
        return false;
    answer->stores[at] = *store;
    answer->stores_n += at == answer->stores_n;
    answer->verdicts[answer->n++] = (uint8_t)(BUCKET_LEASE_REFERRED + at);
    return true;
}

struct bucket_lease *bucket_lease_new_table(void)
{
    return calloc((size_t)SETS * WAYS, sizeof(struct bucket_lease));
}

/* Returns how many units it has granted. Lessees are not named for leases that are younger than unnamed_ms. */
static uint32_t add_verdicts(const struct bucket_tracker *tracker, const struct bucket_lease_request *request,
                             const struct replica_id *asker, uint64_t unnamed_ms,
                             struct bucket_lease_answer *answer)
{
    const uint64_t base = gossip_mix(hash_subject(request) ^ tracker->zone), now_ms = tracker->now_ms;
    uint32_t granted = 0;

    while (answer->n < request->units_n && granted < request->most) {
        struct bucket_lease *lease =
            take_lease(tracker->leases, gossip_mix(base + request->units[answer->n]), now_ms);
        if (stands(tracker, lease, request, asker)) {
            if (now_ms < lease->since_ms + unnamed_ms)
                answer->verdicts[answer->n++] = BUCKET_LEASE_COLD;
            else if (!refer(answer, &lease->lessee))
                break;
        } else if (add_interest(lease, request->interest, now_ms)) {
            *lease = (struct bucket_lease){.key = lease->key, .lessee = *asker, .since_ms = now_ms};
            answer->verdicts[answer->n++] = BUCKET_LEASE_GRANTED;
            granted++;
        } else {
            answer->verdicts[answer->n++] = BUCKET_LEASE_COLD;
        }
    }
    return granted;
}

/* A zone's crowd is kept in the table too: entry 0 has the time of its next turn, and the others are the places of
 * its regulars. The pointer is valid until the next entry is taken. */
static struct bucket_lease *take_crowd_entry(const struct bucket_tracker *tracker, uint64_t number)
{
    return take_lease(tracker->leases, gossip_mix(gossip_mix(tracker->zone) + number), tracker->now_ms);
}

/* Returns the number of the asker's place among the regulars, which it gets if one is free; 0: it has none. */
static uint64_t find_place(const struct bucket_tracker *tracker, const struct replica_id *asker)
{
    uint64_t vacant = 0;

    for (uint64_t number = 1; number <= REGULARS; number++) {
        const struct bucket_lease *place = take_crowd_entry(tracker, number);
        if (replica_id_equal(&place->lessee, asker))
            return number;
        if (replica_id_is_zero(&place->lessee) || tracker->now_ms >= place->since_ms + REGULAR_MS)
            vacant = number;
    }

    if (vacant != 0) {
        struct bucket_lease *place = take_crowd_entry(tracker, vacant);
        place->lessee = *asker;
        place->since_ms = tracker->now_ms;
    }
    return vacant;
}

void bucket_lease_decide(const struct bucket_tracker *tracker, const struct bucket_lease_request *request,
                         const struct replica_id *asker, struct bucket_lease_answer *answer)
{
    assert(answer->n == 0);

    /* A small content has no swarm. Only a referral leads to it. */
    if (!replica_id_is_zero(&request->object) || request->content.length <= REPLICA_CHUNK_SIZE) {
        (void)add_verdicts(tracker, request, asker, 0, answer);
        return;
    }

    const uint64_t place = find_place(tracker, asker);
    if (place != 0) {
        if (add_verdicts(tracker, request, asker, 0, answer) > 0)
            take_crowd_entry(tracker, place)->since_ms = tracker->now_ms;
        return;
    }

    /* A whole crowd must not connect to the lessee of a chunk that its neighbours will soon have. A node that gets
     * leases may be the only one that reads this part, so only the others wait for a turn. */
    const uint64_t unnamed_ms = request->known_n >= SWARM_OPENED ? SPREAD_MS : 0;
    if (add_verdicts(tracker, request, asker, unnamed_ms, answer) == 0)
        answer->pause_ms = swarm_crowd_give_turn(&take_crowd_entry(tracker, 0)->since_ms, tracker->now_ms);
}

/* The reader of a small file does not ask the voters for it, and they often have it. */
static bool serves_itself(const struct gossip_bucket *bucket, const struct bucket_caller *caller,
                          const struct bucket_lease_request *request)
{
    bool refers = false;
    bucket->update->reads += 2;
    return request->content.length <= REPLICA_CHUNK_SIZE && request->age_ms == BUCKET_LEASE_NEVER &&
           hash_zone(bucket, &caller->store) == hash_zone(bucket, &bucket->self) &&
           replica_contents_state(bucket->contents, &request->content) >= REPLICA_CONTENTS_FILLED &&
           replica_map_refers(bucket->map, &caller->volume, &request->content, &refers) == 0 && refers;
}

/* NULL: there is no memory. */
static struct bucket_lease *open_table(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    if (volume != NULL && bucket_read_urls_state(volume) == NULL)
        return NULL;
    struct bucket_lease **leases = volume != NULL ? &volume->reads->leases : &bucket->origin_leases;
    if (*leases == NULL)
        *leases = bucket_lease_new_table();
    return *leases;
}

/* A node that may not supply an origin's chunks gets an empty answer, so it downloads without making others wait. */
int bucket_lease_serve(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       const struct bucket_caller *caller, const struct gossip_principal *from,
                       struct replica_pack_reader *payload)
{
    const uint64_t salt = volume == NULL ? hash_id(&caller->volume) : 0;
    const struct bucket_tracker tracker = {open_table(bucket, volume), bucket->member,
                                           hash_zone(bucket, &caller->store) ^ salt, bucket->time.now_ms};
    struct bucket_lease_request request = {.units_n = 0};
    struct bucket_lease_answer answer = {.n = 0};
    if (REPLICA_READ(payload, code_request, &request) != 0)
        return REPLICA_E_MALFORMED;
    if (tracker.leases == NULL)
        return REPLICA_E_NOMEM;
    if (serves_itself(bucket, caller, &request))
        (void)refer(&answer, &bucket->self);
    else if (volume != NULL || bucket_origin_trusts(bucket, &caller->volume, from))
        bucket_lease_decide(&tracker, &request, &caller->store, &answer);
    BUCKET_ANSWER(bucket, caller, code_answer, &answer);
    return 0;
}
