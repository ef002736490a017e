/* A voter's clocks run only in memory, so a restart or a new seat begins the period again. They use the time
 * of the last tick, and a use gets the time of the next one, so a paused process errs on the safe side. */
#include "peer/idle_voter.h"

#include "peer/peer.h"
#include "replica/mutant.h"
#include "replica/tag.h"

#include <assert.h>
#include <stdlib.h>

#define REPEAT_MS  500
#define SILENCE_MS 5000
#define PROPOSE_MS 2000 /* between the attempts to change a volume's record */

/* As fractions of the floor */
#define REVIEW_DIVISOR 60 /* between searches for absent readers */
#define POLL_DIVISOR   6  /* between the polls about one volume */

/* A volume that may expire, and in which this node has a seat. */
struct seat {
    struct replica_slot slot;
    struct replica_id volume;
    bool is_used; /* since the last tick */
    uint64_t used_ms;
    uint64_t absent_ms;           /* when a reader was last found offline */
    uint64_t consented_index;     /* A deletion may be under way while the record has this index. */
    bool is_kept;                 /* The registry does not say so yet. */
    uint64_t propose_ms, poll_ms; /* the earliest times for the next ones */
};

static struct replica_id own_store(const struct gossip_idle *idle)
{
    struct gossip_member_record self;

    gossip_member_self(gossip_peer_member(idle->peer), &self);
    return self.store;
}

static const struct gossip_volume *find_volume(const struct gossip_idle *idle, const struct replica_id *id)
{
    return gossip_control_volume(gossip_peer_control(idle->peer), id);
}

static bool has_seat(const struct gossip_idle *idle, const struct gossip_volume *volume)
{
    const struct replica_id self = own_store(idle);

    return gossip_configuration_has_seat(&volume->configuration, &self);
}

static bool is_watched(const struct gossip_idle *idle, const struct gossip_volume *volume)
{
    return gossip_idle_may_expire(volume) && has_seat(idle, volume);
}

/* NULL without memory. */
static struct seat *open_seat(struct gossip_idle *idle, const struct gossip_volume *volume)
{
    const uint64_t hash = replica_table_hash(idle->seed, &volume->id, sizeof volume->id);

    assert(is_watched(idle, volume));

    REPLICA_TABLE_MATCHES (struct seat, known, &idle->seats, slot, hash)
        if (replica_id_equal(&known->volume, &volume->id))
            return known;

    struct seat *seat = calloc(1, sizeof *seat);
    if (seat == NULL || replica_table_add(&idle->seats, &seat->slot, hash) != 0) {
        free(seat);
        return NULL;
    }
    seat->volume = volume->id;
    seat->is_used = true;
    return seat;
}

static void close_seat(struct gossip_idle *idle, struct seat *seat)
{
    replica_table_remove(&idle->seats, &seat->slot);
    free(seat);
}

/* Changes the volume's record, which stops any deletion that has not reached the control log yet. */
static void propose_change(struct gossip_idle *idle, struct seat *seat, const struct gossip_volume *volume)
{
    struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = volume->name, .features = GOSSIP_FEATURE_VERSIONS};

    if (idle->now_ms < seat->propose_ms)
        return;
    seat->propose_ms = idle->now_ms + PROPOSE_MS;

    if (seat->is_kept)
        request.features |= GOSSIP_IDLE_KEPT;
    idle->propose(idle->context, &request);
}

/* Uses */

/* Returns whether the use is confirmed. */
static bool note_use(struct gossip_idle *idle, const struct gossip_volume *volume, bool keeps)
{
    if (!gossip_idle_may_expire(volume))
        return !volume->deleted;

    struct seat *seat = open_seat(idle, volume);
    if (seat == NULL)
        return false;
    seat->is_used = true;
    if (keeps && !seat->is_kept) {
        seat->is_kept = true;
        seat->propose_ms = 0; /* The asker waits for the mark. */
    }

    const bool needs_fence = seat->consented_index == volume->index && !REPLICA_MUTANT(IDLE_WITHOUT_FENCE);
    if (needs_fence || seat->is_kept)
        propose_change(idle, seat, volume);
    return !needs_fence;
}

/* If the registries of the two nodes differ, the refusal keeps the asker waiting until they agree. */
static int receive_use(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_idle *idle = context;
    struct gossip_idle_question question;

    if (REPLICA_DECODE(message->payload, message->size, gossip_idle_code_question, &question) != 0)
        return REPLICA_E_MALFORMED;

    const struct gossip_volume *volume = find_volume(idle, &question.volume);
    struct gossip_idle_answer answer = {.id = question.id};
    if (volume != NULL && has_seat(idle, volume)) {
        if (!gossip_rpc_permits(gossip_peer_rpc(idle->peer), message->from, &volume->id, GOSSIP_RPC_MAY_READ))
            return 0;
        answer.is_granted = note_use(idle, volume, question.keeps);
    }

    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_REPLICATION, GOSSIP_IDLE_CONFIRMATION,
                    gossip_idle_code_answer, &answer, false);
    return 0;
}

