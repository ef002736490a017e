/* The shell's part of early uploads: it hashes what was written, and passes every span to the peer. */
#include "sim/early.h"

#include "replica/contents_backlog.h"
#include "replica/contents_draft.h"
#include "replica/stream.h"
#include "world/inside.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static void keep_notice(void *context, const struct replica_stream_notice *notice)
{
    struct node *node = context;
    if (replica_buffer_append(&node->notices, notice, sizeof *notice) != 0)
        abort();
}

void early_open(struct node *node)
{
    if (!node->world->options.sends_early)
        return;
    if (replica_backlog_start(node->disk.contents, SIZE_MAX) != 0)
        abort();
    replica_stream_enable(node->disk.contents, WORLD_SPAN_CHUNKS, keep_notice, node);
}

void early_close(struct node *node)
{
    replica_draft_close(&node->open_draft);
    replica_buffer_close(&node->notices);
}

static uint8_t *allocate_chunk(void)
{
    uint8_t *chunk = malloc(REPLICA_CHUNK_SIZE);
    if (chunk == NULL)
        abort();
    return chunk;
}

void early_hash(struct node *node, size_t written)
{
    if (!node->world->options.sends_early || written < REPLICA_CHUNK_SIZE)
        return;
    uint8_t *buffer = allocate_chunk();
    while (replica_backlog_hash_next(node->disk.contents, false, buffer))
        ;
    free(buffer);
}

/* Any of these steps may end the node's life, which empties the list. */
void early_send(struct world *world, size_t at, const struct replica_id *view_id)
{
    struct replica_buffer *notices = &node_at(world, at)->notices;
    const struct replica_view *view;
    struct replica_stream_notice notice;
    for (size_t i = 0; i < notices->size && (view = world_view_find(world, at, view_id)) != NULL;
         i += sizeof notice) {
        memcpy(&notice, notices->data + i, sizeof notice);
        (void)world_call_request(
            world, at,
            &(struct gossip_peer_request){.kind = GOSSIP_PEER_SEND_SPAN,
                                          .volume = replica_view_info(view)->options.volume,
                                          .stream = notice.stream,
                                          .first = notice.first});
    }
    replica_buffer_clear(notices);
}

int early_rewrite(struct replica_draft *draft, const uint8_t *bytes, size_t size)
{
    uint8_t *old = allocate_chunk();
    int rv = replica_draft_truncate(draft, size);
    for (size_t at = 0, n; rv == 0 && at < size; at += REPLICA_CHUNK_SIZE) {
        rv = replica_draft_read(draft, old, REPLICA_CHUNK_SIZE, at, &n);
        if (rv == 0 && memcmp(old, bytes + at, n) != 0)
            rv = replica_draft_write(draft, bytes + at, n, at);
    }
    free(old);
    return rv == 0 ? replica_draft_sync(draft) : rv;
}

int world_early_write(struct world *world, size_t at, const struct replica_id *view, const void *bytes,
                      size_t n)
{
    struct node *node = node_at(world, at);
    int rv = replica_draft_new_small(node->disk.contents, 0, &node->open_draft);
    if (rv == 0)
        rv = replica_draft_write(node->open_draft, bytes, n, 0);
    early_hash(node, n);
    early_send(world, at, view);
    return rv;
}

struct tally {
    struct replica_disk *disk;
    uint64_t bytes;
};

static int count_temporary(void *context, const char *name)
{
    struct tally *tally = context;
    struct replica_disk_status status = {0};
    char path[64];
    snprintf(path, sizeof path, "tmp/%s", name);
    const int rv = tally->disk->ops->path_status(tally->disk, path, &status);
    tally->bytes += status.allocated;
    return rv;
}

uint64_t world_early_bytes(const struct world *world, size_t node)
{
    struct tally tally = {.disk = node_at(world, node)->disk.files};
    (void)tally.disk->ops->list(tally.disk, "tmp", count_temporary, &tally);
    return tally.bytes;
}
