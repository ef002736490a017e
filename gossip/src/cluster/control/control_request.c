/* Proposals: from a local caller to the leader, into the log, and their outcomes back.
 *
 *   pending ──a leader is known──▶ sent ──outcome──▶ decided ──the registry has it──▶ answered
 *      └─in vain─▶ UNAVAILABLE       └───in vain─▶ INDETERMINATE
 *
 * A proposal is sent only once a node is believed to lead: until then nothing was proposed, and running out
 * of time is UNAVAILABLE; afterwards it is INDETERMINATE. It is repeated until its outcome is known: its id
 * makes that safe. Repetitions go to all members, which forward them (control_forward.c). The caller is
 * answered once this node's registry has the entry that decided. */
#include "cluster/control/control.h"
#include "cluster/control/control_origin.h"
#include "gossip/answer.h"
#include "gossip/scope.h"
#include "replica/array.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

#define RETRY_HEARTBEATS 2 /* between tries to reach the leader */

static uint64_t retry_ms(const struct gossip_control *control)
{
    return control->now_ms + (uint64_t)control->options.heartbeat_ms * RETRY_HEARTBEATS;
}

void control_request_reason(struct gossip_update *update, uint64_t token, int code, const char *reason)
{
    gossip_answer_fail(update, token, code, reason, false);
}

/* A new request */

static bool is_name(const char *text)
{
    return text != NULL && control_record_name_valid(text, strlen(text));
}

/* What a volume is to be called from now on. */
static bool gives_valid_name(const struct control_proposal *proposal)
{
    const char *name = proposal->kind == CONTROL_RENAME ? proposal->new_name : proposal->name;
    return (proposal->kind != CONTROL_CREATE && proposal->kind != CONTROL_RENAME) ||
           gossip_volume_name_valid(name, strlen(name));
}

static int make_proposal(const struct gossip_control *control, const struct gossip_control_request *request,
                         struct control_proposal *ret_proposal)
{
    static const enum control_kind KINDS[] = {
        [GOSSIP_CONTROL_CREATE] = CONTROL_CREATE, [GOSSIP_CONTROL_RENAME] = CONTROL_RENAME,
        [GOSSIP_CONTROL_DELETE] = CONTROL_DELETE, [GOSSIP_CONTROL_UNDELETE] = CONTROL_UNDELETE,
        [GOSSIP_CONTROL_LOOKUP] = CONTROL_LOOKUP, [GOSSIP_CONTROL_VOTERS] = CONTROL_CHANGE,
        [GOSSIP_CONTROL_SET] = CONTROL_SET,       [GOSSIP_CONTROL_DROP] = CONTROL_DROP,
        [GOSSIP_CONTROL_FREE] = CONTROL_FREE};
    struct control_proposal proposal = {.kind = KINDS[request->kind],
                                        .base = control->registry.index,
                                        .version = request->version,
                                        .if_missing = request->if_missing,
                                        .voters_wanted = request->voters_wanted,
                                        .creator = control->self};
    assert(proposal.kind != CONTROL_NOOP); /* `cluster init` and `leave` go no way through the log */
    if (proposal.voters_wanted == 0)
        proposal.voters_wanted = GOSSIP_VOTERS_WANTED;
    if (!is_name(request->name) || request->version > 2 || proposal.voters_wanted > GOSSIP_VOTERS_MAX ||
        proposal.voters_wanted % 2 == 0)
        return REPLICA_E_INVALID;
    memcpy(proposal.name, request->name, strlen(request->name));
    if (request->kind == GOSSIP_CONTROL_CREATE) {
        proposal.volume = request->recovered;
        proposal.voters_n = request->voters_n;
        memcpy(proposal.voters, request->voters, sizeof proposal.voters);
    }
    if (request->kind == GOSSIP_CONTROL_RENAME) {
        if (!is_name(request->new_name))
            return REPLICA_E_INVALID;
        memcpy(proposal.new_name, request->new_name, strlen(request->new_name));
    }
    if (request->kind == GOSSIP_CONTROL_DROP || (request->kind == GOSSIP_CONTROL_DELETE && request->erases)) {
        proposal.features = GOSSIP_FEATURE_DISPOSAL;
        proposal.volume = request->erased;
        proposal.epoch = request->base;
    }
    if (request->kind == GOSSIP_CONTROL_FREE) {
        if (replica_id_is_zero(&request->erased))
            return REPLICA_E_INVALID;
        proposal.features = GOSSIP_FEATURE_FREE_DELETED;
        proposal.volume = request->erased;
    }
    if (!gives_valid_name(&proposal))
        return REPLICA_E_INVALID;
    *ret_proposal = proposal;
    return 0;
}

