/* Decides for each slot of a content whether it has a location already, can reuse one, or has to be uploaded.
 *
 * A changed file reuses the locations of its unchanged chunks, and a copy from another volume reuses all. The work is done
 * in *windows*: first the slots of the ids, then the chunks of each page. */
#include "bucket/write/bucket_stage.h"

#include "bucket/write/bucket_append.h"
#include "replica/append.h"
#include "replica/merkle.h"
#include "replica/mutant.h"

#include <stdlib.h>

#define WINDOW_SLOTS (REPLICA_PAGE_CHUNKS + 1) /* The largest content has that many slots of ids. */
#define PAGE_READS   16                        /* what comparing two pages costs */

#define JOINED_CHUNKS 8 /* fill the smallest usual object */

enum slot_state {
    SLOT_NEW,
    SLOT_SHARED,  /* The source has the same bytes. */
    SLOT_CLAIMED, /* It reuses a claim. Any claim may be false, so it reuses the others, too. */
    SLOT_LOCATED,
};

struct window {
    uint32_t first, count;
    uint32_t source_first; /* the source's slot that corresponds to `first` */
    uint8_t states[WINDOW_SLOTS];
};

bool bucket_stage_plan_is_trusted(void *context, const struct replica_location *location)
{
    return !location->is_retired &&
           (replica_id_is_zero(&location->claimant) || replica_id_equal(&location->claimant, context));
}

static int collect_usable(void *context, const struct replica_location *location)
{
    struct location_list *list = context;
    if (location->is_retired)
        return 0;
    if (replica_grow(&list->items, list->n, &list->capacity, sizeof *location) != 0)
        return REPLICA_E_NOMEM;
    list->items[list->n++] = *location;
    return 0;
}

static int list_usable(struct gossip_bucket *bucket, struct replica_volume *replica,
                       const struct replica_content_id *content, struct location_list *list)
{
    list->n = 0;
    if (content->length == 0)
        return 0;
    return replica_catalog_locations(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                     content, &bucket->update->reads, collect_usable, list);
}

static void drop_claims(struct location_list *list)
{
    size_t kept = 0;
    for (size_t i = 0; i < list->n; i++)
        if (replica_id_is_zero(&list->items[i].claimant))
            list->items[kept++] = list->items[i];
    list->n = kept;
}

int bucket_stage_plan_begin(struct gossip_bucket *bucket, struct stage_planner *planner,
                            const struct bucket_volume *volume, struct replica_volume *origin,
                            const struct replica_content_id *content,
                            const struct replica_content_id *previous)
{
    struct replica_volume *replica = bucket_replica(bucket, volume);
    int rv;
    planner->volume = volume;
    planner->content = *content;
    planner->is_copy = origin != NULL;
    planner->slot = 0;
    planner->source = planner->is_copy ? *content : *previous;
    planner->lacks_unchanged = !planner->is_copy && !planner->is_prefix &&
                               replica_contents_derived_base(bucket->contents, content, &planner->source);
    rv = list_usable(bucket, replica, content, &planner->own);
    if (rv == 0)
        rv = list_usable(bucket, planner->is_copy ? origin : replica, &planner->source, &planner->reusable);
    if (planner->ignores_own && !REPLICA_MUTANT(BUCKET_PLAN_BY_UNCONFIRMED))
        planner->own.n = 0;
    if (planner->ignores_claims) {
        drop_claims(&planner->own);
        drop_claims(&planner->reusable);
    }
    if (planner->reusable.n == 0)
        planner->source.length = 0;
    else
        planner->lacks_unchanged = false;
    return rv;
}

void bucket_stage_plan_close(struct stage_planner *planner)
{
    free(planner->own.items);
    free(planner->reusable.items);
    replica_buffer_close(&planner->ids);
    replica_buffer_close(&planner->source_ids);
}

/* Zero chunks count as new, because a hole of their own keeps no older object alive. */
static int compare_page(struct gossip_bucket *bucket, struct stage_planner *planner, uint32_t page,
                        struct window *window)
{
    struct replica_contents *contents = bucket->contents;
    const struct replica_buffer *ids = &planner->ids, *others = &planner->source_ids;
    struct replica_hash zero;
    int rv = replica_contents_read_ids(contents, &planner->source, page, &planner->source_ids);
    bucket->update->reads += PAGE_READS;
    if (rv == 0)
        rv = replica_contents_read_ids(contents, &planner->content, page, &planner->ids);
    if (rv != 0)
        return rv == REPLICA_E_NOMEM ? rv : REPLICA_E_ABSENT;
    replica_merkle_zero_chunk(REPLICA_CHUNK_SIZE, &zero);
    for (size_t at = 0; at < ids->size && at < others->size; at += sizeof zero)
        if (memcmp(ids->data + at, others->data + at, sizeof zero) == 0 &&
            memcmp(ids->data + at, &zero, sizeof zero) != 0)
            window->states[at / sizeof zero] = SLOT_SHARED;
    return 0;
}

