/* contents_files: the store of contents (replica/contents_store.h) on a directory of the local file system, with what
 * needs descriptors: files that programs hand in, and drafts (replica/contents_draft.h). Not pure. */
#ifndef REPLICA_CONTENTS_FILES_H
#define REPLICA_CONTENTS_FILES_H

#include "replica/contents_store.h"

/* path: a directory, which is created if it is missing. Errors: IO, NOSPACE, CORRUPT, NOMEM. */
int replica_contents_files_open(const char *path, const struct replica_contents_options *options,
                                struct replica_contents **ret_contents);

/* The same on any disk, which is borrowed and outlives the contents. Such a store has no descriptors, so do not call
 * replica_contents_files_ingest_fd, replica_contents_files_is_broken or replica_draft_fd on it. */
int replica_draft_store_open(struct replica_disk *disk, const struct replica_contents_options *options,
                             struct replica_contents **ret_contents);

/* Copies (by reflink where the file system can) and hashes what fd holds from offset 0 to its end; FILLED
 * afterwards. Offset, lease and signals of fd stay as they are. What is stored is a state that the file had
 * (replica/contents_files_source.h). progress (may be NULL) is called about every MiB with the bytes read so
 * far; non-zero cancels (CANCELLED). Errors: IO, NOSPACE, TOOBIG, BUSY (the file changed while it was read),
 * DENIED (fd is not open for reading), CANCELLED. fd is borrowed. */
int replica_contents_files_ingest_fd(struct replica_contents *contents, int fd,
                                     int (*progress)(void *context, uint64_t bytes), void *context,
                                     struct replica_content_id *ret_id);

/* An upper bound of the bytes of a draft that are not holes. */
struct replica_draft;
uint64_t replica_draft_data_bytes(struct replica_draft *draft);

/* Whether somebody has removed, or moved away, a directory that is in use. Nothing can be stored there any
 * more; what opens it anew makes the directory, and misses what was in it. At the price of a few stats. */
bool replica_contents_files_is_broken(struct replica_contents *contents);

/* Files that are being written (replica/contents_draft.h), by their numbers. Whoever has one open goes on
 * reading. */
int replica_draft_files_remove(struct replica_contents *contents, uint64_t number);
/* Durably links a draft that takes no more writes, its records and the drafts below it into quarantine/, as far as they
 * exist. The caller still has to remove the draft. Errors: NOSPACE, IO. */
int replica_draft_files_set_aside(struct replica_contents *contents, uint64_t number);
/* Removes every draft but those named (sorted, n of them), and makes these durable. Numbers given later are
 * greater than *ret_last. Before any draft is made in this life. Errors: IO, NOSPACE. */
int replica_draft_files_keep(struct replica_contents *contents, const uint64_t *named, size_t n,
                             uint64_t *ret_last);
/* Makes all drafts durable; nobody writes to any. Errors: IO, NOSPACE. */
int replica_draft_files_sync(struct replica_contents *contents);
/* Freezes a draft, hashes it and makes its file the content, without a copy if that has a file of its own and
 * the draft all its chunks. The draft stays until draft_remove: to be called once the record that names the
 * content in its place is durable. progress as for ingest_fd. Errors: those of ingest_fd; ABSENT (bytes of
 * what it began with are not here). */
int replica_draft_adopt(struct replica_contents *contents, uint64_t number,
                        int (*progress)(void *context, uint64_t bytes), void *context,
                        struct replica_content_id *ret_id);
/* Chunks that were hashed for that since the contents were opened: those that were not written since the
 * draft began keep their ids, and those that the backlog hashed (contents_backlog.h) do not count. */
uint64_t replica_contents_files_hashed(const struct replica_contents *contents);
/* The draft on which one rests, for as long as that has not become a content; 0: none. Errors: NOTFOUND (it
 * rests on nothing), CORRUPT, IO. */
int replica_draft_record_below(struct replica_contents *contents, uint64_t number, uint64_t *ret_below);
/* After a loss of power, and before it is opened: a draft is as when it was last synced, as far as its bytes
 * allow. Errors: IO, NOMEM, CORRUPT. */
int replica_draft_record_revert(struct replica_contents *contents, uint64_t number);

#endif
