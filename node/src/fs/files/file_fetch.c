/* Bringing bytes here that are not.
 *
 * A fetch asks the swarm for the chunks that are missing. It waits while the space for them is taken by what
 * others are reading, and for holders that cannot be reached if its caller says how long. It ends once
 * nothing has come in for too long. A content whose file somebody touched is read through, and so are the unchecked
 * chunks before a descriptor. If that finds damage, the content is fetched like any other that is missing.
 *
 *   ASKING ─bytes are here─▸ done
 *     │ ▴          └─touched, or not fit for a descriptor───▸ VERIFYING ─▸ ASKING
 *     ▾ │
 *    WAITING for space or holders                              └─no space to copy─▸ MAKING_SPACE ─▸ ASKING
 *
 * The read of a program is first offered to the leaves (file_scattered.h).
 *
 * Of a draft only bytes that it rests on can be missing. Who wants a descriptor to it is to
 * have it as it is now: so it is sealed, and made whole. */
#include "fs/files/files_internal.h"

#include "daemon/shell/node.h"
#include "daemon/shell/node_disk_wait.h"
#include "fs/files/file_name.h"
#include "fs/files/file_scattered.h"
#include "gossip/answer.h"
#include "gossip/leaves.h"
#include "gossip/origin_pause.h"
#include "gossip/swarm_report.h"
#include "platform/process/log.h"
#include "replica/contents_buffer.h"
#include "replica/contents_files.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define REFUSED_AGAIN_MS 60000  /* between log lines about reads that found no space … */
#define REFUSED_TOLD_MS  600000 /* … and how long the last one is believed to be news */
#define FAILED_AGAIN_MS  10000  /* between log lines about failed reads of one file … */
#define FAILED_OTHER_MS  100    /* … and of different files */
#define EVICTION_MS      5000   /* Space that takes longer to free is probably in use. */
#define REASON_TEXT      1280
#define LOOK_MS          250  /* between looks at deadlines, and before holders are tried again */
#define PAUSE_LOOK_MS    1000 /* before they are tried again while an origin limits its rate */

/* The bytes that one job checks. Other jobs get their turn in between, so a small read never waits for a huge file. */
#define CHECK_BYTES ((uint64_t)32 << 20)

enum fetch_state {
    FETCH_BEGINNING,
    FETCH_ASKING,
    FETCH_WAITING,
    FETCH_VERIFYING,
    FETCH_SEALING,
    FETCH_MAKING_SPACE
};

struct node_file_fetch {
    struct node_job job; /* VERIFYING, SEALING */
    struct replica_link link;
    struct node_file_fetching *fetching; /* NULL: it was cancelled, and ends when its job does */
    struct node_file *file;
    struct file_version *version;      /* what the file was when this began */
    struct replica_content_id content; /* that has its bytes, or those that a draft has not written */
    bool has_content;
    enum fetch_state state;
    unsigned round; /* of looks, in which it was looked at */
    uint64_t token; /* of the request to the peer; 0: none */
    uint64_t at_ms; /* WAITING: when to look again; MAKING_SPACE: when it is overdue */
    uint64_t progress_ms, present, received;  /* when bytes last came, and how many there were */
    struct replica_space_wait space;          /* WAITING */
    struct replica_space_waiter space_waiter; /* MAKING_SPACE */
    bool unreached;               /* the swarm has given up on the holders, and nothing has come since */
    struct replica_buffer reason; /* of the swarm's last failure, until something has come */
    unsigned damaged;
    _Atomic uint64_t verified; /* bytes */
    atomic_bool gone;          /* cancelled: for the job */
    int code;                  /* of the job */
    struct node_post post;     /* of the beginning */

    struct node_file_scattered *scattered; /* NULL: only chunks will do */
    struct gossip_leaves_read leaves_read;
};

static void go_on(struct node_file_fetch *fetch);

static struct gossip_leaves *leaves_of(const struct node_file_fetch *fetch)
{
    return gossip_leaves_of(gossip_peer_swarm(node_get_peer(fetch->file->files->node)));
}

