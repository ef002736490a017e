/* Group commits. An attempt that is minted has every rank, and exactly the changes of all its members. An attempt that a
 * member has left never happens, and a part is never minted. At rest nothing of an attempt is left on any node.
 *
 * The answers to ranks are checked like those of any commit (commit.c), under the id of their last attempt. */
#include "oracle/promises.h"

#include "peer/peer.h"
#include "volume/quorum/group/quorum_group.h"

#include <stdlib.h>
#include <string.h>

#define TIDY_MS 200000 /* beyond a lease */

struct attempt_seen {
    uint32_t size, ready;      /* in ranks */
    struct hash_table ranks;   /* rank → 1 */
    struct hash_table changes; /* hash of a target → hash of what a member made of it */
    bool has_conflict;
    bool lacks_part; /* No node had an intact op list of a ready member, so the attempt cannot be minted. */
};

/* A view in an attempt. */
struct member_seen {
    struct replica_id view, attempt;
    uint32_t ranks_n;
    struct replica_vector causes; /* what it had seen when the attempt began */
    bool is_ready, is_joined;
    struct member_seen *next; /* on the same node */
};

struct oracle_groups {
    struct hash_table ids; /* id of an attempt → struct attempt_seen *; id of a part → NULL */
    struct attempt_seen **attempts;
    size_t attempts_n, attempts_capacity;
    struct member_seen **members; /* by node */
};

static void *allocate(size_t n, size_t size)
{
    void *items = calloc(n, size);
    if (items == NULL)
        abort();
    return items;
}

void oracle_group_init(struct oracle *oracle)
{
    oracle->groups = allocate(1, sizeof *oracle->groups);
    oracle->groups->ids = (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(void *)};
    oracle->groups->members = allocate(oracle->nodes_n + 1, sizeof(struct member_seen *));
}

static void remove_member(struct member_seen **at)
{
    struct member_seen *seen = *at;
    *at = seen->next;
    free(seen);
}

void oracle_group_close(struct oracle *oracle)
{
    struct oracle_groups *groups = oracle->groups;
    for (size_t i = 0; i < groups->attempts_n; i++) {
        hash_table_close(&groups->attempts[i]->ranks);
        hash_table_close(&groups->attempts[i]->changes);
        free(groups->attempts[i]);
    }
    for (size_t i = 0; i < oracle->nodes_n; i++)
        while (groups->members[i] != NULL)
            remove_member(&groups->members[i]);
    hash_table_close(&groups->ids);
    free(groups->attempts);
    free(groups->members);
    free(groups);
}

static struct attempt_seen *find_attempt(const struct oracle *oracle, const struct replica_id *id)
{
    struct attempt_seen **found = hash_table_get(&oracle->groups->ids, id);
    return found == NULL ? NULL : *found;
}

static struct attempt_seen *open_attempt(struct oracle *oracle, const struct replica_id *id, uint32_t size)
{
    struct oracle_groups *groups = oracle->groups;
    struct attempt_seen **slot = hash_table_put(&groups->ids, id);
    if (*slot != NULL)
        return *slot;
    *slot = allocate(1, sizeof **slot);
    **slot =
        (struct attempt_seen){.size = size,
                              .ranks = {.key_size = sizeof(uint64_t), .value_size = sizeof(uint64_t)},
                              .changes = {.key_size = REPLICA_HASH_SIZE, .value_size = REPLICA_HASH_SIZE}};
    groups->attempts = world_grow(groups->attempts, groups->attempts_n, &groups->attempts_capacity,
                                  sizeof(struct attempt_seen *));
    groups->attempts[groups->attempts_n++] = *slot;
    return *slot;
}

/* Changes */

