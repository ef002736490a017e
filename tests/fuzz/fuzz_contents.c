/* The records of contents in the log (heads, maps, files, users, releases and totals), as a damaged disk may give them back.
 * The store opens or refuses, and no read returns other bytes than were written. The input is a list of what is damaged. */
#include "damage.h"
#include "replica/contents_store.h"
#include "replica/disk_memory.h"
#include "replica/kv_memory.h"
#include "replica/merkle.h"

#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

#define TAIL       ((size_t)5000) /* Only the last chunks are read, because they are cheap to verify. */
#define SIZE       (2 * REPLICA_CHUNK_SIZE + TAIL)
#define VISITS_MAX 10 /* more contents than there are records */

/* The large contents have the same first chunk, then a hole, and a last chunk of their own. */
enum { PACKED, WHOLE, SHARING, PARTIAL, REMOVED, FILLED, CONTENTS };

static uint8_t bytes[SIZE];
static struct replica_content_id ids[CONTENTS];
static struct replica_disk *healthy_disk;
static struct replica_kv *healthy_log;

static uint8_t *set_tail(int which)
{
    return memset(bytes + SIZE - TAIL, 1 + which, TAIL);
}

static void write_tail(struct replica_contents *contents, int which)
{
    (void)replica_contents_write(contents, &ids[which], (struct replica_piece){REPLICA_PIECE_CHUNK, 2},
                                 set_tail(which), TAIL);
}

static void receive_ids(struct replica_contents *contents, int which)
{
    struct replica_hash chunks[3];
    set_tail(which);
    replica_merkle_content(bytes, SIZE, &ids[which]);
    for (uint32_t i = 0; i < 3; i++)
        replica_merkle_chunk(bytes + i * REPLICA_CHUNK_SIZE, replica_merkle_chunk_size(SIZE, i), &chunks[i]);
    assert(replica_contents_begin(contents, &ids[which]) == 0);
    assert(replica_contents_write(contents, &ids[which], (struct replica_piece){REPLICA_PIECE_PAGE, 0},
                                  chunks, sizeof chunks) == 0);
}

static void store_all(void)
{
    struct replica_contents *contents;
    assert(replica_disk_memory_new(&healthy_disk) == 0 && replica_kv_memory_new(&healthy_log) == 0);
    assert(replica_contents_open(healthy_disk, &(struct replica_contents_options){.log = healthy_log},
                                 &contents) == 0);
    bytes[0] = 1;
    assert(replica_contents_ingest(contents, set_tail(PACKED), TAIL, &ids[PACKED]) == 0);
    assert(replica_contents_ingest(contents, set_tail(REMOVED), TAIL, &ids[REMOVED]) == 0);
    set_tail(WHOLE);
    assert(replica_contents_ingest(contents, bytes, SIZE, &ids[WHOLE]) == 0);
    receive_ids(contents, SHARING);
    write_tail(contents, SHARING);
    assert(replica_contents_sync(contents) == 0);
    receive_ids(contents, PARTIAL);
    receive_ids(contents, FILLED);
    write_tail(contents, FILLED);
    assert(replica_contents_remove(contents, &ids[REMOVED]) == 0);
    replica_contents_destroy(&contents);
    assert(replica_kv_sync(healthy_log) == 0);
}

static void read_tail(struct replica_contents *contents, int which)
{
    uint8_t got[TAIL];
    size_t n = 0;
    if (replica_contents_read(contents, &ids[which], ids[which].length - TAIL, got, TAIL, &n) == 0)
        assert(n == TAIL && memcmp(got, set_tail(which), n) == 0);
}

static void use(struct replica_contents *contents)
{
    struct replica_content_id at;
    struct replica_evicted evicted;
    enum replica_contents_state state;
    int rv = replica_contents_next(contents, NULL, &at, &state);
    for (size_t i = 0; i < VISITS_MAX && rv == 0; i++)
        rv = replica_contents_next(contents, &at, &at, &state);
    (void)replica_contents_gather_next(contents, NULL, &at);
    (void)replica_contents_verify(contents, &ids[PACKED], NULL, NULL);
    (void)replica_contents_gather(contents, &ids[SHARING], NULL, NULL);
    for (int which = 0; which < CONTENTS; which++) {
        (void)replica_contents_glance(contents, &ids[which]);
        read_tail(contents, which);
        (void)replica_contents_evict(contents, &ids[which], (struct replica_range){2, 1}, false, &evicted);
        (void)replica_contents_begin(contents, &ids[which]);
        write_tail(contents, which);
        read_tail(contents, which);
    }
    (void)replica_contents_flush(contents);
    (void)replica_contents_sync(contents);
    for (int which = 0; which < CONTENTS; which++)
        (void)replica_contents_remove(contents, &ids[which]);
    (void)replica_contents_sync(contents);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct replica_contents_options options = {.log = NULL};
    struct replica_contents *contents;
    struct replica_disk *disk;
    if (healthy_disk == NULL)
        store_all();
    assert(replica_disk_memory_copy(healthy_disk, &disk) == 0 &&
           replica_kv_memory_copy(healthy_log, &options.log) == 0);
    damage(options.log, data, n);
    if (replica_contents_open(disk, &options, &contents) == 0) {
        use(contents);
        replica_contents_destroy(&contents);
    }
    disk->ops->destroy(disk);
    replica_kv_destroy(&options.log);
    return 0;
}