/* Completes a CREATE or SET. Errors: INVALID, NOTFOUND. */
static int add_settings(const struct gossip_control *control, const struct gossip_control_request *request,
                        struct control_proposal *proposal)
{
    const struct gossip_volume *volume = control_registry_find_name(&control->registry, proposal->name);
    const bool is_set = proposal->kind == CONTROL_SET;
    proposal->settings = request->settings;
    proposal->features = request->features;
    proposal->features |= control_record_features_needed(proposal);
    if (!control_record_settings_valid(&request->settings) || !control_origin_is_valid(proposal) ||
        (is_set && proposal->features == 0))
        return REPLICA_E_INVALID;
    if (is_set && volume == NULL)
        return REPLICA_E_NOTFOUND;
    if (is_set)
        proposal->volume = volume->id;
    return 0;
}

static int make_verdict(const struct gossip_control *control, const struct gossip_control_request *request,
                        struct control_proposal *ret_proposal)
{
    if (replica_id_is_zero(&request->attempt) || request->base > CONTROL_NUMBER_MAX)
        return REPLICA_E_INVALID;
    *ret_proposal = (struct control_proposal){.kind = CONTROL_DECIDE,
                                              .id = request->attempt,
                                              .base = request->base,
                                              .creator = control->self,
                                              .verdict = request->verdict};
    return 0;
}

/* A verdict that the quorum module proposes has no caller. */
static bool has_caller(enum control_kind kind, uint64_t token)
{
    return kind != CONTROL_DECIDE || token != 0;
}

/* True: the verdict needs no proposal, and its caller has been answered. */
static bool skip_verdict(const struct gossip_control *control, const struct gossip_control_request *request,
                         struct gossip_update *update)
{
    uint64_t verdict;
    const int rv = gossip_control_verdict(control, &request->attempt, request->base, &verdict);
    if (rv != REPLICA_E_NOTFOUND && request->token != 0)
        gossip_update_answer(update, request->token, rv == 0 ? 0 : REPLICA_E_INDETERMINATE, NULL, true);
    for (size_t i = 0; request->token == 0 && i < control->pending_n; i++)
        if (replica_id_equal(&control->pending[i].proposal.id, &request->attempt))
            return true;
    return rv != REPLICA_E_NOTFOUND;
}

static struct control_pending *add_pending(struct gossip_control *control)
{
    assert(control->pending_n < CONTROL_PENDING_MAX);
    if (replica_grow(&control->pending, control->pending_n, &control->pending_capacity,
                     sizeof *control->pending) != 0)
        return NULL;
    return memset(&control->pending[control->pending_n++], 0, sizeof control->pending[0]);
}

void control_request_new(struct gossip_control *control, const struct gossip_control_request *request,
                         struct gossip_update *update)
{
    const bool is_verdict = request->kind == GOSSIP_CONTROL_DECIDE;
    struct control_proposal proposal;
    struct control_pending *pending;
    char reason[CONTROL_REASON_MAX];
    int rv;
    if (request->kind == GOSSIP_CONTROL_INIT) {
        control_init_request(control, request->token, update);
        return;
    }
    if (request->kind == GOSSIP_CONTROL_LEAVE) {
        control_leave_request(control, request->token, update);
        return;
    }
    if (is_verdict && skip_verdict(control, request, update))
        return;
    rv = is_verdict ? make_verdict(control, request, &proposal) : make_proposal(control, request, &proposal);
    if (rv == 0 && (request->kind == GOSSIP_CONTROL_CREATE || request->kind == GOSSIP_CONTROL_SET))
        rv = add_settings(control, request, &proposal);
    if (rv == 0 && request->kind == GOSSIP_CONTROL_VOTERS) {
        rv = control_change_request(control, request, &proposal, reason);
        if (rv == REPLICA_E_REFUSED) {
            control_request_reason(update, request->token, rv, reason);
            return;
        }
    }
    if (rv == 0 && control->pending_n == CONTROL_PENDING_MAX)
        rv = REPLICA_E_BUSY;
    if (rv != 0) {
        if (!is_verdict || request->token != 0)
            gossip_update_answer(update, request->token, rv, NULL, false);
        return;
    }
    pending = add_pending(control);
    if (pending == NULL) {
        update->failed = true;
        return;
    }
    if (!is_verdict)
        gossip_random_id(&control->random, &proposal.id);
    pending->proposal = proposal;
    pending->token = request->token;
    pending->deadline_ms =
        control->now_ms + (request->timeout_ms > 0 ? request->timeout_ms : control->options.request_ms);
    pending->try_ms = control->now_ms;
}

