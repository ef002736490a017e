/* reclaim: frees the data of a volume's history before it expires.
 *
 * A *scan* finds the oldest overwritten and deleted versions whose data may go. *Releasing* such a candidate removes its
 * reference to the data and raises the volume's horizon (replica/horizon.h). The version's record stays until it expires.
 * The caller deletes the data if nothing else references it.
 *
 * These are never candidates: lost versions, versions whose data a current file or a tag has too, versions that one of
 * the given snapshots shows, and leased versions. Pure. */
#ifndef REPLICA_RECLAIM_H
#define REPLICA_RECLAIM_H

#include "replica/map_current.h"
#include "replica/volume.h"

/* A scan returns at least this many candidates, if there are so many. Another scan finds the next ones. */
#define REPLICA_RECLAIM_CANDIDATES 8192

/* The values are those of the protocol. */
enum replica_shown_kind {
    REPLICA_SHOWN_EXACT, /* the state that the vector stands for */
    /* The same, for a view that has committed since. What it has committed and not replaced itself is released last. */
    REPLICA_SHOWN_WITH_OWN,
    REPLICA_SHOWN_UP_TO, /* that state and all earlier ones */
    REPLICA_SHOWN_SINCE, /* that state and all later ones */
    REPLICA_SHOWN_SOON,  /* The same, but no view shows them yet: the node is catching up from there. */
    REPLICA_SHOWN_CUT,   /* all commits up to the stamp (replica/cut.h) */
    REPLICA_SHOWN_KINDS
};

/* States of a volume that a node's views show. */
struct replica_shown {
    enum replica_shown_kind kind;
    struct replica_id node;
    struct replica_vector vector; /* empty for a CUT */
    struct replica_stamp stamp;   /* zero for all others */
    /* WITH_OWN: the ids of the view's own commits, borrowed. If they are not complete, any commit of its node may be one. */
    const uint8_t *own;
    size_t own_n;
    bool is_own_complete;
};

/* What must stay of one volume. The pointers are borrowed for the call. */
struct replica_reclaim_scope {
    const struct replica_shown *shown;
    size_t shown_n;
    uint64_t seq; /* Versions that were replaced at a later place stay. */
    /* Versions of commits that this does not cover are released last: the voter is still checking their data. */
    const struct replica_vector *held;
    bool goes_first; /* Its versions are released before those of other volumes, however old those are. */
    /* Whether an open file keeps the data anyway, so that releasing its versions would free nothing. It may be NULL. */
    bool (*is_leased)(const void *context, const struct replica_content_id *content);
    const void *context;
};

struct replica_reclaim_candidate {
    struct replica_id volume;
    struct replica_content_id content;
    struct replica_stamp successor;
    uint64_t replaced_seq;
    bool is_last_resort; /* by REPLICA_SHOWN_WITH_OWN, or by the scope's held vector */
    bool goes_first;     /* as the scope says */
    bool is_counted;     /* Its size is part of the volume's history_bytes. */
    uint8_t *key;        /* owned: of its record in the map */
    size_t key_size;
};

/* The result of scans of one or more volumes. Starts zeroed. The sizes are upper bounds, because versions share data. */
struct replica_reclaim {
    struct replica_reclaim_candidate *candidates;
    size_t n, capacity;
    bool has_more;        /* Newer candidates were left out. */
    uint64_t free_bytes;  /* of all candidates, including those */
    uint64_t own_bytes;   /* the part of free_bytes that views show as their own commits */
    uint64_t later_bytes; /* of versions that only REPLICA_SHOWN_SOON or the scope's seq protects */
    uint64_t lost_bytes, shown_bytes, leased_bytes;
    struct replica_content_id leased; /* the largest content of leased_bytes; length 0: none */
    struct replica_id viewer;         /* a node that shows some of shown_bytes */
    /* If the caller sets this, it is told of each version that stays for a snapshot, with that snapshot's index in the scope. */
    void (*note_shown)(void *context, const struct replica_content_id *content, size_t shown);
    void *context;
    /* The record that the scan has read last. */
    struct replica_buffer key, value;
    struct replica_map_current current;
};
/* Frees everything. The struct can be used again afterwards. */
void replica_reclaim_close(struct replica_reclaim *reclaim);

/* Scans a bounded part of the volume's map: AGAIN until 0. The next call then starts from the beginning, and so does one
 * after replica_reclaim_rewind. Errors: CORRUPT, IO, NOMEM. */
int replica_reclaim_scan(struct replica_reclaim *reclaim, const struct replica_volume *volume,
                         const struct replica_reclaim_scope *scope, size_t *reads);
void replica_reclaim_rewind(struct replica_reclaim *reclaim);
/* After the scans: sorts the candidates in the order in which they should be released. */
void replica_reclaim_sort(struct replica_reclaim *reclaim);

/* Releases a candidate of that volume. Errors: NOTFOUND (it has expired or was released, or the scope protects it now),
 * CORRUPT, IO, NOMEM. */
int replica_reclaim_release(struct replica_volume *volume, const struct replica_reclaim_candidate *candidate,
                            const struct replica_reclaim_scope *scope, size_t *reads,
                            struct replica_kv_batch *log, struct replica_kv_batch *map);

/* Visits the content of each reference that a batch of the map removes, by a release or by a sweep. The path is
 * borrowed, and empty for a file with hard links. */
void replica_reclaim_each_unreferenced(const struct replica_kv_batch *map,
                                       void (*visit)(void *context, const struct replica_id *volume,
                                                     const struct replica_content_id *content,
                                                     struct replica_path path),
                                       void *context);

#endif
