#include "services/mirror/fetch.h"

#include "platform/download/checksum.h"
#include "platform/process/log.h"
#include "services/mirror/claim.h"
#include "services/mirror/imported.h"
#include "services/mirror/intake.h"
#include "services/mirror/listing.h"
#include "services/mirror/pieces.h"
#include "services/mirror/refs.h"
#include "services/mirror/space.h"
#include "services/mirror/usage.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define SLOW_COMMIT_MS 500
#define SPREAD_COMMITS 4 /* A piece reaches all nodes in the time of so many commits. */
#define SPREAD_MS_MAX  20000
#define LARGE_BYTES    ((uint64_t)8 << 20) /* A smaller file is not worth a pause of YIELD_MS. */
#define YIELD_MS       300                 /* The nodes of a job ask within about this time. */

/* A view with at most one piece that has been put and is not committed yet. */
struct stage {
    struct mirror_session session;
    uint64_t bytes;
};

struct fetch {
    struct mirror *mirror;
    struct mirror_thread *thread;
    struct mirror_claim *claim;
    struct mirror_file file;
    struct mirror_document *listing; /* of the file's commit, or NULL */
    char authorization[MIRROR_AUTHORIZATION_MAX + 1];
    struct mirror_session session;
    struct download_checksum digest;
    struct replica_buffer data;        /* the current piece */
    uint64_t commit_ms, commit_ms_max; /* of the last piece, and of the slowest */
    uint64_t committed;                /* bytes in pieces */
    struct mirror_failure failure;
};

bool mirror_fetch_has_blob(struct mirror_session *session, const struct mirror_file *file)
{
    struct mirror_stat stat;
    return mirror_session_stat(session, mirror_layout_blob(file).text, &stat) == 0 && stat.is_own &&
           stat.size == file->size;
}

bool mirror_fetch_mismatch(struct mirror *mirror, const struct mirror_file *file,
                           struct mirror_failure *ret_failure)
{
    mirror->counters.mismatches++;
    return mirror_failure_set(
        ret_failure, 502, "the data of %s does not match the Hub's checksum; download it again", file->path);
}

static bool succeeds(struct fetch *fetch, int code)
{
    return mirror_session_check(&fetch->session, code, &fetch->failure);
}

static bool make_space_for_rest(struct fetch *fetch)
{
    const struct mirror_need need = {&fetch->file.repo, fetch->file.size - fetch->committed,
                                     fetch->file.commit, fetch->listing ? &fetch->listing->tree : NULL};
    return mirror_space_make(&fetch->session, &need, &fetch->failure);
}

static bool commit_piece(struct fetch *fetch, struct stage *stage)
{
    const uint64_t began_ms = node_now_ms();
    int rv;
    if (stage->bytes == 0)
        return true;
    rv = mirror_session_commit(&stage->session);
    fetch->commit_ms = node_now_ms() - began_ms;
    fetch->commit_ms_max = MAX(fetch->commit_ms_max, fetch->commit_ms);
    fetch->committed += stage->bytes;
    stage->bytes = 0;
    return mirror_session_check(&stage->session, rv, &fetch->failure);
}

/* The voters begin to fetch a piece when it is put. While commits are slow, the next piece is therefore put before the
 * previous one is committed. A small piece does not wait, because it shows that the Hub is slower still. */
static bool publish_piece(struct fetch *fetch, struct stage *stage, struct stage *previous)
{
    const uint64_t offset = fetch->committed + previous->bytes;
    int rv = mirror_session_reload(&stage->session, REMORA_RELOAD_LOCAL);
    if (rv == 0)
        rv = mirror_pieces_put(&stage->session, &fetch->file, offset, &fetch->data);
    stage->bytes = fetch->data.size;
    if (!mirror_session_check(&stage->session, rv, &fetch->failure) || !commit_piece(fetch, previous))
        return false;
    return (fetch->commit_ms > SLOW_COMMIT_MS && stage->bytes > CLIENT_DATA_MAX &&
            offset + stage->bytes < fetch->file.size) ||
           commit_piece(fetch, stage);
}

