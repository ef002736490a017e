/* The side of a node that uses a volume. idle_voter.c has the voter's. */
#include "gossip/idle.h"

#include "gossip/origin_name.h"
#include "peer/idle_voter.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

#define HOUR_MS (3600ull * 1000)

#define REPEAT_MS  250
#define SILENCE_MS 3000
#define WAIT_MS    30000 /* for voters that answer, but cannot fence because the control log has no leader */

/* As fractions of the floor. A program therefore has two thirds of the floor to open its view. */
#define VALID_DIVISOR 3
#define RENEW_DIVISOR 6
#define RETRY_DIVISOR 60

struct use {
    struct replica_slot slot;
    struct gossip_rpc_call call;
    struct gossip_idle_question question;
    uint64_t asked_ms;
    uint64_t renew_ms; /* when the next question is due */
    uint64_t valid_ms; /* until when the last confirmation counts */
    uint64_t kept_ms;  /* when this node first asked to keep the volume */
};

void gossip_idle_options_default(struct gossip_idle_options *options)
{
    *options = (struct gossip_idle_options){
        .period_ms = HOUR_MS * 24 * 7, .floor_ms = HOUR_MS, .crowded_n = GOSSIP_VOLUMES_MAX / 2};
}

void gossip_idle_code_question(struct replica_codec *c, struct gossip_idle_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_id(c, &question->volume);
    replica_codec_bool(c, &question->keeps);
    replica_codec_uint(c, &question->index, UINT64_MAX);
    replica_codec_end(c);
}

void gossip_idle_code_answer(struct replica_codec *c, struct gossip_idle_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_id(c, &answer->id);
    replica_codec_bool(c, &answer->is_granted);
    replica_codec_end(c);
}

bool gossip_idle_may_expire(const struct gossip_volume *volume)
{
    if (volume == NULL || volume->deleted)
        return false;
    if ((volume->features & GOSSIP_IDLE_DISPOSABLE) == 0 && !REPLICA_MUTANT(IDLE_EXPIRES_UNMARKED))
        return false;
    if ((volume->features & GOSSIP_IDLE_KEPT) != 0 && !REPLICA_MUTANT(IDLE_EXPIRES_KEPT))
        return false;
    if (volume->pool_pins.size > 0) /* The pool may have no nodes for a while. */
        return false;
    return gossip_origin_name_is_implicit(volume);
}

/* Asking */

static bool encode_use(const struct gossip_rpc_call *call, const struct replica_id *to,
                       struct replica_buffer *out)
{
    struct use *use = call->context;
    (void)to;

    REPLICA_ENCODE(out, gossip_idle_code_question, &use->question);
    return true;
}

static const struct gossip_rpc_kind USE = {.module = GOSSIP_MODULE_REPLICATION,
                                           .type = GOSSIP_IDLE_USE,
                                           .audience = GOSSIP_RPC_SEATS,
                                           .repeat_ms = REPEAT_MS,
                                           .first_repeat_ms = REPEAT_MS / 5,
                                           .encode = encode_use};

/* One confirmation suffices, because a deletion needs the consent of all voters. */
static int receive_confirmation(void *context, const struct gossip_message *message,
                                struct gossip_update *update)
{
    const struct gossip_idle *idle = context;
    const struct replica_id *voter = &message->from->store;
    struct gossip_idle_answer answer;

    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, gossip_idle_code_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;

    struct gossip_rpc_call *call = gossip_rpc_match(gossip_peer_rpc(idle->peer), &USE, answer.id, voter);
    if (call == NULL)
        return 0;
    if (!answer.is_granted) {
        gossip_rpc_progress(call, voter);
        return 0;
    }

    struct use *use = call->context;
    use->valid_ms = use->asked_ms + idle->options.floor_ms / VALID_DIVISOR;
    use->renew_ms = use->asked_ms + idle->options.floor_ms / RENEW_DIVISOR;
    gossip_rpc_close(call);
    return 0;
}

static void ask_voters(struct gossip_idle *idle, struct use *use, uint64_t now_ms)
{
    gossip_rpc_close(&use->call);

    use->question.id = gossip_rpc_id(idle->seed + ++idle->calls);
    use->asked_ms = now_ms;
    use->renew_ms = now_ms + SILENCE_MS + idle->options.floor_ms / RETRY_DIVISOR;
    use->call = (struct gossip_rpc_call){.kind = &USE,
                                         .context = use,
                                         .id = use->question.id,
                                         .volume = use->question.volume,
                                         .silence_ms = SILENCE_MS};
    (void)gossip_rpc_start(gossip_peer_rpc(idle->peer), &use->call);
}

