#include "backends/bucket/checksums.h"

#include "backends/bucket/task.h"
#include "platform/http/format.h"
#include "platform/s3/crc32c.h"

#include <assert.h>
#include <stdio.h>

#define TRIAL_SIZE_MIN    ((uint64_t)8 << 20) /* For smaller objects, hashing costs too little to matter. */
#define TRIAL_INTERVAL_MS (10 * 60 * 1000)    /* between trials, as long as no checksum is proven */

static const struct s3_dialect *dialect_of(const struct node_bucket_task *task)
{
    return task->site->service->store.dialect;
}

static void trial_done(struct s3_trial *trial)
{
    struct node_bucket_checksums *checksums = trial->context;

    assert(checksums->is_trying);

    checksums->is_trying = false;
    checksums->proven = trial->proven;
    checksums->trial_due_ms = node_now_ms() + TRIAL_INTERVAL_MS;
}

static void start_trial_if_due(const struct node_bucket_task *task)
{
    struct node_bucket_checksums *checksums = &task->site->checksums;
    char prefix[sizeof task->key];

    if (checksums->proven != S3_CHECKSUMS_BOTH || checksums->is_trying)
        return;
    if (node_now_ms() < checksums->trial_due_ms || atomic_load(&task->is_cancelled))
        return;

    checksums->is_trying = true;
    checksums->trial = (struct s3_trial){.client = task->site->service->client,
                                         .bucket = &task->site->bucket,
                                         .excluded = checksums->excluded,
                                         .done = trial_done,
                                         .context = checksums};
    snprintf(prefix, sizeof prefix, "%.*s", (int)task->prefix_n, task->key);
    s3_trial_start(&checksums->trial, prefix);
}

/* One foreign URL ends this for good. Otherwise, voters with different keys would make uploads start over
 * again and again. */
static bool replaces_urls(const struct node_bucket_checksums *checksums)
{
    return checksums->proven == S3_CHECKSUMS_CRC32C && checksums->has_own_urls &&
           !checksums->has_foreign_urls;
}

void node_bucket_checksums_prepare(struct node_bucket_task *task, uint64_t size)
{
    struct node_bucket_checksums *checksums = &task->site->checksums;
    struct replica_buffer *url = &task->order->url;

    assert(task->order->operation == GOSSIP_BUCKET_PUT);

    if (!s3_dialect_negotiates(dialect_of(task))) {
        task->order->has_digest = false;
        return;
    }
    if (task->order->extents_n == 0)
        return;

    if (url->size > 0) {
        if (!s3_signer_matches(&task->site->service->signer, &task->site->bucket, task->key,
                               http_format_text(url))) {
            checksums->has_foreign_urls = true;
            return;
        }

        checksums->has_own_urls = true;
        if (replaces_urls(checksums))
            http_format_wipe(url);
    }

    if (size >= TRIAL_SIZE_MIN)
        start_trial_if_due(task);
}

enum s3_checksums node_bucket_checksums_choose(const struct node_bucket_task *task)
{
    const struct gossip_bucket_order *order = task->order;
    const struct node_bucket_site *site = task->site;
    const bool has_file_data = order->extents_n > 0;

    if (!s3_dialect_negotiates(dialect_of(task)))
        return s3_dialect_checksums(dialect_of(task));

    if (order->operation == GOSSIP_BUCKET_DIGEST) {
        if (has_file_data && replaces_urls(&site->checksums))
            return S3_CHECKSUMS_CRC32C;
        return s3_negotiation_choose(&site->negotiation);
    }

    assert(order->operation == GOSSIP_BUCKET_PUT);
    if (has_file_data && order->url.size == 0)
        return site->checksums.proven;
    return S3_CHECKSUMS_BOTH;
}

bool node_bucket_checksums_may_be_crc(const struct node_bucket_task *task)
{
    const struct node_bucket_checksums *checksums = &task->site->checksums;

    if (!s3_dialect_negotiates(dialect_of(task)))
        return s3_dialect_checksums(dialect_of(task)) == S3_CHECKSUMS_CRC32C;
    if (checksums->has_foreign_urls)
        return false;
    if (checksums->proven == S3_CHECKSUMS_BOTH)
        return s3_crc32c_is_supported();
    return checksums->proven == S3_CHECKSUMS_CRC32C;
}

bool node_bucket_checksums_await_url(const struct node_bucket_task *task)
{
    const struct node_bucket_checksums *checksums = &task->site->checksums;

    return task->order->operation == GOSSIP_BUCKET_DIGEST && !checksums->has_own_urls &&
           !checksums->has_foreign_urls;
}

bool node_bucket_checksums_are_deferred(const struct node_bucket_task *task)
{
    if (task->order->operation != GOSSIP_BUCKET_DIGEST)
        return false;
    return !s3_dialect_negotiates(dialect_of(task)) ||
           node_bucket_checksums_choose(task) == S3_CHECKSUMS_CRC32C;
}

/* A proof holds only while the server and the bucket's policy stay the same. */
static bool review_signed(struct node_bucket_checksums *checksums, struct s3_request *put)
{
    const enum s3_checksums used = s3_digest_checksums(put->digest);

    if (used == S3_CHECKSUMS_BOTH)
        return false;

    if (used == S3_CHECKSUMS_CRC32C && put->error.cause == S3_OK && !put->result.has_crc32c)
        s3_error_set(&put->error, S3_E_PROTOCOL, "the server did not confirm the checksum of the upload");

    switch (put->error.cause) {
    case S3_OK:
    case S3_E_CANCELLED:
    case S3_E_FULL:
        return false;
    case S3_E_UNAVAILABLE:
        /* Some servers fail like this on a checksum that they do not know. The next trial will tell. */
        checksums->proven = S3_CHECKSUMS_BOTH;
        return false;
    case S3_E_PROTOCOL: /* Another trial would not reveal this. */
        checksums->excluded |= 1u << used;
        break;
    default:
        break;
    }

    checksums->proven = S3_CHECKSUMS_BOTH;
    return true;
}

bool node_bucket_checksums_review(struct node_bucket_task *task)
{
    struct s3_request *put = &task->request;

    assert(put->operation == S3_PUT);

    if (!s3_dialect_negotiates(dialect_of(task)))
        return false;
    if (put->url != NULL)
        return s3_negotiation_review(&task->site->negotiation, put);
    return review_signed(&task->site->checksums, put);
}