/* The leader's side */

struct decision {
    struct control_outcome outcome;
    struct replica_id older;
};

static void code_decision(struct replica_codec *c, struct decision *decision)
{
    control_record_code_outcome(c, &decision->outcome);
    if (record_has_field_of(c, REPLICA_PACK_BIN, true))
        replica_codec_id(c, &decision->older);
}

/* older: the node because of which the upgrade rule refuses the proposal, or NULL. */
static void send_outcome(const struct gossip_control *control, const struct replica_id *to,
                         const struct control_outcome *outcome, const struct replica_id *older,
                         struct gossip_update *update)
{
    static const struct replica_id NONE;
    const struct decision decision = {*outcome, older != NULL ? *older : NONE};
    CONTROL_SEND(control, to, CONTROL_OUTCOME, code_decision, &decision, true, update);
}

static void add_waiter(struct gossip_control *control, const struct replica_id *proposal,
                       const struct replica_id *store)
{
    for (size_t i = 0; i < control->waiters_n; i++)
        if (replica_id_equal(&control->waiters[i].proposal, proposal) &&
            replica_id_equal(&control->waiters[i].store, store))
            return;
    if (control->waiters_n == CONTROL_WAITERS_MAX) /* the oldest asks again */
        replica_array_remove(control->waiters, &control->waiters_n, sizeof control->waiters[0], 0);
    if (replica_grow(&control->waiters, control->waiters_n, &control->waiters_capacity,
                     sizeof *control->waiters) != 0)
        return; /* it asks again, too */
    control->waiters[control->waiters_n++] = (struct control_waiter){*proposal, *store};
}

static bool in_log(const struct gossip_control *control, const struct replica_id *proposal)
{
    for (uint64_t index = control_log_last(&control->log); index > control->registry.index; index--)
        if (replica_id_equal(&control_log_at(&control->log, index)->id, proposal))
            return true;
    return false;
}

/* Only the creator has a recovered volume, so it has to be the first voter. */
static void place_recovered(const struct gossip_control *control, struct control_proposal *proposal)
{
    proposal->voters_n = 1;
    proposal->voters[0] = proposal->creator;
    control_place(control, proposal);
    if (proposal->voters_n > 0 && replica_id_equal(&proposal->voters[0], &proposal->creator))
        return;
    proposal->voters_n = 1;
    proposal->voters[0] = proposal->creator;
}

static bool lacks_encrypted_voters(const struct gossip_control *control,
                                   const struct control_proposal *placed)
{
    return placed->kind == CONTROL_CREATE && placed->voters_n == 0 &&
           (placed->settings.safeguards_on & GOSSIP_SAFEGUARD_ENCRYPTED_STORAGE) != 0 &&
           control_registry_find_name(&control->registry, placed->name) == NULL;
}

/* Appends the proposal to this leader's own log. The caller is told when the entry is applied.
 * Errors: BUSY: it is tried again; REFUSED by the upgrade rule, because of *ret_older. */
