/* map: a volume's state, path → entry, with every version that is still kept.
 *
 * Keyed (target, parent, name, apply_seq descending), so that the state at any older apply_seq is a read, and
 * the children of a directory lie together. Merging is per path: the highest stamp wins; everything is a pure
 * function of the set of ops applied, whatever their order, repetition or batching.
 *
 * Raw reads give winners and tombstones as merged. Shown reads give what users see:
 *   - a directory's tombstone is shown as that directory while anything below it is live; without any
 *     version, it has default metadata (the reserved directory is found, but not listed);
 *   - where a name is a live non-directory and live paths exist below it, the directory is shown under the
 *     name (with default metadata, 0755) and the other as NAME.remora-<8 hex of its stamp's commit id>, NAME
 *     cut so that the whole is ≤ 255 bytes; operations on the alias mean the non-directory;
 *   - a LINK is shown with its object's entry. Who removed the object had not seen that name: the removal
 *     keeps the newest entry that was written, whatever came first. A LINK whose object has none is not
 *     shown.
 *
 * Writes go into batches: the kv must see them before the next call that reads. Keys: docs/internals/storage-format.md,
 * "Map". Pure. */
#ifndef REPLICA_MAP_H
#define REPLICA_MAP_H

#include "replica/delta.h"
#include "replica/kv.h"

struct replica_map {
    struct replica_kv *kv; /* borrowed */
    struct replica_id volume;
    /* May be NULL. Shown reads ask it about a removed directory with nothing live below it in the map: whether a view
     * has something there, which revives the directory too */
    int (*has_below)(void *context, struct replica_path dir, bool *ret_has);
    void *context;
    bool omits_link_counts; /* Shown reads leave `links` at 1, and so do not read all names of an object. */
};

/* One version of a target. Owns its bytes: _init before, _close after. */
struct replica_version {
    struct replica_buffer bytes;
    struct replica_stamp stamp; /* zero: shown by rule only, never written */
    struct replica_stamp base;
    uint64_t apply_seq;
    bool tombstone;
    bool is_kept;               /* Set by a view, in place of a stamp: the data comes from a commit. */
    bool lost;                  /* set by history and lost walks */
    uint64_t replaced_hlc;      /* likewise: of the version with the next higher stamp; 0: there is none */
    struct replica_id node;     /* the writer's store */
    uint64_t time_ms;           /* the writer's clock */
    uint64_t written_ms;        /* the same at the last write of the data, or at the removal */
    struct replica_entry entry; /* points into bytes; of a LINK in a shown read: the object's entry */
    struct replica_id object;   /* of a shown LINK: its object, else zero */
    uint64_t name_seq;          /* likewise: the apply_seq of the name itself, or 0 if a view has made it */
    uint32_t links;             /* of a shown file: how many live names its object has; 1 without an object */
    struct replica_directory_time
        time; /* of a directory that a view's lookup or listing shows; may be zero */
};
/* The mtime that users see. That of a directory's entry is not updated when its names change (replica/map_time.h). */
static inline int64_t replica_version_mtime_ns(const struct replica_version *version)
{
    return version->time.order != 0 ? version->time.mtime_ns : version->entry.mtime_ns;
}
void replica_version_init(struct replica_version *version);
void replica_version_close(struct replica_version *version);

/* What a target is: objects and paths live in one key space. */
struct replica_target_name {
    enum replica_target target;
    struct replica_path path;
    struct replica_id object;
};

/* Running totals of a volume, a field of its head record; maintained by apply. Nodes compare `inodes` and `state_hash`,
 * so these include tags (replica/tag.h), as they do in releases that know no tags. The others do not. */
