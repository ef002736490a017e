/* How the shell reaches the parts above it, which it does not know by name.
 *
 * An *assembly* (node/src/assembly.c) creates and destroys the services at fixed stages of the node's start and end. A *service*
 * is an object with a table of hooks, through which it follows the node while it exists. */
#ifndef NODE_NODE_SERVICE_H
#define NODE_NODE_SERVICE_H

#include "daemon/shell/node.h"
#include "gossip/access.h"

#define NODE_SERVICES_MAX 16
#define NODE_DAMAGED_MAX  256 /* contents in one call of `damaged` */

/* The stages of a start, in order. Each is named after what the shell has just set up. */
enum node_start_stage {
    NODE_START_KEYS,  /* The loop exists too, but no thread does. */
    NODE_START_PORTS, /* Services take their ports here, so that a conflict leaves no new store behind. */
    NODE_START_STORE, /* The transport does not deliver messages yet. */
    NODE_START_PEER,  /* The workers exist too. The peer has not made a step yet. */
    NODE_START_MAP,   /* The map has caught up with the log, and the loop is about to run. */
};

/* The stages of an end, in order. Each is named after what has just ended. All of them also follow a failed start. */
enum node_end_stage {
    NODE_END_STEPS, /* Services stop their threads here. The workers still run, and the loop will run once more. */
    NODE_END_THREADS,  /* Services cancel the requests whose answers they no longer want. */
    NODE_END_REQUESTS, /* The peer, the store and the loop still exist. */
};

struct node_assembly {
    size_t size; /* of `parts`, which the node allocates as zeros and owns */
    int (*start)(struct node *node, void *parts, enum node_start_stage stage, char **ret_message);
    void (*end)(void *parts, enum node_end_stage stage);
};

/* A range of a draft whose unchanged bytes have to come from other nodes. */
struct node_draft_fetch {
    struct replica_id view, volume;
    uint64_t draft, offset, n;
    bool is_exact;                         /* Nothing after the range is prefetched. */
    void (*done)(void *context, int code); /* Called once, later, and possibly within a step. */
    void *context;
};

/* Every hook may be NULL. Hooks run on the loop unless stated, in the order of registration, and borrow their arguments. Only
 * one service may have a hook that is marked as exclusive. */
struct node_service {
    void (*tick)(void *self); /* once a second */
    void (*write_metrics)(void *self, struct replica_buffer *page);

    /* Other nodes */
    uint8_t module; /* of the messages for `receive` */
    void (*receive)(void *self, const struct gossip_message *message);
    /* Any thread. Returns true if the piece belongs to the service, and not into the store. */
    bool (*take_piece)(void *self, const struct gossip_principal *from,
                       const uint8_t head[NODE_PIECE_HEAD_SIZE], size_t n);
    /* Any thread. */
    void (*hello_refused)(void *self, const struct node_hello *hello, const char *address,
                          const char *reason);
    void (*keys_changed)(void *self);
    /* Exclusive. The peer's auditor; the service must exist from NODE_START_STORE on. */
    int (*admit)(void *self, const struct gossip_volume *volume, const struct gossip_access *access);

    /* Each step, in this order. Its sends and answers leave afterwards. */
    void (*report_reads)(void *self, struct gossip_peer *peer);
    int (*stepped)(void *self, int code); /* Returns the step's code, or an error of its own. */
    void (*before_write)(void *self, struct replica_kv_batch *log);
    void (*after_write)(void *self,
                        const struct replica_kv_batch *log); /* log is NULL if the write has failed. */

    /* The store has set these contents aside. Earlier reads of them may have returned wrong bytes. */
    void (*damaged)(void *self, const struct replica_content_id *contents, size_t n);

    /* Commits and reloads */
    /* Returns the user who made the view's changes, or `fallback`. */
    uint32_t (*take_writer)(void *self, const struct replica_id *view, uint32_t fallback);
    /* Exclusive. Returns true if the view's commit has to wait until the service calls `done`. */
    bool (*flush)(void *self, const struct replica_id *view, void (*done)(void *context), void *context);
    /* Exclusive. If `merges_files`, a commit of the whole view leaves out the files whose data another node has changed too.
     * It is answered when `commit_rest` has called `done`, which may happen at once. A publication spares the files
     * that are being saved, and a commit does not. */
    bool (*merges_files)(void *self, const struct replica_id *view);
    void (*commit_rest)(void *self, const struct replica_id *view, bool spares_saves,
                        void (*done)(void *context, int code), void *context);
    void (*committed)(void *self, const struct replica_id *view, const uint8_t *result, size_t n);
    /* Returns true if the service will answer the request, by node_request_answer. */
    bool (*take_reload)(void *self, const struct gossip_peer_request *request);

    /* Drafts */
    void (*list_open_drafts)(void *self, struct replica_buffer *numbers); /* Appends a uint64_t for each. */
    bool (*fetch_draft)(void *self,
                        const struct node_draft_fetch *fetch); /* Returns true if the fetch has begun. */
    void (*settled)(void *self, const struct replica_id *view, uint64_t draft,
                    const struct replica_blob *blob, const int64_t *mtime_ns);

    /* The grace period before a shutdown (node_grace.h) */
    bool (*is_in_use)(void *self);  /* Whether a program may still save something through the service. */
    void (*commit_now)(void *self); /* Starts the background commits ahead of their time. */

    /* A graceful shutdown (node_shutdown.c), in this order */
    void (*stop_accepting)(void *self);
    /* Exclusive. Calls `done` once the views have all that programs wrote. keeps: the next node takes the mounts over. */
    void (*drain)(void *self, bool keeps, void (*done)(void *context), void *context);
    bool (*keeps_view)(void *self, const struct replica_id *view); /* It is also asked while the node runs. */
    /* The next three are called only if the mounts are kept. */
    bool (*defers_commit)(void *self, const struct replica_id *view);
    bool (*close_client_files)(void *self); /* Polled until it returns true. */
    void (*write_back)(void *self, void (*done)(void *context), void *context); /* Exclusive. */
    void (*leave)(void *self); /* The last chance to send messages. */

    /* In place of a shutdown: another node replaces this one in the same process. code: the store's failure, or 0. */
    void (*reopening)(void *self, int code);
};

/* Only before the node has threads. self_at is the address of the pointer to the service's object, and stays borrowed. The
 * hooks are called whenever that pointer is not NULL. */
void node_service_register(struct node *node, const struct node_service *service, const void *self_at);
/* The object of a service, or NULL. Any thread that the object outlives. */
void *node_service_find(const struct node *node, const struct node_service *service);
/* Whether a service answers true to that hook, which means that the view is mounted. */
bool node_service_keeps_view(const struct node *node, const struct replica_id *view);

#endif