/* The change leaves out what may differ between members that agree. */
static void hash_op(const struct replica_op *op, struct replica_hash *ret_target,
                    struct replica_hash *ret_change)
{
    struct replica_op bare = {
        .target = op->target, .path = op->path, .object = op->object, .tombstone = true};
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    replica_op_pack(&bytes, &bare);
    replica_merkle_hash_bytes(bytes.data, bytes.size, ret_target);
    bare.tombstone = op->tombstone;
    if (!op->tombstone) {
        bare.entry = op->entry;
        bare.entry.mtime_ns = 0;
        bare.entry.uid = bare.entry.gid = 0;
    }
    replica_op_pack(&bytes, &bare);
    replica_merkle_hash_bytes(bytes.data, bytes.size, ret_change);
    replica_buffer_close(&bytes);
}

static int note_change(void *context, const struct replica_op *op)
{
    struct attempt_seen *attempt = context;
    struct replica_hash target, change;
    const struct replica_hash *other;
    hash_op(op, &target, &change);
    other = hash_table_get(&attempt->changes, &target);
    attempt->has_conflict |= other != NULL && memcmp(other, &change, sizeof change) != 0;
    memcpy(hash_table_put(&attempt->changes, &target), &change, sizeof change);
    return 0;
}

static bool read_part(struct world *world, size_t node, struct attempt_seen *attempt,
                      const struct replica_delta *part)
{
    struct replica_buffer list;
    const uint8_t *ops;
    size_t n;

    replica_buffer_init(&list);
    const bool is_read = world_node_is_up(world, node) &&
                         storage_peek_ops(&world->nodes[node], part, &list, &ops, &n) == 0 &&
                         replica_ops_each(ops, n, note_change, attempt) == 0;
    replica_buffer_close(&list);
    return is_read;
}

/* A member is ready only when voters have its op list, so the read is repeated there if the member's own copy is damaged. */
static void note_part(struct world *world, size_t node, struct attempt_seen *attempt,
                      const struct commit *part)
{
    struct replica_delta delta;

    if (replica_delta_decode(part->proposal.data, part->proposal.size, &delta) != 0) {
        world_fail(world, "node %zu is ready with a part that cannot be decoded", node);
        return;
    }

    for (size_t i = 0; i < world->options.nodes; i++)
        if (read_part(world, (node + i) % world->options.nodes, attempt, &delta))
            return;
    attempt->lacks_part = true;
}

struct comparison {
    const struct attempt_seen *attempt;
    size_t expected, others;
};

static int compare_change(void *context, const struct replica_op *op)
{
    struct comparison *comparison = context;
    struct replica_hash target, change;
    const struct replica_hash *expected;
    hash_op(op, &target, &change);
    expected = hash_table_get(&comparison->attempt->changes, &target);
    if (expected != NULL && memcmp(expected, &change, sizeof change) == 0)
        comparison->expected++;
    else
        comparison->others++;
    return 0;
}

void oracle_group_compare(struct world *world, size_t node, const struct delta_seen *delta)
{
    const struct attempt_seen *attempt = find_attempt(world->oracle, &delta->stamp.commit);
    struct comparison comparison = {.attempt = attempt};
    if (attempt == NULL)
        return;

    ledger_each_op(delta, compare_change, &comparison);
    if (attempt->lacks_part)
        world_fail(world, "node %zu stored a group commit with a part that no node could read", node);
    else if (comparison.expected != attempt->changes.set.n || comparison.others > 0)
        world_fail(world,
                   "node %zu stored a group commit with %zu of its members' %zu changes, and %zu others",
                   node, comparison.expected, attempt->changes.set.n, comparison.others);
}

void oracle_group_minted(struct world *world, size_t node, struct delta_seen *delta)
{
    const struct attempt_seen *attempt = find_attempt(world->oracle, &delta->stamp.commit);
    if (attempt == NULL)
        return;
    oracle_mark(world, WORLD_MARK_GROUP_COMMITTED);
    if (attempt->ready != attempt->size)
        world_fail(world, "node %zu stored a group commit for which %u of %u ranks were ready", node,
                   attempt->ready, attempt->size);
    if (attempt->has_conflict)
        world_fail(world, "node %zu stored a group commit whose members changed one path differently", node);

    /* The ledger has a long op list compared as soon as it can read it, at the latest when a voter holds the delta. */
    if (delta->ops != NULL)
        oracle_group_compare(world, node, delta);
    else
        ledger_read_ops(world, node, delta);
}