static void remove_fetch(struct node_file_fetch *fetch)
{
    if (fetch->scattered != NULL)
        gossip_leaves_read_cancel(leaves_of(fetch), &fetch->leaves_read);
    replica_list_remove(&fetch->file->files->fetches, &fetch->link);
    replica_space_queue_cancel(&fetch->space_waiter);
    files_version_release(fetch->version);
    replica_buffer_close(&fetch->reason);
    node_files_release(&fetch->file);
    free(fetch);
}

/* A program that reads or writes through a mount is told ENOSPC, and no more than that. Who wants a
 * descriptor is told why. */
static void log_no_space(const struct node_file_fetch *fetch)
{
    struct node_files *files = fetch->file->files;
    const struct replica_id *id = &fetch->file->origin.volume;
    const struct gossip_peer *peer = node_get_peer(files->node);
    const struct gossip_volume *record = gossip_control_volume(gossip_peer_control(peer), id);
    char path[NODE_FILE_NAME_TEXT], text[NODE_SPACE_TEXT], pins[NODE_SPACE_TEXT];
    uint64_t now_ms = node_now_ms();
    if (fetch->fetching->n == UINT64_MAX)
        return;

    files->unreadable = fetch->content;
    files->is_refusing = true;
    if (files->refused_ms != 0 && now_ms < files->refused_ms + REFUSED_AGAIN_MS)
        return;
    files->refused_ms = now_ms;
    node_file_name_of_content(peer, id, &fetch->content, path);
    node_space_explain(files->node, fetch->content.length, fetch->fetching->n >= fetch->content.length, text,
                       sizeof text);
    node_space_name_pins(files->node, pins, sizeof pins);
    snprintf(files->refused, sizeof files->refused, "no room for %s of volume %s: %s%s%s", path,
             record == NULL ? "" : record->name, text, pins[0] != '\0' ? "; pinned: " : "", pins);
    node_log(NODE_LOG_WARNING, "read_refused", "volume=%s path=\"%s\" text=\"%s\"",
             record == NULL ? "" : record->name, path, files->refused);
}

static const char *explain_absence(const struct node_file_fetch *fetch)
{
    const struct gossip_peer *peer = node_get_peer(fetch->file->files->node);
    switch (gossip_open_files_state(peer, &fetch->file->origin.volume, &fetch->content)) {
    case GOSSIP_OPEN_BROKEN:
        return "`remora volume break-lease` has ended this node's lease on the file, and the storage nodes "
               "have deleted its data; open the file again";
    case GOSSIP_OPEN_REFUSED:
        return "the storage nodes no longer have this version: it was purged, is damaged everywhere, or "
               "expired while this node held no lease on it; reload, and open the file again";
    default:
        return "no peer has the file's data: this version was purged, has expired, or is damaged everywhere";
    }
}

static void explain_failure(const struct node_file_fetch *fetch, int code, char ret_text[REASON_TEXT])
{
    if (fetch->reason.size > 0 || (code != REPLICA_E_ABSENT && code != REPLICA_E_UNAVAILABLE))
        node_request_reason(code, fetch->reason.data, fetch->reason.size, ret_text, REASON_TEXT);
    else if (code == REPLICA_E_ABSENT)
        snprintf(ret_text, REASON_TEXT, "%s", explain_absence(fetch));
    else
        snprintf(ret_text, REASON_TEXT,
                 "no peer with the file's data has answered for %u s; check `remora cluster status`, or "
                 "raise the timeout",
                 (unsigned)((node_now_ms() - fetch->progress_ms) / 1000));
}

/* A program that reads through a mount gets only an errno or SIGBUS, so the log has the cause. */
static void log_failure(const struct node_file_fetch *fetch, int code)
{
    struct node_files *files = fetch->file->files;
    const struct replica_id *id = &fetch->file->origin.volume;
    const struct gossip_peer *peer = node_get_peer(files->node);
    const struct gossip_volume *record = gossip_control_volume(gossip_peer_control(peer), id);
    char path[NODE_FILE_NAME_TEXT], text[REASON_TEXT];
    const uint64_t now_ms = node_now_ms();
    const uint64_t again_ms =
        replica_content_id_equal(&files->failed, &fetch->content) ? FAILED_AGAIN_MS : FAILED_OTHER_MS;
    if (files->failed_ms != 0 && now_ms < files->failed_ms + again_ms)
        return;
    files->failed_ms = now_ms;
    files->failed = fetch->content;
    node_file_name_of_content(peer, id, &fetch->content, path);
    explain_failure(fetch, code, text);
    node_log(NODE_LOG_WARNING, "read_failed", "volume=%s path=\"%s\" text=\"%s\"",
             record == NULL ? "" : record->name, path, text);
}

