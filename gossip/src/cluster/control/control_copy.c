/* Copies of the registry, for every node that is not a member of the log.
 *
 * What is in a registry is signed by nobody, so it is taken from members of the log only: the store ids in
 * the founding record are those of keys, and what comes under one comes from its holder. Others pass on that
 * there is news, and tell a node that begins whom to ask.
 *
 * A copy pulls what changed since its index: volumes in the order of the entries that changed them last, so
 * that walking to the end of that order has met the newest state of each, whatever changed meanwhile. What
 * comes is staged and taken over as a whole. A count of volumes that differs afterwards means that some have
 * expired: then everything is pulled anew. A rumour (NEWS) makes this quick, the pull at intervals makes it
 * certain.
 *
 * The last piece of a pull also brings the recent outcomes, which hold the verdicts. An older version drops them, and
 * the fields of volumes that it does not know. A copy therefore pulls from registry.complete, not from its index,
 * whenever the source can supply what is missing. */
#include "cluster/control/control.h"
#include "gossip/scope.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NEWS_FANOUT    3  /* random members told of a new index by each node that learns it */
#define NEWS_SHARE     4  /* rumours make a copy pull at most so many times as often as it does anyway */
#define ORPHAN_PERIODS 30 /* long against any election */
#define COPIES_SERVED  64 /* that each member of the log serves in one interval; with more copies it grows */

void control_copy_drop(struct control_copy *copy)
{
    free(copy->staged);
    copy->staged = NULL;
    copy->staged_n = 0;
    copy->staged_capacity = 0;
    copy->high = 0;
    copy->replaces = false;
    copy->skips = false;
    memset(&copy->source, 0, sizeof copy->source);
}

void control_copy_unmask(struct gossip_control *control)
{
    for (size_t i = 0; !control->keeps_log && i < control->registry.n; i++)
        if (gossip_scope_is_masked(control->registry.by_id[i])) {
            control_copy_drop(&control->copy);
            control->registry.complete = 0;
            return;
        }
}

/* Asking */

static void pull(struct gossip_control *control, struct gossip_update *update)
{
    struct control_copy *copy = &control->copy;
    const bool expects = !control->visible && control->options.begin == GOSSIP_BEGIN_EXPECT;
    const struct control_pull request = {.cursor = copy->cursor,
                                         .expect = expects ? control->options.expect : 0,
                                         .promised = control->promised,
                                         .since = copy->whole ? 0 : control->registry.complete};
    CONTROL_SEND(control, &copy->source, CONTROL_PULL, control_serve_code_pull, &request, false, update);
    copy->next_ms = control->now_ms + control->options.copy_ms;
    gossip_update_wake(update, copy->next_ms);
}

static void begin_pull(struct gossip_control *control, const struct replica_id *source, bool whole,
                       struct gossip_update *update)
{
    struct control_copy *copy = &control->copy;

    /* The answer to an abandoned pull can pass for the answer to this one. */
    if (replica_id_is_zero(&copy->source))
        copy->asked_wall_ms = control->wall_ms;

    control_copy_drop(copy);
    copy->source = *source;
    copy->whole = whole;
    copy->cursor = whole ? 0 : control->registry.complete;
    if (!whole &&
        !control_feature_is_supported(control, source, control_feature_of_volumes(&control->registry)))
        copy->cursor = control->registry.index;
    copy->skips = copy->cursor > control->registry.complete;
    memset(&copy->next_source, 0, sizeof copy->next_source);
    copy->began_ms = control->now_ms;
    copy->news = false;
    pull(control, update);
}

/* Whether none of the members that this node knows has answered, and knew a leader, for long: they may have
 * been replaced meanwhile. */
static bool is_orphan(const struct gossip_control *control)
{
    uint64_t patience = (uint64_t)control->options.copy_ms * ORPHAN_PERIODS;
    return control->now_ms - control->copy.answered_ms >= patience &&
           control->now_ms - control->leader_heard_ms >= patience;
}

/* A member of the log, one that seems alive if there is any. An orphan asks whomever it meets, or was told
 * of. */
static bool pick_source(struct gossip_control *control, struct replica_id *ret_store)
{
    struct replica_id stores[2 * GOSSIP_SEATS_MAX + 1];
    size_t n = 0;
    for (int alive = 1; alive >= 0 && n == 0; alive--)
        for (size_t i = 0; i < control->seats.n; i++)
            if ((int)i != control->self_index &&
                (alive == 0 || gossip_member_is_alive(control->member, &control->seats.stores[i])))
                stores[n++] = control->seats.stores[i];
    if (is_orphan(control)) {
        for (size_t i = 0; i < control->hints_n; i++)
            stores[n++] = control->hints[i];
        n += gossip_member_pick(control->member, &control->random, &stores[n]);
    }
    if (n > 0)
        *ret_store = stores[gossip_random_below(&control->random, n)];
    return n > 0;
}

