/* The log from the leader to its followers (Ongaro's dissertation, 3.5–3.6), commit and application.
 *
 * One message with entries is under way to each follower at a time, and heartbeats beside it. A follower
 * acknowledges only what is durable there, and the leader counts of itself only what is durable here. */
#include "cluster/control/control.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

/* A message with entries that was not answered is repeated after this many heartbeats. */
#define RESEND_HEARTBEATS 2
#define ENTRY_KEEP_MS     300000 /* A follower that restarts is back by then, and needs no snapshot. */
#define ENTRIES_KEPT      32     /* however old they are */

struct append {
    uint64_t term, prev, prev_term, commit;
    struct control_ack acked; /* what the follower has said in this term that it has */
    size_t entries_n;
    const struct control_log *log;      /* The sender takes the entries from here. */
    struct replica_pack_reader entries; /* The receiver finds them here. */
};

struct appended {
    uint64_t term;
    bool taken;
    struct control_ack ack; /* of a refusal, only the index */
    uint64_t hint;
};

/* An earlier version does not send it. */
static void code_mark(struct replica_codec *c, struct control_ack *ack, bool is_written)
{
    if (record_has_fields(c, 2, is_written)) {
        replica_codec_uint(c, &ack->term, CONTROL_NUMBER_MAX);
        replica_codec_bytes(c, ack->proof.bytes, sizeof ack->proof.bytes);
    }
}

/* Decoding checks every entry, so that a bad message changes nothing. */
static void code_append(struct replica_codec *c, struct append *append)
{
    replica_codec_uint(c, &append->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &append->prev, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &append->prev_term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &append->commit, CONTROL_NUMBER_MAX);
    REPLICA_CODEC_EACH (c, i, &append->entries_n, CONTROL_ENTRIES_MAX) {
        struct control_proposal proposal;
        struct control_entry entry;
        if (!replica_codec_is_decoding(c))
            entry = *control_log_at(append->log, append->prev + 1 + i);
        else if (i == 0)
            append->entries = *c->reader;
        control_log_code_entry(c, &entry);
        if (replica_codec_is_decoding(c) && replica_codec_require(c, entry.term <= append->term))
            replica_codec_require(c, control_record_decode_proposal(entry.bytes, entry.size, &proposal) == 0);
    }
    replica_codec_uint(c, &append->acked.index, CONTROL_NUMBER_MAX);
    code_mark(c, &append->acked, true);
}

static void code_appended(struct replica_codec *c, struct appended *reply)
{
    replica_codec_uint(c, &reply->term, CONTROL_NUMBER_MAX);
    replica_codec_bool(c, &reply->taken);
    replica_codec_uint(c, &reply->ack.index, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &reply->hint, CONTROL_NUMBER_MAX);
    code_mark(c, &reply->ack, reply->taken);
}

/* Sending */

/* As many entries from `next` on as one message may carry. */
static size_t count_entries(const struct control_log *log, uint64_t next)
{
    size_t n = 0, size = 0;
    for (const struct control_entry *entry = control_log_at(log, next);
         entry != NULL && n < CONTROL_ENTRIES_MAX; entry = control_log_at(log, next + n)) {
        size += entry->size;
        if (n > 0 && size > CONTROL_PIECE_MAX)
            break;
        n++;
    }
    return n;
}

static void send_append(struct gossip_control *control, size_t peer, bool entries,
                        struct gossip_update *update)
{
    struct control_peer *to = &control->peers[peer];
    struct append append = {.term = control->term,
                            .prev = to->next - 1,
                            .commit = control->commit,
                            .acked = to->acked,
                            .log = &control->log};
    if (to->next == 0 || !control_log_term(&control->log, append.prev, &append.prev_term)) {
        append.prev = 0; /* a snapshot comes first, and this is a sign of life: 0 matches in every log */
        append.prev_term = 0;
    } else if (entries)
        append.entries_n = count_entries(&control->log, to->next);
    if (append.entries_n > 0) {
        to->waiting = true;
        to->sent_ms = control->now_ms;
    }
    /* entries reveal state and wait for our own sync; a heartbeat waits for nothing, so that syncing costs no
     * election */
    CONTROL_SEND(control, &to->store, CONTROL_APPEND, code_append, &append, append.entries_n > 0, update);
}

void control_replicate_to(struct gossip_control *control, size_t peer, struct gossip_update *update)
{
    struct control_peer *to = &control->peers[peer];
    uint64_t patience = (uint64_t)control->options.heartbeat_ms * RESEND_HEARTBEATS;
    assert(control->role == CONTROL_LEADING);
    assert(peer < control->peers_n);
    if ((int)peer == control->self_index || (to->waiting && control->now_ms - to->sent_ms < patience))
        return;
    if (to->next <= control->log.base_index)
        control_snapshot_send(control, peer, update);
    else if (to->next <= control_log_last(&control->log))
        send_append(control, peer, true, update);
}

