/* view_trace: what a record remembers of the order of a view's changes, so that replica/view_salvage.h can undo the
 * changes that followed a destroyed write.
 *
 * A generation keeps only the last change of each name, in no order. Drafts are numbered as they are created, so
 * these numbers serve as a clock: the *position* of a write is the number of its draft, and that of any other change
 * is the number of the newest draft before it. */
#ifndef REPLICA_SRC_VIEW_TRACE_H
#define REPLICA_SRC_VIEW_TRACE_H

#include "view/view.h"

/* A record that is about to be written. All pointers are borrowed. */
struct view_trace_change {
    const struct replica_target_name *name;
    const struct view_record *record;
    const struct view_record *beneath; /* what the overlay has at the target, or NULL */
    struct replica_path from;          /* not empty: the entry moves here from that path */
    bool continues;                    /* The entry is the same file as the one at the target. */
};

/* The path of the trace points into `text`. */
struct view_trace_copy {
    struct entry_trace trace;
    char text[REPLICA_PATH_MAX + 1];
};

/* Finds the trace for that record. Errors: CORRUPT, IO, NOMEM. */
int view_trace_find(struct replica_view *view, const struct view_trace_change *change,
                    struct view_trace_copy *ret_copy);
/* The earlier of two positions, either of which may be 0 for none. */
uint64_t view_trace_earlier(uint64_t a, uint64_t b);
/* The number of the record's draft, or 0. */
uint64_t view_trace_draft(const struct view_record *record);

#endif