const char *node_files_refused(const struct node_files *files)
{
    assert(node_loop_is_here(files->loop));
    return files->is_refusing && node_now_ms() < files->refused_ms + REFUSED_TOLD_MS ? files->refused : NULL;
}

/* The chunks [*ret_first, *ret_first + *ret_count) that are wanted; none of a file that ends before. */
static void wanted(const struct node_file_fetching *fetching, uint64_t length, uint32_t *ret_first,
                   uint32_t *ret_count)
{
    uint64_t end = fetching->n > length - fetching->offset ? length : fetching->offset + fetching->n;
    *ret_first = (uint32_t)(fetching->offset / REPLICA_CHUNK_SIZE);
    *ret_count = (uint32_t)((end + REPLICA_CHUNK_SIZE - 1) / REPLICA_CHUNK_SIZE) - *ret_first;
}

/* The hold begins before the chunks arrive, so that the first ones are not evicted for the last. Without
 * memory for it, the caller may find them missing and fetches again. */
static void hold(const struct node_file_fetch *fetch, uint32_t first, uint32_t count)
{
    struct node_file_fetching *fetching = fetch->fetching;
    node_file_fetch_end(fetching);
    (void)replica_contents_hold(fetch->file->files->contents, &fetch->content,
                                (struct replica_range){first, count}, &fetching->hold);
}

void node_file_fetch_end(struct node_file_fetching *fetching)
{
    replica_contents_unhold(&fetching->hold);
}

static void finish(struct node_file_fetch *fetch, int code)
{
    struct node_file_fetching *fetching = fetch->fetching;
    struct replica_buffer reason = fetch->reason;
    const bool is_remote = code == REPLICA_E_ABSENT || code == REPLICA_E_UNAVAILABLE ||
                           code == REPLICA_E_CHANGED || code == REPLICA_E_ORIGIN;
    const bool has_reason = reason.size > 0 && is_remote;
    assert(fetching != NULL && fetching->fetch == fetch);
    if (fetch->has_content && (is_remote || code == REPLICA_E_IO))
        log_failure(fetch, code);
    if (code == REPLICA_E_CHANGED)
        node_files_note_contradiction(fetch->file->files, &fetch->file->origin.volume);
    replica_buffer_init(&fetch->reason);
    if (code != 0 || !fetching->keeps)
        node_file_fetch_end(fetching);
    if (code == REPLICA_E_BUSY)
        code = REPLICA_E_NOSPACE;
    if (code == REPLICA_E_NOSPACE && fetch->has_content)
        log_no_space(fetch);
    if (code == 0 && fetch->has_content &&
        replica_content_id_equal(&fetch->content, &fetch->file->files->unreadable))
        fetch->file->files->is_refusing = false;
    remove_fetch(fetch);
    fetching->fetch = NULL;
    fetching->reason = has_reason ? reason.data : NULL;
    fetching->reason_n = has_reason ? reason.size : 0;
    fetching->done(fetching, code);
    replica_buffer_close(&reason);
}

/* One timer for all fetches: it keeps the earliest. */
static void wake(struct node_files *files, uint64_t at_ms)
{
    if (at_ms >= files->look_at_ms)
        return;
    files->look_at_ms = at_ms;
    node_loop_timer_set(files->timer, at_ms);
}

static void wait(struct node_file_fetch *fetch, enum fetch_state state, uint32_t ms)
{
    fetch->state = state;
    fetch->at_ms = node_now_ms() + ms;
    wake(fetch->file->files, fetch->at_ms);
}

/* Progress */

/* A whole fetch also waits for its turn in the write-behind buffer. */
static uint64_t received_bytes(const struct node_file_fetch *fetch)
{
    struct gossip_swarm_status status;
    gossip_swarm_status(gossip_peer_swarm(node_get_peer(fetch->file->files->node)), &status);
    if (fetch->fetching->n != UINT64_MAX)
        return status.received_bytes;
    return status.received_bytes + replica_contents_buffer_status(fetch->file->files->contents).written;
}

