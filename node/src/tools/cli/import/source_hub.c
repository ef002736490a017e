/* hf://[TYPE/]OWNER/NAME[@REVISION]. The revision is resolved once, and every later request names its commit. */
#include "tools/cli/import/source.h"

#include "platform/http/format.h"
#include "platform/http/url.h"
#include "platform/hub/manifest.h"

#include <errno.h>
#include <sodium.h>

#define TOKEN_MAX       4096
#define PAGES_MAX       100000 /* of a listing, which ends a server's endless chain of pages */
#define BYTE_ORDER_MARK "\xEF\xBB\xBF"
#define WHITESPACE      " \t\r\n"

struct hub_source {
    struct import_source source;
    struct hub_repo repo;
    char revision[3 * HUB_REVISION_MAX + 1]; /* has room for the percent-encoded form */
    struct hub_revision pinned;
    struct replica_buffer bearer;
    size_t prefix_n; /* of the listing */
    struct import_listing *listing;
    struct replica_buffer manifest; /* of a Hub cache */
    bool is_partial;                /* The manifest leaves files out. */
    bool has_snapshot;              /* The volume has some files of the commit already. */
};

/* Settings */

static int parse_hub_address(struct hub_source *hub)
{
    const char *name = hub->source.words->source + strlen("hf://");
    enum hub_type type = HUB_MODEL;
    size_t n;
    (void)hub_repo_skip_type(&name, &type);
    n = strcspn(name, "@");
    if (hub_repo_init(&hub->repo, type, name, n - (n > 0 && name[n - 1] == '/')) != 0)
        return cli_fail(CLI_REFUSED,
                        "%s is not a repository: write hf://[datasets/]OWNER/NAME[@REVISION], and select "
                        "files with --include",
                        hub->source.name);
    snprintf(hub->revision, sizeof hub->revision, "%s", name[n] == '@' ? name + n + 1 : "main");
    if (http_url_decode_path(hub->revision) != 0 || !hub_repo_is_revision(hub->revision))
        return cli_fail(CLI_REFUSED, "%s: the revision must be a branch, a tag or a commit",
                        hub->source.name);
    return 0;
}

/* As huggingface_hub finds it. False: no variable leads to a token file. */
static bool find_token_file(char ret_path[PATH_MAX])
{
    static const char *const PLACES[][2] = {{"HF_TOKEN_PATH", ""},
                                            {"HF_HOME", "/token"},
                                            {"XDG_CACHE_HOME", "/huggingface/token"},
                                            {"HOME", "/.cache/huggingface/token"}};
    const char *home = import_source_variable("HOME");
    for (size_t i = 0; i < sizeof PLACES / sizeof PLACES[0]; i++) {
        const char *value = import_source_variable(PLACES[i][0]);
        if (value != NULL) {
            const bool is_in_home = home != NULL && strncmp(value, "~/", 2) == 0;
            return snprintf(ret_path, PATH_MAX, "%s%s%s", is_in_home ? home : "", value + is_in_home,
                            PLACES[i][1]) < PATH_MAX;
        }
    }
    return false;
}

