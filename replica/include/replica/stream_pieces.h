/* stream_pieces: reads of spans (replica/span.h) for a caller that has their bytes verified in another way. Any thread. */
#ifndef REPLICA_STREAM_PIECES_H
#define REPLICA_STREAM_PIECES_H

#include "replica/span.h"

/* Reads a part of one chunk of a span. False: use replica_contents_read, which also names the error. */
bool replica_stream_pieces_read_unverified(struct replica_contents *contents,
                                           const struct replica_content_id *id, uint64_t offset, void *data,
                                           size_t n);

#endif
