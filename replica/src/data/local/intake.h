/* The copy that an ingest makes, and what is known of its chunks. */
#ifndef REPLICA_SRC_INTAKE_H
#define REPLICA_SRC_INTAKE_H

#include "data/stream/stream.h"
#include "replica/contents_intake.h"

struct replica_intake {
    struct files *files;
    replica_stream_notify_fn *notify; /* NULL: the copy has no stream. */
    void *context;
    int fd; /* of the copy; -1: there is none yet */
    char path[STORE_PATH_MAX];
    uint32_t n;           /* chunks that the arrays have room for */
    uint32_t advanced;    /* The copy has only zeros from this chunk on. */
    pthread_mutex_t lock; /* protects the rest while a file is read */
    uint64_t stream;
    struct replica_sketcher sketcher;
    struct stream_chunk *chunks;
    uint8_t *copied; /* a bit for each chunk that the copy has, and `chunks` describes */
};

/* Creates the copy if there is none, and makes room for the chunks of that length. Errors: NOSPACE, IO, NOMEM. */
int intake_prepare(struct replica_intake *intake, uint64_t length);
/* Removes those chunks from the copy that differ from the source by now. Errors: those of reading. */
int intake_compare(struct replica_intake *intake, const struct replica_file_reading *source);
/* As replica_contents_files_hash, but it skips the chunks that the copy has. The reading has to copy the others. */
int intake_hash(struct replica_intake *intake, const struct replica_file_reading *source,
                struct replica_hash *ids, uint64_t *ret_checksum);
/* Removes the copy. content: what it has become, or NULL. */
void intake_clear(struct replica_intake *intake, const struct replica_content_id *content);

#endif
