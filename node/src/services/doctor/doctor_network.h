/* network: what the doctor has measured between this node and some peers, and what follows from it.
 *
 * doctor_survey.c fills in the measurements. The functions here turn them into findings, and are pure. */
#ifndef NODE_DOCTOR_NETWORK_H
#define NODE_DOCTOR_NETWORK_H

#include "gossip/member.h"
#include "services/doctor/doctor.h"
#include "services/doctor/doctor_message.h"

/* In a larger cluster, these peers stand for the others. */
#define DOCTOR_PEERS_MAX 16

enum doctor_direction { DOCTOR_SEND, DOCTOR_RECEIVE, DOCTOR_DIRECTIONS };

enum doctor_outcome {
    DOCTOR_UNTESTED, /* The trial was not needed, or the peer has declined it. */
    DOCTOR_AWAITED,  /* After the survey, this means that nothing has arrived in time. */
    DOCTOR_ARRIVED,
};

/* One request or payload, and its answer. */
struct doctor_trial {
    enum doctor_outcome outcome;
    struct doctor_message ask;
    enum doctor_direction direction; /* of filler */
    uint64_t began_us, sent_us;      /* the first and the latest attempt */
    uint64_t took_us;                /* until the answer, or until the survey stopped waiting */
};

struct doctor_peer {
    struct replica_id store; /* zero: an address of --join, of which nothing else is known */
    char name[GOSSIP_NAME_MAX + 1];
    struct doctor_target target;
    bool is_voter, is_alive;
    bool only_dials; /* The cluster has found that it cannot be dialled. */
    bool is_dialled; /* Its ports are probed, because they should be open. */

    struct doctor_reach reach; /* of this node's probe */
    struct doctor_trial greeting;
    struct doctor_status status; /* if the greeting has arrived */
    struct doctor_trial dial_back;
    struct doctor_reach seen; /* of the peer's probe of this node, if dial_back has arrived */
    struct doctor_trial payloads[DOCTOR_CHANNELS][DOCTOR_DIRECTIONS];
    struct doctor_trial speed[DOCTOR_DIRECTIONS];
};

struct doctor_network {
    /* Of this node: its target, role, own probe and status. */
    struct doctor_peer self;
    bool is_joined;
    bool is_refused;  /* A peer has refused this node, and said why. */
    size_t members_n; /* that are alive, without this node */

    struct doctor_peer peers[DOCTOR_PEERS_MAX];
    size_t peers_n;
};

/* Reports the checks `address`, `join`, `peers` and `links`, and the disks of peers. Returns whether a fault
 * keeps running nodes apart. What the node believes about its cluster is then only a symptom. */
bool doctor_network_diagnose(const struct doctor_network *network, struct doctor_report *report);

/* Its parts. Each returns the same for its own findings. */
bool doctor_address_diagnose(const struct doctor_network *network, struct doctor_report *report);
bool doctor_ports_diagnose(const struct doctor_network *network, struct doctor_report *report);
bool doctor_links_diagnose(const struct doctor_network *network, struct doctor_report *report);

/* The probe that has found an MTU hole between this node and the peer, or NULL. */
const struct doctor_reach *doctor_network_hole(const struct doctor_peer *peer);
bool doctor_network_is_member(const struct doctor_peer *peer);
/* Whether the peer's messages arrive here. */
bool doctor_network_is_heard(const struct doctor_peer *peer);
/* Whether file data has arrived from or at the peer, on either of its channels. */
bool doctor_network_carries(const struct doctor_peer *peer, enum doctor_direction direction);
/* Whether a trial of the speed has taken too long for a healthy link. */
bool doctor_network_is_slow(const struct doctor_peer *peer, enum doctor_direction direction);
/* Whether a low rate limit applies, for which filler waits behind file data. */
bool doctor_network_is_limited(const struct doctor_network *network, const struct doctor_peer *peer,
                               enum doctor_direction direction);

/* A fault with all peers is this machine's, and a fault with only some is theirs. */
enum doctor_blame { DOCTOR_BLAME_SELF, DOCTOR_BLAME_PEER, DOCTOR_BLAME_EITHER };
enum doctor_blame doctor_network_blame(size_t failed_n, size_t passed_n);
/* "this machine", "n2" or "this machine or n2" */
#define DOCTOR_MACHINE_TEXT (GOSSIP_ENDPOINT_MAX + 32)
void doctor_network_name_machine(enum doctor_blame blame, const struct doctor_peer *peer,
                                 char ret_text[DOCTOR_MACHINE_TEXT]);

/* Describes the ports that have failed like that channel's: "port 7411 of tcp://n2:7410: no answer". Returns
 * false if the channel has not failed, or if the text of the control channel covers it. */
#define DOCTOR_PORT_TEXT (GOSSIP_ENDPOINT_MAX + 128)
bool doctor_network_describe_port(const struct doctor_target *target, const struct doctor_reach *reach,
                                  enum doctor_channel channel, char ret_text[DOCTOR_PORT_TEXT]);

#define DOCTOR_ADVICE_TEXT 768

#endif