/* A file that arrives as a single piece stays in fetch->data. */
static bool download_rest(struct fetch *fetch)
{
    const struct stage empty = {.session = {.mirror = fetch->mirror, .writes = true}};
    struct stage stages[2] = {empty, empty};
    struct mirror_intake intake;
    bool ok = mirror_intake_start(&intake, fetch->mirror, &fetch->file, fetch->authorization,
                                  fetch->committed, &fetch->failure);
    for (size_t i = 0; ok && fetch->committed < fetch->file.size; i = 1 - i) {
        ok = mirror_intake_next(&intake, &fetch->data, &fetch->failure) &&
             !mirror_claim_is_lost(fetch->claim) && make_space_for_rest(fetch);
        if (!ok || fetch->data.size == fetch->file.size)
            break;
        ok = publish_piece(fetch, &stages[i], &stages[1 - i]);
    }
    mirror_intake_close(&intake);
    mirror_session_close(&stages[0].session);
    mirror_session_close(&stages[1].session);
    return ok;
}

static bool store_single_piece(struct fetch *fetch)
{
    download_checksum_update(&fetch->digest, fetch->data.data, fetch->data.size);
    if (!download_checksum_matches(&fetch->digest))
        return mirror_fetch_mismatch(fetch->mirror, &fetch->file, &fetch->failure);
    return succeeds(fetch, mirror_session_put(&fetch->session, mirror_layout_blob(&fetch->file).text,
                                              fetch->data.data, fetch->data.size, node_wall_ms()));
}

/* The checksum covers what the volume has, and therefore what clients have read. */
static int concatenate(struct fetch *fetch, struct mirror_pieces *pieces, const char *path)
{
    struct mirror_session *session = &fetch->session;
    uint8_t *block = malloc(CLIENT_DATA_MAX);
    int rv =
        block ? mirror_pieces_scan(pieces) : client_fail(session->remora, REPLICA_E_NOMEM, "out of memory");
    if (rv == 0)
        rv = mirror_session_put(session, path, NULL, 0, node_wall_ms());
    while (rv == 0 && pieces->at < pieces->end) {
        size_t n = CLIENT_DATA_MAX;
        rv = mirror_pieces_read(pieces, block, &n);
        if (rv != 0)
            break;
        download_checksum_update(&fetch->digest, block, n);
        rv = remora_write(session->remora, &session->view, path, pieces->at - n, block, n, false);
    }
    free(block);
    return rv;
}

static bool assemble_pieces(struct fetch *fetch)
{
    struct mirror_session *session = &fetch->session;
    const struct mirror_file *file = &fetch->file;
    const struct mirror_path partial = mirror_layout_partial(file),
                             whole = mirror_layout_path("%s.whole", partial.text);
    struct mirror_pieces pieces = {.session = session, .file = file};
    int rv = concatenate(fetch, &pieces, whole.text);
    const bool matches = download_checksum_matches(&fetch->digest);
    if (rv == 0 && matches)
        rv = remora_mkdir(session->remora, &session->view,
                          mirror_layout_path("%s/blobs", file->repo.folder).text, 0755, true);
    if (rv == 0)
        rv = matches
                 ? remora_rename(session->remora, &session->view, whole.text, mirror_layout_blob(file).text)
                 : remora_remove(session->remora, &session->view, whole.text, false);
    if (rv == 0)
        rv = remora_remove(session->remora, &session->view, partial.text, true);
    if (rv == 0 && (!matches || pieces.overlap))
        rv = mirror_session_touch(
            session, matches || pieces.at < file->size ? MIRROR_UNVERIFIED : MIRROR_WRONG, file->checksum);
    if (rv == 0 && !matches)
        rv = mirror_session_commit(session);
    return succeeds(fetch, rv) && (matches || mirror_fetch_mismatch(fetch->mirror, file, &fetch->failure));
}

