/* What the parts of a reconciliation share:
 *
 *   view_reconcile.c   walks the op list, and carries the verdicts out
 *   view_sides.c       finds the three versions of a target
 *   view_return.c      a file that a rename has brought back
 *   view_attributes.c  attributes survive the other side's rename or overwrite
 *   view_renamed.c     where another writer has moved a file
 *   view_detach.c      hard links whose names another writer has changed
 *   view_verdict.c     the rules
 *   view_database.c    the rule for a database and its journals
 *   view_stranded.c    a write whose file loses its last hard link
 *   view_copies.c      lost+found-…
 *   view_diverged.c    what the view shows where its commit has something else */
#ifndef REPLICA_SRC_VIEW_RECONCILE_H
#define REPLICA_SRC_VIEW_RECONCILE_H

#include "replica/lines.h"
#include "replica/table.h"
#include "replica/view_reconcile.h"
#include "view/view.h"

/* Versions of one target that a search reads. An older one counts as expired. */
#define VIEW_VERSIONS_MAX 1000

struct replica_reconciliation {
    enum replica_reconcile_policy policy;
    bool trusts_clock;
    uint64_t apply_seq; /* of result.applied */
    struct replica_reconcile_result result;
    size_t joined_capacity, sources_capacity;
    const struct replica_reconcile_step *step; /* during a call */

    size_t offset;    /* of the next op in the view's list */
    bool has_skipped; /* An op was not compared, since an explicit commit without conditions wins anyway. */
    struct replica_buffer ops;    /* the new list so far */
    struct replica_buffer copies; /* its ops for other targets, such as those in lost+found-…; unsorted */
    uint64_t op_count, byte_count;

    struct replica_buffer versions; /* conditions on single targets */
    uint64_t removed_hlc;           /* of the newest removal that was seen */

    /* The directory whose time was read last in this call. Its path is borrowed from the view's list. */
    bool has_parent;
    struct replica_path parent;
    struct replica_directory_time parent_time;

    struct replica_table objects; /* of view_stranded.c */
    struct replica_table renames; /* of view_renamed.c */

    struct replica_lines_join join; /* for the op at `offset` */
    bool has_given_up;
};

/* The versions of one target. A version that does not exist is a tombstone. */
struct view_sides {
    struct replica_op op;          /* ours */
    struct entry_intent intent;    /* view_sides_find leaves only saves, edits and appends. */
    struct replica_version seen;   /* what the view showed before its change; of kind 0 if that has expired */
    struct replica_version theirs; /* what the volume has */
    struct replica_stamp
        object_stamp;  /* if `theirs` is a hard link that is shown with the entry of its object */
    bool is_diverged;  /* The base is a commit of this view, but `seen` is not what that has published. */
    bool is_unseen;    /* Another writer has changed the target. */
    bool is_displaced; /* Our file has returned, but theirs was created after the volume had lost ours. */
    bool is_ahead;     /* The base is a version that this node has yet to apply. */
    bool is_detached;  /* The view has a hard link there, but `op` has the entry of its object. */
    struct replica_id detached_from;    /* that object */
    struct replica_buffer object_bytes; /* back that entry */
    bool
        is_nameless; /* `op` is that of an object which the volume has removed, together with all its names. */
};

static inline struct replica_target_name view_name_of_op(const struct replica_op *op)
{
    return (struct replica_target_name){.target = op->target, .path = op->path, .object = op->object};
}

/* view_reconcile.c */

/* Adds an op that gives another writer's version a new entry with the same data. An op of the view for that target takes precedence. */
void view_reconcile_change_theirs(struct replica_reconciliation *reconciliation, struct replica_op op,
                                  uint64_t written_ms);

/* view_sides.c */

/* Whether the view has commits, or a snapshot, that the compared state lacks. */
bool view_sides_is_behind(const struct replica_reconciliation *reconciliation);
/* Reads the volume's version of a target. */
int view_sides_read_theirs(struct replica_reconciliation *reconciliation,
                           const struct replica_target_name *name, struct replica_version *ret_version);
/* The same as it was at an earlier place of the volume's log. */
int view_sides_read_earlier(const struct replica_reconciliation *reconciliation,
                            const struct replica_target_name *name, uint64_t seq,
                            struct replica_version *ret_version);
/* Whether the view has made that commit since its snapshot. */
bool view_sides_is_own_commit(const struct replica_view *view, const struct replica_stamp *stamp);
/* Completes sides that have their op and their intent. The caller closes them also after an error. */
int view_sides_find(struct replica_reconciliation *reconciliation, struct view_sides *sides);
void view_sides_close(struct view_sides *sides);
/* Whether two entries differ at most in their attributes. NULL stands for none. */
bool view_sides_have_same_data(const struct replica_entry *a, const struct replica_entry *b);
/* NULL for a tombstone. */
const struct replica_entry *view_sides_entry(const struct replica_version *version);
const struct replica_entry *view_sides_ours(const struct view_sides *sides);
/* The content id that a file's data has or would have. */
struct replica_content_id view_sides_data_id(const struct replica_entry *file);
/* Makes the commit depend on the volume's version of a target. Errors: TOOBIG (it has too many such conditions), NOMEM. */
int view_sides_require(struct replica_reconciliation *reconciliation, const struct replica_target_name *name,
                       const struct replica_version *theirs);

/* view_return.c */

/* Whether a rename can have brought `before` back as our entry. NULL stands for none. */
bool view_return_is_same(const struct replica_entry *ours, const struct replica_entry *before);
/* Finds the record that had our entry at the target, before a rename in that generation or an earlier one took it away. The caller
 * closes the record in any case. Errors: NOTFOUND (the last record with an entry has another one). */
