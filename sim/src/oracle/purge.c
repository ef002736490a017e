/* The guarantee of purges, from the ledger and the disks alone. The oracle uses no digests, and ignores what nodes report of copies.
 *
 * - When a survey confirms a purge, no disk has the data of a purged version, unless it is forgotten or a backup.
 * - Once all is at rest, every node has finished the purges, and neither a node nor the bucket has that data. One run suffices for
 *   that, whatever tags have raced with it.
 * - If that run was interrupted or has missed a voter, the guarantee says to purge again. The simulator does so once, and then
 *   allows no copy. */
#include "oracle/bucket.h"
#include "oracle/promises.h"

#include "gossip/answer.h"
#include "gossip/bucket_wipe.h"
#include "gossip/purge.h"
#include "peer/peer.h"
#include "replica/purge.h"
#include "sim/purge.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define SURVEY_PAUSE_MS 3000
#define PURGED_MS       200000 /* A voter asks the writer of an abandoned proposal only after two minutes. */

bool oracle_purge_is_secret(struct replica_path path)
{
    struct replica_path parent, name;
    replica_path_split(path, &parent, &name);
    return replica_bytes_compare(name.text, name.size, WORLD_SECRET, strlen(WORLD_SECRET)) == 0;
}

struct purged {
    struct world *world;
    size_t node, volume;
    const struct delta_seen *delta;
    uint64_t hlc;      /* of the newest purge */
    uint64_t path_hlc; /* of the newest round that has purged the path */
    const struct world_call *put;
    const char *bucket_reason;
    bool is_repeated, needs_repeat;
    /* What the ledger says about that put */
    const struct delta_seen *first; /* the earliest commit that has it at the purged path */
    bool is_written_again;          /* Another such commit is stamped after the newest purge. */
    const struct delta_seen
        *copy; /* a commit that has put it into a tag, from which no purge has removed it */
};

static void each_applied_op(struct purged *purged, int (*visit)(void *context, const struct replica_op *op))
{
    const struct volume_watched *watched = &purged->world->oracle->volumes[purged->volume];
    const struct replica_volume *replica = oracle_replica(purged->world, purged->node, purged->volume);
    for (size_t i = 0; replica != NULL && i < watched->deltas_n; i++) {
        purged->delta = watched->deltas[i];
        if (!purged->delta->lost &&
            replica_vector_covers_dot(&replica_volume_state(replica)->applied, &purged->delta->dot))
            ledger_each_op(purged->delta, visit, purged);
    }
}

/* The name of a record begins with the index of its call (purge_commit), unless a recovery has brought it from another world. */
static bool purges_only_data(const struct world *world, struct replica_path record)
{
    char digits[2 * sizeof(uint64_t) + 1];
    struct replica_path parent, name;
    replica_path_split(record, &parent, &name);
    snprintf(digits, sizeof digits, "%.*s", (int)name.size, name.text);
    const uint64_t index = strtoull(digits, NULL, 16);
    return index < world->calls_n && world->calls[index]->purges_only_data;
}

static int note_purge(void *context, const struct replica_op *op)
{
    struct purged *purged = context;
    const uint64_t hlc = replica_purge_has_path(op->path) && op->entry.kind == REPLICA_KIND_FILE
                             ? purged->delta->stamp.hlc
                             : 0;
    if (hlc > purged->hlc)
        purged->hlc = hlc;
    if (hlc > purged->path_hlc && !purges_only_data(purged->world, op->path))
        purged->path_hlc = hlc;
    return 0;
}

static int has_target(void *context, const struct replica_op *op)
{
    return replica_op_compare(context, op) == 0;
}

/* Whether the op of the current delta was replaced no later than by the newest purge. */
static bool is_replaced(const struct purged *purged, struct replica_op op)
{
    const struct volume_watched *watched = &purged->world->oracle->volumes[purged->volume];
    for (size_t i = 0; i < watched->deltas_n; i++) {
        const struct delta_seen *other = watched->deltas[i];
        if (!other->lost && other->ops != NULL && other->stamp.hlc <= purged->hlc &&
            replica_stamp_compare(&other->stamp, &purged->delta->stamp) > 0 &&
            replica_ops_each(other->ops, other->ops_size, has_target, &op) == 1)
            return true;
    }
    return false;
}

