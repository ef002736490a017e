/* survey: asks the members of the cluster how far they have carried out the purges of a volume, and answers their questions.
 * The messages are in docs/internals/protocol-purge.md. The functions are called between steps. */
#ifndef GOSSIP_SURVEY_H
#define GOSSIP_SURVEY_H

#include "gossip/purge.h"
#include "gossip/rpc.h"

#define GOSSIP_SURVEY_REASON_MAX 255
/* In one report. The rest is left out, since one offline member keeps the purge incomplete. */
#define GOSSIP_SURVEY_OFFLINE_MAX 1024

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
    size_t offline_n;
    struct replica_id offline[GOSSIP_SURVEY_OFFLINE_MAX];
};
void gossip_survey_code_answer(struct replica_codec *c, struct gossip_survey_answer *answer);

/* Only the shell knows the state of the store's files. Without an examiner, they count as clean. */
typedef struct gossip_survey_store gossip_survey_examine_fn(void *context);
void gossip_survey_set_examiner(struct gossip_peer *peer, gossip_survey_examine_fn *examine, void *context);

/* Starts a call, which the caller closes. Its targets are the members that this node or the volume's voters know, and their
 * answers are gossip_survey_reports. id is random. Errors: NOMEM. */
int gossip_survey_start(struct gossip_rpc *rpc, const struct replica_id *volume, const struct replica_id *id,
                        struct gossip_rpc_call *call);

#endif
