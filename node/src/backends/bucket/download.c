/* FETCH.
 *
 * A thread of the client cuts the response into pieces, and verifies and stores each of them, so a slow disk slows the
 * server down. The loop reports the stored pieces to the peer; chunks that arrive while it is busy are merged into runs.
 * A retry asks only for the rest of the range.
 *
 * Wrong bytes may come from the network or from the object. So the range is requested once more from the first wrong
 * piece on, before the order fails. The other pieces are stored in either case. */
#include "backends/bucket/task.h"

#include "backends/bucket/origin.h"
#include "gossip/origin_order.h"
#include "platform/process/loop_lazy.h"
#include "replica/contents_buffer.h"
#include "replica/contents_provenance.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>

#define RUNS_PER_TURN 128 /* reported before other work gets the loop */

/* A slot of one of the order's extents, counted from that extent's first. */
struct slot_cursor {
    size_t extent;
    uint32_t slot;
};

struct stored_run {
    size_t extent;
    struct replica_piece piece;
    uint32_t following;
    uint64_t bytes;
    bool is_filled; /* The content is complete and can be synced. */
};

struct download {
    struct node_bucket_task *task;
    uint64_t end; /* of the range in the object */
    bool is_repeated, has_ended;
    bool is_copied;          /* from the order's donor */
    uint64_t quiet_until_ms; /* from the order's quiet_ms */

    /* These belong to the thread that stores pieces. */
    struct slot_cursor next, first_wrong;
    struct replica_buffer piece; /* what has arrived of the next piece */
    bool has_wrong;
    int code; /* of the store */

    pthread_mutex_t mutex;   /* for the rest */
    struct stored_run *runs; /* at most one for each slot of the order */
    size_t runs_n, runs_capacity, reported_n;
    bool is_posted;
    struct node_post post;
};

/* Reporting */

static void free_download(struct download *download)
{
    node_bucket_task_end(download->task);
    pthread_mutex_destroy(&download->mutex);
    replica_buffer_close(&download->piece);
    free(download->runs);
    free(download);
}

static size_t take_runs(struct download *download, struct stored_run ret_runs[RUNS_PER_TURN],
                        bool *ret_has_more)
{
    size_t n = 0;
    pthread_mutex_lock(&download->mutex);
    while (n < RUNS_PER_TURN && download->reported_n < download->runs_n)
        ret_runs[n++] = download->runs[download->reported_n++];
    *ret_has_more = download->is_posted = download->reported_n < download->runs_n;
    if (!download->is_posted)
        download->runs_n = download->reported_n = 0;
    pthread_mutex_unlock(&download->mutex);
    return n;
}

/* One sync, requested with the last event, covers all contents of a turn. */
static void report_runs(void *context)
{
    struct download *download = context;
    const struct node_bucket_orders_host *host = &download->task->orders->host;
    struct stored_run runs[RUNS_PER_TURN];
    bool has_more, has_filled = false;
    const size_t n = take_runs(download, runs, &has_more);
    for (size_t i = 0; i < n; i++) {
        struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_PIECE,
                                          .source = GOSSIP_BUCKET_SOURCE,
                                          .content = download->task->order->extents[runs[i].extent].content,
                                          .piece = runs[i].piece,
                                          .following = runs[i].following,
                                          .bytes = runs[i].bytes};
        has_filled |= runs[i].is_filled;
        host->report(host->context, &event, has_filled && i + 1 == n);
    }
    if (has_more)
        node_loop_post(host->loop, &download->post);
    else if (download->has_ended)
        free_download(download);
}

static bool continues_run(const struct stored_run *run, const struct stored_run *next)
{
    return run->extent == next->extent && run->piece.kind == REPLICA_PIECE_CHUNK &&
           next->piece.index == run->piece.index + run->following + 1 && run->following + 1 < GOSSIP_RUN_MAX;
}

/* The report of a chunk may wait for those of others, but at most until a request ends. A smaller piece is
 * a whole file that a program may be waiting for, or has the ids that further requests need. */
static void post_report(struct download *download, const struct stored_run *run)
{
    struct node_loop *loop = download->task->orders->host.loop;
    assert(!download->is_posted);

    if (run->bytes == REPLICA_CHUNK_SIZE && node_now_ms() < download->quiet_until_ms)
        return;

    download->is_posted = true;
    if (run->bytes == REPLICA_CHUNK_SIZE)
        node_loop_post_lazily(loop, &download->post);
    else
        node_loop_post(loop, &download->post);
}