/* Uses */

/* NULL without memory. */
static struct use *open_use(struct gossip_idle *idle, const struct replica_id *volume)
{
    const uint64_t hash = replica_table_hash(idle->seed, volume, sizeof *volume);

    REPLICA_TABLE_MATCHES (struct use, known, &idle->uses, slot, hash)
        if (replica_id_equal(&known->question.volume, volume))
            return known;

    struct use *use = calloc(1, sizeof *use);
    if (use == NULL || replica_table_add(&idle->uses, &use->slot, hash) != 0) {
        free(use);
        return NULL;
    }
    use->question.volume = *volume;
    return use;
}

static void close_use(struct gossip_idle *idle, struct use *use)
{
    replica_table_remove(&idle->uses, &use->slot);
    gossip_rpc_close(&use->call);
    free(use);
}

static bool may_expire(const struct gossip_idle *idle, const struct replica_id *volume)
{
    return gossip_idle_may_expire(gossip_control_volume(gossip_peer_control(idle->peer), volume));
}

bool gossip_idle_use(struct gossip_idle *idle, const struct replica_id *volume, bool keeps, uint64_t now_ms)
{
    if (!may_expire(idle, volume))
        return true;

    struct use *use = open_use(idle, volume);
    if (use == NULL)
        return true;

    if (keeps && !use->question.keeps) {
        use->question.keeps = true;
        use->kept_ms = now_ms;
        ask_voters(idle, use, now_ms);
    } else if (!gossip_rpc_is_running(&use->call) && now_ms >= use->renew_ms) {
        ask_voters(idle, use, now_ms);
    }

    /* Until the registry has the mark, only this node and the voters know of it, and only in memory. */
    if (keeps && now_ms < use->kept_ms + SILENCE_MS)
        return false;
    if (now_ms < use->valid_ms || REPLICA_MUTANT(IDLE_USE_UNCONFIRMED))
        return true;
    return !gossip_rpc_is_running(&use->call) || now_ms >= use->asked_ms + WAIT_MS;
}

static void renew_uses(struct gossip_idle *idle)
{
    struct replica_views *views = gossip_peer_views(idle->peer);

    for (size_t i = 0; i < replica_view_table_count(views) && !REPLICA_MUTANT(IDLE_IGNORES_VIEWS); i++) {
        const struct replica_view_info *view = replica_view_info(replica_view_table_at(views, i));

        (void)gossip_idle_use(idle, &view->options.volume, false, idle->now_ms);
    }

    for (size_t i = 0; i < gossip_peer_pins(idle->peer) && !REPLICA_MUTANT(IDLE_IGNORES_PINS); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(idle->peer, i);

        (void)gossip_idle_use(idle, &pin.volume, false, idle->now_ms);
    }

    /* A voter can fail before it has had the volume marked, so the node repeats that request. */
    REPLICA_TABLE_EACH (struct use, use, &idle->uses, slot) {
        if (!may_expire(idle, &use->question.volume))
            close_use(idle, use);
        else if (use->question.keeps)
            (void)gossip_idle_use(idle, &use->question.volume, true, idle->now_ms);
    }
}

void gossip_idle_tick(struct gossip_idle *idle, uint64_t now_ms)
{
    assert(now_ms >= idle->now_ms);

    idle->now_ms = now_ms;
    renew_uses(idle);
    idle_voter_tick(idle);
}

int gossip_idle_serve(struct gossip_idle *idle)
{
    static const struct gossip_rpc_handler HANDLERS[] = {
        {GOSSIP_MODULE_REPLICATION, GOSSIP_IDLE_CONFIRMATION, .receive = receive_confirmation,
         .needs_voter = true},
        {0},
    };

    assert(idle->options.floor_ms > 0);
    assert(idle->options.floor_ms <= idle->options.period_ms);

    gossip_rpc_serve(gossip_peer_rpc(idle->peer), HANDLERS, idle);
    return idle_voter_serve(idle);
}

void gossip_idle_close(struct gossip_idle *idle)
{
    REPLICA_TABLE_EACH (struct use, use, &idle->uses, slot)
        close_use(idle, use);
    replica_table_close(&idle->uses);

    idle_voter_close(idle);
}
