/* The answering side of gossip/survey.h. */
#ifndef GOSSIP_SRC_RETENTION_SURVEY_H
#define GOSSIP_SRC_RETENTION_SURVEY_H

#include "cluster/readers/readers.h"
#include "gossip/survey.h"
#include "retention/retention.h"

/* The peer sets all fields. Pointers are borrowed. */
struct survey_responder {
    const struct gossip_retention *retention;
    const struct gossip_readers *readers;
    bool (*is_bucket_clean)(void *context, const struct replica_id *volume, const char **ret_reason);
    void *bucket_context;
    gossip_survey_examine_fn *examine; /* may be NULL */
    void *examine_context;
};

/* Their context is a survey_responder. */
extern const struct gossip_rpc_handler survey_handlers[];

/* Starts a call for the reports of the live voters. The caller has set its id and volume. Errors: NOMEM. */
int survey_ask_voters(struct gossip_rpc *rpc, struct gossip_rpc_call *call);

#endif