static int open_window(struct gossip_bucket *bucket, struct stage_planner *planner, struct window *window,
                       uint32_t *ret_chunk)
{
    const uint64_t length = planner->content.length;
    const struct replica_piece piece = replica_extent_piece(length, planner->slot);
    const uint32_t page = piece.index / REPLICA_PAGE_CHUNKS;
    const bool has_chunks = piece.kind == REPLICA_PIECE_CHUNK;
    window->first = window->source_first = planner->slot;
    window->count = has_chunks ? replica_merkle_page_chunks(length, page)
                               : replica_extent_slot(length, (struct replica_piece){REPLICA_PIECE_CHUNK, 0});
    memset(window->states, planner->is_copy ? SLOT_SHARED : SLOT_NEW, window->count);
    *ret_chunk = piece.index;
    if (planner->is_copy || !has_chunks || page >= replica_merkle_pages(planner->source.length))
        return 0;
    window->source_first = replica_extent_slot(planner->source.length, piece);
    if (!planner->is_prefix)
        return compare_page(bucket, planner, page, window);
    memset(window->states, SLOT_SHARED, window->count);
    return 0;
}

/* The indexes [*ret_at, *ret_end) of the window that an extent has. first: the extent's slot for index 0. */
static void intersect(const struct window *window, uint32_t first, const struct replica_extent *extent,
                      uint32_t *ret_at, uint32_t *ret_end)
{
    const uint32_t end = extent->first + extent->count;
    *ret_at = extent->first > first ? extent->first - first : 0;
    *ret_end = end <= first ? 0 : end - first < window->count ? end - first : window->count;
}

static void mark_located(struct gossip_bucket *bucket, const struct stage_planner *planner,
                         struct window *window)
{
    for (size_t i = 0; i < planner->own.n; i++) {
        uint32_t at, end;
        intersect(window, window->first, &planner->own.items[i].extent, &at, &end);
        if (at < end && bucket_stage_plan_is_trusted(&bucket->self, &planner->own.items[i]))
            memset(window->states + at, SLOT_LOCATED, end - at);
    }
}

static int reuse(const struct stage_planner *planner, const struct replica_location *location,
                 struct window *window, struct bucket_plan *plan)
{
    const enum slot_state state = replica_id_is_zero(&location->claimant) ? SLOT_LOCATED : SLOT_CLAIMED;
    uint32_t at, end;
    int rv = 0;
    /* The objects of a prefix are not copied, and a short chunk is never a hole. */
    if ((planner->is_copy && location->extent.prefix.n > 0) ||
        (planner->is_prefix && location->extent.is_hole))
        return 0;
    intersect(window, window->source_first, &location->extent, &at, &end);
    for (; at < end && rv == 0; at++) {
        const uint32_t first = at;
        struct replica_location part = *location;
        for (; at < end && (window->states[at] == SLOT_SHARED || window->states[at] == SLOT_CLAIMED); at++)
            window->states[at] = (uint8_t)state;
        if (at == first)
            continue;
        part.extent = replica_extent_part(&location->extent, window->source_first + first, at - first);
        part.extent.content = planner->content;
        part.extent.first = window->first + first;
        bucket_append_truncate(&part);
        rv = bucket_upload_add_reused(plan, &part);
    }
    return rv;
}

/* The location of the source's last chunk on which an append can build; NULL: there is none. Another node's claim may be
 * false, and so may any of several that this node has inherited. What a seat uploads counts as verified. */
static const struct replica_location *find_last_chunk(const struct gossip_bucket *bucket,
                                                      const struct stage_planner *planner)
{
    const bool is_seat = gossip_control_has_seat(bucket->control, &planner->volume->id, &bucket->self);
    const struct replica_location *claim = NULL;
    size_t claims = 0;
    for (size_t i = 0; i < planner->reusable.n; i++) {
        const struct replica_location *at = &planner->reusable.items[i];
        if (at->extent.first + at->extent.count != replica_extent_slots(planner->source.length))
            continue;
        if (replica_id_is_zero(&at->claimant) || REPLICA_MUTANT(BUCKET_PREFIX_FROM_CLAIM))
            return at;
        if (!replica_id_equal(&at->claimant, &bucket->self))
            continue;
        claim = at;
        claims++;
    }
    return claims == 1 && !is_seat ? claim : NULL;
}

