/* The streams that this node sends. A stream ends when its file is removed or committed, or when the volume has a purge. */
#include "volume/quorum/early/quorum_early.h"

#include "gossip/scope.h"
#include "replica/purge.h"
#include "volume/quorum/writer/quorum_bucket.h"

#include <assert.h>
#include <stdlib.h>

struct early_source {
    struct replica_link link;
    struct replica_id volume;
    uint64_t stream;
    bool is_for_bucket;
    struct quorum_stream told; /* what each message repeats */
    uint64_t check_at_ms;
};

static struct early_source *find_source(const struct gossip_quorum *quorum, uint64_t stream)
{
    REPLICA_LIST_EACH (struct early_source, source, &quorum->early.sources, link)
        if (source->stream == stream)
            return source;
    return NULL;
}

static void tell_voters(const struct gossip_quorum *quorum, const struct early_source *source,
                        struct replica_span span, struct gossip_update *update)
{
    struct quorum_offer offer = {.stream = source->told};
    offer.stream.span = span;
    if (!source->is_for_bucket)
        quorum_offer_broadcast(quorum, &source->volume, &offer, update);
}

/* After a commit the voters are not told, because a slow one may still need its copy. */
static void end_source(struct gossip_quorum *quorum, struct early_source *source, bool is_committed,
                       struct gossip_update *update)
{
    source->told.is_abandoned = !is_committed;
    if (!is_committed)
        tell_voters(quorum, source, (struct replica_span){.first = 0}, update);
    quorum_early_ops(quorum)->close(quorum->table->contents, source->stream);
    replica_list_remove(&quorum->early.sources, &source->link);
    free(source);
    update->again = true; /* The module bucket cancels its uploads. */
}

/* NULL: the stream cannot leave early. */
static struct early_source *add_source(struct gossip_quorum *quorum, const struct replica_id *volume,
                                       uint64_t stream, uint64_t now_ms)
{
    const struct gossip_volume *entry = gossip_control_volume(quorum->control, volume);
    const struct replica_volume *replica = attached_volume_replica(quorum->table, volume);
    struct early_source *source;
    if (entry == NULL || entry->deleted || replica == NULL ||
        !gossip_scope_allows(&quorum->self, entry, true) || quorum->early.sources.n == REPLICA_STREAMS_MAX ||
        quorum_early_ops(quorum)->status(quorum->table->contents, stream).state != REPLICA_STREAM_OPEN ||
        (source = malloc(sizeof *source)) == NULL)
        return NULL;
    *source = (struct early_source){.volume = *volume,
                                    .stream = stream,
                                    .is_for_bucket = entry->bucket.address[0] != '\0',
                                    .told.purges_n = replica_purge_state(replica)->records_n,
                                    .check_at_ms = now_ms + EARLY_RENEW_MS};
    gossip_random_id(&quorum->random, &source->told.salt);
    replica_list_append(&quorum->early.sources, &source->link);
    return source;
}

int quorum_early_send(struct gossip_quorum *quorum, const struct replica_id *volume, uint64_t stream,
                      uint32_t first, uint64_t now_ms, struct gossip_update *update)
{
    struct early_source *source = find_source(quorum, stream);
    struct replica_span span;
    if (source == NULL && (source = add_source(quorum, volume, stream, now_ms)) == NULL)
        return 0;
    gossip_update_wake(update, source->check_at_ms);
    if (!quorum_early_ops(quorum)->take(quorum->table->contents, stream, &source->told.salt, first, &span))
        return 0;
    tell_voters(quorum, source, span, update);
    return source->is_for_bucket
               ? quorum->bucket_ops->early_add(quorum->bucket, &source->volume, stream, &span)
               : 0;
}

/* A view references the content a moment later, so the next check waits for that. */
void quorum_early_announce(struct gossip_quorum *quorum, uint64_t now_ms, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct early_source, source, &quorum->early.sources, link) {
        if (source->told.content.length > 0)
            continue;
        source->told.content =
            quorum_early_ops(quorum)->status(quorum->table->contents, source->stream).content;
        if (source->told.content.length > 0) {
            tell_voters(quorum, source, (struct replica_span){.first = 0}, update);
            source->check_at_ms = now_ms + EARLY_RENEW_MS;
        }
    }
}

static int check_source(struct gossip_quorum *quorum, struct early_source *source,
                        struct gossip_update *update)
{
    const struct replica_stream_status status =
        quorum_early_ops(quorum)->status(quorum->table->contents, source->stream);
    bool is_committed = false, is_wanted = status.state == REPLICA_STREAM_OPEN || status.content.length > 0;
    int rv = 0;
    if (is_wanted && source->told.content.length > 0)
        rv = quorum_offer_find_use(quorum, &source->volume, &source->told.content, &is_committed, &is_wanted);
    update->reads += 3;
    source->check_at_ms = quorum->time.now_ms + EARLY_RENEW_MS;
    gossip_update_wake(update, source->check_at_ms);
    if (is_committed || !is_wanted)
        end_source(quorum, source, is_committed, update);
    else
        tell_voters(quorum, source, (struct replica_span){.first = 0}, update);
    return rv;
}

int quorum_early_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                       struct gossip_update *update)
{
    const bool is_timer = event->kind == GOSSIP_QUORUM_EVENT_TIMER;
    int rv = 0;
    if (is_timer || event->kind == GOSSIP_QUORUM_EVENT_SETTLED)
        quorum_early_announce(quorum, event->time.now_ms, update);
    if (!is_timer)
        return 0;
    quorum_early_voter_tend(quorum, update);
    REPLICA_LIST_EACH (struct early_source, source, &quorum->early.sources, link)
        if (rv == 0 && event->time.now_ms >= source->check_at_ms && update->reads < GOSSIP_STEP_READS_MAX)
            rv = check_source(quorum, source, update);
        else
            gossip_update_wake(update, source->check_at_ms);
    return rv;
}

bool quorum_early_serves(const struct gossip_quorum *quorum, const struct replica_id *volume,
                         const struct replica_content_id *span)
{
    const struct replica_stream_ops *ops = quorum_early_ops(quorum);
    const uint64_t stream = ops == NULL ? 0 : ops->of_span(quorum->table->contents, span);
    const struct early_source *source = find_source(quorum, stream);
    assert(replica_span_is(span));
    return source != NULL ? replica_id_equal(&source->volume, volume)
                          : stream != 0 && quorum_early_voter_serves(quorum, volume, stream);
}

int quorum_early_purge(struct gossip_quorum *quorum, const struct replica_id *volume,
                       struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct early_source, source, &quorum->early.sources, link)
        if (replica_id_equal(&source->volume, volume))
            end_source(quorum, source, false, update);
    return quorum_early_voter_drop(quorum, volume, update) ? REPLICA_E_BUSY : 0;
}

void quorum_early_close(struct gossip_quorum *quorum)
{
    while (quorum->early.sources.n > 0)
        free(REPLICA_ITEM(replica_list_pop(&quorum->early.sources), struct early_source, link));
    quorum_early_voter_close(quorum);
}
