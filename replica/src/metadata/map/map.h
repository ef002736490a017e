/* Keys and records of the map, shared by the map_*.c files and by views, whose overlay has the same order.
 * Prefixes in the map kv:
 *   e volume target-key 00 inverted-seq   a version that won when it was applied
 *   f volume target-key 00 inverted-seq   a version that lost when it was applied
 *   g volume target-key 00 inverted-seq   the successor of that version extends it
 *   h volume seq target-key               … since that place, and the store has yet to fold it
 *   x volume target-key                   this target has versions that did not build on each other
 *   j volume commit target-key            … and this commit wrote one of them
 *   r content volume target-key 00 stamp [base]  a version refers to that content; base: of a removed object
 *   n volume object name-key 00 inverted-seq  from then on the name is (01) or is not (00) a link of the
 *                                             object
 *   d volume directory 00 inverted-seq    how many live names it has from then on (8 bytes)
 *   t volume directory 00 source 00 inverted-seq  its time from then on (replica/map_time.h)
 * target-key: 00 object, or 01 parent 00 name. */
#ifndef REPLICA_SRC_MAP_H
#define REPLICA_SRC_MAP_H

#include "replica/map.h"
#include "replica/map_conflict.h"
#include "replica/record.h"
#include "replica/scan.h"

#define MAP_TARGET_MAX (1 + REPLICA_PATH_MAX + 1 + REPLICA_NAME_MAX + 1)

#define MAP_VERSION_SIZE (1 + 8) /* of a key behind its target-key: 00, and an inverted seq or a generation */

#define MAP_NOW (UINT64_MAX - 1) /* later than any place in the order that a version has */

struct map_key {
    uint8_t
        bytes[1 + REPLICA_CONTENT_ID_SIZE + REPLICA_ID_SIZE + MAP_TARGET_MAX + 1 + 2 * REPLICA_STAMP_SIZE];
    size_t size;
};

void map_key_start(struct map_key *key, char prefix, const struct replica_id *volume);
void map_key_set(struct map_key *key, const void *data, size_t n);
void map_key_append(struct map_key *key, const void *data, size_t n);
void map_key_append_inverted(struct map_key *key, uint64_t seq); /* 00, then ~seq big-endian */
void map_key_append_target(struct map_key *key, const struct replica_target_name *name);
void map_key_append_path(struct map_key *key, struct replica_path parent, struct replica_path name);
int map_key_exists(const struct replica_map *map, const struct map_key *key, bool *ret_exists);
/* The target in `n` bytes of a target-key; the path is put together in ret_text. Errors: CORRUPT. */
int map_key_parse_target(const uint8_t *bytes, size_t n, char ret_text[REPLICA_PATH_MAX + 1],
                         struct replica_target_name *ret_name);

/* Initializers of a scan, for a map_key or a replica_log_key. The last arguments are rest_min and any other options.
 * The first covers the keys that begin with `key`. The second starts at `key`, whose first n bytes are the prefix. */
#define MAP_SCAN(kv, key, ...) REPLICA_SCAN(kv, (key).bytes, (key).size, .rest_min = __VA_ARGS__)
#define MAP_SCAN_FROM(kv, key, n, ...)                                                                       \
    REPLICA_SCAN(kv, (key).bytes, n, .from = (key).bytes, .from_n = (key).size, .rest_min = __VA_ARGS__)

/* The last 8 bytes of the scan's current key: a place or a generation, which most keys store inverted. */
static inline uint64_t map_key_number(const struct replica_scan *scan)
{
    return replica_u64_decode(scan->key + scan->key_n - 8);
}

/* The scan is on an older version of a target that it has dealt with. *older_n counts these, and after a few the scan seeks the
 * next target. */
void map_key_pass_older(struct replica_scan *scan, size_t *older_n);

/* Records whose keys end with an inverted place lie together by what they are about, the newest first. In a
 * walk over them this finds the one of each group that counted at some place; zero it at first. */
struct map_newest {
    struct map_key found; /* what the last one that was found is about */
};
/* Whether the record under this key, to which the walk has come, is one. The key fits into a map_key. */
bool map_newest_is(struct map_newest *newest, const uint8_t *key, size_t n, uint64_t seq);
/* As replica_scan_next, but it skips all other records. */
bool map_newest_next(struct map_newest *newest, struct replica_scan *scan, uint64_t seq);