/* Members */

static struct member_seen *add_member(struct world *world, size_t node, const struct replica_id *view,
                                      const struct replica_id *attempt)
{
    struct member_seen **first = &world->oracle->groups->members[node], *seen = allocate(1, sizeof *seen);
    *seen = (struct member_seen){.view = *view, .attempt = *attempt, .next = *first};
    *first = seen;
    return seen;
}

static void find_causes(const struct replica_view *view, struct replica_vector *ret_causes)
{
    *ret_causes = replica_view_info(view)->options.vector;
    (void)replica_vector_join(ret_causes, &replica_view_info(view)->own);
}

static struct member_seen *note_start(struct world *world, size_t node, const struct group_view *member)
{
    struct attempt_seen *attempt = open_attempt(world->oracle, &member->attempt.id, member->size);
    struct member_seen *seen = add_member(world, node, &member->view, &member->attempt.id);
    seen->ranks_n = (uint32_t)member->counted;
    find_causes(world_view_find(world, node, &member->view), &seen->causes);
    for (size_t i = 0; i < member->counted; i++) {
        struct world_call *call = world->calls[member->callers[i].token - 1];
        const uint64_t rank = call->rank;
        uint64_t *calls = hash_table_put(&attempt->ranks, &rank);
        if (++*calls > 1 || call->ranks != attempt->size)
            world_fail(world, "node %zu joins an attempt with a rank twice, or with another size", node);
        call->oracle.commit = member->attempt.id;
    }
    world_trace(world, "node %zu joins attempt %02x%02x%02x%02x", node, seen->attempt.bytes[0],
                seen->attempt.bytes[1], seen->attempt.bytes[2], seen->attempt.bytes[3]);
    return seen;
}

static void note_ready(struct world *world, size_t node, struct member_seen *seen, const struct commit *part)
{
    struct attempt_seen *attempt = find_attempt(world->oracle, &seen->attempt);
    seen->is_ready = true;
    seen->is_joined = part->proposal.size > 0;
    attempt->ready += seen->ranks_n;
    if (!seen->is_joined)
        return;
    note_part(world, node, attempt, part);
    (void)replica_vector_join(hash_table_put(&world->oracle->causes, &seen->attempt), &seen->causes);
}

/* Whether a voter may have told the member that the attempt's fate cannot be found out any more. */
static bool may_be_forgotten(const struct world *world, const struct replica_id *attempt)
{
    const struct delta_seen *delta = ledger_commit(world->oracle, attempt);
    for (size_t i = 0; i < world->options.nodes; i++) {
        const struct gossip_peer *peer = world->nodes[i].peer;
        const struct replica_volume *volume = delta == NULL ? NULL : oracle_replica(world, i, delta->volume);
        uint64_t verdict;
        if (peer != NULL && gossip_control_verdict(peer->control, attempt, 0, &verdict) == REPLICA_E_EXPIRED)
            return true;
        if (volume != NULL && replica_volume_state(volume)->floor >= delta->stamp.hlc)
            return true;
    }
    return false;
}

/* The member is no longer in the attempt: it has recorded the commit as its own, or else the commit must not happen. */
static void note_end(struct world *world, size_t node, const struct member_seen *seen)
{
    const struct replica_view *view = world_view_find(world, node, &seen->view);
    struct replica_vector known;
    if (view == NULL || (seen->is_ready && !seen->is_joined))
        return;
    find_causes(view, &known);
    for (const struct delta_seen *delta = ledger_commit(world->oracle, &seen->attempt); delta != NULL;
         delta = delta->twin)
        if (!delta->lost && replica_vector_covers_dot(&known, &delta->dot))
            return;
    if (seen->is_joined) {
        oracle_mark(world, WORLD_MARK_GROUP_ABORTED);
        if (may_be_forgotten(world, &seen->attempt)) {
            (void)oracle_excuse(world, WORLD_EXCUSE_GROUP_FORGOTTEN,
                                ledger_commit(world->oracle, &seen->attempt) != NULL);
            return;
        }
    }
    ledger_refuse(world, node, &seen->attempt);
}

