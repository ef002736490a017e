/* copy: commands that commit a copy of another view's trees: `restore VOL@X`, `cp` between volumes and `volume clone`. */
#ifndef CLI_COPY_H
#define CLI_COPY_H

#include "tools/cli/cli.h"

/* For cli_pending_publish */
#define CLI_COPY_RESTORED_STATE "the state that the restore replaces"

/* Opens a read-only view of "VOL" or "VOL@X" beside cli->view. 0 or an exit code. */
int cli_copy_open_source(struct cli *cli, const char *word, struct remora_view *ret_source);

struct cli_copy {
    struct remora_view source;
    struct replica_buffer paths; /* packed pairs; cli_copy_commit frees them */
    size_t paths_n;
    bool merges;
    const char *default_message; /* may be NULL */
};
void cli_copy_add(struct cli_copy *copy, const char *from, const char *to);
/* Commits the copies through cli->view, and reports the commit as `what`. 0 or an exit code. */
int cli_copy_commit(struct cli *cli, struct cli_copy *copy, const char *what);

/* `remora restore VOL@X [PATH]`. Returns an exit code. */
int cli_copy_restore(struct cli *cli);

#endif
