/* The state that the files of this folder share. */
#ifndef NODE_AUDIT_INSIDE_H
#define NODE_AUDIT_INSIDE_H

#include "daemon/audit/audit.h"
#include "daemon/audit/life.h"
#include "gossip/changes.h"
#include "replica/user.h"

#include <pthread.h>
#include <sodium.h>

#define AUDIT_RECENT_SLOTS 4096 /* A collision only repeats a record. */
#define AUDIT_CALLER_SLOTS 16
#define AUDIT_USER_SLOTS   64

struct audit_volume {
    struct replica_id id;
    char name[GOSSIP_VOLUME_NAME_MAX + 1];
    bool is_deleted;
    uint64_t index; /* of its last change in the control log */
};

struct node_audit {
    struct node *node;
    struct replica_id store;
    char *directory;
    struct audit_writer *writer;
    uint8_t recent_key[crypto_shorthash_KEYBYTES];

    /* Loop only. */
    struct audit_anchor *anchor;
    struct node_workers *syncer; /* NULL until the log is used */
    struct node_job sync;
    bool is_syncing, is_stopped;
    uint64_t registry_index;
    struct gossip_changes changes;

    pthread_mutex_t lock;           /* for the following */
    struct replica_buffer identity; /* the fields "node" and "credential" */
    struct audit_volume *volumes;   /* ordered by id; only the loop changes them */
    atomic_size_t volumes_n;
    size_t volumes_capacity;
    uint64_t refusals[AUDIT_ROUTES][AUDIT_CALLER_SLOTS], suppressed[AUDIT_ROUTES]; /* in this tick */
    struct replica_user users[AUDIT_USER_SLOTS]; /* looked up in this tick */
    struct audit_recent {
        uint64_t hash, until_ms;
    } recent[AUDIT_RECENT_SLOTS];
};

/* volumes.c. The caller holds the lock, or is the loop. Returns NULL if the volume is not audited. */
struct audit_volume *audit_volumes_peek(const struct node_audit *audit, const struct replica_id *id);
/* record.c */
void audit_record_tick(struct node_audit *audit);

#endif
