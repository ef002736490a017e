/* cluster.transfers: who feeds whom, and why somebody stands still. */
#include "gossip/bucket.h"
#include "gossip/origin.h"
#include "services/api/methods.h"
#include "services/overview/overview.h"

#include <stdlib.h>

#define LOOK_AGAIN_MS 10 /* while other nodes have not answered: a round trip is less */

struct wish {
    bool cluster;
    bool one; /* only the call's volume */
};

static void pack_content(struct api_pack *out, const struct replica_content_id *content)
{
    api_pack_hex(out, "content", content->root, sizeof content->root);
    api_pack_uint(out, "size", content->length);
}

/* NULL: the caller may not know of it, or did not ask for it. */
static const struct gossip_volume *shown_volume(const struct api_call *call, const struct replica_id *id)
{
    const struct wish *wish = call->state;
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(api_peer(call)), id);
    if (volume == NULL || volume->deleted || (wish->one && !replica_id_equal(id, &call->volume_id)) ||
        !api_may(call, volume->name, NODE_RIGHT_READ))
        return NULL;
    return volume;
}

/* Nodes */

static void pack_node(struct api_pack *out, const struct gossip_member_record *record,
                      const struct node_sheet *sheet, uint64_t age_ms)
{
    api_pack_map(out, NULL);
    api_pack_cstr(out, "name", record->name);
    api_pack_id(out, "store", &record->store);
    api_pack_cstr(out, "zone", record->zone);
    api_pack_cstr(out, "state", api_cluster_member_state_name(record->state));
    api_pack_cstr(out, "version", record->version);
    api_pack_uint(out, "receive_rate", sheet == NULL ? 0 : sheet->rates.received);
    api_pack_uint(out, "send_rate", sheet == NULL ? 0 : sheet->rates.sent);
    api_pack_uint(out, "saved_bytes", sheet == NULL ? 0 : sheet->saved_bytes);
    api_pack_uint(out, "fetching", sheet == NULL ? 0 : sheet->fetching);
    api_pack_cstr(out, "limit", sheet == NULL ? "" : NODE_BOTTLENECK_WORDS[sheet->limit].name);
    api_pack_uint(out, "age_ms", sheet == NULL ? 0 : age_ms);
    api_pack_bool(out, "answered", sheet != NULL);
    api_pack_end(out);
}

/* Transfers */

static void pack_feeds(struct api_pack *out, const struct gossip_member *member,
                       const struct gossip_volume *volume, const struct gossip_swarm_transfer *transfer)
{
    api_pack_list(out, "from");
    for (size_t i = 0; i < transfer->from_n; i++) {
        api_pack_map(out, NULL);
        if (replica_id_equal(&transfer->from[i].store, &GOSSIP_BUCKET_SOURCE))
            api_pack_cstr(out, "node", volume->bucket.address[0] != '\0' ? volume->bucket.address : "bucket");
        else
            api_pack_store_name(out, "node", member, &transfer->from[i].store);
        api_pack_uint(out, "rate", transfer->from[i].rate);
        api_pack_uint(out, "bytes", transfer->from[i].bytes);
        api_pack_end(out);
    }
    api_pack_end(out);
}

/* An origin has all data of its volume. A volume's own bucket may lack recent files, so it counts only once it
 * has sent something. */
static bool is_in_bucket(const struct gossip_volume *volume, const struct gossip_swarm_transfer *transfer)
{
    for (size_t i = 0; i < transfer->from_n; i++)
        if (replica_id_equal(&transfer->from[i].store, &GOSSIP_BUCKET_SOURCE))
            return true;
    return gossip_origin_is(volume);
}