static int note_version(void *context, const struct replica_op *op)
{
    struct purged *purged = context;
    struct replica_content_id content = op->entry.blob.content;
    if (op->entry.kind != REPLICA_KIND_FILE || op->entry.size != purged->put->size)
        return 0;
    if (op->entry.blob.kind == REPLICA_BLOB_INLINE)
        replica_merkle_content(op->entry.blob.data, op->entry.blob.size, &content);
    if (!replica_content_id_equal(&content, &purged->put->content))
        return 0;
    if (op->path.size != strlen(WORLD_SECRET)) {
        purged->copy = is_replaced(purged, *op) ? purged->copy : purged->delta;
        return 0;
    }
    purged->is_written_again |= purged->delta->stamp.hlc > purged->hlc;
    if (purged->first == NULL || purged->delta->stamp.hlc < purged->first->stamp.hlc)
        purged->first = purged->delta;
    return 0;
}

static bool has_finished(void *context)
{
    const struct purged *purged = context;
    const struct gossip_peer *peer = world_peer(purged->world, purged->node);
    return peer != NULL && gossip_purge_progress(peer, &purged->world->oracle->volumes[purged->volume].id) ==
                               GOSSIP_PURGE_DONE;
}

/* NULL: the volume owns no bucket, or can never delete from it. */
static const struct gossip_volume *find_bucket_owner(const struct purged *purged)
{
    const struct gossip_peer *peer = world_peer(purged->world, purged->node);
    const struct gossip_volume *entry =
        peer == NULL ? NULL
                     : gossip_control_volume(gossip_peer_control(peer),
                                             &purged->world->oracle->volumes[purged->volume].id);
    return entry != NULL && entry->bucket.address[0] != '\0' && !entry->bucket.is_fenced ? entry : NULL;
}

static bool has_wiped_bucket(void *context)
{
    struct purged *purged = context;
    const struct gossip_volume *entry = find_bucket_owner(purged);
    bool is_clean = true;
    purged->bucket_reason = "no voter works on it";
    for (size_t node = 0; entry != NULL && node < purged->world->options.nodes; node++) {
        const char *reason = NULL;
        if (world_node_is_up(purged->world, node) && oracle_is_voter(purged->world, node, purged->volume))
            is_clean &= gossip_peer_bucket_is_wiped(world_peer(purged->world, node), &entry->id, &reason);
        purged->bucket_reason = reason != NULL ? reason : purged->bucket_reason;
    }
    return is_clean;
}

static void check_bucket(const struct purged *purged)
{
    const struct gossip_volume *entry = find_bucket_owner(purged);
    if (entry != NULL &&
        world_purge_finds_in_bucket(purged->world->options.bucket, entry->bucket.address, purged->put->bytes))
        world_fail(purged->world, "the bucket is reported clean, but has the data of edit %llu",
                   (unsigned long long)purged->put->token);
}

static bool is_purged_put(struct purged *purged, const struct world_call *put)
{
    if (put->kind != CALL_EDIT || put->edit != EDIT_PUT || put->size < WORLD_SECRET_BYTES ||
        strcmp(put->path, WORLD_SECRET) != 0)
        return false;
    purged->put = put;
    purged->first = purged->copy = NULL;
    purged->is_written_again = false;
    each_applied_op(purged, note_version);
    return purged->first != NULL && purged->first->stamp.hlc < purged->hlc;
}

/* Only the first two rounds purge the path. A file that is committed there afterwards is a new one. */
static bool is_later_file(const struct purged *purged)
{
    return purged->first->stamp.hlc >= purged->path_hlc;
}

static bool has_put(const struct purged *purged, size_t node)
{
    return world_purge_finds(purged->world, node, purged->put->bytes, purged->put->size);
}

/* An older copy of the writer's disk can have the file as a new one, and commit it after the purge like any later write. A test can
 * also write the same bytes twice. */
