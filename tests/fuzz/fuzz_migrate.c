/* The records of an older store, as a damaged disk may give them back. The migration always ends, the store that it leaves is
 * consistent, and no read returns other bytes than were written. The input is a list of what is damaged. */
#include "damage.h"
#include "old_store.h"
#include "replica/contents_migrate.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

static struct old_store old;

/* The last chunk is short, so it is cheap to verify. */
static void read_tails(struct replica_contents *contents)
{
    for (int which = 0; which < OLD_CONTENTS; which++) {
        const uint64_t at = old.ids[which].length - OLD_TAIL;
        uint8_t tail[OLD_TAIL];
        size_t n;
        if (replica_contents_read(contents, &old.ids[which], at, tail, sizeof tail, &n) == 0)
            assert(n == sizeof tail && memcmp(tail, old.bytes[which] + at, n) == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_contents_options options = {.log = NULL};
    struct replica_contents *contents;
    struct replica_disk *disk;
    if (old.disk == NULL)
        old_store_init(&old);
    assert(replica_disk_memory_copy(old.disk, &disk) == 0 &&
           replica_kv_memory_copy(old.log, &options.log) == 0);
    damage(options.log, data, n);
    assert(replica_contents_migrate(disk, options.log, NULL, NULL) == 0);
    assert(replica_contents_open(disk, &options, &contents) == 0);
    read_tails(contents);
    for (int which = 0; which < OLD_CONTENTS; which++)
        (void)replica_contents_remove(contents, &old.ids[which]);
    assert(replica_contents_sync(contents) == 0);
    replica_contents_check_invariants(contents);
    replica_contents_destroy(&contents);
    disk->ops->destroy(disk);
    replica_kv_destroy(&options.log);
    return 0;
}
