/* Gets a part. Each source is asked once, because the swarm has the retries and explains the failures. */
#include "transfer/leaves.h"

#include "gossip/rpc.h"
#include "replica/contents_origin.h"
#include "transfer/swarm_origin.h"

#include <assert.h>

/* Leaves that peers owe this node. They share the control channel with probes, which they must not delay. */
#define ASKED_MAX 16

static void fail_part(struct leaves_part *part)
{
    leaves_pause(part->leaves, &part->file->volume);
    leaves_free_part(part);
}

static void complete_part(struct leaves_part *part)
{
    part->leaves->swarm->received_bytes += leaves_wire_size(&part->file->content, part->range);
    leaves_move_part(part, LEAVES_READY);
}

static void fill_part(struct leaves_part *part, const uint8_t *bytes, size_t n)
{
    assert(n == leaves_wire_size(&part->file->content, part->range));

    memcpy(part->bytes, bytes, n);
    complete_part(part);
}

/* The volume's own bucket */

static void end_bucket_read(struct leaves_bucket_read *read, int code)
{
    struct leaves_part *part = REPLICA_ITEM(read, struct leaves_part, bucket_read);

    assert(part->state == LEAVES_DOWNLOADING);

    switch (code) {
    case 0:
        part->leaves->status.origin_bytes += leaves_wire_size(&read->content, read->range);
        complete_part(part);
        break;
    case REPLICA_E_ABSENT:
        /* An older release has uploaded the file. The volume's other files may have leaf ids. */
        part->file->is_shared = true;
        leaves_free_part(part);
        break;
    case REPLICA_E_NOTFOUND:
    case REPLICA_E_MISMATCH:
        /* This concerns one chunk or object. The swarm fetches the chunk, from another location if need be. */
        leaves_free_part(part);
        break;
    default:
        fail_part(part);
        break;
    }
}

static void download_from_bucket(struct leaves_part *part)
{
    struct gossip_leaves *leaves = part->leaves;

    part->bucket_read = (struct leaves_bucket_read){.volume = part->file->volume,
                                                    .content = part->file->content,
                                                    .range = part->range,
                                                    .bytes = part->bytes,
                                                    .done = end_bucket_read};
    leaves_move_part(part, LEAVES_DOWNLOADING);

    const int rv = leaves_bucket_start(&leaves->bucket, leaves->swarm, &part->bucket_read);
    if (rv != 0)
        end_bucket_read(&part->bucket_read, rv);
}

/* The origin */

/* The part waits in the queue again, because the answer counts against ASKED_MAX. */
static void queue_for_relay(struct leaves_part *part)
{
    const struct gossip_swarm *swarm = part->leaves->swarm;
    const struct gossip_running *running = swarm->bucket_ops->running(swarm->bucket);

    assert(!part->is_relayed);

    /* Voters are meant to read the origin themselves. The swarm finds one that can. */
    if (!swarm->directory.caches(swarm->directory.context, &part->file->volume)) {
        fail_part(part);
        return;
    }

    part->is_relayed = true;
    leaves_move_part(part, LEAVES_QUEUED);
    gossip_update_wake(running->update, running->time.now_ms);
}

/* The node tries the origin itself again, because it may have recovered sooner than the voter. */
static void fail_relay(struct leaves_part *part)
{
    part->file->needs_relay = false;
    fail_part(part);
}

static int on_part_downloaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct leaves_part *part = context;

    assert(part->state == LEAVES_DOWNLOADING);
    (void)bucket;

    /* The origin works, so the volume's other files keep their leaves. */
    if (answer->code == REPLICA_E_CHANGED) {
        leaves_free_part(part);
        return 0;
    }
    if (answer->code != 0 || answer->size != part->download.size) {
        part->file->needs_relay = true;
        queue_for_relay(part);
        return 0;
    }

    part->leaves->status.origin_bytes += answer->size;
    fill_part(part, answer->data, answer->size);
    return 0;
}

