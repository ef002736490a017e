/* Methods of the API that the page may call, all of which only read. Arguments of the URL become params; `volume`
 * names the view that methods of files work in, and with `known` a new one shows what this node knows, without asking
 * others. */
#include "services/dashboard/inside.h"

#include "replica/error.h"
#include "replica/path.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PARAMS_MAX 5
#define TIMEOUT_MS 8000 /* people wait for it */

struct param {
    const char *name;
    enum { TEXT = 1, NUMBER, SWITCH } type;
};

static const struct method {
    const char *name;
    bool in_view;
    bool begins; /* without `after` it is a new listing, in a new view */
    struct param params[PARAMS_MAX];
} METHODS[] = {
    {"node.health", false, false, {{0}}},
    {"cluster.status", false, false, {{0}}},
    {"cluster.members", false, false, {{0}}},
    {"cluster.transfers", false, false, {{"volume", TEXT}}},
    {"mount.list", false, false, {{0}}},
    {"volume.list", false, false, {{0}}},
    {"volume.info", false, false, {{"name", TEXT}}},
    {"volume.space", false, false, {{"name", TEXT}}},
    {"volume.bucket", false, false, {{"name", TEXT}}},
    {"volume.log", false, false, {{"name", TEXT}, {"local", SWITCH}, {"before", NUMBER}, {"limit", NUMBER}}},
    {"volume.changes", false, false, {{"name", TEXT}, {"seq", NUMBER}, {"from", NUMBER}, {"limit", NUMBER}}},
    {"volume.history", false, false, {{"name", TEXT}, {"local", SWITCH}, {"path", TEXT}, {"limit", NUMBER}}},
    {"tag.list", false, false, {{"name", TEXT}, {"local", SWITCH}, {"after", TEXT}}},
    {"fs.list", true, true, {{"path", TEXT}, {"after", TEXT}, {"limit", NUMBER}}},
    {"fs.stat", true, false, {{"path", TEXT}, {"at", TEXT}, {"follow", SWITCH}}},
};

struct query {
    struct dashboard_visitor *visitor; /* held */
    struct node_http_request *request;
    const struct method *method;
    char volume[VERSION_WORD_MAX + 1];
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

static bool is_known(void *context, const char *name)
{
    const struct method **method = context;
    if (name == NULL || ((*method)->in_view && (strcmp(name, "volume") == 0 || strcmp(name, "known") == 0)))
        return true;
    for (size_t i = 0; i < PARAMS_MAX && (*method)->params[i].name != NULL; i++)
        if (strcmp((*method)->params[i].name, name) == 0)
            return true;
    *method = NULL;
    return false;
}

static bool read_number(const char *text, size_t n, uint64_t *ret_value)
{
    *ret_value = 0;
    for (size_t i = 0; i < n; i++) {
        if (text[i] < '0' || text[i] > '9' || *ret_value > (UINT64_MAX - 9) / 10)
            return false;
        *ret_value = *ret_value * 10 + (uint64_t)(text[i] - '0');
    }
    return n > 0;
}

/* Leaves *ret_field as it is if the request lacks the argument. False: the argument is invalid. */
static bool read_argument(const struct query *query, const struct param *param, struct field *ret_field)
{
    const char *text;
    uint64_t value = 0;
    size_t n;
    if (!node_http_request_argument(query->request, param->name, &text, &n))
        return true;
    if (param->type == NUMBER && !read_number(text, n, &value))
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

/* view: NULL for methods that need none. */
static void call(struct query *query, const struct replica_id *view)
{
    const struct param *known = query->method->params;
    struct field given[PARAMS_MAX + 1] = {[PARAMS_MAX] = {.is_end = true}};
    for (size_t i = 0; i < PARAMS_MAX && known[i].name != NULL; i++) {
        if (!read_argument(query, &known[i], &given[i])) {
            dashboard_serve_refusal(query->request, 400, "INVALID",
                                    "a numeric argument is not a valid number");
            return;
        }
    }
    const struct field *params =
        FIELDS(field_uint("timeout_ms", TIMEOUT_MS),
               view == NULL ? (struct field){0} : field_id("view", view->bytes), field_group(given));
    query->call = dashboard_visitor_ask(query->visitor, query->method->name, params, on_answer, query);
    if (query->call == 0)
        dashboard_serve_refusal(query->request, 503, "UNAVAILABLE", "the node is not available; try again");
}

static void on_opened(void *context, const struct dashboard_answer *error, const struct replica_id *view)
{
    struct query *query = context;
    query->opening = NULL;
    if (error != NULL) {
        dashboard_serve_answer(query->request, error);
        return;
    }
    dashboard_views_keep(query->visitor, query->volume, view);
    call(query, view);
}

static void call_in_view(struct query *query)
{
    const struct replica_id *view = dashboard_views_find(query->visitor, query->volume);
    const char *text;
    size_t n;
    if (view != NULL &&
        (!query->method->begins || node_http_request_argument(query->request, "after", &text, &n))) {
        call(query, view);
        return;
    }
    query->opening = dashboard_views_open(query->visitor, query->volume,
                                          node_http_request_argument(query->request, "known", &text, &n)
                                              ? DASHBOARD_VIEW_LOCAL
                                              : DASHBOARD_VIEW_NEWEST,
                                          on_opened, query);
    if (query->opening == NULL)
        dashboard_serve_refusal(query->request, 503, "UNAVAILABLE", "the node is not available; try again");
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
    if (!method->in_view)
        call(query, NULL);
    else if (dashboard_serve_volume_of(request, query->volume))
        call_in_view(query);
}
