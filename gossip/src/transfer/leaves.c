#include "transfer/leaves.h"

#include "gossip/rpc.h"
#include "transfer/planner.h"

#include <assert.h>
#include <stdlib.h>

#define SWEEP_MS     1000
#define PART_KEPT_MS 30000  /* The kernel caches what was read, so a part serves only the reads next to it. */
#define FILE_KEPT_MS 120000 /* A loader returns to each of thousands of shards within this time. */
#define PAUSE_MS     30000  /* The timeouts of a broken source then take a tenth of the time. */

/* Files */

static uint64_t hash_content(const struct gossip_leaves *leaves, const struct replica_content_id *content)
{
    return replica_table_hash(leaves->seed, content->root, sizeof content->root);
}

struct leaves_file *leaves_find_file(const struct gossip_leaves *leaves, const struct replica_id *volume,
                                     const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct leaves_file, file, &leaves->files, slot, hash_content(leaves, content))
        if (replica_content_id_equal(&file->content, content) && replica_id_equal(&file->volume, volume))
            return file;
    return NULL;
}

static void forget_file(struct gossip_leaves *leaves, struct leaves_file *file)
{
    assert(file->parts.n == 0);

    if (file->pattern.fetched > 0)
        leaves->scattered_bytes -= file->content.length;
    replica_table_remove(&leaves->files, &file->slot);
    replica_list_remove(&leaves->files_by_use, &file->by_use);
    free(file);
}

/* Leaves a place for one more file. */
static void expire_files(struct gossip_leaves *leaves)
{
    REPLICA_LIST_EACH (struct leaves_file, file, &leaves->files_by_use, by_use) {
        if (leaves->files.n < LEAVES_FILES_MAX && leaves->now_ms < file->used_ms + FILE_KEPT_MS)
            return;
        if (file->parts.n == 0)
            forget_file(leaves, file);
    }
}

struct leaves_file *leaves_use_file(struct gossip_leaves *leaves, const struct replica_id *volume,
                                    const struct replica_content_id *content)
{
    struct leaves_file *file = leaves_find_file(leaves, volume, content);

    if (file == NULL) {
        expire_files(leaves);
        file = calloc(1, sizeof *file);
        if (file == NULL ||
            replica_table_add(&leaves->files, &file->slot, hash_content(leaves, content)) != 0) {
            free(file);
            return NULL;
        }
        file->volume = *volume;
        file->content = *content;
    }

    file->used_ms = leaves->now_ms;
    replica_list_remove(&leaves->files_by_use, &file->by_use);
    replica_list_append(&leaves->files_by_use, &file->by_use);
    return file;
}

bool leaves_is_stored(const struct gossip_leaves *leaves, const struct leaves_file *file, uint64_t offset)
{
    const struct replica_piece chunk = {REPLICA_PIECE_CHUNK, (uint32_t)(offset / REPLICA_CHUNK_SIZE)};

    return replica_contents_has(leaves->swarm->contents, &file->content, chunk);
}

bool leaves_fits_cache(const struct gossip_leaves *leaves, const struct leaves_file *file)
{
    uint64_t bytes = leaves->scattered_bytes;

    if (file->pattern.fetched == 0)
        bytes += file->content.length;
    return planner_fits(leaves->swarm, bytes);
}

bool leaves_has_read_end(const struct gossip_leaves *leaves, const struct replica_id *volume,
                         const struct replica_content_id *content)
{
    if (leaves == NULL)
        return false;

    const struct leaves_file *file = leaves_find_file(leaves, volume, content);
    return file != NULL && file->pattern.has_read_end;
}

/* Parts */

struct leaves_part *leaves_find_part(const struct leaves_file *file, uint32_t leaf)
{
    REPLICA_LIST_EACH (struct leaves_part, part, &file->parts, in_file)
        if (leaf >= part->range.first && leaf < part->range.first + part->range.count)
            return part;
    return NULL;
}

void leaves_move_part(struct leaves_part *part, enum leaves_state state)
{
    struct gossip_leaves *leaves = part->leaves;

    assert(state >= part->state || part->is_relayed);

    replica_list_remove(&leaves->parts[part->state], &part->in_state);
    replica_list_append(&leaves->parts[state], &part->in_state);
    part->state = state;
    part->since_ms = leaves->now_ms;
    leaves->has_news |= state == LEAVES_READY;
}

void leaves_free_part(struct leaves_part *part)
{
    struct gossip_leaves *leaves = part->leaves;

    assert(leaves->held >= part->range.count);

    leaves->held -= part->range.count;
    leaves->has_news = true;
    replica_list_remove(&leaves->parts[part->state], &part->in_state);
    replica_list_remove(&part->file->parts, &part->in_file);
    free(part);
}

bool leaves_add_part(struct gossip_leaves *leaves, struct leaves_file *file, struct gossip_leaves_range range)
{
    assert(range.count <= LEAVES_RANGE_MAX);

    REPLICA_LIST_EACH (struct leaves_part, oldest, &leaves->parts[LEAVES_READY], in_state) {
        if (leaves->held + range.count <= LEAVES_HELD_MAX)
            break;
        leaves_free_part(oldest);
    }
    if (leaves->held + range.count > LEAVES_HELD_MAX)
        return false;

    struct leaves_part *part = malloc(sizeof *part + leaves_wire_size(&file->content, range));
    if (part == NULL)
        return false;

    *part = (struct leaves_part){.leaves = leaves, .file = file, .range = range};
    replica_list_prepend(&file->parts, &part->in_file);
    leaves_move_part(part, LEAVES_QUEUED);
    leaves->held += range.count;

    if (file->pattern.fetched == 0)
        leaves->scattered_bytes += file->content.length;
    file->pattern.fetched += range.count;
    return true;
}

