/* Methods of the API that the page may call, all of which only read. Arguments of the URL become params.
 *
 * A method of files works in a view of the version that `volume` names, and a comparison also in one of `source`. Views are
 * kept, so that the pages of a listing fit each other. With `known`, a call gets new views of what this node knows, without
 * asking others. */
#include "services/dashboard/inside.h"

#include "replica/error.h"
#include "replica/path.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PARAMS_MAX 5
#define VIEWS_MAX  2
#define TIMEOUT_MS 8000 /* people wait for it */

struct param {
    const char *name;
    enum { TEXT = 1, NUMBER, SWITCH } type;
};

/* The argument that names a view's version, and the param that gets its ID. */
static const struct {
    const char *argument, *param;
} VIEWS[VIEWS_MAX] = {{"volume", "view"}, {"source", "source"}};

static const struct method {
    const char *name;
    size_t views_n; /* It takes so many of VIEWS. */
    bool begins;    /* without `after` it is a new listing, in new views */
    struct param params[PARAMS_MAX];
} METHODS[] = {
    {"node.health", 0, false, {{0}}},
    {"cluster.status", 0, false, {{0}}},
    {"cluster.members", 0, false, {{0}}},
    {"cluster.transfers", 0, false, {{"volume", TEXT}}},
    {"cluster.health", 0, false, {{0}}},
    {"pool.status", 0, false, {{"name", TEXT}, {"pool", TEXT}}},
    {"volume.pins", 0, false, {{0}}},
    {"mount.list", 0, false, {{0}}},
    {"volume.list", 0, false, {{0}}},
    {"volume.info", 0, false, {{"name", TEXT}}},
    {"volume.space", 0, false, {{"name", TEXT}}},
    {"volume.bucket", 0, false, {{"name", TEXT}}},
    {"volume.log", 0, false, {{"name", TEXT}, {"local", SWITCH}, {"before", NUMBER}, {"limit", NUMBER}}},
    {"volume.changes", 0, false, {{"name", TEXT}, {"seq", NUMBER}, {"from", NUMBER}, {"limit", NUMBER}}},
    {"volume.history",
     0,
     false,
     {{"name", TEXT}, {"local", SWITCH}, {"path", TEXT}, {"from", NUMBER}, {"limit", NUMBER}}},
    {"tag.list", 0, false, {{"name", TEXT}, {"local", SWITCH}, {"after", TEXT}}},
    {"fs.list", 1, true, {{"path", TEXT}, {"after", TEXT}, {"limit", NUMBER}}},
    {"fs.stat", 1, false, {{"path", TEXT}, {"at", TEXT}, {"follow", SWITCH}}},
    {"fs.diff", 2, true, {{"after", TEXT}, {"limit", NUMBER}}},
};

struct query {
    struct dashboard_visitor *visitor; /* held */
    struct node_http_request *request;
    const struct method *method;
    char volumes[VIEWS_MAX][VERSION_WORD_MAX + 1];
    size_t opened_n;                   /* of the views of those */
    struct dashboard_opening *opening; /* NULL: none is under way */
    uint64_t call;                     /* 0: likewise */
};

static const struct method *find_method(const char *name)
{
    for (size_t i = 0; i < sizeof METHODS / sizeof METHODS[0]; i++)
        if (strcmp(METHODS[i].name, name) == 0)
            return &METHODS[i];
    return NULL;
}

/* Arguments */

static bool has_argument(const struct query *query, const char *name)
{
    const char *text;
    size_t n;

    return node_http_request_argument(query->request, name, &text, &n);
}

static bool takes(const struct method *method, const char *name)
{
    if (strcmp(name, "read_only") == 0) /* It selects the link. */
        return true;
    for (size_t i = 0; i < method->views_n; i++)
        if (strcmp(name, VIEWS[i].argument) == 0 || strcmp(name, "known") == 0)
            return true;
    for (size_t i = 0; i < PARAMS_MAX && method->params[i].name != NULL; i++)
        if (strcmp(method->params[i].name, name) == 0)
            return true;
    return false;
}

static bool is_known(void *context, const char *name)
{
    const struct method **method = context;

    if (name != NULL && !takes(*method, name))
        *method = NULL;
    return *method != NULL;
}

