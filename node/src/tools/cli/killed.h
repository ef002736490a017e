/* killed: tells the user about the files that a killed program was saving (docs/reference/saves.md). */
#ifndef CLI_KILLED_H
#define CLI_KILLED_H

#include "tools/cli/cli.h"

#include "replica/path_set.h"

/* The lists that view.list has for a view. */
enum cli_killed_list {
    CLI_KILLED_ABANDONED, /* They are still in the view. */
    CLI_KILLED_TORN,      /* those of them that were to replace a file, or that were refused */
    CLI_KILLED_MOVED,     /* They have been set aside. */
    CLI_KILLED_REFUSED,   /* those in the other lists of which the node has refused a write */
    CLI_KILLED_WAITING,   /* the paths whose removals wait because a quota has refused a save */
};

/* Adds the paths of that list. A node that does not answer adds none, and the result is then false. */
bool cli_killed_list(struct cli *cli, const struct remora_view *view, enum cli_killed_list list,
                     struct replica_path_set *paths);
/* Warns that these files were left out. `place` is their volume or mount, and `refused` has the list of that name. */
void cli_killed_tell_omitted(const char *place, const struct replica_path_set *paths,
                             const struct replica_path_set *refused);
/* Warns if the end of a mount has undone removals. `waiting` has the list of that name from before the unmount. */
void cli_killed_tell_undone(struct cli *cli, const struct remora_view *view, const char *place,
                            const struct replica_path_set *waiting);
/* Warns of those that a commit has taken or left out. */
void cli_killed_tell_commit(const struct cli *cli, const struct remora_commit *commit);

#endif
