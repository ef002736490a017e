#include "platform/origin/hub.h"

#include "platform/download/listing.h"
#include "platform/http/format.h"
#include "platform/http/url.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/table.h"

#include <assert.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>

#define BUCKET_PREFIX "hf://buckets/"

#define INVALID_REPOSITORY                                                                                   \
    "the URL is not valid; write hf://[datasets/]OWNER/NAME[@REVISION]. The endpoint and the credentials "   \
    "come from the node's environment"
#define INVALID_BUCKET "the URL is not valid; write hf://buckets/OWNER/NAME/PREFIX, without a revision"

/* URLs */

/* As in the Hub's own URLs, a slash ends the revision, except in refs/pr/N and refs/convert/NAME. */
static const char *parse_revision(const char **text, struct replica_buffer *out)
{
    static const char *const REFS[] = {"refs/pr/", "refs/convert/"};
    char revision[ORIGIN_URL_MAX + 1];
    size_t n = 0;

    for (size_t i = 0; i < sizeof REFS / sizeof REFS[0]; i++)
        if (strncmp(*text, REFS[i], strlen(REFS[i])) == 0)
            n = strlen(REFS[i]);
    n += strcspn(*text + n, "/");

    snprintf(revision, sizeof revision, "%.*s", (int)n, *text);
    if (http_url_decode_path(revision) != 0 || !hub_repo_is_revision(revision))
        return INVALID_REPOSITORY;

    http_url_encode(out, revision);
    *text += n;
    return NULL;
}

/* The length of OWNER/NAME, or of an old repository's NAME. */
static size_t measure_name(const char *text)
{
    size_t n = strcspn(text, "/@");

    if (text[n] == '/' && text[n + 1] != '\0')
        n += 1 + strcspn(text + n + 1, "/@");
    return n;
}

/* The canonical form always has a revision, so that no repository is a prefix of another one. */
static const char *parse_repository(const char **text, struct replica_buffer *out)
{
    enum hub_type type = HUB_MODEL;
    struct hub_repo repo;

    (void)hub_repo_skip_type(text, &type);
    const size_t n = measure_name(*text);
    if (hub_repo_init(&repo, type, *text, n) != 0)
        return INVALID_REPOSITORY;

    /* No owner is named like a type. The canonical form of such a model would be another repository. */
    if (hub_repo_skip_type(text, &type) || strncmp(*text, "buckets/", strlen("buckets/")) == 0)
        return INVALID_REPOSITORY;

    http_format(out, "hf://%s%s@", hub_repo_prefix(&repo), repo.name);
    *text += n;
    if (**text != '@') {
        http_format(out, "main");
        return NULL;
    }
    ++*text;
    return parse_revision(text, out);
}

static const char *parse_bucket(const char **text, struct replica_buffer *out)
{
    const size_t n = measure_name(*text);
    struct hub_repo repo;

    if (hub_repo_init(&repo, HUB_BUCKET, *text, n) != 0 || strchr(repo.name, '/') == NULL ||
        (*text)[n] == '@')
        return INVALID_BUCKET;

    http_format(out, BUCKET_PREFIX "%s", repo.name);
    *text += n;
    return NULL;
}

/* Clients */

/* root_n: the length of the URL without its directory. */
static int load_settings(struct origin_hub *hub, size_t root_n, struct s3_error *ret_error)
{
    const char *rest = hub->base.options.url + root_n;

    hub->directory = rest + (rest[0] == '/');
    if (hub_settings_load(&hub->settings) != 0)
        return s3_error_set(ret_error, S3_E_INVALID, "%s", hub->settings.problem);

    if (hub->base.options.is_anonymous)
        hub_settings_close(&hub->settings);
    hub->base.endpoint = hub->settings.endpoint;
    return 0;
}

static int load_repository(struct origin_client *client, struct s3_error *ret_error)
{
    struct origin_hub *hub = (struct origin_hub *)client;
    const char *url = client->options.url;
    char root[sizeof client->options.url];

    size_t root_n = strcspn(url, "@");
    root_n += strcspn(url + root_n, "/");
    snprintf(root, sizeof root, "%.*s", (int)root_n, url);

    const char *problem = hub_repo_parse_address(root, &hub->repo, hub->revision);
    if (problem != NULL)
        return s3_error_set(ret_error, S3_E_INVALID, "%s%s", url, problem);
    return load_settings(hub, root_n, ret_error);
}

