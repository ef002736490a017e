/* Merges the parts of a group commit into one op list. The gatherer reads each part from the proposals that it keeps as
 * a voter. The lists are sorted, so a heap of cursors yields the merged list in order. */
#include "volume/quorum/group/quorum_group.h"

#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/path_set.h"
#include "volume/quorum/voter/quorum_voter.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MERGED_OPS_MAX 5000 /* In one step: a few milliseconds. */
#define KEPT           "nothing was committed, and the changes are kept"
#define RENAME_LATER   KEPT ": undo that, and rename or remove the directory after the group commit"
#define SHOWN_PATH_MAX 800 /* Bytes of a path in a reason. */

struct cursor {
    const struct group_entry *entry; /* The roster does not change during an attempt. */
    struct replica_buffer list;
    struct replica_pack_reader reader;
    struct replica_op op; /* The next one; it points into list. */
};

struct group_merge {
    struct cursor *cursors; /* By lowest rank. */
    size_t cursors_n, loaded;
    struct cursor **heap;
    size_t heap_n;
    uint64_t loaded_bytes;
    struct replica_buffer ops;
    uint64_t op_count, byte_count;
    struct replica_vector deps;
    struct replica_message message;  /* That of the lowest rank that has one. */
    struct replica_path_set removed; /* The topmost directories that the merged ops remove. */
};

static int compare_first_ranks(const void *a, const void *b)
{
    const uint32_t left = ((const struct cursor *)a)->entry->ranks[0];
    const uint32_t right = ((const struct cursor *)b)->entry->ranks[0];
    return (left > right) - (left < right);
}

struct group_merge *quorum_group_merge_new(const struct group_roster *roster)
{
    struct group_merge *merge = calloc(1, sizeof *merge);
    if (merge == NULL)
        return NULL;
    merge->cursors = calloc(roster->n, sizeof *merge->cursors);
    merge->heap = calloc(roster->n, sizeof(struct cursor *));
    if (merge->cursors == NULL || merge->heap == NULL) {
        quorum_group_merge_destroy(&merge);
        return NULL;
    }
    for (size_t i = 0; i < roster->n; i++)
        if (roster->entries[i].place == GROUP_ADMITTED && !replica_id_is_zero(&roster->entries[i].part))
            merge->cursors[merge->cursors_n++].entry = &roster->entries[i];
    qsort(merge->cursors, merge->cursors_n, sizeof *merge->cursors, compare_first_ranks);
    return merge;
}

void quorum_group_merge_destroy(struct group_merge **merge)
{
    if (*merge == NULL)
        return;
    for (size_t i = 0; i < (*merge)->cursors_n; i++)
        replica_buffer_close(&(*merge)->cursors[i].list);
    replica_buffer_close(&(*merge)->ops);
    replica_path_set_close(&(*merge)->removed);
    free((*merge)->cursors);
    free((*merge)->heap);
    free(*merge);
    *merge = NULL;
}

/* The heap. Among equal targets the lower rank comes first. */

static bool precedes(const struct cursor *a, const struct cursor *b)
{
    const int order = replica_op_compare(&a->op, &b->op);
    return order != 0 ? order < 0 : a < b;
}

/* Puts the cursor on the heap with its next op, if it has one. Errors: MALFORMED. */
static int push(struct group_merge *merge, struct cursor *cursor)
{
    size_t at = merge->heap_n;
    if (cursor->reader.offset == cursor->reader.size)
        return 0;
    if (replica_op_read(&cursor->reader, &cursor->op) != 0)
        return REPLICA_E_MALFORMED;
    for (; at > 0 && precedes(cursor, merge->heap[(at - 1) / 2]); at = (at - 1) / 2)
        merge->heap[at] = merge->heap[(at - 1) / 2];
    merge->heap[at] = cursor;
    merge->heap_n++;
    return 0;
}

static struct cursor *pop(struct group_merge *merge)
{
    struct cursor *first = merge->heap[0], *last = merge->heap[--merge->heap_n];
    size_t at = 0;
    for (size_t child = 1; child < merge->heap_n; at = child, child = 2 * at + 1) {
        if (child + 1 < merge->heap_n && precedes(merge->heap[child + 1], merge->heap[child]))
            child++;
        if (!precedes(merge->heap[child], last))
            break;
        merge->heap[at] = merge->heap[child];
    }
    merge->heap[at] = last;
    return first;
}

/* Loading */