struct replica_totals {
    /* live files, directories, link objects … : names, objects counted once; one that was removed while
     * others gave it a name, not until it is written again */
    uint64_t inodes;
    uint64_t files; /* live non-directories */
    uint64_t bytes; /* sum of live files' sizes */
    /* Sum of the sizes of superseded and lost versions kept, but for those whose successor begins with the same
     * bytes: a tree that is put again each night takes no space, and does not push out the versions before
     * it. */
    uint64_t history_bytes;
    uint8_t state_hash
        [REPLICA_HASH_SIZE]; /* sum mod 2^256 of the hashes of the live winners (target, entry, stamp) */
    /* The share of the tags' trees (replica/lean.h). replica_totals_code leaves it out. */
    struct replica_totals_trees {
        uint64_t inodes;
        uint8_t state_hash[REPLICA_HASH_SIZE];
    } trees;
    /* What a quota counts (replica/quota.h). replica_totals_code leaves it out too. While the totals are
     * uncounted, `usage` is an estimate, modulo 2^64. */
    uint64_t usage;
    bool is_uncounted;
};
void replica_totals_code(struct replica_codec *c, struct replica_totals *totals);

/* Applies one op of a delta at apply_seq (> 0). Repeating it (a restart that applies again from an older
 * point) changes nothing, totals aside: those belong to the head that the caller restores. pending: the map
 * batch to write into, which no other op on the same target has written to. *reads grows by the reads made.
 * Errors: CORRUPT, IO, NOMEM. */
struct replica_apply {
    uint64_t apply_seq;
    struct replica_stamp stamp;
    struct replica_id node;
    uint64_t time_ms;
    bool image;     /* a winner that an image brings: if it does not win here, it leaves no trace */
    uint64_t floor; /* … and what is not above this and does not live here was removed */
    bool replaces;  /* the image's version wins whatever its stamp: replica/rewind.h */
};
struct replica_map_run;
int replica_map_apply(const struct replica_map *map, const struct replica_apply *apply,
                      const struct replica_op *op, struct replica_kv_batch *pending,
                      struct replica_totals *totals, struct replica_map_run *run, size_t *reads);

#define REPLICA_MAP_GAP_MAX 256 /* bytes of a key; with longer ones, each op is looked up */

/* How many live children a directory has is kept beside its versions. Ops come sorted by parent, so one
 * delta's ops of one directory are a run: it is counted while they are applied, and written once. Zero it at
 * first; end it after the last op. */
struct replica_map_run {
    bool any;
    char parent[REPLICA_PATH_MAX + 1];
    size_t parent_size;
    int64_t change;
    struct replica_directory_time time; /* the latest that the run's ops have reported for the parent */
    /* Before this apply_seq, the map has no version with a key in between these two; 0: no such range is known. */
    uint64_t gap_seq;
    uint8_t gap_low[REPLICA_MAP_GAP_MAX], gap_high[REPLICA_MAP_GAP_MAX];
    size_t gap_low_size, gap_high_size;
};
int replica_map_apply_end(const struct replica_map *map, const struct replica_apply *apply,
                          struct replica_map_run *run, struct replica_kv_batch *pending, size_t *reads);
/* Live names in dir (as merged) at apply_seq. */
int replica_map_children(const struct replica_map *map, struct replica_path dir, uint64_t apply_seq,
                         uint64_t *ret_n);

/* The newest version at or before apply_seq, as merged. Errors: NOTFOUND. */
int replica_map_get(const struct replica_map *map, const struct replica_target_name *name, uint64_t apply_seq,
                    struct replica_version *ret_version);

/* As users see it. Errors: NOTFOUND; NOTDIR if a parent is shown as something else than a directory. */
int replica_map_lookup(const struct replica_map *map, struct replica_path path, uint64_t apply_seq,
                       struct replica_version *ret_version);

/* The shown children of dir in name order, an alias right behind the name that it stands for; after the name
 * or alias `after` (empty: from the first), at most max of them, skipping what
 * is not shown; visit borrows. A non-zero result of visit stops and is returned. *reads grows. *ret_more:
 * there may be more. Errors: NOTFOUND, NOTDIR. */
int replica_map_list(const struct replica_map *map, struct replica_path dir, struct replica_path after,
                     uint64_t apply_seq, size_t max, size_t *reads, bool *ret_more,
                     int (*visit)(void *context, struct replica_path name,
                                  const struct replica_version *version),
                     void *context);

/* All versions of a path, newest stamp first, losers included and marked. A LINK has its object's entry, and the changes that the
 * object got under other names meanwhile are versions too. */
