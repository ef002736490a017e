/* remora audit. The command reads the log's files itself, so that it can also check a copy on a trusted machine. The functions
 * return 0 or an exit code. */
#ifndef CLI_AUDIT_H
#define CLI_AUDIT_H

#include "daemon/audit/segment.h"
#include "gossip/configuration.h"
#include "tools/cli/cli.h"

/* The result of audit.info. */
struct cli_audit_info {
    char directory[PATH_MAX];
    struct replica_id store, voters[GOSSIP_VOTERS_MAX];
    size_t voters_n;
    uint64_t seq;
};

int cli_verb_audit(struct cli *cli);

/* Calls audit.heads or audit.nodes. The answer is as for cli_call_method. */
int cli_audit_ask(struct cli *cli, const char *method, const struct replica_id *voter,
                  const struct replica_id *store, uint64_t after, struct cli_value **answer);
/* Reports an errno of the log's files, unless it is 0. */
int cli_audit_fail(const char *directory, int error);

int cli_audit_records(struct cli *cli, const char *directory);
int cli_audit_check(struct cli *cli, const struct cli_audit_info *info);

#endif