/* A pass over all records; zero but for the first three at its beginning. */
struct map_sweep {
    uint64_t seq, contents_seq, floor; /* as replica/history.h has them */
    uint64_t history_bytes;            /* as in struct replica_totals, of the versions that stay */
    size_t stage;                      /* prefix in hand */
    struct map_key at;                 /* the record looked at last */
    struct map_key newest;             /* of those about the same as it */
    bool nothing, older;               /* the newest says that there is nothing; older ones stay */
    bool rewound;                      /* a version may be in the map twice: replica/rewind.h */
    uint64_t freed_seq;   /* Versions that were replaced up to this place may have been released early. */
    uint64_t at_hlc;      /* of the version that was looked at last */
    uint64_t expired_hlc; /* the horizon of the versions whose data this sweep has given up */
    const uint64_t *kept_seqs; /* borrowed: the kept places (replica/release.h) */
    size_t kept_n;
};
/* About max records of it. AGAIN until 0. */
int map_sweep(const struct replica_map *map, struct map_sweep *sweep, size_t max, size_t *reads,
              struct replica_kv_batch *pending);

/* Adds a live winner to the totals, or takes it out. */
void map_apply_count(struct replica_totals *totals, const struct replica_target_name *name,
                     const struct replica_stamp *stamp, const struct replica_entry *entry, bool add);

void map_apply_subtract_trees(struct replica_totals *totals);

/* Merges an op with the version that it follows (NULL: there is none), without reading. Returns the change in the number
 * of live names in the op's directory, which the caller has to record. */
int map_apply_over(const struct replica_map *map, const struct replica_apply *apply,
                   const struct replica_op *op, const struct replica_version *before,
                   struct replica_kv_batch *pending, struct replica_totals *totals);
/* Records that a directory has n live names from seq on. */
void map_apply_put_children(const struct replica_map *map, struct replica_path dir, uint64_t seq, uint64_t n,
                            struct replica_kv_batch *pending);

/* The times of directories. map_time.c. Errors: CORRUPT, IO, NOMEM. */
enum map_time_source { MAP_TIME_OF_ENTRY = 'e', MAP_TIME_OF_NAMES = 'n' };
#define MAP_TIME_SOURCE_SIZE 2 /* in a key: 00, and the source */
/* The key without its place; and the directory in a whole key, which it borrows. */
void map_time_key(const struct replica_id *volume, struct replica_path dir, enum map_time_source source,
                  struct map_key *ret_key);
int map_time_parse_key(const uint8_t *key, size_t n, struct replica_path *ret_dir);
/* Whether the op can change a time: link objects and tags do not. */
bool map_time_is_kept(const struct replica_op *op);
/* Records the times of such an op, whether it wins or not. Unless it is on the root, it must have been added to the run. */
int map_time_apply(const struct replica_map *map, const struct replica_apply *apply,
                   const struct replica_op *op, struct replica_map_run *run, struct replica_kv_batch *pending,
                   size_t *reads);
/* Records a time from seq on; the second only if it is later than the one before seq. */
void map_time_put(const struct replica_map *map, struct replica_path dir, enum map_time_source source,
                  uint64_t seq, struct replica_directory_time time, struct replica_kv_batch *pending);
int map_time_raise(const struct replica_map *map, struct replica_path dir, enum map_time_source source,
                   uint64_t seq, struct replica_directory_time time, struct replica_kv_batch *pending);
/* Whether any state that the map still has can show the directory. */
int map_time_is_needed(const struct replica_map *map, struct replica_path dir, bool *ret_is_needed);

/* A version that is written refers to its content, if it has one … */
void map_reference_put(const struct replica_map *map, const struct replica_apply *apply,
                       const struct replica_op *op, const struct replica_target_name *name,
                       struct replica_kv_batch *pending);
/* … until its record, which has this key, is removed. */
void map_reference_forget(const struct replica_map *map, const uint8_t *key, size_t n,
                          const struct replica_version *version, struct replica_kv_batch *pending);

/* Whether the version, whose record has this key, still references its content. */
int map_reference_is_kept(const struct replica_map *map, const uint8_t *key, size_t n,
                          const struct replica_version *version, bool *ret_is_kept);
