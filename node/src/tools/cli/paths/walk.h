/* walk: every entry below a directory of a view, in order of names, depth first. A private view does not
 * move, so that walking twice sees the same tree. Memory is bounded by depth, not by the size of the tree:
 * one page of a listing for each level. */
#ifndef CLI_WALK_H
#define CLI_WALK_H

#include "tools/cli/cli.h"
#include "tools/cli/paths/ids.h"

enum cli_walk_when {
    CLI_WALK_ENTRY, /* any entry; a directory before what is in it */
    CLI_WALK_LEAVE, /* a directory, after what is in it */
};

/* From the visit of a directory: the walk goes on behind it, without a look into it and without its leaving. */
#define CLI_WALK_PAST (-1)

/* path: whole, in the volume; entry: borrowed. Non-zero ends the walk, which returns it. */
typedef int (*cli_walk_fn)(void *context, enum cli_walk_when when, const char *path,
                           const struct remora_entry *entry);

/* All below path, but not path itself. deep: also below directories in it. 0, an exit code, or what visit
 * returned. */
int cli_walk(struct cli *cli, const char *path, bool deep, cli_walk_fn visit, void *context);

#define CLI_WALK_AHEAD 24
/* Each of these functions may be NULL. */
struct cli_walk_hooks {
    /* Called for each entry that is no directory, up to CLI_WALK_AHEAD entries before its visit. */
    void (*ahead)(void *context, const char *path, const struct remora_entry *entry);
    /* Whether that symbolic link is visited as its target, under the link's path. A link that cannot be followed, or
     * that leads back to a directory above it, ends the walk. */
    bool (*follows)(void *context, const char *path, const struct remora_entry *entry);
};
/* A deep walk with hooks. */
int cli_walk_with(struct cli *cli, const char *path, cli_walk_fn visit, struct cli_walk_hooks hooks,
                  void *context);

#endif
