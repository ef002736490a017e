/* journal: an append-only log in shared memory, which outlives the process that writes it.
 *
 * An append is a copy into a mapping, and a commit is one store of the new length. A process that is killed at any
 * instruction therefore leaves exactly the records up to its last commit.
 *
 * A journal has two memory files. One is current, and the other has no records except during a rewrite, which replaces all
 * records atomically. Nothing is synced, because a mount does not outlive its kernel.
 *
 * The first file also has the *inbox*: bytes that outlive the process without a commit. They keep their address and their
 * contents across rewrites, so the kernel can write into them at any time.
 *
 * The caller serializes all calls. A zeroed journal is closed, and ignores appends and commits. */
#ifndef NODE_MOUNT_JOURNAL_H
#define NODE_MOUNT_JOURNAL_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MOUNT_JOURNAL_FILES 2
/* Of the file header and of records.h. A node refuses any other version. */
#define MOUNT_JOURNAL_VERSION    3
#define MOUNT_JOURNAL_INBOX_SIZE 32768

struct mount_journal {
    bool is_open;
    int fds[MOUNT_JOURNAL_FILES];
    unsigned current;
    uint64_t generation;
    uint8_t *inbox; /* zero at first, unless a conversion was interrupted; valid while the journal is open */
    struct mount_journal_file *file; /* NULL: the journal has no valid records until the next rewrite. */
    size_t mapped, length;           /* bytes of the mapping, and of all records including uncommitted ones */
    atomic_bool is_dirty;            /* A record is uncommitted. Any thread may read this. */
};

/* The journal becomes valid with its first rewrite. Errors: IO, NOMEM. */
int mount_journal_create(struct mount_journal *journal);
/* Continues another process's journal. The descriptors are taken, also on failure. Errors: MISMATCH (another version),
 * CORRUPT, NOMEM. */
int mount_journal_open(struct mount_journal *journal, const int fds[MOUNT_JOURNAL_FILES]);
/* The committed records stay for as long as any process has the descriptors. */
void mount_journal_close(struct mount_journal *journal);

/* The record's body is `head` followed by `tail`. If there is no memory, the whole journal becomes invalid. */
void mount_journal_append(struct mount_journal *journal, uint32_t kind, const void *head, size_t head_n,
                          const void *tail, size_t tail_n);
void mount_journal_commit(struct mount_journal *journal);
/* Replaces all records by those that `write` appends, and commits. Errors: NOMEM (the journal is invalid). */
int mount_journal_rewrite(struct mount_journal *journal, void (*write)(void *context), void *context);

struct mount_record {
    uint32_t kind;
    const uint8_t *body; /* borrowed until `visit` returns */
    size_t size;
};
/* Visits the records in order. `visit` must not append. Errors: CORRUPT, or the first error of `visit`. */
int mount_journal_each(const struct mount_journal *journal,
                       int (*visit)(void *context, struct mount_record *record), void *context);
/* Moves the first n bytes of the body into ret_head. Returns false if the body is shorter. */
bool mount_journal_shift(struct mount_record *record, void *ret_head, size_t n);

#endif
