/* cluster.transfers: who feeds whom, and why somebody stands still. */
#include "gossip/bucket.h"
#include "services/api/methods.h"
#include "services/overview/overview.h"

#include <stdlib.h>

#define LOOK_AGAIN_MS 10 /* while other nodes have not answered: a round trip is less */

struct wish {
    bool cluster;
    bool one; /* volume only */
    struct replica_id volume;
};

static void pack_content(struct replica_buffer *out, const struct replica_content_id *content)
{
    char text[2 * sizeof content->root + 1];
    replica_hex_format(content->root, sizeof content->root, text);
    api_pack_key(out, "content");
    replica_pack_cstr(out, text);
    api_pack_uint(out, "size", content->length);
}

/* NULL: the caller may not know of it, or did not ask for it. */
static const struct gossip_volume *shown_volume(const struct api_call *call, const struct replica_id *id)
{
    const struct wish *wish = call->state;
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(api_peer(call)), id);
    if (volume == NULL || volume->deleted || (wish->one && !replica_id_equal(id, &wish->volume)) ||
        !api_may(call, volume->name, NODE_RIGHT_READ))
        return NULL;
    return volume;
}

/* Nodes */

static void pack_node(struct replica_buffer *out, const struct gossip_member_record *record,
                      const struct node_sheet *sheet, uint64_t age_ms)
{
    replica_pack_map(out, 10);
    api_pack_cstr(out, "name", record->name);
    api_pack_id(out, "store", &record->store);
    api_pack_cstr(out, "zone", record->zone);
    api_pack_cstr(out, "state", api_cluster_member_state_name(record->state));
    api_pack_cstr(out, "version", record->version);
    api_pack_uint(out, "receive_rate", sheet == NULL ? 0 : sheet->rates.received);
    api_pack_uint(out, "send_rate", sheet == NULL ? 0 : sheet->rates.sent);
    api_pack_uint(out, "fetching", sheet == NULL ? 0 : sheet->fetching);
    api_pack_uint(out, "age_ms", sheet == NULL ? 0 : age_ms);
    api_pack_bool(out, "answered", sheet != NULL);
}

/* Transfers */

static void pack_feeds(struct replica_buffer *out, const struct gossip_member *member,
                       const struct gossip_volume *volume, const struct gossip_swarm_transfer *transfer)
{
    api_pack_key(out, "from");
    replica_pack_array(out, transfer->from_n);
    for (size_t i = 0; i < transfer->from_n; i++) {
        replica_pack_map(out, 3);
        api_pack_key(out, "node");
        if (replica_id_equal(&transfer->from[i].store, &GOSSIP_BUCKET_SOURCE))
            replica_pack_cstr(out, volume->bucket.address[0] != '\0' ? volume->bucket.address : "bucket");
        else
            api_pack_store_name(out, member, &transfer->from[i].store);
        api_pack_uint(out, "rate", transfer->from[i].rate);
        api_pack_uint(out, "bytes", transfer->from[i].bytes);
    }
}

static void pack_transfer(struct replica_buffer *out, const struct gossip_member *member,
                          const struct replica_id *to, const struct gossip_volume *volume,
                          const struct node_sheet_transfer *transfer)
{
    const struct gossip_swarm_transfer *swarm = &transfer->swarm;
    replica_pack_map(out, 11);
    pack_content(out, &swarm->content);
    api_pack_cstr(out, "volume", volume->name);
    api_pack_cstr(out, "path", transfer->path);
    api_pack_key(out, "to");
    api_pack_store_name(out, member, to);
    api_pack_id(out, "to_store", to);
    api_pack_uint(out, "present",
                  swarm->present < swarm->content.length ? swarm->present : swarm->content.length);
    api_pack_uint(out, "rate", swarm->rate);
    api_pack_cstr(out, "stall", gossip_swarm_report_cause(swarm->stall));
    api_pack_uint(out, "duplicate_bytes", swarm->duplicate_bytes);
    pack_feeds(out, member, volume, swarm);
}