static void expire_parts(struct gossip_leaves *leaves)
{
    void *context = leaves->swarm->directory.context;

    REPLICA_LIST_EACH (struct leaves_part, part, &leaves->parts[LEAVES_READY], in_state)
        if (leaves->now_ms >= part->since_ms + PART_KEPT_MS ||
            !leaves->may_hold(context, &part->file->volume, &part->file->content))
            leaves_free_part(part);

    replica_buffer_close(&leaves->joined);
}

/* Pauses */

bool leaves_is_paused(const struct gossip_leaves *leaves, const struct replica_id *id)
{
    for (size_t i = 0; i < LEAVES_PAUSES_MAX; i++)
        if (leaves->now_ms < leaves->pauses[i].until_ms && replica_id_equal(&leaves->pauses[i].id, id))
            return true;
    return false;
}

void leaves_pause(struct gossip_leaves *leaves, const struct replica_id *id)
{
    if (leaves_is_paused(leaves, id))
        return;

    leaves->pauses[leaves->next_pause] = (struct leaves_pause){*id, leaves->now_ms + PAUSE_MS};
    leaves->next_pause = (leaves->next_pause + 1) % LEAVES_PAUSES_MAX;
}

/* The module */

int leaves_attach(const struct gossip_leaves *wiring)
{
    static const struct gossip_rpc_handler HANDLERS[] = {
        {GOSSIP_MODULE_SWARM, LEAVES_ASK, .receive = leaves_serve_receive, .survives_failure = true},
        {GOSSIP_MODULE_SWARM, LEAVES_ANSWER, .receive = leaves_fetch_receive, .survives_failure = true},
        {0},
    };
    struct gossip_leaves *leaves = malloc(sizeof *leaves);

    if (leaves == NULL)
        return REPLICA_E_NOMEM;

    *leaves = *wiring;
    /* An origin's leaves have no proof, so a late answer must not match a question after a restart. */
    leaves->questions = gossip_mix(leaves->seed);
    leaves->swarm->leaves = leaves;
    gossip_rpc_serve(leaves->swarm->rpc, HANDLERS, leaves);
    return 0;
}

void leaves_destroy(struct gossip_leaves **leaves)
{
    struct gossip_leaves *gone = *leaves;

    if (gone == NULL)
        return;

    leaves_bucket_destroy(&gone->bucket);
    REPLICA_LIST_EACH (struct leaves_file, file, &gone->files_by_use, by_use) {
        REPLICA_LIST_EACH (struct leaves_part, part, &file->parts, in_file)
            leaves_free_part(part);
        forget_file(gone, file);
    }
    leaves_serve_close(gone);
    replica_table_close(&gone->files);
    replica_buffer_close(&gone->joined);
    free(gone);
    *leaves = NULL;
}

struct gossip_leaves *gossip_leaves_of(const struct gossip_swarm *swarm)
{
    assert(swarm->leaves != NULL);

    return swarm->leaves;
}

void leaves_wake(const struct gossip_leaves *leaves)
{
    const struct gossip_rpc *rpc = leaves->swarm->rpc;

    if (rpc->wake != NULL)
        rpc->wake(rpc->wake_context);
}

void leaves_tick(struct gossip_leaves *leaves, struct gossip_update *update)
{
    if (leaves == NULL)
        return;

    leaves->now_ms = leaves->swarm->now_ms;
    leaves_serve_tick(leaves, update);
    leaves_fetch_tick(leaves, update);
    leaves_read_tick(leaves, update);

    if (leaves->now_ms >= leaves->sweep_ms) {
        expire_parts(leaves);
        expire_files(leaves);
        leaves_bucket_expire(leaves->bucket, leaves->now_ms);
        leaves->sweep_ms = leaves->now_ms + SWEEP_MS;
    }
    if (leaves->held > 0)
        gossip_update_wake(update, leaves->sweep_ms);
}

struct gossip_leaves_status gossip_leaves_status(const struct gossip_leaves *leaves)
{
    struct gossip_leaves_status status = leaves->status;

    status.memory_bytes = leaves->held * REPLICA_LEAF_SIZE;
    return status;
}

void leaves_check_invariants(const struct gossip_leaves *leaves)
{
    uint32_t held = 0;

    if (leaves == NULL)
        return;

    for (enum leaves_state state = LEAVES_QUEUED; state < LEAVES_STATES_N; state++)
        REPLICA_LIST_EACH (const struct leaves_part, part, &leaves->parts[state], in_state) {
            assert(part->state == state);
            assert(part->asked_n <= part->sources_n);
            held += part->range.count;
        }

    assert(held == leaves->held);
    assert(held <= LEAVES_HELD_MAX);
    assert(leaves->files.n == leaves->files_by_use.n);
    assert(leaves->files.n <= LEAVES_FILES_MAX);
    assert(leaves->reads.n <= LEAVES_READS_MAX);
    assert(leaves_serve_count(leaves) <= LEAVES_UPLOADS_MAX);
}
