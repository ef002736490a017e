/* contents_migrate: converts the contents of store formats 2, 3 and 4 to those of replica/contents_store.h, without copying
 * their data. docs/internals/storage-format.md, "Migration", describes the old records and the steps. */
#ifndef REPLICA_CONTENTS_MIGRATE_H
#define REPLICA_CONTENTS_MIGRATE_H

#include "replica/disk.h"
#include "replica/kv.h"

/* The amounts are numbers of contents. */
struct replica_migration {
    uint64_t total; /* the complete ones of the old store, and at least `done` */
    uint64_t done;  /* It includes earlier attempts, and contents that were only filled. */
    uint64_t lost;  /* complete ones that this attempt found missing or damaged, and marked as damaged */
    bool is_finished;
};

/* Called at the beginning of a migration, after each batch, and at its end. */
typedef void replica_migration_observer(void *context, const struct replica_migration *migration);

/* Converts whatever a store has of an older format, and does nothing otherwise. Call it before the store is opened. After an
 * error or a crash, the next call resumes. disk and log are borrowed; observer may be NULL. Errors: IO, NOSPACE, CORRUPT,
 * NOMEM. */
int replica_contents_migrate(struct replica_disk *disk, struct replica_kv *log,
                             replica_migration_observer *observer, void *context);

#endif