static bool is_origin_paused(const struct node_file_fetch *fetch)
{
    const struct node_file *file = fetch->file;

    return gossip_origin_pause_applies(node_get_peer(file->files->node), &file->origin.volume, node_now_ms());
}

static uint32_t patience_ms(const struct node_file_fetch *fetch)
{
    if (fetch->fetching->timeout_ms > 0)
        return fetch->fetching->timeout_ms;
    return is_origin_paused(fetch) ? GOSSIP_ORIGIN_PAUSE_PATIENCE_MS : NODE_FILES_TIMEOUT_MS;
}

/* Bytes of other contents count as progress as long as this one may only be waiting for its turn. */
static bool has_stalled(struct node_file_fetch *fetch)
{
    uint64_t now_ms = node_now_ms(), received = received_bytes(fetch);
    if (received != fetch->received && !fetch->unreached)
        fetch->progress_ms = now_ms;
    fetch->received = received;

    /* Data that a source could send may be waiting for a disk. */
    if (!fetch->unreached)
        fetch->progress_ms = node_disk_wait_progress_ms(fetch->file->files->node, fetch->progress_ms);
    return now_ms >= fetch->progress_ms + patience_ms(fetch);
}

static void on_present(struct node_file_fetch *fetch, const uint8_t *result, size_t n)
{
    const struct gossip_progress progress = GOSSIP_ANSWER(struct gossip_progress, result, n);
    if (progress.bytes != fetch->present) {
        fetch->progress_ms = node_now_ms();
        fetch->unreached = false;
        replica_buffer_clear(&fetch->reason);
    }
    fetch->present = progress.bytes;
    if (fetch->fetching->progress != NULL)
        fetch->fetching->progress(fetch->fetching, progress.bytes, progress.total);
}

/* Asking */

/* A mount passes its open requests on to the reopened store, which can evict again. */
static bool awaits_reopening(struct node_file_fetch *fetch, int code)
{
    return code == REPLICA_E_NOSPACE && fetch->fetching->timeout_ms > 0 && !has_stalled(fetch) &&
           node_space_expects_reopening(fetch->file->files->node);
}

static void await_pause(struct node_file_fetch *fetch)
{
    struct node_file_fetching *fetching = fetch->fetching;

    wait(fetch, FETCH_WAITING, PAUSE_LOOK_MS);
    if (fetching->progress != NULL)
        fetching->progress(fetching, fetch->present, fetch->content.length);
}

static void on_answer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    struct node_file_fetch *fetch = context;
    assert(fetch->state == FETCH_ASKING);
    assert(fetch->fetching != NULL); /* who cancels it takes the request back */
    if (!final) {
        on_present(fetch, result, n);
        return;
    }
    fetch->token = 0;
    fetch->unreached = code == REPLICA_E_UNAVAILABLE;
    replica_buffer_clear(&fetch->reason);
    if (code != 0)
        (void)replica_buffer_append(&fetch->reason, result, n);
    if (code != 0) /* Fetches that wait for space must not keep it from each other. */
        node_file_fetch_end(fetch->fetching);
    if (code == 0)
        go_on(fetch);
    else if (fetch->unreached && is_origin_paused(fetch) && !has_stalled(fetch))
        await_pause(fetch);
    else if (fetch->unreached && fetch->fetching->timeout_ms > 0 && !has_stalled(fetch))
        wait(fetch, FETCH_WAITING, LOOK_MS);
    else if (awaits_reopening(fetch, code))
        wait(fetch, FETCH_WAITING, LOOK_MS);
    else if (node_space_is_coming(fetch->file->files->node, &fetch->space, code, patience_ms(fetch)))
        wait(fetch, FETCH_WAITING, REPLICA_SPACE_AGAIN_MS);
    else
        finish(fetch, code);
}

static bool is_missing(const struct node_file_fetch *fetch, uint32_t chunk)
{
    return (fetch->version->source != FILE_DRAFT || replica_draft_needs_base(fetch->version->draft, chunk)) &&
           !replica_contents_has(fetch->file->files->contents, &fetch->content,
                                 (struct replica_piece){REPLICA_PIECE_CHUNK, chunk});
}

/* Returns whether a chunk of the range is missing. For a draft, shrinks the range to the missing chunks: the
 * draft may have replaced the others. */
