/* A voter's copies of streams.
 *
 *   fetching spans ──the fetch of its content begins──▸ waiting ──the content has inherited it, or is here──▸ dropped
 *
 * A copy is also dropped by its writer, by a purge, and for the space of a commit. A dropped copy has no data, and ignores
 * further spans. Any copy is forgotten when its lease ends. */
#include "volume/quorum/early/quorum_early.h"

#include "gossip/swarm.h"
#include "replica/mutant.h"
#include "replica/purge.h"

#include <assert.h>
#include <stdlib.h>

/* Spans of one writer that are fetched at once. All voters take them in the same order, and so have chunks to exchange. */
#define FETCHES_MAX    8
#define COPIES_MAX     (REPLICA_STREAMS_MAX / 2) /* The other streams are left to this node's own files. */
#define QUEUED_MAX     65536                     /* spans of all copies: 4 MiB of memory */
#define SPACE_RETRY_MS 1000

struct early_copy {
    struct replica_link link;
    struct replica_id volume, salt;
    uint64_t stream;      /* 0: closed */
    uint64_t close_at_ms; /* not 0: dropped */
    uint64_t until_ms;
    bool is_unwanted; /* The next timer step drops it. */
};

struct early_fetch {
    struct replica_link link;
    struct early_copy *copy;
    struct replica_span span;
};

struct early_writer {
    struct replica_link link;
    struct replica_id store;
    struct replica_list copies;
    struct replica_list queued, running; /* fetches */
    uint64_t retry_at_ms;
};

static void free_fetch(struct gossip_quorum *quorum, struct replica_list *list, struct early_fetch *fetch)
{
    assert(quorum->early.fetches_n > 0);
    quorum->early.fetches_n--;
    replica_list_remove(list, &fetch->link);
    free(fetch);
}

static void stop_fetches(struct gossip_quorum *quorum, struct early_writer *writer,
                         const struct early_copy *copy, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct early_fetch, fetch, &writer->queued, link)
        if (fetch->copy == copy)
            free_fetch(quorum, &writer->queued, fetch);
    REPLICA_LIST_EACH (struct early_fetch, fetch, &writer->running, link)
        if (fetch->copy == copy) {
            gossip_update_note(update, GOSSIP_NOTE_UNWANT, &copy->volume, NULL, &fetch->span.id);
            free_fetch(quorum, &writer->running, fetch);
        }
}

/* The swarm announces chunks until their fetches have ended, so a later step closes the stream. */
static void drop_copy(struct gossip_quorum *quorum, struct early_writer *writer, struct early_copy *copy,
                      struct gossip_update *update)
{
    if (copy->close_at_ms != 0)
        return;
    stop_fetches(quorum, writer, copy, update);
    copy->close_at_ms = quorum->time.now_ms + 1;
    gossip_update_wake(update, copy->close_at_ms);
}

/* Messages */

static struct early_writer *open_writer(struct gossip_quorum *quorum, const struct replica_id *store)
{
    REPLICA_LIST_EACH (struct early_writer, known, &quorum->early.writers, link)
        if (replica_id_equal(&known->store, store))
            return known;
    struct early_writer *writer = calloc(1, sizeof *writer);
    if (writer != NULL) {
        writer->store = *store;
        replica_list_append(&quorum->early.writers, &writer->link);
    }
    return writer;
}

static struct early_copy *open_copy(struct gossip_quorum *quorum, struct early_writer *writer,
                                    const struct replica_id *volume, const struct quorum_stream *message)
{
    struct early_copy *copy;
    REPLICA_LIST_EACH (struct early_copy, known, &writer->copies, link)
        if (replica_id_equal(&known->salt, &message->salt) && replica_id_equal(&known->volume, volume))
            return known;
    if (message->span.id.length == 0 || quorum->early.copies_n == COPIES_MAX ||
        (copy = malloc(sizeof *copy)) == NULL)
        return NULL;
    *copy = (struct early_copy){.volume = *volume, .salt = message->salt};
    (void)quorum_early_ops(quorum)->open(quorum->table->contents, &copy->salt, &copy->stream);
    replica_list_append(&writer->copies, &copy->link);
    quorum->early.copies_n++;
    return copy;
}

