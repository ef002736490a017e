/* Eviction: a store that holds more than it should lets go of contents that it keeps only as a cache.
 *
 * What goes is named by nothing but versions of volumes that this store does not vote for (so the voters have
 * it), is not pinned, and did not come in lately. In no particular order: contents are visited by their ids,
 * which are hashes. Open descriptors go on reading. */
#include "peer/peer.h"

#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define EVICT_STEP_MS    20    /* between looks while there is too much */
#define EVICT_REST_MS    10000 /* after a pass that found nothing to let go of */
#define EVICT_PER_STEP   20    /* contents in one look; each costs a few reads, and a removal a write */
#define EVICT_AT_ONCE    100   /* contents looked at to make space for one that is wanted now */
#define EVICT_FULL_MS    1000  /* for so long it is believed that nothing goes */
#define EVICT_FORMER_MAX 16    /* versions of a file among which one is looked for that is here */
#define EVICT_FRESH_MS   200 /* what came in is its reader's for that long: he opens it after the next sync */

/* What a content that is larger than the limit takes of it while it is read: a model may have many such
 * files, which are loaded at once. A few readers of one need some chunks each, which a smaller cache has
 * not. */
#define EVICT_ROOM_SHARE 16
#define EVICT_ROOM_MIN   (8 * REPLICA_CHUNK_SIZE)

enum { FORMER_FOUND = 1, FORMER_NONE };

static struct peer_recent *find_recent(const struct peer_evict *evict,
                                       const struct replica_content_id *content)
{
    for (size_t i = 0; i < evict->recent_n; i++)
        if (replica_content_id_equal(&evict->recent[i].content, content))
            return &evict->recent[i];
    return NULL;
}

/* The next to be looked at stays the same. */
static void forget_recent(struct peer_evict *evict, struct peer_recent *recent)
{
    size_t i = (size_t)(recent - evict->recent);
    assert(i < evict->recent_n);
    memmove(recent, recent + 1, (--evict->recent_n - i) * sizeof *recent);
    if (i < evict->recent_at)
        evict->recent_at--;
}

/* A reader touches a content with each chunk: that takes nobody else's place. */
void peer_evict_touch(struct gossip_peer *peer, const struct replica_content_id *content, uint64_t came_ms)
{
    struct peer_evict *evict = &peer->evict;
    struct peer_recent *before = find_recent(evict, content);
    if (evict->recent == NULL)
        evict->recent = calloc(EVICT_RECENT, sizeof *evict->recent);
    if (evict->recent == NULL)
        return;
    if (before != NULL)
        forget_recent(evict, before);
    else if (evict->recent_n == EVICT_RECENT)
        forget_recent(evict, &evict->recent[0]);
    assert(evict->recent_n < EVICT_RECENT);
    evict->recent[evict->recent_n++] = (struct peer_recent){.content = *content, .came_ms = came_ms};
}

void peer_evict_within(struct gossip_peer *peer, uint64_t limit_bytes, uint64_t exceeding_bytes,
                       uint64_t free_bytes)
{
    assert(exceeding_bytes <= limit_bytes);
    if (peer->evict.limit == 0)
        return;
    peer->evict.pressed = free_bytes == 0;
    peer->evict.limit = limit_bytes > 0 ? limit_bytes : 1;
    peer->evict.exceeding = exceeding_bytes;
}

static bool holds_more(const struct gossip_peer *peer, uint64_t above)
{
    struct replica_contents_totals totals;
    replica_contents_totals(peer->contents, &totals);
    return totals.bytes > above;
}

/* What is read has only the usual limit, also while the store exceeds it for what was written. */
uint64_t peer_evict_room(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    const uint64_t limit = peer->evict.limit - peer->evict.exceeding, share = limit / EVICT_ROOM_SHARE,
                   room = share > EVICT_ROOM_MIN ? share : EVICT_ROOM_MIN;
    return limit > room && content->length >= limit ? room : 0;
}

/* Whether the store has not reserved what a wanted content will take. It does so when the content's first ids
 * arrive, of a narrow one before that. */
static bool is_unreserved(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    struct replica_piece first = {REPLICA_PIECE_ROOT, 0};
    enum replica_contents_state state = replica_contents_state(peer->contents, content);
    uint64_t room, taken;
    if (state != REPLICA_CONTENTS_PARTIAL || content->length <= REPLICA_CHUNK_SIZE)
        return state == REPLICA_CONTENTS_ABSENT;
    if (replica_merkle_pages(content->length) == 1)
        first.kind = REPLICA_PIECE_PAGE;
    replica_contents_room(peer->contents, content, &room, &taken);
    return room == 0 && !replica_contents_has(peer->contents, content, first);
}

