/* cache: the eviction policy. It orders cached data by use and names the next victim; retention/evict.c evicts it. The
 * module works in memory only, on the peer's thread. docs/reference/caching.md describes the behavior for users.
 *
 * The unit is a *segment*: an aligned range of chunks of one content. Time is a *clock* that counts the bytes read.
 * Reads of a segment that follow each other closely are one *use*. Each tracked segment is in one list:
 *
 *   arrival ─▸ UNREAD ──first read──▸ FRESH ──overflow──▸ REJECTED, ONCE or REUSED, as admission decided
 *                 └──never read──▸ ONCE            any list ──another use──▸ REUSED
 *
 * Victims come from REJECTED, then ONCE, then REUSED, so a scan cannot displace reused data. A victim that cannot be
 * evicted is parked in BUSY, KEPT or PINNED. In a cache group, the segments of other members enter FOREIGN, which goes first.
 *
 * Up to here this is 2Q (Johnson and Shasha, 1994). In shuffled epochs over more data than fits, 2Q, S3-FIFO, SIEVE
 * and LRU all evict the data that is needed soonest, and keeping any fixed subset is better. So admission rejects new
 * data while the oldest entries of a list still get hits (cache.c). */
#ifndef GOSSIP_SRC_CACHE_H
#define GOSSIP_SRC_CACHE_H

#include "replica/contents.h"

/* Above this number, the coldest segments are no longer tracked. That bounds the memory to about 110 MiB. */
#define CACHE_ENTRIES_MAX        ((uint32_t)1 << 20)
#define CACHE_SEGMENT_CHUNKS_MAX 64

enum cache_list {
    CACHE_UNREAD,   /* It has arrived, and its reader is expected. */
    CACHE_FRESH,    /* Its first use may still be going on. */
    CACHE_FOREIGN,  /* Another member of the cache group keeps it. */
    CACHE_REJECTED, /* It is worth less than the other data. The newest entry is evicted first. */
    CACHE_ONCE,
    CACHE_REUSED,
    CACHE_BUSY, /* It was being read or fetched when its turn came. */
    CACHE_KEPT, /* It was uncommitted or unreferenced when its turn came. */
    CACHE_PINNED,
    CACHE_LISTS_N
};

struct cache_segment {
    struct replica_content_id content;
    uint32_t first; /* a chunk index; a multiple of cache_segment_chunks */
    uint32_t bytes; /* stored, approximately; not part of the key */
};

struct cache_entry {
    struct cache_segment segment;
    uint64_t used, previous;      /* the clock at the start of its last two uses; 0: unknown */
    uint32_t older, newer, chain; /* indexes of entries; 0: none */
    uint16_t touched_s;           /* the time of its last read; it wraps */
    uint8_t list;
    unsigned home : 3; /* the list that it enters from FRESH, or when it is unparked */
    unsigned is_warm : 1;
    unsigned is_foreign : 1; /* Another node of the cache group keeps it. */
    unsigned is_unread : 1;  /* `used` is the time of its arrival. */
};

struct cache_queue {
    uint32_t oldest, newest, n;
    uint64_t bytes;
};

/* A hash table and the lists, linked by indexes to keep the entries small. */
struct cache_table {
    struct cache_entry *entries; /* Index 0 is unused. */
    uint32_t *buckets;           /* `capacity` of them */
    uint32_t capacity, end, free, n;
    uint64_t seed;
    struct cache_queue lists[CACHE_LISTS_N];
};

/* The last two uses of evicted segments, in a set-associative table. */
struct cache_ghosts {
    struct cache_ghost *slots;
    uint32_t sets;
};

/* A Bloom filter of the segments that were in REUSED before the last restart. */
struct cache_filter {
    uint8_t *bits;
    size_t size;
    unsigned shift;
};

/* Evidence that the oldest entries of a list still get hits. */
struct cache_demand {
    uint64_t credit; /* bytes of new data that may still be rejected for the list's sake */
    uint64_t hit;    /* the clock at the last such hit */
};

struct cache {
    struct cache_table table;
    struct cache_ghosts ghosts;
    struct cache_filter filter;
    struct cache_demand demand[CACHE_LISTS_N]; /* of ONCE and REUSED */
    uint64_t size;
    unsigned shift; /* A segment has 1 << shift chunks. */
    uint32_t entries_max;
    uint64_t clock, read_start; /* the clock after and before the current read */
    uint64_t now_ms;
    uint64_t idle_before, mark,
        mark_ms;         /* Entries used before idle_before are idle; `mark` is its next value. */
    bool has_foreign;    /* A foreign segment has arrived, so the node is in a cache group. */
    uint64_t promotions; /* entries that have entered REUSED */
    uint64_t overflows;  /* segments that were left untracked for lack of memory */
};

