#include "tools/cli/view.h"

#include "tools/cli/patience.h"

#include <string.h>

int cli_view_open(struct cli *cli, const char *volume, const char *sub, const char *label, unsigned flags,
                  struct remora_view *ret_view)
{
    int error;
    cli_patience_begin(cli);
    error = remora_view_open(cli->remora, volume, sub, label, flags, ret_view);
    cli_patience_end(cli);
    return error;
}

int cli_view_reload(struct cli *cli, struct remora_reload *ret_reload)
{
    int error;
    cli_patience_begin(cli);
    error = remora_reload(cli->remora, &cli->view, REMORA_RELOAD_QUORUM, NULL, ret_reload);
    cli_patience_end(cli);
    return error;
}

/* Listing */

static bool read_id(const struct replica_pack_reader *view, struct replica_id *ret_id)
{
    struct replica_pack_reader value;
    return cli_result_find(view, "view", &value) && replica_pack_read_id(&value, ret_id) == 0;
}

static int call_page(struct remora *remora, const struct cli_view_query *query,
                     const struct replica_id *after, struct cli_result *ret_result)
{
    struct replica_buffer params;
    int error = REPLICA_E_NOMEM;
    replica_buffer_init(&params);
    replica_pack_map(&params, query->volume != NULL ? 3 : 2);
    if (query->volume != NULL) {
        replica_pack_cstr(&params, "volume");
        replica_pack_cstr(&params, query->volume);
    }
    replica_pack_cstr(&params, "sizes");
    replica_pack_bool(&params, query->sizes);
    replica_pack_cstr(&params, "after");
    replica_pack_id(&params, after);
    if (!params.failed)
        error = remora_call(remora, "view.list", params.data, params.size, NULL, 0, &ret_result->data,
                            &ret_result->size, NULL, NULL);
    replica_buffer_close(&params);
    return error;
}

/* The node tells of views in the order of their ids. One of an earlier version does not know `after`, and would begin
 * with the first page again and again: what is told a second time is passed over, and ends the listing. Returns whether
 * there is another page. */
static bool visit_page(const struct cli_result *page, struct replica_id *after,
                       void (*visit)(void *context, const struct replica_pack_reader *view), void *context)
{
    struct replica_pack_reader map, views;
    struct replica_id id;
    bool is_new = false;
    cli_result_reader(page, &map);
    for (size_t n = cli_result_array(&map, "views", &views); n > 0; n--) {
        const struct replica_pack_reader view = views;
        replica_pack_skip(&views);
        if (!read_id(&view, &id) || replica_id_compare(&id, after) <= 0)
            continue;
        *after = id;
        is_new = true;
        visit(context, &view);
    }
    if (!is_new)
        cli_result_warn_more(&map, "views");
    return is_new && cli_result_bool(&map, "more");
}

int cli_view_each(struct remora *remora, const struct cli_view_query *query,
                  void (*visit)(void *context, const struct replica_pack_reader *view), void *context)
{
    struct replica_id after = {{0}}; /* no view has that id */
    bool more = true;
    int error = 0;
    while (error == 0 && more) {
        struct cli_result page = {0};
        error = cli_interrupted() ? REPLICA_E_CANCELLED : call_page(remora, query, &after, &page);
        more = error == 0 && visit_page(&page, &after, visit, context);
        cli_result_close(&page);
    }
    return error;
}

/* Finding one */

struct search {
    struct replica_id id;
    struct cli_view_state state;
    bool is_found;
};

static void compare(void *context, const struct replica_pack_reader *view)
{
    struct search *search = context;
    struct replica_id id;
    if (!read_id(view, &id) || !replica_id_equal(&id, &search->id))
        return;
    cli_result_label(view, "volume", search->state.volume, sizeof search->state.volume);
    cli_result_label(view, "label", search->state.label, sizeof search->state.label);
    search->state.changes = cli_result_number(view, "dirty") + cli_result_bool(view, "pending");
    search->state.is_rescued = cli_result_bool(view, "rescued");
    search->is_found = true;
}

int cli_view_find(struct remora *remora, const struct remora_view *view, struct cli_view_state *ret_state)
{
    const struct cli_view_query all = {0}; /* its volume may have another name by now */
    struct search search = {0};
    int error;
    memcpy(search.id.bytes, view->id, sizeof search.id.bytes);
    error = cli_view_each(remora, &all, compare, &search);
    if (error == 0 && !search.is_found)
        error = REPLICA_E_NOTFOUND;
    if (error == 0)
        *ret_state = search.state;
    return error;
}
