#include "platform/origin/bucket.h"

#include "platform/download/listing.h"
#include "platform/http/format.h"

#include <assert.h>
#include <stdio.h>

#define BUCKET_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_"
#define ENOUGH            INT_MAX /* from a visitor, but from no caller: the remaining keys do not matter */

_Static_assert(GOSSIP_ORIGIN_WORD_MAX == S3_REGION_MAX, "a record's region fits");
_Static_assert(GOSSIP_ORIGIN_WORD_MAX <= S3_PROFILE_MAX, "a record's profile fits");

/* Clients */

int origin_bucket_finish_load(struct origin_bucket *bucket, const char *name, size_t n,
                              struct s3_error *ret_error)
{
    const char *key = name + n;

    assert(n <= S3_BUCKET_MAX);

    if (key[0] == '/')
        key++;
    if (strlen(key) > S3_KEY_MAX)
        return s3_error_set(ret_error, S3_E_INVALID, "the key or prefix is longer than %d bytes", S3_KEY_MAX);

    snprintf(bucket->bucket.name, sizeof bucket->bucket.name, "%.*s", (int)n, name);
    bucket->key = key;
    bucket->settings.is_anonymous |= bucket->base.options.is_anonymous;
    bucket->settings.may_be_anonymous = true;
    bucket->base.endpoint = bucket->settings.endpoint;
    return 0;
}

int origin_bucket_start(struct origin_client *client, const struct http_options *options,
                        struct s3_error *ret_error)
{
    struct origin_bucket *bucket = (struct origin_bucket *)client;
    struct http_options *http = &bucket->settings.http;
    const size_t n = strlen(bucket->key);

    assert(n <= S3_KEY_MAX);

    strcpy(bucket->prefix, bucket->key);
    if (n > 0 && bucket->key[n - 1] != '/')
        strcpy(bucket->prefix + n, "/");

    http->connections = options->connections;
    http->threads = options->threads;
    http->stall_ms = options->stall_ms;
    http->retry_ms = options->retry_ms;
    return s3_client_new(client->loop, &bucket->settings, &bucket->client, ret_error);
}

void origin_bucket_close(struct origin_client *client)
{
    s3_client_destroy(&((struct origin_bucket *)client)->client);
}

/* Listing */

struct visit {
    struct origin_listing *listing;
    bool has_keys;
};

/* Archived objects are listed too, because a restored object keeps its storage class. */
static int add_object(void *context, const char *name, bool is_directory, const struct s3_entry *entry)
{
    struct visit *visit = context;
    struct replica_origin_key key = {.key = name, .size = entry->size, .modified_ms = entry->modified_ms};
    char version[sizeof entry->etag] = "";
    const char *etag = entry->etag;
    const size_t n = s3_page_unquote_etag(&etag);

    memcpy(version, etag, n);
    if (!is_directory)
        key.version = version;

    visit->has_keys = true;
    return visit->listing->add(visit->listing->context, &key);
}

/* Of the keys that begin with an object's key, its own comes first. */
static int add_first_object(void *visit, const char *name, bool is_directory, const struct s3_entry *entry)
{
    const int rv = add_object(visit, name, is_directory, entry);

    return rv != 0 ? rv : ENOUGH;
}

static void skip_unnamed(void *context, const char *key)
{
    const struct visit *visit = context;

    visit->listing->skip(visit->listing->context, key, "has a NUL byte");
}

int origin_bucket_list(struct origin_client *client, struct origin_listing *listing)
{
    struct origin_bucket *bucket = (struct origin_bucket *)client;
    struct visit visit = {.listing = listing};
    struct download_listing pages = {.downloader = listing->downloader,
                                     .context = &visit,
                                     .is_shallow = listing->wants_top && client->type == &ORIGIN_TYPE_S3,
                                     .client = bucket->client,
                                     .bucket = &bucket->bucket,
                                     .skip = skip_unnamed};
    char directory[REPLICA_ORIGIN_KEY_MAX + 2];

    assert(client->loop == listing->downloader->loop);

    if (listing->scope[0] != '\0') {
        snprintf(directory, sizeof directory, "%s/", listing->scope);
        pages.within = directory;
    }
    int rv = download_listing_bucket(&pages, bucket->prefix, add_object);

    /* A directory hides an object of its name, so the object is looked for only if there is no directory. */
    if (rv == 0 && !visit.has_keys && listing->scope[0] != '\0') {
        pages.within = listing->scope;
        rv = download_listing_bucket(&pages, bucket->prefix, add_first_object);
        if (rv == ENOUGH)
            rv = 0;
    }

    /* A store does not say whether it would have answered a signed request without the signature. */
    listing->is_public = !pages.has_used_credentials;
    if (pages.error.cause != S3_OK)
        listing->error = pages.error;
    return rv;
}

/* S3 */

static const char *parse_s3(const char **text, struct replica_buffer *out)
{
    const char *name = *text;
    const size_t n = strcspn(name, "/");
    const char *unsupported = s3_address_unsupported(name);

    if (unsupported != NULL)
        return unsupported;
    if (n == 0 || strspn(name, BUCKET_CHARACTERS) != n)
        return "the URL is not valid; write s3://BUCKET/PREFIX. The endpoint and the credentials come from "
               "the node's environment";

    http_format(out, "s3://%.*s", (int)n, name);
    *text += n;
    return NULL;
}

static int load_s3(struct origin_client *client, struct s3_error *ret_error)
{
    struct origin_bucket *bucket = (struct origin_bucket *)client;
    const struct origin_options *options = &client->options;
    struct s3_settings *settings = &bucket->settings;

    int rv = s3_address_parse(options->url, &bucket->bucket, &bucket->key, ret_error);
    if (rv != 0)
        return rv;
    rv = s3_settings_load_profile(options->profile, settings, ret_error);
    if (rv != 0)
        return rv;

    /* A volume's record decides for all nodes, whereas a command also heeds its environment. */
    settings->is_anonymous = options->is_anonymous || (options->is_command && settings->is_anonymous);
    settings->may_be_anonymous = options->profile[0] == '\0';
    settings->may_prompt = options->is_command;
    if (s3_settings_is_region(options->region))
        strcpy(bucket->bucket.region, options->region);
    bucket->keeps_versions = true;

    client->endpoint = settings->endpoint;
    if (!settings->lacks_region)
        client->region = settings->region;
    return 0;
}

const struct origin_type ORIGIN_TYPE_S3 = {
    .kind = GOSSIP_ORIGIN_S3,
    .prefix = "s3://",
    .form = "s3://BUCKET/PREFIX",
    .has_profiles = true,
    .default_endpoint = "AWS",
    .endpoint_variable = "AWS_ENDPOINT_URL",
    .credential_variable = "AWS_ACCESS_KEY_ID",
    .client_size = sizeof(struct origin_bucket),
    .read_size = sizeof(struct origin_bucket_read),
    .parse = parse_s3,
    .load = load_s3,
    .start = origin_bucket_start,
    .close = origin_bucket_close,
    .list = origin_bucket_list,
    .read = origin_bucket_read,
    .cancel = origin_bucket_read_cancel,
};