static int queue_span(struct gossip_quorum *quorum, struct early_writer *writer, struct early_copy *copy,
                      const struct replica_span *span)
{
    struct early_fetch *fetch = malloc(sizeof *fetch);
    if (fetch == NULL)
        return REPLICA_E_NOMEM;
    *fetch = (struct early_fetch){.copy = copy, .span = *span};
    replica_list_append(&writer->queued, &fetch->link);
    quorum->early.fetches_n++;
    return 0;
}

int quorum_early_voter_receive(struct gossip_quorum *quorum, const struct gossip_volume *volume,
                               const struct replica_id *store, const struct quorum_stream *message,
                               struct gossip_update *update)
{
    const struct replica_volume *replica = attached_volume_replica(quorum->table, &volume->id);
    if (quorum_early_ops(quorum) == NULL || replica == NULL || volume->deleted ||
        message->purges_n < replica_purge_state(replica)->records_n)
        return 0;
    struct early_writer *writer = open_writer(quorum, store);
    struct early_copy *copy = writer == NULL ? NULL : open_copy(quorum, writer, &volume->id, message);
    update->again = true;
    if (copy == NULL)
        return 0;
    copy->until_ms = quorum->time.now_ms + EARLY_LEASE_MS;
    copy->is_unwanted = copy->is_unwanted || message->is_abandoned;
    if (message->content.length > 0)
        quorum_early_ops(quorum)->bind(quorum->table->contents, copy->stream, &message->content);
    return copy->stream != 0 && copy->close_at_ms == 0 && message->span.id.length > 0 &&
                   quorum->early.fetches_n < QUEUED_MAX
               ? queue_span(quorum, writer, copy, &message->span)
               : 0;
}

/* Timer steps */

static void tend_copy(struct gossip_quorum *quorum, struct early_writer *writer, struct early_copy *copy,
                      struct gossip_update *update)
{
    struct replica_contents *contents = quorum->table->contents;
    const struct replica_stream_status status = quorum_early_ops(quorum)->status(contents, copy->stream);
    const bool is_bound = status.state == REPLICA_STREAM_BOUND;
    const bool has_lapsed = quorum->time.now_ms >= copy->until_ms && !REPLICA_MUTANT(KEEP_SILENT_STREAMS);
    if (has_lapsed || copy->is_unwanted || status.state == REPLICA_STREAM_INHERITED)
        drop_copy(quorum, writer, copy, update);
    else if (is_bound && gossip_swarm_is_fetching(quorum->early.swarm, &status.content))
        stop_fetches(quorum, writer, copy, update);
    else if (is_bound && replica_contents_state(contents, &status.content) >= REPLICA_CONTENTS_FILLED)
        drop_copy(quorum, writer, copy, update);
    if (copy->stream != 0 && copy->close_at_ms > quorum->time.now_ms) {
        gossip_update_wake(update, copy->close_at_ms);
    } else if (copy->stream != 0 && copy->close_at_ms != 0) {
        quorum_early_ops(quorum)->close(contents, copy->stream);
        copy->stream = 0;
    }
    if (has_lapsed && copy->stream == 0) {
        replica_list_remove(&writer->copies, &copy->link);
        quorum->early.copies_n--;
        free(copy);
    } else if (copy->until_ms > quorum->time.now_ms) {
        gossip_update_wake(update, copy->until_ms);
    }
}