/* A chunk that has become full is uploaded whole, so only the end of a file ever takes several requests. */
static int plan_prefix(struct gossip_bucket *bucket, const struct stage_planner *planner,
                       struct bucket_plan *plan)
{
    const uint64_t before = planner->source.length, length = planner->content.length;
    if (before % REPLICA_CHUNK_SIZE == 0 || before >= length ||
        before / REPLICA_CHUNK_SIZE != length / REPLICA_CHUNK_SIZE ||
        !bucket_append_is_enabled(bucket, planner->volume))
        return 0;
    const struct replica_location *found = find_last_chunk(bucket, planner);
    if (found == NULL || found->extent.is_hole ||
        !(replica_append_extends(bucket->contents, &planner->content, &planner->source,
                                 &bucket->update->reads) ||
          REPLICA_MUTANT(BUCKET_PREFIX_UNCOMPARED)))
        return 0;
    struct replica_location last = *found;
    last.extent = replica_extent_part(&found->extent, replica_extent_slots(before) - 1, 1);
    const struct replica_prefix prefix = bucket_append_choose_prefix(&last, length - before);
    plan->has_claimed_prefix |=
        !replica_id_is_zero(&last.claimant) && !REPLICA_MUTANT(BUCKET_PREFIX_FROM_CLAIM);
    return bucket_upload_add_prefix(plan, &planner->content, &prefix);
}

/* A log gets one location for each chunk, and each later version inherits all of them. So an append that completes a run of such
 * chunks uploads that run again. */
static void join_chunks(const struct gossip_bucket *bucket, const struct stage_planner *planner,
                        struct window *window)
{
    const uint64_t length = planner->content.length, before = planner->source.length;
    const uint32_t run = (uint32_t)(before / REPLICA_CHUNK_SIZE / JOINED_CHUNKS * JOINED_CHUNKS);
    const struct replica_piece piece = {REPLICA_PIECE_CHUNK, run};
    const uint32_t at = replica_extent_slot(length, piece) - window->first,
                   first = replica_extent_slot(before, piece);
    size_t singles = 0;
    if (length / REPLICA_CHUNK_SIZE < run + JOINED_CHUNKS || at >= window->count)
        return;
    for (size_t i = 0; i < planner->reusable.n; i++)
        singles +=
            planner->reusable.items[i].extent.first >= first && planner->reusable.items[i].extent.count <= 2;
    if (singles >= JOINED_CHUNKS - 2 &&
        replica_contents_state(bucket->contents, &planner->content) >= REPLICA_CONTENTS_FILLED)
        memset(window->states + at, SLOT_NEW, JOINED_CHUNKS);
}

static int plan_window(struct gossip_bucket *bucket, struct stage_planner *planner, struct window *window,
                       struct bucket_plan *plan)
{
    int rv = 0;
    join_chunks(bucket, planner, window);
    mark_located(bucket, planner, window);
    for (int claims = 0; claims <= 1; claims++) /* Verified locations come first. */
        for (size_t i = 0; i < planner->reusable.n && rv == 0; i++)
            if (replica_id_is_zero(&planner->reusable.items[i].claimant) == (claims == 0))
                rv = reuse(planner, &planner->reusable.items[i], window, plan);
    for (uint32_t at = 0; at < window->count && rv == 0; at++) {
        if (window->states[at] == SLOT_SHARED && !planner->is_copy)
            planner->lacks_unchanged = true;
        if (window->states[at] == SLOT_NEW || window->states[at] == SLOT_SHARED)
            rv = bucket_upload_add_span(plan, (struct bucket_span){planner->content, window->first + at, 1});
    }
    bucket->update->reads += 1 + (window->count + planner->own.n + planner->reusable.n) / 64;
    planner->slot += window->count;
    if (rv == 0 && planner->slot == replica_extent_slots(planner->content.length) &&
        window->states[window->count - 1] == SLOT_NEW)
        rv = plan_prefix(bucket, planner, plan);
    return rv;
}

int bucket_stage_plan_continue(struct gossip_bucket *bucket, struct stage_planner *planner,
                               struct bucket_plan *plan, uint32_t *ret_chunk)
{
    int rv = 0;
    while (rv == 0 && planner->slot < replica_extent_slots(planner->content.length)) {
        struct window window;
        rv = bucket->update->reads >= GOSSIP_STEP_READS_MAX
                 ? REPLICA_E_AGAIN
                 : open_window(bucket, planner, &window, ret_chunk);
        if (rv == 0)
            rv = plan_window(bucket, planner, &window, plan);
    }
    return rv;
}