static void download_from_origin(struct leaves_part *part, struct gossip_update *update)
{
    const struct gossip_swarm *swarm = part->leaves->swarm;
    const struct swarm_bucket_ops *ops = swarm->bucket_ops;
    struct leaves_file *file = part->file;
    struct replica_origin_object object;
    struct replica_content_id donor;

    if (!ops->is_readable(swarm->bucket, &file->volume) ||
        ops->origin_find(swarm->bucket, &file->volume, &file->content, &object) != 0) {
        fail_part(part);
        return;
    }

    if (ops->donor_find(swarm->bucket, &file->volume, &object, &donor) &&
        replica_contents_has(
            swarm->contents, &donor,
            (struct replica_piece){REPLICA_PIECE_CHUNK, part->range.first / REPLICA_CHUNK_LEAVES})) {
        leaves_free_part(part);
        return;
    }

    /* An untrusted node prefers the voters' relay, as it does for chunks. */
    if (file->needs_relay || !ops->origin_trusts(swarm->bucket, &file->volume, NULL)) {
        queue_for_relay(part);
        return;
    }

    part->download = (struct bucket_download){.volume = file->volume,
                                              .offset = part->range.first * REPLICA_LEAF_SIZE,
                                              .size = leaves_wire_size(&file->content, part->range),
                                              .done = on_part_downloaded,
                                              .context = part};
    leaves_move_part(part, LEAVES_DOWNLOADING);

    const int rv = ops->origin_read(swarm->bucket, &object, &part->download);
    if (rv == REPLICA_E_NOMEM)
        update->failed = true;
    else if (rv != 0)
        fail_part(part);
}

/* Choosing peers */

static bool is_available(const struct gossip_leaves *leaves, const struct replica_id *store)
{
    const struct gossip_swarm *swarm = leaves->swarm;

    return gossip_rpc_is_responsive(swarm->rpc, store) && gossip_member_reaches(swarm->member, store) &&
           !leaves_is_paused(leaves, store);
}

static bool reads_through_group(const struct gossip_swarm *swarm, const struct replica_id *volume)
{
    return gossip_group_size(swarm->member) > 1 && swarm->directory.caches(swarm->directory.context, volume);
}

/* The chunks of a file are spread over the nearest voters. The result may be this node, or zero. */
static struct replica_id choose_voter(const struct leaves_part *part,
                                      const struct gossip_configuration *voters)
{
    const struct gossip_swarm *swarm = part->leaves->swarm;
    const uint64_t start =
        gossip_mix(replica_u64_decode(part->file->content.root) + part->range.first / REPLICA_CHUNK_LEAVES);
    struct replica_id chosen = {{0}};

    for (size_t i = 0; i < voters->voters_n; i++) {
        const struct replica_id *voter = &voters->voters[(start + i) % voters->voters_n];
        if (!is_available(part->leaves, voter))
            continue;

        if (!swarm_zone_is_far(swarm, voter))
            return *voter;
        if (replica_id_is_zero(&chosen))
            chosen = *voter;
    }
    return chosen;
}

/* Asking */

static void send_question(struct leaves_part *part, const struct replica_id *to, struct gossip_update *update)
{
    struct gossip_leaves *leaves = part->leaves;
    const struct leaves_question question = {.number = ++leaves->questions,
                                             .volume = part->file->volume,
                                             .content = part->file->content,
                                             .range = part->range,
                                             .fits = leaves_fits_cache(leaves, part->file),
                                             .wants_relay = part->is_relayed};

    part->number = question.number;
    leaves_move_part(part, LEAVES_ASKING);
    GOSSIP_RPC_SEND(update, to, GOSSIP_MODULE_SWARM, LEAVES_ASK, leaves_wire_question, &question, false);
}

static void ask_next_source(struct leaves_part *part, struct gossip_update *update)
{
    const struct gossip_swarm *swarm = part->leaves->swarm;

    while (part->asked_n < part->sources_n) {
        const struct replica_id *source = &part->sources[part->asked_n++];
        if (!is_available(part->leaves, source))
            continue;

        send_question(part, source, update);
        return;
    }

    if (part->is_relayed)
        fail_relay(part);
    else if (reads_through_group(swarm, &part->file->volume))
        leaves_free_part(part); /* A request for the chunk makes its owner keep it for the whole group. */
    else if (replica_contents_origin_is(&part->file->content))
        download_from_origin(part, update);
    else
        download_from_bucket(part);
}

static void start_part(struct leaves_part *part, struct gossip_update *update)
{
    const struct gossip_swarm *swarm = part->leaves->swarm;
    const struct leaves_file *file = part->file;
    const struct gossip_volume *entry = gossip_control_volume(swarm->control, &file->volume);
    const uint32_t chunk = part->range.first / REPLICA_CHUNK_LEAVES;

    assert(part->state == LEAVES_QUEUED);

    if (entry == NULL || file->is_shared || leaves_is_paused(part->leaves, &file->volume)) {
        leaves_free_part(part);
        return;
    }

    if (reads_through_group(swarm, &file->volume))
        part->sources[0] = gossip_group_rank(swarm->member, &file->content, chunk).owner;
    else
        part->sources[0] = choose_voter(part, &entry->configuration);
    part->sources_n = 1;
    part->asked_n = 0;
    ask_next_source(part, update);
}

