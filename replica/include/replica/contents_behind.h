/* contents_behind: the shell's side of the write-behind buffer (replica/contents_buffer.h). The store has no threads, so the
 * shell lends it some. Any thread. */
#ifndef REPLICA_CONTENTS_BEHIND_H
#define REPLICA_CONTENTS_BEHIND_H

#include "replica/contents_buffer.h"

struct replica_behind_options {
    uint64_t limit;                    /* bytes of the buffer */
    uint64_t window;                   /* bytes that may be dirty until the disk's rate has been measured */
    uint64_t (*now_us)(void *context); /* a monotonic clock */
    /* While the disk is behind, this is called before each writeback, and may wait for a sync. It may be NULL. */
    void (*yield)(void *context, uint64_t most_us);
    void *context;
    bool is_in_memory;         /* The file system is a tmpfs, so chunks are neither paced nor buffered. */
    bool defers;               /* replica/contents_deferred.h */
    uint64_t prompt_bytes_max; /* Each sync takes this much written data without a deferral. */
};

/* Before this call and after the stop, every write waits for the disk. Chunks that are still buffered at the stop are never
 * written. */
void replica_contents_behind_start(struct replica_contents *contents,
                                   const struct replica_behind_options *options);
void replica_contents_behind_stop(struct replica_contents *contents);

/* Whether there is work. waits: the call returns false only after the stop. */
bool replica_contents_behind_is_due(struct replica_contents *contents, bool waits);

/* What the peer has to be told, as a WRITTEN event, or for a deferred content as a FLUSHED event. */
struct replica_written {
    struct replica_chunk_name chunk;
    int code;         /* After an error, the chunk is absent. */
    bool is_filled;   /* The content needs a sync now. */
    bool is_deferred; /* It is, or was until now. */
    uint64_t bytes;   /* of a deferred content, that were flushed since its last report */
};
/* Writes one buffered chunk, or waits for the writeback of one batch or slice. Returns true, and sets
 * *ret_written, if a write has failed, filled its content or emptied the buffer, or if a deferred content has
 * made progress. A failed writeback fails the next sync. */
bool replica_contents_behind_work(struct replica_contents *contents, struct replica_written *ret_written);

#endif
