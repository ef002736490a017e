/* The memory back end of disk, with the crash model and the faults of a real file system. It is pure and deterministic,
 * and unlike other disks it is single-threaded: the caller must not use it from two threads at once.
 *
 * Files are sparse and allocate blocks of REPLICA_DISK_MEMORY_BLOCK bytes; directories take no space. Permissions are
 * enforced as for a user other than root. Running out of memory aborts, because only tests use this disk. */
#ifndef REPLICA_DISK_MEMORY_H
#define REPLICA_DISK_MEMORY_H

#include "replica/disk.h"

#define REPLICA_DISK_MEMORY_BLOCK  4096
#define REPLICA_DISK_MEMORY_SECTOR 512 /* The unit that a loss of power cannot tear. */

enum replica_disk_memory_loss {
    REPLICA_DISK_MEMORY_LOSE_NOTHING,
    REPLICA_DISK_MEMORY_LOSE_ALL,  /* Every unsynced change. */
    REPLICA_DISK_MEMORY_LOSE_SOME, /* The seed picks the sectors, sizes, punches and names that survive. */
};

struct replica_disk_memory_stats {
    uint64_t allocated_bytes; /* The blocks of all files that have a name or are open. */
    uint64_t files;           /* Regular files that have a name or are open. */
    uint64_t handles;         /* Open handles. */
    /* The following counters only grow. */
    uint64_t operations; /* The operations that can fail. */
    uint64_t syncs, punches, written_bytes;
    uint64_t injected;     /* Operations that failed because of replica_disk_memory_fail. */
    uint64_t failed_syncs; /* Those of them that were syncs of files, and may have lost data. */
    uint64_t over_limit;   /* Writes that failed because the disk was full. */
    uint64_t torn_blocks;  /* Blocks that a loss of power left as a mixture of two versions. */
    uint64_t lost_blocks, lost_names;
};

/* Creates an empty disk without a size limit. ops->destroy frees it. Errors: NOMEM. */
int replica_disk_memory_new(struct replica_disk **ret_disk);
/* Copies the names and the data, both durable and unsynced, but no handles or injected faults. The copy shares blocks
 * with the original until either changes them. Errors: NOMEM. */
int replica_disk_memory_copy(const struct replica_disk *disk, struct replica_disk **ret_copy);

/* Borrowed from the disk, and always up to date. */
const struct replica_disk_memory_stats *replica_disk_memory_stats(const struct replica_disk *disk);

/* A write that needs a block beyond this many allocated bytes stops there with NOSPACE. */
void replica_disk_memory_set_limit(struct replica_disk *disk, uint64_t bytes);
/* While this is false, punch fails with REFUSED. */
void replica_disk_memory_set_can_punch(struct replica_disk *disk, bool can_punch);

/* After `countdown` more operations, the next `count` fail with `code`. A count of 0 cancels the fault. With UINT64_MAX
 * the disk stops changing, which is how a test kills a process in the middle of a call. The first failing operation
 * takes effect in part if it is a write to several sectors. If it is a sync, it loses some dirty blocks, unless it stands
 * for a kill. */
void replica_disk_memory_fail(struct replica_disk *disk, uint64_t countdown, uint64_t count, int code);
/* While the fault is suspended, operations neither trigger it nor count towards it. A test suspends the fault for its own
 * reads, so that only the code under test is affected. */
void replica_disk_memory_suspend_fault(struct replica_disk *disk, bool is_suspended);

/* Power is lost. Whatever survives is durable afterwards. Injected faults end, and handles must only be closed. */
void replica_disk_memory_crash(struct replica_disk *disk, enum replica_disk_memory_loss loss, uint64_t seed);

/* Flips one bit of a file, both cached and durable, and leaves its mtime alone. Errors: NOTFOUND (also in a hole). */
int replica_disk_memory_flip(struct replica_disk *disk, const char *path, uint64_t offset, unsigned bit);
/* Flips a bit that the seed picks among the written bytes of all files. Returns false if there are none. This and the
 * next function spare the files in draft/: uncommitted data has no checksums that could reveal the damage. */
bool replica_disk_memory_flip_any(struct replica_disk *disk, uint64_t seed);
/* A misdirected write: one block that the seed picks replaces another one. Returns false if there are not two. */
bool replica_disk_memory_misdirect(struct replica_disk *disk, uint64_t seed);

#endif
