/* The inside of views, shared by the view_*.c files. Records of the log kv:
 *   w view                                    the view
 *   x view target-key 00 inverted-generation  an overlay record
 *   y view generation target-key              there is an overlay record: what a commit looks through
 *   X content view target-key 00 generation   an overlay record names that content
 *   D view draft target-key 00 generation     an overlay record names that draft
 *   N view object target-key 00 generation    an overlay record makes that name a link of the object
 *   J view                                    the journal of the commit in flight
 *   c view inverted-lowest-generation         a commit of this view that no snapshot covers yet
 *   m view generation                         a directory that was moved or removed whole
 *   T view 00 directory                       the note of a directory's mtime (view_times.h)
 *   x, y, D, T, each with view ff             a fence, as long as there is the view: a cursor that passes the
 *                                             last record stops here. Else it would pass over all that was
 *                                             deleted from the next view, too, which can take tens of
 *                                             milliseconds */
#ifndef REPLICA_SRC_VIEW_H
#define REPLICA_SRC_VIEW_H

#include "metadata/entry.h"
#include "metadata/map/map.h"
#include "replica/layer.h"
#include "replica/list.h"
#include "replica/path_set.h"
#include "replica/tag_kv.h"
#include "replica/view.h"
#include "replica/view_leftover.h"
#include "replica/view_limit.h"
#include "replica/view_mount.h"
#include "replica/view_overwritten.h"
#include "replica/view_partial.h"
#include "replica/view_quota.h"
#include "replica/view_shown.h"
#include "replica/view_snapshot.h"
#include "replica/view_unfinished.h"
#include "view/view_generation.h"
#include "view/view_link_counts.h"

struct view_commit {
    uint64_t low, high; /* generations */
    struct replica_id commit;
    struct replica_stamp stamp;
    struct replica_dot dot;
    uint64_t time_ms;
};

/* Own commits that are held in memory, the newest of those that no snapshot covers yet. There may be any
 * number: each has a record, and an older one is covered as soon as the oldest of these is. */
#define VIEW_OWN_MAX 256

/* Whether the volume has, or had, nothing in a directory. Found out by the second lookup in it. */
enum view_freshness { VIEW_FRESHNESS_UNKNOWN, VIEW_FRESH, VIEW_NOT_FRESH };

/* A whole path of which something was found out. */
struct view_known {
    char text[REPLICA_PATH_MAX + 1];
    size_t size;
    bool any;
};

/* All that is below a directory was put below another one, too, or removed. view_graft.c */
struct view_graft {
    uint64_t generation; /* what is written in it, or later, lies above */
    /* The view right before: its last generation, and what lay beneath */
    uint64_t before, snapshot, floor;
    struct replica_path from, to; /* whole; to of size 0: what was below `from` was removed */
    /* Only names in directories whose paths, behind that of the directory which it changes, are from `low` on
     * and before `high`; high of size 0: to the end */
    struct replica_path low, high;
    struct replica_view *past; /* the view right before; NULL: nobody has asked yet */
    char text[];               /* of the paths */
};

/* Of a view: one may lead to another, and each may have a view of the past in memory. */
#define VIEW_GRAFTS_MAX 64
/* Generations that each takes up, so that it can be parted if it is more than a commit can hold. */
#define VIEW_GRAFT_PARTS 1024

/* replica/view_shown.h */
struct view_bases {
    struct replica_view_basis *items; /* REPLICA_VIEW_BASES_MAX; NULL until the first one */
    size_t n;
};
/* To be called before the snapshot changes. */
void view_shown_leave_snapshot(struct replica_view *view);

/* The generations of a tentative change (replica/view_shared.h). */
struct view_tentative {
    uint64_t low;  /* 0: there is none. */
    uint64_t high; /* UINT64_MAX until the change is selected for its commit */
    /* Its newest generation has only the unfinished files that it has moved, which its commit leaves out. */
    bool has_unfinished;
};

/* replica/view_removals.h */
struct view_removals {
    uint64_t round;                    /* in the tombstones of the trailing removals */
    uint64_t since_ms;                 /* when a commit first withheld the removals; 0: none has */
    struct replica_path_set later;     /* the saves that began after them */
    struct replica_path_set saves;     /* those of these for which they wait */
    struct replica_path_set directory; /* the deepest new one, until a save begins in it; whole */
    bool are_trailing, is_stored;
};

/* The number of names in a directory or in the whole volume, with what is applied up to `seq`. */
struct view_tally {
    bool is_valid;
    uint64_t scope, seq;
    int64_t n;
};

#define VIEW_LIMIT_BOUNDS  256 /* Directories share them by hash. */
#define VIEW_LIMIT_TALLIES 4   /* Few directories are near their limit at once. */

/* The state of view_limit.c. */
struct view_limit {
    uint64_t
        pending; /* the first generation that the replica had not applied at the last check; 0: unknown */
    uint32_t added[VIEW_LIMIT_BOUNDS + 1]; /* at least the names that these add; the last is for the volume */
    struct view_tally tallies[VIEW_LIMIT_TALLIES], applied;
    bool is_waived;   /* Data that is being saved must not be refused. */
    uint64_t changes; /* of records, in this life */
};
/* Checks whether a new name at a whole path fits. Errors: LIMIT, CORRUPT, IO, NOMEM. */
int view_limit_check(struct replica_view *view, struct replica_path full, bool is_new_inode);
/* A record adds (1) or removes (-1) a name. is_shown: the record is not staged. */
void view_limit_note(struct replica_view *view, struct replica_path full, int change, bool is_shown);
void view_limit_forget(struct replica_view *view); /* Names have changed without such notes. */
/* The first generation that the replica has not applied. */
uint64_t view_limit_first_pending(struct replica_view *view, const struct replica_volume *volume);

