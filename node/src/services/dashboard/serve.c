/* Paths, and who may have them. */
#include "services/dashboard/guard.h"
#include "services/dashboard/inside.h"
#include "services/dashboard/page.h"

#include "client/json.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* Nothing but the page's own files is loaded or run, nothing shows it in a frame, and text never becomes markup. A file
 * of a user is not to be shown at all, and has no rights if it is. */
#define PAGE_POLICY                                                                                          \
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' blob:; connect-src 'self'; "    \
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; "      \
    "trusted-types 'none'"
#define FILE_POLICY "sandbox; default-src 'none'; frame-ancestors 'none'"

#define BEARER "Bearer "

/* Answers */

void dashboard_serve_pack(struct replica_buffer *out, const struct dashboard_answer *answer)
{
    struct replica_pack_reader result = answer->result;
    if (answer->symbol == NULL) {
        replica_buffer_append(out, "{\"result\": ", 11);
        json_add_item(out, &result);
    } else {
        replica_buffer_append(out, "{\"error\": [", 11);
        json_add_text(out, answer->symbol, answer->symbol_n);
        replica_buffer_append(out, ", ", 2);
        json_add_text(out, answer->text, answer->text_n);
        replica_buffer_append(out, "]", 1);
    }
    replica_buffer_append(out, "}", 1);
}

void dashboard_serve_json(struct node_http_request *request, unsigned status,
                          const struct dashboard_answer *answer)
{
    struct replica_buffer body;
    replica_buffer_init(&body);
    dashboard_serve_pack(&body, answer);
    node_http_request_set(request, "Content-Type", "application/json");
    node_http_request_reply(request, status, &body);
}

void dashboard_serve_answer(struct node_http_request *request, const struct dashboard_answer *answer)
{
    dashboard_serve_json(request, 200, answer);
}

void dashboard_serve_refusal(struct node_http_request *request, unsigned status, const char *symbol,
                             const char *text)
{
    const struct dashboard_answer answer = {
        .symbol = symbol, .symbol_n = strlen(symbol), .text = text, .text_n = strlen(text)};
    dashboard_serve_json(request, status, &answer);
}

bool dashboard_serve_volume_of(struct node_http_request *request, const char *name,
                               char ret_volume[VERSION_WORD_MAX + 1])
{
    char message[128];
    const char *text;
    size_t n;

    if (!node_http_request_argument(request, name, &text, &n) || !version_word_is_valid(text, n)) {
        snprintf(message, sizeof message, "`%s` is missing, or is not a valid name of a volume or a version",
                 name);
        dashboard_serve_refusal(request, 400, "INVALID", message);
        return false;
    }

    memcpy(ret_volume, text, n);
    ret_volume[n] = '\0';
    return true;
}

static bool read_number(const char *text, size_t n, uint64_t *ret_value)
{
    uint64_t value = 0;

    if (n == 0)
        return false;
    for (size_t i = 0; i < n; i++) {
        if (text[i] < '0' || text[i] > '9' || value > (UINT64_MAX - 9) / 10)
            return false;
        value = value * 10 + (uint64_t)(text[i] - '0');
    }

    *ret_value = value;
    return true;
}

bool dashboard_serve_number_of(struct node_http_request *request, const char *name, uint64_t *ret_value)
{
    const char *text;
    size_t n;

    if (!node_http_request_argument(request, name, &text, &n) || read_number(text, n, ret_value))
        return true;
    dashboard_serve_refusal(request, 400, "INVALID", "a numeric argument is not a valid number");
    return false;
}

/* Requests */

static bool has_method(struct node_http_request *request, const char *method)
{
    return strcmp(node_http_request_method(request), method) == 0;
}

/* Only these may do something, and only if the page itself sends them. */
static bool is_change(struct node_http_request *request)
{
    return has_method(request, "POST") || has_method(request, "DELETE");
}

/* The path without the public URL's prefix, which a reverse proxy may or may not have removed. */
static const char *path_of(const struct node_dashboard *dashboard, struct node_http_request *request)
{
    const char *path = node_http_request_path(request), *prefix = dashboard->public_url.prefix;
    size_t n = strlen(prefix);
    return strncmp(path, prefix, n) == 0 && (path[n] == '/' || path[n] == '\0') ? path + n : path;
}