static int propose(struct gossip_control *control, const struct control_proposal *given,
                   struct gossip_update *update, struct replica_id *ret_older)
{
    struct control_proposal proposal = *given;
    int rv;
    if (in_log(control, &given->id))
        return 0;
    if (control_log_last(&control->log) - control->registry.index >= CONTROL_UNCOMMITTED_MAX)
        return REPLICA_E_BUSY;
    if (proposal.kind == CONTROL_CHANGE && control->courses_n == CONTROL_COURSES_MAX)
        return REPLICA_E_BUSY;
    if (control_expiry_is_outdated(control, &proposal))
        return REPLICA_E_BUSY;
    rv = control_feature_check(control, &proposal, ret_older);
    if (rv != 0)
        return rv;
    if (proposal.kind == CONTROL_CREATE && proposal.settings.bucket.address[0] != '\0' &&
        !replica_id_is_zero(&proposal.volume)) {
        place_recovered(control, &proposal);
    } else if (proposal.kind == CONTROL_CREATE) {
        gossip_random_id(&control->random, &proposal.volume);
        if (proposal.settings.has_frees_history && proposal.settings.frees_history)
            control_record_mark_frees_history(&proposal.volume);
        control_place(control, &proposal);
    }
    if (lacks_encrypted_voters(control, &proposal)) {
        *ret_older = control->self;
        return REPLICA_E_REFUSED;
    }
    if (proposal.kind == CONTROL_CREATE &&
        control_registry_find_name(&control->registry, proposal.name) == NULL)
        control_expiry_make_room(control, update);
    control_replicate_append(control, &proposal, update);
    return 0;
}

static void tell_waiters(struct gossip_control *control, const struct control_outcome *outcome,
                         const struct replica_id *older, struct gossip_update *update)
{
    size_t kept = 0;

    for (size_t i = 0; i < control->waiters_n; i++) {
        if (replica_id_equal(&control->waiters[i].proposal, &outcome->id))
            send_outcome(control, &control->waiters[i].store, outcome, older, update);
        else
            control->waiters[kept++] = control->waiters[i];
    }
    control->waiters_n = kept;
}

/* An outcome became known: by applying the entry, or from the leader. */
void control_request_outcome(struct gossip_control *control, const struct control_outcome *outcome,
                             struct gossip_update *update)
{
    for (size_t i = 0; i < control->pending_n; i++) {
        struct control_pending *pending = &control->pending[i];
        if (pending->decided || !replica_id_equal(&pending->proposal.id, &outcome->id))
            continue;
        pending->decided = true;
        pending->code = outcome->code;
        pending->index = outcome->index;
        pending->volume = outcome->volume;
        pending->try_ms = control->now_ms;
    }
    tell_waiters(control, outcome, NULL, update);
}

/* Driving what is pending */

static void ask_who(struct gossip_control *control, struct gossip_update *update)
{
    for (size_t i = 0; i < control->seats.n; i++)
        if ((int)i != control->self_index)
            control_send_empty(control, &control->seats.stores[i], CONTROL_WHO, false, update);
}

static void send_proposal(struct gossip_control *control, struct control_pending *pending,
                          const struct replica_id *to, struct gossip_update *update)
{
    CONTROL_SEND(control, to, CONTROL_PROPOSE, control_record_code_proposal, &pending->proposal, false,
                 update);
    pending->sent = true;
}

/* The leader may be out of this node's reach. */
static void send_through_followers(struct gossip_control *control, struct control_pending *pending,
                                   const struct replica_id *leader, struct gossip_update *update)
{
    for (size_t i = 0; i < control->seats.n; i++)
        if ((int)i != control->self_index && !replica_id_equal(&control->seats.stores[i], leader))
            send_proposal(control, pending, &control->seats.stores[i], update);
}

/* *ret_asked: the members were asked who leads, once for all that is pending. */
static void try_pending(struct gossip_control *control, struct control_pending *pending, bool *ret_asked,
                        struct gossip_update *update)
{
    bool member = control_is_member(control);
    const struct replica_id *leader = member ? &control->leader : &control->hint;
    if (control->role == CONTROL_LEADING && member) {
        if (pending->appended_term != control->term &&
            propose(control, &pending->proposal, update, &pending->older) == 0) {
            pending->appended_term = control->term;
            pending->sent = true;
        }
        return;
    }
    /* An older leader cannot apply the upgrade rule, so the proposer checks what it can. */
    if (!pending->sent &&
        control_feature_check(control, &pending->proposal, &pending->older) == REPLICA_E_REFUSED)
        return;

    const bool knows_leader = !replica_id_is_zero(leader) && !replica_id_equal(leader, &control->self);
    if (knows_leader ? pending->sent : control->now_ms < control->led_until_ms)
        send_through_followers(control, pending, leader, update);
    if (knows_leader)
        send_proposal(control, pending, leader, update);

