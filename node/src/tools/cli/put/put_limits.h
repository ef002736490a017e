/* put_limits: what one commit and one volume can hold, as far as a node tells it. A put that goes beyond is refused
 * before it is sent, not at its end. The commit checks all of it again. */
#ifndef CLI_PUT_LIMITS_H
#define CLI_PUT_LIMITS_H

#include "tools/cli/put/source.h"

/* UINT64_MAX: there is no such limit, or it is not known. */
struct cli_put_limits {
    uint64_t changes_size; /* bytes that the changes of one commit take … */
    uint64_t change_size;  /* … each at most so many besides its names, attributes and small data */
    uint64_t inodes;       /* more files and directories than the volume has */
    uint64_t names;        /* of one directory, those that are there included */
    uint64_t file_size;
    uint64_t bytes; /* the room that a majority of the voters said to have */
    uint64_t quota_free;
};

/* Asks the node about the open view. 0 or an exit code. */
int cli_put_limits(struct cli *cli, struct cli_put_limits *ret_limits);

/* The most that an entry takes of changes_size. */
uint64_t cli_put_limits_cost(const struct cli_put_limits *limits, const struct remora_entry *entry);
/* The same of what was only scanned; its extended attributes are not known by then. */
uint64_t cli_put_limits_estimate(const struct cli_put_limits *limits, const struct cli_source_item *item,
                                 size_t target_size);

#endif
