/* Reads, as the cache sees them: counted as hits and misses, and collected for the eviction policy.
 *
 * A read costs no request to the loop. It is appended to a batch, which the loop hands to the peer before each step.
 * So the peer knows of every finished read when it evicts. */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define WAKE_AT      (FILE_USES_MAX / 4) /* reads in the batch at which an idle loop is woken */
#define MERGE_WITHIN 8                   /* Sequential reads of this many concurrent readers are merged. */

struct wake {
    struct node_post post;
    struct node_file *file; /* kept, so that its node_files outlives the post */
};

static void on_wake(void *context)
{
    struct wake *wake = context;
    node_step_report_reads(wake->file->files->node);
    node_files_release(&wake->file);
    free(wake);
}

static void wake_loop(struct node_file *file)
{
    struct wake *wake = malloc(sizeof *wake);
    if (wake == NULL)
        return;
    node_files_keep(file);
    *wake = (struct wake){.post = {.call = on_wake, .context = wake}, .file = file};
    node_loop_post(file->files->loop, &wake->post);
}

static bool merge(struct file_uses *uses, const struct gossip_cache_read *read)
{
    for (size_t i = uses->n; i > 0 && i + MERGE_WITHIN > uses->n; i--) {
        struct gossip_cache_read *before = &uses->batch[i - 1];
        if (before->offset + before->n == read->offset && replica_id_equal(&before->view, &read->view) &&
            replica_content_id_equal(&before->content, &read->content)) {
            before->n += read->n;
            before->is_miss |= read->is_miss;
            return true;
        }
    }
    return false;
}

/* A read that finds the batch full is dropped, which only makes its data look colder. Returns whether to wake the loop. */
static bool append(const struct node_file *file, struct gossip_cache_read read)
{
    struct file_uses *uses = &file->files->uses;

    if (file->is_traced) {
        read.volume = file->origin.volume;
        read.view = file->origin.view;
    }

    if (merge(uses, &read) || uses->n == FILE_USES_MAX)
        return false;
    uses->batch[uses->n++] = read;
    return uses->n == WAKE_AT;
}

/* A read that has to wait is repeated when its data has arrived. A bit for its offset marks it until then. */
static uint64_t bit_of(uint64_t offset)
{
    return (uint64_t)1 << (offset == FILE_USE_WHOLE ? 63 : gossip_mix(offset) % 63);
}

void file_use_miss(struct node_file *file, uint64_t offset)
{
    atomic_fetch_or(&file->missed, bit_of(offset));
}

void file_use_read(struct node_file *file, const struct replica_content_id *content, uint64_t offset,
                   uint64_t n)
{
    struct file_uses *uses = &file->files->uses;
    const bool is_miss = (atomic_fetch_and(&file->missed, ~bit_of(offset)) & bit_of(offset)) != 0;
    bool wakes;
    if (n == 0)
        return;
    pthread_mutex_lock(&uses->lock);
    *(is_miss ? &uses->counts.misses : &uses->counts.hits) += 1;
    *(is_miss ? &uses->counts.miss_bytes : &uses->counts.hit_bytes) += n;
    wakes = append(file, (struct gossip_cache_read){.content = *content,
                                                    .offset = offset == FILE_USE_WHOLE ? 0 : offset,
                                                    .n = n,
                                                    .is_miss = is_miss});
    pthread_mutex_unlock(&uses->lock);
    if (wakes)
        wake_loop(file);
}

void node_file_use_open(struct node_file *file, bool is_traced)
{
    struct file_uses *uses = &file->files->uses;
    struct file_version *version = files_version(file);
    bool wakes = false;

    file->is_traced = is_traced && !node_get_config(file->files->node)->no_prefetch;
    if (version->source == FILE_CONTENT) {
        const struct replica_content_id *content = replica_contents_reader_id(version->reader);
        pthread_mutex_lock(&uses->lock);
        wakes = append(
            file, (struct gossip_cache_read){.content = *content, .n = content->length, .is_open = true});
        pthread_mutex_unlock(&uses->lock);
    }
    files_version_release(version);
    if (wakes)
        wake_loop(file);
}

void node_files_report_reads(struct node_files *files, struct gossip_peer *peer)
{
    struct file_uses *uses = &files->uses;
    size_t n;
    assert(node_loop_is_here(files->loop));
    pthread_mutex_lock(&uses->lock);
    n = uses->n;
    memcpy(uses->taken, uses->batch, n * sizeof *uses->batch);
    uses->n = 0;
    pthread_mutex_unlock(&uses->lock);
    for (size_t i = 0; i < n; i++)
        gossip_cache_note_read(peer, &uses->taken[i], node_now_ms());
}

struct node_files_reads node_files_count_reads(struct node_files *files)
{
    struct node_files_reads counts;
    pthread_mutex_lock(&files->uses.lock);
    counts = files->uses.counts;
    pthread_mutex_unlock(&files->uses.lock);
    return counts;
}