/* Between pulls: so that the members of the log are not asked more often the larger the cluster is. */
static uint64_t interval(const struct gossip_control *control)
{
    uint64_t share;
    assert(control->seats.n > 0); /* a cluster that has begun has members */
    share = gossip_member_alive(control->member) / (control->seats.n * COPIES_SERVED) + 1;
    return control->options.copy_ms * share;
}

/* The next pull that a rumour may bring about. */
static uint64_t soon(const struct gossip_control *control)
{
    uint64_t at_ms = control->copy.began_ms + control->options.copy_ms / NEWS_SHARE;
    return at_ms > control->now_ms ? at_ms : control->now_ms;
}

/* A pull was answered to its end. */
static void end_pull(struct gossip_control *control)
{
    struct control_copy *copy = &control->copy;
    control_copy_drop(copy);
    copy->next_ms = copy->news ? soon(control) : control->now_ms + interval(control);
}

void control_copy_timer(struct gossip_control *control, struct gossip_update *update)
{
    struct replica_id source;
    if (!control->visible || control_fetch_is_fed(control))
        return;
    source = control->copy.next_source;
    if (!replica_id_is_zero(&source) && replica_id_is_zero(&control->copy.source))
        begin_pull(control, &source, false, update);
    if (control->now_ms >= control->copy.next_ms) {
        control->copy.next_ms = control->now_ms + control->options.copy_ms;
        if (pick_source(control, &source))
            begin_pull(control, &source, false, update);
    }
    gossip_update_wake(update, control->copy.next_ms);
}

void control_copy_from(struct gossip_control *control, const struct replica_id *source,
                       struct gossip_update *update)
{
    if (control->visible && control_fetch_is_fed(control))
        return;
    /* A pull that brought something is followed by another one at once, until one brings nothing. */
    if (control->copy.staged_n == 0 && !replica_id_equal(&control->copy.source, source))
        begin_pull(control, source, false, update);
    else
        control->copy.news = true;
}

void control_copy_urgently(struct gossip_control *control, const struct replica_id *source,
                           struct gossip_update *update)
{
    if (control_fetch_is_fed(control))
        return;
    control->copy.next_source = *source; /* A pull that begins now clears it. */
    control_copy_from(control, source, update);
}

/* Taking over */

/* Reads through all volumes, so that a bad message changes nothing. */
static bool is_valid_state(const struct control_state *state)
{
    struct replica_pack_reader volumes = state->volumes.reader;
    uint64_t last = state->cursor;
    for (size_t i = 0; i < state->volumes.n; i++) {
        struct gossip_volume volume;
        if (REPLICA_READ(&volumes, control_record_code_volume, &volume) != 0 || volume.index <= last ||
            volume.index > state->next)
            return false;
        last = volume.index;
    }
    return control_verdict_are_valid(state->outcomes, state->index) &&
           (state->index <= state->cursor || (state->next <= state->index && state->next > state->cursor));
}

static int stage(struct control_copy *copy, struct record_items volumes)
{
    for (size_t i = 0; i < volumes.n; i++) {
        struct gossip_volume volume;
        size_t at = 0;
        if (REPLICA_READ(&volumes.reader, control_record_code_volume, &volume) != 0)
            return REPLICA_E_MALFORMED;
        while (at < copy->staged_n && !replica_id_equal(&copy->staged[at].id, &volume.id))
            at++;
        if (at == GOSSIP_VOLUMES_MAX)
            return REPLICA_E_MALFORMED;
        if (replica_grow(&copy->staged, at, &copy->staged_capacity, sizeof copy->staged[0]) != 0)
            return REPLICA_E_NOMEM;
        copy->staged[at] = volume;
        copy->staged_n += at == copy->staged_n;
    }
    return 0;
}

static bool is_staged(const struct control_copy *copy, const struct replica_id *id)
{
    for (size_t i = 0; i < copy->staged_n; i++)
        if (replica_id_equal(&copy->staged[i].id, id))
            return true;
    return false;
}

/* How many volumes the copy will have once the staged ones are taken over. */
static size_t count_after(const struct gossip_control *control)
{
    size_t n = control->copy.whole ? 0 : control->registry.n;
    for (size_t i = 0; i < control->copy.staged_n; i++)
        n += control->copy.whole ||
             control_registry_find(&control->registry, &control->copy.staged[i].id) == NULL;
    return n;
}