/* cache.c */

/* size: the cache's size in bytes. It sets the size of segments, up to chunks_max (a power of two, at most
 * CACHE_SEGMENT_CHUNKS_MAX). seed: for the hash table. */
void cache_init(struct cache *cache, uint64_t size, uint32_t chunks_max, uint64_t seed);
void cache_close(struct cache *cache);
void cache_resize(struct cache *cache, uint64_t size);
void cache_set_time(struct cache *cache, uint64_t now_ms);
uint32_t cache_segment_chunks(const struct cache *cache);

/* segment->bytes more bytes of the segment were stored. */
void cache_arrive(struct cache *cache, const struct cache_segment *segment, bool is_foreign);
/* Tracks a stored segment whose history is unknown, unless it is tracked already. */
void cache_adopt(struct cache *cache, const struct cache_segment *segment, bool is_foreign);
/* Treats a segment as reused, whether it is stored yet or not. */
void cache_warm(struct cache *cache, const struct cache_segment *segment);
/* Makes a tracked segment the next victim among the node's own data. */
void cache_reject(struct cache *cache, const struct cache_segment *segment);
/* Starts a read of so many bytes. cache_use follows for each stored segment that the read covers. */
void cache_begin_read(struct cache *cache, uint64_t bytes);
/* is_continued: the read starts inside the segment, not at its first byte. */
void cache_use(struct cache *cache, const struct cache_segment *segment, bool is_continued, bool is_foreign);

/* How valuable a victim may be. Each level includes the levels before it. */
enum cache_reach {
    CACHE_REACH_PREFETCH, /* what new data may displace */
    CACHE_REACH_ONCE,     /* data that was not reused */
    CACHE_REACH_REUSED,
    CACHE_REACH_ALL, /* also data that is being read, or is about to be */
};
/* The reach of a prefetch. incoming: its bytes, and those of all other data that has not arrived yet. */
enum cache_reach cache_prefetch_reach(const struct cache *cache, uint64_t incoming);
/* The entry to evict next; NULL if there is none. The caller removes or parks it. As every pointer to an entry, the
 * result is valid until a segment is added. */
struct cache_entry *cache_victim(struct cache *cache, enum cache_reach reach);
/* The segment is not stored any more. Its uses are remembered for a while. */
void cache_remove(struct cache *cache, struct cache_entry *entry);
/* Moves an entry to the end of BUSY, KEPT or PINNED, and back. */
void cache_park(struct cache *cache, struct cache_entry *entry, enum cache_list list);
void cache_unpark(struct cache *cache, struct cache_entry *entry);

/* cache_table.c */

uint64_t cache_table_hash(const struct cache_segment *segment, uint64_t seed);
void cache_table_close(struct cache_table *table);
/* These return NULL if there is no such entry. */
struct cache_entry *cache_table_find(const struct cache_table *table, const struct cache_segment *segment);
struct cache_entry *cache_table_oldest(const struct cache_table *table, enum cache_list list);
struct cache_entry *cache_table_newest(const struct cache_table *table, enum cache_list list);
/* Adds a segment as the newest entry of a list. Returns NULL if there is no memory. */
struct cache_entry *cache_table_add(struct cache_table *table, const struct cache_segment *segment,
                                    enum cache_list list);
void cache_table_remove(struct cache_table *table, struct cache_entry *entry);
/* Makes an entry the newest of a list, or the oldest. */
void cache_table_append(struct cache_table *table, struct cache_entry *entry, enum cache_list list);
void cache_table_prepend(struct cache_table *table, struct cache_entry *entry, enum cache_list list);
void cache_table_set_bytes(struct cache_table *table, struct cache_entry *entry, uint32_t bytes);
/* Visits every entry: for tests. */
void cache_table_check_invariants(const struct cache_table *table);

/* cache_ghost.c */

void cache_ghost_add(struct cache *cache, const struct cache_entry *entry);
/* Sets the entry's `used` and `previous` to what is remembered of its segment, or to 0. */
void cache_ghost_recall(const struct cache *cache, struct cache_entry *entry);

/* cache_filter.c */

/* Appends a record of the reused segments to `record`. */
void cache_filter_save(const struct cache *cache, struct replica_buffer *record);
/* Loads such a record (borrowed). It is only a hint, so an invalid record is ignored. */
void cache_filter_load(struct cache *cache, const uint8_t *record, size_t size);
bool cache_filter_has(const struct cache *cache, const struct cache_segment *segment);
void cache_filter_close(struct cache *cache);

#endif