/* Whether any name has this content now. A pass over many files uses replica/map_current.h instead. */
int map_reference_is_current(const struct replica_map *map, const struct replica_content_id *content,
                             bool *ret_is_current);
/* The same in steps: it examines at most *targets_left targets, and subtracts them. AGAIN until 0. position is empty at first. */
int map_reference_search(const struct replica_map *map, const struct replica_content_id *content,
                         struct replica_buffer *position, size_t *targets_left, bool *ret_is_current);

/* replica/map_extended.h. The first records that the op extends the version before it, and returns whether it does. The others
 * take the key of a version's record. */
bool map_extended_put(const struct replica_map *map, const struct replica_apply *apply,
                      const struct replica_op *op, const struct replica_version *before,
                      struct replica_kv_batch *pending);
int map_extended_is(const struct replica_map *map, const uint8_t *key, size_t n, bool *ret_is);
void map_extended_forget(const uint8_t *key, size_t n, uint64_t replaced_seq,
                         struct replica_kv_batch *pending);

/* Whether both are files with the same bytes, whatever else differs. */
bool map_apply_keeps_bytes(const struct replica_entry *one, const struct replica_entry *other);

/* A version's record. */
void map_version_pack(struct replica_buffer *out, const struct replica_apply *apply,
                      const struct replica_op *op);
/* Copies the record into version->bytes and decodes. Errors: CORRUPT, NOMEM. */
int map_version_decode(const uint8_t *data, size_t n, struct replica_version *version);

/* The newest version at or before seq through an open cursor. Errors: NOTFOUND. */
int map_get_at(const struct replica_map *map, struct replica_kv_cursor *cursor,
               const struct replica_target_name *name, uint64_t seq, struct replica_version *ret_version);

/* Adds one change of path's parent directory to the run; the run of another directory is ended first. end is
 * called with what a run changed, unless that is nothing; its result is returned, and while it fails the run
 * stays as it was. */
typedef int (*map_run_fn)(void *context, struct replica_path dir, int64_t change);
int map_apply_run_add(struct replica_map_run *run, struct replica_path path, int change, map_run_fn end,
                      void *context);
int map_apply_run_end(struct replica_map_run *run, map_run_fn end, void *context);

/* Whether anything below path is live at seq; a name of an object that is gone does not count: it is not
 * shown. */
int map_below_has(const struct replica_map *map, struct replica_kv_cursor *cursor, struct replica_path path,
                  uint64_t seq, bool *ret_has);
/* The same in steps: it examines at most *subdirectories_left directories below path, and subtracts them. AGAIN until 0.
 * position is empty at first, and at the end. */
int map_below_search(const struct replica_map *map, struct replica_path path, uint64_t seq,
                     struct replica_buffer *position, size_t *subdirectories_left, bool *ret_has);
/* The same, for whoever asks for one path after the other, in order. count: where the next directory is that
 * has names; at first of size 0. Most paths come before it, and cost no read. */
int map_below_has_next(const struct replica_map *map, struct replica_kv_cursor *cursor,
                       struct replica_path path, uint64_t seq, struct map_key *count, bool *ret_has);
/* Finds the lowest name above `after` in dir that has or had names below it, whether or not it has a version. The reserved
 * directory does not count. Returns the name's size, or 0; the cursor keeps any error. */
size_t map_below_next_parent(const struct replica_map *map, struct replica_kv_cursor *cursor,
                             struct replica_path dir, struct replica_path after,
                             char ret_name[REPLICA_NAME_MAX]);

/* Whether there is a record whose key begins with the prefix, the content and the volume (NULL: any). One
 * seek. */
int map_reference_exists(struct replica_kv *kv, char prefix, const struct replica_id *volume,
                         const struct replica_content_id *content, bool *ret_exists);
/* Under a prefix and a content lie keys that go on with an id, of a volume or of a view, and a target-key:
 * visits each of these ids once; non-zero stops and is returned. One seek for each. */
int map_reference_owners(struct replica_kv *kv, char prefix, const struct replica_content_id *content,
                         int (*visit)(void *context, const struct replica_id *owner), void *context);
/* Visits each path of which a kept version refers to content; non-zero stops and is returned. */
int map_reference_each(const struct replica_map *map, const struct replica_content_id *content,
                       int (*visit)(void *context, struct replica_path path), void *context);

