/* audit: a cache checks that its history of a volume is the history of the voters, and follows them if it is
 * not.
 *
 * The histories differ after all voters were restored from an older snapshot: the voters then lack deltas
 * that the cache has applied, and give their dots to other commits. A voter is checked by its peers instead
 * (quorum_amnesia.c).
 *
 *   IDLE ──a doubt──▶ ASKING ──the dissent prevails──▶ FOLLOWING ──a replacing image is adopted──▶ IDLE
 *     ▲──────────────────┘ enough voters agree, or no majority dissents in time
 *
 * Doubts come from messages that are sent anyway: a seat's fingerprint contradicts this node's, or a majority
 * seems to be behind it. audit.c collects them. quorum_audit.c asks the voters and decides, and image.c takes
 * the image. docs/internals/protocol-volumes.md, "Diverged histories". */
#ifndef GOSSIP_SRC_AUDIT_H
#define GOSSIP_SRC_AUDIT_H

#include "cluster/dissent.h"
#include "gossip/step.h"
#include "replica/volume.h"

#define AUDIT_RECENT 16 /* own fingerprints that are remembered, because a seat may be a few deltas behind */

struct attached_volume;
struct gossip_replication;

/* A short form of what a replica has applied. Within one history, equal vectors mean equal states. */
struct audit_fingerprint {
    uint64_t vector; /* a hash of the applied vector; 0: there is no fingerprint */
    uint64_t state;  /* the first bytes of the state hash */
    uint64_t trees;  /* `state` xor the state of a lean replica; 0 without tags */
};

enum audit_phase { AUDIT_IDLE, AUDIT_ASKING, AUDIT_FOLLOWING };

struct attached_audit {
    enum audit_phase phase;
    struct audit_fingerprint recent[AUDIT_RECENT]; /* a ring */
    size_t recent_next;
    /* By seat */
    struct audit_fingerprint ahead[GOSSIP_SEATS_MAX]; /* to be compared when this node reaches that vector */
    struct dissent dissent;
    gossip_seat_set behind;   /* their last digest did not cover what is applied here */
    gossip_seat_set answered; /* in this audit */
    bool agreed;              /* a seat has had an equal fingerprint since this audit began */
    bool doubted;             /* an audit is due */
    bool loaded;              /* a configuration has been seen since the start */
    bool seated;              /* this store had a seat in the last configuration */
    /* It got that seat with what it had applied as a cache. It acts as if it had no seat until the audit has
     * ended, so that no other node takes deltas of another history from it */
    bool unchecked;
    bool foreign; /* it has applied dots that do not exist under the registry's configuration */
    struct replica_vector baseline; /* what was applied when this audit began */
    struct replica_vector newest;   /* what seats have called committed since */
    /* For each entry of the baseline, and then for its `since`: the seats that lack it */
    gossip_seat_set lacking[REPLICA_VECTOR_MAX + 1];
    uint64_t round, until_ms, rest_until_ms;
};

/* Whether this store's replica is audited: it has no seat, or is unchecked. */
bool audit_applies(const struct attached_volume *attached);
/* Whether what is applied here may be of another history, so that no reload may end with it. */
bool audit_is_disputed(const struct attached_volume *attached,
                       const struct gossip_configuration *configuration);
/* Whether deltas and merging images must be ignored, because they do not fit what is applied here. */
bool audit_blocks_deltas(const struct attached_volume *attached);

struct audit_fingerprint audit_fingerprint_of(const struct replica_vector *applied,
                                              const struct replica_totals *totals);
/* The fingerprint of this node's replica. */
struct audit_fingerprint audit_own_fingerprint(const struct attached_volume *attached);
/* Whether this replica had another state at that vector. */
bool audit_contradicts(const struct attached_volume *attached, const struct audit_fingerprint *theirs);

/* The applied vector rose. */
void audit_note_applied(struct attached_volume *attached, struct gossip_update *update);
/* A seat has sent its fingerprint. */
void audit_hear_fingerprint(const struct gossip_replication *replication, struct attached_volume *attached,
                            const struct replica_id *from, const struct audit_fingerprint *theirs,
                            struct gossip_update *update);
/* A seat's digest says what it has stored. */
void audit_hear_stored(const struct gossip_replication *replication, struct attached_volume *attached,
                       const struct replica_id *from, const struct replica_vector *stored,
                       struct gossip_update *update);
/* A seat says what is committed. */
void audit_hear_committed(struct attached_volume *attached, const struct replica_vector *committed);
/* Whether a replacing image with that vector should be passed over. Its voter may lack commits of the new history that are applied
 * here, and the rescue would take them for its own. This lasts only a while, because a seat may have lied. */
bool audit_awaits_newer(const struct attached_volume *attached, const struct replica_vector *offered,
                        uint64_t now_ms);
/* A seat's image does not merge with what is applied here. */
void audit_hear_mismatch(const struct gossip_replication *replication, struct attached_volume *attached,
                         const struct replica_id *from, struct gossip_update *update);

/* The volume was loaded, or its entry in the registry has changed. */
void audit_follow_change(struct attached_volume *attached, const struct gossip_configuration *configuration,
                         const struct replica_id *self, struct gossip_update *update);
/* A replacing image was adopted: everything that was known about the former history is forgotten. */
void audit_rewound(struct gossip_replication *replication, struct attached_volume *attached,
                   struct gossip_update *update);

#endif
