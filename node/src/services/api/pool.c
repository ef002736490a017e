/* pool.pin, pool.unpin: changing the pins that the registry has for a pool. The nodes of the pool do the rest by themselves
 * (pin_keeper.c). */
#include "services/api/pool.h"

#include "replica/pin_path.h"
#include "services/api/methods.h"
#include "services/api/pin_keeper.h"
#include "services/api/selection.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Parameters */

static int fail_too_many(struct api_call *call)
{
    return api_call_fail(
        call, REPLICA_E_LIMIT,
        "a volume can have %d pins for pools, with %d bytes of names and paths; pin directories "
        "instead of single files, or remove old pins with `remora unpin VOL --pool NAME`",
        GOSSIP_POOL_PINS_MAX, GOSSIP_POOL_PINS_BYTES_MAX);
}

static int read_pool(struct api_call *call, char ret_pool[GOSSIP_POOL_NAME_MAX + 1])
{
    const char *text = "";
    size_t n = 0;

    const int rv = API_PARAMS(call, API_TEXT("pool", &text, &n, API_REQUIRED));
    if (rv != 0)
        return rv;
    if (!gossip_pool_name_is_valid(text, n))
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "that is not the name of one pool; use 1 to %d letters, digits, \"-\", \"_\" and \".\"",
            GOSSIP_POOL_NAME_MAX);

    memcpy(ret_pool, text, n);
    ret_pool[n] = '\0';
    return 0;
}

int api_pool_read_pins(struct api_call *call, struct gossip_pool_pins *ret_pins)
{
    const struct replica_view_version latest = {.kind = REPLICA_VIEW_LATEST};
    char pool[GOSSIP_POOL_NAME_MAX + 1];
    struct api_path *paths;
    size_t n;

    int rv = read_pool(call, pool);
    if (rv != 0)
        return rv;

    /* A node that joins later could not find such a version once it has left the history. */
    if (call->version.kind != REPLICA_VIEW_LATEST && call->version.kind != REPLICA_VIEW_TAG)
        return api_call_fail(
            call, REPLICA_E_INVALID,
            "the pin of a pool takes a volume or a tag; name this version with `remora tag %s@%s "
            "NAME`, and pin that",
            call->volume_name, call->version.text);

    rv = api_selection_get_paths(call, &latest, &paths, &n);
    if (rv != 0)
        return rv;

    *ret_pins = (struct gossip_pool_pins){0};
    for (size_t i = 0; i < n && rv == 0; i++) {
        const struct gossip_pool_pin pin = {.pool = pool, .tag = call->version.text, .path = paths[i].text};
        rv = gossip_pool_pins_add(ret_pins, &pin);
    }
    free(paths);

    assert(rv != REPLICA_E_INVALID); /* Each part has been checked. */
    return rv == 0 ? 0 : fail_too_many(call);
}

const char *api_pool_name(const struct gossip_pool_pins *pins)
{
    struct gossip_pool_pin first;
    size_t cursor = 0;

    const bool has_pins = gossip_pool_pins_next(pins, &cursor, &first);
    assert(has_pins);
    return first.pool;
}

void api_pool_fail_not_pinned(struct api_call *call, const char *pool)
{
    char name[VERSION_WORD_MAX + 1];

    api_call_fail(call, REPLICA_E_NOTFOUND, "pool %s has no pin of %s%s; `remora pin` lists the pins", pool,
                  version_word_format(call->volume_name, &call->version, name),
                  api_params_has(call, "paths") ? " at or below these paths" : "");
}

/* pool.pin, pool.unpin */

struct changing {
    struct gossip_pool_change change;
    struct api_selection selection;
};

static void free_changing(void *state)
{
    struct changing *changing = state;

    api_selection_close(&changing->selection);
    free(changing);
}

/* Tries the change on this node's copy of the record. Returns 0, or answers the call. */
static int try_change(struct api_call *call, const struct gossip_pool_change *change,
                      struct gossip_pool_pins *ret_pins)
{
    const struct gossip_volume *volume = api_call_volume(call);

    if (volume == NULL || volume->deleted)
        return api_call_fail(call, REPLICA_E_DELETED, NULL);

    *ret_pins = volume->pool_pins;
    const int rv = gossip_pool_change_apply(change, ret_pins);
    if (rv == REPLICA_E_NOTFOUND)
        api_pool_fail_not_pinned(call, api_pool_name(&change->pins));
    else if (rv != 0)
        fail_too_many(call);
    return rv;
}

/* Operation: afterwards, this node's copy of the registry has every change that had returned anywhere. */
static void update_record(struct api_call *call)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL, .control = {.kind = GOSSIP_CONTROL_LOOKUP, .name = call->volume_name}};

    api_request_need(call, &request, call->volume_name);
}

