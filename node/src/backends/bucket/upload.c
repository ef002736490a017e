/* DIGEST and PUT.
 *
 *   hold the pieces ──▸ add the leaf ids ──▸ hash the body, unless the order has its digest ──▸ send it
 *
 * Hashing verifies each piece against its content id. Sending reads the pieces again without hashing them: the request
 * carries the digest, so the server refuses a body that was damaged on the disk or in transit since then.
 * A program's change of a span could keep the CRC, but the store notes every change, and a commit never
 * refers to a changed chunk (`unchanged` in span.h).
 *
 * For an encrypted bucket, both stages encrypt the body with the same salt, so the digest is that of the ciphertext.
 *
 * Hashing computes only the checksums that the server is known to need (checksums.h). If that is the
 * CRC32C, it does not read chunks that were written on this node: the store has computed their CRCs together
 * with their ids.
 *
 * If either stage meets a chunk of a derived content that is on other nodes only, it fetches that chunk. Hashing then
 * continues, and sending starts over. */
#include "backends/bucket/body.h"
#include "backends/bucket/encryptor.h"
#include "backends/bucket/hasher.h"
#include "backends/bucket/leaf_ids.h"
#include "backends/bucket/task.h"
#include "platform/s3/crc32c.h"

#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/span.h"
#include "replica/stream.h"

#include <assert.h>
#include <errno.h>
#include <sodium.h>
#include <stdlib.h>

_Static_assert(sizeof(struct s3_hashes) == GOSSIP_BUCKET_DIGEST_SIZE, "an order carries both hashes");
_Static_assert(S3_CRC32C_BLOCK_SIZE == REPLICA_CHUNK_SIZE, "the CRCs of chunks can be joined");

struct bucket_upload {
    struct node_bucket_body body;
    struct node_bucket_encryptor *encryptor; /* NULL if the object is not encrypted */
    uint64_t size;                           /* of the object */
    struct node_bucket_leaf_ids leaf_ids;
    bool is_sending;
    enum { CRCS_UNUSED, CRCS_USED, CRCS_REFUSED } kept_crcs; /* those that the store has for its chunks */
    struct node_bucket_hashing hashing;
    uint64_t body_at;       /* the position of the last read in the body */
    int code;               /* of that read */
    uint64_t fetched_end;   /* A stage fetches only for positions from here on, so it cannot loop. */
    struct base_wait *wait; /* while a chunk is being fetched */
};

/* It outlives a task that is cancelled, because the fetch cannot be. */
struct base_wait {
    struct node_bucket_task *task;
};

static struct bucket_upload *upload_of_job(struct node_job *job)
{
    return ((struct node_bucket_task *)job)->state;
}

/* Reading */

static int lend_body(void *context, uint64_t at, const uint8_t **ret_bytes, size_t *ret_n)
{
    struct bucket_upload *upload = context;
    upload->body_at = at;
    return node_bucket_body_read(&upload->body, at, !upload->is_sending, ret_bytes, ret_n);
}

static int lend_object(struct bucket_upload *upload, uint64_t at, const uint8_t **ret_bytes, size_t *ret_n)
{
    return upload->encryptor != NULL ? node_bucket_encryptor_lend(upload->encryptor, at, ret_bytes, ret_n)
                                     : lend_body(upload, at, ret_bytes, ret_n);
}

/* The end */

static void release_pieces(struct node_job *job)
{
    struct bucket_upload *upload = upload_of_job(job);
    node_bucket_body_close(&upload->body);
    node_bucket_encryptor_destroy(&upload->encryptor);
    free(upload);
}

static void end_upload(struct node_bucket_task *task)
{
    const struct bucket_upload *upload = task->state;
    if (upload->code != 0)
        node_bucket_task_fail_locally(task, upload->code);
    node_bucket_task_run(task, task->orders->host.movers, release_pieces, node_bucket_task_end);
}

/* Missing chunks of derived contents */

static void stop_waiting(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;
    upload->wait->task = NULL;
    upload->wait = NULL;
    task->interrupt = NULL;
}

static void interrupt_wait(struct node_bucket_task *task)
{
    stop_waiting(task);
    end_upload(task);
}