/* Asks the hook whether an entry may replace another one, or NULL. Errors: QUOTA, CORRUPT, IO, NOMEM. */
int view_quota_admit(struct replica_view *view, const struct replica_entry *entry,
                     const struct replica_entry *replaced);

struct replica_view {
    struct replica_views *views;
    struct replica_view_info info;
    char sub[REPLICA_PATH_MAX + 1];
    char requested_sub[REPLICA_PATH_MAX]; /* replica/view_sub.h */
    size_t requested_sub_n;               /* 0: it is the same as sub */
    struct view_generations generations;
    struct view_commit frozen; /* info.commit != NONE */
    struct view_commit last;   /* the newest committed one: bases of what was written while it was frozen */
    struct view_commit last_explicit;     /* replica/view_confirm.h; zero: none since the view was loaded */
    struct view_commit own[VIEW_OWN_MAX]; /* oldest first */
    size_t own_n;
    uint64_t forgotten_hlc;   /* of the stamp of the commit that VIEW_FORGOTTEN stands for */
    struct identity_gap *gap; /* identity_index.c; may be NULL */
    bool sweeping;            /* records at or below floor are left to forget */
    struct map_key swept; /* of `y`: what comes before it has been forgotten; of size 0: from the beginning */
    /* The directory that is being moved into the stage; NULL: what is in it is to be forgotten */
    struct view_move *move;
    struct view_scan *scan; /* of a directory that is looked through in pieces; NULL: none */
    struct view_graft *grafts[VIEW_GRAFTS_MAX]; /* oldest first */
    size_t grafts_n;
    struct replica_view *now; /* of a view of the past: the present one, whose grafts it shares; else NULL */
    struct view_ops *ops;     /* an op list that is being made; NULL: none, or without grafts */
    uint64_t written;         /* bytes of changes in the newest generation, in this life */
    /* Not 0: changes that were too many for one commit are committed in parts. What is left of them was
     * written when the first parts were dirty, too, so its records do not say that it builds on these. That
     * is looked up among own commits from this generation on */
    uint64_t parts_low;
    size_t units_max;         /* generations with changes that a commit takes, as more did not fit; 0: all */
    struct view_known parent; /* it and all above it are directories, with entries of their own */
    struct view_known listed; /* it and all above it are shown as directories */
    struct view_known fresh;  /* the directory that was asked about last: is it new in this view? */
    enum view_freshness freshness;
    struct view_known absent;          /* The snapshot shows nothing at it, and so nothing below it. */
    uint64_t undone;                   /* replica_view_reader_undone */
    struct view_unseen {               /* replica/view_unseen.h */
        struct replica_list notes;     /* of commits, until the node takes them */
        size_t finished_n;             /* The first so many are not of the commit in flight. */
        bool is_resumed;               /* Their commit began before a restart, so no caller waits for it. */
        struct replica_list dirty;     /* notes of changes that no commit has taken yet */
        struct replica_path_set whole; /* directories that this commit creates or removes */
        struct replica_path_set found; /* split directories that are to be reported */
        struct replica_list reports;   /* their notes */
    } unseen;
    struct view_times {      /* view_times.c */
        uint64_t writes;     /* of notes, since they were last deleted or the view was loaded */
        uint64_t last_touch; /* a hash of the last note, if that was for a change of names; else 0 */
    } times;
    struct view_voids {                 /* view_void.c */
        bool is_searching;              /* A reload has yet to look at some records. */
        struct replica_buffer position; /* the key of the next one */
    } voids;
    struct view_bases bases;
    struct view_limit limit;
    struct view_link_counts link_counts; /* A view of the past does not use them. */
    struct view_tentative tentative;
    struct replica_view_leftover leftover;
    struct replica_view_unfinished_report unfinished;
    struct view_killed { /* view_abandoned.c: what was set aside since the view was loaded */
        struct replica_path_set moved;
        struct replica_path_set torn; /* the last such file of a shared view, if any */
        struct replica_stamp torn_base;
    } killed;
    struct view_removals removals;
    struct replica_list moved_files; /* view_previous.c; the unfinished ones of the rename under way */
    bool has_frozen_abandoned;       /* replica_view_unfinished_needs_condition */
    unsigned finished_generations; /* begun for replica_view_unfinished_keep_finished since the last freeze */
    bool may_have_abandoned;       /* view_abandoned.c */
    uint64_t kept;                 /* replica_view_shared_kept */
    struct replica_path_set replaced; /* replica_view_shared_replaced */
    bool is_writing;                  /* The records that are put now are writes (replica/view_shared.h). */
    bool may_have_journals;           /* Some record may be that of a database's journal. */
    bool has_diverged;                /* view_diverged.c has records. */
    bool has_copies;                  /* So has view_copies.c. */
    uint64_t dirty_snapshot;  /* the snapshot of uncommitted changes that a reload has kept; 0: none */
    uint64_t told_generation; /* replica_view_copies_tell */
    char *overwritten[REPLICA_VIEW_OVERWRITTEN_MAX]; /* owned; unused places are NULL, and come last */
    bool closing;
    bool is_snapshot_lost;             /* replica/view_snapshot.h */
    uint64_t blind_generation;         /* Grafts that were made before it have lost their snapshot. */
    struct replica_layer layer;        /* Zero without REPLICA_VIEW_LAYERED. */
    struct replica_partial_kv partial; /* view_map sets it up. */
};

