/* volume.evict: lets go of contents of some paths, or of a whole volume, that this node keeps only as a
 * cache. */
#include "services/api/fs.h"
#include "services/api/selection.h"

#include <assert.h>
#include <stdlib.h>

struct evicting {
    struct api_call *call;
    struct api_selection selection; /* of paths; none: all that the volume names */
    struct replica_content_id batch[GOSSIP_RELEASE_MAX];
    size_t batch_n;
    bool walked;
    struct gossip_released released;
};

_Static_assert(API_SELECTION_PAGE <= GOSSIP_RELEASE_MAX, "a page fits a request");

static void free_evicting(void *state)
{
    api_selection_close(&((struct evicting *)state)->selection);
    free(state);
}

static void reply(const struct evicting *evicting)
{
    const struct gossip_released *released = &evicting->released;
    struct replica_buffer reply;
    api_call_reply_begin(evicting->call, &reply);
    replica_pack_map(&reply, 6);
    api_pack_uint(&reply, "contents", released->contents);
    api_pack_uint(&reply, "bytes", released->bytes);
    api_pack_uint(&reply, "voted", released->seat_bytes);
    api_pack_uint(&reply, "pinned", released->pin_bytes);
    api_pack_uint(&reply, "used", released->use_bytes);
    api_pack_uint(&reply, "alone", released->alone_bytes);
    api_call_reply(evicting->call, &reply);
}

static void evict_some(struct api_call *call);

static void on_released(struct api_call *call, void *context, int code, const uint8_t *result, size_t n)
{
    struct evicting *evicting = context;
    struct gossip_released *released = &evicting->released;
    uint64_t *const sums[GOSSIP_RELEASED_ITEMS] = {&released->contents,   &released->bytes,
                                                   &released->seat_bytes, &released->pin_bytes,
                                                   &released->use_bytes,  &released->alone_bytes};
    struct replica_pack_reader reader;
    size_t items;
    if (!api_call_enter_answer(call, code, result, n, GOSSIP_RELEASED_ITEMS, &reader, &items))
        return;
    for (size_t i = 0; i < GOSSIP_RELEASED_ITEMS; i++) {
        uint64_t value;
        replica_pack_read_uint(&reader, UINT64_MAX, &value);
        *sums[i] += value;
    }
    evicting->batch_n = 0;
    if (evicting->walked)
        reply(evicting);
    else
        evict_some(call);
}

static int visit(void *context, struct replica_path path, const struct replica_entry *entry)
{
    struct evicting *evicting = context;
    (void)path;
    assert(evicting->batch_n < GOSSIP_RELEASE_MAX);
    if (entry->blob.kind == REPLICA_BLOB_CONTENT && entry->blob.content.length > 0)
        evicting->batch[evicting->batch_n++] = entry->blob.content;
    return 0;
}

static void evict_some(struct api_call *call)
{
    struct evicting *evicting = call->state;
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_RELEASE, .volume = evicting->selection.volume, .offered = evicting->batch};
    int rv = api_selection_step(call, &evicting->selection, visit, evicting);
    assert(!evicting->walked);
    if (rv != 0 && rv != REPLICA_E_AGAIN) {
        api_selection_fail(call, rv);
        return;
    }
    evicting->walked = rv == 0;
    request.offered_n = evicting->batch_n;
    api_call_step(call);
    if (evicting->batch_n > 0 || evicting->selection.n == 0)
        api_request(call, &request, on_released, evicting);
    else if (evicting->walked)
        reply(evicting);
    else
        api_call_later(call, API_SELECTION_MS, evict_some);
}

/* 0, or the call is answered. */
static int check_voters(struct api_call *call, const struct gossip_volume *volume)
{
    if (gossip_peer_is_held_elsewhere(api_peer(call), &volume->id))
        return 0;
    api_call_fail(call, REPLICA_E_UNAVAILABLE,
                  "a majority of the voters of \"%s\" is offline, so this node may have the only copy and "
                  "evicts nothing; try again when the voters are back",
                  volume->name);
    return REPLICA_E_UNAVAILABLE;
}

void api_volume_evict(struct api_call *call)
{
    const struct replica_view_version latest = {.kind = REPLICA_VIEW_LATEST};
    const struct gossip_volume *volume;
    struct replica_pack_reader paths;
    struct evicting *evicting;
    if (api_params_get_volume(call, "name", &volume) != 0 || check_voters(call, volume) != 0)
        return;
    evicting = api_call_new_state(call, sizeof *evicting, free_evicting);
    if (evicting == NULL)
        return;
    evicting->call = call;
    evicting->selection.volume = volume->id;
    if (!api_params_find(call, "paths", &paths) ||
        api_selection_read(call, &volume->id, &latest, &evicting->selection) == 0)
        evict_some(call);
}
