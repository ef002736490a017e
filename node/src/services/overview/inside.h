/* The inside of the overview.
 *
 *   overview.c  rounds of questions, and the sheets that came back
 *   own.c       this node's own sheet
 *   load.c      what limits this node's transfers, by the rules of bottleneck.c
 *   answer.c    what others are told of it
 *   copies.c    which contents are under way, and how many copies there are of each
 *   rarest.c    which chunk the fewest have
 *   sheet.c     the wire */
#ifndef NODE_OVERVIEW_INSIDE_H
#define NODE_OVERVIEW_INSIDE_H

#include "gossip/rpc.h"
#include "replica/merkle.h"
#include "services/overview/rarest.h"
#include "services/overview/sheet.h"

#define OVERVIEW_FRESH_MS 1000 /* a look at this node, and a round of questions, are good for so long */

enum overview_message { OVERVIEW_ASK = 1, OVERVIEW_SHEET = 2 };

/* What is known of another node. */
struct overview_other {
    struct replica_id store;
    uint64_t asked_ms, heard_ms;        /* 0: never */
    uint64_t number;                    /* of the last question */
    bool open;                          /* it has not answered that one */
    bool stranger;                      /* when asked that, nobody knew yet what it may read */
    bool busy;                          /* contents moved to or from it */
    struct gossip_principal *principal; /* as whom it sent its last sheet; NULL: it has sent none lately */
    uint8_t *sheet;                     /* as it came; NULL: none */
    size_t size;
};

/* What was counted last, and when: in that round, of that look at this node, while answers were waited for or after. */
struct overview_counted {
    uint64_t number, looked_ms;
    bool waiting;
    size_t n;
    struct node_overview_content contents[NODE_SUBJECTS_MAX];
};

/* The counters at the last sample. */
struct overview_totals {
    uint64_t at_ms, received, uploaded, hits, misses, cpu;
    unsigned cpus;
};

struct node_overview {
    struct node *node;
    struct overview_other *others; /* by store */
    size_t n, capacity;
    size_t sheets_bytes;
    /* the round */
    uint64_t began_ms, number;
    struct gossip_rpc_call round;
    bool again; /* contents that turned up in the answers were asked about as well */
    struct node_subject subjects[NODE_SUBJECTS_MAX]; /* of the last question */
    size_t subjects_n;
    struct overview_counted counted;
    /* this node */
    uint64_t looked_ms;
    struct node_sheet own;
    struct overview_totals totals;
    struct node_bottleneck_load load;
    /* answers given in this second */
    uint64_t answering_ms;
    unsigned answered;
    /* room for the sheet that is being read */
    struct node_sheet sheet;
    struct node_sheet_haves haves;
};

/* overview.c. Reads the sheet of others[i] into overview->sheet and ->haves. False: there is none. */
bool overview_read(struct node_overview *overview, size_t i);

/* own.c. Makes overview->own anew, unless that was done a moment ago. */
void overview_own_look(struct node_overview *overview, uint64_t now_ms);

/* load.c. The service's tick. */
void overview_load_sample(void *self);

/* answer.c. Whether that principal may know of what is in the volume. */
bool overview_may_know(const struct node_overview *overview, const struct gossip_principal *principal,
                       const struct replica_id *volume);
void overview_answer(struct node_overview *overview, const struct gossip_principal *from,
                     const uint8_t *payload, size_t n);

/* copies.c. The largest contents that are under way, as far as this node knows. */
size_t overview_copies_subjects(struct node_overview *overview,
                                struct node_subject ret_subjects[NODE_SUBJECTS_MAX]);

#endif
