#include "services/api/fleet.h"

#include "replica/pin_path.h"
#include "services/api/methods.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static const char *const STATES[FLEET_STATES_N] = {
    [FLEET_SILENT] = "silent",   [FLEET_UNREACHABLE] = "unreachable", [FLEET_TOO_OLD] = "too_old",
    [FLEET_OFFLINE] = "offline", [FLEET_ANSWERED] = "answered",       [FLEET_REFUSED] = "refused",
    [FLEET_LEFT] = "left"};

int api_fleet_ask(struct api_call *call, struct fleet_survey *survey)
{
    api_random_id(&survey->question.id);

    const int rv = gossip_fleet_ask(gossip_peer_rpc(api_peer(call)), survey);
    return rv == 0 ? 0 : api_call_fail(call, rv, NULL);
}

static int compare_nodes(const void *a, const void *b)
{
    const struct api_fleet_node *one = a, *other = b;

    if (one->state != other->state)
        return (int)one->state - (int)other->state;
    return strverscmp(one->name, other->name);
}

struct api_fleet_node *api_fleet_list(struct api_call *call, const struct fleet_survey *survey)
{
    const struct gossip_member *member = gossip_peer_member(api_peer(call));

    assert(!gossip_rpc_is_running(&survey->call));
    assert(survey->call.n > 0); /* This node is one of them. */

    struct api_fleet_node *nodes = calloc(survey->call.n, sizeof *nodes);
    if (nodes == NULL) {
        api_call_fail(call, REPLICA_E_NOMEM, NULL);
        return NULL;
    }

    for (size_t i = 0; i < survey->call.n; i++) {
        struct api_fleet_node *node = &nodes[i];
        struct gossip_member_record record;

        node->target = &survey->call.targets[i];
        node->state = gossip_fleet_state(member, node->target);
        gossip_member_name(member, &node->target->store, node->name);
        if (gossip_member_find(member, &node->target->store, &record))
            snprintf(node->version, sizeof node->version, "%s", record.version);
    }

    qsort(nodes, survey->call.n, sizeof *nodes, compare_nodes);
    return nodes;
}

void api_fleet_pack_counts(struct api_call *call, const struct api_fleet_node *nodes, size_t n)
{
    size_t counts[FLEET_STATES_N] = {0};

    for (size_t i = 0; i < n; i++)
        counts[nodes[i].state]++;

    api_pack_map(&call->result, "counts");
    for (size_t state = 0; state < FLEET_STATES_N; state++)
        api_pack_uint(&call->result, STATES[state], counts[state]);
    api_pack_end(&call->result);
}

/* NULL: the volume is deleted, or the caller may not know of it. */
static const char *name_volume(const struct api_call *call, const struct replica_id *id)
{
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(api_peer(call)), id);

    if (volume == NULL || volume->deleted || !api_may(call, volume->name, NODE_RIGHT_READ))
        return NULL;
    return volume->name;
}

static void pack_pin(struct api_call *call, const struct fleet_pin *pin)
{
    const char *volume = name_volume(call, &pin->volume);
    const struct replica_pin_path parts = replica_pin_path_split(pin->path);
    struct api_pack *out = &call->page;

    if (volume == NULL)
        return;

    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", volume);
    api_pack_cstr(out, "at", parts.version);
    api_pack_str(out, "path", parts.path.text, parts.path.size);
    api_pack_end(out);
}

static void pack_hex_or_nil(struct api_pack *out, const char *key, const struct replica_id *id)
{
    if (api_pack_has(out, key, !replica_id_is_zero(id)))
        api_pack_hex(out, key, id->bytes, REPLICA_ID_SIZE);
}

static void pack_mount(struct api_call *call, const struct fleet_mount *mount)
{
    const char *volume = name_volume(call, &mount->volume);
    struct api_pack *out = &call->page;

    if (volume == NULL)
        return;

    api_pack_map(out, NULL);
    api_pack_cstr(out, "volume", volume);
    api_pack_cstr(out, "path", api_may(call, volume, NODE_RIGHT_WRITE) ? mount->path : "");
    api_pack_cstr(out, "at", mount->at);
    pack_hex_or_nil(out, "release", &mount->release);
    pack_hex_or_nil(out, "commit", &mount->commit);
    api_pack_uint(out, "behind", mount->behind);
    api_pack_bool(out, "current", mount->is_current);
    api_pack_cstr(out, "follow_state", mount->follow_state);
    api_pack_end(out);
}

void api_fleet_pack_node(struct api_call *call, const struct api_fleet_node *node,
                         const struct fleet_report *report)
{
    struct api_pack *out = &call->page;

    assert((report != NULL) == (node->state == FLEET_ANSWERED));

    api_pack_map(out, NULL);
    api_pack_cstr(out, "name", node->name);
    api_pack_id(out, "store", &node->target->store);
    api_pack_cstr(out, "version", node->version);
    api_pack_cstr(out, "state", STATES[node->state]);

    api_pack_list(out, "pins");
    for (size_t i = 0; report != NULL && i < report->pins_n; i++)
        pack_pin(call, &report->pins[i]);
    api_pack_end(out);

    api_pack_list(out, "mounts");
    for (size_t i = 0; report != NULL && i < report->mounts_n; i++)
        pack_mount(call, &report->mounts[i]);
    api_pack_end(out);
    api_pack_bool(out, "more", report != NULL && report->has_more);
}
