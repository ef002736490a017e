#include "backends/origin/lister.h"

#include "backends/origin/client.h"
#include "backends/origin/object.h"
#include "backends/origin/sample.h"
#include "gossip/origin_name.h"
#include "platform/config/glob.h"
#include "platform/http/format.h"
#include "platform/process/log.h"
#include "platform/process/thread.h"
#include "replica/origin_scope.h"

#include <sodium.h>
#include <stdio.h>

#define KEYS_MAX     50000000 /* including those that are not selected: 50,000 requests, or about two hours */
#define RETRY_MS     60000    /* A failed or throttled request is retried for this long. */
#define SKIPS_LOGGED 100
#define KEY_SHOWN    200

struct session {
    struct node_origin_lister *lister;
    struct origin_client *client;
    struct downloader downloader;
    struct origin_listing listing;
    struct node_origin_sample sample;
    struct node_glob_rule rules[GOSSIP_ORIGIN_INCLUDE_MAX / 2 + 1];
    size_t rules_n;
    char selected[GOSSIP_ORIGIN_INCLUDE_MAX + 1]; /* the only name that the patterns select, or "" */
};

/* A key may have any bytes, so all but plain ASCII are percent-encoded. */
static void report_skipped(void *context, const char *key, const char *reason)
{
    struct node_origin_lister *lister = context;
    struct replica_buffer shown = {0};
    if (lister->plan.counts.skipped > SKIPS_LOGGED)
        return;
    const size_t n = strlen(lister->text), room = sizeof lister->text - n;
    for (const uint8_t *at = (const uint8_t *)key; *at != '\0'; at++)
        http_format(&shown, *at < ' ' || *at > '~' || *at == '"' || *at == '\\' ? "%%%02X" : "%c", *at);
    node_log(NODE_LOG_WARNING, "origin_skipped", "origin=\"%s\" key=\"%s\" text=\"the key %s\"",
             lister->origin.url, http_format_text(&shown), reason);
    if ((size_t)snprintf(lister->text + n, room, "\"%.*s\" %s\n", KEY_SHOWN, http_format_text(&shown),
                         reason) >= room)
        lister->text[n] = '\0';
    replica_buffer_close(&shown);
}

static int add_key(void *context, const struct replica_origin_key *key)
{
    struct session *session = context;
    struct node_origin_lister *lister = session->lister;

    lister->has_answered = true;
    if (!replica_origin_scope_covers(lister->plan.scope, key->key) ||
        !replica_origin_scope_covers(session->selected, key->key))
        return 0;
    if (++lister->keys > KEYS_MAX) {
        s3_error_set(&session->listing.error, S3_E_OTHER,
                     "the origin has more than %d keys; use a longer prefix", KEYS_MAX);
        return REPLICA_E_TOOBIG;
    }
    if (!node_glob_includes(session->rules, session->rules_n, key->key, key->version == NULL))
        return 0;

    if (lister->is_first)
        node_origin_sample_offer(&session->sample, key, lister->plan.revision);
    if (lister->take != NULL)
        return lister->take(lister, key);

    const int rv = replica_origin_plan_add(&lister->plan, key);
    if (rv == REPLICA_E_TOOBIG)
        s3_error_set(&session->listing.error, S3_E_OTHER,
                     "the origin has more than %d files and directories, or %zu MiB of names; use a longer "
                     "prefix, or create a volume with --include and mount it by name",
                     REPLICA_ORIGIN_NAMES_MAX, REPLICA_ORIGIN_TEXT_BYTES_MAX >> 20);
    return rv;
}

static void skip_key(void *context, const char *key, const char *reason)
{
    const struct session *session = context;

    session->lister->plan.counts.skipped++;
    report_skipped(session->lister, key, reason);
}

static int pin_revision(struct session *session)
{
    struct node_origin_lister *lister = session->lister;

    const int rv = session->client->type->pin(session->client, &session->listing);
    if (rv != 0)
        return rv;

    strcpy(lister->plan.revision, session->listing.revision);
    lister->plan.scope[0] = '\0'; /* A volume shows one commit. */
    lister->has_answered = true;
    lister->is_unchanged = strcmp(lister->plan.revision, lister->known_revision) == 0;
    return 0;
}

static int test_reading(struct session *session)
{
    struct node_origin_lister *lister = session->lister;
    struct s3_error *error = &session->listing.error;

    const int rv = node_origin_sample_test(&session->sample, session->client, &session->downloader, error);
    if (rv == 0 && error->cause != S3_OK)
        node_log(NODE_LOG_WARNING, "origin_unreadable", "origin=\"%s\" text=\"%s\"", lister->origin.url,
                 error->message);
    return rv;
}

/* A volume with an interval may wait for an upload. */
static bool names_object(struct session *session, int code)
{
    const struct node_origin_lister *lister = session->lister;

    if ((!lister->is_first && !lister->is_open) || session->selected[0] != '\0')
        return false;
    if (lister->plan.scope[0] != '\0' || lister->keys > 0 || lister->origin.refresh_ms != 0)
        return false;
    return (code == 0 || code == REPLICA_E_NOTFOUND) &&
           node_origin_object_exists(session->client, &session->downloader);
}