/* Returns false if the span has to wait for space. Like a prefetch, it displaces only cached data that is not in use. */
static bool start_fetch(struct gossip_quorum *quorum, struct early_writer *writer,
                        struct gossip_update *update)
{
    struct early_fetch *fetch = REPLICA_ITEM(writer->queued.first, struct early_fetch, link);
    uint64_t lacking = 0;
    assert(fetch->copy->stream != 0);
    const int rv = quorum_early_ops(quorum)->expect(quorum->table->contents, fetch->copy->stream,
                                                    &fetch->span, &lacking);
    if (rv == REPLICA_E_NOSPACE) {
        if (quorum->early.evict(quorum->make_space_context, lacking, true, update) != REPLICA_E_AGAIN)
            writer->retry_at_ms = quorum->time.now_ms + SPACE_RETRY_MS;
        return false;
    }
    if (rv != 0) {
        free_fetch(quorum, &writer->queued, fetch);
        return true;
    }
    replica_list_append(&writer->running, replica_list_pop(&writer->queued));
    gossip_update_note(update, GOSSIP_NOTE_WANT, &fetch->copy->volume, &writer->store, &fetch->span.id);
    return true;
}

/* No reason keeps a span, so the swarm also ends its fetch if no peer has the rest of it. */
static void tend_fetches(struct gossip_quorum *quorum, struct early_writer *writer,
                         struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct early_fetch, fetch, &writer->running, link)
        if (!gossip_swarm_is_fetching(quorum->early.swarm, &fetch->span.id))
            free_fetch(quorum, &writer->running, fetch);
    while (writer->queued.n > 0 && writer->running.n < FETCHES_MAX &&
           quorum->time.now_ms >= writer->retry_at_ms && start_fetch(quorum, writer, update))
        ;
    if (quorum->time.now_ms < writer->retry_at_ms)
        gossip_update_wake(update, writer->retry_at_ms);
}

void quorum_early_voter_tend(struct gossip_quorum *quorum, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct early_writer, writer, &quorum->early.writers, link) {
        REPLICA_LIST_EACH (struct early_copy, copy, &writer->copies, link)
            tend_copy(quorum, writer, copy, update);
        tend_fetches(quorum, writer, update);
        if (writer->copies.n == 0) {
            assert(writer->queued.n + writer->running.n == 0);
            replica_list_remove(&quorum->early.writers, &writer->link);
            free(writer);
        }
    }
}

/* For other modules */

bool quorum_early_voter_drop(struct gossip_quorum *quorum, const struct replica_id *volume,
                             struct gossip_update *update)
{
    bool has_any = false;
    if (volume == NULL ? REPLICA_MUTANT(KEEP_STREAMS_WHEN_FULL) : REPLICA_MUTANT(KEEP_PURGED_STREAMS))
        return false;
    REPLICA_LIST_EACH (const struct early_writer, writer, &quorum->early.writers, link)
        REPLICA_LIST_EACH (struct early_copy, copy, &writer->copies, link)
            if (copy->stream != 0 && (volume == NULL || replica_id_equal(&copy->volume, volume))) {
                update->again = update->again || !copy->is_unwanted;
                copy->is_unwanted = has_any = true;
            }
    return has_any;
}

bool quorum_early_voter_serves(const struct gossip_quorum *quorum, const struct replica_id *volume,
                               uint64_t stream)
{
    REPLICA_LIST_EACH (const struct early_writer, writer, &quorum->early.writers, link)
        REPLICA_LIST_EACH (const struct early_copy, copy, &writer->copies, link)
            if (copy->stream == stream)
                return replica_id_equal(&copy->volume, volume);
    return false;
}

void quorum_early_voter_close(struct gossip_quorum *quorum)
{
    REPLICA_LIST_EACH (struct early_writer, writer, &quorum->early.writers, link) {
        REPLICA_LIST_EACH (struct early_fetch, fetch, &writer->queued, link)
            free(fetch);
        REPLICA_LIST_EACH (struct early_fetch, fetch, &writer->running, link)
            free(fetch);
        REPLICA_LIST_EACH (struct early_copy, copy, &writer->copies, link)
            free(copy);
        free(writer);
    }
}
