#include "services/dashboard/inside.h"

#include "daemon/shell/node_service.h"
#include "replica/error.h"

#include <assert.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

_Static_assert(NODE_PUBLIC_URL_MAX + sizeof "/#link=" + DASHBOARD_SECRET_TEXT <= NODE_DASHBOARD_URL_MAX,
               "a link with the longest public URL fits");

#define TICK_MS 1000 /* between two looks at the node, for all browsers */

static const struct node_http_limits LIMITS = {
    .connections = 96,          /* ten browsers with the six connections that each opens, and others */
    .memory = (size_t)32 << 10, /* the longest path of a volume, each byte written as three, and cookies */
    .life_ms = 15000,           /* a page of a listing over a slow line */
    .keeps = true,
};

/* Runs only while somebody watches or has a view open. */
static void on_tick(void *context)
{
    struct node_dashboard *dashboard = context;
    size_t busy = 0;
    dashboard_links_end_old(&dashboard->links);
    REPLICA_LIST_EACH (struct dashboard_visitor, visitor, &dashboard->visitors, link) {
        if (dashboard_events_tick(visitor))
            busy++;
        busy += dashboard_views_end_old(visitor);
    }
    node_loop_timer_set(dashboard->tick, busy > 0 ? node_now_ms() + TICK_MS : UINT64_MAX);
    dashboard->ticking = busy > 0;
}

void dashboard_tick_soon(struct node_dashboard *dashboard, bool now)
{
    if (dashboard->ticking && !now)
        return;
    dashboard->ticking = true;
    node_loop_timer_set(dashboard->tick, node_now_ms());
}

static int make(struct node_dashboard *dashboard, char **ret_message)
{
    uint8_t random[4];
    char text[2 * sizeof random + 1];
    int code;
    if (dashboard->options.public_url != NULL &&
        node_public_url_parse(dashboard->options.public_url, &dashboard->public_url) != NULL)
        return REPLICA_E_INVALID;
    dashboard->address = strdup(dashboard->options.address);
    if (dashboard->address == NULL)
        return REPLICA_E_NOMEM;
    /* Browsers give a cookie to all ports of a host, and there may be a node at several. */
    randombytes_buf(random, sizeof random);
    snprintf(dashboard->cookie, sizeof dashboard->cookie, "remora-%s",
             sodium_bin2hex(text, sizeof text, random, sizeof random));
    code = node_loop_timer_new(dashboard->loop, on_tick, dashboard, &dashboard->tick);
    return code == 0 ? node_http_new(dashboard->loop, dashboard->address, &LIMITS, dashboard_serve, dashboard,
                                     &dashboard->http, ret_message)
                     : code;
}

int node_dashboard_new(struct node_loop *loop, const struct node_dashboard_options *options,
                       struct node_dashboard **ret_dashboard, char **ret_message)
{
    struct node_dashboard *dashboard = calloc(1, sizeof *dashboard);
    int code;
    if (dashboard == NULL)
        return REPLICA_E_NOMEM;
    dashboard->loop = loop;
    dashboard->options = *options;
    code = make(dashboard, ret_message);
    if (code == 0)
        *ret_dashboard = dashboard;
    else
        node_dashboard_destroy(&dashboard);
    return code;
}

/* Browsers first: what they asked for is given up. Then what went on without them, and the links. */
void node_dashboard_destroy(struct node_dashboard **dashboard)
{
    struct node_dashboard *gone = *dashboard;
    struct dashboard_visitor *next;
    if (gone == NULL)
        return;
    gone->ending = true;
    node_http_destroy(&gone->http);
    for (struct dashboard_visitor *visitor =
             REPLICA_ITEM(gone->visitors.first, struct dashboard_visitor, link);
         visitor != NULL; visitor = next) {
        dashboard_visitor_hold(visitor);
        if (visitor->calls != NULL)
            dashboard_calls_end(visitor->calls);
        next = REPLICA_ITEM(visitor->link.next, struct dashboard_visitor, link);
        dashboard_visitor_release(visitor);
    }
    dashboard_links_close(&gone->links);
    node_loop_timer_destroy(&gone->tick);
    free(gone->address);
    free(gone);
    *dashboard = NULL;
}

/* Where a browser of this machine finds the page. At all addresses: by the machine's name, since it may be elsewhere. */
static void write_url(const struct node_dashboard *dashboard, const char *secret,
                      char ret_url[NODE_DASHBOARD_URL_MAX])
{
    const char *port = strrchr(dashboard->address, ':');
    const struct node_public_url *url = &dashboard->public_url;
    char host[128] = "";
    if (url->origin[0] != '\0') {
        int n = snprintf(ret_url, NODE_DASHBOARD_URL_MAX, "%s%s/#link=%s", url->origin, url->prefix, secret);
        assert(n < NODE_DASHBOARD_URL_MAX);
        return;
    }
    if (strncmp(dashboard->address, "0.0.0.0:", 8) == 0 || strncmp(dashboard->address, "[::]:", 5) == 0 ||
        strncmp(dashboard->address, "*:", 2) == 0)
        (void)gethostname(host, sizeof host - 1);
    if (host[0] == '\0')
        snprintf(host, sizeof host, "%.*s", (int)(port - dashboard->address), dashboard->address);
    snprintf(ret_url, NODE_DASHBOARD_URL_MAX, "http://%s%s/#link=%s", host, port, secret);
}

int node_dashboard_lend(struct node_dashboard *dashboard, const struct node_visitor *who, uint32_t life_s,
                        struct node_dashboard_link *ret_link)
{
    struct dashboard_visitor *visitor = dashboard_visitor_of(dashboard, who);
    char secret[DASHBOARD_SECRET_TEXT];
    int code;
    if (visitor == NULL)
        return REPLICA_E_NOMEM;
    code = dashboard_links_add(&dashboard->links, visitor, node_now_ms() + 1000ull * life_s, secret);
    if (code != 0) {
        dashboard_visitor_release(visitor);
        return code;
    }
    write_url(dashboard, secret, ret_link->url);
    ret_link->ends_ms = node_wall_ms() + 1000ull * life_s;
    sodium_memzero(secret, sizeof secret);
    return 0;
}

const struct node_service NODE_DASHBOARD_SERVICE = {0};

struct node_dashboard *node_get_dashboard(struct node *node)
{
    return node_service_find(node, &NODE_DASHBOARD_SERVICE);
}
