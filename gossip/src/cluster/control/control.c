/* Making a control module, routing its events, and what others read of it. */
#include "cluster/control/control_drive.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

void gossip_control_options_default(struct gossip_control_options *options)
{
    *options = (struct gossip_control_options){.begin = GOSSIP_BEGIN_ALONE,
                                               .heartbeat_ms = 300,
                                               .election_ms = 1000,
                                               .copy_ms = 1000,
                                               .snapshot_entries = 1024,
                                               .settle_ms = 10000,
                                               .replace_ms = 600000,
                                               .give_up_ms = 300000,
                                               .changes = 4,
                                               .away_ms = 3000,
                                               .request_ms = 10000,
                                               .deleted_kept_ms = GOSSIP_DELETED_KEPT_MS};
}

static int load(struct gossip_control *control)
{
    uint64_t term = 0;
    int rv = control_begin_load(control);
    if (rv == 0)
        rv = control_registry_load(&control->registry, control->kv);
    if (rv == 0)
        rv = control_audit_load(control);
    if (rv == 0)
        rv = control_log_load(control);
    if (rv != 0)
        return rv;
    control->commit = control->registry.index;
    control_members_refresh(control);
    control->keeps_log = control_log_term(&control->log, control->registry.index, &term) &&
                         term == control->registry.term && (term != 0 || control->self_index >= 0);
    if (control->keeps_log) /* by the upgrade rule, a member has understood all of its log */
        control->registry.complete = control->registry.index;
    control_copy_unmask(control);
    return (control->registry.term != 0 && !control->keeps_log) ||
                   control->visible != (control->registry.members.voters_n > 0)
               ? REPLICA_E_CORRUPT
               : 0;
}

int gossip_control_new(const struct gossip_control_options *options, struct replica_kv *log,
                       const struct gossip_member *member, const struct replica_id *self, uint64_t seed,
                       struct gossip_control **ret_control)
{
    struct gossip_control *control = calloc(1, sizeof *control);
    int rv;
    if (control == NULL)
        return REPLICA_E_NOMEM;
    assert(options->heartbeat_ms > 0 && options->heartbeat_ms < options->election_ms);
    assert(options->begin != GOSSIP_BEGIN_EXPECT ||
           (options->expect % 2 == 1 && options->expect <= GOSSIP_CONTROL_MEMBERS_MAX));
    control->options = *options;
    control->kv = log;
    control->member = member;
    control->self = *self;
    control->self_index = -1;
    gossip_random_init(&control->random, seed, GOSSIP_STREAM_CONTROL);
    rv = load(control);
    if (rv != 0) {
        gossip_control_destroy(&control);
        return rv;
    }
    control_begin_describe(control);
    *ret_control = control;
    return 0;
}

void gossip_control_destroy(struct gossip_control **control)
{
    struct gossip_control *it = *control;
    if (it == NULL)
        return;
    control_log_close(&it->log);
    control_registry_close(&it->registry);
    control_snapshot_drop(&it->out);
    control_snapshot_drop(&it->in);
    control_copy_drop(&it->copy);
    control_drive_stop(it);
    free(it->audit.lost);
    free(it->pending);
    free(it->waiters);
    free(it);
    *control = NULL;
}

/* Messages */

void control_code_head(struct replica_codec *c, struct replica_id *cluster)
{
    replica_codec_begin(c);
    replica_codec_id(c, cluster);
}

int control_read_cluster(const struct gossip_message *message, struct replica_id *ret_cluster)
{
    struct replica_pack_reader reader = {.data = message->payload, .size = message->size};
    return REPLICA_READ(&reader, control_code_head, ret_cluster);
}

static void code_empty(struct replica_codec *c, struct replica_id *cluster)
{
    control_code_head(c, cluster);
    replica_codec_end(c);
}

int control_read_empty(const struct gossip_message *message)
{
    struct replica_id cluster;
    return REPLICA_DECODE(message->payload, message->size, code_empty, &cluster);
}

void control_begin_message(const struct gossip_control *control, struct replica_codec *c)
{
    struct replica_id cluster = control->visible ? control->cluster : (struct replica_id){{0}};
    control_code_head(c, &cluster);
}

