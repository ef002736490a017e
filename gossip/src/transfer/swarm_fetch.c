/* What is wanted: fetches from the first WANT to the last answer. */
#include "transfer/swarm_import.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/number.h"
#include "replica/span.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_origin.h"
#include "transfer/swarm_recent.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static uint64_t content_hash(const struct replica_content_id *content)
{
    return replica_u64_decode(content->root); /* a hash already */
}

struct swarm_fetch *swarm_fetch_find(const struct gossip_swarm *swarm,
                                     const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct swarm_fetch, fetch, &swarm->fetches, node, content_hash(content))
        if (replica_content_id_equal(&fetch->content, content))
            return fetch;
    return NULL;
}

bool gossip_swarm_is_fetching(const struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    return swarm_fetch_find(swarm, content) != NULL;
}

bool swarm_fetch_wants(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                       const struct replica_id *volume)
{
    if (replica_id_equal(&swarm->volumes[fetch->volume], volume))
        return true;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (replica_id_equal(&swarm->volumes[holder->volume], volume))
            return true;
    return false;
}

bool swarm_fetch_is_wanted_whole(const struct swarm_fetch *fetch)
{
    if (fetch->wants > 0)
        return true;
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (!waiter->range)
            return true;
    return false;
}

bool swarm_fetch_whole(const struct swarm_fetch *fetch)
{
    return (fetch->large != NULL && fetch->large->is_read_all_over) || swarm_fetch_is_wanted_whole(fetch);
}

/* Not if what was read goes again: others could not rely on it. Nor if the reader is slower than the links: others would wait for
 * chunks that come to this node only when he gets to them. */
bool swarm_fetch_takes_part(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return !swarm->lag.slow && !swarm_space_is_transient(swarm, fetch) &&
           (swarm_fetch_whole(fetch) || (swarm_reader_is_in_order(swarm, fetch) && fetch->large->has_reader &&
                                         swarm->now_ms >= fetch->large->slow_until_ms));
}

uint32_t swarm_fetch_position(const struct swarm_fetch *fetch)
{
    if (fetch->large == NULL || fetch->large->prefetch == NULL || fetch->wants > 0)
        return 0;
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (!waiter->range && waiter != fetch->large->prefetch)
            return 0;
    return fetch->large->position;
}

bool swarm_fetch_awaits(const struct swarm_fetch *fetch, struct swarm_run run)
{
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (waiter->range && waiter->cursor - run.index <= run.following)
            return true;
    return false;
}

uint64_t swarm_fetch_bytes(const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    uint64_t bytes;
    if (large == NULL)
        return 0;
    bytes = large->present * REPLICA_CHUNK_SIZE;
    if (swarm_bit(large->have, large->chunks - 1))
        bytes -= REPLICA_CHUNK_SIZE - replica_merkle_chunk_size(fetch->content.length, large->chunks - 1);
    return bytes;
}

/* Making and unmaking */

static void free_large(struct swarm_large *large)
{
    if (large == NULL)
        return;
    free(large->have);
    free(large->asked);
    free(large->pages_have);
    free(large->pages_asked);
    free(large->news);
    free(large);
}

static struct swarm_large *make_large(const struct gossip_swarm_event *event)
{
    const struct replica_content_id *content = &event->content;
    struct swarm_large *large = calloc(1, sizeof *large);
    if (large == NULL)
        return NULL;
    large->chunks = replica_merkle_chunks(content->length);
    large->pages = replica_merkle_pages(content->length);
    large->have = calloc(swarm_bit_words(large->chunks), sizeof(uint64_t));
    large->asked = calloc(swarm_bit_words(large->chunks), sizeof(uint64_t));
    large->pages_have = calloc(swarm_bit_words(large->pages), sizeof(uint64_t));
    large->pages_asked = calloc(swarm_bit_words(large->pages), sizeof(uint64_t));
    if (!large->have || !large->asked || !large->pages_have || !large->pages_asked) {
        free_large(large);
        return NULL;
    }
    large->root = large->pages == 1;
    large->scale = 1;
    return large;
}

