#include "fs/files/file_preload.h"

#include "fs/files/file_name.h"
#include "fs/files/file_source.h"
#include "fs/files/files_internal.h"
#include "gossip/budget.h"
#include "gossip/planner.h"
#include "platform/process/log.h"
#include "replica/contents_buffer.h"
#include "replica/error.h"
#include "replica/number.h"

#include <stdlib.h>

#define AHEAD_MAX 32 /* shards in flight for all programs; further ones wait for their open */
/* A disk that lags behind the network is still awaited if it is as fast as a mapped read without passthrough, or if it takes all
 * shards in a brief time. */
#define FAST_DISK_RATE 1000000000 /* bytes per second */
#define BRIEF_S        3
#define LOG_AGAIN_MS   60000

static const char TOO_LARGE[] = "the file and its other shards do not fit into the cache; raise --cache-size";
static const char TOO_MANY[] = "the directory has too many similar names; run `remora warm` in advance";
static const char NO_SPACE[] = "the cache has no space for the file; close or unpin other files";
static const char SLOW_DISK[] = "the disk is slower than the network; run `remora warm` in advance";

struct shard {
    struct replica_link link;
    struct node_files *files;
    struct replica_content_id content;
    uint64_t request, model_bytes;
};

static struct gossip_budget *prefetch_budget(struct node *node)
{
    return gossip_budget_of(gossip_peer_swarm(node_get_peer(node)));
}

/* The planner would take a size of 0 as unlimited. */
static uint64_t prefetch_capacity(struct node *node)
{
    return gossip_planner_capacity(replica_max(node_space_measure(node).limit, 1));
}

static bool is_disk_slow(const struct node_files *files, uint64_t model_bytes)
{
    const struct replica_buffer_status status = replica_contents_buffer_status(files->contents);
    return status.is_bottleneck && status.disk_rate < FAST_DISK_RATE &&
           status.disk_rate < model_bytes / BRIEF_S;
}

/* The next shards */

static void on_shard(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct shard *shard = context;
    (void)code; /* The shard's own open tries again. */
    (void)result;
    (void)n;
    if (!final && !is_disk_slow(shard->files, shard->model_bytes))
        return;
    if (!final)
        node_request_cancel(shard->files->node, shard->request);
    replica_list_remove(&shard->files->shards, &shard->link);
    free(shard);
}

static void prefetch_shard(struct node_file *file, const struct replica_content_id *content,
                           uint64_t model_bytes)
{
    struct node_files *files = file->files;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_FETCH, .volume = file->origin.volume, .content = *content, .is_prefetch = true};
    if (node_get_config(files->node)->no_prefetch || files->shards.n == AHEAD_MAX ||
        gossip_budget_credit(prefetch_budget(files->node), &request.volume, content) == 0 ||
        replica_contents_state(files->contents, content) >= REPLICA_CONTENTS_FILLED)
        return;
    REPLICA_LIST_EACH (struct shard, other, &files->shards, link)
        if (replica_content_id_equal(&other->content, content))
            return;
    struct shard *shard = malloc(sizeof *shard);
    if (shard == NULL)
        return;
    *shard = (struct shard){.files = files, .content = *content, .model_bytes = model_bytes};
    replica_list_append(&files->shards, &shard->link);
    shard->request = node_request(files->node, &request, on_shard, shard);
}

void file_preload_close(struct node_files *files)
{
    REPLICA_LIST_EACH (struct shard, shard, &files->shards, link)
        free(shard);
}

/* The file itself */

/* Each rank opens each shard, so most fallbacks are not logged. */
static void log_fallback(struct node_file *file, const char *cause)
{
    const struct gossip_peer *peer = node_get_peer(file->files->node);
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(peer), &file->origin.volume);
    struct replica_content_id content;
    char path[NODE_FILE_NAME_TEXT];
    if (node_now_ms() < file->files->preload_quiet_until_ms || volume == NULL ||
        !files_content(file, &content) || node_file_source_is_whole(file))
        return;
    file->files->preload_quiet_until_ms = node_now_ms() + LOG_AGAIN_MS;
    node_file_name_of_content(peer, &file->origin.volume, &content, path);
    node_log(NODE_LOG_WARNING, "preload_skipped", "volume=%s path=\"%s\" text=\"%s\"", volume->name, path,
             cause);
}

