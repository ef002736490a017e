/* What the records of views need of entry.c beyond replica/entry.h. */
#ifndef REPLICA_SRC_METADATA_ENTRY_H
#define REPLICA_SRC_METADATA_ENTRY_H

#include "replica/entry.h"
#include "replica/path.h"

/* replica/view_intent.h. A record of an earlier release counts as a save. */
struct entry_intent {
    enum entry_intent_kind {
        ENTRY_SAVE,   /* The entry, or the removal, replaces whatever was there. */
        ENTRY_EDIT,   /* It changes what was there. A tombstone stands for a rename. */
        ENTRY_APPEND, /* The same through a descriptor with O_APPEND */
        ENTRY_CREATE, /* A save, unless the new file stays empty: its open would have kept an existing one. */
        ENTRY_MOVE,   /* A save, unless the rename has brought back what was there before. */
    } kind;
    uint64_t written_ms; /* the wall clock at the last write; 0: unknown */
    bool is_own;         /* This view has saved the file, perhaps in an earlier commit. */
    bool follows_commit; /* The change was made to a commit of this view, and not to the snapshot. */

    /* These are not stored. Only view_intent_of_commit sets them. */
    bool is_moved;    /* The entry has come from another path. */
    bool is_new_file; /* It has nothing of the version that it replaces. */
};

static inline bool entry_intent_continues(const struct entry_intent *intent)
{
    return intent->kind == ENTRY_EDIT || intent->kind == ENTRY_APPEND;
}

static inline bool entry_intent_is_set(const struct entry_intent *intent)
{
    return intent->kind != ENTRY_SAVE || intent->written_ms != 0 || intent->follows_commit;
}

/* view/view_seen.h */
struct entry_seen {
    struct replica_id commit;  /* that has written the file */
    struct replica_entry file; /* of kind 0 if there is none */
};

/* How an uncommitted entry came about. The numbers are positions (view/view_trace.h), or 0. */
struct entry_trace {
    uint64_t since;           /* of the oldest change that this record has absorbed or discarded */
    uint64_t order;           /* of the removal or the rename that has written the record */
    struct replica_path from; /* the whole path before that rename */
    bool is_carried;          /* That rename has moved a directory above the entry, or has made a graft. */
    bool is_copy;             /* It has moved a committed entry, which has not been changed since. */
    bool is_appended;         /* The file was created with O_APPEND. */
    struct entry_intent intent;
    struct entry_seen seen; /* It is stored only if the intent is an edit or an append. */
};

static inline bool entry_trace_is_set(const struct entry_trace *trace)
{
    return trace->since != 0 || trace->order != 0 || trace->is_appended ||
           entry_intent_is_set(&trace->intent);
}

/* replica/view_unfinished.h */
struct entry_mark {
    bool is_unfinished; /* Decoding also sets it for an abandoned file. */
    bool is_abandoned;
    bool is_torn_or_passed; /* An abandoned file is torn, and an unfinished one has been passed. */
    struct entry_trace trace;
};

/* As replica_entry_code_optional, for an entry that can have a mark. Only a draft can be unfinished, and only
 * a file abandoned. Any other entry is coded only with its trace. */
void entry_code_with_mark(struct replica_codec *c, struct replica_entry *entry, struct entry_mark *mark);

#endif
