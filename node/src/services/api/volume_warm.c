/* volume.warm, volume.pin: contents come to this node before anybody reads them.
 *
 *   FINDING what is missing ─▸ is there SPACE? ─▸ (pin: the pins are made) ─▸ FETCHING ─▸ done
 *
 * Until it ends the paths are held like pins, so that what comes in does not push out what came before. Each
 * content is fetched once, however many names it has. Without `wait` the caller is answered before FETCHING:
 * a warm goes on without him, and what is pinned is brought here by pin_keeper.c, which calls this for it.
 *
 * The targets of symbolic links are only known after FINDING, and could have been evicted during it. So if
 * there are any, they are held as well, and FINDING runs a second time. */
#include "fs/files/fetch_queue.h"
#include "fs/files/file_name.h"
#include "gossip/cache.h"
#include "platform/process/log.h"
#include "replica/contents_files.h"
#include "replica/plural.h"
#include "services/api/api_internal.h"
#include "services/api/fs.h"
#include "services/api/pin_keeper.h"
#include "services/api/selection.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MISSING_MAX    (1u << 20) /* contents of one call: 40 bytes each */
#define STRANGERS_MAX  (4u << 20) /* contents of all calls by others than the node's own users */
#define REPORT_MS      100        /* between words of progress: there may be many small files */
#define SPACE_AGAIN_MS 100 /* between tries to learn what could be let go of, while another asks for that */
#define SPACE_WAIT_MS  30000
/* Without progress, unless the call says otherwise: holders that cannot be reached are waited for so long. */
#define PATIENCE_MS 30000
#define MIB         ((uint64_t)1 << 20)
/* Objects that an origin may refuse before a call gives up. With expired credentials, each file would cost a
 * request. */
#define REFUSALS_MAX 256

struct warming {
    struct api_call *call;
    struct api_pin_keeper *keeper; /* whose check this is; NULL: an app has made the call */
    bool is_for_pool;
    char name[VERSION_WORD_MAX + 1];
    struct api_selection selection;
    bool pins, waits, has_searched;
    bool holds_targets; /* FINDING has run once, and the targets of links are protected */
    bool is_strangers;  /* it was asked for by somebody else than the node's own users */
    size_t found;       /* its share of STRANGERS_MAX: contents, and targets of links by their memory */
    uint64_t files, bytes;
    struct replica_content_id *missing; /* sorted, each once, when all are found */
    size_t missing_n, missing_capacity, next;
    uint64_t total_bytes, done_bytes; /* of these contents, and of those that have ended */
    uint64_t missing_bytes;           /* of total_bytes, those that were not here in the beginning … */
    uint64_t claimed_bytes;           /* … and those that had their space already */
    uint64_t own_kept_bytes;          /* own_kept_bytes(), when the peer was asked what it can evict */
    uint64_t space_from_ms;
    uint64_t quota;                     /* of a voter; 0 if none applies to this call */
    struct replica_content_id *counted; /* toward the quota, whether local or not; sorted like `missing` */
    size_t counted_n, counted_capacity;
    size_t pinned;                   /* paths whose pins are made */
    struct node_fetch_queue *queue;  /* NULL: FETCHING has not begun */
    struct replica_space_wait space; /* that others have */
    bool awaits_space;
    uint64_t report_at_ms;
    uint64_t absent; /* contents that nobody has, and the first of them */
    struct replica_content_id first_absent;
    int first_code;
    struct replica_buffer first_reason; /* empty unless a bucket has failed */
    struct replica_content_id last;     /* filled: a sync that covers it covers all */
};

static void free_warming(void *state)
{
    struct warming *warming = state;
    assert(warming->call->api->warm_contents >= warming->found);
    warming->call->api->warm_contents -= warming->found;
    replica_buffer_close(&warming->first_reason);
    node_fetch_queue_destroy(&warming->queue);
    api_selection_close(&warming->selection);
    free(warming->missing);
    free(warming->counted);
    free(warming);
}

