#include "transfer/swarm_bases.h"

#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/origin.h"
#include "replica/span.h"
#include "transfer/swarm_recent.h"

#include <assert.h>
#include <stdlib.h>

#define LENGTH_MIN 4096 /* Smaller contents are hardly larger than the request. */
/* Below this length, searches would slow down the transfer of a data set, so only some per second may be in vain. */
#define SHORT_LENGTH      (16 * REPLICA_CHUNK_SIZE)
#define SHORT_SEARCHES    32
#define SHORT_SEARCHES_MS 1000
#define READS_PER_CHUNK   8 /* of a search, roughly */
#define READS_PER_CHECK   4
#define GAIN_MAX          1024
#define REFERRAL_MS       5000 /* without data from a store with the base; the chunks then travel whole */

/* A permit for differences would also let its source supply the chunks of an origin content. */
static bool is_exempt(const struct replica_content_id *content)
{
    return replica_contents_origin_is(content) && !REPLICA_MUTANT(ORIGIN_DIFFERENCES);
}

static bool may_search(struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    struct swarm_differences *differences = &swarm->differences;
    if (swarm->now_ms >= differences->period_end_ms) {
        differences->period_end_ms = swarm->now_ms + SHORT_SEARCHES_MS;
        differences->searches = 0;
    }
    if (swarm->directory.bases == NULL || content->length <= LENGTH_MIN || replica_span_is(content) ||
        is_exempt(content) || (content->length < SHORT_LENGTH && differences->searches >= SHORT_SEARCHES))
        return false;
    differences->searches += content->length < SHORT_LENGTH;
    return true;
}

static bool search(struct gossip_swarm *swarm, const struct replica_id *volume,
                   const struct replica_content_id *content, struct replica_bases *ret_bases)
{
    swarm->update->reads += replica_min((uint64_t)READS_PER_CHUNK * replica_merkle_chunks(content->length),
                                        GOSSIP_STEP_READS_MAX);
    return swarm->directory.bases(swarm->directory.context, volume, content, ret_bases);
}

void swarm_bases_authorize(const struct gossip_swarm *swarm, const struct replica_id *volume,
                           struct replica_bases *bases)
{
    size_t n = 0, matched = 0;
    for (size_t i = 0; i < bases->n; i++) {
        swarm->update->reads += READS_PER_CHECK;
        if ((replica_contents_state(swarm->contents, &bases->ids[i]) != REPLICA_CONTENTS_ABSENT ||
             replica_contents_is_derived(swarm->contents, &bases->ids[i])) &&
            (swarm->directory.belongs(swarm->directory.context, volume, &bases->ids[i]) ||
             REPLICA_MUTANT(USE_ANY_BASE)))
            bases->ids[n++] = bases->ids[i];
        matched = i < bases->matched ? n : matched;
    }
    bases->n = n;
    bases->matched = matched;
}

static void append_bases(struct replica_bases *bases, const struct replica_bases *more)
{
    for (size_t i = 0; i < more->n; i++)
        replica_bases_add(bases, &more->ids[i]);
}

/* The source */

void swarm_bases_suggest(struct gossip_swarm *swarm, const struct replica_id *volume,
                         const struct replica_content_id *content, struct replica_bases *bases)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    struct replica_bases found = {0};
    if (fetch != NULL && fetch->bases != NULL && replica_id_equal(&swarm->volumes[fetch->volume], volume))
        found = *fetch->bases;
    else if (swarm->directory.bases != NULL)
        (void)search(swarm, volume, content, &found);
    append_bases(bases, &found);
}

void swarm_bases_describe(struct gossip_swarm *swarm, const struct replica_id *volume,
                          struct swarm_holdings *map)
{
    struct recent_file *file = swarm_recent_find(swarm, volume, &map->content);
    if (file == NULL)
        return;
    swarm_recent_get_sketch(file, &map->sketch);
    map->bases =
        swarm_recent_match(swarm, (struct recent_query){volume, &map->sketch, file, .wants_older = true})
            .bases;
    swarm->update->reads += READS_PER_CHECK * map->bases.n;
    if (map->bases.n > 0) {
        file->base = map->bases.ids[0];
    } else if (!replica_id_is_zero(&file->referral)) {
        map->features |= SWARM_FEATURE_REFERS;
        map->others.n += map->others.n < SWARM_OTHERS_MAX;
        map->others.stores[map->others.n - 1] = map->others.stores[0];
        map->others.stores[0] = file->referral;
    }
}

void swarm_bases_on_uploaded(struct gossip_swarm *swarm, const struct swarm_upload *upload,
                             const struct gossip_swarm_event *event)
{
    struct recent_file *file = swarm_recent_find(swarm, &upload->volume, &upload->content);
    enum replica_whole_reason reason = REPLICA_WHOLE_TOO_DIFFERENT;
    if (file == NULL || upload->piece.kind != REPLICA_PIECE_CHUNK)
        return;
    file->saved_bytes += event->saved_bytes;
    if (upload->has_differences || (file->base.length == 0 && !event->is_link_faster))
        return;
    if (event->is_link_faster)
        reason = REPLICA_WHOLE_FAST_LINK;
    else if (replica_contents_state(swarm->contents, &file->base) < REPLICA_CONTENTS_FILLED)
        reason = REPLICA_WHOLE_SENDER_LACKS_BASE;
    else if (upload->bases.matched == 0 && !replica_bases_have(&upload->bases, &file->base))
        reason = REPLICA_WHOLE_RECEIVER_LACKS_BASE;
    file->whole_bytes[reason] += event->bytes - event->saved_bytes;
    swarm->differences.whole_bytes[reason] += event->bytes - event->saved_bytes;
}

