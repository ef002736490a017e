/* view: what one reader or writer works in. A snapshot of a volume, its own commits since, and its drafts;
 * durable, so that it survives its node.
 *
 * Drafts are an overlay over the snapshot, in generations. All writes go into the newest one. Freezing for a
 * commit raises the generation: one small record flips, whatever the number of drafts, and later writes land
 * above. A generation is
 *   dirty      → writes go here (only the newest), or it was thawed: its commit certainly did not happen
 *   frozen     → in flight under a commit id; a view has one commit in flight
 *   committed  → published, kept in the overlay until the snapshot covers the commit id
 * A path's newest overlay record wins over the snapshot. Freezing takes every dirty generation.
 *
 * Records live in the log kv; docs/internals/storage-format.md, "Views", has their prefixes.
 * Mutations write into the log batch, which must be applied before the next call. Pure. */
#ifndef REPLICA_VIEW_H
#define REPLICA_VIEW_H

#include "replica/contents.h"
#include "replica/map.h"
#include "replica/tag.h"

#define REPLICA_VIEWS_MAX      4096 /* per store; each holds memory and pins history */
#define REPLICA_VIEW_LABEL_MAX 255

enum replica_view_flags {
    REPLICA_VIEW_READ_ONLY = 1u << 0,
    REPLICA_VIEW_PRIVATE =
        1u << 1, /* of one command or session: gone when it is closed or its session ends */
    REPLICA_VIEW_NO_LINKS = 1u << 3,  /* of a version 1 volume: hard links are refused (PERM) */
    REPLICA_VIEW_AUTO = 1u << 2,      /* the background commit and shutdown publish it … */
    REPLICA_VIEW_HELD = 1u << 4,      /* … but not now */
    REPLICA_VIEW_OWNS = 1u << 5,      /* private; once its owner is gone, the volume is deleted first */
    REPLICA_VIEW_FIXED = 1u << 6,     /* it is never reloaded */
    REPLICA_VIEW_RESCUE = 1u << 7,    /* it keeps a state that the cluster has lost: replica/rewind.h */
    REPLICA_VIEW_LAYERED = 1u << 8,   /* It reads a layer over its snapshot: replica/layer.h. */
    REPLICA_VIEW_SHARED = 1u << 10,   /* Its mount keeps it consistent with other shared views. */
    REPLICA_VIEW_LOCKED = 1u << 11,   /* Its programs have file locks, or have lost them. */
    REPLICA_VIEW_FOLLOWS = 1u << 12,  /* Its mount reloads it after each commit … */
    REPLICA_VIEW_WARMS = 1u << 13,    /* … once the new files are local. */
    REPLICA_VIEW_VERIFIES = 1u << 14, /* Its mount checks every read against the file's hash. */
    REPLICA_VIEW_FRAGMENT =
        1u << 15, /* Its changes belong to an unpublished group commit: replica/view_group.h. */
    /* Its changes may have been published by a commit that the voters have forgotten, and no caller knows that yet. */
    REPLICA_VIEW_IN_DOUBT = 1u << 9,
};
/* The upper half of the flags is the read timeout of the view's mount, in seconds; 0: the default. */
#define REPLICA_VIEW_TIMEOUT_SHIFT 16
#define REPLICA_VIEW_TIMEOUT       (UINT32_MAX << REPLICA_VIEW_TIMEOUT_SHIFT)

enum replica_commit_state {
    REPLICA_COMMIT_NONE,
    REPLICA_COMMIT_FROZEN,  /* no stamp yet: certainly not minted */
    REPLICA_COMMIT_STAMPED, /* a request to mint may have been sent: driven until its fate is known */
    REPLICA_COMMIT_JOINED, /* It is part of a group commit, which voters may stamp and mint without this node. */
};

struct replica_view; /* opaque, in memory, owned by the table */

struct replica_views; /* all views of a store */

/* Loads every view of the log kv (borrowed, as the map kv; both outlive it), and completes there what an
 * earlier version wrote. Errors: CORRUPT, IO, NOSPACE, NOMEM. */
