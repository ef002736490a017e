/* Making, unmaking, steps, and what others read of the members. */
#include "cluster/member/member.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

void gossip_member_options_default(struct gossip_member_options *options)
{
    *options = (struct gossip_member_options){.period_ms = 1000,
                                              .timeout_ms = 500,
                                              .indirect = 3,
                                              .gossip_ms = 200,
                                              .fanout = 3,
                                              .suspicion_min = 4,
                                              .suspicion_factor = 6,
                                              .confirmations = 3,
                                              .health_max = 8,
                                              .buddy = true,
                                              .join_ms = 1000,
                                              .rejoin_ms = 60000,
                                              .full_ms = 30000,
                                              .gone_s = 86400};
}

/* Making and unmaking */

static uint32_t at_most(uint32_t value, uint32_t max)
{
    return value < max ? value : max;
}

/* The state of a store travels in the two lowest bits of its free capacity. */
#define STORE_STATE_MASK ((uint64_t)3)

static uint64_t join_capacity(uint64_t bytes, enum gossip_store_state state)
{
    return (bytes & ~STORE_STATE_MASK) | state;
}

static uint64_t capacity_of(const struct member_entry *entry)
{
    return entry->capacity_free & ~STORE_STATE_MASK;
}

static enum gossip_store_state store_state_of(const struct member_entry *entry)
{
    const uint64_t state = entry->capacity_free & STORE_STATE_MASK;
    return state < GOSSIP_STORE_FAILED ? (enum gossip_store_state)state : GOSSIP_STORE_FAILED;
}

const char *gossip_member_store_state_name(enum gossip_store_state state)
{
    return state == GOSSIP_STORE_OK ? "ok" : state == GOSSIP_STORE_FULL ? "full" : "failed";
}

static int add_self(struct gossip_member *member, const struct gossip_member_record *record)
{
    const struct description *about;
    int rv = directory_describe(member->directory, record, &about);
    if (rv == 0)
        rv = member_table_insert(member, about, &member->self);
    if (rv != 0)
        return rv;
    member->entries[member->self].incarnation = record->incarnation;
    member->entries[member->self].capacity_free = join_capacity(record->capacity_free, record->store_state);
    member->entries[member->self].vouched = true;
    member_table_sum_in(member, &member->entries[member->self]);
    return group_add(member, &member->entries[member->self]);
}

int gossip_member_new(const struct gossip_member_options *options, struct gossip_directory *directory,
                      const struct gossip_member_record *self, const char *const *join, size_t join_n,
                      uint64_t seed, struct gossip_member **ret_member)
{
    struct gossip_member *member = calloc(1, sizeof *member);
    int rv;
    if (member == NULL)
        return REPLICA_E_NOMEM;
    member->options = *options;
    member->options.indirect = at_most(options->indirect, MEMBER_HELPERS_MAX);
    member->options.fanout = at_most(options->fanout, MEMBER_FANOUT_MAX);
    member->options.confirmations = at_most(options->confirmations, MEMBER_SUSPECTORS_MAX - 1);
    member->directory = directory;
    member->suspicion_ms = member->nack_ms = UINT64_MAX;
    member->born = self->generation;
    gossip_random_init(&member->random, seed, GOSSIP_STREAM_MEMBER);
    rv = add_self(member, self);
    if (rv == 0)
        rv = member_join_set(member, join, join_n);
    if (rv != 0) {
        gossip_member_destroy(&member);
        return rv;
    }
    *ret_member = member;
    return 0;
}

void gossip_member_destroy(struct gossip_member **ref)
{
    struct gossip_member *member = *ref;
    if (member == NULL)
        return;
    for (uint32_t i = 0; i < member->entries_n; i++)
        if (member->entries[i].about != NULL)
            directory_release(member->directory, member->entries[i].about);
    free(member->entries);
    free(member->order);
    free(member->suspicions);
    free(member->joins);
    free(member->group);
    free(member->outdated);
    replica_set_close(&member->contacts);
    free(member);
    *ref = NULL;
}

/* Steps */

