#include "services/gateway/snapshot.h"

#include "platform/process/log.h"

#include <sodium.h>
#include <stdio.h>

#define LABEL_START     CLIENT_ATTACHED_LABEL "s3-"
#define LABEL_HASH_SIZE 16
#define LABEL_SIZE      (sizeof LABEL_START + (size_t)2 * LABEL_HASH_SIZE)
#define WARNING_MAX     1023

/* Where the files of a source are. */
struct place {
    char volume[VERSION_WORD_MAX + 1];
    char sub[REPLICA_PATH_MAX + 1];
};

/* A key that is missing or nil reads as "". */
static void read_text(const struct client_result *result, const char *key, char *ret_text, size_t size)
{
    struct replica_pack_reader value;
    const char *text;
    size_t n;

    ret_text[0] = '\0';
    if (client_result_find(result, key, &value) && replica_pack_read_str(&value, size - 1, &text, &n) == 0)
        snprintf(ret_text, size, "%.*s", (int)n, text);
}

/* Finds or creates the URL's volume, and lists that part of the origin again, as a mount does. */
static int open_url(struct gateway_session *session, const char *url, struct place *ret_place)
{
    struct client_result result;
    char warning[WARNING_MAX + 1];

    int rv = gateway_session_call(session, "volume.resolve",
                                  FIELDS(field_text("url", url), field_bool("create", true)), &result, NULL);
    if (rv != 0)
        return rv;
    read_text(&result, "name", ret_place->volume, sizeof ret_place->volume);
    read_text(&result, "path", ret_place->sub, sizeof ret_place->sub);
    client_result_close(&result);

    rv =
        gateway_session_call(session, "volume.refresh",
                             FIELDS(field_text("name", ret_place->volume), field_text("path", ret_place->sub),
                                    field_bool("if_missing", true), field_bool("required", true)),
                             &result, NULL);
    if (rv != 0)
        return rv;
    read_text(&result, "warning", warning, sizeof warning);
    client_result_close(&result);

    if (warning[0] != '\0')
        node_log(NODE_LOG_WARNING, "s3_listing_old", "source=\"%s\" text=\"%s\"", url, warning);
    return 0;
}

/* A node keeps the views of its predecessor for a while. With the same label, it takes the view over and reloads
 * it, so frequent restarts do not pile views up. The label depends on the secret, because another local user
 * who could predict it could open the view first, and then reload or close it. */
static void choose_label(const struct s3_word *word, const char *secret, char ret_label[LABEL_SIZE])
{
    char text[sizeof word->bucket + sizeof word->source], hex[2 * LABEL_HASH_SIZE + 1];
    uint8_t hash[crypto_auth_hmacsha256_BYTES];
    crypto_auth_hmacsha256_state state;

    snprintf(text, sizeof text, "%s=%s", word->bucket, word->source);
    crypto_auth_hmacsha256_init(&state, (const uint8_t *)secret, strlen(secret));
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)text, strlen(text));
    crypto_auth_hmacsha256_final(&state, hash);

    snprintf(ret_label, LABEL_SIZE, LABEL_START "%s", sodium_bin2hex(hex, sizeof hex, hash, LABEL_HASH_SIZE));
}

static int open_view(struct gateway_session *session, const struct s3_word *word,
                     struct remora_view *ret_view)
{
    struct place place = {0};
    char label[LABEL_SIZE];

    if (word->is_url) {
        const int rv = open_url(session, word->source, &place);
        if (rv != 0)
            return rv;
    } else {
        snprintf(place.volume, sizeof place.volume, "%.*s", VERSION_WORD_MAX, word->source);
    }

    /* This call also makes the connection that the next one needs. */
    const int rv = gateway_session_call(session, "node.info", NULL, NULL, NULL);
    if (rv != 0)
        return rv;

    choose_label(word, session->gateway->options.secret, label);
    return remora_view_open(session->remora, place.volume, place.sub, label, REMORA_READ_ONLY, ret_view);
}

static int read_times(struct gateway_session *session, const struct remora_view *view,
                      struct gateway_times *ret_times)
{
    struct client_result result;

    int rv = gateway_session_call(
        session, "view.times",
        FIELDS(CLIENT_VIEW(view), field_bool("local", session->gateway->options.is_local)), &result, NULL);
    if (rv == 0 && gateway_times_read(&result, ret_times) != 0)
        rv = client_result_malformed(session->remora, "view.times");
    client_result_close(&result);
    return rv;
}

/* Opens the view unless there is one. It stays open after a failure to read its times, and its label lets a later call reload it. */
static bool open_snapshot(struct gateway *gateway, struct gateway_opening *opening,
                          const struct s3_word *word, struct remora_view *view,
                          struct gateway_failure *ret_failure)
{
    int rv = 0;

    /* The view ends with the connection that has opened it, so that cannot be a client's. */
    if (opening->keeper == NULL)
        opening->keeper = gateway_session_new(gateway);
    if (opening->keeper == NULL)
        return gateway_failure_no_memory(ret_failure);

    if (replica_is_zero(view->id, sizeof view->id)) {
        opening->owns_view = true;
        rv = open_view(opening->keeper, word, view);
    }
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DELETED)
        return gateway_failure_set(ret_failure, GATEWAY_NO_SUCH_BUCKET, "%s",
                                   remora_error(opening->keeper->remora));

    if (rv == 0)
        rv = read_times(opening->keeper, view, &opening->times);
    if (rv == 0)
        return true;
    gateway_session_fail(opening->keeper, rv, ret_failure);

    /* The tag has moved, and the times of this version are gone. No client has seen it, so the next request opens the new one. */
    if (rv == REPLICA_E_STALE && opening->owns_view)
        memset(view, 0, sizeof *view);
    return false;
}

bool gateway_snapshot_get(struct gateway *gateway, struct gateway_source *source,
                          struct gateway_snapshot *ret_snapshot, struct gateway_failure *ret_failure)
{
    struct gateway_opening *opening = &gateway->openings[source - gateway->options.sources];

    /* A failure can take a whole timeout, so those who have waited for it do not repeat it in turn. */
    pthread_mutex_lock(&gateway->lock);
    const uint64_t failures_n = opening->failures_n;
    while (opening->is_running && opening->failures_n == failures_n)
        pthread_cond_wait(&gateway->opened, &gateway->lock);

    *ret_snapshot = (struct gateway_snapshot){.view = source->view, .times = &opening->times};
    const bool is_done = opening->is_done;
    const bool opens = !is_done && opening->failures_n == failures_n;
    if (opens)
        opening->is_running = true;
    else if (!is_done)
        *ret_failure = opening->failure;
    pthread_mutex_unlock(&gateway->lock);
    if (!opens)
        return is_done;

    const bool is_open = open_snapshot(gateway, opening, &source->word, &ret_snapshot->view, ret_failure);

    pthread_mutex_lock(&gateway->lock);
    source->view = ret_snapshot->view;
    opening->is_done = is_open;
    if (!is_open) {
        opening->failure = *ret_failure;
        opening->failures_n++;
    }
    opening->is_running = false;
    pthread_cond_broadcast(&gateway->opened);
    pthread_mutex_unlock(&gateway->lock);
    return is_open;
}