void control_send(const struct replica_id *to, enum control_message type, struct replica_codec *c,
                  bool durable, struct gossip_update *update)
{
    replica_codec_end(c);
    gossip_update_send(update, to, GOSSIP_MODULE_CONTROL, (uint8_t)type, c->out, durable);
    replica_buffer_close(c->out);
}

void control_send_empty(const struct gossip_control *control, const struct replica_id *to,
                        enum control_message type, bool durable, struct gossip_update *update)
{
    struct replica_codec c = {.out = &(struct replica_buffer){0}};
    control_begin_message(control, &c);
    control_send(to, type, &c, durable, update);
}

int control_member_index(const struct gossip_control *control, const struct replica_id *store)
{
    return gossip_seats_index(&control->seats, store);
}

bool control_from_member(const struct gossip_control *control, const struct gossip_message *message)
{
    return message->from->role == GOSSIP_ROLE_VOTER &&
           control_member_index(control, &message->from->store) >= 0 &&
           !replica_id_equal(&message->from->store, &control->self);
}

bool control_from_peer(const struct gossip_control *control, const struct gossip_message *message)
{
    return message->from->role == GOSSIP_ROLE_VOTER &&
           control_peer_index(control, &message->from->store) >= 0 &&
           !replica_id_equal(&message->from->store, &control->self);
}

static int route_raft(struct gossip_control *control, const struct gossip_message *message,
                      struct gossip_update *update)
{
    bool to_anybody = message->type == CONTROL_APPEND || message->type == CONTROL_SNAPSHOT ||
                      message->type == CONTROL_PREVOTE || message->type == CONTROL_VOTE;
    if (!control_is_member(control) && !to_anybody && control->role != CONTROL_LEADING)
        return REPLICA_E_DENIED;
    switch (message->type) {
    case CONTROL_APPEND:
    case CONTROL_APPENDED:
        return control_replicate_message(control, message, update);
    case CONTROL_SNAPSHOT:
    case CONTROL_SNAPSHOTTED:
        return control_snapshot_message(control, message, update);
    default:
        return control_raft_message(control, message, update);
    }
}

static int route(struct gossip_control *control, const struct gossip_message *message,
                 struct gossip_update *update)
{
    struct replica_id cluster;
    switch (message->type) {
    case CONTROL_PULL:
        return control_serve_message(control, message, update);
    case CONTROL_STATE:
    case CONTROL_NEWS:
        return control_copy_message(control, message, update);
    case CONTROL_FRESH:
    case CONTROL_ASK:
    case CONTROL_PROMISE:
        return control_begin_message_in(control, message, update);
    default:
        break;
    }
    if (control_read_cluster(message, &cluster) != 0 || message->type == 0 || message->type > CONTROL_ERA)
        return REPLICA_E_MALFORMED;
    if (!control->visible || !replica_id_equal(&cluster, &control->cluster))
        return control->visible ? REPLICA_E_DENIED : 0; /* others may know our cluster before we do */
    switch (message->type) {
    case CONTROL_WHO:
    case CONTROL_LEADER:
    case CONTROL_PROPOSE:
    case CONTROL_OUTCOME:
        return control_request_message(control, message, update);
    case CONTROL_LEAVE:
        return control_leave_message(control, message, update);
    case CONTROL_ERA:
        return control_takeover_message(control, message, update);
    case CONTROL_REPORT:
        return control_change_message(control, message, update);
    case CONTROL_FETCH:
    case CONTROL_ENTRIES:
    case CONTROL_REGISTRY:
        return control_fetch_message(control, message, update);
    case CONTROL_RETURN:
    case CONTROL_RETURNED:
        return control_amnesia_message(control, message, update);
    default:
        return route_raft(control, message, update);
    }
}

/* What is due, whatever the event was. */
static void do_due(struct gossip_control *control, struct gossip_update *update)
{
    control_begin_timer(control, update);
    control_init_timer(control, update);
    if (control->keeps_log && control->registry.index < control->commit)
        control_replicate_apply(control, update);
    control_request_timer(control, update);
    control_amnesia_timer(control, update);
    control_raft_timer(control, update);
    control_members_timer(control, update);
    control_drive_timer(control, update);
    control_leave_timer(control, update);
    control_takeover_timer(control, update);
    control_copy_timer(control, update);
    control_begin_describe(control);
}