    if (!*ret_asked && (!knows_leader || (!member && pending->sent))) {
        ask_who(control, update);
        *ret_asked = true;
    }
}

static void answer_request(struct gossip_control *control, const struct control_pending *pending,
                           struct gossip_update *update)
{
    const struct gossip_volume *volume = control_registry_find(&control->registry, &pending->volume);
    char reason[CONTROL_BUCKET_REASON_MAX];
    assert(pending->decided);
    if (!has_caller(pending->proposal.kind, pending->token))
        return;
    if (pending->code != 0 && volume != NULL &&
        (control_origin_explain(&pending->proposal, volume, reason, sizeof reason) ||
         (pending->code == REPLICA_E_REFUSED &&
          control_bucket_explain(&pending->proposal, volume, reason)))) {
        control_request_reason(update, pending->token, pending->code, reason);
        return;
    }
    if (pending->code != 0 || volume == NULL) {
        gossip_update_answer(update, pending->token, pending->code, NULL, true);
        return;
    }
    gossip_answer_give(update, pending->token, &volume->id, sizeof volume->id, NULL, true);
}

static void expire(struct gossip_control *control, const struct control_pending *pending,
                   struct gossip_update *update)
{
    if (!has_caller(pending->proposal.kind, pending->token))
        return;
    if (pending->sent)
        control_request_reason(update, pending->token, REPLICA_E_INDETERMINATE,
                               "the control log did not answer in time; the change may still happen");
    else if (control->visible)
        control_request_reason(update, pending->token, REPLICA_E_UNAVAILABLE,
                               "the control log has no leader; nothing was changed");
    else
        control_request_reason(update, pending->token, REPLICA_E_UNAVAILABLE, control->waiting);
}

static void refuse_for_older(const struct gossip_control *control, const struct control_pending *pending,
                             struct gossip_update *update)
{
    char reason[CONTROL_REASON_MAX];
    if (!has_caller(pending->proposal.kind, pending->token))
        return;
    control_feature_explain(control, &pending->proposal, &pending->older, reason);
    control_request_reason(update, pending->token, REPLICA_E_REFUSED, reason);
}

static void pull_outcome(struct gossip_control *control, const struct control_pending *pending,
                         struct gossip_update *update)
{
    if (pending->proposal.kind == CONTROL_DECIDE || pending->proposal.kind == CONTROL_SET)
        control_copy_urgently(control, &pending->decider, update); /* a commit waits for it */
    else
        control_copy_from(control, &pending->decider, update);
}

/* One request; true: it was answered. */
static bool drive(struct gossip_control *control, struct control_pending *pending, bool *ret_asked,
                  struct gossip_update *update)
{
    const uint64_t index = pending->proposal.kind == CONTROL_DECIDE || pending->proposal.features != 0
                               ? control->registry.complete
                               : control->registry.index;
    if (pending->decided && index >= pending->index) {
        answer_request(control, pending, update);
        return true;
    }
    if (control->now_ms >= pending->deadline_ms) {
        expire(control, pending, update);
        return true;
    }
    if (control->now_ms >= pending->try_ms && control->visible) {
        pending->try_ms = retry_ms(control);
        if (!pending->decided && replica_id_is_zero(&pending->older))
            try_pending(control, pending, ret_asked, update);
        else if (!replica_id_is_zero(&pending->decider))
            pull_outcome(control, pending, update);
    }
    if (!pending->decided && !replica_id_is_zero(&pending->older)) {
        refuse_for_older(control, pending, update);
        return true;
    }
    gossip_update_wake(update, pending->deadline_ms);
    if (control->visible)
        gossip_update_wake(update, pending->try_ms);
    return false;
}

void control_request_timer(struct gossip_control *control, struct gossip_update *update)
{
    bool asked = false;
    size_t kept = 0, n = control->pending_n;
    for (size_t i = 0; i < n; i++) {
        if (!drive(control, &control->pending[i], &asked, update))
            control->pending[kept++] = control->pending[i];
    }
    control->pending_n = kept;
}

/* Sends what is pending at once to a leader that has just become known. Only once for each leader of a term:
 * word of it and of its end may come in turn, from nodes that have not noticed yet */
