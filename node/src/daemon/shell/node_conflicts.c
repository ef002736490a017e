#include "daemon/shell/node_conflicts.h"

#include "daemon/shell/node_internal.h"
#include "replica/map_conflict.h"
#include "replica/view_copies.h"
#include "replica/view_leftover.h"

#include <stdlib.h>
#include <string.h>

#define LOGGED_MAX 10 /* conflicts of one step that get a log line */

struct noting {
    struct node *node;
    struct replica_id self;
    const struct replica_volume *volume; /* of copies */
    size_t logged_n;
};

static void forget_conflict(struct node *node, struct node_conflict *conflict)
{
    replica_list_remove(&node->conflicts, &conflict->link);
    free(conflict);
}

static void log_replaced(const struct node *node, const struct node_conflict *conflict)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node->peer), &conflict->volume);
    char winner[GOSSIP_NAME_MAX + 1];

    if (volume == NULL)
        return;

    gossip_member_name(gossip_peer_member(node->peer), &conflict->winner, winner);
    node_log(
        NODE_LOG_WARNING, "version_replaced",
        "volume=%s path=\"%s\" node=%s text=\"that node has replaced a version of this node without having "
        "seen it; `remora log %s --lost` lists the version, and `remora restore` brings it back\"",
        volume->name, conflict->path, winner, volume->name);
}

/* Two writers of one log file conflict every few seconds, and must not displace the other paths. */
static void make_room(struct node *node, const struct node_conflict *newer)
{
    REPLICA_LIST_EACH (struct node_conflict, conflict, &node->conflicts, link) {
        const bool is_same =
            replica_id_equal(&conflict->volume, &newer->volume) && strcmp(conflict->path, newer->path) == 0;
        const bool is_oldest_of_full = node->conflicts.n == NODE_CONFLICTS_MAX && conflict->link.next == NULL;

        if (is_same || is_oldest_of_full)
            forget_conflict(node, conflict);
    }
}

static void add_conflict(void *context, const struct replica_map_conflict *found)
{
    struct noting *noting = context;

    struct node_conflict *conflict = calloc(1, sizeof *conflict + found->path.size + 1);
    if (conflict == NULL)
        return;
    conflict->volume = found->volume;
    conflict->apply_seq = found->apply_seq;
    conflict->time_ms = found->time_ms; /* After a crash, the node applies old commits again. */
    conflict->lost_commit = found->lost_commit;
    conflict->loser = found->loser;
    conflict->winner = found->winner;
    conflict->copy = "";
    memcpy(conflict->path, found->path.text, found->path.size);

    make_room(noting->node, conflict);
    replica_list_prepend(&noting->node->conflicts, &conflict->link);

    /* If this node has won, the answer of its commit is logged as `version_lost`. */
    if (!replica_id_equal(&found->winner, &noting->self) && noting->logged_n++ < LOGGED_MAX)
        log_replaced(noting->node, conflict);
}

void node_conflicts_note(struct node *node, const struct replica_kv_batch *map)
{
    struct gossip_member_record self;

    if (map->count == 0)
        return;

    /* An error costs only the report. The next step meets it again, and handles it. */
    gossip_member_self(gossip_peer_member(node->peer), &self);
    (void)replica_map_conflict_each_new(node->store->map, map, &self.store, add_conflict,
                                        &(struct noting){.node = node, .self = self.store});
}

/* Copies */

static int read_version(const struct replica_volume *volume, const char *path,
                        struct replica_version *ret_version)
{
    const struct replica_target_name name = {.path = {path, strlen(path)}};
    return replica_map_get(replica_volume_map(volume), &name, replica_volume_state(volume)->applied_seq,
                           ret_version);
}

/* A view that is closed after a restart has old copies. A copy that this node has not applied yet is new. */
static uint64_t time_of_copy(const struct replica_volume *volume, const char *copy)
{
    struct replica_version version = {0};

    const uint64_t time_ms = read_version(volume, copy, &version) == 0 ? version.time_ms : node_wall_ms();
    replica_version_close(&version);
    return time_ms;
}

static bool is_listed(const struct node *node, const struct node_conflict *conflict)
{
    REPLICA_LIST_EACH (const struct node_conflict, other, &node->conflicts, link)
        if (replica_id_equal(&other->volume, &conflict->volume) && strcmp(other->copy, conflict->copy) == 0)
            return true;
    return false;
}