static bool may_write_again(const struct purged *purged)
{
    const struct world *world = purged->world;
    for (size_t i = 0; i < world->calls_n; i++)
        if (world->calls[i] != purged->put && world->calls[i]->kind == CALL_EDIT &&
            replica_content_id_equal(&world->calls[i]->content, &purged->put->content))
            return true;
    return node_at(world, purged->put->node)->has_lost_store;
}

/* Whether the guarantee tells the user to purge again in order to erase the put. */
static bool is_beyond_reach(const struct purged *purged)
{
    const struct oracle *oracle = purged->world->oracle;

    if (is_later_file(purged))
        return true;
    if (purged->copy == NULL)
        return false;

    const bool was_interrupted = oracle->volumes[purged->volume].purged_hlc < purged->first->stamp.hlc;
    return was_interrupted || hash_table_get(&oracle->absentees, &purged->copy->dot.actor.store) != NULL;
}

/* If the commit of such a new file does not happen, its data stays until the proposal's lease ends. The writer keeps the file. */
static void check_put(const struct purged *purged)
{
    struct world *world = purged->world;
    const uint64_t until_ms = world_now(world) + GOSSIP_LEASE_MS;
    while (!world->failed && has_put(purged, purged->node) &&
           oracle_excuse(world, WORLD_EXCUSE_PURGE_WRITTEN_AGAIN, may_write_again(purged)) &&
           world_now(world) < until_ms) {
        if (node_at(world, purged->node)->has_lost_store)
            return;
        world_run_for(world, SURVEY_PAUSE_MS);
    }
    if (has_put(purged, purged->node))
        world_fail(world, "node %zu has finished all purges, but has the data of edit %llu%s", purged->node,
                   (unsigned long long)purged->put->token, purged->copy != NULL ? " in a tag" : "");
}

static bool is_referenced_by_voter(const struct purged *purged, const struct replica_content_id *content)
{
    const struct world *world = purged->world;
    const struct replica_id *volume = &world->oracle->volumes[purged->volume].id;
    bool is_referenced = false;

    for (size_t node = 0; node < world->options.nodes && !is_referenced; node++)
        if (world_node_is_up(world, node) && oracle_is_voter(world, node, purged->volume))
            (void)replica_map_refers(node_at(world, node)->disk.map, volume, content, &is_referenced);
    return is_referenced;
}

static bool has_read_wrong_bytes(const struct purged *purged)
{
    return strstr(purged->bucket_reason, replica_error_text(REPLICA_E_MISMATCH)) != NULL;
}

/* An object cannot be repacked while it has the wrong bytes of a file that is still referenced. The purge
 * then stays unconfirmed, and names that object. */
static bool is_held_up_by_lie(const struct purged *purged)
{
    const struct world *world = purged->world;

    if (!has_read_wrong_bytes(purged))
        return false;

    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *put = world->calls[i];

        if (put->kind == CALL_EDIT && put->edit == EDIT_PUT &&
            is_referenced_by_voter(purged, &put->content) &&
            oracle_bucket_is_exempt(world->options.bucket, &put->content))
            return true;
    }
    return false;
}

/* Whether a voter still keeps a liar's file that was not purged, for a lease or for an outdated view. */
static bool keeps_false_file(struct purged *purged)
{
    const struct world *world = purged->world;
    const struct replica_id *volume = &world->oracle->volumes[purged->volume].id;

    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *put = world->calls[i];
        bool is_kept = false;

        if (put->kind != CALL_EDIT || put->edit != EDIT_PUT || is_purged_put(purged, put))
            continue;

        for (size_t node = 0; node < world->options.nodes && !is_kept; node++)
            if (world_node_is_up(world, node) && oracle_is_voter(world, node, purged->volume))
                (void)retention_reasons_refer(&world_peer(world, node)->retention, volume, &put->content,
                                              &is_kept);
        if (is_kept && oracle_bucket_is_exempt(world->options.bucket, &put->content))
            return true;
    }
    return false;
}

