/* LevelDB's list of its tables, which quotes keys that applications have chosen. */
#include "io/kv/leveldb_split.h"
#include "replica/kv_memory.h"

#include <stdlib.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    char *tables = strndup((const char *)data, n);
    struct replica_kv_batch repairs = {0};
    struct replica_kv *kv;
    if (tables == NULL || replica_kv_memory_new(&kv) != 0 || leveldb_split_find(kv, tables, &repairs) != 0)
        abort();
    replica_kv_batch_close(&repairs);
    replica_kv_destroy(&kv);
    free(tables);
    return 0;
}