/* A directory on its way. All of it is written into the stage, a generation that nobody sees, and becomes
 * visible by one record. view_stage.c */
struct view_move {
    char from[REPLICA_PATH_MAX + 1], to[REPLICA_PATH_MAX + 1], at[REPLICA_PATH_MAX + 1];
    size_t from_n, to_n, at_n;
    struct map_place place; /* in `at` */
    uint64_t records;       /* staged */
    uint64_t newest_draft;  /* when it began (view_trace.h) */
    bool exchanges;         /* what `to` was becomes `from` … */
    bool returns;           /* … and is a directory, too, that has not been walked through yet */
    bool
        passed; /* The next commit makes it stale: one was in flight when it began, or it rests on dirty records. */
    /* The view is not what it was when it began: written by who had given up this move, or reloaded */
    bool stale;
    int error; /* not 0: it is being undone, and this is the answer then */
};

struct view_scan {
    char dir[REPLICA_PATH_MAX + 1];
    size_t dir_n;
    struct map_place place;
    uint64_t snapshot;
};

struct replica_views {
    struct replica_kv *log, *map;
    struct replica_tag_kv tags;  /* over the map */
    struct replica_view **items; /* sorted by id */
    size_t n, capacity;
    uint64_t wall_ms, wall_ns;         /* as it was last told */
    replica_view_limit_fn find_limits; /* may be NULL */
    void *limits_context;
    struct replica_view_quota_hook *quota_hook;     /* may be NULL */
    struct replica_view_writes_hook *writes_hook;   /* may be NULL */
    struct replica_unseen *unseen;                  /* It saves the notes of the views; may be NULL. */
    struct replica_view_writers_hook *writers_hook; /* may be NULL */
    uint64_t newest_draft;                          /* view_trace.h */
    bool has_leftover_report, has_unfinished_report;
};

/* The committed version that a file was before it was moved, or that a forgotten commit may have made of it
 * (view_forgotten.c). An empty path: the file was not moved, or is new. */
struct view_origin {
    struct replica_path path;
    uint64_t hlc; /* 0 with a path: the version had no stamp yet */
};
/* The hlc of a new file, which has nothing of the version that it replaces. */
#define VIEW_ORIGIN_NEW UINT64_MAX

/* The mark of a file (replica/view_unfinished.h). */
enum view_wait { VIEW_WAIT_NONE, VIEW_WAIT_UNFINISHED, VIEW_WAIT_ABANDONED };

/* An overlay record. bytes back the entry and the origin. The tombstone of a directory keeps its entry; so does that of a
 * file that was moved away, if the volume has its bytes: should nobody have them any more, the move is undone
 * at both ends. */
struct view_record {
    struct replica_buffer bytes;
    uint64_t generation;
    bool tombstone;
    /* There is no such record: a graft stands for it. It has no base: see view_graft_derived_base */
    bool derived;
    /* Its content was one of the volume's when this was written, or of a commit that may have been minted:
     * others have it, whatever is lost here */
    bool kept;
    /* Not 0: the base is the version that this generation of the view publishes. If `base` is set too, that
     * generation removes the version `base` instead. */
    uint64_t base_generation;
    struct replica_stamp base;
    /* Not 0: it is a write (replica/view_shared.h), and this is one more than the snapshot of the file's first write. */
    uint64_t write_since;
    enum view_wait wait;
    bool is_torn;           /* The abandoned file has the mark REPLICA_VIEW_MARK_TORN. */
    bool is_passed;         /* The unfinished file has the mark REPLICA_VIEW_MARK_PASSED. */
    uint64_t removal_round; /* Not 0: the removal was trailing in that round (view_removals.c). */
    struct view_origin origin;
    struct entry_trace trace;
    struct replica_entry entry;
};

/* Whether the path was created again while its removal was in a commit. */
static inline bool view_record_follows_removal(const struct view_record *record)
{
    return record->base_generation != 0 && !replica_stamp_is_zero(&record->base);
}

static inline bool view_record_is_draft(const struct view_record *record)
{
    return record->entry.kind == REPLICA_KIND_FILE && record->entry.blob.kind == REPLICA_BLOB_DRAFT;
}

static inline bool view_record_is_link_of(const struct view_record *record, const struct replica_id *object)
{
    return !record->tombstone && record->entry.kind == REPLICA_KIND_LINK &&
           replica_id_equal(&record->entry.object, object);
}

/* Whether the records of that generation are certainly in no commit yet. */
bool view_record_is_uncommitted(const struct replica_view *view, uint64_t generation);
void view_record_init(struct view_record *record);
void view_record_close(struct view_record *record);
int view_record_decode(const uint8_t *data, size_t n, struct view_record *record);
void view_record_code(struct replica_codec *c, struct view_record *record);

