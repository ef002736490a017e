/* The check `links`: whether large packets and payloads pass between this node and its peers, and how
 * fast. */
#include "services/doctor/doctor_network.h"

#include "replica/plural.h"

#include <assert.h>
#include <stdio.h>

/* Where the fault is, as the end of a sentence. */
static const char *name_far_end(enum doctor_blame blame, const struct doctor_peer *peer)
{
    if (blame == DOCTOR_BLAME_SELF)
        return "all peers that were tested";
    return doctor_network_is_member(peer) ? peer->name : peer->target.endpoint;
}

static enum doctor_blame blame_for_holes(const struct doctor_network *network)
{
    const struct doctor_peer *const end = network->peers + network->peers_n;
    size_t failed_n = 0, passed_n = 0;
    uint16_t lost = 0;

    for (const struct doctor_peer *peer = network->peers; peer < end; peer++) {
        const struct doctor_reach *hole = doctor_network_hole(peer);
        failed_n += hole != NULL;
        if (hole != NULL && hole->mtu_lost > lost)
            lost = hole->mtu_lost;
    }

    /* A peer clears this machine only if packets of that size have left it. An address of --join can be this
     * machine's own. */
    for (const struct doctor_peer *peer = network->peers; peer < end; peer++)
        if (doctor_network_hole(peer) == NULL && doctor_network_is_member(peer) && !peer->reach.is_loopback)
            passed_n += peer->reach.mtu_passed >= lost;
    return doctor_network_blame(failed_n, passed_n);
}

static bool diagnose_holes(const struct doctor_network *network, struct doctor_report *report)
{
    const struct doctor_peer *const end = network->peers + network->peers_n;
    const enum doctor_blame blame = blame_for_holes(network);
    const size_t findings_before = report->n;

    for (const struct doctor_peer *peer = network->peers; peer < end; peer++) {
        const struct doctor_reach *hole = doctor_network_hole(peer);
        char machine[DOCTOR_MACHINE_TEXT], advice[DOCTOR_ADVICE_TEXT];
        if (hole == NULL)
            continue;

        doctor_network_name_machine(blame, peer, machine);
        snprintf(
            advice, sizeof advice,
            "lower the MTU of %s (`ip link set DEVICE mtu %u`), or let the tunnel or firewall on the path "
            "clamp the MSS or pass ICMP",
            machine, hole->mtu_passed);
        doctor_say(
            report, "links", DOCTOR_WRONG, advice,
            "there is an MTU hole between this node and %s: packets of %u bytes are lost, and packets of "
            "%u bytes arrive",
            name_far_end(blame, peer), hole->mtu_lost, hole->mtu_passed);
        if (blame == DOCTOR_BLAME_SELF)
            break;
    }
    return report->n > findings_before;
}

static const char *preposition(enum doctor_direction direction)
{
    return direction == DOCTOR_SEND ? "to" : "from";
}

static bool is_blocked(const struct doctor_peer *peer, enum doctor_direction direction)
{
    return peer->payloads[DOCTOR_DATA][direction].outcome == DOCTOR_AWAITED &&
           peer->payloads[DOCTOR_BULK][direction].outcome == DOCTOR_AWAITED;
}

static bool has_closed_port(const struct doctor_peer *peer, enum doctor_channel channel)
{
    return doctor_reach_has_failed(peer->reach.dials[channel]) ||
           doctor_reach_has_failed(peer->seen.dials[channel]);
}

static void report_blocked(const struct doctor_network *network, const struct doctor_peer *peer,
                           enum doctor_direction direction, struct doctor_report *report)
{
    char machine[DOCTOR_MACHINE_TEXT], advice[DOCTOR_ADVICE_TEXT];
    size_t failed_n = 0, passed_n = 0;

    for (size_t i = 0; i < network->peers_n; i++) {
        failed_n += is_blocked(&network->peers[i], direction);
        passed_n += doctor_network_carries(&network->peers[i], direction);
    }
    doctor_network_name_machine(doctor_network_blame(failed_n, passed_n), peer, machine);

    if (has_closed_port(peer, DOCTOR_DATA))
        snprintf(advice, sizeof advice, "open the ports that the checks `address` and `peers` name");
    else
        snprintf(advice, sizeof advice,
                 "check the network of %s: it may lose large packets (a wrong MTU), or be overloaded",
                 machine);
    doctor_say(report, "links", DOCTOR_WRONG, advice,
               "file data %s %s does not arrive on the data or the bulk channel, although small messages do",
               preposition(direction), peer->name);
}