static void log_copy(const struct node *node, const struct node_conflict *conflict, bool is_in_place)
{
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node->peer), &conflict->volume);

    if (volume == NULL)
        return;

    node_log(
        NODE_LOG_WARNING, "conflict_copied",
        "volume=%s path=\"%s\" copy=\"%s\" text=\"%s, so this node's version was committed as that copy\"",
        volume->name, conflict->path, conflict->copy,
        is_in_place ? "another writer has changed the file too"
                    : "another writer has saved or removed the file later");
}

static void add_copy(void *context, const struct replica_view_copy *copy)
{
    struct noting *noting = context;
    const struct replica_volume_state *state = replica_volume_state(noting->volume);
    struct replica_version winner = {0};

    struct node_conflict *conflict = calloc(1, sizeof *conflict + copy->path.size + copy->copy.size + 2);
    if (conflict == NULL)
        return;
    memcpy(conflict->path, copy->path.text, copy->path.size);
    conflict->copy = memcpy(conflict->path + copy->path.size + 1, copy->copy.text, copy->copy.size);
    conflict->volume = state->id;

    /* A database gets its copy again in each commit. */
    if (is_listed(noting->node, conflict)) {
        free(conflict);
        return;
    }

    conflict->apply_seq = state->applied_seq;
    conflict->time_ms = time_of_copy(noting->volume, conflict->copy);
    conflict->loser = noting->self;
    if (read_version(noting->volume, conflict->path, &winner) == 0)
        conflict->winner = winner.node;
    replica_version_close(&winner);

    make_room(noting->node, conflict);
    replica_list_prepend(&noting->node->conflicts, &conflict->link);
    noting->node->lost_total++;
    if (noting->logged_n++ < LOGGED_MAX)
        log_copy(noting->node, conflict, copy->is_in_place);
}

void node_conflicts_note_copies(struct node *node, const struct replica_id *id)
{
    const struct replica_view *view = replica_view_find(gossip_peer_views(node->peer), id);
    struct noting noting = {.node = node, .self = node->store->id};

    if (view != NULL)
        noting.volume = gossip_peer_volume(node->peer, &replica_view_info(view)->options.volume);
    if (noting.volume != NULL)
        (void)replica_view_copies_each(view, replica_view_copies_of_last_commit(view), add_copy, &noting);
}

void node_conflicts_note_leftovers(struct node *node, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_view_leftover *leftover = replica_view_leftover_state(view);
    const struct replica_volume *volume = gossip_peer_volume(node->peer, &options->volume);
    const struct replica_path parent = {options->sub.text, leftover->parent_size};
    const struct replica_path name = {leftover->directory.text, strlen(leftover->directory.text)};
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path directory;

    /* Without files, there is nothing for the user to compare and delete. */
    if (volume == NULL || leftover->files_n == 0 || replica_path_join(parent, name, text, &directory) != 0)
        return;

    struct node_conflict *conflict = calloc(1, sizeof *conflict + directory.size + 1);
    if (conflict == NULL)
        return;
    conflict->copy = memcpy(conflict->path, directory.text, directory.size);
    conflict->is_leftovers = true;
    conflict->volume = options->volume;
    conflict->apply_seq = replica_volume_state(volume)->applied_seq + 1; /* Their commit is still to come. */
    conflict->time_ms = node_wall_ms();
    conflict->loser = node->store->id;

    make_room(node, conflict);
    replica_list_prepend(&node->conflicts, &conflict->link);
}

/* The list */

/* A commit can return before its own node has applied it, so only a removal counts. */
static bool is_copy_removed(const struct replica_volume *volume, const struct node_conflict *conflict)
{
    struct replica_version version = {0};

    const bool is_removed = read_version(volume, conflict->copy, &version) == 0 && version.tombstone;
    replica_version_close(&version);
    return is_removed;
}

/* A sweep has removed the versions that were lost up to its place. */
static bool is_restorable(const struct node *node, const struct node_conflict *conflict)
{
    const struct replica_volume *volume = gossip_peer_volume(node->peer, &conflict->volume);

    if (volume != NULL && conflict->copy[0] != '\0')
        return !is_copy_removed(volume, conflict);
    return volume != NULL && conflict->apply_seq > replica_volume_state(volume)->swept_seq;
}

const struct replica_list *node_conflicts_list(struct node *node)
{
    REPLICA_LIST_EACH (struct node_conflict, conflict, &node->conflicts, link)
        if (!is_restorable(node, conflict))
            forget_conflict(node, conflict);
    return &node->conflicts;
}

void node_conflicts_close(struct node *node)
{
    REPLICA_LIST_EACH (struct node_conflict, conflict, &node->conflicts, link)
        forget_conflict(node, conflict);
}