static bool is_in_attempt(const struct gossip_quorum *quorum, const struct member_seen *seen)
{
    for (size_t i = 0; i < quorum->group_members_n; i++)
        if (replica_id_equal(&quorum->group_members[i]->view, &seen->view))
            return replica_id_equal(&quorum->group_members[i]->attempt.id, &seen->attempt);
    return false;
}

static void look_at_member(struct world *world, size_t node, const struct group_view *member)
{
    struct member_seen *seen = world->oracle->groups->members[node];
    while (seen != NULL && !replica_id_equal(&seen->view, &member->view))
        seen = seen->next;
    if (seen == NULL)
        seen = note_start(world, node, member);
    if (member->part == NULL)
        return;
    if (hash_table_get(&world->oracle->groups->ids, &member->part->id) == NULL) {
        (void)hash_table_put(&world->oracle->groups->ids, &member->part->id);
        ledger_refuse(world, node, &member->part->id);
    }
    if (member->standing == GROUP_READY && !seen->is_ready)
        note_ready(world, node, seen, member->part);
}

void oracle_group_look(struct world *world, size_t node)
{
    const struct gossip_quorum *quorum = &world->nodes[node].peer->quorum;
    for (struct member_seen **at = &world->oracle->groups->members[node]; *at != NULL;) {
        if (is_in_attempt(quorum, *at)) {
            at = &(*at)->next;
            continue;
        }
        note_end(world, node, *at);
        remove_member(at);
    }
    for (size_t i = 0; i < quorum->group_members_n; i++)
        if (quorum->group_members[i]->standing >= GROUP_WORKING)
            look_at_member(world, node, quorum->group_members[i]);
    for (size_t i = 0; i < quorum->groups_n; i++)
        if (quorum->groups[i]->name[0] == '\0' && quorum->groups[i]->commit != NULL)
            oracle_mark(world, WORLD_MARK_GROUP_TAKEN_OVER);
}

void oracle_group_node_loaded(struct world *world, size_t node)
{
    struct replica_views *views = gossip_peer_views(world->nodes[node].peer);
    struct member_seen **first = &world->oracle->groups->members[node];
    for (; *first != NULL; remove_member(first)) {
        const struct replica_view *view = world_view_find(world, node, &(*first)->view);
        if (view != NULL && replica_view_info(view)->commit != REPLICA_COMMIT_JOINED &&
            !world->nodes[node].went_back && !world->nodes[node].copied)
            note_end(world, node, *first);
    }
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        struct member_seen *seen;
        if (info->commit != REPLICA_COMMIT_JOINED)
            continue;
        oracle_mark(world, WORLD_MARK_GROUP_ACROSS_LIVES);
        seen = add_member(world, node, &info->options.id, &info->commit_id);
        seen->is_ready = seen->is_joined = true;
    }
}

/* Answers */

const struct world_call *oracle_group_find_waiting(const struct world *world, const struct replica_id *view)
{
    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *call = world->calls[i];
        if (call->ranks > 0 && call->code == WORLD_PENDING && replica_id_equal(&call->view, view) &&
            replica_id_is_zero(&call->oracle.commit))
            return call;
    }
    return NULL;
}

void oracle_group_succeeded(struct world *world, const struct world_call *call, const struct replica_dot *dot)
{
    const struct attempt_seen *attempt = find_attempt(world->oracle, &call->oracle.commit);
    if (attempt == NULL || attempt->ready != attempt->size)
        world_fail(world, "node %zu: a group commit returned before all of its ranks were ready", call->node);
    else if (dot->seq == 0 && attempt->changes.set.n > 0)
        world_fail(world, "node %zu: a group commit returned without publishing its members' changes",
                   call->node);
}