/* A node that is offline cannot report its uses, and may have a mount or a pin. The gap in the records counts as
 * such a node. */
static void review_readers(const struct gossip_idle *idle, struct seat *seat)
{
    const struct gossip_member *member = gossip_peer_member(idle->peer);
    const struct gossip_readers *readers = &idle->peer->readers;
    const struct readers_volume *volume = readers_table_volume(readers, &seat->volume);

    for (size_t i = 0; volume != NULL && i < volume->n; i++) {
        const struct replica_id *store = &volume->records[i].store;

        if (!gossip_member_is_alive(member, store) && !REPLICA_MUTANT(IDLE_IGNORES_ABSENT))
            seat->absent_ms = idle->now_ms;
    }
}

/* Consent */

static int stop_at_tag(void *context, struct replica_path name, const struct replica_version *version)
{
    (void)context, (void)name, (void)version;
    return REPLICA_E_EXISTS;
}

static bool may_have_tags(const struct gossip_idle *idle, const struct replica_id *volume)
{
    const struct replica_path tags = {REPLICA_TAG_POINTERS, sizeof REPLICA_TAG_POINTERS - 1}, first = {"", 0};
    const struct replica_volume *replica = gossip_peer_volume(idle->peer, volume);
    size_t reads = 0;
    bool has_more = false;

    if (replica == NULL || replica_volume_state(replica)->map_lost)
        return true;

    const int rv =
        replica_map_list(replica_volume_map(replica), tags, first, replica_volume_state(replica)->applied_seq,
                         SIZE_MAX, &reads, &has_more, stop_at_tag, NULL);
    return has_more || (rv != 0 && rv != REPLICA_E_NOTFOUND);
}

/* A reader that has returned needs time to report its uses. */
static bool is_due(const struct gossip_idle *idle, const struct seat *seat)
{
    uint64_t period_ms = idle->options.period_ms;

    if (gossip_control_volumes(gossip_peer_control(idle->peer)) >= idle->options.crowded_n)
        period_ms = idle->options.floor_ms;

    if (seat->is_used || seat->is_kept)
        return false;
    return idle->now_ms >= seat->used_ms + period_ms &&
           idle->now_ms >= seat->absent_ms + idle->options.floor_ms;
}

static bool is_idle(const struct gossip_idle *idle, struct seat *seat, const struct gossip_volume *volume)
{
    review_readers(idle, seat);

    if (!is_due(idle, seat) || volume->configuration.phase != GOSSIP_PHASE_FINAL)
        return false;
    return !may_have_tags(idle, &volume->id) || REPLICA_MUTANT(IDLE_IGNORES_TAGS);
}

/* The answer is durable, so that the voter cannot restart with an earlier record than it has consented to. */
static int receive_poll(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_idle *idle = context;
    struct gossip_idle_question question;

    if (REPLICA_DECODE(message->payload, message->size, gossip_idle_code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_rpc_permits(gossip_peer_rpc(idle->peer), message->from, &question.volume,
                            GOSSIP_RPC_HAS_SEAT))
        return 0;

    const struct gossip_volume *volume = find_volume(idle, &question.volume);
    struct gossip_idle_answer answer = {.id = question.id};
    if (is_watched(idle, volume) && volume->index == question.index) {
        struct seat *seat = open_seat(idle, volume);

        if (seat != NULL && is_idle(idle, seat, volume)) {
            seat->consented_index = volume->index;
            answer.is_granted = true;
        }
    }

    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_REPLICATION, GOSSIP_IDLE_CONSENT,
                    gossip_idle_code_answer, &answer, true);
    return 0;
}

/* Polling */

static bool encode_poll(const struct gossip_rpc_call *call, const struct replica_id *to,
                        struct replica_buffer *out)
{
    struct gossip_idle *idle = call->context;

    (void)to;
    REPLICA_ENCODE(out, gossip_idle_code_question, &idle->polled);
    return true;
}

static const struct gossip_rpc_kind POLL = {.module = GOSSIP_MODULE_REPLICATION,
                                            .type = GOSSIP_IDLE_POLL,
                                            .audience = GOSSIP_RPC_SEATS,
                                            .repeat_ms = REPEAT_MS,
                                            .encode = encode_poll};

static bool is_unanimous(const struct gossip_rpc_call *poll)
{
    assert(poll->n > 0);

    for (size_t i = 0; i < poll->n && !REPLICA_MUTANT(IDLE_CONSENT_OF_ONE); i++)
        if (poll->targets[i].state != GOSSIP_RPC_ANSWERED)
            return false;
    return true;
}