static bool find_missing(const struct node_file_fetch *fetch, uint32_t *first, uint32_t *count)
{
    uint32_t low = *first, end = *first + *count;
    while (low < end && !is_missing(fetch, low))
        low++;
    if (low == end)
        return false;
    if (fetch->version->source == FILE_DRAFT) {
        while (end > low + 1 && !is_missing(fetch, end - 1))
            end--;
        *first = low;
        *count = end - low;
    }
    return true;
}

static bool may_prefetch(const struct node_file_fetch *fetch)
{
    return !node_get_config(fetch->file->files->node)->no_prefetch;
}

static void ask_for_chunks(struct node_file_fetch *fetch, uint32_t first, uint32_t count)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                          .volume = fetch->file->origin.volume,
                                          .content = fetch->content,
                                          .first = first,
                                          .count = count,
                                          .is_exact = fetch->fetching->is_exact};
    struct node_file_place place;
    assert(fetch->token == 0); /* one request at a time */

    if (fetch->fetching->locate != NULL && fetch->version->source == FILE_CONTENT && may_prefetch(fetch)) {
        fetch->fetching->locate(fetch->fetching, &place);
        request.view = place.view;
        request.read.path = place.path;
        request.is_distant = file_distant_connect(fetch->file->files, &request.volume, &fetch->content,
                                                  fetch->fetching->offset);
    }

    fetch->state = FETCH_ASKING;
    wake(fetch->file->files, node_now_ms() + LOOK_MS);
    fetch->token = node_request(fetch->file->files->node, &request, on_answer, fetch);
}

/* Scattered reads */

static void on_leaves(struct gossip_leaves_read *read, const uint8_t *bytes)
{
    struct node_file_fetch *fetch = read->context;

    assert(fetch->fetching != NULL);

    /* If the file was written meanwhile, the caller has to read its new version. */
    if (bytes == NULL || fetch->file->version != fetch->version) {
        fetch->scattered = NULL;
        go_on(fetch);
        return;
    }

    fetch->scattered->bytes = bytes;
    fetch->scattered->n = read->n;
    file_use_read(fetch->file, &read->content, read->offset, read->n);
    finish(fetch, 0);
}

static void ignore_answer(void *context, int code, const uint8_t *result, size_t n, bool final)
{
    (void)context;
    (void)code;
    (void)result;
    (void)n;
    (void) final;
}

static void prefetch_chunks(const struct node_file_fetch *fetch, struct replica_range range)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                .volume = fetch->file->origin.volume,
                                                .content = fetch->content,
                                                .first = range.first,
                                                .count = range.count,
                                                .is_exact = true,
                                                .is_prefetch = true};

    assert(range.count > 0); /* An empty range would stand for the whole content. */

    node_request(fetch->file->files->node, &request, ignore_answer, NULL);
}

static void ask_for_leaves(struct node_file_fetch *fetch, uint32_t first, uint32_t count)
{
    const struct node_file_fetching *fetching = fetch->fetching;
    struct gossip_leaves_read *read = &fetch->leaves_read;

    *read =
        (struct gossip_leaves_read){.volume = fetch->file->origin.volume,
                                    .content = fetch->content,
                                    .offset = fetching->offset,
                                    .n = replica_min(fetching->n, fetch->content.length - fetching->offset),
                                    .may_prefetch = may_prefetch(fetch),
                                    .may_decline = fetch->scattered->may_decline,
                                    .done = on_leaves,
                                    .context = fetch};
    const enum gossip_leaves_verdict verdict =
        gossip_leaves_read_start(leaves_of(fetch), read, node_now_ms());
    fetch->scattered->ends_declining = read->ends_declining;

    if (verdict == GOSSIP_LEAVES_ACCEPTED) {
        fetch->state = FETCH_ASKING;
        wake(fetch->file->files, node_now_ms() + LOOK_MS);
    } else if (verdict == GOSSIP_LEAVES_DECLINED) {
        finish(fetch, REPLICA_E_AGAIN);
    } else {
        fetch->scattered = NULL;
        ask_for_chunks(fetch, first, count);
        if (read->ahead.count > 0)
            prefetch_chunks(fetch, read->ahead);
    }
}

/* Space for the copy that a descriptor needs */

