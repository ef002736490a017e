#include "services/dashboard/inside.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define IDLE_MS   60000 /* somebody who reads a listing asks for its next page by then */
#define QUORUM_MS 3000  /* that a majority of the voters has to answer; people wait for it */
#define ALONE_MS  15000 /* until they are asked again */

struct dashboard_opening {
    struct dashboard_visitor *visitor; /* held */
    char volume[VERSION_WORD_MAX + 1];
    enum dashboard_view_kind kind;
    dashboard_opened_fn opened; /* NULL: cancelled */
    void *context;
};

/* The place of a volume; that of another one if all are taken. */
static struct dashboard_view *place_of(struct dashboard_visitor *visitor, const char *volume)
{
    struct dashboard_view *best = &visitor->views.all[0];
    for (size_t i = 0; i < DASHBOARD_VIEWS_MAX; i++) {
        struct dashboard_view *view = &visitor->views.all[i];
        if (strcmp(view->volume, volume) == 0)
            return view;
        if (view->used_ms < best->used_ms)
            best = view;
    }
    if (!replica_id_is_zero(&best->id))
        dashboard_views_close(visitor, &best->id);
    *best = (struct dashboard_view){0};
    snprintf(best->volume, sizeof best->volume, "%s", volume);
    return best;
}

const struct replica_id *dashboard_views_find(struct dashboard_visitor *visitor, const char *volume)
{
    for (size_t i = 0; i < DASHBOARD_VIEWS_MAX; i++) {
        struct dashboard_view *view = &visitor->views.all[i];
        if (strcmp(view->volume, volume) != 0 || replica_id_is_zero(&view->id))
            continue;
        view->used_ms = node_now_ms();
        return &view->id;
    }
    return NULL;
}

void dashboard_views_keep(struct dashboard_visitor *visitor, const char *volume, const struct replica_id *id)
{
    struct dashboard_view *view = place_of(visitor, volume);
    if (!replica_id_is_zero(&view->id))
        dashboard_views_close(visitor, &view->id);
    view->id = *id;
    view->used_ms = node_now_ms();
    dashboard_tick_soon(visitor->dashboard, false);
}

size_t dashboard_views_end_old(struct dashboard_visitor *visitor)
{
    uint64_t now_ms = node_now_ms();
    size_t n = 0;
    for (size_t i = 0; i < DASHBOARD_VIEWS_MAX; i++) {
        struct dashboard_view *view = &visitor->views.all[i];
        if (replica_id_is_zero(&view->id))
            continue;
        if (view->used_ms + IDLE_MS > now_ms) {
            n++;
            continue;
        }
        dashboard_views_close(visitor, &view->id);
        *view = (struct dashboard_view){0};
    }
    return n;
}

void dashboard_views_learn(struct dashboard_views *views, const struct dashboard_views *others)
{
    *views = *others;
    for (size_t i = 0; i < DASHBOARD_VIEWS_MAX; i++)
        views->all[i].id = (struct replica_id){0};
}

void dashboard_views_forget(struct dashboard_views *views)
{
    memset(views, 0, sizeof *views);
}

/* Opening and closing */

static void on_opened(void *context, const struct dashboard_answer *answer);

static bool ask_to_open(struct dashboard_opening *opening)
{
    const struct field *params = FIELDS(field_text("volume", opening->volume),
                                        field_bool("read_only", opening->kind != DASHBOARD_VIEW_CHANGES),
                                        field_bool("local", opening->kind == DASHBOARD_VIEW_LOCAL),
                                        field_uint("timeout_ms", QUORUM_MS));
    return dashboard_visitor_ask(opening->visitor, "view.open", params, on_opened, opening) != 0;
}

static void finish(struct dashboard_opening *opening, const struct dashboard_answer *error,
                   const struct replica_id *view)
{
    if (opening->opened != NULL)
        opening->opened(opening->context, error, view);
    else if (view != NULL)
        dashboard_views_close(opening->visitor, view);
    dashboard_visitor_release(opening->visitor);
    free(opening);
}

static void on_opened(void *context, const struct dashboard_answer *answer)
{
    struct dashboard_opening *opening = context;
    struct replica_pack_reader value;
    struct replica_id view;
    if (dashboard_calls_failed_with(answer, "UNAVAILABLE") && opening->kind == DASHBOARD_VIEW_NEWEST) {
        place_of(opening->visitor, opening->volume)->alone_until_ms = node_now_ms() + ALONE_MS;
        opening->kind = DASHBOARD_VIEW_LOCAL;
        if (ask_to_open(opening))
            return;
    }
    if (answer->symbol == NULL && replica_pack_find(&answer->result, "view", &value) &&
        replica_pack_read_id(&value, &view) == 0)
        finish(opening, NULL, &view);
    else
        finish(opening, answer, NULL);
}

static bool is_alone(const struct dashboard_visitor *visitor, const char *volume)
{
    for (size_t i = 0; i < DASHBOARD_VIEWS_MAX; i++)
        if (strcmp(visitor->views.all[i].volume, volume) == 0)
            return visitor->views.all[i].alone_until_ms > node_now_ms();
    return false;
}

struct dashboard_opening *dashboard_views_open(struct dashboard_visitor *visitor, const char *volume,
                                               enum dashboard_view_kind kind, dashboard_opened_fn opened,
                                               void *context)
{
    struct dashboard_opening *opening = calloc(1, sizeof *opening);
    if (opening == NULL)
        return NULL;
    snprintf(opening->volume, sizeof opening->volume, "%s", volume);
    opening->kind = kind == DASHBOARD_VIEW_NEWEST && is_alone(visitor, volume) ? DASHBOARD_VIEW_LOCAL : kind;
    opening->opened = opened;
    opening->context = context;
    opening->visitor = visitor;
    dashboard_visitor_hold(visitor);
    if (ask_to_open(opening))
        return opening;
    dashboard_visitor_release(visitor);
    free(opening);
    return NULL;
}

void dashboard_views_cancel(struct dashboard_opening *opening)
{
    opening->opened = NULL;
}

static void on_closed(void *context, const struct dashboard_answer *answer)
{
    (void)context, (void)answer; /* it ends with the connection at the latest */
}

void dashboard_views_close(struct dashboard_visitor *visitor, const struct replica_id *view)
{
    (void)dashboard_visitor_ask(visitor, "view.close", FIELDS(field_id("view", view->bytes)), on_closed,
                                NULL);
}
