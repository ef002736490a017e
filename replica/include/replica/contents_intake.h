/* contents_intake: an ingest (replica_contents_files_ingest_fd) whose copy has a stream (replica/stream.h), and which can begin
 * while a program is still writing the file. One thread uses an intake at a time. Not pure. */
#ifndef REPLICA_CONTENTS_INTAKE_H
#define REPLICA_CONTENTS_INTAKE_H

#include "replica/contents_store.h"
#include "replica/stream.h"

struct replica_intake;

/* notify is called on any thread during the next two functions. NULL: there is no memory. */
struct replica_intake *replica_intake_new(struct replica_contents *contents, replica_stream_notify_fn *notify,
                                          void *context);
/* Copies and hashes the whole chunks by which the file has grown. The program may still change them. Errors: those of an
 * ingest; the intake stays usable. */
int replica_intake_advance(struct replica_intake *copy, int fd, replica_progress *progress, void *context);
/* As replica_contents_files_ingest_fd. Chunks that were copied before are only compared by their checksums. Afterwards the
 * intake is empty again, whatever the result. */
int replica_intake_finish(struct replica_intake *copy, int fd, replica_progress *progress, void *context,
                          struct replica_content_id *ret_id);
void replica_intake_destroy(struct replica_intake **intake); /* *intake may be NULL */

#endif