int replica_view_table_new(struct replica_kv *log, struct replica_kv *map, struct replica_views **ret_views);
void replica_view_table_destroy(struct replica_views **views);
/* What people call the time, in milliseconds since 1970 and the nanoseconds beyond them. To be told before views are written to:
 * it becomes the mtime of a directory whose names a write changes, and of one that a write makes by itself. */
void replica_view_table_set_time(struct replica_views *views, uint64_t wall_ms, uint32_t fraction_ns);

enum replica_view_version_kind {
    REPLICA_VIEW_LATEST,
    REPLICA_VIEW_TAG,
    REPLICA_VIEW_COMMIT,
    REPLICA_VIEW_TIME
};

/* The X of VOL@X: the version of its volume that a view shows. A view of any kind but LATEST is read-only. */
struct replica_view_version {
    enum replica_view_version_kind kind;
    char text[REPLICA_TAG_NAME_MAX + 1]; /* X as it was written; a commit id, or its prefix, in lower case */
    uint64_t time_ms;                    /* of TIME, while the view is being opened */
    struct replica_stamp stamp;          /* of COMMIT and TIME, once the view is open: where the cut is */
};

#define REPLICA_VIEW_MOUNT_OPTIONS_MAX 256 /* bytes */

/* What a view keeps for its mount (replica/view_mount.h). */
struct replica_view_mount {
    uint8_t options[REPLICA_VIEW_MOUNT_OPTIONS_MAX];
    size_t options_n; /* 0: none are recorded. */
    bool is_scratch;  /* The view is READ_ONLY, but it takes changes, which are never committed. */
};

struct replica_view_options {
    struct replica_id id; /* chosen by the caller, random */
    struct replica_id volume;
    struct replica_path sub; /* canonical; the view's root inside the volume */
    uint32_t flags;
    uint32_t uid;                 /* who opened it */
    uint64_t snapshot;            /* apply_seq */
    struct replica_vector vector; /* what the snapshot stands for */
    char label[REPLICA_VIEW_LABEL_MAX +
               1];                       /* for people and to attach again: "" or a name unique per volume */
    struct replica_view_version version; /* With a TAG, `sub` lies in the tag's tree (replica/view_sub.h). */
    struct replica_id
        partial;  /* The layer that it reads in place of the map (replica/view_partial.h), or zero. */
    bool is_lazy; /* While it is being opened: it may get such a layer. */
    struct replica_view_mount mount;
};
/* Whether a view shows a commit or a time (replica/cut.h). No reload moves it. */
static inline bool replica_view_is_cut(const struct replica_view_options *options)
{
    return options->version.kind == REPLICA_VIEW_COMMIT || options->version.kind == REPLICA_VIEW_TIME;
}
static inline bool replica_view_takes_changes(const struct replica_view_options *options)
{
    return !(options->flags & REPLICA_VIEW_READ_ONLY) || options->mount.is_scratch;
}
/* Errors: INVALID (sub, label), EXISTS (id or label), NOSPACE (too many), NOMEM. */
int replica_view_open(struct replica_views *views, const struct replica_view_options *options,
                      struct replica_kv_batch *log, struct replica_view **ret_view);
/* Forgets the view and its overlay, about max records per call: AGAIN until 0. BUSY while a commit is in
 * flight. */
int replica_view_close(struct replica_view *view, size_t max, struct replica_kv_batch *log);

/* Forgets all changes of a scratch view at once, and deletes about max of their records per call: AGAIN until
 * 0. Errors: CORRUPT, IO, NOMEM. */
int replica_view_discard_scratch(struct replica_view *view, size_t max, struct replica_kv_batch *log);

/* Sets or clears REPLICA_VIEW_HELD. */
void replica_view_hold(struct replica_view *view, bool hold, struct replica_kv_batch *log);

/* Sets the label, which may be empty, and sets or clears REPLICA_VIEW_PRIVATE. Errors: EXISTS (another view of the volume
 * has that label). */
int replica_view_relabel(struct replica_view *view, const char *label, bool is_private,
                         struct replica_kv_batch *log);

/* Sets or clears REPLICA_VIEW_IN_DOUBT. */
void replica_view_doubt(struct replica_view *view, bool doubt, struct replica_kv_batch *log);