/* The receiver */

/* The bases are authorized, and go before those that the fetch has. */
static void choose(struct swarm_fetch *fetch, struct replica_bases bases)
{
    if (fetch->bases != NULL)
        append_bases(&bases, fetch->bases);
    else if (bases.n == 0 || (fetch->bases = malloc(sizeof bases)) == NULL)
        return;
    *fetch->bases = bases;
    fetch->bases_state = SWARM_BASES_CHOSEN;
}

bool swarm_bases_seek(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    if (fetch->bases_state == SWARM_BASES_UNSOUGHT && may_search(swarm, &fetch->content)) {
        struct replica_bases bases = {0};
        fetch->bases_state = search(swarm, &swarm->volumes[fetch->volume], &fetch->content, &bases)
                                 ? SWARM_BASES_GIVEN_UP
                                 : SWARM_BASES_WANTED;
        swarm_bases_authorize(swarm, &swarm->volumes[fetch->volume], &bases);
        choose(fetch, bases);
    }
    return fetch->bases_state == SWARM_BASES_WANTED;
}

void swarm_bases_on_sketch(struct gossip_swarm *swarm, const struct gossip_principal *from,
                           const struct swarm_holdings *map)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &map->content);
    struct recent_file *file =
        swarm_recent_find(swarm, fetch == NULL ? NULL : &swarm->volumes[fetch->volume], &map->content);
    if (file == NULL || !swarm->directory.may_read(swarm->directory.context, &file->volume->id, from))
        return;
    swarm_recent_set_sketch(swarm, file, &map->sketch);
    swarm_recent_save(swarm, file);
}

/* The source's matches come first, because both ends have them. They also find a base that came from a bucket, without a sketch. */
static struct replica_bases match_map(struct gossip_swarm *swarm, const struct swarm_holder *holder,
                                      const struct swarm_holdings *map)
{
    const struct replica_id *volume = &swarm->volumes[holder->fetch->volume];
    struct recent_file *file = swarm_recent_find(swarm, volume, &map->content);
    struct replica_bases bases = map->bases;
    bases.n = bases.matched;
    swarm_bases_authorize(swarm, volume, &bases);
    if (file == NULL)
        return bases;
    const struct recent_match own =
        swarm_recent_match(swarm, (struct recent_query){volume, &map->sketch, file, .supersedes = true});
    append_bases(&bases, &own.bases);
    bases.matched = bases.n;
    if (bases.n > 0) {
        file->base = bases.ids[0];
    } else if (holder->has_base && map->state == SWARM_WHOLE) {
        file->base = map->bases.ids[0];
        file->referral = holder->peer->store;
    }
    return bases;
}

void swarm_bases_on_map(struct gossip_swarm *swarm, struct swarm_holder *holder,
                        const struct swarm_holdings *map)
{
    struct swarm_fetch *fetch = holder->fetch;
    if (!holder->may_read || is_exempt(&fetch->content) || fetch->large->failed_n == SWARM_FAILED_MAX)
        return;
    if (fetch->bases_state == SWARM_BASES_WANTED) {
        struct replica_bases suggested = map->bases;
        suggested.matched = 0;
        swarm_bases_authorize(swarm, &swarm->volumes[fetch->volume], &suggested);
        choose(fetch, suggested);
    }
    if (map->sketch.n == 0)
        return;
    holder->has_base = map->bases.matched > 0;
    holder->refers =
        (map->features & SWARM_FEATURE_REFERS) != 0 && (fetch->large->may_match || fetch->bases != NULL);
    fetch->large->may_match &= holder->refers;
    if (fetch->bases == NULL || fetch->bases->matched == 0)
        choose(fetch, match_map(swarm, holder, map));
}

/* What this zone has is never requested from another zone. */
bool swarm_bases_have_better_source(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    if (!holder->refers || fetch->large->dry_rounds > 0)
        return false;
    REPLICA_LIST_EACH (const struct swarm_holder, other, &fetch->holders, in_fetch) {
        if (other->refers || (other->far && !holder->far) ||
            swarm->now_ms >= replica_max(fetch->progress_ms, other->peer->serving_ms) + REFERRAL_MS)
            continue;
        if (other->state == SWARM_UNKNOWN
                ? other->connecting || swarm_holder_needs_connect(other)
                : other->state == SWARM_WHOLE && other->has_base && swarm_holder_usable(swarm, other) &&
                      swarm_bases_are_promising(fetch) && fetch->bases->matched > 0)
            return true;
    }
    return false;
}

