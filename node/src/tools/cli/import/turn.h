/* turn: lets one of several identical imports in the cluster work, while the others wait. It uses a lease (docs/reference/api.md), whose
 * note carries the holder's progress and finally its result. A thread with its own connection renews the lease, because the
 * main thread makes calls of any duration.
 *
 * The work view is protected by the lease's lock, which belongs to the main connection. So a holder that loses the lease, to another
 * node, simply goes on. Functions that return int return 0 or an exit code. */
#ifndef CLI_IMPORT_TURN_H
#define CLI_IMPORT_TURN_H

#include "platform/download/holder.h"
#include "tools/cli/import/report.h"

struct import_turn {
    struct cli *cli;
    const char *volume, *name;         /* borrowed */
    _Atomic uint64_t done, total;      /* the progress in bytes; any thread */
    char mismatch[IMPORT_SOURCE_TEXT]; /* A file that failed its checksum: waiting imports then fail too. */

    /* private */
    struct holder holder;
    struct remora *connection;
};

/* Waits until the lease is granted, or its holder has finished the import. In the latter case, ret_result is filled in and
 * names the holder's node. */
int import_turn_take(struct import_turn *turn, struct import_result *ret_result);
/* Releases the lease if it is held. result is NULL after a failure, so that a waiting import takes over. */
void import_turn_end(struct import_turn *turn, const struct import_result *result);

#endif
