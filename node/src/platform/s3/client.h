/* client: an asynchronous client for one object store, and any number of its buckets. The store is
 * S3-compatible, or has a dialect (dialect.h).
 *
 * Requests are submitted and completed on the loop, and all functions are for its thread. Hashing, fetching
 * credentials, network and file I/O and parsing run on other threads. A request passes through these stages, and skips
 * those that it does not need:
 *
 *   submit ──▸ HASHING ──▸ WAITING for credentials ──▸ SENDING ──▸ done
 *                             ▴───────────────────────────┘ once for each remedy
 *
 * The remedies are another region, newer credentials, a redirect, a listing without its start, and no signature for a
 * public source.
 *
 * While SENDING, http/client.h retries transient failures, and each attempt is signed afresh. Bodies are streamed from
 * and to the caller's memory or descriptor. The client verifies the position and length of what it downloads, but not
 * the bytes: S3 has no checksum for a range, so the caller must check them against a hash of its own.
 *
 * Credentials are looked up when the first request needs them, so a process without any can use presigned URLs.
 * All clients of a process share them (login.h). */
#ifndef S3_CLIENT_H
#define S3_CLIENT_H

#include "platform/process/workers.h"
#include "platform/s3/address.h"
#include "platform/s3/answer.h"
#include "platform/s3/chain.h"
#include "platform/s3/digest.h"
#include "platform/s3/sigv4.h"

#define S3_BATCH_MAX     1000            /* keys of one S3_DELETE_BATCH, as in S3 */
#define S3_PRESIGN_S_MAX (7 * 24 * 3600) /* as in SigV4 */

#define S3_LENT_FIELDS_N  6  /* as in Azure */
#define S3_LENT_FIELD_MAX 63 /* The longest is a key of 32 bytes in Base64. */

#define S3_PARTS_MAX 10000 /* of one multipart upload, as in S3 */

/* An object may carry one text of the caller's as user metadata: the id of the content that it was made from. */
#define S3_CONTENT_HEADER "x-amz-meta-remora-content"
#define S3_CONTENT_MAX    64

/* With the fields of a request that each one uses, besides `bucket`; and after the arrow, its results. */
enum s3_operation {
    S3_GET,    /* key or url, data, [is_ranged, offset, if_match] -> size, object_size, etag, modified_ms */
    S3_PUT,    /* key or url, data (at most 5 GiB), [digest, content] -> etag, has_sha256, has_crc32c */
    S3_HEAD,   /* key, [if_match] -> object_size, etag, modified_ms, content. With part -> its size */
    S3_DELETE, /* key. A missing object is no error */
    S3_DELETE_BATCH, /* keys. After an error, any may remain. INVALID: the store has no batches */
    S3_COPY,         /* key, source_key, [source_bucket] (at most 5 GiB) -> etag */
    S3_LIST,         /* [key as the prefix, delimiter, token, start_after, page_size] -> page */
    /* In S3, these two send nothing, so they cannot discover the bucket's region: another request must have come
     * first. In another store, the credentials may be unable to sign. The URL is then empty: see why_unsigned. */
    S3_PRESIGN_GET, /* key, valid_s -> url, expires_ms. The URL allows any range */
    S3_PRESIGN_PUT, /* key, valid_s, data.size, digest -> url, expires_ms. It cannot replace that body */
    /* A multipart upload. The object appears at its completion; until then or its abort, the parts occupy storage. */
    S3_UPLOAD_CREATE,   /* key, [content] -> upload_id */
    S3_UPLOAD_PART,     /* key, upload_id, part, data (5 MiB to 5 GiB; the last may be shorter) -> etag */
    S3_UPLOAD_COMPLETE, /* key, upload_id, etags */
    S3_UPLOAD_ABORT,    /* key, upload_id */
    S3_OPERATIONS_N
};

struct s3_client;

/* A key that a store lends to an identity, so that it can presign URLs without a request for each. */
struct s3_lent_key {
    char secret[S3_LENT_FIELD_MAX + 1];
    char fields[S3_LENT_FIELDS_N][S3_LENT_FIELD_MAX + 1]; /* that describe it in each URL */
    uint64_t until_ms; /* wall clock: its expiry or, if the store has refused a key, the time to ask again */
};

struct s3_result {
    uint64_t
        size; /* bytes written to data. A range that reaches beyond the object yields fewer, as with pread */
    uint64_t object_size; /* UINT64_MAX if the server does not say */
    uint64_t modified_ms;
    char etag[S3_ETAG_MAX + 1];
    bool has_opaque_etag; /* With SSE-KMS, and in directory buckets, the ETag is not made of MD5 sums. */
    char encoding[16];    /* the start of http_response_encoding, or empty */
    char content[S3_CONTENT_MAX + 1]; /* empty if the object has none */
    char upload_id[S3_UPLOAD_ID_MAX + 1];
    bool has_sha256; /* The server has confirmed the SHA-256 of a presigned PUT. */
    bool has_crc32c; /* The server has confirmed the CRC32C of a PUT. */
    struct s3_page page;
    struct replica_buffer url; /* a string (http/format.h), and a secret */
    uint64_t expires_ms;       /* sooner than requested if the credentials expire first */
    const char *why_unsigned;  /* static text, if presigning has made no URL */
};

