#include "services/mirror/download.h"

#include "platform/http/format.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

/* Each piece costs a commit, and spreads better the more chunks it has. But clients lag behind the Hub by one piece. */
#define PIECE_MS       1000
#define SMALL_PIECE_MS 4000 /* for any but the first piece, while it is smaller than PIECE_MIN */
#define PIECE_MIN      ((size_t)4 << 20)
#define PIECE_MAX      ((size_t)32 << 20)

static const struct http_options OPTIONS = {.attempts = 3, .stall_ms = 10000, .retry_ms = 15000};

struct mirror_download {
    struct mirror *mirror;
    const struct mirror_file *file;
    const char *authorization;
    struct mirror_thread thread;
    _Atomic uint64_t offset; /* of the next byte from the Hub */
    bool lacks_ranges; /* The upstream sends only whole files, so a resumed download skips what it has. */
    atomic_bool is_cancelled;
    struct mirror_failure failure; /* once is_over */

    pthread_mutex_t lock; /* for the following */
    pthread_cond_t changed;
    struct replica_buffer piece;
    uint64_t began_ms; /* of a piece that is not empty */
    uint64_t taken_ms; /* when the consumer took the last piece, or 0 */
    size_t limit;      /* of a piece */
    bool is_full, is_over;
};

/* Blocking here slows the Hub down to the speed of the commits. */
static int receive_bytes(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct mirror_download *download = context;
    const size_t known = download->lacks_ranges ? MIN(n, download->offset - at) : 0;
    int rv;
    download->mirror->counters.upstream_bytes += n;
    bytes = (const char *)bytes + known;
    n -= known;
    pthread_mutex_lock(&download->lock);
    while (download->piece.size + n > download->limit && !download->is_cancelled) {
        download->is_full = true;
        pthread_cond_broadcast(&download->changed);
        pthread_cond_wait(&download->changed, &download->lock);
    }
    if (download->piece.size == 0)
        download->began_ms = node_now_ms();
    rv = download->is_cancelled                                   ? ECANCELED
         : replica_buffer_append(&download->piece, bytes, n) != 0 ? ENOMEM
                                                                  : 0;
    pthread_mutex_unlock(&download->lock);
    download->offset += rv == 0 ? n : 0;
    return rv;
}

static bool request_rest(struct http_request *request)
{
    const struct mirror_download *download = request->sink.context;
    request->range_offset = download->lacks_ranges ? 0 : download->offset;
    request->sink.size = download->file->size - request->range_offset;
    return download->offset < download->file->size;
}

static void *run_download(void *context)
{
    struct mirror_download *download = context;
    const struct mirror_file *file = download->file;
    struct replica_buffer url = {0};
    bool may_continue;
    hub_repo_file_url(&url, download->mirror->config->upstream, &file->repo, file->commit, file->path);
    do {
        struct http_request request = {
            .url = url.failed ? "" : http_format_text(&url),
            .is_ranged = true,
            .prepare = request_rest,
            .sink = {.kind = HTTP_DATA_STREAM, .write = receive_bytes, .context = download}};
        const uint64_t before = download->offset;
        if (mirror_upstream_perform(download->mirror, &OPTIONS, &request, download->authorization,
                                    &download->is_cancelled, &download->failure))
            mirror_failure_set(&download->failure, 502, "the Hub sent fewer bytes than it lists");
        may_continue = download->offset > before;
        if (request.range_offset > 0 && request.response.status == 200)
            may_continue = download->lacks_ranges = true;
        http_response_close(&request.response);
    } while (may_continue && download->offset < file->size && !download->is_cancelled);
    replica_buffer_close(&url);
    pthread_mutex_lock(&download->lock);
    download->is_over = true;
    pthread_cond_broadcast(&download->changed);
    pthread_mutex_unlock(&download->lock);
    return NULL;
}

struct mirror_download *mirror_download_start(struct mirror *mirror, const struct mirror_file *file,
                                              const char *authorization, uint64_t offset)
{
    struct mirror_download *download = malloc(sizeof *download);
    if (download == NULL)
        return NULL;
    *download = (struct mirror_download){.mirror = mirror,
                                         .file = file,
                                         .authorization = authorization,
                                         .offset = offset,
                                         .limit = PIECE_MAX,
                                         .lock = PTHREAD_MUTEX_INITIALIZER,
                                         .changed = PTHREAD_COND_INITIALIZER};
    if (mirror_spawn(&download->thread, "hub-download", run_download, download) != 0)
        mirror_download_destroy(&download);
    return download;
}

static bool is_piece_ready(const struct mirror_download *download)
{
    const uint64_t wait_ms =
        download->taken_ms != 0 && download->piece.size < PIECE_MIN ? SMALL_PIECE_MS : PIECE_MS;
    return download->is_over || download->is_full ||
           (download->piece.size > 0 && node_now_ms() >= download->began_ms + wait_ms);
}

bool mirror_download_next(struct mirror_download *download, struct replica_buffer *piece,
                          struct mirror_failure *ret_failure)
{
    const bool is_congested = download->taken_ms != 0 && node_now_ms() > download->taken_ms + 2 * PIECE_MS;
    struct replica_buffer spare = *piece;
    replica_buffer_clear(&spare);
    pthread_mutex_lock(&download->lock);
    while (!is_piece_ready(download) && !download->mirror->is_stopping)
        mirror_wait_until(&download->changed, &download->lock, node_now_ms() + PIECE_MS / 10);
    *piece = download->piece;
    download->piece = spare;
    download->is_full = false;
    download->taken_ms = node_now_ms();
    /* Otherwise a slow commit would make the next piece larger, and its commit slower still. */
    download->limit = MIN(PIECE_MAX, MAX(PIECE_MIN, is_congested ? piece->size / 2 : piece->size * 3 / 2));
    pthread_cond_broadcast(&download->changed);
    pthread_mutex_unlock(&download->lock);
    if (download->mirror->is_stopping)
        return mirror_failure_set(ret_failure, 503, "the node is stopping");
    if (piece->size == 0)
        *ret_failure = download->failure;
    return piece->size > 0;
}

void mirror_download_destroy(struct mirror_download **download)
{
    struct mirror_download *gone = *download;
    pthread_mutex_lock(&gone->lock);
    gone->is_cancelled = true;
    pthread_cond_broadcast(&gone->changed);
    pthread_mutex_unlock(&gone->lock);
    mirror_join(&gone->thread);
    replica_buffer_close(&gone->piece);
    free(gone);
    *download = NULL;
}