void control_replicate_all(struct gossip_control *control, bool heartbeat, struct gossip_update *update)
{
    for (size_t i = 0; i < control->peers_n; i++) {
        if ((int)i == control->self_index)
            continue;
        if (heartbeat)
            send_append(control, i, false, update);
        control_replicate_to(control, i, update);
    }
    if (heartbeat)
        control->heartbeat_ms = control->now_ms + control->options.heartbeat_ms;
    gossip_update_wake(update, control->heartbeat_ms);
}

void control_replicate_append(struct gossip_control *control, struct control_proposal *proposal,
                              struct gossip_update *update)
{
    struct replica_buffer bytes;
    assert(control->role == CONTROL_LEADING); /* a log has entries of a term from its one leader only */
    proposal->time_ms = control->wall_ms;
    if (replica_id_is_zero(&proposal->id))
        gossip_random_id(&control->random, &proposal->id);
    replica_buffer_init(&bytes);
    REPLICA_ENCODE(&bytes, control_record_code_proposal, proposal);
    if (bytes.failed)
        update->failed = true;
    else
        control_log_append(control, control->term, proposal, bytes.data, bytes.size, update);
    replica_buffer_close(&bytes);
    control_replicate_all(control, proposal->kind == CONTROL_NOOP, update);
}

/* Committing */

/* The highest index up to which a majority has the log durably; while the members change, one of both. */
static uint64_t agreed_index(const struct gossip_control *control)
{
    uint64_t matches[CONTROL_PEERS_MAX], agreed = 0;
    for (size_t i = 0; i < control->seats.n; i++) {
        matches[i] = (int)i == control->self_index ? control->log.durable : control->peers[i].match;
    }
    for (size_t i = 0; i < control->seats.n; i++) {
        gossip_seat_set have = 0;
        for (size_t j = 0; j < control->seats.n; j++)
            have |= matches[j] >= matches[i] ? 1u << j : 0;
        if (matches[i] > agreed && gossip_configuration_decides(&control->members, have))
            agreed = matches[i];
    }
    return agreed;
}

/* An entry of this term that a majority has commits everything before it; one of an older term by itself
 * never does. */
void control_replicate_commit(struct gossip_control *control, struct gossip_update *update)
{
    uint64_t agreed, term = 0;
    assert(control->role == CONTROL_LEADING);
    if (control_log_last(&control->log) == control->commit)
        return;
    agreed = agreed_index(control);
    if (agreed <= control->commit || !control_log_term(&control->log, agreed, &term) ||
        (term != control->term && !REPLICA_MUTANT(COMMIT_OLD_TERMS)))
        return;
    control->commit = agreed;
    control_replicate_apply(control, update);
    control_replicate_all(control, true, update); /* followers learn at once what their callers wait for */
}

/* Applied entries stay only for followers that are a little behind, by number and by time. */
static void compact(struct gossip_control *control, struct gossip_update *update)
{
    struct control_log *log = &control->log;
    const uint64_t index = control->registry.index;
    if (index - log->base_index > control->options.snapshot_entries)
        control_log_cut_to(control, index - control->options.snapshot_entries / 2, update);
    if (control->now_ms < log->expiry_ms)
        return;
    if (log->expiry_index > log->base_index + ENTRIES_KEPT && log->expiry_index <= index)
        control_log_cut_to(control, log->expiry_index - ENTRIES_KEPT, update);
    log->expiry_index = index;
    log->expiry_ms = control->now_ms + ENTRY_KEEP_MS;
}

void control_replicate_apply(struct gossip_control *control, struct gossip_update *update)
{
    struct control_registry *registry = &control->registry;
    uint64_t before = registry->index;
    bool is_news = false; /* Verdicts are frequent, and concern only a few nodes. */
    assert(control->keeps_log);
    for (size_t i = 0; i < CONTROL_APPLY_MAX && registry->index < control->commit && !update->failed; i++) {
        const struct control_entry *entry = control_log_at(&control->log, registry->index + 1);
        struct control_proposal proposal;
        if (entry == NULL || control_record_decode_proposal(entry->bytes, entry->size, &proposal) != 0) {
            update->failed = true; /* checked when it was appended: this memory cannot be trusted */
            return;
        }
        control_apply(control, registry->index + 1, entry->term, &proposal, update);
        is_news = is_news || proposal.kind != CONTROL_DECIDE;
    }
    if (registry->index < control->commit)
        update->again = true;
    if (registry->index == before)
        return;
    compact(control, update);
    if (is_news)
        control_copy_news(control, update);
}

/* Following */