static int load_bucket(struct origin_client *client, struct s3_error *ret_error)
{
    struct origin_hub *hub = (struct origin_hub *)client;
    const char *name = client->options.url + strlen(BUCKET_PREFIX);
    const size_t n = measure_name(name);

    assert(strncmp(client->options.url, BUCKET_PREFIX, strlen(BUCKET_PREFIX)) == 0);

    if (hub_repo_init(&hub->repo, HUB_BUCKET, name, n) != 0)
        return s3_error_set(ret_error, S3_E_INVALID, INVALID_BUCKET);
    return load_settings(hub, strlen(BUCKET_PREFIX) + n, ret_error);
}

static int start_hub(struct origin_client *client, const struct http_options *options,
                     struct s3_error *ret_error)
{
    struct origin_hub *hub = (struct origin_hub *)client;
    struct http_options own = *options;
    char message[HTTP_MESSAGE_MAX];

    own.ca_file = hub_settings_ca_file();
    if (http_client_new(client->loop, &own, &hub->http, message) != 0)
        return s3_error_set(ret_error, S3_E_LOCAL, "%s", message);
    return 0;
}

static void close_hub(struct origin_client *client)
{
    struct origin_hub *hub = (struct origin_hub *)client;

    http_client_destroy(&hub->http);
    hub_settings_close(&hub->settings);
}

/* The quota of listings
 *
 * Each listing has a new client, and all that use one token share a quota. So the process remembers its last
 * rate limit. */

static struct {
    pthread_mutex_t mutex;
    uint64_t token_hash, until_ms;
} limit = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static uint64_t hash_token(const struct origin_hub *hub)
{
    return replica_table_hash(0, http_format_text(&hub->settings.bearer), hub->settings.bearer.size);
}

static void remember_limit(const struct origin_hub *hub, uint64_t until_ms)
{
    if (until_ms <= node_now_ms())
        return;

    pthread_mutex_lock(&limit.mutex);
    limit.token_hash = hash_token(hub);
    limit.until_ms = until_ms;
    pthread_mutex_unlock(&limit.mutex);
}

/* Errors: CANCELLED, UNAVAILABLE (the limit lasts too long). */
static int await_quota(const struct origin_hub *hub, struct origin_listing *listing)
{
    pthread_mutex_lock(&limit.mutex);
    const uint64_t until_ms = limit.token_hash == hash_token(hub) ? limit.until_ms : 0;
    pthread_mutex_unlock(&limit.mutex);

    const uint64_t left_ms = replica_excess(until_ms, node_now_ms());
    if (left_ms > listing->downloader->patience_ms)
        return s3_error_set(&listing->error, S3_E_UNAVAILABLE,
                            "the Hub's rate limit is reached for another %" PRIu64 " s; try again later",
                            left_ms / 1000);

    while (node_now_ms() < until_ms)
        if (!download_step(listing->downloader))
            return REPLICA_E_CANCELLED;
    return 0;
}

/* Listings */

struct visit {
    struct origin_hub *hub;
    struct origin_listing *listing;
    struct download_listing pages;
};

static int begin_visit(struct visit *visit, struct origin_client *client, struct origin_listing *listing)
{
    struct origin_hub *hub = (struct origin_hub *)client;
    struct downloader *downloader = listing->downloader;

    downloader->options.ca_file = hub_settings_ca_file();
    downloader->authorization = "";
    if (!hub->is_token_rejected)
        downloader->authorization = http_format_text(&hub->settings.bearer);

    *visit = (struct visit){.hub = hub,
                            .listing = listing,
                            .pages = {.downloader = downloader,
                                      .context = visit,
                                      .endpoint = hub->settings.endpoint,
                                      .repo = &hub->repo,
                                      .token_source = hub->settings.token_source,
                                      .is_token_rejected = hub->is_token_rejected}};
    return await_quota(hub, listing);
}

static int end_visit(struct visit *visit, int rv)
{
    visit->listing->downloader->authorization = ""; /* It may outlive the client. */
    visit->hub->is_token_rejected = visit->pages.is_token_rejected;
    remember_limit(visit->hub, visit->listing->downloader->paused_until_ms);
    if (visit->pages.error.cause != S3_OK)
        visit->listing->error = visit->pages.error;

    /* The Hub hides a private repository from a stranger, so the user has to learn why no token was sent. */
    const char *warning = visit->hub->settings.problem;
    const bool is_refused = rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DENIED;
    if (warning[0] != '\0' && is_refused && visit->pages.error.cause != S3_OK)
        s3_error_set(&visit->listing->error, visit->pages.error.cause, "%s; %s", visit->pages.error.message,
                     warning);
    return rv;
}

