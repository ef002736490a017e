/* watch: volume.watch, a long poll for the changes after a cursor.
 *
 * The node keeps nothing between calls, so a slow client costs nothing and a cursor survives a restart. The changes come from
 * the first of these sources that can tell them:
 *
 *   the log        commit by commit
 *   a comparison   the net changes: for a tag, where the log has been truncated or replaced by an image, and for a commit
 *                  whose op list is not local or changes a file with hard links
 *   a gap          The state at the cursor is gone too, so the client has to list the files again.
 *
 *   watch.c  the call, and its wait      watch_cursor.c  the text of a cursor      watch_page.c  one reply's changes */
#ifndef NODE_API_WATCH_H
#define NODE_API_WATCH_H

#include "services/api/span.h"

struct watch_cursor {
    uint64_t origin;          /* a hash of the store, the volume, the tag and the path */
    struct api_span_end at;   /* All changes up to here were delivered. */
    uint64_t ops;             /* So were this many ops of the next commit, … */
    struct api_span_end to;   /* … or, unless its apply_seq is 0, the differences to this state … */
    struct api_path position; /* … up to this path. */
};

/* Appends the cursor as one string. */
void watch_cursor_pack(struct replica_buffer *value, const struct watch_cursor *cursor);
/* Errors: INVALID. */
int watch_cursor_parse(const char *text, size_t n, struct watch_cursor *ret_cursor);

/* The changes of one reply. Starts zeroed. */
struct watch_page {
    struct watch_cursor cursor; /* advances as changes are added */
    struct api_span span;
    struct replica_buffer records; /* of the commits after the cursor, each as a MessagePack bin */
    struct replica_contents *contents;
    bool can_compare; /* The state at the cursor is still whole. */
    bool is_gap;
    struct api_pack changes;
};

/* On the loop: reads what the worker needs to advance the cursor towards `newest`. Errors: CORRUPT, IO, NOMEM. */
int watch_page_prepare(const struct api_call *call, struct watch_page *page,
                       const struct replica_volume *volume, const struct api_span_end *newest);
/* On a worker: adds changes and advances the cursor, or sets is_gap. Errors: those of api_span_compare but AGAIN. */
int watch_page_fill(const struct api_call *call, struct watch_page *page);
void watch_page_close(struct watch_page *page);

#endif
