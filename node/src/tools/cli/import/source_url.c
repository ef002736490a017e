/* One file at an http:// or https:// URL. It is downloaded in ranges only if the server supports them and a validator or a
 * checksum shows that all ranges belong to one version. Otherwise it is streamed with one request. */
#include "tools/cli/import/source.h"

#include "platform/http/format.h"
#include "platform/http/url.h"

#include <sodium.h>

struct url_source {
    struct import_source source;
    struct replica_buffer address; /* without the fragment */
    struct http_url parsed;
    char validator[IMPORT_VALIDATOR_TEXT];
};

static int init_url(struct import_source *source)
{
    struct url_source *url = (struct url_source *)source;
    for (const char *c = source->words->source; *c != '\0' && *c != '#'; c++)
        http_format(&url->address, *c == ' ' || (unsigned char)*c > '~' ? "%%%02X" : "%c", (unsigned char)*c);
    if (url->address.failed)
        return cli_no_memory();
    if (http_url_parse(http_format_text(&url->address), &url->parsed) != 0)
        return cli_fail(CLI_REFUSED,
                        "the URL is malformed, or has a user name or password, which is not supported");
    if (strcmp(url->parsed.host, "huggingface.co") == 0 && strstr(url->parsed.rest, "/resolve/") == NULL)
        return cli_fail(CLI_REFUSED, "%s is a web page; write hf://OWNER/NAME to import the repository",
                        source->name);
    return 0;
}

static void close_url(struct import_source *source)
{
    struct url_source *url = (struct url_source *)source;
    replica_buffer_close(&url->address);
}

static bool has_strong_etag(const struct http_response *response)
{
    const char *etag = http_response_header(response, "ETag");
    return etag != NULL && strncmp(etag, "W/", 2) != 0;
}

/* Two files can have the same time, so a weak ETag and the path of a redirect's target count with it. The target's host and
 * query do not, because a CDN varies them. The header's name is included, so that the text is never mistaken for a checksum.
 * Stored marks are hashes of this text: a change of its form downloads their files again. */
static void read_validator(const struct http_response *response, char ret_text[IMPORT_VALIDATOR_TEXT])
{
    const char *etag = http_response_header(response, "ETag");
    const char *modified = http_response_header(response, "Last-Modified");
    struct http_url target;
    const char *path =
        response->location != NULL && http_url_parse(response->location, &target) == 0 ? target.rest : "";
    int n = 0;
    if (etag != NULL && has_strong_etag(response))
        n = snprintf(ret_text, IMPORT_VALIDATOR_TEXT, "ETag: %s", etag);
    else if (modified != NULL)
        n = snprintf(ret_text, IMPORT_VALIDATOR_TEXT, "Last-Modified: %s%s%.*s", modified,
                     etag != NULL ? etag : "", (int)strcspn(path, "?"), path);
    if (n <= 0 || n >= IMPORT_VALIDATOR_TEXT)
        ret_text[0] = '\0';
}

/* `Repr-Digest: sha-256=:BASE64:` (RFC 9530). Leaves ret_hex untouched if there is none. */
static void read_repr_digest(const struct http_response *response, char ret_hex[HUB_SHA256_HEX + 1])
{
    static const char KEY[] = "sha-256=:";
    const char *header = http_response_header(response, "Repr-Digest");
    const char *text = header != NULL ? strstr(header, KEY) : NULL;
    uint8_t sha256[HUB_SHA256_HEX / 2];
    size_t n;
    if (text == NULL)
        return;
    text += strlen(KEY);
    if (sodium_base642bin(sha256, sizeof sha256, text, strcspn(text, ":"), NULL, &n, NULL,
                          sodium_base64_VARIANT_ORIGINAL) == 0 &&
        n == sizeof sha256)
        sodium_bin2hex(ret_hex, HUB_SHA256_HEX + 1, sha256, n);
}

/* The last component of the URL's path, decoded in `path`; empty if there is none. */
static const char *file_name(const struct url_source *url, char path[REPLICA_PATH_MAX])
{
    const int n =
        snprintf(path, REPLICA_PATH_MAX, "%.*s", (int)strcspn(url->parsed.rest, "?"), url->parsed.rest);
    char *slash = strrchr(path, '/');
    return n < REPLICA_PATH_MAX && slash != NULL && http_url_decode_path(slash + 1) == 0 ? slash + 1 : "";
}

