/* Links outlive the node that lent them if another is made in its place in the same process: browsers keep their cookies,
 * and the page goes on by itself. */
#include "services/dashboard/inside.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

struct node_dashboard_kept {
    char cookie[DASHBOARD_COOKIE_NAME];
    struct dashboard_links links; /* their visitors end with their dashboard, and are made again from `who` */
    struct node_visitor who[DASHBOARD_LINKS_MAX];
};

struct node_dashboard_kept *node_dashboard_keep(const struct node_dashboard *dashboard)
{
    struct node_dashboard_kept *kept = dashboard == NULL ? NULL : calloc(1, sizeof *kept);
    if (kept == NULL)
        return NULL;
    memcpy(kept->cookie, dashboard->cookie, sizeof kept->cookie);
    kept->links = dashboard->links;
    for (size_t i = 0; i < DASHBOARD_LINKS_MAX; i++)
        if (kept->links.all[i].visitor != NULL)
            kept->who[i] = kept->links.all[i].visitor->who;
    return kept;
}

void node_dashboard_take_up(struct node_dashboard *dashboard, struct node_dashboard_kept **kept)
{
    struct node_dashboard_kept *old = *kept;
    if (old == NULL)
        return;
    if (dashboard != NULL) {
        memcpy(dashboard->cookie, old->cookie, sizeof dashboard->cookie);
        dashboard->links.made = old->links.made;
        for (size_t i = 0; i < DASHBOARD_LINKS_MAX; i++) {
            if (old->links.all[i].visitor == NULL)
                continue;
            dashboard->links.all[i] = old->links.all[i];
            /* Without memory for it, this place is free. */
            dashboard->links.all[i].visitor = dashboard_visitor_of(dashboard, &old->who[i]);
        }
    }
    sodium_memzero(old, sizeof *old);
    free(old);
    *kept = NULL;
}
