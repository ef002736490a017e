#include "platform/origin/directory.h"

#include "platform/directory/range.h"
#include "platform/directory/tree.h"
#include "platform/directory/walk.h"
#include "platform/http/format.h"
#include "platform/origin/read.h"
#include "replica/number.h"

#include <assert.h>
#include <stdio.h>

#define SCHEME          "file://"
#define PATIENCE_MS_MIN 10000
#define HOLD_PAUSE_MS   100 /* It can be short, because the next read of a held file waits in the pool. */

struct directory_client {
    struct origin_client base;
    struct directory_access access;
    const char *path;
    uint32_t patience_ms;
};

static struct directory_access node_access;

void origin_directory_configure(const struct directory_access *access, const char *prefixes)
{
    struct directory_access directories = {0};
    char url[PATH_MAX];

    for (const char *item = prefixes; item != NULL && *item != '\0'; item += *item == ',') {
        const size_t n = strcspn(item, ",");

        /* A path that is not canonical is left out, because it covers no URL. */
        snprintf(url, sizeof url, "%.*s", (int)n, item);
        if (strncmp(url, SCHEME, strlen(SCHEME)) == 0)
            (void)directory_access_add_root(&directories, url + strlen(SCHEME));
        item += n;
    }

    directory_tree_configure(&directories);
    node_access = *access;
}

/* As in the keys of other types, a percent sign is an ordinary character. */
static const char *parse_directory(const char **text, struct replica_buffer *out)
{
    static const char OWN_HOST[] = "localhost/";

    if (strncmp(*text, OWN_HOST, strlen(OWN_HOST)) == 0)
        *text += strlen(OWN_HOST) - 1;
    if ((*text)[0] != '/' || (*text)[1] == '\0')
        return "the URL is not valid; write file:// and the absolute path of a directory, such as "
               "file:///lustre/models";

    http_format(out, SCHEME);
    return NULL;
}

static bool has_root(const char *url)
{
    size_t n;

    return directory_access_find_root(&node_access, url + strlen(SCHEME), &n);
}

/* Clients. Only the pool touches the share, because these functions run on threads that must not hang. */

static int load_directory(struct origin_client *base, struct s3_error *ret_error)
{
    struct directory_client *client = (struct directory_client *)base;

    (void)ret_error;
    assert(strncmp(base->options.url, SCHEME "/", strlen(SCHEME "/")) == 0);

    client->access = base->options.is_command ? DIRECTORY_ACCESS_ALL : node_access;
    client->path = base->options.url + strlen(SCHEME);
    return 0;
}

static int start_directory(struct origin_client *base, const struct http_options *options,
                           struct s3_error *ret_error)
{
    struct directory_client *client = (struct directory_client *)base;

    (void)ret_error;

    client->patience_ms =
        (uint32_t)replica_max(replica_max(options->stall_ms, options->retry_ms), PATIENCE_MS_MIN);
    return 0;
}

static void close_directory(struct origin_client *base)
{
    (void)base;
}

/* Listing */

static int add_directory_entry(void *context, const struct directory_entry *entry)
{
    const struct origin_listing *listing = context;
    const struct replica_origin_key key = {.key = entry->key,
                                           .version = entry->version,
                                           .size = entry->size,
                                           .modified_ms = entry->modified_ms,
                                           .is_executable = entry->is_executable};

    if (entry->problem == NULL)
        return listing->add(listing->context, &key);

    listing->skip(listing->context, entry->key, entry->problem);
    return 0;
}

static bool may_walk(void *context)
{
    const struct downloader *downloader = ((struct origin_listing *)context)->downloader;

    return downloader->may_wait(downloader->context);
}

static int list_directory(struct origin_client *base, struct origin_listing *listing)
{
    const struct directory_client *client = (struct directory_client *)base;
    struct directory_walk walk = {.access = &client->access,
                                  .directory = client->path,
                                  .scope = listing->scope,
                                  .patience_ms = client->patience_ms,
                                  .medium = listing->medium,
                                  .visit = add_directory_entry,
                                  .is_wanted = may_walk,
                                  .context = listing};

    const int rv = directory_walk_run(&walk);
    if (walk.error.cause != S3_OK)
        listing->error = walk.error;

    listing->medium = walk.medium;
    listing->is_public = !client->access.offers_private;
    return rv;
}

/* Reading */

static int write_verified(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct origin_read *read = context;
    const struct directory_range *range = read->state;

    read->verdict = ORIGIN_LISTED;
    read->traffic.bytes_received += n;
    return origin_read_write(read, range->offset + at, bytes, n);
}

static void range_ended(struct directory_range *range)
{
    struct origin_read *read = range->context;

    if (range->error.cause != S3_OK) {
        origin_read_fail(read, range->error.cause, "%s", range->error.message);
        read->error.local_errno = range->error.local_errno;
    }

    if (range->is_held)
        read->pause_ms = HOLD_PAUSE_MS;

    if (read->verdict == ORIGIN_LISTED)
        read->traffic.requests++;
    origin_read_end(read);
}

static void pass_hold_on(struct directory_range *range)
{
    struct origin_read *read = range->context;

    if (read->note_hold != NULL)
        read->note_hold(read);
}

static void read_directory(struct origin_read *read)
{
    const struct directory_client *client = (struct directory_client *)read->client;
    const struct origin_range wanted = origin_read_begin_attempt(read);
    struct directory_range *range = read->state;

    *range = (struct directory_range){.access = &client->access,
                                      .directory = client->path,
                                      .key = read->object->key,
                                      .version = read->object->version,
                                      .file_size = read->object->size,
                                      .offset = wanted.offset,
                                      .size = wanted.size,
                                      .listed_medium = read->medium,
                                      .patience_ms = client->patience_ms,
                                      .sink = write_verified,
                                      .done = range_ended,
                                      .note_hold = pass_hold_on,
                                      .context = read};
    directory_range_start(client->base.loop, range);
}

static void cancel_directory_read(struct origin_read *read)
{
    directory_range_cancel(read->state);
}

const struct origin_type ORIGIN_TYPE_DIRECTORY = {
    .kind = GOSSIP_ORIGIN_DIRECTORY,
    .prefix = SCHEME,
    .form = "file:///PATH",
    .client_size = sizeof(struct directory_client),
    .read_size = sizeof(struct directory_range),
    .parse = parse_directory,
    .is_near = has_root,
    .load = load_directory,
    .start = start_directory,
    .close = close_directory,
    .list = list_directory,
    .read = read_directory,
    .cancel = cancel_directory_read,
};