/* What records name a whole path by. */
static inline struct replica_target_name view_name_of(struct replica_path full)
{
    return (struct replica_target_name){.target = REPLICA_TARGET_PATH, .path = full};
}

/* Whole paths: the view's sub-path before the caller's. Errors: TOOBIG; NOTFOUND for a reserved path (replica/tag.h);
 * EXPIRED (replica/view_snapshot.h), except for the root, through which a mount is reloaded. */
int view_full_path(const struct replica_view *view, struct replica_path path,
                   char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full);

void view_record_key(const struct replica_view *view, const struct replica_target_name *name,
                     struct map_key *ret_key);
/* The map in which the view's snapshot is read, and the volume's own, for any other state. Neither counts links. */
struct replica_map view_map(const struct replica_view *view);
struct replica_map view_volume_map(const struct replica_view *view);
/* The same for shown reads beneath the overlay: it shows a removed directory in which the overlay has a live path. */
struct replica_map view_below_map(struct replica_view *view);
/* The record of one generation. overlay: its key without that. Errors: NOTFOUND. */
int view_record_get(const struct replica_view *view, const struct map_key *overlay, uint64_t generation,
                    struct view_record *ret_record);
/* The same of a record that an index has. Errors: CORRUPT: it is not there. */
int view_record_indexed(const struct replica_view *view, const struct map_key *overlay, uint64_t generation,
                        struct view_record *ret_record);
/* The newest that there is of the generations above `floor`, up to `high`. Errors: NOTFOUND. */
int view_record_newest(const struct replica_view *view, const struct map_key *overlay, uint64_t floor,
                       uint64_t high, struct view_record *ret_record);
/* The newest overlay record that counts, or a derived one. Errors: NOTFOUND. */
int view_record_find(struct replica_view *view, const struct replica_target_name *name,
                     struct view_record *ret_record);
/* The same as it was at the end of the generation `high`. */
int view_record_find_at(struct replica_view *view, const struct replica_target_name *name, uint64_t high,
                        struct view_record *ret_record);
/* view_record_find as a version; a tombstone is one, too. */
int view_record_show(struct replica_view *view, const struct replica_target_name *name,
                     struct replica_version *ret_version);
/* Overlay, else snapshot, as merged. Errors: NOTFOUND (also for a tombstone, which ret_version then
 * holds). */
int view_record_merged(struct replica_view *view, const struct replica_target_name *name,
                       struct replica_version *ret_version, bool *ret_overlaid);
/* Whether what was written in this generation is in the commit in flight. */
bool view_record_is_frozen(const struct replica_view *view, uint64_t generation);
/* … and not one of a move that is under way. view_settle.c */
bool view_settle_includes(const struct replica_view *view, uint64_t generation);
/* Whether the path lies in a directory of which the volume knows nothing, so that the snapshot need not be
 * asked: what is put into a new directory costs half then, and a quarter in a large volume. False also when
 * that is not known. */
bool view_lookup_is_fresh(struct replica_view *view, struct replica_path full);
/* Sets up a view that reads as this one did at the end of the generation `high`. It needs no closing, and is valid until
 * this one changes. */
void view_lookup_past(struct replica_view *view, uint64_t high, struct replica_view *ret_past);
/* Whether anything is drafted or not yet covered, so that the snapshot is not all. */
bool view_has_overlay(const struct replica_view *view);
/* How many names the object has, overlay and snapshot together. */
int view_links_count(struct replica_view *view, const struct replica_id *object, uint32_t *ret_n);
/* Sets that number in a version that the view shows. The lookups and pages below leave it at 1. */
int view_links_show(struct replica_view *view, struct replica_version *version);
/* Names may have changed in another way than by view_record_put and its variants. */
void view_links_forget(const struct replica_view *view);
/* Adds the whole paths that this view has made names of the object, but at which its commits may have left another writer's file. */
int view_links_list_detachable(struct replica_view *view, const struct replica_id *object,
                               struct replica_path_set *names);
/* Adds the whole paths whose records in the newest generation make them names of the object. */
int view_links_list_newest(struct replica_view *view, const struct replica_id *object,
                           struct replica_path_set *names);
/* Adds its names inside the view's sub-path, relative to that. Errors: also LIMIT. */
int view_links_list(struct replica_view *view, const struct replica_id *object,
                    struct replica_path_set *names);
/* The whole path that an alias stands for, into ret_text. Errors: NOTFOUND: path is not an alias. */
int view_lookup_alias_base(struct replica_view *view, struct replica_path full,
                           char ret_text[REPLICA_PATH_MAX + 1],
                           struct replica_path *ret_full); /* also where the view has drafted over it */
int view_lookup_alias_target(struct replica_view *view, struct replica_path full,
                             char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full);
/* Writes a record as it is, into its own generation, and adds it to the indexes. The caller counts it. */
int view_record_write(const struct replica_view *view, const struct replica_target_name *name,
                      const struct view_record *record, struct replica_kv_batch *log);
/* The reverse. */
void view_record_delete(const struct replica_view *view, const struct replica_target_name *name,
                        const struct view_record *record, struct replica_kv_batch *log);
/* Deletes all dirty records of a target. */
int view_record_forget_dirty(struct replica_view *view, const struct replica_target_name *name,
                             struct replica_kv_batch *log);