/* Operation */
static void propose(struct api_call *call, const struct gossip_pool_change *change)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_SET, .name = call->volume_name, .settings.pool_change = *change}};

    api_request_need(call, &request, call->volume_name);
}

static size_t count_live_nodes(const struct api_call *call, const char *pool)
{
    struct gossip_member_record record;
    size_t n = 0;

    for (size_t cursor = 0; gossip_member_next(gossip_peer_member(api_peer(call)), &cursor, &record);)
        if (record.state <= GOSSIP_MEMBER_SUSPECT && gossip_pool_is_among(pool, record.pools))
            n++;
    return n;
}

void api_pool_pin(struct api_call *call)
{
    struct changing *changing = api_call_state(call, sizeof *changing, free_changing);
    struct gossip_pool_pins pins;

    API_TASK (call) {
        if (api_need_full_credential(call, "pinning for a pool") != 0 ||
            api_pool_read_pins(call, &changing->change.pins) != 0)
            return;

        /* Every node would be ready at once with a misspelt path. */
        API_AWAIT(call, api_volume_refresh_newest(call));
        if (api_selection_read(call, &call->volume_id, &call->version, &changing->selection) != 0)
            return;

        /* The log ignores a change that does not fit, and only its result shows that. */
        API_AWAIT(call, propose(call, &changing->change));
        if (try_change(call, &changing->change, &pins) != 0)
            return;
        if (pins.size != api_call_volume(call)->pool_pins.size) {
            api_call_fail(call, REPLICA_E_CONFLICT, "another command has removed this pin meanwhile");
            return;
        }

        api_pack_uint(&call->result, "nodes", count_live_nodes(call, api_pool_name(&changing->change.pins)));
        api_call_reply(call);
    }
}

void api_pool_unpin(struct api_call *call)
{
    struct changing *changing = api_call_state(call, sizeof *changing, free_changing);
    struct gossip_pool_pins left;

    API_TASK (call) {
        changing->change.removes = true;
        if (api_need_full_credential(call, "unpinning for a pool") != 0 ||
            api_pool_read_pins(call, &changing->change.pins) != 0)
            return;

        API_AWAIT(call, update_record(call));
        if (try_change(call, &changing->change, &left) != 0)
            return;
        api_pack_uint(&call->result, "count",
                      gossip_pool_pins_count(&api_call_volume(call)->pool_pins) -
                          gossip_pool_pins_count(&left));

        API_AWAIT(call, propose(call, &changing->change));
        api_call_reply(call);
    }
}

/* Listing */

void api_pool_pack_progress(struct api_pack *out, const char *state,
                            const struct gossip_pool_progress *progress)
{
    api_pack_cstr(out, "state", state);
    api_pack_uint(out, "bytes", progress->bytes);
    api_pack_uint(out, "present", progress->present);
    api_pack_cstr(out, "problem", progress->problem);
}

static void pack_pin(struct api_call *call, const struct gossip_volume *volume,
                     const struct gossip_pool_pin *pin)
{
    struct api_pack *out = &call->page;
    struct gossip_member_record self;

    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", volume->name);
    api_pack_cstr(out, "at", pin->tag);
    api_pack_cstr(out, "path", pin->path);
    api_pack_cstr(out, "pool", pin->pool);

    gossip_member_self(gossip_peer_member(api_peer(call)), &self);
    if (api_pack_has(out, "here", gossip_pool_is_among(pin->pool, self.pools))) {
        struct gossip_pool_progress progress = {0};

        api_pin_keeper_count_pool_pin(call->api, volume, pin, &progress);
        api_pack_map(out, "here");
        api_pool_pack_progress(out, api_pin_keeper_state_name(progress.state), &progress);
        api_pack_end(out);
    }
    api_pack_end(out);
}

void api_pool_pack_pins(struct api_call *call)
{
    const struct gossip_control *control = gossip_peer_control(api_peer(call));
    struct gossip_pool_pin pin;
    size_t i = 0;

    assert(api_pack_count(&call->page) == 0);

    for (; i < gossip_control_volumes(control) && !api_pack_is_full(&call->page, UINT64_MAX); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(control, i);

        if (volume->pool_pins.size == 0 || volume->deleted || !api_may(call, volume->name, NODE_RIGHT_READ))
            continue;
        for (size_t cursor = 0; gossip_pool_pins_next(&volume->pool_pins, &cursor, &pin);)
            pack_pin(call, volume, &pin);
    }

    api_pack_page(&call->result, "pool_pins", &call->page);
    api_pack_bool(&call->result, "more", i < gossip_control_volumes(control));
}