static uint64_t excess(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* The end */

static uint64_t fetched_bytes(const struct warming *warming)
{
    return warming->queue == NULL ? 0 : node_fetch_queue_status(warming->queue).received_bytes;
}

static void pack_result(const struct warming *warming, struct api_pack *reply)
{
    api_pack_uint(reply, "files", warming->files);
    api_pack_uint(reply, "bytes", warming->bytes);
    api_pack_uint(reply, "missing", warming->missing_bytes);
    api_pack_uint(reply, "fetched", fetched_bytes(warming));
    api_pack_uint(reply, "broken_links", warming->selection.broken_links);
    api_pack_cstr(reply, "warning",
                  warming->selection.broken_links > 0 ? warming->selection.first_broken : "");
}

static void succeed(struct warming *warming)
{
    struct api_call *call = warming->call;
    assert(!warming->awaits_space);
    if (warming->keeper != NULL)
        api_pin_keeper_found_all(warming->keeper);
    if (!call->detached) {
        pack_result(warming, &call->result);
        api_call_reply(call);
        return;
    }
    if (warming->missing_bytes > 0)
        node_log(NODE_LOG_INFO, "warmed", "volume=%s files=%llu fetched=%llu", warming->name,
                 (unsigned long long)warming->files, (unsigned long long)fetched_bytes(warming));
    api_call_end(call);
}

/* Any name of it, without the slash before an ordinary path. */
static void find_name(const struct warming *warming, const struct replica_content_id *content,
                      struct api_path *ret_path)
{
    char name[NODE_FILE_NAME_TEXT];
    const char *shown;
    node_file_name_of_content(api_peer(warming->call), &warming->selection.volume, content, name);
    shown = name + (name[0] == '/');
    api_fs_path_set(ret_path, shown, strnlen(shown, REPLICA_PATH_MAX));
}

static void fail_for(struct warming *warming, const struct replica_content_id *content, int code,
                     const uint8_t *result, size_t n)
{
    struct api_path path;
    if (code == REPLICA_E_NOSPACE && warming->keeper != NULL) {
        char advice[NODE_SPACE_TEXT];
        node_space_advise(api_node(warming->call->api), false, advice, sizeof advice);
        api_pin_keeper_set_full(warming->keeper, advice);
    }
    find_name(warming, content, &path);
    api_fs_fail_content(warming->call, path.path, content, code, result, n);
}

static void finish_warming(struct api_call *call, int code)
{
    struct warming *warming = call->state;
    char name[NODE_FILE_NAME_TEXT];
    if (code != 0 && code != REPLICA_E_ABSENT) {
        api_call_fail(call, code, "%s: the fetched data could not be synced: %s", warming->name,
                      replica_error_text(code));
    } else if (warming->absent > 1 && warming->first_reason.size == 0) {
        node_file_name_of_content(api_peer(call), &warming->selection.volume, &warming->first_absent, name);
        api_call_fail(
            call, REPLICA_E_ABSENT,
            "no reachable node has the data of %s, nor that of %llu other %s; all other files are local",
            name, (unsigned long long)warming->absent - 1,
            replica_plural(warming->absent - 1, "file", "files"));
    } else if (warming->absent > 0) {
        fail_for(warming, &warming->first_absent, warming->first_code, warming->first_reason.data,
                 warming->first_reason.size);
    } else {
        succeed(warming);
    }
}

/* Fetching */

static void report(void *context)
{
    struct warming *warming = context;
    const uint64_t now_ms = node_now_ms();
    if (now_ms < warming->report_at_ms)
        return;
    warming->report_at_ms = now_ms + REPORT_MS;

    const uint64_t done = warming->done_bytes + node_fetch_queue_status(warming->queue).present_bytes;
    api_call_progress_now(warming->call, done, warming->total_bytes);

    /* The queue outlives an answered call, and its keeper may not. */
    if (warming->keeper != NULL && !warming->call->answered && warming->absent == 0)
        api_pin_keeper_fetched(warming->keeper, excess(warming->total_bytes, done));
}

static void fetch_again(struct api_call *call)
{
    ((struct warming *)call->state)->awaits_space = false;
    api_task_wake(call);
}

/* True: there will be space for it. All who are refused at once wait together. */
static bool is_put_off(struct warming *warming, const struct replica_content_id *content, int code)
{
    const bool refused = code == REPLICA_E_BUSY || code == REPLICA_E_NOSPACE;
    if (!refused ||
        (!warming->awaits_space && !api_call_space_is_coming(warming->call, &warming->space, code)))
        return false;
    assert(warming->next > 0);
    if (!warming->awaits_space)
        api_call_later(warming->call, REPLICA_SPACE_AGAIN_MS, fetch_again);
    warming->awaits_space = true;
    warming->missing[--warming->next] = *content; /* it was taken from there, or from before */
    return true;
}

static void on_fetched(void *context, const struct node_fetch_result *result)
{
    struct warming *warming = context;
    const int code = result->code;
    if (!api_call_goes_on(warming->call))
        return;
    const bool is_refused = code == REPLICA_E_CHANGED || code == REPLICA_E_ORIGIN;
    if (code == REPLICA_E_ABSENT ||
        (is_refused && warming->absent < REFUSALS_MAX)) { /* the others are worth having */
        if (warming->absent++ == 0) {
            warming->first_absent = result->content;
            warming->first_code = code;
            (void)replica_buffer_append(&warming->first_reason, result->reason, result->reason_n);
        }
    } else if (is_put_off(warming, &result->content, code)) {
        return;
    } else if (code != 0) {
        fail_for(warming, &result->content, code == REPLICA_E_BUSY ? REPLICA_E_NOSPACE : code, result->reason,
                 result->reason_n);
        return;
    } else {
        warming->last = result->content;
    }
    warming->done_bytes += result->content.length;
    report(warming);
    api_task_wake(warming->call);
}

/* Operation: fills the queue, and waits for the next content. */
static void fetch(struct api_call *call)
{
    struct warming *warming = call->state;
    while (!warming->awaits_space && warming->next < warming->missing_n &&
           node_fetch_queue_has_room(warming->queue))
        if (node_fetch_queue_add(warming->queue, &warming->missing[warming->next++],
                                 (struct replica_path){"", 0}) != 0) {
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
            return;
        }
    if (node_fetch_queue_status(warming->queue).in_flight > 0 || warming->awaits_space)
        api_task_wait(call);
}

static void begin_fetching(struct warming *warming)
{
    struct api_call *call = warming->call;
    struct node_fetch_queue_options options = {.volume = warming->selection.volume,
                                               .is_warm = true,
                                               .is_for_pool = warming->is_for_pool,
                                               .timeout_ms =
                                                   call->timeout_ms != 0 ? call->timeout_ms : PATIENCE_MS,
                                               .is_timeout_default = call->timeout_ms == 0,
                                               .done = on_fetched,
                                               .progress = report,
                                               .context = warming};
    if (!warming->waits && !warming->call->detached) {
        pack_result(warming, &call->result);
        if (warming->pins) { /* pin_keeper.c goes on */
            api_call_reply(warming->call);
            return;
        }
        if (!api_call_reply_and_go_on(warming->call))
            return;
    }
    options.is_timeout_strict = call->timeout_ms != 0 && call->session != NULL;
    if (node_fetch_queue_new(api_node(call->api), &options, &warming->queue) != 0)
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
}

/* Pins that last */

static void make_pins(struct api_call *call)
{
    struct warming *warming = call->state;
    const struct api_selection *selection = &warming->selection;
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_PIN, .volume = selection->volume};
    API_TASK (call) {
        for (; warming->pinned < selection->n; warming->pinned++) {
            request.path = selection->paths[warming->pinned].path;
            request.targets = &selection->targets[warming->pinned];
            API_AWAIT(call, api_request_need(call, &request, warming->name));
        }
        api_pin_keeper_pinned(call->api, &selection->volume);
    }
}