/* Writes one record into the newest generation (staged: into the stage), with its base and its indexes. */
int view_record_stage(struct replica_view *view, const struct replica_target_name *name, bool tombstone,
                      const struct replica_entry *entry, bool kept, struct replica_kv_batch *log);
/* Writes what is shown at `from` to another name, or to the object of a first hard link. */
int view_record_arrive(struct replica_view *view, const struct replica_target_name *name,
                       struct replica_path from, const struct replica_version *shown,
                       struct replica_kv_batch *log);
int view_record_stage_arrival(struct replica_view *view, const struct replica_target_name *name,
                              struct replica_path from, const struct replica_version *shown,
                              struct replica_kv_batch *log);

/* Origins. view_origin.c. A result's path points into its own `text`. Errors: CORRUPT, IO, NOMEM. */
struct view_origin_copy {
    struct view_origin origin;
    char text[REPLICA_PATH_MAX + 1];
};
static inline bool view_origin_is_set(const struct view_origin *origin)
{
    return origin->path.size > 0 || origin->hlc == VIEW_ORIGIN_NEW;
}
/* Finds the origin for a record that is written over the given one. */
int view_origin_of_edit(struct replica_view *view, struct replica_path path, const struct view_record *record,
                        struct view_origin_copy *ret_copy);
/* Finds the origin of what the frozen commit has at a target. Errors: NOTFOUND. */
int view_origin_of_commit(struct replica_view *view, const struct replica_target_name *name,
                          struct view_origin_copy *ret_copy);
/* Whether a commit has taken the record's move, and has left only its later changes. The file's committed version is then at
 * the record's own target, and the origin may have another file by now. */
int view_origin_is_spent(struct replica_view *view, const struct replica_target_name *name,
                         const struct view_record *record, bool *ret_is);
/* Finds the origin for a record that takes over the file at `from`. */
int view_origin_of_move(struct replica_view *view, struct replica_path from,
                        struct view_origin_copy *ret_copy);

/* Directories that move name by name. view_stage.c */

/* Whether a directory is too large for that, if about max entries move in a call; max 0: each is. */
int view_stage_is_too_large(struct replica_view *view, struct replica_path dir, size_t max, bool *ret_whole);
/* Begins to move a directory to where nothing is, or (other) to change places with what is there. Always
 * AGAIN, or NOMEM. */
int view_stage_begin(struct replica_view *view, struct replica_path from, struct replica_path to,
                     const struct replica_version *source, const struct replica_version *other,
                     struct replica_kv_batch *log);
/* While there is a stage: goes on with this move, about max entries, AGAIN until all of it is shown; or
 * forgets what another one has left there. */
int view_stage_go_on(struct replica_view *view, struct replica_path from, struct replica_path to,
                     bool exchanges, size_t max, struct replica_kv_batch *log);

/* Sets the base of a record of that generation, written over `beneath`. */
int view_record_set_base(struct replica_view *view, const struct replica_target_name *name,
                         uint64_t generation, const struct view_record *beneath, struct view_record *record);

/* Directories that were moved or removed whole. view_graft.c, view_graft_record.c */

/* A copy with a NUL behind it, returned to the caller; NULL: no memory. */
char *view_graft_copy_path(struct replica_path path);
/* The newest graft that decides what is in a directory (whole); NULL: none. */
struct view_graft *view_graft_over(struct replica_view *view, struct replica_path dir);
/* The same as it was at the end of the generation `high`. */
struct view_graft *view_graft_over_at(struct replica_view *view, struct replica_path dir, uint64_t high);
/* The first of these generations; dir: that decides what is in it, or NULL. */
struct view_graft *view_graft_first(struct replica_view *view, uint64_t low, uint64_t high,
                                    const struct replica_path *dir);
/* The directory below which it changes something. */
struct replica_path view_graft_root(const struct view_graft *graft);
/* Whether some directory in dir, or dir itself, may be one in which it changes something. */
bool view_graft_reaches(const struct view_graft *graft, struct replica_path dir);
/* Whether it puts something there; else it removes what was there. */
bool view_graft_moves(const struct view_graft *graft);
/* Where that was before. Errors: TOOBIG. */
int view_graft_origin(const struct view_graft *graft, struct replica_path path,
                      char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_path);
/* The view as it was right before: for reading; the graft's. */
int view_graft_past(struct replica_view *view, struct view_graft *graft, struct replica_view **ret_past);
/* The same with records up to a generation only, into a struct of the caller's, which needs no closing. */
int view_graft_set_past(struct replica_view *view, const struct view_graft *graft, uint64_t generation,
                        struct replica_view *ret_past);
/* The record that it stands for at a path in what it decides. */
int view_graft_get(struct replica_view *view, struct view_graft *graft, struct replica_path path,
                   struct view_record *ret_record);
/* Sets the record's base to what the commit that the graft is part of changes at that name; the same for a
 * derived record of that generation. */
int view_graft_base(struct replica_view *view, struct view_graft *graft,
                    const struct replica_target_name *name, struct view_record *record);
int view_graft_derived_base(struct replica_view *view, const struct replica_target_name *name,
                            uint64_t generation, struct view_record *record);
/* Where the graft put what was at path, which may lie in text. Errors: NOTFOUND: it did not move that;
 * TOOBIG. */
int view_graft_follow(const struct view_graft *graft, char text[REPLICA_PATH_MAX + 1],
                      struct replica_path *path);
