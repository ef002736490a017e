#include "view/view.h"

#include "replica/number.h"

#include <assert.h>

static void set_newest(struct replica_view *view, uint64_t newest)
{
    view->generations.newest = newest;
    view->info.generation = newest;
}

void view_generation_init(struct replica_view *view)
{
    view->generations = (struct view_generations){.dirty_low = 1};
    set_newest(view, 1);
}

void view_generation_set_past(struct replica_view *past, uint64_t floor, uint64_t newest)
{
    assert(past->now != NULL);

    past->generations.floor = floor;
    set_newest(past, newest);
}

bool replica_view_generation_is_dirty(const struct replica_view *view, uint64_t generation)
{
    return generation >= view->generations.dirty_low;
}

/* The main borders */

uint64_t view_generation_begin(struct replica_view *view, uint64_t n)
{
    /* What is staged stays unseen, and must be newer than all earlier writes whenever it comes to light. */
    const uint64_t below = replica_max(view->generations.newest, view->generations.stage);
    assert(view->now == NULL);
    assert(n > 0);

    set_newest(view, below + n);
    view->written = 0;
    return below + 1;
}

void view_generation_set_floor(struct replica_view *view, uint64_t floor)
{
    view->generations.floor = floor;
    view_links_forget(view);
}

void view_generation_set_dirty_low(struct replica_view *view, uint64_t dirty_low)
{
    assert(dirty_low > view->generations.floor);
    assert(dirty_low <= view->generations.newest); /* Otherwise no commit would take the next write. */

    view->generations.dirty_low = dirty_low;
}

void view_generation_select(struct replica_view *view, uint64_t high)
{
    assert(high < view->generations.newest); /* The commit begins no generation for later writes. */

    view->generations.selected = high;
}

void view_generation_drop_all(struct replica_view *view)
{
    struct view_generations *generations = &view->generations;
    assert(view->info.commit == REPLICA_COMMIT_NONE);

    generations->floor = generations->newest;
    set_newest(view, generations->floor + 1);
    generations->dirty_low = generations->newest;
    generations->stage = 0;
    generations->selected = 0;
    view_links_forget(view);
}

/* The stage */

void view_generation_begin_stage(struct replica_view *view)
{
    assert(view->generations.stage == 0);

    view->generations.stage = view->generations.newest + 1;
}

void view_generation_show_stage(struct replica_view *view)
{
    assert(view->generations.stage != 0);

    set_newest(view, replica_max(view->generations.newest, view->generations.stage));
    view->generations.stage = 0;
}

void view_generation_end_stage(struct replica_view *view)
{
    assert(view->generations.stage != 0);

    view->generations.stage = 0;
}

/* Properties */

void view_generation_set_last(struct replica_view *view, enum view_property property, uint64_t generation)
{
    assert(property < VIEW_PROPERTIES);

    view->generations.last[property] = generation;
}

void view_generation_code_last(struct replica_codec *c, struct replica_view *view,
                               enum view_property property)
{
    replica_codec_uint(c, &view->generations.last[property], UINT64_MAX);
}