/* Free space */

/* The local parts of the missing files, which the peer reports as kept because the call holds them. It
 * reports a file that is being fetched as in use instead. */
static uint64_t own_kept_bytes(const struct warming *warming)
{
    const struct gossip_swarm *swarm = gossip_peer_swarm(api_peer(warming->call));
    uint64_t bytes = 0;
    for (size_t i = 0; warming->claimed_bytes > 0 && i < warming->missing_n; i++)
        if (!gossip_swarm_is_fetching(swarm, &warming->missing[i]))
            bytes += replica_contents_part(api_contents(warming->call), &warming->missing[i]).claimed;
    return bytes;
}

/* Whether what is missing fits if `evictable` bytes are evicted, or all but `kept` bytes of other files. Each
 * figure alone is too cautious: the first lacks files that are being read, and the second counts shared
 * chunks more than once. */
static bool fits(const struct warming *warming, uint64_t evictable, uint64_t kept, uint64_t *ret_space)
{
    const struct node_capacity capacity = node_space_measure(api_node(warming->call->api));
    const uint64_t stays = excess(capacity.held, evictable + warming->claimed_bytes);
    const bool is_kept_less = kept < excess(stays, capacity.uncommitted);
    *ret_space = excess(capacity.target, is_kept_less ? kept + capacity.uncommitted : stays);
    return warming->total_bytes <= *ret_space;
}