int gossip_control_step(struct gossip_control *control, const struct gossip_control_event *event,
                        struct gossip_update *update)
{
    size_t before = update->log.count;
    int rv = 0;
    assert(event->batch >= control->batch); /* what a batch makes durable is known by its number */
    control->now_ms = event->time.now_ms;
    control->wall_ms = event->time.wall_ms;
    control->batch = event->batch;
    switch (event->kind) {
    case GOSSIP_CONTROL_EVENT_START:
        control_begin_start(control, update);
        control_amnesia_check(control);
        break;
    case GOSSIP_CONTROL_EVENT_TIMER:
        break;
    case GOSSIP_CONTROL_EVENT_MESSAGE:
        if (event->forwarder != NULL)
            rv = control_forward_receive(control, event->forwarder, &event->message, update);
        else
            rv = route(control, &event->message, update);
        break;
    case GOSSIP_CONTROL_EVENT_REQUEST:
        control_request_new(control, event->request, update);
        break;
    case GOSSIP_CONTROL_EVENT_SYNCED:
        assert(event->synced >= control->synced);
        control->synced = event->synced;
        control_begin_synced(control, update);
        control_raft_synced(control, update);
        break;
    case GOSSIP_CONTROL_EVENT_DOUBT:
        control_amnesia_check(control);
        if (control->is_checking)
            control_raft_follow(control, control->term, NULL, update);
        break;
    case GOSSIP_CONTROL_EVENT_BEHIND:
        control_copy_behind(control, &event->store, update);
        break;
    }
    if (rv == REPLICA_E_MALFORMED || rv == REPLICA_E_DENIED)
        return rv;
    do_due(control, update);
    if (update->log.count > before)
        update->sync = true; /* terms, votes and entries count once they are synced */
    return update->failed ? REPLICA_E_NOMEM : rv;
}

/* Reading */

struct replica_id gossip_control_cluster(const struct gossip_control *control)
{
    static const struct replica_id NONE;
    return control->visible ? control->cluster : NONE;
}

const char *gossip_control_waiting(const struct gossip_control *control)
{
    return control->waiting;
}

const struct gossip_volume *gossip_control_volume(const struct gossip_control *control,
                                                  const struct replica_id *id)
{
    const struct gossip_volume *volume = control_registry_find(&control->registry, id);
    return volume != NULL && control_record_is_freed(volume) ? NULL : volume;
}

bool gossip_control_is_freed(const struct gossip_control *control, const struct replica_id *id)
{
    const struct gossip_volume *volume = control_registry_find(&control->registry, id);
    return volume != NULL && control_record_is_freed(volume);
}

const struct gossip_volume *gossip_control_volume_by_name(const struct gossip_control *control,
                                                          const char *name)
{
    return control_registry_find_name(&control->registry, name);
}

size_t gossip_control_volumes(const struct gossip_control *control)
{
    return control_registry_count_unfreed(&control->registry);
}

const struct gossip_volume *gossip_control_volume_at(const struct gossip_control *control, size_t index)
{
    assert(index < control->registry.n);
    return control->registry.by_name[index];
}

bool gossip_control_has_seat(const struct gossip_control *control, const struct replica_id *volume,
                             const struct replica_id *store)
{
    const struct gossip_volume *entry = gossip_control_volume(control, volume);
    return entry != NULL && gossip_configuration_has_seat(&entry->configuration, store);
}

bool gossip_control_from_seat(const struct gossip_control *control, const struct replica_id *volume,
                              const struct gossip_principal *principal)
{
    return principal->role == GOSSIP_ROLE_VOTER &&
           gossip_control_has_seat(control, volume, &principal->store);
}

void gossip_control_status(const struct gossip_control *control, struct gossip_control_status *ret_status)
{
    bool voting = control_is_member(control);
    *ret_status =
        (struct gossip_control_status){.voting = voting,
                                       .leader = voting ? control->leader : control->hint,
                                       .term = voting ? control->term : control->hint_term,
                                       .commit_index = voting ? control->commit : control->registry.index,
                                       .applied_index = control->registry.index,
                                       .members_n = control->visible ? control->members.voters_n : 0,
                                       .changing = control->members.phase == GOSSIP_PHASE_JOINT};
    memcpy(ret_status->members, control->members.voters, sizeof ret_status->members);
}

const struct gossip_configuration *gossip_control_members(const struct gossip_control *control)
{
    return &control->registry.members;
}
