/* Files that programs keep open until the end of a run. Once all voters have leased such a file, it must stay readable, even
 * after the volume's history was freed. */
#include "plan/inside.h"

#include "sim/open.h"

#include <string.h>

#define AGAIN_MS 30000 /* A node may restart because of a fault that hits only now. */

void plan_kept_open(struct run *run, size_t node, const struct replica_id *view_id, const char *path)
{
    struct replica_view *view = world_view_find(run->world, node, view_id);
    struct replica_version version;
    replica_version_init(&version);
    if (view != NULL && run->kept_n < PLAN_KEPT_MAX &&
        replica_view_lookup(view, (struct replica_path){path, strlen(path)}, &version) == 0 &&
        version.entry.kind == REPLICA_KIND_FILE && version.entry.blob.kind == REPLICA_BLOB_CONTENT) {
        struct kept_file *file = &run->kept[run->kept_n++];
        *file = (struct kept_file){node, replica_view_info(view)->options.volume, version.entry.blob.content,
                                   false};
        world_open_file(run->world, node, &file->volume, &file->content);
    }
    replica_version_close(&version);
}

void plan_kept_watch(struct run *run)
{
    for (struct kept_file *file = run->kept; file < run->kept + run->kept_n; file++)
        file->is_leased =
            file->is_leased || world_open_is_leased(run->world, file->node, &file->volume, &file->content);
}

/* History is not repaired after damage, a purge may take open files, and a new voter gives up data that it cannot reach. */
static bool may_lose_files(const struct plan *plan)
{
    static const enum plan_kind KINDS[] = {STEP_WIPE,      STEP_BACK, STEP_CLONE, STEP_ROTTEN, STEP_FLIP,
                                           STEP_MISDIRECT, STEP_LIE,  STEP_PURGE, STEP_VOTERS, STEP_DELETE};
    for (size_t i = 0; i < sizeof KINDS / sizeof KINDS[0]; i++)
        if (plan_has_step(plan, KINDS[i]))
            return true;
    return plan->settings[SETTING_CHANGES] != 0;
}

static void read_kept(struct run *run, const struct kept_file *file)
{
    const struct gossip_peer_request freeing = {.kind = GOSSIP_PEER_FREE_HISTORY, .volume = file->volume};
    int code;
    if (run->plan->settings[SETTING_FREES] != 0)
        (void)world_call_wait(run->world, world_call_request(run->world, 0, &freeing));
    const uint64_t until_ms = world_now(run->world) + AGAIN_MS;
    while ((code = world_open_read(run->world, file->node, &file->volume, &file->content)) != 0 &&
           world_now(run->world) < until_ms && world_failure(run->world) == NULL)
        world_run_for(run->world, 1000);
    if (code != 0)
        world_fail(run->world, "node %zu cannot read a file that it has open and leased (code %d)",
                   file->node, code);
}

void plan_kept_read(struct run *run)
{
    plan_kept_watch(run);
    for (size_t i = 0; i < run->kept_n && !may_lose_files(run->plan) && world_failure(run->world) == NULL;
         i++)
        if (run->kept[i].is_leased)
            read_kept(run, &run->kept[i]);
}
