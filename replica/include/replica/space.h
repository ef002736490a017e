/* space: the ledger of a store's disk space. Every decision about space is a function of this one record. Pure.
 *
 *   |  other programs, drafts, databases  |  stored  |  releasing  |  reserve  |  available                      |
 *                                                                              | reserved | ... | headroom | floor |
 *
 * The store keeps the accounts (replica_contents_space), and whoever asks adds a fresh sample of the disk, because other
 * programs use it too. A *claim* is granted if nothing is lacking for it:
 *
 *   class    must leave free                         counts toward the capacity
 *   LOG      half of the reserve, or it takes that   no
 *   DRAFT    the floor                               no
 *   COMMIT   the floor                               on a voter
 *   CACHE    the floor                               yes
 *
 * A claim that is not granted waits in replica/space_queue.h. The ledger has three levels:
 *
 *   NORMAL ◂──the floor is free or not──▸ LOW ──the reserve is released──▸ CRITICAL ──twice the reserve is free──▸ NORMAL */
#ifndef REPLICA_SPACE_H
#define REPLICA_SPACE_H

#include <stdbool.h>
#include <stdint.h>

enum replica_space_class {
    REPLICA_SPACE_LOG,    /* records in the databases */
    REPLICA_SPACE_DRAFT,  /* files that are being written */
    REPLICA_SPACE_COMMIT, /* contents that are made on this node */
    REPLICA_SPACE_CACHE,  /* contents that are fetched */
};

enum replica_space_level { REPLICA_SPACE_NORMAL, REPLICA_SPACE_LOW, REPLICA_SPACE_CRITICAL };

/* Amounts are bytes. */
struct replica_space {
    /* Limits */
    uint64_t capacity; /* for stored and reserved bytes; 0: only the disk limits them */
    uint64_t floor;
    uint64_t reserve; /* its full size */
    bool is_cache;
    /* Accounts */
    uint64_t contents;  /* their number */
    uint64_t stored;    /* by contents, including `writing` */
    uint64_t writing;   /* on their way to the disk */
    uint64_t reserved;  /* for fetches; not on the disk yet */
    uint64_t copying;   /* that copies into the store have yet to write */
    uint64_t releasing; /* evicted or removed, and still on the disk. Read it before `available`. */
    /* The disk */
    uint64_t available;
    uint64_t inodes, free_inodes; /* 0 inodes: the file system has no limit */
    enum replica_space_level level;
    /* For waiters */
    uint64_t progress; /* It rises whenever bytes arrive or are evicted. */
    uint64_t
        freeing_steps; /* It rises while a voter searches its history for data to free, and releases that. */
    bool is_returning; /* Files of drafts are about to leave the disk. */
    bool has_failed;   /* The store cannot be written. */
};

struct replica_space_claim {
    enum replica_space_class class;
    uint64_t disk_bytes, capacity_bytes; /* Either may be 0. */
};

/* What has to be freed for a claim. Releasing bytes count as free. */
uint64_t replica_space_lacking_disk(const struct replica_space *space, enum replica_space_class class,
                                    uint64_t bytes);
uint64_t replica_space_lacking_capacity(const struct replica_space *space, enum replica_space_class class,
                                        uint64_t bytes);
/* The same for a reservation, which must also leave what is promised to other fetches and to copies. */
uint64_t replica_space_lacking_to_reserve(const struct replica_space *space, uint64_t bytes);
/* The same for an eviction. That also covers inodes, and adds the headroom if the disk is the limit. */
uint64_t replica_space_lacking(const struct replica_space *space, const struct replica_space_claim *claim,
                               uint64_t headroom);
/* Whether a writer should return the releasing bytes to the disk before it writes. */
bool replica_space_should_reclaim(const struct replica_space *space, enum replica_space_class class,
                                  uint64_t bytes);

/* was_released: the reserve was released since the level was last computed. */
enum replica_space_level replica_space_next_level(const struct replica_space *space, bool was_released);
bool replica_space_can_make_reserve(const struct replica_space *space);

uint64_t replica_space_held(const struct replica_space *space);  /* stored and reserved */
uint64_t replica_space_spare(const struct replica_space *space); /* available above the floor */
/* The most that contents may take on the disk, and the same within the capacity. */
uint64_t replica_space_disk_limit(const struct replica_space *space);
uint64_t replica_space_limit(const struct replica_space *space);
/* Eviction frees this much more than the floor, so that writers seldom wait for it. */
uint64_t replica_space_headroom(const struct replica_space *space);
/* Cached data is evicted in the background down to this size. */
uint64_t replica_space_target(const struct replica_space *space);
bool replica_space_is_low_on_inodes(const struct replica_space *space);
bool replica_space_is_out_of_inodes(const struct replica_space *space);
/* Whether releasing bytes have to leave the disk before any claim can succeed. */
bool replica_space_needs_sync(const struct replica_space *space);

/* The smallest useful eviction: one chunk. */
#define REPLICA_SPACE_UNIT ((uint64_t)1 << 20)

#endif
