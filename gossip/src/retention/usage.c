/* Usage: keeps the eviction policy (cache/cache.h) informed of what is stored and what is used.
 *
 * The policy tracks segments as they arrive or are used. Other stored data is *untracked*: all of it after a start, and
 * later what a lost seat leaves behind, or what the policy had no memory for. A *scan* over the store adopts such data
 * as the coldest. It runs only while eviction or the saving of the filter waits for it.
 *
 * Data that this node keeps as a voter is not tracked.
 *
 * Pinned data does not count toward a voter's quota (quota.c). Eviction would notice a pin only after it has
 * evicted all colder data. So under a quota, pinned segments are parked as soon as they are tracked, and each
 * scan catches up with the pins that have begun or ended.
 *
 * Key: 'U' → the filter of reused segments (cache/cache_filter.c) */
#include "retention/retention.h"

#include "gossip/group.h"
#include "replica/contents_buffer.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>

#define SCAN_PER_STEP   250 /* contents; each costs a few reads */
#define SCAN_STEP_MS    20
#define UNTRACKED_SHARE 32 /* Another scan is due when untracked data has grown by this share of the cache. */
/* A changed filter is saved after this time, and later in proportion to its size. */
#define SAVE_MS             10000
#define SAVE_ENTRIES_PER_MS 4

typedef void visit_segment(struct gossip_retention *retention, const struct cache_segment *segment,
                           const struct gossip_cache_read *read);

