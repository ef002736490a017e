/* The writer appends records to the files of the audit log, rotates them, and recovers the chain after a crash.
 *
 *   unused ──first record──▸ open ──a write or sync fails──▸ failed ──audit_writer_maintain starts a new file──▸ open
 *
 * The size limit fails the writer like a full disk, with AUDIT_AT_LIMIT. It deletes nothing, because a log that drops its
 * oldest records under load would let an intruder erase earlier records.
 *
 * A record is in the kernel when audit_writer_append returns, and on the disk after the next audit_writer_maintain. An unused
 * writer creates nothing. Errors are errnos. Any thread. */
#ifndef NODE_AUDIT_WRITER_H
#define NODE_AUDIT_WRITER_H

#include "daemon/audit/line.h"

#include <errno.h>

#define AUDIT_AT_LIMIT        EOVERFLOW
#define AUDIT_WARNING_PERCENT 80 /* of the limit */

struct audit_writer_options {
    const char *directory, *node; /* borrowed for the life of the writer */
    struct replica_id store;
    uint64_t file_size; /* 0: unlimited */
    uint64_t max_size;  /* of all files; 0: unlimited */
    uint32_t keep_days; /* 0: forever */
};

struct audit_writer_status {
    struct audit_head written, synced;
    int error; /* why the writer has failed, or 0 */
    bool is_near_limit;
    uint64_t size, max_size;           /* size: of all files, once the writer is used */
    bool was_tampered;                 /* An open file was removed or resized since the start. */
    uint64_t records, bytes, failures; /* since the start; failures counts calls of audit_writer_append */
};

struct audit_writer;

/* Returns NULL without memory. */
struct audit_writer *audit_writer_new(const struct audit_writer_options *options);
void audit_writer_destroy(struct audit_writer **writer);

/* Appends all records or none. `records` has the fields of each one, followed by a newline. */
int audit_writer_append(struct audit_writer *writer, const struct replica_buffer *records);

/* Syncs the log, deletes expired files, and starts a new file if the last one has failed, was removed, is full or is a day old.
 * It blocks, and is to be called about once a second. */
void audit_writer_maintain(struct audit_writer *writer);

struct audit_writer_status audit_writer_status(struct audit_writer *writer);
const char *audit_writer_error_text(int error);
const char *audit_writer_remedy(int error);

#endif