int view_return_find_left(const struct replica_view *view, const struct replica_target_name *name,
                          uint64_t generation, const struct replica_entry *ours,
                          struct view_record *ret_left);
/* Replaces the intent ENTRY_MOVE by what the renames amount to, and corrects `seen` for a file that has returned. */
int view_return_resolve(struct replica_reconciliation *reconciliation, struct view_sides *sides);

/* view_attributes.c */

/* Gives the entry, which the op is about to publish, the attributes that another writer has set. It then borrows from `sides` and
 * from `source`, which the caller zeroes before and closes afterwards. */
int view_attributes_inherit(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                            struct view_sides *source, struct replica_entry *entry);
/* Our view has made `ours` of sides->seen. If another writer has renamed that file or directory, this adds an op that gives our change
 * of its mode or owner to the new name. */
int view_attributes_follow_rename(struct replica_reconciliation *reconciliation,
                                  const struct view_sides *sides, const struct replica_entry *ours);
/* Gives our removal of a directory the attributes that it has in the volume. The op then borrows from `sides`. */
void view_attributes_keep_in_removal(const struct view_sides *sides, struct replica_op *removal);
/* For an op that yields. If it would have closed a directory that they have removed, the commit repeats that removal without those permissions. */
void view_attributes_close_removed(struct replica_reconciliation *reconciliation,
                                   const struct view_sides *sides);

/* view_renamed.c */

struct view_renamed_place {
    char text[REPLICA_PATH_MAX];
    size_t size;
    struct replica_id object; /* not zero: the path is a hard link of this object, which has the attributes */
};

static inline struct replica_target_name view_renamed_name(const struct view_renamed_place *place)
{
    if (!replica_id_is_zero(&place->object))
        return (struct replica_target_name){.target = REPLICA_TARGET_OBJECT, .object = place->object};
    return view_name_of((struct replica_path){place->text, place->size});
}

/* Follows what the volume last had at `path` to its current name. Another file may have replaced it there. The caller closes the
 * version in any case. Errors: NOTFOUND (it is gone, has left the view, or cannot be recognized). */
int view_renamed_find(struct replica_reconciliation *reconciliation, struct replica_path path,
                      struct view_renamed_place *ret_place, struct replica_version *ret_version);
void view_renamed_forget(struct replica_reconciliation *reconciliation);

/* view_detach.c */

/* Completes the sides of a target that another writer has changed. That concerns only hard links and their objects. */
int view_detach_resolve(struct replica_reconciliation *reconciliation, struct view_sides *sides);

/* view_verdict.c */

enum view_verdict {
    VIEW_STANDS,   /* The op is committed as it is. */
    VIEW_WINS,     /* The same, and the version that it replaces is reported as lost. */
    VIEW_FOLLOWS,  /* The other writer has changed no data, so the op builds on their version. */
    VIEW_APPLIES,  /* Their data gets our attributes. */
    VIEW_JOINS,    /* Their data gets our text. */
    VIEW_YIELDS,   /* The op has nothing to keep, and is dropped. */
    VIEW_LOSES,    /* It is an earlier save, and gets a copy. */
    VIEW_CONFLICTS /* It depends on data that has changed, and gets a copy. */
};

static inline bool view_verdict_keeps_op(enum view_verdict verdict)
{
    return verdict != VIEW_YIELDS && verdict != VIEW_LOSES && verdict != VIEW_CONFLICTS;
}

struct view_ruling {
    enum view_verdict verdict;
    bool needs_conditions;
    bool writes_data; /* Otherwise the version keeps the time of the write that it has its data from. */
};

struct view_ruling view_verdict_find(const struct replica_reconciliation *reconciliation,
                                     const struct view_sides *sides);

/* view_database.c */

/* Whether the op may be that of a database or a journal. This reads nothing. */
bool view_database_may_have(const struct replica_view *view, const struct replica_op *op);
/* Replaces the ruling if it is. A database that conflicts gets its copies here, and its ops yield. */
int view_database_rule(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       struct view_ruling *ruling);

/* view_stranded.c */

/* Notes what the op does to link objects. Errors: NOMEM. */
int view_stranded_note(struct replica_reconciliation *reconciliation, const struct view_sides *sides,
                       struct view_ruling ruling);
/* After the last op: adds the copies, and forgets the objects. AGAIN until 0. */
int view_stranded_keep(struct replica_reconciliation *reconciliation);
void view_stranded_forget(struct replica_reconciliation *reconciliation);

/* view_copies.c */

/* A place in lost+found-… */
struct view_copy_place {
    struct replica_view_aside_name directory;
    uint32_t uid, gid; /* of the directories */
};
/* Chooses the place for the copy of a file, and remembers it for reports. */
int view_copies_choose(struct replica_reconciliation *reconciliation, const struct replica_op *file,
                       bool is_in_place, struct view_copy_place *ret_place);
/* Links an object into a directory of its own, where it cannot meet the copy of another file that has had this path. */
int view_copies_link(struct replica_reconciliation *reconciliation, struct replica_path path,
                     const struct replica_id *object);
/* Adds the ops that make the copy what the op would have made its target. */
int view_copies_add(struct replica_reconciliation *reconciliation, const struct view_copy_place *place,
                    const struct replica_op *op);

/* view_diverged.c */

/* The frozen commit does not give the op's target that entry, which the view shows. */
int view_diverged_note(struct replica_view *view, const struct replica_op *op, struct replica_kv_batch *log);
/* Whether any commit since the last reload may have diverged there. */
bool view_diverged_may_have(const struct replica_view *view, const struct replica_target_name *name);
/* Finds that entry for the commit on which the op is based. Its data is a content id. Errors: NOTFOUND. */
int view_diverged_find(const struct replica_view *view, const struct replica_op *op,
                       struct replica_version *ret_seen);

#endif