static void check_purged(struct purged *purged)
{
    struct world *world = purged->world;
    if (!world_run_until(world, has_finished, purged, PURGED_MS))
        world_fail(world, "node %zu does not finish a purge", purged->node);

    /* A deletion in the bucket needs every voter. */
    if (find_bucket_owner(purged) != NULL)
        (void)repeat_replace_lost_voters(world, purged->volume);

    bool is_wiped = world_run_until(world, has_wiped_bucket, purged, PURGED_MS);

    /* No version references the false file any more, so the purge must end once programs have let go of it. */
    if (!is_wiped && has_read_wrong_bytes(purged) && !is_held_up_by_lie(purged) && keeps_false_file(purged)) {
        repeat_release_false_files(world);
        is_wiped = world_run_until(world, has_wiped_bucket, purged, PURGED_MS);
    }
    if (!is_wiped && !is_held_up_by_lie(purged))
        world_fail(world, "the bucket is not wiped: %s", purged->bucket_reason);

    for (size_t i = 0; i < world->calls_n && !world->failed; i++) {
        const struct world_call *put = world->calls[i];
        if (!is_purged_put(purged, put))
            continue;
        if (!purged->is_repeated && is_beyond_reach(purged)) {
            purged->needs_repeat = true;
            continue;
        }
        if (oracle_excuse(world, WORLD_EXCUSE_PURGE_WRITTEN_AGAIN,
                          purged->is_written_again && may_write_again(purged)))
            continue;

        oracle_mark(world, WORLD_MARK_PURGED);
        if (is_wiped)
            check_bucket(purged);
        check_put(purged);
    }
}

/* Returns whether the purge has to be repeated. */
static bool check_nodes(struct world *world, size_t volume, bool is_repeated)
{
    bool needs_repeat = false;

    for (size_t node = 0; node < world->options.nodes && !world->failed; node++) {
        struct purged purged = {.world = world, .node = node, .volume = volume, .is_repeated = is_repeated};

        each_applied_op(&purged, note_purge);
        if (purged.hlc > 0 && !oracle_is_deleted(world, node, &world->oracle->volumes[volume].id))
            check_purged(&purged);
        needs_repeat = needs_repeat || purged.needs_repeat;
    }
    return needs_repeat;
}

static size_t find_voter(const struct world *world, size_t volume)
{
    for (size_t node = 0; node < world->options.nodes; node++)
        if (oracle_replica(world, node, volume) != NULL && oracle_is_voter(world, node, volume))
            return node;
    return 0;
}

/* Returns whether the command has run to its end. */
static bool run_command(struct world *world, size_t node, const struct replica_id *volume)
{
    struct gossip_peer_request closing = {.kind = GOSSIP_PEER_VIEW_CLOSE};

    if (!world_node_is_up(world, node) || world_view_open(world, node, volume, &closing.view) != 0)
        return false;

    const bool is_complete =
        world_purge_command_wait(world, world_purge_command_start(world, node, &closing.view, WORLD_SECRET));
    if (world_node_is_up(world, node))
        (void)world_call_wait(world, world_call_request(world, node, &closing));
    return is_complete;
}

/* A node can still restart because of damage that it finds only now, so the command gets several attempts. */
static void purge_again(struct world *world, size_t volume)
{
    const uint64_t until_ms = world_now(world) + PURGED_MS;

    while (!world->failed &&
           !run_command(world, find_voter(world, volume), &world->oracle->volumes[volume].id)) {
        if (world_now(world) >= until_ms)
            world_fail(world, "a purge cannot be repeated, although all faults are over");
        world_run_for(world, SURVEY_PAUSE_MS);
    }
}

void oracle_purge_end(struct world *world, uint64_t ms)
{
    for (size_t volume = 0; volume < world->oracle->volumes_n && !world->failed; volume++) {
        /* A volume whose bucket was taken over is read-only, and so cannot be purged any more. */
        if (!check_nodes(world, volume, false) || world->oracle->volumes[volume].data.is_taken_over)
            continue;

        purge_again(world, volume);
        rest_reach(world, ms);
        (void)check_nodes(world, volume, true);
    }
}

/* Commands */

void oracle_purge_passed_barrier(struct world *world, size_t node)
{
    for (size_t at = 0; at < world->options.nodes; at++)
        if (!gossip_member_is_alive(gossip_peer_member(world_peer(world, node)),
                                    &world->nodes[at].disk.store) &&
            at != node)
            (void)hash_table_put(&world->oracle->absentees, &world->nodes[at].disk.store);
}