int replica_map_history(const struct replica_map *map, struct replica_path path,
                        int (*visit)(void *context, const struct replica_version *version), void *context);

/* The version of path that a commit wrote, whether it won, was superseded or lost (and is marked so), as long
 * as it is kept; of a LINK with the object's entry as that commit wrote it, or found it. Errors: NOTFOUND. */
int replica_map_history_version_by(const struct replica_map *map, struct replica_path path,
                                   const struct replica_id *commit, struct replica_version *ret_version);

/* All lost versions of the volume, by path: neither the winner nor named as base by any
 * version of that path. A link object's version is visited once, under one of its names. */
int replica_map_history_lost(const struct replica_map *map,
                             int (*visit)(void *context, struct replica_path path,
                                          const struct replica_version *version),
                             void *context);

/* Of one commit only: the paths at which its version is lost, or has replaced a lost version, as far as both
 * are applied; version is NULL. */
int replica_map_history_lost_by(const struct replica_map *map, const struct replica_id *commit,
                                int (*visit)(void *context, struct replica_path path,
                                             const struct replica_version *version),
                                void *context);

/* The contents that targets' newest versions name, target by target, from *position on (empty: from the
 * first), for at most max targets. visit's first non-zero result ends it there and is returned: that target
 * comes again. Origin contents are skipped. AGAIN until 0. */
typedef int (*replica_map_walk_fn)(void *context, const struct replica_content_id *content);
int replica_map_walk(const struct replica_map *map, struct replica_buffer *position, size_t max,
                     size_t *reads, replica_map_walk_fn visit, void *context);

/* The files and symbolic links at path and below it, as they are now, name by name: one with several names
 * comes with each. A walk from the root skips the tags (replica/tag.h).
 * position and reads as above; visit is called at most max (> 0) times, path's own included. It borrows, and
 * its first non-zero result ends it there and is returned: that name comes again. AGAIN until 0. */
typedef int (*replica_map_file_fn)(void *context, struct replica_path path,
                                   const struct replica_entry *entry);
int replica_map_files(const struct replica_map *map, struct replica_path path,
                      struct replica_buffer *position, size_t max, size_t *reads, replica_map_file_fn visit,
                      void *context);
/* Sets a position of replica_map_files to that path, which need not exist. Errors: NOMEM. */
int replica_map_files_seek(const struct replica_map *map, struct replica_path path,
                           struct replica_buffer *position);

/* Visits each name that has exactly these bytes now; visit's non-zero result ends it and is returned. */
typedef int (*replica_map_name_fn)(void *context, struct replica_path path);
int replica_map_reference_current_names(const struct replica_map *map,
                                        const struct replica_content_id *content, replica_map_name_fn visit,
                                        void *context);

/* Whether any kept version of that volume (NULL: of any) refers to content. One seek. */
int replica_map_refers(struct replica_kv *kv, const struct replica_id *volume,
                       const struct replica_content_id *content, bool *ret_refers);

/* Visits each volume of which a kept version refers to content; visit's non-zero result ends it and is
 * returned. */
int replica_map_reference_volumes(struct replica_kv *kv, const struct replica_content_id *content,
                                  int (*visit)(void *context, const struct replica_id *volume),
                                  void *context);

/* A path of which a kept version refers to content, into ret_text (REPLICA_PATH_MAX + 1 bytes,
 * NUL-terminated). Errors: NOTFOUND. */
int replica_map_reference_any_name(const struct replica_map *map, const struct replica_content_id *content,
                                   char *ret_text);

/* The hash of the live winners by a full scan, to check totals->state_hash in tests and fsck. */
int replica_map_state_hash(const struct replica_map *map, uint64_t apply_seq,
                           uint8_t ret_hash[REPLICA_HASH_SIZE]);
/* The same, and tells `progress` how many bytes it has read, about once per MiB. */
int replica_map_state_hash_with(const struct replica_map *map, uint64_t apply_seq,
                                void (*progress)(void *context, uint64_t bytes), void *context,
                                uint8_t ret_hash[REPLICA_HASH_SIZE]);

#endif
