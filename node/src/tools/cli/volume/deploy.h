/* --wait of `tag` and `commit`: polls the mounts that follow a tag or a volume until they have switched. */
#ifndef CLI_DEPLOY_H
#define CLI_DEPLOY_H

#include "tools/cli/cli.h"

/* --min-mounts implies --wait. */
static inline bool cli_deploy_is_awaited(const struct cli *cli)
{
    return cli_flag(cli, "wait") || cli_flag(cli, "min-mounts");
}
/* Reports the outcome. volume may end in "@X". With the tag NULL, the mounts must show all commits so far. *ret_poll is the
 * node's last answer, or NULL, and is returned to the caller. 0 or an exit code. */
int cli_deploy_wait(struct cli *cli, const char *volume, const char *tag, struct cli_value **ret_poll);
/* The keys that such an answer adds to --json. */
#define CLI_DEPLOY_FIELDS(poll)                                                                              \
    FIELDS(cli_value_pick(poll, "switched"), cli_value_pick(poll, "pending"),                                \
           cli_value_pick(poll, "offline"), cli_value_pick(poll, "nodes"),                                   \
           cli_value_pick(poll, "not_following"))
/* Follows cli_commit_tell. For `commit --wait`, it waits and then prints the JSON. 0 or an exit code. */
int cli_commit_await(struct cli *cli, const struct remora_commit *commit);

#endif
