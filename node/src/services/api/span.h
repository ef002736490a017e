/* span: the differences between two states of a volume, or of a tag, that no view has to show. The loop prepares a span, and
 * a worker compares it. */
#ifndef NODE_API_SPAN_H
#define NODE_API_SPAN_H

#include "replica/tree.h"
#include "services/api/call.h"

/* A tag's tree, or the volume's own tree, after a commit. */
struct api_span_end {
    uint64_t apply_seq;
    struct replica_id tree; /* of a tag; zero: the tag does not exist */
};

/* Starts zeroed. */
struct api_span {
    struct api_span_end before, after;
    bool is_tag;
    struct api_path path;     /* Only this path and what lies below it is compared. */
    struct api_path position; /* The comparison starts after this path, and sets it when it stops early. */
    struct replica_view_picture *picture;
    /* If this is set, both are pictures of views, and what they show is compared in place of the ends. */
    struct replica_view_picture *picture_before;
};

/* Takes a picture of the volume, which stays valid whatever is swept afterwards. Errors: NOMEM. */
int api_span_open(const struct api_call *call, const struct replica_id *volume, struct api_span *span);
void api_span_close(struct api_span *span);

/* On a worker. Visits the differences, with paths relative to span->path, until `is_full` returns true. A few more may follow.
 * Errors: AGAIN (it has stopped at span->position), CANCELLED (the client has gone), those of replica_tree_compare_step. */
int api_span_compare(const struct api_call *call, struct api_span *span, replica_tree_visit_fn visit,
                     bool (*is_full)(void *context), void *context);

/* Errors: those of replica_tag_find but NOTFOUND. */
int api_span_find_tag(const struct replica_volume *volume, const char *tag, uint64_t apply_seq,
                      struct api_span_end *ret_end);

#endif
