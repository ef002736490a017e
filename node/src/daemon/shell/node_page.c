/* The page for browsers (--http): what the dashboard needs of the node. */
#include "daemon/shell/node_internal.h"

#include "daemon/audit/life.h"
#include "replica/error.h"
#include "services/dashboard/dashboard.h"

#include <stdio.h>
#include <stdlib.h>

static int connect_visitor(void *context, const struct node_visitor *visitor, int *ret_fd)
{
    const struct node *node = context;
    return node->api == NULL ? REPLICA_E_UNAVAILABLE : node_api_connect(node->api, visitor, ret_fd);
}

static void record_refusal(void *node, const char *reason)
{
    audit_events_dashboard_refused(node_get_audit(node), reason);
}

int node_page_start(struct node *node, char **ret_message)
{
    const struct node_dashboard_options options = {.address = node->config->http,
                                                   .public_url = node->config->http_url,
                                                   .connect = connect_visitor,
                                                   .write_metrics = node_metrics_write,
                                                   .on_refused = record_refusal,
                                                   .context = node};
    char *reason = NULL;
    int rv;
    if (node->config->http == NULL)
        return 0;
    rv = node_dashboard_new(node->loop, &options, &node->dashboard, &reason);
    if (rv != 0 && (reason == NULL || asprintf(ret_message, "http: %s", reason) < 0))
        *ret_message = NULL;
    free(reason);
    return rv;
}
