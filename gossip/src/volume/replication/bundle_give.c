/* A voter builds bundles, a part in each step, and gives the same manifest to as many nodes as it can. */
#include "volume/replication/bundle.h"

#include "replica/purge.h"
#include "volume/replication/image.h"
#include "volume/replication/last_listing.h"
#include "volume/replication/replication_wire.h"

#include <assert.h>
#include <string.h>

/* In units of options.bundle_bytes. A segment is hashed in one step. The last one has several chunks too, because
 * receivers do not exchange a content of one chunk. */
#define SEGMENT_UNITS          8
#define LAST_SEGMENT_UNITS_MIN 2
#define BUILDS_MAX             2 /* at once, because each has a segment in memory */
#define OF_VOLUME_MAX          8 /* so that the readers of one volume cannot take the whole table */
#define SEEDS                  2 /* receivers in each zone that fetch from the voter; one of them may be slow */
#define DELTA_BYTES            512 /* a usual record */
#define REUSE_MS_MIN           10000 /* Nodes that start together get one bundle, however fast the volume changes. */
#define SPACE_RETRY_MS         100
#define SPACE_WAIT_MS          3000

/* Building */

static int add_part(const struct replica_volume *volume, struct bundle *bundle, size_t *reads)
{
    struct replica_buffer part = {0};
    uint8_t header[BUNDLE_HEADER_SIZE];
    const int rv = bundle_parts_give(volume, bundle, &part, reads);
    replica_u64_encode(part.size, header);
    replica_buffer_append(&bundle->give.pending, header, sizeof header);
    replica_buffer_append(&bundle->give.pending, part.data, part.size);
    bundle->bytes += sizeof header + part.size;
    bundle->give.is_serialized = bundle->give.position.size == 0;
    replica_buffer_close(&part);
    return bundle->give.pending.failed ? REPLICA_E_NOMEM : rv;
}

static int add_segment(struct replica_contents *contents, struct bundle *bundle, size_t n)
{
    struct bundle_manifest *manifest = &bundle->manifest;
    struct replica_buffer *pending = &bundle->give.pending;
    assert(n > 0);
    if (manifest->segments_n == BUNDLE_SEGMENTS_MAX)
        return REPLICA_E_TOOBIG;
    int rv = replica_grow(&manifest->segments, manifest->segments_n, &bundle->give.capacity,
                          sizeof *manifest->segments);
    if (rv == 0)
        rv = replica_contents_ingest(contents, pending->data, n, &manifest->segments[manifest->segments_n]);
    if (rv != 0)
        return rv;
    manifest->segments_n++;
    pending->size -= n;
    memmove(pending->data, pending->data + n, pending->size);
    if (pending->size == 0) {
        replica_buffer_close(pending);
        bundle->phase = BUNDLE_READY;
    }
    return 0;
}

static int build_some(const struct gossip_replication *replication, const struct replica_volume *volume,
                      struct bundle *bundle, size_t *reads)
{
    const size_t unit = replication->options.bundle_bytes, pending = bundle->give.pending.size;
    if (pending >= (SEGMENT_UNITS + LAST_SEGMENT_UNITS_MIN) * unit)
        return add_segment(replication->table->contents, bundle, SEGMENT_UNITS * unit);
    if (bundle->give.is_serialized)
        return add_segment(replication->table->contents, bundle, pending);
    return add_part(volume, bundle, reads);
}

int bundle_give_build(struct gossip_replication *replication, struct attached_volume *attached,
                      struct bundle *bundle, uint64_t now_ms, struct gossip_update *update)
{
    assert(bundle->phase == BUNDLE_BUILDING);
    attached->trim.giving_until_ms = now_ms + IMAGE_GIVING_MS;
    update->again = true;
    if (update->reads >= GOSSIP_STEP_READS_MAX)
        return 0;
    const int rv = build_some(replication, attached->volume, bundle, &update->reads);
    bundle->give.lacks_space = rv == REPLICA_E_NOSPACE;
    if (rv == 0)
        bundle->progress_ms = now_ms;
    else if (bundle->give.lacks_space && now_ms < bundle->progress_ms + SPACE_WAIT_MS)
        bundle->due_ms = now_ms + SPACE_RETRY_MS;
    else
        bundle_drop(bundle, update);
    return rv == REPLICA_E_CORRUPT ? rv : 0;
}