/* Bytes that it will still take: all of it, unless the store has seen that some of that is here. */
static uint64_t missing_bytes(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    const uint64_t room = peer_evict_room(peer, content);
    uint64_t lacking;
    if (!is_unreserved(peer, content))
        return 0;
    if (room > 0)
        return room;
    lacking = replica_contents_lacking(peer->contents, content);
    return lacking > 0 ? lacking : content->length;
}

static void begin_round(struct peer_evict *evict)
{
    evict->looked = evict->recent_looked = evict->full_ms = 0;
    evict->awaited = evict->unnamed = false;
}

static bool is_round_over(const struct gossip_peer *peer)
{
    struct replica_contents_totals totals;
    replica_contents_totals(peer->contents, &totals);
    return peer->evict.looked >= totals.count && peer->evict.recent_looked >= peer->evict.recent_n;
}

/* What nothing names goes by itself in a while: whoever wants its space waits for that. */
static int look_for_unnamed(struct gossip_peer *peer, const struct replica_content_id *content)
{
    bool refers = true;
    int rv = peer->evict.unnamed ? 0 : peer_kept_refers(peer, NULL, content, &refers);
    peer->evict.unnamed = peer->evict.unnamed || !refers;
    return rv;
}

/* Lets go of content, if it may go and nobody waits for it. The limit holds while voters are away, too: what
 * is read now comes before what others might ask for until they are back. */
static int let_go_of(struct gossip_peer *peer, const struct replica_content_id *content, bool fresh)
{
    enum peer_kept kept;
    bool takes;
    int rv = peer_kept_why(peer, content, &kept);
    if (rv == 0 && kept == PEER_KEPT_IN_USE)
        rv = look_for_unnamed(peer, content);
    if (rv != 0 || (kept != PEER_CACHED && kept != PEER_KEPT_ALONE))
        return rv;
    takes = missing_bytes(peer, content) == 0; /* one that was only begun would give nothing */
    if (fresh || gossip_swarm_is_fetching(peer->swarm, content)) {
        peer->evict.awaited = peer->evict.awaited || takes;
        return 0;
    }
    rv = replica_contents_remove(peer->contents, content);
    peer->evict.found = peer->evict.found || rv == 0;
    if (rv == 0 && takes) {
        begin_round(&peer->evict);
        peer->evict.recent_at = 0; /* of those that came in last, the oldest go first */
    }
    peer->evict.awaited = peer->evict.awaited || (rv == REPLICA_E_BUSY && takes); /* being synced, or read */
    return rv == REPLICA_E_BUSY || rv == REPLICA_E_ABSENT ? 0 : rv; /* a reader has just found it damaged */
}

/* Looks at up to max contents, but those that came in last, while more than `above` bytes are held. *ret_end:
 * there was none left in this pass. */
static int let_go(struct gossip_peer *peer, uint64_t above, size_t max, size_t *reads, bool *ret_end)
{
    struct peer_evict *evict = &peer->evict;
    *ret_end = false;
    for (size_t i = 0; i < max && holds_more(peer, above); i++) {
        struct replica_content_id content;
        int rv = peer_kept_next(peer, &evict->pass, &content);
        *ret_end = rv == REPLICA_E_NOTFOUND;
        if (rv != 0)
            return *ret_end ? 0 : rv;
        evict->looked++;
        if (find_recent(evict, &content) == NULL)
            rv = let_go_of(peer, &content, false);
        *reads += 8;
        if (rv != 0)
            return rv;
    }
    return 0;
}

/* The same of those that came in last, from the older to the newer ones. refused: the store has refused bytes, so
 * it has looked what is new in them, and former versions are spared no longer. */
