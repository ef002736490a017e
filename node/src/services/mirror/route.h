/* route: what the path of a client's request asks for. Any thread. */
#ifndef MIRROR_ROUTE_H
#define MIRROR_ROUTE_H

#include "platform/hub/repo.h"

enum mirror_route_kind {
    MIRROR_ROUTE_FILE,       /* [/TYPE]/REPO/resolve/REVISION/PATH */
    MIRROR_ROUTE_REVISION,   /* /api/TYPE/REPO[/revision/REVISION] */
    MIRROR_ROUTE_TREE,       /* …/tree/REVISION[/PATH] */
    MIRROR_ROUTE_PATHS_INFO, /* …/paths-info/REVISION */
    MIRROR_ROUTE_REFS,       /* …/refs */
    MIRROR_ROUTE_AUTH_CHECK, /* …/auth-check */
};

struct mirror_route {
    enum mirror_route_kind kind;
    struct hub_repo repo;
    char revision[HUB_REVISION_MAX + 1]; /* "main" if the route has none */
    char path[HUB_PATH_MAX + 1];         /* canonical, or empty */
};

/* target is still percent-encoded, because a revision may contain "%2F". False: there is no such route, and ret_route is
 * undefined. */
bool mirror_route_parse(const char *target, struct mirror_route *ret_route);

#endif
