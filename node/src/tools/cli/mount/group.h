/* group: `remora commit --group`, one rank's part in a group commit. */
#ifndef CLI_GROUP_H
#define CLI_GROUP_H

#include "tools/cli/cli.h"

/* Whether any option of a group commit was given. */
bool cli_group_is_given(const struct cli *cli);
/* The whole command. Returns an exit code. */
int cli_group_commit(struct cli *cli);

struct cli_group_state {
    uint64_t published; /* the number of group commits that the view has completed */
    bool is_fragment;   /* Its changes belong to a group commit or a conditional commit that failed. */
};
/* Returns 0, or an error of remora.h with a state of zeros. It prints nothing. */
int cli_group_state(struct cli *cli, const struct remora_view *view, struct cli_group_state *ret_state);

#endif
