/* A voter's cache of traces. It is only in memory, so a restart empties it, and the next start fills it again.
 *
 *   received ──▸ unchecked ──each read is checked──▸ kept ──replaced, displaced, purged or audited──▸ dropped
 *
 * Any reader of a volume may send a trace, so its contents are checked. A node serves what it is fetching to
 * all readers of that volume. A foreign content in a trace could thus make it give away another volume's data. */
#include "transfer/traces.h"

#include "gossip/rpc.h"

#include <assert.h>
#include <stdlib.h>

#define STEP_CHECKS 64 /* Each costs a few seeks. */

struct kept_trace {
    struct replica_link link;
    struct replica_id volume;
    uint64_t purges; /* that the volume had when the trace arrived */
    struct trace *trace;

    /* While it is unchecked, the reads of `received` move to `trace` one by one. */
    struct trace *received;
    size_t checked_n;
    /* Once it is kept: how many of its reads the trace that is being checked has too. */
    size_t common_n;
};

static void drop(struct replica_list *list, struct kept_trace *kept)
{
    replica_list_remove(list, &kept->link);
    trace_destroy(&kept->trace);
    trace_destroy(&kept->received);
    free(kept);
}

static bool may_keep(const struct traces *traces, const struct replica_id *volume, uint64_t *ret_purges)
{
    const struct gossip_swarm *swarm = traces->swarm;

    return traces_are_allowed(traces, volume) &&
           gossip_control_has_seat(swarm->control, volume, &swarm->self) &&
           traces->count_purges(swarm->directory.context, volume, ret_purges);
}

static bool is_outdated(const struct traces *traces, const struct kept_trace *kept)
{
    uint64_t purges;

    return !may_keep(traces, &kept->volume, &purges) || purges != kept->purges;
}

/* Content ids are metadata, which a node gets only once a purge would wait for it (gossip/readers.h). */
static bool is_reader(const struct traces *traces, const struct gossip_principal *from,
                      const struct replica_id *volume)
{
    return gossip_rpc_permits(traces->swarm->rpc, from, volume, GOSSIP_RPC_MAY_READ) &&
           readers_may_serve(traces->readers, volume, &from->store);
}

/* Keeping */

int traces_voter_receive_trace(void *context, const struct gossip_message *message,
                               struct gossip_update *update)
{
    struct traces *traces = context;
    struct trace_message offer;
    uint64_t purges;

    if (REPLICA_DECODE(message->payload, message->size, trace_code_message, &offer) != 0)
        return REPLICA_E_MALFORMED;

    /* Nodes that have started together send nearly the same trace, so little is lost if the queue is full. */
    if (traces->unchecked.n == TRACES_UNCHECKED_MAX || !is_reader(traces, message->from, &offer.volume) ||
        !may_keep(traces, &offer.volume, &purges))
        return 0;

    struct kept_trace *kept = malloc(sizeof *kept);
    if (kept == NULL)
        return 0;
    *kept = (struct kept_trace){
        .volume = offer.volume, .purges = purges, .trace = trace_new(offer.reads.n, traces->seed)};
    replica_list_append(&traces->unchecked, &kept->link);

    const int rv = trace_decode(&offer, traces->seed, &kept->received);
    if (rv != 0 || kept->trace == NULL) {
        drop(&traces->unchecked, kept);
        return rv == REPLICA_E_NOMEM ? 0 : rv;
    }
    update->again = true;
    return 0;
}

static void check_read(struct traces *traces, struct kept_trace *newer, const struct trace_chunk *chunk)
{
    const struct gossip_swarm_directory *directory = &traces->swarm->directory;
    bool is_known = trace_count_chunks(newer->trace, &chunk->content) > 0;

    REPLICA_LIST_EACH (struct kept_trace, older, &traces->kept, link) {
        if (replica_id_equal(&older->volume, &newer->volume) && trace_find(older->trace, chunk) != NULL) {
            older->common_n++;
            is_known = true;
        }
    }

    if (is_known || directory->belongs(directory->context, &newer->volume, &chunk->content))
        (void)trace_add(newer->trace, chunk);
}

