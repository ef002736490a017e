/* early: decides which spans of the files that are being written leave this node before their commit (replica/span.h).
 *
 * A span stays if the commit would send less: because the volume has its chunks, or because the file has a good base and
 * travels as differences. Spans are examined one after the other, so the first ones decide about the base. */
#ifndef NODE_FILES_EARLY_H
#define NODE_FILES_EARLY_H

#include "daemon/shell/node_service.h"
#include "replica/stream.h"

struct node_early;

extern const struct node_service NODE_EARLY_SERVICE;

/* Call it before any draft is written. Errors: NOMEM. */
int node_early_new(struct node *node, struct node_early **ret_early);
/* No further job or request begins. early may be NULL, here and below. */
void node_early_stop(struct node_early *early);
void node_early_destroy(struct node_early **early);

/* Any thread: reports a span of an intake that will be put at `path` (copied) of the view. */
void node_early_report(struct node *node, const struct replica_id *view, struct replica_path path,
                       const struct replica_stream_notice *notice);

#endif
