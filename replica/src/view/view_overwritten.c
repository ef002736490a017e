#include "replica/view_overwritten.h"

#include "view/view.h"

#include <stdlib.h>
#include <string.h>

void replica_view_overwritten_add(struct replica_view *view, struct replica_path path)
{
    char **paths = view->overwritten;
    char *added = calloc(path.size + 1, 1);
    if (added == NULL)
        return;
    memcpy(added, path.text, path.size);

    /* An earlier mention of the path makes room, or else the oldest path does. */
    size_t dropped = 0;
    while (dropped < REPLICA_VIEW_OVERWRITTEN_MAX - 1 && paths[dropped] != NULL &&
           strcmp(paths[dropped], added) != 0)
        dropped++;

    free(paths[dropped]);
    memmove(paths + 1, paths, dropped * sizeof *paths);
    paths[0] = added;
}

const char *replica_view_overwritten_at(const struct replica_view *view, size_t position)
{
    if (position >= REPLICA_VIEW_OVERWRITTEN_MAX)
        return NULL;
    return view->overwritten[position];
}

void replica_view_overwritten_clear(struct replica_view *view)
{
    for (size_t i = 0; i < REPLICA_VIEW_OVERWRITTEN_MAX; i++) {
        free(view->overwritten[i]);
        view->overwritten[i] = NULL;
    }
}