/* The caller owns it and zeroes what it does not set. It is borrowed, with all that it points to, until done. */
struct s3_request {
    enum s3_operation operation;
    struct s3_bucket
        *bucket; /* requests share it, so that its region is discovered once. Not needed with url */
    const char *key;
    const char *url; /* presigned. The caller must trust its origin, because this process will contact it */
    struct http_data data; /* the body of a PUT, or the space for a GET; a longer object fails */
    bool is_ranged;        /* get data.size (> 0) bytes from offset on */
    uint64_t offset;
    bool accepts_gzip;              /* The server must not decompress the object. */
    const char *if_match;           /* an ETag: fail with CHANGED if the object has another one */
    const struct s3_digest *digest; /* of data; a PUT computes it if it is NULL */
    bool has_wrong_digest;          /* on purpose, so CORRUPT is no reason for another attempt */
    bool may_omit_sha256; /* Otherwise a presigned PUT requires the SHA-256, whatever the digest has. */
    const char *const *keys;
    size_t keys_n;
    const char *source_bucket, *source_key;
    const char *delimiter, *token; /* token: next_token of the previous page */
    const char *start_after;       /* Another store than S3 may also list this key, and earlier ones. */
    unsigned page_size;
    bool lists_versions;    /* A further page of versions needs the last one's next_key as start_after. */
    const char *version_id; /* from such a page: GET that version */
    uint32_t valid_s;
    const char *content;
    const char *upload_id;
    unsigned part;                  /* from 1 to S3_PARTS_MAX */
    char (*etags)[S3_ETAG_MAX + 1]; /* of all parts, in order */
    size_t etags_n;
    uint32_t *throttles; /* as in struct http_request */
    /* Retry for minutes while the server throttles, unless the user has limited the attempts. The caller may clear
     * it at any time. */
    bool outlasts_throttling;

    /* Optional, on the loop before each attempt. It may change offset and data.size, to resume a download. */
    void (*before_attempt)(struct s3_request *request);
    /* On the loop, exactly once, and never from within submit or cancel. It may free the request. */
    void (*done)(struct s3_request *request);
    void *context;

    /* A PUT, COPY or DELETE that failed or was cancelled may still have taken effect, or do so later. */
    struct s3_error error;
    struct s3_result result; /* on success; s3_client_close_request frees it */
    struct http_counters traffic;

    struct s3_internal {
        struct s3_client *client;
        const struct s3_settings *settings; /* the client's */
        enum { S3_IDLE, S3_HASHING, S3_WAITING, S3_SENDING, S3_FINISHING } stage;
        struct replica_link link; /* while WAITING */
        struct node_job job;
        struct node_post post;
        atomic_bool is_cancelled;
        bool changed_region, changed_credentials;
        bool has_recent_login;                    /* when it was last sent: see s3_provider_is_recent */
        bool lacks_credentials;                   /* so it is sent unsigned: see may_be_anonymous */
        bool omits_signature, has_tried_unsigned; /* although credentials are configured */
        struct s3_error signed_error;             /* It is reported if the unsigned request is refused too. */
        bool omits_start;                         /* of a listing: see may_refuse_start */
        bool is_head_by_get; /* a refused HEAD has no body to say why, so it is repeated as a GET */
        char first_byte;     /* of that GET */
        struct s3_digest digest;
        struct replica_buffer xml;      /* the body of a batch or a completion */
        uint64_t generation;            /* of the credentials that signed the last attempt */
        char region[S3_REGION_MAX + 1]; /* in which it was signed */
        struct replica_buffer url, header_values;
        struct http_header headers[S3_SIGV4_HEADERS_MAX];
        struct http_request http;
        struct s3_answer answer;
        struct s3_lent_key lent_key; /* a copy of the client's, which a response may replace */
    } internal;
};

struct s3_counters {
    uint64_t operations[S3_OPERATIONS_N]; /* that are done */
    uint64_t errors[S3_CAUSES_N];         /* those of them that failed, by cause */
    struct http_counters http;            /* requests to the server, retries and bytes */
};

/* settings is copied. Cause: LOCAL. */
int s3_client_new(struct node_loop *loop, const struct s3_settings *settings, struct s3_client **ret_client,
                  struct s3_error *ret_error);
/* Every request must be done. The loop has to run once more afterwards, to free a renewal that was under way. */
void s3_client_destroy(struct s3_client **client);

/* Any number of requests may be submitted; settings->http.connections of them are sent at once. */
void s3_client_submit(struct s3_client *client, struct s3_request *request);
/* Makes done come soon, with CANCELLED. Does nothing to a request that is done. */
void s3_client_cancel(struct s3_request *request);
/* Whether the request is waiting for credentials, and not for the server. */
bool s3_client_awaits_login(const struct s3_request *request);
/* Whether a request that is done was last sent with credentials. */
bool s3_client_is_signed(const struct s3_request *request);
/* Frees the result of a request that is done. It may then be submitted again. */
void s3_client_close_request(struct s3_request *request);

void s3_client_counters(const struct s3_client *client, struct s3_counters *ret_counters);
const struct s3_dialect *s3_client_dialect(const struct s3_client *client);
/* Such as "s3://", for messages. */
const char *s3_client_scheme(const struct s3_client *client);
/* Where the credentials come from; S3_SOURCE_NONE until a request has needed them. */
const struct s3_origin *s3_client_origin(const struct s3_client *client);

#endif