/* Whether a path that this graft of the commit in flight removes became too long where it was moved. Only an earlier release
 * can have recorded such a move. */
bool view_graft_loses(const struct replica_view *view, const struct view_graft *graft,
                      struct replica_path path);
/* Whether all paths below a directory are certain to fit if its own path gets that size. It reads a key per subdirectory. */
int view_graft_fits(struct replica_view *view, struct replica_path dir, size_t size, bool *ret_fits);
/* Whether there is about that much below a directory: what is written has a generation of its own. */
int view_graft_holds_more(struct replica_view *view, struct replica_path dir, uint64_t max, bool *ret_more);
bool view_graft_record_has_place(const struct replica_view *view, size_t n);
/* Puts what is below `from` below `to`, too; or removes what is below a directory. The directories' own
 * records are the caller's: that of `to` before this, that of the other after it. There must be a place for
 * each. Errors: NOMEM. */
int view_graft_record_add(struct replica_view *view, struct replica_path from, struct replica_path to,
                          struct replica_kv_batch *log);
int view_graft_record_remove(struct replica_view *view, struct replica_path dir,
                             struct replica_kv_batch *log);
/* Parts it before what it changes in dir, so that the rest is of the next generation. Errors: TOOBIG: that is
 * the first directory; NOMEM. */
int view_graft_record_part(struct replica_view *view, struct view_graft *graft, struct replica_path dir,
                           struct replica_kv_batch *log);
/* Replaces the snapshot and the floor of the view right before it. */
void view_graft_record_rebase(struct replica_view *view, struct view_graft *graft, uint64_t snapshot,
                              uint64_t floor, struct replica_kv_batch *log);
/* max: how many there are, if that is known. To look behind them may cost a step over each record that was
 * ever deleted there. */
int view_graft_record_load(struct replica_view *view, size_t max);
/* Records of generations above this one are still read, by the view or through a graft. */
uint64_t view_graft_record_floor(const struct replica_view *view);
/* Forgets those up to that generation. */
void view_graft_record_forget(struct replica_view *view, uint64_t high, struct replica_kv_batch *log);
/* Forgets those of the generations from low to high. */
void view_graft_record_forget_between(struct replica_view *view, uint64_t low, uint64_t high,
                                      struct replica_kv_batch *log);
void view_graft_record_free(struct replica_view *view); /* all, in memory */

/* Op lists: of the commit in flight. */

/* As replica_view_commit_ops, of the records whose keys begin so. view_commit.c */
int view_commit_ops_of_records(struct replica_view *view, const struct map_key *prefix,
                               struct replica_buffer *position, size_t max, struct replica_buffer *ops,
                               uint64_t *op_count, uint64_t *byte_count);
/* The stamp that a record of it is based on. */
int view_commit_base(struct replica_view *view, const struct replica_target_name *name,
                     const struct view_record *record, struct replica_stamp *ret_base);
/* As replica_view_commit_ops, of a commit that has grafts. view_ops.c */
int view_ops_grafted(struct replica_view *view, struct replica_buffer *position, size_t max,
                     struct replica_buffer *ops, uint64_t *op_count, uint64_t *byte_count);
void view_ops_free(struct replica_view *view);
/* The directory before which it should be parted if it is too long; of size 0: there is none. */
struct replica_path view_ops_at(const struct replica_view *view);

/* Notes for the search for split directories. view_unseen.c */

/* The record is part of the commit in flight, with that base. */
void view_unseen_note(struct replica_view *view, const struct replica_target_name *name,
                      const struct view_record *record, const struct replica_stamp *base);
/* The view creates a directory where its snapshot has nothing; `removal` is the stamp of the tombstone there, or zero. */
void view_unseen_create(struct replica_view *view, struct replica_path directory,
                        const struct replica_stamp *removal);
/* The view writes the entry of a removed directory that it still shows. */
void view_unseen_revive(struct replica_view *view, struct replica_path directory);
void view_unseen_freeze(struct replica_view *view);
void view_unseen_thaw(struct replica_view *view);
/* The view is being closed, so the node takes the notes of its commits. */
void view_unseen_leave(struct replica_view *view);
void view_unseen_close(struct replica_view *view);

/* What overlay records are found by. view_index.c */

/* Those that name a content. */
void view_index_content_key(const struct replica_view *view, const struct replica_content_id *content,
                            struct map_key *ret_key);
/* Where those of a draft begin in `D`. */
void view_index_draft_key(const struct replica_view *view, uint64_t draft, struct map_key *ret_key);
/* Where those of a generation begin in `y`. */
void view_index_generation_key(const struct replica_view *view, uint64_t generation, struct map_key *ret_key);
/* Adds a record's keys to the indexes, or takes them out. overlay_key: its own key without the generation. */
void view_index(const struct replica_view *view, const struct map_key *overlay_key, uint64_t generation,
                const struct replica_entry *entry, bool add, struct replica_kv_batch *log);
/* The same for a caller that changes no name of a link object, or adjusts the counts itself (view_link_counts.h). */
void view_index_counted(const struct replica_view *view, const struct map_key *overlay_key,
                        uint64_t generation, const struct replica_entry *entry, bool add,
                        struct replica_kv_batch *log);
typedef int (*view_index_visit_fn)(const struct replica_target_name *name, uint64_t generation,
                                   void *context);