static int add_run(struct download *download, const struct stored_run *run)
{
    struct stored_run *last;
    int rv = 0;
    pthread_mutex_lock(&download->mutex);
    last = download->runs_n > download->reported_n ? &download->runs[download->runs_n - 1] : NULL;
    if (last != NULL && continues_run(last, run)) {
        last->following++;
        last->bytes += run->bytes;
        last->is_filled |= run->is_filled;
    } else if ((rv = replica_grow(&download->runs, download->runs_n, &download->runs_capacity,
                                  sizeof *run)) == 0) {
        download->runs[download->runs_n++] = *run;
    }
    if (!download->is_posted)
        post_report(download, run);
    pthread_mutex_unlock(&download->mutex);
    return rv;
}

/* symptom: what to report if decryption has found no more specific fault. */
static void fail_as_damaged(struct node_bucket_task *task, const char *symptom)
{
    const char *fault = node_bucket_receive_fault(task);
    node_bucket_task_fail(task, REPLICA_E_MISMATCH, S3_E_CORRUPT,
                          "%s; run `remora volume verify` to repair it", fault != NULL ? fault : symptom);
}

/* The result follows the last PIECE event. */
static void end_download(struct node_bucket_task *task)
{
    struct download *download = task->state;
    if (download->code != 0)
        node_bucket_task_fail_locally(task,
                                      download->code == REPLICA_E_NOMEM ? download->code : REPLICA_E_IO);
    if (download->has_wrong)
        fail_as_damaged(task, "the object has wrong bytes, because it was changed or damaged");
    download->has_ended = true;

    /* No other thread uses the download any more. Its last report also frees it. */
    if (!download->is_posted) {
        download->is_posted = true;
        node_loop_post(task->orders->host.loop, &download->post);
    }
}

/* Storing, off the loop */

static struct replica_extent slot_at(const struct download *download, struct slot_cursor cursor)
{
    const struct replica_extent *extent = &download->task->order->extents[cursor.extent];
    return replica_extent_part(extent, extent->first + cursor.slot, 1);
}

/* The index of an ordinary bucket's object may name any content, so only an order to an origin is trusted. */
static int write_piece(const struct node_bucket_task *task, const struct replica_content_id *content,
                       struct replica_piece piece, const void *bytes, size_t n)
{
    struct replica_contents *contents = task->orders->host.contents;
    if (!replica_contents_origin_is(content))
        return replica_contents_write(contents, content, piece, bytes, n);
    if (task->order->origin == NULL)
        return REPLICA_E_MISMATCH;
    if (node_bucket_origin_relies_on_link(task)) /* A voter may have chosen it. */
        return replica_contents_origin_write(contents, content, piece.index, bytes, n);
    return replica_contents_origin_write_downloaded(contents, content, piece.index, bytes, n);
}

/* Nobody else would end a content that is begun here. What has arrived stays, and further pieces can be added. */
static int write_to_absent(const struct node_bucket_task *task, const struct replica_content_id *content,
                           struct replica_piece piece, const void *bytes, size_t n)
{
    struct replica_contents *contents = task->orders->host.contents;
    int rv = replica_contents_begin(contents, content);
    if (rv == 0 && content->length <= REPLICA_CHUNK_SIZE && contents->ops->buffer != NULL)
        contents->ops->buffer->set_mode(contents, content, REPLICA_WRITE_BEHIND);
    if (rv == 0)
        rv = write_piece(task, content, piece, bytes, n);
    replica_contents_end(contents, content);
    return rv;
}

