/* Which peers a survey contacts. Work depends most on the voters, so they come first. The caches are a random
 * sample, so that repeated runs cover a large cluster, and its doctors do not all choose the same nodes. */
#include "services/doctor/doctor_survey.h"

#include "daemon/shell/node_service.h"
#include "gossip/configuration.h"
#include "gossip/control.h"
#include "services/doctor/doctor_service.h"

#include <assert.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

enum group { GROUP_CONTROL_LOG, GROUP_VOTERS, GROUP_OFFLINE_CACHES, GROUP_CACHES, GROUP_NONE };

/* The number of peers after each group, so that the later groups get some places too. */
static const size_t PEERS_AFTER_MAX[GROUP_NONE] = {DOCTOR_PEERS_MAX - 7, DOCTOR_PEERS_MAX - 7,
                                                   DOCTOR_PEERS_MAX - 4, DOCTOR_PEERS_MAX};
#define OFFLINE_CACHES_MAX 3

static bool is_in_control_log(struct node *node, const struct replica_id *store)
{
    const struct gossip_configuration *log = gossip_control_members(gossip_peer_control(node_get_peer(node)));

    for (size_t i = 0; i < log->voters_n; i++)
        if (replica_id_equal(&log->voters[i], store))
            return true;
    return false;
}

static enum group group_of(struct node *node, const struct doctor_network *network,
                           const struct gossip_member_record *record)
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(node));

    if (replica_id_equal(&record->store, &network->self.store) || record->state == GOSSIP_MEMBER_LEFT)
        return GROUP_NONE;
    if (is_in_control_log(node, &record->store))
        return GROUP_CONTROL_LOG;
    if ((record->roles & GOSSIP_MEMBER_VOTE) != 0)
        return GROUP_VOTERS;

    /* Caches that only dial out do not reach every other cache, and do not need to. */
    const bool may_be_apart = record->site != 0 || network->self.only_dials;
    if (may_be_apart && !gossip_member_reaches(member, &record->store))
        return GROUP_NONE;
    return gossip_member_is_alive(member, &record->store) ? GROUP_CACHES : GROUP_OFFLINE_CACHES;
}

/* Whether a live store, which may be this one, has the address of an offline member now. */
static bool is_replaced(const struct gossip_member *member, const struct gossip_member_record *record)
{
    struct gossip_member_record other;

    if (gossip_member_is_alive(member, &record->store))
        return false;
    for (size_t cursor = 0; gossip_member_next(member, &cursor, &other);)
        if (strcmp(other.endpoint, record->endpoint) == 0 && gossip_member_is_alive(member, &other.store))
            return true;
    return false;
}

static void describe_member(struct node *node, const struct gossip_member_record *record,
                            struct doctor_peer *peer)
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(node));

    peer->store = record->store;
    gossip_member_name(member, &record->store, peer->name);
    doctor_service_aim(node_service_find(node, &DOCTOR_SERVICE), record->endpoint, &peer->target);

    peer->is_voter = (record->roles & GOSSIP_MEMBER_VOTE) != 0 || is_in_control_log(node, &record->store);
    peer->is_alive = gossip_member_is_alive(member, &record->store);
    peer->only_dials = record->site != 0;
    peer->is_dialled = peer->is_voter || !peer->only_dials;
}

/* Draws a uniform sample in one pass (Vitter's algorithm R). */
static void add_group(struct node *node, struct doctor_network *network, enum group group)
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(node));
    struct gossip_member_record sample[DOCTOR_PEERS_MAX], record;
    uint32_t seen = 0;
    assert(network->peers_n <= PEERS_AFTER_MAX[group]);

    size_t places = PEERS_AFTER_MAX[group] - network->peers_n;
    if (group == GROUP_OFFLINE_CACHES && places > OFFLINE_CACHES_MAX)
        places = OFFLINE_CACHES_MAX;

    for (size_t cursor = 0; gossip_member_next(member, &cursor, &record);) {
        if (group_of(node, network, &record) != group)
            continue;

        const uint32_t place = seen < places ? seen : randombytes_uniform(seen + 1);
        if (place < places)
            sample[place] = record;
        seen++;
    }

    for (size_t i = 0; i < places && i < seen; i++)
        if (!is_replaced(member, &sample[i]))
            describe_member(node, &sample[i], &network->peers[network->peers_n++]);
}

static bool has_endpoint(const struct doctor_network *network, const char *endpoint)
{
    for (size_t i = 0; i < network->peers_n; i++)
        if (strcmp(network->peers[i].target.endpoint, endpoint) == 0)
            return true;
    return strcmp(network->self.target.endpoint, endpoint) == 0;
}

static void add_join_addresses(struct node *node, struct doctor_network *network)
{
    const struct node_config *config = node_get_config(node);

    for (size_t i = 0; i < config->join_n && network->peers_n < DOCTOR_PEERS_MAX; i++) {
        if (has_endpoint(network, config->join[i]))
            continue;

        struct doctor_peer *peer = &network->peers[network->peers_n++];
        doctor_service_aim(node_service_find(node, &DOCTOR_SERVICE), config->join[i], &peer->target);
        peer->is_dialled = true;
    }
}

static bool is_refused_by_peer(struct node *node)
{
    struct node_refusal refusals[NODE_REFUSALS_TOLD];
    const size_t n = node_join_refusals(node, refusals, NODE_REFUSALS_TOLD);

    for (size_t i = 0; i < n; i++)
        if (refusals[i].reason[0] != '\0')
            return true;
    return false;
}

void doctor_choice_make(struct node *node, struct doctor_network *network)
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(node));
    struct gossip_member_record self;
    char standing[NODE_STANDING_TEXT];
    assert(network->peers_n == 0);

    gossip_member_self(member, &self);
    describe_member(node, &self, &network->self);
    network->is_joined = node_standing_describe(node, standing)[0] == '\0';
    network->is_refused = is_refused_by_peer(node);
    network->members_n = gossip_member_alive(member) - network->self.is_alive;

    for (enum group group = 0; group < GROUP_NONE; group++)
        add_group(node, network, group);

    /* A node that knows its cluster no longer needs these addresses. */
    if (!network->is_joined || network->peers_n == 0)
        add_join_addresses(node, network);
}