/* The Hub lists a bucket by a prefix of bytes, which also matches the siblings of a directory. */
static int add_entry(void *context, const struct hub_entry *entry)
{
    const struct visit *visit = context;
    const char *directory = visit->hub->directory;
    const size_t n = strlen(directory);
    struct replica_origin_key key = {
        .key = entry->path, .version = entry->oid, .size = entry->size, .checksum = entry->checksum};

    if (entry->is_directory)
        return 0;
    if (n > 0 && (strncmp(entry->path, directory, n) != 0 || entry->path[n] != '/'))
        return 0;

    if (n > 0)
        key.key += n + 1;
    if (visit->hub->repo.type == HUB_BUCKET)
        key.version = entry->xet_hash;
    return visit->listing->add(visit->listing->context, &key);
}

static int pin_repository(struct origin_client *client, struct origin_listing *listing)
{
    struct hub_revision pinned;
    struct visit visit;

    int rv = begin_visit(&visit, client, listing);
    if (rv == 0)
        rv = download_listing_pin(&visit.pages, visit.hub->revision, &pinned);
    if (rv == 0) {
        strcpy(listing->revision, pinned.commit);
        listing->is_public = pinned.is_public;
    }
    return end_visit(&visit, rv);
}

static int list_repository(struct origin_client *client, struct origin_listing *listing)
{
    struct visit visit;

    assert(listing->revision[0] != '\0');

    listing->downloader->patience_ms = DOWNLOAD_PATIENCE_MS; /* A large data set needs several quotas. */
    int rv = begin_visit(&visit, client, listing);
    if (rv != 0)
        return end_visit(&visit, rv);

    visit.pages.within = visit.hub->directory;
    visit.pages.is_shallow = listing->wants_object;
    rv = download_listing_hub(&visit.pages, listing->revision, add_entry);

    /* The commit was found a moment ago, so the credentials are not to blame. */
    if (rv == REPLICA_E_NOTFOUND && visit.hub->directory[0] != '\0')
        s3_error_set(&visit.pages.error, S3_E_NO_OBJECT, "it contains no files; check its spelling");
    return end_visit(&visit, rv);
}

static int list_bucket(struct origin_client *client, struct origin_listing *listing)
{
    char prefix[ORIGIN_URL_MAX + 1 + REPLICA_ORIGIN_KEY_MAX + 1];
    struct visit visit;

    const int rv = begin_visit(&visit, client, listing);
    if (rv != 0)
        return end_visit(&visit, rv);

    const char *directory = visit.hub->directory;
    const char *slash = directory[0] != '\0' && listing->scope[0] != '\0' ? "/" : "";
    snprintf(prefix, sizeof prefix, "%s%s%s", directory, slash, listing->scope);

    listing->is_public = visit.hub->settings.bearer.size == 0;
    visit.pages.within = prefix;
    return end_visit(&visit, download_listing_hub(&visit.pages, NULL, add_entry));
}

const struct origin_type ORIGIN_TYPE_HUB = {
    .kind = GOSSIP_ORIGIN_HUB,
    .prefix = "hf://",
    .form = "hf://OWNER/NAME",
    .default_endpoint = HUB_DEFAULT_URL,
    .endpoint_variable = "HF_ENDPOINT",
    .credential_variable = "HF_TOKEN",
    .client_size = sizeof(struct origin_hub),
    .read_size = sizeof(struct origin_hub_read),
    .parse = parse_repository,
    .load = load_repository,
    .start = start_hub,
    .close = close_hub,
    .pin = pin_repository,
    .list = list_repository,
    .read = origin_hub_read,
    .resolve = origin_hub_read_resolve,
    .cancel = origin_hub_read_cancel,
};

const struct origin_type ORIGIN_TYPE_HUB_BUCKET = {
    .kind = GOSSIP_ORIGIN_HUB_BUCKET,
    .prefix = BUCKET_PREFIX,
    .default_endpoint = HUB_DEFAULT_URL,
    .endpoint_variable = "HF_ENDPOINT",
    .credential_variable = "HF_TOKEN",
    .client_size = sizeof(struct origin_hub),
    .read_size = sizeof(struct origin_hub_read),
    .parse = parse_bucket,
    .load = load_bucket,
    .start = start_hub,
    .close = close_hub,
    .list = list_bucket,
    .read = origin_hub_read,
    .resolve = origin_hub_read_resolve,
    .cancel = origin_hub_read_cancel,
};