/* Replaces the flags that describe the view's mount (FOLLOWS, WARMS, VERIFIES, SHARED and TIMEOUT) by those in `flags`. */
void replica_view_follow(struct replica_view *view, uint32_t flags, struct replica_kv_batch *log);

/* NULL: there is none, or it is being closed … */
struct replica_view *replica_view_find(struct replica_views *views, const struct replica_id *id);
/* … which whoever closes it goes on with. */
struct replica_view *replica_view_find_to_close(struct replica_views *views, const struct replica_id *id);
/* The same, by label. */
struct replica_view *replica_view_find_label(struct replica_views *views, const struct replica_id *volume,
                                             const char *label);
size_t replica_view_table_count(const struct replica_views *views);
struct replica_view *replica_view_table_at(struct replica_views *views, size_t index);

/* Borrowed, of the view as it is now. */
struct replica_view_info {
    struct replica_view_options options; /* snapshot and vector are current */
    uint64_t dirty;                      /* overlay records in dirty generations */
    uint64_t committing;                 /* and in those of the commit in flight, if there is one */
    uint64_t generation;                 /* that is written to; a freeze raises it, nothing lowers it */
    bool parted; /* the commit in flight, or the last one, took only the first of what was dirty */
    enum replica_commit_state commit;
    struct replica_id commit_id;
    struct replica_stamp stamp; /* of STAMPED */
    bool has_purged_commit;     /* The commit in flight may have purged data, and can no longer be changed. */
    struct replica_vector own;  /* dots of own commits not yet covered by the snapshot */
};
const struct replica_view_info *replica_view_info(const struct replica_view *view);

/* After a restart: forgets what was left of a directory's move that it cut off, and dirty records whose
 * content is not here, which only a loss of power can bring about: they were not synced, their bytes are
 * gone, and no commit could ever publish them. *ret_n: how many of these. */
int replica_view_lost_forget(struct replica_view *view, struct replica_contents *contents,
                             struct replica_kv_batch *log, size_t *ret_n);
/* The same for what names a draft whose file is gone. *ret_n: how many dirty or frozen records. */
int replica_view_lost_forget_draft(struct replica_view *view, uint64_t draft, struct replica_kv_batch *log,
                                   size_t *ret_n);

struct replica_view_lost_visitor {
    void (*visit)(void *context, struct replica_path path); /* The path is as in replica_view_draft_path. */
    void *context;
};
/* Visits the files that replica_view_lost_forget would revert, and changes nothing. Errors: IO, CORRUPT, NOMEM. */
int replica_view_lost_each(struct replica_view *view, struct replica_contents *contents,
                           struct replica_view_lost_visitor visitor);

/* Nobody has that content any more: what names it goes, and the file is as it was before; so is the one that
 * was moved from elsewhere. *ret_n grows by the names that it was given, and ret_name is the first of all, in
 * the view, if *ret_n was 0. */
int replica_view_lost_undo_content(struct replica_view *view, const struct replica_content_id *content,
                                   struct replica_kv_batch *log, char ret_name[REPLICA_PATH_MAX + 1],
                                   size_t *ret_n);

/* The volume was rewound to that vector (replica/rewind.h), so the dots that the view knows may mean other
 * commits. Its next commits depend on the vector instead, and the next reload covers its own commits. The
 * snapshot and the drafts stay. */
void replica_view_lost_history(struct replica_view *view, const struct replica_vector *vector,
                               struct replica_kv_batch *log);

/* Visits each record that names a draft; path is as in replica_view_draft_path. A non-zero result ends
 * it and is returned. */
int replica_view_each_draft(struct replica_view *view,
                            int (*visit)(void *context, uint64_t draft, struct replica_path path),
                            void *context);

/* A whole path in the volume that names a draft, for people; empty if the view shows no name of its link object. ret_text:
 * REPLICA_PATH_MAX + 1 bytes. Errors: NOTFOUND. */
int replica_view_draft_path(struct replica_view *view, uint64_t draft, char *ret_text,
                            struct replica_path *ret_path);

/* Whether only the newest generation names that draft, and once: then no commit has taken it, and no copy of
 * its file shares it. */