static void fail_too_large(struct warming *warming, uint64_t space)
{
    struct api_call *call = warming->call;
    char advice[NODE_SPACE_TEXT], text[API_PIN_PROBLEM_TEXT];
    node_space_advise(api_node(call->api), false, advice, sizeof advice);
    snprintf(text, sizeof text,
             "the files take %llu MiB in total; those that are not local yet take %llu MiB, and this node "
             "has room for %llu MiB more: %s",
             (unsigned long long)((warming->bytes + MIB - 1) / MIB),
             (unsigned long long)((warming->total_bytes + MIB - 1) / MIB), (unsigned long long)(space / MIB),
             advice);
    if (warming->keeper != NULL)
        api_pin_keeper_set_full(warming->keeper, text);
    api_call_fail(call, REPLICA_E_NOSPACE, "%s: %s", warming->name, text);
}

static void check_evictable(struct warming *warming, struct gossip_released released)
{
    uint64_t evictable = released.bytes + released.alone_bytes; /* The latter go too when space is needed. */
    uint64_t kept = released.seat_bytes + released.pin_bytes;
    uint64_t space;

    /* A pool's pin displaces no file that is in use. */
    if (warming->is_for_pool) {
        evictable -= released.open_bytes;
        kept += released.open_bytes;
    }

    /* A reader's fetch may have started or ended while the peer was counting. */
    if (!fits(warming, evictable, excess(kept, warming->own_kept_bytes), &space) &&
        !fits(warming, evictable, excess(kept, own_kept_bytes(warming)), &space))
        fail_too_large(warming, space);
}

/* A voter would fetch data beyond its quota, and evict as much right after the call. */
static void check_quota(const struct warming *warming)
{
    uint64_t bytes = 0;

    assert(warming->has_searched);

    for (size_t i = 0; i < warming->counted_n; i++)
        bytes += warming->counted[i].length;
    if (bytes <= warming->quota)
        return;

    api_call_fail(warming->call, REPLICA_E_NOSPACE,
                  "%s: the files to cache take %llu MiB, and this node caches at most %llu MiB; "
                  "raise its --cache-size, or keep the files with `remora pin`",
                  warming->name, (unsigned long long)((bytes + MIB - 1) / MIB),
                  (unsigned long long)(warming->quota / MIB));
}

static void look_for_space(struct api_call *call)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE, .dry_run = true};
    struct warming *warming = call->state;
    uint64_t space;
    API_TASK (call) {
        warming->space_from_ms = node_now_ms();
        for (;;) {
            if (warming->claimed_bytes == warming->total_bytes || fits(warming, 0, UINT64_MAX, &space))
                return;
            warming->own_kept_bytes = own_kept_bytes(warming);
            API_AWAIT(call, api_request_await(call, &request));
            if (call->code != REPLICA_E_BUSY || node_now_ms() >= warming->space_from_ms + SPACE_WAIT_MS)
                break;
            API_AWAIT(call, api_task_sleep(call, SPACE_AGAIN_MS));
        }
        if (call->code == 0)
            check_evictable(warming, API_ANSWER(call, struct gossip_released));
        else
            api_call_fail_answer(call, NULL, call->code, call->answer, call->answer_n);
    }
}

/* Finding */

/* Contents beyond MISSING_MAX are left out, which can only make check_quota more lenient. Errors: NOMEM. */
static int count_toward_quota(struct warming *warming, const struct replica_content_id *content)
{
    if (warming->quota == 0 || warming->counted_n == MISSING_MAX)
        return 0;
    if (!gossip_cache_counts_toward_quota(api_peer(warming->call), content))
        return 0;

    if (replica_grow(&warming->counted, warming->counted_n, &warming->counted_capacity,
                     sizeof *warming->counted) != 0)
        return REPLICA_E_NOMEM;
    warming->counted[warming->counted_n++] = *content;
    return 0;
}