static struct swarm_fetch *make_fetch(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                                      uint16_t volume)
{
    const struct replica_content_id *content = &event->content;
    struct swarm_fetch *fetch = calloc(1, sizeof *fetch);
    if (fetch == NULL)
        return NULL;
    fetch->content = *content;
    fetch->volume = volume;
    fetch->progress_ms = swarm->now_ms;
    if (content->length > REPLICA_CHUNK_SIZE && (fetch->large = make_large(event)) == NULL) {
        free(fetch);
        return NULL;
    }
    if (fetch->large != NULL)
        fetch->large->fetch = fetch;
    if (replica_table_add(&swarm->fetches, &fetch->node, content_hash(content)) != 0) {
        free_large(fetch->large);
        free(fetch);
        return NULL;
    }
    if (fetch->large == NULL)
        return fetch;
    const struct recent_file *file = swarm_recent_add(swarm, &swarm->volumes[volume], content);
    fetch->large->may_match = file != NULL && file->volume->files.n > 1;
    fetch->large->is_heir = replica_span_is_heir(swarm->contents, content);
    if (swarm->wanted_chunks == 0)
        swarm->job_chunks = 0;
    else
        swarm->is_job_shared = true;
    swarm->wanted_chunks += fetch->large->chunks;
    if (swarm->job_chunks < swarm->wanted_chunks)
        swarm->job_chunks = swarm->wanted_chunks;
    return fetch;
}

void swarm_fetch_waiter_free(struct gossip_swarm *swarm, struct swarm_waiter *waiter)
{
    assert(swarm->progress.n > 0);
    if (waiter->token == 0 && !waiter->range)
        waiter->fetch->large->prefetch = NULL;
    replica_list_remove(&waiter->fetch->waiters, &waiter->in_fetch);
    replica_list_remove(&swarm->progress, &waiter->in_progress);
    free(waiter);
}

void swarm_fetch_release(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    while (fetch->requests.n > 0)
        swarm_peer_request_release(swarm, REPLICA_ITEM(fetch->requests.first, struct swarm_request, in_fetch),
                                   true);
}

void swarm_fetch_destroy(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    swarm_fetch_release(swarm, fetch);
    assert(fetch->requests.n == 0);
    while (fetch->waiters.n > 0)
        swarm_fetch_waiter_free(swarm, REPLICA_ITEM(fetch->waiters.first, struct swarm_waiter, in_fetch));
    swarm_route_close(swarm, fetch);
    swarm_import_end(swarm, fetch);
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        swarm_holder_free(swarm, holder);
    swarm_fetch_awake(swarm, fetch);
    replica_contents_end(swarm->contents, &fetch->content);
    replica_table_remove(&swarm->fetches, &fetch->node);
    swarm_report_forget(swarm, fetch);
    free(fetch->bases);
    free(fetch->origin);
    if (fetch->large != NULL) {
        swarm->wanted_chunks -= fetch->large->chunks;
        replica_list_remove(&swarm->telling, &fetch->large->telling);
    }
    free_large(fetch->large);
    free(fetch);
}

bool swarm_fetch_destroy_unwanted(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                  struct gossip_update *update)
{
    if (fetch->wants > 0 || fetch->waiters.n > 0 || swarm_reader_keeps(swarm, fetch))
        return false;
    if (fetch->large != NULL)
        swarm_news_tell_rest(swarm, fetch, update);
    swarm_zone_tell(swarm, fetch, update);
    swarm_fetch_destroy(swarm, fetch);
    return true;
}

void gossip_swarm_end_prefetch(struct gossip_swarm *swarm, const struct replica_content_id *content,
                               struct gossip_time time, struct gossip_update *update)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    if (fetch == NULL || fetch->wants > 0)
        return;
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (!waiter->is_prefetch)
            return;

    swarm_begin_step(swarm, time, update);
    (void)swarm_arrival_fail(swarm, fetch, REPLICA_E_CANCELLED, 0, update);
    (void)swarm_end_step(swarm, GOSSIP_SWARM_EVENT_UNWANT);
}

/* Wishes */

static void answer_at_once(const struct gossip_swarm_event *event, int code, struct gossip_update *update)
{
    if (event->token != 0)
        gossip_update_answer(update, event->token, code, NULL, false);
    else if (code == 0)
        gossip_update_note(update, GOSSIP_NOTE_HAVE, &event->volume, NULL, &event->content);
}

/* Ranges first: a reader waits for them. */
static void insert_waiter(struct swarm_fetch *fetch, struct swarm_waiter *waiter)
{
    struct replica_link *before = waiter->range ? fetch->waiters.first : NULL;
    while (before != NULL && REPLICA_ITEM(before, struct swarm_waiter, in_fetch)->range)
        before = before->next;
    replica_list_insert(&fetch->waiters, before, &waiter->in_fetch);
}