static void base_fetched(void *context, int code)
{
    struct base_wait *wait = context;
    struct node_bucket_task *task = wait->task;
    if (task != NULL) {
        stop_waiting(task);
        (code == 0 ? task->next : end_upload)(task);
    }
    free(wait);
}

/* A read has failed. The upload ends, unless the missing chunk can be fetched. */
static void fetch_base_or_end(struct node_bucket_task *task, node_bucket_step_fn *again)
{
    const struct node_bucket_orders_host *host = &task->orders->host;
    struct bucket_upload *upload = task->state;
    const bool may_fetch = upload->code == REPLICA_E_ABSENT && upload->body_at >= upload->fetched_end &&
                           !atomic_load(&task->is_cancelled);
    struct base_wait *wait = may_fetch ? malloc(sizeof *wait) : NULL;
    if (wait == NULL || !host->fetch_base(host->context, &upload->body.missing, base_fetched, wait)) {
        free(wait);
        end_upload(task);
        return;
    }
    wait->task = task;
    upload->wait = wait;
    upload->fetched_end = upload->body_at + 1;
    task->next = again;
    task->interrupt = interrupt_wait;
}

/* Sending */

static int read_body(void *context, uint64_t at, void *ret_bytes, size_t n)
{
    struct bucket_upload *upload = context;
    for (size_t done = 0, size; done < n; done += size) {
        const uint8_t *bytes;
        size = upload->encryptor != NULL ? 0
                                         : node_bucket_body_read_into(&upload->body, at + done,
                                                                      (uint8_t *)ret_bytes + done, n - done);
        if (size > 0)
            continue;
        upload->code = lend_object(upload, at + done, &bytes, &size);
        if (upload->code != 0)
            return EIO;
        size = size < n - done ? size : n - done;
        memcpy((uint8_t *)ret_bytes + done, bytes, size);
    }
    return 0;
}

/* After MISMATCH, the core uploads the data again with a new digest. That is no failure of the bucket. */
static void check_upload(struct node_bucket_task *task)
{
    struct s3_request *request = &task->request;
    if (node_bucket_checksums_review(task))
        node_bucket_task_fail(task, REPLICA_E_MISMATCH, S3_OK, "%s", request->error.message);
    else
        (void)node_bucket_task_check(task);
}

static void send_body(struct node_bucket_task *task);
static void hash_from_start(struct node_bucket_task *task);

static void body_sent(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;
    if (upload->code != 0) {
        fetch_base_or_end(task, send_body);
    } else if (task->request.error.cause == S3_E_CORRUPT && upload->kept_crcs == CRCS_USED) {
        /* The disk may have damaged a chunk, and only a verified read tells the store about that. */
        upload->kept_crcs = CRCS_REFUSED;
        upload->is_sending = false;
        hash_from_start(task);
    } else {
        check_upload(task);
        end_upload(task);
    }
}

static void send_body(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;
    struct s3_request *request = node_bucket_task_request(task, S3_PUT);
    upload->code = 0;
    upload->is_sending = true;
    request->digest = &task->digest;
    request->data = (struct http_data){
        .kind = HTTP_DATA_STREAM, .read = read_body, .context = upload, .size = upload->size};
    node_bucket_task_send(task, body_sent);
}

/* Hashing */

/* A body that began before the server's first response drops the hash that has turned out to be needless.
 * AGAIN: it needs neither hash, and starts over with the CRC. */
static int lend_to_hasher(void *context, uint64_t at, const uint8_t **ret_bytes, size_t *ret_n)
{
    struct node_bucket_task *task = context;
    struct bucket_upload *upload = task->state;
    enum s3_checksums *checksums = &upload->hashing.state.checksums;
    const enum s3_checksums chosen = node_bucket_checksums_choose(task);

    if (chosen == S3_CHECKSUMS_CRC32C && *checksums != chosen)
        return REPLICA_E_AGAIN;
    if (*checksums == S3_CHECKSUMS_BOTH)
        *checksums = chosen;

    return atomic_load(&task->is_cancelled) ? REPLICA_E_CANCELLED : lend_object(upload, at, ret_bytes, ret_n);
}