static void diagnose_payloads(const struct doctor_network *network, const struct doctor_peer *peer,
                              enum doctor_direction direction, struct doctor_report *report)
{
    static const char *const CHANNELS[] = {"control", "data", "bulk"};
    char advice[DOCTOR_ADVICE_TEXT];

    if (doctor_network_hole(peer) != NULL || doctor_network_is_limited(network, peer, direction))
        return;
    if (is_blocked(peer, direction)) {
        report_blocked(network, peer, direction, report);
        return;
    }

    snprintf(
        advice, sizeof advice,
        "check the firewalls between this machine and %s; after a repair, a channel may need a few minutes",
        peer->name);
    for (enum doctor_channel channel = 0; channel < DOCTOR_CHANNELS; channel++)
        if (peer->payloads[channel][direction].outcome == DOCTOR_AWAITED && !has_closed_port(peer, channel))
            doctor_say(report, "links", DOCTOR_WARNING, advice,
                       "a payload %s %s did not arrive on the %s channel", preposition(direction), peer->name,
                       CHANNELS[channel]);
}

/* A full queue in one direction also delays the acknowledgements of the other, so only the slower one
 * counts. */
static enum doctor_direction slower_direction(const struct doctor_peer *peer)
{
    return peer->speed[DOCTOR_RECEIVE].took_us > peer->speed[DOCTOR_SEND].took_us ? DOCTOR_RECEIVE
                                                                                  : DOCTOR_SEND;
}

static bool has_slow_link(const struct doctor_network *network, const struct doctor_peer *peer)
{
    const enum doctor_direction direction = slower_direction(peer);

    return doctor_network_is_slow(peer, direction) && !doctor_network_is_limited(network, peer, direction);
}

static void report_slow(const struct doctor_peer *peer, enum doctor_blame blame, struct doctor_report *report)
{
    const enum doctor_direction direction = slower_direction(peer);
    const struct doctor_trial *trial = &peer->speed[direction];
    char machine[DOCTOR_MACHINE_TEXT], advice[DOCTOR_ADVICE_TEXT];
    assert(trial->took_us > 0);

    doctor_network_name_machine(blame, peer, machine);
    snprintf(advice, sizeof advice,
             "check the network link and the load of %s; `remora bench %s` measures more", machine,
             peer->name);
    doctor_say(report, "links", DOCTOR_WARNING, advice, "transfers %s %s are slow: %s %.1f MB/s",
               preposition(direction), name_far_end(blame, peer),
               trial->outcome == DOCTOR_ARRIVED ? "about" : "below",
               (double)trial->ask.size / (double)trial->took_us);
}

static void diagnose_speeds(const struct doctor_network *network, struct doctor_report *report)
{
    const struct doctor_peer *const end = network->peers + network->peers_n;
    size_t slow_n = 0, fast_n = 0;

    for (const struct doctor_peer *peer = network->peers; peer < end; peer++) {
        const enum doctor_direction direction = slower_direction(peer);
        slow_n += has_slow_link(network, peer);
        fast_n +=
            peer->speed[direction].outcome == DOCTOR_ARRIVED && !doctor_network_is_slow(peer, direction);
    }

    const enum doctor_blame blame = doctor_network_blame(slow_n, fast_n);
    for (const struct doctor_peer *peer = network->peers; peer < end; peer++) {
        if (!has_slow_link(network, peer))
            continue;

        report_slow(peer, blame, report);
        if (blame == DOCTOR_BLAME_SELF)
            break;
    }
}

static bool has_passed_all(const struct doctor_peer *peer)
{
    for (size_t channel = 0; channel < DOCTOR_CHANNELS; channel++)
        for (size_t direction = 0; direction < DOCTOR_DIRECTIONS; direction++)
            if (peer->payloads[channel][direction].outcome != DOCTOR_ARRIVED)
                return false;
    return true;
}

bool doctor_links_diagnose(const struct doctor_network *network, struct doctor_report *report)
{
    const size_t findings_before = report->n;
    size_t passed_n = 0;

    bool is_parted = diagnose_holes(network, report);
    for (const struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++) {
        for (enum doctor_direction direction = 0; direction < DOCTOR_DIRECTIONS; direction++) {
            diagnose_payloads(network, peer, direction, report);
            is_parted |= is_blocked(peer, direction);
        }
        passed_n += has_passed_all(peer);
    }
    diagnose_speeds(network, report);

    if (report->n > findings_before)
        return is_parted;

    if (passed_n > 0)
        doctor_say(report, "links", DOCTOR_WELL, "",
                   "payloads pass on all channels in both directions (tested with %zu of %zu %s)", passed_n,
                   network->members_n > passed_n ? network->members_n : passed_n,
                   replica_plural(network->members_n, "peer", "peers"));
    return is_parted;
}