static int visit(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct warming *warming = context;
    struct replica_contents *contents = api_contents(warming->call);
    const struct replica_content_id *content = &entry->blob.content;
    (void)path;
    if (entry->blob.kind == REPLICA_BLOB_CONTENT) {
        if (count_toward_quota(warming, content) != 0)
            return REPLICA_E_NOMEM;

        /* A content whose file was removed is missing, too. */
        if (content->length > 0 && (replica_contents_state(contents, content) < REPLICA_CONTENTS_FILLED ||
                                    replica_contents_glance(contents, content) == REPLICA_E_CORRUPT)) {
            if (warming->missing_n == MISSING_MAX)
                return REPLICA_E_TOOBIG;
            if (replica_grow(&warming->missing, warming->missing_n, &warming->missing_capacity,
                             sizeof *warming->missing) != 0)
                return REPLICA_E_NOMEM;
            warming->missing[warming->missing_n++] = *content;
        }
    }
    warming->files++;
    warming->bytes += entry->size;
    return 0;
}

static int compare_contents(const void *a, const void *b)
{
    return replica_content_id_compare(a, b);
}

static void count_missing(struct warming *warming, const struct replica_content_id *content)
{
    const struct replica_contents_part part = replica_contents_part(api_contents(warming->call), content);
    warming->total_bytes += content->length;
    warming->missing_bytes += content->length - part.present;
    warming->claimed_bytes += part.claimed < content->length ? part.claimed : content->length;
}

/* Sorts the contents and removes duplicates. Returns how many are left. */
static size_t sort_unique(struct replica_content_id *contents, size_t n)
{
    size_t left = 0;

    if (n > 0)
        qsort(contents, n, sizeof *contents, compare_contents);
    for (size_t i = 0; i < n; i++)
        if (left == 0 || !replica_content_id_equal(&contents[left - 1], &contents[i]))
            contents[left++] = contents[i];
    return left;
}

/* Brings the call's share of STRANGERS_MAX up to date. False: all calls together exceed that limit. */
static bool update_share(struct warming *warming)
{
    struct node_api *api = warming->call->api;
    if (!warming->is_strangers)
        return true;
    api->warm_contents -= warming->found;
    warming->found =
        warming->missing_n + warming->counted_n + warming->selection.targets_bytes / sizeof *warming->missing;
    api->warm_contents += warming->found;
    return api->warm_contents <= STRANGERS_MAX;
}

static void on_not_held(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    const struct warming *warming = context;
    /* What is to be pinned is held for safety only, and who may not pin must not keep others from it. */
    if (code != 0 && (code != REPLICA_E_BUSY || !warming->pins))
        api_call_fail_answer(call, warming->name, code, result, n);
}

/* Protects one path and its targets from eviction until the call ends. The keeper's paths are pinned already:
 * their pins get the targets that the links have now. */
static void hold(struct warming *warming, size_t index)
{
    const struct api_selection *selection = &warming->selection;
    const bool is_keeper = warming->keeper != NULL;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_PIN,
                                                .volume = selection->volume,
                                                .path = selection->paths[index].path,
                                                .targets = &selection->targets[index],
                                                .held = !is_keeper,
                                                .updates = is_keeper,
                                                .is_for_pool = warming->is_for_pool};
    api_request(warming->call, &request, on_not_held, warming);
}

/* True: FINDING runs again. */
static bool hold_targets(struct warming *warming)
{
    struct api_selection *selection = &warming->selection;
    warming->holds_targets = true;
    for (size_t i = 0; i < selection->n; i++)
        if (selection->targets[i].n > 0 || warming->keeper != NULL)
            hold(warming, i);
    if (selection->targets_bytes == 0)
        return false;
    warming->files = warming->bytes = warming->missing_n = warming->counted_n = 0;
    api_selection_rewind(selection);
    return true;
}

static void on_found(struct warming *warming)
{
    struct api_call *call = warming->call;
    const bool is_keeper = warming->keeper != NULL;
    if (!is_keeper && warming->files == 0 && warming->selection.broken_links > 0) {
        api_call_fail(call, REPLICA_E_NOTFOUND, "%s: there are no files to fetch: %s", warming->name,
                      warming->selection.first_broken);
        return;
    }

    warming->counted_n = sort_unique(warming->counted, warming->counted_n);
    warming->missing_n = sort_unique(warming->missing, warming->missing_n);
    for (size_t i = 0; i < warming->missing_n; i++)
        count_missing(warming, &warming->missing[i]);

    if (is_keeper && !api_pin_keeper_searched(call, warming->bytes, warming->missing_bytes))
        return;
    warming->has_searched = true;
}