bool replica_view_draft_is_fresh(struct replica_view *view, uint64_t draft);

/* Adds to names (opaque, empty at first) those that drafts lose by a batch of the log. */
void replica_view_draft_lost_names(const struct replica_kv_batch *log, struct replica_buffer *names);
/* Of the drafts that lost these names, visits each that has no other, and so will never have one again: its
 * file may go once all that was written until now is durable. Clears names. A non-zero result ends it and is
 * returned. Errors: CORRUPT, IO. */
int replica_view_draft_each_unnamed(struct replica_views *views, struct replica_buffer *names,
                                    int (*visit)(void *context, uint64_t draft), void *context);

/* Reading: the overlay over the snapshot, shown as users see it; paths are relative to the view's sub-path.
 * Errors as replica_map_lookup and replica_map_list. */
int replica_view_lookup(struct replica_view *view, struct replica_path path,
                        struct replica_version *ret_version);
int replica_view_list(struct replica_view *view, struct replica_path dir, struct replica_path after,
                      size_t max, size_t *reads, bool *ret_more,
                      int (*visit)(void *context, struct replica_path name,
                                   const struct replica_version *version),
                      void *context);

/* Finds one path of a link object. ret_text: REPLICA_PATH_MAX + 1 bytes. Errors: NOTFOUND (the object has no
 * name inside the view's sub-path), CORRUPT, IO, NOMEM. */
int replica_view_links_find(struct replica_view *view, const struct replica_id *object, char *ret_text,
                            struct replica_path *ret_path);

/* What the view's own sub-path is in the volume. One that is missing reads as an empty directory, and the
 * first write makes it. Errors: NOTFOUND (missing), NOTDIR (it, or a parent of it, is something else). */
int replica_view_lookup_sub(struct replica_view *view);

/* The volume as it was at an older place of its order, whatever the view's snapshot and drafts: whole only
 * from swept_seq on (replica/volume.h). Links are not counted. Errors as replica_map_list. */
int replica_view_list_at(struct replica_view *view, uint64_t apply_seq, struct replica_path dir,
                         struct replica_path after, size_t max, size_t *reads, bool *ret_more,
                         int (*visit)(void *context, struct replica_path name,
                                      const struct replica_version *version),
                         void *context);

/* The version of path that a commit wrote (replica_map_history_version_by), whatever the view's snapshot and
 * drafts. Errors: NOTFOUND. */
int replica_view_lookup_by_commit(struct replica_view *view, struct replica_path path,
                                  const struct replica_id *commit, struct replica_version *ret_version);

/* Whether path exists in only one of the view's snapshot and the earlier one `since`. True also if that cannot be read. */
bool replica_view_lookup_came_or_went(struct replica_view *view, struct replica_path path, uint64_t since);

/* Every version that is kept of path (replica_map_history), newest first. */
int replica_view_lookup_history(struct replica_view *view, struct replica_path path,
                                int (*visit)(void *context, const struct replica_version *version),
                                void *context);

/* Writing. Each takes effect whole or not at all, into the log batch. An alias (replica/map.h) can be read,
 * removed and renamed, not written: that would be READONLY, too. Errors of all: READONLY; NOTFOUND (a
 * parent), NOTDIR, PERM (a hard link in a view with REPLICA_VIEW_NO_LINKS). */
/* Creates or replaces path by entry (kind any but LINK; a file's blob may be DRAFT). Other names of a file
 * that is replaced keep it. Errors: ISDIR (a non-directory over a directory), EXISTS (a directory over a
 * non-directory); a directory over a directory changes its metadata, and sets its mtime. */
int replica_view_put(struct replica_view *view, struct replica_path path, const struct replica_entry *entry,
                     struct replica_kv_batch *log);
/* The same, but a file that is there changes under all its names: what writing to it does, and setting its
 * mode. A directory keeps the mtime that it shows. */
int replica_view_write(struct replica_view *view, struct replica_path path, const struct replica_entry *entry,
                       struct replica_kv_batch *log);
/* Like replica_view_put, for a version that this view shows or showed. A restart keeps a copy of committed data even if
 * this node lacks that data. */