static int list_origin(struct session *session)
{
    const struct origin_type *type = session->client->type;
    const struct http_options options = {.retry_ms = RETRY_MS};

    int rv =
        origin_client_start(session->client, session->downloader.loop, &options, &session->listing.error);
    if (rv == 0 && type->pin != NULL)
        rv = pin_revision(session);
    if (rv != 0 || session->lister->is_unchanged)
        return rv;

    rv = type->list(session->client, &session->listing);
    if (rv == NODE_ORIGIN_LISTER_ENOUGH)
        rv = 0;
    session->lister->is_public = session->listing.is_public;

    if (names_object(session, rv)) {
        s3_error_set(&session->listing.error, S3_E_OTHER,
                     "a volume shows a directory, and not a single object; use the URL of its directory");
        session->lister->is_object = true;

        /* An earlier listing has to become empty, because mounts may follow it. */
        return rv == 0 && !session->lister->is_first ? 0 : REPLICA_E_NOTDIR;
    }
    if (rv != 0)
        return rv;

    session->lister->medium = session->listing.medium;
    return test_reading(session);
}

static bool is_wanted(void *context)
{
    const struct session *session = context;
    struct node_origin_lister *lister = session->lister;

    if (!session->downloader.awaits_login)
        lister->login_since_ms = 0;
    else if (lister->login_since_ms == 0)
        lister->login_since_ms = node_now_ms();

    return !lister->is_cancelled;
}

static int open_session(struct session *session, struct gossip_origin *origin)
{
    /* The rest of the directory may be large, and its keys are not for the volume's readers to count. */
    if (gossip_origin_name_selected(origin, session->selected))
        session->listing.scope = session->selected;
    else
        session->selected[0] = '\0';

    for (char *rest = origin->include, *line; (line = strsep(&rest, "\n")) != NULL;)
        if (line[0] != '\0' && !node_glob_parse_rule(line, &session->rules[session->rules_n++]))
            return REPLICA_E_NOMEM;
    const int rv = node_origin_client_new(origin, &session->client, &session->listing.error);
    return rv != 0 ? rv : download_init_downloader(&session->downloader);
}

static void explain_listing(const struct session *session)
{
    struct node_origin_lister *lister = session->lister;
    const struct origin_type *type = origin_type_of_kind(lister->origin.kind);
    const char *message = session->listing.error.message;
    const char *advice = "";

    if (type != NULL && type->credential_variable != NULL &&
        strstr(message, type->credential_variable) != NULL)
        advice = "; the node does not see your shell's variables, so restart it with them "
                 "(`remora up --restart`)";
    snprintf(lister->text, sizeof lister->text, "%.890s%s", message, advice);
}

static void *run_lister(void *context)
{
    struct node_origin_lister *lister = context;
    struct session session = {
        .lister = lister,
        .downloader = {.patience_ms = RETRY_MS, .may_wait = is_wanted, .context = &session},
        .listing = {.downloader = &session.downloader,
                    .scope = lister->plan.scope,
                    .wants_top = lister->wants_top,
                    .add = add_key,
                    .skip = skip_key,
                    .context = &session,
                    .medium = lister->medium}};

    lister->code = open_session(&session, &lister->origin);
    if (lister->code == 0)
        lister->code = list_origin(&session);
    if (lister->code != 0 || lister->is_object)
        explain_listing(&session);
    if (lister->code != 0)
        replica_origin_plan_close(&lister->plan);

    origin_client_destroy(&session.client);
    download_close_downloader(&session.downloader);
    for (size_t i = 0; i < session.rules_n; i++)
        free(session.rules[i].text);
    lister->is_done = true;
    return NULL;
}

void node_origin_lister_start(struct node_origin_lister *lister, const struct replica_id *volume,
                              const struct gossip_origin *origin, const char *scope,
                              const char *known_revision)
{
    lister->origin = *origin;
    lister->plan = (struct replica_origin_plan){
        .volume = *volume, .time_ms = node_wall_ms(), .skip = report_skipped, .context = lister};
    snprintf(lister->plan.scope, sizeof lister->plan.scope, "%s", scope);
    snprintf(lister->known_revision, sizeof lister->known_revision, "%s", known_revision);
    randombytes_buf(&lister->plan.seed, sizeof lister->plan.seed);
    lister->has_thread = node_thread_start("lister", run_lister, lister, &lister->thread) == 0;
    if (!lister->has_thread) {
        lister->code = REPLICA_E_NOMEM;
        lister->is_done = true;
    }
}

void node_origin_lister_cancel(struct node_origin_lister *lister)
{
    lister->is_cancelled = true;
}

void node_origin_lister_close(struct node_origin_lister *lister)
{
    node_origin_lister_cancel(lister);
    if (lister->has_thread)
        pthread_join(lister->thread, NULL);
    replica_origin_plan_close(&lister->plan);
}
