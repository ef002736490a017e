/* contents_reader: one content of a store (replica/contents_store.h), opened for many reads from any thread.
 *
 * A read checks the chunks that it touches, unless they have arrived or were checked within REPLICA_CONTENTS_TRUST_MS, and since the
 * store was opened. A whole content that needs no check is read straight from its file, and can be handed out as a descriptor.
 *
 * While a reader is open, its content is not removed. Its chunks can still be evicted, unless they are held. */
#ifndef REPLICA_CONTENTS_READER_H
#define REPLICA_CONTENTS_READER_H

#include "replica/contents.h"

struct replica_contents_reader;

/* The content may be absent; contents: borrowed, outlives the reader. Errors: NOMEM, IO. */
int replica_contents_reader_open(struct replica_contents *contents, const struct replica_content_id *id,
                                 struct replica_contents_reader **ret_reader);
void replica_contents_reader_close(struct replica_contents_reader **reader);

/* Nobody reads for a while: the content stays, and no file is open. */
void replica_contents_reader_rest(struct replica_contents_reader *reader);

const struct replica_content_id *replica_contents_reader_id(const struct replica_contents_reader *reader);

/* This tells a caller that keeps unverified bytes whether the copy from which it read them is still there. */
struct replica_contents_copy {
    bool is_unverified; /* The content is so large that reads do not always verify it. */
    uint64_t
        stamp; /* of a whole copy, which has another after any part was fetched again; 0: it is not whole */
    uint64_t evictions; /* in the whole store, since it was opened */
    uint64_t evicted;   /* `evictions` after the last one that may have taken a part of this content */
    uint64_t now_ms, trusted_until_ms; /* Bytes that are read now must not be kept for longer. */
};
/* id may be NULL, which stands for data that is not in the store. */
struct replica_contents_copy replica_contents_reader_copy(struct replica_contents *contents,
                                                          const struct replica_content_id *id);

/* Up to n bytes from offset; *ret_n < n only at the end. Errors: ABSENT (not all of the range is here: fetch
 * it), STALE (somebody touched the file: replica_contents_verify tells what became of it, then read
 * again), IO, NOMEM. */
int replica_contents_reader_read(struct replica_contents_reader *reader, void *data, size_t n,
                                 uint64_t offset, size_t *ret_n);

/* How many bytes of a whole content have to be checked before it is handed out. 0 for any other content. */
uint64_t replica_contents_reader_unchecked(struct replica_contents_reader *reader);
/* Checks about that many of them. Threads that check one content share the work. Errors as for reading. */
int replica_contents_reader_check(struct replica_contents_reader *reader, uint64_t bytes);
/* The same for those in a range. */
int replica_contents_reader_check_range(struct replica_contents_reader *reader, struct replica_range range);

/* Hands out a read-only descriptor of a whole content, returned to the caller. Errors as for
 * reading; AGAIN (check it first, or gather it if it is not whole); ABSENT also for a small content. */
int replica_contents_reader_fd(struct replica_contents_reader *reader, int *ret_fd);

/* The first data (or hole) at or behind offset, in whole chunks: at worst all is data.
 * *ret_offset is the length where there is none. offset is below the length. */
void replica_contents_reader_seek(struct replica_contents_reader *reader, uint64_t offset, bool data,
                                  uint64_t *ret_offset);

#endif