int replica_view_copy(struct replica_view *view, struct replica_path path,
                      const struct replica_version *source, struct replica_kv_batch *log);
/* Puts an older version, as it was shown, under its path again, where nothing is now. What was one of several
 * names of a file is so again: with the file as it is now, if it has other names left. */
int replica_view_put_back(struct replica_view *view, struct replica_path path,
                          const struct replica_version *version, struct replica_kv_batch *log);
/* Makes the missing parents of path as directories (mode 0755, the given owner). AGAIN if it made any: the
 * next call sees them. */
int replica_view_write_parents(struct replica_view *view, struct replica_path path, uint32_t uid,
                               uint32_t gid, int64_t mtime_ns, struct replica_kv_batch *log);
/* AGAIN until it is known whether a directory is empty of which many names have gone. Errors: NOTEMPTY for a
 * directory with shown children; INVALID for the root. */
int replica_view_remove(struct replica_view *view, struct replica_path path, struct replica_kv_batch *log);
/* Removes a directory and all that is below it, at once, however much it is: the commit pays for that. Files
 * that have other names, too, must have gone from it before. Errors: NOTFOUND, NOTDIR, INVALID for the root;
 * NOSPACE: the view cannot note another one, until it has been committed and reloaded. */
int replica_view_remove_whole(struct replica_view *view, struct replica_path path,
                              struct replica_kv_batch *log);
/* Whether a directory holds more than about max entries. Errors: NOTFOUND, NOTDIR. */
int replica_view_holds_more(struct replica_view *view, struct replica_path path, uint64_t max,
                            bool *ret_more);
/* rename(2): replaces a non-directory or an empty directory. A directory moves with all that is below it: a
 * large one at once, the commit pays for what is in it; one that some calls can move, about max entries per
 * call: AGAIN until 0 (max 0: any at once). Nothing of it is seen before the last call, by this view's
 * readers neither, and a commit in between has nothing of it. After an error, or if it is given up (no
 * further call), or cut off by a restart, all is as it was; what else is written meanwhile makes it begin
 * again. Errors: NOTFOUND, NOTEMPTY, ISDIR, NOTDIR, INVALID (into itself), TOOBIG (a path below would be too
 * long). */
int replica_view_rename(struct replica_view *view, struct replica_path from, struct replica_path to,
                        size_t max, struct replica_kv_batch *log);
/* Two names that are there change places, at one moment, with all that is below them. Directories move as
 * with replica_view_rename: AGAIN until 0, at once if one is large or max is 0. Errors: NOTFOUND; INVALID:
 * one is below the other; TOOBIG: a path below would be too long. */
int replica_view_exchange(struct replica_view *view, struct replica_path a, struct replica_path b, size_t max,
                          struct replica_kv_batch *log);
/* link(2); object is a fresh random id, used if `from` has one name so far. */
int replica_view_link(struct replica_view *view, struct replica_path from, struct replica_path to,
                      const struct replica_id *object, struct replica_kv_batch *log);

/* Committing. */
/* Freezes every dirty generation under a commit id. Errors: BUSY (one is in flight), NOTFOUND (nothing is
 * dirty). */
int replica_view_commit_freeze(struct replica_view *view, const struct replica_id *commit, uint64_t time_ms,
                               struct replica_kv_batch *log);
/* Begins a commit whose ops do not come from the overlay. The view has no dirty records and no commit in flight.
 * It shows the ops only after a reload. */
void replica_view_commit_freeze_empty(struct replica_view *view, const struct replica_id *commit,
                                      uint64_t time_ms, struct replica_kv_batch *log);
/* The commit in flight has more changes than one op list can hold: it is thawed, and the next freezes take
 * only the first of them, in the order in which they were written, until all is committed. Errors: TOOBIG:
 * they cannot be parted. */
int replica_view_part(struct replica_view *view, struct replica_kv_batch *log);
/* The next draft that the commit needs and that is not a content yet, after `after` (0: first). Errors:
 * NOTFOUND: all are. */
int replica_view_settle_next(struct replica_view *view, uint64_t after, uint64_t *ret_draft);
/* Replaces draft by the blob it became (INLINE or CONTENT), wherever the overlay names it. mtime_ns: the draft's
 * mtime; NULL: as its entries say. written_ms: the wall clock at its last write; 0: unknown. */