static bool has_public_origin(const struct node_dashboard *dashboard, struct node_http_request *request)
{
    return guard_origin_is_public(node_http_request_header(request, "Origin"),
                                  node_http_request_header(request, "Sec-Fetch-Site"),
                                  dashboard->public_url.origin, is_change(request));
}

static bool has_direct_origin(struct node_http_request *request, const char *host)
{
    return guard_origin_is_ours(node_http_request_header(request, "Origin"),
                                node_http_request_header(request, "Sec-Fetch-Site"), host,
                                is_change(request));
}

/* The link
 *
 * All tabs of a browser share its cookies. It therefore has one cookie for a link that may write, and one for a read-only
 * link, so that neither replaces the other. A tab that was opened with a read-only link says so in each request. */

#define WRITING_SUFFIX   "-w"
#define READ_ONLY_SUFFIX "-r"

static struct dashboard_link *link_in_cookie(struct node_dashboard *dashboard,
                                             struct node_http_request *request, const char *suffix)
{
    char name[sizeof dashboard->cookie + sizeof WRITING_SUFFIX];

    snprintf(name, sizeof name, "%s%s", dashboard->cookie, suffix);
    return dashboard_links_find(&dashboard->links, node_http_request_cookie(request, name));
}

static struct dashboard_link *link_of(struct node_dashboard *dashboard, struct node_http_request *request)
{
    struct dashboard_link *link = NULL;
    const char *text;
    size_t n;

    if (!node_http_request_argument(request, "read_only", &text, &n))
        link = link_in_cookie(dashboard, request, WRITING_SUFFIX);
    if (link == NULL)
        link = link_in_cookie(dashboard, request, READ_ONLY_SUFFIX);
    return link;
}

/* Whether this browser has a link, and which. That it has none is no error. */
static void tell_session(struct node_http_request *request, const struct dashboard_link *link)
{
    struct dashboard_answer answer = {0};
    struct replica_buffer result;
    replica_buffer_init(&result);
    if (link == NULL) {
        replica_pack_nil(&result);
    } else {
        field_pack(&result, FIELDS(field_bool("writes", !link->visitor->who.caller.reads),
                                   field_uint("uid", link->visitor->who.uid),
                                   field_uint("ends_ms", node_wall_ms() + (link->ends_ms - node_now_ms()))));
    }
    replica_pack_reader_init(&answer.result, result.data, result.size);
    dashboard_serve_answer(request, &answer);
    replica_buffer_close(&result);
}

static void report_refusal(const struct node_dashboard *dashboard, const char *reason)
{
    if (dashboard->options.on_refused != NULL)
        dashboard->options.on_refused(dashboard->options.context, reason);
}

/* The secret of a link, which came in the part of the address that browsers keep for themselves, becomes a cookie that no
 * script can read. */
static void begin_session(struct node_dashboard *dashboard, struct node_http_request *request)
{
    const char *given = node_http_request_header(request, "Authorization"), *origin;
    const struct dashboard_link *link = NULL;
    char cookie[sizeof dashboard->cookie + DASHBOARD_SECRET_TEXT + NODE_PUBLIC_URL_MAX + 128];
    if (given != NULL && strncmp(given, BEARER, strlen(BEARER)) == 0)
        link = dashboard_links_find(&dashboard->links, given + strlen(BEARER));
    if (link != NULL) {
        origin = node_http_request_header(request, "Origin");
        snprintf(cookie, sizeof cookie, "%s%s=%s; Path=%s/; HttpOnly; SameSite=Strict; Max-Age=%llu%s",
                 dashboard->cookie, link->visitor->who.caller.reads ? READ_ONLY_SUFFIX : WRITING_SUFFIX,
                 given + strlen(BEARER),
                 has_public_origin(dashboard, request) ? dashboard->public_url.prefix : "",
                 (unsigned long long)(link->ends_ms - node_now_ms()) / 1000,
                 origin != NULL && strncmp(origin, "https:", 6) == 0 ? "; Secure" : "");
        node_http_request_set(request, "Set-Cookie", cookie);
    } else {
        report_refusal(dashboard, "the link is unknown or has expired");
    }
    tell_session(request, link);
}

static void serve_session(struct node_dashboard *dashboard, struct node_http_request *request)
{
    struct dashboard_link *link = link_of(dashboard, request);
    if (has_method(request, "POST")) {
        begin_session(dashboard, request);
        return;
    }
    if (has_method(request, "DELETE") && link != NULL) {
        dashboard_links_end(link);
        link = NULL;
    }
    tell_session(request, link);
}

