#include "services/mirror/body.h"

#include "platform/download/checksum.h"
#include "platform/process/log.h"
#include "platform/process/loop.h"
#include "services/mirror/fetch.h"
#include "services/mirror/pieces.h"

#include <stdlib.h>

#define FIRST_BYTE_MS 7000 /* Then the client is told to retry, before it times out. */
#define TRICKLE_MS    2000
#define HELD_BACK     1024 /* bytes, which last for half an hour */
#define PIECE_MS      3000
#define PIECE_POLL_MS 50
#define ENSURE_MS     500
#define SILENCE_MS    60000 /* without anything to trickle */

struct mirror_body {
    struct mirror_session session;
    struct mirror_file file;
    const char *authorization;
    uint64_t first, at, end;
    struct mirror_path source; /* the complete file; empty while the pieces are read */
    struct mirror_pieces pieces;
    struct download_checksum digest; /* of a whole file */
    uint64_t seen;                   /* mirror->changes at the last reload */
    uint64_t ensure_ms;              /* when to check again that the file is being fetched */
    enum mirror_fetch_role role;
    bool is_open_ended;
    struct mirror_failure failure;
};

static bool is_whole(const struct mirror_body *body)
{
    return body->first == 0 && body->end == body->file.size;
}

static bool has_source(const struct mirror_body *body)
{
    return body->source.text[0] != '\0';
}

/* Whether the view has all that the response needs. */
static bool is_settled(const struct mirror_body *body)
{
    return has_source(body) || (is_whole(body) && body->pieces.end == body->end);
}

static bool is_marked(struct mirror_body *body, const char *directory)
{
    const struct mirror_path mark = mirror_layout_path("%s/%s", directory, body->file.checksum);
    return mirror_session_stat(&body->session, mark.text, &(struct mirror_stat){0}) != REPLICA_E_NOTFOUND;
}

/* A file that a user has put or imported is used until a response finds it wrong. */
static bool use_users_file(struct mirror_body *body, struct mirror_path path)
{
    struct remora_entry entry;
    if (remora_resolve(body->session.remora, &body->session.view, path.text, &entry) != 0)
        return false;
    if (entry.kind == REMORA_FILE && entry.size == body->file.size && !is_marked(body, MIRROR_WRONG))
        body->source = path;
    remora_entry_free(&entry);
    return has_source(body);
}

static bool find_data(struct mirror_body *body)
{
    struct mirror_session *session = &body->session;
    const struct mirror_file *file = &body->file;
    body->seen = session->mirror->changes;
    if (!mirror_session_check(session, mirror_session_reload(session, REMORA_RELOAD_LOCAL), &body->failure))
        return false;
    if (body->first > 0 && body->end == file->size &&
        (is_marked(body, MIRROR_WRONG) || (body->is_open_ended && is_marked(body, MIRROR_UNVERIFIED))))
        return mirror_failure_set(
            &body->failure, 409,
            "an earlier response for %s may have had wrong bytes, so it cannot be resumed; "
            "delete the partial file, or pass force_download=True",
            file->path);
    if (mirror_fetch_has_blob(session, file)) {
        body->source = mirror_layout_blob(file);
        return true;
    }
    if (!mirror_session_check(session, mirror_pieces_scan(&body->pieces), &body->failure))
        return false;
    if (body->pieces.end == 0 && !use_users_file(body, mirror_layout_link(file)))
        use_users_file(body, mirror_layout_blob(file));
    return true;
}

/* The bytes that can be sent now, if that many of the unverified ones are held back. */
static uint64_t count_ready(const struct mirror_body *body, uint64_t held_back)
{
    if (is_settled(body))
        return body->end - body->at;
    if (body->end < body->file.size || body->pieces.end <= body->at + held_back)
        return 0;
    return body->pieces.end - held_back - body->at;
}

static bool ensure_fetch(struct mirror_body *body, struct mirror_failure *ret_failure)
{
    if (node_now_ms() < body->ensure_ms)
        return true;
    body->ensure_ms = node_now_ms() + ENSURE_MS;
    return mirror_fetch_ensure(&body->session, &body->file, body->authorization, &body->role, ret_failure);
}

/* Waits until count_ready is not 0, or for wait_ms. False: a failure. */
static bool await_data(struct mirror_body *body, uint64_t held_back, uint32_t wait_ms)
{
    const uint64_t until_ms = node_now_ms() + wait_ms;
    while (count_ready(body, held_back) == 0 && node_now_ms() < until_ms) {
        const bool is_coming = ensure_fetch(body, &body->failure);
        mirror_await_change(body->session.mirror, body->seen, MIRROR_POLL_MS);
        if (!find_data(body) || (!is_coming && !is_settled(body)))
            return false;
    }
    return true;
}

static bool fail_as_pending(struct mirror_body *body)
{
    mirror_failure_set(&body->failure, 429, "the cluster is still downloading %s; try again",
                       body->file.path);
    body->failure.is_pending = true;
    return false;
}

static bool prepare_body(struct mirror_body *body)
{
    struct mirror_failure ignored;
    body->session.hashes = is_whole(body);
    if (is_whole(body) && download_checksum_init(&body->digest, body->file.checksum, body->file.size) != 0)
        return mirror_failure_no_memory(&body->failure);
    if (!find_data(body))
        return false;
    if (!is_settled(body))
        return await_data(body, 1, FIRST_BYTE_MS) && (count_ready(body, 1) > 0 || fail_as_pending(body));
    /* The fetch completes the layout: it links a blob that another commit shares, or assembles abandoned pieces. */
    if (!mirror_session_has(&body->session, mirror_layout_link(&body->file).text))
        ensure_fetch(body, &ignored);
    return body->session.has_view ||
           mirror_session_check(&body->session, REPLICA_E_UNAVAILABLE, &body->failure);
}