int replica_view_settle(struct replica_view *view, uint64_t draft, const struct replica_blob *blob,
                        uint64_t size, const int64_t *mtime_ns, uint64_t written_ms,
                        struct replica_kv_batch *log);
/* Appends the frozen op list to ops in order, about max records per call; AGAIN until 0. position: opaque,
 * empty at first. Counts are added to. Ops that change nothing against their base are kept: an op is always
 * recorded; but not the removal of what only this view has seen. */
int replica_view_commit_ops(struct replica_view *view, struct replica_buffer *position, size_t max,
                            struct replica_buffer *ops, uint64_t *op_count, uint64_t *byte_count);
/* The journal of the commit in flight, chosen by the module quorum: kept with the view, given back after a
 * restart. */
int replica_view_commit_journal(struct replica_view *view, const void *data, size_t n,
                                struct replica_kv_batch *log);
int replica_view_commit_journal_read(struct replica_view *view, struct replica_buffer *ret_data);
int replica_view_commit_stamp(struct replica_view *view, const struct replica_stamp *stamp,
                              struct replica_kv_batch *log);
/* The frozen commit is handed to its group; data is its journal. */
int replica_view_commit_join(struct replica_view *view, const void *data, size_t n,
                             struct replica_kv_batch *log);
/* Sets has_purged_commit durably, until the commit ends. The commit is STAMPED or JOINED. */
void replica_view_commit_note_purge(struct replica_view *view, struct replica_kv_batch *log);
/* The voters may have published the commit in flight, and have forgotten it. hlc is that of a STAMPED commit, and 0 for a
 * JOINED one. Call this before the thaw, so that a purge erases its files and their later changes.
 * Errors: CORRUPT, IO, NOMEM. */
int replica_view_commit_note_forgotten(struct replica_view *view, uint64_t hlc, struct replica_kv_batch *log);
/* It certainly did not happen: the frozen generations are dirty again. */
int replica_view_commit_thaw(struct replica_view *view, struct replica_kv_batch *log);
/* Its op list is empty: it ends without a commit. */
int replica_view_commit_pass(struct replica_view *view, struct replica_kv_batch *log);
/* It is committed, at that dot. */
int replica_view_commit_done(struct replica_view *view, const struct replica_stamp *stamp,
                             const struct replica_dot *dot, struct replica_kv_batch *log);

/* Moves the snapshot; drafts stay. Committed generations whose commit id `covers` says is in it leave the
 * overlay, about max records per call: AGAIN until 0 (reads are right meanwhile). */
int replica_view_reload(struct replica_view *view, uint64_t snapshot, const struct replica_vector *vector,
                        size_t max,
                        bool (*covers)(void *context, const struct replica_id *commit,
                                       const struct replica_dot *dot),
                        void *context, struct replica_kv_batch *log);

/* Whether the overlay of a view of that volume (NULL: of any) names content. Indexed: one seek, and one
 * more for each view of another volume that names it, of which at most REPLICA_VIEWS_VISITED_MAX are
 * passed over. */
#define REPLICA_VIEWS_VISITED_MAX 256
int replica_view_table_refers(struct replica_views *views, const struct replica_id *volume,
                              const struct replica_content_id *content, bool *ret_refers);

/* Whether a view names content in what it has not committed yet, so that this store may have the only copy.
 * What it has committed is the voters' to keep, though the view shows it until it is reloaded, and is fetched
 * again when it is read. Full voters free it last (replica/view_shown.h). */
int replica_view_table_needs(struct replica_views *views, const struct replica_content_id *content,
                             bool *ret_needs);

/* The lowest snapshot that the view reads: a directory that it has moved keeps its snapshot through reloads. */
uint64_t replica_view_oldest_seq(const struct replica_view *view);
/* The lowest snapshot that any view of volume holds; UINT64_MAX if none. */
uint64_t replica_view_table_oldest_seq(const struct replica_views *views, const struct replica_id *volume);

/* Asserts what must hold of all views between changes; for tests and simulations. */
void replica_view_check_invariants(const struct replica_views *views);

#endif