void control_request_hurry(struct gossip_control *control, const struct replica_id *leader, uint64_t term)
{
    if (leader != NULL) {
        if (replica_id_equal(&control->hurried, leader) && control->hurried_term == term)
            return;
        control->hurried = *leader;
        control->hurried_term = term;
    }
    for (size_t i = 0; i < control->pending_n; i++)
        control->pending[i].try_ms = control->now_ms;
}

/* Messages */

struct leadership {
    struct replica_id leader;
    uint64_t term;
};

static void code_leadership(struct replica_codec *c, struct leadership *known)
{
    replica_codec_id(c, &known->leader);
    replica_codec_uint(c, &known->term, CONTROL_NUMBER_MAX);
}

static void send_leader(const struct gossip_control *control, const struct replica_id *to,
                        struct gossip_update *update)
{
    const struct leadership known = {control->leader, control->term};
    CONTROL_SEND(control, to, CONTROL_LEADER, code_leadership, &known, true, update);
}

static int on_who(struct gossip_control *control, const struct gossip_message *message,
                  struct gossip_update *update)
{
    if (control_read_empty(message) != 0)
        return REPLICA_E_MALFORMED;
    if (control_is_member(control))
        send_leader(control, &message->from->store, update);
    return 0;
}

static bool may_write_any(const struct gossip_principal *from)
{
    for (size_t i = 0; i < from->volumes_n; i++)
        if (!from->volumes[i].read_only)
            return true;
    return from->every_volume;
}

/* Safeguards restrict the users of a volume, so only an operator of the cluster may change them. */
static bool may_set_safeguards(const struct gossip_principal *from, const struct control_proposal *proposal)
{
    return proposal->kind != CONTROL_SET ||
           (proposal->settings.safeguards_on | proposal->settings.safeguards_off) == 0 ||
           gossip_scope_is_full(from);
}

/* A quota protects other volumes from the writers of this one, so these must not be able to escape it.
 * volume: the one that the proposal names, or NULL. */
static bool respects_quota(const struct gossip_principal *from, const struct control_proposal *proposal,
                           const struct gossip_volume *volume)
{
    const struct gossip_settings *settings = &proposal->settings;

    if (gossip_scope_is_full(from) || REPLICA_MUTANT(QUOTA_SET_BY_WRITER))
        return true;
    if (proposal->kind == CONTROL_SET && settings->has_quota)
        return false;
    if (volume == NULL || volume->quota == 0)
        return true;

    /* The name would be free for a volume without a quota. A credential for all volumes can create one anyway. */
    if (proposal->kind == CONTROL_DELETE || proposal->kind == CONTROL_RENAME)
        return from->every_volume;
    return true;
}

/* Whether the settings could make a version of the volume expire sooner. */
static bool shortens_history(const struct gossip_control *control, const struct gossip_settings *settings,
                             const struct gossip_volume *volume)
{
    /* On, it lets a full voter free the history. Off, it reduces the default retention of a large history to an hour. */
    if (settings->has_frees_history && settings->frees_history != volume->frees_history)
        return true;
    if (!settings->has_history || settings->history_ms == volume->history_ms)
        return false;

    /* The default depends on the size of the history and on each voter's settings, so it guarantees no time. */
    if (settings->history_ms == GOSSIP_HISTORY_DEFAULT)
        return true;
    if (volume->history_ms == GOSSIP_HISTORY_DEFAULT)
        return settings->history_ms < control->options.default_history_ms;
    return settings->history_ms < volume->history_ms;
}

/* Whether the proposal could take away the chance to undo a deletion or an overwrite. */
static bool ends_recovery(const struct gossip_control *control, const struct control_proposal *proposal)
{
    if (proposal->kind == CONTROL_FREE)
        return true;

    /* Deleted volumes with such names expire early if the registry fills up, which any cache can cause. */
    if (proposal->kind == CONTROL_RENAME)
        return strncmp(proposal->new_name, GOSSIP_PVC_PREFIX, strlen(GOSSIP_PVC_PREFIX)) == 0;

    if (proposal->kind != CONTROL_SET ||
        !(proposal->settings.has_history || proposal->settings.has_frees_history))
        return false;

    /* The id decides, because a rename that is not yet applied may give the name to another volume. The proposer gains nothing
     * by a false id: set_volume applies the change only if the name and the id belong to the same volume. */
    const struct gossip_volume *volume = gossip_control_volume(control, &proposal->volume);
    return volume == NULL || shortens_history(control, &proposal->settings, volume);
}

