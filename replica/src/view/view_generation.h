/* view_generation: the borders between a view's generations, which lie in this order:
 *
 *   covered      committed         frozen                dirty
 *   ……… floor │ own[0] … own[n-1] │ frozen.low … high │ dirty_low … newest
 *
 * All files of views read these numbers, and only view_generation.c changes them. Generations start at 1, so 0 stands for none.
 * The caller saves the view. */
#ifndef REPLICA_SRC_VIEW_GENERATION_H
#define REPLICA_SRC_VIEW_GENERATION_H

#include "replica/codec.h"
#include "replica/view_generation.h"

/* What a module may know about all uncommitted changes up to some generation. */
enum view_property {
    VIEW_LEFTOVER,  /* Their writer is gone (replica/view_leftover.h). UINT64_MAX: all, in a shared view. */
    VIEW_INHERITED, /* That writer had itself inherited them. */
    VIEW_FORGOTTEN, /* They were in a commit whose outcome the voters have forgotten (view_forgotten.c). */
    VIEW_SET_ASIDE, /* They were there when the view last set files aside (view_aside.c). */
    VIEW_EDITED,    /* The last of them was written at the current snapshot (replica/view_shown.h). */
    VIEW_UNKNOWN_BASIS, /* The snapshot at which they were written is not among view->bases. */
    VIEW_VOIDED,        /* One of them may remove a name that no commit has published (view_void.c). */
    VIEW_PROPERTIES
};

struct view_generations {
    uint64_t
        floor; /* Records at or below it are covered by the snapshot: ignored, and forgotten bit by bit. */
    uint64_t dirty_low; /* the lowest one that is in no commit */
    uint64_t newest;    /* the one that takes writes */
    uint64_t stage;     /* a generation that nobody sees yet (view_stage.c); at most one above the newest */
    uint64_t selected;  /* The next commit takes the generations up to this one only. */
    uint64_t last[VIEW_PROPERTIES]; /* the last one with each property */
};

void view_generation_init(struct replica_view *view);
/* Makes a view of the past read the generations above `floor`, up to `newest`. */
void view_generation_set_past(struct replica_view *past, uint64_t floor, uint64_t newest);

/* Begins n generations above all that is written or staged, and returns the first. Later writes land in the last. */
uint64_t view_generation_begin(struct replica_view *view, uint64_t n);
void view_generation_set_floor(struct replica_view *view, uint64_t floor);
void view_generation_set_dirty_low(struct replica_view *view, uint64_t dirty_low);
void view_generation_select(struct replica_view *view, uint64_t high);
/* Hides all records, and begins a generation above them. */
void view_generation_drop_all(struct replica_view *view);

void view_generation_begin_stage(struct replica_view *view);
void view_generation_show_stage(struct replica_view *view);
/* Its records have been deleted. */
void view_generation_end_stage(struct replica_view *view);

void view_generation_set_last(struct replica_view *view, enum view_property property, uint64_t generation);
/* For the module that stores the property. */
void view_generation_code_last(struct replica_codec *c, struct replica_view *view,
                               enum view_property property);

#endif