static void skip_known_chunks(void *context)
{
    struct node_bucket_task *task = context;
    struct bucket_upload *upload = task->state;
    struct node_bucket_hashing *hashing = &upload->hashing;
    assert(hashing->state.checksums == S3_CHECKSUMS_CRC32C);

    while (hashing->at < hashing->size) {
        const uint32_t crc = node_bucket_body_recall_crc(&upload->body, hashing->at);
        if (crc == 0)
            return;

        hashing->state.crc32c = s3_crc32c_add_block(hashing->state.crc32c, crc);
        hashing->at += REPLICA_CHUNK_SIZE;
        upload->kept_crcs = CRCS_USED;
    }
}

/* Only a small body is still unhashed here. */
static void finish_hashing(struct node_job *job)
{
    struct node_bucket_task *task = (struct node_bucket_task *)job;
    struct bucket_upload *upload = task->state;
    node_bucket_hasher_run_alone(&upload->hashing);
    upload->code = upload->hashing.code;
    if (upload->code == 0)
        s3_digest_finish(&upload->hashing.state, &task->digest);
    node_bucket_body_rest(&upload->body);
}

static void hash_body(struct node_bucket_task *task);

static void hash_from_start(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;

    upload->hashing.at = 0;
    upload->fetched_end = 0;
    hash_body(task);
}

static void report_digest(struct node_bucket_task *task)
{
    const struct bucket_upload *upload = task->state;

    (void)replica_buffer_append(&task->data, &task->digest.hashes, sizeof task->digest.hashes);
    if (upload->encryptor != NULL)
        (void)replica_buffer_append(&task->data, task->order->salt, sizeof task->order->salt);
    end_upload(task);
}

static void body_hashed(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;

    if (upload->code == REPLICA_E_AGAIN) {
        hash_from_start(task);
    } else if (upload->code != 0) {
        fetch_base_or_end(task, hash_body);
    } else if (task->code == 0 && task->order->operation == GOSSIP_BUCKET_PUT) {
        upload->fetched_end = 0;
        send_body(task);
    } else {
        report_digest(task);
    }
}

static void submit_finishing(void *context)
{
    struct node_bucket_task *task = context;
    task->interrupt = NULL;
    node_bucket_task_run(task, task->orders->host.movers, finish_hashing, body_hashed);
}

static void hurry_hashing(struct node_bucket_task *task)
{
    node_bucket_hasher_hurry(task->orders->hasher, &upload_of_job(&task->job)->hashing);
}

static void begin_hashing(struct node_bucket_task *task, enum s3_checksums checksums)
{
    struct bucket_upload *upload = task->state;

    upload->hashing = (struct node_bucket_hashing){
        .size = upload->size, .lend = lend_to_hasher, .done = submit_finishing, .context = task};
    s3_digest_init(&upload->hashing.state, checksums);

    if (checksums == S3_CHECKSUMS_CRC32C && upload->encryptor == NULL && upload->kept_crcs != CRCS_REFUSED)
        upload->hashing.skip = skip_known_chunks;
}

/* Whether the hasher should start at once, instead of waiting for more bodies to fill its lanes. */
static bool is_hashing_urgent(struct node_bucket_task *task)
{
    const struct gossip_bucket_order *order = task->order;

    /* Only a span can wait, because its file is still being written, and no commit needs it yet. */
    if (atomic_load(&task->is_cancelled) || order->extents_n == 0 ||
        !replica_span_is(&order->extents[0].content))
        return true;

    /* Each body gets two hashes until a trial has shown that the server verifies the cheaper CRC. That trial
     * begins with the first URL, and a URL needs a digest. */
    return node_bucket_checksums_await_url(task);
}