/* A cache's token is pasted on many machines, so what it does must remain recoverable. */
static bool respects_recovery(const struct gossip_control *control, const struct gossip_principal *from,
                              const struct control_proposal *proposal)
{
    return gossip_scope_is_full(from) || !ends_recovery(control, proposal) ||
           REPLICA_MUTANT(CACHE_ENDS_RECOVERY);
}

/* `volume` has the proposal's name, or is NULL. */
static bool may_use_name(const struct gossip_principal *from, const struct control_proposal *proposal,
                         const struct gossip_volume *volume)
{
    if (proposal->kind != CONTROL_LOOKUP)
        return gossip_principal_may(from, proposal->name, true);

    /* A credential that names a URL covers volumes of any name. An unused name is denied like one that is out of scope, so
     * the answer does not reveal which names exist. */
    if (volume != NULL)
        return gossip_scope_covers(from, volume, false);
    return gossip_principal_may(from, proposal->name, false);
}

static bool may_propose(const struct gossip_principal *from, const struct control_proposal *proposal,
                        const struct gossip_volume *volume)
{
    if (proposal->kind == CONTROL_DECIDE) /* Only the participants know the id of an undecided attempt. */
        return from->role == GOSSIP_ROLE_VOTER || may_write_any(from);
    if ((proposal->features & GOSSIP_FEATURE_DISPOSAL) != 0 && from->role != GOSSIP_ROLE_VOTER)
        return false;
    /* A pool's pin fills the disks of other machines. */
    if ((proposal->features & GOSSIP_FEATURE_POOL_PINS) != 0 && !gossip_scope_is_full(from))
        return false;
    return may_use_name(from, proposal, volume) &&
           control_bucket_may_propose(from, &proposal->settings.bucket) &&
           may_set_safeguards(from, proposal) &&
           (proposal->kind != CONTROL_RENAME || gossip_principal_may(from, proposal->new_name, true));
}

/* Whether it is a proposal that callers make. All others are the leader's own, and taken from nobody. */
static bool is_callers(const struct control_proposal *proposal)
{
    if (proposal->kind == CONTROL_CHANGE)
        return proposal->change == CONTROL_CHANGE_LEARN && proposal->name[0] != '\0';
    return proposal->kind != CONTROL_NOOP && proposal->kind != CONTROL_EXPIRE &&
           proposal->kind != CONTROL_MEMBERS;
}

static int read_proposal(const struct gossip_message *message, struct control_proposal *ret_proposal)
{
    if (CONTROL_READ(message, control_record_code_proposal, ret_proposal) != 0 || !is_callers(ret_proposal) ||
        !gives_valid_name(ret_proposal))
        return REPLICA_E_MALFORMED;
    return 0;
}

/* Returns whether the proposal may go on. A full audit log does not stop it, because the proposer's node has recorded it too. */
static bool admit_proposal(const struct gossip_control *control, const struct gossip_principal *from,
                           const struct control_proposal *proposal)
{
    static const char *const ACTIONS[CONTROL_KINDS] = {[CONTROL_RENAME] = "rename",
                                                       [CONTROL_DELETE] = "delete",
                                                       [CONTROL_CHANGE] = "voters",
                                                       [CONTROL_SET] = "set",
                                                       [CONTROL_FREE] = "free_deleted"};
    const struct gossip_volume *volume = proposal->kind == CONTROL_FREE
                                             ? gossip_control_volume(control, &proposal->volume)
                                             : gossip_control_volume_by_name(control, proposal->name);
    const char *action =
        proposal->settings.safeguards_off & GOSSIP_SAFEGUARD_AUDIT ? "audit_off" : ACTIONS[proposal->kind];
    const bool is_permitted = may_propose(from, proposal, volume) && respects_quota(from, proposal, volume) &&
                              respects_recovery(control, from, proposal) &&
                              control_origin_may_propose(&control->registry, from, proposal);
    if (volume == NULL || action == NULL)
        return is_permitted;
    return gossip_access_check_request(control, &volume->id, &from->store, action, is_permitted) !=
           REPLICA_E_DENIED;
}

