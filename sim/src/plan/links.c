/* Programs on several nodes link, rename and remove the same files in views of their own, and operators set quotas.
 * oracle/usage.c judges the result. */
#include "plan/atlas.h"

#include "oracle/promises.h"
#include "replica/error.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define DIRECTORY "linked/"
#define TEXT_MAX  32

struct linking {
    struct replica_link link;
    char from[TEXT_MAX], to[TEXT_MAX];
    struct replica_id object;
};

struct links {
    struct world_call *openings[PLAN_NODES_MAX];
    struct replica_list linkings;
};

static int link_file(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct linking *linking = context;
    const struct replica_path from = {linking->from, strlen(linking->from)},
                              to = {linking->to, strlen(linking->to)};

    const int rv = replica_view_write_parents(view, to, 0, 0, 0, log);
    if (rv != 0)
        return rv;
    return replica_view_link(view, from, to, &linking->object, log);
}

static struct world_call *start_link(struct run *run, const struct plan_step *step,
                                     const struct replica_id *view, const char from[TEXT_MAX],
                                     const char to[TEXT_MAX])
{
    struct linking *linking = calloc(1, sizeof *linking);
    if (linking == NULL)
        abort();

    memcpy(linking->from, from, TEXT_MAX);
    memcpy(linking->to, to, TEXT_MAX);
    linking->object.bytes[0] = 'L';
    replica_u64_encode((uint64_t)(step - run->plan->steps), linking->object.bytes + 8);
    replica_list_append(&run->links->linkings, &linking->link);

    return world_edit_start(run->world, (size_t)step->values[FIELD_NODE], view, link_file, linking);
}

/* Each step writes bytes of its own. */
static struct world_call *start_write(struct run *run, const struct plan_step *step,
                                      const struct replica_id *view, const char *path)
{
    const size_t n = (size_t)step->values[FIELD_BYTES];
    char *bytes = calloc(1, n + TEXT_MAX);
    if (bytes == NULL)
        abort();

    snprintf(bytes, TEXT_MAX, "linked %td", step - run->plan->steps);
    struct world_call *call =
        world_edit_put_start(run->world, (size_t)step->values[FIELD_NODE], view, path, bytes, n);
    free(bytes);
    return call;
}

static void start_act(struct run *run, const struct plan_step *step, const struct replica_id *view)
{
    const size_t node = (size_t)step->values[FIELD_NODE];
    char path[TEXT_MAX] = "", target[TEXT_MAX] = "";
    struct world_call *edit = NULL;

    snprintf(path, sizeof path, DIRECTORY "%s", PLAN_PATHS[step->values[FIELD_PATH]]);
    snprintf(target, sizeof target, DIRECTORY "%s", PLAN_PATHS[step->values[FIELD_TARGET]]);

    switch ((enum plan_act)step->values[FIELD_ACT]) {
    case PLAN_ACT_WRITE:
        edit = start_write(run, step, view, path);
        break;
    case PLAN_ACT_LINK:
        edit = start_link(run, step, view, path, target);
        break;
    case PLAN_ACT_REMOVE:
        edit = world_edit_remove_start(run->world, node, view, path);
        break;
    case PLAN_ACT_RENAME:
        edit = world_edit_rename_start(run->world, node, view, path, target);
        break;
    case PLAN_ACT_COMMIT:
        (void)world_view_commit_start(run->world, node, view);
        break;
    case PLAN_ACT_RELOAD:
        (void)world_view_reload_start(run->world, node, view);
        break;
    }

    /* The oracle of commits looks for a file under its path, but a link moves it into an object. */
    if (edit != NULL)
        edit->oracle.superseded = true;
}

void plan_links_step(struct run *run, const struct plan_step *step, const struct replica_id *volume)
{
    const size_t node = (size_t)step->values[FIELD_NODE];

    if (run->links == NULL)
        run->links = calloc(1, sizeof *run->links);
    if (run->links == NULL)
        abort();

    struct world_call **opening = &run->links->openings[node];
    if (!atlas_may_write(run, node) || (*opening != NULL && world_call_code(*opening) == WORLD_PENDING))
        return;

    /* The first step opens the view, which may be lost with its disk. */
    const struct replica_id view = *opening != NULL ? world_view_opened(*opening) : (struct replica_id){{0}};
    if (world_view_find(run->world, node, &view) == NULL)
        *opening = world_view_open_start(run->world, node, volume);
    else
        start_act(run, step, &view);
}

void plan_links_close(struct run *run)
{
    struct replica_link *link;

    while (run->links != NULL && (link = replica_list_pop(&run->links->linkings)) != NULL)
        free(REPLICA_ITEM(link, struct linking, link));
    free(run->links);
}
