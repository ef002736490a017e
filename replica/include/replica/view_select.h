/* view_select: chooses what the next commit of a shared view takes, and merges that with the snapshot.
 *
 * The writes that stay out (replica/view_shared.h) move into a new generation. The commit takes the generations below
 * that, so it is frozen, thawed and resumed like any other. The cost is proportional to the dirty records.
 *
 * If the snapshot has a newer version of a file than the one on which a write is based, the two are merged: each of
 * data, mode, owner and extended attributes comes from the side that has changed it, and from the write if both have.
 * A draft cannot be compared. It keeps its old base until a refused commit has settled it.
 *
 * The log kv must show the pending batch (replica/transaction.h). Pure. */
#ifndef REPLICA_VIEW_SELECT_H
#define REPLICA_VIEW_SELECT_H

#include "replica/view.h"

enum replica_view_clash_kind {
    REPLICA_VIEW_OVERWRITES, /* The record replaces newer data. It keeps its base, so the map marks that data as lost. */
    REPLICA_VIEW_RECREATES, /* Another commit has removed the file, and the write has no id (replica/identity.h). */
    REPLICA_VIEW_STRANDED, /* The same for its directory. */
    REPLICA_VIEW_DIVERGED, /* The pick appends, and the data has changed. It stays out. */
};

/* A file whose writes the commit takes. */
struct replica_view_pick {
    struct replica_path path;
    bool appends;
    bool
        spares_saves; /* It stands for all files but those that are being saved (replica/view_unfinished.h). */
    bool
        takes_uploaded; /* The uploaded version has all that the caller needs, so a draft above it stays out. */
    struct replica_id object; /* set by the selection: its link object, or zero */
};

/* A conflict that the merge could not resolve. Everything is borrowed for the call. */
struct replica_view_clash {
    enum replica_view_clash_kind kind;
    struct replica_target_name name; /* A path is relative to the volume's root. */
    struct replica_stamp theirs;     /* of OVERWRITES: the version that is replaced */
    bool is_blocked;                 /* A directory has the file's name, or a file that of its directory. */
};

struct replica_view_selection {
    struct replica_view_pick *picks; /* One without a path stands for all files. */
    size_t picks_n;
    int (*clash)(void *context,
                 const struct replica_view_clash *clash); /* A non-zero result ends the selection. */
    /* Whether a content is being uploaded, or has been. Such a version keeps a record beneath a later draft. NULL: none is. */
    bool (*is_uploaded)(void *context, const struct replica_content_id *content);
    void *context;
};

/* No commit may be in flight. Until replica_view_select_end, each freeze takes only what was selected, and returns
 * NOTFOUND if that is nothing. Errors: CORRUPT, IO, NOMEM. */
int replica_view_select(struct replica_view *view, const struct replica_view_selection *selection,
                        struct replica_kv_batch *log);
void replica_view_select_end(struct replica_view *view);
/* Whether the pick stands for that target. */
bool replica_view_select_matches(const struct replica_view *view, const struct replica_view_pick *pick,
                                 const struct replica_target_name *name);

/* The version on which writes are based, as a plain value. */
struct replica_view_base {
    struct replica_entry entry;        /* its kind, size, mode, owner and blob, without pointers */
    uint8_t bytes[REPLICA_INLINE_MAX]; /* of an inline blob */
    uint64_t xattrs;                   /* replica_identity_hash_others */
};

/* Returns 0 if the file has dirty writes, and the snapshot has a newer version than the one on which they are based. ret_base
 * (may be NULL) gets that base: an empty file if the writes have created it, and kind 0 if
 * it is unknown. Errors: NOTFOUND (it is not so), BUSY (the commit in flight has the file), CORRUPT, IO, NOMEM. */
int replica_view_select_base(struct replica_view *view, struct replica_path path,
                             struct replica_view_base *ret_base);

#endif
