#include "services/mirror/intake.h"

#include <errno.h>
#include <sys/param.h>

/* Each piece costs a commit, and spreads better the more chunks it has. But clients lag behind the Hub by one piece. */
#define PIECE_MS       1000
#define SMALL_PIECE_MS 4000 /* for any but the first piece, while it is smaller than PIECE_MIN */
#define PIECE_MIN      ((size_t)4 << 20)
#define PIECE_MAX      ((size_t)32 << 20)

static const struct http_options OPTIONS = {.attempts = 3, .stall_ms = 10000, .retry_ms = 15000};

/* On the thread of the HTTP client. Blocking here slows the Hub down to the speed of the commits. */
static int fill_piece(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct mirror_intake *intake = context;
    int rv;
    (void)at;
    pthread_mutex_lock(&intake->lock);
    while (intake->limit > 0 && intake->piece.size + n > intake->limit) {
        intake->is_full = true;
        node_loop_stop(intake->downloader.loop);
        pthread_cond_wait(&intake->taken, &intake->lock);
    }
    if (intake->piece.size == 0)
        intake->began_ms = node_now_ms();
    rv = intake->limit == 0 ? ECANCELED : replica_buffer_append(&intake->piece, bytes, n) != 0 ? ENOMEM : 0;
    pthread_mutex_unlock(&intake->lock);
    return rv;
}

bool mirror_intake_start(struct mirror_intake *intake, struct mirror *mirror, const struct mirror_file *file,
                         const char *authorization, uint64_t offset, struct mirror_failure *ret_failure)
{
    const struct http_data sink = {
        .kind = HTTP_DATA_STREAM, .size = file->size - offset, .write = fill_piece, .context = intake};
    *intake = (struct mirror_intake){
        .download = {.sink = sink, .offset = offset, .file_size = file->size, .is_immutable = true},
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .taken = PTHREAD_COND_INITIALIZER,
        .limit = PIECE_MAX};
    if (!mirror_upstream_open(mirror, &OPTIONS, authorization, &intake->downloader, ret_failure))
        return false;
    hub_repo_file_url(&intake->download.url, mirror->config->upstream, &file->repo, file->commit, file->path);
    download_start(&intake->downloader, &intake->download);
    return true;
}

static bool is_piece_ready(struct mirror_intake *intake)
{
    uint64_t wait_ms;
    bool is_ready;
    pthread_mutex_lock(&intake->lock);
    wait_ms = intake->taken_ms != 0 && intake->piece.size < PIECE_MIN ? SMALL_PIECE_MS : PIECE_MS;
    is_ready = intake->is_full || (intake->piece.size > 0 && node_now_ms() >= intake->began_ms + wait_ms);
    pthread_mutex_unlock(&intake->lock);
    return is_ready || intake->download.state == DOWNLOAD_ENDED;
}

bool mirror_intake_next(struct mirror_intake *intake, struct replica_buffer *piece,
                        struct mirror_failure *ret_failure)
{
    const bool is_congested = intake->taken_ms != 0 && node_now_ms() > intake->taken_ms + 2 * PIECE_MS;
    struct replica_buffer spare = *piece;
    while (!is_piece_ready(intake) && download_step(&intake->downloader))
        continue;
    replica_buffer_clear(&spare);
    pthread_mutex_lock(&intake->lock);
    *piece = intake->piece;
    intake->piece = spare;
    intake->is_full = false;
    intake->taken_ms = node_now_ms();
    /* Otherwise a slow commit would make the next piece larger, and its commit slower still. */
    intake->limit = MIN(PIECE_MAX, MAX(PIECE_MIN, is_congested ? piece->size / 2 : piece->size * 3 / 2));
    pthread_cond_signal(&intake->taken);
    pthread_mutex_unlock(&intake->lock);
    return piece->size > 0 || mirror_upstream_wait(&intake->download, ret_failure);
}

void mirror_intake_close(struct mirror_intake *intake)
{
    pthread_mutex_lock(&intake->lock);
    intake->limit = 0;
    pthread_cond_signal(&intake->taken);
    pthread_mutex_unlock(&intake->lock);
    download_close(&intake->download);
    download_close_downloader(&intake->downloader);
    replica_buffer_close(&intake->piece);
}
