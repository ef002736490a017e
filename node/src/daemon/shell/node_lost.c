/* Versions that were lost in a commit of this node, because another writer had changed the same path.
 *
 * A commit's answer lists such paths, but nobody reads the answer of a background commit, of an fsync or of
 * an unmount. So every answer passes through here. Its paths are logged and counted, and they are remembered
 * for the view until an explicit commit reports them. A restart forgets them; the log keeps them. */
#include "daemon/shell/node_internal.h"

#include "daemon/shell/node_conflicts.h"
#include "gossip/answer.h"
#include "replica/list.h"

#include <stdlib.h>

#define PATHS_MAX                                                                                            \
    1000              /* remembered per view, as many as one answer lists; `remora log --lost` has the rest */
#define LOGGED_MAX 10 /* paths of one commit that get a log line */

struct node_lost {
    struct replica_link link;
    struct replica_id view;
    struct replica_id commit;    /* the last one noted: each of its callers gets the same answer */
    struct replica_buffer paths; /* MessagePack strings, as an answer needs them */
    size_t paths_n;
};

static struct node_lost *find_lost(struct node *node, const struct replica_id *view)
{
    REPLICA_LIST_EACH (struct node_lost, lost, &node->lost, link)
        if (replica_id_equal(&lost->view, view))
            return lost;
    return NULL;
}

static void remove_lost(struct node *node, struct node_lost *lost)
{
    replica_list_remove(&node->lost, &lost->link);
    replica_buffer_close(&lost->paths);
    free(lost);
}

/* NULL: out of memory. */
static struct node_lost *add_lost(struct node *node, const struct replica_id *view)
{
    struct node_lost *lost;
    REPLICA_LIST_EACH (struct node_lost, old, &node->lost, link)
        if (replica_view_find(gossip_peer_views(node->peer), &old->view) == NULL)
            remove_lost(node, old);
    lost = find_lost(node, view);
    if (lost == NULL && (lost = calloc(1, sizeof *lost)) != NULL) {
        lost->view = *view;
        replica_list_append(&node->lost, &lost->link);
    }
    return lost;
}

static void remember_path(struct node_lost *lost, struct replica_path path)
{
    struct replica_pack_reader reader;
    struct replica_path known;
    replica_pack_reader_init(&reader, lost->paths.data, lost->paths.size);
    for (size_t i = 0; i < lost->paths_n; i++)
        if (replica_pack_read_str(&reader, REPLICA_PATH_MAX, &known.text, &known.size) == 0 &&
            replica_bytes_compare(known.text, known.size, path.text, path.size) == 0)
            return;
    if (lost->paths_n == PATHS_MAX)
        return;
    replica_pack_str(&lost->paths, path.text, path.size);
    lost->paths_n = lost->paths.failed ? 0 : lost->paths_n + 1;
}

static const char *volume_name(const struct node *node, const struct replica_id *view_id)
{
    const struct replica_view *view = replica_view_find(gossip_peer_views(node->peer), view_id);
    const struct gossip_volume *volume =
        view == NULL ? NULL
                     : gossip_control_volume(gossip_peer_control(node->peer),
                                             &replica_view_info(view)->options.volume);
    return volume == NULL ? "VOLUME" : volume->name;
}

static void log_path(const struct node *node, const struct replica_id *view, struct replica_path path,
                     size_t n)
{
    const char *name = volume_name(node, view);
    node_log(
        NODE_LOG_WARNING, "version_lost",
        "volume=%s paths=%zu path=\"%.*s\" text=\"another writer changed this path at the same time, and one "
        "version was lost; `remora log %s --lost` lists it, and `remora restore` brings it back\"",
        name, n, (int)path.size, path.text, name);
}

void node_lost_note(struct node *node, const struct replica_id *view, const uint8_t *result, size_t n,
                    bool is_whole)
{
    const struct gossip_committed committed = GOSSIP_ANSWER(struct gossip_committed, result, n);
    struct replica_pack_reader reader = GOSSIP_ANSWER_TAIL(struct gossip_committed, result, n);
    struct replica_path path;
    struct node_lost *lost;
    node_conflicts_note_copies(node, view);
    if (committed.lost_n == 0)
        return;
    lost = add_lost(node, view);
    if (lost == NULL || (is_whole && replica_id_equal(&lost->commit, &committed.commit)))
        return;
    lost->commit = committed.commit;
    node->lost_total += committed.lost_n;
    for (size_t i = 0; replica_pack_read_str(&reader, REPLICA_PATH_MAX, &path.text, &path.size) == 0; i++) {
        if (i < LOGGED_MAX)
            log_path(node, view, path, committed.lost_n);
        remember_path(lost, path);
    }
}

void node_lost_note_overlap(struct node *node, const struct replica_id *view, struct replica_path path)
{
    const char *name = volume_name(node, view);
    struct node_lost *lost = add_lost(node, view);
    node_log(NODE_LOG_WARNING, "write_overlap",
             "volume=%s path=\"%.*s\" text=\"another node wrote some of the same bytes at the same time, "
             "and this node's have replaced them; `remora log %s PATH` lists the earlier version; use a "
             "lock, or write to different parts of the file\"",
             name, (int)path.size, path.text, name);
    node->lost_total++;
    if (lost != NULL)
        remember_path(lost, path);
}

bool node_lost_report(struct node *node, const struct replica_id *view, struct replica_buffer *out)
{
    struct node_lost *lost = find_lost(node, view);
    if (lost == NULL || lost->paths_n == 0)
        return false;
    replica_pack_array(out, lost->paths_n);
    replica_buffer_append(out, lost->paths.data, lost->paths.size);
    replica_buffer_close(&lost->paths);
    lost->paths_n = 0;
    return true;
}

size_t node_lost_unreported(struct node *node, const struct replica_id *view, struct replica_path *ret_first)
{
    const struct node_lost *lost = find_lost(node, view);
    struct replica_pack_reader reader;
    if (lost == NULL || lost->paths_n == 0)
        return 0;
    replica_pack_reader_init(&reader, lost->paths.data, lost->paths.size);
    (void)replica_pack_read_str(&reader, REPLICA_PATH_MAX, &ret_first->text, &ret_first->size);
    return lost->paths_n;
}

void node_lost_close(struct node *node)
{
    REPLICA_LIST_EACH (struct node_lost, lost, &node->lost, link)
        remove_lost(node, lost);
    node_conflicts_close(node);
}