static int add_part(struct gossip_quorum *quorum, struct group_merge *merge, struct cursor *cursor,
                    const struct replica_delta *delta)
{
    const uint64_t size = delta->ops != NULL ? delta->ops_size : delta->ops_content.length;
    const uint8_t *list;
    size_t n;
    const struct replica_message message = replica_delta_message(delta);
    int rv;
    if (!replica_id_equal(&delta->node, &cursor->entry->store))
        return REPLICA_E_MALFORMED;
    if (merge->loaded_bytes + size > REPLICA_OPS_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    rv = replica_delta_ops_some(delta, quorum->table->contents, &cursor->list, &list, &n);
    if (rv == 0 && delta->ops != NULL)
        rv = replica_buffer_append(&cursor->list, list, n);
    if (rv == 0)
        rv = replica_vector_join(&merge->deps, &delta->deps);
    if (rv != 0)
        return rv;
    replica_delta_merge_message(&merge->message, &message);
    merge->loaded_bytes += size;
    replica_pack_reader_init(&cursor->reader, cursor->list.data, n);
    return push(merge, cursor);
}

static int load_parts(struct gossip_quorum *quorum, struct group_merge *merge,
                      const struct replica_volume *volume, struct gossip_update *update)
{
    const uint64_t until_bytes = merge->loaded_bytes + ((uint64_t)4 << 20);
    struct replica_buffer record;
    struct replica_delta delta;
    int rv = 0;
    replica_buffer_init(&record);
    while (rv == 0 && merge->loaded < merge->cursors_n) {
        struct cursor *cursor = &merge->cursors[merge->loaded];
        if (update->reads++ >= GOSSIP_STEP_READS_MAX || merge->loaded_bytes >= until_bytes) {
            rv = REPLICA_E_AGAIN;
            break;
        }
        replica_buffer_clear(&record);
        rv = replica_volume_proposal_read(volume, &cursor->entry->part, &record);
        if (rv == 0 && replica_delta_decode(record.data, record.size, &delta) != 0)
            rv = REPLICA_E_CORRUPT;
        if (rv == 0)
            rv = add_part(quorum, merge, cursor, &delta);
        merge->loaded += rv == 0;
    }
    replica_buffer_close(&record);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_ABSENT : rv;
}

/* Voters prepare a proposal without looking at its dependencies, but mint it only once they hold them. After the verdict,
 * one member's false dependency would keep all members frozen. */
static bool has_dependencies(const struct gossip_quorum *quorum, const struct group *group,
                             struct attached_volume *attached, struct gossip_update *update)
{
    const struct gossip_configuration *configuration =
        &gossip_control_volume(quorum->control, &group->volume)->configuration;
    const struct replica_vector *deps = &group->merge->deps;
    if (deps->since <= configuration->minting &&
        replica_vector_covers_causes(&replica_volume_state(attached->volume)->held, configuration->minting,
                                     deps, &configuration->cut))
        return true;
    quorum_count_want(attached, deps, NULL, update);
    return REPLICA_MUTANT(GROUP_MERGE_WITHOUT_CAUSES);
}

/* Merging */

/* Ranks commonly make the same directories, write the same configuration file, or remove the same old checkpoint. Such
 * ops agree although their times differ. The owner of a new entry is only the user who ran the rank, but that of an
 * existing entry may have been changed on purpose. */
static bool agree(const struct replica_op *a, const struct replica_op *b)
{
    struct replica_entry entry = b->entry;
    if (a->tombstone || b->tombstone)
        return a->tombstone == b->tombstone;
    entry.mtime_ns = a->entry.mtime_ns;
    if (replica_stamp_is_zero(&a->base) && replica_stamp_is_zero(&b->base)) {
        entry.uid = a->entry.uid;
        entry.gid = a->entry.gid;
    }
    return replica_entry_equal(&a->entry, &entry);
}

static bool removes_directory(const struct replica_op *op)
{
    return op->target == REPLICA_TARGET_PATH && op->tombstone && op->entry.kind == REPLICA_KIND_DIRECTORY;
}

static int shown_size(struct replica_path path)
{
    return path.size < SHOWN_PATH_MAX ? (int)path.size : SHOWN_PATH_MAX;
}

static void describe_conflict(const struct gossip_quorum *quorum, const struct replica_op *op,
                              const struct cursor *a, const struct cursor *b,
                              char ret_reason[GROUP_REASON_MAX])
{
    char first[GROUP_WHO_MAX], second[GROUP_WHO_MAX];
    const bool is_path = op->target == REPLICA_TARGET_PATH;
    const int shown = !is_path ? 0 : shown_size(op->path);
    quorum_group_roster_describe_entry(quorum->member, a->entry, first);
    quorum_group_roster_describe_entry(quorum->member, b->entry, second);
    snprintf(ret_reason, GROUP_REASON_MAX, "%s%.*s was changed differently by %s and by %s; %s",
             is_path ? "/" : "a file with several hard links", shown, is_path ? op->path.text : "", first,
             second,
             removes_directory(op) || removes_directory(&b->op) ? RENAME_LATER
                                                                : KEPT ": let only one rank change it");
}

/* Refuses a write below a directory that another member removes, because the file would stay at its old path. Ops are
 * sorted by parent, so a directory comes before everything below it. Directories that do not fit into the set are left to
 * the warning of replica/view_unseen.h, and so are those that a member has both made and removed, which leave no op. */
static int check_removed(const struct gossip_quorum *quorum, struct group_merge *merge,
                         const struct cursor *writer, char ret_reason[GROUP_REASON_MAX])
{
    const struct replica_op *op = &writer->op;
    char who[GROUP_WHO_MAX];
    if (removes_directory(op))
        return replica_path_set_add(&merge->removed, op->path) == REPLICA_E_NOMEM ? REPLICA_E_NOMEM : 0;
    if (op->target != REPLICA_TARGET_PATH || op->tombstone ||
        !replica_path_set_covers(&merge->removed, merge->removed.n, op->path))
        return 0;
    quorum_group_roster_describe_entry(quorum->member, writer->entry, who);
    snprintf(ret_reason, GROUP_REASON_MAX,
             "/%.*s was written by %s in a directory that another rank has renamed or removed; " RENAME_LATER,
             shown_size(op->path), op->path.text, who);
    return REPLICA_E_EXISTS;
}

/* Appends one op for the lowest target: that of the lowest rank, on the newest base that any member saw. */
static int merge_target(const struct gossip_quorum *quorum, struct group_merge *merge,
                        char ret_reason[GROUP_REASON_MAX])
{
    struct cursor *first = pop(merge);
    struct replica_op op = first->op;
    int rv = check_removed(quorum, merge, first, ret_reason);
    while (rv == 0 && merge->heap_n > 0 && replica_op_compare(&merge->heap[0]->op, &op) == 0) {
        struct cursor *other = pop(merge);
        if (!agree(&op, &other->op) && !REPLICA_MUTANT(GROUP_MERGE_CONFLICTS)) {
            describe_conflict(quorum, &op, first, other, ret_reason);
            return REPLICA_E_EXISTS;
        }
        if (replica_stamp_compare(&other->op.base, &op.base) > 0)
            op.base = other->op.base;
        if (other->op.supply > op.supply)
            op.supply = other->op.supply;
        op.times.parent = replica_op_later_time(op.times.parent, other->op.times.parent);
        op.times.own = replica_op_later_time(op.times.own, other->op.times.own);
        rv = push(merge, other);
    }
    replica_op_pack(&merge->ops, &op);
    merge->op_count++;
    if (!op.tombstone && op.entry.kind == REPLICA_KIND_FILE)
        merge->byte_count += op.entry.size;
    return rv != 0 ? rv : merge->ops.failed ? REPLICA_E_NOMEM : push(merge, first);
}

int quorum_group_merge_continue(struct gossip_quorum *quorum, const struct group *group,
                                struct gossip_update *update, char ret_reason[GROUP_REASON_MAX])
{
    struct attached_volume *attached = attached_volume_find(quorum->table, &group->volume);
    struct group_merge *merge = group->merge;
    int rv = load_parts(quorum, merge, attached->volume, update);
    if (rv == 0 && !has_dependencies(quorum, group, attached, update))
        rv = REPLICA_E_ABSENT;
    for (size_t i = 0; rv == 0 && merge->heap_n > 0; i++)
        rv = i < MERGED_OPS_MAX ? merge_target(quorum, merge, ret_reason) : REPLICA_E_AGAIN;
    if (rv == 0 &&
        merge->ops.size > REPLICA_OPS_SIZE_MAX) /* A lying member's encoding may be shorter than ours. */
        rv = REPLICA_E_TOOBIG;
    if (rv == REPLICA_E_TOOBIG)
        snprintf(ret_reason, GROUP_REASON_MAX,
                 "the changes of all ranks together exceed one commit (64 MiB of metadata, about 300,000 "
                 "files); " KEPT ": write fewer and larger files, or commit more often");
    else if (rv == REPLICA_E_MALFORMED)
        snprintf(ret_reason, GROUP_REASON_MAX, "a member sent a malformed change list; " KEPT);
    return rv;
}

bool quorum_group_merge_is_empty(const struct group_merge *merge)
{
    return merge->op_count == 0;
}

void quorum_group_merge_take(struct group_merge *merge, struct commit *commit)
{
    assert(merge->heap_n == 0);
    commit->ops = merge->ops;
    replica_buffer_init(&merge->ops);
    commit->op_count = merge->op_count;
    commit->byte_count = merge->byte_count;
    commit->deps = merge->deps;
    commit->message = merge->message;
    commit->listed = true;
    quorum_writer_enter(commit, COMMIT_BUILDING);
}