static int let_go_recent(struct gossip_peer *peer, uint64_t above, size_t max, bool refused, uint64_t now_ms,
                         size_t *reads)
{
    struct peer_evict *evict = &peer->evict;
    size_t looked = 0;
    for (size_t i = 0; i < evict->recent_n && looked < max && holds_more(peer, above); i++) {
        const struct peer_recent *recent;
        int rv;
        if (evict->recent_at >= evict->recent_n)
            evict->recent_at = 0;
        recent = &evict->recent[evict->recent_at++];
        evict->recent_looked++;
        if (replica_contents_state(peer->contents, &recent->content) == REPLICA_CONTENTS_ABSENT)
            continue;
        rv = let_go_of(peer, &recent->content,
                       now_ms < recent->came_ms + EVICT_FRESH_MS && !(recent->spared && refused));
        looked++;
        *reads += 8;
        if (rv != 0)
            return rv;
    }
    return 0;
}

static void end_pass(struct peer_evict *evict, uint64_t at_ms)
{
    evict->at_ms = at_ms;
    evict->pass.begun = evict->found = false;
}

/* Evicts until no more than `above` bytes are held, as far as one step may look. */
static int make_space(struct gossip_peer *peer, uint64_t above, bool refused, uint64_t now_ms, size_t *reads)
{
    struct peer_evict *evict = &peer->evict;
    bool end;
    int rv = let_go(peer, above, EVICT_AT_ONCE, reads, &end);
    if (rv == 0 && end) { /* from where the pass began */
        end_pass(evict, evict->at_ms);
        rv = let_go(peer, above, EVICT_AT_ONCE, reads, &end);
    }
    return rv == 0 ? let_go_recent(peer, above, EVICT_AT_ONCE, refused, now_ms, reads) : rv;
}

/* Bytes that other contents will take, which were asked for before and are still on their way. */
static uint64_t promised_bytes(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    const struct peer_evict *evict = &peer->evict;
    uint64_t bytes = 0;
    for (size_t i = 0; i < evict->recent_n; i++) {
        const struct peer_recent *recent = &evict->recent[i];
        if (recent->came_ms == 0 && !replica_content_id_equal(&recent->content, content) &&
            gossip_swarm_is_fetching(peer->swarm, &recent->content))
            bytes += missing_bytes(peer, &recent->content);
    }
    return bytes;
}

/* That nothing goes is believed for a while. */
static void doubt_round(struct peer_evict *evict, uint64_t now_ms)
{
    if (evict->full_ms != 0 && now_ms >= evict->full_ms + EVICT_FULL_MS)
        begin_round(evict);
}

/* Whether the space that is taken now will be free in a while. It will not once all contents were looked at,
 * and none of them goes. */
static bool is_worth_waiting(struct gossip_peer *peer, uint64_t now_ms, struct gossip_update *update)
{
    struct peer_evict *evict = &peer->evict;
    if (!is_round_over(peer))
        return true;
    if (evict->awaited || evict->unnamed) {
        if (!evict->awaited && peer->collect.hurried == 0)
            peer_collect_soon(peer, update);
        begin_round(evict);
        return true;
    }
    if (evict->full_ms == 0)
        evict->full_ms = now_ms;
    return false;
}

int peer_evict_make_space(struct gossip_peer *peer, const struct replica_content_id *content, bool spared,
                          uint64_t now_ms, struct gossip_update *update)
{
    struct peer_evict *evict = &peer->evict;
    uint64_t own, missing, above;
    int rv;
    if (evict->limit == 0 || !peer_kept_is_known_of_seats(peer))
        return 0;
    own = missing_bytes(peer, content);
    if (spared && own == content->length)
        own = REPLICA_CHUNK_SIZE; /* to begin it */
    if (own == 0 || own >= evict->limit)
        return 0;
    doubt_round(evict, now_ms);
    missing = own + promised_bytes(peer, content);
    if (missing >= evict->limit)
        return REPLICA_E_BUSY;
    above = evict->limit - missing;
    rv = make_space(peer, above, false, now_ms, &update->reads);
    evict->awaited = evict->awaited || missing > own;
    return rv == 0 && holds_more(peer, above) && is_worth_waiting(peer, now_ms, update) ? REPLICA_E_BUSY : rv;
}

struct former {
    const struct gossip_peer *peer;
    const struct replica_content_id *wanted;
    struct replica_content_id found;
    size_t looked;
};

static int look_at_version(void *context, const struct replica_version *version)
{
    struct former *former = context;
    const struct replica_blob *blob = &version->entry.blob;
    if (++former->looked > EVICT_FORMER_MAX)
        return FORMER_NONE;
    if (version->tombstone || version->entry.kind != REPLICA_KIND_FILE ||
        blob->kind != REPLICA_BLOB_CONTENT || blob->content.length <= REPLICA_CHUNK_SIZE ||
        replica_content_id_equal(&blob->content, former->wanted) ||
        replica_contents_state(former->peer->contents, &blob->content) != REPLICA_CONTENTS_COMPLETE)
        return 0;
    former->found = blob->content;
    return FORMER_FOUND;
}

