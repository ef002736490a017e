/* tree: writing what lies below a directory of a volume into a local directory, for get and checkout. */
#ifndef CLI_TREE_H
#define CLI_TREE_H

#include "tools/cli/get/lend.h"
#include "tools/cli/get/renames.h"
#include "tools/cli/get/restore.h"
#include "tools/cli/output/format.h"
#include "tools/cli/paths/ignore.h"
#include "tools/cli/paths/walk.h"

struct cli_tree {
    struct cli *cli;
    struct cli_restore restore;
    const char *from;          /* the directory in the volume */
    const char *shown;         /* the local root, for messages */
    struct cli_ignore *ignore; /* leaves out entries, by their paths below `from`; or NULL */
    bool merge; /* into directories that exist: each file under a temporary name, then renamed over what is
                   there */
    /* Makes a file by other means if it can: true, and it is there. May be NULL. */
    bool (*reuse)(void *context, int dir, const char *name, const char *path,
                  const struct remora_entry *entry);
    /* A file was made by restoring it, and nothing of it was left out. May be NULL. */
    void (*made)(void *context, const char *path, const struct remora_entry *entry);
    void *context;
    bool follows_links;     /* The targets of symbolic links are written instead of the links. */
    bool updates;           /* most files can be reused */
    struct cli_count count; /* of what was made */
    bool skips_unavailable; /* Files whose data no node provides are reported and left out. */
    uint64_t excluded;      /* entries that were left out by ignore, each directory as one */

    /* private */
    struct cli_tree_level *levels; /* from the root, which is borrowed, down to where the walk is */
    size_t depth, capacity;
    struct cli_renames renames; /* of a merge */
    struct cli_ids links;
    uint64_t bytes;  /* of the files that were checked */
    bool has_warned; /* of a symbolic link that leads out of the copy */
};

/* Into the open directory root (borrowed), which gets the metadata of `entry`, the one at from. All of it is on the disk when
 * this returns 0; else an exit code, and what was written until then stays. */
int cli_tree_write(struct cli_tree *tree, int root, const struct remora_entry *entry);

/* For merging: nothing may stand in the way (a directory where a file is to be, or the other way round). Also
 * adds up the bytes. */
int cli_tree_check(struct cli_tree *tree, int root, uint64_t *ret_bytes);

/* The bytes of all files that will be written. */
int cli_tree_bytes(struct cli_tree *tree, uint64_t *ret_bytes);

#endif