/* Visits the records of the generations from low to high, staged ones too. Older generations come first. A non-zero result ends the
 * walk and is returned. */
int view_index_each(const struct replica_view *view, uint64_t low, uint64_t high, view_index_visit_fn visit,
                    void *context);
/* Deletes up to max records, from the place `at` in `y` on, which is moved, to the end of generation `high`;
 * *ret_left: there are more. */
int view_index_forget_records(struct replica_view *view, struct map_key *at, uint64_t high, size_t max,
                              struct replica_kv_batch *log, bool *ret_left);
/* The first generation from `from` on that has records; UINT64_MAX: none has. */
int view_index_next_generation(const struct replica_view *view, uint64_t from, uint64_t *ret_generation);
/* Counts the records from that generation on, except staged ones. */
int view_index_count(const struct replica_view *view, uint64_t from, uint64_t *ret_n);
/* Puts the view's fences, or takes them away: see the top. */
void view_index_fence(const struct replica_view *view, bool add, struct replica_kv_batch *log);

/* Checks that the view shows a directory at that path, and returns its full path. Errors: as replica_view_list. */
int view_list_open(struct replica_view *view, struct replica_path dir, char ret_text[REPLICA_PATH_MAX + 1],
                   struct replica_path *ret_full);
/* One page of a directory that is known to be one (dir: whole): at most max that are shown, about `looks`
 * names. place is moved. */
int view_list_page(struct replica_view *view, struct replica_path dir, struct map_place *place, size_t max,
                   size_t looks, size_t *reads, bool *ret_more, map_list_fn visit, void *context);
/* Whether the next names of a directory (whole) show anything; *ret_more: if not, there are others to look
 * at. */
int view_list_find_any(struct replica_view *view, struct replica_path dir, struct map_place *place,
                       bool *ret_any, bool *ret_more);
/* Whether a directory (whole) shows nothing, found out in pieces: AGAIN. */
int view_list_is_empty(struct replica_view *view, struct replica_path dir, bool *ret_empty);
/* Names looked at in one step: a few milliseconds, also where each takes some reads */
#define VIEW_LOOKS_MAX 250
/* What is shown at a whole path whose parents are known to be shown as directories. */
int view_lookup_child(struct replica_view *view, struct replica_path full,
                      struct replica_version *ret_version);
/* The same, but what is a link is not followed to its object: it has the object's id, or is of kind LINK. */
int view_lookup_nofollow(struct replica_view *view, struct replica_path full,
                         struct replica_version *ret_version);
/* What is shown becomes what is written: a name of an object stays one. */
struct replica_entry view_rename_entry(const struct replica_version *shown);
/* Whether its data comes from a commit. The map cannot tell once that commit's history has expired. */
bool view_rename_is_kept(const struct replica_version *shown);
/* How many bytes of full, up to a component's end, are of what is known. */
size_t view_lookup_known_prefix(const struct view_known *known, struct replica_path full);
void view_lookup_remember(struct view_known *known, struct replica_path path);
/* What is shown may have changed anywhere; or: that directory is not one any more. */
void view_lookup_forget_all(struct replica_view *view);
void view_lookup_forget_directory(struct replica_view *view, struct replica_path full);
/* What a write to a path asks for. view_write.c */
int view_write_check(const struct replica_view *view);
/* As view_full_path, for a name that may be created. Errors: also INVALID for a reserved name. */
int view_write_full_path(const struct replica_view *view, struct replica_path path,
                         char ret_text[REPLICA_PATH_MAX + 1], struct replica_path *ret_full);
int view_write_check_parent(struct replica_view *view, struct replica_path full,
                            struct replica_kv_batch *log);
int view_write_refuse_alias(struct replica_view *view, struct replica_path full);
int view_write_end_object(struct replica_view *view, const struct replica_version *shown,
                          struct replica_kv_batch *log);
/* last: what it was, if it is a directory or moves elsewhere; else NULL. kept: as above. */
int view_write_remove_name(struct replica_view *view, struct replica_path full,
                           const struct replica_entry *last, bool kept, struct replica_kv_batch *log);
int view_record_put(struct replica_view *view, const struct replica_target_name *name, bool tombstone,
                    const struct replica_entry *entry, struct replica_kv_batch *log);
/* The same for a change that reuses a file's data, such as either end of a move. kept: see view_rename_is_kept. */
int view_record_move(struct replica_view *view, const struct replica_target_name *name, bool tombstone,
                     const struct replica_entry *entry, bool kept, struct replica_kv_batch *log);
/* Writes the entry with which a directory is shown only because of the files in it. No program sees a change, so it counts as an
 * edit, and moves no mtime. */
int view_record_revive(struct replica_view *view, const struct replica_target_name *name,
                       const struct replica_entry *directory, struct replica_kv_batch *log);
/* As view_record_move, for a change of the file that is there, which stays unfinished if it is. */
int view_record_continue(struct replica_view *view, const struct replica_target_name *name,
                         const struct replica_entry *entry, bool kept, struct replica_kv_batch *log);
/* Puts a tombstone that a commit may withhold. directory: the last entry of one, or NULL. */
int view_record_remove(struct replica_view *view, const struct replica_target_name *name,
                       const struct replica_entry *directory, struct replica_kv_batch *log);