/* A trace replaces those of which it has nearly all reads, such as earlier runs of its program. */
static void keep(struct traces *traces, struct kept_trace *newer)
{
    struct kept_trace *oldest = NULL;
    size_t others = 0;

    REPLICA_LIST_EACH (struct kept_trace, older, &traces->kept, link) {
        if (!replica_id_equal(&older->volume, &newer->volume))
            continue;

        if (older->common_n >= older->trace->n - older->trace->n / 8)
            drop(&traces->kept, older);
        else if (others++ == 0)
            oldest = older;
    }

    if (others == TRACES_PER_VOLUME_MAX)
        drop(&traces->kept, oldest);
    if (traces->kept.n == TRACES_KEPT_MAX)
        drop(&traces->kept, REPLICA_ITEM(traces->kept.first, struct kept_trace, link));

    trace_destroy(&newer->received);
    replica_list_remove(&traces->unchecked, &newer->link);
    replica_list_append(&traces->kept, &newer->link);
}

static void continue_check(struct traces *traces, struct kept_trace *newer)
{
    assert(newer->checked_n <= newer->received->n);

    if (newer->checked_n == 0)
        REPLICA_LIST_EACH (struct kept_trace, older, &traces->kept, link)
            older->common_n = 0;

    for (size_t n = 0; n < STEP_CHECKS && newer->checked_n < newer->received->n; n++)
        check_read(traces, newer, &newer->received->reads[newer->checked_n++].chunk);
    if (newer->checked_n < newer->received->n)
        return;

    if (newer->trace->n >= TRACE_READS_MIN)
        keep(traces, newer);
    else
        drop(&traces->unchecked, newer);
}

static void drop_outdated(const struct traces *traces, struct replica_list *list)
{
    REPLICA_LIST_EACH (struct kept_trace, kept, list, link)
        if (is_outdated(traces, kept))
            drop(list, kept);
}

void traces_voter_tick(struct traces *traces, struct gossip_update *update)
{
    drop_outdated(traces, &traces->kept);
    drop_outdated(traces, &traces->unchecked);
    if (traces->unchecked.n == 0)
        return;

    continue_check(traces, REPLICA_ITEM(traces->unchecked.first, struct kept_trace, link));
    if (traces->unchecked.n > 0)
        update->again = true;
}

void traces_voter_close(struct traces *traces)
{
    REPLICA_LIST_EACH (struct kept_trace, kept, &traces->kept, link)
        drop(&traces->kept, kept);
    REPLICA_LIST_EACH (struct kept_trace, kept, &traces->unchecked, link)
        drop(&traces->unchecked, kept);
}

/* Serving */

/* How many of the reader's misses the trace has. One that the reader holds already counts as having none. */
static size_t count_matches(const struct trace *trace, const struct trace_question *question)
{
    size_t n = 0;

    for (size_t i = 0; i < question->held_n; i++)
        if (question->held[i] == trace->id)
            return 0;

    for (size_t i = 0; i < question->misses_n; i++)
        n += trace_find(trace, &question->misses[i]) != NULL;
    return n;
}

/* Of equally good traces, the one that was used last is chosen. NULL: none has any of the misses. */
static struct kept_trace *choose_trace(const struct traces *traces, const struct trace_question *question)
{
    struct kept_trace *best = NULL;
    size_t best_n = 1;

    REPLICA_LIST_EACH (struct kept_trace, kept, &traces->kept, link) {
        if (!replica_id_equal(&kept->volume, &question->volume) || is_outdated(traces, kept))
            continue;

        const size_t n = count_matches(kept->trace, question);
        if (n >= best_n) {
            best = kept;
            best_n = n;
        }
    }
    return best;
}

int traces_voter_receive_question(void *context, const struct gossip_message *message,
                                  struct gossip_update *update)
{
    struct traces *traces = context;
    struct trace_question question;
    struct replica_buffer payload = {0};

    if (REPLICA_DECODE(message->payload, message->size, trace_code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    if (!is_reader(traces, message->from, &question.volume))
        return 0;

    struct kept_trace *kept = choose_trace(traces, &question);
    if (kept == NULL)
        return 0;
    replica_list_remove(&traces->kept, &kept->link);
    replica_list_append(&traces->kept, &kept->link);

    trace_encode(kept->trace, &question.volume, &payload);
    gossip_update_send(update, &message->from->store, GOSSIP_MODULE_SWARM, TRACE_ANSWER, &payload, false);
    replica_buffer_close(&payload);
    return 0;
}
