/* source: a local tree that is to be put, as it was found: every entry below a root, breadth first, so that a
 * directory's children lie together, in order of names, and every directory comes before what is in it. What
 * the verb's options leave out is not in it, nor what is Remora's own (own.h). */
#ifndef CLI_SOURCE_H
#define CLI_SOURCE_H

#include "tools/cli/cli.h"
#include "tools/cli/paths/ids.h"
#include "tools/cli/paths/ignore.h"
#include "tools/cli/put/own.h"

#include <sys/stat.h>

/* Entries of one put: their names must fit into memory, about 200 bytes each. */
#define CLI_SOURCE_ITEMS_MAX ((size_t)20 * 1000 * 1000)

struct cli_source_item {
    char *path;               /* relative to the root; "" is the root itself */
    char *link;               /* the path, met before, whose inode this is another name of; NULL: none */
    mode_t mode;              /* with the kind */
    bool followed;            /* a symbolic link lies there, and this is what it leads to */
    uint64_t size;            /* of a file, or of a link's target */
    size_t first, children_n; /* of a directory: its children, items[first] and on */
    const struct cli_ignore_list *ignores; /* of a directory: what holds for what lies in it */
};

struct cli_source {
    char *root; /* without symbolic links */
    struct cli_source_item *items;
    size_t n, capacity;
    struct cli_count count; /* the root too */
    struct cli_ids inodes;
    struct cli_ignore ignore;
    struct cli_own own;
    struct replica_buffer skipped; /* relative paths that are Remora's own, each with its NUL */
    bool follow;
    /* Symbolic links that will not lead where they lead here: those out of the tree, or with `follow` those that
     * could not be followed; the first as "LINK -> TARGET". */
    size_t links_n;
    char *link;
};

/* A source with its root: `local`, or what it leads to as a symbolic link. Until it is scanned, `ignore`, `own` and
 * `follow` are the caller's to set; they say what of it is put. 0, or an exit code after saying why. Closed by
 * cli_source_close either way. */
int cli_source_open(const char *local, struct cli_source *ret_source);
/* Finds what is there. What is left out without being asked for is said. 0 or an exit code. */
int cli_source_scan(struct cli_source *source);
void cli_source_close(struct cli_source *source);
/* Whether the scan skipped that relative path as one of Remora's own. */
bool cli_source_has_skipped(const struct cli_source *source, const char *path);

/* The local path of an item, or of what it leads to. 0 or an exit code. size: at least PATH_MAX. */
int cli_source_path(const struct cli_source *source, const struct cli_source_item *item, char *ret_path,
                    size_t size);

/* source_entry.c */

/* All but the bytes of what lies at an item's path now (not as scanned), under the path `remote` (borrowed):
 * kind, mode, owner, times, xattrs, target, device. Both outputs as they are at the same time as near as can
 * be. ret_entry is for cli_source_entry_free. 0 or an exit code. */
int cli_source_entry(const struct cli_source *source, const struct cli_source_item *item, char *remote,
                     struct remora_entry *ret_entry, struct stat *ret_info);
void cli_source_entry_free(struct remora_entry *entry);
/* About how many bytes of a commit's changes the attributes of an item take; what cannot be read takes none. */
uint64_t cli_source_entry_xattrs_size(const struct cli_source *source, const struct cli_source_item *item);

/* The entry's kind, mode, owner, time, size and device. */
void cli_source_describe(const struct stat *info, struct remora_entry *ret_entry);

/* Whether two looks at one file differ in anything that writing to it changes. */
bool cli_source_changed(const struct stat *before, const struct stat *after);

/* Says what errno means for a file of the tree; returns the exit code. */
int cli_source_failed(const char *path);

#endif