struct lists {
    struct replica_buffer nodes, transfers;
    size_t nodes_n, transfers_n;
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
    lists->nodes_n++;
    if (sheet == NULL || record->state > GOSSIP_MEMBER_SUSPECT)
        return;
    lists->more = lists->more || sheet->more;
    for (size_t i = 0; i < sheet->transfers_n; i++) {
        const struct gossip_volume *volume = shown_volume(call, &sheet->transfers[i].swarm.volume);
        if (volume == NULL)
            continue;
        if (lists->transfers.size >= API_REPLY_MAX) {
            lists->more = true;
            return;
        }
        pack_transfer(&lists->transfers, member, &record->store, volume, &sheet->transfers[i]);
        lists->transfers_n++;
    }
}

static void pack_contents(struct api_call *call, struct replica_buffer *out)
{
    struct node_overview_content contents[NODE_SUBJECTS_MAX];
    size_t n = node_overview_copies_count(node_get_overview(api_node(call->api)), contents), shown = 0;
    for (size_t i = 0; i < n; i++)
        shown += shown_volume(call, &contents[i].volume) != NULL;
    api_pack_key(out, "contents");
    replica_pack_array(out, shown);
    for (size_t i = 0; i < n; i++) {
        if (shown_volume(call, &contents[i].volume) == NULL)
            continue;
        replica_pack_map(out, 3);
        pack_content(out, &contents[i].content);
        api_pack_uint(out, "copies", contents[i].copies);
    }
}

static void answer(struct api_call *call)
{
    const struct wish *wish = call->state;
    const struct gossip_member *member = gossip_peer_member(api_peer(call));
    struct gossip_member_record self, record;
    struct lists lists = {.more = false};
    struct replica_buffer reply;
    size_t cursor = 0;
    gossip_member_self(member, &self);
    replica_buffer_init(&lists.nodes);
    replica_buffer_init(&lists.transfers);
    while (lists.nodes.size < API_REPLY_MAX && gossip_member_next(member, &cursor, &record))
        add_node(call, &record, replica_id_equal(&record.store, &self.store), &lists);
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 5);
    api_pack_key(&reply, "nodes");
    replica_pack_array(&reply, lists.nodes_n);
    replica_buffer_append(&reply, lists.nodes.data, lists.nodes.size);
    api_pack_key(&reply, "transfers");
    replica_pack_array(&reply, lists.transfers_n);
    replica_buffer_append(&reply, lists.transfers.data, lists.transfers.size);
    pack_contents(call, &reply);
    api_pack_bool(&reply, "more", lists.more || lists.nodes_n < gossip_member_count(member));
    api_pack_uint(&reply, "sampled",
                  wish->cluster ? node_overview_asked(node_get_overview(api_node(call->api))) : 0);
    replica_buffer_close(&lists.nodes);
    replica_buffer_close(&lists.transfers);
    api_call_reply(call, &reply);
}

static void look_for_news(struct api_call *call)
{
    const struct wish *wish = call->state;
    if (node_overview_refresh(node_get_overview(api_node(call->api)), wish->cluster))
        answer(call);
    else
        api_call_later(call, LOOK_AGAIN_MS, look_for_news);
}

void api_cluster_transfers(struct api_call *call)
{
    const struct gossip_volume *volume = NULL;
    struct replica_pack_reader named;
    struct wish *wish;
    bool cluster = true;
    if (api_params_find(call, "volume", &named) && api_params_get_volume(call, "volume", &volume) != 0)
        return;
    if (api_params_get_bool(call, "cluster", &cluster) != 0)
        return;
    wish = api_call_new_state(call, sizeof *wish, free);
    if (wish == NULL)
        return;
    wish->cluster = cluster;
    if (volume != NULL) {
        wish->one = true;
        wish->volume = volume->id;
    }
    look_for_news(call);
}
