/* Every problem that a node can have. The order is that of the list: errors first, and causes before their symptoms.
 * docs/reference/monitoring.md has a row for each. */
#ifndef NODE_HEALTH_CODES_H
#define NODE_HEALTH_CODES_H

/* The enum's suffix, the code that users see, the severity, and the check of `remora doctor` that shows it. */
#define HEALTH_CODE_MAP(X)                                                                                   \
    X(FILES_HIDDEN, "files_hidden", ERROR, "mounts")                                                         \
    X(EXCLUDED, "excluded", ERROR, "join")                                                                   \
    X(NOT_JOINED, "not_joined", ERROR, "cluster")                                                            \
    X(CONTROL_NO_QUORUM, "control_no_quorum", ERROR, "cluster")                                              \
    X(NO_QUORUM, "no_quorum", ERROR, "voters")                                                               \
    X(WRITES_FAIL, "writes_fail", ERROR, "writes")                                                           \
    X(READS_FAIL, "reads_fail", ERROR, "reads")                                                              \
    X(AUDIT_FAILS, "audit_fails", ERROR, "audit")                                                            \
    X(NODE_FULL, "node_full", ERROR, "room")                                                                 \
    X(STORAGE_FAILED, "storage_failed", ERROR, "stores")                                                     \
    X(STORAGE_FULL, "storage_full", ERROR, "stores")                                                         \
    X(STORAGE_UNREACHABLE, "storage_unreachable", ERROR, "stores")                                           \
    X(HISTORY_DIVERGED, "history_diverged", ERROR, "history")                                                \
    X(HISTORY_LOST, "history_lost", ERROR, "history")                                                        \
    X(BUCKET_LOST_DATA, "bucket_lost_data", ERROR, "buckets")                                                \
    X(BUCKET_FAILS, "bucket_fails", ERROR, "buckets")                                                        \
    X(BUCKET_UNREACHABLE, "bucket_unreachable", ERROR, "buckets")                                            \
    X(MOUNT_AT_QUOTA, "mount_at_quota", ERROR, "quota")                                                      \
    X(COMMIT_FAILS, "commit_fails", ERROR, "commits")                                                        \
    X(MOUNT_MISSING, "mount_missing", ERROR, "mounts")                                                       \
    X(FOLLOW_STALLED, "follow_stalled", ERROR, "following")                                                  \
    X(PINS_DO_NOT_FIT, "pins_do_not_fit", ERROR, "pins")                                                     \
    X(POOL_PIN_FAILS, "pool_pin_fails", WARNING, "pins")                                                     \
    X(STORAGE_OFFLINE, "storage_offline", WARNING, "voters")                                                 \
    X(NO_LEADER, "no_leader", WARNING, "cluster")                                                            \
    X(CREDENTIAL_EXPIRES, "credential_expires", WARNING, "key")                                              \
    X(VOLUME_AT_QUOTA, "volume_at_quota", WARNING, "quota")                                                  \
    X(CHANGES_LEFT, "changes_left", WARNING, "unpublished")                                                  \
    X(DATA_DAMAGED, "data_damaged", WARNING, "contents")                                                     \
    X(BUCKET_FENCED, "bucket_fenced", WARNING, "buckets")                                                    \
    X(BUCKET_LAGS, "bucket_lags", WARNING, "buckets")                                                        \
    X(BUCKET_REQUEST_FAILED, "bucket_request_failed", WARNING, "buckets")                                    \
    X(AUDIT_TAMPERED, "audit_tampered", WARNING, "audit")                                                    \
    X(AUDIT_NEAR_LIMIT, "audit_near_limit", WARNING, "audit")                                                \
    X(TRANSFERS_STALLED, "transfers_stalled", WARNING, "transfers")

enum health_code {
#define X(suffix, name, severity, check) HEALTH_##suffix,
    HEALTH_CODE_MAP(X)
#undef X
        HEALTH_CODES
};

enum health_severity {
    HEALTH_ERROR,   /* Something fails now, or data is lost. */
    HEALTH_WARNING, /* The node works, but something is at risk. */
};

struct health_kind {
    const char *name;
    enum health_severity severity;
    const char *check;
};

extern const struct health_kind HEALTH_KINDS[HEALTH_CODES];

#endif