void oracle_purge_completed(struct world *world, size_t node, const struct replica_id *volume,
                            const struct world_call *first)
{
    const size_t index = oracle_index(world, volume);
    const struct replica_dot dot =
        GOSSIP_ANSWER(struct gossip_committed, first->answer.data, first->answer.size).token.dot;
    if (index == SIZE_MAX || world->oracle->history_lost)
        return;
    const struct delta_seen *delta = ledger_find(world->oracle, index, &dot);
    oracle_mark(world, WORLD_MARK_PURGE_COMPLETED);
    if (delta == NULL)
        world_fail(world, "node %zu completes a purge that nobody has stored", node);
    else if (delta->stamp.hlc > world->oracle->volumes[index].purged_hlc)
        world->oracle->volumes[index].purged_hlc = delta->stamp.hlc;
}

/* Surveys */

static bool has_confirmed_wrongly(const struct purged *purged, size_t at)
{
    const struct world *world = purged->world;
    return !world->nodes[at].is_forgotten && has_put(purged, at) &&
           !oracle_excuse(world, WORLD_EXCUSE_PURGE_BACKUP, world->nodes[at].has_lost_store) &&
           !oracle_excuse(world, WORLD_EXCUSE_PURGE_WRITTEN_AGAIN, may_write_again(purged));
}

void oracle_purge_surveyed(struct world *world, size_t node, const struct replica_id *volume,
                           const struct gossip_survey_result *result)
{
    struct purged purged = {.world = world, .node = node, .volume = oracle_index(world, volume)};
    if (!result->is_confirmed || purged.volume == SIZE_MAX)
        return;
    oracle_mark(world, WORLD_MARK_PURGE_CONFIRMED);
    each_applied_op(&purged, note_purge);
    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *put = world->calls[i];
        if (!is_purged_put(&purged, put) || is_later_file(&purged))
            continue;
        for (size_t at = 0; at < world->options.nodes && !world->failed; at++)
            if (has_confirmed_wrongly(&purged, at))
                world_fail(world, "a purge is confirmed, but node %zu has the data of edit %llu", at,
                           (unsigned long long)put->token);
    }
}

void oracle_purge_watch(struct world *world, size_t node, const struct replica_id *volume)
{
    gossip_survey_destroy(&world->oracle->purge.survey);
    world->oracle->purge = (struct purge_watched){.is_watched = true, .node = node, .volume = *volume};
}

void oracle_purge_look(struct world *world, size_t node)
{
    struct purge_watched *watched = &world->oracle->purge;
    const struct gossip_survey_result *result;
    if (!watched->is_watched || node != watched->node || world->now_ms < watched->next_ms)
        return;
    const struct gossip_peer *peer = world_peer(world, node);
    const struct replica_volume *replica = gossip_peer_volume(peer, &watched->volume);
    const struct replica_purge_state *state = replica == NULL ? NULL : replica_purge_state(replica);
    if (state == NULL || state->records_n == 0 ||
        gossip_control_volume(gossip_peer_control(peer), &watched->volume) == NULL)
        return;
    if (watched->life != world->nodes[node].life || !replica_id_equal(&watched->digest, &state->digest))
        gossip_survey_destroy(&watched->survey);
    watched->life = world->nodes[node].life;
    watched->digest = state->digest;
    const struct replica_id id = gossip_rpc_id(~world->now_ms);
    if (watched->survey == NULL && gossip_survey_new(gossip_peer_rpc(peer), &watched->volume, &state->digest,
                                                     &id, &watched->survey) != 0)
        abort();
    if (gossip_survey_poll(watched->survey, &result) != 0)
        return;
    if (gossip_purge_progress(peer, &watched->volume) == GOSSIP_PURGE_DONE) /* No newer purge is applied. */
        oracle_purge_surveyed(world, node, &watched->volume, result);
    watched->is_watched = !result->is_confirmed;
    watched->next_ms = world->now_ms + SURVEY_PAUSE_MS;
    gossip_survey_destroy(&watched->survey);
}
