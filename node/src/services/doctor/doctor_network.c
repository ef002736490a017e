#include "services/doctor/doctor_network.h"

#include <assert.h>
#include <stdio.h>

/* A MiB in this time is about 17 Mbit/s. A node that is merely busy stays well below it. */
#define SLOW_US 500000
/* TCP needs 7 round trips for a MiB on a new connection, and the request and the receipt need one more. */
#define SLOW_START_ROUND_TRIPS 8
/* A longer round trip is mostly the time in the queue of a slow link, or that of a new connection. */
#define ROUND_TRIP_US_MAX 150000

/* A rate limit below this can make a healthy link count as slow. */
#define LIMIT_HARMLESS_MIN (8u << 20)

const struct doctor_reach *doctor_network_hole(const struct doctor_peer *peer)
{
    if (peer->reach.mtu_lost != 0)
        return &peer->reach;
    if (peer->seen.mtu_lost != 0)
        return &peer->seen;
    return NULL;
}

bool doctor_network_is_member(const struct doctor_peer *peer)
{
    return !replica_id_is_zero(&peer->store);
}

bool doctor_network_is_heard(const struct doctor_peer *peer)
{
    return peer->greeting.outcome == DOCTOR_ARRIVED;
}

bool doctor_network_carries(const struct doctor_peer *peer, enum doctor_direction direction)
{
    assert(direction < DOCTOR_DIRECTIONS);

    return peer->payloads[DOCTOR_DATA][direction].outcome == DOCTOR_ARRIVED ||
           peer->payloads[DOCTOR_BULK][direction].outcome == DOCTOR_ARRIVED;
}

bool doctor_network_is_slow(const struct doctor_peer *peer, enum doctor_direction direction)
{
    const struct doctor_trial *trial = &peer->speed[direction];
    uint64_t round_trip_us = peer->greeting.took_us;

    if (round_trip_us > ROUND_TRIP_US_MAX)
        round_trip_us = ROUND_TRIP_US_MAX;
    return trial->outcome != DOCTOR_UNTESTED &&
           trial->took_us > SLOW_US + SLOW_START_ROUND_TRIPS * round_trip_us;
}

static bool is_limiting(uint64_t limit)
{
    return limit != 0 && limit < LIMIT_HARMLESS_MIN;
}

bool doctor_network_is_limited(const struct doctor_network *network, const struct doctor_peer *peer,
                               enum doctor_direction direction)
{
    const struct doctor_status *sender = direction == DOCTOR_SEND ? &network->self.status : &peer->status;
    const struct doctor_status *receiver = direction == DOCTOR_SEND ? &peer->status : &network->self.status;

    return is_limiting(sender->upload_limit) || is_limiting(receiver->download_limit);
}

enum doctor_blame doctor_network_blame(size_t failed_n, size_t passed_n)
{
    if (passed_n > 0)
        return DOCTOR_BLAME_PEER;
    if (failed_n > 1)
        return DOCTOR_BLAME_SELF;
    return DOCTOR_BLAME_EITHER;
}

void doctor_network_name_machine(enum doctor_blame blame, const struct doctor_peer *peer,
                                 char ret_text[DOCTOR_MACHINE_TEXT])
{
    const char *name = doctor_network_is_member(peer) ? peer->name : peer->target.endpoint;

    if (blame == DOCTOR_BLAME_SELF)
        snprintf(ret_text, DOCTOR_MACHINE_TEXT, "this machine");
    else if (blame == DOCTOR_BLAME_PEER)
        snprintf(ret_text, DOCTOR_MACHINE_TEXT, "%s", name);
    else
        snprintf(ret_text, DOCTOR_MACHINE_TEXT, "%s or this machine", name);
}

bool doctor_network_describe_port(const struct doctor_target *target, const struct doctor_reach *reach,
                                  enum doctor_channel channel, char ret_text[DOCTOR_PORT_TEXT])
{
    assert(channel < DOCTOR_CHANNELS);

    const enum doctor_dial dial = reach->dials[channel];
    if (!doctor_reach_has_failed(dial))
        return false;

    const enum doctor_dial bulk = reach->dials[DOCTOR_BULK];
    const bool is_everywhere = reach->dials[DOCTOR_CONTROL] == dial && reach->dials[DOCTOR_DATA] == dial &&
                               (bulk == dial || bulk == DOCTOR_DIAL_UNTRIED);
    if (is_everywhere) {
        snprintf(ret_text, DOCTOR_PORT_TEXT, "all ports of %s: %s", target->endpoint,
                 doctor_reach_describe(dial));
        return channel == DOCTOR_CONTROL;
    }

    snprintf(ret_text, DOCTOR_PORT_TEXT, "port %u of %s%s: %s", target->ports[channel], target->endpoint,
             channel == DOCTOR_BULK ? ", for bulk transfers" : "", doctor_reach_describe(dial));
    return true;
}

static void diagnose_disks(const struct doctor_network *network, struct doctor_report *report)
{
    for (const struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++) {
        char advice[DOCTOR_ADVICE_TEXT];
        if (peer->status.disk_stalled_s == 0)
            continue;

        snprintf(advice, sizeof advice, "check the disk of %s (dmesg, iostat), or stop that node",
                 peer->name);
        doctor_say(report, "stores", peer->is_voter ? DOCTOR_WRONG : DOCTOR_WARNING, advice,
                   "the disk of %s hangs: a write has not completed for %u s", peer->name,
                   peer->status.disk_stalled_s);
    }
}

bool doctor_network_diagnose(const struct doctor_network *network, struct doctor_report *report)
{
    assert(network->peers_n <= DOCTOR_PEERS_MAX);

    bool is_parted = doctor_address_diagnose(network, report);
    is_parted |= doctor_ports_diagnose(network, report);
    is_parted |= doctor_links_diagnose(network, report);
    diagnose_disks(network, report);
    return is_parted;
}
