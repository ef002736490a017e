/* survey: asks the members of the cluster how far they have carried out the purges of a volume, and answers their questions.
 * The messages are in docs/internals/protocol-purge.md. The functions are called between steps. */
#ifndef GOSSIP_SURVEY_H
#define GOSSIP_SURVEY_H

#include "gossip/readers.h"
#include "gossip/retention.h"

#define GOSSIP_SURVEY_REASON_MAX 255
/* In one report. The rest is left out, since one offline member keeps the purge incomplete. */

enum { GOSSIP_SURVEY_ASK = 1, GOSSIP_SURVEY_REPORT = 2 };

struct gossip_survey_store {
    bool has_failed;     /* The last wipe has. */
    bool has_quarantine; /* Its files may have purged data. */
};

struct gossip_survey_report {
    enum gossip_purge_progress progress;
    struct replica_id digest; /* of the purges that the progress is about */
    uint64_t copies_n;
    struct gossip_survey_store store;
    bool is_bucket_clean;
    char bucket_reason[GOSSIP_SURVEY_REASON_MAX + 1]; /* what the bucket waits for; may be empty */
};

struct gossip_survey_answer {
    struct replica_id id;
    struct gossip_survey_report report;
};
void gossip_survey_code_answer(struct replica_codec *c, struct gossip_survey_answer *answer);

/* Only the shell knows the state of the store's files. Without an examiner, they count as clean. */
typedef struct gossip_survey_store gossip_survey_examine_fn(void *context);

enum gossip_survey_state {
    GOSSIP_SURVEY_CONFIRMED,
    GOSSIP_SURVEY_UNUSED, /* The node has no replica. */
    GOSSIP_SURVEY_ERASING,
    GOSSIP_SURVEY_COPIES,
    GOSSIP_SURVEY_OFFLINE,
    GOSSIP_SURVEY_STATES_N
};

struct gossip_survey_node {
    struct gossip_reader reader; /* Its store is zero for the gap. */
    bool has_seat;
    enum gossip_survey_state state;
    /* Borrowed from the survey; NULL: the node has not answered. If it has missed a purge, its progress is STARTING. */
    const struct gossip_survey_report *report;
};

struct gossip_survey_result {
    struct gossip_survey_node *nodes; /* those that have answered or may have the data, sorted by store */
    size_t n;
    size_t counts[GOSSIP_SURVEY_STATES_N];
    bool is_confirmed; /* No disk has the purged data, except those of forgotten nodes. */
};

struct gossip_survey;

/* digest: of the purges that this node knows after a reload. id is random. Errors: NOMEM. */
int gossip_survey_new(struct gossip_rpc *rpc, const struct replica_id *volume,
                      const struct replica_id *digest, const struct replica_id *id,
                      struct gossip_survey **ret_survey);
void gossip_survey_destroy(struct gossip_survey **survey);
/* Returns AGAIN until the survey has ended. The result is borrowed from the survey. Errors: NOMEM. */
int gossip_survey_poll(struct gossip_survey *survey, const struct gossip_survey_result **ret_result);

#endif