static int set_token(struct hub_source *hub, const char *text, const char *origin)
{
    size_t n = 0;
    if (strncmp(text, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0)
        text += strlen(BYTE_ORDER_MARK);
    text += strspn(text, WHITESPACE);
    while (text[n] > ' ' && text[n] <= '~')
        n++;
    if (text[n + strspn(text + n, WHITESPACE)] != '\0')
        return cli_fail(CLI_REFUSED, "%s must hold one token, as ASCII text", origin);
    if (n == 0)
        return 0;
    http_format(&hub->bearer, "Bearer %.*s", (int)n, text);
    hub->source.downloader.authorization = http_format_text(&hub->bearer);
    return hub->bearer.failed ? cli_no_memory() : 0;
}

static int load_token(struct hub_source *hub)
{
    static const char *const VARIABLES[] = {"HF_TOKEN", "HUGGING_FACE_HUB_TOKEN"};
    char path[PATH_MAX], text[TOKEN_MAX + 1] = "";
    FILE *file;
    int code;
    for (size_t i = 0; i < sizeof VARIABLES / sizeof VARIABLES[0]; i++)
        if (import_source_variable(VARIABLES[i]) != NULL)
            return set_token(hub, import_source_variable(VARIABLES[i]), VARIABLES[i]);
    if (!find_token_file(path))
        return 0;
    file = fopen(path, "re");
    if (file == NULL ? errno != ENOENT : fread(text, 1, TOKEN_MAX, file) == 0 && ferror(file))
        cli_warn("cannot read %s: %s; continuing without a token", path, strerror(errno));
    if (file != NULL)
        fclose(file);
    code = set_token(hub, text, path);
    sodium_memzero(text, sizeof text);
    return code;
}

static int init_hub(struct import_source *source)
{
    struct hub_source *hub = (struct hub_source *)source;
    const char *endpoint = import_source_variable("HF_ENDPOINT");
    struct http_url url;
    int code = parse_hub_address(hub);
    source->endpoint = endpoint != NULL ? endpoint : HUB_DEFAULT_URL;
    if (code == 0 && http_url_parse(source->endpoint, &url) != 0)
        code = cli_fail(CLI_REFUSED, "HF_ENDPOINT must be an http:// or https:// URL without a user name");
    return code == 0 ? load_token(hub) : code;
}

static void close_hub(struct import_source *source)
{
    struct hub_source *hub = (struct hub_source *)source;
    replica_buffer_close(&hub->manifest);
    http_format_wipe(&hub->bearer);
}

/* Requests */

static const char *refusal_hint(const struct hub_source *hub, enum hub_refusal refusal)
{
    if (refusal == HUB_REFUSAL_REPO && hub->repo.type == HUB_MODEL)
        return "; a data set is hf://datasets/OWNER/NAME";
    return refusal == HUB_REFUSAL_GATED && hub->bearer.size > 0 ? "; the Hub has refused your current token"
                                                                : "";
}

static int finish_hub_request(struct import_source *source, struct import_request *request)
{
    const struct hub_source *hub = (struct hub_source *)source;
    const enum download_outcome outcome = download_wait(&request->download);
    const enum hub_refusal refusal = outcome == DOWNLOAD_STOPPED
                                         ? HUB_REFUSAL_OTHER
                                         : hub_answer_refusal(&request->download.http.response);
    const bool is_of_repo =
        request->item == NULL || refusal == HUB_REFUSAL_GATED || refusal == HUB_REFUSAL_REPO;
    const char *about = is_of_repo ? source->name : request->item->path + hub->prefix_n;
    const int code = refusal == HUB_REFUSAL_GATED  ? CLI_DENIED
                     : refusal == HUB_REFUSAL_RATE ? CLI_UNAVAILABLE
                                                   : CLI_FAILED;
    if (refusal == HUB_REFUSAL_OTHER)
        return import_source_check(source, request, outcome, about);
    return import_report_fail(source->cli, code, "%s: %s%s", about, hub_answer_refusal_text(refusal),
                              refusal_hint(hub, refusal));
}

static int fetch_document(struct hub_source *hub, struct import_request *request)
{
    download_start(&hub->source.downloader, &request->download);
    return finish_hub_request(&hub->source, request);
}

static int start_hub_request(struct import_source *source, struct import_request *request)
{
    const struct hub_source *hub = (struct hub_source *)source;
    hub_repo_file_url(&request->download.url, source->endpoint, &hub->repo, hub->pinned.commit,
                      request->item->path + hub->prefix_n);
    request->download.is_immutable = true;
    import_source_download(source, request);
    return 0;
}

/* Listing */

static int fail_malformed(const struct import_source *source)
{
    return cli_fail(CLI_FAILED, "%s: the response of %s is not that of a Hub; check HF_ENDPOINT",
                    source->name, source->endpoint);
}

static int pin_revision(struct hub_source *hub)
{
    struct import_source *source = &hub->source;
    struct import_request request = {0};
    const struct replica_buffer *body = &request.download.http.response.body;
    int code;
    hub_repo_api_url(&request.download.url, source->endpoint, &hub->repo, "revision", hub->revision);
    code = fetch_document(hub, &request);
    if (code == 0 &&
        (hub_answer_revision(body->data, body->size, &hub->pinned) != 0 ||
         (hub_repo_is_hex(hub->revision, HUB_SHA1_HEX) && strcmp(hub->revision, hub->pinned.commit) != 0)))
        code = fail_malformed(source);
    if (code == 0)
        snprintf(source->name, sizeof source->name, "hf://%s%s@%s", hub_repo_prefix(&hub->repo),
                 hub->repo.name, hub->pinned.commit);
    import_source_release_download(&request);
    return code;
}

static bool is_in_snapshot(const struct hub_source *hub, const char *name)
{
    const struct import_listing *listing = hub->listing;
    struct cli *cli = hub->source.cli;
    char path[REPLICA_PATH_MAX + 1];
    struct remora_entry entry;
    const int n = snprintf(path, sizeof path, "%s/%.*s%s%s", listing->root, (int)hub->prefix_n - 1,
                           listing->prefix, name[0] != '\0' ? "/" : "", name);
    if (n >= (int)sizeof path || remora_stat(cli->remora, &cli->view, path, &entry) != 0)
        return false;
    remora_entry_free(&entry);
    return true;
}

/* The manifest lists only what the snapshot will have, because an offline client refuses a snapshot that lacks a listed file. */
static void add_to_manifest(struct hub_source *hub, const struct hub_entry *entry)
{
    if (import_words_select(hub->source.words, entry->path, false) ||
        (hub->has_snapshot && is_in_snapshot(hub, entry->path)))
        hub_manifest_add(&hub->manifest, entry);
    else
        hub->is_partial = true;
}

static int offer_hub_entry(void *context, const struct hub_entry *entry)
{
    struct hub_source *hub = context;
    const struct import_offer offer = {
        .name = entry->path, .kind = IMPORT_RANGES, .size = entry->size, .version = entry->checksum};
    if (entry->is_directory)
        return 0;
    if (hub->source.words->is_hub_cache)
        add_to_manifest(hub, entry);
    return import_listing_offer(hub->listing, &offer);
}

static int list_tree(struct hub_source *hub)
{
    struct import_request request = {0};
    const struct http_response *response = &request.download.http.response;
    unsigned pages = 0;
    int code;
    hub_repo_tree_url(&request.download.url, hub->source.endpoint, &hub->repo, hub->pinned.commit);
    do {
        code = fetch_document(hub, &request);
        if (code != 0)
            break;
        code = hub_answer_tree(response->body.data, response->body.size, offer_hub_entry, hub);
        if (code < 0 || ++pages > PAGES_MAX)
            code = fail_malformed(&hub->source);
    } while (code == 0 && hub_answer_next_page(response, &request.download.url));
    import_source_release_download(&request);
    return code;
}

/* A part of a branch gets no manifest, because clients need none, and online they would download only the listed files. */
static int add_ref_and_manifest(struct hub_source *hub)
{
    const bool is_pinned = strcmp(hub->revision, hub->pinned.commit) == 0;
    char path[sizeof IMPORT_REFS "/" + sizeof hub->revision];
    int code = hub->manifest.failed ? cli_no_memory() : 0;
    if (code == 0 && !is_pinned) {
        snprintf(path, sizeof path, IMPORT_REFS "/%s", hub->revision);
        code = import_listing_add_literal(hub->listing, path, hub->pinned.commit);
    }
    if (code == 0 && (is_pinned || !hub->is_partial)) {
        snprintf(path, sizeof path, HUB_MANIFESTS "/%s.json", hub->pinned.commit);
        code = import_listing_add_literal(hub->listing, path, http_format_text(&hub->manifest));
    }
    return code;
}

static int list_hub(struct import_source *source, struct import_listing *listing)
{
    struct hub_source *hub = (struct hub_source *)source;
    const bool is_cache = source->words->is_hub_cache;
    int code = import_listing_set_root(listing, is_cache ? hub->repo.folder : "");
    if (code != 0 || (code = pin_revision(hub)) != 0)
        return code;
    if (is_cache)
        hub->prefix_n = (size_t)snprintf(listing->prefix, sizeof listing->prefix, IMPORT_SNAPSHOTS "/%s/",
                                         hub->pinned.commit);
    snprintf(listing->blobs, sizeof listing->blobs, "%.*s/blobs",
             (int)(sizeof listing->blobs - sizeof "/blobs"), is_cache ? listing->root : hub->repo.folder);
    hub->listing = listing;
    hub->has_snapshot = is_cache && is_in_snapshot(hub, "");
    code = list_tree(hub);
    return code == 0 && is_cache && listing->n > 0 ? add_ref_and_manifest(hub) : code;
}

const struct import_source_type IMPORT_SOURCE_HUB = {
    .size = sizeof(struct hub_source),
    .connections = 32,
    .init = init_hub,
    .close = close_hub,
    .list = list_hub,
    .start = start_hub_request,
    .finish = finish_hub_request,
    .release = import_source_release_download,
};
