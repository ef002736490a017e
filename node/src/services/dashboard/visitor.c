/* Whose rights a browser has, and his connection to the node's API. It is made when something is asked for the first time, and
 * anew when the node has hung up. */
#include "services/dashboard/inside.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <unistd.h>

static bool is_same(const struct node_visitor *a, const struct node_visitor *b)
{
    return a->uid == b->uid && a->gid == b->gid && a->caller.own == b->caller.own &&
           a->caller.rules == b->caller.rules && a->caller.lent == b->caller.lent &&
           a->caller.reads == b->caller.reads;
}

static struct dashboard_visitor *make(struct node_dashboard *dashboard, const struct node_visitor *who)
{
    struct dashboard_visitor *visitor = calloc(1, sizeof *visitor);
    if (visitor == NULL)
        return NULL;
    visitor->dashboard = dashboard;
    visitor->who = *who;
    replica_list_prepend(&dashboard->visitors, &visitor->link);
    return visitor;
}

struct dashboard_visitor *dashboard_visitor_of(struct node_dashboard *dashboard,
                                               const struct node_visitor *who)
{
    struct dashboard_visitor *visitor = NULL;
    REPLICA_LIST_EACH (struct dashboard_visitor, known, &dashboard->visitors, link)
        if (!known->apart && is_same(&known->who, who))
            visitor = known;
    if (visitor == NULL)
        visitor = make(dashboard, who);
    if (visitor != NULL)
        visitor->holds++;
    return visitor;
}

struct dashboard_visitor *dashboard_visitor_apart(const struct dashboard_visitor *visitor)
{
    struct dashboard_visitor *made = make(visitor->dashboard, &visitor->who);
    if (made == NULL)
        return NULL;
    made->apart = true;
    made->holds = 1;
    dashboard_views_learn(&made->views, &visitor->views);
    return made;
}

void dashboard_visitor_hold(struct dashboard_visitor *visitor)
{
    assert(visitor->holds > 0);
    visitor->holds++;
}

/* Its views end with the connection. */
static void disconnect(struct dashboard_visitor *visitor)
{
    dashboard_calls_destroy(&visitor->calls);
    dashboard_views_forget(&visitor->views);
    dashboard_events_reset(&visitor->events);
}

void dashboard_visitor_release(struct dashboard_visitor *visitor)
{
    assert(visitor->holds > 0);
    if (--visitor->holds > 0)
        return;
    replica_list_remove(&visitor->dashboard->visitors, &visitor->link);
    disconnect(visitor);
    free(visitor);
}

static void connect_to_node(struct dashboard_visitor *visitor)
{
    const struct node_dashboard_options *options = &visitor->dashboard->options;
    int fd;
    if (visitor->dashboard->ending)
        return;
    if (visitor->calls != NULL && dashboard_calls_are_over(visitor->calls))
        disconnect(visitor);
    if (visitor->calls != NULL || options->connect(options->context, &visitor->who, &fd) != 0)
        return;
    if (dashboard_calls_new(visitor->dashboard->loop, fd, &visitor->calls) != 0)
        close(fd);
}

uint64_t dashboard_visitor_ask(struct dashboard_visitor *visitor, const char *method,
                               const struct field *params, dashboard_answer_fn answer, void *context)
{
    struct replica_buffer packed = {0};
    connect_to_node(visitor);
    if (visitor->calls == NULL)
        return 0;
    field_pack(&packed, params);
    return dashboard_calls_begin(visitor->calls, method, &packed, answer, context);
}

void dashboard_visitor_forget(struct dashboard_visitor *visitor, uint64_t call)
{
    if (visitor->calls != NULL)
        dashboard_calls_forget(visitor->calls, call);
}
