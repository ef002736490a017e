/* survey: asks the members of the cluster how far they have carried out the purges of a volume, and answers their questions.
 * The messages are in docs/protocol-purge.md. Loop thread only. */
#ifndef NODE_PURGE_SURVEY_H
#define NODE_PURGE_SURVEY_H

#include "daemon/shell/node.h"
#include "gossip/purge.h"

#define NODE_MODULE_PURGE      69
#define NODE_SURVEY_REASON_MAX 255

struct node_survey_store {
    bool has_failed;     /* The last wipe has. */
    bool has_quarantine; /* Its files may have purged data. */
};

struct node_survey_report {
    enum gossip_purge_progress progress;
    struct replica_id digest; /* of the purges that the progress is about */
    uint64_t copies_n;
    struct node_survey_store store;
    bool is_bucket_clean;
    char bucket_reason[NODE_SURVEY_REASON_MAX + 1]; /* what the bucket waits for; may be empty */
};

enum node_survey_reach { NODE_SURVEY_SILENT, NODE_SURVEY_ANSWERED, NODE_SURVEY_OFFLINE, NODE_SURVEY_OLDER };

struct node_survey_member {
    struct replica_id store;
    bool is_voter;
    enum node_survey_reach reach;
    struct node_survey_report report; /* if it has answered */
};

/* Caller-owned, and zeroed at first. */
struct node_survey {
    struct node *node;
    struct node_survey *next;
    struct replica_id id;
    struct node_survey_member *members; /* known to this node or to the volume's voters; sorted by store */
    size_t n, silent_n;
};

/* Sends the question once. id is random. Errors: NOMEM. */
int node_survey_start(struct node_survey *survey, struct node *node, const struct gossip_volume *volume,
                      const struct replica_id *id);
void node_survey_close(struct node_survey *survey);

/* Reads the fields of a REPORT between its survey id and its offline members. Returns false if they are malformed. */
bool node_survey_read_report(struct replica_pack_reader *reader, struct node_survey_report *ret_report);
/* Handles a message of NODE_MODULE_PURGE. Malformed ones are ignored. */
void node_survey_receive(struct node *node, const struct gossip_message *message);

/* The service's object. */
struct node_surveys {
    struct node *node;
    struct node_survey *running;
};

extern const struct node_service NODE_SURVEY_SERVICE;

#endif
