/* restore: making what an entry describes in the local file system. Names are taken relative to a directory
 * that is held open, and no symbolic link is ever followed: nothing a volume names can lead out of the place
 * it is restored to. */
#ifndef CLI_RESTORE_H
#define CLI_RESTORE_H

#include "tools/cli/cli.h"
#include "tools/cli/get/durable.h"

struct cli_restore {
    struct cli *cli;
    bool hardlink; /* share the node's own file where its mode, owner and times can be the entry's */
    bool verify;   /* check the bytes also of a reflink, and by hashing if the node knows no checksum */
    bool as_root;  /* owners are kept */
    bool warned;   /* of an attribute that this user may not set */
    bool skipped; /* the last entry cannot be made here, as a device by who is not root: said, and left out */
    unsigned left_out; /* times that the file system could not hold something; the first were named */
    struct cli_durable durable; /* what was made; whoever shows it calls cli_durable_all before */
};

void cli_restore_init(struct cli_restore *restore, struct cli *cli);

/* Makes the file, link or special file of `entry` (not a directory) as name in dir, which must not exist.
 * path: in the volume, to fetch its bytes. shown: the local name for messages. 0 or an exit code, and then
 * there is nothing under that name. */
int cli_restore(struct cli_restore *restore, int dir, const char *name, const char *path,
                const struct remora_entry *entry, const char *shown);

/* This file will soon be restored: the node may look for its bytes now. */
void cli_restore_ahead(const struct cli_restore *restore, const char *path, const struct remora_entry *entry);

/* The same for a file whose name in dir is made already: empty, and open for writing as `to` (borrowed). */
int cli_restore_into(struct cli_restore *restore, int to, int dir, const char *name, const char *path,
                     const struct remora_entry *entry, const char *shown);

#endif