int retention_usage_init(struct gossip_retention *retention, uint64_t limit, uint64_t seed)
{
    struct retention_usage *usage = &retention->usage;
    struct replica_buffer record;
    int rv;
    /* A segment must have one owner in its cache group. */
    cache_init(&usage->cache, limit,
               gossip_group_size(retention->member) > 0 ? GOSSIP_GROUP_STRIPE : CACHE_SEGMENT_CHUNKS_MAX,
               gossip_mix(seed));
    usage->is_scanning = usage->are_seats_stale = true;
    replica_buffer_init(&record);
    rv = replica_kv_get(retention->log, "U", 1, &record);
    if (rv == 0)
        cache_filter_load(&usage->cache, record.data, record.size);
    replica_buffer_close(&record);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* What is tracked */

static void count_volume(struct gossip_retention *retention, const struct replica_id *volume)
{
    const bool has_seat = gossip_control_has_seat(retention->control, volume, &retention->self);
    retention->usage.seats_n += has_seat;
    retention->usage.buckets_n += has_seat && !retention_kept_is_all_of(retention, volume);
    retention->usage.volumes_n++;
}

void retention_usage_add_volume(struct gossip_retention *retention, const struct replica_id *volume)
{
    if (retention->usage.volumes_n + 1 == retention->table->n)
        count_volume(retention, volume);
    else
        retention->usage.are_seats_stale = true;
}

bool retention_usage_is_caching(struct gossip_retention *retention)
{
    struct retention_usage *usage = &retention->usage;
    if (usage->are_seats_stale || usage->volumes_n != retention->table->n) {
        const size_t before = usage->seats_n;
        usage->seats_n = usage->buckets_n = usage->volumes_n = 0;
        for (size_t i = 0; i < retention->table->n; i++)
            count_volume(retention, &retention->table->items[i]->id);
        if (usage->seats_n < before)
            retention_usage_rescan(retention);
        usage->are_seats_stale = false;
    }
    return retention->evict.limit > 0 && usage->seats_n - usage->buckets_n < usage->volumes_n;
}

struct keeping {
    const struct gossip_retention *retention;
    const struct replica_content_id *content;
};

static int is_kept_for_volume(void *context, const struct replica_id *volume)
{
    const struct keeping *keeping = context;
    bool is_kept;
    const int rv = retention_kept_is_by_seat(keeping->retention, volume, keeping->content, &is_kept);
    return rv != 0 ? rv : is_kept;
}

static bool is_kept_by_seat(const struct gossip_retention *retention,
                            const struct replica_content_id *content)
{
    return retention->usage.seats_n > 0 &&
           replica_map_reference_volumes(retention->map, content, is_kept_for_volume,
                                         &(struct keeping){retention, content}) > 0;
}

static uint32_t chunks_of(uint64_t bytes)
{
    return (uint32_t)((bytes + REPLICA_CHUNK_SIZE - 1) / REPLICA_CHUNK_SIZE);
}

/* The size of the chunks [first, end), where `end` may lie beyond the content. */
static uint64_t bytes_of(const struct replica_content_id *content, uint32_t first, uint32_t end)
{
    const uint64_t stop = (uint64_t)end * REPLICA_CHUNK_SIZE;
    return (stop < content->length ? stop : content->length) - (uint64_t)first * REPLICA_CHUNK_SIZE;
}

static uint32_t end_of(const struct replica_content_id *content, struct replica_range range)
{
    const uint64_t end = (uint64_t)range.first + range.count;
    return end < chunks_of(content->length) ? (uint32_t)end : chunks_of(content->length);
}

static struct cache_segment segment_at(const struct gossip_retention *retention,
                                       const struct replica_content_id *content, uint32_t chunk)
{
    const uint32_t chunks = cache_segment_chunks(&retention->usage.cache), first = chunk / chunks * chunks;
    return (struct cache_segment){*content, first, (uint32_t)bytes_of(content, first, first + chunks)};
}

/* Whether another member of this node's cache group keeps the segment, so that the copy here is evicted first. */
static bool is_foreign(const struct gossip_retention *retention, const struct cache_segment *segment)
{
    return gossip_group_is_foreign(retention->member, &segment->content, segment->first);
}

/* Buffered chunks have reserved their space, and eviction frees that too. */
static uint64_t occupied_bytes(const struct gossip_retention *retention,
                               const struct replica_content_id *content, struct replica_range range)
{
    const uint64_t buffered = replica_contents_buffer_bytes(retention->contents, content, range);
    return replica_min(buffered + replica_contents_stored(retention->contents, content, range),
                       bytes_of(content, range.first, end_of(content, range)));
}

/* Visits the segments that have stored data and overlap the read, and returns their bytes. visit may be NULL. A span
 * that is stored entirely or not at all takes one query, and other spans are halved. */
static uint64_t visit_stored(struct gossip_retention *retention, const struct gossip_cache_read *read,
                             visit_segment *visit)
{
    const struct replica_content_id *content = &read->content;
    const uint32_t chunks = cache_segment_chunks(&retention->usage.cache),
                   end = (chunks_of(read->offset + read->n) + chunks - 1) / chunks * chunks;
    uint32_t first = segment_at(retention, content, (uint32_t)(read->offset / REPLICA_CHUNK_SIZE)).first,
             span = end - first;
    uint64_t total = 0;
    while (first < end) {
        const uint32_t stop = span < end - first ? first + span : end;
        const uint64_t stored =
            occupied_bytes(retention, content, (struct replica_range){first, stop - first});
        if (stored > 0 && stored < bytes_of(content, first, stop) && stop - first > chunks) {
            span = (stop - first) / chunks / 2 * chunks;
            continue;
        }
        for (uint32_t at = first; stored > 0 && visit != NULL && at < stop; at += chunks) {
            struct cache_segment segment = segment_at(retention, content, at);
            segment.bytes = stored < segment.bytes ? (uint32_t)stored : segment.bytes;
            visit(retention, &segment, read);
        }
        total += stored;
        span = 2 * (stop - first);
        first = stop;
    }
    return total;
}

/* Under a quota, parks the tracked segments of the range if they are pinned, and unparks them otherwise. */
static void apply_pins(struct gossip_retention *retention, const struct replica_content_id *content,
                       struct replica_range range)
{
    struct cache *cache = &retention->usage.cache;
    bool is_pinned;

    if (retention->quota.bytes == 0 || retention_pins_keep(retention, PIN_ANY, content, &is_pinned) != 0)
        return;
    if (!is_pinned && cache->table.lists[CACHE_PINNED].n == 0)
        return;

    for (uint32_t at = range.first; at < end_of(content, range);) {
        const struct cache_segment segment = segment_at(retention, content, at);
        struct cache_entry *entry = cache_table_find(&cache->table, &segment);

        if (entry != NULL && is_pinned)
            cache_park(cache, entry, CACHE_PINNED);
        else if (entry != NULL && entry->list == CACHE_PINNED)
            cache_unpark(cache, entry);
        at = segment.first + cache_segment_chunks(cache);
    }
}

bool retention_usage_counts_toward_quota(const struct gossip_retention *retention,
                                         const struct replica_content_id *content)
{
    bool is_pinned;

    if (retention_pins_keep(retention, PIN_OWN | PIN_POOL, content, &is_pinned) != 0 || is_pinned)
        return false;
    return !is_kept_by_seat(retention, content);
}

/* Arrivals and uses */

void retention_usage_arrive(struct gossip_retention *retention, const struct replica_content_id *content,
                            struct replica_range range)
{
    bool is_needed = false;
    if (!retention_usage_is_caching(retention))
        return;
    /* A voter receives the data of a commit before the map references it. */
    if (retention->usage.seats_n > 0 &&
        (gossip_quorum_refers(retention->quorum, NULL, content) || is_kept_by_seat(retention, content) ||
         (replica_volume_need_exists(retention->log, NULL, content, &is_needed) == 0 && is_needed)))
        return;
    for (uint32_t chunk = range.first; chunk < end_of(content, range); chunk++) {
        struct cache_segment segment = segment_at(retention, content, chunk);
        segment.bytes = (uint32_t)bytes_of(content, chunk, chunk + 1);
        cache_arrive(&retention->usage.cache, &segment, is_foreign(retention, &segment));
    }
    apply_pins(retention, content, range);
}

static void use_segment(struct gossip_retention *retention, const struct cache_segment *segment,
                        const struct gossip_cache_read *read)
{
    struct cache *cache = &retention->usage.cache;
    const struct cache_entry *entry = cache_table_find(&cache->table, segment);
    /* A chunk can be read as soon as it is written, which is before its arrival is reported. */
    const bool is_new = entry == NULL && gossip_swarm_is_fetching(retention->swarm, &segment->content);
    if (read->is_open && (is_new || (entry != NULL && entry->is_unread)))
        return;
    if (entry != NULL && entry->list == CACHE_PINNED && retention->quota.bytes > 0)
        return;

    if (is_new)
        cache_arrive(cache, segment, is_foreign(retention, segment));
    cache_use(cache, segment, read->offset > (uint64_t)segment->first * REPLICA_CHUNK_SIZE,
              is_foreign(retention, segment));
    if (entry == NULL)
        apply_pins(retention, &segment->content, (struct replica_range){segment->first, 1});
}

void retention_usage_read(struct gossip_retention *retention, const struct gossip_cache_read *read,
                          uint64_t now_ms)
{
    struct cache *cache = &retention->usage.cache;
    struct cache_segment first;
    bool is_tracked;
    assert(read->n > 0);
    assert(read->offset + read->n <= read->content.length);
    if (!retention_usage_is_caching(retention))
        return;
    first = segment_at(retention, &read->content, (uint32_t)(read->offset / REPLICA_CHUNK_SIZE));
    is_tracked = cache_table_find(&cache->table, &first) != NULL;
    if (!is_tracked && is_kept_by_seat(retention, &read->content))
        return;
    if (now_ms > cache->now_ms)
        cache_set_time(cache, now_ms);
    if (is_tracked && read->offset + read->n <= (uint64_t)first.first * REPLICA_CHUNK_SIZE + first.bytes) {
        cache_begin_read(cache, read->n); /* The common case needs no query of the store. */
        use_segment(retention, &first, read);
        return;
    }
    cache_begin_read(cache, read->is_open ? visit_stored(retention, read, NULL) : read->n);
    visit_stored(retention, read, use_segment);
}

/* Uploads to storage nodes replicate a commit. If they were uses, every checkpoint would displace reused data. */
void retention_usage_upload(struct gossip_retention *retention, const struct gossip_swarm_event *event)
{
    const struct gossip_cache_read read = {.content = event->content,
                                           .offset = (uint64_t)event->piece.index * REPLICA_CHUNK_SIZE,
                                           .n = event->bytes};
    struct gossip_member_record receiver;
    if (event->code != 0 || event->piece.kind != REPLICA_PIECE_CHUNK || read.n == 0 ||
        read.offset + read.n > read.content.length || !retention_usage_is_caching(retention))
        return;
    if (!gossip_member_find(retention->member, &event->source, &receiver) ||
        (receiver.roles & GOSSIP_MEMBER_VOTE) == 0)
        retention_usage_read(retention, &read, event->time.now_ms);
}

static void write_segment(struct gossip_retention *retention, const struct cache_segment *segment,
                          const struct gossip_cache_read *read)
{
    cache_arrive(&retention->usage.cache, segment, is_foreign(retention, segment));
    use_segment(retention, segment, read);
}

static void reject_segment(struct gossip_retention *retention, const struct cache_segment *segment,
                           const struct gossip_cache_read *read)
{
    (void)read;
    cache_reject(&retention->usage.cache, segment);
}

/* A file that was written through a draft is only evicted whole. If it cannot stay, evicting older data first would empty
 * the cache in vain. */
void retention_usage_write(struct gossip_retention *retention, const struct replica_id *volume,
                           const struct replica_content_id *content)
{
    const struct gossip_cache_read all = {.content = *content, .n = content->length};
    uint64_t bytes;
    if (all.n == 0 || !retention_usage_is_caching(retention) || retention_kept_is_all_of(retention, volume))
        return;
    bytes = visit_stored(retention, &all, NULL);
    cache_begin_read(&retention->usage.cache, bytes);
    visit_stored(retention, &all, write_segment);
    if (retention_evict_is_oversize(retention, bytes))
        visit_stored(retention, &all, reject_segment);
}

static void keep_segment(struct gossip_retention *retention, const struct cache_segment *segment,
                         const struct gossip_cache_read *read)
{
    (void)read;
    if (cache_table_find(&retention->usage.cache.table, segment) != NULL && !is_foreign(retention, segment))
        cache_warm(&retention->usage.cache, segment);
}

void retention_usage_rank_base(struct gossip_retention *retention, const struct replica_content_id *content,
                               bool is_needed)
{
    const struct gossip_cache_read all = {.content = *content, .n = content->length};
    if (retention_usage_is_caching(retention) && !retention_evict_is_oversize(retention, content->length))
        visit_stored(retention, &all, is_needed ? keep_segment : reject_segment);
}

void retention_usage_warm(struct gossip_retention *retention, const struct replica_id *volume,
                          const struct replica_content_id *content, struct replica_range range)
{
    struct cache *cache = &retention->usage.cache;
    uint64_t bytes = 0;
    if (!retention_usage_is_caching(retention) || retention_kept_is_all_of(retention, volume))
        return;
    /* A sparse content may be far larger than the cache. */
    for (uint32_t at = range.first; at < end_of(content, range) && bytes < retention->evict.limit;) {
        const struct cache_segment segment = segment_at(retention, content, at);
        cache_warm(cache, &segment);
        bytes += segment.bytes;
        at = segment.first + cache_segment_chunks(cache);
    }
    apply_pins(retention, content, range);
}

void retention_usage_forget(struct gossip_retention *retention, const struct replica_content_id *content,
                            struct replica_range range)
{
    struct cache *cache = &retention->usage.cache;
    for (uint32_t at = range.first; at < end_of(content, range) && cache->table.n > 0;) {
        const struct cache_segment segment = segment_at(retention, content, at);
        struct cache_entry *entry = cache_table_find(&cache->table, &segment);
        const struct replica_range all = {segment.first, cache_segment_chunks(cache)};
        if (entry != NULL) {
            cache_table_set_bytes(&cache->table, entry, (uint32_t)occupied_bytes(retention, content, all));
            if (entry->segment.bytes == 0)
                cache_remove(cache, entry);
        }
        at = all.first + all.count;
    }
}

void retention_usage_trim_buffer(struct gossip_retention *retention)
{
    const struct replica_buffer_ops *ops = retention->contents->ops->buffer;
    struct replica_chunk_name chunk;
    while (ops != NULL && ops->drop(retention->contents, &chunk)) {
        retention_usage_forget(retention, &chunk.content, (struct replica_range){chunk.index, 1});
        gossip_swarm_note_evicted(retention->swarm, &chunk.content, (struct replica_range){chunk.index, 1});
    }
}

/* The scan */

static uint64_t untracked_bytes(const struct gossip_retention *retention)
{
    struct replica_contents_totals totals;
    uint64_t known;
    replica_contents_totals(retention->contents, &totals);
    known = totals.reserved;
    for (size_t list = 0; list < CACHE_LISTS_N; list++)
        known += retention->usage.cache.table.lists[list].bytes;
    return totals.bytes > known ? totals.bytes - known : 0;
}

bool retention_usage_has_untracked(const struct gossip_retention *retention)
{
    return untracked_bytes(retention) > retention->usage.untracked_bytes;
}

void retention_usage_rescan(struct gossip_retention *retention)
{
    retention->usage.is_scanning = true;
    retention->usage.scan.begun = false;
}

static void adopt_segment(struct gossip_retention *retention, const struct cache_segment *segment,
                          const struct gossip_cache_read *read)
{
    (void)read;
    cache_adopt(&retention->usage.cache, segment, is_foreign(retention, segment));
}

static void end_scan(struct gossip_retention *retention)
{
    struct retention_usage *usage = &retention->usage;
    usage->is_scanning = usage->scan.begun = false;
    usage->untracked_bytes = untracked_bytes(retention);
    usage->overflows = usage->cache.overflows;
    usage->scanned_ms = usage->cache.now_ms;
    cache_filter_close(&usage->cache);
}

int retention_usage_scan(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_usage *usage = &retention->usage;
    const uint64_t untracked = untracked_bytes(retention);
    if (!retention_usage_is_caching(retention) && usage->seats_n > 0) {
        end_scan(retention);
        usage->untracked_bytes = 0; /* So the next scan is due when this node caches a volume. */
        return 0;
    }
    if (untracked < usage->untracked_bytes)
        usage->untracked_bytes = untracked;
    if (untracked > usage->untracked_bytes + retention->evict.limit / UNTRACKED_SHARE ||
        usage->overflows != usage->cache.overflows)
        usage->is_scanning = true;
    for (size_t i = 0; i < SCAN_PER_STEP && usage->is_scanning && update->reads < GOSSIP_STEP_READS_MAX;
         i++) {
        struct gossip_cache_read all = {0};
        const int rv = retention_kept_next(retention, &usage->scan, &all.content);
        if (rv == REPLICA_E_NOTFOUND) {
            end_scan(retention);
            return 0;
        }
        if (rv != 0)
            return rv;
        all.n = all.content.length;
        if (!is_kept_by_seat(retention, &all.content)) {
            visit_stored(retention, &all, adopt_segment);
            apply_pins(retention, &all.content, REPLICA_RANGE_ALL);
        }
        update->reads += 3;
    }
    return 0;
}

/* Saving */

/* The loaded filter stays until the first scan has ended: only then does the policy know all that it says. */
void retention_usage_save(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_usage *usage = &retention->usage;
    struct replica_buffer record;
    if (usage->saved_promotions == usage->cache.promotions || usage->cache.filter.size > 0 ||
        retention->running->failed != 0)
        return;
    replica_buffer_init(&record);
    cache_filter_save(&usage->cache, &record);
    if (!record.failed)
        replica_kv_batch_put(&update->log, "U", 1, record.data, record.size);
    replica_buffer_close(&record);
    usage->saved_promotions = usage->cache.promotions;
}

int retention_usage_continue(struct gossip_retention *retention, uint64_t now_ms,
                             struct gossip_update *update)
{
    struct retention_usage *usage = &retention->usage;
    if (usage->saved_promotions == usage->cache.promotions)
        return 0;
    if (usage->cache.filter.size > 0) {
        const bool is_due = now_ms >= usage->scan_ms && update->reads < GOSSIP_STEP_READS_MAX;
        if (is_due)
            usage->scan_ms = now_ms + SCAN_STEP_MS;
        gossip_update_wake(update, usage->scan_ms);
        return is_due ? retention_usage_scan(retention, update) : 0;
    }
    if (usage->save_ms == 0)
        usage->save_ms = now_ms + SAVE_MS + usage->cache.table.n / SAVE_ENTRIES_PER_MS;
    if (now_ms < usage->save_ms) {
        gossip_update_wake(update, usage->save_ms);
        return 0;
    }
    usage->save_ms = 0;
    retention_usage_save(retention, update);
    return 0;
}