static int offer_probed_file(struct url_source *url, const struct http_response *response,
                             struct import_listing *listing)
{
    char path[REPLICA_PATH_MAX], sha256[HUB_SHA256_HEX + 1];
    struct import_offer offer = {
        .name = file_name(url, path), .kind = IMPORT_STREAM, .size = IMPORT_SIZE_UNKNOWN, .version = sha256};
    struct http_range range;
    read_validator(response, url->validator);
    strcpy(sha256, listing->words->sha256);
    if (sha256[0] == '\0')
        read_repr_digest(response, sha256);
    if (sha256[0] == '\0') {
        offer.version = url->validator;
        offer.scope = http_format_text(&url->address);
    }
    if (response->status == 200)
        (void)http_response_number(response, "Content-Length", &offer.size);
    else if (response->status == 206 && http_response_range(response, &range))
        offer.size = range.total;
    /* A redirect may lead each range to another target, and a time cannot tell a mirror from another file. */
    const bool validates_ranges =
        url->validator[0] != '\0' && (response->location == NULL || has_strong_etag(response));
    if (response->status == 206 && offer.size != IMPORT_SIZE_UNKNOWN &&
        (validates_ranges || (sha256[0] != '\0' && listing->words->verifies)))
        offer.kind = IMPORT_RANGES;
    return import_listing_offer_single(listing, offer);
}

static int list_url(struct import_source *source, struct import_listing *listing)
{
    struct url_source *url = (struct url_source *)source;
    uint8_t first_byte; /* A HEAD would not do: a signed URL is valid for one method. */
    struct import_request request = {
        .download = {.sink = {.kind = HTTP_DATA_MEMORY, .memory = &first_byte, .size = 1},
                     .file_size = DOWNLOAD_SIZE_UNKNOWN}};
    const struct http_response *response = &request.download.http.response;
    enum download_outcome outcome;
    int code = 0;
    http_format(&request.download.url, "%s", http_format_text(&url->address));
    download_start(&source->downloader, &request.download);
    outcome = download_wait(&request.download);
    /* A server without ranges overflows the probe with a 200, and an empty file has no first byte. */
    if (outcome == DOWNLOAD_STOPPED ||
        !(response->has_all_headers && (response->status == 200 || response->status == 416)))
        code = import_source_check(source, &request, outcome, source->name);
    if (code == 0)
        code = offer_probed_file(url, response, listing);
    import_source_release_download(&request);
    return code;
}

static int start_url_request(struct import_source *source, struct import_request *request)
{
    struct url_source *url = (struct url_source *)source;
    http_format(&request->download.url, "%s", http_format_text(&url->address));
    import_source_download(source, request);
    return 0;
}

static int finish_url_request(struct import_source *source, struct import_request *request)
{
    struct url_source *url = (struct url_source *)source;
    const struct http_response *response = &request->download.http.response;
    const struct import_item *item = request->item;
    char validator[IMPORT_VALIDATOR_TEXT];
    const int code = import_source_check(source, request, download_wait(&request->download), source->name);
    if (code != 0)
        return code;
    if (source->words->verifies && hub_repo_is_hex(item->version, HUB_SHA256_HEX))
        return 0;
    if (source->words->verifies && item->size == IMPORT_SIZE_UNKNOWN &&
        !http_response_has_known_end(response))
        return import_report_fail(source->cli, CLI_FAILED,
                                  "%s: the server states no length, so the download may be incomplete; give "
                                  "--sha256, or accept it with --no-checksum",
                                  source->name);
    read_validator(response, validator);
    return item->kind == IMPORT_STREAM || strcmp(validator, url->validator) == 0
               ? 0
               : import_source_fail_changed(source, item);
}

const struct import_source_type IMPORT_SOURCE_URL = {
    .size = sizeof(struct url_source),
    .connections = 16,
    .init = init_url,
    .close = close_url,
    .list = list_url,
    .start = start_url_request,
    .finish = finish_url_request,
    .release = import_source_release_download,
};