/* Leaves the verified blob in the view. */
static bool produce_blob(struct fetch *fetch)
{
    struct mirror_pieces found = {.session = &fetch->session, .file = &fetch->file, .at = UINT64_MAX};
    const struct mirror_path blob = mirror_layout_blob(&fetch->file);
    const struct mirror_path imported = mirror_imported_find(&fetch->session, &fetch->file);
    struct mirror_stat stat;
    if (mirror_session_stat(&fetch->session, blob.text, &stat) == 0 && !stat.is_own)
        return mirror_failure_set(&fetch->failure, 500,
                                  "a user has written %s in Remora volume %s, and the endpoint cannot vouch "
                                  "for it; remove that file",
                                  blob.text, fetch->mirror->config->volume);
    if (download_checksum_init(&fetch->digest, fetch->file.checksum, fetch->file.size) != 0)
        return mirror_failure_no_memory(&fetch->failure);
    if (!succeeds(fetch, mirror_pieces_scan(&found)))
        return false;
    fetch->committed = found.end;
    if (found.end == 0 && imported.text[0] != '\0')
        return make_space_for_rest(fetch) &&
               succeeds(fetch, mirror_session_copy(&fetch->session, imported.text, blob.text));
    /* The commit makes the repository evictable before it has any pieces. */
    if (!make_space_for_rest(fetch) || !succeeds(fetch, mirror_session_commit(&fetch->session)) ||
        (fetch->committed < fetch->file.size && !download_rest(fetch)))
        return false;
    if (fetch->committed == 0)
        return store_single_piece(fetch);
    replica_buffer_close(&fetch->data);
    /* Sending the blob to the voters now would slow down the last pieces on their way to the clients. If the pieces are gone
 * afterwards, a second owner of the lease has dealt with them. */
    return mirror_sleep(fetch->mirror, (uint32_t)MIN(SPREAD_COMMITS * fetch->commit_ms_max, SPREAD_MS_MAX)) &&
           succeeds(fetch, mirror_session_reload(&fetch->session, REMORA_RELOAD_QUORUM)) &&
           mirror_session_has(&fetch->session, mirror_layout_partial(&fetch->file).text) &&
           assemble_pieces(fetch);
}

static bool fetch_file(struct fetch *fetch)
{
    struct mirror_session *session = &fetch->session;
    const struct mirror_file *file = &fetch->file;
    const struct mirror_path link = mirror_layout_link(file);
    bool is_new;
    fetch->listing = mirror_listing_find(fetch->mirror, &file->repo, file->commit);
    if (!succeeds(fetch, mirror_session_reload(session, REMORA_RELOAD_QUORUM)))
        return false;
    is_new = !mirror_fetch_has_blob(session, file);
    if (is_new ? !produce_blob(fetch)
               : !mirror_space_make(session, &(struct mirror_need){.repo = &file->repo}, &fetch->failure))
        return false;
    /* Only mounts need the link, so a user's file in its way is no failure. */
    if (!mirror_session_has(session, link.text))
        mirror_session_put_link(session, link.text, mirror_layout_link_target(file).text);
    if (!succeeds(fetch, mirror_session_commit(session)))
        return false;
    mirror_refs_update(fetch->mirror, &file->repo, file->commit);
    if (is_new)
        node_log(NODE_LOG_INFO, "hub_fetched", "repository=%s checksum=%s bytes=%" PRIu64, file->repo.name,
                 file->checksum, file->size);
    return true;
}

static void free_fetch(struct fetch *fetch)
{
    mirror_session_close(&fetch->session);
    mirror_claim_release(&fetch->claim, &fetch->failure);
    download_checksum_close(&fetch->digest);
    mirror_cache_release(&fetch->listing);
    replica_buffer_close(&fetch->data);
    explicit_bzero(fetch->authorization, sizeof fetch->authorization);
    free(fetch);
}

