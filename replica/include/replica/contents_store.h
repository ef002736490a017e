/* contents_store: the implementation of replica/contents.h, on a disk (replica/disk.h) and the log kv. A node and the
 * simulator run the same code. It takes locks, but does no I/O of its own. docs/internals/storage-format.md has its records.
 *
 * A content has at most one data file of its *own*, with each chunk at its offset. A content of one chunk may lie in a
 * *pack* instead, with many others. A content is *whole* if all its stored chunks are in its own file; only then can it
 * be handed out as a descriptor.
 *
 * Every function may be called from any thread, and contents must come from this store. */
#ifndef REPLICA_CONTENTS_STORE_H
#define REPLICA_CONTENTS_STORE_H

#include "replica/contents.h"
#include "replica/disk.h"
#include "replica/kv.h"
#include "replica/space.h"

/* Contents up to this size are always in packs. Larger ones of a single chunk are in packs if they were fetched. */
#define REPLICA_CONTENTS_PACKED_MAX (64 * 1024)

/* A chunk that has arrived or was checked is read without another check for at most a day, and only until the store is closed. */
#define REPLICA_CONTENTS_TRUST_MS ((uint64_t)24 * 3600 * 1000)

struct replica_contents_options {
    struct replica_kv *log; /* borrowed, outlives the contents; records under prefix `C` belong to them */
    uint64_t capacity;      /* bytes of contents at most; 0: no limit but the floor */
    uint64_t kept_free;     /* bytes to leave free on the disk */
    bool is_cache;          /* The capacity does not refuse what is ingested; only the disk does. */
    const struct replica_space_reserve
        *reserve; /* for the disk of replica_contents_files_open; may be NULL */
    /* A content was found damaged at `where` and set aside: it is ABSENT from now on. Called on the thread that found
     * it; may be NULL. */
    void (*on_damage)(void *context, const struct replica_content_id *id, const char *where);
    void *context;
    uint64_t (*now_ms)(
        void); /* by which checks expire; it may be called on any thread. NULL: they never do. */
};

/* Called about every MiB with the bytes done so far. A result other than 0 cancels the work (CANCELLED). */
typedef int replica_progress(void *context, uint64_t bytes);

/* Opens a store and recovers it: chunks that arrived after the last sync or flush are verified. disk: borrowed, outlives
 * the contents. Destroying the contents writes nothing, so it is the same as a kill. Errors: IO, NOSPACE, CORRUPT,
 * NOMEM. */
int replica_contents_open(struct replica_disk *disk, const struct replica_contents_options *options,
                          struct replica_contents **ret_contents);

/* Makes the chunks of PARTIAL contents durable, and frees the memory of idle ones. Call it every few seconds, off the
 * path of commits: that bounds what the next start has to verify. Errors: as replica_contents_sync. */
int replica_contents_flush(struct replica_contents *contents);

/* Returns the space of evicted and removed chunks to the disk now, at the cost of a sync of the log. Errors: IO,
 * NOSPACE. */
int replica_contents_reclaim(struct replica_contents *contents);

struct replica_contents_status {
    uint64_t releasing; /* bytes that the next sync or reclaim returns to the disk */
    uint64_t missing;   /* contents whose files were gone at the start, with their directories */
    bool needs_flush;
    int failed; /* the error that the next sync will report, or 0 */
};
struct replica_contents_status replica_contents_status(struct replica_contents *contents);

/* The limits and accounts of the store. The caller adds what it knows of the disk. */
struct replica_space replica_contents_space(struct replica_contents *contents);

/* What is stored stays, even if that is more. */
void replica_contents_set_capacity(struct replica_contents *contents, uint64_t bytes);

/* Keeps a range from being evicted, and the content from being removed. The chunks need not be present yet. Errors:
 * NOMEM, IO. */
struct replica_contents_hold;
int replica_contents_hold(struct replica_contents *contents, const struct replica_content_id *id,
                          struct replica_range range, struct replica_contents_hold **ret_hold);
void replica_contents_unhold(struct replica_contents_hold **hold); /* *hold may be NULL */

/* Opens the own file of a whole content that is FILLED or COMPLETE, for reading; the handle of the disk is returned to
 * the caller. Nothing is read: the store checks only that the file has not changed since it was verified. Programs get their
 * descriptors from replica_contents_reader_fd.
 *
 * hands_out: the handle may outlive the call in any way, so the file is never punched again. Otherwise the caller must
 * hold the chunks that it reads.
 *
 * Errors: ABSENT, AGAIN (the content is not whole: gather it), STALE (the file was touched: gather verifies it), CORRUPT
 * (it is missing or has another size; the content is set aside), IO. */
int replica_contents_open_file(struct replica_contents *contents, const struct replica_content_id *id,
                               bool hands_out, int *ret_file);

/* Reads a FILLED or COMPLETE content through, and sets it aside if it is damaged. progress may be NULL. Errors: CORRUPT,
 * ABSENT, CANCELLED, IO, NOMEM. */
int replica_contents_verify(struct replica_contents *contents, const struct replica_content_id *id,
                            replica_progress *progress, void *context);
/* Makes a FILLED or COMPLETE content whole: its shared or packed chunks are copied to its own file. A content that is
 * whole already is verified. Errors: those of verify; NOSPACE. */
int replica_contents_gather(struct replica_contents *contents, const struct replica_content_id *id,
                            replica_progress *progress, void *context);
/* As replica_contents_gather, for a reader that waits. Shared chunks are stored twice during the copy, and eviction may be
 * unable to make space for that. So a cache only has to be within its capacity when the copy starts, and may exceed it
 * afterwards. The caller evicts the excess. */
int replica_contents_gather_on_demand(struct replica_contents *contents, const struct replica_content_id *id,
                                      replica_progress *progress, void *context);
/* The bytes that gathering would copy. */
uint64_t replica_contents_gather_bytes(struct replica_contents *contents,
                                       const struct replica_content_id *id);
/* The first content after `after` (NULL: of all) that is worth gathering in the background, because it shares little,
 * or keeps a file alive of which it needs little. Errors: NOTFOUND at the end. */
int replica_contents_gather_next(struct replica_contents *contents, const struct replica_content_id *after,
                                 struct replica_content_id *ret_id);

/* The bytes of a content that are not holes of whole chunks. Chunks whose ids are unknown count as data. */
uint64_t replica_contents_data_bytes(struct replica_contents *contents, const struct replica_content_id *id);
/* The sum of the checksums of a COMPLETE content's chunks, by which a reader can detect damage; 0: unknown. */
uint64_t replica_contents_checksum(struct replica_contents *contents, const struct replica_content_id *id);
/* What a chunk adds to its content's checksum: XXH3 with the chunk's index as seed, 0 for zeros. It detects accidental
 * damage ten times as fast as hashing does, and deliberate damage not at all. */
uint64_t replica_chunk_checksum(uint32_t index, const void *data, size_t n);

/* Checks that the files of a COMPLETE content exist and are long enough. Errors: ABSENT (not complete), CORRUPT (set
 * aside), IO. */
int replica_contents_glance(struct replica_contents *contents, const struct replica_content_id *id);
/* Whether the content was set aside, and has not been complete since. */
bool replica_contents_is_damaged(struct replica_contents *contents, const struct replica_content_id *id);
/* The content need not come back, so it no longer counts as damaged. */
void replica_contents_forget_damage(struct replica_contents *contents, const struct replica_content_id *id);

/* Asserts that the records, the totals and the files agree. It reads every record, and no other thread may use the
 * store. For tests and the simulator. */
void replica_contents_check_invariants(struct replica_contents *contents);

#endif