static void begin_ack(const struct gossip_control *control, const struct control_ack *ack,
                      struct replica_buffer *ret_statement)
{
    replica_proof_begin(ret_statement, &control->options.secret, "acked");
    replica_pack_id(ret_statement, &control->cluster);
    replica_pack_uint(ret_statement, control->term);
    replica_pack_uint(ret_statement, ack->index);
    replica_pack_uint(ret_statement, ack->term);
}

/* Whether this store has amnesia: by its own mark it once had an entry which it has not any more, so its disk
 * went back in time. It does not count if it cut its log's end itself since the start: a member that lies may
 * have led it to do so */
static bool has_forgotten(const struct gossip_control *control, const struct control_ack *ack)
{
    struct replica_buffer statement;
    uint64_t term = 0;
    if (ack->index <= control->commit || ack->index > control->log.kept ||
        (control_log_term(&control->log, ack->index, &term) && term == ack->term))
        return false;
    begin_ack(control, ack, &statement);
    return replica_proof_check(&statement, &ack->proof);
}

/* What is durable already is acknowledged at once, so that a slow sync of others' batches costs no election.
 */
void control_replicate_reply(struct gossip_control *control, const struct replica_id *to, uint64_t index,
                             uint64_t known, struct gossip_update *update)
{
    bool settled = index <= control->log.durable && control->state_batch <= control->synced;
    struct control_ack ack = {.index = index};
    struct replica_buffer statement;
    assert(control->role == CONTROL_FOLLOWER);
    assert(!control->is_checking); /* with amnesia it would count for an entry twice */
    if (index > known && control_log_term(&control->log, index, &ack.term)) {
        begin_ack(control, &ack, &statement);
        replica_proof_make(&statement, &ack.proof);
    }
    const struct appended reply = {.term = control->term, .taken = true, .ack = ack};
    CONTROL_SEND(control, to, CONTROL_APPENDED, code_appended, &reply, !settled, update);
}

/* hint: where the leader should try next, so that it need not go back entry by entry. */
static void refuse_append(struct gossip_control *control, const struct replica_id *to, uint64_t prev,
                          uint64_t hint, struct gossip_update *update)
{
    const struct appended reply = {.term = control->term, .ack.index = prev, .hint = hint};
    CONTROL_SEND(control, to, CONTROL_APPENDED, code_appended, &reply, true, update);
}

/* The first index of the run of equal terms that ends at prev, never at or below what is committed. */
static uint64_t back_off(const struct gossip_control *control, uint64_t prev)
{
    uint64_t last = control_log_last(&control->log), term = 0, before = 0;
    if (prev > last)
        return last + 1;
    control_log_term(&control->log, prev, &term);
    while (prev - 1 > control->commit && control_log_term(&control->log, prev - 1, &before) && before == term)
        prev--;
    return prev;
}

static void take_entries(struct gossip_control *control, struct append *append, struct gossip_update *update)
{
    assert(control->role != CONTROL_LEADING); /* a leader's log has all that is committed */
    for (uint64_t index = append->prev + 1; index <= append->prev + append->entries_n; index++) {
        struct control_proposal proposal;
        struct control_entry entry;
        uint64_t term = 0;
        if (REPLICA_READ(&append->entries, control_log_code_entry, &entry) != 0 ||
            control_record_decode_proposal(entry.bytes, entry.size, &proposal) != 0)
            return;
        if (index <= control->commit) /* the same, as everything that is committed */
            continue;
        if (control_log_term(&control->log, index, &term)) {
            if (term == entry.term)
                continue;
            control_log_cut_from(control, index, update);
        }
        control_log_append(control, entry.term, &proposal, entry.bytes, entry.size, update);
    }
}

static int on_append(struct gossip_control *control, const struct gossip_message *message,
                     struct gossip_update *update)
{
    struct append append = {.term = 0};
    uint64_t term = 0, last;
    bool differs;
    if (CONTROL_READ(message, code_append, &append) != 0)
        return REPLICA_E_MALFORMED;
    if (append.term < control->term) {
        refuse_append(control, &message->from->store, append.prev, append.prev + 1, update);
        return 0;
    }
    if (append.term == control->term && control->role == CONTROL_LEADING)
        return REPLICA_E_MALFORMED; /* a term has one leader */
    control_raft_follow(control, append.term, &message->from->store, update);
    /* while it checks for amnesia it waits for members, who may have left; then it has to look for others */
    if (!control->is_checking)
        control_raft_heard(control);
    if (!control->keeps_log) { /* a copy has no log to go on from: a snapshot first */
        refuse_append(control, &message->from->store, append.prev, 0, update);
        return 0;
    }
    if (!gossip_member_is_sole(control->member, control->now_ms))
        return 0; /* the refusal may be for a message of another leader */
    differs = append.prev > control->commit && !REPLICA_MUTANT(APPEND_WITHOUT_MATCH) &&
              (!control_log_term(&control->log, append.prev, &term) || term != append.prev_term);
    if (has_forgotten(control, &append.acked)) {
        update->renew = true; /* it may have voted, too */
        return 0;
    }
    if (control->is_checking)
        return 0;
    if (differs) {
        refuse_append(control, &message->from->store, append.prev, back_off(control, append.prev), update);
        return 0;
    }
    take_entries(control, &append, update);
    last = append.prev + append.entries_n; /* beyond it the log may still differ from the leader's */
    control_replicate_reply(control, &message->from->store, last, append.acked.index, update);
    if (append.commit > control->commit && last > control->commit) {
        control->commit = append.commit < last ? append.commit : last;
        control_replicate_apply(control, update);
    }
    return 0;
}

