/* What the log decides: proposals, what became of them, and the registry that they make. control_record.c
 * packs and reads them, control_registry.c keeps the registry; neither knows of Raft. */
#ifndef GOSSIP_SRC_CONTROL_REGISTRY_H
#define GOSSIP_SRC_CONTROL_REGISTRY_H

#include "gossip/control.h"
#include "runtime/record.h"

#define CONTROL_OUTCOMES_MAX 1024 /* proposals remembered; older ones are refused, never applied twice */
/* Bytes of one proposal: names, voters, a vector, and what a newer version adds */
#define CONTROL_ENTRY_MAX  4096
#define CONTROL_NUMBER_MAX (UINT64_MAX >> 2) /* terms and indexes: what a peer claims never wraps around */

/* Proposals: entries of the log */

enum control_kind {
    CONTROL_NOOP, /* the first entry of each term */
    CONTROL_CREATE,
    CONTROL_RENAME,
    CONTROL_DELETE,
    CONTROL_UNDELETE,
    CONTROL_LOOKUP,  /* changes nothing */
    CONTROL_EXPIRE,  /* volumes deleted a day before time_ms go for good */
    CONTROL_CHANGE,  /* a step in a change of a volume's voters */
    CONTROL_MEMBERS, /* … of the log's own members */
    /* Older nodes cannot read the following kinds. control_feature.c keeps them out of a log with such a member. */
    CONTROL_SET,    /* a volume's features and settings */
    CONTROL_DECIDE, /* a verdict; the id of the proposal is the attempt */
    CONTROL_DROP,   /* removes a volume whose erasure has ended */
    CONTROL_FREE,   /* ends the day of a deleted volume now */
    CONTROL_KINDS
};

/* The steps of gossip/configuration.h; each leads to the phase of the same value, but the last: that ends the
 * change without effect. */
enum control_change {
    CONTROL_CHANGE_LEARN = GOSSIP_PHASE_LEARNING,
    CONTROL_CHANGE_JOIN = GOSSIP_PHASE_JOINT,
    CONTROL_CHANGE_SEAL = GOSSIP_PHASE_SEALED,
    CONTROL_CHANGE_FINISH = GOSSIP_PHASE_FINAL,
    CONTROL_CHANGE_GIVE_UP
};

struct control_proposal {
    enum control_kind kind;
    struct replica_id id; /* random; applied once */
    /* The proposer's registry.index when it first proposed this: see control_registry.forgotten */
    uint64_t base;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    char new_name[GOSSIP_VOLUME_NAME_MAX + 1];
    uint32_t version; /* CREATE: 0: 2, or whatever exists */
    bool if_missing;
    uint32_t voters_wanted; /* CHANGE: from now on; 0: as before */
    struct replica_id creator;
    /* set by the leader */
    uint64_t time_ms;
    struct replica_id volume;
    size_t voters_n; /* CREATE: the voters; CHANGE, to learn: the next ones */
    struct replica_id voters[GOSSIP_VOTERS_MAX];
    /* CHANGE. The `epoch` of a DELETE is 0, or the index that the volume's record must have. */
    enum control_change change;
    uint64_t epoch;          /* … of the configuration that this follows on: another one refuses it, … */
    enum gossip_phase phase; /* … so that no epoch is decided twice */
    struct replica_vector cut; /* to finish, as is … */
    uint64_t floor;
    /* CREATE, SET. With GOSSIP_FEATURE_DISPOSAL, a DELETE schedules an erasure, and an EXPIRE makes room. */
    uint32_t features;
    struct gossip_settings settings;
    uint64_t verdict; /* DECIDE */
};

struct control_outcome {
    struct replica_id id;
    uint64_t index; /* of the entry */
    int code;
    struct replica_id volume;
    uint64_t verdict;
};

/* The id of a volume says whether the volume was created with frees_history. Older members of the log drop
 * fields that they do not know, but they keep the id, so this default needs no feature. */
