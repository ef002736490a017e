/* The audit log of a node (docs/guides/audit.md). One hash chain covers all audited volumes.
 *
 *   api/audit_call, mount/audited, mirror/server, peers ─▸ record ─▸ writer ─▸ segment, line
 *                                                                      │ the synced head
 *                            verify ◂── heads (at each voter) ◂──── anchor
 *
 * Each route records an access before it grants it, and refuses the access if that fails. This header is what the routes use, on
 * any thread. life.h is the shell's part. */
#ifndef NODE_AUDIT_AUDIT_H
#define NODE_AUDIT_AUDIT_H

#include "daemon/audit/line.h"
#include "replica/path.h"

struct node_audit;

enum audit_route {
    AUDIT_ROUTE_NODE,
    AUDIT_ROUTE_MOUNT,
    AUDIT_ROUTE_API,
    AUDIT_ROUTE_DASHBOARD,
    AUDIT_ROUTE_HUB,
    AUDIT_ROUTE_PEER,
    AUDIT_ROUTES
};

/* Whether any volume is audited. It takes no lock. audit may be NULL. */
bool audit_volumes_any(const struct node_audit *audit);
bool audit_volumes_has(struct node_audit *audit, const struct replica_id *volume);
/* Finds an audited volume by its name, among the deleted ones or among the others. */
bool audit_volumes_find(struct node_audit *audit, const char *name, size_t n, bool is_deleted,
                        struct replica_id *ret_volume);

/* A record in the making. The caller fills in the first part, begins it, adds fields (line.h), and ends it. */
struct audit_record {
    enum audit_route route;
    const char *event;
    const struct replica_id *volume; /* may be NULL */
    bool has_user;
    uint32_t uid, pid; /* pid 0: unknown */
    int error;         /* a code, if the access was refused or has failed */
    bool
        is_outcome; /* The attempt has a record, which would look like a success if this one were suppressed. */
    uint8_t
        source; /* Refusals are rate-limited for each uid and source, so that one caller does not hide another. */
    /* The access comes in many parts. A record that equals one of the last minute may be left out, unless it is that of a
 * first part. Unless it is a refusal, only the loop may write such a record. */
    bool is_repetitive, is_first_part;

    struct replica_buffer fields;
};

void audit_record_begin(struct node_audit *audit, struct audit_record *record);
/* Adds a path from the volume's root, given as a sub-path and a path below it. */
void audit_record_path(struct audit_record *record, const char *key, struct replica_path sub,
                       struct replica_path path);
/* In place of audit_record_begin: starts one more record in a batch, with the fields of `common`. All are written together. */
void audit_record_next(struct audit_record *batch, const struct audit_record *common);
/* Writes and frees the record. Errors: NOSPACE, IO, NOMEM; the caller must then refuse the access. */
int audit_record_end(struct node_audit *audit, struct audit_record *record);

/* Why records cannot be written, and what to do. */
#define AUDIT_PROBLEM_MAX 512
void audit_record_explain(struct node_audit *audit, char ret_text[AUDIT_PROBLEM_MAX]);

struct node;
extern const struct node_service NODE_AUDIT_SERVICE;
struct node_audit *node_get_audit(struct node *node);

#endif