static void propose_deletion(struct gossip_idle *idle)
{
    const struct gossip_volume *volume = find_volume(idle, &idle->polled.volume);

    if (volume == NULL)
        return;

    /* The volume has no objects to erase, but `erases` makes the request name its id. */
    idle->propose(idle->context, &(struct gossip_control_request){.kind = GOSSIP_CONTROL_DELETE,
                                                                  .name = volume->name,
                                                                  .erases = true,
                                                                  .erased = volume->id,
                                                                  .base = idle->polled.index});
}

static int receive_consent(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_idle *idle = context;
    const struct replica_id *voter = &message->from->store;
    struct gossip_idle_answer answer;

    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, gossip_idle_code_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    if (gossip_rpc_match(gossip_peer_rpc(idle->peer), &POLL, answer.id, voter) == NULL)
        return 0;

    if (!answer.is_granted) {
        gossip_rpc_close(&idle->poll);
        return 0;
    }

    gossip_rpc_accept(&idle->poll, voter);
    if (is_unanimous(&idle->poll))
        propose_deletion(idle);
    return 0;
}

/* No other voter needs to take over, because a deletion needs the first one's consent anyway. */
static void poll_if_due(struct gossip_idle *idle, struct seat *seat, const struct gossip_volume *volume)
{
    const struct replica_id self = own_store(idle);

    if (gossip_rpc_is_running(&idle->poll) || idle->now_ms < seat->poll_ms || !is_due(idle, seat))
        return;
    if (!replica_id_equal(&volume->configuration.voters[0], &self))
        return;

    seat->poll_ms = idle->now_ms + idle->options.floor_ms / POLL_DIVISOR;
    if (!is_idle(idle, seat, volume))
        return;

    gossip_rpc_close(&idle->poll);
    idle->polled = (struct gossip_idle_question){
        .id = gossip_rpc_id(idle->seed + ++idle->calls), .volume = volume->id, .index = volume->index};
    idle->poll = (struct gossip_rpc_call){.kind = &POLL,
                                          .context = idle,
                                          .id = idle->polled.id,
                                          .volume = volume->id,
                                          .silence_ms = SILENCE_MS};
    (void)gossip_rpc_start(gossip_peer_rpc(idle->peer), &idle->poll);
}

/* Ticks */

static void tick_seat(struct gossip_idle *idle, const struct gossip_volume *volume, bool reviews)
{
    struct seat *seat = open_seat(idle, volume);

    if (seat == NULL)
        return;

    if (seat->is_used)
        seat->used_ms = idle->now_ms;
    seat->is_used = false;

    if (reviews)
        review_readers(idle, seat);
    if (seat->is_kept)
        propose_change(idle, seat, volume);
    poll_if_due(idle, seat, volume);
}

void idle_voter_tick(struct gossip_idle *idle)
{
    const struct gossip_control *control = gossip_peer_control(idle->peer);
    const bool reviews = idle->now_ms >= idle->review_ms;

    if (reviews)
        idle->review_ms = idle->now_ms + idle->options.floor_ms / REVIEW_DIVISOR;

    /* Such a volume's record has changed, so its consent is void. */
    REPLICA_TABLE_EACH (struct seat, seat, &idle->seats, slot)
        if (!is_watched(idle, find_volume(idle, &seat->volume)))
            close_seat(idle, seat);

    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        if (is_watched(idle, gossip_control_volume_at(control, i)))
            tick_seat(idle, gossip_control_volume_at(control, i), reviews);
}

int idle_voter_serve(struct gossip_idle *idle)
{
    static const struct gossip_rpc_handler HANDLERS[] = {
        {GOSSIP_MODULE_REPLICATION, GOSSIP_IDLE_USE, .receive = receive_use},
        {GOSSIP_MODULE_REPLICATION, GOSSIP_IDLE_POLL, .receive = receive_poll, .needs_voter = true},
        {GOSSIP_MODULE_REPLICATION, GOSSIP_IDLE_CONSENT, .receive = receive_consent, .needs_voter = true},
        {0},
    };
    const struct gossip_control *control = gossip_peer_control(idle->peer);

    assert(idle->seats.n == 0);

    for (size_t i = 0; i < gossip_control_volumes(control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);

        if (!is_watched(idle, volume) || REPLICA_MUTANT(IDLE_FORGETS_CONSENT))
            continue;
        struct seat *seat = open_seat(idle, volume);
        if (seat == NULL)
            return REPLICA_E_NOMEM;
        seat->consented_index = volume->index;
    }

    gossip_rpc_serve(gossip_peer_rpc(idle->peer), HANDLERS, idle);
    return 0;
}

void idle_voter_close(struct gossip_idle *idle)
{
    REPLICA_TABLE_EACH (struct seat, seat, &idle->seats, slot)
        close_seat(idle, seat);
    replica_table_close(&idle->seats);

    gossip_rpc_close(&idle->poll);
}