static void on_space(struct replica_space_waiter *waiter, int code)
{
    if (code == 0)
        go_on(waiter->context);
    else
        finish(waiter->context, code);
}

static void make_space(struct node_file_fetch *fetch, uint64_t disk_bytes, uint64_t capacity_bytes)
{
    struct replica_space_waiter *waiter = &fetch->space_waiter;
    waiter->disk_bytes = disk_bytes;
    waiter->capacity_bytes = capacity_bytes;
    waiter->is_read = true;
    waiter->timeout_ms = fetch->fetching->timeout_ms;
    waiter->done = on_space;
    waiter->context = fetch;
    fetch->state = FETCH_MAKING_SPACE;
    fetch->at_ms = node_now_ms() + EVICTION_MS;
    if (!node_make_space(fetch->file->files->node, waiter))
        finish(fetch, REPLICA_E_NOSPACE);
}

/* A cache needs no capacity for the copy, but must be within its size. Asking for one byte evicts any
 * excess. */
static void make_space_to_gather(struct node_file_fetch *fetch)
{
    const struct node_files *files = fetch->file->files;
    const uint64_t bytes = replica_contents_gather_bytes(files->contents, &fetch->content);
    make_space(fetch, bytes, node_votes(files->node) ? bytes : 1);
}

/* Verifying */

static int on_verifying(void *context, uint64_t bytes)
{
    struct node_file_fetch *fetch = context;
    atomic_store(&fetch->verified, bytes);
    return atomic_load(&fetch->gone);
}

static void run_verify(struct node_job *job)
{
    struct node_file_fetch *fetch = (struct node_file_fetch *)job;
    fetch->code =
        replica_contents_gather_on_demand(fetch->file->files->contents, &fetch->content, on_verifying, fetch);
}

static void verified(struct node_job *job)
{
    struct node_file_fetch *fetch = (struct node_file_fetch *)job;
    assert(fetch->state == FETCH_VERIFYING);
    fetch->progress_ms = node_now_ms(); /* The peers get their whole timeout for a repair. */
    if (fetch->fetching == NULL)
        remove_fetch(fetch);
    else if (fetch->code == 0 || fetch->code == REPLICA_E_CORRUPT || fetch->code == REPLICA_E_ABSENT)
        go_on(fetch);
    else if (fetch->code == REPLICA_E_NOSPACE) {
        fetch->damaged--;
        make_space_to_gather(fetch);
    } else
        finish(fetch, fetch->code);
}

static void run_check(struct node_job *job)
{
    struct node_file_fetch *fetch = (struct node_file_fetch *)job;
    struct replica_contents_reader *reader = fetch->version->reader;

    fetch->code = replica_contents_reader_check(reader, CHECK_BYTES);
    atomic_store(&fetch->verified, fetch->content.length - replica_contents_reader_unchecked(reader));
}

static void checked(struct node_job *job)
{
    struct node_file_fetch *fetch = (struct node_file_fetch *)job;

    /* The next round verifies a file that was touched. */
    if (fetch->code == REPLICA_E_STALE)
        fetch->code = 0;

    if (fetch->code != 0)
        fetch->damaged++;
    verified(job);
}

static void submit_verifying(struct node_file_fetch *fetch, struct node_job job)
{
    struct node_workers *workers = node_get_workers(fetch->file->files->node);
    if (workers == NULL || fetch->damaged > FILE_DAMAGES_MAX) {
        finish(fetch, workers == NULL ? REPLICA_E_CANCELLED : REPLICA_E_IO);
        return;
    }
    fetch->state = FETCH_VERIFYING;
    fetch->job = job;
    wake(fetch->file->files, node_now_ms() + LOOK_MS);
    node_workers_submit(workers, &fetch->job);
}

static void verify(struct node_file_fetch *fetch)
{
    fetch->damaged++;
    submit_verifying(fetch, (struct node_job){.run = run_verify, .done = verified});
}

/* All that is wanted is here. A small content is read from memory; of a large one it is seen to that its file
 * can be opened, if it is complete. */