void control_record_mark_frees_history(struct replica_id *volume);
bool control_record_frees_history(const struct replica_id *volume);
bool control_record_settings_valid(const struct gossip_settings *settings);
/* The features that the settings of a CREATE or SET require, and those that its own features imply. */
uint32_t control_record_features_needed(const struct control_proposal *proposal);
/* Every other successful outcome names a volume. */
bool control_record_is_verdict(const struct control_outcome *outcome);
/* Whether the record only says that its volume is gone (control_expiry.c). */
bool control_record_is_freed(const struct gossip_volume *volume);

/* What a record may hold: also "." and "..", which nobody may give any more (gossip_volume_name_valid). */
bool control_record_name_valid(const char *text, size_t n);
bool control_record_code_valid(int code); /* whether the state machine has such an outcome */
void control_record_code_members(struct replica_codec *c, struct gossip_configuration *members);
void control_record_code_volume(struct replica_codec *c, struct gossip_volume *volume);
void control_record_code_proposal(struct replica_codec *c, struct control_proposal *proposal);
void control_record_code_outcome(struct replica_codec *c, struct control_outcome *outcome);
int control_record_decode_proposal(const uint8_t *data, size_t n, struct control_proposal *ret_proposal);

/* The registry */

#define CONTROL_RECENT_MAX 64 /* A follower that has missed more changes looks at all volumes. */

struct control_registry {
    struct gossip_volume **by_id,
        **by_name; /* by_name: by name, the live one first, and all freed ones last */
    size_t n, capacity;
    uint64_t index;                      /* of the last entry applied */
    uint64_t term;                       /* of that entry; on copies 0 */
    struct gossip_configuration members; /* of the log, as of that entry: final or joint */
    struct control_outcome *outcomes;    /* a ring of CONTROL_OUTCOMES_MAX */
    size_t outcomes_capacity;
    size_t outcomes_n, outcomes_next;
    /* Index of the newest outcome that the ring lost. A proposal whose base is older may have been applied
     * already, and is refused; one whose base is not older and that is not in the ring never was. */
    uint64_t forgotten;
    /* Up to this index, volumes have all their fields and the ring has all outcomes. It is below `index` only
     * in a copy that an older version has written or served. */
    uint64_t complete;
    /* gossip/changes.h: a ring of the volumes that changed last, and the number of changes */
    const struct gossip_volume *recent[CONTROL_RECENT_MAX];
    uint64_t changes;
};

#define CONTROL_REGISTRY_VOLUME_PREFIX "Vv" /* of the key of a volume, which goes on with its id */

void control_registry_close(struct control_registry *registry);
struct gossip_volume *control_registry_find(const struct control_registry *registry,
                                            const struct replica_id *id);
struct gossip_volume *control_registry_find_name(const struct control_registry *registry, const char *name);
/* Of the deleted volumes of that name the one that was deleted last. */
struct gossip_volume *control_registry_find_deleted(const struct control_registry *registry,
                                                    const char *name);
/* How many volumes precede the freed ones in by_name. */
size_t control_registry_count_unfreed(const struct control_registry *registry);
/* Adds or replaces by id (copied). Errors: NOMEM. */
int control_registry_put(struct control_registry *registry, const struct gossip_volume *volume);
void control_registry_remove(struct control_registry *registry, const struct replica_id *id);
/* Volumes have changed other than by control_registry_put. */
void control_registry_change_all(struct control_registry *registry);
const struct control_outcome *control_registry_outcome(const struct control_registry *registry,
                                                       const struct replica_id *id);
/* Into *ret_slot of the ring. Errors: NOMEM. */
int control_registry_remember(struct control_registry *registry, const struct control_outcome *outcome,
                              size_t *ret_slot);
/* The outcomes in the order of their entries; position < outcomes_n. */
const struct control_outcome *control_registry_outcome_at(const struct control_registry *registry,
                                                          size_t position);
/* Makes the list large enough for n outcomes. Errors: NOMEM. */
int control_registry_reserve(struct control_registry *registry, size_t n);

int control_registry_load(struct control_registry *registry, struct replica_kv *log);
void control_registry_write_volume(const struct gossip_volume *volume, struct gossip_update *update);
void control_registry_erase_volume(const struct replica_id *id, struct gossip_update *update);
void control_registry_write_state(const struct control_registry *registry, struct gossip_update *update);
void control_registry_write_outcome(const struct control_registry *registry, size_t slot,
                                    struct gossip_update *update);

#endif
