/* For a reader in order: the swarm hears where he is, and what he will want next is fetched before he asks
 * for it. */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdlib.h>

#define AHEAD_CHUNKS    16u                      /* what a reader in order is given beforehand */
#define IN_ORDER_WITHIN (4 * REPLICA_CHUNK_SIZE) /* a kernel's read-ahead is asked for in any order */

/* Reads are reported after this many chunks, an eighth of the swarm's prefetch window, or after this time. */
#define REPORT_CHUNKS 16u
#define REPORT_MS     10

/* Telling the swarm of a read that found its bytes here */

struct follow {
    struct node_post post;
    struct node_file *file;
    struct gossip_peer_request request;
};

static void on_followed(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)context; /* nobody waits for it */
    (void)code;
    (void)result;
    (void)n;
    (void) final;
}

static void follow_on_loop(void *context)
{
    struct follow *follow = context;
    node_request(follow->file->files->node, &follow->request, on_followed, NULL);
    node_files_release(&follow->file);
    free(follow);
}

static void report(struct node_file *file, const struct replica_content_id *content,
                   struct file_chunks chunks)
{
    struct follow *follow = chunks.count == 0 ? NULL : malloc(sizeof *follow);
    if (follow == NULL)
        return; /* what follows is asked for when somebody waits for it */
    node_files_keep(file);
    *follow = (struct follow){.post = {.call = follow_on_loop, .context = follow},
                              .file = file,
                              .request = {.kind = GOSSIP_PEER_WAS_READ,
                                          .volume = file->origin.volume,
                                          .content = *content,
                                          .first = chunks.first,
                                          .count = chunks.count}};
    node_loop_post(file->files->loop, &follow->post);
}

/* A small cache has a smaller prefetch window, which a batch must not use up. */
static uint32_t batch_chunks(const struct node_file *file)
{
    const uint32_t chunks = gossip_swarm_window_chunks(node_get_config(file->files->node)->cache_size) / 8;
    return chunks > REPORT_CHUNKS ? REPORT_CHUNKS : chunks;
}

/* The last batch of a reader that stops is not reported. The swarm then prefetches a little less. */
void file_ahead_follow(struct node_file *file, const struct replica_content_id *content,
                       struct file_chunks chunks)
{
    const uint32_t batch = batch_chunks(file);
    const uint64_t now_ms = node_now_ms();
    struct file_chunks before_jump = {0}, due = {0}, *unreported = &file->unreported;
    pthread_mutex_lock(&file->lock);
    if (chunks.first == unreported->first + unreported->count)
        unreported->count += chunks.count;
    else {
        before_jump = *unreported;
        *unreported = chunks;
    }
    if (unreported->count >= batch || now_ms >= file->reported_ms + REPORT_MS) {
        due = *unreported;
        *unreported = (struct file_chunks){0};
        file->reported_ms = now_ms;
    }
    pthread_mutex_unlock(&file->lock);
    report(file, content, before_jump);
    report(file, content, due);
}

/* Fetching what comes next */

static void fetched_ahead(struct node_file_fetching *fetching, int code)
{
    (void)code; /* whoever gets there asks for himself */
    assert(atomic_load(&fetching->file->ahead));
    atomic_store(&fetching->file->ahead, false);
    node_files_release(&fetching->file);
    free(fetching);
}

static void fetch(struct node_file *file, uint64_t offset)
{
    struct node_file_fetching *ahead;
    struct node_file_times now;
    node_files_look(file, &now);
    if (offset >= now.size || atomic_exchange(&file->ahead, true))
        return;
    ahead = malloc(sizeof *ahead);
    if (ahead == NULL) {
        atomic_store(&file->ahead, false);
        return;
    }
    node_files_keep(file);
    *ahead = (struct node_file_fetching){.file = file,
                                         .offset = offset,
                                         .n = AHEAD_CHUNKS * REPLICA_CHUNK_SIZE,
                                         .ahead = true,
                                         .done = fetched_ahead};
    node_file_fetch(ahead);
}

void file_ahead_fetch(struct node_file *file, uint64_t offset, uint64_t end)
{
    const uint64_t read_to = atomic_load(&file->read_to);
    if (offset + IN_ORDER_WITHIN < read_to || offset > read_to + IN_ORDER_WITHIN)
        file->has_jumped = true;
    if (!file->has_jumped && end > REPLICA_CHUNK_SIZE)
        fetch(file, end);
}