/* The view's own record: written, and read into a view of that id. Errors: CORRUPT. */
void view_save(const struct replica_view *view, struct replica_kv_batch *log);
int view_read(struct replica_view *view, const uint8_t *data, size_t n);
void view_refresh_own(struct replica_view *view);

/* Generations that fit into a commit. view_part.c */

/* Before a change is written: begins a new generation if there is enough in this one. */
void view_part_limit_generation(struct replica_view *view, struct replica_kv_batch *log);
/* The last generation that a commit takes now. */
int view_part_find_high(const struct replica_view *view, uint64_t *ret_high);

/* The view's own commits since its snapshot. view_own.c */

#define VIEW_COMMIT_ITEMS 7
void view_own_code(struct replica_codec *c, struct view_commit *commit);
/* Adds the newest, or makes that one longer: `high` rises. */
void view_own_add(struct replica_view *view, const struct view_commit *commit, struct replica_kv_batch *log);
void view_own_extend(struct replica_view *view, uint64_t high, struct replica_kv_batch *log);
/* Removes the oldest of the *n commits for as long as `covers` accepts them, and raises *floor over their generations.
 * Returns false if there was none. */
bool view_own_cover(struct view_commit *own, size_t *n, uint64_t *floor,
                    bool (*covers)(void *context, const struct replica_id *commit,
                                   const struct replica_dot *dot),
                    void *context);
/* Of a view whose record was just read: the newest are in view->own afterwards. */
int view_own_load(struct replica_view *view);
/* The stamp under which a committed generation was published; zero if a snapshot covers it. */
int view_own_stamp(const struct replica_view *view, uint64_t generation, struct replica_stamp *ret_stamp);
/* The same for the whole commit, which is zeroed if there is none. */
int view_own_find(const struct replica_view *view, uint64_t generation, struct view_commit *ret_commit);
/* The version that a record replaces, by its stamp; zero if there is none. The record must not depend on
 * one that is dirty. Errors: CORRUPT, IO, NOMEM. */
int view_own_base(const struct replica_view *view, const struct view_record *record,
                  struct replica_stamp *ret_base);
/* Deletes the records of commits that lie at or below the floor, about max; *ret_left: there are more. */
int view_own_forget(const struct replica_view *view, size_t max, struct replica_kv_batch *log,
                    bool *ret_left);

/* view_shared.c */
void view_shared_end_tentative(struct replica_view *view, bool is_kept);
/* A directory (whole) is about to be replaced by another. Errors: LIMIT, NOMEM. */
int view_shared_note_replaced(struct replica_view *view, struct replica_path directory);
/* The link object that the view shows at a path, or zero. */
int view_shared_find_object(struct replica_view *view, struct replica_path path,
                            struct replica_id *ret_object);
/* Whether a commit of the view that the snapshot does not cover has changed the target. */
int view_shared_has_committed(struct replica_view *view, const struct replica_target_name *name,
                              bool *ret_has);

/* view_partial.c: finds the tree that the view's tag names at a snapshot, in the map or in a layer, and makes the view read from
 * there. Errors: as replica_tag_find. */
int view_partial_follow_tag(struct replica_view *view, uint64_t snapshot, struct replica_id *ret_tree);

/* view_snapshot.c. A blind graft may remove or replace versions that the view has never shown. */
bool view_snapshot_is_blind(const struct replica_view *view, const struct view_graft *graft);
void view_snapshot_reloaded(struct replica_view *view);

/* view_void.c. A reload searches for records that hide a path of the snapshot although they change nothing, and deletes them. */
void view_void_note(struct replica_view *view); /* There may be a tombstone without a base, or a revival. */
void view_void_begin_search(struct replica_view *view); /* What lies beneath the records has changed. */
/* Looks at `max` records: AGAIN until 0. Errors: CORRUPT, IO, NOMEM. */
int view_void_uncover(struct replica_view *view, size_t max, struct replica_kv_batch *log);

/* view_lost.c: whether the record names an uncommitted content that this store lacks. */
bool view_lost_has_no_content(const struct replica_view *view, uint64_t generation,
                              const struct view_record *record, struct replica_contents *contents);

/* view_forgotten.c. Errors: CORRUPT, IO, NOMEM. */
int view_forgotten_load(struct replica_view *view);
void view_forgotten_clear(const struct replica_view *view, struct replica_kv_batch *log);

/* view_diverged.c and view_copies.c. The records are forgotten in pieces of `max`: AGAIN until 0. Errors: CORRUPT, IO, NOMEM. */
int view_diverged_load(struct replica_view *view);
int view_diverged_forget(struct replica_view *view, size_t max, struct replica_kv_batch *log);
/* Whether the view shows that content at a target, given by its key, although its commit has published something else. */
bool view_diverged_keeps(const struct replica_view *view, const uint8_t *target, size_t n,
                         const struct replica_content_id *content);
int view_copies_load(struct replica_view *view);
int view_copies_forget(struct replica_view *view, size_t max, struct replica_kv_batch *log);

/* view_mount.c. Errors: CORRUPT, IO, NOMEM. */
int view_mount_load(struct replica_view *view);
void view_mount_forget(const struct replica_view *view, struct replica_kv_batch *log);

/* view_leftover.c. Errors: CORRUPT, IO, NOMEM. */
int view_leftover_load(struct replica_view *view);

/* view_group.c */
void view_group_forget(const struct replica_view *view, struct replica_kv_batch *log);

#endif
