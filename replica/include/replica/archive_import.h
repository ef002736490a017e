/* archive_import: fills an empty volume from an archive (replica/archive.h).
 *
 * The archive's snapshot is written straight into the map, and becomes the base of the log. Its commits are minted again
 * with their ids and stamps, as committed deltas of one actor, and the volume applies them like any others. So other
 * replicas get them from the log.
 *
 * An import cannot be resumed. After a crash the volume loads, but is incomplete, so nobody may use it before
 * replica_archive_import_finish is durable. Pure. */
#ifndef REPLICA_ARCHIVE_IMPORT_H
#define REPLICA_ARCHIVE_IMPORT_H

#include "replica/archive.h"
#include "replica/op_list.h"

#define REPLICA_ARCHIVE_NEWEST UINT64_MAX

/* Whether the archive's history reaches back to the end of that millisecond. */
bool replica_archive_import_retains(const struct replica_archive *archive, uint64_t time_ms);
/* The index of the part that is imported at a position below archive->parts_n. */
uint64_t replica_archive_import_part_at(const struct replica_archive *archive, uint64_t position);

struct replica_archive_import_options {
    struct replica_archive archive;
    /* Users' commits after this millisecond are left out; or REPLICA_ARCHIVE_NEWEST. The archive must retain it. */
    uint64_t until_ms;
    struct replica_actor actor; /* of the volume's first epoch */
    uint64_t times_ms;          /* as every_ms of replica_volume_history_note_time */
};

struct replica_archive_import;

/* Errors: NOMEM. */
int replica_archive_import_new(const struct replica_archive_import_options *options,
                               struct replica_archive_import **ret_import);
/* *import may be NULL, and becomes NULL. */
void replica_archive_import_destroy(struct replica_archive_import **import);

/* Imports a bounded piece of an untrusted part: AGAIN, with the same part, until 0. What earlier steps wrote must be
 * applied. Between steps the caller orders and applies the volume's deltas, but neither truncates nor sweeps it. *reads
 * grows. Errors: MALFORMED, VERSION, NOSPACE (for an op list), CORRUPT, IO, NOMEM; the import is then over. */
int replica_archive_import_part(struct replica_archive_import *import, struct replica_volume *volume,
                                const uint8_t *part, size_t n, size_t *reads, struct replica_kv_batch *log,
                                struct replica_kv_batch *map);

/* After the last part: the archive has grown by increments, whose parts follow. */
void replica_archive_import_extend(struct replica_archive_import *import,
                                   const struct replica_archive *archive);
/* Whether until_ms has left out all of the users' commits so far. */
bool replica_archive_import_is_too_early(const struct replica_archive_import *import);

/* There are no more parts. AGAIN until 0. Errors: as above. */
int replica_archive_import_end_parts(struct replica_archive_import *import, struct replica_volume *volume,
                                     struct replica_kv_batch *log, struct replica_kv_batch *map);
/* Then adds a last commit, with the ops of a finished list that is not empty. It is stamped above all of the
 * archive, so later commits are too. AGAIN, with the same arguments, until 0. Errors: as above. */
int replica_archive_import_seal(struct replica_archive_import *import, struct replica_volume *volume,
                                const struct replica_id *commit, const struct replica_op_list *list,
                                struct replica_kv_batch *log);

/* Once all deltas are applied: whether a version that has not expired references the content. Errors: CORRUPT, IO, NOMEM. */
int replica_archive_import_refers(const struct replica_archive_import *import,
                                  const struct replica_volume *volume,
                                  const struct replica_content_id *content, size_t *reads, bool *ret_retains);

/* Once all deltas are applied and a checkpoint covers them: the store holds the volume, and the history that had expired
 * when the archive was written is expired here too. Errors: TOOBIG. */
int replica_archive_import_finish(const struct replica_archive_import *import, struct replica_volume *volume,
                                  struct replica_kv_batch *log);

#endif
