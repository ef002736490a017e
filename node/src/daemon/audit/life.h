/* The audit log as a service of the node: its start and end, its periodic work, and the events that no route records. Loop thread
 * only, unless stated. */
#ifndef NODE_AUDIT_LIFE_H
#define NODE_AUDIT_LIFE_H

#include "backends/credential/revoked.h"
#include "daemon/audit/anchor.h"
#include "daemon/audit/audit.h"
#include "daemon/audit/writer.h"
#include "gossip/access.h"

/* The node has its keys and its store. Errors: NOMEM. */
int audit_life_new(const struct audit_anchor_options *options, struct node_audit **ret_audit);
/* Syncs the log in the background, and then sends its head to the voters without delay. */
void audit_life_flush(struct node_audit *audit);
/* Joins the sync thread. The loop must run once more before audit_life_destroy. Both accept NULL. */
void audit_life_stop(struct node_audit *audit);
void audit_life_destroy(struct node_audit **audit);

const char *audit_life_directory(const struct node_audit *audit);
struct audit_writer_status audit_life_status(struct node_audit *audit);
struct audit_anchor *audit_life_anchor(const struct node_audit *audit);

/* Follows the registry. To be called after each step, before its answers leave. Errors: NOMEM. */
int audit_volumes_refresh(struct node_audit *audit);

/* The peer's gossip_auditor_fn, whose context is the node_audit. */
int audit_peers_admit(void *context, const struct gossip_volume *volume, const struct gossip_access *access);
/* The transport has refused a hello. Any thread. */
void audit_peers_refused(struct node_audit *audit, const struct node_hello *hello, const char *address,
                         const char *reason);

/* The node has read its key file. */
void audit_events_keys(struct node_audit *audit);
void audit_events_revoked(struct node_audit *audit, const struct node_revocation *revocation);
void audit_events_dashboard_refused(struct node_audit *audit, const char *reason);
/* A commit of a local view has succeeded with this answer (gossip/quorum.h). */
void audit_events_committed(struct node_audit *audit, const struct replica_id *view, const uint8_t *result,
                            size_t n);

#endif
