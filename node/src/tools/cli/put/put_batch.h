/* put_batch: entries on their way into a view, many to a call. Small files travel in the message, others as
 * descriptors. Every file is looked at before and after its bytes were read; one that changed meanwhile is
 * sent again, and fails the put if it will not hold still. What the kernel makes up while it is read (/proc,
 * /sys) has a length only then, and is read to its end. */
#ifndef CLI_PUT_BATCH_H
#define CLI_PUT_BATCH_H

#include "tools/cli/put/put_limits.h"
#include "tools/cli/put/source.h"

#define CLI_BATCH_ENTRIES 400                /* a call of that many takes some milliseconds */
#define CLI_BATCH_FDS     64                 /* descriptors of a message, as the API allows */
#define CLI_BATCH_BYTES   ((size_t)3 << 20)  /* of data, names and attributes: a message holds 4 MiB */
#define CLI_BATCH_INLINE  ((size_t)64 << 10) /* a file up to this is read here: cheaper than a descriptor */
#define CLI_BATCH_TRIES   5                  /* for a file that changes */
#define CLI_BATCH_MADE_UP ((size_t)64 << 20) /* a file that the kernel makes up is held in memory */

/* What goes in one call. */
struct cli_load {
    struct cli_batch_slot {
        const struct cli_source_item *item;
        char *path;       /* in the volume */
        uint8_t *data;    /* of a small file */
        int fd;           /* of another, or of what was read to its end; or -1 */
        struct stat info; /* before its bytes were read */
    } slots[CLI_BATCH_ENTRIES];
    struct remora_entry entries[CLI_BATCH_ENTRIES];
    size_t n, fds, bytes;
    uint64_t file_bytes; /* of the files in it */
};

/* One load is filled while the node takes in the other. */
struct cli_batch {
    struct cli *cli;
    const struct cli_source *source;
    const char *target; /* where the source's root goes */
    const struct cli_put_limits *limits;
    size_t fds_max;   /* of one load */
    uint64_t changes; /* that what was added makes, as limits->changes_size counts them */
    struct cli_load loads[2], *load, *sent; /* being filled; under way, or NULL */
};

void cli_put_batch_init(struct cli_batch *batch, struct cli *cli, const struct cli_source *source,
                        const char *target, const struct cli_put_limits *limits);
void cli_put_batch_close(struct cli_batch *batch);
/* Lets what is waiting go first if the item does not fit. 0 or an exit code. */
int cli_put_batch_add(struct cli_batch *batch, const struct cli_source_item *item);
/* All that was added is in the view. */
int cli_put_batch_send(struct cli_batch *batch);

#endif
