/* ids: where each file with several names was met first, by the 16 bytes that its names share. */
#ifndef CLI_IDS_H
#define CLI_IDS_H

#include "replica/table.h"

struct cli_ids {
    struct replica_table table;
};

/* The path under which id was met first in *ret_first (borrowed; NULL: this is the first time, and path is
 * kept). 0 or an exit code. */
int cli_ids_first(struct cli_ids *ids, const uint8_t id[16], const char *path, const char **ret_first);
void cli_ids_close(struct cli_ids *ids);

#endif