/* The capacity is a hint for placement. Others are told only if it changed by more than an eighth, so that writing causes no
 * gossip. A failed store stays failed until the next generation. */
static void set_capacity(struct gossip_member *member, const struct gossip_member_event *event,
                         uint64_t now_ms, struct gossip_update *update)
{
    struct member_entry *self = &member->entries[member->self];
    const uint64_t before = capacity_of(self), difference = event->capacity_free > before
                                                                ? event->capacity_free - before
                                                                : before - event->capacity_free;
    const uint64_t joined = join_capacity(event->capacity_free, event->store_state);
    const bool is_same_state = event->store_state == store_state_of(self);
    if (store_state_of(self) == GOSSIP_STORE_FAILED || joined == self->capacity_free ||
        (is_same_state && difference <= before / 8))
        return;
    self->capacity_free = joined;
    member_merge_raise_self(member, self->about->generation, self->incarnation, now_ms, update);
}

struct hearing {
    struct gossip_member *member;
    struct gossip_update *update;
    uint64_t now_ms;
    struct member_source source;
};

static int hear(void *context, struct member_claim *claim)
{
    const struct hearing *hearing = context;
    return member_merge(hearing->member, claim, &hearing->source, hearing->now_ms, hearing->update);
}

static void answer_message(struct gossip_member *member, uint8_t type, const struct member_payload *read,
                           uint64_t now_ms, struct gossip_update *update)
{
    switch ((enum member_message)type) {
    case MEMBER_PING:
        member_probe_answer_ping(member, read, update);
        break;
    case MEMBER_ACK:
        member_probe_receive_ack(member, read, now_ms, update);
        break;
    case MEMBER_ASK:
        member_probe_relay(member, read, now_ms, update);
        break;
    case MEMBER_NACK:
        member_probe_receive_nack(member, read, now_ms);
        break;
    case MEMBER_NEWS:
    case MEMBER_TWIN: /* its record said it all */
        break;
    case MEMBER_JOIN:
        member_join_answer(member, read, update);
        break;
    case MEMBER_WELCOME:
        member_join_receive_welcome(member, read, now_ms, update);
        break;
    case MEMBER_PULL:
        member_exchange_answer_pull(member, read, now_ms, update);
        break;
    case MEMBER_PAGE:
        member_exchange_receive_page(member, read, now_ms, update);
        break;
    case MEMBER_CALL:
        member_contact_receive_call(member, read, update);
        break;
    case MEMBER_COPIED:
        member_twin_receive_copied(member, read, now_ms, update);
        break;
    }
}

/* Takes in what the sender says of itself, then what it says of others, and answers last: so the answer tells
 * what is known by then, and the sender is a member to whom it can be sent. */
static int receive(struct gossip_member *member, const struct gossip_member_event *event,
                   struct gossip_update *update)
{
    const struct gossip_message *message = &event->message;
    struct hearing hearing = {
        .member = member,
        .update = update,
        .now_ms = event->time.now_ms,
        .source = {.store = message->from->store, .vouches = message->from->role == GOSSIP_ROLE_VOTER}};
    struct member_payload read;
    const struct member_entry *sender;
    bool was_gone, was_suspect;
    int rv = member_wire_read(member, message, &read);
    if (rv == 0)
        rv = member_outdated_check(member, &read.self, event->time.now_ms, update);
    if (rv != 0)
        return rv == REPLICA_E_VERSION ? 0 : rv;
    if (replica_id_equal(&read.self.store, &member->entries[member->self].about->store)) {
        member_join_receive_own(member, &read, message->type);
        return member_twin_meet(member, &read, message->type, event->time.now_ms, update);
    }
    sender = member_table_find(member, &read.self.store);
    was_gone = sender != NULL && !member_is_up(sender);
    was_suspect = sender != NULL && sender->state == GOSSIP_MEMBER_SUSPECT;
    rv = member_twin_compare_address(member, sender, &read.self, update);
    hearing.source.own = true;
    if (rv == 0)
        rv = hear(&hearing, &read.self);
    hearing.source.own = false;
    hearing.source.page = message->type == MEMBER_PAGE;
    if (rv == 0)
        rv = member_wire_each(&read, hear, &hearing);
    sender = member_table_find(member, &read.self.store);
    if (rv != 0 || sender == NULL) /* no place for it: there is no way to answer */
        return rv;
    member_merge_note_heard(member, &read.self, event->time.now_ms);
    member_probe_note_heard(member, &read.self.store, was_suspect);
    if (was_gone && member_is_up(sender)) /* a way has opened: perhaps to others, too */
        member_probe_try_gone(member, update);
    member_site_hear(member, &read, event->time.now_ms, update);
    answer_message(member, message->type, &read, event->time.now_ms, update);
    if (!member->settled)
        member_exchange_learn(member, &read.self.store, event->time.now_ms, update);
    return member_twin_compare_life(member, &read, event->time.now_ms, update);
}

