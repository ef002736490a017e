/* contents_files_hash: the chunk ids of a local file, and on the way its bytes for whoever copies it: each
 * chunk is read once, while it is in the processor's cache it is hashed and handed on. Of long files
 * several threads take chunks, reading in turn; holes are not read. Not pure. */
#ifndef REPLICA_CONTENTS_FILES_HASH_H
#define REPLICA_CONTENTS_FILES_HASH_H

#include "replica/contents_store.h"
#include "replica/merkle.h"
#include "replica/sketch.h"

#include <pthread.h>
#include <stdbool.h>

struct replica_file_reading {
    struct replica_disk *disk; /* whose handle fd is; NULL: fd is a file descriptor */
    int fd;                    /* nobody should write to it meanwhile */
    uint64_t length;
    const uint8_t *known; /* a bit for each chunk whose id is there already: it is not read; NULL: none is */
    uint64_t
        *checksums; /* With ret_checksum, it gets the checksum of each chunk that is read. It may be NULL. */
    /* Others use the descriptor, too: then holes are read like all else, since to look for them moves its
     * offset */
    bool shared;
    /* Gets each chunk that is not all zeros, on any of the threads; non-zero ends the reading with that code.
     * May be NULL. */
    int (*take)(void *context, uint64_t offset, const uint8_t *bytes, size_t n);
    /* Called on the caller's thread, about every few MiB with the bytes done so far; non-zero ends the
     * reading. May be NULL. */
    int (*progress)(void *context, uint64_t bytes);
    void *context;
    /* Learns of each chunk after `take`, on any of the threads. id is NULL without ids. bytes is NULL for a
     * hole, and for a chunk that is not whole. May be NULL. */
    void (*observe)(void *observer, uint32_t chunk, const struct replica_hash *id, uint64_t checksum,
                    const uint8_t *bytes);
    void *observer;
    struct replica_sketcher
        *sketcher; /* It gets each chunk before `observe`, under the lock. It may be NULL. */
    pthread_mutex_t *sketcher_lock;
    struct replica_leaf_memo *leaf_memo; /* It gets the leaf ids of a large file. It may be NULL. */
};

/* ids: an array of as many as the length has chunks (replica/merkle.h); NULL: they are not hashed.
 * ret_checksum: the sum of the chunks' checksums; NULL: it is not wanted. Errors: BUSY (the file is shorter),
 * CANCELLED (by progress), IO, NOMEM, those of take. */
int replica_contents_files_hash(const struct replica_file_reading *reading, struct replica_hash *ids,
                                uint64_t *ret_checksum);

#endif