/* Returns how many verdicts are new. */
static size_t take_outcomes(struct gossip_control *control, const struct control_state *state,
                            struct gossip_update *update)
{
    struct control_registry *registry = &control->registry;
    if (control->copy.replaces) { /* they belong to another history */
        registry->outcomes_n = registry->outcomes_next = 0;
        registry->forgotten = registry->complete = 0;
    }
    if (control->copy.skips || state->outcomes.since > registry->complete)
        return 0;
    registry->complete = state->index;
    return control_verdict_copy(control, &state->outcomes, update);
}

static void take_over(struct gossip_control *control, const struct control_state *state,
                      struct gossip_update *update)
{
    struct control_copy *copy = &control->copy;
    struct control_registry *registry = &control->registry;
    bool is_news;
    assert(!control->keeps_log); /* a member's registry comes from its log alone */
    assert(state->index >= control->registry.index || copy->replaces);
    control->audit.lost_n = 0;
    for (size_t i = copy->whole ? registry->n : 0; i > 0; i--) {
        struct replica_id id = registry->by_id[i - 1]->id;
        if (is_staged(copy, &id))
            continue;
        control_audit_removing(control, registry->by_id[i - 1], update);
        control_registry_erase_volume(&id, update);
        control_registry_remove(registry, &id);
    }
    for (size_t i = 0; i < copy->staged_n; i++) {
        const struct gossip_volume *known = control_registry_find(registry, &copy->staged[i].id);
        if (known != NULL && known->index == copy->staged[i].index && known->index <= registry->complete &&
            !copy->replaces)
            continue;
        if (control_registry_put(registry, &copy->staged[i]) != 0)
            update->failed = true;
        control_registry_write_volume(&copy->staged[i], update);
        gossip_update_note(update, GOSSIP_NOTE_VOLUME, &copy->staged[i].id, NULL, NULL);
    }
    is_news = registry->index + take_outcomes(control, state, update) < state->index || copy->replaces;
    registry->index = state->index;
    if (copy->replaces) { /* the members and the term may have gone back, too */
        registry->members = state->members;
        control_members_refresh(control);
        control->hint_term = 0;
    }
    control_audit_taken_over(control, &state->leader, update);
    control_registry_write_state(registry, update);
    if (is_news)
        control_copy_news(control, update);
}

static void finish_copy(struct gossip_control *control, const struct control_state *state,
                        struct gossip_update *update)
{
    struct replica_id source = control->copy.source;
    if (count_after(control) == state->count) {
        take_over(control, state, update);
        end_pull(control);
    } else if (!control->copy.whole)
        begin_pull(control, &source, true, update);
    else
        end_pull(control); /* some expired while we pulled: again at the next interval */
}

static void follow_hint(struct gossip_control *control, const struct control_state *state)
{
    if (replica_id_is_zero(&state->leader) || state->term < control->hint_term ||
        control_member_index(control, &state->leader) < 0)
        return;
    control->hint_term = state->term;
    if (!replica_id_equal(&control->hint, &state->leader)) {
        control->hint = state->leader;
        control_request_hurry(control, &control->hint, control->hint_term);
    }
}

/* Whether a state comes from one of the members that it names, under a credential that may vote. */
static bool is_own_member(const struct gossip_message *message, const struct control_state *state)
{
    return message->from->role == GOSSIP_ROLE_VOTER &&
           gossip_configuration_has_seat(&state->members, &message->from->store);
}

/* The next volumes of the pull under way. */
static int take_volumes(struct gossip_control *control, const struct control_state *state,
                        struct gossip_update *update)
{
    struct control_copy *copy = &control->copy;
    int rv;
    assert(state->next > copy->cursor); /* or the same volumes would be pulled for ever */
    rv = stage(copy, state->volumes);
    if (rv == REPLICA_E_NOMEM)
        update->failed = true;
    if (rv != 0) {
        control_copy_drop(copy);
        return rv;
    }
    copy->high = state->index;
    copy->cursor = state->next;
    if (state->next < state->index)
        pull(control, update);
    else
        finish_copy(control, state, update);
    return 0;
}

/* Whether the source is ahead of this copy, or is level with it and supplies what the copy has dropped. */
static bool has_more(const struct gossip_control *control, const struct control_state *state)
{
    const struct control_registry *registry = &control->registry;
    if (state->index <= state->cursor)
        return false;
    return control->copy.replaces || state->index > registry->index ||
           (state->index == registry->index && registry->complete < registry->index);
}