/* Rest */

struct search {
    const struct world *world;
    bool found;
};

/* With the shipped lease, waiting for all proposals would take ten minutes in every test that loses a writer. */
static bool has_short_lease(const struct world *world)
{
    return world_node_is_up(world, 0) && world->nodes[0].peer->quorum.options.lease_ms < GOSSIP_LEASE_MS;
}

static int look_at_proposal(void *context, const uint8_t *record, size_t n)
{
    struct search *search = context;
    struct replica_delta delta;
    search->found = replica_delta_decode(record, n, &delta) == 0 &&
                    (has_short_lease(search->world) ||
                     hash_table_get(&search->world->oracle->groups->ids, &delta.commit) != NULL);
    return search->found;
}

/* The key of a need record is 'q', the content, the volume and the commit. A delta needs its op list as long as it is in
 * the log. */
static bool has_stray_need(const struct world *world, size_t node, size_t volume)
{
    const size_t volume_at = 1 + REPLICA_CONTENT_ID_SIZE;
    struct replica_kv_cursor *cursor;
    struct replica_buffer proposal;
    struct replica_id commit;
    const uint8_t *key;
    bool found = false;
    size_t n;
    if (replica_kv_cursor_open(world->nodes[node].disk.log, &cursor) != 0)
        return false;
    replica_buffer_init(&proposal);
    for (replica_kv_cursor_seek(cursor, "q", 1);
         !found && replica_kv_cursor_within(cursor, "q", 1, volume_at - 1 + 2 * REPLICA_ID_SIZE, &key, &n);
         replica_kv_cursor_next(cursor)) {
        memcpy(commit.bytes, key + volume_at + REPLICA_ID_SIZE, REPLICA_ID_SIZE);
        found = memcmp(key + volume_at, world->oracle->volumes[volume].id.bytes, REPLICA_ID_SIZE) == 0 &&
                hash_table_get(&world->oracle->groups->ids, &commit) != NULL &&
                ledger_commit(world->oracle, &commit) == NULL &&
                replica_volume_proposal_read(oracle_replica(world, node, volume), &commit, &proposal) ==
                    REPLICA_E_NOTFOUND;
    }
    replica_buffer_close(&proposal);
    (void)replica_kv_cursor_close(&cursor);
    return found;
}

/* What a node still has of group commits, or NULL. */
static const char *find_remains(const struct world *world, size_t node)
{
    const struct gossip_quorum *quorum = &world->nodes[node].peer->quorum;
    struct search search = {.world = world};
    for (size_t i = 0; i < quorum->group_members_n; i++)
        if (!oracle_is_deleted(world, node, &quorum->group_members[i]->volume))
            return "a member";
    for (size_t i = 0; i < quorum->groups_n; i++)
        if (!oracle_is_deleted(world, node, &quorum->groups[i]->volume))
            return "a group";
    for (size_t v = 0; v < world->oracle->volumes_n; v++) {
        const struct replica_volume *volume = oracle_replica(world, node, v);
        if (volume == NULL || oracle_is_deleted(world, node, &world->oracle->volumes[v].id))
            continue;
        (void)replica_volume_proposal_each(volume, look_at_proposal, &search);
        if (search.found || has_stray_need(world, node, v))
            return search.found ? "a proposal" : "a need record";
    }
    return NULL;
}

void oracle_group_end(struct world *world)
{
    const uint64_t until_ms = world_now(world) + GOSSIP_LEASE_MS + TIDY_MS;
    const bool is_due = world->oracle->groups->ids.set.n > 0 || has_short_lease(world);
    for (size_t i = 0; i < world->options.nodes && is_due && !world->failed;) {
        const char *remains = world_node_is_up(world, i) ? find_remains(world, i) : NULL;
        if (remains == NULL)
            i++;
        else if (world_now(world) < until_ms)
            world_run_for(world, 1000);
        else
            world_fail(world, "node %zu keeps %s for ever", i, remains);
    }
}