static void *run_fetch(void *context)
{
    struct fetch *fetch = context;
    struct mirror_thread *thread = fetch->thread;
    struct mirror_usage *usage = mirror_usage_begin(fetch->mirror, &fetch->file.repo);
    if (!fetch_file(fetch) && fetch->failure.status != 0 && !fetch->mirror->is_stopping)
        node_log(NODE_LOG_WARNING, "hub_fetch_failed", "repository=%s checksum=%s text=\"%s\"",
                 fetch->file.repo.name, fetch->file.checksum, fetch->failure.text);
    mirror_usage_end(fetch->mirror, &usage);
    free_fetch(fetch);
    thread->is_busy = false;
    return NULL;
}

static struct mirror_thread *reserve_thread(struct mirror *mirror)
{
    for (size_t i = 0; i < MIRROR_FETCHES_MAX; i++)
        if (!atomic_exchange(&mirror->fetchers[i].is_busy, true))
            return &mirror->fetchers[i];
    return NULL;
}

/* Takes the claim, unless it returns false. */
static bool start_fetch(struct fetch settings, const char *authorization)
{
    struct fetch *fetch = malloc(sizeof *fetch);
    int rv;
    if (fetch == NULL)
        return false;
    *fetch = settings;
    fetch->session = (struct mirror_session){.mirror = settings.mirror, .writes = true, .hashes = true};
    snprintf(fetch->authorization, sizeof fetch->authorization, "%s", authorization);
    pthread_mutex_lock(
        &settings.mirror->lock); /* The thread must not free its slot before the slot names it. */
    rv = mirror_spawn(settings.thread, "hub-fetch", run_fetch, fetch);
    pthread_mutex_unlock(&settings.mirror->lock);
    if (rv != 0)
        free(fetch);
    return rv == 0;
}

/* Only a failure of the Hub is final for everybody. A full disk or a refused token concerns the request that started the
 * fetch, so each waiter tries once itself. */
static bool claim_file(struct mirror_session *session, struct fetch *fetch, enum mirror_fetch_role role,
                       struct mirror_failure *ret_failure)
{
    const struct mirror_path path = mirror_layout_blob(&fetch->file);
    struct mirror_claim **claim = fetch->thread ? &fetch->claim : NULL;
    enum mirror_claim_state state =
        mirror_claim_try(session, path.text, role != MIRROR_FETCH_NEW, claim, ret_failure);
    if (state == MIRROR_CLAIM_FAILED && role == MIRROR_FETCH_WAITER && ret_failure->status != 502)
        state = mirror_claim_try(session, path.text, false, claim, ret_failure);
    return state == MIRROR_CLAIM_GRANTED || state == MIRROR_CLAIM_HELD;
}

/* A shard spreads fastest from a node whose link is free. So nodes that fetch another file wait before they claim it, and storage
 * nodes, which all others read from, wait longer. */
static void yield_to_others(const struct fetch *fetch)
{
    struct mirror *mirror = fetch->mirror;
    const uint32_t rank = mirror->is_storage_node ? 2 : fetch->thread != &mirror->fetchers[0];
    if (rank > 0)
        mirror_sleep(mirror, rank * YIELD_MS + randombytes_uniform(YIELD_MS));
}

bool mirror_fetch_ensure(struct mirror_session *session, const struct mirror_file *file,
                         const char *authorization, enum mirror_fetch_role *role,
                         struct mirror_failure *ret_failure)
{
    struct fetch fetch = {
        .mirror = session->mirror, .thread = reserve_thread(session->mirror), .file = *file};
    bool ok;
    if (*role == MIRROR_FETCH_NEW && file->size >= LARGE_BYTES)
        yield_to_others(&fetch);
    ok = claim_file(session, &fetch, *role, ret_failure);
    if (fetch.thread == NULL)
        return ok;
    if (fetch.claim != NULL && start_fetch(fetch, authorization)) {
        *role = MIRROR_FETCH_STARTER;
        return true;
    }
    if (fetch.claim != NULL)
        ok = mirror_failure_no_memory(ret_failure);
    if (*role == MIRROR_FETCH_NEW)
        *role = MIRROR_FETCH_WAITER;
    mirror_claim_release(&fetch.claim, NULL);
    fetch.thread->is_busy = false;
    return ok;
}