static bool may_build(const struct gossip_replication *replication, const struct attached_volume *attached)
{
    size_t builds = 0, of_volume = 0;
    REPLICA_LIST_EACH (const struct bundle, other, &replication->bundles, link) {
        builds += other->phase == BUNDLE_BUILDING;
        of_volume += replica_id_equal(&other->volume, &attached->id);
    }
    return builds < BUILDS_MAX && of_volume < OF_VOLUME_MAX && replication->bundles.n < BUNDLES_MAX;
}

static struct bundle *begin_build(struct gossip_replication *replication,
                                  const struct attached_volume *attached,
                                  const struct bundle_question *question, struct gossip_update *update)
{
    struct bundle *bundle =
        may_build(replication, attached) && replication->rpc->now_ms >= replication->bundles_rest_ms
            ? bundle_add(replication, &attached->id, &question->subject, &replication->self)
            : NULL;
    if (bundle == NULL)
        return NULL;
    if (bundle_parts_begin(replication, attached->volume, bundle) != 0) {
        bundle_free(replication, bundle);
        return NULL;
    }

    struct replica_image earlier = bundle->manifest.image;
    if (question->subject.kind != BUNDLE_TREE && last_listing_describe(replication, attached, &earlier) &&
        replica_vector_covers(&earlier.applied, &question->at_least))
        bundle->manifest.image = earlier;

    bundle->give.epoch = replication_configuration(replication, attached)->epoch;
    bundle->phase = BUNDLE_BUILDING;
    update->again = true;
    return bundle;
}

/* Answering */

/* The log must lead from an image to the present. */
static bool is_usable(const struct gossip_replication *replication, const struct attached_volume *attached,
                      const struct bundle *bundle, const struct bundle_question *question)
{
    const struct replica_image *image = &bundle->manifest.image;
    return bundle->phase != BUNDLE_DROPPED && replica_id_equal(&bundle->voter, &replication->self) &&
           replica_id_equal(&bundle->volume, &attached->id) &&
           bundle->subject.kind == question->subject.kind &&
           replica_id_equal(&bundle->subject.tree, &question->subject.tree) &&
           replica_id_equal(&bundle->subject.base, &question->subject.base) &&
           bundle->give.epoch == replication_configuration(replication, attached)->epoch &&
           (bundle->subject.kind == BUNDLE_TREE ||
            (image->apply_seq >= replica_volume_state(attached->volume)->base_seq &&
             replica_vector_covers(&image->applied, &question->at_least)));
}

/* A newer bundle pays off once the deltas after this one have cost the voter as much as sending it again. */
static bool is_stale(const struct bundle *bundle, uint64_t now_ms)
{
    return bundle->subject.kind != BUNDLE_TREE && bundle->phase == BUNDLE_READY &&
           bundle->give.deltas > bundle->bytes / DELTA_BYTES && now_ms >= bundle->progress_ms + REUSE_MS_MIN;
}

/* NULL: the question is refused. During the pass of a purge, the map may still have purged data. */
static struct bundle *choose_bundle(struct gossip_replication *replication,
                                    const struct attached_volume *attached,
                                    const struct bundle_question *question, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct bundle *found = NULL, *begun = NULL;
    bool is_purging;
    if (state->applied_seq == 0 || state->applied_seq < attached->loaded_seq ||
        !replica_vector_covers(&state->applied, &question->at_least) ||
        replica_purge_is_due(attached->volume, &is_purging) != 0 || is_purging)
        return NULL;
    REPLICA_LIST_EACH (struct bundle, bundle, &replication->bundles, link)
        if (found == NULL && is_usable(replication, attached, bundle, question))
            found = bundle;
    if (found == NULL || is_stale(found, replication->rpc->now_ms))
        begun = begin_build(replication, attached, question, update);
    return begun != NULL ? begun : found;
}

/* The store removes a segment that is damaged. */
static struct bundle *find_awaited(const struct gossip_replication *replication,
                                   const struct replica_id *volume, const struct replica_content_id *segment,
                                   struct gossip_update *update)
{
    struct bundle *bundle = bundle_find(replication, volume, segment);
    if (bundle != NULL &&
        replica_contents_state(replication->table->contents, segment) < REPLICA_CONTENTS_FILLED)
        bundle_drop(bundle, update);
    return bundle != NULL && bundle->phase == BUNDLE_READY ? bundle : NULL;
}

