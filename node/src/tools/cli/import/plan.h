/* plan: compares a listing with the view cli->view, and finds what must be downloaded, copied and removed. It changes nothing
 * in the view. Functions that return int return 0 or an exit code. */
#ifndef CLI_IMPORT_PLAN_H
#define CLI_IMPORT_PLAN_H

#include "tools/cli/import/listing.h"

struct import_removal {
    char *path; /* in the volume */
    bool
        is_obstacle; /* It must go before the import writes. The others go last, because they may be copied. */
};

/* Starts zeroed. */
struct import_plan {
    struct import_removal *removals; /* children before their parents */
    size_t removals_n, removals_capacity;
    struct cli_count selected, changed, downloads;
    uint64_t freed_usage; /* at least what the replaced and the removed entries use of a quota */
    bool has_changes;
    char unselected[REPLICA_PATH_MAX +
                    1]; /* a file in a snapshot of the Hub cache that the patterns leave out, or "" */
    char outdated[REPLICA_PATH_MAX +
                  1];   /* a file of an earlier import that only --delete would remove, or "" */
    bool has_stage;     /* The view of an interrupted import has its staging directory. */
    bool has_unchecked; /* The voters may have lost a file that counts as unchanged. */
    bool has_strays;    /* That view has uncommitted entries which the source no longer has. */
};

/* Replaces the plan, and sets `state` and `copy_of` of the items. is_resumed: the view has uncommitted changes. */
int import_plan_make(struct cli *cli, struct import_listing *listing, bool is_resumed,
                     struct import_plan *plan);
void import_plan_close(struct import_plan *plan);
/* Whether the item must come from the source. */
bool import_plan_downloads(const struct import_item *item);

/* plan_limits.c: refuses a plan that exceeds one commit, or a limit of the volume. */
int import_plan_limits_check(struct cli *cli, const struct import_listing *listing,
                             const struct import_plan *plan);
/* plan_print.c: the output of --dry-run. */
void import_plan_print(const struct cli *cli, const struct import_listing *listing,
                       const struct import_plan *plan, const char *source);

#endif
