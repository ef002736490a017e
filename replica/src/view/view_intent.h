/* The inside of replica/view_intent.h. */
#ifndef REPLICA_SRC_VIEW_INTENT_H
#define REPLICA_SRC_VIEW_INTENT_H

#include "replica/view_intent.h"
#include "view/view.h"

/* The time of a write that is older than any other. */
#define VIEW_LONG_AGO_MS 1

/* A record that is about to be written. All pointers are borrowed. */
struct view_intent_change {
    const struct replica_target_name *name;
    const struct view_record *beneath; /* what the overlay has at the target, or NULL */
    const struct replica_entry *entry; /* of a tombstone: what has moved away, a directory, or NULL */
    bool has_existed;                  /* The view showed something at the target. */
    struct replica_path from;          /* not empty: the entry moves here from that path */
    bool continues;                    /* The entry is the same file as the one at the target. */
};

/* Sets record->trace.intent. */
void view_intent_set(struct replica_view *view, const struct view_intent_change *change,
                     struct view_record *record);
/* The intent of all records of the target in the frozen commit, taken together. Errors: CORRUPT, IO, NOMEM. */
int view_intent_of_commit(struct replica_view *view, const struct replica_target_name *name,
                          struct entry_intent *ret_intent);

#endif