static bool is_near(const struct gossip_member *member, const struct replica_id *source,
                    const struct replica_id *to)
{
    struct gossip_member_record a, b;
    return gossip_member_is_alive(member, source) && gossip_member_find(member, source, &a) &&
           (!gossip_member_find(member, to, &b) || gossip_member_zone(&a) == gossip_member_zone(&b));
}

/* The swarm would use a voter whenever its link is idle. So most receivers learn only of a random sample of earlier ones. */
static void choose_sources(struct gossip_replication *replication, struct bundle *bundle,
                           const struct replica_id *to, struct bundle_manifest *manifest)
{
    size_t at = 0, near = 0;
    for (; at < bundle->give.receivers_n && !replica_id_equal(&bundle->give.receivers[at].store, to); at++) {
        if (replication->rpc->now_ms >= bundle->give.receivers[at].asked_ms + BUNDLE_LEASE_MS ||
            !is_near(replication->member, &bundle->give.receivers[at].store, to))
            continue;
        const size_t place = ++near <= BUNDLE_SOURCES_MAX ? manifest->sources_n++
                                                          : gossip_random_below(&replication->random, near);
        if (place < BUNDLE_SOURCES_MAX)
            manifest->sources[place] = bundle->give.receivers[at].store;
    }
    if (near < SEEDS)
        manifest->sources[manifest->sources_n++] = replication->self;
    if (at == BUNDLE_RECEIVERS_MAX)
        at = gossip_random_below(&replication->random, BUNDLE_RECEIVERS_MAX);
    bundle->give.receivers[at].store = *to;
    bundle->give.receivers[at].asked_ms = replication->rpc->now_ms;
    bundle->give.receivers_n += at == bundle->give.receivers_n;
}

/* A refusal would cost the whole tree. So a patch waits until this voter has the tag's move, and for the place of another patch. */
static bool is_postponed(const struct gossip_replication *replication, const struct attached_volume *attached,
                         const struct bundle_question *question)
{
    if (!bundle_is_patch(&question->subject) || question->awaited.length > 0)
        return false;
    REPLICA_LIST_EACH (const struct bundle, other, &replication->bundles, link)
        if (bundle_is_patch(&other->subject) && !may_build(replication, attached))
            return true;
    return !replica_vector_covers(&replica_volume_state(attached->volume)->applied, &question->at_least);
}

static struct bundle_answer answer_question(struct gossip_replication *replication,
                                            const struct replica_id *to,
                                            const struct attached_volume *attached,
                                            const struct bundle_question *question,
                                            struct gossip_update *update)
{
    struct bundle *bundle = question->awaited.length > 0
                                ? find_awaited(replication, &attached->id, &question->awaited, update)
                                : choose_bundle(replication, attached, question, update);
    struct bundle_answer answer = {.id = question->id};

    /* The asker gives up unless this figure rises, and applying the move of a large tag takes long. */
    if (bundle_is_patch(&question->subject))
        answer.bytes = attached->partial_steps;

    if (bundle == NULL) {
        answer.phase = is_postponed(replication, attached, question) ? BUNDLE_BUILDING : BUNDLE_DROPPED;
        return answer;
    }

    answer.phase = bundle->phase;
    answer.bytes += bundle->bytes;
    bundle->used_ms = replication->rpc->now_ms;
    if (bundle->phase == BUNDLE_READY && question->awaited.length == 0) {
        answer.manifest = bundle->manifest;
        choose_sources(replication, bundle, to, &answer.manifest);
        bundle->give.deltas +=
            replica_volume_state(attached->volume)->applied_seq - bundle->manifest.image.apply_seq;
    }
    return answer;
}

int bundle_give_receive(struct gossip_replication *replication, const struct gossip_replication_event *event,
                        struct gossip_update *update)
{
    const struct gossip_principal *from = event->message.from;
    struct bundle_question question = {0};
    struct replica_id volume;
    int rv = VOLUME_DECODE(&event->message, &volume, bundle_wire_question, &question);
    const struct attached_volume *attached = attached_volume_find(replication->table, &volume);
    if (rv != 0 || attached == NULL || !replication_admit(replication, &volume, from, &rv) ||
        audit_applies(attached) ||
        !replication_take_vectors(replication, &volume, &from->store, &question.at_least, NULL, update))
        return rv;
    const struct bundle_answer answer =
        answer_question(replication, &from->store, attached, &question, update);
    REPLICATION_SEND(update, &from->store, MESSAGE_BUNDLE, &volume, bundle_wire_answer, &answer,
                     answer.manifest.segments_n > 0);
    return 0;
}
