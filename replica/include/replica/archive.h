/* archive: a volume's metadata as a sequence of *parts*, from which a new volume can be made (replica/archive_import.h).
 *
 * An archive is a *base*, which has all retained versions and commits, followed by any number of *increments*, which have
 * the commits that came later. Each of them ends with a cut by stamp (replica/cut.h): it has the users' commits that this
 * store has applied and that are stamped up to the cut. Of later commits it has only the objects and locations that they
 * add to the catalog, and no retirement or removal.
 *
 * Parts have no checksum and no name; the recovery point that lists them has both. docs/internals/bucket-format.md has the
 * encoding. Pure. */
#ifndef REPLICA_ARCHIVE_H
#define REPLICA_ARCHIVE_H

#include "replica/volume.h"

/* A part ends once it has reached this size, which keeps a request short and the number of requests low. */
#define REPLICA_ARCHIVE_PART_SIZE ((size_t)2 << 20)
#define REPLICA_ARCHIVE_PART_MAX  (REPLICA_ARCHIVE_PART_SIZE + ((size_t)1 << 20))

/* The description of an archive: what an importer needs besides the parts, and an exporter to add an increment. */
struct replica_archive {
    struct replica_stamp stamp; /* of the cut */
    struct replica_stamp
        oldest;       /* The retained history begins with the cut at this stamp; zero: it is complete. */
    uint64_t parts_n; /* of the base and all increments, in the order in which they were exported */
    uint64_t snapshot_first, snapshot_n; /* These parts are imported before the others. */
    /* Places in the order of application of the store that exported the archive. */
    struct replica_id volume, store;
    uint64_t oldest_seq;
    uint64_t prefix_seq; /* All commits up to this place are within the cut. */
    uint64_t end_seq;    /* Later places were not examined. */
};
/* One item. Errors: MALFORMED. */
void replica_archive_code(struct replica_codec *c, struct replica_archive *archive);
void replica_archive_pack(struct replica_buffer *out, const struct replica_archive *archive);
int replica_archive_read(struct replica_pack_reader *reader, struct replica_archive *ret_archive);

struct replica_archive_export;

/* Prepares a base (previous is NULL), or an increment to the archive `previous` (copied). Errors: NOMEM. */
int replica_archive_export_new(const struct replica_stamp *cut, const struct replica_archive *previous,
                               struct replica_archive_export **ret_export);
/* *export may be NULL, and becomes NULL. */
void replica_archive_export_destroy(struct replica_archive_export **export);

/* Reports file data that an exported version references. A content may be reported several times. If only an expired or
 * freed version references it, it may exist nowhere any more; replica_map_refers is false then. A non-zero result ends the
 * export, and is returned. */
typedef int replica_archive_content_fn(void *context, const struct replica_content_id *content);
#define REPLICA_ARCHIVE_CONTENTS_MAX 1024 /* reports in one step */

/* Takes a bounded step; what earlier steps of the store wrote must be applied. The first step that does not return BUSY
 * fixes which commits are examined: all that are applied then. So an export has the locations that were applied before it
 * began, and no later ones. To add those, export an increment with the same cut.
 *
 * ret_part is empty. If the step completes a part, ret_part receives it, and the caller closes it. Returns AGAIN until the
 * export is complete, and 0 with the last part, if there is one. visit may be NULL. *reads grows. Errors:
 *   BUSY      This store is not ready, and the step can be repeated later.
 *   EXPIRED   Of an increment: another store has exported `previous`, its cut is above this one, or the log no longer has
 *             the commits since; export a base. Of a base: the log or the history has moved on; begin again with a new cut.
 *   CORRUPT, IO, NOMEM. */
int replica_archive_export_step(struct replica_archive_export *export, const struct replica_volume *volume,
                                replica_archive_content_fn *visit, void *context, size_t *reads,
                                struct replica_buffer *ret_part);
/* After the last step: describes the parts of `previous` together with the new ones. */
struct replica_archive replica_archive_export_result(const struct replica_archive_export *export);

#endif
