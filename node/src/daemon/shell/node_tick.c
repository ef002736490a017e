/* What a node looks after every second. None of it waits for anything, and nothing breaks if a look comes
 * late. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_grace.h"
#include "daemon/shell/node_locks.h"
#include "replica/contents_files.h"

#define TICK_MS 1000

static void on_tick(void *context)
{
    struct node *node = context;
    uint64_t now_ms = node_now_ms();
    node_standing_announce(node, false);
    node_notice_members(node);
    node_reach_look(node);
    NODE_SERVICES_EACH (node, tick)
        service->hooks->tick(self);
    node_grace_tick(node);
    node_alarm_look(node);
    node_history_look(node);
    node_unseen_check(node, NULL);
    (void)node_space_update(node);
    node_full_check(node);
    node_drafts_look(node);
    node_derived_look(node);
    if (replica_contents_status(node->store->contents).releasing > 0)
        node_step_contents_filled(node); /* space of files that were let go of comes back with a sync */
    node_flush_look(node);
    node_space_reopen(node);
    node_damage_look(node);
    node_map_tidy(node, now_ms);
    node_purge_check(node);
    node_locks_check(node);
    node_differences_expire(node->differences, now_ms);
    node_space_tell(node, now_ms);
    node_uncommitted_check(node, NULL);
    node_loop_timer_set(node->every_second, now_ms + TICK_MS);
}

int node_tick_start(struct node *node)
{
    int rv = node_loop_timer_new(node->loop, on_tick, node, &node->every_second);
    if (rv == 0)
        node_loop_timer_set(node->every_second, node_now_ms() + TICK_MS);
    return rv;
}

void node_tick_close(struct node *node)
{
    node_loop_timer_destroy(&node->every_second);
}
