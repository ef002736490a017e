/* Anchoring: a node sends the synced head of its audit log to each member of the control log ("voter" here), and repeats it until
 * that voter has it on disk. The voters need not agree, because the verifier compares the log with each of them. Loop only. */
#ifndef NODE_AUDIT_ANCHOR_H
#define NODE_AUDIT_ANCHOR_H

#include "daemon/audit/message.h"
#include "daemon/shell/node.h"
#include "gossip/rpc.h"

#define NODE_MODULE_AUDIT 68

struct audit_anchor_options {
    struct node *node;
    struct replica_id store;
    struct replica_kv *log; /* borrowed; only read */
    /* Writes update->log, and lets the update's durable sends leave after the sync. */
    void (*apply)(struct node *node, struct gossip_update *update);
};

struct audit_anchor;

/* Returns NULL without memory. */
struct audit_anchor *audit_anchor_new(const struct audit_anchor_options *options);
void audit_anchor_destroy(struct audit_anchor **anchor);

void audit_anchor_tick(struct audit_anchor *anchor);
void audit_anchor_receive(struct audit_anchor *anchor, const struct gossip_message *received);

/* Sends the head to the voters that lack it. New heads are rate-limited, except after audit_anchor_hurry. */
void audit_anchor_publish(struct audit_anchor *anchor, const struct audit_head *head);
void audit_anchor_hurry(struct audit_anchor *anchor);
/* The highest record that a majority of the voters has confirmed since this node started. */
uint64_t audit_anchor_confirmed(const struct audit_anchor *anchor);

/* Starts zeroed, and is borrowed until audit_anchor_cancel. */
struct audit_question {
    struct replica_id voter;
    struct audit_message message;
    void (*on_answer)(void *context, const uint8_t *map,
                      size_t n); /* called at most once, and never from within audit_anchor_ask */
    void *context;
    struct gossip_rpc_call call; /* private */
};
/* A node with a scoped credential may ask only for its own heads. */
bool audit_anchor_may_ask(const struct gossip_principal *from, const struct audit_message *message);
/* Sends the question, and repeats it until it is answered. Errors: NOMEM. */
int audit_anchor_ask(struct audit_anchor *anchor, struct audit_question *question);
/* Has no effect on a question that is not waiting. */
void audit_anchor_cancel(struct audit_question *question);

#endif
