/* The migration of contents from store formats 2, 3 and 4 (replica/contents_migrate.h).
 *
 *   migrate.c          the passes over the old records, and their commits
 *   migrate_content.c  the new records of one content
 *   migrate_file.c     the new names of files, and the removal of the old directories
 *
 * The store is not open yet, so there is one thread and no locking. */
#ifndef REPLICA_SRC_MIGRATE_H
#define REPLICA_SRC_MIGRATE_H

#include "data/store/store.h"
#include "replica/contents_migrate.h"

/* The old records. `Cd`, `Cm`, `Cp` and `Cr` have not changed. */
enum migrate_tag {
    MIGRATE_TAG_FILLED = 'f',
    MIGRATE_TAG_REMOVED = 'g',
    MIGRATE_TAG_KEPT = 'h',
    MIGRATE_TAG_COMPLETE = 'i',
    MIGRATE_TAG_PACK = 'k',
    MIGRATE_TAG_LENDERS = 'o',
    MIGRATE_TAG_CHECKSUM = 's',
    MIGRATE_TAG_TOTALS = 't',
    MIGRATE_TAG_BORROWER = 'u',
    MIGRATE_TAG_RENAMED = 'z', /* This one exists only during the migration. */
};

/* The value of `Ci`, `Cf`, `Cg` and `Ch`. */
struct migrate_place {
    enum { MIGRATE_UNKNOWN, MIGRATE_PACKED, MIGRATE_OWN, MIGRATE_BORROWS } kind;
    uint64_t pack, offset;    /* PACKED */
    uint64_t inode, mtime_ns; /* OWN, BORROWS */
    uint64_t stored;
};

/* The old name of a file. A pack's number stands in id.length. */
struct migrate_name {
    enum { MIGRATE_IN_PACKS = 'k', MIGRATE_IN_PARTIAL = 'p', MIGRATE_IN_WHOLE = 'w' } directory;
    struct replica_content_id id;
};

/* A file under its new name, while one content is converted. */
struct migrate_file {
    struct migrate_name name;
    struct store_file record; /* number 0: not opened */
    bool is_listed;           /* It has a `Cz` record, because other contents may use it. */
    bool is_changed;          /* That record has to be written. */
    /* That record's value: the number u64, and except in packs a bit for each chunk that record.bytes counts. */
    struct replica_buffer listing;
};

struct migration {
    struct store store;
    bool has_samples; /* The old store has `Cm` records for all its complete contents. */
    struct replica_migration progress;
    replica_migration_observer *observer;
    void *context;
    struct migrate_name *linked; /* the files that the batch gives new names, in the order of their numbers */
    size_t linked_n, linked_capacity;
};

static inline struct store_key migrate_key(enum migrate_tag tag, const struct replica_content_id *id)
{
    struct store_key key = {.n = 2, .bytes = {'C', (uint8_t)tag}};
    if (id != NULL)
        store_key_content(&key, id);
    return key;
}

/* migrate_content.c */
/* A malformed record gives UNKNOWN. Errors: NOTFOUND, and those of the kv. */
int migrate_content_place(struct migration *migration, enum migrate_tag tag,
                          const struct replica_content_id *id, struct migrate_place *ret_place);
/* Replaces a content's FILLED or COMPLETE record, if it has one. */
int migrate_content(struct migration *migration, enum migrate_tag tag, const struct replica_content_id *id);

/* migrate_file.c */
/* Finds a file that is listed. Close `file` whatever the result is. Errors: NOTFOUND. */
int migrate_file_find(struct migration *migration, const struct migrate_name *name,
                      struct migrate_file *file);
/* The same, but a file that is not listed gets its new name. lists: other contents may use it. Errors: NOTFOUND (it is
 * missing, or no regular file). */
int migrate_file_open(struct migration *migration, const struct migrate_name *name, bool lists,
                      struct migrate_file *file);
/* Counts a chunk of n bytes as used, unless another content has done so. */
void migrate_file_count(struct migration *migration, struct migrate_file *file, uint32_t chunk, uint32_t n);
void migrate_file_close(struct migration *migration, struct migrate_file *file);
/* Makes the new names of migration->linked durable. */
int migrate_file_sync_names(struct migration *migration);
/* Removes their old names. The batch must be durable. */
void migrate_file_unlink(struct migration *migration);
bool migrate_file_has_directories(struct migration *migration);
/* Removes the old directories with all that is left in them. All batches must be durable. */
void migrate_file_remove_directories(struct migration *migration);

#endif