/* A state that a member of the log sent. */
static int take_state(struct gossip_control *control, const struct replica_id *from,
                      const struct control_state *state, struct gossip_update *update)
{
    const struct control_claim claim = {.index = state->index,
                                        .count = state->count,
                                        .fingerprint = state->fingerprint,
                                        .term = state->term,
                                        .leader = state->leader};
    struct control_copy *copy = &control->copy;
    if (!replica_id_is_zero(&claim.leader))
        copy->answered_ms = control->now_ms;
    if (control->keeps_log) {
        end_pull(control);
        if (state->index > control->registry.index)
            control_fetch_from(control, from, update);
        return 0;
    }
    follow_hint(control, state);
    if (!replica_id_equal(&copy->source, from) || state->cursor != copy->cursor)
        return 0;
    if (!copy->whole &&
        (state->cursor == control->registry.index || state->index < control->registry.index) &&
        control_audit_hear(control, from, &claim, update)) {
        begin_pull(control, from, true, update);
        copy->replaces = true;
        return 0;
    }
    if (!has_more(control, state) ||
        state->index < copy->high) { /* A lower index means that the source was reset. */
        end_pull(control);
        return 0;
    }
    return take_volumes(control, state, update);
}

static int on_state(struct gossip_control *control, const struct gossip_message *message,
                    struct gossip_update *update)
{
    struct control_copy *copy = &control->copy;
    struct replica_id cluster;
    struct control_state state;
    if (control_read_cluster(message, &cluster) != 0 || replica_id_is_zero(&cluster) ||
        CONTROL_READ(message, control_serve_code_state, &state) != 0 || !is_valid_state(&state))
        return REPLICA_E_MALFORMED;
    if (message->from->role == GOSSIP_ROLE_CLIENT ||
        (control->visible && !replica_id_equal(&cluster, &control->cluster)))
        return REPLICA_E_DENIED;
    if ((!control->visible || (is_orphan(control) && !control_from_member(control, message))) &&
        !is_own_member(message, &state)) {
        control_told(control, &message->from->store, &state.members);
        return 0;
    }
    if (!control->visible) {
        if (!control_begin_adopt(control, &message->from->store, &cluster, &state.members, update))
            return REPLICA_E_DENIED;
        copy->source = message->from->store; /* asked by us or not, it is as good an answer as any */
        copy->cursor = 0;
    } else if (!control_from_member(control, message) && !is_orphan(control))
        return 0; /* asked while we were looking for the cluster, or for its members: we know them by now */
    control_members_learn(control, &state.members, update);
    if (control_from_member(control, message))
        return take_state(control, &message->from->store, &state, update);
    /* it was a member of the log, and has told who the members are now */
    copy->news = true;
    end_pull(control);
    return 0;
}

/* News */

static void code_news(struct replica_codec *c, uint64_t *index)
{
    replica_codec_uint(c, index, CONTROL_NUMBER_MAX);
}

static void send_news(const struct gossip_control *control, const struct replica_id *to,
                      struct gossip_update *update)
{
    if (control_member_index(control, to) >= 0)
        return;
    CONTROL_SEND(control, to, CONTROL_NEWS, code_news, &control->registry.index, true, update);
}

void control_copy_news(struct gossip_control *control, struct gossip_update *update)
{
    struct replica_id other;
    for (size_t i = 0; i < NEWS_FANOUT && gossip_member_pick(control->member, &control->random, &other); i++)
        send_news(control, &other, update);
}

void control_copy_tell(struct gossip_control *control, const struct gossip_configuration *configuration,
                       struct gossip_update *update)
{
    struct gossip_seats seats;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; control->role == CONTROL_LEADING && i < seats.n; i++)
        send_news(control, &seats.stores[i], update);
}

void control_copy_behind(struct gossip_control *control, const struct replica_id *store,
                         struct gossip_update *update)
{
    if (!control->visible || control_fetch_is_fed(control))
        return;
    if (control_member_index(control, store) >= 0) {
        control_copy_from(control, store, update);
        return;
    }
    control->copy.news = true;
    if (replica_id_is_zero(&control->copy.source) && soon(control) < control->copy.next_ms)
        control->copy.next_ms = soon(control);
}

static int on_news(struct gossip_control *control, const struct gossip_message *message,
                   struct gossip_update *update)
{
    struct replica_id cluster;
    uint64_t index;
    if (control_read_cluster(message, &cluster) != 0 || CONTROL_READ(message, code_news, &index) != 0)
        return REPLICA_E_MALFORMED;
    if (control->visible && !replica_id_equal(&cluster, &control->cluster))
        return REPLICA_E_DENIED;
    if (!control->visible)
        control_copy_from(control, &message->from->store, update);
    else if (index > control->registry.index)
        control_copy_behind(control, &message->from->store, update);
    return 0;
}

int control_copy_message(struct gossip_control *control, const struct gossip_message *message,
                         struct gossip_update *update)
{
    return message->type == CONTROL_STATE ? on_state(control, message, update)
                                          : on_news(control, message, update);
}