static uint32_t count_asked(const struct gossip_leaves *leaves)
{
    uint32_t n = 0;

    REPLICA_LIST_EACH (const struct leaves_part, part, &leaves->parts[LEAVES_ASKING], in_state)
        n += part->range.count;
    return n;
}

static const struct replica_id *asked_source(const struct leaves_part *part)
{
    assert(part->state == LEAVES_ASKING);

    return &part->sources[part->asked_n - 1];
}

static void time_out(struct leaves_part *part, struct gossip_update *update)
{
    struct gossip_leaves *leaves = part->leaves;

    if (!part->is_relayed) {
        gossip_rpc_silence_note(leaves->swarm->rpc, asked_source(part), &part->file->volume, part->since_ms);
        leaves_pause(leaves, asked_source(part));
        ask_next_source(part, update);
        return;
    }

    /* The voter has just answered the first question, so it is the origin that is late. As with this node's
     * own downloads, one late answer after a prompt one affects only its own read. */
    if (part->file->was_served)
        leaves_free_part(part);
    else
        fail_relay(part);
}

void leaves_fetch_tick(struct gossip_leaves *leaves, struct gossip_update *update)
{
    const uint32_t timeout_ms = leaves->swarm->options.request_ms_min;

    REPLICA_LIST_EACH (struct leaves_part, part, &leaves->parts[LEAVES_ASKING], in_state) {
        if (leaves->now_ms < part->since_ms + timeout_ms)
            break;
        time_out(part, update);
    }

    REPLICA_LIST_EACH (struct leaves_part, part, &leaves->parts[LEAVES_QUEUED], in_state) {
        if (count_asked(leaves) + part->range.count > ASKED_MAX)
            break;
        start_part(part, update);
    }

    REPLICA_LIST_EACH (const struct leaves_part, part, &leaves->parts[LEAVES_ASKING], in_state)
        gossip_update_wake(update, part->since_ms + timeout_ms);
}

/* Answers */

static bool is_authentic(const struct leaves_part *part, const struct gossip_principal *from,
                         const struct leaves_answer *answer)
{
    const struct leaves_file *file = part->file;

    if (answer->size != leaves_wire_size(&file->content, part->range))
        return false;
    if (replica_contents_origin_is(&file->content))
        return swarm_origin_may_supply(part->leaves->swarm, &file->volume, &file->content, from);
    return replica_merkle_proof_verify(&answer->proof, &file->content, part->range.first, answer->bytes,
                                       answer->size);
}

static void take_answer(struct leaves_part *part, const struct gossip_principal *from,
                        const struct leaves_answer *answer, struct gossip_update *update)
{
    struct gossip_leaves *leaves = part->leaves;

    switch (answer->outcome) {
    case LEAVES_GIVEN:
        if (is_authentic(part, from, answer)) {
            leaves->status.peer_bytes += answer->size;
            fill_part(part, answer->bytes, answer->size);
            return;
        }
        leaves->swarm->bad_pieces++;
        leaves_pause(leaves, &from->store);
        break;
    case LEAVES_ABSENT:
        /* Only the first source may name others, so the search ends. */
        for (size_t i = 0; part->asked_n == 1 && !part->is_relayed && i < answer->others_n; i++)
            part->sources[part->sources_n++] = answer->others[i];
        break;
    case LEAVES_SHARED:
        part->file->is_shared = true;
        leaves_free_part(part);
        return;
    }
    ask_next_source(part, update);
}

int leaves_fetch_receive(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_leaves *leaves = context;
    struct leaves_answer answer = {0};

    if (REPLICA_DECODE(message->payload, message->size, leaves_wire_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;

    leaves->now_ms = leaves->swarm->rpc->now_ms;
    REPLICA_LIST_EACH (struct leaves_part, part, &leaves->parts[LEAVES_ASKING], in_state)
        if (part->number == answer.number && replica_id_equal(asked_source(part), &message->from->store)) {
            take_answer(part, message->from, &answer, update);
            break;
        }

    leaves_fetch_tick(leaves, update);
    return 0;
}
