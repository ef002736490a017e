/* The items of an archive's parts, as the exporter and the importer share them. docs/internals/bucket-format.md has the encoding.
 *
 * A base has two halves, like the store that it comes from. The commits that are in the log keep their op lists. What lies
 * before them is the *snapshot*: versions by target, each with its *place* in the order of application. Place 1 stands for
 * all that came before the retained history. */
#ifndef REPLICA_SRC_ARCHIVE_H
#define REPLICA_SRC_ARCHIVE_H

#include "metadata/cut/cut.h"
#include "replica/archive.h"

/* The numbers are part of the format. Items come in this order, except that OPS and COMMIT alternate. */
enum archive_kind {
    ARCHIVE_START,  /* the highest stamp of place 1 */
    ARCHIVE_PLACE,  /* the commit at the next place */
    ARCHIVE_WINNER, /* a version that won at its place */
    ARCHIVE_LOSER,  /* a version that lost at its place */
    ARCHIVE_OPS,    /* a piece of the op list of the next commit */
    ARCHIVE_COMMIT,
};

/* An item of OPS ends once it has reached either limit. */
#define ARCHIVE_OPS_COUNT 500
#define ARCHIVE_OPS_SIZE  (256 * 1024)

/* Only the fields of its kind are set. Pointers are borrowed from the part. */
struct archive_item {
    enum archive_kind kind;
    struct replica_stamp start;
    struct replica_delta commit; /* without volume, dot, dependencies and ops */
    uint64_t place;
    struct cut_item version; /* The caller initializes and closes version.version. */
    const uint8_t *ops;
    size_t ops_size;
};

void archive_pack_header(struct replica_buffer *out);
void archive_pack_start(struct replica_buffer *out, const struct replica_stamp *stamp);
void archive_pack_commit(struct replica_buffer *out, enum archive_kind kind,
                         const struct replica_delta *commit);
void archive_pack_version(struct replica_buffer *out, enum archive_kind kind, uint64_t place,
                          const struct replica_target_name *name, const struct replica_version *version);
void archive_pack_ops(struct replica_buffer *out, const struct replica_buffer *ops);

/* Errors: MALFORMED, VERSION. */
int archive_read_header(struct replica_pack_reader *reader);
/* Errors: MALFORMED, NOMEM. */
int archive_read_item(struct replica_pack_reader *reader, struct archive_item *ret_item);

/* archive_snapshot.c: writes the snapshot into an empty volume. */

struct archive_snapshot {
    uint64_t places_n;    /* read so far */
    uint64_t kept_places; /* Later places lie beyond the time that is recovered. */
    struct replica_totals totals;
    /* A winner is written once the next item has shown which version it replaces. */
    struct cut_item winner;
    uint64_t winner_place; /* 0: none is waiting */
    /* How each place changes the number of names in the current directory. */
    int64_t *changes;
    uint64_t *changed_places;
    size_t changed_n, changed_capacity;
    struct replica_buffer directory;
    /* The latest estimate of that directory's time (replica/map_time.h), which an archive does not have, and its place. */
    struct replica_directory_time time;
    uint64_t time_place;
};
void archive_snapshot_close(struct archive_snapshot *snapshot);
/* Errors: MALFORMED (the winners are not in order), NOMEM. */
int archive_snapshot_add_winner(struct archive_snapshot *snapshot, const struct replica_map *map,
                                const struct archive_item *item, struct replica_kv_batch *pending);
int archive_snapshot_end_winners(struct archive_snapshot *snapshot, const struct replica_map *map,
                                 struct replica_kv_batch *pending);
/* The map must show all winners. Errors: CORRUPT, IO, NOMEM. */
int archive_snapshot_add_loser(struct archive_snapshot *snapshot, const struct replica_map *map,
                               const struct archive_item *item, struct replica_kv_batch *pending);

#endif