static void use(struct node_file_fetch *fetch)
{
    struct replica_contents *contents = fetch->file->files->contents;
    const struct replica_content_id *id = &fetch->content;
    bool whole = fetch->fetching->n == UINT64_MAX;
    int fd, rv;
    if (id->length <= REPLICA_CONTENTS_PACKED_MAX) {
        finish(fetch, 0);
        return;
    }
    if (replica_contents_state(contents, id) >= REPLICA_CONTENTS_FILLED) {
        rv = replica_contents_open_file(contents, id, false, &fd);
        if (rv == 0)
            close(fd);
        if (rv == REPLICA_E_STALE || (rv == REPLICA_E_AGAIN && whole))
            verify(fetch);
        else if (rv == 0 && whole && replica_contents_reader_unchecked(fetch->version->reader) > 0)
            submit_verifying(fetch, (struct node_job){.run = run_check, .done = checked});
        else if (rv == REPLICA_E_AGAIN) /* its chunks lie in several files, from which it is read */
            finish(fetch, 0);
        else if ((rv == REPLICA_E_CORRUPT || rv == REPLICA_E_ABSENT) && ++fetch->damaged <= FILE_DAMAGES_MAX)
            go_on(fetch);
        else
            finish(fetch, rv);
    } else
        finish(fetch, 0);
}

/* Drafts */

static void run_seal(struct node_job *job)
{
    struct node_file_fetch *fetch = (struct node_file_fetch *)job;
    fetch->code = replica_draft_seal(fetch->version->draft);
    replica_draft_rest(fetch->version->draft);
    if (fetch->code == 0)
        fetch->code = replica_draft_make_whole(fetch->version->draft);
}

static void sealed(struct node_job *job)
{
    struct node_file_fetch *fetch = (struct node_file_fetch *)job;
    assert(fetch->state == FETCH_SEALING);
    if (fetch->fetching == NULL)
        remove_fetch(fetch);
    else if (fetch->code == REPLICA_E_ABSENT && ++fetch->damaged <= FILE_DAMAGES_MAX)
        go_on(fetch);
    else if (fetch->code == REPLICA_E_NOSPACE)
        make_space(fetch, replica_draft_data_bytes(fetch->version->draft), 0);
    else
        finish(fetch, fetch->code);
}

static void seal(struct node_file_fetch *fetch)
{
    struct node_workers *workers = node_get_workers(fetch->file->files->node);
    if (workers == NULL) {
        finish(fetch, REPLICA_E_CANCELLED);
        return;
    }
    fetch->state = FETCH_SEALING;
    fetch->job = (struct node_job){.run = run_seal, .done = sealed};
    node_workers_submit(workers, &fetch->job);
}

static void go_on(struct node_file_fetch *fetch)
{
    const struct node_file_fetching *fetching = fetch->fetching;
    bool all = fetching->n == UINT64_MAX, seals = all && fetch->version->source == FILE_DRAFT,
         missing = false;
    uint32_t first = 0, count = 0;
    fetch->has_content =
        files_content_of(fetch->version, &fetch->content); /* a commit can change a draft's base */
    if (fetch->has_content && fetching->offset < fetch->content.length) {
        wanted(fetching, fetch->content.length, &first, &count);
        hold(fetch, first, count);
        missing = all ? replica_contents_state(fetch->file->files->contents, &fetch->content) <
                            REPLICA_CONTENTS_FILLED
                      : find_missing(fetch, &first, &count);
    }
    if (missing && fetch->scattered != NULL)
        ask_for_leaves(fetch, first, count);
    else if (missing)
        ask_for_chunks(fetch, first, all ? 0 : count);
    else if (seals)
        seal(fetch);
    else if (count > 0)
        use(fetch);
    else
        finish(fetch, 0);
}

/* Time */

bool file_fetch_lacks_space(const struct node_file_fetching *fetching)
{
    const struct node_file_fetch *fetch = fetching->fetch;
    return (fetch->state == FETCH_WAITING && !fetch->unreached) ||
           (fetch->state == FETCH_MAKING_SPACE && node_now_ms() >= fetch->at_ms);
}