/* A peer may have the same content in another volume. Voters are not connected to for small contents, and need no proof. */
static bool may_read(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                     const struct replica_id *store)
{
    const struct swarm_holder *holder = swarm_holder_find(fetch, store);
    struct replica_id voters[GOSSIP_SWARM_SOURCES_MAX];
    if (holder != NULL && holder->may_read)
        return true;
    for (size_t n = swarm->directory.holders(swarm->directory.context, &swarm->volumes[fetch->volume], voters,
                                             GOSSIP_SWARM_SOURCES_MAX);
         n > 0; n--)
        if (replica_id_equal(&voters[n - 1], store))
            return true;
    return false;
}

/* A base may have been read only in parts, or be evicted by now. */
static bool covers(const struct gossip_swarm *swarm, const struct replica_content_id *base,
                   const struct swarm_ask *ask)
{
    const uint32_t last = replica_merkle_chunks(base->length) - 1;
    if (replica_contents_state(swarm->contents, base) >= REPLICA_CONTENTS_FILLED)
        return true;
    for (const struct swarm_run *run = ask->runs; run < ask->runs + ask->runs_n; run++)
        for (uint32_t i = 0; run->kind == REPLICA_PIECE_CHUNK && i <= run->following; i++)
            if (!replica_contents_has(
                    swarm->contents, base,
                    (struct replica_piece){REPLICA_PIECE_CHUNK, (uint32_t)replica_min(run->index + i, last)}))
                return false;
    return true;
}

bool swarm_bases_isolate_failed(const struct swarm_fetch *fetch, struct swarm_run *run)
{
    for (uint32_t i = 0; fetch->bases != NULL && fetch->large != NULL && i < fetch->large->failed_n; i++)
        if (run->kind == REPLICA_PIECE_CHUNK && fetch->large->failed[i] - run->index <= run->following) {
            *run = (struct swarm_run){REPLICA_PIECE_CHUNK, fetch->large->failed[i], 0};
            return true;
        }
    return false;
}

void swarm_bases_name(struct gossip_swarm *swarm, const struct swarm_holder *holder, struct swarm_ask *ask)
{
    struct swarm_fetch *fetch = holder->fetch;
    struct replica_bases *named = &ask->common.bases;
    (void)swarm_bases_seek(swarm, fetch);
    assert((fetch->bases != NULL) == (fetch->bases_state == SWARM_BASES_CHOSEN));
    if (fetch->bases == NULL || holder->volume != fetch->volume ||
        !may_read(swarm, fetch, &holder->peer->store))
        return;
    for (size_t i = 0; i < fetch->bases->n; i++)
        if (covers(swarm, &fetch->bases->ids[i], ask)) {
            named->ids[named->n++] = fetch->bases->ids[i];
            named->matched += i < fetch->bases->matched;
        }
    if (named->n > 0)
        gossip_update_permit(swarm->update,
                             &(struct gossip_permit){holder->peer->store, fetch->content, *fetch->bases});
}

bool swarm_bases_are_promising(const struct swarm_fetch *fetch)
{
    return fetch->bases != NULL && (fetch->large->has_got_differences || !fetch->large->has_got_whole);
}

void swarm_bases_on_piece(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                          const struct gossip_swarm_event *event)
{
    struct swarm_differences *differences = &swarm->differences;
    const uint32_t gain =
        (uint32_t)replica_min(event->saved_bytes / (event->bytes - event->saved_bytes + 1), GAIN_MAX);
    if (event->saved_bytes > 0)
        differences->searches = 0;
    swarm_recent_save(swarm, swarm_recent_find(swarm, &swarm->volumes[fetch->volume], &fetch->content));
    if (fetch->large == NULL || event->piece.kind != REPLICA_PIECE_CHUNK)
        return;
    fetch->large->gets_differences = gain > 0;
    fetch->large->has_got_differences |= gain > 0;
    fetch->large->has_got_whole |= gain == 0 && event->bytes >= REPLICA_CHUNK_SIZE;
    /* It rises and falls like the measured rate. */
    differences->gain =
        gain > differences->gain ? (differences->gain + gain) / 2 : (7 * differences->gain + gain) / 8;
}

/* Either end's base may be at fault, so the source is not blamed. A request without bases stays: the difference is a late answer to
 * an earlier one. */
void swarm_bases_on_failure(struct gossip_swarm *swarm, struct swarm_request *request, uint32_t chunk,
                            struct gossip_update *update)
{
    struct swarm_fetch *fetch;
    swarm->differences.failures++;
    if (request == NULL || !request->has_bases)
        return;
    fetch = request->holder->fetch;
    if (fetch->large != NULL && fetch->large->failed_n < SWARM_FAILED_MAX) {
        fetch->large->failed[fetch->large->failed_n++] = chunk;
    } else if (!REPLICA_MUTANT(KEEP_FAILED_BASE)) {
        free(fetch->bases);
        fetch->bases = NULL;
        fetch->bases_state = SWARM_BASES_GIVEN_UP;
    }
    if (fetch->large != NULL)
        fetch->large->gets_differences = false;
    swarm_peer_request_release(swarm, request, false);
    swarm_holder_try_next(swarm, fetch, update);
}