static void spare(struct gossip_peer *peer, const struct replica_content_id *content, uint64_t now_ms)
{
    struct peer_recent *recent;
    peer_evict_touch(peer, content, now_ms);
    recent = find_recent(&peer->evict, content);
    if (recent != NULL)
        recent->spared = true;
}

int peer_evict_spare_former(struct gossip_peer *peer, const struct replica_id *volume,
                            const struct replica_content_id *content, uint64_t now_ms, bool *ret_spared)
{
    const struct replica_volume *attached = gossip_peer_volume(peer, volume);
    struct former former = {.peer = peer, .wanted = content};
    char path[REPLICA_PATH_MAX + 1];
    int rv;
    *ret_spared = false;
    if (peer->evict.limit == 0 || attached == NULL || content->length <= REPLICA_CHUNK_SIZE ||
        peer_evict_room(peer, content) > 0 || !is_unreserved(peer, content))
        return 0;
    rv = replica_map_reference_any_name(replica_volume_map(attached), content, path);
    if (rv == 0)
        rv = replica_map_history(replica_volume_map(attached), (struct replica_path){path, strlen(path)},
                                 look_at_version, &former);
    if (rv == FORMER_FOUND) {
        spare(peer, &former.found, now_ms);
        *ret_spared = true;
    }
    return rv > 0 || rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* One look is enough for an answer, though others may go: a full voter would have to look through all that it
 * keeps before it could refuse a commit. Who tries again has others looked at. */
static int make_space_for(struct gossip_peer *peer, uint64_t bytes, uint64_t now_ms,
                          struct gossip_update *update)
{
    struct peer_evict *evict = &peer->evict;
    const bool awaited_before = evict->awaited;
    struct replica_contents_totals before;
    uint64_t above;
    bool awaited;
    int rv;
    if (evict->limit <= bytes)
        return REPLICA_E_NOSPACE;
    if (!peer_kept_is_known_of_seats(peer))
        return REPLICA_E_BUSY;
    replica_contents_totals(peer->contents, &before);
    above = evict->limit - bytes;
    /* The bytes were refused though they are within the limit: others have filled the disk since it was set.
     * So as much is evicted as is needed. */
    if (before.bytes <= above)
        above = before.bytes > bytes ? before.bytes - bytes : 0;
    evict->awaited = false;
    rv = make_space(peer, above, true, now_ms, &update->reads);
    awaited = evict->awaited;
    evict->awaited = awaited || awaited_before;
    if (rv != 0 || (before.bytes > 0 && !holds_more(peer, before.bytes - 1)))
        return rv;
    return awaited ? REPLICA_E_BUSY : REPLICA_E_NOSPACE;
}

int peer_evict_for(struct gossip_peer *peer, uint64_t bytes, uint64_t now_ms, struct gossip_update *update)
{
    int rv = make_space_for(peer, bytes, now_ms, update);
    if (rv == 0) /* the disk has its space only after that */
        update->sync = true;
    if (rv == REPLICA_E_NOSPACE)
        peer_collect_soon(peer, update);
    return rv;
}

int peer_evict(struct gossip_peer *peer, struct gossip_time time, struct gossip_update *update)
{
    struct peer_evict *evict = &peer->evict;
    uint64_t above = evict->limit - evict->limit / GOSSIP_PEER_SPARE;
    bool end, found;
    int rv;
    if (evict->limit == 0 || time.now_ms < evict->at_ms || update->reads >= GOSSIP_STEP_READS_MAX)
        return 0;
    evict->at_ms = time.now_ms + EVICT_STEP_MS;
    if (!peer_kept_is_known_of_seats(peer))
        return 0;
    rv = let_go(peer, above, EVICT_PER_STEP, &update->reads, &end);
    if (rv == 0 && end && evict->pressed)
        rv = let_go_recent(peer, above, EVICT_PER_STEP, false, time.now_ms, &update->reads);
    found = evict->found;
    if (end)
        end_pass(evict, time.now_ms + (found ? EVICT_STEP_MS : EVICT_REST_MS));
    if (holds_more(peer, above))
        gossip_update_wake(update, evict->at_ms);
    return rv;
}