/* What follows is brought, if he reads in order. */
static void note_read(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                      const struct gossip_swarm_event *event, struct gossip_update *update)
{
    if (fetch->large != NULL && event->count > 0) {
        const uint32_t rest = fetch->large->chunks - event->first,
                       n = event->count < rest ? event->count : rest;
        if (!event->is_exact)
            swarm_reader_follow(swarm, fetch, event->first + n - 1, false);
        replica_contents_buffer_consume(swarm->contents, &fetch->content,
                                        (struct replica_range){event->first, n});
    }
    gossip_update_answer(update, event->token, 0, NULL, false);
}

static int add_waiter(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                      const struct gossip_swarm_event *event)
{
    struct swarm_waiter *waiter;
    if (swarm->progress.n == SWARM_WAITERS_MAX)
        return REPLICA_E_BUSY;
    waiter = calloc(1, sizeof *waiter);
    if (waiter == NULL)
        return REPLICA_E_NOMEM;
    waiter->fetch = fetch;
    waiter->token = event->token;
    waiter->started_ms = swarm->now_ms;
    waiter->due_ms = swarm->now_ms + SWARM_PROGRESS_MS;
    waiter->end = event->kind == GOSSIP_SWARM_EVENT_WANT_RANGE && event->count > 0 ? 1 : UINT32_MAX;
    waiter->is_prefetch = event->is_prefetch;
    waiter->is_for_pool = event->is_for_pool;
    if (event->kind == GOSSIP_SWARM_EVENT_WANT_RANGE && event->count > 0 && fetch->large != NULL) {
        waiter->range = true;
        waiter->cursor = event->first;
        waiter->end = event->count > fetch->large->chunks - event->first ? fetch->large->chunks
                                                                         : event->first + event->count;
    }
    if (event->kind == GOSSIP_SWARM_EVENT_WANT_RANGE && !event->is_prefetch && fetch->large == NULL)
        swarm_import_await(swarm, fetch);
    if (waiter->range) {
        assert(waiter->cursor < waiter->end);
        if (!event->is_exact)
            swarm_reader_follow(swarm, fetch, waiter->cursor, true);
    }
    if (waiter->token == 0 && !waiter->range)
        fetch->large->prefetch = waiter;

    /* A search that began after the first caller came is recent enough for all. Otherwise a stream of callers could keep
     * the first one waiting for ever. */
    if (fetch->waiters.n == 0 && fetch->holders.n > 0)
        fetch->is_search_outdated = true;

    insert_waiter(fetch, waiter);
    replica_list_append(&swarm->progress, &waiter->in_progress);
    return 0;
}

/* What can be said without fetching; 1: nothing, it must be fetched. */
static int known_at_once(const struct gossip_swarm *swarm, const struct gossip_swarm_event *event)
{
    uint32_t chunks;
    if (event->content.length > REPLICA_CONTENT_SIZE_MAX)
        return REPLICA_E_TOOBIG;
    if (replica_contents_transfer_state(swarm->contents, &event->content) >= REPLICA_CONTENTS_FILLED)
        return 0;
    chunks = replica_merkle_chunks(event->content.length);
    if (event->kind != GOSSIP_SWARM_EVENT_WANT && event->count > 0 && event->first >= chunks)
        return REPLICA_E_INVALID;
    if (event->kind == GOSSIP_SWARM_EVENT_WAS_READ &&
        replica_contents_transfer_state(swarm->contents, &event->content) != REPLICA_CONTENTS_PARTIAL)
        return 0; /* it has gone since */
    return 1;
}

static int find_or_make(struct gossip_swarm *swarm, const struct gossip_swarm_event *event, uint16_t volume,
                        struct swarm_fetch **ret_fetch, bool *ret_made)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, &event->content);
    struct swarm_origin *origin;
    *ret_made = fetch == NULL;
    if (fetch == NULL && swarm->fetches.n >= GOSSIP_SWARM_FETCHES_MAX)
        return REPLICA_E_BUSY;
    const int rv = swarm_origin_admit(swarm, fetch, event, &origin);
    if (rv != 0)
        return rv;
    if (fetch == NULL) {
        fetch = make_fetch(swarm, event, volume);
        if (fetch == NULL) {
            free(origin);
            return REPLICA_E_NOMEM;
        }
        fetch->origin = origin;
        swarm_origin_skip_ids(fetch);
        swarm_origin_reuse(swarm, fetch);
    }
    *ret_fetch = fetch;
    return 0;
}

