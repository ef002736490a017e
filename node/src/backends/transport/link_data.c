/* Links of the data channel depend on the control channel. They dial only the address at which the control
 * link is connected, and so never resolve a name. If there is no such address, or its data port does not
 * answer, they ask the peer to dial. */
#include "backends/transport/link.h"

#include "platform/process/loop.h"

#include <assert.h>

/* How long a link tries its own dial before it calls, and the time between two calls. */
#define CALL_MS 1000

static bool leads_elsewhere(const struct node_access *before, const struct node_access *now)
{
    if (before->generation != now->generation || !replica_id_equal(&before->store, &now->store))
        return true;
    return before->host[0] != '\0' && now->host[0] != '\0' && strcmp(before->host, now->host) != 0;
}

void node_link_data_follow_control(struct node_channel_actor *channel, struct node_link *link)
{
    struct node_channel_actor *control = &channel->transport->channels[NODE_CHANNEL_CONTROL];
    struct node_access access;
    assert(channel->which == NODE_CHANNEL_DATA);

    link->can_call = node_link_table_access(control, &link->to, link->endpoint, &access) == 0;
    if (!link->can_call) {
        link->control.host[0] = '\0';
        link->control.has_token = false;
        return;
    }

    /* While the control link is down, the link's own address is what the next one is compared with. */
    if (link->control.host[0] == '\0')
        memcpy(link->control.host, link->connection.host, sizeof link->control.host);

    const bool has_outlived_path =
        link->connection.is_proven && access.host[0] != '\0' && link->connection.proven_ms < access.since_ms;
    if (has_outlived_path || leads_elsewhere(&link->control, &access)) {
        node_link_disconnect(channel, link);
        link->retry_ms = link->failed_ms = 0;
        link->gate = atomic_load(&channel->transport->gate);
    }
    link->control = access;
}

void node_link_data_take_token(struct node_channel_actor *channel, struct node_link *link)
{
    assert(channel->plain);

    if (!link->control.has_token)
        return;

    link->connection.fd = -1;
    link->connection.peer = link->control;
    memcpy(link->connection.tag, link->control.token, sizeof link->connection.tag);
    node_link_greeting_finish(channel, link);
}

void node_link_data_call(struct node_channel_actor *channel, struct node_link *link)
{
    const uint64_t now_ms = node_now_ms();
    assert(channel->which == NODE_CHANNEL_DATA);

    if (link->queue.n == 0 || !link->can_call || now_ms < link->called_ms + CALL_MS)
        return;
    if (link->connection.is_proven || node_link_send_choose_route(channel, link) != NULL)
        return;

    const bool is_dialling = link->state != NODE_LINK_CLOSED && link->failed_ms == 0;
    if (is_dialling && now_ms < link->opened_ms + CALL_MS)
        return;

    link->called_ms = now_ms;
    node_call_data(channel->transport, &link->to, link->endpoint);
}
