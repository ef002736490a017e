/* pool: a named set of nodes, and the pins that the cluster stores for it.
 *
 * A node names its pools in its member record, so the others know the nodes of a pool, also those that are offline. The pins
 * of all pools are part of their volume's record in the registry. Every node copies the registry anyway, so a pin needs no
 * messages of its own, and it reaches the nodes that join or return later. Pure. */
#ifndef GOSSIP_POOL_H
#define GOSSIP_POOL_H

#include "replica/codec.h"
#include "replica/path.h"

#define GOSSIP_POOL_NAME_MAX 63  /* as the value of a label in Kubernetes */
#define GOSSIP_POOLS_MAX     127 /* bytes of a node's pools, with the commas between them */
/* Of one volume, for all pools together. Every node keeps the record of every volume in memory. */
#define GOSSIP_POOL_PINS_MAX       32
#define GOSSIP_POOL_PINS_BYTES_MAX 1024

/* Whether the n bytes are 1 to GOSSIP_POOL_NAME_MAX letters, digits and "-_.". */
bool gossip_pool_name_is_valid(const char *text, size_t n);
/* Whether a list of pools, separated by commas, has that one. */
bool gossip_pool_is_among(const char *pool, const char *pools);

/* The texts are borrowed. */
struct gossip_pool_pin {
    const char *pool;
    const char *tag;  /* "": the latest state of the volume */
    const char *path; /* canonical; "": all files */
};

/* A set of pins, in the order in which they were added. Zero is the empty set. */
struct gossip_pool_pins {
    size_t size;
    char texts[GOSSIP_POOL_PINS_BYTES_MAX]; /* the three texts of each pin, each with its NUL */
};

/* Returns the pins one after the other. *cursor is 0 at first. The pin borrows from `pins`. */
bool gossip_pool_pins_next(const struct gossip_pool_pins *pins, size_t *cursor,
                           struct gossip_pool_pin *ret_pin);
bool gossip_pool_pins_has(const struct gossip_pool_pins *pins, const struct gossip_pool_pin *pin);
size_t gossip_pool_pins_count(const struct gossip_pool_pins *pins);
/* Adds the pin, unless the set has it. Errors: INVALID, NOSPACE. */
int gossip_pool_pins_add(struct gossip_pool_pins *pins, const struct gossip_pool_pin *pin);

/* Whether both have one pool and one tag, and `pin` is at or below the path of `outer`. */
bool gossip_pool_pin_is_within(const struct gossip_pool_pin *pin, const struct gossip_pool_pin *outer);
/* The path under which a node pins those files (replica/pin_path.h). ret_text: REPLICA_PATH_MAX + 1 bytes. */
struct replica_path gossip_pool_pin_path(const struct gossip_pool_pin *pin, char *ret_text);

struct gossip_pool_change {
    /* Removes the pins within `pins`, instead of adding them. A pin without a tag and a path then stands for all pins of its
     * pool, also those of tags. */
    bool removes;
    struct gossip_pool_pins pins;
};

/* Applies all of the change, or nothing. Errors: NOSPACE; NOTFOUND: one of the removals matches no pin. */
int gossip_pool_change_apply(const struct gossip_pool_change *change, struct gossip_pool_pins *pins);

/* Decoding refuses a set that gossip_pool_pins_add could not have built. */
void gossip_pool_pins_code(struct replica_codec *c, struct gossip_pool_pins *pins);

/* How far a node is with a pin. Several pins together have the latest of their states. The numbers are sent. */
enum gossip_pool_state {
    GOSSIP_POOL_READY, /* All data is local. */
    GOSSIP_POOL_FETCHING,
    GOSSIP_POOL_BEHIND,  /* The node has another version of the volume's record than the one who asks. */
    GOSSIP_POOL_STALLED, /* Its last attempt has failed, and it tries again. */
    GOSSIP_POOL_FULL,    /* The same, for lack of space. */
    GOSSIP_POOL_REFUSED, /* It may not read the volume, or has too many pins. */
    GOSSIP_POOL_STATES
};

struct gossip_pool_progress {
    enum gossip_pool_state state;
    uint64_t bytes, present; /* of the pinned files, and how many of those are local */
    char problem[512];       /* why it is stalled, full or refused; otherwise "" */
};

#endif