/* As replica_map_reference_current_names, for the state of `map` at seq. The references are read from kv, under that prefix. */
int map_reference_names_at(struct replica_kv *kv, char prefix, const struct replica_map *map, uint64_t seq,
                           const struct replica_content_id *content, replica_map_name_fn visit,
                           void *context);
/* As replica_map_files, at seq. */
int map_files_at(const struct replica_map *map, uint64_t seq, struct replica_path path,
                 struct replica_buffer *position, size_t max, size_t *reads, replica_map_file_fn visit,
                 void *context);

/* Adds to *n about how many names are live below path at seq, and stops once there are more than max. */
int map_below_count(const struct replica_map *map, struct replica_path path, uint64_t seq, uint64_t max,
                    uint64_t *n);

/* Whether there is any version of a name in dir or deeper, live or not, of any time. */
int map_below_knows(const struct replica_map *map, struct replica_path dir, bool *ret_knows);

/* Visits what is live below path at seq, as map_below_has counts it; non-zero stops and is returned. */
typedef int (*map_live_fn)(void *context, const struct replica_target_name *name);
int map_below_each(const struct replica_map *map, struct replica_path path, uint64_t seq, map_live_fn visit,
                   void *context);

/* Whether any name is a link of the object at seq. */
int map_show_has_link(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                      bool *ret_has);
/* Visits the names that are links of the object at seq; non-zero stops and is returned. */
int map_show_each_link(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                       int (*visit)(void *context, const struct replica_target_name *name), void *context);
/* The same for the names that it has lost, as far as the history has them. lost_seq: where that commit was applied. */
typedef int (*map_former_link_fn)(void *context, const struct replica_target_name *name, uint64_t lost_seq);
int map_show_each_former_link(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                              map_former_link_fn visit, void *context);
#define MAP_LINKS_MAX 65000 /* counted at most: as ext4 allows */
int map_show_count_links(const struct replica_map *map, const struct replica_id *object, uint64_t seq,
                         uint32_t *ret_n);

/* Shown by rule only. */
void map_show_default_directory(struct replica_version *version);
/* As replica_map_lookup, but NOTFOUND whatever its parents are. To find out why reads a count for each
 * directory that was ever below a parent which is not there at seq. */
int map_show_find(const struct replica_map *map, struct replica_path path, uint64_t seq,
                  struct replica_version *ret_version);

/* The name in dir that is shown under the alias `alias` at seq, into ret_base. Errors: NOTFOUND: it is not an
 * alias. */
int map_show_alias_base(const struct replica_map *map, struct replica_path dir, struct replica_path alias,
                        uint64_t seq, char ret_base[REPLICA_NAME_MAX + 1], size_t *ret_n);

/* Visits the alias of path, if it has one at seq, and the stored names that look like its aliases. */
int map_show_each_alias(const struct replica_map *map, struct replica_path path, uint64_t seq,
                        map_live_fn visit, void *context);

/* Where a listing has come to: behind a name, shown or not; passed: behind its alias, too. */
struct map_place {
    char name[REPLICA_NAME_MAX + 1];
    size_t n; /* 0: at the beginning */
    bool passed;
};

/* As replica_map_list; key: the name that the shown one sorts by, which differs from it for an alias. Looks
 * at no more than `looks` names, shown or not. place is moved behind the last one dealt with; its name may be
 * an alias at first. */
typedef int (*map_list_fn)(void *context, struct replica_path key, struct replica_path name,
                           const struct replica_version *version);
int map_show_list_keyed(const struct replica_map *map, struct replica_path dir, struct map_place *place,
                        uint64_t apply_seq, size_t max, size_t looks, size_t *reads, bool *ret_more,
                        map_list_fn visit, void *context);

/* A directory's count of live names, through an open cursor. */
int map_apply_children_at(const struct replica_map *map, struct replica_kv_cursor *cursor,
                          struct replica_path dir, uint64_t seq, uint64_t *ret_n);

/* map_history.c: visits the conflict that the target's last apply has caused, if the store `writer` has a part in it. */
int map_history_newest_conflict(const struct replica_map *map, const struct replica_target_name *name,
                                const struct replica_id *writer, replica_map_conflict_fn *visit,
                                void *context);

#endif