static void store_piece(struct download *download, struct slot_cursor cursor, const void *bytes, size_t n)
{
    struct replica_contents *contents = download->task->orders->host.contents;
    const struct replica_extent slot = slot_at(download, cursor);
    struct stored_run run = {
        .extent = cursor.extent, .piece = replica_extent_piece(slot.content.length, slot.first), .bytes = n};
    int rv;
    if (replica_contents_state(contents, &slot.content) == REPLICA_CONTENTS_ABSENT)
        rv = write_to_absent(download->task, &slot.content, run.piece, bytes, n);
    else if (!replica_contents_has(contents, &slot.content, run.piece))
        rv = write_piece(download->task, &slot.content, run.piece, bytes, n);
    else
        return;
    if (rv == 0) {
        run.is_filled = replica_contents_state(contents, &slot.content) == REPLICA_CONTENTS_FILLED;
        rv = add_run(download, &run);
    }
    if (rv == REPLICA_E_MISMATCH && !download->has_wrong) {
        download->has_wrong = true;
        download->first_wrong = cursor;
    } else if (rv != 0 && rv != REPLICA_E_MISMATCH && rv != REPLICA_E_ABSENT && rv != REPLICA_E_NOSPACE) {
        download->code = rv;
    }
}

/* The order's bytes stay as they were, in case the range is requested again. */
static void store_behind_prefix(struct download *download, const void *bytes, size_t n)
{
    struct replica_buffer *chunk = &download->task->order->bytes;
    download->code = replica_buffer_append(chunk, bytes, n);
    if (download->code != 0)
        return;
    store_piece(download, download->next, chunk->data, chunk->size);
    chunk->size -= n;
}

/* Moves the cursor past holes and past the end of its extent. False: no slot is left. */
static bool find_next_slot(struct download *download)
{
    const struct gossip_bucket_order *order = download->task->order;
    struct slot_cursor *next = &download->next;
    while (next->extent < order->extents_n &&
           (order->extents[next->extent].is_hole || next->slot == order->extents[next->extent].count))
        *next = (struct slot_cursor){.extent = next->extent + 1};
    return next->extent < order->extents_n;
}

static int receive_bytes(void *context, uint64_t from, const void *data, size_t n)
{
    struct download *download = ((struct node_bucket_task *)context)->state;
    struct replica_buffer *piece = &download->piece;
    const uint64_t to = from + n;
    while (download->code == 0 && find_next_slot(download)) {
        const struct replica_extent slot = slot_at(download, download->next);
        const uint64_t size = replica_extent_size(&slot), wanted = slot.offset + piece->size;
        const uint8_t *bytes;
        size_t taken;
        if (wanted >= to)
            break;
        assert(wanted >= from);
        bytes = (const uint8_t *)data + (wanted - from);
        taken = (size_t)((slot.offset + size < to ? slot.offset + size : to) - wanted);
        if (taken < size) {
            if (replica_buffer_reserve(piece, (size_t)size - piece->size) == NULL)
                return ENOMEM;
            (void)replica_buffer_append(piece, bytes, taken);
            if (piece->size < size)
                break;
            bytes = piece->data;
        }
        if (slot.prefix.n > 0)
            store_behind_prefix(download, bytes, (size_t)size);
        else
            store_piece(download, download->next, bytes, (size_t)size);
        download->next.slot++;
        piece->size = 0;
    }

    /* Freeing a chunk often returns its pages to the kernel, which the loop should not wait for. */
    if (!find_next_slot(download))
        replica_buffer_close(piece);
    return download->code == 0 ? 0 : EIO;
}

/* A piece is verified as a whole, so nobody can use a part of it. */
static uint64_t count_awaited(void *context)
{
    struct download *download = ((struct node_bucket_task *)context)->state;

    if (!find_next_slot(download))
        return 0;

    const struct replica_extent slot = slot_at(download, download->next);
    return replica_extent_size(&slot) - download->piece.size;
}

/* The holes of a larger content are present as soon as their PAGE is. A content of one chunk has no PAGE. */
static bool is_lone_hole(const struct replica_extent *extent)
{
    return extent->is_hole && extent->content.length <= REPLICA_CHUNK_SIZE;
}

static void store_holes(struct node_job *job)
{
    const struct node_bucket_task *task = (struct node_bucket_task *)job;
    struct download *download = task->state;
    uint8_t *zeros = calloc(1, REPLICA_CHUNK_SIZE);
    if (zeros == NULL)
        download->code = REPLICA_E_NOMEM;
    for (size_t i = 0; i < task->order->extents_n && download->code == 0 && !atomic_load(&task->is_cancelled);
         i++)
        if (is_lone_hole(&task->order->extents[i]))
            store_piece(download, (struct slot_cursor){.extent = i}, zeros,
                        (size_t)task->order->extents[i].content.length);
    free(zeros);
}