/* The store drops a content without the swarm when it finds its file damaged or missing. */
static bool has_lost_chunk(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                           const struct gossip_swarm_event *event)
{
    return event->kind == GOSSIP_SWARM_EVENT_WANT_RANGE && event->count > 0 && fetch->large != NULL &&
           swarm_bit(fetch->large->have, event->first) &&
           !replica_contents_has(swarm->contents, &fetch->content,
                                 (struct replica_piece){REPLICA_PIECE_CHUNK, event->first});
}

static void start_wanted(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                         const struct gossip_swarm_event *event, uint16_t volume, bool made,
                         struct gossip_update *update)
{
    struct swarm_holder *holder = NULL;
    assert(fetch->wants > 0 || fetch->waiters.n > 0 || event->kind == GOSSIP_SWARM_EVENT_WAS_READ);
    if (!replica_id_is_zero(&event->source) && !replica_id_equal(&event->source, &swarm->self))
        holder = swarm_holder_add(swarm, fetch, &event->source, volume, SWARM_WHOLE);
    if (holder != NULL && volume == fetch->volume) /* The source is a writer or a voter. */
        holder->may_read = true;
    if (made && fetch->large != NULL &&
        replica_contents_transfer_state(swarm->contents, &fetch->content) != REPLICA_CONTENTS_ABSENT) {
        swarm_arrival_scan(swarm, fetch);
    } else if (has_lost_chunk(swarm, fetch, event)) {
        swarm_arrival_restart(swarm, fetch, update);
    } else if (!fetch->scanning && !swarm_buffer_settle_small(swarm, fetch)) {
        if (fetch->large != NULL)
            swarm_arrival_answer_ranges(swarm, fetch, update);
        if (swarm_fetch_destroy_unwanted(swarm, fetch, update))
            return;
        if (fetch->searching) /* what was found out before is out of date */
            swarm_holder_search(swarm, fetch, update);
        else if (made || holder != NULL)
            swarm_holder_begin_asking(swarm, fetch, update);
        else
            swarm_holder_ready_all(swarm, fetch);
    }
}

/* Numbers that no fetch has any more are free again; returns one, or SIZE_MAX. */
static size_t free_numbers(struct gossip_swarm *swarm)
{
    bool used[SWARM_VOLUMES_MAX] = {false};
    size_t free_one = SIZE_MAX;
    REPLICA_TABLE_EACH (const struct swarm_fetch, fetch, &swarm->fetches, node) {
        used[fetch->volume] = true;
        REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
            used[holder->volume] = true;
    }
    for (size_t i = 0; i < swarm->volumes_n; i++)
        if (!used[i]) {
            memset(&swarm->volumes[i], 0, sizeof swarm->volumes[i]);
            free_one = i;
        }
    return free_one;
}

int swarm_fetch_volume_number(struct gossip_swarm *swarm, const struct replica_id *volume,
                              uint16_t *ret_number)
{
    size_t at = SIZE_MAX;
    for (size_t i = swarm->volumes_n; i > 0; i--) /* what was added last is what is asked for most */
        if (replica_id_equal(&swarm->volumes[i - 1], volume)) {
            *ret_number = (uint16_t)(i - 1);
            return 0;
        } else if (replica_id_is_zero(&swarm->volumes[i - 1])) {
            at = i - 1;
        }
    if (at == SIZE_MAX && swarm->volumes_n == SWARM_VOLUMES_MAX)
        at = free_numbers(swarm);
    else if (at == SIZE_MAX && replica_grow(&swarm->volumes, swarm->volumes_n, &swarm->volumes_capacity,
                                            sizeof *swarm->volumes) == 0)
        at = swarm->volumes_n++;
    else if (at == SIZE_MAX)
        return REPLICA_E_NOMEM;
    if (at == SIZE_MAX)
        return REPLICA_E_NOSPACE;
    swarm->volumes[at] = *volume;
    *ret_number = (uint16_t)at;
    return 0;
}
void swarm_fetch_on_want(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                         struct gossip_update *update)
{
    struct swarm_fetch *fetch;
    uint16_t volume;
    bool made;
    int rv = known_at_once(swarm, event);
    if (rv != 1) {
        answer_at_once(event, rv, update);
        return;
    }
    rv = swarm_fetch_volume_number(swarm, &event->volume, &volume);
    if (rv == REPLICA_E_NOSPACE)
        rv = REPLICA_E_BUSY;
    if (rv == 0)
        rv = find_or_make(swarm, event, volume, &fetch, &made);
    if (rv == 0) {
        if (event->kind == GOSSIP_SWARM_EVENT_WAS_READ)
            note_read(swarm, fetch, event, update);
        else if (event->token != 0)
            rv = add_waiter(swarm, fetch, event);
        if (rv != 0)
            swarm_fetch_destroy_unwanted(swarm, fetch, update);
    }
    if (rv == REPLICA_E_NOMEM)
        swarm->no_memory = true;
    if (rv != 0) {
        answer_at_once(event, rv, update);
        return;
    }
    if (event->token == 0)
        fetch->wants++;
    start_wanted(swarm, fetch, event, volume, made, update);
}