static void pack_transfer(struct api_pack *out, const struct gossip_member *member,
                          const struct replica_id *to, const struct gossip_volume *volume,
                          const struct node_sheet_transfer *transfer)
{
    const struct gossip_swarm_transfer *swarm = &transfer->swarm;
    api_pack_map(out, NULL);
    pack_content(out, &swarm->content);
    api_pack_cstr(out, "volume", volume->name);
    api_pack_cstr(out, "path", transfer->path);
    api_pack_store_name(out, "to", member, to);
    api_pack_id(out, "to_store", to);
    api_pack_uint(out, "present",
                  swarm->present < swarm->content.length ? swarm->present : swarm->content.length);
    api_pack_uint(out, "rate", swarm->rate);
    api_pack_cstr(out, "stall", gossip_swarm_report_cause(swarm->stall));
    api_pack_uint(out, "duplicate_bytes", swarm->duplicate_bytes);
    api_pack_uint(out, "saved_bytes", swarm->saved_bytes);
    api_pack_bool(out, "in_bucket", is_in_bucket(volume, swarm));
    pack_feeds(out, member, volume, swarm);
    api_pack_end(out);
}

struct lists {
    struct api_pack nodes, transfers;
    bool more;
};

static void add_node(struct api_call *call, const struct gossip_member_record *record, bool self,
                     struct lists *lists)
{
    const struct wish *wish = call->state;
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    uint64_t age_ms = 0;
    const struct node_sheet *sheet =
        self || wish->cluster
            ? node_overview_of(node_get_overview(api_node(call->api)), &record->store, &age_ms)
            : NULL;
    pack_node(&lists->nodes, record, sheet, age_ms);
    if (sheet == NULL || record->state > GOSSIP_MEMBER_SUSPECT)
        return;
    lists->more = lists->more || sheet->more;
    for (size_t i = 0; i < sheet->transfers_n; i++) {
        const struct gossip_volume *volume = shown_volume(call, &sheet->transfers[i].swarm.volume);
        if (volume == NULL)
            continue;
        if (api_pack_is_full(&lists->transfers, UINT64_MAX)) {
            lists->more = true;
            return;
        }
        pack_transfer(&lists->transfers, member, &record->store, volume, &sheet->transfers[i]);
    }
}

static void pack_contents(struct api_call *call, struct api_pack *out)
{
    struct node_overview_content contents[NODE_SUBJECTS_MAX];
    size_t n = node_overview_copies_count(node_get_overview(api_node(call->api)), contents);
    api_pack_list(out, "contents");
    for (size_t i = 0; i < n; i++) {
        if (shown_volume(call, &contents[i].volume) == NULL)
            continue;
        api_pack_map(out, NULL);
        pack_content(out, &contents[i].content);
        api_pack_uint(out, "copies", contents[i].copies);
        api_pack_end(out);
    }
    api_pack_end(out);
}

static void answer(struct api_call *call)
{
    const struct wish *wish = call->state;
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self, record;
    struct lists lists = {.more = false};
    size_t cursor = 0;
    gossip_member_self(member, &self);
    while (!api_pack_is_full(&lists.nodes, UINT64_MAX) && gossip_member_next(member, &cursor, &record))
        add_node(call, &record, replica_id_equal(&record.store, &self.store), &lists);
    lists.more |= api_pack_count(&lists.nodes) < gossip_member_count(member);
    api_pack_page(&call->result, "nodes", &lists.nodes);
    api_pack_page(&call->result, "transfers", &lists.transfers);
    pack_contents(call, &call->result);
    api_pack_bool(&call->result, "more", lists.more);
    api_pack_uint(&call->result, "sampled",
                  wish->cluster ? node_overview_asked(node_get_overview(api_node(call->api))) : 0);
    api_call_reply(call);
}

void api_cluster_transfers(struct api_call *call)
{
    struct wish *wish = api_call_state(call, sizeof *wish, free);
    const struct gossip_volume *volume;
    API_TASK (call) {
        *wish = (struct wish){.cluster = true, .one = api_params_has(call, "volume")};
        if ((wish->one && api_params_get_volume(call, "volume", &volume) != 0) ||
            API_PARAMS(call, API_BOOL("cluster", &wish->cluster)) != 0)
            return;
        while (!node_overview_refresh(node_get_overview(api_node(call->api)), wish->cluster))
            API_AWAIT(call, api_task_sleep(call, LOOK_AGAIN_MS));
        answer(call);
    }
}