struct mirror_body *mirror_body_open(struct mirror *mirror, const struct mirror_file *file,
                                     const char *authorization, struct mirror_range range,
                                     struct mirror_failure *ret_failure)
{
    struct mirror_body *body = malloc(sizeof *body);
    if (body == NULL) {
        mirror_failure_no_memory(ret_failure);
        return NULL;
    }
    *body = (struct mirror_body){.session.mirror = mirror,
                                 .file = *file,
                                 .authorization = authorization,
                                 .first = range.first,
                                 .at = range.first,
                                 .end = range.end,
                                 .is_open_ended = range.is_open_ended,
                                 .pieces = {.session = &body->session,
                                            .file = &body->file,
                                            .at = range.end == file->size ? range.first : UINT64_MAX}};
    if (!prepare_body(body)) {
        *ret_failure = body->failure;
        mirror_body_destroy(&body);
    }
    return body;
}

/* Pieces spread fastest if all nodes fetch them whole and at the same time. So new pieces are prefetched at once, and a read
 * gives the prefetch some time before it asks for single chunks. */
static bool await_piece(struct mirror_body *body)
{
    struct mirror *mirror = body->session.mirror;
    const uint64_t until_ms = node_now_ms() + (mirror->has_cache_group ? 0 : PIECE_MS);
    do {
        if (!is_settled(body) && body->pieces.ahead_n < MIRROR_PIECES_AHEAD &&
            body->seen != mirror->changes && !find_data(body))
            return false;
        if (has_source(body) || !mirror_pieces_is_arriving(&body->pieces))
            return true;
    } while (node_now_ms() < until_ms && mirror_sleep(mirror, PIECE_POLL_MS));
    return true;
}

/* Returns how many bytes to send next; 0 after a failure. */
static uint64_t await_next(struct mirror_body *body)
{
    if (!await_data(body, HELD_BACK, TRICKLE_MS) || !await_piece(body))
        return 0;
    if (count_ready(body, HELD_BACK) > 0)
        return count_ready(body, HELD_BACK);
    return await_data(body, 1, SILENCE_MS) &&
           (count_ready(body, 1) > 0 ||
            mirror_failure_set(&body->failure, 504, "the download of %s is stalled", body->file.path));
}

static int read_next(struct mirror_body *body, void *data, size_t *n)
{
    if (has_source(body))
        return mirror_session_stream(&body->session, body->source.text, body->at, data, *n);
    return mirror_pieces_read(&body->pieces, data, n);
}

/* The mark is committed before the client can resume. Damage on this disk is repaired. A blob that a user has edited is
 * removed, and is then fetched again. */
static bool reject_data(struct mirror_body *body)
{
    struct mirror_session session = {.mirror = body->session.mirror, .writes = true};
    if (has_source(body) && mirror_session_reload(&session, REMORA_RELOAD_QUORUM) == 0) {
        bool is_damaged = true;
        remora_verify(session.remora, &session.view, body->source.text, &is_damaged);
        if (!is_damaged && body->pieces.end == 0 && mirror_fetch_has_blob(&body->session, &body->file))
            remora_remove(session.remora, &session.view, body->source.text, false);
        mirror_session_touch(&session, MIRROR_WRONG, body->file.checksum);
        mirror_session_commit(&session);
    }
    mirror_session_close(&session);
    return mirror_fetch_mismatch(session.mirror, &body->file, &body->failure);
}

/* No node has the blob's data any more, so the next request has to download it again. */
static void forget_lost_blob(struct mirror_body *body)
{
    struct mirror_session session = {.mirror = body->session.mirror, .writes = true};
    if (mirror_session_reload(&session, REMORA_RELOAD_QUORUM) == 0 &&
        mirror_fetch_has_blob(&session, &body->file) &&
        remora_remove(session.remora, &session.view, mirror_layout_blob(&body->file).text, false) == 0)
        mirror_session_commit(&session);
    mirror_session_close(&session);
}

static bool produce_bytes(struct mirror_body *body, void *data, size_t *n)
{
    const uint64_t ready = await_next(body);
    int rv;
    if (ready == 0)
        return false;
    *n = *n < ready ? *n : ready;
    rv = read_next(body, data, n);
    /* The pieces expire under a slow client once the blob has replaced them. */
    if (rv != 0 && !has_source(body)) {
        if (!find_data(body))
            return false;
        if (!has_source(body))
            return mirror_failure_set(&body->failure, 502, "the downloaded part of %s is gone: %s",
                                      body->file.path, replica_error_text(rv));
        rv = read_next(body, data, n);
    }
    if (rv == REPLICA_E_ABSENT)
        forget_lost_blob(body);
    if (!mirror_session_check(&body->session, rv, &body->failure))
        return false;
    body->at += *n;
    if (!is_whole(body))
        return true;
    download_checksum_update(&body->digest, data, *n);
    return body->at < body->end || download_checksum_matches(&body->digest) || reject_data(body);
}

size_t mirror_body_read(struct mirror_body *body, void *data, size_t n)
{
    struct mirror *mirror = body->session.mirror;
    if (produce_bytes(body, data, &n)) {
        mirror->counters.sent_bytes += n;
        return n;
    }
    mirror->counters.errors++;
    node_log(NODE_LOG_WARNING, "hub_aborted", "repository=%s checksum=%s text=\"%s\"", body->file.repo.name,
             body->file.checksum, body->failure.text);
    return 0;
}

void mirror_body_destroy(struct mirror_body **body)
{
    if (*body == NULL)
        return;
    mirror_session_close(&(*body)->session);
    download_checksum_close(&(*body)->digest);
    free(*body);
    *body = NULL;
}