int control_request_propose(struct gossip_control *control, const struct gossip_message *message,
                            const struct replica_id *reply_to, struct gossip_update *update)
{
    struct control_proposal proposal;
    struct replica_id older;

    if (read_proposal(message, &proposal) != 0)
        return REPLICA_E_MALFORMED;
    if (!control_is_member(control))
        return 0;

    if (!admit_proposal(control, message->from, &proposal)) {
        struct control_outcome denied = {.id = proposal.id, .code = REPLICA_E_DENIED};

        /* Even a denied look-up updates the caller's registry: an outdated copy may lack every name that it may use. */
        if (proposal.kind == CONTROL_LOOKUP)
            denied.index = control->registry.index;
        send_outcome(control, reply_to, &denied, NULL, update);
        return REPLICA_E_DENIED;
    }

    const struct control_outcome *known = control_registry_outcome(&control->registry, &proposal.id);
    if (known != NULL) {
        send_outcome(control, reply_to, known, NULL, update);
        return 0;
    }

    proposal.creator = message->from->store;
    if (control->role != CONTROL_LEADING) {
        send_leader(control, reply_to, update);
        control_forward_send(control, message, update);
    } else if (propose(control, &proposal, update, &older) == REPLICA_E_REFUSED) {
        const struct control_outcome refused = {.id = proposal.id, .code = REPLICA_E_REFUSED};

        send_outcome(control, reply_to, &refused, &older, update);
        return 0;
    }

    add_waiter(control, &proposal.id, reply_to);
    return 0;
}

static int on_outcome(struct gossip_control *control, const struct gossip_message *message,
                      struct gossip_update *update)
{
    struct decision told = {.older = {{0}}};
    if (CONTROL_READ(message, code_decision, &told) != 0 ||
        !(control_record_code_valid(told.outcome.code) || told.outcome.code == REPLICA_E_DENIED))
        return REPLICA_E_MALFORMED;
    for (size_t i = 0; i < control->pending_n; i++)
        if (replica_id_equal(&control->pending[i].proposal.id, &told.outcome.id) &&
            control->pending[i].sent) {
            control->pending[i].decider = message->from->store;
            control->pending[i].older = told.older;
        }
    if (replica_id_is_zero(&told.older))
        control_request_outcome(control, &told.outcome, update);
    else
        tell_waiters(control, &told.outcome, &told.older, update);
    return 0;
}

static int on_leader(struct gossip_control *control, const struct gossip_message *message)
{
    struct leadership told;
    if (CONTROL_READ(message, code_leadership, &told) != 0)
        return REPLICA_E_MALFORMED;
    if (control_is_member(control)) {
        if (!replica_id_is_zero(&told.leader) && !replica_id_equal(&told.leader, &control->self))
            control->led_until_ms = retry_ms(control) + control->options.heartbeat_ms;
        return 0;
    }
    if (told.term < control->hint_term)
        return 0;
    /* A member since a change that this node has not heard of: it asks again, and knows it by then */
    if (!replica_id_is_zero(&told.leader) && control_member_index(control, &told.leader) < 0)
        return 0;
    control->hint_term = told.term;
    if (replica_id_is_zero(&told.leader)) {
        if (replica_id_equal(&control->hint, &message->from->store)) /* it led, and does no more */
            control->hint = told.leader;
    } else if (!replica_id_equal(&control->hint, &told.leader)) {
        control->hint = told.leader;
        control_request_hurry(control, &control->hint, told.term);
    }
    return 0;
}

int control_request_message(struct gossip_control *control, const struct gossip_message *message,
                            struct gossip_update *update)
{
    bool answers = message->type == CONTROL_LEADER || message->type == CONTROL_OUTCOME;
    if (answers && !control_from_member(control, message))
        return REPLICA_E_DENIED;
    switch (message->type) {
    case CONTROL_WHO:
        return on_who(control, message, update);
    case CONTROL_LEADER:
        return on_leader(control, message);
    case CONTROL_PROPOSE:
        return control_request_propose(control, message, &message->from->store, update);
    default:
        return on_outcome(control, message, update);
    }
}