/* The waiter has the token 0, whose answers are dropped. */
void swarm_fetch_prefetch(struct gossip_swarm *swarm, const struct replica_id *volume,
                          const struct replica_content_id *content, uint32_t count)
{
    const struct gossip_swarm_event event = {.kind = count > 0 ? GOSSIP_SWARM_EVENT_WANT_RANGE
                                                               : GOSSIP_SWARM_EVENT_WANT,
                                             .volume = *volume,
                                             .content = *content,
                                             .count = count,
                                             .is_exact = true,
                                             .is_prefetch = true};
    struct swarm_fetch *fetch;
    uint16_t number;
    bool made;
    assert(content->length > REPLICA_CHUNK_SIZE);
    if (known_at_once(swarm, &event) != 1 || swarm_fetch_volume_number(swarm, volume, &number) != 0 ||
        find_or_make(swarm, &event, number, &fetch, &made) != 0 || fetch->large->prefetch != NULL)
        return;
    if (add_waiter(swarm, fetch, &event) == 0)
        start_wanted(swarm, fetch, &event, number, made, swarm->update);
    else
        swarm_fetch_destroy_unwanted(swarm, fetch, swarm->update);
}

void swarm_fetch_end_prefetch(struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    if (fetch == NULL || fetch->large->prefetch == NULL)
        return;
    fetch->large->is_read_all_over = false;
    swarm_fetch_waiter_free(swarm, fetch->large->prefetch);
    swarm_fetch_destroy_unwanted(swarm, fetch, swarm->update);
}

void swarm_fetch_on_unwant(struct gossip_swarm *swarm, const struct gossip_swarm_event *event,
                           struct gossip_update *update)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, &event->content);
    if (fetch == NULL || fetch->wants == 0)
        return;
    fetch->wants--;
    swarm_fetch_destroy_unwanted(swarm, fetch, update);
}

void swarm_fetch_cancel_token(struct gossip_swarm *swarm, uint64_t token, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &swarm->progress, in_progress) {
        struct swarm_fetch *fetch = waiter->fetch;
        if (waiter->token != token)
            continue;
        swarm_fetch_waiter_free(swarm, waiter);
        swarm_fetch_destroy_unwanted(swarm, fetch, update);
        return;
    }
}

void swarm_fetch_progress_due(struct gossip_swarm *swarm, struct gossip_update *update)
{
    for (size_t n = 0; n < SWARM_WORK_MAX && swarm->progress.n > 0; n++) {
        struct swarm_waiter *waiter = REPLICA_ITEM(swarm->progress.first, struct swarm_waiter, in_progress);
        if (waiter->due_ms > swarm->now_ms)
            return;
        const uint64_t buffered =
            waiter->range
                ? 0
                : replica_contents_buffer_bytes(swarm->contents, &waiter->fetch->content, REPLICA_RANGE_ALL);
        const bool has_arrived = waiter->fetch->large == NULL && buffered > 0;
        if (!has_arrived && swarm_import_expire(swarm, waiter->fetch, update))
            continue;
        gossip_answer_progress(
            update, waiter->token,
            (struct gossip_progress){.bytes = replica_excess(swarm_fetch_bytes(waiter->fetch), buffered),
                                     .total = waiter->fetch->content.length,
                                     .received_bytes = waiter->received_bytes});
        waiter->due_ms = swarm->now_ms + SWARM_PROGRESS_MS;
        replica_list_remove(&swarm->progress, &waiter->in_progress);
        replica_list_append(&swarm->progress, &waiter->in_progress);
    }
}