static void end_with_holes(struct node_bucket_task *task)
{
    for (size_t i = 0; i < task->order->extents_n; i++)
        if (is_lone_hole(&task->order->extents[i])) {
            node_bucket_task_run(task, task->orders->host.movers, store_holes, end_download);
            return;
        }
    end_download(task);
}

/* Requesting */

/* If a response failed after its last byte, the retry asks for that byte again. */
static struct node_bucket_range remaining_range(struct node_bucket_task *task)
{
    struct download *download = task->state;
    const uint64_t offset =
        find_next_slot(download) ? slot_at(download, download->next).offset : download->end - 1;
    download->piece.size = 0;
    return (struct node_bucket_range){offset, download->end - offset};
}

static void range_received(struct node_bucket_task *task);

static void request_range(struct node_bucket_task *task)
{
    static const struct node_bucket_receiver RECEIVER = {remaining_range, receive_bytes, range_received,
                                                         count_awaited};
    (task->order->origin != NULL ? node_bucket_origin_receive : node_bucket_receive)(task, &RECEIVER);
}

static void range_received(struct node_bucket_task *task)
{
    struct download *download = task->state;
    if (download->code != 0 || !node_bucket_task_check(task)) {
        end_download(task);
    } else if (download->has_wrong && !download->is_repeated) {
        download->is_repeated = true;
        download->has_wrong = false;
        download->next = download->first_wrong;
        request_range(task);
    } else {
        if (find_next_slot(download))
            fail_as_damaged(task, "the object is shorter than when it was written");
        end_with_holes(task);
    }
}

/* Copying an object that another volume has */

static void copy_from_donor(struct node_job *job)
{
    const struct node_bucket_task *task = (struct node_bucket_task *)job;
    const struct gossip_origin_order *origin = task->order->origin;
    const struct replica_content_id *content = &task->order->extents[0].content;
    struct replica_contents *contents = task->orders->host.contents;
    struct download *download = task->state;

    assert(content->length <= REPLICA_CHUNK_SIZE);

    if (replica_contents_provenance_reuse(contents, content, &origin->donor, origin->object.checksum) <= 0)
        return;

    const struct stored_run run = {.piece = {REPLICA_PIECE_CHUNK, 0},
                                   .bytes = content->length,
                                   .is_filled =
                                       replica_contents_state(contents, content) == REPLICA_CONTENTS_FILLED};
    download->is_copied = true;
    download->code = add_run(download, &run);
}

static void end_copy(struct node_bucket_task *task)
{
    const struct download *download = task->state;

    if (download->is_copied || atomic_load(&task->is_cancelled))
        end_download(task);
    else
        request_range(task);
}

/* Locations are other nodes' claims, and may overlap. The response is read once, so an extent that begins within an
 * earlier one is dropped, and its pieces stay absent. Returns the end of the range. */
static uint64_t drop_overlaps(struct gossip_bucket_order *order)
{
    uint64_t end = 0;
    size_t n = 0;
    for (size_t i = 0; i < order->extents_n; i++) {
        const struct replica_extent extent = order->extents[i];
        assert(order->origin != NULL || replica_extent_is_sound(&extent));
        if (extent.is_hole || extent.offset >= end) {
            order->extents[n++] = extent;
            end = extent.is_hole ? end : extent.offset + replica_extent_size(&extent);
        }
    }
    order->extents_n = n;
    return end;
}

void node_bucket_download_begin(struct node_bucket_task *task)
{
    struct download *download = task->state = malloc(sizeof *download);
    if (download == NULL) {
        node_bucket_task_fail_locally(task, REPLICA_E_NOMEM);
        node_bucket_task_end(task);
        return;
    }
    *download = (struct download){.task = task,
                                  .end = drop_overlaps(task->order),
                                  .quiet_until_ms = node_now_ms() + task->order->quiet_ms,
                                  .mutex = PTHREAD_MUTEX_INITIALIZER,
                                  .post = {.call = report_runs, .context = download}};
    if (task->order->origin != NULL && task->order->origin->donor.length > 0)
        node_bucket_task_run(task, task->orders->host.movers, copy_from_donor, end_copy);
    else if (download->end > 0)
        request_range(task);
    else
        end_with_holes(task);
}