static void hash_body(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;
    struct node_bucket_hashing *hashing = &upload->hashing;
    const enum s3_checksums checksums = node_bucket_checksums_choose(task);

    upload->code = 0;
    if (node_bucket_checksums_are_deferred(task)) {
        report_digest(task);
        return;
    }

    if (hashing->at == 0)
        begin_hashing(task, checksums);
    hashing->code = 0;
    hashing->is_urgent = is_hashing_urgent(task);
    task->interrupt = hurry_hashing;

    /* A small body, such as a recovery point, does not queue behind large ones. */
    if (upload->body.size <= REPLICA_CHUNK_SIZE)
        submit_finishing(task);
    else
        node_bucket_hasher_submit(task->orders->hasher, hashing);
}

/* The start */

static int begin_encrypting(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;
    struct gossip_bucket_order *order = task->order;
    if (sodium_is_zero(order->salt, sizeof order->salt))
        randombytes_buf(order->salt, sizeof order->salt);
    upload->size = node_bucket_cipher_stored_size(upload->body.size);
    return node_bucket_encryptor_new(&task->secret, order->salt, upload->body.size, lend_body, upload,
                                     &upload->encryptor);
}

static void add_leaf_ids(struct node_job *job)
{
    struct node_bucket_task *task = (struct node_bucket_task *)job;
    struct bucket_upload *upload = task->state;

    upload->code = node_bucket_leaf_ids_fill(&upload->leaf_ids, &upload->body, task->order);
    upload->body_at = upload->leaf_ids.offset;
}

static void hold_pieces(struct node_job *job)
{
    struct node_bucket_task *task = (struct node_bucket_task *)job;
    struct bucket_upload *upload = task->state;
    upload->size = upload->body.size;
    upload->code = node_bucket_body_hold(&upload->body);
    if (upload->code == 0 && node_bucket_keys_covers(task->order, task->order->key))
        upload->code = begin_encrypting(task);
    if (upload->code == 0)
        add_leaf_ids(job);
}

static void pieces_held(struct node_bucket_task *task);

static void continue_leaf_ids(struct node_bucket_task *task)
{
    if (atomic_load(&task->is_cancelled))
        end_upload(task);
    else
        node_bucket_task_run(task, task->orders->host.movers, add_leaf_ids, pieces_held);
}

static void pieces_held(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state;
    const struct gossip_bucket_order *order = task->order;

    if (upload->code == REPLICA_E_AGAIN) {
        continue_leaf_ids(task);
        return;
    }
    if (upload->code != 0) {
        fetch_base_or_end(task, continue_leaf_ids);
        return;
    }
    upload->fetched_end = 0;

    if (order->operation == GOSSIP_BUCKET_PUT)
        node_bucket_checksums_prepare(task, upload->size);

    /* The order's digest was made for its URL. */
    if (order->url.size == 0 || !order->has_digest) {
        hash_body(task);
    } else if (sodium_is_zero(order->digest, sizeof order->digest)) {
        node_bucket_task_fail(task, REPLICA_E_MISMATCH, S3_OK,
                              "this node can no longer sign the upload itself");
        end_upload(task);
    } else {
        send_body(task);
    }
}

static uint32_t compute_crc(const uint8_t *chunk)
{
    return s3_crc32c_add(0, chunk, REPLICA_CHUNK_SIZE);
}

/* The next chunks will probably go where this upload goes, so a node that sends no CRCs does not pay for
 * them. This cannot wait for the trial, because a writer fills hundreds of chunks meanwhile. */
static void choose_kept_crcs(const struct node_bucket_task *task)
{
    const struct gossip_bucket_order *order = task->order;
    if (order->extents_n == 0)
        return;

    const bool is_useful =
        node_bucket_checksums_may_be_crc(task) && !node_bucket_keys_covers(order, order->key);
    replica_stream_keep_crcs(task->orders->host.contents, is_useful ? compute_crc : NULL);
}

void node_bucket_upload_begin(struct node_bucket_task *task)
{
    struct bucket_upload *upload = task->state = calloc(1, sizeof *upload);
    if (upload == NULL) {
        node_bucket_task_fail_locally(task, REPLICA_E_NOMEM);
        node_bucket_task_end(task);
        return;
    }
    choose_kept_crcs(task);
    node_bucket_body_init(&upload->body, task->orders->host.contents, task->order);
    node_bucket_task_run(task, task->orders->host.movers, hold_pieces, pieces_held);
}
