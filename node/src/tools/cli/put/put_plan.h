/* put_plan: what a put of a tree does to what is in the volume already, found out before anything is sent: what is in
 * its way, what it replaces, and with --delete what it removes. */
#ifndef CLI_PUT_PLAN_H
#define CLI_PUT_PLAN_H

#include "tools/cli/put/put_limits.h"
#include "tools/cli/put/source.h"

enum cli_put_state {
    CLI_PUT_NEW,
    CLI_PUT_REPLACED,
    CLI_PUT_SAME,   /* of kind, size, mode, owner and time; only told apart for --dry-run */
    CLI_PUT_MERGED, /* a directory that the volume has, too */
};

struct cli_put_plan {
    struct cli *cli;
    const struct cli_source *source;
    const char *target; /* where the source's root goes */
    struct cli_put_limits limits;
    bool deletes, dry;
    uint8_t *states; /* by item: enum cli_put_state */
    char **removed;  /* with all that is in them; NULL: no longer meant */
    size_t removed_n, removed_capacity;
    char kept[REPLICA_PATH_MAX + 1]; /* the last one that is left out, and so is not removed */
};

/* Whether something (a directory, or not) may take the place of what is there. 0, or CLI_REFUSED after saying
 * why not. */
int cli_put_plan_conflict(const struct cli *cli, const char *path, bool directory,
                          const struct remora_entry *there);

/* source and target are borrowed. 0 or an exit code, after saying what is in the way. Closed either way. */
int cli_put_plan(struct cli *cli, const struct cli_source *source, const char *target,
                 struct cli_put_plan *ret_plan);
void cli_put_plan_close(struct cli_put_plan *plan);

/* Removes from the view what is to go. 0 or an exit code. */
int cli_put_plan_remove(const struct cli_put_plan *plan);
/* put_plan_print.c: what the put would do, one path a line or as JSON. */
void cli_put_plan_print(const struct cli_put_plan *plan);

#endif
