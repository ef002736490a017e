/* listing: reads all pages of a prefix of a bucket, or of a commit on the Hub, for `remora import` and for origin volumes.
 *
 * The functions block the downloader's thread. They return 0, the first non-zero result of the callbacks, CANCELLED if the downloader
 * may not wait, or another negative code with a reason in error.message. Entries are untrusted, and arrive in any order. */
#ifndef DOWNLOAD_LISTING_H
#define DOWNLOAD_LISTING_H

#include "platform/download/download.h"
#include "platform/hub/answer.h"
#include "platform/s3/client.h"

/* The caller sets the fields for its kind of source, whose pointers are borrowed. */
struct download_listing {
    struct downloader *downloader;
    void *context; /* of `visit` */
    /* Only the names that begin with it are listed. In a repository, it is a directory. NULL: all */
    const char *within;
    bool is_shallow; /* The Hub or S3 is to leave out what subdirectories contain. */

    struct s3_client *client; /* on the downloader's loop */
    struct s3_bucket *bucket;
    void (*skip)(void *context, const char *key); /* Gets each key that has a NUL, percent-encoded. */
    bool has_used_credentials;                    /* a result */

    const char *endpoint;
    const struct hub_repo *repo;
    const char *token_source; /* of the downloader's authorization */
    bool is_token_rejected;   /* a result: the downloader has continued without the token */

    struct s3_error error; /* The cause has a meaning only for a bucket. */
};

/* `name` is the key without the prefix. An empty object whose key ends with a slash marks a directory, and its name lacks that
 * slash. */
typedef int (*download_listing_object_fn)(void *context, const char *name, bool is_directory,
                                          const struct s3_entry *entry);
/* prefix is empty, or ends with a slash. */
int download_listing_bucket(struct download_listing *listing, const char *prefix,
                            download_listing_object_fn visit);

/* Resolves a branch, a tag or a commit. */
int download_listing_pin(struct download_listing *listing, const char *revision,
                         struct hub_revision *ret_pinned);
/* For a bucket on the Hub, commit is NULL. */
int download_listing_hub(struct download_listing *listing, const char *commit,
                         int (*visit)(void *context, const struct hub_entry *entry));
/* Explains a refusal of the Hub, and returns its code. */
int download_listing_refuse(struct download_listing *listing, enum hub_refusal refusal);

#endif
