/* checksums: chooses the checksums of an upload. Private to this folder; for the loop's thread.
 *
 *   the upload                          carries
 *   goes to a presigned URL             what binds the URL to its body (platform/s3/negotiation.h)
 *   has file data, and is signed here   one checksum that the server is proven to verify; until then, both
 *   has metadata                        both hashes, because no content id would reveal a forged body
 *
 * The first large upload to a bucket starts the trial for that proof (platform/s3/trial.h). No upload waits
 * for the trial, or fails because of it.
 *
 * A URL restricts nothing if its holder has the access key that signed it. So if the CRC32C is proven, such a
 * cache signs its uploads itself. It still asks for a URL, which names the object, but with a zero digest.
 * A cache never uses another identity than the voters', nor another server.
 *
 * All this concerns S3. Google Cloud and Azure each have one checksum that they are known to verify, and their URLs
 * cannot replace an object, so they need not bind its body. */
#ifndef NODE_BUCKET_CHECKSUMS_H
#define NODE_BUCKET_CHECKSUMS_H

#include "platform/s3/trial.h"

struct node_bucket_task;

/* What a node knows about one bucket. It starts zeroed. Hashers read the atomic fields. */
struct node_bucket_checksums {
    _Atomic enum s3_checksums proven; /* BOTH: none */
    unsigned excluded;                /* as in struct s3_trial */
    atomic_bool has_own_urls;         /* A voter has signed a URL that this node could have signed. */
    atomic_bool has_foreign_urls;     /* A voter has signed another one. */

    bool is_trying;
    uint64_t trial_due_ms;
    struct s3_trial trial;
};

/* Takes note of a PUT of `size` bytes that begins. If this node is to sign it, the order loses its URL. */
void node_bucket_checksums_prepare(struct node_bucket_task *task, uint64_t size);

/* For a DIGEST or a PUT. Any thread. */
enum s3_checksums node_bucket_checksums_choose(const struct node_bucket_task *task);

/* Whether file data that goes to the task's bucket carries a CRC32C, or may do so after a trial. */
bool node_bucket_checksums_may_be_crc(const struct node_bucket_task *task);

/* Whether the task is a DIGEST before the bucket's first URL, which shows if this node can sign itself. */
bool node_bucket_checksums_await_url(const struct node_bucket_task *task);

/* Whether the task is a DIGEST that leaves the hashing to its PUT, because no URL will depend on the result. */
bool node_bucket_checksums_are_deferred(const struct node_bucket_task *task);

/* Takes note of the response to a PUT. Returns whether the upload must be repeated with other checksums; the
 * request's error then says why. */
bool node_bucket_checksums_review(struct node_bucket_task *task);

#endif