static void find(struct api_call *call)
{
    struct warming *warming = call->state;
    int rv = REPLICA_E_AGAIN;
    for (int i = 0; i < API_SELECTION_TURN && rv == REPLICA_E_AGAIN; i++)
        rv = api_selection_step(call, &warming->selection, visit, warming);
    if (!update_share(warming))
        rv = REPLICA_E_BUSY;
    if (rv == 0 && !warming->holds_targets && hold_targets(warming))
        rv = REPLICA_E_AGAIN;
    if (!api_call_goes_on(call))
        return; /* There was no memory for a request. */
    if (rv == REPLICA_E_AGAIN) {
        if (node_now_ms() >= warming->report_at_ms)
            api_call_progress_steps(call, warming->files);
        warming->report_at_ms = node_now_ms() + REPORT_MS;
        api_task_sleep(call, API_SELECTION_MS);
    } else if (rv == REPLICA_E_TOOBIG) {
        api_call_fail(call, rv, "%s: more than %u files are not cached; warm one directory at a time",
                      warming->name, MISSING_MAX);
    } else if (rv == REPLICA_E_BUSY) {
        api_call_fail(call, rv, "%s: the node is prefetching too many files for other calls; try again later",
                      warming->name);
    } else if (rv != 0) {
        api_selection_fail(call, rv);
    } else {
        on_found(warming);
    }
}

/* Beginning */

static void begin_warming(struct api_call *call)
{
    struct warming *warming = call->state;
    const bool is_keeper = warming->keeper != NULL;
    version_word_format(call->volume_name, &call->version, warming->name);
    warming->is_strangers = !is_keeper && !api_is_own(call);
    warming->waits = true;
    if (!is_keeper && !warming->pins)
        warming->quota = gossip_cache_quota_of(api_peer(call), &call->volume_id);

    if (is_keeper) { /* What is pinned need not be held. */
        if (api_pin_keeper_select(call, &warming->selection) != 0)
            api_call_fail(call, REPLICA_E_NOMEM, NULL);
        else if (warming->is_for_pool) /* A version that lacks the path would be ready at once. */
            (void)api_selection_check(call, &warming->selection);
    } else if (API_PARAMS(call, API_BOOL("wait", &warming->waits)) == 0 &&
               api_selection_read(call, &call->volume_id, &call->version, &warming->selection) == 0) {
        for (size_t i = 0; i < warming->selection.n; i++)
            hold(warming, i);
    }
}

void api_volume_warm(struct api_call *call)
{
    struct warming *warming = api_call_state(call, sizeof *warming, free_warming);
    API_TASK (call) {
        warming->call = call;
        warming->pins = strcmp(call->method->name, "volume.pin") == 0;
        warming->keeper = api_pin_keeper_of(call);
        warming->is_for_pool = warming->keeper != NULL && api_pin_keeper_is_of_pool(warming->keeper);

        /* A pin follows its tag in the map, which a single warm does not need. */
        if (call->version.kind == REPLICA_VIEW_TAG && !warming->pins && warming->keeper == NULL)
            API_AWAIT(call, api_task_call(call, api_volume_refresh_tag));
        else
            API_AWAIT(call, api_volume_refresh_newest(call));
        API_AWAIT(call, begin_warming(call));
        while (!warming->has_searched)
            API_AWAIT(call, find(call));
        API_AWAIT(call, check_quota(warming));
        API_AWAIT(call, api_task_call(call, look_for_space));
        if (warming->pins)
            API_AWAIT(call, api_task_call(call, make_pins));
        API_AWAIT(call, begin_fetching(warming));
        while (warming->next < warming->missing_n || node_fetch_queue_status(warming->queue).in_flight > 0)
            API_AWAIT(call, fetch(call));
        if (warming->last.length > 0)
            API_AWAIT(call, api_call_wait_for_complete(call, &warming->last));
        finish_warming(call, call->code);
    }
}
