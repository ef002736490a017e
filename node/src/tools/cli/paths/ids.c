#include "tools/cli/paths/ids.h"

#include "tools/cli/cli.h"

#include <stdlib.h>
#include <string.h>

/* The first path of one id. */
struct first_path {
    struct replica_slot slot;
    uint8_t id[16];
    char path[];
};

int cli_ids_first(struct cli_ids *ids, const uint8_t id[16], const char *path, const char **ret_first)
{
    const uint64_t hash = replica_table_hash(0, id, 16);
    struct first_path *first;
    *ret_first = NULL;
    REPLICA_TABLE_MATCHES (struct first_path, known, &ids->table, slot, hash)
        if (memcmp(known->id, id, sizeof known->id) == 0) {
            *ret_first = known->path;
            return 0;
        }
    first = calloc(1, sizeof *first + strlen(path) + 1);
    if (first == NULL || replica_table_add(&ids->table, &first->slot, hash) != 0) {
        free(first);
        return cli_no_memory();
    }
    memcpy(first->id, id, sizeof first->id);
    strcpy(first->path, path);
    return 0;
}

void cli_ids_close(struct cli_ids *ids)
{
    REPLICA_TABLE_EACH (struct first_path, first, &ids->table, slot)
        free(first);
    replica_table_close(&ids->table);
}