/* Leaves *ret_field as it is if the request lacks the argument. False: it is invalid, and the request is answered. */
static bool read_argument(const struct query *query, const struct param *param, struct field *ret_field)
{
    const char *text;
    uint64_t value = 0;
    size_t n;
    if (!node_http_request_argument(query->request, param->name, &text, &n))
        return true;
    if (param->type == NUMBER && !dashboard_serve_number_of(query->request, param->name, &value))
        return false;
    if (param->type == NUMBER)
        *ret_field = field_uint(param->name, value);
    else if (param->type == SWITCH)
        *ret_field = field_bool(param->name, n == 1 && text[0] == '1');
    else
        *ret_field = field_chars(param->name, n > 0 ? text : "", n);
    return true;
}

/* Calls */

static void on_answer(void *context, const struct dashboard_answer *answer)
{
    struct query *query = context;
    query->call = 0;
    dashboard_serve_answer(query->request, answer);
}

static void refuse_unavailable(const struct query *query)
{
    dashboard_serve_refusal(query->request, 503, "UNAVAILABLE", "the node is not available; try again");
}

static void call(struct query *query)
{
    const struct param *known = query->method->params;
    struct field given[PARAMS_MAX + 1] = {[PARAMS_MAX] = {.is_end = true}};
    struct field views[VIEWS_MAX + 1] = {[VIEWS_MAX] = {.is_end = true}};

    for (size_t i = 0; i < PARAMS_MAX && known[i].name != NULL; i++)
        if (!read_argument(query, &known[i], &given[i]))
            return;

    for (size_t i = 0; i < query->method->views_n; i++) {
        /* Other queries may have displaced the first view while the second was being opened. */
        const struct replica_id *view = dashboard_views_find(query->visitor, query->volumes[i]);
        if (view == NULL) {
            refuse_unavailable(query);
            return;
        }
        views[i] = field_id(VIEWS[i].param, view->bytes);
    }

    const struct field *params =
        FIELDS(field_uint("timeout_ms", TIMEOUT_MS), field_group(views), field_group(given));
    query->call = dashboard_visitor_ask(query->visitor, query->method->name, params, on_answer, query);
    if (query->call == 0)
        refuse_unavailable(query);
}

static void on_opened(void *context, const struct dashboard_answer *error, const struct replica_id *view);

/* Opens the next view that the method lacks, or else calls the method. */
static void proceed(struct query *query)
{
    const struct method *method = query->method;
    const bool is_local = has_argument(query, "known");
    const bool renews = is_local || (method->begins && !has_argument(query, "after"));
    assert(method->views_n <= VIEWS_MAX);

    for (; query->opened_n < method->views_n; query->opened_n++) {
        const char *volume = query->volumes[query->opened_n];
        if (!renews && dashboard_views_find(query->visitor, volume) != NULL)
            continue;

        query->opening =
            dashboard_views_open(query->visitor, volume,
                                 is_local ? DASHBOARD_VIEW_LOCAL : DASHBOARD_VIEW_NEWEST, on_opened, query);
        if (query->opening == NULL)
            refuse_unavailable(query);
        return;
    }

    call(query);
}

static void on_opened(void *context, const struct dashboard_answer *error, const struct replica_id *view)
{
    struct query *query = context;
    assert(query->opened_n < query->method->views_n);

    query->opening = NULL;
    if (error != NULL) {
        dashboard_serve_answer(query->request, error);
        return;
    }

    dashboard_views_keep(query->visitor, query->volumes[query->opened_n], view);
    query->opened_n++;
    proceed(query);
}

static void on_over(void *context)
{
    struct query *query = context;
    if (query->opening != NULL)
        dashboard_views_cancel(query->opening);
    if (query->call != 0)
        dashboard_visitor_forget(query->visitor, query->call);
    dashboard_visitor_release(query->visitor);
    free(query);
}

void dashboard_methods_serve(struct dashboard_visitor *visitor, struct node_http_request *request,
                             const char *name)
{
    const struct method *method = find_method(name), *checked = method;
    struct query *query;
    if (method != NULL)
        node_http_request_each_argument(request, is_known, &checked);
    if (checked == NULL) {
        dashboard_serve_refusal(request, 404, "INVALID",
                                "the dashboard has no such method, or the arguments are invalid");
        return;
    }
    query = calloc(1, sizeof *query);
    if (query == NULL) {
        dashboard_serve_refusal(request, 503, "NOMEM", "the node is out of memory; try again later");
        return;
    }
    dashboard_visitor_hold(visitor);
    *query = (struct query){.visitor = visitor, .request = request, .method = method};
    node_http_request_on_over(request, on_over, query);

    for (size_t i = 0; i < method->views_n; i++)
        if (!dashboard_serve_volume_of(request, VIEWS[i].argument, query->volumes[i]))
            return;
    proceed(query);
}