/* Paths */

static bool serve_page(struct node_http_request *request, const char *path)
{
    for (size_t i = 0; i < DASHBOARD_PAGE_N; i++) {
        const struct dashboard_page_file *file = &DASHBOARD_PAGE[i];
        if (strcmp(file->path, path) != 0)
            continue;
        node_http_request_set(request, "Content-Type", file->type);
        node_http_request_reply_static(request, 200, file->data, file->n);
        return true;
    }
    return false;
}

/* The dashboard loads its files by relative URLs, so its own URL must end in a slash. */
static void redirect_to_root(const struct node_dashboard *dashboard, struct node_http_request *request)
{
    char location[NODE_PUBLIC_URL_MAX + 2];
    snprintf(location, sizeof location, "%s/", dashboard->public_url.prefix);
    node_http_request_set(request, "Location", location);
    node_http_request_reply_static(request, 308, "", 0);
}

static void serve_metrics(struct node_dashboard *dashboard, struct node_http_request *request)
{
    struct replica_buffer page;
    replica_buffer_init(&page);
    dashboard->options.write_metrics(dashboard->options.context, &page);
    node_http_request_set(request, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    node_http_request_reply(request, 200, &page);
}

static void serve_visitor(struct node_dashboard *dashboard, struct node_http_request *request)
{
    const char *path = path_of(dashboard, request);
    const struct dashboard_link *link = link_of(dashboard, request);
    bool reads = has_method(request, "GET");
    if (link == NULL)
        report_refusal(dashboard, "the request has no valid link");
    if (link == NULL)
        dashboard_serve_refusal(request, 401, "DENIED",
                                "the link is missing or has expired; `remora dashboard` prints a new one");
    else if (reads && strcmp(path, "/events") == 0)
        dashboard_events_serve(link->visitor, request);
    else if (reads && strcmp(path, "/file") == 0)
        dashboard_file_serve(link->visitor, request);
    else if (reads && strncmp(path, "/api/", 5) == 0)
        dashboard_methods_serve(link->visitor, request, path + 5);
    else if (has_method(request, "POST") && strcmp(path, "/restore") == 0)
        dashboard_restore_serve(link->visitor, request);
    else
        dashboard_serve_refusal(request, 404, "NOTFOUND", "not found");
}

static void set_headers(struct node_http_request *request, const char *path)
{
    bool is_file = strcmp(path, "/file") == 0;
    node_http_request_set(request, "Content-Security-Policy", is_file ? FILE_POLICY : PAGE_POLICY);
    node_http_request_set(request, "X-Content-Type-Options", "nosniff");
    node_http_request_set(request, "X-Frame-Options", "DENY");
    node_http_request_set(request, "Referrer-Policy", "no-referrer");
    node_http_request_set(request, "Cross-Origin-Resource-Policy", "same-origin");
    node_http_request_set(request, "Cache-Control", "no-store");
}

void dashboard_serve(void *context, struct node_http_request *request)
{
    struct node_dashboard *dashboard = context;
    const char *path = path_of(dashboard, request), *host = node_http_request_header(request, "Host");
    bool changes = is_change(request), is_direct;
    char name[256] = "";
    (void)gethostname(name, sizeof name - 1);
    is_direct = guard_host_is_ours(host, name);
    set_headers(request, path);
    if (!is_direct && !guard_host_is_ours(host, dashboard->public_url.host))
        dashboard_serve_refusal(request, 421, "REFUSED",
                                "this node is not known by that name; use its IP address or localhost, or "
                                "set --http-url to the URL of your reverse proxy");
    else if (!changes && !has_method(request, "GET") && !has_method(request, "HEAD"))
        dashboard_serve_refusal(request, 405, "INVALID", "only GET and POST are supported");
    else if (path[0] == '\0')
        redirect_to_root(dashboard, request);
    else if (!changes && serve_page(request, path)) /* also for who follows a link from elsewhere */
        return;
    else if (!has_public_origin(dashboard, request) && !(is_direct && has_direct_origin(request, host)))
        dashboard_serve_refusal(
            request, 403, "REFUSED",
            "the request comes from another site; behind a reverse proxy, set --http-url to the proxy's URL");
    else if (!changes && strcmp(path, "/metrics") == 0)
        serve_metrics(dashboard, request);
    else if (strcmp(path, "/session") == 0)
        serve_session(dashboard, request);
    else
        serve_visitor(dashboard, request);
}