/* Without the leader: what is committed never changes, whoever tells it */

void control_replicate_tell(struct gossip_control *control, const struct replica_id *to, uint64_t after,
                            struct gossip_update *update)
{
    struct append append = {
        .term = control->term, .prev = after, .commit = control->commit, .log = &control->log};
    if (after >= control->commit || !control_log_term(&control->log, after, &append.prev_term))
        return;
    append.entries_n = count_entries(&control->log, after + 1);
    if (append.entries_n > control->commit - after)
        append.entries_n = control->commit - after;
    CONTROL_SEND(control, to, CONTROL_ENTRIES, code_append, &append, true, update);
}

int control_replicate_told(struct gossip_control *control, const struct gossip_message *message,
                           struct gossip_update *update, bool *ret_behind)
{
    struct append append = {.term = 0};
    uint64_t last;
    if (CONTROL_READ(message, code_append, &append) != 0)
        return REPLICA_E_MALFORMED;
    last = append.prev + append.entries_n;
    if (append.prev > control->commit || last <= control->commit || control->role == CONTROL_LEADING)
        return 0;
    if (append.term > control->term) /* nothing in a log is of a later term than it */
        control_raft_follow(control, append.term, NULL, update);
    take_entries(control, &append, update);
    control->commit = last;
    control_replicate_apply(control, update);
    *ret_behind = last < append.commit;
    return 0;
}

/* Where to try next, from what a follower refused: hint 0 says that it has no log. Anything else may be a
 * late word about an earlier try. */
static void go_back(struct control_peer *peer, uint64_t refused, uint64_t hint)
{
    if (hint == 0 && peer->next != 0) {
        peer->match = peer->next = peer->snapshot_index = 0;
        memset(&peer->acked, 0, sizeof peer->acked);
        peer->waiting = false;
    } else if (hint != 0 && refused + 1 == peer->next && refused > peer->match) {
        peer->next = hint > peer->match && hint < peer->next ? hint : peer->match + 1;
        peer->waiting = false;
    }
}

static int on_appended(struct gossip_control *control, const struct gossip_message *message,
                       struct gossip_update *update)
{
    int at = control_peer_index(control, &message->from->store);
    struct control_peer *peer = &control->peers[at];
    struct appended reply = {.term = 0};
    bool late = false;
    if (CONTROL_READ(message, code_appended, &reply) != 0)
        return REPLICA_E_MALFORMED;
    if (!control_raft_leads_in(control, reply.term, update))
        return 0;
    if (reply.taken && reply.ack.index > control_log_last(&control->log))
        return REPLICA_E_MALFORMED;
    peer->heard_ms = control->now_ms;
    if (reply.taken && reply.ack.index > peer->match) {
        late = reply.ack.index <= control->commit;
        peer->match = reply.ack.index;
        peer->acked = reply.ack;
        peer->next = reply.ack.index + 1;
        peer->waiting = false;
        peer->snapshot_index = 0;
    } else if (!reply.taken)
        go_back(peer, reply.ack.index, reply.hint);
    control_replicate_commit(control, update);
    at = control_peer_index(control,
                            &message->from->store); /* what was committed may have changed the peers */
    if (control->role != CONTROL_LEADING || at < 0)
        return 0;
    control_replicate_to(control, (size_t)at, update);
    /* Tells followers at once what has just been committed; they would hear of it only with the next
     * heartbeat. */
    if (late && !control->peers[at].waiting)
        send_append(control, (size_t)at, false, update);
    return 0;
}

int control_replicate_message(struct gossip_control *control, const struct gossip_message *message,
                              struct gossip_update *update)
{
    if (message->type == CONTROL_APPEND)
        return control_from_member(control, message) ? on_append(control, message, update) : REPLICA_E_DENIED;
    return control_from_peer(control, message) ? on_appended(control, message, update) : REPLICA_E_DENIED;
}
