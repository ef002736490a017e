/* node_wipe: destroys what was deleted from this node's store, on a thread of its own (store/wipe.h). Loop only. */
#ifndef NODE_SHELL_NODE_WIPE_H
#define NODE_SHELL_NODE_WIPE_H

#include "replica/ids.h"
#include "replica/kv.h"
#include "replica/path.h"

struct node;

struct node_wipe_request {
    /* Whether the lost drafts of that path leave the quarantine. It is called before node_wipe_start returns, and may be NULL. */
    bool (*is_purged)(void *context, const struct replica_id *volume, struct replica_path path);
    /* With code 0, no file of the store has anything that was deleted or overwritten before the start. After an error, which
     * is logged, start again later. It is not called once the node is ending. */
    void (*done)(void *context, int code);
    void *context;
};

/* request is copied. If the wipe cannot start, `done` is called at once; with BUSY if another one is running. */
void node_wipe_start(struct node *node, const struct node_wipe_request *request);
/* Cancels the running wipe, and waits for its thread. */
void node_wipe_stop(struct node *node);

/* Records which file a draft in the quarantine belonged to. path is relative to the volume's root. */
void node_wipe_label_draft(struct replica_kv_batch *log, uint64_t draft, const struct replica_id *volume,
                           struct replica_path path);

#endif
