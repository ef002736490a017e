/* Links to the page that this node serves to browsers, for those who may use the node. */
#include "services/dashboard/dashboard.h"
#include "services/api/api_internal.h"
#include "services/api/methods.h"

#include <stdio.h>

void api_dashboard_link(struct api_call *call)
{
    struct node_dashboard *dashboard = node_get_dashboard(api_node(call->api));
    struct node_visitor visitor = {.uid = call->uid, .gid = call->gid, .caller = call->session->caller};
    const struct gossip_volume *volume = NULL;
    struct replica_pack_reader given;
    struct node_dashboard_link link;
    struct replica_buffer reply;
    char url[NODE_DASHBOARD_URL_MAX + GOSSIP_VOLUME_NAME_MAX + 16];
    uint64_t life_s = NODE_DASHBOARD_LIFE_S;
    bool writes = false;
    int code;
    if (api_params_find(call, "volume", &given) && (api_params_get_volume(call, "volume", &volume) != 0 ||
                                                    api_need(call, volume->name, NODE_RIGHT_READ) != 0))
        return;
    if (api_params_get_bool(call, "writes", &writes) != 0 ||
        api_params_get_uint(call, "life_s", false, NODE_DASHBOARD_LIFE_MAX_S, &life_s) != 0)
        return;
    if (dashboard == NULL) {
        api_call_fail(call, REPLICA_E_REFUSED,
                      "the dashboard is off; start the node with an address for it (`remora node --http "
                      "127.0.0.1:7413`)");
        return;
    }
    visitor.caller.lent = true;
    visitor.caller.reads = visitor.caller.reads || !writes;
    code = node_dashboard_lend(dashboard, &visitor, (uint32_t)life_s, &link);
    if (code != 0) {
        api_call_fail(call, code,
                      code == REPLICA_E_BUSY ? "too many dashboard links are active; try again later" : NULL);
        return;
    }
    snprintf(url, sizeof url, "%s%s%s", link.url, volume != NULL ? "&volume=" : "",
             volume != NULL ? volume->name : "");
    api_call_reply_begin(call, &reply);
    replica_pack_map(&reply, 2);
    api_pack_cstr(&reply, "url", url);
    api_pack_uint(&reply, "ends_ms", link.ends_ms);
    api_call_reply(call, &reply);
}