static bool falls_back(const struct node_file_preloading *preloading, bool lacks_space)
{
    const struct node_files *files = preloading->file->files;

    const char *cause = preloading->model_bytes > prefetch_capacity(files->node) ? TOO_LARGE
                        : preloading->shards.are_too_many                        ? TOO_MANY
                        : is_disk_slow(files, preloading->model_bytes)           ? SLOW_DISK
                        : lacks_space                                            ? NO_SPACE
                                                                                 : NULL;
    if (cause != NULL)
        log_fallback(preloading->file, cause);
    return cause != NULL;
}

/* The kernel serves the reads of a preloaded file, so the open has to earn the credit for the next shards. */
static void count_as_read(struct node_file *file)
{
    struct gossip_cache_read read = {.offset = 0};
    if (!files_content(file, &read.content))
        return;

    read.n = read.content.length;
    gossip_budget_note_read(prefetch_budget(file->files->node), &read);
}

/* The next shards start only now. The swarm does not rank whole fetches by demand, so they would take bandwidth from the file that
 * the program waits for. From the second shard on, the following one is already in flight during the wait. */
static void on_fetched(struct node_file_fetching *fetching, int code)
{
    struct node_file_preloading *preloading = fetching->context;
    if (code == REPLICA_E_NOSPACE)
        log_fallback(preloading->file, NO_SPACE);
    if (code == 0)
        count_as_read(preloading->file);
    const bool prefetches = code == 0 && !(preloading->only_checks && falls_back(preloading, false));
    for (size_t i = 0; prefetches && i < preloading->shards.next_n; i++)
        prefetch_shard(preloading->file, &preloading->shards.next[i], preloading->model_bytes);
    preloading->done(preloading->context);
}

static bool gives_up(struct node_file_fetching *fetching)
{
    struct node_file_preloading *preloading = fetching->context;
    return (!preloading->only_checks && falls_back(preloading, file_fetch_lacks_space(fetching))) ||
           preloading->is_abandoned(preloading->context);
}

/* A file that is open with passthrough cannot be evicted, so the first shards of a model that exceeds the cache would leave no
 * space for the others. */
static void begin_preload(void *context)
{
    struct node_file_preloading *preloading = context;
    struct node_file *file = preloading->file;
    struct replica_content_id content;
    preloading->fetching = (struct node_file_fetching){.file = file,
                                                       .n = UINT64_MAX,
                                                       .keeps = true,
                                                       .timeout_ms = file->origin.timeout_ms,
                                                       .done = on_fetched,
                                                       .is_abandoned = gives_up,
                                                       .context = preloading};
    preloading->model_bytes =
        files_content(file, &content) ? content.length + preloading->shards.bytes : UINT64_MAX;

    /* A file that only lacks its check needs no space and no network, so there is no reason to give up. */
    preloading->only_checks = preloading->needs_descriptor && node_file_source_unchecked(file) > 0;

    if (!preloading->only_checks && falls_back(preloading, false))
        preloading->done(preloading->context);
    else if (!preloading->needs_descriptor && node_file_source_is_local(file))
        on_fetched(&preloading->fetching, 0);
    else
        node_file_fetch(&preloading->fetching);
}

void node_file_preload(struct node_file_preloading *preloading)
{
    preloading->post = (struct node_post){.call = begin_preload, .context = preloading};
    node_loop_post(preloading->file->files->loop, &preloading->post);
}

void node_file_preload_end(struct node_file_preloading *preloading)
{
    node_file_fetch_end(&preloading->fetching);
}
