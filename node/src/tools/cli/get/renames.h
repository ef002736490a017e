/* renames: the files of a merge wait under their temporary names until they are on the disk, many at once, and then take
 * the places of the old ones. The metadata of a directory waits with them, because each rename changes its time. */
#ifndef CLI_RENAMES_H
#define CLI_RENAMES_H

#include "tools/cli/get/lend.h"
#include "tools/cli/get/replace.h"
#include "tools/cli/output/format.h"

#define CLI_RENAMES_MAX 2048 /* each holds a descriptor */
#define CLI_RENAMES_BYTES                                                                                    \
    ((uint64_t)32 << 20) /* of new files beside the old ones: more may not find room on the disk */

struct cli_renames {
    struct cli_restore *restore; /* borrowed */
    struct cli_count *count;     /* borrowed: of the files that are in their places */
    struct cli_renames_item *items;
    size_t n, max;
    uint64_t bytes; /* of the files that wait */
};

/* Whether the next one needs cli_renames_settle first. */
bool cli_renames_is_full(const struct cli_renames *renames);

/* temporary lies ready in dir, which stays open until cli_renames_leave, and becomes target. path: for messages, and to
 * be found by. link: another name of a file that was counted. 0 or an exit code, and then the temporary is gone. */
int cli_renames_add(struct cli_renames *renames, int dir, const struct cli_temporary *temporary,
                    const char *target, const char *path, const struct remora_entry *entry, bool link);
/* No more comes into dir (taken), which then gets the metadata of entry. 0 or an exit code. */
int cli_renames_leave(struct cli_renames *renames, struct cli_lent *dir, const char *path,
                      const struct remora_entry *entry);

/* Where the file of that path lies until it is renamed. False: it does not wait here. */
bool cli_renames_find(const struct cli_renames *renames, const char *path, int *ret_dir,
                      const char **ret_name);

/* All that wait, in order; root: anything on the same file system. 0 or an exit code: those after the one that failed
 * still wait, and cli_renames_close removes them. */
int cli_renames_settle(struct cli_renames *renames, int root);
/* Removes what waits. */
void cli_renames_close(struct cli_renames *renames);

#endif