static void begin_life(struct gossip_member *member, uint64_t now_ms)
{
    member->started = true;
    member_probe_start(member, now_ms);
    member_exchange_start(member, now_ms);
    member_join_start(member, now_ms);
}

static void tick(struct gossip_member *member, uint64_t now_ms, struct gossip_update *update)
{
    if (!member->started || member_has_left(member))
        return;
    member_probe_tick(member, now_ms, update);
    member_news_tell(member, now_ms, update);
    member_join_tick(member, now_ms, update);
    member_exchange_tick(member, now_ms, update);
    member_outdated_expire(member, now_ms);
}

static void wake(const struct gossip_member *member, struct gossip_update *update)
{
    if (!member->started || member_has_left(member))
        return;
    member_probe_wake(member, update);
    if (member_news_is_waiting(member))
        gossip_update_wake(update, member->gossip_ms);
    member_join_wake(member, update);
    member_exchange_wake(member, update);
}

int gossip_member_step(struct gossip_member *member, const struct gossip_member_event *event,
                       struct gossip_update *update)
{
    uint64_t now_ms = event->time.now_ms;
    int rv = 0;
    switch (event->kind) {
    case GOSSIP_MEMBER_EVENT_START:
        begin_life(member, now_ms);
        break;
    case GOSSIP_MEMBER_EVENT_TIMER:
        tick(member, now_ms, update);
        break;
    case GOSSIP_MEMBER_EVENT_MESSAGE:
        rv = receive(member, event, update);
        break;
    case GOSSIP_MEMBER_EVENT_JOIN:
        rv = member_join_set(member, event->endpoints, event->endpoints_n);
        break;
    case GOSSIP_MEMBER_EVENT_CAPACITY:
        set_capacity(member, event, now_ms, update);
        break;
    case GOSSIP_MEMBER_EVENT_LEAVE:
        member_probe_leave(member, now_ms, update);
        break;
    case GOSSIP_MEMBER_EVENT_CONTACT:
        member_contact_report(member, event->contact, now_ms, update);
        break;
    }
    wake(member, update);
    return rv;
}

/* What others may know of the members */

static void describe_member(const struct member_entry *entry, struct gossip_member_record *ret_record)
{
    const struct description *about = entry->about;
    assert(about != NULL);
    *ret_record = (struct gossip_member_record){.store = about->store,
                                                .generation = about->generation,
                                                .incarnation = entry->incarnation,
                                                .state = (enum gossip_member_state)entry->state,
                                                .roles = entry->vouched ? about->roles
                                                                        : about->roles & ~GOSSIP_MEMBER_VOTE,
                                                .capacity_free = capacity_of(entry),
                                                .store_state = store_state_of(entry),
                                                .name = about->name,
                                                .zone = about->zone,
                                                .endpoint = about->endpoint,
                                                .version = about->version,
                                                .group = about->group,
                                                .pools = about->pools,
                                                .weight = (uint64_t)about->weight_mib << 20,
                                                .features = about->features,
                                                .site = about->site};
}

bool gossip_member_is_candidate(const struct gossip_member_record *record)
{
    return (record->roles & GOSSIP_MEMBER_VOTE) != 0 &&
           (record->site == 0 || REPLICA_MUTANT(SEAT_THE_UNDIALABLE));
}

