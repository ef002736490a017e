/* What a volume had before comes back: an earlier version of a file, or a directory that was removed. It is what `remora
 * cp --at` and `remora restore` do:
 *
 *   a view is opened ──on_opened──▸ the parent is looked up ──on_parent──▸ it is created if it is missing ──on_parent_made──▸
 *   the path is restored ──on_changed──▸ the view is committed ──on_committed──▸ the browser is answered
 *
 * If the browser goes before the view is open, nothing happens. Later the rest follows all the same, and nobody is answered. */
#include "services/dashboard/inside.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct restoring {
    struct dashboard_visitor *visitor; /* apart: a commit waits for the voters */
    struct node_http_request *request; /* NULL: it is over, and what was begun goes on to its end */
    struct dashboard_opening *opening;
    struct replica_id view;
    char *path, *at;
    size_t path_n, at_n;
    bool directory;
};

static void end(struct restoring *restoring)
{
    if (!replica_id_is_zero(&restoring->view))
        dashboard_views_close(restoring->visitor, &restoring->view);
    dashboard_visitor_release(restoring->visitor);
    free(restoring->path);
    free(restoring->at);
    free(restoring);
}

static void finish(struct restoring *restoring, const struct dashboard_answer *answer)
{
    struct node_http_request *request = restoring->request;
    if (request != NULL) {
        node_http_request_on_over(request, NULL, NULL);
        dashboard_serve_answer(request, answer);
    }
    end(restoring);
}

static void fail(struct restoring *restoring)
{
    struct node_http_request *request = restoring->request;
    if (request != NULL) {
        node_http_request_on_over(request, NULL, NULL);
        dashboard_serve_refusal(request, 503, "UNAVAILABLE", "the node is not available; try again");
    }
    end(restoring);
}

static void ask_in_view(struct restoring *restoring, const char *method, const struct field *params,
                        dashboard_answer_fn answer)
{
    const struct field *in_view = FIELDS(field_id("view", restoring->view.bytes), field_group(params));

    if (dashboard_visitor_ask(restoring->visitor, method, in_view, answer, restoring) == 0)
        fail(restoring);
}

static void on_committed(void *context, const struct dashboard_answer *answer)
{
    finish(context, answer);
}

static void on_changed(void *context, const struct dashboard_answer *answer)
{
    struct restoring *restoring = context;
    char message[2 * REPLICA_PATH_MAX];
    if (answer->symbol != NULL) {
        finish(restoring, answer);
        return;
    }
    snprintf(message, sizeof message, "restore /%.*s", (int)restoring->path_n, restoring->path);
    ask_in_view(restoring, "view.commit", FIELDS(field_text("default_message", message)), on_committed);
}

static void restore_path(struct restoring *restoring)
{
    const struct field at = field_chars("at", restoring->at, restoring->at_n);
    const char *path = restoring->path;
    const size_t n = restoring->path_n;

    if (restoring->directory)
        ask_in_view(restoring, "fs.restore", FIELDS(at, field_chars("path", path, n)), on_changed);
    else
        ask_in_view(restoring, "fs.copy",
                    FIELDS(at, field_chars("from", path, n), field_chars("to", path, n)), on_changed);
}

/* The param `path` for the parent directory. */
static struct field parent_field(const struct restoring *restoring)
{
    size_t n = restoring->path_n;

    while (n > 0 && restoring->path[n - 1] != '/')
        n--;
    if (n > 0)
        n--;
    return field_chars("path", restoring->path, n);
}

static void on_parent_made(void *context, const struct dashboard_answer *answer)
{
    if (answer->symbol != NULL)
        finish(context, answer);
    else
        restore_path(context);
}

static void on_parent(void *context, const struct dashboard_answer *answer)
{
    struct restoring *restoring = context;

    /* If the parent is unusable for another reason, the restore itself reports that. */
    if (dashboard_calls_failed_with(answer, "NOTFOUND"))
        ask_in_view(restoring, "fs.mkdir", FIELDS(parent_field(restoring), field_bool("parents", true)),
                    on_parent_made);
    else
        restore_path(restoring);
}

static void on_opened(void *context, const struct dashboard_answer *error, const struct replica_id *view)
{
    struct restoring *restoring = context;
    restoring->opening = NULL;
    if (error != NULL) {
        finish(restoring, error);
        return;
    }
    restoring->view = *view;
    ask_in_view(restoring, "fs.stat", FIELDS(parent_field(restoring)), on_parent);
}

/* The browser has gone. */
static void on_over(void *context)
{
    struct restoring *restoring = context;
    assert(restoring->request != NULL);
    restoring->request = NULL;
    if (restoring->opening == NULL)
        return;
    dashboard_views_cancel(restoring->opening);
    end(restoring);
}

static bool copy_argument(struct node_http_request *request, const char *name, char **ret_text, size_t *ret_n)
{
    const char *text;
    if (!node_http_request_argument(request, name, &text, ret_n))
        return false;
    *ret_text = malloc(*ret_n + 1);
    if (*ret_text != NULL)
        memcpy(*ret_text, text, *ret_n);
    return *ret_text != NULL;
}

void dashboard_restore_serve(struct dashboard_visitor *visitor, struct node_http_request *request)
{
    char volume[VERSION_WORD_MAX + 1];
    struct restoring *restoring;
    const char *text;
    size_t n;
    if (!dashboard_serve_volume_of(request, "volume", volume))
        return;
    if (visitor->who.caller.reads) {
        dashboard_serve_refusal(
            request, 403, "DENIED",
            "this link is read-only; `remora dashboard --write` prints one that can restore files");
        return;
    }
    restoring = calloc(1, sizeof *restoring);
    if (restoring != NULL)
        restoring->visitor = dashboard_visitor_apart(visitor);
    if (restoring == NULL || restoring->visitor == NULL) {
        free(restoring);
        dashboard_serve_refusal(request, 503, "NOMEM", "the node is out of memory; try again later");
        return;
    }
    restoring->request = request;
    restoring->directory = node_http_request_argument(request, "directory", &text, &n);
    if (!copy_argument(request, "path", &restoring->path, &restoring->path_n) ||
        !copy_argument(request, "at", &restoring->at, &restoring->at_n)) {
        dashboard_serve_refusal(request, 400, "INVALID",
                                "`path` and `at` are required to select the version to restore");
        end(restoring);
        return;
    }
    node_http_request_on_over(request, on_over, restoring);
    restoring->opening =
        dashboard_views_open(restoring->visitor, volume, DASHBOARD_VIEW_CHANGES, on_opened, restoring);
    if (restoring->opening == NULL)
        fail(restoring);
}
