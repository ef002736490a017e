/* readers: reads a content and its base for the coder, without hashing. A zeroed struct with `contents` is ready. One thread. */
#ifndef NODE_DIFFERENCE_READERS_H
#define NODE_DIFFERENCE_READERS_H

#include "replica/contents_reader.h"

struct difference_readers {
    struct replica_contents *contents;
    struct replica_contents_reader *open[2]; /* the last used first */
    /* A chunk that is read from memory, because the store does not have it. NULL: there is none. */
    const uint8_t *chunk;
    const struct replica_content_id *chunk_of;
    /* The last chunk of a derived base, which is what an append needs. */
    struct replica_buffer tail;
    struct replica_content_id tail_of;
};

/* The `read` of struct replica_difference_chunk; the context is the readers. */
int difference_readers_read(void *context, const struct replica_content_id *id, uint64_t offset, void *data,
                            size_t n);
void difference_readers_close(struct difference_readers *readers);

#endif