uint64_t gossip_member_zone(const struct gossip_member_record *record)
{
    return member_contact_hash(record->zone) ^ record->site;
}

bool gossip_member_find(const struct gossip_member *member, const struct replica_id *store,
                        struct gossip_member_record *ret_record)
{
    const struct member_entry *entry = member_table_find(member, store);
    if (entry != NULL)
        describe_member(entry, ret_record);
    return entry != NULL;
}

void gossip_member_name(const struct gossip_member *member, const struct replica_id *store,
                        char ret_name[GOSSIP_NAME_MAX + 1])
{
    const struct member_entry *entry = member_table_find(member, store);
    if (entry != NULL && entry->about->name[0] != '\0')
        snprintf(ret_name, GOSSIP_NAME_MAX + 1, "%s", entry->about->name);
    else
        replica_id_format(store, ret_name);
}

void gossip_member_self(const struct gossip_member *member, struct gossip_member_record *ret_record)
{
    describe_member(&member->entries[member->self], ret_record);
}

bool gossip_member_is_alive(const struct gossip_member *member, const struct replica_id *store)
{
    const struct member_entry *entry = member_table_find(member, store);
    return entry != NULL && member_is_up(entry);
}

bool gossip_member_is_joined(const struct gossip_member *member)
{
    for (size_t i = 0; i < member->joins_n; i++)
        if (!member->joins[i].answered && !member->joins[i].recalled)
            return false;
    return member->joins_n > 0 && replica_id_is_zero(&member->pull.store);
}

size_t gossip_member_count(const struct gossip_member *member)
{
    return (size_t)member->others_n + 1;
}

size_t gossip_member_alive(const struct gossip_member *member)
{
    return (size_t)member->up_n + (member_has_left(member) ? 0 : 1);
}

uint64_t gossip_member_changes(const struct gossip_member *member)
{
    return member->changes;
}

bool gossip_member_next(const struct gossip_member *member, size_t *cursor,
                        struct gossip_member_record *ret_record)
{
    while (*cursor < member->entries_n) {
        const struct member_entry *entry = &member->entries[(*cursor)++];
        if (entry->about == NULL)
            continue;
        describe_member(entry, ret_record);
        return true;
    }
    return false;
}

bool gossip_member_is_neighbour(const struct gossip_member *member, const struct replica_id *store)
{
    const struct member_entry *entry = member_table_find(member, store);
    if (entry == NULL || entry->about->slot == member->self || !member_is_up(entry))
        return false;
    return member->up_n <= MEMBER_NEIGHBOURS_MAX || member_neighbours_include(member, entry);
}

/* A member that only dials out is nobody's neighbour, but its own connection may be there. */
static bool is_in_touch(const struct gossip_member *member, const struct member_entry *entry)
{
    if (member_is_dialable(entry))
        return member_neighbours_include(member, entry);

    const struct member_contact *contact = member_contact_find(member, &entry->about->store);
    return contact != NULL && contact->is_connected;
}

bool gossip_member_pick(const struct gossip_member *member, struct gossip_random *random,
                        struct replica_id *ret_store)
{
    if (member->up_n == 0)
        return false;

    if (member_site_is_in_crowd(member) && member_site_draw_anchor(member, random, ret_store))
        return true;

    const uint64_t place = gossip_random_below(random, member->up_n);
    const struct member_entry *entry = &member->entries[member->order[place]];
    if (!is_in_touch(member, entry)) {
        if (member->dialable_n == 0)
            return false;
        entry = member_neighbours_draw(member, random);
    }
    *ret_store = entry->about->store;
    return true;
}

bool gossip_member_next_unhealthy(const struct gossip_member *member, size_t *cursor,
                                  struct gossip_member_record *ret_record)
{
    while (gossip_member_next(member, cursor, ret_record))
        if (ret_record->store_state != GOSSIP_STORE_OK && (ret_record->roles & GOSSIP_MEMBER_VOTE) != 0 &&
            gossip_member_is_alive(member, &ret_record->store))
            return true;
    return false;
}

uint32_t gossip_member_required_features(const struct gossip_member *member)
{
    return member->options.required_features;
}
