/* The backlog: the contents that a voter keeps by their bytes until verified locations cover them (replica/backlog.h).
 *
 * Every voter seeds and prunes its own backlog. The archiver uploads it, and so does any other voter whose backlog the
 * archiver does not take care of. */
#ifndef GOSSIP_SRC_BUCKET_BACKLOG_H
#define GOSSIP_SRC_BUCKET_BACKLOG_H

#include "bucket/bucket.h"

extern const struct bucket_part BUCKET_BACKLOG;

struct bucket_backlog_status {
    uint64_t contents, bytes; /* estimates of what no verified location covers */
    int code;                 /* of the last upload; 0: it succeeded, or there has been none */
    const char *reason;       /* borrowed until the next step; "" without a code */
};
/* All zero on a node without a seat. */
struct bucket_backlog_status bucket_backlog_status(const struct gossip_bucket *bucket,
                                                   const struct bucket_volume *volume);

/* Uploads the backlog at once, on any voter. It succeeds once applied locations cover every content that this voter keeps
 * for the commits which it had applied before the call. Later commits cannot postpone that indefinitely. It fails with the
 * reason of an upload that has failed. The callback is invoked in a later step. Errors: NOMEM. */
int bucket_backlog_drain(struct gossip_bucket *bucket, struct bucket_volume *volume, bucket_done_fn *done,
                         void *context);
/* The callback is not invoked. Does nothing if there is no such call. */
void bucket_backlog_cancel(struct bucket_volume *volume, const void *context);

#endif