static void look_one(struct node_file_fetch *fetch, uint64_t now_ms)
{
    struct node_file_fetching *fetching = fetch->fetching;
    if (fetching != NULL && fetching->is_abandoned != NULL && fetching->is_abandoned(fetching)) {
        node_file_fetch_cancel(fetching);
        fetching->done(fetching, REPLICA_E_CANCELLED);
    } else if (fetch->state == FETCH_VERIFYING) {
        if (fetching != NULL && fetching->progress != NULL)
            fetching->progress(fetching, atomic_load(&fetch->verified), fetch->content.length);
    } else if (fetch->state == FETCH_WAITING) {
        if (now_ms >= fetch->at_ms)
            go_on(fetch);
    } else if (fetch->token != 0 && has_stalled(fetch)) {
        gossip_swarm_report_failure(gossip_peer_swarm(node_get_peer(fetch->file->files->node)),
                                    &fetch->content, &fetch->reason);
        node_request_cancel(fetch->file->files->node, fetch->token);
        finish(fetch, REPLICA_E_UNAVAILABLE);
    }
}

/* The callbacks of one may end others and begin new ones, so the list is searched anew after each. */
static struct node_file_fetch *next_in_round(const struct node_files *files)
{
    REPLICA_LIST_EACH (struct node_file_fetch, fetch, &files->fetches, link)
        if (fetch->round != files->round)
            return fetch;
    return NULL;
}

void file_fetch_look(void *context)
{
    struct node_files *files = context;
    struct node_file_fetch *fetch;
    uint64_t now_ms = node_now_ms();
    files->round++;
    files->look_at_ms = UINT64_MAX;
    while ((fetch = next_in_round(files)) != NULL) {
        fetch->round = files->round;
        look_one(fetch, now_ms);
    }
    REPLICA_LIST_EACH (struct node_file_fetch, left, &files->fetches, link)
        wake(files, left->state == FETCH_WAITING ? left->at_ms : now_ms + LOOK_MS);
}

/* Beginning and end */

static void begin_fetch(void *context)
{
    struct node_file_fetch *fetch = context;
    assert(fetch->state == FETCH_BEGINNING);
    fetch->state = FETCH_ASKING;
    if (fetch->fetching == NULL)
        remove_fetch(fetch);
    else
        go_on(fetch);
}

void node_file_fetch(struct node_file_fetching *fetching)
{
    struct node_files *files = fetching->file->files;
    struct node_file_fetch *fetch = calloc(1, sizeof *fetch);
    assert(node_loop_is_here(files->loop));
    assert(fetching->fetch == NULL); /* one at a time for each caller's struct */
    if (fetch == NULL)
        abort(); /* its caller would wait for ever, and there is nothing left to tell him with */
    node_files_keep(fetching->file);
    fetch->file = fetching->file;
    fetch->version = files_version(fetch->file);
    fetch->fetching = fetching;
    fetch->round = files->round;
    fetch->progress_ms = node_now_ms();
    fetch->received = received_bytes(fetch);
    replica_list_prepend(&files->fetches, &fetch->link);
    fetching->fetch = fetch;
    fetch->post = (struct node_post){.call = begin_fetch, .context = fetch};
    node_loop_post(files->loop, &fetch->post);
}

void node_file_fetch_scattered(struct node_file_fetching *fetching, struct node_file_scattered *scattered)
{
    const struct node_config *config = node_get_config(fetching->file->files->node);

    assert(scattered == NULL || fetching->n != UINT64_MAX);

    node_file_fetch(fetching);

    /* Only the swarm keeps to --download-limit. */
    if (fetching->fetch->version->source == FILE_CONTENT && fetching->n > 0 && config->download_limit == 0)
        fetching->fetch->scattered = scattered;
}

void node_file_fetch_cancel(struct node_file_fetching *fetching)
{
    struct node_file_fetch *fetch = fetching->fetch;
    node_file_fetch_end(fetching);
    if (fetch == NULL)
        return;
    fetching->fetch = NULL;
    fetch->fetching = NULL;
    atomic_store(&fetch->gone, true);
    if (fetch->token != 0)
        node_request_cancel(fetch->file->files->node, fetch->token);
    if (fetch->state != FETCH_BEGINNING && fetch->state != FETCH_VERIFYING && fetch->state != FETCH_SEALING)
        remove_fetch(fetch);
}

void file_fetch_close(struct node_files *files)
{
    struct node_file_fetch *fetch;
    while ((fetch = REPLICA_ITEM(files->fetches.first, struct node_file_fetch, link)) != NULL)
        if (fetch->fetching != NULL)
            finish(fetch, REPLICA_E_CANCELLED);
        else
            remove_fetch(fetch);
}
